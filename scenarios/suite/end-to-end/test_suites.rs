//! `squall test`, through the binary: the pairs of `examples/suites`, and small projects that each show one behaviour.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Output;

use serde_json::Value;
use tempfile::TempDir;

use crate::guests::{command, require, text};

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/suites");
pub(crate) const PYTEST: &str = "python3 -c 'import pytest, redis'";
const FRAMEWORKS: &str = "python3 -c 'import django, fastapi, flask, httpx, pytest, redis'";
const JEST: &str = r#"node -e '["jest", "ioredis", "redis"].map((name) => require.resolve(name))'"#;
/// The packages are in NODE_PATH, where `npx` does not look.
const RUN_JEST: &str = r#"node "$(node -p 'require.resolve("jest/bin/jest")')""#;

const CLIENT: &str = "import redis\ndb = redis.Redis.from_url('redis://localhost', decode_responses=True)\n";
const LOST_UPDATE: &str = "def add(n):\n    total = int(db.get('sum') or 0) + n\n    db.set('sum', total)\n";
const POPPED_JOB: &str = "def work():\n    job = db.lmove('jobs', 'taken')\n    if job:\n        \
                          db.pipeline().sadd('done', job).lrem('taken', 1, job).execute()\n";

/// A project with this `app.py`, below a client, and this `test_app.py`, below the import of the former.
pub(crate) fn project(app: &str, tests: &str) -> TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    write(&folder, "app.py", &format!("{CLIENT}{app}"));
    write(&folder, "test_app.py", &format!("import app\n{tests}"));
    folder
}

pub(crate) fn write(folder: &TempDir, name: &str, content: &str) {
    let path = folder.path().join(name);
    std::fs::create_dir_all(path.parent().expect("it is in the folder")).expect("a folder");
    std::fs::write(path, content).expect("a file");
}

fn lost_update() -> TempDir {
    project(LOST_UPDATE, "def test_add():\n    app.add(5)\n")
}

pub(crate) fn squall_test(folder: impl AsRef<Path>, options: &[&str], line: &str) -> Output {
    let mut squall = command(env!("CARGO_BIN_EXE_squall"), folder.as_ref());
    // Whatever plugins are installed would only cost time.
    squall.env("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1").arg("test").args(options).args(["--", line]);
    squall.output().expect("squall can be run")
}

/// The exit status has to agree with the JSON.
#[track_caller]
pub(crate) fn result(folder: impl AsRef<Path>, options: &[&str], line: &str) -> Value {
    let output = squall_test(folder, &[&["--json"], options].concat(), line);
    let result: Value =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output)));
    let expected = match result["status"].as_str() {
        Some("passed") => 0,
        Some("failed") => 1,
        _ => 7,
    };
    assert_eq!(output.status.code(), Some(expected), "{result:#}");
    result
}

pub(crate) fn ids(result: &Value) -> Vec<&str> {
    let findings = result["findings"].as_array().expect("a list of findings");
    findings.iter().filter_map(|finding| finding["id"].as_str()).collect()
}

pub(crate) fn finding<'a>(result: &'a Value, id: &str) -> &'a Value {
    let findings = result["findings"].as_array().expect("a list of findings");
    findings.iter().find(|finding| finding["id"] == id).unwrap_or_else(|| panic!("no {id} in {result:#}"))
}

#[track_caller]
fn assert_separates(example: &str, line: &str, expected: &[&str]) -> Value {
    let folder = Path::new(EXAMPLES).join(example);
    let with_bugs = result(&folder, &[], line);
    let found: BTreeSet<&str> = ids(&with_bugs).into_iter().collect();
    assert_eq!(found, expected.iter().copied().collect(), "{with_bugs:#}");
    assert!(with_bugs["inconclusive"].is_null(), "{with_bugs:#}");
    let twins = result(&folder, &[], &format!("FIXED=1 {line}"));
    assert_eq!(twins["status"], "passed", "{twins:#}");
    // A twin passes because it survives its faults, not because it gets none.
    assert_eq!(twins["coverage"]["lines_judged"], twins["coverage"]["lines"], "{twins:#}");
    for reason in ["same-data", "caller-was-told", "lock-left-alone", "consumer-recovered"] {
        assert!(twins["coverage"]["passes"][reason].is_u64(), "{reason} in {twins:#}");
    }
    with_bugs
}

#[test]
#[ignore = "needs ptrace and Python"]
fn each_bug_of_the_python_examples_is_found_and_no_twin_is_accused() {
    require(FRAMEWORKS);
    let expected = [
        "doubled-write:add_fine",
        "race:book_seat",
        "partial-operation:lend",
        "silent-failure:reserve",
        "missing-ttl:start_password_reset",
        "foreign-unlock:unlock_catalogue",
        "stall:watch_returns",
        "race:Depot.add_weight",
        "stall:Depot.follow_scans",
        "race:book_room",
        "silent-failure:unsubscribe",
        "partial-operation:vote",
    ];
    assert_separates("python", "pytest", &expected);
}

#[test]
#[ignore = "needs ptrace and Node.js"]
fn each_bug_of_the_jest_examples_is_found_and_no_twin_is_accused() {
    require(JEST);
    let expected = [
        "doubled-write:ioredis",
        "race:claimNickname",
        "missing-ttl:markOnline",
        "stall:onCall",
        "silent-failure:post",
        "foreign-unlock:Game.closeSeason",
        "race:Game.configure",
        "partial-operation:Game.gift",
    ];
    let result = assert_separates("jest", RUN_JEST, &expected);
    // The lines have come through Babel's source map and the plugin's own changes.
    let code = |id: &str, step: usize| finding(&result, id)["steps"][step]["code"].to_string();
    assert!(code("race:claimNickname", 0).contains("client.hExists("), "{result:#}");
    assert!(code("partial-operation:Game.gift", 2).contains("this.redis.rpush("), "{result:#}");
}

#[test]
#[ignore = "needs ptrace, redis-server and Python"]
fn a_finding_replays_and_does_not_depend_on_jobs_or_on_the_server() {
    require(&format!("{PYTEST} && command -v redis-server"));
    let app = "import time, uuid\ndef note(text):\n    old = db.get('notes') or ''\n    \
               db.set('notes', f'{old}{uuid.uuid4()} {time.time()} {text};')\n";
    let folder = project(
        &format!("{app}{LOST_UPDATE}"),
        "def test_note():\n    app.note('a')\ndef test_add():\n    app.add(5)\n",
    );
    let first = result(&folder, &[], "pytest");
    assert_eq!(ids(&first), ["race:add", "race:note"]);
    let parallel = result(&folder, &["--jobs", "2"], "pytest");
    assert_eq!(parallel["findings"], first["findings"]);
    assert_eq!(parallel["coverage"], first["coverage"]);

    assert_eq!(first["findings"][1]["replay"], "squall test --only race:note -- pytest");
    let replayed = result(&folder, &["--only", "race:note", "--server", "redis-server"], "pytest");
    assert_eq!(ids(&replayed), ["race:note"]);
    assert_eq!(replayed["findings"][0]["steps"], first["findings"][1]["steps"]);
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_suite_that_proves_nothing_is_inconclusive() {
    require(PYTEST);
    let atomic = "def add(n):\n    db.incrby('sum', n)\n";
    let adds = "def test_add():\n    app.add(1)\n";
    for (tests, options, reason) in [
        (&format!("{adds}def test_wrong():\n    assert 1 == 2\n")[..], &[][..], "fails without faults"),
        ("import missing_module\n", &[], "fails without faults"),
        ("def test_nothing():\n    pass\n", &[], "has sent no command"),
        ("def test_own():\n    app.db.set('a', 1)\n", &[], "no test has called project code"),
        (adds, &["--only", "race:typo"], "no such function"),
    ] {
        let result = result(project(atomic, tests), options, "pytest");
        assert!(result["inconclusive"].as_str().is_some_and(|it| it.contains(reason)), "{result:#}");
    }
    for (line, reason) in [
        ("no-such-command", "not found"),
        ("pytest && false", "goes on after pytest"),
        ("pytest && pytest", "a second test runner"),
    ] {
        let result = result(project(atomic, adds), &[], line);
        assert!(result["inconclusive"].to_string().contains(reason), "{result:#}");
    }
}

/// Otherwise accepting one of them would hide the other.
#[test]
#[ignore = "needs ptrace and Python"]
fn each_caller_that_ignores_a_reported_error_has_its_own_finding() {
    require(PYTEST);
    let app = "def save(key):\n    try:\n        return db.set(key, 1)\n    except redis.RedisError:\n        \
                   return False\ndef log_in():\n    save('a')\ndef order():\n    save('b')\n";
    let folder = project(app, "def test_both():\n    app.log_in()\n    app.order()\n");
    let result = result(folder, &["--only", "silent-failure"], "pytest");
    assert_eq!(ids(&result), ["silent-failure:log_in", "silent-failure:order"]);
}

#[test]
#[ignore = "needs ptrace and Python"]
fn accepted_findings_pass_and_new_ones_fail() {
    require(PYTEST);
    let folder = lost_update();
    write(&folder, "squall-accepted.toml", "# Ours.");
    assert_eq!(result(&folder, &["--accept"], "pytest")["status"], "passed");
    let file = std::fs::read_to_string(folder.path().join("squall-accepted.toml")).expect("the file");
    assert!(file.starts_with("# Ours.\n"), "{file}");

    write(&folder, "app.py", &format!("{CLIENT}\n\n{LOST_UPDATE}{}", LOST_UPDATE.replace("add", "plus")));
    write(&folder, "test_more.py", "import app\ndef test_plus():\n    app.plus(5)\n");
    let later = result(&folder, &["--junit", "out/junit.xml"], "pytest");
    assert_eq!(later["status"], "failed");
    let junit = std::fs::read_to_string(folder.path().join("out/junit.xml")).expect("the file");
    assert!(
        junit.contains("<skipped message=\"race in add:")
            && junit.contains("<failure message=\"race in plus:"),
        "{junit}"
    );
}

#[test]
#[ignore = "needs ptrace and Python"]
fn what_the_repair_mends_is_no_finding() {
    require(PYTEST);
    let folder = project(POPPED_JOB, "def test_work():\n    app.db.rpush('jobs', 'j1')\n    app.work()\n");
    let with = |repair| result(&folder, &["--only", "partial-operation", "--repair", repair], "pytest");
    assert_eq!(ids(&with("true")), ["partial-operation:work"]);
    assert_eq!(with("python3 -c 'import app; app.db.lmove(\"taken\", \"jobs\")'")["status"], "passed");
    assert!(with("echo broken; false")["inconclusive"].to_string().contains("broken"));
}

#[test]
#[ignore = "needs ptrace and Python"]
fn the_retries_of_the_client_library_are_one_finding() {
    require(PYTEST);
    let app = "from redis.backoff import NoBackoff\nfrom redis.retry import Retry\n\
                   db = redis.Redis(retry=Retry(NoBackoff(), 1))\n\
                   def count():\n    db.incr('n')\ndef queue():\n    db.rpush('jobs', 'j')\n";
    let result = result(project(app, "def test_both():\n    app.count()\n    app.queue()\n"), &[], "pytest");
    assert_eq!(ids(&result), ["doubled-write:redis-py"]);
    assert_eq!(result["findings"][0]["affects"], serde_json::json!(["count", "queue"]));
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_call_that_never_ends_after_a_reset_is_a_stall() {
    require(PYTEST);
    let app = "import threading\ndef fetch():\n    try:\n        return db.get('a')\n    \
                   except redis.ConnectionError:\n        threading.Event().wait()\n";
    let folder = project(app, "def test_fetch():\n    app.fetch()\n");
    assert_eq!(ids(&result(folder, &[], "pytest")), ["stall:fetch"]);
}

#[test]
#[ignore = "needs ptrace and Python"]
fn tests_that_need_earlier_ones_or_a_thread_from_their_import_are_judged() {
    require(PYTEST);
    let app = format!(
        "import threading\nworker = threading.Thread(target=threading.Event().wait, daemon=True)\nworker.start()\n{LOST_UPDATE}"
    );
    let tests = "def test_first():\n    app.db.set('sum', 1)\n\
                     def test_second():\n    app.add(5)\n    assert app.worker.is_alive() and app.db.get('sum') == '6'\n";
    let result = result(project(&app, tests), &["--only", "race"], "pytest");
    assert_eq!(result["findings"][0]["wrong"][0]["expected"], "11", "{result:#}");
}

#[test]
#[ignore = "needs ptrace and redis-cli"]
fn any_other_command_gets_three_rules_and_is_told_so() {
    require("command -v redis-cli");
    let folder = tempfile::tempdir().expect("a folder");
    let script = "redis-cli SET session:1 ada; redis-cli EXPIRE session:1 60; \
                  redis-cli SET lock:a holder1 NX EX 5; redis-cli DEL lock:a";
    let output = text(&squall_test(&folder, &[], script));
    assert!(
        output.contains("missing TTL in session:*") && output.contains("foreign unlock in lock:*"),
        "{output}"
    );
    assert!(output.contains("only 3 of the 7 rules apply"), "{output}");

    // Without a finding, that is a pass only for someone who has asked for those rules, here at another port.
    let harmless = "redis-cli -p 7001 SET session:1 ada EX 60";
    let unasked = result(&folder, &["--port", "7001"], harmless);
    assert!(
        unasked["inconclusive"].to_string().contains("no test runner has loaded its plugin"),
        "{unasked:#}"
    );
    assert_eq!(result(&folder, &["--port", "7001", "--only", "stall"], harmless)["status"], "passed");
    assert!(result(&folder, &[], harmless)["inconclusive"].to_string().contains("--port 7001"));
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_scenario_adds_services_which_are_reached_at_localhost() {
    require(PYTEST);
    let tests = "import socket\ndef test_add():\n    socket.create_connection(('localhost', 5432)).close()\n    app.add(5)\n";
    let folder = project(LOST_UPDATE, tests);
    let service =
        "python3 -S -c 'import socket, time; s = socket.create_server((str(), 5432)); time.sleep(1e6)'";
    let scenario = format!(
        "[[program]]\nname = \"db\"\nrun = \"{service}\"\nbackground = true\nready = {{ port = 5432 }}\n"
    );
    write(&folder, "services.toml", &scenario);
    let result = result(&folder, &["--only", "race", "--scenario", "services.toml"], "pytest");
    assert_eq!(ids(&result), ["race:add"], "{result:#}");
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn the_direct_mode_keeps_other_programs_from_the_port_of_the_users_url() {
    require(PYTEST);
    // Nothing connects to this listener. It only stands for the user's server.
    let server = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = server.local_addr().expect("it is bound").port();
    let run = |line: &str| {
        let folder = project(
            LOST_UPDATE,
            &format!("import os\ndef test_add():\n    os.system('{line}')\n    app.add(5)\n"),
        );
        let mut squall = command(env!("CARGO_BIN_EXE_squall"), folder.path());
        squall
            .env("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
            .env("REDIS_URL", format!("redis://:a@localhost:{port}/1"));
        squall.args(["test", "--mode", "direct", "--only", "race", "--", "python3", "-m", "pytest"]);
        text(&squall.output().expect("squall can be run"))
    };
    let refused = run("echo a | expand");
    assert!(refused.contains(&port.to_string()) && refused.contains("`expand`"), "{refused}");
    let allowed = run(r#"cat /proc/cpuinfo | grep "core id" | sort | uniq | wc -l"#);
    assert!(allowed.contains("race in add"), "{allowed}");
}
