//! Values that replace others in the block of their entry.

use squall_clock::UnixMs;
use squall_store::{ItemMetadata, Keyspace, Partitioning};

/// A text of four or eight bytes is as long as a stored integer, so the length alone does not tell their forms apart.
#[test]
fn nothing_is_left_of_an_overwritten_value() {
    let long = "x".repeat(20_000);
    let texts = ["", "1", "-2", "four", "five", "5000000000", "eighteen", long.as_str()];
    let items = [None, Some(ItemMetadata { cas: 7, ..ItemMetadata::default() })];
    let values: Vec<_> = texts.iter().flat_map(|text| items.map(|item| (text.as_bytes(), item))).collect();
    for (key, expire_at) in [(vec![b'k'], None), (vec![b'k'; 300], Some(UnixMs(5)))] {
        let mut keyspace = Keyspace::new(1, 7, Partitioning::ByHash);
        let db = keyspace.db_mut(0);
        for &(old_text, old_item) in &values {
            for &(text, item) in &values {
                db.set_item(&key, old_text, expire_at, old_item);
                db.set_item(&key, text, expire_at, item);
                let entry = db.lookup(&key).expect("the key was stored");
                assert_eq!(entry.string().expect("the value is a string").to_bytes(), text);
                assert_eq!(entry.item_metadata(), item);
                assert_eq!(entry.expire_at(), expire_at);
                assert_eq!(db.entry_bytes(), entry.memory_bytes());
            }
        }
    }
}
