//! The server of the container image, where a CI service can set variables but no arguments, and a platform may give each
//! start another user.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Output};

use squall_resp::Value;

use crate::client::Client;
use crate::harness::{Program, eventually, free_port, is_listening, words};
use crate::in_folder::InFolder;

fn in_image() -> Command {
    let mut command = Command::new(Program::Squall.path());
    command.env("SQUALL_CONTAINER", "1").env_remove("REDIS_PASSWORD");
    command
}

/// The port is only in the environment.
fn start(folder: &Path, arguments: &[&str], more: &str, password: Option<&str>) -> InFolder {
    let port = free_port();
    let mut command = in_image();
    command.arg("--container").args(arguments).env("REDIS_ARGS", format!("--port {port} --save '' {more}"));
    command.envs(password.map(|password| ("REDIS_PASSWORD", password)));
    let log = File::create(folder.join("log")).expect("a file");
    let server =
        InFolder { process: command.current_dir(folder).stdout(log).spawn().expect("a server"), port };
    eventually("it is ready", || is_listening(port) && log_in(folder).contains("Ready to accept"));
    server
}

fn log_in(folder: &Path) -> String {
    fs::read_to_string(folder.join("log")).expect("a log")
}

fn checks(server: &InFolder) -> [Output; 2] {
    let address = format!("127.0.0.1:{}", server.port);
    ["--health-check", "--ready-check"]
        .map(|check| in_image().args([check, &address]).output().expect("it runs"))
}

#[test]
fn a_container_that_refuses_all_clients_says_so_and_is_not_healthy() {
    let folder = tempfile::tempdir().expect("a directory");
    let server = start(folder.path(), &[], "", None);
    assert!(log_in(folder.path()).contains("REDIS_PASSWORD"));
    for check in checks(&server) {
        assert!(!check.status.success() && String::from_utf8_lossy(&check.stderr).contains("REDIS_PASSWORD"));
    }
    Client::connect(server.port).done(&["CONFIG", "SET", "requirepass", "secret"]);
    assert!(checks(&server).iter().all(|check| check.status.success()));
}

#[test]
fn a_container_with_a_password_or_only_local_clients_is_healthy() {
    for (more, password) in [("", Some("secret")), ("--bind 127.0.0.1", None)] {
        let folder = tempfile::tempdir().expect("a directory");
        let server = start(folder.path(), &[], more, password);
        assert!(!log_in(folder.path()).contains("REDIS_PASSWORD"));
        assert!(checks(&server).iter().all(|check| check.status.success()), "{more}");
    }
}

#[test]
fn the_environment_overrides_the_file_but_not_the_command_line() {
    let folder = tempfile::tempdir().expect("a directory");
    fs::write(folder.path().join("redis.conf"), "bind 127.0.0.1\nhz 11\ntimeout 100\n").expect("written");
    let arguments = ["redis-server", "redis.conf", "--timeout", "300"];
    for (more, password) in [("", "so secret"), ("--requirepass 'named one'", "named one")] {
        let server =
            start(folder.path(), &arguments, &format!("--hz 22 --timeout 200 {more}"), Some("so secret"));
        let mut client = Client::connect(server.port);
        assert!(matches!(client.ask(&["PING"]), Value::Error(error) if error.starts_with("NOAUTH")));
        client.done(&["AUTH", password]);
        for (name, value) in [("hz", "22"), ("timeout", "300")] {
            let expected = Value::Array(vec![Value::Bulk(name.into()), Value::Bulk(value.into())]);
            assert_eq!(client.ask(&["CONFIG", "GET", name]), expected);
        }
    }
}

#[test]
#[ignore = "needs root"]
fn another_user_of_the_same_group_continues_the_data_of_a_shared_volume() {
    assert_eq!(
        words("id", &["-u"], b"").trim(),
        "0",
        "only the administrator can start servers as other users"
    );
    let (volume, port) = (tempfile::tempdir().expect("a directory"), free_port());
    fs::set_permissions(volume.path(), fs::Permissions::from_mode(0o770)).expect("set");
    // The users have to reach the program.
    fs::copy(Program::Squall.path(), volume.path().join("squall-server")).expect("copied");
    let mut expected = None;
    for user in ["60001", "60002", "60003"] {
        let mut command = Command::new("setpriv");
        command.args(["--reuid", user, "--clear-groups", "./squall-server", "--bind", "127.0.0.1"]);
        command.args(["--port", &port.to_string(), "--logfile", "/dev/null"]).current_dir(volume.path());
        let server = InFolder { process: command.spawn().expect("a server"), port }.loaded();
        assert_eq!(server.value().as_deref(), expected);
        server.store(user);
        expected = Some(user);
        server.shut_down();
    }
}
