//! The commands and subcommands of a sentinel, with their ACL categories and their numbers of arguments.
//!
//! A request is executed only if it has a row here, so no command can escape a rule such as `-@dangerous`.

use self::Category::{Admin, Connection, Dangerous, Fast, PubSub, Slow};

/// An ACL category that has commands at a sentinel.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Category {
    Admin,
    Connection,
    Dangerous,
    Fast,
    PubSub,
    Slow,
}

impl Category {
    /// Returns `None` for any other name, such as `keyspace`.
    pub fn named(name: &str) -> Option<Category> {
        match name {
            "admin" => Some(Admin),
            "connection" => Some(Connection),
            "dangerous" => Some(Dangerous),
            "fast" => Some(Fast),
            "pubsub" => Some(PubSub),
            "slow" => Some(Slow),
            _ => None,
        }
    }
}

/// A command, or a subcommand.
pub(crate) struct Row {
    /// The name as ACL rules write it, such as `ping` or `client|kill`.
    pub name: &'static str,
    pub categories: &'static [Category],
    /// The fewest and the most arguments after the name.
    arguments_min: usize,
    arguments_max: usize,
}

impl Row {
    /// The row with exactly this name.
    pub fn named(name: &str) -> Option<&'static Row> {
        ROWS.iter().find(|row| row.name == name)
    }

    /// The name without the subcommand.
    pub fn command(&self) -> &'static str {
        self.name.split_once('|').map_or(self.name, |(command, _)| command)
    }

    /// The name of the subcommand, which is empty in the row of a command.
    pub fn subcommand(&self) -> &'static str {
        self.name.split_once('|').map_or("", |(_, subcommand)| subcommand)
    }

    pub fn has_subcommands(&self) -> bool {
        ROWS.iter().any(|row| row.command() == self.name && row.name != self.name)
    }

    /// Whether a request of so many words, including the name, has a valid number of arguments.
    pub fn accepts(&self, words: usize) -> bool {
        let arguments = words - self.name.split('|').count();
        (self.arguments_min..=self.arguments_max).contains(&arguments)
    }
}

const fn row(
    name: &'static str,
    arguments_min: usize,
    arguments_max: usize,
    categories: &'static [Category],
) -> Row {
    Row { name, categories, arguments_min, arguments_max }
}

const ANY: usize = usize::MAX;

const ADMINISTRATION: &[Category] = &[Admin, Dangerous, Slow];
const CLIENT_ADMINISTRATION: &[Category] = &[Admin, Connection, Dangerous, Slow];
const FAST_CONNECTION: &[Category] = &[Connection, Fast];
const SLOW_CONNECTION: &[Category] = &[Connection, Slow];
const SUBSCRIPTION: &[Category] = &[PubSub, Slow];

pub(crate) const ROWS: &[Row] = &[
    row("acl", 1, ANY, &[Slow]),
    row("acl|whoami", 0, 0, &[Slow]),
    row("auth", 1, ANY, FAST_CONNECTION),
    row("client", 1, ANY, &[Slow]),
    row("client|getname", 0, 0, SLOW_CONNECTION),
    row("client|id", 0, 0, SLOW_CONNECTION),
    row("client|info", 0, 0, SLOW_CONNECTION),
    row("client|kill", 1, ANY, CLIENT_ADMINISTRATION),
    row("client|list", 0, ANY, CLIENT_ADMINISTRATION),
    row("client|no-evict", 1, 1, CLIENT_ADMINISTRATION),
    row("client|no-touch", 1, 1, SLOW_CONNECTION),
    row("client|setinfo", 2, 2, SLOW_CONNECTION),
    row("client|setname", 1, 1, SLOW_CONNECTION),
    row("command", 0, 0, SLOW_CONNECTION),
    row("command|count", 0, 0, SLOW_CONNECTION),
    row("command|docs", 0, ANY, SLOW_CONNECTION),
    row("command|getkeys", 1, ANY, SLOW_CONNECTION),
    row("command|getkeysandflags", 1, ANY, SLOW_CONNECTION),
    row("command|help", 0, 0, SLOW_CONNECTION),
    row("command|info", 0, ANY, SLOW_CONNECTION),
    row("command|list", 0, ANY, SLOW_CONNECTION),
    row("hello", 0, ANY, FAST_CONNECTION),
    row("info", 0, ANY, &[Dangerous, Slow]),
    row("ping", 0, ANY, FAST_CONNECTION),
    row("psubscribe", 1, ANY, SUBSCRIPTION),
    row("publish", 2, 2, &[Fast, PubSub]),
    row("punsubscribe", 0, ANY, SUBSCRIPTION),
    row("quit", 0, ANY, FAST_CONNECTION),
    row("reset", 0, ANY, FAST_CONNECTION),
    row("role", 0, 0, &[Admin, Dangerous, Fast]),
    row("sentinel", 1, ANY, ADMINISTRATION),
    row("sentinel|ckquorum", 1, 1, ADMINISTRATION),
    row("sentinel|config", 2, ANY, ADMINISTRATION),
    row("sentinel|debug", 0, ANY, ADMINISTRATION),
    row("sentinel|failover", 1, 2, ADMINISTRATION),
    row("sentinel|flushconfig", 0, 0, ADMINISTRATION),
    row("sentinel|get-master-addr-by-name", 1, 1, ADMINISTRATION),
    row("sentinel|get-primary-addr-by-name", 1, 1, ADMINISTRATION),
    row("sentinel|help", 0, 0, ADMINISTRATION),
    row("sentinel|info-cache", 1, ANY, ADMINISTRATION),
    row("sentinel|is-master-down-by-addr", 4, 4, ADMINISTRATION),
    row("sentinel|is-primary-down-by-addr", 4, 4, ADMINISTRATION),
    row("sentinel|master", 1, 1, ADMINISTRATION),
    row("sentinel|masters", 0, 0, ADMINISTRATION),
    row("sentinel|monitor", 4, 4, ADMINISTRATION),
    row("sentinel|myid", 0, 0, ADMINISTRATION),
    row("sentinel|pending-scripts", 0, 0, ADMINISTRATION),
    row("sentinel|primaries", 0, 0, ADMINISTRATION),
    row("sentinel|primary", 1, 1, ADMINISTRATION),
    row("sentinel|remove", 1, 1, ADMINISTRATION),
    row("sentinel|replicas", 1, 1, ADMINISTRATION),
    row("sentinel|reset", 1, 1, ADMINISTRATION),
    row("sentinel|sentinels", 1, 1, ADMINISTRATION),
    row("sentinel|set", 3, ANY, ADMINISTRATION),
    row("sentinel|simulate-failure", 0, ANY, ADMINISTRATION),
    row("sentinel|slaves", 1, 1, ADMINISTRATION),
    row("shutdown", 0, ANY, ADMINISTRATION),
    row("subscribe", 1, ANY, SUBSCRIPTION),
    row("unsubscribe", 0, ANY, SUBSCRIPTION),
];
