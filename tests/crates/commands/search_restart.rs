//! Indexes after a load: their graphs come with the file, and queries get no partial answers.

use bytes::{Bytes, BytesMut};
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_commands::ClientId;
use squall_store::access_clock::AccessClock;
use squall_store::rdb::{Attachments, Aux, Dialect, LoadOptions, Loader, Loading};
use squall_store::{Keyspace, SnapshotOptions, SnapshotState};
use xxhash_rust::xxh3::xxh3_64;

use crate::world::World;

const DOCUMENTS: usize = 200;
/// With so many links, the graph has several parts.
const CREATE: &str = "FT.CREATE i PREFIX 1 d: SCHEMA v VECTOR HNSW 10 TYPE INT8 DIM 8 DISTANCE_METRIC L2 M 48 EF_CONSTRUCTION 6";

fn vector(seed: usize) -> String {
    let mut rng = ChaCha8Rng::seed_from_u64(seed as u64);
    (0..8).map(|_| char::from(b'a' + (rng.next_u32() % 26) as u8)).collect()
}

fn filled() -> (World, ClientId) {
    let mut world = World::start();
    let client = world.connect();
    world.ask(client, CREATE);
    for number in 0..DOCUMENTS {
        world.ask(client, &format!("HSET d:{number} v {}", vector(number)));
    }
    (world, client)
}

/// Takes a snapshot and reads it. `meanwhile` runs between its steps.
fn saved(world: &mut World, mut meanwhile: impl FnMut(&mut World)) -> (Keyspace, Attachments) {
    let access_clock = AccessClock::Off;
    let options = SnapshotOptions { compress: false, checksum: true, access_clock, dialect: Dialect::COMMON };
    let aux = Aux { attachments: world.engine.attachments(), ..Aux::default() };
    world.engine.data.keyspace.begin_snapshot(options, &aux).expect("none is running");
    let (mut file, mut state) = (BytesMut::new(), SnapshotState::Running);
    while state == SnapshotState::Running {
        meanwhile(world);
        let pieces;
        (pieces, state) = world.engine.data.keyspace.take_snapshot_slice(1000);
        pieces.iter().for_each(|piece| file.extend_from_slice(piece));
    }
    let mut keyspace = world.engine.data.create_keyspace();
    let mut loader = Loader::new(LoadOptions { drop_expired_at: None, verify_checksum: true, access_clock });
    let Ok(Loading::Done(loaded)) = loader.feed(&mut file, &mut keyspace) else {
        panic!("the file is whole")
    };
    (keyspace, loaded.aux.attachments)
}

fn loaded((keyspace, attachments): (Keyspace, Attachments)) -> (World, ClientId) {
    let mut world = World::start();
    world.engine.replace_keyspace(keyspace);
    world.engine.adopt(&attachments).expect("the definitions are valid");
    let client = world.connect();
    (world, client)
}

/// Completes the indexes, and returns what the log is told.
fn finish(world: &mut World) -> String {
    while world.engine.data.has_index_work() {
        world.engine.data.index_slice();
    }
    assert_eq!(world.engine.data.index_difference(), None);
    world.engine.data.indexes.take_warnings().join("\n")
}

fn graph(world: &mut World) -> Vec<Bytes> {
    saved(world, |_| {}).1.graphs.loaded
}

/// Whether a search along the graph finds the document with this vector.
fn finds(world: &mut World, client: ClientId, key: &str, vector: &str) -> bool {
    let query = format!("FT.SEARCH i '*=>[KNN 1 @v $v]' PARAMS 2 v {vector} NOCONTENT DIALECT 2");
    world.ask(client, &query).contains(&format!("{key}\r"))
}

#[test]
fn a_graph_comes_back_as_it_was_when_the_snapshot_began() {
    let (mut world, client) = filled();
    let (before, mut changed) = (graph(&mut world), 0);
    assert!(before.len() > 2);
    let (mut restarted, _) = loaded(saved(&mut world, |world| {
        world.ask(client, &format!("HSET d:{changed} v {}", vector(1000 + changed)));
        changed += 1;
    }));
    assert_eq!(finish(&mut restarted), "");
    assert!(graph(&mut restarted) == before && graph(&mut world) != before);
}

/// Begins the restoration anew, before any of its steps.
fn restore_slowly(world: &mut World, parts: &[Bytes]) {
    let data = &mut world.engine.data;
    data.indexes.note_all();
    data.indexes.restore_graphs(parts, data.keyspace.memory_bytes());
}

#[test]
fn documents_may_change_at_every_stage_of_a_restoration() {
    for pace in [3, 12] {
        let (mut world, client) = filled();
        let parts = graph(&mut world);
        restore_slowly(&mut world, &parts);
        assert!(graph(&mut world) == parts, "a snapshot meanwhile has the graph, too");
        let (mut seeds, mut step): (Vec<_>, usize) = ((0..DOCUMENTS).map(Some).collect(), 0);
        while world.engine.data.indexes.is_walking() {
            let data = &mut world.engine.data;
            data.indexes
                .walk(&squall_search::Snapshot { db: data.keyspace.db(0), now: data.now.unix_ms() }, 1);
            step += 1;
            if step % pace == 0 {
                let number = step * 7 % DOCUMENTS;
                seeds[number] = (step / pace % 3 > 0).then_some(1000 + step);
                let line = seeds[number].map(|seed| format!("HSET d:{number} v {}", vector(seed)));
                world.ask(client, &line.unwrap_or(format!("DEL d:{number}")));
            }
        }
        assert_eq!(finish(&mut world).contains("in no document"), pace == 3);
        for (number, seed) in seeds.into_iter().enumerate() {
            assert!(
                seed.is_none_or(|seed| finds(&mut world, client, &format!("d:{number}"), &vector(seed))),
                "{number}"
            );
        }
    }
}

#[test]
fn a_graph_that_does_not_fit_is_built_again() {
    type Change = fn(&mut Keyspace, &mut Attachments);
    let cases: [(Change, &str); 5] = [
        (|_, file| file.graphs.loaded[1].truncate(100), "damaged"),
        (|_, file| drop(file.graphs.loaded.pop()), "damaged"),
        (|_, file| file.graphs.loaded.swap(0, 1), "damaged"),
        (
            |_, file| {
                file.indexes[0].iter_mut().filter(|word| *word == b"48").for_each(|word| word[0] = b'1')
            },
            "no field",
        ),
        (
            |keys, _| {
                (1..150).for_each(|number| drop(keys.db_mut(0).remove(format!("d:{number}").as_bytes())))
            },
            "in no document",
        ),
    ];
    let (mut world, _) = filled();
    for (change, warning) in cases {
        let (mut keys, mut file) = saved(&mut world, |_| {});
        change(&mut keys, &mut file);
        let (mut restarted, client) = loaded((keys, file));
        assert!(finish(&mut restarted).contains(warning), "{warning}");
        assert!(finds(&mut restarted, client, "d:0", &vector(0)));
    }
}

#[test]
fn no_part_with_a_right_checksum_breaks_the_index() {
    let (mut world, client) = filled();
    for number in 30..DOCUMENTS {
        world.ask(client, &format!("DEL d:{number}"));
    }
    let (whole, mut rng) = (graph(&mut world).remove(0), ChaCha8Rng::seed_from_u64(1));
    for _ in 0..300 {
        let mut part = whole.to_vec();
        let at = 16 + rng.next_u32() as usize % (part.len() - 16);
        part[at] = (rng.next_u32() % [3, 30, 256][at % 3]) as u8;
        let checksum = xxh3_64(&part[16..]);
        part[8..16].copy_from_slice(&checksum.to_le_bytes());
        restore_slowly(&mut world, &[part.into()]);
        while world.engine.data.has_index_work() {
            world.engine.data.index_slice();
        }
        for number in [0, 7, 29] {
            world.ask(client, &format!("HSET d:{number} v {}", vector(rng.next_u32() as usize)));
        }
        assert_eq!(world.ask(client, "FT.SEARCH i * LIMIT 0 0"), "*1\r\n:30\r\n");
    }
}

#[test]
fn no_command_builds_an_index_at_once_and_a_small_index_has_its_turn() {
    let (mut world, client) = filled();
    world.ask(client, "HSET user:1 name ada");
    world.ask(client, "FT.CREATE users PREFIX 1 user: SCHEMA name TEXT");
    world.ask(client, "FT.CREATE twin PREFIX 1 d: FILTER '@__key!=\"d:3\"' SCHEMA v TAG");
    restore_slowly(&mut world, &[]);
    for line in ["MULTI", "FT.SEARCH i *"] {
        world.ask(client, line);
    }
    assert!(world.ask(client, "EXEC").starts_with("*1\r\n-LOADING"));
    assert!(world.ask(client, "EVAL \"return redis.call('FT.SEARCH','i','*')\" 0").starts_with("-LOADING"));
    assert!(world.ask(client, "FT.GET i d:7").contains(&vector(7)));
    (0..2).for_each(|_| world.engine.data.index_slice());
    assert!(world.ask(client, "FT.SEARCH users ada").contains("user:1"));
    assert_eq!(world.engine.data.index_restoration().map(|(count, _)| count), Some(2));
    assert_eq!(world.ask(client, "FT.DROPINDEX twin DD"), "+OK\r\n");
    assert_eq!(world.ask(client, "EXISTS d:2 d:3 d:199 user:1"), ":2\r\n");
    assert_eq!(world.ask(client, "DBSIZE"), ":2\r\n");
    assert!(world.engine.data.index_restoration().is_some(), "the other index was not built for that");
}

#[test]
fn an_index_from_the_log_is_awaited() {
    let mut world = World::start();
    let client = world.connect();
    for number in 0..400 {
        world.ask(client, &format!("HSET d:{number} t '{}'", "word ".repeat(200)));
    }
    for (name, is_loading) in [("new", false), ("logged", true)] {
        let data = &mut world.engine.data;
        data.loading = is_loading;
        data.indexes.create(&[b"FT.CREATE", name.as_bytes(), b"SCHEMA", b"t", b"TEXT"]).expect("it is valid");
        data.begin_index_walk();
        assert!(data.indexes.is_walking());
        assert_eq!(data.index_restoration().is_some(), is_loading);
        finish(&mut world);
    }
}
