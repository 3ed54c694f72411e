//! What belongs to the dataset of a site besides its keys, and the batch that its primary is writing.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;

use crate::changed_keys::ChangedKeys;
use crate::codec::Reader;
use crate::edit::Stamp;
use crate::effect::{Change, Effect, Kind, Merging};
use crate::ledger::{Batch, Ledger};
use crate::message::Protocol;
use crate::record::Record;
use crate::store::{Key, Saved, Store};
use crate::version_vector::{Version, VersionVector, Writer};
use crate::versions::{Author, Versions};

/// With more periods than this, the newest one grows.
const PERIODS_MAX: usize = 64;
/// Capacity of the buffer for one batch that is kept for the next.
const KEPT_BYTES_MAX: usize = 256 << 10;

#[derive(Clone, Debug)]
pub struct State {
    pub ledger: Ledger,
    pub versions: Versions,
    pub changed: ChangedKeys,
    /// Changed keys that no site needs any more. The owner frees them in slices.
    pub discarded: ChangedKeys,
    /// The greatest stamp of any edit so far.
    pub clock: Stamp,
    /// Periods that have ended, each with what had been applied at its end. Versions go period by period, in the order
    /// in which writes were applied here: a value that all have may be concurrent with one whose removal not all have.
    pub(crate) periods: VecDeque<(u64, VersionVector)>,
    /// The batch that is being written, without its bytes, and those.
    open: Option<Batch>,
    written: Vec<u8>,
    /// The batch of the last HyperLogLog, and the place of its effect there.
    last_sketch: Option<(Version, Range<usize>)>,
}

impl State {
    /// `seed` is for the table of versions.
    pub fn new(origin: u64, seed: u64) -> State {
        State {
            ledger: Ledger::new(origin),
            versions: Versions::new(seed),
            changed: ChangedKeys::default(),
            discarded: ChangedKeys::default(),
            clock: Stamp(0),
            periods: VecDeque::new(),
            open: None,
            written: Vec::new(),
            last_sketch: None,
        }
    }

    /// Begins a batch of this site, unless one is open.
    #[inline]
    pub fn open(&mut self, writer: Writer, site: &str, unix_ms: u64) {
        if self.open.is_some() {
            return;
        }
        let version = Version { unix_ms, writer, number: self.ledger.seen.of(writer) + 1 };
        let site = if version.number == 1 { site.to_owned() } else { String::new() };
        let learned = self.ledger.news_for(writer);
        Batch::write_head(&mut self.written, version, &site, &learned);
        self.open =
            Some(Batch { version, site, learned, effects_at: self.written.len(), bytes: Bytes::new() });
    }

    /// Adds to the open batch what a command has done to the store.
    #[inline]
    pub fn note(&mut self, effect: &Effect<'_>) {
        effect.write(&mut self.written);
        self.clock.observe(effect);
        self.versions.note(effect, self.open.as_ref().expect("a batch is open").version, &self.ledger.seen);
    }

    /// Adds to the open batch the tentative expiry of a key, which has had this value.
    #[inline]
    pub fn note_expiry(&mut self, key: Key<'_>, value: Saved, now_ms: u64) {
        let version = self.open_version().expect("a batch is open");
        self.clock = self.clock.next(now_ms);
        Effect { key, change: Change::Expired(self.clock) }.write(&mut self.written);
        self.versions.note_expiry(key, value, self.clock, version, &self.ledger.seen);
    }

    /// Begins to use a protocol that every site knows.
    pub(crate) fn upgrade(&mut self, protocol: Protocol) {
        self.ledger.protocol = self.ledger.protocol.max(protocol);
        self.versions.has_generations = self.ledger.protocol >= Protocol::Sixth;
    }

    /// Adds a HyperLogLog to the open batch. If the effect before it has put one under the same key, no site will show that
    /// one. It becomes `empty`, and stays for its keyspace event. Returns the bytes that this saves.
    pub fn note_sketch(&mut self, key: Key<'_>, sketch: &[u8], empty: impl FnOnce() -> Vec<u8>) -> usize {
        let kind = Kind::String;
        let merging = Merging::Sketch;
        let blank;
        let put =
            |bytes| Effect { key, change: Change::Put { kind, element: b"", bytes, expires: None, merging } };
        let version = self.open_version().expect("a batch is open");
        let end = self.written.len();
        if let Some((batch, last)) = &self.last_sketch
            && *batch == version
            && last.end == end
            && Effect::read(&mut Reader(&self.written[last.start..])).is_some_and(|it| it.key == key)
        {
            self.written.truncate(last.start);
            blank = empty();
            put(&blank[..]).write(&mut self.written);
        }
        let start = self.written.len();
        self.note(&put(sketch));
        self.last_sketch = Some((version, start..self.written.len()));
        end.saturating_sub(start)
    }

    /// The next batch of a writer that has seen all that is here. The store does not show it, so it has to be merged.
    pub fn compose<'a>(
        &self,
        (writer, site): (Writer, &str),
        unix_ms: u64,
        effects: impl Iterator<Item = Effect<'a>>,
    ) -> Batch {
        let version = Version { unix_ms, writer, number: self.ledger.seen.of(writer) + 1 };
        let site = if version.number == 1 { site } else { "" };
        Batch::new(version, site, &self.ledger.news_for(writer), effects)
    }

    pub fn open_version(&self) -> Option<Version> {
        self.open.as_ref().map(|batch| batch.version)
    }

    /// The size of the open batch.
    pub fn open_bytes(&self) -> usize {
        self.written.len()
    }

    /// Ends the open batch, if there is one.
    pub fn seal(&mut self) -> Option<Batch> {
        let mut batch = self.open.take()?;
        batch.bytes = Bytes::copy_from_slice(&self.written);
        self.written.clear();
        self.written.shrink_to(KEPT_BYTES_MAX);
        self.ledger.enter(&batch);
        Some(batch)
    }

    /// Merges a batch that [`Ledger::fit`] calls the next. `merged` is called after each effect. [`Versions::put_in_order`]
    /// has to follow before anything but another merge.
    pub fn merge<S: Store>(
        &mut self,
        batch: &Batch,
        store: &mut S,
        mut merged: impl FnMut(&mut S, &Effect<'_>),
    ) {
        assert!(self.open.is_none(), "a batch names all that its author had seen");
        let [knew, seen] = self.ledger.enter(batch);
        let author = Author { version: batch.version, knew };
        for effect in batch.effects() {
            if !matches!(effect.change, Change::Flush | Change::WithinSite(_)) && !store.owns(effect.key) {
                continue;
            }
            self.versions.merge(&effect, author, seen, store);
            self.clock.observe(&effect);
            merged(store, &effect);
        }
    }

    /// Applies a record that changes no key. False if it does not fit this dataset.
    pub fn settle(&mut self, record: &Record, store: &impl Store) -> bool {
        let none = VersionVector::default();
        match record {
            Record::Upgrade(protocol) => self.upgrade(*protocol),
            Record::ForcedByAll => {
                self.versions.agree();
                self.versions.sweep();
            }
            Record::Stable { stable, dropped } => {
                self.note_changed_keys(stable, dropped, store);
                return self.mark_stable(stable, dropped);
            }
            Record::ForcedStable(stable) => return self.advance(stable, &none, &none),
            Record::Fork(writers) => {
                let seen = self.ledger.seen.clone();
                self.note_changed_keys(&none, &seen, store);
                self.ledger.mark_stable(&none, &seen);
                self.ledger.absorb(writers);
                self.advance(&self.ledger.seen.clone(), &none, &none);
                self.versions.agree();
                self.versions.sweep();
            }
            _ => return false,
        }
        true
    }

    /// The first release has kept no changed keys. But it has kept all versions, which name nearly the same.
    pub fn recover_changed_keys(&mut self) {
        if !self.ledger.agreed.covers(&self.ledger.dropped) {
            for key in self.versions.keys() {
                let values = self.versions.values(key);
                values.iter().for_each(|(.., value)| self.changed.note_key(key, value.version));
            }
        }
    }

    /// Before `dropped` leaves the log, of which every site has `agreed`.
    fn note_changed_keys(&mut self, agreed: &VersionVector, dropped: &VersionVector, store: &impl Store) {
        for (writer, last) in dropped.iter() {
            let known = [agreed, &self.ledger.agreed, &self.ledger.dropped].map(|it| it.of(writer));
            let first = known.into_iter().fold(0, u64::max) + 1;
            let batches = (first..=last).map_while(|number| self.ledger.batch(writer, number));
            batches.for_each(|batch| self.changed.note(&batch, store));
        }
    }

    /// Every site has `stable`, and `dropped` leaves the log. False if this dataset has not all of them.
    pub fn mark_stable(&mut self, stable: &VersionVector, dropped: &VersionVector) -> bool {
        self.advance(stable, stable, dropped)
    }

    fn advance(&mut self, stable: &VersionVector, agreed: &VersionVector, dropped: &VersionVector) -> bool {
        if !self.ledger.seen.covers(stable) || !self.ledger.seen.covers(dropped) {
            return false;
        }
        self.ledger.mark_stable(stable, dropped);
        self.ledger.agreed.unite(agreed);
        self.periods.truncate(PERIODS_MAX);
        self.periods.push_back((self.versions.end_period(), self.ledger.seen.clone()));
        let over = self.periods.iter().take_while(|(_, seen)| self.ledger.stable.covers(seen)).count();
        if let Some((period, _)) = self.periods.drain(..over).next_back() {
            self.versions.sweep_until(period);
        }
        if self.ledger.agreed.covers(&self.ledger.stable) {
            self.versions.agree();
        }
        self.versions.sweep();
        if self.changed.keys_len() > 0 && self.ledger.agreed.covers(&self.ledger.dropped) {
            self.discarded = std::mem::take(&mut self.changed);
        }
        true
    }
}
