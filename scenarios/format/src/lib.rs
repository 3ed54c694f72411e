//! The format of scenario files: how they are read, checked and written. This crate is internal, and runs nothing;
//! `squall-scenarios` plays what it has read.
//!
//! # Terms
//!
//! - A **scenario** describes a test in TOML: the machines, what happens to them, and what has to hold.
//! - A **node** is a server. **Clients** are simulated and follow a workload, while a **program** is one of the user's
//!   own. Each of them runs on a **machine**, and a **zone** is a named set of machines.
//! - A **fault** is something that goes wrong, such as a crash. An **order** is an action of the operator, such as a
//!   promotion. Both can name a node by its **role**, such as `primary of shard 2`.
//! - An **aim** lets faults begin at a **moment** of a request across shards, instead of at a time.
//! - A **measure** is a named figure of a run, such as `lost-writes`, and an **amount** is its value. An
//!   **expectation** sets bounds for a measure.
//! - A **short form** stands for several machines, as the pattern `a*` does.
//! - A **system** is a real primary's data and load, and its **model** the smaller scenario that a run plays.
//! - A **variant** is a set of changes within the file, which makes a scenario of its own.
//! - The **testbed** plays a scenario. It **judges** nodes by checking that they agree after the faults,
//!   except for those in `recovery.without`. A **lockout** is a setting that keeps it or peers from a node.
//! - A **group** of nodes elects its primary. A group of clients or sentinels is one table with a `count`.
//! - A **replica set** is a primary with its replicas. A **site** takes writes while other sites do.
//! - A **real server** is a binary that runs in place of a simulated one. Real servers and programs are the
//!   **guests** of the simulator.
//! - A **service** is a program that runs until the end, and a **load** is one that sends HTTP requests.
//! - Functions such as `site_fault` return a mistake in the file, not a fault of the run.
//!
//! # The normal course
//!
//! 1. [`file::Scenario::read`] parses the text into the types of [`mod@file`].
//! 2. It writes out what the file only implies: the nodes of a cluster or a site, short forms, and the duration.
//! 3. It checks the result (`check`), and asks the caller's [`rules::Rules`] about configurations and expectations.
//!    The first mistake becomes a [`scenario_error::ScenarioError`] with its line.
//! 4. The caller asks the scenario for what a run needs, such as each node's redis.conf and the faults of a seed.
//! 5. [`file::Scenario::to_toml`] turns a generated or shrunk scenario into a file again.
//!
//! Users read the doc comments of the types that derive `JsonSchema`, because [`format_reference`] makes the JSON schema
//! and `docs/testing/format.md` from them.
#![forbid(unsafe_code)]

pub mod access;
mod aim_rules;
pub mod aims;
pub mod amount;
pub mod backups;
mod check;
pub mod clients;
mod compatible;
mod config_line;
mod date;
mod expectation;
mod fault_targets;
pub mod file;
pub mod format_reference;
pub mod measure_table;
pub mod model;
pub mod names;
mod order;
mod order_text;
mod procedures;
pub mod programs;
mod random_fault_rules;
pub mod random_faults;
mod replica_sets;
pub mod roles;
pub mod rules;
pub mod scenario_error;
pub mod sentinel_group;
mod setting;
pub mod site_spec;
mod sites;
pub mod starter;
pub mod system;
mod system_check;
mod to_toml;
pub mod topology;
pub mod variables;
pub mod variants;
pub mod warnings;
mod with_programs;
