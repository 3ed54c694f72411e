//! Backups of files that the tests write themselves, on a machine in memory. `scenarios` has the tests with a server.

mod buckets;
mod command;
mod damage;
mod flushes;
mod folders;
mod following;
mod log;
mod machine;
#[cfg(feature = "object-store")]
mod objects;
mod order;
mod retention;
mod seconds;
