//! Gives a command's handler what it needs, and calls it.

use squall_dataset::Blocking;
use squall_dataset::budgets::{limit_reply, may_repeat};
use squall_resp::{Args, Output, Reply};

use crate::table::{Category, Flag, Row};
use crate::{
    BlockedOn, CommandResult, Context, DataContext, Engine, Handler, NodeControl, Session, command_info,
};

impl Engine {
    #[inline(always)]
    pub(crate) fn run_handler(
        &mut self,
        row: &'static Row,
        session: &mut Session,
        output: &mut Output,
        args: Args<'_>,
        node: &mut dyn NodeControl,
    ) -> CommandResult {
        let protocol = session.protocol;
        let reply = Reply::new(output, protocol);
        match row.command.handler {
            Handler::Data(run) => {
                let may_block = !session.deny_blocking && !session.is_primary_link();
                let blocking = if may_block { Blocking::Allowed } else { Blocking::Denied };
                let (db, command) = (session.db, row.id);
                let (data, budget) = (&mut self.data, &self.budget);
                let mut context = DataContext { data, db, args, reply, command, blocking, budget };
                let result = match may_repeat(args) && !row.command.flags.has(Flag::Write) {
                    true => context.read_within_budget(run),
                    false => run(&mut context),
                };
                match context.blocking {
                    Blocking::Denied | Blocking::Allowed => {}
                    Blocking::Waits => session.blocked = Some(BlockedOn::Keys),
                    Blocking::Reads(write) => self.start_slow_read(session, output, write),
                }
                result
            }
            Handler::Server(run) if may_repeat(args) && has_limited_reply(row) => {
                let bytes =
                    self.budget.bytes_left().saturating_add(self.data.reply_allowance(session.db, args));
                let mut context = Context { engine: self, session, reply, args, node };
                limit_reply(&mut context, |context| context.reply.output(), bytes, run)?
            }
            Handler::Server(run) => run(&mut Context { engine: self, session, reply, args, node }),
            Handler::Help => command_info::help(&mut Context { engine: self, session, reply, args, node }),
        }
    }
}

/// A write pays before it changes anything, since its reply must not get lost. So does a script.
fn has_limited_reply(row: &Row) -> bool {
    !row.command.flags.has(Flag::Write) && !row.command.all_categories().has(Category::Scripting)
}
