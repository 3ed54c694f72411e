//! Reads that take long, and run on other threads where `io-threads` gives the server some.
//!
//! The command looks its keys up in its turn, as every command does, and takes clones of their values. Clones share their
//! memory, and later writes do not reach them. The thread gets these clones and nothing else of the server. So the reply is
//! that of the command's place in the one order of commands, and no writer waits for a reader.

use std::collections::VecDeque;

use squall_resp::{Output, Reply};

use crate::dataset::SlowReply;
use crate::{BlockedOn, ClientId, Engine, Session};

/// Work for any thread. [`Engine::finish_slow_read`] takes its outcome.
pub struct SlowRead {
    client: ClientId,
    work: Box<dyn FnOnce() -> Output + Send>,
}

pub struct FinishedRead {
    client: ClientId,
    reply: Output,
}

impl SlowRead {
    pub fn run(self) -> FinishedRead {
        FinishedRead { client: self.client, reply: (self.work)() }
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
        self.waiting.retain(|read| read.client != client);
    }
}

impl Engine {
    /// Whether [`Engine::take_slow_read`] has something. As many reads run at once as `io-threads` says.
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

    /// Returns the client, which has its reply and is unblocked, unless it has gone.
    pub fn finish_slow_read(&mut self, finished: FinishedRead) -> Option<ClientId> {
        self.slow_reads.running -= 1;
        self.stats.slow_reads += 1;
        let client = self.clients.get_mut(finished.client)?;
        client.session.blocked = None;
        client.output.append(finished.reply);
        Some(finished.client)
    }

    /// Blocks the client until another thread has written its reply.
    #[cold]
    pub(crate) fn start_slow_read(&mut self, session: &mut Session, output: &mut Output, write: SlowReply) {
        let protocol = session.protocol;
        // An invalidation could overtake the reply, and the client would cache what has changed since.
        if session.is_tracking || session.suppresses_replies() {
            return write(&mut Reply::new(output, protocol));
        }
        let work = Box::new(move || {
            let mut output = Output::new();
            write(&mut Reply::new(&mut output, protocol));
            output
        });
        self.slow_reads.waiting.push_back(SlowRead { client: session.id, work });
        session.blocked = Some(BlockedOn::SlowRead);
    }
}
