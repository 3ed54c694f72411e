//! Where backups are kept. An object is written as a whole or not at all. Once written it can be read and is listed.

#[cfg(feature = "object-store")]
mod access;
pub mod folder;
#[cfg(feature = "object-store")]
pub mod objects;

use std::collections::BTreeMap;
use std::future::Future;
use std::io;

use bytes::Bytes;

/// The names of objects, and their sizes.
pub type Listing = BTreeMap<String, u64>;

/// A place for backups. Names are `folder/object`. Several operations may be under way at a time.
pub trait Target {
    /// What an operator calls it.
    fn name(&self) -> &str;

    /// Writes an object, or replaces it.
    fn put(&self, name: &str, data: Bytes) -> impl Future<Output = io::Result<()>>;

    /// Makes everything durable that was put or removed.
    fn finish(&self) -> impl Future<Output = io::Result<()>> {
        std::future::ready(Ok(()))
    }

    /// Reads an object, but no more than `bytes_max` of it.
    fn get(&self, name: &str, bytes_max: u64) -> impl Future<Output = io::Result<Bytes>>;

    /// The wanted objects of a folder. A folder that does not exist has none.
    fn list(&self, folder: &str, is_wanted: fn(&str) -> bool) -> impl Future<Output = io::Result<Listing>>;

    /// Removes an object.
    fn remove(&self, name: &str) -> impl Future<Output = io::Result<()>>;
}
