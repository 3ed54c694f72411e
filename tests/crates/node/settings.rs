//! Settings at start and at run time: the node applies them, or gives a reason and keeps the old value.

use squall_clock::Nanos;
use squall_resp::Value;

use crate::common::{MemoryDisk, START, World, bulk, ok};

fn error_of(value: Value) -> String {
    let Value::Error(text) = value else { panic!("no error: {value:?}") };
    text.to_string()
}

fn position(world: &World, text: &str) -> usize {
    let found = world.logs.iter().position(|line| line.contains(text));
    found.unwrap_or_else(|| panic!("no '{text}' in {:?}", world.logs))
}

#[test]
fn directives_that_change_nothing_are_named_in_the_log() {
    let world = World::new(&["--io-threads-do-reads", "yes"]);
    assert!(
        position(&world, "'io-threads-do-reads' changes nothing here") < position(&world, "Ready to accept")
    );
}

/// The old port is served until the new one can be, or for ever if it cannot.
#[test]
fn a_port_that_cannot_be_had_is_refused() {
    let mut world = World::new(&["--port", "7000", "--bind", "127.0.0.1"]);
    world.taken_port = Some(7001);
    let client = world.connect();
    let refusal = error_of(world.call(client, &["CONFIG", "SET", "port", "7001"]));
    assert!(refusal.contains("'port'") && refusal.contains("Unable to listen"), "{refusal}");
    assert_eq!(world.ports, [7000]);
    assert!(format!("{:?}", world.call(client, &["CONFIG", "GET", "port"])).contains("7000"));
    assert_eq!(world.call(client, &["CONFIG", "SET", "port", "7002"]), ok());
    assert_eq!(world.ports, [7002]);
    assert_eq!(world.exit, None);
}

/// Other commands of a transaction do not wait for the port, but their replies do.
#[test]
fn a_port_that_cannot_be_had_is_refused_within_a_transaction() {
    let mut world = World::new(&["--port", "7000", "--bind", "127.0.0.1"]);
    world.taken_port = Some(7001);
    let client = world.connect();
    world.call(client, &["MULTI"]);
    world.call(client, &["SET", "a", "1"]);
    world.call(client, &["CONFIG", "SET", "port", "7001", "timeout", "5"]);
    world.call(client, &["INCR", "a"]);
    let Value::Array(answers) = world.call(client, &["EXEC"]) else { panic!("EXEC answers with an array") };
    let [set, refusal, incremented] = <[Value; 3]>::try_from(answers).expect("one answer for each command");
    assert_eq!((set, incremented), (ok(), Value::Integer(2)));
    assert!(error_of(refusal).contains("Unable to listen"));
    assert_eq!((world.ports.as_slice(), world.exit), ([7000].as_slice(), None));
    for (name, value) in [("port", "7000"), ("timeout", "0")] {
        let shown = Value::Array(vec![bulk(name), bulk(value)]);
        assert_eq!(world.call(client, &["CONFIG", "GET", name]), shown, "all is changed, or nothing");
    }

    world.call(client, &["MULTI"]);
    world.call(client, &["CONFIG", "SET", "port", "7002"]);
    assert_eq!(world.call(client, &["EXEC"]), Value::Array(vec![ok()]));
    assert_eq!(world.ports, [7002]);
}

/// The two replies from the disk could be confused.
#[test]
fn within_a_transaction_a_port_is_not_set_behind_a_command_that_waits() {
    let mut disk = MemoryDisk::default();
    disk.files.insert("users.acl".into(), Vec::new());
    let settings = ["--port", "7000", "--bind", "127.0.0.1", "--aclfile", "users.acl"];
    let mut world = World::on(&settings, disk, START);
    let client = world.connect();
    world.call(client, &["MULTI"]);
    world.call(client, &["ACL", "SAVE"]);
    world.call(client, &["CONFIG", "SET", "port", "7002"]);
    let Value::Array(answers) = world.call(client, &["EXEC"]) else { panic!("EXEC answers with an array") };
    assert_eq!(answers[0], ok());
    assert!(error_of(answers[1].clone()).contains("'port'"), "{answers:?}");
    assert_eq!(world.ports, [7000]);
}

/// Without a place for its append-only file the server does not promise one, and can still be stopped.
#[test]
fn a_log_that_cannot_begin_is_refused() {
    let mut world = World::new(&["--save", ""]);
    let client = world.connect();
    world.call(client, &["SET", "a", "1"]);
    world.disk.fail_at = Some(world.disk.log.len() + 1);
    let refusal = error_of(world.call(client, &["CONFIG", "SET", "appendonly", "yes"]));
    assert!(refusal.contains("'appendonly'"), "{refusal}");
    assert!(format!("{:?}", world.call(client, &["CONFIG", "GET", "appendonly"])).contains("no"));
    assert_eq!(world.call(client, &["CONFIG", "SET", "appendonly", "yes"]), ok(), "the fault has gone");
    assert_eq!(world.call(client, &["CONFIG", "SET", "appendonly", "no"]), ok());
    world.disk.fail_at = Some(world.disk.log.len());
    error_of(world.call(client, &["CONFIG", "SET", "appendonly", "yes"]));
    world.try_call(client, &["SHUTDOWN", "NOSAVE"]);
    world.advance(Nanos::from_secs(1));
    assert_eq!(world.exit, Some(0));
}

#[test]
fn everybody_who_switches_the_log_on_is_answered() {
    let mut world = World::new(&["--save", ""]);
    let (one, other) = (world.connect(), world.connect());
    world.hold_disk = true;
    assert_eq!(world.try_call(one, &["CONFIG", "SET", "appendonly", "yes"]), None);
    world.send(other, b"CONFIG SET appendonly no\r\nCONFIG SET appendonly yes\r\n");
    world.hold_disk = false;
    world.advance(Nanos::from_secs(1));
    assert_eq!(world.reply(one), Some(ok()));
    assert_eq!([world.reply(other), world.reply(other)], [Some(ok()), Some(ok())]);
}

/// A write meets a full disk: its client does not wait for ever, and nothing is acknowledged that is not logged.
#[test]
fn a_write_that_cannot_be_logged_ends_its_connection() {
    let mut world = World::new(&["--save", "", "--appendonly", "yes"]);
    let (writer, reader) = (world.connect(), world.connect());
    assert_eq!(world.call(writer, &["SET", "a", "1"]), ok());
    world.disk.is_full = true;
    assert_eq!(world.try_call(writer, &["SET", "a", "2"]), None, "it may still be logged");
    world.advance(Nanos::from_secs(3));
    assert_eq!(world.reply(writer), None, "an error would say that nothing had been written");
    assert_eq!(world.closed, [writer]);
    let refusal = error_of(world.call(reader, &["SET", "b", "1"]));
    assert!(refusal.starts_with("MISCONF") && refusal.contains("No space left"), "{refusal}");
    world.disk.is_full = false;
    world.advance(Nanos::from_secs(3));
    assert_eq!(world.call(reader, &["SET", "b", "1"]), ok());
}

/// Containers often mount single files.
#[test]
fn a_file_that_is_a_mount_is_written_over() {
    let mut disk = MemoryDisk::default();
    disk.files.insert("users.acl".into(), b"user default on nopass ~* &* +@all\n".to_vec());
    disk.mounted = Some("users.acl".into());
    let mut world = World::on(&["--aclfile", "users.acl", "--appendonly", "no"], disk, START);
    let client = world.connect();
    assert_eq!(world.call(client, &["ACL", "SETUSER", "guest", "on", "nopass"]), ok());
    assert_eq!(world.call(client, &["ACL", "SAVE"]), ok());
    let text = String::from_utf8_lossy(&world.disk.files["users.acl"]).into_owned();
    assert!(text.contains("user guest on nopass"), "{text}");
    assert_eq!(world.disk.files.keys().collect::<Vec<_>>(), ["users.acl"], "nothing is left beside it");
}

#[test]
fn the_file_of_users_is_saved_and_loaded_in_one_transaction() {
    let mut disk = MemoryDisk::default();
    disk.files.insert("users.acl".into(), b"user default on nopass ~* &* +@all\n".to_vec());
    let mut world = World::on(&["--aclfile", "users.acl"], disk, START);
    let client = world.connect();
    world.call(client, &["ACL", "SETUSER", "kept", "on"]);
    world.call(client, &["MULTI"]);
    world.call(client, &["ACL", "SAVE"]);
    world.call(client, &["ACL", "SETUSER", "unsaved", "on"]);
    world.call(client, &["ACL", "LOAD"]);
    world.call(client, &["ACL", "SAVE"]);
    assert_eq!(world.call(client, &["EXEC"]), Value::Array(vec![ok(); 4]));
    assert_eq!(world.call(client, &["ACL", "USERS"]), Value::Array(vec![bulk("default"), bulk("kept")]));
    let text = String::from_utf8_lossy(&world.disk.files["users.acl"]).into_owned();
    assert!(text.contains("user kept on") && !text.contains("unsaved"), "{text}");
}

/// `requirepass` is the default user's password if nothing else is configured for that user.
#[test]
fn a_file_of_users_without_the_default_one_leaves_no_door_open() {
    let mut disk = MemoryDisk::default();
    disk.files.insert("users.acl".into(), b"user app on >x ~* &* +@all\n".to_vec());
    let mut world = World::on(&["--aclfile", "users.acl", "--requirepass", "secret"], disk, START);
    let client = world.connect();
    assert!(error_of(world.call(client, &["PING"])).starts_with("NOAUTH"));
    assert_eq!(world.call(client, &["AUTH", "secret"]), ok());
}

/// `tls-auto-reload-interval`: a renewed certificate is used without a command.
#[test]
fn certificates_are_read_again_in_time() {
    let mut world = World::new(&["--tls-port", "6380", "--tls-auto-reload-interval", "60"]);
    world.node.certificates_loaded(Ok(()), world.now);
    world.settle();
    assert_eq!(world.certificates_read, 1);
    world.advance(Nanos::from_secs(59));
    assert_eq!(world.certificates_read, 1);
    world.advance(Nanos::from_secs(2));
    assert_eq!(world.certificates_read, 2);
}

#[test]
fn a_client_is_the_user_that_its_certificate_names() {
    let mut world = World::new(&["--tls-auth-clients-user", "CN", "--requirepass", "secret"]);
    let operator = world.connect();
    world.call(operator, &["AUTH", "secret"]);
    world.call(operator, &["ACL", "SETUSER", "app", "on", ">pw", "+@all", "~*"]);
    let (app, stranger) = (world.connect(), world.connect());
    world.node.client_certified(app, Some("app"), &[], world.now);
    world.node.client_certified(stranger, Some("nobody"), &[], world.now);
    assert_eq!(world.call(app, &["ACL", "WHOAMI"]), crate::common::bulk("app"));
    assert!(error_of(world.call(stranger, &["PING"])).starts_with("NOAUTH"));
}

/// The delays let a test observe a server that loads or saves few keys.
#[test]
fn saving_and_loading_take_as_long_as_is_wished() {
    let mut world = World::new(&["--save", "", "--appendonly", "yes"]);
    let client = world.connect();
    world.call(client, &["MSET", "a", "1", "b", "2"]);
    for (save, in_progress) in
        [("BGREWRITEAOF", "aof_rewrite_in_progress"), ("BGSAVE", "rdb_bgsave_in_progress")]
    {
        assert_eq!(world.call(client, &["CONFIG", "SET", "rdb-key-save-delay", "10000000"]), ok());
        world.call(client, &[save]);
        world.advance(Nanos::from_secs(19));
        assert_eq!(world.info(client, in_progress), "1");
        assert_eq!(world.call(client, &["CONFIG", "SET", "rdb-key-save-delay", "0"]), ok());
        assert_eq!(world.info(client, in_progress), "0");
    }

    let mut again = World::on(&["--save", "", "--key-load-delay", "10000000"], world.disk, START);
    let client = again.connect();
    assert!(error_of(again.call(client, &["GET", "a"])).starts_with("LOADING"));
    again.advance(Nanos::from_secs(21));
    assert_eq!(again.call(client, &["GET", "a"]), crate::common::bulk("1"));
}

#[test]
fn a_delayed_log_is_not_served_before_its_load_has_ended() {
    let mut world = World::new(&["--appendonly", "yes"]);
    world.advance(Nanos::from_secs(1));
    let client = world.connect();
    world.call(client, &["SET", "a", "1"]);
    world.advance(Nanos::from_secs(2));
    let mut again = World::on(&["--appendonly", "yes", "--key-load-delay", "10000000"], world.disk, START);
    again.advance(Nanos::from_secs(1));
    let client = again.connect();
    assert!(error_of(again.call(client, &["GET", "a"])).starts_with("LOADING"));
    again.advance(Nanos::from_secs(10));
    assert_eq!(again.call(client, &["GET", "a"]), crate::common::bulk("1"));
}
