//! Which files of `tls-ca-cert-dir` count, and how an operator learns of a refused certificate: beforehand from
//! `--check-certificate`, and from the log of each kind of link.

use std::fs;

use crate::harness::{Program, Server, eventually, free_port, require, run};
use crate::pki::{AUTHORITY, LEAF, P256, Pki};

const SQUALL: &str = env!("CARGO_BIN_EXE_squall-server");

/// What the log says of the certificate `mail`, in either role.
const UNSUITABLE: &str = "certificate purpose ('CN=mail', issued by 'CN=root')";

/// A root with the certificates `good` and `mail`.
fn prepared() -> Pki {
    require("openssl");
    require("redis-cli");
    let pki = Pki::new();
    pki.root("root", P256);
    pki.issue("good", "root", P256, LEAF, "");
    pki.issue("mail", "root", P256, "nsCertType=email", "");
    pki
}

fn start(program: Program, options: &[String], more: &str) -> Server {
    Server::start(
        program,
        &options.iter().map(String::as_str).chain(more.split_whitespace()).collect::<Vec<_>>(),
    )
}

fn await_line(server: &Server, text: &str) {
    eventually(format!("the log has {text:?}"), || server.log_text().contains(text));
}

/// Waits for a line of the log that has `text`, and says why the certificate `mail` is refused.
fn await_refusal(server: &Server, text: &str) {
    let is_there = || server.log_text().lines().any(|line| line.contains(text) && line.contains(UNSUITABLE));
    eventually(format!("the log has a refusal with {text:?}"), is_there);
}

/// The exit status and all output of `squall-server`.
fn squall(arguments: &str) -> (Option<i32>, String) {
    let output = run(SQUALL, &arguments.split(' ').collect::<Vec<_>>(), b"");
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

#[test]
#[ignore = "needs redis-server and openssl"]
fn only_hashed_names_of_the_directory_count_and_the_log_names_the_others() {
    require("redis-server");
    let pki = prepared();
    pki.root("old", P256);
    pki.issue("former", "old", P256, LEAF, "");
    pki.root("stray", P256);
    let copy = |from: &str, to: &str| fs::copy(pki.file(from), pki.file(to)).expect("copied");
    fs::create_dir(pki.file("ca")).expect("a folder");
    copy("root.crt", "ca/root.crt");
    copy("old.crt", "ca/old.crt.retired");
    let own = format!("--tls-cert-file {} --tls-key-file {}", pki.file("good.crt"), pki.file("good.key"));
    let options = |port: u16| format!("--tls-port {port} {own} --tls-ca-cert-dir {}", pki.file("ca"));
    let check = || {
        squall(&format!("--check --port 0 --bind 127.0.0.1 --dir {} {}", pki.file(""), options(free_port())))
    };
    let (status, said) = check();
    assert!(status == Some(1) && said.contains("openssl rehash") && said.contains("ca/root.crt"), "{said}");

    pki.openssl("rehash ca");
    copy("stray.crt", "ca/stray.crt");
    copy("stray.crt", "ca/00000000.0");
    let ignored = ["ca/old.crt.retired'", "ca/stray.crt'"];
    let (status, said) = check();
    assert!(status == Some(0) && ignored.iter().all(|file| said.contains(file)), "{said}");
    // As in OpenSSL, a colon separates directories, and is no part of a name.
    let verdict = |list: &str| {
        squall(&format!(
            "--check-certificate client {} --dir {} --tls-ca-cert-dir {list}",
            pki.file("good.crt"),
            pki.file("")
        ))
        .0
    };
    fs::create_dir(pki.file("empty")).expect("a folder");
    std::os::unix::fs::symlink("ca", pki.file("at-17:00")).expect("a link");
    assert_eq!([verdict("empty:ca"), verdict("at-17:00")], [Some(0), Some(2)]);
    let [_redis, server] = [Program::Redis, Program::Squall].map(|program| {
        let port = free_port();
        let server = start(program, &[], &options(port));
        let served = ["good", "former", "stray"].map(|name| pki.is_served(port, "root", name));
        assert_eq!(served, [true, false, false], "{program:?}");
        server
    });
    // A reload names only what is new.
    copy("old.crt", "ca/later.crt");
    server.client().done(&["CONFIG", "SET", "tls-ca-cert-dir", &pki.file("ca")]);
    await_line(&server, "ca/later.crt'");
    let log = server.log_text();
    assert_eq!(ignored.map(|file| log.matches(file).count()), [1; 2], "{log}");
    assert!(!log.contains("ca/root.crt"), "{log}");
}

#[test]
#[ignore = "needs openssl"]
fn a_certificate_can_be_checked_without_a_server() {
    let pki = prepared();
    pki.issue("team", "root", P256, AUTHORITY, "");
    pki.issue("web", "team", P256, "extendedKeyUsage=serverAuth", "");
    pki.join("chain.crt", "", &["web.crt", "team.crt"]);
    pki.openssl("x509 -in root.crt -addreject clientAuth -out banned.crt");
    pki.join("banned.crt", "", &["banned.crt", "root.crt"]);
    pki.join("hidden.crt", "# retired\n\u{feff}", &["root.crt"]);
    pki.join("zero.crt", "\0\n", &["root.crt"]);
    pki.issue("weak", "root", P256, LEAF, "-sha1");
    let root = fs::read_to_string(pki.file("root.crt")).expect("it has been made");
    let wide: Vec<u8> = format!("\u{feff}{root}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    fs::write(pki.file("wide.crt"), wide).expect("written");
    pki.join("glued.crt", root.trim_end(), &["team.crt"]);
    for (role, file, authorities, status, text) in [
        ("client", "good", "root", 0, "good.crt: accepted from a client"),
        ("server", "chain", "root", 0, "chain.crt: accepted from a server"),
        ("client", "chain", "root", 1, "certificate purpose ('CN=web'"),
        ("server", "web", "root", 1, "local issuer certificate ('CN=web', issued by 'CN=team')"),
        ("server", "web", "team", 1, "unable to get issuer certificate ('CN=team', issued by 'CN=root')"),
        ("client", "absent", "root", 2, "absent.crt"),
        ("client", "good", "banned", 2, "'BEGIN TRUSTED CERTIFICATE' is not read"),
        ("client", "good", "hidden", 2, "there is no certificate in it"),
        ("client", "good", "zero", 2, "zero byte"),
        ("client", "good", "wide", 0, "good.crt: accepted from a client"),
        ("client", "weak", "root", 1, "digest algorithm too weak ('CN=weak'"),
        ("client", "good", "glued", 2, "a certificate in it is damaged"),
        ("guest", "good", "root", 2, "Usage"),
    ] {
        let configuration = pki.file("squall.conf");
        fs::write(&configuration, format!("dir {}\ntls-ca-cert-file {authorities}.crt\n", pki.file("")))
            .expect("written");
        let (code, said) =
            squall(&format!("--check-certificate {role} {}.crt {configuration}", pki.file(file)));
        assert!(code == Some(status) && said.contains(text), "{role} {file} {authorities}: {code:?} {said}");
    }
}

/// Starts a server with the certificate `good` and one with `mail`. `more` gets the TLS port of the other one, and whether
/// this is the good one.
fn start_pair(pki: &Pki, more: impl Fn(u16, bool) -> String) -> [(Server, u16); 2] {
    let ports = [free_port(), free_port()];
    [("good", ports[0], ports[1]), ("mail", ports[1], ports[0])].map(|(name, port, other)| {
        (start(Program::Squall, &pki.options(name, "root", port), &more(other, name == "good")), port)
    })
}

fn renew(pki: &Pki, server: &Server) {
    let pairs = pki.parameters("good", "root");
    server
        .client()
        .done(&["CONFIG", "SET"].into_iter().chain(pairs.iter().map(String::as_str)).collect::<Vec<_>>());
}

#[test]
#[ignore = "needs openssl"]
fn replicas_and_primaries_name_the_cause() {
    let pki = prepared();
    for is_replica_good in [true, false] {
        let [(good, _), (bad, _)] = start_pair(&pki, |other, is_good| match is_good == is_replica_good {
            true => format!("--tls-replication yes --replicaof 127.0.0.1 {other}"),
            false => "--tls-replication yes".to_owned(),
        });
        await_line(&good, UNSUITABLE);
        // A server that connects to others also judges its own certificate.
        await_refusal(&bad, "mail.crt' from a server");
        let replica = if is_replica_good { &good } else { &bad };
        assert_eq!(replica.info("master_link_status"), "down");
        renew(&pki, &bad);
        eventually("the replica is online", || replica.info("master_link_status") == "up");
    }
}

#[test]
#[ignore = "needs openssl"]
fn the_cluster_bus_names_the_cause() {
    let pki = prepared();
    let buses = [free_port(), free_port()];
    let [(good, good_port), (bad, bad_port)] = start_pair(&pki, |_, is_good| {
        format!("--cluster-enabled yes --tls-cluster yes --cluster-port {}", buses[usize::from(!is_good)])
    });
    let meet = |from: &Server, port: u16, bus: u16| {
        from.client().done(&["CLUSTER", "MEET", "127.0.0.1", &port.to_string(), &bus.to_string()]);
    };
    meet(&good, bad_port, buses[1]);
    meet(&bad, good_port, buses[0]);
    await_refusal(&good, &format!("127.0.0.1:{} has failed: invalid peer certificate", buses[1]));
    await_refusal(&good, "A peer at 127.0.0.1:");
    let received = || good.client().text(&["CLUSTER", "INFO"]).expect("a text");
    assert!(received().contains("cluster_stats_messages_received:0"));
    renew(&pki, &bad);
    meet(&bad, good_port, buses[0]);
    eventually("a message arrives", || !received().contains("cluster_stats_messages_received:0"));
}

#[test]
#[ignore = "needs openssl"]
fn sites_name_the_cause() {
    let pki = prepared();
    let [(good, _), (bad, _)] = start_pair(&pki, |other, is_good| {
        let (own, peer) = if is_good { ("fra", "nyc") } else { ("nyc", "fra") };
        format!(
            "--appendonly yes --tls-replication yes --site-id {own} --site-peers {peer}=127.0.0.1:{other}"
        )
    });
    await_refusal(&good, "nyc");
    await_refusal(&good, "was not let in");
    renew(&pki, &bad);
    eventually("a write arrives", || {
        bad.client().ask(&["SET", "key", "value"]);
        good.client().ask(&["EXISTS", "key"]) == squall_resp::Value::Integer(1)
    });
}

#[test]
#[ignore = "needs openssl"]
fn a_sentinel_names_the_cause() {
    let pki = prepared();
    let (primary_port, port) = (free_port(), free_port());
    let primary = start(Program::Squall, &pki.options("mail", "root", primary_port), "");
    fs::create_dir(pki.file("ca")).expect("a folder");
    fs::write(pki.file("ca/notes"), "").expect("written");
    let file = pki.file("sentinel.conf");
    fs::write(&file, format!("sentinel monitor main 127.0.0.1 {primary_port} 1\n")).expect("written");
    let options = [vec![file], pki.options("good", "root", port)].concat();
    let more = format!("--sentinel --tls-replication yes --tls-ca-cert-dir {}", pki.file("ca"));
    let sentinel = start(Program::Squall, &options, &more);
    await_line(&sentinel, "ca/notes' of tls-ca-cert-dir is ignored");
    await_refusal(&sentinel, "has failed");
    assert_eq!(["good", "mail"].map(|name| pki.is_served(port, "root", name)), [true, false]);
    await_refusal(&sentinel, "was not let in");
    assert_eq!(primary.info("connected_clients"), "1");
}
