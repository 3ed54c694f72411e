//! `maxmemory`: which keys each policy evicts, what is propagated, and when no key may be evicted.

use squall_commands::session::Peer;
use squall_commands::{ClientId, Dispatched};
use squall_resp::OwnedArgs;

use crate::world::World;

/// A server with `count` keys of one kilobyte, half of them volatile, and a limit that they reach.
fn full(policy: &str, count: usize) -> (World, ClientId) {
    let mut world = World::start();
    world.engine.data.propagation.feeds_replicas = true;
    let client = world.connect();
    world.ask(client, &format!("CONFIG SET maxmemory-policy {policy} maxmemory-samples 10"));
    for number in 0..count {
        let ttl = if number % 2 == 0 { format!("PX {}", 1_000_000 + number * 1_000) } else { String::new() };
        world.ask(client, &format!("SET key:{number} {} {ttl}", "x".repeat(1_000)));
        world.advance_ms(1_000);
    }
    let bytes = world.engine.data.keyspace.memory_bytes();
    world.ask(client, &format!("CONFIG SET maxmemory {bytes}"));
    world.propagated();
    (world, client)
}

fn is_there(world: &mut World, client: ClientId, number: usize) -> bool {
    world.ask(client, &format!("EXISTS key:{number}")) == ":1\r\n"
}

/// Adds `count` keys. Returns how many of the old keys are left, volatile ones separately.
fn churn(world: &mut World, client: ClientId, old: usize, count: usize) -> (usize, usize) {
    for number in 0..count {
        let reply = world.ask(client, &format!("SET fresh:{number} {}", "y".repeat(1_000)));
        assert_eq!(reply, "+OK\r\n");
        let limit = world.engine.config.maxmemory_bytes as usize;
        assert!(
            world.engine.data.keyspace.memory_bytes() <= limit + 4_096,
            "the dataset stays below the limit"
        );
    }
    let left = |world: &mut World, parity| {
        (0..old)
            .filter(|number| number % 2 == parity)
            .filter(|&number| is_there(world, client, number))
            .count()
    };
    (left(world, 0), left(world, 1))
}

#[test]
fn lru_evicts_the_least_recently_used_keys() {
    let (mut world, client) = full("allkeys-lru", 200);
    (0..50).for_each(|number| drop(world.ask(client, &format!("GET key:{number}"))));
    churn(&mut world, client, 200, 60);
    let touched = (0..50).filter(|&number| is_there(&mut world, client, number)).count();
    let oldest = (50..110).filter(|&number| is_there(&mut world, client, number)).count();
    assert!(touched >= 45 && oldest <= 25, "{touched} of 50 used keys, {oldest} of the 60 oldest");
}

#[test]
fn lrm_evicts_the_least_recently_changed_keys() {
    let (mut world, client) = full("allkeys-lrm", 200);
    (0..50).for_each(|number| drop(world.ask(client, &format!("APPEND key:{number} x"))));
    world.advance_ms(5000);
    (50..110).for_each(|number| drop(world.ask(client, &format!("GET key:{number}"))));
    churn(&mut world, client, 200, 60);
    let changed = (0..50).filter(|&number| is_there(&mut world, client, number)).count();
    let read = (50..110).filter(|&number| is_there(&mut world, client, number)).count();
    assert!(changed >= 45 && read <= 25, "{changed} of 50 changed keys, {read} of 60 that were only read");
}

#[test]
fn lfu_evicts_the_least_frequently_used_keys() {
    let (mut world, client) = full("allkeys-lfu", 200);
    for _ in 0..30 {
        (0..50).for_each(|number| drop(world.ask(client, &format!("GET key:{number}"))));
    }
    churn(&mut world, client, 200, 60);
    let used = (0..50).filter(|&number| is_there(&mut world, client, number)).count();
    assert!(used >= 48, "{used} of 50 frequently used keys");
}

#[test]
fn volatile_policies_only_evict_volatile_keys() {
    for policy in ["volatile-lru", "volatile-lfu", "volatile-lrm", "volatile-random", "volatile-ttl"] {
        let (mut world, client) = full(policy, 200);
        let (volatile, lasting) = churn(&mut world, client, 200, 60);
        assert_eq!(lasting, 100, "{policy}");
        assert!(volatile < 60, "{policy}: {volatile}");
    }
}

#[test]
fn the_shortest_time_to_live_goes_first() {
    let (mut world, client) = full("volatile-ttl", 200);
    churn(&mut world, client, 200, 40);
    let soon = (0..80).step_by(2).filter(|&number| is_there(&mut world, client, number)).count();
    let late = (100..200).step_by(2).filter(|&number| is_there(&mut world, client, number)).count();
    assert!(soon <= 20 && late >= 45, "{soon} of 40 soon, {late} of 50 late");
}

#[test]
fn writes_are_rejected_if_no_key_may_be_evicted() {
    for (policy, lasting) in [("noeviction", true), ("volatile-lru", false)] {
        let mut world = World::start();
        let client = world.connect();
        world.ask(client, &format!("CONFIG SET maxmemory-policy {policy}"));
        world.ask(client, "SET k v");
        world.ask(client, "CONFIG SET maxmemory 1");
        let oom = "-OOM command not allowed when used memory > 'maxmemory'.\r\n";
        assert_eq!(world.ask(client, "SET other v"), oom, "{policy} {lasting}");
        assert_eq!(world.ask(client, "GET k"), "$1\r\nv\r\n");
        assert_eq!(world.ask(client, "DEL k"), ":1\r\n");
    }
}

/// Each eviction is propagated as a deletion before the write that caused it, and separately from it.
#[test]
fn evictions_are_propagated() {
    let (mut world, client) = full("allkeys-random", 20);
    world.ask(client, &format!("SET large {}", "z".repeat(3_000)));
    let stream = world.propagated();
    world.ask(client, "SET small v");
    let more = world.propagated();
    let evicted = stream.matches("DEL key:").count() + more.matches("DEL ").count();
    assert_eq!(evicted as u64, world.engine.data.stats.evicted_keys);
    assert!(evicted >= 3, "{stream}\n{more}");
    assert!(more.ends_with("SET small v") && !more.contains("MULTI"), "{more}");
}

/// A replica does not evict keys, unless it is configured to.
#[test]
fn a_replica_leaves_eviction_to_its_primary() {
    let (mut world, client) = full("allkeys-lru", 20);
    world.ask(client, "CONFIG SET maxmemory 1000");
    world.engine.data.role = squall_commands::Role::Replica;
    world.engine.evict_step(1_000);
    assert_eq!(world.engine.data.stats.evicted_keys, 0);
    world.ask(client, "CONFIG SET replica-ignore-maxmemory no");
    world.engine.evict_step(1_000);
    assert!(world.engine.data.stats.evicted_keys > 15);
}

/// A script that starts below the limit may exceed it. One that starts above it cannot add data.
#[test]
fn scripts_that_exceed_maxmemory_can_finish() {
    let (mut world, client) = full("allkeys-lru", 20);
    let grow =
        "EVAL \"for i = 1, 50 do redis.call('set', 'grown:' .. i, ('x'):rep(1000)) end return 'grown'\" 0";
    assert_eq!(world.ask(client, grow), "$5\r\ngrown\r\n");
    world.ask(client, "CONFIG SET maxmemory-policy noeviction");
    assert!(world.ask(client, grow).starts_with("-OOM"));
}

/// Imported keys are neither expired nor evicted, because their source may still change them.
#[test]
fn imported_keys_are_not_expired_or_evicted() {
    let (mut world, client) = full("allkeys-random", 20);
    assert_eq!(world.ask(client, "CLIENT IMPORT-SOURCE ON"), "-ERR Server is not in import mode\r\n");
    world.ask(client, "CONFIG SET import-mode yes");
    let source = world.connect();
    assert_eq!(world.ask(source, "CLIENT IMPORT-SOURCE ON"), "+OK\r\n");
    let reply = world.ask(client, &format!("SET more {}", "x".repeat(5_000)));
    assert_eq!(reply, "+OK\r\n", "the value still fits");
    assert!(world.ask(client, "SET more y").starts_with("-OOM"));
    world.ask(client, "CONFIG SET maxmemory 0");
    world.ask(source, "SET soon v PX 10");
    world.ask(source, "SET late v PXAT 1");
    world.ask(source, "HSET hash f v");
    world.ask(source, "HPEXPIRE hash 10 FIELDS 1 f");
    world.advance_ms(20);
    world.propagated();
    assert_eq!(world.ask(client, "EXISTS soon late"), ":0\r\n");
    assert_eq!(world.ask(source, "EXISTS soon late"), ":2\r\n");
    assert_eq!(world.ask(source, "HGET hash f"), "$1\r\nv\r\n");
    assert_eq!(world.ask(client, "HGET hash f"), "$-1\r\n");
    world.ask(source, "PERSIST soon");
    assert_eq!(world.ask(client, "GET soon"), "$1\r\nv\r\n");
    assert!(!world.propagated().contains("DEL"));
    world.ask(client, "CONFIG SET import-mode no");
    assert_eq!(world.ask(source, "EXISTS late"), ":0\r\n");
    assert!(world.propagated().contains("DEL"));
}

/// Counts how long the limit is exceeded, and stops when it no longer is.
#[test]
fn info_reports_the_time_above_maxmemory() {
    let (mut world, client) = full("noeviction", 20);
    let field = |world: &mut World, name: &str| {
        let stats = world.ask(client, "INFO stats");
        let line = stats.lines().find_map(|line| line.strip_prefix(name)).expect("a field");
        line.trim_start_matches(':').to_owned()
    };
    assert!(world.ask(client, "SET over the").starts_with("+OK"));
    assert!(world.ask(client, "SET limit now").starts_with("-OOM"));
    world.advance_ms(1_500);
    assert_eq!(field(&mut world, "current_eviction_exceeded_time"), "1500");
    world.ask(client, "DEL over key:1");
    world.engine.evict_step(1);
    assert_eq!(world.ask(client, "SET room again"), "+OK\r\n");
    assert_eq!(field(&mut world, "current_eviction_exceeded_time"), "0");
    assert_eq!(field(&mut world, "total_eviction_exceeded_time"), "1500");
}

/// Half of the volatile keys have expired. The first cycle finds them, later ones find none.
#[test]
fn info_reports_the_share_of_expired_keys() {
    let mut world = World::start();
    let client = world.connect();
    for number in 0..40 {
        world.ask(client, &format!("SET key:{number} v PX {}", if number % 2 == 0 { 10 } else { 1_000_000 }));
    }
    world.advance_ms(20);
    while !world.engine.active_expire_step(1_000) {}
    let share = world.engine.data.stats.expired_stale_share;
    assert!((0.0249..0.0251).contains(&share), "a twentieth of a half: {share}");
    while !world.engine.active_expire_step(1_000) {}
    assert!(world.engine.data.stats.expired_stale_share < share);
}

/// Volatile keys written to a replica expire there, because the primary does not have them.
#[test]
fn a_writable_replica_deletes_its_own_keys() {
    let mut world = World::start();
    let (client, primary) = (world.connect(), world.connect());
    world.engine.data.role = squall_commands::Role::Replica;
    world.session(primary).peer = Peer::Primary;
    world.ask(client, "CONFIG SET replica-read-only no");
    for key in ["own", "kept", "taken", "late"] {
        world.ask(client, &format!("SET {key} v PX 10"));
    }
    world.ask(client, "PERSIST kept");
    world.ask(client, "PEXPIRE late 50");
    world.ask(primary, "SET taken v PX 10");
    world.ask(primary, "SET theirs v PX 10");
    world.advance_ms(20);
    world.engine.active_expire_step(2);
    world.engine.active_expire_step(1_000);
    let left = |world: &World, db| {
        let keys = ["own", "kept", "taken", "late", "theirs"].into_iter();
        keys.filter(|key| world.engine.data.keyspace.db(db).contains(key.as_bytes()))
            .collect::<Vec<_>>()
            .join(" ")
    };
    assert_eq!(left(&world, 0), "kept taken late theirs");
    world.ask(client, "SWAPDB 0 1");
    world.advance_ms(50);
    world.engine.active_expire_step(1_000);
    assert_eq!(left(&world, 1), "kept taken theirs");
}

/// Fills the output buffers of clients.
fn leave_unread(world: &mut World, readers: &[ClientId], bytes: usize) {
    for &reader in readers {
        let output = &mut world.engine.clients.flushed_later(reader).expect("a connected client").output;
        output.extend(&vec![b'.'; bytes]);
    }
    world.engine.clients.take_unflushed();
}

/// Unread replies take memory from the dataset if they exceed one sixteenth of the limit.
#[test]
fn unread_replies_count_beyond_their_share() {
    let (mut world, client) = full("allkeys-lru", 200);
    let limit = world.engine.config.maxmemory_bytes as usize;
    let readers: Vec<ClientId> = (0..10).map(|_| world.connect()).collect();
    leave_unread(&mut world, &readers, limit / 16 / 10);
    world.engine.evict_step(1_000);
    assert_eq!(world.engine.data.stats.evicted_keys, 0, "ordinary traffic");
    leave_unread(&mut world, &readers, limit / 2 / 10);
    assert!(world.engine.buffers_exceed_maxmemory());
    world.engine.evict_step(1_000);
    let left = world.engine.data.keyspace.memory_bytes();
    assert!((limit * 45 / 100..=limit / 2).contains(&left), "{left} of {limit}");
    world.ask(client, "CONFIG SET maxmemory-policy noeviction");
    leave_unread(&mut world, &readers, 1_000);
    assert!(world.ask(client, "SET k v").starts_with("-OOM"));
    readers.iter().for_each(|reader| drop(world.engine.clients.remove(*reader)));
    assert_eq!(world.ask(client, "SET k v"), "+OK\r\n");
}

#[test]
fn an_evicted_string_is_freed_at_once() {
    let mut world = World::start();
    let client = world.connect();
    world.ask(client, "CONFIG SET maxmemory-policy allkeys-lru maxmemory 8mb");
    for number in 0..20 {
        world.ask(client, &format!("SETRANGE key:{number} 1000000 end"));
    }
    assert!(world.engine.data.stats.evicted_keys > 0);
    assert_eq!(world.engine.data.lazy_free_len(), 0);
}

#[test]
fn eviction_goes_on_when_unread_replies_hold_its_victims() {
    const MEGABYTE: usize = 1 << 20;
    let mut world = World::start();
    let writer = world.connect();
    let reader = world.connect();
    let value = vec![b'v'; MEGABYTE];
    for number in 0..100 {
        let key = format!("key:{number}");
        assert_eq!(world.send_words(writer, &[b"SET", key.as_bytes(), &value]).1, "+OK\r\n");
        let request = OwnedArgs::from_slices(&[b"GET", key.as_bytes()]);
        let mut served = world.engine.clients.take(reader).expect("a connected client");
        let dispatched = world.engine.dispatch(
            &mut served.session,
            &mut served.output,
            request.as_args(),
            &mut world.node,
        );
        assert_eq!(dispatched, Dispatched::Done);
        world.engine.clients.put_back(served);
    }
    world.ask(writer, "CONFIG SET maxmemory-policy allkeys-lru maxmemory 64mb");
    world.engine.evict_step(1_000);
    // No eviction frees anything, and the 68 MB by which the replies exceed a burst leave no room for a key.
    assert_eq!(world.ask(writer, "DBSIZE"), ":0\r\n");
}

/// A large value stays in memory until all of it is sent.
#[test]
fn a_reply_counts_whole_until_its_end_is_sent() {
    let (mut world, _) = full("allkeys-lru", 200);
    let limit = world.engine.config.maxmemory_bytes as usize;
    let reader = world.connect();
    let output = &mut world.engine.clients.flushed_later(reader).expect("a connected client").output;
    output.push_bytes(vec![b'.'; limit / 2].into());
    output.advance(limit / 2 - 1);
    world.engine.clients.take_unflushed();
    assert!(world.engine.buffers_exceed_maxmemory());
    world.engine.clients.flushed_later(reader).expect("a connected client").output.advance(1);
    world.engine.clients.take_unflushed();
    assert!(!world.engine.buffers_exceed_maxmemory());
}

/// Unread messages about evicted keys do not cause further evictions.
#[test]
fn eviction_does_not_feed_itself() {
    let (mut world, client) = full("allkeys-random", 200);
    let listeners: Vec<ClientId> = (0..50).map(|_| world.connect()).collect();
    for &listener in &listeners {
        world.ask(listener, "HELLO 3");
        world.ask(listener, "CLIENT TRACKING ON BCAST");
    }
    for number in 0..100 {
        world.ask(client, &format!("SET fresh:{number} {}", "y".repeat(1_000)));
        world.engine.evict_step(1_000);
    }
    let evicted = world.engine.data.stats.evicted_keys;
    assert!((95..=110).contains(&evicted), "{evicted} for a hundred new ones");
}

#[test]
fn a_candidate_that_is_read_again_stays() {
    let (mut world, client) = full("allkeys-lru", 200);
    churn(&mut world, client, 0, 10);
    let oldest: Vec<usize> = (0..100).filter(|&number| is_there(&mut world, client, number)).collect();
    oldest.iter().for_each(|number| drop(world.ask(client, &format!("GET key:{number}"))));
    churn(&mut world, client, 0, 15);
    assert!(oldest.iter().all(|&number| is_there(&mut world, client, number)));
}

#[test]
fn a_small_database_loses_no_more_than_its_share() {
    for policy in ["allkeys-lru", "allkeys-lfu", "allkeys-random"] {
        let (mut world, other) = full(policy, 0);
        world.ask(other, "CONFIG SET maxmemory 0");
        let client = world.connect();
        world.ask(other, "SELECT 1");
        (0..20).for_each(|number| drop(world.ask(other, &format!("SET key:{number} v"))));
        (0..1_000).for_each(|number| drop(world.ask(client, &format!("SET {number} {}", "x".repeat(1_000)))));
        let bytes = world.engine.data.keyspace.memory_bytes();
        world.ask(client, &format!("CONFIG SET maxmemory {bytes}"));
        churn(&mut world, client, 0, 100);
        let left = world.engine.data.keyspace.db(1).len();
        assert!(left >= 14, "{policy}: {left} of 20");
    }
}

#[test]
fn a_script_in_a_transaction_is_not_stopped_by_the_writes_before_it() {
    for policy in ["allkeys-lru", "noeviction"] {
        for script in ["return redis.call('INCR', 'n')", "#!lua\\nreturn redis.call('INCR', 'n')"] {
            let (mut world, client) = full(policy, 2_000);
            let with_room = world.engine.data.keyspace.memory_bytes() + 200_000;
            world.ask(client, &format!("CONFIG SET maxmemory {with_room}"));
            world.ask(client, "MULTI");
            world.ask(client, "SETRANGE large 299999 x");
            world.ask(client, &format!("EVAL \"{script}\" 0"));
            assert_eq!(world.ask(client, "EXEC"), "*2\r\n:300000\r\n:1\r\n", "{policy}: {script}");
        }
    }
}

#[test]
fn a_change_of_policy_converts_what_is_known_of_a_key() {
    let (mut world, client) = full("allkeys-lru", 0);
    world.ask(client, "SET k v");
    world.advance_ms(120_000);
    world.ask(client, "CONFIG SET maxmemory-policy allkeys-lfu");
    assert_eq!(world.ask(client, "OBJECT FREQ k"), ":3\r\n", "a new counter, two minutes later");
    world.ask(client, "GET k");
    world.advance_ms(180_000);
    world.ask(client, "CONFIG SET maxmemory-policy allkeys-lru");
    assert_eq!(world.ask(client, "OBJECT IDLETIME k"), ":180\r\n");
}

#[test]
fn touch_resets_the_idle_time_also_under_no_touch() {
    let mut world = World::start();
    let client = world.connect();
    world.ask(client, "MSET touched v read v");
    world.ask(client, "CLIENT NO-TOUCH ON");
    world.advance_ms(5_000);
    world.ask(client, "EVAL \"redis.call('TOUCH', 'touched') redis.call('GET', 'read')\" 0");
    assert_eq!(world.ask(client, "OBJECT IDLETIME touched"), ":0\r\n");
    assert_eq!(world.ask(client, "OBJECT IDLETIME read"), ":5\r\n");
    assert_eq!(world.ask(client, "TOUCH read"), ":1\r\n");
    assert_eq!(world.ask(client, "OBJECT IDLETIME read"), ":0\r\n");
}
