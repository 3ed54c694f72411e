//! A program that uses all of the Rust API of release 0.3.0. `compatibility/freeze.py` wrote it.
//! Do not edit it: if it fails to compile, the programs of users do, too.
#![forbid(unsafe_code)]
#![allow(warnings, clippy::all, reason = "it is frozen, so it follows neither deprecations nor lints")]

mod base;
mod clock;
mod cluster_1;
mod cluster_2;
mod cluster_3;
mod commands;
mod config_1;
mod config_2;
mod dataset;
mod driver;
mod exports;
mod net;
mod node_1;
mod node_2;
mod replication;
mod resp;
mod sentinel;
mod server;
mod sim_1;
mod sim_2;
mod sim_3;
mod sim_4;
mod sim_5;
mod sim_6;
mod sim_7;
mod store;
mod traits_complete;
mod traits_minimal;

/// Stands for a value of exactly this type. Nothing here is ever run.
fn any<T>() -> T {
    loop {}
}
