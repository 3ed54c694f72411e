//! Each command that may run on lent keys has the same result there as on the command thread, also within a script.
//! The world compares every round with a serial run.

use std::collections::BTreeSet;

use bytes::BytesMut;
use squall_clock::Nanos;
use squall_commands::table::CommandTable;
use squall_resp::{Value, encode_command};
use squall_testkit::Request;

use super::corpus::{for_each, key_places, row_of};
use super::state::SETTINGS;
use crate::common::World;

const SCRIPT: &str = "return redis.call(unpack(ARGV))";

fn in_script(request: &Request) -> Request {
    let keys = Vec::from_iter(key_places(request).into_iter().map(|place| request[place].clone()));
    [&[b"EVAL".to_vec(), SCRIPT.into(), keys.len().to_string().into_bytes()], &keys[..], request].concat()
}

#[test]
fn a_round_has_the_result_of_a_serial_run() {
    let settings =
        [SETTINGS, &["--threads", "2", "--heavy-request-min-us", "0", "--appendonly", "yes"]].concat();
    // TIME has no keys, so the corpus leaves it out.
    let time: Request = vec![b"TIME".to_vec()];
    let mut succeeded = BTreeSet::new();
    for_each(|case, _| {
        for uses_script in [false, true] {
            let mut world = World::new(&settings);
            let mut client = world.connect();
            world.call(client, &["HELLO", &case.protocol.to_string()]);
            for request in case.requests.iter().chain([&time]) {
                let row = row_of(request).filter(|row| row.lending.is_some());
                let sent = if uses_script && row.is_some() { &in_script(request) } else { request };
                let mut bytes = BytesMut::new();
                encode_command(&mut bytes, sent.iter().map(Vec::as_slice));
                let lent_before = world.answered_in_rounds;
                world.send_together(&[(client, &bytes)]);
                world.advance(Nanos::from_millis(1));
                match world.reply(client) {
                    // The client is blocked.
                    None => client = world.connect(),
                    Some(Value::Error(_)) => {}
                    Some(_) => succeeded
                        .extend(row.filter(|_| world.answered_in_rounds > lent_before).map(|row| row.id.0)),
                }
            }
        }
    });
    let lendable = CommandTable::shared().rows().iter().filter(|row| row.lending.is_some());
    let missing =
        Vec::from_iter(lendable.filter(|row| !succeeded.contains(&row.id.0)).map(|row| &row.full_name));
    assert!(missing.is_empty(), "these never succeed in a round: add a line to examples.txt: {missing:?}");
}
