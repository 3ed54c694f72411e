//! One connected client, and the memory that it takes.

use squall_resp::{Output, RequestParser};

use super::reply_segments::ReplySegments;
use crate::{Frontend, Session};

/// A client: its session, which commands read and change, and the buffers in both directions.
pub struct Client {
    pub session: Session,
    pub parser: RequestParser,
    pub output: Output,
    /// The parts of `output` that wait for less than the client's latest replies do.
    pub segments: ReplySegments,
    /// The client has closed the connection, or only its sending side. The server cannot tell which.
    pub has_input_ended: bool,
    /// Number of request batches for which the node skips prefetching.
    pub prefetch_skips_left: u8,
    /// With more replies to read, the client is not served. The node lowers it while memory is short.
    pub unread_bytes_max: usize,
    /// The share of `Clients::total_memory` that belongs to this client; zero while the client is being
    /// served.
    pub(super) counted_memory: ClientMemory,
    /// Whether it is part of the sums that are kept for INFO.
    pub(super) is_settled: bool,
}

#[derive(Clone, Copy, Default)]
pub(super) struct ClientMemory {
    pub memory_bytes: u64,
    /// Bytes in buffers that keys may have to make room for. Zero for connections that belong to replication.
    pub buffer_bytes: u64,
    /// Connections that are links of a proxy.
    pub links: usize,
}

impl Client {
    pub fn new(session: Session) -> Client {
        Client {
            session,
            parser: RequestParser::new(),
            output: Output::new(),
            segments: ReplySegments::default(),
            has_input_ended: false,
            prefetch_skips_left: 0,
            unread_bytes_max: usize::MAX,
            counted_memory: ClientMemory::default(),
            is_settled: false,
        }
    }

    /// The position of the next byte of output, among all that the connection has had.
    pub fn output_end(&self) -> u64 {
        self.session.output_bytes + self.output.buffered_len() as u64
    }

    /// Drops all replies that have not left yet.
    pub fn discard_output(&mut self) {
        self.output.clear();
        self.segments.clear();
    }

    /// Memory of this connection: the client itself, its output, queued commands and incomplete requests.
    pub fn memory_bytes(&self) -> u64 {
        self.memory().memory_bytes
    }

    /// Bytes in its buffers that keys may have to make room for.
    pub(crate) fn buffer_bytes(&self) -> u64 {
        self.memory().buffer_bytes
    }

    /// How many more bytes its incomplete request needs, as far as that is known.
    #[inline]
    pub fn bytes_wanted(&self) -> usize {
        match &self.session.frontend {
            Frontend::Memcached(it) => it.decoder.bytes_wanted(self.session.pending_input_bytes),
            _ => self.parser.bytes_wanted(self.session.pending_input_bytes),
        }
    }

    #[inline(always)]
    pub(super) fn memory(&self) -> ClientMemory {
        let queued = self.session.transaction.as_ref().map_or(0, |transaction| transaction.queued_bytes());
        let prepared = self.session.field_sets.heap_bytes();
        let buffer_bytes = (self.output.held_bytes()
            + queued
            + prepared
            + self.session.pending_input_bytes
            + self.session.proxy_bytes) as u64;
        let is_of_replication = self.session.is_replica() || self.session.is_primary_link();
        let spared = (self.output.lent_bytes() + self.session.spared_input_bytes) as u64;
        ClientMemory {
            memory_bytes: (size_of::<Client>() + self.session.other_bytes) as u64 + buffer_bytes,
            buffer_bytes: if is_of_replication { 0 } else { buffer_bytes.saturating_sub(spared) },
            links: usize::from(self.session.frontend.is_link()),
        }
    }

    /// Whether it has to read before it is served again.
    #[inline(always)]
    pub fn is_behind(&self) -> bool {
        let Session { frontend, authenticated, .. } = &self.session;
        let unread = self.output.len();
        unread > self.unread_bytes_max
            || !frontend.is_direct() && unread > frontend.unread_bytes_max(*authenticated)
    }
}

impl ClientMemory {
    pub fn add(&mut self, other: ClientMemory) {
        self.memory_bytes += other.memory_bytes;
        self.buffer_bytes += other.buffer_bytes;
        self.links += other.links;
    }

    #[inline]
    pub fn subtract(&mut self, other: ClientMemory) {
        self.memory_bytes -= other.memory_bytes;
        self.buffer_bytes -= other.buffer_bytes;
        self.links -= other.links;
    }
}
