//! JSON.GET and JSON.MGET.

use std::collections::BTreeSet;

use bytes::Bytes;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::{Args, Output, Reply};
use squall_store::budget::{Budget, OverBudget};
use squall_store::document::path::Path;
use squall_store::document::{JsonValue, Layout, print_in_parts, print_string};

use super::expanded::Format;
use super::{ARITY, PathArgument, Query, TOO_COSTLY, read};

#[derive(Default)]
struct GetOptions<'a> {
    layout: Layout<'a>,
    format: Format,
    paths: Vec<&'a [u8]>,
}

pub(super) fn get(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 2..)?;
    let options = GetOptions::parse(context)?;
    let Some(document) = read(context.data, context.db, context.args.at(1))? else {
        context.reply.null();
        return Ok(());
    };
    let (root, budget) = (document.value(), context.budget);
    budget.allow_reading(root.stored_bytes());
    if options.format != Format::Text {
        return get_expanded(&mut context.reply, root, &options, budget);
    }
    reply_text(&mut context.reply, options.layout, budget, |printer| match options.paths[..] {
        [] => printer.value(root, 0),
        [path] => printer.query(root, &Query::parse(path, budget)?),
        _ => printer.several(root, &options.paths),
    })?;
    Ok(())
}

/// Replies with what `print` prints, and returns its length. After an error there is no reply.
fn reply_text(
    reply: &mut Reply<'_>,
    layout: Layout<'_>,
    budget: &Budget,
    print: impl FnOnce(&mut Printer<'_>) -> CommandResult,
) -> Result<usize, CommandError> {
    let (start, bulk) = (reply.output().len(), reply.deferred_bulk());
    let mut printer = Printer { layout, budget, text: Vec::new(), output: reply.output(), written: 0 };
    let printed = print(&mut printer);
    let Printer { text, written, .. } = printer;
    let len = written + text.len();
    match printed {
        Ok(()) if written == 0 => reply.bulk(&text),
        Ok(()) => {
            reply.raw(&text);
            reply.raw(b"\r\n");
            reply.set_length(bulk, len);
        }
        Err(_) if written == 0 => {}
        Err(_) => reply.output().truncate(start),
    }
    printed.map(|()| len)
}

/// Makes a text that keeps within the budget. A long one goes to the output in parts, so that it is never copied.
struct Printer<'a> {
    layout: Layout<'a>,
    budget: &'a Budget,
    /// What follows the `written` bytes in the output.
    text: Vec<u8>,
    output: &'a mut Output,
    written: usize,
}

impl Printer<'_> {
    fn value(&mut self, value: JsonValue<'_>, depth: usize) -> CommandResult {
        const PART_BYTES_MIN: usize = 64 << 10;
        let mut take = |text: &mut Vec<u8>| {
            if text.len() >= PART_BYTES_MIN {
                self.written += text.len();
                self.output.push_bytes(Bytes::from(std::mem::take(text).into_boxed_slice()));
            }
            self.written + text.len() <= self.budget.bytes_left()
        };
        print_in_parts(value, &self.layout, depth, &mut self.text, &mut take);
        if take(&mut self.text) { Ok(()) } else { Err(OverBudget::Bytes.into()) }
    }

    /// The first match of a legacy path, or all results as an array.
    fn query(&mut self, root: JsonValue<'_>, query: &Query<'_>) -> CommandResult {
        let path = &query.path;
        query.run(root, self.budget, |root| match path.path.is_legacy {
            true => self.value(path.path.first(root).ok_or_else(|| path.error("does not exist"))?, 0),
            false => self.matches(root, path, 0),
        })
    }

    /// All matches as an array.
    fn matches(&mut self, root: JsonValue<'_>, path: &PathArgument<'_>, depth: usize) -> CommandResult {
        self.text.push(b'[');
        let (mut is_empty, mut printed) = (true, Ok(()));
        path.path.for_each(root, &mut |_, value| {
            if !is_empty {
                self.text.push(b',');
            }
            is_empty = false;
            self.layout.start_line(&mut self.text, depth + 1);
            printed = self.value(value, depth + 1);
            printed.is_ok()
        });
        if !is_empty {
            self.layout.start_line(&mut self.text, depth);
        }
        self.text.push(b']');
        printed
    }

    /// An object with a member for each path. One path with `$` makes all results arrays.
    fn several(&mut self, root: JsonValue<'_>, paths: &[&[u8]]) -> CommandResult {
        let queries = Query::parse_all(paths, self.budget)?;
        let is_legacy = |query: &Query<'_>| {
            query.path.path.is_legacy || query.projection.is_some() && !query.path.text.contains('$')
        };
        let (are_legacy, mut seen) = (queries.iter().all(is_legacy), BTreeSet::new());
        self.text.push(b'{');
        for (index, query @ Query { path, .. }) in queries.iter().enumerate() {
            if !seen.insert(path.text) {
                continue;
            }
            if index > 0 {
                self.text.push(b',');
            }
            self.layout.start_line(&mut self.text, 1);
            print_string(path.text.as_bytes(), &mut self.text);
            self.text.push(b':');
            self.text.extend_from_slice(self.layout.space);
            query.run(root, self.budget, |root| match are_legacy && path.path.is_legacy {
                true => {
                    self.value(path.path.first(root).ok_or_else(|| path.plain_error("does not exist"))?, 1)
                }
                false => self.matches(root, path, 1),
            })?;
        }
        self.layout.start_line(&mut self.text, 0);
        self.text.push(b'}');
        Ok(())
    }
}

/// For each path an array of its matches, as replies of their own kinds.
fn get_expanded(
    reply: &mut Reply<'_>,
    root: JsonValue<'_>,
    options: &GetOptions<'_>,
    budget: &Budget,
) -> CommandResult {
    let paths: &[&[u8]] = if options.paths.is_empty() { &[b"$"] } else { &options.paths };
    let (queries, start) = (Query::parse_all(paths, budget)?, reply.output().len());
    reply.array(queries.len());
    let written = queries.iter().try_for_each(|query| {
        query.run(root, budget, |root| {
            reply_matches(reply, root, &query.path.path, (budget, start), |reply, value| {
                options.format.reply(reply, value)
            })
        })
    });
    written.inspect_err(|_| reply.output().truncate(start))
}

/// An array of the matches; of a legacy path, the first one. `start`: where the reply that the budget pays for begins.
pub(super) fn reply_matches(
    reply: &mut Reply<'_>,
    root: JsonValue<'_>,
    path: &Path,
    (budget, start): (&Budget, usize),
    write: impl Fn(&mut Reply<'_>, JsonValue<'_>),
) -> CommandResult {
    let (matches, mut len, mut fits) = (reply.deferred_array(), 0, Ok(()));
    path.for_each(root, &mut |_, value| {
        write(reply, value);
        len += 1;
        fits = budget.check_bytes(reply.output().len() - start);
        fits.is_ok() && !path.is_legacy
    });
    reply.set_length(matches, len);
    Ok(fits?)
}

impl<'a> GetOptions<'a> {
    fn parse(context: &DataContext<'a>) -> Result<GetOptions<'a>, CommandError> {
        let mut options = GetOptions::default();
        let mut args = context.args.reader_at(2);
        let missing = |_| ARITY.error(context.args);
        while !args.is_empty() {
            match () {
                () if args.take("INDENT") => options.layout.indent = args.value().map_err(missing)?,
                () if args.take("NEWLINE") => options.layout.newline = args.value().map_err(missing)?,
                () if args.take("SPACE") => options.layout.space = args.value().map_err(missing)?,
                // Nothing is escaped that need not be.
                () if args.take("NOESCAPE") => {}
                () if args.take("FORMAT") => {
                    let name = args.value().map_err(missing)?;
                    // As in RedisJSON, RESP2 refuses a format only before the paths.
                    if context.reply.is_resp3() || options.paths.is_empty() {
                        options.format = Format::parse(&context.reply, name, b"STRING")?;
                    }
                }
                () => options.paths.push(args.value()?),
            }
        }
        // Each value is written with these.
        const LAYOUT_BYTES_MAX: usize = 256;
        let Layout { indent, newline, space } = options.layout;
        match [indent, newline, space].iter().any(|text| text.len() > LAYOUT_BYTES_MAX) {
            true => Err(CommandError::line("ERR INDENT, NEWLINE and SPACE have at most 256 bytes")),
            false => Ok(options),
        }
    }
}

/// JSON.MGET: null for a key without a document, and where an legacy path finds nothing.
pub(super) fn mget(context: &mut DataContext<'_>) -> CommandResult {
    ARITY.check(context.args, 3..)?;
    let path_at = context.args.len() - 1;
    let keys: Args<'_> = context.args.skip(1).first(path_at - 1);
    let budget = context.budget;
    Path::charge_text(context.arg(path_at), budget)?;
    let query = Query::of(context.arg(path_at)).ok();
    context.charge_repeated_keys(keys, 4)?;
    let start = context.reply.output().len();
    context.reply.array(keys.len());
    for key in keys.iter() {
        let document = read(context.data, context.db, key).ok().flatten();
        let Some((document, query)) = document.zip(query.as_ref()) else {
            context.reply.null();
            continue;
        };
        // Each document brings what it takes to read it, and only more than that is the request's.
        let own = budget.clone();
        own.allow_reading(document.value().stored_bytes());
        let print = |printer: &mut Printer<'_>| printer.query(document.value(), query);
        match reply_text(&mut context.reply, Layout::default(), &own, print) {
            Ok(len) => {
                budget.spend_steps(budget.steps_left().saturating_sub(own.steps_left()))?;
                budget.spend_bytes(len.saturating_sub(own.bytes_left() - budget.bytes_left()))?;
            }
            Err(error @ CommandError::OverBudget(_)) => return Err(error),
            // Null would say that the document has no such value.
            Err(error) if error == TOO_COSTLY => {
                context.reply.output().truncate(start);
                return Err(error);
            }
            Err(_) => context.reply.null(),
        }
    }
    Ok(())
}
