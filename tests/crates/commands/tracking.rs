//! Client-side caching: the same clients as in redis-server get the same messages.

use squall_commands::config::Config;
use squall_resp::Protocol;

use crate::client_group::ClientGroup;
use crate::world::World;

fn compare_clients(script: &str) {
    ClientGroup::compare_clients(4, script);
}

#[test]
#[ignore = "needs redis-server"]
fn readers_are_notified_once_per_read() {
    compare_clients(
        "0: HELLO 3
         0: CLIENT TRACKINGINFO
         0: CLIENT GETREDIR
         0: CLIENT TRACKING on
         0: CLIENT TRACKINGINFO
         0: CLIENT GETREDIR
         3: MSET a 1 b 2 c 3
         0: GET a
         0: MGET b absent
         3: SET a 2
         3: SET a 3
         3: SET c 3
         3: SET absent now
         3: DEL b
         0: GET a
         0: SET a own
         0: GET a
         0: MULTI
         0: INCR n
         0: GET n
         0: EXEC
         3: MULTI
         3: SET n 5
         3: SET a 5
         3: EXEC
         0: LRANGE list 0 -1
         3: RPUSH list x
         0: GET a
         3: FLUSHALL
         0: GET a
         0: CLIENT TRACKING off
         3: SET a 1
         0: CLIENT TRACKINGINFO
         0: CLIENT TRACKING on NOLOOP
         0: GET a
         0: SET a own
         3: SET a other
         0: GET a
         3: SET a other",
    );
}

#[test]
#[ignore = "needs redis-server"]
fn broadcasting_clients_are_notified_by_prefix() {
    compare_clients(
        "0: HELLO 3
         1: HELLO 3
         0: CLIENT TRACKING on BCAST PREFIX user: PREFIX object:
         1: CLIENT TRACKING on BCAST NOLOOP
         0: CLIENT TRACKINGINFO
         3: SET user:1 a
         3: SET other b
         3: MSET user:2 a object:2 b
         1: SET user:1 own
         3: DEL user:1
         0: CLIENT TRACKING on BCAST PREFIX us
         0: CLIENT TRACKING on BCAST PREFIX x PREFIX xy
         0: CLIENT TRACKING on BCAST PREFIX more
         0: CLIENT TRACKING on
         0: CLIENT TRACKING on PREFIX x
         0: CLIENT TRACKING on BCAST OPTIN
         3: SET more:1 x
         3: FLUSHDB
         0: CLIENT TRACKING off
         3: SET user:3 x",
    );
}

#[test]
#[ignore = "needs redis-server"]
fn opt_in_and_opt_out_select_tracked_reads() {
    compare_clients(
        "0: HELLO 3
         0: CLIENT CACHING yes
         0: CLIENT TRACKING on OPTIN
         0: CLIENT CACHING no
         0: CLIENT CACHING maybe
         0: GET a
         3: SET a 1
         0: CLIENT CACHING yes
         0: CLIENT TRACKINGINFO
         0: GET a
         0: GET b
         3: SET a 1
         3: SET b 1
         0: CLIENT CACHING yes
         0: MULTI
         0: GET a
         0: GET b
         0: EXEC
         0: GET c
         3: SET a 2
         3: SET b 2
         3: SET c 2
         0: CLIENT TRACKING on OPTOUT
         0: CLIENT TRACKING off
         0: CLIENT TRACKING on OPTOUT
         0: CLIENT CACHING yes
         0: CLIENT CACHING no
         0: GET a
         0: GET b
         3: SET a 3
         3: SET b 3
         0: CLIENT TRACKING on OPTIN OPTOUT
         0: CLIENT TRACKING maybe
         0: CLIENT TRACKING off PREFIX x
         0: CLIENT TRACKING off FOO
         0: CLIENT TRACKING on REDIRECT 99999
         0: CLIENT TRACKING on REDIRECT x",
    );
}

#[test]
fn invalidations_can_be_redirected() {
    let mut world = World::start();
    let (reader, listener, writer) = (world.connect(), world.connect(), world.connect());
    world.ask(listener, "SUBSCRIBE __redis__:invalidate");
    assert_eq!(world.ask(reader, &format!("CLIENT TRACKING on REDIRECT {}", listener.0)), "+OK\r\n");
    assert_eq!(world.ask(reader, "CLIENT GETREDIR"), format!(":{}\r\n", listener.0));
    world.ask(reader, "GET a");
    world.ask(writer, "SET a 1");
    let message = "*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n*1\r\n$1\r\na\r\n";
    assert_eq!((world.received(listener), world.received(reader)), (message.into(), String::new()));
    world.ask(writer, "FLUSHALL");
    assert!(world.received(listener).ends_with("__redis__:invalidate\r\n$-1\r\n"));
    let listed = world.ask(writer, "CLIENT LIST");
    assert!(listed.contains(" flags=t ") && listed.contains(&format!(" redir={} ", listener.0)), "{listed}");

    world.session(reader).protocol = Protocol::Resp3;
    world.ask(reader, "GET a");
    world.engine.forget_client(listener);
    world.engine.clients.remove(listener);
    world.ask(writer, "SET a 1");
    assert_eq!(world.received(reader), format!(">2\r\n$21\r\ntracking-redir-broken\r\n:{}\r\n", listener.0));
    assert!(world.ask(reader, "CLIENT TRACKINGINFO").contains("broken_redirect"));
}

#[test]
fn events_for_expiry_and_eviction() {
    let mut world = World::with(Config { tracking_table_max_keys: 2, ..Config::default() });
    let (reader, writer) = (world.connect(), world.connect());
    world.session(reader).protocol = Protocol::Resp3;
    world.ask(reader, "CLIENT TRACKING on NOLOOP");
    let invalid = |key: &str| format!(">2\r\n$10\r\ninvalidate\r\n*1\r\n${}\r\n{key}\r\n", key.len());
    world.ask(writer, "SET short x PX 5");
    world.ask(reader, "GET short");
    world.advance_ms(6);
    assert!(world.ask(reader, "GET short").ends_with(&invalid("short")), "no client causes an expiry");
    assert!(world.ask(reader, "MGET b c").ends_with(&invalid("b")));
    assert_eq!(world.ask(reader, "GET d"), format!("_\r\n{}", invalid("c")));
    let info = world.ask(writer, "INFO");
    for line in ["tracking_clients:1", "tracking_total_keys:2", "tracking_total_items:2"] {
        assert!(info.lines().any(|known| known == line), "{line}");
    }
}

#[test]
#[ignore = "needs redis-server"]
fn a_client_that_wakes_a_blocked_one_gets_its_invalidations() {
    compare_clients(
        "0: HELLO 3
         0: CLIENT TRACKING on BCAST
         3: BLPOP queue 0
         0: RPUSH queue job
         0: PING",
    );
}

#[test]
fn the_first_prefix_that_overlaps_is_named() {
    let mut world = World::start();
    let client = world.connect();
    let mut track = |prefixes: &str| {
        world.ask(client, &format!("CLIENT TRACKING ON BCAST PREFIX {}", prefixes.replace(' ', " PREFIX ")))
    };
    assert!(track("z bc ab a b").starts_with("-ERR Prefix 'bc' overlaps with another provided prefix 'b'"));
    assert!(track("z a z").starts_with("-ERR Prefix 'z' overlaps with another provided prefix 'z'"));
    assert_eq!(track("bd ab bc"), "+OK\r\n");
    assert!(track("c b").starts_with("-ERR Prefix 'b' overlaps with an existing prefix 'bc'"));
    assert!(track("abc").starts_with("-ERR Prefix 'abc' overlaps with an existing prefix 'ab'"));
    assert_eq!(track("c ac"), "+OK\r\n");
}

#[test]
fn a_broadcast_names_the_keys_that_the_user_could_read_when_they_changed() {
    let mut world = World::start();
    let (client, admin) = (world.connect(), world.connect());
    let invalid = |key: &str| format!(">2\r\n$10\r\ninvalidate\r\n*1\r\n$2\r\n{key}\r\n");
    world.ask(admin, "ACL SETUSER a on nopass +@all ~a* %W~b*");
    world.ask(admin, "ACL SETUSER b on nopass +@all (%R~b*)");
    world.ask(client, "HELLO 3 AUTH a any");
    world.ask(client, "CLIENT TRACKING on BCAST");
    world.ask(admin, "MSET a1 1 b1 1");
    assert_eq!(world.received(client), invalid("a1"));

    for line in ["MULTI", "SET a2 1", "AUTH b any"] {
        world.ask(client, line);
    }
    assert_eq!(world.ask(client, "EXEC"), format!("*2\r\n+OK\r\n+OK\r\n{}", invalid("a2")));
    world.ask(admin, "MSET a3 1 b3 1");
    assert_eq!(world.received(client), invalid("b3"));

    for line in ["MULTI", "SET b4 1", "ACL SETUSER b clearselectors", "SET b5 1", "EXEC"] {
        world.ask(admin, line);
    }
    assert_eq!(world.received(client), invalid("b4"));
}
