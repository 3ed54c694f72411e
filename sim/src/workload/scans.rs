//! The workload `scans`: a client pages through a set, a hash or a sorted set of its own, and changes it after each page.
//!
//! Every command that adds members adds all the *permanent* ones too, and none removes them. So whichever writes a failover
//! loses, a server has either all of them or no such key, and a scan that finds the key at each step has to return them all.
//! The *passing* members come and go, so that the collection's table grows and shrinks. After an error the client goes on
//! with the same cursor, at whichever server it reaches.

use std::collections::BTreeSet;

use rand_chacha::ChaCha8Rng;
use squall_resp::Value;

use super::merging::BROKEN_PROMISE;
use super::requests::{Request, words};
use crate::history::{Answer, Outcome};
use crate::random::{below, chance};

const PERMANENT_MEMBERS: u64 = 40;
const PASSING_MEMBERS: u64 = 40;
/// The passing members that one command removes.
const REMOVED_MEMBERS: u64 = 10;
/// The share of the changes that add members.
const ADDING_SHARE: f64 = 0.1;
const PAGE_MEMBERS: &str = "4";
/// One member of this length keeps a collection out of its compact form, which a scan would return in a single page.
const LONG_MEMBER_BYTES: usize = 70;

/// The commands of one type of collection.
struct Collection {
    name: &'static str,
    scan: &'static str,
    add: &'static str,
    remove: &'static str,
}

const COLLECTIONS: [Collection; 3] = [
    Collection { name: "set", scan: "SSCAN", add: "SADD", remove: "SREM" },
    Collection { name: "hash", scan: "HSCAN", add: "HSET", remove: "HDEL" },
    Collection { name: "ranking", scan: "ZSCAN", add: "ZADD", remove: "ZREM" },
];

/// A scan that is under way.
pub(super) struct Scan {
    pub key: String,
    collection: &'static Collection,
    cursor: String,
    /// The permanent members that no page has had yet.
    missing: BTreeSet<String>,
    pub has_ended: bool,
}

impl Scan {
    /// `name` is a key of the workload, with its hash tag.
    pub fn begin(rng: &mut ChaCha8Rng, name: &str, client: &str) -> Scan {
        let collection = &COLLECTIONS[below(rng, COLLECTIONS.len() as u64) as usize];
        Scan {
            key: format!("{name}:{client}:{}", collection.name),
            collection,
            cursor: "0".to_owned(),
            missing: permanent_members().collect(),
            has_ended: false,
        }
    }

    /// Asks for the next page, and then changes the collection. The first change creates it if it is missing.
    pub fn requests(&self, rng: &mut ChaCha8Rng) -> Vec<Request> {
        let page = words(&[self.collection.scan, &self.key, &self.cursor, "COUNT", PAGE_MEMBERS]);
        let adds = self.cursor == "0" || chance(rng, ADDING_SHARE);
        vec![page, if adds { self.addition() } else { self.removal(rng) }]
    }

    fn addition(&self) -> Request {
        let mut request = words(&[self.collection.add, &self.key]);
        for member in permanent_members().chain((0..PASSING_MEMBERS).map(passing_member)) {
            request.extend(match self.collection.add {
                "HSET" => words(&[&member, "1"]),
                "ZADD" => words(&["1", &member]),
                _ => words(&[&member]),
            });
        }
        request
    }

    fn removal(&self, rng: &mut ChaCha8Rng) -> Request {
        let mut request = words(&[self.collection.remove, &self.key]);
        request
            .extend((0..REMOVED_MEMBERS).map(|_| passing_member(below(rng, PASSING_MEMBERS)).into_bytes()));
        request
    }

    /// Takes the reply to the request for a page, and returns the outcome of its operation.
    pub fn take_page(&mut self, reply: &Value) -> Outcome {
        let broken = |what: String| Outcome::Refused(format!("{BROKEN_PROMISE}: {what}"));
        let scan = self.collection.scan;
        let Some((cursor, texts)) = parse_page(reply) else {
            return broken(format!("{scan} has returned {reply:?}"));
        };
        self.missing.retain(|member| !texts.contains(member));
        self.has_ended = cursor == "0";
        self.cursor = cursor;
        // This is the reply for a missing key, of which no member was there all along.
        let is_key_missing = self.has_ended && texts.is_empty();
        if self.has_ended && !is_key_missing && !self.missing.is_empty() {
            return broken(format!("{scan} has skipped {} members of {}", self.missing.len(), self.key));
        }
        Outcome::Done(Answer::Acknowledged)
    }
}

fn permanent_members() -> impl Iterator<Item = String> {
    (1..PERMANENT_MEMBERS).map(|number| format!("m{number}")).chain(["m".repeat(LONG_MEMBER_BYTES)])
}

fn passing_member(number: u64) -> String {
    format!("p{number}")
}

/// The next cursor, and the members with their values or scores.
fn parse_page(reply: &Value) -> Option<(String, Vec<String>)> {
    let text = |value: &Value| match value {
        Value::Bulk(bytes) => String::from_utf8(bytes.to_vec()).ok(),
        _ => None,
    };
    let Value::Array(parts) = reply else { return None };
    let [cursor, Value::Array(texts)] = &parts[..] else { return None };
    Some((text(cursor)?, texts.iter().map(text).collect::<Option<_>>()?))
}

#[cfg(test)]
mod tests {
    use rand_core::SeedableRng;

    use super::*;

    fn passes(pages: &[(&str, &[String])]) -> bool {
        let bulk = |text: &str| Value::Bulk(text.as_bytes().to_vec().into());
        let mut scan = Scan::begin(&mut ChaCha8Rng::seed_from_u64(1), "scan:0", "w1");
        pages.iter().all(|(cursor, members)| {
            let members = Value::Array(members.iter().map(|member| bulk(member)).collect());
            matches!(scan.take_page(&Value::Array(vec![bulk(cursor), members])), Outcome::Done(_))
        })
    }

    #[test]
    fn a_scan_may_repeat_members_or_lose_its_key_but_skips_none() {
        let members: Vec<String> = permanent_members().collect();
        assert!(passes(&[("7", &members[..20]), ("0", &members[10..])]));
        assert!(passes(&[("7", &members[..20]), ("0", &[])]));
        assert!(!passes(&[("7", &members[..20]), ("0", &members[21..])]));
    }
}
