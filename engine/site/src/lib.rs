//! Active-active replication between sites, as operation-based CRDTs with causal delivery. This crate decides what sites
//! send each other and how it merges. It reaches keys through [`Store`], and knows neither commands nor sockets.
//!
//! A value has a version only until it is causally stable. So a key that all sites have costs nothing, and a delete
//! leaves no tombstone.
//!
//! | word | meaning |
//! | --- | --- |
//! | writer | one primary of a site, from its promotion or start to its end |
//! | effect | what a command did to one element: it put a value, added to a number, or removed something |
//! | edit | an effect on one place within an element, such as a member of a JSON document |
//! | batch | the effects of one turn. Each writer numbers its batches, and a batch is applied atomically |
//! | version vector | for each writer, the number of its last batch that is applied |
//! | stable | causally stable: every site has it, and no failover can lose it |
//! | backlog | stable batches that stay in the log, for a site that turns out to have lost them |
//! | forced stable | treated as stable although a site is away, since the versions of edits have reached their limit |
//! | fork | a dataset that other sites can follow only by a full sync |
//! | reconciliation | what takes the place of merging when versions or batches are gone. It can lose writes, and reports them |
//! | tentative expiry | the delete of an expired key, until it is stable. A concurrent longer time cancels it |
//! | generation | one life of a name, from a SET or the write that creates the key. It has a deadline of its own |
//! | namesakes | generations of one name that different sites have begun concurrently |
//! | contest | a key at which a merge has brought namesakes together. The primary expires those that have passed |
//! | concurrent | said of values of one element whose authors did not know of each other |
//!
//! - [`State`] belongs to the dataset: the [`Ledger`] of batches, and the [`Versions`] of values. [`Record`]s in the
//!   replication stream change it, so replicas and the append-only file have the same.
//! - [`Exchange`] belongs to one writer: what it knows of the other sites, and what it sends them.

#![forbid(unsafe_code)]

mod changed_keys;
pub mod codec;
mod edit;
mod effect;
mod exchange;
mod invariants;
mod ledger;
mod log;
mod message;
mod rebase;
mod record;
mod slot_range;
mod state;
mod store;
mod stored;
mod table;
mod version_vector;
mod versions;

pub use changed_keys::ChangedKeys;
pub use edit::{Edit, Number, Operation, Patch, Segment, Stamp, Undo};
pub use effect::{Change, Effect, Effects, Elements, Kind, Merging, Step};
pub use exchange::{
    Action, Connection, Exchange, Observed, Options, PeerState, PeerView, Published, Recovery, Standing,
    run_bytes, version_share_bytes,
};
pub use ledger::{Batch, Fit, Ledger};
pub use message::{Comparison, FORMAT, Message, Protocol, Status};
pub use rebase::{Loser, Present, Rebase, Rebaser};
pub use record::Record;
pub use slot_range::SlotRange;
pub use state::State;
pub use store::{Content, Key, Saved, SavedKey, Store};
pub use stored::StateReader;
pub use table::Table;
pub use version_vector::{Version, VersionVector, Writer};
pub use versions::{Circumstances, Contest, Element, Name, Resolution, Value, Versions};
