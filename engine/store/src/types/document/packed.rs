//! The packed form of small values: one run of bytes that needs no pointers.
//!
//! ```text
//! value  := head content                 the head has the kind, and for short values also their content
//! array  := ARRAY  len:u16 value*        `len` counts the bytes that follow
//! object := OBJECT len:u16 (key value)*  a key has the form of a string
//! string := SHORT_STRING+len text  |  STRING len:u32 text
//! ```
//! Arrays and objects have a length of fixed width, so that a change within only adds to the lengths around it.

use std::ops::Range;

use super::branch::Replacement;
use super::value::Number;

pub(super) const NULL: u8 = 0;
pub(super) const FALSE: u8 = 1;
pub(super) const TRUE: u8 = 2;
const FLOAT: u8 = 3;
const UNSIGNED: u8 = 4;
const INT8: u8 = 5;
const INT16: u8 = 6;
const INT32: u8 = 7;
const INT64: u8 = 8;
const STRING: u8 = 9;
pub(super) const ARRAY: u8 = 10;
pub(super) const OBJECT: u8 = 11;
/// Integers from 0 to 63 are in their head.
const SMALL_INT: u8 = 0x40;
/// Strings of up to 127 bytes have their length in the head.
const SHORT_STRING: u8 = 0x80;

/// The bytes of an array or object before its content.
pub(super) const CONTAINER_HEAD: usize = 3;
/// The size of a packed value, and of a run of children, at most. A larger one becomes a branch.
pub(super) const PACKED_MAX: usize = 16 * 1024;

/// A value whose content needs no further step.
#[derive(Clone, Copy)]
pub(super) enum Unpacked<'a> {
    Null,
    Bool(bool),
    Number(Number),
    String(&'a [u8]),
    /// The run of its children.
    Array(&'a [u8]),
    Object(&'a [u8]),
}

/// The size of the value at the start of a run.
#[inline]
pub(super) fn size(run: &[u8]) -> usize {
    match run[0] {
        head @ SHORT_STRING.. => 1 + usize::from(head - SHORT_STRING),
        SMALL_INT.. | NULL..=TRUE => 1,
        ARRAY | OBJECT => CONTAINER_HEAD + content_len(run),
        STRING => 5 + string_len(run),
        INT8 => 2,
        INT16 => 3,
        INT32 => 5,
        _ => 9,
    }
}

#[inline]
fn content_len(run: &[u8]) -> usize {
    usize::from(u16::from_le_bytes([run[1], run[2]]))
}

#[inline]
fn string_len(run: &[u8]) -> usize {
    u32::from_le_bytes([run[1], run[2], run[3], run[4]]) as usize
}

/// Decodes the value at the start of a run.
#[inline]
pub(super) fn unpack(run: &[u8]) -> Unpacked<'_> {
    let int = |number: i64| Unpacked::Number(Number::Int(number));
    match run[0] {
        SHORT_STRING.. => Unpacked::String(string(run).0),
        head @ SMALL_INT.. => int(i64::from(head - SMALL_INT)),
        NULL => Unpacked::Null,
        FALSE => Unpacked::Bool(false),
        TRUE => Unpacked::Bool(true),
        ARRAY => Unpacked::Array(&run[CONTAINER_HEAD..CONTAINER_HEAD + content_len(run)]),
        OBJECT => Unpacked::Object(&run[CONTAINER_HEAD..CONTAINER_HEAD + content_len(run)]),
        STRING => Unpacked::String(string(run).0),
        INT8 => int(i64::from(run[1] as i8)),
        INT16 => int(i64::from(i16::from_le_bytes(cut(run)))),
        INT32 => int(i64::from(i32::from_le_bytes(cut(run)))),
        INT64 => int(i64::from_le_bytes(cut(run))),
        UNSIGNED => Unpacked::Number(Number::Unsigned(u64::from_le_bytes(cut(run)))),
        _ => Unpacked::Number(Number::Float(f64::from_le_bytes(cut(run)))),
    }
}

#[inline]
fn cut<const N: usize>(run: &[u8]) -> [u8; N] {
    run[1..=N].try_into().expect("a slice of this length")
}

/// The string or key at the start of a run, and what follows it.
#[inline]
pub(super) fn string(run: &[u8]) -> (&[u8], &[u8]) {
    match run[0] {
        head @ SHORT_STRING.. => run[1..].split_at(usize::from(head - SHORT_STRING)),
        _ => run[5..].split_at(string_len(run)),
    }
}

pub(super) fn put_string(out: &mut Vec<u8>, text: &[u8]) {
    match text.len() {
        len @ 0..=127 => out.push(SHORT_STRING + len as u8),
        len => {
            out.push(STRING);
            out.extend_from_slice(&(len as u32).to_le_bytes());
        }
    }
    out.extend_from_slice(text);
}

pub(super) fn put_number(out: &mut Vec<u8>, number: Number) {
    let (head, bytes, len) = match number {
        Number::Int(small @ 0..=63) => return out.push(SMALL_INT + small as u8),
        Number::Int(number) => {
            let (head, len) = match number {
                -0x80..0x80 => (INT8, 1),
                -0x8000..0x8000 => (INT16, 2),
                -0x8000_0000..0x8000_0000 => (INT32, 4),
                _ => (INT64, 8),
            };
            (head, number.to_le_bytes(), len)
        }
        Number::Unsigned(number) => (UNSIGNED, number.to_le_bytes(), 8),
        Number::Float(number) => (FLOAT, number.to_le_bytes(), 8),
    };
    out.push(head);
    out.extend_from_slice(&bytes[..len]);
}

/// Writes the length of the container at `at`, which ends with the run.
pub(super) fn close_container(run: &mut [u8], at: usize) {
    let len = (run.len() - at - CONTAINER_HEAD) as u16;
    run[at + 1..at + CONTAINER_HEAD].copy_from_slice(&len.to_le_bytes());
}

/// Where the child with this number begins in a run of children, together with its key. The end, if there are fewer.
pub(super) fn child_start(run: &[u8], number: usize, is_object: bool) -> usize {
    let mut rest = run;
    for _ in 0..number {
        if rest.is_empty() {
            break;
        }
        if is_object {
            rest = string(rest).1;
        }
        rest = &rest[size(rest)..];
    }
    run.len() - rest.len()
}

/// How many children a run has.
pub(super) fn children_len(mut run: &[u8], is_object: bool) -> usize {
    let mut len = 0;
    while !run.is_empty() {
        if is_object {
            run = string(run).1;
        }
        run = &run[size(run)..];
        len += 1;
    }
    len
}

/// Where the value of a child begins in a run of children.
pub(super) fn value_start(run: &[u8], number: usize, is_object: bool) -> usize {
    let start = child_start(run, number, is_object);
    if is_object && start < run.len() { run.len() - string(&run[start..]).1.len() } else { start }
}

/// Replaces children of a container. The container is found from the value that begins at `at`, by the numbers of
/// children. Returns false, and changes nothing, if the result would be too large.
pub(super) fn splice(run: &mut Vec<u8>, at: usize, location: &[u32], children: &Replacement<'_>) -> bool {
    let (content_at, len_before) = (at + CONTAINER_HEAD, run.len());
    let is_done = match location.split_first() {
        Some((number, rest)) => {
            let child = content_at + value_start(&run[content_at..], *number as usize, run[at] == OBJECT);
            splice(run, child, rest, children)
        }
        None => splice_children(run, at, children),
    };
    let len = (content_len(&run[at..]) + run.len() - len_before) as u16;
    run[at + 1..content_at].copy_from_slice(&len.to_le_bytes());
    is_done
}

/// Replaces children of the container at `at`, and leaves its length to the caller.
fn splice_children(run: &mut Vec<u8>, at: usize, children: &Replacement<'_>) -> bool {
    let (content_at, is_object) = (at + CONTAINER_HEAD, run[at] == OBJECT);
    let content = &run[content_at..content_at + content_len(&run[at..])];
    let child = child_start(content, children.replaced.start, is_object);
    let end = child + child_start(&content[child..], children.replaced.len(), is_object);
    let start = if children.is_value { child + value_start(&content[child..], 0, is_object) } else { child };
    if run.len() - (end - start) + children.run.len() > PACKED_MAX {
        return false;
    }
    replace(run, content_at + start..content_at + end, children.run);
    true
}

/// Replaces bytes of a run or cells of its tables, and gives back memory that the list no longer needs.
pub(super) fn replace<T: Copy>(list: &mut Vec<T>, replaced: Range<usize>, cells: &[T]) {
    if replaced.len() == cells.len() {
        return list[replaced].copy_from_slice(cells);
    }
    let len = list.len() - replaced.len() + cells.len();
    if len > list.capacity() {
        // An eighth more than needed, where `Vec` would double.
        list.reserve_exact(len + len / 8 - list.len());
    }
    list.splice(replaced, cells.iter().copied());
    if list.capacity() > len + len / 4 + 16 {
        list.shrink_to_fit();
    }
}
