//! The data: keys, values and their encodings, expiry times, and the RDB format as bytes.
//!
//! The store decides where an entry lies and how much memory it takes. It does not know commands, does not
//! decide when a key expires, and propagates nothing. It reads no clock and no global random generator, and
//! no order of iteration depends on them: the same calls with the same seed give the same bytes.
//!
//! - [`Keyspace`]: the numbered databases. [`Db`]: one database, made of extendible hash tables.
//! - [`Entry`]: a key with its value in one allocation. Its memory layout is in `entry/block.rs`.
//! - [`Value`]: a value without its key. Each data type has a folder; small collections are a listpack
//!   (`listpack/`), the smallest of which lie in their entry, and large ones a hash table (`table/`).
//! - [`EncodingLimits`]: the sizes at which collections change their encoding.
//!
//! Strings, lists, sets, sorted sets, hashes, streams and arrays are variants of [`Value`]. All other types, which Redis
//! keeps in modules, are behind one variant and one trait, [`ModuleValue`]. To add such a type:
//! 1. write a folder in `types/` with a struct that implements [`ModuleValue`], `Clone`, `PartialEq`, `Debug` and
//!    `Default`, as `vector_set/` does. Clones have to be cheap for any size, because COPY and snapshots use them
//!    while commands change the original: share chunks (`Arc`, and `Arc::make_mut` before a change);
//! 2. add a function to it that reads what `put_piece` writes, and checks every byte;
//! 3. add a row to the table in `types/registry.rs`.
//!
//! [`Collection`] comes with the trait. Commands use it through `read`, `edit` and `edit_or_create` of their engine,
//! which delete empty collections. They are a family of their own, with a row in the registry of `commands`.
//!
//! `unsafe` code is in `entry/block.rs`, `defrag.rs` and `cpu_cache.rs`, in
//! `tag_masks.rs` for wide instructions, and one line of it in `listpack/slice.rs`.
#![deny(unsafe_code)]
#![allow(clippy::len_without_is_empty, reason = "hidden modules are public for the tests alone")]

pub mod access_clock;
#[doc(hidden)]
pub mod array;
mod collection;
#[doc(hidden)]
pub mod cow_map;
pub mod cpu_cache;
#[doc(hidden)]
pub mod db;
mod defrag;
#[doc(hidden)]
pub mod dict;
mod digest;
mod distinct;
#[doc(hidden)]
pub mod entry;
mod expiry_times;
mod hash;
#[doc(hidden)]
pub mod hash_position;
pub mod hnsw;
pub mod json;
mod keyspace;
mod lazy_free;
mod limits;
#[doc(hidden)]
pub mod list;
pub mod listpack;
mod number;
pub mod rdb;
pub mod sampling;
#[doc(hidden)]
pub mod set;
#[doc(hidden)]
pub mod short_bytes;
mod snapshot;
pub mod stream;
pub mod table;
#[doc(hidden)]
pub mod tag_masks;
mod types;
#[doc(hidden)]
pub mod zset;

pub use array::Array;
pub use collection::{Collection, ExpiringCollection, ReadableCollection};
pub use db::{Cursor, Db, EntryMut, Inserted, Prefetch, SegmentWalk, StoredDocument, SweepProgress};
pub use defrag::{Defrag, Moves, SizeClasses};
pub use digest::{Digest, Mixer};
pub use distinct::DistinctItems;
pub use entry::{DataType, Entry, INLINE_BYTES_MAX, ItemMetadata, Removed, StringRef, StringValue, Value};
pub use expiry_times::ExpiryTimes;
pub use hash::{FIELD_EXPIRY_MAX, Hash, HashView};
pub use hash_position::Partitioning;
pub use hash_position::{FINGERPRINT_BITS, POSITION_END, seed_fingerprint};
pub use keyspace::Keyspace;
pub use lazy_free::LazyFreeQueue;
pub use limits::EncodingLimits;
pub use list::{End, List};
pub use number::parse_i64;
pub use set::Set;
pub use snapshot::{SnapshotOptions, SnapshotRunning, SnapshotState};
pub use squall_base::{
    SLOT_COUNT, Slot, allocation, budget, fnv, glob_match, slot_of, slot_of_database, work,
};
pub use stream::Stream;
pub use types::vector_set::{
    Added, Match, Projection, Quantization, Search, Searchable, StoredVector, UnitVector, VectorSet,
    VectorSetOptions,
};
pub use types::{ModuleType, ModuleValue, document, probabilistic, suggestions, time_series};
pub use zset::{UnsortedMembers, ZSet, ZSetIter};
