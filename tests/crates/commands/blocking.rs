//! Blocking commands: which client is answered, in which order, and what is propagated.

use squall_commands::config::Config;
use squall_commands::config::choices::Protection;

use crate::client_group::ClientGroup;
use crate::world::World;

fn compare_clients(script: &str) {
    ClientGroup::compare_clients(5, script);
}

#[test]
#[ignore = "needs redis-server"]
fn clients_blocked_on_lists_are_served() {
    compare_clients(
        "0: BLPOP a b 0
         1: BLPOP a 0
         2: BRPOP b a 0
         4: RPUSH a 1
         4: RPUSH a 2 3
         0: BLPOP a b 0
         4: LPUSH b x y
         4: LRANGE b 0 -1
         0: BRPOP b 0
         0: BLPOP a 0
         1: BLMOVE a c LEFT RIGHT 0
         2: BRPOPLPUSH c d 0
         3: BLPOP d 0
         4: RPUSH a first second
         4: EXISTS a c d
         0: BLMPOP 0 2 a b LEFT COUNT 2
         4: RPUSH b 1 2 3
         4: LRANGE b 0 -1
         0: BLMPOP 0 1 b RIGHT
         0: BLPOP e 0
         4: SET e string
         4: DEL e
         4: ZADD e 1 x
         4: RENAME e f
         4: RPUSH g moved
         4: RENAME g e
         0: BLPOP e 0
         4: MULTI
         4: RPUSH e 1
         4: DEL e
         4: RPUSH e 2 3
         4: EXEC
         4: LRANGE e 0 -1
         0: SELECT 1
         0: BLPOP e 0
         4: LPUSH e 4
         4: COPY e e DB 1
         0: SELECT 0
         4: DEL e
         0: BLMOVE a s LEFT LEFT 0
         4: SET s string
         4: RPUSH a 1
         4: LRANGE a 0 -1
         0: BLPOP a s 0
         0: BLPOP s a 0
         0: BLPOP nothing 0.01x
         0: BLPOP nothing -1
         0: BLMOVE a b LEFT UP 0
         0: BLMPOP 0 0 a LEFT
         0: BLMPOP x 1 a LEFT
         0: BLMPOP 0 1 a LEFT COUNT 0",
    );
}

#[test]
#[ignore = "needs redis-server"]
fn clients_blocked_on_sorted_sets_are_served() {
    compare_clients(
        "0: BZPOPMIN z y 0
         1: BZPOPMAX z 0
         2: BZMPOP 0 2 y z MIN COUNT 2
         4: ZADD z 1 a 2 b 3 c 4 d
         4: ZRANGE z 0 -1
         0: HELLO 3
         0: BZPOPMIN z 0
         4: ZADD z 1.5 e
         0: BZPOPMAX z 0
         4: RPUSH z x
         4: DEL z
         4: ZADD other 7 seven
         4: ZUNIONSTORE z 1 other
         1: BZMPOP 0 1 z MAX
         4: MULTI
         4: ZADD z 1 a
         4: ZREM z a
         4: EXEC
         4: ZADD z 5 e
         1: BZPOPMIN other 0
         1: BZPOPMIN z x
         1: BZMPOP 0 1 z UP",
    );
}

#[test]
#[ignore = "needs redis-server"]
fn commands_in_transactions_do_not_block() {
    compare_clients(
        "0: MULTI
         0: BLPOP a 0
         0: BRPOP a 0
         0: BLMOVE a b LEFT LEFT 0
         0: BRPOPLPUSH a b 0
         0: BLMPOP 0 1 a LEFT
         0: BZPOPMIN a 0
         0: BZMPOP 0 1 a MIN
         0: XREAD BLOCK 0 STREAMS a $
         0: RPUSH a 1
         0: BLPOP a 0
         0: EXEC",
    );
}

#[test]
#[ignore = "needs redis-server"]
fn clients_blocked_on_streams_are_served() {
    compare_clients(
        "0: XADD s 1-1 a 1
         0: XREAD BLOCK 0 STREAMS s t $ 0
         1: XREAD BLOCK 0 COUNT 1 STREAMS s 1-1
         2: HELLO 3
         2: XREAD BLOCK 0 STREAMS t 5
         4: XADD s 2-1 b 2
         4: XADD t 4-1 c 3
         4: XADD t 6-1 d 4
         0: XREAD BLOCK 0 STREAMS s $
         4: MULTI
         4: XADD s 3-1 a 1
         4: XADD s 4-1 a 1
         4: EXEC
         4: XGROUP CREATE s g $
         0: XREADGROUP GROUP g c BLOCK 0 STREAMS s >
         1: XREADGROUP GROUP g d BLOCK 0 COUNT 1 STREAMS s >
         2: XREADGROUP GROUP g c NOACK BLOCK 0 STREAMS s >
         4: XADD s 5-1 a 1
         4: XADD s 6-1 a 1
         4: XADD s 7-1 a 1
         4: XPENDING s g
         0: XREADGROUP GROUP g c BLOCK 0 STREAMS s 0
         0: XREAD BLOCK 0 STREAMS s 7
         4: DEL s
         4: XADD s 8-1 a 1",
    );
}

/// When the group is deleted, a blocked client gets the error that its request would get now.
#[test]
fn deleting_a_group_unblocks_its_readers() {
    let mut world = World::start();
    let (reader, other) = (world.connect(), world.connect());
    let gone = "-NOGROUP No such key 's' or consumer group 'g' in XREADGROUP with GROUP option\r\n";
    let wrong = "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n";
    for (end, told) in [
        ("DEL s", gone),
        ("XGROUP DESTROY s g", gone),
        ("SET s x", wrong),
        ("FLUSHALL", gone),
        ("SWAPDB 0 1", gone),
        ("RENAME s t", gone),
        ("PEXPIREAT s 1", gone),
    ] {
        world.ask(other, "FLUSHALL");
        world.ask(other, "XGROUP CREATE s g $ MKSTREAM");
        assert_eq!(world.ask(reader, "XREADGROUP GROUP g c BLOCK 0 STREAMS s >"), "");
        world.ask(other, "XACK s g 1-1");
        assert_eq!(world.received(reader), "", "{end}");
        world.ask(other, end);
        assert_eq!(world.received(reader), told, "{end}");
    }
}

#[test]
fn blocked_clients_get_null_after_their_timeout() {
    let mut world = World::start();
    let (first, second, third) = (world.connect(), world.connect(), world.connect());
    world.ask(first, "BLPOP a 0.5");
    world.ask(second, "XREAD BLOCK 200 STREAMS s $");
    world.ask(third, "BZPOPMIN z 0");
    world.advance_ms(199);
    world.engine.time_out_blocked_clients();
    assert_eq!((world.received(first), world.received(second)), (String::new(), String::new()));
    world.advance_ms(1);
    world.engine.time_out_blocked_clients();
    assert_eq!((world.received(first), world.received(second)), (String::new(), "*-1\r\n".into()));
    world.advance_ms(10_000);
    world.engine.time_out_blocked_clients();
    assert_eq!((world.received(first), world.received(third)), ("*-1\r\n".into(), String::new()));
    assert_eq!(world.engine.data.blocked_clients.next_deadline(), None);
    world.ask(first, "ZADD z 1 a");
    assert!(world.received(third).starts_with("*3\r\n"));
}

/// A transaction has one time, and what follows it happens after its sleep.
#[test]
fn keys_that_expire_during_debug_sleep_unblock_nobody() {
    let mut world = World::with(Config { enable_debug_command: Protection::Yes, ..Config::default() });
    let (waiter, other) = (world.connect(), world.connect());
    world.ask(waiter, "BLPOP l 0");
    for line in ["MULTI", "RPUSH l x", "PEXPIRE l 10", "DEBUG SLEEP 0.05", "LLEN l"] {
        world.ask(other, line);
    }
    assert_eq!(world.ask(other, "EXEC"), "*4\r\n:1\r\n:1\r\n+OK\r\n:1\r\n");
    assert_eq!((world.received(waiter), world.ask(other, "EXISTS l")), (String::new(), ":0\r\n".into()));
}

#[test]
fn client_unblock_and_role_changes_unblock_clients() {
    let mut world = World::start();
    let (waiter, other) = (world.connect(), world.connect());
    let unblock =
        |world: &mut World, how: &str| world.ask(other, &format!("CLIENT UNBLOCK {} {how}", waiter.0));
    world.ask(waiter, "BLPOP a 0");
    assert!(world.ask(other, "CLIENT LIST").contains(" flags=b "));
    let info = world.ask(other, "INFO clients");
    assert!(info.contains("blocked_clients:1\r\n") && info.contains("total_blocking_keys:1\r\n"), "{info}");
    assert_eq!(unblock(&mut world, "TIMEOUT"), ":1\r\n");
    assert_eq!(world.received(waiter), "*-1\r\n");
    world.ask(waiter, "BLPOP a 0");
    assert_eq!(unblock(&mut world, "ERROR"), ":1\r\n");
    assert_eq!(world.received(waiter), "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n");
    world.ask(waiter, "BLPOP a 0");
    world.engine.disconnect_blocked_clients();
    assert!(world.received(waiter).starts_with("-UNBLOCKED force unblock from blocking operation"));
    assert!(world.session(waiter).close_after_reply, "the client has to find the new primary");
}

/// The command of an unblocked client is propagated after the change that unblocked it, and separately from
/// it.
#[test]
fn commands_of_unblocked_clients_are_propagated() {
    let mut world = World::with(Config::default());
    world.engine.data.propagation.feeds_replicas = true;
    let (first, second, other) = (world.connect(), world.connect(), world.connect());
    world.ask(first, "BLMOVE a b LEFT RIGHT 0");
    world.ask(second, "BLMPOP 0 1 b LEFT COUNT 5");
    world.ask(other, "RPUSH a 1 2");
    assert_eq!(world.propagated(), "SELECT 0\nRPUSH a 1 2\nLMOVE a b LEFT RIGHT\nLPOP b 1");
    world.ask(first, "BRPOP a x 0");
    assert_eq!(world.propagated(), "RPOP a");
    world.ask(first, "BZPOPMAX z 0");
    world.ask(second, "BZMPOP 0 1 z MIN COUNT 5");
    world.ask(other, "ZADD z 1 a 2 b 3 c");
    assert_eq!(world.propagated(), "ZADD z 1 a 2 b 3 c\nZPOPMAX z\nZPOPMIN z 2");
    world.ask(other, "XGROUP CREATE s g $ MKSTREAM");
    world.ask(first, "XREADGROUP GROUP g c BLOCK 0 STREAMS s >");
    world.ask(other, "XADD s 1-1 a 1");
    let propagated = world.propagated();
    let expected = "XGROUP CREATE s g $ MKSTREAM\nXGROUP CREATECONSUMER s g c\nXADD s 1-1 a 1\nMULTI\nXCLAIM s g c 0 1-1 TIME";
    assert!(propagated.starts_with(expected), "{propagated}");
    assert!(propagated.ends_with("XGROUP SETID s g 1-1 ENTRIESREAD 1\nEXEC"), "{propagated}");
}

#[test]
fn permissions_are_checked_again_when_a_client_is_unblocked() {
    for (rule, refusal) in [
        ("-blpop", "-NOPERM User waiter has no permissions to run the 'blpop' command\r\n"),
        ("resetkeys", "-NOPERM No permissions to access a key\r\n"),
    ] {
        let mut world = World::start();
        let (waiter, other) = (world.connect(), world.connect());
        world.ask(other, "ACL SETUSER waiter on nopass ~* +@all");
        world.ask(waiter, "AUTH waiter x");
        world.ask(waiter, "BLPOP list 0");
        world.ask(other, &format!("ACL SETUSER waiter {rule}"));
        assert_eq!(world.ask(other, "RPUSH list x"), ":1\r\n");
        assert_eq!(world.received(waiter), refusal);
        assert_eq!(world.ask(other, "LLEN list"), ":1\r\n", "the element stays for permitted clients");
        assert!(world.ask(waiter, "PING").starts_with("+PONG"), "the client is not blocked any more");
    }
}
