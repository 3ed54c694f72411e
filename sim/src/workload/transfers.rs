//! The workload `transfers`: a ledger whose accounts are the keys of the workload, wherever they lie.
//!
//! A write moves an amount from one account to another in one transaction, and a read gets all balances with one MGET.
//! Accounts begin empty and may be overdrawn. So the credits always equal the debts, however many transfers are lost or
//! repeated, unless half of one is seen.

use rand_chacha::ChaCha8Rng;
use squall_resp::Value;

use super::requests::{Request, words};
use crate::history::{Action, Answer, Outcome};
use crate::random::below;

/// With many different amounts, the halves of two transfers seldom cancel each other out.
const AMOUNT_MAX: u64 = 1_000;

pub(super) fn requests(
    rng: &mut ChaCha8Rng,
    action: Action,
    payer: &str,
    accounts: &[String],
) -> Vec<Request> {
    if action == Action::Read {
        return vec![words(&Vec::from_iter(["MGET"].into_iter().chain(accounts.iter().map(String::as_str))))];
    }
    let others = Vec::from_iter(accounts.iter().filter(|account| *account != payer));
    // A ledger of one account can only pay itself.
    let payee =
        others.get(below(rng, others.len().max(1) as u64) as usize).map_or(payer, |other| other.as_str());
    let amount = (1 + below(rng, AMOUNT_MAX)).to_string();
    vec![
        words(&["MULTI"]),
        words(&["DECRBY", payer, &amount]),
        words(&["INCRBY", payee, &amount]),
        words(&["EXEC"]),
    ]
}

/// The outcome of the MGET or the EXEC that has returned these replies.
pub(super) fn outcome(action: Action, replies: &[Value]) -> Outcome {
    let answer = match (action, replies) {
        (Action::Read, balances) => audit_ledger(balances),
        (_, [Value::Integer(_), Value::Integer(_)]) => Some(Answer::Acknowledged),
        _ => None,
    };
    answer.map_or_else(|| Outcome::Unknown(format!("an odd transaction: {replies:?}")), Outcome::Done)
}

/// Judges the balances of all accounts of `transfers`, as GET returns them. The answer is `Torn` with the credits and the
/// debts if these differ, and `None` if a reply is no balance.
pub fn audit_ledger(balances: &[Value]) -> Option<Answer> {
    let (mut credits, mut debts) = (0_i64, 0_i64);
    for balance in balances {
        let balance: i64 = match balance {
            Value::Null => 0,
            Value::Bulk(text) => std::str::from_utf8(text).ok()?.parse().ok()?,
            _ => return None,
        };
        credits = credits.checked_add(balance.max(0))?;
        debts = debts.checked_sub(balance.min(0))?;
    }
    Some(if credits == debts { Answer::Acknowledged } else { Answer::Torn(credits, debts) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_a_transfer_leaves_the_credits_and_the_debts_apart() {
        let balances = |texts: [&'static str; 2]| {
            [Value::Bulk(texts[0].into()), Value::Null, Value::Bulk(texts[1].into())]
        };
        assert_eq!(audit_ledger(&balances(["-7", "7"])), Some(Answer::Acknowledged));
        assert_eq!(audit_ledger(&balances(["-9", "7"])), Some(Answer::Torn(7, 9)));
        assert_eq!(audit_ledger(&balances(["-7", "seven"])), None);
    }
}
