//! Late replies. A request may wait for the work ahead of it, for links and for disks, but for nothing else.
//!
//! So the checker takes the time for which a request has waited, and subtracts all time in which any node was computing.
//! The rest must fit into an allowance for the links and the disks. That needs no estimate of a node's capacity: an
//! overloaded node is never idle, so its replies are slow but not late.
//!
//! A site at its `site-log-max-size` also makes writes wait for other sites. A reply that only this explains is excused.
//!
//! The same bound tells by when the request of a client that has closed must have run, if it runs at all.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

use squall_analysis::outage::waits_for_elements;
use squall_clock::{Mono, Nanos};
use squall_commands::proxy;
use squall_scenario_format::file::Scenario;
use squall_sim::{Action, Latency, OpId, Operation, Outcome, Workload, WorkloadKind};

use super::Liveness;
use super::calm::{Disturbances, delays_in_transit};
use super::commands::may_block;
use super::periods::Periods;
use crate::measures::basis::Basis;
use crate::measures::subject::appends_at_proxy;
use crate::run::run_record::RunRecord;

pub(super) const CASES: &str = "operations";

/// The allowance for one tick of a server's timer, which is 100 ms at the default `hz`, and 20 ms for healthy disks,
/// whose sync takes half a millisecond.
const DISKS_AND_TIMERS: Nanos = Nanos::from_millis(120);
/// The one-way trips of the longest path. Connecting, logging in and the request itself take a round trip each. A
/// redirect or a proxy repeats these three, and replication adds two, which makes eight round trips.
const TRIPS_MAX: u64 = 16;
/// A client that looks for the primary connects to each node of its list and asks it, which takes two round trips.
const TRIPS_PER_NODE: u64 = 4;
/// The client then pauses for this time before it tries the next node.
const PAUSE_PER_NODE: Nanos = Nanos::from_millis(20);
/// The bytes of a request and its reply, apart from values.
const OVERHEAD_BYTES: u64 = 200;
/// A transaction of `list-append` reads up to four lists of some dozens of values.
const VALUES_PER_TRANSACTION: u64 = 128;
/// A value crosses up to three links: to a proxy, to the primary, and to a replica.
const TRANSFERS_MAX: f64 = 3.0;
/// Each window of a proxy takes a round trip to the primary, and in a group another one to its replicas.
const TRIPS_PER_WINDOW: u64 = 4;
/// A window may also wait for two syncs at the primary and two at a replica: the one under way, and its own.
const SYNCS_PER_WINDOW: Nanos = Nanos::from_millis(2);
/// A request across shards has four rounds and three commits, each of which is a round trip.
const TRIPS_ACROSS_SHARDS: u64 = 14;
/// Each of these commits may wait for as many syncs as a window.
const COMMITS_ACROSS_SHARDS: u64 = 3;

pub(super) fn judge(
    scenario: &Scenario,
    record: &RunRecord,
    disturbances: &Disturbances,
    found: &mut Liveness,
) {
    let groups = scenario.clients.iter().map(toml::Spanned::get_ref);
    let workloads = workloads_by_client(scenario);
    // A blocked command also holds up all requests behind it on its connection, for a time that depends on the data.
    let mut blocking_clients = BTreeSet::new();
    for group in groups.filter(|group| may_block(&group.work.preceded_by)) {
        blocking_clients.extend(group.machine_names());
        let name = &group.name;
        found
            .unjudged_clients
            .push(format!("late replies to the clients `{name}`, because their preceded_by may block"));
    }
    let busy = Periods::union(record.computing_periods().cloned());
    let write_waits = WriteWaits::of(scenario, record, &busy);
    let links = SlowestLink::of(scenario);
    let traffic = Traffic::of(record, &workloads);
    let turns_across_shards = links.turns_across_shards(scenario);
    let mut session_free_at = BTreeMap::new();
    let mut connections: BTreeMap<_, ConnectionUse> = BTreeMap::new();
    for operation in &record.history {
        let Some(workload) = workloads.get(&operation.client) else { continue };
        let dispatch = record.dispatches.get(&operation.id).copied().unwrap_or_default();
        let end = operation.completed.unwrap_or_else(|| awaited_until(record, workload, operation));
        // With `open`, an operation counts from a time at which its client may still have been busy.
        let free_at = session_free_at.insert((&operation.client, dispatch.session), end);
        let start = operation.invoked.max(free_at.unwrap_or_default());

        // A client learns only from its next request that a fault has broken a connection or replaced a node. So an
        // operation is judged only if all time since the previous use of its connection was calm. A client has one
        // connection to each node, or one for each session in a pool, and separate ones for `read_from`.
        let owner = if workload.pool { dispatch.session } else { 0 };
        let is_reader = !workload.read_from.is_empty() && operation.action == Action::Read;
        let connection = (&operation.client, owner, is_reader, &operation.node);
        let connection = connections.entry(connection).or_default();
        let tried_at = connection.add(start..end, operation.is_served());
        let ahead = connection.enqueue(start..end);
        // Each WAIT that is ahead on the connection may block it for as long as the client has asked for.
        let blocked = workload.wait.map_or(0, |wait| wait.within.0.0.saturating_mul(ahead));
        // A request meets held keys itself, or waits behind one that does on a link that its proxy shares.
        let meets_holds = workload.proxy || workload.kind == WorkloadKind::ListAppend;
        let held = if meets_holds { turns_across_shards } else { Nanos::ZERO };
        let queueing = links.wait_at_proxy(workload, ahead) + Nanos(blocked) + held;
        if disturbances.all.touches(tried_at..end) || blocking_clients.contains(&operation.client) {
            found.unjudged_replies += 1;
            continue;
        }

        let attempts = Nanos(links.allowance(workload, operation).0.saturating_mul(operation.sends.into()));
        let transfer = links.transfer_time(traffic.bytes_within(start..end));
        // In calm time a server has no reason to close a connection in place of a reply. That reply never comes, so it
        // counts as late however soon the connection ended.
        let is_dropped = operation.was_disconnected() && !is_at_drained_proxy(record, workload, operation);
        let is_explained_by = |waited: Nanos| {
            let bound = waited + attempts + queueing + transfer + dispatch.backed_off;
            end.since(start) <= bound && !is_dropped
        };
        if !is_explained_by(busy.time_within(start..end)) {
            // Backpressure lets reads go on, unless they are behind a write on their connection.
            let may_be_held = operation.action != Action::Read || workload.is_pipelined();
            if may_be_held && is_explained_by(write_waits.time_within(operation, start..end)) {
                found.held_writes += 1;
            } else {
                found.late_replies.push(operation.id);
            }
        } else if operation.has_timed_out() {
            // The client's timeout was shorter than the bound, so the reply might still have come in time.
            found.early_timeouts += 1;
        } else if operation.outcome == Outcome::Pending || operation.was_disconnected() {
            // The run ended before the reply was overdue, or a drained node owed none.
            found.unjudged_replies += 1;
        }
    }
    let unjudged = found.unjudged_replies + found.early_timeouts as u64;
    let reason = match found.early_timeouts {
        0 => "no operation that has a bound fell into a calm time",
        _ => "the clients gave up before any reply was overdue",
    };
    let judged = (record.history.len() as u64).saturating_sub(unjudged);
    found.bases.replies = Basis::new(CASES, judged, unjudged).in_doubt_if_empty(reason);
}

/// The appends that a client of the proxy gave up, and that took effect after one that it began later. The later one must
/// have begun when the abandoned request and the close had had their time to arrive, since no server can recall a
/// request that is on its way.
pub(super) fn overtaken_writes(scenario: &Scenario, record: &RunRecord) -> Vec<OpId> {
    let workloads = workloads_by_client(scenario);
    let delays = delays_in_transit(scenario, record);
    let busy = Periods::union(record.computing_periods().cloned());
    let links = SlowestLink::of(scenario);
    let traffic = Traffic::of(record, &workloads);
    let is_overtaken = |write: &Operation, by: &Operation| {
        let workload = workloads.get(&write.client).filter(|work| appends_at_proxy(work));
        let (Some(workload), Some(closed)) = (workload, write.completed) else { return false };
        let window = write.invoked..by.invoked;
        let is_abandoned = write.has_timed_out() && write.sends == 1;
        is_abandoned && closed < by.invoked && !delays.touches(window.clone()) && {
            let transfer = links.transfer_time(traffic.bytes_within(window.clone()));
            by.invoked.since(closed) > links.allowance(workload, write) + transfer + busy.time_within(window)
        }
    };
    let mut overtaken = Vec::new();
    for entries in record.final_data.iter().flat_map(|data| data.appended.values()) {
        let mut newest: Option<&Operation> = None;
        for write in entries.iter().filter_map(|number| record.operation(OpId(*number))) {
            match newest.filter(|newest| newest.id > write.id) {
                Some(newest) => overtaken.extend(is_overtaken(write, newest).then_some(write.id)),
                None => newest = Some(write),
            }
        }
    }
    overtaken
}

/// The workload of each client, by the name of its machine.
pub(super) fn workloads_by_client(scenario: &Scenario) -> BTreeMap<String, &Workload> {
    let groups = scenario.clients.iter().map(toml::Spanned::get_ref);
    groups.flat_map(|group| group.machine_names().map(|name| (name, &group.work))).collect()
}

/// Until when a client has waited for a reply that it never recorded. A subscriber ignores the reply to its last
/// publication as soon as it is told to stop, whereas the run goes on until the slowest client has stopped.
fn awaited_until(record: &RunRecord, workload: &Workload, operation: &Operation) -> Mono {
    if !workload.subscribers_publish {
        return record.stopped;
    }
    let own = record.subscriptions.iter().filter(|subscription| subscription.subscriber == operation.client);
    own.map(|subscription| subscription.until).fold(operation.invoked, Mono::max)
}

/// Whether the operation went to the `proxy-port` of a drained node, which closes each new connection after an error.
/// If the request arrives first, a reset takes the place of that error.
fn is_at_drained_proxy(record: &RunRecord, workload: &Workload, operation: &Operation) -> bool {
    if !workload.proxy {
        return false;
    }
    let last =
        record.samples.iter().rfind(|sample| sample.node == operation.node && sample.at <= operation.invoked);
    let managed = last.and_then(|sample| sample.state.managed.as_ref());
    managed.is_some_and(|managed| managed.is_drained)
}

/// The times in which a write may wait, which depend on the site that it is sent to.
struct WriteWaits<'a> {
    scenario: &'a Scenario,
    record: &'a RunRecord,
    busy: &'a Periods,
    by_site: BTreeMap<&'a str, Periods>,
}

impl<'a> WriteWaits<'a> {
    fn of(scenario: &'a Scenario, record: &'a RunRecord, busy: &'a Periods) -> WriteWaits<'a> {
        WriteWaits { scenario, record, busy, by_site: busy_or_holding_writes(scenario, record) }
    }

    /// For how long the write may have waited. An operation names only its last node, but a client that times out at one site
    /// goes on to another. So the time of each failed attempt counts at the site where it was spent.
    fn time_within(&self, operation: &Operation, during: Range<Mono>) -> Nanos {
        let last = self.at(&operation.node);
        let mut total = last.time_within(during);
        for attempt in self.record.failed_attempts.iter().filter(|attempt| attempt.operation == operation.id)
        {
            let counted = last.time_within(attempt.during.clone());
            let waited = self.at(&attempt.node).time_within(attempt.during.clone());
            total = Nanos((total + waited).0.saturating_sub(counted.0));
        }
        total
    }

    fn at(&self, node: &str) -> &Periods {
        self.scenario.site_of(node).and_then(|site| self.by_site.get(site)).unwrap_or(self.busy)
    }
}

/// For each site with backpressure, the times in which it held writes back or any node was computing. All nodes of the
/// site count, because a proxy may have forwarded the write.
fn busy_or_holding_writes<'a>(scenario: &'a Scenario, record: &RunRecord) -> BTreeMap<&'a str, Periods> {
    let mut by_site = BTreeMap::new();
    for site in &scenario.sites {
        let mut held =
            site.nodes.iter().filter_map(|node| record.backpressure.get(node)).flatten().peekable();
        if held.peek().is_some() {
            let busy = record.computing_periods();
            by_site.insert(site.name.as_str(), Periods::union(held.chain(busy).cloned()));
        }
    }
    by_site
}

/// When a client has last tried its connection to a node. Only a later disturbance can have left it broken.
#[derive(Default)]
struct ConnectionUse {
    tried_at: Mono,
    /// A failed operation counts only from its end, because those that began meanwhile share its broken connection.
    /// If it never counted, a client that is never served again would never be judged again.
    failure: Option<Range<Mono>>,
    /// The ends of the operations in progress, in the order in which they were sent.
    ends: VecDeque<Mono>,
}

impl ConnectionUse {
    /// Adds an operation to those in progress, and returns how many are ahead of it.
    fn enqueue(&mut self, operation: Range<Mono>) -> u64 {
        while self.ends.front().is_some_and(|end| *end <= operation.start) {
            self.ends.pop_front();
        }
        let ahead = self.ends.len() as u64;
        self.ends.push_back(operation.end);
        ahead
    }

    /// Adds an operation, and returns when the connection was last tried before it.
    fn add(&mut self, operation: Range<Mono>, is_served: bool) -> Mono {
        if let Some(failure) = self.failure.take_if(|failure| failure.end <= operation.start) {
            self.tried_at = self.tried_at.max(failure.start);
        }
        let tried_at = self.tried_at;
        if is_served {
            self.tried_at = operation.start;
        } else {
            self.failure.get_or_insert(operation);
        }
        tried_at
    }
}

/// The worst figures among the links that a reply can depend on. Those between sites are not among them.
struct SlowestLink {
    latency: Nanos,
    bytes_per_second: f64,
}

impl SlowestLink {
    fn of(scenario: &Scenario) -> SlowestLink {
        let routes = scenario.routes.iter().map(|route| {
            let mut link = scenario.links.clone();
            link.change(&route.get_ref().link);
            link
        });
        let mut slowest = SlowestLink { latency: Nanos::ZERO, bytes_per_second: f64::INFINITY };
        for link in routes.chain([scenario.links.clone()]) {
            let latency = high_latency(&link.latency);
            // A connection moves one window in each round trip.
            let by_window = link.window.0 as f64 * 1e9 / (2.0 * latency.0 as f64);
            let by_bandwidth = link.bandwidth.map_or(f64::INFINITY, |rate| rate.bytes_per_second as f64);
            slowest.latency = slowest.latency.max(latency);
            slowest.bytes_per_second = slowest.bytes_per_second.min(by_window).min(by_bandwidth);
        }
        slowest
    }

    /// How long one attempt of a small operation may take at idle nodes.
    fn allowance(&self, workload: &Workload, operation: &Operation) -> Nanos {
        // Every proxy serves any key, and a cluster client is redirected. Only other clients try one node after
        // another.
        let walks_its_list = !workload.proxy && workload.cluster != Some(true);
        let listed = workload.write_to.len().max(workload.read_from.len()) as u64;
        let other_nodes = if walks_its_list { listed.saturating_sub(1) } else { 0 };
        let travel = Nanos(self.latency.0.saturating_mul(TRIPS_MAX + TRIPS_PER_NODE * other_nodes));
        // The client itself asks the server to wait: for replicas with WAIT, and for an element with a blocking read.
        // It gives such a read half of its own timeout, so that an empty reply arrives before it gives up.
        let for_replicas = workload.wait.map_or(Nanos::ZERO, |wait| wait.within.0);
        let for_elements = Nanos(if waits_for_elements(operation) { workload.timeout.0.0 / 2 } else { 0 });
        DISKS_AND_TIMERS + travel + Nanos(PAUSE_PER_NODE.0 * other_nodes) + for_replicas + for_elements
    }

    /// How long a proxy may need for the full windows of requests that are ahead of an operation on its connection.
    fn wait_at_proxy(&self, workload: &Workload, operations_ahead: u64) -> Nanos {
        if !workload.proxy || !workload.is_pipelined() {
            return Nanos::ZERO;
        }
        let requests_each = 1 + u64::from(!workload.preceded_by.is_empty());
        let windows =
            operations_ahead.min(workload.in_flight.into()) * requests_each / proxy::WINDOW_MAX as u64;
        let per_window = Nanos(self.latency.0.saturating_mul(TRIPS_PER_WINDOW)) + SYNCS_PER_WINDOW;
        Nanos(per_window.0.saturating_mul(windows))
    }

    /// How long it takes until each client that spans the slots of a cluster has had one turn at the same keys. A request
    /// that waits for longer than that is starving, since the oldest one goes first.
    fn turns_across_shards(&self, scenario: &Scenario) -> Nanos {
        let groups = scenario.clients.iter().map(toml::Spanned::get_ref);
        let spanning = groups.filter(|group| scenario.cluster.is_some() && group.work.spans_slots());
        let clients: u64 = spanning.map(|group| u64::from(group.count)).sum();
        let turn =
            self.latency.0.saturating_mul(TRIPS_ACROSS_SHARDS) + COMMITS_ACROSS_SHARDS * SYNCS_PER_WINDOW.0;
        Nanos(turn.saturating_mul(clients))
    }

    /// How long the links need for `bytes` of all clients. In the worst case these all queue at the narrowest link,
    /// ahead of the judged operation, and do so again at each hop.
    fn transfer_time(&self, bytes: u64) -> Nanos {
        Nanos((TRANSFERS_MAX * bytes as f64 * 1e9 / self.bytes_per_second) as u64)
    }
}

/// A latency that the mean of several trips practically never exceeds.
fn high_latency(latency: &Latency) -> Nanos {
    match latency {
        Latency::Fixed(span) => span.0,
        Latency::Uniform(uniform) => uniform.max.0,
        // This is three standard deviations above the median, which one trip in 740 exceeds.
        Latency::LogNormal(tail) => Nanos((tail.median.0.0 as f64 * libm::exp(3.0 * tail.sigma)) as u64),
        Latency::Bursts(bursts) => high_latency(&bursts.usual).max(high_latency(&bursts.burst)),
    }
}

/// The bytes of all operations that had begun, and of all that had ended, by each time.
struct Traffic {
    begun: Vec<(Mono, u64)>,
    ended: Vec<(Mono, u64)>,
}

impl Traffic {
    fn of(record: &RunRecord, workloads: &BTreeMap<String, &Workload>) -> Traffic {
        let mut traffic = Traffic { begun: Vec::new(), ended: Vec::new() };
        for operation in &record.history {
            let Some(workload) = workloads.get(&operation.client) else { continue };
            let values = if workload.kind == WorkloadKind::ListAppend { VALUES_PER_TRANSACTION } else { 1 };
            let extra = record.dispatches.get(&operation.id).map_or(0, |dispatch| dispatch.extra_bytes);
            let bytes = (OVERHEAD_BYTES + values * workload.value.0 + extra) * u64::from(operation.sends);
            traffic.begun.push((operation.invoked, bytes));
            traffic.ended.push((operation.completed.unwrap_or(record.stopped), bytes));
        }
        for events in [&mut traffic.begun, &mut traffic.ended] {
            events.sort_unstable();
            let mut total = 0;
            for (_, bytes) in events {
                total += *bytes;
                *bytes = total;
            }
        }
        traffic
    }

    /// The bytes of the operations that were in progress at some time of `window`.
    fn bytes_within(&self, window: Range<Mono>) -> u64 {
        let total_before = |events: &[(Mono, u64)], at: Mono| {
            events[..events.partition_point(|(time, _)| *time < at)].last().map_or(0, |(_, total)| *total)
        };
        total_before(&self.begun, window.end).saturating_sub(total_before(&self.ended, window.start))
    }
}
