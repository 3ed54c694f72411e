//! Replication as two state machines without input or output. [`Primary`] serves the replicas of this server;
//! [`Replica`] follows this server's own primary. Neither knows keys: a dataset is a sequence of bytes that
//! the server writes and reads, the stream of commands after it is bytes too, and all decisions are about
//! positions in that stream.
//!
//! The behaviour is that of Redis 7 and its documentation of PSYNC. The protocol, with the replica on the left:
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
//! Invariants:
//! - **An offset counts all bytes of the stream**: a replication id and an offset identify one byte history
//!   ([`Position`]).
//! - **An offset moves when its bytes are applied**: the server reports each applied unit (a command, or
//!   MULTI to EXEC) to the [`Replica`], which then acknowledges it and returns its bytes unchanged for this
//!   server's own backlog.
//! - **Two histories never share an id**: the id changes on promotion, when a backlog is dropped, and when
//!   the primary's id changes.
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
    EofMark, Framing, OutputLimit, Primary, PrimaryEvent, PrimaryOptions, PsyncReply, ReplconfError,
    ReplconfReply, ReplicaInfo, ReplicaKey, SecuringReplica, SyncCounts, SyncRequest, ToSecure,
    WantedDataset,
};
pub use replica::{
    EXPECT_NODE, LinkState, Replica, ReplicaEvent, ReplicaOptions, WRONG_NODE, check_plaintext,
};
