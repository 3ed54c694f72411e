//! Active-active replication between sites, as operation-based CRDTs with causal delivery. This crate decides
//! what sites send each other and how it merges. It reaches keys through [`Store`], and knows neither
//! commands nor sockets.
//!
//! Unlike most CRDTs, these keep no permanent metadata. A value has a version only until it is causally
//! stable, so a key that all sites have costs nothing, and a delete leaves no tombstone. Much of the protocol
//! serves one rule that follows from this: a write can merge only at a site that still has the versions of
//! all writes that are concurrent with it.
//!
//! # Terms
//!
//! ## Writes
//!
//! - A **site** is one deployment that takes writes: a primary with its replicas, a group, or a cluster.
//! - A **range** ([`SlotRange`]) is a run of slots that is replicated on its own. Everything below exists
//!   once for each range. A site that is no cluster has a single range.
//! - A **writer** ([`Writer`]) is one primary of a site, from its promotion or start until it ends or its
//!   dataset is replaced.
//! - An **element** is the unit of merging: a string, a field, a member, an element of a list, or an entry of
//!   a stream.
//! - An **effect** ([`Effect`]) is what a command did to an element or a key: it put a value, added to a
//!   number, or removed something. An **edit** ([`Edit`]) is an effect on one place within an element, such
//!   as a member of a JSON document.
//! - A **batch** ([`Batch`]) holds the effects of one turn of the server, and is applied atomically. Each
//!   writer numbers its batches, and is called their **author**.
//! - A **version** ([`Version`]) names a batch, and so the values that the batch has put. "The versions"
//!   ([`Versions`]) are all the metadata that a site keeps in order to merge concurrent writes.
//! - A **version vector** ([`VersionVector`]) is a set of batches: for each writer, those up to a number.
//! - The **causal context** of a batch is the version vector of what its author had seen. The code calls it
//!   `knew`. Two writes are **concurrent** if neither is in the causal context of the other.
//!
//! ## Dropping versions
//!
//! - A batch is **safe** at a site when no failover or restart can take it from that site. A site's
//!   **report** tells the others which batches are safe there.
//! - A batch is **agreed** when every site has reported it. That is causal stability: no concurrent batch can
//!   arrive any more.
//! - A batch is **stable** at a site when that site drops its versions. Normally stable and agreed are the
//!   same. When a site is away and the versions reach their limit, the others make batches **forced stable**
//!   without its report.
//! - The **log** holds the batches that some site may lack. The **backlog** holds agreed batches a little
//!   longer, for a site that turns out to have lost them. A batch that has left both is **dropped**.
//!
//! ## Recovery
//!
//! - A batch is **late** at a site if its author had not seen a batch that is stable there. The site cannot
//!   merge it, and the two have to recover in one of the following ways.
//! - In a **full sync** a site takes the dataset of another one with its versions, and adds its own writes to
//!   it ([`Recovery`]).
//! - To **rebase** batches ([`Rebaser`]) is to write them again, as if their author had seen the stable
//!   values.
//! - **Reconciliation** takes the place of merging when versions or batches are gone. It is either a rebase
//!   or a comparison of keys ([`ChangedKeys`]). It can lose writes, and reports the keys at which it may
//!   have.
//! - A **fork** is a dataset that counts a batch which no log has. Other sites can follow it only by a full
//!   sync.
//!
//! ## Expiry
//!
//! - A **tentative expiry** is the delete of an expired key, until it is stable. A concurrent longer expiry
//!   time cancels it.
//! - A **generation** is one life of a name, from a SET or the write that creates the key. It has a deadline
//!   of its own.
//! - A **birth** is the write that creates a key, or puts another key in its place. A prolongation counts only
//!   for a key whose birth its author had seen.
//! - **Namesakes** are generations of one name that different sites have begun concurrently.
//! - A **contest** ([`Contest`]) is a key at which a merge has brought namesakes together. The primary
//!   expires those whose deadline has passed.
//!
//! # The normal course of a write
//!
//! The examples in this crate have three sites: fra, nyc and sgp. Elsewhere in the comments, numbered events
//! with these names show what would happen *without* the rule beside which they stand.
//!
//! 1. A client of fra runs a command, which changes fra's keys at once. [`State::note`] adds its effects to
//!    the open batch, and gives the new values that batch's version.
//! 2. At the end of the turn, [`State::seal`] puts the batch into the log. It also goes into fra's
//!    replication stream, as a [`Record`].
//! 3. [`Exchange::send_batches`] sends the batch to nyc and sgp.
//! 4. At nyc the batch waits until its whole causal context has been applied ([`Ledger::fit`]). Then
//!    [`Exchange::next_record`] returns it, and [`State::merge`] applies it. Each effect replaces only the
//!    values that its author had seen, so concurrent values stay side by side.
//! 5. When the batch is safe at a site ([`Exchange::secured`]), that site reports it in its next [`Status`].
//! 6. A site that has the reports of all sites writes a [`Record::Stable`]. The versions are dropped, and the
//!    batch moves from the log to the backlog.
//!
//! # The two halves of the crate
//!
//! - [`State`] belongs to the dataset: the [`Ledger`] of batches, and the [`Versions`] of values. The
//!   replication stream carries every change of it as a [`Record`], so replicas and the append-only file have
//!   the same state.
//! - [`Exchange`] belongs to one writer: what it knows of the other sites, and what it sends them. An
//!   exchange is never stored, and the next writer begins with an empty one.
//!
//! `engine/site/README.md` explains the design, and `docs/sites-reference.md` states how conflicts resolve.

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
    Action, Connection, Exchange, Observed, Options, PeerState, PeerView, Provenance, Published, Recovery,
    Risk, Standing, run_bytes, version_share_bytes,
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
pub use versions::{Circumstances, Contest, ContestSearch, Element, Name, Resolution, Value, Versions};
