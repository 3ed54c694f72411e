//! The server family of commands, for operators, tools and other servers.

pub mod command_log;
pub mod config;
mod debug;
mod debug_protocol;
pub mod health;
pub mod hot_keys;
pub mod info;
mod info_fields;
pub mod info_memory;
pub(crate) mod info_stats;
pub mod latency;
mod lolwut;
mod memory;
mod persistence;
mod replication;

use crate::context::ServerHandler;
use crate::table::{Argument, Flag, Group};
use crate::{Command, CommandError, CommandResult, Context, modules, monitor};

const MODULES: &[Flag] = &[Flag::Admin, Flag::NoAsyncLoading, Flag::NoScript];
const ADMIN: &[Flag] = &[Flag::Admin, Flag::NoScript, Flag::Loading, Flag::Stale];
/// A probe needs no password, and gets an answer in every state.
const READY: &[Flag] =
    &[Flag::NoAuth, Flag::NoScript, Flag::Loading, Flag::Stale, Flag::AllowBusy, Flag::Fast];
const ALL_NODES: &[&str] = &["request_policy:all_nodes", "response_policy:all_succeeded"];

const fn server(name: &'static str, arity: i32, handler: ServerHandler, flags: &[Flag]) -> Command {
    Command::new(name, arity, handler).group(Group::Server).flags(flags)
}

pub const COMMANDS: &[Command] = &[
    crate::acl::ACL,
    config::CONFIG,
    debug::DEBUG,
    hot_keys::HOTKEYS,
    info::INFO,
    latency::LATENCY,
    lolwut::LOLWUT,
    memory::MEMORY,
    Command::container("module", &[])
        .group(Group::Server)
        .since("4.0.0")
        .summary("Describes the modules that are a part of the server. Others cannot be loaded.")
        .subcommands(&[
            Command::help().group(Group::Server).since("5.0.0"),
            server("list", 2, module_list, &[Flag::Admin, Flag::NoScript])
                .since("4.0.0")
                .complexity("O(N) where N is the number of modules.")
                .tips(&["nondeterministic_output_order"])
                .summary("Returns the loaded modules."),
            server("load", -3, module_load, MODULES)
                .since("4.0.0")
                .summary("Returns an error: modules are not supported.")
                .arguments(&[Argument::string("path"), Argument::string("arg").optional().multiple()]),
            server("loadex", -3, module_load, MODULES)
                .since("7.0.0")
                .summary("Returns an error: modules are not supported.")
                .arguments(&[Argument::string("path")]),
            server("unload", 3, module_unload, MODULES)
                .since("4.0.0")
                .summary("Returns an error: modules are not supported.")
                .arguments(&[Argument::string("name")]),
        ]),
    server("monitor", 1, monitor::monitor, ADMIN).summary("Shows all commands as the server executes them."),
    server("ready", 1, health::ready, READY)
        .since("8.10.0")
        .summary("Returns OK if the server serves clients and, as a replica, could take over."),
    persistence::BACKUP,
    persistence::SAVE,
    persistence::BGSAVE,
    persistence::BGREWRITEAOF,
    persistence::LASTSAVE,
    persistence::SHUTDOWN,
    replication::REPLICAOF,
    replication::SLAVEOF,
    replication::FAILOVER,
    replication::ROLE,
    replication::REPLCONF,
    replication::PSYNC,
    replication::SYNC,
    replication::WAIT,
    replication::WAITAOF,
    command_log::SLOWLOG,
    command_log::COMMANDLOG,
    server("time", 1, time, &[Flag::Loading, Flag::Stale, Flag::Fast])
        .since("2.6.0")
        .tips(&["nondeterministic_output"])
        .summary("Returns the server's time: Unix seconds, and microseconds.")
        .with_flag(Flag::ReadsClock),
];

fn module_list(context: &mut Context<'_>) -> CommandResult {
    modules::reply_modules(&mut context.reply);
    Ok(())
}

fn module_load(context: &mut Context<'_>) -> CommandResult {
    let error = module_error(context, "ERR Error loading the extension. Please check the server logs.");
    Err(CommandError::line(error))
}

fn module_unload(context: &mut Context<'_>) -> CommandResult {
    let error = module_error(context, "ERR Error unloading module: no such module with that name");
    Err(CommandError::line(error))
}

/// The error of a MODULE subcommand: `error`, or that `enable-module-command` disables the command.
fn module_error(context: &Context<'_>, error: &'static str) -> &'static str {
    const NOT_ALLOWED: &str = "ERR MODULE command not allowed. If the enable-module-command option is set to \
        \"local\", you can run it from a local connection, otherwise you need to set this option in the \
        configuration file, and then restart the server.";
    match context.engine.config.enable_module_command {
        crate::config::Protection::No => NOT_ALLOWED,
        _ => error,
    }
}

fn time(context: &mut Context<'_>) -> CommandResult {
    let us = context.engine.data.now.unix_us;
    context.reply.array(2);
    context.reply.bulk_str(&(us / 1_000_000).to_string());
    context.reply.bulk_str(&(us % 1_000_000).to_string());
    Ok(())
}

/// The optional argument `[count]`, for COMMAND DOCS.
const COUNT: Argument = Argument::integer("count").optional();
