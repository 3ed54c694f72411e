//! A node of a large list: a block (a listpack) of a few KiB, or one element that is too large for such a block.

use std::sync::Arc;

use crate::allocation::{Buffer, arc_bytes};
use crate::defrag::Defrag;
use crate::listpack::{self, Item, Listpack};

/// The largest size of a block, from `list-max-listpack-size`.
#[derive(Clone, Copy, Debug)]
pub struct NodeSize {
    bytes_max: usize,
    elements_max: usize,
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
    pub fn has_room(self, listpack: &Listpack, text_bytes: usize) -> bool {
        listpack.byte_len() + text_bytes <= self.bytes_max && listpack.len() < self.elements_max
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
    pub fn holds_both(self, one: &Listpack, other: &Listpack) -> bool {
        one.byte_len() + other.byte_len() <= self.bytes_max && one.len() + other.len() <= self.elements_max
    }
}

#[derive(Clone, Debug)]
pub enum Node {
    Listpack(Arc<Listpack>),
    Plain(Arc<[u8]>),
}

/// A node's place in the list, which has spare capacity.
const PLACE_BYTES: usize = size_of::<Node>() * 3 / 2;

impl Node {
    pub fn listpack(listpack: Listpack) -> Node {
        Node::Listpack(Arc::new(listpack))
    }

    pub fn plain(element: &[u8]) -> Node {
        Node::Plain(element.into())
    }

    #[inline]
    pub fn len(&self) -> usize {
        match self {
            Node::Listpack(listpack) => listpack.len(),
            Node::Plain(_) => 1,
        }
    }

    pub fn heap_bytes(&self) -> usize {
        PLACE_BYTES
            + match self {
                Node::Listpack(listpack) => arc_bytes(size_of::<Listpack>()) + listpack.heap_bytes(),
                Node::Plain(element) => element.buffer_bytes(),
            }
    }

    pub(super) fn defragment(&mut self, defrag: &mut Defrag) {
        match self {
            Node::Listpack(listpack) => defrag.shared(listpack, Listpack::defragment),
            Node::Plain(element) => defrag.arc_slice(element),
        }
    }

    /// The block for a change; it is copied first if a clone shares it.
    #[inline]
    pub fn block_mut(&mut self) -> Option<&mut Listpack> {
        match self {
            Node::Listpack(listpack) => Some(Arc::make_mut(listpack)),
            Node::Plain(_) => None,
        }
    }

    pub fn block(&self) -> Option<&Listpack> {
        match self {
            Node::Listpack(listpack) => Some(listpack),
            Node::Plain(_) => None,
        }
    }

    /// The element with this index.
    pub fn get(&self, index: usize) -> Item<'_> {
        match self {
            Node::Listpack(listpack) => {
                listpack.get(listpack.nth(index).expect("the index is below the length"))
            }
            Node::Plain(element) => Item::Bytes(element),
        }
    }

    pub fn iter(&self) -> NodeIter<'_> {
        match self {
            Node::Listpack(listpack) => NodeIter::Listpack(listpack.iter()),
            Node::Plain(element) => NodeIter::Plain(Some(element)),
        }
    }

    /// The elements from this index on.
    pub fn iter_from(&self, index: usize) -> NodeIter<'_> {
        match self {
            Node::Listpack(listpack) => match listpack.nth(index) {
                Some(at) => NodeIter::Listpack(listpack.iter_from(at)),
                None => NodeIter::Plain(None),
            },
            Node::Plain(element) => NodeIter::Plain((index == 0).then_some(element)),
        }
    }

    /// The elements before this index.
    pub fn iter_until(&self, index: usize) -> NodeIter<'_> {
        match (self, index.checked_sub(1)) {
            (_, None) => NodeIter::Plain(None),
            (Node::Listpack(listpack), Some(last)) => match listpack.nth(last) {
                Some(at) => NodeIter::Listpack(listpack.iter_until(at)),
                None => NodeIter::Listpack(listpack.iter()),
            },
            (Node::Plain(element), Some(_)) => NodeIter::Plain(Some(element)),
        }
    }
}

/// The elements of a node, from both ends.
pub enum NodeIter<'a> {
    Listpack(listpack::Iter<'a>),
    Plain(Option<&'a [u8]>),
}

impl<'a> Iterator for NodeIter<'a> {
    type Item = Item<'a>;

    #[inline]
    fn next(&mut self) -> Option<Item<'a>> {
        match self {
            NodeIter::Listpack(items) => items.next(),
            NodeIter::Plain(element) => element.take().map(Item::Bytes),
        }
    }
}

impl DoubleEndedIterator for NodeIter<'_> {
    #[inline]
    fn next_back(&mut self) -> Option<Self::Item> {
        match self {
            NodeIter::Listpack(items) => items.next_back(),
            NodeIter::Plain(element) => element.take().map(Item::Bytes),
        }
    }
}
