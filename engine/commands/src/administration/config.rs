//! CONFIG: reads and changes the parameters of a running server.

use std::collections::BTreeMap;
use std::sync::Arc;

use squall_dataset::DataStats;
use squall_resp::Args;

use super::{ADMIN, ALL_NODES, PLAIN, server};
use crate::config::{Config, Parameter, Property, SetError};
use crate::node_control::NodeControl;
use crate::session::Via;
use crate::shared::changes::set_parameters;
use crate::table::{Argument, Command, Flag, Group};
use crate::{CommandError, CommandResult, Context, Engine, command_info};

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
    server("help", 2, command_info::help, PLAIN).since("5.0.0").summary("Describes the subcommands."),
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
    let patterns: Vec<Vec<u8>> = context.args.iter().skip(2).map(<[u8]>::to_ascii_lowercase).collect();
    // An exact name is found in any case. A pattern matches names and aliases.
    let mut found = BTreeMap::new();
    for parameter in Parameter::all() {
        for name in parameter.aliases.iter().copied().chain([parameter.name]) {
            if patterns.iter().any(|pattern| squall_store::glob_match(pattern, name.as_bytes())) {
                found.insert(name, parameter.show(config));
            }
        }
    }
    if let Some(databases) = found.get_mut("databases").filter(|_| context.session.via != Via::Direct) {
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
        let mut wanted = Config::clone(&engine.config);
        let changed = wanted.set_all(&pairs, may_protected).map_err(config_set_error)?;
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
    apply_changes(engine, *node, &pairs, may_protected)?;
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

/// Validated changes of CONFIG SET.
pub struct ConfigChange {
    pairs: Vec<(Vec<u8>, Vec<u8>)>,
    allows_protected: bool,
}

impl ConfigChange {
    /// The first TLS parameter among the changes, for the error message.
    pub fn first_tls_parameter(&self) -> String {
        self.first_matching(Parameter::is_tls).unwrap_or_default()
    }

    /// Whether certificates have to be loaded before the changes apply.
    pub fn needs_certificates(&self, wanted: &Config) -> bool {
        self.includes(Parameter::is_tls) && wanted.uses_tls()
    }

    /// The first changed parameter about ports and addresses.
    fn listening_subject(&self) -> String {
        self.first_matching(Parameter::is_listening).unwrap_or_default()
    }

    /// The error if the server cannot listen on the new ports or addresses.
    pub fn listen_error(&self) -> String {
        let name = self.listening_subject();
        let reason = match name.to_ascii_lowercase().ends_with("bind") {
            true => "Failed to bind to specified addresses.",
            false => "Unable to listen on this port. Check server logs.",
        };
        format!("ERR CONFIG SET failed (possibly related to argument '{name}') - {reason}")
    }

    pub fn includes(&self, is_in_group: fn(&[u8]) -> bool) -> bool {
        self.first_matching(is_in_group).is_some()
    }

    fn first_matching(&self, is_in_group: fn(&[u8]) -> bool) -> Option<String> {
        let found = self.pairs.iter().find(|(name, _)| is_in_group(name));
        found.map(|(name, _)| String::from_utf8_lossy(name).into_owned())
    }

    pub fn apply(&self, engine: &mut Engine, node: &mut dyn NodeControl) -> CommandResult {
        let pairs: Vec<(&[u8], &[u8])> =
            self.pairs.iter().map(|(name, value)| (name.as_slice(), value.as_slice())).collect();
        apply_changes(engine, node, &pairs, self.allows_protected)
    }
}

/// Changes the parameters and applies them to the engine and the node.
pub(crate) fn apply_changes(
    engine: &mut Engine,
    node: &mut dyn NodeControl,
    pairs: &[(&[u8], &[u8])],
    may_protected: bool,
) -> CommandResult {
    let before = Arc::clone(&engine.config);
    let changed =
        engine.configure(|config| config.set_all(pairs, may_protected)).map_err(config_set_error)?;
    engine.limit_tracked_keys();
    if changed.is_empty() {
        return Ok(());
    }
    if before.requirepass != engine.config.requirepass {
        let password = engine.config.requirepass.clone();
        engine.acl.set_default_password(&password);
    }
    node.config_changed(engine, &before);
    Ok(())
}

fn config_set_error(error: SetError) -> CommandError {
    match error {
        SetError::Unknown(name) => {
            CommandError::line(format!("ERR Unknown option or number of arguments for CONFIG SET - '{name}'"))
        }
        SetError::Refused { name, reason } => CommandError::line(format!(
            "ERR CONFIG SET failed (possibly related to argument '{name}') - {reason}"
        )),
    }
}

fn resetstat(context: &mut Context<'_>) -> CommandResult {
    context.engine.stats.reset();
    context.engine.data.stats = DataStats::default();
    context.engine.latency_monitor.reset_histograms();
    context.reply.ok();
    Ok(())
}

fn rewrite(context: &mut Context<'_>) -> CommandResult {
    if context.engine.config.config_file.is_empty() {
        return Err(CommandError::line("ERR The server is running without a config file"));
    }
    context.engine.sync_config_users();
    context.node.config_rewrite(context.engine, context.session)
}

/// The value of a sensitive parameter.
fn is_secret(args: Args<'_>, index: usize) -> bool {
    let is_sensitive = |parameter: &Parameter| parameter.properties.has(Property::Sensitive);
    index % 2 == 1 && Parameter::by_name(args.at(index - 1)).is_some_and(is_sensitive)
}
