//! Batches on their way. A writer sends its own to each site. It also sends those of every writer that the site does not
//! hear: a site that is cut off from that one, or a primary that is gone. So a new primary gets back what its site has
//! lost.

use std::borrow::Cow;
use std::collections::VecDeque;

use super::{Action, Exchange, Peer};
use crate::ledger::{Batch, Fit, Ledger};
use crate::log::logged_size;
use crate::message::{Message, Protocol};
use crate::record::Record;
use crate::version_vector::VersionVector;

/// How much of one writer may be on its way to a site, or wait there. Each writer has its own window, so that batches
/// which wait never keep their causes out.
const WINDOW_BYTES: u64 = 16 << 20;
/// How much is sent at a time.
const SLICE_BYTES: usize = 1 << 20;

/// Putting late edits in order is worth no wait if it takes fewer steps.
const ORDERING_STEPS_MIN: usize = 1_024;
const RUN_BYTES_PER_STEP: usize = 6;
/// Longer runs would make clients wait.
const RUN_BYTES_MAX: usize = 2 << 20;

/// How long the next run of batches should be after one whose late edits took so many steps to put in order. That work is
/// then a fixed share of the run's, so merging takes time in proportion to the writes.
pub fn run_bytes(ordering_steps: usize) -> usize {
    if ordering_steps < ORDERING_STEPS_MIN {
        0
    } else {
        (ordering_steps * RUN_BYTES_PER_STEP).min(RUN_BYTES_MAX)
    }
}

/// Lets batches gather for a run, up to the second tick. The first may be overdue when a long run ends.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pace {
    run_bytes: usize,
    /// What has yet to arrive before the next run.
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
    /// True if more may be ready.
    pub fn send_batches(&mut self, ledger: Option<&Ledger>) -> bool {
        let Some(ledger) = self.shared(ledger) else { return false };
        self.update_fence(ledger);
        let leaving = if self.options.sends_only_safe { self.safe.as_ref() } else { Some(&ledger.seen) };
        let Some(mut leaving) = leaving.map(Cow::Borrowed) else { return false };
        if self.holds_batches() {
            // What another site has will not be rebased.
            let mut delivered = VersionVector::default();
            self.peers.values().filter_map(Peer::connected).for_each(|status| delivered.unite(&status.seen));
            leaving.to_mut().intersect(&delivered);
        }
        let mut has_more = false;
        for peer in self.peers.values_mut().filter(|peer| peer.is_answering) {
            let Some(connection) = peer.dialed else { continue };
            let Some(status) = &peer.status else { continue };
            for (writer, last) in leaving.iter().filter(|_| status.origin.is_some()) {
                let is_needed =
                    writer == self.writer || writer != status.writer && !status.hears.contains(&writer);
                let applied = status.seen.of(writer);
                let first = applied.max(peer.sent.of(writer)) + 1;
                if !is_needed || first > last {
                    continue;
                }
                // Batches that are on their way may have left the log.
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

    /// A sender's window moves on with its log, also while nothing is applied here. Over a new connection it sends only what
    /// follows on this site's batches.
    pub(super) fn close_overrun_connections(&mut self) {
        let is_overrun = |batches: &VecDeque<Batch>| {
            batches.iter().skip(1).map(|batch| logged_size(&batch.bytes)).sum::<u64>() > 2 * WINDOW_BYTES
        };
        let overrun = self.peers.values().filter(|peer| peer.waiting.values().any(is_overrun));
        for connection in overrun.filter_map(|peer| peer.accepted).collect::<Vec<_>>() {
            self.close(connection);
        }
    }

    /// The last record has taken so many steps to put late edits in order.
    pub fn ordered(&mut self, steps: usize) {
        let run_bytes = run_bytes(steps);
        if run_bytes > 0 {
            let mut waiting = self.peers.values().flat_map(|peer| peer.waiting.values().flatten());
            let awaited = waiting.try_fold(run_bytes, |left, batch| left.checked_sub(batch.bytes.len()));
            self.pace = Pace { run_bytes, awaited_bytes: awaited.unwrap_or(0), has_ticked: false };
        }
    }

    /// Batches whose causes are here. A site that rebases takes none: it would write them again, and their authors not.
    pub(super) fn next_batches(&mut self, ledger: &Ledger) -> Option<Record> {
        let pace = if ledger.protocol >= Protocol::Third { self.pace } else { Pace::default() };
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

/// The first batch, which is the next of its writer, and up to about `bytes` of those that need nothing but it.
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
