//! Backups of a server, made while it runs: a process of its own copies the files that the server
//! writes. A dataset can be restored as of any second that the log's time notes cover.
//!
//! ```text
//! source                              target: a folder, or a place in an object store
//!   appendonlydir/                      backups/   an index for each backup: which pieces make which files
//!     ...manifest                       pieces/    compressed parts of files, shared by all backups
//!     ...base.rdb    never changes      damaged/   pieces that a verification has found damaged
//!     ...incr.aof    only grows         removals/  pieces that are about to be removed
//!                                       leases/    backups and restores that are under way
//! ```
//!
//! An append-only file consists of a *base*, which is a snapshot, and *increments*, which are the *log* of the
//! later writes. A *rewrite* replaces them by a new base. A *piece* is a part of such a file, named by the hash of
//! its content. The *index* of a backup lists its pieces. A *collector* is a process that removes the pieces which
//! no index needs. `standing` explains *timelines*, and `order` explains *histories*.
//!
//! - `source`: opens the files of one moment; `make`: copies what the target lacks; `follow`: does so continuously;
//! - `ownership`: the locks and records that say which server a file belongs to;
//! - `unused_log`, `cut_off`: the notes by which a server tells that its log, or all its data, is out of date;
//! - `copy`: one file, in pieces; `upload`: pieces on their way, and the index that publishes them;
//! - `index`: what a backup consists of; `origin`: whose it is; `standing`: its timeline and its history;
//! - `users`: the ACL file and the shared settings in a backup;
//! - `summary`: an index without its pieces; `order`: which backup has the newest state;
//! - `catalog`: the backups of a target; `choice`: which one a restore takes; `inventory`: the pieces of a target;
//! - `verify`, `restore`, `retention`: reading, restoring and removing backups; `read`: pieces, checked;
//! - `list`: the backups as an operator sees them;
//! - `survey`: which backups lack a piece; `reuse`: which stored pieces a new backup may build on;
//! - `garbage`: how pieces are removed while other processes make backups; `lease`: what those are spared by;
//! - `target`: where backups are kept; `names`: which objects there are Squall's; `repository`: their encoding; `key`:
//!   their encryption; `pace`: the bandwidth limit and the progress;
//! - `cluster`: all shards of a cluster at one moment, over the network;
//! - `command`: the command line of `squall-server --backup` and its relatives.
//!
//! All but `command` and the object stores runs on any [`Host`](squall_net::Host), and so in the simulator. `host`
//! turns it into a trait object.
//!
//! The index is written last, and its name holds its hash. So an interrupted backup does not exist, and every change
//! of an index or a piece is found out. A server with `shards` has its files in a folder for each, and one index names
//! them all.
#![forbid(unsafe_code)]

mod catalog;
mod choice;
pub mod cluster;
pub mod command;
mod copy;
mod cut_off;
mod error;
mod follow;
mod garbage;
mod host;
mod index;
mod inventory;
mod key;
mod lease;
mod list;
mod make;
mod names;
mod order;
mod origin;
pub mod ownership;
mod pace;
mod read;
mod repository;
mod restore;
mod retention;
mod reuse;
mod source;
mod standing;
mod summary;
mod survey;
mod target;
mod unused_log;
mod upload;
mod users;
mod verify;

pub use choice::{Alternatives, RestorePoint, RestoreRequest};
pub use cut_off::{note_cut_off, note_not_cut_off};
pub use error::{BackupError, Result, StorageFault};
pub use follow::{FollowEvent, FollowOptions, follow, follow_until};
pub use host::{DynDisk, DynFile, DynHost};
pub use index::Span;
pub use key::Key;
pub use list::{Listed, list};
pub use make::{Made, back_up};
#[cfg(feature = "object-store")]
pub use object_store;
pub use order::{PassedOver, Reason};
pub use pace::{Pace, Progress};
pub use repository::Repository;
pub use restore::{
    Flushes, LeftOut, NOTE as RESTORE_NOTE, Restored, plan_restore, restore, unfinished_restore,
};
pub use retention::{Keep, Removed, plan_pruning, prune, remove_old};
pub use source::Source;
pub use summary::Summary;
#[cfg(feature = "object-store")]
pub use target::objects::{Objects, Patience, Settings};
pub use target::{Listing, NameFilter, Target, folder::Folder};
pub use unused_log::{check_log_before_start, note_whether_log_is_used};
pub use users::{SmallFile, UserFiles};
pub use verify::{Verified, verify};
