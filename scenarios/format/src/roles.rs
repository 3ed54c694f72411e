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
        Some(Role { role: RoleKind::parse(role)?, shard })
    }
}

impl RoleKind {
    /// Parses a role within a replica set, such as `primary of set a`. Returns it with the member that names the set.
    pub fn parse_in_set(name: &str) -> Option<(RoleKind, &str)> {
        let (role, member) = name.split_once(" of set ")?;
        Some((RoleKind::parse(role)?, member))
    }

    fn parse(word: &str) -> Option<RoleKind> {
        match word {
            "primary" => Some(RoleKind::Primary),
            "replica" => Some(RoleKind::Replica),
            "replicas" => Some(RoleKind::Replicas),
            "nodes" => Some(RoleKind::Nodes),
            _ => None,
        }
    }
}
