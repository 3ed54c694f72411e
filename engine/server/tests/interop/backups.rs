//! `--backup` and its relatives as an operator uses them: with a real server, a real S3 server, and the backups of earlier
//! releases. `backup-swarm` has the faults.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;

use serde_json::Value;
use tempfile::TempDir;

use crate::harness::{
    Program, Server, copy_folder, eventually, free_port, is_listening, path_text, require, run,
};
use crate::pki::{P256, Pki};

const SQUALL: &str = env!("CARGO_BIN_EXE_squall-server");
const EARLIER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/interop/earlier-backups");
const LOG: [&str; 4] = ["--appendonly", "yes", "--save", ""];
const UNUSED_NOTE: &str = "appendonlydir/appendonly.aof.unused";

/// A target, and the environment that leads to it.
struct Target {
    name: String,
    environment: Vec<(&'static str, String)>,
    scratch: TempDir,
}

/// A process that ends with the test.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Target {
    fn folder() -> Target {
        let scratch = tempfile::tempdir().expect("a directory");
        Target { name: format!("{}/target", path_text(scratch.path())), environment: Vec::new(), scratch }
    }

    /// Starts an S3 server, and makes its bucket the target. The caller adds `AWS_ENDPOINT` to the environment.
    fn move_to_minio(&mut self, port: u16, options: &[&str]) -> Process {
        let data = self.scratch.path().join("minio");
        // A folder of the server's directory is a bucket.
        fs::create_dir_all(data.join("bucket")).expect("a bucket");
        let mut minio = Command::new("minio");
        minio.args(["server", "--quiet", "--address", &format!("127.0.0.1:{port}")]).args(options).arg(&data);
        minio.env("HOME", self.scratch.path()).envs([("MINIO_BROWSER", "off"), ("MINIO_UPDATE", "off")]);
        minio.envs([("MINIO_ROOT_USER", "made-up"), ("MINIO_ROOT_PASSWORD", "made-up-too")]);
        let minio = Process(minio.stdout(Stdio::null()).spawn().expect("MinIO starts"));
        eventually("MinIO listens", || is_listening(port));
        self.name = "s3://bucket/cache".to_owned();
        self.environment = vec![
            ("AWS_REGION", "us-east-1".to_owned()),
            ("AWS_ACCESS_KEY_ID", "made-up".to_owned()),
            ("AWS_SECRET_ACCESS_KEY", "made-up-too".to_owned()),
        ];
        minio
    }

    fn command(&self, task: &str, options: &[&str]) -> Command {
        let mut command = Command::new(SQUALL);
        command.env_clear().envs(self.environment.iter().cloned()).args([task, &self.name]).args(options);
        command
    }

    /// What the program said, as an error unless it succeeded.
    fn run(&self, task: &str, options: &[&str]) -> Result<String, String> {
        let output = self.command(task, options).output().expect("the program starts");
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        if output.status.success() { Ok(said) } else { Err(said) }
    }

    /// The objects that a command prints with `--json`.
    fn json(&self, task: &str, options: &[&str]) -> Vec<Value> {
        let said = self.run(task, &[options, &["--json"]].concat()).unwrap_or_else(|said| said);
        said.lines().map(|line| serde_json::from_str(line).expect(line)).collect()
    }

    fn back_up(&self, server: &Server, options: &[&str]) -> Result<String, String> {
        self.run("--backup", &[&["--dir", path_text(server.directory().path())], options].concat())
    }

    fn follow(&self, server: &Server, options: &[&str]) -> Process {
        let mut command = self.command("--backup", options);
        command.args(["--follow", "--dir", path_text(server.directory().path())]).stdout(Stdio::null());
        Process(command.spawn().expect("the program starts"))
    }

    /// A server with the restored data.
    fn restore(&self, options: &[&str], server_options: &[&str]) -> Result<Server, String> {
        let directory = Arc::new(tempfile::tempdir().expect("a directory"));
        self.run("--restore", &[&["--dir", path_text(directory.path())], options].concat())?;
        Ok(Server::start_in(&directory, Program::Squall, server_options))
    }

    fn restored_value(&self, options: &[&str], key: &str) -> Result<Option<String>, String> {
        Ok(self.restore(options, &LOG)?.client().text(&["GET", key]))
    }
}

fn value(text: &str) -> Result<Option<String>, String> {
    Ok(Some(text.to_owned()))
}

#[test]
#[ignore = "needs MinIO"]
fn encrypted_and_continuous_backups_work_with_a_real_s3_server() {
    require("minio");
    let mut target = Target::folder();
    let port = free_port();
    let _minio = target.move_to_minio(port, &[]);
    target.environment.push(("AWS_ENDPOINT", format!("http://127.0.0.1:{port}")));
    target.environment.push(("AWS_ALLOW_HTTP", "true".to_owned()));
    let key_file = target.scratch.path().join("key");
    fs::write(&key_file, "0123456789abcdef".repeat(4) + "\n").expect("a key");
    let key = ["--key-file", path_text(&key_file)];

    let server = Server::squall(&LOG);
    let mut client = server.client();
    client.done(&["SET", "large", &"0123456789".repeat(1_000_000)]);
    for (orders, has_removed) in [("1", false), ("2", true)] {
        client.done(&["SET", "orders", orders]);
        let said = target.back_up(&server, &[&key[..], &["--keep", "1"]].concat()).unwrap();
        assert_eq!(said.contains("Removed 1 old"), has_removed, "{said}");
    }
    assert_eq!(target.restored_value(&key, "orders"), value("2"));
    assert!(target.restored_value(&[], "orders").unwrap_err().contains("--key-file"));

    let _follower = target.follow(&server, &key);
    client.done(&["BGREWRITEAOF"]);
    client.done(&["SET", "orders", "3"]);
    eventually("the write is shipped", || target.restored_value(&key, "orders") == value("3"));
    assert!(target.run("--verify-backups", &key).unwrap().contains("whole"));
}

#[test]
#[ignore = "needs openssl and MinIO"]
fn a_store_is_trusted_only_with_its_ca_and_under_its_name() {
    require("minio");
    require("openssl");
    let pki = Pki::new();
    pki.root("root", P256);
    pki.root("other", P256);
    pki.issue("store", "root", P256, "subjectAltName=IP:127.0.0.1", "");
    let mut target = Target::folder();
    let certificates = target.scratch.path().join("certificates");
    let authorities = target.scratch.path().join("authorities");
    for (file, folder, name) in [
        ("store.crt", &certificates, "public.crt"),
        ("store.key", &certificates, "private.key"),
        ("root.crt", &authorities, "root.crt"),
    ] {
        fs::create_dir_all(folder).expect("a folder");
        fs::copy(pki.file(file), folder.join(name)).expect("copied");
    }
    pki.openssl(&format!("rehash {}", path_text(&authorities)));
    let port = free_port();
    let _minio = target.move_to_minio(port, &["--certs-dir", path_text(&certificates)]);
    let server = Server::start(Program::Squall, &LOG);

    let credentials = target.environment.clone();
    for (host, variable, path, refusal) in [
        ("127.0.0.1", "SSL_CERT_FILE", pki.file("root.crt"), None),
        ("127.0.0.1", "SSL_CERT_DIR", path_text(&authorities).to_owned(), None),
        ("127.0.0.1", "SSL_CERT_FILE", pki.file("other.crt"), Some("unable to get local issuer certificate")),
        ("localhost", "SSL_CERT_FILE", pki.file("root.crt"), Some("hostname mismatch")),
    ] {
        let access = vec![("AWS_ENDPOINT", format!("https://{host}:{port}")), (variable, path)];
        target.environment = [credentials.clone(), access].concat();
        let result = target.back_up(&server, &[]);
        match refusal {
            None => assert!(result.is_ok(), "{variable}: {result:?}"),
            Some(cause) => {
                let said = result.expect_err(cause);
                assert!(said.contains(cause) && said.contains("SSL_CERT_FILE"), "{said}");
                assert!(!said.contains("retries"), "{said}");
            }
        }
    }
}

#[test]
fn a_key_file_may_be_saved_by_the_tools_of_windows() {
    let target = Target::folder();
    let key_file = target.scratch.path().join("key");
    let with_key = ["--key-file", path_text(&key_file)];
    let digits = "5a".repeat(32);
    fs::write(&key_file, &digits).expect("written");
    target.back_up(&Server::start(Program::Squall, &LOG), &with_key).expect("a backup");

    let marked = format!("\u{feff}{digits}\r\n");
    let utf_16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for content in [marked.as_bytes(), &utf_16] {
        fs::write(&key_file, content).expect("written");
        let said = target.run("--verify-backups", &with_key).expect("the key is the same");
        assert!(said.ends_with(" whole\n"), "{said}");
    }
}

#[test]
fn the_lag_of_a_continuous_backup_grows_when_it_stops() {
    let target = Target::folder();
    let server = Server::squall(&LOG);
    let lag = || server.info("squall_backup_lag_time_sec").parse::<i64>().expect("a number");
    assert_eq!(lag(), -1);
    let follower = target.follow(&server, &[]);
    server.client().done(&["SET", "orders", "1"]);
    eventually("the write is shipped", || target.restored_value(&[], "orders") == value("1"));
    drop(follower);
    eventually("the lag grows", || lag() >= 4);
    let _follower = target.follow(&server, &[]);
    eventually("the lag is gone", || lag() < 4);
}

/// With the long interval, only the first and the last round are made.
#[test]
fn replaced_files_wait_for_a_follower_that_ships_its_last_round_when_it_is_stopped() {
    let target = Target::folder();
    let server = Server::squall(&LOG);
    let mut follower = target.follow(&server, &["--interval", "1800"]);
    eventually("the server knows its follower", || {
        server.file("last-backup").exists() && server.info("squall_backup_lag_time_sec") != "-1"
    });
    let mut client = server.client();
    for request in [&["SET", "orders", "1"][..], &["FLUSHALL"], &["BGREWRITEAOF"]] {
        client.done(request);
    }
    eventually("the log is rewritten", || !server.file("appendonlydir/appendonly.aof.1.base.rdb").exists());
    client.done(&["SET", "orders", "2"]);
    run("kill", &["-TERM", &follower.0.id().to_string()], b"");
    assert!(follower.0.wait().unwrap().success());
    assert_eq!(target.restored_value(&[], "orders"), value("2"));
    assert_eq!(target.restored_value(&["--before-flush"], "orders"), value("1"));
    let _follower = target.follow(&server, &[]);
    eventually("the shipped file is gone", || {
        !server.file("appendonlydir/appendonly.aof.1.incr.aof").exists()
    });
}

#[test]
fn the_tools_print_json_and_a_restore_counts_its_keys() {
    for options in [&LOG[..], &["--save", ""]] {
        let target = Target::folder();
        assert_eq!(target.json("--prune-backups", &["--keep", "1"])[0]["event"], "failed");
        let server = Server::squall(options);
        let names = ["a", "b"].map(|key| {
            server.client().done(&["SET", key, "1"]);
            server.client().done(&["SAVE"]);
            target.json("--backup", &["--dir", path_text(server.directory().path())])[0]["name"].clone()
        });
        assert_eq!(target.json("--prune-backups", &["--keep", "1", "--dry-run"])[0]["names"][0], names[0]);
        assert_eq!(target.json("--list-backups", &[])[0]["backups"][1]["newest"], true);
        assert_eq!(target.json("--prune-backups", &["--keep", "1"])[0]["backups"], 1);
        assert_eq!(target.json("--verify-backups", &[])[0]["backups"][0]["whole"], true);
        let directory = target.scratch.path().join("restored");
        assert_eq!(
            target.json("--restore", &["--dir", path_text(&directory), "--dry-run"])[0]["backup"],
            names[1]
        );
        assert!(!directory.exists());
        assert_eq!(target.json("--restore", &["--dir", path_text(&directory)])[1]["keys"], 2);
    }
}

#[test]
fn the_snapshots_of_a_replaced_primary_are_listed_as_behind_under_one_heading() {
    let target = Target::folder();
    let old = Server::squall(&["--repl-diskless-sync-delay", "0"]);
    let successor = Server::squall(&[]);
    successor.client().done(&["REPLICAOF", "127.0.0.1", &old.port().to_string()]);
    eventually("the replica is synchronised", || successor.info("master_link_status") == "up");
    successor.client().done(&["REPLICAOF", "NO", "ONE"]);
    for (server, orders) in [(&successor, "2"), (&old, "a longer write that was not replicated")] {
        server.client().done(&["SET", "orders", orders]);
        server.client().done(&["SAVE"]);
        target.back_up(server, &["--keep", "1"]).unwrap();
    }
    let said = target.run("--list-backups", &[]).unwrap();
    assert!(said.matches("of dataset").count() == 1 && said.contains("has replaced this one"), "{said}");
    assert_eq!(target.restored_value(&[], "orders"), value("2"));
}

#[test]
fn a_backup_takes_the_files_that_the_server_uses() {
    let target = Target::folder();
    let mut server = Server::squall(&LOG);
    let mut client = server.client();
    client.done(&["SET", "orders", "1"]);
    client.done(&["CONFIG", "SET", "appendonly", "no"]);
    client.done(&["SET", "orders", "2"]);
    let as_configured = ["--appendonly", "yes"];
    eventually("the server saves for the backup", || target.back_up(&server, &as_configured).is_ok());
    assert_eq!(target.restored_value(&[], "orders"), value("2"));

    // The log is in use again, and then left behind by a server that starts without it.
    let aside = target.scratch.path().join("dump.rdb");
    server.signal("KILL");
    server.await_exit();
    fs::copy(server.file("dump.rdb"), &aside).expect("a copy");
    fs::remove_file(server.file("dump.rdb")).expect("a snapshot");
    for (appendonly, expected) in [("yes", "1"), ("no", "2")] {
        server = Server::start_in(&server.directory(), Program::Squall, &["--appendonly", appendonly]);
        assert_eq!(server.client().text(&["GET", "orders"]).as_deref(), Some(expected));
        eventually("the backup has the server's data", || {
            target.back_up(&server, &[]).is_ok() && target.restored_value(&[], "orders") == value(expected)
        });
        server.signal("KILL");
        server.await_exit();
        fs::copy(&aside, server.file("dump.rdb")).expect("a copy");
    }
}

#[test]
fn a_start_that_fails_leaves_no_note() {
    let (mut server, other) = (Server::squall(&LOG), Server::squall(&[]));
    server.client().done(&["SET", "orders", "1"]);
    server.signal("KILL");
    server.await_exit();
    let taken_port = ["--port", &other.port().to_string()];
    assert!(!Server::fail_to_start(&server.directory(), Program::Squall, &taken_port).0.success());
    assert!(!server.file(UNUSED_NOTE).exists());

    fs::write(server.file("appendonlydir/appendonly.aof.manifest"), "damaged").expect("a file");
    let snapshots = ["--appendonly", "no", "--save", "3600 1"];
    assert!(!Server::fail_to_start(&server.directory(), Program::Squall, &snapshots).0.success());
    assert!(!server.file(UNUSED_NOTE).exists());
}

#[test]
fn a_second_server_in_the_directory_does_not_make_backups_stale() {
    for second_snapshot in ["dump.rdb", "second.rdb"] {
        let target = Target::folder();
        let server = Server::squall(&LOG);
        let mut client = server.client();
        client.done(&["SET", "orders", "1"]);
        client.done(&["SAVE"]);
        client.done(&["SET", "orders", "2"]);
        let second =
            Server::start_in(&server.directory(), Program::Squall, &["--dbfilename", second_snapshot]);
        eventually("it has loaded", || second.info("loading") == "0");
        second.client().done(&["SAVE"]);
        target.back_up(&server, &["--appendonly", "yes"]).expect("a backup");
        assert_eq!(target.restored_value(&[], "orders"), value("2"), "{second_snapshot}");

        // The backup need not know the configuration.
        client.done(&["SET", "orders", "3"]);
        target.back_up(&server, &[]).expect("a backup");
        assert_eq!(target.restored_value(&[], "orders"), value("3"), "{second_snapshot}");
    }
}

#[test]
fn a_snapshot_that_is_older_than_a_base_of_commands_is_not_backed_up() {
    let mut server = Server::squall(&["--aof-use-rdb-preamble", "no", "--save", ""]);
    let mut client = server.client();
    client.done(&["SET", "orders", "1"]);
    client.done(&["SAVE"]);
    client.done(&["SET", "orders", "2"]);
    client.done(&["BGREWRITEAOF"]);
    eventually("the base is written", || server.file("appendonlydir/appendonly.aof.manifest").exists());
    // A server that runs would be asked to save.
    server.signal("KILL");
    server.await_exit();
    let refusal = Target::folder().back_up(&server, &[]).expect_err("the snapshot lacks a write");
    assert!(refusal.contains("has no current data"), "{refusal}");
}

#[test]
fn no_server_starts_from_an_abandoned_log_beside_a_later_snapshot() {
    let mut server = Server::squall(&LOG);
    let mut client = server.client();
    client.done(&["SET", "orders", "1"]);
    client.done(&["CONFIG", "SET", "appendonly", "no"]);
    client.done(&["SET", "orders", "2"]);
    client.done(&["SAVE"]);
    server.signal("TERM");
    server.await_exit();
    for expected in [2, 3] {
        server = Server::start_in(&server.directory(), Program::Squall, &LOG);
        assert_eq!(server.client().text(&["GET", "orders"]), Some(expected.to_string()));
        server.client().done(&["INCR", "orders"]);
        server.signal("KILL");
        server.await_exit();
    }
}

#[test]
fn the_backup_of_a_replica_without_a_link_fails_with_the_age_of_its_state() {
    let target = Target::folder();
    let primary = Server::squall(&[]);
    primary.client().done(&["SET", "orders", "1"]);
    let replica =
        Server::squall(&["--appendonly", "yes", "--replicaof", "127.0.0.1", &primary.port().to_string()]);
    let is_reported = || match target.back_up(&replica, &[]) {
        Ok(_) => Some(false),
        Err(said) => said.contains("no link to its primary since").then_some(true),
    };
    eventually("the replica has its link", || replica.info("master_link_status") == "up");
    eventually("a backup says nothing of the link", || is_reported() == Some(false));

    primary.signal("KILL");
    eventually("a backup reports the broken link", || is_reported() == Some(true));
    let events = target.json("--backup", &["--dir", path_text(replica.directory().path())]);
    assert!(
        events.iter().any(|event| event["event"] == "cut_off" && event["age_seconds"].is_u64()),
        "{events:?}"
    );

    replica.client().done(&["REPLICAOF", "NO", "ONE"]);
    eventually("the backup of a primary says nothing of a link", || is_reported() == Some(false));
}

#[test]
fn a_log_that_was_switched_on_is_preferred_to_a_later_snapshot() {
    let target = Target::folder();
    // A base of commands has no time, so the snapshot counts as later without any waiting.
    let server = Server::squall(&["--save", "", "--aof-use-rdb-preamble", "no"]);
    let mut client = server.client();
    client.done(&["SET", "orders", "1"]);
    client.done(&["CONFIG", "SET", "appendonly", "yes"]);
    client.done(&["WAITAOF", "1", "0", "0"]);
    client.done(&["SAVE"]);
    client.done(&["SET", "orders", "2"]);
    target.back_up(&server, &["--appendonly", "no"]).expect("a backup");
    assert_eq!(target.restored_value(&[], "orders"), value("2"));
}

/// It would start empty, and its own files would hide the restored ones.
#[test]
fn no_server_starts_where_a_restore_is_not_finished() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join(squall_backup::RESTORE_NOTE), "{}").unwrap();
    let arguments = ["--port", "0", "--save", "", "--dir", path_text(directory.path())];
    let output = Command::new(SQUALL).args(arguments).output().unwrap();
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(!output.status.success() && said.contains("is not finished"), "{said}");
}

#[test]
fn a_flush_is_undone_without_times_in_the_log() {
    let target = Target::folder();
    let server = Server::squall(&LOG);
    let mut client = server.client();
    client.done(&["SET", "orders", "1"]);
    target.back_up(&server, &[]).unwrap();
    assert!(target.restored_value(&["--before-flush"], "orders").unwrap_err().contains("has no FLUSHALL"));
    for request in [&["INCR", "orders"][..], &["FLUSHALL"], &["FLUSHALL"], &["SET", "orders", "later"]] {
        client.done(request);
    }
    target.back_up(&server, &[]).unwrap();
    assert_eq!(target.restored_value(&["--before-flush"], "orders"), value("2"));
}

#[test]
#[ignore = "slow"]
fn a_restore_can_keep_what_has_expired_since() {
    for options in [&LOG[..], &["--save", ""]] {
        let target = Target::folder();
        let mut server = Server::squall(options);
        let mut client = server.client();
        client.done(&["SET", "lasting", "1", "EX", "1000"]);
        client.done(&["HSET", "hash", "field", "1"]);
        client.done(&["HPEXPIRE", "hash", "3000", "FIELDS", "1", "field"]);
        client.done(&["SET", "session", "1", "PX", "3000"]);
        client.done(&["SAVE"]);
        // The files stay as they are, however long the backup takes.
        server.signal("KILL");
        server.await_exit();
        target.back_up(&server, &[]).unwrap();
        let server = Server::start_in(&server.directory(), Program::Squall, options);
        let mut client = server.client();
        eventually("the session expires", || client.integer(&["EXISTS", "session", "hash"]) == 0);

        let expired = target.restore(&[], options).unwrap();
        assert_eq!(expired.client().integer(&["EXISTS", "session"]), 0);
        assert_eq!(expired.client().text(&["HGET", "hash", "field"]), None);
        let restored = target.restore(&["--keep-expired"], options).unwrap();
        let mut client = restored.client();
        assert_eq!(client.integer(&["TTL", "session"]), -1);
        assert_eq!(client.text(&["HGET", "hash", "field"]).as_deref(), Some("1"));
        assert!(client.integer(&["TTL", "lasting"]) > 0);
    }
}

/// `earlier-backups/README.md` says how they were made.
#[test]
fn the_backups_of_earlier_releases_restore() {
    let earlier = |name: &str| {
        let target = Target::folder();
        copy_folder(&Path::new(EARLIER).join(name), Path::new(&target.name));
        assert!(target.run("--verify-backups", &[]).unwrap().contains("whole"), "{name}");
        target
    };
    for name in ["log", "snapshot", "shards"] {
        assert_eq!(earlier(name).restored_value(&[], "orders"), value("2"), "{name}");
    }
    let server = Server::squall(&[]);
    earlier("cluster").run("--restore", &["--cluster", &format!("127.0.0.1:{}", server.port())]).unwrap();
    assert_eq!(server.client().text(&["GET", "orders"]).as_deref(), Some("2"));

    let target = earlier("log");
    let second = fs::read_to_string(format!("{EARLIER}/second-of-log")).expect("a time");
    assert_eq!(target.restored_value(&["--restore-to", second.trim()], "orders"), value("1"));
    // The target goes on with the backups of this release.
    let server = target.restore(&[], &LOG).unwrap();
    server.client().done(&["SET", "orders", "3"]);
    assert!(target.back_up(&server, &["--keep", "1"]).unwrap().contains("Removed 2 old"));
    assert_eq!(target.restored_value(&[], "orders"), value("3"));
}
