//! An expiry is tentative until it is stable: a site that has prolonged the key concurrently cancels it. So the key keeps a
//! checkpoint from before its first tentative expiry, and a log of its effects since. `replay` computes it anew from those.
//!
//! Without a cancelled expiry all effects commute, and merge as they come. So do those whose authors had seen all that the
//! last replay had to put in order.

use std::sync::Arc;

use squall_base::allocation::{allocation_bytes, arc_bytes};

use super::Author;
use super::by_writer::{ByWriter, entry_of};
use super::key::KeyVersions;
use super::times::Time;
use crate::codec::{Put, Reader};
use crate::effect::{Change, Effect};
use crate::store::{Key, Saved};
use crate::version_vector::{Version, VersionVector, Writer};

/// About what the two indexes take at first.
const INDEX_BYTES: usize = 256;
/// The checkpoint of a key may have the histories of fields.
const DEPTH_MAX: usize = 2;

#[derive(Clone, Debug, Default)]
pub(super) struct History {
    pub checkpoint: Checkpoint,
    /// In the order of arrival.
    pub log: Vec<Logged>,
    /// The places of the expiries in the log.
    expiries: ByWriter<usize>,
    /// The times that may cancel one, by the writer of an origin: its number, and the latest time. These numbers rise, since
    /// a time stands for the earlier ones whose origins are no older.
    prolongations: Vec<(Writer, ByWriter<(u64, u64)>)>,
    /// An effect whose author had not seen all of these needs a replay. Empty without a cancelled expiry.
    pub ordered: VersionVector,
    pub cancelled: usize,
    /// Of the last expiry or replay. The history goes with it.
    pub period: u64,
    pub bytes: usize,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Checkpoint {
    pub value: Option<Saved>,
    pub versions: KeyVersions,
    /// It has no effect of another batch than these.
    pub seen: VersionVector,
}

#[derive(Clone, Debug)]
pub(super) struct Logged {
    pub version: Version,
    /// Entries in a row share it, so it may lack the last batches of the author itself.
    knew: Arc<VersionVector>,
    /// The length of the longest causal chain of expiries up to this effect.
    pub generation: u64,
    period: u64,
    effect: Box<[u8]>,
}

impl Logged {
    pub fn change(&self) -> Change<'_> {
        Effect::read(&mut Reader(&self.effect)).expect("it was checked or written here").change
    }

    pub fn is_expiry(&self) -> bool {
        matches!(self.change(), Change::Expired(_))
    }

    /// What its author had seen, with its own batch.
    pub fn knew(&self) -> VersionVector {
        let mut knew = VersionVector::clone(&self.knew);
        knew.raise(self.version.writer, self.version.number);
        knew
    }

    pub fn has_seen(&self, (writer, number): (Writer, u64)) -> bool {
        number <= if writer == self.version.writer { self.version.number } else { self.knew.of(writer) }
    }
}

impl History {
    pub fn after(checkpoint: Checkpoint) -> History {
        let mut history = History::default();
        checkpoint.versions.times.iter().for_each(|time| history.index(time));
        let of_value = checkpoint.value.as_ref().map_or(0, |value| value.memory_bytes());
        let bytes =
            arc_bytes(size_of::<History>()) + INDEX_BYTES + of_value + checkpoint.versions.heap_bytes();
        History { checkpoint, bytes, ..history }
    }

    /// Whether an expiry is in force. Then all that the key shows has versions.
    pub fn hides_a_value(&self) -> bool {
        self.expiries.len() > self.cancelled
    }

    /// Logs an effect. True if the key needs a replay.
    pub fn add(&mut self, change: Change<'_>, author: Author<'_>, period: u64) -> bool {
        let (Author { version, knew }, is_expiry) = (author, matches!(change, Change::Expired(_)));
        let needs_replay = !knew.covers(&self.ordered)
            || is_expiry && self.may_be_cancelled(author)
            || Time::of(change, version).is_some_and(|time| self.may_cancel(&time, knew));
        if is_expiry || needs_replay {
            self.period = period;
        }
        let before = self.expiries.last_known(knew).map(|at| self.log[*at].generation).max();
        let (generation, mut effect) = (before.unwrap_or(0) + u64::from(is_expiry), Vec::new());
        Effect { key: Key { db: 0, name: b"" }, change }.write(&mut effect);
        let knew = self.share(author);
        self.push(Logged { version, knew, generation, period, effect: effect.into() });
        needs_replay
    }

    /// The last effect, if it is this author's, who has seen no other writer's batch since.
    fn last_of(&self, Author { version, knew }: Author<'_>) -> Option<&Logged> {
        self.log.last().filter(|last| {
            last.version.writer == version.writer
                && knew.iter().all(|batch| batch.0 == version.writer || last.has_seen(batch))
        })
    }

    fn share(&self, author: Author<'_>) -> Arc<VersionVector> {
        self.last_of(author).map_or_else(|| Arc::new(author.knew.clone()), |last| Arc::clone(&last.knew))
    }

    /// Whether the last effect has left nothing for this one to remove.
    pub fn repeats_removal(&self, change: Change<'_>, author: Author<'_>) -> bool {
        matches!(change, Change::Remove { .. })
            && self.last_of(author).is_some_and(|last| last.change() == change)
    }

    fn push(&mut self, logged: Logged) {
        match logged.change() {
            Change::Expired(_) => self.expiries.push(logged.version, self.log.len()),
            change => Time::of(change, logged.version).iter().for_each(|time| self.index(time)),
        }
        // The vector has spare room.
        self.bytes += size_of::<Logged>() * 3 / 2 + allocation_bytes(logged.effect.len());
        if self.log.last().is_none_or(|last| !Arc::ptr_eq(&last.knew, &logged.knew)) {
            self.bytes += arc_bytes(size_of::<VersionVector>())
                + logged.knew.iter().count() * size_of::<(Writer, u64)>();
        }
        self.log.push(logged);
    }

    fn index(&mut self, time: &Time) {
        for (writer, origin) in time.origins() {
            let (rows, mut end_ms) =
                (entry_of(&mut self.prolongations, writer).rows_of(time.by.writer), time.end_ms());
            while let Some((_, (_, other_ms))) = rows.pop_if(|(_, (other, _))| *other >= origin) {
                end_ms = end_ms.max(other_ms);
            }
            rows.push((time.by.number, (origin, end_ms)));
        }
    }

    /// False if no time here cancels this expiry.
    pub fn may_be_cancelled(&self, Author { version, knew }: Author<'_>) -> bool {
        self.prolongations.iter().any(|(writer, times)| {
            times.unknown(knew).any(|rows| {
                let mut of_same_key = rows.iter().take_while(|(_, (origin, _))| *origin <= knew.of(*writer));
                of_same_key.any(|(_, (_, end_ms))| *end_ms > version.unix_ms)
            })
        })
    }

    /// False if this time cancels no expiry here.
    fn may_cancel(&self, time: &Time, knew: &VersionVector) -> bool {
        self.expiries.unknown(knew).any(|rows| {
            rows.last().is_some_and(|(_, at)| time.origins().any(|origin| self.log[*at].has_seen(origin)))
                && rows.iter().any(|(_, at)| self.log[*at].version.unix_ms < time.end_ms())
        })
    }

    /// Drops what it needs no more after the periods up to `period`. Returns the value that has expired for good.
    pub fn drop_until(history: &mut Option<Arc<History>>, period: u64) -> Option<Saved> {
        let old = history.as_ref()?;
        let rest = if old.period <= period { None } else { Some(Arc::new(old.pruned(period)?)) };
        std::mem::replace(history, rest)?.checkpoint.value.clone()
    }

    /// The expiry of a field may be cancelled, and then its effects do not commute with a concurrent one of the key.
    fn has_fields_beside(&self, expiry: &Logged) -> bool {
        let follows =
            |one: &Logged, other: &Logged| one.has_seen((other.version.writer, other.version.number));
        self.log.iter().any(|it| !follows(it, expiry) && !follows(expiry, it))
            && (self.checkpoint.versions.fields.have_history()
                || self.log.iter().any(|it| matches!(it.change(), Change::FieldExpired(_))))
    }

    /// A key that keeps expiring always has a tentative expiry. This is its history without what a stable one has deleted.
    fn pruned(&self, period: u64) -> Option<History> {
        let expiries =
            Vec::from_iter(self.expiries.unknown(&VersionVector::default()).flatten().map(|it| it.1));
        let tentative = expiries.iter().map(|at| &self.log[*at]).filter(|it| it.period > period);
        let first_open = tentative.map(|it| it.generation).min().unwrap_or(u64::MAX);
        let at = expiries.into_iter().filter(|at| self.log[*at].generation < first_open).max()?;
        let knew = self.log[at].knew();
        let is_gone = |(place, logged): &(usize, &Logged)| *place < at && knew.has(logged.version);
        let is_final = !self.ordered.has(self.log[at].version)
            && knew.covers(&self.ordered)
            && knew.covers(&self.checkpoint.seen)
            && !self.has_fields_beside(&self.log[at]);
        let frees = self.checkpoint.value.is_some() || self.log[..at].iter().any(|it| knew.has(it.version));
        (is_final && frees).then(|| {
            let mut rest = History { period: self.period, ..History::after(Checkpoint::default()) };
            self.log.iter().enumerate().filter(|it| !is_gone(it)).for_each(|(_, it)| rest.push(it.clone()));
            rest
        })
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        out.list(&self.checkpoint.value, |out, value| out.string(&value.to_bytes()));
        self.checkpoint.versions.write(out);
        self.checkpoint.seen.write(out);
        self.ordered.write(out);
        out.number(self.cancelled as u64);
        out.number(self.period);
        out.list(&self.log, |out, logged| {
            logged.version.write(out);
            logged.knew.write(out);
            out.number(logged.generation);
            out.number(logged.period);
            out.string(&logged.effect);
        });
    }

    pub fn read(from: &mut Reader<'_>, depth: usize) -> Option<History> {
        (depth < DEPTH_MAX).then_some(())?;
        let value = from.option(|from| Some(Arc::new(from.string()?.to_vec()) as Saved))?;
        let mut versions = KeyVersions::read(from, depth + 1)?;
        versions.count_bytes();
        let mut history = History::after(Checkpoint { value, versions, seen: VersionVector::read(from)? });
        (history.ordered, history.cancelled, history.period) =
            (VersionVector::read(from)?, from.index()?, from.number()?);
        for _ in 0..from.number()? {
            let version = Version::read(from)?;
            history.push(Logged {
                version,
                knew: history.share(Author { version, knew: &VersionVector::read(from)? }),
                generation: from.number().filter(|it| *it < 1 << 62)?,
                period: from.number()?,
                effect: from.string().filter(|it| Effect::read(&mut Reader(it)).is_some())?.into(),
            });
        }
        Some(history)
    }
}
