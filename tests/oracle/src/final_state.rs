//! Compares the final datasets: their digests, each key, and whether each server can restore the other's dumps.

use std::io;

use squall_resp::Value;
use squall_testkit::{Connection, Request, decode_frame, parse_command};

use crate::compare_replies::replies_match;
use crate::comparison::Difference;
use crate::effects::{SCRATCH_KEY, Tolerance};
use crate::server::ServerInfo;
use crate::show;

/// Queries about each key.
const KEY_QUERIES: &[&str] = &["TYPE", "OBJECT ENCODING", "PEXPIRETIME", "XINFO GROUPS"];

/// For each type, the query that returns the whole value.
const CONTENT_QUERIES: &[(&str, &str)] = &[
    ("string", "GET key"),
    ("list", "LRANGE key 0 -1"),
    ("set", "SMEMBERS key"),
    ("zset", "ZRANGE key 0 -1 WITHSCORES"),
    ("hash", "HGETALL key"),
    ("stream", "XRANGE key - +"),
    ("vectorset", "VINFO key"),
    ("ReJSON-RL", "JSON.GET key"),
    ("MBbloom--", "BF.INFO key"),
    ("MBbloomCF", "CF.INFO key"),
    ("CMSk-TYPE", "CMS.INFO key"),
    ("TopK-TYPE", "TOPK.LIST key WITHCOUNT"),
    ("TDIS-TYPE", "TDIGEST.MAX key"),
    ("trietype0", "FT.SUGLEN key"),
    ("TSDB-TYPE", "TS.RANGE key - +"),
];

pub fn compare_datasets(
    reference: &ServerInfo,
    tolerance: Tolerance,
    theirs: &mut Connection,
    ours: &mut Connection,
) -> io::Result<Option<Difference>> {
    let keyspaces = [all_keys(theirs)?, all_keys(ours)?];
    if keyspaces[0] != keyspaces[1] {
        let [theirs, ours] = keyspaces.map(|keys| format!("{keys:?}"));
        return Ok(Some(Difference::new("the keys in the end", theirs, ours)));
    }
    let [keys, _] = keyspaces;
    let mut has_scores = false;
    for (db, key) in &keys {
        for connection in [&mut *theirs, &mut *ours] {
            connection.call(&parse_command(&format!("SELECT {db}")))?;
        }
        has_scores |= theirs.call_frame(&[b"TYPE".to_vec(), key.clone()])? == b"+zset\r\n";
        if let Some(found) = compare_key(reference, tolerance, key, theirs, ours)? {
            return Ok(Some(found));
        }
    }
    for connection in [&mut *theirs, &mut *ours] {
        connection.call(&parse_command("SELECT 0"))?;
    }
    // docs/differences.md: the sign of zero.
    if !digests_agree(reference) || has_scores || tolerance.is_sharded {
        return Ok(None);
    }
    let digests = [theirs.call(&parse_command("DEBUG DIGEST"))?, ours.call(&parse_command("DEBUG DIGEST"))?];
    if digests[0] != digests[1] {
        let [theirs, ours] = digests.map(|digest| format!("{digest:?}"));
        return Ok(Some(Difference::new("DEBUG DIGEST in the end", theirs, ours)));
    }
    Ok(None)
}

fn compare_key(
    reference: &ServerInfo,
    tolerance: Tolerance,
    key: &[u8],
    theirs: &mut Connection,
    ours: &mut Connection,
) -> io::Result<Option<Difference>> {
    for question in KEY_QUERIES {
        if tolerance.encodings_vary && *question == "OBJECT ENCODING" {
            continue;
        }
        let mut words = parse_command(question);
        words.push(key.to_vec());
        let (one, other) = call_both(theirs, ours, &words)?;
        if !replies_match(reference, &words, &one, &other) {
            let about = format!("{} in the end", show::format_request(&words));
            return Ok(Some(Difference::new(&about, show::format_reply(&one), show::format_reply(&other))));
        }
    }
    if let Some((words, one, other)) = compare_contents(reference, key, theirs, ours)? {
        let about = format!("{} in the end", show::format_request(&words));
        return Ok(Some(Difference::new(&about, show::format_reply(&one), show::format_reply(&other))));
    }
    let dump = vec![b"DUMP".to_vec(), key.to_vec()];
    let (one, other) = call_both(theirs, ours, &dump)?;
    if one == other || exchange_dumps(reference, &one, &other, theirs, ours)? {
        return Ok(None);
    }
    let about = format!("{} in the end, restored by the other", show::format_request(&dump));
    Ok(Some(Difference::new(&about, show::format_reply(&one), show::format_reply(&other))))
}

/// Whether each server restores the other's dumps. The bytes may differ, because there are many ways to compress.
pub fn exchange_dumps(
    info: &ServerInfo,
    theirs: &[u8],
    ours: &[u8],
    reference: &mut Connection,
    squall: &mut Connection,
) -> io::Result<bool> {
    let (Value::Bulk(theirs), Value::Bulk(ours)) = (decode_frame(theirs), decode_frame(ours)) else {
        return Ok(theirs == ours);
    };
    let restore = |payload: &[u8]| -> Request {
        let [command, probe, zero, replace] =
            ["RESTORE", SCRATCH_KEY, "0", "REPLACE"].map(|word| word.as_bytes().to_vec());
        vec![command, probe, zero, payload.to_vec(), replace]
    };
    // Valkey has its own format for hashes with expiring fields. Squall reads it, and writes it only for Valkey
    // replicas.
    const HASH_WITH_EXPIRING_FIELDS: u8 = 22;
    if info.is_valkey && theirs.first() == Some(&HASH_WITH_EXPIRING_FIELDS) {
        let taken = squall.call_frame(&restore(&theirs))?;
        squall.call_frame(&[b"DEL".to_vec(), SCRATCH_KEY.as_bytes().to_vec()])?;
        return Ok(taken == b"+OK\r\n");
    }
    let taken = [reference.call_frame(&restore(&ours))?, squall.call_frame(&restore(&theirs))?];
    let apart = compare_contents(info, SCRATCH_KEY.as_bytes(), reference, squall)?;
    call_both(reference, squall, &[b"DEL".to_vec(), SCRATCH_KEY.as_bytes().to_vec()])?;
    Ok(apart.is_none() && taken.iter().all(|reply| reply == b"+OK\r\n"))
}

/// The query that returns the whole value of a key. `kind` is the reply to TYPE.
pub(crate) fn content_query(kind: &[u8], key: &[u8]) -> Option<Request> {
    let (_, query) = CONTENT_QUERIES.iter().find(|(name, _)| kind == format!("+{name}\r\n").as_bytes())?;
    Some(
        parse_command(query)
            .into_iter()
            .map(|word| if word == b"key" { key.to_vec() } else { word })
            .collect(),
    )
}

/// A query with the two different replies.
type DifferingReplies = (Request, Vec<u8>, Vec<u8>);

/// The first query about a key's value that the servers answer differently.
fn compare_contents(
    info: &ServerInfo,
    key: &[u8],
    theirs: &mut Connection,
    ours: &mut Connection,
) -> io::Result<Option<DifferingReplies>> {
    let kind = theirs.call_frame(&[b"TYPE".to_vec(), key.to_vec()])?;
    let mut questions: Vec<Request> = content_query(&kind, key).into_iter().collect();
    // docs/differences.md: whether the sign of zero is kept depends on the encoding of the sorted set.
    if digests_agree(info) && kind != b"+zset\r\n" {
        questions.push([parse_command("DEBUG DIGEST-VALUE"), vec![key.to_vec()]].concat());
    }
    for words in questions {
        let (one, other) = call_both(theirs, ours, &words)?;
        if !replies_match(info, &words, &one, &other) {
            return Ok(Some((words, one, other)));
        }
    }
    Ok(None)
}

/// Later versions use other digits of the scores for their digests.
fn digests_agree(reference: &ServerInfo) -> bool {
    reference.is_redis_before((7, 2))
}

fn call_both(
    theirs: &mut Connection,
    ours: &mut Connection,
    words: &[Vec<u8>],
) -> io::Result<(Vec<u8>, Vec<u8>)> {
    theirs.send(words)?;
    ours.send(words)?;
    Ok((theirs.read_frame()?, ours.read_frame()?))
}

/// All keys with their database numbers, sorted.
pub(crate) fn all_keys(connection: &mut Connection) -> io::Result<Vec<(u32, Vec<u8>)>> {
    let info = match connection.call(&parse_command("INFO keyspace"))? {
        Value::Bulk(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
        other => return Err(io::Error::other(format!("INFO says {other:?}"))),
    };
    let numbers =
        info.lines().filter_map(|line| line.strip_prefix("db")?.split_once(':')?.0.parse::<u32>().ok());
    let mut keys = Vec::new();
    for db in numbers {
        connection.call(&parse_command(&format!("SELECT {db}")))?;
        // SCAN removes expired keys, which a digest would include.
        connection.call(&parse_command("SCAN 0 COUNT 1000000"))?;
        let Value::Array(names) = connection.call(&parse_command("KEYS *"))? else {
            return Err(io::Error::other("KEYS is refused"));
        };
        keys.extend(names.into_iter().filter_map(|name| match name {
            Value::Bulk(name) => Some((db, name.to_vec())),
            _ => None,
        }));
    }
    connection.call(&parse_command("SELECT 0"))?;
    keys.sort();
    Ok(keys)
}
