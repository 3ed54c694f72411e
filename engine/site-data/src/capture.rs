//! Finds the effects of a command.
//!
//! Handlers know nothing of sites. Each command declares a [`Footprint`] instead, which says what it may
//! change. Before the handler runs, this module remembers as much of the keys as that footprint requires.
//! Afterwards it takes the changed keys from the dataset's observer, and describes each change by the finest
//! effects that fit.
//!
//! A key can always be *sent whole*, by [`Author::replace`]. That converges too, but concurrent increments
//! and edits of the old value are lost with that value. So it is for commands that replace a key, and
//! `refusals` keeps out the changes that no effect describes.

use std::ops::Range;

use bytes::BytesMut;
use squall_dataset::table::{Command, Footprint, Group, Handler, Part};
use squall_dataset::{CommandError, CommandResult, ElementChange, KeyChange};
use squall_resp::{Args, encode_command};
use squall_site::{Change, Content, Key, Kind, Merging, Patch, Protocol, Saved, Undo};
use squall_store::{Entry, Stream, parse_i64, rdb};

use crate::author::Author;
use crate::births::Replacement;
use crate::definitions::{Definitions, in_force};
use crate::deletes::Named;
use crate::edits;
use crate::elements::{content_of, expiry_of, kind_of, len_of};
use crate::numbers::COUNTER_MAX;
use crate::site::{SiteData, site_slot};

/// An open batch beyond this size is sealed before the next request, and not only at the end of the turn.
const BATCH_BYTES: usize = 64 << 10;

/// A command that changes a part of its keys.
#[derive(Clone, Copy)]
struct Call<'a> {
    name: &'a str,
    args: Args<'a>,
    part: Part,
}

/// The state of a key before a command, as far as the command's effects depend on it.
struct Before<'a> {
    name: &'a [u8],
    /// The key's kind. `None` if the key was missing or had expired.
    kind: Option<Kind>,
    /// A checkpoint of the key if it had expired but was still stored. The handler is about to discard that
    /// value.
    expired: Option<Saved>,
    expires: Option<u64>,
    /// The number of elements, or for a string the number of bytes.
    len: usize,
    /// The bytes that a patch replaces.
    overwritten: Vec<u8>,
    /// The elements that the arguments may name, each with its content if it existed.
    named: Vec<(&'a [u8], Option<Content>)>,
    /// The whole value if it is a stream, whose effects are found by comparison.
    stream: Option<Box<Stream>>,
    /// The edit to send if the command removes the last member. Afterwards no value is left to derive it
    /// from.
    emptying: Option<Vec<u8>>,
}

/// A command that is to run at a site.
#[derive(Clone, Copy)]
pub struct SiteCommand<'a, H: 'static> {
    pub command: &'a Command<H>,
    pub full_name: &'a str,
    pub footprint: Footprint,
    pub db: usize,
    pub args: Args<'a>,
    /// Whether the command writes a key or an element only if that is missing, as SET NX does.
    pub only_creates: bool,
    /// Whether the command repeats a definition that its cluster has already, for a new primary.
    pub is_offered: bool,
}

/// What [`SiteData::begin_write`] hands to [`SiteData::end_write`], across the handler of a write.
pub struct Capture<'a> {
    known: Known<'a>,
    /// The dataset's count of changes before the handler.
    dirty: u64,
    /// Whether the recording of commands for the replication stream was paused already.
    was_muted: bool,
    /// The command's range. Making room for a large value may evict other keys, and select their ranges.
    selected: usize,
}

/// What has been remembered before a write, depending on its footprint.
enum Known<'a> {
    Nothing,
    /// Whether the key of a SET was missing.
    Set {
        is_birth: bool,
    },
    /// The sorted names of the keys to which a command that writes whole keys does not give birth.
    Continued(Vec<&'a [u8]>),
    /// The keys of a command that changes a part of them.
    Keys(Part, Vec<Before<'a>>),
    /// The elements of the small collections that DEL or UNLINK is about to delete.
    Elements(Vec<Named<'a>>),
    /// The definitions that were in force.
    Definitions(Definitions),
    /// The position in the replication stream from which a command on consumer groups records.
    Propagated((usize, usize)),
}

impl SiteData<'_> {
    /// Decides whether a command may run at a site, and selects its range. This precedes every handler.
    /// Returns true for a write, whose handler has to run between [`SiteData::begin_write`] and
    /// [`SiteData::end_write`].
    #[inline]
    pub fn admit<H: Copy>(&mut self, request: &SiteCommand<'_, H>) -> Result<bool, CommandError> {
        let SiteCommand { command, footprint, db, args, .. } = *request;
        if !matches!(command.handler, Handler::Data(_)) || self.open_bytes() > BATCH_BYTES {
            // Earlier requests must not wait for the end of a script, and a snapshot needs whole batches.
            self.seal_batch();
            self.report_memory();
        } else if !self.data.observer.changes.is_empty() {
            // Changes from outside a command must not be taken for those of this one.
            self.send_changes();
        }
        match footprint {
            // The keys would have writes that the snapshot's log lacks, since their batch cannot be sealed
            // yet.
            Footprint::Snapshot if self.open_bytes() > 0 => Err(CommandError::line(
                "ERR A site takes no snapshot in the middle of a transaction that has written",
            )),
            Footprint::Nothing | Footprint::Snapshot => Ok(false),
            // Sentinels find each other through this channel, and each site has Sentinels of its own.
            Footprint::Message if args.at(1) == b"__sentinel__:hello" => Ok(false),
            Footprint::Message => {
                let is_primary = self.site.ranges.iter().any(|range| range.has_writer());
                // Only a primary has connections to the other sites.
                if is_primary {
                    self.site.published.push((args.at(1).to_vec(), args.at(2).to_vec()));
                }
                Ok(false)
            }
            _ => {
                // In a cluster all keys of a command share a slot, so the first key decides the range.
                let first_key = || command.find_keys(args)?.first().map(|it| args.at(it.index));
                let key = if self.data.config.cluster_enabled { first_key() } else { None };
                let slot = key.map(|name| self.data.slot_of_key(db, name));
                self.select_range(slot);
                if let Some(refusal) = self.site.refusal(slot, true) {
                    return Err(CommandError::line(refusal.to_owned()));
                }
                self.check_merges(request)?;
                // A node without slots has no batch to write to. It propagates the command itself to its
                // replicas.
                Ok(!self.site.ranges.is_empty())
            }
        }
    }

    /// The size of the open batches of all ranges.
    fn open_bytes(&self) -> usize {
        self.site.all_shared().map(|shared| shared.state.open_bytes()).sum()
    }

    /// Tells the dataset how much memory the site takes, for a handler that asks how much room is left.
    #[inline]
    fn report_memory(&mut self) {
        if self.data.config.maxmemory_bytes > 0 {
            self.data.observer.consumer_bytes = self.site.memory_bytes(self.data.config.site_log_bytes_max);
        }
    }

    /// Prepares a write for its handler, and remembers what its effects will depend on. Fails if an increment
    /// would take a counter beyond the range that sites can add up.
    #[inline]
    pub fn begin_write<'a, H: Copy>(
        &mut self,
        request: &SiteCommand<'a, H>,
    ) -> Result<Capture<'a>, CommandError> {
        let SiteCommand { command, footprint, db, args, .. } = *request;
        self.invalidate_evicted(request);
        self.remove_emptied_hashes(request);
        // A command that changes a part of its key needs no such step, because `look_before` saves an expired
        // value.
        if request.only_creates && !matches!(footprint, Footprint::Within(_)) {
            let names =
                command.find_keys(args).unwrap_or_default().into_iter().map(|found| args.at(found.index));
            self.expire_before_creating(db, names);
        }
        let known = match footprint {
            Footprint::Within(part) => {
                let befores = self.look_before(command, db, Call { name: request.full_name, args, part });
                let befores = befores.inspect_err(|_| self.data.propagation.leave_to_batch())?;
                match part {
                    // With an encoder, handlers report their edits. A site with the first protocol could not
                    // read those.
                    Part::Value if self.site.is_upgraded() => {
                        self.data.observer.edit_encoder = Some(edits::encode)
                    }
                    // The mark keeps two sites from generating the same id for different entries.
                    Part::Stream => self.data.id_mark = self.author().map(|author| author.mark()),
                    _ => {}
                }
                Known::Keys(part, befores)
            }
            Footprint::Delete => {
                self.delete_expired_among(db, args.iter().skip(1));
                Known::Elements(self.name_elements(args.iter().skip(1).map(|name| Key { db, name })))
            }
            Footprint::Set => Known::Set { is_birth: !self.is_alive(Key { db, name: args.at(1) }) },
            Footprint::WholeKeys => Known::Continued(self.continued_keys(request)),
            Footprint::Definitions => Known::Definitions(in_force(self.data)),
            Footprint::StreamClients => Known::Propagated(self.data.propagation.mark()),
            _ => Known::Nothing,
        };
        match footprint {
            // The arguments of SET say which key changes, so the observer need not copy the name.
            Footprint::Set => self.data.observer.keeps_changes = false,
            _ => self.report_memory(),
        }
        // Replicas get the batch in place of the command. Only a command on consumer groups is recorded, to
        // be moved into the batch afterwards.
        let was_muted = self.data.propagation.pause_recording(!matches!(known, Known::Propagated(_)));
        Ok(Capture { known, dirty: self.data.dirty, was_muted, selected: self.site.selected })
    }

    /// Writes the effects of a command into the open batch, after its handler has run. `is_ok` says whether
    /// the handler has succeeded.
    #[inline]
    pub fn end_write<H>(&mut self, request: &SiteCommand<'_, H>, capture: Capture<'_>, is_ok: bool) {
        self.site.only_creates = request.only_creates;
        self.send_write(request, capture, is_ok);
        self.site.only_creates = false;
    }

    #[inline]
    fn send_write<H>(&mut self, request: &SiteCommand<'_, H>, capture: Capture<'_>, is_ok: bool) {
        let SiteCommand { footprint, db, args, .. } = *request;
        let has_changed = self.data.dirty != capture.dirty;
        self.site.selected = capture.selected;
        self.data.propagation.resume_recording(capture.was_muted);
        match capture.known {
            Known::Keys(part, befores) => {
                let call = Call { name: request.full_name, args, part };
                self.send_parts(db, call, &befores);
                for field in call.deleted_fields().filter(|_| is_ok) {
                    self.delete_expired_field(Key { db, name: args.at(1) }, field);
                }
            }
            Known::Elements(named) => self.send_named_deletes(named),
            Known::Definitions(before) => self.send_definitions(&before),
            Known::Propagated(mark) => self.send_within_site(db, mark, has_changed.then_some(args)),
            Known::Set { is_birth } => {
                self.data.observer.keeps_changes = true;
                let key = Key { db, name: args.at(1) };
                match self.author().filter(|_| has_changed) {
                    // Without options the arguments are the whole result, which saves a lookup.
                    Some(mut author) if args.len() == 3 => author.set(key, args.at(2), None, is_birth),
                    Some(mut author) if is_birth => {
                        author.replace_as(key, Merging::Newest, Replacement::Birth)
                    }
                    Some(mut author) => {
                        author.replace_as(key, Merging::Newest, Replacement::of_living_key(request))
                    }
                    None => {}
                }
                return self.data.propagation.leave_to_batch();
            }
            Known::Continued(names) => {
                self.send_taken_elements();
                let of_living_key = Replacement::of_living_key(request);
                self.send_whole_keys(|name| match names.binary_search(&name) {
                    Ok(_) => of_living_key,
                    Err(_) => Replacement::Birth,
                });
            }
            Known::Nothing => match footprint {
                Footprint::Flush if is_ok => self.send_flush(db..db + 1),
                Footprint::FlushAll if is_ok => self.send_flush(0..self.data.keyspace.databases()),
                _ => {}
            },
        }
        // Every changed key that has no effects yet is sent whole.
        self.send_changes();
        self.data.propagation.leave_to_batch();
    }

    /// Sends a change of consumer groups to this site's replicas only, because a group has its own position
    /// at each site. The effect holds the commands that the handler has propagated since `mark`. If the
    /// handler has not chosen any, it holds `request`, which is `None` if nothing has changed.
    fn send_within_site(&mut self, db: usize, mark: (usize, usize), request: Option<Args<'_>>) {
        self.data.observer.changes.clear();
        let commands = self.data.propagation.take_since(mark).unwrap_or_else(|| {
            let mut command = BytesMut::new();
            if let Some(args) = request {
                encode_command(&mut command, args.iter());
            }
            command
        });
        if let Some(mut author) = self.author().filter(|_| !commands.is_empty()) {
            author.note(Key { db, name: b"" }, Change::WithinSite(&commands));
        }
    }
}

impl<'a> Call<'a> {
    /// The arguments that may name an element which the command changes. Some may be options or values, which
    /// does no harm: only elements whose content has changed get an effect.
    fn names(self) -> Vec<&'a [u8]> {
        let mut names = match self.part {
            Part::Number(at) | Part::Counter(at, _) | Part::Float(at) => {
                vec![at.map_or(&[][..], |at| self.args.at(at))]
            }
            Part::Named | Part::GreaterScores | Part::LesserScores => self.args.iter().skip(2).collect(),
            _ => Vec::new(),
        };
        names.sort_unstable();
        names.dedup();
        names
    }

    /// Whether a command that names fields writes their values, even if these stay the same.
    fn writes_values(self) -> bool {
        self.name == "hsetex"
    }

    /// The fields that the command deletes.
    fn deleted_fields(self) -> impl Iterator<Item = &'a [u8]> {
        let first = match self.name {
            "hdel" => 2,
            "hgetdel" => 4,
            _ => self.args.len(),
        };
        self.args.iter().skip(first)
    }

    /// The patch that APPEND, SETRANGE or SETBIT makes. `None` for other commands, and for an offset out of
    /// range.
    fn patch(self) -> Option<Patch<'a>> {
        let offset = || u32::try_from(parse_i64(self.args.at(2))?).ok();
        match self.part {
            Part::Suffix => Some(Patch::Append(self.args.at(2))),
            Part::Bytes => {
                Some(Patch::Range(offset().filter(|it| *it <= Patch::OFFSET_MAX)?, self.args.at(3)))
            }
            Part::Bit => Some(Patch::Bit(offset()?, self.args.at(3) == b"1")),
            _ => None,
        }
    }

    /// Refuses an increment whose result would exceed [`COUNTER_MAX`]. Each site checks only its own sum, so
    /// without that margin concurrent increments could overflow when they merge.
    fn check_counter(self, before: &Before<'_>) -> CommandResult {
        let Part::Counter(_, sign) = self.part else { return Ok(()) };
        let amount = if self.args.len() > 2 { parse_i64(self.args.at(self.args.len() - 1)) } else { Some(1) };
        let amount = amount.map(|amount| i128::from(amount) * i128::from(sign));
        let old = before.named[0].1.as_ref().map_or(Some(0), Content::number);
        let overflows = old
            .zip(amount)
            .is_some_and(|(old, amount)| (i128::from(old) + amount).unsigned_abs() > COUNTER_MAX);
        if overflows {
            return Err(CommandError::line(
                "ERR increment or decrement would overflow: with site-id, counters end at 2^59",
            ));
        }
        Ok(())
    }
}

impl SiteData<'_> {
    /// Sends each key whole that the observer has noted as changed.
    pub(crate) fn send_changes(&mut self) {
        self.send_whole_keys(|_| Replacement::Rewrite);
    }

    /// Does what [`SiteData::send_changes`] does. `replacement_of` tells by its name why a key is sent.
    fn send_whole_keys(&mut self, replacement_of: impl Fn(&[u8]) -> Replacement) {
        let selected = self.site.selected;
        for KeyChange { db, key: name, .. } in self.data.observer.take_changes() {
            self.select_range(site_slot(self.data, db, &name));
            if let Some(mut author) = self.author() {
                author.replace_as(Key { db, name: &name }, Merging::Newest, replacement_of(&name));
            }
        }
        self.site.selected = selected;
        self.replace_minus_zeros();
    }

    /// Sends the removal of single elements for the keys that a command such as RENAME has taken away, where
    /// a delete would also take an expired value that may come back. The other changes stay with the
    /// observer.
    fn send_taken_elements(&mut self) {
        let mut changes = std::mem::take(&mut self.data.observer.changes);
        if let Some(mut author) = self.author() {
            changes.retain(|it| !author.remove_taken_elements(Key { db: it.db, name: &it.key }));
        }
        self.data.observer.changes = changes;
    }

    /// Writes a flush into every range, because each range merges on its own and flushes only its own slots.
    fn send_flush(&mut self, databases: Range<usize>) {
        self.site.has_flushed = true;
        self.in_each_range(|data| {
            let Some(mut author) = data.author() else { return };
            author.flush_definitions();
            databases.clone().for_each(|db| author.note(Key { db, name: b"" }, Change::Flush));
        });
    }

    /// Remembers the keys of a command that changes a part of them.
    fn look_before<'a, H: Copy>(
        &mut self,
        command: &Command<H>,
        db: usize,
        call: Call<'a>,
    ) -> Result<Vec<Before<'a>>, CommandError> {
        let now = self.data.now.unix_ms();
        let mut befores = Vec::with_capacity(1);
        for found in command.find_keys(call.args).unwrap_or_default() {
            let name = call.args.at(found.index);
            // Otherwise the handler would drop expired fields by itself, and no effect would say that they
            // have expired.
            if matches!(command.group, Group::Hash | Group::Set) {
                let fields = (command.group == Group::Hash).then(|| call.args.iter().skip(2));
                self.expire_fields_before_write(Key { db, name }, fields);
            }
            let stored = self.data.keyspace.db(db).lookup(name);
            let live = stored.filter(|entry| !entry.is_expired(now) || self.data.caller.sees_expired);
            // The content of a value that is one element would be its whole dump, which no effect here needs.
            let content = |name| {
                live.filter(|entry| kind_of(entry) != Kind::Whole).and_then(|entry| content_of(entry, name))
            };
            let has_expired = stored.is_some() && live.is_none();
            let mut before = Before {
                name,
                kind: live.map(kind_of),
                expired: None,
                expires: live.and_then(expiry_of),
                len: live
                    .map_or(0, |entry| entry.string().map_or_else(|| len_of(entry), |string| string.len())),
                overwritten: call.patch().zip(live.and_then(Entry::string)).map_or(
                    Vec::new(),
                    |(patch, string)| {
                        patch.undo_for(string.as_bytes(&mut itoa::Buffer::new())).overwritten.to_vec()
                    },
                ),
                named: call.names().into_iter().map(|name| (name, content(name))).collect(),
                stream: live.and_then(Entry::collection::<Stream>).cloned().map(Box::new),
                emptying: live.and_then(edits::emptying),
            };
            call.check_counter(&before)?;
            if has_expired {
                before.expired = self.author().map(|author| author.save(Key { db, name }));
            }
            befores.push(before);
        }
        Ok(befores)
    }

    /// Writes the effects of a command that has changed a part of its keys.
    fn send_parts(&mut self, db: usize, call: Call<'_>, befores: &[Before<'_>]) {
        self.data.observer.edit_encoder = None;
        self.data.id_mark = None;
        let changes = self.data.observer.take_changes();
        let mut edits = std::mem::take(&mut self.data.observer.edits);
        let Some(mut author) = self.author() else { return };
        for KeyChange { db: changed_db, key: name, mut elements } in changes {
            let place = (changed_db, name);
            let key = Key { db: changed_db, name: &place.1 };
            let before = befores.iter().find(|before| key == Key { db, name: before.name });
            let edits = edits.remove(&place).and_then(|edits| edits::to_send(edits, &author, key));
            let is_sent = match (before, edits) {
                // The handler has edited a value that still exists. The arguments need not name the key, as
                // with the target of a compaction rule.
                (None | Some(Before { kind: Some(_), .. }), Some(edits)) if author.entry(key).is_some() => {
                    edits.iter().for_each(|edit| author.edit(key, Kind::Whole, b"", edit));
                    true
                }
                // The edits have removed the last member, and the key with it. A delete would lose concurrent
                // members:
                //
                // 1. fra removes the only member `a` of a JSON object, while nyc adds `b`.
                // 2. An edit goes with the value that it edits, so a delete from fra would take `b` too.
                //
                // The emptying edit only hides the key for as long as the value has no member.
                (Some(Before { emptying: Some(emptying), .. }), Some(edits))
                    if !edits.is_empty() && author.shared.state.ledger.protocol >= Protocol::Third =>
                {
                    edits.iter().chain([emptying]).for_each(|edit| author.edit(key, Kind::Whole, b"", edit));
                    author.note(key, Change::DropExpiry);
                    true
                }
                (Some(before), edits) => {
                    author.key_changed(key, call, before, (&mut elements, edits)).is_some()
                }
                // `ts-compaction-policy` creates the targets of its rules together with a series. Like the
                // series, they have to be united with those that another site creates concurrently.
                (None, _) if author.is_upgraded() && author.entry(key).is_some_and(edits::has_edits) => {
                    author.replace_as(key, Merging::First, Replacement::Birth);
                    true
                }
                (None, _) => false,
            };
            if !is_sent && (call.part == Part::Expiry || !author.remove_taken_elements(key)) {
                let was_missing = before.is_some_and(|before| before.kind.is_none());
                let replacement = if was_missing { Replacement::Birth } else { Replacement::Rewrite };
                author.replace_as(key, Merging::Newest, replacement);
            }
            // Effects do not tell this site's replicas which entry a producer's message has become, and they
            // need that to recognise the message if it is sent again.
            if let Some(ElementChange::Produced { producer, message, id }) = elements {
                let id = id.to_string();
                let nowhere = Key { db, name: b"" };
                author.within_site(nowhere, &[b"XIDMPRECORD", key.name, &producer, &message, id.as_bytes()]);
            }
        }
    }
}

impl Author<'_> {
    /// Writes the effects of a command on one key that its arguments name. Returns `None` if the key has to
    /// be sent whole, which also supersedes any effects that this has written by then.
    fn key_changed(
        &mut self,
        key: Key<'_>,
        call: Call<'_>,
        before: &Before<'_>,
        (elements, edits): (&mut Option<ElementChange>, Option<Vec<Vec<u8>>>),
    ) -> Option<()> {
        let entry = self.entry(key);
        // Effects on elements cannot describe a change of the key's type.
        let kind = before
            .kind
            .or(entry.map(kind_of))
            .filter(|kind| entry.is_none_or(|entry| kind_of(entry) == *kind))?;
        // The command has found the key missing. The expiry is tentative, since another site may have
        // prolonged the key.
        if let Some(value) = &before.expired {
            self.expire(key, value.clone());
        }
        // An expiry time outlasts its key in the versions, and the new key must not inherit it. `begin` sees
        // to that from the third protocol on. Before, the time is dropped explicitly, unless the expiry above
        // has taken it.
        if before.kind.is_none() && !self.begin(key, true) && before.expired.is_none() {
            self.note(key, Change::DropExpiry);
        }
        self.has_put = false;
        match call.part {
            // The time follows below. A time in the past has deleted the key, which is sent as a delete.
            Part::Expiry => _ = entry?,
            Part::Value if before.kind.is_none() && self.is_upgraded() && edits::has_edits(entry?) => {
                self.value_begun(key, entry?, edits)
            }
            Part::Value => self.value_changed(key, Merging::Newest)?,
            Part::Registers => self.sketch_changed(key)?,
            Part::Suffix | Part::Bytes | Part::Bit => {
                let undo = Undo { len: before.len, overwritten: &before.overwritten };
                self.patched(key, call.patch()?, before.kind.map(|_| undo))?
            }
            Part::Integers => match elements.take()? {
                ElementChange::Integers(writes) => {
                    self.integers_written(key, &writes, before.kind.map(|_| before.len))?
                }
                _ => return None,
            },
            Part::Number(_) | Part::Counter(..) => {
                let (element, old) = before.named.first()?;
                let amount = call.args.at(call.args.len() - 2);
                self.number_changed(key, kind, element, (old.as_ref(), &content_of(entry?, element)?), amount)
            }
            Part::Float(_) => {
                let (element, old) = before.named.first()?;
                self.decimal_changed(key, kind, element, (old.as_ref(), &content_of(entry?, element)?))
            }
            // HSET is a write even if the value stays the same, so that it outlasts a concurrent delete of
            // the field.
            Part::Pairs => {
                for (element, bytes) in call.args.iter().skip(2).zip(call.args.iter().skip(3)).step_by(2) {
                    self.note(
                        key,
                        Change::Put { kind, element, bytes, expires: None, merging: Merging::Newest },
                    );
                }
            }
            Part::Named | Part::GreaterScores | Part::LesserScores => {
                let merging = match call.part {
                    Part::GreaterScores if !self.has_earlier_release() => Merging::Greatest,
                    Part::LesserScores if !self.has_earlier_release() => Merging::Least,
                    _ => Merging::Newest,
                };
                for (element, old) in &before.named {
                    match entry.and_then(|entry| content_of(entry, element)) {
                        same if same == *old => {}
                        Some(content)
                            if self.time_changed(
                                key,
                                element,
                                (old.as_ref(), &content),
                                call.writes_values(),
                            ) => {}
                        Some(content) => self.put(key, kind, element, &content, merging),
                        None => self.note(key, Change::Remove { kind, element }),
                    }
                }
            }
            Part::Chosen => match elements.take()? {
                // The reported members describe the change only if they account for the whole difference in
                // length.
                ElementChange::RemovedMembers(members)
                    if entry.map_or(0, len_of) + members.len() == before.len =>
                {
                    members.iter().for_each(|element| self.note(key, Change::Remove { kind, element }))
                }
                ElementChange::RemovedMembers(_) => return None,
                ElementChange::PutMembers(members) => {
                    for member in &members {
                        self.put(key, kind, member, &content_of(entry?, member)?, Merging::Newest);
                    }
                }
                change => self.list_changed(key, change)?,
            },
            Part::Stream | Part::Entries | Part::LastId => match &before.stream {
                Some(old) => {
                    self.stream_changed(key, old, entry?.collection::<Stream>()?, call.part, call.args)
                }
                None => self.stream_created(key, entry?.collection::<Stream>()?),
            },
        }
        match entry.map(expiry_of) {
            // The key has gone with its last element. A concurrent element that outlasts it gets no time from
            // it.
            None => self.note(key, Change::DropExpiry),
            // An explicit time is sent even if it is the same as before, since it competes with concurrent
            // times.
            Some(expires) if expires != before.expires || call.part == Part::Expiry => match before.kind {
                Some(_) => self.prolong(key, expires),
                None => self.note(key, Change::Expire(expires)),
            },
            // A value outlasts a concurrent delete, and a cache that has evicted the key knows its time no more.
            Some(Some(deadline_ms)) if self.has_put && self.has_generations() => {
                self.note(key, Change::SeenDeadline(deadline_ms))
            }
            Some(_) => {}
        }
        Some(())
    }

    /// Writes the first value of a type with edits, such as a JSON document, so that it is united with
    /// concurrent first values. A Bloom filter is sent blank, and its items follow as edits.
    fn value_begun(&mut self, key: Key<'_>, entry: &Entry, edits: Option<Vec<Vec<u8>>>) {
        let (first, edits) = match edits.and_then(|edits| Some((edits::blank_of(entry)?, edits))) {
            Some(blank) => blank,
            None => (rdb::dump(entry), Vec::new()),
        };
        self.put(key, Kind::Whole, b"", &Content::of(first), Merging::First);
        edits.iter().for_each(|edit| self.edit(key, Kind::Whole, b"", edit));
    }

    /// Sends the new content of a key that is one element, and leaves its expiry time alone. Returns `None`
    /// if the key is missing or a collection.
    pub(crate) fn value_changed(&mut self, key: Key<'_>, merging: Merging) -> Option<()> {
        let entry = self.entry(key).filter(|entry| matches!(kind_of(entry), Kind::String | Kind::Whole))?;
        let content = content_of(entry, b"")?;
        *self.whole_bytes += content.bytes.len() as u64;
        self.put(key, kind_of(entry), b"", &content, merging);
        Some(())
    }
}
