//! What a node does about its own long commands. It gives the driver a message that shows other servers that it is
//! alive meanwhile, and afterwards it does not hold the silence against them.

use std::ops::Range;

use bytes::Bytes;
use squall_clock::{Mono, Nanos};

use super::Node;
use crate::effect::LinkId;
use crate::group::{self, encode_message};

/// For how many node timeouts a busy node counts as alive in its cluster.
const BUSY_NODE_TIMEOUTS_MAX: u64 = 4;

/// The servers that replace this node if it stays silent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Audience {
    Cluster,
    Group,
}

/// What the driver's watchdog sends while the node is busy.
#[derive(Default)]
pub struct SignOfLife {
    /// `None` while the node has nothing to say, as before it has read its role.
    pub message: Option<Bytes>,
    /// The silence after which the audience takes this node for dead.
    pub timeout: Nanos,
    /// For how long the message may be repeated.
    pub busy_time_max: Nanos,
}

impl Node {
    /// The current sign of life for an audience. Returns `None` if this node has no such audience.
    pub fn sign_of_life(&self, audience: Audience) -> Option<SignOfLife> {
        let config = self.config();
        match audience {
            // Nothing speaks for a busy node of Redis or Valkey.
            Audience::Cluster if config.has_cluster_bus() && config.imitated.is_none() => {
                let timeout = Nanos::from_millis(config.cluster_node_timeout_ms);
                let busy_time_max = Nanos(timeout.0.saturating_mul(BUSY_NODE_TIMEOUTS_MAX));
                Some(SignOfLife { message: self.heartbeat_message(), timeout, busy_time_max })
            }
            Audience::Group if group::is_enabled(config) => {
                let envelope =
                    self.subsystems.group_state.running().and_then(|state| state.group.busy_message());
                Some(SignOfLife {
                    message: envelope.as_ref().map(encode_message),
                    timeout: Nanos::from_millis(config.group_timeout_ms),
                    busy_time_max: Nanos::from_millis(config.group_busy_timeout_ms),
                })
            }
            Audience::Cluster | Audience::Group => None,
        }
    }

    /// Whether the other end of a link may get signs of life, which describe this node. A stranger on the bus may not.
    pub fn may_show_life(&self, link: LinkId) -> bool {
        let LinkId::Bus(link) = link else { return true };
        self.cluster().is_some_and(|cluster| cluster.is_admitted(link))
    }

    /// Reports that the node has read no input during `period`, which ends now, and that a watchdog has spoken for
    /// it. This call is not a turn.
    pub fn was_busy(&mut self, period: Range<Mono>) {
        if let Some(state) = self.subsystems.group_state.running_mut() {
            state.group.was_busy(period.end);
            state.links.excuse_all(&self.engine, period.end);
            self.subsystems.replication.excuse_silence(&self.engine, period.end);
        }
        if let Some(state) = self.subsystems.cluster_state.running_mut() {
            state.cluster.was_busy(period);
        }
    }
}
