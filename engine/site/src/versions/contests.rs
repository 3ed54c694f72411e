//! Contests: keys and hash fields at which a merge has brought [generations](super::generations) together, and the effects
//! with which a primary resolves them.
//!
//! | the generations | the primary writes |
//! | --- | --- |
//! | one has passed, and another lives | an expiry of the one that has passed |
//! | all live, with different deadlines | their union, so that the longer time counts at every site |
//! | several values of a string or a field live | a removal of those that the newest one hides |
//! | all have passed, or all have one deadline | nothing |
//!
//! Each value of a hash field is a generation of its own. Every primary that merges the writes resolves their contest, so the
//! result depends neither on the path by which they came nor on the site that made them.
//!
//! A primary resolves a contest in the turn of the merge, or if its site is outdated, in the turn in which that has caught
//! up. Its effects therefore reach the other sites before its report does, and find the versions that they name.

use std::collections::BTreeMap;

use super::Versions;
use super::element::Element;
use super::generations::{Generation, Generations, Life, latest_time_within};
use super::history::Logged;
use super::key::KeyVersions;
use super::name::Name;
use super::row::Form;
use super::times::Time;
use crate::edit::Stamp;
use crate::effect::{Change, Kind, Merging};
use crate::store::Key;
use crate::version_vector::{Version, VersionVector, Writer};

/// The open contests by database, key and field, each with the last batch that has added to it.
pub(super) type Contests = BTreeMap<(usize, Name, Option<Name>), Version>;

/// A key or a field at which the primary has to look.
#[derive(Debug)]
pub struct Contest {
    db: usize,
    name: Name,
    field: Option<Name>,
    /// The last batch that has added to it.
    pub cause: Version,
}

/// The position of a search through all versions for contests. No key may get versions before its end.
#[derive(Default, Debug)]
pub struct ContestSearch {
    /// `None` before the first slice.
    pages_left: Option<usize>,
}

/// What a primary knows of a contested key besides its versions.
#[derive(Clone, Copy, Debug)]
pub struct Circumstances<'a> {
    pub now_ms: u64,
    /// The time that the key shows has passed.
    pub is_hidden: bool,
    /// The site is adding its writes to a dataset that it has received, and the key has expired in its own.
    pub has_expired_at_home: bool,
    /// Some site is a cache that has evicted keys.
    pub has_any_evicted: bool,
    /// The batches whose versions another site may have dropped.
    pub stable_elsewhere: &'a VersionVector,
}

/// An effect that resolves a contest. Each has an encoded [`VersionVector`].
#[derive(Debug)]
pub enum Resolution {
    Expire { deadline_ms: u64, context: Vec<u8> },
    Unite { expires: Option<u64>, origins: Vec<u8> },
    ExpireFieldValues { field: Name, context: Vec<u8> },
    RemoveValues { kind: Kind, element: Name, context: Vec<u8> },
}

impl Contest {
    pub fn key(&self) -> Key<'_> {
        Key { db: self.db, name: &self.name }
    }
}

impl Resolution {
    /// `stamp` is for an expiry of the key.
    pub fn change(&self, stamp: Stamp) -> Change<'_> {
        match self {
            Resolution::Expire { deadline_ms, context } => {
                Change::GenerationExpired { stamp, deadline_ms: *deadline_ms, context }
            }
            Resolution::Unite { expires, origins } => Change::Unite { expires: *expires, origins },
            Resolution::ExpireFieldValues { field, context } => {
                Change::FieldValuesExpired { element: field, context }
            }
            Resolution::RemoveValues { kind, element, context } => {
                Change::ValuesRemoved { kind: *kind, element, context }
            }
        }
    }
}

/// Generations that have values, and that share some of them. Clients have treated them as one key.
struct Family {
    reach: VersionVector,
    /// The batches that the expiries which its late writes have missed have taken.
    expired: VersionVector,
    /// The batch of one of its values.
    member: (Writer, u64),
    /// The latest deadline that its ended generations had. `None` unless all have ended, and all had one.
    former_deadline_ms: Option<u64>,
}

impl Versions {
    pub fn has_contests(&self) -> bool {
        !self.contests.is_empty()
    }

    /// Whether the key has had concurrent beginnings, and still has the versions that tell them apart.
    pub(crate) fn has_several_generations(&self, key: Key<'_>) -> bool {
        matches!(self.find(key), Some(Form::General(versions)) if versions.generations.is_some())
    }

    /// Whether a site at which these batches are stable can also still tell the key's generations apart.
    pub(crate) fn has_unsettled_generations(&self, key: Key<'_>, stable: &VersionVector) -> bool {
        let Some(Form::General(versions)) = self.find(key) else { return false };
        versions.generations.as_ref().is_some_and(|generations| !generations.are_settled_by(stable))
    }

    pub fn take_contest(&mut self) -> Option<Contest> {
        let ((db, name, field), cause) = self.contests.pop_first()?;
        Some(Contest { db, name, field, cause })
    }

    /// For a server that writes no effects, such as a replica. Its primary resolves the same contests.
    pub fn forget_contests(&mut self) {
        self.contests.clear();
    }

    /// In a dataset that has come from another site: opens a contest for each key that has outlasted a delete only by late
    /// writes, if it `has_expired_at_home`. The other site could not know that, because the delete has taken the deadline.
    ///
    /// One call does a slice of the search, and returns true at its end.
    pub fn reopen_late_writes(
        &mut self,
        search: &mut ContestSearch,
        has_expired_at_home: impl Fn(Key<'_>) -> bool,
    ) -> bool {
        self.search_slice(search, |key, versions, contests| {
            let Some(generations) = &versions.generations else { return };
            let has_late_writes =
                generations.list.iter().any(|generation| matches!(generation.life, Life::Late { .. }));
            if has_late_writes
                && has_expired_at_home(key)
                && let Some(cause) = versions.value_versions().next()
            {
                contests.insert((key.db, key.name.into(), None), cause);
            }
        })
    }

    /// Opens a contest for each key and each field that has several generations, since an earlier primary may have
    /// left it unresolved. One call does a slice of the search, and returns true at its end.
    pub fn reopen_contests(&mut self, search: &mut ContestSearch) -> bool {
        if !self.has_generations {
            return true;
        }
        self.search_slice(search, |key, versions, contests| {
            // The true cause is not known any more, so the oldest value stands for it.
            let Some(cause) = versions.value_versions().min() else { return };
            if versions.generations.is_some() {
                contests.entry((key.db, key.name.into(), None)).or_insert(cause);
            }
            for (kind, field) in versions.elements.keys() {
                if *kind == Kind::Hash && versions.is_field_contested(field) {
                    contests.entry((key.db, key.name.into(), Some(field.clone()))).or_insert(cause);
                }
            }
        })
    }

    /// Lets `examine` open contests for a slice of the keys. Returns true when it has had all keys.
    fn search_slice(
        &mut self,
        search: &mut ContestSearch,
        mut examine: impl FnMut(Key<'_>, &KeyVersions, &mut Contests),
    ) -> bool {
        const SLICE_ROWS: usize = 16_384;
        let pages_left = search.pages_left.get_or_insert(self.keys.pages_len());
        let mut searched = 0;
        // The last page comes first, because a table that shrinks moves rows to earlier pages.
        while *pages_left > 0 && searched < SLICE_ROWS {
            *pages_left -= 1;
            for row in self.keys.page(*pages_left).into_iter().flatten() {
                searched += 1;
                if let Form::General(versions) = &row.form {
                    examine(row.key(), versions, &mut self.contests);
                }
            }
        }
        *pages_left == 0
    }

    /// The effects that resolve a contest, in their order.
    pub fn resolve(&self, contest: &Contest, circumstances: Circumstances<'_>) -> Vec<Resolution> {
        let Some(Form::General(versions)) = self.find(contest.key()) else { return Vec::new() };
        // 1. fra and nyc resolve a contest, and drop its versions once it is stable.
        // 2. nyc returns to an old backup, and merges the same batches again from fra's backlog, at a later time.
        // 3. If nyc now expired one generation, fra would expire the whole key.
        let is_cause_stable = circumstances.stable_elsewhere.has(contest.cause);
        // A value that is not stable there keeps the versions of the others, or else comes late and is rebased.
        let are_values_stable = |field: &Name| {
            let element = versions.elements.get(&(Kind::Hash, field.clone()));
            element.is_none_or(|it| {
                it.values.iter().all(|value| circumstances.stable_elsewhere.has(value.version))
            })
        };
        match (&contest.field, &versions.generations) {
            (Some(field), _) if is_cause_stable && are_values_stable(field) => Vec::new(),
            (Some(field), _) => Vec::from_iter(versions.resolve_field(field, circumstances.now_ms)),
            (None, Some(all)) if is_cause_stable && all.are_settled_by(circumstances.stable_elsewhere) => {
                Vec::new()
            }
            (None, Some(all)) => versions.resolve_key(all, circumstances),
            (None, None) => Vec::new(),
        }
    }
}

impl KeyVersions {
    fn resolve_key(&self, generations: &Generations, circumstances: Circumstances<'_>) -> Vec<Resolution> {
        let has_times = self.times.iter().any(|time| time.at.is_some_and(|at| at > 0));
        if !has_times && generations.list.iter().all(|generation| generation.life == Life::Current) {
            return Vec::new();
        }
        let Some(families) = self.families(generations, circumstances) else { return Vec::new() };
        let mut deadlines = Vec::new();
        for family in &families {
            let own_time_ms = latest_time_within(&self.times, &self.births, &family.reach)
                .max(self.inherited_time_ms(family, generations, circumstances.now_ms));
            // The only values of a key take the longest of its concurrent times, which the store shows already.
            if own_time_ms.is_some() && families.len() == 1 {
                return Vec::new();
            }
            deadlines.push((family, own_time_ms.or(family.former_deadline_ms)));
        }
        let passed = self.passed_among(&deadlines, circumstances.now_ms);
        let mut living = deadlines;
        living.retain(|(family, _)| passed.iter().all(|(other, _)| other.member != family.member));
        if living.is_empty() && circumstances.is_hidden {
            return Vec::new();
        }
        let mut resolutions = Vec::new();
        if let Some(deadline_ms) = passed.iter().map(|(_, deadline_ms)| *deadline_ms).max() {
            let context = self.context_of_expiry(passed.iter().map(|(family, _)| *family));
            resolutions.push(Resolution::Expire { deadline_ms, context: context.to_bytes() });
        }
        resolutions.extend(self.union_of(&living));
        resolutions.extend(self.removal_of_hidden_strings(&living));
        resolutions
    }

    /// The batches that an expiry of these families takes. They include the part of the key that an earlier expiry
    /// hides, because that one may yet be cancelled:
    ///
    /// 1. sgp is cut off, and makes a list persistent. The list expires at fra and nyc, and each begins a new one.
    /// 2. nyc's list passes, and nyc expires it beside fra's.
    /// 3. sgp's time arrives. The old list is back, and the new elements belong to it.
    /// 4. If nyc's expiry named only its own batches, that time would not cancel it. It would also take the old
    ///    elements at the sites that have dropped their versions, and leave them at the others.
    fn context_of_expiry<'f>(&self, families: impl Iterator<Item = &'f Family>) -> VersionVector {
        let mut context = VersionVector::default();
        for family in families {
            context.unite(&family.reach);
            context.unite(&family.expired);
        }
        if let Some(history) = &self.history {
            history.add_causes(&mut context);
        }
        context
    }

    /// The removal of the living values of a string that a newer living one hides. A union alone would not keep
    /// them away:
    ///
    /// 1. fra and nyc set a key concurrently. fra merges nyc's value, which is the newer, and shows it.
    /// 2. nyc, which still lacks fra's value, sets the key again with a short time.
    /// 3. That value expires. It has replaced nyc's first one, so fra would show its own again.
    ///
    /// The times of those values stay, because the longer time counts for the key.
    fn removal_of_hidden_strings(&self, living: &[(&Family, Option<u64>)]) -> Option<Resolution> {
        let string = self.elements.get(&(Kind::String, b"".as_slice().into()))?;
        let is_alive = |version: &Version| living.iter().any(|(family, _)| family.reach.has(*version));
        // Values of any other sort are combined with the newest one, and not hidden by it.
        let replacing = string.values.iter().filter(|value| value.merging == Merging::Newest);
        let versions = Vec::from_iter(replacing.map(|value| value.version).filter(is_alive));
        let newest = versions.iter().max().filter(|_| versions.len() > 1)?;
        // Each writer has at most one value, so these batches name no other.
        let mut context = VersionVector::default();
        for hidden in versions.iter().filter(|version| *version != newest) {
            context.raise(hidden.writer, hidden.number);
        }
        Some(Resolution::RemoveValues {
            kind: Kind::String,
            element: b"".as_slice().into(),
            context: context.to_bytes(),
        })
    }

    /// The longest running prolongation of a generation that the family has concurrently replaced. It counts for the family, as the
    /// longer of two concurrent times does for any key: fra prolongs a session, while nyc sets it again with KEEPTTL.
    fn inherited_time_ms(&self, family: &Family, generations: &Generations, now_ms: u64) -> Option<u64> {
        // A prolongation names no origins once they are stable, because every site then knows its key. A primary that
        // was cut off and replaced does not, and its own expired key must not take the time of that namesake.
        let is_of_namesake = |time: &Time| {
            generations.list.iter().any(|generation| {
                generation.life == Life::Current
                    && generation.reach.has(time.by)
                    && !generation.is_known_to(&family.reach)
            })
        };
        let prolongations =
            self.shown_times().filter(|time| time.origins.is_some() && time.end_ms() > now_ms);
        prolongations
            .filter(|time| time.is_of_key_known_to(&family.reach) && !is_of_namesake(time))
            .map(Time::end_ms)
            .max()
    }

    /// Groups the generations that have values. `None` if a value belongs to none, so that nothing can be told apart.
    fn families(&self, generations: &Generations, circumstances: Circumstances<'_>) -> Option<Vec<Family>> {
        // A generation has a writer's values up to some batch. So the oldest tells whether it has any, and the newest all.
        let mut oldest_values: BTreeMap<Writer, u64> = BTreeMap::new();
        let mut newest_values = VersionVector::default();
        for Version { writer, number, .. } in self.value_versions() {
            let oldest = oldest_values.entry(writer).or_insert(number);
            *oldest = number.min(*oldest);
            newest_values.raise(writer, number);
        }
        let values_within = |reach: &VersionVector| {
            let is_within = |(writer, number): &(Writer, u64)| reach.of(*writer) >= *number;
            Vec::from_iter(oldest_values.iter().map(|(writer, number)| (*writer, *number)).filter(is_within))
        };
        let mut families: Vec<Family> = Vec::new();
        let mut reached = VersionVector::default();
        for generation in &generations.list {
            let values = values_within(&generation.reach);
            let Some(&member) = values.first() else { continue };
            let missed = self.expiry_missed_by(generation);
            let mut family = Family {
                reach: generation.reach.clone(),
                expired: missed.map(|it| it.context().before(it.version)).unwrap_or_default(),
                member,
                former_deadline_ms: missed.map(|_| 0).or(generation.former_deadline_ms(circumstances)),
            };
            let shares_a_value =
                |other: &mut Family| values.iter().any(|(writer, number)| other.reach.of(*writer) >= *number);
            for other in families.extract_if(.., shares_a_value) {
                family.reach.unite(&other.reach);
                family.expired.unite(&other.expired);
                family.former_deadline_ms = family
                    .former_deadline_ms
                    .zip(other.former_deadline_ms)
                    .map(|(one, other)| one.max(other));
            }
            reached.unite(&family.reach);
            families.push(family);
        }
        reached.covers(&newest_values).then_some(families)
    }

    /// The expiry that has ended a generation before its late writes arrived. They expire with it.
    fn expiry_missed_by(&self, generation: &Generation) -> Option<&Logged> {
        let Life::Late { .. } = generation.life else { return None };
        self.history.as_ref()?.expiry_missed_by(generation.origins.iter().next()?)
    }

    /// The families that have expired, each with its deadline. Those that were united with others in time stay for as
    /// long as the union runs, or one of the others does.
    fn passed_among<'f>(
        &self,
        deadlines: &[(&'f Family, Option<u64>)],
        now_ms: u64,
    ) -> Vec<(&'f Family, u64)> {
        let timed = deadlines.iter().filter_map(|(family, deadline_ms)| Some((*family, (*deadline_ms)?)));
        let (mut passed, mut running): (Vec<_>, Vec<_>) =
            timed.partition(|(_, deadline_ms)| *deadline_ms <= now_ms);
        // A family that a union keeps can keep another one in turn.
        while let Some(kept) = passed.iter().position(|it| self.is_kept_by_union(*it, &running, now_ms)) {
            running.push(passed.remove(kept));
        }
        passed
    }

    /// Whether some site has united a family with another one before its deadline, and their longer time still runs.
    /// That is the time of the union, or a later one of a `running` part of it. A union must not count for longer:
    ///
    /// 1. fra and sgp each create a list with a short time. fra merges both, writes their union, and is cut off.
    /// 2. Both times pass, and nyc creates a permanent list of that name.
    /// 3. nyc merges fra's list and the union. If the union still counted, fra's expired elements would be back for ever.
    fn is_kept_by_union(
        &self,
        (family, deadline_ms): (&Family, u64),
        running: &[(&Family, u64)],
        now_ms: u64,
    ) -> bool {
        let is_running = |(writer, number)| running.iter().any(|(other, _)| other.reach.of(writer) >= number);
        let is_of_other = |(writer, number): &(Writer, u64)| family.reach.of(*writer) < *number;
        self.times
            .iter()
            .filter(|time| time.unites_with_others(&family.reach) && time.by.unix_ms <= deadline_ms)
            .any(|union| union.end_ms() > now_ms || union.origins().filter(is_of_other).any(is_running))
    }

    /// The union of living families, each with its deadline. It cancels a concurrent expiry of only some of them:
    ///
    /// 1. fra sets a key with a long time. nyc concurrently sets it with a short one, and its value is the newer.
    /// 2. fra gets nyc's value in time, and shows it.
    /// 3. nyc gets fra's value when its own has passed, and expires its own.
    /// 4. Without the union, fra would show the value again that its readers have seen replaced.
    fn union_of(&self, living: &[(&Family, Option<u64>)]) -> Option<Resolution> {
        let (_, first_deadline_ms) = living.first()?;
        if living.iter().all(|(_, deadline_ms)| deadline_ms == first_deadline_ms) {
            return None;
        }
        // A union has to name each family itself. That it names a value which the family has replaced is known here, but
        // maybe not at the site that is about to expire the family.
        let names = |time: &Time, family: &Family| time.origins().any(|origin| origin == family.member);
        let unites_all = |time: &Time| time.is_union && living.iter().all(|(family, _)| names(time, family));
        if self.times.iter().any(unites_all) {
            return None;
        }
        let mut origins = VersionVector::default();
        for (Family { member: (writer, number), .. }, _) in living {
            origins.raise(*writer, *number);
        }
        let longest_ms = living.iter().filter_map(|(_, deadline_ms)| *deadline_ms).max();
        Some(Resolution::Unite {
            expires: longest_ms.filter(|at| *at < u64::MAX),
            origins: origins.to_bytes(),
        })
    }

    /// Whether a field has concurrent values, of which one has a deadline.
    pub(super) fn is_field_contested(&self, field: &[u8]) -> bool {
        let Some(Element { values, .. }) = self.elements.get(&(Kind::Hash, field.into())) else {
            return false;
        };
        let has_own_time =
            || values.iter().any(|value| value.content.as_ref().is_some_and(|it| it.expires.is_some()));
        values.len() > 1 && (has_own_time() || !self.fields.times(field).is_empty())
    }

    fn resolve_field(&self, field: &Name, now_ms: u64) -> Option<Resolution> {
        let element = self.elements.get(&(Kind::Hash, field.clone())).filter(|it| it.values.len() > 1)?;
        let mut values = Vec::new();
        for value in &element.values {
            let content = value.content.as_ref()?;
            // A prolongation without origins may be that of a deleted value. Its edit tells which values it was for.
            let is_of_value =
                |time: &&Time| time.prolongs(value.version) && element.has_edit_of(value.version, time.by);
            let of_value = self.fields.times(field).iter().filter(is_of_value);
            let newest_time = of_value.max_by_key(|time| time.by);
            values.push(FieldValue {
                version: value.version,
                deadline_ms: newest_time.map_or(content.expires.unwrap_or(u64::MAX), Time::end_ms),
                time_by: newest_time.map(|time| time.by),
                is_shown: element.shown_values().any(|shown| shown.version == value.version),
            });
        }
        let has_passed = |value: &FieldValue| value.deadline_ms <= now_ms;
        if values.iter().any(has_passed) {
            let context = context_of(&values, has_passed)?;
            return Some(Resolution::ExpireFieldValues { field: field.clone(), context });
        }
        // A field has the time of the value that it shows. The hidden values go now, or they would come back when a site
        // that lacks them expires or deletes the shown one. The removal names only their own batches, by which a replay
        // recognises a value that has yielded.
        for value in &mut values {
            value.time_by = None;
        }
        let context = context_of(&values, |value| !value.is_shown)?;
        Some(Resolution::RemoveValues { kind: Kind::Hash, element: field.clone(), context })
    }
}

impl Generation {
    /// The deadline of a generation whose times have gone with its end. It still counts for the writes that outlast that:
    ///
    /// 1. fra and nyc have a session. During a partition, nyc adds a field to it.
    /// 2. The session expires. fra deletes it, and with it the time.
    /// 3. The sites merge. Without the former deadline, nyc's field would be back, and would never expire.
    fn former_deadline_ms(&self, circumstances: Circumstances<'_>) -> Option<u64> {
        match self.life {
            Life::Current => None,
            Life::Ended { deadline_ms, .. } => deadline_ms,
            Life::Late { .. } if circumstances.has_expired_at_home => Some(0),
            // A cache ends a key without knowing its deadline, so the author's word has to do:
            //
            // 1. During a partition, nyc adds a field to a session, and fra evicts that session.
            // 2. The session expires. fra creates a new one, and first deletes what other sites may still have.
            // 3. nyc's field outlasts that delete, and would show in the new session.
            //
            // Without caches it is not safe. fra may have made a list persistent before it popped the last
            // element, and then nyc's element has to stay. nyc sees both writes, and decides.
            Life::Late { seen_deadline_ms: Some(deadline_ms) }
                if circumstances.has_any_evicted && deadline_ms <= circumstances.now_ms =>
            {
                Some(0)
            }
            Life::Late { .. } => None,
        }
    }
}

/// One of the concurrent values of a field.
struct FieldValue {
    version: Version,
    deadline_ms: u64,
    /// The batch that has given it that deadline, unless it came with the value.
    time_by: Option<Version>,
    is_shown: bool,
}

/// The encoded batches that name the values which go, and their times. `None` unless some go and the others stay.
fn context_of(values: &[FieldValue], goes: impl Fn(&FieldValue) -> bool) -> Option<Vec<u8>> {
    let mut context = VersionVector::default();
    for value in values.iter().filter(|value| goes(value)) {
        for version in [value.version].into_iter().chain(value.time_by) {
            context.raise(version.writer, version.number);
        }
    }
    let mut staying = values.iter().filter(|value| !goes(value)).peekable();
    let spares_the_others = staying.peek().is_some() && staying.all(|value| !context.has(value.version));
    (spares_the_others && !context.is_empty()).then(|| context.to_bytes())
}
