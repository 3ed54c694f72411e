//! Encodes an operation as one request, or as several of which the last reply counts.

use squall_clock::Nanos;

use super::WorkloadKind;
use super::values::{leading_number, pair_key};
use crate::history::Action;

/// The consumer group of every stream.
pub const CONSUMER_GROUP: &str = "readers";

/// Increments both halves. The computation between them may be long enough for the server to suspend the script.
const INCREMENT_BOTH: &str = "local one = redis.call('INCR', KEYS[1]) for i = 1, tonumber(ARGV[1]) do end \
                              return {one, redis.call('INCR', KEYS[2])}";
const READ_BOTH: &str =
    "return {tonumber(redis.call('GET', KEYS[1]) or 0), tonumber(redis.call('GET', KEYS[2]) or 0)}";
const ACQUIRE_WITH_TOKEN: &str =
    "return redis.call('SET', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2]) and redis.call('INCR', KEYS[2])";
const RELEASE_IF_OWN: &str =
    "return redis.call('GET', KEYS[1]) == ARGV[1] and redis.call('DEL', KEYS[1]) or 0";
const ADMIT: &str = "local count = redis.call('INCR', KEYS[1]) redis.call('PEXPIRE', KEYS[1], ARGV[2]) \
                     return count <= tonumber(ARGV[1])";
/// The counter of a window outlives it by this time, for requests that arrive late.
const WINDOW_KEPT: Nanos = Nanos::from_secs(60);
/// Loop counts for a short script, and for one that the server suspends several times.
const ROUNDS: [&str; 2] = ["0", "150000"];

/// Everything that the requests of an operation depend on.
pub(super) struct OperationSpec<'a> {
    pub kind: WorkloadKind,
    pub action: Action,
    pub key: &'a str,
    /// The client's name.
    pub client: &'a str,
    /// The written value; for a confirmation, the receipt of the claim.
    pub value: &'a [u8],
    pub lease: Nanos,
    /// The requests that a rate limiter admits in a lease.
    pub limit: u32,
    /// How long the server may block until an element is available.
    pub block: Nanos,
    /// Whether to use the rare form: a claim of another consumer's entry, or a long script.
    pub is_rare_form: bool,
}

pub(super) type Request = Vec<Vec<u8>>;

/// The list with a client's unconfirmed elements. In a cluster it is in the slot of its queue.
pub fn claimed_list_key(key: &str, client: &str) -> String {
    match key.contains('{') {
        true => format!("{key}:taken:{client}"),
        false => format!("{{{key}}}:taken:{client}"),
    }
}

/// The key that an operation of `keyspace-events` writes. It is in the slot of `key`.
fn event_key(key: &str, operation: u64) -> String {
    if key.contains('{') { format!("{key}:{operation}") } else { format!("{{{key}}}:{operation}") }
}

/// The key and the operation that [`event_key`] has made a name of.
pub(super) fn parse_event_key(name: &str) -> Option<(&str, u64)> {
    let (key, operation) = name.rsplit_once(':')?;
    let untagged = key.strip_prefix('{').and_then(|rest| rest.strip_suffix('}'));
    Some((untagged.unwrap_or(key), operation.parse().ok()?))
}

impl OperationSpec<'_> {
    pub(super) fn requests(&self) -> Vec<Request> {
        let key = self.key;
        match (self.action, self.kind) {
            (Action::Read | Action::Increment, WorkloadKind::Transactions)
            | (Action::Read, WorkloadKind::CrossSlotTransactions) => {
                let word = if self.action == Action::Read { "GET" } else { "INCR" };
                vec![words(&["MULTI"]), words(&[word, key]), words(&[word, &pair_key(key)]), words(&["EXEC"])]
            }
            (Action::Read, WorkloadKind::Scripts) => {
                vec![words(&["EVAL_RO", READ_BOTH, "2", key, &pair_key(key)])]
            }
            (Action::Increment, WorkloadKind::Scripts) => {
                let rounds = ROUNDS[usize::from(self.is_rare_form)];
                vec![words(&["EVAL", INCREMENT_BOTH, "2", key, &pair_key(key), rounds])]
            }
            (Action::Read, _) => vec![words(&["GET", key])],
            (Action::Write, _) => vec![self.with_value(&["SET", key])],
            (Action::Increment, _) => vec![words(&["INCR", key])],
            (Action::Append, WorkloadKind::Lists) | (Action::Put, _) => {
                vec![self.with_value(&["RPUSH", key])]
            }
            (Action::Append, WorkloadKind::Sets) => vec![self.with_value(&["SADD", key])],
            (Action::Append, WorkloadKind::Streams) => vec![self.with_value(&["XADD", key, "*", "v"])],
            (Action::Append, _) => vec![self.with_value(&["APPEND", key])],
            (Action::Acquire, WorkloadKind::FencedLocks) => {
                let lease = self.lease.as_millis().to_string();
                vec![words(&["EVAL", ACQUIRE_WITH_TOKEN, "2", key, &pair_key(key), self.client, &lease])]
            }
            (Action::Release, WorkloadKind::FencedLocks) => {
                vec![words(&["EVAL", RELEASE_IF_OWN, "1", key, self.client])]
            }
            (Action::Acquire, WorkloadKind::RateLimits) => {
                let kept = (self.lease + WINDOW_KEPT).as_millis().to_string();
                vec![words(&["EVAL", ADMIT, "1", key, &self.limit.to_string(), &kept])]
            }
            (Action::Acquire, _) => {
                vec![words(&["SET", key, self.client, "NX", "PX", &self.lease.as_millis().to_string()])]
            }
            (Action::Release, _) => vec![words(&["DEL", key])],
            (Action::Publish, WorkloadKind::ShardChannels) => vec![self.with_value(&["SPUBLISH", key])],
            (Action::Publish, WorkloadKind::KeyspaceEvents) => {
                let key = event_key(key, leading_number(self.value).unwrap_or(0));
                vec![words(&["SET", &key, "1", "PX", &self.lease.as_millis().to_string()])]
            }
            (Action::Publish, _) => vec![self.with_value(&["PUBLISH", key])],
            (Action::Pop, _) => vec![words(&["BLPOP", key, &self.block_seconds()])],
            (Action::Claim, WorkloadKind::Streams) => self.claim_of_stream(),
            (Action::Claim, _) => {
                let own = claimed_list_key(key, self.client);
                vec![words(&["BLMOVE", key, &own, "LEFT", "RIGHT", &self.block_seconds()])]
            }
            (Action::Change, _) => unreachable!("a medley is drawn, not worded"),
            (Action::Confirm, WorkloadKind::Streams) => vec![self.with_value(&["XACK", key, CONSUMER_GROUP])],
            (Action::Confirm, _) => {
                vec![self.with_value(&["LREM", &claimed_list_key(key, self.client), "1"])]
            }
        }
    }

    /// Creates the consumer group first, in case the node does not have it yet; an error is ignored.
    fn claim_of_stream(&self) -> Vec<Request> {
        let create = words(&["XGROUP", "CREATE", self.key, CONSUMER_GROUP, "0", "MKSTREAM"]);
        let idle = self.lease.as_millis().to_string();
        let block = self.block.as_millis().to_string();
        let claim = match self.is_rare_form {
            true => words(&["XAUTOCLAIM", self.key, CONSUMER_GROUP, self.client, &idle, "0", "COUNT", "1"]),
            false => words(&[
                "XREADGROUP",
                "GROUP",
                CONSUMER_GROUP,
                self.client,
                "COUNT",
                "1",
                "BLOCK",
                &block,
                "STREAMS",
                self.key,
                ">",
            ]),
        };
        vec![create, claim]
    }

    fn with_value(&self, first: &[&str]) -> Request {
        first.iter().map(|word| word.as_bytes()).chain([self.value]).map(<[u8]>::to_vec).collect()
    }

    fn block_seconds(&self) -> String {
        format!("{}.{:03}", self.block.as_secs(), self.block.as_millis() % 1_000)
    }
}

pub(super) fn words(words: &[&str]) -> Request {
    words.iter().map(|word| word.as_bytes().to_vec()).collect()
}
