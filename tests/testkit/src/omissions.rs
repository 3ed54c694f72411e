//! The record of what a run of `cargo test` has left out, so that a skipped test never looks like a passed one.
//!
//! The test harness hides the output of a test that passes. So each omission is appended to a file in the target folder.
//! The last test program, `tests/skipped.rs`, prints how many there were, and writes their names to a list.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Once;
use std::{env, fs, io};

/// A test has lacked a program or a library. The detail says which.
const SKIPPED: &str = "skipped";
/// A test has played only some of its cases. The detail says how many.
const SAMPLED: &str = "sampled";
/// A slow test has not run at all.
const SLOW: &str = "slow";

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
    record(SAMPLED, &format!("{played} of {all} cases"));
}

pub(crate) fn record_slow_test() {
    static NOTE: Once = Once::new();
    // A run with `--test` has no closing summary. The harness captures `eprintln!`, but not the stream itself.
    NOTE.call_once(|| {
        let note =
            "\nnote: slow tests of this program say ok without running, unless SQUALL_ALL_CASES=1 is set\n";
        io::stderr().write_all(note.as_bytes()).expect("the harness has an error stream");
    });
    record(SLOW, "not run");
}

/// The name of the calling test. The harness names each thread after its test.
pub(crate) fn current_test() -> String {
    std::thread::current().name().unwrap_or("a thread of a test").to_owned()
}

/// The name of this test program, as `--test` takes it. Cargo appends a hyphen and a hash to the name of its file.
fn current_program() -> io::Result<String> {
    let path = env::current_exe()?;
    let file = path.file_name().unwrap_or_default().to_string_lossy();
    Ok(file.split('-').next().unwrap_or_default().to_owned())
}

fn record(kind: &str, detail: &str) {
    append(kind, detail).expect("the target folder can be written");
}

fn append(kind: &str, detail: &str) -> io::Result<()> {
    let detail = detail.split_whitespace().collect::<Vec<_>>().join(" ");
    let line = format!("{kind}\t{} {}\t{detail}\n", current_program()?, current_test());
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

/// What a run has left out: for each kind of omission, the tests and their details.
pub struct Omissions(BTreeMap<String, BTreeMap<String, BTreeSet<String>>>);

impl Omissions {
    /// Reads what this run has left out so far, and deletes the record.
    pub fn take() -> io::Result<Omissions> {
        let file = file_of_this_run()?;
        if !file.exists() {
            return Ok(Omissions::parse(""));
        }
        let record = fs::read_to_string(&file)?;
        fs::remove_file(file)?;
        Ok(Omissions::parse(&record))
    }

    fn parse(record: &str) -> Omissions {
        let mut omissions = Omissions(BTreeMap::new());
        for line in record.lines() {
            let [kind, test, detail] = line.split('\t').collect::<Vec<_>>()[..] else {
                panic!("not a line of this module: {line}")
            };
            let tests = omissions.0.entry(kind.to_owned()).or_default();
            tests.entry(test.to_owned()).or_default().insert(detail.to_owned());
        }
        omissions
    }

    /// A line for each omission, with its kind, the test's program and name, and the detail.
    pub fn list(&self) -> String {
        let mut lines = String::new();
        for (kind, tests) in &self.0 {
            for (test, details) in tests {
                lines.extend(details.iter().map(|detail| format!("{kind:8} {test}: {detail}\n")));
            }
        }
        lines
    }

    /// A few lines that count the omissions and say how to run them. `list` is the file that has [`Omissions::list`].
    pub fn summary(&self, list: &Path) -> String {
        let remedies = [
            (SLOW, "slow tests", "SQUALL_ALL_CASES=1 cargo test"),
            (SAMPLED, "tests that played only some of their cases", "SQUALL_ALL_CASES=1 cargo test"),
            (SKIPPED, "tests that lack other software", "see CONTRIBUTING.md, or let .ci/run install it"),
        ];
        let mut text = "What this run has left out, and how to run it:\n".to_owned();
        for (kind, what, how) in remedies {
            if let Some(tests) = self.0.get(kind) {
                text += &format!("  {:<50}{how}\n", format!("{what}: {}", tests.len()));
            }
        }
        text += &format!("  {:<50}cargo test --doc\n", "the examples in the API docs");
        if !self.0.is_empty() {
            text += &format!("{} names these tests, each with its reason.\n", list.display());
        }
        text
    }
}
