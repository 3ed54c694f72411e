//! Listpacks compared with a vector of strings; invalid bytes; and the format of Redis.

use std::collections::BTreeSet;

use proptest::prelude::*;
use squall_store::allocation::allocation_bytes;
use squall_store::listpack::item::{Encoded, encoded_len};
use squall_store::listpack::{END, Item, Listpack, Malformed};
use squall_store::rdb::{self, Dialect, Reader};
use squall_store::stream::StreamId;
use squall_store::stream::entries::Entries;
use squall_store::{EncodingLimits, Hash, Value};

#[derive(Clone, Debug)]
enum Op {
    Push(bool, Vec<u8>),
    Insert(bool, usize, Vec<u8>),
    Replace(usize, Vec<u8>),
    Remove(usize, usize),
    Split(usize, Keep),
}

/// What happens after a listpack was split in two.
#[derive(Clone, Copy, Debug)]
enum Keep {
    Head,
    InOrder,
    TailFirst,
}

fn text() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![
        4 => any::<i64>().prop_map(|n| n.to_string().into_bytes()),
        3 => (-5000i64..5000).prop_map(|n| n.to_string().into_bytes()),
        1 => prop_oneof![Just(-32769i64), Just(-32768), Just(32767), Just(32768), Just(8388607), Just(8388608), Just(-8388608), Just(-8388609), Just(2147483647), Just(2147483648)]
            .prop_map(|n| n.to_string().into_bytes()),
        4 => proptest::collection::vec(any::<u8>(), 0..70),
        1 => (60usize..140).prop_map(|len| vec![b'x'; len]),
        1 => prop_oneof![4090usize..4100, 16_370usize..16_390].prop_map(|len| vec![b'y'; len]),
    ]
}

fn op() -> impl Strategy<Value = Op> {
    prop_oneof![
        6 => (any::<bool>(), text()).prop_map(|(back, text)| Op::Push(back, text)),
        4 => (any::<bool>(), any::<usize>(), text()).prop_map(|(after, at, text)| Op::Insert(after, at, text)),
        3 => (any::<usize>(), text()).prop_map(|(at, text)| Op::Replace(at, text)),
        2 => (any::<usize>(), 1usize..4).prop_map(|(at, count)| Op::Remove(at, count)),
        1 => (any::<usize>(), prop::sample::select(vec![Keep::Head, Keep::InOrder, Keep::TailFirst]))
            .prop_map(|(at, keep)| Op::Split(at, keep)),
    ]
}

fn apply(listpack: &mut Listpack, model: &mut Vec<Vec<u8>>, op: Op) {
    let locate = |listpack: &Listpack, at: usize| (at % model.len(), listpack.nth(at % model.len()).unwrap());
    match op {
        Op::Push(true, text) => {
            listpack.push_back(Item::of(&text));
            model.push(text);
        }
        Op::Push(false, text) => {
            listpack.push_front(Item::of(&text));
            model.insert(0, text);
        }
        _ if model.is_empty() => {}
        Op::Insert(after, at, text) => {
            let (index, position) = locate(listpack, at);
            match after {
                true => listpack.insert_after(position, Item::of(&text)),
                false => listpack.insert_before(position, Item::of(&text)),
            }
            model.insert(index + usize::from(after), text);
        }
        Op::Replace(at, text) => {
            let (index, position) = locate(listpack, at);
            listpack.replace(position, Item::of(&text));
            model[index] = text;
        }
        Op::Remove(at, count) => {
            let (index, position) = locate(listpack, at);
            let next = listpack.remove(position, count);
            model.drain(index..model.len().min(index + count));
            assert_eq!(next.map(|at| listpack.get(at).to_vec()).as_ref(), model.get(index));
        }
        Op::Split(at, keep) => {
            let (index, position) = locate(listpack, at);
            let tail = listpack.split_off(position);
            let model_tail = model.split_off(index);
            check(&tail, &model_tail);
            match keep {
                Keep::Head => {}
                Keep::InOrder => {
                    listpack.append(&tail);
                    model.extend(model_tail);
                }
                Keep::TailFirst => {
                    listpack.prepend(&tail);
                    model.splice(..0, model_tail);
                }
            }
        }
    }
}

fn check(listpack: &Listpack, model: &[Vec<u8>]) {
    for step in 1..3 {
        let distinct: BTreeSet<_> = model.iter().step_by(step).collect();
        assert_eq!(listpack.has_duplicates(step), distinct.len() < model.iter().step_by(step).count());
    }
    assert!(listpack.iter().all(|item| encoded_len(item) == Encoded::of(item).len()));
    assert_eq!(listpack.len(), model.len());
    assert!(listpack.iter().map(|item| item.to_vec()).eq(model.iter().cloned()));
    assert!(listpack.iter().rev().map(|item| item.to_vec()).eq(model.iter().rev().cloned()));
    assert_eq!(Listpack::from_listpack(listpack.as_listpack()).as_ref(), Ok(listpack));
    assert!(listpack.heap_bytes() >= listpack.byte_len());
    for (index, text) in model.iter().enumerate() {
        let at = listpack.nth(index).unwrap();
        assert_eq!(listpack.get(at), Item::of(text));
        assert!(listpack.get(at).is(text) && listpack.get(at).text_len() == text.len());
        let stride = 1 + index % 3;
        let first = model.iter().step_by(stride).position(|other| other == text);
        let found = listpack.find(listpack.first(), Item::of(text), stride);
        assert_eq!(found, first.and_then(|first| listpack.nth(first * stride)));
        assert_eq!(listpack.iter_from(at).count(), model.len() - index);
        assert_eq!(listpack.iter_until(at).count(), index + 1);
    }
    assert_eq!(listpack.find(listpack.first(), Item::Bytes(b"not there"), 1), None);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn behaves_like_a_vector(ops in proptest::collection::vec(op(), 0..60)) {
        let (mut listpack, mut model) = (Listpack::empty(), Vec::new());
        for op in ops {
            apply(&mut listpack, &mut model, op);
        }
        check(&listpack, &model);
    }

    #[test]
    fn damaged_bytes_are_refused_or_read(
        texts in proptest::collection::vec(text(), 0..10), at: prop::sample::Index, byte: u8, cut: prop::sample::Index,
    ) {
        let mut listpack = Listpack::empty();
        texts.iter().for_each(|text| listpack.push_back(Item::of(text)));
        let mut bytes = listpack.as_listpack().to_vec();
        let at = at.index(bytes.len());
        bytes[at] = byte;
        if let Ok(read) = Listpack::from_listpack(&bytes) {
            assert!(read.iter().count() == read.len() && read.iter().rev().count() == read.len());
        }
        let cut = cut.index(listpack.byte_len());
        prop_assert_eq!(Listpack::from_listpack(&listpack.as_listpack()[..cut]), Err(Malformed));
    }

    #[test]
    fn any_bytes_cause_no_panic(mut bytes: Vec<u8>) {
        let len = bytes.len() + 7;
        bytes.splice(0..0, (len as u32).to_le_bytes().into_iter().chain([0xff, 0xff]));
        bytes.push(END);
        if let Ok(read) = Listpack::from_listpack(&bytes) {
            assert_eq!(read.iter().count(), read.len());
        }
    }
}

#[test]
fn a_valid_listpack_is_made_canonical() {
    // "12" as text, and 5 in 64 bits.
    let mut bytes = vec![0, 0, 0, 0, 2, 0, 0x82, b'1', b'2', 3, 0xf4, 5, 0, 0, 0, 0, 0, 0, 0, 9, END];
    bytes[0] = bytes.len() as u8;
    let listpack = Listpack::from_listpack(&bytes).unwrap();
    let mut expected = Listpack::empty();
    expected.push_back(Item::Int(12));
    expected.push_back(Item::Int(5));
    assert_eq!(listpack, expected);
}

/// The bytes of a listpack with a long text, which ends with this backwards length, and the number 7.
fn with_backwards_length(text: &[u8], length: &[u8]) -> Vec<u8> {
    let elements = [&[0xf0][..], &(text.len() as u32).to_le_bytes(), text, length, &[7, 1]].concat();
    [&(elements.len() as u32 + 7).to_le_bytes()[..], &[2, 0], &elements, &[END]].concat()
}

#[test]
fn a_length_that_just_fits_is_read_with_and_without_padding() {
    let cases: [(usize, &[u8], &[u8]); 2] =
        [(16_378, &[0x7f, 0xff], &[0, 0xff, 0xff]), (2_097_146, &[0x7f, 0xff, 0xff], &[0, 0xff, 0xff, 0xff])];
    for (len, unpadded, padded) in cases {
        let text = vec![b'x'; len];
        for length in [unpadded, padded] {
            let mut bytes = with_backwards_length(&text, length);
            let listpack = Listpack::from_listpack(&bytes).expect("both forms are valid");
            assert!(listpack.as_listpack() == with_backwards_length(&text, padded));
            assert!(listpack.iter().rev().eq([Item::Int(7), Item::Bytes(&text)]));

            assert!(Listpack::from_listpack(&with_backwards_length(&text[1..], length)).is_err());
            bytes[0] ^= 1;
            assert!(Listpack::from_listpack(&bytes).is_err());
        }
    }
}

#[test]
fn the_dialect_decides_whether_a_length_is_written_with_padding() {
    let limits = EncodingLimits { hash_listpack_value_bytes_max: 20_000, ..EncodingLimits::seeded(1) };
    // The longer text has a length of three bytes in both dialects.
    for (len, padded, unpadded) in
        [(16_378, &[0, 0xff, 0xff][..], &[0x7f, 0xff][..]), (16_379, &[1, 0x80, 0x80], &[1, 0x80, 0x80])]
    {
        let text = vec![b'x'; len];
        let mut hash = Hash::default();
        hash.set(&text, b"7", &limits);
        let hash = Value::Hash(hash);
        for (pads_listpacks, length) in [(true, padded), (false, unpadded)] {
            let payload = rdb::dump_value(hash.clone(), Dialect { pads_listpacks, ..Dialect::COMMON });
            let listpack =
                Reader::of(&payload[1..]).string().expect("a string follows the type").into_bytes();
            assert!(
                listpack == with_backwards_length(&text, length),
                "{len} bytes, padded: {pads_listpacks}"
            );
            assert!(rdb::restore(&payload, &limits) == Ok(hash.clone()));
        }
    }
}

#[test]
fn a_duplicate_is_found_at_any_position() {
    // Elements with a long common suffix all pass the filter that spares comparisons.
    for suffix in ["", "x", " with a common suffix"] {
        let texts: Vec<String> = (0..15).map(|n| format!("{}{suffix}", n * 500)).collect();
        let mut distinct = Listpack::empty();
        distinct.extend(texts.iter().map(|text| Item::of(text.as_bytes())));
        assert!(!distinct.has_duplicates(1));
        for text in &texts {
            for at in distinct.positions() {
                let mut listpack = distinct.clone();
                listpack.insert_after(at, Item::of(text.as_bytes()));
                assert!(listpack.has_duplicates(1), "{text} after {at:?}");
            }
        }
    }
}

#[test]
fn allocations_match_the_size_classes() {
    for (len, bytes) in
        [(7, 8), (16, 16), (17, 32), (128, 128), (129, 160), (161, 192), (257, 320), (8192, 8192)]
    {
        assert_eq!(allocation_bytes(len), bytes);
    }
}

#[test]
fn a_block_of_a_stream_is_read_without_padding() {
    let value = vec![b'x'; 16_378];
    // One live entry, no deleted one, and one field.
    let header = [Item::Int(1), Item::Int(0), Item::Int(1), Item::Bytes(b"field"), Item::Int(0)];
    // The entry has the block's fields and the block's id. It ends with the number of its elements.
    let entry = [Item::Int(2), Item::Int(0), Item::Int(0), Item::Bytes(&value), Item::Int(4)];
    let mut padded = Listpack::empty();
    padded.extend(header.into_iter().chain(entry));

    let front = padded.as_listpack().strip_suffix(&[0, 0xff, 0xff, 4, 1, END]).expect("the length is padded");
    let mut unpadded = [front, &[0x7f, 0xff, 4, 1, END]].concat();
    let total = unpadded.len() as u32;
    unpadded[..4].copy_from_slice(&total.to_le_bytes());

    let id = StreamId { ms: 1, seq: 1 };
    let mut entries = Entries::default();
    assert_eq!(entries.push_block(id, &unpadded), Ok(()));
    assert!(entries.run(0).eq([(id, padded)]));
}
