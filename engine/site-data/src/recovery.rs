//! Adds this site's writes to a [copy](crate::copy), so that installing the copy does not lose them.
//!
//! The exchange with the other sites chooses the way, as a [`Recovery`]:
//!
//! | way | when | result |
//! | --- | --- | --- |
//! | merge | the copy has the versions of all concurrent writes | nothing is lost |
//! | rebase | those versions are gone, but this site's batches are in its log | the batches come last |
//! | compare keys | this site's batches have left its log | see [`crate::reconciliation`] |
//!
//! The primary works in slices, while clients go on with the live dataset. Its replicas get each slice as a
//! record, so they need not repeat its decisions.

use rand_core::Rng;
use squall_dataset::Dataset;
use squall_site::{
    Change, ContestSearch, Effect, Key, Ledger, Loser, Merging, Present, Protocol, Rebase, Rebaser, Record,
    Recovery, SlotRange, VersionVector, Writer, run_bytes,
};

use crate::contests::Resolver;
use crate::copy::Received;
use crate::expiry::has_expired;
use crate::losses::Reconciled;
use crate::orphans::{adopt_as, find_orphans_beside};
use crate::reconciliation::Reconciler;
use crate::records::{FindLocalCommand, NO_DATASET, propagate_record};
use crate::site::{Shared, Site, SiteData};

/// A slice ends when its batches have this size, which is a few milliseconds of work.
const SLICE_BYTES: usize = 64 << 10;
/// The bytes of a log that one slice reads or drops. Each turn has a slice, so a request may wait for
/// several.
pub(crate) const SLICE_LOG_BYTES: usize = 32 << 10;

/// How far a [`Recovery`] has come.
#[derive(Default)]
pub struct RecoveryProgress {
    has_begun: bool,
    /// The search of the copy's versions for late writes, which precedes a merge.
    late_writes: ContestSearch,
    stage: Stage,
    reconciled: Reconciled,
    /// The size that the next slice needs, so that ordering its late edits stays a fixed share of its work.
    run_bytes: usize,
}

impl RecoveryProgress {
    /// Forgets a recovery that has ended or was given up. It may have entries for millions of keys, so the site
    /// frees them in slices.
    pub fn reset(&mut self, site: &mut Site) {
        let RecoveryProgress { stage, reconciled, .. } = std::mem::take(self);
        site.garbage.extend(stage.reconciler.map(Reconciler::into_garbage));
        let of_rebase = stage.rebaser.into_iter().flat_map(Rebaser::into_garbage);
        site.garbage.push(Box::new(of_rebase.chain(reconciled.into_garbage())));
    }
}

/// The state that the slices of a recovery hand on to each other.
#[derive(Default)]
struct Stage {
    rebaser: Option<Rebaser>,
    reconciler: Option<Reconciler>,
    /// The writer that resolves the contests between the two sites' writes. All slices use the same one,
    /// because each writer stays in the version vectors for good.
    resolver: Option<Writer>,
}

impl Stage {
    /// Does one slice, and returns true when the copy is ready to be installed.
    ///
    /// `token` is an unused writer, for the batches that the recovery writes itself. With `forks`, the result
    /// is a fork by that writer.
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
            versions: Some(&own.state.versions),
        };
        // The resolver's writer differs from `token`, which may adopt orphans and fork in the same slice.
        let resolver = *self.resolver.get_or_insert(Writer(token.0 ^ 1));
        // The recovery does not end before its losing values have reached the disk.
        let has_all = catch_up((data, own), rebase, &mut self.rebaser, present, changes)?
            && changes.request_end()
            && resolve_contests(resolver, data, own, changes)?;
        if has_all && own.state.ledger.protocol >= Protocol::Third {
            let Received { data: their_keys, shared: theirs, .. } = &mut *changes.received;
            their_keys.now = data.now;
            let adoption =
                adopt_as(their_keys, token, theirs, &own.home, find_orphans_beside(data, own, theirs));
            if let Some(record) = adoption {
                changes.make(record)?;
            }
        }
        if !has_all || !forks {
            return Ok(has_all);
        }
        while let Some((db, name)) = self.rebaser.as_mut().and_then(Rebaser::take_left_out) {
            changes.note_left_out(Key { db, name: &name }, (resolver, &own.home), present.now_ms)?;
            if changes.is_full() {
                return Ok(false);
            }
        }
        // A fork has no log. Dropping it in slices first keeps the fork itself short.
        if !changes.drop_log()? {
            return Ok(false);
        }
        changes.fork(own, token)?;
        Ok(true)
    }
}

/// Resolves a slice of the contests that this site's batches have opened in the copy, so that clients never
/// see what has expired. Returns true when none is left.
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
    // Nothing else advances the clock of the copy.
    their_keys.now = data.now;
    if let Some(record) = resolver.take_resolutions(their_keys, theirs) {
        changes.make(record)?;
    }
    Ok(!changes.received.shared.state.versions.has_contests())
}

/// The changes that one slice makes to the copy.
pub(crate) struct Changes<'a> {
    pub received: &'a mut Received,
    find: FindLocalCommand,
    /// The records that have been applied, and that the replicas have yet to get.
    made: Vec<Record>,
    /// The size of the batches among those records.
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

    /// Notes that a write of the key may be lost. This has to precede the change, while the losing value
    /// still exists. `own` is this site's live dataset.
    pub fn lose(&mut self, key: Key<'_>, loser: Loser, own: &Dataset) {
        self.reconciled.note(key, loser, (own, &self.received.data));
    }

    /// Asks whether this slice may be the last. It may not while losing values have yet to reach the disk,
    /// because the copy would replace them.
    pub fn request_end(&mut self) -> bool {
        self.reconciled.request_end()
    }

    /// The ledger of the copy.
    pub fn ledger(&self) -> &Ledger {
        &self.received.shared.state.ledger
    }

    /// Applies a record to the copy, and keeps it for the replicas.
    pub fn make(&mut self, record: Record) -> Result<(), String> {
        self.received.change(&record, self.find)?;
        self.bytes += record.batches().iter().map(|batch| batch.bytes.len()).sum::<usize>();
        self.made.push(record);
        Ok(())
    }

    /// Writes [`Change::LEFT_OUT_AS_EXPIRED`] for a key, as this writer of this site.
    pub fn note_left_out(&mut self, key: Key<'_>, author: (Writer, &str), now_ms: u64) -> Result<(), String> {
        // Replicas that run an earlier protocol could not read the effect.
        if self.ledger().protocol < Protocol::Sixth {
            return Ok(());
        }
        let effect = Effect { key, change: Change::LEFT_OUT_AS_EXPIRED };
        let batch = self.received.shared.state.compose(author, now_ms, std::iter::once(effect));
        self.make(Record::Batch(batch))
    }

    pub fn is_full(&self) -> bool {
        self.bytes >= self.bytes_max
    }

    /// Drops a slice of the copy's log, whose keys become changed keys. Returns true when the log is empty.
    pub fn drop_log(&mut self) -> Result<bool, String> {
        let ledger = self.ledger();
        if ledger.dropped != ledger.seen {
            let dropped = ledger.dropping(&ledger.seen, "", SLICE_LOG_BYTES as u64);
            self.make(Record::Stable { stable: VersionVector::default(), dropped })?;
        }
        Ok(self.ledger().dropped == self.ledger().seen)
    }

    /// Makes the copy a fork. It then counts all batches of `own` as seen, and one more of `writer`. No site
    /// has that batch or can get it, so the others can follow only by a full sync.
    pub fn fork(&mut self, own: &Shared, writer: Writer) -> Result<(), String> {
        let mut writers = own.state.ledger.writers();
        writers.push((writer, own.home.clone(), self.ledger().seen.of(writer) + 1));
        self.make(Record::Fork(writers))
    }
}

/// Merges a slice of the batches of `own` into the copy, after rebasing them if there is a `rebase`. Returns
/// true when the copy has all of them.
pub(crate) fn catch_up(
    (data, own): (&Dataset, &Shared),
    rebase: Option<&Rebase>,
    rebaser: &mut Option<Rebaser>,
    present: Present<'_>,
    changes: &mut Changes<'_>,
) -> Result<bool, String> {
    if let Some(rebase) = rebase {
        let (state, keys) = changes.received.state_and_keys();
        let rebaser = rebaser.get_or_insert_with(|| Rebaser::new(rebase, state, &own.state.ledger));
        if !rebaser.find_contexts(&own.state.ledger)
            || !rebaser.prepare(state, &keys, SLICE_LOG_BYTES)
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
            // The rebaser reads the values that these effects replace, so deferred work on them has to be
            // done first. It would otherwise read a HyperLogLog before its values are united, and lose items.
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
    /// Does a slice of the recovery, and propagates it.
    ///
    /// Once the copy has all writes of this site, this returns the record that installs it. The caller has to
    /// apply that in the same turn, before a client writes something that the copy lacks.
    pub fn recover(
        &mut self,
        slots: SlotRange,
        (recovery, progress): (&Recovery, &mut RecoveryProgress),
        find: FindLocalCommand,
    ) -> Result<Option<Record>, String> {
        self.seal_batch();
        let range = self.site.range_mut(slots).ok_or(NO_DATASET)?;
        let rebase = recovery.rebase();
        // The copy is taken out for the slice, which also needs the rest of the site.
        let mut copy = std::mem::take(&mut range.copy);
        let received = copy.received(self.data, find)?;
        // Before the first merge, the live dataset still tells which keys have expired at this site.
        if !progress.has_begun && *recovery == Recovery::Merge {
            let versions = &mut received.shared.state.versions;
            if !versions
                .reopen_late_writes(&mut progress.late_writes, |key| has_expired(self.data, key, None))
            {
                range.copy = copy;
                return Ok(None);
            }
            self.delete_expired_namesakes_beside(slots, &received.shared);
        }
        progress.has_begun = true;
        let mut changes = Changes::to(received, &mut progress.reconciled, find);
        changes.bytes_max = SLICE_BYTES.max(progress.run_bytes);
        let token = Writer::new(0, self.data.rng.next_u64());
        let is_complete = match self.site.shared_of(slots).filter(|_| *recovery != Recovery::Discard) {
            None => Ok(true),
            Some(own) => progress.stage.step(self.data, own, (rebase, recovery.forks(), token), &mut changes),
        };
        progress.run_bytes = run_bytes(changes.received.put_in_order());
        changes.reconciled.end_slice(is_complete == Ok(true), &mut self.site.losses);
        if !changes.made.is_empty() {
            changes.received.changes += 1;
            let record = Record::FullSyncChanges(changes.made);
            copy.changes.push(record.to_words().1);
            propagate_record(self.data, slots, &record);
        }
        let range = self.site.range_mut(slots).expect("it was there above");
        range.copy = copy;
        // An error is returned only now, after the replicas have got the changes that preceded it.
        if !is_complete? {
            return Ok(None);
        }
        Ok(Some(range.next_installing_record(self.data)))
    }
}
