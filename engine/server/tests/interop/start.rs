//! Starts that should fail with a reason, and starts under difficulties: in the background, with a password among the
//! arguments, with a full disk behind the log.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;

use squall_resp::Value;

use crate::client::Client;
use crate::harness::{PATIENCE, Program, Server, eventually, free_port, path_text, run, words};

const SQUALL: &str = env!("CARGO_BIN_EXE_squall-server");

/// `ps` shows every user the arguments of all processes.
#[test]
fn passwords_on_the_command_line_stay_unseen() {
    let server = Server::squall(&["--requirepass", "so secret", "--masterauth", "--hidden", "--hz", "20"]);
    let shown = fs::read(format!("/proc/{}/cmdline", server.process_id())).expect("it runs");
    let shown = String::from_utf8_lossy(&shown).replace('\0', " ");
    assert!(shown.contains("--requirepass *** --masterauth *** --hz 20"), "{shown}");
    let mut client = server.client();
    assert!(matches!(client.ask(&["PING"]), Value::Error(error) if error.starts_with("NOAUTH")));
    client.done(&["AUTH", "so secret"]);
    let setting = client.ask(&["CONFIG", "GET", "masterauth"]);
    assert_eq!(setting, Value::Array(vec![Value::Bulk("masterauth".into()), Value::Bulk("--hidden".into())]));
}

/// What starts a server needs to know whether it serves.
#[test]
fn a_start_in_the_background_succeeds_or_fails_with_the_server() {
    let taken = Server::squall(&[]);
    let directory = tempfile::tempdir().expect("a directory");
    let path = path_text(directory.path());
    let start = |port: u16, more: &[&str]| {
        let port = port.to_string();
        let usual =
            ["--port", &port, "--bind", "127.0.0.1", "--save", "", "--daemonize", "yes", "--dir", path];
        run(SQUALL, &[&usual, more].concat(), b"")
    };
    for (port, more, why) in [
        (taken.port(), &[][..], "in use"),
        (taken.port(), &["--logfile", "server.log"], "in use"),
        (free_port(), &["--dir", "/nowhere"], "/nowhere"),
        (free_port(), &["--tls-port", "1", "--tls-cert-file", "none.crt", "--tls-key-file", "k"], "none.crt"),
    ] {
        let output = start(port, more);
        let complaint = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && complaint.contains(why), "{more:?}: {complaint}");
    }
    let (port, pidfile) = (free_port(), format!("{path}/pid"));
    let output = start(port, &["--requirepass", "secret", "--pidfile", &pidfile]);
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    // No waiting: it listens when the command has ended.
    let mut client = Client::connect(port);
    client.done(&["AUTH", "secret"]);
    client.send(b"SHUTDOWN NOSAVE\r\n");
    eventually("it ends", || !std::path::Path::new(&pidfile).exists());
}

/// It would take writes, and lose them all when it ends.
#[test]
fn a_directory_that_cannot_be_written_to_is_refused_if_something_is_to_be_kept() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = path_text(directory.path());
    // The administrator may write everywhere, so the server runs as somebody else, who has to reach the program.
    let program = format!("{path}/squall-server");
    fs::copy(SQUALL, &program).expect("copied");
    fs::set_permissions(path, fs::Permissions::from_mode(0o555)).expect("set");
    let is_root = words("id", &["-u"], b"").trim() == "0";
    let user: &[&str] = if is_root { &["--reuid=65534", "--clear-groups", &program] } else { &[] };
    for kept in [["--save", "60 1"], ["--appendonly", "yes"]] {
        let port = free_port().to_string();
        let server = [&["--port", &port, "--save", "", "--dir", path][..], &kept].concat();
        let output = match is_root {
            true => run("setpriv", &[user, &server].concat(), b""),
            false => run(&program, &server, b""),
        };
        let complaint = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success(), "{kept:?}");
        assert!(complaint.contains(&format!("can't write to '{path}")), "{complaint}");
    }
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("set");
}

/// A line that can't be written is lost, and the server goes on.
#[test]
fn a_full_disk_behind_the_log_ends_nothing() {
    let full = || fs::OpenOptions::new().write(true).open("/dev/full").expect("Linux has it");
    let directory = tempfile::tempdir().expect("a directory");
    let port = free_port();
    let mut server = Command::new("timeout")
        .args([&PATIENCE.as_secs().to_string(), SQUALL, "--port", &port.to_string(), "--save", "", "--dir"])
        .arg(directory.path())
        .stdin(Stdio::null())
        .stdout(full())
        .stderr(full())
        .spawn()
        .expect("it starts");
    eventually("it answers", || Client::try_connect(port).is_some_and(|mut client| client.pings()));
    let mut client = Client::connect(port);
    client.done(&["REPLICAOF", "127.0.0.1", "1"]);
    client.done(&["REPLICAOF", "NO", "ONE"]);
    assert_eq!(client.ask(&["PING"]), Value::Simple("PONG".into()));
    client.send(b"SHUTDOWN NOSAVE\r\n");
    assert!(server.wait().expect("a child of ours").success());
}

#[test]
fn a_file_in_the_place_of_the_socket_is_replaced() {
    let directory = Arc::new(tempfile::tempdir().expect("a directory"));
    fs::write(directory.path().join("server.sock"), "").expect("written");
    let server = Server::start_in(&directory, Program::Squall, &["--unixsocket", "server.sock"]);
    assert!(std::os::unix::net::UnixStream::connect(server.file("server.sock")).is_ok());
}

/// Starts a server that may open so many files, and waits until it answers.
fn start_with_files(files: usize, port: u16, directory: &Path, options: &[&str]) -> Child {
    // The administrator could raise the limit.
    let powerless = ["setpriv", "--bounding-set=-sys_resource", "--inh-caps=-sys_resource"];
    let is_root = words("id", &["-u"], b"").trim() == "0";
    let server = Command::new("timeout")
        .arg(PATIENCE.as_secs().to_string())
        .args(if is_root { &powerless[..] } else { &[] })
        .args(["prlimit", &format!("--nofile={files}:{files}"), SQUALL, "--port", &port.to_string()])
        .args(["--bind", "127.0.0.1", "--save", "", "--dir", path_text(directory)])
        .args(options)
        .stdout(Stdio::null())
        .spawn()
        .expect("it starts");
    eventually("it answers", || Client::try_connect(port).is_some_and(|mut client| client.pings()));
    server
}

/// I/O threads need files, too. Where the limit leaves fewer for clients, the others are refused, and not left waiting.
#[test]
fn as_many_clients_are_accepted_as_there_are_files_for() {
    let directory = tempfile::tempdir().expect("a directory");
    let port = free_port();
    let mut server =
        start_with_files(200, port, directory.path(), &["--maxclients", "1000", "--io-threads", "8"]);
    let mut first = Client::connect(port);
    let accepted: usize = first.info("maxclients").expect("a field").parse().expect("a number");
    assert!((100..200).contains(&accepted), "{accepted}");
    eventually("the others have left", || first.info("connected_clients").as_deref() == Some("1"));
    let mut others: Vec<Client> = (1..accepted).map(|_| Client::connect(port)).collect();
    assert!(others.iter_mut().all(Client::pings));
    first.done(&["SAVE"]);
    let refused = first.ask(&["CONFIG", "SET", "maxclients", "1000"]);
    let room = format!("leaves room for {accepted} clients");
    assert!(matches!(&refused, Value::Error(error) if error.contains(&room)), "{refused:?}");
    first.send(b"SHUTDOWN NOSAVE\r\n");
    assert!(server.wait().expect("a child of ours").success());
}

/// A blocked client of the proxy takes a second file, for its link to the primary.
#[test]
fn the_links_of_blocked_clients_leave_the_server_its_own_files() {
    let directory = tempfile::tempdir().expect("a directory");
    let (primary, port, proxy_port) =
        (Server::squall(&["--proxy-port", &free_port().to_string()]), free_port(), free_port());
    let options =
        ["--proxy-port", &proxy_port.to_string(), "--replicaof", "127.0.0.1", &primary.port().to_string()];
    let mut replica = start_with_files(200, port, directory.path(), &options);
    let mut admin = Client::connect(port);
    eventually("it is ready", || !matches!(admin.ask(&["READY"]), Value::Error(_)));
    let mut workers: Vec<Client> = (0..120).map(|_| Client::connect(proxy_port)).collect();
    assert!(workers.iter_mut().all(Client::pings));
    let (served, refused) = workers.split_at_mut(40);
    served.iter_mut().for_each(|worker| assert!(worker.send(b"BLPOP jobs 0\r\n")));
    eventually("the first workers wait", || primary.info("blocked_clients") == "40");
    refused.iter_mut().for_each(|worker| assert!(worker.send(b"BLPOP jobs 0\r\n")));
    let is_refusal =
        |reply: Value| matches!(reply, Value::Error(error) if error.contains("max number of clients"));
    assert!(is_refusal(refused[79].read()));
    assert!(is_refusal(Client::connect(port).read()));
    assert!(admin.info("squall_health_cause").expect("a field").contains("open files"));
    admin.done(&["SAVE"]);
    admin.send(b"SHUTDOWN NOSAVE\r\n");
    assert!(replica.wait().expect("a child of ours").success());
}

#[test]
fn idle_connections_to_the_bus_leave_the_server_its_own_files() {
    let directory = tempfile::tempdir().expect("a directory");
    let (port, bus_port) = (free_port(), free_port());
    let options = ["--cluster-enabled", "yes", "--cluster-port", &bus_port.to_string()];
    let mut server = start_with_files(400, port, directory.path(), &options);
    let mut idle: Vec<Client> = (0..400).map(|_| Client::connect(bus_port)).collect();
    assert_eq!(idle[350].rest(), b"");
    let mut admin = Client::connect(port);
    admin.done(&["SAVE"]);
    admin.send(b"SHUTDOWN NOSAVE\r\n");
    assert!(server.wait().expect("a child of ours").success());
}
