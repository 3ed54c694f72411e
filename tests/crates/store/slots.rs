//! Cluster slots of keys, and the positions of keys in a scan.

use proptest::prelude::*;
use squall_store::hash_position::{KeyLocator, POSITION_END};
use squall_store::{Partitioning, SLOT_COUNT, slot_of};

#[test]
fn keys_and_tags_hash_as_the_cluster_specification_says() {
    assert_eq!(slot_of(b"123456789").number(), 0x31c3);
    assert_eq!(slot_of(b"foo").number(), 12182);
    assert_eq!(slot_of(b"{user1000}.following"), slot_of(b"user1000"));
    let whole = |key: &[u8]| crc16::State::<crc16::XMODEM>::calculate(key) % SLOT_COUNT as u16;
    for (key, tag) in [
        (&b"foo{}{bar}"[..], &b"foo{}{bar}"[..]),
        (b"foo{{bar}}zap", b"{bar"),
        (b"foo{bar}{zap}", b"bar"),
        (b"foo{bar", b"foo{bar"),
    ] {
        assert_eq!(slot_of(key).number(), whole(tag), "{}", key.escape_ascii());
    }
}

proptest! {
    #[test]
    fn a_position_leads_to_its_location(key: Vec<u8>, seed: u64, by_slot: bool) {
        let partitioning = if by_slot { Partitioning::BySlot } else { Partitioning::ByHash };
        let locator = KeyLocator::seeded(partitioning, seed);
        let location = locator.locate(&key);
        prop_assert!(location.partition < partitioning.count());
        let position = locator.position(location.partition, location.hash);
        prop_assert!(position < POSITION_END);
        let (partition, hash) = locator.at_position(position);
        prop_assert_eq!(partition, location.partition);
        prop_assert_eq!(locator.position(partition, hash), position);
        prop_assert!(hash <= location.hash);
    }
}
