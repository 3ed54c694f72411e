//! BLESS: keys that are never evicted.

use crate::hash_fields::replica_of;
use crate::set_members::check;
use crate::world::World;

#[test]
fn a_blessing_belongs_to_the_key_on_replicas_too() {
    let mut world = World::start();
    world.engine.data.propagation.feeds_replicas = true;
    let client = world.connect();
    check(
        &mut world,
        client,
        &[
            ("BLESS SET a NO-EVICT", "-ERR no such key"),
            ("SET a 1", "+OK"),
            ("BLESS SET a other", "-ERR syntax error"),
            ("BLESS SET a NO-EVICT", ":1"),
            ("SET a longer-than-before EX 5", "+OK"),
            ("BLESS SET a NO-EVICT", ":0"),
            ("RENAME a b", "+OK"),
            ("COPY b c", ":1"),
            ("BLESS CLEAR c NO-EVICT", ":0"),
            ("SADD s x", ":1"),
            ("ZUNIONSTORE b 1 s AGGREGATE COUNT", ":1"),
            ("BLESS GET b", "*1 $8 NO-EVICT"),
            ("BLESS SCAN 0 NO-EVICT", "*2 $1 0 *1 $1 b"),
            ("BLESS SET c NO-EVICT", ":1"),
        ],
    );
    world.advance_ms(5_000);
    check(&mut world, client, &[("SET c new", "+OK"), ("BLESS GET c", "*0")]);
    let replica = replica_of(&world.propagated());
    assert_eq!(replica.engine.data.keyspace.digest(), world.engine.data.keyspace.digest());
}

#[test]
fn no_policy_evicts_a_blessed_key() {
    for policy in ["allkeys-lru", "allkeys-random", "volatile-ttl", "volatile-lfu"] {
        let mut world = World::start();
        let client = world.connect();
        for key in 0..500 {
            world.ask(client, &format!("SET {key} v"));
            if key % 50 != 0 {
                world.ask(client, &format!("BLESS SET {key} NO-EVICT"));
            }
            world.ask(client, &format!("EXPIRE {key} 100"));
        }
        world.ask(client, &format!("CONFIG SET maxmemory-policy {policy} maxmemory 1"));
        assert!(world.ask(client, "SET more v").starts_with("-OOM"));
        check(&mut world, client, &[("DBSIZE", ":490"), ("BLESS CLEAR 1 NO-EVICT", ":1")]);
        world.engine.evict_step(10);
        let database = world.engine.data.keyspace.db(0);
        let (first, cursor) = database.scan_blessed(0, 400);
        assert_eq!((database.len(), first.len(), database.scan_blessed(cursor, 400).0.len()), (489, 400, 89));
    }
}
