//! Interprets the reply of an operation.

use squall_resp::Value;

use super::values::leading_number;
use super::{WorkloadKind, cross_slot, transfers};
use crate::history::{Action, Answer, LIMIT_REACHED, LOCK_TAKEN, Outcome};

/// The element that a claim returned, and the receipt that confirms it.
pub(super) struct TakenElement {
    /// The ID of a stream entry, or the element of a queue itself.
    pub receipt: Vec<u8>,
    pub value: Vec<u8>,
}

pub(super) fn interpret(kind: WorkloadKind, action: Action, reply: &Value) -> Outcome {
    match (kind, action, reply) {
        (
            WorkloadKind::Promises
            | WorkloadKind::Caches
            | WorkloadKind::Sessions
            | WorkloadKind::Namesakes
            | WorkloadKind::Successors
            | WorkloadKind::MergedValues
            | WorkloadKind::Members,
            _,
            Value::Bulk(broken),
        ) => Outcome::Refused(broken.escape_ascii().to_string()),
        (WorkloadKind::Transfers, _, Value::Array(replies)) => transfers::outcome(action, replies),
        (WorkloadKind::Transfers, ..) => Outcome::Unknown(format!("an odd reply: {reply:?}")),
        (_, Action::Put, Value::Array(replies)) => cross_slot::push_outcome(replies),
        (_, Action::Change, _) => Outcome::Done(Answer::Acknowledged),
        (_, Action::Write | Action::Acquire | Action::Publish, Value::Simple(ok)) if ok == "OK" => {
            Outcome::Done(Answer::Acknowledged)
        }
        (WorkloadKind::FencedLocks, Action::Acquire, Value::Integer(token)) => {
            Outcome::Done(Answer::Count(*token))
        }
        (WorkloadKind::RateLimits, _, Value::Integer(_)) => Outcome::Done(Answer::Acknowledged),
        (WorkloadKind::RateLimits, _, Value::Null) => Outcome::Refused(LIMIT_REACHED.to_owned()),
        (_, Action::Acquire, Value::Null) => Outcome::Refused(LOCK_TAKEN.to_owned()),
        (WorkloadKind::CrossSlotTransactions, Action::Increment, Value::Array(replies)) => {
            cross_slot::outcome(replies)
        }
        (
            WorkloadKind::Transactions | WorkloadKind::CrossSlotTransactions | WorkloadKind::Scripts,
            Action::Increment | Action::Read,
            Value::Array(both),
        ) => pair_outcome(both),
        (
            _,
            Action::Append | Action::Put | Action::Release | Action::Publish | Action::Confirm,
            Value::Integer(_),
        )
        | (WorkloadKind::Streams, Action::Append, Value::Bulk(_)) => Outcome::Done(Answer::Acknowledged),
        (_, Action::Pop | Action::Claim, reply) => match taken_element(kind, action, reply) {
            Ok(given) => {
                Outcome::Done(Answer::Taken(given.map(|given| leading_number(&given.value).unwrap_or(0))))
            }
            Err(odd) => Outcome::Unknown(odd),
        },
        (_, Action::Increment, Value::Integer(count)) => Outcome::Done(Answer::Count(*count)),
        (WorkloadKind::Counters, Action::Read, Value::Null) => Outcome::Done(Answer::Count(0)),
        (WorkloadKind::Counters, Action::Read, Value::Bulk(text)) => match leading_number(text) {
            Some(count) => Outcome::Done(Answer::Count(count as i64)),
            None => Outcome::Unknown(format!("an odd count: {text:?}")),
        },
        (_, Action::Read, Value::Null) => Outcome::Done(Answer::Value(None)),
        (_, Action::Read, Value::Bulk(text)) => Outcome::Done(Answer::Value(leading_number(text))),
        _ => Outcome::Unknown(format!("an odd reply: {reply:?}")),
    }
}

/// The element that a pop or claim returned, if any.
pub(super) fn taken_element(
    kind: WorkloadKind,
    action: Action,
    reply: &Value,
) -> Result<Option<TakenElement>, String> {
    let odd = || format!("an odd reply: {reply:?}");
    match (kind, action, reply) {
        (_, _, Value::Null) => Ok(None),
        (WorkloadKind::Streams, _, Value::Array(parts)) => match &parts[..] {
            // XAUTOCLAIM: the next start ID, the entries, and since Redis 7.0 the deleted IDs.
            [Value::Bulk(_), Value::Array(entries)]
            | [Value::Bulk(_), Value::Array(entries), Value::Array(_)] => {
                first_entry(entries).ok_or_else(odd)
            }
            // XREADGROUP: each stream with its entries.
            [Value::Array(stream)] => match &stream[..] {
                [_, Value::Array(entries)] => first_entry(entries).ok_or_else(odd),
                _ => Err(odd()),
            },
            _ => Err(odd()),
        },
        // BLPOP: the key and the element.
        (_, Action::Pop, Value::Array(parts)) => match &parts[..] {
            [_, Value::Bulk(element)] => Ok(Some(TakenElement::element(element))),
            _ => Err(odd()),
        },
        (_, Action::Claim, Value::Bulk(element)) => Ok(Some(TakenElement::element(element))),
        _ => Err(odd()),
    }
}

impl TakenElement {
    fn element(element: &[u8]) -> TakenElement {
        TakenElement { receipt: element.to_vec(), value: element.to_vec() }
    }
}

/// The ID of the first entry and the value of its only field; `Some(None)` without entries, `None` if the entry is
/// malformed.
fn first_entry(entries: &[Value]) -> Option<Option<TakenElement>> {
    let Some(entry) = entries.first() else { return Some(None) };
    let Value::Array(parts) = entry else { return None };
    let [Value::Bulk(id), Value::Array(fields)] = &parts[..] else { return None };
    let [_, Value::Bulk(value)] = &fields[..] else { return None };
    Some(Some(TakenElement { receipt: id.to_vec(), value: value.to_vec() }))
}

/// The reply of a transaction or script over a pair: one count if both halves are equal.
pub(super) fn pair_outcome(both: &[Value]) -> Outcome {
    let count = |value: &Value| match value {
        Value::Integer(count) => Some(*count),
        Value::Null => Some(0),
        Value::Bulk(text) => leading_number(text).map(|count| count as i64),
        _ => None,
    };
    match both {
        [Value::Error(reason), _] | [_, Value::Error(reason)] => Outcome::Unknown(reason.clone()),
        [one, other] => match (count(one), count(other)) {
            (Some(one), Some(other)) if one == other => Outcome::Done(Answer::Count(one)),
            (Some(one), Some(other)) => Outcome::Done(Answer::Torn(one, other)),
            _ => Outcome::Unknown(format!("odd counts: {both:?}")),
        },
        _ => Outcome::Unknown(format!("an odd transaction: {both:?}")),
    }
}
