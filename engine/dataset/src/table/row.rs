//! A command as data: name, arity, permissions, keys, documentation, and its handler. Commands are constants
//! in the folder of their family, built by chained const functions:
//!
//! ```
//! use squall_dataset::table::{Category, Command, Flag, Group, KeyFlag, KeySpec};
//! # fn get(_: &mut squall_dataset::DataContext<'_>) -> squall_dataset::CommandResult { Ok(()) }
//! const COMMANDS: &[Command] = &[Command::on_data("get", 2, get)
//!     .group(Group::String)
//!     .flags(&[Flag::ReadOnly, Flag::Fast])
//!     .keys(&[KeySpec::one(1, &[KeyFlag::Ro, KeyFlag::Access])])
//!     .acl(&[Category::String])
//!     .since("1.0.0")
//!     .complexity("O(1)")
//!     .summary("Returns the string value of a key.")];
//! # assert_eq!(COMMANDS.len(), 1);
//! ```

use std::convert::Infallible;

use squall_resp::Args;

use super::footprint::{Footprint, FootprintFinder};
use super::{Argument, Categories, Category, Flag, Flags, FoundKey, KeySpec};
use crate::{CommandError, CommandResult, DataContext};

/// The section of the documentation that contains the command.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Group {
    Generic,
    String,
    List,
    Set,
    SortedSet,
    Hash,
    PubSub,
    Transactions,
    Connection,
    Server,
    Scripting,
    HyperLogLog,
    Cluster,
    Sentinel,
    Geo,
    Stream,
    Bitmap,
    Module,
    Array,
}

impl Group {
    pub const ALL: &[Group] = &[
        Group::Generic,
        Group::String,
        Group::List,
        Group::Set,
        Group::SortedSet,
        Group::Hash,
        Group::PubSub,
        Group::Transactions,
        Group::Connection,
        Group::Server,
        Group::Scripting,
        Group::HyperLogLog,
        Group::Cluster,
        Group::Sentinel,
        Group::Geo,
        Group::Stream,
        Group::Bitmap,
        Group::Module,
        Group::Array,
    ];

    pub const fn name(self) -> &'static str {
        match self {
            Group::Generic => "generic",
            Group::String => "string",
            Group::List => "list",
            Group::Set => "set",
            Group::SortedSet => "sorted-set",
            Group::Hash => "hash",
            Group::PubSub => "pubsub",
            Group::Transactions => "transactions",
            Group::Connection => "connection",
            Group::Server => "server",
            Group::Scripting => "scripting",
            Group::HyperLogLog => "hyperloglog",
            Group::Cluster => "cluster",
            Group::Sentinel => "sentinel",
            Group::Geo => "geo",
            Group::Stream => "stream",
            Group::Bitmap => "bitmap",
            Group::Module => "module",
            Group::Array => "array",
        }
    }
}

/// Finds the keys of a command if key specs cannot describe them. `None` if the arguments are invalid.
pub type KeyFinder = fn(Args<'_>) -> Option<Vec<FoundKey>>;

/// Finds the arguments that are numbers of databases.
pub type DatabaseFinder = for<'a> fn(Args<'a>) -> Vec<&'a [u8]>;

/// Whether the argument at this index may be a password, or the name of its user.
pub type SecretFinder = fn(Args<'_>, usize) -> bool;

/// What the arguments after the name are, if they are no keys. ACLs and CLIENT PAUSE ask for it.
#[derive(Clone, Copy)]
pub enum Operands {
    Other,
    /// A channel and a message for it.
    Message,
    Channels,
    ChannelPatterns,
    Databases(DatabaseFinder),
    /// The first one is the text of a script, the digest of one, or the name of a function.
    Script,
    ScriptDigest,
    Function,
}

pub type DataHandler = fn(&mut DataContext<'_>) -> CommandResult;

/// A command's handler, by what it needs. The dispatcher writes its error to the client, so a handler that fails must
/// not have replied anything.
#[derive(Clone, Copy)]
pub enum Handler<S> {
    /// A command on keys.
    Data(DataHandler),
    /// A command that needs more of the server: sessions, users, scripts, statistics, or the node.
    Server(S),
    /// HELP of a container, which is generated from the rows of its subcommands.
    Help,
}

/// A command. Subcommands have the same type and are listed in `subcommands`. `S` is the type of handlers that need
/// the server; crates of commands on keys have none.
#[derive(Clone, Copy)]
pub struct Command<S: 'static = Infallible> {
    pub name: &'static str,
    /// The number of arguments, including the name and the subcommand. If negative, a minimum.
    pub arity: i32,
    pub handler: Handler<S>,
    pub flags: Flags,
    pub group: Group,
    pub categories: Categories,
    pub key_specs: &'static [KeySpec],
    pub key_finder: Option<KeyFinder>,
    pub operands: Operands,
    /// With [`Flag::Secret`] and without this, all arguments are secret.
    pub secret_finder: Option<SecretFinder>,
    /// Hints for cluster clients: how to split a request over several nodes and combine the replies.
    pub tips: &'static [&'static str],
    pub since: &'static str,
    pub complexity: &'static str,
    pub summary: &'static str,
    /// Version, and what changed in it.
    pub history: &'static [(&'static str, &'static str)],
    /// Version, and the replacement.
    pub deprecated: Option<(&'static str, &'static str)>,
    pub arguments: &'static [Argument],
    pub subcommands: &'static [Command<S>],
    /// What it may change, if that does not follow from its flags and its group.
    pub footprint: Option<Footprint>,
    pub footprint_finder: Option<FootprintFinder>,
}

impl<S: Copy> Command<S> {
    /// The same command, for the table of a server. The table is built once, and is never freed.
    pub fn map_handlers<T>(&self, map: &mut impl FnMut(S) -> T) -> Command<T> {
        Command {
            name: self.name,
            arity: self.arity,
            handler: match self.handler {
                Handler::Data(handler) => Handler::Data(handler),
                Handler::Server(handler) => Handler::Server(map(handler)),
                Handler::Help => Handler::Help,
            },
            flags: self.flags,
            group: self.group,
            categories: self.categories,
            key_specs: self.key_specs,
            key_finder: self.key_finder,
            operands: self.operands,
            secret_finder: self.secret_finder,
            tips: self.tips,
            since: self.since,
            complexity: self.complexity,
            summary: self.summary,
            history: self.history,
            deprecated: self.deprecated,
            arguments: self.arguments,
            subcommands: Vec::leak(
                self.subcommands.iter().map(|command| command.map_handlers(map)).collect(),
            ),
            footprint: self.footprint,
            footprint_finder: self.footprint_finder,
        }
    }

    /// A command on keys.
    pub const fn on_data(name: &'static str, arity: i32, handler: DataHandler) -> Self {
        Command::with_handler(name, arity, Handler::Data(handler))
    }

    /// A command that needs more than the keys.
    pub const fn new(name: &'static str, arity: i32, handler: S) -> Self {
        Command::with_handler(name, arity, Handler::Server(handler))
    }

    /// The subcommand HELP.
    pub const fn help() -> Self {
        Command::with_handler("help", 2, Handler::Help)
            .flags(&[Flag::Loading, Flag::Stale])
            .summary("Describes the subcommands.")
    }

    const fn with_handler(name: &'static str, arity: i32, handler: Handler<S>) -> Self {
        Command {
            name,
            arity,
            handler,
            flags: Flags::of(&[]),
            group: Group::Generic,
            categories: Categories::of(&[]),
            key_specs: &[],
            key_finder: None,
            operands: Operands::Other,
            secret_finder: None,
            tips: &[],
            since: "1.0.0",
            complexity: "O(1)",
            summary: "",
            history: &[],
            deprecated: None,
            arguments: &[],
            subcommands: &[],
            footprint: None,
            footprint_finder: None,
        }
    }

    /// A command that only consists of subcommands, such as CONFIG.
    pub const fn container(name: &'static str, subcommands: &'static [Self]) -> Self {
        let mut command = Self::on_data(name, -2, refuse_container).complexity("Depends on subcommand.");
        command.subcommands = subcommands;
        command
    }

    pub const fn group(mut self, group: Group) -> Self {
        self.group = group;
        self
    }

    pub const fn flags(mut self, flags: &[Flag]) -> Self {
        self.flags = Flags::of(flags);
        self
    }

    /// Adds a flag to those that are set.
    pub const fn with_flag(mut self, flag: Flag) -> Self {
        self.flags = self.flags.with(flag);
        self
    }

    pub const fn operands(mut self, operands: Operands) -> Self {
        self.operands = operands;
        self
    }

    pub const fn secret_finder(mut self, finder: SecretFinder) -> Self {
        self.secret_finder = Some(finder);
        self
    }

    /// Adds ACL categories to those that follow from the flags.
    pub const fn acl(mut self, categories: &[Category]) -> Self {
        self.categories = Categories::of(categories);
        self
    }

    pub const fn keys(mut self, specs: &'static [KeySpec]) -> Self {
        self.key_specs = specs;
        self
    }

    /// Replaces the key specs for COMMAND GETKEYS and routing.
    pub const fn key_finder(mut self, finder: KeyFinder) -> Self {
        self.key_finder = Some(finder);
        self
    }

    pub const fn tips(mut self, tips: &'static [&'static str]) -> Self {
        self.tips = tips;
        self
    }

    pub const fn since(mut self, version: &'static str) -> Self {
        self.since = version;
        self
    }

    pub const fn complexity(mut self, complexity: &'static str) -> Self {
        self.complexity = complexity;
        self
    }

    pub const fn summary(mut self, summary: &'static str) -> Self {
        self.summary = summary;
        self
    }

    pub const fn history(mut self, history: &'static [(&'static str, &'static str)]) -> Self {
        self.history = history;
        self
    }

    pub const fn deprecated(mut self, since: &'static str, replaced_by: &'static str) -> Self {
        self.deprecated = Some((since, replaced_by));
        self
    }

    pub const fn arguments(mut self, arguments: &'static [Argument]) -> Self {
        self.arguments = arguments;
        self
    }

    pub const fn subcommands(mut self, subcommands: &'static [Self]) -> Self {
        self.subcommands = subcommands;
        self
    }

    pub const fn footprint(mut self, footprint: Footprint) -> Self {
        self.footprint = Some(footprint);
        self
    }

    pub const fn footprint_finder(mut self, finder: FootprintFinder) -> Self {
        self.footprint_finder = Some(finder);
        self
    }

    /// Whether the command writes without having keys: it changes whole databases, or what lies beside the keys.
    pub fn writes_beyond_keys(&self) -> bool {
        self.flags.has(Flag::Write) && self.key_specs.is_empty() && self.key_finder.is_none()
    }

    pub const fn accepts(&self, words: usize) -> bool {
        if self.arity >= 0 {
            words == self.arity as usize
        } else {
            words >= self.arity.unsigned_abs() as usize
        }
    }

    /// All ACL categories, including those that follow from the flags.
    pub const fn all_categories(&self) -> Categories {
        self.categories.with_implied_by(self.flags)
    }

    /// All flags, including those that follow from the key specs.
    pub fn all_flags(&self) -> Flags {
        let movable = self.key_specs.iter().any(|spec| spec.legacy_range().is_none() || !spec.is_complete());
        let flags = if movable { self.flags.with(Flag::MovableKeys) } else { self.flags };
        if flags.has(Flag::NoMandatoryKeys) { flags.with(Flag::ScriptRunner) } else { flags }
    }

    /// The keys in `args`. `None` if the arguments are invalid.
    pub fn find_keys(&self, args: Args<'_>) -> Option<Vec<FoundKey>> {
        if let Some(finder) = self.key_finder {
            return finder(args);
        }
        let mut found = Vec::new();
        self.key_specs.iter().all(|spec| spec.find(args, &mut found)).then_some(found)
    }

    /// The range (first, last, step) that COMMAND shows, from the first key of all specs to the last.
    pub fn legacy_key_range(&self) -> (i64, i64, i64) {
        let mut triples = self.key_specs.iter().filter_map(KeySpec::legacy_range);
        let Some((mut first, mut last, mut step)) = triples.next() else { return (0, 0, 0) };
        for (next_first, next_last, next_step) in triples {
            first = first.min(next_first);
            // A negative last position counts from the end, so it is after every fixed position.
            last = if last < 0 || (next_last >= 0 && next_last < last) { last } else { next_last };
            step = step.min(next_step);
        }
        (first, last, step)
    }
}

/// Never called: the arity check rejects a container without subcommand, and the look-up an unknown one.
fn refuse_container(_context: &mut DataContext<'_>) -> CommandResult {
    Err(CommandError::Syntax)
}
