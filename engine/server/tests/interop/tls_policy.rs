//! The system's `openssl.cnf` decides what no parameter names.

use std::process::{Child, Command, Stdio};

use crate::encryption::{options, prepared};
use crate::harness::{Program, eventually, free_port, is_listening, require, run};

/// Ends the server also if a test fails.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Which of the clients, each with these options of `openssl s_client`, a server under `policy` serves.
fn served<const COUNT: usize>(policy: &str, more: &[&str], clients: [&str; COUNT]) -> [bool; COUNT] {
    require("openssl");
    let (authority, port) = prepared();
    let sections =
        "openssl_conf = start\n[start]\nssl_conf = ssl\n[ssl]\nsystem_default = policy\n[policy]\n";
    std::fs::write(authority.path("openssl.cnf"), format!("{sections}{policy}\n")).expect("written");
    let server = Command::new(Program::Squall.path())
        .env("OPENSSL_CONF", authority.path("openssl.cnf"))
        .args(["--port", &free_port().to_string(), "--bind", "127.0.0.1", "--save", ""])
        .args(["--dir", &authority.file(""), "--tls-auth-clients", "no"])
        .args(options(&authority, port, more))
        .stdout(Stdio::null())
        .spawn();
    let _server = Running(server.expect("it starts"));
    eventually("it listens", || is_listening(port));
    clients.map(|client| {
        let line = format!("s_client -quiet -no-CAfile -connect 127.0.0.1:{port} {client}");
        run("openssl", &Vec::from_iter(line.split(' ')), b"QUIT\r\n").stdout.starts_with(b"+OK")
    })
}

#[test]
#[ignore = "needs openssl"]
fn the_protocols_are_the_systems_unless_they_are_named() {
    let clients = ["-tls1_2", "-tls1_3"];
    assert_eq!(served("MinProtocol = TLSv1.3", &[], clients), [false, true]);
    assert_eq!(served("MaxProtocol = TLSv1.2", &[], clients), [true, false]);
    assert_eq!(
        served("MinProtocol = TLSv1.3", &["--tls-protocols", "TLSv1.2 TLSv1.3"], clients),
        [true, true]
    );
    let outdated = ["-tls1_1 -cipher ALL@SECLEVEL=0", "-tls1_2"];
    assert_eq!(served("MinProtocol = TLSv1\nCipherString = ALL@SECLEVEL=0", &[], outdated), [false, true]);
}

#[test]
#[ignore = "needs openssl"]
fn ciphers_and_groups_are_the_systems_unless_they_are_named() {
    let clients = ["-tls1_2 -cipher ECDHE+AESGCM", "-tls1_2 -cipher ECDHE+CHACHA20"];
    assert_eq!(served("CipherString = AESGCM", &[], clients), [true, false]);
    assert_eq!(served("CipherString = AESGCM", &["--tls-ciphers", "CHACHA20"], clients), [false, true]);
    let clients = ["-tls1_3 -groups P-256", "-tls1_3 -groups X25519"];
    assert_eq!(served("Groups = P-256", &[], clients), [true, false]);
    assert_eq!(served("Groups = P-256", &["--tls-groups", "X25519"], clients), [false, true]);
}
