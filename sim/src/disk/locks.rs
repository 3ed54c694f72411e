//! The locks on a machine's files. They belong to the kernel, so no fault of the disk delays or fails them. Unlike a real
//! lock, a simulated one creates no file.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Weak};

use squall_net::FileLock;

/// The latest lock of each path.
#[derive(Default)]
pub(crate) struct Locks(BTreeMap<String, Holder>);

struct Holder {
    guard: Weak<()>,
    /// The start of the machine's program in which the lock was taken. The tasks of a killed process may be dropped later
    /// than its successor starts.
    start: u32,
}

impl Locks {
    pub(super) fn is_held(&self, path: &str, start: u32) -> bool {
        self.0.get(path).is_some_and(|holder| holder.start == start && holder.guard.strong_count() > 0)
    }

    pub(super) fn take(&mut self, path: String, start: u32) -> io::Result<FileLock> {
        if self.is_held(&path, start) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        let guard = Arc::new(());
        self.0.insert(path, Holder { guard: Arc::downgrade(&guard), start });
        Ok(FileLock::new(guard))
    }
}
