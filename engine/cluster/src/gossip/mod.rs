//! Gossip: pings and their answers, each with some entries about other nodes.
//!
//! - `send`: which node is pinged when, and what a message contains;
//! - `receive`: how a message changes this node's view of the cluster;
//! - `handshake`: new nodes, their ids and addresses;
//! - `sparse_gossip`: large clusters, in which each node pings only a few others.

mod handshake;
mod receive;
mod send;
mod sparse_gossip;

pub(crate) use handshake::MEMBERS_MAX;
pub(crate) use send::unix_ms_of;
pub(crate) use sparse_gossip::SparseGossip;
