//! The server as a library. [`Embedded`] runs it on a thread of the calling program, and [`start`] on any
//! `squall_net::Host`. The code is that of `squall-driver`, which the simulator uses without building backups and object
//! stores.
#![forbid(unsafe_code)]

mod embedded;
#[doc(hidden)]
pub mod previews;
#[doc(hidden)]
pub mod shard_directory;

pub use embedded::Embedded;
pub use squall_driver::*;
