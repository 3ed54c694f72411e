//! Finds out which appends a snapshot or a file of a log holds, by giving its keys and commands to a scratch node.

use std::collections::BTreeSet;

use bytes::Bytes;
use squall_node::check::{FileCheck, FileKind, SnapshotReader};
use squall_resp::{Value, decode};
use squall_sim::{OpId, parse_appended};

use crate::scratch_node::ScratchNode;

/// Whether the file is in the RDB format.
pub fn is_snapshot(content: &[u8]) -> bool {
    content.starts_with(b"REDIS") || content.starts_with(b"VALKEY")
}

/// The appends to `keys` that a server could load from this file. A file of another kind has none.
pub fn appends_in(content: &[u8], keys: &BTreeSet<&str>, start_micros: u64) -> BTreeSet<OpId> {
    let is_wanted = |name: &[u8]| std::str::from_utf8(name).is_ok_and(|name| keys.contains(name));
    let mut commands = Vec::new();
    if is_snapshot(content) {
        let stored = SnapshotReader::default().take(content).unwrap_or_default();
        for key in stored.iter().filter(|key| is_wanted(&key.name)) {
            commands.extend(commands_in(&key.commands));
        }
    } else {
        let mut check = FileCheck::begin(FileKind::Log);
        check.take(FileKind::Log, content);
        let whole = &content[..check.finish(content.len() as u64).whole_bytes as usize];
        commands.extend(commands_in(whole).filter(|words| words.iter().any(|word| is_wanted(word))));
    }
    if commands.is_empty() {
        return BTreeSet::new();
    }
    // The name of a workload's key includes its database, so one database can hold them all.
    let mut node = ScratchNode::start(start_micros);
    let client = node.connect();
    for words in &commands {
        node.send(client, words);
    }
    let mut found = BTreeSet::new();
    for key in keys {
        // Only the request for the key's type gets no error.
        let requests: [&[&str]; 4] =
            [&["GET", key], &["LRANGE", key, "0", "-1"], &["SMEMBERS", key], &["XRANGE", key, "-", "+"]];
        for request in requests {
            let words = Vec::from_iter(request.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())));
            node.send(client, &words).iter().for_each(|reply| collect_appends(reply, &mut found));
        }
    }
    found
}

/// The commands in a log, without its annotations.
fn commands_in(mut rest: &[u8]) -> impl Iterator<Item = Vec<Bytes>> {
    std::iter::from_fn(move || {
        while rest.starts_with(b"#") {
            rest = &rest[rest.iter().position(|byte| *byte == b'\n')? + 1..];
        }
        let (Value::Array(words), len) = decode(rest).ok()?? else { return None };
        rest = &rest[len..];
        let bytes_of = |word| if let Value::Bulk(bytes) = word { Some(bytes) } else { None };
        words.into_iter().map(bytes_of).collect()
    })
}

fn collect_appends(reply: &Value, found: &mut BTreeSet<OpId>) {
    match reply {
        Value::Bulk(text) => found.extend(parse_appended(text).into_iter().map(OpId)),
        Value::Array(values) => match &values[..] {
            // The ID of a stream's entry is no operation's number.
            [Value::Bulk(_), fields @ Value::Array(_)] => collect_appends(fields, found),
            _ => values.iter().for_each(|value| collect_appends(value, found)),
        },
        _ => {}
    }
}
