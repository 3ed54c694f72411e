//! What the node asks its driver to do: plain values, polled in order. The node never waits for them. Results
//! come back through calls of `Node`.

use std::collections::VecDeque;
use std::io::ErrorKind;

use bytes::Bytes;
use squall_clock::Nanos;
use squall_commands::config::Config;
use squall_commands::facts::FactList;
use squall_commands::node_control::LogLevel;
use squall_commands::shards::ShardMessage;
use squall_commands::{ClientId, Engine, ReplyTicket, ShutdownOptions, release};
use squall_resp::Reply;

use crate::facts::Fact;
pub use crate::links::LinkId;
use crate::links::Links;
use crate::probes::{Probe, Probes};
use crate::reply_gate::ReplyGate;

/// What one shard tells another. The first shard leads a shutdown, and numbers its attempts.
#[derive(Clone, PartialEq, Debug)]
pub enum ShardSignal {
    /// About settings, clients, statistics or memory.
    Engine(ShardMessage),
    /// To the first: the dataset is loaded.
    Started,
    /// The sender has reached a save point, which counts for the whole server.
    SavePoint,
    /// To the first: a client has asked for this.
    ShutdownAsked(ShutdownOptions, Option<Restart>),
    ShutdownBegun {
        attempt: u64,
        options: ShutdownOptions,
    },
    /// To the first: the data is saved, and no request runs any more.
    Stopped {
        attempt: u64,
    },
    /// To the first, which passes it on.
    ShutdownCancelled {
        attempt: u64,
    },
}

/// The process has to start again after its exit (`DEBUG RESTART`, `DEBUG CRASH-AND-RECOVER`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Restart {
    pub delay: Nanos,
    /// Whether data and the current configuration are kept.
    pub is_orderly: bool,
}

/// An open file, named by the node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct FileId(pub u64);

/// An operation that the node asks its driver to carry out.
#[derive(Clone, PartialEq, Debug)]
pub enum Effect {
    /// Listen on exactly these addresses, then report `listened`. Before it, report `listen_failed` for each
    /// address that cannot be had. Listeners that are not in the list are closed, unless one has failed.
    Listen(Vec<ListenRequest>),
    /// Serve clients with this many threads, one of which calls the node.
    UseThreads(usize),
    /// Run on other threads what `take_slow_read` gives, and report `slow_read_done` for each.
    RunSlowReads,
    /// The client has output to send, or the node accepts input again that the driver has buffered.
    WakeClient(ClientId),
    /// Close the connection at once, then report `client_closed`.
    CloseClient(ClientId),
    /// Load the certificates that this configuration names, for all TLS connections from now on, then report
    /// `certificates_loaded`.
    LoadCertificates(Box<Config>),
    /// Open a connection, then report `link_opened`, or `link_closed` if that fails.
    Connect {
        link: LinkId,
        host: String,
        port: u16,
        source: Option<String>,
        /// Whether to use TLS.
        tls: bool,
    },
    /// Like `Connect`, in memory, to another shard of this server. That one is told with `shard_link_opened`.
    ConnectShard {
        link: LinkId,
        shard: u16,
    },
    /// Call `shard_signal` at another shard of this server. Signals to one shard keep their order.
    SignalShard {
        shard: u16,
        signal: ShardSignal,
    },
    /// Look up the addresses of this name, then report `resolved`.
    Resolve(String),
    /// The link has output to send, or the node accepts input again that the driver has buffered.
    WakeLink(LinkId),
    /// Close the link. Nothing more is reported for it.
    CloseLink(LinkId),
    /// Run a disk operation, then report `disk_done`.
    Disk(DiskRequest),
    Log {
        level: LogLevel,
        role: char,
        message: String,
    },
    /// Stop serving for this long (`DEBUG SLEEP`).
    Stall(Nanos),
    /// End the process with this status.
    Exit {
        status: i32,
    },
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ListenRequest {
    pub address: ListenAddress,
    pub backlog: u32,
    /// TCP keepalive: how long a connection may be silent before the kernel probes it.
    pub keepalive: Option<Nanos>,
    /// Whether a failure to listen is ignored, because the bind address was written as `-addr`.
    pub optional: bool,
    pub purpose: ListenFor,
}

/// What connects to an address.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ListenFor {
    /// Clients: report `client_opened`.
    Clients,
    /// Clients of a server with several shards: report `client_opened` to the one that has fewest.
    AllShards,
    /// Other nodes of the cluster: report `link_accepted`.
    Bus,
    /// Readers of metrics: report `metrics_accepted`.
    Metrics,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ListenAddress {
    /// A bind address as in the configuration (`*`, `::*` or an IP literal).
    Tcp {
        host: String,
        port: u16,
        /// Whether connections use TLS.
        tls: bool,
    },
    Unix {
        path: String,
        mode: u32,
        group: String,
    },
}

/// A queue of disk operations. Those of one queue run in order, and different queues run concurrently.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub enum DiskQueue {
    /// Reading the dataset at start.
    Load,
    /// Writing a snapshot.
    Snapshot,
    /// Syncing a snapshot while it is written.
    SnapshotSync,
    /// Appending to the append-only file, with the sync if replies wait for that.
    Log,
    /// Syncing the append-only file, beside the appends.
    LogSync,
    /// Small files: the configuration, nodes.conf, users.
    Meta,
}

/// The part of the node that an operation is for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum DiskOwner {
    AclFile,
    /// The append-only file, while the node writes it.
    AppendLog,
    /// CONFIG REWRITE.
    ConfigFile,
    /// The snapshot `dbfilename`, while it is loaded at the start.
    DatasetLoad,
    /// The record of decisions.
    Decisions,
    /// The dataset on its way to replicas.
    FullSync,
    /// `group.conf`.
    GroupConf,
    /// The append-only file, while it is loaded.
    LogLoad,
    /// The values that reconciliations between sites have lost.
    LostValues,
    NodesConf,
    /// `shared-settings-file`.
    SharedSettings,
    /// The note whether a site's append-only file is current.
    SiteNote,
    /// A snapshot on its way to the disk.
    Snapshot,
}

/// The id of a disk operation, which the driver returns with the result.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct DiskTicket {
    pub owner: DiskOwner,
    pub number: u64,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DiskRequest {
    pub ticket: DiskTicket,
    pub queue: DiskQueue,
    pub op: DiskOp,
}

/// An operation on a file or a directory. Paths are relative to the server's directory, or absolute.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DiskOp {
    Open {
        file: FileId,
        path: String,
        mode: OpenFor,
    },
    Len {
        file: FileId,
    },
    /// Reads `len` bytes. The result is shorter only at the end of the file.
    Read {
        file: FileId,
        offset: u64,
        len: usize,
    },
    Append {
        file: FileId,
        data: Bytes,
    },
    /// An append and then a sync. An error is that of the append. A failed sync is a [`DiskResult::NotSynced`].
    AppendAndSync {
        file: FileId,
        data: Bytes,
    },
    /// A short append that nothing waits for. The driver need not report it unless it fails, which spares a turn.
    AppendNote {
        file: FileId,
        data: Bytes,
    },
    Truncate {
        file: FileId,
        len: u64,
    },
    Sync {
        file: FileId,
    },
    /// Fails unless the disk has the synced bytes from `offset` on, as they are read now.
    Verify {
        file: FileId,
        offset: u64,
    },
    Close {
        file: FileId,
    },
    Rename {
        from: String,
        to: String,
    },
    Remove {
        path: String,
    },
    List {
        path: String,
    },
    /// Tells which file has this name now.
    Identify {
        path: String,
    },
    /// Tells how many more bytes fit into this directory, as a `Len`.
    FreeSpace {
        path: String,
    },
    CreateDir {
        path: String,
    },
    SyncDir {
        path: String,
    },
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OpenFor {
    /// The file must exist.
    Reading,
    /// The file is created if it does not exist.
    Appending,
    /// The file is created, or emptied if it exists.
    Replacing,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DiskDone {
    pub ticket: DiskTicket,
    pub result: Result<DiskResult, DiskError>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DiskResult {
    /// The result of every operation other than `Len`, `Read`, `List`, `Identify` and `FreeSpace`.
    Done,
    /// `AppendAndSync` has appended its data, but the sync has failed for this reason.
    NotSynced(String),
    Len(u64),
    Bytes(Bytes),
    Names(Vec<String>),
    Identity(squall_base::FileIdentity),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DiskError {
    pub kind: ErrorKind,
    pub message: String,
}

/// Everything on its way out of the node: the queue of effects, the reply gate and the output of links. This
/// type also hands out the ids of files, links and disk requests.
pub(crate) struct Effects {
    queue: VecDeque<Effect>,
    pub gate: ReplyGate,
    pub links: Links,
    last_ticket: u64,
    last_file: u64,
    last_link: u64,
    /// Probes that this node has reached.
    pub probes: Probes,
    pub facts: FactList<Fact>,
    /// The role in log lines: M, S, or C while saving.
    pub role: char,
    log_level_min: LogLevel,
}

/// Temporary files are named after their ids, so two servers in one directory must not count through the same ids. They
/// have different names for their snapshots.
fn file_ids_begin(config: &Config) -> u64 {
    if config.dbfilename == "dump.rdb" {
        return 0;
    }
    let hash =
        config.dbfilename.bytes().fold(0_u32, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte.into()));
    u64::from(hash) << 24
}

impl Effects {
    pub fn new(config: &Config) -> Effects {
        let mut effects = Effects {
            queue: VecDeque::new(),
            gate: ReplyGate::new(),
            links: Links::default(),
            last_ticket: 0,
            last_file: file_ids_begin(config),
            last_link: 0,
            probes: Probes::default(),
            facts: FactList::default(),
            role: 'M',
            log_level_min: LogLevel::Notice,
        };
        effects.set_log_level(config.loglevel);
        effects
    }

    /// Sets the `loglevel`, below which lines are dropped.
    pub fn set_log_level(&mut self, level: LogLevel) {
        self.log_level_min = level;
    }

    pub fn probe(&mut self, mark: Probe) {
        self.probes.reach(mark);
    }

    /// Tells the observer, if there is one, what the node has done.
    #[inline(always)]
    pub fn report(&mut self, fact: impl FnOnce() -> Fact) {
        self.facts.report(fact);
    }

    pub fn push(&mut self, effect: Effect) {
        self.queue.push_back(effect);
    }

    pub fn extend(&mut self, effects: impl IntoIterator<Item = Effect>) {
        self.queue.extend(effects);
    }

    /// Releases the replies that have waited for the append-only file to reach `position`.
    pub fn release_logged(&mut self, position: u64) {
        self.queue.extend(self.gate.log.reach(position).map(Effect::WakeClient));
    }

    /// Releases the replies that have waited for the group to commit `offset`.
    pub fn release_committed(&mut self, offset: u64) {
        self.queue.extend(self.gate.committed.reach(offset).map(Effect::WakeClient));
    }

    /// Releases the replies that have waited for this request to secure the dataset, or for an earlier one.
    pub fn release_secured(&mut self, request: u64) {
        self.queue.extend(self.gate.secured.reach(request).map(Effect::WakeClient));
    }

    /// Writes the reply that a blocked client waits for, and lets the client continue.
    pub fn answer(
        &mut self,
        engine: &mut Engine,
        requester: impl Into<ReplyTicket>,
        write: impl FnOnce(&mut Reply<'_>),
    ) {
        self.extend(engine.clients.complete(requester.into(), write).map(Effect::WakeClient));
    }

    /// Answers with OK, or with ERR and the reason.
    pub fn answer_with(
        &mut self,
        engine: &mut Engine,
        client: impl Into<ReplyTicket>,
        result: Result<(), String>,
    ) {
        self.answer(engine, client, |reply| match result {
            Ok(()) => reply.ok(),
            Err(reason) => reply.error(&format!("ERR {reason}")),
        });
    }

    /// Closes a client without sending its output. The engine stops serving it at once, although the driver
    /// closes the connection only later.
    pub fn close_client(&mut self, engine: &mut Engine, id: ClientId) {
        release::dismiss(engine, id);
        self.push(Effect::CloseClient(id));
    }

    /// Makes the driver offer again the input that it has buffered for any client.
    pub fn wake_all_clients(&mut self, engine: &Engine) {
        for id in engine.clients.ids() {
            self.push(Effect::WakeClient(id));
        }
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    pub fn pop(&mut self) -> Option<Effect> {
        self.queue.pop_front()
    }

    pub fn log(&mut self, level: LogLevel, message: impl Into<String>) {
        if level >= self.log_level_min {
            self.push(Effect::Log { level, role: self.role, message: message.into() });
        }
    }

    pub fn notice(&mut self, message: impl Into<String>) {
        self.log(LogLevel::Notice, message);
    }

    pub fn warning(&mut self, message: impl Into<String>) {
        self.log(LogLevel::Warning, message);
    }

    /// Logs why the server cannot go on, and ends the process.
    pub fn fatal(&mut self, message: impl Into<String>) {
        self.warning(message);
        self.push(Effect::Exit { status: 1 });
    }

    /// Asks for one disk operation. Its ticket comes back in `DiskDone`.
    pub fn disk(&mut self, owner: DiskOwner, queue: DiskQueue, op: DiskOp) -> DiskTicket {
        self.last_ticket += 1;
        let ticket = DiskTicket { owner, number: self.last_ticket };
        self.push(Effect::Disk(DiskRequest { ticket, queue, op }));
        ticket
    }

    pub fn next_file(&mut self) -> FileId {
        self.last_file += 1;
        FileId(self.last_file)
    }

    /// Returns a new link id. `name` is the variant of [`LinkId`] to use.
    pub fn next_link(&mut self, name: fn(u64) -> LinkId) -> LinkId {
        self.last_link += 1;
        name(self.last_link)
    }

    /// Opens the link, from the address `source` unless that is empty.
    pub fn connect(&mut self, link: LinkId, host: String, port: u16, source: &str, tls: bool) {
        self.links.add_outgoing(link);
        let source = (!source.is_empty()).then(|| source.to_owned());
        self.push(Effect::Connect { link, host, port, source, tls });
    }

    /// Closes the link, if it is still there.
    pub fn close_link(&mut self, link: LinkId) {
        if self.links.remove(link) {
            self.push(Effect::CloseLink(link));
        }
    }
}
