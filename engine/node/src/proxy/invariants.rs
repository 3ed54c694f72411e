//! What holds for the proxy's queues and links between two turns. The simulator and the tests check it.

use std::collections::{BTreeMap, BTreeSet};
use std::io::IoSlice;

use squall_base::invariants::{Checked, ensure};
use squall_clock::{Mono, Nanos};
use squall_commands::proxy::forwarded::PARTS;
use squall_commands::{BlockedOn, Client, ClientId, Engine, Flag};

use super::links::{Awaited, ShardLink};
use super::queue::{Finish, Kind, Lane, Part, ProxyClient, Queue, Repeat, State, Target};
use super::routes::THIS_SERVER;
use super::{Proxy, frames};
use crate::effect::LinkId;

/// Longer replies are not read again in each turn.
const READ_BYTES_MAX: usize = 1024;

/// For each client, entry and part: the link that awaits its reply, and its place there.
type Places<'p> = BTreeMap<(ClientId, u64, usize), (&'p ShardLink, usize)>;

/// What the checks remember of the last turn.
#[derive(Default)]
pub(crate) struct Observed {
    /// For each client that waits: its first entry, and the bytes of all replies before that.
    heads: BTreeMap<ClientId, (u64, u64)>,
    /// The links that refuse, with the number of their requests.
    refusing: BTreeMap<LinkId, usize>,
    /// The number of requests that had timed out.
    timeouts: u64,
    /// The earliest time since which a client may have been waiting for a primary.
    waiting_since: Mono,
}

impl Proxy {
    /// Checks all links and clients. The error states the invariant that is violated.
    pub fn check_invariants(&self, engine: &Engine, observed: &mut Observed) -> Result<(), String> {
        let next = Observed {
            timeouts: engine.stats.proxy.timed_out,
            waiting_since: engine.data.now.mono,
            ..Observed::default()
        };
        let before = std::mem::replace(observed, next);
        let waited = engine.data.now.mono.since(before.waiting_since);
        ensure(
            observed.timeouts <= before.timeouts
                || waited >= Nanos::from_millis(engine.config.proxy_timeout_ms),
            "the proxy gives up no request before proxy-timeout",
        )?;
        let mut places = Places::new();
        for link in self.links.iter() {
            self.check_link(link, &mut places, &before, observed)?;
        }
        for connection in engine.clients.iter().filter(|it| !it.session.frontend.is_direct()) {
            check_output(engine, connection)?;
            let Some(client) = self.clients.get(&connection.session.id) else { continue };
            let client = client.as_deref().ok_or("the proxy puts back each client that it has served")?;
            check_accounts(client, connection)?;
            check_parts(client, &places)?;
            check_order_across_shards(client, &places)?;
            self.check_progress(client, connection)?;
            check_reply_order(client, connection, &before, observed)?;
            if let Some((since, _)) = client.failing {
                observed.waiting_since = observed.waiting_since.min(since);
            }
            if let Some(running) = client.crossing.as_ref().and_then(|crossing| crossing.running.as_ref()) {
                observed.waiting_since = observed.waiting_since.min(running.began);
            }
        }
        Ok(())
    }

    fn check_link<'p>(
        &self,
        link: &'p ShardLink,
        places: &mut Places<'p>,
        before: &Observed,
        after: &mut Observed,
    ) -> Checked {
        let id = link.peer.id;
        let others = places.len();
        let holder = link.holder.and_then(|holder| self.clients.get(&holder)?.as_deref());
        let is_known = holder.is_some_and(|holder| holder.own_links.values().any(|own| *own == id));
        ensure(is_known || link.holder.is_none(), "a client knows each link that it holds")?;
        for (place, awaited) in link.awaited.iter().enumerate() {
            match *awaited {
                Awaited::Part { ticket, may_block } => {
                    let other = places.insert((ticket.client, ticket.entry, ticket.part), (link, place));
                    ensure(other.is_none(), "no request is in flight twice")?;
                    ensure(
                        link.holder.map_or(!may_block, |holder| holder == ticket.client),
                        "a request that may block delays no other client",
                    )?;
                    after.waiting_since = after.waiting_since.min(link.last_active);
                }
                // A link that tracks or watches keys outlasts the subscriptions, whose end discards the
                // handovers.
                Awaited::Handover(slot) if !link.is_tracking && !link.is_watching => ensure(
                    holder.is_some_and(|holder| holder.handovers.by_slot.contains_key(&slot)),
                    "the messages of a slot's new owner wait until the other primaries have answered",
                )?,
                _ => {}
            }
        }
        // The loopback link can resume and refuse again in one turn.
        if link.is_refusing && link.server != Some(THIS_SERVER) {
            let requests = places.len() - others;
            after.refusing.insert(id, requests);
            let has_grown = before.refusing.get(&id).is_some_and(|before| requests > *before);
            ensure(!has_grown, "a link that refuses gets no request until it resumes")?;
        }
        Ok(())
    }

    /// Checks that no client waits for something that will never come.
    fn check_progress(&self, client: &ProxyClient, connection: &Client) -> Checked {
        let Some(head) = client.queue.entries.front() else {
            let waits =
                connection.session.blocked == Some(BlockedOn::Proxy) || !client.queue.staged.is_empty();
            return ensure(!waits, "a client with an empty queue has its replies, and is served");
        };
        let retries = client.retry_at.is_some_and(|at| self.retries.contains(&(at, client.id)));
        ensure(
            retries || client.queue.in_flight > 0 && !head.kind.is_done(),
            "a queue waits only for a link or a timer",
        )
    }
}

/// Checks the counters of a client against what its queue really holds.
fn check_accounts(client: &ProxyClient, connection: &Client) -> Checked {
    let Queue { entries, bytes, in_flight, unsent, .. } = &client.queue;
    let sum = |count: fn(&Kind) -> usize| entries.iter().map(|entry| count(&entry.kind)).sum::<usize>();
    let sent = sum(|kind| kind.parts().iter().map(|part| part.state.in_flight()).sum());
    ensure(
        (sent, sum(Kind::unsent_len)) == (*in_flight, *unsent),
        "a queue counts its requests in flight, and its unsent ones",
    )?;
    let held = client.handovers.by_slot.values().flat_map(|handover| &handover.messages);
    ensure(
        sum(Kind::bytes) == *bytes
            && held.map(|message| message.len()).sum::<usize>() == client.handovers.bytes
            && connection.session.proxy_bytes == client.held_bytes(),
        "all bytes that the proxy holds count as their client's",
    )
}

/// Checks that no write is repeated, and that the requests for a slot stay in order.
fn check_parts(client: &ProxyClient, places: &Places<'_>) -> Checked {
    // For each slot: where its latest request without a reply is, unless that waits to be sent.
    let mut latest = BTreeMap::new();
    for (entry, kind) in (client.queue.first..).zip(client.queue.entries.iter().map(|entry| &entry.kind)) {
        if let Kind::Gather(gather) = kind
            && matches!(gather.finish, Finish::Transactions(_))
            && gather.parts.len() > 1
        {
            let shares = |part: &Part| memchr::memmem::rfind(&part.request, PARTS).is_some();
            ensure(gather.parts.iter().all(shares), "the parts of a transaction share one budget")?;
        }
        for (number, part) in kind.parts().iter().enumerate() {
            ensure(
                !part.may_have_run || part.repeat == Repeat::Always,
                "a write of unknown outcome is not sent again",
            )?;
            let place = match &part.state {
                State::Answered(reply) => {
                    let is_one = reply.len() > READ_BYTES_MAX || frames::first_len(reply) == reply.len();
                    ensure(is_one, "a request has exactly one reply")?;
                    continue;
                }
                State::Missing => continue,
                State::Unsent | State::Asked(_) => None,
                State::InFlight => Some(
                    places.get(&(client.id, entry, number)).ok_or("a link awaits each request in flight")?,
                ),
            };
            if let Target::Slot(slot) = part.target
                && let (Some(earlier), Some((link, place))) = (latest.insert(slot, place), place)
            {
                let follows = earlier.is_some_and(|(other, at)| other.peer.id == link.peer.id && at < place);
                ensure(follows || link.is_refusing, "no request overtakes an earlier one for its slot")?;
            }
        }
    }
    Ok(())
}

/// Checks that a request is in flight only at the server that has all earlier ones without a reply.
fn check_order_across_shards(client: &ProxyClient, places: &Places<'_>) -> Checked {
    if !client.keeps_order {
        return Ok(());
    }
    // For the earlier parts without a reply: the server if they are in flight, and whether they may be keys of a
    // Memcached client's multi-get.
    let mut earlier = BTreeSet::new();
    for (entry, request) in (client.queue.first..).zip(&client.queue.entries) {
        let mut own = Vec::new();
        for (number, part) in request.kind.parts().iter().enumerate() {
            if part.state.in_flight() + part.state.unsent() == 0 || !matches!(part.target, Target::Slot(_)) {
                continue;
            }
            let is_get = request.addressee.is_some() && part.repeat == Repeat::Always;
            let link = places.get(&(client.id, entry, number)).map(|(link, _)| *link);
            if let Some(link) = link.filter(|link| !link.is_refusing) {
                ensure(
                    earlier.iter().all(|&(server, was_get)| server == link.server || is_get && was_get),
                    "no request overtakes an earlier one for another shard",
                )?;
            }
            own.push((link.and_then(|link| link.server), is_get));
        }
        earlier.extend(own);
    }
    Ok(())
}

/// Checks that a client has been given no output while the same entry was at the head of its queue.
fn check_reply_order(
    client: &ProxyClient,
    connection: &Client,
    before: &Observed,
    after: &mut Observed,
) -> Checked {
    let Queue { entries, first, staged, .. } = &client.queue;
    let Some(head) = entries.front().map(|entry| &entry.kind) else { return Ok(()) };
    // Messages may pass a request that blocks. What an I/O thread has not sent yet counts twice.
    if head.parts().iter().any(|part| part.lane == Lane::Blocking) || connection.output.has_unsent() {
        return Ok(());
    }
    let given = connection.session.output_bytes + (connection.output.len() + staged.len()) as u64;
    after.heads.insert(client.id, (*first, given));
    let is_in_order = |(entry, bytes): &(u64, u64)| entry < first || entry == first && given == *bytes;
    ensure(
        before.heads.get(&client.id).is_none_or(is_in_order),
        "no reply or message overtakes the reply to an earlier request",
    )
}

/// Checks that the next reply to a client of the proxy, or on a link, is not a redirection.
fn check_output(engine: &Engine, Client { session, output, .. }: &Client) -> Checked {
    let Some(command) = session.last_command.map(|id| engine.table.row(id).command) else { return Ok(()) };
    let mut next = [IoSlice::new(&[])];
    // A script can return any error, and WAIT is about the server that it has reached.
    if command.flags.has(Flag::NoMandatoryKeys)
        || command.key_specs.is_empty()
        || output.slices(&mut next) == 0
    {
        return Ok(());
    }
    let has_failed =
        [&b"-MOVED "[..], b"-ASK ", b"-UNBLOCKED force"].iter().any(|code| next[0].starts_with(code));
    ensure(!has_failed, "a request whose keys are elsewhere is sent there, and gets no error")
}
