//! BLESS: keys that are never evicted. A key stays blessed when its value is replaced or it is renamed, until it is
//! deleted or expires.

use squall_core_commands::scan::{Page, parse_cursor};
use squall_dataset::table::DataHandler;
use squall_dataset::table::common::*;

use crate::config::EventClass;
use crate::table::{Argument, Category, Flag, Footprint, Group, KeyFlag, KeySpec};
use crate::{Command, CommandError, CommandResult, DataContext};

const NO_EVICT: &str = "NO-EVICT";
const SCAN_COUNT: usize = 1024;

const PROTECTION: Argument = Argument::pure_token("no-evict", NO_EVICT);
const CHANGED_KEY: &[KeySpec] = &[KeySpec::one(2, &[KeyFlag::Rw, KeyFlag::Update])];

const fn subcommand(name: &'static str, arity: i32, handler: DataHandler) -> Command {
    Command::on_data(name, arity, handler)
        .group(Group::Generic)
        .since("8.12.0")
        .complexity("O(log(N)) with N the blessed keys")
}

pub const COMMANDS: &[Command] = &[Command::container(
    "bless",
    &[
        subcommand("clear", 4, clear)
            .footprint(Footprint::Retention)
            .flags(&[Flag::Fast, Flag::Write])
            .keys(CHANGED_KEY)
            .acl(&[Category::Dangerous])
            .summary("Lets a key be evicted again.")
            .arguments(&[KEY, PROTECTION]),
        subcommand("get", 3, get)
            .flags(&[Flag::Fast])
            .keys(&[KeySpec::one(2, &[KeyFlag::Ro])])
            .acl(&[Category::Keyspace])
            .summary("Returns what a key is protected from.")
            .arguments(&[KEY]),
        Command::help().group(Group::Generic).since("8.12.0"),
        subcommand("scan", -4, scan)
            .acl(&[Category::Keyspace])
            .tips(&["nondeterministic_output", "request_policy:special", "response_policy:special"])
            .summary("Iterates over the keys that are never evicted.")
            .arguments(&[
                Argument::integer("cursor"),
                PROTECTION,
                Argument::integer("count").token("COUNT").optional(),
            ]),
        subcommand("set", 4, set)
            .footprint(Footprint::Retention)
            .flags(&[Flag::DenyOom, Flag::Fast, Flag::Write])
            .keys(CHANGED_KEY)
            .acl(&[Category::Dangerous])
            .summary("Keeps a key from being evicted.")
            .arguments(&[KEY, PROTECTION]),
    ],
)
.group(Group::Generic)
.since("8.12.0")
.summary("Keys that are never evicted.")];

fn set(context: &mut DataContext<'_>) -> CommandResult {
    change(context, true, "bless")
}

fn clear(context: &mut DataContext<'_>) -> CommandResult {
    change(context, false, "unbless")
}

fn change(context: &mut DataContext<'_>, is_blessed: bool, event: &'static str) -> CommandResult {
    check_protection(context.arg(3))?;
    let (db, key) = (context.db, context.arg(2));
    let has_changed =
        context.data.lookup_write(db, key).ok_or(CommandError::NoSuchKey)?.set_blessed(is_blessed);
    context.data.record_write(db, key, u64::from(has_changed), EventClass::Generic, event);
    context.reply.integer(i64::from(has_changed));
    Ok(())
}

fn get(context: &mut DataContext<'_>) -> CommandResult {
    let entry =
        context.data.lookup_no_touch(context.db, context.args.at(2)).ok_or(CommandError::NoSuchKey)?;
    context.reply.array(usize::from(entry.is_blessed()));
    if entry.is_blessed() {
        context.reply.bulk_str(NO_EVICT);
    }
    Ok(())
}

fn scan(context: &mut DataContext<'_>) -> CommandResult {
    let cursor = parse_cursor(context.arg(2))?;
    check_protection(context.arg(3))?;
    let count = match context.args.len() {
        4 => Some(SCAN_COUNT),
        6 if context.arg(4).eq_ignore_ascii_case(b"COUNT") => usize::try_from(context.integer(5)?).ok(),
        _ => None,
    };
    let count = count.filter(|count| *count > 0).ok_or(CommandError::Syntax)?;
    let (database, now) = (context.data.keyspace.db(context.db), context.data.now.unix_ms());
    let (mut keys, next) = database.scan_blessed(cursor, count);
    keys.retain(|key| {
        !context.data.is_in_hidden_slot(context.db, key)
            && database.lookup(key).is_some_and(|entry| !entry.is_expired(now))
    });
    let mut found = Page::default();
    keys.iter().for_each(|key| found.push(key));
    found.reply(&mut context.reply, next);
    Ok(())
}

fn check_protection(arg: &[u8]) -> CommandResult {
    if arg.eq_ignore_ascii_case(NO_EVICT.as_bytes()) { Ok(()) } else { Err(CommandError::Syntax) }
}
