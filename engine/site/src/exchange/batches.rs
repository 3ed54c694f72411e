//! Sending batches, and choosing the received ones that are applied next.
//!
//! A writer sends its own batches to each site. It also forwards those of every writer that the site does not
//! hear, because the site is cut off from that writer or because the writer is gone. Without forwarding:
//!
//! 1. fra's primary sends a batch to nyc, and fails before sgp or its own replica has it.
//! 2. nyc's later batches have that batch in their causal context.
//! 3. They wait for ever, at sgp and at fra's new primary.
//!
//! So forwarding is also how a new primary gets back what its site has lost.

use std::borrow::Cow;
use std::collections::VecDeque;

use super::{Action, Exchange, Peer};
use crate::ledger::{Batch, Fit, Ledger};
use crate::log::logged_size;
use crate::message::{Message, Protocol};
use crate::record::Record;
use crate::version_vector::VersionVector;

/// How many bytes of one writer's batches may be on their way to a site, or wait there. Each writer has its
/// own window. A shared one could fill up with waiting batches, and keep out those that they wait for.
const WINDOW_BYTES: u64 = 16 << 20;
/// How many bytes of one writer's batches are sent to a site in one turn, so that a reconnect does not pause
/// clients.
const SLICE_BYTES: usize = 1 << 20;

/// If putting late edits in order takes fewer steps than this, batches do not wait to form a run.
const ORDERING_STEPS_MIN: usize = 1_024;
const RUN_BYTES_PER_STEP: usize = 6;
/// A run is applied in one turn, so longer ones would make clients wait.
const RUN_BYTES_MAX: usize = 2 << 20;

/// The size that the next run of batches should have, after one whose late edits took `ordering_steps` to put
/// in order.
///
/// Late edits are put in order once for each run, and that passes all the edits after them. Doing it for
/// every batch would take quadratic time. If the runs grow with that work, it stays a fixed share of theirs,
/// so merging takes time in proportion to the writes.
pub fn run_bytes(ordering_steps: usize) -> usize {
    if ordering_steps < ORDERING_STEPS_MIN {
        0
    } else {
        (ordering_steps * RUN_BYTES_PER_STEP).min(RUN_BYTES_MAX)
    }
}

/// Lets received batches gather until they fill a run, but at most until the second tick. The first tick does
/// not end the wait, because it may already be overdue when a long run ends.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pace {
    /// The size of the next run, which shrinks with each tick.
    run_bytes: usize,
    /// How many bytes have yet to arrive before the next run.
    awaited_bytes: usize,
    has_ticked: bool,
}

impl Pace {
    pub fn arrived(&mut self, batch: &Batch) {
        self.awaited_bytes = self.awaited_bytes.saturating_sub(batch.bytes.len());
    }

    pub fn tick(&mut self) {
        self.run_bytes = self.run_bytes / 8 * 7;
        if std::mem::replace(&mut self.has_ticked, true) {
            self.awaited_bytes = 0;
        }
    }
}

impl Exchange {
    /// Sends each site a slice of the batches that it needs from this one. Returns true if more may be ready.
    pub fn send_batches(&mut self, ledger: Option<&Ledger>) -> bool {
        let Some(ledger) = self.shared(ledger) else { return false };
        self.update_fence(ledger);
        let leaving = if self.options.sends_only_safe { self.safe.as_ref() } else { Some(&ledger.seen) };
        let Some(mut leaving) = leaving.map(Cow::Borrowed) else { return false };
        if self.holds_batches() {
            // Batches that some other site already has may still be sent, since they will not be rebased.
            let mut delivered = VersionVector::default();
            self.peers.values().filter_map(Peer::connected).for_each(|status| delivered.unite(&status.seen));
            leaving.to_mut().intersect(&delivered);
        }
        let mut has_more = false;
        for peer in self.peers.values_mut().filter(|peer| peer.is_answering) {
            let Some(connection) = peer.dialed else { continue };
            let Some(status) = &peer.status else { continue };
            // A site without a dataset has nothing to apply batches to.
            for (writer, last) in leaving.iter().filter(|_| status.origin.is_some()) {
                // The test is for the peer's writer and not for its site: a new primary may lack batches of
                // its predecessors.
                let is_needed =
                    writer == self.writer || writer != status.writer && !status.hears.contains(&writer);
                let applied = status.seen.of(writer);
                let first = applied.max(peer.sent.of(writer)) + 1;
                if !is_needed || first > last {
                    continue;
                }
                // The window begins after what the peer has applied, or at the start of the log if batches
                // have been dropped while they were on their way.
                let oldest = applied.max(ledger.dropped.of(writer)) + 1;
                let Some((_, begin)) = ledger.logged(writer, oldest) else { continue };
                let mut sent_bytes = 0;
                for number in first..=last {
                    let batch = ledger.logged(writer, number).filter(|(_, end)| end - begin <= WINDOW_BYTES);
                    let Some((bytes, _)) = batch else { break };
                    if sent_bytes >= SLICE_BYTES {
                        has_more = true;
                        break;
                    }
                    sent_bytes += bytes.len();
                    self.actions.push_back(Action::Send(connection, Message::Batch(bytes.clone())));
                    peer.sent.raise(writer, number);
                }
            }
        }
        has_more
    }

    /// Closes the connections over which far more than a window of batches is waiting.
    ///
    /// A sender's window moves on when its log drops batches, even while nothing is applied here. So the
    /// window alone does not bound the memory of waiting batches. Over a new connection, the sender sends
    /// only what directly follows this site's batches.
    pub(super) fn close_overrun_connections(&mut self) {
        // The first batch does not count, since a single batch may be larger than a window.
        let is_overrun = |batches: &VecDeque<Batch>| {
            batches.iter().skip(1).map(|batch| logged_size(&batch.bytes)).sum::<u64>() > 2 * WINDOW_BYTES
        };
        let overrun = self.peers.values().filter(|peer| peer.waiting.values().any(is_overrun));
        for connection in overrun.filter_map(|peer| peer.accepted).collect::<Vec<_>>() {
            self.close(connection);
        }
    }

    /// Notes how many steps the last record took to put late edits in order, which sets the size of the next
    /// run.
    pub fn ordered(&mut self, steps: usize) {
        let run_bytes = run_bytes(steps);
        if run_bytes > 0 {
            let mut waiting = self.peers.values().flat_map(|peer| peer.waiting.values().flatten());
            let awaited = waiting.try_fold(run_bytes, |left, batch| left.checked_sub(batch.bytes.len()));
            self.pace = Pace { run_bytes, awaited_bytes: awaited.unwrap_or(0), has_ticked: false };
        }
    }

    /// Takes the next received batch, or run of batches, whose causal context has been applied.
    pub(super) fn next_batches(&mut self, ledger: &Ledger) -> Option<Record> {
        // Runs came with the third protocol.
        let pace = if ledger.protocol >= Protocol::Third { self.pace } else { Pace::default() };
        // A site that rebases takes no batches. It would rebase them along with its own, while their authors
        // keep them as they are.
        if self.rebases() || pace.awaited_bytes > 0 {
            return None;
        }
        for peer in self.peers.values_mut() {
            for batches in peer.waiting.values_mut() {
                while let Some(batch) = batches.front() {
                    match ledger.fit(batch) {
                        Fit::Known => drop(batches.pop_front()),
                        Fit::Next => return take_run(batches, ledger, pace.run_bytes),
                        Fit::Early => break,
                        Fit::Late => {
                            // Only a full sync can bring this batch here. See `needs_full_sync_from`.
                            peer.has_late_batch = true;
                            break;
                        }
                    }
                }
            }
            peer.waiting.retain(|_, batches| !batches.is_empty());
        }
        None
    }

    /// How many other sites have said that they have these batches.
    pub fn sites_with(&self, seen: &VersionVector) -> usize {
        let statuses = self.peers.values().filter_map(|peer| peer.status.as_ref());
        statuses.filter(|status| status.origin.is_some() && status.seen.covers(seen)).count()
    }
}

/// Takes the first batch, which has to be the next of its writer. With it go up to about `bytes` of the
/// following ones, as long as they depend on nothing but the ledger's batches and each other.
fn take_run(batches: &mut VecDeque<Batch>, ledger: &Ledger, bytes: usize) -> Option<Record> {
    let first = batches.pop_front()?;
    if first.bytes.len() >= bytes {
        return Some(Record::Batch(first));
    }
    let writer = first.version.writer;
    let mut seen = ledger.seen.clone();
    let mut taken = 0;
    let mut run = Vec::new();
    let mut next = Some(first);
    while let Some(batch) = next {
        seen.raise(writer, batch.version.number);
        taken += batch.bytes.len();
        run.push(batch);
        next = batches.pop_front_if(|it| {
            taken < bytes && it.version.number == seen.of(writer) + 1 && seen.covers(&it.learned)
        });
    }
    Some(Record::Run(run))
}

#[cfg(test)]
mod tests {
    use super::Pace;

    #[test]
    fn batches_gather_for_a_whole_tick_after_a_run() {
        let mut pace = Pace { run_bytes: 8_000, awaited_bytes: 8_000, has_ticked: false };
        let awaited = [(); 2].map(|()| {
            pace.tick();
            pace.awaited_bytes
        });
        assert_eq!(awaited, [8_000, 0]);
    }
}
