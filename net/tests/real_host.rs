//! Tests of the real host: addresses and modes of listeners, streams in both directions, clocks, and files.
#![allow(clippy::disallowed_methods, reason = "the tests check the host against the operating system")]

use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt};
use std::path::Path;

use bytes::Bytes;
use squall_clock::Nanos;
use squall_net::real::RealHost;
use squall_net::{
    Address, ClientCertificates, Disk, DiskFile, Endpoint, Host, Identity, Listener, LockFile, OpenMode,
    Stream, TlsSettings,
};
use squall_testkit::Authority;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

fn tcp(host: &str, port: u16) -> Endpoint {
    Endpoint::Tcp(Address { host: host.to_owned(), port })
}

fn port_of(endpoint: &Endpoint) -> u16 {
    match endpoint {
        Endpoint::Tcp(address) | Endpoint::Tls(address) | Endpoint::MutualTls(address) => address.port,
        Endpoint::Unix { .. } => panic!("{endpoint} has no port"),
    }
}

/// Runs `body` on a host whose disk is an empty directory.
fn in_host(body: impl AsyncFnOnce(RealHost, &Path)) {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let path = directory.path();
    RealHost::run(path, async |host| body(host, path).await).expect("a runtime");
}

/// Sends a line each way, closes, and checks that both sides report matching addresses.
async fn converse(mut dialled: impl Stream, mut accepted: impl Stream) {
    dialled.write_all(b"question").await.expect("sent");
    let mut buffer = [0; 8];
    accepted.read_exact(&mut buffer).await.expect("received");
    assert_eq!(&buffer, b"question");
    accepted.write_all(b"answer").await.expect("sent");
    drop(accepted);
    let mut all = Vec::new();
    dialled.read_to_end(&mut all).await.expect("received");
    assert_eq!(all, b"answer");
}

#[test]
fn tcp_streams_work_in_both_directions_and_report_their_addresses() {
    in_host(async |host, _| {
        let mut listener = host.listen(&tcp("127.0.0.1", 0), 16).await.expect("listens");
        let port = port_of(listener.endpoint());
        assert_ne!(port, 0, "the chosen port is reported");
        let address = Address { host: "localhost".to_owned(), port };
        let dialled = host.connect(&address, Some("127.0.0.1")).await.expect("connects");
        let accepted = listener.accept().await.expect("accepts");
        assert_eq!(accepted.local(), format!("127.0.0.1:{port}"));
        assert_eq!(accepted.local(), dialled.peer());
        assert_eq!(accepted.peer(), dialled.local());
        accepted.set_keepalive(Some(Nanos::from_secs(300))).expect("keepalive on");
        accepted.set_keepalive(None).expect("keepalive off");
        converse(dialled, accepted).await;
    });
}

#[test]
fn a_write_to_a_full_socket_waits_for_the_reader() {
    in_host(async |host, _| {
        let mut listener = host.listen(&tcp("127.0.0.1", 0), 16).await.expect("listens");
        let address = Address { host: "127.0.0.1".to_owned(), port: port_of(listener.endpoint()) };
        let mut dialled = host.connect(&address, None).await.expect("connects");
        let mut accepted = listener.accept().await.expect("accepts");
        let sent: Vec<u8> = (0..4_000_000u32).flat_map(u32::to_le_bytes).collect();
        // Short writes fill the socket without a partial write before, long ones with one.
        for length in [64, 1 << 20] {
            let write = async {
                for piece in sent.chunks(length) {
                    dialled.write_all(piece).await.expect("sent");
                }
            };
            let mut received = vec![0; sent.len()];
            let ((), read) = tokio::join!(biased; write, accepted.read_exact(&mut received));
            read.expect("received");
            assert!(received == sent, "writes of {length} bytes");
        }
    });
}

#[test]
fn wildcards_for_ipv4_and_ipv6_share_one_port() {
    in_host(async |host, _| {
        let four = host.listen(&tcp("*", 0), 16).await.expect("listens on IPv4");
        let port = port_of(four.endpoint());
        match host.listen(&tcp("::*", port), 16).await {
            Ok(mut six) => {
                let address = Address { host: "::1".to_owned(), port };
                let dialled = host.connect(&address, None).await.expect("connects");
                let accepted = six.accept().await.expect("accepts");
                assert_eq!(accepted.local(), format!("[::1]:{port}"));
                converse(dialled, accepted).await;
            }
            // A machine without IPv6 returns an error, which must not be that the port is taken.
            Err(error) => assert_ne!(error.kind(), std::io::ErrorKind::AddrInUse, "{error}"),
        }
    });
}

#[test]
fn a_taken_port_and_a_missing_address_are_errors() {
    in_host(async |host, _| {
        let listener = host.listen(&tcp("127.0.0.1", 0), 16).await.expect("listens");
        let port = port_of(listener.endpoint());
        let taken = host.listen(&tcp("127.0.0.1", port), 16).await.err().expect("the port is taken");
        assert_eq!(taken.kind(), std::io::ErrorKind::AddrInUse);
        let missing = host.listen(&tcp("192.0.2.1", 0), 16).await.err().expect("no such address here");
        assert_eq!(missing.kind(), std::io::ErrorKind::AddrNotAvailable);
        drop(listener);
        let address = Address { host: "127.0.0.1".to_owned(), port };
        let refused = host.connect(&address, None).await.err().expect("nobody listens");
        assert_eq!(refused.kind(), std::io::ErrorKind::ConnectionRefused);
    });
}

#[test]
fn a_unix_socket_gets_its_mode_replaces_a_stale_file_and_leaves_none_behind() {
    in_host(async |host, directory| {
        let path = directory.join("squall.sock");
        let stale = std::os::unix::net::UnixListener::bind(&path).expect("binds");
        drop(stale);
        assert!(path.exists(), "a killed server leaves its file");
        let endpoint = Endpoint::Unix { path: path.clone(), mode: 0o700, group: String::new() };
        let mut listener = host.listen(&endpoint, 16).await.expect("listens");
        let metadata = std::fs::metadata(&path).expect("the file is there");
        assert!(metadata.file_type().is_socket());
        assert_eq!(metadata.permissions().mode() & 0o777, 0o700);
        let mut dialled = tokio::net::UnixStream::connect(&path).await.expect("connects");
        let mut accepted = listener.accept().await.expect("accepts");
        assert_eq!(accepted.peer(), format!("{}:0", path.display()));
        accepted.write_all(b"hello").await.expect("sent");
        let mut buffer = [0; 5];
        dialled.read_exact(&mut buffer).await.expect("received");
        drop(listener);
        assert!(!path.exists(), "the file goes with the listener");
    });
}

#[test]
fn a_unix_socket_replaces_a_file_but_no_directory() {
    in_host(async |host, directory| {
        let path = directory.join("reserved");
        std::fs::write(&path, "").expect("written");
        let endpoint = Endpoint::Unix { path: path.clone(), mode: 0, group: String::new() };
        let listener = host.listen(&endpoint, 16).await.expect("listens");
        assert!(std::fs::metadata(&path).expect("it is there").file_type().is_socket());
        drop(listener);
        std::fs::create_dir(&path).expect("created");
        assert!(host.listen(&endpoint, 16).await.is_err());
        assert!(path.is_dir());
    });
}

/// A file may hold passwords, also while its successor is written.
#[test]
fn a_file_that_replaces_another_has_its_permissions() {
    in_host(async |host, directory| {
        let (disk, mode_of) = (host.disk(), |name: &str| {
            std::fs::metadata(directory.join(name)).expect("it is there").permissions().mode() & 0o777
        });
        for mode in [0o600, 0o640, 0o644] {
            std::fs::write(directory.join("users.acl"), "").expect("written");
            std::fs::set_permissions(directory.join("users.acl"), PermissionsExt::from_mode(mode))
                .expect("set");
            disk.open("users.acl.1.tmp", OpenMode::Truncate).await.expect("opened");
            assert_eq!(mode_of("users.acl.1.tmp"), 0o600);
            disk.rename("users.acl.1.tmp", "users.acl").await.expect("renamed");
            assert_eq!(mode_of("users.acl"), mode);
        }
        // Without a predecessor, it is as any other new file.
        disk.open("temp-1.rdb", OpenMode::Truncate).await.expect("opened");
        disk.rename("temp-1.rdb", "dump.rdb").await.expect("renamed");
        disk.open("other", OpenMode::Append).await.expect("opened");
        assert_eq!(mode_of("dump.rdb"), mode_of("other"));
    });
}

#[test]
fn a_file_that_replaces_another_has_its_group() {
    in_host(async |host, directory| {
        let path = directory.join("dump.rdb");
        std::fs::write(&path, "old").expect("written");
        // The administrator can choose any group, and another user one of their own.
        let own = rustix::process::getgroups().expect("the groups").into_iter().map(|group| group.as_raw());
        let usual = std::fs::metadata(&path).expect("it is there").gid();
        let mut others = own.chain([12_345]).filter(|group| *group != usual);
        let group = others.find(|group| std::os::unix::fs::chown(&path, None, Some(*group)).is_ok());
        host.disk().open("temp-1.rdb", OpenMode::Truncate).await.expect("created");
        host.disk().rename("temp-1.rdb", "dump.rdb").await.expect("renamed");
        assert_eq!(std::fs::metadata(&path).expect("it is there").gid(), group.unwrap_or(usual));
    });
}

#[test]
fn the_group_may_write_new_files_only_in_a_directory_that_is_shared_with_it() {
    for (mode, is_shared) in [(0o755, false), (0o770, true), (0o777, true), (0o1777, false)] {
        in_host(async |host, directory| {
            std::fs::set_permissions(directory, PermissionsExt::from_mode(mode)).expect("set");
            let disk = host.disk();
            disk.create_dir("log").await.expect("created");
            disk.open("log/increment", OpenMode::Append).await.expect("created");
            disk.open("temp-1.rdb", OpenMode::Truncate).await.expect("created");
            disk.rename("temp-1.rdb", "dump.rdb").await.expect("renamed");
            for name in ["log", "log/increment", "dump.rdb"] {
                let found = std::fs::metadata(directory.join(name)).expect("it is there").mode();
                // The umask may hide files from the group.
                let expected = if is_shared && found & 0o040 != 0 { 0o020 } else { 0 };
                assert_eq!(found & 0o027, expected, "{name} in {mode:o}");
            }
        });
    }
}

/// On an SMB share, a shared lock forbids its own holder to write.
#[test]
fn the_lock_of_a_temporary_file_is_exclusive_and_ends_with_its_name() {
    in_host(async |host, directory| {
        let disk = host.disk();
        let file = disk.open("temp-1.rdb", OpenMode::Truncate).await.expect("created");
        file.append("data".into()).await.expect("written");
        let other = std::fs::File::open(directory.join("temp-1.rdb")).expect("it is there");
        assert!(other.try_lock_shared().is_err());
        let reader = disk.open("temp-1.rdb", OpenMode::Read).await.expect("opened");
        assert_eq!(reader.read(0, 10).await.expect("read"), "data");
        disk.rename("temp-1.rdb", "dump.rdb").await.expect("renamed");
        other.try_lock().expect("the lock has ended");
    });
}

#[test]
fn a_lock_has_one_holder_until_it_is_dropped() {
    in_host(async |host, directory| {
        let disk = host.disk();
        for (afterwards, stays) in [(LockFile::IsRemoved, false), (LockFile::Stays, true)] {
            assert!(!disk.is_locked("a.lock").await.expect("known"));
            let lock = disk.lock("a.lock", afterwards).await.expect("it is free");
            let second = disk.lock("a.lock", afterwards).await.map(drop).map_err(|error| error.kind());
            assert_eq!(second, Err(std::io::ErrorKind::WouldBlock));
            assert!(disk.is_locked("a.lock").await.expect("known"));
            drop(lock);
            assert_eq!(directory.join("a.lock").exists(), stays);
        }
        assert!(!disk.is_locked("a.lock").await.expect("known"));
    });
}

#[test]
fn clocks_move_and_sleep_reaches_its_deadline() {
    in_host(async |host, _| {
        let before = host.now();
        host.sleep_until(before.mono + Nanos::from_millis(5)).await;
        let after = host.now();
        assert!(after.mono.since(before.mono) >= Nanos::from_millis(5));
        assert!(after.unix_seconds() > 1_700_000_000, "the wall clock counts from 1970");
        assert!(after.unix_us >= before.unix_us + 4_000, "and goes on between two readings");
        host.sleep_until(before.mono).await;
        let mut draws = [[0; 16]; 2];
        draws.iter_mut().for_each(|draw| host.entropy(draw));
        assert_ne!(draws[0], draws[1]);
    });
}

#[test]
fn a_deadline_that_has_just_passed_needs_no_timer() {
    in_host(async |host, _| {
        let sleep = std::pin::pin!(host.sleep_until(host.now().mono));
        assert!(sleep.poll(&mut std::task::Context::from_waker(std::task::Waker::noop())).is_ready());
    });
}

#[test]
fn appended_data_can_be_read_back() {
    in_host(async |host, directory| {
        let disk = host.disk();
        disk.create_dir("logs").await.expect("created");
        disk.create_dir("logs").await.expect("a directory that is there is no error");
        let file = disk.open("logs/one", OpenMode::Append).await.expect("opened");
        file.append(Bytes::from_static(b"hello ")).await.expect("appended");
        file.append(Bytes::from_static(b"world")).await.expect("appended");
        file.sync().await.expect("synced");
        assert_eq!(file.len().await.expect("known"), 11);
        assert_eq!(file.read(6, 100).await.expect("read"), Bytes::from_static(b"world"));
        assert_eq!(file.read(11, 100).await.expect("read"), Bytes::new());
        file.truncate(5).await.expect("truncated");
        file.append(Bytes::from_static(b"!")).await.expect("appended at the new end");
        drop(file);
        disk.rename("logs/one", "logs/two").await.expect("renamed");
        disk.sync_dir("logs").await.expect("synced");
        assert_eq!(disk.list("logs").await.expect("listed"), ["two"]);
        let absolute = directory.join("logs/two").display().to_string();
        let file = disk.open(&absolute, OpenMode::Read).await.expect("opened by its absolute path");
        assert_eq!(file.read(0, 100).await.expect("read"), Bytes::from_static(b"hello!"));
        assert!(file.append(Bytes::from_static(b"x")).await.is_err(), "opened for reading");
        let file = disk.open("logs/two", OpenMode::Truncate).await.expect("opened");
        assert_eq!(file.len().await.expect("known"), 0);
        disk.remove("logs/two").await.expect("removed");
        let missing = disk.open("logs/two", OpenMode::Read).await.err().expect("gone");
        assert_eq!(missing.kind(), std::io::ErrorKind::NotFound);
    });
}

#[test]
fn an_append_with_its_sync_keeps_the_order_and_tells_a_failed_append() {
    in_host(async |host, path| {
        let file = host.disk().open("log", OpenMode::Append).await.expect("opened");
        for word in ["one ", "two "] {
            file.append_and_sync(word.into()).await.expect("appended").expect("synced");
        }
        file.append("three".into()).await.expect("appended");
        drop(file);
        assert_eq!(std::fs::read(path.join("log")).expect("read"), b"one two three");
        let file = host.disk().open("log", OpenMode::Read).await.expect("opened");
        assert!(file.append_and_sync("x".into()).await.is_err(), "opened for reading");
    });
}

#[test]
fn spawned_tasks_run_concurrently() {
    in_host(async |host, _| {
        let (sender, receiver) = tokio::sync::oneshot::channel();
        let clock = host.clone();
        host.spawn(async move {
            clock.sleep_until(clock.now().mono).await;
            sender.send(7).expect("the parent waits");
        });
        assert_eq!(receiver.await, Ok(7));
    });
}

/// Settings with a certificate and its CA, written to the host's directory.
fn tls_settings(directory: &Path) -> TlsSettings {
    let authority = Authority::create();
    authority.certify("a");
    for name in ["ca.crt", "a.crt", "a.key"] {
        std::fs::copy(authority.path(name), directory.join(name)).expect("copied");
    }
    TlsSettings {
        identity: Identity {
            certificate_file: "a.crt".into(),
            key_file: "a.key".into(),
            key_password: String::new(),
        },
        client_identity: None,
        authorities_file: "ca.crt".into(),
        authorities_directory: String::new(),
        client_certificates: ClientCertificates::Required,
        dials: true,
        expected_peer_names: String::new(),
        asks_own_server: false,
        protocols: String::new(),
        ciphers: String::new(),
        cipher_suites: String::new(),
        groups: String::new(),
        prefer_own_order: false,
        session_cache: None,
    }
}

#[test]
fn tls_streams_work_in_both_directions() {
    in_host(async |host, directory| {
        host.configure_tls(tls_settings(directory)).await.expect("good certificates");
        let everywhere = Endpoint::Tls(Address { host: "127.0.0.1".to_owned(), port: 0 });
        let mut listener = host.listen(&everywhere, 16).await.expect("listens");
        let address = Address { host: "localhost".to_owned(), port: port_of(listener.endpoint()) };
        // The handshake needs both sides to be polled.
        let serving = async {
            let mut accepted = listener.accept().await.expect("accepts");
            accepted.flush().await.expect("agreed");
            accepted
        };
        let (dialled, mut accepted) = tokio::join!(host.connect_tls(&address, None), serving);
        let dialled = dialled.expect("connects");
        assert_eq!(accepted.peer(), dialled.local());
        accepted.set_keepalive(Some(Nanos::from_secs(300))).expect("keepalive on");
        // A watchdog writes from another thread, and the session must stay usable afterwards.
        let writer = dialled.raw_writer().expect("the handshake is over");
        host.offload(move || writer.try_write(b"alive")).await.expect("the thread has run");
        let mut message = [0; 5];
        accepted.read_exact(&mut message).await.expect("reads");
        assert_eq!(&message, b"alive");
        converse(dialled, accepted).await;
    });
}

#[test]
fn a_stalled_handshake_times_out() {
    in_host(async |host, directory| {
        host.configure_tls(tls_settings(directory)).await.expect("good certificates");
        host.set_tls_accept_timeout(std::time::Duration::from_millis(10));
        let everywhere = Endpoint::Tls(Address { host: "127.0.0.1".to_owned(), port: 0 });
        let mut listener = host.listen(&everywhere, 16).await.expect("listens");
        let address = Address { host: "127.0.0.1".to_owned(), port: port_of(listener.endpoint()) };
        let mut silent = host.connect(&address, None).await.expect("connects");
        let mut accepted = listener.accept().await.expect("accepts");
        silent.write_all(&[0x16, 3, 1]).await.expect("sent");
        let error = accepted.read_u8().await.expect_err("nothing was agreed");
        assert_eq!(error.kind(), std::io::ErrorKind::TimedOut);
        let error = accepted.write_all(b"more").await.expect_err("it has failed for good");
        assert_eq!(error.kind(), std::io::ErrorKind::NotConnected);
    });
}

#[test]
fn tls_needs_certificates() {
    in_host(async |host, directory| {
        let address = Address { host: "127.0.0.1".to_owned(), port: 0 };
        let mut listener = host.listen(&Endpoint::Tls(address.clone()), 16).await.expect("listens");
        let address = Address { port: port_of(listener.endpoint()), ..address };
        let _waiting = host.connect(&address, None).await.expect("connects");
        assert!(listener.accept().await.is_err());
        assert!(host.connect_tls(&address, None).await.is_err());
        let mut settings = tls_settings(directory);
        settings.identity.key_file = "missing.key".into();
        let error = host.configure_tls(settings).await.expect_err("there is no such key");
        assert!(error.to_string().contains("missing.key"), "{error}");
    });
}
