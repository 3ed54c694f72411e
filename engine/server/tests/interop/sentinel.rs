//! Sentinels of Squall and of Redis, which form one quorum over servers of both.

use std::process::{Child, Command, Stdio};

use squall_resp::Value;
use squall_testkit::Authority;
use tempfile::TempDir;

use crate::client::Client;
use crate::encryption::{connect, ping, shown_certificate};
use crate::harness::{
    PATIENCE, Program, Server, eventually, free_port, is_listening, path_text, require, run, words,
};
use crate::redis_py::python_with_redis;

const SQUALL: &str = env!("CARGO_BIN_EXE_squall-server");
const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/interop/redis_py_sentinel.py");

/// A running sentinel. Dropping it ends the process.
struct Sentinel {
    process: Child,
    port: u16,
    directory: TempDir,
}

impl Sentinel {
    fn start(program: Program, primary: u16, quorum: usize) -> Sentinel {
        let lines = format!(
            "sentinel monitor mymaster 127.0.0.1 {primary} {quorum}\n\
             sentinel down-after-milliseconds mymaster 1000\nsentinel failover-timeout mymaster 10000\n"
        );
        Sentinel::configured(program, &lines)
    }

    /// Starts a sentinel with these lines in its file.
    fn configured(program: Program, lines: &str) -> Sentinel {
        let port = free_port();
        let directory = tempfile::tempdir().expect("a directory");
        let text = format!("port {port}\nbind 127.0.0.1\n{lines}");
        let file = directory.path().join("sentinel.conf");
        std::fs::write(&file, text).expect("written");
        let process = Sentinel::spawn(program, path_text(&file));
        let sentinel = Sentinel { process, port, directory };
        eventually("the sentinel answers", || {
            Client::try_connect(port).is_some_and(|mut client| client.pings())
        });
        sentinel
    }

    fn spawn(program: Program, file: &str) -> Child {
        Command::new(program.path())
            .args([file, "--sentinel"])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .spawn()
            .expect("it starts")
    }

    fn file_text(&self) -> String {
        std::fs::read_to_string(self.directory.path().join("sentinel.conf")).expect("its file")
    }

    fn primary(&self) -> Option<String> {
        let reply = Client::connect(self.port).ask(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"]);
        let Value::Array(parts) = reply else { return None };
        match &parts[..] {
            [_, Value::Bulk(port)] => Some(String::from_utf8_lossy(port).into_owned()),
            _ => None,
        }
    }

    /// Whether it has found all others, and can reach them.
    fn sees(&self, replicas: usize, sentinels: usize) -> bool {
        let text = Client::connect(self.port).info("master0").unwrap_or_default();
        text.contains("status=ok") && text.ends_with(&format!("slaves={replicas},sentinels={sentinels}"))
    }
}

impl Drop for Sentinel {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[test]
#[ignore = "needs redis-server and Python"]
fn a_mixed_quorum_replaces_a_primary_and_redis_py_follows() {
    require("redis-server");
    let python = python_with_redis();
    let primary = Server::start(Program::Redis, &[]);
    let port = primary.port().to_string();
    let replicas = [Program::Squall, Program::Redis]
        .map(|program| Server::start(program, &["--replicaof", "127.0.0.1", &port]));
    eventually("both replicas are linked", || primary.info("connected_slaves") == "2");
    let programs = [Program::Squall, Program::Squall, Program::Redis];
    let sentinels = programs.map(|program| Sentinel::start(program, primary.port(), 2));
    eventually("the sentinels know each other", || sentinels.iter().all(|sentinel| sentinel.sees(2, 3)));
    let ports = sentinels.each_ref().map(|sentinel| sentinel.port.to_string());
    let patience = (PATIENCE.as_secs() / 2).to_string();
    let arguments: Vec<&str> =
        [SCRIPT, &patience].into_iter().chain(ports.iter().map(String::as_str)).collect();
    let said = words(python, &arguments, b"");
    assert!(said.ends_with("all is well\n"), "{said}");
    eventually("all sentinels name the same primary", || {
        let named = sentinels.each_ref().map(Sentinel::primary);
        named[0] != Some(port.clone()) && named.iter().all(|name| *name == named[0])
    });
    let roles = replicas.each_ref().map(|server| server.info("role"));
    assert!(roles.contains(&"master".to_owned()), "{roles:?}");
    // Redis reads the file that Squall has written.
    let text = sentinels[0].file_text();
    let (port, directory) = (free_port(), tempfile::tempdir().expect("a directory"));
    let file = directory.path().join("sentinel.conf");
    let text = text.replace(&format!("port {}\n", sentinels[0].port), &format!("port {port}\n"));
    std::fs::write(&file, text).expect("written");
    let process = Sentinel::spawn(Program::Redis, path_text(&file));
    let successor = Sentinel { process, port, directory };
    eventually("redis-server starts with it", || {
        Client::try_connect(port).is_some_and(|mut client| client.pings())
    });
    assert_eq!(successor.primary(), sentinels[0].primary());
}

#[test]
#[ignore = "needs redis-server"]
fn a_redis_replica_replaces_a_primary_that_returns_empty() {
    require("redis-server");
    let primary = Server::squall(&[]);
    let port = primary.port();
    primary.client().ask(&["SET", "kept", "1"]);
    let replica = Server::start(Program::Redis, &["--replicaof", "127.0.0.1", &port.to_string()]);
    eventually("the replica is linked", || replica.info("master_link_status") == "up");
    let sentinel = Sentinel::start(Program::Squall, port, 1);
    let ask = |words: &[&str]| format!("{:?}", Client::connect(sentinel.port).ask(words));
    // So only the empty dataset is a reason for a failover.
    ask(&["SENTINEL", "SET", "mymaster", "down-after-milliseconds", "600000"]);
    eventually("the sentinel has asked the replica", || {
        ask(&["SENTINEL", "REPLICAS", "mymaster"]).contains("\"ok\"")
    });
    drop(primary);
    let empty = Server::start_at(port, &["--repl-diskless-sync-delay", "600"]);
    eventually("the replica is promoted", || sentinel.primary() == Some(replica.port().to_string()));
    assert_eq!(replica.client().ask(&["EXISTS", "kept"]), Value::Integer(1));
    drop(empty);
}

#[test]
fn a_coordinated_failover_loses_no_acknowledged_write() {
    let primary = Server::squall(&[]);
    let port = primary.port().to_string();
    let replica = Server::squall(&["--replicaof", "127.0.0.1", &port]);
    eventually("the replica is linked", || replica.info("master_link_status") == "up");
    let sentinel = Sentinel::start(Program::Squall, primary.port(), 1);
    eventually("the sentinel knows the replica", || sentinel.sees(1, 1));
    let mut client = primary.client();
    let mut admin = Client::connect(sentinel.port);
    eventually("the sentinel has asked the replica", || {
        admin.ask(&["SENTINEL", "FAILOVER", "mymaster", "COORDINATED"]) == Value::Simple("OK".into())
    });
    // The old primary accepts writes until it hands over, and disconnects its clients afterwards.
    let mut count = 0;
    while let Some(Value::Integer(number)) = client.try_ask(&["INCR", "counter"]) {
        count = number;
    }
    eventually("the replica is the primary", || replica.info("role") == "master");
    let found = replica.client().ask(&["GET", "counter"]);
    assert!(
        matches!(&found, Value::Bulk(text) if **text == *count.to_string().as_bytes()),
        "{found:?}, not {count}"
    );
    eventually("the sentinel says so", || sentinel.primary() == Some(replica.port().to_string()));
}

#[test]
fn a_bad_file_is_explained_and_stays_as_it_is() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("sentinel.conf");
    for (text, reason) in [
        (
            "sentinel monitor m 127.0.0.1 6379 2\nsentinel down-after m 5\n",
            "line 2: 'sentinel down-after m 5'",
        ),
        ("prot 5\n", "did you mean 'port'?"),
        ("user app on ?\n", "user"),
    ] {
        std::fs::write(&file, text).expect("written");
        let output = run(SQUALL, &["--sentinel", path_text(&file)], b"");
        assert_eq!(output.status.code(), Some(1), "{text}");
        let complaint = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(complaint.contains(reason), "{complaint}");
        assert_eq!(std::fs::read_to_string(&file).expect("it is there"), text);
    }
    let output = run(SQUALL, &["--sentinel"], b"");
    assert!(String::from_utf8_lossy(&output.stderr).contains("needs a configuration file"));
}

#[test]
fn a_file_in_utf16_is_read_with_both_kinds_of_lines() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("sentinel.conf");
    let port = free_port();
    let text = format!(
        "\u{feff}sentinel monitor main 127.0.0.1 {} 2\r\nbind 127.0.0.1\r\nport {port}\r\n",
        free_port()
    );
    std::fs::write(&file, text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>())
        .expect("written");
    let checked = run(SQUALL, &["--check", path_text(&file)], b"");
    assert!(checked.status.success(), "{checked:?}");
    let _sentinel = Sentinel { process: Sentinel::spawn(Program::Squall, path_text(&file)), port, directory };
    eventually("the sentinel answers", || Client::try_connect(port).is_some_and(|mut client| client.pings()));
    let monitored = Client::connect(port).info("master0").expect("it monitors a primary");
    assert!(monitored.starts_with("name=main,"), "{monitored}");
}

#[test]
fn sentinels_with_both_ports_reach_each_other_at_the_encrypted_one() {
    let authority = Authority::create();
    authority.certify("server");
    let [certificate, key, ca] = ["server.crt", "server.key", "ca.crt"].map(|name| authority.file(name));
    let [primary_port, first_port, second_port] =
        [free_port(), free_port(), free_port()].map(|port| port.to_string());
    let files = ["--tls-cert-file", &certificate, "--tls-key-file", &key, "--tls-ca-cert-file", &ca];
    let _primary = Server::squall(&[&files[..], &["--tls-port", &primary_port]].concat());
    let [first, _second] = [&first_port, &second_port].map(|port| {
        let lines = format!(
            "tls-port {port}\ntls-replication yes\ntls-cert-file {certificate}\ntls-key-file {key}\n\
             tls-ca-cert-file {ca}\nsentinel monitor mymaster 127.0.0.1 {primary_port} 2\n"
        );
        Sentinel::configured(Program::Squall, &lines)
    });
    eventually("the first sentinel knows the second", || first.sees(0, 2));
    let known = format!("known-sentinel mymaster 127.0.0.1 {second_port} ");
    eventually("it has noted the encrypted port", || first.file_text().contains(&known));
}

/// `tls-auto-reload-interval`.
#[test]
fn a_sentinel_shows_certificates_that_were_renewed() {
    let authority = Authority::create();
    authority.certify("server");
    let (port, directory) = (free_port(), tempfile::tempdir().expect("a directory"));
    let (certificate, key, ca) =
        (authority.file("server.crt"), authority.file("server.key"), authority.file("ca.crt"));
    let text = format!(
        "port 0\nbind 127.0.0.1\ntls-port {port}\ntls-cert-file {certificate}\ntls-key-file {key}\n\
         tls-ca-cert-file {ca}\ntls-auth-clients no\ntls-auto-reload-interval 1\n"
    );
    let file = directory.path().join("sentinel.conf");
    std::fs::write(&file, text).expect("written");
    let process = Sentinel::spawn(Program::Squall, path_text(&file));
    let _sentinel = Sentinel { process, port, directory };
    eventually("it listens", || is_listening(port));
    let first = authority.certificate("server.crt");
    authority.certify("server");
    let renewed = authority.certificate("server.crt");
    assert_ne!(first, renewed);
    eventually("the renewed certificate is shown", || {
        let mut client = connect(&authority, port);
        ping(&mut client);
        shown_certificate(&client) == renewed
    });
}

/// The items of a reply that is a list of names.
fn names(reply: Value) -> Vec<String> {
    let Value::Array(items) = reply else { panic!("{reply:?} is no list") };
    let name = |item: Value| match item {
        Value::Bulk(name) => String::from_utf8_lossy(&name).into_owned(),
        other => panic!("{other:?} is no name"),
    };
    items.into_iter().map(name).collect()
}

/// Sends a command or subcommand as `user`, and returns the error if there is one. The request has a valid number of
/// arguments, because Redis checks that first, but they are chosen so that it changes nothing.
fn error_of(sentinel: &Sentinel, user: &str, name: &str, arity: i64) -> String {
    let mut request: Vec<&str> = name.split('|').collect();
    let is_shutdown = name == "shutdown";
    request.resize(arity.unsigned_abs() as usize + usize::from(is_shutdown), "nonsense");
    let mut client = Client::connect(sentinel.port);
    client.done(&["AUTH", user, "any"]);
    match client.ask(&request) {
        Value::Error(error) => error,
        _ => String::new(),
    }
}

/// Each command and subcommand of a real sentinel, with its arity. A command that needs a subcommand is left out.
fn commands_of(client: &mut Client) -> Vec<(String, i64)> {
    let mut commands = Vec::new();
    let Value::Array(mut rows) = client.ask(&["COMMAND"]) else { panic!("COMMAND returns a list") };
    while let Some(row) = rows.pop() {
        let Value::Array(fields) = row else { panic!("{row:?} describes no command") };
        let [Value::Bulk(name), Value::Integer(arity), .., Value::Array(subcommands)] = &fields[..] else {
            panic!("{fields:?} describes no command")
        };
        if subcommands.is_empty() || *arity == -1 {
            commands.push((String::from_utf8_lossy(name).into_owned(), *arity));
        }
        rows.extend(subcommands.iter().cloned());
    }
    commands
}

#[test]
#[ignore = "needs Redis 8.10, Valkey and redis-server"]
fn each_category_allows_and_forbids_the_same_commands_as_at_a_real_sentinel() {
    for program in [Program::Redis, Program::NewestRedis, Program::Valkey] {
        program.require();
        let plain = Sentinel::configured(program, "");
        let mut client = Client::connect(plain.port);
        // Each user is named after its last rule.
        let mut users = Vec::new();
        let mut lines = String::new();
        for category in names(client.ask(&["ACL", "CAT"])) {
            for (base, sign) in [("-@all", '+'), ("+@all", '-')] {
                let rule = format!("{sign}@{category}");
                lines += &format!("user {rule} on nopass &* {base} {rule}\n");
                users.push(rule);
            }
        }
        let theirs = Sentinel::configured(program, &lines);
        let ours = Sentinel::configured(Program::Squall, &lines);
        let mut compared = 0;
        for (name, arity) in commands_of(&mut client) {
            // Squall's sentinel lacks some subcommands of ACL and CLIENT, so nobody can execute them.
            if error_of(&ours, "default", &name, arity).starts_with("ERR unknown subcommand") {
                assert!(name.starts_with("acl|") || name.starts_with("client|"), "{name} is missing");
                continue;
            }
            for user in &users {
                let is_refused = |sentinel| error_of(sentinel, user, &name, arity).starts_with("NOPERM");
                assert_eq!(is_refused(&ours), is_refused(&theirs), "{name} with {user}, beside {program:?}");
            }
            compared += 1;
        }
        assert!(compared >= 45, "only {compared} commands of {program:?} were compared");
    }
}
