//! Sentinel as one deterministic state machine ([`Sentinel`]): it watches replica sets of one primary and its replicas,
//! agrees with other sentinels that a primary is down, and makes a replica the primary. Its input is the time, the
//! bytes of its connections and the results of what it has asked for; its output is [`Effect`]s.
//!
//! - `sentinel`: the state machine and its calls; `core`: what all replica sets share; `effect`: its output;
//! - `config`: the file sentinel.conf, read at start and rewritten whenever something durable changes;
//! - `replica_set`, `server`, `peer`: a monitored replica set; one of its servers; another sentinel;
//! - `link`: connections to servers and sentinels, and the requests on them; `server_info`: replies to INFO;
//! - `hello`: the messages by which sentinels find each other and spread configurations;
//! - `seats`: which sentinels have been replaced;
//! - `detection`: when a server is down, subjectively and objectively; `votes`: who leads a failover;
//! - `staleness`: replicas with old data; `demoted_primary`: a primary that calls itself a replica;
//! - `lease`: what a primary is told, so that it notices when it is cut off;
//! - `failover`: the steps of a failover, and the choice of the replica; `reconfiguration`: servers with a wrong role;
//! - `clients`, `users`, `command_table`, `commands`: clients of this sentinel;
//! - `events`: what they, the log and scripts are told; `figures`: what the metrics show;
//! - `scripts`: the queue of scripts.
//!
//! How to call it: after any call, poll effects until there are none, then wait for input, or until `poll_timeout`.
//! The behaviour is that of Redis Sentinel as documented, and as observed of redis-server 7.0.
//!
//! Invariants:
//! - **One vote per epoch**, on disk before it is sent. An epoch is on disk before it is announced.
//! - **One failover at a time**: who has voted for one leader does not vote for another while that one may be at work.
//! - **Only monotonic time is measured.** Steps of the wall clock change nothing.
#![forbid(unsafe_code)]

mod clients;
mod command_table;
mod commands;
mod config;
mod conflicts;
mod core;
mod demoted_primary;
mod detection;
mod effect;
mod epoch;
mod events;
mod failover;
mod figures;
mod hello;
mod lease;
mod link;
mod options;
mod peer;
mod reconfiguration;
mod reconnection;
mod replica_set;
mod scripts;
mod seats;
mod sentinel;
mod server;
mod server_info;
mod staleness;
mod users;
mod votes;

pub use config::{ConfigError, SentinelConfig, is_sentinel_line};
pub use effect::{ConnectionId, Effect, ScriptEnd, ScriptId};
pub use figures::{Figures, PrimaryFigures, Quorum};
pub use options::{Options, RemoteAccess, Timings};
pub use sentinel::Sentinel;
pub use users::check_user_lines;
