//! Squall with the programs that people use with Redis: redis-cli, redis-benchmark, redis-py, and the real redis-server
//! as primary and as replica; and as a process with connections and signals.
//!
//! Each test starts its own servers, on free ports of 127.0.0.1 and in their own directories, and waits for conditions,
//! not for time to pass. If a program is not installed, the tests that need it say so and pass. Continuous integration
//! installs all of them.
//!
//! `SQUALL_SERVER=/usr/bin/redis-server cargo test --test interop -- --include-ignored` runs the tests with another server
//! in Squall's place. With `SQUALL_IO_THREADS=3` each server has that many threads.
#![allow(
    clippy::disallowed_methods,
    reason = "these tests live in the real world: its clock, files and processes"
)]

mod append_log;
mod client;
mod dataset;
mod dataset_guard;
mod half_close;
mod harness;
mod in_folder;
mod load;
mod pki;
mod proxy;

mod backups;
mod cluster;
mod cluster_backup;
mod cluster_clients;
mod cluster_tools;
mod connections;
mod container;
mod directives;
mod earlier_directories;
mod embedded;
mod encryption;
mod examples;
mod excluded_replicas;
mod failover;
mod first_release;
mod group_moves;
mod groups;
mod hostile;
mod io_threads;
mod ioredis;
mod leftovers;
mod logins;
mod managed;
mod many;
mod memcached;
mod memory_limit;
mod metrics_port;
mod moving;
mod one_server;
mod openssl;
mod ordinary_starts;
mod ownership;
mod password_files;
mod persistence;
mod previews;
mod process;
mod proxy_port;
mod redis_benchmark;
mod redis_cli;
mod redis_py;
mod replication;
mod resharding;
mod search;
mod sentinel;
mod sentinel_access;
mod sizing;
mod slot_migration;
mod start;
mod status;
mod tls_crowds;
mod tls_expiry;
mod tls_like_redis;
mod tls_names;
mod tls_policy;
mod tls_refusals;
