//! JSON.TYPE, STRLEN, ARRLEN, OBJLEN, OBJKEYS, ARRINDEX and DEBUG.

use squall_dataset::table::{FoundKey, KeyFlag, KeyFlags};
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::{Args, Reply};
use squall_store::document::{Document, JsonValue, View};
use squall_store::{ModuleValue, parse_i64};

use super::{ARITY, NO_KEY, PathArgument, parse_operand, read, type_name, utf8, wrong_value};

/// JSON.TYPE. RESP3 has an array around the reply.
pub(super) fn type_of(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 2..)?;
    let path = PathArgument::parse(context, 2)?;
    let reply = &mut context.reply;
    let document = read(context.data, context.db, context.args.at(1))?;
    if reply.is_resp3() {
        reply.array(1);
    }
    match document {
        None => reply.null(),
        Some(document) if path.path.is_legacy => match path.path.first(document.value()) {
            Some(value) => reply.bulk_str(type_name(value)),
            None => reply.null(),
        },
        Some(document) => {
            reply_each(reply, document, &path, |reply, value| reply.bulk_str(type_name(value)));
        }
    }
    Ok(())
}

/// Replies with an array that has something for each match.
fn reply_each(
    reply: &mut Reply<'_>,
    document: &Document,
    path: &PathArgument<'_>,
    mut one: impl FnMut(&mut Reply<'_>, JsonValue<'_>),
) {
    let matches = reply.deferred_array();
    let mut len = 0;
    path.path.for_each(document.value(), &mut |_, value| {
        one(reply, value);
        len += 1;
        true
    });
    reply.set_length(matches, len);
}

/// What a command about one type says where it finds nothing.
struct Inspection {
    /// For a path with `$` and a missing key. Older paths answer with null then.
    no_key: fn(&PathArgument<'_>) -> CommandError,
    /// For an legacy path without a match; null if there is none.
    no_match: Option<fn(&PathArgument<'_>) -> CommandError>,
    /// For an legacy path whose match has another type.
    other_type: fn(&PathArgument<'_>, JsonValue<'_>) -> CommandError,
}

/// Replies with `one` for each match. It returns false, and replies nothing, for a value of another type.
fn inspect(
    context: &mut DataContext<'_>,
    inspection: &Inspection,
    one: fn(&mut Reply<'_>, JsonValue<'_>) -> bool,
) -> CommandResult {
    ARITY.check(context.args, 2..)?;
    let path = PathArgument::parse(context, 2)?;
    let reply = &mut context.reply;
    let Some(document) = read(context.data, context.db, context.args.at(1))? else {
        if !path.path.is_legacy {
            return Err((inspection.no_key)(&path));
        }
        reply.null();
        return Ok(());
    };
    if !path.path.is_legacy {
        reply_each(reply, document, &path, |reply, value| {
            if !one(reply, value) {
                reply.null();
            }
        });
        return Ok(());
    }
    match (path.path.first(document.value()), inspection.no_match) {
        (Some(value), _) if one(reply, value) => {}
        (Some(value), _) => return Err((inspection.other_type)(&path, value)),
        (None, Some(error)) => return Err(error(&path)),
        (None, None) => reply.null(),
    }
    Ok(())
}

pub(super) fn strlen(context: &mut DataContext<'_>) -> CommandResult {
    let inspection = Inspection {
        no_key: |_| NO_KEY,
        no_match: Some(|path| path.error("does not exist")),
        other_type: |_, value| wrong_value("string", type_name(value)),
    };
    inspect(context, &inspection, |reply, value| {
        let View::String(text) = value.view() else { return false };
        reply.integer(text.len() as i64);
        true
    })
}

pub(super) fn arrlen(context: &mut DataContext<'_>) -> CommandResult {
    let inspection = Inspection {
        no_key: |_| NO_KEY,
        no_match: Some(|path| path.plain_error("does not exist")),
        other_type: |path, _| path.plain_error("does not exist or not an array"),
    };
    inspect(context, &inspection, |reply, value| {
        let View::Array(elements) = value.view() else { return false };
        reply.integer(elements.len() as i64);
        true
    })
}

pub(super) fn objlen(context: &mut DataContext<'_>) -> CommandResult {
    let inspection = Inspection {
        no_key: |path| path.plain_error("does not exist or not an object"),
        no_match: None,
        other_type: |_, value| wrong_value("object", type_name(value)),
    };
    inspect(context, &inspection, |reply, value| {
        let View::Object(members) = value.view() else { return false };
        reply.integer(members.len() as i64);
        true
    })
}

pub(super) fn objkeys(context: &mut DataContext<'_>) -> CommandResult {
    let inspection = Inspection {
        no_key: |_| NO_KEY,
        no_match: None,
        other_type: |path, _| path.error("does not exist or not an object"),
    };
    inspect(context, &inspection, |reply, value| {
        let View::Object(members) = value.view() else { return false };
        reply.array(members.len());
        members.for_each(|(key, _)| reply.bulk(key));
        true
    })
}

/// JSON.ARRINDEX key path value [start [stop]]. An end of zero is the end of the array.
pub(super) fn arrindex(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 4..)?;
    if context.args.len() > 6 {
        return Err(ARITY.error(context.args));
    }
    let bound = |index| match context.args.get(index) {
        Some(text) => parse_i64(text).ok_or(super::arrays::NO_INTEGER),
        None => Ok(0),
    };
    let (start, end) = (bound(4)?, bound(5)?);
    let wanted = parse_operand(context.arg(3))?;
    let path = PathArgument::parse(context, 2)?;
    let find = |value: JsonValue<'_>| {
        let View::Array(elements) = value.view() else { return None };
        let len = elements.len();
        let from_start = |bound: i64| match usize::try_from(bound) {
            Ok(bound) => bound.min(len),
            Err(_) => len.saturating_sub(bound.unsigned_abs() as usize),
        };
        let end = if end == 0 { len } else { from_start(end) };
        let mut candidates = (from_start(start)..end).zip(elements.behind(from_start(start)));
        let found = candidates.find(|(_, (_, element))| *element == wanted.value());
        Some(found.map_or(-1, |(number, _)| number as i64))
    };
    let reply = &mut context.reply;
    let Some(document) = read(context.data, context.db, context.args.at(1))? else {
        return Err(path.plain_error("does not exist"));
    };
    if path.path.is_legacy {
        let value = path.path.first(document.value()).ok_or_else(|| path.error("does not exist"))?;
        reply.integer(find(value).ok_or_else(|| wrong_value("array", type_name(value)))?);
        return Ok(());
    }
    reply_each(reply, document, &path, |reply, value| match find(value) {
        Some(index) => reply.integer(index),
        None => reply.null(),
    });
    Ok(())
}

/// JSON.DEBUG MEMORY and HELP.
pub(super) fn debug(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 2..)?;
    let subcommand = utf8(context.arg(1))?.to_ascii_uppercase();
    match subcommand.as_str() {
        "HELP" => {
            context.reply.array(2);
            context.reply.bulk_str("MEMORY <key> [path] - reports memory usage");
            context.reply.bulk_str("HELP                - this message");
            Ok(())
        }
        "MEMORY" => {
            ARITY.check(context.args, 3..)?;
            memory(context)
        }
        _ => Err(CommandError::line("ERR unknown subcommand - try `JSON.DEBUG HELP`")),
    }
}

fn memory(context: &mut DataContext<'_>) -> CommandResult {
    let path = PathArgument::parse(context, 3)?;
    let reply = &mut context.reply;
    let document = read(context.data, context.db, context.args.at(2))?;
    let bytes = |value: JsonValue<'_>| Document::copy(value).heap_bytes() as i64;
    match document {
        None if path.path.is_legacy => reply.integer(0),
        None => reply.array(0),
        Some(document) if path.path.is_root() && path.path.is_legacy => {
            reply.integer(document.heap_bytes() as i64);
        }
        Some(document) if path.path.is_legacy => {
            let value = path.path.first(document.value()).ok_or_else(|| path.error("does not exist"))?;
            reply.integer(bytes(value));
        }
        Some(document) => {
            reply_each(reply, document, &path, |reply, value| reply.integer(bytes(value)));
        }
    }
    Ok(())
}

/// The key of JSON.DEBUG MEMORY.
pub(super) fn debug_keys(args: Args<'_>) -> Option<Vec<FoundKey>> {
    let flags = KeyFlags::of(&[KeyFlag::Ro, KeyFlag::Access]);
    Some(if args.len() > 2 { vec![FoundKey { index: 2, flags }] } else { Vec::new() })
}
