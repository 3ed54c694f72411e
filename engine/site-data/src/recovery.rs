//! The primary adds its site's writes to a dataset that it has received, in slices, while clients go on with the old one.
//! Its replicas get the same changes as records.

use rand_core::Rng;
use squall_dataset::Dataset;
use squall_site::{
    Change, Key, Ledger, Loser, Merging, Present, Protocol, Rebase, Rebaser, Record, Recovery, SlotRange,
    VersionVector, Writer, run_bytes,
};

use crate::contests::Resolver;
use crate::copy::Received;
use crate::expiry::has_expired;
use crate::losses::Reconciled;
use crate::orphans::{adopt_as, find_orphans_beside};
use crate::reconciliation::Reconciler;
use crate::records::{FindLocalCommand, NO_DATASET, propagate_record};
use crate::site::{Shared, SiteData};

/// A slice ends when its batches are so long: a few milliseconds of work.
const SLICE_BYTES: usize = 64 << 10;
/// So much of a log is read or dropped in a slice. Each turn has one, so a request may wait for several.
pub(crate) const SLICE_LOG_BYTES: usize = 32 << 10;

/// How far a [`Recovery`] has come.
#[derive(Default)]
pub struct RecoveryProgress {
    has_begun: bool,
    stage: Stage,
    reconciled: Reconciled,
    /// How long the next slice has to be, after one with late edits.
    run_bytes: usize,
}

#[derive(Default)]
struct Stage {
    rebaser: Option<Rebaser>,
    reconciler: Option<Reconciler>,
    /// The writer that resolves the contests between the two sites' writes. Each one stays in the version vectors for good.
    resolver: Option<Writer>,
}

impl Stage {
    /// `token` is a writer that nobody has. With `forks`, the result is a fork by it. True when it is complete.
    fn step(
        &mut self,
        data: &Dataset,
        own: &Shared,
        (rebase, forks, token): (Option<&Rebase>, bool, Writer),
        changes: &mut Changes<'_>,
    ) -> Result<bool, String> {
        if forks && rebase.is_none() {
            let reconciler = self.reconciler.get_or_insert_with(|| Reconciler::new(token, own, changes));
            return reconciler.step(data, own, changes);
        }
        let present = Present {
            now_ms: data.now.unix_ms().0,
            has_expired: &|key, field| has_expired(data, key, field),
        };
        let has_all = catch_up((data, own), rebase, &mut self.rebaser, present, changes)?
            && !changes.has_losses()
            && resolve_contests(*self.resolver.get_or_insert(Writer(token.0 ^ 1)), data, own, changes)?;
        if has_all && own.state.ledger.protocol >= Protocol::Third {
            let Received { data: their_keys, shared: theirs, .. } = &mut *changes.received;
            their_keys.now = data.now;
            let adoption =
                adopt_as(their_keys, token, theirs, &own.home, find_orphans_beside(data, own, theirs));
            adoption.map_or(Ok(()), |record| changes.make(record))?;
        }
        match has_all && forks {
            true if changes.drop_log()? => changes.fork(own, token).map(|()| true),
            true => Ok(false),
            false => Ok(has_all),
        }
    }
}

/// Resolves a slice of the contests that this site's batches have opened, so that clients never see what has expired. True
/// when none is left.
fn resolve_contests(
    writer: Writer,
    data: &Dataset,
    own: &Shared,
    changes: &mut Changes<'_>,
) -> Result<bool, String> {
    let resolver =
        Resolver { writer, site: &own.home, stable_elsewhere: &VersionVector::default(), home: Some(data) };
    changes.received.put_in_order();
    let Received { data: their_keys, shared: theirs, .. } = &mut *changes.received;
    their_keys.now = data.now;
    if let Some(record) = resolver.take_resolutions(their_keys, theirs) {
        changes.make(record)?;
    }
    Ok(!changes.received.shared.state.versions.has_contests())
}

/// The changes of one slice.
pub(crate) struct Changes<'a> {
    pub received: &'a mut Received,
    find: FindLocalCommand,
    made: Vec<Record>,
    bytes: usize,
    bytes_max: usize,
    reconciled: &'a mut Reconciled,
}

impl<'a> Changes<'a> {
    pub fn to(
        received: &'a mut Received,
        reconciled: &'a mut Reconciled,
        find: FindLocalCommand,
    ) -> Changes<'a> {
        Changes { received, find, made: Vec::new(), bytes: 0, bytes_max: SLICE_BYTES, reconciled }
    }

    /// Before a change that may lose a write of the key. `own` is this site's dataset.
    pub fn lose(&mut self, key: Key<'_>, loser: Loser, own: &Dataset) {
        self.reconciled.note(key, loser, (own, &self.received.data));
    }

    /// Then the slice must not be the last: the losing values reach the disk before they are lost.
    pub fn has_losses(&self) -> bool {
        !self.reconciled.losses.commands.is_empty()
    }

    pub fn ledger(&self) -> &Ledger {
        &self.received.shared.state.ledger
    }

    pub fn make(&mut self, record: Record) -> Result<(), String> {
        self.received.change(&record, self.find)?;
        self.bytes += record.batches().iter().map(|batch| batch.bytes.len()).sum::<usize>();
        self.made.push(record);
        Ok(())
    }

    pub fn is_full(&self) -> bool {
        self.bytes >= self.bytes_max
    }

    /// Drops a slice of the log. True if that was all of it.
    pub fn drop_log(&mut self) -> Result<bool, String> {
        let ledger = self.ledger();
        if ledger.dropped != ledger.seen {
            let dropped = ledger.dropping(&ledger.seen, "", SLICE_LOG_BYTES as u64);
            self.make(Record::Stable { stable: VersionVector::default(), dropped })?;
        }
        Ok(self.ledger().dropped == self.ledger().seen)
    }

    /// The dataset counts all batches of `own`, and one more of `writer`, which no site has.
    pub fn fork(&mut self, own: &Shared, writer: Writer) -> Result<(), String> {
        let mut writers = own.state.ledger.writers();
        writers.push((writer, own.home.clone(), self.ledger().seen.of(writer) + 1));
        self.make(Record::Fork(writers))
    }
}

/// Merges a slice of the batches of `own` into a received dataset. True when that has all.
pub(crate) fn catch_up(
    (data, own): (&Dataset, &Shared),
    rebase: Option<&Rebase>,
    rebaser: &mut Option<Rebaser>,
    present: Present<'_>,
    changes: &mut Changes<'_>,
) -> Result<bool, String> {
    if let Some(rebase) = rebase {
        let (state, keys) = changes.received.state_and_keys();
        let rebaser = rebaser.get_or_insert_with(|| Rebaser::new(rebase, state));
        if !rebaser.prepare(state, &keys, SLICE_LOG_BYTES)
            || !rebaser.read_own_log(&own.state.ledger, SLICE_LOG_BYTES)
        {
            return Ok(false);
        }
    }
    while !changes.is_full() {
        let Some(mut batch) = own.state.ledger.next_batch_for(changes.ledger(), rebase)? else {
            return Ok(true);
        };
        if let Some(rebaser) = rebaser {
            // The rebaser reads what these replace.
            if batch.effects().any(|it| {
                matches!(it.change, Change::Put { merging: Merging::Sketch, .. } | Change::Expired(_))
            }) {
                changes.received.put_in_order();
            }
            let (state, keys) = changes.received.state_and_keys();
            batch = rebaser.rebase(&batch, state, &keys, present);
            for (db, name, loser) in rebaser.losses.drain(..) {
                changes.lose(Key { db, name: &name }, loser, data);
            }
        }
        changes.make(Record::Batch(batch))?;
    }
    Ok(false)
}

impl SiteData<'_> {
    /// Does a slice of the recovery, and propagates it. Once that is complete, returns the record that has to follow in the
    /// same turn.
    pub fn recover(
        &mut self,
        slots: SlotRange,
        (recovery, progress): (&Recovery, &mut RecoveryProgress),
        find: FindLocalCommand,
    ) -> Result<Option<Record>, String> {
        self.seal_batch();
        let range = self.site.range_mut(slots).ok_or(NO_DATASET)?;
        let rebase = recovery.rebase();
        if *recovery != Recovery::Discard
            && slots.is_all()
            && range.ledger().is_some_and(|it| !it.is_upgraded())
        {
            // A replica of the first release knows only this record.
            return Ok(Some(Record::FullSyncEnd { keeps_own: true, rebase: rebase.cloned() }));
        }
        let mut copy = std::mem::take(&mut range.copy);
        let received = copy.received(self.data, find)?;
        if !std::mem::replace(&mut progress.has_begun, true) && *recovery == Recovery::Merge {
            self.delete_expired_namesakes_beside(slots, &received.shared);
            received.shared.state.versions.reopen_late_writes(|key| has_expired(self.data, key, None));
        }
        let mut changes = Changes::to(received, &mut progress.reconciled, find);
        changes.bytes_max = SLICE_BYTES.max(progress.run_bytes);
        let token = Writer::new(0, self.data.rng.next_u64());
        let is_complete = match self.site.shared_of(slots).filter(|_| *recovery != Recovery::Discard) {
            None => Ok(true),
            Some(own) => progress.stage.step(self.data, own, (rebase, recovery.forks(), token), &mut changes),
        };
        progress.run_bytes = run_bytes(changes.received.put_in_order());
        self.site.losses.absorb(&mut changes.reconciled.losses);
        if !changes.made.is_empty() {
            changes.received.changes += 1;
            let record = Record::FullSyncChanges(changes.made);
            copy.changes.push(record.to_words().1);
            propagate_record(self.data, slots, &record);
        }
        let range = self.site.range_mut(slots).expect("it was there above");
        range.copy = copy;
        Ok(is_complete?.then(|| range.next_installing_record(self.data)))
    }
}
