//! Reads Python's pickle, in the protocols 2 to 5 as Python's module `pickletools` documents them.
//!
//! A pickle is a program for a stack machine. This machine calls nothing: an object becomes a map of its class, the arguments
//! of its constructor, and its attributes. The libraries for this format drop such objects, whose content is just what has
//! to be compared here.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{DEPTH_MAX, Node};

/// The first instruction of each pickle.
pub(super) const PROTOCOL: u8 = 0x80;
/// A string may hold another document. Its depth in the tree is not known yet when it is read, so it is charged
/// this much, which allows four pickles within each other.
const DEPTH_OF_STRING: usize = DEPTH_MAX / 4;
/// No counter or time is longer. A UUID is pickled as a number of about 16 bytes.
const DECIMAL_BYTES_MAX: usize = 12;
/// A reference to the memo is a copy here, so a short pickle could make a huge tree. Beyond this, it is not read.
const COPIED_NODES_MAX: usize = 200_000;

struct Machine<'a> {
    input: &'a [u8],
    depth: usize,
    stack: Vec<Value>,
    /// The heights of the stack at which the elements of unfinished containers begin.
    marks: Vec<usize>,
    memo: BTreeMap<u64, Value>,
    copied_nodes: usize,
}

#[derive(Clone)]
struct Value {
    node: Node,
    /// How many nodes the tree has, and how many levels.
    size: usize,
    height: usize,
}

/// Returns `None` if the bytes are no pickle, or have an instruction that is not known here.
pub(super) fn read(input: &[u8], depth: usize) -> Option<Node> {
    let mut machine = Machine {
        input,
        depth,
        stack: Vec::new(),
        marks: Vec::new(),
        memo: BTreeMap::new(),
        copied_nodes: 0,
    };
    loop {
        match machine.take(1)?[0] {
            // STOP. Bytes after it would escape the comparison, so such a value is not read as a pickle.
            b'.' => return Some(machine.stack.pop().filter(|_| machine.input.is_empty())?.node),
            instruction => machine.execute(instruction)?,
        }
        let height = machine.stack.last().map_or(0, |value| value.height);
        if height > DEPTH_MAX || machine.copied_nodes > COPIED_NODES_MAX {
            return None;
        }
    }
}

impl<'a> Machine<'a> {
    fn execute(&mut self, instruction: u8) -> Option<()> {
        match instruction {
            PROTOCOL => self.take(1).map(drop),
            // FRAME
            0x95 => self.take(8).map(drop),
            b'(' => {
                self.marks.push(self.stack.len());
                Some(())
            }
            // MEMOIZE, BINPUT, LONG_BINPUT
            0x94 => self.remember(self.memo.len() as u64),
            b'q' => self.number(1).and_then(|slot| self.remember(slot)),
            b'r' => self.number(4).and_then(|slot| self.remember(slot)),
            // BINGET, LONG_BINGET
            b'h' => self.number(1).and_then(|slot| self.recall(slot)),
            b'j' => self.number(4).and_then(|slot| self.recall(slot)),
            // EMPTY_LIST, EMPTY_TUPLE, EMPTY_SET; EMPTY_DICT
            b']' | b')' | 0x8f => self.push(Node::List(Vec::new())),
            b'}' => self.push(Node::Map(Vec::new())),
            // TUPLE, FROZENSET; TUPLE1 to TUPLE3
            b't' | 0x91 => self.combine_marked(|nodes| Some(Node::List(nodes))),
            0x85..=0x87 => self.combine(usize::from(instruction - 0x84), |nodes| Some(Node::List(nodes))),
            // APPEND; APPENDS, ADDITEMS
            b'a' => self.extend(1, append),
            b'e' | 0x90 => self.marked().and_then(|count| self.extend(count, append)),
            // SETITEM, SETITEMS, BUILD
            b's' => self.extend(2, set_items),
            b'u' => self.marked().and_then(|count| self.extend(count, set_items)),
            b'b' => self.extend(1, set_state),
            // STACK_GLOBAL
            0x93 => self.combine(2, |names| Some(Node::text(format_args!("{}.{}", names[0], names[1])))),
            // REDUCE, NEWOBJ; NEWOBJ_EX
            b'R' | 0x81 => self.combine(2, construct),
            0x92 => self.combine(3, construct),
            _ => self.read_constant(instruction).and_then(|node| self.push(node)),
        }
    }

    fn read_constant(&mut self, instruction: u8) -> Option<Node> {
        Some(match instruction {
            b'N' => Node::text("None"),
            0x88 => Node::text("True"),
            0x89 => Node::text("False"),
            // BININT1, BININT2, BININT, LONG1, BINFLOAT
            b'K' => Node::text(self.number(1)?),
            b'M' => Node::text(self.number(2)?),
            b'J' => signed(self.take(4)?),
            0x8a => signed(self.counted(1)?),
            b'G' => Node::text(f64::from_be_bytes(self.take(8)?.try_into().ok()?)),
            // Strings and bytes, with a length of one, four or eight bytes.
            0x8c | b'C' | b'U' => self.string(1)?,
            b'X' | b'B' | b'T' => self.string(4)?,
            0x8d | 0x8e | 0x96 => self.string(8)?,
            // GLOBAL
            b'c' => Node::Text([self.line()?, b".", self.line()?].concat().into()),
            _ => return None,
        })
    }

    fn take(&mut self, len: usize) -> Option<&'a [u8]> {
        self.input.split_off(..len)
    }

    fn line(&mut self) -> Option<&'a [u8]> {
        let len = self.input.iter().position(|byte| *byte == b'\n')?;
        Some(&self.take(len + 1)?[..len])
    }

    /// An unsigned number with its lowest byte first.
    fn number(&mut self, len: usize) -> Option<u64> {
        Some(self.take(len)?.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    /// Bytes that follow their length.
    fn counted(&mut self, length_bytes: usize) -> Option<&'a [u8]> {
        let len = self.number(length_bytes)?;
        self.take(usize::try_from(len).ok()?)
    }

    fn string(&mut self, length_bytes: usize) -> Option<Node> {
        let bytes = Bytes::copy_from_slice(self.counted(length_bytes)?);
        Some(Node::decode_at(&bytes, self.depth + DEPTH_OF_STRING))
    }

    fn push(&mut self, node: Node) -> Option<()> {
        let size = 1 + node.texts().len();
        self.stack.push(Value { node, size, height: 0 });
        Some(())
    }

    /// A container is remembered while it is still empty. A later reference to it stays so, which also cuts cycles.
    fn remember(&mut self, slot: u64) -> Option<()> {
        let value = self.stack.last()?.clone();
        self.copied_nodes += value.size;
        self.memo.insert(slot, value);
        Some(())
    }

    fn recall(&mut self, slot: u64) -> Option<()> {
        let value = self.memo.get(&slot)?.clone();
        self.copied_nodes += value.size;
        self.stack.push(value);
        Some(())
    }

    /// The number of values above the last mark.
    fn marked(&mut self) -> Option<usize> {
        self.stack.len().checked_sub(self.marks.pop()?)
    }

    fn combine_marked(&mut self, make: fn(Vec<Node>) -> Option<Node>) -> Option<()> {
        self.marked().and_then(|count| self.combine(count, make))
    }

    /// Replaces the top `count` values with one that contains them.
    fn combine(&mut self, count: usize, make: fn(Vec<Node>) -> Option<Node>) -> Option<()> {
        let parts = self.stack.split_off(self.stack.len().checked_sub(count)?);
        let size = 1 + parts.iter().map(|part| part.size).sum::<usize>();
        let height = 1 + parts.iter().map(|part| part.height).max().unwrap_or(0);
        let node = make(parts.into_iter().map(|part| part.node).collect())?;
        self.stack.push(Value { node, size, height });
        Some(())
    }

    /// Moves the top `count` values into the container below them.
    fn extend(&mut self, count: usize, add: fn(&mut Node, Vec<Node>) -> Option<()>) -> Option<()> {
        let parts = self.stack.split_off(self.stack.len().checked_sub(count)?);
        let container = self.stack.last_mut()?;
        container.size += parts.iter().map(|part| part.size).sum::<usize>();
        container.height = parts.iter().map(|part| part.height + 1).fold(container.height, usize::max);
        add(&mut container.node, parts.into_iter().map(|part| part.node).collect())
    }
}

fn append(container: &mut Node, elements: Vec<Node>) -> Option<()> {
    match container {
        Node::List(own) => own.extend(elements),
        // It is an object that is filled like a list, such as a deque.
        object => set_items(object, vec![Node::text("items"), Node::List(elements)])?,
    }
    Some(())
}

/// `items` has names and values in turn.
fn set_items(container: &mut Node, items: Vec<Node>) -> Option<()> {
    let Node::Map(fields) = container else { return None };
    let mut items = items.into_iter();
    while let Some(name) = items.next() {
        fields.push((name.into_name(), items.next()?));
    }
    fields.sort();
    Some(())
}

fn set_state(object: &mut Node, mut state: Vec<Node>) -> Option<()> {
    let items = match state.pop()? {
        Node::Map(attributes) => {
            attributes.into_iter().flat_map(|(name, value)| [Node::Text(name), value]).collect()
        }
        other => vec![Node::text("state"), other],
    };
    set_items(object, items)
}

/// `parts` are a class and the arguments of its constructor.
fn construct(mut parts: Vec<Node>) -> Option<Node> {
    let class = parts.remove(0);
    if class == Node::text("datetime.datetime")
        && let Some(Node::List(arguments)) = parts.first()
        && let Some(Node::Text(packed)) = arguments.first()
        && let Some(time) = iso_time(packed)
    {
        return Some(time);
    }
    let arguments = if parts.len() == 1 { parts.pop()? } else { Node::List(parts) };
    Some(Node::map(vec![("__class__".into(), class), ("__arguments__".into(), arguments)]))
}

/// As a text, a time is recognised as one, and a person can read it.
fn iso_time(packed: &[u8]) -> Option<Node> {
    let [year_high, year_low, month, day, hour, minute, second, high, middle, low] = *packed else {
        return None;
    };
    let year = u16::from_be_bytes([year_high, year_low]);
    let micros = u32::from_be_bytes([0, high, middle, low]);
    Some(Node::text(format_args!(
        "{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{micros:06}"
    )))
}

/// A number in two's complement, with its lowest byte first. A long one is written in hexadecimal, so that it is
/// masked as an identifier.
fn signed(bytes: &[u8]) -> Node {
    let highest_first = bytes.iter().rev();
    if bytes.len() > DECIMAL_BYTES_MAX {
        return Node::text(highest_first.map(|byte| format!("{byte:02x}")).collect::<String>());
    }
    let sign = if bytes.last().is_some_and(|byte| *byte >= 0x80) { -1 } else { 0 };
    Node::text(highest_first.fold(sign, |number: i128, byte| number << 8 | i128::from(*byte)))
}
