//! What a command is: its row in the command table, with its flags, keys, arguments and handler.

mod argument;
pub mod common;
mod flag_set;
mod flags;
mod footprint;
mod key_spec;
mod row;

pub use argument::{Argument, ArgumentKind};
pub use flags::{Categories, Category, Flag, Flags};
pub use footprint::{Footprint, Part};
pub use key_spec::{BeginSearch, FindKeys, FoundKey, KeyFlag, KeyFlags, KeySpec};
pub use row::{Command, DataHandler, Group, Handler, KeyFinder, Operands};

/// The number of a command in the table, and of its counters.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct CommandId(pub u16);
