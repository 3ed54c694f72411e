//! The outages in a history of operations. Programs and simulated clients are measured by the same rule.
//!
//! Each client is followed at each shard, so that the replies of a healthy shard do not hide the outage of another.

use std::collections::BTreeMap;

use squall_clock::{Mono, Nanos};
use squall_sim::{Action, OpId, Operation};

/// An operation that is served within this time was only slow, unless the one before it has failed.
pub const OUTAGE_MIN: Nanos = Nanos::from_secs(1);

/// A time in which a client asked a shard and was not served.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Outage {
    pub client: String,
    /// The shard, where there are several.
    pub shard: Option<String>,
    pub from: Mono,
    pub to: Mono,
    /// The operations that the client sent to the shard meanwhile.
    pub operations: Vec<OpId>,
    /// An operation has failed, and the shard has never served the client again.
    pub is_unended: bool,
}

impl Outage {
    pub fn length(&self) -> Nanos {
        self.to.since(self.from)
    }
}

/// The outages of a history.
#[derive(Clone, Debug, Default)]
pub struct Outages {
    /// The longest wait to be served. In a healthy run that is the slowest operation.
    pub longest: Option<Outage>,
    /// The length of each wait in which an operation has failed, or that has lasted [`OUTAGE_MIN`].
    pub lengths: Vec<Nanos>,
}

/// The operations that a client has sent to a shard since that shard last served it.
struct Wait<'a> {
    operations: Vec<&'a Operation>,
    /// When another shard first served the client after the last of these operations.
    served_elsewhere: Option<Mono>,
}

impl Outages {
    /// Follows each wait, from the start of an operation until its client was served by the same shard. After operations
    /// that were not served, it counts from the first of them. A client that pauses, or holds a lock, misses nothing.
    ///
    /// If a client is never served again, `gave_up_at` gets its last operation and tells when its outage ended.
    pub fn of<'a, Shard: Ord + Copy>(
        history: impl Iterator<Item = &'a Operation>,
        mut shard_of: impl FnMut(&'a Operation) -> Shard,
        gave_up_at: impl Fn(&Operation) -> Mono,
    ) -> Outages {
        let mut waits: BTreeMap<&str, BTreeMap<Shard, Wait<'_>>> = BTreeMap::new();
        let mut outages = Outages::default();
        for operation in history {
            let of_client = waits.entry(&operation.client).or_default();
            let shard = shard_of(operation);
            let Some(served) = operation.completed.filter(|_| operation.is_served()) else {
                let wait =
                    of_client.entry(shard).or_insert(Wait { operations: Vec::new(), served_elsewhere: None });
                wait.operations.push(operation);
                wait.served_elsewhere = None;
                continue;
            };
            match of_client.remove(&shard) {
                Some(mut wait) => {
                    // A client that has turned to other shards may return long after this one has recovered. That
                    // interval is no outage, but the time that the shard then takes to answer is.
                    let latency = served.since(operation.invoked);
                    let to =
                        wait.served_elsewhere.map_or(served, |elsewhere| served.min(elsewhere + latency));
                    wait.operations.push(operation);
                    outages.add(&wait.operations, to);
                }
                None if !waits_for_elements(operation) => outages.add(&[operation], served),
                None => {}
            }
            for wait in of_client.values_mut() {
                wait.served_elsewhere.get_or_insert(served);
            }
        }
        for wait in waits.into_values().flat_map(BTreeMap::into_values) {
            let last = wait.operations[wait.operations.len() - 1];
            let to = match (wait.served_elsewhere, last.completed) {
                (Some(elsewhere), Some(failed)) => elsewhere.max(failed),
                _ => gave_up_at(last),
            };
            outages.add(&wait.operations, to);
        }
        outages
    }

    /// Adds the wait that begins with the first of these operations. Of equal waits, the first counts as the longest.
    fn add(&mut self, operations: &[&Operation], to: Mono) {
        let (first, last) = (operations[0], operations[operations.len() - 1]);
        let length = to.since(first.invoked);
        // A request that was merely still on its way at the end has not failed.
        let has_failed = operations.iter().any(|it| it.completed.is_some() && !it.is_served());
        if has_failed || length >= OUTAGE_MIN {
            self.lengths.push(length);
        }
        if self.longest.as_ref().is_none_or(|longest| length > longest.length()) {
            self.longest = Some(Outage {
                client: first.client.clone(),
                shard: None,
                from: first.invoked,
                to: first.invoked + length,
                operations: operations.iter().map(|operation| operation.id).collect(),
                is_unended: has_failed && !last.is_served(),
            });
        }
    }
}

/// Whether the operation takes as long as a queue or stream is empty, which tells nothing about the server.
pub fn waits_for_elements(operation: &Operation) -> bool {
    matches!(operation.action, Action::Pop | Action::Claim)
}
