//! Tests of the pages in a real browser, which opens them as files. This file makes the pages.
#![allow(clippy::disallowed_methods, reason = "a person writes these files")]

mod browser;
mod facts;
mod navigation;
mod other_pages;
mod programs;
mod rounds;

use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

/// The primary of a job queue is replaced while it keeps a consumer, so jobs are claimed twice.
const QUEUE: &str = r#"
title = "</script><b>A title"
node = [{ name = "a" }, { name = "b", replica_of = "a" }]
server = { save = "", repl-diskless-sync-delay = 0 }
clients = [{ name = "j", count = 3, work = { kind = "reliable-queues", rate = 20, reads = 0.4, keys = 1, write_to = ["a", "b"], timeout = "300ms" } }]
fault = [{ at = "2s", for = "3s", fault = "partition", left = ["a", "j1"], right = ["*"] }]
operator = [{ at = "3s", do = "promote", node = "b" }, { at = "5s", do = "replicate", node = "a", of = "b" }]
faults = { duration = "6s" }
expect = [{ measure = "repeated-claims", at_most = 0 }]
"#;

/// A cluster with so many nodes that their lanes are folded. A primary is cut off with a client, and loses writes.
const CLUSTER: &str = r#"
cluster = { primaries = 5, replicas = 1 }
server = { save = "", cluster-node-timeout = 1000, repl-diskless-sync-delay = 0 }
clients = [{ name = "w", count = 2, work = { kind = "appends", rate = 20, timeout = "500ms", slots = [0, 3000] } }]
fault = [{ at = "1s", for = "4s", fault = "partition", left = ["a1", "w1"], right = ["*"] }]
faults = { duration = "6s" }
"#;

/// Runs `squall` in a folder. The runs may fail, but the command must be understood.
fn squall(folder: &Path, arguments: &str) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
    let output = command.current_dir(folder).args(arguments.split(' ')).output().expect("squall can be run");
    assert!(matches!(output.status.code(), Some(0 | 1)), "{}", String::from_utf8_lossy(&output.stderr));
}

/// A folder in which `scenario.toml` has this text.
fn folder_with(scenario: &str) -> TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    std::fs::write(folder.path().join("scenario.toml"), scenario).expect("the file can be written");
    folder
}

/// The page of a run of the folder's scenario.
fn page_in(folder: &TempDir) -> PathBuf {
    squall(folder.path(), "run scenario.toml --seed 1 --quiet --report page.html");
    folder.path().join("page.html")
}

/// The page of `primary-partition`, which has thousands of operations on registers and lists.
fn long_page_in(folder: &TempDir) -> PathBuf {
    squall(folder.path(), "run primary-partition --seed 7 --quiet --report page.html");
    folder.path().join("page.html")
}
