//! A machine's disk as its processes see it: `squall_net::Disk` with latencies and faults. [`store`] decides what
//! survives a power loss, and [`locks`] who has the lock of a file.

mod fault;
mod locks;
mod store;

use std::cell::RefCell;
use std::future::{Future, poll_fn};
use std::io;
use std::rc::Rc;

use bytes::Bytes;
use squall_clock::Nanos;
use squall_net::{Disk, DiskFile, FileIdentity, FileLock, LockFile, OpenMode};

use crate::machine::MachineId;
use crate::world::World;

pub use fault::{DiskFault, DiskOp, TornTail};
pub(crate) use store::DiskState;
use store::{Inode, OperationFate};

/// The disk of a simulated machine.
#[derive(Clone)]
pub struct SimDisk {
    world: World,
    machine: MachineId,
}

/// An open file. It stays usable after its name has been removed.
#[derive(Clone)]
pub struct SimFile {
    disk: SimDisk,
    path: Rc<str>,
    inode: Rc<RefCell<Inode>>,
}

impl SimDisk {
    pub(crate) fn new(world: World, machine: MachineId) -> SimDisk {
        SimDisk { world, machine }
    }

    fn state(&self) -> Rc<RefCell<DiskState>> {
        Rc::clone(&self.world.state().machine(self.machine).disk)
    }

    /// Applies `change` now, and completes after the disk's latency and any stall.
    fn apply_now<T: 'static>(
        &self,
        op: DiskOp,
        path: Rc<str>,
        bytes: usize,
        change: impl FnOnce(&mut DiskState) -> io::Result<T> + 'static,
    ) -> impl Future<Output = io::Result<T>> + 'static {
        let disk = self.clone();
        async move {
            let state = disk.state();
            let fate = state.borrow_mut().next_operation();
            if fate == OperationFate::Ignored {
                return std::future::pending().await;
            }
            let (outcome, done) = {
                let mut state = state.borrow_mut();
                let now = disk.world.now();
                // A failing append may write a part, so [`store`] checks for faults itself.
                let allowed = match op {
                    DiskOp::Append => Ok(()),
                    _ => state.faults.check_operation(op, &path),
                };
                let outcome = allowed.and_then(|()| change(&mut state));
                (outcome, state.faults.completion_time(op, bytes, now))
            };
            disk.trace(op, &path, bytes, outcome.as_ref().err());
            wait_while_stalled(&state, op).await;
            if done > disk.world.now() {
                disk.world.sleep_until(done).await;
            }
            fate.reply(outcome).await
        }
    }

    /// Like [`SimDisk::apply_now`], but applies the change at the end: a sync makes data durable only when it
    /// completes.
    fn apply_at_end<T: 'static>(
        &self,
        op: DiskOp,
        path: Rc<str>,
        change: impl FnOnce(&mut DiskState) -> io::Result<T> + 'static,
    ) -> impl Future<Output = io::Result<T>> + 'static {
        let disk = self.clone();
        async move {
            let state = disk.state();
            let fate = state.borrow_mut().next_operation();
            if fate == OperationFate::Ignored {
                return std::future::pending().await;
            }
            let now = disk.world.now();
            let done = state.borrow().faults.completion_time(op, 0, now);
            disk.world.sleep_until(done).await;
            wait_while_stalled(&state, op).await;
            let outcome = {
                let mut state = state.borrow_mut();
                // A failing sync changes the effect of later syncs, so [`store`] checks for faults itself.
                let allowed = match op {
                    DiskOp::Sync => Ok(()),
                    _ => state.faults.check_operation(op, &path),
                };
                allowed.and_then(|()| change(&mut state))
            };
            disk.trace(op, &path, 0, outcome.as_ref().err());
            fate.reply(outcome).await
        }
    }

    fn note_removal(&self, state: &DiskState, path: &str) {
        self.world.note_change_by_process(self.machine, path, 0, || state.read_file(path));
    }

    fn trace(&self, op: DiskOp, path: &str, bytes: usize, error: Option<&io::Error>) {
        let mut state = self.world.state();
        match error {
            None => state.trace_line(self.machine, format_args!("disk {op} {path} {bytes}b")),
            Some(error) => state.trace_line(self.machine, format_args!("disk {op} {path} {bytes}b: {error}")),
        }
    }
}

/// Waits while the disk is stalled.
async fn wait_while_stalled(state: &RefCell<DiskState>, op: DiskOp) {
    poll_fn(|context| state.borrow_mut().poll_stalled(op, context.waker())).await;
}

impl OperationFate {
    /// Returns the outcome, or never completes if the disk hangs.
    async fn reply<T>(self, outcome: io::Result<T>) -> io::Result<T> {
        match self {
            OperationFate::Answered => outcome,
            OperationFate::Unanswered | OperationFate::Ignored => std::future::pending().await,
        }
    }
}

impl Disk for SimDisk {
    type File = SimFile;

    fn open(&self, path: &str, mode: OpenMode) -> impl Future<Output = io::Result<SimFile>> + 'static {
        let (disk, name) = (self.clone(), store::normalise(path));
        self.apply_now(DiskOp::Open, name.as_str().into(), 0, move |state| {
            if matches!(mode, OpenMode::Truncate) && !state.faults.read_only {
                disk.note_removal(state, &name);
            }
            let inode = state.open(&name, mode)?;
            Ok(SimFile { disk, path: name.into(), inode })
        })
    }

    fn rename(&self, from: &str, to: &str) -> impl Future<Output = io::Result<()>> + 'static {
        let (source, target) = (store::normalise(from), store::normalise(to));
        let disk = self.clone();
        self.apply_now(DiskOp::Rename, source.as_str().into(), 0, move |state| {
            disk.note_removal(state, &target);
            state.rename(&source, &target)
        })
    }

    fn remove(&self, path: &str) -> impl Future<Output = io::Result<()>> + 'static {
        let name = store::normalise(path);
        let disk = self.clone();
        self.apply_now(DiskOp::Remove, name.as_str().into(), 0, move |state| {
            disk.note_removal(state, &name);
            state.remove(&name)
        })
    }

    fn create_dir(&self, path: &str) -> impl Future<Output = io::Result<()>> + 'static {
        let name = store::normalise(path);
        self.apply_now(DiskOp::CreateDir, name.as_str().into(), 0, move |state| state.create_dir(&name))
    }

    fn list(&self, path: &str) -> impl Future<Output = io::Result<Vec<String>>> + 'static {
        let name = store::normalise(path);
        self.apply_now(DiskOp::List, name.as_str().into(), 0, move |state| state.list(&name))
    }

    fn free_bytes(&self, path: &str) -> impl Future<Output = io::Result<u64>> + 'static {
        self.apply_now(DiskOp::Len, store::normalise(path).as_str().into(), 0, |state| {
            Ok(state.faults.writable_len(usize::MAX, state.bytes_used()) as u64)
        })
    }

    fn identify(&self, path: &str) -> impl Future<Output = io::Result<FileIdentity>> + 'static {
        let name = store::normalise(path);
        self.apply_now(DiskOp::Len, name.as_str().into(), 0, move |state| state.identify(&name))
    }

    fn lock(
        &self,
        path: &str,
        _afterwards: LockFile,
    ) -> impl Future<Output = io::Result<FileLock>> + 'static {
        let (disk, name) = (self.clone(), store::normalise(path));
        async move {
            let start = disk.world.start_count(disk.machine);
            disk.state().borrow_mut().locks.take(name, start)
        }
    }

    fn is_locked(&self, path: &str) -> impl Future<Output = io::Result<bool>> + 'static {
        let (disk, name) = (self.clone(), store::normalise(path));
        async move {
            let start = disk.world.start_count(disk.machine);
            Ok(disk.state().borrow().locks.is_held(&name, start))
        }
    }

    fn sync_dir(&self, path: &str) -> impl Future<Output = io::Result<()>> + 'static {
        let name = store::normalise(path);
        self.apply_at_end(DiskOp::SyncDir, name.as_str().into(), move |state| state.sync_dir(&name))
    }
}

impl DiskFile for SimFile {
    fn len(&self) -> impl Future<Output = io::Result<u64>> + 'static {
        let inode = Rc::clone(&self.inode);
        self.disk.apply_now(DiskOp::Len, Rc::clone(&self.path), 0, move |_| Ok(inode.borrow().len()))
    }

    fn read(&self, offset: u64, len: usize) -> impl Future<Output = io::Result<Bytes>> + 'static {
        let inode = Rc::clone(&self.inode);
        self.disk.apply_now(DiskOp::Read, Rc::clone(&self.path), len, move |_| {
            Ok(inode.borrow().read(offset, len))
        })
    }

    fn append(&self, data: Bytes) -> impl Future<Output = io::Result<()>> + 'static {
        let inode = Rc::clone(&self.inode);
        let (len, path) = (data.len(), Rc::clone(&self.path));
        self.disk.apply_now(DiskOp::Append, Rc::clone(&self.path), len, move |state| {
            if let Err(failure) = state.faults.check_operation(DiskOp::Append, &path) {
                let written = state.partial_write_len(data.len());
                inode.borrow_mut().append(&data[..written]);
                state.grow(written);
                return Err(failure);
            }
            let data = state.faults.with_bit_rot(&path, data);
            let written = state.faults.writable_len(data.len(), state.bytes_used());
            inode.borrow_mut().append(&data[..written]);
            state.grow(written);
            if written < data.len() { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
        })
    }

    fn truncate(&self, len: u64) -> impl Future<Output = io::Result<()>> + 'static {
        let inode = Rc::clone(&self.inode);
        let (disk, path) = (self.disk.clone(), Rc::clone(&self.path));
        self.disk.apply_now(DiskOp::Truncate, Rc::clone(&self.path), 0, move |state| {
            let content = || Some(inode.borrow().read(0, usize::MAX).into());
            disk.world.note_change_by_process(disk.machine, &path, len as usize, content);
            let shrunk = inode.borrow_mut().truncate(len);
            state.shrink(shrunk);
            Ok(())
        })
    }

    fn sync(&self) -> impl Future<Output = io::Result<()>> + 'static {
        let (inode, path) = (Rc::clone(&self.inode), Rc::clone(&self.path));
        self.disk.apply_at_end(DiskOp::Sync, Rc::clone(&self.path), move |state| {
            if let Err(failure) = state.faults.check_operation(DiskOp::Sync, &path) {
                inode.borrow_mut().fail_sync();
                return Err(failure);
            }
            if !state.faults.lies_about_sync() {
                inode.borrow_mut().sync();
            }
            Ok(())
        })
    }

    fn matches_disk(&self, offset: u64) -> impl Future<Output = io::Result<bool>> + 'static {
        let inode = Rc::clone(&self.inode);
        async move { Ok(!inode.borrow_mut().reveal_lost_ranges(offset)) }
    }
}

/// The latency of an operation on a healthy disk.
pub(crate) fn default_latency(op: DiskOp) -> Nanos {
    match op {
        DiskOp::Sync | DiskOp::SyncDir => Nanos::from_micros(500),
        // Served from the page cache.
        _ => Nanos::ZERO,
    }
}
