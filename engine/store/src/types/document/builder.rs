//! Building a value from its pieces, in order: small containers stay packed, and large ones become branches as soon as
//! they are too large. So a long text needs little memory beside the value that it becomes.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::branch::{Branch, Node, Part, Single};
use super::packed::{self, CONTAINER_HEAD, PACKED_MAX};
use super::run::key_hash;
use super::value::{Children, JsonValue, Number};

/// Objects with more members sort their keys to find equal ones.
const COMPARED_KEYS_MAX: usize = 24;

#[derive(Default)]
pub(super) struct Builder {
    /// The packed form of all that is unfinished.
    out: Vec<u8>,
    open: Vec<Open>,
    /// Whether objects may have equal keys, which are looked for then.
    checks_keys: bool,
    /// The hashes of the keys of all open objects, if they are checked.
    key_hashes: Vec<u64>,
    /// The whole value, if it is not packed.
    root: Option<Node>,
}

/// An array or object that is not finished.
struct Open {
    /// Where its head is in `out`. Its parts precede what follows there.
    at: usize,
    is_object: bool,
    parts: Vec<Part>,
    /// Where the latest child begins.
    child_at: usize,
    key_hashes_at: usize,
}

impl Builder {
    /// For a text of this length, whose objects may have equal keys.
    pub fn for_text(len: usize) -> Builder {
        let out = Vec::with_capacity(len.min(PACKED_MAX));
        Builder { out, checks_keys: true, ..Builder::default() }
    }

    /// A container with these children.
    pub fn copy<'a>(is_object: bool, children: impl IntoIterator<Item = (&'a [u8], JsonValue<'a>)>) -> Node {
        let mut builder = Builder::default();
        builder.open(is_object);
        for (key, value) in children {
            if is_object {
                builder.key(key);
            }
            builder.value(value);
        }
        builder.close();
        builder.finish()
    }

    /// The parts of a branch with these children.
    pub fn parts(is_object: bool, children: Vec<Single>) -> Vec<Part> {
        let mut builder = Builder::default();
        builder.open(is_object);
        for Single { key, node, .. } in children {
            if is_object {
                builder.key(&key);
            }
            builder.node(node);
        }
        builder.flush(builder.out.len());
        builder.open.pop().map(|open| open.parts).unwrap_or_default()
    }

    pub fn finish(mut self) -> Node {
        self.out.shrink_to_fit();
        self.root.unwrap_or(Node::Packed(self.out))
    }

    /// How many arrays and objects are open.
    pub fn depth(&self) -> usize {
        self.open.len()
    }

    /// Whether the innermost container is an object.
    pub fn is_in_object(&self) -> bool {
        self.open.last().is_some_and(|open| open.is_object)
    }

    pub fn open(&mut self, is_object: bool) {
        if self.open.is_empty() {
            // Enough for most documents.
            self.open.reserve(8);
            self.key_hashes.reserve(if self.checks_keys { 32 } else { 0 });
        }
        self.open.push(Open {
            at: self.out.len(),
            is_object,
            parts: Vec::new(),
            child_at: self.out.len() + CONTAINER_HEAD,
            key_hashes_at: self.key_hashes.len(),
        });
        self.out.extend_from_slice(&[if is_object { packed::OBJECT } else { packed::ARRAY }, 0, 0]);
    }

    /// Ends the array or object that was opened last. Of members with equal keys the last value stays, at the place of
    /// the first.
    pub fn close(&mut self) {
        let has_equal_keys = self.has_equal_keys();
        if self.open.last().is_some_and(|open| !open.parts.is_empty()) {
            self.flush(self.out.len());
        }
        let open = self.open.pop().expect("a container is open");
        self.key_hashes.truncate(open.key_hashes_at);
        let node = if open.parts.is_empty() {
            packed::close_container(&mut self.out, open.at);
            if !has_equal_keys {
                return self.child_ended();
            }
            Node::Packed(self.out[open.at..].to_vec())
        } else {
            Node::Branch(Arc::new(Branch::new(open.is_object, open.parts)))
        };
        self.out.truncate(open.at);
        self.node(if has_equal_keys { without_equal_keys(node.value().children()) } else { node });
    }

    #[inline]
    pub fn key(&mut self, key: &[u8]) {
        if self.checks_keys {
            self.key_hashes.push(key_hash(key));
        }
        packed::put_string(&mut self.out, key);
    }

    /// A literal: one of the heads without content.
    pub fn literal(&mut self, head: u8) {
        self.out.push(head);
        self.child_ended();
    }

    pub fn number(&mut self, number: Number) {
        packed::put_number(&mut self.out, number);
        self.child_ended();
    }

    #[inline]
    pub fn string(&mut self, text: &[u8]) {
        if text.len() > PACKED_MAX {
            return self.node(Node::Text(text.into()));
        }
        packed::put_string(&mut self.out, text);
        self.child_ended();
    }

    /// Adds a value of another document. A large one is shared.
    pub fn value(&mut self, value: JsonValue<'_>) {
        match value.run() {
            Some(run) => {
                self.out.extend_from_slice(run);
                self.child_ended();
            }
            None => self.node(value.to_node()),
        }
    }

    pub fn node(&mut self, node: Node) {
        if let Node::Packed(run) = node {
            self.out.extend_from_slice(&run);
            return self.child_ended();
        }
        let Some(open) = self.open.last_mut() else {
            self.root = Some(node);
            return;
        };
        let child_at = open.child_at;
        let key =
            if open.is_object { packed::string(&self.out[child_at..]).0.into() } else { Box::default() };
        self.out.truncate(child_at);
        self.flush(child_at);
        self.push_part(Part::single(key, node));
    }

    /// Keeps the run of the innermost container within its limit.
    #[inline]
    fn child_ended(&mut self) {
        let Some(open) = self.open.last_mut() else { return };
        let child_at = std::mem::replace(&mut open.child_at, self.out.len());
        if self.out.len() - open.at - CONTAINER_HEAD > PACKED_MAX {
            self.end_run(child_at);
        }
    }

    /// Ends the run before its last child, which made it too large.
    #[cold]
    fn end_run(&mut self, child_at: usize) {
        self.flush(child_at);
        let open = self.open.last_mut().expect("a container is open");
        let is_object = open.is_object;
        let start = open.at + CONTAINER_HEAD;
        if self.out.len() - start > PACKED_MAX {
            let child = &self.out[start..];
            let (key, value) = if is_object { packed::string(child) } else { (&[][..], child) };
            let part = Part::single(key.into(), Node::Packed(value.to_vec()));
            self.out.truncate(start);
            self.push_part(part);
        }
    }

    /// Makes a part of the innermost container's run up to here.
    fn flush(&mut self, end: usize) {
        let open = self.open.last_mut().expect("a container is open");
        let start = open.at + CONTAINER_HEAD;
        if end > start {
            open.parts.push(Part::run(self.out[start..end].to_vec(), open.is_object));
            self.out.drain(start..end);
        }
        open.child_at = self.out.len();
    }

    fn push_part(&mut self, part: Part) {
        let open = self.open.last_mut().expect("a container is open");
        open.parts.push(part);
        open.child_at = self.out.len();
    }

    /// Whether the innermost container probably has equal keys.
    fn has_equal_keys(&mut self) -> bool {
        let start = self.open.last().map_or(0, |open| open.key_hashes_at);
        let hashes = &mut self.key_hashes[start..];
        if hashes.len() <= COMPARED_KEYS_MAX {
            return (1..hashes.len()).any(|index| hashes[..index].contains(&hashes[index]));
        }
        hashes.sort_unstable();
        hashes.windows(2).any(|pair| pair[0] == pair[1])
    }
}

fn without_equal_keys(members: Children<'_>) -> Node {
    let mut places = BTreeMap::new();
    let mut unique: Vec<(&[u8], JsonValue<'_>)> = Vec::new();
    for (key, value) in members {
        match places.get(key) {
            Some(&place) => unique[place] = (key, value),
            None => {
                places.insert(key, unique.len());
                unique.push((key, value));
            }
        }
    }
    Builder::copy(true, unique)
}
