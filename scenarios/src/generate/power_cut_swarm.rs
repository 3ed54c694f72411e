//! Generates a cluster from each seed in which slots or copies move, and cuts the power of all its nodes during the move
//! or just after it. Keys are as durable at their new owner as at the old one, so the cut may take no write that is older
//! than the cluster's persistence allows.
//!
//! Writers begin long before the move, and each appends to one key. A key that is lost as a whole therefore loses writes
//! that are far too old.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::clients::slots_of_shard;
use squall_scenario_format::file::{
    ClientGroup, ClusterFormation, ClusterSpec, OperatorStep, Order, Scenario, Setting,
};
use squall_sim::random::{below, chance, seeded_rng};
use squall_sim::{FaultStep, Size, Span, Workload, WorkloadKind};

use super::busy;
use super::cluster_swarm::scenario_of;
use super::correlated::lost_window_limit;
use super::faults::steps::{crash, order_at, power_loss, send, send_once, step};
use super::loss_age::{EVERY_SECOND_MS, oldest_lost_write};
use super::swarm::{expect_zero, family_of, links, pick};
use super::templates::ClusterDraft;

/// When the operator saves, where nothing else does.
const SAVED_MS: u64 = 5_000;
/// When the move begins. The saves have had a second to finish.
const MOVED_MS: u64 = 6_000;
/// How many of the first slots of the first shard an operator moves. Some writers have their keys there.
const MOVED_SLOTS: u16 = 4;
/// The primary to which an operator moves them.
const NEW_OWNER: &str = "a2";
/// A primary that is off for so long is replaced by a replica, which then has to have the moved keys on its own disk.
const REPLACED_AFTER_MS: u64 = 6_000;

/// How the nodes keep their data.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Persistence {
    /// Redis's default save points, which no run lasts long enough to reach, and a SAVE.
    RareSnapshots,
    /// No save points, and a SAVE.
    ManualSnapshots,
    FrequentSnapshots,
    /// The append-only file, with this `appendfsync`.
    Log(&'static str),
}

impl Persistence {
    /// Where nothing is synced by itself, the operator gives every node a moment that it must not fall behind.
    fn saving_command(self) -> Option<&'static str> {
        match self {
            Persistence::RareSnapshots | Persistence::ManualSnapshots => Some("SAVE"),
            Persistence::Log("no") => Some("BGREWRITEAOF"),
            Persistence::FrequentSnapshots | Persistence::Log(_) => None,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Move {
    Atomic,
    KeyByKey,
    /// All nodes of a shard leave a cluster that runs itself, and the others take its slots.
    DrainShard,
    /// The same in a cluster that has been given further nodes, so that slots and copies move at once.
    DrainWithSpares,
    /// All nodes of a shard leave, and new nodes take their places. These have not saved the shard's data yet.
    ReplaceShard,
}

impl Move {
    /// Whether the cluster's manager makes it, and not an operator.
    fn is_managed(self) -> bool {
        !matches!(self, Move::Atomic | Move::KeyByKey)
    }
}

/// What the seeds of a family have in common.
struct Shape {
    persistence: Persistence,
    how: Move,
    spec: ClusterSpec,
}

/// Generates the scenario of a seed.
pub fn draw(seed: u64) -> Scenario {
    use Persistence::{FrequentSnapshots, Log, ManualSnapshots, RareSnapshots};
    let family = &mut seeded_rng(family_of(seed), "power cut swarm shape", 0);
    let Shape { persistence, how, spec } = shape(family);
    let ClusterSpec { replicas, groups, .. } = spec;
    let has_new_nodes = how == Move::ReplaceShard;
    let is_managed = how.is_managed();
    let mut links = links(family);
    // The simulated bus delivers whole messages only, and a report of many slots may be long.
    links.window = links.window.max(Size(64 << 10));
    if persistence.saving_command().is_some() {
        // A lost segment could delay the operator's order until after the cut, and the limit counts on it.
        links.loss = 0.0;
    }
    // A cluster that founds itself is ready later, and the times count from the start of its processes. Its groups
    // listen before they are founded.
    let delay = if spec.formed == ClusterFormation::ByItself { 4_000 + 1_500 * u64::from(groups) } else { 0 };

    // The limit also counts on saves that a busy server obeys late.
    let moved_at =
        delay + MOVED_MS + if persistence.saving_command().is_some() { busy::HOLDUP_MAX_MS } else { 0 };

    let course = &mut seeded_rng(seed, "power cut swarm course", 0);
    let spares = (1..=spec.spares).map(|number| format!("x{number}"));
    let nodes: Vec<String> = spec.member_names().into_iter().chain(spares).collect();
    let new_count = if has_new_nodes { usize::from(spec.spares) } else { 0 };
    let (old_nodes, new_nodes) = nodes.split_at(nodes.len() - new_count);
    let save = |node: &String| Some(send(delay + SAVED_MS, node, &[persistence.saving_command()?]));
    let mut operator: Vec<OperatorStep> = old_nodes.iter().filter_map(save).collect();
    operator.extend(orders(course, how, spec, moved_at));
    // An operator's move takes milliseconds, and a drain seconds. Either may be long over.
    let windows: &[u64] = if is_managed { &[500, 2_000, 6_000] } else { &[15, 60, 250, 1_500] };
    let within = *pick(course, windows);
    // New nodes start just after the old ones have been told to leave.
    let arrival = moved_at + 100;
    if persistence == Persistence::ManualSnapshots {
        // A node that has neither save points nor a snapshot is configured to keep nothing.
        operator.extend(new_nodes.iter().map(|node| send(arrival + 1, node, &["SAVE"])));
    }
    // New nodes get 50 ms to start and to save before the power can fail.
    let cut = if has_new_nodes { arrival + 50 } else { moved_at } + below(course, within);
    let is_owner_replaced = replicas > 0 && chance(course, 0.3);
    let mut faults = if is_owner_replaced {
        power_cut_with_a_late_owner(course, cut, &nodes)
    } else {
        power_cuts(course, cut, &nodes, !has_new_nodes)
    };
    faults.extend(new_nodes.iter().map(|node| step(0, arrival, crash(node))));
    let last_cut = faults.iter().map(|step| step.at.0.as_millis()).max().unwrap_or(cut);
    let lasting = last_cut + if is_owner_replaced { REPLACED_AFTER_MS } else { 2_000 };
    let limit_ms = match persistence {
        // All writes since the operator's save may be lost. The margin of 100 ms is for those that had not reached a
        // replica yet when that replica saved.
        RareSnapshots | ManualSnapshots | Log("no") => cut - delay - SAVED_MS + 100,
        FrequentSnapshots | Log("everysec") => EVERY_SECOND_MS,
        // With `appendfsync always` a primary loses nothing, but a replica may be elected that lacks its last writes.
        // Half a second covers a lag of one retransmission.
        Log(_) => 500,
    };
    let mut expectations = vec![oldest_lost_write(limit_ms)];
    expectations.extend((groups && persistence == Log("always")).then(|| expect_zero("lost-writes")));
    if has_new_nodes {
        // The absence of the new nodes is a fault, and a write during a fault has no age. But there is only one cut, so
        // all lost writes have to lie just before it.
        expectations.push(lost_window_limit(&format!("{limit_ms}ms")));
    }
    faults.sort_by_key(|step| step.at);
    let draft = ClusterDraft {
        spec,
        server: server(family, persistence, is_managed.then_some(replicas)),
        links,
        clients: writers(spec),
        lasting: Span::from_millis(lasting),
        faults,
        operator,
        without: Vec::new(),
        expectations,
    };
    let mut scenario = scenario_of(seed, draft);
    scenario.recovery.within = Span::from_secs(60);
    scenario
}

fn shape(family: &mut ChaCha8Rng) -> Shape {
    use Persistence::{FrequentSnapshots, Log, ManualSnapshots, RareSnapshots};
    let persistence = *pick(
        family,
        &[
            RareSnapshots,
            RareSnapshots,
            ManualSnapshots,
            FrequentSnapshots,
            Log("everysec"),
            Log("no"),
            Log("always"),
        ],
    );
    let moves = [
        Move::Atomic,
        Move::Atomic,
        Move::KeyByKey,
        Move::KeyByKey,
        Move::DrainShard,
        Move::DrainWithSpares,
        Move::ReplaceShard,
    ];
    let how = *pick(family, &moves);
    let has_new_nodes = how == Move::ReplaceShard;
    let groups = chance(family, 0.25) && !has_new_nodes;
    // A group needs a log.
    let persistence =
        if groups && !matches!(persistence, Log("everysec")) { Log("always") } else { persistence };
    let replicas = if groups { 2 } else { *pick(family, &[0, 1, 1]) };
    // Without replicas, a new node gets slots instead of a copy.
    let replicas = if has_new_nodes { 1 } else { replicas };
    // New nodes have to stay away from the start, and only a cluster that founds itself begins without them.
    let founds_itself = has_new_nodes || how.is_managed() && groups;
    let spec = ClusterSpec {
        // Plain replicas need three primaries to elect them.
        primaries: if groups { 2 } else { 3 + u16::from(how == Move::DrainShard) },
        replicas,
        spares: if has_new_nodes || how == Move::DrainWithSpares { replicas + 1 } else { 0 },
        formed: if founds_itself { ClusterFormation::ByItself } else { ClusterFormation::FromFiles },
        groups,
    };
    Shape { persistence, how, spec }
}

/// `managed_replicas`: the replicas of each shard, in a cluster that runs itself.
fn server(
    rng: &mut ChaCha8Rng,
    persistence: Persistence,
    managed_replicas: Option<u16>,
) -> BTreeMap<String, Setting> {
    let mut lines = vec![
        ("cluster-node-timeout", *pick(rng, &["1000", "2000"])),
        ("repl-diskless-sync-delay", "0"),
        ("repl-timeout", "3"),
    ];
    lines.extend(match persistence {
        Persistence::RareSnapshots => vec![("save", "3600 1 300 100 60 10000")],
        Persistence::ManualSnapshots => Vec::new(),
        Persistence::FrequentSnapshots => vec![("save", "1 1")],
        Persistence::Log(policy) => vec![("appendonly", "yes"), ("appendfsync", policy)],
    });
    let replicas = managed_replicas.map(|count| count.to_string());
    if let Some(replicas) = &replicas {
        lines.extend([
            ("cluster-seeds", "a1:6379 a2:6379"),
            ("cluster-replicas", replicas),
            ("cluster-announce-hostname", "{node}"),
        ]);
    }
    lines.into_iter().map(|(name, value)| (name.to_owned(), Setting::Text(value.to_owned()))).collect()
}

fn moved_slots(spec: ClusterSpec) -> [u16; 2] {
    let (first, _) = slots_of_shard(spec.primaries, 1);
    [first, first + MOVED_SLOTS - 1]
}

/// Some write to the slots that an operator moves, and the others anywhere.
fn writers(spec: ClusterSpec) -> Vec<ClientGroup> {
    let group = |name: &str, count, slots| {
        let work =
            Workload { rate: 1.0, slots, ..Workload::on_nodes(WorkloadKind::Appends, Vec::new(), 1_000) };
        ClientGroup { name: name.to_owned(), count, work }
    };
    vec![group("m", u32::from(MOVED_SLOTS), Some(moved_slots(spec))), group("w", 8, None)]
}

fn orders(rng: &mut ChaCha8Rng, how: Move, spec: ClusterSpec, at_ms: u64) -> Vec<OperatorStep> {
    let from = "primary of shard 1";
    let to = "primary of shard 2";
    let slots = moved_slots(spec);
    // A snapshot at either end has the keys in part, or a record of the move.
    let snapshot = chance(rng, 0.3).then(|| {
        let node = *pick(rng, &[from, to]);
        send_once(at_ms + below(rng, 10), node, &["BGSAVE"])
    });
    let mut steps = match how {
        Move::Atomic => {
            let range = slots.map(|slot| slot.to_string());
            let target = format!("{{id {to}}}");
            let words = ["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", &range[0], &range[1], "NODE", &target];
            vec![send_once(at_ms, from, &words)]
        }
        Move::KeyByKey => {
            vec![order_at(at_ms, Order::Reshard { from: from.to_owned(), to: to.to_owned(), slots })]
        }
        Move::ReplaceShard => {
            // The writers of the group `m` have their keys in this shard.
            [from, "replica of shard 1"].map(|node| send(at_ms, node, &["CLUSTER", "DRAIN"])).into()
        }
        Move::DrainShard | Move::DrainWithSpares => {
            // The nodes of the last shard. In a cluster that has founded itself, they may be of any shard.
            let shards = usize::from(spec.primaries);
            let drained = spec.member_names().into_iter().skip(shards - 1).step_by(shards);
            drained.map(|node| send(at_ms, &node, &["CLUSTER", "DRAIN"])).collect()
        }
    };
    steps.extend(snapshot);
    steps
}

/// All nodes lose their power at once, and return in any order. Sometimes that happens again while they recover.
fn power_cuts(rng: &mut ChaCha8Rng, at_ms: u64, nodes: &[String], may_repeat: bool) -> Vec<FaultStep> {
    let downtime_max = *pick(rng, &[10, 1_000, 4_000]);
    // The second cut comes only when all nodes are back from the first.
    let again = (may_repeat && chance(rng, 0.2)).then(|| at_ms + downtime_max + 1 + below(rng, 4_000));
    let mut steps = Vec::new();
    for at in [at_ms].into_iter().chain(again) {
        steps.extend(nodes.iter().map(|node| step(at, 1 + below(rng, downtime_max), power_loss(node))));
    }
    steps
}

/// All nodes lose their power at once. The new owner of the slots returns long after the others.
fn power_cut_with_a_late_owner(rng: &mut ChaCha8Rng, at_ms: u64, nodes: &[String]) -> Vec<FaultStep> {
    let mut downtime_ms =
        |node: &str| if node == NEW_OWNER { REPLACED_AFTER_MS } else { 1 + below(rng, 1_000) };
    nodes.iter().map(|node| step(at_ms, downtime_ms(node), power_loss(node))).collect()
}
