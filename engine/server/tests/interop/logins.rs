//! All tools log in alike, also as a named user.

use std::process::Command;

use crate::harness::{Server, eventually, free_port, path_text};

const SQUALL: &str = env!("CARGO_BIN_EXE_squall-server");

/// Whether the tool has succeeded, and what it has said. `password` is that of the environment.
fn tool(line: &str, password: &str) -> (bool, String) {
    let output =
        Command::new(SQUALL).args(line.split(' ')).env("REDISCLI_AUTH", password).output().expect("it runs");
    (output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

#[test]
fn tools_log_in_although_the_default_user_is_off() {
    let server = Server::squall(&["--cluster-enabled", "yes", "--cluster-port", &free_port().to_string()]);
    let mut client = server.client();
    client.done(&["CLUSTER", "ADDSLOTSRANGE", "0", "16383"]);
    eventually("the cluster serves", || {
        client.text(&["CLUSTER", "INFO"]).is_some_and(|text| text.contains("state:ok"))
    });
    client.done(&["ACL", "SETUSER", "admin", "on", ">secret", "~*", "&*", "+@all"]);
    client.done(&["ACL", "SETUSER", "default", "off"]);
    let address = format!("127.0.0.1:{}", server.port());
    let target = tempfile::tempdir().expect("a directory");
    let target = path_text(target.path());
    let tools = [
        format!("status {address}"),
        format!("--backup {target} --cluster {address}"),
        format!("--restore {target} --cluster {address}"),
    ];
    for line in tools {
        for (options, password) in [
            ("--user admin", "secret"),
            ("--masteruser admin --masterauth secret", ""),
            ("--requirepass other --masteruser admin --masterauth secret", ""),
            ("--user admin --masteruser admin --masterauth secret", ""),
        ] {
            let (has_succeeded, said) = tool(&format!("{line} {options}"), password);
            assert!(has_succeeded, "{line} {options}: {said}");
        }
        let (has_succeeded, said) = tool(&format!("{line} --user admin"), "wrong");
        assert!(!has_succeeded && said.contains("as admin: WRONGPASS"), "{line}: {said}");
    }
    assert!(tool(&format!("--ready-check {address} --user admin"), "secret").0);
    assert!(tool(&format!("status --user admin {address}"), "secret").0);
}

#[test]
fn the_user_for_replication_is_not_used_where_clients_need_no_password() {
    let server = Server::squall(&["--user", "replica", "on", ">secret", "+psync", "+replconf", "+ping"]);
    let line = format!("status 127.0.0.1:{} --masteruser replica --masterauth secret", server.port());
    let (has_succeeded, said) = tool(&line, "");
    assert!(has_succeeded, "{said}");
}
