//! The records of a site in the replication stream, and how they are applied.
//!
//! ```text
//! SITES RECORD <name>[@<slots>] <content> [<site>]
//! ```
//!
//! The primary, its replicas and the reader of the append-only file all go through [`apply_record`]. So they
//! have the same keys, versions and log, and a promoted replica or a restarted server can go on merging.

use squall_dataset::propagation::Propagation;
use squall_dataset::table::{CommandId, DataHandler};
use squall_dataset::{Blocking, Caller, DataContext, Dataset};
use squall_resp::{Args, Limits, Output, Parsed, Protocol, Reply, RequestParser};
use squall_site::{Batch, Change, Fit, Record, SlotRange, State};
use squall_store::Slot;
use squall_store::budget::Budget;
use squall_store::db::PREFETCHED_KEYS_MAX;
use squall_store::rdb::LongFields;

use crate::definitions::{DEFINITIONS_DB, follow_definitions, in_force};
use crate::keys::Keys;
use crate::site::{BesideKeys, Shared, Site, SiteData, SiteRange, is_in, observe};
use crate::stored::read_ranges;
use crate::stream_gaps::adopt_gaps;

pub(crate) const NO_DATASET: &str = "this server has no dataset of a site";
pub(crate) const UNREADABLE: &str = "what it holds for sites is damaged, or of a newer version";

/// Finds the handler of a request that is sent as [`Change::WithinSite`].
pub type FindLocalCommand = fn(Args<'_>) -> Option<(CommandId, DataHandler)>;

/// The third word of a record's command. It names the slots only if the range does not have all of them.
pub fn record_name(name: &[u8], slots: SlotRange) -> Vec<u8> {
    if slots.is_all() { name.to_vec() } else { [name, format!("@{slots}").as_bytes()].concat() }
}

/// Decodes a record and its range from the third and the fourth word of its command.
pub fn parse_record(name: &[u8], content: &[u8]) -> Option<(SlotRange, Record)> {
    let mut parts = name.splitn(2, |byte| *byte == b'@');
    let record = Record::from_words(parts.next()?, content)?;
    Some((parts.next().map_or(Some(SlotRange::all()), SlotRange::parse)?, record))
}

/// Appends the command of a record to the replication stream. The usual case, a batch outside a cluster,
/// builds no list of words.
fn append(propagation: &mut Propagation, slots: SlotRange, name: &[u8], rest: &[&[u8]]) {
    match (slots.is_all(), rest) {
        (true, [content]) => propagation.append_record(&[b"SITES", b"RECORD", name, content]),
        _ => propagation
            .append_record(&[&[b"SITES", &b"RECORD"[..], &record_name(name, slots)], rest].concat()),
    }
}

impl SiteData<'_> {
    /// Seals the open batch of each range, and propagates it.
    ///
    /// The batches stay open while a request that has written is unfinished. A batch is the unit of
    /// atomicity, so other sites would otherwise see half of a transaction or a script.
    pub fn seal_batch(&mut self) {
        if !self.data.observer.changes.is_empty() {
            self.send_changes();
        }
        if self.data.propagation.has_unfinished_request() {
            return;
        }
        for SiteRange { slots, shared, .. } in &mut self.site.ranges {
            if let Some(batch) = shared.as_mut().and_then(|shared| shared.state.seal()) {
                append(&mut self.data.propagation, *slots, b"unit", &[&batch.bytes]);
            }
        }
    }
}

/// Sends a record to the replicas and the append-only file.
pub fn propagate_record(data: &mut Dataset, slots: SlotRange, record: &Record) {
    let (name, content) = record.to_words();
    // These records give the dataset its home, which a reader without `site-id` could not know otherwise.
    let names_site = matches!(record, Record::Found(_) | Record::FullSyncEnd { .. });
    let words = [&content, data.config.site_id.as_bytes()];
    append(&mut data.propagation, slots, name, &words[..1 + usize::from(names_site)]);
}

/// The caller on whose behalf records are applied. It sees expired keys, so that the result of a merge does
/// not depend on the local clock.
pub(crate) fn merging_caller() -> Caller {
    Caller { is_primary_link: true, sees_expired: true, ..Caller::default() }
}

/// Replaces the state of the site by the one in `fields`, which have come with the keys of a snapshot. A
/// snapshot without such fields leaves a site without a dataset, or no site at all without `site-id`.
pub fn adopt_site(
    data: &mut Dataset,
    site: &mut Option<Box<Site>>,
    fields: &LongFields,
) -> Result<(), String> {
    let ranges = read_ranges(fields.iter(), data.keyspace.hash_seed()).ok_or(UNREADABLE)?;
    let ranges = if ranges.is_empty() { Site::of(data).map(|blank| blank.ranges) } else { Some(ranges) };
    let Some(ranges) = ranges else {
        *site = None;
        return Ok(());
    };
    let site = site.get_or_insert_default();
    for old in std::mem::replace(&mut site.ranges, ranges) {
        // The node has set these two, and no snapshot has them.
        if let Some(range) = site.range_mut(old.slots) {
            range.writer = old.writer;
            range.refusal = old.refusal;
        }
        site.free_later(old.shared);
    }
    observe(data, Some(site));
    Ok(())
}

/// Applies a record to a range, and creates the site and the range if they are missing. `home` is the site of
/// the primary that has written the record.
pub fn apply_record(
    data: &mut Dataset,
    own: &mut Option<Box<Site>>,
    slots: SlotRange,
    record: &Record,
    home: &str,
    find: FindLocalCommand,
) -> Result<(), String> {
    // The changes of keys that follow are not this server's writes, and must not become effects again.
    data.is_shared = false;
    data.observer.keeps_changes = false;
    // Only a primary takes the new gaps after each record.
    data.stream_readers.new_gaps.clear();
    let caller = std::mem::replace(&mut data.caller, merging_caller());
    let site = own.get_or_insert_default();
    let muted = data.propagation.pause_recording(true);
    if site.range(slots).is_none() {
        site.insert(SiteRange::new(slots));
    }
    let result = apply_to(data, site, slots, record, home, find);
    if result == Ok(true) {
        follow_definitions(data, &site.definitions());
    }
    data.caller = caller;
    data.propagation.resume_recording(muted);
    // A server without `site-id` is a plain one again once its last range has left.
    own.take_if(|site| site.ranges.is_empty() && data.config.site_id.is_empty());
    observe(data, own.as_deref());
    result.map(drop)
}

/// Applies a record to a range that exists. Returns true if definitions may have changed.
fn apply_to(
    data: &mut Dataset,
    site: &mut Site,
    slots: SlotRange,
    record: &Record,
    home: &str,
    find: FindLocalCommand,
) -> Result<bool, String> {
    let range = site.range_mut(slots).expect("the caller has added it");
    let seed = data.keyspace.hash_seed();
    match record {
        Record::Found(origin) => {
            let mut beside = BesideKeys { definitions: in_force(data), ..BesideKeys::new(slots, seed) };
            beside.lists.add_all(&data.keyspace, |key| is_in(data, slots, key));
            range.shared = Some(Shared { state: State::new(*origin, seed), beside, home: home.to_owned() });
        }
        Record::FullSyncPart(part) => {
            // Each part becomes a field of a snapshot, where an empty one would end the range.
            if !part.is_empty() {
                range.copy.parts.push(part.clone());
            }
            range.copy.decode(data, find)?;
        }
        Record::FullSyncChanges(_) => {
            range.copy.changes.push(record.to_words().1);
            range.copy.received(data, find)?;
        }
        Record::FullSyncSlots(last) => range.install_slots(data, *last, find)?,
        Record::FullSyncBroken => {
            let copy = range.copy.discard(data);
            site.garbage.push(copy);
        }
        Record::FullSyncEnd { keeps_own, rebase } => {
            let old = range.install_copy(data, (*keeps_own, rebase.as_ref()), home, find)?;
            let copy = range.copy.discard(data);
            site.garbage.push(copy);
            site.copies += u64::from(old.is_some());
            site.free_later(old);
            return Ok(true);
        }
        Record::Split(at) => split(data, range, *at)?.into_iter().for_each(|half| site.insert(half)),
        Record::Import(fields) => {
            let mut ranges = read_ranges(fields.iter().cloned(), seed).ok_or(UNREADABLE)?;
            site.insert(ranges.pop().filter(|range| range.slots == slots).ok_or(UNREADABLE)?);
            return Ok(true);
        }
        Record::StreamGaps(gaps) => adopt_gaps(data, gaps)?,
        Record::Leave => {
            let copy = range.copy.discard(data);
            let shared = range.shared.take();
            site.garbage.push(copy);
            site.free_later(shared);
            site.ranges.retain(|range| range.slots != slots);
        }
        _ => {
            let shared = range.shared.as_mut().ok_or(NO_DATASET)?;
            let result = shared.change(data, record, find);
            shared.put_edits_in_order(data);
            // Only the primary resolves contests. A replica gets the resolutions as records.
            if range.writer.is_none() {
                shared.state.versions.forget_contests();
            }
            let libraries = std::mem::take(&mut shared.beside.changed_libraries);
            site.changed_libraries.extend(libraries);
            return result;
        }
    }
    Ok(false)
}

/// Splits a range in two, of which the second begins at `at`. Both halves keep the whole log and the changed
/// keys, and ignore the keys of the other half. A copy that is being received has the old slots, and is
/// discarded.
fn split(data: &mut Dataset, range: &mut SiteRange, at: Slot) -> Result<[SiteRange; 2], String> {
    let halves =
        range.slots.split(at).filter(|_| !range.is_being_replaced()).ok_or("the slots cannot be split")?;
    drop(range.copy.discard(data));
    let whole = range.shared.take();
    Ok(halves.map(|slots| {
        let mut shared = whole.clone();
        if let Some(Shared { state, beside, .. }) = &mut shared {
            state.versions.retain(|key| is_in(data, slots, key));
            beside.lists.retain(|key| is_in(data, slots, key));
            beside.slots = slots;
        }
        SiteRange { shared, ..SiteRange::new(slots) }
    }))
}

impl Shared {
    /// Applies batches, or a record about batches such as their stability. Returns true if definitions have
    /// changed. [`Shared::put_edits_in_order`] has to follow before anything but another change.
    pub(crate) fn change(
        &mut self,
        data: &mut Dataset,
        record: &Record,
        find: FindLocalCommand,
    ) -> Result<bool, String> {
        if let batches @ [_, ..] = record.batches() {
            // All batches are checked first, so that none is applied in part.
            let has_database = |db| db < data.keyspace.databases() || db == DEFINITIONS_DB;
            if !batches.iter().flat_map(Batch::effects).all(|effect| has_database(effect.key.db)) {
                return Err("a batch writes to a database that does not exist here".to_owned());
            }
            return batches
                .iter()
                .try_fold(false, |defines, batch| Ok(self.merge(data, batch, find)? | defines));
        }
        self.put_edits_in_order(data);
        let Shared { state, beside, .. } = self;
        if !state.settle(record, &Keys { data, beside, list_event: "" }) {
            return Err("batches are missing that every site should have".to_owned());
        }
        // No slices run while a file loads, so stable versions would pile up until its end.
        while data.loading && state.versions.is_sweeping() {
            state.versions.sweep();
        }
        beside.evictions.forget_stable(&state.ledger);
        Ok(false)
    }

    /// Does the work that merges put off until the end of a run of batches, such as ordering late edits and
    /// replaying keys. Returns how many steps that took, from which the length of the next run follows.
    pub(crate) fn put_edits_in_order(&mut self, data: &mut Dataset) -> usize {
        let Shared { state, beside, .. } = self;
        let before = state.versions.ordering_steps;
        state.versions.put_in_order(&mut Keys { data, beside, list_event: "" });
        state.versions.ordering_steps - before
    }

    /// Merges one batch into the keys, and notifies clients. Returns true if it has changed definitions.
    fn merge(&mut self, data: &mut Dataset, batch: &Batch, find: FindLocalCommand) -> Result<bool, String> {
        let Shared { state, beside, home } = self;
        // The CRDTs converge only under causal delivery, and only if each batch is applied once.
        if state.ledger.fit(batch) != Fit::Next {
            return Err("a batch does not follow those that are here".to_owned());
        }
        // A site may have begun with the backup of another one. Under the name in that backup, it would take
        // the other site's positions in consumer groups for its own.
        if !data.config.site_id.is_empty() {
            home.clone_from(&data.config.site_id);
        }
        let is_own = state.ledger.site_of_batch(batch) == home;
        prefetch_keys(data, batch, state);
        let mut dirty = data.dirty;
        let mut defines = false;
        let keys = &mut Keys { data, beside, list_event: "rpush" };
        let mut missing = keys.find_missing(batch);
        if is_own {
            keys.add_evicted(batch, &mut missing);
        }
        state.merge(batch, keys, |keys, effect| {
            match effect.change {
                _ if keys.follow_eviction(effect, is_own) => {}
                _ if effect.key.db == DEFINITIONS_DB => defines = true,
                Change::WithinSite(commands) if is_own => {
                    run_within_site(keys.data, effect.key.db, commands, find)
                }
                // An effect that has lost to a concurrent one changes nothing, and publishes no event.
                _ if keys.data.dirty != dirty => keys.announce(effect),
                _ => {}
            }
            dirty = keys.data.dirty;
        });
        keys.evict_incomplete(missing, batch, state);
        Ok(defines)
    }
}

/// Loads the keys of a batch and their versions into the processor's cache. Like a pipeline of commands, a
/// merge would otherwise spend most of its time waiting for memory.
fn prefetch_keys(data: &Dataset, batch: &Batch, state: &State) {
    let mut keys = batch.effects().map(|it| it.key).filter(|key| key.db != DEFINITIONS_DB).peekable();
    while let Some(db) = keys.peek().map(|key| key.db)
        && let Some(mut prefetch) = data.keyspace.db(db).prefetch()
    {
        let names = [(); PREFETCHED_KEYS_MAX].map(|()| keys.next_if(|key| key.db == db).map(|key| key.name));
        names.iter().flatten().for_each(|name| prefetch.add(name, None));
        if prefetch.load() {
            state.versions.prefetch(db, names);
        }
    }
}

/// Runs the commands with which this site's primary has moved its consumer groups. Errors are ignored,
/// because a group may be gone when the batch comes back from another site.
fn run_within_site(data: &mut Dataset, db: usize, mut commands: &[u8], find: FindLocalCommand) {
    let mut parser = RequestParser::new();
    let mut discarded = Output::new();
    while let Ok(Parsed::Command { consumed }) = parser.parse(commands, &Limits::OF_SERVERS) {
        let args = parser.args(commands);
        if let Some((command, run)) = find(args) {
            let reply = Reply::new(&mut discarded, Protocol::Resp2);
            let budget = &Budget::unlimited();
            _ = run(&mut DataContext { budget, data, db, args, reply, command, blocking: Blocking::Denied });
        }
        commands = &commands[consumed..];
    }
}
