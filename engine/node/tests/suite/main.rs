//! Tests of a whole server as one state machine: bytes and time go in, effects come out.

mod append_log;
mod backup;
mod clients;
mod common;
mod damaged_log;
mod dataset_guard;
mod failover;
mod groups;
mod hostile_primary;
mod loading;
mod log_policies;
mod mesh;
mod metrics;
mod migrate;
mod pacing;
mod persistence;
mod readiness;
mod replication;
mod replication_histories;
mod replication_roles;
mod rewind;
mod scripts;
mod settings;
mod sites;
mod slot_orders;
mod slow_reads;
