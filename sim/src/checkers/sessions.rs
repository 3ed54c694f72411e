//! Session guarantees of one client on one register: later reads return no older values (monotonic reads), and reads
//! return the client's own writes (read your writes). A single node and a primary provide both. Reads from replicas
//! violate them within the replication lag, and these measures show how often.
//!
//! A value is older than another one only if its write was acknowledged before the other write began. Concurrent
//! writes may be in either order, and a write of unknown outcome, or one sent again, may have been applied at any
//! time.

use std::collections::BTreeMap;

use squall_clock::Mono;

use crate::history::{Action, Answer, OpId, Operation, Outcome};

/// Violations of session guarantees.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SessionViolations {
    /// Reads that returned an older value than an earlier read of the same client.
    pub non_monotonic: Vec<OpId>,
    /// Reads that returned an older value than the same client had written.
    pub missing_own_write: Vec<OpId>,
}

/// The interval in which a write took effect, as far as it is known.
#[derive(Clone, Copy)]
struct WriteInterval {
    began: Mono,
    acknowledged: Option<Mono>,
}

/// Checks monotonic reads and read your writes for all clients.
pub fn check_sessions(history: &[Operation]) -> SessionViolations {
    let mut found = SessionViolations::default();
    let mut last_read: BTreeMap<(&str, &str), WriteInterval> = BTreeMap::new();
    let mut last_write: BTreeMap<(&str, &str), WriteInterval> = BTreeMap::new();
    // A session runs one operation at a time, so the order of the starts is its order. If a client has several
    // sessions, the caller has to give each a client name of its own.
    for operation in history {
        let session = (operation.client.as_str(), operation.key.as_str());
        match (operation.action, &operation.outcome) {
            (Action::Write, Outcome::Done(_)) => {
                last_write.insert(session, written(operation));
            }
            (Action::Read, Outcome::Done(Answer::Value(value))) => {
                let seen = match value {
                    // A missing key counts as a value that was written before all others.
                    None => Some(WriteInterval { began: Mono(0), acknowledged: Some(Mono(0)) }),
                    Some(number) => write_of(history, *number).map(written),
                };
                // A value that nobody has written has no age. The check of linearizability reports it.
                let Some(seen) = seen else { continue };
                if last_read.get(&session).is_some_and(|before| is_older(seen, *before)) {
                    found.non_monotonic.push(operation.id);
                }
                if last_write.get(&session).is_some_and(|own| is_older(seen, *own)) {
                    found.missing_own_write.push(operation.id);
                }
                last_read.insert(session, seen);
            }
            _ => {}
        }
    }
    found
}

fn is_older(value: WriteInterval, than: WriteInterval) -> bool {
    value.acknowledged.is_some_and(|acknowledged| acknowledged < than.began)
}

/// The write of a value. Each write stores its own number, and operations are numbered from 1.
fn write_of(history: &[Operation], number: u64) -> Option<&Operation> {
    history.get(usize::try_from(number).ok()?.checked_sub(1)?)
}

fn written(operation: &Operation) -> WriteInterval {
    let acknowledged = operation.completed.filter(|_| operation.is_acknowledged() && operation.sends == 1);
    WriteInterval { began: operation.invoked, acknowledged }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::test_histories::{ACKNOWLEDGED, history, read, unknown};

    #[test]
    fn violations_of_both_session_guarantees_are_found() {
        let history = history(&[
            (10, 20, Action::Write, ACKNOWLEDGED),
            (30, 40, Action::Read, read(1)),
            (50, 60, Action::Write, ACKNOWLEDGED),
            (70, 80, Action::Read, read(1)),
            (90, 95, Action::Read, read(3)),
            (96, 99, Action::Read, read(0)),
        ]);
        let found = check_sessions(&history);
        assert_eq!(
            found.missing_own_write,
            [OpId(4), OpId(6)],
            "each came after the client's own second write"
        );
        assert_eq!(found.non_monotonic, [OpId(6)]);
    }

    #[test]
    fn concurrent_and_unknown_writes_cause_no_violation() {
        let history = history(&[
            (10, 60, Action::Write, ACKNOWLEDGED),
            (20, 50, Action::Write, ACKNOWLEDGED),
            (70, 80, Action::Read, read(2)),
            (81, 82, Action::Read, read(1)),
            (83, 84, Action::Write, unknown()),
            (85, 86, Action::Read, read(1)),
        ]);
        assert_eq!(check_sessions(&history), SessionViolations::default());
    }
}
