//! Tests of the scenarios, of the `squall` binary, and of the conventions of the whole workspace.

#[macro_use]
mod told;

mod anomalies;
mod artefacts;
mod backups;
mod calibration;
mod catalog;
mod cluster_stories;
mod command_line;
mod crash_points;
mod crash_points_full_sync;
mod crash_points_resharding;
mod determinism;
mod excuses;
mod figures;
mod first_steps;
mod format;
mod guests;
mod hunting;
mod importing;
mod inspectors;
mod lasting_faults;
mod linux;
mod node_states;
mod old_words;
mod operators;
mod planted_bugs;
mod planting;
mod proxies;
mod real;
mod real_servers;
mod refusals;
mod report_page;
mod seeds;
mod shrinking;
mod stacks;
mod statistics;
mod stories;
mod studies;
mod summaries;
mod swarms;
mod tidy;
mod user_programs;
mod verdicts;
mod workloads;
