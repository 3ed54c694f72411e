//! CONFIG: reads and changes the parameters of a running server.

use std::collections::BTreeMap;

use squall_dataset::DataStats;
use squall_resp::Args;

use super::{ADMIN, ALL_NODES, server};
use crate::config::{Config, Parameter, Property, SetError};
use crate::config_change::config_set_error;
use crate::node_control::ConfigChange;
use crate::shared::changes::set_parameters;
use crate::table::{Argument, Flag, Group};
use crate::{Command, CommandError, CommandResult, Context, Engine};

pub(super) const CONFIG: Command = Command::container("config", SUBCOMMANDS)
    .group(Group::Server)
    .since("2.0.0")
    .summary("Configuration of the running server.");

const SUBCOMMANDS: &[Command] = &[
    server("get", -3, get, ADMIN)
        .since("2.0.0")
        .complexity("O(N) where N is the number of parameters.")
        .summary("Returns the values of the parameters that match patterns.")
        .arguments(&[Argument::string("parameter").multiple()]),
    Command::help().group(Group::Server).since("5.0.0"),
    server("resetstat", 2, resetstat, ADMIN).since("2.0.0").tips(ALL_NODES).summary("Resets the statistics."),
    server("rewrite", 2, rewrite, ADMIN)
        .since("2.8.0")
        .tips(ALL_NODES)
        .summary("Writes the current configuration to the configuration file."),
    server(
        "set",
        -4,
        |context| set_parameters(context, set),
        &[Flag::Admin, Flag::NoScript, Flag::Loading, Flag::Stale, Flag::Secret],
    )
    .since("2.0.0")
    .complexity("O(N) where N is the number of parameters.")
    .tips(ALL_NODES)
    .summary("Sets parameters: all of them or none.")
    .arguments(&[
        Argument::block("data", &[Argument::string("parameter"), Argument::string("value")]).multiple()
    ])
    .secret_finder(is_secret),
];

fn get(context: &mut Context<'_>) -> CommandResult {
    let config = &context.engine.config;
    // An exact name is found in any case. A pattern matches names and aliases.
    let mut found = BTreeMap::new();
    for pattern in context.args.iter().skip(2).map(<[u8]>::to_ascii_lowercase) {
        let candidates = Parameter::by_name(&pattern).map_or(Parameter::all(), std::slice::from_ref);
        for parameter in candidates {
            for name in parameter.aliases.iter().copied().chain([parameter.name]) {
                if squall_store::glob_match(&pattern, name.as_bytes()) {
                    found.entry(name).or_insert_with(|| parameter.show(config));
                }
            }
        }
    }
    if let Some(databases) = found.get_mut("databases").filter(|_| !context.session.frontend.is_direct()) {
        // A standalone server has no `cluster-databases`.
        *databases = config.database_count().to_string();
    }
    context.reply.map(found.len());
    for (name, value) in found {
        context.reply.bulk_str(name);
        context.reply.bulk_str(&value);
    }
    Ok(())
}

fn set(context: &mut Context<'_>) -> CommandResult {
    let args = context.args.skip(2);
    if !args.len().is_multiple_of(2) {
        return Err(CommandError::Arity { command: "config|set".into() });
    }
    let pairs: Vec<(&[u8], &[u8])> =
        (0..args.len()).step_by(2).map(|i| (args.at(i), args.at(i + 1))).collect();
    let Context { engine, session, node, .. } = context;
    if let Some(limit) = exceeded_file_limit(engine, &pairs) {
        let reason = format!("the limit on open files leaves room for {limit} clients");
        return Err(config_set_error(SetError::Refused { name: "maxclients".to_owned(), reason }));
    }
    let may_protected = Config::is_permitted(engine.config.enable_protected_configs, session.is_local());
    let owned = pairs.iter().map(|(name, value)| (name.to_vec(), value.to_vec())).collect();
    let change = ConfigChange { pairs: owned, allows_protected: may_protected };
    let groups = [Parameter::is_tls, Parameter::is_listening, is_appendonly];
    if groups.into_iter().any(|is_in_group| change.includes(is_in_group)) {
        let (wanted, changed) = engine.config.with_all(&pairs, may_protected).map_err(config_set_error)?;
        let reads = change.needs_certificates(&wanted);
        let is_changed = |is_in_group: fn(&[u8]) -> bool| {
            changed.iter().any(|parameter| is_in_group(parameter.name.as_bytes()))
        };
        let starts_aof = wanted.appendonly && is_changed(is_appendonly);
        let changes_listeners = is_changed(Parameter::is_listening);
        if reads && session.deny_blocking {
            let reason = "certificates can't be read within a transaction".to_owned();
            return Err(config_set_error(SetError::Refused { name: change.first_tls_parameter(), reason }));
        }
        if changes_listeners && !session.pending_replies.is_empty() {
            // Replies keep the order of the commands. A command after one that blocks would have to wait for
            // it.
            let reason = "within a transaction it can't follow a command that waits".to_owned();
            return Err(config_set_error(SetError::Refused { name: change.listening_subject(), reason }));
        }
        if reads || changes_listeners || starts_aof && !session.deny_blocking {
            return node.config_set_deferred(engine, session, wanted, change);
        }
    }
    change.apply(engine, *node)?;
    context.reply.ok();
    Ok(())
}

/// The highest possible `maxclients`, if more are asked for. A client without a file would wait for ever, where one too
/// many is refused.
fn exceeded_file_limit(engine: &Engine, pairs: &[(&[u8], &[u8])]) -> Option<u64> {
    let limit = engine.process_info.clients_max;
    let (_, wanted) = pairs.iter().find(|(name, _)| name.eq_ignore_ascii_case(b"maxclients"))?;
    let wanted: u64 = std::str::from_utf8(wanted).ok()?.parse().ok()?;
    (limit > 0 && wanted > limit).then_some(limit)
}

fn is_appendonly(name: &[u8]) -> bool {
    name.eq_ignore_ascii_case(b"appendonly")
}

fn resetstat(context: &mut Context<'_>) -> CommandResult {
    context.engine.stats.reset(context.engine.table);
    context.engine.data.stats = DataStats::default();
    context.engine.latency_monitor.reset_histograms();
    context.reply.ok();
    Ok(())
}

fn rewrite(context: &mut Context<'_>) -> CommandResult {
    if context.engine.config.config_file.is_empty() {
        return Err(CommandError::line("ERR The server is running without a config file"));
    }
    if let Some(users) =
        context.engine.acl.changed_users().filter(|_| context.engine.config.aclfile.is_empty())
    {
        let is_open = context.engine.acl.default_user_needs_no_auth();
        context.engine.configure(|config| {
            config.users = users;
            // ACL SETUSER has taken this password away, and a server refuses a file that has both it and `nopass`.
            if is_open {
                config.requirepass.clear();
            }
        });
    }
    context.node.config_rewrite(context.engine, context.session)
}

/// The value of a sensitive parameter.
fn is_secret(args: Args<'_>, index: usize) -> bool {
    let is_sensitive = |parameter: &Parameter| parameter.properties.has(Property::Sensitive);
    index % 2 == 1 && Parameter::by_name(args.at(index - 1)).is_some_and(is_sensitive)
}
