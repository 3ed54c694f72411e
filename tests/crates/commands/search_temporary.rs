//! TEMPORARY: an index that nobody uses goes, and its documents with it.

use squall_commands::session::Peer;
use squall_commands::{ClientId, Role};

use crate::world::World;

fn world() -> (World, ClientId) {
    let mut world = World::start();
    let client = world.connect();
    world.engine.data.propagation.feeds_replicas = true;
    for request in ["FT.CREATE i TEMPORARY 10 PREFIX 1 d: SCHEMA t TEXT", "HSET d:1 t a", "HSET other t a"] {
        world.ask(client, request);
    }
    world.propagated();
    (world, client)
}

/// Lets seconds pass, with the periodic work. Returns whether the index is still there.
fn outlives(world: &mut World, seconds: u64) -> bool {
    for _ in 0..10 * seconds {
        world.advance_ms(100);
        world.engine.active_expire_step(100);
    }
    !world.engine.data.indexes.is_empty()
}

#[test]
fn an_index_goes_when_it_was_not_used_for_its_time() {
    let (mut world, client) = world();
    for request in
        ["FT.SEARCH i *", "FT.INFO i", "FT.ALIASADD a i", "FT.AGGREGATE a *", "FT.SYNUPDATE i g a b"]
    {
        assert!(outlives(&mut world, 9), "before {request}");
        world.ask(client, request);
    }
    assert!(outlives(&mut world, 9));
    world.ask(client, "HSET d:2 t b");
    world.propagated();
    assert!(!outlives(&mut world, 2), "a write is no use");
    assert_eq!(world.ask(client, "KEYS *"), "*1\r\n$5\r\nother\r\n");
    let propagated = world.propagated();
    assert!(
        ["FT.DROPINDEX i", "DEL d:1", "DEL d:2"].iter().all(|one| propagated.contains(one)),
        "{propagated}"
    );
    world.ask(client, "FT.CREATE i TEMPORARY -1 SCHEMA t TEXT");
    assert!(outlives(&mut world, 5));
}

#[test]
fn a_replica_waits_for_its_primary_and_counts_from_its_promotion() {
    let (mut world, _) = world();
    assert!(outlives(&mut world, 5));
    world.engine.data.role = Role::Replica;
    assert!(outlives(&mut world, 30));
    world.engine.data.role = Role::Primary;
    assert!(outlives(&mut world, 9));
    assert!(!outlives(&mut world, 2));
}

#[test]
fn nothing_goes_while_writes_are_paused() {
    let (mut world, client) = world();
    world.ask(client, "CLIENT PAUSE 20000 WRITE");
    assert!(outlives(&mut world, 19));
    assert!(!outlives(&mut world, 2));
}

#[test]
fn dropping_it_deletes_its_documents_unless_a_primary_has_done_that() {
    for (request, is_replicated, exists) in [
        ("FT.DROPINDEX i", false, false),
        ("FT.DROP i KEEPDOCS", false, true),
        ("FT.DROPINDEX i", true, true),
    ] {
        let (mut world, client) = world();
        if is_replicated {
            world.session(client).peer = Peer::Primary;
        }
        world.ask(client, request);
        assert!(world.engine.data.indexes.is_empty());
        assert_eq!(world.engine.data.keyspace.db(0).contains(b"d:1"), exists, "{request}");
    }
}

#[test]
fn a_user_who_may_only_read_documents_creates_none() {
    let (mut world, client) = world();
    world.ask(client, "ACL SETUSER u on >p +@all %R~* ~own:*");
    world.ask(client, "AUTH u p");
    assert!(world.ask(client, "FT.CREATE j TEMPORARY 1 PREFIX 1 d: SCHEMA t TEXT").starts_with("-NOPERM"));
    assert!(world.ask(client, "FT.DROPINDEX i").starts_with("-NOPERM"));
    assert_eq!(world.ask(client, "FT.CREATE j TEMPORARY 1 PREFIX 1 own: SCHEMA t TEXT"), "+OK\r\n");
}
