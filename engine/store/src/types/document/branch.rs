//! Large values: an array or object whose children are in several parts. Clones share the parts until one of them
//! is changed, so a change copies a few kilobytes of a document of any size.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use super::builder::Builder;
use super::packed::{self, PACKED_MAX};
use super::run::Run;
use super::value::{Children, JsonValue};
use crate::allocation::{Buffer, arc_bytes};
use crate::defrag::Defrag;

/// A value with its memory. Only small values are packed.
#[derive(Clone)]
pub(super) enum Node {
    Packed(Vec<u8>),
    /// A long string.
    Text(Arc<[u8]>),
    Branch(Arc<Branch>),
}

/// A large array or object.
#[derive(Clone, Default)]
pub(super) struct Branch {
    pub is_object: bool,
    pub parts: Vec<Part>,
    /// Memory on the heap of all parts.
    pub part_bytes: usize,
    /// How many pieces of text it is written in.
    pub leaves: usize,
}

#[derive(Clone)]
pub(super) enum Part {
    /// Consecutive small children.
    Run(Arc<Run>),
    /// A large child.
    Single(Arc<Single>),
}

#[derive(Clone)]
pub(super) struct Single {
    /// Empty in an array.
    pub key: Box<[u8]>,
    pub node: Node,
    pub text_len: TextLen,
}

/// The length of a part's text, once a snapshot has needed it. A changed part forgets it.
#[derive(Default)]
pub(super) struct TextLen(AtomicU32);

/// Children that take the place of others.
pub(super) struct Replacement<'a> {
    /// The numbers of those that they replace.
    pub replaced: Range<usize>,
    pub run: &'a [u8],
    pub len: usize,
    /// Whether `run` is a value without its key, for a child that keeps its key.
    pub is_value: bool,
}

impl Node {
    pub fn value(&self) -> JsonValue<'_> {
        match self {
            Node::Packed(run) => JsonValue::packed(run),
            Node::Text(text) => JsonValue::text(text),
            Node::Branch(branch) => JsonValue::branch(branch),
        }
    }

    pub fn heap_bytes(&self) -> usize {
        match self {
            Node::Packed(run) => run.buffer_bytes(),
            Node::Text(text) => text.buffer_bytes(),
            Node::Branch(branch) => arc_bytes(size_of::<Branch>()) + branch.part_bytes,
        }
    }

    pub fn defragment(&mut self, defrag: &mut Defrag) {
        match self {
            Node::Packed(run) => defrag.vec(run),
            Node::Text(text) => defrag.arc_slice(text),
            Node::Branch(branch) => defrag.shared(branch, |branch, defrag| {
                defrag.vec(&mut branch.parts);
                defrag.each(&mut branch.parts, Part::defragment);
            }),
        }
    }

    pub fn leaves(&self) -> usize {
        match self {
            Node::Branch(branch) => branch.leaves,
            _ => 1,
        }
    }

    /// Replaces children of the container at `location` if the new ones fit into the run of the old ones. Returns
    /// false, and changes nothing, if they do not.
    pub fn splice_run(&mut self, location: &[u32], children: &Replacement<'_>) -> bool {
        match self {
            Node::Packed(run) => packed::splice(run, 0, location, children),
            Node::Text(_) => false,
            Node::Branch(branch) => {
                let is_done = Arc::make_mut(branch).splice_run(location, children);
                self.pack_small();
                is_done
            }
        }
    }

    /// Replaces children of the container at `location`.
    pub fn splice(&mut self, location: &[u32], replaced: Range<usize>, children: Vec<Single>) {
        if let Node::Packed(run) = self {
            *self = Node::Branch(Arc::new(Branch::of_packed(run)));
        }
        if let Node::Branch(branch) = self {
            Arc::make_mut(branch).splice(location, replaced, children);
            self.pack_small();
        }
    }

    /// Packs a branch that became small.
    fn pack_small(&mut self) {
        if let Node::Branch(branch) = self
            && branch.part_bytes <= PACKED_MAX / 4
        {
            *self = Builder::copy(branch.is_object, Children::of(branch));
        }
    }

    /// Frees some parts that nobody shares. Returns false when the rest can be dropped.
    pub fn free_part(&mut self) -> bool {
        const PARTS: usize = 8;
        let Node::Branch(branch) = self else { return false };
        let Some(branch) = Arc::get_mut(branch) else { return false };
        if let Some(Part::Single(single)) = branch.parts.last_mut()
            && let Some(single) = Arc::get_mut(single)
            && single.node.free_part()
        {
            return true;
        }
        branch.parts.truncate(branch.parts.len().saturating_sub(PARTS));
        !branch.parts.is_empty()
    }
}

impl Branch {
    pub fn new(is_object: bool, parts: Vec<Part>) -> Branch {
        let mut branch = Branch { is_object, parts, part_bytes: 0, leaves: 0 };
        branch.count();
        branch
    }

    fn of_packed(run: &[u8]) -> Branch {
        let is_object = run[0] == packed::OBJECT;
        let content = run[packed::CONTAINER_HEAD..].to_vec();
        let parts = if content.is_empty() { Vec::new() } else { vec![Part::run(content, is_object)] };
        Branch::new(is_object, parts)
    }

    fn count(&mut self) {
        self.part_bytes = self.parts.iter().map(Part::heap_bytes).sum();
        self.leaves = self.parts.iter().map(Part::leaves).sum();
    }

    /// The part with this child, and the number of the child within. Behind the last child, the end of the last part.
    fn locate(&self, mut number: usize) -> Option<(usize, usize)> {
        for (index, part) in self.parts.iter().enumerate() {
            let len = part.len();
            if number < len || (number == len && index + 1 == self.parts.len()) {
                return Some((index, number));
            }
            number -= len;
        }
        None
    }

    fn splice_run(&mut self, location: &[u32], children: &Replacement<'_>) -> bool {
        let first = location.first().map_or(children.replaced.start, |number| *number as usize);
        let Some((index, number)) = self.locate(first) else { return false };
        let is_object = self.is_object;
        let (bytes, leaves) = (self.parts[index].heap_bytes(), self.parts[index].leaves());
        let is_done = match (&mut self.parts[index], location.split_first()) {
            (Part::Run(run), Some((_, rest))) => {
                Arc::make_mut(run).splice_within(number, rest, children, is_object)
            }
            (Part::Run(run), None) => {
                number + children.replaced.len() <= run.len()
                    && Arc::make_mut(run).splice(number, children, is_object)
            }
            (Part::Single(single), Some((_, rest))) => {
                let single = Arc::make_mut(single);
                single.text_len.forget();
                single.node.splice_run(rest, children)
            }
            (Part::Single(_), None) => false,
        };
        if is_done && self.parts[index].len() == 0 {
            self.parts.remove(index);
            self.leaves -= leaves;
            self.part_bytes -= bytes;
        } else {
            self.leaves = self.leaves - leaves + self.parts[index].leaves();
            self.part_bytes = self.part_bytes - bytes + self.parts[index].heap_bytes();
        }
        is_done
    }

    fn splice(&mut self, location: &[u32], replaced: Range<usize>, children: Vec<Single>) {
        match location.split_first() {
            Some((&number, rest)) => {
                let index = self.cut_out(number as usize);
                if let Part::Single(single) = &mut self.parts[index] {
                    let single = Arc::make_mut(single);
                    single.text_len.forget();
                    single.node.splice(rest, replaced, children);
                }
            }
            None => {
                let (start, end) = (self.cut(replaced.start), self.cut(replaced.end));
                let parts = Builder::parts(self.is_object, children);
                let added = parts.len();
                self.parts.splice(start..end, parts);
                // Neighbours that are small become one.
                self.join(start + added);
                self.join(start);
            }
        }
        self.count();
    }

    /// Makes a part begin with this child; returns its number.
    fn cut(&mut self, number: usize) -> usize {
        let Some((index, number)) = self.locate(number) else { return 0 };
        let Part::Run(run) = &self.parts[index] else { return index + number };
        match number {
            0 => return index,
            number if number == run.len() => return index + 1,
            _ => {}
        }
        let at = run.child_start(number, self.is_object);
        let (left, right) = run.bytes().split_at(at);
        let halves = [left, right].map(|half| Part::run(half.to_vec(), self.is_object));
        self.parts.splice(index..=index, halves);
        index + 1
    }

    /// Gives a child a part of its own; returns the part's number.
    fn cut_out(&mut self, number: usize) -> usize {
        let index = self.cut(number);
        self.cut(number + 1);
        if let Part::Run(run) = &self.parts[index] {
            let (key, value) =
                if self.is_object { packed::string(run.bytes()) } else { (&[][..], run.bytes()) };
            self.parts[index] = Part::single(key.into(), Node::Packed(value.to_vec()));
        }
        index
    }

    /// Joins the part with the one before it if both are small runs.
    fn join(&mut self, index: usize) {
        if index == 0 || index >= self.parts.len() {
            return;
        }
        if let (Part::Run(left), Part::Run(right)) = (&self.parts[index - 1], &self.parts[index])
            && left.bytes().len() + right.bytes().len() <= PACKED_MAX / 2
        {
            let joined = Part::run([left.bytes(), right.bytes()].concat(), self.is_object);
            self.parts.splice(index - 1..=index, [joined]);
        }
    }
}

impl Part {
    pub fn run(bytes: Vec<u8>, is_object: bool) -> Part {
        Part::Run(Arc::new(Run::new(bytes, is_object)))
    }

    pub fn single(key: Box<[u8]>, node: Node) -> Part {
        Part::Single(Arc::new(Single { key, node, text_len: TextLen::default() }))
    }

    /// How many children it has.
    #[inline]
    pub fn len(&self) -> usize {
        match self {
            Part::Run(run) => run.len(),
            Part::Single(_) => 1,
        }
    }

    fn heap_bytes(&self) -> usize {
        size_of::<Part>()
            + match self {
                Part::Run(run) => run.heap_bytes(),
                Part::Single(single) => {
                    arc_bytes(size_of::<Single>()) + single.key.buffer_bytes() + single.node.heap_bytes()
                }
            }
    }

    fn defragment(&mut self, defrag: &mut Defrag) {
        match self {
            Part::Run(run) => defrag.shared(run, Run::defragment),
            Part::Single(single) => defrag.shared(single, |single, defrag| {
                defrag.boxed_slice(&mut single.key);
                single.node.defragment(defrag);
            }),
        }
    }

    pub fn leaves(&self) -> usize {
        match self {
            Part::Run(_) => 1,
            Part::Single(single) => single.node.leaves(),
        }
    }
}

impl TextLen {
    /// The known length, or else what `measure` returns.
    pub fn get(&self, measure: impl FnOnce() -> usize) -> usize {
        match self.0.load(Ordering::Relaxed) {
            0 => {
                let len = measure();
                self.0.store(u32::try_from(len).unwrap_or(0), Ordering::Relaxed);
                len
            }
            len => len as usize,
        }
    }

    pub fn forget(&mut self) {
        *self.0.get_mut() = 0;
    }
}

impl Clone for TextLen {
    fn clone(&self) -> TextLen {
        TextLen(AtomicU32::new(self.0.load(Ordering::Relaxed)))
    }
}
