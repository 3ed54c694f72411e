//! An entry: a key with its value, its expiry time and its access word. `block.rs` has its memory layout,
//! `value.rs` the values, `packed.rs` small collections, `item.rs` what Memcached's items add; this file reads and changes entries.

mod block;
mod item;
pub(crate) mod packed;
mod shape;
mod value;

pub use block::{Content, StoredValue};
pub use block::{Entry, INLINE_BYTES_MAX};
pub use item::ItemMetadata;
pub(crate) use value::string_content;
pub use value::with_content;
pub use value::{DataType, StringRef, StringValue, Value};

use std::borrow::Cow;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use squall_clock::UnixMs;

use self::value::BUFFER_BYTES_MAX;
use crate::allocation::reserve_to_class;
use crate::collection::{Collection, ExpiringCollection};
use crate::cpu_cache::prefetch;
use crate::hash::{Hash, HashView};
use crate::rdb::RDB_VERSION;
use crate::table::Table;
use crate::time_series::Labels;

impl Entry {
    /// Whether the entry has expired at `now`. The caller decides what follows.
    #[inline]
    pub fn is_expired(&self, now: UnixMs) -> bool {
        self.expire_at().is_some_and(|at| at <= now)
    }

    /// The value, if it is a string.
    #[inline]
    pub fn string(&self) -> Option<StringRef<'_>> {
        match self.stored_value() {
            StoredValue::Int(n) => Some(StringRef::Int(n)),
            StoredValue::Bytes(bytes) => Some(StringRef::Bytes(bytes)),
            StoredValue::Object(Value::String(string)) => Some(string.as_ref()),
            StoredValue::Object(_) | StoredValue::SmallHash(_) | StoredValue::Packed(_) => None,
        }
    }

    /// The value, if it is a hash.
    #[inline]
    pub fn hash(&self) -> Option<HashView<'_>> {
        match self.stored_value() {
            StoredValue::SmallHash(listpack) => Some(HashView::of_small(listpack)),
            StoredValue::Object(Value::Hash(hash)) => Some(hash.view()),
            _ => None,
        }
    }

    /// The value, unless it is a small string or hash. A packed collection is unpacked.
    #[inline]
    pub fn value(&self) -> Option<Cow<'_, Value>> {
        match self.stored_value() {
            StoredValue::Object(value) => Some(Cow::Borrowed(value)),
            StoredValue::Packed(packed) => Some(Cow::Owned(packed.unpack(Vec::new()))),
            StoredValue::Int(_) | StoredValue::Bytes(_) | StoredValue::SmallHash(_) => None,
        }
    }

    /// The hash table of a large collection.
    #[inline]
    pub(crate) fn table(&self) -> Option<&Table> {
        match self.object()? {
            Value::Set(set) => set.table(),
            Value::Hash(hash) => hash.table(),
            Value::ZSet(zset) => zset.table(),
            _ => None,
        }
    }

    /// The name that OBJECT ENCODING gives the value.
    pub fn encoding(&self) -> &'static str {
        match self.stored_value() {
            StoredValue::Int(n) => StringRef::Int(n).encoding(false),
            StoredValue::Bytes(bytes) => StringRef::Bytes(bytes).encoding(false),
            StoredValue::Object(value) => value.encoding(),
            StoredValue::SmallHash(listpack) => HashView::of_small(listpack).encoding(),
            StoredValue::Packed(packed) => packed.unpack(Vec::new()).encoding(),
        }
    }

    /// A copy of the value; cheap even if the value is large.
    pub fn clone_value(&self) -> Value {
        match self.stored_value() {
            StoredValue::Int(n) => Value::String(StringValue::Int(n)),
            StoredValue::Bytes(bytes) => {
                Value::String(StringValue::from_bytes(bytes::Bytes::copy_from_slice(bytes)))
            }
            StoredValue::Object(value) => value.clone(),
            StoredValue::SmallHash(listpack) => Value::Hash(Hash::of_small(listpack, Vec::new())),
            StoredValue::Packed(packed) => packed.unpack(Vec::new()),
        }
    }

    /// When the first field of a hash or member of a set expires, if any does.
    #[inline]
    pub fn next_field_expiry(&self) -> Option<UnixMs> {
        match self.object() {
            Some(Value::Hash(hash)) => hash.next_expiry(),
            Some(Value::Set(set)) => set.next_expiry(),
            _ => None,
        }
    }

    /// Whether the entry is a hash all of whose fields have expired at `now`.
    pub fn has_only_expired_fields(&self, now: UnixMs) -> bool {
        let Some(Value::Hash(hash)) = self.object() else { return false };
        let Some(times) = hash.expiry_times().filter(|times| times.len() == hash.len()) else { return false };
        times.latest().is_some_and(|at| at <= now)
    }

    /// The labels of a time series.
    #[inline]
    pub(crate) fn series_labels(&self) -> Option<&Labels> {
        match self.object() {
            Some(Value::Module(value)) => value.series_labels(),
            _ => None,
        }
    }

    /// The oldest RDB version that can hold the value.
    #[inline]
    pub fn rdb_version(&self) -> u16 {
        match self.object() {
            Some(Value::Hash(hash)) => hash.rdb_version(),
            Some(Value::Stream(stream)) => stream.rdb_version(),
            Some(Value::Array(array)) => array.rdb_version(),
            _ => RDB_VERSION,
        }
    }

    /// Memory of the entry and its value.
    #[inline]
    pub fn memory_bytes(&self) -> usize {
        self.block_bytes() + self.object().map_or(0, Value::heap_bytes)
    }

    /// The memory that the entry would take if no list were compressed. This tells how much a reader of all of it gets.
    #[inline]
    pub fn expanded_bytes(&self) -> usize {
        match self.object() {
            Some(Value::List(list)) => self.memory_bytes() + list.saved_bytes(),
            _ => self.memory_bytes(),
        }
    }

    /// Begins to load the elements of a small collection, so that a snapshot need not wait for each in turn.
    #[inline]
    pub(crate) fn prefetch_small_collection(&self) {
        match self.stored_value() {
            StoredValue::SmallHash(listpack) => prefetch(listpack),
            StoredValue::Packed(packed) => prefetch(packed.bytes),
            StoredValue::Object(Value::Stream(stream)) => stream.entries.prefetch_first_block(),
            _ => {}
        }
    }

    pub fn append(&mut self, tail: &[u8]) {
        // Size classes grow by a seventh to a quarter, which keeps appending linear and the spare room small.
        match self.string_len() + tail.len() > BUFFER_BYTES_MAX {
            true => {
                let buffer = self.long_buffer_mut();
                if buffer.len() + tail.len() > buffer.capacity() {
                    // `BytesMut` itself would double its capacity. These conversions keep the allocation.
                    let mut grown = Vec::from(std::mem::take(buffer));
                    reserve_to_class(&mut grown, tail.len());
                    *buffer = Bytes::from(grown).into();
                }
                buffer.extend_from_slice(tail);
            }
            false => {
                let buffer = self.buffer_mut(tail.len());
                reserve_to_class(buffer, tail.len());
                buffer.extend_from_slice(tail);
            }
        }
    }

    pub fn set_range(&mut self, offset: usize, patch: &[u8]) {
        if patch.is_empty() {
            return;
        }
        let end = offset.checked_add(patch.len()).expect("the caller checked the resulting length");
        self.string_slice_mut(end)[offset..end].copy_from_slice(patch);
    }

    pub(crate) fn string_slice_mut(&mut self, len_min: usize) -> &mut [u8] {
        let len = self.string_len().max(len_min);
        if len <= BUFFER_BYTES_MAX {
            return self.string_bytes_mut(len);
        }
        let buffer = self.long_buffer_mut();
        if buffer.len() < len / 2 {
            // The allocator has zeroed pages, which need not be touched.
            let mut longer = BytesMut::zeroed(len);
            longer[..buffer.len()].copy_from_slice(buffer);
            *buffer = longer;
        }
        buffer.resize(len, 0);
        buffer
    }

    fn string_len(&self) -> usize {
        self.string().expect("the caller checked the type").len()
    }

    /// The string as a long buffer. It is copied only if a reply, a snapshot or another key shares it.
    fn long_buffer_mut(&mut self) -> &mut BytesMut {
        if !matches!(self.object(), Some(Value::String(StringValue::LongBuffer(_)))) {
            let bytes = match self.object_mut() {
                Some(Value::String(StringValue::Bytes(bytes))) => std::mem::take(&mut **bytes),
                Some(Value::String(StringValue::Buffer(buffer))) => std::mem::take(buffer).into(),
                _ => self.string().expect("the caller checked the type").to_bytes(),
            };
            self.set_content(Content::Object(Value::String(StringValue::LongBuffer(Arc::new(bytes.into())))));
        }
        match self.object_mut() {
            Some(Value::String(StringValue::LongBuffer(buffer))) => Arc::make_mut(buffer),
            _ => unreachable!("the value was just made a long buffer"),
        }
    }

    pub(crate) fn string_bytes_mut(&mut self, len_min: usize) -> &mut Vec<u8> {
        let buffer = self.buffer_mut(0);
        if buffer.len() < len_min {
            buffer.resize(len_min, 0);
        }
        buffer
    }

    /// The string as a buffer that can be changed in place; converts it if necessary.
    fn buffer_mut(&mut self, room: usize) -> &mut Vec<u8> {
        let string = self.string().expect("the caller checked the type");
        if !matches!(self.stored_value(), StoredValue::Object(Value::String(StringValue::Buffer(_)))) {
            let mut digits = itoa::Buffer::new();
            let old = string.as_bytes(&mut digits);
            let mut buffer = Vec::with_capacity(old.len() + room);
            buffer.extend_from_slice(old);
            self.set_content(Content::Object(Value::String(StringValue::Buffer(buffer))));
        }
        match self.object_mut() {
            Some(Value::String(StringValue::Buffer(buffer))) => buffer,
            _ => unreachable!("the value was just made a buffer"),
        }
    }
}

impl std::fmt::Debug for Entry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Entry")
            .field("key", &Bytes::copy_from_slice(self.key()))
            .field("value", &self.stored_value())
            .field("expire_at", &self.expire_at())
            .finish()
    }
}

/// An entry that was removed from the keyspace. Dropping it frees the value.
#[derive(Debug)]
pub struct Removed(pub Entry);

impl Removed {
    /// Whether the value is too large for the block, so that freeing it may take long.
    pub fn is_object(&self) -> bool {
        self.0.object().is_some()
    }

    pub fn into_value(self) -> Value {
        match self.0.stored_value() {
            StoredValue::Object(_) => self.0.into_object().expect("the value is an object"),
            _ => self.0.clone_value(),
        }
    }
}

impl std::ops::Deref for Removed {
    type Target = Entry;

    fn deref(&self) -> &Entry {
        &self.0
    }
}
