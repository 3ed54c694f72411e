//! Tests of simulated machines, links and disks with programs that use them.

mod bus;
mod echo_world;
mod fault_effects;
mod faults;
mod machines;
mod network;
mod transactions;
