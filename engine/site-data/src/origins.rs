//! What the elements of a rewrite stand for: the versions and the edits that they had before it.

use std::collections::BTreeMap;

use squall_site::codec::{Put, Reader};
use squall_site::{EditHistory, Element, Kind, Merging, Name, Value, Version, VersionVector};

use crate::late_writes::LateWrite;
use crate::rewrites::{Rewrite, RewrittenKey};

/// The kind and the name of an element.
pub(crate) type Place<'a> = (Kind, &'a [u8]);

#[derive(Clone)]
pub(crate) struct Origins {
    /// The batches that had merged into the old values.
    pub seen: VersionVector,
    /// An element that is missing here was stable.
    pub elements: BTreeMap<(Kind, Name), Origin>,
}

#[derive(Clone, Default)]
pub(crate) struct Origin {
    /// The values that were not stable.
    pub parts: Vec<Part>,
    /// Also has the late edits that were repeated.
    pub edits: EditHistory,
    pub repeated_edits: usize,
}

#[derive(Clone, Copy)]
pub(crate) struct Part {
    pub version: Version,
    /// The delete had not seen it, and so has not removed it.
    pub has_stayed: bool,
    pub is_counter: bool,
    /// What a counter adds to the main value, as [`squall_site::Content::decimal`] returns it.
    pub amount: Option<i128>,
}

/// A part, the rewrite that has it, and whether the author of a late write had it.
pub(crate) type SeenPart = (Part, Version, bool);

impl Part {
    pub fn of(version: Version) -> Part {
        Part { version, has_stayed: true, is_counter: false, amount: None }
    }

    pub fn write_all(parts: &[Part], out: &mut Vec<u8>) {
        out.list(parts, |out, part| {
            part.version.write(out);
            out.flag(part.has_stayed);
            out.flag(part.is_counter);
            out.list(part.amount, |out, amount| out.string(&amount.to_be_bytes()));
        });
    }

    pub fn read(from: &mut Reader<'_>) -> Option<Part> {
        let amount = |from: &mut Reader<'_>| from.string()?.try_into().ok().map(i128::from_be_bytes);
        Some(Part {
            version: Version::read(from)?,
            has_stayed: from.flag()?,
            is_counter: from.flag()?,
            amount: from.option(amount)?,
        })
    }
}

impl Origin {
    /// The delete has `removed` the values of these batches.
    pub fn of(element: &Element, removed: &VersionVector) -> Origin {
        let part = |value: &Value| {
            let is_counter = value.merging == Merging::Counter;
            let is_added = is_counter && element.main() != Some(value);
            let amount = value.content.as_ref().filter(|_| is_added).and_then(|it| it.decimal());
            Part { version: value.version, has_stayed: !removed.has(value.version), is_counter, amount }
        };
        Origin {
            parts: element.shown_values().map(part).collect(),
            edits: element.history(),
            repeated_edits: 0,
        }
    }
}

impl Origins {
    pub fn of_one(seen: &VersionVector, (kind, name): Place<'_>, origin: Origin) -> Origins {
        Origins { seen: seen.clone(), elements: [((kind, name.into()), origin)].into() }
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        self.seen.write(out);
        out.list(&self.elements, |out, ((kind, name), origin)| {
            out.push(*kind as u8);
            out.string(name);
            Part::write_all(&origin.parts, out);
            origin.edits.write(out);
            out.number(origin.repeated_edits as u64);
        });
    }

    pub fn read(from: &mut Reader<'_>) -> Option<Origins> {
        let element = |from: &mut Reader<'_>| {
            let (place, parts) = ((Kind::read(from)?, from.string()?.into()), from.list(Part::read)?);
            Some((place, Origin { parts, edits: EditHistory::read(from)?, repeated_edits: from.index()? }))
        };
        Some(Origins { seen: VersionVector::read(from)?, elements: from.list(element)? })
    }
}

impl Rewrite {
    /// `None` if it is unknown, or stable.
    pub fn origin(&self, (kind, name): Place<'_>) -> Option<&Origin> {
        self.origins.as_ref()?.elements.get(&(kind, name.into()))
    }

    pub fn origin_mut(&mut self, (kind, name): Place<'_>) -> Option<&mut Origin> {
        Some(self.origins.as_mut()?.elements.entry((kind, name.into())).or_default())
    }

    pub fn parts(&self, place: Place<'_>) -> &[Part] {
        self.origin(place).map_or(&[], |origin| &origin.parts)
    }

    /// With a part that stands for a stable value.
    pub fn parts_or_stable(&self, place: Place<'_>) -> &[Part] {
        const STABLE: &[Part] =
            &[Part { version: Version::STABLE, has_stayed: false, is_counter: false, amount: None }];
        Some(self.parts(place)).filter(|it| !it.is_empty()).unwrap_or(STABLE)
    }

    /// Whether the write had merged before. It may still be late for an earlier rewrite.
    pub fn follows(&self, late: &LateWrite) -> bool {
        !late.is_erased && self.has_seen(late)
    }

    pub fn has_seen(&self, late: &LateWrite) -> bool {
        self.origins.as_ref().is_some_and(|it| it.seen.has(late.version()))
    }
}

impl RewrittenKey {
    /// The parts of an element. An earlier rewrite that the author of `late` had not seen is replaced by its own parts.
    /// `None` if they are unknown.
    pub fn parts_for(&self, rewrite: &Rewrite, place: Place<'_>, late: &LateWrite) -> Option<Vec<SeenPart>> {
        let (knew, mut found, mut left) = (late.knew(), Vec::new(), vec![rewrite]);
        for _ in 0..self.rewrites.len() {
            let Some(rewrite) = left.pop() else { break };
            let is_old = !knew.has(rewrite.delete);
            if is_old && rewrite.origins.is_none() {
                return None;
            }
            for part in rewrite.parts_or_stable(place) {
                let had = knew.has(part.version) && (is_old || part.has_stayed) && !rewrite.follows(late);
                match self.rewrites.get(&part.version) {
                    Some(earlier) if !knew.has(part.version) => left.push(earlier),
                    _ => found.push((*part, rewrite.version, had)),
                }
            }
        }
        left.is_empty().then_some(found)
    }

    /// Whether the author of `late` had the values that an element stands for. `None` if it had only some of them, or if
    /// that is unknown.
    pub fn was_shown_to(&self, rewrite: &Rewrite, place: Place<'_>, late: &LateWrite) -> Option<bool> {
        let parts = self.parts_for(rewrite, place, late)?;
        let had = parts.first()?.2;
        parts.iter().all(|it| it.2 == had).then_some(had)
    }
}
