//! JSON.STRAPPEND and JSON.TOGGLE.

use squall_dataset::{CommandResult, DataContext};
use squall_store::document::{Document, View};

use super::arrays::reply_numbers;
use super::edit::{Refusal, edit_matches, value_at};
use super::{ARITY, PathArgument, parse_operand, text_of, wrong_value};

/// JSON.STRAPPEND key [path] value.
pub(super) fn strappend(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 3..)?;
    let (path, value_at_index) = match context.args.len() {
        3 => (PathArgument::of(b".")?, 2),
        _ => (PathArgument::parse(context, 2)?, 3),
    };
    let suffix = parse_operand(context.arg(value_at_index)).and_then(|value| match value.value().view() {
        View::String(suffix) => Ok(suffix.to_vec()),
        _ => Err(wrong_value("string", &String::from_utf8_lossy(&text_of(value.value())))),
    });
    // A wrong value is an error only where there is a string to change.
    let mut has_string = false;
    let refusal = Refusal { depth: 0, is_plain: false, what: Some("does not exist or not a string") };
    let results = edit_matches(context, &path, "json.strappend", &refusal, |document, location| {
        let View::String(text) = value_at(document, location).view() else { return None };
        has_string = true;
        let joined = [text, suffix.as_ref().ok()?].concat();
        document.replace(location, Document::string(&joined));
        Some(joined.len() as i64)
    });
    if has_string {
        suffix?;
    }
    reply_numbers(context, &path, &results?);
    Ok(())
}

/// JSON.TOGGLE. A legacy path answers with a word, one with `$` with numbers.
pub(super) fn toggle(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 3..)?;
    let path = PathArgument::parse(context, 2)?;
    let refusal = Refusal { depth: 0, is_plain: false, what: Some("does not exist or not a bool") };
    let results = edit_matches(context, &path, "json.toggle", &refusal, |document, location| {
        let View::Bool(value) = value_at(document, location).view() else { return None };
        document.replace(location, Document::bool(!value));
        Some(i64::from(!value))
    })?;
    if path.path.is_legacy {
        let last = results.iter().rev().flatten().next();
        context.reply.bulk_str(if last == Some(&1) { "true" } else { "false" });
    } else {
        reply_numbers(context, &path, &results);
    }
    Ok(())
}
