//! Checks from outside the cluster: whether all machines agree, and what must always hold.

use std::collections::BTreeMap;

use squall_cluster::{Cluster, NodeId, Slot};

use crate::world::{MS, World};

impl World {
    /// Whether all running machines name the same running owner for each slot and report the cluster as ok.
    pub fn has_converged(&self) -> bool {
        let mut first: Option<Vec<Option<NodeId>>> = None;
        self.running().all(Cluster::is_ok)
            && self.running().all(|cluster| {
                let owners = slot_owners(cluster);
                let are_owners_live = owners.iter().flatten().all(|id| self.is_live(*id));
                let agrees_with_first = *first.get_or_insert_with(|| owners.clone()) == owners;
                agrees_with_first && are_owners_live
            })
    }

    pub fn is_live(&self, id: NodeId) -> bool {
        self.machine_of(id).is_some_and(|machine| self.machines[machine].cluster.is_some())
    }

    /// Checks a cluster that has come to rest. Panics if a node has voted for two candidates in one epoch, two slot
    /// owners share an epoch, a replica follows a replica, or the cluster has not converged.
    pub fn check_invariants(&self) {
        for machine in &self.machines {
            let mut seen: BTreeMap<u64, NodeId> = BTreeMap::new();
            for (epoch, candidate) in &machine.votes {
                let first = *seen.entry(*epoch).or_insert(*candidate);
                assert_eq!(first, *candidate, "{:?} voted twice in epoch {epoch}", machine.id);
            }
        }
        let mut epochs = BTreeMap::new();
        for cluster in self.running() {
            let me = cluster.myself();
            // Voters are the primaries with slots. The higher epoch wins a disputed slot, so theirs have to differ.
            if me.is_voter()
                && let Some(other) = epochs.insert(me.config_epoch, me.id)
            {
                panic!("{other} and {} share the epoch {}\n{}", me.id, me.config_epoch, self.describe());
            }
            if let Some(primary) = me.primary {
                let primary = self.machine_of(primary).expect("one of this world");
                if let Some(primary) = &self.machines[primary].cluster {
                    assert!(primary.myself().is_primary(), "a replica is followed\n{}", self.describe());
                }
            }
        }
        assert!(self.has_converged(), "views differ\n{}", self.describe());
    }

    pub fn machine_label(&self, id: NodeId) -> String {
        self.machine_of(id).map_or("?".to_owned(), |machine| machine.to_string())
    }

    pub fn describe(&self) -> String {
        let mut text = String::new();
        for line in &self.transcript {
            text += line;
            text.push('\n');
        }
        text += &format!("at {} ms\n", self.now / MS);
        for (number, machine) in self.machines.iter().enumerate() {
            let Some(cluster) = &machine.cluster else {
                text += &format!("{number}: down\n");
                continue;
            };
            text += &format!("{number}: ok {}, epoch {}\n", cluster.is_ok(), cluster.current_epoch());
            for node in cluster.members() {
                text +=
                    &format!("   {}\n", cluster.cluster_nodes_line(node, (&node.host, node.ports.client)));
            }
        }
        text
    }
}

pub fn slot_owners(cluster: &Cluster) -> Vec<Option<NodeId>> {
    (0..16_384).filter_map(Slot::checked).map(|slot| cluster.owner(slot).map(|node| node.id)).collect()
}
