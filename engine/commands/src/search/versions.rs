//! Versions of indexes and aliases in a cluster, so that a node which has missed a change catches up by itself.
//!
//! `broadcast` sends each change to all primaries, but does not wait for those without slots, and a failover can lose one.
//! So, as with shared settings, each change gets a version, the highest version of a name wins, and a removal leaves a
//! tombstone. Once a second every primary compares a digest of its versions with one owner of slots, and takes what is newer.
//!
//! ```text
//! FT._SHARD <format> <digest> DEFINITIONS   ->   nothing if the digests are equal, or all versions with their definitions
//! ```
//!
//! Each node stamps the changes that it executes, so that a version exists even if the node that was asked dies at once. The
//! stamps of one change therefore differ at first, and the comparisons make them equal. Versions belong to the dataset,
//! like the definitions: they are notes in the replication stream, in the append-only file and in snapshots.
//!
//! ```text
//! CLUSTER SYNCSLOTS NOTE index:<name in hex>|alias:<name in hex> <stamp> <hash in hex>|removed|removed-with-documents
//! ```

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use squall_clock::Nanos;
use squall_resp::Value;
use squall_search::Defined;
use xxhash_rust::xxh3::xxh3_64;

use super::query::FORMAT;
use crate::context::ServerHandler;
use crate::state::routing::NodeAddress;
use crate::tasks::Task;
use crate::tasks::scatter::encode;
use crate::{CommandError, CommandResult, Context, Engine, Writer};

/// What FT._SHARD calls the comparison.
pub(super) const NAME: &[u8] = b"DEFINITIONS";
const COMPARE_PERIOD: Nanos = Nanos::from_secs(1);
/// Beyond this, the oldest tombstones are dropped. A node that has missed so many removals keeps the oldest definitions.
const TOMBSTONES_MAX: usize = 1_000;

/// Aliases come after the indexes that they need.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
enum Name {
    Index(Vec<u8>),
    Alias(Vec<u8>),
}

/// The commands that define an index or an alias.
type Definition = Vec<Vec<Vec<u8>>>;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
struct Version {
    /// A hybrid logical clock: microseconds since 1970, but above all stamps that the node knew.
    stamp: u64,
    content: Content,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
enum Content {
    /// The hash of the definition. FLUSHALL removes definitions and leaves their versions, so the nodes that it has reached
    /// do not take them back from those that it has yet to reach.
    Defined(u64),
    Removed,
    RemovedWithDocuments,
}

impl Name {
    fn note(&self) -> String {
        let (Name::Index(name) | Name::Alias(name)) = self;
        let digits = hex::encode(name);
        format!("{}:{digits}", if matches!(self, Name::Index(_)) { "index" } else { "alias" })
    }

    fn of_note(note: &str) -> Option<Name> {
        let (kind, digits) = note.split_once(':')?;
        let byte = |at: usize| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok();
        let name = (0..digits.len()).step_by(2).map(byte).collect::<Option<_>>()?;
        match kind {
            "index" => Some(Name::Index(name)),
            "alias" => Some(Name::Alias(name)),
            _ => None,
        }
    }
}

impl Version {
    fn text(self) -> String {
        match self.content {
            Content::Defined(hash) => format!("{} {hash:016x}", self.stamp),
            Content::Removed => format!("{} removed", self.stamp),
            Content::RemovedWithDocuments => format!("{} removed-with-documents", self.stamp),
        }
    }

    fn parse(text: &str) -> Option<Version> {
        let (stamp, content) = text.split_once(' ')?;
        let content = match content {
            "removed" => Content::Removed,
            "removed-with-documents" => Content::RemovedWithDocuments,
            hash => Content::Defined(u64::from_str_radix(hash, 16).ok()?),
        };
        Some(Version { stamp: stamp.parse().ok()?, content })
    }

    fn is_tombstone(self) -> bool {
        !matches!(self.content, Content::Defined(_))
    }
}

/// Whether a note of the replication stream is a version.
pub fn is_definition_version(note: &str, text: &str) -> bool {
    Name::of_note(note).is_some() && Version::parse(text).is_some()
}

/// The first word of each command is left out, because several names and spellings mean the same.
fn hash_of(definition: &Definition) -> u64 {
    let arguments: Vec<_> = definition.iter().map(|command| command.get(1..)).collect();
    xxh3_64(&encode(&arguments))
}

/// Executes a change of a client or of another node, and gives a version to each index and alias that it has changed.
pub(super) fn stamped(context: &mut Context<'_>, change: ServerHandler) -> CommandResult {
    let command = context.engine.table.row_of(context.args).map_or("", |row| row.full_name.as_str());
    let is_change = !context.session.is_primary_link() && !context.engine.tasks.is_offered;
    if !is_change || !keeps_versions(context.engine) || command.starts_with("ft.dict") {
        return change(context);
    }
    let has_option = |option: &[u8]| context.args.get(2).is_some_and(|arg| arg.eq_ignore_ascii_case(option));
    let deletes_documents = match command {
        "ft.drop" | "ft._dropifx" => !has_option(b"KEEPDOCS"),
        _ => has_option(b"DD"),
    };
    let before = definitions(context.engine);
    let result = change(context);
    let engine = &mut *context.engine;
    let after = definitions(engine);
    let known = versions(engine).values().map(|version| version.stamp).max().unwrap_or(0);
    let stamp = (engine.data.now.unix_ms().0 * 1_000).max(known.saturating_add(1));
    for name in before.keys().chain(after.keys()).filter(|name| before.get(name) != after.get(name)) {
        let content = match (after.get(name), name) {
            (Some(definition), _) => Content::Defined(hash_of(definition)),
            (None, Name::Index(_)) if deletes_documents => Content::RemovedWithDocuments,
            (None, _) => Content::Removed,
        };
        set_version(engine, name, Some(Version { stamp, content }));
    }
    engine.definition_versions.changes += 1;
    drop_old_tombstones(engine);
    result
}

/// Whether the command that another node offers would bring back what has been removed.
pub(super) fn is_removed(engine: &Engine, command: &str, name: &[u8]) -> bool {
    let name = if command == "ft.aliasadd" { Name::Alias(name.to_vec()) } else { Name::Index(name.to_vec()) };
    command != "ft.dictadd" && version_of(engine, &name).is_some_and(Version::is_tombstone)
}

/// `FT._SHARD <format> <digest> DEFINITIONS`.
pub(super) fn answer(context: &mut Context<'_>) -> CommandResult {
    if !context.engine.acl.may_read_all_keys(context.session, context.args) {
        return Err(CommandError::line("NOPERM this user may not read all keys of the database"));
    }
    context.engine.definition_versions.is_asked = true;
    let versions = versions(context.engine);
    let mut entries: Vec<(Name, Version, Definition)> = Vec::new();
    if context.arg(1) == FORMAT && context.arg(2) != digest_of(&versions).as_bytes() {
        let mut definitions = definitions(context.engine);
        for (name, version) in versions {
            let definition = definitions.remove(&name).unwrap_or_default();
            // After FLUSHALL the version names a definition that is not here.
            if version.is_tombstone() || version.content == Content::Defined(hash_of(&definition)) {
                entries.push((name, version, definition));
            }
        }
    }
    context.reply.bulk_bytes(encode(&entries).into());
    Ok(())
}

fn digest_of(versions: &BTreeMap<Name, Version>) -> String {
    format!("{:016x}", xxh3_64(&encode(versions)))
}

fn compare_with(task: &Task<'_>, node: &NodeAddress) {
    let (digest, changes) =
        task.with_engine(|engine| (digest_of(&versions(engine)), engine.definition_versions.changes));
    task.call(node, [b"FT._SHARD", FORMAT, digest.as_bytes(), NAME].into_iter());
    // Redis answers with an error, and has no versions.
    let [Value::Bulk(answer)] = &task.answers()[..] else { return };
    let Ok(entries) = postcard::from_bytes::<Vec<(Name, Version, Definition)>>(answer) else { return };
    task.with_engine(move |engine| {
        if engine.definition_versions.changes == changes && may_change_definitions(engine) {
            take_newer(engine, entries);
        }
    });
}

/// Sites merge their definitions as they merge keys, and the shards of one server miss no change.
fn keeps_versions(engine: &Engine) -> bool {
    engine.config.has_cluster_bus() && engine.site.is_none()
}

fn may_change_definitions(engine: &Engine) -> bool {
    engine.serves_as_primary() && engine.may_change(Writer::OtherSite).is_ok()
}

/// To be called periodically, outside any command: sends new versions to the replicas, and begins a comparison when one
/// is due.
pub fn exchange_definition_versions(engine: &mut Engine) {
    if !keeps_versions(engine) || !may_change_definitions(engine) {
        return;
    }
    for note in std::mem::take(&mut engine.definition_versions.unsent) {
        let text = engine.slot_migration_notes.get(&note).map_or("OVER", String::as_str);
        let command = format!("CLUSTER SYNCSLOTS NOTE {note} {text}");
        engine.data.observer.journal.record_beyond_keys();
        engine.propagate_own_command(&command.split(' ').map(str::as_bytes).collect::<Vec<_>>());
    }
    let (now, state) = (engine.data.now.mono, &mut engine.definition_versions);
    // A cluster that has never had an index sends nothing.
    let has_any = state.is_asked
        || !engine.data.indexes.is_empty()
        || engine.slot_migration_notes.keys().any(|it| it.contains(':'));
    let Some(routing) = engine.routing.as_deref().filter(|_| has_any && now >= state.next_comparison) else {
        return;
    };
    state.next_comparison = now + COMPARE_PERIOD;
    state.comparisons += 1;
    // Owners of slots get every change, or its sender is told. Other nodes may know less than this one.
    let is_asked =
        |(node, has_slots): &&(NodeAddress, bool)| *has_slots && routing.other_nodes.contains(node);
    let owners: Vec<_> = routing.other_primaries.iter().filter(is_asked).collect();
    if !owners.is_empty() {
        let node = owners[state.comparisons % owners.len()].0.clone();
        engine.tasks.spawn(move |task| compare_with(task, &node));
    }
}

/// This node has left its cluster. In another one, its tombstones would remove indexes that happen to have the same names.
pub(crate) fn forget_definition_versions(engine: &mut Engine) {
    versions(engine).keys().for_each(|name| set_version(engine, name, None));
}

fn versions(engine: &Engine) -> BTreeMap<Name, Version> {
    let notes = engine.slot_migration_notes.iter();
    notes.filter_map(|(note, text)| Some((Name::of_note(note)?, Version::parse(text)?))).collect()
}

fn version_of(engine: &Engine, name: &Name) -> Option<Version> {
    Version::parse(engine.slot_migration_notes.get(&name.note())?)
}

fn set_version(engine: &mut Engine, name: &Name, version: Option<Version>) {
    match version {
        Some(version) => engine.slot_migration_notes.insert(name.note(), version.text()),
        None => engine.slot_migration_notes.remove(&name.note()),
    };
    engine.definition_versions.unsent.insert(name.note());
}

fn drop_old_tombstones(engine: &mut Engine) {
    let mut tombstones: Vec<_> = versions(engine).into_iter().filter(|(_, it)| it.is_tombstone()).collect();
    tombstones.sort_by_key(|(_, version)| std::cmp::Reverse(*version));
    tombstones.iter().skip(TOMBSTONES_MAX).for_each(|(name, _)| set_version(engine, name, None));
}

/// The definitions that have versions. A temporary index ends at each node by itself, so it has none.
fn definitions(engine: &Engine) -> BTreeMap<Name, Definition> {
    let indexes = &engine.data.indexes;
    let mut definitions: BTreeMap<Name, Definition> = BTreeMap::new();
    for (kind, name, command) in indexes.definitions() {
        let (name, held) = match kind {
            Defined::Index => (Name::Index(name.to_vec()), indexes.get(name)),
            Defined::Alias => (Name::Alias(name.to_vec()), indexes.aliased(name)),
            Defined::Dictionary => continue,
        };
        if held.is_some_and(|held| held.index.definition.temporary_s.is_none()) {
            definitions.entry(name).or_default().push(command);
        }
    }
    definitions
}

fn take_newer(engine: &mut Engine, entries: Vec<(Name, Version, Definition)>) {
    let definitions = definitions(engine);
    for (name, theirs, wanted) in entries {
        let own = version_of(engine, &name);
        if own >= Some(theirs) {
            continue;
        }
        let present = definitions.get(&name).map_or(&[][..], Vec::as_slice);
        let is_same_change = own.is_some_and(|own| own.content == theirs.content) && !theirs.is_tombstone();
        if is_same_change || redefine(engine, &name, present, &wanted, theirs.content) {
            set_version(engine, &name, Some(theirs));
        }
    }
    drop_old_tombstones(engine);
}

/// Replaces the definition `present` with `wanted`. False if that cannot be done now.
fn redefine(
    engine: &mut Engine,
    name: &Name,
    present: &[Vec<Vec<u8>>],
    wanted: &Definition,
    content: Content,
) -> bool {
    match (name, content) {
        (_, Content::Removed | Content::RemovedWithDocuments) if present.is_empty() => true,
        (Name::Alias(alias), Content::Defined(_)) => {
            match wanted.first().and_then(|command| command.get(2)) {
                Some(index) => present == &wanted[..] || point_alias(engine, alias, index),
                None => false,
            }
        }
        (Name::Alias(alias), _) => {
            // The removal of its index may have taken it already.
            if engine.data.indexes.remove_alias(alias).is_ok() {
                propagate_definition(engine, &[b"FT.ALIASDEL", alias]);
            }
            true
        }
        (Name::Index(index), Content::Defined(_)) => define_index(engine, index, present, wanted),
        // The documents here were not deleted, and the sender was told. Without the index, it could not send that again.
        // Deleting them now would take those too that have been written since.
        (Name::Index(index), Content::RemovedWithDocuments) if has_documents(engine, index) => false,
        (Name::Index(index), _) => {
            drop_index(engine, index);
            true
        }
    }
}

/// An index that merely lacks later fields or synonyms gets these, and keeps what it has read.
fn define_index(engine: &mut Engine, name: &[u8], present: &[Vec<Vec<u8>>], wanted: &Definition) -> bool {
    let is_synonyms = |command: &&Vec<Vec<u8>>| command.first().is_some_and(|it| it == b"FT.SYNUPDATE");
    let is_same = |one: &Vec<Vec<u8>>, other: &Vec<Vec<u8>>| one.get(1..) == other.get(1..);
    let schema: Vec<_> = present.iter().filter(|command| !is_synonyms(command)).collect();
    let is_extended = schema.len() <= wanted.len() && schema.iter().zip(wanted).all(|(a, b)| is_same(a, b));
    let mut aliases = Vec::new();
    if !is_extended {
        aliases.extend(engine.data.indexes.aliases_of(name).map(<[u8]>::to_vec));
        drop_index(engine, name);
    }
    let (kept, known) = if is_extended { (schema.len(), present) } else { (0, &[][..]) };
    for command in
        wanted.iter().skip(kept).filter(|command| !is_synonyms(command) || !known.contains(command))
    {
        let words: Vec<&[u8]> = command.iter().map(Vec::as_slice).collect();
        if engine.data.indexes.apply(&words).is_err() {
            return false;
        }
        engine.data.begin_index_walk();
        propagate_definition(engine, &words);
    }
    aliases.iter().all(|alias| point_alias(engine, alias, name))
}

fn point_alias(engine: &mut Engine, alias: &[u8], index: &[u8]) -> bool {
    let is_done = engine.data.indexes.add_alias(alias, index, true).is_ok();
    if is_done {
        propagate_definition(engine, &[b"FT.ALIASUPDATE", alias, index]);
    }
    is_done
}

fn has_documents(engine: &mut Engine, index: &[u8]) -> bool {
    engine.data.catch_up_indexes();
    engine.data.indexes.get(index).is_some_and(|held| held.is_walking() || held.index.documents.len() > 0)
}

fn drop_index(engine: &mut Engine, name: &[u8]) {
    engine.data.catch_up_indexes();
    if engine.data.indexes.remove(name).is_some() {
        engine.data.cursors.forget_index(name);
        propagate_definition(engine, &[b"FT.DROPINDEX", name]);
    }
}

fn propagate_definition(engine: &mut Engine, command: &[&[u8]]) {
    engine.data.dirty += 1;
    engine.data.observer.journal.record_beyond_keys();
    engine.propagate_own_command(command);
}
