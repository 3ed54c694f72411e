//! What a command may change, as far as that is known before it runs. A write whose row does not say may change all of
//! its keys, which is always right.

use squall_resp::Args;

use super::{Command, Flag, Group};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Footprint {
    /// It changes no key, or other commands do that for it.
    Nothing,
    /// It writes a snapshot.
    Snapshot,
    /// It publishes a message.
    Message,
    Flush,
    FlushAll,
    SwapDatabases,
    /// Search indexes, aliases or dictionaries.
    Definitions,
    /// Libraries of functions.
    Libraries,
    FlushLibraries,
    /// What a stream keeps about its consumers and producers.
    StreamClients,
    /// The blessing of a key, or the expiry times of a set's members.
    Retention,
    /// The flags of a Memcached item.
    ItemFlags,
    /// It stores its second argument as a string. Further ones are options.
    Set,
    /// It deletes the keys that its arguments name.
    Delete,
    WholeKeys,
    Within(Part),
}

/// What a command changes within a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Part {
    Expiry,
    /// Any of a string or of a type of a module, unless the handler reports edits.
    Value,
    /// The registers of a HyperLogLog.
    Registers,
    /// Of a string: `key bytes`, `key offset bytes` and `key offset bit`.
    Suffix,
    Bytes,
    Bit,
    /// Integers within a string, which the handler reports as an [`crate::ElementChange`].
    Integers,
    /// The number of a string, or of the element with this argument as its name.
    Number(Option<usize>),
    /// The same for a whole number, with the sign of its change. The amount is the last argument, or one if that is the key.
    Counter(Option<usize>, i8),
    /// The same for a float that is text.
    Float(Option<usize>),
    /// Every second argument names a field that is written, also if its value stays the same.
    Pairs,
    /// Elements that arguments name.
    Named,
    /// The same for members whose scores only rise, or only fall.
    GreaterScores,
    LesserScores,
    /// Elements that the handler chooses, and reports as an [`crate::ElementChange`].
    Chosen,
    /// Of a stream: its groups and the entries at its ends; entries that arguments name; its last id.
    Stream,
    Entries,
    LastId,
}

/// Finds the footprint of a request, if it is not that of the row.
pub type FootprintFinder = fn(Args<'_>) -> Option<Footprint>;

impl Footprint {
    pub fn of<S>(command: &Command<S>) -> Footprint {
        command.footprint.unwrap_or(match command.group {
            _ if !command.flags.has(Flag::Write) => Footprint::Nothing,
            Group::Scripting => Footprint::Libraries,
            Group::List => Footprint::Within(Part::Chosen),
            Group::Stream => Footprint::Within(Part::Stream),
            Group::Module | Group::Array => Footprint::Within(Part::Value),
            _ => Footprint::WholeKeys,
        })
    }

    #[inline]
    pub fn has_libraries(self) -> bool {
        matches!(self, Footprint::Libraries | Footprint::FlushLibraries)
    }
}
