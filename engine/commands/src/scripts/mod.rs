//! The scripting family: `eval` has EVAL, its variants and SCRIPT, and `execution` runs scripts and functions.
//!
//! Scripts are not propagated to replicas or the append-only file. The commands that changed something are,
//! as one group. Specified by Redis's documentation of its Lua API; the tests compare with a running Redis.

mod eval;
mod execution;

use squall_resp::Args;

use crate::shared::changes::{flush_scripts, load_script};
pub use crate::state::scripts::ScriptDigest;
use crate::table::{Argument, Category, Flag, FoundKey, Group, KeyFlag, KeyFlags, KeySpec, Operands};
use crate::{Command, Context};

pub(crate) use eval::kill_running;
pub(crate) use execution::ScriptSpec;

const SCRIPTING: &[Category] = &[Category::Scripting];
const RUN: &[Flag] = &[Flag::NoScript, Flag::Stale, Flag::SkipMonitor, Flag::NoMandatoryKeys];
const RUN_READ_ONLY: &[Flag] =
    &[Flag::NoScript, Flag::Stale, Flag::SkipMonitor, Flag::ReadOnly, Flag::NoMandatoryKeys];
const WRITTEN_KEYS: &[KeySpec] = &[KeySpec::keynum(2, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Update])
    .notes("The script may do anything to them.")];
const READ_KEYS: &[KeySpec] = &[KeySpec::keynum(2, &[KeyFlag::Ro, KeyFlag::Access])];

pub(crate) const fn runs(name: &'static str, handler: crate::context::ServerHandler) -> Command {
    Command::new(name, -3, handler)
        .group(Group::Scripting)
        .flags(RUN)
        .acl(SCRIPTING)
        .keys(WRITTEN_KEYS)
        .key_finder(keys_for_writing)
        .complexity("Depends on what is executed.")
}

pub(crate) const fn runs_read_only(name: &'static str, handler: crate::context::ServerHandler) -> Command {
    Command::new(name, -3, handler)
        .group(Group::Scripting)
        .flags(RUN_READ_ONLY)
        .acl(SCRIPTING)
        .keys(READ_KEYS)
        .key_finder(keys_for_reading)
        .complexity("Depends on what is executed.")
}

pub(crate) const ARGUMENTS_TAIL: [Argument; 3] = [
    Argument::integer("numkeys"),
    Argument::key("key", 0).optional().multiple(),
    Argument::string("arg").optional().multiple(),
];

const BY_TEXT: &[Argument] =
    &[Argument::string("script"), ARGUMENTS_TAIL[0], ARGUMENTS_TAIL[1], ARGUMENTS_TAIL[2]];
const BY_DIGEST: &[Argument] =
    &[Argument::string("sha1"), ARGUMENTS_TAIL[0], ARGUMENTS_TAIL[1], ARGUMENTS_TAIL[2]];

pub const COMMANDS: &[Command] = &[
    runs("eval", eval::eval)
        .since("2.6.0")
        .summary("Executes a script.")
        .arguments(BY_TEXT)
        .operands(Operands::Script),
    runs_read_only("eval_ro", eval::eval)
        .since("7.0.0")
        .summary("Executes a read-only script.")
        .arguments(BY_TEXT),
    runs("evalsha", eval::evalsha)
        .since("2.6.0")
        .summary("Executes a cached script by its SHA-1 digest.")
        .arguments(BY_DIGEST)
        .operands(Operands::ScriptDigest),
    runs_read_only("evalsha_ro", eval::evalsha)
        .since("7.0.0")
        .summary("Executes a cached read-only script by its SHA-1 digest.")
        .arguments(BY_DIGEST),
    Command::container("script", SUBCOMMANDS)
        .group(Group::Scripting)
        .since("2.6.0")
        .summary("The script cache."),
];

const fn script(name: &'static str, arity: i32, handler: crate::context::ServerHandler) -> Command {
    Command::new(name, arity, handler).group(Group::Scripting).flags(&[Flag::NoScript]).acl(SCRIPTING)
}

const FLUSH_MODE: &[Argument] =
    &[Argument::one_of("flush-type", &[Argument::keyword("ASYNC"), Argument::keyword("SYNC")])
        .since("6.2.0")
        .optional()];
const DEBUG_MODE: &[Argument] = &[Argument::one_of(
    "mode",
    &[Argument::keyword("YES"), Argument::keyword("SYNC"), Argument::keyword("NO")],
)];
const ALL_NODES: &[&str] = &["request_policy:all_nodes", "response_policy:all_succeeded"];

const SUBCOMMANDS: &[Command] = &[
    script("debug", 3, eval::debug)
        .since("3.2.0")
        .summary("Sets the debug mode for the scripts of this connection.")
        .arguments(DEBUG_MODE),
    script("exists", -3, eval::exists)
        .since("2.6.0")
        .complexity("O(N) where N is the number of digests.")
        .tips(&["request_policy:all_shards", "response_policy:agg_logical_and"])
        .summary("Returns whether scripts are in the cache.")
        .arguments(&[Argument::string("sha1").multiple()]),
    script("flush", -2, |context| flush_scripts(context, eval::flush))
        .since("2.6.0")
        .complexity("O(N) where N is the number of scripts.")
        .tips(ALL_NODES)
        .history(&[("6.2.0", "Added the `ASYNC` and `SYNC` flushing mode modifiers.")])
        .summary("Removes all scripts from the cache.")
        .arguments(FLUSH_MODE),
    Command::help().group(Group::Scripting).acl(SCRIPTING).since("5.0.0"),
    script("kill", 2, eval::kill)
        .flags(&[Flag::NoScript, Flag::AllowBusy])
        .since("2.6.0")
        .tips(&["request_policy:all_shards", "response_policy:one_succeeded"])
        .summary("Stops the running script, if it has not written."),
    script("load", 3, |context| load_script(context, eval::load))
        .flags(&[Flag::NoScript, Flag::Stale])
        .since("2.6.0")
        .complexity("O(N) where N is the length of the script.")
        .tips(ALL_NODES)
        .summary("Adds a script to the cache.")
        .arguments(&[Argument::string("script")]),
    script("show", 3, eval::show)
        .flags(&[Flag::NoScript, Flag::Stale])
        .since("8.0.0")
        .summary("Returns the text of a cached script.")
        .arguments(&[Argument::string("sha1")]),
];

/// Parses the number of keys and checks that the request has this many.
pub(crate) fn keys_len(
    context: &Context<'_>,
    not_a_number: &'static str,
) -> Result<usize, crate::CommandError> {
    let count = squall_store::parse_i64(context.arg(2)).ok_or(crate::CommandError::line(not_a_number))?;
    if count < 0 {
        return Err(crate::CommandError::line("ERR Number of keys can't be negative"));
    }
    let count = usize::try_from(count).unwrap_or(usize::MAX);
    if count > context.args.len() - 3 {
        return Err(crate::CommandError::line("ERR Number of keys can't be greater than number of args"));
    }
    Ok(count)
}

fn keys_for_writing(args: Args<'_>) -> Option<Vec<FoundKey>> {
    keys(args, KeyFlags::of(&[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Update]))
}

fn keys_for_reading(args: Args<'_>) -> Option<Vec<FoundKey>> {
    keys(args, KeyFlags::of(&[KeyFlag::Ro, KeyFlag::Access]))
}

/// The keys in `script numkeys key ...`.
fn keys(args: Args<'_>, flags: KeyFlags) -> Option<Vec<FoundKey>> {
    let count = args.get(2).and_then(squall_store::parse_i64)?;
    let count = usize::try_from(count).ok().filter(|&count| count <= args.len() - 3)?;
    Some((3..3 + count).map(|index| FoundKey { index, flags }).collect())
}
