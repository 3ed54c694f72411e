//! JSON.GET and JSON.MGET.

use bytes::Bytes;
use squall_resp::{Args, Reply};
use squall_store::document::{JsonValue, Layout, print, print_string};

use super::expanded::reply_expanded;
use super::{PathArgument, check_arity, read, wrong_arity};
use crate::{CommandError, CommandResult, DataContext};

#[derive(Default)]
struct GetOptions<'a> {
    layout: Layout<'a>,
    /// FORMAT EXPAND: not as text.
    is_expanded: bool,
    paths: Vec<&'a [u8]>,
}

pub(super) fn get(context: &mut DataContext<'_>) -> CommandResult {
    check_arity(context, 2)?;
    let options = GetOptions::parse(context)?;
    let Some(document) = read(context.data, context.db, context.args.at(1))? else {
        context.reply.null();
        return Ok(());
    };
    let root = document.value();
    if options.is_expanded {
        return get_expanded(&mut context.reply, root, &options);
    }
    let mut text = Vec::new();
    match options.paths[..] {
        [] => print(root, &options.layout, 0, &mut text),
        [path] => {
            let path = PathArgument::within(path, root)?;
            match path.path.is_legacy {
                true => {
                    let value = path.path.first(root).ok_or_else(|| path.error("does not exist"))?;
                    print(value, &options.layout, 0, &mut text);
                }
                false => print_matches(root, &path, &options.layout, 0, &mut text),
            }
        }
        _ => print_several(root, &options, &mut text)?,
    }
    reply_text(&mut context.reply, text);
    Ok(())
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
    let paths =
        options.paths.iter().map(|path| PathArgument::within(path, root)).collect::<Result<Vec<_>, _>>()?;
    let are_legacy = paths.iter().all(|path| path.path.is_legacy);
    let layout = &options.layout;
    text.push(b'{');
    for (index, path) in paths.iter().enumerate() {
        if paths[..index].iter().any(|other| other.text == path.text) {
            continue;
        }
        if index > 0 {
            text.push(b',');
        }
        layout.start_line(text, 1);
        print_string(path.text.as_bytes(), text);
        text.push(b':');
        text.extend_from_slice(layout.space);
        if are_legacy {
            let value = path.path.first(root).ok_or_else(|| path.plain_error("does not exist"))?;
            print(value, layout, 1, text);
        } else {
            print_matches(root, path, layout, 1, text);
        }
    }
    layout.start_line(text, 0);
    text.push(b'}');
    Ok(())
}

/// For each path an array of its matches, as replies of their own kinds.
fn get_expanded(reply: &mut Reply<'_>, root: JsonValue<'_>, options: &GetOptions<'_>) -> CommandResult {
    let paths: &[&[u8]] = if options.paths.is_empty() { &[b"$"] } else { &options.paths };
    let paths = paths.iter().map(|path| PathArgument::within(path, root)).collect::<Result<Vec<_>, _>>()?;
    reply.array(paths.len());
    for path in paths {
        let matches = reply.deferred_array();
        let mut len = 0;
        path.path.for_each(root, &mut |_, value| {
            reply_expanded(reply, value);
            len += 1;
            !path.path.is_legacy
        });
        reply.set_length(matches, len);
    }
    Ok(())
}

impl<'a> GetOptions<'a> {
    fn parse(context: &DataContext<'a>) -> Result<GetOptions<'a>, CommandError> {
        let mut options = GetOptions::default();
        let mut words = context.args.skip(2).iter();
        while let Some(word) = words.next() {
            let mut value = || words.next().ok_or_else(|| wrong_arity(context));
            // No option is a path that anyone uses: longer words need no comparison.
            match word {
                _ if word.len() > 8 => options.paths.push(word),
                _ if word.eq_ignore_ascii_case(b"INDENT") => options.layout.indent = value()?,
                _ if word.eq_ignore_ascii_case(b"NEWLINE") => options.layout.newline = value()?,
                _ if word.eq_ignore_ascii_case(b"SPACE") => options.layout.space = value()?,
                // Nothing is escaped that need not be.
                _ if word.eq_ignore_ascii_case(b"NOESCAPE") => {}
                _ if word.eq_ignore_ascii_case(b"FORMAT") => {
                    if !context.reply.is_resp3() {
                        return Err(CommandError::line("ERR FORMAT argument is not supported on RESP2"));
                    }
                    options.is_expanded = match value()? {
                        b"STRING" => false,
                        b"EXPAND" | b"EXPAND1" => true,
                        _ => return Err(CommandError::line("ERR wrong reply format")),
                    };
                }
                _ => options.paths.push(word),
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

/// JSON.MGET: null for a key without a document, and where an older path finds nothing.
pub(super) fn mget(context: &mut DataContext<'_>) -> CommandResult {
    check_arity(context, 3)?;
    let path_at = context.args.len() - 1;
    let keys: Args<'_> = context.args.skip(1).first(path_at - 1);
    let path = PathArgument::of(context.arg(path_at)).ok();
    context.reply.array(keys.len());
    for key in keys.iter() {
        let document = read(context.data, context.db, key).ok().flatten();
        let (Some(document), Some(path)) = (document, &path) else {
            context.reply.null();
            continue;
        };
        let mut text = Vec::new();
        if !path.path.is_affordable(document.value(), 0) {
            context.reply.null();
            continue;
        } else if !path.path.is_legacy {
            print_matches(document.value(), path, &Layout::default(), 0, &mut text);
        } else if let Some(value) = path.path.first(document.value()) {
            print(value, &Layout::default(), 0, &mut text);
        } else {
            context.reply.null();
            continue;
        }
        reply_text(&mut context.reply, text);
    }
    Ok(())
}
