//! The generations of a key, for as long as concurrent writes may belong to different ones.
//!
//! A *generation* is one life of a name. It begins with a SET or with the write that creates the key, and it has a
//! deadline of its own. Two sites that create one name concurrently make two generations, which are *namesakes*. Merging
//! shows them as one key with the longer time, which is wrong if one of them has expired already:
//!
//! 1. During a partition, fra creates `roles = {admin}`, and that expires.
//! 2. nyc creates `roles = {guest}` with a long time to live.
//! 3. The sites merge. Without generations, `admin` is back for as long as `guest` lives.
//!
//! So a merge notes which writes belong together, and reports the key as a [contest](super::contests). The primary then
//! writes an expiry that takes only the generation that has passed.
//!
//! What is noted here never decides what a key shows. It only advises the primary which effect to write, so it may depend on
//! the order in which batches have arrived. Convergence needs just one thing from it: while a key has [`Generations`],
//! none of its versions is dropped. A site that had dropped them could not tell `admin` from `guest`, and would expire both.
//!
//! A key without concurrent beginnings has no [`Generations`]. All its values and times then form one generation, and its
//! times name the batches that have begun it.

use squall_base::allocation::{allocation_bytes, box_bytes};

use super::Author;
use super::births::Births;
use super::key::KeyVersions;
use super::times::{BEGUN, Time, all_origins};
use crate::codec::{Put, Reader};
use crate::effect::Change;
use crate::version_vector::{Version, VersionVector};

/// What an effect does to the generations of its key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Event {
    /// It begins a generation, and ends those that its author had seen.
    Begins,
    /// It adds a value or a time to the generations that its author had seen.
    Writes,
    /// It deletes or empties them.
    Deletes,
    Expires,
    /// It unites them, which changes only their times.
    Unites,
}

impl Event {
    /// `None` for an effect that neither adds a value or a time nor ends the key, such as an increment.
    pub fn of(change: Change<'_>) -> Option<Event> {
        match change {
            Change::Begin { .. } | Change::Set { .. } => Some(Event::Begins),
            Change::Put { .. } | Change::Expire(_) | Change::Prolong { .. } => Some(Event::Writes),
            Change::Expired(_)
            | Change::GenerationExpired { .. }
            | Change::Delete { has_expired: true, .. } => Some(Event::Expires),
            Change::Delete { .. } | Change::DropExpiry | Change::Flush => Some(Event::Deletes),
            Change::Unite { .. } => Some(Event::Unites),
            _ => None,
        }
    }
}

/// The generations of a key that has had concurrent beginnings, or writes concurrent with its end.
#[derive(Clone, Debug, Default)]
pub(super) struct Generations {
    pub list: Vec<Generation>,
    /// The batches that have made the generations differ. An author who has seen all of them cannot add to the difference.
    pub contested: VersionVector,
    /// The period of the last effect that another site may still answer with an expiry of one generation. The versions
    /// of the key stay until it is stable, because that answer arrives before the report of its site.
    pub period: u64,
}

#[derive(Clone, Debug)]
pub(super) struct Generation {
    /// An author who has seen one of these batches knows the generation. Every author knows one without origins.
    pub origins: VersionVector,
    /// All that the authors of its writes had seen. A value or a time among these batches belongs to the generation: an
    /// author who has seen it and has left it in place has treated it as a part of the key.
    pub reach: VersionVector,
    pub life: Life,
    /// The first batch of each writer that has ended the generation. A snapshot keeps only the one in [`Life::Ended`].
    /// The others matter until the primary has resolved the contest, which it does in the turn of the merge.
    ends: VersionVector,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Life {
    Current,
    /// Its writes have arrived after the end of the key to which their author added them.
    Late {
        /// The latest deadline that their authors had seen for that key, if they have told one.
        seen_deadline_ms: Option<u64>,
    },
    /// A delete or an expiry has ended it, but concurrent writes have outlasted that.
    Ended {
        by: Version,
        /// The deadline that it had then. Zero after an expiry, which says that the deadline has passed.
        deadline_ms: Option<u64>,
    },
}

/// What the store shows of a key before an effect: `None` if it is missing, and otherwise its expiry time.
pub(super) type ShownTime = Option<Option<u64>>;

impl Generation {
    fn new(origins: VersionVector, reach: VersionVector, life: Life) -> Generation {
        let mut generation = Generation { origins, reach, life, ends: VersionVector::default() };
        if let Life::Ended { by, .. } = life {
            generation.note_end(by);
        }
        generation
    }

    fn note_end(&mut self, by: Version) {
        if self.ends.of(by.writer) == 0 {
            self.ends.raise(by.writer, by.number);
        }
    }

    fn begun_by(author: Author<'_>, life: Life) -> Generation {
        let mut origins = VersionVector::default();
        origins.raise(author.version.writer, author.version.number);
        Generation::new(origins, author.knew.clone(), life)
    }

    pub fn is_known_to(&self, knew: &VersionVector) -> bool {
        self.origins.is_empty() || knew.has_any(&self.origins)
    }

    /// Whether a write of this author goes into the generation. It does not if the author has seen any end of it:
    ///
    /// 1. sgp is cut off, and adds to a list that then expires.
    /// 2. fra and nyc each expire the list and begin a new one, without hearing of each other.
    /// 3. sgp merges both in one turn. If only fra's expiry counted, nyc's new element would join the old generation,
    ///    and keep sgp's expired element alive.
    fn takes_write_of(&self, knew: &VersionVector) -> bool {
        self.is_known_to(knew) && !knew.has_any(&self.ends)
    }
}

/// The latest of the times that are among the batches `reach`. `None` if there is none, and `u64::MAX` for "never".
///
/// An outdated time still tells when the late writes of the predecessor expire. But it does not count for the successor,
/// whose later authors may have seen it.
pub(super) fn latest_time_within(times: &[Time], births: &Births, reach: &VersionVector) -> Option<u64> {
    let counts = |time: &Time| !births.outdate(time) || births.are_unknown_to(reach);
    let deadlines = times.iter().filter(|time| time.at != BEGUN && !time.is_union && counts(time));
    deadlines.filter(|time| reach.has(time.by)).map(Time::end_ms).max()
}

impl Generations {
    pub fn memory_bytes(&self) -> usize {
        let of_vectors: usize = self
            .list
            .iter()
            .map(|it| it.origins.heap_bytes() + it.reach.heap_bytes() + it.ends.heap_bytes())
            .sum();
        box_bytes::<Generations>()
            + allocation_bytes(self.list.len() * size_of::<Generation>())
            + self.contested.heap_bytes()
            + of_vectors
    }

    /// Whether a site at which these batches are stable has had the whole contest, and so has resolved it.
    ///
    /// The writes that have outlasted the end of their generation are a part of the contest:
    ///
    /// 1. fra fails over to a replica that is cut off, where a client adds a field to a session.
    /// 2. The session expires at nyc, and fra's old primary lets that become stable.
    /// 3. fra's new primary merges the expiry. nyc has never seen the field, so only fra can expire it.
    pub fn are_settled_by(&self, stable: &VersionVector) -> bool {
        let mut ended = self.list.iter().filter(|generation| matches!(generation.life, Life::Ended { .. }));
        stable.covers(&self.contested) && ended.all(|generation| stable.covers(&generation.reach))
    }

    /// Ends the generations that an author had seen. Those without concurrent writes leave nothing behind.
    fn end(&mut self, author: Author<'_>, deadline_of: impl Fn(&Generation) -> Option<u64>) {
        self.list.retain(|generation| !author.knew.covers(&generation.reach));
        for generation in self.list.iter_mut().filter(|generation| generation.is_known_to(author.knew)) {
            generation.note_end(author.version);
            if generation.life == Life::Current {
                generation.life = Life::Ended { by: author.version, deadline_ms: deadline_of(generation) };
            }
        }
    }

    /// Adds a write to its generations. Returns whether there is another one, to which it does not belong.
    fn add_write(&mut self, author: Author<'_>) -> bool {
        let mut has_joined = false;
        let mut has_missed = false;
        for generation in &mut self.list {
            if generation.takes_write_of(author.knew) {
                generation.reach.unite(author.knew);
                has_joined = true;
            }
            has_missed |= !generation.is_known_to(author.knew);
        }
        if !has_joined {
            self.list.push(Generation::begun_by(author, Life::Late { seen_deadline_ms: None }));
        }
        has_missed || !has_joined
    }

    /// Notes a write of this site, which has `seen` every generation and so makes them one.
    pub fn add_own_write(&mut self, version: Version, seen: &VersionVector) {
        for generation in &mut self.list {
            generation.reach.unite(seen);
            generation.reach.raise(version.writer, version.number);
            generation.life = Life::Current;
            generation.ends = VersionVector::default();
        }
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        out.list(&self.list, |out, generation| {
            generation.origins.write(out);
            generation.reach.write(out);
            match generation.life {
                Life::Current => out.number(0),
                Life::Late { seen_deadline_ms } => {
                    out.number(1);
                    out.time(seen_deadline_ms);
                }
                Life::Ended { by, deadline_ms } => {
                    out.number(2);
                    by.write(out);
                    out.list(deadline_ms, |out, deadline_ms| out.number(deadline_ms));
                }
            }
        });
        self.contested.write(out);
        out.number(self.period);
    }

    pub fn read(from: &mut Reader<'_>) -> Option<Generations> {
        let list = from.list(|from| {
            let origins = VersionVector::read(from)?;
            let reach = VersionVector::read(from)?;
            let life = match from.number()? {
                0 => Life::Current,
                1 => Life::Late { seen_deadline_ms: from.time()? },
                2 => Life::Ended { by: Version::read(from)?, deadline_ms: from.option(Reader::number)? },
                _ => return None,
            };
            Some(Generation::new(origins, reach, life))
        })?;
        Some(Generations { list, contested: VersionVector::read(from)?, period: from.number()? })
    }
}

impl KeyVersions {
    /// Notes an effect of another writer before it merges. Returns whether the key has become a contest, at which the
    /// primary has to look before it reports the effect.
    pub(super) fn track_generations(
        &mut self,
        event: Event,
        author: Author<'_>,
        period: u64,
        shown_time: impl Fn() -> ShownTime,
    ) -> bool {
        let is_first = self.generations.is_none();
        if is_first {
            if !self.splits_generation(event, author, &shown_time) {
                return false;
            }
            let list = Vec::from_iter(self.sole_generation(event, author, shown_time()));
            self.generations = Some(Box::new(Generations { list, ..Generations::default() }));
        }
        let KeyVersions { generations: Some(generations), times, births, .. } = self else { return false };
        // A stable time is only in the store, and a key that has one has a single generation.
        let stable_time = if times.is_empty() { shown_time().flatten() } else { None };
        let deadline_of = |generation: &Generation| match event {
            Event::Expires => Some(0),
            _ if is_first => shown_time().flatten(),
            _ => latest_time_within(times, births, &generation.reach).or(stable_time),
        };
        let makes_difference = match event {
            Event::Begins => {
                generations.end(author, deadline_of);
                generations.list.push(Generation::begun_by(author, Life::Current));
                generations.list.len() > 1
            }
            Event::Writes => generations.add_write(author),
            Event::Deletes | Event::Expires => {
                generations.end(author, deadline_of);
                is_first
            }
            Event::Unites => false,
        };
        // The successor may be about to get a time that has passed. The key would then hide the late writes of the
        // predecessor too, although their own time still runs.
        let has_missed_outdated_time =
            times.iter().any(|time| births.outdate(time) && !author.knew.has(time.by));
        if makes_difference || is_first {
            generations.contested.raise(author.version.writer, author.version.number);
            for generation in &generations.list {
                generations.contested.unite(&generation.origins);
            }
        } else if author.knew.covers(&generations.contested) && !has_missed_outdated_time {
            // The versions of a busy key must not stay for ever.
            return false;
        }
        generations.period = period;
        true
    }

    /// Notes the deadline of a [`Change::SeenDeadline`] for the late writes of its batch.
    pub(super) fn note_seen_deadline(&mut self, author: Author<'_>, deadline_ms: u64) {
        let Some(generations) = &mut self.generations else { return };
        for generation in &mut generations.list {
            if let Life::Late { seen_deadline_ms } = &mut generation.life
                && generation.reach.has(author.version)
            {
                *seen_deadline_ms = (*seen_deadline_ms).max(Some(deadline_ms));
            }
        }
    }

    /// Whether an effect leaves the key with values or times outside the one generation that it has had so far.
    fn splits_generation(
        &self,
        event: Event,
        author: Author<'_>,
        shown_time: impl Fn() -> ShownTime,
    ) -> bool {
        let has_unseen_value = || self.value_versions().any(|version| !author.knew.has(version));
        match event {
            Event::Begins => self.times.iter().any(|time| !author.knew.has(time.by)) || has_unseen_value(),
            Event::Expires => has_unseen_value(),
            // What outlasts the delete of a key without a deadline cannot have expired.
            Event::Deletes => {
                !self.elements.is_empty() && shown_time().flatten().is_some() && has_unseen_value()
            }
            Event::Writes => {
                let has_missed_beginning =
                    self.times.iter().any(|time| !time.is_union && !time.is_of_key_known_to(author.knew));
                let has_missed_expiry =
                    self.history.as_ref().is_some_and(|it| it.has_expiry_beyond(author.knew));
                // A write that creates a key says so first, and leaves a time.
                let has_missed_delete =
                    || self.times.is_empty() && self.elements.is_empty() && shown_time().is_none();
                has_missed_beginning || has_missed_expiry || has_missed_delete()
            }
            Event::Unites => false,
        }
    }

    /// The generation that the key has had so far, without what the effect is about to remove. `None` if nothing is left.
    fn sole_generation(&self, event: Event, author: Author<'_>, shown_time: ShownTime) -> Option<Generation> {
        let mut reach = VersionVector::default();
        for version in self.value_versions().chain(self.times.iter().map(|time| time.by)) {
            if event == Event::Writes || !author.knew.has(version) {
                reach.raise(version.writer, version.number);
            }
        }
        if reach.is_empty() && (event != Event::Writes || shown_time.is_none()) {
            return None;
        }
        // Namesakes that have merged before the upgrade to the sixth protocol have no record. What outlasts the end of one
        // of them is the other one then, and no late write that would have to expire with it.
        let is_of_namesake = |time: &&Time| event != Event::Writes && !time.is_of_key_known_to(author.knew);
        let has_namesake = self.shown_times().any(|time| is_of_namesake(&time));
        let origins = all_origins(self.shown_times().filter(|time| !has_namesake || is_of_namesake(time)));
        // The authors of the remaining writes had seen the key begin. An expiry of only those writes has to say so, or a
        // concurrent PERSIST of the same key would not cancel it.
        reach.unite(&origins);
        // The origins may be forgotten here, while another site still names them. But they are among the batches that the
        // author of the end had seen, as is the rest of the generation. The batch of the end may begin a successor.
        if event != Event::Writes && !has_namesake {
            reach.unite(&author.knew.before(author.version));
        }
        Some(Generation::new(origins, reach, Life::Current))
    }

    /// The versions of all values that have one.
    pub(super) fn value_versions(&self) -> impl Iterator<Item = Version> {
        self.elements.values().flat_map(|element| &element.values).map(|value| value.version)
    }
}
