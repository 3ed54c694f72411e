//! What the rules ask their server to do, apart from changing its role.

use std::collections::VecDeque;

use squall_base::{Address, LogLevel};

use crate::report::Report;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Event {
    /// Send this question over a connection of its own, unless the callee has one open, or has had one in the last second.
    Ask {
        callee: Callee,
        address: Address,
        question: Box<Report>,
    },
    /// Give up the open question to the configured primary, and let the next one be asked at once.
    HangUp,
    /// Receive the writes that this caller is about to send back, and apply them like a primary's.
    Fetch {
        giver: Address,
        attempt: u64,
    },
    EndFetch,
    /// The record has a decision. Until it is on the disk, a primary takes no writes, and REPLICAOF gets no reply.
    /// `follows` tells whether the decided role is that of a replica, and `is_demotion` whether a restart with the old
    /// record would make that replica a primary.
    Store {
        follows: bool,
        is_demotion: bool,
    },
    Log {
        level: LogLevel,
        message: String,
    },
}

/// Whom a server asks outside the handshake of its link.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Callee {
    /// The primary that it follows or has replaced, which may have restarted and wait for this call.
    Primary,
    /// The primary of its configuration, against which it has taken its recorded role.
    Configured,
}

#[derive(Clone, Default)]
pub(crate) struct Events(pub VecDeque<Event>);

impl Events {
    pub fn push(&mut self, event: Event) {
        self.0.push_back(event);
    }

    pub fn notice(&mut self, message: impl Into<String>) {
        self.push(Event::Log { level: LogLevel::Notice, message: message.into() });
    }

    pub fn warning(&mut self, message: impl Into<String>) {
        self.push(Event::Log { level: LogLevel::Warning, message: message.into() });
    }
}
