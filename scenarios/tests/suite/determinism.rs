//! One scenario and one seed give one trace, byte for byte, also in two processes at the same time, and another seed
//! gives another trace. The production server contains nothing of the simulator. `.ci/weekly` compares the traces of
//! a debug and a release build.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

/// The path of the server's binary. `cargo test` builds it for the server's own tests; without those, this uses the
/// binary that was built last.
pub(crate) fn server_binary() -> &'static Path {
    static BINARY: OnceLock<PathBuf> = OnceLock::new();
    BINARY.get_or_init(|| {
        let binary = Path::new(env!("CARGO_BIN_EXE_squall")).with_file_name("squall-server");
        assert!(binary.exists(), "build the server first: cargo build --bin squall-server");
        binary
    })
}

/// The traces of several parallel runs, each in its own process.
fn traces(runs: &[(&Path, &str, &str)]) -> Vec<Vec<u8>> {
    let directory = tempfile::tempdir().expect("a directory for the traces");
    let path = |number: usize| directory.path().join(number.to_string());
    let start = |(number, (binary, scenario, seed)): (usize, &(&Path, &str, &str))| {
        let mut command = Command::new(binary);
        command.args(["run", scenario, "--seed", seed, "--trace"]).arg(path(number));
        command.stdout(Stdio::null()).spawn().expect("squall can be run")
    };
    let children: Vec<_> = runs.iter().enumerate().map(start).collect();
    let read = |(number, mut child): (usize, std::process::Child)| {
        child.wait().expect("squall ends");
        #[allow(clippy::disallowed_methods, reason = "a test reads what a process wrote")]
        std::fs::read(path(number)).expect("squall wrote its trace")
    };
    children.into_iter().enumerate().map(read).collect()
}

#[test]
fn a_seed_gives_one_trace_when_work_takes_time() {
    let run = (Path::new(env!("CARGO_BIN_EXE_squall")), "group-busy-primary", "7");
    let traces = traces(&[run, run]);
    assert!(traces[0] == traces[1], "two runs of one seed differ");
}

#[test]
fn a_seed_gives_one_trace_in_any_process() {
    let squall = Path::new(env!("CARGO_BIN_EXE_squall"));
    for scenario in ["primary-partition", "crash-during-full-sync"] {
        let found = traces(&[(squall, scenario, "7"), (squall, scenario, "7"), (squall, scenario, "8")]);
        assert!(found[0].len() > 100_000, "{scenario} leaves a trace of {} bytes", found[0].len());
        if let Some(line) = first_difference(&found[0], &found[1]) {
            panic!("{scenario} differs in another process: {line}");
        }
        assert!(found[0] != found[2], "another seed gives the same trace");
    }
}

/// The first line in which two traces differ.
fn first_difference(one: &[u8], other: &[u8]) -> Option<String> {
    if one == other {
        return None;
    }
    let mut pairs = one.split(|byte| *byte == b'\n').zip(other.split(|byte| *byte == b'\n')).enumerate();
    let (number, (here, there)) = pairs.find(|(_, (here, there))| here != there)?;
    let text = String::from_utf8_lossy;
    Some(format!("line {}: {} / {}", number + 1, text(here), text(there)))
}

/// Functions that madsim defines in its binaries, in place of those of the C library.
const OVERRIDDEN: &[&str] = &[
    "clock_gettime",
    "getentropy",
    "gethostname",
    "getrandom",
    "gettimeofday",
    "pthread_attr_init",
    "sched_getaffinity",
    "sysconf",
];

fn functions_defined_in(binary: &Path) -> Vec<String> {
    let output = Command::new("nm").arg("--defined-only").arg(binary).output().expect("nm can be run");
    assert!(output.status.success(), "nm cannot read {}", binary.display());
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let names = text.lines().filter_map(|line| line.split_whitespace().last().map(str::to_owned));
    names.collect()
}

#[test]
#[ignore = "slow"]
fn the_production_server_has_nothing_of_the_simulator_in_it() {
    let overridden = |binary: &Path| -> Vec<String> {
        let names = functions_defined_in(binary);
        names
            .into_iter()
            .filter(|name| OVERRIDDEN.contains(&name.as_str()) || name.contains("madsim"))
            .collect()
    };
    // Checks a binary that does contain them, to prove that the test can fail.
    assert!(!overridden(Path::new(env!("CARGO_BIN_EXE_squall"))).is_empty());
    assert_eq!(overridden(server_binary()), Vec::<String>::new());
}
