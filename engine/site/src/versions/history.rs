//! The history of a key with a tentative expiry: all that is needed to undo the expiry.
//!
//! # Terms
//!
//! - The **checkpoint** is the key as it was before its first tentative expiry here.
//! - The **log** has all effects on the key since then. `replay` computes the key anew from both.
//! - An expiry is **in force** unless a concurrent time has **cancelled** it (`times`). A cancellation is
//!   **revocable** until a [`Change::ExpiryCancelled`] makes it permanent.
//! - The **round** of an effect is the length of the longest causal chain of expiries up to it, including the
//!   effect itself. It is the same at all sites, and a replay goes round by round.
//!
//! # The normal course
//!
//! Without a cancelled expiry, all effects commute and merge as they come. The history only logs them, and
//! goes when its expiries are stable.
//!
//! [`History::add`] asks for a replay when an effect may change which expiries are cancelled. After a
//! cancellation, it also does so for each effect whose author had not seen all that the last replay had to
//! put in order.
//!
//! A hash field has a history of the same type (`fields`).

use std::sync::Arc;

use squall_base::allocation::{allocation_bytes, arc_bytes};

use super::Author;
use super::by_writer::{ByWriter, entry_of};
use super::generations::Event;
use super::key::KeyVersions;
use super::replay::Scope;
use super::times::Time;
use crate::codec::{Put, Reader};
use crate::edit::Stamp;
use crate::effect::{Change, Effect, Merging};
use crate::store::{Key, Saved};
use crate::version_vector::{Version, VersionVector, Writer};

/// An estimate of what the indexes of expiries and prolongations take at first.
const INDEX_BYTES: usize = 256;
/// How deeply histories nest: the checkpoint of a key may have the histories of fields. The bound keeps
/// damaged bytes from overflowing the stack.
const DEPTH_MAX: usize = 2;
/// A flag in the stored number of cancelled expiries: the revocable ones follow.
const HAS_REVOCABLE: u64 = 1 << 48;

/// The checkpoint and the log of a key or a field, with indexes that tell quickly whether an effect needs a
/// replay.
#[derive(Clone, Debug, Default)]
pub(super) struct History {
    pub checkpoint: Checkpoint,
    /// The effects in the order of their arrival, which is a causal order.
    pub log: Vec<Logged>,
    /// The positions of the expiries in the log.
    expiries: ByWriter<usize>,
    /// The times that may cancel an expiry, first by the writer of an origin and then by their own batch.
    /// Each item is the number of that origin, and the latest deadline. The origins rise within a list,
    /// because a time absorbs the earlier ones whose origins are no older.
    prolongations: Vec<(Writer, ByWriter<(u64, u64)>)>,
    /// The batches whose order has mattered in the last replay. An effect whose author had not seen all of
    /// them needs another replay. This is empty unless a time outlasts an expiry.
    pub ordered: VersionVector,
    /// How many expiries the last replay has left out.
    pub cancelled: usize,
    /// The cancelled expiries that no [`Change::ExpiryCancelled`] names yet.
    pub revocable: Vec<Version>,
    /// The period of the last expiry, or of the last effect that needed a replay. The history goes when that
    /// period is stable.
    pub period: u64,
    /// An estimate of the memory of the history, including the old value.
    pub bytes: usize,
}

/// The state of a key from which a replay starts.
#[derive(Clone, Debug, Default)]
pub(super) struct Checkpoint {
    /// The key as the store had it. `None` after the history was pruned, when a replay starts from a missing
    /// key.
    pub value: Option<Saved>,
    pub versions: KeyVersions,
    /// An upper bound of the batches whose effects the checkpoint contains.
    pub seen: VersionVector,
}

/// An effect in the log of a history.
#[derive(Clone, Debug)]
pub(super) struct Logged {
    pub version: Version,
    /// The causal context. Consecutive entries share it, so it may lack the last batches of the author
    /// itself. [`Logged::knew`] adds those.
    knew: Arc<VersionVector>,
    /// The round of the effect in a replay: the length of the longest causal chain of expiries up to it.
    pub round: u64,
    pub period: u64,
    /// The encoded effect, with an empty key.
    effect: Box<[u8]>,
}

impl Logged {
    pub fn change(&self) -> Change<'_> {
        Effect::read(&mut Reader(&self.effect)).expect("it was checked or written here").change
    }

    pub fn is_expiry(&self) -> bool {
        expiry_stamp(self.change()).is_some()
    }

    /// The batches whose values the effect replaces or removes.
    pub fn context(&self) -> VersionVector {
        self.change().narrowed().map_or_else(|| self.knew(), |(_, context)| context)
    }

    /// Whether the author of this effect had seen the batch of the other one.
    fn follows(&self, other: &Logged) -> bool {
        self.has_seen((other.version.writer, other.version.number))
    }

    /// The causal context of the effect, including its own batch.
    pub fn knew(&self) -> VersionVector {
        let mut knew = VersionVector::clone(&self.knew);
        knew.raise(self.version.writer, self.version.number);
        knew
    }

    /// Whether this batch is in the causal context of the effect.
    pub fn has_seen(&self, (writer, number): (Writer, u64)) -> bool {
        number <= if writer == self.version.writer { self.version.number } else { self.knew.of(writer) }
    }
}

/// The stamp of a tentative expiry, whether of all generations or of some. `None` for any other change.
pub(super) fn expiry_stamp(change: Change<'_>) -> Option<Stamp> {
    match change {
        Change::Expired(stamp) | Change::GenerationExpired { stamp, .. } => Some(stamp),
        _ => None,
    }
}

impl History {
    /// Begins a history with an empty log.
    pub fn after(checkpoint: Checkpoint) -> History {
        let mut history = History::default();
        checkpoint.versions.times.iter().for_each(|time| history.index(time));
        let of_value = checkpoint.value.as_ref().map_or(0, |value| value.memory_bytes());
        let bytes =
            arc_bytes(size_of::<History>()) + INDEX_BYTES + of_value + checkpoint.versions.heap_bytes();
        History { checkpoint, bytes, ..history }
    }

    /// Whether an expiry is in force. All that the key shows has versions then.
    pub fn hides_a_value(&self) -> bool {
        self.expiries.len() > self.cancelled
    }

    /// Logs an effect, and returns true if the key needs a replay.
    pub fn add(&mut self, change: Change<'_>, author: Author<'_>, period: u64) -> bool {
        let Author { version, knew } = author;
        let is_expiry = expiry_stamp(change).is_some();
        let mut revives = false;
        if let Change::ExpiryCancelled { field: None, expiry } = change {
            // Unless the expiry is cancelled here too, a late write has put it back in force.
            revives = !self.revocable.contains(&expiry);
            self.revocable.retain(|other| *other != expiry);
        }
        // The four reasons for a replay are:
        //
        // - The author had not seen a cancellation, or an effect that was ordered with it. For example, nyc
        //   increments the counter that it has begun anew, but the old one is back here.
        // - The effect makes a cancellation permanent that does not hold here.
        // - The effect is an expiry that a time here may cancel.
        // - The effect is a time that may cancel an expiry here.
        let needs_replay = !knew.covers(&self.ordered)
            || revives
            || is_expiry && self.may_be_cancelled(author)
            || Time::of(change, version).is_some_and(|time| self.may_cancel(&time, knew));
        if is_expiry || needs_replay {
            self.period = period;
        }
        let last_seen_round = self.expiries.last_known(knew).map(|at| self.log[*at].round).max();
        let round = last_seen_round.unwrap_or(0) + u64::from(is_expiry);
        let mut effect = Vec::new();
        Effect { key: Key { db: 0, name: b"" }, change }.write(&mut effect);
        let knew = self.shared_context(author);
        self.push(Logged { version, knew, round, period, effect: effect.into() });
        needs_replay
    }

    /// Whether there is an expiry that an author who `knew` these batches had not seen.
    pub fn has_expiry_beyond(&self, knew: &VersionVector) -> bool {
        self.expiries.unknown(knew).any(|rows| !rows.is_empty())
    }

    /// The concurrent expiry that has ended the generation into which this batch has written. Such a write
    /// expires with its generation. The result is `None` if a delete has ended the generation, because what
    /// outlasts a delete stays.
    pub fn expiry_missed_by(&self, (writer, number): (Writer, u64)) -> Option<&Logged> {
        let is_write = |it: &&Logged| it.version.writer == writer && it.version.number == number;
        let write = self.log.iter().find(is_write).filter(|_| self.cancelled == 0)?;
        let event_of = |it: &Logged| Event::of(it.change());
        let beginning = self.log.iter().rfind(|it| write.follows(it) && event_of(it) == Some(Event::Begins));
        // Without a beginning in the log, the write concerns the generation of the checkpoint, or an even
        // older one.
        let times = &self.checkpoint.versions.times;
        let knew = write.knew();
        if beginning.is_none()
            && !times.is_empty()
            && !times.iter().any(|time| time.is_of_key_known_to(&knew))
        {
            return None;
        }
        let ends_generation = |it: &&Logged| {
            matches!(event_of(it), Some(Event::Begins | Event::Deletes | Event::Expires))
                && !write.follows(it)
                && beginning.is_none_or(|beginning| it.context().has(beginning.version))
        };
        self.log.iter().find(ends_generation).filter(|it| it.is_expiry())
    }

    /// Extends `batches` by all that the authors of the logged effects among them had seen.
    pub fn add_causes(&self, batches: &mut VersionVector) {
        // A causal context includes those of its batches, so one pass is enough.
        for logged in &self.log {
            if batches.has(logged.version) {
                batches.unite(&logged.knew);
            }
        }
    }

    /// The batches whose effects a removal may have to take: those of the values of the checkpoint, and of
    /// every logged effect that is no removal.
    pub fn changes(&self) -> impl Iterator<Item = Version> {
        let logged = self.log.iter().filter(|it| !matches!(it.change(), Change::Remove { .. }));
        self.checkpoint.versions.value_versions().chain(logged.map(|it| it.version))
    }

    /// The last effect in the log, if it is by the same writer, and that writer has seen no batch of another
    /// one since.
    fn last_of(&self, Author { version, knew }: Author<'_>) -> Option<&Logged> {
        self.log.last().filter(|last| {
            last.version.writer == version.writer
                && knew.iter().all(|batch| batch.0 == version.writer || last.has_seen(batch))
        })
    }

    /// The causal context for a new entry. It is shared with the last entry where it can be, so that a run of
    /// one writer's effects takes one version vector.
    fn shared_context(&self, author: Author<'_>) -> Arc<VersionVector> {
        self.last_of(author).map_or_else(|| Arc::new(author.knew.clone()), |last| Arc::clone(&last.knew))
    }

    /// Whether the change is a removal that repeats the last effect, which has left nothing for it to remove.
    pub fn repeats_removal(&self, change: Change<'_>, author: Author<'_>) -> bool {
        matches!(change, Change::Remove { .. })
            && self.last_of(author).is_some_and(|last| last.change() == change)
    }

    /// Appends an entry to the log, indexes it, and counts its memory.
    fn push(&mut self, logged: Logged) {
        match logged.change() {
            Change::Expired(_) | Change::GenerationExpired { .. } => {
                self.expiries.push(logged.version, self.log.len())
            }
            change => Time::of(change, logged.version).iter().for_each(|time| self.index(time)),
        }
        // The factor allows for the spare capacity of the log.
        self.bytes += size_of::<Logged>() * 3 / 2 + allocation_bytes(logged.effect.len());
        if self.log.last().is_none_or(|last| !Arc::ptr_eq(&last.knew, &logged.knew)) {
            self.bytes += arc_bytes(size_of::<VersionVector>())
                + logged.knew.iter().count() * size_of::<(Writer, u64)>();
        }
        self.log.push(logged);
    }

    /// Enters a time into [`History::prolongations`], once for each of its origins.
    fn index(&mut self, time: &Time) {
        for (writer, origin) in time.origins() {
            let rows = entry_of(&mut self.prolongations, writer).rows_of(time.by.writer);
            let mut end_ms = time.end_ms();
            // An author who has missed an earlier time of this writer has missed this one too. So this row
            // can stand for the earlier rows whose origins are no older, if it takes their deadlines.
            while let Some((_, (_, other_ms))) = rows.pop_if(|(_, (other, _))| *other >= origin) {
                end_ms = end_ms.max(other_ms);
            }
            rows.push((time.by.number, (origin, end_ms)));
        }
    }

    /// Whether a time here may cancel an expiry by this author. The index can err only towards true, which
    /// costs a needless replay.
    pub fn may_be_cancelled(&self, Author { version, knew }: Author<'_>) -> bool {
        self.prolongations.iter().any(|(writer, times)| {
            times.unknown(knew).any(|rows| {
                let mut of_same_key = rows.iter().take_while(|(_, (origin, _))| *origin <= knew.of(*writer));
                of_same_key.any(|(_, (_, end_ms))| *end_ms > version.unix_ms)
            })
        })
    }

    /// Whether a time, whose author `knew` these batches, may cancel an expiry here. Like
    /// [`History::may_be_cancelled`], this errs only towards true.
    fn may_cancel(&self, time: &Time, knew: &VersionVector) -> bool {
        self.expiries.unknown(knew).any(|rows| {
            // A writer's last expiry has seen the most, so it is the only one to ask about the origins.
            rows.last().is_some_and(|(_, at)| time.origins().any(|origin| self.log[*at].has_seen(origin)))
                && rows.iter().any(|(_, at)| self.log[*at].version.unix_ms < time.end_ms())
        })
    }

    /// Drops a history whose period is among those up to `period`, and otherwise prunes it if it can. Returns
    /// the value of the old checkpoint, which nothing can bring back any more.
    pub fn drop_until(history: &mut Option<Arc<History>>, period: u64, scope: Scope) -> Option<Saved> {
        let old = history.as_ref()?;
        let rest = if old.period <= period { None } else { Some(Arc::new(old.pruned(period, scope)?)) };
        std::mem::replace(history, rest)?.checkpoint.value.clone()
    }

    /// Whether the log has an effect that is concurrent with `end`, at a key whose fields have tentative
    /// expiries. The expiry of a field may be cancelled, and then its effects do not commute with a
    /// concurrent end of the key.
    fn has_fields_beside(&self, end: &Logged) -> bool {
        let expires_field =
            |it: &Logged| matches!(it.change(), Change::FieldExpired(_) | Change::FieldValuesExpired { .. });
        self.log.iter().any(|it| !it.follows(end) && !end.follows(it))
            && (self.checkpoint.versions.fields.have_history() || self.log.iter().any(expires_field))
    }

    /// Whether `end` is a SET or a rewrite that leaves births in place which a concurrent effect had not seen.
    /// A replay without those births would judge differently which times are outdated.
    fn needs_births_before(&self, end: &Logged) -> bool {
        if !matches!(end.change(), Change::Set { is_birth: false, .. } | Change::DELETE_TO_REWRITE) {
            return false;
        }
        let logged = self.log.iter().filter(|it| it.change().is_birth() && end.follows(it));
        let logged = logged.map(|it| (it.version.writer, it.version.number));
        let mut births = VersionVector::default();
        for (writer, number) in self.checkpoint.versions.births.batches().chain(logged) {
            births.raise(writer, number);
        }
        self.log.iter().any(|it| !end.follows(it) && !births.iter().all(|birth| it.has_seen(birth)))
    }

    /// The position in the log of the last stable effect that has removed all that its author had seen, and
    /// that comes before every tentative expiry in a replay.
    fn last_stable_end(&self, period: u64, scope: Scope) -> Option<usize> {
        // An empty causal context has seen no expiry, so `unknown` yields them all.
        let none = VersionVector::default();
        let expiries = Vec::from_iter(self.expiries.unknown(&none).flatten().map(|(_, at)| *at));
        let tentative = || expiries.iter().map(|at| &self.log[*at]).filter(|it| it.period > period);
        let first_tentative_round = tentative().map(|it| it.round).min().unwrap_or(u64::MAX);
        let is_of_whole_key = |at: &usize| matches!(self.log[*at].change(), Change::Expired(_));
        let whole_expiries = expiries.iter().copied().filter(is_of_whole_key);
        let last_expiry = whole_expiries.filter(|at| self.log[*at].round < first_tentative_round).max();
        if expiries.iter().all(is_of_whole_key) {
            return last_expiry;
        }
        // Two sites that keep setting a key with a time below their latency expire only each other's
        // generations. Their history would grow for ever if it waited for an expiry of the whole key.
        let replaces_all = |it: &Logged| match it.change() {
            Change::Set { .. } | Change::Delete { .. } => true,
            Change::Put { merging: Merging::Newest, .. } | Change::Remove { .. } => scope == Scope::Field,
            _ => false,
        };
        let is_settled = |it: &Logged| {
            it.period <= period
                && tentative().all(|expiry| expiry.follows(it) && expiry.version != it.version)
        };
        last_expiry.max(self.log.iter().rposition(|it| replaces_all(it) && is_settled(it)))
    }

    /// The history without what has ended for good. `None` if nothing can go.
    ///
    /// A key that keeps expiring, such as the counter of a rate limiter, always has a tentative expiry.
    /// Without pruning, its history would keep all its writes for ever.
    fn pruned(&self, period: u64, scope: Scope) -> Option<History> {
        let at = self.last_stable_end(period, scope)?;
        let end = &self.log[at];
        let knew = end.knew();
        // Later effects take their round from the last expiry that they had seen, which may be one before the
        // end. So those expiries stay in the log.
        let last_expiries =
            Vec::from_iter(self.expiries.last_known(&knew).copied().filter(|_| !end.is_expiry()));
        let is_gone = |(place, logged): &(usize, &Logged)| {
            *place < at && knew.has(logged.version) && !last_expiries.contains(place)
        };
        // A replay may start from a missing key only if the end is sure to remove all that is dropped. So the
        // end must be no part of a cancellation, and its author must have seen every cancellation and all of
        // the checkpoint.
        let is_final = !self.ordered.has(end.version)
            && knew.covers(&self.ordered)
            && knew.covers(&self.checkpoint.seen)
            && !self.has_fields_beside(end)
            && !self.needs_births_before(end);
        let frees = self.checkpoint.value.is_some() || self.log.iter().enumerate().any(|it| is_gone(&it));
        if !is_final || !frees {
            return None;
        }
        let mut rest = History { period: self.period, ..History::after(Checkpoint::default()) };
        self.log.iter().enumerate().filter(|it| !is_gone(it)).for_each(|(_, it)| rest.push(it.clone()));
        Some(rest)
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        out.list(&self.checkpoint.value, |out, value| out.string(&value.to_bytes()));
        self.checkpoint.versions.write(out);
        self.checkpoint.seen.write(out);
        self.ordered.write(out);
        if self.revocable.is_empty() {
            out.number(self.cancelled as u64);
        } else {
            out.number(self.cancelled as u64 + HAS_REVOCABLE);
            out.list(&self.revocable, |out, expiry| expiry.write(out));
        }
        out.number(self.period);
        out.list(&self.log, |out, logged| {
            logged.version.write(out);
            logged.knew.write(out);
            out.number(logged.round);
            out.number(logged.period);
            out.string(&logged.effect);
        });
    }

    /// Decodes a history, and builds its indexes. `depth` is the number of checkpoints around it.
    pub fn read(from: &mut Reader<'_>, depth: usize) -> Option<History> {
        if depth >= DEPTH_MAX {
            return None;
        }
        let value = from.option(|from| Some(Arc::new(from.string()?.to_vec()) as Saved))?;
        let mut versions = KeyVersions::read(from, depth + 1)?;
        versions.count_bytes();
        versions.shrink_to_fit();
        let mut history = History::after(Checkpoint { value, versions, seen: VersionVector::read(from)? });
        history.ordered = VersionVector::read(from)?;
        let cancelled = from.number()?;
        history.cancelled = (cancelled & !HAS_REVOCABLE).try_into().ok()?;
        if cancelled & HAS_REVOCABLE != 0 {
            history.revocable = from.list(Version::read)?;
        }
        history.period = from.number()?;
        for _ in 0..from.number()? {
            let version = Version::read(from)?;
            history.push(Logged {
                version,
                knew: history.shared_context(Author { version, knew: &VersionVector::read(from)? }),
                round: from.number().filter(|it| *it < 1 << 62)?,
                period: from.number()?,
                // `Logged::change` relies on this check.
                effect: from.string().filter(|it| Effect::read(&mut Reader(it)).is_some())?.into(),
            });
        }
        history.log.shrink_to_fit();
        Some(history)
    }
}
