//! Which batches a dataset has, which of them every site has, and the log of those that some site may lack.
//!
//! ```text
//! batch: version | name of the site, in a writer's first batch | what the writer has learned since its last | effects
//! ```

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use crate::codec::{Put, Reader};
use crate::effect::{Effect, Effects};
use crate::rebase::Rebase;
use crate::version_vector::{Version, VersionVector, Writer};

/// What a batch takes in the log besides its bytes.
const LOGGED_OVERHEAD_BYTES: u64 = 64;
/// What a writer had seen is forgotten when a writer of its site that is this many eras younger is stable.
const ERAS_KEPT: u64 = 8;

/// The effects of one turn of a writer.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Batch {
    pub version: Version,
    pub(crate) site: String,
    pub(crate) learned: VersionVector,
    pub(crate) effects_at: usize,
    pub bytes: Bytes,
}

impl Batch {
    /// `None` unless all of it can be read.
    pub fn read(bytes: Bytes) -> Option<Batch> {
        let mut from = Reader(&bytes);
        let (version, site, learned) =
            (Version::read(&mut from)?, from.text()?, VersionVector::read(&mut from)?);
        let effects_at = bytes.len() - from.0.len();
        while !from.0.is_empty() {
            Effect::read(&mut from)?;
        }
        Some(Batch { version, site, learned, effects_at, bytes })
    }

    pub(crate) fn write_head(out: &mut Vec<u8>, version: Version, site: &str, learned: &VersionVector) {
        version.write(out);
        out.string(site.as_bytes());
        learned.write(out);
    }

    pub fn effects(&self) -> Effects<'_> {
        Effects(Reader(&self.bytes[self.effects_at..]))
    }
}

/// Whether a batch can be applied.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fit {
    /// It has been applied before.
    Known,
    Next,
    /// Something is missing that its author had seen.
    Early,
    /// Its author had not seen values whose versions are gone. It would merge in another way than at other sites.
    Late,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Ledger {
    /// The same at all sites that come from one dataset.
    pub origin: u64,
    pub seen: VersionVector,
    pub stable: VersionVector,
    /// The batches that have left the log.
    pub dropped: VersionVector,
    /// Every site has said that it reads the second version of batches and messages.
    pub is_upgraded: bool,
    accounts: BTreeMap<Writer, Account>,
    log_bytes: u64,
}

/// What is kept of one writer.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct Account {
    site: String,
    /// What it had seen at its last batch, with that batch.
    knew: VersionVector,
    /// Its batches after those that were dropped, each with the size of all up to it.
    log: VecDeque<(Bytes, u64)>,
}

impl Account {
    fn push(&mut self, batch: Bytes) -> u64 {
        let size = logged_size(&batch);
        self.log.push_back((batch, self.log.back().map_or(0, |last| last.1) + size));
        size
    }
}

impl Ledger {
    pub(crate) fn new(origin: u64) -> Ledger {
        Ledger { origin, ..Ledger::default() }
    }

    pub fn fit(&self, batch: &Batch) -> Fit {
        let Version { writer, number, .. } = batch.version;
        let last = self.seen.of(writer);
        if number <= last {
            return Fit::Known;
        }
        if number > last + 1 || !self.seen.covers(&batch.learned) {
            return Fit::Early;
        }
        let knew = self.accounts.get(&writer).map(|account| &account.knew);
        let had = |other| batch.learned.of(other).max(knew.map_or(0, |knew| knew.of(other)));
        let had_all_stable = self.stable.iter().all(|(other, number)| had(other) >= number);
        if had_all_stable && had(writer) == last { Fit::Next } else { Fit::Late }
    }

    /// Enters the next batch of its writer. Returns what its author had seen, with the batch itself.
    pub(crate) fn enter(&mut self, batch: &Batch) -> &VersionVector {
        let Version { writer, number, .. } = batch.version;
        self.seen.raise(writer, number);
        let first = || Account { site: batch.site.clone(), ..Account::default() };
        let account = self.accounts.entry(writer).or_insert_with(first);
        self.log_bytes += account.push(batch.bytes.clone());
        account.knew.unite(&batch.learned);
        account.knew.raise(writer, number);
        &account.knew
    }

    /// What a writer had seen at its last batch.
    pub(crate) fn knew(&self, writer: Writer) -> VersionVector {
        self.accounts.get(&writer).map(|account| account.knew.clone()).unwrap_or_default()
    }

    /// What has been applied here since the last batch of `writer`.
    pub(crate) fn news_for(&self, writer: Writer) -> VersionVector {
        self.accounts
            .get(&writer)
            .map_or_else(|| self.seen.clone(), |account| self.seen.beyond(&account.knew))
    }

    pub(crate) fn mark_stable(&mut self, stable: &VersionVector, dropped: &VersionVector) {
        for (successor, _) in stable.iter().filter(|(writer, _)| self.stable.of(*writer) == 0) {
            let site = self.accounts.get(&successor).map(|account| account.site.clone());
            for (writer, account) in &mut self.accounts {
                if Some(&account.site) == site.as_ref() && writer.era() + ERAS_KEPT < successor.era() {
                    account.knew = VersionVector::default();
                }
            }
        }
        self.stable.unite(stable);
        for (writer, number) in dropped.beyond(&self.dropped).iter() {
            let Some(account) = self.accounts.get_mut(&writer) else { continue };
            let count = (number - self.dropped.of(writer)) as usize;
            self.log_bytes -= account.log.drain(..count).map(|(batch, _)| logged_size(&batch)).sum::<u64>();
            if account.log.len() <= account.log.capacity() / 8 {
                account.log.shrink_to_fit();
            }
        }
        self.dropped.unite(dropped);
    }

    /// What has to leave the log so that it takes `bytes_max` at most. The batches of other sites go first, since their
    /// authors keep them.
    pub(crate) fn overflow(&self, site: &str, bytes_max: u64) -> VersionVector {
        let (mut dropped, mut left) = (self.dropped.clone(), self.log_bytes);
        for is_own in [false, true] {
            for (writer, account) in self.accounts.iter().filter(|(_, it)| (it.site == site) == is_own) {
                for (batch, _) in &account.log {
                    if left <= bytes_max {
                        return dropped;
                    }
                    left -= logged_size(batch);
                    dropped.raise(*writer, dropped.of(*writer) + 1);
                }
            }
        }
        dropped
    }

    /// A batch of the log, and the size of its writer's batches up to it.
    pub(crate) fn logged(&self, writer: Writer, number: u64) -> Option<&(Bytes, u64)> {
        self.accounts.get(&writer)?.log.get(number.checked_sub(self.dropped.of(writer) + 1)? as usize)
    }

    pub(crate) fn batch(&self, writer: Writer, number: u64) -> Option<Batch> {
        Batch::read(self.logged(writer, number)?.0.clone())
    }

    /// The batches that `other` lacks, writer by writer. `None` if the log has not all of them.
    pub fn batches_beyond(&self, other: &VersionVector) -> Option<impl Iterator<Item = Batch>> {
        let of =
            move |(writer, last)| (other.of(writer) + 1..=last).filter_map(move |at| self.batch(writer, at));
        other.covers(&self.dropped).then(|| self.seen.iter().flat_map(of))
    }

    /// The batches that `source` lacks, in an order in which it can take them. `None` if it cannot take all.
    /// With `rebase` they include late ones, and all have to go through a [`crate::Rebaser`].
    pub fn batches_for(&self, source: &Ledger, rebase: Option<&Rebase>) -> Option<Vec<Batch>> {
        if rebase.is_some_and(|it| !source.seen.covers(&it.onto) || !source.seen.covers(&it.delivered)) {
            return None;
        }
        let is_next = |fit| fit == Fit::Next || fit == Fit::Late && rebase.is_some();
        let (mut trial, mut batches) = (source.clone(), Vec::new());
        while !trial.seen.covers(&self.seen) {
            let heads =
                self.seen.iter().filter_map(|(writer, _)| self.batch(writer, trial.seen.of(writer) + 1));
            let batch = { heads }.find(|batch| is_next(trial.fit(batch)))?;
            trial.enter(&batch);
            batches.push(batch);
        }
        (self.origin == source.origin).then_some(batches)
    }

    /// When the oldest batch of `site` was written that is in the log and that `other` lacks.
    pub(crate) fn oldest_beyond(&self, site: &str, other: &VersionVector) -> Option<u64> {
        let first = |writer| self.logged(writer, other.of(writer).max(self.dropped.of(writer)) + 1);
        self.writers_of(site)
            .filter_map(|writer| Some(Version::read(&mut Reader(&first(writer)?.0))?.unix_ms))
            .min()
    }

    /// A number that is equal where the origin and the batches are, and so the data.
    pub fn writes_id(&self) -> u64 {
        let mix = |id: u64, part: u64| (id ^ part).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29);
        self.seen.iter().flat_map(|(writer, number)| [writer.0, number]).fold(mix(0, self.origin), mix)
    }

    pub fn log_bytes(&self) -> u64 {
        self.log_bytes
    }

    pub fn site_of(&self, writer: Writer) -> Option<&str> {
        self.accounts.get(&writer).map(|account| account.site.as_str())
    }

    pub fn site_of_batch<'a>(&'a self, batch: &'a Batch) -> &'a str {
        self.site_of(batch.version.writer).unwrap_or(&batch.site)
    }

    /// The era of the next writer of `site`.
    pub fn next_era(&self, site: &str) -> u64 {
        self.writers_of(site).map(Writer::era).max().unwrap_or(0) + 1
    }

    fn writers_of(&self, site: &str) -> impl Iterator<Item = Writer> {
        self.accounts.iter().filter(move |(_, account)| account.site == site).map(|(writer, _)| *writer)
    }

    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        out.number(self.origin);
        self.stable.write(out);
        self.dropped.write(out);
        out.list(&self.accounts, |out, (writer, account)| {
            out.number(writer.0);
            out.string(account.site.as_bytes());
            account.knew.write(out);
            out.list(&account.log, |out, (batch, _)| out.string(batch));
        });
    }

    pub(crate) fn read(from: &mut Reader<'_>) -> Option<Ledger> {
        let mut ledger = Ledger::new(from.number()?);
        (ledger.stable, ledger.dropped) = (VersionVector::read(from)?, VersionVector::read(from)?);
        for _ in 0..from.number()? {
            let writer = Writer(from.number()?);
            let mut account =
                Account { site: from.text()?, knew: VersionVector::read(from)?, log: VecDeque::new() };
            for _ in 0..from.number()? {
                ledger.log_bytes += account.push(Bytes::copy_from_slice(from.string()?));
            }
            ledger.seen.raise(writer, ledger.dropped.of(writer) + account.log.len() as u64);
            if ledger.accounts.insert(writer, account).is_some() {
                return None;
            }
        }
        (ledger.seen.covers(&ledger.stable) && ledger.seen.covers(&ledger.dropped)).then_some(ledger)
    }
}

fn logged_size(batch: &Bytes) -> u64 {
    batch.len() as u64 + LOGGED_OVERHEAD_BYTES
}
