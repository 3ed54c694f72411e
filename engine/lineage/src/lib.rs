//! Who leads, and whose data counts, among **plain** servers: those in no cluster and no group, whose roles operators or
//! sentinels choose. [`Plain`] is one server's part of these rules, as a state machine without input or output.
//!
//! Replication between plain servers is asynchronous, and nothing elects a primary, so two of them can lead at once. The
//! rules promise this much:
//!
//! - A restart of one server loses no write that another one has, if that one calls in time.
//! - No key is discarded without a copy in a file, or an order or a decision that has given it up. The exception is a dataset
//!   in its first minute, which gives way to a lost one.
//! - No restart takes back an order or a decision on which a server has acted.
//! - A wait that only an operator can end is a [`Conflict`], which names the command that ends it.
//!
//! # Terms
//!
//! - A **history** is one stream of writes, named by a **replication id**, and an **offset** counts its bytes. A server
//!   that begins to lead continues its data under a new id.
//! - The **lineage** ([`Lineage`]) lists the ids that the data has passed through. It travels with the data: in files, and
//!   from a primary to its replicas. Its first id names the **dataset**. One lineage **covers** another if it has all of
//!   its writes.
//! - A **decision** is a promotion, or the first time that a server leads with restored data. The **epoch** of a lineage is
//!   the time of its latest decision, or just after the one before if that time is not known. A restart is no decision. A counter could not take the place of the time, because a
//!   restored server cannot know what it has missed.
//! - A server is **ahead** of another if it has the same dataset in a later epoch, or in the same epoch with all of the
//!   other's writes and more.
//! - The **record** ([`Record`]) is a small file with what a restart must not forget, above all the role.
//! - A server's **peers** may have writes that its files lack: its replicas, or the primary that it has last synced from.
//! - A **report** ([`Report`]) is what a server tells another about itself. One sends its report as a **question**, which
//!   is also called a **call**, and gets the other's as the **answer**.
//!
//! # The roles
//!
//! A server has one [`Role`], and only an [`Order`] changes it. These are all orders, by the role in which they are given:
//!
//! | role | what happens | order | module |
//! | --- | --- | --- | --- |
//! | loading | The record, or else the configuration, names a primary | `Follow` | `start` |
//! | | The files or the record may be outdated | `Wait` | `start` |
//! | | The record has peers, or a lost dataset is awaited | `CatchUp` | `start` |
//! | | Anything else | `Lead` | `start` |
//! | catching up | No caller is ahead any more, and no lost dataset is awaited | `Lead` | `catch_up` |
//! | | A caller has replaced this server, or this server learns so by asking | `Follow` | `catch_up`, `doubt` |
//! | leading | A former replica brings the dataset that this server has lost | `CatchUp` | `catch_up` |
//! | | Its recorded promotion turns out to be outdated | `Follow` | `doubt` |
//! | | The target of FAILOVER is in sync | `Follow` | `handover` |
//! | leading or catching up | Its successor leads with the dataset that this server has lost | `Follow` | `successor` |
//! | following | Its configured primary has replaced the recorded one | `Follow` | `doubt` |
//! | | It is configured as a primary, and its recorded primary waits for it | `CatchUp` or `Lead` | `doubt` |
//! | | Its primary hands the role over, or its own handover fails | `Lead` | `handover` |
//! | | It turns out to follow itself | `Lead` | `roles` |
//! | any but loading | REPLICAOF | `Follow` or `Lead` | `roles` |
//!
//! Without a change of its role, a primary can stop taking writes (`mandate`) or refuse a replica (`empty_start`), and a
//! replica can put off or refuse a sync (`exchange`, `discarding`).
//!
//! `decisions` keeps the record, `files` and `restore` judge the data files, and `tracker` keeps the lineage in step with
//! the data. `generation` is a short form of the lineage inside each replication id.
//!
//! In the comments, P is a primary, and Q and R are its replicas. Numbered events show what would happen *without* the
//! rule beside which they stand.
//!
//! # Calling contract
//!
//! Most calls take a [`Situation`], in which the server describes itself. After any call, poll events until there are none.
//! Between two requests, poll the order, and carry it out as `roles` describes. Call [`Plain::review`] several times a
//! second, which stands in for all timers. `docs/lineage.md` has the rules as operators see them.
#![forbid(unsafe_code)]

mod catch_up;
mod conflict;
mod conflicts;
mod decisions;
mod discarding;
mod doubt;
mod empty_start;
mod event;
mod exchange;
mod files;
mod generation;
mod handover;
mod lineage;
mod mandate;
mod order;
mod peers;
mod plain;
mod record;
mod report;
mod restore;
mod roles;
mod situation;
mod start;
mod successor;
mod tracker;

pub use catch_up::CALL_PERIOD;
pub use conflict::{Conflict, Kind as ConflictKind};
pub use decisions::{Decisions, Setup};
pub use discarding::{Keeping, Loss, Verdict};
pub use event::{Callee, Event};
pub use exchange::{Judgement, Question};
pub use files::{DataFile, Replacement};
pub use generation::{Generation, rank_of_history};
pub use handover::{Handover, HandoverStep};
pub use lineage::{Entry, Lineage};
pub use mandate::{Claim, removed_sentinel};
pub use order::{FollowReason, History, Order};
pub use peers::Storage;
pub use plain::{Fitness, Plain};
pub use record::{Record, ReplicaOf};
pub use report::{Report, Standing};
pub use restore::Restore;
pub use situation::{AttachedReplica, Link, Role, Sentinels, Settings, Situation, Stream, Transfer};
