//! Sends requests to a server of a mesh, checks the framing of each reply, and reads what the server holds.

use std::collections::BTreeMap;

use bytes::BytesMut;
use squall_clock::Nanos;
use squall_oracle::show::format_request;
use squall_resp::{Value, encode_command};
use squall_testkit::{Request, parse_command};

use crate::mesh::Mesh;

/// The first one bounds what one request can build.
pub const SETTINGS: &[&str] = &["--proto-max-bulk-len", "1mb", "--cluster-databases", "18"];
/// No request of the corpus uses it, and `keys` leaves it out.
pub const FILLER_DB: usize = 17;

/// For each database and key: its digest, its expiry time, and the consumer groups of a stream.
pub type Keys = BTreeMap<(usize, Vec<u8>), [Value; 3]>;

#[derive(PartialEq, Debug)]
pub struct State {
    pub keys: Keys,
    pub functions: Value,
    pub indexes: Value,
}

/// The reply. `None` if the request blocks: its client goes on waiting, and later requests use another connection.
pub fn send(mesh: &mut Mesh, at: usize, request: &Request) -> Option<Value> {
    let mut bytes = BytesMut::new();
    encode_command(&mut bytes, request.iter().map(Vec::as_slice));
    mesh.send_raw(at, &bytes);
    let mut reply = mesh.reply(at);
    for _ in 0..20 {
        if reply.is_none() {
            mesh.run(Nanos::from_millis(1));
            reply = mesh.reply(at);
        }
    }
    assert!(!mesh.has_output(at), "{} gets more than one reply", format_request(request));
    if reply.is_none() {
        mesh.another_client(at);
    }
    reply
}

pub fn call(mesh: &mut Mesh, at: usize, line: &str, more: &[&[u8]]) -> Value {
    let request = [parse_command(line), more.iter().map(|word| word.to_vec()).collect()].concat();
    send(mesh, at, &request).unwrap_or_else(|| panic!("no reply to {line}"))
}

pub fn done(mesh: &mut Mesh, at: usize, line: &str) {
    let reply = call(mesh, at, line, &[]);
    assert!(!matches!(reply, Value::Error(_)), "{line}: {reply:?}");
}

/// Sends the requests on a connection of their own, then ends the clients that still wait, and lets short-lived keys expire.
pub fn play(mesh: &mut Mesh, at: usize, protocol: u8, requests: &[Request]) {
    mesh.another_client(at);
    done(mesh, at, &format!("HELLO {protocol}"));
    for request in requests {
        send(mesh, at, request);
    }
    mesh.another_client(at);
    done(mesh, at, "CLIENT KILL ADDR 127.0.0.1:3 SKIPME yes");
    mesh.run(Nanos::from_millis(300));
}

pub fn items(reply: Value) -> Vec<Value> {
    match reply {
        Value::Array(items) => items,
        other => panic!("no array: {other:?}"),
    }
}

pub fn bytes_of(value: &Value) -> Vec<u8> {
    match value {
        Value::Bulk(bytes) => bytes.to_vec(),
        other => panic!("no bulk string: {other:?}"),
    }
}

/// Reads on a new connection.
pub fn keys(mesh: &mut Mesh, at: usize) -> Keys {
    mesh.another_client(at);
    let info = String::from_utf8(bytes_of(&call(mesh, at, "INFO keyspace", &[]))).expect("INFO is a text");
    let databases = info.lines().filter_map(|line| line.strip_prefix("db")?.split_once(':')?.0.parse().ok());
    let mut keys = Keys::new();
    for db in databases.filter(|db| *db != FILLER_DB) {
        done(mesh, at, &format!("SELECT {db}"));
        for key in items(call(mesh, at, "KEYS *", &[])).iter().map(bytes_of) {
            let facts = ["DEBUG DIGEST-VALUE", "PEXPIRETIME", "XINFO GROUPS"]
                .map(|line| call(mesh, at, line, &[&key]));
            keys.insert((db, key), facts);
        }
    }
    done(mesh, at, "SELECT 0");
    keys
}

pub fn state(mesh: &mut Mesh, at: usize) -> State {
    let keys = keys(mesh, at);
    State {
        keys,
        functions: call(mesh, at, "FUNCTION LIST WITHCODE", &[]),
        indexes: call(mesh, at, "FT._LIST", &[]),
    }
}

/// The places at which two sets of keys differ.
pub fn differences<'k>(one: &'k Keys, other: &'k Keys) -> Vec<&'k (usize, Vec<u8>)> {
    let added = other.keys().filter(|place| !one.contains_key(*place));
    one.keys().filter(|place| one.get(*place) != other.get(*place)).chain(added).collect()
}

#[track_caller]
pub fn assert_same(expected: &State, found: &State, what: &str) {
    if let Some(place) = differences(&expected.keys, &found.keys).first() {
        let (expected, found) = (expected.keys.get(*place), found.keys.get(*place));
        panic!("{what}: '{}' in database {} is {found:?}, not {expected:?}", place.1.escape_ascii(), place.0);
    }
    assert_eq!((&expected.functions, &expected.indexes), (&found.functions, &found.indexes), "{what}");
}
