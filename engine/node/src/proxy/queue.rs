//! A client of `proxy-port`: its requests that have no reply yet, and the replies that wait for earlier ones.

use std::collections::{BTreeMap, VecDeque};

use bytes::{Bytes, BytesMut};
use squall_clock::Mono;
use squall_commands::ClientId;
use squall_commands::proxy::{Merge, StreamPosition, WINDOW_MAX};
use squall_commands::scripts::ScriptDigest;
use squall_resp::{Output, OwnedArgs};
use squall_store::Slot;

use super::crossings::Crossing;
use super::handovers::Handovers;
use super::links::Ticket;
use super::order::InFlight;
use super::routes::ServerId;
use super::runs::Detour;
use super::streams::ReplyLimits;
use crate::effect::LinkId;

/// A client with this much in its queue is not read from until the queue is empty.
const ENTRIES_MAX: usize = 1024;
const BYTES_MAX: usize = 1 << 20;
/// The first size of the window, which is the number of parts that a client may have in flight. The size of a
/// reply is not known in advance, so a large window could fill the proxy's memory with long replies.
const WINDOW_START: usize = 16;
/// The factor by which the window grows whenever a client has filled it and the replies were short.
const WINDOW_GROWTH: usize = 4;
/// The least size of a block of `Queue::arena`.
const BLOCK_BYTES: usize = 2048;

/// What the proxy keeps for one client, beside its session.
pub(super) struct ProxyClient {
    pub id: ClientId,
    pub queue: Queue,
    /// The next request waits until the queue is empty.
    pub awaits_drain: bool,
    /// Whether the requests in the queue have to run in order although they are for different servers.
    pub keeps_order: bool,
    pub in_flight: InFlight,
    /// The directives that tell a server about this client. Empty when they are out of date.
    pub context: Bytes,
    /// Counts the changes of `context`, so that a link can tell whether its server has the current one.
    pub context_version: u32,
    /// The version of the routes by which the parts in flight were sent.
    pub routes_version: u64,
    /// Whether some parts in flight are on a loopback link. A later request must not run directly in the
    /// client's session then, since it would overtake them.
    pub uses_loopback: bool,
    /// The queue has a request that a PUBLISH must not overtake.
    pub has_data_requests: bool,
    /// The links that this client holds, at most one to each server.
    pub own_links: BTreeMap<ServerId, LinkId>,
    /// Whether the client had client-side caching on when its context was made.
    pub is_tracking: bool,
    pub watch: Option<Watch>,
    /// The request across shards that the first entry of the queue stands for.
    pub crossing: Option<Box<Crossing>>,
    pub detour: Option<Detour>,
    /// Commands such as SELECT that a forwarded transaction has run on its link, and that have yet to run in
    /// the client's session.
    pub replays: VecDeque<OwnedArgs>,
    /// Whether the primaries already have the subscriptions that the next request asks for.
    pub is_subscription_prepared: bool,
    /// The servers that have been sent writes, with the version of the routes at the first one.
    pub written: Vec<(ServerId, u64)>,
    /// WAIT has reported a lost primary since the last write. A client that repeats its WAIT must get the same
    /// reply, or it would take the lost write for replicated. The next write ends that, so that a pooled
    /// connection stays usable.
    pub has_reported_loss: bool,
    /// The number of the first question for a primary's position that was asked after the client's writes.
    pub first_question: u64,
    /// The client has written since `first_question` was set.
    pub has_new_writes: bool,
    /// Messages that need not wait for the blocking request in the queue.
    pub pushes: Vec<Kind>,
    pub handovers: Handovers,
    /// Whether the connection has to be closed, because a write has an unknown outcome or messages may have
    /// been lost.
    pub must_close: bool,
    /// Whether a Memcached client would mistake the remaining replies for those to other requests. It gets
    /// none of them then.
    pub is_out_of_step: bool,
    /// Whether a request in the queue has been refused because its server is paused.
    pub is_paused: bool,
    /// When the latest request has entered the queue.
    pub last_request_at: Mono,
    /// Whether the input has ended while the client was waiting for the login of a link.
    pub has_given_up: bool,
    /// The time of this client's element in `Proxy::retries`.
    pub retry_at: Option<Mono>,
    /// The number of failed attempts in the current outage, which determines the backoff.
    pub failures: u32,
    /// The times of the first and the last failed attempt. `proxy-timeout` counts from the first.
    pub failing: Option<(Mono, Mono)>,
}

/// Where a client's watched keys are.
#[derive(Default)]
pub(super) struct Watch {
    /// The link on which the keys of each slot are watched.
    pub links: BTreeMap<Slot, LinkId>,
    /// Changes may have been missed, so that EXEC has to fail.
    pub is_lost: bool,
}

impl Watch {
    pub fn needs(&self, link: LinkId) -> bool {
        !self.is_lost && self.links.values().any(|own| *own == link)
    }
}

#[derive(Default)]
pub(super) struct Queue {
    pub entries: VecDeque<Entry>,
    /// The number of the first entry among all that the client has had.
    pub first: u64,
    /// The memory of all entries, with their requests and replies.
    pub bytes: usize,
    /// The number of parts whose replies a link awaits.
    pub in_flight: usize,
    /// The number of parts that wait to be sent. A round that has not begun counts as one.
    pub unsent: usize,
    /// How many parts may be in flight; zero for `WINDOW_START`.
    window: usize,
    /// The most parts in flight, and the longest reply, since the queue was last empty.
    peak_in_flight: usize,
    longest_reply: usize,
    /// Finished replies in their final order, which wait for the end of their batch.
    pub staged: Output,
    /// Requests and replies are cut from this, so that most need no allocation.
    pub arena: BytesMut,
}

pub(super) struct Entry {
    pub kind: Kind,
    /// Whether the staged replies go to the client's output after this entry.
    pub ends_batch: bool,
    /// False after CLIENT REPLY OFF.
    pub wants_reply: bool,
    /// How the reply has to be addressed, if this is a forwarded request of a Memcached client.
    pub addressee: Option<squall_memcached::Addressee>,
}

pub(super) enum Kind {
    /// A reply or a message.
    Ready(Bytes),
    /// The keys that the client has to forget; `None` for all.
    Invalidation(Option<Vec<Bytes>>),
    /// A request that is forwarded whole, and whose reply is passed on as it is.
    One(Part),
    Gather(Box<Gather>),
    /// A request across shards, whose state is [`ProxyClient::crossing`].
    Crossing {
        is_over: bool,
    },
}

/// A request to one server.
pub(super) struct Part {
    pub target: Target,
    pub lane: Lane,
    pub repeat: Repeat,
    /// The encoded request, preceded by its directives.
    pub request: Bytes,
    /// The scripts that the server needs for the EVALSHA commands of this request.
    pub scripts: Vec<ScriptDigest>,
    /// Whether the reply is that of a script, which can return any error at a healthy server.
    pub runs_script: bool,
    pub state: State,
    /// The time of the first attempt to send a request that may block. Its timeout counts from then, also
    /// when it moves to another server.
    pub began: Option<Mono>,
    /// Whether a link has ended after this part had left, so that its outcome is unknown.
    pub may_have_run: bool,
    /// A replica has not served this read, and the primary has yet to be tried.
    pub is_back_from_replica: bool,
}

/// Where a part goes. The server is looked up again for each attempt.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Target {
    Slot(Slot),
    NearestPrimary,
    /// One particular server. If that server is lost, or is not the right one, the part is missing.
    Server(ServerId),
    /// A replica, for one attempt. After that the part goes to its slot.
    Replica(AtReplica),
}

/// The replica that gets a read of a slot, and the position that it has to have reached.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct AtReplica {
    pub server: ServerId,
    pub slot: Slot,
    pub position: StreamPosition,
}

/// The kind of link that a part takes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Lane {
    Shared,
    /// The client's own link.
    Own,
    /// The client's own link, for a request whose reply may take any time.
    Blocking,
}

/// When a request may be sent again.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Repeat {
    /// The request changes nothing, so it may run twice.
    Always,
    /// The request is sent again only if it is known not to have run. Otherwise an INCR could count twice.
    IfRefused,
    /// Like `IfRefused`, but the request must not have blocked either. An XREAD from `$` that began anew
    /// would miss the entries added in between.
    IfNotBegun,
}

/// How far a part has come.
pub(super) enum State {
    Unsent,
    /// The part was redirected with ASK, and waits to be sent to the given node after ASKING.
    Asked(ServerId),
    InFlight,
    Answered(Bytes),
    /// The part gets no reply: its one possible server has refused it, or has not answered.
    Missing,
}

/// A request whose reply is made from those of its parts.
pub(super) struct Gather {
    pub parts: Vec<Part>,
    pub finish: Finish,
    /// Parts that are not answered by then are missing.
    pub deadline: Option<Mono>,
    /// The state of a request to every primary, which starts again if a part is missing.
    pub round: Option<GatherRound>,
}

pub(super) struct GatherRound {
    /// The part of which each primary gets a copy.
    pub template: Part,
    /// Whether each primary has to own exactly the slots that the routes give it. Otherwise a slot that has
    /// just moved could be counted twice by DBSIZE, or be left out.
    pub covers_slots: bool,
    /// The version of the routes by which the parts were made. `None` until they are.
    pub version: Option<u64>,
    /// The writes that primaries have executed in the previous round. A primary that still has the same slots
    /// does not get its part again:
    ///
    /// 1. FLUSHALL empties one shard, while another one is down.
    /// 2. Other clients write to the first shard.
    /// 3. Each further round would delete their keys, for as long as the other shard stays down.
    pub executed: Vec<Part>,
}

/// How the replies to the parts of a gather become the client's reply.
pub(super) enum Finish {
    Merge(Merge),
    /// An array in the order of the request's keys. The list gives the number of each key's part.
    ByKey(Vec<usize>),
    Streams(ReplyLimits),
    /// The parts are transactions. For each of the client's commands, the list gives the parts that have a
    /// piece of it, and how their results are merged.
    Transactions(Vec<(Vec<usize>, Finish)>),
    /// The newest entries of the servers' logs, up to the given number.
    Log(usize),
    /// INFO. The first part is that of this server, and the flag says whether this server is a primary.
    Info(bool),
    /// The parts fetch copies of the given keys, on which the given request then runs.
    Copies(OwnedArgs, Vec<Bytes>),
    /// WAIT, with the reply for a server that has lost its role.
    Wait(&'static [u8]),
    /// The reply that this server has already made. It is held until the primaries have the client's new
    /// state.
    Listen(Bytes),
    /// The primaries have subscribed. There is no reply yet: the request is dispatched again, and runs here.
    Subscribe,
    Watch,
    /// EXEC, with those commands of the transaction that change the connection.
    Exec(Vec<OwnedArgs>),
}

impl ProxyClient {
    /// A tracking client uses its own link for everything. On another link, an invalidation could overtake
    /// the reply that it is about, and the client would cache an outdated value.
    #[inline]
    pub fn needs_own_link(&self, lane: Lane) -> bool {
        lane != Lane::Shared || self.is_tracking
    }

    pub fn of(id: ClientId) -> ProxyClient {
        ProxyClient {
            id,
            queue: Queue::default(),
            awaits_drain: false,
            keeps_order: false,
            in_flight: InFlight::default(),
            context: Bytes::new(),
            context_version: 0,
            routes_version: 0,
            uses_loopback: false,
            has_data_requests: false,
            own_links: BTreeMap::new(),
            is_tracking: false,
            watch: None,
            crossing: None,
            detour: None,
            replays: VecDeque::new(),
            is_subscription_prepared: false,
            written: Vec::new(),
            has_reported_loss: false,
            first_question: 0,
            has_new_writes: false,
            pushes: Vec::new(),
            handovers: Handovers::default(),
            must_close: false,
            is_out_of_step: false,
            is_paused: false,
            last_request_at: Mono(0),
            has_given_up: false,
            retry_at: None,
            failures: 0,
            failing: None,
        }
    }

    /// The bytes that count towards the client's output limits, although the proxy still holds them.
    #[inline]
    pub fn held_bytes(&self) -> usize {
        self.queue.bytes + self.handovers.bytes
    }

    /// Whether the next request has to wait.
    #[inline]
    pub fn is_blocked(&self) -> bool {
        self.queue.unsent > 0 || self.awaits_drain && !self.queue.entries.is_empty()
    }

    /// Whether a request has found no shard that takes it, and will be sent again.
    pub fn waits_to_send(&self) -> bool {
        self.queue.unsent > 0 || self.waits_to_cross()
    }

    /// The same for a request across shards alone.
    pub fn waits_to_cross(&self) -> bool {
        self.crossing.as_ref().is_some_and(|crossing| crossing.has_to_wait())
    }
}

impl Queue {
    #[inline]
    pub fn is_full(&self) -> bool {
        self.entries.len() >= ENTRIES_MAX || self.bytes >= BYTES_MAX || self.in_flight >= self.window()
    }

    #[inline]
    pub fn window(&self) -> usize {
        if self.window == 0 { WINDOW_START } else { self.window }
    }

    /// Sizes the window so that replies as long as the latest ones fit into `BYTES_MAX`. It is called when
    /// the queue has become empty.
    #[inline]
    pub fn adapt_window(&mut self) {
        let peak = std::mem::take(&mut self.peak_in_flight);
        let longest = std::mem::take(&mut self.longest_reply);
        let wanted = if peak >= self.window() { self.window() * WINDOW_GROWTH } else { self.window() };
        self.window = wanted.min(BYTES_MAX / longest.max(1)).clamp(1, WINDOW_MAX);
    }

    /// Lets a run whose longest reply had this length count as a full window.
    pub fn note_run(&mut self, longest_reply: usize) {
        (self.peak_in_flight, self.longest_reply) = (self.window(), longest_reply);
    }

    /// Returns the bytes that `write` appends. `len` is an estimate of their length.
    #[inline]
    pub fn allocate(&mut self, len: usize, write: impl FnOnce(&mut BytesMut)) -> Bytes {
        if len > BLOCK_BYTES {
            let mut own = BytesMut::with_capacity(len);
            write(&mut own);
            return own.freeze();
        }
        if self.arena.capacity() < len {
            self.arena.reserve(BLOCK_BYTES);
        }
        write(&mut self.arena);
        self.arena.split().freeze()
    }

    pub fn copy(&mut self, bytes: &[u8]) -> Bytes {
        self.allocate(bytes.len(), |arena| arena.extend_from_slice(bytes))
    }

    pub fn push(&mut self, kind: Kind, wants_reply: bool) {
        self.bytes += kind.bytes();
        self.unsent += kind.unsent_len();
        self.entries.push_back(Entry { kind, ends_batch: false, wants_reply, addressee: None });
    }

    /// Puts the entry back that `pop_done` has taken.
    pub fn push_front(&mut self, entry: Entry) {
        self.bytes += entry.kind.bytes();
        self.unsent += entry.kind.unsent_len();
        self.first -= 1;
        self.entries.push_front(entry);
    }

    /// Takes the first entry if its reply can be made.
    #[inline]
    pub fn pop_done(&mut self) -> Option<Entry> {
        let entry = self.entries.pop_front_if(|entry| entry.kind.is_done())?;
        self.first += 1;
        self.bytes -= entry.kind.bytes();
        Some(entry)
    }

    #[inline]
    pub fn entry_mut(&mut self, number: u64) -> Option<&mut Entry> {
        self.entries.get_mut(usize::try_from(number.checked_sub(self.first)?).ok()?)
    }

    /// The part that the ticket names, if it is still in flight.
    pub fn part_mut(&mut self, ticket: Ticket) -> Option<&mut Part> {
        let part = self.entry_mut(ticket.entry)?.kind.parts_mut().get_mut(ticket.part);
        part.filter(|part| matches!(part.state, State::InFlight))
    }

    /// Gives up the parts that have no reply, of the gathers for which `gives_up` is true.
    pub fn give_up_parts(&mut self, gives_up: impl Fn(&Gather, &Part) -> bool) {
        for index in 0..self.entries.len() {
            let Kind::Gather(gather) = &self.entries[index].kind else { continue };
            let open = gather
                .parts
                .iter()
                .enumerate()
                .filter(|(_, part)| part.state.reply().is_none() && gives_up(gather, part));
            for part in open.map(|(number, _)| number).collect::<Vec<_>>() {
                self.set_state(self.first + index as u64, part, State::Missing);
            }
        }
    }

    /// Changes the state of a part, and updates the queue's counters.
    #[inline]
    pub fn set_state(&mut self, entry: u64, part: usize, state: State) {
        let part = &mut self.entries[(entry - self.first) as usize].kind.parts_mut()[part];
        let before = std::mem::replace(&mut part.state, state);
        self.in_flight = self.in_flight + part.state.in_flight() - before.in_flight();
        self.unsent = self.unsent + part.state.unsent() - before.unsent();
        self.bytes = self.bytes + part.state.bytes() - before.bytes();
        self.peak_in_flight = self.peak_in_flight.max(self.in_flight);
        self.longest_reply = self.longest_reply.max(part.state.bytes());
    }

    /// Changes an entry that has no part in flight, and updates the queue's counters.
    pub fn change(&mut self, index: usize, change: impl FnOnce(&mut Kind)) {
        let kind = &mut self.entries[index].kind;
        let bytes = kind.bytes();
        let unsent = kind.unsent_len();
        change(kind);
        self.bytes = self.bytes + kind.bytes() - bytes;
        self.unsent = self.unsent + kind.unsent_len() - unsent;
    }

    /// Moves the staged replies to the client's output.
    #[inline]
    pub fn release(&mut self, output: &mut Output) {
        // Appending would free the buffer, which the next reply needs.
        if self.staged.is_empty() {
            return;
        }
        if output.is_empty() {
            std::mem::swap(output, &mut self.staged);
        } else {
            output.append(std::mem::take(&mut self.staged));
        }
    }
}

impl Kind {
    #[inline]
    pub fn parts(&self) -> &[Part] {
        match self {
            Kind::Ready(_) | Kind::Invalidation(_) | Kind::Crossing { .. } => &[],
            Kind::One(part) => std::slice::from_ref(part),
            Kind::Gather(gather) => &gather.parts,
        }
    }

    #[inline]
    pub fn parts_mut(&mut self) -> &mut [Part] {
        match self {
            Kind::Ready(_) | Kind::Invalidation(_) | Kind::Crossing { .. } => &mut [],
            Kind::One(part) => std::slice::from_mut(part),
            Kind::Gather(gather) => &mut gather.parts,
        }
    }

    /// Whether the parts of a round have still to be made.
    pub fn awaits_round(&self) -> bool {
        matches!(self, Kind::Gather(gather) if gather.round.as_ref().is_some_and(|round| round.version.is_none()))
    }

    /// Whether the entry waits for no server any more, so that its reply can be made.
    #[inline]
    pub fn is_done(&self) -> bool {
        !self.awaits_round()
            && !matches!(self, Kind::Crossing { is_over: false })
            && self.parts().iter().rev().all(|part| matches!(part.state, State::Answered(_) | State::Missing))
    }

    #[inline]
    pub fn unsent_len(&self) -> usize {
        if let Kind::One(part) = self {
            return part.state.unsent();
        }
        usize::from(self.awaits_round()) + self.parts().iter().map(|part| part.state.unsent()).sum::<usize>()
    }

    #[inline]
    pub fn bytes(&self) -> usize {
        let of_part = |part: &Part| part.request.len() + part.state.bytes();
        let own = match self {
            Kind::Ready(reply) => reply.len(),
            Kind::Invalidation(keys) => keys.iter().flatten().map(Bytes::len).sum(),
            Kind::One(part) => of_part(part),
            Kind::Gather(gather) => gather.parts.iter().map(of_part).sum(),
            // The request still counts as the client's input.
            Kind::Crossing { .. } => 0,
        };
        size_of::<Entry>() + own
    }
}

impl State {
    /// What a part in this state adds to `Queue::in_flight`.
    pub fn in_flight(&self) -> usize {
        usize::from(matches!(self, State::InFlight))
    }

    /// What a part in this state adds to `Queue::unsent`.
    pub fn unsent(&self) -> usize {
        usize::from(matches!(self, State::Unsent | State::Asked(_)))
    }

    fn bytes(&self) -> usize {
        self.reply().map_or(0, Bytes::len)
    }

    pub fn reply(&self) -> Option<&Bytes> {
        if let State::Answered(reply) = self { Some(reply) } else { None }
    }
}

impl Part {
    pub fn of(target: Target, lane: Lane, repeat: Repeat, request: Bytes) -> Part {
        let scripts = Vec::new();
        let state = State::Unsent;
        Part {
            target,
            lane,
            repeat,
            request,
            scripts,
            runs_script: false,
            state,
            began: None,
            may_have_run: false,
            is_back_from_replica: false,
        }
    }

    /// A part that this server has answered in the client's own session.
    pub fn answered(reply: Bytes) -> Part {
        Part {
            state: State::Answered(reply),
            ..Part::of(Target::NearestPrimary, Lane::Shared, Repeat::Always, Bytes::new())
        }
    }
}

impl Gather {
    pub fn of(parts: Vec<Part>, finish: Finish) -> Box<Gather> {
        Box::new(Gather { parts, finish, deadline: None, round: None })
    }

    /// Stops trying further rounds, and gives the gather one part with this outcome.
    pub fn give_up(&mut self, outcome: State) {
        self.parts.extend(self.round.take().map(|round| Part { state: outcome, ..round.template }));
    }

    pub fn has_error(&self) -> bool {
        self.parts.iter().any(|part| part.state.reply().is_some_and(|reply| super::frames::is_error(reply)))
    }
}
