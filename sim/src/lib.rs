//! Deterministic simulation of distributed systems: machines with their own links, disks and clocks on one thread,
//! faults that can be printed and replayed, clients that record a history, and checkers for that history. One program
//! and one seed give one trace, byte for byte.
//!
//! Any code that is generic over [`squall_net::Host`](net::Host) runs here unchanged:
//!
//! ```
//! use squall_sim::net::{Address, Endpoint, Host, Listener};
//! use squall_sim::{World, WorldOptions, run};
//! use std::rc::Rc;
//! use tokio::io::{AsyncReadExt, AsyncWriteExt};
//!
//! // The same seed always gives the same run.
//! let run = run(7, WorldOptions::default(), |world: World| async move {
//!     let server = world.add_machine("server");
//!     world.start(server, Rc::new(|host| Box::pin(async move {
//!         let address = Address { host: "*".to_owned(), port: 80 };
//!         let mut listener = host.listen(&Endpoint::Tcp(address), 16).await.unwrap();
//!         let mut stream = listener.accept().await.unwrap();
//!         stream.write_all(b"hello").await.unwrap();
//!     })));
//!     let client = world.add_machine("client");
//!     world.start(client, Rc::new(|host| Box::pin(async move {
//!         let address = Address { host: "server".to_owned(), port: 80 };
//!         let mut stream = host.connect(&address, None).await.unwrap();
//!         let mut text = String::new();
//!         stream.read_to_string(&mut text).await.unwrap();
//!         assert_eq!(text, "hello");
//!     })));
//!     world.sleep(squall_sim::Nanos::from_secs(1)).await;
//! })
//! .unwrap();
//! assert_eq!(run.simulated.as_secs(), 1);
//! ```
//!
//! [`experiment`] runs a test with many seeds and faults, reduces a failure, and writes a page about it.
//! `examples/lock_service.rs` tests a lock service that way, with a checker for mutual exclusion.
//!
//! # Determinism
//!
//! Code in a simulated world must get time, random numbers, connections, files and tasks from its host only. A
//! `HashMap` with the standard hasher, a thread, or a sleep of tokio makes two runs of one seed differ.
//!
//! # Where to read on
//!
//! `world` (the event loop), `machine`, `handshake`, `transport` and `connection` (the network), `disk`, then `fault`,
//! `history`, `workload` and [`checkers`]. Of madsim, only the executor is used: tasks, their seeded scheduling, and
//! the end of a node's tasks. Network, files and clocks are this crate's own.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

#[cfg(not(madsim))]
compile_error!(
    "squall-sim needs `--cfg madsim`: .cargo/config.toml sets it, unless RUSTFLAGS is exported, which replaces it"
);

mod any_client;
pub mod checkers;
mod client;
mod clock;
mod cluster_bus;
mod cluster_client;
mod connection;
mod datagram;
mod disk;
mod event_queue;
pub mod experiment;
mod fault;
mod former_files;
mod handshake;
mod held_output;
mod history;
mod host;
#[doc(hidden)]
pub mod junit;
mod known_nodes;
mod link;
mod machine;
mod multiplexer;
mod network_control;
mod network_paths;
#[doc(hidden)]
pub mod page;
mod quantity;
#[doc(hidden)]
pub mod random;
mod sentinel_client;
mod session;
mod stream;
mod testbed;
mod timeline;
mod trace;
mod transport;
mod workload;
mod world;

/// Types of other crates that programs in a simulated world need.
pub use squall_clock::{Mono, Nanos};
pub use squall_net as net;

pub use cluster_bus::{BusFault, BusMessage, Vote};
pub use connection::{ConnectionId, TcpKeepalive};
pub use disk::{DiskFault, DiskOp, SimDisk, SimFile, TornTail};
pub use fault::{Fault, FaultPlan, FaultStep, RandomPlanOptions};
pub use former_files::FormerFile;
pub use history::{
    Action, Answer, Dispatch, FailedAttempt, FinalData, History, ListAccess, OpId, Operation, Outcome,
    PipelinePlace,
};
pub use host::SimHost;
pub use link::{Bursts, Latency, LinkChange, LinkSettings, LogNormal, Uniform};
pub use machine::{MachineId, MachineStatus, Process, Program};
pub use quantity::{Rate, Size, Span};
pub use stream::{SimListener, SimStream};
pub use timeline::{Annotation, Message, StatusChange, Timeline};
pub use trace::{TraceSink, TraceSummary};
pub use world::{Run, RunFailure, World, WorldOptions, run};

// Only Squall's own testbed needs these, so they may change in any release.
#[doc(hidden)]
pub use {
    any_client::AnyClient,
    client::{CallError, Client, with_timeout},
    clock::ClockChanges,
    cluster_client::{ClusterClient, slot_of},
    datagram::Datagram,
    fault::{FaultInjector, FaultKind, InjectedFault, RoleResolver, UndoFault, is_role},
    held_output::HeldOutput,
    network_paths::NetworkPaths,
    sentinel_client::{SentinelClient, SentinelService},
    stream::AcceptorTap,
    testbed::{Testbed, TestbedHost},
    workload::{
        Arrivals, Assignment, BROKEN_PROMISE, Backoff, CONSUMER_GROUP, LOST_PROLONGED_KEY, MEMCACHED_PORT,
        PROXY_PORT, WRONG_RESULT, Workload, WorkloadClient, WorkloadKind, WriteConfirmation, audit_ledger,
        claimed_list_key, database_of, is_denial, is_text_list, pair_key, parse_appended,
    },
};
