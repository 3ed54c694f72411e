//! The commands and subcommands of a sentinel, with their ACL categories and their numbers of arguments.
//!
//! A request is executed only if it has a row here, so no command can escape a rule such as `-@dangerous`.
//! A command is closed to other machines without a password, unless its row is `public`.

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
    /// Whether clients of other machines may send it without a password.
    pub is_public: bool,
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
    Row { name, categories, is_public: false, arguments_min, arguments_max }
}

/// The row of a command that client libraries, monitoring or other sentinels need.
const fn public(
    name: &'static str,
    arguments_min: usize,
    arguments_max: usize,
    categories: &'static [Category],
) -> Row {
    Row { is_public: true, ..row(name, arguments_min, arguments_max, categories) }
}

const ANY: usize = usize::MAX;

const ADMINISTRATION: &[Category] = &[Admin, Dangerous, Slow];
const CLIENT_ADMINISTRATION: &[Category] = &[Admin, Connection, Dangerous, Slow];
const FAST_CONNECTION: &[Category] = &[Connection, Fast];
const SLOW_CONNECTION: &[Category] = &[Connection, Slow];
const SUBSCRIPTION: &[Category] = &[PubSub, Slow];

pub(crate) const ROWS: &[Row] = &[
    public("acl", 1, ANY, &[Slow]),
    row("acl|load", 0, 0, ADMINISTRATION),
    row("acl|log", 0, 1, ADMINISTRATION),
    row("acl|setuser", 1, ANY, ADMINISTRATION),
    public("acl|whoami", 0, 0, &[Slow]),
    public("auth", 1, ANY, FAST_CONNECTION),
    public("client", 1, ANY, &[Slow]),
    public("client|getname", 0, 0, SLOW_CONNECTION),
    public("client|id", 0, 0, SLOW_CONNECTION),
    public("client|info", 0, 0, SLOW_CONNECTION),
    row("client|kill", 1, ANY, CLIENT_ADMINISTRATION),
    row("client|list", 0, ANY, CLIENT_ADMINISTRATION),
    row("client|no-evict", 1, 1, CLIENT_ADMINISTRATION),
    public("client|no-touch", 1, 1, SLOW_CONNECTION),
    public("client|setinfo", 2, 2, SLOW_CONNECTION),
    public("client|setname", 1, 1, SLOW_CONNECTION),
    public("command", 0, 0, SLOW_CONNECTION),
    public("command|count", 0, 0, SLOW_CONNECTION),
    public("command|docs", 0, ANY, SLOW_CONNECTION),
    public("command|getkeys", 1, ANY, SLOW_CONNECTION),
    public("command|getkeysandflags", 1, ANY, SLOW_CONNECTION),
    public("command|help", 0, 0, SLOW_CONNECTION),
    public("command|info", 0, ANY, SLOW_CONNECTION),
    public("command|list", 0, ANY, SLOW_CONNECTION),
    public("hello", 0, ANY, FAST_CONNECTION),
    public("info", 0, ANY, &[Dangerous, Slow]),
    public("ping", 0, ANY, FAST_CONNECTION),
    public("psubscribe", 1, ANY, SUBSCRIPTION),
    public("publish", 2, 2, &[Fast, PubSub]),
    public("punsubscribe", 0, ANY, SUBSCRIPTION),
    public("quit", 0, ANY, FAST_CONNECTION),
    public("reset", 0, ANY, FAST_CONNECTION),
    public("role", 0, 0, &[Admin, Dangerous, Fast]),
    public("sentinel", 1, ANY, ADMINISTRATION),
    public("sentinel|ckquorum", 1, 1, ADMINISTRATION),
    row("sentinel|config", 2, ANY, ADMINISTRATION),
    row("sentinel|debug", 0, ANY, ADMINISTRATION),
    row("sentinel|failover", 1, 2, ADMINISTRATION),
    row("sentinel|flushconfig", 0, 0, ADMINISTRATION),
    public("sentinel|get-master-addr-by-name", 1, 1, ADMINISTRATION),
    public("sentinel|get-primary-addr-by-name", 1, 1, ADMINISTRATION),
    public("sentinel|help", 0, 0, ADMINISTRATION),
    row("sentinel|info-cache", 1, ANY, ADMINISTRATION),
    public("sentinel|is-master-down-by-addr", 4, 4, ADMINISTRATION),
    public("sentinel|is-primary-down-by-addr", 4, 4, ADMINISTRATION),
    public("sentinel|master", 1, 1, ADMINISTRATION),
    public("sentinel|masters", 0, 0, ADMINISTRATION),
    row("sentinel|monitor", 4, 4, ADMINISTRATION),
    public("sentinel|myid", 0, 0, ADMINISTRATION),
    row("sentinel|pending-scripts", 0, 0, ADMINISTRATION),
    public("sentinel|primaries", 0, 0, ADMINISTRATION),
    public("sentinel|primary", 1, 1, ADMINISTRATION),
    row("sentinel|remove", 1, 1, ADMINISTRATION),
    public("sentinel|replicas", 1, 1, ADMINISTRATION),
    row("sentinel|reset", 1, 1, ADMINISTRATION),
    public("sentinel|sentinels", 1, 1, ADMINISTRATION),
    row("sentinel|set", 3, ANY, ADMINISTRATION),
    row("sentinel|simulate-failure", 0, ANY, ADMINISTRATION),
    public("sentinel|slaves", 1, 1, ADMINISTRATION),
    public("sentinel|withdraw", 3, 3, ADMINISTRATION),
    row("shutdown", 0, ANY, ADMINISTRATION),
    public("subscribe", 1, ANY, SUBSCRIPTION),
    public("unsubscribe", 0, ANY, SUBSCRIPTION),
];
