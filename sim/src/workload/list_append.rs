//! The workload `list-append`: transactions that append unique numbers to lists, and read whole lists.
//!
//! Each key of the workload is a hash tag with a few lists, so that a transaction stays within one slot of a cluster.
//! Lists are retired after some dozens of transactions. Otherwise each read would be longer than the one before.

use rand_chacha::ChaCha8Rng;
use squall_resp::Value;

use super::Workload;
use super::requests::{Request, words};
use super::values::{encode_value, leading_number};
use crate::history::{Action, Answer, ListAccess, OpId, Outcome};
use crate::random::{below, chance};

const ACCESSES_MAX: u64 = 4;
/// The number of lists of one hash tag that are in use at a time.
const LISTS_IN_USE: u64 = 4;
/// After this many transactions of a hash tag, a new list takes the place of its oldest one.
const TRANSACTIONS_PER_NEW_LIST: u64 = 16;
/// An element is the number of its operation times this, plus its position in the transaction. So 1232 is the third
/// access of operation 123.
const ELEMENTS_PER_OPERATION: u64 = 10;

/// Draws the accesses of the operation `id`, which follows `earlier` transactions on the hash tag `key`.
pub(super) fn draw(
    rng: &mut ChaCha8Rng,
    action: Action,
    key: &str,
    id: OpId,
    earlier: u64,
) -> Vec<ListAccess> {
    let count = 1 + below(rng, ACCESSES_MAX);
    // An operation that counts as a write has to append at least once.
    let certain_append = below(rng, count);
    let oldest_list = earlier / TRANSACTIONS_PER_NEW_LIST;
    let access = |position| {
        let list = list_name(key, oldest_list + below(rng, LISTS_IN_USE));
        if action != Action::Read && (position == certain_append || chance(rng, 1.0 / 3.0)) {
            ListAccess::Append { list, element: id.0 * ELEMENTS_PER_OPERATION + position }
        } else {
            ListAccess::Read { list, elements: None }
        }
    };
    (0..count).map(access).collect()
}

/// The name of a list, which is in the slot of `key`.
fn list_name(key: &str, number: u64) -> String {
    if key.contains('{') { format!("{key}:{number}") } else { format!("{{{key}}}:{number}") }
}

/// The commands of a transaction, from MULTI to EXEC.
pub(super) fn requests(
    accesses: &[ListAccess],
    workload: &Workload,
    letters: &mut ChaCha8Rng,
) -> Vec<Request> {
    let mut requests = vec![words(&["MULTI"])];
    for access in accesses {
        requests.push(match access {
            ListAccess::Append { list, element } => {
                let mut request = words(&["RPUSH", list]);
                request.push(encode_value(*element, workload, letters));
                request
            }
            ListAccess::Read { list, .. } => words(&["LRANGE", list, "0", "-1"]),
        });
    }
    requests.push(words(&["EXEC"]));
    requests
}

/// Whether a server has refused MULTI, and has then run the appends one by one. The error of EXEC does not mean then that
/// nothing was applied.
pub(super) fn ran_without_multi(replies: &[Value]) -> bool {
    replies.iter().any(|reply| matches!(reply, Value::Integer(_)))
}

/// Interprets the reply of EXEC, and fills in what the reads have returned.
pub(super) fn interpret(accesses: &mut [ListAccess], reply: &Value) -> Outcome {
    let odd = || Outcome::Unknown(format!("an odd transaction: {reply:?}"));
    let Value::Array(results) = reply else { return odd() };
    if results.len() != accesses.len() {
        return odd();
    }
    for (access, result) in accesses.iter_mut().zip(results) {
        match (access, result) {
            (ListAccess::Append { .. }, Value::Integer(_)) => {}
            (ListAccess::Read { elements, .. }, Value::Array(values)) => {
                *elements = Some(values.iter().map(element_number).collect());
            }
            (_, Value::Error(reason)) => return Outcome::Unknown(reason.clone()),
            _ => return odd(),
        }
    }
    Outcome::Done(Answer::Acknowledged)
}

/// The number in an element. Anything else becomes 0, which no transaction appends.
fn element_number(value: &Value) -> u64 {
    match value {
        Value::Bulk(text) => leading_number(text).unwrap_or(0),
        _ => 0,
    }
}
