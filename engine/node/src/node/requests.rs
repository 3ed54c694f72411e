//! Requests of clients: connections, parsing, execution and output.

use std::io::IoSlice;

use squall_commands::proxy::StreamPosition;
use squall_commands::session::Peer;
use squall_commands::{
    BlockedOn, Client, ClientId, Dispatched, Engine, Flag, Frontend, LogLevel, RoundStage, Session, shards,
};
use squall_resp::{Args, Limits, Output, OutputBatch, Parsed};

use super::output_limits::{
    self, SHORT_OUTPUT_BYTES_MAX, close_for_unread_output, close_if_over_limit, evict_client,
    evict_if_over_limit, may_be_evicted,
};
use super::subsystems::Subsystems;
use super::turn::Phase;
use super::{half_close, memcached};
use crate::admission;
use crate::cluster::slot_migration::LinkEnd;
use crate::effect::{Effect, Effects};
use crate::facts::Fact;
use crate::proxy::{self, Proxy, Surroundings, Wait};
use crate::{prefetch, reply_gate, slice};

/// A batch is flushed early when its writes exceed this size. Later requests of the batch may have to wait
/// for the replicas to take these writes.
const STREAM_BYTES_PER_TURN: usize = 64 * 1024;

/// How many bytes of replies a client that has not logged in may leave unread when it sends more requests.
const UNAUTHENTICATED_UNREAD_BYTES_MAX: usize = 1024;

/// How many bytes of replies one batch may cause for a client that has not logged in.
const UNAUTHENTICATED_BATCH_BYTES_MAX: usize = 16 * 1024;

/// How much input is read ahead from a client of the proxy that waits for a primary. It exceeds what the sockets'
/// buffers hold. Without a limit, a bulk load would fill the server's memory during a failover.
const PROXY_READ_AHEAD_BYTES_MAX: usize = 16 << 20;

/// The most output that another thread gets at a time while the memory of clients is limited. The rest stays here, where
/// closing the client frees it at once.
const MOVED_BYTES_MAX: usize = 256 << 10;

/// What has become of a client's input and output, and what its connection does next.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Exchange {
    /// How much of the input was used.
    pub consumed: usize,
    /// The rest of the input has to wait until the node wakes the client. If this is false, it is an
    /// incomplete request.
    pub has_to_wait: bool,
    /// Whether the node accepts input. If not, it wakes the client when it does.
    pub wants_input: bool,
    /// The driver reads although the client has to wait: see `Node::reads_ahead`.
    pub reads_ahead: bool,
    /// How many more bytes the incomplete request needs, as far as that is known.
    pub bytes_wanted: usize,
    /// How many of the bytes that were moved still count as the client's. The driver reports when it holds another number,
    /// and gets more output only after it has reported zero.
    pub unsent: usize,
    /// The connection ends when all output has been sent.
    pub closes: bool,
    /// The client has become a replica. Its output has to be taken with `output_slices`.
    pub is_replica: bool,
    pub lingering: Lingering,
    /// The rest of the input has to be offered again after `Node::run_round`. No output was moved, and only
    /// `consumed` is set besides.
    pub awaits_round: bool,
}

/// Whether a connection outlasts the end of its input. A client may close its sending side as soon as it has
/// sent its requests, while these still wait for a disk, a thread or another server.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum Lingering {
    #[default]
    No,
    /// The node has nothing left to do for the client, but another thread may have input or output.
    ForWorkers,
    Yes,
}

/// What has become of a client's input.
#[derive(Default)]
pub(crate) struct Taken {
    pub consumed: usize,
    has_to_wait: bool,
    /// The connection ends, and there is no output left.
    pub closes: bool,
}

/// What a front end, RESP or Memcached, has done with the request at the start of the input.
pub(super) enum Step {
    /// The request took this many bytes. Zero means that the same input has to be offered again.
    Next(usize),
    /// All input is used up, or is discarded because the client is being closed.
    Last,
    Incomplete,
    /// The request is set aside for a round.
    Gathered,
}

/// Creates the session of a new connection. A refused connection gets one too, to carry the error.
pub(crate) fn opened(
    engine: &mut Engine,
    subsystems: &mut Subsystems,
    peer: String,
    local: String,
) -> ClientId {
    admission::make_room(engine, &mut subsystems.effects);
    subsystems.refused.make_room(engine, &mut subsystems.effects);
    let refusal = admission::refusal(engine, &subsystems.effects, &peer);
    let mut session = engine.open_session(peer, local);
    session.frontend = Frontend::at(session.local_port(), &engine.config);
    if let Frontend::Memcached(_) = session.frontend {
        session.db = engine.config.memcached_database as usize;
    }
    let refusal = refusal.or_else(|| subsystems.refusal_at_proxy(engine, &session));
    let id = session.id;
    engine.clients.insert(session);
    if let Some(line) = refusal
        && !subsystems.member_reserve.take_in(engine, &mut subsystems.effects, id)
    {
        admission::turn_away(engine, &mut subsystems.effects, id, line);
        subsystems.refused.add(id);
    }
    id
}

/// Executes the complete requests of `input`, until the client has to wait or is closed. `unsent` is the
/// number of bytes of earlier output that the driver has taken and could not send yet.
pub(crate) fn data(
    engine: &mut Engine,
    subsystems: &mut Subsystems,
    id: ClientId,
    unsent: usize,
    input: &[u8],
) -> Taken {
    let Some(mut client) = engine.clients.take(id) else {
        return Taken { consumed: input.len(), ..Taken::default() };
    };
    client.output.set_unsent(unsent);
    reply_gate::end_segment(&mut client);
    // A Redis or Valkey node that migrates slots speaks its own protocol, which a bridge translates.
    if client.session.peer == Peer::ForeignNode {
        engine.clients.put_back(client);
        subsystems.bridge_data(engine, LinkEnd::Client(id), input);
        return Taken { consumed: input.len(), ..Taken::default() };
    }
    if !client.session.authenticated && client.output.len() > UNAUTHENTICATED_UNREAD_BYTES_MAX {
        close_for_unread_output(engine, subsystems, &mut client);
    }
    client.session.spared_input_bytes = 0;
    let answered_bytes = resume_after_round(&mut client.session);
    client.session.input_end = client.session.input_bytes + input.len() as u64;
    let replies = engine.data.begin_replies(|| client.output_end());
    let mut taken = execute_requests(engine, subsystems, &mut client, &input[answered_bytes..]);
    engine.data.end_replies(replies, Some(id));
    taken.consumed += answered_bytes;
    if !matches!(client.session.round_stage, RoundStage::Gathered(_)) {
        client.session.round_stage = RoundStage::Outside;
    }
    if client.session.frontend.uses_proxy() {
        subsystems.proxy.end_batch(&mut client);
    }
    engine.stats.reads_processed += 1;
    engine.stats.input_bytes += taken.consumed as u64;
    client.session.input_bytes += taken.consumed as u64;
    client.session.reads += 1;
    client.session.pending_input_bytes = input.len() - taken.consumed;
    client.session.other_bytes = client.bytes_wanted() + engine.bytes_held_for(&client.session);
    client.session.last_interaction = engine.data.now.mono;
    subsystems.flush_writes(engine, Some(&mut client.session));
    close_if_over_limit(engine, subsystems, &mut client);
    let has_input_ended = client.has_input_ended;
    if has_input_ended {
        half_close::cancel_endless_wait(engine, subsystems, &mut client.session);
    }
    taken.closes = client.session.close_after_reply && client.output.is_empty();
    engine.clients.put_back(client);
    if has_input_ended {
        subsystems.proxy.cancel_if_waiting(engine, &mut subsystems.effects, id);
        subsystems.due.mark(Phase::Flush);
    }
    let limit = engine.config.maxmemory_clients.bytes_of(engine.config.maxmemory_bytes);
    let consumed = taken.consumed as u64;
    if limit.is_some_and(|limit| consumed > limit)
        && engine.clients.get(id).is_some_and(|it| may_be_evicted(&it.session))
    {
        // The requests alone exceed `maxmemory-clients`. As in Redis, they have been executed all the same.
        evict_client(engine, subsystems, id, consumed);
    } else {
        evict_if_over_limit(engine, subsystems);
    }
    // The keys of a slot migration bypass the admission of commands, which would evict for them. So the node
    // makes room afterwards.
    let imports = || subsystems.slot_migrator.incoming.contains_key(&id);
    if engine.buffers_exceed_maxmemory() || imports() && engine.is_over_maxmemory() {
        engine.evict_step(slice::EVICTED_KEYS);
        subsystems.due.mark(Phase::Flush);
    }
    taken
}

/// Continues a batch that a round has interrupted. Returns the length of the request that the round has
/// answered, which is still at the start of the input.
#[inline(always)]
fn resume_after_round(session: &mut Session) -> usize {
    match session.round_stage {
        RoundStage::Answered(request_bytes) => {
            session.round_stage = RoundStage::Resumed;
            request_bytes
        }
        RoundStage::Gathered(_) => {
            session.round_stage = RoundStage::Declined;
            0
        }
        _ => 0,
    }
}

/// Moves the output that may leave to `output`, after the node was offered `input_len` bytes of input.
///
/// `unsent` is the number of bytes of earlier output that the driver could not send yet, if it has news. No
/// further output leaves until those are sent, so that the output limits see what the client does not read.
pub(crate) fn exchange(
    engine: &mut Engine,
    subsystems: &mut Subsystems,
    id: ClientId,
    unsent: Option<usize>,
    (input_len, taken): (usize, Taken),
    output: &mut OutputBatch,
) -> Exchange {
    let is_limited = counts_client_memory(engine);
    let Some(client) = engine.clients.get_mut(id) else {
        return Exchange { consumed: input_len, ..Exchange::default() };
    };
    if let Some(unsent) = unsent {
        client.output.set_unsent(unsent);
        client.session.last_seen_waiting = engine.data.now.mono;
    }
    let is_replica = client.session.is_replica();
    let thread = engine.stats.io_thread_mut(client.session.io_thread);
    thread.reads += u64::from(input_len > 0);
    if matches!(client.session.round_stage, RoundStage::Gathered(_)) {
        return Exchange { consumed: taken.consumed, awaits_round: true, ..Exchange::default() };
    }
    let count = subsystems.effects.gate.output_limit(client).unwrap_or(client.output.buffered_len());
    if count > 0 && !client.output.has_unsent() && !is_replica {
        let count = if is_limited { count.min(MOVED_BYTES_MAX) } else { count };
        client.output.move_first_to(count, output);
        // If long output counted as sent, every client of a batch could take the whole limit before a worker reports.
        if is_limited && count > SHORT_OUTPUT_BYTES_MAX {
            client.output.set_unsent(count);
        }
        client.segments.advance(count);
        client.session.output_bytes += count as u64;
        report_release(subsystems, &client.session);
        engine.stats.output_bytes += count as u64;
        engine.stats.writes_processed += 1;
        engine.stats.io_thread_mut(client.session.io_thread).writes += 1;
    }
    if is_limited {
        engine.clients.update_memory(id);
    }
    let client = engine.clients.get(id).expect("looked for above");
    let is_incomplete = taken.consumed < input_len && !taken.has_to_wait;
    Exchange {
        consumed: taken.consumed,
        has_to_wait: taken.has_to_wait,
        wants_input: may_execute(engine, subsystems, client),
        reads_ahead: is_read_ahead(engine, subsystems, client),
        bytes_wanted: if is_incomplete { client.bytes_wanted() } else { 0 },
        unsent: client.output.len() - client.output.buffered_len(),
        closes: client.session.close_after_reply && client.output.is_empty(),
        is_replica,
        lingering: half_close::lingering(engine, subsystems, client),
        awaits_round: false,
    }
}

/// Tells the observer that output of an ordinary client has left a member of a group.
#[inline(always)]
fn report_release(subsystems: &mut Subsystems, session: &Session) {
    if subsystems.effects.facts.is_observed()
        && session.peer == Peer::Client
        && let Some(state) = subsystems.group_state.running()
    {
        let (client, until) = (session.id, session.output_bytes);
        subsystems.effects.report(|| Fact::Released { client, until, committed: state.group.committed() });
    }
}

/// Removes a disconnected client from the engine and from every subsystem.
pub(crate) fn closed(engine: &mut Engine, subsystems: &mut Subsystems, id: ClientId) {
    if engine.config.shard.is_some() {
        shards::discount_link(engine, id);
    }
    subsystems.waiters.forget(id);
    subsystems.proxy.forget(&mut subsystems.effects, id);
    subsystems.replication.client_closed(engine, &mut subsystems.effects, id);
    subsystems.replication.take_back_lease(engine, &mut subsystems.effects, id);
    if subsystems.slot_migrator.watches_stream() {
        subsystems.with_migrator(engine, |migrator, cx| migrator.client_closed(cx, id));
    }
    if let Some(site) = &mut subsystems.site {
        site.client_closed(id);
    }
    // A shutdown may have waited for the end of this link.
    if subsystems.shutdown.is_some() && engine.clients.get(id).is_some_and(|it| it.session.frontend.is_link())
    {
        subsystems.due.mark(Phase::Shutdown);
    }
    engine.forget_client(id);
    subsystems.slow_script.keep_client(engine, id);
    engine.clients.remove(id);
}

#[inline]
pub(crate) fn wants_input(engine: &Engine, subsystems: &Subsystems, id: ClientId) -> bool {
    engine.clients.get(id).is_some_and(|client| may_execute(engine, subsystems, client))
}

pub(crate) fn reads_ahead(engine: &Engine, subsystems: &Subsystems, id: ClientId) -> bool {
    engine.clients.get(id).is_some_and(|client| is_read_ahead(engine, subsystems, client))
}

/// Whether the driver goes on reading from a client that has to wait. The end of a connection shows only behind all
/// its input, and the waiting requests of a client that has gone must not run.
#[inline]
fn is_read_ahead(engine: &Engine, subsystems: &Subsystems, client: &Client) -> bool {
    let session = &client.session;
    let awaits_primary = || match session.blocked {
        Some(BlockedOn::Proxy) => subsystems.proxy.has_unsent(session.id),
        _ => half_close::is_paused(engine, subsystems, session),
    };
    is_read_to_the_limit(engine, client)
        || session.frontend.uses_proxy()
            && session.pending_input_bytes < PROXY_READ_AHEAD_BYTES_MAX
            && awaits_primary()
}

/// Whether a client that has to wait is read up to `client-query-buffer-limit`. That also goes for a client with
/// too many unread replies. Otherwise:
///
/// 1. The client sends a whole pipeline before it reads, as many libraries do.
/// 2. The server waits until the client reads, and the client waits until it can send the rest.
#[inline]
fn is_read_to_the_limit(engine: &Engine, client: &Client) -> bool {
    is_in_blocking_command(engine, &client.session)
        || matches!(client.session.frontend, Frontend::Resp | Frontend::Proxy) && client.is_behind()
}

/// Whether the client is blocked in a command that may wait for ever, such as BLPOP or WAIT.
pub(super) fn is_in_blocking_command(engine: &Engine, session: &Session) -> bool {
    session.blocked.is_some()
        && session.last_command.is_some_and(|id| engine.table.row(id).command.flags.has(Flag::Blocking))
}

pub(crate) fn bytes_wanted(engine: &Engine, id: ClientId) -> usize {
    engine.clients.get(id).map_or(0, |client| client.bytes_wanted())
}

#[inline]
pub(crate) fn has_output(engine: &Engine, subsystems: &Subsystems, id: ClientId) -> bool {
    let Some(client) = engine.clients.get(id) else { return false };
    let has_stream = || subsystems.replication.output_slices(id, &mut [IoSlice::new(&[])]) > 0;
    match subsystems.effects.gate.output_limit(client) {
        Some(limit) => limit > 0,
        None => client.output.has_slices() || client.session.is_replica() && has_stream(),
    }
}

#[inline]
pub(crate) fn output_slices<'a>(
    engine: &'a Engine,
    subsystems: &'a Subsystems,
    id: ClientId,
    slices: &mut [IoSlice<'a>],
) -> usize {
    let Some(client) = engine.clients.get(id) else { return 0 };
    if let Some(limit) = subsystems.effects.gate.output_limit(client) {
        return client.output.first_slices(limit, slices);
    }
    let filled = client.output.slices(slices);
    // All replicas share one copy of the stream, which follows whatever is in a replica's own buffer.
    if filled == 0 && client.session.is_replica() {
        return subsystems.replication.output_slices(id, slices);
    }
    filled
}

/// Whether a limit applies to the memory of clients. If so, a client's figure has to be updated as soon as
/// its output is sent.
fn counts_client_memory(engine: &Engine) -> bool {
    engine.config.maxmemory_bytes != 0 || engine.config.maxmemory_clients.bytes_of(0).is_some()
}

/// Drops the output that the driver has sent. Returns true if the client is an ordinary one and has no more.
pub(crate) fn output_written(
    engine: &mut Engine,
    subsystems: &mut Subsystems,
    id: ClientId,
    count: usize,
) -> bool {
    engine.stats.writes_processed += 1;
    engine.stats.output_bytes += count as u64;
    let Some(client) = engine.clients.get_mut(id) else { return false };
    client.session.output_bytes += count as u64;
    report_release(subsystems, &client.session);
    client.session.last_seen_waiting = engine.data.now.mono;
    let is_replica = client.session.is_replica();
    let is_stream = client.output.is_empty();
    let is_ordinary = client.session.peer == Peer::Client;
    let mut is_drained = false;
    if !is_replica || !is_stream {
        let was_behind = client.session.frontend.is_link() && client.is_behind();
        client.output.advance(count);
        client.segments.advance(count);
        is_drained = client.output.is_empty();
        // The link's requests were stopped until it had read enough of its replies.
        if was_behind && !client.is_behind() {
            subsystems.effects.push(Effect::WakeClient(id));
        }
        if client.session.close_after_reply && is_drained {
            subsystems.effects.push(Effect::CloseClient(id));
        }
        if counts_client_memory(engine) {
            engine.clients.update_memory(id);
        }
    }
    if is_replica {
        if is_stream {
            subsystems.replication.output_written(engine, id, count);
        } else {
            subsystems.replication.dataset_written(engine, id, count);
        }
    }
    is_ordinary && is_drained
}

impl Subsystems {
    /// Flushes in the middle of a batch, for a command such as WAIT that needs the offset after its client's
    /// earlier writes.
    pub fn end_batch(&mut self, engine: &mut Engine, session: &mut Session) {
        self.flush_writes(engine, Some(session));
        // A proxy may have forwarded the client's writes over other links. This node cannot tell which writes
        // they were, so it counts all writes so far as the client's.
        if session.frontend.is_link() {
            session.wrote(self.replication.offset(), self.persistence.log.position().0);
        }
    }

    /// Sends on a reply that a blocked client has got in a later turn than that of its request. The flush
    /// takes it through the reply gate like any other.
    pub fn release_late_reply(&mut self, engine: &mut Engine, id: ClientId) {
        let Some(mut client) = engine.clients.take(id) else { return };
        self.flush_writes(engine, Some(&mut client.session));
        self.effects.push(Effect::WakeClient(id));
        close_if_over_limit(engine, self, &mut client);
        engine.clients.put_back(client);
        evict_if_over_limit(engine, self);
    }

    /// Closes the clients whose replies wait for an append-only file that keeps failing. An error would claim
    /// that nothing has happened, but their commands have been executed and may still reach the file.
    pub fn close_unlogged_clients(&mut self, engine: &mut Engine) {
        if self.persistence.log.has_given_up() {
            let unlogged = self.effects.gate.log.take_clients();
            for id in unlogged {
                self.effects.close_client(engine, id);
            }
        }
    }
}

/// The request loop of all front ends.
fn execute_requests(
    engine: &mut Engine,
    subsystems: &mut Subsystems,
    client: &mut Client,
    input: &[u8],
) -> Taken {
    if let Frontend::Memcached(connection) = &mut client.session.frontend {
        connection.is_local = !engine.config.cluster_enabled && subsystems.proxy.is_idle(client.session.id);
    }
    let mut limits = limits_of(engine, subsystems, &client.session);
    let mut rest = input;
    let mut cold_bytes = input.len();
    let whole = Taken { consumed: input.len(), has_to_wait: false, closes: false };
    if client.output.len() > SHORT_OUTPUT_BYTES_MAX || client.unread_bytes_max != usize::MAX {
        output_limits::pace(engine, client, input.len());
    }
    while may_execute(engine, subsystems, client) {
        client.session.request_start = client.session.input_end - rest.len() as u64;
        let step = match client.session.frontend {
            Frontend::Memcached(_) => {
                memcached::take_request(engine, subsystems, client, rest, &mut cold_bytes)
            }
            _ => take_request(engine, subsystems, client, rest, &mut limits, &mut cold_bytes),
        };
        // A request that is pipelined behind REPLICAOF or the like must already see the new role.
        if subsystems.due.has(Phase::Role) && client.session.blocked.is_none() {
            subsystems.settle(engine, Some(&mut client.session));
        } else if engine.data.propagation.len() > STREAM_BYTES_PER_TURN {
            subsystems.flush_writes(engine, Some(&mut client.session));
        }
        match step {
            Step::Next(consumed) => rest = &rest[consumed..],
            Step::Last => return whole,
            Step::Gathered => break,
            Step::Incomplete => return Taken { consumed: input.len() - rest.len(), ..whole },
        }
        if client.session.frontend.uses_proxy() {
            subsystems.proxy.release_beyond(client, SHORT_OUTPUT_BYTES_MAX);
        }
        if client.output.len() > SHORT_OUTPUT_BYTES_MAX {
            output_limits::review_long_output(engine, subsystems, client, rest.len());
        }
    }
    // The driver keeps reading from such a client, so its input could grow without bound.
    if rest.len() as u64 > limits.query_buffer_bytes_max && is_read_to_the_limit(engine, client) {
        close_over_query_limit(engine, subsystems, client, rest.len());
        // The client is closed at once. If the node waited for it to read its earlier replies, its blocked
        // command could still be served meanwhile.
        subsystems.effects.push(Effect::CloseClient(client.session.id));
        return whole;
    }
    Taken { consumed: input.len() - rest.len(), has_to_wait: !rest.is_empty(), closes: false }
}

/// Parses and runs the RESP request at the start of `input`. `cold_bytes` is the number of bytes at the end
/// of the input whose keys have not been prefetched.
#[inline(always)]
fn take_request(
    engine: &mut Engine,
    subsystems: &mut Subsystems,
    client: &mut Client,
    input: &[u8],
    limits: &mut Limits,
    cold_bytes: &mut usize,
) -> Step {
    match client.parser.parse(input, limits) {
        Ok(Parsed::Command { consumed }) => {
            let Client { session, parser, output, prefetch_skips_left: spared, .. } = client;
            if subsystems.rounds.is_gathering()
                && subsystems.rounds.gather(engine, session, parser.args(input), consumed)
            {
                parser.reset();
                return Step::Gathered;
            }
            if consumed < input.len() && input.len() <= *cold_bytes {
                let seen = prefetch::for_pipeline(engine, session.db, input, spared);
                *cold_bytes = input.len().saturating_sub(seen);
            }
            let replica_bytes = if session.peer == Peer::Replica { Some(output.len()) } else { None };
            let is_taken = dispatch(engine, subsystems, session, output, parser.args(input));
            if matches!(replica_bytes, Some(before) if output.len() > before) {
                refuse_reply_to_replica(subsystems, client);
            }
            // The parser's limits depend on the login, which the request has just changed.
            if client.session.authenticated != limits.authenticated {
                *limits = limits_of(engine, subsystems, &client.session);
            }
            if !limits.authenticated && client.output.len() > UNAUTHENTICATED_BATCH_BYTES_MAX {
                close_for_unread_output(engine, subsystems, client);
            }
            if !is_taken || consumed < input.len() {
                if !is_taken && client.session.frontend.uses_proxy() {
                    proxy::look_ahead(engine, subsystems, &mut client.session, input);
                }
                return Step::Next(if is_taken { consumed } else { 0 });
            }
            client.parser.reset();
        }
        Ok(Parsed::Empty { consumed }) => {
            // A replica sends empty lines to show that it is alive.
            subsystems.replication.heard(engine.data.now.mono, client.session.id);
            return Step::Next(consumed);
        }
        Ok(Parsed::Incomplete) if input.len() as u64 > limits.query_buffer_bytes_max => {
            close_over_query_limit(engine, subsystems, client, input.len())
        }
        Ok(Parsed::Incomplete) if refuses_arrival(engine, subsystems, client, input) => return Step::Next(0),
        Ok(Parsed::Incomplete) => return Step::Incomplete,
        // The error must not overtake the replies to forwarded requests. The input is parsed again after
        // them.
        Err(_) if !subsystems.proxy.is_drained(client) => return Step::Next(0),
        Err(error) => {
            let Client { session, output, .. } = client;
            session.reply_error(output, &[b"ERR Protocol error: ", &error.text()[..]].concat());
            let line = format!("Protocol error ({error}) from client: addr={}", session.peer_address);
            subsystems.effects.log(LogLevel::Verbose, line);
            session.close_after_reply = true;
        }
    }
    Step::Last
}

/// The parser's limits for a session. Those of clients are too low for the source of a slot migration, which
/// sends many keys in one argument, and a collection of any size as one payload.
#[inline(always)]
fn limits_of(engine: &Engine, subsystems: &Subsystems, session: &Session) -> Limits {
    let imports = &subsystems.slot_migrator.incoming;
    if !imports.is_empty() && session.authenticated && imports.contains_key(&session.id) {
        Limits::OF_SERVERS
    } else {
        session.frontend.limits(&engine.config, session.authenticated)
    }
}

/// Decides whether to refuse the incomplete request in `input` before the rest of it takes up memory.
///
/// Returns true if the request is refused, in which case the parser discards it as it arrives, or if the
/// refusal has to wait for a hold.
#[cold]
fn refuses_arrival(
    engine: &mut Engine,
    subsystems: &mut Subsystems,
    client: &mut Client,
    input: &[u8],
) -> bool {
    let Client { session, parser, output, .. } = client;
    let is_import = subsystems.slot_migrator.incoming.contains_key(&session.id);
    let Some(request) = parser.arriving(input).filter(|_| !is_import) else { return false };
    let arrival = engine.judge_arrival(session, request);
    let Some(stand_in) = arrival.refused else {
        session.spared_input_bytes = arrival.spared_bytes.min(input.len());
        return false;
    };
    session.is_postponed = false;
    match engine.refuse_arrival(session, output, &stand_in, subsystems) {
        Dispatched::Postponed(hold) => {
            session.is_postponed = true;
            session.spared_input_bytes = input.len();
            subsystems.waiters.park(session.id, hold);
        }
        Dispatched::Done | Dispatched::Misrouted { .. } => parser.drop_request(),
    }
    true
}

/// Executes or forwards one request. Returns false if it has to be offered again when the client is woken.
#[inline(always)]
pub(super) fn dispatch(
    engine: &mut Engine,
    subsystems: &mut Subsystems,
    session: &mut Session,
    output: &mut Output,
    args: Args<'_>,
) -> bool {
    let postponed = |dispatched| match dispatched {
        Dispatched::Postponed(hold) => Err(Wait::Hold(hold)),
        Dispatched::Done | Dispatched::Misrouted { .. } => Ok(()),
    };
    let outcome = match &session.frontend {
        frontend if !frontend.is_rerouted() => postponed(engine.dispatch(session, output, args, subsystems)),
        Frontend::Link(_) => {
            let is_ending = subsystems.shutdown.is_some();
            let position = session.frontend.needs_stream_position().then(|| subsystems.stream_position());
            let dispatched =
                engine.dispatch_forwarded(session, output, args, subsystems, is_ending, position.flatten());
            half_close::report_blocking(engine, subsystems, session, output);
            postponed(dispatched)
        }
        _ => proxy::dispatch(engine, subsystems, session, args),
    };
    session.is_postponed = matches!(outcome, Err(Wait::Hold(_)));
    if let Err(Wait::Hold(hold)) = outcome {
        subsystems.waiters.park(session.id, hold);
    }
    outcome.is_ok()
}

impl Surroundings for Subsystems {
    #[inline]
    fn proxy(&mut self) -> (&mut Proxy, &mut Effects) {
        (&mut self.proxy, &mut self.effects)
    }

    fn stream_position(&self) -> Option<StreamPosition> {
        self.replication
            .position()
            .map(|position| StreamPosition::of(position.id.as_str(), position.offset.0))
    }

    fn has_uncommitted_writes(&self) -> bool {
        self.awaited_commit(u64::MAX).is_some()
    }

    #[inline]
    fn stopping_error(&self, session: &Session) -> Option<&'static str> {
        self.send_off.as_ref()?.refusal(session)
    }
}

/// Closes a client that exceeds `client-query-buffer-limit`, with one long request or by sending too much
/// while it is blocked.
#[cold]
fn close_over_query_limit(
    engine: &mut Engine,
    subsystems: &mut Subsystems,
    client: &mut Client,
    pending: usize,
) {
    engine.stats.query_buffer_disconnections += 1;
    subsystems.effects.warning(format!(
        "Client id={} addr={} closed for overcoming of the query buffer limit ({pending} bytes).",
        client.session.id.0, client.session.peer_address
    ));
    client.session.close_after_reply = true;
}

/// Disconnects a replica that has sent a command with a reply. The replica would mistake the reply for a part
/// of the dataset or of the replication stream.
#[cold]
fn refuse_reply_to_replica(subsystems: &mut Subsystems, client: &mut Client) {
    subsystems.effects.warning(format!(
        "Replica id={} addr={} sent a command that has a reply, disconnecting it",
        client.session.id.0, client.session.peer_address
    ));
    client.discard_output();
    client.session.close_after_reply = true;
}

/// Whether the session's next request may be executed now.
#[inline(always)]
pub(super) fn may_execute(engine: &Engine, subsystems: &Subsystems, client: &Client) -> bool {
    let session = &client.session;
    session.blocked.is_none()
        && !client.is_behind()
        // The messages of a group never wait, and only admission can tell them from other requests.
        && (!engine.clients_wait_for_script() || engine.may_be_member(session))
        && !session.close_after_reply
        && subsystems
            .shutdown
            .as_ref()
            .is_none_or(|shutdown| shutdown.serves_reads() || session.is_served_to_the_end())
        && !subsystems.waiters.contains(session.id)
        // A batch goes on after a round, or each heavy request of a pipeline could wait for the disk.
        && (subsystems.effects.gate.has_room_for(client) || session.round_stage != RoundStage::Outside)
}
