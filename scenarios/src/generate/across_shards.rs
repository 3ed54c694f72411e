//! Requests across shards, for `cluster-group-swarm` and `proxy-swarm`.
//!
//! Some seeds only get a few such clients beside their own. Others are all about them: many clients contend for a few
//! keys, and `[[aim]]` lets one *episode* after the other begin at a moment of the protocol. An episode stands for a kind
//! of danger, and draws its moment, its victims and its times.

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::aims::{Aim, AimedMove, Moment, Party};
use squall_scenario_format::file::{ClientGroup, ClusterFormation, ClusterSpec, Scenario, Setting};
use squall_sim::random::{below, chance, seeded_rng};
use squall_sim::{
    Arrivals, BusMessage, Fault, FaultKind, FaultStep, Latency, LinkChange, Size, Span, Workload,
    WorkloadKind,
};

use super::cluster_swarm::{configuration, random_faults, scenario_of};
use super::faults::steps::{crash, partition, power_loss, slow_sync, step};
use super::features::{exhaust_memory, moving_slots};
use super::swarm::{expect_zero, family_of, links, local_links, pick, unspanned};
use super::templates::ClusterDraft;

/// The names of the clients of this module begin with this.
const CLIENT_PREFIX: &str = "span-";
/// Nothing goes wrong for so long. A request that starves without any fault then counts as a late reply.
const CALM_MS: u64 = 1_500;
/// An episode begins this often. A group has usually recovered from the one before by then.
const EPISODE_MS: u64 = 2_000;
const MOMENTS: [Moment; 12] = [
    Moment::HoldRound,
    Moment::PrepareRound,
    Moment::DecideRound,
    Moment::FinishRound,
    Moment::Held,
    Moment::Broken,
    Moment::Read,
    Moment::Stored,
    Moment::Decided,
    Moment::Finished,
    Moment::Dropped,
    Moment::Forgotten,
];
/// After these moments a part is stored, and has not run yet.
const IN_DOUBT: [Moment; 4] = [Moment::Stored, Moment::PrepareRound, Moment::Decided, Moment::DecideRound];

type Episode = fn(&mut ChaCha8Rng) -> Aim;

/// The scenario of a seed that is all about requests across shards, if its family is among this `share`.
pub(super) fn draw(seed: u64, has_groups: bool, share: f64) -> Option<Scenario> {
    let family = &mut seeded_rng(family_of(seed), "requests across shards", 0);
    if !chance(family, share) {
        return None;
    }
    let spec = ClusterSpec {
        // An election among asynchronous shards needs a majority of the primaries.
        primaries: if has_groups { *pick(family, &[2, 3, 3]) } else { 3 },
        replicas: if has_groups { 2 } else { 1 },
        spares: 0,
        formed: ClusterFormation::FromFiles,
        groups: has_groups,
    };
    let mut server = configuration(family);
    server.remove("min-replicas-to-write");
    if has_groups {
        server.insert("appendfsync".to_owned(), Setting::Text("always".to_owned()));
    }
    if chance(family, 0.3) {
        // The proxy then gives up before its clients do, and has to be right that the request has not run.
        server.insert("proxy-timeout".to_owned(), Setting::Number(*pick(family, &[300, 700])));
    }
    if chance(family, 0.3) {
        server.insert("proxy-split-transactions".to_owned(), Setting::Flag(true));
    }
    let has_backups = has_groups && chance(family, 0.25);
    // While one of many transactions is slow, the others queue up and hold all keys. Ordinary requests then get no
    // chance to fall between its rounds, so some seeds have few transactions, many such requests, and mostly stalls.
    let is_sparse = chance(family, 0.25);
    let mut clients = contending_clients(family, spec, has_backups, is_sparse);

    let variant = &mut seeded_rng(seed, "requests across shards' course", 0);
    // Without faults and on quick links, the bound of a reply is tight enough to show two requests that wait for each other.
    let is_calm = chance(&mut seeded_rng(seed, "calm requests across shards", 0), 0.12);
    let count = if is_calm { 0 } else { 4 + below(variant, 3) };
    let lasting = Span::from_millis(CALM_MS + count.max(1) * EPISODE_MS);
    if is_calm {
        // Two requests have to begin within one latency of each other for that.
        clients.iter_mut().for_each(|group| group.work.rate *= 5.0);
    }
    // A group relies on clocks that are right to one per cent, and a cluster finds its nodes by their addresses.
    let without = [FaultKind::ClockDrift, FaultKind::ChangeAddress];
    let mut faults = random_faults(variant, seed, spec, lasting, &without, 0.0);
    if is_calm || !chance(variant, 0.2) {
        faults.clear();
    }
    let draft = ClusterDraft {
        spec,
        server,
        links: if is_calm { local_links() } else { links(family) },
        clients,
        lasting,
        faults,
        operator: Vec::new(),
        without: Vec::new(),
        expectations: Vec::new(),
    };
    let mut scenario = scenario_of(seed, draft);
    // The check of a backup supposes that no slot moves meanwhile.
    let last: Episode = if has_backups { backup_in_doubt } else { move_in_doubt };
    let episodes = [
        any_fault,
        any_fault,
        doomed_primary,
        doomed_primary,
        doomed_primary,
        orphan,
        orphan,
        cut_stream,
        lost_reply,
        stale_views,
        stall,
        last,
        last,
    ];
    for number in 0..count {
        let episode = if is_sparse && chance(variant, 0.75) { stall } else { *pick(variant, &episodes) };
        let mut aim = episode(variant);
        aim.at = Span::from_millis(CALM_MS + number * EPISODE_MS);
        scenario.aims.push(unspanned(aim));
    }
    // During a long partition, the order that sets the limit may time out, and still arrive after the one that lifts it.
    if !has_backups && !is_calm && scenario.faults.is_empty() && chance(variant, 0.3) {
        exhaust_memory(seed, &mut scenario);
    }
    if has_groups {
        expect_serializability(&mut scenario);
        let zeros = ["lost-writes", "missing-deliveries", "repeated-deliveries"];
        scenario.expectations.extend(zeros.map(expect_zero).map(unspanned));
    }
    Some(scenario)
}

/// Adds a few clients with requests across shards to most clusters, beside the scenario's own clients and faults. A second
/// call changes nothing.
pub(super) fn add_clients(seed: u64, scenario: &mut Scenario) {
    let rng = &mut seeded_rng(family_of(seed), "clients across shards", 0);
    let (Some(spec), Some(model)) = (scenario.cluster, scenario.clients.first()) else { return };
    // An evicted list looks like lost appends. A limit of the outage was made for clients that need one shard at a time.
    let is_unfit = scenario.server.contains_key("maxmemory")
        || ["longest-outage", "longest-write-outage"].iter().any(|measure| scenario.expects(measure));
    if is_unfit || scenario.clients.iter().any(|group| is_own(group.get_ref())) || !chance(rng, 0.85) {
        return;
    }
    let model = &model.get_ref().work;
    let lists = Workload {
        rate: 6.0,
        write_to: model.write_to.clone(),
        cluster: model.cluster,
        ..spanning(WorkloadKind::ListAppend, u64::from(spec.primaries), model.timeout.0.as_millis())
    };
    let mut groups = vec![group("t", 2, lists.clone())];
    if let Some(slots) = moving_slots(scenario) {
        groups.push(group("m", 1, Workload { slots: Some(slots), ..lists.clone() }));
    }
    // A set-up that may lose writes may also tear a transaction.
    if spec.groups && scenario.expects("lost-writes") {
        groups.push(group("l", 1, Workload { kind: WorkloadKind::Transfers, across_shards: false, ..lists }));
        expect_serializability(scenario);
    }
    scenario.clients.extend(groups.into_iter().map(unspanned));
}

fn is_own(group: &ClientGroup) -> bool {
    group.name.starts_with(CLIENT_PREFIX)
}

fn expect_serializability(scenario: &mut Scenario) {
    scenario
        .expectations
        .extend(["dependency-cycles", "transaction-anomalies"].map(expect_zero).map(unspanned));
}

/// Clients of every kind that meets a held key. There is a key in each shard, and sometimes a further one, so that a
/// part may have several slots.
fn contending_clients(
    rng: &mut ChaCha8Rng,
    spec: ClusterSpec,
    has_backups: bool,
    is_sparse: bool,
) -> Vec<ClientGroup> {
    let keys = u64::from(spec.primaries) + below(rng, 2);
    let lists =
        Workload { rate: 12.0, ..spanning(WorkloadKind::ListAppend, keys, *pick(rng, &[1_000, 2_500])) };
    // Cluster clients reach the same lists without any proxy.
    let direct =
        Workload { proxy: false, across_shards: false, timeout: Span::from_millis(300), ..lists.clone() };
    if is_sparse {
        // The requests of a batch have one key each.
        let ordinary = Workload { rate: 25.0, reads: 0.5, in_flight: 2, batch: 2, ..lists.clone() };
        return vec![group("t", 2, lists), group("o", 5, ordinary), group("d", 1, direct)];
    }
    let mut groups = vec![
        group("t", 4, lists.clone()),
        // These give up soon, so they go on looking at other keys while one is held.
        group("h", 3, Workload { reads: 0.6, timeout: Span::from_millis(120), ..lists.clone() }),
        group("d", 2, direct),
    ];
    if chance(rng, 0.5) {
        groups.push(group("p", 1, Workload { rate: 24.0, in_flight: 12, batch: 12, ..lists.clone() }));
    }
    let other = |kind| Workload { kind, rate: 6.0, ..lists.clone() };
    // A failover of an asynchronous shard may tear a transfer.
    if spec.groups && chance(rng, 0.6) {
        groups.push(group("l", 2, Workload { across_shards: false, ..other(WorkloadKind::Transfers) }));
    }
    if chance(rng, 0.3) {
        groups.push(group("q", 3, Workload { keys: 1, reads: 0.55, ..other(WorkloadKind::Queues) }));
    }
    // The check of a backup supposes that no key expires.
    if !has_backups && chance(rng, 0.4) {
        groups.push(group("x", 2, other(WorkloadKind::CrossSlotTransactions)));
    }
    groups
}

fn spanning(kind: WorkloadKind, keys: u64, timeout_ms: u64) -> Workload {
    Workload {
        proxy: true,
        across_shards: true,
        keys,
        reads: 0.35,
        // Regular clients would keep their distance from each other, and never contend.
        arrivals: Arrivals::Random,
        ..Workload::on_nodes(kind, Vec::new(), timeout_ms)
    }
}

fn group(name: &str, count: u32, work: Workload) -> ClientGroup {
    ClientGroup { name: format!("{CLIENT_PREFIX}{name}"), count, work }
}

/// One or two faults of any kind, for anybody, after any moment.
fn any_fault(rng: &mut ChaCha8Rng) -> Aim {
    let after = *pick(rng, &MOMENTS);
    let mut parties = vec![Party::Proxy, Party::Home, Party::Participant];
    // Few attempts that only read, or whose hold is broken, have a home by then.
    let has_home = !matches!(after, Moment::Read | Moment::Broken);
    parties.retain(|party| after.can_know(*party) && (has_home || *party != Party::Home));
    let faults = (0..1 + below(rng, 2)).map(|_| {
        let victim = *pick(rng, &parties);
        let other = *pick(rng, &parties);
        let others = if other == victim { vec!["*".to_owned()] } else { names(other) };
        let fault = match below(rng, 8) {
            0..4 => outage(rng, victim),
            4 => partition(&names(victim), &others),
            5 => Fault::Cut { from: names(victim), to: others },
            6 => Fault::Reset { from: names(victim), to: others },
            _ => slow_link(rng, names(victim), others),
        };
        soon(rng, fault)
    });
    aim(after, faults.collect())
}

/// A primary goes on taking steps that its replicas never get, while all other nodes still hear it. Whatever it tells
/// them before the commit is taken back by its successor.
fn doomed_primary(rng: &mut ChaCha8Rng) -> Aim {
    use Moment::{DecideRound, Decided, Finished, HoldRound, PrepareRound, Stored};
    let (victim, replicas, after) = match chance(rng, 0.5) {
        true => (Party::Home, Party::ReplicasOfHome, *pick(rng, &[Stored, PrepareRound, Decided])),
        false => (
            Party::Participant,
            Party::ReplicasOfParticipant,
            *pick(rng, &[HoldRound, Stored, Decided, DecideRound, Finished]),
        ),
    };
    let mut faults = vec![step(0, 1_200 + below(rng, 700), partition(&names(victim), &names(replicas)))];
    if chance(rng, 0.5) {
        // The stored parts then ask the home while it is doomed.
        faults.push(step(2 + below(rng, 20), 500, loss_of_proxy(rng)));
    }
    if chance(rng, 0.3) {
        faults.push(step(20 + below(rng, 300), 800, outage(rng, victim)));
    }
    aim(after, faults)
}

/// A primary's stream trickles to its replicas in pieces that are smaller than one transaction, until the primary is gone.
/// Its successor may then have any beginning of what it has written in one step.
fn cut_stream(rng: &mut ChaCha8Rng) -> Aim {
    let (victim, replicas, after) = match chance(rng, 0.7) {
        true => (Party::Home, Party::ReplicasOfHome, Moment::Stored),
        false => (Party::Participant, Party::ReplicasOfParticipant, Moment::Decided),
    };
    let latency = Some(Latency::Fixed(Span::from_millis(10)));
    let change = LinkChange { latency, window: Some(Size(64)), ..LinkChange::default() };
    let trickle = Fault::Link { from: names(victim), to: names(replicas), change };
    // The step needs a few round trips.
    aim(after, vec![step(0, 300, trickle), step(5 + below(rng, 40), 1_200, power_loss(victim.name()))])
}

/// A stored part loses its proxy and asks the home, while the proxy's next round is slow on its way there.
fn orphan(rng: &mut ChaCha8Rng) -> Aim {
    let late = *pick(rng, &[Party::Home, Party::Home, Party::Participant]);
    let mut faults = vec![
        step(0, 600, slow_link(rng, names(Party::Proxy), names(late))),
        step(below(rng, 12), 500, loss_of_proxy(rng)),
    ];
    if chance(rng, 0.3) {
        // The answer to its question comes late too, and may meet the request's next attempt.
        faults.push(step(0, 600, slow_link(rng, names(Party::Home), names(Party::Participant))));
    }
    if chance(rng, 0.3) {
        let victim = *pick(rng, &[Party::Home, Party::Participant]);
        faults.push(step(5 + below(rng, 30), 1_200, outage(rng, victim)));
    }
    aim(*pick(rng, &[Moment::Stored, Moment::Stored, Moment::PrepareRound, Moment::Decided]), faults)
}

/// The home decides, and the proxy loses the link on which that reply is still on its way.
fn lost_reply(rng: &mut ChaCha8Rng) -> Aim {
    let delay = slow_link(rng, names(Party::Home), names(Party::Proxy));
    let reset = Fault::Reset { from: names(Party::Proxy), to: names(Party::Home) };
    aim(Moment::Stored, vec![step(0, 300, delay), step(10 + below(rng, 10), 1, reset)])
}

/// The home is deposed, and neither it nor the participant hears of its successor. Then the participant's stored parts
/// lose their proxies again and again, and ask the wrong node.
fn stale_views(rng: &mut ChaCha8Rng) -> Aim {
    const LASTING_MS: u64 = 2_500;
    let (home, successors, participant) =
        (names(Party::Home), names(Party::ReplicasOfHome), names(Party::Participant));
    let dropping = |from, to, messages: &[BusMessage]| {
        step(0, LASTING_MS, Fault::Bus { from, to, messages: messages.to_vec(), delay: None, garbled: false })
    };
    let proxies = [names(Party::Proxy), successors.clone()].concat();
    let mut faults = vec![
        step(0, LASTING_MS, partition(&home, &successors)),
        dropping(successors, participant.clone(), &[BusMessage::Ping, BusMessage::Pong]),
        dropping(vec!["*".to_owned()], [home, participant.clone()].concat(), &[BusMessage::Update]),
        step(0, LASTING_MS, slow_link(rng, participant.clone(), proxies.clone())),
    ];
    let resets = (1_000..LASTING_MS).step_by(200 + below(rng, 300) as usize);
    faults.extend(
        resets.map(|at| step(at, 1, Fault::Reset { from: proxies.clone(), to: participant.clone() })),
    );
    aim(Moment::Stored, faults)
}

/// Holds and parts last long enough for other requests to meet them, without anybody being given up.
fn stall(rng: &mut ChaCha8Rng) -> Aim {
    let after = *pick(rng, &[Moment::HoldRound, Moment::Read, Moment::Stored, Moment::Decided]);
    let faults = (0..1 + below(rng, 2)).map(|_| {
        let fault = match below(rng, 5) {
            0 => slow_sync(Party::Participant.name(), 30 + below(rng, 100)),
            1 => slow_link(rng, names(Party::Proxy), vec!["*".to_owned()]),
            2 | 3 if IN_DOUBT.contains(&after) => slow_link(rng, names(Party::Proxy), names(Party::Home)),
            _ => slow_link(rng, names(Party::Proxy), names(Party::Participant)),
        };
        step(0, 500 + below(rng, 1_200), fault)
    });
    aim(after, faults.collect())
}

/// Slots are told to move while a part or a decision names them.
fn move_in_doubt(rng: &mut ChaCha8Rng) -> Aim {
    let from = pick(rng, &[Party::Home, Party::Participant]).name().to_owned();
    Aim { moves: vec![AimedMove { at: Span::from_millis(below(rng, 10)), from }], ..kept_in_doubt(rng) }
}

/// A backup begins while some shards have run a transaction, and others have only stored it.
fn backup_in_doubt(rng: &mut ChaCha8Rng) -> Aim {
    Aim { backup: Some(Span::from_millis(below(rng, 10))), ..kept_in_doubt(rng) }
}

/// Keeps a part stored for longer than a move or a backup needs to reach its decisive step.
fn kept_in_doubt(rng: &mut ChaCha8Rng) -> Aim {
    let lasting_ms = 300 + below(rng, 1_200);
    let participant = names(Party::Participant);
    let fault = match below(rng, 4) {
        0 => Fault::Pause { node: Party::Proxy.name().to_owned() },
        1 => Fault::Cut { from: names(Party::Proxy), to: participant },
        2 => partition(&participant, &[names(Party::Proxy), names(Party::Home)].concat()),
        _ => outage(rng, Party::Participant),
    };
    aim(*pick(rng, &IN_DOUBT), vec![step(0, lasting_ms, fault)])
}

/// Takes a machine away from all others.
fn outage(rng: &mut ChaCha8Rng, victim: Party) -> Fault {
    match below(rng, 4) {
        0 => crash(victim.name()),
        1 => power_loss(victim.name()),
        2 => Fault::Pause { node: victim.name().to_owned() },
        _ => Fault::Isolate { nodes: names(victim) },
    }
}

/// Ends the link from the proxy to the participant, alone or with the proxy's process.
fn loss_of_proxy(rng: &mut ChaCha8Rng) -> Fault {
    match chance(rng, 0.75) {
        true => Fault::Reset { from: names(Party::Proxy), to: names(Party::Participant) },
        false => crash(Party::Proxy.name()),
    }
}

/// A delay below the `group-timeout`, so that the link does not count as silent.
fn slow_link(rng: &mut ChaCha8Rng, from: Vec<String>, to: Vec<String>) -> Fault {
    let latency = Some(Latency::Fixed(Span::from_millis(*pick(rng, &[20, 60, 150]))));
    Fault::Link { from, to, change: LinkChange { latency, ..LinkChange::default() } }
}

/// The fault at once, or within the next round or two.
fn soon(rng: &mut ChaCha8Rng, fault: Fault) -> FaultStep {
    let at = Span::from_micros(if chance(rng, 0.6) { 0 } else { below(rng, 3_000) });
    FaultStep { at, lasting: Some(Span::from_millis(*pick(rng, &[50, 300, 1_000, 1_800]))), fault }
}

fn aim(after: Moment, faults: Vec<FaultStep>) -> Aim {
    Aim { at: Span::default(), after, faults, moves: Vec::new(), backup: None }
}

fn names(party: Party) -> Vec<String> {
    vec![party.name().to_owned()]
}
