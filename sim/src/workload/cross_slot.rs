//! The writes of `cross-slot-transactions`: a MULTI with keys of three slots. A cluster runs it at `proxy-port`, or in a
//! whole database. Where the proxy cannot make it atomic, as with `shards`, `proxy-split-transactions` splits it.
//!
//! The transaction increments a pair of counters in one slot, as those of `transactions` do. So the usual checkers notice
//! if that part is lost, repeated or torn. Between the increments it writes two scratch keys in other slots. The replies
//! to those commands are known beforehand, and show whether each ran once and in order, and has its reply in its place.
//!
//! Database 0 cannot be whole. In any other, every second write is a script with the same commands, which declares none
//! of its keys, unless the workload has `across_shards`.
//!
//! With `across_shards`, no part may fail alone. The transaction also counts twice in a *fleeting key*, which other
//! transactions use too, and which expires at about the time of their commits. It must not expire between the two counts,
//! and the digests of the replicas show whether they have seen it expire at the same point.
//!
//! This file also has the push of `queues` with `across_shards`, whose consumers are blocked at a key that is held.

use squall_resp::Value;

use super::Workload;
use super::merging::BROKEN_PROMISE;
use super::replies::pair_outcome;
use super::requests::{Request, words};
use super::values::pair_key;
use crate::history::{Answer, Outcome};

const SCRIPT: &str = "local call, short, long, key, twin = redis.call, unpack(ARGV) \
    return {call('MSET', short, '..', long, '....'), call('INCR', key), call('APPEND', long, '.'), \
    call('APPEND', short, '.'), call('INCR', twin), call('DEL', short, long)}";

const FLEETING_KEYS: u64 = 2;
/// The times to live of fleeting keys, in milliseconds.
const LIFETIMES: [&str; 3] = ["5", "60", "250"];

/// The number of the operation is part of the scratch keys, so that their slots and shards vary.
pub(super) fn requests(key: &str, operation: u64, workload: &Workload) -> Vec<Request> {
    let short = format!("scratch:{operation}:short");
    let long = format!("scratch:{operation}:long");
    if workload.database != 0 && !workload.across_shards && operation.is_multiple_of(2) {
        return vec![words(&["EVAL", SCRIPT, "0", &short, &long, key, &pair_key(key)])];
    }
    let mut requests = vec![
        words(&["MULTI"]),
        words(&["MSET", &short, "..", &long, "...."]),
        words(&["INCR", key]),
        words(&["APPEND", &long, "."]),
        words(&["APPEND", &short, "."]),
        words(&["INCR", &pair_key(key)]),
        words(&["DEL", &short, &long]),
    ];
    if workload.across_shards {
        let fleeting = fleeting_key(operation);
        let lifetime = LIFETIMES[(operation % LIFETIMES.len() as u64) as usize];
        let count = words(&["INCR", &fleeting]);
        requests.extend([count.clone(), words(&["PEXPIRE", &fleeting, lifetime, "NX"]), count]);
    }
    requests.push(words(&["EXEC"]));
    requests
}

/// Pushes `element` to a queue, and writes a key of another slot. Either key comes first in turn, because the shard of the
/// first one decides a transaction, while the other one stores its part.
pub(super) fn push_requests(queue: &str, operation: u64, element: &[u8]) -> Vec<Request> {
    let mut push = words(&["RPUSH", queue]);
    push.push(element.to_vec());
    let mut writes = [push, words(&["UNLINK", &fleeting_key(operation / 2)])];
    writes.rotate_left((operation % 2) as usize);
    [words(&["MULTI"])].into_iter().chain(writes).chain([words(&["EXEC"])]).collect()
}

fn fleeting_key(number: u64) -> String {
    format!("fleeting:{}", number % FLEETING_KEYS)
}

/// The outcome of such a push, whose EXEC has returned these replies.
pub(super) fn push_outcome(replies: &[Value]) -> Outcome {
    match replies {
        [Value::Integer(_), Value::Integer(_)] => Outcome::Done(Answer::Acknowledged),
        _ => Outcome::Unknown(format!("an odd transaction: {replies:?}")),
    }
}

/// Whether an error rejects the combination of keys. If that counted as an ordinary refusal, a server that ran none of
/// these writes would pass.
pub(super) fn rejects_keys(error: &str) -> bool {
    error.contains("hash to the same slot") || error.contains("non local key")
}

fn broken_promise(replies: &[Value]) -> Outcome {
    Outcome::Refused(format!("{BROKEN_PROMISE}: EXEC has returned {replies:?}"))
}

/// The outcome of a transaction with `across_shards` whose EXEC has returned these replies.
pub(super) fn atomic_outcome(replies: &[Value]) -> Outcome {
    match replies {
        [others @ .., Value::Integer(first), Value::Integer(_), Value::Integer(second)]
            if *second == first + 1 && !others.iter().any(|reply| matches!(reply, Value::Error(_))) =>
        {
            outcome(others)
        }
        _ => broken_promise(replies),
    }
}

/// The same for a transaction that may have been split.
pub(super) fn outcome(replies: &[Value]) -> Outcome {
    let broken = || broken_promise(replies);
    let [stored, count, long_length, short_length, twin_count, deleted] = replies else { return broken() };
    let has_failed = |reply: &Value| matches!(reply, Value::Error(_));
    // A shard that is down fails its part. A command with keys in both parts has to fail if either part does.
    let has_failed_part = has_failed(long_length) || has_failed(short_length);
    let are_spanning_commands_right = match has_failed_part {
        true => has_failed(stored) && has_failed(deleted),
        false => matches!((stored, deleted), (Value::Simple(_), Value::Integer(2))),
    };
    let are_lengths_right = matches!(long_length, Value::Integer(5) | Value::Error(_))
        && matches!(short_length, Value::Integer(3) | Value::Error(_));
    if !are_spanning_commands_right || !are_lengths_right || has_failed(count) != has_failed(twin_count) {
        return broken();
    }
    pair_outcome(&[count.clone(), twin_count.clone()])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_misplaced_reply_or_a_hidden_failure_is_a_broken_promise() {
        let mut replies = vec![Value::Simple("OK".into())];
        replies.extend([7, 5, 3, 7, 2].map(Value::Integer));
        assert_eq!(outcome(&replies), Outcome::Done(Answer::Count(7)));
        for position in 0..replies.len() {
            let mut with_one_error = replies.clone();
            with_one_error[position] = Value::Error("CLUSTERDOWN".into());
            assert!(matches!(outcome(&with_one_error), Outcome::Refused(_)), "{with_one_error:?}");
        }
        replies.swap(2, 3);
        assert!(matches!(outcome(&replies), Outcome::Refused(_)));
    }

    #[test]
    fn across_shards_no_part_fails_and_no_key_expires_halfway() {
        let mut replies = vec![Value::Simple("OK".into())];
        replies.extend([7, 5, 3, 7, 2, 4, 0, 5].map(Value::Integer));
        assert_eq!(atomic_outcome(&replies), Outcome::Done(Answer::Count(7)));
        let mut expired = replies.clone();
        expired[8] = Value::Integer(1);
        assert!(matches!(atomic_outcome(&expired), Outcome::Refused(_)));
        for position in [0, 2, 5] {
            replies[position] = Value::Error("OOM".into());
        }
        assert_eq!(outcome(&replies[..6]), Outcome::Done(Answer::Count(7)));
        assert!(matches!(atomic_outcome(&replies), Outcome::Refused(_)));
    }
}
