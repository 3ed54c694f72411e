//! The build with planted bugs: a copy of the sources with its own build directory. The original sources are never
//! changed, so an interrupted test needs no clean-up.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use squall_scenarios::planted::score::Outcome;
use squall_scenarios::planted::{PlantedBug, SWITCH, switched_texts};

pub struct MutantBuild {
    root: PathBuf,
    copy: PathBuf,
    build: PathBuf,
    profile: String,
}

/// How a run has ended, and what it has cost.
pub struct TimedRun {
    pub outcome: Outcome,
    pub cpu_time: Duration,
}

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// A run that blocks never reaches its limit of CPU time. It is ended when it has used less than [`PROGRESS_MIN`] in
/// this much real time. A limit on its whole real time would also end a healthy run on a busy computer.
const BLOCKED_AFTER: Duration = Duration::from_secs(600);
const PROGRESS_MIN: Duration = Duration::from_millis(200);
const EXIT_FAILED: i32 = 1;

impl MutantBuild {
    /// Uses a directory below the workspace's build directory.
    pub fn new(root: &Path, profile: &str) -> MutantBuild {
        let target = std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root.join("target"), PathBuf::from);
        let folder = root.join(target).join("planted");
        MutantBuild {
            root: root.to_owned(),
            copy: folder.join("sources"),
            build: folder.join("build"),
            profile: profile.to_owned(),
        }
    }

    /// Updates the copy, plants these bugs behind their switches, and builds.
    pub fn build_with_bugs(&self, all: &[PlantedBug]) -> Result<(), String> {
        self.copy_sources(&switched_texts(all, &self.root)?)?;
        match self.cargo("build", &["--bin", "squall"]).status() {
            Ok(status) if status.success() => Ok(()),
            Ok(_) => Err("the sources do not build with the bugs in them".to_owned()),
            Err(error) => Err(format!("cargo: {error}")),
        }
    }

    fn cargo(&self, subcommand: &str, words: &[&str]) -> Command {
        let mut command = Command::new("cargo");
        command.args([subcommand, "--profile", &self.profile]).args(words);
        // Compiling quickly matters more than the speed of the result.
        command.env("CARGO_PROFILE_QUICK_CODEGEN_UNITS", "16").env("CARGO_PROFILE_QUICK_INCREMENTAL", "true");
        command.env("CARGO_TARGET_DIR", &self.build).current_dir(&self.copy);
        command
    }

    /// The output of a test of the node, if it fails with this bug, or without any. The first call builds those tests.
    pub fn failure_of_node_test(&self, bug: Option<&str>, test: &str) -> Result<Option<String>, String> {
        // With `--package`, cargo would select other features of the libraries, and compile the engine again.
        let mut command = self.cargo("test", &["--test", "node", "--", "--include-ignored", "--exact", test]);
        command.env(SWITCH, bug.unwrap_or_default());
        let output = command.output().map_err(|error| format!("cargo: {error}"))?;
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        // A failed build must not count as a catch, nor a name that matches no test as a miss.
        match text.contains("running 1 test") {
            true => Ok((!output.status.success()).then_some(text)),
            false => Err(format!("{test} has not run\n{}", String::from_utf8_lossy(&output.stderr))),
        }
    }

    /// The binary with the bugs.
    pub fn binary(&self) -> PathBuf {
        let folder = if self.profile == "dev" { "debug" } else { &self.profile };
        self.build.join(folder).join("squall")
    }

    /// Runs the mutated `squall` with one of its bugs or with none, within a limit of CPU time. Failures go to its
    /// standard error, each with its seed.
    pub fn run(&self, bug: Option<&str>, words: &[&str], patience: Duration) -> Result<TimedRun, String> {
        let mut command = Command::new(self.binary());
        command.args(words).env(SWITCH, bug.unwrap_or_default());
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
        let mut child = command.spawn().map_err(|error| format!("{}: {error}", self.binary().display()))?;
        let output = child.stderr.take().expect("it is piped");
        let reader = std::thread::spawn(move || std::io::read_to_string(output).unwrap_or_default());
        let (status, cpu_time) = wait_with_limit(&mut child, patience).map_err(|error| error.to_string())?;
        let output = reader.join().unwrap_or_default();
        let first = output.lines().find_map(|line| line.strip_prefix("seed "));
        let outcome = match (status, first) {
            (None, _) => Outcome::TimedOut,
            (Some(0), _) => Outcome::Missed,
            (Some(EXIT_FAILED), Some(failure)) => Outcome::Caught(failure.to_owned()),
            // An invalid or inconclusive hunt says nothing about the bug.
            (Some(status), _) => {
                return Err(format!("squall {}: status {status}\n{output}", words.join(" ")));
            }
        };
        Ok(TimedRun { outcome, cpu_time })
    }

    /// Writes only files that differ, so that cargo recompiles only those.
    fn copy_sources(&self, bugged: &[(String, String)]) -> Result<(), String> {
        let fault = |path: &Path, error: std::io::Error| format!("{}: {error}", path.display());
        let wanted = self.tracked_files()?;
        let before = self.copy.join(".copied");
        let copied = std::fs::read_to_string(&before).unwrap_or_default();
        for gone in copied.lines().filter(|path| !wanted.contains(*path)) {
            let _ = std::fs::remove_file(self.copy.join(gone));
        }
        for path in &wanted {
            let from = self.root.join(path);
            let to = self.copy.join(path);
            let content = match bugged.iter().find(|(file, _)| file == path) {
                Some((_, text)) => text.as_bytes().to_vec(),
                None => std::fs::read(&from).map_err(|error| fault(&from, error))?,
            };
            if std::fs::read(&to).is_ok_and(|there| there == content) {
                continue;
            }
            let folder = to.parent().expect("it lies in the copy");
            std::fs::create_dir_all(folder).map_err(|error| fault(folder, error))?;
            std::fs::write(&to, content).map_err(|error| fault(&to, error))?;
        }
        let list: Vec<&str> = wanted.iter().map(String::as_str).collect();
        std::fs::write(&before, list.join("\n")).map_err(|error| fault(&before, error))
    }

    /// All files that git tracks or would track.
    fn tracked_files(&self) -> Result<BTreeSet<String>, String> {
        let mut command = Command::new("git");
        command.args(["ls-files", "--cached", "--others", "--exclude-standard"]).current_dir(&self.root);
        let output = command.output().map_err(|error| format!("git: {error}"))?;
        if !output.status.success() {
            return Err(format!("git ls-files: {}", String::from_utf8_lossy(&output.stderr).trim_end()));
        }
        let text = String::from_utf8_lossy(&output.stdout);
        let files = text.lines().map(str::to_owned).filter(|path| self.root.join(path).is_file());
        Ok(files.collect())
    }
}

/// Returns the exit status, or `None` if the process exceeded its limit and was killed, and the CPU time. A signal is
/// also a status.
fn wait_with_limit(child: &mut Child, patience: Duration) -> std::io::Result<(Option<i32>, Duration)> {
    let mut spent = Duration::ZERO;
    let mut last_progress = Instant::now();
    let mut spent_at_last_progress = Duration::ZERO;
    loop {
        // Read the CPU time before waiting: it is not available after the process has been reaped.
        spent = spent.max(cpu_time(child.id())?);
        if let Some(status) = child.try_wait()? {
            return Ok((Some(status.code().unwrap_or(-1)), spent));
        }
        if spent >= spent_at_last_progress + PROGRESS_MIN {
            last_progress = Instant::now();
            spent_at_last_progress = spent;
        }
        if spent >= patience || last_progress.elapsed() >= BLOCKED_AFTER {
            child.kill()?;
            child.wait()?;
            return Ok((None, spent));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// CPU time of all threads of a process, from /proc.
fn cpu_time(process: u32) -> std::io::Result<Duration> {
    let text = std::fs::read_to_string(format!("/proc/{process}/stat"))?;
    // The second field is the name in parentheses, which may contain spaces.
    let behind_name = text.rsplit(')').next().unwrap_or_default();
    // The 12th and 13th field after it are the times in user mode and in the kernel.
    let ticks: u64 =
        behind_name.split_whitespace().skip(11).take(2).filter_map(|word| word.parse::<u64>().ok()).sum();
    Ok(Duration::from_secs_f64(ticks as f64 / rustix::param::clock_ticks_per_second() as f64))
}
