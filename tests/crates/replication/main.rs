//! `Primary` and `Replica`, connected without a network.

mod hostile_peers;
mod model;
mod transcripts;
mod world;
