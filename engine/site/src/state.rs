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

/// When this many periods are waiting to become stable, the newest one grows instead of a new one being
/// added. That bounds their memory while a site is away.
const PERIODS_MAX: usize = 64;
/// How much capacity the buffer of the open batch keeps for the next batch.
const KEPT_BYTES_MAX: usize = 256 << 10;

/// The replicated state of one range of slots, without its keys.
#[derive(Clone, Debug)]
pub struct State {
    pub ledger: Ledger,
    pub versions: Versions,
    /// The keys of the batches that were dropped before every site had reported them.
    pub changed: ChangedKeys,
    /// Changed keys that no site needs any more. The owner frees them in slices.
    pub discarded: ChangedKeys,
    /// The hybrid logical clock: the greatest stamp that this site has given or seen.
    pub clock: Stamp,
    /// The periods that have ended and still have versions, each with the batches that had been applied at
    /// its end. A *period* is the time between two records that advance stability.
    ///
    /// Versions are dropped period by period, in the order in which writes were applied here, and only when
    /// all batches up to the end of the period are stable. That a value's own batch is stable would not be
    /// enough: the value may be concurrent with another one whose removal not all sites have.
    pub(crate) periods: VecDeque<(u64, VersionVector)>,
    /// The batch that is being written. Its bytes are in `written` until it is sealed.
    open: Option<Batch>,
    written: Vec<u8>,
    /// The batch of the last HyperLogLog that was put, and the position of that effect in `written`.
    last_sketch: Option<(Version, Range<usize>)>,
}

impl State {
    /// `seed` seeds the hash function of the table of versions.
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

    /// Adds an effect of this site to the open batch, and notes its version. The command has already changed
    /// the store.
    #[inline]
    pub fn note(&mut self, effect: &Effect<'_>) {
        effect.write(&mut self.written);
        self.clock.observe(effect);
        self.versions.note(effect, self.open.as_ref().expect("a batch is open").version, &self.ledger.seen);
    }

    /// Adds the tentative expiry of a key to the open batch. The key's last `value` is kept, since another
    /// site may still cancel the expiry.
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

    /// Adds a HyperLogLog to the open batch. Returns the number of bytes that it saves as follows.
    ///
    /// Each change sends the whole HyperLogLog. A batch is atomic, so if the preceding effect has put one
    /// under the same key, no site will ever show that one. Its content is replaced by `empty`, and the
    /// effect stays only for its keyspace event.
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

    /// Makes the next batch of a writer that has seen all that is here. Unlike the effects of commands, these
    /// have not changed the store, so the caller has to merge the batch.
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

    /// Ends the open batch, if there is one, and enters it into the log.
    pub fn seal(&mut self) -> Option<Batch> {
        let mut batch = self.open.take()?;
        batch.bytes = Bytes::copy_from_slice(&self.written);
        self.written.clear();
        self.written.shrink_to(KEPT_BYTES_MAX);
        self.ledger.enter(&batch);
        Some(batch)
    }

    /// Merges a batch that [`Ledger::fit`] calls the next one, and calls `merged` after each effect.
    /// [`Versions::put_in_order`] has to follow before anything but another merge.
    pub fn merge<S: Store>(
        &mut self,
        batch: &Batch,
        store: &mut S,
        mut merged: impl FnMut(&mut S, &Effect<'_>),
    ) {
        // The causal context of an open batch is already written, and would not name this batch.
        assert!(self.open.is_none(), "a batch names all that its author had seen");
        let [knew, seen] = self.ledger.enter(batch);
        let author = Author { version: batch.version, knew };
        for effect in batch.effects() {
            // Both halves of a split range keep the whole log, and each merges only its own keys. A flush and
            // commands within a site are exempt, since they need not name a key.
            if !matches!(effect.change, Change::Flush | Change::WithinSite(_)) && !store.owns(effect.key) {
                continue;
            }
            self.versions.merge(&effect, author, seen, store);
            self.clock.observe(&effect);
            merged(store, &effect);
        }
    }

    /// Applies a record that changes no key. Returns false for any other record, and for one that names
    /// batches which this dataset lacks.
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
            Record::Removals(rows) => return self.changed.read_rows(rows).is_some(),
            Record::Fork(writers) => {
                // The keys are noted while their batches are still in the log, which `absorb` needs empty.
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

    /// Fills in the changed keys of a state that the first release has stored. That release kept none. But it
    /// kept the versions of all batches that were not agreed, and those name nearly the same keys.
    pub fn recover_changed_keys(&mut self) {
        if !self.ledger.agreed.covers(&self.ledger.dropped) {
            for key in self.versions.keys() {
                let values = self.versions.values(key);
                values.iter().for_each(|(.., value)| self.changed.note_key(key, value.version));
            }
        }
    }

    /// Notes the keys of the batches `dropped`, which are about to leave the log. Agreed batches are skipped,
    /// both those of the ledger and those of `agreed`, since every site has them.
    fn note_changed_keys(&mut self, agreed: &VersionVector, dropped: &VersionVector, store: &impl Store) {
        for (writer, last) in dropped.iter() {
            let known = [agreed, &self.ledger.agreed, &self.ledger.dropped].map(|it| it.of(writer));
            let first = known.into_iter().fold(0, u64::max) + 1;
            let batches = (first..=last).map_while(|number| self.ledger.batch(writer, number));
            batches.for_each(|batch| self.changed.note(&batch, store));
        }
    }

    /// Notes that every site has reported `stable`, and takes `dropped` out of the log. Returns false if this
    /// dataset lacks any of those batches.
    pub fn mark_stable(&mut self, stable: &VersionVector, dropped: &VersionVector) -> bool {
        self.advance(stable, stable, dropped)
    }

    /// Advances the three version vectors of the ledger, ends the current period, and begins to drop the
    /// versions of the periods that are now stable. Returns false, and changes nothing, if batches are
    /// missing.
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
        // Edits and concurrent values outlast forced stability. Once nothing is forced, they can go too.
        if self.ledger.agreed.covers(&self.ledger.stable) {
            self.versions.agree();
        }
        self.versions.sweep();
        // Every site has all dropped batches by now, so no comparison of keys will ask about them.
        if self.changed.keys_len() > 0 && self.ledger.agreed.covers(&self.ledger.dropped) {
            self.discarded = std::mem::take(&mut self.changed);
        }
        true
    }
}
