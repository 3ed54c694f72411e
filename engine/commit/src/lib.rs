//! Makes a request with keys on several shards strictly serializable, by two-phase commit with locks. The crate does no
//! I/O and knows no commands: it says which message to send, which commands to run, and what to add to the replication
//! stream.
//!
//! # Terms
//!
//! - The **proxy** is the server that the client is connected to. It drives an [`Attempt`], and stores nothing. Each
//!   attempt has a new id, so that a late answer about an earlier one cannot drop its parts.
//! - A **part** is the request's commands for one shard, whose primary is a [`Participant`].
//! - The **home** is the first slot that the request writes. Its shard keeps the decision.
//! - A [`Claim`] names a key or a whole slot, for reading or for writing. A **hold** is the lock on the claims of one part.
//!   It exists only in a primary's memory, and may be **broken** at any time.
//! - The **table** has a shard's stored parts and decisions. It belongs to the dataset, and changes only by a [`Record`]
//!   in the replication stream.
//! - A stored part is **driven** while a proxy's link looks after it, and an **orphan** otherwise.
//! - The **gate** is the wait of a reply until the shard has committed everything that precedes it.
//! - An **ordinary request** is one that runs at a single shard, without this protocol.
//!
//! # The normal course
//!
//! The proxy drives four rounds, and sends the messages of each in parallel.
//!
//! 1. **Hold.** Each shard holds the keys of its part. Nothing is written.
//! 2. **Prepare.** Each shard but the home's acts. A part that only reads runs, and releases its keys. A part that writes
//!    is stored without running.
//! 3. **Decide.** The home's shard runs its part, and records the decision.
//! 4. **Finish.** The stored parts run.
//!
//! No part needs an undo, because none writes before the decision. After a refusal in the first three rounds, the proxy
//! drops all parts and tries again. An orphan asks the home for the decision, and the home forgets that decision when the
//! other writers have no such part any more.
//!
//! # What the caller has to ensure
//!
//! - **An [`Action`] is one transaction in the stream.** A failover could otherwise keep a decision without the home's
//!   writes, or run a part twice.
//! - **Every reply but that of round 1 passes the gate, and so does every answer to a [`Question`].** Others would
//!   otherwise act on a part or a decision that a failover then takes back.
//! - **Only the primary that owns a slot takes messages about it, and only while it has its group's lease.** A deposed
//!   primary would deny a decision that its successor has made.
//! - **Holds are broken when the server gives up its role or the slot**, since others can change the keys from then on.
//! - **A slot changes its owner only after [`Participant::vacate`].** The new owner would deny the parts and decisions
//!   that name the slot.
//! - **Ordinary requests, also reads, ask [`Participant::admit`].** They could otherwise fall between the rounds.
#![forbid(unsafe_code)]

mod attempt;
mod holds;
mod locks;
mod message;
mod participant;
mod recovery;
mod table;

pub use attempt::{Attempt, Outcome, Round};
pub use holds::{Admitted, Notice};
pub use locks::Claim;
pub use message::{AttemptId, Duty, Offer, Question, Refusal, Reply, Topic, Verb};
pub use participant::{Action, Counts, Participant, Step};
pub use table::Record;

/// The number of a hash slot.
pub type SlotNumber = u16;
/// A connection of the participant's server: a proxy's link, or the client of an ordinary request.
pub type Connection = u64;
