//! What this server says of modules: those whose commands it has, as Redis 8 names them. Clients decide by it which
//! commands they use.

use std::fmt::Write as _;

use squall_resp::Reply;

use crate::table::{CommandSpec, Group};

/// A module of Redis, with the version of Redis 8.10.
struct Module {
    name: &'static str,
    version: i64,
    /// How the names of its commands begin.
    prefixes: &'static [&'static str],
    options: &'static str,
}

const MODULES: &[Module] = &[
    Module { name: "ReJSON", version: 81_000, prefixes: &["json."], options: "handle-io-errors" },
    Module { name: "search", version: 81_000, prefixes: &["ft."], options: "handle-io-errors" },
    Module {
        name: "timeseries",
        version: 81_000,
        prefixes: &["ts.", "timeseries."],
        options: "handle-io-errors",
    },
    Module {
        name: "bf",
        version: 81_000,
        prefixes: &["bf.", "cf.", "cms.", "topk.", "tdigest."],
        options: "handle-io-errors",
    },
    Module { name: "vectorset", version: 1, prefixes: &["v"], options: "" },
];

/// The reply to MODULE LIST, which HELLO contains.
pub fn reply_modules(reply: &mut Reply<'_>) {
    reply.array(MODULES.len());
    for module in MODULES {
        reply.map(4);
        reply.bulk_str("name");
        reply.bulk_str(module.name);
        reply.bulk_str("ver");
        reply.integer(module.version);
        // They are a part of the server.
        reply.bulk_str("path");
        reply.bulk_str("");
        reply.bulk_str("args");
        reply.array(0);
    }
}

/// The section of INFO.
pub(super) fn modules_section(text: &mut String) {
    for Module { name, version, options, .. } in MODULES {
        let _ = write!(
            text,
            "module:name={name},ver={version},api=1,filters=0,usedby=[],using=[],options=[{options}]\r\n"
        );
    }
}

/// Whether a command belongs to the module with this name.
pub fn is_of_module(command: &CommandSpec, name: &[u8]) -> bool {
    let module = MODULES.iter().find(|module| module.name.as_bytes() == name);
    let prefixes = module.map_or(&[][..], |module| module.prefixes);
    command.group == Group::Module && prefixes.iter().any(|prefix| command.name.starts_with(prefix))
}
