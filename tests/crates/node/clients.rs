//! Clients: refused connections, protocol errors, pauses, blocking, idle timeouts.

use proptest::prelude::*;
use squall_clock::Nanos;
use squall_node::{ClientId, Effect, ProcessInfo};
use squall_resp::Value;

use crate::common::{World, bulk, ok};

fn text_of(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// INFO keeps its sums over the clients that do not change, so each kind of change has to show in the next one.
#[test]
fn info_follows_each_change_of_an_idle_client() {
    let mut world = World::new(&[]);
    let (monitor, worker, other) = (world.connect(), world.connect(), world.connect());
    let counts = |world: &mut World| {
        ["blocked_clients", "active_clients", "io_thread_0"].map(|field| {
            let value = world.info(monitor, field);
            value.trim_start_matches("clients=").split(',').next().expect("a number").to_owned()
        })
    };
    assert_eq!(counts(&mut world), ["0", "3", "3"]);
    world.advance(Nanos::from_secs(1));
    assert_eq!(counts(&mut world), ["0", "1", "3"]);
    let memory = world.info(monitor, "mem_clients_normal");

    assert_eq!(world.try_call(worker, &["BLPOP", "jobs", "2"]), None);
    assert_eq!(counts(&mut world), ["1", "2", "3"]);
    world.advance(Nanos::from_secs(3));
    assert_eq!(counts(&mut world)[0], "0", "the timeout has ended the wait");

    assert_eq!(world.reply(worker), Some(Value::Null));
    assert_eq!(world.try_call(worker, &["BLPOP", "jobs", "0"]), None);
    assert_eq!(counts(&mut world)[0], "1");
    world.call(other, &["RPUSH", "jobs", "job"]);
    assert_eq!(counts(&mut world)[0], "0", "another client has ended the wait");
    assert_eq!(world.info(monitor, "mem_clients_normal"), memory);

    world.node.client_closed(other, world.now);
    world.advance(Nanos::from_secs(1));
    assert_eq!(counts(&mut world), ["0", "1", "2"]);
}

#[test]
fn strangers_are_denied_while_no_password_is_set() {
    let mut world = World::new(&[]);
    let stranger = world.connect_from("192.0.2.7:4711");
    assert!(text_of(&world.received(stranger)).starts_with("-DENIED "));
    assert_eq!(world.closed, [stranger]);

    let mut world = World::new(&["--requirepass", "secret"]);
    let stranger = world.connect_from("192.0.2.7:4711");
    assert!(text_of(&world.received(stranger)).is_empty());
    assert!(matches!(world.call(stranger, &["GET", "k"]), Value::Error(_)));
    assert_eq!(world.call(stranger, &["AUTH", "secret"]), ok());
    assert_eq!(world.call(stranger, &["GET", "k"]), Value::Null);
}

#[test]
fn one_client_too_many_is_told_and_closed() {
    let mut world = World::new(&["--maxclients", "2"]);
    let (first, _, third) = (world.connect(), world.connect(), world.connect());
    assert_eq!(text_of(&world.received(third)), "-ERR max number of clients reached\r\n");
    assert_eq!(world.closed, [third]);
    assert_eq!(world.call(first, &["PING"]), Value::Simple("PONG".into()));
}

#[test]
fn a_protocol_error_is_answered_and_ends_the_conversation() {
    let mut world = World::new(&[]);
    let client = world.connect();
    world.send(client, b"*1\r\n$4\r\nPING\r\n*1\r\n!nonsense\r\n*1\r\n$4\r\nPING\r\n");
    let received = text_of(&world.received(client));
    assert_eq!(received, "+PONG\r\n-ERR Protocol error: expected '$', got '!'\r\n");
    assert_eq!(world.closed, [client]);
}

/// The limits on a request follow the client's current state.
#[test]
fn limits_follow_authentication_within_a_batch() {
    let mut world = World::new(&["--requirepass", "secret"]);
    let client = world.connect();
    let long = format!("*2\r\n$4\r\nPING\r\n$20000\r\n{}\r\n", "x".repeat(20_000));
    world.send(client, format!("*2\r\n$4\r\nAUTH\r\n$6\r\nsecret\r\n{long}").as_bytes());
    assert_eq!(world.reply(client), Some(ok()));
    assert_eq!(world.reply(client), Some(bulk(&"x".repeat(20_000))));
    let stranger = world.connect();
    world.send(stranger, long.as_bytes());
    assert_eq!(text_of(&world.received(stranger)), "-ERR Protocol error: unauthenticated bulk length\r\n");
    assert_eq!(world.closed, [stranger]);
}

/// Somebody who has not logged in gets the replies that they read, and may not fill the memory with others.
#[test]
fn a_stranger_who_does_not_read_is_closed() {
    let mut world = World::new(&["--requirepass", "secret"]);
    let reader = world.connect();
    for _ in 0..100 {
        world.send(reader, &b"PING\r\n".repeat(40));
        assert_eq!(text_of(&world.received(reader)), "-NOAUTH Authentication required.\r\n".repeat(40));
    }
    assert_eq!(world.closed, []);
    let many = world.connect();
    world.send(many, &b"PING\r\n".repeat(1_000));
    assert!(world.closed.iter().all(|client| *client == many) && !world.closed.is_empty());
    assert!(world.received(many).len() < 17 * 1024);

    // The node is never asked for this client's output.
    let silent = world.connect();
    for _ in 0..2 {
        let mut requests = bytes::BytesMut::from(&b"PING\r\n".repeat(40)[..]);
        world.node.client_data(silent, &mut requests, world.now);
    }
    world.settle();
    assert!(world.closed.contains(&silent));
    assert_eq!(text_of(&world.received(silent)), "-NOAUTH Authentication required.\r\n".repeat(40));
}

/// A request that never ends is cut off.
#[test]
fn a_request_beyond_the_query_buffer_limit_ends_the_conversation() {
    let mut world = World::new(&["--client-query-buffer-limit", "1mb"]);
    let client = world.connect();
    world.send(client, b"*1000000\r\n");
    let arguments = b"$1\r\nx\r\n".repeat(20_000);
    for _ in 0..7 {
        assert_eq!(world.closed, []);
        world.send(client, &arguments);
    }
    world.send(client, &arguments);
    assert_eq!(world.closed, [client]);
}

#[test]
fn a_pause_holds_writes_back_and_ends() {
    let mut world = World::new(&[]);
    let (operator, client, publisher) = (world.connect(), world.connect(), world.connect());
    assert_eq!(world.call(operator, &["CLIENT", "PAUSE", "500", "WRITE"]), ok());
    assert_eq!(world.try_call(publisher, &["PUBLISH", "news", "today"]), None, "replicas get it, too");
    assert_eq!(world.call(client, &["GET", "k"]), Value::Null);
    assert_eq!(world.try_call(client, &["SET", "k", "v"]), None);
    world.advance(Nanos::from_millis(400));
    assert_eq!(world.reply(client), None);
    world.advance(Nanos::from_millis(200));
    assert_eq!(world.reply(client), Some(ok()));
    assert_eq!(world.call(client, &["GET", "k"]), bulk("v"));
}

#[test]
fn idle_clients_are_dropped_after_the_timeout() {
    let mut world = World::new(&["--timeout", "3"]);
    let (idle, busy) = (world.connect(), world.connect());
    for _ in 0..5 {
        world.advance(Nanos::from_secs(1));
        world.call(busy, &["PING"]);
    }
    assert_eq!(world.closed, [idle]);
}

#[test]
fn the_time_that_a_client_waits_for_the_server_is_not_idle_time() {
    for request in [&["SET", "k", "v"][..], &["BLPOP", "list", "2"]] {
        let mut world = World::new(&["--timeout", "3"]);
        let client = world.connect();
        world.call(client, &["CLIENT", "PAUSE", "5000", "WRITE"]);
        assert_eq!(world.try_call(client, request), None);
        world.advance(Nanos::from_millis(7_500));
        assert!(world.reply(client).is_some() && world.closed.is_empty(), "{request:?}");
        world.advance(Nanos::from_secs(3));
        assert_eq!(world.closed, [client]);
    }
    let mut world = World::new(&["--timeout", "3", "--appendonly", "yes", "--appendfsync", "always"]);
    let client = world.connect();
    world.hold_disk = true;
    assert_eq!(world.try_call(client, &["SET", "k", "v"]), None);
    world.advance(Nanos::from_secs(5));
    world.hold_disk = false;
    world.advance(Nanos::from_secs(1));
    assert_eq!(world.reply(client), Some(ok()));
    assert_eq!(world.closed, []);
}

#[test]
fn the_log_says_what_its_level_allows() {
    let protocol_error = |world: &mut World| {
        let client = world.connect();
        world.send(client, b"*1\r\n!nonsense\r\n");
        world.logs.iter().any(|line| line.contains("Protocol error"))
    };
    let mut world = World::new(&[]);
    assert!(!protocol_error(&mut world), "{:?}", world.logs);
    let operator = world.connect();
    assert_eq!(world.call(operator, &["CONFIG", "SET", "loglevel", "verbose"]), ok());
    assert!(protocol_error(&mut world), "{:?}", world.logs);
}

#[test]
fn nobody_is_served_before_the_certificates_are_read() {
    let settings: [&[&str]; 2] = [&["--tls-port", "6380"], &["--tls-replication", "yes"]];
    for setting in settings {
        let mut world = World::new(setting);
        assert_eq!(world.disk.log, ["Open"], "only the shared settings are looked for");
        world.node.certificates_loaded(Err("'a.crt': No such file".to_owned()), world.now);
        world.settle();
        assert_eq!(world.exit, Some(1), "{setting:?}");
        assert!(world.logs.iter().any(|line| line.contains("'a.crt': No such file")), "{:?}", world.logs);

        let mut world = World::new(setting);
        world.node.certificates_loaded(Ok(()), world.now);
        world.settle();
        let client = world.connect();
        assert_eq!(world.call(client, &["PING"]), Value::Simple("PONG".into()));
    }
}

/// What an I/O thread hands over is looked at before it is executed, whatever it is.
#[test]
fn looking_ahead_changes_nothing() {
    let mut world = World::new(&[]);
    let clients: Vec<ClientId> = (0..40).map(|_| world.connect()).collect();
    let text = "x".repeat(2_000);
    for (number, client) in clients.iter().enumerate() {
        world.call(*client, &["SELECT", if number % 3 == 0 { "1" } else { "0" }]);
        for key in 0..40 {
            world.call(*client, &["SET", &format!("{number}:{key}"), &text]);
        }
    }
    let requests = ["GET 1:1\r\n", "", "GET", "*2\r\n$3\r\nGET\r\n$-7\r\n", "GET 1:1\r\nGET 1:2\r\n"];
    let unknown = ClientId(1_000_000);
    let inputs = clients.iter().copied().chain([unknown]).zip(requests.iter().cycle());
    world.node.look_ahead(inputs.map(|(client, request)| (client, request.as_bytes())));
    for (number, client) in clients.iter().enumerate() {
        assert_eq!(world.call(*client, &["GET", &format!("{number}:7")]), bulk(&text));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    /// Whatever a client sends, in whatever pieces, the node goes on serving the other clients.
    #[test]
    fn random_bytes_harm_nobody(pieces in proptest::collection::vec(hostile_bytes(), 1..12)) {
        let mut world = World::new(&[]);
        let (client, other) = (world.connect(), world.connect());
        for piece in pieces {
            if world.closed.contains(&client) {
                break;
            }
            world.send(client, &piece);
            world.received(client);
        }
        prop_assert_eq!(world.call(other, &["ECHO", "still here"]), bulk("still here"));
    }

    /// `exchange` does what `client_data` and the calls for output do, also for clients that wait or leave.
    #[test]
    fn an_exchange_gives_the_same_output(
        pieces in proptest::collection::vec((0..3usize, piece_of_conversation()), 1..24),
        has_log in any::<bool>(),
    ) {
        let settings: &[&str] = if has_log { &["--appendonly", "yes"] } else { &[] };
        let [separate, exchanged] = [false, true].map(|exchanges| {
            let mut world = World::new(settings);
            world.exchanges = exchanges;
            let clients = [(); 3].map(|()| world.connect());
            for (client, bytes) in &pieces {
                if !world.closed.contains(&clients[*client]) {
                    world.send(clients[*client], bytes);
                }
            }
            let closed = clients.map(|client| world.closed.contains(&client));
            (clients.map(|client| text_of(&world.received(client))), closed)
        });
        prop_assert_eq!(separate, exchanged);
    }
}

/// Requests, whole and in two pieces, among them some that make a client wait, and long replies.
fn piece_of_conversation() -> impl Strategy<Value = Vec<u8>> {
    let line = prop_oneof![
        Just("INCR n"),
        Just("SETRANGE long 40000 end"),
        Just("GET long"),
        Just("BLPOP queue 0"),
        Just("RPUSH queue a b"),
        Just("SUBSCRIBE news"),
        Just("UNSUBSCRIBE"),
        Just("PUBLISH news today"),
        Just("MULTI"),
        Just("EXEC"),
        Just("HELLO 3"),
        Just("CLIENT REPLY SKIP"),
        Just("GET \"unbalanced"),
        Just("QUIT"),
        Just("IN"),
        Just("CR n"),
    ];
    proptest::collection::vec(line, 1..5).prop_map(|lines| {
        let mut bytes = lines.join("\r\n").into_bytes();
        // "IN" and "CR n" are the halves of a request.
        if !bytes.ends_with(b"IN") {
            bytes.extend_from_slice(b"\r\n");
        }
        bytes
    })
}

/// Bytes that look like requests more often than random bytes would.
fn hostile_bytes() -> impl Strategy<Value = Vec<u8>> {
    let word = prop_oneof![
        Just("SET".to_string()),
        Just("GET".to_string()),
        Just("k".to_string()),
        Just("MULTI".to_string()),
        Just("EXEC".to_string()),
        Just("PSYNC".to_string()),
        Just("REPLCONF".to_string()),
        Just("?".to_string()),
        Just("-1".to_string()),
        Just("CLIENT".to_string()),
        Just("DEBUG".to_string()),
        Just("WAIT".to_string()),
        Just("9999999999999999999".to_string()),
        "[a-z*$+\\-:\\r\\n]{0,12}",
    ];
    let request = proptest::collection::vec(word, 1..6).prop_map(|words| {
        let mut bytes = format!("*{}\r\n", words.len()).into_bytes();
        for word in words {
            bytes.extend_from_slice(format!("${}\r\n{word}\r\n", word.len()).as_bytes());
        }
        bytes
    });
    prop_oneof![
        4 => request,
        1 => proptest::collection::vec(any::<u8>(), 0..40),
        1 => "[*$+:\\-0-9\\r\\n ]{0,30}".prop_map(String::into_bytes),
    ]
}

/// Unread output of a subscriber counts as soon as another client's command produces it.
#[test]
fn a_listener_that_does_not_read_is_dropped() {
    let mut world = World::new(&["--client-output-buffer-limit", "pubsub 100kb 0 0"]);
    let (listener, speaker) = (world.connect(), world.connect());
    world.call(listener, &["SUBSCRIBE", "news"]);
    assert_eq!(world.call(speaker, &["PUBLISH", "news", &"x".repeat(90_000)]), Value::Integer(1));
    assert!(world.reply(listener).is_some());
    assert_eq!(world.closed, []);
    assert_eq!(world.call(speaker, &["PUBLISH", "news", &"x".repeat(110_000)]), Value::Integer(1));
    assert_eq!(world.closed.first(), Some(&listener));
    assert_eq!(world.call(speaker, &["PUBLISH", "news", "x"]), Value::Integer(0));
}

/// A file of users: no client is served before it is read, and it is read and written as a whole.
#[test]
fn users_live_in_a_file() {
    let mut disk = crate::common::MemoryDisk::default();
    disk.files.insert("users.acl".into(), b"user default off\nuser boss on nopass ~* &* +@all\n".to_vec());
    let mut world = World::on(&["--aclfile", "users.acl"], disk, crate::common::START);
    let (boss, other) = (world.connect(), world.connect());
    assert_eq!(world.call(boss, &["AUTH", "boss", "x"]), ok());
    assert!(matches!(world.call(other, &["GET", "k"]), Value::Error(line) if line.starts_with("NOAUTH")));
    assert_eq!(world.call(boss, &["ACL", "SETUSER", "guest", "on", "nopass", "+ping"]), ok());
    assert_eq!(world.try_call(boss, &["ACL", "SAVE"]).or_else(|| world.reply(boss)), Some(ok()));
    let saved = String::from_utf8(world.disk.files["users.acl"].clone()).expect("text");
    assert!(saved.contains("user guest on nopass sanitize-payload resetchannels -@all +ping\n"), "{saved}");
    assert_eq!(world.call(other, &["AUTH", "guest", "x"]), ok());
    world.disk.files.insert("users.acl".into(), b"user default off\nuser boss on +nosuch\n".to_vec());
    let refused = world.try_call(boss, &["ACL", "LOAD"]).or_else(|| world.reply(boss));
    assert!(matches!(&refused, Some(Value::Error(line)) if line.contains("users.acl:2: ")), "{refused:?}");
    assert_eq!(world.call(other, &["PING"]), Value::Simple("PONG".into()), "all of it, or nothing");
    let subscriber = world.connect();
    assert_eq!(world.call(subscriber, &["AUTH", "boss", "x"]), ok());
    world.call(subscriber, &["SUBSCRIBE", "news"]);
    world.disk.files.insert("users.acl".into(), b"user boss on nopass ~* +@all\n".to_vec());
    assert_eq!(world.try_call(boss, &["ACL", "LOAD"]).or_else(|| world.reply(boss)), Some(ok()));
    assert_eq!(
        world.closed,
        [other, subscriber],
        "one has no user any more, the other may not hear its channel"
    );
    let mut disk = crate::common::MemoryDisk::default();
    disk.files.insert("users.acl".into(), b"who am I\n".to_vec());
    assert_eq!(World::on(&["--aclfile", "users.acl"], disk, crate::common::START).exit, Some(1));
}

/// The lines that are saved are those of Redis 8.10.
#[test]
fn a_file_of_users_has_comments_and_any_bytes() {
    let text = b"# The shop\n \t#user off\r\nuser \xe9 on >\xe9\t1 ~\xac* &\xff +select|\xe9 (~\xfe +get)\n";
    let mut disk = crate::common::MemoryDisk::default();
    disk.files.insert("users.acl".into(), text.to_vec());
    let mut world = World::on(&["--aclfile", "users.acl"], disk, crate::common::START);
    let client = world.connect();
    let hash = "b42edf9e511835cc6f91444a821806c93db00921425ffea8e04704e33bcea9f0";
    let rules = b" ~\xac* resetchannels &\xff -@all +select|\xe9 (~\xfe resetchannels -@all +get)\n";
    let line = [&b"user \xe9 on sanitize-payload #"[..], hash.as_bytes(), rules].concat();
    for command in ["SAVE", "LOAD", "SAVE"] {
        assert_eq!(world.try_call(client, &["ACL", command]).or_else(|| world.reply(client)), Some(ok()));
        let saved = &world.disk.files["users.acl"];
        assert!(saved.ends_with(&line), "{}", saved.escape_ascii());
    }
    let two_lines = world.call(client, &["ACL", "SETUSER", "app", "+select|0\nuser"]);
    let nameless = world.call(client, &["ACL", "SETUSER", "", "on"]);
    assert!(matches!((two_lines, nameless), (Value::Error(_), Value::Error(_))), "they could not be saved");
}

#[test]
fn parentheses_in_a_selector_survive_the_file() {
    let mut disk = crate::common::MemoryDisk::default();
    disk.files.insert("users.acl".into(), b"user shop ~a) (+get ~b) ~c)\n".to_vec());
    let mut world = World::on(&["--aclfile", "users.acl"], disk, crate::common::START);
    let client = world.connect();
    let selectors = ["(+get ~report:*(draft) &a) +select|1) +set)", "(+get ~(b))"];
    assert_eq!(world.call(client, &[&["ACL", "SETUSER", "app"], &selectors[..]].concat()), ok());
    let before = world.call(client, &["ACL", "LIST"]);
    for command in ["SAVE", "LOAD"] {
        assert_eq!(world.try_call(client, &["ACL", command]).or_else(|| world.reply(client)), Some(ok()));
    }
    assert_eq!(world.call(client, &["ACL", "LIST"]), before);
}

#[test]
fn a_client_that_acl_load_dismisses_gets_its_reply_first() {
    let mut disk = crate::common::MemoryDisk::default();
    disk.files.insert("users.acl".into(), b"user default on nopass ~* &* +@all\n".to_vec());
    let mut world = World::on(&["--aclfile", "users.acl"], disk, crate::common::START);
    world.exchanges = true;
    let client = world.connect();
    world.call(client, &["HELLO", "3"]);
    world.call(client, &["SUBSCRIBE", "news"]);
    world.disk.files.insert("users.acl".into(), b"user default on nopass ~* resetchannels +@all\n".to_vec());
    world.hold_disk = true;
    assert_eq!(world.try_call(client, &["ACL", "LOAD"]), None);
    world.hold_disk = false;
    world.settle();
    assert_eq!(world.reply(client), Some(ok()));
    assert_eq!(world.closed, [client]);
}

/// CONFIG REWRITE, ACL SAVE and ACL LOAD wait for the disk; the replies of a transaction keep the order of its
/// commands.
#[test]
fn replies_of_a_transaction_wait_for_the_disk_in_their_order() {
    let mut disk = crate::common::MemoryDisk::default();
    disk.files.insert("users.acl".into(), b"user default on nopass ~* &* +@all\n".to_vec());
    let mut world = World::on(&["--aclfile", "users.acl"], disk, crate::common::START);
    let client = world.connect();
    world.call(client, &["SET", "k", "v"]);
    world.call(client, &["MULTI"]);
    for words in [&["GET", "k"][..], &["ACL", "SAVE"], &["APPEND", "k", "w"], &["GET", "k"]] {
        world.call(client, words);
    }
    let replies = world.try_call(client, &["EXEC"]).or_else(|| world.reply(client));
    let expected = vec![bulk("v"), ok(), Value::Integer(2), bulk("vw")];
    assert_eq!(replies, Some(Value::Array(expected)));
    assert_eq!(world.call(client, &["GET", "k"]), bulk("vw"), "the client goes on");
}

/// ACL LOAD needs fewer disk operations than CONFIG REWRITE, so it is done first.
#[test]
fn each_command_of_a_transaction_gets_its_own_reply_from_the_disk() {
    let mut disk = crate::common::MemoryDisk::default();
    disk.files.insert("users.acl".into(), b"user default on nopass ~* &* +@all\n".to_vec());
    disk.files.insert("node.conf".into(), b"aclfile users.acl\n".to_vec());
    let mut world = World::on(&["node.conf"], disk, crate::common::START);
    let client = world.connect();
    world.disk.files.insert("users.acl".into(), b"who am I\n".to_vec());
    world.call(client, &["MULTI"]);
    for words in [&["CONFIG", "REWRITE"][..], &["ACL", "LOAD"], &["PING"]] {
        world.call(client, words);
    }
    let replies = world.try_call(client, &["EXEC"]).or_else(|| world.reply(client));
    let Some(Value::Array(replies)) = replies else { panic!("{replies:?}") };
    assert!(
        matches!(&replies[..], [rewritten, Value::Error(_), Value::Simple(_)] if *rewritten == ok()),
        "{replies:?}"
    );
}

/// This must not need the end of a large request or the next round of periodic work.
#[test]
fn who_holds_the_most_memory_goes_as_soon_as_it_is_too_much() {
    let mut world = World::new(&["--maxmemory-clients", "1mb"]);
    let (modest, spared, greedy) = (world.connect(), world.connect(), world.connect());
    assert_eq!(world.call(spared, &["CLIENT", "NO-EVICT", "ON"]), ok());
    let half_said = |bytes: usize| {
        let mut text = b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$900000\r\n".to_vec();
        text.resize(text.len() + bytes, b'x');
        text
    };
    world.send(modest, &half_said(200_000));
    world.send(spared, &half_said(899_000));
    assert!(world.closed.is_empty(), "those who are spared do not count");
    world.send(greedy, &half_said(899_000));
    assert_eq!(world.closed, [greedy]);
    let long = world.connect();
    world.send(long, format!("*2\r\n$4\r\nECHO\r\n$1100000\r\n{}\r\n", "x".repeat(1_100_000)).as_bytes());
    assert_eq!(world.closed, [greedy, long], "a single request was too long");
    let watcher = world.connect();
    let Value::Bulk(info) = world.call(watcher, &["INFO", "stats"]) else { panic!("a text") };
    assert!(text_of(&info).contains("evicted_clients:2\r\n"));
}

#[test]
fn changes_of_certificates_wait_until_they_are_read() {
    let mut world = World::new(&[]);
    let client = world.connect();
    // Without TLS no certificate has to be read.
    assert_eq!(world.call(client, &["CONFIG", "SET", "tls-cert-file", "a.crt"]), ok());
    assert_eq!(world.try_call(client, &["CONFIG", "SET", "tls-port", "6380", "maxclients", "77"]), None);
    let other = world.connect();
    let Value::Error(busy) = world.call(other, &["CONFIG", "SET", "tls-port", "6381"]) else {
        panic!("refused")
    };
    assert!(text_of(busy.as_bytes()).contains("try again"));
    world.node.certificates_loaded(Err("'a.crt': No such file".to_owned()), world.now);
    world.settle();
    let Some(Value::Error(error)) = world.reply(client) else { panic!("an error") };
    let expected = "ERR CONFIG SET failed (possibly related to argument 'tls-port') - 'a.crt': No such file";
    assert_eq!(text_of(error.as_bytes()), expected);
    assert_eq!((world.node.config().tls_port, world.node.config().maxclients), (0, 10000));

    assert_eq!(world.try_call(client, &["CONFIG", "SET", "tls-port", "6380", "maxclients", "77"]), None);
    world.node.certificates_loaded(Ok(()), world.now);
    world.settle();
    assert_eq!(world.reply(client), Some(ok()));
    assert_eq!((world.node.config().tls_port, world.node.config().maxclients), (6380, 77));
}

#[test]
fn a_change_of_certificates_waits_for_a_renewal() {
    let mut world = World::new(&["--tls-auto-reload-interval", "1"]);
    let client = world.connect();
    let finish_load = |world: &mut World| {
        world.node.certificates_loaded(Ok(()), world.now);
        world.settle();
    };
    assert_eq!(world.try_call(client, &["CONFIG", "SET", "tls-port", "6380"]), None);
    finish_load(&mut world);
    assert_eq!(world.reply(client), Some(ok()));

    world.advance(Nanos::from_secs(2));
    assert_eq!(world.try_call(client, &["CONFIG", "SET", "tls-cert-file", "b.crt"]), None);
    finish_load(&mut world);
    assert_eq!(world.reply(client), None, "that was the renewal");
    finish_load(&mut world);
    assert_eq!(world.reply(client), Some(ok()));
    assert_eq!(world.node.config().tls_cert_file, "b.crt");
}

#[test]
fn watched_keys_subscriptions_and_prefixes_count_as_memory_of_their_client() {
    for command in [&["WATCH"][..], &["PSUBSCRIBE"], &["CLIENT", "TRACKING", "ON", "BCAST", "PREFIX"]] {
        let mut world = World::new(&["--maxmemory-clients", "200kb"]);
        let client = world.connect();
        let accepted = (0..100).take_while(|number| {
            world.try_call(client, &[command, &[&format!("{number:4000}")]].concat());
            world.closed.is_empty()
        });
        assert!((40..52).contains(&accepted.count()), "{command:?}");
    }
}

/// `Config::from_command_line` does not know the commands.
#[test]
fn a_node_with_an_invalid_user_line_exits_before_it_listens() {
    let world = World::new(&["--user", "ann", "on", "+nosuch"]);
    assert_eq!((world.exit, &world.ports[..]), (Some(1), &[][..]));
    assert!(world.logs.iter().any(|line| line.contains("ACL errors")), "{:?}", world.logs);
}

#[test]
fn a_waiting_request_goes_on_while_others_wait_for_something_else() {
    let mut world = World::new(&[]);
    let [admin, mover, paused, waiting] = [(); 4].map(|()| world.connect());
    world.call(admin, &["SET", "moving", "v"]);
    assert_eq!(world.try_call(mover, &["MIGRATE", "silent", "6379", "moving", "0", "60000"]), None);
    assert_eq!(world.try_call(waiting, &["SET", "moving", "w"]), None);
    world.call(admin, &["CLIENT", "PAUSE", "60000", "WRITE"]);
    assert_eq!(world.try_call(paused, &["SET", "other", "v"]), None);
    world.call(admin, &["CLIENT", "UNPAUSE"]);
    assert_eq!([world.reply(paused), world.reply(waiting)], [Some(ok()), None]);
}

#[test]
fn a_woken_client_adds_no_data_above_maxmemory() {
    let mut world = World::new(&[]);
    let (mover, other) = (world.connect(), world.connect());
    world.call(other, &["RPUSH", "source", "job"]);
    assert_eq!(world.try_call(mover, &["BLMOVE", "queue", "taken", "LEFT", "LEFT", "0"]), None);
    world.call(other, &["CONFIG", "SET", "maxmemory", "1"]);
    world.call(other, &["RENAME", "source", "queue"]);
    assert!(world.received(mover).starts_with(b"-OOM "));
    assert_eq!(world.call(other, &["LLEN", "queue"]), Value::Integer(1));
}

#[test]
fn a_pause_has_one_mode() {
    let mut world = World::new(&[]);
    let client = world.connect();
    assert!(matches!(world.call(client, &["CLIENT", "PAUSE", "1000", "WRITE", "ALL"]), Value::Error(_)));
    assert_eq!(world.call(client, &["SET", "k", "v"]), ok());
}

#[test]
fn a_killed_worker_leaves_the_job_to_the_next_one() {
    let mut world = World::new(&[]);
    let [killed, next, producer] = [(); 3].map(|()| world.connect());
    for worker in [killed, next] {
        assert_eq!(world.try_call(worker, &["BLPOP", "jobs", "0"]), None);
    }
    world.send(producer, format!("CLIENT KILL ID {}\r\nRPUSH jobs job\r\n", killed.0).as_bytes());
    assert_eq!(world.reply(next), Some(Value::Array(vec![bulk("jobs"), bulk("job")])));
}

#[test]
fn broadcasting_clients_get_one_message_for_a_batch() {
    let mut world = World::new(&[]);
    let [all, users, deaf] = [(); 3].map(|()| world.connect());
    for (client, options) in [(all, &[][..]), (users, &["PREFIX", "u"]), (deaf, &["NOLOOP"])] {
        world.call(client, &["HELLO", "3"]);
        assert_eq!(world.call(client, &[&["CLIENT", "TRACKING", "ON", "BCAST"], options].concat()), ok());
    }
    let writer = world.connect();
    world.send(writer, b"SET a 1\r\nSET u 1\r\nSET a 2\r\n");
    world.send(deaf, b"SET b 1\r\n");
    let mut received =
        |client| text_of(&world.received(client)).replace("\r\n", " ").replace(">2 $10 invalidate ", "");
    assert_eq!(received(all), "*2 $1 a $1 u *1 $1 b ");
    assert_eq!(received(users), "*1 $1 u ");
    assert_eq!(received(deaf), "*2 $1 a $1 u +OK ");
}

#[test]
fn the_health_names_a_breach_of_the_sizing_rule() {
    let mut world = World::new(&["--maxmemory", "100mb"]);
    let client = world.connect();
    for (resident_mb, health) in [(330, "ok"), (345, "limited")] {
        world
            .node
            .set_environment(ProcessInfo { resident_bytes: resident_mb << 20, ..ProcessInfo::default() });
        assert_eq!(world.info(client, "squall_health"), health);
    }
    assert!(world.info(client, "squall_health_cause").contains("sizing rule"));
}

/// With TLS, a refused connection stays until its handshake is over, which a silent peer never begins.
#[test]
fn refused_connections_that_stay_open_take_only_a_few_files() {
    let mut world = World::new(&["--maxclients", "10"]);
    world.node.set_environment(ProcessInfo { clients_max: 10, ..ProcessInfo::default() });
    let mut open = 0;
    for _ in 0..100 {
        world.node.client_opened("127.0.0.1:50000".to_owned(), "127.0.0.1:6379".to_owned(), world.now);
        open += 1;
        while let Some(effect) = world.node.poll_effect() {
            if let Effect::CloseClient(id) = effect {
                world.node.client_closed(id, world.now);
                open -= 1;
            }
        }
    }
    assert_eq!(open, 18);
}
