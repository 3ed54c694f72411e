//! The records of a site in the replication stream: `SITES RECORD <name>[@<slots>] <content> [<site>]`. The primary, its
//! replicas and the reader of the append-only file apply them in the same way.

use squall_resp::{Args, Output, Protocol, Reply};
use squall_site::{Batch, Change, Fit, Record, SlotRange, State};
use squall_store::Slot;
use squall_store::db::PREFETCHED_KEYS_MAX;
use squall_store::rdb::LongFields;

use super::capture::for_each_command;
use super::definitions::DEFINITIONS_DB;
use super::keys::Keys;
use super::site::{BesideKeys, Shared, Site, SiteRange};
use super::stored::read_ranges;
use crate::propagation::Propagation;
use crate::table::{CommandId, DataHandler};
use crate::{Blocking, Caller, DataContext, Dataset};

pub(super) const NO_DATASET: &str = "this server has no dataset of a site";
pub(super) const UNREADABLE: &str = "what it holds for sites is damaged, or of a newer version";

/// Finds the handler of a request that is sent as [`super::Sending::WithinSite`].
pub type FindLocalCommand = fn(Args<'_>) -> Option<(CommandId, DataHandler)>;

/// The third word of a record's command.
pub fn record_name(name: &[u8], slots: SlotRange) -> Vec<u8> {
    if slots.is_all() { name.to_vec() } else { [name, format!("@{slots}").as_bytes()].concat() }
}

/// The record and its range, from the third and the fourth word.
pub fn parse_record(name: &[u8], content: &[u8]) -> Option<(SlotRange, Record)> {
    let mut parts = name.splitn(2, |byte| *byte == b'@');
    let record = Record::from_words(parts.next()?, content)?;
    Some((parts.next().map_or(Some(SlotRange::all()), SlotRange::parse)?, record))
}

fn append(propagation: &mut Propagation, slots: SlotRange, name: &[u8], rest: &[&[u8]]) {
    match (slots.is_all(), rest) {
        (true, [content]) => propagation.append_record(&[b"SITES", b"RECORD", name, content]),
        _ => propagation
            .append_record(&[&[b"SITES", &b"RECORD"[..], &record_name(name, slots)], rest].concat()),
    }
}

impl Dataset {
    /// Ends the batches that are being written and propagates them, unless a request has written only a part of its own.
    pub fn seal_batch(&mut self) {
        if self.site.as_ref().is_some_and(|site| !site.changed.is_empty()) {
            self.send_changes();
        }
        let Some(site) = self.site.as_mut().filter(|_| !self.propagation.has_unfinished_request()) else {
            return;
        };
        for SiteRange { slots, shared, .. } in &mut site.ranges {
            if let Some(batch) = shared.as_mut().and_then(|shared| shared.state.seal()) {
                append(&mut self.propagation, *slots, b"unit", &[&batch.bytes]);
            }
        }
    }

    pub fn propagate_record(&mut self, slots: SlotRange, record: &Record) {
        let (name, content) = record.to_words();
        let names_site = matches!(record, Record::Found(_) | Record::FullSyncEnd { .. });
        let words = [&content, self.config.site_id.as_bytes()];
        append(&mut self.propagation, slots, name, &words[..1 + usize::from(names_site)]);
    }

    /// Takes over what came with the keys of another dataset.
    pub fn adopt_site(&mut self, fields: &LongFields) -> Result<(), String> {
        let mut ranges = read_ranges(fields.iter(), self.keyspace.hash_seed()).ok_or(UNREADABLE)?;
        if ranges.is_empty() && self.config.site_id.is_empty() {
            self.site = None;
            return Ok(());
        }
        if ranges.is_empty() {
            ranges = Site::new(self.config.cluster_enabled).ranges;
        }
        let site = self.site_mut();
        for old in std::mem::replace(&mut site.ranges, ranges) {
            if let Some(range) = site.range_mut(old.slots) {
                (range.writer, range.refusal) = (old.writer, old.refusal);
            }
            site.free_later(old.shared);
        }
        Ok(())
    }

    pub(super) fn merging_caller() -> Caller {
        Caller { is_primary_link: true, sees_expired: true, ..Caller::default() }
    }

    /// `home` is the site of the primary that has written the record.
    pub fn apply_site_record(
        &mut self,
        slots: SlotRange,
        record: &Record,
        home: &str,
        find: FindLocalCommand,
    ) -> Result<(), String> {
        // Without the site, changes of keys do not count as this server's writes.
        let mut site = self.site.take().unwrap_or_default();
        let (caller, muted) = (
            std::mem::replace(&mut self.caller, Dataset::merging_caller()),
            self.propagation.pause_recording(true),
        );
        if site.range(slots).is_none() {
            site.insert(SiteRange::new(slots));
        }
        let result = self.apply_to(&mut site, slots, record, home, find);
        if result == Ok(true) {
            self.follow_definitions(&site.definitions());
        }
        self.caller = caller;
        self.propagation.resume_recording(muted);
        self.site = Some(site).filter(|site| !site.ranges.is_empty() || !self.config.site_id.is_empty());
        result.map(drop)
    }

    /// True if definitions may have changed.
    fn apply_to(
        &mut self,
        site: &mut Site,
        slots: SlotRange,
        record: &Record,
        home: &str,
        find: FindLocalCommand,
    ) -> Result<bool, String> {
        let (range, seed) =
            (site.range_mut(slots).expect("the caller has added it"), self.keyspace.hash_seed());
        match record {
            Record::Found(origin) => {
                let mut beside =
                    BesideKeys { definitions: self.definitions(), ..BesideKeys::new(slots, seed) };
                beside.lists.add_all(&self.keyspace, |key| self.is_in(slots, key));
                range.shared =
                    Some(Shared { state: State::new(*origin, seed), beside, home: home.to_owned() });
            }
            Record::FullSyncPart(part) => {
                range.copy.parts.extend((!part.is_empty()).then(|| part.clone()));
                range.copy.decode(self, find)?;
            }
            Record::FullSyncChanges(_) => {
                range.copy.changes.push(record.to_words().1);
                range.copy.received(self, find)?;
            }
            Record::FullSyncSlots(last) => self.install_slots(range, *last, find)?,
            Record::FullSyncBroken => {
                let shared = self.discard_copy(std::mem::take(&mut range.copy));
                site.free_later(shared);
            }
            Record::FullSyncEnd { keeps_own, rebase } => {
                let old = self.install_copy(range, (*keeps_own, rebase.as_ref()), home, find)?;
                site.copies += u64::from(old.is_some());
                site.free_later(old);
                return Ok(true);
            }
            Record::Split(at) => self.split(range, *at)?.into_iter().for_each(|half| site.insert(half)),
            Record::Import(fields) => {
                let mut ranges = read_ranges(fields.iter().cloned(), seed).ok_or(UNREADABLE)?;
                site.insert(ranges.pop().filter(|range| range.slots == slots).ok_or(UNREADABLE)?);
                return Ok(true);
            }
            Record::Leave => {
                let (copy, shared) = (std::mem::take(&mut range.copy), range.shared.take());
                [self.discard_copy(copy), shared].into_iter().for_each(|shared| site.free_later(shared));
                site.ranges.retain(|range| range.slots != slots);
            }
            _ => {
                let shared = range.shared.as_mut().ok_or(NO_DATASET)?;
                let result = self.change_shared(shared, record, find);
                self.put_edits_in_order(shared);
                return result;
            }
        }
        Ok(false)
    }

    /// Both halves keep the log and the changed keys. Each ignores what is the other's.
    fn split(&mut self, range: &mut SiteRange, at: Slot) -> Result<[SiteRange; 2], String> {
        let halves = range
            .slots
            .split(at)
            .filter(|_| !range.is_being_replaced())
            .ok_or("the slots cannot be split")?;
        self.discard_copy(std::mem::take(&mut range.copy));
        let whole = range.shared.take();
        Ok(halves.map(|slots| {
            let mut shared = whole.clone();
            if let Some(Shared { state, beside, .. }) = &mut shared {
                state.versions.retain(|key| self.is_in(slots, key));
                beside.lists.retain(|key| self.is_in(slots, key));
                beside.slots = slots;
            }
            SiteRange { shared, ..SiteRange::new(slots) }
        }))
    }

    /// Applies batches, or a record about batches. True if definitions have changed. [`Dataset::put_edits_in_order`] has
    /// to follow before anything but another change.
    pub(super) fn change_shared(
        &mut self,
        shared: &mut Shared,
        record: &Record,
        find: FindLocalCommand,
    ) -> Result<bool, String> {
        if let batches @ [_, ..] = record.batches() {
            let has_database = |db| db < self.keyspace.databases() || db == DEFINITIONS_DB;
            if !batches.iter().flat_map(Batch::effects).all(|effect| has_database(effect.key.db)) {
                return Err("a batch writes to a database that does not exist here".to_owned());
            }
            return batches
                .iter()
                .try_fold(false, |defines, batch| Ok(self.merge(shared, batch, find)? | defines));
        }
        self.put_edits_in_order(shared);
        let Shared { state, beside, .. } = shared;
        let was_stable = state.ledger.stable.clone();
        if !state.settle(record, &Keys { data: self, beside, list_event: "" }) {
            return Err("batches are missing that every site should have".to_owned());
        }
        while self.loading && state.versions.is_sweeping() {
            state.versions.sweep();
        }
        beside.evictions.forget_stable(&state.ledger);
        if state.ledger.stable != was_stable {
            beside.rewrites.forget(&state.ledger.stable);
        }
        Ok(false)
    }

    /// Returns how many steps it took.
    pub(super) fn put_edits_in_order(&mut self, Shared { state, beside, .. }: &mut Shared) -> usize {
        let before = state.versions.ordering_steps;
        state.versions.put_in_order(&mut Keys { data: self, beside, list_event: "" });
        state.versions.ordering_steps - before
    }

    /// A merge mostly waits for memory, as a pipeline does.
    fn prefetch_keys(&self, batch: &Batch, state: &State) {
        let mut keys = batch.effects().map(|it| it.key).filter(|key| key.db != DEFINITIONS_DB).peekable();
        while let Some(db) = keys.peek().map(|key| key.db)
            && let Some(mut prefetch) = self.keyspace.db(db).prefetch()
        {
            let names =
                [(); PREFETCHED_KEYS_MAX].map(|()| keys.next_if(|key| key.db == db).map(|key| key.name));
            names.iter().flatten().for_each(|name| prefetch.add(name, None));
            if prefetch.load() {
                state.versions.prefetch(db, names);
            }
        }
    }

    fn merge(&mut self, shared: &mut Shared, batch: &Batch, find: FindLocalCommand) -> Result<bool, String> {
        let Shared { state, beside, home } = shared;
        if state.ledger.fit(batch) != Fit::Next {
            return Err("a batch does not follow those that are here".to_owned());
        }
        // A site may have begun with another one's backup.
        if !self.config.site_id.is_empty() {
            home.clone_from(&self.config.site_id);
        }
        let is_own = state.ledger.site_of_batch(batch) == home;
        beside.rewrites.note(batch);
        self.prefetch_keys(batch, state);
        let (mut dirty, mut defines) = (self.dirty, false);
        let keys = &mut Keys { data: self, beside, list_event: "rpush" };
        let missing = keys.find_missing(batch);
        state.merge(batch, keys, |keys, effect| {
            match effect.change {
                _ if keys.follow_eviction(effect, is_own) => {}
                _ if effect.key.db == DEFINITIONS_DB => defines = true,
                Change::WithinSite(commands) if is_own => {
                    keys.data.run_within_site(effect.key.db, commands, find)
                }
                _ if keys.data.dirty != dirty => keys.announce(effect),
                _ => {}
            }
            dirty = keys.data.dirty;
        });
        keys.evict_incomplete(missing, batch, state);
        Ok(defines)
    }

    /// Moves consumer groups as the site's primary did. A group may be gone if the batch comes back from another site.
    fn run_within_site(&mut self, db: usize, commands: &[u8], find: FindLocalCommand) {
        let mut discarded = Output::new();
        for_each_command(commands, |args| {
            if let Some((command, run)) = find(args) {
                let reply = Reply::new(&mut discarded, Protocol::Resp2);
                _ = run(&mut DataContext {
                    budget: &squall_store::budget::Budget::unlimited(),
                    data: self,
                    db,
                    args,
                    reply,
                    command,
                    blocking: Blocking::Denied,
                });
            }
        });
    }
}
