//! Memory that a node uses, for observers outside: a summary of INFO and CLUSTER LINKS.

use squall_commands::Engine;

/// The memory that the parts of a node use, in bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct MemoryUsage {
    pub dataset: u64,
    /// The replication stream as it is kept for replicas, slow ones included.
    pub stream: u64,
    /// Buffers of clients.
    pub clients: u64,
    /// The longest queue of a cluster bus link.
    pub bus_link: u64,
}

impl MemoryUsage {
    pub(crate) fn of(engine: &Engine, bus_link: u64) -> MemoryUsage {
        MemoryUsage {
            dataset: (engine.data.memory_bytes() + engine.site_bytes()) as u64,
            stream: engine.node_status.replication_buffers.stream_bytes,
            clients: engine.clients.memory_bytes(|session| !session.is_replica()),
            bus_link,
        }
    }
}
