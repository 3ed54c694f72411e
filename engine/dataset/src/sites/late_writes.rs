//! A prolonged key that is written again lacks the writes of its old value which were still on their way. The site that has
//! written it adds such late increments to the new value. It counts and keeps all other late writes.

use std::collections::BTreeMap;

use squall_site::codec::{Put, Reader, piece};
use squall_site::{
    Batch, Change, Content, Effect, Key, Kind, Merging, Record, SlotRange, Step, Value, Version,
    VersionVector, Writer,
};

use super::author::Author;
use super::elements::content_of;
use super::site::Shared;
use crate::Dataset;

/// Begins a batch that repeats earlier writes. In a rewrite, the writer and the number of the delete follow. It travels
/// as [`Change::WithinSite`], which older releases ignore.
const AGAIN: &str = "again";

#[derive(Clone, Copy)]
struct Rewrite {
    version: Version,
    /// The batch that has deleted the key as expired.
    delete: Version,
    /// The SET whose string it repeats, if this process knows one. That would have outlasted concurrent writes, too.
    origin: Version,
    counted_at_ms: Option<u64>,
}

/// The steps that a writer adds to its rewrites, by database and key. Each has its kind, its element and the rewrite.
type Steps = BTreeMap<(usize, Vec<u8>), Vec<(Kind, Vec<u8>, Version, Step)>>;

/// The rewrites of all sites that are not stable, by database and key.
#[derive(Clone, Default)]
pub(super) struct Rewrites(BTreeMap<(usize, Vec<u8>), Vec<Rewrite>>);

impl Rewrites {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn of(&self, key: Key<'_>) -> &[Rewrite] {
        self.0.get(&(key.db, key.name.to_vec())).map_or(&[], |rewrites| rewrites)
    }

    fn insert(&mut self, key: Key<'_>, version: Version, delete: Version, origin: Version) {
        let rewrite = Rewrite { version, delete, origin, counted_at_ms: None };
        self.0.entry((key.db, key.name.to_vec())).or_default().push(rewrite);
    }

    /// Remembers a batch of any site, if it is a rewrite.
    pub fn note(&mut self, batch: &Batch) -> Option<()> {
        let (key, rest) = marker_of(batch)?;
        let (writer, number) = std::str::from_utf8(rest).ok()?.trim_start().split_once(' ')?;
        let (writer, number) = (Writer(writer.parse().ok()?), number.parse().ok()?);
        self.insert(key, batch.version, Version { unix_ms: 0, writer, number }, Version::STABLE);
        Some(())
    }

    pub fn forget(&mut self, stable: &VersionVector) {
        self.0.retain(|_, rewrites| {
            rewrites.retain(|rewrite| !stable.has(rewrite.version));
            !rewrites.is_empty()
        });
    }

    pub fn into_pieces(self) -> impl Iterator<Item = Vec<u8>> {
        self.0.into_iter().flat_map(|((db, name), rewrites)| {
            piece(|out| {
                for rewrite in rewrites {
                    out.number(db as u64);
                    out.string(&name);
                    rewrite.version.write(out);
                    rewrite.delete.write(out);
                }
            })
        })
    }

    pub fn read_row(&mut self, from: &mut Reader<'_>) -> Option<()> {
        let key = Key { db: from.index()?, name: from.string()? };
        self.insert(key, Version::read(from)?, Version::read(from)?, Version::STABLE);
        Some(())
    }
}

/// The key of a batch's marker, and what follows [`AGAIN`].
fn marker_of(batch: &Batch) -> Option<(Key<'_>, &[u8])> {
    let Effect { key, change: Change::WithinSite(text) } = batch.effects().next()? else { return None };
    Some((key, text.strip_prefix(AGAIN.as_bytes())?))
}

impl Author<'_> {
    /// The first effect of a batch that writes the key again.
    pub(super) fn begin_rewrite(&mut self, key: Key<'_>, delete: Version) {
        let marker = format!("{AGAIN} {} {}", delete.writer.0, delete.number);
        self.note(key, Change::WithinSite(marker.as_bytes()));
        let version = self.shared.state.open_version().expect("an effect was written");
        let set =
            |shown: &[&Value]| shown.iter().find(|it| it.merging == Merging::Newest).map(|it| it.version);
        let origin = self.shared.state.versions.with_shown_values(key, Kind::String, b"", set).flatten();
        self.shared.beside.rewrites.insert(key, version, delete, origin.unwrap_or(Version::STABLE));
    }
}

impl Shared {
    fn has_made(&self, rewrite: &Rewrite) -> bool {
        self.state.ledger.site_of(rewrite.version.writer) == Some(&self.home)
    }

    /// The step on the rewrite `on` that has the result of a late change. A delete takes the old number out of the sum.
    fn step_for<'e>(
        &self,
        Effect { key, change }: Effect<'e>,
        on: Version,
    ) -> Option<(Kind, &'e [u8], Step)> {
        let versions = &self.state.versions;
        let (kind, element, step) = match change {
            Change::Step { kind, element, step, .. } => (kind, element, step),
            Change::Delete { .. } => {
                let old = |shown: &[&Value]| {
                    shown.iter().find(|it| it.version == on && shown.len() > 1)?.content.as_ref()?.number()
                };
                let old = versions.with_shown_values(key, Kind::String, b"", old)??;
                (Kind::String, &b""[..], Step::Add(old.wrapping_neg()))
            }
            _ => return None,
        };
        (versions.base_of(key, kind, element, step) == Some(on)).then_some((kind, element, step))
    }

    /// The keys of the rewrites of this site that `counts`.
    fn rewritten_keys(&self, counts: impl Fn(Key<'_>, &Rewrite) -> bool) -> Vec<(usize, Vec<u8>)> {
        let found = self.beside.rewrites.0.iter().filter(|((db, name), rewrites)| {
            rewrites.iter().any(|it| self.has_made(it) && counts(Key { db: *db, name }, it))
        });
        found.map(|(key, _)| key.clone()).collect()
    }
}

impl Dataset {
    /// Before a record merges: what its author had seen earlier. `None` if it can have no late writes.
    pub fn watch_late_writes(&self, slots: SlotRange, record: &Record) -> Option<VersionVector> {
        let own = self.shared_of(slots).filter(|own| !own.beside.rewrites.is_empty())?;
        Some(own.state.ledger.knew(record.batches().first()?.version.writer))
    }

    /// After that record has merged: the one that adds its late increments.
    pub fn repeat_late_writes(
        &mut self,
        slots: SlotRange,
        record: &Record,
        mut knew: VersionVector,
    ) -> Option<Record> {
        let writer = self.site.as_ref()?.range(slots)?.writer?;
        let marker = Change::WithinSite(AGAIN.as_bytes());
        let mut effects = vec![Effect { key: Key { db: 0, name: b"" }, change: marker }];
        let mut steps = Steps::new();
        for batch in record.batches() {
            knew.unite(batch.learned());
            knew.raise(batch.version.writer, batch.version.number);
            self.take_late_writes(slots, (batch, &knew), Some((writer, &mut steps)));
        }
        for ((db, name), steps) in &steps {
            for &(kind, ref element, on, step) in steps {
                effects.push(Effect {
                    key: Key { db: *db, name },
                    change: Change::Step { kind, element, on, step },
                });
            }
        }
        let state = &self.shared_of(slots).filter(|_| effects.len() > 1)?.state;
        let now_ms = self.now.unix_ms().0;
        Some(Record::Batch(state.compose((writer, &self.config.site_id), now_ms, effects.into_iter())))
    }

    /// Collects the steps that a writer can add to its own rewrites, and keeps the other late writes. A successor
    /// adds none, since it cannot tell which ones were added and sent before.
    pub(super) fn take_late_writes(
        &mut self,
        slots: SlotRange,
        (batch, knew): (&Batch, &VersionVector),
        mut adder: Option<(Writer, &mut Steps)>,
    ) {
        let is_new = marker_of(batch).is_none();
        let mut take = |data: &mut Dataset, effect @ Effect { key, change }: Effect<'_>| {
            let Some(own) = data.shared_of(slots) else { return };
            // Each site that has written a key again after one delete adds the increments to its own value.
            let unseen =
                |it: &&Rewrite| own.has_made(it) && !knew.has(it.version) && (is_new || !knew.has(it.delete));
            let mut rewrites = own.beside.rewrites.of(key).iter().filter(unseen);
            let found = rewrites.rfind(|it| data.is_undone_by(own, it, effect, (batch.version, knew)));
            let Some(on) = found.map(|rewrite| rewrite.version) else { return };
            let adder = adder.as_mut().filter(|(writer, _)| is_new && *writer == on.writer);
            let Some(((_, steps), (kind, element, step))) = adder.zip(own.step_for(effect, on)) else {
                return data.keep_late_write(slots, key, Some(change));
            };
            let steps = steps.entry((key.db, key.name.to_vec())).or_default();
            if matches!(change, Change::Delete { .. }) {
                steps.clear();
            }
            steps.push((kind, element.to_vec(), on, step));
        };
        for effect in batch.effects().filter(|it| is_new || matches!(it.change, Change::Step { .. })) {
            let Some(own) = self.shared_of(slots).filter(|_| effect.change == Change::Flush) else {
                take(self, effect);
                continue;
            };
            for (db, name) in own.rewritten_keys(|key, _| key.db == effect.key.db) {
                take(self, Effect { key: Key { db, name: &name }, change: Change::DELETE });
            }
        }
    }

    /// Whether a concurrent effect would be shown, if the key had stayed in place of being written again.
    fn is_undone_by(
        &self,
        own: &Shared,
        rewrite: &Rewrite,
        Effect { key, change }: Effect<'_>,
        (version, knew): (Version, &VersionVector),
    ) -> bool {
        let Some(entry) = self.keyspace.db(key.db).lookup(key.name) else { return false };
        let is_old = !knew.has(rewrite.delete);
        let replaces = is_old && knew.has(rewrite.origin);
        let string = matches!(change, Change::Set { .. }).then_some((Kind::String, &b""[..]));
        let Some((kind, element)) = change.element().or(string) else {
            let is_there = |shown: &[&Value]| shown.iter().any(|it| it.version == rewrite.version);
            let is_shown = |(kind, name, _): &(Kind, Vec<u8>, Value)| {
                own.state.versions.with_shown_values(key, *kind, name, is_there) == Some(true)
            };
            return replaces
                && matches!(change, Change::Delete { has_expired: false, .. })
                && own.state.versions.values(key).iter().any(is_shown);
        };
        let is_rewrite = |version| own.beside.rewrites.of(key).iter().any(|it| it.version == version);
        let is_undone = |shown: &[&Value]| {
            let Some(again) = shown.iter().find(|it| it.version == rewrite.version) else { return false };
            let content = || again.content.as_deref().cloned().or_else(|| content_of(entry, element));
            let hides =
                |bytes| replaces && version < again.version && content().is_none_or(|it| it.bytes != bytes);
            // Counters are added to whole numbers only.
            let hides_counters = || content().as_ref().and_then(Content::number).is_none();
            match change {
                Change::Step { on, .. } => match shown.iter().find(|it| it.version == on) {
                    Some(base) => base.merging == Merging::Counter && hides_counters(),
                    None => is_old || is_rewrite(on),
                },
                Change::Edit { .. } => {
                    let follows_rewrite = own.beside.rewrites.of(key).iter().any(|it| knew.has(it.version));
                    (is_old || follows_rewrite) && !shown.iter().any(|it| knew.has(it.version))
                }
                Change::Put { merging: Merging::Counter, bytes, .. } => bytes != b"0" && hides_counters(),
                Change::Put { merging, bytes, .. } => {
                    let is_united = merging != Merging::Newest && merging == again.merging;
                    kind != Kind::Stream && !is_united && hides(bytes)
                }
                Change::Set { bytes, .. } => hides(bytes),
                _ => is_old,
            }
        };
        own.state.versions.with_shown_values(key, kind, element, is_undone).unwrap_or(false)
    }

    /// Of the batches that have left the log of the dataset `theirs`, only the changed keys tell.
    pub(super) fn count_dropped_late_writes(&mut self, slots: SlotRange, theirs: &Shared) {
        let Some(own) = self.shared_of(slots) else { return };
        let (changed, is_new) = (&theirs.state.changed, |version| !own.state.ledger.seen.has(version));
        for (db, name) in own.rewritten_keys(|key, it| changed.may_precede(key, it.delete, is_new)) {
            self.keep_late_write(slots, Key { db, name: &name }, None);
        }
    }

    fn keep_late_write(&mut self, slots: SlotRange, key: Key<'_>, change: Option<Change<'_>>) {
        let (now_ms, site) = (self.now.unix_ms().0, self.site_mut());
        let own = site.range_mut(slots).and_then(|range| range.shared.as_mut());
        let first =
            own.and_then(|own| own.beside.rewrites.0.get_mut(&(key.db, key.name.to_vec()))?.first_mut());
        let Some(Rewrite { counted_at_ms, .. }) = first else { return };
        let (is_first, unix_ms) = (counted_at_ms.is_none(), *counted_at_ms.get_or_insert(now_ms));
        site.losses.keys += u64::from(is_first);
        site.losses.keep_change(key, change, unix_ms);
    }
}
