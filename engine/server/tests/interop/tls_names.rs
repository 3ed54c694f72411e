//! Which names the certificate of another server needs, with and without `tls-expected-peer-name`.

use std::fs;

use squall_resp::Value;

use crate::encryption::start;
use crate::harness::{Program, Server, eventually, free_port, path_text, require, run};
use crate::pki::{LEAF, P256, Pki};

/// A root, and certificates whose subject is their name. `twin` has the subject of `plain`, and `foreign` too, from another
/// root. Those that begin with `blank` have no subject.
fn prepared() -> Pki {
    require("openssl");
    let pki = Pki::new();
    pki.root("root", P256);
    pki.root("other-root", P256);
    pki.issue("plain", "root", P256, LEAF, "");
    pki.issue("stranger", "root", P256, LEAF, "");
    pki.issue("twin", "root", P256, LEAF, "-subj /CN=plain");
    pki.issue("foreign", "other-root", P256, LEAF, "-subj /CN=plain");
    for (name, names, signing) in [
        ("local", "DNS:localhost", ""),
        ("node", "DNS:node.shop.test", ""),
        ("wild", "DNS:*.shop.test", ""),
        ("partial", "DNS:no*.shop.test", ""),
        ("blank", "critical,DNS:cache.shop.test", "-subj /"),
        ("blank-renewed", "critical,DNS:cache.shop.test,DNS:more.shop.test", "-subj /"),
        ("blank-stranger", "critical,DNS:web.shop.test", "-subj /"),
    ] {
        pki.issue(name, "root", P256, &format!("subjectAltName={names}"), signing);
    }
    pki
}

fn server(pki: &Pki, name: &str, more: &[&str]) -> (Server, u16) {
    let port = free_port();
    let mut options = pki.options(name, "root", port);
    options.extend(more.iter().map(|word| word.to_string()));
    (start(Program::Squall, &options), port)
}

fn set(server: &Server, pairs: &[String]) {
    server.client().done(&[&["CONFIG".to_owned(), "SET".to_owned()], pairs].concat());
}

#[test]
#[ignore = "needs openssl"]
fn a_dialled_server_needs_an_expected_name_or_else_the_dialled_one_or_the_own_subject() {
    let pki = prepared();
    for (own, expected, host, shown, is_accepted) in [
        ("plain", "", "localhost", "local", true),
        ("plain", "", "localhost", "twin", true),
        ("plain", "", "localhost", "stranger", false),
        ("plain", "", "localhost", "foreign", false),
        ("plain", "", "127.0.0.1", "stranger", true),
        ("blank", "", "localhost", "blank", true),
        ("blank", "", "localhost", "blank-renewed", true),
        ("blank", "", "localhost", "blank-stranger", false),
        ("plain", "node.shop.test", "127.0.0.1", "node", true),
        ("plain", "web.shop.test node.shop.test", "localhost", "node", true),
        ("plain", "node.shop.test", "localhost", "local", false),
        ("plain", "node.shop.test", "127.0.0.1", "plain", false),
        ("plain", "node.shop.test", "127.0.0.1", "wild", true),
        ("plain", "node.shop.test", "127.0.0.1", "partial", false),
        ("plain", ".shop.test", "127.0.0.1", "node", true),
        ("plain", "stranger", "127.0.0.1", "stranger", true),
        // The common name counts only without alternative names.
        ("plain", "node", "127.0.0.1", "node", false),
    ] {
        let case = format!("{own} expects {expected:?}, and {host} shows {shown}");
        let (primary, port) = server(&pki, shown, &[]);
        let following = ["--tls-replication", "yes", "--replicaof", host, &port.to_string()];
        let (replica, _) =
            server(&pki, own, &[&following[..], &["--tls-expected-peer-name", expected]].concat());
        let is_refused = || replica.log_text().contains("invalid peer certificate");
        eventually(&case, || is_refused() || primary.info("sync_full") == "1");
        assert_eq!(!is_refused(), is_accepted, "{case}: {}", replica.log_text());
    }
}

#[test]
#[ignore = "needs openssl and redis-cli"]
fn the_bus_asks_for_the_name_but_clients_and_the_servers_own_status_need_none() {
    require("redis-cli");
    let pki = prepared();
    let bus = free_port().to_string();
    let cluster = ["--cluster-enabled", "yes", "--tls-cluster", "yes", "--cluster-port", &bus];
    let (node, port) = server(&pki, "plain", &cluster);
    set(&node, &["tls-expected-peer-name", "node.shop.test"].map(str::to_owned));
    assert!(pki.is_served(port, "root", "stranger"));
    // In TLS 1.2 the client's handshake fails if its certificate is refused.
    let is_let_in = |name: &str| {
        let [certificate, key] = ["crt", "key"].map(|extension| pki.file(&format!("{name}.{extension}")));
        let line =
            format!("s_client -tls1_2 -no-CAfile -connect 127.0.0.1:{bus} -cert {certificate} -key {key}");
        run("openssl", &Vec::from_iter(line.split(' ')), b"").status.success()
    };
    assert_eq!(["node", "stranger", "plain"].map(is_let_in), [true, false, false]);
    eventually("the log says why", || node.log_text().contains("a name of tls-expected-peer-name"));
    assert!(matches!(node.client().ask(&["CONFIG", "SET", "tls-expected-peer-name", " "]), Value::Error(_)));

    let (_single, port) = server(&pki, "plain", &["--tls-expected-peer-name", "node.shop.test"]);
    let mut words =
        ["status", "--port", "0", "--tls-expected-peer-name", "node.shop.test"].map(str::to_owned).to_vec();
    words.extend(pki.options("plain", "root", port));
    let status = run(path_text(&Program::Squall.path()), &words, b"");
    assert!(status.status.success(), "{status:?}");
}

#[test]
#[ignore = "needs openssl"]
fn a_sentinel_expects_the_name_too() {
    let pki = prepared();
    let (primary, primary_port) = server(&pki, "plain", &[]);
    let file = pki.file("sentinel.conf");
    let lines =
        format!("sentinel monitor main 127.0.0.1 {primary_port} 1\ntls-expected-peer-name node.shop.test\n");
    fs::write(&file, lines).expect("written");
    let mode = ["--sentinel", "--tls-replication", "yes"].map(str::to_owned).to_vec();
    let sentinel =
        start(Program::Squall, &[vec![file], pki.options("plain", "root", free_port()), mode].concat());
    eventually("the log says why", || sentinel.log_text().contains("a name of tls-expected-peer-name"));
    set(&primary, &pki.parameters("node", "root"));
    eventually("the sentinel has subscribed", || primary.info("pubsub_channels") == "1");
}
