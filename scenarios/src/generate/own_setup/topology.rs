//! The replica sets of a set-up: which nodes hold the same data, who replaces their primary, and how long that takes.

use std::ops::RangeInclusive;

use squall_runner::nodes::roles::slots_of_shard;
use squall_runner::run::rehearsal::Rehearsal;
use squall_scenario_format::file::{ClusterSpec, Scenario, Setting, SiteSpec};
use squall_scenario_format::sentinel_group::{DOWN_AFTER_MS, SentinelGroup};
use toml::Spanned;

/// The defaults of `cluster-node-timeout` and `group-timeout`.
const NODE_TIMEOUT_MS: u64 = 15_000;
const GROUP_TIMEOUT_MS: u64 = 400;
/// No drawn failure waits for a slower detector, since the faults of a scenario have to end within a day. Such a set-up is
/// left with its planned failovers.
const DETECTION_MS_MAX: u64 = 15 * 60_000;
/// An operator, or the control plane of a managed service, notices a failed primary within this time.
const OPERATOR_NOTICES_MS: u64 = 3_000;

/// A primary and its replicas: a whole set-up, one shard of a cluster, or one site.
pub(super) struct ReplicaSet {
    /// Its machines, beginning with the first primary. In a cluster that runs itself, any node may belong to it.
    pub(super) members: Vec<String>,
    /// The replicas that follow the primary directly, and can therefore replace it.
    pub(super) successors: Vec<String>,
    /// The role that names its primary at any time, if scenarios have one for it.
    pub(super) primary_role: Option<String>,
    /// The nodes choose their first primary themselves, so `members` does not tell who leads.
    pub(super) elects_first_primary: bool,
    pub(super) leadership: Leadership,
    /// The longest time until a failed primary is noticed.
    pub(super) detection_ms: u64,
}

/// Who replaces a primary that has failed.
pub(super) enum Leadership {
    /// Nobody in the set-up does, so the plan has to.
    Operator,
    /// Sentinels do. One of them takes orders, and knows the primary by this name.
    Sentinels {
        sentinel: String,
        monitor: String,
    },
    /// The members elect another one.
    Group,
    Shard(Shard),
}

/// The place of a replica set in a cluster.
pub(super) struct Shard {
    /// The name of the cluster's site; empty without sites.
    pub(super) site: String,
    pub(super) slots: RangeInclusive<u16>,
    /// The role or the name of a replica.
    pub(super) replica: Option<String>,
    /// The other primaries are no majority, so only an operator can promote a replica.
    pub(super) lacks_majority: bool,
}

impl ReplicaSet {
    pub(super) fn has_replica(&self) -> bool {
        match &self.leadership {
            Leadership::Shard(shard) => shard.replica.is_some(),
            _ => !self.successors.is_empty(),
        }
    }

    /// The name by which faults and orders reach the primary, as long as no roles have changed.
    pub(super) fn primary(&self) -> String {
        self.primary_role.clone().unwrap_or_else(|| self.members[0].clone())
    }

    pub(super) fn carries_traffic(&self, rehearsal: &Rehearsal) -> bool {
        let is_dialed = rehearsal.links.iter().any(|(_, server)| self.members.contains(server));
        match &self.leadership {
            // Clients of a cluster connect to every node, also to those that have none of their keys.
            Leadership::Shard(shard) => {
                is_dialed && rehearsal.slots.range(shard.slots.clone()).next().is_some()
            }
            _ => is_dialed,
        }
    }
}

/// All replica sets of the scenario.
pub(super) fn replica_sets(scenario: &Scenario) -> Vec<ReplicaSet> {
    let mut sets = configured_sets(scenario);
    for set in &mut sets {
        set.detection_ms = set.detection_ms.min(DETECTION_MS_MAX);
    }
    sets
}

fn configured_sets(scenario: &Scenario) -> Vec<ReplicaSet> {
    if let Some(cluster) = scenario.cluster {
        return (1..=cluster.primaries).map(|number| shard_of_cluster(scenario, cluster, number)).collect();
    }
    if scenario.has_cluster_sites() {
        return scenario.sites.iter().flat_map(|site| shards_of_site(scenario, site)).collect();
    }
    let mut sets: Vec<ReplicaSet> = Vec::new();
    for node in scenario.nodes.iter().map(Spanned::get_ref) {
        let is_placed = sets.iter().any(|set| set.members.contains(&node.name));
        if is_placed || node.replica_of.is_some() || scenario.recovery.without.contains(&node.name) {
            continue;
        }
        sets.push(match scenario.directive(&node.name, "group-members") {
            Some(list) => group(scenario, &list),
            None => primary_with_replicas(scenario, &node.name),
        });
    }
    sets
}

/// The node that this one follows according to the file.
pub(super) fn configured_primary<'a>(scenario: &'a Scenario, node: &str) -> Option<&'a String> {
    scenario.nodes.iter().map(Spanned::get_ref).find(|spec| spec.name == node)?.replica_of.as_ref()
}

fn node_names(scenario: &Scenario) -> impl Iterator<Item = &String> {
    scenario.nodes.iter().map(|node| &node.get_ref().name)
}

fn milliseconds(scenario: &Scenario, node: &str, directive: &str, default: u64) -> u64 {
    scenario.directive(node, directive).and_then(|value| value.parse().ok()).unwrap_or(default)
}

fn primary_with_replicas(scenario: &Scenario, primary: &str) -> ReplicaSet {
    let mut members = vec![primary.to_owned()];
    let followers =
        node_names(scenario).filter(|node| *node != primary && scenario.replica_set_of(node) == primary);
    members.extend(followers.cloned());
    let follows_directly =
        |node: &&String| configured_primary(scenario, node).is_some_and(|it| it == primary);
    let successors = members.iter().filter(follows_directly).cloned().collect();

    let groups = scenario.sentinels.iter().map(Spanned::get_ref);
    let watchers: Vec<&SentinelGroup> =
        groups.filter(|group| scenario.watched_primary(group) == primary).collect();
    let leadership = match watchers.first() {
        Some(group) => {
            Leadership::Sentinels { sentinel: format!("{}1", group.name), monitor: group.group().to_owned() }
        }
        None => Leadership::Operator,
    };
    let detection_ms = watchers.into_iter().map(down_after_ms).max().unwrap_or(OPERATOR_NOTICES_MS);
    ReplicaSet {
        members,
        successors,
        primary_role: None,
        elects_first_primary: false,
        leadership,
        detection_ms,
    }
}

fn down_after_ms(sentinels: &SentinelGroup) -> u64 {
    let configured = match sentinels.config.get("down-after-milliseconds") {
        Some(Setting::Number(number)) => u64::try_from(*number).ok(),
        Some(Setting::Text(text)) => text.parse().ok(),
        _ => None,
    };
    configured.unwrap_or(DOWN_AFTER_MS.unsigned_abs())
}

/// The nodes that have this value of `group-members`.
fn group(scenario: &Scenario, list: &str) -> ReplicaSet {
    let is_member = |node: &&String| scenario.directive(node, "group-members").is_some_and(|own| own == list);
    let members: Vec<String> = node_names(scenario).filter(is_member).cloned().collect();
    ReplicaSet {
        successors: members[1..].to_vec(),
        primary_role: scenario.has_group().then(|| "primary of the group".to_owned()),
        elects_first_primary: true,
        leadership: Leadership::Group,
        // The old primary's lease has to run out, and an election takes up to the same time again.
        detection_ms: 2 * milliseconds(scenario, &members[0], "group-timeout", GROUP_TIMEOUT_MS),
        members,
    }
}

fn shard_of_cluster(scenario: &Scenario, cluster: ClusterSpec, number: u16) -> ReplicaSet {
    let all = cluster.member_names();
    let members =
        if scenario.forms_by_itself() { all } else { members_of_shard(&all, cluster.primaries, number) };
    let (first, last) = slots_of_shard(cluster.primaries, number);
    let shard = Shard {
        site: String::new(),
        slots: first..=last,
        replica: (cluster.replicas > 0).then(|| format!("replica of shard {number}")),
        lacks_majority: cluster.primaries < 3 && !cluster.groups,
    };
    let detection_ms = if cluster.groups {
        2 * milliseconds(scenario, &members[0], "group-timeout", GROUP_TIMEOUT_MS)
    } else {
        cluster_detection_ms(scenario, &members[0])
    };
    ReplicaSet {
        successors: members[1..].to_vec(),
        primary_role: Some(format!("primary of shard {number}")),
        elects_first_primary: cluster.groups || scenario.is_managed(),
        leadership: Leadership::Shard(shard),
        detection_ms,
        members,
    }
}

fn shards_of_site(scenario: &Scenario, site: &SiteSpec) -> Vec<ReplicaSet> {
    let primaries = site.shards.unwrap_or(1);
    let set_of = |number| {
        let members = members_of_shard(&site.nodes, primaries, number);
        let (first, last) = slots_of_shard(primaries, number);
        let shard = Shard {
            site: site.name.clone(),
            slots: first..=last,
            replica: members.get(1).cloned(),
            lacks_majority: primaries < 3,
        };
        ReplicaSet {
            successors: members[1..].to_vec(),
            primary_role: None,
            elects_first_primary: false,
            leadership: Leadership::Shard(shard),
            detection_ms: cluster_detection_ms(scenario, &members[0]),
            members,
        }
    };
    (1..=primaries).map(set_of).collect()
}

/// `nodes` has all primaries first, and then their replicas in turn. Shards are counted from 1.
fn members_of_shard(nodes: &[String], primaries: u16, number: u16) -> Vec<String> {
    nodes.iter().skip(usize::from(number) - 1).step_by(usize::from(primaries)).cloned().collect()
}

/// A node is pinged after half of the timeout at the latest, and suspected when that ping has waited for all of it.
fn cluster_detection_ms(scenario: &Scenario, node: &str) -> u64 {
    milliseconds(scenario, node, "cluster-node-timeout", NODE_TIMEOUT_MS) * 3 / 2
}
