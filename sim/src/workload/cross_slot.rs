//! The writes of `cross-slot-transactions`: a MULTI with keys of three slots. A cluster runs it only in a whole database,
//! or split by `proxy-split-transactions`.
//!
//! The transaction increments a pair of counters in one slot, as those of `transactions` do. So the usual checkers notice
//! if that part is lost, repeated or torn. Between the increments it writes two scratch keys in other slots. The replies
//! to those commands are known beforehand, and show whether each ran once and in order, and has its reply in its place.
//!
//! Database 0 cannot be whole. In any other, every second write is a script with the same commands, which declares none
//! of its keys.

use squall_resp::Value;

use super::merging::BROKEN_PROMISE;
use super::replies::pair_outcome;
use super::requests::{Request, words};
use super::values::pair_key;
use crate::history::Outcome;

const SCRIPT: &str = "local call, short, long, key, twin = redis.call, unpack(ARGV) \
    return {call('MSET', short, '..', long, '....'), call('INCR', key), call('APPEND', long, '.'), \
    call('APPEND', short, '.'), call('INCR', twin), call('DEL', short, long)}";

/// The number of the operation is part of the scratch keys, so that their slots and shards vary.
pub(super) fn requests(key: &str, operation: u64, database: u32) -> Vec<Request> {
    let short = format!("scratch:{operation}:short");
    let long = format!("scratch:{operation}:long");
    if database != 0 && operation.is_multiple_of(2) {
        return vec![words(&["EVAL", SCRIPT, "0", &short, &long, key, &pair_key(key)])];
    }
    vec![
        words(&["MULTI"]),
        words(&["MSET", &short, "..", &long, "...."]),
        words(&["INCR", key]),
        words(&["APPEND", &long, "."]),
        words(&["APPEND", &short, "."]),
        words(&["INCR", &pair_key(key)]),
        words(&["DEL", &short, &long]),
        words(&["EXEC"]),
    ]
}

/// Whether an error rejects the combination of keys. If that counted as an ordinary refusal, a server that ran none of
/// these writes would pass.
pub(super) fn rejects_keys(error: &str) -> bool {
    error.contains("hash to the same slot") || error.contains("non local key")
}

/// The outcome of a transaction whose EXEC has returned these replies.
pub(super) fn outcome(replies: &[Value]) -> Outcome {
    let broken = || Outcome::Refused(format!("{BROKEN_PROMISE}: EXEC has returned {replies:?}"));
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
    use crate::history::Answer;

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
}
