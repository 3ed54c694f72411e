//! The protocol for requests across shards.

mod exploration;
mod formats;
mod history;
mod queues;
mod world;
