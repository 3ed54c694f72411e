//! Values without their keys: what a command stores, what RENAME moves, and what does not fit into an entry's
//! block.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};

use super::block::{Content, INLINE_BYTES_MAX};
use super::packed::{Packed, SMALL_BYTES_MAX};
use crate::allocation::{Buffer, allocation_bytes, box_bytes};
use crate::array::Array;
use crate::defrag::Defrag;
use crate::hash::Hash;
use crate::list::List;
use crate::number::parse_i64;
use crate::set::Set;
use crate::stream::Stream;
use crate::types::{ModuleType, ModuleValue};
use crate::zset::ZSet;

/// The data type of a value, as in TYPE.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DataType {
    String,
    List,
    Set,
    ZSet,
    Hash,
    Module(ModuleType),
    Stream,
    Array,
}

impl DataType {
    pub fn name(self) -> &'static str {
        match self {
            DataType::String => "string",
            DataType::List => "list",
            DataType::Set => "set",
            DataType::ZSet => "zset",
            DataType::Hash => "hash",
            DataType::Module(module) => module.name(),
            DataType::Stream => "stream",
            DataType::Array => "array",
        }
    }

    /// The number in digests, which all modules share.
    pub(crate) fn digest_number(self) -> u32 {
        match self {
            DataType::String => 0,
            DataType::List => 1,
            DataType::Set => 2,
            DataType::ZSet => 3,
            DataType::Hash => 4,
            DataType::Module(_) => 5,
            DataType::Stream => 6,
            DataType::Array => 7,
        }
    }
}

/// A value without its key. Cloning a large collection is cheap: the clones share all parts that neither of
/// them changes.
#[derive(Clone, PartialEq, Debug)]
pub enum Value {
    String(StringValue),
    List(List),
    Set(Set),
    Hash(Hash),
    Stream(Box<Stream>),
    Module(Box<dyn ModuleValue>),
    Array(Box<Array>),
    ZSet(ZSet),
}

/// Entries contain values in their blocks.
const _: () = assert!(size_of::<Value>() <= 32);

/// A string in one of its encodings.
#[derive(Clone, Debug)]
pub enum StringValue {
    /// `int`: the decimal form of this number.
    Int(i64),
    /// `embstr` or `raw`, depending on the length: stored as a whole. Boxed, so that a `Value` is no larger
    /// than a collection.
    Bytes(Box<Bytes>),
    /// `raw`: changed in place by APPEND or SETRANGE, with spare capacity.
    Buffer(Vec<u8>),
    /// `raw`: the same for a long one. Replies and snapshots share it, and it is copied if it changes meanwhile.
    LongBuffer(Arc<BytesMut>),
}

/// A longer string that is changed in place is a [`StringValue::LongBuffer`].
pub(super) const BUFFER_BYTES_MAX: usize = 256 * 1024;

/// Longest string with the encoding `embstr`.
pub(super) const EMBSTR_BYTES_MAX: usize = 44;

impl Value {
    /// A string; stored as an integer if it is one.
    pub fn string(bytes: &[u8]) -> Value {
        Value::String(match parse_i64(bytes) {
            Some(n) => StringValue::Int(n),
            None => StringValue::from_bytes(Bytes::copy_from_slice(bytes)),
        })
    }

    /// As [`Value::string`], without copying a long string.
    pub fn from_bytes(bytes: Bytes) -> Value {
        Value::String(match parse_i64(&bytes) {
            Some(n) => StringValue::Int(n),
            None => StringValue::from_bytes(bytes),
        })
    }

    pub fn data_type(&self) -> DataType {
        match self {
            Value::String(_) => DataType::String,
            Value::List(_) => DataType::List,
            Value::Set(_) => DataType::Set,
            Value::Hash(_) => DataType::Hash,
            Value::Stream(_) => DataType::Stream,
            Value::Module(value) => DataType::Module(value.module_type()),
            Value::Array(_) => DataType::Array,
            Value::ZSet(_) => DataType::ZSet,
        }
    }

    /// The name that OBJECT ENCODING gives it.
    pub fn encoding(&self) -> &'static str {
        match self {
            Value::String(string) => string.as_ref().encoding(matches!(string, StringValue::Buffer(_))),
            Value::List(list) => list.encoding(),
            Value::Set(set) => set.encoding(),
            Value::Hash(hash) => hash.encoding(),
            Value::Stream(stream) => stream.encoding(),
            Value::Module(value) => value.encoding(),
            Value::Array(array) => array.encoding(),
            Value::ZSet(zset) => zset.encoding(),
        }
    }

    /// Memory on the heap, without the value itself.
    #[inline]
    pub(crate) fn heap_bytes(&self) -> usize {
        match self {
            Value::String(StringValue::Int(_)) => 0,
            Value::String(StringValue::Bytes(bytes)) => box_bytes::<Bytes>() + allocation_bytes(bytes.len()),
            Value::String(StringValue::Buffer(buffer)) => buffer.buffer_bytes(),
            Value::String(StringValue::LongBuffer(buffer)) => {
                box_bytes::<([usize; 2], BytesMut)>() + allocation_bytes(buffer.capacity())
            }
            Value::List(list) => list.heap_bytes(),
            Value::Set(set) => set.heap_bytes(),
            Value::Hash(hash) => hash.heap_bytes(),
            Value::Stream(stream) => stream.heap_bytes(),
            Value::Module(value) => value.heap_bytes(),
            Value::Array(array) => array.heap_bytes(),
            Value::ZSet(zset) => zset.heap_bytes(),
        }
    }

    /// Whether it is an empty collection, whose key has to be deleted.
    pub fn is_empty_collection(&self) -> bool {
        match self {
            Value::String(_) => false,
            Value::List(list) => list.is_empty(),
            Value::Set(set) => set.is_empty(),
            Value::Hash(hash) => hash.is_empty(),
            Value::Stream(_) => false,
            Value::Module(value) => value.is_empty(),
            Value::Array(array) => array.is_empty(),
            Value::ZSet(zset) => zset.is_empty(),
        }
    }

    /// The memory of a collection that was unpacked, to be used again.
    pub(crate) fn into_buffer(self) -> Vec<u8> {
        match self {
            Value::List(list) => list.into_buffer(),
            Value::Set(set) => set.into_buffer(),
            Value::Hash(hash) => hash.into_buffer(),
            Value::ZSet(zset) => zset.into_buffer(),
            _ => Vec::new(),
        }
    }

    /// A collection that was unpacked, without the room that its buffer has had for others.
    pub(crate) fn without_spare_capacity(self) -> Value {
        if self.heap_bytes() <= 2 * SMALL_BYTES_MAX { self.clone() } else { self }
    }

    pub(super) fn defragment(&mut self, defrag: &mut Defrag) {
        match self {
            Value::Module(value) => {
                defrag.module(value);
                value.defragment(defrag);
            }
            Value::Array(array) => {
                defrag.boxed(array);
                array.defragment(defrag);
            }
            Value::String(StringValue::Int(_) | StringValue::LongBuffer(_)) => {}
            Value::String(StringValue::Bytes(bytes)) => defrag.boxed(bytes),
            Value::String(StringValue::Buffer(buffer)) => defrag.vec(buffer),
            Value::List(list) => list.defragment(defrag),
            Value::Set(set) => set.defragment(defrag),
            Value::Hash(hash) => hash.defragment(defrag),
            Value::ZSet(zset) => zset.defragment(defrag),
            Value::Stream(stream) => {
                defrag.boxed(stream);
                stream.defragment(defrag);
            }
        }
    }

    /// Frees a part of a large collection that was removed; returns false when the rest can be dropped.
    pub(crate) fn free_part(&mut self) -> bool {
        match self {
            Value::String(_) => false,
            Value::List(list) => list.free_part(),
            Value::Set(set) => set.free_part(),
            Value::Hash(hash) => hash.free_part(),
            Value::Stream(stream) => stream.free_part(),
            Value::Module(value) => value.free_part(),
            Value::Array(array) => array.free_part(),
            Value::ZSet(zset) => zset.free_part(),
        }
    }
}

impl StringValue {
    /// A string that is stored as a whole, even if it is an integer.
    pub fn from_bytes(bytes: Bytes) -> StringValue {
        StringValue::Bytes(Box::new(bytes))
    }

    /// A string that is going to be changed in place.
    pub fn from_buffer(buffer: Vec<u8>) -> StringValue {
        match buffer.len() > BUFFER_BYTES_MAX {
            true => StringValue::LongBuffer(Arc::new(Bytes::from(buffer).into())),
            false => StringValue::Buffer(buffer),
        }
    }

    #[inline]
    pub fn as_ref(&self) -> StringRef<'_> {
        match self {
            StringValue::Int(n) => StringRef::Int(*n),
            StringValue::Bytes(bytes) if bytes.len() > INLINE_BYTES_MAX => StringRef::Shared(bytes),
            StringValue::Bytes(bytes) => StringRef::Bytes(bytes),
            StringValue::Buffer(buffer) => StringRef::Bytes(buffer),
            StringValue::LongBuffer(buffer) => StringRef::LongBuffer(buffer),
        }
    }
}

/// Strings are equal if their bytes are, in whatever encoding.
impl PartialEq for StringValue {
    fn eq(&self, other: &StringValue) -> bool {
        let (mut this, mut that) = (itoa::Buffer::new(), itoa::Buffer::new());
        self.as_ref().as_bytes(&mut this) == other.as_ref().as_bytes(&mut that)
    }
}

/// A borrowed string.
#[derive(Clone, Copy, Debug)]
pub enum StringRef<'a> {
    Int(i64),
    Bytes(&'a [u8]),
    /// Longer than [`INLINE_BYTES_MAX`]; it can be shared without a copy.
    Shared(&'a Bytes),
    /// It can be shared, too.
    LongBuffer(&'a Arc<BytesMut>),
}

/// Keeps a long buffer for the [`Bytes`] that show it.
struct BufferOwner(Arc<BytesMut>);

impl AsRef<[u8]> for BufferOwner {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl<'a> StringRef<'a> {
    /// The bytes of the string; an integer is printed into `digits`.
    pub fn as_bytes<'b>(&self, digits: &'b mut itoa::Buffer) -> &'b [u8]
    where
        'a: 'b,
    {
        match *self {
            StringRef::Int(n) => digits.format(n).as_bytes(),
            StringRef::Bytes(bytes) => bytes,
            StringRef::Shared(bytes) => bytes,
            StringRef::LongBuffer(buffer) => buffer,
        }
    }

    /// The bytes of the string, shared if possible, otherwise copied.
    pub fn to_bytes(&self) -> Bytes {
        match *self {
            StringRef::Shared(bytes) => bytes.clone(),
            StringRef::LongBuffer(buffer) => Bytes::from_owner(BufferOwner(buffer.clone())),
            other => Bytes::copy_from_slice(other.as_bytes(&mut itoa::Buffer::new())),
        }
    }

    /// The length of the string in bytes.
    #[expect(clippy::len_without_is_empty, reason = "no caller needs `is_empty`")]
    pub fn len(&self) -> usize {
        match *self {
            StringRef::Int(n) => itoa::Buffer::new().format(n).len(),
            StringRef::Bytes(bytes) => bytes.len(),
            StringRef::Shared(bytes) => bytes.len(),
            StringRef::LongBuffer(buffer) => buffer.len(),
        }
    }

    /// The name of the encoding; it depends on whether the string was changed in place.
    pub(super) fn encoding(&self, changed_in_place: bool) -> &'static str {
        match self {
            StringRef::Int(_) => "int",
            StringRef::Bytes(bytes) if bytes.len() <= EMBSTR_BYTES_MAX && !changed_in_place => "embstr",
            StringRef::Bytes(_) | StringRef::Shared(_) | StringRef::LongBuffer(_) => "raw",
        }
    }
}

/// How a string is stored.
#[inline]
pub(crate) fn string_content(bytes: &[u8]) -> Content<'_> {
    if bytes.len() <= INLINE_BYTES_MAX {
        match parse_i64(bytes) {
            Some(n) => Content::Int(n),
            None => Content::Bytes(bytes),
        }
    } else {
        Content::Object(Value::String(StringValue::from_bytes(Bytes::copy_from_slice(bytes))))
    }
}

/// Calls `place` with the best way to store `value`.
pub fn with_content<R>(value: Value, store: impl FnOnce(Content<'_>) -> R) -> R {
    match value {
        Value::String(StringValue::Int(n)) => store(Content::Int(n)),
        Value::String(StringValue::Bytes(bytes)) if bytes.len() <= INLINE_BYTES_MAX => {
            store(Content::Bytes(&bytes))
        }
        Value::Hash(ref hash) if let Some(listpack) = hash.small() => store(Content::SmallHash(listpack)),
        Value::List(_) | Value::Set(_) | Value::ZSet(_) => {
            match Packed::of(&value, &mut [0; SMALL_BYTES_MAX]) {
                Some(packed) => store(Content::Packed(packed)),
                None => store(Content::Object(value)),
            }
        }
        value => store(Content::Object(value)),
    }
}
