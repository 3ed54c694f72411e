//! Reads all data of a server with the commands of each type, in a form that is the same for all makes.

use std::collections::BTreeMap;

use squall_resp::Value;

use super::servers::{Client, Make, Primary, Reader};
use super::{Outcome, Tally};
use crate::conformance::state::{bytes_of, items};

/// A database and a key.
pub type Place = (u32, Vec<u8>);

/// The facts about each key, by their names. The libraries of functions stand under an empty key of database 0.
type Contents = BTreeMap<(Place, &'static str), Value>;

const MAX_DELETED_ID: &str = "max-deleted-entry-id";

/// Fails if the reader has other data than the primary, apart from the keys in `except`.
pub fn compare(primary: &mut Primary, reader: &mut Reader, except: &[Place], tally: &mut Tally) -> Outcome {
    let read_ours = |primary: &mut Primary| read(&mut primary.client, true, except);
    let mut ours = read_ours(primary)?;
    loop {
        // Reading removes what has expired, which the replica learns from the stream.
        if reader.is_replica {
            primary.await_standing(reader)?;
        }
        let theirs = read(&mut reader.client, reader.make.has_field_expiry, except)?;
        let Some(difference) = first_difference(&ours, &theirs, reader.make, tally) else { return Ok(()) };
        // Something may have expired between the two readings.
        let again = read_ours(primary)?;
        if again == ours {
            return Err(difference.into());
        }
        ours = again;
    }
}

fn first_difference(ours: &Contents, theirs: &Contents, make: &Make, tally: &mut Tally) -> Option<String> {
    for fact in ours.keys().chain(theirs.keys().filter(|fact| !ours.contains_key(fact))) {
        let ((db, key), name) = fact;
        let (our_value, their_value) = (ours.get(fact), theirs.get(fact));
        if our_value == their_value {
            continue;
        }
        // docs/differences.md: a trim with holes reaches other makes as XDEL, and their XSETID cannot go back to 0-0.
        if *name == MAX_DELETED_ID && make.release.is_some() && our_value == Some(&Value::Bulk("0-0".into()))
        {
            tally.count(make, "excused: a deleted id where the primary has 0-0");
            continue;
        }
        let [our_value, their_value] = [our_value, their_value].map(|value| format!("{value:?}"));
        let common =
            our_value.bytes().zip(their_value.bytes()).take_while(|(one, other)| one == other).count();
        let [ours, theirs] = [&our_value, &their_value]
            .map(|text| &text[text.floor_char_boundary(common.saturating_sub(200))..]);
        let key = key.escape_ascii();
        return Some(format!("the {name} of '{key}' in database {db} is\n{theirs:.500}, not\n{ours:.500}"));
    }
    None
}

fn read(client: &mut Client, has_field_expiry: bool, except: &[Place]) -> Outcome<Contents> {
    let mut contents = Contents::new();
    let libraries = items(client.done("FUNCTION LIST WITHCODE")?);
    let codes = libraries.iter().map(|library| named(library, "library_code"));
    contents.insert(((0, Vec::new()), "functions"), sorted(codes.collect(), 1));
    let info = client.info("keyspace")?;
    for db in info.lines().filter_map(|line| line.strip_prefix("db")?.split_once(':')?.0.parse().ok()) {
        for key in client.keys(db)? {
            let place = (db, key);
            if !except.contains(&place) {
                let facts = read_key(client, &place.1, has_field_expiry)?;
                contents.extend(facts.into_iter().map(|(name, value)| ((place.clone(), name), value)));
            }
        }
    }
    Ok(contents)
}

fn read_key(client: &mut Client, key: &[u8], has_field_expiry: bool) -> Outcome<Vec<(&'static str, Value)>> {
    let Value::Simple(kind) = client.about("TYPE", key, "")? else { panic!("a type is a simple string") };
    let mut facts =
        vec![("type", Value::Simple(kind.clone())), ("expiry", client.about("PEXPIRETIME", key, "")?)];
    let value = match kind.as_str() {
        // It has expired just now.
        "none" => return Ok(Vec::new()),
        "string" => client.about("GET", key, "")?,
        "list" => client.about("LRANGE", key, "0 -1")?,
        "set" => sorted(items(client.about("SMEMBERS", key, "")?), 1),
        "zset" => with_numeric_scores(items(client.about("ZRANGE", key, "0 -1 WITHSCORES")?)),
        "hash" => {
            let pairs = sorted(items(client.about("HGETALL", key, "")?), 2);
            let fields: Vec<_> = items(pairs.clone()).iter().step_by(2).map(bytes_of).collect();
            // All its fields have expired, and a replica waits for the primary to delete it.
            if fields.is_empty() {
                return Ok(Vec::new());
            }
            facts.push(("expiry of fields", field_expiry(client, key, fields, has_field_expiry)?));
            pairs
        }
        "stream" => {
            let stream = client.about("XINFO STREAM", key, "FULL COUNT 0")?;
            facts.extend(
                ["last-generated-id", MAX_DELETED_ID, "entries-added"]
                    .map(|name| (name, named(&stream, name))),
            );
            facts.push(("groups", Value::Array(items(named(&stream, "groups")).iter().map(group).collect())));
            client.about("XRANGE", key, "- +")?
        }
        "array" => client.about("ARSCAN", key, "0 18446744073709551614")?,
        "vectorset" => vectors(client, key)?,
        // Only Squall has the other types here.
        _ => client.about("DEBUG DIGEST-VALUE", key, "")?,
    };
    facts.push(("value", value));
    Ok(facts)
}

/// Sorts runs of `width` strings by the first of each.
fn sorted(strings: Vec<Value>, width: usize) -> Value {
    let mut runs: Vec<&[Value]> = strings.chunks(width).collect();
    runs.sort_by_cached_key(|run| bytes_of(&run[0]));
    Value::Array(runs.concat())
}

/// The makes print a score with different digits.
fn with_numeric_scores(mut members_and_scores: Vec<Value>) -> Value {
    for score in members_and_scores.iter_mut().skip(1).step_by(2) {
        let text = String::from_utf8(bytes_of(score)).expect("a score is a text");
        *score = Value::Double(text.parse().expect("a score is a number"));
    }
    Value::Array(members_and_scores)
}

fn field_expiry(
    client: &mut Client,
    key: &[u8],
    fields: Vec<Vec<u8>>,
    has_field_expiry: bool,
) -> Outcome<Value> {
    if !has_field_expiry {
        return Ok(Value::Array(vec![Value::Integer(-1); fields.len()]));
    }
    let head = vec![
        b"HPEXPIRETIME".to_vec(),
        key.to_vec(),
        b"FIELDS".to_vec(),
        fields.len().to_string().into_bytes(),
    ];
    client.call(&[head, fields].concat())
}

/// A consumer group of XINFO STREAM, without the times at which each server has last seen its consumers.
fn group(group: &Value) -> Value {
    let consumers = items(named(group, "consumers")).iter().map(|consumer| named(consumer, "name")).collect();
    let facts = ["name", "last-delivered-id", "entries-read", "pending"].map(|name| named(group, name));
    Value::Array(facts.into_iter().chain([Value::Array(consumers)]).collect())
}

fn vectors(client: &mut Client, key: &[u8]) -> Outcome<Value> {
    let mut facts = Vec::new();
    for element in items(client.about("VRANGE", key, "- +")?) {
        for command in ["VEMB", "VGETATTR"] {
            facts.push(client.call(&[command.as_bytes().to_vec(), key.to_vec(), bytes_of(&element)])?);
        }
        facts.push(element);
    }
    Ok(Value::Array(facts))
}

/// The value after a name in a map, as RESP2 has it.
fn named(map: &Value, name: &str) -> Value {
    let Value::Array(items) = map else { panic!("no map: {map:?}") };
    let pair = items.chunks(2).find(|pair| matches!(&pair[0], Value::Bulk(found) if found == name));
    pair.unwrap_or_else(|| panic!("no {name} in {map:?}"))[1].clone()
}
