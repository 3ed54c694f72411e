//! `[endpoint]`: an address that follows the primary, as a managed service or a Kubernetes Service has one, and another
//! for the replicas. The node that was promoted last counts as the primary.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use squall_clock::{Mono, Nanos};
use squall_scenario_format::programs::EndpointSpec;
use squall_sim::{ConnectionId, Testbed};

use crate::nodes::roles::RoleDirectory;

const LOOK_EVERY: Nanos = Nanos::from_millis(50);

/// Which of the two addresses.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    Writes,
    Reads,
}

#[derive(Clone)]
pub struct Endpoint(Rc<RefCell<State>>);

struct State {
    spec: EndpointSpec,
    /// Whether each node was a primary when it was seen last.
    was_primary: BTreeMap<String, bool>,
    /// The targets in force, and those that will follow, each with its time.
    targets: VecDeque<(Mono, Targets)>,
    readers_served: usize,
    /// The connections that a move may close.
    connections: Vec<(ConnectionId, Purpose, String)>,
}

#[derive(Clone, PartialEq, Eq)]
struct Targets {
    primary: String,
    replicas: Vec<String>,
}

impl Targets {
    fn of(&self, purpose: Purpose) -> &[String] {
        match purpose {
            Purpose::Reads if !self.replicas.is_empty() => &self.replicas,
            _ => std::slice::from_ref(&self.primary),
        }
    }
}

impl Endpoint {
    pub fn new(spec: EndpointSpec, first_primary: &str) -> Endpoint {
        let targets =
            VecDeque::from([(Mono(0), Targets { primary: first_primary.to_owned(), replicas: Vec::new() })]);
        let (was_primary, connections) = (BTreeMap::new(), Vec::new());
        Endpoint(Rc::new(RefCell::new(State { spec, was_primary, targets, readers_served: 0, connections })))
    }

    /// Begins to follow the nodes, which are in sync. Further calls do nothing.
    pub fn follow<W: Testbed>(&self, world: &W, roles: &RoleDirectory) {
        if self.0.borrow().was_primary.is_empty() {
            self.look(world, roles.clone());
        }
    }

    /// The node that a new connection reaches. The replicas take turns.
    pub fn target(&self, purpose: Purpose) -> String {
        let mut state = self.0.borrow_mut();
        state.readers_served += usize::from(purpose == Purpose::Reads);
        let nodes = state.targets[0].1.of(purpose);
        nodes[state.readers_served % nodes.len()].clone()
    }

    pub fn connected(&self, connection: ConnectionId, purpose: Purpose, node: String) {
        let mut state = self.0.borrow_mut();
        if state.spec.closes_connections {
            state.connections.push((connection, purpose, node));
        }
    }

    /// Queues a change of the roles to take effect after `moves_after`, applies the changes that are due, and
    /// schedules the next look. The front of `targets` is in force.
    fn look<W: Testbed>(&self, world: &W, roles: RoleDirectory) {
        let mut state = self.0.borrow_mut();
        let now = world.now();
        let is_first_look = state.was_primary.is_empty();
        let seen = state.observe(&roles);
        let due = if is_first_look { now } else { now + state.spec.moves_after.0 };
        if state.targets.back().is_some_and(|(_, last)| *last != seen) {
            state.targets.push_back((due, seen));
        }
        while let Some((_, next)) = state.targets.get(1).filter(|(due, _)| *due <= now).cloned() {
            if state.targets.pop_front().is_some_and(|(_, last)| last.primary != next.primary) {
                world.annotate("*", format_args!("the endpoint moves to {}", next.primary));
            }
            let left =
                state.connections.extract_if(.., |(_, purpose, node)| !next.of(*purpose).contains(node));
            left.for_each(|(connection, ..)| world.reset_connection(connection));
        }
        let endpoint = self.clone();
        world.schedule(now + LOOK_EVERY, move |world| endpoint.look(world, roles));
    }
}

impl State {
    /// The nodes to which the endpoint should lead. It follows a node that was promoted since the last look, or any
    /// primary if its own has become a replica. A primary that is merely down stays the target.
    fn observe(&mut self, roles: &RoleDirectory) -> Targets {
        let mut primary = self.targets.back().expect("some are in force").1.primary.clone();
        let states = roles.states();
        let has_stepped_down = states.iter().any(|(node, state)| *node == primary && !state.is_primary);
        for (node, state) in &states {
            let was_replica = self.was_primary.insert(node.clone(), state.is_primary) == Some(false);
            if state.is_primary && (was_replica || has_stepped_down) {
                primary.clone_from(node);
            }
        }
        let replicas = states.into_iter().filter(|(_, state)| !state.is_primary).map(|(node, _)| node);
        Targets { primary, replicas: replicas.collect() }
    }
}
