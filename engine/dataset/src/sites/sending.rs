//! How each command is sent to other sites. A write whose row does not say is sent by its result, which is always right.

use squall_site::Merging;

use crate::table::{Command, Flag, Group};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Sending {
    /// It changes no key, or other commands do that for it.
    NotAtAll,
    /// It writes a snapshot, which must not hold half a batch.
    Snapshot,
    /// DEBUG, some of whose subcommands do.
    SnapshotIfReload,
    Refused(&'static str),
    Publish,
    Flush,
    FlushAll,
    /// It changes search indexes, aliases or dictionaries.
    Definitions,
    /// It changes libraries of functions.
    Libraries,
    /// It moves a consumer group, which has its own place at each site.
    WithinSite,
    /// SET, which needs no look at the key if it has no options.
    Set,
    /// What was seen of each changed key is deleted, and its content is put.
    ByResult,
    /// Only the change within a key is sent.
    Within(Part),
}

/// What a command changes within a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Part {
    Expiry,
    /// The one element of a string or of a type of a module, unless the handler notes edits.
    Value(Merging),
    /// Some bytes of a string.
    Patch,
    /// The number of a string, or of the element with this argument as its name.
    Number(Option<usize>),
    /// The same for a float that is text.
    Float(Option<usize>),
    /// Every second argument names a field that is written, also if its value stays the same.
    Pairs,
    /// Elements that arguments name.
    Named,
    /// Members that it has chosen to remove.
    Chosen,
    List,
    Stream,
}

impl Sending {
    pub const UNKNOWN_TO_SITES: Sending = Sending::Refused("other sites would not learn of it");

    pub fn of<S>(command: &Command<S>) -> Sending {
        command.sending.unwrap_or(match command.group {
            _ if !command.flags.has(Flag::Write) => Sending::NotAtAll,
            Group::Scripting => Sending::Libraries,
            Group::List => Sending::Within(Part::List),
            Group::Stream => Sending::Within(Part::Stream),
            Group::Module | Group::Array => Sending::Within(Part::Value(Merging::Newest)),
            _ => Sending::ByResult,
        })
    }
}
