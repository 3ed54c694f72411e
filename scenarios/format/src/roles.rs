//! The roles by which faults and orders can name a node, such as `primary of shard 2`. Which node has a role is
//! decided during the run.

/// This number stands for the shard in roles of a group, which has no slots.
pub const GROUP: u16 = 0;

/// A role, as faults and orders name it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Role {
    pub role: RoleKind,
    /// The shard is counted from 1. It is `GROUP` for servers with `group-members`.
    pub shard: u16,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RoleKind {
    Primary,
    /// The role falls to any one of the replicas.
    Replica,
    Replicas,
    Nodes,
}

impl Role {
    pub fn parse(name: &str) -> Option<Role> {
        let (role, shard) = match name.split_once(" of shard ") {
            // `shard 0` must not pass for the group, which has that number internally.
            Some((role, shard)) => (role, shard.parse().ok().filter(|shard| *shard != GROUP)?),
            None => (name.strip_suffix(" of the group")?, GROUP),
        };
        let role = match role {
            "primary" => RoleKind::Primary,
            "replica" => RoleKind::Replica,
            "replicas" => RoleKind::Replicas,
            "nodes" => RoleKind::Nodes,
            _ => return None,
        };
        Some(Role { role, shard })
    }
}
