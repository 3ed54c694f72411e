//! One node with its disk and its clients, under full control of a test: the test moves the time, makes disk operations
//! fail, and reads the bytes that would reach a socket.
#![allow(dead_code, reason = "each test file uses its own part")]

use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io::{ErrorKind, IoSlice};

use bytes::{Buf, Bytes, BytesMut};
use squall_clock::{Mono, Nanos, Now};
use squall_node::{
    Borrower, ClientId, Config, DiskDone, DiskError, DiskOp, DiskQueue, DiskRequest, DiskResult, Effect,
    Exchange, FileId, FileIdentity, LinkId, ListenAddress, ListenRequest, Loan, Node, NodeOptions, Observed,
    OpenFor, Output, OutputBatch, OutputPosition, ProcessInfo, Repayment,
};
use squall_resp::{Value, decode, encode_command};

/// A disk in memory. It distinguishes synced data, so that a loss of power can be simulated.
#[derive(Clone, Default)]
pub struct MemoryDisk {
    /// The current content, as any reader sees it.
    pub files: BTreeMap<String, Vec<u8>>,
    /// The inodes of the files that a node has created. A file that a test has put into `files` has the inode 0.
    pub inodes: BTreeMap<String, u64>,
    open: BTreeMap<FileId, String>,
    /// Takes the appends to open files that have been removed.
    unnamed: Vec<u8>,
    /// Names of the operations so far, except for `Identify`, `Verify` and `FreeSpace`.
    pub log: Vec<String>,
    /// The operation with this number (counted from zero) fails.
    pub fail_at: Option<usize>,
    /// Appends fail.
    pub is_full: bool,
    /// Appends fail if all files together would exceed this size.
    pub capacity: Option<usize>,
    /// No file can be opened for writing.
    pub is_read_only: bool,
    /// This file is a mount point, so nothing can be renamed over it.
    pub mounted: Option<String>,
    /// The file with this content belongs to another user.
    pub of_another_user: Option<Vec<u8>>,
}

pub struct World {
    pub node: Node,
    observed: Observed,
    pub disk: MemoryDisk,
    pub now: Now,
    pub logs: Vec<String>,
    pub exit: Option<i32>,
    pub closed: Vec<ClientId>,
    outputs: BTreeMap<ClientId, BytesMut>,
    inputs: BTreeMap<ClientId, BytesMut>,
    pending: VecDeque<DiskRequest>,
    pub hold_disk: bool,
    /// Input and output go through `Node::exchange`, as with I/O threads.
    pub exchanges: bool,
    /// Operations of these queues wait.
    pub held: Vec<DiskQueue>,
    /// A port that another process uses.
    pub taken_port: Option<u16>,
    /// How often the node has asked for certificates.
    pub certificates_read: usize,
    /// The ports of the last change that succeeded.
    pub ports: Vec<u16>,
    /// Links that the node has asked for. The test opens them.
    pub links: Vec<LinkId>,
    /// They stand for the threads of rounds.
    borrowers: [Borrower; 2],
    pub answered_in_rounds: usize,
}

pub const START: Now = Now { mono: Mono(1_000_000_000), unix_us: 1_700_000_000_000_000 };

thread_local! {
    /// The stopwatch of the servers that this test starts from now on.
    pub static STOPWATCH: Cell<Option<fn() -> Mono>> = const { Cell::new(None) };
}

impl World {
    /// A node with these settings on an empty disk.
    pub fn new(settings: &[&str]) -> World {
        World::on(settings, MemoryDisk::default(), START)
    }

    /// A node that starts with the files of another one.
    pub fn on(settings: &[&str], disk: MemoryDisk, now: Now) -> World {
        World::holding(&[], settings, disk, now)
    }

    /// A node that starts while some disk queues wait.
    pub fn holding(held: &[DiskQueue], settings: &[&str], disk: MemoryDisk, now: Now) -> World {
        let args: Vec<String> = settings.iter().map(|word| word.to_string()).collect();
        let mut read = |path: &str| match disk.files.get(path) {
            Some(text) => Ok(vec![(path.to_owned(), text.clone())]),
            None => Err(format!("no file {path}")),
        };
        let config = Config::from_command_line(&args, &mut read).expect("the test's settings are right");
        let options = NodeOptions {
            config,
            seed: [7; 32],
            environment: ProcessInfo { stopwatch: STOPWATCH.get(), ..ProcessInfo::default() },
        };
        let mut world = World {
            node: Node::new(options, now),
            observed: Observed::default(),
            disk,
            now,
            logs: Vec::new(),
            exit: None,
            closed: Vec::new(),
            outputs: BTreeMap::new(),
            inputs: BTreeMap::new(),
            pending: VecDeque::new(),
            hold_disk: false,
            exchanges: false,
            held: held.to_vec(),
            taken_port: None,
            certificates_read: 0,
            ports: Vec::new(),
            links: Vec::new(),
            borrowers: Default::default(),
            answered_in_rounds: 0,
        };
        world.settle();
        world
    }

    pub fn connect(&mut self) -> ClientId {
        self.connect_from("127.0.0.1:50000")
    }

    pub fn connect_from(&mut self, peer: &str) -> ClientId {
        let id = self.node.client_opened(peer.to_string(), "127.0.0.1:6379".to_string(), self.now);
        self.outputs.insert(id, BytesMut::new());
        self.inputs.insert(id, BytesMut::new());
        self.settle();
        id
    }

    /// Sends raw bytes, and performs everything that follows.
    pub fn send(&mut self, id: ClientId, bytes: &[u8]) {
        self.inputs.get_mut(&id).expect("connected").extend_from_slice(bytes);
        self.give_input(id);
        self.settle();
    }

    /// Offers the input of several clients at once, as the driver does with threads, and runs the rounds that follow.
    /// Each round is compared with a serial run. If each client has one request, returns the order in which they have run.
    pub fn send_together(&mut self, inputs: &[(ClientId, &[u8])]) -> Vec<ClientId> {
        self.node.compare_rounds();
        let mut order = Vec::new();
        let mut waiting = inputs.to_vec();
        while !waiting.is_empty() {
            self.node.expect_clients(waiting.len());
            for (id, input) in std::mem::take(&mut waiting) {
                let exchange = self.exchange(id, input);
                let rest = &input[exchange.consumed..];
                if exchange.awaits_round {
                    waiting.push((id, rest));
                } else {
                    self.inputs.entry(id).or_default().extend_from_slice(rest);
                    if !order.contains(&id) {
                        order.push(id);
                    }
                }
            }
            self.node.expect_clients(0);
            let mut run_backwards = |loans: Vec<Loan>| {
                let numbered = loans.into_iter().enumerate().rev();
                let repayments =
                    Vec::from_iter(numbered.map(|(place, loan)| self.borrowers[place % 2].run(loan)));
                for client in repayments.iter().rev().filter_map(Repayment::answered_client) {
                    order.push(client);
                    self.answered_in_rounds += 1;
                }
                repayments
            };
            while self.node.has_gathered_requests() {
                self.node.run_round(&mut run_backwards, self.now);
            }
        }
        self.settle();
        order
    }

    /// Everything that the client has received since the last call.
    pub fn received(&mut self, id: ClientId) -> Vec<u8> {
        self.outputs.get_mut(&id).expect("connected").split().to_vec()
    }

    /// Sends a command. None if the reply has not come yet.
    pub fn try_call(&mut self, id: ClientId, words: &[&str]) -> Option<Value> {
        let mut request = BytesMut::new();
        encode_command(&mut request, words.iter().map(|word| word.as_bytes()));
        self.send(id, &request);
        self.reply(id)
    }

    pub fn call(&mut self, id: ClientId, words: &[&str]) -> Value {
        self.try_call(id, words).unwrap_or_else(|| panic!("no reply to {words:?}"))
    }

    /// The next reply that has arrived.
    pub fn reply(&mut self, id: ClientId) -> Option<Value> {
        let output = self.outputs.get_mut(&id).expect("connected");
        let (value, used) = decode(output).expect("replies are well-formed")?;
        let _ = output.split_to(used);
        Some(value)
    }

    /// Moves the time, and runs every timer on the way.
    pub fn advance(&mut self, duration: Nanos) {
        let end = self.now.mono + duration;
        while let Some(due) = self.node.poll_timeout().filter(|due| *due <= end) {
            self.set_time(due.max(self.now.mono));
            self.node.timeout(self.now);
            self.settle();
        }
        self.set_time(end);
        self.node.timeout(self.now);
        self.settle();
    }

    /// Performs effects until there are none.
    pub fn settle(&mut self) {
        loop {
            while let Some(effect) = self.node.poll_effect() {
                self.carry_out(effect);
            }
            check_invariants(&mut self.node, &mut self.observed, self.now);
            if let Some(request) = self.next_request() {
                self.perform(request);
                continue;
            }
            if self.node.poll_timeout().is_some_and(|due| due <= self.now.mono) {
                self.node.timeout(self.now);
                continue;
            }
            return;
        }
    }

    fn next_request(&mut self) -> Option<DiskRequest> {
        let may_go = |request: &DiskRequest| !self.hold_disk && !self.held.contains(&request.queue);
        let at = self.pending.iter().position(may_go)?;
        self.pending.remove(at)
    }

    /// Performs one operation of a held queue. False if there is none.
    pub fn perform_one(&mut self, lane: DiskQueue) -> bool {
        let Some(at) = self.pending.iter().position(|request| request.queue == lane) else { return false };
        let request = self.pending.remove(at).expect("it was found there");
        self.perform(request);
        self.settle();
        true
    }

    fn perform(&mut self, request: DiskRequest) {
        if let Some(done) = self.disk.advance(request, &mut self.pending) {
            self.node.disk_done(done, self.now);
        }
    }

    /// A field of INFO.
    pub fn info(&mut self, id: ClientId, field: &str) -> String {
        let Value::Bulk(all) = self.call(id, &["INFO", "everything"]) else { panic!("INFO is a text") };
        let all = String::from_utf8_lossy(&all);
        let line = all.lines().find_map(|line| line.strip_prefix(&format!("{field}:")));
        line.unwrap_or_else(|| panic!("INFO has no {field}")).to_owned()
    }

    fn carry_out(&mut self, effect: Effect) {
        match effect {
            Effect::WakeClient(id) => {
                self.take_output(id);
                self.give_input(id);
            }
            // As in the driver, a connection that has ended is not closed again.
            Effect::CloseClient(id) if self.closed.contains(&id) => {}
            Effect::CloseClient(id) => {
                self.take_output(id);
                self.closed.push(id);
                self.node.client_closed(id, self.now);
            }
            Effect::Disk(request) => self.pending.push_back(request),
            Effect::Log { message, .. } => self.logs.push(message),
            Effect::Exit { status } => self.exit = Some(status),
            Effect::Listen(requests) => self.listen(&requests),
            Effect::LoadCertificates(_) => self.certificates_read += 1,
            Effect::Resolve(name) => unreachable!("no test has the seed {name}"),
            Effect::Connect { link, .. } => self.links.push(link),
            Effect::Stall(_)
            | Effect::UseThreads(_)
            | Effect::RunSlowReads
            | Effect::ConnectShard { .. }
            | Effect::SignalShard { .. } => {}
            Effect::WakeLink(_) | Effect::CloseLink(_) => {}
        }
    }

    fn listen(&mut self, requests: &[ListenRequest]) {
        let port = |request: &ListenRequest| match request.address {
            ListenAddress::Tcp { port, .. } => Some(port),
            ListenAddress::Unix { .. } => None,
        };
        let taken =
            requests.iter().find(|request| port(request).is_some_and(|port| self.taken_port == Some(port)));
        match taken {
            Some(request) => self.node.listen_failed(request, "Address already in use", self.now),
            None => self.ports = requests.iter().filter_map(port).collect(),
        }
        self.node.listened(self.now);
    }

    fn give_input(&mut self, id: ClientId) {
        let Some(mut input) = self.inputs.remove(&id) else { return };
        if self.exchanges {
            let consumed = self.exchange(id, &input).consumed;
            input.advance(consumed);
        } else if self.node.wants_input(id) {
            self.node.client_data(id, &mut input, self.now);
            self.take_output(id);
        }
        self.inputs.insert(id, input);
    }

    fn exchange(&mut self, id: ClientId, input: &[u8]) -> Exchange {
        let mut batch = OutputBatch::default();
        let mut exchange = self.node.exchange(id, Some(0), input, &mut batch, self.now);
        // Long output comes in pieces, each when the last one has been sent.
        while exchange.unsent > 0 {
            let Exchange { unsent, closes, .. } = self.node.exchange(id, Some(0), &[], &mut batch, self.now);
            exchange = Exchange { unsent, closes, ..exchange };
        }
        let mut output = Output::new();
        batch.move_to(&(OutputPosition::default()..batch.end()), &mut output);
        let mut bytes = Vec::new();
        output.copy_to(&mut bytes);
        self.outputs.entry(id).or_default().extend_from_slice(&bytes);
        if exchange.closes {
            self.closed.push(id);
            self.node.client_closed(id, self.now);
        }
        exchange
    }

    fn take_output(&mut self, id: ClientId) {
        if self.exchanges {
            self.exchange(id, &[]);
            return;
        }
        loop {
            let mut slices = [IoSlice::new(&[]); 8];
            let filled = self.node.output_slices(id, &mut slices);
            let bytes = gathered(&slices[..filled], usize::MAX);
            if bytes.is_empty() {
                return;
            }
            self.outputs.entry(id).or_default().extend_from_slice(&bytes);
            self.node.output_written(id, bytes.len(), self.now);
        }
    }

    fn set_time(&mut self, mono: Mono) {
        let passed = mono.since(self.now.mono);
        self.now = Now { mono, unix_us: self.now.unix_us + passed.as_micros() };
    }
}

impl MemoryDisk {
    /// Performs a request, and returns its result if it is complete. An `AppendAndSync` takes two steps, so that a test
    /// can hold each or let it fail: its sync returns to `pending`, in the queue of syncs.
    pub fn advance(&mut self, request: DiskRequest, pending: &mut VecDeque<DiskRequest>) -> Option<DiskDone> {
        let DiskRequest { ticket, queue, op } = request;
        let result = match op {
            DiskOp::AppendAndSync { file, .. } if queue == DiskQueue::LogSync => {
                self.perform(DiskOp::Sync { file }).or_else(|error| Ok(DiskResult::NotSynced(error.message)))
            }
            DiskOp::AppendAndSync { file, ref data } => {
                let appended = self.perform(DiskOp::Append { file, data: data.clone() });
                if appended.is_ok() {
                    pending.push_front(DiskRequest { ticket, queue: DiskQueue::LogSync, op });
                    return None;
                }
                appended
            }
            DiskOp::AppendNote { file, data } => {
                let error = self.perform(DiskOp::Append { file, data }).err()?;
                Err(error)
            }
            op => self.perform(op),
        };
        Some(DiskDone { ticket, result })
    }

    fn perform(&mut self, op: DiskOp) -> Result<DiskResult, DiskError> {
        // These only check the files, a log's names each second. They would shift the numbers of all other operations.
        if matches!(op, DiskOp::Identify { .. } | DiskOp::Verify { .. } | DiskOp::FreeSpace { .. }) {
            return self.carry_out(op);
        }
        let number = self.log.len();
        self.log.push(name_of(&op));
        if self.fail_at == Some(number) {
            return Err(DiskError { kind: ErrorKind::Other, message: "Input/output error".to_string() });
        }
        match &op {
            DiskOp::Append { data, .. } if self.is_full || data.len() > self.free_bytes() => Err(DiskError {
                kind: ErrorKind::StorageFull,
                message: "No space left on device".to_string(),
            }),
            DiskOp::Open { mode, .. } if self.is_read_only && *mode != OpenFor::Reading => Err(DiskError {
                kind: ErrorKind::ReadOnlyFilesystem,
                message: "Read-only file system".to_string(),
            }),
            DiskOp::Rename { to, .. } if self.mounted.as_ref() == Some(to) => Err(DiskError {
                kind: ErrorKind::ResourceBusy,
                message: "Device or resource busy".to_string(),
            }),
            _ => self.carry_out(op),
        }
    }

    fn carry_out(&mut self, op: DiskOp) -> Result<DiskResult, DiskError> {
        let missing = || DiskError { kind: ErrorKind::NotFound, message: "No such file".to_string() };
        match op {
            DiskOp::Open { file, path, mode } => {
                let path = path.trim_start_matches("./").to_owned();
                if mode == OpenFor::Reading && !self.files.contains_key(&path) {
                    return Err(missing());
                }
                if !self.files.contains_key(&path) {
                    let inode = self.inodes.values().max().map_or(1, |last| last + 1);
                    self.inodes.insert(path.clone(), inode);
                }
                if mode == OpenFor::Replacing {
                    self.files.insert(path.clone(), Vec::new());
                }
                self.files.entry(path.clone()).or_default();
                self.open.insert(file, path);
            }
            DiskOp::Len { file } => return Ok(DiskResult::Len(self.file(file).len() as u64)),
            DiskOp::Read { file, offset, len } => {
                let data = self.file(file);
                let from = data.len().min(offset as usize);
                let to = data.len().min(from + len);
                return Ok(DiskResult::Bytes(Bytes::copy_from_slice(&data[from..to])));
            }
            DiskOp::Append { file, data } => self.file(file).extend_from_slice(&data),
            DiskOp::AppendAndSync { .. } | DiskOp::AppendNote { .. } => {
                unreachable!("`advance` takes it apart")
            }
            DiskOp::Truncate { file, len } => self.file(file).truncate(len as usize),
            DiskOp::Close { file } => {
                self.open.remove(&file);
            }
            DiskOp::Rename { from, to } => {
                let data = self.files.remove(&from).ok_or_else(missing)?;
                self.inodes.insert(to.clone(), self.inodes.get(&from).copied().unwrap_or(0));
                self.files.insert(to, data);
            }
            DiskOp::Remove { path } => {
                self.files.remove(&path).ok_or_else(missing)?;
            }
            DiskOp::Identify { path } => {
                let path = path.trim_start_matches("./");
                let content = self.files.get(path).ok_or_else(missing)?;
                return Ok(DiskResult::Identity(FileIdentity {
                    inode: self.inodes.get(path).copied().unwrap_or(0),
                    created: 0,
                    modified: BuildHasherDefault::<DefaultHasher>::default().hash_one(content),
                    len: content.len() as u64,
                    owner: u32::from(self.of_another_user.as_ref() == Some(content)),
                }));
            }
            DiskOp::FreeSpace { .. } => return Ok(DiskResult::Len(self.free_bytes() as u64)),
            DiskOp::List { path } => {
                let name = |file: &String| file.strip_prefix(&format!("{path}/")).unwrap_or(file).to_owned();
                return Ok(DiskResult::Names(self.files.keys().map(name).collect()));
            }
            DiskOp::Sync { .. }
            | DiskOp::Verify { .. }
            | DiskOp::CreateDir { .. }
            | DiskOp::SyncDir { .. } => {}
        }
        Ok(DiskResult::Done)
    }

    pub fn free_bytes(&self) -> usize {
        self.capacity
            .map_or(usize::MAX, |capacity| capacity.saturating_sub(self.files.values().map(Vec::len).sum()))
    }

    fn file(&mut self, file: FileId) -> &mut Vec<u8> {
        let path = self.open.get(&file).expect("the file is open");
        self.files.get_mut(path).unwrap_or(&mut self.unnamed)
    }
}

/// The first `count` bytes of the slices, or all if they have fewer.
pub fn gathered(slices: &[IoSlice<'_>], count: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    for slice in slices {
        bytes.extend_from_slice(&slice[..slice.len().min(count - bytes.len())]);
    }
    bytes
}

fn name_of(op: &DiskOp) -> String {
    // Formatting this operation would escape every byte that a test writes to the disk.
    if matches!(op, DiskOp::Append { .. }) {
        return "Append".to_string();
    }
    let text = format!("{op:?}");
    text.split([' ', '{']).next().unwrap_or_default().to_string()
}

pub fn check_invariants(node: &mut Node, observed: &mut Observed, now: Now) {
    let facts = node.take_facts();
    if let Err(invariant) = node.check_invariants(&facts, observed) {
        panic!("invariant violated: {invariant} (port {} at {:?})", node.config().port, now.mono);
    }
}

pub fn bulk(text: &str) -> Value {
    Value::Bulk(Bytes::copy_from_slice(text.as_bytes()))
}

pub fn ok() -> Value {
    Value::Simple("OK".into())
}
