//! Commands that have begun and are answered later: they wait for the disk, the replicas, another server or another
//! thread. Each has a [`ReplyTicket`], with which `Clients::complete` delivers its reply.
//!
//! A transaction goes on behind such a command, and a later one may be done first. The client gets the replies in the
//! order of the commands.

use std::collections::VecDeque;

use squall_resp::Output;

use crate::ClientId;

/// Names a command whose reply is pending.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReplyTicket {
    pub client: ClientId,
    /// The number of the command among all of this client's that waited within a transaction. `None`: the first
    /// without a reply.
    number: Option<u64>,
}

/// The commands of a transaction that wait.
#[derive(Default)]
pub struct PendingReplies {
    waiting: VecDeque<WaitingCommand>,
    /// How many commands were waiting before these.
    answered: u64,
}

#[derive(Default)]
struct WaitingCommand {
    reply: Option<Output>,
    /// The replies of the commands after it, up to the next one that waits.
    later: Output,
}

impl From<ClientId> for ReplyTicket {
    fn from(client: ClientId) -> ReplyTicket {
        ReplyTicket { client, number: None }
    }
}

impl PendingReplies {
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// A command of a transaction waits.
    pub(crate) fn add_command(&mut self) {
        self.waiting.push_back(WaitingCommand::default());
    }

    /// Takes replies of commands that follow one that waits.
    pub(crate) fn defer(&mut self, replies: &mut Output) {
        if let Some(command) = self.waiting.back_mut() {
            command.later.append(std::mem::take(replies));
        }
    }

    /// Gives a command its reply, and sends all replies that are due.
    pub(super) fn answer(&mut self, ticket: ReplyTicket, reply: Output, output: &mut Output) {
        let command = match ticket.number {
            Some(number) => self.waiting.get_mut((number - self.answered) as usize),
            None => self.waiting.iter_mut().find(|command| command.reply.is_none()),
        };
        match command {
            Some(command) => command.reply = Some(reply),
            // Outside of a transaction.
            None => output.append(reply),
        }
        while let Some(command) = self.waiting.pop_front_if(|command| command.reply.is_some()) {
            output.append(command.reply.unwrap_or_default());
            output.append(command.later);
            self.answered += 1;
        }
    }

    pub(crate) fn next_ticket(&self, client: ClientId) -> ReplyTicket {
        ReplyTicket { client, number: Some(self.answered + self.waiting.len() as u64) }
    }
}
