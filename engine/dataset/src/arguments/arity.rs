//! The arity check of the module families. As in Redis's modules, their handlers check the number of arguments, and
//! the dispatcher accepts any.

use std::ops::RangeBounds;

use squall_resp::Args;

use crate::{CommandError, CommandResult};

/// The families differ in how their error writes the command's name.
#[derive(Clone, Copy)]
pub enum ArityCheck {
    LowerCaseName,
    UpperCaseName,
    NameAsSent,
}

impl ArityCheck {
    /// Checks the number of arguments, including the name.
    pub fn check(self, args: Args<'_>, accepted: impl RangeBounds<usize>) -> CommandResult {
        if accepted.contains(&args.len()) { Ok(()) } else { Err(self.error(args)) }
    }

    pub fn error(self, args: Args<'_>) -> CommandError {
        let name = String::from_utf8_lossy(args.at(0));
        let command = match self {
            ArityCheck::LowerCaseName => name.to_ascii_lowercase(),
            ArityCheck::UpperCaseName => name.to_ascii_uppercase(),
            ArityCheck::NameAsSent => name.into_owned(),
        };
        CommandError::Arity { command }
    }
}
