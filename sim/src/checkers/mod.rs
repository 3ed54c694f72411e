//! The checkers of a run. Each checks one property, using only what clients and operators can observe, and returns a
//! measurement rather than a yes or no: asynchronous replication may lose a bounded window of writes, and no more.
//! The tests of each checker include a violation that it must find.
//!
//! # Terms
//!
//! - The **history** lists the operations of all clients in the order of their starts. They are numbered from 1, and a
//!   write stores its own number, so each value names the operation that wrote it.
//! - An operation is **acknowledged** if its client got a successful reply, and **refused** if it surely had no effect.
//!   Otherwise its outcome is **unknown**: it may take effect at any later time, or never.
//! - A client may send an operation of unknown outcome again. Each such **attempt** may take effect, and
//!   `Operation::sends` counts them.
//! - A **register** is a key that is overwritten and read. A **counter** is one that is incremented by one and read.
//! - The **final data** is what the servers hold after all clients have stopped.

mod atomicity;
mod cluster_view;
mod deliveries;
mod divergence;
mod fencing;
mod linearizability;
mod locks;
mod lost_writes;
mod memory;
mod offsets;
mod pipelines;
mod pubsub;
mod rate_limits;
mod replica_reads;
mod sessions;
mod stale_reads;
mod transactions;
mod withdrawn_reads;

pub use crate::history::{LockHold, ReceivedMessage, Subscription};
pub use atomicity::{AtomicityViolations, check_atomicity};
pub use cluster_view::{
    ClusterView, Member, ObservedView, double_votes, epoch_conflicts, info_fields, owner_conflicts,
    replicas_of_replicas, replication_cycles, unexpected_members,
};
pub use deliveries::{DeliveryReport, check_deliveries};
pub use divergence::{DatasetSample, Divergence, find_divergences};
pub use fencing::{FencingReport, check_fencing};
pub use linearizability::{Linearizability, linearizable, linearizable_keys};
pub use locks::{LockOverlap, lock_overlaps};
pub use lost_writes::{LostWrites, lost_writes};
pub use memory::{MEMORY_SLACK_BYTES, MemoryLimitViolation, MemoryReport, MemorySample, check_memory};
pub use offsets::{ImpossibleOffset, OffsetSample, impossible_offsets};
pub use pipelines::reordered_requests;
pub use pubsub::{DELIVERY_TIME_MAX, MessageOrder, PubSubReport, check_pubsub};
pub use rate_limits::{RateLimitReport, check_rate_limits};
pub use replica_reads::backdate_reads;
pub use sessions::{SessionViolations, check_sessions};
pub use stale_reads::{StaleReads, stale_reads};
pub use transactions::{
    AnomalyKind, TransactionAnomaly, TransactionOrder, TransactionReport, check_transactions,
    torn_transactions,
};
pub use withdrawn_reads::{withdrawn_events, withdrawn_reads};

#[cfg(test)]
mod test_histories;
