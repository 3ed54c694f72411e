//! DEBUG: functions for tests and for debugging.

use squall_clock::Nanos;

use super::debug_protocol::protocol;
use super::{ADMIN, server};
use crate::config::Config;
use crate::table::help::write_lines;
use crate::table::{Argument, Flag, Footprint};
use crate::{Command, CommandError, CommandResult, Context, LogLevel};

/// The subcommands of DEBUG have no rows, so clients do not see them in COMMAND.
pub(super) const DEBUG: Command = server("debug", -2, debug, ADMIN)
    .footprint_finder(footprint)
    .complexity("Depends on subcommand.")
    .summary("Inspects and manipulates the server, for tests.")
    .arguments(&[Argument::string("subcommand"), Argument::string("arg").optional().multiple()])
    .with_flag(Flag::Sleeps);

const NOT_ALLOWED: &str = "ERR DEBUG command not allowed. If the enable-debug-command option is set to \"local\", \
you can run it from a local connection, otherwise you need to set this option in the configuration file, and then \
restart the server.";

const HELP: [(&str, &str); 27] = [
    ("ASSERT", "Crashes the process."),
    ("CHANGE-REPL-ID", "Changes the replication id."),
    ("CONFIG-REWRITE-FORCE-ALL", "The same as CONFIG REWRITE."),
    ("CRASH-AND-RECOVER [<milliseconds>]", "Crashes, and restarts after a delay."),
    ("DIGEST", "A hash of the whole dataset."),
    ("DIGEST-VALUE <key> [<key> ...]", "A hash of each value."),
    ("ERROR <string>", "Returns this error."),
    ("HTSTATS <dbid>", "Returns the number of keys in a database, and their memory usage."),
    ("HTSTATS-KEY <key>", "Returns the memory usage of a large set, hash or sorted set."),
    ("JMAP", "Accepted without effect."),
    ("LISTPACK <key>", "Accepted without effect."),
    ("LOADAOF", "Reloads the dataset from the append-only file."),
    ("LOG <message>", "Writes a line to the log."),
    ("OBJECT <key>", "How a value is stored."),
    ("PANIC", "Crashes the process."),
    ("POPULATE <count> [<prefix>] [<size>]", "Creates keys without replicating them."),
    ("PROTOCOL <type>", "Returns a value of this type."),
    ("QUICKLIST-PACKED-THRESHOLD <size>", "Accepted without effect."),
    ("RELOAD", "Saves the dataset and reloads it."),
    ("REPLICATE <arg> [<arg> ...]", "Sends a command to replicas only."),
    ("RESTART [<milliseconds>]", "Shuts down as SHUTDOWN does, and restarts after a delay."),
    ("SEGFAULT", "Crashes the process."),
    ("SET-ACTIVE-EXPIRE <0|1>", "Sets whether expired keys are deleted in the background."),
    ("SET-DISABLE-DENY-SCRIPTS <0|1>", "Sets whether scripts may call any command."),
    ("SLEEP <seconds>", "Blocks the server for a time."),
    ("STRINGMATCH-LEN <length> <pattern>", "Matches a pattern with a string of 'a's of a given length."),
    ("HELP", "Prints this help."),
];

/// Subcommands that tests of clients and servers call but whose effect is not supported. They reply OK.
const WITHOUT_EFFECT: [&str; 25] = [
    "aof-flush-sleep",
    "client-enforce-reply-list",
    "client-eviction",
    "delay-rdb-client-free-second",
    "dict-resizing",
    "dict-stats",
    "disable-cluster-random-ping",
    "force-free-primary-async",
    "hashing-seed",
    "hashtable-can-abort-shrink",
    "jmap",
    "keysizes-hist-assert",
    "leak",
    "listpack",
    "mallctl",
    "mallctl-str",
    "mark-internal-client",
    "pause-cron",
    "protect-client",
    "quicklist",
    "quicklist-packed-threshold",
    "replybuffer",
    "script",
    "set-skip-checksum-validation",
    "stringmatch-test",
];

fn debug(context: &mut Context<'_>) -> CommandResult {
    if !Config::is_permitted(context.engine.config.enable_debug_command, context.session.is_local()) {
        return Err(CommandError::line(NOT_ALLOWED));
    }
    let args = context.args.len();
    match (context.arg(1).to_ascii_lowercase().as_slice(), args) {
        (b"help", 2) => help(context),
        (b"digest", 2) => digest(context),
        (b"digest-value", _) => digest_value(context),
        (b"sleep", 3) => sleep(context),
        (b"object", 3..) => object(context),
        (b"reload", _) => reload(context),
        (b"set-active-expire", 3) => {
            context.engine.data.active_expire = context.arg(2) != b"0";
            context.reply.ok();
            Ok(())
        }
        (b"set-disable-deny-scripts", 3) => {
            context.engine.scripts.may_call_any = context.arg(2) != b"0";
            context.reply.ok();
            Ok(())
        }
        // A member's replication id names the term in which its data ends, and elections compare that.
        (b"change-repl-id", 2) if context.engine.node_status.group.is_some() => Err(CommandError::line(
            "ERR The replication id of a group's member changes only with an election",
        )),
        (b"change-repl-id", 2) => {
            context.node.debug_change_replication_id(context.engine);
            context.reply.ok();
            Ok(())
        }
        (b"stringmatch-len", 4) => stringmatch(context),
        (b"error", 3) => Err(CommandError::Bytes(context.arg(2).to_vec())),
        (b"log", 3) => {
            let message = String::from_utf8_lossy(context.arg(2)).into_owned();
            context.node.log(LogLevel::Warning, format!("DEBUG LOG: {message}"));
            context.reply.ok();
            Ok(())
        }
        (b"protocol", 3) => protocol(context),
        (b"segfault" | b"assert" | b"panic" | b"oom", 2) => {
            context.node.debug_crash();
            Ok(())
        }
        (b"restart", 2..=3) => restart(context, true),
        (b"crash-and-recover", 2..=3) => restart(context, false),
        (b"loadaof", 2) => context.node.debug_load_aof(context.engine, context.session),
        (b"htstats", 3..=4) => table_stats(context),
        (b"htstats-key", 3..=4) => value_stats(context),
        (b"populate", 3..=5) => populate(context),
        (b"replicate", 3..) => replicate(context),
        (b"config-rewrite-force-all", 2) => context.node.config_rewrite(context.engine, context.session),
        (name, _) if WITHOUT_EFFECT.iter().any(|known| known.as_bytes() == name) => {
            context.reply.ok();
            Ok(())
        }
        _ => Err(CommandError::unknown_subcommand("DEBUG", context.arg(1))),
    }
}

fn help(context: &mut Context<'_>) -> CommandResult {
    let mut lines = vec!["DEBUG <subcommand> [<arg> [value] [opt] ...]. Subcommands are:".to_string()];
    lines.extend(HELP.iter().flat_map(|(syntax, what)| [syntax.to_string(), format!("    {what}")]));
    write_lines(&mut context.reply, &lines);
    Ok(())
}

fn digest(context: &mut Context<'_>) -> CommandResult {
    let digest = context.engine.data.keyspace.digest();
    context.reply.simple(&hex::encode(digest));
    Ok(())
}

fn digest_value(context: &mut Context<'_>) -> CommandResult {
    let keys = context.args.skip(2);
    context.reply.array(keys.len());
    for key in keys.iter() {
        let entry = context.engine.data.keyspace.db(context.session.db).lookup(key);
        let digest = entry.map(|entry| entry.digest()).unwrap_or_default();
        context.reply.simple(&hex::encode(digest));
    }
    Ok(())
}

/// `DEBUG RELOAD [MERGE] [NOFLUSH] [NOSAVE]`. What is loaded is what was there, so the options only decide about errors.
fn reload(context: &mut Context<'_>) -> CommandResult {
    let has = |wanted: &[u8]| context.args.iter().skip(2).any(|arg| arg.eq_ignore_ascii_case(wanted));
    let known: [&[u8]; 3] = [b"merge", b"noflush", b"nosave"];
    if context.args.iter().skip(2).any(|arg| !known.iter().any(|known| arg.eq_ignore_ascii_case(known))) {
        return Err(CommandError::line(
            "ERR DEBUG RELOAD only supports the MERGE, NOFLUSH and NOSAVE options.",
        ));
    }
    let scripts = context.engine.scripts.stats(&context.engine.process_info);
    let is_empty = context.engine.data.keyspace.is_empty() && scripts.libraries == 0;
    if has(b"noflush") && !has(b"merge") && !is_empty {
        return Err(CommandError::line("ERR Error trying to load the RDB dump, check server logs."));
    }
    context.node.debug_reload(context.engine, &mut context.reply)
}

fn sleep(context: &mut Context<'_>) -> CommandResult {
    let seconds: f64 = fast_float2::parse(context.arg(2)).unwrap_or(0.0);
    let ms = if seconds.is_finite() { (seconds.max(0.0) * 1000.0) as u64 } else { 0 };
    let duration = Nanos::from_millis(ms);
    context.node.debug_sleep(duration);
    context.engine.slept = context.engine.slept + duration;
    // With a stopwatch, the delay is a part of the command's duration.
    if context.engine.process_info.stopwatch.is_none() {
        context.engine.latency_monitor.record_delay("command", duration, &context.engine.data);
    }
    context.reply.ok();
    Ok(())
}

fn restart(context: &mut Context<'_>, orderly: bool) -> CommandResult {
    let delay_ms = if context.args.len() == 3 { context.integer(2)?.max(0) } else { 0 };
    context.node.debug_restart(context.engine, context.session, orderly, Nanos::from_millis(delay_ms as u64));
    Ok(())
}

fn object(context: &mut Context<'_>) -> CommandResult {
    let now = context.engine.data.now;
    // An expired key is shown until it is deleted.
    let entry = context.engine.data.keyspace.db(context.session.db).lookup(context.arg(2));
    let Some(entry) = entry else { return Err(CommandError::NoSuchKey) };
    // Addresses would differ between runs. Tools only read the other fields.
    let line = format!(
        "Value at:0x0 refcount:1 encoding:{} serializedlength:{} lru:{} lru_seconds_idle:{}",
        entry.encoding(),
        squall_store::rdb::dump(entry).len().saturating_sub(DUMP_FRAME_BYTES),
        entry.access() & 0xff_ffff,
        squall_dataset::access_clock::idle_seconds(entry.access(), now),
    );
    context.reply.simple(&line);
    Ok(())
}

fn table_stats(context: &mut Context<'_>) -> CommandResult {
    let keyspace = &context.engine.data.keyspace;
    let number = usize::try_from(context.integer(2)?).ok().filter(|&number| number < keyspace.databases());
    let Some(number) = number else { return Err(CommandError::line("ERR Out of range database")) };
    let db = context.engine.data.keyspace.db(number);
    let text = format!(
        "[Dictionary HT]\nkeys: {}\nbytes: {}\n[Expires HT]\nkeys: {}\n",
        db.len(),
        db.memory_bytes(),
        db.volatile_len()
    );
    context.reply.verbatim("txt", &text);
    Ok(())
}

fn value_stats(context: &mut Context<'_>) -> CommandResult {
    let entry = context.engine.data.lookup_for_debugging(context.session.db, context.arg(2));
    let entry = entry.ok_or(CommandError::NoSuchKey)?;
    if !["hashtable", "skiplist"].contains(&entry.encoding()) {
        let line = "ERR The value stored at the specified key is not represented using an hash table";
        return Err(CommandError::line(line));
    }
    let text = format!("[Value HT]\nbytes: {}\n", entry.memory_bytes());
    context.reply.verbatim("txt", &text);
    Ok(())
}

/// Bytes that DUMP adds to a serialized value: type, version and checksum.
const DUMP_FRAME_BYTES: usize = 11;

fn stringmatch(context: &mut Context<'_>) -> CommandResult {
    const LENGTH_MAX: i64 = 1 << 26;
    let length = context.integer(2)?;
    if !(0..=LENGTH_MAX).contains(&length) {
        return Err(CommandError::OutOfRange);
    }
    let text = vec![b'a'; length as usize];
    context.reply.integer(squall_store::glob_match(context.arg(3), &text).into());
    Ok(())
}

fn populate(context: &mut Context<'_>) -> CommandResult {
    const OUT_OF_RANGE: CommandError =
        CommandError::Line(std::borrow::Cow::Borrowed("ERR value is out of range, must be positive"));
    let count = u64::try_from(context.integer(2).map_err(|_| OUT_OF_RANGE)?).map_err(|_| OUT_OF_RANGE)?;
    let prefix = context.args.get(3).unwrap_or(b"key").to_vec();
    let size = match context.args.len() {
        5 => Some(usize::try_from(context.integer(4)?).map_err(|_| OUT_OF_RANGE)?),
        _ => None,
    };
    let db = context.session.db;
    context.engine.data.propagation.suppress();
    for number in 0..count {
        let key = [&prefix, b":".as_slice(), number.to_string().as_bytes()].concat();
        if context.engine.data.keyspace.db(db).contains(&key) {
            continue;
        }
        let mut value = format!("value:{number}").into_bytes();
        if let Some(size) = size {
            value.resize(size, 0);
        }
        context.engine.data.set_string(db, &key, &value, None);
    }
    context.reply.ok();
    Ok(())
}

fn replicate(context: &mut Context<'_>) -> CommandResult {
    let args: Vec<&[u8]> = context.args.skip(2).iter().collect();
    context.engine.data.propagation.replace_for_replicas(&args);
    context.reply.ok();
    Ok(())
}

fn footprint(args: squall_resp::Args<'_>) -> Option<Footprint> {
    let is_named = |name: &str| args.at(1).eq_ignore_ascii_case(name.as_bytes());
    ["reload", "loadaof", "restart"].into_iter().any(is_named).then_some(Footprint::Snapshot)
}
