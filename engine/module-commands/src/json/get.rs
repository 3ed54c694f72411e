//! JSON.GET and JSON.MGET.

use bytes::Bytes;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::{Args, Reply};
use squall_store::document::{Document, JsonValue, Layout, print, print_string};

use super::expanded::Format;
use super::{ARITY, PathArgument, Query, read};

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
    let root = document.value();
    if options.format != Format::Text {
        return get_expanded(&mut context.reply, root, &options);
    }
    let mut text = Vec::new();
    match options.paths[..] {
        [] => print(root, &options.layout, 0, &mut text),
        [path] => print_query(root, &Query::parse(path)?, &options.layout, &mut text)?,
        _ => print_several(root, &options, &mut text)?,
    }
    reply_text(&mut context.reply, text);
    Ok(())
}

/// The first match of a legacy path, or all results as an array.
fn print_query(
    root: JsonValue<'_>,
    query: &Query<'_>,
    layout: &Layout<'_>,
    text: &mut Vec<u8>,
) -> CommandResult {
    let path = &query.path;
    query.run(root, |root| {
        match path.path.is_legacy {
            true => {
                print(path.path.first(root).ok_or_else(|| path.error("does not exist"))?, layout, 0, text)
            }
            false => print_matches(root, path, layout, 0, text),
        }
        Ok(())
    })
}

/// A long text is not copied.
fn reply_text(reply: &mut Reply<'_>, text: Vec<u8>) {
    const COPIED_BYTES_MAX: usize = 16 * 1024;
    match text.len() {
        0..=COPIED_BYTES_MAX => reply.bulk(&text),
        _ => reply.bulk_bytes(Bytes::from(text)),
    }
}

/// All matches as an array.
fn print_matches(
    root: JsonValue<'_>,
    path: &PathArgument<'_>,
    layout: &Layout<'_>,
    depth: usize,
    text: &mut Vec<u8>,
) {
    text.push(b'[');
    let mut is_empty = true;
    path.path.for_each(root, &mut |_, value| {
        if !is_empty {
            text.push(b',');
        }
        is_empty = false;
        layout.start_line(text, depth + 1);
        print(value, layout, depth + 1, text);
        true
    });
    if !is_empty {
        layout.start_line(text, depth);
    }
    text.push(b']');
}

/// An object with a member for each path. One path with `$` makes all results arrays.
fn print_several(root: JsonValue<'_>, options: &GetOptions<'_>, text: &mut Vec<u8>) -> CommandResult {
    let queries = options.paths.iter().map(|path| Query::parse(path)).collect::<Result<Vec<_>, _>>()?;
    let is_legacy = |query: &Query<'_>| {
        query.path.path.is_legacy || query.projection.is_some() && !query.path.text.contains('$')
    };
    let are_legacy = queries.iter().all(is_legacy);
    let layout = &options.layout;
    text.push(b'{');
    for (index, query @ Query { path, .. }) in queries.iter().enumerate() {
        if queries[..index].iter().any(|other| other.path.text == path.text) {
            continue;
        }
        if index > 0 {
            text.push(b',');
        }
        layout.start_line(text, 1);
        print_string(path.text.as_bytes(), text);
        text.push(b':');
        text.extend_from_slice(layout.space);
        query.run(root, |root| {
            match are_legacy && path.path.is_legacy {
                true => print(
                    path.path.first(root).ok_or_else(|| path.plain_error("does not exist"))?,
                    layout,
                    1,
                    text,
                ),
                false => print_matches(root, path, layout, 1, text),
            }
            Ok(())
        })?;
    }
    layout.start_line(text, 0);
    text.push(b'}');
    Ok(())
}

/// For each path an array of its matches, as replies of their own kinds.
fn get_expanded(reply: &mut Reply<'_>, root: JsonValue<'_>, options: &GetOptions<'_>) -> CommandResult {
    let paths: &[&[u8]] = if options.paths.is_empty() { &[b"$"] } else { &options.paths };
    let queries = paths.iter().map(|path| Query::parse(path)).collect::<Result<Vec<_>, _>>()?;
    // An error has to come before the reply begins.
    queries.iter().try_for_each(|query| query.run(root, |_| Ok(())))?;
    reply.array(queries.len());
    for query @ Query { path: PathArgument { path, .. }, .. } in &queries {
        let matches = reply.deferred_array();
        let mut len = 0;
        query.run(root, |root| {
            path.for_each(root, &mut |_, value| {
                options.format.reply(reply, value);
                len += 1;
                !path.is_legacy
            });
            Ok(())
        })?;
        reply.set_length(matches, len);
    }
    Ok(())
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
                    options.format =
                        Format::parse(&context.reply, args.value().map_err(missing)?, b"STRING")?;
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
    let query = Query::parse(context.arg(path_at)).ok();
    context.reply.array(keys.len());
    for key in keys.iter() {
        let (document, mut text) = (read(context.data, context.db, key).ok().flatten(), Vec::new());
        let print = |(document, query): (&Document, _)| {
            print_query(document.value(), query, &Layout::default(), &mut text).ok()
        };
        match document.zip(query.as_ref()).and_then(print) {
            Some(()) => reply_text(&mut context.reply, text),
            None => context.reply.null(),
        }
    }
    Ok(())
}
