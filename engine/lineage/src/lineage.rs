//! The list of replication ids that a dataset has passed through, and its form in files and messages.
//!
//! ```text
//! <id>:<end>:<last write, or ->:<beginning>:<epoch, or ->[:foreign],<the next entry>,...
//! ```
//!
//! A stored epoch may end in `s`, which means nothing.

use std::cmp::Ordering;
use std::fmt;

use squall_clock::UnixMs;
use squall_replication::{Position, ReplId, ReplOffset};

use crate::generation::Generation;

/// The most entries of a lineage. It has to fit into one line of the handshake.
const ENTRIES_MAX: usize = 64;

/// The ids of a dataset, oldest first. There is at least one, and the first is the dataset id.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Lineage {
    entries: Vec<Entry>,
}

/// What has happened under one replication id.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Entry {
    pub id: ReplId,
    /// The offset up to which the data contains this id's stream. A primary counts no offset until its first
    /// replica attaches, so for such an id this is the number of changes instead.
    pub end: u64,
    /// The offset after the last write. The stream goes on beyond it with PINGs and messages, whose loss is none.
    pub last_write: Option<u64>,
    pub began: UnixMs,
    /// The time of the latest decision. `None` if there was none, or if Redis or an earlier release has made it.
    pub epoch: Option<UnixMs>,
    /// The data has come from a server that names no dataset, such as Redis, and no Squall has led with it since.
    /// The ids then prove nothing, because Redis forgets its own in a restart from an append-only file.
    pub is_foreign: bool,
}

impl Lineage {
    /// The lineage of a dataset to which nothing has been written.
    pub fn new(id: ReplId, began: UnixMs) -> Lineage {
        Lineage {
            entries: vec![Entry { id, end: 0, last_write: None, began, epoch: None, is_foreign: false }],
        }
    }

    pub fn first(&self) -> &Entry {
        &self.entries[0]
    }

    pub fn current(&self) -> &Entry {
        self.entries.last().expect("a lineage has an entry")
    }

    pub fn current_mut(&mut self) -> &mut Entry {
        self.entries.last_mut().expect("a lineage has an entry")
    }

    pub fn find(&self, id: ReplId) -> Option<&Entry> {
        self.entries.iter().find(|entry| entry.id == id)
    }

    /// Continues under `id`, unless that is the current id. If the digits of the id show a decision, its time
    /// is unknown until the caller sets the epoch.
    pub fn continue_as(&mut self, id: ReplId, began: UnixMs) {
        let current = *self.current();
        if current.id == id {
            return;
        }
        let epoch = current.epoch.filter(|_| rank_of(current.id) == rank_of(id));
        self.entries.push(Entry {
            id,
            end: 0,
            last_write: None,
            began,
            epoch,
            is_foreign: current.is_foreign,
        });
        if self.entries.len() > ENTRIES_MAX {
            self.drop_an_entry();
        }
    }

    /// Drops the oldest entry without writes, so that a server in a crash loop forgets nothing of value.
    /// Failing that, it drops the oldest after the first.
    fn drop_an_entry(&mut self) {
        let mut older = 1..ENTRIES_MAX - 8;
        let index = older.find(|index| self.entries[*index].last_write.is_none()).unwrap_or(1);
        self.entries.remove(index);
    }

    /// The epoch of a decision that is made now. It is later than the current one, whatever the clock says.
    pub fn next_epoch(&self, now: UnixMs) -> UnixMs {
        let latest = self.entries.iter().filter_map(|entry| entry.epoch).max().unwrap_or_default();
        now.max(UnixMs(latest.0.saturating_add(1)))
    }

    /// The position after the last write.
    pub fn last_write(&self) -> Option<Position> {
        let position = |entry: &Entry| Some(Position { id: entry.id, offset: ReplOffset(entry.last_write?) });
        self.entries.iter().rev().find_map(position)
    }

    /// Whether this lineage has all writes of `other`. Any id of `other` after its last write proves that too, which
    /// matters if this lineage is shortened, or begins with the file of an earlier release.
    pub fn covers(&self, other: &Lineage) -> bool {
        let Some(write) = other.last_write() else { return true };
        let mut later = other.entries.iter().skip_while(|entry| entry.id != write.id).skip(1);
        // A file of Redis without an offset is named after its own header, so the same id means the same file.
        let is_same_file = |entry: &Entry| entry.is_foreign && entry.last_write == Some(write.offset.0);
        self.find(write.id).is_some_and(|entry| entry.end >= write.offset.0 || is_same_file(entry))
            || later.any(|entry| self.find(entry.id).is_some())
    }

    /// Whether this is the dataset of `other` in a later epoch.
    pub fn is_later_than(&self, other: &Lineage) -> bool {
        self.is_related_to(other) && self.compare_decisions(other).is_gt()
    }

    /// Whether this is the dataset of `other` in a later epoch, or in the same one with all its writes and more.
    pub fn is_ahead_of(&self, other: &Lineage) -> bool {
        self.is_related_to(other) && self.compare(other).is_gt()
    }

    /// Orders two lineages of one dataset. They are equal if they have the same writes, or if each lacks some.
    pub fn compare(&self, other: &Lineage) -> Ordering {
        self.compare_decisions(other).then(self.covers(other).cmp(&other.covers(self)))
    }

    /// A key that is greater for the later epoch, and then for the later write.
    pub fn progress(&self) -> impl Ord + use<> {
        let written = self.entries.iter().rev().find(|entry| entry.last_write.is_some());
        (self.current().epoch, written.map(|entry| (entry.began, entry.last_write)))
    }

    /// Each id, with the offset at which it ends.
    pub fn ends(&self) -> Vec<Position> {
        self.entries.iter().map(|entry| Position { id: entry.id, offset: ReplOffset(entry.end) }).collect()
    }

    /// The positions from which on the histories of this lineage are not those of `other`.
    pub fn parts_missing_in(&self, other: &Lineage) -> Vec<Position> {
        let missing = |entry: &Entry| {
            let offset = match other.find(entry.id) {
                None => 0,
                Some(theirs) => {
                    entry.last_write.filter(|write| *write > theirs.end).map(|_| theirs.end + 1)?
                }
            };
            Some(Position { id: entry.id, offset: ReplOffset(offset) })
        };
        self.entries.iter().filter_map(missing).collect()
    }

    pub fn is_related_to(&self, other: &Lineage) -> bool {
        self.entries.iter().any(|entry| other.find(entry.id).is_some())
    }

    /// Which of the two has the later decision. If the time of one is unknown, the promotions and restores
    /// that are counted in the ids decide.
    pub fn compare_decisions(&self, other: &Lineage) -> Ordering {
        match (self.current().epoch, other.current().epoch) {
            (Some(own), Some(theirs)) => own.cmp(&theirs),
            _ => rank_of(self.current().id).cmp(&rank_of(other.current().id)),
        }
    }

    /// The latest `count` entries.
    pub fn tail(&self, count: usize) -> Lineage {
        Lineage { entries: self.entries[self.entries.len().saturating_sub(count)..].to_vec() }
    }

    pub fn parse(text: &str) -> Option<Lineage> {
        let entries: Vec<Entry> = text.split(',').map(Entry::parse).collect::<Option<_>>()?;
        (entries.len() <= ENTRIES_MAX).then_some(Lineage { entries })
    }
}

fn rank_of(id: ReplId) -> (u32, u32) {
    Generation::of(id).unwrap_or_default().rank()
}

impl Entry {
    fn parse(text: &str) -> Option<Entry> {
        let optional = |word: &str| if word == "-" { Some(None) } else { word.parse().ok().map(Some) };
        let mut words = text.split(':');
        let id = ReplId::parse(words.next()?.as_bytes())?;
        let end = words.next()?.parse().ok()?;
        let last_write = optional(words.next()?)?;
        let began = UnixMs(words.next()?.parse().ok()?);
        let epoch = optional(words.next()?.trim_end_matches('s'))?.map(UnixMs);
        let is_foreign = words.next() == Some("foreign");
        Some(Entry { id, end, last_write, began, epoch, is_foreign })
    }
}

impl fmt::Display for Lineage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, entry) in self.entries.iter().enumerate() {
            let separator = if index == 0 { "" } else { "," };
            let last_write = entry.last_write.map_or("-".to_owned(), |offset| offset.to_string());
            write!(f, "{separator}{}:{}:{last_write}:{}:", entry.id, entry.end, entry.began.0)?;
            match entry.epoch {
                Some(at) => write!(f, "{}", at.0)?,
                None => f.write_str("-")?,
            }
            if entry.is_foreign {
                f.write_str(":foreign")?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Continues a lineage under the id `number`, which also gives its time, and writes up to `end` if that is not zero.
    fn went_on(earlier: &Lineage, number: u8, end: u64) -> Lineage {
        let mut lineage = earlier.clone();
        lineage.continue_as(ReplId::from_random([number; 20]), UnixMs(u64::from(number)));
        lineage.current_mut().end = end;
        lineage.current_mut().last_write = (end > 0).then_some(end);
        lineage
    }

    fn promoted(earlier: &Lineage, number: u8, end: u64) -> Lineage {
        let mut lineage = went_on(earlier, number, end);
        lineage.current_mut().epoch = Some(earlier.next_epoch(UnixMs(u64::from(number))));
        lineage
    }

    /// A dataset that has seen a promotion, under whose id it has writes up to `end`.
    fn dataset(number: u8, end: u64) -> Lineage {
        let empty = Lineage::new(ReplId::from_random([number; 20]), UnixMs(u64::from(number)));
        promoted(&empty, number + 1, end)
    }

    #[test]
    fn a_server_is_ahead_by_its_epoch_or_by_further_writes() {
        let restarted = went_on(&dataset(1, 99), 3, 0);
        assert!(dataset(1, 100).is_ahead_of(&restarted));
        assert!(!dataset(1, 99).is_ahead_of(&restarted));
        assert!(promoted(&dataset(1, 50), 4, 0).is_ahead_of(&restarted));
        let parted = went_on(&dataset(1, 99), 3, 120);
        assert!(!dataset(1, 100).is_ahead_of(&parted) && !parted.is_ahead_of(&dataset(1, 100)));
        assert!(!dataset(10, 100).is_ahead_of(&restarted), "it is another dataset");
    }

    #[test]
    fn a_crash_loop_does_not_make_a_primary_forget_its_writes() {
        let replica = dataset(1, 100);
        let primary = (3..=255).fold(replica.clone(), |lineage, number| went_on(&lineage, number, 0));
        assert!(primary.covers(&replica));
        assert_eq!(Lineage::parse(&primary.to_string()), Some(primary));
    }

    #[test]
    fn a_stored_epoch_may_have_a_suffix() {
        let lineage = dataset(1, 100);
        assert_eq!(Lineage::parse(&format!("{lineage}s")), Some(lineage));
    }
}
