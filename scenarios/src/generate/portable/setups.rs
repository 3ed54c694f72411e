//! The servers of a seed: as few as its theme needs, with short timeouts.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{ClusterFormation, ClusterSpec, NodeSpec, Observe, Scenario, Setting};
use squall_scenario_format::sentinel_group::SentinelGroup;
use squall_sim::Span;
use squall_sim::random::chance;

use super::description::Servers;
use super::promises::Promise;
use super::{Layout, Theme};
use crate::generate::swarm::{node, pick, unspanned};

/// A failed seed takes this long. It covers the timeouts below after a jump of a clock.
const RECOVERY: Span = Span::from_secs(30);
/// After such a jump, a sentinel also does nothing for half a minute. A server whose disk has failed during several rewrites
/// of its log waits for a minute before the next one.
const SLOW_RECOVERY: Span = Span::from_secs(90);

pub(super) fn draw(rng: &mut ChaCha8Rng, layout: Layout, theme: Theme, servers: &Servers) -> Scenario {
    let observe = Observe {
        every: Span::from_secs(1),
        digest_every: Span::from_secs(4),
        exact_lag: false,
        ..Observe::default()
    };
    let mut scenario =
        Scenario { binaries: servers.binaries.clone(), allow_unjudged: true, observe, ..Scenario::default() };
    scenario.recovery.within = if theme == Theme::Bursts { SLOW_RECOVERY } else { RECOVERY };
    scenario.server = numbers(&[("repl-diskless-sync-delay", 0)]);
    if theme == Theme::Procedures {
        // By default, a replica needs a minute to give up a connection that has fallen silent.
        scenario.server.extend(numbers(&[("repl-timeout", 5), ("repl-ping-replica-period", 2)]));
    }
    match layout {
        Layout::Operator => add_replicas(rng, theme, servers, &mut scenario),
        Layout::Sentinels => {
            add_replicas(rng, theme, servers, &mut scenario);
            add_sentinels(rng, &mut scenario);
        }
        Layout::Cluster => add_cluster(rng, theme, servers, &mut scenario),
    }
    scenario
}

fn add_replicas(rng: &mut ChaCha8Rng, theme: Theme, servers: &Servers, scenario: &mut Scenario) {
    let names = &["a", "b", "c"][..*pick(rng, &[2, 2, 3])];
    // The nodes take the binaries in turn, and only the oldest format can be loaded by all.
    let format_of = |number: &usize| servers.formats[number % servers.formats.len()];
    let primary = names[(0..names.len()).min_by_key(format_of).unwrap_or(0)];
    // WAIT counts no replica of a replica.
    let is_chain = servers.share_format() && !matches!(theme, Theme::Promise(_)) && chance(rng, 0.25);
    for name in names {
        let above = if is_chain && *name == "c" { "b" } else { primary };
        scenario.nodes.push(unspanned(NodeSpec {
            replica_of: (*name != primary).then(|| above.to_owned()),
            ..node(name)
        }));
    }
}

fn add_sentinels(rng: &mut ChaCha8Rng, scenario: &mut Scenario) {
    // Sentinels know only the replicas of the primary, and would leave a chain as it is.
    let primary = scenario.first_primary().name.clone();
    for above in scenario.nodes.iter_mut().filter_map(|node| node.get_mut().replica_of.as_mut()) {
        above.clone_from(&primary);
    }
    let down_after = *pick(rng, &[500, 1_000]);
    let mut config = numbers(&[("down-after-milliseconds", down_after), ("failover-timeout", 4_000)]);
    if chance(rng, 0.4) {
        config.extend(
            ["resolve-hostnames", "announce-hostnames"].map(|name| (name.to_owned(), Setting::Flag(true))),
        );
        scenario.server.insert("replica-announce-ip".to_owned(), Setting::Text("{node}".to_owned()));
    }
    scenario.sentinels.push(unspanned(SentinelGroup { config, ..SentinelGroup::default() }));
    scenario.recovery.within = SLOW_RECOVERY;
}

fn add_cluster(rng: &mut ChaCha8Rng, theme: Theme, servers: &Servers, scenario: &mut Scenario) {
    // A replica would often have an older binary than its primary.
    let has_replicas = servers.share_format() && theme != Theme::Promise(Promise::Disk);
    let elects = matches!(theme, Theme::Procedures | Theme::Promise(_));
    scenario.cluster = Some(ClusterSpec {
        // An election needs a majority of the primaries without the failed one.
        primaries: if has_replicas && !elects && chance(rng, 0.5) { 2 } else { 3 },
        replicas: u16::from(has_replicas),
        spares: u16::from(theme == Theme::Bursts && chance(rng, 0.3)),
        formed: if chance(rng, 0.2) { ClusterFormation::ByCommands } else { ClusterFormation::FromFiles },
        groups: false,
    });
    scenario.server.extend(numbers(&[("cluster-node-timeout", *pick(rng, &[1_000, 2_000]))]));
    scenario.add_cluster_nodes();
}

fn numbers(settings: &[(&str, i64)]) -> BTreeMap<String, Setting> {
    settings.iter().map(|(name, value)| ((*name).to_owned(), Setting::Number(*value))).collect()
}
