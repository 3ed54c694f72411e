//! What commands request from the node: replication, persistence, and the life of the process. `Node`
//! implements [`NodeControl`].

use bytes::BytesMut;
use squall_clock::Nanos;
use squall_resp::{Args, Reply};

use crate::config::Config;
pub use crate::config::LogLevel;
pub use crate::state::process_info::ProcessInfo;
use crate::state::routing::NodeAddress;
use crate::state::shared::Direction;
use crate::{ClientId, CommandError, CommandResult, Engine, Session, Trouble};

/// Bytes waiting to be sent or written, apart from those for clients and replicas.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct PendingBytes {
    pub cluster_links: u64,
    pub aof: u64,
    /// Of slot migrations: on connections that this node has opened, and waiting to be applied.
    pub slots_out: u64,
    pub slots_in: u64,
    pub slots_in_peak: u64,
}

/// A change of the members of this server's group, by host and port.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum GroupChange {
    Add(String, u16),
    Remove(String, u16),
    /// This server founds a group with those of its replicas that are named.
    Create {
        members: Vec<(String, u16)>,
        force: bool,
    },
    /// The group ends, and this replica outside it takes over.
    End {
        target: (String, u16),
        timeout: Option<Nanos>,
    },
    /// The members that still answer become the whole group.
    Recover {
        force: bool,
    },
}

/// A subcommand of SITES that concerns the other sites.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SitesRequest<'a> {
    Describe,
    Check,
    Join(String),
    /// The next bytes of another site's messages, and in a cluster the slots that they are about.
    Link(&'a [u8], Option<squall_site::SlotRange>),
    Wait {
        sites: usize,
        timeout: Option<Nanos>,
    },
}

/// Validated changes of CONFIG SET.
pub struct ConfigChange {
    pub(crate) pairs: Vec<(Vec<u8>, Vec<u8>)>,
    pub(crate) allows_protected: bool,
}

/// The options of SHUTDOWN.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ShutdownOptions {
    /// `SAVE` is true, `NOSAVE` is false. `None` saves if save points are configured.
    pub save: Option<bool>,
    pub now: bool,
    pub force: bool,
    /// `SAFE` (Valkey): refuse if slots would be left without a server.
    pub safe: bool,
    /// `FAILOVER` (Valkey): in a cluster, a primary first lets a replica take over.
    pub failover: bool,
    pub abort: bool,
}

/// A subcommand of BACKUP.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BackupOrder {
    Start,
    Seal,
    Abort,
    CleanUp,
    Status,
    List,
}

/// The arguments of FAILOVER.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum FailoverRequest {
    Abort,
    Begin {
        /// Address of the replica that is to take over, as the replica announced it. `None` takes the first
        /// one that has caught up.
        target: Option<(String, i64)>,
        /// How long the primary waits for the replica to catch up.
        timeout: Option<Nanos>,
        /// Fail over after the timeout even if the replica has not caught up.
        force: bool,
    },
}

/// The acknowledgements that WAITAOF waits for: whether this server's append-only file counts, and the number
/// of replicas.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WaitAofTarget {
    pub local: bool,
    pub replicas: u64,
}

impl WaitAofTarget {
    pub const NO_LOG: &str = "ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.";
}

/// A MIGRATE command for the node to execute.
pub struct MigrateRequest {
    pub host: String,
    pub port: u16,
    pub timeout: Nanos,
    /// AUTH and SELECT, where they are needed. Each command has a one-line reply.
    pub setup: BytesMut,
    pub setup_commands: usize,
    /// One command per key, and then `flag_commands` with the flags of Memcached's items. Other servers refuse those.
    pub request: BytesMut,
    pub flag_commands: usize,
    pub db: usize,
    pub keys: Vec<Vec<u8>>,
    /// `COPY`: do not delete the keys here.
    pub copy: bool,
}

/// The part of INFO that the node writes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NodeSection {
    Replication,
    Persistence,
    /// What the section `stats` says of synchronisations and of MIGRATE.
    Transfers,
    /// What the section `clients` says of the cluster's bus.
    BusLinks,
    Sites,
}

/// The node, as commands see it. A method that cannot answer at once sets `session.blocked`, and the node
/// writes the reply later.
pub trait NodeControl:
    ReplicationControl + PersistenceControl + ClusterControl + ConfigControl + ClientControl + ProcessControl
{
}

impl<Node> NodeControl for Node where
    Node: ReplicationControl
        + PersistenceControl
        + ClusterControl
        + ConfigControl
        + ClientControl
        + ProcessControl
{
}

/// Roles, replicas, and the replication stream.
pub trait ReplicationControl {
    /// `REPLICAOF`: follow `primary` (host and port), or become a primary (`None`). The role changes after
    /// the whole request, so EXEC runs in one role.
    fn replica_of(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        primary: Option<(String, u16)>,
        reply: &mut Reply<'_>,
    ) -> CommandResult;
    /// `FAILOVER`: a planned failover to a replica, or abort the failover that is in progress.
    fn failover(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        request: FailoverRequest,
        reply: &mut Reply<'_>,
    ) -> CommandResult;
    /// The subcommands of GROUP that change the members.
    fn change_group(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        change: GroupChange,
        reply: &mut Reply<'_>,
    ) -> CommandResult;
    /// `SITES`, at a server with `site-id`.
    fn sites(
        &mut self,
        _engine: &mut Engine,
        _session: &mut Session,
        _request: SitesRequest<'_>,
        _reply: &mut Reply<'_>,
    ) -> CommandResult {
        Err(CommandError::line("ERR This server reaches no other site"))
    }

    fn role(&mut self, engine: &Engine, session: &Session, reply: &mut Reply<'_>);
    /// `REPLCONF`, sent by replicas and by `redis-cli --rdb`. Some forms have no reply.
    fn replconf(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        args: Args<'_>,
        reply: &mut Reply<'_>,
    ) -> CommandResult;
    /// `PSYNC` and `SYNC`: turn the session into the link to a replica.
    fn psync(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        args: Args<'_>,
        reply: &mut Reply<'_>,
    ) -> CommandResult;
    /// `WAIT`. Without a `timeout` it waits forever.
    fn wait(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        replicas: u64,
        timeout: Option<Nanos>,
        reply: &mut Reply<'_>,
    ) -> CommandResult;
    /// `WAITAOF`. Without a `timeout` it waits forever.
    fn wait_aof(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        wanted: WaitAofTarget,
        timeout: Option<Nanos>,
        reply: &mut Reply<'_>,
    ) -> CommandResult;
    /// The session of the link from this server's primary, while the link is up.
    fn primary_session(&self) -> Option<&Session>;
    fn debug_change_replication_id(&mut self, engine: &mut Engine);
}

/// Snapshots and the append-only file.
pub trait PersistenceControl {
    /// `SAVE` and `BGSAVE [SCHEDULE]`.
    fn save(&mut self, engine: &mut Engine, session: &mut Session, reply: &mut Reply<'_>) -> CommandResult;
    fn background_save(
        &mut self,
        engine: &mut Engine,
        schedule: bool,
        reply: &mut Reply<'_>,
    ) -> CommandResult;
    /// `BGSAVE CANCEL`.
    fn cancel_background_save(&mut self, engine: &mut Engine, reply: &mut Reply<'_>) -> CommandResult;
    /// `FLUSHALL`: ends a snapshot in the background, whose dataset is gone.
    fn drop_background_save(&mut self, engine: &mut Engine);
    /// `BACKUP`.
    fn backup(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        order: BackupOrder,
        reply: &mut Reply<'_>,
    ) -> CommandResult;
    /// `LASTSAVE`, as a Unix time in seconds.
    fn last_save(&self) -> u64;
    /// `BGREWRITEAOF`.
    fn background_aof_rewrite(&mut self, engine: &mut Engine, reply: &mut Reply<'_>) -> CommandResult;
    /// `DEBUG LOADAOF`: replaces the dataset by the content of the append-only file. Blocks the session
    /// meanwhile.
    fn debug_load_aof(&mut self, engine: &mut Engine, session: &mut Session) -> CommandResult;
    /// `DEBUG RELOAD`: saves the dataset and loads it again. Also `DEBUG CHANGE-REPL-ID` and its like.
    fn debug_reload(&mut self, engine: &mut Engine, reply: &mut Reply<'_>) -> CommandResult;
}

/// The cluster, and keys that move to other servers.
pub trait ClusterControl {
    /// `CLUSTER` and its subcommands, in a cluster.
    fn cluster(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        args: Args<'_>,
        reply: &mut Reply<'_>,
    ) -> CommandResult;
    /// AUTH of a node of Redis, with the secret from the cluster bus. If that is right, the connection serves slot
    /// migrations from now on, and nothing else.
    fn admit_redis_node(&mut self, engine: &mut Engine, session: &mut Session, secret: &[u8]) -> bool;
    /// `MIGRATE`: blocks the session until the destination has answered for every key.
    fn migrate(&mut self, engine: &mut Engine, session: &mut Session, migration: MigrateRequest);
    /// `PUBLISH` and `SPUBLISH` in a cluster: sends the message to the subscribers of other nodes.
    fn publish_to_cluster(&mut self, engine: &mut Engine, sharded: bool, channel: &[u8], message: &[u8]);
}

/// The configuration, and the users of the ACL file.
pub trait ConfigControl {
    /// CONFIG SET has changed the configuration, which was `before`.
    fn config_changed(&mut self, engine: &mut Engine, before: &Config);
    /// `CONFIG SET` of parameters that can fail outside the engine. Blocks the session until the certificates
    /// of `wanted` are loaded, the server listens on the ports of `wanted` and the append-only file is
    /// started. Then the change is applied; if a step fails, nothing changes.
    fn config_set_deferred(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        wanted: Config,
        change: ConfigChange,
    ) -> CommandResult;
    /// The servers with which this one shares settings.
    fn other_servers(&self, _engine: &Engine) -> Vec<(NodeAddress, Direction)> {
        Vec::new()
    }
    /// Whether this primary has started without files, and a former replica may yet replace it.
    fn may_have_lost_disk(&self, _engine: &Engine) -> bool {
        false
    }
    /// `CONFIG REWRITE`: blocks the session until the file is replaced.
    fn config_rewrite(&mut self, engine: &mut Engine, session: &mut Session) -> CommandResult;
    /// `ACL LOAD` and `ACL SAVE`: block the session until the ACL file is read or replaced.
    fn acl_load(&mut self, engine: &mut Engine, session: &mut Session) -> CommandResult;
    fn acl_save(&mut self, engine: &mut Engine, session: &mut Session) -> CommandResult;
}

/// Clients other than the one that sends the command.
pub trait ClientControl {
    /// `CLIENT KILL` of another client. Its connection is closed after the current command.
    fn close_client(&mut self, engine: &mut Engine, client: ClientId);
    /// `CLIENT UNBLOCK`: answers a blocked client as after its timeout, or with an error. Returns false if
    /// the client is not blocked.
    fn unblock_client(&mut self, engine: &mut Engine, client: ClientId, with_error: bool) -> bool;
}

/// The life of the process, its log, and what it tells of itself.
pub trait ProcessControl {
    /// Appends the lines of a part of INFO.
    fn info(&self, engine: &Engine, section: NodeSection, text: &mut String);
    /// `READY`: whether replication, cluster and group are as they should be. The error says what is missing.
    fn readiness(&self, _engine: &Engine) -> Result<(), Trouble> {
        Ok(())
    }
    /// Why some requests are not served although the server may be ready, if the node knows of a reason.
    fn limitation(&self, _engine: &Engine) -> Option<&'static str> {
        None
    }
    /// Bytes waiting for the cluster bus and for the append-only file.
    fn pending_bytes(&self) -> PendingBytes;
    /// Writes a line to the log.
    fn log(&mut self, level: LogLevel, message: String);
    /// `SHUTDOWN`. If it succeeds there is no reply, and the session stays blocked until the process ends.
    fn shutdown(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        options: ShutdownOptions,
    ) -> CommandResult;
    /// `DEBUG SLEEP`: the server stops serving for this long.
    fn debug_sleep(&mut self, duration: Nanos);
    /// `DEBUG SEGFAULT`: ends the process at once, without a clean shutdown.
    fn debug_crash(&mut self);
    /// `DEBUG RESTART` and `DEBUG CRASH-AND-RECOVER`: ends the process and starts it again after `delay`. An
    /// orderly restart does what SHUTDOWN does.
    fn debug_restart(&mut self, engine: &mut Engine, session: &mut Session, orderly: bool, delay: Nanos);
}
