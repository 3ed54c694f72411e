//! The installation on which the operator works: its servers, their files, and their clients.

use rand_chacha::ChaCha8Rng;
use squall_scenario_format::file::{
    ClientGroup, ClusterFormation, ClusterSpec, ConfigFile, Scenario, Setting,
};
use squall_scenario_format::sentinel_group::SentinelGroup;
use squall_sim::random::chance;
use squall_sim::{Workload, WorkloadKind};

use crate::generate::lasting::set;
use crate::generate::swarm::{links, node, pick, unspanned};

/// No restart takes this long, so the sentinels have no reason for a failover of their own.
pub(super) const DOWN_AFTER_MS: u64 = 4_000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Topology {
    /// A primary with replicas, and nothing that replaces it.
    Plain,
    Sentinel,
    Group,
    Cluster,
    /// A primary with replicas, all but one of which become a group with it while they run.
    ThroughGroup {
        has_network_faults: bool,
    },
}

/// The ways in which a process ends, from the mildest to the hardest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Ending {
    Shutdown,
    Kill,
    PowerLoss,
}

pub(super) struct Setup {
    pub(super) topology: Topology,
    /// The hardest ending through which a server keeps all its writes. It stands for the persistence: snapshots, a log,
    /// or a log with `appendfsync always`.
    pub(super) survives: Ending,
    /// The servers, with the first primary first. In a cluster, they are those of the first shard.
    pub(super) nodes: &'static [&'static str],
}

impl Setup {
    pub(super) fn draw(rng: &mut ChaCha8Rng) -> Setup {
        use Topology::{Cluster, Group, Plain, Sentinel};
        let topology =
            *pick(rng, &[Plain, Plain, Plain, Plain, Sentinel, Sentinel, Sentinel, Group, Group, Cluster]);
        let survives = *pick(rng, &[Ending::Shutdown, Ending::Kill, Ending::PowerLoss]);
        // A group has its default, a log that is synced for each write.
        let survives = if topology == Group { Ending::PowerLoss } else { survives };
        let nodes: &[&str] = match topology {
            Cluster => &["a1", "b1"],
            Plain | Sentinel if chance(rng, 0.6) => &["a", "b"],
            _ => &["a", "b", "c"],
        };
        Setup { topology, survives, nodes }
    }

    /// Draws servers that become a group.
    pub(super) fn draw_through_group(rng: &mut ChaCha8Rng) -> Setup {
        let topology = Topology::ThroughGroup { has_network_faults: chance(rng, 0.5) };
        let survives = *pick(rng, &[Ending::Shutdown, Ending::Kill, Ending::PowerLoss, Ending::PowerLoss]);
        let nodes: &[&str] =
            if chance(rng, 0.25) { &["a", "b", "c", "d", "e", "z"] } else { &["a", "b", "c", "z"] };
        Setup { topology, survives, nodes }
    }

    /// Whether the servers may choose another primary by themselves whenever theirs restarts.
    pub(super) fn holds_elections(&self) -> bool {
        matches!(self.topology, Topology::Group | Topology::Cluster)
    }

    /// Each server has a client that knows no other one. So a second primary gets writes at once, and their loss shows it.
    pub(super) fn clients(&self) -> Vec<ClientGroup> {
        let client = |node: &&str| {
            let mut work = Workload::on_nodes(WorkloadKind::Appends, vec![(*node).to_owned()], 500);
            work.rate = 10.0;
            // Clients of a cluster follow redirects, so their keys have to lie in the first shard.
            work.slots = (self.topology == Topology::Cluster).then_some([0, 5_000]);
            ClientGroup { name: format!("at-{node}-"), count: 1, work }
        };
        self.nodes.iter().map(client).collect()
    }

    /// Adds the servers and their configuration to the scenario.
    pub(super) fn install(&self, rng: &mut ChaCha8Rng, scenario: &mut Scenario) {
        scenario.config_file = *pick(rng, &[None, Some(ConfigFile::Writable), Some(ConfigFile::ReadOnly)]);
        scenario.links = links(rng);
        // A retransmission would delay replication beyond the time for which a promotion may lose writes.
        scenario.links.loss = 0.0;
        set(scenario, "repl-diskless-sync-delay", Setting::Number(*pick(rng, &[0, 0, 1])));
        // This is the default of the server, but not that of a scenario without `config_file`.
        set(scenario, "remember-role", Setting::Flag(true));
        set(scenario, "appendonly", Setting::Flag(self.survives != Ending::Shutdown));
        let (name, value) = match self.survives {
            // SHUTDOWN saves only where a save point is set.
            Ending::Shutdown => ("save", *pick(rng, &["3600 1", "3600 1", "2 1"])),
            Ending::Kill => ("appendfsync", "everysec"),
            Ending::PowerLoss => ("appendfsync", "always"),
        };
        set(scenario, name, Setting::Text(value.to_owned()));
        match self.topology {
            Topology::Plain => self.add_replica_set(scenario),
            Topology::ThroughGroup { .. } => {
                self.add_replica_set(scenario);
                // A group keeps its promise only with the log, which save points leave on.
                if self.survives == Ending::Shutdown {
                    set(scenario, "appendonly", Setting::Flag(true));
                }
            }
            Topology::Sentinel => {
                self.add_replica_set(scenario);
                let times = [("down-after-milliseconds", DOWN_AFTER_MS as i64), ("failover-timeout", 10_000)];
                let config = times.map(|(name, millis)| (name.to_owned(), Setting::Number(millis))).into();
                scenario.sentinels.push(unspanned(SentinelGroup { config, ..SentinelGroup::default() }));
            }
            Topology::Group => {
                let members: Vec<String> = self.nodes.iter().map(|name| format!("{name}:6379")).collect();
                set(scenario, "group-members", Setting::Text(members.join(" ")));
                scenario.nodes = self.nodes.iter().map(|name| unspanned(node(name))).collect();
            }
            Topology::Cluster => {
                let formed = ClusterFormation::FromFiles;
                scenario.cluster =
                    Some(ClusterSpec { primaries: 3, replicas: 1, spares: 0, formed, groups: false });
                scenario.add_cluster_nodes();
            }
        }
    }

    fn add_replica_set(&self, scenario: &mut Scenario) {
        for (number, name) in self.nodes.iter().enumerate() {
            let mut spec = node(name);
            spec.replica_of = (number > 0).then(|| self.nodes[0].to_owned());
            // The first two servers take turns as the primary, so the sentinels must not choose the third.
            if number == 2 {
                spec.config.insert("replica-priority".to_owned(), Setting::Number(0));
            }
            scenario.nodes.push(unspanned(spec));
        }
    }
}
