//! A node of a large list: a block (a listpack) of a few KiB, or one element that is too large for such a block.
//! Either may be compressed (`compressed_node.rs`).

use std::sync::Arc;

use super::End;
use super::compressed_node::CompressedNode;
use crate::allocation::{Buffer, arc_bytes};
use crate::defrag::Defrag;
use crate::listpack::{self, Item, Listpack};

/// The largest size of a block, from `list-max-listpack-size`.
#[derive(Clone, Copy, Debug)]
pub struct NodeSize {
    bytes_max: usize,
    elements_max: usize,
}

/// How full a block is. A compressed block knows this too, so a list has the same nodes at every depth of compression.
#[derive(Clone, Copy, Debug)]
pub struct BlockFill {
    pub(super) bytes: usize,
    pub(super) elements: usize,
}

impl BlockFill {
    #[inline]
    pub fn of(block: &Listpack) -> BlockFill {
        BlockFill { bytes: block.byte_len(), elements: block.len() }
    }
}

/// Largest block in bytes if the directive limits the number of elements.
const COUNTED_BYTES_MAX: usize = 8 * 1024;

impl NodeSize {
    /// Positive: a number of elements. Negative: 4, 8, 16, 32 or 64 KiB.
    pub fn of(directive: i32) -> NodeSize {
        match directive {
            ..0 => {
                let step = directive.unsigned_abs().min(5) - 1;
                NodeSize { bytes_max: 4096 << step, elements_max: listpack::LISTPACK_ELEMENTS_MAX }
            }
            _ => NodeSize {
                bytes_max: COUNTED_BYTES_MAX,
                elements_max: (directive as usize).clamp(1, listpack::LISTPACK_ELEMENTS_MAX),
            },
        }
    }

    /// Half the size; a list becomes a single listpack again when it fits into it.
    pub fn half(self) -> NodeSize {
        NodeSize { bytes_max: self.bytes_max / 2, elements_max: self.elements_max / 2 }
    }

    /// Whether an element of this length needs its own node.
    pub fn is_exceeded_by(self, text_bytes: usize) -> bool {
        text_bytes > self.bytes_max
    }

    pub fn holds(self, listpack: &Listpack) -> bool {
        listpack.byte_len() <= self.bytes_max && listpack.len() <= self.elements_max
    }

    /// Whether a block has room for an element of this length.
    #[inline]
    pub fn has_room(self, fill: BlockFill, text_bytes: usize) -> bool {
        fill.bytes + text_bytes <= self.bytes_max && fill.elements < self.elements_max
    }

    /// The same for an element that takes the place of `old`.
    pub fn has_room_to_replace(self, listpack: &Listpack, old: Item<'_>, text_bytes: usize) -> bool {
        let old_bytes = listpack::item::encoded_len(old);
        text_bytes <= old.text_len().min(old_bytes)
            || listpack.byte_len() + text_bytes <= self.bytes_max + old_bytes
    }

    /// [`NodeSize::has_room`] for a block in two parts.
    pub fn has_room_in_parts(self, front: &Listpack, rest: &Listpack, text_bytes: usize) -> bool {
        let bytes = front.byte_len() + rest.byte_len() - listpack::EMPTY_BYTES;
        bytes + text_bytes <= self.bytes_max && front.len() + rest.len() < self.elements_max
    }

    /// Whether the two blocks can be merged.
    pub fn holds_both(self, one: BlockFill, other: BlockFill) -> bool {
        one.bytes + other.bytes <= self.bytes_max && one.elements + other.elements <= self.elements_max
    }
}

#[derive(Clone, Debug)]
pub enum Node {
    Listpack(Arc<Listpack>),
    /// The box keeps the pointer thin, so that every node takes two words in its list.
    Plain(Arc<Box<[u8]>>),
    Compressed(Arc<CompressedNode>),
}

/// A node's place in the list, which has spare capacity.
const PLACE_BYTES: usize = size_of::<Node>() * 3 / 2;

impl Node {
    pub fn listpack(listpack: Listpack) -> Node {
        Node::Listpack(Arc::new(listpack))
    }

    pub fn plain(element: &[u8]) -> Node {
        Node::Plain(Arc::new(element.into()))
    }

    #[inline]
    pub fn len(&self) -> usize {
        match self {
            Node::Listpack(listpack) => listpack.len(),
            Node::Plain(_) => 1,
            Node::Compressed(compressed) => compressed.len(),
        }
    }

    pub fn heap_bytes(&self) -> usize {
        PLACE_BYTES
            + match self {
                Node::Listpack(listpack) => arc_bytes(size_of::<Listpack>()) + listpack.heap_bytes(),
                Node::Plain(element) => arc_bytes(size_of::<Box<[u8]>>()) + element.buffer_bytes(),
                Node::Compressed(compressed) => compressed.heap_bytes(),
            }
    }

    /// How many bytes the node saves by being compressed.
    pub fn saved_bytes(&self) -> usize {
        match self {
            Node::Compressed(compressed) => compressed.saved_bytes(),
            Node::Listpack(_) | Node::Plain(_) => 0,
        }
    }

    pub(super) fn defragment(&mut self, defrag: &mut Defrag) {
        match self {
            Node::Listpack(listpack) => defrag.shared(listpack, Listpack::defragment),
            Node::Plain(element) => defrag.shared(element, |element, defrag| defrag.boxed_slice(element)),
            Node::Compressed(compressed) => defrag.shared(compressed, CompressedNode::defragment),
        }
    }

    /// The block for a change, unless it is compressed. It is copied first if a clone shares it.
    #[inline]
    pub fn block_mut(&mut self) -> Option<&mut Listpack> {
        match self {
            Node::Listpack(listpack) => Some(Arc::make_mut(listpack)),
            Node::Plain(_) | Node::Compressed(_) => None,
        }
    }

    /// The block, unless it is compressed.
    pub fn block(&self) -> Option<&Listpack> {
        match self {
            Node::Listpack(listpack) => Some(listpack),
            Node::Plain(_) | Node::Compressed(_) => None,
        }
    }

    /// How full the block is, or `None` for a large element.
    #[inline]
    pub fn fill(&self) -> Option<BlockFill> {
        match self {
            Node::Listpack(listpack) => Some(BlockFill::of(listpack)),
            Node::Plain(_) => None,
            Node::Compressed(compressed) => compressed.fill(),
        }
    }

    /// The node in its expanded form, which shares the memory of one that is not compressed.
    pub fn expanded(&self) -> Node {
        match self {
            Node::Compressed(compressed) => compressed.expand(),
            node => node.clone(),
        }
    }

    /// The first or the last element of a node that is not compressed.
    #[inline]
    pub fn end(&self, end: End) -> Option<Item<'_>> {
        match (self, end) {
            (Node::Listpack(listpack), End::Head) => listpack.iter().next(),
            (Node::Listpack(listpack), End::Tail) => listpack.iter().next_back(),
            (Node::Plain(element), _) => Some(Item::Bytes(element)),
            (Node::Compressed(_), _) => unreachable!("the ends of a list are never compressed"),
        }
    }

    /// [`List::find_map`](super::List::find_map) within this node, of which not all elements are skipped.
    pub fn find_map<T>(
        &self,
        from: End,
        skipped: usize,
        visit: &mut impl FnMut(Item<'_>) -> Option<T>,
    ) -> Option<T> {
        match self {
            Node::Listpack(listpack) => find_map_in_block(listpack, from, skipped, visit),
            Node::Plain(element) => visit(Item::Bytes(element)),
            Node::Compressed(compressed) => compressed.expand().find_map(from, skipped, visit),
        }
    }
}

/// [`List::find_map`](super::List::find_map) within one block.
#[inline]
pub(super) fn find_map_in_block<T>(
    block: &Listpack,
    from: End,
    skipped: usize,
    visit: &mut impl FnMut(Item<'_>) -> Option<T>,
) -> Option<T> {
    let mut items = match (from, skipped) {
        (_, 0) => block.iter(),
        (End::Head, _) => block.iter_from(block.nth(skipped)?),
        (End::Tail, _) => block.iter_until(block.nth(block.len().checked_sub(skipped)?.checked_sub(1)?)?),
    };
    match from {
        End::Head => items.find_map(visit),
        End::Tail => items.rev().find_map(visit),
    }
}
