//! When certificates expire: what INFO, `status` and the metrics say, and what a reload accepts.

use squall_resp::Value;

use crate::client::Client;
use crate::harness::{Server, free_port, require, run};
use crate::pki::{AUTHORITY, LEAF, P256, Pki};

const SQUALL: &str = env!("CARGO_BIN_EXE_squall-server");
const DAY: f64 = 86_400.0;

fn start(pki: &Pki, name: &str, more: &[&str]) -> Server {
    let options = pki.options(name, "root", free_port());
    Server::squall(&options.iter().map(String::as_str).chain(more.iter().copied()).collect::<Vec<_>>())
}

fn days_left(server: &Server, role: &str) -> f64 {
    let seconds: f64 = server.info(&format!("tls_{role}_cert_expires_in_seconds")).parse().expect("a number");
    (seconds / DAY).round()
}

fn status(server: &Server) -> (Option<i32>, String) {
    let output = run(SQUALL, &["status", &format!("127.0.0.1:{}", server.port())], b"");
    (output.status.code(), String::from_utf8_lossy(&output.stdout).into_owned())
}

#[test]
#[ignore = "needs openssl"]
fn the_expiry_is_reported_and_an_expired_certificate_replaces_no_other() {
    require("openssl");
    let pki = Pki::new();
    pki.root("root", P256);
    pki.issue("issuer", "root", P256, AUTHORITY, "-days 20");
    pki.issue("server", "issuer", P256, LEAF, "-days 3");
    pki.issue("client", "root", P256, LEAF, "-days 10");
    pki.issue("unused", "root", P256, AUTHORITY, "-days -1");
    pki.join("root.crt", "", &["root.crt", "issuer.crt", "unused.crt"]);
    let metrics = free_port();
    let (certificate, key) = (pki.file("client.crt"), pki.file("client.key"));
    let more = [
        "--tls-client-cert-file",
        &certificate,
        "--tls-client-key-file",
        &key,
        "--metrics-port",
        &metrics.to_string(),
    ];
    let server = start(&pki, "server", &more);
    assert_eq!(["server", "client", "ca"].map(|role| days_left(&server, role)), [3.0, 10.0, 20.0]);
    let (code, page) = status(&server);
    assert!(code == Some(0) && page.contains("WARNING: the server certificate expires in"), "{page}");
    let mut scraper = Client::connect(metrics);
    scraper.send(b"GET /metrics HTTP/1.0\r\n\r\n");
    let page = String::from_utf8_lossy(&scraper.rest()).into_owned();
    assert!(page.contains("squall_tls_certificate_expires_in_seconds{certificate=\"server\"} 25"), "{page}");

    let reload = || server.client().ask(&["CONFIG", "SET", "tls-cert-file", &pki.file("server.crt")]);
    pki.issue("server", "issuer", P256, LEAF, "-days -1");
    let Value::Error(error) = reload() else { panic!("an expired certificate was loaded") };
    assert!(error.contains("server.crt") && error.contains("expired on"), "{error}");
    assert_eq!(days_left(&server, "server"), 3.0);
    pki.issue("server", "issuer", P256, LEAF, "-days 15");
    assert_eq!(reload(), Value::Simple("OK".into()));
    assert_eq!(days_left(&server, "server"), 15.0);
}

#[test]
#[ignore = "needs openssl"]
fn a_server_starts_with_an_expired_certificate_and_says_so() {
    require("openssl");
    let pki = Pki::new();
    pki.root("root", P256);
    pki.issue("server", "root", P256, LEAF, "-days -1");
    for threads in ["1", "2"] {
        let server = start(&pki, "server", &["--io-threads", threads]);
        assert_eq!(days_left(&server, "server"), -1.0);
        assert!(server.log_text().contains("The server certificate has expired"));
        let (code, page) = status(&server);
        assert!(code == Some(1) && page.contains("WRONG: the server certificate expired 24 h ago"), "{page}");
        server.client().done(&["CONFIG", "SET", "tls-auth-clients", "no"]);
    }
}
