//! Disk operations of the node. One task for each queue runs its operations one after another. The queues share the
//! open files.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::rc::Rc;

use squall_net::{Disk, DiskFile, Host, OpenMode};
use squall_node::{
    DiskDone, DiskError, DiskOp, DiskOwner, DiskQueue, DiskRequest, DiskResult, DiskTicket, FileId, Node,
    OpenFor,
};

use crate::driver::Driver;
use crate::notify::Notify;
use crate::shards::late_merge;
use crate::share::Share;

type File<H> = <<H as Host>::Disk as Disk>::File;

pub(crate) struct DiskQueues<H: Host> {
    queues: BTreeMap<DiskQueue, Queue>,
    files: RefCell<BTreeMap<FileId, File<H>>>,
    /// Where relative paths start, within `dir`. Empty for `dir` itself.
    folder: String,
}

#[derive(Default)]
struct Queue {
    requests: RefCell<VecDeque<DiskRequest>>,
    notify: Notify,
}

impl Queue {
    /// The files of the append-only log whose closing is queued.
    fn closing_logs(&self) -> Vec<FileId> {
        let closed_log = |request: &DiskRequest| match request.op {
            DiskOp::Close { file } if request.ticket.owner == DiskOwner::AppendLog => Some(file),
            _ => None,
        };
        self.requests.borrow().iter().filter_map(closed_log).collect()
    }
}

impl<H: Host> DiskQueues<H> {
    pub fn new(folder: String) -> DiskQueues<H> {
        let disk_queues = [
            DiskQueue::Load,
            DiskQueue::Snapshot,
            DiskQueue::SnapshotSync,
            DiskQueue::Log,
            DiskQueue::LogSync,
            DiskQueue::Meta,
        ];
        let queues = disk_queues.into_iter().map(|queue| (queue, Queue::default())).collect();
        DiskQueues { queues, files: RefCell::default(), folder }
    }

    pub fn request(&self, request: DiskRequest) {
        let queue = &self.queues[&request.queue];
        queue.requests.borrow_mut().push_back(request);
        queue.notify.notify();
    }

    pub async fn execute(&self, host: &H, DiskRequest { ticket, queue, op }: DiskRequest) -> DiskDone {
        done(ticket, perform(host, self, ticket.owner, queue, op).await)
    }

    fn file(&self, id: FileId) -> io::Result<File<H>> {
        let open = self.files.borrow().get(&id).cloned();
        open.ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, "the file is not open"))
    }
}

fn done(ticket: DiskTicket, result: io::Result<DiskResult>) -> DiskDone {
    let result = result.map_err(|error| DiskError { kind: error.kind(), message: error.to_string() });
    DiskDone { ticket, result }
}

pub(crate) fn start<H: Host>(driver: &Rc<Driver<H>>) {
    for queue in driver.disk_queues.queues.keys() {
        driver.host.spawn(run(driver.clone(), *queue));
    }
}

async fn run<H: Host>(driver: Rc<Driver<H>>, queue: DiskQueue) {
    let queue = &driver.disk_queues.queues[&queue];
    let mut abandoned_logs = Vec::new();
    let mut share = Share::default();
    loop {
        let request = queue.requests.borrow_mut().pop_front();
        let Some(request) = request else {
            queue.notify.notified().await;
            continue;
        };
        let began = driver.host.now().mono;
        let appended_file = match request.op {
            DiskOp::Append { file, .. } | DiskOp::AppendAndSync { file, .. } => Some(file),
            _ => None,
        };
        let is_note = matches!(request.op, DiskOp::AppendNote { .. });
        let waits_for_device = matches!(request.op, DiskOp::AppendAndSync { .. });
        let done = if appended_file.is_some_and(|file| abandoned_logs.contains(&file)) {
            done(request.ticket, Err(io::Error::other("an earlier append has failed")))
        } else if let DiskOp::Rename { from, to } = &request.op
            // While the files of former shards are still on the disk, the rename that ends a save also has to
            // remove them.
            && let Some(result) = late_merge::commit_with(&driver, from, to).await
        {
            done(request.ticket, result.map(|()| DiskResult::Done).map_err(io::Error::other))
        } else {
            driver.disk_queues.execute(&driver.host, request).await
        };
        if is_note && done.result.is_ok() {
            continue;
        }
        let report = |node: &mut Node, now| {
            // A writer that is still open repeats a failed append. One that is closing must write nothing more:
            // 1. The node closes the append-only file during an append, and queues its remaining commands.
            // 2. That append fails, and nobody is left to repeat it.
            // 3. If the queued appends succeeded, the file would load with a gap in its history.
            // During a rewrite a writer has two files, so this concerns all that are being closed.
            if let Some(file) = appended_file
                && done.result.is_err()
            {
                let closing_logs = queue.closing_logs();
                if closing_logs.contains(&file) {
                    abandoned_logs = closing_logs;
                }
            }
            let owner = done.ticket.owner;
            node.disk_done(done, now);
            driver.watchdogs.disk_done(owner, node);
        };
        driver.turn_after_pause(report).await;
        // The other tasks have run during the sync. A yield would cost each commit one more poll of the network.
        if waits_for_device {
            continue;
        }
        // If operations finish at once, this task must not run without a break.
        let now = driver.host.now().mono;
        if !share.lasts_after(began, now) {
            share.yield_to_others(&driver.host, now).await;
        }
    }
}

async fn perform<H: Host>(
    host: &H,
    disk_queues: &DiskQueues<H>,
    owner: DiskOwner,
    queue: DiskQueue,
    op: DiskOp,
) -> io::Result<DiskResult> {
    let (disk, folder) = (host.disk(), &disk_queues.folder);
    let place = |path: String| match &path[..] {
        _ if folder.is_empty() || path.starts_with('/') => path,
        // All shards share the server's ACL file, configuration and decisions, so these lie in no shard's folder.
        _ if matches!(owner, DiskOwner::AclFile | DiskOwner::ConfigFile | DiskOwner::Decisions) => path,
        "." => folder.clone(),
        _ => format!("{folder}/{path}"),
    };
    match op {
        DiskOp::Open { file, path, mode } => {
            let mode = match mode {
                OpenFor::Reading => OpenMode::Read,
                OpenFor::Appending => OpenMode::Append,
                OpenFor::Replacing => OpenMode::Truncate,
            };
            let opened = disk.open(&place(path), mode).await?;
            disk_queues.files.borrow_mut().insert(file, opened);
        }
        DiskOp::Len { file } => return Ok(DiskResult::Len(disk_queues.file(file)?.len().await?)),
        DiskOp::Read { file, offset, len } => {
            return Ok(DiskResult::Bytes(disk_queues.file(file)?.read(offset, len).await?));
        }
        // Replies wait for the log. Nothing waits for any other file, so a volume that is frozen during a snapshot must not
        // stop the clients.
        DiskOp::Append { file, data } if queue == DiskQueue::Log => {
            disk_queues.file(file)?.append_at_once(data).await?;
        }
        DiskOp::AppendNote { file, data } => disk_queues.file(file)?.append_at_once(data).await?,
        DiskOp::AppendAndSync { file, data } => {
            if let Err(error) = disk_queues.file(file)?.append_and_sync(data).await? {
                return Ok(DiskResult::NotSynced(error.to_string()));
            }
        }
        DiskOp::Append { file, data } => disk_queues.file(file)?.append(data).await?,
        DiskOp::Truncate { file, len } => disk_queues.file(file)?.truncate(len).await?,
        DiskOp::Sync { file } => disk_queues.file(file)?.sync().await?,
        DiskOp::Verify { file, offset } => {
            if !disk_queues.file(file)?.matches_disk(offset).await? {
                return Err(io::Error::other("the disk lacks a part of it"));
            }
        }
        DiskOp::Close { file } => {
            disk_queues.files.borrow_mut().remove(&file);
        }
        DiskOp::Rename { from, to } => disk.rename(&place(from), &place(to)).await?,
        DiskOp::Remove { path } => disk.remove(&place(path)).await?,
        DiskOp::List { path } => return Ok(DiskResult::Names(disk.list(&place(path)).await?)),
        DiskOp::Identify { path } => return Ok(DiskResult::Identity(disk.identify(&place(path)).await?)),
        DiskOp::FreeSpace { path } => return Ok(DiskResult::Len(disk.free_bytes(&place(path)).await?)),
        DiskOp::CreateDir { path } => disk.create_dir(&place(path)).await?,
        DiskOp::SyncDir { path } => disk.sync_dir(&place(path)).await?,
    }
    Ok(DiskResult::Done)
}
