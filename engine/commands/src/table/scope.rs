//! Which shards of a server a command concerns, where its [`Placement`] in a cluster does not tell.

use squall_resp::Args;

use super::{Merge, Placement, Row};
use crate::config::{Parameter, Shard};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Scope {
    /// The client's own shard. Its handler asks the others where that is needed.
    Own,
    /// The first shard, which has the server's ports and files, and puts changes of settings in order.
    First,
    /// Each shard, however long that takes.
    Each(Merge),
    /// The owner of the key behind the subcommand.
    Key,
    Unsupported,
}

impl Scope {
    pub fn of(row: &Row, args: Args<'_>, shard: Shard) -> Option<Scope> {
        let is_of_one_server = |name| Parameter::by_name(name).is_some_and(Parameter::is_of_one_server);
        Some(match row.full_name.as_str() {
            _ if row.command.name == "help" => return None,
            "info" | "memory|stats" => Scope::Own,
            name if name.starts_with("latency|") => Scope::Own,
            "memory|doctor" | "memory|malloc-stats" => Scope::First,
            "config|set" if args.iter().skip(2).step_by(2).all(is_of_one_server) => Scope::First,
            _ if !shard.has_fixed_slots => return None,
            "config|set" | "config|rewrite" | "ft.config" => Scope::First,
            "acl|setuser" | "acl|deluser" | "acl|load" | "acl|save" => Scope::First,
            "function|load" | "function|delete" | "function|flush" | "function|restore" => Scope::First,
            // Each shard has all subscriptions.
            "publish" | "pubsub|channels" | "pubsub|numsub" | "pubsub|numpat" => Scope::Own,
            "client|pause" | "client|unpause" | "config|resetstat" => Scope::Own,
            "function|stats" => Scope::Each(Merge::Longest),
            "debug" => Scope::of_debug(args),
            "swapdb" | "failover" | "bless|scan" => Scope::Unsupported,
            name if name.starts_with("hotkeys|") || name.starts_with("shared|") => Scope::Unsupported,
            _ => match row.placement {
                Placement::Primaries(merge) => Scope::Each(merge),
                _ => return None,
            },
        })
    }

    fn of_debug(args: Args<'_>) -> Scope {
        match (args.at(1).to_ascii_lowercase().as_slice(), args.len()) {
            (b"digest", _) => Scope::Each(Merge::Xor),
            (b"reload" | b"loadaof" | b"populate" | b"sleep" | b"change-repl-id", _)
            | (b"set-active-expire" | b"set-disable-deny-scripts", _) => Scope::Each(Merge::First),
            (b"object" | b"htstats-key", 3..) | (b"digest-value", 3) => Scope::Key,
            (b"htstats", _) | (b"digest-value", 4..) => Scope::Unsupported,
            (b"config-rewrite-force-all", _) => Scope::First,
            _ => Scope::Own,
        }
    }
}

impl Row {
    /// The error of a server with several shards. `place` is empty, or such as " in a script".
    pub fn unsupported_with_shards(&self, place: &str) -> crate::CommandError {
        let name = &self.full_name;
        crate::CommandError::line(format!("ERR '{name}' is not supported{place} with 'shards' above 1"))
    }
}
