//! Names of roles, such as `the primary of shard 2`. They are resolved to machines when the fault begins.

use std::rc::Rc;

use super::Fault;

/// Returns the machines that have a role now; there may be none.
pub type RoleResolver = Rc<dyn Fn(&str) -> Vec<String>>;

/// Whether a name is a role and not a machine.
pub fn is_role(name: &str) -> bool {
    name.contains(" of ")
}

impl Fault {
    /// The fault with machines in place of roles; `None` if no machine has the role.
    pub(super) fn resolve_roles(&self, roles: &RoleResolver) -> Option<Fault> {
        let mut fault = self.clone();
        for list in fault.name_lists() {
            let machines_of = |name: String| if is_role(&name) { roles(&name) } else { vec![name] };
            *list = std::mem::take(list).into_iter().flat_map(machines_of).collect();
        }
        if let Some(node) = fault.node_mut().filter(|node| is_role(node)) {
            *node = roles(node).into_iter().next()?;
        }
        // A machine that has the role may also be named among the others, where it does not belong.
        match &mut fault {
            Fault::Bridge { nodes, bridge } => nodes.retain(|name| !bridge.contains(name)),
            Fault::Partition { left, right } if left.len() == 1 => right.retain(|name| *name != left[0]),
            _ => {}
        }
        let has_machines_on_each_side = fault.name_lists().iter().all(|list| !list.is_empty());
        has_machines_on_each_side.then_some(fault)
    }

    pub(super) fn node_mut(&mut self) -> Option<&mut String> {
        match self {
            Fault::Crash { node }
            | Fault::PowerLoss { node, .. }
            | Fault::ChangeAddress { node }
            | Fault::Pause { node }
            | Fault::Suspend { node }
            | Fault::CpuStall { node, .. }
            | Fault::Disk { node, .. }
            | Fault::FlipBit { node, .. }
            | Fault::ClockJump { node, .. }
            | Fault::ClockDrift { node, .. } => Some(node),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_role_resolves_to_the_machine_that_has_it_now() {
        let roles: RoleResolver = Rc::new(|part| match part {
            "primary of shard 1" => vec!["b1".to_owned()],
            _ => Vec::new(),
        });
        let crash = |node: &str| Fault::Crash { node: node.to_owned() };
        assert_eq!(crash("primary of shard 1").resolve_roles(&roles), Some(crash("b1")));
        assert_eq!(crash("a2").resolve_roles(&roles), Some(crash("a2")));
        assert_eq!(crash("replica of shard 1").resolve_roles(&roles), None);
        let apart = |left: &[&str]| Fault::Partition {
            left: left.iter().map(|name| (*name).to_owned()).collect(),
            right: vec!["*".to_owned()],
        };
        assert_eq!(apart(&["primary of shard 1", "w1"]).resolve_roles(&roles), Some(apart(&["b1", "w1"])));
        let bridge = |nodes: &[&str], bridge: &str| Fault::Bridge {
            nodes: nodes.iter().map(|name| (*name).to_owned()).collect(),
            bridge: vec![bridge.to_owned()],
        };
        let resolved = bridge(&["a1", "b1", "c1"], "primary of shard 1").resolve_roles(&roles);
        assert_eq!(resolved, Some(bridge(&["a1", "c1"], "b1")));
    }
}
