//! The connections to `metrics-port`, at a server or a sentinel: which are let in, and when they are closed.
//!
//! Readers use little memory: there are at most [`CONNECTIONS_MAX`], each with one page that waits and one request that
//! is read. Each stage of a connection has a limit ([`Stage::limit`]), and a new reader takes the place of one that has
//! not asked for anything, so that silent connections keep nobody out.

use std::collections::BTreeMap;

use bytes::BytesMut;
use squall_clock::{Mono, Nanos};

use super::http::{self, Request};

const CONNECTIONS_MAX: usize = 16;

/// The open connections, by the caller's name for them. One that a method gives up for closing is already forgotten.
pub struct Readers<Id> {
    readers: BTreeMap<Id, Reader>,
}

/// One connection.
struct Reader {
    /// The connection ends after the reply.
    is_last: bool,
    stage: Stage,
    since: Mono,
}

/// What a connection is waited for, in the order in which connections make room for others.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    /// The next request may begin at any time.
    Idle,
    /// The request has to become complete.
    Request,
    /// The reply has to be read.
    Answer,
}

impl Stage {
    /// The longest time in this stage.
    fn limit(self) -> Nanos {
        match self {
            Stage::Idle => Nanos::from_secs(120),
            Stage::Request => Nanos::from_secs(5),
            Stage::Answer => Nanos::from_secs(30),
        }
    }
}

impl Reader {
    fn enter(&mut self, stage: Stage, now: Mono) {
        if self.stage != stage {
            (self.stage, self.since) = (stage, now);
        }
    }
}

impl<Id> Default for Readers<Id> {
    fn default() -> Readers<Id> {
        Readers { readers: BTreeMap::new() }
    }
}

impl<Id: Copy + Ord> Readers<Id> {
    /// Takes a new connection. If there are too many, returns the one to close, which is the new one if all others are
    /// being answered.
    #[must_use]
    pub fn accepted(&mut self, id: Id, now: Mono) -> Option<Id> {
        let mut leaving = None;
        if self.readers.len() >= CONNECTIONS_MAX {
            let Some(other) = self.dispensable() else { return Some(id) };
            self.closed(other);
            leaving = Some(other);
        }
        self.readers.insert(id, Reader { is_last: false, stage: Stage::Request, since: now });
        leaving
    }

    fn dispensable(&self) -> Option<Id> {
        let waiting = self.readers.iter().filter(|(_, reader)| reader.stage != Stage::Answer);
        waiting.min_by_key(|(_, reader)| (reader.stage, reader.since)).map(|(&id, _)| id)
    }

    pub fn is_open(&self, id: Id) -> bool {
        self.readers.contains_key(&id)
    }

    pub fn closed(&mut self, id: Id) {
        self.readers.remove(&id);
    }

    /// Takes the request from `input`, once it is complete. The caller sends the reply, and then calls `answered`.
    pub fn data(&mut self, id: Id, input: &mut BytesMut, now: Mono) -> Option<Request> {
        let reader = self.readers.get_mut(&id)?;
        if reader.stage == Stage::Answer {
            // A client waits for the reply before its next request.
            reader.is_last = true;
            input.clear();
            return None;
        }
        reader.enter(Stage::Request, now);
        let request = http::read(input)?;
        reader.is_last = !request.keep;
        reader.enter(Stage::Answer, now);
        Some(request)
    }

    /// The reply has been sent. Returns whether the connection has to be closed.
    #[must_use]
    pub fn answered(&mut self, id: Id, now: Mono) -> bool {
        let Some(reader) = self.readers.get_mut(&id) else { return false };
        reader.enter(Stage::Idle, now);
        let is_last = reader.is_last;
        if is_last {
            self.closed(id);
        }
        is_last
    }

    /// The connections that have to be closed because they have stayed in one stage for too long.
    pub fn take_overdue(&mut self, now: Mono) -> Vec<Id> {
        let overdue = self.readers.extract_if(.., |_, reader| now.since(reader.since) > reader.stage.limit());
        overdue.map(|(id, _)| id).collect()
    }
}
