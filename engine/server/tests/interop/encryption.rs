//! TLS: clients with and without certificates, replication with the real redis-server in both directions, renewed
//! certificates, and invalid files and clients.

use std::io::{Read, Write};
use std::net::TcpStream;

use openssl::x509::X509;
use squall_resp::Value;
use squall_testkit::{Authority, TlsClient};

use crate::client::Client;
use crate::dataset::await_equal;
use crate::harness::{PATIENCE, Program, Server, eventually, free_port, require, run};

/// Options of a server with the certificate `server`, beside `--port`.
pub fn options(authority: &Authority, tls_port: u16, more: &[&str]) -> Vec<String> {
    let port = tls_port.to_string();
    let (certificate, key) = (authority.file("server.crt"), authority.file("server.key"));
    let ca = authority.file("ca.crt");
    let ours = ["--tls-port", &port, "--tls-cert-file", &certificate, "--tls-key-file", &key];
    let words = ours.into_iter().chain(["--tls-ca-cert-file", ca.as_str()]).chain(more.iter().copied());
    words.map(str::to_owned).collect()
}

pub fn start(program: Program, options: &[String]) -> Server {
    Server::start(program, &options.iter().map(String::as_str).collect::<Vec<_>>())
}

pub fn prepared() -> (Authority, u16) {
    let authority = Authority::create();
    authority.certify("server");
    (authority, free_port())
}

/// Options of `redis-cli --tls`, with or without a client certificate.
fn cli(authority: &Authority, port: u16, certificate: Option<&str>, words: &[&str]) -> String {
    let port = port.to_string();
    let ca = authority.file("ca.crt");
    let mut arguments: Vec<String> =
        ["--tls", "--cacert", &ca, "-h", "127.0.0.1", "-p", &port].map(str::to_owned).to_vec();
    if let Some(name) = certificate {
        let (certificate, key) =
            (authority.file(&format!("{name}.crt")), authority.file(&format!("{name}.key")));
        arguments.extend(["--cert".to_owned(), certificate, "--key".to_owned(), key]);
    }
    arguments.extend(words.iter().map(|word| word.to_string()));
    let output = run("redis-cli", &arguments, b"");
    let said = [output.stdout, output.stderr].concat();
    String::from_utf8_lossy(&said).trim().to_owned()
}

/// A client without a certificate that trusts the authority.
pub fn connect(authority: &Authority, port: u16) -> TlsClient {
    let stream = TcpStream::connect(("127.0.0.1", port)).expect("it listens");
    stream.set_read_timeout(Some(PATIENCE)).expect("set");
    authority.connect(stream)
}

pub fn ping(client: &mut TlsClient) {
    client.write_all(b"PING\r\n").expect("written");
    let mut answer = [0; 7];
    client.read_exact(&mut answer).expect("an answer");
    assert_eq!(&answer, b"+PONG\r\n");
}

pub fn shown_certificate(client: &TlsClient) -> X509 {
    client.ssl().peer_certificate().expect("the handshake is over")
}

#[test]
#[ignore = "needs redis-cli"]
fn clients_need_the_certificates_that_they_are_asked_for() {
    require("redis-cli");
    let (authority, port) = prepared();
    authority.certify("client");
    let server = start(Program::Squall, &options(&authority, port, &[]));
    assert_eq!(cli(&authority, port, Some("client"), &["PING"]), "PONG");
    assert_ne!(cli(&authority, port, None, &["PING"]), "PONG", "tls-auth-clients is yes by default");

    let stranger = Authority::create();
    stranger.certify("client");
    std::fs::copy(stranger.path("client.crt"), authority.path("stranger.crt")).expect("copied");
    std::fs::copy(stranger.path("client.key"), authority.path("stranger.key")).expect("copied");
    let mut plain = server.client();
    for (mode, without, strange) in [("optional", true, false), ("no", true, true), ("yes", false, false)] {
        plain.done(&["CONFIG", "SET", "tls-auth-clients", mode]);
        assert_eq!(cli(&authority, port, None, &["PING"]) == "PONG", without, "{mode}");
        assert_eq!(cli(&authority, port, Some("stranger"), &["PING"]) == "PONG", strange, "{mode}");
        assert_eq!(cli(&authority, port, Some("client"), &["PING"]), "PONG", "{mode}");
    }
    // A value of many TLS records, and a port that is closed and opened again.
    let value = "x".repeat(1_000_000);
    plain.done(&["SET", "large", &value]);
    assert_eq!(cli(&authority, port, Some("client"), &["GET", "large"]), value);
    plain.done(&["CONFIG", "SET", "tls-port", "0"]);
    eventually("nobody listens", || TcpStream::connect(("127.0.0.1", port)).is_err());
}

#[test]
#[ignore = "needs redis-server"]
fn replication_is_encrypted_in_both_directions() {
    require("redis-server");
    for (primary, replica) in [
        (Program::Squall, Program::Redis),
        (Program::Redis, Program::Squall),
        (Program::Squall, Program::Squall),
    ] {
        let (authority, port) = prepared();
        let primary = start(primary, &options(&authority, port, &[]));
        let mut client = primary.client();
        client.done(&["SET", "before", &"y".repeat(300_000)]);
        let following = options(&authority, free_port(), &["--tls-replication", "yes"]);
        let replica = start(replica, &following);
        replica.client().done(&["REPLICAOF", "127.0.0.1", &port.to_string()]);
        eventually("the replica is online", || replica.info("master_link_status") == "up");
        client.done(&["SET", "after", "z"]);
        await_equal(&primary, &replica);
        // The plain port does not speak TLS, so the link used TLS.
        assert_eq!(replica.info("master_port"), port.to_string());
    }
}

/// Two nodes are Squall's and one is Redis's. Clients connect with and without TLS.
#[test]
#[ignore = "needs redis-server"]
fn a_cluster_is_encrypted_and_sends_clients_to_ports_like_the_one_they_came_to() {
    require("redis-server");
    let (authority, _) = prepared();
    let nodes = [Program::Squall, Program::Squall, Program::Redis].map(|program| {
        let (tls_port, bus) = (free_port(), free_port().to_string());
        let clustered = ["--cluster-enabled", "yes", "--cluster-port", &bus, "--tls-cluster", "yes"];
        let server = start(program, &options(&authority, tls_port, &clustered));
        (server, tls_port, format!("127.0.0.1:{tls_port}@{bus}"))
    });
    let entry = nodes[0].1;
    let mut create = vec!["--cluster", "create"];
    create.extend(nodes.iter().map(|(_, _, address)| address.as_str()));
    create.push("--cluster-yes");
    let said = cli(&authority, entry, Some("server"), &create);
    assert!(said.contains("[OK] All 16384 slots covered."), "{said}");
    eventually("all find the cluster ok", || {
        nodes.iter().all(|(server, ..)| {
            server.client().text(&["CLUSTER", "INFO"]).is_some_and(|text| text.contains("cluster_state:ok"))
        })
    });
    for (key, slot, owner) in [("c", 7365, &nodes[1]), ("foo", 12182, &nodes[2])] {
        let plain = nodes[0].0.client().ask(&["GET", key]);
        assert_eq!(plain, Value::Error(format!("MOVED {slot} 127.0.0.1:{}", owner.0.port())));
        let encrypted = cli(&authority, entry, Some("server"), &["GET", key]);
        assert!(encrypted.contains(&format!("MOVED {slot} 127.0.0.1:{}", owner.1)), "{encrypted}");
    }
}

#[test]
fn renewed_certificates_are_shown_to_those_who_come_later() {
    let (authority, port) = prepared();
    let server = start(Program::Squall, &options(&authority, port, &["--tls-auth-clients", "no"]));
    let mut early = connect(&authority, port);
    ping(&mut early);
    assert_eq!(shown_certificate(&early), authority.certificate("server.crt"));
    authority.certify("server");
    // The same name, with another file behind it.
    let path = authority.file("server.crt");
    server.client().done(&["CONFIG", "SET", "tls-cert-file", &path]);
    let mut late = connect(&authority, port);
    ping(&mut late);
    assert_eq!(shown_certificate(&late), authority.certificate("server.crt"));
    assert_ne!(shown_certificate(&late), shown_certificate(&early));
    ping(&mut early);
}

#[test]
#[ignore = "slow, and needs openssl"]
fn only_changed_files_are_reloaded() {
    let (authority, port) = prepared();
    let more = ["--tls-auth-clients", "no", "--tls-auto-reload-interval", "1"];
    let server = start(Program::Squall, &options(&authority, port, &more));
    let (certificate, session) = (authority.file("server.crt"), authority.file("session"));
    let is_resumed = |option: &str| {
        let address = format!("127.0.0.1:{port}");
        let client = ["s_client", "-ign_eof", "-no-CAfile", "-connect", &address, option, &session];
        String::from_utf8_lossy(&run("openssl", &client, b"QUIT\r\n").stdout).contains("Reused, ")
    };
    assert!(!is_resumed("-sess_out"));
    std::thread::sleep(std::time::Duration::from_millis(1500));
    server.client().done(&["CONFIG", "SET", "tls-cert-file", &certificate]);
    assert!(is_resumed("-sess_in"), "new contexts would not know the session");

    authority.certify("server");
    eventually("the new certificate is shown", || {
        let mut client = connect(&authority, port);
        ping(&mut client);
        shown_certificate(&client) == authority.certificate("server.crt")
    });
    assert!(!is_resumed("-sess_in"));
}

#[test]
#[ignore = "slow, and needs openssl"]
fn a_session_is_resumed_within_its_lifetime_if_the_cache_is_on() {
    let (authority, port) = prepared();
    let server = start(Program::Squall, &options(&authority, port, &[]));
    let address = format!("127.0.0.1:{port}");
    let [certificate, key, session] =
        ["server.crt", "server.key", "session"].map(|name| authority.file(name));
    // The reply to QUIT follows the tickets, so the client has stored its session when it ends.
    let is_resumed = |protocol: &str, option: &str| {
        let client = ["s_client", "-ign_eof", "-no-CAfile", "-connect", &address, protocol];
        let files = ["-cert", &certificate, "-key", &key, option, &session];
        let output = run("openssl", &[client, files].concat(), b"QUIT\r\n");
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(said.contains("+OK"), "{said}");
        said.contains("Reused, ")
    };
    for protocol in ["-tls1_2", "-tls1_3"] {
        server.client().done(&["CONFIG", "SET", "tls-session-cache-timeout", "300"]);
        assert_eq!([is_resumed(protocol, "-sess_out"), is_resumed(protocol, "-sess_in")], [false, true]);
        server.client().done(&["CONFIG", "SET", "tls-session-cache-timeout", "1"]);
        assert!(!is_resumed(protocol, "-sess_out"));
        std::thread::sleep(std::time::Duration::from_millis(2100));
        assert!(!is_resumed(protocol, "-sess_in"), "{protocol}");
    }
    // Without a ticket, only a session without a certificate is kept.
    for (mode, expected) in [("yes", false), ("no", true)] {
        server.client().done(&[
            "CONFIG",
            "SET",
            "tls-session-cache-timeout",
            "300",
            "tls-auth-clients",
            mode,
        ]);
        let client = ["s_client", "-no-CAfile", "-tls1_2", "-no_ticket", "-reconnect", "-connect", &address];
        let output = run("openssl", &[&client[..], &["-cert", &certificate, "-key", &key]].concat(), b"");
        assert_eq!(String::from_utf8_lossy(&output.stdout).contains("Reused, "), expected, "{mode}");
    }
    for (timeout, caching) in [("300", "no"), ("0", "yes")] {
        server.client().done(&[
            "CONFIG",
            "SET",
            "tls-session-cache-timeout",
            timeout,
            "tls-session-caching",
            caching,
        ]);
        assert_eq!([is_resumed("-tls1_2", "-sess_out"), is_resumed("-tls1_2", "-sess_in")], [false, false]);
    }
}

#[test]
#[ignore = "needs openssl"]
fn a_client_that_asks_to_renegotiate_is_told_no() {
    let (authority, port) = prepared();
    let _server = start(Program::Squall, &options(&authority, port, &["--tls-auth-clients", "no"]));
    let client = ["s_client", "-brief", "-no-CAfile", "-tls1_2", "-connect", &format!("127.0.0.1:{port}")];
    let said = String::from_utf8_lossy(&run("openssl", &client, b"R\n").stderr).into_owned();
    assert!(said.contains("no renegotiation"), "{said}");
}

#[test]
#[ignore = "needs openssl"]
fn a_key_may_be_encrypted() {
    require("openssl");
    let (authority, port) = prepared();
    let (key, encrypted) = (authority.file("server.key"), authority.file("encrypted.key"));
    let words = ["pkcs8", "-topk8", "-in", &key, "-out", &encrypted, "-passout", "pass:of ours"];
    assert!(run("openssl", &words, b"").status.success());
    let more = ["--tls-auth-clients", "no", "--tls-key-file", &encrypted, "--tls-key-file-pass", "of ours"];
    let server = start(Program::Squall, &options(&authority, port, &more));
    ping(&mut connect(&authority, port));
    let answer = server.client().ask(&["CONFIG", "SET", "tls-key-file-pass", "wrong"]);
    let Value::Error(error) = answer else { panic!("{answer:?}") };
    assert!(error.contains("encrypted.key"), "{error}");
    ping(&mut connect(&authority, port));
}

#[test]
fn what_cannot_be_used_is_named() {
    let (authority, port) = prepared();
    authority.certify("other");
    let server = start(Program::Squall, &options(&authority, port, &[]));
    std::fs::write(authority.path("garbage.crt"), "no certificate").expect("written");
    let other_key = authority.file("other.key");
    let garbage = authority.file("garbage.crt");
    let wrong = [
        ("tls-cert-file", "/nowhere/a.crt", "/nowhere/a.crt"),
        ("tls-cert-file", garbage.as_str(), "garbage.crt"),
        ("tls-key-file", other_key.as_str(), "other.key"),
        ("tls-ca-cert-file", garbage.as_str(), "garbage.crt"),
        ("tls-ca-cert-dir", "/nowhere", "/nowhere"),
        ("tls-protocols", "TLSv1.1", "TLSv1.1"),
        ("tls-ciphers", "AES128-SHA", "AES128-SHA"),
        ("tls-ciphers", "aNULL:@SECLEVEL=0", "aNULL"),
        ("tls-ciphers", "ALL\0", "ALL"),
        ("tls-ciphersuites", "TLS_NONE", "TLS_NONE"),
        ("tls-groups", "square", "square"),
    ];
    let mut client = server.client();
    for (name, value, named) in wrong {
        let Value::Error(error) = client.ask(&["CONFIG", "SET", name, value]) else {
            panic!("{name} {value}")
        };
        assert!(error.contains(named) && error.contains(name), "{error}");
        assert_ne!(client.ask(&["CONFIG", "GET", name]), client.ask(&["PING"]));
    }
    assert!(!format!("{:?}", client.ask(&["CONFIG", "GET", "tls-cert-file"])).contains("nowhere"));

    let missing = options(&authority, free_port(), &["--tls-key-file", "/nowhere/a.key"]);
    let missing: Vec<&str> = missing.iter().map(String::as_str).collect();
    let (status, log) = Server::fail_to_start(&server.directory(), Program::Squall, &missing);
    assert!(!status.success() && log.contains("/nowhere/a.key"), "{log}");
}

#[test]
fn strangers_to_the_protocol_are_turned_away() {
    let (authority, port) = prepared();
    let mut server = start(Program::Squall, &options(&authority, port, &["--tls-auth-clients", "no"]));
    for garbage in [b"PING\r\n".as_slice(), b"GET / HTTP/1.1\r\n\r\n", &[0; 100], &[0x16, 3, 1, 0xff, 0xff]] {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).expect("it listens");
        stream.set_read_timeout(Some(PATIENCE)).expect("set");
        stream.write_all(garbage).expect("written");
        let _ = stream.shutdown(std::net::Shutdown::Write);
        // An alert may arrive. The connection has to end.
        let _ = stream.read_to_end(&mut Vec::new());
    }
    eventually("they are forgotten", || server.info("connected_clients") == "1");
    server.assert_alive();
    // A client that does not finish its handshake delays no other client.
    let _silent = TcpStream::connect(("127.0.0.1", port)).expect("it listens");
    ping(&mut connect(&authority, port));
}

/// Whoever is let in by the bus is a node of the cluster, so a setting for clients does not apply to it.
#[test]
fn the_bus_of_a_cluster_always_asks_for_a_certificate() {
    for mode in ["no", "optional"] {
        let (authority, port) = prepared();
        let bus = free_port();
        let (bus_text, clustered) = (bus.to_string(), ["--cluster-enabled", "yes", "--tls-cluster", "yes"]);
        let more = [&clustered[..], &["--cluster-port", &bus_text, "--tls-auth-clients", mode]].concat();
        let _server = start(Program::Squall, &options(&authority, port, &more));
        ping(&mut connect(&authority, port));
        let mut stranger = connect(&authority, bus);
        // The server refuses after the client's part of the handshake, so the refusal is read.
        let refusal = stranger.write_all(b"RCmb").and_then(|()| stranger.read(&mut [0]));
        let refusal = refusal.expect_err("a client without a certificate is refused").to_string();
        assert!(refusal.contains("certificate required"), "{mode}: {refusal}");
    }
}

#[test]
fn the_sentinel_port_of_a_group_is_encrypted_if_the_server_has_only_tls() {
    let (authority, port) = prepared();
    let sentinel_port = free_port();
    let members = [port, free_port(), free_port()].map(|port| format!("127.0.0.1:{port}")).join(" ");
    let group = ["--group-members", &members, "--group-sentinel-port", &sentinel_port.to_string()];
    let more = [group, ["--tls-replication", "yes", "--tls-auth-clients", "no"]].concat();
    let server = start(Program::Squall, &options(&authority, port, &more));
    assert!(Client::connect(sentinel_port).pings());
    server.client().done(&["CONFIG", "SET", "port", "0"]);
    ping(&mut connect(&authority, sentinel_port));
    let mut plain = TcpStream::connect(("127.0.0.1", sentinel_port)).expect("it listens");
    plain.write_all(b"PING\r\n").expect("written");
    let mut answer = [0];
    plain.read_exact(&mut answer).expect("an answer");
    assert_eq!(answer, [21], "a TLS alert begins so");
}

/// An attempt follows each second. The log says once what is wrong, and what to set.
#[test]
#[ignore = "slow"]
fn a_replica_says_once_what_keeps_it_from_its_primary() {
    let (authority, port) = prepared();
    let primary = start(
        Program::Squall,
        &options(&authority, port, &["--tls-auth-clients", "no", "--requirepass", "secret"]),
    );
    for (tls, port, what) in [
        ("no", primary.port(), "asks for a password: set 'masterauth'"),
        ("no", port, "speaks TLS at this port: set 'tls-replication yes'"),
        ("yes", primary.port(), "there is no TLS at this port"),
    ] {
        let address = format!("127.0.0.1 {port}");
        let more = ["--tls-replication", tls, "--replicaof", &address];
        let replica = start(Program::Squall, &options(&authority, free_port(), &more));
        eventually("it has tried twice", || {
            replica.info("master_total_sync_attempts").parse::<u64>().is_ok_and(|attempts| attempts > 2)
        });
        let log = replica.log_text();
        assert_eq!(log.matches(what).count(), 1, "{log}");
    }
}
