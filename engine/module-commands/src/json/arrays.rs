//! JSON.ARRAPPEND, ARRINSERT, ARRPOP and ARRTRIM.

use std::borrow::Cow;

use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_store::document::{Document, View};
use squall_store::parse_i64;

use super::edit::{Editor, Refusal, edit_matches, edit_some_matches, value_at};
use super::expanded::Format;
use super::{ARITY, PathArgument, parse_value};

pub(super) const NO_INTEGER: CommandError = CommandError::Line(Cow::Borrowed("Couldn't parse as integer"));
const NO_ARRAY: Refusal = Refusal { depth: 0, is_plain: false, what: Some("does not exist or not an array") };

/// The number of elements of the array at this place.
fn array_len(document: &Document, location: &[u32]) -> Option<usize> {
    match value_at(document, location).view() {
        View::Array(elements) => Some(elements.len()),
        _ => None,
    }
}

/// Replies with a number for each match, or the last one for an legacy path.
pub(super) fn reply_numbers(context: &mut DataContext<'_>, path: &PathArgument<'_>, results: &[Option<i64>]) {
    let reply = &mut context.reply;
    if path.path.is_legacy {
        return reply.integer(results.iter().rev().flatten().next().copied().unwrap_or(0));
    }
    reply.array(results.len());
    for result in results {
        match result {
            Some(number) => reply.integer(*number),
            None => reply.null(),
        }
    }
}

/// The values from an argument on, and how deep the deepest one nests.
fn values(context: &DataContext<'_>, first: usize) -> Result<(Vec<Document>, usize), CommandError> {
    let parsed = context
        .args
        .skip(first)
        .iter()
        .map(|text| parse_value(context.data, text))
        .collect::<Result<Vec<_>, _>>()?;
    let depth = parsed.iter().map(|parsed| parsed.depth).max().unwrap_or(0);
    Ok((parsed.into_iter().map(|parsed| parsed.value).collect(), depth))
}

fn insert(document: &mut Editor<'_>, location: &[u32], at: usize, values: &[Document]) {
    let children = values.iter().map(|value| (&[][..], value.clone())).collect();
    document.splice(location, at..at, children);
}

pub(super) fn arrappend(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 4..)?;
    let (values, depth) = values(context, 3)?;
    let path = PathArgument::parse(context, 2)?;
    let refusal = Refusal { depth: depth + 1, is_plain: true, ..NO_ARRAY };
    let results = edit_matches(context, &path, "json.arrappend", &refusal, |document, location| {
        let len = array_len(document, location)?;
        insert(document, location, len, &values);
        Some((len + values.len()) as i64)
    })?;
    reply_numbers(context, &path, &results);
    Ok(())
}

/// JSON.ARRINSERT key path index value […]. The index may be the length.
pub(super) fn arrinsert(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 5..)?;
    let index = parse_i64(context.arg(3)).ok_or(NO_INTEGER)?;
    let (values, depth) = values(context, 4)?;
    let path = PathArgument::parse(context, 2)?;
    let place = |len: usize| match usize::try_from(index) {
        Ok(index) => Some(index).filter(|index| *index <= len),
        Err(_) => len.checked_sub(index.unsigned_abs() as usize),
    };
    // All matches are checked before the first one is changed.
    if let Some(document) = super::read(context.data, context.db, context.args.at(1))? {
        let mut fits = true;
        path.path.for_each(document.value(), &mut |_, value| {
            if let View::Array(elements) = value.view() {
                fits = place(elements.len()).is_some();
            }
            fits
        });
        if !fits {
            return Err(CommandError::line("ERR index out of bounds"));
        }
    }
    let refusal = Refusal { depth: depth + 1, ..NO_ARRAY };
    let results = edit_matches(context, &path, "json.arrinsert", &refusal, |document, location| {
        let len = array_len(document, location)?;
        insert(document, location, place(len).unwrap_or(len), &values);
        Some((len + values.len()) as i64)
    })?;
    reply_numbers(context, &path, &results);
    Ok(())
}

/// JSON.ARRPOP key [FORMAT format] [path [index]]. An index beyond either end is that end.
pub(super) fn arrpop(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 2..)?;
    // FORMAT may also be a legacy path, which only an index follows.
    let has_format = context.args.get(2).is_some_and(|arg| arg.eq_ignore_ascii_case(b"FORMAT"));
    let name = context.args.get(3).filter(|name| has_format && parse_i64(name).is_none());
    let format = match name {
        // Who only applies the command does not read its reply.
        Some(name) if !context.data.is_replaying() => Format::parse(&context.reply, name, b"STRINGS")?,
        _ => Format::Text,
    };
    let path_at = if name.is_some() { 4 } else { 2 };
    let text = context.args.get(path_at).unwrap_or(if name.is_some() { b"$" } else { b"." });
    let path = PathArgument::for_key(context, 1, text, 0)?;
    if name.is_some() && path.path.is_legacy {
        return Err(CommandError::line("ERR Legacy paths are not supported with FORMAT"));
    }
    let index = context.args.get(path_at + 1).and_then(parse_i64).unwrap_or(-1);
    let results = edit_some_matches(
        context,
        &path,
        "json.arrpop",
        &NO_ARRAY,
        Option::is_some,
        |document, location| {
            let len = array_len(document, location)?;
            let Some(last) = len.checked_sub(1) else { return Some(None) };
            let number = match usize::try_from(index) {
                Ok(index) => index.min(last),
                Err(_) => len.saturating_sub(index.unsigned_abs() as usize),
            };
            let element = value_at(document, location).children().nth_child(number);
            let element = element.map(Document::copy);
            document.splice(location, number..number + 1, Vec::new());
            Some(element)
        },
    )?;
    if name.is_some() && results.iter().flatten().any(Option::is_some) {
        context.data.propagation.replace(&[
            context.arg(0),
            context.arg(1),
            text,
            index.to_string().as_bytes(),
        ]);
    }
    let mut popped: Vec<Option<Document>> = results.into_iter().map(Option::flatten).collect();
    match path.path.is_legacy {
        true => popped = vec![popped.into_iter().rfind(Option::is_some).flatten()],
        false => context.reply.array(popped.len()),
    }
    for element in popped {
        match element {
            Some(element) => format.reply(&mut context.reply, element.value()),
            None => context.reply.null(),
        }
    }
    Ok(())
}

/// JSON.ARRTRIM key path start stop: keeps the elements from the first index to the second one.
pub(super) fn arrtrim(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 5..)?;
    let bound = |index| parse_i64(context.arg(index)).ok_or(NO_INTEGER);
    let (start, stop) = (bound(3)?, bound(4)?);
    let path = PathArgument::parse(context, 2)?;
    let results = edit_matches(context, &path, "json.arrtrim", &NO_ARRAY, |document, location| {
        let len = array_len(document, location)?;
        let from_start = |bound: i64| match usize::try_from(bound) {
            Ok(bound) => bound,
            Err(_) => len.saturating_sub(bound.unsigned_abs() as usize),
        };
        let end = from_start(stop).saturating_add(1).min(len);
        let start = from_start(start);
        let kept = if start < end { start..end } else { 0..0 };
        document.splice(location, kept.end..len, Vec::new());
        document.splice(location, 0..kept.start, Vec::new());
        Some(kept.len() as i64)
    })?;
    reply_numbers(context, &path, &results);
    Ok(())
}
