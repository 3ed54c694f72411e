//! How a replica replaces its primary, after a failure or by a manual failover.
//!
//! - `eligibility`: whether a replica's copy is recent enough to stand;
//! - `candidate`: when a replica starts an election, and what it does with the votes;
//! - `voter`: which candidate a primary votes for, at most once per epoch, on disk before the vote is sent;
//! - `manual_failover_replica`, `manual_failover_primary`: the two sides of a manual failover;
//! - `restarted_primary`: a primary that restarts with fewer writes than its replicas have.
//!
//! A manual failover loses no write, because the primary accepts none until its replica has all of them:
//!
//! ```text
//! replica                                 primary                                  voters
//!    | CLUSTER FAILOVER                      |                                        |
//!    |-- MFSTART --------------------------->| PauseWrites; writes_paused(offset)     |
//!    |<- PING, flag PAUSED, offset ----------|                                        |
//!    | applies the stream up to the offset   |                                        |
//!    |-- FAILOVER_AUTH_REQUEST, flag FORCEACK --------------------------------------->|
//!    |<- FAILOVER_AUTH_ACK -----------------------------------------------------------|
//!    | majority: new epoch on disk; Promote  |                                        |
//!    |-- PONG with the slots --------------->| Follow; ResumeWrites                   |
//! ```
//!
//! - FORCE skips the primary's part, TAKEOVER the votes as well.
//! - A primary that shuts down, or that restarted with too few writes, sends MFSTART to its best replica,
//!   which then acts as if it had received CLUSTER FAILOVER.
//! - The replica gives up after `cluster-manual-failover-timeout`. The primary may resume only when it knows
//!   that the replica has not won; `manual_failover_primary` says how.

mod candidate;
mod eligibility;
mod manual_failover_primary;
mod manual_failover_replica;
mod restarted_primary;
mod voter;

pub(crate) use candidate::Election;
pub(crate) use eligibility::Recency;
pub(crate) use manual_failover_primary::FailoverPause;
pub use manual_failover_replica::FailoverKind;
pub(crate) use manual_failover_replica::ManualFailover;
