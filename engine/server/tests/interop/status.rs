//! What operators ask the program about a server: whether it is alive and ready, how it is, and whether a configuration
//! is right.

use std::fs;
use std::process::Output;

use squall_resp::Value;
use squall_testkit::Authority;

use crate::harness::{PATIENCE, Program, Server, eventually, free_port, path_text, run};

const SQUALL: &str = env!("CARGO_BIN_EXE_squall-server");

fn squall(line: &str) -> Output {
    run(SQUALL, &line.split(' ').collect::<Vec<_>>(), b"")
}

fn said(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr[..]].concat()).into_owned()
}

#[test]
fn a_server_that_replies_is_alive_and_one_that_serves_is_ready() {
    let server = Server::squall(&["--maxclients", "1", "--requirepass", "secret"]);
    let port = server.port();
    let is = |what: &str| squall(&format!("--{what}-check 127.0.0.1:{port}")).status.success();
    eventually("the harness has left", || is("ready"));
    let _only_client = server.client();
    eventually("it is full", || !is("ready"));
    assert!(is("health"));
    // The port of the configuration is asked.
    assert!(squall(&format!("--health-check --port {port}")).status.success());
    assert!(!squall(&format!("--health-check --port {}", free_port())).status.success());
}

#[test]
fn a_server_with_tls_only_is_reached_by_its_configuration() {
    let authority = Authority::create();
    authority.certify("server");
    let (certificate, key, ca) =
        (authority.file("server.crt"), authority.file("server.key"), authority.file("ca.crt"));
    for more in [format!("--tls-ca-cert-file {ca}"), "--tls-auth-clients no".to_owned()] {
        let port = free_port().to_string();
        let tls = format!("--tls-port {port} --tls-cert-file {certificate} --tls-key-file {key} {more}");
        let _server = Server::start(Program::Squall, &tls.split(' ').collect::<Vec<_>>());
        for check in ["--health-check", "--ready-check", "status"] {
            let output = squall(&format!("{check} --port 0 {tls}"));
            assert!(output.status.success(), "{check} {more}: {}", said(&output));
        }
    }
}

#[test]
fn the_checks_find_relative_certificates_in_dir() {
    let authority = Authority::create();
    authority.certify("server");
    let (certificate, key, ca) =
        (authority.file("server.crt"), authority.file("server.key"), authority.file("ca.crt"));
    let port = free_port();
    let tls = format!(
        "--tls-port {port} --tls-cert-file {certificate} --tls-key-file {key} --tls-ca-cert-file {ca}"
    );
    let _server = Server::start(Program::Squall, &tls.split(' ').collect::<Vec<_>>());
    let dir = ca.strip_suffix("ca.crt").expect("the name of the file");
    for check in ["--ready-check", "status"] {
        let output = squall(&format!("{check} --port 0 --dir {dir} {}", tls.replace(dir, "")));
        assert!(output.status.success(), "{check}: {}", said(&output));
    }
}

#[test]
fn a_wrong_line_in_the_file_of_a_running_server_fails_no_check() {
    let server = Server::squall(&[]);
    let directory = tempfile::tempdir().expect("a directory");
    let path = path_text(directory.path());
    let file = format!("{path}/squall.conf");
    let text =
        format!("maxmemory-polcy allkeys-lru\nmasterauth-file {path}/missing\nport {}\n", server.port());
    fs::write(&file, text).expect("written");
    for check in ["--health-check", "--ready-check", "status", "--pre-stop 0"] {
        let output = squall(&format!("{check} {file}"));
        assert!(output.status.success(), "{check}: {}", said(&output));
        assert!(said(&output).contains("maxmemory-polcy"), "{check}: {}", said(&output));

        let with_wrong_argument = squall(&format!("{check} {file} --prot 7000"));
        assert!(!with_wrong_argument.status.success(), "{check}");
        assert!(said(&with_wrong_argument).contains("prot 7000"), "{check}: {}", said(&with_wrong_argument));

        let without_file = squall(&format!("{check} {path}/missing.conf"));
        assert!(!without_file.status.success(), "{check}");
        assert!(said(&without_file).contains("no such file"), "{check}: {}", said(&without_file));
    }
}

#[test]
fn status_says_what_is_wrong() {
    let server = Server::squall(&["--requirepass", "secret", "--maxmemory", "100mb"]);
    let ask = |more: &str| squall(&format!("status 127.0.0.1:{} {more}", server.port()));
    let well = ask("--requirepass secret");
    assert!(well.status.success() && said(&well).contains("primary without replicas"), "{}", said(&well));
    let refused = ask("--hz 10");
    assert!(
        refused.status.code() == Some(2) && said(&refused).contains("asks for a password"),
        "{}",
        said(&refused)
    );
    let mut client = server.client();
    client.done(&["AUTH", "secret"]);
    client.done(&["REPLICAOF", "127.0.0.1", &free_port().to_string()]);
    let alone = ask("--requirepass secret");
    assert!(
        alone.status.code() == Some(1) && said(&alone).contains("WRONG: the link to the primary"),
        "{}",
        said(&alone)
    );
    let nobody = squall(&format!("status 127.0.0.1:{}", free_port()));
    assert!(
        nobody.status.code() == Some(2) && said(&nobody).contains("no server listens there"),
        "{}",
        said(&nobody)
    );
}

#[test]
fn all_faults_of_a_configuration_are_found_at_once() {
    let other = Server::squall(&[]);
    let directory = tempfile::tempdir().expect("a directory");
    let path = path_text(directory.path());
    let file = format!("{path}/squall.conf");
    let text = format!(
        "port {}\nbind 127.0.0.1\nprot 7000\nmaxmemory much\nuser alice +nonsense\nuser bob on\ndir {path}\n\
         tls-port {}\ntls-cert-file missing.crt\ntls-key-file missing.key\nlogfile none/server.log\naclfile users.acl\n",
        other.port(),
        free_port()
    );
    fs::write(&file, text).expect("written");
    let output = squall(&format!("--check {file}"));
    let faults = said(&output);
    assert_eq!(output.status.code(), Some(1));
    for fault in [
        "line 3: 'prot 7000'",
        "line 4: 'maxmemory much'",
        "line 5: 'user alice +nonsense'",
        &format!("{path}/missing.crt"),
        &format!("{path}/none/server.log"),
        &format!("{path}/users.acl"),
        "in use",
        "'aclfile' and 'user' lines",
        "8 faults",
    ] {
        assert!(faults.contains(fault), "{fault} is not in\n{faults}");
    }

    // A server that runs with the file has its port rightly.
    let port = free_port();
    fs::write(&file, format!("port {port}\nbind 127.0.0.1\ndir {path}\nsave \"\"\n")).expect("written");
    let mut server = std::process::Command::new("timeout")
        .args([&PATIENCE.as_secs().to_string(), SQUALL, &file])
        .stdout(std::process::Stdio::null())
        .spawn()
        .expect("it starts");
    eventually("it is ready", || squall(&format!("--ready-check 127.0.0.1:{port}")).status.success());
    let output = squall(&format!("--check {file}"));
    assert!(output.status.success() && said(&output).contains("no faults"), "{}", said(&output));
    let mut client = crate::client::Client::connect(port);
    assert_eq!(client.ask(&["PING"]), Value::Simple("PONG".into()));
    client.send(b"SHUTDOWN NOSAVE\r\n");
    assert!(server.wait().expect("a child of ours").success());
}

#[test]
fn the_file_of_a_sentinel_is_checked_as_one_and_no_password_is_shown() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = path_text(directory.path());
    let file = format!("{path}/sentinel.conf");
    let right =
        format!("port {}\nbind 127.0.0.1\ndir {path}\nsentinel monitor main 127.0.0.1 6379 2\n", free_port());
    fs::write(&file, &right).expect("written");
    for option in ["", " --sentinel"] {
        let output = squall(&format!("--check {file}{option}"));
        assert!(output.status.success(), "{}", said(&output));
    }
    let wrong = "sentinel down-after-milliseconds main soon\nsentinel auth-pass other sesame\nrequirepass open sesame\n";
    fs::write(&file, right + wrong).expect("written");
    let faults = said(&squall(&format!("--check {file}")));
    assert!(faults.contains("3 faults") && !faults.contains("sesame"), "{faults}");
}

#[test]
fn an_argument_that_is_not_utf_8_gets_a_message() {
    use std::os::unix::ffi::OsStrExt;
    let argument = std::ffi::OsStr::from_bytes(b"caf\xe9.conf");
    let output = std::process::Command::new(SQUALL).arg(argument).output().expect("it starts");
    assert_eq!(
        (output.status.code(), said(&output).trim()),
        (Some(1), "squall-server: argument 1 is not valid UTF-8")
    );
}

#[test]
fn shards_do_not_share_a_target_and_a_restored_one_has_its_slots() {
    let [first, second] = [["0", "8000"], ["8001", "16383"]].map(|[from, to]| {
        let server =
            Server::squall(&["--cluster-enabled", "yes", "--cluster-port", &free_port().to_string()]);
        let mut client = server.client();
        eventually("it has its slots", || {
            !matches!(client.ask(&["CLUSTER", "ADDSLOTSRANGE", from, to]), Value::Error(_))
        });
        client.done(&["CLUSTER", "SAVECONFIG"]);
        client.done(&["SAVE"]);
        server
    });
    let directory = tempfile::tempdir().expect("a directory");
    let path = path_text(directory.path());
    let back_up = |server: &Server, more: &str| {
        let Value::Array(pair) = server.client().ask(&["CONFIG", "GET", "dir"]) else { panic!("a pair") };
        let Value::Bulk(folder) = &pair[1] else { panic!("a path") };
        squall(&format!("--backup {path}/target --dir {}{more}", String::from_utf8_lossy(folder)))
    };
    assert!(back_up(&first, "").status.success() && back_up(&first, " --keep 1").status.success());
    let refused = back_up(&second, " --keep 1");
    assert!(
        refused.status.code() == Some(2) && said(&refused).contains("slots 0-8000"),
        "{}",
        said(&refused)
    );
    assert!(said(&squall(&format!("--list-backups {path}/target"))).contains("slots 0-8000"));
    assert!(squall(&format!("--restore {path}/target --dir {path}/restored")).status.success());
    let nodes_conf = fs::read_to_string(format!("{path}/restored/nodes.conf")).expect("it was written");
    assert!(nodes_conf.contains("myself,master") && nodes_conf.contains(" 0-8000\n"), "{nodes_conf}");
    assert!(back_up(&second, " --new-dataset").status.success() && back_up(&second, "").status.success());
}
