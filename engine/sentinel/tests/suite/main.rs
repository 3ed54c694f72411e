//! Three sentinels and their servers in memory.

mod configuration;
mod failovers;
mod users;
mod votes;
mod world;
