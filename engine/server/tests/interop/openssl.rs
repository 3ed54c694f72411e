//! Certificates and keys as `openssl` creates them with common commands: one certificate for everything, certificates
//! without extensions, older key formats. Squall accepts what OpenSSL accepts, or gives the reason.

use std::path::Path;

use squall_resp::Value;
use tempfile::TempDir;

use crate::harness::{Program, Server, eventually, free_port, path_text, require, run};

/// Runs `openssl` in a new directory, once for each line.
fn made(lines: &[&str]) -> TempDir {
    let directory = tempfile::tempdir().expect("a directory");
    for line in lines {
        let line = format!("cd {} && openssl {line}", path_text(directory.path()));
        let output = run("sh", &["-c", &line], b"");
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    }
    directory
}

const ONE_FOR_ALL: &str =
    "req -x509 -nodes -newkey rsa:2048 -keyout one.key -out one.crt -days 9 -subj /CN=all";

fn start(directory: &Path, names: [&str; 3], port: u16, more: &[&str]) -> Server {
    let [certificate, key, authority] = names.map(|name| path_text(&directory.join(name)).to_owned());
    let port = port.to_string();
    let ours = ["--tls-port", &port, "--tls-cert-file", &certificate, "--tls-key-file", &key];
    let words: Vec<&str> =
        ours.into_iter().chain(["--tls-ca-cert-file", &authority]).chain(more.iter().copied()).collect();
    Server::start(Program::Squall, &words)
}

fn ping(directory: &Path, names: [&str; 3], port: u16, more: &[&str]) -> String {
    let [certificate, key, authority] = names.map(|name| path_text(&directory.join(name)).to_owned());
    let port = port.to_string();
    let files = ["--tls", "--cert", &certificate, "--key", &key, "--cacert", &authority, "-p", &port];
    let words: Vec<&str> = files.into_iter().chain(more.iter().copied()).chain(["PING"]).collect();
    let output = run("redis-cli", &words, b"");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).trim().to_owned()
}

#[test]
#[ignore = "needs redis-cli and openssl"]
fn one_certificate_may_be_everybodys() {
    require("openssl");
    require("redis-cli");
    let directory = made(&[ONE_FOR_ALL]);
    let (names, port) = (["one.crt", "one.key", "one.crt"], free_port());
    let primary = start(directory.path(), names, port, &[]);
    assert_eq!(ping(directory.path(), names, port, &[]), "PONG");
    assert_eq!(
        ping(directory.path(), names, port, &["--tls-ciphers", "ECDHE-RSA-AES256-GCM-SHA384"]),
        "PONG"
    );
    let following = ["--tls-replication", "yes", "--replicaof", "127.0.0.1", &port.to_string()];
    let replica = start(directory.path(), names, free_port(), &following);
    eventually("the replica is online", || replica.info("master_link_status") == "up");
    drop(primary);
}

#[test]
#[ignore = "needs redis-cli and openssl"]
fn certificates_without_extensions_are_believed() {
    require("openssl");
    require("redis-cli");
    let directory = made(&[
        "req -x509 -nodes -newkey rsa:2048 -keyout ca.key -out ca.crt -days 9 -subj /CN=authority",
        "req -nodes -newkey rsa:2048 -keyout a.key -out a.csr -subj /CN=a",
        "x509 -req -in a.csr -CA ca.crt -CAkey ca.key -CAcreateserial -days 9 -out a.crt",
        ONE_FOR_ALL,
    ]);
    let (names, port) = (["a.crt", "a.key", "ca.crt"], free_port());
    let primary = start(directory.path(), names, port, &[]);
    for protocol in ["TLSv1.2", "TLSv1.3"] {
        primary.client().done(&["CONFIG", "SET", "tls-protocols", protocol]);
        assert_eq!(ping(directory.path(), names, port, &[]), "PONG", "{protocol}");
        let following = ["--tls-replication", "yes", "--replicaof", "127.0.0.1", &port.to_string()];
        let replica = start(directory.path(), names, free_port(), &following);
        eventually("the replica is online", || replica.info("master_link_status") == "up");
    }
    // An unknown certificate is refused, and the log names the client's address and the reason.
    assert_ne!(ping(directory.path(), ["one.crt", "one.key", "ca.crt"], port, &[]), "PONG");
    eventually("the log names the client", || {
        primary.log_text().lines().any(|line| {
            line.contains("A client at 127.0.0.1:")
                && line.contains("was not let in")
                && line.contains("signed certificate ('CN=all', issued by 'CN=all')")
        })
    });
}

#[test]
#[ignore = "needs redis-cli and openssl"]
fn keys_in_other_forms_are_read_or_explained() {
    require("openssl");
    require("redis-cli");
    let directory = made(&[
        ONE_FOR_ALL,
        "pkcs8 -topk8 -v2 des3 -in one.key -out des3.key -passout pass:word",
        "ecparam -name secp256k1 -genkey -noout -out curve.key",
        "req -x509 -new -key curve.key -out curve.crt -days 9 -subj /CN=curve",
    ]);
    let port = free_port();
    let names = ["one.crt", "des3.key", "one.crt"];
    let server = start(directory.path(), names, port, &["--tls-key-file-pass", "word"]);
    assert_eq!(ping(directory.path(), ["one.crt", "one.key", "one.crt"], port, &[]), "PONG");
    let [certificate, key] =
        ["curve.crt", "curve.key"].map(|name| path_text(&directory.path().join(name)).to_owned());
    let words = ["CONFIG", "SET", "tls-cert-file", &certificate, "tls-key-file", &key];
    let Value::Error(error) = server.client().ask(&words) else { panic!("the curve is not supported") };
    assert!(error.contains("curve.key") && error.contains("not supported"), "{error}");
}
