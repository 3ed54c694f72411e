//! The server as a library: [`Embedded`] runs it on a thread of the calling program.
//!
//! The hidden modules are public only because the program `squall-server` shares them.
#![forbid(unsafe_code)]

mod backup_notes;
#[doc(hidden)]
pub mod directives;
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
