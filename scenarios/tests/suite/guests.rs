//! Real programs and servers in the simulator, through the `squall` binary. The programs are in `tests/guests` and
//! `examples/bugs`. A single run is always played twice, so each of these also checks that it replays.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![allow(clippy::disallowed_methods, reason = "guests are real processes with real files")]

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::sync::Mutex;

use serde_json::Value;
use squall_scenarios::SquallRules;

const GUESTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/guests");
const BUGS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/bugs");
/// The folder in which `.ci/run` installs the packages of Node.js.
const NODE_PACKAGES: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/node/node_modules");
const REDIS_PY: &str = "python3 -c 'import redis'";
const IOREDIS: &str = "node -e 'require(\"ioredis\")'";
pub(crate) const PING: &str = "python3 -S -c \"import os, socket; s = socket.create_connection((os.environ['REDIS_HOST'], 6379)); \
                    s.send(b'PING\\r\\n'); s.recv(9)\"";

pub(crate) fn command(program: &str, folder: impl AsRef<Path>) -> Command {
    let inherited = std::env::var("NODE_PATH").unwrap_or_default();
    let mut command = Command::new(program);
    command.current_dir(folder).env("NODE_PATH", format!("{NODE_PACKAGES}:{inherited}"));
    command
}

pub(crate) fn squall(folder: impl AsRef<Path>, arguments: &[&str]) -> Output {
    command(env!("CARGO_BIN_EXE_squall"), folder.as_ref())
        .args(arguments)
        .output()
        .expect("squall can be run")
}

pub(crate) fn text(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stderr[..], &output.stdout].concat()).into_owned()
}

/// Fails the test unless this computer can run guests, and the shell command succeeds.
///
/// A command that has succeeded is not run again, because many tests ask for the same slow imports.
#[track_caller]
pub(crate) fn require(needed: &str) {
    static SUCCEEDED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let succeeded = || SUCCEEDED.lock().expect("nothing panics with this lock");
    if succeeded().contains(needed) {
        return;
    }
    let found = command("sh", GUESTS).args(["-c", needed]).output().expect("sh can be run");
    assert!(found.status.success(), "`{needed}` fails: {}", text(&found));
    let trial = text(&squall(GUESTS, &["run", "one-node.toml", "--exec", "true", "--no-replay-check"]));
    assert!(!trial.contains("this system does not allow"), "{trial}");
    succeeded().insert(needed.to_owned());
}

pub(crate) fn report(folder: impl AsRef<Path>, arguments: &[&str]) -> Value {
    let output = squall(folder, &[&["run", "--json"], arguments].concat());
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output)))
}

#[track_caller]
pub(crate) fn assert_passes_twice_alike(folder: impl AsRef<Path>, arguments: &[&str]) -> Value {
    let report = report(folder, arguments);
    let brief = format!("{} {} {:#}", report["failures"], report["replayed"], report["programs"]);
    assert!(report["passed"] == true && report["replayed"]["same"] == true, "{brief}");
    report
}

/// A folder with `scenario.toml`: one node, and these further lines.
pub(crate) fn project(more: &str) -> tempfile::TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    std::fs::write(folder.path().join("scenario.toml"), format!("[[node]]\nname = \"a\"\n{more}"))
        .expect("a file");
    folder
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn a_machine_behaves_as_linux_and_keeps_its_writes_to_itself() {
    require("python3 -V");
    let report = assert_passes_twice_alike(GUESTS, &["one-node.toml", "--exec", "python3 linux.py"]);
    assert!(report["programs"][0]["output"].to_string().contains("entropy ok"));
    assert!(!Path::new(GUESTS).join("written-by-a-guest").exists());
}

#[test]
#[ignore = "needs ptrace and Python"]
fn python_replays_with_threads_and_with_asyncio_and_another_seed_differs() {
    require(REDIS_PY);
    assert_passes_twice_alike(GUESTS, &["failover.toml", "--exec", "python3 counter.py asyncio"]);
    let threads = ["failover.toml", "--exec", "python3 counter.py threads"];
    let (one, other) =
        (assert_passes_twice_alike(GUESTS, &threads), [&threads[..], &["--seed", "2"]].concat());
    assert_ne!(one["programs"][0]["output"], report(GUESTS, &other)["programs"][0]["output"]);
}

#[test]
#[ignore = "needs ptrace and Node.js"]
fn node_and_bullmq_replay() {
    require("node -e 'require(\"ioredis\"); require(\"bullmq\")'");
    assert_passes_twice_alike(GUESTS, &["failover.toml", "--exec", "node counter.js"]);
    assert_passes_twice_alike(GUESTS, &["failover.toml", "--exec", "node bullmq.js"]);
}

#[test]
#[ignore = "slow, and needs ptrace, Go and Java"]
fn static_go_and_java_replay() {
    let built = tempfile::tempdir().expect("a folder");
    let built = built.path().display();
    require(&format!("CGO_ENABLED=0 go build -o {built}/counter counter.go"));
    assert_passes_twice_alike(GUESTS, &["failover.toml", "--exec", &format!("{built}/counter")]);
    require(&format!("javac -d {built} Counter.java"));
    assert_passes_twice_alike(GUESTS, &["failover.toml", "--exec", &format!("java -cp {built} Counter")]);
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_celery_worker_survives_a_loss_of_power_only_with_keepalive() {
    require("python3 -c 'import celery, redis'");
    assert_passes_twice_alike(GUESTS, &["celery.toml#base"]);
    let without = report(GUESTS, &["celery.toml#no-keepalive", "--no-replay-check"]);
    assert!(without["failures"][0].to_string().contains("the worker has stopped working"), "{without}");
}

#[test]
#[ignore = "needs ptrace, Python and Node.js"]
fn test_runners_work() {
    let folder = project("");
    let write = |name: &str, text: &str| std::fs::write(folder.path().join(name), text).expect("a file");
    write(
        "test_it.py",
        "import os, redis\ndef test_it(tmp_path):\n assert redis.from_url(os.environ['REDIS_URL']).ping()",
    );
    write("package.json", r#"{ "scripts": { "test": "node --test" } }"#);
    write(
        "it.test.js",
        "require('node:test')('it', () => new (require('ioredis'))(process.env.REDIS_URL).quit());",
    );
    for (needed, runner, passed) in [
        ("python3 -c 'import pytest, redis'", "python3 -m pytest", "1 passed"),
        (IOREDIS, "npm test", "pass 1"),
    ] {
        require(needed);
        let report = assert_passes_twice_alike(&folder, &["scenario.toml", "--exec", runner]);
        assert!(report["programs"][0]["output"].to_string().contains(passed), "{report}");
    }
}

#[test]
#[ignore = "needs ptrace, Valkey and redis-server"]
fn real_servers_fail_over_with_sentinels_and_in_a_mixed_cluster() {
    require("redis-server --version && valkey-server --version");
    let report = assert_passes_twice_alike(GUESTS, &["failover.toml", "--server", "redis-server"]);
    assert!(report["story"].to_string().contains("b was promoted"), "{}", report["story"]);
    let mixed = ["--server", "valkey-server", "--server", "squall", "cluster.toml"];
    let report = assert_passes_twice_alike(GUESTS, &mixed);
    assert!(report["servers"].to_string().ends_with("on a1, a3, b2; Squall on the others\""), "{report}");
    assert_eq!(report["measures"]["promotions"], 1);
}

#[test]
#[ignore = "needs ptrace, Valkey and redis-server"]
fn an_upgrade_starts_another_server_on_the_same_disk() {
    let refused = squall(GUESTS, &["run", "upgrade.toml"]);
    assert!(text(&refused).contains("`a` has to run a real server"), "{}", text(&refused));
    require("redis-server --version && valkey-server --version");
    let report = assert_passes_twice_alike(GUESTS, &["upgrade.toml", "--server", "redis-server"]);
    assert!(report["servers"].to_string().contains(", then valkey-server"), "{report}");
}

/// Only the weekly run plays them.
#[test]
fn the_upgrades_from_the_previous_release_are_valid() {
    let files: Vec<_> =
        std::fs::read_dir(format!("{GUESTS}/../../upgrades")).expect("a folder").flatten().collect();
    assert!(!files.is_empty());
    for file in files {
        let text = std::fs::read_to_string(file.path()).expect("a scenario");
        let scenario =
            squall_scenarios::Scenario::read(&file.file_name().to_string_lossy(), &text, &SquallRules);
        assert!(scenario.expect("it is valid").expects("unfinished-orders"));
    }
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_bug_within_10_ms_is_found_shrunk_and_replayed_from_its_page() {
    require(REDIS_PY);
    let folder = tempfile::tempdir().expect("a folder");
    for name in ["double_charge.py", "double_charge.toml"] {
        std::fs::copy(Path::new(BUGS).join(name), folder.path().join(name)).expect("a copy");
    }
    let hunt = squall(
        &folder,
        &["hunt", "double_charge.toml", "--seeds", "1..100", "--until-found", "--out", "out", "--json"],
    );
    let found: Value = serde_json::from_slice(&hunt.stdout).unwrap_or_else(|_| panic!("{}", text(&hunt)));
    assert!(found["findings"][0]["failures"][0].to_string().contains("the account has b'51'"), "{found}");
    let seed = found["findings"][0]["seed"].to_string();
    let page = format!("out/double_charge-seed-{seed}/report.html");
    let again = text(&squall(&folder, &["run", &page]));
    assert!(again.contains("the same run, byte for byte") && again.contains("FAILED"), "{again}");
    assert_passes_twice_alike(&folder, &[&page, "--exec", "python3 double_charge.py --fixed"]);

    let shrunk = squall(&folder, &["shrink", &page, "--out", "small.toml"]);
    assert!(shrunk.status.success(), "{}", text(&shrunk));
    assert!(report(&folder, &["small.toml"])["failures"][0].to_string().contains("b'51'"));
    assert_passes_twice_alike(&folder, &["small.toml", "--exec", "python3 double_charge.py --fixed"]);

    let mut program =
        std::fs::File::options().append(true).open(folder.path().join("double_charge.py")).expect("it");
    write!(program, "\nprint(").expect("it can be changed");
    let changed = text(&squall(&folder, &["run", &page]));
    assert!(
        changed.contains("DIFFERS: these have changed: /") && changed.contains("double_charge.py\n"),
        "{changed}"
    );
}

#[test]
#[ignore = "needs ptrace, Python and Node.js"]
fn the_other_examples_fail_and_their_fixes_pass() {
    for (needed, file, program, message) in [
        (REDIS_PY, "stuck_worker.toml", "python3 stuck_worker.py", "the worker takes none"),
        (IOREDIS, "read_only.toml", "node read_only.js", "READONLY"),
    ] {
        require(needed);
        let report = report(BUGS, &[file]);
        assert!(report["failures"][0].to_string().contains(message), "{report}");
        assert_eq!(report["replayed"]["same"], true);
        assert_passes_twice_alike(BUGS, &[file, "--exec", &format!("{program} --fixed")]);
    }
}

#[test]
#[ignore = "needs ptrace, redis-server and Node.js"]
fn an_endpoint_can_close_old_connections_and_exists_beside_real_processes() {
    require(IOREDIS);
    require("redis-server --version");
    let scenario = std::fs::read_to_string(Path::new(BUGS).join("read_only.toml")).expect("the example");
    let folder = project("");
    let file = folder.path().join("scenario.toml");
    std::fs::write(&file, scenario.replace("[endpoint]", "[endpoint]\ncloses_connections = true"))
        .expect("a file");
    assert_passes_twice_alike(BUGS, &[&file.to_string_lossy()]);
    let real = squall(
        BUGS,
        &["real", "read_only.toml", "--server", "redis-server", "--exec", "node read_only.js --fixed"],
    );
    assert!(real.status.success(), "{}", text(&real));
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn programs_crash_pause_and_see_their_clock_jump() {
    let faults = [
        ("1s", "crash", "for = \"2s\""),
        ("4s", "pause", "for = \"10s\""),
        ("15s", "clock-jump", "by_ms = 3600000"),
    ];
    let faults = faults.map(|(at, fault, more)| {
        format!("[[fault]]\nat = \"{at}\"\nfault = \"{fault}\"\nnode = \"worker2\"\n{more}\n")
    });
    let run = format!("echo >> starts; {PING}; sleep 5; date +%M:%S; sleep 10; date +%H; wc -l < starts");
    let program =
        format!("[[program]]\nname = \"worker\"\ncount = 2\nrun = '''{run}'''\n[faults]\njitter = \"0s\"\n");
    let folder = project(&(program + &faults.concat()));
    require("python3 -V");
    let report = assert_passes_twice_alike(&folder, &["scenario.toml"]);
    assert_eq!(report["programs"][0]["output"], serde_json::json!(["00:05", "00", "1"]));
    assert_eq!(report["programs"][1]["output"], serde_json::json!(["00:14", "01", "2"]));
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn a_program_that_the_faults_kill_for_good_fails_and_one_that_they_miss_is_noted() {
    let fault = "[[fault]]\nat = \"1s\"\nfault = \"crash\"\nnode = \"program\"\n[faults]\npermanent = true";
    require("python3 -V");
    let (folder, exec) = (project(fault), format!("{PING}; sleep 10"));
    let report = report(&folder, &["scenario.toml", "--exec", &exec]);
    assert!(report["failures"][0].to_string().contains("never finished"), "{report}");
    assert!(report["programs"][0]["note"].to_string().contains("no connection"), "{report}");
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn a_client_of_another_program_starts_the_faults() {
    let folder = project(
        r#"
        [[program]]
        name = "web"
        run = "python3 -m http.server 80"
        background = true
        [[fault]]
        at = "1s"
        for = "1s"
        fault = "crash"
        node = "web"
        "#,
    );
    let client =
        "import time, urllib.request as r\nfor _ in range(5): time.sleep(0.9); r.urlopen('http://web')";
    require("python3 -V");
    let report = report(&folder, &["scenario.toml", "--exec", &format!("python3 -c \"{client}\"")]);
    let failures = report["failures"].as_array().expect("a list");
    assert!(failures.len() == 1 && failures[0].to_string().contains("Connection refused"), "{report}");
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn a_connect_timeout_works_on_a_cut_path_from_the_start() {
    let fault = "[[fault]]\nat = \"0s\"\nfor = \"30s\"\nfault = \"isolate\"\nnodes = [\"a\"]";
    let folder = project(&format!("{fault}\n[faults]\nfrom_start = true"));
    let code = "import socket, time; time.sleep(2); t = time.time(); s = socket.socket(); s.settimeout(0.5); \
                print(s.connect_ex(('a', 6379)) != 0, round(time.time() - t, 2))";
    require("python3 -V");
    let report = report(&folder, &["scenario.toml", "--exec", &format!("python3 -c \"{code}\"")]);
    assert_eq!(report["programs"][0]["output"], serde_json::json!(["True 0.5"]));
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn a_program_that_cannot_be_simulated_gets_a_verdict_and_an_exit_status_of_its_own() {
    require("python3 -V");
    let folder = project("[[program]]\nrun = \"true\"\nstuck_after = \"1s\"");
    let socket = folder.path().join("real.sock");
    let _real_server = std::os::unix::net::UnixListener::bind(&socket).expect("a socket");
    let unix = format!("socket.socket(socket.AF_UNIX).connect('{}')", socket.display());
    let programs = [
        ("while True: pass", 4, "has computed for 1 s without a system call"),
        ("e = os.eventfd(1); os.eventfd_write(e, 2**64 - 2)", 4, "the call `write`"),
        ("while True: os.write(1, b'x' * 9999)", 5, "MB of output"),
        ("os.chroot('/')", 5, "the system call `chroot`"),
        // This name and this address are reserved for documentation, and a guest has no real interface.
        ("socket.gethostbyname('example.invalid')", 6, "looked up `example.invalid`"),
        ("socket.create_connection(('192.0.2.1', 80))", 6, "connected to 192.0.2.1:80"),
        (&unix, 6, "connected to the socket"),
    ];
    for (code, status, message) in squall_testkit::sample(3, programs) {
        // Even a program that would hide its error does not pass.
        let exec = format!("{PING}; python3 -S -c \"import os, socket\n{code}\"; true");
        let run = squall(&folder, &["run", "scenario.toml", "--seeds", "1..50", "--exec", &exec]);
        let said = text(&run);
        assert!(
            run.status.code() == Some(status) && said.contains("INCONCLUSIVE") && said.contains(message),
            "{said}"
        );
        assert!(said.contains("0 of 1 seeds passed"), "{said}");
    }
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn a_run_that_does_not_replay_names_its_first_difference() {
    // The kernel numbers its pipes for the whole computer.
    let exec = format!("{PING}; readlink /proc/self/fd/1; cat /proc/net/unix; exit 1");
    require("python3 -V");
    let folder = project("");
    let replayed = &report(&folder, &["scenario.toml", "--exec", &exec])["replayed"];
    let difference = replayed["first_difference"].to_string();
    assert!(difference.contains("program printed `") && difference.contains("/proc/net/unix"), "{replayed}");
    let shrunk = squall(&folder, &["shrink", "scenario.toml", "--exec", &exec]);
    assert!(
        text(&shrunk).contains("does not replay") && shrunk.status.code() == Some(2),
        "{}",
        text(&shrunk)
    );
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn no_process_outlives_a_killed_run() {
    require("python3 -V");
    let folder = project("[recovery]\nwithin = \"86400s\"");
    let marker = format!("{}", folder.path().display());
    let exec = format!("setsid sh -c 'while sleep 1; do :; done' {marker} & {PING}; sleep 80000");
    let mut run = command(env!("CARGO_BIN_EXE_squall"), &folder);
    let arguments = ["run", "scenario.toml", "--trace", "/dev/stdout", "--exec", &exec];
    let mut run = run.args(arguments).stdout(Stdio::piped()).spawn().expect("squall can be run");
    let guests = || {
        let commands = std::fs::read_dir("/proc").expect("/proc").flatten();
        let commands = commands.filter_map(|process| std::fs::read(process.path().join("cmdline")).ok());
        commands.filter(|line| String::from_utf8_lossy(line).contains(&marker)).count()
    };
    let mut trace = BufReader::new(run.stdout.take().expect("it is piped")).lines();
    assert!(trace.any(|line| line.is_ok_and(|line| line.contains("chaos begins"))));
    assert!(guests() >= 4, "squall, the first process of the namespace, and two shells");
    run.kill().expect("it runs");
    run.wait().expect("it ends");
    // The kernel kills them in the background.
    assert!((0..100_000).any(|_| guests() == 0));
}
