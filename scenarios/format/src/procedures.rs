//! What a scenario needs to follow the procedures of the manual: configuration files, and the orders that act on a
//! machine. Only the simulator has them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::order::Order;

/// Whether the servers can change their configuration files.
#[derive(Clone, Copy, PartialEq, Eq, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ConfigFile {
    /// CONFIG REWRITE changes what the next process reads.
    Writable,
    /// CONFIG REWRITE fails, as in a container. The data directory stays writable.
    ReadOnly,
}

impl Order {
    /// Tells whether the order is a step of a procedure. The time of `[faults]` lasts until all such steps are done.
    pub fn is_procedure_step(&self) -> bool {
        matches!(
            self,
            Order::Stop { .. }
                | Order::Start { .. }
                | Order::Interrupt { .. }
                | Order::SwitchOver { .. }
                | Order::CreateGroup { .. }
                | Order::RecoverGroup { .. }
                | Order::Demote { .. }
                | Order::BackUp { .. }
                | Order::Restore { .. }
                | Order::HoldSyncs { .. }
                | Order::ShortenLog { .. }
                | Order::RemoveFiles { .. }
                | Order::TakeFiles { .. }
                | Order::PutFiles { .. }
                | Order::EditReplicaof { .. }
                | Order::StrayStart { .. }
                | Order::MoveFromRedis { .. }
                | Order::Wait { .. }
                | Order::Settle
        )
    }

    /// Tells whether the order works on the simulated disk, which real servers do not use.
    pub fn needs_simulated_disk(&self) -> bool {
        matches!(
            self,
            Order::BackUp { .. }
                | Order::Restore { .. }
                | Order::HoldSyncs { .. }
                | Order::ShortenLog { .. }
                | Order::TakeFiles { .. }
                | Order::PutFiles { .. }
        )
    }
}
