//! A password from a file is written nowhere else, so a new one in the file is the only one after a restart.

use std::fs;
use std::sync::Arc;

use squall_resp::Value;
use tempfile::TempDir;

use crate::client::Client;
use crate::harness::{Program, Server, eventually, free_port, path_text};

const OLD: &str = "first-secret";
const OLD_HASH: &str = "e0a5091e7f566a51018100473bf5078fe614e6dde73a7592c1161ecd6ec3826a";
const NEW: &str = "second-secret";

/// A configuration file, and the password's file outside of the server's directory.
struct Setup {
    directory: Arc<TempDir>,
    secrets: TempDir,
}

impl Setup {
    /// `SECRET` in the text stands for the path of the password's file.
    fn new(configuration: &str) -> Setup {
        let setup = Setup {
            directory: Arc::new(tempfile::tempdir().expect("a directory")),
            secrets: tempfile::tempdir().expect("a directory"),
        };
        let text = configuration.replace("SECRET", path_text(&setup.secrets.path().join("password")));
        fs::write(setup.directory.path().join("squall.conf"), text).expect("written");
        setup
    }

    fn start(&self, password: &str) -> Server {
        fs::write(self.secrets.path().join("password"), password).expect("written");
        let file = self.directory.path().join("squall.conf");
        Server::start_in(&self.directory, Program::Squall, &[path_text(&file)])
    }

    /// Checks that no file has the old password, and restarts with the new one.
    fn rotate(&self, server: Server, users: &[&str]) -> Server {
        drop(server);
        for entry in fs::read_dir(self.directory.path()).expect("a directory") {
            let path = entry.expect("an entry").path();
            let text = String::from_utf8_lossy(&fs::read(&path).expect("a file")).into_owned();
            assert!(!text.contains(OLD) && !text.contains(OLD_HASH), "{}: {text}", path.display());
        }
        let server = self.start(NEW);
        for user in users {
            assert_eq!([OLD, NEW].map(|password| accepts(&server, user, password)), [false, true], "{user}");
        }
        server
    }
}

fn accepts(server: &Server, user: &str, password: &str) -> bool {
    !matches!(server.client().ask(&["AUTH", user, password]), Value::Error(_))
}

fn logged_in(port: u16, password: &str) -> Client {
    let mut client = Client::connect(port);
    client.done(&["AUTH", password]);
    client
}

const WITH_USER: &str =
    "requirepass-file SECRET\nmasterauth-file SECRET\nuser app on password-file=SECRET +@all\n";

#[test]
fn a_rewritten_configuration_follows_the_file() {
    for changes_users in [false, true] {
        let setup = Setup::new(WITH_USER);
        let server = setup.start(OLD);
        let mut client = logged_in(server.port(), OLD);
        if changes_users {
            client.done(&["ACL", "SETUSER", "app", ">added"]);
        }
        client.done(&["CONFIG", "REWRITE"]);
        let server = setup.rotate(server, &["default", "app"]);
        assert_eq!(accepts(&server, "app", "added"), changes_users);
        let masterauth = logged_in(server.port(), NEW).ask(&["CONFIG", "GET", "masterauth"]);
        assert!(format!("{masterauth:?}").contains(NEW), "{masterauth:?}");
    }
}

#[test]
fn a_saved_acl_file_follows_the_file() {
    let setup = Setup::new("requirepass-file SECRET\naclfile users.acl\n");
    fs::write(setup.directory.path().join("users.acl"), "").expect("written");
    let server = setup.start(OLD);
    let mut client = logged_in(server.port(), OLD);
    client.done(&["ACL", "SETUSER", "default", "-keys"]);
    client.done(&["ACL", "SAVE"]);
    let server = setup.rotate(server, &["default"]);
    let refusal = logged_in(server.port(), NEW).ask(&["KEYS", "*"]);
    assert!(matches!(&refusal, Value::Error(error) if error.starts_with("NOPERM")), "{refusal:?}");
}

/// Changes the user `app` at the proxy's port, and waits until the shared settings are on the disk.
fn share(server: &Server, proxy: u16, password: &str, rule: &str) {
    let stored = || fs::read(server.file("shared-settings.dat")).unwrap_or_default();
    let before = stored();
    logged_in(proxy, password).done(&["ACL", "SETUSER", "app", rule]);
    eventually("the change is stored", || stored() != before);
}

#[test]
fn a_shared_user_follows_the_file() {
    let proxy = free_port();
    let setup = Setup::new(&format!("{WITH_USER}proxy-port {proxy}\n"));
    let server = setup.start(OLD);
    share(&server, proxy, OLD, "-keys");
    let server = setup.rotate(server, &["app"]);
    let users = logged_in(server.port(), NEW).ask(&["ACL", "LIST"]);
    assert!(format!("{users:?}").contains("-keys"), "{users:?}");
}

/// In a rolling restart, servers with the old file still have to log in to those with the new one.
#[test]
fn a_shared_user_keeps_both_passwords_until_one_is_removed() {
    let proxy = free_port();
    let setup = Setup::new(&format!("{WITH_USER}proxy-port {proxy}\n"));
    let server = setup.start(OLD);
    share(&server, proxy, OLD, &format!(">{NEW}"));
    drop(server);
    let server = setup.start(NEW);
    assert!(accepts(&server, "app", OLD) && accepts(&server, "app", NEW));
    share(&server, proxy, NEW, &format!("<{OLD}"));
    setup.rotate(server, &["app"]);
}
