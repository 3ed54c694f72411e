//! A rebase takes an expired generation for missing, on either side.
//!
//! Merging tells namesakes apart by their versions, but a rebase has none for the other sites' values. It adds this site's
//! writes to whatever the name holds, which would go wrong in two ways:
//!
//! - fra's list expires during a partition, and nyc creates a list of that name. nyc's elements are rebased into fra's
//!   list, and vanish with it. So a rebased creation first expires a stored key whose time has passed.
//! - nyc's counter expires, and fra creates one of that name. nyc's increments are added to it, and nyc's time ends it. So
//!   the writes of a generation that has expired at this site are left out where they would meet another one.

use std::collections::{BTreeMap, BTreeSet};

use super::{Loser, Rebaser, Rewrite};
use crate::effect::{Change, Effect, Kind, Merging};
use crate::ledger::Ledger;
use crate::store::{Key, Store};
use crate::version_vector::{Version, VersionVector};

/// The database and the name of a key, and one of its fields unless the whole key is meant.
type Subject = (usize, Vec<u8>, Option<Vec<u8>>);

fn subject(key: Key<'_>, field: Option<&[u8]>) -> Subject {
    (key.db, key.name.to_vec(), field.map(<[u8]>::to_vec))
}

/// Tells whether a key, or one of its fields, is stored at the rebasing site and has expired.
pub type HasExpired<'a> = &'a dyn Fn(Key<'_>, Option<&[u8]>) -> bool;

/// The rebasing site at the moment of the rebase.
#[derive(Clone, Copy)]
pub struct Present<'a> {
    pub now_ms: u64,
    pub has_expired: HasExpired<'a>,
}

impl Present<'_> {
    /// For a rebase that replicas repeat by themselves, and that therefore must not depend on a clock.
    pub const TIMELESS: Present<'static> = Present { now_ms: 0, has_expired: &|_, _| false };
}

/// What a rebase knows about the expired generations of its own site.
#[derive(Default)]
pub(super) struct OwnExpiries {
    /// The batches of this site's log that have been searched for expiries.
    read: VersionVector,
    has_read_all_once: bool,
    /// The last batch that has expired each key and each field.
    last_expiries: BTreeMap<Subject, Version>,
    /// The keys and fields whose effects are left out, until they begin again.
    left_out: BTreeSet<Subject>,
    /// The keys whose expiry was left out, because the other sites have given them a longer time.
    outlived: BTreeSet<Subject>,
}

impl OwnExpiries {
    pub fn after(batches: &VersionVector) -> OwnExpiries {
        OwnExpiries { read: batches.clone(), ..OwnExpiries::default() }
    }

    pub fn note_outlived(&mut self, key: Key<'_>) {
        self.outlived.insert(subject(key, None));
    }

    /// Whether the generation that this batch begins has expired by now.
    fn has_passed(&self, key: Key<'_>, field: Option<&[u8]>, begun: Version, present: Present<'_>) -> bool {
        let is_later = |expiry: &Version| match expiry.writer == begun.writer {
            true => expiry.number > begun.number,
            false => expiry.unix_ms > begun.unix_ms,
        };
        self.last_expiries.get(&subject(key, field)).is_some_and(is_later)
            || (present.has_expired)(key, field)
    }
}

impl Rebaser {
    /// Searches about `bytes_max` of this site's log for expiries. True once it is at the end, which has to be before a batch
    /// is rebased. After that it reads all that is new, since the rebase would otherwise never gain on the clients.
    pub fn read_own_log(&mut self, own: &Ledger, bytes_max: usize) -> bool {
        let expiries = &mut self.own_expiries;
        let already_read = expiries.read.clone();
        let mut bytes = 0;
        for batch in own.batches_beyond(&already_read).into_iter().flatten() {
            for Effect { key, change } in batch.effects() {
                let field = match change {
                    Change::Expired(_) => None,
                    Change::FieldExpired(field) => Some(field),
                    _ => continue,
                };
                let last = expiries.last_expiries.entry(subject(key, field)).or_insert(batch.version);
                *last = batch.version.max(*last);
            }
            expiries.read.raise(batch.version.writer, batch.version.number);
            bytes += batch.bytes.len();
            if bytes >= bytes_max && !expiries.has_read_all_once {
                return false;
            }
        }
        expiries.has_read_all_once = true;
        true
    }

    /// True if the effect belongs to a generation that has expired at this site, and is left out. If it creates a key whose
    /// namesake has expired at the other sites, an expiry of that one is written first.
    pub(super) fn leaves_out_expired<'a, S: Store>(
        &mut self,
        effect: Effect<'a>,
        out: &mut Rewrite<'a, S>,
    ) -> bool {
        let Effect { key, change } = effect;
        let begins_key = matches!(change, Change::Begin | Change::Set { .. });
        let field = match change {
            Change::ProlongField { element, .. } | Change::FieldExpired(element) => Some(element),
            _ => change.element().filter(|(kind, _)| *kind == Kind::Hash).map(|(_, element)| element),
        };
        let left_out = &mut self.own_expiries.left_out;
        if !left_out.is_empty() {
            if begins_key {
                left_out.remove(&subject(key, None));
            } else if matches!(change, Change::Put { .. }) && field.is_some() {
                left_out.remove(&subject(key, field));
            }
            if left_out.contains(&subject(key, None)) || left_out.contains(&subject(key, field)) {
                return true;
            }
        }
        if !begins_key && change.element().is_none() || !self.is_open(key, out) {
            return false;
        }
        let passed = match out.store.head(key) {
            Some((_, stored_time)) if begins_key => {
                self.begin_beside(effect, stored_time, out).then_some(None)
            }
            // An increment that found no field has begun one. Any other put may have replaced a value that both sides had.
            Some((Kind::Hash, _)) if matches!(change, Change::Put { merging: Merging::Counter, .. }) => {
                let meets_field = field.is_some_and(|field| out.store.has(key, field));
                let has_passed =
                    meets_field && self.own_expiries.has_passed(key, field, out.version, out.present);
                has_passed.then_some(field)
            }
            // The others have deleted the key with its time, so this write would never expire.
            None if !begins_key && (out.present.has_expired)(key, None) => Some(None),
            _ => None,
        };
        let passed = passed.or_else(|| (!begins_key && self.is_late_for_namesake(key, out)).then_some(None));
        let Some(field) = passed else { return false };
        self.own_expiries.left_out.insert(subject(key, field));
        true
    }

    /// Whether a write went into a key that both sides had, and that has expired at both, while the others have begun it anew.
    /// The write would come back with their key. They may also have prolonged the old one, which the few rows that stand for all
    /// expired keys cannot rule out, so the key is counted.
    fn is_late_for_namesake<S: Store>(&mut self, key: Key<'_>, out: &Rewrite<'_, S>) -> bool {
        let is_stored_alive =
            out.store.head(key).is_some_and(|(_, time)| time.is_none_or(|at| at > out.present.now_ms));
        if !is_stored_alive
            || !self.may_have_expired(key, out)
            || !self.own_expiries.has_passed(key, None, out.version, out.present)
            || self.begun.contains(&(key.db, key.name.to_vec()))
        {
            return false;
        }
        self.lose(key, Loser::ThisSite);
        // After an old backup nothing is known of the others' expiries, and the write is kept.
        out.knew.covers(&out.state.ledger.agreed)
    }

    /// Decides about an effect that begins a key which the other sites have changed, and which has `stored_time` there. True
    /// if its generation is left out.
    fn begin_beside<'a, S: Store>(
        &mut self,
        Effect { key, change }: Effect<'a>,
        stored_time: Option<u64>,
        out: &mut Rewrite<'a, S>,
    ) -> bool {
        let has_stored_passed = stored_time.is_some_and(|time| time <= out.present.now_ms);
        if !self.own_expiries.has_passed(key, None, out.version, out.present) {
            if has_stored_passed {
                out.expire(key);
                self.own.insert((key.db, key.name.to_vec()));
            }
            return false;
        }
        if has_stored_passed {
            return true;
        }
        // The stored key may be the one that both sides had, and no namesake. This site has then replaced it by a SET, or
        // has added to it because the others had prolonged it. Where that cannot be ruled out, the loss is counted.
        let is_set = matches!(change, Change::Set { .. });
        let is_outlived = self.own_expiries.outlived.contains(&subject(key, None));
        if is_set && self.newest_unseen_change(key, out).is_none() {
            return false;
        }
        if !is_set && is_outlived && !self.may_have_expired(key, out) {
            return false;
        }
        if is_set || is_outlived {
            self.lose(key, Loser::ThisSite);
        }
        true
    }
}
