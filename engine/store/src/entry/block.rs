//! The memory layout of an entry: one key with its value in one heap block.
//!
//! ```text
//! 0      1         2           4        8
//! | bits | key_len | value_len | access | long_key_len? | expire_at? | key ... | value ... | item?  (padding to a size class)
//!    u8      u8         u16       u32        u32, LE        u64, LE              bytes, an integer, or (aligned) a Value
//! ```
//! `bits`: the low three say what the value area contains ([`ValueForm`]), the highest whether `expire_at` exists,
//! the next one whether the key is blessed, and two more the length of `item`, the [`ItemMetadata`]. `shape.rs`
//! computes the offsets.
//!
//! Invariants, on which every function here relies and which it has to restore:
//! 1. `start` came from `alloc` with the layout of the [`Shape`] that the block describes, and this `Entry` alone
//!    owns it.
//! 2. Header, expiry, key, value and item are initialised; the padding behind the value, and between the key and an
//!    aligned value, is never read.
//! 3. With `ValueForm::Object` the value area lies at a multiple of eight and contains a [`Value`] that this entry owns.
//! 4. The access word is only read and written through [`Cell`], so `touch` through `&Entry` is sound;
//!    no reference into the item is given out, so the same holds for its first byte. No other byte changes while a
//!    shared reference exists.
#![allow(unsafe_code)]

use std::alloc::{self, Layout};
use std::cell::Cell;
use std::ptr::NonNull;

use squall_clock::UnixMs;

use super::item::{self, ItemMetadata};
use super::packed::Packed;
use super::shape::{BLOCK_ALIGN, EXPIRY_BYTES, HEADER_BYTES, LONG_KEY, Shape, ValueForm};
use super::{DataType, Value};
use crate::cpu_cache::prefetch_line;
use crate::defrag::Defrag;
use crate::listpack::ListpackBytes;
use crate::work::{self, Work};

/// Longest string in the entry's own block. Longer ones have their own allocation, which replies can share
/// without a copy.
pub const INLINE_BYTES_MAX: usize = 16 * 1024;

const HAS_EXPIRY: u8 = 0x80;
const IS_BLESSED: u8 = 0x40;
const SHORT_ITEM: u8 = 0x08;
const LONG_ITEM: u8 = 0x10;

#[repr(C)]
struct Header {
    bits: u8,
    key_len: u8,
    value_len: u16,
    access: Cell<u32>,
}

const _: () = assert!(size_of::<Header>() == HEADER_BYTES && INLINE_BYTES_MAX <= u16::MAX as usize);
// An expiry time moves everything after it by eight bytes, which keeps the alignment.
const _: () = assert!(align_of::<Value>() == BLOCK_ALIGN && EXPIRY_BYTES.is_multiple_of(BLOCK_ALIGN));

/// The value of an entry, as it is stored.
#[derive(Debug)]
pub enum StoredValue<'a> {
    Int(i64),
    Bytes(&'a [u8]),
    Object(&'a Value),
    SmallHash(&'a ListpackBytes),
    Packed(Packed<'a>),
}

/// The value to store.
pub enum Content<'a> {
    Int(i64),
    /// At most [`INLINE_BYTES_MAX`] long.
    Bytes(&'a [u8]),
    Object(Value),
    /// Also at most [`INLINE_BYTES_MAX`] long.
    SmallHash(&'a ListpackBytes),
    Packed(Packed<'a>),
}

/// One key with its value, expiry time and access word.
pub struct Entry {
    start: NonNull<u8>,
}

// SAFETY: the entry owns everything it points to, and `Value` is `Send`; the `Cell` in the header is
// reached through this entry only.
unsafe impl Send for Entry {}
const _: fn() = || {
    fn is_send<T: Send>() {}
    is_send::<Value>();
};

impl Entry {
    pub fn create(key: &[u8], content: Content<'_>, expire_at: Option<UnixMs>) -> Entry {
        Entry::create_item(key, content, expire_at, None)
    }

    #[inline]
    pub(crate) fn create_item(
        key: &[u8],
        content: Content<'_>,
        expire_at: Option<UnixMs>,
        item: Option<ItemMetadata>,
    ) -> Entry {
        let (form, value_len) = content.form_and_len();
        let long_key_len = u32::try_from(key.len()).expect("a key is shorter than 4 GiB");
        let has_expiry = expire_at.is_some();
        let shape = Shape {
            form,
            has_expiry,
            key_len: key.len(),
            value_len: value_len.into(),
            item_len: len_of(item),
        };
        let bits = form.bits() | bits_of(item) | if has_expiry { HAS_EXPIRY } else { 0 };
        let key_len = u8::try_from(key.len()).unwrap_or(LONG_KEY);
        let start = allocate(shape.layout());
        // SAFETY: the writes stay inside the block: its parts lie one after the other, and the layout is at
        // least their sum. Together they initialise all parts (invariant 2).
        unsafe {
            start.cast::<Header>().write(Header { bits, key_len, value_len, access: Cell::new(0) });
            if key_len == LONG_KEY {
                start.add(HEADER_BYTES).cast().write(long_key_len.to_le_bytes());
            }
            if let Some(at) = expire_at {
                start.add(shape.expiry_offset()).cast().write(at.0.to_le_bytes());
            }
            start.add(shape.key_offset()).copy_from_nonoverlapping(NonNull::from(key).cast(), key.len());
            let mut entry = Entry { start };
            entry.write_content(shape, content);
            entry.write_item(shape, item);
            entry
        }
    }

    #[inline]
    pub fn key(&self) -> &[u8] {
        let shape = self.shape();
        // SAFETY: the key is initialised (invariant 2), and does not change while `self` is borrowed (invariant 4).
        unsafe { std::slice::from_raw_parts(self.start.add(shape.key_offset()).as_ptr(), shape.key_len) }
    }

    #[inline]
    pub fn data_type(&self) -> DataType {
        match self.form() {
            ValueForm::Int | ValueForm::Bytes => DataType::String,
            ValueForm::SmallHash => DataType::Hash,
            ValueForm::Packed(kind) => kind.data_type(),
            ValueForm::Object => self.object().expect("the form says so").data_type(),
        }
    }

    /// When the entry expires, if it ever does.
    #[inline]
    pub fn expire_at(&self) -> Option<UnixMs> {
        if self.header().bits & HAS_EXPIRY == 0 {
            return None;
        }
        // SAFETY: the bit says that there is an initialised expiry time.
        let bytes = unsafe { self.start.add(self.shape().expiry_offset()).cast().read() };
        Some(UnixMs(u64::from_le_bytes(bytes)))
    }

    /// Whether the key must not be evicted. This outlasts changes of the value.
    #[inline]
    pub fn is_blessed(&self) -> bool {
        self.header().bits & IS_BLESSED != 0
    }

    pub(crate) fn toggle_blessing(&mut self) {
        self.header_mut().bits ^= IS_BLESSED;
    }

    /// What a Memcached client has stored beside the value.
    #[inline]
    pub fn item_metadata(&self) -> Option<ItemMetadata> {
        let shape = self.shape();
        // SAFETY: the item is initialised (invariant 2), and the slice does not outlive this call (invariant 4).
        let at = unsafe { self.start.add(shape.item_offset()) };
        ItemMetadata::decode(unsafe { std::slice::from_raw_parts(at.as_ptr(), shape.item_len) })
    }

    /// Whether the item has been read at this server; with `fetches`, it has from now on. Like [`Entry::touch`], this is
    /// no change. A string without metadata counts as read.
    #[inline]
    pub fn fetch_item(&self, fetches: bool) -> bool {
        let shape = self.shape();
        if shape.item_len == 0 {
            return true;
        }
        // SAFETY: the item is initialised (invariant 2), and no reference to it exists (invariant 4).
        let state = unsafe { self.start.add(shape.item_offset()).cast::<Cell<u8>>().as_ref() };
        let was_fetched = state.get() & item::FETCHED != 0;
        if fetches && !was_fetched {
            state.set(state.get() | item::FETCHED);
        }
        was_fetched
    }

    /// Replaces or removes the metadata, and keeps all else.
    pub(crate) fn set_item_metadata(&mut self, item: Option<ItemMetadata>) {
        let before = self.shape();
        self.describe_item(item);
        let after = self.shape();
        // SAFETY: `before` has the block's layout (invariant 1), and the item is its last part.
        unsafe {
            self.resize(before.layout(), after.layout());
            self.write_item(after, item);
        }
    }

    /// The word in which eviction stores how the entry was used. The store itself does not interpret it.
    #[inline]
    pub fn access(&self) -> u32 {
        self.header().access.get()
    }

    /// Sets the access word. This is no change of the entry: it needs no exclusive borrow, and snapshots ignore it.
    #[inline]
    pub fn touch(&self, access: u32) {
        self.header().access.set(access);
    }

    /// Begins to load the first cache line of the block.
    #[inline]
    pub(crate) fn prefetch_header(&self) {
        prefetch_line(self.start.as_ptr());
    }

    #[inline]
    pub(crate) fn stored_value(&self) -> StoredValue<'_> {
        let shape = self.shape();
        // SAFETY: by invariants 2 and 3 the value area holds what its form says.
        unsafe {
            let at = self.start.add(shape.value_offset());
            let bytes = || std::slice::from_raw_parts(at.as_ptr(), shape.value_len);
            match shape.form {
                ValueForm::Int if shape.value_len == 4 => {
                    StoredValue::Int(i32::from_le_bytes(at.cast().read()).into())
                }
                ValueForm::Int => StoredValue::Int(i64::from_le_bytes(at.cast().read())),
                ValueForm::Bytes => StoredValue::Bytes(bytes()),
                ValueForm::Object => StoredValue::Object(at.cast::<Value>().as_ref()),
                ValueForm::SmallHash => StoredValue::SmallHash(ListpackBytes::new(bytes())),
                ValueForm::Packed(kind) => StoredValue::Packed(Packed { kind, bytes: bytes() }),
            }
        }
    }

    /// The value, unless it is so small that it lies in the block.
    #[inline]
    pub fn object(&self) -> Option<&Value> {
        // SAFETY: invariant 3.
        self.object_at().map(|at| unsafe { at.as_ref() })
    }

    /// The same, for a change.
    #[inline]
    pub(crate) fn object_mut(&mut self) -> Option<&mut Value> {
        // SAFETY: invariant 3; the borrow of the value is as exclusive as that of `self`.
        self.object_at().map(|mut at| unsafe { at.as_mut() })
    }

    /// Replaces the value if that leaves the header as it is: the new value has the form and the length of the old one,
    /// neither is an object, and there is no item metadata to remove. Otherwise it changes nothing and returns the content.
    #[inline(always)]
    pub(crate) fn overwrite_same_shape<'c>(&mut self, content: Content<'c>) -> Result<(), Content<'c>> {
        let (form, value_len) = content.form_and_len();
        let header = self.header();
        let form_and_item = header.bits & (ValueForm::BITS | SHORT_ITEM | LONG_ITEM);
        if form == ValueForm::Object || form_and_item != form.bits() || header.value_len != value_len {
            return Err(content);
        }
        // The form is the same, but this one is often known at compile time.
        let shape = Shape { form, ..self.shape() };
        // SAFETY: the header describes the content already, and the old value owned nothing.
        unsafe { self.write_content(shape, content) };
        Ok(())
    }

    /// Replaces value and item metadata in place if neither the old nor the new one is an object and both fit into the same block.
    /// Otherwise it changes nothing and returns the content.
    #[inline]
    pub fn overwrite<'c>(
        &mut self,
        content: Content<'c>,
        item: Option<ItemMetadata>,
    ) -> Result<(), Content<'c>> {
        let (form, value_len) = content.form_and_len();
        let before = self.shape();
        let after = Shape { form, value_len: value_len.into(), item_len: len_of(item), ..before };
        let is_object = form == ValueForm::Object || before.form == ValueForm::Object;
        let is_as_long = after.value_len + after.item_len == before.value_len + before.item_len;
        if is_object || (!is_as_long && after.block_bytes() != before.block_bytes()) {
            return Err(content);
        }
        self.describe_value(form, value_len);
        self.describe_item(item);
        // SAFETY: the header describes the content now, the block has its size, and the old value owned nothing.
        unsafe {
            self.write_content(after, content);
            self.write_item(after, item);
        }
        Ok(())
    }

    /// Replaces the value, and keeps key, expiry time and access word. The block stays if the value's size
    /// hardly changes. Returns the old value if it was an object, so that the caller may free it later.
    #[inline]
    pub fn set_content(&mut self, content: Content<'_>) -> Option<Value> {
        self.set_item(content, None)
    }

    /// The same, with the metadata that the entry has afterwards.
    #[inline]
    pub(crate) fn set_item(&mut self, content: Content<'_>, item: Option<ItemMetadata>) -> Option<Value> {
        let (form, value_len) = content.form_and_len();
        let old = self.take_object();
        let before = self.shape();
        self.describe_item(item);
        self.describe_value(form, value_len);
        let after = self.shape();
        // SAFETY: `before` has the block's layout (invariant 1), and `resize` makes it that of `after`, which the
        // header now describes. An object is no longer owned here, and `write_content`
        // initialises the value area in its new form (invariants 2 and 3).
        unsafe {
            self.resize(before.layout(), after.layout());
            self.write_content(after, content);
            self.write_item(after, item);
        }
        old
    }

    /// Sets or removes the expiry time. An existing one is changed in place.
    pub fn set_expire_at(&mut self, expire_at: Option<UnixMs>) {
        let before = self.shape();
        if before.has_expiry != expire_at.is_some() {
            self.header_mut().bits ^= HAS_EXPIRY;
            let after = self.shape();
            let (from, to) = (before.key_offset(), after.key_offset());
            let moved = before.item_offset() + before.item_len - from;
            // SAFETY: key, value and item are `moved` bytes that go from `from` to `to`. A growing block is
            // resized before they move and a shrinking one after, so both ranges lie inside the block
            // at the time of the move. The write below fills a gap that opened.
            unsafe {
                if to > from {
                    self.resize(before.layout(), after.layout());
                    self.start.add(from).copy_to(self.start.add(to), moved);
                } else {
                    self.start.add(from).copy_to(self.start.add(to), moved);
                    self.resize(before.layout(), after.layout());
                }
            }
        }
        if let Some(at) = expire_at {
            // SAFETY: the header says that there is room for an expiry time.
            unsafe { self.start.add(before.expiry_offset()).cast().write(at.0.to_le_bytes()) };
        }
    }

    /// The value, unless it is so small that it lies in the block.
    pub(crate) fn into_object(mut self) -> Option<Value> {
        self.take_object()
    }

    /// The size of the block, without other allocations of the value.
    #[inline]
    pub fn block_bytes(&self) -> usize {
        self.shape().block_bytes()
    }

    /// Moves the block, and what its value points to.
    pub(crate) fn defragment(&mut self, defrag: &mut Defrag) {
        let (layout, hits) = (self.shape().layout(), defrag.moves.hits);
        if defrag.wants(layout.size()) {
            let start = allocate(layout);
            // SAFETY: the new block has the same layout and gets the same bytes, so it keeps all invariants. The old
            // one is freed without dropping its value, which the new one owns.
            unsafe {
                start.copy_from_nonoverlapping(self.start, layout.size());
                alloc::dealloc(std::mem::replace(&mut self.start, start).as_ptr(), layout);
            }
        }
        if let Some(value) = self.object_mut() {
            value.defragment(defrag);
        }
        defrag.count_key(hits);
    }

    /// Takes an object out, and leaves a string of zeros that ends where the value did.
    #[inline]
    fn take_object(&mut self) -> Option<Value> {
        let at = self.object_at()?;
        let shape = self.shape();
        let left = shape.value_offset() + shape.value_len - shape.key_end();
        // SAFETY: by invariant 3 there is a value that this entry owns. The area is at once overwritten by zeros,
        // from the end of the key to the end of the value, so that it has one owner and all of the string
        // that the header is about to describe is initialised. The block's size stays what it was.
        let value = unsafe {
            let value = at.read();
            self.start.add(shape.key_end()).write_bytes(0, left);
            value
        };
        self.describe_value(ValueForm::Bytes, left as u16);
        Some(value)
    }

    #[inline]
    fn header(&self) -> &Header {
        // SAFETY: every block starts with an initialised, aligned header (invariants 1 and 2).
        unsafe { self.start.cast::<Header>().as_ref() }
    }

    #[inline]
    fn header_mut(&mut self) -> &mut Header {
        // SAFETY: as in `header`; `self` is borrowed exclusively.
        unsafe { self.start.cast::<Header>().as_mut() }
    }

    #[inline]
    fn describe_value(&mut self, form: ValueForm, len: u16) {
        let header = self.header_mut();
        header.bits = header.bits & !ValueForm::BITS | form.bits();
        header.value_len = len;
    }

    #[inline]
    fn describe_item(&mut self, item: Option<ItemMetadata>) {
        let header = self.header_mut();
        header.bits = header.bits & !(SHORT_ITEM | LONG_ITEM) | bits_of(item);
    }

    #[inline]
    fn form(&self) -> ValueForm {
        ValueForm::of_bits(self.header().bits)
    }

    #[inline]
    fn shape(&self) -> Shape {
        let header = self.header();
        let key_len = match header.key_len {
            // SAFETY: with this mark, `create` has written the length behind the header.
            LONG_KEY => u32::from_le_bytes(unsafe { self.start.add(HEADER_BYTES).cast().read() }) as usize,
            len => usize::from(len),
        };
        let has_expiry = header.bits & HAS_EXPIRY != 0;
        let item_len = match header.bits & (SHORT_ITEM | LONG_ITEM) {
            0 => 0,
            SHORT_ITEM => item::SHORT_BYTES,
            _ => item::LONG_BYTES,
        };
        Shape { form: self.form(), has_expiry, key_len, value_len: header.value_len.into(), item_len }
    }

    #[inline]
    fn object_at(&self) -> Option<NonNull<Value>> {
        // SAFETY: the value area lies inside the block.
        (self.form() == ValueForm::Object)
            .then(|| unsafe { self.start.add(self.shape().value_offset()).cast() })
    }

    /// # Safety
    /// `before` must be the layout of the block. Afterwards its layout is `after`, and the bytes that
    /// both have in common are as they were.
    unsafe fn resize(&mut self, before: Layout, after: Layout) {
        if before == after {
            return;
        }
        // SAFETY: `before` is the block's layout by the caller's promise; `after` is not empty and is a
        // valid size, because it comes from a `Shape`.
        let start = unsafe { alloc::realloc(self.start.as_ptr(), before, after.size()) };
        self.start = NonNull::new(start).unwrap_or_else(|| alloc::handle_alloc_error(after));
    }

    /// # Safety
    /// `shape` must be that of the block and describe `item`.
    #[inline]
    unsafe fn write_item(&mut self, shape: Shape, item: Option<ItemMetadata>) {
        if let Some(bytes) = item.map(ItemMetadata::encode) {
            // SAFETY: the block has room for `item_len` bytes there, and `bytes` has at least as many.
            unsafe {
                self.start
                    .add(shape.item_offset())
                    .copy_from_nonoverlapping(NonNull::from(&bytes).cast(), shape.item_len);
            }
        }
    }

    /// # Safety
    /// `shape` must be that of the block and describe `content`, and nothing that is owned may be in the value area.
    #[inline(always)]
    unsafe fn write_content(&mut self, shape: Shape, content: Content<'_>) {
        // SAFETY: the area has the length that `Content::form_and_len` gave to the shape, by the caller's
        // promise. `content` cannot overlap the block: it was borrowed before `self` was, mutably.
        unsafe {
            let at = self.start.add(shape.value_offset());
            let bytes = match content {
                Content::Int(n) if shape.value_len == 4 => return at.cast().write((n as i32).to_le_bytes()),
                Content::Int(n) => return at.cast().write(n.to_le_bytes()),
                Content::Object(value) => return at.cast().write(value),
                Content::Bytes(bytes) | Content::Packed(Packed { bytes, .. }) => bytes,
                Content::SmallHash(listpack) => listpack.as_listpack(),
            };
            at.copy_from_nonoverlapping(NonNull::from(bytes).cast(), bytes.len());
        }
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        work::count(Work::KeyFreed, 1);
        if let Some(value) = self.take_object()
            && work::is_counting()
        {
            work::count(Work::FreedByte, value.heap_bytes());
        }
        // SAFETY: invariant 1; the entry is not used afterwards.
        unsafe { alloc::dealloc(self.start.as_ptr(), self.shape().layout()) };
    }
}

impl Content<'_> {
    #[inline(always)]
    fn form_and_len(&self) -> (ValueForm, u16) {
        let (form, len) = match self {
            Content::Int(n) => (ValueForm::Int, if i32::try_from(*n).is_ok() { 4 } else { 8 }),
            Content::Bytes(bytes) => (ValueForm::Bytes, bytes.len()),
            Content::Object(_) => (ValueForm::Object, size_of::<Value>()),
            Content::SmallHash(listpack) => (ValueForm::SmallHash, listpack.byte_len()),
            Content::Packed(packed) => (ValueForm::Packed(packed.kind), packed.bytes.len()),
        };
        assert!(len <= INLINE_BYTES_MAX, "a long value is an object");
        (form, len as u16)
    }
}

#[inline]
fn len_of(item: Option<ItemMetadata>) -> usize {
    item.map_or(0, ItemMetadata::encoded_len)
}

#[inline]
fn bits_of(item: Option<ItemMetadata>) -> u8 {
    match len_of(item) {
        0 => 0,
        item::SHORT_BYTES => SHORT_ITEM,
        _ => LONG_ITEM,
    }
}

/// `layout` comes from a [`Shape`].
#[inline]
fn allocate(layout: Layout) -> NonNull<u8> {
    work::count(Work::KeyCreated, 1);
    // SAFETY: the layout of a shape is never empty.
    NonNull::new(unsafe { alloc::alloc(layout) }).unwrap_or_else(|| alloc::handle_alloc_error(layout))
}
