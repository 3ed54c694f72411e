//! What all changes of documents have in common: finding the matches, changing them in an order in which none moves
//! another, and telling others.

use std::ops::{Deref, Range};

use squall_config::EventClass;
use squall_dataset::edits::{DocumentEdit, Edit, Edits};
use squall_dataset::{CommandError, DataContext};
use squall_store::document::path::Locations;
use squall_store::document::{DEPTH_MAX, Document, JsonValue, Number};

use super::{NO_KEY, PathArgument, wrong_type};

/// What a command cannot do.
#[derive(Clone, Copy)]
pub(super) struct Refusal {
    /// How much deeper than a match the document gets.
    pub depth: usize,
    /// What an error says of an legacy path without a match of the right type.
    pub what: Option<&'static str>,
    /// Whether the error names the path as it was written.
    pub is_plain: bool,
}

/// A document that a command changes, and the edits that tell how.
pub(super) struct Editor<'a> {
    document: &'a mut Document,
    edits: &'a mut Edits,
}

impl Deref for Editor<'_> {
    type Target = Document;

    fn deref(&self) -> &Document {
        self.document
    }
}

impl<'a> Editor<'a> {
    pub fn new(document: &'a mut Document, edits: &'a mut Edits) -> Editor<'a> {
        Editor { document, edits }
    }

    /// Returns the old document.
    pub fn replace_root(&mut self, value: Document) -> Document {
        self.edits.give_up();
        std::mem::replace(self.document, value)
    }

    /// As [`Document::replace`].
    pub fn replace(&mut self, location: &[u32], value: Document) {
        self.edits.report(Edit::Document {
            document: self.document,
            location,
            edit: DocumentEdit::Replace(&value),
        });
        self.document.replace(location, value);
    }

    /// Replaces a number by `sum`, which is `amount` more.
    pub fn increment(&mut self, location: &[u32], amount: Number, sum: Number) {
        self.edits.report(Edit::Document {
            document: self.document,
            location,
            edit: DocumentEdit::Increment { amount, sum },
        });
        self.document.replace(location, Document::number(sum));
    }

    /// As [`Document::splice`]. New members go to the end of their object.
    pub fn splice(&mut self, location: &[u32], replaced: Range<usize>, children: Vec<(&[u8], Document)>) {
        let splice = DocumentEdit::Splice { replaced: replaced.clone(), children: &children };
        self.edits.report(Edit::Document { document: self.document, location, edit: splice });
        self.document.splice(location, replaced, children);
    }
}

/// Changes the document under the command's key. `change` also returns whether it has changed anything. An error means
/// that it has not.
pub(super) fn edit<R>(
    context: &mut DataContext<'_>,
    event: &'static str,
    change: impl FnOnce(&mut Editor<'_>) -> Result<(R, bool), CommandError>,
) -> Result<Option<R>, CommandError> {
    let (db, key) = (context.db, context.arg(1));
    let mut edits = context.data.edits();
    let edited = context.data.edit(db, key, |document, _| change(&mut Editor::new(document, &mut edits)));
    context.data.record_edits(db, key, edits);
    let Some((result, is_changed)) = edited.map_err(wrong_type)?.transpose()? else { return Ok(None) };
    if is_changed {
        context.data.record_write(db, key, 1, EventClass::Module, event);
    }
    Ok(Some(result))
}

/// Changes every match, and returns a result for each: `None` for a value of another type. An legacy path has to have a
/// match of the right type.
pub(super) fn edit_matches<R>(
    context: &mut DataContext<'_>,
    path: &PathArgument<'_>,
    event: &'static str,
    refusal: &Refusal,
    change: impl FnMut(&mut Editor<'_>, &[u32]) -> Option<R>,
) -> Result<Vec<Option<R>>, CommandError> {
    edit_some_matches(context, path, event, refusal, |_| true, change)
}

/// Like [`edit_matches`], for a command that may leave a match of the right type as it is.
pub(super) fn edit_some_matches<R>(
    context: &mut DataContext<'_>,
    path: &PathArgument<'_>,
    event: &'static str,
    refusal: &Refusal,
    is_change: fn(&R) -> bool,
    mut change: impl FnMut(&mut Editor<'_>, &[u32]) -> Option<R>,
) -> Result<Vec<Option<R>>, CommandError> {
    let edited = edit(context, event, |document| {
        let locations = path.path.locations(document.value());
        locations.iter().try_for_each(|location| check_depth(location, refusal.depth))?;
        let mut results: Vec<Option<R>> = Vec::new();
        results.resize_with(locations.len(), || None);
        let order = last_to_first(&locations);
        let places: Vec<&[u32]> = order.iter().map(|index| locations.get(*index)).collect();
        let mut order = order.into_iter();
        change_each(document, &places, |document, place| {
            results[order.next().expect("each place has a number")] = change(document, place);
        });
        let has_match = results.iter().any(Option::is_some);
        let is_changed = results.iter().flatten().any(is_change);
        if let (true, false, Some(what)) = (path.path.is_legacy, has_match, refusal.what) {
            let error = if refusal.is_plain { PathArgument::plain_error } else { PathArgument::error };
            return Err(error(path, what));
        }
        Ok((results, is_changed))
    });
    edited?.ok_or(NO_KEY)
}

/// Changes the values at these places, which go from the last to the first. `change` gets a document and the place in it.
pub(super) fn change_each(
    document: &mut Editor<'_>,
    places: &[&[u32]],
    mut change: impl FnMut(&mut Editor<'_>, &[u32]),
) {
    for siblings in places.chunk_by(are_siblings) {
        let change_child = |child: &mut Option<Document>| {
            child.iter_mut().for_each(|child| change(&mut Editor::new(child, &mut Edits::default()), &[]))
        };
        if !change_together(document, siblings, change_child) {
            siblings.iter().for_each(|place| change(document, place));
        }
    }
}

/// Removes the values at these places, which are different and go from the last to the first.
pub(super) fn remove_each(document: &mut Editor<'_>, places: &[&[u32]]) {
    for siblings in places.chunk_by(are_siblings) {
        if !change_together(document, siblings, |child| *child = None) {
            for (&number, parent) in siblings.iter().filter_map(|place| place.split_last()) {
                document.splice(parent, number as usize..number as usize + 1, Vec::new());
            }
        }
    }
}

fn are_siblings(one: &&[u32], other: &&[u32]) -> bool {
    one.len() == other.len() && one.iter().zip(*other).rev().skip(1).all(|(one, other)| one == other)
}

/// Finding a child passes thousands of small ones before it. So many children that lie close together are taken out, changed, and
/// put back at once. False if these are not such children.
fn change_together(
    document: &mut Editor<'_>,
    siblings: &[&[u32]],
    mut change: impl FnMut(&mut Option<Document>),
) -> bool {
    const MANY: usize = 64;
    let (Some((&last, parent)), Some(&first)) =
        (siblings[0].split_last(), siblings[siblings.len() - 1].last())
    else {
        return false;
    };
    let range = first as usize..last as usize + 1;
    if siblings.len() < MANY || range.len() > MANY * siblings.len() || document.edits.are_wanted() {
        return false;
    }
    let children = value_at(document, parent).children().behind(range.start).take(range.len());
    let (keys, mut children): (Vec<Box<[u8]>>, Vec<_>) =
        children.map(|(key, child)| (key.into(), Some(Document::copy(child)))).unzip();
    siblings.iter().for_each(|place| change(&mut children[(place[parent.len()] - first) as usize]));
    let kept = keys.iter().zip(children).filter_map(|(key, child)| Some((&**key, child?)));
    document.splice(parent, range, kept.collect());
    true
}

/// The numbers of the locations, from the last one in the document to the first. So a change moves no place that is still
/// to be changed, and values within a match precede it.
pub(super) fn last_to_first(locations: &Locations) -> Vec<usize> {
    let mut order: Vec<usize> = (0..locations.len()).collect();
    if order.len() > 1 {
        order.sort_by(|one, other| locations.get(*other).cmp(locations.get(*one)));
    }
    order
}

/// The places that are not within another one, each once, from the last to the first.
pub(super) fn outermost(locations: &Locations) -> Vec<&[u32]> {
    let mut places: Vec<&[u32]> = locations.iter().collect();
    places.sort();
    let mut outermost: Vec<&[u32]> = Vec::with_capacity(places.len());
    for place in places {
        if !outermost.last().is_some_and(|last| place.starts_with(last)) {
            outermost.push(place);
        }
    }
    outermost.reverse();
    outermost
}

/// Refuses a value that would nest too deep at this place.
pub(super) fn check_depth(location: &[u32], depth: usize) -> Result<(), CommandError> {
    if location.len() + depth <= DEPTH_MAX {
        return Ok(());
    }
    Err(CommandError::line(format!("ERR documents cannot nest deeper than {DEPTH_MAX} levels")))
}

/// The match at a place that was just found.
pub(super) fn value_at<'d>(document: &'d Document, location: &[u32]) -> JsonValue<'d> {
    document.value().at(location).expect("the place is in the document")
}
