//! A large list: a sequence of nodes, each with a block (a listpack) of a few KiB. Clones share the nodes.
//!
//! Inserting at the front of a block moves all of its bytes. Therefore, in a list of several blocks, elements
//! pushed to the head are collected in a small block before the first one. The two count as one block in
//! every respect, and are joined when the small one has grown, or before any other change of them.

use std::collections::VecDeque;

use super::End;
use super::quicklist_node::{Node, NodeSize};
use crate::defrag::Defrag;
use crate::listpack::{Item, Listpack};

#[derive(Clone, Debug, Default)]
pub struct Quicklist {
    nodes: VecDeque<Node>,
    len: usize,
    heap_bytes: usize,
    /// Whether the first two nodes are parts of one block.
    is_front_split: bool,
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

    pub fn push(&mut self, end: End, element: &[u8], size: NodeSize) {
        match end {
            End::Head => self.push_front(element, size),
            End::Tail => self.push_back(element, size),
        }
    }

    fn push_back(&mut self, element: &[u8], size: NodeSize) {
        match self.nodes.back().and_then(Node::block) {
            Some(block) if size.has_room(block, element.len()) => {
                self.change(self.nodes.len() - 1, |block| block.push_back(Item::of(element)));
            }
            _ => self.insert_node(self.nodes.len(), node_of(element, size)),
        }
    }

    fn push_front(&mut self, element: &[u8], size: NodeSize) {
        if self.is_front_split && !self.front_has_room(element.len(), size) {
            self.join_front();
        }
        match self.nodes.front().and_then(Node::block) {
            Some(block) if size.has_room(block, element.len()) => {
                if !self.is_front_split && self.nodes.len() > 1 && block.byte_len() > FRONT_BYTES_MAX {
                    self.insert_node(0, Node::listpack(Listpack::empty()));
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

    pub fn get(&self, index: usize) -> Option<Item<'_>> {
        let location = self.locate(index)?;
        Some(self.nodes[location.node].get(location.index))
    }

    pub fn end(&self, end: End) -> Option<Item<'_>> {
        match end {
            End::Head => self.nodes.front()?.iter().next(),
            End::Tail => self.nodes.back()?.iter().next_back(),
        }
    }

    /// Replaces an existing element.
    pub fn set(&mut self, index: usize, element: &[u8], size: NodeSize) {
        self.join_front();
        let location = self.locate(index).expect("the caller has checked the index");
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
            if self.nodes[before].block().is_some_and(|block| size.has_room(block, element.len())) {
                return self.change(before, |block| block.push_back(Item::of(element)));
            }
        }
        if self.nodes[location.node].block().is_some_and(|block| size.has_room(block, element.len())) {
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
        let first = location.node;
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

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = Item<'_>> {
        self.nodes.iter().flat_map(Node::iter)
    }

    /// The elements from this index on.
    pub fn iter_from(&self, index: usize) -> impl Iterator<Item = Item<'_>> {
        let location = self.locate(index).unwrap_or(Location { node: self.nodes.len(), index: 0 });
        let first = self.nodes.get(location.node).map(|node| node.iter_from(location.index));
        let rest = self.nodes.iter().skip(location.node + 1).flat_map(Node::iter);
        first.into_iter().flatten().chain(rest)
    }

    /// The elements before this index in reverse order.
    pub fn iter_back_from(&self, index: usize) -> impl Iterator<Item = Item<'_>> {
        let location = self.locate(index).unwrap_or(Location { node: self.nodes.len(), index: 0 });
        let first = self.nodes.get(location.node).map(|node| node.iter_until(location.index).rev());
        let rest = self.nodes.range(..location.node).rev().flat_map(|node| node.iter().rev());
        first.into_iter().flatten().chain(rest)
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
        let node = &mut self.nodes[number];
        // Computed before the block is copied, since the copy may have less spare capacity.
        let (bytes, len) = (node.heap_bytes(), node.len());
        let block = node.block_mut().expect("the node has a block");
        change(block);
        self.heap_bytes = self.heap_bytes + node.heap_bytes() - bytes;
        self.len = self.len + node.len() - len;
    }

    fn insert_node(&mut self, at: usize, node: Node) {
        self.heap_bytes += node.heap_bytes();
        self.len += node.len();
        self.nodes.insert(at, node);
    }

    fn remove_node(&mut self, at: usize) -> Node {
        let node = self.nodes.remove(at).expect("the node exists");
        self.heap_bytes -= node.heap_bytes();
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
        let blocks = (self.nodes.get(number), self.nodes.get(number + 1));
        let (Some(Node::Listpack(one)), Some(Node::Listpack(next))) = blocks else { return };
        if size.half().holds_both(one, next) {
            let next = self.remove_node(number + 1);
            let next = next.block().expect("the node has a block");
            self.change(number, |block| block.append(next));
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
    let mut found: Vec<usize> = match end {
        End::Head => node
            .iter()
            .enumerate()
            .filter(|(_, item)| item.is(text))
            .map(|(index, _)| index)
            .take(count)
            .collect(),
        End::Tail => {
            let back = node.iter().rev().enumerate().filter(|(_, item)| item.is(text));
            back.map(|(index, _)| len - 1 - index).take(count).collect()
        }
    };
    found.sort_unstable();
    found
}
