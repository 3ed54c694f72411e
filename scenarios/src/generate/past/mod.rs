//! Gives the servers of `swarm` and `sentinel-swarm` a past, in a quarter of the families and in some further seeds.
//!
//! The other seeds strike servers that have just been set up. But what a server does after a fault also depends on where
//! its data came from, and on what it was told and has recorded since. So these seeds first tell a harmless history
//! (`episodes`), let it settle, and only then bring the trouble (`troubles`). Both write into a `story`.
//!
//! After some troubles no server can recover, so the nodes have to recover wherever those of Redis do. The story also says
//! which writes Squall promises to keep, and the seed expects that.

mod episodes;
mod story;
mod troubles;

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{ClientGroup, ConfigFile, NodeSpec, OperatorStep, Scenario, Setting};
use squall_scenario_format::sentinel_group::SentinelGroup;
use squall_sim::random::{chance, seeded_rng};
use squall_sim::{Span, Workload, WorkloadKind};

use super::lasting::set;
use super::loss_age::{EVERY_SECOND_MS, REPLICATED_MS, oldest_lost_write};
use super::swarm::{expect_zero, family_of, node, pick, scenario_of_course, unspanned};
use story::{DOWN_AFTER_MS, Installation, Origin, Persistence, Promise, Story};

/// The name under which `.ci/peers` installs the release that Squall is held against.
const REDIS: &str = "redis-server-8.10";
const SHARE: f64 = 0.25;
/// The share of the other seeds with sentinels whose story ends with a server that never returns.
const SHARE_OF_LOST_PRIMARIES: f64 = 0.08;
/// The clients begin after a dataset has been moved in from Redis.
const CLIENTS_FROM: Span = Span::from_secs(1);

/// In some families, returns a story with a past in place of the `usual` scenario. It has sentinels if that one has.
pub(crate) fn instead_of(seed: u64, usual: Scenario) -> Scenario {
    let has_sentinels = !usual.sentinels.is_empty();
    let purpose = if has_sentinels { "sentinel swarm past" } else { "swarm past" };
    let family = &mut seeded_rng(family_of(seed), purpose, 0);
    let has_usual_troubles = chance(family, SHARE);
    let loses_primary = has_sentinels && chance(&mut seeded_rng(seed, purpose, 3), SHARE_OF_LOST_PRIMARIES);
    if !has_usual_troubles && !loses_primary {
        return usual;
    }
    let installation = draw_installation(family, has_sentinels);
    let mut story = Story::new(seeded_rng(seed, purpose, 1), &installation);
    episodes::add(&mut story);
    let lost = if has_usual_troubles {
        troubles::add(&mut story);
        None
    } else {
        Some(troubles::lose_primary_for_good(&mut story))
    };
    // A new dataset gives way to an older one only for a minute, so a remedy comes before that in some seeds and later in others.
    let within = Span::from_secs(if has_sentinels { 90 } else { *pick(family, &[20, 70]) });
    let steps = story.orders.into_iter().map(|order| OperatorStep { at: Span::default(), order }).collect();
    let lasting = Span::from_millis(story.waited_ms);
    let mut scenario =
        scenario_of_course(seed, clients(family, &installation), Vec::new(), steps, lasting, within);
    scenario.about = format!("The servers' story: {}.", story.titles.join(", "));
    install(&installation, &mut scenario);
    scenario.recovery.like = story.may_end_in_refusal.then(|| REDIS.to_owned());
    scenario.fault_phase.permanent = lost.is_some();
    scenario.recovery.without.extend(lost.map(str::to_owned));
    let promised = match story.promise {
        Promise::EveryWrite => Some(expect_zero("lost-writes")),
        Promise::ReplicatedWrites => Some(oldest_lost_write(REPLICATED_MS)),
        Promise::OldWrites => Some(oldest_lost_write(EVERY_SECOND_MS)),
        Promise::NoWrite => None,
    };
    scenario.expectations =
        promised.into_iter().chain([expect_zero("unfinished-orders")]).map(unspanned).collect();
    scenario
}

fn draw_installation(rng: &mut ChaCha8Rng, has_sentinels: bool) -> Installation {
    use Persistence::{Log, Nothing, Snapshots};
    let names: &[&str] = if chance(rng, 0.6) { &["a", "b"] } else { &["a", "b", "c"] };
    let of_primary = *pick(rng, &[Nothing, Snapshots, Snapshots, Log, Log]);
    // Some installations spare only the primary the cost of a log.
    let of_replicas = if chance(rng, 0.3) { Log } else { of_primary };
    Installation {
        names,
        of_primary,
        of_replicas,
        has_sentinels,
        config_file: *pick(rng, &[ConfigFile::ReadOnly, ConfigFile::Writable]),
        origin: *pick(
            rng,
            &[Origin::Squall, Origin::Squall, Origin::SnapshotOfRedis, Origin::PrimaryOfRedis],
        ),
    }
}

/// One client goes to whichever server takes its writes. Without sentinels, each server may also have a client that knows
/// no other one, so that a second primary gets writes at once.
fn clients(rng: &mut ChaCha8Rng, installation: &Installation) -> Vec<ClientGroup> {
    let client = |name: String, nodes: &[&str]| {
        let nodes = nodes.iter().map(|node| (*node).to_owned()).collect();
        let mut work = Workload::on_nodes(WorkloadKind::Appends, nodes, 500);
        work.rate = 5.0;
        work.from = Some(CLIENTS_FROM);
        ClientGroup { name, count: 1, work }
    };
    let mut groups = vec![client("w".to_owned(), installation.names)];
    if chance(rng, 0.5) && !installation.has_sentinels {
        groups.extend(installation.names.iter().map(|node| client(format!("at-{node}-"), &[node])));
    }
    groups
}

fn install(installation: &Installation, scenario: &mut Scenario) {
    scenario.config_file = Some(installation.config_file);
    set(scenario, "repl-diskless-sync-delay", Setting::Number(0));
    scenario.nodes = installation.names.iter().map(|name| unspanned(server(installation, name))).collect();
    if installation.has_sentinels {
        let times = [("down-after-milliseconds", DOWN_AFTER_MS), ("failover-timeout", 5_000)];
        let config = times.map(|(name, millis)| (name.to_owned(), Setting::Number(millis))).into();
        scenario.sentinels.push(unspanned(SentinelGroup { config, ..SentinelGroup::default() }));
    }
}

fn server(installation: &Installation, name: &str) -> NodeSpec {
    let first = installation.names[0];
    let mut spec = node(name);
    spec.replica_of = (name != first).then(|| first.to_owned());
    if name == first && installation.origin == Origin::SnapshotOfRedis {
        spec.keys = 100;
    }
    spec.config.extend(match installation.persistence_of(name) {
        Persistence::Nothing => None,
        // No save point is reached during a run, but SHUTDOWN saves only where one is set.
        Persistence::Snapshots => Some(("save".to_owned(), Setting::Text("3600 1".to_owned()))),
        Persistence::Log => Some(("appendonly".to_owned(), Setting::Flag(true))),
    });
    // The first two servers take turns as the primary, so the sentinels must not choose the third.
    if installation.names[2..].contains(&name) {
        spec.config.insert("replica-priority".to_owned(), Setting::Number(0));
    }
    spec
}
