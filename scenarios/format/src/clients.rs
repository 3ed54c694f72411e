//! What follows for `[[clients]]` from the rest of a scenario: the shards that their keys have to reach, and the sentinels
//! that they ask.

use std::collections::BTreeSet;

use serde::Deserialize;
use serde::de::IgnoredAny;
use squall_sim::{Assignment, MEMCACHED_PORT, SentinelService, Workload, WorkloadKind};
use toml::Spanned;

use crate::file::{ClientGroup, Scenario};
use crate::sentinel_group::DEFAULT_GROUP;

const SLOT_COUNT: u32 = 16_384;

/// Which groups of clients have the field `keys` in the file. A workload itself cannot tell it from the default.
#[derive(Deserialize, Default)]
pub(crate) struct ChosenKeys {
    #[serde(default)]
    clients: Vec<GroupInFile>,
}

#[derive(Deserialize)]
struct GroupInFile {
    #[serde(default)]
    work: WorkInFile,
}

#[derive(Deserialize, Default)]
struct WorkInFile {
    keys: Option<IgnoredAny>,
}

/// Returns the first and the last slot with which a shard begins. Shards are counted from 1.
pub fn slots_of_shard(primaries: u16, shard: u16) -> (u16, u16) {
    let bound = |number: u16| u32::from(number) * SLOT_COUNT / u32::from(primaries);
    (bound(shard - 1) as u16, (bound(shard) - 1) as u16)
}

impl Scenario {
    /// Gives a key for each shard to the clients whose keys the file leaves open. A fault of any shard then meets operations.
    pub(crate) fn default_keys(&mut self, chosen: &ChosenKeys) {
        let shards = self.slots_of_shards().len() as u64;
        for (group, in_file) in self.clients.iter_mut().zip(&chosen.clients) {
            let work = &mut group.get_mut().work;
            if in_file.work.keys.is_none() && work.slots.is_none() && !work.kind.is_append_only() {
                work.keys = shards.max(1);
            }
        }
    }

    /// Returns the slots of each shard, or nothing if one primary has all keys. Sites may differ in their number of shards,
    /// and each number adds its own.
    fn slots_of_shards(&self) -> Vec<[u16; 2]> {
        let of_sites = self.sites.iter().filter_map(|site| site.shards);
        let counts: BTreeSet<u16> =
            self.cluster.map(|spec| spec.primaries).into_iter().chain(of_sites).collect();
        let counts = counts.into_iter().filter(|count| (2..=SLOT_COUNT).contains(&u32::from(*count)));
        counts.flat_map(|count| (1..=count).map(move |shard| slots_of_shard(count, shard).into())).collect()
    }

    /// Returns the machine, the workload and the assignment of each client.
    pub fn client_assignments(&self) -> Vec<(String, &Workload, Assignment)> {
        let mut all = Vec::new();
        let shards = self.slots_of_shards();
        for group in self.clients.iter().map(Spanned::get_ref) {
            let sentinels = self.sentinels_of(&group.work).filter(|_| group.work.sentinel);
            for (position, machine) in group.machine_names().enumerate() {
                let assignment = Assignment {
                    number: all.len() as u64,
                    shards: group.shards_of_client(position, &shards),
                    sentinels: sentinels.clone(),
                };
                all.push((machine, &group.work, assignment));
            }
        }
        all
    }

    /// Returns those who know the primary of a workload's nodes: its sentinels, or else the members of the group.
    fn sentinels_of(&self, work: &Workload) -> Option<SentinelService> {
        let node = work.write_to.first()?;
        if self.has_group() && self.cluster.is_none() {
            let name = self.directive(node, "group-name").unwrap_or_else(|| DEFAULT_GROUP.to_owned());
            return Some(SentinelService { name, sentinels: work.write_to.clone() });
        }
        let watching = || {
            let groups = self.sentinels.iter().map(Spanned::get_ref);
            groups.filter(|group| {
                self.replica_set_of(&self.watched_primary(group)) == self.replica_set_of(node)
            })
        };
        let name = watching().next()?.group();
        let sentinels =
            watching().filter(|group| group.group() == name).flat_map(|group| group.machine_names());
        Some(SentinelService { name: name.to_owned(), sentinels: sentinels.collect() })
    }

    /// Returns why the set-up cannot serve a workload, if it cannot.
    pub(crate) fn workload_fault(&self, work: &Workload) -> Option<String> {
        let nodes = || self.nodes.iter().map(|node| node.get_ref().name.as_str());
        let adds_databases = |node| {
            ["cluster-databases", "cluster-whole-databases"]
                .iter()
                .any(|it| self.directive(node, it).is_some())
        };
        if self.cluster.is_some() && work.database > 0 && !nodes().any(adds_databases) {
            return Some(format!(
                "database is {}, but a cluster has only database 0; set cluster-databases in [server]",
                work.database
            ));
        }
        let is_ledger = |work: &Workload| work.kind == WorkloadKind::Transfers;
        if (work.across_shards || is_ledger(work))
            && work.cluster == Some(true)
            && !work.proxy
            && work.database == 0
        {
            return Some("in a cluster, requests across shards need `proxy = true`".to_owned());
        }
        let mut ledgers = self.clients.iter().map(|group| &group.get_ref().work).filter(|it| is_ledger(it));
        let has_other_accounts = |other: &Workload| {
            other.database == work.database && (other.keys, other.slots) != (work.keys, work.slots)
        };
        if is_ledger(work) && ledgers.any(has_other_accounts) {
            return Some(
                "the clients of transfers share one ledger, so they need the same keys and slots".to_owned(),
            );
        }
        if work.kind == WorkloadKind::CompareAndSwap {
            let port = MEMCACHED_PORT.to_string();
            let other =
                nodes().filter_map(|node| self.directive(node, "memcached-port")).find(|it| *it != port);
            return other.map(|other| format!("compare-and-swap needs memcached-port {port}, not {other}"));
        }
        if !work.sentinel {
            return None;
        }
        if self.sentinels_of(work).is_none() {
            return Some(
                "sentinel needs a [[sentinel]] that watches the clients' nodes, or a group".to_owned(),
            );
        }
        let own_set = self.replica_set_of(work.write_to.first()?);
        let is_left_out =
            |node: &&str| self.replica_set_of(node) == own_set && !work.write_to.iter().any(|it| it == node);
        nodes().find(is_left_out).map(|node| {
            format!(
                "write_to lacks `{node}`, which the sentinels may name; with sentinel, leave write_to out"
            )
        })
    }
}

impl ClientGroup {
    /// Returns the shards of one client. Those that append to keys of their own divide the shards among them, so that a
    /// dead shard stalls as few of them as possible, and the others go on writing.
    fn shards_of_client(&self, position: usize, shards: &[[u16; 2]]) -> Vec<[u16; 2]> {
        if !self.work.kind.is_append_only() || shards.is_empty() {
            return shards.to_vec();
        }
        shards.iter().skip(position % shards.len()).step_by(self.count as usize).copied().collect()
    }
}
