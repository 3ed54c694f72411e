//! Indexes as commands use them: replies as RediSearch gives them, and what happens to indexes when keys change, expire,
//! are flushed or replaced.

use squall_commands::config::Config;
use squall_commands::{ClientId, Role};

use crate::search_slices::await_reply;
use crate::world::World;

fn world() -> (World, ClientId) {
    let mut world = World::start();
    let client = world.connect();
    assert_eq!(world.ask(client, "FT.CREATE i PREFIX 1 d: SCHEMA t TEXT n NUMERIC"), "+OK\r\n");
    (world, client)
}

/// The keys that a query finds, in order.
fn found(world: &mut World, client: ClientId, query: &str) -> Vec<String> {
    let reply = world.ask(client, &format!("FT.SEARCH i {query} NOCONTENT LIMIT 0 1000"))
        + &await_reply(world, client);
    assert!(reply.starts_with('*'), "{reply}");
    let mut keys: Vec<String> =
        reply.split("\r\n").filter(|line| line.starts_with("d:")).map(str::to_owned).collect();
    keys.sort();
    keys
}

#[test]
fn a_document_is_found_while_it_is_there() {
    let (mut world, client) = world();
    for request in ["HSET d:1 t hello", "HSET d:2 t hello n 2", "HSET d:3 t hello", "HSET e:1 t hello"] {
        world.ask(client, request);
    }
    assert_eq!(found(&mut world, client, "hello"), ["d:1", "d:2", "d:3"]);
    world.ask(client, "PEXPIRE d:1 100");
    world.ask(client, "HPEXPIRE d:2 200 FIELDS 1 t");
    world.advance_ms(150);
    world.ask(client, "HPEXPIRE d:2 200 FIELDS 1 n");
    assert_eq!(found(&mut world, client, "hello"), ["d:2", "d:3"]);
    world.advance_ms(100);
    assert_eq!(found(&mut world, client, "hello"), ["d:3"]);
    assert_eq!(found(&mut world, client, "'@n:[2 2]'"), ["d:2"], "its other field is still there");
    world.advance_ms(150);
    assert!(found(&mut world, client, "'@n:[2 2]'").is_empty());
    for (request, keys) in [
        ("SET d:3 text", vec![]),
        ("COPY e:1 d:4", vec!["d:4"]),
        ("RENAME d:4 d:5", vec!["d:5"]),
        ("MOVE d:5 1", vec![]),
        ("SWAPDB 0 1", vec!["d:5"]),
        ("HDEL d:5 t", vec![]),
    ] {
        world.ask(client, request);
        assert_eq!(found(&mut world, client, "hello"), keys, "{request}");
    }
}

#[test]
fn a_replica_hides_what_its_primary_has_not_deleted_yet() {
    let (mut world, client) = world();
    world.ask(client, "HSET d:1 t hello");
    world.ask(client, "PEXPIRE d:1 100");
    world.engine.data.role = Role::Replica;
    world.advance_ms(150);
    assert_eq!(found(&mut world, client, "hello"), Vec::<String>::new());
    assert!(world.engine.data.keyspace.db(0).contains(b"d:1"));
    world.engine.data.now.unix_us -= 100_000;
    assert_eq!(found(&mut world, client, "hello"), ["d:1"], "the clock was set back");
}

#[test]
fn indexes_are_part_of_the_dataset() {
    let (mut world, client) = world();
    for request in ["FT.ALTER i SCHEMA ADD g TAG", "FT.ALIASADD a i", "HSET d:1 t hello g x"] {
        world.ask(client, request);
    }
    let attachments = world.engine.attachments();
    assert_eq!(attachments.indexes.len(), 3);
    let copy = world.engine.data.create_keyspace();
    world.engine.replace_keyspace(copy);
    world.engine.adopt(&attachments).expect("the definitions are valid");
    assert_eq!(found(&mut world, client, "hello"), Vec::<String>::new());
    world.ask(client, "HSET d:2 t hello g x");
    assert_eq!(found(&mut world, client, "@g:{x}"), ["d:2"]);
    assert!(world.ask(client, "FT.SEARCH a * NOCONTENT").contains("d:2"));
    world.ask(client, "FT.DICTADD d word");
    world.ask(client, "FLUSHALL");
    assert_eq!(world.ask(client, "FT._LIST"), "*0\r\n");
    assert!(world.ask(client, "FT.DICTDUMP d").starts_with('-'));
}

#[test]
fn definitions_are_propagated_and_queries_are_not() {
    let (mut world, client) = world();
    world.engine.data.propagation.feeds_replicas = true;
    world.ask(client, "HSET d:1 t hello");
    world.propagated();
    world.ask(client, "FT.SEARCH i hello");
    assert_eq!(world.propagated(), "");
    world.ask(client, "FT.CREATE j SCHEMA t TEXT");
    assert!(world.propagated().contains("FT.CREATE j SCHEMA t TEXT"));
    world.ask(client, "FT.DROPINDEX i DD");
    let propagated = world.propagated();
    assert!(propagated.contains("FT.DROPINDEX i") && propagated.contains("DEL d:1"), "{propagated}");
    assert!(!propagated.contains("DD"), "{propagated}");
}

#[test]
fn an_index_counts_for_maxmemory_and_shrinks_with_its_documents() {
    let mut world = World::with(Config { maxmemory_bytes: 300_000, ..Config::default() });
    let client = world.connect();
    world.ask(client, "CONFIG SET maxmemory-policy allkeys-lru");
    world.ask(client, "FT.CREATE i PREFIX 1 d: SCHEMA t TEXT n NUMERIC SORTABLE");
    for number in 0..5000 {
        assert_eq!(world.ask(client, &format!("HSET d:{number} t word{number} n {number}")), ":2\r\n");
    }
    let keys = world.engine.data.keyspace.memory_bytes();
    assert!(world.engine.data.memory_bytes() <= 310_000);
    assert!(keys < 200_000, "the index takes a part of the limit, and the keys {keys}");
    assert_eq!(found(&mut world, client, "*").len(), world.engine.data.keyspace.len().min(1000));
}

#[test]
fn a_user_needs_all_documents_of_an_index() {
    let (mut world, client) = world();
    let user = world.connect();
    for (keys, may) in
        [("~d:*", true), ("%R~d*", true), ("~d:1*", false), ("%W~d:*", false), ("~other*", false)]
    {
        world.ask(client, &format!("ACL SETUSER u reset on >p +@all {keys}"));
        world.ask(user, "AUTH u p");
        for request in ["FT.SEARCH i *", "FT.AGGREGATE i *", "FT.INFO i"] {
            assert_eq!(!world.ask(user, request).starts_with("-NOPERM"), may, "{request} with {keys}");
        }
    }
}

#[test]
fn clients_learn_of_the_module() {
    let (mut world, client) = world();
    assert!(
        world.ask(client, "MODULE LIST").contains("$4\r\nname\r\n$6\r\nsearch\r\n$3\r\nver\r\n:81000\r\n")
    );
    assert!(world.ask(client, "ACL CAT search").contains("ft.search"));
}

#[test]
fn a_loaded_numeric_field_sorts_as_a_number() {
    let (mut world, client) = world();
    world.ask(client, "HSET d:1 n 149");
    world.ask(client, "HSET d:2 n 55.50");
    let reply = world.ask(client, "FT.AGGREGATE i * LOAD 1 @n SORTBY 1 @n MAX 1");
    assert!(reply.ends_with("$4\r\n55.5\r\n"), "{reply}");
}

#[test]
fn a_cursor_shows_each_row_once() {
    let (mut world, client) = world();
    for number in 0..7 {
        world.ask(client, &format!("HSET d:{number} t hello n {number}"));
    }
    let mut reply =
        world.ask(client, "FT.AGGREGATE i * LOAD 1 @n SORTBY 1 @n MAX 100 WITHCURSOR COUNT 3 MAXIDLE 1000");
    let mut seen = Vec::new();
    for _ in 0..3 {
        seen.extend(reply.split("$1\r\nn\r\n$1\r\n").skip(1).map(|rest| rest[..1].to_owned()));
        let id = reply.rsplit(':').next().unwrap_or_default().trim().to_owned();
        if id == "0" {
            break;
        }
        reply = world.ask(client, &format!("FT.CURSOR READ i {id}"));
    }
    assert_eq!(seen, ["0", "1", "2", "3", "4", "5", "6"]);
    let reply = world.ask(client, "FT.AGGREGATE i * WITHCURSOR COUNT 1 MAXIDLE 1000");
    let id = reply.rsplit(':').next().unwrap_or_default().trim().to_owned();
    world.advance_ms(1001);
    assert_eq!(world.ask(client, &format!("FT.CURSOR READ i {id}")), "-Cursor not found\r\n");
}

#[test]
fn completions_survive_a_dump_and_a_copy() {
    let (mut world, client) = world();
    for number in 0..1000 {
        world.ask(client, &format!("FT.SUGADD s text{number} {number}"));
    }
    world.ask(client, "COPY s copy");
    world.ask(client, "FT.SUGDEL s text999");
    assert_eq!(world.ask(client, "FT.SUGLEN copy"), ":1000\r\n");
    assert_eq!(world.ask(client, "FT.SUGGET copy text MAX 1"), "*1\r\n$7\r\ntext999\r\n");
    let dump =
        squall_store::rdb::dump(world.engine.data.keyspace.db(0).lookup(b"copy").expect("the key exists"));
    assert_eq!(world.send_words(client, &[b"RESTORE", b"back", b"0", &dump]).1, "+OK\r\n");
    assert_eq!(world.ask(client, "FT.SUGGET back text MAX 1"), "*1\r\n$7\r\ntext999\r\n");
}

#[test]
fn words_and_a_vector_rate_documents_together() {
    let (mut world, client) = world();
    world.ask(
        client,
        "FT.CREATE h PREFIX 1 d: SCHEMA t TEXT a-vector VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2",
    );
    for request in
        ["HSET d:1 t red a-vector aaaa", "HSET d:2 t red a-vector zaaa", "HSET d:3 t blue a-vector caaa"]
    {
        world.ask(client, request);
    }
    for (options, keys) in [
        ("", &["d:1", "d:2", "d:3"] as &[&str]),
        ("FILTER 3 blue POLICY BATCHES COMBINE LINEAR 4 ALPHA 0 BETA 1", &["d:3", "d:1", "d:2"]),
        ("KNN 2 K 1", &["d:1", "d:2"]),
        ("KNN 2 K 1 FILTER blue COMBINE LINEAR 4 ALPHA 0 BETA 1", &["d:3", "d:1", "d:2"]),
    ] {
        let request = format!("FT.HYBRID h SEARCH red VSIM @a-vector $q {options} PARAMS 2 q aaaa");
        let reply = world.ask(client, &request);
        let found: Vec<&str> = reply.split("\r\n").filter(|line| line.starts_with("d:")).collect();
        assert_eq!(found, keys, "{request}: {reply}");
    }
}

#[test]
fn a_profile_has_the_reply_and_the_parts_of_the_query() {
    let (mut world, client) = world();
    world.ask(client, "HSET d:1 t hello");
    let reply = world.ask(client, "FT.PROFILE i SEARCH QUERY hello|world NOCONTENT");
    let found = "*2\r\n*2\r\n:1\r\n$3\r\nd:1\r\n*4\r\n+Shards\r\n*1\r\n";
    assert!(reply.starts_with(found) && reply.ends_with("+Coordinator\r\n*0\r\n"), "{reply}");
    assert!(reply.contains("+UNION\r\n") && reply.contains("+Term\r\n+world\r\n"), "{reply}");
    world.ask(client, "HELLO 3");
    let reply = world.ask(client, "FT.PROFILE i AGGREGATE QUERY *");
    assert!(reply.starts_with("%2\r\n+Results\r\n%"), "{reply}");
}

#[test]
fn a_user_who_may_only_read_documents_deletes_none() {
    let (mut world, client) = world();
    world.ask(client, "HSET d:1 t hello");
    world.ask(client, "ACL SETUSER u on >p +@all %R~d:*");
    world.ask(client, "AUTH u p");
    for request in ["FT.DEL i d:1", "FT.DROPINDEX i DD", "FT.DROP i"] {
        assert!(world.ask(client, request).starts_with("-NOPERM"), "{request}");
    }
    assert_eq!(found(&mut world, client, "hello"), ["d:1"]);
}

#[test]
fn an_index_that_was_altered_by_its_alias_is_restored() {
    let (mut world, client) = world();
    for request in ["FT.ALIASADD a i", "FT.ALTER a SCHEMA ADD g TAG", "HSET d:1 g x"] {
        world.ask(client, request);
    }
    let attachments = world.engine.attachments();
    world.engine.adopt(&attachments).expect("the definitions are valid");
    assert_eq!(found(&mut world, client, "@g:{x}"), ["d:1"]);
}

#[test]
fn a_score_is_explained_by_its_words() {
    let (mut world, client) = world();
    world.ask(client, "HSET d:1 t 'red red shoe'");
    world.ask(client, "HSET d:2 t shoe");
    let reply = world.ask(client, "FT.SEARCH i 'red shoe' WITHSCORES EXPLAINSCORE NOCONTENT");
    for line in
        ["red: (0.84 = Weight 1.00 * IDF 0.69 * (F 2.00", "shoe: (0.15 = ", "Final BM25 : words BM25 0.99 *"]
    {
        assert!(reply.contains(line), "{reply}");
    }
}

#[test]
fn what_is_not_indexed_is_not_found() {
    let (mut world, client) = world();
    world.ask(client, "FT.ALTER i SCHEMA ADD s NUMERIC SORTABLE NOINDEX");
    world.ask(client, "HSET d:1 t 'the shoe' s 1 n 1");
    assert!(found(&mut world, client, "'@s:[1 1]'").is_empty());
    assert_eq!(found(&mut world, client, "'shoe (@n:[1 1])=>{$weight: 2}' DIALECT 2"), ["d:1"]);
    assert_eq!(world.ask(client, r#"FT.SEARCH i '"the shoe"'"#), "-Syntax error at offset 1 near the\r\n");
}

#[test]
fn words_that_sound_alike_are_explained_and_marked() {
    let (mut world, client) = world();
    world.ask(client, "FT.ALTER i SCHEMA ADD name TEXT PHONETIC dm:en");
    world.ask(client, "HSET d:1 name 'John Smith'");
    assert!(world.ask(client, "FT.EXPLAIN i jon").contains("  jon\n  <JN(expanded)\n"));
    assert!(world.ask(client, "FT.SEARCH i jon HIGHLIGHT").contains("<b>John</b> Smith"));
    assert_eq!(world.ask(client, "FT.SEARCH i jon VERBATIM"), "*1\r\n:0\r\n");
}

#[test]
fn a_hybrid_query_has_a_cursor_for_each_way() {
    let (mut world, client) = world();
    world.ask(client, "FT.CREATE h SCHEMA t TEXT v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2");
    for request in ["HSET d:1 t 'red x y' v aaaa", "HSET d:2 t red v zaaa", "HSET d:3 t blue v caaa"] {
        world.ask(client, request);
    }
    let reply = world.ask(client, "FT.HYBRID h SEARCH red VSIM @v $q PARAMS 2 q aaaa WITHCURSOR COUNT 2");
    let lines: Vec<&str> = reply.split("\r\n").collect();
    assert_eq!([lines[2], lines[5]], ["SEARCH", "VSIM"]);
    let [by_text, by_vector] = [&lines[3][1..], &lines[6][1..]];
    for (id, keys, is_last) in [
        (by_text, "d:2d:1", false),
        (by_text, "", true),
        (by_vector, "d:1d:3", false),
        (by_vector, "d:2", true),
    ] {
        let reply = world.ask(client, &format!("FT.CURSOR READ h {id}"));
        assert_eq!(reply.split("\r\n").filter(|line| line.starts_with("d:")).collect::<String>(), keys);
        assert_eq!(reply.ends_with("\r\n:0\r\n"), is_last, "{reply}");
    }
}

#[test]
fn a_profile_counts_what_each_part_finds() {
    let (mut world, client) = world();
    for number in 0..60 {
        let words =
            [(2, "two "), (3, "three")].map(|(each, word)| if number % each == 0 { word } else { "" });
        world.ask(client, &format!("HSET d:{number} t '{}' n {number}", words.concat()));
    }
    let reply = world.ask(client, "FT.PROFILE i SEARCH QUERY 'two -three @n:[0 29]' LIMIT 0 4 DIALECT 2");
    let lines: Vec<&str> = reply.split("\r\n").collect();
    let behind = |name: &str, distance: usize| -> Vec<&str> {
        lines.windows(3).filter(|three| three[0] == name).map(|three| three[distance]).collect()
    };
    let kinds = "+INTERSECT+TEXT+NOT+TEXT+NUMERIC+Index+Scorer+Sorter+Loader";
    assert_eq!(behind("+Type", 1).concat(), kinds);
    assert_eq!(behind("+Counter", 1).concat(), ":10:30:40:20:30:10:10:4:4");
    let times: Vec<f64> = behind("+Time", 2).iter().map(|time| time.parse().expect("a number")).collect();
    assert!(times[0] > times[2] && times[2] > times[3] && times[3] > 0.0 && times[8] > 0.0, "{times:?}");
}

#[test]
fn edges_on_the_earth_are_the_shortest_ways() {
    let (mut world, client) = world();
    world.ask(client, "FT.ALTER i SCHEMA ADD earth GEOSHAPE map GEOSHAPE FLAT");
    for (key, shape) in [
        ("north", "POINT(0 61)"),
        ("south", "POINT(0 41)"),
        ("west", "POINT(-179 0)"),
        ("pole", "POINT(0 89)"),
        ("strip", "POLYGON((175 -1,-175 -1,-175 1,175 1,175 -1))"),
    ] {
        world.ask(client, &format!("HSET d:{key} earth '{shape}' map '{shape}'"));
    }
    let (band, pacific) =
        ("POLYGON((-40 40,40 40,40 60,-40 60))", "POLYGON((170 -10,170 10,-30 10,-30 -10))");
    for (field, relation, shape, keys) in [
        ("earth", "WITHIN", band, "d:north"),
        ("map", "WITHIN", band, "d:south"),
        ("earth", "DISJOINT", band, "d:pole d:south d:strip d:west"),
        ("earth", "WITHIN", pacific, "d:strip d:west"),
        ("earth", "INTERSECTS", "POLYGON((0 80,120 80,-120 80))", "d:pole"),
        ("earth", "CONTAINS", "POINT(180 0)", "d:strip"),
        ("earth", "CONTAINS", "POLYGON((179.9 0,-179.9 0,180 0.1))", "d:strip"),
        ("earth", "INTERSECTS", "POLYGON((178 0.5,178.1 0.5,178 1.5))", "d:strip"),
        ("earth", "CONTAINS", "POLYGON((178 0.5,178.1 0.5,178 1.5))", ""),
    ] {
        let query = format!("'@{field}:[{relation} $s]' PARAMS 2 s '{shape}' DIALECT 2");
        assert_eq!(found(&mut world, client, &query).join(" "), keys, "{query}");
    }
}

#[test]
fn incomplete_schemas_and_shapes_are_refused() {
    let (mut world, client) = world();
    world.ask(client, "FT.ALTER i SCHEMA ADD s GEOSHAPE");
    for (request, error) in [
        ("FT.CREATE j ON HASH SCHEMA", "Fields arguments are missing"),
        (
            "FT.CREATE j SCHEMA v VECTOR FLAT 8 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2",
            "Expected 8 parameters but got 6",
        ),
        (
            "FT.SEARCH i '@s:[WITHIN $s]' PARAMS 2 s 'POLYGON((0 0,1 1))' DIALECT 2",
            "Error querying geoshape index: invalid geometry: Geometry has too few points",
        ),
    ] {
        assert_eq!(world.ask(client, request), format!("-{error}\r\n"));
    }
    assert_eq!(world.engine.data.indexes.len(), 1);
}

#[test]
fn fuzzy_words_find_their_neighbours_in_a_large_vocabulary() {
    let (mut world, client) = world();
    for number in 1000..2500 {
        world.ask(client, &format!("HSET d:{number} t w{number}"));
        world.ask(client, &format!("FT.SUGADD s w{number}suffix 1"));
    }
    let near: Vec<_> = (0..10).map(|digit| format!("24{digit}7")).collect();
    let numbers = |reply: String, before: &str| {
        let lines = reply.lines().filter_map(|line| Some(line.strip_prefix(before)?[..4].to_owned()));
        lines.filter(|number| !number.contains('x')).collect::<Vec<_>>()
    };
    assert_eq!(numbers(found(&mut world, client, "%w24x7%").join("\n"), "d:"), near);
    assert_eq!(
        numbers(world.ask(client, "FT.SPELLCHECK i w24x7") + &await_reply(&mut world, client), "w"),
        near
    );
    assert_eq!(numbers(world.ask(client, "FT.SUGGET s w24x7su FUZZY MAX 100"), "w"), near);
}
