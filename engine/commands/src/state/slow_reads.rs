//! Reads that take long, and run on other threads where `io-threads` gives the server some.
//!
//! The command looks its keys up in its turn, as every command does, and takes clones of their values. Clones share their
//! memory, and later writes do not reach them. The thread gets these clones and nothing else of the server. So the reply is
//! that of the command's place in the one order of commands, and no writer waits for a reader.

use std::collections::VecDeque;

use squall_dataset::SlowReply;
use squall_resp::{Output, Reply};

use crate::{BlockedOn, ClientId, Config, Session};

/// Work for any thread. The engine takes its outcome.
pub struct SlowRead {
    client: Option<ClientId>,
    work: Box<dyn FnOnce() -> Outcome + Send>,
}

pub struct FinishedRead(pub(crate) Outcome);

pub(crate) enum Outcome {
    Reply(ClientId, Output),
    /// The query with this number has its result, and goes on.
    Task(u64),
}

impl SlowRead {
    pub fn run(self) -> FinishedRead {
        FinishedRead((self.work)())
    }
}

/// The reads that wait for a thread: at most one of each client.
#[derive(Default)]
pub struct SlowReads {
    waiting: VecDeque<SlowRead>,
    pub(crate) running: u32,
}

impl SlowReads {
    pub(crate) fn forget(&mut self, client: ClientId) {
        self.waiting.retain(|read| read.client != Some(client));
    }

    /// Lines up a part of a query, which waits for it.
    pub(crate) fn add_for_task(
        &mut self,
        client: Option<ClientId>,
        task: u64,
        part: Box<dyn FnOnce() + Send>,
    ) {
        let work = Box::new(move || {
            part();
            Outcome::Task(task)
        });
        self.waiting.push_back(SlowRead { client, work });
    }

    /// Whether [`SlowReads::take`] has something. As many reads run concurrently as `io-threads` says.
    #[inline]
    pub fn may_start(&self, config: &Config) -> bool {
        !self.waiting.is_empty() && self.running < config.io_threads
    }

    pub fn take(&mut self, config: &Config) -> Option<SlowRead> {
        if !self.may_start(config) {
            return None;
        }
        self.running += 1;
        self.waiting.pop_front()
    }

    /// Blocks the client until another thread has written its reply.
    #[cold]
    pub(crate) fn start(&mut self, session: &mut Session, output: &mut Output, write: SlowReply) {
        let (client, protocol) = (session.id, session.protocol);
        // An invalidation could overtake the reply, and the client would cache what has changed since.
        if session.is_tracking || session.suppresses_replies() || session.replies_at_once {
            return write(&mut Reply::new(output, protocol));
        }
        let work = Box::new(move || {
            let mut output = Output::new();
            write(&mut Reply::new(&mut output, protocol));
            Outcome::Reply(client, output)
        });
        self.waiting.push_back(SlowRead { client: Some(client), work });
        session.blocked = Some(BlockedOn::Pending { only_reads: true });
    }
}
