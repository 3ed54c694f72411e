//! A key for readers that are not known: those of a log of commands, of the replication stream, or of a slot migration to
//! another make of server. The key arrives at every server that has its type, and any other server fails loudly.
//!
//! RESTORE alone cannot do that. A server that replays a log or follows a primary skips a RESTORE whose payload it cannot
//! read, and for some values no payload suits all servers. So such a value is built by ordinary commands. A value of a type
//! that not every server has is followed by a **witness**: a command of that type which changes nothing. A log with an unknown
//! command does not load, and the primary sees from the witness that a replica cannot be told the key.

use bytes::BytesMut;
use squall_resp::{Limits, Parsed, RequestParser, encode_command};
use squall_store::rdb::{self, Dialect, Feature, Features};
use squall_store::{Entry, ModuleType, Stream};

use super::LargeKey;
use crate::Dataset;

/// Whether some server that has the type of this value could not read its payload.
pub fn needs_commands(entry: &Entry) -> bool {
    let has_overread_group =
        |stream: &Stream| stream.groups().any(|(_, group)| group.entries_read > Some(stream.entries_added));
    // Redis and Valkey cannot read each other's expiring fields.
    entry.next_field_expiry().is_some()
        || entry.collection::<Stream>().is_some_and(has_overread_group)
        || rdb::has_disputed_length(entry)
}

/// Writes the commands that replace the key by this entry, with its expiry time and its metadata, and then its witnesses.
pub fn put_as_commands(entry: &Entry, out: &mut BytesMut) {
    let mut key = LargeKey::of(entry, Dialect::COMMON);
    while key.put_next(out) {}
    with_witnesses(entry, |command| encode_command(out, command.iter().copied()));
}

/// Calls `send` with a command for each feature that a RESTORE of this entry needs.
pub fn with_witnesses(entry: &Entry, mut send: impl FnMut(&[&[u8]])) {
    let needed = Features::needed_by(entry);
    if needed == Features::NONE {
        return;
    }
    let key = entry.key();
    let stream = entry.collection::<Stream>();
    for feature in needed.iter() {
        match feature {
            Feature::Array => send(&[b"ARLEN", key]),
            Feature::Module(module) => send(&[reading_command(module), key]),
            Feature::StreamProducers => {
                let producers = stream.and_then(Stream::producers).expect("the stream has this feature");
                send(&[b"XCFGSET", key, b"IDMP-DURATION", producers.limits().seconds.to_string().as_bytes()]);
            }
            Feature::ReleasedEntries => {
                let (group, _) = stream.and_then(|stream| stream.groups().next()).expect("a group has them");
                // No entry has this id.
                send(&[b"XNACK", key, group, b"SILENT", b"IDS", b"1", b"0-0"]);
            }
            // Expiry times are set by commands of their own, no command needs NaN alone, and no server fails on the last two.
            Feature::FieldExpiry
            | Feature::FarFieldExpiry
            | Feature::MemberExpiry
            | Feature::NanSamples
            | Feature::ConsumerActivity
            | Feature::OverreadGroup => {}
        }
    }
}

/// A cheap command that takes only a key of this type.
fn reading_command(module: ModuleType) -> &'static [u8] {
    match module {
        ModuleType::BloomFilter => b"BF.INFO",
        ModuleType::CountMinSketch => b"CMS.INFO",
        ModuleType::CuckooFilter => b"CF.INFO",
        ModuleType::Json => b"JSON.TYPE",
        ModuleType::Suggestions => b"FT.SUGLEN",
        ModuleType::TDigest => b"TDIGEST.INFO",
        ModuleType::TimeSeries => b"TS.GET",
        ModuleType::TopK => b"TOPK.INFO",
        ModuleType::VectorSet => b"VCARD",
    }
}

/// Propagates a key that the running command has just stored as a whole, in place of that command. `options` follow the
/// payload of its RESTORE, and have to let that replace a key which the command has replaced.
pub(crate) fn propagate_key(data: &mut Dataset, db: usize, key: &[u8], options: &[&[u8]]) {
    if !data.propagation.has_consumers() {
        return;
    }
    let entry = data.keyspace.db(db).lookup(key).expect("it has just been stored");
    let propagation = &mut data.propagation;
    propagation.suppress();
    if needs_commands(entry) {
        let mut commands = BytesMut::new();
        put_as_commands(entry, &mut commands);
        return for_each_command(&commands, |command| propagation.add(db, command));
    }
    // The client's payload may have a form or a version that only its own make of server reads.
    let payload = rdb::dump(entry);
    let expire_at = entry.expire_at().map_or(0, |at| at.0).to_string();
    let mut restore = [&[b"RESTORE", key, expire_at.as_bytes(), &payload], options].concat();
    if entry.expire_at().is_some() && !options.iter().any(|option| option.eq_ignore_ascii_case(b"ABSTTL")) {
        restore.push(b"ABSTTL");
    }
    propagation.add(db, &restore);
    with_witnesses(entry, |command| propagation.add(db, command));
}

/// Calls `visit` with the arguments of each command that this server has encoded into `commands`.
pub fn for_each_command(mut commands: &[u8], mut visit: impl FnMut(&[&[u8]])) {
    let mut parser = RequestParser::new();
    while let Ok(Parsed::Command { consumed }) = parser.parse(commands, &Limits::OF_SERVERS) {
        visit(&Vec::from_iter(parser.args(commands)));
        commands = &commands[consumed..];
    }
}
