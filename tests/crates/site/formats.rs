//! Messages, records and the state as bytes: what is written is read, and damaged bytes cause no panic.

use bytes::BytesMut;
use squall_site::codec::Reader;
use squall_site::{Batch, Change, Comparison, FORMAT, Message, Record, State, Status, Writer};

use crate::document::Action;
use crate::meaning::{Command, DOCUMENT, STRING, X};
use crate::one_key::Data;

/// A dataset with values of two kinds, and its last batch.
fn sample() -> (Data, Batch) {
    let (mut one, mut other, mut writes) = (Data::new(7), Data::new(7), Vec::new());
    one.write(Command::Put(STRING), ("a", Writer(1)), 5, &mut writes);
    let batch = other.write(Command::Increment(X), ("b", Writer(2)), 6, &mut writes).expect("a write");
    one.merge(&batch);
    (one, batch)
}

fn damaged(bytes: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    let replacements: [&[u8]; 4] = [&[], &[0], &[0x7f], &[0xff; 9]];
    (0..bytes.len())
        .flat_map(move |at| replacements.map(|other| [&bytes[..at], other, &bytes[at + 1..]].concat()))
}

#[test]
fn messages_are_read_as_they_were_written() {
    let (data, batch) = sample();
    let seen = data.state.ledger.seen;
    let status = Status {
        site: "a".into(),
        safe: Some(seen.clone()),
        origin: Some(u64::MAX),
        lead_ms: -3,
        protocol: squall_site::Protocol::NEWEST,
        losses: (7, 3),
        snapshot: Some(seen.clone()),
        whole_databases: vec![2],
        ..Status::default()
    };
    let comparison =
        Comparison { different_slots: vec![3], skipped_slots: 1, keys: vec![(0, b"k".to_vec(), 9)] };
    for message in [
        Message::Status(Box::new(status)),
        Message::Batch(batch.bytes),
        Message::Check { number: 1, seen, digests: vec![u64::MAX; 20] },
        Message::Checked { number: 1, comparison },
        Message::FullSyncEnd,
    ] {
        let mut bytes = Vec::new();
        message.write(&mut bytes);
        (0..bytes.len()).for_each(|len| assert_eq!(Message::take(&mut bytes[..len].into(), 999), Ok(None)));
        damaged(&bytes).for_each(|bytes| drop(Message::take(&mut bytes[..].into(), 999)));
        assert_eq!(Message::take(&mut bytes[..].into(), 999), Ok(Some(message)));
    }
    assert!(Message::take(&mut BytesMut::from(&[FORMAT + 1][..]), 999).unwrap_err().contains("same version"));
}

#[test]
fn edits_are_stored_and_damaged_ones_cause_no_panic() {
    let (mut data, mut writes) = (Data::new(7), Vec::new());
    let edits = [Action::Increment(b"m"), Action::Add(b"n"), Action::RemoveItem(1)].map(Command::Edit);
    for command in [Command::Put(DOCUMENT)].into_iter().chain(edits) {
        let batch = data.write(command, ("a", Writer(1)), 5, &mut writes).expect("a write");
        damaged(&batch.bytes).for_each(|bytes| drop(Record::from_words(b"unit", &bytes)));
    }
    let bytes = data.encoded();
    damaged(&bytes).for_each(|bytes| drop(State::read(&mut Reader(&bytes), 0)));
    let state = State::read(&mut Reader(&bytes), 3).expect("it is whole");
    assert_eq!(Data { state, ..data }.encoded(), bytes);
}

#[test]
fn stored_forms_stay_what_they_are() {
    let (data, batch) = sample();
    assert_eq!(&batch.bytes[..], b"\x06\x02\x01\x01b\0\0\x01k\x1a\0\x01k\x01\x01\x01x\x012\0\x01");
    // The first protocol has no births, and drops the key's time after the same put.
    let released = b"\x06\x02\x01\x01b\0\0\x01k\x01\x01\x01x\x012\0\x01\0\x01k\x06";
    let record = Record::from_words(b"unit", released).expect("it is whole");
    let changes = Vec::from_iter(record.batches()[0].effects().map(|effect| effect.change));
    assert_eq!(changes, [batch.effects().last().expect("the put").change, Change::DropExpiry]);
    damaged(&batch.bytes).for_each(|bytes| drop(Record::from_words(b"unit", &bytes)));
    let bytes = data.encoded();
    damaged(&bytes).for_each(|bytes| drop(State::read(&mut Reader(&bytes), 0)));
    let state = State::read(&mut Reader(&bytes), 3).expect("it is whole");
    assert_eq!(Data { state, ..data }.encoded(), bytes);
}
