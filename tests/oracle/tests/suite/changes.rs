//! Every command that changes a key reports the change: a client that caches keys hears of it. Transactions, blocked
//! clients, indexes and caches all rest on this report.

use std::collections::{BTreeMap, BTreeSet};

use squall_oracle::family::FAMILIES;
use squall_oracle::harness::ServerHarness;
use squall_oracle::rights;
use squall_oracle::sequence::Sequence;
use squall_oracle::server::{Server, ServerInfo, ServerLocation};
use squall_oracle::show;
use squall_resp::Value;
use squall_testkit::{Connection, parse_command};

const SEEDS: std::ops::RangeInclusive<u64> = 1..=12;
/// Commands draw their databases from these.
const DATABASES: usize = 3;

/// A client that is told of all changed keys (CLIENT TRACKING with BCAST).
struct CachingClient(Connection);

/// The keys that a client has to forget.
enum Invalidated {
    Keys(BTreeSet<Vec<u8>>),
    Everything,
}

impl CachingClient {
    fn new(server: &Server) -> CachingClient {
        let mut connection = server.connect().expect("the server listens");
        connection.call(&parse_command("HELLO 3")).expect("a reply");
        connection.call(&parse_command("CLIENT TRACKING ON BCAST")).expect("a reply");
        CachingClient(connection)
    }

    fn invalidated(&mut self) -> Invalidated {
        self.0.send(&parse_command("PING")).expect("the server reads");
        let mut found = BTreeSet::new();
        let mut everything = false;
        loop {
            let frame = self.0.read_frame().expect("a message or the reply");
            match squall_testkit::decode_frame(&frame) {
                Value::Push(message) => match &message[1] {
                    Value::Array(keys) => found.extend(keys.iter().map(|key| match key {
                        Value::Bulk(key) => key.to_vec(),
                        other => panic!("a key: {other:?}"),
                    })),
                    _ => everything = true,
                },
                _ if everything => return Invalidated::Everything,
                _ => return Invalidated::Keys(found),
            }
        }
    }
}

/// The digest of each value, by database and key.
fn digests(observer: &mut Connection) -> BTreeMap<(usize, Vec<u8>), Value> {
    let mut digests = BTreeMap::new();
    for db in 0..DATABASES {
        observer.call(&parse_command(&format!("SELECT {db}"))).expect("a reply");
        let Ok(Value::Array(keys)) = observer.call(&parse_command("KEYS *")) else {
            panic!("KEYS is refused")
        };
        let keys: Vec<Vec<u8>> = keys.iter().map(bytes_of).collect();
        if keys.is_empty() {
            continue;
        }
        let request = [parse_command("DEBUG DIGEST-VALUE"), keys.clone()].concat();
        let Ok(Value::Array(found)) = observer.call(&request) else { panic!("DEBUG is refused") };
        digests.extend(keys.into_iter().map(|key| (db, key)).zip(found));
    }
    digests
}

fn bytes_of(value: &Value) -> Vec<u8> {
    match value {
        Value::Bulk(bytes) => bytes.to_vec(),
        other => panic!("a key: {other:?}"),
    }
}

#[test]
fn every_change_of_a_key_is_reported() {
    let server = Server::start(&ServerLocation::InProcess, &[]).expect("a server");
    let info = ServerInfo::query(&server).expect("its commands");
    let mut harness = ServerHarness::new(server).expect("its clients");
    let mut caching = CachingClient::new(&harness.server);
    let mut changes = 0;
    for family in FAMILIES.iter().filter(|family| family.name != rights::FAMILY) {
        for seed in SEEDS {
            let sequence = Sequence::draw(family, seed, &info);
            harness.reset(&sequence).expect("the server runs");
            caching.invalidated();
            let mut before = digests(&mut harness.observer);
            for step in &sequence.steps {
                if harness.blocked.get(step.client) == Some(&true) {
                    continue;
                }
                harness.send(step.client, &step.words).expect("the server reads");
                if step.client < squall_oracle::sequence::CLIENTS {
                    harness.outcome(step.client, true).expect("a reply");
                }
                let after = digests(&mut harness.observer);
                // An expired key is deleted, and its deletion reported, when it is looked up.
                for (db, key) in before.keys().filter(|place| !after.contains_key(place)) {
                    harness.observer.call(&parse_command(&format!("SELECT {db}"))).expect("a reply");
                    harness.observer.call(&[b"EXISTS".to_vec(), key.clone()]).expect("a reply");
                }
                let Invalidated::Keys(reported) = caching.invalidated() else {
                    before = after;
                    continue;
                };
                let places: BTreeSet<&(usize, Vec<u8>)> = before.keys().chain(after.keys()).collect();
                for place in places {
                    if before.get(place) != after.get(place) {
                        changes += 1;
                        let request = show::format_request(&step.words);
                        let (name, key) = (family.name, place.1.escape_ascii());
                        assert!(
                            reported.contains(&place.1),
                            "{name}, seed {seed}: {request} has changed {key}"
                        );
                    }
                }
                before = after;
            }
        }
    }
    assert!(changes > 1_000, "only {changes} changes were made");
}
