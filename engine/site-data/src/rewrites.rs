//! What sites remember of a prolonged key that was written again, until that is stable. Late writes need it to find the
//! values that have taken the place of theirs.
//!
//! Markers travel as [`Change::WithinSite`], which older releases ignore:
//!
//! ```text
//! again <writer> <number>    begins a rewrite, which undoes the delete in that batch
//! again                      begins a batch that repeats a late write
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;

use squall_site::codec::{Put, Reader, piece};
use squall_site::{Batch, Change, Effect, Key, Kind, Name, Version, VersionVector, Writer};

use crate::author::Author;
use crate::site::Shared;

const AGAIN: &str = "again";
pub(crate) const REPETITION: Change<'static> = Change::WithinSite(AGAIN.as_bytes());

/// The kind and the name of an element.
pub(crate) type Place<'a> = (Kind, &'a [u8]);
type Origins = BTreeMap<(Kind, Name), Origin>;

#[derive(Clone)]
pub(crate) struct Rewrite {
    pub version: Version,
    /// The batch that has deleted the key as expired.
    pub delete: Version,
    /// Only the process that has made the rewrite knows them. An element that is missing here was stable.
    origins: Option<Arc<Origins>>,
    counted_at_ms: Option<u64>,
}

/// What an element of a rewrite stands for.
#[derive(Clone, Default)]
pub(crate) struct Origin {
    /// The values that were not stable. True for one that the delete had not seen, and so has not removed.
    pub values: Vec<(Version, bool)>,
    /// The batches of the edits that it has, also by repetition.
    pub edits: VersionVector,
    /// The batches that have repeated edits, as long as it has had no others since the rewrite.
    pub repetitions: VersionVector,
}

/// The rewrites of all sites that are not stable, by database and key.
#[derive(Clone, Default)]
pub(crate) struct Rewrites(BTreeMap<(usize, Name), BTreeMap<Version, Rewrite>>);

impl Origin {
    pub fn of(value: Version) -> Origin {
        Origin { values: vec![(value, true)], ..Origin::default() }
    }
}

impl Rewrite {
    pub fn marker(delete: Version) -> String {
        format!("{AGAIN} {} {}", delete.writer.0, delete.number)
    }

    /// `None` if it is unknown, or stable.
    pub fn origin(&self, (kind, name): Place<'_>) -> Option<&Origin> {
        self.origins.as_ref()?.get(&(kind, name.into()))
    }

    pub fn has_origins(&self) -> bool {
        self.origins.is_some()
    }
}

impl Rewrites {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn of(&self, key: Key<'_>) -> impl Iterator<Item = &Rewrite> {
        self.0.get(&(key.db, key.name.into())).into_iter().flat_map(BTreeMap::values)
    }

    pub fn get(&self, key: Key<'_>, version: Version) -> Option<&Rewrite> {
        self.0.get(&(key.db, key.name.into()))?.get(&version)
    }

    pub fn all(&self) -> impl Iterator<Item = (Key<'_>, &Rewrite)> {
        self.0.iter().flat_map(|((db, name), all)| all.values().map(move |it| (Key { db: *db, name }, it)))
    }

    pub fn insert(&mut self, key: Key<'_>, version: Version, delete: Version, origins: Option<Origins>) {
        let rewrite = Rewrite { version, delete, origins: origins.map(Arc::new), counted_at_ms: None };
        self.0.entry((key.db, key.name.into())).or_default().entry(version).or_insert(rewrite);
    }

    pub fn set_origin(&mut self, key: Key<'_>, version: Version, (kind, name): Place<'_>, origin: Origin) {
        let rewrite = self.0.get_mut(&(key.db, key.name.into())).and_then(|all| all.get_mut(&version));
        if let Some(origins) = rewrite.and_then(|it| it.origins.as_mut()) {
            Arc::make_mut(origins).insert((kind, name.into()), origin);
        }
    }

    /// Remembers a batch of any site, if it is a rewrite.
    pub fn note(&mut self, batch: &Batch) -> Option<()> {
        let (key, rest) = marker_of(batch)?;
        self.insert(
            key,
            batch.version,
            named_batch(&mut std::str::from_utf8(rest).ok()?.split_whitespace())?,
            None,
        );
        Some(())
    }

    /// After a full sync: takes over what only this process has known of the same rewrites.
    pub fn inherit(&mut self, old: &Rewrites) {
        for (key, all) in &mut self.0 {
            let known = old.0.get(key).into_iter().flatten();
            known.for_each(|(version, old)| {
                all.get_mut(version).into_iter().for_each(|it| it.clone_from(old))
            });
        }
    }

    /// Whether an author who `knew` these batches, but not the rewrite, had the values that an element of it stands for.
    /// `None` if it had only some of them, or if that is unknown.
    pub fn was_shown_to(
        &self,
        key: Key<'_>,
        rewrite: &Rewrite,
        place: Place<'_>,
        knew: &VersionVector,
    ) -> Option<bool> {
        let is_old = !knew.has(rewrite.delete);
        let Some(origin) = rewrite.origin(place).filter(|it| !it.values.is_empty()) else {
            return (rewrite.has_origins() || !is_old).then_some(is_old);
        };
        let had = |&(version, has_stayed): &(Version, bool)| match self.get(key, version) {
            Some(earlier) if !knew.has(version) => self.was_shown_to(key, earlier, place, knew),
            _ => Some(knew.has(version) && (is_old || has_stayed)),
        };
        origin.values.iter().map(had).reduce(|one, other| one.filter(|_| one == other))?
    }

    /// When the first loss of the key was counted, and whether that is now.
    pub fn count(&mut self, key: Key<'_>, now_ms: u64) -> Option<(u64, bool)> {
        let all = self.0.get_mut(&(key.db, key.name.into()))?;
        let earlier = all.values().find_map(|it| it.counted_at_ms);
        all.values_mut().next()?.counted_at_ms = earlier.or(Some(now_ms));
        Some((earlier.unwrap_or(now_ms), earlier.is_none()))
    }

    pub fn forget(&mut self, stable: &VersionVector) {
        self.0.retain(|_, rewrites| {
            rewrites.retain(|version, _| !stable.has(*version));
            !rewrites.is_empty()
        });
    }

    pub fn into_pieces(self) -> impl Iterator<Item = Vec<u8>> {
        self.0.into_iter().flat_map(|((db, name), rewrites)| {
            piece(|out| {
                for rewrite in rewrites.values() {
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
        self.insert(key, Version::read(from)?, Version::read(from)?, None);
        Some(())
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

/// The key of a batch's marker, and what follows [`AGAIN`].
fn marker_of(batch: &Batch) -> Option<(Key<'_>, &[u8])> {
    let Effect { key, change: Change::WithinSite(text) } = batch.effects().next()? else { return None };
    Some((key, text.strip_prefix(AGAIN.as_bytes())?))
}

/// Whether the batch is a rewrite or a repetition.
pub(crate) fn is_again(batch: &Batch) -> bool {
    marker_of(batch).is_some()
}

impl Author<'_> {
    /// The first effect of a batch that writes the key again. The author of `delete` `knew` these batches.
    pub(crate) fn begin_rewrite(&mut self, key: Key<'_>, (delete, knew): (Version, &VersionVector)) {
        self.note(key, Change::WithinSite(Rewrite::marker(delete).as_bytes()));
        let (Shared { state, beside, .. }, mut origins) = (&mut *self.shared, Origins::new());
        state.versions.for_each_element(key, |kind, name, element| {
            let values = element.shown_values().map(|it| (it.version, !knew.has(it.version))).collect();
            origins.insert(
                (kind, name.into()),
                Origin { values, edits: element.edited_by(), ..Origin::default() },
            );
        });
        let version = state.open_version().expect("an effect was written");
        beside.rewrites.insert(key, version, delete, Some(origins));
    }
}

impl Shared {
    pub(crate) fn has_made(&self, rewrite: &Rewrite) -> bool {
        self.state.ledger.site_of(rewrite.version.writer) == Some(&self.home)
    }
}
