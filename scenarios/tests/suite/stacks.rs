//! Whole stacks in the simulator: services and their order, passwords and TLS, drawn faults, secrets, and `squall inspect`.

#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![allow(clippy::disallowed_methods, reason = "guests are real processes with real files")]

use serde_json::{Value, json};
use squall_scenarios::{Scenario, SquallRules};
use tempfile::TempDir;

use crate::guests::{assert_passes_twice_alike, command, report, require, squall, text};
use crate::importing::folder_with;

const REDIS_CLI: &str = "redis-cli --version";
const TLS: &str = "port = 0\ntls-port = 6380\ntls-cert-file = 'cert.pem'\ntls-key-file = 'key.pem'\ntls-ca-cert-file = 'cert.pem'\ntls-replication = true";
const FAILOVER: &str = "node = [{ name = 'a' }, { name = 'b', replica_of = 'a' }]
    sentinel = [{ port = 26379, config = { down-after-milliseconds = 1000 } }]
    clients = [{ work = { rate = 5 } }]
    fault = [{ at = '1s', for = '4s', fault = 'crash', node = 'a' }]";

fn project(scenario: &str) -> TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    std::fs::write(folder.path().join("s.toml"), scenario).expect("a file");
    folder
}

fn run_once(folder: &TempDir, name: &str) -> Value {
    report(folder, &[name, "--no-replay-check"])
}

#[track_caller]
fn assert_fails_with(report: &Value, words: &str) {
    assert!(report["failures"].to_string().contains(words), "{}", report["failures"]);
}

/// Makes a key with this command of `openssl`, and a certificate of today.
fn certify(folder: &TempDir, key: &str) {
    let folder = folder.path().display();
    require(&format!(
        "{REDIS_CLI} && cd {folder} && openssl {key} >key.pem && openssl req -x509 -key key.pem -out cert.pem -subj /CN=a"
    ));
}

#[test]
#[ignore = "needs ptrace"]
fn a_service_that_ends_fails_unless_a_restart_cures_it() {
    let folder = project(
        "program = [{ run = 'sleep 1', background = true }]
        recovery.within = '8s'
        variant.loops.program.program.restart = true
        variant.cured.program.program = { restart = true, run = 'mkdir once || sleep 999' }",
    );
    require("true");
    assert_fails_with(&run_once(&folder, "s.toml#base"), "ended by itself with status 0");
    assert_fails_with(&run_once(&folder, "s.toml#loops"), "keeps ending");
    assert_passes_twice_alike(&folder, &["s.toml#cured"]);
}

#[test]
#[ignore = "needs ptrace and redis-server"]
fn programs_start_in_order_and_have_to_get_ready_again() {
    let folder = project("date = '2030-05-06'
        min_judged = 0
        hosts = { 'db.example' = 'db' }
        recovery.within = '10s'
        fault = [{ at = '1s', for = '1s', fault = 'crash', node = 'w*' }]
        program = [
            { name = 'last', run = 'date +%F/%S; sleep 999', background = true, after = ['web'], ready.output = '2030' },
            { name = 'web', run = 'sleep 1.8; touch up; sleep 999', background = true, after = ['migrate'], ready.run = 'rm up' },
            { name = 'migrate', run = 'redis-cli -h db.example -p 99 ping && sleep 2', after = ['db'] },
            { name = 'db', run = 'sleep 3; redis-server --port 99 --protected-mode no', background = true, ready.port = 99 },
        ]
        variant.never.program.db.ready.port = 98
        variant.once.program.web.run = 'mkdir once && touch up; sleep 999'");
    require("redis-server --version");
    let report = assert_passes_twice_alike(&folder, &["s.toml#base"]);
    assert_eq!(report["programs"][0]["output"], json!(["2030-05-06/07"]));
    assert_fails_with(&run_once(&folder, "s.toml#never"), "nothing listens at port 98");
    assert_fails_with(&run_once(&folder, "s.toml#once"), "`rm up` does not succeed");
}

#[test]
#[ignore = "needs ptrace and redis-cli"]
fn sentinels_fail_over_behind_each_kind_of_password() {
    for (server, login) in [
        ("requirepass = 'p@ss'", "-u $REDIS_URL"),
        ("user = 'default on >x ~* +@all'", "-u $REDIS_URL"),
        ("aclfile = 'acl'", "--user app --pass x"),
    ] {
        let folder = project(&format!("{FAILOVER}\n[server]\n{server}"));
        std::fs::write(folder.path().join("acl"), "user default off\nuser app on >x ~* +@all\n")
            .expect("a file");
        let exec = format!("redis-cli -h a ping; sleep 8; redis-cli --no-auth-warning {login} -h b incr n");
        require(REDIS_CLI);
        let report = report(&folder, &["s.toml", "--exec", &exec, "--no-replay-check"]);
        assert_eq!(report["failures"], json!([]));
        assert_eq!(report["programs"][0]["output"], json!(["NOAUTH Authentication required.", "", "1"]));
    }
}

#[test]
#[ignore = "needs ptrace, redis-cli and openssl"]
fn tls_with_a_certificate_of_today_replays_and_its_commands_are_read() {
    let cli = "redis-cli --tls --cacert cert.pem";
    let exec = format!("{cli} -u $REDIS_URL ping 2>/dev/null || echo refused; cli='{cli} --cert cert.pem --key key.pem'
        $cli -u $REDIS_URL setrange big 99999 x; $cli -u $REDIS_URL blpop none 0 2>/dev/null; sleep 6
        set -- $($cli -h s1 -p 26379 sentinel get-master-addr-by-name mymaster); $cli -h $1 -p $2 get big | wc -c; echo $*");
    for (key, protocol) in [("genrsa", "TLSv1.3"), ("ecparam -genkey -name prime256v1", "TLSv1.2")] {
        let folder = project(&format!("{FAILOVER}\n[server]\n{TLS}\ntls-protocols = '{protocol}'"));
        certify(&folder, key);
        let report = assert_passes_twice_alike(&folder, &["s.toml", "--exec", &exec]);
        assert_eq!(report["programs"][0]["output"], json!(["refused", "100000", "100001", "10.0.0.2 6380"]));
        assert_eq!([&report["programs"][0]["commands"], &report["programs"][0]["unanswered"]], [4, 1]);
    }
}

#[test]
#[ignore = "needs ptrace, redis-cli and openssl"]
fn a_cluster_and_a_group_work_with_a_password_and_tls() {
    let cluster = "cluster = { primaries = 2, replicas = 1 }
        operator = [{ at = '1s', do = 'reshard', from = 'a1', to = 'a2', slots = [0, 3] }]
        clients = [{ work = { slots = [0, 3], rate = 10 } }]";
    for setup in
        [cluster, "group = true\nnode = [{ name = 'a' }, { name = 'b' }, { name = 'c' }]\nclients = [{}]"]
    {
        let folder = project(&format!("{setup}\n[server]\n{TLS}\ntls-cluster = true\nrequirepass = 'x'"));
        certify(&folder, "genpkey -algorithm ed25519");
        let run = squall(&folder, &["run", "s.toml"]);
        assert!(run.status.success() && !text(&run).contains("not carried out"), "{}", text(&run));
    }
}

#[test]
fn what_cannot_run_is_refused_with_its_reason() {
    for (more, reason) in [
        ("server.bind = '127.0.0.1'", "with this bind"),
        ("server.rename-command = 'INFO x'", "takes away"),
        (
            "server = { tls-port = 1, tls-cert-file = 'none.pem', tls-key-file = 'k', tls-auth-clients = 'no' }",
            "none.pem",
        ),
        (
            "program = [{ run = 'x', after = ['y'] }, { run = 'y', name = 'y', after = ['program'] }]",
            "wait for itself",
        ),
        ("program = [{ run = 'x', after = ['y'] }]", "after names `y`"),
        (
            "program = [{ run = 'x' }]\nfault = [{ at = '1s', fault = 'disk', node = 'program', state = {} }]",
            "takes no disk",
        ),
        ("date = 'today'", "date is written as"),
    ] {
        let run = squall(project(&format!("node = [{{ name = 'a' }}]\n{more}")).path(), &["run", "s.toml"]);
        assert!(run.status.code() == Some(2) && text(&run).contains(reason), "{}", text(&run));
    }
}

#[test]
#[ignore = "needs ptrace and redis-cli"]
fn a_hunt_draws_faults_for_a_file_without_any_and_its_finding_replays_and_shrinks() {
    let folder = project(
        "node = [{ name = 'a' }]\nprogram = [{ run = 'redis-cli -h a -r -1 -i 1 ping', background = true }]",
    );
    require(REDIS_CLI);
    assert_eq!(run_once(&folder, "s.toml")["passed"], true);
    let hunt = squall(&folder, &["hunt", "s.toml", "--seeds", "1..20", "--until-found", "--json"]);
    let finding = &serde_json::from_slice::<Value>(&hunt.stdout).expect("JSON")["findings"][0];
    let replay: Vec<&str> = finding["replay"].as_str().expect("a finding").split(' ').skip(2).collect();
    assert_eq!(report(&folder, &replay)["failures"], finding["failures"]);
    assert!(squall(&folder, &[&["shrink", "--out", "small.toml"], &replay[..]].concat()).status.success());
    assert_fails_with(&run_once(&folder, "small.toml"), "ended with status 1");
}

#[test]
#[ignore = "needs ptrace and redis-server"]
fn inspect_shows_data_and_files_at_a_moment_and_changes_nothing() {
    let folder = project(
        "node = [{ name = 'a' }]
        server = { requirepass = 'x', appendonly = true }
        faults.jitter = '0s'
        fault = [{ at = '3.2s', for = '1s', fault = 'pause', node = 'a' }]
        program = [{ run = 'redis-cli -u $REDIS_URL -r 6 -i 1 incr n 2>/dev/null | tee seen' }]",
    );
    let look = "echo $(redis-cli -s a.sock getdel n; tail -1 program/seen; wc -l <program.log; cat a/*/*.aof | grep -c ^incr
        redis-cli -s a.sock blpop none 0 | cut -c-3); exit 7";
    require("redis-server --version");
    for server in ["squall", "redis-server"] {
        let moments = ["inspect", "s.toml", "--server", server, "--at", "1.5s", "--at", "4.1", "--at", "end"];
        let run = squall(&folder, &[&moments[..], &["--", "sh", "-c", look]].concat());
        assert_eq!(
            String::from_utf8_lossy(&run.stdout),
            "2 2 2 2 ERR\n4 4 4 4 ERR\n6 6 6 6 ERR\n",
            "{}",
            text(&run)
        );
        assert_eq!(run.status.code(), Some(7));
    }
}

#[test]
fn sentinels_use_tls_for_a_primary_that_need_not_recover() {
    let file = format!("{FAILOVER}\n[recovery]\nwithout = ['a']\n[server]\n{TLS}");
    let scenario = Scenario::read("s.toml", &file, &SquallRules).expect("a valid scenario");
    let config = scenario.sentinel_access_config(scenario.sentinels[0].get_ref());
    assert!(config.contains("tls-port 26379\ntls-replication yes\n"), "{config}");
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_hunt_of_an_imported_stack_finds_the_service_that_stays_with_a_former_primary() {
    let service = r#"import socket, sys, time
while True:
    try:
        with socket.create_connection(("redis", 6379), 20) as link:
            while True:
                link.sendall(b"SET alive 1\r\n")
                reply = link.recv(999)
                if not reply or reply.startswith(b"-READONLY") and "reconnects" in sys.argv:
                    break
                time.sleep(0.5)
    except OSError:
        pass
    time.sleep(0.5)
"#;
    require("python3 --version");
    let hunt = |option: &str, seeds: &str| {
        let compose = format!(
            "services: {{ redis: {{ image: redis }}, app: {{ image: x, command: python3 -S app.py {option} }} }}"
        );
        let folder = folder_with(&[("compose.yaml", compose.as_str()), ("app.py", service)]);
        assert!(squall(&folder, &["new", "stack.toml", "--from", "compose.yaml"]).status.success());
        squall(&folder, &["hunt", "stack.toml", "--seeds", seeds, "--until-found"])
    };
    let stays = hunt("", "1..60");
    assert!(stays.status.code() == Some(1) && text(&stays).contains("READONLY"), "{}", text(&stays));
    let fixed = hunt("reconnects", "1..12");
    assert!(fixed.status.success(), "{}", text(&fixed));
}

#[test]
#[ignore = "needs ptrace and redis-cli"]
fn programs_get_the_values_of_variables_and_no_result_shows_them() {
    let compose = r#"
services:
  redis: { image: redis, command: [redis-server, --requirepass, "${REDIS_PASSWORD}"] }
  test: { image: x, command: [sh, job.sh, "${REDIS_PASSWORD}"], env_file: app.env }
"#;
    let job = r#"export REDISCLI_AUTH="$1"
        echo "$1" "$REDIS_URL" "$WORKERS"; echo "$PEM"; grep OWN .env; echo "${MAIL#*:*:}"
        redis-cli -h redis set "user:$TOKEN" "$(printf '%050d' 0)$TOKEN"; redis-cli -h redis get "user:$TOKEN" | wc -c
        redis-cli -h redis hello 2 auth default "$1" >/dev/null; redis-cli -h redis set phrase "$1"
        echo "error: $TOKEN"; exit 1"#;
    // Each secret has `Zq7` near its beginning.
    let dot_env = "\u{feff}REDIS_PASSWORD=\"Zq7 it's \\\"ü\\\" \\$x\"\r\nOWN=Zq7-read-by-the-program\r\n";
    let app_env = "TOKEN=Zq7-0123456789abcdef\nWORKERS=4\nMAIL=smtp://me:Zq7x@mail\nPEM='Zq7-first-line\nZq7-second-line'";
    let folder =
        folder_with(&[("compose.yaml", compose), ("job.sh", job), (".env", dot_env), ("app.env", app_env)]);
    require(REDIS_CLI);
    let mut shown = text(&squall(&folder, &["new", "s.toml"]));
    shown += &text(&squall(&folder, &["run", "s.toml", "--junit", "junit.xml", "--artefacts", "saved"]));
    let saved = ["report.html", "result.json", "scenario.toml", "trace.txt"]
        .map(|name| format!("saved/s-seed-1/{name}"));
    let read = |name: &str| std::fs::read_to_string(folder.path().join(name)).expect("it was written");
    for file in saved.iter().map(String::as_str).chain(["s.toml", "junit.xml"]).map(read).chain([shown]) {
        assert_eq!(file.find("Zq7").map(|at| file[at..].chars().take(60).collect::<String>()), None);
    }
    assert!(read(&saved[0]).contains("user:{{TOKEN}}"));
    let output = json!([
        "{{REDIS_PASSWORD}} redis://default:{{REDIS_PASSWORD:url}}@primary.endpoint:6379 4",
        "{{PEM}}",
        "{{PEM}}",
        "OWN={{OWN}}",
        "{{MAIL:password}}@mail",
        "OK",
        "71",
        "OK",
        "error: {{TOKEN}}",
    ]);
    let result: Value = serde_json::from_str(&read(&saved[1])).expect("JSON");
    assert_eq!(result["programs"][0]["output"], output);

    let replay = || text(&squall(&folder, &["run", &saved[0], "--no-replay-check"]));
    assert!(replay().contains("the same run, byte for byte"), "{}", replay());
    std::fs::write(folder.path().join("app.env"), app_env.replace("abcdef", "fedcba")).expect("a file");
    assert!(replay().contains("these have changed: {{TOKEN}}"), "{}", replay());
}

#[test]
#[ignore = "needs ptrace"]
fn a_variable_that_its_file_lacks_comes_from_the_shell_or_is_named() {
    let folder = project(
        r#"variables = { SOME_WORD = ".env" }
        program = [{ run = "printf '%s\\n' \"{{SOME_WORD}}\" '{{SOME_WORD}}' '{{other}}'" }]"#,
    );
    require("true");
    let refused = squall(&folder, &["run", "s.toml"]);
    assert!(
        refused.status.code() == Some(2) && text(&refused).contains("SOME_WORD (.env)"),
        "{}",
        text(&refused)
    );
    let mut run = command(env!("CARGO_BIN_EXE_squall"), &folder);
    let output =
        run.args(["run", "s.toml", "--json"]).env("SOME_WORD", "$a'\"`\\").output().expect("it runs");
    let result: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_eq!(result["programs"][0]["output"], json!(["$a'\"`\\", "$a'\"`\\", "{{other}}"]));
}

#[test]
#[ignore = "needs ptrace"]
fn an_error_in_a_file_that_only_the_program_reads_exposes_no_secret() {
    let dot_env =
        "source other.env\nTOKEN: Zq7-of-another-syntax\nOPEN=\"Zq7-unclosed\nLATER=Zq7-after-the-errors\n";
    let folder = folder_with(&[("s.toml", "program = [{ run = 'cat .env' }]"), (".env", dot_env)]);
    require("true");
    let output = &run_once(&folder, "s.toml")["programs"][0]["output"];
    assert_eq!(
        *output,
        json!(["source other.env", "TOKEN: {{TOKEN}}", "OPEN=\"{{OPEN}}", "LATER={{LATER}}"])
    );
}

#[test]
fn sentinels_fail_over_with_a_password_from_a_variable() {
    let failover = FAILOVER.replace("config = {", "config = { auth-pass = '{{PASSWORD}}',");
    let more = r#"covers = ['promoted']
        variables.PASSWORD = 'some.env'
        server = { requirepass = '"two words"', masterauth = '{{PASSWORD}}' }"#;
    let scenario = format!("{failover}\n{more}");
    let folder = folder_with(&[("s.toml", scenario.as_str()), ("some.env", "PASSWORD='two words'")]);
    assert_eq!(run_once(&folder, "s.toml")["failures"], json!([]));
}
