//! Members of sets that expire: the replies, what is propagated, and what is stored.

use proptest::prelude::*;
use squall_commands::ClientId;
use squall_store::rdb;

use crate::hash_fields::replica_of;
use crate::world::World;

/// A server with a set whose member 1 expires after a second.
fn start() -> (World, ClientId) {
    let mut world = World::start();
    world.engine.data.propagation.feeds_replicas = true;
    let client = world.connect();
    world.ask(client, "SADD s 1 2");
    assert_eq!(world.ask(client, "SEXPIRE s 1 MEMBERS 2 1 3"), "*2\r\n:1\r\n:-2\r\n");
    (world, client)
}

/// Checks replies, whose line breaks are written as blanks.
pub fn check(world: &mut World, client: ClientId, exchanges: &[(&str, &str)]) {
    for (request, reply) in exchanges {
        assert_eq!(world.ask(client, request).replace("\r\n", " ").trim_end(), *reply, "{request}");
    }
}

#[test]
fn times_are_set_read_and_removed() {
    let (mut world, client) = start();
    check(
        &mut world,
        client,
        &[
            ("SADD s 1", ":0"),
            ("SPTTL s MEMBERS 3 1 2 3", "*3 :1000 :-1 :-2"),
            ("SPEXPIRE s 5000 GT MEMBERS 2 1 2", "*2 :1 :0"),
            ("SUNIONSTORE u s", ":2"),
            ("STTL u MEMBERS 1 1", "*1 :-1"),
            ("SMOVE s t 1", ":1"),
            ("SEXPIRETIME t MEMBERS 1 1", "*1 :1893456005"),
            ("SADDEX t MNX EX 9 MEMBERS 2 1 4", ":0"),
            ("SADDEX t KEEPTTL MEMBERS 2 1 4", ":1"),
            ("SPERSIST t MEMBERS 2 1 4", "*2 :1 :-1"),
            ("SADDEX t MEMBERS 1 1", ":0"),
            ("SADDEX t PXAT 1 MEMBERS 1 1", ":1"),
            ("SEXPIREAT t 1 MEMBERS 1 4", "*1 :2"),
            ("EXISTS t", ":0"),
            ("STTL s MEMBERS 2 1", "-ERR The `nummembers` parameter must match the number of arguments"),
            ("SADDEX s EX -1 MEMBERS 1 1", "-ERR invalid expire time, must be >= 0"),
        ],
    );
}

#[test]
fn no_command_shows_an_expired_member_on_a_primary_or_a_replica() {
    for exchange in [
        ("SCARD s", ":1"),
        ("SMEMBERS s", "*1 $1 2"),
        ("SMISMEMBER s 1 2", "*2 :0 :1"),
        ("SRANDMEMBER s 5", "*1 $1 2"),
        ("SSCAN s 0", "*2 $1 0 *1 $1 2"),
        ("SINTER s s", "*1 $1 2"),
        ("SUNIONCARD 1 s", ":1"),
        ("SORT_RO s", "*1 $1 2"),
        ("ZUNION 1 s", "*1 $1 2"),
        ("STTL s MEMBERS 1 1", "*1 :-2"),
    ] {
        let (mut primary, _) = start();
        let mut replica = replica_of(&primary.propagated());
        for world in [&mut primary, &mut replica] {
            world.advance_ms(1_000);
            let client = world.connect();
            check(world, client, &[exchange]);
        }
        assert_eq!(primary.propagated().trim(), "SREM s 1");
    }
}

#[test]
fn members_that_nobody_reads_are_removed() {
    let (mut world, client) = start();
    world.ask(client, "SREM s 2");
    world.advance_ms(1_000);
    assert!(world.engine.active_expire_step(100));
    assert_eq!(world.engine.data.keyspace.db(0).memory_bytes(), 0);
}

#[test]
fn dumps_keep_the_times_of_small_and_large_sets() {
    let (mut world, client) = start();
    for len in [0, 5_000] {
        for member in 0..len {
            world.ask(client, &format!("SADDEX s PX {} MEMBERS 1 m{member}", member + 1));
        }
        let keyspace = &world.engine.data.keyspace;
        let entry = keyspace.db(0).lookup(b"s").unwrap();
        assert_eq!(rdb::restore(&rdb::dump(entry), keyspace.limits()), Ok(entry.clone_value()));
    }
}

/// K and L stand for keys, M for a member.
const WRITES: &[&str] = &[
    "SADD K M",
    "SREM K M",
    "SPOP K",
    "SPOP K 2",
    "SMOVE K L M",
    "SADDEX K PX 5 MEMBERS 2 M x",
    "SADDEX K MEMBERS 1 M",
    "SPEXPIRE K 3 MEMBERS 1 M",
    "SPERSIST K MEMBERS 1 M",
    "SUNIONSTORE K K L",
    "ZUNIONSTORE z 1 K",
    "RENAME K L",
    "COPY K L REPLACE",
    "SORT K ALPHA STORE l",
];

proptest! {
    #[test]
    fn a_replica_ends_with_the_same_sets(
        steps in prop::collection::vec((prop::sample::select(WRITES), "[st]", "[st]", "[12a]", 0..3u64), 1..40),
    ) {
        let (mut world, client) = start();
        for (write, key, other, member, pause_ms) in steps {
            let fill = |word| match word { "K" => &key, "L" => &other, "M" => &member, _ => word };
            world.ask(client, &write.split(' ').map(fill).collect::<Vec<&str>>().join(" "));
            world.advance_ms(pause_ms);
        }
        let replica = replica_of(&world.propagated());
        prop_assert_eq!(replica.engine.data.keyspace.digest(), world.engine.data.keyspace.digest());
    }
}
