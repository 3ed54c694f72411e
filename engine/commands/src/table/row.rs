//! A command as data: name, arity, permissions, keys, documentation, and its handler. Commands are constants
//! in the folder of their family, built by chained const functions:
//!
//! ```
//! use squall_commands::table::{Category, Command, Flag, Group, KeyFlag, KeySpec};
//! # fn get(_: &mut squall_commands::DataContext<'_>) -> squall_commands::CommandResult { Ok(()) }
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

use squall_resp::Args;

use super::{Argument, Categories, Category, Flag, Flags, FoundKey, KeySpec};
use crate::context::{DataHandler, Handler, ServerHandler};
use crate::{CommandError, CommandResult, Context};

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

/// A command. Subcommands have the same type and are listed in `subcommands`.
pub struct Command {
    pub name: &'static str,
    /// The number of arguments, including the name and the subcommand. If negative, a minimum.
    pub arity: i32,
    pub handler: Handler,
    pub flags: Flags,
    pub group: Group,
    pub categories: Categories,
    pub key_specs: &'static [KeySpec],
    pub key_finder: Option<KeyFinder>,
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
    pub subcommands: &'static [Command],
}

impl Command {
    /// A command on keys.
    pub const fn on_data(name: &'static str, arity: i32, handler: DataHandler) -> Command {
        Command::with_handler(name, arity, Handler::Data(handler))
    }

    /// A command that needs more than the keys.
    pub const fn new(name: &'static str, arity: i32, handler: ServerHandler) -> Command {
        Command::with_handler(name, arity, Handler::Server(handler))
    }

    const fn with_handler(name: &'static str, arity: i32, handler: Handler) -> Command {
        Command {
            name,
            arity,
            handler,
            flags: Flags::of(&[]),
            group: Group::Generic,
            categories: Categories::of(&[]),
            key_specs: &[],
            key_finder: None,
            tips: &[],
            since: "1.0.0",
            complexity: "O(1)",
            summary: "",
            history: &[],
            deprecated: None,
            arguments: &[],
            subcommands: &[],
        }
    }

    /// A command that only consists of subcommands, such as CONFIG.
    pub const fn container(name: &'static str, subcommands: &'static [Command]) -> Command {
        let mut command = Command::new(name, -2, refuse_container).complexity("Depends on subcommand.");
        command.subcommands = subcommands;
        command
    }

    pub const fn group(mut self, group: Group) -> Command {
        self.group = group;
        self
    }

    pub const fn flags(mut self, flags: &[Flag]) -> Command {
        self.flags = Flags::of(flags);
        self
    }

    /// Adds ACL categories to those that follow from the flags.
    pub const fn acl(mut self, categories: &[Category]) -> Command {
        self.categories = Categories::of(categories);
        self
    }

    pub const fn keys(mut self, specs: &'static [KeySpec]) -> Command {
        self.key_specs = specs;
        self
    }

    /// Replaces the key specs for COMMAND GETKEYS and routing.
    pub const fn key_finder(mut self, finder: KeyFinder) -> Command {
        self.key_finder = Some(finder);
        self
    }

    pub const fn tips(mut self, tips: &'static [&'static str]) -> Command {
        self.tips = tips;
        self
    }

    pub const fn since(mut self, version: &'static str) -> Command {
        self.since = version;
        self
    }

    pub const fn complexity(mut self, complexity: &'static str) -> Command {
        self.complexity = complexity;
        self
    }

    pub const fn summary(mut self, summary: &'static str) -> Command {
        self.summary = summary;
        self
    }

    pub const fn history(mut self, history: &'static [(&'static str, &'static str)]) -> Command {
        self.history = history;
        self
    }

    pub const fn deprecated(mut self, since: &'static str, replaced_by: &'static str) -> Command {
        self.deprecated = Some((since, replaced_by));
        self
    }

    pub const fn arguments(mut self, arguments: &'static [Argument]) -> Command {
        self.arguments = arguments;
        self
    }

    pub const fn subcommands(mut self, subcommands: &'static [Command]) -> Command {
        self.subcommands = subcommands;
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
fn refuse_container(_context: &mut Context<'_>) -> CommandResult {
    Err(CommandError::Syntax)
}
