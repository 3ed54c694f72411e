//! Reads that take long, and run on other threads where `io-threads` gives the server some.
//!
//! The command looks its keys up in its turn, as every command does, and takes clones of their values. Clones share their
//! memory, and later writes do not reach them. The thread gets these clones and nothing else of the server. So the reply is
//! that of the command's place in the one order of commands, and no writer waits for a reader.

use std::collections::VecDeque;

use squall_dataset::SlowReply;
use squall_resp::{Output, Reply};

use crate::{BlockedOn, ClientId, Engine, Session};

/// Work for any thread. [`Engine::finish_slow_read`] takes its outcome.
pub struct SlowRead {
    client: Option<ClientId>,
    work: Box<dyn FnOnce() -> Outcome + Send>,
}

pub struct FinishedRead(Outcome);

enum Outcome {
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
    running: u32,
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
}

impl Engine {
    /// Whether [`Engine::take_slow_read`] has something. As many reads run concurrently as `io-threads` says.
    #[inline]
    pub fn may_start_slow_read(&self) -> bool {
        !self.slow_reads.waiting.is_empty() && self.slow_reads.running < self.config.io_threads
    }

    pub fn take_slow_read(&mut self) -> Option<SlowRead> {
        if !self.may_start_slow_read() {
            return None;
        }
        self.slow_reads.running += 1;
        self.slow_reads.waiting.pop_front()
    }

    /// Returns the client if it has its reply now, and is unblocked.
    pub fn finish_slow_read(&mut self, finished: FinishedRead) -> Option<ClientId> {
        self.slow_reads.running -= 1;
        self.stats.slow_reads += 1;
        match finished.0 {
            Outcome::Reply(id, output) => self.complete(id.into(), |reply| reply.output().append(output)),
            Outcome::Task(task) => {
                self.tasks.wake(task);
                None
            }
        }
    }

    /// Blocks the client until another thread has written its reply.
    #[cold]
    pub(crate) fn start_slow_read(&mut self, session: &mut Session, output: &mut Output, write: SlowReply) {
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
        self.slow_reads.waiting.push_back(SlowRead { client: Some(client), work });
        session.blocked = Some(BlockedOn::Pending { only_reads: true });
    }
}
