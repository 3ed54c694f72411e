//! What sites remember of a prolonged key that was written again, until that is stable. It follows from the batches, so
//! all servers of a site have the same.
//!
//! Markers travel as [`Change::WithinSite`], which older releases ignore:
//!
//! ```text
//! again <writer> <number>    begins a rewrite, which undoes the delete in that batch
//! again                      begins a batch that repeats a late write
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use squall_site::codec::{Put, Reader, piece};
use squall_site::{Batch, Change, Effect, Key, Name, Version, VersionVector, Writer};

use crate::author::Author;
use crate::late_writes::{LateWrite, WriteId};
use crate::origins::{Origin, Origins};
use crate::regained_rewrites::LogIndex;
use crate::rewrite_notes::Note;
use crate::site::Shared;

const AGAIN: &str = "again";
pub(crate) const REPETITION: Change<'static> = Change::WithinSite(AGAIN.as_bytes());
/// In place of the delete, marks a stored row whose name holds all about a key. Older releases take it for the rewrite
/// of a key that does not exist.
const WHOLE_KEY: Version = Version::STABLE;

#[derive(Clone)]
pub(crate) struct Rewrite {
    pub version: Version,
    /// The batch that has deleted the key as expired.
    pub delete: Version,
    /// `None` if an older release has made it.
    pub origins: Option<Origins>,
}

#[derive(Clone, Default)]
pub(crate) struct RewrittenKey {
    /// Those of all sites.
    pub rewrites: BTreeMap<Version, Rewrite>,
    /// The last one of each writer.
    last: VersionVector,
    /// The writes that have merged, and that this site may have to repeat.
    pub queue: BTreeMap<WriteId, LateWrite>,
    /// The first part of their ids, by batch. Another primary may have counted it otherwise.
    depths: BTreeMap<Version, u64>,
    /// Those that join the queue if a full sync brings them, by batch and index.
    expected: BTreeMap<(Version, u64), LateWrite>,
    /// The batches in which this site has repeated writes.
    pub repetitions: BTreeSet<Version>,
    /// When this process has counted the first loss.
    pub counted_at_ms: Option<u64>,
}

/// By database and key.
#[derive(Clone, Default)]
pub(crate) struct Rewrites {
    keys: BTreeMap<(usize, Name), Arc<RewrittenKey>>,
    /// The keys whose queues have grown since the primary has looked at them.
    pub grown: BTreeSet<(usize, Name)>,
    pub log: Arc<LogIndex>,
    /// They belong to a dataset that has yet to replace this site's.
    pub are_received: bool,
}

impl Rewrite {
    pub fn marker(delete: Version) -> String {
        format!("{AGAIN} {} {}", delete.writer.0, delete.number)
    }
}

impl RewrittenKey {
    /// Merges a late edit into the histories of the rewrites that it has `passed`. `by` repeats it, and has `seen` these
    /// batches. Returns the edit for the value of the last rewrite, unless it is void.
    pub fn pass_edit(
        &mut self,
        late: &LateWrite,
        passed: &[Version],
        (by, seen): (Version, &VersionVector),
    ) -> Option<Vec<u8>> {
        let Change::Edit { kind, element, stamp, edit } = late.effect().change else { return None };
        let ((first, later), mark) = (passed.split_first()?, (stamp, late.version()));
        let mut edit = self.rewrites.get_mut(first)?.origin_mut((kind, element))?.edits.merge(
            edit,
            mark,
            late.knew(),
        )?;
        for rewrite in later {
            let history = &mut self.rewrites.get_mut(rewrite)?.origin_mut((kind, element))?.edits;
            edit = history
                .transform(&edit, mark, &|it| self.repetitions.contains(&it) || late.knew().has(it))?;
            history.merge(&edit, (stamp, by), seen);
            self.repetitions.insert(by);
        }
        Some(edit)
    }

    fn enqueue(&mut self, late: LateWrite) {
        self.depths.entry(late.version()).or_insert(late.id().0);
        self.queue.entry(self.own_id(late.id())).or_insert(late);
    }

    /// The id that a write has in this queue.
    pub fn own_id(&self, (depth, version, index): WriteId) -> WriteId {
        (self.depths.get(&version).copied().unwrap_or(depth), version, index)
    }

    fn find_last(&mut self) {
        self.last = VersionVector::default();
        self.rewrites.keys().for_each(|it| self.last.raise(it.writer, it.number));
    }

    fn write(&self, out: &mut Vec<u8>) {
        out.list(self.rewrites.values(), |out, rewrite| {
            rewrite.version.write(out);
            rewrite.delete.write(out);
            out.list(&rewrite.origins, |out, origins| origins.write(out));
        });
        out.list(self.queue.values(), |out, late| late.write(out));
        out.list(self.expected.values(), |out, late| late.write(out));
        out.list(&self.repetitions, |out, by| by.write(out));
    }

    fn read(from: &mut Reader<'_>) -> Option<RewrittenKey> {
        let rewrite = |from: &mut Reader<'_>| {
            let (version, delete) = (Version::read(from)?, Version::read(from)?);
            Some((version, Rewrite { version, delete, origins: from.option(Origins::read)? }))
        };
        let (rewrites, queue): (_, Vec<_>) = (from.list(rewrite)?, from.list(LateWrite::read)?);
        let mut key = RewrittenKey {
            rewrites,
            expected: from.list(|from| LateWrite::read(from).map(|it| ((it.version(), it.index), it)))?,
            repetitions: from.list(Version::read)?,
            ..RewrittenKey::default()
        };
        queue.into_iter().for_each(|late| key.enqueue(late));
        Some(key)
    }
}

impl Rewrites {
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    pub fn get(&self, key: Key<'_>) -> Option<&RewrittenKey> {
        self.keys.get(&(key.db, key.name.into())).map(Arc::as_ref)
    }

    pub fn get_mut(&mut self, key: Key<'_>) -> Option<&mut RewrittenKey> {
        self.keys.get_mut(&(key.db, key.name.into())).map(Arc::make_mut)
    }

    fn entry(&mut self, key: Key<'_>) -> &mut RewrittenKey {
        Arc::make_mut(self.keys.entry((key.db, key.name.into())).or_default())
    }

    pub fn of(&self, key: Key<'_>) -> impl Iterator<Item = &Rewrite> {
        self.get(key).into_iter().flat_map(|it| it.rewrites.values())
    }

    pub fn all(&self) -> impl Iterator<Item = (Key<'_>, &Rewrite)> {
        self.keys
            .iter()
            .flat_map(|((db, name), of)| of.rewrites.values().map(move |it| (Key { db: *db, name }, it)))
    }

    fn insert(&mut self, key: Key<'_>, version: Version, delete: Version) -> &mut Rewrite {
        let entry = self.entry(key);
        entry.last.raise(version.writer, version.number);
        entry.rewrites.entry(version).or_insert(Rewrite { version, delete, origins: None })
    }

    pub fn expect(&mut self, late: LateWrite) {
        if let Some(rewritten) = self.get_mut(late.effect().key) {
            rewritten.expected.insert((late.version(), late.index), late);
        }
    }

    pub fn enqueue(&mut self, late: LateWrite) {
        let key = late.effect().key;
        self.grown.insert((key.db, key.name.into()));
        self.entry(key).enqueue(late);
    }

    pub fn forget(&mut self, stable: &VersionVector) {
        self.grown.clear();
        self.log = Arc::default();
        self.keys.retain(|_, key| {
            if key.rewrites.keys().any(|version| stable.has(*version)) {
                let key = Arc::make_mut(key);
                key.rewrites.retain(|version, _| !stable.has(*version));
                key.find_last();
            }
            !key.rewrites.is_empty()
        });
    }

    pub fn into_pieces(self) -> impl Iterator<Item = Vec<u8>> {
        self.keys.into_iter().flat_map(|((db, name), key)| {
            let mut whole = Vec::new();
            whole.string(&name);
            key.write(&mut whole);
            let rows = key.rewrites.values().map(|it| (&name[..], it.version, it.delete));
            let last = key.rewrites.keys().next().map(|version| (&whole[..], *version, WHOLE_KEY));
            piece(|out| {
                for (name, version, delete) in rows.chain(last) {
                    out.number(db as u64);
                    out.string(name);
                    version.write(out);
                    delete.write(out);
                }
            })
        })
    }

    pub fn read_row(&mut self, from: &mut Reader<'_>) -> Option<()> {
        let (db, name, version, delete) =
            (from.index()?, from.string()?, Version::read(from)?, Version::read(from)?);
        if delete == WHOLE_KEY {
            let whole = &mut Reader(name);
            self.overlay(Key { db, name: whole.string()? }, RewrittenKey::read(whole)?);
        } else {
            self.insert(Key { db, name }, version, delete);
        }
        Some(())
    }

    /// Keeps only those rewrites of the key that `newer` lacks.
    fn overlay(&mut self, key: Key<'_>, newer: RewrittenKey) {
        let entry = self.entry(key);
        for (version, rewrite) in std::mem::replace(entry, newer).rewrites {
            entry.rewrites.entry(version).or_insert(rewrite);
        }
        entry.find_last();
    }
}

/// Reads the writer and the number in a marker.
pub(crate) fn named_batch<'a>(words: &mut impl Iterator<Item = &'a str>) -> Option<Version> {
    Some(Version {
        unix_ms: 0,
        writer: Writer(words.next()?.parse().ok()?),
        number: words.next()?.parse().ok()?,
    })
}

/// The key of a rewrite, with the delete that it undoes, or that of a repetition.
pub(crate) fn marker_of(batch: &Batch) -> Option<(Key<'_>, Option<Version>)> {
    let Effect { key, change: Change::WithinSite(text) } = batch.effects().next()? else { return None };
    let rest = std::str::from_utf8(text.strip_prefix(AGAIN.as_bytes())?).ok()?;
    Some((key, named_batch(&mut rest.split_whitespace())))
}

impl Author<'_> {
    /// The first effects of a batch that writes the key again. The author of `delete` `knew` these batches.
    pub(crate) fn begin_rewrite(&mut self, key: Key<'_>, (delete, knew): (Version, &VersionVector)) {
        let state = &self.shared.state;
        let mut origins = Origins { seen: state.ledger.seen.clone(), elements: BTreeMap::new() };
        state.versions.for_each_element(key, |kind, name, element| {
            origins.elements.insert((kind, name.into()), Origin::of(element, knew));
        });
        self.note(key, Change::WithinSite(Rewrite::marker(delete).as_bytes()));
        self.note(key, Change::WithinSite(&Note::Origins(origins.clone()).to_bytes()));
        let version = self.shared.state.open_version().expect("an effect was written");
        self.shared.beside.rewrites.insert(key, version, delete).origins = Some(origins);
    }
}

impl Shared {
    pub(crate) fn has_made(&self, rewrite: &Rewrite) -> bool {
        self.state.ledger.site_of(rewrite.version.writer) == Some(&self.home)
    }

    /// The writers of this site that have written the key again, each with the number of its last rewrite.
    pub(crate) fn own_rewriters(&self, key: Key<'_>) -> impl Iterator<Item = (Writer, u64)> {
        let all = self.beside.rewrites.get(key).into_iter().flat_map(|it| it.last.iter());
        all.filter(|(writer, _)| self.state.ledger.site_of(*writer) == Some(&self.home))
    }

    pub(crate) fn knows_own_rewrites(&self, key: Key<'_>, knew: &VersionVector) -> bool {
        self.own_rewriters(key).all(|(writer, number)| knew.of(writer) >= number)
    }

    /// After a batch of any site has merged.
    pub(crate) fn follow_rewrites(&mut self, batch: &Batch) {
        let marker = marker_of(batch);
        if marker.is_none() && self.beside.rewrites.is_empty() {
            return;
        }
        let knew = self.state.ledger.knew(batch.version.writer);
        if let Some((key, delete)) = marker {
            delete.into_iter().for_each(|delete| _ = self.beside.rewrites.insert(key, batch.version, delete));
            self.follow_notes(key, batch, &knew);
            let is_own =
                delete.is_some() && self.is_home_of(batch.version) && !self.beside.rewrites.are_received;
            if is_own && !knew.covers(&self.state.ledger.seen) {
                self.regain_rewrite(key, batch.version, &knew);
            }
        }
        self.late_writes(batch, &knew, true).into_iter().for_each(|late| self.beside.rewrites.enqueue(late));
    }

    fn follow_notes(&mut self, key: Key<'_>, batch: &Batch, knew: &VersionVector) -> Option<()> {
        // What a predecessor has repeated on a value that is replaced has to be repeated again.
        let counts = self.is_home_of(batch.version) && self.knows_own_rewrites(key, knew);
        let (rewrites, mut edited) = (&mut self.beside.rewrites, None);
        for Effect { change, .. } in batch.effects() {
            let rewritten = rewrites.get_mut(key)?;
            match Note::read(change) {
                Some(Note::Origins(origins)) => {
                    rewritten.rewrites.get_mut(&batch.version)?.origins = Some(origins)
                }
                _ if !counts => {}
                Some(Note::Parts(rewrite, (kind, name), parts)) => {
                    rewritten.rewrites.get_mut(&rewrite)?.origin_mut((kind, &name))?.parts = parts
                }
                Some(Note::Done(id, passed)) => {
                    // The primary has done this when it made the batch.
                    if let Some(late) = rewritten.queue.remove(&rewritten.own_id(id)) {
                        rewritten.pass_edit(&late, &passed, (batch.version, knew));
                    }
                    edited = passed.last().copied();
                }
                Some(Note::Expected(late)) => rewrites.expect(late),
                None if let Change::Step { kind, element, .. } | Change::Edit { kind, element, .. } =
                    change =>
                {
                    rewritten.repetitions.insert(batch.version);
                    rewritten.rewrites.get_mut(&edited?)?.origin_mut((kind, element))?.repeated_edits += 1;
                }
                Some(Note::Missed) | None => {}
            }
        }
        Some(())
    }

    /// This dataset of another site replaces `old`. The queues are each site's own.
    pub(crate) fn inherit_rewrites(&mut self, old: Option<&Shared>) {
        let (ledger, rewrites) = (&self.state.ledger, &mut self.beside.rewrites);
        rewrites.are_received = false;
        for key in rewrites.keys.values_mut().map(Arc::make_mut) {
            *key = RewrittenKey { rewrites: std::mem::take(&mut key.rewrites), ..RewrittenKey::default() };
            key.find_last();
        }
        let Some(old) = old.filter(|old| ledger.seen.covers(&old.state.ledger.seen)) else { return };
        for ((db, name), key) in &old.beside.rewrites.keys {
            let mut key = RewrittenKey::clone(key);
            let expected = std::mem::take(&mut key.expected).into_values();
            rewrites.overlay(Key { db: *db, name }, key);
            let is_new =
                |it: &LateWrite| ledger.seen.has(it.version()) && !old.state.ledger.seen.has(it.version());
            expected.filter(is_new).for_each(|late| rewrites.enqueue(late));
        }
    }
}
