//! Which shards of a server a command concerns, where its placement in a cluster does not tell.

use squall_resp::Args;

use super::Row;
use crate::config::Parameter;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Scope {
    /// The client's own shard. Its handler asks the others where that is needed.
    Own,
    /// The first shard, which has the server's ports and files, and puts changes of settings in order.
    First,
}

impl Scope {
    pub fn of(row: &Row, args: Args<'_>) -> Option<Scope> {
        let is_of_one_server = |name| Parameter::by_name(name).is_some_and(Parameter::is_of_one_server);
        Some(match row.full_name.as_str() {
            _ if row.command.name == "help" => return None,
            "info" | "memory|stats" => Scope::Own,
            name if name.starts_with("latency|") => Scope::Own,
            "memory|doctor" | "memory|malloc-stats" => Scope::First,
            "config|set" if args.iter().skip(2).step_by(2).all(is_of_one_server) => Scope::First,
            _ => return None,
        })
    }
}

impl Row {
    /// The error of a server with several shards. `place` is empty, or such as " in a script".
    pub fn unsupported_with_shards(&self, place: &str) -> crate::CommandError {
        let name = &self.full_name;
        crate::CommandError::line(format!("ERR '{name}' is not supported{place} with 'shards' above 1"))
    }
}
