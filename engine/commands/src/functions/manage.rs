//! FUNCTION LOAD, DELETE, FLUSH, DUMP and RESTORE.

use bytes::Bytes;
use squall_store::rdb;

use crate::databases::is_flush_mode;
use crate::state::scripts::library::Library;
use crate::{CommandError, CommandResult, Context};

pub(super) fn load(context: &mut Context<'_>) -> CommandResult {
    let (mut args, mut replace) = (context.args.reader_at(2), false);
    while args.take_before("REPLACE", 1) {
        replace = true;
    }
    let code = args.value()?;
    if !args.is_empty() {
        return Err(CommandError::Bytes([b"ERR Unknown option given: ", code].concat()));
    }
    let code = Bytes::copy_from_slice(code);
    let name = context.engine.scripts.libraries.add(&code, replace)?;
    context.engine.data.dirty += 1;
    context.reply.bulk(&name);
    Ok(())
}

pub(super) fn delete(context: &mut Context<'_>) -> CommandResult {
    if !context.engine.scripts.libraries.remove(context.arg(2)) {
        return Err(CommandError::line("ERR Library not found"));
    }
    context.engine.data.dirty += 1;
    context.reply.ok();
    Ok(())
}

pub(super) fn flush(context: &mut Context<'_>) -> CommandResult {
    if context.args.len() > 3 {
        return Err(CommandError::unknown_subcommand("FUNCTION", context.arg(1)));
    }
    if !is_flush_mode(context.args.skip(2)) {
        return Err(CommandError::line("ERR FUNCTION FLUSH only supports SYNC|ASYNC option"));
    }
    context.engine.scripts.libraries.clear();
    context.engine.data.dirty += 1;
    context.reply.ok();
    Ok(())
}

pub(super) fn dump(context: &mut Context<'_>) -> CommandResult {
    context.reply.bulk(&rdb::dump_functions(&context.engine.scripts.libraries.codes()));
    Ok(())
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Policy {
    Flush,
    Append,
    Replace,
}

/// Loads all libraries of the payload. If one fails, the previous libraries are restored.
pub(super) fn restore(context: &mut Context<'_>) -> CommandResult {
    if context.args.len() > 4 {
        return Err(CommandError::unknown_subcommand("FUNCTION", context.arg(1)));
    }
    let policy = match context.args.get(3).map(<[u8]>::to_ascii_lowercase).as_deref() {
        None | Some(b"append") => Policy::Append,
        Some(b"flush") => Policy::Flush,
        Some(b"replace") => Policy::Replace,
        Some(_) => {
            return Err(CommandError::line(
                "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.",
            ));
        }
    };
    let codes = rdb::restore_functions(context.arg(2))
        .map_err(|_| CommandError::line("ERR DUMP payload version or checksum are wrong"))?;
    let libraries = &mut context.engine.scripts.libraries;
    let before = libraries.codes();
    if policy == Policy::Flush {
        libraries.clear();
    }
    let added = codes.iter().try_for_each(|code| {
        let (name, _) = Library::parse_header(code)?;
        if policy == Policy::Append && libraries.by_name.contains_key(&name) {
            return Err(CommandError::Bytes([b"ERR Library ", name.as_slice(), b" already exists"].concat()));
        }
        libraries.add(code, policy == Policy::Replace).map(drop)
    });
    added.inspect_err(|_| libraries.replace_all(&before).expect("these libraries were loaded before"))?;
    // The payload may have an RDB version that a replica does not read.
    let propagation = &mut context.engine.data.propagation;
    propagation.suppress();
    if policy == Policy::Flush {
        propagation.replace(&[b"FUNCTION", b"FLUSH"]);
    }
    for code in &codes {
        propagation.replace(&[b"FUNCTION", b"LOAD", b"REPLACE", code]);
    }
    context.engine.data.dirty += 1;
    context.reply.ok();
    Ok(())
}
