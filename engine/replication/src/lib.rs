//! Replication as two state machines without input or output. [`Primary`] serves the replicas of this server,
//! and [`Replica`] follows this server's own primary. The behaviour is that of Redis 7 and its documentation
//! of PSYNC. Neither machine knows keys: the server produces and applies the bytes, and all decisions here
//! are about positions.
//!
//! # Terms
//!
//! - The **stream** is the sequence of write commands that a primary has executed. An **offset** counts its
//!   bytes. A **unit** is one command, or MULTI to EXEC, and is applied as a whole.
//! - A **history** is one stream from its beginning, and a **replication id** names it. A [`Position`] is an
//!   id and an offset.
//! - The **backlog** is the end of the stream, which a server keeps in memory.
//! - A **dataset** is a snapshot of all keys at one position, in the RDB format.
//! - In a **partial synchronisation** a replica continues from its position, out of the backlog. In a **full
//!   synchronisation** it gets a dataset first. In a **rewind** a server whose history has parted from its
//!   primary's gets only the keys that differ.
//! - A replica is **attached** once it has sent PSYNC, and **online** once it is being sent the stream.
//!
//! # The normal course
//!
//! A replica connects, introduces itself, and names its position. If that is a point of the primary's history
//! and still in the backlog, the stream continues from there. Otherwise the primary sends a dataset, and then
//! the stream from the dataset's position. The replica acknowledges what it has applied. The primary does not
//! wait for that, unless a client asks with WAIT. With the replica on the left:
//!
//! ```text
//! PING                                 ->
//!                                      <-  +PONG            (-NOAUTH also shows a running primary)
//! AUTH [user] password                 ->
//! REPLCONF listening-port 6380         ->
//! REPLCONF ip-address 10.0.0.7         ->
//! REPLCONF capa eof capa psync2        ->
//! REPLCONF version 8.2.1               ->
//!                                      <-  +OK for each; an error to a REPLCONF is ignored
//! REPLCONF lineage <text>              ->                   (outside clusters and groups)
//!                                      <-  +LINEAGE <text>  (the server decides whether to go on)
//! PSYNC <replid> <offset + 1>          ->                   (PSYNC ? -1 without a history)
//!                                      <-  \n \n            (while the primary prepares)
//!                                      <-  +CONTINUE [<replid>]   the stream continues after <offset>
//!                                      or  +FULLRESYNC <replid> <offset>
//!                                          $<length> and the RDB file, or
//!                                          $EOF:<40 bytes> the RDB file, and the 40 bytes again
//! \n \n                                ->                   (while the replica loads)
//! REPLCONF ACK <offset>                ->                   each second, and when asked
//!                                      <-  the stream: commands, SELECT, PING, REPLCONF GETACK *
//! ```
//!
//! # Invariants
//!
//! - **An offset counts all bytes of the stream**, including PING. So equal positions mean equal datasets,
//!   which is all that a partial synchronisation checks.
//! - **An offset moves when its bytes are applied**, not when they arrive. The server reports each applied
//!   unit to the [`Replica`], which then acknowledges it and returns its bytes unchanged for this server's
//!   own backlog.
//! - **Two histories never share an id.** The id changes on promotion, when a backlog is dropped, and when
//!   the primary's id changes.
//!
//! In the comments, P is a primary, and R and S are replicas. Numbered events show what would happen
//! *without* the rule beside which they stand.
#![forbid(unsafe_code)]

mod backlog;
mod history;
mod lag;
mod primary;
mod replica;

pub use backlog::Backlog;
pub use history::{History, Position, ReplId, ReplOffset, last_common_position};
pub use lag::Lag;
pub use primary::{
    DatasetFormat, EofMark, Framing, Introduction, OutputLimit, Primary, PrimaryEvent, PrimaryOptions,
    PsyncReply, ReplconfError, ReplconfReply, ReplicaInfo, ReplicaKey, SecuringReplica, SyncCounts,
    SyncRequest, ToSecure, WantedDataset,
};
pub use replica::{
    EXPECT_NODE, LINEAGE, LINEAGE_OPTION, LinkState, Replica, ReplicaEvent, ReplicaOptions,
    STARTED_WITH_LESS, WRONG_NODE, check_plaintext,
};
