//! Time series against a plain list of samples: late samples, deletions, retention, compactions, and stored forms that go on as
//! the original does.

use std::collections::BTreeMap;

use proptest::prelude::*;
use squall_store::rdb::{crc64, dump, restore};
use squall_store::time_series::{
    Added, Aggregation, Buckets, Compacted, DuplicatePolicy, Grouping, Refused, Rule, Sample, Selection,
    SeriesOptions, TimeSeries,
};
use squall_store::{Collection, EncodingLimits, Keyspace, Partitioning, ReadableCollection};

fn payload_of(series: &TimeSeries) -> Vec<u8> {
    let mut keyspace = Keyspace::new(1, 1, Partitioning::ByHash);
    keyspace.db_mut(0).insert(b"key", series.clone().into_value(), None);
    dump(keyspace.db(0).lookup(b"key").expect("it was just stored"))
}

fn restored(payload: &[u8]) -> TimeSeries {
    let value = restore(payload, &EncodingLimits::seeded(2)).expect("the payload is valid");
    TimeSeries::downcast_ref(&value).expect("it has this type").clone()
}

fn series(options: SeriesOptions) -> TimeSeries {
    TimeSeries::new(options, [(&b"room"[..], &b"a"[..])].into_iter().collect())
}

fn small(is_compressed: bool) -> SeriesOptions {
    SeriesOptions { chunk_bytes: 48, is_compressed, ..SeriesOptions::default() }
}

#[derive(Clone, Debug)]
enum Change {
    Add(u64, f64, DuplicatePolicy),
    Delete(u64, u64),
}

fn change() -> impl Strategy<Value = Change> {
    let policies = DuplicatePolicy::ALL.map(|(policy, _)| policy);
    let value = prop_oneof![(-100i32..100).prop_map(|value| f64::from(value) / 4.0), Just(0.1), Just(1e300)];
    let add = (0u64..400, value, prop::sample::select(policies.to_vec()));
    prop_oneof![
        12 => add.prop_map(|(time, value, policy)| Change::Add(time * 10, value, policy)),
        1 => (0u64..4000, 0u64..900).prop_map(|(from, len)| Change::Delete(from, from + len)),
    ]
}

/// What a list of samples makes of the same change. Returns whether it was accepted.
fn apply(model: &mut BTreeMap<u64, f64>, change: &Change) -> bool {
    match *change {
        Change::Add(time, value, policy) => {
            let Some(old) = model.get(&time).copied() else {
                model.insert(time, value);
                return true;
            };
            let new = match policy {
                DuplicatePolicy::Block => return false,
                DuplicatePolicy::Last => value,
                DuplicatePolicy::First => old,
                DuplicatePolicy::Min => old.min(value),
                DuplicatePolicy::Max => old.max(value),
                DuplicatePolicy::Sum => old + value,
            };
            model.insert(time, new);
            true
        }
        Change::Delete(from, to) => {
            model.retain(|time, _| !(from..=to).contains(time));
            true
        }
    }
}

fn pairs(samples: impl Iterator<Item = Sample>) -> Vec<(u64, f64)> {
    samples.map(|sample| (sample.time, sample.value)).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn a_series_is_a_sorted_list(changes in prop::collection::vec(change(), 1..300), is_compressed: bool, from in 0u64..4000) {
        let (mut series, mut model) = (series(small(is_compressed)), BTreeMap::new());
        for change in &changes {
            let is_accepted = match *change {
                Change::Add(time, value, policy) => series.add(Sample { time, value }, policy).is_ok(),
                Change::Delete(from, to) => {
                    let deleted = model.range(from..=to).count();
                    prop_assert_eq!(series.delete(from, to).0, deleted);
                    true
                }
            };
            prop_assert_eq!(is_accepted, apply(&mut model, change));
        }
        let list: Vec<(u64, f64)> = model.into_iter().collect();
        prop_assert_eq!(&pairs(series.samples(0, u64::MAX)), &list);
        prop_assert_eq!(series.visible_len(), list.len());
        prop_assert_eq!(series.last().map(|last| (last.time, last.value)), list.last().copied());
        let part: Vec<(u64, f64)> = list.iter().copied().filter(|(time, _)| (from..=from + 500).contains(time)).collect();
        prop_assert_eq!(&pairs(series.samples(from, from + 500)), &part);
        let mut back = pairs(series.samples_back(from, from + 500));
        back.reverse();
        prop_assert_eq!(&back, &part);

        // A copy that was stored goes on in the same way.
        let mut copy = restored(&payload_of(&series));
        prop_assert_eq!(&copy, &series);
        for series in [&mut series, &mut copy] {
            for time in (3000..6000).step_by(70) {
                let _ = series.add(Sample { time, value: time as f64 }, DuplicatePolicy::Last);
            }
        }
        prop_assert_eq!(payload_of(&copy), payload_of(&series));
    }

    /// But for `twa`: a late sample also changes the line in the buckets beside its own, which stay as they are.
    #[test]
    fn a_compaction_is_what_a_query_finds(changes in prop::collection::vec(change(), 1..200), which in 0usize..12, align in 0u64..300) {
        let aggregation = Aggregation::ALL[which].0;
        let buckets = Buckets { duration: 250, align };
        let mut series = series(small(true));
        series.rules_mut().push(Rule::new(b"target", buckets, aggregation));
        let mut target = BTreeMap::new();
        for change in &changes {
            let compacted = match *change {
                Change::Add(time, value, _) => match series.add(Sample { time, value }, DuplicatePolicy::Last) {
                    Ok(Added::Done(compacted)) => compacted,
                    _ => Vec::new(),
                },
                Change::Delete(from, to) => series.delete(from, to).1,
            };
            for (_, compacted) in compacted {
                match compacted {
                    Compacted::Sample(sample) => drop(target.insert(sample.time, sample.value)),
                    Compacted::Deleted(from, to) => target.retain(|time, _| !(from..=to).contains(time)),
                }
            }
        }
        target.extend(series.rules()[0].latest().map(|latest| (latest.time, latest.value)));
        let grouping = Grouping { buckets, aggregations: &[aggregation], with_empty: false, count: usize::MAX, budget: &squall_store::budget::Budget::new(0, 0) };
        let found = series.aggregate(&Selection::all(0, u64::MAX), &grouping).unwrap();
        prop_assert_eq!(target.keys().copied().collect::<Vec<_>>(), found.iter().map(|(time, _)| *time).collect::<Vec<_>>());
        for ((_, one), (time, other)) in target.iter().zip(&found) {
            let is_near = (one - other[0]).abs() <= 1e-9 * one.abs().max(1.0) || one.to_bits() == other[0].to_bits();
            prop_assert!(is_near, "{one} and {} at {time}", other[0]);
        }
    }

    #[test]
    fn damaged_payloads_are_refused(at: prop::sample::Index, byte: u8, is_compressed: bool) {
        let mut series = series(small(is_compressed));
        series.rules_mut().push(Rule::new(b"target", Buckets { duration: 500, align: 0 }, Aggregation::Twa));
        for time in 0..100 {
            let _ = series.add(Sample { time: time * 7, value: (time % 9) as f64 / 8.0 }, DuplicatePolicy::Last);
        }
        let mut payload = payload_of(&series);
        let end = payload.len() - 8;
        payload[at.index(end - 2)] = byte;
        let checksum = crc64(0, &payload[..end]);
        payload[end..].copy_from_slice(&checksum.to_le_bytes());
        if let Ok(value) = restore(&payload, &EncodingLimits::seeded(2))
            && let Some(mut found) = TimeSeries::downcast_ref(&value).cloned()
        {
            // What is accepted can be used.
            let _ = found.add(Sample { time: 350, value: 1.5 }, DuplicatePolicy::Max);
            let _ = found.add(Sample { time: 1 << 40, value: 1.5 }, DuplicatePolicy::Max);
            let _ = found.delete(100, 200);
            prop_assert!(found.samples(0, u64::MAX).count() <= 102);
        }
    }
}

#[test]
fn old_samples_are_hidden_and_then_freed() {
    let mut series = series(SeriesOptions { retention: 100, ..small(true) });
    for time in 0..5000 {
        series.add(Sample { time, value: 1.0 / time as f64 }, DuplicatePolicy::Block).unwrap();
    }
    assert_eq!((series.visible_len(), series.first_visible()), (101, Some(4899)));
    assert!(series.chunks().map(|chunk| chunk.len()).sum::<usize>() < 130);
    let late = series.add(Sample { time: 4898, value: 1.0 }, DuplicatePolicy::Last);
    assert_eq!(late, Err(Refused::TooOld));
}

#[test]
fn a_regular_series_is_small() {
    let mut series = series(SeriesOptions::default());
    for number in 0..100_000u64 {
        // A thermometer that is read each second, in steps of half a degree.
        let value = 20.0 + ((number / 60) % 16) as f64 / 2.0;
        series
            .add(Sample { time: 1_700_000_000_000 + number * 1000, value }, DuplicatePolicy::Block)
            .unwrap();
    }
    let bytes: usize = series.chunks().map(|chunk| chunk.heap_bytes()).sum();
    assert!(bytes as f64 / 100_000.0 < 2.5, "{bytes} bytes");
}

/// These payloads were made by RedisTimeSeries 1.12 with the same commands.
#[test]
fn samples_have_the_bits_of_redis_time_series() {
    let bytes = |hex: &str| -> Vec<u8> {
        (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect()
    };
    let theirs = "07814d20c1f9360f10080501730280000186a00240400202024f3c040000000000001740021b02050200020004000000000000000002020501610501620501630501640200020202404002140241bc02000243e9024c800240630281400c000000000000020a02300540401b3b3c458085ea00bc86b722ae1931e7bc3296226d26543e65a1c745a6f2b9f9d0ccff858313fdb7126e36b4c3f2ff0eccfc2fac8a3fdf050000000000000000024040020702408002813fd0000000000000024ce4024f3c02406302814017000000000000020a022f05c318404010233b38f37fe9001401b03282852af9d400e02400010000000c0038a6e2219886f60f";
    let options = SeriesOptions {
        retention: 100_000,
        chunk_bytes: 64,
        duplicates: Some(DuplicatePolicy::Max),
        ..SeriesOptions::default()
    };
    let labels = [(&b"a"[..], &b"b"[..]), (b"c", b"d")];
    let mut series = TimeSeries::new(options, labels.into_iter().collect());
    let mut add = |time, value| series.add(Sample { time, value }, DuplicatePolicy::Max).unwrap();
    for number in 0..30u64 {
        add(1000 + number * 100 + u64::from(number % 7 == 0), (number * 37 % 50) as f64 / 4.0);
    }
    add(1550, 2.5);
    series.delete(2000, 2300);
    assert_eq!(restored(&bytes(theirs)), series);

    let theirs = "07814d20c1f9360f10080501750200023002010204040000000000001040020502000200020504000000000000e03f02000200020202000203023005c31530010000e005000001e0040e02f03f02e0040f01004002030202023005c31e30010300e0030002084004e0030e02001040200460000784d846e5f4e6694a000c003f31cdae1cf76cf1";
    let options = SeriesOptions { ignored_distance: 5, ignored_change: 0.5, ..small(false) };
    let mut series = TimeSeries::new(options, Default::default());
    for number in 0..5 {
        series.add(Sample { time: number, value: number as f64 }, DuplicatePolicy::Block).unwrap();
    }
    assert_eq!(restored(&bytes(theirs)), series);
}

#[test]
fn a_late_sample_of_another_server_splits_its_chunk() {
    let (mut series, sample) = (series(SeriesOptions::default()), |time| Sample { time, value: 1.0 });
    (0..4_000).for_each(|n| series.put(sample(2 * n)));
    assert_eq!(series.chunks_len(), 1);
    series.put(sample(1));
    let lens: Vec<usize> = series.chunks().map(|chunk| chunk.len()).collect();
    assert_eq!(lens, [251, 250, 500, 1_000, 2_000]);
    (1..4_000).for_each(|n| series.put(sample(2 * n + 1)));
    assert!(series.chunks().all(|chunk| chunk.len() <= 257));
    assert!(series.samples(0, u64::MAX).map(|it| it.time).eq(0..8_000));
}

#[test]
fn each_sample_counts_in_the_bucket_of_its_time() {
    let times: Vec<u64> = (0..200).filter(|time| time % 7 != 3 && time % 50 < 30).collect();
    let mut series = series(small(true));
    for time in &times {
        let _ = series.add(Sample { time: *time, value: 1.0 }, DuplicatePolicy::Last);
    }
    for (duration, align) in (1..12).flat_map(|duration| (0..14).map(move |align| (duration, align))) {
        let mut counts = BTreeMap::new();
        for time in &times {
            let start = (0..=*time).rfind(|start| start % duration == align % duration).unwrap_or(0);
            counts.entry(start).or_insert(vec![0.0])[0] += 1.0;
        }
        let grouping = Grouping {
            buckets: Buckets { duration, align },
            aggregations: &[Aggregation::Count],
            with_empty: false,
            count: usize::MAX,
            budget: &squall_store::budget::Budget::new(0, 0),
        };
        let found = series.aggregate(&Selection::all(0, u64::MAX), &grouping).unwrap();
        assert_eq!(found, Vec::from_iter(counts), "buckets of {duration} from {align}");
    }
}
