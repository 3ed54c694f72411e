//! Whole stacks in the simulator: services and their order, passwords and TLS, drawn faults, and `squall inspect`.

#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![allow(clippy::disallowed_methods, reason = "guests are real processes with real files")]

use serde_json::{Value, json};
use squall_scenarios::{Scenario, SquallRules};
use tempfile::TempDir;

use crate::guests::{assert_passes_twice_alike, report, require, squall, text};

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
