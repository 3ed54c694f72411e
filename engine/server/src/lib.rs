//! The server as a library. [`Embedded`] runs it on a thread of the calling program, and [`start`] on any
//! `squall_net::Host`. The code is that of `squall-driver`, which the simulator uses too.
#![forbid(unsafe_code)]

mod backup_notes;
mod embedded;
#[doc(hidden)]
pub mod leftovers;
#[doc(hidden)]
pub mod memory_limit;
#[doc(hidden)]
pub mod previews;
#[doc(hidden)]
pub mod shard_directory;
#[doc(hidden)]
pub mod startup;

pub use embedded::Embedded;
// Each name here is a promise to users, so a new export of the driver must not appear by itself.
pub use squall_driver::{
    CONFIG_READER, Config, Defrag, DefragProgress, LOST_VALUES_FILE, Launcher, LogLevel, LogLine,
    MemoryUsage, Node, Observed, Probe, Probes, ProcessInfo, ReplicationStatus, RunningServer, ServerOptions,
    check_layout, sentinel, start, start_shards, tls_settings,
};
