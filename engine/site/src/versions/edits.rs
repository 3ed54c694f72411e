//! The edits of an element: changes of one place within its value, such as a member of a JSON document.
//!
//! An edit belongs to the values that its author had seen. It is shown while one of them is, and it is
//! **void** once all of them are gone:
//!
//! 1. fra replaces a document, while nyc sets a member of the old one.
//! 2. At nyc, fra's put removes the old document together with the new member.
//! 3. If fra applied the edit to the document that it shows, only fra would have that member.
//!
//! # The normal course
//!
//! 1. An edit is applied to the store as it arrives. `places` decides how it merges with concurrent edits,
//!    and `patches` does so for strings.
//! 2. While the values have versions, another one may come to be shown. So they hold their first content, and
//!    their edits are logged. [`Element::show`] then applies the log to the new content.
//! 3. Float increments and patches count in the order of their stamps. Those that have come **late**, after
//!    one with a greater stamp, are put in order at the end of the record.
//! 4. The log goes when the values are stable, and the rest when the edits are.
//!
//! A value is **emptied** when an edit removes its last member. Its key is then missing for clients, but the
//! value stays here, because a concurrent edit may add a member and bring it back.

use super::element::{Element, Value};
use super::name::Name;
use super::orphans::{Orphans, added_member};
use super::patches::Patches;
use super::places::{Mark, Place, Target};
use crate::codec::{Put, Reader};
use crate::edit::{Edit, Number, Operation, Segment};
use crate::effect::{Kind, Step};
use crate::store::{Content, Key, Store};
use crate::version_vector::{Version, VersionVector};

/// An estimate of the memory that an edit takes besides its own bytes.
pub(super) const EDIT_BYTES: usize = 160;
/// A bit in the stored flags: [`Edits::emptied`] follows.
const HAS_EMPTIED: u64 = 2;
/// A bit in the stored flags: [`Edits::orphans`] follows.
const HAS_ORPHANS: u64 = 4;

/// The unstable edits of one element.
#[derive(Clone, Debug, Default)]
pub(super) struct Edits {
    /// The tree of the places that edits have changed in the shown content.
    pub root: Place,
    /// The patches that are applied to the shown content, if that is a string.
    pub patches: Patches,
    /// Whether there has been an increment or a patch. Those do not commute with steps, so this site sends
    /// its own steps as edits, which have a stamp.
    pub are_ordered: bool,
    /// The batches of all edits here. They serve as the causal context of this site's next edit.
    seen: VersionVector,
    /// The edits of the values that have versions, in the order of their arrival.
    log: Vec<Logged>,
    /// What is needed to bring back an emptied value. See [`Store::edit`].
    remains: Vec<u8>,
    /// The edits with [`Operation::Emptied`] that no later edit has seen. While there is one, the key is
    /// missing whenever the value has no member.
    emptied: Vec<Mark>,
    /// The members that have gone with an emptied value. `None` unless the present values have replaced one.
    pub orphans: Option<Orphans>,
    /// Whether a number somewhere in `root` has to be added up anew.
    has_late_increment: bool,
}

/// An edit with its causal context, which is all that is needed to merge it again.
#[derive(Clone, Debug)]
struct Logged {
    mark: Mark,
    knew: VersionVector,
    edit: Box<[u8]>,
}

/// The address of an element in the store.
pub(super) struct Stored<'a, S> {
    pub store: &'a mut S,
    pub key: Key<'a>,
    pub kind: Kind,
    pub name: &'a [u8],
}

/// The [`Target`] that applies edits to an element in the store.
struct Shown<'t, 'a, S> {
    stored: &'t mut Stored<'a, S>,
    remains: &'t mut Vec<u8>,
    has_late_increment: &'t mut bool,
}

impl<S: Store> Target for Shown<'_, '_, S> {
    fn edit(&mut self, edit: &Edit<'_>) -> bool {
        self.stored.store.edit(self.stored.key, self.stored.name, edit, self.remains)
    }

    fn number(&self, path: &[Segment<'_>], _: Number) -> Option<Number> {
        self.stored.store.number(self.stored.key, self.stored.name, path)
    }

    fn set_number(&mut self, path: &[Segment<'_>], number: Number) {
        self.stored.store.set_number(self.stored.key, self.stored.name, path, number);
    }

    fn note_late(&mut self) {
        *self.has_late_increment = true;
    }
}

/// The [`Target`] for an edit of this site. The command has changed the store already, so nothing is left to
/// do there.
pub(super) struct Done;

impl Target for Done {
    fn edit(&mut self, _: &Edit<'_>) -> bool {
        true
    }

    fn number(&self, _: &[Segment<'_>], from: Number) -> Option<Number> {
        Some(from)
    }

    fn set_number(&mut self, _: &[Segment<'_>], _: Number) {}
}

/// Whether an author who `knew` these batches had seen any of the values, so that its edit belongs to one.
fn knows_any<'v>(knew: &VersionVector, mut values: impl Iterator<Item = &'v Value>) -> bool {
    values.any(|value| knew.has(value.version))
}

impl Element {
    /// Records an edit of this site, which has seen everything here. The store shows the edit already.
    pub(super) fn note_edit(&mut self, bytes: &[u8], mark: Mark) {
        let Some(edit) = Edit::read(bytes) else { return };
        // The store has the new score already, so the content from before comes from the edit.
        if let ([], Operation::Increment { from, .. }) = (&edit.path[..], edit.operation) {
            self.hold(|| Some(Content::of_score(from.to_f64())));
        }
        let edits = self.edits.get_or_insert_default();
        edits.enter(&edit, mark);
        edits.emptied.clear();
        match edit.operation {
            Operation::Patch(patch, undo) => edits.patches.add(mark, (patch, undo), None),
            Operation::Emptied(remains) => {
                edits.emptied = vec![mark];
                edits.remains = remains.to_vec();
            }
            _ => _ = edits.root.merge(edit, mark, &edits.seen, &mut Done),
        }
        if !self.values.is_empty() {
            // A merge of this edit asks only about the other edits and the values, so those stand for the
            // whole causal context.
            let mut knew = edits.seen.clone();
            self.values.iter().for_each(|value| knew.raise(value.version.writer, value.version.number));
            edits.log.push(Logged { mark, knew, edit: bytes.into() });
        }
    }

    /// Merges an edit, and returns false if it is void or hidden. With `is_shown`, the store has the element
    /// and gets the result.
    pub(super) fn merge_edit<S: Store>(
        &mut self,
        (bytes, mark, knew): (&[u8], Mark, &VersionVector),
        stored: &mut Stored<'_, S>,
        is_shown: bool,
    ) -> bool {
        let is_stable = self.values.is_empty();
        // Every author has seen a stable value, so that only has to exist. An emptied one is missing in the
        // store, but has edits.
        let has_value = if is_stable {
            is_shown && (self.edits.is_some() || stored.store.has(stored.key, stored.name))
        } else {
            knows_any(knew, self.values.iter())
        };
        let Some(edit) = Edit::read(bytes) else { return false };
        if !has_value {
            // The edit is void. But a member that it adds to an emptied and replaced value is not meant to be
            // lost.
            if let Some(orphans) = self.edits.as_mut().and_then(|edits| edits.orphans.as_mut()) {
                orphans.extend(added_member(&edit).map(|name| (name.into(), mark.version)));
            }
            return false;
        }
        self.hold(|| stored.store.get(stored.key, stored.name));
        // An edit of a hidden value is only logged, in case that value comes to be shown.
        let is_shown = is_shown && (is_stable || knows_any(knew, self.shown_values()));
        let edits = self.edits.get_or_insert_default();
        edits.enter(&edit, mark);
        if !is_stable {
            edits.log.push(Logged { mark, knew: knew.clone(), edit: bytes.into() });
        }
        is_shown && edits.show(edit, mark, knew, stored)
    }

    /// Whether the batch `by` has edited the value with the version `value`.
    pub(super) fn has_edit_of(&self, value: Version, by: Version) -> bool {
        // Callers ask about recent batches, which are at the end of the log.
        let mut log = self.edits.iter().flat_map(|edits| edits.log.iter().rev());
        log.any(|logged| logged.mark.version == by && logged.knew.has(value))
    }

    /// Applies a step to the store. A step has no stamp, so every site puts it before all increments and
    /// patches that its author had not seen.
    pub(super) fn merge_step<S: Store>(
        &mut self,
        step: Step,
        knew: &VersionVector,
        stored: &mut Stored<'_, S>,
    ) {
        match (step, self.edits.as_mut().map(|edits| (edits.root.sum(), &mut edits.patches))) {
            (_, Some((_, patches))) if !patches.is_empty() => {
                stored.store.edit_string(stored.key, |string| {
                    patches.add_first(knew, string, |string| {
                        let mut content = Content::of(std::mem::take(string));
                        content.take_step(step);
                        *string = content.bytes;
                    });
                })
            }
            (Step::Add(amount), Some((Some(sum), _))) => {
                let total = sum.add_first(Number::Int(amount), knew);
                stored.store.set_number(stored.key, stored.name, &[], total);
            }
            _ => stored.store.step(stored.key, stored.kind, stored.name, step),
        }
    }

    /// Forgets what the edits have done to the shown content, because the store has that content no more. The
    /// log stays, so that [`Element::show`] can apply them again.
    pub(super) fn hide(&mut self) {
        if let Some(edits) = &mut self.edits {
            edits.root = Place::default();
            edits.patches = Patches::default();
            edits.remains = Vec::new();
            edits.emptied = Vec::new();
        }
    }

    /// Puts the content of the shown values into the store, and applies their logged edits to it.
    pub(super) fn show<S: Store>(&mut self, stored: &mut Stored<'_, S>) {
        self.hold(|| stored.store.get(stored.key, stored.name));
        let Some(content) = self.shown(stored.store) else { return };
        stored.store.put(stored.key, stored.kind, stored.name, &content);
        self.hide();
        // The edits and their log are moved out only so that they can be borrowed beside the values.
        let Some(mut edits) = self.edits.take() else { return };
        let log = std::mem::take(&mut edits.log);
        for Logged { mark, knew, edit } in log.iter().filter(|it| knows_any(&it.knew, self.shown_values())) {
            if let Some(edit) = Edit::read(edit) {
                edits.show(edit, *mark, knew, stored);
            }
        }
        edits.log = log;
        edits.put_in_order(stored);
        self.edits = Some(edits);
    }

    /// Forgets the edits whose values are gone. Edits of a stable value are in no log, and go with any put or
    /// removal.
    pub(super) fn drop_void_edits(&mut self) {
        if let Some(edits) = &mut self.edits {
            edits.log.retain(|logged| knows_any(&logged.knew, self.values.iter()));
        }
        self.edits.take_if(|edits| edits.log.is_empty());
    }

    /// Drops the versions of the values, so that what the store shows becomes the one stable value. No other
    /// value can come to be shown then, so the log goes too.
    pub(super) fn drop_values(&mut self) {
        self.values = Vec::new();
        if let Some(edits) = &mut self.edits {
            edits.log = Vec::new();
            edits.orphans = None;
        }
    }

    /// Drops the versions of the periods up to `period`, and returns whether any is left.
    pub(super) fn drop_until(&mut self, period: u64) -> bool {
        if self.period <= period {
            self.drop_values();
        }
        // While the values have versions their edits may be merged again, so no edit goes before them.
        if self.values.is_empty() {
            self.edits.take_if(|edits| {
                edits.root.drop_until(period);
                edits.patches.drop_while(|mark| mark.period <= period);
                edits.emptied.retain(|mark| mark.period > period);
                edits.root.is_empty() && edits.patches.is_empty() && edits.emptied.is_empty()
            });
        }
        !self.is_empty()
    }
}

impl Edits {
    /// Does the bookkeeping that every new edit needs, whether it is shown or not.
    fn enter(&mut self, edit: &Edit<'_>, mark: Mark) {
        self.seen.raise(mark.version.writer, mark.version.number);
        self.are_ordered |= matches!(edit.operation, Operation::Increment { .. } | Operation::Patch(..));
        // A member that the new value has got is no orphan any more.
        if let Some((orphans, name)) = self.orphans.as_mut().zip(added_member(edit)) {
            orphans.remove(&name.into());
        }
    }

    /// The members that edits have added at the top level of the value, each with the batch that has added
    /// it.
    pub fn added_members(&self) -> impl Iterator<Item = (&Name, Version)> {
        // The first segment of a path names the type of the value.
        let members = self.root.names().flat_map(|(_, of_type)| of_type.names());
        members.filter_map(|(name, place)| Some((name, place.added_by()?)))
    }

    /// Applies an edit to the store, and returns false if a concurrent edit has made it void.
    fn show<S: Store>(
        &mut self,
        edit: Edit<'_>,
        mark: Mark,
        knew: &VersionVector,
        stored: &mut Stored<'_, S>,
    ) -> bool {
        if let Operation::Patch(patch, undo) = edit.operation {
            stored
                .store
                .edit_string(stored.key, |string| self.patches.add(mark, (patch, undo), Some(string)));
            return true;
        }
        let Edits { root, remains, emptied, has_late_increment, .. } = self;
        // An emptied value returns to the store for this edit, and is hidden again if it stays empty:
        //
        // 1. fra removes the only member of a document, which deletes its key. nyc concurrently adds a
        //    member.
        // 2. At nyc, the document never is empty, and keeps the new member.
        // 3. So fra has to bring the document back when nyc's edit arrives.
        if !remains.is_empty() {
            stored.store.show_empty(stored.key, remains);
        }
        emptied.retain(|other| !knew.has(other.version));
        let is_emptying = matches!(edit.operation, Operation::Emptied(_));
        if is_emptying {
            emptied.push(mark);
        }
        let counts =
            is_emptying || root.merge(edit, mark, knew, &mut Shown { stored, remains, has_late_increment });
        if !emptied.is_empty() {
            stored.store.hide_empty(stored.key, remains);
        }
        counts
    }

    /// Whether no increment and no patch waits for [`Edits::put_in_order`].
    pub fn is_in_order(&self) -> bool {
        !self.has_late_increment && self.patches.is_in_order()
    }

    /// Gives late patches and increments their places, in the store too. Returns how many steps that took.
    pub fn put_in_order<S: Store>(&mut self, stored: &mut Stored<'_, S>) -> usize {
        let Edits { root, patches, remains, has_late_increment, .. } = self;
        let mut steps = 0;
        if !patches.is_in_order() {
            stored.store.edit_string(stored.key, |string| steps += patches.put_in_order(string));
            // The store calls the closure only if it has the string. The patches have to be sorted in any
            // case.
            patches.sort();
        }
        if std::mem::take(has_late_increment) {
            steps += root.put_in_order(&mut Vec::new(), &mut Shown { stored, remains, has_late_increment });
        }
        steps
    }

    pub fn memory_bytes(&self) -> usize {
        let logged: usize = self.log.iter().map(|it| EDIT_BYTES + it.edit.len()).sum();
        let of_orphans = self.orphans.as_ref().map_or(0, |orphans| orphans.len() * EDIT_BYTES);
        // The log and the places describe the same edits, and the estimate counts each of them once.
        logged.max(self.root.memory_bytes() + self.patches.memory_bytes()) + of_orphans
    }

    /// Encodes the edits, which have to be in order.
    pub fn write(&self, out: &mut Vec<u8>) {
        self.root.write(out);
        self.patches.write(out);
        let has_emptied = if self.emptied.is_empty() { 0 } else { HAS_EMPTIED };
        out.number(
            u64::from(self.are_ordered) + has_emptied + self.orphans.as_ref().map_or(0, |_| HAS_ORPHANS),
        );
        self.seen.write(out);
        out.list(&self.log, |out, logged| {
            logged.mark.write(out);
            logged.knew.write(out);
            out.string(&logged.edit);
        });
        out.string(&self.remains);
        if !self.emptied.is_empty() {
            out.list(&self.emptied, |out, mark| mark.write(out));
        }
        if let Some(orphans) = &self.orphans {
            out.list(orphans, |out, (name, by)| {
                out.string(name);
                by.write(out);
            });
        }
    }

    pub fn read(from: &mut Reader<'_>) -> Option<Edits> {
        let logged = |from: &mut Reader<'_>| {
            Some(Logged {
                mark: Mark::read(from)?,
                knew: VersionVector::read(from)?,
                edit: from.string()?.into(),
            })
        };
        let root = Place::read(from, 0)?;
        let patches = Patches::read(from)?;
        let flags = from.number()?;
        Some(Edits {
            root,
            patches,
            are_ordered: flags & 1 != 0,
            seen: VersionVector::read(from)?,
            log: from.list(logged)?,
            remains: from.string()?.to_vec(),
            emptied: if flags & HAS_EMPTIED == 0 { Vec::new() } else { from.list(Mark::read)? },
            orphans: match flags & HAS_ORPHANS {
                0 => None,
                _ => Some(from.list(|from| Some((from.string()?.into(), Version::read(from)?)))?),
            },
            has_late_increment: false,
        })
    }
}
