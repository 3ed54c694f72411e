//! Expiry of hash fields, which the installed redis-server does not support: the replies, and what is
//! propagated.

use squall_commands::ClientId;
use squall_commands::Role;
use squall_commands::session::Peer;

use crate::world::World;

/// A server with a hash of three fields.
fn start() -> (World, ClientId) {
    let mut world = World::start();
    world.engine.data.propagation.feeds_replicas = true;
    let client = world.connect();
    world.ask(client, "HSET h a 1 b 2 c 3");
    world.propagated();
    (world, client)
}

/// A replica that has executed the propagated commands.
pub fn replica_of(told: &str) -> World {
    let mut replica = World::start();
    let client = replica.connect();
    replica.session(client).peer = Peer::Primary;
    replica.engine.data.role = Role::Replica;
    for line in told.lines().filter(|line| !["MULTI", "EXEC"].contains(line)) {
        let words: Vec<String> = line.split(' ').map(|word| format!("\"{word}\"")).collect();
        replica.ask(client, &words.join(" "));
    }
    replica
}

#[test]
fn fields_expire_separately() {
    let (mut world, client) = start();
    assert_eq!(world.ask(client, "HEXPIRE h 10 FIELDS 3 a b nosuch"), "*3\r\n:1\r\n:1\r\n:-2\r\n");
    assert_eq!(world.ask(client, "OBJECT ENCODING h"), "$10\r\nlistpackex\r\n");
    assert!(world.ask(client, "INFO keyspace").contains("subexpiry=1\r\n"));
    assert_eq!(world.ask(client, "HTTL h FIELDS 4 a b c d"), "*4\r\n:10\r\n:10\r\n:-1\r\n:-2\r\n");
    assert_eq!(world.ask(client, "HPEXPIRETIME h FIELDS 1 a"), "*1\r\n:1893456010000\r\n");
    assert_eq!(world.ask(client, "HEXPIRETIME h FIELDS 1 a"), "*1\r\n:1893456010\r\n");
    assert_eq!(world.ask(client, "HPERSIST h FIELDS 3 b c d"), "*3\r\n:1\r\n:-1\r\n:-2\r\n");
    world.advance_ms(9_999);
    assert_eq!(world.ask(client, "HPTTL h FIELDS 2 a b"), "*2\r\n:1\r\n:-1\r\n");
    assert_eq!(world.ask(client, "HGET h a"), "$1\r\n1\r\n");
    world.advance_ms(1);
    assert_eq!(world.ask(client, "HGET h a"), "$-1\r\n");
    assert_eq!(world.ask(client, "HLEN h"), ":2\r\n");
    assert_eq!(
        world.propagated(),
        "HPEXPIREAT h 1893456010000 FIELDS 2 a b\nHPERSIST h FIELDS 3 b c d\nHDEL h a"
    );
}

#[test]
fn conditions_of_hexpire() {
    let (mut world, client) = start();
    let mut set = |condition: &str, seconds: u32| {
        world.ask(client, &format!("HEXPIRE h {seconds} {condition} FIELDS 1 a"))
    };
    assert_eq!(set("XX", 10), "*1\r\n:0\r\n");
    assert_eq!(set("GT", 10), "*1\r\n:0\r\n");
    assert_eq!(set("LT", 50), "*1\r\n:1\r\n");
    assert_eq!(set("NX", 10), "*1\r\n:0\r\n");
    assert_eq!(set("GT", 40), "*1\r\n:0\r\n");
    assert_eq!(set("gt", 60), "*1\r\n:1\r\n");
    assert_eq!(set("LT", 50), "*1\r\n:1\r\n");
    assert_eq!(set("XX", 70), "*1\r\n:1\r\n");
    assert_eq!(world.ask(client, "HTTL h FIELDS 1 a"), "*1\r\n:70\r\n");
}

#[test]
fn past_expiry_times_delete_fields() {
    let (mut world, client) = start();
    assert_eq!(world.ask(client, "HPEXPIREAT h 1 FIELDS 2 a x"), "*2\r\n:2\r\n:-2\r\n");
    assert_eq!(world.ask(client, "HGETEX h PXAT 1 FIELDS 2 b b"), "*2\r\n$1\r\n2\r\n$-1\r\n");
    assert_eq!(world.ask(client, "HSETEX h PXAT 1 FIELDS 1 c 4"), ":1\r\n");
    assert_eq!(world.ask(client, "EXISTS h"), ":0\r\n");
    assert_eq!(world.propagated(), "HDEL h a\nHDEL h b\nHDEL h c");
}

#[test]
fn a_command_removes_few_of_many_expired_fields_but_all_that_it_changes() {
    let (mut world, client) = start();
    let mut told = "HSET h a 1 b 2 c 3".to_owned();
    for n in 0..3_000 {
        world.ask(client, &format!("HSETEX h PX {} FIELDS 1 f{n} 7", 1_000 + n));
    }
    told += &format!("\n{}", world.propagated());
    world.advance_ms(10_000);
    assert_eq!(world.ask(client, "HLEN h"), ":3\r\n");
    assert_eq!(world.engine.data.stats.expired_fields, 256);
    assert_eq!(world.ask(client, "HGET h f2999"), "$-1\r\n");
    assert_eq!(world.ask(client, "HINCRBY h f2999 1"), ":1\r\n");
    assert_eq!(world.ask(client, "HSETNX h f2998 new"), ":1\r\n");
    assert_eq!(world.ask(client, "HDEL h f2997"), ":0\r\n");
    assert_eq!(world.ask(client, "HPERSIST h FIELDS 1 f2995"), "*1\r\n:-2\r\n");
    assert_eq!(world.ask(client, "HEXPIRE h 9 FIELDS 1 f2994"), "*1\r\n:-2\r\n");
    world.ask(client, "RPUSH names h");
    assert_eq!(world.ask(client, "SORT names ALPHA GET *->f2996 STORE found"), ":1\r\n");
    assert!(world.engine.data.stats.expired_fields < 2_900);

    told += &format!("\n{}", world.propagated());
    let mut replica = replica_of(&told);
    let reader = replica.connect();
    assert_eq!(replica.ask(reader, "HMGET h f2999 f2998"), "*2\r\n$1\r\n1\r\n$3\r\nnew\r\n");
    assert_eq!(replica.ask(reader, "LRANGE found 0 -1"), "*1\r\n$0\r\n\r\n");
}

#[test]
fn a_hash_of_any_size_is_gone_with_its_last_live_field() {
    for len in [2, 3_000] {
        for (before, request, reply, ttl) in [
            ("PING", "EXISTS h", ":0\r\n", ":-2\r\n"),
            ("PING", "HLEN h", ":0\r\n", ":-2\r\n"),
            ("PING", "HSET h new 1", ":1\r\n", ":-1\r\n"),
            ("PING", "RPUSH h new", ":1\r\n", ":-1\r\n"),
            ("HSET h live 1", "HDEL h live", ":1\r\n", ":-2\r\n"),
        ] {
            let mut world = World::start();
            world.engine.data.propagation.feeds_replicas = true;
            let client = world.connect();
            let pairs: String = (0..len).map(|n| format!(" f{n} v")).collect();
            world.ask(client, &format!("HSETEX h PX 5 FIELDS {len}{pairs}"));
            world.ask(client, "EXPIRE h 1000");
            world.ask(client, before);
            world.advance_ms(10);
            assert_eq!(world.ask(client, request), reply, "{request} after {len} fields");
            assert_eq!(world.ask(client, "TTL h"), ttl, "{request} after {len} fields");
            assert_eq!(world.engine.data.stats.expired_fields, len);
            let replica = replica_of(&world.propagated());
            assert_eq!(
                replica.engine.data.keyspace.digest(),
                world.engine.data.keyspace.digest(),
                "{request}"
            );
        }
    }
}

/// The events are those of Redis 8.10.
#[test]
fn a_condition_of_hsetex_reports_the_field_that_it_finds_expired() {
    for (options, others, expected) in [
        ("FXX EX 100", " b 1", &["hexpired"][..]),
        ("FXX PXAT 1", "", &["hexpired", "del"]),
        ("FNX EX 100", " b 1", &["hexpired", "hset", "hexpire"]),
        ("FNX PXAT 1", " b 1", &["hexpired", "hset", "hdel"]),
    ] {
        let mut world = World::start();
        let (client, listener) = (world.connect(), world.connect());
        world.ask(client, &format!("HSET h a 1{others}"));
        world.ask(client, "HPEXPIRE h 5 FIELDS 1 a");
        world.advance_ms(10);
        world.ask(client, "CONFIG SET notify-keyspace-events Kgh");
        world.ask(listener, "SUBSCRIBE __keyspace@0__:h");
        world.ask(client, &format!("HSETEX h {options} FIELDS 1 a 2"));
        let messages = world.received(listener);
        assert_eq!(messages.lines().skip(6).step_by(7).collect::<Vec<_>>(), expected, "{options}");
    }
}

#[test]
fn values_and_times_in_one() {
    let (mut world, client) = start();
    assert_eq!(world.ask(client, "HGETEX h EX 5 FIELDS 2 a x"), "*2\r\n$1\r\n1\r\n$-1\r\n");
    assert_eq!(world.ask(client, "HGETEX h PERSIST FIELDS 2 a b"), "*2\r\n$1\r\n1\r\n$1\r\n2\r\n");
    assert_eq!(world.ask(client, "HGETEX h FIELDS 1 a"), "*1\r\n$1\r\n1\r\n");
    assert_eq!(world.ask(client, "HSETEX h FNX FIELDS 2 a 7 z 8"), ":0\r\n");
    assert_eq!(world.ask(client, "HSETEX h FXX EX 9 FIELDS 2 a 7 b 8"), ":1\r\n");
    assert_eq!(world.ask(client, "HSETEX h KEEPTTL FIELDS 1 a 9"), ":1\r\n");
    assert_eq!(world.ask(client, "HTTL h FIELDS 2 a b"), "*2\r\n:9\r\n:9\r\n");
    assert_eq!(world.ask(client, "HSET h a 1"), ":0\r\n");
    assert_eq!(world.ask(client, "HTTL h FIELDS 2 a b"), "*2\r\n:-1\r\n:9\r\n");
    assert_eq!(world.ask(client, "HGETDEL h FIELDS 2 b x"), "*2\r\n$1\r\n8\r\n$-1\r\n");
    assert_eq!(
        world.propagated(),
        "HPEXPIREAT h 1893456005000 FIELDS 1 a\nHPERSIST h FIELDS 1 a\n\
         MULTI\nHSET h a 7 b 8\nHPEXPIREAT h 1893456009000 FIELDS 2 a b\nEXEC\n\
         MULTI\nHSET h a 9\nHPEXPIREAT h 1893456009000 FIELDS 1 a\nEXEC\nHSET h a 1\nHDEL h b"
    );
}

#[test]
fn rejected_arguments() {
    let (mut world, client) = start();
    for (request, refusal) in [
        ("HEXPIRE h -1 FIELDS 1 a", "invalid expire time, must be >= 0"),
        ("HEXPIRE h x FIELDS 1 a", "value is not an integer or out of range"),
        ("HEXPIRE h 9223372036854775807 FIELDS 1 a", "invalid expire time in 'hexpire' command"),
        ("HPEXPIREAT h 281474976710656 FIELDS 1 a", "invalid expire time in 'hpexpireat' command"),
        ("HEXPIRE h 1 FIELDS 0 a", "Parameter `numFields` should be greater than 0"),
        ("HEXPIRE h 1 FIELDS 2 a", "wrong number of arguments"),
        ("HEXPIRE h 1 WHAT 1 a", "unknown argument: WHAT"),
        (
            "HTTL h FIELDS 9223372036854775807 a",
            "The `numfields` parameter must match the number of arguments",
        ),
        ("HGETEX h EX -1 FIELDS 1 a", "invalid expire time, must be >= 0"),
        (
            "HGETEX h EX 1 PX 1 FIELDS 1 a",
            "Only one of EX, PX, EXAT, PXAT or PERSIST arguments can be specified",
        ),
        ("HSETEX h EX 1 FIELDS 1 a", "wrong number of arguments for 'hsetex' command"),
    ] {
        assert_eq!(world.ask(client, request), format!("-ERR {refusal}\r\n"), "{request}");
    }
    world.ask(client, "SET s 1");
    assert!(world.ask(client, "HTTL s FIELDS 1 a").starts_with("-WRONGTYPE"));
    assert!(world.ask(client, "HEXPIRE s 1 FIELDS 1 a").starts_with("-WRONGTYPE"));
    assert_eq!(world.ask(client, "HTTL nosuch FIELDS 2 a b"), "*2\r\n:-2\r\n:-2\r\n");
    assert_eq!(world.ask(client, "HGETDEL nosuch FIELDS 1 a"), "*1\r\n$-1\r\n");
}

/// A field that has expired but is not yet deleted on a replica must not influence any command.
#[test]
fn expired_fields_on_replicas_influence_no_command() {
    for request in [
        "HINCRBY h a 1",
        "HINCRBYFLOAT h a 0.5",
        "HSETNX h a 5",
        "HDEL h a",
        "HPERSIST h FIELDS 1 a",
        "HEXPIRE h 100 FIELDS 2 a b",
        "HGETDEL h FIELDS 2 a b",
        "HSETEX h FNX EX 50 FIELDS 1 a 7",
        "HSET h b 3",
        "HGETALL h",
        "HSCAN h 0",
        "HRANDFIELD h 5",
    ] {
        let mut world = World::start();
        world.engine.data.propagation.feeds_replicas = true;
        let client = world.connect();
        world.ask(client, "HSET h b 2");
        world.ask(client, "HSETEX h PX 1 FIELDS 1 a 5");
        world.advance_ms(20);
        world.ask(client, request);
        let replica = replica_of(&world.propagated());
        assert_eq!(replica.engine.data.keyspace.digest(), world.engine.data.keyspace.digest(), "{request}");
    }
}

#[test]
fn a_replica_with_expired_fields_chooses_among_all_others() {
    let mut world = World::start();
    let client = world.connect();
    world.ask(client, "HSET h b 1 c 1 d 1");
    world.ask(client, "HSETEX h PX 1 FIELDS 1 a 5");
    world.engine.data.role = Role::Replica;
    world.advance_ms(20);
    let mut chosen: Vec<String> = (0..50).map(|_| world.ask(client, "HRANDFIELD h 1")).collect();
    chosen.sort();
    chosen.dedup();
    assert_eq!(chosen, ["b", "c", "d"].map(|field| format!("*1\r\n$1\r\n{field}\r\n")));
}

#[test]
fn incrementing_a_field_keeps_its_expiry() {
    let (mut world, client) = start();
    world.ask(client, "HEXPIRE h 10 FIELDS 2 a b");
    world.ask(client, "HINCRBY h a 1");
    world.ask(client, "HINCRBYFLOAT h b 0.5");
    assert_eq!(world.ask(client, "HTTL h FIELDS 2 a b"), "*2\r\n:10\r\n:10\r\n");
    assert_eq!(
        world.propagated(),
        "HPEXPIREAT h 1893456010000 FIELDS 2 a b\nHINCRBY h a 1\nMULTI\nHSET h b 2.5\nHPEXPIREAT h 1893456010000 FIELDS 1 b\nEXEC"
    );
}

#[test]
fn replicas_hide_expired_fields_without_deleting_them() {
    let (mut world, client) = start();
    world.ask(client, "HPEXPIRE h 5 FIELDS 2 a b");
    world.engine.data.role = Role::Replica;
    world.advance_ms(5);
    assert_eq!(world.ask(client, "HGETALL h"), "*2\r\n$1\r\nc\r\n$1\r\n3\r\n");
    assert_eq!(world.ask(client, "HMGET h a c"), "*2\r\n$-1\r\n$1\r\n3\r\n");
    assert_eq!(world.ask(client, "HRANDFIELD h 9"), "*1\r\n$1\r\nc\r\n");
    assert_eq!(world.ask(client, "HTTL h FIELDS 2 a c"), "*2\r\n:-2\r\n:-1\r\n");
    assert_eq!(world.ask(client, "HLEN h"), ":1\r\n");
    world.engine.data.role = Role::Primary;
    world.propagated();
    assert!(world.engine.active_expire_step(1_000));
    assert_eq!(world.propagated(), "HDEL h a b");
    assert!(world.ask(client, "INFO stats").contains("expired_subkeys:2\r\n"));
    assert_eq!(world.ask(client, "HLEN h"), ":1\r\n");
}

#[test]
fn unread_fields_expire_in_slices() {
    let mut world = World::start();
    let client = world.connect();
    for key in 0..20 {
        let pairs: Vec<String> = (0..100).map(|field| format!("{field} v")).collect();
        world.ask(client, &format!("HSETEX h{key} PX {} FIELDS 100 {}", 10 + key, pairs.join(" ")));
    }
    world.advance_ms(9);
    assert!(world.engine.active_expire_step(50));
    assert_eq!(world.ask(client, "DBSIZE"), ":20\r\n");
    world.advance_ms(100);
    let mut slices = 1;
    while !world.engine.active_expire_step(50) {
        slices += 1;
    }
    assert!(slices >= 20, "{slices}");
    assert_eq!(world.ask(client, "DBSIZE"), ":0\r\n");
}

/// NOVALUES may also be the pattern after MATCH.
#[test]
fn hscan_supports_novalues() {
    let (mut world, client) = start();
    world.ask(client, "HSET named novalues 1 other 2");
    let scan = |world: &mut World, words: &str| world.ask(client, &format!("HSCAN named 0 {words}"));
    assert_eq!(scan(&mut world, "NOVALUES MATCH o*"), "*2\r\n$1\r\n0\r\n*1\r\n$5\r\nother\r\n");
    assert_eq!(scan(&mut world, "MATCH novalues"), "*2\r\n$1\r\n0\r\n*2\r\n$8\r\nnovalues\r\n$1\r\n1\r\n");
    assert_eq!(world.ask(client, "SSCAN absent 0 NOVALUES"), "*2\r\n$1\r\n0\r\n*0\r\n");
    world.ask(client, "SADD members m");
    let refused = "-ERR NOVALUES option can only be used in HSCAN\r\n";
    assert_eq!(world.ask(client, "SSCAN members 0 NOVALUES"), refused);
}
