//! The edits of an element. An edit goes with the values that its author had seen, and is shown while one of them is.
//!
//! While values have versions, another one may come to be shown. So they hold their first content, and their edits are
//! logged, to be merged again.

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

/// About what is kept of an edit besides its bytes.
pub(super) const EDIT_BYTES: usize = 160;
/// Added to a stored flag if `emptied` follows.
const HAS_EMPTIED: u64 = 2;
/// The same for `orphans`.
const HAS_ORPHANS: u64 = 4;

#[derive(Clone, Debug, Default)]
pub(super) struct Edits {
    pub root: Place,
    pub patches: Patches,
    /// Some do not commute with steps. So this site sends its steps as edits, which have a stamp.
    pub are_ordered: bool,
    /// The batches of all edits here.
    seen: VersionVector,
    log: Vec<Logged>,
    /// See [`Store::edit`].
    remains: Vec<u8>,
    /// The edits with [`Operation::Emptied`] that no other has seen.
    emptied: Vec<Mark>,
    /// `None` unless the values have replaced one that was emptied.
    pub orphans: Option<Orphans>,
    has_late_increment: bool,
}

#[derive(Clone, Debug)]
struct Logged {
    mark: Mark,
    knew: VersionVector,
    edit: Box<[u8]>,
}

/// An element in the store.
pub(super) struct Stored<'a, S> {
    pub store: &'a mut S,
    pub key: Key<'a>,
    pub kind: Kind,
    pub name: &'a [u8],
}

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

/// The store of an edit's author, which shows it already.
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

fn knows_any<'v>(knew: &VersionVector, mut values: impl Iterator<Item = &'v Value>) -> bool {
    values.any(|value| knew.has(value.version))
}

impl Element {
    /// An edit of this site, which has seen everything here.
    pub(super) fn note_edit(&mut self, bytes: &[u8], mark: Mark) {
        let Some(edit) = Edit::read(bytes) else { return };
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
            let mut knew = edits.seen.clone();
            self.values.iter().for_each(|value| knew.raise(value.version.writer, value.version.number));
            edits.log.push(Logged { mark, knew, edit: bytes.into() });
        }
    }

    /// False if the edit is void or hidden. `is_shown`: the store has the element, and has to show the result.
    pub(super) fn merge_edit<S: Store>(
        &mut self,
        (bytes, mark, knew): (&[u8], Mark, &VersionVector),
        stored: &mut Stored<'_, S>,
        is_shown: bool,
    ) -> bool {
        let is_stable = self.values.is_empty();
        let has_value = if is_stable {
            is_shown && (self.edits.is_some() || stored.store.has(stored.key, stored.name))
        } else {
            knows_any(knew, self.values.iter())
        };
        let Some(edit) = Edit::read(bytes) else { return false };
        if !has_value {
            if let Some(orphans) = self.edits.as_mut().and_then(|edits| edits.orphans.as_mut()) {
                orphans.extend(added_member(&edit).map(|name| (name.into(), mark.version)));
            }
            return false;
        }
        self.hold(|| stored.store.get(stored.key, stored.name));
        let is_shown = is_shown && (is_stable || knows_any(knew, self.shown_values()));
        let edits = self.edits.get_or_insert_default();
        edits.enter(&edit, mark);
        if !is_stable {
            edits.log.push(Logged { mark, knew: knew.clone(), edit: bytes.into() });
        }
        is_shown && edits.show(edit, mark, knew, stored)
    }

    /// Shows a step. It comes before all edits that its author had not seen.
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

    /// The store has the element no more.
    pub(super) fn hide(&mut self) {
        if let Some(edits) = &mut self.edits {
            edits.root = Place::default();
            edits.patches = Patches::default();
            edits.remains = Vec::new();
            edits.emptied = Vec::new();
        }
    }

    /// Shows the values, and merges their edits into them.
    pub(super) fn show<S: Store>(&mut self, stored: &mut Stored<'_, S>) {
        self.hold(|| stored.store.get(stored.key, stored.name));
        let Some(content) = self.shown(stored.store) else { return };
        stored.store.put(stored.key, stored.kind, stored.name, &content);
        self.hide();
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

    /// Forgets the edits whose values are gone.
    pub(super) fn drop_void_edits(&mut self) {
        if let Some(edits) = &mut self.edits {
            edits.log.retain(|logged| knows_any(&logged.knew, self.values.iter()));
        }
        self.edits.take_if(|edits| edits.log.is_empty());
    }

    pub(super) fn drop_values(&mut self) {
        self.values = Vec::new();
        if let Some(edits) = &mut self.edits {
            edits.log = Vec::new();
            edits.orphans = None;
        }
    }

    /// Drops the versions of the periods up to `period`. False if none is left.
    pub(super) fn drop_until(&mut self, period: u64) -> bool {
        if self.period <= period {
            self.drop_values();
        }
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
    fn enter(&mut self, edit: &Edit<'_>, mark: Mark) {
        self.seen.raise(mark.version.writer, mark.version.number);
        self.are_ordered |= matches!(edit.operation, Operation::Increment { .. } | Operation::Patch(..));
        if let Some((orphans, name)) = self.orphans.as_mut().zip(added_member(edit)) {
            orphans.remove(&name.into());
        }
    }

    /// The members that edits have added to the value itself.
    pub fn added_members(&self) -> impl Iterator<Item = (&Name, Version)> {
        let members = self.root.names().flat_map(|(_, of_type)| of_type.names());
        members.filter_map(|(name, place)| Some((name, place.added_by()?)))
    }

    /// False if the edit is void.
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

    pub fn is_in_order(&self) -> bool {
        !self.has_late_increment && self.patches.is_in_order()
    }

    /// Returns how many steps that took.
    pub fn put_in_order<S: Store>(&mut self, stored: &mut Stored<'_, S>) -> usize {
        let Edits { root, patches, remains, has_late_increment, .. } = self;
        let mut steps = 0;
        if !patches.is_in_order() {
            stored.store.edit_string(stored.key, |string| steps += patches.put_in_order(string));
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
        logged.max(self.root.memory_bytes() + self.patches.memory_bytes()) + of_orphans
    }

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
