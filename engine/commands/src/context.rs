//! What the handler of a command on the server gets. The fields are separate on purpose: an entry borrowed from the engine can be
//! written to the reply without a copy.

use squall_resp::{Args, Reply};

use crate::{CommandError, CommandResult, Engine, NodeControl, Session};

/// One command in execution.
pub struct Context<'a> {
    pub engine: &'a mut Engine,
    pub session: &'a mut Session,
    pub reply: Reply<'a>,
    /// The arguments, beginning with the command's name.
    pub args: Args<'a>,
    pub node: &'a mut dyn NodeControl,
}

/// A command that may need the whole server.
pub type Command = squall_dataset::table::Command<ServerHandler>;
pub type ServerHandler = fn(&mut Context<'_>) -> CommandResult;

impl<'a> Context<'a> {
    /// The argument at `index`. The arity check guarantees that the required ones exist.
    pub fn arg(&self, index: usize) -> &'a [u8] {
        self.args.at(index)
    }

    /// The argument at `index` as a 64-bit integer. Accepts what Redis accepts: no plus sign, no leading
    /// zeros.
    pub fn integer(&self, index: usize) -> Result<i64, CommandError> {
        squall_store::parse_i64(self.arg(index)).ok_or(CommandError::NotAnInteger)
    }

    pub fn timeout_ms(&self, index: usize) -> Result<u64, CommandError> {
        let timeout = squall_store::parse_i64(self.arg(index))
            .ok_or(CommandError::line("ERR timeout is not an integer or out of range"))?;
        if timeout.checked_add_unsigned(self.engine.data.now.unix_ms().0).is_none() {
            return Err(CommandError::line("ERR timeout is out of range"));
        }
        u64::try_from(timeout).map_err(|_| CommandError::line("ERR timeout is negative"))
    }
}
