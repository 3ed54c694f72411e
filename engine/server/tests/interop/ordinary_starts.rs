//! Servers as test fixtures, compose files and sample files start them. A guard that refuses one of these starts, or a
//! default that loses its data, breaks ordinary use. Add a set-up to [`SET_UPS`] when you meet a new one.

use std::fs;
use std::path::Path;

use tempfile::TempDir;

use crate::client::Client;
use crate::harness::{eventually, free_port, path_text};
use crate::in_folder::InFolder;

/// What a server is expected to keep.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Keeps {
    Nothing,
    WhatItHadAtShutdown,
    Everything,
}

/// Like the sample files of Redis and Valkey, this file names the defaults of those servers.
const SAMPLE: &str = "port 6379\ndir ./\ndbfilename dump.rdb\nappendonly no\nappendfilename \"appendonly.aof\"\n\
                      appenddirname \"appendonlydir\"\nappendfsync everysec\n";

const SET_UPS: &[(&[&str], Keeps)] = &[
    (&[], Keeps::Everything),
    (&["--save", "60", "1", "--loglevel", "warning"], Keeps::Everything),
    (&["--appendonly", "yes"], Keeps::Everything),
    (&["--appendonly", "yes", "--save", ""], Keeps::Everything),
    (&["--dir", "./"], Keeps::Everything),
    (&["--appendonly", "no"], Keeps::WhatItHadAtShutdown),
    (&["sample.conf"], Keeps::WhatItHadAtShutdown),
    (&["sample.conf", "--appendonly", "yes"], Keeps::Everything),
    (&["--save", ""], Keeps::Nothing),
    (&["--save", "", "--appendonly", "no"], Keeps::Nothing),
];

fn folder() -> TempDir {
    let folder = tempfile::tempdir().expect("a directory");
    fs::write(folder.path().join("sample.conf"), SAMPLE).expect("written");
    folder
}

/// Ends a server in the roughest way that its data has to survive.
fn end(server: InFolder, keeps: Keeps) {
    if keeps != Keeps::Everything {
        server.shut_down();
    }
}

fn kept(value: &str, keeps: Keeps) -> Option<String> {
    (keeps > Keeps::Nothing).then(|| value.to_owned())
}

/// Starts a server for each port and its options, without waiting in between.
fn start_at_once(folder: &Path, servers: &[(u16, Vec<&str>)]) -> Vec<InFolder> {
    let spawned =
        Vec::from_iter(servers.iter().map(|(port, options)| InFolder::spawn(folder, *port, options)));
    spawned.into_iter().map(InFolder::loaded).collect()
}

#[test]
fn servers_in_a_row_on_free_ports_continue_each_others_data() {
    for &(options, keeps) in SET_UPS {
        let folder = folder();
        let mut expected = None;
        for value in ["first", "second", "third"] {
            let server = InFolder::start(folder.path(), free_port(), options);
            assert_eq!(server.value(), expected, "{options:?}");
            server.set(value);
            expected = kept(value, keeps);
            end(server, keeps);
        }
    }
}

#[test]
fn servers_that_start_at_once_each_keep_their_own_data() {
    for &(options, keeps) in SET_UPS {
        let folder = folder();
        let servers = [(); 3].map(|()| (free_port(), options.to_vec()));
        for is_restart in [false, true] {
            for server in start_at_once(folder.path(), &servers) {
                let value = server.port.to_string();
                assert_eq!(server.value(), kept(&value, keeps).filter(|_| is_restart), "{options:?}");
                server.set(&value);
                end(server, keeps);
            }
        }
    }
}

#[test]
fn a_snapshot_name_is_enough_to_share_a_dir_on_any_ports() {
    for &(options, keeps) in SET_UPS {
        let folder = folder();
        let names = ["dump.rdb", "cache.rdb", "jobs.rdb"];
        let named = |name| [options, &["--dir", path_text(folder.path()), "--dbfilename", name]].concat();
        let running = start_at_once(folder.path(), &names.map(|name| (free_port(), named(name))));
        running.iter().zip(names).for_each(|(server, name)| server.set(name));
        running.into_iter().for_each(|server| end(server, keeps));
        for name in names.into_iter().rev() {
            let server = InFolder::start(folder.path(), free_port(), &named(name));
            assert_eq!(server.value(), kept(name, keeps), "{options:?}");
        }
    }
}

#[test]
fn any_set_up_can_follow_a_default_server_and_leaves_its_data() {
    for &(options, keeps) in SET_UPS {
        let (folder, port) = (folder(), free_port());
        InFolder::start(folder.path(), port, &[]).set("logged");
        let next = InFolder::start(folder.path(), free_port(), options);
        assert_eq!(next.value(), kept("logged", keeps), "{options:?}");
        next.shut_down();
        assert_eq!(
            InFolder::start(folder.path(), port, &[]).value().as_deref(),
            Some("logged"),
            "{options:?}"
        );
    }
}

#[test]
fn a_backup_is_opened_by_its_name_beside_a_running_or_stopped_server() {
    for is_running in [true, false] {
        let (folder, port) = (folder(), free_port());
        let server = InFolder::start(folder.path(), port, &[]);
        server.store("backed up");
        fs::rename(folder.path().join("dump.rdb"), folder.path().join("backup.rdb")).expect("renamed");
        server.set("later");
        let lock_file = folder.path().join("appendonlydir.lock");
        eventually("it has a record", || fs::metadata(&lock_file).is_ok_and(|file| file.len() > 0));
        let server = is_running.then_some(server);
        for _ in 0..2 {
            let other_port = if is_running { free_port() } else { port };
            let opened = InFolder::start(folder.path(), other_port, &["--dbfilename", "backup.rdb"]);
            assert_eq!(opened.value().as_deref(), Some("backed up"));
            opened.shut_down();
        }
        drop(server);
        assert_eq!(InFolder::start(folder.path(), port, &[]).value().as_deref(), Some("later"));
    }
}

#[test]
fn a_renamed_snapshot_keeps_the_log_that_is_asked_for() {
    let (folder, port) = (folder(), free_port());
    InFolder::start(folder.path(), port, &[]).set("logged");
    let renamed = InFolder::start(folder.path(), port, &["--dbfilename", "new.rdb", "--appendonly", "yes"]);
    assert_eq!(renamed.value().as_deref(), Some("logged"));
}

#[test]
fn a_snapshot_that_is_renamed_by_a_client_keeps_its_log() {
    let (folder, port) = (folder(), free_port());
    fs::write(folder.path().join("own.conf"), "enable-protected-configs yes\n").expect("written");
    let server = InFolder::start(folder.path(), port, &["own.conf"]);
    server.set("logged");
    Client::connect(port).done(&["CONFIG", "SET", "dbfilename", "new.rdb"]);
    Client::connect(port).done(&["CONFIG", "REWRITE"]);
    drop(server);
    assert_eq!(InFolder::start(folder.path(), port, &["own.conf"]).value().as_deref(), Some("logged"));
}
