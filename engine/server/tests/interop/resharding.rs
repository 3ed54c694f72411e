//! The files of a server with `shards`: resharding, the promotion of a replica, and backups.

use std::fs;
use std::sync::Arc;

use squall_resp::Value;
use squall_server::Embedded;
use tempfile::TempDir;

use crate::client::Client;
use crate::harness::{Program, Server, eventually, free_port, path_text, run, words};

const SQUALL: &str = env!("CARGO_BIN_EXE_squall-server");
const LIBRARY: &str =
    "#!lua name=lib\nredis.register_function('get', function(keys) return redis.call('GET', keys[1]) end)";
const KEYS: usize = 12;

fn directory() -> Arc<TempDir> {
    Arc::new(tempfile::tempdir().unwrap())
}

fn options(text: &str) -> Vec<&str> {
    ["--io-threads", "1"].into_iter().chain(text.split_whitespace()).collect()
}

fn start(directory: &Arc<TempDir>, text: &str) -> Server {
    let server = Server::start_in(directory, Program::Squall, &options(text));
    eventually("all shards have started", || server.log_text().contains("Ready to accept"));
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

fn for_keys(client: &mut Client, lines: &str) -> Vec<Value> {
    (0..KEYS).flat_map(|key| call(client, &lines.replace('#', &key.to_string()))).collect()
}

fn fill(mut client: Client) {
    client.done(&["FUNCTION", "LOAD", LIBRARY]);
    for_keys(
        &mut client,
        "SELECT 9; SET s# #; SELECT 0; SET s# text EX 9999; HSET h# title car other 1; HEXPIRE h# 9999 FIELDS 1 other; \
         RPUSH l# a b; SADD e# 1 2; ZADD z# # m; XADD x# 1-1 f v; XGROUP CREATE x# g 0; SETRANGE long# 70000 end",
    );
}

fn contents(mut client: Client) -> Vec<Value> {
    for_keys(
        &mut client,
        "SELECT 9; GET s#; SELECT 0; FCALL get 1 s#; PEXPIRETIME s#; HGET h# title; HPEXPIRETIME h# FIELDS 1 other; \
         LRANGE l# 0 -1; SMEMBERS e#; ZSCORE z# m; XRANGE x# - +; XPENDING x# g; GETRANGE long# 69999 -1; DBSIZE",
    )
}

#[test]
fn the_files_of_redis_go_through_any_number_of_shards_and_back() {
    if !Program::NewestRedis.is_installed() {
        return;
    }
    for (files, last) in [("", "SAVE"), ("--appendonly yes --appendfsync always", "PING")] {
        let directory = directory();
        let redis = Server::start_in(&directory, Program::NewestRedis, &options(files));
        fill(redis.client());
        call(&mut redis.client(), last);
        let expected = contents(redis.client());
        drop(redis);
        for shards in ["3", "3", "2 --cluster-whole-databases 9", "2", "1"] {
            let server = start(&directory, &format!("{files} --shards {shards}"));
            assert_eq!(contents(server.client()), expected, "{files} {shards}");
            if shards == "2" {
                assert!(
                    !Server::fail_to_start(&directory, Program::NewestRedis, &options(files)).0.success()
                );
            }
        }
        assert!(!directory.path().join("shard-0").exists());
        assert_eq!(
            contents(Server::start_in(&directory, Program::NewestRedis, &options(files)).client()),
            expected
        );
    }
}

#[test]
fn indexes_series_and_items_survive() {
    let (directory, port) = (directory(), free_port());
    let start =
        |shards| start(&directory, &format!("--appendonly yes --memcached-port {port} --shards {shards}"));
    let memcached = |request: &str| {
        let mut client = Client::connect(port);
        client.send(format!("{request}\r\nquit\r\n").as_bytes());
        String::from_utf8(client.rest()).unwrap()
    };
    let questions =
        "FT.SEARCH alias auto LIMIT 0 0; FT.DICTDUMP words; JSON.GET j#; TS.QUERYINDEX n=#; TS.GET {t#}sum";
    let server = start(1);
    call(
        &mut server.client(),
        "FT.CREATE i PREFIX 1 h SCHEMA title TEXT; FT.ALIASADD alias i; FT.SYNUPDATE i g car auto; FT.DICTADD words a",
    );
    for_keys(
        &mut server.client(),
        "HSET h# title car; JSON.SET j# $ [#]; TS.CREATE t# LABELS n #; TS.CREATE {t#}sum; \
         TS.CREATERULE t# {t#}sum AGGREGATION sum 10; TS.ADD t# 1 #; TS.ADD t# 11 1",
    );
    memcached("set text 77 0 1\r\nx\r\nset number 78 0 1\r\n5");
    let expected = (for_keys(&mut server.client(), questions), memcached("gets text number"));
    assert_eq!(expected.0[0], Value::Array(vec![Value::Integer(KEYS as i64)]));
    assert!(expected.1.contains("number 78"));
    drop(server);
    for shards in [3, 2, 2, 1] {
        let server = start(shards);
        assert_eq!((for_keys(&mut server.client(), questions), memcached("gets text number")), expected);
    }
}

#[test]
fn a_start_that_would_hide_data_is_refused() {
    let directory = directory();
    let file = |name: &str| directory.path().join(name);
    let server = start(&directory, "--appendonly yes");
    call(
        &mut server.client(),
        "SELECT 1; TS.CREATE a; TS.CREATE b; TS.CREATERULE a b AGGREGATION sum 10; SAVE",
    );
    let snapshot = fs::read(file("dump.rdb")).unwrap();
    let whole = "--appendonly yes --shards 2 --cluster-whole-databases 1";
    assert_refused(&directory, whole, "in use by process");
    drop(server);
    fs::write(file("settings"), "").unwrap();
    let with_settings = format!("{whole} --proxy-port {} --shared-settings-file settings", free_port());
    assert_refused(&directory, &with_settings, "does not read settings");
    assert_refused(&directory, "--shards 2", "'appendonly no' would leave out");
    assert_refused(&directory, "--appendonly yes --shards 2", "has a rule for \"b\"");

    let server = start(&directory, whole);
    assert_eq!(call(&mut server.client(), "SELECT 1; TS.ADD a 1 1; EXISTS a b")[2], Value::Integer(2));
    let mut folders = fs::read_dir(directory.path()).unwrap().flatten();
    let aside = folders.find(|it| it.file_name().to_string_lossy().starts_with("before-resharding")).unwrap();
    assert_eq!(fs::read(aside.path().join("dump.rdb")).unwrap(), snapshot);
    assert_refused(&directory, "--appendonly yes", "in use by another server");
    drop(server);
    assert_refused(&directory, "--cluster-enabled yes", "of a standalone server");
    assert_refused(
        &directory,
        "--appendonly yes --appenddirname other",
        "does not name shard-0/appendonlydir",
    );
    for (name, reason) in [("shard-1", "the folder shard-1"), ("shards.conf", "shards.conf is missing")] {
        fs::rename(file(name), file("away")).unwrap();
        assert_refused(&directory, whole, reason);
        fs::rename(file("away"), file(name)).unwrap();
    }
    fs::write(file("dump.rdb"), snapshot).unwrap();
    assert_refused(&directory, whole, "both dump.rdb and the data of 2 shards");
    let check = run(SQUALL, &["--check", "--port", "0", "--dir", path_text(directory.path())], b"");
    assert!(String::from_utf8_lossy(&check.stdout).contains("both dump.rdb"));

    fs::rename(file("dump.rdb"), file("copy.rdb")).unwrap();
    let server = start(&directory, &format!("{whole} --preload-file rdb:{}", file("copy.rdb").display()));
    assert_eq!(call(&mut server.client(), "SELECT 1; TS.GET a")[1], Value::Array(Vec::new()));
}

/// No connection is refused meanwhile.
fn promote(port: u16) {
    let mut client = Client::connect(port);
    eventually("it has the data", || client.info("master_link_status").as_deref() == Some("up"));
    call(&mut client, "REPLICAOF NO ONE");
    client.rest();
    eventually("all shards serve", || matches!(Client::connect(port).ask(&["DBSIZE"]), Value::Integer(_)));
}

#[test]
fn a_replica_of_redis_gets_its_shards_at_the_promotion() {
    if !Program::NewestRedis.is_installed() {
        return;
    }
    let redis = Server::start(Program::NewestRedis, &[]);
    fill(redis.client());
    let replica = format!("--shards 3 --replicaof 127.0.0.1 {}", redis.port());
    for files in ["--appendonly yes --appendfsync always", "--save 3600 1"] {
        let directory = directory();
        let mut server = start(&directory, &format!("{files} {replica}"));
        eventually("it follows", || server.info("master_link_status") == "up");
        call(&mut redis.client(), "RPOPLPUSH l1 l2; WAIT 1 0");
        call(&mut server.client(), "ACL SETUSER app on >secret ~* +@all");
        promote(server.port());
        assert_eq!(contents(server.client()), contents(redis.client()));
        assert!(server.file("shard-2").exists());
        for mut client in [server.client(), server.client(), server.client()] {
            for_keys(&mut client, "AUTH app secret; APPEND s# more");
        }
        let expected = contents(server.client());
        server.signal("TERM");
        assert!(server.await_exit().success());
        assert_eq!(contents(start(&directory, &format!("{files} --shards 3")).client()), expected);
    }
    let embedded = Embedded::start_with(options(&replica)).unwrap();
    let port = embedded.address().port();
    promote(port);
    assert_eq!(contents(Client::connect(port)), contents(redis.client()));
    assert!(matches!(Client::connect(port).ask(&["BACKUP", "START"]), Value::Error(_)));
}

#[test]
fn a_promoted_replica_that_cannot_reshard_goes_on_with_one_shard() {
    let primary = Server::squall(&[]);
    fill(primary.client());
    for has_rule in [false, true] {
        let directory = directory();
        match has_rule {
            true => {
                _ = call(
                    &mut primary.client(),
                    "TS.CREATE a; TS.CREATE b; TS.CREATERULE a b AGGREGATION sum 1",
                )
            }
            false => fs::create_dir(directory.path().join("shards.journal.next.tmp")).unwrap(),
        }
        let server = start(
            &directory,
            &format!("--appendonly yes --shards 2 --replicaof 127.0.0.1 {}", primary.port()),
        );
        promote(server.port());
        assert!(server.log_text().contains("goes on with one shard"));
        assert_eq!(contents(server.client()), contents(primary.client()));
        for_keys(&mut server.client(), "APPEND s# more");
        let expected = contents(server.client());
        drop(server);
        assert_eq!(contents(start(&directory, "--appendonly yes").client()), expected);
    }
}

#[test]
fn a_backup_has_all_shards_and_restores_into_any_number() {
    let forms = [
        ("--appendonly yes", "--check-aof", "appendonlydir/appendonly.aof.manifest"),
        ("--save 3600 1", "--check-rdb", "dump.rdb"),
    ];
    for (files, check, name) in forms {
        let (data, target, restored) = (directory(), directory(), directory());
        let tool = |task: &str, rest: &[&str]| {
            words(SQUALL, &[&[task, path_text(target.path())], rest].concat(), b"")
        };
        let back_up = || tool("--backup", &["--dir", path_text(data.path()), "--keep", "1"]);
        let single = start(&data, files);
        fill(single.client());
        call(&mut single.client(), "SAVE");
        back_up();
        drop(single);
        drop(start(&data, &format!("{files} --shards 2")));
        back_up();
        let mut server = start(&data, &format!("{files} --shards 3"));
        for_keys(&mut server.client(), "APPEND s# more");
        let expected = contents(server.client());
        server.signal("TERM");
        server.await_exit();
        assert!(words(SQUALL, &[check, path_text(&server.file(name))], b"").contains("shard-2"));
        assert!(back_up().contains("Removed 1 old"));
        assert!(back_up().contains("0 B are new"));
        assert!(tool("--verify-backups", &[]).contains("whole"));
        assert!(tool("--restore", &["--dir", path_text(restored.path())]).contains("--shards 3"));
        for shards in [3, 2, 1] {
            assert_eq!(contents(start(&restored, &format!("{files} --shards {shards}")).client()), expected);
        }
        fs::remove_dir_all(server.file("shard-1")).unwrap();
        assert!(
            !run(SQUALL, &["--backup", path_text(target.path()), "--dir", path_text(data.path())], b"")
                .status
                .success()
        );
    }
}

#[test]
fn an_index_that_one_shard_has_not_saved_returns_there() {
    for file in ["shard-0/dump.rdb", "shard-2/dump.rdb"] {
        let directory = directory();
        let server = start(&directory, "--shards 3");
        call(&mut server.client(), "HSET a title car; HSET b title car; SAVE");
        let older = fs::read(server.file(file)).unwrap();
        call(&mut server.client(), "FT.CREATE i SCHEMA title TEXT; SAVE");
        fs::write(server.file(file), older).unwrap();
        drop(server);
        let server = start(&directory, "--shards 3");
        let found = || server.client().ask(&["FT.SEARCH", "i", "car", "LIMIT", "0", "0"]);
        eventually("all shards have the index", || found() == Value::Array(vec![Value::Integer(2)]));
    }
}

#[test]
fn a_save_point_counts_the_changes_of_all_shards_and_their_files_are_told_apart() {
    let directory = directory();
    let server = start(&directory, "--shards 3");
    call(&mut server.client(), "INCR a; INCR a; INCR a; INCR a; INCR b; INCR c");
    server.client().done(&["CONFIG", "SET", "save", "1 6"]);
    eventually("all have saved", || server.info("rdb_changes_since_last_save") == "0");
    fs::rename(server.file("shard-1/dump.rdb"), server.file("shard-2/dump.rdb")).unwrap();
    drop(server);
    assert_refused(&directory, "--shards 3", "the keys of another one");
    assert_refused(&directory, "--shards 3", "shard-1 has no data file");
}
