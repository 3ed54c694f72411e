//! The files that a server reads beside its dataset, and the messages of groups, sites and slot migrations. The first byte
//! selects the reader, which takes the rest or refuses it, without a panic.
#![no_main]

use bytes::BytesMut;
use libfuzzer_sys::fuzz_target;
use squall_node::check::shard_in;
use squall_node::{CONFIG_READER, Config, check_users};

fuzz_target!(|data: &[u8]| {
    let Some((choice, input)) = data.split_first() else { return };
    let text = String::from_utf8_lossy(input);
    let words: Vec<&[u8]> = input.split(|byte| *byte == b' ').collect();
    match choice % 10 {
        0 => drop(CONFIG_READER.text("redis.conf", input)),
        1 => drop(check_users(&Config::default(), input)),
        2 => drop(squall_sentinel::SentinelConfig::check(input)),
        3 => drop(shard_in(&text)),
        4 => drop((text.parse::<squall_group::Stored>(), text.parse::<squall_group::Record>())),
        5 => drop(squall_group::Envelope::parse(words)),
        6 => drop(squall_cluster::MigrationMessage::parse_request(&words)),
        7 => drop(squall_site::Message::take(&mut BytesMut::from(input), 1 << 20)),
        8 => drop(squall_site::State::read(&mut squall_site::codec::Reader(input), 1)),
        _ => drop(squall_site::Record::from_words(
            words[0],
            input.get(words[0].len() + 1..).unwrap_or_default(),
        )),
    }
});
