//! Keeps a server's lineage in step with its history: adds an entry for each new replication id, notes the writes, and
//! takes over the lineage of a primary.

use squall_clock::{Now, UnixMs};
use squall_replication::{Position, ReplId};

use crate::files::Replacement;
use crate::lineage::Lineage;
use crate::plain::Plain;
use crate::situation::{Situation, Stream};

/// How many entries of a discarded lineage are kept for this server's own replicas.
const GIVEN_UP_ENTRIES_MAX: usize = 8;

#[derive(Clone, Default)]
pub(crate) struct Tracker {
    /// `None` at a replica that has no data yet. The end of its current entry may be outdated, so readers call
    /// [`Tracker::lineage`].
    lineage: Option<Lineage>,
    /// While no offset is counted: the number of changes at which the current entry began.
    uncounted_since: Option<u64>,
    /// Whether the lineage has changed since it was last given to the append-only file.
    is_unlogged: bool,
    /// The end of the lineage that this server has discarded in its last sync.
    pub given_up: Option<Lineage>,
}

impl Tracker {
    fn lineage(&self, stream: Stream) -> Option<Lineage> {
        let mut lineage = self.lineage.clone()?;
        let current = lineage.current_mut();
        match self.uncounted_since {
            Some(_) if stream.is_following => {}
            Some(since) => {
                current.end = stream.changes.saturating_sub(since);
                current.last_write = (current.end > 0).then_some(current.end);
            }
            None => {
                current.end = stream.next_offset;
                if current.end > stream.offset {
                    current.last_write = Some(current.end);
                }
            }
        }
        Some(lineage)
    }

    /// Takes the lineage of the files. A file without a usable position leaves the server under an id of its own, whose
    /// offset starts anew.
    pub fn load(&mut self, lineage: Lineage, stream: Stream, now: Now) {
        self.lineage = Some(lineage);
        self.continue_in(stream, now);
    }

    /// Fixes the end of the current entry, because the role changes. A primary that has never had a replica knows its
    /// writes only from the number of changes, which a replica no longer consults. It would seem to have nothing to
    /// lose, and so give up its data for any other.
    pub fn close(&mut self, stream: Stream) {
        self.lineage = self.lineage(stream);
    }

    /// Makes the replication id the current entry, and leaves the end of the previous one as it is.
    fn continue_in(&mut self, stream: Stream, now: Now) {
        let Some(lineage) = &mut self.lineage else { return };
        lineage.continue_as(stream.id, now.unix_ms());
        self.uncounted_since = (!stream.is_counted).then_some(stream.changes);
        self.is_unlogged = true;
    }

    fn is_behind(&self, stream: Stream) -> bool {
        self.lineage.as_ref().is_some_and(|lineage| lineage.current().id != stream.id)
    }

    /// Adds the entry under which this server leads. If it has never had data, its lineage begins with `dataset`.
    pub fn begin_leading(&mut self, server: &Situation<'_>, dataset: Option<ReplId>) {
        if self.lineage.is_none() {
            self.lineage = dataset.map(|dataset| Lineage::new(dataset, server.now.unix_ms()));
        }
        if self.is_behind(server.stream) {
            self.continue_in(server.stream, server.now);
        }
    }

    /// Notes that this server leads with the data, whose ids all later servers will know.
    pub fn note_leading(&mut self) {
        if let Some(lineage) = self.lineage.as_mut().filter(|lineage| lineage.current().is_foreign) {
            lineage.current_mut().is_foreign = false;
            self.is_unlogged = true;
        }
    }

    /// Makes the current entry that of a decision, and returns its epoch, which is the current time unless it is given.
    pub fn begin_epoch(&mut self, epoch: Option<UnixMs>, now: Now) -> Option<UnixMs> {
        let lineage = self.lineage.as_mut()?;
        let epoch = epoch.unwrap_or_else(|| lineage.next_epoch(now.unix_ms()));
        lineage.current_mut().epoch = Some(epoch);
        self.is_unlogged = true;
        Some(epoch)
    }

    /// Takes over the primary's lineage after a full sync or a rewind to `position`. If writes or a decision have been
    /// discarded, returns the positions at which they begin.
    pub fn adopt(
        &mut self,
        sync: Replacement,
        position: Position,
        is_ordered: bool,
        now: Now,
    ) -> Vec<Position> {
        // A dataset that has made room is still in the files.
        let own = if sync.has_made_room { self.given_up.clone() } else { self.lineage(sync.earlier) };
        let ends_there = |theirs: &Lineage| {
            theirs.current().id == position.id && theirs.current().end == position.offset.0
        };
        let is_exact = sync.lineage.as_ref().is_some_and(ends_there);
        let mut lineage = sync.lineage.unwrap_or_else(|| {
            // Redis names no dataset, so its first replication id becomes the dataset id. That stays through its
            // restarts, until somebody names another primary.
            let kept = own.as_ref().filter(|_| !is_ordered).map(|own| own.first().id);
            let mut lineage = Lineage::new(sync.dataset.or(kept).unwrap_or(position.id), UnixMs(0));
            lineage.current_mut().is_foreign = sync.dataset.is_none();
            lineage
        });
        lineage.continue_as(position.id, now.unix_ms());
        if !is_exact {
            // Redis, or a report from before the sync, does not tell where the last write is.
            lineage.current_mut().end = position.offset.0;
            lineage.current_mut().last_write = Some(position.offset.0);
        }
        let discarded = own.filter(|own| !lineage.covers(own) || own.compare_decisions(&lineage).is_gt());
        let abandoned = discarded.as_ref().map_or(Vec::new(), |own| own.parts_missing_in(&lineage));
        if let Some(discarded) = discarded {
            self.given_up = Some(discarded.tail(GIVEN_UP_ENTRIES_MAX));
        }
        self.lineage = Some(lineage);
        self.uncounted_since = None;
        self.is_unlogged = true;
        abandoned
    }
}

impl Plain {
    /// This server's lineage, including the writes that are about to enter the stream.
    pub fn lineage(&self, stream: Stream) -> Option<Lineage> {
        self.tracker.lineage(stream)
    }

    /// The dataset id, as the lineage has it.
    pub fn dataset(&self) -> Option<ReplId> {
        self.tracker.lineage.as_ref().map(|lineage| lineage.first().id)
    }

    /// Adds an entry if the replication id has changed without a change of role. The offset must not have moved since.
    pub fn history_renamed(&mut self, stream: Stream, now: Now) {
        if self.tracker.is_behind(stream) {
            self.tracker.close(stream);
            self.tracker.continue_in(stream, now);
        }
    }

    /// Notes that the stream up to this offset ends with a write.
    #[inline]
    pub fn note_write(&mut self, offset: u64) {
        if let Some(lineage) = &mut self.tracker.lineage
            && self.tracker.uncounted_since.is_none()
        {
            lineage.current_mut().last_write = Some(offset);
        }
    }

    /// Takes over the lineage of a primary that continues this server's history. The primary may have
    /// writes that this server has yet to apply.
    pub fn history_continued(&mut self, theirs: Option<Lineage>, stream: Stream, now: Now) {
        self.history_renamed(stream, now);
        let is_same = |theirs: &Lineage| self.tracker.lineage.is_some() && theirs.current().id == stream.id;
        let Some(mut theirs) = theirs.filter(is_same) else { return };
        let current = theirs.current_mut();
        current.last_write = current.last_write.map(|offset| offset.min(stream.offset));
        self.tracker.lineage = Some(theirs);
        self.tracker.is_unlogged = true;
    }

    /// Forgets the lineage, because the dataset has been deleted to make room for the primary's.
    pub fn dataset_dropped(&mut self, stream: Stream) {
        let given_up = self.lineage(stream).map(|lineage| lineage.tail(GIVEN_UP_ENTRIES_MAX));
        self.tracker = Tracker { given_up, ..Tracker::default() };
    }

    /// Whether the lineage has changed since the last call, so that the append-only file needs it.
    #[inline]
    pub fn take_changed_lineage(&mut self) -> bool {
        std::mem::take(&mut self.tracker.is_unlogged)
    }

    /// Whether the data has passed through a history that this server has led.
    pub fn has_led_this_data(&self) -> bool {
        let has_led =
            |lineage: &Lineage| self.decisions.past.led.iter().any(|id| lineage.find(*id).is_some());
        self.tracker.lineage.as_ref().is_some_and(has_led)
    }
}
