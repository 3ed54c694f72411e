//! The small form of a tentative expiry: the old value, and the batches that have expired it.
//!
//! Nearly every expiry becomes stable without another effect on its key. A [`History`] for each would take
//! ten allocations and 1.5 kB, so a million keys that expire together would fill `site-log-max-size`. An
//! [`ExpiredKey`] holds just enough to build that history, which happens when any other effect on the key
//! arrives.

use std::sync::Arc;

use squall_base::allocation::{allocation_bytes, arc_bytes, box_bytes};

use super::history::{Checkpoint, History};
use super::key::KeyVersions;
use super::row::{Form, unpack};
use super::{Author, Versions};
use crate::edit::Stamp;
use crate::effect::Change;
use crate::store::{Key, Saved};
use crate::version_vector::{Version, VersionVector};

/// A key that has been deleted by expiries whose authors had seen all of it, and on which nothing else has
/// happened since.
#[derive(Clone, Debug)]
pub(super) struct ExpiredKey {
    /// The value that the key had, in case the expiry is cancelled.
    pub value: Saved,
    /// The versions that the key had, if it had any.
    before: Option<Form>,
    /// The expiry that has deleted the key here.
    first: Expiry,
    /// The further expiries. Sites expire a key at about the same time, so several may have done so.
    later: Vec<Expiry>,
    /// The heap memory of this row, including the old value.
    pub bytes: usize,
}

/// One expiry of the key, with all that a history would log about it.
#[derive(Clone, Debug)]
struct Expiry {
    batch: Arc<ExpiringBatch>,
    stamp: Stamp,
    period: u64,
}

/// A batch with expiries. All keys that it has expired share one of these, so that they need no version
/// vectors of their own.
#[derive(Debug)]
pub(super) struct ExpiringBatch {
    version: Version,
    /// The causal context of the batch.
    knew: VersionVector,
    /// The batches that were here when this one was applied, for [`Checkpoint::seen`].
    seen: VersionVector,
}

impl ExpiringBatch {
    fn memory_bytes(&self) -> usize {
        arc_bytes(size_of::<ExpiringBatch>()) + self.knew.heap_bytes() + self.seen.heap_bytes()
    }
}

impl ExpiredKey {
    fn new(value: Saved, before: Option<Form>, first: Expiry) -> Box<ExpiredKey> {
        let bytes =
            box_bytes::<ExpiredKey>() + value.memory_bytes() + before.as_ref().map_or(0, Form::heap_bytes);
        Box::new(ExpiredKey { value, before, first, later: Vec::new(), bytes })
    }

    fn add(&mut self, expiry: Expiry) {
        self.later.reserve_exact(1);
        self.later.push(expiry);
        self.bytes += allocation_bytes(size_of::<Expiry>());
    }

    /// The period of the last expiry. The row goes when that period is stable.
    pub fn period(&self) -> u64 {
        self.later.last().unwrap_or(&self.first).period
    }

    /// Builds the history that the key would have had without the small form.
    pub fn to_versions(&self) -> KeyVersions {
        let before = self.before.clone().map(Form::into_general).unwrap_or_default();
        let mut history = History::after(Checkpoint {
            value: Some(Arc::clone(&self.value)),
            versions: Arc::unwrap_or_clone(before),
            seen: self.first.batch.seen.clone(),
        });
        for Expiry { batch, stamp, period } in [&self.first].into_iter().chain(&self.later) {
            history.add(
                Change::Expired(*stamp),
                Author { version: batch.version, knew: &batch.knew },
                *period,
            );
        }
        KeyVersions::of_history(history)
    }

    /// Restores the small form from the general one, which is the only one in a snapshot. `None` if the
    /// versions hold more than the small form can.
    pub fn of_versions(versions: &KeyVersions) -> Option<Box<ExpiredKey>> {
        let history = versions.history.as_deref()?;
        let Checkpoint { value, versions: before, seen } = &history.checkpoint;
        let has_only_history = versions.elements.is_empty()
            && versions.times.is_empty()
            && versions.births.is_empty()
            && versions.fields.is_empty()
            && versions.generations.is_none();
        if !has_only_history || history.cancelled > 0 {
            return None;
        }
        let mut expiries = Vec::new();
        let mut batch_bytes = 0;
        for logged in &history.log {
            let Change::Expired(stamp) = logged.change() else { return None };
            let batch = ExpiringBatch { version: logged.version, knew: logged.knew(), seen: seen.clone() };
            if !before.goes_with_an_expiry_by(&batch.knew) {
                return None;
            }
            batch_bytes += batch.memory_bytes();
            expiries.push(Expiry { batch: Arc::new(batch), stamp, period: logged.period });
        }
        let before = if before.is_empty() { None } else { Some(Form::of(Arc::new(before.clone()), true)) };
        let mut expiries = expiries.into_iter();
        let mut expired = ExpiredKey::new(value.clone()?, before, expiries.next()?);
        for expiry in expiries {
            expired.add(expiry);
        }
        expired.bytes += batch_bytes;
        Some(expired)
    }
}

impl KeyVersions {
    /// Whether the key is small, and an expiry by an author who `knew` these batches leaves nothing of it.
    /// The author has then seen all its times too, so none of them can cancel the expiry.
    fn goes_with_an_expiry_by(&self, knew: &VersionVector) -> bool {
        self.is_plain()
            && self.survivors.is_none()
            && self.value_versions().all(|version| knew.has(version))
            && self.times.iter().all(|time| knew.has(time.by))
            && self.births.batches().all(|(writer, number)| knew.of(writer) >= number)
    }
}

impl Form {
    fn goes_with_an_expiry_by(&self, knew: &VersionVector) -> bool {
        match self {
            Form::Set(string) => knew.has(string.version),
            Form::Packed { bytes, .. } => unpack(bytes).goes_with_an_expiry_by(knew),
            Form::General(versions) => versions.goes_with_an_expiry_by(knew),
            Form::Expired(expired) => {
                expired.before.as_ref().is_none_or(|it| it.goes_with_an_expiry_by(knew))
            }
        }
    }
}

impl Versions {
    /// Stores an expiry in the small form, after the batches `seen`. `save` returns the value of the key,
    /// which the caller then deletes. Returns false, and does nothing, if the expiry needs a history.
    pub(super) fn add_small_expiry(
        &mut self,
        key: Key<'_>,
        stamp: Stamp,
        author: Author<'_>,
        seen: &VersionVector,
        save: impl FnOnce() -> Saved,
    ) -> bool {
        let before = match self.find(key) {
            None => None,
            Some(form) if form.goes_with_an_expiry_by(author.knew) => self.take(key),
            Some(_) => return false,
        };
        // The first key of a batch is charged with what all its keys share.
        let mut batch_bytes = 0;
        self.last_expiring_batch.take_if(|batch| batch.version != author.version);
        let batch = self.last_expiring_batch.get_or_insert_with(|| {
            let batch =
                ExpiringBatch { version: author.version, knew: author.knew.clone(), seen: seen.clone() };
            batch_bytes = batch.memory_bytes();
            Arc::new(batch)
        });
        let expiry = Expiry { batch: Arc::clone(batch), stamp, period: self.period };
        let mut expired = match before {
            Some(Form::Expired(mut expired)) => {
                expired.add(expiry);
                expired
            }
            before => ExpiredKey::new(save(), before, expiry),
        };
        expired.bytes += batch_bytes;
        self.insert(key, Form::Expired(expired));
        true
    }
}
