//! A start removes the temporary files of a killed server, and no others.

use std::fs::{self, File};
use std::sync::Arc;
use std::time::SystemTime;

use squall_net::real::RealHost;
use squall_net::{Disk, DiskFile, Host, OpenMode};
use tempfile::TempDir;

use crate::harness::{Program, Server};

fn start(directory: &Arc<TempDir>) -> Server {
    Server::start_in(directory, Program::Squall, &[])
}

#[test]
fn unfinished_files_are_removed_and_foreign_ones_stay() {
    let directory = Arc::new(tempfile::tempdir().expect("a directory"));
    let path = |name: &str| directory.path().join(name);
    let removed = [
        "temp-7.rdb",
        "temp-repl-8.rdb",
        "appendonlydir/temp-9.base",
        "nodes.conf.3.tmp",
        "appendonlydir/appendonly.aof.site.5.tmp",
    ];
    let kept = [
        "temp-mine.rdb",
        "nodes.conf",
        "group.conf.2.tmp",
        "users.acl",
        "users.acl.4.tmp",
        "notes.tmp",
        "appendonlydir/appendonly.aof.site",
    ];
    fs::create_dir(path("appendonlydir")).expect("a folder");
    for name in removed.iter().chain(&kept) {
        fs::write(path(name), "REDIS0011 and no end").expect("written");
    }
    let server = start(&directory);
    for name in removed {
        assert!(!path(name).exists() && server.log_text().contains(name), "{name}");
    }
    for name in kept {
        assert!(path(name).exists(), "{name}");
    }
}

#[test]
fn a_whole_snapshot_stays_until_there_is_a_newer_one() {
    let server = Server::squall(&[]);
    let (directory, snapshot, left) =
        (server.directory(), server.file("dump.rdb"), server.file("temp-77.rdb"));
    server.client().done(&["SAVE"]);
    drop(server);
    fs::rename(&snapshot, &left).expect("renamed");
    assert!(start(&directory).log_text().contains("It is kept"));
    let make_old =
        |path| File::open(path).and_then(|file| file.set_modified(SystemTime::UNIX_EPOCH)).expect("set");
    fs::copy(&left, &snapshot).expect("it was kept");
    make_old(&snapshot);
    start(&directory).client().done(&["SAVE"]);
    make_old(&left);
    let _server = start(&directory);
    assert!(!left.exists());
}

/// The disk of a running server holds the lock also between closing a file and renaming it.
#[test]
fn the_files_of_a_running_server_stay() {
    let directory = Arc::new(tempfile::tempdir().expect("a directory"));
    let path = directory.path().join("temp-7.rdb");
    let written = RealHost::run(directory.path(), async |host| {
        let file = host.disk().open("temp-7.rdb", OpenMode::Truncate).await?;
        file.append("REDIS0011".into()).await?;
        drop(file);
        assert!(File::open(&path)?.try_lock().is_err());
        drop(start(&directory));
        host.disk().rename("temp-7.rdb", "finished").await
    });
    written.expect("a runtime").expect("the file was still there");
    File::open(directory.path().join("finished")).expect("renamed").try_lock().expect("the lock has ended");
}
