//! The probabilistic types: error rates against what they promise, models that count exactly, the bits of RedisBloom, and
//! stored forms that answer as the original does, also after further changes.

use std::collections::BTreeMap;
use std::fmt::Debug;

use proptest::prelude::*;
use squall_store::probabilistic::{
    BloomFilter, BloomFull, CountMinSketch, CuckooFilter, CuckooOptions, Growth, TDigest, TopK,
};
use squall_store::rdb::{crc64, dump, restore};
use squall_store::{
    Collection, EncodingLimits, Keyspace, ModuleValue, Partitioning, ReadableCollection, Value,
};

fn payload_of(value: impl ReadableCollection) -> Vec<u8> {
    let mut keyspace = Keyspace::new(1, 1, Partitioning::ByHash);
    keyspace.db_mut(0).insert(b"key", value.into_value(), None);
    dump(keyspace.db(0).lookup(b"key").expect("it was just stored"))
}

fn restored<T: ReadableCollection + Clone>(payload: &[u8]) -> T {
    let value = restore(payload, &EncodingLimits::seeded(2)).expect("the payload is valid");
    T::downcast_ref(&value).expect("it has this type").clone()
}

fn bytes(hex: &str) -> Vec<u8> {
    let digit = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).expect("these are digits");
    (0..hex.len()).step_by(2).map(digit).collect()
}

fn item(number: usize) -> Vec<u8> {
    format!("item{number}").into_bytes()
}

/// The same numbers on every machine.
fn numbers(len: usize) -> Vec<f64> {
    let next = |seed: &u64| Some((seed * 1_103_515_245 + 12_345) % (1 << 31));
    std::iter::successors(next(&1), next).take(len).map(|number| number as f64 / 1024.0).collect()
}

#[test]
fn a_bloom_filter_forgets_nothing_and_errs_as_rarely_as_it_promises() {
    for (error, capacity, added) in [(0.01, 2000, 2000), (0.05, 100, 5000), (0.2, 10, 3000)] {
        let mut filter = BloomFilter::new(error, capacity, Growth::By(2)).unwrap();
        let new = (0..added).filter(|number| filter.add(&item(*number)).unwrap()).count();
        assert_eq!(filter.items(), new as u64);
        assert!((0..added).all(|number| filter.contains(&item(number))));
        let mistaken = (0..20_000).filter(|number| filter.contains(&item(added + number))).count();
        assert!((mistaken as f64) < 20_000.0 * error * 1.2, "{mistaken} of 20000 with an error of {error}");
    }
}

#[test]
fn a_fixed_bloom_filter_refuses_what_it_has_no_room_for() {
    let mut filter = BloomFilter::new(0.01, 3, Growth::Refused).unwrap();
    (0..3).for_each(|number| assert_eq!(filter.add(&item(number)), Ok(true)));
    assert_eq!(filter.add(&item(3)), Err(BloomFull::Fixed));
    assert_eq!(filter.add(&item(2)), Ok(false));
    assert!(BloomFilter::new(0.01, u64::MAX, Growth::Refused).is_err());
    assert!(BloomFilter::new(1e-300, 1 << 40, Growth::By(2)).is_err());
}

/// These payloads were made by RedisBloom 2.8 with the same additions.
#[test]
fn filters_and_sketches_have_the_bits_of_redis_bloom() {
    let mut filter = BloomFilter::new(0.01, 20, Growth::By(2)).unwrap();
    (0..50).for_each(|number| assert!(filter.add(&item(number)).is_ok()));
    let theirs = "07813016e5a289bef80402320202020502020214047b14ae47e17a743f020804e9862fb2350e26400241000200052085ca6dd48c77d49c97878290d145b213659894db856d69c78547d425b1c4299f02140228047b14ae47e17a643f0209044af7d49edef028400242000200054040a4901266524102044f5e21806c2a4daac990814f21cce0517a112e4d8e1e4664f7af6144156664b2a02434dd195743f43e4dce9f246d85d43a10442364045a44021e000c005df6c3a9bea9cb51";
    assert_eq!(restored::<BloomFilter>(&bytes(theirs)), filter);

    let options = CuckooOptions { capacity: 20, bucket_size: 2, iterations_max: 20, expansion: 2 };
    let mut filter = CuckooFilter::new(options).unwrap();
    (0..50).for_each(|number| filter.add(&item(number), 32, usize::MAX).unwrap());
    (0..7).for_each(|number| assert!(filter.delete(&item(number))));
    let theirs = "07813016e5a28982140402020210022b02020202021402020210052009ec14e6771e6134ad8fe987df00a6aa06392a009ca29c0004748838b9006874022005c3364040010000400003fd00004b4007e003000039200c04820060004d2007027000e92005029a0024200502000025200302783c622005012800000c004e50beaeca5c6d6a";
    assert_eq!(restored::<CuckooFilter>(&bytes(theirs)), filter);

    let mut sketch = CountMinSketch::new(7, 3).unwrap();
    for number in 0..20 {
        sketch.increment(&item(number), number as u64);
    }
    let theirs = "078108c4a4f9360f1000020702030240be0540540d0000002800000017000000320000000b0000003100000004000000260000000e000000210000002c0000002400000015000000040000000f000000150000001800000020000000230000001b00000024000000000c008f96fee7dea5f130";
    assert_eq!(restored::<CountMinSketch>(&bytes(theirs)), sketch);
}

/// RedisBloom 2.8 said this of the same numbers.
#[test]
fn a_t_digest_has_the_centroids_of_redis_bloom() {
    let mut digest = TDigest::new(20).unwrap();
    numbers(1000).into_iter().for_each(|number| digest.add(number, 1.0));
    let found = digest.quantiles().unwrap();
    let quantiles = [0.01, 0.1, 0.5, 0.9, 0.99].map(|share| found.quantile(share));
    let theirs = [
        3.614680139160156e4,
        2.5890111212479442e5,
        1.067602522105115e6,
        1.8648649005617995e6,
        2.0730938754882812e6,
    ];
    assert_eq!(quantiles, theirs);
    assert_eq!(
        [1e3, 1e6, 2e6].map(|number| found.share_below(number)),
        [0.0, 0.464089806294158, 0.9543306875329463]
    );
    assert_eq!((found.rank(1e6), found.reverse_rank(1e6)), (464, 536));
    assert_eq!(found.trimmed_mean(0.1, 0.6), 8.015234012887883e5);
}

#[test]
fn quantiles_are_near_those_of_all_numbers() {
    let mut sorted = numbers(30_000);
    let mut digest = TDigest::new(100).unwrap();
    sorted.iter().for_each(|number| digest.add(*number, 1.0));
    sorted.sort_by(f64::total_cmp);
    let found = digest.quantiles().unwrap();
    for (share, tolerance) in [(0.001, 0.0005), (0.01, 0.002), (0.3, 0.01), (0.5, 0.01), (0.99, 0.002)] {
        let rank = sorted.partition_point(|number| *number < found.quantile(share)) as f64 / 30_000.0;
        assert!((rank - share).abs() < tolerance, "the quantile {share} has the rank {rank}");
        let share_below = found.share_below(sorted[(share * 30_000.0) as usize]);
        assert!((share_below - share).abs() < tolerance, "{share_below} instead of {share}");
    }
}

#[test]
fn a_digest_of_one_number_knows_it() {
    let mut digest = TDigest::new(100).unwrap();
    assert!(digest.quantiles().is_none());
    digest.add(7.0, 1.0);
    let found = digest.quantiles().unwrap();
    assert_eq!((found.quantile(0.5), found.share_below(7.0), found.trimmed_mean(0.0, 1.0)), (7.0, 0.5, 7.0));
}

/// Numbers of items as skewed as the words of a text.
fn skewed(len: usize) -> impl Iterator<Item = Vec<u8>> {
    numbers(len).into_iter().map(|number| item((1000.0 / (1.0 + number % 500.0)) as usize))
}

#[test]
fn a_sketch_counts_too_much_at_most() {
    let mut sketch = CountMinSketch::new(200, 5).unwrap();
    let mut exact = BTreeMap::<Vec<u8>, u32>::new();
    for item in skewed(20_000) {
        sketch.increment(&item, 1);
        *exact.entry(item).or_default() += 1;
    }
    // The promise of a width of 2 / error.
    let excess =
        exact.iter().map(|(item, count)| sketch.estimate(item).checked_sub(*count).expect("no less"));
    let beyond = excess.filter(|excess| f64::from(*excess) > 20_000.0 * 0.01).count();
    assert!(beyond <= exact.len() / 32, "{beyond} of {}", exact.len());
    assert_eq!(sketch.total(), 20_000);
    assert!(CountMinSketch::new(1 << 40, 1 << 40).is_err());
}

#[test]
fn the_items_that_are_counted_most_are_found() {
    let mut top = TopK::new(10, 200, 5, 0.9).unwrap();
    let mut exact = BTreeMap::<Vec<u8>, u32>::new();
    for item in skewed(20_000) {
        top.add(&item, 1);
        *exact.entry(item).or_default() += 1;
    }
    let mut ranking: Vec<(u32, &Vec<u8>)> = exact.iter().map(|(item, count)| (*count, item)).collect();
    ranking.sort_by(|one, other| other.cmp(one));
    let found = ranking[..10].iter().filter(|(_, item)| top.contains(item)).count();
    assert!(found >= 9, "{found} of 10");
    assert!(top.ranking().iter().all(|(item, count)| *count <= exact[*item]));
}

/// One more change of a value, and an answer that depends on all of it.
trait Sample: ReadableCollection + ModuleValue + Clone + PartialEq + Debug {
    fn change(&mut self, number: usize);
}

impl Sample for BloomFilter {
    fn change(&mut self, number: usize) {
        self.add(&item(number)).unwrap();
    }
}

impl Sample for CuckooFilter {
    fn change(&mut self, number: usize) {
        match number % 3 {
            0 => drop(self.delete(&item(number / 2))),
            _ => drop(self.add(&item(number), 32, usize::MAX)),
        }
    }
}

impl Sample for CountMinSketch {
    fn change(&mut self, number: usize) {
        self.increment(&item(number), 1);
    }
}

impl Sample for TopK {
    fn change(&mut self, number: usize) {
        self.add(&item(number % 40), 1 + number as u32 % 5);
    }
}

impl Sample for TDigest {
    fn change(&mut self, number: usize) {
        self.add((number * 7919 % 1009) as f64, 1.0);
    }
}

/// A value that was stored and read continues as the original does, and clones keep what they had.
fn check(empty: impl Sample, changes: usize) {
    let (mut value, mut accounted) = (empty, 0);
    for number in 0..changes {
        let clone = value.clone();
        let before = payload_of(clone.clone());
        value.change(number);
        assert_eq!(payload_of(clone), before);
        accounted = accounted.max(ModuleValue::heap_bytes(&value));
    }
    let mut stored = restored::<_>(&payload_of(value.clone()));
    value = value.clone();
    assert_eq!(value, stored);
    for number in changes..3 * changes {
        value.change(number);
        stored.change(number);
    }
    assert_eq!(value, stored);
    assert!(accounted > 0);
    while ModuleValue::free_part(&mut value) {}
}

#[test]
fn stored_values_continue_as_the_originals_do() {
    let cuckoo = CuckooOptions { capacity: 10, bucket_size: 2, iterations_max: 5, expansion: 2 };
    check(BloomFilter::new(0.1, 5, Growth::By(3)).unwrap(), 60);
    check(BloomFilter::new(0.001, 60_000, Growth::By(2)).unwrap(), 10);
    check(CuckooFilter::new(cuckoo).unwrap(), 60);
    check(CuckooFilter::new(CuckooOptions { capacity: 100_000, ..cuckoo }).unwrap(), 10);
    check(CountMinSketch::new(30, 3).unwrap(), 60);
    check(CountMinSketch::new(9000, 3).unwrap(), 10);
    check(TopK::new(5, 4, 3, 0.9).unwrap(), 90);
    check(TopK::new(1000, 3000, 3, 0.9).unwrap(), 10);
    check(TDigest::new(10).unwrap(), 200);
    check(TDigest::new(3000).unwrap(), 9);
}

fn sealed(mut payload: Vec<u8>) -> Vec<u8> {
    payload.truncate(payload.len() - 8);
    let checksum = crc64(0, &payload);
    payload.extend_from_slice(&checksum.to_le_bytes());
    payload
}

fn samples() -> Vec<Vec<u8>> {
    fn filled(mut value: impl Sample) -> Vec<u8> {
        (0..20).for_each(|number| value.change(number));
        payload_of(value)
    }
    let cuckoo = CuckooOptions { capacity: 10, bucket_size: 2, iterations_max: 5, expansion: 2 };
    vec![
        filled(BloomFilter::new(0.1, 5, Growth::By(3)).unwrap()),
        filled(CuckooFilter::new(cuckoo).unwrap()),
        filled(CountMinSketch::new(5, 3).unwrap()),
        filled(TopK::new(5, 4, 3, 0.9).unwrap()),
        filled(TDigest::new(10).unwrap()),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, ..ProptestConfig::default() })]

    /// The result is an error, or a value that can be used.
    #[test]
    fn damaged_payloads_do_no_harm(number in 0..5usize, at in 10..300usize, byte: u8, cut in 0..40usize) {
        let mut payload = samples().swap_remove(number);
        let at = at % payload.len();
        payload[at] = byte;
        payload.truncate(payload.len() - cut.min(payload.len() - 12).saturating_sub(20));
        let Ok(mut value) = restore(&sealed(payload), &EncodingLimits::seeded(1)) else { return Ok(()) };
        fn used<T: Sample>(value: &mut Value) {
            if let Some(value) = T::downcast_mut(value) {
                (0..5).for_each(|number| value.change(number));
                payload_of(value.clone());
            }
        }
        used::<CountMinSketch>(&mut value);
        used::<TopK>(&mut value);
        used::<TDigest>(&mut value);
        if let Some(filter) = BloomFilter::downcast_mut(&mut value) {
            let _ = filter.add(b"x");
        }
        used::<CuckooFilter>(&mut value);
    }
}

#[test]
fn reads_of_a_t_digest_change_nothing_and_see_every_write() {
    let answers = |digest: &TDigest| {
        let found = digest.quantiles().unwrap();
        [found.quantile(0.3), found.quantile(0.97), found.trimmed_mean(0.1, 0.8), found.share_below(500.0)]
    };
    let (mut read, mut unread) = (TDigest::new(10).unwrap(), TDigest::new(10).unwrap());
    for (count, number) in numbers(400).into_iter().enumerate() {
        for digest in [&mut read, &mut unread] {
            digest.add(number, 1.0);
            if count % 150 == 149 {
                digest.absorb(&digest.clone()).unwrap();
            }
        }
        let (bytes, mut merged) = (ModuleValue::heap_bytes(&read), unread.clone());
        merged.merge();
        assert_eq!(answers(&read), answers(&merged), "after {count} numbers");
        assert_eq!(ModuleValue::heap_bytes(&read), bytes);
        assert_eq!((read.sizes(), read.merges()), (unread.sizes(), unread.merges()));
        assert_eq!(payload_of(read.clone()), payload_of(unread.clone()));
    }
}

#[test]
fn merged_sketches_count_the_weighted_sum() {
    // The rows lie in several pages, of which a sketch with few items leaves some unwritten.
    let sketch = |items: usize, by: u64| {
        let mut sketch = CountMinSketch::new(5_000, 3).unwrap();
        (0..items).for_each(|number| _ = sketch.increment(&item(number), by));
        sketch
    };
    let merged = |weights: [i64; 3]| {
        CountMinSketch::merged(&[
            (sketch(1, 1), weights[0]),
            (sketch(900, 2), weights[1]),
            (sketch(900, 1), weights[2]),
        ])
    };
    let mut expected = sketch(900, 5);
    expected.increment(&item(0), 7);
    assert_eq!(merged([7, 3, -1]), Ok(expected));
    assert_eq!(merged([1, 1 << 61, -(1 << 62)]), Ok(sketch(1, 1)));
    assert_eq!(merged([u32::MAX.into(), 0, 0]), Ok(sketch(1, u32::MAX.into())));
    assert!(merged([1 << 32, 0, 0]).is_err());
    assert!(merged([1_000, 0, -1]).is_err(), "the total is positive, but some counters are not");
}

#[test]
fn a_write_to_a_sketch_leaves_its_clone_alone() {
    let mut sketch = CountMinSketch::new(100, 3).unwrap();
    sketch.increment(b"item", 1);
    let clone = sketch.clone();
    assert_eq!(sketch.increment(b"item", 1), 2);
    assert_eq!(clone.estimate(b"item"), 1);
}
