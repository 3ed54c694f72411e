//! Roles of nodes. `primary of shard 2` is the node of a cluster that owns the middle of the second part of the slots
//! at the time of the lookup, according to the nodes themselves. `primary of the group` is the member that was elected
//! last. `primary of set a` is the primary that most nodes of the replica set of `a` follow.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use squall_scenario_format::clients::slots_of_shard;
use squall_scenario_format::file::{ClusterSpec, Scenario};
use squall_scenario_format::roles::{GROUP, Role, RoleKind};
use squall_sim::RoleResolver;
use squall_sim::checkers::ClusterView;

use crate::nodes::node_state::NodeState;

pub(crate) const SLOT_COUNT: u32 = 16_384;

/// The running processes of a scenario's nodes, and their node IDs.
#[derive(Clone, Default)]
pub struct RoleDirectory {
    spec: Rc<Cell<Option<ClusterSpec>>>,
    /// The members of each replica set.
    sets: Rc<RefCell<Vec<Vec<String>>>>,
    running: Rc<RefCell<BTreeMap<String, StateReader>>>,
    machines: Rc<RefCell<BTreeMap<String, String>>>,
}

/// Returns the current state of a process, as far as it is known.
type StateReader = Rc<dyn Fn() -> Option<NodeState>>;

/// A running process.
pub struct Registration {
    roles: RoleDirectory,
    node: String,
    reader: StateReader,
}

/// The next process of the node may have registered before this one is dropped.
impl Drop for Registration {
    fn drop(&mut self) {
        let mut running = self.roles.running.borrow_mut();
        if running.get(&self.node).is_some_and(|look| Rc::ptr_eq(look, &self.reader)) {
            running.remove(&self.node);
        }
    }
}

impl RoleDirectory {
    /// Notes the scenario's cluster and replica sets.
    pub(crate) fn set_topology(&self, scenario: &Scenario) {
        self.spec.set(scenario.cluster);
        self.sets.replace(scenario.replica_sets().into_iter().map(|set| set.members).collect());
    }

    pub(crate) fn is_clustered(&self) -> bool {
        self.spec.get().is_some()
    }

    /// Registers a process of this node, as long as the returned value exists.
    pub(crate) fn register(&self, node: String, look: StateReader) -> Registration {
        self.running.borrow_mut().insert(node.clone(), Rc::clone(&look));
        Registration { roles: self.clone(), node, reader: look }
    }

    /// Maps a node ID to its machine, also after the process has ended.
    pub(crate) fn record_node_id(&self, id: &str, machine: &str) {
        self.machines.borrow_mut().insert(id.to_owned(), machine.to_owned());
    }

    pub(crate) fn id_of(&self, machine: &str) -> Option<String> {
        if let Some(view) = self.views().remove(machine) {
            return Some(view.myself.clone());
        }
        let machines = self.machines.borrow();
        machines.iter().find(|(_, other)| *other == machine).map(|(id, _)| id.clone())
    }

    pub(crate) fn machine_of(&self, id: &str) -> Option<String> {
        self.machines.borrow().get(id).cloned()
    }

    /// The machine that currently has the role; a machine's name stands for itself.
    pub(crate) fn resolve(&self, name: &str) -> Option<String> {
        match self.holders_of(name) {
            Some(machines) => machines.into_iter().next(),
            None => Some(name.to_owned()),
        }
    }

    /// The machines that have the named role now; `None` if the name is no role.
    fn holders_of(&self, name: &str) -> Option<Vec<String>> {
        let Some((role, member)) = RoleKind::parse_in_set(name) else {
            return Role::parse(name).map(|role| self.machines_with(role));
        };
        let sets = self.sets.borrow();
        let members = sets.iter().find(|members| members.iter().any(|other| other == member));
        let mut states = self.states();
        states.retain(|(machine, _)| members.is_some_and(|members| members.contains(machine)));
        let followers = |replid: &str| states.iter().filter(|(_, state)| state.replid == replid).count();
        Some(members_with(&states, role, |state| (followers(&state.replid), state.replid.clone())))
    }

    /// The current state of each running node.
    pub fn states(&self) -> Vec<(String, NodeState)> {
        let running = self.running.borrow();
        running.iter().filter_map(|(machine, look)| Some((machine.clone(), look()?))).collect()
    }

    /// The current cluster view of each running node.
    pub(crate) fn views(&self) -> BTreeMap<String, Arc<ClusterView>> {
        let views = self.states().into_iter().filter_map(|(machine, state)| Some((machine, state.view?)));
        views.inspect(|(machine, view)| self.record_node_id(&view.myself, machine)).collect()
    }

    /// The machines that have this role now.
    pub(crate) fn machines_with(&self, part: Role) -> Vec<String> {
        if part.shard == GROUP {
            // A primary that has been replaced may not know it yet, but its replication id begins with an earlier term.
            return members_with(&self.states(), part.role, |state| state.replid.clone());
        }
        let Some(spec) = self.spec.get() else { return Vec::new() };
        let (first, last) = slots_of_shard(spec.primaries, part.shard);
        let middle = first + (last - first) / 2;
        let views = self.views();
        let Some(primary) = owner_of(&views, middle) else { return Vec::new() };
        let follows = |view: &ClusterView| view.own_member().primary.as_deref() == Some(primary.as_str());
        let replicas: Vec<String> =
            views.iter().filter(|(_, view)| follows(view)).map(|(machine, _)| machine.clone()).collect();
        let primary = self.machine_of(&primary);
        match part.role {
            RoleKind::Primary => primary.into_iter().collect(),
            RoleKind::Replica => replicas.into_iter().take(1).collect(),
            RoleKind::Replicas => replicas,
            RoleKind::Nodes => primary.into_iter().chain(replicas).collect(),
        }
    }

    /// The running nodes of a cluster that follow the one on this machine.
    pub(crate) fn replicas_of(&self, machine: &str) -> Vec<String> {
        let Some(id) = self.id_of(machine) else { return Vec::new() };
        let views = self.views().into_iter();
        views
            .filter(|(_, view)| view.own_member().primary.as_ref() == Some(&id))
            .map(|(name, _)| name)
            .collect()
    }

    /// The function that resolves roles in faults.
    pub(crate) fn resolver(&self) -> RoleResolver {
        let roles = self.clone();
        Rc::new(move |name| roles.holders_of(name).unwrap_or_default())
    }
}

/// The nodes that have this role among `states`. Of several primaries, the one with the highest `rank` counts.
fn members_with<R: Ord>(
    states: &[(String, NodeState)],
    role: RoleKind,
    rank: impl Fn(&NodeState) -> R,
) -> Vec<String> {
    let leading = states.iter().filter(|(_, state)| state.is_primary);
    let primary = leading.max_by_key(|(_, state)| rank(state)).map(|(machine, _)| machine.clone());
    let others =
        states.iter().map(|(machine, _)| machine).filter(|machine| Some(*machine) != primary.as_ref());
    match role {
        RoleKind::Primary => primary.into_iter().collect(),
        RoleKind::Replica => others.take(1).cloned().collect(),
        RoleKind::Replicas => others.cloned().collect(),
        RoleKind::Nodes => states.iter().map(|(machine, _)| machine.clone()).collect(),
    }
}

/// The owner of the slot: of those that the running nodes name, the one with the highest epoch, even if it is down. At
/// equal epochs, a node that claims the slot itself is preferred.
fn owner_of(views: &BTreeMap<String, Arc<ClusterView>>, slot: u16) -> Option<String> {
    let claims = views.values().filter_map(|view| {
        let owner = view.owner(slot)?;
        Some((view.members[owner].epoch, owner == view.myself, owner.to_owned()))
    });
    claims.max().map(|(_, _, owner)| owner)
}
