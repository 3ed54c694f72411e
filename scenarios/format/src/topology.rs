//! The replica sets of a set-up: which nodes hold the same data, who replaces their primary, and how long that takes.

use toml::Spanned;

use crate::file::{ClusterSpec, Scenario, Setting, SiteSpec};
use crate::sentinel_group::{DOWN_AFTER_MS, SentinelGroup};

/// Once a failure has been noticed, the election and the promotion take less than this.
pub const PROMOTION_MS: u64 = 4_000;
/// The defaults of `cluster-node-timeout` and `group-timeout`.
const NODE_TIMEOUT_MS: u64 = 15_000;
const GROUP_TIMEOUT_MS: u64 = 400;
/// No drawn failure waits for a slower detector, since the faults of a scenario have to end within a day. Such a set-up is
/// left with its planned failovers.
const DETECTION_MS_MAX: u64 = 15 * 60_000;
/// An operator, or the control plane of a managed service, notices a failed primary within this time.
pub(crate) const OPERATOR_NOTICES_MS: u64 = 3_000;

/// A primary and its replicas: a whole set-up, one shard of a cluster, or one site.
pub struct ReplicaSet {
    /// Its machines, beginning with the first primary. In a cluster that runs itself, any node may belong to it.
    pub members: Vec<String>,
    /// The replicas that follow the primary directly, and can therefore replace it.
    pub successors: Vec<String>,
    /// What roles call it, such as `shard 2`.
    name: String,
    /// The nodes choose their first primary themselves, so `members` does not tell who leads.
    pub elects_first_primary: bool,
    pub leadership: Leadership,
    /// The longest time until a failed primary is noticed.
    pub detection_ms: u64,
}

/// Who replaces a primary that has failed.
pub enum Leadership {
    /// Nobody in the set-up does, so an operator has to.
    Operator,
    /// Sentinels do. They know the primary by the name `monitor`.
    Sentinels {
        sentinels: Vec<String>,
        monitor: String,
    },
    /// The members elect another one.
    Group,
    Shard(Shard),
}

/// The place of a replica set in a cluster.
pub struct Shard {
    /// The name of the cluster's site; empty without sites.
    pub site: String,
    /// Its position among the shards, counted from 1.
    pub number: u16,
    /// The number of shards in its cluster.
    pub primaries: u16,
    has_replica: bool,
    /// The other primaries are no majority, so only an operator can promote a replica.
    pub lacks_majority: bool,
}

impl ReplicaSet {
    pub fn has_replica(&self) -> bool {
        match &self.leadership {
            Leadership::Shard(shard) => shard.has_replica,
            _ => !self.successors.is_empty(),
        }
    }

    /// Returns the role that names its primary at any time.
    pub fn primary_role(&self) -> String {
        format!("primary of {}", self.name)
    }

    /// Returns the role that names one of its replicas at any time.
    pub fn replica_role(&self) -> String {
        format!("replica of {}", self.name)
    }

    /// Returns the name by which faults and orders reach the primary, as long as no roles have changed.
    pub fn primary(&self) -> String {
        if self.has_configured_roles() { self.members[0].clone() } else { self.primary_role() }
    }

    /// Tells whether the nodes get their first roles from `replica_of`, unlike those of groups and clusters.
    pub fn has_configured_roles(&self) -> bool {
        matches!(self.leadership, Leadership::Operator | Leadership::Sentinels { .. })
    }

    pub fn lies_within(&self, machines: &[String]) -> bool {
        self.members.iter().all(|member| machines.contains(member))
    }
}

impl Scenario {
    /// Returns all replica sets. The set-up has to be valid.
    pub fn replica_sets(&self) -> Vec<ReplicaSet> {
        let mut sets = configured_sets(self);
        for set in &mut sets {
            set.detection_ms = set.detection_ms.min(DETECTION_MS_MAX);
        }
        sets
    }

    /// Returns the replica sets without those whose configured primary need not recover.
    pub fn judged_replica_sets(&self) -> Vec<ReplicaSet> {
        let mut sets = self.replica_sets();
        sets.retain(|set| !set.has_configured_roles() || !self.recovery.without.contains(&set.members[0]));
        sets
    }

    /// Returns the node that this one follows according to the file.
    pub fn configured_primary(&self, node: &str) -> Option<&String> {
        self.nodes.iter().map(Spanned::get_ref).find(|spec| spec.name == node)?.replica_of.as_ref()
    }

    /// Returns the machines of all nodes and sentinels.
    pub fn server_names(&self) -> Vec<String> {
        node_names(self).cloned().chain(self.sentinel_names()).collect()
    }

    /// Returns the machines of all sentinels.
    pub fn sentinel_names(&self) -> Vec<String> {
        self.sentinels.iter().flat_map(|group| group.get_ref().machine_names()).collect()
    }

    /// Tells whether the whole set-up, its shards or some of its sites are groups.
    pub fn has_any_group(&self) -> bool {
        self.has_group()
            || self.cluster.is_some_and(|spec| spec.groups)
            || self.sites.iter().any(|site| site.group)
    }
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
        if is_placed || node.replica_of.is_some() {
            continue;
        }
        sets.push(match scenario.directive(&node.name, "group-members") {
            Some(list) => group(scenario, &list),
            None => primary_with_replicas(scenario, &node.name),
        });
    }
    sets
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
    let follows_directly = |node: &&String| scenario.configured_primary(node).is_some_and(|it| it == primary);
    let successors = members.iter().filter(follows_directly).cloned().collect();

    let groups = scenario.sentinels.iter().map(Spanned::get_ref);
    let watchers: Vec<&SentinelGroup> =
        groups.filter(|group| scenario.watched_primary(group) == primary).collect();
    let leadership = match watchers.first() {
        Some(group) => Leadership::Sentinels {
            sentinels: group.machine_names().collect(),
            monitor: group.group().to_owned(),
        },
        None => Leadership::Operator,
    };
    let detection_ms = watchers.into_iter().map(down_after_ms).max().unwrap_or(OPERATOR_NOTICES_MS);
    ReplicaSet {
        members,
        successors,
        name: format!("set {primary}"),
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
        name: if scenario.has_group() { "the group".to_owned() } else { format!("set {}", members[0]) },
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
    let shard = Shard {
        site: String::new(),
        number,
        primaries: cluster.primaries,
        has_replica: cluster.replicas > 0,
        lacks_majority: cluster.primaries < 3 && !cluster.groups,
    };
    let detection_ms = if cluster.groups {
        2 * milliseconds(scenario, &members[0], "group-timeout", GROUP_TIMEOUT_MS)
    } else {
        cluster_detection_ms(scenario, &members[0])
    };
    ReplicaSet {
        successors: members[1..].to_vec(),
        name: format!("shard {number}"),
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
        let shard = Shard {
            site: site.name.clone(),
            number,
            primaries,
            has_replica: members.len() > 1,
            lacks_majority: primaries < 3,
        };
        ReplicaSet {
            successors: members[1..].to_vec(),
            name: format!("set {}", members[0]),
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
