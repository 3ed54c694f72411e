//! The directives that decide who may use a sentinel, and the files in which it finds its secrets.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream;
use std::process::{Child, Command, Stdio};

use squall_resp::Value;
use squall_testkit::Authority;
use tempfile::TempDir;

use crate::client::Client;
use crate::harness::{PATIENCE, Program, Server, eventually, free_port, is_listening, path_text, run};

/// A sentinel that runs in a directory with its files. Dropping it ends the process.
pub struct Sentinel {
    process: Child,
    port: u16,
    directory: TempDir,
}

impl Sentinel {
    /// Starts a sentinel with these lines, beside other files. `DIR` stands for its directory.
    pub fn start(lines: &str, files: &[(&str, &str)]) -> Sentinel {
        let (port, directory) = (free_port(), tempfile::tempdir().expect("a directory"));
        let text = format!("port {port}\nbind 127.0.0.1\ndir DIR\nlogfile log\n{lines}");
        for (name, text) in [("sentinel.conf", text.as_str())].iter().chain(files) {
            let text = text.replace("DIR", path_text(directory.path()));
            fs::write(directory.path().join(name), text).expect("written");
        }
        let mut command = Command::new(Program::Squall.path());
        command.arg(directory.path().join("sentinel.conf")).arg("--sentinel").stdin(Stdio::null());
        let sentinel = Sentinel { process: command.spawn().expect("it starts"), port, directory };
        eventually("the sentinel is ready", || sentinel.log().contains("Ready to accept"));
        sentinel
    }

    pub fn log(&self) -> String {
        self.text_of("log")
    }

    /// The output of `squall-server TOOL sentinel.conf`.
    pub fn tool(&self, tool: &str) -> String {
        let file = self.directory.path().join("sentinel.conf");
        let output = run(path_text(&Program::Squall.path()), &[tool, path_text(&file), "--sentinel"], b"");
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    }

    fn text_of(&self, name: &str) -> String {
        fs::read_to_string(self.directory.path().join(name)).unwrap_or_default()
    }

    fn client(&self) -> Client {
        Client::connect(self.port)
    }
}

impl Drop for Sentinel {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// The first word of the error that a request gets, or an empty text.
fn error(client: &mut Client, request: &str) -> String {
    match client.ask(&Vec::from_iter(request.split(' '))) {
        Value::Error(error) => error.split(' ').next().unwrap_or_default().to_owned(),
        _ => String::new(),
    }
}

#[test]
fn the_users_of_an_aclfile_apply_and_acl_load_changes_their_passwords() {
    let users = |password| format!("user default off\nuser admin on >{password} +@all -sentinel|remove\n");
    let sentinel = Sentinel::start("aclfile users.acl\n", &[("users.acl", &users("old"))]);
    let (mut admin, file) = (sentinel.client(), sentinel.directory.path().join("users.acl"));
    assert_eq!(error(&mut admin, "SENTINEL MASTERS"), "NOAUTH");
    admin.done(&["AUTH", "admin", "old"]);
    assert_eq!(error(&mut admin, "SENTINEL REMOVE main"), "NOPERM");

    fs::write(&file, "user admin on nopass -shutdwn\n").expect("written");
    assert_eq!(error(&mut admin, "ACL LOAD"), "ERR");
    assert!(sentinel.tool("--check").contains("-shutdwn"));
    assert_eq!(error(&mut sentinel.client(), "PING"), "NOAUTH");

    fs::write(&file, users("new")).expect("written");
    admin.send(b"ACL LOAD\r\nPING\r\n");
    assert_eq!([admin.read(), admin.read()], ["OK", "PONG"].map(|text| Value::Simple(text.into())));
    let logins =
        ["old", "new"].map(|password| error(&mut sentinel.client(), &format!("AUTH admin {password}")));
    assert_eq!(logins, ["WRONGPASS", ""]);
}

#[test]
fn a_client_without_a_login_leaves_when_acl_load_sets_a_password() {
    let sentinel = Sentinel::start("aclfile users.acl\n", &[("users.acl", "")]);
    let mut earlier = sentinel.client();
    earlier.done(&["PING"]);
    fs::write(sentinel.directory.path().join("users.acl"), "user default on >new +@all\n").expect("written");
    sentinel.client().done(&["ACL", "LOAD"]);
    assert_eq!(earlier.try_ask(&["SENTINEL", "MASTERS"]), None);
}

#[test]
fn secrets_come_from_other_files_and_stay_there() {
    let primary = Server::squall(&["--requirepass", "of-primary"]);
    let lines = format!("sentinel monitor main 127.0.0.1 {} 1\ninclude DIR/secrets.conf\n", primary.port());
    let secrets = "sentinel auth-pass main of-primary\nrequirepass-file DIR/password\n";
    let sentinel = Sentinel::start(&lines, &[("secrets.conf", secrets), ("password", "sentinel sesame\n")]);
    let mut client = sentinel.client();
    assert_eq!(error(&mut client, "PING"), "NOAUTH");
    client.done(&["AUTH", "sentinel sesame"]);
    eventually("the sentinel has logged in at the primary", || {
        format!("{:?}", client.ask(&["SENTINEL", "INFO-CACHE", "main"])).contains("role:master")
    });
    eventually("the file is rewritten", || sentinel.text_of("sentinel.conf").contains("sentinel myid"));
    assert!(!sentinel.text_of("sentinel.conf").contains("of-primary"));
    client.done(&["SENTINEL", "SET", "main", "auth-pass", "changed"]);
    eventually("a changed value is kept", || {
        sentinel.text_of("sentinel.conf").contains("auth-pass main changed")
    });

    let file = sentinel.directory.path().join("sentinel.conf");
    let status = run(path_text(&Program::Squall.path()), &["status", path_text(&file)], b"");
    assert!(
        status.stderr.is_empty() && String::from_utf8_lossy(&status.stdout).contains("main at"),
        "{status:?}"
    );

    fs::write(sentinel.directory.path().join("secrets.conf"), "sentinel current-epoch 7\n").expect("written");
    let checked = sentinel.tool("--check");
    assert!(checked.contains("secrets.conf, line 1") && checked.contains("move it"), "{checked}");
}

#[test]
fn renamed_commands_the_unix_socket_and_the_timeout_apply() {
    let lines = "rename-command SHUTDOWN \"\"\nrename-command INFO report\ntimeout 2\n\
                 unixsocket DIR/socket\nunixsocketperm 600\n";
    let sentinel = Sentinel::start(lines, &[]);
    let (mut client, mut subscriber) = (sentinel.client(), sentinel.client());
    subscriber.done(&["SUBSCRIBE", "+switch-master"]);
    assert_eq!(["SHUTDOWN", "INFO", "REPORT"].map(|request| error(&mut client, request)), ["ERR", "ERR", ""]);
    assert_eq!(client.try_read(), None, "an idle client is disconnected");
    subscriber.done(&["PING"]);

    let path = sentinel.directory.path().join("socket");
    assert_eq!(fs::metadata(&path).expect("a socket").permissions().mode() & 0o777, 0o600);
    let (mut socket, mut reply) = (UnixStream::connect(path).expect("it listens"), [0; 3]);
    socket.write_all(b"SENTINEL FLUSHCONFIG\r\n").expect("sent");
    socket.read_exact(&mut reply).expect("a reply");
    assert_eq!(&reply, b"+OK");
}

#[test]
fn the_level_of_the_log_changes_without_a_restart() {
    let sentinel = Sentinel::start("", &[]);
    let mut client = sentinel.client();
    assert_eq!(error(&mut client, "SENTINEL CONFIG SET loglevel loud"), "ERR");
    client.done(&["SENTINEL", "CONFIG", "SET", "loglevel", "debug"]);
    eventually("a line for debugging is logged", || sentinel.log().contains("saved on disk"));
}

#[test]
fn a_sentinel_with_only_tls_sends_nothing_in_clear() {
    const HANDSHAKE_RECORD: u8 = 0x16;
    let authority = Authority::create();
    authority.certify("server");
    let [certificate, key, ca] = ["server.crt", "server.key", "ca.crt"].map(|name| authority.file(name));
    let primary = TcpListener::bind(("127.0.0.1", free_port())).expect("a free port");
    let lines = format!(
        "port 0\ntls-port {}\ntls-cert-file {certificate}\ntls-key-file {key}\ntls-ca-cert-file {ca}\n\
         sentinel monitor main 127.0.0.1 {} 1\nsentinel auth-pass main sesame\n",
        free_port(),
        primary.local_addr().expect("an address").port()
    );
    let sentinel = Sentinel::start(&lines, &[]);
    let (mut link, mut first) = (primary.accept().expect("the sentinel connects").0, [0]);
    link.set_read_timeout(Some(PATIENCE)).expect("a socket");
    link.read_exact(&mut first).expect("the sentinel speaks first");
    assert_eq!(first, [HANDSHAKE_RECORD]);
    assert!(!is_listening(sentinel.port));
}

#[test]
fn a_changed_user_outlasts_a_restart_and_denials_are_logged() {
    let first = Sentinel::start("requirepass old\nuser app on >former +@all\n", &[]);
    let mut admin = first.client();
    admin.done(&["AUTH", "old"]);
    for refused in ["default nopass", "app resetpass -shutdwn", "app (+ping)", "app #xyz"] {
        assert_eq!(error(&mut admin, &format!("ACL SETUSER {refused}")), "ERR", "{refused}");
    }
    let rules = "app <former >secret -@admin +sentinel -sentinel|remove resetchannels &it's";
    for change in ["default resetpass >new", rules] {
        assert_eq!(error(&mut admin, &format!("ACL SETUSER {change}")), "");
    }
    let text = first.text_of("sentinel.conf");
    assert!(!text.contains("former") && !text.contains("secret"), "{text}");
    let lines = text.splitn(5, '\n').last().expect("the lines after the harness's own");
    for sentinel in [&first, &Sentinel::start(lines, &[])] {
        let mut client = sentinel.client();
        for (request, expected) in [
            ("AUTH old", "WRONGPASS"),
            ("AUTH old", "WRONGPASS"),
            ("AUTH app former", "WRONGPASS"),
            ("AUTH app secret", ""),
            ("SENTINEL MASTERS", ""),
            ("SENTINEL REMOVE m", "NOPERM"),
            ("SUBSCRIBE +sdown", "NOPERM"),
            ("AUTH new", ""),
        ] {
            assert_eq!(error(&mut client, request), expected, "{request}");
        }
        let Value::Array(entries) = client.done(&["ACL", "LOG"]) else { panic!("an array") };
        let summary = |entry: &Value| match entry {
            Value::Array(fields) => [1, 3, 7, 9].map(|at| fields[at].clone()),
            other => panic!("{other:?}"),
        };
        let bulk = |text: &'static str| Value::Bulk(text.into());
        let expected = [
            (1, "channel", "+sdown", "app"),
            (1, "command", "sentinel|remove", "app"),
            (1, "auth", "AUTH", "app"),
            (2, "auth", "AUTH", "default"),
        ];
        let expected =
            expected.map(|(count, why, what, who)| [Value::Integer(count), bulk(why), bulk(what), bulk(who)]);
        assert_eq!(Vec::from_iter(entries.iter().map(summary)), expected);
        client.done(&["ACL", "LOG", "RESET"]);
        assert_eq!(client.done(&["ACL", "LOG"]), Value::Array(Vec::new()));
        client.done(&["AUTH", "app", "secret"]);
        assert_eq!(error(&mut client, "SUBSCRIBE it's"), "");
    }
}

#[test]
fn users_of_an_aclfile_are_changed_only_there() {
    let sentinel =
        Sentinel::start("aclfile DIR/users.acl\n", &[("users.acl", "user app on >secret +@all\n")]);
    assert_eq!(error(&mut sentinel.client(), "ACL SETUSER app resetpass"), "ERR");
    sentinel.client().done(&["AUTH", "app", "secret"]);
}
