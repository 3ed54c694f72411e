//! JSON.MERGE: a value is merged into those that a path means (RFC 7396). A `null` removes a member.

use squall_dataset::edits::Edits;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_store::document::{Document, JsonValue, View};

use super::edit::{Editor, change_each, check_depth, edit, last_to_first, value_at};
use super::set::{add_member, create};
use super::{ARITY, Parsed, PathArgument, exists, parse_value, utf8};

pub(super) fn merge(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 4..)?;
    let (db, key, path) = (context.db, context.arg(1), utf8(context.arg(2))?);
    let Parsed { value, depth } = parse_value(context.data, context.arg(3))?;
    if !exists(context.data, db, key)? {
        if !matches!(path, "$" | ".") {
            return Err(CommandError::line("ERR new objects must be created at the root"));
        }
        create(context.data, db, key, value, "json.merge");
        context.reply.ok();
        return Ok(());
    }
    let path = PathArgument::for_change(context, key, path, context.arg(3).len())?;
    let is_merged = edit(context, "json.merge", |document| {
        let locations = path.path.locations(document.value());
        if locations.is_empty() {
            let is_added = add_member(document, &path.path, Parsed { value, depth })?;
            return Ok((is_added, is_added));
        }
        locations.iter().try_for_each(|place| check_depth(place, depth))?;
        let places: Vec<&[u32]> =
            last_to_first(&locations).into_iter().map(|index| locations.get(index)).collect();
        change_each(document, &places, |document, place| {
            merge_at(document, &mut place.to_vec(), value.value())
        });
        Ok((true, true))
    })?;
    match is_merged {
        Some(true) => context.reply.ok(),
        _ => context.reply.null(),
    }
    Ok(())
}

/// Merges into the value at this place. Members that the patch does not name are not touched.
fn merge_at(document: &mut Editor<'_>, location: &mut Vec<u32>, patch: JsonValue<'_>) {
    let View::Object(members) = patch.view() else {
        return document.replace(location, Document::copy(patch));
    };
    if !matches!(value_at(document, location).view(), View::Object(_)) {
        document.replace(location, Document::empty(true));
    }
    // New members are added together: each search for one would pass all those before it.
    let mut added = Vec::new();
    for (key, patch) in members {
        let is_removed = matches!(patch.view(), View::Null);
        match value_at(document, location).member(key) {
            Some((number, _)) if is_removed => document.splice(location, number..number + 1, Vec::new()),
            Some((number, _)) => {
                location.push(number as u32);
                merge_at(document, location, patch);
                location.pop();
            }
            None if is_removed => {}
            None => {
                let mut member = Document::default();
                merge_at(&mut Editor::new(&mut member, &mut Edits::default()), &mut Vec::new(), patch);
                added.push((key, member));
            }
        }
    }
    if !added.is_empty() {
        let len = value_at(document, location).children().len();
        document.splice(location, len..len, added);
    }
}
