//! Restore, use, restore again: a payload that is accepted is a value like any other. The first byte selects a type. The rest
//! are changes to a valid payload of that type, three bytes each: the position, whether to insert, and the byte.
#![no_main]

use std::cell::RefCell;

use libfuzzer_sys::fuzz_target;
use squall_fuzz::{Server, TYPES};
use squall_resp::Value;
use squall_store::rdb::crc64;

/// The version and the checksum.
const FOOTER_BYTES: usize = 10;
/// The server's `proto-max-bulk-len`. A filter may grow beyond it.
const BULK_BYTES_MAX: usize = 1 << 20;

thread_local!(static SERVER: RefCell<(Server, Vec<Vec<u8>>)> = {
    let mut server = Server::with_all_types();
    let payloads = TYPES.iter().map(|(key, ..)| dump(&mut server, key).expect("the key exists")).collect();
    RefCell::new((server, payloads))
});

fn dump(server: &mut Server, key: &str) -> Option<Vec<u8>> {
    match server.call("DUMP K", "K", key.as_bytes()) {
        Value::Bulk(payload) => Some(payload.to_vec()),
        _ => None,
    }
}

fuzz_target!(|data: &[u8]| {
    let Some((choice, changes)) = data.split_first() else { return };
    let choice = usize::from(*choice) % TYPES.len();
    let (key, _, uses) = TYPES[choice];
    SERVER.with_borrow_mut(|(server, payloads)| {
        let (body, footer) = payloads[choice].split_at(payloads[choice].len() - FOOTER_BYTES);
        let mut payload = body.to_vec();
        for change in changes.as_chunks::<3>().0 {
            let at = (usize::from(change[0]) | usize::from(change[1] & 0x7f) << 8) % payload.len();
            if change[1] & 0x80 == 0 { payload[at] = change[2] } else { payload.insert(at, change[2]) }
        }
        payload.extend(&footer[..2]);
        payload.extend(crc64(0, &payload).to_le_bytes());
        let restore = format!("RESTORE {key} 0 X REPLACE");
        if matches!(server.call(&restore, "X", &payload), Value::Error(_)) {
            return;
        }
        uses.iter().for_each(|line| drop(server.call(line, "K", key.as_bytes())));
        if let Some(again) = dump(server, key).filter(|again| again.len() <= BULK_BYTES_MAX) {
            assert_eq!(server.call(&restore, "X", &again), Value::Simple("OK".into()));
        }
    });
});
