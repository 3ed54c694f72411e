//! The engine beside the real allocator: what it counts, what comes back, and what one request can take.

mod budgets;
mod clients;
mod collections;
mod kept;
mod measured;
mod probabilistic;
mod search;
#[allow(dead_code, reason = "it serves the whole suite")]
#[path = "../commands/world/mod.rs"]
mod world;

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;
