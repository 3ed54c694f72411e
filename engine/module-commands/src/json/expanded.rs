//! Values as replies of their own kinds: JSON.RESP, and FORMAT of JSON.GET and JSON.ARRPOP.

use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::Reply;
use squall_store::document::{JsonValue, Number, View};

use super::get::reply_matches;
use super::{ARITY, Query, read, text_of};

/// How values are returned in RESP3.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Format {
    #[default]
    Text,
    /// EXPAND1: only arrays and objects as text.
    ScalarsExpanded,
    Expanded,
}

impl Format {
    /// `text` is the command's name for the default.
    pub fn parse(reply: &Reply<'_>, name: &[u8], text: &[u8]) -> Result<Format, CommandError> {
        let format = match name {
            _ if name == text => Format::Text,
            b"EXPAND1" => Format::ScalarsExpanded,
            b"EXPAND" => Format::Expanded,
            _ => return Err(CommandError::line("ERR wrong reply format")),
        };
        if reply.is_resp3() {
            Ok(format)
        } else {
            Err(CommandError::line("ERR FORMAT argument is not supported on RESP2"))
        }
    }

    pub fn reply(self, reply: &mut Reply<'_>, value: JsonValue<'_>) {
        match (self, value.view()) {
            (Format::Text, _) | (Format::ScalarsExpanded, View::Array(_) | View::Object(_)) => {
                reply.bulk(&text_of(value))
            }
            _ => reply_expanded(reply, value),
        }
    }
}

pub(super) fn reply_number(reply: &mut Reply<'_>, number: Number) {
    match number {
        Number::Int(number) => reply.integer(number),
        number => reply.double(number.to_f64()),
    }
}

/// As RESP3 has it.
pub fn reply_expanded(reply: &mut Reply<'_>, value: JsonValue<'_>) {
    match value.view() {
        View::Null => reply.null(),
        View::Bool(value) => reply.boolean(value),
        View::Number(number) => reply_number(reply, number),
        View::String(text) => reply.bulk(text),
        View::Array(elements) => {
            reply.array(elements.len());
            elements.for_each(|(_, element)| reply_expanded(reply, element));
        }
        View::Object(members) => {
            reply.map(members.len());
            for (key, member) in members {
                reply.bulk(key);
                reply_expanded(reply, member);
            }
        }
    }
}

/// JSON.RESP: the form of the first RedisJSON. Arrays and objects are arrays that begin with their bracket.
pub(super) fn resp(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 2..)?;
    let (reply, budget) = (&mut context.reply, context.budget);
    let Some(document) = read(context.data, context.db, context.args.at(1))? else {
        reply.null();
        return Ok(());
    };
    let query = Query::parse(context.args.get(2).unwrap_or(b"."), budget)?;
    budget.allow_reading(document.value().stored_bytes());
    let path = &query.path;
    query.run(document.value(), budget, |root| {
        if path.path.is_legacy {
            reply_with_brackets(reply, path.path.first(root).ok_or_else(|| path.error("does not exist"))?);
            return Ok(());
        }
        let start = reply.output().len();
        reply_matches(reply, root, &path.path, (budget, start), reply_with_brackets)
    })
}

fn reply_with_brackets(reply: &mut Reply<'_>, value: JsonValue<'_>) {
    match value.view() {
        View::Null => reply.null(),
        View::Bool(value) => reply.simple(if value { "true" } else { "false" }),
        View::Number(number) => reply_number(reply, number),
        View::String(text) => reply.bulk(text),
        View::Array(elements) => {
            reply.array(1 + elements.len());
            reply.simple("[");
            elements.for_each(|(_, element)| reply_with_brackets(reply, element));
        }
        View::Object(members) => {
            reply.array(1 + 2 * members.len());
            reply.simple("{");
            for (key, member) in members {
                reply.bulk(key);
                reply_with_brackets(reply, member);
            }
        }
    }
}
