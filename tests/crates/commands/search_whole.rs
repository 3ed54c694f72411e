//! An answer is whole or an error, unless the user has asked for partial ones.

use squall_commands::ClientId;

use crate::search_answers::play_in;
use crate::world::World;

/// So many documents, each with a word and a tag of its own.
fn world(first_request: &str, documents: usize) -> (World, ClientId) {
    let mut world = World::start();
    let client = world.connect();
    world.ask(client, first_request);
    for n in 0..documents {
        world.ask(client, &format!("HSET d{n} t 'word{n} end' g tag{n} n {n}"));
    }
    (world, client)
}

#[test]
fn a_timeout_is_an_error_by_default() {
    play_in(
        &mut world("FT.CREATE i SCHEMA t TEXT g TAG", 5000).0,
        "FT.AGGREGATE i * GROUPBY 1 @g TIMEOUT 1 -> error: Timeout limit was reached
        FT.SEARCH i * SORTBY g TIMEOUT 1 -> error: Timeout limit was reached
        CONFIG SET search-timeout 1
        FT.SPELLCHECK i 'wordx1 wordx2 wordx3 wordx4 wordx5 ent' DISTANCE 4 -> error: Timeout limit was reached
        HELLO 3
        FT.AGGREGATE i * GROUPBY 1 @g -> error: Timeout limit was reached
        CONFIG SET search-on-timeout return
        FT.AGGREGATE i * GROUPBY 1 @g ~> warning: [Timeout limit was reached]",
    );
}

#[test]
fn the_default_timeout_is_enough_to_group_six_million_documents() {
    let (mut world, _) = world("FT.CREATE i SCHEMA k TAG n NUMERIC", 6000);
    let thousandth = world.engine.config.search_timeout_ms.div_ceil(1000);
    play_in(
        &mut world,
        &format!(
            "FT.AGGREGATE i * GROUPBY 1 @k REDUCE COUNT 0 AS c REDUCE MAX 1 @n AS m TIMEOUT {thousandth} ~> c 6000 m 5999"
        ),
    );
}

#[test]
fn a_pattern_stands_for_all_of_its_terms() {
    play_in(
        &mut world("FT.CREATE i SCHEMA t TEXT g TAG", 500).0,
        "FT.SEARCH i wor* LIMIT 0 0 -> [500]
        FT.SEARCH i 'wor* end' SLOP 0 INORDER LIMIT 0 0 -> [500]
        FT.SEARCH i 'end wor*' SLOP 0 INORDER LIMIT 0 0 -> [0]
        FT.SEARCH i -@g:{*ag*} LIMIT 0 0 -> [0]
        CONFIG SET search-max-prefix-expansions 20
        FT.SEARCH i wor* ~> error: Max prefix expansions
        FT.AGGREGATE i wor* WITHCURSOR ~> error: Max prefix expansions
        HELLO 3
        FT.SEARCH i wor* ~> error: Max prefix expansions
        CONFIG SET search-on-timeout return
        FT.SEARCH i wor* ~> warning: [Max prefix expansions
        HELLO 2
        FT.SEARCH i wor* LIMIT 0 0 -> [20]",
    );
}

#[test]
fn a_query_waits_for_the_new_fields_that_it_reads() {
    let (mut world, client) = world("PING", 10_000);
    play_in(
        &mut world,
        "FT.CREATE i SCHEMA t TEXT
        FT.SEARCH i end TIMEOUT 1 ~> error: The index is still being built
        MULTI
        FT.SEARCH i end
        EXEC ~> error: The index is still being built
        FT.SEARCH i end LIMIT 0 0 -> [10000]
        FT.ALTER i SCHEMA ADD n NUMERIC SORTABLE
        FT.SEARCH i word7 NOCONTENT TIMEOUT 1 -> [1 d7]
        FT.SEARCH i word7 SORTBY n TIMEOUT 1 ~> error: The index is still being built
        FT.AGGREGATE i word7 GROUPBY 1 @n TIMEOUT 1 ~> error: The index is still being built
        FT.SEARCH i '@n:[0 inf]' LIMIT 0 0 -> [10000]
        CONFIG SET search-on-timeout return
        FT.CREATE j SCHEMA t TEXT",
    );
    assert!(world.ask(client, "FT.SEARCH j end LIMIT 0 0").starts_with("*1\r\n:"));
}

#[test]
fn vectors_are_found_that_no_link_leads_to() {
    let (mut world, client) = world(
        "FT.CREATE i SCHEMA n NUMERIC v VECTOR HNSW 8 TYPE UINT8 DIM 2 DISTANCE_METRIC L2 EF_CONSTRUCTION 20",
        0,
    );
    for n in 0..4096 {
        world.ask(client, &format!("HSET d{n} v 00"));
    }
    play_in(&mut world, "FT.SEARCH i '@v:[VECTOR_RANGE 1 $q]' LIMIT 0 0 PARAMS 2 q 00 DIALECT 2 -> [4096]");
}

#[test]
fn the_timeout_covers_loading_and_a_first_read_that_needs_all_rows() {
    play_in(
        &mut world("FT.CREATE i SCHEMA g TAG", 3000).0,
        "FT.SEARCH i * LIMIT 0 3000 TIMEOUT 1 -> error: Timeout limit was reached
        FT.AGGREGATE i * GROUPBY 1 @g WITHCURSOR TIMEOUT 1 -> error: Timeout limit was reached
        FT.AGGREGATE i * LOAD 1 @g WITHCURSOR COUNT 5000 TIMEOUT 1 -> error: Timeout limit was reached
        FT.AGGREGATE i * LOAD 1 @g WITHCURSOR COUNT 100 TIMEOUT 1 ~> [[3000 [g
        CONFIG SET search-on-timeout return
        FT.AGGREGATE i * GROUPBY 1 @g WITHCURSOR TIMEOUT 1 ~> [[3000 [g
        HELLO 3
        FT.SEARCH i * LIMIT 0 3000 TIMEOUT 1 ~> warning: [Timeout limit was reached]",
    );
}

#[test]
fn a_cursor_has_all_rows_and_takes_little_from_a_cache() {
    let (mut world, _) = world("FT.CREATE i SCHEMA n NUMERIC", 10_000);
    let limit = world.engine.counted_bytes() + 100_000;
    play_in(
        &mut world,
        &format!(
            "FT.CONFIG SET MAXAGGREGATERESULTS 50
        FT.AGGREGATE i '@n:[0 99]' LOAD 1 @n WITHCURSOR ~> [n 99]] 0]
        CONFIG SET maxmemory-policy allkeys-lru maxmemory {limit}
        FT.AGGREGATE i * LOAD 1 @n WITHCURSOR COUNT 1 ~> error: OOM
        FT.AGGREGATE i '@n:[0 99]' LOAD 1 @n WITHCURSOR COUNT 1
        DBSIZE -> 10000"
        ),
    );
}
