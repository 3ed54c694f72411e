//! The output buffers of links, which are all connections other than those of clients. The input of a link
//! goes to the subsystem that owns it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::IoSlice;

use bytes::{Buf, Bytes, BytesMut};
use squall_cluster::BusLink;
use squall_resp::OUTPUT_COPY_BYTES_MAX;

/// The id of a connection that is not a client's. The variant says which subsystem owns it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub enum LinkId {
    /// A link of the cluster bus, in either direction.
    Bus(BusLink),
    /// A link of replication: to this replica's primary, to the one that the configuration names, or to a replica
    /// that is asked what it is.
    Primary(u64),
    /// A link to another server, for queries and forwarded requests.
    Shard(u64),
    /// A link for requests that this server forwards to itself. The node serves both ends, and the driver
    /// never sees it.
    Loopback(u64),
    /// A link to the target of a MIGRATE.
    Migrate(u64),
    /// A link to the other side of a slot migration.
    SlotMigration(u64),
    /// A link to another member of this server's group.
    Member(u64),
    /// A link to the primary of another site.
    Site(u64),
    /// A connection from a reader of `metrics-port`.
    Metrics(u64),
    /// A bus connection that came before nodes.conf was read. It is closed at once.
    Refused,
}

/// The open links, and those that are being opened.
#[derive(Default)]
pub(crate) struct Links {
    outputs: BTreeMap<LinkId, LinkOutput>,
    /// The links that take a socket on behalf of clients. All others are few, and have files set aside for them.
    for_clients: BTreeSet<LinkId>,
}

/// Bytes that wait to be sent over a link, in order.
#[derive(Default)]
pub(crate) struct LinkOutput {
    blocks: VecDeque<Bytes>,
    blocks_bytes: usize,
    /// The bytes that follow the blocks. Small pieces are collected here, so that they need no block each.
    tail: BytesMut,
}

impl Links {
    pub fn add(&mut self, id: LinkId) {
        self.outputs.insert(id, LinkOutput::default());
    }

    /// Adds a link that takes a socket.
    pub fn add_outgoing(&mut self, id: LinkId) {
        self.add(id);
        if matches!(id, LinkId::Shard(_) | LinkId::Migrate(_)) {
            self.for_clients.insert(id);
        }
    }

    /// How many sockets carry the requests of clients to other servers.
    pub fn sockets_for_clients(&self) -> usize {
        self.for_clients.len()
    }

    /// Removes a link and its output. Returns false if the link was already gone.
    pub fn remove(&mut self, id: LinkId) -> bool {
        self.for_clients.remove(&id);
        self.outputs.remove(&id).is_some()
    }

    pub fn has(&self, id: LinkId) -> bool {
        self.outputs.contains_key(&id)
    }

    pub fn output_mut(&mut self, id: LinkId) -> Option<&mut LinkOutput> {
        self.outputs.get_mut(&id)
    }

    pub fn waiting_bytes(&self, id: LinkId) -> usize {
        self.outputs.get(&id).map_or(0, LinkOutput::len)
    }

    /// How many bytes wait on each link of the cluster bus.
    pub fn waiting_on_bus(&self) -> impl Iterator<Item = u64> {
        let of_bus = self.outputs.iter().filter(|(id, _)| matches!(id, LinkId::Bus(_)));
        of_bus.map(|(_, output)| output.len() as u64)
    }

    /// Moves all output of a link to `bytes`.
    pub fn move_output(&mut self, id: LinkId, bytes: &mut BytesMut) {
        let Some(output) = self.outputs.get_mut(&id) else { return };
        for block in output.blocks.drain(..) {
            bytes.extend_from_slice(&block);
        }
        bytes.extend_from_slice(&output.tail);
        output.tail.clear();
        output.blocks_bytes = 0;
    }

    /// Fills `slices` with the next output; returns how many it used.
    pub fn slices<'a>(&'a self, id: LinkId, slices: &mut [IoSlice<'a>]) -> usize {
        self.outputs.get(&id).map_or(0, |output| output.slices(slices))
    }

    /// Drops the first `count` bytes, which the driver has sent. Returns true if no output is left.
    pub fn sent(&mut self, id: LinkId, count: usize) -> bool {
        let Some(output) = self.outputs.get_mut(&id) else { return false };
        output.advance(count);
        output.len() == 0
    }
}

impl LinkOutput {
    pub fn len(&self) -> usize {
        self.blocks_bytes + self.tail.len()
    }

    pub fn len_behind_first_block(&self) -> usize {
        self.len() - self.blocks.front().map_or(0, Bytes::len)
    }

    /// The end of the output, for writers of many small pieces.
    pub fn tail(&mut self) -> &mut BytesMut {
        &mut self.tail
    }

    /// Appends bytes without a copy.
    pub fn push_block(&mut self, block: Bytes) {
        if !self.tail.is_empty() {
            self.blocks_bytes += self.tail.len();
            self.blocks.push_back(self.tail.split().freeze());
        }
        self.blocks_bytes += block.len();
        self.blocks.push_back(block);
    }

    /// Appends bytes, without a copy if they are long.
    pub fn push_bytes(&mut self, bytes: Bytes) {
        if bytes.len() <= OUTPUT_COPY_BYTES_MAX {
            self.tail.extend_from_slice(&bytes);
        } else {
            self.push_block(bytes);
        }
    }

    fn slices<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        let tail = (!self.tail.is_empty()).then_some(&self.tail[..]);
        let blocks = self.blocks.iter().map(|block| &block[..]).chain(tail);
        slices.iter_mut().zip(blocks).map(|(slice, block)| *slice = IoSlice::new(block)).count()
    }

    fn advance(&mut self, mut count: usize) {
        while count > 0
            && let Some(first) = self.blocks.front_mut()
        {
            let sent = count.min(first.len());
            first.advance(sent);
            self.blocks_bytes -= sent;
            count -= sent;
            if first.is_empty() {
                self.blocks.pop_front();
            }
        }
        self.tail.advance(count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_and_pieces_leave_in_their_order() {
        for step in 1..=8 {
            let mut output = LinkOutput::default();
            output.tail().extend_from_slice(b"ab");
            output.push_block(Bytes::from_static(b"cde"));
            output.push_block(Bytes::from_static(b"f"));
            output.push_bytes(Bytes::from_static(b"gh"));
            assert_eq!(output.len(), 8);
            let mut sent = Vec::new();
            while output.len() > 0 {
                let mut slices = [IoSlice::new(&[]); 2];
                let count = output.slices(&mut slices);
                let next: Vec<u8> = slices[..count].iter().flat_map(|slice| slice.iter().copied()).collect();
                let count = step.min(next.len());
                sent.extend_from_slice(&next[..count]);
                output.advance(count);
            }
            assert_eq!(sent, b"abcdefgh");
        }
    }
}
