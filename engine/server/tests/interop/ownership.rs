//! Several servers in one directory: each keeps to its own files, and a backup has the data and users of the right one.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;

use crate::client::Client;
use crate::harness::{Program, Server, eventually, free_port, path_text, run};
use crate::in_folder::InFolder;

const SNAPSHOTS: [&str; 4] = ["--save", "3600 1", "--appendonly", "no"];
const LOG: [&str; 2] = ["--appendonly", "yes"];

/// The exit status and the output of a tool.
fn tool(arguments: &[&str]) -> (Option<i32>, String) {
    let output = run(path_text(&Program::Squall.path()), arguments, b"");
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

#[test]
fn servers_without_a_dir_find_their_own_data_in_any_order() {
    for (options, run_together) in
        [(&LOG[..], true), (&LOG[..], false), (&SNAPSHOTS[..], true), (&SNAPSHOTS[..], false)]
    {
        let folder = tempfile::tempdir().expect("a directory");
        let servers = [(free_port(), "first"), (free_port(), "second"), (free_port(), "third")];
        let mut running = Vec::new();
        for (port, name) in servers {
            let server = InFolder::start(folder.path(), port, options);
            assert_eq!(server.value(), None, "{name} with {options:?}");
            server.store(name);
            running.push(server);
        }
        for order in [[2, 1, 0], [1, 0, 2]] {
            running.clear();
            for (port, name) in order.map(|place| servers[place]) {
                let server = InFolder::start(folder.path(), port, options);
                assert_eq!(server.value().as_deref(), Some(name), "{options:?}");
                running.extend(run_together.then_some(server));
            }
        }
    }
}

#[test]
fn a_server_does_not_begin_empty_while_a_cache_has_its_files() {
    let (folder, port) = (tempfile::tempdir().expect("a directory"), free_port());
    InFolder::start(folder.path(), port, &LOG).store("first");
    let cache = InFolder::start(folder.path(), free_port(), &["--save", ""]);
    assert!(!InFolder::spawn(folder.path(), port, &LOG).process.wait().expect("it ends").success());
    drop(cache);
    assert_eq!(InFolder::start(folder.path(), port, &LOG).value().as_deref(), Some("first"));
}

/// The lock files of 0.6.0 do not name the snapshot, and its logs were never named after one.
#[test]
fn the_logs_of_the_previous_release_are_found() {
    let (folder, ports) = (tempfile::tempdir().expect("a directory"), [free_port(), free_port()]);
    let labelled = [format!("appendonlydir-{}", ports[1]), format!("appendonly-{}.aof", ports[1])];
    let first = ["--dbfilename", "first.rdb"];
    let second = ["--dbfilename", "second.rdb"];
    let named = [&second[..], &["--appenddirname", &labelled[0], "--appendfilename", &labelled[1]]].concat();
    for (port, options, value) in [(ports[0], &first[..], "first"), (ports[1], &named[..], "second")] {
        let server = InFolder::start(folder.path(), port, options);
        Client::connect(server.port).done(&["SET", "whose", value]);
        let lock_file = folder.path().join(if value == "first" {
            "appendonlydir.lock".to_owned()
        } else {
            format!("{}.lock", labelled.join("."))
        });
        eventually("it has a record", || fs::metadata(&lock_file).is_ok_and(|file| file.len() > 0));
        drop(server);
        let record =
            format!("server {port}\nreserved yes\naclfile \nshared-settings-file shared-settings.dat\n");
        fs::write(lock_file, record).expect("written");
    }
    assert_eq!(InFolder::start(folder.path(), ports[1], &second).value().as_deref(), Some("second"));
    assert_eq!(InFolder::start(folder.path(), ports[0], &first).value().as_deref(), Some("first"));
}

#[test]
fn a_server_does_not_begin_a_log_beside_its_own_under_another_name() {
    let (folder, port) = (tempfile::tempdir().expect("a directory"), free_port());
    let renamed = ["--appendfilename", "other.aof", "--dbfilename", "other.rdb", "--appendonly", "yes"];
    InFolder::start(folder.path(), port, &LOG).store("first");
    assert!(!InFolder::spawn(folder.path(), port, &renamed).process.wait().expect("it ends").success());
    // A server on another port can share the folder.
    InFolder::start(folder.path(), free_port(), &renamed).store("second");
    assert_eq!(InFolder::start(folder.path(), port, &LOG).value().as_deref(), Some("first"));
}

#[test]
fn a_member_does_not_start_without_its_group() {
    let folder = tempfile::tempdir().expect("a directory");
    fs::write(folder.path().join("group.conf"), "").expect("a file");
    assert!(!InFolder::spawn(folder.path(), free_port(), &LOG).process.wait().expect("it ends").success());
}

#[test]
fn a_server_that_is_started_twice_does_not_move_to_other_files() {
    let (folder, port) = (tempfile::tempdir().expect("a directory"), free_port());
    let server = InFolder::start(folder.path(), port, &LOG);
    server.store("first");
    assert!(!InFolder::spawn(folder.path(), port, &LOG).process.wait().expect("it ends").success());
    drop(server);
    assert_eq!(InFolder::start(folder.path(), port, &LOG).value().as_deref(), Some("first"));
}

#[test]
fn a_server_does_not_guess_between_two_snapshots_without_records() {
    let (folder, port) = (tempfile::tempdir().expect("a directory"), free_port());
    InFolder::start(folder.path(), port, &SNAPSHOTS).store("older");
    fs::copy(folder.path().join("dump.rdb"), folder.path().join(format!("dump-{port}.rdb"))).expect("copied");
    InFolder::start(folder.path(), port, &SNAPSHOTS).store("newer");
    fs::remove_file(folder.path().join("dump.rdb.lock")).expect("removed");
    assert!(!InFolder::spawn(folder.path(), port, &SNAPSHOTS).process.wait().expect("it ends").success());
    let named = [&SNAPSHOTS[..], &["--dbfilename", "dump.rdb"]].concat();
    assert_eq!(InFolder::start(folder.path(), port, &named).value().as_deref(), Some("newer"));
}

#[test]
fn servers_that_share_a_dir_need_names_of_their_own() {
    let first = Server::squall(&SNAPSHOTS);
    first.client().done(&["SET", "whose", "first"]);
    first.client().done(&["SAVE"]);
    let (status, said) = Server::fail_to_start(&first.directory(), Program::Squall, &SNAPSHOTS);
    assert!(!status.success() && said.contains("another 'dir' or another 'dbfilename'"), "{said}");

    let saved = fs::read(first.file("dump.rdb")).expect("a snapshot");
    let named = [&SNAPSHOTS[..], &["--dbfilename", "other.rdb"]].concat();
    // The server without options is a cache.
    for options in [&named[..], &[]] {
        let other = Server::start_in(&first.directory(), Program::Squall, options);
        eventually("it has loaded", || other.info("loading") == "0");
        assert_eq!(other.client().integer(&["DBSIZE"]), 0);
        other.client().done(&["SAVE"]);
        assert_eq!(fs::read(first.file("dump.rdb")).expect("a snapshot"), saved);
    }
}

#[test]
fn a_cache_leaves_nothing_behind() {
    let mut cache = Server::squall(&[]);
    cache.signal("TERM");
    assert!(cache.await_exit().success());
    let entries = fs::read_dir(cache.directory().path()).expect("a directory").flatten();
    assert_eq!(
        Vec::from_iter(entries.map(|entry| entry.path())),
        [cache.file(&format!("{}.log", cache.port()))]
    );
}

#[test]
fn other_users_cannot_read_the_data() {
    let server = Server::squall(&LOG);
    eventually("there is a log", || server.file("appendonlydir/appendonly.aof.manifest").exists());
    server.client().done(&["SAVE"]);
    for name in ["dump.rdb", "appendonlydir", "appendonlydir/appendonly.aof.1.incr.aof"] {
        let mode = fs::metadata(server.file(name)).expect(name).permissions().mode();
        assert_eq!(mode & 0o027, 0, "{name} has the mode {mode:o}");
    }
}

#[test]
fn a_backup_has_the_latest_writes_and_the_users_or_fails() {
    let [elsewhere, target, restored] = [(); 3].map(|()| Arc::new(tempfile::tempdir().expect("a directory")));
    let acl_file = elsewhere.path().join("users.acl");
    fs::write(&acl_file, "user default on nopass ~* &* +@all\nuser app on >secret ~* +@all\n")
        .expect("written");
    let proxy_port = free_port();
    let options = ["--aclfile", path_text(&acl_file), "--proxy-port", &proxy_port.to_string()];
    let server = Server::squall(&[&SNAPSHOTS[..], &options].concat());
    server.client().done(&["SAVE"]);
    server.client().done(&["SET", "unsaved", "1"]);
    Client::connect(proxy_port).done(&["ACL", "SETUSER", "shared", "on", ">secret"]);
    let directory = server.directory();
    let back_up = ["--backup", path_text(target.path()), "--dir", path_text(directory.path())];
    let (status, said) = tool(&back_up);
    assert_eq!(status, Some(0), "{said}");

    let (_, said) = tool(&["--restore", path_text(target.path()), "--dir", path_text(restored.path())]);
    assert!(said.contains("--aclfile users.acl"), "{said}");
    let options = ["--aclfile", "users.acl", "--proxy-port", &free_port().to_string()];
    let successor = Server::start_in(&restored, Program::Squall, &options);
    eventually("it has loaded", || successor.info("loading") == "0");
    assert_eq!(successor.client().text(&["GET", "unsaved"]).as_deref(), Some("1"));
    for user in ["app", "shared"] {
        successor.client().done(&["AUTH", user, "secret"]);
    }

    fs::remove_file(&acl_file).expect("removed");
    let (status, said) = tool(&back_up);
    assert!(status == Some(2) && said.contains("--aclfile ''"), "{said}");
    server.client().done(&["ACL", "SETUSER", "default", "-bgsave"]);
    let (status, said) = tool(&[&back_up[..], &["--aclfile", ""]].concat());
    assert!(status == Some(2) && said.contains("could not be made to save"), "{said}");
}
