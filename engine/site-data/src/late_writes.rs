//! A prolonged key that is written again lacks the writes of its old value which were still on their way. The site that
//! has written it queues such late writes, and repeats them on the new value as ordinary effects.
//!
//! A write must not be repeated twice. So it waits if a predecessor or another site may have repeated it. When the rewrite
//! becomes stable, all batches of those are here.

use bytes::Bytes;
use squall_site::codec::{Put, Reader};
use squall_site::{
    Batch, Change, Effect, Key, Kind, Merging, Name, Record, SlotRange, Version, VersionVector,
};

use crate::expired_keys::Namesake;
use crate::losses::Cause;
use crate::remedies::{Plan, plan_for};
use crate::rewrite_notes::Note;
use crate::rewrites::{REPETITION, Rewrite, marker_of};
use crate::site::{Shared, SiteData};

/// How many batches its author had seen, its batch, and its index there. That is a causal order.
pub(crate) type WriteId = (u64, Version, u64);

/// An effect whose author had not seen a rewrite of this site.
#[derive(Clone)]
pub(crate) struct LateWrite {
    /// Has this effect only, and names all that its author had seen.
    batch: Batch,
    pub index: u64,
    /// Otherwise its author may have seen more of other writers' batches.
    pub is_exact: bool,
    /// A full sync has brought it together with a delete of the expired key, which has removed what it had put.
    pub is_erased: bool,
    /// This site cannot tell what is left to repeat of it.
    pub is_in_doubt: bool,
    pub source: Source,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Source {
    Client,
    /// A rewrite or a repetition.
    Rewriter,
    /// The same of an older release, which repeats edits without waiting.
    OlderRewriter,
}

/// Why the queue of a key is looked at.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Occasion {
    /// It has grown.
    Arrival,
    /// A rewrite becomes stable, so no write waits any longer.
    Stability,
    /// The rewrite is about to be lost, and nothing can be repeated.
    Loss,
}

/// The database and the name of a key with a queue.
pub type DueKey = (usize, Name, Occasion);

impl LateWrite {
    pub fn version(&self) -> Version {
        self.batch.version
    }

    pub fn knew(&self) -> &VersionVector {
        self.batch.learned()
    }

    pub fn effect(&self) -> Effect<'_> {
        self.batch.effects().next().expect("it has one")
    }

    pub fn id(&self) -> WriteId {
        (self.knew().count_beyond(&VersionVector::default()), self.version(), self.index)
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        out.string(&self.batch.bytes);
        out.number(self.index);
        out.flag(self.is_exact);
        out.flag(self.is_erased);
        out.flag(self.is_in_doubt);
        out.push(self.source as u8);
    }

    pub fn read(from: &mut Reader<'_>) -> Option<LateWrite> {
        Some(LateWrite {
            batch: Batch::read(Bytes::copy_from_slice(from.string()?))
                .filter(|it| it.effects().count() == 1)?,
            index: from.number()?,
            is_exact: from.flag()?,
            is_erased: from.flag()?,
            is_in_doubt: from.flag()?,
            source: *[Source::Client, Source::Rewriter, Source::OlderRewriter].get(from.index()?)?,
        })
    }
}

impl Shared {
    /// Those of a batch whose author `knew` these.
    pub(crate) fn late_writes(&self, batch: &Batch, knew: &VersionVector, is_exact: bool) -> Vec<LateWrite> {
        let note = marker_of(batch).map(|_| batch.effects().nth(1).and_then(|it| Note::read(it.change)));
        let source = match note {
            None => Source::Client,
            Some(Some(_)) => Source::Rewriter,
            Some(None) => Source::OlderRewriter,
        };
        let folds_counters = |kind: Kind, name: &[u8]| {
            let Some(Some(Note::Origins(origins))) = &note else { return false };
            origins
                .elements
                .get(&(kind, name.into()))
                .is_some_and(|it| it.parts.iter().any(|it| it.is_counter))
        };
        let (mut writes, mut effects) = (Vec::new(), batch.effects().zip(0..));
        let is_unseen = |it: &Rewrite| self.has_made(it) && !knew.has(it.version);
        while let Some((Effect { key, change }, index)) = effects.next() {
            let mut add = |effect: Effect<'_>| {
                let batch = Batch::new(batch.version, "", knew, [effect].into_iter());
                writes.push(LateWrite {
                    batch,
                    index,
                    is_exact,
                    is_erased: false,
                    is_in_doubt: false,
                    source,
                });
            };
            let may_be_late = match change {
                Change::Step { .. } | Change::Edit { .. } | Change::Put { merging: Merging::First, .. } => {
                    true
                }
                Change::Put { kind, element, .. } if folds_counters(kind, element) => true,
                // The other effects of a rewriter follow from writes that arrive here, too.
                Change::Set { .. } | Change::Put { .. } | Change::Remove { .. } => source == Source::Client,
                Change::Delete { has_expired, .. } => source == Source::Client && !has_expired,
                _ => false,
            };
            if change == Change::Flush {
                for (db, name) in self.rewritten_keys(|other, it| other.db == key.db && is_unseen(it)) {
                    add(Effect { key: Key { db, name: &name }, change: Change::DELETE });
                }
            } else if Namesake::read(change).is_some() {
                // The delete that follows is an expiry.
                effects.next();
            } else if may_be_late && !self.knows_own_rewrites(key, knew) {
                add(Effect { key, change });
            }
        }
        writes
    }

    /// The keys of the rewrites of this site that `counts`.
    pub(crate) fn rewritten_keys(&self, counts: impl Fn(Key<'_>, &Rewrite) -> bool) -> Vec<(usize, Name)> {
        let found = self.beside.rewrites.all().filter(|(key, it)| self.has_made(it) && counts(*key, it));
        let mut keys: Vec<_> = found.map(|(key, _)| (key.db, key.name.into())).collect();
        keys.dedup();
        keys
    }

    /// Whether a second primary of this site repeats a write that this one has repeated, too.
    fn is_doubled_by(&self, key: Key<'_>, batch: &Batch, knew: &VersionVector) -> bool {
        let Some(rewritten) = self.beside.rewrites.get(key) else { return false };
        let is_done = |it: Effect<'_>| matches!(Note::read(it.change), Some(Note::Done(id, _)) if !rewritten.queue.contains_key(&rewritten.own_id(id)));
        batch.effects().any(is_done)
            && batch.effects().any(|it| matches!(it.change, Change::Step { .. } | Change::Edit { .. }))
            && rewritten.repetitions.iter().any(|it| !knew.has(*it))
    }
}

impl SiteData<'_> {
    /// The keys whose queues have to be emptied before the record is applied.
    pub fn keys_due_before(&mut self, slots: SlotRange, record: &Record) -> Vec<DueKey> {
        let Some(own) = self.site.shared_of(slots).filter(|own| !own.beside.rewrites.is_empty()) else {
            return Vec::new();
        };
        let (ledger, mut doubled) = (&own.state.ledger, Vec::new());
        let (mut keys, occasion) = match record {
            Record::Stable { stable, .. } | Record::ForcedStable(stable) if !ledger.stable.covers(stable) => {
                let is_stable = |version| stable.has(version) || ledger.stable.has(version);
                (own.rewritten_keys(|_, it| is_stable(it.version)), Occasion::Stability)
            }
            Record::Fork(_) => (own.rewritten_keys(|_, _| true), Occasion::Loss),
            _ => (Vec::new(), Occasion::Loss),
        };
        let mut knew = record.batches().first().map(|it| ledger.knew(it.version.writer)).unwrap_or_default();
        for batch in record.batches() {
            knew.unite(batch.learned());
            let is_own = ledger.site_of_batch(batch) == own.home;
            let is_replaced = |it: &Rewrite| own.has_made(it) && knew.has(it.version);
            match marker_of(batch) {
                Some((key, None)) if is_own && own.is_doubled_by(key, batch, &knew) => {
                    doubled.extend(batch.effects())
                }
                Some((key, Some(delete))) if !is_own && own.beside.rewrites.of(key).any(is_replaced) => {
                    // With the same delete, that site has the same late writes.
                    let is_rival = |it: &Rewrite| it.delete == delete && !own.has_made(it);
                    keys.extend(
                        (!own.beside.rewrites.of(key).any(is_rival)).then(|| (key.db, key.name.into())),
                    )
                }
                _ => {}
            }
        }
        for Effect { key, change } in doubled {
            if matches!(change, Change::Step { .. } | Change::Edit { .. }) {
                self.keep_late_write(slots, key, Some(change), Cause::Twice);
            }
        }
        keys.into_iter().map(|(db, name)| (db, name, occasion)).collect()
    }

    /// The keys of which the last record has brought late writes.
    pub fn keys_due_now(&mut self, slots: SlotRange) -> Vec<DueKey> {
        let own = self.site.shared_mut(slots).filter(|own| !own.beside.rewrites.grown.is_empty());
        let Some(grown) = own.map(|own| std::mem::take(&mut own.beside.rewrites.grown)) else {
            return Vec::new();
        };
        grown.into_iter().map(|(db, name)| (db, name, Occasion::Arrival)).collect()
    }

    /// Takes writes from the queue, up to one that has to be repeated. The batch has to merge before the next call.
    pub fn next_repetition(&mut self, slots: SlotRange, (db, name, occasion): &DueKey) -> Option<Batch> {
        let (key, writer) = (Key { db: *db, name }, self.site.range(slots)?.writer?);
        let own = self.site.shared_of(slots)?;
        let is_successor = own.own_rewriters(key).any(|(other, _)| other != writer);
        if is_successor && *occasion == Occasion::Arrival {
            return None;
        }
        let (now_ms, seen) = (self.data.now.unix_ms().0, own.state.ledger.seen.clone());
        let (mut notes, by) = (Vec::new(), Version { unix_ms: now_ms, writer, number: seen.of(writer) + 1 });
        let mut plan = Plan::default();
        while plan.is_empty()
            && let own = self.site.shared_mut(slots)?
            && let Some(late) = own.beside.rewrites.get(key)?.queue.values().next().cloned()
            && let Some(next) = plan_for(self.data, own, &late, *occasion)
        {
            plan = next;
            let rewritten = own.beside.rewrites.get_mut(key)?;
            rewritten.queue.pop_first();
            if let Some(edit) = rewritten.pass_edit(&late, &plan.passed, (by, &seen)) {
                plan.add_edit(own, &late, edit);
            }
            notes.push(Note::Done(late.id(), plan.passed.clone()));
            if plan.is_lost {
                self.keep_lost(slots, &late, &plan);
            }
        }
        if notes.is_empty() {
            return None;
        }
        let notes: Vec<_> = notes.iter().chain(&plan.notes).map(Note::to_bytes).collect();
        let marker = plan.rewrites.map(|(delete, _)| Rewrite::marker(delete));
        let first = marker.as_ref().map_or(REPETITION, |marker| Change::WithinSite(marker.as_bytes()));
        let changes =
            [first].into_iter().chain(notes.iter().map(|it| Change::WithinSite(it))).chain(plan.changes());
        let (state, unix_ms) = (&self.site.shared_of(slots)?.state, plan.rewrites.map_or(now_ms, |it| it.1));
        Some(state.compose(
            (writer, &self.data.config.site_id),
            unix_ms,
            changes.map(|change| Effect { key, change }),
        ))
    }

    /// A full sync may break, so its late writes join their queues only at its end.
    pub(crate) fn expect_late_write(&mut self, slots: SlotRange, late: &LateWrite) {
        self.write_notes(slots, late.effect().key, [Note::Expected(late.clone())]);
        self.site.shared_mut(slots).into_iter().for_each(|own| own.beside.rewrites.expect(late.clone()));
    }

    /// Before a full sync after which nothing can be repeated on the rewrites that are `lost`.
    pub(crate) fn give_up_queues(&mut self, slots: SlotRange, lost: impl Fn(Key<'_>, &Rewrite) -> bool) {
        for (db, name) in self.site.shared_of(slots).map(|own| own.rewritten_keys(lost)).unwrap_or_default() {
            let key = Key { db, name: &name };
            let rewritten = self.site.shared_mut(slots).and_then(|own| own.beside.rewrites.get_mut(key));
            let queue = rewritten.map(|it| std::mem::take(&mut it.queue)).unwrap_or_default();
            if !queue.is_empty() {
                queue.values().for_each(|late| self.give_up(slots, late));
                self.write_notes(slots, key, queue.into_keys().map(|id| Note::Done(id, Vec::new())));
            }
        }
    }

    /// Keeps the write if it would have to be repeated.
    pub(crate) fn give_up(&mut self, slots: SlotRange, late: &LateWrite) {
        let plan = self.site.shared_of(slots).and_then(|own| plan_for(self.data, own, late, Occasion::Loss));
        plan.iter().filter(|plan| plan.is_lost).for_each(|plan| self.keep_lost(slots, late, plan));
    }

    fn keep_lost(&mut self, slots: SlotRange, late: &LateWrite, plan: &Plan) {
        let Effect { key, change } = late.effect();
        let (kind, element) = change.element().unwrap_or((Kind::String, b""));
        let hidden = plan.lost_step.map(|step| Change::Step { kind, element, on: late.version(), step });
        self.keep_late_write(slots, key, hidden.or(Some(change)), Cause::Late);
    }

    fn write_notes(&mut self, slots: SlotRange, key: Key<'_>, notes: impl IntoIterator<Item = Note>) {
        self.seal_batch();
        self.select_range(Some(slots.first));
        if let Some(mut author) = self.author() {
            author.note(key, REPETITION);
            notes.into_iter().for_each(|note| author.note(key, Change::WithinSite(&note.to_bytes())));
        }
        self.seal_batch();
    }

    /// Of the batches that have left the log of the dataset `theirs`, only the changed keys tell.
    pub(crate) fn count_dropped_late_writes(&mut self, slots: SlotRange, theirs: &Shared) {
        let Some(own) = self.site.shared_of(slots) else { return };
        let (changed, is_new) = (&theirs.state.changed, |version| !own.state.ledger.seen.has(version));
        for (db, name) in own.rewritten_keys(|key, it| changed.may_precede(key, it.delete, is_new)) {
            self.keep_late_write(slots, Key { db, name: &name }, None, Cause::Late);
            self.write_notes(slots, Key { db, name: &name }, [Note::Missed]);
        }
    }

    /// The same before this site gets back a rewrite that it has lost, with the dataset `theirs` or alone. Its author `knew`
    /// these batches.
    pub(crate) fn count_writes_dropped_before(
        &mut self,
        slots: SlotRange,
        (batch, knew): (&Batch, &VersionVector),
        theirs: Option<&Shared>,
    ) -> Option<()> {
        let ((key, delete), state) = (marker_of(batch)?, &theirs.or(self.site.shared_of(slots))?.state);
        if state.ledger.site_of_batch(batch) == self.data.config.site_id
            && state.changed.may_precede(key, delete?, |it| !knew.has(it))
        {
            self.count_value(key, Cause::Expired);
            self.write_notes(slots, key, [Note::Missed]);
        }
        Some(())
    }

    fn keep_late_write(&mut self, slots: SlotRange, key: Key<'_>, change: Option<Change<'_>>, cause: Cause) {
        let Some(rewritten) = self.site.shared_mut(slots).and_then(|own| own.beside.rewrites.get_mut(key))
        else {
            return;
        };
        let is_first = rewritten.counted_at_ms.is_none();
        let unix_ms = *rewritten.counted_at_ms.get_or_insert(self.data.now.unix_ms().0);
        self.site.losses.keys += u64::from(is_first);
        self.site.losses.keep_change(key, change, cause, unix_ms);
    }
}
