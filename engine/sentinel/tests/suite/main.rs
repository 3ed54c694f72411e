//! Three sentinels and their servers in memory.

mod candidates;
mod configuration;
mod failovers;
mod figures;
mod reports;
mod users;
mod votes;
mod world;
