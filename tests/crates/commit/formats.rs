//! Records are stored data, so their bytes never change.

use bytes::Bytes;
use squall_commit::{AttemptId, Record};

#[test]
fn records_keep_their_bytes() {
    let id = AttemptId { proxy: 300, number: 7 };
    let commands = Bytes::from_static(b"*1\r\n$4\r\nPING\r\n");
    let samples: [(Record, &[u8]); 5] = [
        (
            Record::Stored { id, slot: 1, home: 2, prepared_at: 128, commands },
            b"\x00\xac\x02\x07\x01\x02\x80\x01*1\r\n$4\r\nPING\r\n",
        ),
        (Record::Ended(id), b"\x01\xac\x02\x07"),
        (Record::Decided { id, home: 2, writers: vec![1, 3] }, b"\x02\xac\x02\x07\x02\x02\x01\x03"),
        (Record::Forgotten(vec![id]), b"\x03\x01\xac\x02\x07"),
        (Record::Cleared, b"\x04"),
    ];
    for (record, bytes) in samples {
        let bytes = [b"squall-cross-shard ", bytes].concat();
        assert_eq!(record.encode(), bytes);
        assert_eq!(Record::decode(&bytes), Some(record));
    }
    assert_eq!(Record::decode(b"squall-cross-shard \x05"), None);
}
