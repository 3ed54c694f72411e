//! Finds the effects of a command: looks at its keys, runs its handler, and looks again.

use std::ops::Range;

use squall_resp::{Args, Limits, Parsed, RequestParser, encode_command};
use squall_site::{Change, Content, Key, Kind, Merging, Operation, Patch, Protocol, Step, Undo};
use squall_store::{Entry, List, Stream, parse_i64, rdb};

use super::author::Author;
use super::deletes::run_delete;
use super::edits;
use super::elements::{content_of, expiry_of, kind_of, len_of};
use super::expiry::EXPIRY_AT_RISK;
use super::list_effects;
use super::numbers::COUNTER_MAX;
use super::sending::{Part, Sending};
use super::site::Site;
use crate::table::{Command, Flag, Group, Handler};
use crate::{CommandError, CommandResult, Dataset};

/// A batch that is longer ends with its request.
const BATCH_BYTES: usize = 64 << 10;

/// A command that changes a part of its keys.
#[derive(Clone, Copy)]
struct Call<'a> {
    name: &'a str,
    args: Args<'a>,
    part: Part,
}

/// A key before the command.
#[derive(Default)]
struct Before<'a> {
    name: &'a [u8],
    /// `None` if it was missing or had expired.
    kind: Option<Kind>,
    has_expired: bool,
    expires: Option<u64>,
    /// The number of elements; for a string that of bytes.
    len: usize,
    /// The bytes that a patch replaces.
    overwritten: Vec<u8>,
    named: Vec<(&'a [u8], Option<Content>)>,
    matches: Vec<usize>,
    stream: Option<Box<Stream>>,
    /// The edit that says that its last member is gone.
    emptying: Option<Vec<u8>>,
}

/// A command that is to run at a site.
#[derive(Clone, Copy)]
pub struct SiteCommand<'a, H: 'static> {
    pub command: &'a Command<H>,
    pub full_name: &'a str,
    pub sending: Sending,
    pub db: usize,
    pub args: Args<'a>,
}

/// Calls `run`, the command's handler, at a server whose dataset belongs to a site.
pub fn run_at_site<S: AsMut<Dataset>, H: Copy>(
    server: &mut S,
    request: SiteCommand<'_, H>,
    mut run: impl FnMut(&mut S) -> CommandResult,
) -> CommandResult {
    let SiteCommand { command, full_name, sending, args, .. } = request;
    let open_bytes = |site: &Site| site.all_shared().map(|shared| shared.state.open_bytes()).sum::<usize>();
    let site = server.as_mut().site_mut();
    if !matches!(command.handler, Handler::Data(_)) || open_bytes(site) > BATCH_BYTES {
        // Earlier requests must not wait for the end of a script, and a snapshot needs whole batches.
        server.as_mut().seal_batch();
    } else if !site.changed.is_empty() {
        server.as_mut().send_changes();
    }
    let site = server.as_mut().site_mut();
    match sending {
        Sending::Snapshot | Sending::SnapshotIfReload
            if open_bytes(site) > 0
                && (sending == Sending::Snapshot || args.get(1).is_none_or(is_reload)) =>
        {
            return Err(CommandError::line(
                "ERR A site takes no snapshot in the middle of a transaction that has written",
            ));
        }
        Sending::NotAtAll | Sending::Snapshot | Sending::SnapshotIfReload => return run(server),
        // Sentinels find each other by it, and each site has its own.
        Sending::Publish if args.at(1) == b"__sentinel__:hello" => return run(server),
        Sending::Publish => {
            let is_primary = site.ranges.iter().any(|range| range.writer.is_some());
            site.published.extend(is_primary.then(|| (args.at(1).to_vec(), args.at(2).to_vec())));
            return run(server);
        }
        Sending::Refused(reason) => {
            let name = full_name.to_uppercase();
            return Err(CommandError::line(format!("ERR {name} is not allowed with site-id: {reason}")));
        }
        _ => {}
    }
    let data = server.as_mut();
    let key =
        data.config.cluster_enabled.then(|| command.find_keys(args)?.first().map(|it| args.at(it.index)));
    let slot = key.flatten().and_then(|name| data.site_slot(request.db, name));
    data.select_range(slot);
    let site = data.site_mut();
    if let Some(refusal) = site.refusal(slot, true) {
        return Err(CommandError::line(refusal.to_owned()));
    }
    if site.ranges.is_empty() {
        // A node without slots has only its replicas to tell.
        return run(server);
    }
    server.as_mut().invalidate_evicted(request);
    if matches!(full_name, "del" | "unlink" | "getdel") {
        server.as_mut().delete_expired_among(request.db, args.iter().skip(1));
    }
    let result = run_write(server, request, &mut run);
    server.as_mut().propagation.leave_to_batch();
    result
}

fn run_write<S: AsMut<Dataset>, H: Copy>(
    server: &mut S,
    request: SiteCommand<'_, H>,
    run: &mut impl FnMut(&mut S) -> CommandResult,
) -> CommandResult {
    let SiteCommand { command, full_name, sending, db, args } = request;
    let (dirty, mark) = (server.as_mut().dirty, server.as_mut().propagation.mark());
    let mut run_muted = |server: &mut S| {
        let muted = server
            .as_mut()
            .propagation
            .pause_recording(!matches!(sending, Sending::WithinSite | Sending::Within(Part::Chosen)));
        // Making room for a large value may select the ranges of other keys.
        let (selected, result) = (server.as_mut().site_mut().selected, run(server));
        server.as_mut().site_mut().selected = selected;
        server.as_mut().propagation.resume_recording(muted);
        result
    };
    let result;
    match sending {
        Sending::Set => {
            server.as_mut().site_mut().knows_change = true;
            result = run_muted(server);
            server.as_mut().site_mut().knows_change = false;
            let (key, has_changed) = (Key { db, name: args.at(1) }, server.as_mut().dirty != dirty);
            match server.as_mut().author().filter(|_| has_changed) {
                Some(mut author) if args.len() == 3 => {
                    author.note(key, Change::Set { bytes: args.at(2), expires: None })
                }
                Some(mut author) => author.replace(key),
                None => {}
            }
            return result;
        }
        Sending::Within(part) => {
            let call = Call::of(full_name, args, part);
            let befores = server.as_mut().look_before(command, db, call)?;
            server.as_mut().site_mut().takes_edits = server.as_mut().is_upgraded_site();
            result = run_muted(server);
            server.as_mut().site_mut().takes_edits = false;
            let propagated = server.as_mut().propagation.take_since(mark);
            let members = &mut server.as_mut().site_mut().removed_members;
            for_each_command(&propagated.filter(|_| call.name == "spop").unwrap_or_default(), |srem| {
                members.extend(srem.iter().skip(2).map(<[u8]>::to_vec));
            });
            server.as_mut().send_parts(db, call, &befores);
        }
        Sending::WithinSite => {
            result = run_muted(server);
            let (propagated, has_changed) =
                (server.as_mut().propagation.take_since(mark), server.as_mut().dirty != dirty);
            let site = server.as_mut().site_mut();
            site.changed.clear();
            match propagated {
                Some(commands) => site.own_commands = commands,
                None if has_changed => encode_command(&mut site.own_commands, args.iter()),
                None => {}
            }
        }
        Sending::Flush | Sending::FlushAll => {
            result = run_muted(server);
            let flushed = if sending == Sending::FlushAll {
                0..server.as_mut().keyspace.databases()
            } else {
                db..db + 1
            };
            if result.is_ok() {
                server.as_mut().send_flush(flushed);
            }
        }
        Sending::Definitions => {
            let before = server.as_mut().definitions();
            result = run_muted(server);
            server.as_mut().send_definitions(&before);
        }
        _ if matches!(full_name, "del" | "unlink") => result = run_delete(server, db, args, run_muted),
        _ => result = run_muted(server),
    }
    server.as_mut().send_changes();
    let site = server.as_mut().site_mut();
    site.removed_members.clear();
    let commands = std::mem::take(&mut site.own_commands);
    if let Some(mut author) = server.as_mut().author().filter(|_| !commands.is_empty()) {
        author.note(Key { db, name: b"" }, Change::WithinSite(&commands));
    }
    result
}

fn is_reload(word: &[u8]) -> bool {
    ["reload", "loadaof", "restart"].iter().any(|name| word.eq_ignore_ascii_case(name.as_bytes()))
}

pub(super) fn for_each_command(mut encoded: &[u8], mut visit: impl FnMut(Args<'_>)) {
    let mut parser = None;
    while !encoded.is_empty() {
        let parser = parser.get_or_insert_with(RequestParser::new);
        let Ok(Parsed::Command { consumed }) = parser.parse(encoded, &Limits::OF_SERVERS) else { return };
        visit(parser.args(encoded));
        encoded = &encoded[consumed..];
    }
}

impl<'a> Call<'a> {
    fn of(name: &'a str, args: Args<'a>, part: Part) -> Call<'a> {
        let mut options =
            args.iter().skip(2).take_while(|word| word.first().is_some_and(u8::is_ascii_alphabetic));
        let is_increment = name == "zadd" && options.any(|word| word.eq_ignore_ascii_case(b"incr"));
        let is_increment = is_increment && !args.at(2).to_ascii_lowercase().starts_with(b"inf");
        Call { name, args, part: if is_increment { Part::Number(Some(args.len() - 1)) } else { part } }
    }

    /// The arguments that may name an element which the command changes.
    fn names(self) -> Vec<&'a [u8]> {
        let mut names = match self.part {
            Part::Number(at) | Part::Float(at) => vec![at.map_or(&[][..], |at| self.args.at(at))],
            Part::Named => self.args.iter().skip(2).collect(),
            _ => Vec::new(),
        };
        names.sort_unstable();
        names.dedup();
        names
    }

    fn patch(self) -> Option<Patch<'a>> {
        let offset = || u32::try_from(parse_i64(self.args.at(2))?).ok();
        match self.name {
            "append" => Some(Patch::Append(self.args.at(2))),
            "setrange" => {
                Some(Patch::Range(offset().filter(|it| *it <= Patch::OFFSET_MAX)?, self.args.at(3)))
            }
            "setbit" => Some(Patch::Bit(offset()?, self.args.at(3) == b"1")),
            _ => None,
        }
    }

    fn check_counter(self, before: &Before<'_>) -> CommandResult {
        let amount = || parse_i64(self.args.at(self.args.len() - 1)).map(i128::from);
        let amount = match self.name {
            "incr" => Some(1),
            "decr" => Some(-1),
            "incrby" | "hincrby" => amount(),
            "decrby" => amount().map(|amount| -amount),
            _ => return Ok(()),
        };
        let old = before.named[0].1.as_ref().map_or(Some(0), Content::number);
        match old
            .zip(amount)
            .is_some_and(|(old, amount)| (i128::from(old) + amount).unsigned_abs() > COUNTER_MAX)
        {
            true => Err(CommandError::line(
                "ERR increment or decrement would overflow: with site-id, counters end at 2^59",
            )),
            false => Ok(()),
        }
    }
}

impl Dataset {
    pub(super) fn take_changed(&mut self) -> Vec<(usize, Vec<u8>)> {
        let mut changed = std::mem::take(&mut self.site_mut().changed);
        changed.sort_unstable();
        changed.dedup();
        changed
    }

    /// Sends the keys that have changed by their result.
    pub(super) fn send_changes(&mut self) {
        let selected = self.site_mut().selected;
        for (db, name) in self.take_changed() {
            self.select_range(self.site_slot(db, &name));
            self.author().into_iter().for_each(|mut author| author.replace(Key { db, name: &name }));
        }
        self.site_mut().selected = selected;
        self.replace_minus_zeros();
    }

    fn send_flush(&mut self, databases: Range<usize>) {
        self.site_mut().has_flushed = true;
        self.in_each_range(|data| {
            let Some(mut author) = data.author() else { return };
            author.flush_definitions();
            databases.clone().for_each(|db| author.note(Key { db, name: b"" }, Change::Flush));
        });
    }

    fn look_before<'a, H: Copy>(
        &mut self,
        command: &Command<H>,
        db: usize,
        call: Call<'a>,
    ) -> Result<Vec<Before<'a>>, CommandError> {
        let (now, mut befores) = (self.now.unix_ms(), Vec::with_capacity(1));
        for found in command.find_keys(call.args).unwrap_or_default() {
            let name = call.args.at(found.index);
            // Admission does not know all keys of a script.
            if self.guards_expired_keys()
                && command.flags.has(Flag::DenyOom)
                && self.unconfirmed_expiry(db, name).is_some()
            {
                return Err(CommandError::line(EXPIRY_AT_RISK));
            }
            if matches!(command.group, Group::Hash | Group::Set) {
                self.expire_shared_fields(Key { db, name }, now, usize::MAX);
            }
            let stored = self.keyspace.db(db).lookup(name);
            let live = stored.filter(|entry| !entry.is_expired(now) || self.caller.sees_expired);
            let content = |name| {
                live.filter(|entry| kind_of(entry) != Kind::Whole).and_then(|entry| content_of(entry, name))
            };
            let before = Before {
                name,
                kind: live.map(kind_of),
                has_expired: stored.is_some() && live.is_none(),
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
                matches: live
                    .and_then(Entry::collection::<List>)
                    .map_or(Vec::new(), |list| list_effects::matches(call.name, call.args, &list)),
                stream: live.and_then(Entry::collection::<Stream>).cloned().map(Box::new),
                emptying: live.and_then(edits::emptying),
            };
            call.check_counter(&before)?;
            befores.push(before);
        }
        Ok(befores)
    }

    fn send_parts(&mut self, db: usize, call: Call<'_>, befores: &[Before<'_>]) {
        let (changed, members) = (self.take_changed(), std::mem::take(&mut self.site_mut().removed_members));
        let mut edits = std::mem::take(&mut self.site_mut().edits);
        let Some(mut author) = self.author() else { return };
        for place @ (changed_db, name) in &changed {
            let key = Key { db: *changed_db, name };
            let before = befores.iter().find(|before| key == Key { db, name: before.name });
            let edits = edits.remove(place).and_then(|edits| edits.into_list(&author, key));
            let is_sent = match (before, edits) {
                (None | Some(Before { kind: Some(_), .. }), Some(edits)) if author.entry(key).is_some() => {
                    edits.iter().for_each(|edit| author.edit(key, Kind::Whole, b"", edit));
                    true
                }
                // Members that another site adds meanwhile stay.
                (Some(Before { emptying: Some(emptying), .. }), Some(edits))
                    if !edits.is_empty() && author.shared.state.ledger.protocol >= Protocol::Third =>
                {
                    edits.iter().chain([emptying]).for_each(|edit| author.edit(key, Kind::Whole, b"", edit));
                    author.note(key, Change::DropExpiry);
                    true
                }
                (Some(before), edits) => author.key_changed(key, call, before, (&members, edits)).is_some(),
                // The target of a default rule begins with its series.
                (None, _) if author.is_upgraded() && author.entry(key).is_some_and(edits::has_edits) => {
                    author.replace_as(key, Merging::First);
                    true
                }
                (None, _) => false,
            };
            if !is_sent {
                author.replace(key);
            }
        }
    }
}

impl Author<'_> {
    /// `None` if the key has to be sent by its result.
    fn key_changed(
        &mut self,
        key: Key<'_>,
        call: Call<'_>,
        before: &Before<'_>,
        (members, edits): (&[Vec<u8>], Option<Vec<Vec<u8>>>),
    ) -> Option<()> {
        let entry = self.entry(key);
        let kind = before
            .kind
            .or(entry.map(kind_of))
            .filter(|kind| entry.is_none_or(|entry| kind_of(entry) == *kind))?;
        if before.has_expired {
            self.note(key, Change::DELETE_EXPIRED);
        }
        if before.kind.is_none() && !self.begin(key) && !before.has_expired {
            self.note(key, Change::DropExpiry);
        }
        match call.part {
            Part::Expiry => _ = entry?,
            Part::Value(_) if before.kind.is_none() && self.is_upgraded() && edits::has_edits(entry?) => {
                self.value_begun(key, entry?, edits)
            }
            Part::Value(merging) => self.value_changed(key, merging)?,
            Part::Patch => self.patched(key, call.patch()?, before)?,
            Part::Number(_) => {
                let (element, old) = before.named.first()?;
                let amount = call.args.at(call.args.len() - 2);
                self.number_changed(key, kind, element, (old.as_ref(), &content_of(entry?, element)?), amount)
            }
            Part::Float(_) => {
                let (element, old) = before.named.first()?;
                self.decimal_changed(key, kind, element, (old.as_ref(), &content_of(entry?, element)?))
            }
            Part::Pairs => {
                for (element, bytes) in call.args.iter().skip(2).zip(call.args.iter().skip(3)).step_by(2) {
                    self.note(
                        key,
                        Change::Put { kind, element, bytes, expires: None, merging: Merging::Newest },
                    );
                }
            }
            Part::Named => {
                for (element, old) in &before.named {
                    match entry.and_then(|entry| content_of(entry, element)) {
                        same if same == *old => {}
                        Some(content) if self.time_changed(key, element, (old.as_ref(), &content)) => {}
                        Some(content) => self.put(key, kind, element, &content, Merging::Newest),
                        None => self.note(key, Change::Remove { kind, element }),
                    }
                }
            }
            Part::Chosen if entry.map_or(0, len_of) + members.len() != before.len => return None,
            Part::Chosen => {
                members.iter().for_each(|element| self.note(key, Change::Remove { kind, element }))
            }
            Part::List => self.list_changed(key, call.name, call.args, &before.matches)?,
            Part::Stream => match &before.stream {
                Some(old) => {
                    self.stream_changed(key, old, entry?.collection::<Stream>()?, call.name, call.args)
                }
                None => self.stream_created(key, entry?.collection::<Stream>()?),
            },
        }
        match entry.map(expiry_of) {
            None => self.note(key, Change::DropExpiry),
            Some(expires) if expires != before.expires || call.part == Part::Expiry => {
                self.note(key, Change::Expire(expires))
            }
            Some(_) => {}
        }
        Some(())
    }

    /// A short string is sent whole, since it may be a number.
    fn patched(&mut self, key: Key<'_>, patch: Patch<'_>, before: &Before<'_>) -> Option<()> {
        let is_long = before.len > Step::NUMBER_BYTES_MAX;
        match patch {
            Patch::Bit(bit, true) if is_long && self.step(key, Kind::String, b"", Step::SetBit(bit)) => {}
            _ if is_long && self.is_upgraded() => {
                let undo = Undo { len: before.len, overwritten: &before.overwritten };
                self.edit_element(key, Kind::String, b"", Operation::Patch(patch, undo));
            }
            Patch::Bit(..) => self.value_changed(key, Merging::Bits)?,
            _ => self.value_changed(key, Merging::Newest)?,
        }
        Some(())
    }

    fn value_begun(&mut self, key: Key<'_>, entry: &Entry, edits: Option<Vec<Vec<u8>>>) {
        let (first, edits) = match edits.and_then(|edits| Some((edits::blank_of(entry)?, edits))) {
            Some(blank) => blank,
            None => (rdb::dump(entry), Vec::new()),
        };
        self.put(key, Kind::Whole, b"", &Content::of(first), Merging::First);
        edits.iter().for_each(|edit| self.edit(key, Kind::Whole, b"", edit));
    }

    fn value_changed(&mut self, key: Key<'_>, merging: Merging) -> Option<()> {
        let entry = self.entry(key).filter(|entry| matches!(kind_of(entry), Kind::String | Kind::Whole))?;
        let content = content_of(entry, b"")?;
        *self.whole_bytes += content.bytes.len() as u64;
        self.put(key, kind_of(entry), b"", &content, merging);
        Some(())
    }
}
