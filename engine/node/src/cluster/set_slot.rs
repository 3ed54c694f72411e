//! CLUSTER SETSLOT. The primary first sends the change to its replicas, in the replication stream. It applies
//! the change when all replicas that are in sync have acknowledged it, and refuses it after a timeout. Valkey
//! 8 documents the same. Otherwise a failover could undo what the operator was told:
//!
//! 1. A marks a slot as migrating, and some of its keys move to B.
//! 2. A fails, and is replaced by a replica that does not know that the slot is open.
//! 3. That replica reports the moved keys as missing, instead of redirecting clients to B.

use squall_clock::{Mono, Nanos};
use squall_cluster::{Cluster, NodeId, SetSlot, Slot};
use squall_commands::{ClientId, CommandError};
use squall_replication::ReplicaKey;
use squall_resp::Args;
use squall_store::parse_i64;

use super::commands;

/// Requests that wait for the replicas.
#[derive(Default)]
pub(crate) struct SetSlotRequests {
    pub waiting: Vec<WaitingRequest>,
    /// Requests that have opened a slot, and wait until the shard would still know that after a crash.
    pub opened: Vec<OpenedSlot>,
    /// Replicas that know which slots are open.
    pub informed_replicas: Vec<ReplicaKey>,
}

pub(crate) struct WaitingRequest {
    pub slot: Slot,
    pub step: SetSlot,
    pub client: ClientId,
    /// Position of the change in the replication stream.
    pub offset: u64,
    /// The time at which the request is refused if the replicas have not acknowledged it.
    pub until: Mono,
}

pub(crate) struct OpenedSlot {
    pub client: ClientId,
    /// The number of the request that secures the opening of the slot.
    pub securing: u64,
    /// The time at which the client gets OK at the latest. The slot is open in any case, and each key that
    /// moves is secured by itself.
    pub until: Mono,
}

impl WaitingRequest {
    /// Whether the new owner has claimed the slot in the meantime, so that the request has reached its goal.
    /// Waiting on could be in vain: a primary that loses its last slot in this way becomes a replica, and its
    /// replicas leave it without an acknowledgement.
    pub fn is_settled(&self, cluster: &Cluster) -> bool {
        let owner = cluster.owner(self.slot).map(|node| node.id);
        owner != Some(cluster.myself().id) && owner.map(SetSlot::Owner) == Some(self.step)
    }
}

/// Parses `CLUSTER SETSLOT slot MIGRATING|IMPORTING|NODE node-id | STABLE [TIMEOUT milliseconds]`. The node
/// id is not looked up, because a replica may hear of a node before it has met it.
pub(crate) fn parse(args: Args<'_>) -> Result<(Slot, SetSlot, Option<Nanos>), CommandError> {
    let slot = commands::slot(args.at(2))?;
    let node = || match args.get(4) {
        Some(name) => NodeId::parse(name)
            .ok_or_else(|| CommandError::Bytes([b"ERR I don't know about node ", name].concat())),
        None => Err(CommandError::line(UNKNOWN_ACTION)),
    };
    let word = args.at(3).to_ascii_lowercase();
    let (step, rest) = match word.as_slice() {
        b"stable" => (SetSlot::Stable, 4),
        b"migrating" => (SetSlot::Migrating(node()?), 5),
        b"importing" => (SetSlot::Importing(node()?), 5),
        b"node" => (SetSlot::Owner(node()?), 5),
        _ => return Err(CommandError::line(UNKNOWN_ACTION)),
    };
    let timeout = match (args.len() - rest, args.get(rest).map(<[u8]>::to_ascii_lowercase).as_deref()) {
        (0, _) => None,
        (2, Some(b"timeout")) => {
            let ms = parse_i64(args.at(rest + 1)).and_then(|ms| u64::try_from(ms).ok());
            Some(ms.ok_or(CommandError::line("ERR timeout is not an integer or out of range"))?)
        }
        _ => return Err(CommandError::line(UNKNOWN_ACTION)),
    };
    Ok((slot, step, timeout.map(Nanos::from_millis)))
}

const UNKNOWN_ACTION: &str = "ERR Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP";
