//! Collects the commands of all families into one table. No other file depends on every family.

use std::sync::LazyLock;

use squall_clock::Now;
use squall_dataset::table::Command as DataCommand;

use crate::config::{CommandChecks, ConfigReader};
use crate::context::ServerHandler;
use crate::state::acl::Acl;
use crate::table::{CommandSpec, CommandTable};
use crate::{Command, Config, Engine};

/// The commands of all families. A new family must be added here.
fn all_commands(handlers: &mut Vec<ServerHandler>) -> Vec<CommandSpec> {
    let mut number = |handler| {
        handlers.push(handler);
        handlers.len() - 1
    };
    let mut on_server =
        |family: &[Command]| Vec::from_iter(family.iter().map(|it| it.map_handlers(&mut number)));
    let on_data = |family: &[DataCommand]| {
        family.iter().map(|it| it.map_handlers(&mut |never| match never {})).collect()
    };
    [
        on_server(crate::administration::COMMANDS),
        on_data(squall_module_commands::arrays::COMMANDS),
        on_data(squall_core_commands::bitmaps::COMMANDS),
        on_server(crate::bless::COMMANDS),
        on_data(squall_core_commands::blocking::COMMANDS),
        on_server(crate::command_info::COMMANDS),
        on_server(crate::cluster::COMMANDS),
        on_server(crate::connection::COMMANDS),
        on_server(crate::functions::COMMANDS),
        on_server(crate::generic::COMMANDS),
        on_data(squall_core_commands::geo::COMMANDS),
        on_server(crate::group::COMMANDS),
        on_server(crate::hash_import::COMMANDS),
        on_data(squall_core_commands::hashes::COMMANDS),
        on_data(squall_core_commands::hyperloglog::COMMANDS),
        on_data(squall_module_commands::json::COMMANDS),
        on_data(squall_core_commands::lists::COMMANDS),
        on_server(crate::memcached::COMMANDS),
        on_data(squall_module_commands::probabilistic::COMMANDS),
        on_server(crate::proxy::COMMANDS),
        on_server(crate::pubsub::COMMANDS),
        on_server(crate::readers::COMMANDS),
        on_server(crate::scripts::COMMANDS),
        on_server(crate::search::COMMANDS),
        on_data(squall_core_commands::sets::COMMANDS),
        on_server(crate::shared::COMMANDS),
        on_server(crate::sites::COMMANDS),
        on_data(squall_core_commands::sorted_sets::COMMANDS),
        on_data(squall_core_commands::streams::COMMANDS),
        on_data(squall_core_commands::strings::COMMANDS),
        on_data(squall_module_commands::time_series::COMMANDS),
        on_server(crate::time_series::COMMANDS),
        on_server(crate::transactions::COMMANDS),
        on_data(squall_module_commands::vector_sets::COMMANDS),
    ]
    .concat()
}

static REGISTRY: LazyLock<(CommandTable, Vec<ServerHandler>)> = LazyLock::new(|| {
    let mut handlers = Vec::new();
    (CommandTable::build(all_commands(&mut handlers).leak()), handlers)
});

impl Engine {
    /// Creates a server without keys. All randomness derives from `seed`.
    pub fn new(config: Config, seed: [u8; 32], now: Now) -> Engine {
        let mut engine = Engine::with_commands(&REGISTRY, config, seed, now);
        if engine.config.shard.is_some() {
            crate::shards::wrap_handlers(&mut engine);
        }
        engine
    }
}

impl CommandTable {
    /// The table of all commands, shared by all nodes of a process.
    pub fn shared() -> &'static CommandTable {
        &REGISTRY.0
    }
}

/// Reads configurations, and checks the lines that name commands.
pub const CONFIG_READER: ConfigReader = ConfigReader {
    commands: Some(CommandChecks {
        is_command: |name| CommandTable::shared().command(name.as_bytes()).is_some(),
        check_users: |config| Acl::from_config(CommandTable::shared(), config).map(drop),
    }),
};
