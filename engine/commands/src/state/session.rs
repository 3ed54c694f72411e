//! The server's state of one connection between two requests.

use squall_clock::{Mono, Now};
use squall_resp::{ArgRange, Args, Output, OwnedArgs, Protocol, Reply};

use super::field_sets::FieldSets;
use super::message::Message;
use crate::config::{OutputLimit, OutputLimits};
use crate::stats::Stats;
use crate::table::{CommandId, CommandTable, Flag};
use crate::{CommandError, CommandResult, Config, Dataset, Frontend, PendingReplies, ReplyTicket};
pub use squall_dataset::ClientId;

/// Links between the shards of a server have the ids from this one on, so no client can become one.
pub(super) const FIRST_SHARD_LINK: ClientId = ClientId(1 << 63);

/// What a blocked session waits for. Its next request is not read before the reply.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum BlockedOn {
    /// A reply that comes with `Clients::complete`. `only_reads`: the command needs nothing of this server's role.
    Pending { only_reads: bool },
    /// A script that runs in time slices.
    Script,
    /// BLPOP, XREAD BLOCK and the like. [`squall_dataset::blocked_clients::BlockedClients`] has the keys.
    Keys,
    /// Replies to its earlier requests at `proxy-port`.
    Proxy,
}

/// How far a client's batch of requests has come with a round.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RoundStage {
    /// No round has interrupted the batch.
    Outside,
    /// The next request, which has so many bytes, waits for a round.
    Gathered(usize),
    /// A round has answered that request. Its bytes are skipped when the driver offers them again.
    Answered(usize),
    /// No round has answered the next request, so it runs on the command thread.
    Declined,
    /// The batch goes on behind such a request.
    Resumed,
}

/// What is at the other end of a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Peer {
    Client,
    /// A client after MONITOR.
    Monitor,
    /// A client after `CLIENT IMPORT-SOURCE ON`, which copies keys from another server.
    ImportSource,
    /// Another member of this server's group, which sends messages of the group's protocol.
    Member,
    /// The primary of another site.
    Site,
    /// A replica, after PSYNC or SYNC.
    Replica,
    /// This server's primary, or the reader of the append-only file. Its commands skip the checks, see expired keys,
    /// are not propagated again, and get no reply.
    Primary,
    /// The source of a slot migration. Its commands are like those of a primary, but they are propagated to this
    /// server's replicas, because they come from another shard.
    SlotSource,
    /// A node of Redis or Valkey that moves slots. The node reads its input and writes its output.
    ForeignNode,
}

/// The state of one connection. Its fields are public because commands of several families use them.
pub struct Session {
    pub id: ClientId,
    /// `address:port` of both ends, or the path of the Unix socket and `:0`.
    pub peer_address: String,
    pub local_address: String,
    /// The thread that reads from and writes to the connection. 0 is the one that executes commands.
    pub io_thread: usize,
    pub db: usize,
    pub protocol: Protocol,
    pub name: Vec<u8>,
    pub library_name: Vec<u8>,
    pub library_version: Vec<u8>,
    pub authenticated: bool,
    /// The ACL user whose permissions apply.
    pub user: Vec<u8>,
    pub transaction: Option<Transaction>,
    /// What the client has prepared with HIMPORT.
    pub field_sets: FieldSets,
    /// Whether the client has keys under WATCH. [`squall_dataset::watches::Watches`] has the keys.
    pub has_watched_keys: bool,
    /// Whether the client is subscribed to a channel or pattern. [`crate::pubsub::Subscriptions`] has the
    /// names.
    pub is_subscribed: bool,
    /// Whether client-side caching is on. [`squall_dataset::tracking::Tracking`] has the options.
    pub is_tracking: bool,
    pub blocked: Option<BlockedOn>,
    /// The client's request is held back, for example by CLIENT PAUSE.
    pub is_postponed: bool,
    pub round_stage: RoundStage,
    /// Replies of a transaction that wait.
    pub pending_replies: PendingReplies,
    /// True while EXEC runs. Commands that would block reply at once.
    pub deny_blocking: bool,
    pub peer: Peer,
    pub frontend: Frontend,
    /// In the proxy's queue: bytes of requests that have no reply yet, and of replies that wait for earlier ones.
    pub proxy_bytes: usize,
    /// The reply to the running command is put in line behind forwarded ones, so no other thread may write it.
    pub replies_at_once: bool,
    pub reply_mode: ReplyMode,
    pub no_evict: bool,
    pub no_touch: bool,
    /// `CLIENT CAPA redirect`.
    pub supports_redirect: bool,
    pub read_only: bool,
    /// At a replica of a group: the question to the primary for which this client's reads have waited last.
    pub read_question: Option<ReadQuestion>,
    /// The number of bytes that the client had sent before its current request, and so far.
    pub request_start: u64,
    pub input_end: u64,
    /// `ASKING`: the next command was redirected to this node.
    pub asking: bool,
    pub close_after_reply: bool,
    /// Replication offset after this session's last write, for WAIT.
    pub last_write_replication_offset: u64,
    /// Position in the append-only file after this session's last write, for WAITAOF.
    pub last_write_aof_offset: u64,
    /// What the replies to this session's last requests wait for.
    pub reply_wait: ReplyWait,
    /// The end of the latest change that a reply may show which has yet to reach the reply gate, as a position of
    /// [`squall_dataset::UnwrittenKeys`]. Zero if none has to wait, and `u64::MAX` for all changes so far.
    pub shown_until: u64,
    pub created: Now,
    pub last_interaction: Mono,
    /// When the search for idle clients last found this one waiting for the server.
    pub last_seen_waiting: Mono,
    /// The last command, for CLIENT LIST.
    pub last_command: Option<CommandId>,
    pub commands_processed: u64,
    /// The connection was accepted beyond `maxclients`, because it may come from another member of the group.
    pub is_over_limit: bool,
    /// The client closed its sending side while no CLIENT PAUSE was in force.
    pub has_ended_unpaused: bool,
    /// Bytes of an incomplete request, or of requests that have to wait. The driver holds them.
    pub pending_input_bytes: usize,
    /// The part of them for which no key is evicted.
    pub spared_input_bytes: usize,
    /// A message has found the output beyond its hard limit, and was dropped. The node closes the client.
    pub has_lost_messages: bool,
    /// Room for the rest of an incomplete argument, and [`crate::Engine::bytes_held_for`] the client.
    pub other_bytes: usize,
    pub input_bytes: u64,
    /// How often input was read.
    pub reads: u64,
    pub output_bytes: u64,
    /// Since when the output has exceeded the soft limit.
    pub over_soft_limit_since: Option<Mono>,
}

/// A question of a replica to its group's primary, whose answer makes some of a client's reads linearizable.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReadQuestion {
    pub number: u64,
    /// The end of the client's input before the question left. A later request may follow writes that the answer lacks.
    pub input_end: u64,
}

/// How far a server has to come before replies may leave. Zero where they need not wait.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct ReplyWait {
    /// The append-only file has been written up to this position, or synced.
    pub log: u64,
    /// The group has committed this replication offset.
    pub committed: u64,
    /// The server has answered its request of this number to secure the dataset.
    pub secured: u64,
}

impl Session {
    /// Its writes go up to this replication offset, and up to this position in the append-only file.
    pub fn wrote(&mut self, replication_offset: u64, aof_offset: u64) {
        self.last_write_replication_offset = replication_offset;
        self.last_write_aof_offset = aof_offset;
    }

    /// The question to the group's primary that has left, or will leave, after the current request has arrived.
    pub fn question_after_request(&self) -> Option<ReadQuestion> {
        self.read_question.filter(|question| self.request_start < question.input_end)
    }

    /// Whether its commands are those of a primary.
    pub fn is_primary_link(&self) -> bool {
        matches!(self.peer, Peer::Primary | Peer::SlotSource)
    }

    pub fn relays_to_replicas(&self) -> bool {
        self.peer == Peer::SlotSource
    }

    #[inline]
    pub fn is_replica(&self) -> bool {
        self.peer == Peer::Replica
    }

    /// Whether its requests are served although the server ends.
    pub fn is_served_to_the_end(&self) -> bool {
        matches!(self.peer, Peer::Replica | Peer::Member | Peer::Site) || self.frontend.is_link()
    }

    /// Whether the connection exceeds `maxclients`, and has yet to show that it comes from another server.
    pub fn is_on_probation(&self) -> bool {
        self.is_over_limit && self.peer == Peer::Client
    }

    pub fn is_monitor(&self) -> bool {
        self.peer == Peer::Monitor
    }

    pub fn is_import_source(&self) -> bool {
        self.peer == Peer::ImportSource
    }

    /// Creates the session of a new connection. `authenticated` is true if no password is required.
    pub fn new(
        id: ClientId,
        peer_address: String,
        local_address: String,
        authenticated: bool,
        now: Now,
    ) -> Session {
        Session {
            id,
            peer_address,
            local_address,
            io_thread: 0,
            db: 0,
            protocol: Protocol::Resp2,
            name: Vec::new(),
            library_name: Vec::new(),
            library_version: Vec::new(),
            authenticated,
            user: b"default".to_vec(),
            transaction: None,
            has_watched_keys: false,
            is_subscribed: false,
            is_tracking: false,
            blocked: None,
            is_postponed: false,
            round_stage: RoundStage::Outside,
            pending_replies: PendingReplies::default(),
            field_sets: FieldSets::default(),
            deny_blocking: false,
            peer: Peer::Client,
            frontend: Frontend::Resp,
            proxy_bytes: 0,
            replies_at_once: false,
            reply_mode: ReplyMode::On,
            no_evict: false,
            no_touch: false,
            supports_redirect: false,
            read_only: false,
            read_question: None,
            request_start: 0,
            input_end: 0,
            asking: false,
            close_after_reply: false,
            last_write_replication_offset: 0,
            last_write_aof_offset: 0,
            reply_wait: ReplyWait::default(),
            shown_until: 0,
            created: now,
            last_interaction: now.mono,
            last_seen_waiting: now.mono,
            last_command: None,
            commands_processed: 0,
            is_over_limit: false,
            has_ended_unpaused: false,
            pending_input_bytes: 0,
            spared_input_bytes: 0,
            has_lost_messages: false,
            other_bytes: 0,
            input_bytes: 0,
            reads: 0,
            output_bytes: 0,
            over_soft_limit_since: None,
        }
    }

    /// Creates the session for the link from this server's primary, or for the reader of the append-only
    /// file.
    pub fn primary_link(id: ClientId, peer_address: String, now: Now) -> Session {
        let mut session = Session::new(id, peer_address, String::new(), true, now);
        session.peer = Peer::Primary;
        session
    }

    /// Creates the session of a link between shards, which needs no login.
    pub fn shard_link(id: ClientId, peer_address: String, now: Now) -> Session {
        Session::new(id, peer_address, String::new(), true, now)
    }

    #[inline(always)]
    pub fn is_shard_link(&self) -> bool {
        self.id.0 >= FIRST_SHARD_LINK.0
    }

    /// Whether another shard sends requests of its own. Those that it forwards have the rights of their clients.
    pub fn speaks_for_shard(&self) -> bool {
        self.is_shard_link() && self.frontend.is_direct()
    }

    /// Whether the client is on the same host: a loopback address or a Unix socket.
    pub fn is_local(&self) -> bool {
        (!self.frontend.is_link() || self.is_shard_link()) && squall_base::is_local(&self.peer_address)
    }

    /// The protocol of push messages. On a link they have to differ from replies.
    pub fn push_protocol(&self) -> Protocol {
        if self.frontend.is_link() { Protocol::Resp3 } else { self.protocol }
    }

    /// The TCP port at which the client has come in.
    pub fn local_port(&self) -> Option<u16> {
        self.local_address.rsplit_once(':')?.1.parse().ok().filter(|port| *port != 0)
    }

    /// Whether replies are discarded.
    #[inline]
    pub fn suppresses_replies(&self) -> bool {
        self.is_primary_link() || self.reply_mode != ReplyMode::On
    }

    /// Queues a request. If the queue exceeds `client-query-buffer-limit`, the client is disconnected, as it is
    /// for a too large request.
    pub(crate) fn queue(&mut self, config: &Config, stats: &mut Stats, args: Args<'_>) -> CommandResult {
        let is_replayed = self.is_primary_link();
        let transaction = self.transaction.as_mut().expect("requests are queued in a transaction");
        // EXEC will fail, so the request need not be stored.
        if transaction.is_aborted {
            return Ok(());
        }
        transaction.push(args);
        // A site's merge has batches of any size, which its primary has applied already.
        let is_merge = || is_replayed && transaction.queued[0].as_args().at(0) == b"SITES";
        if transaction.queued_bytes() as u64 > config.client_query_buffer_bytes_max && !is_merge() {
            transaction.queued.clear();
            self.close_after_reply = true;
            stats.query_buffer_disconnections += 1;
            return Err(CommandError::line("ERR transaction exceeds client-query-buffer-limit"));
        }
        Ok(())
    }

    /// Ends the transaction, if there is one, and unwatches all keys.
    pub fn discard_transaction(&mut self, data: &mut Dataset) {
        self.transaction = None;
        self.forget_watch(data);
    }

    pub(crate) fn forget_watch(&mut self, data: &mut Dataset) {
        if std::mem::take(&mut self.has_watched_keys) {
            data.watches.forget(self.id);
        }
    }

    /// Resets CLIENT CACHING after the request to which it applies. That is the next command other than
    /// CLIENT, or a whole transaction.
    #[cold]
    pub(crate) fn reset_caching_choice(&self, table: &CommandTable, data: &mut Dataset) {
        let container = self.last_command.and_then(|id| table.row(id).parent);
        if container.is_none_or(|id| !table.row(id).command.flags.has(Flag::KeepsCachingChoice))
            && self.transaction.is_none()
            && let Some(options) = data.tracking.options_mut(self.id)
        {
            options.caching = None;
        }
    }

    /// Whether the reply to the current request is discarded. That ends `CLIENT REPLY SKIP`.
    #[inline]
    pub(crate) fn skips_reply(&mut self) -> bool {
        let skips = self.reply_mode != ReplyMode::On;
        if self.reply_mode == ReplyMode::SkipNext {
            self.reply_mode = ReplyMode::On;
        }
        skips
    }

    /// Writes an error in the client's protocol.
    pub fn reply_error(&self, output: &mut Output, text: &[u8]) {
        match &self.frontend {
            Frontend::Memcached(connection) => connection.addressee.fail(text, output),
            _ => Reply::new(output, self.protocol).error_bytes(text),
        }
    }

    /// The ticket of the command that is running.
    pub fn ticket(&self) -> ReplyTicket {
        self.pending_replies.next_ticket(self.id)
    }

    /// The command that is running does not reply. The client waits for `Clients::complete`.
    pub fn reply_later(&mut self) {
        self.blocked = Some(BlockedOn::Pending { only_reads: false });
    }

    /// The limit on this client's output. Replication limits that of replicas, and those of a proxy's link apply to the clients
    /// at its other end.
    #[inline]
    pub fn output_limit(&self, limits: &OutputLimits) -> Option<OutputLimit> {
        let is_shared_link = self.frontend.is_link() && !self.is_subscribed;
        // Nothing slows the lines of a monitor down, so it must not be without a limit.
        let is_unlimited_monitor = self.is_monitor() && limits.normal == OutputLimit::NONE;
        let limit = if self.is_subscribed || is_unlimited_monitor { limits.pubsub } else { limits.normal };
        (!self.is_replica() && !is_shared_link).then_some(limit)
    }

    /// Writes a message, unless the output is beyond its hard limit: one command can send any number. Returns the bytes written.
    pub(super) fn write_message(
        &mut self,
        output: &mut Output,
        message: &Message,
        limits: &OutputLimits,
    ) -> u64 {
        let before = output.len();
        let limit = self.output_limit(limits).map_or(0, |limit| limit.hard_bytes_max);
        self.has_lost_messages |= limit > 0 && before as u64 > limit;
        if !self.has_lost_messages {
            message.write(output, self.push_protocol());
        }
        (output.len() - before) as u64
    }
}

/// `CLIENT REPLY`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReplyMode {
    On,
    Off,
    /// `SKIP` was the last command: the reply to the next one is discarded.
    SkipNext,
    /// The command after `SKIP` is running.
    SkipCurrent,
}

/// Commands queued since MULTI.
#[derive(Clone, Default)]
pub struct Transaction {
    pub queued: Vec<OwnedArgs>,
    queued_bytes: usize,
    /// A command was rejected while queueing. EXEC replies EXECABORT.
    pub is_aborted: bool,
    /// The database of the last queued SELECT.
    pub selected: Option<usize>,
}

impl Transaction {
    pub fn push(&mut self, args: Args<'_>) {
        let request = OwnedArgs::from_args(args);
        self.queued_bytes +=
            request.bytes_len() + size_of::<OwnedArgs>() + args.len() * size_of::<ArgRange>();
        self.queued.push(request);
    }

    /// Memory of the queued commands.
    pub fn queued_bytes(&self) -> usize {
        self.queued_bytes
    }
}
