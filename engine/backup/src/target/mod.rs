//! Where backups are kept. An object is written as a whole or not at all. Once written it can be read and is listed.

#[cfg(feature = "object-store")]
mod access;
pub mod folder;
#[cfg(feature = "object-store")]
pub mod objects;

use std::collections::BTreeMap;
use std::io;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::{StreamExt, stream};

/// Removals that are under way at a time, in a target that has no batches.
const REMOVALS_AT_A_TIME: usize = 16;

/// The names of objects, and their sizes.
pub type Listing = BTreeMap<String, u64>;

/// Whether a listing has to include the object with this name.
pub type NameFilter = fn(&str) -> bool;

/// A place for backups. Names are `folder/object`. Several operations may be under way at a time. Errors are
/// classified by [`StorageFault::of`](crate::StorageFault::of).
#[async_trait(?Send)]
pub trait Target {
    /// What an operator calls it.
    fn name(&self) -> &str;

    /// Writes an object, or replaces it.
    async fn put(&self, name: &str, data: Bytes) -> io::Result<()>;

    /// Makes everything durable that was put or removed.
    async fn finish(&self) -> io::Result<()> {
        Ok(())
    }

    /// Reads an object, but no more than `bytes_max` of it.
    async fn get(&self, name: &str, bytes_max: u64) -> io::Result<Bytes>;

    /// Fails as `get` would, but transfers as little as possible.
    async fn probe(&self, name: &str) -> io::Result<()> {
        self.get(name, 1).await.map(drop)
    }

    /// The wanted objects of a folder. A folder that does not exist has none.
    async fn list(&self, folder: &str, is_wanted: NameFilter) -> io::Result<Listing>;

    /// Removes an object.
    async fn remove(&self, name: &str) -> io::Result<()>;

    /// Removes objects. It is no error if one of them is gone already.
    async fn remove_all(&self, names: &[String]) -> io::Result<()> {
        let removals = stream::iter(names).map(|name| self.remove(name));
        let mut removals = removals.buffer_unordered(REMOVALS_AT_A_TIME);
        // One object that cannot be removed must not keep the others.
        let mut result = Ok(());
        while let Some(removed) = removals.next().await {
            result = result.and(ignore_missing(removed));
        }
        result
    }
}

/// Takes it for a success if the object or the folder does not exist.
pub(crate) fn ignore_missing(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}
