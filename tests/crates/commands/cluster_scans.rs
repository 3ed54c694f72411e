//! Cursors of CLUSTERSCAN, and the bytes that CLUSTER SLOT-STATS counts.

use squall_commands::cluster::scan::{ScanPosition, slot_number, tag_of};
use squall_commands::stats::encoded_len;
use squall_resp::OwnedArgs;
use squall_store::{Cursor, SLOT_COUNT, slot_of};

#[test]
fn encoded_len_equals_the_length_in_resp() {
    let long = vec![b'x'; 1_000];
    for words in [vec![&b"GET"[..], b"k"], vec![b"SET", b"key", &long], vec![b"PING"], vec![b"GET", b""]] {
        let mut encoded = bytes::BytesMut::new();
        squall_resp::encode_command(&mut encoded, words.iter().copied());
        assert_eq!(encoded_len(OwnedArgs::from_slices(&words).as_args()), encoded.len() as u64);
    }
}

#[test]
fn every_slot_has_a_tag_that_hashes_to_it() {
    for number in 0..SLOT_COUNT as u64 {
        let slot = slot_number(number);
        assert_eq!(slot_of(tag_of(slot).as_bytes()), slot);
    }
}

#[test]
fn invalid_cursors_are_rejected() {
    let run_id = "0123456789abcdef";
    for wrong in ["", "1", "0-", "0-{}-0", "0-{a}", "0-{a}-", "0-{a-0", "0-{a}-x", "0-a-0"] {
        let refused = ScanPosition::parse(wrong.as_bytes(), run_id).is_err();
        // An empty number counts as zero, as in SCAN.
        assert!(refused || wrong == "0-{a}-", "{wrong}");
    }
    let position = ScanPosition::parse(b"01234567-{a}-77", run_id).expect("one of ours");
    assert_eq!((position.slot, position.cursor), (slot_of(b"a"), Cursor(77)));
    assert_eq!(ScanPosition::parse(b"99999999-{a}-77", run_id).expect("another's").cursor, Cursor::START);
}
