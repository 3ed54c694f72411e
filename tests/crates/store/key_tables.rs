//! The tables of keys: splits and merges of their segments.

use std::collections::BTreeSet;

use proptest::prelude::*;
use squall_store::dict::{Dict, SEGMENT_ENTRIES_MAX, Segment};
use squall_store::entry::{Content, Entry};

/// Checks the invariants between two operations.
fn assert_sound(dict: &Dict, hash: impl Fn(&[u8]) -> u64) {
    let slots = if dict.depth == 0 { 0 } else { 1 << dict.depth };
    assert_eq!(dict.directory.len(), slots);
    let mut covered = 0u128;
    for (number, segment) in dict.segments.iter().enumerate() {
        assert!(segment.depth() <= dict.depth);
        assert_eq!(dict.segment_number(segment.start()), number);
        assert_eq!(dict.segment_number(segment.last()), number);
        covered += u128::from(segment.last() - segment.start()) + 1;
        for entry in segment.entries() {
            assert!((segment.start()..=segment.last()).contains(&hash(entry.key())));
        }
    }
    assert!(covered == 1 << 64 || dict.segments.is_empty(), "the segments cover all hashes");
    let deepest = dict.segments.iter().map(|segment| segment.depth()).max().unwrap_or(0);
    assert_eq!(dict.depth, deepest, "the directory is as small as possible");
}

proptest! {
    /// Keys are their own hashes, in small ranges, so that some segments are much deeper than others.
    #[test]
    fn splits_and_merges_keep_the_invariants(
        waves in proptest::collection::vec((any::<bool>(), any::<u64>(), 0u32..8, 1u64..400), 1..20),
    ) {
        let locate = |key: &[u8]| {
            let hash = u64::from_le_bytes(key.try_into().unwrap());
            (hash, (hash >> 8) as u16)
        };
        let (mut dict, mut bytes, mut model) = (Dict::empty(), 0, BTreeSet::new());
        for (insert, start, shift, count) in waves {
            let hashes = (0..count).map(|n| start.wrapping_add(n.wrapping_mul(u64::MAX >> shift) / count));
            let victims: Vec<u64> = model.range(start..).take(count as usize).copied().collect();
            for hash in if insert { hashes.collect() } else { victims } {
                let tag = locate(&hash.to_le_bytes()).1;
                if insert && model.insert(hash) {
                    dict.ensure_segment(&mut bytes);
                    let number = dict.make_room(hash, &mut bytes, locate);
                    let entry = Entry::create(&hash.to_le_bytes(), Content::Int(0), None);
                    dict.change_segment(number, &mut bytes, |segment| segment.push(tag, entry));
                } else if !insert {
                    model.remove(&hash);
                    let mut number = dict.segment_number(hash);
                    let index = dict.segments[number].find(tag, &hash.to_le_bytes()).unwrap();
                    dict.change_segment(number, &mut bytes, |segment| segment.swap_remove(index, |key| locate(key).1));
                    while let Some(neighbour) = dict.merge_candidate(number) {
                        number = dict.merge(number, neighbour, &mut bytes);
                    }
                    dict.release_if_empty(&mut bytes);
                    prop_assert_eq!(bytes, dict.recounted_bytes());
                }
            }
            assert_sound(&dict, |key| locate(key).0);
            let mut found: Vec<u64> =
                dict.segments().flat_map(Segment::entries).map(|entry| locate(entry.key()).0).collect();
            found.sort_unstable();
            prop_assert!(found.iter().eq(model.iter()));
        }
    }
}

/// Keys with equal hashes, which only an attacker who knows the seed could make.
#[test]
fn keys_with_equal_hashes_share_a_longer_segment() {
    let (mut dict, mut bytes) = (Dict::empty(), 0);
    let locate = |_: &[u8]| (0x1234_5678_9abc_def0, 7);
    let (hash, tag) = locate(b"");
    dict.ensure_segment(&mut bytes);
    let count = SEGMENT_ENTRIES_MAX as i64 * 3;
    for n in 0..count {
        let number = dict.make_room(hash, &mut bytes, locate);
        dict.change_segment(number, &mut bytes, |segment| {
            segment.push(tag, Entry::create(&n.to_le_bytes(), Content::Int(n), None))
        });
    }
    // Removes from the middle, the front and the end by turns.
    let mut left: Vec<i64> = (0..count).collect();
    while !left.is_empty() {
        let number = dict.segment_number(hash);
        for n in &left {
            let index = dict.segments[number].find(tag, &n.to_le_bytes()).expect("the entry exists");
            assert_eq!(dict.segments[number].entries()[index].key(), n.to_le_bytes());
        }
        let gone = left.swap_remove(left.len() * (left.len() % 3) / 3);
        let index = dict.segments[number].find(tag, &gone.to_le_bytes()).expect("the entry exists");
        dict.change_segment(number, &mut bytes, |segment| segment.swap_remove(index, |key| locate(key).1));
        assert!(dict.segments[number].find(tag, &gone.to_le_bytes()).is_none());
    }
}

/// Some keys share a tag, the last ones have none, and removed ones leave theirs behind.
#[test]
fn a_segment_of_any_length_finds_exactly_its_keys() {
    let tag_of = |key: &[u8]| u16::from(if key[0].is_multiple_of(7) { 0 } else { key[0] });
    let count = SEGMENT_ENTRIES_MAX as u8 + 5;
    let mut segment = Segment::covering_all();
    for number in 0..count {
        segment.push(tag_of(&[number]), Entry::create(&[number], Content::Int(0), None));
    }
    for len in (1..=usize::from(count)).rev() {
        segment.swap_remove(1_000 % len, tag_of);
        for key in (0..count).map(|number| [number]) {
            let expected = segment.entries().iter().position(|entry| entry.key() == key);
            assert_eq!(segment.find(tag_of(&key), &key), expected);
        }
    }
}
