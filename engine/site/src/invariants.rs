//! The invariants of a dataset's ledger, and of the versions of the values that were written last. Tests and
//! the simulator check them.

use std::collections::BTreeMap;

use squall_base::invariants::{Checked, ensure};

use crate::{Change, Element, Key, Kind, Ledger, Merging, State, Version, VersionVector, Versions};

/// Longer batches are skipped, since the check runs after each turn and has to stay cheap.
const BATCH_BYTES_MAX: usize = 1_024;

impl Ledger {
    /// Checks that the version vectors and the log fit together. The error states the invariant that is
    /// violated.
    pub fn check_invariants(&self) -> Checked {
        ensure(self.is_consistent(), "only batches that are here become stable or leave the log")?;
        ensure(self.stable.covers(&self.agreed), "what all sites have reported is stable")?;
        let mut bytes = 0;
        for (writer, account) in &self.accounts {
            let logged = self.seen.of(*writer) - self.dropped.of(*writer);
            ensure(account.log.len() as u64 == logged, "each batch is applied once, and none is skipped")?;
            ensure(self.seen.covers(&account.knew), "a batch is applied after all that its author had seen")?;
            bytes += account.log.bytes_of(usize::MAX);
        }
        ensure(bytes == self.log_and_backlog_bytes(), "the size of the log is that of its batches")
    }
}

impl Versions {
    /// Checks that only concurrent values lie side by side. A writer has seen its own values, so no two of
    /// them can be concurrent.
    pub fn check_invariants(&self, key: Key<'_>) -> Checked {
        let mut kinds = BTreeMap::new();
        let mut are_concurrent = true;
        self.for_each_element(key, |kind, _, Element { values, .. }| {
            for (at, writer) in values.iter().map(|value| value.version.writer).enumerate() {
                are_concurrent &= *kinds.entry(writer).or_insert(kind) == kind
                    && values[..at].iter().all(|other| other.version.writer != writer);
            }
        });
        ensure(are_concurrent, "a writer has one type in a key, and one value in an element")
    }
}

/// The last value that each writer has put. A value is watched until it is stable, or until a batch arrives
/// whose author had seen it, and so may have replaced it.
#[derive(Default)]
pub(crate) struct LastValues(Vec<LastValue>);

struct LastValue {
    version: Version,
    db: usize,
    key: Vec<u8>,
    kind: Kind,
    element: Vec<u8>,
    /// Whether the value is added to an expired value that comes back, or yields to it, instead of replacing
    /// it.
    respects_old_value: bool,
}

impl LastValues {
    /// Checks the observed-remove semantics: a write replaces all that its author had seen, and nothing else.
    /// `news` has the writers with new batches.
    pub fn check(&mut self, state: &State, news: &VersionVector) -> Checked {
        let State { ledger, versions, .. } = state;
        for (writer, number) in news.iter() {
            self.0.retain(|value| value.version.writer != writer);
            let is_short =
                ledger.logged(writer, number).is_some_and(|(bytes, _)| bytes.len() <= BATCH_BYTES_MAX);
            if !is_short {
                continue;
            }
            let Some(batch) = ledger.batch(writer, number) else { continue };
            let Some(effect) = batch.effects().filter(|it| !it.change.is_remark()).last() else { continue };
            let (kind, element, merging) = match effect.change {
                Change::Set { .. } => (Kind::String, &b""[..], Merging::Newest),
                Change::Put { kind, element, merging, .. } => (kind, element, merging),
                _ => continue,
            };
            let db = effect.key.db;
            let key = effect.key.name.to_vec();
            let element = element.to_vec();
            let is_conditional = batch
                .effects()
                .any(|it| it.key == effect.key && it.change == Change::IfMissing { kind, element: &element });
            let respects_old_value = merging != Merging::Newest || is_conditional;
            self.0.push(LastValue { version: batch.version, db, key, kind, element, respects_old_value });
        }
        let knew = |writer| &ledger.accounts[&writer].knew;
        self.0.retain(|LastValue { version, .. }| {
            let is_seen =
                news.iter().any(|(writer, _)| writer != version.writer && knew(writer).has(*version));
            !is_seen && !ledger.stable.has(*version)
        });
        self.0.iter().try_for_each(|LastValue { version, db, key, kind, element, respects_old_value }| {
            // The replay after a cancelled expiry may have folded this value into the old one, or left it
            // out.
            if *respects_old_value && versions.has_cancelled_expiry(Key { db: *db, name: key }, element) {
                return Ok(());
            }
            let check = |Element { values, .. }: &Element| {
                // The batch of a suspended script stays open between turns, so it is in the versions before
                // it is in the ledger. Its author has seen every value here, and has to replace them all.
                if values.iter().any(|it| Some(it.version) == state.open_version()) {
                    return ensure(values.len() == 1, "a write replaces the values that its author had seen");
                }
                ensure(
                    values.iter().any(|it| it.version == *version),
                    "a write leaves the values that its author had not seen",
                )?;
                let seen = values.iter().filter(|it| knew(version.writer).has(it.version));
                ensure(seen.count() == 1, "a write replaces the values that its author had seen")
            };
            versions.with_element(Key { db: *db, name: key }, *kind, element, check).unwrap_or(Ok(()))
        })
    }
}
