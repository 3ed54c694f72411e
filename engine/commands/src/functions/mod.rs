//! The family of functions: libraries of Lua functions that are part of the dataset. They are saved and
//! replicated as code.
//!
//! `manage`: FUNCTION LOAD, DELETE, FLUSH, DUMP and RESTORE; `listing`: LIST and STATS; this file: FCALL.

mod listing;
mod manage;

use crate::scripts::{self, ARGUMENTS_TAIL, ScriptSpec, keys_len, runs, runs_read_only};
use crate::shared::changes::{change_libraries, load_libraries};
use crate::state::scripts::channel::VmKind;
use crate::table::{Argument, Category, Flag, Footprint, Group, Operands};
use crate::{Command, CommandError, CommandResult, Context};

const FUNCTION: &[Argument] =
    &[Argument::string("function"), ARGUMENTS_TAIL[0], ARGUMENTS_TAIL[1], ARGUMENTS_TAIL[2]];

pub const COMMANDS: &[Command] = &[
    runs("fcall", fcall)
        .since("7.0.0")
        .summary("Calls a function.")
        .arguments(FUNCTION)
        .operands(Operands::Function),
    runs_read_only("fcall_ro", fcall)
        .since("7.0.0")
        .summary("Calls a read-only function.")
        .arguments(FUNCTION),
    Command::container("function", SUBCOMMANDS)
        .group(Group::Scripting)
        .since("7.0.0")
        .summary("Libraries of functions."),
];

const fn function(name: &'static str, arity: i32, handler: crate::context::ServerHandler) -> Command {
    Command::new(name, arity, handler)
        .group(Group::Scripting)
        .flags(&[Flag::NoScript])
        .acl(&[Category::Scripting])
        .since("7.0.0")
}

const WRITE: &[Flag] = &[Flag::NoScript, Flag::Write];
const WRITE_DENY_OOM: &[Flag] = &[Flag::NoScript, Flag::Write, Flag::DenyOom];
const ALL_SHARDS: &[&str] = &["request_policy:all_shards", "response_policy:all_succeeded"];

const SUBCOMMANDS: &[Command] = &[
    function("delete", 3, |context| change_libraries(context, manage::delete))
        .flags(WRITE)
        .tips(ALL_SHARDS)
        .summary("Deletes a library and its functions.")
        .arguments(&[Argument::string("library-name")]),
    function("dump", 2, manage::dump)
        .complexity("O(N) where N is the number of functions.")
        .summary("Returns all libraries in serialised form."),
    function("flush", -2, |context| change_libraries(context, manage::flush))
        .footprint(Footprint::FlushLibraries)
        .flags(WRITE)
        .complexity("O(N) where N is the number of functions.")
        .tips(ALL_SHARDS)
        .summary("Deletes all libraries.")
        .arguments(&[Argument::one_of(
            "flush-type",
            &[Argument::keyword("ASYNC"), Argument::keyword("SYNC")],
        )
        .optional()]),
    Command::help().group(Group::Scripting).acl(&[Category::Scripting]).since("7.0.0"),
    function("kill", 2, kill)
        .flags(&[Flag::NoScript, Flag::AllowBusy])
        .tips(&["request_policy:all_shards", "response_policy:one_succeeded"])
        .summary("Stops the running function, if it has not written."),
    function("list", -2, listing::list)
        .complexity("O(N) where N is the number of functions.")
        .tips(&["nondeterministic_output_order"])
        .summary("Returns the libraries and their functions.")
        .arguments(&[
            Argument::string("library-name-pattern").token("LIBRARYNAME").optional(),
            Argument::keyword("WITHCODE").optional(),
        ]),
    function("load", -3, |context| load_libraries(context, manage::load))
        .flags(WRITE_DENY_OOM)
        .complexity("O(1), on top of what loading the code takes.")
        .tips(ALL_SHARDS)
        .summary("Creates a library.")
        .arguments(&[Argument::keyword("REPLACE").optional(), Argument::string("function-code")]),
    function("restore", -3, |context| load_libraries(context, manage::restore))
        .flags(WRITE_DENY_OOM)
        .complexity("O(N) where N is the number of functions.")
        .tips(ALL_SHARDS)
        .summary("Creates libraries from their serialised form.")
        .arguments(&[
            Argument::string("serialized-value"),
            Argument::one_of(
                "policy",
                &[Argument::keyword("FLUSH"), Argument::keyword("APPEND"), Argument::keyword("REPLACE")],
            )
            .optional(),
        ]),
    function("stats", 2, listing::stats)
        .flags(&[Flag::NoScript, Flag::AllowBusy])
        .tips(&["nondeterministic_output", "request_policy:all_shards", "response_policy:special"])
        .summary("Returns the running function, and the number of libraries and functions."),
];

fn fcall(context: &mut Context<'_>) -> CommandResult {
    let read_only = context.arg(0).to_ascii_lowercase().ends_with(b"_ro");
    let name = context.arg(1);
    let function = context.engine.scripts.libraries.function(name);
    let function = function.ok_or(CommandError::line("ERR Function not found"))?;
    let (callback, declared) = (function.callback.clone(), function.flags);
    let keys = keys_len(context, "ERR Bad number of keys provided")?;
    let flags = declared.check(context.engine, context.session, read_only)?;
    let spec = ScriptSpec { vm_kind: VmKind::Functions, name: String::from_utf8_lossy(name).into(), flags };
    spec.run(context, callback, keys)
}

fn kill(context: &mut Context<'_>) -> CommandResult {
    scripts::kill_running(context, VmKind::Functions, "ERR Script killed by user with FUNCTION KILL.")
}
