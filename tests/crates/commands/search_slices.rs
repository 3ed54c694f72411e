//! Long queries: they pause for other clients, and see one moment all the same.

use squall_commands::ClientId;

use crate::world::World;

const DOCUMENTS: usize = 1_500;
const SUM: &str = "FT.AGGREGATE i old LOAD 1 @m GROUPBY 0 REDUCE SUM 1 @m AS sum";
const ALL: &str = "FT.SEARCH i old SORTBY n LIMIT 0 10000";

/// With a client that reads and one that writes.
fn world() -> (World, ClientId, ClientId) {
    let mut world = World::start();
    let (reader, writer) = (world.connect(), world.connect());
    world.ask(writer, "FT.CREATE i SKIPINITIALSCAN SCHEMA t TEXT n NUMERIC");
    for number in 0..DOCUMENTS {
        world.ask(writer, &format!("HSET d:{number} t 'old w{number}' n {number} m 1"));
    }
    (world, reader, writer)
}

/// Gives slices to queries and indexes until the client has its reply.
pub fn await_reply(world: &mut World, client: ClientId) -> String {
    while world.session(client).blocked.is_some() {
        assert!(world.engine.tasks.next_timeout().is_some(), "a blocked client has a task");
        world.engine.run_task_slice();
        world.engine.data.index_slice();
        world.advance_ms(1);
    }
    world.received(client)
}

fn ask_long(world: &mut World, client: ClientId, query: &str) -> String {
    assert_eq!(world.ask(client, query), "", "{query} takes several slices");
    await_reply(world, client)
}

#[test]
fn each_query_sees_the_moment_at_which_it_began() {
    for query in [SUM, ALL] {
        let (mut world, _, writer) = world();
        let mut readers = Vec::new();
        for round in 0..4 {
            world.ask(writer, "MULTI");
            world.ask(writer, query);
            let expected = world.ask(writer, "EXEC").split_off("*1\r\n".len());
            let reader = world.connect();
            assert_eq!(world.ask(reader, query), "");
            readers.push((reader, expected));
            for number in (round..DOCUMENTS).step_by(3 + round) {
                let change =
                    ["HINCRBY # m 1", "DEL #", "HSET # t new n -1", "PEXPIRE # 1", "RENAME # #x"][number % 5];
                world.ask(writer, &change.replace('#', &format!("d:{number}")));
                // A short query sees the change at once, and ends before the long ones.
                let found = world.ask(writer, &format!("FT.SEARCH i w{number} NOCONTENT"));
                assert!(change != "DEL #" || found == "*1\r\n:0\r\n", "{found}");
            }
            world.advance_ms(2);
        }
        assert_ne!(readers[0].1, readers[1].1);
        for (reader, expected) in readers {
            assert!(await_reply(&mut world, reader) == expected, "{query}");
        }
        assert_eq!(world.engine.data.keyspace.db(0).readers_len(), 0);
    }
}

#[test]
fn a_query_outlives_its_index_and_not_its_database() {
    for (command, reply) in
        [("FT.DROPINDEX i DD", "1500"), ("FLUSHALL", "flushed"), ("SWAPDB 0 1", "replaced")]
    {
        let (mut world, reader, writer) = world();
        assert_eq!(world.ask(reader, SUM), "");
        assert_eq!(world.ask(writer, command), "+OK\r\n");
        assert!(await_reply(&mut world, reader).contains(reply), "{command}");
        let slices = (0..100).take_while(|_| {
            world.engine.data.index_slice();
            world.engine.data.has_index_work()
        });
        assert!((2..100).contains(&slices.count()), "the old index is freed in slices");
    }
}

#[test]
fn a_query_ends_with_its_client() {
    let (mut world, reader, _) = world();
    assert_eq!(world.ask(reader, ALL), "");
    world.engine.forget_client(reader);
    assert_eq!(world.engine.data.keyspace.db(0).readers_len(), 0);
    assert_eq!(world.engine.run_task_slice(), None);
    assert_eq!(world.engine.tasks.next_timeout(), None);
}

#[test]
fn a_query_waits_for_an_index_that_is_built_again() {
    let (mut world, reader, writer) = world();
    for number in DOCUMENTS..3 * DOCUMENTS {
        world.ask(writer, &format!("HSET d:{number} t old"));
    }
    let attachments = world.engine.attachments();
    world.engine.adopt(&attachments).expect("the definitions are valid");
    assert!(world.ask(writer, "FT.INFO i").contains("+indexing\r\n:1\r\n"));
    assert_eq!(ask_long(&mut world, reader, "FT.SEARCH i old LIMIT 0 0"), "*1\r\n:4500\r\n");
}

#[test]
fn a_query_that_expands_to_every_word_many_times_ends_at_its_timeout() {
    let (mut world, reader, _) = world();
    let query = format!("FT.SEARCH i -({}) TIMEOUT 2 DIALECT 2", ["%%%olden%%%"; 500].join("|"));
    world.ask(reader, "CONFIG SET search-on-timeout return");

    assert_eq!(ask_long(&mut world, reader, &query), "-Timeout limit was reached\r\n");
}

#[test]
fn the_timeout_does_not_cut_a_cursor_short() {
    let (mut world, reader, _) = world();
    world.ask(reader, "CONFIG SET search-on-timeout return");
    let steps: String = (0..20).map(|number| format!(" APPLY upper(@t) AS u{number}")).collect();
    let mut rows = |options: &str| {
        let query = format!("FT.AGGREGATE i old LOAD 1 @t{steps} TIMEOUT 1{options}");
        ask_long(&mut world, reader, &query).matches("u19\r").count()
    };
    assert!(rows("") < DOCUMENTS);
    assert_eq!(rows(" WITHCURSOR COUNT 2000"), DOCUMENTS);
}

/// How many slices a query takes, and its reply.
fn slices_of(world: &mut World, client: ClientId, query: &str) -> (usize, String) {
    let (mut slices, reply) = (1, world.ask(client, query));
    while world.session(client).blocked.is_some() {
        world.engine.run_task_slice();
        slices += 1;
    }
    (slices, reply + &world.received(client))
}

#[test]
fn dictionaries_polygons_and_long_expressions_are_worked_on_in_slices() {
    let (mut world, reader, writer) = world();
    let words: String = (0..5_000).map(|n| format!(" word{n}")).collect();
    world.ask(writer, &format!("FT.DICTADD d{words}"));
    let (slices, reply) =
        slices_of(&mut world, reader, "FT.SPELLCHECK i 'word4999x word4998' TERMS INCLUDE d TERMS EXCLUDE d");
    assert!(
        slices > 10 && reply.contains("\nword4999\r") && !reply.contains("word4998"),
        "{slices}: {reply}"
    );

    let diamond = |radius: f64| {
        let point = |n| format!("{} {}", radius * zigzag(n, 0), radius * zigzag(n, 100));
        format!("POLYGON(({}))", (0..=400).map(point).collect::<Vec<_>>().join(","))
    };
    world.ask(writer, "FT.CREATE shapes PREFIX 1 s: SCHEMA g GEOSHAPE");
    world.ask(writer, &format!("HSET s:1 g '{}'", diamond(1.0)));
    let query =
        format!("FT.SEARCH shapes '@g:[WITHIN $p]' NOCONTENT PARAMS 2 p '{}' DIALECT 3", diamond(2.0));
    let (slices, reply) = slices_of(&mut world, reader, &query);
    assert!(slices > 10 && reply.contains("s:1"), "{slices}: {reply}");

    let filter = format!(" FILTER '@n{}>0'", "+1".repeat(90)).repeat(100);
    let (slices, _) =
        slices_of(&mut world, reader, &format!("FT.AGGREGATE i * LOAD 1 @n{filter} TIMEOUT 10"));
    assert!((40..60).contains(&slices), "{slices} slices of 0.2 ms");
}

/// Goes from 1 to -1 and back in 400 steps.
fn zigzag(step: i32, shift: i32) -> f64 {
    f64::from(((step + shift) % 400 - 200).abs() - 100) / 100.0
}
