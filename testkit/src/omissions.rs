//! The record of what a run of `cargo test` has left out, so that a skipped test never looks like a passed one.
//!
//! The test harness hides the output of a test that passes. So each omission is appended to a file in the target folder,
//! and the last test program, `tests/skipped.rs`, prints that file.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::Write as _;
use std::path::PathBuf;
use std::{env, fs, io};

const SKIPPED: &str = "skipped";
const SAMPLED: &str = "sampled";

/// Ends a test early if a program or library that it needs is missing; the caller returns after this.
///
/// # Panics
///
/// If `SQUALL_REQUIRE_PEERS` is set, as `.ci/run` does.
pub fn skip(what_is_missing: &str) {
    assert!(env::var_os("SQUALL_REQUIRE_PEERS").is_none(), "{what_is_missing}");
    eprintln!("skipped: {what_is_missing}");
    record(SKIPPED, what_is_missing);
}

pub(crate) fn record_sample(played: usize, all: usize) {
    record(SAMPLED, &format!("{played} of {all}"));
}

fn record(kind: &str, detail: &str) {
    // The harness names each thread after its test.
    let thread = std::thread::current();
    let test = thread.name().unwrap_or("a thread of a test");
    let detail = detail.split_whitespace().collect::<Vec<_>>().join(" ");
    append(&format!("{kind}\t{test}\t{detail}\n")).expect("the target folder can be written");
}

fn append(line: &str) -> io::Result<()> {
    fs::create_dir_all(folder()?)?;
    let mut file = fs::OpenOptions::new().create(true).append(true).open(file_of_this_run()?)?;
    // One write, so that the lines of tests that run at once stay whole.
    file.write_all(line.as_bytes())
}

fn folder() -> io::Result<PathBuf> {
    Ok(env::current_exe()?.with_file_name("omitted-tests"))
}

/// All test programs of one run are children of the same cargo, whose process id tells the run from earlier ones.
fn file_of_this_run() -> io::Result<PathBuf> {
    Ok(folder()?.join(std::os::unix::process::parent_id().to_string()))
}

/// Describes what this run has left out so far, and deletes the record.
pub fn take_summary() -> io::Result<String> {
    let file = file_of_this_run()?;
    let lines = match fs::read_to_string(&file) {
        Ok(lines) => lines,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(summary_of("")),
        Err(error) => return Err(error),
    };
    fs::remove_file(file)?;
    Ok(summary_of(&lines))
}

fn summary_of(lines: &str) -> String {
    let mut skipped_by_reason: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let mut samples_by_test: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for line in lines.lines() {
        match line.split('\t').collect::<Vec<_>>()[..] {
            [SKIPPED, test, reason] => skipped_by_reason.entry(reason).or_default().push(test),
            [SAMPLED, test, share] => samples_by_test.entry(test).or_default().push(share),
            _ => panic!("not a line of this module: {line}"),
        }
    }

    let mut text = String::new();
    if !samples_by_test.is_empty() {
        text.push_str(
            "These tests played a sample of their cases. SQUALL_ALL_CASES=1 plays all, as CI does:\n",
        );
    }
    for (test, shares) in samples_by_test {
        let _ = writeln!(text, "  {test}: {}", shares.join(", "));
    }

    if skipped_by_reason.is_empty() {
        text.push_str("No test was skipped for lack of other software.\n");
    } else {
        text.push_str("These tests were skipped, wholly or in part. CONTRIBUTING.md says what they need:\n");
    }
    for (reason, mut tests) in skipped_by_reason {
        tests.sort_unstable();
        tests.dedup();
        let _ = match tests.len() - 1 {
            0 => writeln!(text, "  {reason}: {}", tests[0]),
            others => writeln!(text, "  {reason}: {} and {others} more", tests[0]),
        };
    }
    text
}
