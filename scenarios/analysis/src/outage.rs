//! The longest outage in a history of operations. Programs and simulated clients are measured by the same rule.

use std::collections::BTreeMap;

use squall_clock::{Mono, Nanos};
use squall_sim::{Action, OpId, Operation};

/// A time in which a client asked and was not served.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Outage {
    pub client: String,
    pub from: Mono,
    pub to: Mono,
}

impl Outage {
    pub fn length(&self) -> Nanos {
        self.to.since(self.from)
    }

    /// The operations that the client began meanwhile.
    pub fn operations(&self, history: &[Operation]) -> Vec<OpId> {
        let during = |operation: &&Operation| {
            operation.client == self.client && (self.from..self.to).contains(&operation.invoked)
        };
        history.iter().filter(during).map(|operation| operation.id).collect()
    }
}

/// The longest time from the start of an operation until its client was served. After operations that were not served,
/// it counts from the first of them. A client that pauses, or holds a lock, misses nothing.
///
/// If a client is never served again, `gave_up_at` gets its last operation and tells when its outage ended.
pub fn longest_outage<'a>(
    history: impl Iterator<Item = &'a Operation>,
    gave_up_at: impl Fn(&Operation) -> Mono,
) -> Option<Outage> {
    // For each client that is not being served: since when, and its latest operation.
    let mut waiting: BTreeMap<&str, (Mono, &Operation)> = BTreeMap::new();
    let mut outages = Vec::new();
    for operation in history {
        let client = operation.client.as_str();
        let unserved_since = waiting.remove(client).map(|(since, _)| since);
        let from = unserved_since.unwrap_or(operation.invoked);
        match operation.completed.filter(|_| operation.is_served()) {
            Some(to) if unserved_since.is_some() || !waits_for_elements(operation) => {
                outages.push((client, from, to));
            }
            Some(_) => {}
            None => drop(waiting.insert(client, (from, operation))),
        }
    }
    outages
        .extend(waiting.into_iter().map(|(client, (from, last))| (client, from, gave_up_at(last).max(from))));
    // `max_by_key` returns the last of equal outages, so the reversal makes it the first.
    let longest = outages.into_iter().rev().max_by_key(|(_, from, to)| to.since(*from));
    longest.map(|(client, from, to)| Outage { client: client.to_owned(), from, to })
}

/// Whether the operation takes as long as a queue or stream is empty, which tells nothing about the server.
pub fn waits_for_elements(operation: &Operation) -> bool {
    matches!(operation.action, Action::Pop | Action::Claim)
}
