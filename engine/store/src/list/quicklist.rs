//! A large list: a sequence of nodes, each with a block (a listpack) of a few KiB. Clones share the nodes.
//!
//! Inserting at the front of a block moves all of its bytes. Therefore, in a list of several blocks, elements
//! pushed to the head are collected in a small block before the first one. The two count as one block in
//! every respect, and are joined when the small one has grown, or before any other change of them.
//!
//! With a depth above zero, the *inner* nodes are compressed: those with at least that many blocks on either side. A
//! reader expands a copy, and a change compresses its node again at once. After a change of the depth, a node adapts
//! only when it is changed or crosses the new depth. The first and the last node are never compressed.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use super::End;
use super::compressed_node::CompressedNode;
use super::quicklist_node::{Node, NodeSize};
use crate::defrag::Defrag;
use crate::listpack::{Item, Listpack};

#[derive(Clone, Debug, Default)]
pub struct Quicklist {
    nodes: VecDeque<Node>,
    len: usize,
    heap_bytes: usize,
    saved_bytes: usize,
    /// Whether the first two nodes are parts of one block.
    is_front_split: bool,
    /// `list-compress-depth` at the last change.
    depth: u32,
}

/// The front part of a block is joined to the rest when it is larger than this.
const FRONT_BYTES_MAX: usize = 1024;
/// Changes after this many nodes do not affect a first block in two parts.
const FRONT_NODES: usize = 2;

/// The number of a node, and the index of an element in it.
#[derive(Clone, Copy, Debug)]
struct Location {
    node: usize,
    index: usize,
}

impl Quicklist {
    pub fn of(listpack: Listpack) -> Quicklist {
        let mut nodes = Quicklist::default();
        if !listpack.is_empty() {
            nodes.insert_node(0, Node::listpack(listpack));
        }
        nodes
    }

    pub fn len(&self) -> usize {
        self.len
    }

    pub fn heap_bytes(&self) -> usize {
        self.heap_bytes
    }

    /// How many bytes the compression of nodes saves.
    pub fn saved_bytes(&self) -> usize {
        self.saved_bytes
    }

    pub(super) fn defragment(&mut self, defrag: &mut Defrag) {
        defrag.deque(&mut self.nodes);
        defrag.each(&mut self.nodes, Node::defragment);
    }

    pub fn node_count(&self) -> usize {
        self.nodes.len()
    }

    pub fn node(&self, number: usize) -> &Node {
        &self.nodes[number]
    }

    /// The block of a list that has only one.
    pub fn only_block(&self) -> Option<&Listpack> {
        if self.nodes.len() == 1 { self.nodes[0].block() } else { None }
    }

    /// Sets the depth of compression for the changes that follow.
    #[inline]
    pub fn set_depth(&mut self, depth: u32) {
        self.depth = depth;
    }

    pub fn push(&mut self, end: End, element: &[u8], size: NodeSize) {
        match end {
            End::Head => self.push_front(element, size),
            End::Tail => self.push_back(element, size),
        }
    }

    fn push_back(&mut self, element: &[u8], size: NodeSize) {
        match self.nodes.back().and_then(Node::fill) {
            Some(fill) if size.has_room(fill, element.len()) => {
                self.change(self.nodes.len() - 1, |block| block.push_back(Item::of(element)));
            }
            _ => self.insert_node(self.nodes.len(), node_of(element, size)),
        }
    }

    fn push_front(&mut self, element: &[u8], size: NodeSize) {
        if self.is_front_split && !self.front_has_room(element.len(), size) {
            self.join_front();
        }
        match self.nodes.front().and_then(Node::fill) {
            Some(fill) if size.has_room(fill, element.len()) => {
                if !self.is_front_split && self.nodes.len() > 1 && fill.bytes > FRONT_BYTES_MAX {
                    self.place_node(0, Node::listpack(Listpack::empty()));
                    self.is_front_split = true;
                }
                self.change(0, |block| block.push_front(Item::of(element)));
            }
            _ => self.insert_node(0, node_of(element, size)),
        }
    }

    /// Whether an element of this length fits into the front part of the first block.
    fn front_has_room(&self, text_bytes: usize, size: NodeSize) -> bool {
        let (Some(front), Some(rest)) = (self.nodes[0].block(), self.nodes[1].block()) else { return false };
        front.byte_len() <= FRONT_BYTES_MAX && size.has_room_in_parts(front, rest, text_bytes)
    }

    /// Joins the two parts of the first block.
    pub fn join_front(&mut self) {
        if std::mem::take(&mut self.is_front_split) {
            let front = self.remove_node(0);
            let front = front.block().expect("both parts are blocks");
            self.change(0, |rest| rest.prepend(front));
        }
    }

    /// Appends a node from a file.
    pub fn push_node(&mut self, node: Node) {
        self.insert_node(self.nodes.len(), node);
    }

    pub fn end(&self, end: End) -> Option<Item<'_>> {
        match end {
            End::Head => self.nodes.front()?.end(end),
            End::Tail => self.nodes.back()?.end(end),
        }
    }

    /// Replaces an existing element.
    pub fn set(&mut self, index: usize, element: &[u8], size: NodeSize) {
        self.join_front();
        let location = self.locate(index).expect("the caller has checked the index");
        self.expand(location.node);
        let place = self.nodes[location.node].block().and_then(|block| {
            let at = block.nth(location.index).expect("the element exists");
            size.has_room_to_replace(block, block.get(at), element.len()).then_some(at)
        });
        if let Some(at) = place {
            self.change(location.node, |block| block.replace(at, Item::of(element)));
        } else {
            self.remove_range(index, 1, size);
            self.insert(index, element, size);
        }
    }

    /// Inserts before the element with this index, or at the end.
    pub fn insert(&mut self, index: usize, element: &[u8], size: NodeSize) {
        self.join_front();
        let Some(location) = self.locate(index) else { return self.push(End::Tail, element, size) };
        if location.index == 0 && location.node > 0 {
            // Between two nodes: the one before may have room.
            let before = location.node - 1;
            if self.nodes[before].fill().is_some_and(|fill| size.has_room(fill, element.len())) {
                return self.change(before, |block| block.push_back(Item::of(element)));
            }
        }
        if self.nodes[location.node].fill().is_some_and(|fill| size.has_room(fill, element.len())) {
            return self.change(location.node, |block| {
                let at = block.nth(location.index).expect("the element exists");
                block.insert_before(at, Item::of(element));
            });
        }
        let at = self.split(location);
        self.insert_node(at, node_of(element, size));
        self.merge_around(at, size);
    }

    /// Removes up to `count` elements from this index on.
    pub fn remove_range(&mut self, index: usize, count: usize, size: NodeSize) {
        let mut left = count.min(self.len.saturating_sub(index));
        if self.locate(index).is_some_and(|location| location.node <= FRONT_NODES) {
            self.join_front();
        }
        let Some(mut location) = self.locate(index) else { return };
        let (first, nodes_before) = (location.node, self.nodes.len());
        while left > 0 {
            let len = self.nodes[location.node].len();
            let here = left.min(len - location.index);
            if here == len {
                self.remove_node(location.node);
            } else {
                self.change(location.node, |block| {
                    let at = block.nth(location.index).expect("the element exists");
                    block.remove(at, here);
                });
                location.node += 1;
            }
            location.index = 0;
            left -= here;
        }
        if self.nodes.len() < nodes_before {
            self.expand_ends(nodes_before - self.nodes.len());
        }
        if index > 0 && first < self.nodes.len() {
            self.merge_around(first, size);
        }
    }

    /// Removes up to `count` elements equal to `element`, beginning at `end`; returns their number.
    pub fn remove_equal(&mut self, element: Item<'_>, count: usize, end: End, size: NodeSize) -> usize {
        self.join_front();
        let (mut removed, mut visited, mut number) = (0, 0, 0);
        let text = element.to_vec();
        while visited < self.nodes.len() && removed < count {
            let at = if end == End::Head { number } else { self.nodes.len() - 1 - number };
            let here = equal_in(&self.nodes[at], &text, count - removed, end);
            removed += here.len();
            if here.is_empty() {
                (number, visited) = (number + 1, visited + 1);
            } else if here.len() == self.nodes[at].len() {
                self.remove_node(at);
                self.expand_ends(1);
            } else {
                self.change(at, |block| {
                    for index in here.into_iter().rev() {
                        let at = block.nth(index).expect("the element exists");
                        block.remove(at, 1);
                    }
                });
                (number, visited) = (number + 1, visited + 1);
            }
        }
        for at in (1..self.nodes.len()).rev() {
            if removed > 0 {
                self.merge(at - 1, size);
            }
        }
        removed
    }

    /// See [`List::find_map`](super::List::find_map).
    pub fn find_map<T>(
        &self,
        from: End,
        skipped: usize,
        visit: &mut impl FnMut(Item<'_>) -> Option<T>,
    ) -> Option<T> {
        let last = self.len.checked_sub(1)?;
        let start = self.locate(if from == End::Head { skipped } else { last.checked_sub(skipped)? })?;
        let first = &self.nodes[start.node];
        match from {
            End::Head => first.find_map(from, start.index, visit).or_else(|| {
                self.nodes.range(start.node + 1..).find_map(|node| node.find_map(from, 0, visit))
            }),
            End::Tail => first.find_map(from, first.len() - 1 - start.index, visit).or_else(|| {
                self.nodes.range(..start.node).rev().find_map(|node| node.find_map(from, 0, visit))
            }),
        }
    }

    /// Removes a node, to free a large list in steps.
    pub fn pop_node(&mut self) -> bool {
        self.nodes.pop_back().is_some()
    }

    /// The location of an element, searched from the nearer end.
    fn locate(&self, index: usize) -> Option<Location> {
        if index >= self.len {
            return None;
        }
        if index < self.len / 2 {
            let mut left = index;
            for (node, len) in self.nodes.iter().map(Node::len).enumerate() {
                if left < len {
                    return Some(Location { node, index: left });
                }
                left -= len;
            }
        } else {
            let mut start = self.len;
            for (node, len) in self.nodes.iter().map(Node::len).enumerate().rev() {
                start -= len;
                if index >= start {
                    return Some(Location { node, index: index - start });
                }
            }
        }
        unreachable!("the lengths of the nodes add up to the list's")
    }

    /// Changes a block, and updates the list's length and memory size.
    #[inline]
    fn change(&mut self, number: usize, change: impl FnOnce(&mut Listpack)) {
        if self.saved_bytes > 0 {
            self.expand(number);
        }
        let node = &mut self.nodes[number];
        // Computed before the block is copied, since the copy may have less spare capacity.
        let (bytes, len) = (node.heap_bytes(), node.len());
        let block = node.block_mut().expect("the node has a block");
        change(block);
        self.heap_bytes = self.heap_bytes + node.heap_bytes() - bytes;
        self.len = self.len + node.len() - len;
        if self.depth > 0 {
            self.compress_if_inner(number);
        }
    }

    /// Inserts a node, and compresses what has become an inner node.
    fn insert_node(&mut self, at: usize, node: Node) {
        self.place_node(at, node);
        let inner = self.inner_nodes();
        if !inner.is_empty() {
            // A node that is inserted near an end pushes another one across the depth.
            self.compress_if_inner(at.clamp(inner.start, inner.end - 1));
        }
    }

    /// The numbers of the nodes that belong compressed.
    fn inner_nodes(&self) -> Range<usize> {
        match self.depth as usize {
            0 => 0..0,
            depth => depth + usize::from(self.is_front_split)..self.nodes.len().saturating_sub(depth),
        }
    }

    #[inline(never)]
    fn compress_if_inner(&mut self, number: usize) {
        if self.inner_nodes().contains(&number)
            && let Some(compressed) = CompressedNode::of(&self.nodes[number])
        {
            self.replace_form(number, Node::Compressed(Arc::new(compressed)));
        }
    }

    /// Expands the nodes that may have come within the depth of an end, because this many were removed.
    fn expand_ends(&mut self, removed: usize) {
        if self.saved_bytes == 0 {
            return;
        }
        let (len, depth) = (self.nodes.len(), self.depth as usize);
        // The outermost nodes are named as well, because they may have been compressed at a smaller depth.
        let distances = |outer: usize| (outer.saturating_sub(removed)..outer).chain([0]);
        for distance in distances(len.min(depth + usize::from(self.is_front_split))) {
            self.expand(distance);
        }
        for distance in distances(len.min(depth)) {
            self.expand(len - 1 - distance);
        }
    }

    fn expand(&mut self, number: usize) {
        if let Node::Compressed(compressed) = &self.nodes[number] {
            self.replace_form(number, compressed.expand());
        }
    }

    /// Replaces a node by one with the same elements.
    fn replace_form(&mut self, number: usize, node: Node) {
        self.heap_bytes = self.heap_bytes + node.heap_bytes() - self.nodes[number].heap_bytes();
        self.saved_bytes = self.saved_bytes + node.saved_bytes() - self.nodes[number].saved_bytes();
        self.nodes[number] = node;
    }

    /// Inserts a node that is not compressed, and leaves the others as they are.
    fn place_node(&mut self, at: usize, node: Node) {
        self.heap_bytes += node.heap_bytes();
        self.len += node.len();
        self.nodes.insert(at, node);
    }

    fn remove_node(&mut self, at: usize) -> Node {
        let node = self.nodes.remove(at).expect("the node exists");
        self.heap_bytes -= node.heap_bytes();
        self.saved_bytes -= node.saved_bytes();
        self.len -= node.len();
        if self.nodes.len() * 4 < self.nodes.capacity() {
            self.nodes.shrink_to(self.nodes.len() * 2);
        }
        node
    }

    /// Splits a node so that one begins with the element at `location`; returns its number.
    fn split(&mut self, location: Location) -> usize {
        if location.index == 0 {
            return location.node;
        }
        let mut tail = Listpack::empty();
        self.change(location.node, |block| {
            let at = block.nth(location.index).expect("the element exists");
            tail = block.split_off(at);
        });
        self.insert_node(location.node + 1, Node::listpack(tail));
        location.node + 1
    }

    /// Merges a node with its neighbours if they are so small that they will not be split again soon.
    fn merge_around(&mut self, number: usize, size: NodeSize) {
        self.merge(number, size);
        if number > 0 {
            self.merge(number - 1, size);
        }
    }

    /// Merges a node with the next one, if both are small.
    fn merge(&mut self, number: usize, size: NodeSize) {
        let fill = |number: usize| self.nodes.get(number).and_then(Node::fill);
        let (Some(one), Some(next)) = (fill(number), fill(number + 1)) else { return };
        if size.half().holds_both(one, next) {
            let next = self.remove_node(number + 1).expanded();
            let next = next.block().expect("the node has a block");
            self.change(number, |block| block.append(next));
            self.expand_ends(1);
        }
    }
}

fn node_of(element: &[u8], size: NodeSize) -> Node {
    if size.is_exceeded_by(element.len()) {
        return Node::plain(element);
    }
    let mut listpack = Listpack::empty();
    listpack.push_back(Item::of(element));
    Node::listpack(listpack)
}

/// The indexes of the first elements equal to `text`, counted from `end`, in ascending order.
fn equal_in(node: &Node, text: &[u8], count: usize, end: End) -> Vec<usize> {
    let len = node.len();
    let (mut found, mut visited) = (Vec::new(), 0);
    node.find_map(end, 0, &mut |item| {
        if item.is(text) {
            found.push(if end == End::Head { visited } else { len - 1 - visited });
        }
        visited += 1;
        (found.len() == count).then_some(())
    });
    found.sort_unstable();
    found
}
