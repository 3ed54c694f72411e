//! The directories that standalone servers with `shards` have left: how they are merged, checked and backed up.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use squall_resp::Value;
use tempfile::TempDir;

use crate::client::Client;
use crate::harness::{Program, Server, copy_folder, eventually, free_port, path_text, run, words};

const SQUALL: &str = env!("CARGO_BIN_EXE_squall-server");
const EARLIER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/interop/earlier-shards");
/// Each folder of `EARLIER`, with the options under which it was written.
const FORMS: [(&str, &str); 2] = [("log", "--appendonly yes"), ("snapshot", "--appendonly no --save 3600 1")];

fn directory() -> Arc<TempDir> {
    Arc::new(tempfile::tempdir().unwrap())
}

fn earlier(name: &str) -> Arc<TempDir> {
    let copy = directory();
    copy_folder(&Path::new(EARLIER).join(name), copy.path());
    copy
}

fn options(text: &str) -> Vec<&str> {
    ["--io-threads", "1"].into_iter().chain(text.split_whitespace()).collect()
}

fn start(directory: &Arc<TempDir>, text: &str) -> Server {
    let server = Server::start_in(directory, Program::Squall, &options(text));
    eventually("it has started", || server.log_text().contains("Ready to accept"));
    server
}

#[track_caller]
fn assert_refused(directory: &Arc<TempDir>, text: &str, reason: &str) {
    let (status, log) = Server::fail_to_start(directory, Program::Squall, &options(text));
    assert!(!status.success() && log.contains(reason), "{log}");
}

/// Runs commands that are separated by semicolons.
fn call(client: &mut Client, lines: &str) -> Vec<Value> {
    lines.split(';').map(|line| client.done(&line.split_whitespace().collect::<Vec<_>>())).collect()
}

fn contents(server: &Server) -> Vec<Value> {
    let mut client = server.client();
    let search = ["FT.SEARCH", "alias", "auto", "LIMIT", "0", "0"];
    eventually("the index is built", || client.ask(&search) == Value::Array(vec![Value::Integer(3)]));
    let questions = "DEBUG DIGEST; FT.DICTDUMP words; FCALL get 1 s#; PEXPIRETIME s#; HPEXPIRETIME h# FIELDS 1 other; \
                     XPENDING x# g; JSON.GET j#; TS.GET sum#; TS.QUERYINDEX room=hall";
    ["{a}", "{b}", "{c}"].iter().flat_map(|tag| call(&mut client, &questions.replace('#', tag))).collect()
}

/// The contents of a server that has got the same commands as the one with shards.
fn expected() -> Vec<Value> {
    let server = Server::squall(&[]);
    let mut client = server.client();
    client.send(include_bytes!("earlier-shards/commands.txt"));
    client.send(b"SET item x\nQUIT\n");
    client.rest();
    contents(&server)
}

#[test]
fn the_directory_of_a_server_with_shards_opens_whole() {
    let expected = expected();
    for (name, files) in FORMS {
        for threads in ["--threads 3 --cluster-whole-databases 9", "--threads auto", ""] {
            let directory = earlier(name);
            // The second start reads the merged files.
            for _ in 0..2 {
                let port = free_port();
                let server = start(&directory, &format!("{files} {threads} --memcached-port {port}"));
                assert_eq!(contents(&server), expected, "{name} {threads}");
                let mut client = Client::connect(port);
                client.send(b"get item\r\nquit\r\n");
                assert!(client.rest().starts_with(b"VALUE item 77 1"));
                assert!(!server.file("shard-0").exists() && !server.file("shards.conf").exists());
            }
        }
    }
}

#[test]
fn a_start_that_would_hide_data_is_refused() {
    let directory = earlier("log");
    let file = |name: &str| directory.path().join(name);
    let with_log = "--appendonly yes";
    assert_refused(&directory, "", "'appendonly no' would leave out");
    assert_refused(&directory, "--appendonly yes --shards 3", "outside a cluster, set 'threads'");
    assert_refused(&directory, "--cluster-enabled yes", "of a standalone server");
    assert_refused(
        &directory,
        "--appendonly yes --appenddirname other --dbfilename other.rdb",
        "does not name shard-0/",
    );
    for (name, options, reason) in [
        ("shard-1", with_log, "the folder shard-1"),
        ("shards.conf", with_log, "shards.conf is missing"),
        ("shard-1/appendonlydir", with_log, "shard-1/appendonlydir/appendonly.aof.manifest is missing"),
        ("shard-2/appendonlydir/appendonly.aof.1.incr.aof", with_log, "shard-2 cannot be loaded"),
    ] {
        fs::rename(file(name), file("away")).unwrap();
        assert_refused(&directory, options, reason);
        fs::rename(file("away"), file(name)).unwrap();
    }
    fs::copy(file("shard-2/dump.rdb"), file("dump.rdb")).unwrap();
    assert_refused(&directory, with_log, "both dump.rdb and the data of 3 shards");
    let check = run(SQUALL, &["--check", "--port", "0", "--dir", path_text(directory.path())], b"");
    assert!(String::from_utf8_lossy(&check.stdout).contains("both dump.rdb"));

    fs::rename(file("dump.rdb"), file("copy.rdb")).unwrap();
    let server = start(&directory, &format!("{with_log} --preload-file rdb:{}", file("copy.rdb").display()));
    assert_eq!(call(&mut server.client(), "EXISTS a; EXISTS b"), [Value::Integer(1), Value::Integer(0)]);
}

#[test]
fn a_start_with_a_missing_or_misplaced_snapshot_is_refused() {
    let directory = earlier("snapshot");
    let file = |name: &str| directory.path().join(name);
    fs::rename(file("shard-2/dump.rdb"), file("away")).unwrap();
    assert_refused(&directory, "", "shard-2/dump.rdb is missing");
    fs::rename(file("away"), file("shard-2/dump.rdb")).unwrap();
    fs::copy(file("shard-2/dump.rdb"), file("shard-0/dump.rdb")).unwrap();
    assert_refused(&directory, "", "shard-0 has the keys of another shard");
}

#[test]
fn an_operator_can_accept_that_a_shard_has_no_file() {
    let directory = earlier("snapshot");
    fs::remove_file(directory.path().join("shard-0/dump.rdb")).unwrap();
    assert_refused(&directory, "", "create the empty file shard-0/incomplete");
    fs::write(directory.path().join("shard-0/incomplete"), "").unwrap();
    let server = start(&directory, "");
    assert_eq!(call(&mut server.client(), "EXISTS a c; EXISTS b"), [Value::Integer(2), Value::Integer(0)]);
}

#[test]
fn logs_that_are_not_loaded_are_set_aside_and_can_still_be_opened() {
    let original = earlier("log");
    let other = earlier("snapshot");
    let preloaded = other.path().join("shard-0/dump.rdb");
    drop(start(&original, &format!("--appendonly yes --preload-file rdb:{}", preloaded.display())));
    let mut folders = fs::read_dir(original.path()).unwrap().flatten();
    let aside = folders.find(|it| it.file_name().to_string_lossy().starts_with("before-resharding")).unwrap();
    let copy = directory();
    copy_folder(&aside.path(), copy.path());
    assert_eq!(contents(&start(&copy, "--appendonly yes")), expected());
}

#[test]
#[ignore = "slow"]
fn unmerged_shards_are_checked_and_backed_up() {
    let checks = [("--check-aof", "appendonlydir/appendonly.aof.manifest"), ("--check-rdb", "dump.rdb")];
    for ((name, files), (check, checked)) in FORMS.into_iter().zip(checks) {
        let data = earlier(name);
        let target = directory();
        let restored = directory();
        let back_up = ["--backup", path_text(target.path()), "--dir", path_text(data.path()), "--keep", "1"];
        assert!(words(SQUALL, &[check, path_text(&data.path().join(checked))], b"").contains("shard-2"));
        words(SQUALL, &back_up, b"");
        let restore = ["--restore", path_text(target.path()), "--dir", path_text(restored.path())];
        assert!(words(SQUALL, &restore, b"").contains("--threads 3"));
        assert_eq!(contents(&start(&restored, files)), expected());

        fs::rename(data.path().join("shard-1"), data.path().join("away")).unwrap();
        assert!(!run(SQUALL, &back_up, b"").status.success());
        fs::rename(data.path().join("away"), data.path().join("shard-1")).unwrap();
        // The same target takes the backups of the merged server.
        drop(start(&data, files));
        assert!(words(SQUALL, &back_up, b"").contains("Removed 1 old"));
    }
}
