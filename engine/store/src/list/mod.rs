//! Lists: elements in order. A small list is a listpack, a large one a sequence of nodes with a listpack each
//! (`quicklist.rs`), of which the inner ones may be compressed. `rdb.rs` has the RDB format.
//!
//! An element of a compressed node exists only while that node is read. So a list has no iterator, and hands its
//! elements to a function instead.

pub mod compressed_node;
pub mod quicklist;
pub mod quicklist_node;
pub(crate) mod rdb;

use crate::allocation::box_bytes;
use crate::collection::{Collection, readable_when_packed};
use crate::defrag::Defrag;
use crate::digest::{Digest, DigestHash, mix};
use crate::entry::Value;
use crate::limits::EncodingLimits;
use crate::listpack::{Item, Listpack};
use quicklist::Quicklist;
use quicklist_node::{BlockFill, NodeSize, find_map_in_block};

/// An end of a list.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum End {
    Head,
    Tail,
}

/// A list.
#[derive(Clone, Debug)]
pub struct List {
    #[doc(hidden)]
    pub form: ListForm,
}

#[derive(Clone, Debug)]
pub enum ListForm {
    Listpack(Listpack),
    Quicklist(Box<Quicklist>),
}

impl List {
    pub fn len(&self) -> usize {
        match &self.form {
            ListForm::Listpack(listpack) => listpack.len(),
            ListForm::Quicklist(nodes) => nodes.len(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// A copy of the element with this index.
    pub fn get(&self, index: usize) -> Option<Vec<u8>> {
        self.find_map(End::Head, index, |element| Some(element.to_vec()))
    }

    /// The first or the last element.
    pub fn end(&self, end: End) -> Option<Item<'_>> {
        match (&self.form, end) {
            (ListForm::Listpack(listpack), End::Head) => listpack.iter().next(),
            (ListForm::Listpack(listpack), End::Tail) => listpack.iter().next_back(),
            (ListForm::Quicklist(nodes), end) => nodes.end(end),
        }
    }

    pub fn push(&mut self, end: End, element: &[u8], limits: &EncodingLimits) {
        let size = NodeSize::of(limits.list_node_size);
        match (self.listpack_with_room(element, size), end) {
            (Some(listpack), End::Head) => listpack.push_front(Item::of(element)),
            (Some(listpack), End::Tail) => listpack.push_back(Item::of(element)),
            (None, end) => self.quicklist_mut(limits).push(end, element, size),
        }
    }

    /// Removes up to `count` elements from one end.
    pub fn drop_end(&mut self, end: End, count: usize, limits: &EncodingLimits) {
        let count = count.min(self.len());
        let first = if end == End::Head { 0 } else { self.len() - count };
        self.remove_range(first, count, limits);
    }

    /// Replaces the element with this index; returns false if there is none.
    pub fn set(&mut self, index: usize, element: &[u8], limits: &EncodingLimits) -> bool {
        if index >= self.len() {
            return false;
        }
        let size = NodeSize::of(limits.list_node_size);
        match self.listpack_with_room(element, size) {
            Some(listpack) => {
                let at = listpack.nth(index).expect("the index is below the length");
                listpack.replace(at, Item::of(element));
            }
            None => self.quicklist_mut(limits).set(index, element, size),
        }
        self.shrink(size);
        true
    }

    /// Inserts before the element with this index, or at the end.
    pub fn insert(&mut self, index: usize, element: &[u8], limits: &EncodingLimits) {
        let size = NodeSize::of(limits.list_node_size);
        match self.listpack_with_room(element, size) {
            Some(listpack) => match listpack.nth(index) {
                Some(at) => listpack.insert_before(at, Item::of(element)),
                None => listpack.push_back(Item::of(element)),
            },
            None => self.quicklist_mut(limits).insert(index, element, size),
        }
    }

    /// Removes up to `count` elements from this index on.
    pub fn remove_range(&mut self, index: usize, count: usize, limits: &EncodingLimits) {
        let size = NodeSize::of(limits.list_node_size);
        match &mut self.form {
            ListForm::Listpack(listpack) => {
                if let Some(at) = listpack.nth(index) {
                    listpack.remove(at, count);
                }
            }
            ListForm::Quicklist(nodes) => {
                nodes.set_depth(limits.list_compress_depth);
                nodes.remove_range(index, count, size);
            }
        }
        self.shrink(size);
    }

    /// Removes up to `count` elements equal to `element`, beginning at `end`; returns their number.
    pub fn remove_equal(&mut self, element: &[u8], count: usize, end: End, limits: &EncodingLimits) -> usize {
        let size = NodeSize::of(limits.list_node_size);
        let removed = match &mut self.form {
            ListForm::Listpack(listpack) => remove_equal_in_listpack(listpack, Item::of(element), count, end),
            ListForm::Quicklist(nodes) => {
                nodes.set_depth(limits.list_compress_depth);
                nodes.remove_equal(Item::of(element), count, end, size)
            }
        };
        self.shrink(size);
        removed
    }

    /// Visits the elements from one end, except the `skipped` outermost ones, until `visit` returns a result.
    #[inline]
    pub fn find_map<T>(
        &self,
        from: End,
        skipped: usize,
        mut visit: impl FnMut(Item<'_>) -> Option<T>,
    ) -> Option<T> {
        match &self.form {
            ListForm::Listpack(listpack) => find_map_in_block(listpack, from, skipped, &mut visit),
            ListForm::Quicklist(nodes) => nodes.find_map(from, skipped, &mut visit),
        }
    }

    /// Visits up to `count` elements from one end, after the `skipped` outermost ones.
    #[inline]
    pub fn for_each(&self, from: End, skipped: usize, mut count: usize, mut visit: impl FnMut(Item<'_>)) {
        if count > 0 {
            self.find_map(from, skipped, |element| {
                visit(element);
                count -= 1;
                (count == 0).then_some(())
            });
        }
    }

    /// Copies of the elements that [`List::for_each`] visits.
    pub fn copies(&self, from: End, skipped: usize, count: usize) -> Vec<Vec<u8>> {
        let mut copies = Vec::with_capacity(count.min(self.len().saturating_sub(skipped)));
        self.for_each(from, skipped, count, |element| copies.push(element.to_vec()));
        copies
    }

    pub fn encoding(&self) -> &'static str {
        match &self.form {
            ListForm::Listpack(_) => "listpack",
            ListForm::Quicklist(_) => "quicklist",
        }
    }

    #[inline]
    pub(crate) fn heap_bytes(&self) -> usize {
        match &self.form {
            ListForm::Listpack(listpack) => listpack.heap_bytes(),
            ListForm::Quicklist(nodes) => box_bytes::<Quicklist>() + nodes.heap_bytes(),
        }
    }

    /// How many bytes the compression of nodes saves.
    pub(crate) fn saved_bytes(&self) -> usize {
        match &self.form {
            ListForm::Listpack(_) => 0,
            ListForm::Quicklist(nodes) => nodes.saved_bytes(),
        }
    }

    pub(crate) fn defragment(&mut self, defrag: &mut Defrag) {
        match &mut self.form {
            ListForm::Listpack(listpack) => listpack.defragment(defrag),
            ListForm::Quicklist(nodes) => {
                defrag.boxed(nodes);
                nodes.defragment(defrag);
            }
        }
    }

    pub(crate) fn of_listpack(listpack: Listpack) -> List {
        List { form: ListForm::Listpack(listpack) }
    }

    pub(crate) fn listpack(&self) -> Option<&Listpack> {
        match &self.form {
            ListForm::Listpack(listpack) => Some(listpack),
            ListForm::Quicklist(_) => None,
        }
    }

    pub(crate) fn into_buffer(self) -> Vec<u8> {
        match self.form {
            ListForm::Listpack(listpack) => listpack.into_buffer(),
            ListForm::Quicklist(_) => Vec::new(),
        }
    }

    pub(crate) fn mix_into<H: DigestHash>(&self, digest: &mut Digest) {
        let mut digits = itoa::Buffer::new();
        self.for_each(End::Head, 0, self.len(), |element| mix::<H>(digest, element.as_bytes(&mut digits)));
    }

    /// Frees a part of a removed list; returns false when nothing is left.
    pub(crate) fn free_part(&mut self) -> bool {
        match &mut self.form {
            ListForm::Listpack(_) => false,
            ListForm::Quicklist(nodes) => nodes.pop_node(),
        }
    }

    /// The listpack of a small list, if it has room for the element.
    #[inline]
    fn listpack_with_room(&mut self, element: &[u8], size: NodeSize) -> Option<&mut Listpack> {
        match &mut self.form {
            ListForm::Listpack(listpack) if size.has_room(BlockFill::of(listpack), element.len()) => {
                Some(listpack)
            }
            _ => None,
        }
    }

    /// The nodes; converts a small list first.
    fn quicklist_mut(&mut self, limits: &EncodingLimits) -> &mut Quicklist {
        if let ListForm::Listpack(listpack) = &mut self.form {
            self.form = ListForm::Quicklist(Box::new(Quicklist::of(std::mem::take(listpack))));
        }
        match &mut self.form {
            ListForm::Quicklist(nodes) => {
                nodes.set_depth(limits.list_compress_depth);
                nodes
            }
            ListForm::Listpack(_) => unreachable!("the list was just converted"),
        }
    }

    /// Converts the list to a listpack if that is at most half full.
    fn shrink(&mut self, size: NodeSize) {
        let ListForm::Quicklist(nodes) = &self.form else { return };
        if nodes.len() == 0 {
            self.form = ListForm::Listpack(Listpack::empty());
        } else if let Some(block) = nodes.only_block().filter(|block| size.half().holds(block)) {
            self.form = ListForm::Listpack(block.clone());
        }
    }
}

readable_when_packed!(List);

impl Collection for List {
    fn downcast_mut(value: &mut Value) -> Option<&mut List> {
        match value {
            Value::List(list) => Some(list),
            _ => None,
        }
    }

    fn into_value(self) -> Value {
        Value::List(self)
    }

    fn is_empty(&self) -> bool {
        List::is_empty(self)
    }

    #[inline]
    fn heap_bytes(&self) -> usize {
        List::heap_bytes(self)
    }
}

impl Default for List {
    fn default() -> List {
        List { form: ListForm::Listpack(Listpack::empty()) }
    }
}

/// Lists are equal if their elements are, in whatever encoding.
impl PartialEq for List {
    fn eq(&self, other: &List) -> bool {
        const PART_LEN: usize = 4096;
        let is_equal_from =
            |first| self.copies(End::Head, first, PART_LEN) == other.copies(End::Head, first, PART_LEN);
        self.len() == other.len() && (0..self.len()).step_by(PART_LEN).all(is_equal_from)
    }
}

fn remove_equal_in_listpack(listpack: &mut Listpack, element: Item<'_>, count: usize, end: End) -> usize {
    let mut at = match end {
        End::Head => listpack.first(),
        End::Tail => listpack.last(),
    };
    let mut removed = 0;
    while let Some(here) = at.filter(|_| removed < count) {
        let is_equal = listpack.get(here) == element;
        let before = if end == End::Tail { listpack.previous(here) } else { None };
        at = match (is_equal, end) {
            (true, End::Head) => listpack.remove(here, 1),
            (true, End::Tail) => {
                listpack.remove(here, 1);
                before
            }
            (false, End::Head) => listpack.next(here),
            (false, End::Tail) => before,
        };
        removed += usize::from(is_equal);
    }
    removed
}
