//! Takes a request of a client: runs it here, or makes it an entry of the client's queue.

use bytes::{Bytes, BytesMut};
use squall_clock::Nanos;
use squall_commands::proxy::forwarded::{ANYWHERE, DO, PATTERNS, RECEIVERS, SLOT, TRUSTED};
use squall_commands::proxy::scan::slot_of_cursor;
use squall_commands::proxy::{Merge, Placement};
use squall_commands::table::{BeginSearch, FindKeys, KeyFlag, KeySpec, Row, Scope};
use squall_commands::{BlockedOn, CommandError, Dispatched, Engine, Flag, Frontend, ReplyMode, Session};
use squall_resp::{Args, Output, OwnedArgs, encode_command};
use squall_store::{Slot, parse_i64, slot_of};

use super::queue::{Finish, Gather, GatherRound, Kind, Lane, Part, ProxyClient, Repeat, Target};
use super::routes::{ServerId, THIS_SERVER};
use super::sending::{OPTIONAL_WAIT, put, put_number};
use super::splitting::{is_well_formed, keys_of};
use super::streams::StreamRead;
use super::{Surroundings, Wait, frames, merge};

pub(super) const CROSS_SLOT: &str = "CROSSSLOT Keys in request don't hash to the same slot. Give them one hash tag, as in \
{user1}.a and {user1}.b, or use a database of cluster-whole-databases";

const WRITE_IN_SEVERAL_SLOTS: &str = "CROSSSLOT Keys in request don't hash to the same slot, and this write cannot be \
atomic at a site, with 'shards', or while a shard has a node of an earlier release. Give the keys one hash tag, as in \
{user1}.a and {user1}.b, use a database of cluster-whole-databases, or set proxy-split-transactions yes if the write may be \
applied in parts";

/// The entries of a log that SLOWLOG GET returns by default.
const LOG_ENTRIES: usize = 10;

/// `Ok` if a request has been answered or queued. Otherwise it has to be dispatched again later.
pub(super) type Taken = Result<(), Wait>;

/// The keys of a request are in several slots.
pub(super) struct CrossSlot;

/// The state that is borrowed while one request is dispatched.
pub(super) struct Request<'a, N> {
    pub engine: &'a mut Engine,
    pub node: &'a mut N,
    pub session: &'a mut Session,
    pub client: &'a mut ProxyClient,
}

/// Where one part goes.
#[derive(Clone, Copy)]
pub(super) struct Route {
    pub target: Target,
    pub lane: Lane,
    /// Whether the server is told to check that it has the whole slot. It could not know the slot otherwise,
    /// because the request names no key.
    pub is_guarded: bool,
}

/// Takes one request of a client of `proxy-port`. [`super::Proxy::end_batch`] follows the last one.
#[inline]
pub(crate) fn dispatch<N: Surroundings>(
    engine: &mut Engine,
    node: &mut N,
    session: &mut Session,
    args: Args<'_>,
) -> Taken {
    let proxy = node.proxy().0;
    let id = session.id;
    proxy.routes.refresh(engine);
    let mut client = proxy.take(id).unwrap_or_else(|| Box::new(ProxyClient::of(id)));
    if client.queue.entries.is_empty() {
        client.keeps_order = engine.config.cluster_enabled && !engine.config.proxy_split_transactions;
    }
    // New routes are used only when nothing is in flight by the old ones:
    // 1. The client's `SET k 1` is on its way to A.
    // 2. The slot moves to B, and the client's `SET k 2` runs there.
    // 3. A refuses the first SET, which is sent to B and overwrites the second.
    let has_other_routes = client.queue.in_flight > 0 && client.routes_version != proxy.routes.version;
    let taken = if client.is_blocked() || has_other_routes || client.queue.is_full() {
        Err(Wait::Replies)
    } else {
        let taken = Request { engine, node, session, client: &mut client }.take(args);
        // A request waits under a hold only behind an empty queue, so that cancelling it costs no earlier reply.
        taken.map_err(|wait| match wait {
            Wait::Hold(_) if !client.queue.entries.is_empty() => Wait::Replies,
            wait => wait,
        })
    };
    client.awaits_drain |= matches!(taken, Err(Wait::Replies));
    if client.is_blocked() {
        session.blocked = Some(BlockedOn::Proxy);
    }
    node.proxy().0.put_back(client);
    taken
}

impl Route {
    pub fn to(target: Target, lane: Lane) -> Route {
        Route { target, lane, is_guarded: false }
    }

    fn guarded(slot: Slot) -> Route {
        Route { target: Target::Slot(slot), lane: Lane::Shared, is_guarded: true }
    }
}

impl<N: Surroundings> Request<'_, N> {
    #[inline]
    fn take(&mut self, args: Args<'_>) -> Taken {
        if self.client.detour.is_some() { self.take_on_detour(args) } else { self.take_directly(args) }
    }

    #[inline]
    pub fn take_directly(&mut self, args: Args<'_>) -> Taken {
        if let Some(error) = self.node.stopping_error(self.session) {
            self.write(|_, _, session, output| session.reply_error(output, error.as_bytes()));
            return Ok(());
        }
        if !self.client.replays.is_empty() {
            self.replay()?;
        }
        match self.engine.command_renames.renamed_request(args) {
            None => self.place(args),
            Some(Some(renamed)) => self.place(renamed.as_args()),
            // `rename-command` has taken this name away, and the dispatcher replies with the error.
            Some(None) => {
                _ = self.write(|engine, node, session, output| engine.dispatch(session, output, args, node));
                Ok(())
            }
        }
    }

    /// Checks a request, and runs or forwards it as the placement of its command says.
    fn place(&mut self, args: Args<'_>) -> Taken {
        let Some(row) = self.engine.table.row_of(args) else { return self.run_here(args) };
        if !self.write(|engine, _, session, output| engine.screen(session, output, row, args)) {
            return Ok(());
        }
        let is_cluster = self.engine.config.cluster_enabled;
        let db = self.session.db;
        let to_primary = |lane| Route::to(Target::NearestPrimary, lane);
        match row.placement {
            Placement::Keys | Placement::Split(_) | Placement::Combine | Placement::Streams => {
                self.by_keys(row, args)
            }
            // A listener's PING goes by way of the primaries, so that its reply follows their earlier
            // messages.
            Placement::Here if row.command.name == "ping" && self.has_listening_links() => {
                self.listen(row, args)
            }
            Placement::Here => self.run_here(args),
            Placement::Server
            | Placement::Primary
            | Placement::Primaries(_)
            | Placement::Servers(_)
            | Placement::Info
            | Placement::Publish
                if self.engine.config.shard.is_some()
                    && let Some(scope) = Scope::of(row, args) =>
            {
                self.place_in_scope(args, scope)
            }
            Placement::Server | Placement::Connection | Placement::Session | Placement::Unwatch => {
                self.change_connection(row, args)
            }
            // A node that knows no shard, for example after the loss of its disk, exchanges no messages over
            // the bus. Its clients would hear only each other, and could not tell.
            Placement::Subscribe | Placement::Publish
                if is_cluster && self.node.proxy().0.routes.primaries.is_empty() =>
            {
                self.refuse(row, CommandError::line("CLUSTERDOWN This node knows no shard of a cluster yet"))
            }
            Placement::Subscribe => self.subscribe(row, args),
            Placement::Unsubscribe | Placement::Listen => self.listen(row, args),
            Placement::Watch => self.watch(row, args),
            Placement::Exec => self.exec(row, args),
            Placement::Wait => self.wait_for_replicas(row, args),
            Placement::Cluster | Placement::Direct => unreachable!("screening refuses them"),
            Placement::Shards(merge) if is_cluster => self.ask_shards(row, args, merge),
            // Each shard of a site merges libraries with the other sites by itself.
            Placement::Primary
                if is_cluster && row.footprint.has_libraries() && self.engine.site.is_some() =>
            {
                self.ask_shards(row, args, Merge::First)
            }
            Placement::Primary | Placement::Shards(_) => self.forward(row, args, to_primary(Lane::Blocking)),
            // A query's cursor is kept at one primary, so all queries go to the owner of the same slot.
            Placement::Query => self.forward(row, args, Route::to(Target::Slot(Slot::at(0)), Lane::Blocking)),
            Placement::Primaries(_) | Placement::Servers(_) if !is_cluster => {
                self.forward(row, args, to_primary(Lane::Blocking))
            }
            _ if !is_cluster => self.forward(row, args, to_primary(Lane::Shared)),
            Placement::Scan => {
                let slot = slot_of_cursor(&self.engine.data, db, args.at(1));
                self.forward(row, args, Route::guarded(slot))
            }
            Placement::Database(merge) => {
                // A whole database lies in one slot, whose owner can answer alone.
                let slot = self.engine.data.slot_of_database(db);
                match slot.filter(|_| !row.command.flags.has(Flag::AllDatabases)) {
                    Some(slot) => self.forward(row, args, Route::guarded(slot)),
                    None => {
                        self.drain()?;
                        let template = self.part(row, args, to_primary(Lane::Shared), &[]);
                        self.ask_primaries(template, true, Finish::Merge(merge));
                        Ok(())
                    }
                }
            }
            Placement::Primaries(merge) | Placement::Servers(merge) => self.ask_servers(row, args, merge),
            Placement::Info => self.info(args),
            Placement::Publish => self.publish(args),
        }
    }

    /// Lets `write` give a reply, which takes its place behind those of earlier requests.
    #[inline]
    pub fn write<R>(&mut self, write: impl FnOnce(&mut Engine, &mut N, &mut Session, &mut Output) -> R) -> R {
        if self.client.queue.entries.is_empty() {
            return write(self.engine, self.node, self.session, &mut self.client.queue.staged);
        }
        let (result, reply) = self.capture(write);
        if !reply.is_empty() {
            self.client.queue.push(Kind::Ready(reply), true);
        }
        result
    }

    /// Lets `write` give a reply, and returns it.
    #[inline]
    pub fn capture<R>(
        &mut self,
        write: impl FnOnce(&mut Engine, &mut N, &mut Session, &mut Output) -> R,
    ) -> (R, Bytes) {
        let mut scratch = std::mem::take(&mut self.node.proxy().0.scratch);
        self.session.replies_at_once = true;
        let result = write(self.engine, self.node, self.session, &mut scratch);
        self.session.replies_at_once = false;
        let reply =
            if scratch.is_empty() { Bytes::new() } else { self.client.queue.copy(scratch.contiguous()) };
        scratch.clear();
        self.node.proxy().0.scratch = scratch;
        (result, reply)
    }

    /// Runs a request in the client's own session. Returns false if its keys are not here.
    #[inline]
    pub fn try_here(&mut self, args: Args<'_>) -> Result<bool, Wait> {
        match self.write(|engine, node, session, output| {
            engine.dispatch_by_original_name(session, output, args, node)
        }) {
            Dispatched::Done => Ok(true),
            Dispatched::Misrouted { .. } => Ok(false),
            Dispatched::Postponed(hold) => Err(Wait::Hold(hold)),
        }
    }

    /// Runs a request that needs no data.
    pub fn run_here(&mut self, args: Args<'_>) -> Taken {
        self.try_here(args).map(drop)
    }

    /// Runs a part of a request in the client's own session, and returns its reply.
    pub fn answer_here(&mut self, args: Args<'_>) -> (Dispatched, Bytes) {
        // The reply is needed even after CLIENT REPLY OFF, which is applied to the whole request later.
        let mode = std::mem::replace(&mut self.session.reply_mode, ReplyMode::On);
        let answer = self.capture(|engine, node, session, output| {
            engine.dispatch_by_original_name(session, output, args, node)
        });
        self.session.reply_mode = mode;
        answer
    }

    /// Answers the request with an error. Unlike a refusal on a link, this is final.
    pub fn refuse(&mut self, row: &'static Row, error: CommandError) -> Taken {
        self.write(|engine, _, session, output| engine.refuse_at_proxy(session, output, row, error));
        Ok(())
    }

    /// Makes the request wait unless all earlier ones have their replies.
    pub fn drain(&self) -> Taken {
        if self.client.queue.entries.is_empty() { Ok(()) } else { Err(Wait::Replies) }
    }

    /// Whether a request with this route may run in the client's own session, without a link.
    #[inline]
    pub fn is_local(&mut self, route: Route) -> bool {
        self.node.proxy().0.server_of(route.target) == Some(THIS_SERVER)
            && self.engine.serves_as_primary()
            && !self.session.is_tracking
            && !self.client.uses_loopback
            && !matches!((route.target, &self.engine.routing), (Target::Slot(slot), Some(routing))
                if route.is_guarded && !routing.has_all_of(slot, &self.engine.config))
    }

    /// Runs a whole request at one server, which may be this one.
    #[inline]
    pub fn forward(&mut self, row: &'static Row, args: Args<'_>, route: Route) -> Taken {
        // On the client's own link, the request could overtake earlier ones on the shared link.
        if route.lane != Lane::Shared {
            self.drain()?;
        }
        self.keep_order(Some(route.target), row.command.flags.has(Flag::ReadOnly))?;
        // Two kinds of requests take a link even to this server. A long script answers in a later turn, too
        // late for `write` to put its reply behind those in the queue. And a blocked request may have to move
        // to another server.
        let may_answer_late =
            row.command.flags.has(Flag::NoMandatoryKeys) && !self.client.queue.entries.is_empty();
        if !may_answer_late && !blocks(row, args) && self.is_local(route) && self.try_here(args)? {
            self.note_local_write(row);
            return Ok(());
        }
        let part = self.part(row, args, route, &[]);
        self.enqueue(Kind::One(part), route.lane != Lane::Shared);
        Ok(())
    }

    /// Remembers for a later WAIT that the client may have written at this server.
    #[inline]
    pub fn note_local_write(&mut self, row: &Row) {
        if !row.command.flags.has(Flag::ReadOnly) {
            self.client.note_write(THIS_SERVER, self.node.proxy().0.routes.version);
        }
    }

    /// Encodes a request for a link. `directives` are further directives without arguments that precede it.
    #[inline]
    pub fn part(&mut self, row: &'static Row, args: Args<'_>, route: Route, directives: &[&[u8]]) -> Part {
        let engine = &*self.engine;
        let session = &*self.session;
        let request = self.client.queue.allocate(args.span_bytes() + 16 * args.len() + 64, |out| {
            put_directives(out, engine, session, route, [args].into_iter());
            for name in directives {
                put(out, &[name]);
            }
            encode_command(out, args.iter());
        });
        let mut part = Part::of(route.target, route.lane, repeat_of(row, args), request);
        if row.command.flags.has(Flag::NoMandatoryKeys) {
            part.runs_script = true;
            part.scripts.extend(self.engine.script_to_forward(row, args));
        }
        part
    }

    /// Counts a request as forwarded, puts it into the queue, and sends it. If it is exclusive, later
    /// requests wait until it has its reply.
    #[inline]
    pub fn enqueue(&mut self, kind: Kind, is_exclusive: bool) {
        let wants_reply = self.engine.note_forwarded(self.session);
        self.client.has_data_requests = true;
        self.send(kind, wants_reply, is_exclusive);
    }

    /// Puts an entry into the queue, and sends its parts.
    #[inline]
    pub fn send(&mut self, kind: Kind, wants_reply: bool, is_exclusive: bool) {
        let client = &mut *self.client;
        // A gather that this server has answered completely needs no entry, unless it has to wait for others.
        if client.queue.entries.is_empty()
            && wants_reply
            && kind.is_done()
            && let Kind::Gather(gather) = kind
        {
            return merge::finish(self.engine, client, self.session, *gather);
        }
        client.describe(self.engine, self.session);
        client.queue.push(kind, wants_reply);
        client.last_request_at = self.engine.data.now.mono;
        if let (Frontend::Memcached(it), Some(entry)) =
            (&self.session.frontend, client.queue.entries.back_mut())
        {
            entry.addressee = Some(it.addressee);
        }
        client.awaits_drain |= is_exclusive;
        let (proxy, effects) = self.node.proxy();
        proxy.send_entries(self.engine, effects, client, client.queue.entries.len() - 1);
    }

    /// The slot of a request's keys in a database, or `None` if it has no keys. Outside a cluster, everything
    /// counts as slot 0.
    #[inline]
    pub fn slot_of_keys(&self, row: &Row, args: Args<'_>, db: usize) -> Result<Option<Slot>, CrossSlot> {
        if !self.engine.config.cluster_enabled {
            return Ok(Some(Slot::at(0)));
        }
        // All keys of a whole database share a slot. Shard channels belong to no database.
        if let Some(slot) =
            self.engine.data.slot_of_database(db).filter(|_| !row.command.flags.has(Flag::PubSub))
        {
            return Ok(Some(slot));
        }
        let mut slots = match (row.placement, row.command.key_specs, row.command.key_finder) {
            // A command with one key at a fixed position needs no list of its keys.
            (
                _,
                [
                    KeySpec {
                        begin: BeginSearch::Index(index),
                        find: FindKeys::Range { last: 0, .. },
                        flags,
                        ..
                    },
                ],
                finder,
                // Such a finder only refines the flags.
            ) if finder.is_none() || flags.has(KeyFlag::VariableFlags) => {
                return Ok(args.get(*index).map(slot_of));
            }
            (Placement::Split(split), ..) => keys_of(split, args).collect(),
            _ => key_indexes(row, args),
        }
        .into_iter()
        .map(|index| slot_of(args.at(index)));
        let first = slots.next();
        if slots.all(|slot| Some(slot) == first) { Ok(first) } else { Err(CrossSlot) }
    }

    /// Sends a request to the owner of its keys. With keys in several slots it crosses shards if it can.
    #[inline]
    fn by_keys(&mut self, row: &'static Row, args: Args<'_>) -> Taken {
        let may_block = blocks(row, args);
        let lane =
            if may_block || row.command.flags.has(Flag::SendsKeys) { Lane::Blocking } else { Lane::Shared };
        if let Ok(slot) = self.slot_of_keys(row, args, self.session.db) {
            if let Some(slot) = slot
                && self.may_read_at_replica(row, args)
                && self.read_at_replica(row, args, slot)
            {
                return Ok(());
            }
            return self.forward(
                row,
                args,
                Route::to(slot.map_or(Target::NearestPrimary, Target::Slot), lane),
            );
        }
        if self.may_cross_shards() && !self.may_read_at_replica(row, args) {
            self.drain()?;
            return match self.plan_command(row, args) {
                Some(plan) => self.cross_shards(plan),
                None => self.refuse(row, CommandError::line(CROSS_SLOT)),
            };
        }
        self.by_slots(row, args, may_block)
    }

    /// Runs a request with keys in several slots without the protocol across shards: it is split, runs on copies, or fails.
    fn by_slots(&mut self, row: &'static Row, args: Args<'_>, may_block: bool) -> Taken {
        let writes = row.command.flags.has(Flag::Write);
        self.keep_order(None, !writes)?;
        match row.placement {
            Placement::Split(split) if !is_well_formed(split, args) => {
                return self.refuse(row, CommandError::Arity { command: row.full_name.clone() });
            }
            // Two MSETs of the same keys could each win at one shard, and a failure could leave half of one.
            Placement::Split(_) if writes && !self.engine.config.proxy_split_transactions => {
                return self.refuse(row, CommandError::line(WRITE_IN_SEVERAL_SLOTS));
            }
            Placement::Split(split) => self.split(row, args, split),
            Placement::Streams if !may_block && let Some(read) = StreamRead::parse(args) => {
                self.split_streams(row, args, read)
            }
            Placement::Combine => self.combine(row, args),
            _ => return self.refuse(row, CommandError::line(CROSS_SLOT)),
        }
        Ok(())
    }

    /// Fetches copies of a request's keys, on which the request then runs here.
    pub fn combine(&mut self, row: &'static Row, args: Args<'_>) {
        let keys = distinct_keys(row, args);
        let may_use_replicas = self.may_read_at_replica(row, args);
        let parts = keys.iter().map(|key| {
            let slot = slot_of(key);
            let at_replica = may_use_replicas.then(|| self.replica_route(slot)).flatten();
            let route = at_replica.unwrap_or(Route::to(Target::Slot(slot), Lane::Shared));
            // The user's rights were checked for the request itself, and need not include DUMP.
            self.part(row, OwnedArgs::from_slices(&[b"DUMP", key]).as_args(), route, &[TRUSTED])
        });
        let parts = parts.collect();
        self.enqueue(
            Kind::Gather(Gather::of(parts, Finish::Copies(OwnedArgs::from_args(args), keys))),
            false,
        );
    }

    /// Sends a request to every primary, and again until all have answered in one round.
    fn ask_primaries(&mut self, template: Part, covers_slots: bool, finish: Finish) {
        self.enqueue(round(template, covers_slots, finish), true);
    }

    /// This server, and the other nodes of the cluster.
    fn all_servers(&mut self) -> Vec<ServerId> {
        let routes = &mut self.node.proxy().0.routes;
        let others = self.engine.routing.iter().flat_map(|routing| &routing.other_nodes);
        [THIS_SERVER].into_iter().chain(others.map(|address| routes.id_of(address))).collect()
    }

    /// A request whose parts are left out if their servers do not answer within `wait`.
    fn within(&self, wait: Nanos, parts: Vec<Part>, finish: Finish) -> Kind {
        Kind::Gather(Box::new(Gather {
            parts,
            finish,
            deadline: Some(self.engine.data.now.mono + wait),
            round: None,
        }))
    }

    /// Sends a request once to every primary or to every server, and merges the replies that come in time.
    fn ask_servers(&mut self, row: &'static Row, args: Args<'_>, merge: Merge) -> Taken {
        self.drain()?;
        // An order such as SAVE may take long, and its outcome matters at each server. A question such as
        // SLOWLOG GET is still of use without a server that is down.
        let is_order = matches!(merge, Merge::First | Merge::AnyOk | Merge::Min);
        let wait =
            if is_order { Nanos::from_millis(self.engine.config.proxy_timeout_ms) } else { OPTIONAL_WAIT };
        let lane = if is_order { Lane::Blocking } else { Lane::Shared };
        let servers = match row.placement {
            Placement::Servers(_) => self.all_servers(),
            _ => self.node.proxy().0.routes.primaries.keys().copied().collect(),
        };
        // PUBSUB NUMPAT needs the patterns themselves, or one with subscribers at two servers would count
        // twice.
        let patterns = OwnedArgs::from_slices(&[PATTERNS]);
        let request = if merge == Merge::CountUnion { patterns.as_args() } else { args };
        let parts = servers.into_iter().map(|server| optional_part(server, lane, request)).collect();
        self.enqueue(self.within(wait, parts, finish_of(merge, args)), true);
        Ok(())
    }

    /// Sends a request that may take any time to the primary of every shard.
    fn ask_shards(&mut self, row: &'static Row, args: Args<'_>, merge: Merge) -> Taken {
        self.drain()?;
        let template = self.part(row, args, Route::to(Target::NearestPrimary, Lane::Blocking), &[]);
        self.ask_primaries(template, true, Finish::Merge(merge));
        Ok(())
    }

    /// Gathers INFO from the primaries. Clients send INFO when they connect, so it does not wait for a shard
    /// that is down.
    fn info(&mut self, args: Args<'_>) -> Taken {
        self.drain()?;
        let routes = &self.node.proxy().0.routes;
        let mut servers: Vec<_> =
            routes.primaries.keys().copied().filter(|server| *server != THIS_SERVER).collect();
        // The nearest primary comes first, since the first text supplies the fields that are not summed.
        servers.sort_by_key(|server| Some(*server) != routes.nearest_primary());
        let finish = Finish::Info(routes.primaries.contains_key(&THIS_SERVER));
        let parts = [THIS_SERVER]
            .into_iter()
            .chain(servers)
            .map(|server| optional_part(server, Lane::Shared, args))
            .collect();
        self.enqueue(self.within(OPTIONAL_WAIT, parts, finish), true);
        Ok(())
    }

    /// PUBLISH in a cluster. The cluster bus carries the message, so the other nodes are only asked how many
    /// clients receive it.
    fn publish(&mut self, args: Args<'_>) -> Taken {
        // The message leaves at once, so it has to wait for earlier requests:
        // 1. The client pipelines a SET, which is forwarded, and a PUBLISH that announces it.
        // 2. A subscriber gets the message before the SET has run, and reads the old value.
        if self.client.has_data_requests {
            self.drain()?;
        }
        let (dispatched, mut messages) = self.answer_here(args);
        if let Dispatched::Postponed(hold) = dispatched {
            return Err(Wait::Hold(hold));
        }
        // If the client subscribes to the channel itself, the output has its message after the reply. Only
        // the reply may go into the sum, or the message would be lost.
        let own = Part::answered(messages.split_to(frames::first_len(&messages)));
        let question = OwnedArgs::from_slices(&[RECEIVERS, args.at(1)]);
        let others = self
            .all_servers()
            .into_iter()
            .skip(1)
            .map(|server| optional_part(server, Lane::Shared, question.as_args()));
        let kind =
            self.within(OPTIONAL_WAIT, [own].into_iter().chain(others).collect(), Finish::Merge(Merge::Sum));
        let wants_reply = self.engine.note_forwarded(self.session);
        self.send(kind, wants_reply, false);
        self.write(|_, _, _, output| output.push_bytes(messages));
        Ok(())
    }

    /// Sends WAIT or WAITAOF to each primary that the client has written to, and replies with the least
    /// count.
    fn wait_for_replicas(&mut self, row: &'static Row, args: Args<'_>) -> Taken {
        self.drain()?;
        let none: &'static [u8] = if row.command.name == "wait" { b":0\r\n" } else { b"*2\r\n:0\r\n:0\r\n" };
        let primaries = &self.node.proxy().0.routes.primaries;
        // A server counts no replicas unless it has been a primary ever since the client's write:
        // 1. A takes the write, and fails before its replicas have it.
        // 2. A becomes a primary again, without the write.
        // 3. Its replicas are in sync, so WAIT reports a lost write as replicated.
        let has_lost = |(server, version): &mut (ServerId, u64)| {
            primaries.get(server).is_none_or(|primary| primary.since > *version)
        };
        let lost_primaries = self.client.written.extract_if(.., has_lost).count();
        self.client.has_reported_loss |= lost_primaries > 0;
        let mut parts = Vec::new();
        if self.client.has_reported_loss {
            parts.push(Part::answered(Bytes::from_static(none)));
        }
        let mut targets: Vec<_> =
            self.client.written.iter().map(|(server, _)| Target::Server(*server)).collect();
        if parts.is_empty() && targets.is_empty() {
            targets.push(Target::NearestPrimary);
        }
        parts.extend(
            targets.into_iter().map(|target| self.part(row, args, Route::to(target, Lane::Blocking), &[])),
        );
        self.enqueue(Kind::Gather(Gather::of(parts, Finish::Wait(none))), true);
        Ok(())
    }
}

/// A request for every primary.
pub(super) fn round(template: Part, covers_slots: bool, finish: Finish) -> Kind {
    let round = Some(GatherRound { template, covers_slots, version: None, executed: Vec::new() });
    Kind::Gather(Box::new(Gather { parts: Vec::new(), finish, deadline: None, round }))
}

pub(super) fn finish_of(merge: Merge, args: Args<'_>) -> Finish {
    let count =
        args.get(2).and_then(parse_i64).map_or(LOG_ENTRIES, |count| count.try_into().unwrap_or(usize::MAX));
    if merge == Merge::Log { Finish::Log(count) } else { Finish::Merge(merge) }
}

/// A part for one particular server, which runs it whether or not it is a primary.
pub(super) fn optional_part(server: ServerId, lane: Lane, args: Args<'_>) -> Part {
    let mut request = BytesMut::new();
    put(&mut request, &[ANYWHERE]);
    encode_command(&mut request, args.iter());
    Part::of(Target::Server(server), lane, Repeat::Always, request.freeze())
}

/// Writes the directives that precede one request, or the commands of a transaction.
#[inline]
pub(super) fn put_directives<'r>(
    out: &mut BytesMut,
    engine: &Engine,
    session: &Session,
    route: Route,
    mut commands: impl Iterator<Item = Args<'r>>,
) {
    if let Target::Slot(slot) = route.target
        && route.is_guarded
    {
        put_number(out, SLOT, slot.number().into());
    }
    if session.is_tracking
        && engine.data.tracking.options(session.id).is_some_and(|options| options.tracks_next_request())
    {
        put(out, &[DO, b"CLIENT", b"CACHING", b"YES"]);
    }
    // HIMPORT uses field sets that were prepared in the client's session. The link may have none, or those of
    // another client.
    if commands.any(|args| args.at(0).eq_ignore_ascii_case(b"himport")) {
        put(out, &[DO, b"HIMPORT", b"DISCARDALL"]);
        for (name, fields) in session.field_sets.iter() {
            put(out, &[&[DO, b"HIMPORT", b"PREPARE", name], &fields[..]].concat());
        }
    }
}

/// Whether the request may wait for data.
#[inline]
pub(super) fn blocks(row: &Row, args: Args<'_>) -> bool {
    let is_stream_read = || matches!(row.command.name, "xread" | "xreadgroup");
    row.command.flags.has(Flag::Blocking)
        && (!is_stream_read() || StreamRead::parse(args).is_some_and(|read| read.blocks))
}

/// When it is safe to send this request again.
#[inline]
pub(super) fn repeat_of(row: &Row, args: Args<'_>) -> Repeat {
    match row.placement {
        Placement::Streams if StreamRead::parse(args).is_some_and(|read| read.blocks_from_the_end()) => {
            Repeat::IfNotBegun
        }
        Placement::Here | Placement::Info | Placement::Watch | Placement::Wait => Repeat::Always,
        // Each read of a cursor advances it.
        _ if row.command.flags.has(Flag::ReadOnly) && row.full_name != "ft.cursor" => Repeat::Always,
        _ => Repeat::IfRefused,
    }
}

/// The keys of a request, in ascending order and each once.
pub(super) fn distinct_keys(row: &Row, args: Args<'_>) -> Vec<Bytes> {
    let mut keys: Vec<_> =
        key_indexes(row, args).into_iter().map(|index| Bytes::copy_from_slice(args.at(index))).collect();
    keys.sort();
    keys.dedup();
    keys
}

fn key_indexes(row: &Row, args: Args<'_>) -> Vec<usize> {
    row.command.find_keys(args).unwrap_or_default().into_iter().map(|key| key.index).collect()
}
