//! Reads all data of a server with the commands of each type, in a form that is the same for all makes.

use std::collections::BTreeMap;
use std::ops::Range;

use squall_resp::Value;
use squall_testkit::Request;

use super::servers::{Client, Make, Primary, Reader, request_about};
use super::{Outcome, Tally};
use crate::conformance::state::{bytes_of, items};

/// A database and a key.
pub type Place = (u32, Vec<u8>);

/// The facts about each key, by their names. The libraries of functions stand under an empty key of database 0.
type Contents = BTreeMap<(Place, &'static str), Value>;

const MAX_DELETED_ID: &str = "max-deleted-entry-id";
const VECTORS: &str = "vectors";

/// The primary's data, for the comparison with several servers.
pub struct Original {
    databases: Range<u32>,
    contents: Contents,
}

impl Original {
    pub fn read(primary: &mut Primary, databases: Range<u32>) -> Outcome<Original> {
        Ok(Original { contents: read(&mut primary.client, true, &databases)?, databases })
    }

    /// Fails if the reader has other data than the primary has now, apart from the keys in `except`.
    pub fn compare(
        &mut self,
        primary: &mut Primary,
        reader: &mut Reader,
        except: &[Place],
        tally: &Tally,
    ) -> Outcome {
        loop {
            // Reading removes what has expired, which the replica learns from the stream.
            if reader.is_replica {
                primary.await_standing(reader)?;
            }
            let theirs = read(&mut reader.client, reader.make.has_field_expiry, &self.databases)?;
            let Some(difference) = first_difference(&self.contents, &theirs, except, reader.make, tally)
            else {
                return Ok(());
            };
            // Something may have expired since the primary was read.
            let again = read(&mut primary.client, true, &self.databases)?;
            if again == self.contents {
                return Err(difference.into());
            }
            self.contents = again;
        }
    }
}

fn first_difference(
    ours: &Contents,
    theirs: &Contents,
    except: &[Place],
    make: &Make,
    tally: &Tally,
) -> Option<String> {
    if ours == theirs {
        return None;
    }
    for fact in ours.keys().chain(theirs.keys().filter(|fact| !ours.contains_key(fact))) {
        let ((db, key), name) = fact;
        let (our_value, their_value) = (ours.get(fact), theirs.get(fact));
        if our_value == their_value || except.contains(&fact.0) {
            continue;
        }
        // docs/differences.md: a trim with holes reaches other makes as XDEL, and their XSETID cannot go back to 0-0.
        if *name == MAX_DELETED_ID && make.release.is_some() && our_value == Some(&Value::Bulk("0-0".into()))
        {
            tally.count(make, "excused: a deleted id where the primary has 0-0");
            continue;
        }
        // docs/differences.md: each make adds up the terms of a vector's projection and length in an order of its own.
        if *name == VECTORS && make.release.is_some() && our_value.zip(their_value).is_some_and(are_close) {
            tally.count(make, "excused: vectors that differ by rounding");
            continue;
        }
        // docs/differences.md: Redis squares the components in 32 bits, and stores NaN if that overflows.
        if *name == VECTORS && make.release.is_some() && our_value.is_some_and(has_huge_component) {
            tally.count(make, "excused: a vector whose length overflows");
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

/// Whether two lists of vectors differ by no more than the rounding of 32-bit sums.
fn are_close((one, other): (&Value, &Value)) -> bool {
    match (one, other) {
        (Value::Array(one), Value::Array(other)) => {
            one.len() == other.len() && one.iter().zip(other).all(are_close)
        }
        (Value::Double(one), Value::Double(other)) => (one - other).abs() <= 1e-5 * one.abs().max(1.0),
        _ => one == other,
    }
}

fn has_huge_component(vectors: &Value) -> bool {
    let is_huge = |component: &Value| matches!(component, Value::Double(number) if number.abs() > 1e18);
    matches!(vectors, Value::Array(components) if components.iter().any(is_huge))
}

fn read(client: &mut Client, has_field_expiry: bool, databases: &Range<u32>) -> Outcome<Contents> {
    let mut contents = Contents::new();
    let libraries = items(client.done("FUNCTION LIST WITHCODE")?);
    let codes = libraries.iter().map(|library| named(library, "library_code"));
    contents.insert(((0, Vec::new()), "functions"), sorted(codes.collect(), 1));
    let info = client.info("keyspace")?;
    let used = info.lines().filter_map(|line| line.strip_prefix("db")?.split_once(':')?.0.parse().ok());
    for db in used.filter(|db| databases.contains(db)) {
        let keys = client.keys(db)?;
        let mut ask_each = |command| {
            client.call_all(&Vec::from_iter(keys.iter().map(|key| request_about(command, key, ""))))
        };
        let types = ask_each("TYPE")?;
        let expiry_times = ask_each("PEXPIRETIME")?;
        let queries = keys.iter().zip(&types).map(|(key, kind)| value_query(name_of(kind), key));
        let values = client.call_all(&Vec::from_iter(queries))?;
        for (((key, kind), expiry), value) in keys.into_iter().zip(types).zip(expiry_times).zip(values) {
            let facts = facts_of_value(client, name_of(&kind), &key, value, has_field_expiry);
            // A key can expire between any two of these requests, and some commands refuse a missing key.
            if facts.is_err() && client.about("EXISTS", &key, "")? == Value::Integer(0) {
                continue;
            }
            let Some(facts) = facts? else { continue };
            let facts = facts.into_iter().chain([("type", kind), ("expiry", expiry)]);
            contents.extend(facts.map(|(name, value)| (((db, key.clone()), name), value)));
        }
    }
    Ok(contents)
}

fn name_of(kind: &Value) -> &str {
    let Value::Simple(name) = kind else { panic!("a type is a simple string") };
    name
}

fn value_query(kind: &str, key: &[u8]) -> Request {
    let (before, after) = match kind {
        "string" | "none" => ("GET", ""),
        "list" => ("LRANGE", "0 -1"),
        "set" => ("SMEMBERS", ""),
        "zset" => ("ZRANGE", "0 -1 WITHSCORES"),
        "hash" => ("HGETALL", ""),
        "stream" => ("XRANGE", "- +"),
        "array" => ("ARSCAN", "0 18446744073709551614"),
        "vectorset" => ("VRANGE", "- +"),
        // Only Squall has the other types here.
        _ => ("DEBUG DIGEST-VALUE", ""),
    };
    request_about(before, key, after)
}

/// Completes the reply to [`value_query`]. `None` if the key has expired.
fn facts_of_value(
    client: &mut Client,
    kind: &str,
    key: &[u8],
    value: Value,
    has_field_expiry: bool,
) -> Outcome<Option<Vec<(&'static str, Value)>>> {
    let mut facts = Vec::new();
    let value = match kind {
        "none" => return Ok(None),
        "set" => sorted(items(value), 1),
        "zset" => with_numeric_scores(items(value)),
        "hash" => {
            let pairs = sorted(items(value), 2);
            let fields: Vec<_> = items(pairs.clone()).iter().step_by(2).map(bytes_of).collect();
            // All its fields have expired, and a replica waits for the primary to delete it.
            if fields.is_empty() {
                return Ok(None);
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
            value
        }
        "vectorset" => {
            let elements = items(value);
            let mut ask_each = |command: &[u8]| {
                let request = |element| vec![command.to_vec(), key.to_vec(), bytes_of(element)];
                client.call_all(&Vec::from_iter(elements.iter().map(request)))
            };
            let vectors = ask_each(b"VEMB")?;
            if vectors.iter().any(|vector| !matches!(vector, Value::Array(_))) {
                return Err(format!("an element of '{}' has no vector", key.escape_ascii()).into());
            }
            let components = vectors.into_iter().flat_map(items).map(|text| number(&text));
            facts.push((VECTORS, Value::Array(components.collect())));
            facts.push(("attributes", Value::Array(ask_each(b"VGETATTR")?)));
            Value::Array(elements)
        }
        _ => value,
    };
    facts.push(("value", value));
    Ok(Some(facts))
}

/// Sorts runs of `width` strings by the first of each.
fn sorted(strings: Vec<Value>, width: usize) -> Value {
    let mut runs: Vec<&[Value]> = strings.chunks(width).collect();
    runs.sort_by_cached_key(|run| bytes_of(&run[0]));
    Value::Array(runs.concat())
}

/// The makes print a number with different digits.
fn number(text: &Value) -> Value {
    Value::Double(String::from_utf8_lossy(&bytes_of(text)).parse().expect("it is a number"))
}

fn with_numeric_scores(mut members_and_scores: Vec<Value>) -> Value {
    for score in members_and_scores.iter_mut().skip(1).step_by(2) {
        *score = number(score);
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

/// The value after a name in a map, as RESP2 has it.
fn named(map: &Value, name: &str) -> Value {
    let Value::Array(items) = map else { panic!("no map: {map:?}") };
    let pair = items.chunks(2).find(|pair| matches!(&pair[0], Value::Bulk(found) if found == name));
    pair.unwrap_or_else(|| panic!("no {name} in {map:?}"))[1].clone()
}
