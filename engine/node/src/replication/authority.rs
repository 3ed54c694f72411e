//! Who decides on this server's role, with the state that only that authority needs.

use squall_commands::Engine;
use squall_lineage::{Decisions, Plain};

use super::Replication;
use super::cluster::ClusterSide;
use super::plain::{self, PlainSide, RecordFile};
use crate::participation::is_plain;

pub(super) enum Authority {
    /// Operators and sentinels, within the rules of `squall-lineage`.
    Plain(Box<PlainSide>),
    /// The cluster. In a shard that is a group, it leaves the choice of the primary to that group.
    Cluster(ClusterSide),
    /// A group outside a cluster.
    Group(Box<GroupSide>),
}

/// What a member keeps for the time after its group, when it is a plain server again. The group's own state is in `group`.
pub(super) struct GroupSide {
    pub decisions: Decisions,
    pub file: RecordFile,
}

impl Authority {
    pub fn new(engine: &Engine) -> Authority {
        if engine.config.cluster_enabled {
            return Authority::Cluster(ClusterSide::default());
        }
        let decisions = Decisions::new(plain::setup(engine));
        let file = RecordFile::new(&engine.config, &decisions);
        match is_plain(engine) {
            true => Authority::Plain(Box::new(PlainSide::new(decisions, file, engine.data.now.mono))),
            false => Authority::Group(Box::new(GroupSide { decisions, file })),
        }
    }

    #[inline]
    pub fn plain(&self) -> Option<&PlainSide> {
        match self {
            Authority::Plain(side) => Some(side),
            Authority::Cluster(_) | Authority::Group(_) => None,
        }
    }

    #[inline]
    pub fn plain_mut(&mut self) -> Option<&mut PlainSide> {
        match self {
            Authority::Plain(side) => Some(side),
            Authority::Cluster(_) | Authority::Group(_) => None,
        }
    }

    #[inline]
    pub fn cluster(&self) -> Option<&ClusterSide> {
        match self {
            Authority::Cluster(side) => Some(side),
            Authority::Plain(_) | Authority::Group(_) => None,
        }
    }

    pub fn cluster_mut(&mut self) -> Option<&mut ClusterSide> {
        match self {
            Authority::Cluster(side) => Some(side),
            Authority::Plain(_) | Authority::Group(_) => None,
        }
    }
}

impl Replication {
    /// The rules of a plain server.
    #[inline]
    pub fn rules(&self) -> Option<&Plain> {
        Some(&self.authority.plain()?.rules)
    }

    #[inline]
    pub(super) fn rules_mut(&mut self) -> Option<&mut Plain> {
        Some(&mut self.authority.plain_mut()?.rules)
    }

    /// Whether the authority has decided on a role that this server has yet to take.
    #[inline]
    pub fn has_role_change(&self) -> bool {
        match &self.authority {
            Authority::Plain(side) => side.rules.has_order(),
            Authority::Cluster(side) => side.assigned.is_some(),
            Authority::Group(_) => false,
        }
    }
}
