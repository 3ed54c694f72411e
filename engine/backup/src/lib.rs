//! Backups of a server, made while it runs and without its help: a process of its own copies the files that the server
//! writes. A dataset can be restored as of any second that the log's time notes cover.
//!
//! ```text
//! source                              target: a folder, or a place in an object store
//!   appendonlydir/                      backups/<time>-<hash>   an index: which pieces make which files
//!     ...manifest                       pieces/<hash>           parts of files, shared by all backups
//!     ...base.rdb    never changes
//!     ...incr.aof    only grows
//! ```
//! - `source`: opens the files of one moment; `make`: copies what the target lacks; `copy`: one file, in pieces;
//! - `index`: what a backup consists of; `catalog`: the backups of a target, and which one has a second;
//! - `verify`, `restore`, `retention`: reading, restoring and removing backups;
//! - `read`: pieces, checked; `syncs`: files that become durable meanwhile;
//! - `target`: where backups are kept; `pace`: the bandwidth limit and the progress;
//! - `cluster`: all shards of a cluster at one moment, over the network;
//! - `command`: the command line of `squall-server --backup` and its relatives.
//!
//! A server with `shards` has such files in a folder for each, and one index names them all.
//!
//! The index is written last, and its name holds its hash. So an interrupted backup does not exist, and every change
//! of an index or a piece is found out.
#![forbid(unsafe_code)]

mod catalog;
pub mod cluster;
pub mod command;
mod copy;
mod error;
mod index;
mod make;
mod origin;
mod pace;
mod read;
mod restore;
mod retention;
mod source;
mod syncs;
mod target;
mod verify;

pub use catalog::{Catalog, Content, Listed};
pub use error::{BackupError, Result};
pub use index::{Backup, Dataset, Span};
pub use make::{Made, back_up};
#[cfg(feature = "object-store")]
pub use object_store;
pub use pace::{Pace, Progress};
pub use restore::{LeftOut, Restored, restore};
pub use retention::{Keep, Removed, remove_old};
pub use source::Source;
#[cfg(feature = "object-store")]
pub use target::objects::{Objects, Settings};
pub use target::{Target, folder::Folder};
pub use verify::{Verified, verify};
