//! The ledger of a dataset: which batches it has, which of them are stable, and the log. The ledger enforces
//! causal delivery, in [`Ledger::fit`].
//!
//! ```text
//! batch:  version | name of the site | what the writer has learned since its last batch | effects
//! ```
//!
//! The name of the site is empty except in a writer's first batch. The causal context is sent as a delta, so
//! the ledger keeps the whole context of each writer's last batch.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use bytes::Bytes;

use crate::codec::{Put, Reader, piece};
use crate::effect::{Effect, Effects};
use crate::log::{Log, Logged, logged_size};
use crate::message::Protocol;
use crate::rebase::Rebase;
use crate::version_vector::{Version, VersionVector, Writer};

/// The causal context of a writer is forgotten once a writer of its site that is more than this many eras
/// younger has a stable batch. Otherwise each past writer would keep a whole version vector for ever.
const ERAS_KEPT: u64 = 8;

/// The effects of one turn of a writer, which every site applies atomically.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Batch {
    pub version: Version,
    /// The author's site. It is empty except in the first batch of a writer.
    pub(crate) site: String,
    /// See [`Batch::learned`].
    pub(crate) learned: VersionVector,
    /// Where the effects begin in `bytes`.
    pub(crate) effects_at: usize,
    /// The whole encoded batch, as it is logged and sent.
    pub bytes: Bytes,
}

impl Batch {
    /// Decodes a batch. Returns `None` unless every effect can be read, so that no batch is applied in part.
    pub fn read(bytes: Bytes) -> Option<Batch> {
        let mut from = Reader(&bytes);
        let (version, site, learned) = Batch::read_head(&mut from)?;
        let effects_at = bytes.len() - from.0.len();
        while !from.0.is_empty() {
            Effect::read(&mut from)?;
        }
        Some(Batch { version, site, learned, effects_at, bytes })
    }

    /// Encodes a batch. Only the first batch of a writer needs `site`.
    pub fn new<'a>(
        version: Version,
        site: &str,
        learned: &VersionVector,
        effects: impl Iterator<Item = Effect<'a>>,
    ) -> Batch {
        let mut bytes = Vec::new();
        Batch::write_head(&mut bytes, version, site, learned);
        let effects_at = bytes.len();
        effects.for_each(|effect| effect.write(&mut bytes));
        Batch { version, site: site.to_owned(), learned: learned.clone(), effects_at, bytes: bytes.into() }
    }

    fn read_head(from: &mut Reader<'_>) -> Option<(Version, String, VersionVector)> {
        Some((Version::read(from)?, from.text()?, VersionVector::read(from)?))
    }

    pub(crate) fn write_head(out: &mut Vec<u8>, version: Version, site: &str, learned: &VersionVector) {
        version.write(out);
        out.string(site.as_bytes());
        learned.write(out);
    }

    /// The part of the causal context that is new since the author's previous batch.
    pub fn learned(&self) -> &VersionVector {
        &self.learned
    }

    pub fn effects(&self) -> Effects<'_> {
        Effects(Reader(&self.bytes[self.effects_at..]))
    }
}

/// Whether a batch can be applied to a dataset.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fit {
    /// The batch has been applied before.
    Known,
    /// The batch can be applied now.
    Next,
    /// The batch has to wait for another one that its author had seen.
    Early,
    /// The author had not seen values whose versions are gone here. The batch would merge differently than at
    /// the sites that still have them, so it must not be applied.
    Late,
}

/// The batches of one dataset. `seen` covers `stable` and `dropped`, and `stable` covers `agreed`.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Ledger {
    /// Identifies the dataset with which the first site began. Only sites with the same origin can merge.
    pub origin: u64,
    /// The batches that have been applied.
    pub seen: VersionVector,
    /// The batches whose versions are dropped.
    pub stable: VersionVector,
    /// The stable batches that every site has reported. The other stable ones were forced stable.
    pub agreed: VersionVector,
    /// The batches that have left the log and the backlog.
    pub dropped: VersionVector,
    /// The protocol in use, which every site has said that it knows.
    pub protocol: Protocol,
    pub(crate) accounts: BTreeMap<Writer, Account>,
    /// The size of the log together with the backlog.
    log_bytes: u64,
}

/// What the ledger keeps for one writer.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct Account {
    site: String,
    /// The causal context of the writer's last batch, including that batch.
    pub(crate) knew: VersionVector,
    /// The writer's batches that follow the dropped ones.
    pub(crate) log: Log,
}

impl Ledger {
    pub(crate) fn new(origin: u64) -> Ledger {
        Ledger { origin, ..Ledger::default() }
    }

    /// Whether all sites know edits, forced stability and forks, which the first protocol lacks.
    pub fn is_upgraded(&self) -> bool {
        self.protocol >= Protocol::Second
    }

    /// Decides whether `batch` can be applied now.
    pub fn fit(&self, batch: &Batch) -> Fit {
        let Version { writer, number, .. } = batch.version;
        let last = self.seen.of(writer);
        // A batch can arrive twice, from its author and from a site that forwards it. Applying it again would
        // count its increments twice.
        if number <= last {
            return Fit::Known;
        }
        // Causal delivery. Without it:
        //
        // 1. fra adds a member to a set. nyc merges that, and removes the member.
        // 2. sgp gets nyc's batch first, and finds nothing to remove.
        // 3. fra's batch arrives, and the member stays at sgp alone.
        if number > last + 1 || !self.seen.covers(&batch.learned) {
            return Fit::Early;
        }
        let knew = self.accounts.get(&writer).map(|account| &account.knew);
        let had = |other| batch.learned.of(other).max(knew.map_or(0, |knew| knew.of(other)));
        // A value without a version is taken to be seen by every author, so the author must really have seen
        // all stable batches. Otherwise:
        //
        // 1. fra adds a member to a set, and forces that stable while nyc is away.
        // 2. nyc, which has its own value of that member, removes it.
        // 3. fra merges the removal and loses its member, which a site with the versions would keep.
        let had_all_stable = self.stable.iter().all(|(other, number)| had(other) >= number);
        // The context is complete only if it reaches the author's previous batch. It does not if a fork has
        // counted that batch without entering it, or if the context has been forgotten.
        if had_all_stable && had(writer) == last { Fit::Next } else { Fit::Late }
    }

    /// Enters the next batch of its writer into the log. Returns the batch's causal context and the batches
    /// that are here, both including the batch itself.
    pub(crate) fn enter(&mut self, batch: &Batch) -> [&VersionVector; 2] {
        let Version { writer, number, .. } = batch.version;
        self.seen.raise(writer, number);
        let first = || Account { site: batch.site.clone(), ..Account::default() };
        let account = self.accounts.entry(writer).or_insert_with(first);
        self.log_bytes += account.log.push(batch.bytes.clone());
        account.knew.unite(&batch.learned);
        account.knew.raise(writer, number);
        [&account.knew, &self.seen]
    }

    /// The causal context of the last batch of `writer`, including that batch.
    pub fn knew(&self, writer: Writer) -> VersionVector {
        self.accounts.get(&writer).map(|account| account.knew.clone()).unwrap_or_default()
    }

    /// The causal context of `batch`, which has to be the next one of its writer.
    pub fn knew_at(&self, batch: &Batch) -> VersionVector {
        let mut knew = self.knew(batch.version.writer);
        knew.unite(&batch.learned);
        knew
    }

    /// The delta of the causal context for the next batch of `writer`: what has been applied here since its
    /// last one.
    pub(crate) fn news_for(&self, writer: Writer) -> VersionVector {
        self.accounts
            .get(&writer)
            .map_or_else(|| self.seen.clone(), |account| self.seen.beyond(&account.knew))
    }

    /// Adds `stable` to the stable batches, and takes `dropped` out of the log.
    pub(crate) fn mark_stable(&mut self, stable: &VersionVector, dropped: &VersionVector) {
        // Only a writer's first stable batch can make older writers obsolete. See `ERAS_KEPT`.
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
            self.log_bytes -= account.log.pop((number - self.dropped.of(writer)) as usize);
        }
        self.dropped.unite(dropped);
    }

    /// Each writer with the name of its site and the number of its last batch.
    pub fn writers(&self) -> Vec<(Writer, String, u64)> {
        self.accounts.iter().map(|(writer, it)| (*writer, it.site.clone(), self.seen.of(*writer))).collect()
    }

    /// Counts the batches of these [`Ledger::writers`] as applied and as dropped, for a fork. The log has to
    /// be empty, since it cannot have a gap.
    pub(crate) fn absorb(&mut self, writers: &[(Writer, String, u64)]) {
        for (writer, site, number) in writers {
            self.accounts
                .entry(*writer)
                .or_insert_with(|| Account { site: site.clone(), ..Account::default() });
            self.seen.raise(*writer, *number);
        }
        self.dropped = self.seen.clone();
    }

    /// Returns what `dropped` becomes when about `bytes` of the batches `within` leave the log. The batches
    /// of other sites than `site` go first, since their authors keep them too.
    pub fn dropping(&self, within: &VersionVector, site: &str, bytes: u64) -> VersionVector {
        let mut dropped = self.dropped.clone();
        let mut freed = 0;
        for is_own in [false, true] {
            for (writer, account) in self.accounts.iter().filter(|(_, it)| (it.site == site) == is_own) {
                let before = self.dropped.of(*writer);
                let count_max = within.of(*writer).saturating_sub(before);
                let mut count = 0;
                while let Some((batch, _)) =
                    account.log.get(count as usize).filter(|_| freed < bytes && count < count_max)
                {
                    freed += logged_size(batch);
                    count += 1;
                }
                dropped.raise(*writer, before + count);
            }
        }
        dropped
    }

    /// Returns what `dropped` becomes when the backlog is trimmed. The oldest of the batches `stable` leave,
    /// until at most `kept_bytes` of them are left or about `bytes_max` have gone.
    pub(crate) fn keeping(&self, stable: &VersionVector, kept_bytes: u64, bytes_max: u64) -> VersionVector {
        let mut dropped = self.dropped.clone();
        let mut freed = 0;
        let excess = self.bytes_within(stable).saturating_sub(kept_bytes).min(bytes_max);
        let head = |writer, number| {
            let (batch, _) = self.logged(writer, number).filter(|_| number <= stable.of(writer))?;
            Some(Reverse((Version::read(&mut Reader(batch))?, logged_size(batch))))
        };
        // The heap has the first batch of each writer's log, so that batches leave in the order of their
        // times.
        let mut heads: BinaryHeap<_> =
            stable.iter().filter_map(|(writer, _)| head(writer, self.dropped.of(writer) + 1)).collect();
        while freed < excess
            && let Some(Reverse((Version { writer, number, .. }, size))) = heads.pop()
        {
            freed += size;
            dropped.raise(writer, number);
            heads.extend(head(writer, number + 1));
        }
        dropped
    }

    /// The size of those `batches` that are still in the log or the backlog.
    pub(crate) fn bytes_within(&self, batches: &VersionVector) -> u64 {
        let count = |writer| batches.of(writer).saturating_sub(self.dropped.of(writer)) as usize;
        self.accounts.iter().map(|(writer, account)| account.log.bytes_of(count(*writer))).sum()
    }

    pub fn drop_backlog(&mut self) {
        self.mark_stable(&VersionVector::default(), &self.agreed.clone());
    }

    /// An encoded batch, with the running total of the sizes in its writer's log. Returns `None` if the batch
    /// has been dropped or has not been applied.
    pub(crate) fn logged(&self, writer: Writer, number: u64) -> Option<&Logged> {
        self.accounts.get(&writer)?.log.get(number.checked_sub(self.dropped.of(writer) + 1)? as usize)
    }

    pub fn batch(&self, writer: Writer, number: u64) -> Option<Batch> {
        Batch::read(self.logged(writer, number)?.0.clone())
    }

    /// The [`Batch::learned`] of a batch in the log, without the cost of decoding its effects.
    pub(crate) fn learned_at(&self, writer: Writer, number: u64) -> Option<VersionVector> {
        let (bytes, _) = self.logged(writer, number)?;
        Batch::read_head(&mut Reader(bytes)).map(|(_, _, learned)| learned)
    }

    /// The batches that `other` lacks, writer by writer and so not in causal order. Returns `None` if some of
    /// them have been dropped.
    pub fn batches_beyond(&self, other: &VersionVector) -> Option<impl Iterator<Item = Batch>> {
        if !other.covers(&self.dropped) {
            return None;
        }
        let batches_of =
            move |(writer, last)| (other.of(writer) + 1..=last).filter_map(move |at| self.batch(writer, at));
        Some(self.seen.iter().flat_map(batches_of))
    }

    /// Picks the next of this ledger's batches to add to `source`, a dataset that has come by a full sync.
    /// Returns `None` when `source` has them all, and an error if it can take none of those that it lacks.
    ///
    /// With `rebase` the batch may be a late one, and has to go through a [`crate::Rebaser`].
    pub fn next_batch_for(
        &self,
        source: &Ledger,
        rebase: Option<&Rebase>,
    ) -> Result<Option<Batch>, &'static str> {
        const STUCK: &str = "it lacks writes that cannot be added to it";
        // A rebased batch claims to have seen `onto`, so the dataset must have that. It must also have
        // `delivered`, or a batch would exist in two forms: as another site has it, and rebased.
        let lacks = |it: &Rebase| !source.seen.covers(&it.onto) || !source.seen.covers(&it.delivered);
        if rebase.is_some_and(lacks) || self.origin != source.origin {
            return Err(STUCK);
        }
        if source.seen.covers(&self.seen) {
            return Ok(None);
        }
        let is_next = |fit| fit == Fit::Next || fit == Fit::Late && rebase.is_some();
        let mut heads =
            self.seen.iter().filter_map(|(writer, _)| self.batch(writer, source.seen.of(writer) + 1));
        heads.find(|batch| is_next(source.fit(batch))).map(Some).ok_or(STUCK)
    }

    /// The time in Unix milliseconds of the oldest batch of `site` that is in the log and that `other` lacks.
    pub(crate) fn oldest_beyond(&self, site: &str, other: &VersionVector) -> Option<u64> {
        let first = |writer| self.logged(writer, other.of(writer).max(self.dropped.of(writer)) + 1);
        self.writers_of(site)
            .filter_map(|writer| Some(Version::read(&mut Reader(&first(writer)?.0))?.unix_ms))
            .min()
    }

    /// A hash of the origin and the applied batches. Sites that have the same batches have converged, so
    /// equal ids stand for equal data.
    pub fn writes_id(&self) -> u64 {
        let mix = |id: u64, part: u64| (id ^ part).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29);
        self.seen.iter().flat_map(|(writer, number)| [writer.0, number]).fold(mix(0, self.origin), mix)
    }

    /// The size of the batches that some site may lack.
    pub fn log_bytes(&self) -> u64 {
        self.log_bytes - self.backlog_bytes()
    }

    /// The size of the batches that are kept although every site has reported them.
    pub fn backlog_bytes(&self) -> u64 {
        self.bytes_within(&self.agreed)
    }

    pub(crate) fn log_and_backlog_bytes(&self) -> u64 {
        self.log_bytes
    }

    pub fn site_of(&self, writer: Writer) -> Option<&str> {
        self.accounts.get(&writer).map(|account| account.site.as_str())
    }

    /// The site of a batch's author, also if the batch is its writer's first and has not been entered yet.
    pub fn site_of_batch<'a>(&'a self, batch: &'a Batch) -> &'a str {
        self.site_of(batch.version.writer).unwrap_or(&batch.site)
    }

    /// The era of the next writer of `site`.
    pub fn next_era(&self, site: &str) -> u64 {
        self.writers_of(site).map(Writer::era).max().unwrap_or(0) + 1
    }

    pub(crate) fn writers_of(&self, site: &str) -> impl Iterator<Item = Writer> {
        self.accounts.iter().filter(move |(_, account)| account.site == site).map(|(writer, _)| *writer)
    }

    pub(crate) fn into_pieces(self) -> impl Iterator<Item = Vec<u8>> {
        let head = piece(|out| {
            out.number(self.origin);
            self.stable.write(out);
            self.dropped.write(out);
            out.number(self.accounts.len() as u64);
        });
        head.chain(self.accounts.into_iter().flat_map(|(writer, account)| {
            let head = piece(|out| {
                out.number(writer.0);
                out.string(account.site.as_bytes());
                account.knew.write(out);
                out.number(account.log.len() as u64);
            });
            head.chain(account.log.into_batches().flat_map(|batch| piece(|out| out.string(&batch))))
        }))
    }

    /// Reads the head of a stored ledger. All stable batches count as agreed until the second part of the
    /// state says otherwise, since the first release has no second part and forces nothing.
    pub(crate) fn read_head(from: &mut Reader<'_>) -> Option<Ledger> {
        let origin = from.number()?;
        let stable = VersionVector::read(from)?;
        let dropped = VersionVector::read(from)?;
        Some(Ledger { agreed: stable.clone(), stable, dropped, ..Ledger::new(origin) })
    }

    /// Reads the head of one writer's account. Returns the writer, and the number of its batches that follow.
    pub(crate) fn read_writer(&mut self, from: &mut Reader<'_>) -> Option<(Writer, u64)> {
        let writer = Writer(from.number()?);
        if self.accounts.contains_key(&writer) {
            return None;
        }
        let account = Account { site: from.text()?, knew: VersionVector::read(from)?, log: Log::default() };
        let batches = from.number()?;
        self.accounts.insert(writer, account);
        self.seen.raise(writer, self.dropped.of(writer));
        Some((writer, batches))
    }

    pub(crate) fn read_batch(&mut self, writer: Writer, from: &mut Reader<'_>) -> Option<()> {
        self.log_bytes += self.accounts.get_mut(&writer)?.log.push(Bytes::copy_from_slice(from.string()?));
        self.seen.raise(writer, self.seen.of(writer) + 1);
        Some(())
    }

    pub(crate) fn is_consistent(&self) -> bool {
        self.seen.covers(&self.stable) && self.seen.covers(&self.dropped)
    }
}
