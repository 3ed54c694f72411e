//! What the anomalies of programs mean for verdicts, expectations and hunts. `calibration/programs.rs` checks the counts.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![allow(clippy::disallowed_methods, reason = "the program reads real files")]

use serde_json::{Value, json};
use squall_scenarios::{Scenario, SquallRules};

use crate::guests::{project, report, require, squall, text};

/// The node restarts empty. The writer loses five writes, and the subscriber does not come back.
pub(crate) fn restart(more: &str) -> tempfile::TempDir {
    let run = concat!("python3 -S ", env!("CARGO_MANIFEST_DIR"), "/tests/guests/timetable.py");
    project(&format!(
        "[server]\nsave = ''\n[[program]]\nname = 'writer'\nrun = '{run}'\nenv.STEPS = '100+200*20 a SET <i>#</i> v'\n\
         [[program]]\nname = 'listener'\nrun = '{run}'\nbackground = true\nenv.STEPS = '0 a SUBSCRIBE news; 999000 a close'\n\
         [[fault]]\nat = '1s'\nfor = '2s'\nfault = 'crash'\nnode = 'a'\n[faults]\njitter = '0s'\n{more}"
    ))
}

fn bound(measure: &str, rest: &str) -> String {
    format!("[[expect]]\nmeasure = '{measure}'\n{rest}\n")
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn silence_fails_a_run_and_other_harm_is_explained() {
    require("python3 -V");
    let said = text(&squall(restart("").path(), &["run", "scenario.toml"]));
    for part in [
        "FAILED, with 5 writes lost, 1 consumer silent",
        "failed     listener fell silent: it has had no subscription to `news` since 1.0",
        "writer: SET <i>0</i> v at a → OK (lost)",
        "a: restarts without any data",
        "writer was not served for 2.0",
        "replayed   the same",
    ] {
        assert!(said.contains(part), "{part}\n{said}");
    }
}

#[test]
#[ignore = "needs ptrace, redis-cli and Python"]
fn a_subscriber_that_subscribes_again_but_reads_no_more_is_silent() {
    let listener = "import socket, time
def subscribe():
    connection = socket.create_connection(('a', 6379))
    connection.sendall(b'SUBSCRIBE news\\r\\n')
    return connection
connection = subscribe()
try:
    while connection.recv(999): pass
except OSError: pass
connection = subscribe()
time.sleep(999)";
    require("python3 -V && redis-cli --version");
    // The faster publisher fills the listener's socket, so that nothing arrives at the end of the run.
    for pause in ["1", "0.2"] {
        let folder = project(&format!(
            "[[program]]\nname = 'listener'\nrun = 'python3 -S -c \"$CODE\"'\nbackground = true\nenv.CODE = {listener:?}\n\
             [[program]]\nname = 'publisher'\nrun = 'redis-cli -h a -r -1 -i {pause} PUBLISH news x'\nbackground = true\n\
             [[fault]]\nat = '2s'\nfault = 'reset'\nfrom = ['listener']\nto = ['a']"
        ));
        let failures = report(&folder, &["scenario.toml", "--no-replay-check"])["failures"].to_string();
        assert!(failures.contains("listener fell silent: it has not read `news`"), "{failures}");
    }
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn harm_that_needs_no_fault_is_explained_without_one() {
    let run = concat!("python3 -S ", env!("CARGO_MANIFEST_DIR"), "/tests/guests/timetable.py");
    let holder = |name: &str, from: u64, until: u64| {
        let steps = format!("{from} a SET lock {name} NX PX 500; {until} a DEL lock");
        format!("[[program]]\nname = '{name}'\nrun = '{run}'\nenv.STEPS = '{steps}'\n")
    };
    let reset =
        "[[fault]]\nat = '500ms'\nfault = 'reset'\nfrom = ['two']\nto = ['a']\n[faults]\njitter = '0s'";
    let folder = project(&[&holder("one", 100, 2_000), &holder("two", 1_000, 1_200), reset].concat());
    require("python3 -V");
    let anomaly = &report(&folder, &["scenario.toml", "--no-replay-check"])["anomalies"][0];
    assert_eq!(anomaly["measure"], "mutual-exclusion-violations");
    assert!(
        anomaly["needs_no_fault"] == true && !anomaly["steps"].to_string().contains("reset"),
        "{anomaly:#}"
    );
}

#[test]
#[ignore = "needs ptrace and redis-cli"]
fn a_run_that_is_aborted_at_its_start_reports_only_the_cause() {
    let folder = project(&format!(
        "[[program]]\nname = 'web'\nrun = 'redis-cli -h a INCR n; exit 3'\nbackground = true\nready.port = 80\n\
         [[program]]\nname = 'test'\nrun = 'sleep 99'\n{}",
        bound("lost-writes", "at_most = 0")
    ));
    require("redis-cli --version");
    let result = report(&folder, &["scenario.toml", "--no-replay-check"]);
    assert_eq!(result["harms"], json!([]));
    assert_eq!(result["failures"][0], "the faults never began, because web did not get ready");
    assert_eq!(result["failures"].as_array().map(Vec::len), Some(2), "{}", result["failures"]);
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn expectations_bound_all_programs_or_one() {
    let bounds = [
        bound("silent-consumers", "program = 'listener'\nat_most = 1"),
        bound("lost-writes", "program = 'listener'\nat_most = 0"),
        bound("lost-writes", "at_most = 4"),
        bound("failed-connections", "program = 'writer'\nat_most = 9"),
    ];
    require("python3 -V");
    assert_eq!(
        report(restart(&bounds.concat()).path(), &["scenario.toml", "--no-replay-check"])["failures"],
        json!([
            "lost-writes is 5; at most 4 expected",
            "failed-connections of writer is 10; at most 9 expected"
        ])
    );
    for (measure, program, message) in [
        ("lost-writes", "nobody", "no program called `nobody`"),
        ("restarts", "writer", "not measured for programs"),
    ] {
        let folder = restart(&bound(measure, &format!("program = '{program}'\nat_most = 0")));
        let said = text(&squall(folder.path(), &["run", "scenario.toml"]));
        assert!(said.contains(message), "{said}");
    }
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn a_hunt_names_harm_that_fails_no_seed() {
    require("python3 -V");
    let hunt = squall(
        restart(&bound("silent-consumers", "at_most = 1")).path(),
        &["hunt", "scenario.toml", "--seeds", "1..2", "--json"],
    );
    let found: Value = serde_json::from_slice(&hunt.stdout).unwrap_or_else(|_| panic!("{}", text(&hunt)));
    let first = &found["anomalies"][0];
    assert!(found["failed"] == 0 && first["measure"] == "lost-writes" && first["count"] == 2, "{found}");
}

#[test]
#[ignore = "needs ptrace and redis-cli"]
fn a_service_with_a_wrong_address_fails_the_run() {
    let run = "while sleep 1; do redis-cli -h a -p 7000 PING; done";
    let folder =
        project(&format!("[[program]]\nrun = '{run}'\nbackground = true\n[recovery]\nwithin = '3s'"));
    require("redis-cli --version");
    assert_eq!(
        report(folder.path(), &["scenario.toml", "--no-replay-check"])["failures"],
        json!(["no node has ever served program: cannot connect to a:7000"])
    );
    let said = text(&squall(folder.path(), &["run", "scenario.toml", "--exec", "redis-cli PING; sleep 99"]));
    assert!(said.contains("FAILED") && said.contains("looked for Redis at localhost"), "{said}");
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn server_errors_of_http_are_an_outage() {
    // The server has no PUT, and answers it with 501.
    let folder = project(
        "[[program]]\nname = 'web'\nrun = 'python3 -m http.server 80'\nbackground = true\nready.port = 80\n\
         [[program]]\nafter = ['web']\nrun = 'for m in GET PUT PUT; do curl -sX $m web; sleep 4; done'",
    );
    require("python3 -V");
    require("curl -V");
    let said = text(&squall(folder.path(), &["run", "scenario.toml", "--no-replay-check"]));
    for part in ["with 1 program not served at the end", "HTTP (1 × 200, 2 × 501)", "gets HTTP 501 from web"]
    {
        assert!(said.contains(part), "{part}\n{said}");
    }
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn harm_to_a_program_fails_a_run_and_a_hunt_unless_the_file_accepts_it() {
    let run = concat!("python3 -S ", env!("CARGO_MANIFEST_DIR"), "/tests/guests/timetable.py");
    let steps = "100 a PING; 1100 a RPUSH charges 17; 1500 a close; 1600 a RPUSH charges 17";
    let folder = project(&format!(
        "[[program]]\nname = 'p'\nrun = '{run}'\nenv.STEPS = '{steps}'\n[faults]\njitter = '0s'\n\
         [[fault]]\nat = '900ms'\nfor = '550ms'\nfault = 'cut'\nfrom = ['a']\nto = ['p']\n"
    ));
    let path = folder.path().join("scenario.toml");
    let file = std::fs::read_to_string(&path).expect("it was written");
    require("python3 -V");
    for (changed, status) in [
        (file.clone(), 1),
        (format!("strict = false\n{file}"), 0),
        (file + &bound("doubled-writes", "at_most = 1"), 0),
    ] {
        std::fs::write(&path, changed).expect("a file");
        for arguments in [["run", "scenario.toml", "--seed", "1"], ["hunt", "scenario.toml", "--seeds", "1"]]
        {
            let output = squall(&folder, &arguments);
            assert_eq!(output.status.code(), Some(status), "{}", text(&output));
            assert!(text(&output).contains("doubled"), "{}", text(&output));
        }
    }
}

#[test]
#[ignore = "slow, and needs ptrace and Python"]
fn failed_requests_name_the_error_that_their_service_got() {
    let web = "import socket
db, server = socket.create_connection(('a', 6379)), socket.create_server(('', 80))
while True:
    client = server.accept()[0]
    if client.recv(999):
        db.sendall(b'SET k v\\r\\n')
        status = 200 if db.recv(999).startswith(b'+') else 500
        client.sendall(b'HTTP/1.0 %d X\\r\\nContent-Length: 0\\r\\n\\r\\n' % status)
    client.close()";
    let folder = project(&format!(
        "[[node]]\nname = 'b'\nreplica_of = 'a'\n\
         [[program]]\nname = 'web'\nrun = 'python3 -S -c \"$CODE\"'\nbackground = true\nready.port = 80\nenv.CODE = {web:?}\n\
         [[program]]\nname = 'user'\nafter = ['web']\nrun = 'for n in 1 2 3 4 5; do curl -s web; sleep 3; done'\n\
         [[operator]]\nat = '1s'\ndo = 'hand-over'\nnode = 'b'\nof = 'a'"
    ));
    require("python3 -V && curl -V");
    let run = report(&folder, &["scenario.toml", "--no-replay-check"]);
    let anomalies = run["anomalies"].as_array().expect("a list");
    let outage = anomalies.iter().find(|it| it["program"] == "user").unwrap_or_else(|| panic!("{run:#}"));
    for (field, part) in [
        ("title", "4 failed requests (web got READONLY from a)"),
        ("steps", "SET k v at a"),
        ("conclusion", "reconnectOnError"),
    ] {
        assert!(outage[field].to_string().contains(part), "{part}\n{outage:#}");
    }
}

#[test]
fn a_scenario_that_is_written_out_keeps_its_bounds_on_programs() {
    let text =
        format!("[[node]]\nname = 'a'\n[[program]]\nrun = 'true'\n{}", bound("lost-writes", "at_most = 0"));
    assert!(
        Scenario::read("", &text, &SquallRules)
            .expect("it is valid")
            .to_toml(&SquallRules)
            .contains("lost-writes")
    );
}

#[test]
#[ignore = "needs ptrace and redis-cli"]
fn a_file_can_bound_the_program_of_exec() {
    let folder = project(&bound("acknowledged-writes", "at_least = 2"));
    let alone = squall(folder.path(), &["run", "scenario.toml"]);
    assert!(alone.status.code() == Some(2) && text(&alone).contains("or use --exec"), "{}", text(&alone));
    require("redis-cli --version");
    assert_eq!(
        report(folder.path(), &["scenario.toml", "--exec", "redis-cli -h a INCR n"])["failures"],
        json!(["acknowledged-writes is 1; at least 2 expected"])
    );
}
