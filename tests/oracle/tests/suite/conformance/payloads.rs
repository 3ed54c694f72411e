//! A damaged payload is refused, or is a value like any other: commands work on it, and it can be saved and loaded again.

use squall_oracle::random::Random;
use squall_resp::Value;
use squall_store::rdb::crc64;

use super::corpus::{for_each, key_places};
use super::state::{SETTINGS, bytes_of, call, done, keys, play, send};
use crate::mesh::{A, Mesh};

const DAMAGES_PER_KEY: usize = 12;
const PAYLOAD_BYTES_MAX: usize = 8 << 10;
/// The version and the checksum.
const FOOTER_BYTES: usize = 10;

#[test]
fn a_damaged_payload_is_refused_or_harmless() {
    let (mut random, mut accepted) = (Random::from_seed(1), 0);
    for_each(|case, _| {
        let mut mesh = Mesh::of(1, SETTINGS);
        play(&mut mesh, A, case.protocol, &case.requests);
        for (_, key) in keys(&mut mesh, A).into_keys().filter(|(db, _)| *db == 0) {
            let Value::Bulk(whole) = call(&mut mesh, A, "DUMP", &[&key]) else { continue };
            let uses =
                |request: &&Vec<Vec<u8>>| key_places(request).iter().any(|place| request[*place] == key);
            let requests: Vec<_> = case.requests.iter().filter(uses).collect();
            for _ in 0..if whole.len() <= PAYLOAD_BYTES_MAX { DAMAGES_PER_KEY } else { 0 } {
                let payload = damaged(&whole, &mut random);
                if matches!(
                    call(&mut mesh, A, "RESTORE", &[&key, b"0", &payload, b"REPLACE"]),
                    Value::Error(_)
                ) {
                    continue;
                }
                accepted += 1;
                for request in requests.iter().skip(random.below(requests.len() + 1) / 2).take(12) {
                    send(&mut mesh, A, request);
                }
                if let again @ Value::Bulk(_) = call(&mut mesh, A, "DUMP", &[&key]) {
                    let reply = call(&mut mesh, A, "RESTORE", &[&key, b"0", &bytes_of(&again), b"REPLACE"]);
                    assert_eq!(reply, Value::Simple("OK".into()), "after {}", payload.escape_ascii());
                }
            }
        }
        done(&mut mesh, A, "DEBUG RELOAD");
    });
    assert!(accepted > 500, "only {accepted} payloads were accepted");
}

/// Changes a byte, or puts an extreme number in place of one. The checksum is right.
fn damaged(whole: &[u8], random: &mut Random) -> Vec<u8> {
    let mut payload = whole[..whole.len() - 8].to_vec();
    let body = whole.len() - FOOTER_BYTES;
    // The numbers that depend on each other are mostly at the beginning.
    let reach = if random.one_in(2) { body } else { body.min(64) };
    let at = random.below(reach);
    match random.below(5) {
        0 => payload[at] ^= 1 << random.below(8),
        1 => payload[at] = [0, 1, 0x3f, 0xff][random.below(4)],
        2 => payload[at] = payload[at].wrapping_add(1),
        3 => payload[at..body.min(at + 8)].fill(0xff),
        _ => {
            let number = [u64::MAX, u64::MAX >> 1, 1 << 63][random.below(3)];
            payload.splice(at..=at, [0x81].into_iter().chain(number.to_be_bytes()));
        }
    }
    payload.extend(crc64(0, &payload).to_le_bytes());
    payload
}
