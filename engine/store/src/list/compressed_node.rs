//! The compressed form of an inner node of a list. It is the LZF string that an RDB file has for that node.

use std::sync::Arc;

use bytes::BytesMut;

use super::quicklist_node::{BlockFill, Node};
use crate::allocation::{Buffer, arc_bytes};
use crate::defrag::Defrag;
use crate::listpack::Listpack;
use crate::rdb::{lzf, put_compressed_start};

/// A shorter node cannot save much, and a longer one would keep other clients waiting at each access.
const COMPRESSED_NODE_BYTES: std::ops::RangeInclusive<usize> = 48..=1024 * 1024;
/// A node stays as it is unless compression saves this many bytes.
const GAIN_BYTES_MIN: usize = 8;

/// A block or a large element that is compressed.
#[derive(Debug)]
pub struct CompressedNode {
    bytes: Box<[u8]>,
    expanded_bytes: u32,
    /// The number of elements if the node is a block.
    block_len: Option<u16>,
}

impl CompressedNode {
    /// Returns `None` for a node that is compressed already, or is not worth it.
    pub(super) fn of(node: &Node) -> Option<CompressedNode> {
        let (expanded, block_len) = match node {
            // A block with padding has two spellings in files, and the compressed bytes could serve only one.
            Node::Listpack(block) if block.without_padding().len() != block.byte_len() => return None,
            Node::Listpack(block) => (block.as_listpack(), Some(u16::try_from(block.len()).ok()?)),
            Node::Plain(element) => (&element[..], None),
            Node::Compressed(_) => return None,
        };
        if !COMPRESSED_NODE_BYTES.contains(&expanded.len()) {
            return None;
        }
        let mut out = BytesMut::with_capacity(expanded.len());
        lzf::compress(expanded, GAIN_BYTES_MIN, &mut out).then(|| CompressedNode {
            bytes: out[..].into(),
            expanded_bytes: expanded.len() as u32,
            block_len,
        })
    }

    /// The node as it was before its compression.
    #[cold]
    pub(super) fn expand(&self) -> Node {
        let bytes = lzf::decompress(&self.bytes, self.expanded_bytes as usize);
        let bytes = bytes.expect("the node has compressed these bytes itself");
        match self.block_len {
            Some(_) => Node::listpack(Listpack::of_own_bytes(bytes)),
            None => Node::Plain(Arc::new(bytes.into())),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.block_len.map_or(1, usize::from)
    }

    /// How full the expanded block is, or `None` for a large element.
    pub(super) fn fill(&self) -> Option<BlockFill> {
        self.block_len.map(|len| BlockFill { bytes: self.expanded_bytes as usize, elements: len.into() })
    }

    /// The memory of a node that lies in an `Arc`.
    pub(super) fn heap_bytes(&self) -> usize {
        arc_bytes(size_of::<CompressedNode>()) + self.bytes.buffer_bytes()
    }

    /// How many bytes the compression saves.
    pub(super) fn saved_bytes(&self) -> usize {
        self.expanded_bytes as usize - self.bytes.len()
    }

    pub(super) fn defragment(&mut self, defrag: &mut Defrag) {
        defrag.boxed_slice(&mut self.bytes);
    }

    /// Writes the node as a string of an RDB file.
    pub(super) fn put_string(&self, out: &mut BytesMut) {
        put_compressed_start(out, self.bytes.len(), self.expanded_bytes as usize);
        out.extend_from_slice(&self.bytes);
    }
}
