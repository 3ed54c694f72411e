//! Long strings and documents are loaded as their bytes arrive, and a snapshot shares long strings.

use bytes::BytesMut;
use squall_store::access_clock::AccessClock;
use squall_store::document::Document;
use squall_store::probabilistic::{BloomFilter, CountMinSketch, CuckooFilter, CuckooOptions, Growth};
use squall_store::rdb::{self, Aux, Dialect, LoadOptions, Loader, Loading, RdbError, put_string};
use squall_store::{Collection, Keyspace, Partitioning, SnapshotOptions, SnapshotState, Value};

/// A text with commas and quotes in its strings.
fn text() -> String {
    let children: Vec<String> =
        (0..12_000).map(|n| format!(r#"{{"a,\"{n}":[{n}.5, "é\\",true]}}"#)).collect();
    format!("[{}] ", children.join(","))
}

/// Loads the key `k`, whose value has this type and these bytes, from pieces. No more than a few bytes may wait.
fn load(type_byte: u8, value: &[u8], piece_bytes: usize) -> Result<Value, RdbError> {
    let file = [b"REDIS0010", &[type_byte, 1, b'k'][..], value, &[0xff, 0, 0, 0, 0, 0, 0, 0, 0]].concat();
    load_file(&file, piece_bytes)
}

fn load_file(file: &[u8], piece_bytes: usize) -> Result<Value, RdbError> {
    let mut keyspace = Keyspace::new(1, 7, Partitioning::ByHash);
    let options =
        LoadOptions { drop_expired_at: None, verify_checksum: true, access_clock: AccessClock::Off };
    let (mut loader, mut input) = (Loader::new(options), BytesMut::new());
    for piece in file.chunks(piece_bytes) {
        input.extend_from_slice(piece);
        if let Loading::Done(_) = loader.feed(&mut input, &mut keyspace)? {
            return Ok(keyspace.db(0).lookup(b"k").unwrap().clone_value());
        }
        assert!(input.len() < 40, "{} bytes wait", input.len());
    }
    Err(loader.truncated())
}

fn encoded(text: &[u8], compress: bool) -> BytesMut {
    let mut out = BytesMut::new();
    put_string(&mut out, text, compress);
    assert_eq!(out.len() < text.len(), compress);
    out
}

/// The module's id, and the text as its data.
fn as_document(text: &[u8], compress: bool) -> Vec<u8> {
    let payload = rdb::dump_value(Document::default().into_value(), Dialect::COMMON);
    [&payload[1..11], &encoded(text, compress), &[0]].concat()
}

#[test]
fn long_values_are_the_same_from_pieces_of_any_size() {
    let text = text();
    let document = Document::parse_whole(&text).unwrap().into_value();
    for (compress, piece_bytes) in
        [false, true].into_iter().flat_map(|compress| [7, 4_099, 1 << 20].map(|bytes| (compress, bytes)))
    {
        assert!(
            load(0, &encoded(text.as_bytes(), compress), piece_bytes) == Ok(Value::string(text.as_bytes()))
        );
        assert!(load(7, &as_document(text.as_bytes(), compress), piece_bytes).as_ref() == Ok(&document));
    }
}

#[test]
fn large_filters_and_sketches_load_as_they_arrive() {
    let mut bloom = BloomFilter::new(0.01, 400_000, Growth::By(2)).unwrap();
    let options = CuckooOptions { capacity: 500_000, bucket_size: 2, iterations_max: 20, expansion: 1 };
    let (mut cuckoo, mut sketch) =
        (CuckooFilter::new(options).unwrap(), CountMinSketch::new(50_001, 3).unwrap());
    // One stretch of bits, with empty pages before and behind it.
    let chunk = vec![0x55; 20_001];
    bloom.load_chunk(100_000, &chunk).unwrap();
    cuckoo.load_chunk(100_000, &chunk).unwrap();
    sketch.increment(b"item", 7);
    for value in [bloom.into_value(), cuckoo.into_value(), sketch.into_value()] {
        let payload = rdb::dump_value(value.clone(), Dialect::COMMON);
        for piece_bytes in [7, 4_099, 1 << 20] {
            assert!(load(7, &payload[1..payload.len() - 10], piece_bytes).as_ref() == Ok(&value));
        }
    }
}

#[test]
fn damaged_long_values_are_refused() {
    let text = text().into_bytes();
    for damaged in [
        &text[..text.len() - 2],
        &[&text[..text.len() - 2], b",\"\xff\"]"].concat(),
        &[b"[,", &text[1..]].concat(),
    ] {
        assert!(load(7, &as_document(damaged, false), 4_099).is_err());
    }
    // The last byte of the compressed length, and that of the plain one.
    for (at, change) in [(5, 1), (5, 255), (10, 1), (10, 255)] {
        let mut string = encoded(&text, true);
        string[at] = string[at].wrapping_add(change);
        assert!(load(0, &string, 4_099).is_err(), "{at} {change}");
    }
}

#[test]
fn a_snapshot_keeps_a_long_string_that_changes_in_place_without_a_copy() {
    let text = text().into_bytes();
    for compress in [false, true] {
        let mut keyspace = Keyspace::new(1, 7, Partitioning::ByHash);
        let mut buffer = Vec::with_capacity(2 * text.len());
        buffer.extend_from_slice(&text);
        let (place, mut expected) = (buffer.as_ptr(), text.clone());
        keyspace.db_mut(0).insert(b"k", Value::from_bytes(buffer.into()), None);
        let options = SnapshotOptions {
            compress,
            checksum: true,
            access_clock: AccessClock::Off,
            dialect: Dialect::COMMON,
        };
        keyspace.begin_snapshot(options, &Aux::default()).unwrap();
        let mut at = 4_090;
        loop {
            let mut entry = keyspace.db_mut(0).lookup_mut(b"k").unwrap();
            entry.set_range(at, b"across pages");
            entry.set_range(text.len() - 1, b"end");
            entry.append(b"more");
            expected[at..at + 12].copy_from_slice(b"across pages");
            expected.resize(expected.len().max(text.len() + 2), 0);
            expected[text.len() - 1..][..3].copy_from_slice(b"end");
            expected.extend_from_slice(b"more");
            let string = entry.string().unwrap().to_bytes();
            assert!(string == expected && string.as_ptr() == place);
            drop((string, entry));
            at = (at + 41 * 4_096) % (text.len() - 12);
            if keyspace.snapshot_step(1) == SnapshotState::Done {
                break;
            }
        }
        let file: Vec<u8> = std::iter::repeat_with(|| keyspace.take_snapshot_bytes())
            .take_while(|piece| !piece.is_empty())
            .flatten()
            .collect();
        assert!(load_file(&file, 1 << 20) == Ok(Value::string(&text)));
    }
}

#[test]
fn a_string_that_grows_by_appending_has_little_spare_room_and_seldom_moves() {
    let mut keyspace = Keyspace::new(1, 7, Partitioning::ByHash);
    let db = keyspace.db_mut(0);
    db.insert(b"key", Value::string(b""), None);
    let mut sizes = Vec::new();
    for count in 1..=1_000 {
        db.lookup_mut(b"key").unwrap().append(&[b'a'; 4_000]);
        assert!(db.entry_bytes() <= count * 5_000 + 200, "{} bytes after {count} parts", db.entry_bytes());
        sizes.push(db.entry_bytes());
    }
    sizes.dedup();
    assert!(sizes.len() <= 40, "the string has had {} sizes", sizes.len());
}
