//! Keys that a site lacks: evicted ones, expired ones, and all of them while it joins.

use squall_clock::Nanos;

use crate::mesh::{A, B, C, Mesh, port, seconds};
use crate::sites::{assert_at_rest, assert_says, flat, heal, say, sites, start};

/// Two sites, of which the first has a replica.
fn cache_and_store() -> Mesh {
    let mut mesh = sites(2);
    mesh.restart(C, &["--site-id", "fra", "--site-peers", &format!("nyc=host:{}", port(B))]);
    say(&mut mesh, C, &format!("REPLICAOF host {}", port(A)));
    mesh.run(seconds(8));
    assert_eq!(mesh.info(C, "master_link_status"), "up");
    mesh
}

/// Has the first site evict all keys with an expiry time.
fn evict(mesh: &mut Mesh) {
    assert_says(mesh, A, "CONFIG SET maxmemory 1 maxmemory-policy volatile-lru; SET more 1", "OOM");
    say(mesh, A, "CONFIG SET maxmemory 1gb");
}

/// The replica, and the primary after a restart, have what the primary has.
#[track_caller]
fn assert_site_agrees(mesh: &mut Mesh) {
    heal(mesh);
    let digest = mesh.digest(A);
    assert_at_rest(mesh, &[A, C]);
    start(mesh, A, 2);
    assert_eq!(mesh.digest(A), digest);
}

/// A write that makes the key `k`, and one that changes a part of it.
const CHANGES: [(&str, &str); 10] = [
    ("HSET k a 1 b 2", "HSET k b 3"),
    ("HSET k a 1 b 2", "HINCRBY k c 3"),
    ("HSET k a 1 b 2", "HDEL k a"),
    ("SET k 10", "INCR k"),
    ("SET k a", "APPEND k b"),
    ("SET k a", "PERSIST k"),
    ("SADD k a b", "SADD k c"),
    ("ZADD k 1 a 2 b", "ZINCRBY k 1 c"),
    ("RPUSH k a b", "RPUSH k c"),
    ("XADD k * f a", "XADD k * f b"),
];

#[test]
fn an_evicted_key_stays_at_the_other_site_and_returns_only_as_a_whole() {
    for (create, change) in CHANGES {
        let mesh = &mut cache_and_store();
        say(mesh, B, &format!("{create}; EXPIRE k 600"));
        heal(mesh);
        evict(mesh);
        heal(mesh);
        assert_eq!([A, B, C].map(|at| say(mesh, at, "EXISTS k")), ["0", "1", "0"], "{create}");
        say(mesh, A, "BGREWRITEAOF");
        for _ in 0..2 {
            say(mesh, B, change);
            heal(mesh);
            assert_eq!([A, B, C].map(|at| say(mesh, at, "EXISTS k")), ["0", "1", "0"], "{change}");
        }
        assert_site_agrees(mesh);
        say(mesh, B, &format!("DEL k; {create}; {change}"));
        heal(mesh);
        assert_eq!(say(mesh, A, "EXISTS k"), "1");
        assert_eq!(mesh.digest(A), mesh.digest(B), "{create}");
    }
}

#[test]
fn a_write_of_an_evicted_key_leaves_nothing_old_at_the_other_site() {
    for write in
        ["DEL k", "HDEL k a", "EXPIRE k 1000", "HSET k c 3", "HINCRBY k a 1", "SET k v XX", "GETDEL k"]
    {
        let mesh = &mut cache_and_store();
        say(mesh, B, "HSET k a 1 b 2; EXPIRE k 600");
        heal(mesh);
        evict(mesh);
        heal(mesh);
        say(mesh, A, "SUNIONSTORE other k");
        heal(mesh);
        assert_eq!(say(mesh, B, "HGET k b"), "2", "it was only read");
        say(mesh, A, write);
        heal(mesh);
        assert_eq!(say(mesh, B, "HGET k b"), "nil", "{write}");
        assert_at_rest(mesh, &[A, B, C]);
    }
}

#[test]
fn a_key_that_two_sites_began_is_not_shown_in_part() {
    let mesh = &mut cache_and_store();
    mesh.isolate(B);
    say(mesh, A, "HSET k a 1; EXPIRE k 600");
    say(mesh, B, "HSET k b 2; EXPIRE k 600");
    evict(mesh);
    heal(mesh);
    assert_eq!([say(mesh, A, "EXISTS k"), say(mesh, B, "HMGET k a b")], ["0", "1 2"]);
    assert_site_agrees(mesh);
}

#[test]
fn keys_that_the_policy_spares_merge_as_ever() {
    for delete in ["DEL k", "HDEL k a", "FLUSHALL"] {
        let mesh = &mut cache_and_store();
        say(mesh, A, "HSET k a 1; SET victim 1 EX 600");
        heal(mesh);
        mesh.isolate(B);
        say(mesh, A, &format!("{delete}; SET victim 1 EX 600"));
        evict(mesh);
        say(mesh, A, "INCR n; BGREWRITEAOF");
        say(mesh, B, "HSET k b 2; INCR n");
        mesh.run(seconds(1));
        start(mesh, A, 2);
        heal(mesh);
        for at in [A, B] {
            assert_eq!([say(mesh, at, "HGETALL k"), say(mesh, at, "GET n")], ["b 2", "2"], "{delete}");
        }
        assert_eq!(say(mesh, B, "EXISTS victim"), "1");
    }
}

#[test]
fn a_full_cache_leaves_a_key_that_has_expired_there_to_the_site_that_prolonged_it() {
    let mesh = &mut cache_and_store();
    say(mesh, A, "SET k v EX 3");
    heal(mesh);
    mesh.isolate(B);
    say(mesh, B, "EXPIRE k 600");
    mesh.run(seconds(3));
    evict(mesh);
    assert_eq!(say(mesh, A, "DBSIZE"), "0");
    heal(mesh);
    assert_eq!(say(mesh, B, "GET k"), "v");
    assert_site_agrees(mesh);
}

#[test]
fn a_check_does_not_count_evicted_keys_as_differences() {
    let mesh = &mut cache_and_store();
    say(mesh, B, "SET k v EX 600; SET {k}kept v");
    heal(mesh);
    evict(mesh);
    heal(mesh);
    for (at, other) in [(A, "nyc"), (B, "fra")] {
        let verdict =
            "has other keys in 1 of 16384 slots, as sites evict; 0 of 1 sampled keys that both have differ";
        assert_eq!(say(mesh, at, "SITES CHECK"), format!("{other} {verdict}"));
    }
    assert_eq!([A, B, C].map(|at| mesh.info(at, "site_has_evicted")), ["1", "0", "1"]);
}

#[test]
fn what_has_expired_does_not_return_with_a_new_key_of_its_name() {
    let mesh = &mut sites(2);
    mesh.isolate(A);
    say(mesh, A, "SET otp old");
    mesh.run(Nanos::from_millis(5));
    say(
        mesh,
        B,
        "INCRBY limit 100; PEXPIRE limit 500; SADD tokens old; PEXPIRE tokens 500; SET otp x PX 300",
    );
    mesh.run(seconds(2));
    say(mesh, A, "INCR limit; EXPIRE limit 600; SADD tokens new; EXPIRE tokens 600");
    heal(mesh);
    for at in [A, B] {
        assert_eq!([say(mesh, at, "MGET limit otp"), say(mesh, at, "SMEMBERS tokens")], ["1 old", "new"]);
    }
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn a_delete_of_a_hidden_key_counts_where_it_was_prolonged() {
    let mesh = &mut sites(2);
    say(mesh, A, "SET session user EX 3");
    heal(mesh);
    mesh.isolate(A);
    say(mesh, B, "EXPIRE session 600");
    mesh.run(seconds(3));
    assert_eq!(say(mesh, A, "DEL session"), "0");
    heal(mesh);
    assert_eq!(say(mesh, B, "EXISTS session"), "0");
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn sites_that_have_joined_each_other_say_how_to_go_on() {
    let mesh = &mut sites(2);
    say(mesh, A, "SET k v");
    heal(mesh);
    mesh.isolate(A);
    say(mesh, A, "SITES JOIN nyc");
    say(mesh, B, "SITES JOIN fra");
    heal(mesh);
    assert_says(mesh, A, "SITES", "restart the one whose data is to stay");
    start(mesh, A, 2);
    heal(mesh);
    assert_eq!([say(mesh, B, "GET k"), say(mesh, B, "SET k w")], ["v", "OK"]);
}

#[test]
fn a_late_write_of_an_evicted_key_never_shows_in_its_successor() {
    let mesh = &mut sites(2);
    say(mesh, A, "HSET session first 1; EXPIRE session 4");
    heal(mesh);
    mesh.isolate(A);
    say(mesh, B, "HSET session late 1");
    evict(mesh);
    mesh.run(seconds(4));
    // The long value delays the delete, so the late write arrives before its site can expire it.
    say(mesh, A, &format!("SET filler {}; HSET session new 1", "x".repeat(20_000)));
    mesh.servers[A].isolated = false;
    for _ in 0..3_000 {
        mesh.step(100);
        assert_eq!(mesh.ask(A, &["HKEYS", "session"]).as_ref().map(flat).as_deref(), Some("new"));
    }
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn an_eviction_that_a_site_has_lost_and_gets_back_leaves_no_part_of_a_key() {
    let mesh = &mut sites(3);
    say(mesh, A, "CONFIG SET maxmemory 5mb maxmemory-policy volatile-lru");
    say(mesh, A, "SETRANGE filler 100 x; SETRANGE k 3000000 x; EXPIRE k 600");
    heal(mesh);
    // Nothing becomes stable while the third site is away.
    mesh.isolate(C);
    let backup = mesh.servers[A].disk.clone();
    // One batch evicts the key and creates it again.
    mesh.send_raw(A, b"SETRANGE filler 3000000 x\r\nRPUSH k first\r\n");
    mesh.run(seconds(1));
    assert_eq!(say(mesh, B, "LRANGE k 0 -1"), "first");
    mesh.isolate(B);
    mesh.servers[A].disk = backup;
    start(mesh, A, 3);
    say(mesh, A, "DEL k; RPUSH k second");
    heal(mesh);
    assert_eq!([A, B].map(|at| say(mesh, at, "LRANGE k 0 -1")), ["", "first second"]);
}
