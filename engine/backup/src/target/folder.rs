//! Backups in a folder of a disk. An object is written under another name, synced and renamed.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io;

use async_trait::async_trait;
use bytes::Bytes;
use squall_net::OpenMode;

use super::{Listing, NameFilter, Target, ignore_missing};
use crate::host::DynDisk;
use crate::names::UNFINISHED;

pub struct Folder {
    disk: Box<dyn DynDisk>,
    path: String,
    /// The folders in which this process has changed names.
    changed: RefCell<BTreeSet<String>>,
}

const WRITE_BYTES: usize = 256 << 10;
/// Each failed attempt takes another collector that removes the unfinished file at just that moment.
const WRITE_ATTEMPTS: usize = 3;

impl Folder {
    pub fn new(disk: impl DynDisk + 'static, path: &str) -> Folder {
        Folder {
            disk: Box::new(disk),
            path: path.trim_end_matches('/').to_owned(),
            changed: RefCell::default(),
        }
    }

    fn note_change(&self, name: &str) {
        self.changed.borrow_mut().extend(name.split('/').next().map(str::to_owned));
    }

    fn path_of(&self, name: &str) -> String {
        format!("{}/{name}", self.path)
    }

    async fn names_in(&self, folder: &str) -> io::Result<Vec<String>> {
        match self.disk.list(&self.path_of(folder)).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            names => names,
        }
    }

    async fn write_and_rename(&self, name: &str, mut data: Bytes) -> io::Result<()> {
        let folder = name.split('/').next().unwrap_or_default();
        let path = format!("{}{UNFINISHED}", self.path_of(name));
        let file = match self.disk.open(&path, OpenMode::Truncate).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.create_folders(folder).await?;
                self.disk.open(&path, OpenMode::Truncate).await?
            }
            opened => opened?,
        };
        let write = async {
            // One long write would keep the processor from others.
            while !data.is_empty() {
                file.append(data.split_to(data.len().min(WRITE_BYTES))).await?;
            }
            file.sync().await?;
            self.note_change(name);
            self.disk.rename(&path, &self.path_of(name)).await
        };
        let written = write.await;
        if written.is_err() {
            // On a full disk, each attempt would leave one more file. If this fails too, a collector removes it.
            let _ = self.disk.remove(&path).await;
        }
        written
    }

    /// Creates the folder of an object.
    async fn create_folders(&self, folder: &str) -> io::Result<()> {
        create_durable_dir(&*self.disk, &self.path).await?;
        create_durable_dir(&*self.disk, &self.path_of(folder)).await
    }
}

/// Creates a folder if it is missing, and syncs its parent. Otherwise a loss of power could take the folder's name, and
/// with it all the files that were synced in there.
pub(crate) async fn create_durable_dir(disk: &dyn DynDisk, path: &str) -> io::Result<()> {
    disk.create_dir(path).await?;
    let parent = match path.trim_end_matches('/').rsplit_once('/') {
        None => ".",
        Some(("", _)) => "/",
        Some((parent, _)) => parent,
    };
    match disk.sync_dir(parent).await {
        // An administrator has made the folder, in a parent that this user may not read or that is on a read-only image.
        Err(error)
            if matches!(
                error.kind(),
                io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem
            ) =>
        {
            Ok(())
        }
        synced => synced,
    }
}

#[async_trait(?Send)]
impl Target for Folder {
    fn name(&self) -> &str {
        &self.path
    }

    async fn put(&self, name: &str, data: Bytes) -> io::Result<()> {
        for _ in 1..WRITE_ATTEMPTS {
            match self.write_and_rename(name, data.clone()).await {
                // A collector has removed the unfinished file, because it has seen no lease of this process.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                written => return written,
            }
        }
        self.write_and_rename(name, data).await
    }

    async fn finish(&self) -> io::Result<()> {
        let changed = self.changed.borrow().clone();
        for folder in changed {
            // Someone may have emptied the target. The next `put` creates the folder again.
            ignore_missing(self.disk.sync_dir(&self.path_of(&folder)).await)?;
        }
        Ok(())
    }

    async fn get(&self, name: &str, bytes_max: u64) -> io::Result<Bytes> {
        let file = self.disk.open(&self.path_of(name), OpenMode::Read).await?;
        let len = file.len().await?.min(bytes_max);
        file.read(0, usize::try_from(len).map_err(io::Error::other)?).await
    }

    async fn list(&self, folder: &str, is_wanted: NameFilter) -> io::Result<Listing> {
        let mut found = Listing::new();
        for name in self.names_in(folder).await?.into_iter().filter(|name| is_wanted(&name[..])) {
            let bytes = match self.disk.open(&self.path_of(&format!("{folder}/{name}")), OpenMode::Read).await
            {
                // Another process has just removed it. Its successor may be missing from this listing, so the name
                // stays, and tells a reader to list again.
                Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
                opened => opened?.len().await?,
            };
            found.insert(name, bytes);
        }
        Ok(found)
    }

    async fn remove(&self, name: &str) -> io::Result<()> {
        self.disk.remove(&self.path_of(name)).await?;
        self.note_change(name);
        Ok(())
    }
}
