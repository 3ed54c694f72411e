//! Compares a real replica with its primary key by key, at the end of a run.
//!
//! `DEBUG DIGEST` is not enough for that. In Redis and Valkey it leaves out consumer groups, times of expiry and functions,
//! and different servers compute different digests. So this module reads both nodes with ordinary commands, and turns each
//! key into named properties. A property that one of the servers cannot report, such as `entries-read` in Redis 6.2, is not
//! compared, and its key is counted as an excuse.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use squall_net::Host;
use squall_resp::Value;
use squall_sim::Client;
use squall_sim::checkers::info_fields;
use xxhash_rust::xxh3::xxh3_64;

use crate::nodes::node_state::reply_text;

/// The number of requests in one pipeline, and of keys in one step of SCAN.
const BATCH: usize = 100;
/// A longer value is shown, and compared, by its beginning and its hash.
const SHOWN_MAX: usize = 120;
/// The message about a replica names this many differences, or one of each kind if those are more.
const DIFFERENCES_SHOWN: usize = 3;
/// The name under which the functions of a server are compared, as if they were a key.
const FUNCTIONS: &str = "FUNCTION LIST";

/// A replica that holds other data than its primary at the same offset.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReplicaDifference {
    pub primary: String,
    pub replica: String,
    /// The first differences, in words.
    pub text: String,
    /// All differences.
    pub keys: Vec<DifferingKey>,
}

/// One way in which a key differs between a primary and its replica.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DifferingKey {
    pub name: String,
    /// What differs, in words that name no node, key or value.
    pub kind: String,
}

/// All data of one node.
pub(crate) struct Contents {
    node: String,
    /// By the name of the key and its database, in words.
    keys: BTreeMap<String, Key>,
    /// The node's clock when it had been read, in milliseconds.
    read_at: i64,
}

#[derive(Clone, Default)]
struct Key {
    name: String,
    properties: BTreeMap<String, String>,
    /// The key does not expire before this time, in milliseconds.
    lives_until: Option<i64>,
    /// The value is needed, but this module cannot read it in a form that is the same in all servers.
    has_opaque_value: bool,
    /// The fields of a hash. They become properties only in a comparison, because they may expire between two reads.
    fields: Option<Vec<HashField>>,
    /// The server can report when they expire.
    has_times_of_fields: bool,
}

#[derive(Clone)]
struct HashField {
    name: Value,
    value: Value,
    /// The Unix time in milliseconds.
    expires_at: Option<i64>,
}

type Request = Vec<Vec<u8>>;

impl Contents {
    /// Reads a node, or returns `None` if it does not answer. Values are read only `with_values`: equal digests have already
    /// shown that they are equal, and they can be large.
    pub(crate) async fn read(
        node: &str,
        client: &mut Client<impl Host>,
        with_values: bool,
    ) -> Option<Contents> {
        let began_at = read_clock(client).await?;
        // A replica of a cluster would redirect the reads otherwise. Outside a cluster this fails, and does no harm.
        client.call(&[b"READONLY"]).await.ok()?;
        let keyspace = reply_text(client.call(&[b"INFO", b"keyspace"]).await.ok()?)?;
        let databases: Vec<&str> =
            info_fields(&keyspace).filter_map(|(name, _)| name.strip_prefix("db")).collect();
        let mut keys = BTreeMap::new();
        for database in databases {
            client.call(&[b"SELECT", database.as_bytes()]).await.ok()?;
            for names in scan(client).await?.chunks(BATCH) {
                for (name, key) in read_keys(client, names, with_values, began_at).await? {
                    let place =
                        if database == "0" { String::new() } else { format!(" in database {database}") };
                    keys.insert(format!("`{}`{place}", name.escape_ascii()), key);
                }
            }
        }
        keys.insert(FUNCTIONS.to_owned(), read_functions(client).await?);
        Some(Contents { node: node.to_owned(), keys, read_at: read_clock(client).await? })
    }

    /// How `replica` differs from this primary, if it does.
    pub(crate) fn compare(&self, replica: &Contents) -> Option<ReplicaDifference> {
        let mut differences = Vec::new();
        for (one, other, role) in [(self, replica, "replica"), (replica, self, "primary")] {
            differences.extend(one.keys_missing_at(other).map(|(name, key)| {
                let kind = format!("a key of type {} is missing at the {role}", key.type_name());
                (key.differing_in(kind), format!("{name} is missing at {}", other.node))
            }));
        }
        for (name, key) in &self.keys {
            let Some(copy) = replica.keys.get(name) else { continue };
            let [key, copy] = [key, copy].map(|it| it.at(self.read_at.max(replica.read_at)));
            for (property, value) in &key.properties {
                if let Some(other) = copy.properties.get(property).filter(|other| *other != value) {
                    let general = property.split(" of group ").next().unwrap_or_default();
                    let general = general.split(" of entry ").next().unwrap_or_default();
                    let kind =
                        format!("{general} of a key of type {} differs at the replica", key.type_name());
                    let text = format!(
                        "{property} of {name} is {value} at {}, and {other} at {}",
                        self.node, replica.node
                    );
                    differences.push((key.differing_in(kind), text));
                }
            }
        }
        // The text begins with one difference of each kind, so that a frequent kind hides no other.
        let mut kinds = BTreeSet::new();
        let (first, repeated): (Vec<_>, Vec<_>) =
            differences.iter().partition(|(key, _)| kinds.insert(&key.kind));
        let shown = first.len().max(DIFFERENCES_SHOWN);
        let mut texts =
            Vec::from_iter(first.into_iter().chain(repeated).take(shown).map(|(_, text)| text.clone()));
        if differences.len() > shown {
            texts.push(format!("and {} more", differences.len() - shown));
        }
        (!differences.is_empty()).then(|| ReplicaDifference {
            primary: self.node.clone(),
            replica: replica.node.clone(),
            text: texts.join("; "),
            keys: differences.into_iter().map(|(key, _)| key).collect(),
        })
    }

    /// Counts the keys in which `replica` may differ from this primary although [`Self::compare`] finds nothing.
    pub(crate) fn count_uncompared(&self, replica: &Contents) -> usize {
        let pairs = self.keys.iter().filter_map(|(name, key)| Some((key, replica.keys.get(name)?)));
        pairs
            .map(|(key, copy)| (key.at(self.read_at), copy.at(self.read_at)))
            .filter(|(key, copy)| key.has_opaque_value || key.properties.keys().ne(copy.properties.keys()))
            .count()
    }

    /// The keys that `other` lacks. A node hides a key that has expired by its own clock, even if it still holds it.
    fn keys_missing_at<'a>(&'a self, other: &'a Contents) -> impl Iterator<Item = (&'a String, &'a Key)> {
        let is_alive = |key: &Key| key.lives_until.is_none_or(|time| time > other.read_at);
        self.keys.iter().filter(move |(name, key)| !other.keys.contains_key(*name) && is_alive(key))
    }
}

impl Key {
    /// The functions of a server are the only "key" without a type.
    fn type_name(&self) -> &str {
        self.properties.get("the type").map_or("library", String::as_str)
    }

    fn differing_in(&self, kind: String) -> DifferingKey {
        DifferingKey { name: self.name.clone(), kind }
    }

    /// Notes a property, unless the server has refused to report it.
    fn set(&mut self, property: &str, value: &Value) {
        if !matches!(value, Value::Error(_)) {
            self.properties.insert(property.to_owned(), shortened(show(value)));
        }
    }

    /// Notes the reply to [`value_request`].
    fn set_value(&mut self, kind: &str, reply: Value) {
        let value = match (kind, reply) {
            // Servers encode the same HyperLogLog differently, so it can only be told from other strings.
            (_, Value::Bulk(text)) if text.starts_with(b"HYLL") => {
                self.has_opaque_value = true;
                Value::Simple("a HyperLogLog".to_owned())
            }
            ("set", Value::Array(members)) => sorted(members),
            ("zset", Value::Array(words)) => Value::Array(words.chunks(2).map(scored_member).collect()),
            (_, other) => other,
        };
        self.set("the value", &value);
    }

    /// Notes the replies to HGETALL and to HPEXPIRETIME for the same fields.
    fn set_fields(&mut self, hash: &Value, times: &Value) {
        let Value::Array(words) = hash else { return };
        let mut fields = Vec::new();
        for (position, [name, value]) in words.as_chunks::<2>().0.iter().enumerate() {
            let expires_at = match elements(times).get(position) {
                // The field has expired between the two replies.
                Some(Value::Integer(-2)) => continue,
                Some(Value::Integer(time @ 0..)) => Some(*time),
                _ => None,
            };
            fields.push(HashField { name: name.clone(), value: value.clone(), expires_at });
        }
        self.has_times_of_fields = matches!(times, Value::Array(_));
        if self.has_times_of_fields && fields.iter().all(|field| field.expires_at.is_some()) {
            // A hash ends with its last field.
            let last = fields.iter().filter_map(|field| field.expires_at).max().unwrap_or(0);
            self.lives_until = Some(self.lives_until.map_or(last, |time| time.min(last)));
        }
        self.fields = Some(fields);
    }

    /// The key with the properties of those fields that still live at this time.
    fn at(&self, time: i64) -> Cow<'_, Key> {
        let Some(fields) = &self.fields else { return Cow::Borrowed(self) };
        let (mut values, mut times) = (Vec::new(), Vec::new());
        for field in fields.iter().filter(|field| field.expires_at.is_none_or(|end| end > time)) {
            values.push(Value::Array(vec![field.name.clone(), field.value.clone()]));
            times.extend(
                field.expires_at.map(|end| Value::Array(vec![field.name.clone(), Value::Integer(end)])),
            );
        }
        let mut key = self.clone();
        key.set("the value", &sorted(values));
        if self.has_times_of_fields {
            key.set("the expiry of fields", &sorted(times));
        }
        Cow::Owned(key)
    }

    /// Notes the reply to `XINFO STREAM ... FULL`. The times of deliveries and of consumers' visits are left out, since each
    /// node takes them from its own clock.
    fn set_stream(&mut self, stream: &Value) {
        for name in ["length", "last-generated-id", "max-deleted-entry-id", "entries-added", "entries"] {
            field(stream, name).into_iter().for_each(|value| self.set(name, value));
        }
        let Some(groups) = field(stream, "groups") else { return };
        self.set("the list of groups", &names_of(groups));
        for group in elements(groups) {
            let group_name = field(group, "name").map(show).unwrap_or_default();
            let mut set =
                |name: &str, value: &Value| self.set(&format!("{name} of group {group_name}"), value);
            for name in ["last-delivered-id", "entries-read"] {
                field(group, name).into_iter().for_each(|value| set(name, value));
            }
            field(group, "consumers")
                .into_iter()
                .for_each(|all| set("the list of consumers", &names_of(all)));
            let pending = field(group, "pending").map(elements).unwrap_or_default();
            let ids = pending.iter().filter_map(|entry| elements(entry).first().cloned());
            set("the list of pending entries", &Value::Array(ids.collect()));
            for entry in pending {
                if let [id, consumer, _delivered_at, deliveries, ..] = elements(entry) {
                    set(&format!("the consumer of entry {}", show(id)), consumer);
                    set(&format!("the delivery count of entry {}", show(id)), deliveries);
                }
            }
        }
    }
}

/// Reads these keys of the selected database. One that has expired meanwhile is left out.
async fn read_keys<'a>(
    client: &mut Client<impl Host>,
    names: &'a [Vec<u8>],
    with_values: bool,
    began_at: i64,
) -> Option<Vec<(&'a [u8], Key)>> {
    let questions = |name| ["TYPE", "PTTL", "PEXPIRETIME"].map(|command| request(&[command], name, &[]));
    let replies = ask(client, &names.iter().flat_map(|name| questions(name)).collect::<Vec<_>>()).await?;
    let mut found = Vec::new();
    for (name, replies) in names.iter().zip(replies.chunks(3)) {
        // A replica of a cluster redirects requests for keys outside its slots, which another check counts.
        // PTTL is -1 for a key without a time to live, and -2 for one that is gone.
        let [Value::Simple(kind), Value::Integer(time_left @ -1..), expires_at] = replies else { continue };
        let lives_until = (*time_left >= 0).then_some(began_at + time_left);
        let mut key = Key { name: String::from_utf8_lossy(name).into_owned(), lives_until, ..Key::default() };
        key.set("the type", &replies[0]);
        let expiry = if key.lives_until.is_some() { "set" } else { "not set" };
        key.set("the expiry", &Value::Simple(expiry.to_owned()));
        key.set("the time of expiry", expires_at);
        found.push((name.as_slice(), kind.as_str(), key));
    }

    let mut requests = Vec::new();
    let mut asked = Vec::new();
    for (name, kind, key) in &mut found {
        if let Some(request) = value_request(kind, name, with_values) {
            requests.push(request);
            asked.push((*name, *kind, key));
        } else {
            key.has_opaque_value = with_values;
        }
    }
    for ((name, kind, key), reply) in asked.into_iter().zip(ask(client, &requests).await?) {
        match kind {
            "stream" => key.set_stream(&reply),
            "hash" => key.set_fields(&reply, &read_field_expiry(client, name, &reply).await?),
            _ => key.set_value(kind, reply),
        }
    }
    Some(found.into_iter().map(|(name, _, key)| (name, key)).collect())
}

/// The request for the value of a key. Streams and hashes are always read, because a digest does not cover all of them.
fn value_request(kind: &str, name: &[u8], with_values: bool) -> Option<Request> {
    Some(match kind {
        "stream" => request(&["XINFO", "STREAM"], name, &["FULL", "COUNT", "0"]),
        "hash" => request(&["HGETALL"], name, &[]),
        _ if !with_values => return None,
        "string" => request(&["GET"], name, &[]),
        "list" => request(&["LRANGE"], name, &["0", "-1"]),
        "set" => request(&["SMEMBERS"], name, &[]),
        "zset" => request(&["ZRANGE"], name, &["0", "-1", "WITHSCORES"]),
        _ => return None,
    })
}

/// The time of expiry of each field of a hash, or the error of a server whose fields cannot expire.
async fn read_field_expiry(client: &mut Client<impl Host>, name: &[u8], hash: &Value) -> Option<Value> {
    let fields: Vec<&Value> = elements(hash).iter().step_by(2).collect();
    if fields.is_empty() {
        return Some(Value::Array(Vec::new()));
    }
    let mut question = request(&["HPEXPIRETIME"], name, &["FIELDS", &fields.len().to_string()]);
    question.extend(fields.iter().map(|field| bytes_of(field)));
    ask(client, &[question]).await?.pop()
}

async fn read_functions(client: &mut Client<impl Host>) -> Option<Key> {
    let mut key = Key::default();
    if let Value::Array(libraries) = client.call(&[b"FUNCTION", b"LIST", b"WITHCODE"]).await.ok()? {
        let sources = libraries.iter().filter_map(|library| field(library, "library_code").cloned());
        key.set("the code", &sorted(sources.collect()));
    }
    Some(key)
}

/// The keys of the selected database, in order.
async fn scan(client: &mut Client<impl Host>) -> Option<Vec<Vec<u8>>> {
    let count = BATCH.to_string();
    let mut names = BTreeSet::new();
    let mut cursor = b"0".to_vec();
    loop {
        let reply = client.call(&[b"SCAN", &cursor, b"COUNT", count.as_bytes()]).await.ok()?;
        let [next, found] = elements(&reply) else { return None };
        names.extend(elements(found).iter().map(bytes_of));
        cursor = bytes_of(next);
        if cursor == b"0" {
            return Some(names.into_iter().collect());
        }
    }
}

/// The node's wall clock in milliseconds.
async fn read_clock(client: &mut Client<impl Host>) -> Option<i64> {
    let reply = client.call(&[b"TIME"]).await.ok()?;
    let [seconds, micros] = elements(&reply) else { return None };
    let number = |value| show(value).parse::<i64>().ok();
    Some(number(seconds)? * 1_000 + number(micros)? / 1_000)
}

async fn ask(client: &mut Client<impl Host>, requests: &[Request]) -> Option<Vec<Value>> {
    if requests.is_empty() {
        return Some(Vec::new());
    }
    let requests: Vec<Vec<&[u8]>> =
        requests.iter().map(|words| words.iter().map(Vec::as_slice).collect()).collect();
    client.pipeline(&requests.iter().map(Vec::as_slice).collect::<Vec<_>>()).await.ok()
}

fn request(command: &[&str], key: &[u8], arguments: &[&str]) -> Request {
    let before = command.iter().map(|word| word.as_bytes());
    let after = arguments.iter().map(|word| word.as_bytes());
    before.chain([key]).chain(after).map(<[u8]>::to_vec).collect()
}

/// The elements of an array. Any other reply has none.
pub fn elements(value: &Value) -> &[Value] {
    match value {
        Value::Array(elements) => elements,
        _ => &[],
    }
}

fn bytes_of(value: &Value) -> Vec<u8> {
    match value {
        Value::Bulk(bytes) => bytes.to_vec(),
        other => show(other).into_bytes(),
    }
}

/// The value after `name` in a reply that alternates between names and values.
pub fn field<'a>(map: &'a Value, name: &str) -> Option<&'a Value> {
    elements(map).as_chunks::<2>().0.iter().find(|pair| show(&pair[0]) == name).map(|pair| &pair[1])
}

/// The names in a list of groups or consumers.
fn names_of(list: &Value) -> Value {
    sorted(elements(list).iter().filter_map(|entry| field(entry, "name").cloned()).collect())
}

fn sorted(mut values: Vec<Value>) -> Value {
    values.sort_by_cached_key(show);
    Value::Array(values)
}

/// A member of a sorted set with its score as a number, since servers print the same score with different digits.
fn scored_member(pair: &[Value]) -> Value {
    let mut pair = pair.to_vec();
    if let Some(score) = pair.get_mut(1)
        && let Ok(number) = show(score).parse::<f64>()
    {
        // Adding zero turns -0 into 0, as some encodings of a sorted set do.
        *score = Value::Simple((number + 0.0).to_string());
    }
    Value::Array(pair)
}

fn show(value: &Value) -> String {
    match value {
        Value::Simple(text) => text.clone(),
        Value::Bulk(bytes) => bytes.escape_ascii().to_string(),
        Value::Integer(number) => number.to_string(),
        Value::Null => "nil".to_owned(),
        Value::Array(values) => format!("[{}]", values.iter().map(show).collect::<Vec<_>>().join(", ")),
        other => format!("{other:?}"),
    }
}

fn shortened(text: String) -> String {
    if text.len() <= SHOWN_MAX {
        return text;
    }
    let beginning: String = text.chars().take(SHOWN_MAX / 2).collect();
    format!("{beginning}… (hash {:016x})", xxh3_64(text.as_bytes()))
}
