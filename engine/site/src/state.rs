//! What belongs to the dataset of a site besides its keys, and the batch that its primary is writing.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::codec::{Put, Reader};
use crate::edit::Stamp;
use crate::effect::Effect;
use crate::ledger::{Batch, Ledger};
use crate::store::Store;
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
    /// The greatest stamp of any edit so far.
    pub clock: Stamp,
    /// Periods that have ended, each with what had been applied at its end. Versions go period by period, in the order
    /// in which writes were applied here: a value that all have may be concurrent with one whose removal not all have.
    periods: VecDeque<(u64, VersionVector)>,
    /// The batch that is being written, without its bytes, and those.
    open: Option<Batch>,
    written: Vec<u8>,
}

impl State {
    /// `seed` is for the table of versions.
    pub fn new(origin: u64, seed: u64) -> State {
        let (ledger, versions) = (Ledger::new(origin), Versions::new(seed));
        State { ledger, versions, clock: Stamp(0), periods: VecDeque::new(), open: None, written: Vec::new() }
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
        self.versions.note(effect, self.open.as_ref().expect("a batch is open").version);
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

    /// Merges a batch that [`Ledger::fit`] calls the next. `merged` is called after each effect.
    pub fn merge<S: Store>(
        &mut self,
        batch: &Batch,
        store: &mut S,
        mut merged: impl FnMut(&mut S, &Effect<'_>),
    ) {
        assert!(self.open.is_none(), "a batch names all that its author had seen");
        let author = Author { version: batch.version, knew: self.ledger.enter(batch) };
        for effect in batch.effects() {
            self.versions.merge(&effect, author, store);
            self.clock.observe(&effect);
            merged(store, &effect);
        }
    }

    /// Every site has `stable`, and `dropped` leaves the log. False if this dataset has not all of them.
    pub fn mark_stable(&mut self, stable: &VersionVector, dropped: &VersionVector) -> bool {
        if !self.ledger.seen.covers(stable) || !self.ledger.seen.covers(dropped) {
            return false;
        }
        self.ledger.mark_stable(stable, dropped);
        self.periods.truncate(PERIODS_MAX);
        self.periods.push_back((self.versions.end_period(), self.ledger.seen.clone()));
        let over = self.periods.iter().take_while(|(_, seen)| self.ledger.stable.covers(seen)).count();
        if let Some((period, _)) = self.periods.drain(..over).next_back() {
            self.versions.drop_until(period);
        }
        true
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        self.ledger.write(out);
        self.versions.write(out);
        out.list(&self.periods, |out, (period, seen)| {
            out.number(*period);
            seen.write(out);
        });
    }

    pub fn read(from: &mut Reader<'_>, seed: u64) -> Option<State> {
        let (ledger, versions) = (Ledger::read(from)?, Versions::read(from, seed)?);
        let periods = from.list(|from| Some((from.number()?, VersionVector::read(from)?)))?;
        Some(State { ledger, versions, clock: Stamp(0), periods, open: None, written: Vec::new() })
    }
}
