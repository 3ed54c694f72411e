//! Says what a command does, and which of its words are keys, by the server's command table.

use squall_commands::Flag;
use squall_commands::table::{CommandLookup, CommandTable, Row};
use squall_resp::Args;

/// What the server's command table says about a command.
#[derive(Clone, Debug, Default)]
pub struct Definition {
    /// In lower case, with its subcommand: `get`, `script|load`. Empty if the command is unknown.
    pub name: &'static str,
    pub access: Access,
    pub may_block: bool,
    /// The positions of its keys among its words.
    pub keys: Vec<usize>,
}

/// How a command uses the server's keys and channels.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Access {
    Read,
    Write,
    /// It may read and write, also keys that it does not name.
    Script,
    Publish,
    Subscribe,
    /// The other commands of Pub/Sub, which end subscriptions or count them.
    OtherPubSub,
    /// It touches no data itself, but a replay needs it: MULTI, WATCH, SCRIPT LOAD and the like.
    Support,
    /// A greeting, PING, INFO and the like.
    #[default]
    None,
}

impl Access {
    pub fn is_pubsub(self) -> bool {
        matches!(self, Access::Publish | Access::Subscribe | Access::OtherPubSub)
    }

    pub fn uses_keys_or_channels(self) -> bool {
        !matches!(self, Access::Support | Access::None)
    }
}

/// Classifies a command by the server's command table.
pub fn define(args: Args<'_>) -> Definition {
    match CommandTable::shared().find(args) {
        CommandLookup::Row(row) => definition_of(row, args),
        _ => Definition::default(),
    }
}

pub(super) fn definition_of(row: &'static Row, args: Args<'_>) -> Definition {
    let has = |flag| row.command.flags.has(flag);
    let name = row.full_name.as_str();
    let access = match name {
        "eval" | "evalsha" | "fcall" => Access::Script,
        "publish" | "spublish" => Access::Publish,
        "subscribe" | "psubscribe" | "ssubscribe" => Access::Subscribe,
        "multi" | "exec" | "discard" | "watch" | "unwatch" | "script|load" => Access::Support,
        _ if has(Flag::PubSub) => Access::OtherPubSub,
        _ if has(Flag::Write) => Access::Write,
        _ if has(Flag::ReadOnly) => Access::Read,
        _ => Access::None,
    };
    let keys = if row.command.accepts(args.len()) { row.command.find_keys(args) } else { None };
    let keys = keys.unwrap_or_default().iter().map(|key| key.index).collect();
    Definition { name, access, may_block: has(Flag::Blocking), keys }
}
