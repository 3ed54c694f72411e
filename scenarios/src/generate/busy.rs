//! Busy servers and impatient clients, for the swarms and for hunts of a user's set-up: a slow core, a heavy request, a
//! burst of requests that do not wait for replies, and the check of liveness.
//!
//! The scenario's own clients always stay below the capacity of the core, and the additional load ends. So every
//! expectation of the scenario still has to hold. The additional clients are copies of the scenario's own, which makes
//! its checkers judge their operations too.

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{Bound, ClientGroup, Scenario, Setting};
use squall_sim::random::{below, chance, seeded_rng};
use squall_sim::{Backoff, Size, Span, Workload, WorkloadKind};

use super::swarm::{expect_zero, family_of, pick, unspanned};

/// The share of the families whose servers are busy.
pub(super) const BUSY_SHARE: f64 = 0.3;
/// A stall of this module lasts at most this long.
const STALL_MAX_MS: u64 = 1_500;
/// How late a busy server may obey an order: after a stall, and after a burst that takes the slowest core a second. A
/// generator whose limits count on the time of an order leaves this much room for it.
pub(super) const HOLDUP_MAX_MS: u64 = STALL_MAX_MS + 1_500;
const LIVENESS: [&str; 5] =
    ["late-replies", "needless-elections", "metastable-failures", "hidden-outages", "false-alarms"];

/// The scenario's own clients take at most about this share of a core.
const UTILISATION_MAX: f64 = 0.25;
/// Generous estimates of the work at `cpu_speed = 1.0`. A request includes its replication.
const SECONDS_PER_REQUEST: f64 = 40e-6;
const SECONDS_PER_BYTE: f64 = 10e-9;
/// An empty loop of Lua makes so many iterations in a millisecond at `cpu_speed = 1.0`.
const ITERATIONS_PER_MS: f64 = 170_000.0;
/// The simulation really runs the loop, so a long stall is affordable only on a slow core.
const ITERATIONS_MAX: u64 = 6_000_000;

/// A burst has this share of the operations of the scenario's own clients, within the limits below. That bounds what it
/// adds to the cost of a seed.
const BURST_SHARE: f64 = 0.2;
const BURST_OPERATIONS: [f64; 2] = [32.0, 500.0];
/// When early bursts and heavy requests begin. An overload counts as metastable only if the set-up has carried its own
/// clients before, so these get some time alone.
const EARLY_MS: u64 = 300;
/// Clients with larger values are not copied. Their scenario has sized its links and buffers for them.
const COPIED_VALUE_BYTES_MAX: u64 = 2 << 10;

/// Adds the check of liveness to a swarm's scenario, and makes the servers of some families busy.
pub(super) fn add(seed: u64, scenario: &mut Scenario) {
    scenario.expectations.extend(LIVENESS.map(expect_zero).map(unspanned));
    let family = &mut seeded_rng(family_of(seed), "busy servers", 0);
    if !chance(family, BUSY_SHARE) {
        return;
    }
    let speed = sufficient_speed(scenario, *pick(family, &[0.02, 0.02, 0.1, 1.0]));
    scenario.cpu_speed = Some(speed);
    let variant = &mut seeded_rng(seed, "busy servers' course", 0);
    let burst = burst(variant, scenario).filter(|_| chance(family, 0.7));
    let heavy = heavy_request(variant, scenario, speed).filter(|_| chance(family, 0.6));
    if let Some(mut work) = burst {
        // A retry would repeat the elements of `list-append`.
        if work.pool && work.kind != WorkloadKind::ListAppend {
            work.retries = 2;
            let backoff = Backoff::new(Span::from_millis(20), Span::from_millis(200));
            work.backoff = chance(variant, 0.5).then_some(backoff);
        }
        // The order of other writes shows only in their replies, which a failover may rightly take back.
        if work.is_pipelined() && matches!(work.kind, WorkloadKind::Appends | WorkloadKind::Lists) {
            scenario.expectations.push(unspanned(expect_zero("reordered-requests")));
        }
        count_syncs_after_overflow(scenario, &work);
        add_client(scenario, "burst", work);
    }
    if let Some(work) = heavy {
        add_client(scenario, "heavy-request", work);
    }
}

/// Adds one full sync for each replica to the scenario's bound, if the burst is larger than a replica's output buffer.
/// Writes wait only for a replica that is catching up, so one that is in sync is disconnected at that limit.
fn count_syncs_after_overflow(scenario: &mut Scenario, burst: &Workload) {
    let (Some(from), Some(until)) = (burst.from, burst.until) else { return };
    let seconds = (until.0.as_millis() - from.0.as_millis()) as f64 / 1_000.0;
    let bytes = (burst.rate * seconds) as u64 * burst.value.0;
    if replica_buffer_limit(scenario).is_none_or(|limit| bytes <= limit) {
        return;
    }
    let replicas = scenario.nodes.len() as u64 - 1;
    for expectation in scenario.expectations.iter_mut().map(toml::Spanned::get_mut) {
        if let ("full-resyncs", Some(Bound::Count(most))) =
            (expectation.measure.as_str(), &mut expectation.at_most)
        {
            *most += replicas;
        }
    }
}

/// The hard limit of a replica's output buffer in bytes, if the scenario sets one.
fn replica_buffer_limit(scenario: &Scenario) -> Option<u64> {
    let Some(Setting::Text(limits)) = scenario.server.get("client-output-buffer-limit") else { return None };
    let hard_limit: Size = limits.strip_prefix("replica ")?.split(' ').next()?.parse().ok()?;
    (hard_limit.0 > 0).then_some(hard_limit.0)
}

/// The `wanted` speed, or a higher one if the scenario's own clients would keep such a core too busy.
pub(super) fn sufficient_speed(scenario: &Scenario, wanted: f64) -> f64 {
    let load_of = |group: &ClientGroup| {
        let seconds = SECONDS_PER_REQUEST + group.work.value.0 as f64 * SECONDS_PER_BYTE;
        f64::from(group.count) * group.work.rate * seconds
    };
    let needed = groups(scenario).map(load_of).sum::<f64>() / UTILISATION_MAX;
    // Two decimal places keep the printed scenario readable.
    wanted.max((needed * 100.0).ceil() / 100.0).min(1_000.0)
}

/// A script that keeps a core of this speed busy for about `stall_ms`, or for less if that would be expensive.
pub(super) fn stalling_script(stall_ms: u64, speed: f64) -> String {
    let iterations = (stall_ms as f64 * speed * ITERATIONS_PER_MS) as u64;
    format!("for i = 1, {} do end", iterations.min(ITERATIONS_MAX))
}

/// The work of a client that sends for a short time without waiting for replies. `None` if no workload allows that.
pub(super) fn burst(rng: &mut ChaCha8Rng, scenario: &Scenario) -> Option<Workload> {
    let mut work = copy_of_a_workload(rng, scenario)?;
    // The search for a linearization grows exponentially with the operations that overlap at one key.
    work.in_flight = if work.kind.is_append_only() { 32 } else { 4 };
    work.rate = *pick(rng, &[200.0, 2_000.0]);
    work.batch = 1;
    work.pool = false;
    match below(rng, 5) {
        0 => work.batch = work.in_flight,
        1 => work.pool = true,
        2 => {
            work.batch = work.in_flight;
            work.half_close = true;
        }
        // A steady stream over one connection.
        _ => {}
    }
    let own_rate: f64 = groups(scenario).map(|group| f64::from(group.count) * group.work.rate).sum();
    let own_operations = own_rate * scenario.fault_phase.duration.0.as_secs() as f64;
    let operations = (own_operations * BURST_SHARE).clamp(BURST_OPERATIONS[0], BURST_OPERATIONS[1]);
    let lasting_ms = (1_000.0 * operations / work.rate) as u64;
    limit_in_time(rng, scenario, &mut work, lasting_ms);
    Some(work)
}

/// The work of a client that sends one heavy request.
fn heavy_request(rng: &mut ChaCha8Rng, scenario: &Scenario, speed: f64) -> Option<Workload> {
    let mut work = copy_of_a_workload(rng, scenario)?;
    // The longer stalls outlast the usual `group-timeout` and the shortest `cluster-node-timeout`.
    let stall_ms = (*pick(rng, &[100, 600, STALL_MAX_MS])).min(longest_stall_ms(scenario));
    let command = *pick(rng, &["EVAL", "EVAL_RO"]);
    // The key takes the script to the node that serves the operation.
    work.preceded_by = [command, &stalling_script(stall_ms, speed), "1", "{key}"].map(str::to_owned).into();
    work.retries = 0;
    // At two operations a second, half a second has room for one.
    work.rate = 2.0;
    limit_in_time(rng, scenario, &mut work, 500);
    Some(work)
}

/// The longest stall under which the scenario's expectations are still promises of the server.
fn longest_stall_ms(scenario: &Scenario) -> u64 {
    // These limits, and the steps of procedures, leave only a small margin beside the scenario's own faults.
    let has_tight_times = scenario.has_procedures()
        || ["longest-outage", "lost-window", "promotions"]
            .into_iter()
            .any(|measure| scenario.expects(measure));
    // A replica that takes a write of its own differs from its primary on purpose, and has to break with it before the
    // next comparison of their data.
    let has_writable_replica = matches!(scenario.server.get("replica-read-only"), Some(Setting::Flag(false)));
    if has_tight_times || has_writable_replica {
        20
    } else if !scenario.sentinels.is_empty() {
        // A sentinel cannot tell a busy server from a dead one, and the most impatient ones wait for half a second.
        200
    } else {
        u64::MAX
    }
}

/// One of the scenario's workloads that write, and whose operations do not depend on each other.
fn copy_of_a_workload(rng: &mut ChaCha8Rng, scenario: &Scenario) -> Option<Workload> {
    // The key of a client that has stopped would be evicted, which looks like lost writes.
    if scenario.server.contains_key("maxmemory") {
        return None;
    }
    let mut works: Vec<Workload> = groups(scenario).map(|group| group.work.clone()).collect();
    // A query depends on its client's earlier writes, so appends at the same nodes take its place.
    for work in works.iter_mut().filter(|work| work.kind == WorkloadKind::Queries) {
        work.kind = WorkloadKind::Appends;
    }
    // A client of a channel also subscribes, and would miss the messages after its end.
    works.retain(|work| {
        work.can_overlap()
            && !work.kind.is_pubsub()
            && work.reads < 1.0
            && work.value.0 <= COPIED_VALUE_BYTES_MAX
    });
    (!works.is_empty()).then(|| pick(rng, &works).clone())
}

/// Half of the clients work early, where liveness is judged because hardly any fault has happened yet. The others
/// may meet the faults.
fn limit_in_time(rng: &mut ChaCha8Rng, scenario: &Scenario, work: &mut Workload, lasting_ms: u64) {
    let latest_ms = scenario.fault_phase.duration.0.as_millis().saturating_sub(lasting_ms);
    let from_ms = if chance(rng, 0.5) { EARLY_MS.min(latest_ms) } else { below(rng, latest_ms + 1) };
    // A database may not exist before its own client begins.
    let database_ms = work.from.filter(|_| work.database != 0).map_or(0, |from| from.0.as_millis());
    let from_ms = from_ms.max(database_ms);
    work.from = Some(Span::from_millis(from_ms));
    work.until = Some(Span::from_millis(from_ms + lasting_ms));
}

/// Adds one client, unless a user's file has already given its name to something else.
pub(super) fn add_client(scenario: &mut Scenario, name: &str, work: Workload) {
    let is_taken = scenario.machine_names().iter().any(|machine| machine.starts_with(name));
    if !is_taken && scenario.zone(name).is_none() {
        scenario.clients.push(unspanned(ClientGroup { name: name.to_owned(), count: 1, work }));
    }
}

fn groups(scenario: &Scenario) -> impl Iterator<Item = &ClientGroup> {
    scenario.clients.iter().map(toml::Spanned::get_ref)
}
