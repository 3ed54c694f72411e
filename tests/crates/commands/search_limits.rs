//! Short requests that ask for more time or memory than there is: they fail or time out, and change nothing.

use squall_commands::ClientId;

use crate::search_slices::await_reply;
use crate::world::World;

/// Sends a request whose words are separated by `;`.
fn ask(world: &mut World, client: ClientId, request: &str) -> String {
    let words: Vec<&[u8]> = request.split(';').map(str::as_bytes).collect();
    world.send_words(client, &words).1 + &await_reply(world, client)
}

fn world() -> (World, ClientId) {
    let mut world = World::start();
    let client = world.connect();
    world.ask(client, "CONFIG SET search-on-timeout fail search-timeout 20 search-default-dialect 2");
    world.ask(client, "FT.CREATE i SCHEMA t TEXT");
    ask(&mut world, client, &format!("HSET;d;t;{} {}c", "a".repeat(100_000), "b ".repeat(50_000)));
    (world, client)
}

#[test]
fn a_query_that_multiplies_itself_is_refused() {
    let (mut world, client) = world();
    let (large, names) = ("x".repeat(1 << 20), (0..5000).map(|n| format!(";f{n}")).collect::<String>());
    let doubled = r#";APPLY;format("%s%s",@x,@x);AS;x"#.repeat(60);
    let chains = "(".repeat(90) + "1" + &("+1".repeat(900) + ")").repeat(90);
    for (request, error) in [
        (
            format!("FT.SEARCH;i;{};PARAMS;2;p;{large}", "$p ".repeat(100_000)),
            "-Parameter `p` is used too often",
        ),
        (format!("FT.SEARCH;i;b;HIGHLIGHT;TAGS;{large};y"), "-Bad arguments for HIGHLIGHT"),
        (format!("FT.SEARCH;i;b;SUMMARIZE;SEPARATOR;{large}"), "-Bad arguments for SUMMARIZE"),
        (format!("FT.AGGREGATE;i;*;APPLY;'ab';AS;x{doubled}"), "-The result of format is too long"),
        (format!("FT.AGGREGATE;i;*;APPLY;{chains};AS;x"), "-Syntax error: the expression is too long"),
        (format!("FT.AGGREGATE;i;*;LOAD;5000{names}"), "-An aggregation has at most 4096"),
        (
            format!("FT.AGGREGATE;i;*{}", ";GROUPBY;0;REDUCE;TOLIST;1;@t;AS;t".repeat(50_000)),
            "-An aggregation has",
        ),
    ] {
        let reply = ask(&mut world, client, &request);
        assert!(reply.starts_with(error), "{error}: {reply:.100}");
    }
}

#[test]
fn long_words_and_long_documents_count_for_the_timeout() {
    let (mut world, client) = world();
    for query in [
        format!("w'*{}b'", "a".repeat(50_000)),
        ["b"; 1000].join("|") + ";SCORER;TFIDF",
        "b ".repeat(100) + "c;SLOP;0",
        ["b"; 1000].join("|") + ";WITHSCORES;SCORER;BM25",
    ] {
        let reply = ask(&mut world, client, &format!("FT.SEARCH;i;{query};NOCONTENT"));
        assert_eq!(reply, "-Timeout limit was reached\r\n", "{query:.20}");
    }
    let misspelt = format!("FT.SEARCH;i;%%{}z%%;NOCONTENT", "a".repeat(100_000));
    assert_eq!(ask(&mut world, client, &misspelt), "*2\r\n:1\r\n$1\r\nd\r\n");
}

#[test]
fn a_path_that_costs_too_much_is_refused() {
    let (mut world, client) = world();
    let (nested, long) = (r#"{"a":"#.repeat(10) + "1" + &"}".repeat(10), "a".repeat(1 << 20));
    let wide = format!("[{}0]", "0,".repeat(50_000));
    for (key, text) in [("nested", nested), ("wide", wide), ("long", format!(r#"["{long}"]"#))] {
        assert_eq!(ask(&mut world, client, &format!("JSON.SET;{key};$;{text}")), "+OK\r\n");
    }
    let (lists, changes) = (format!("[{}'a']", "'a',".repeat(19)).repeat(10), world.engine.data.dirty);
    for request in [
        format!("JSON.GET;nested;${lists}"),
        format!("JSON.DEL;nested;${lists}"),
        format!("JSON.MGET;nested;${lists}"),
        format!("JSON.MSET;wide;$[0];1;nested;${lists};2"),
        "JSON.GET;wide;$[?($[?(@<0)])]".to_owned(),
        format!(r#"JSON.SET;wide;$[*];"{long}""#),
        format!(r#"JSON.MERGE;wide;$[*];"{long}""#),
        format!(r#"JSON.STRAPPEND;wide;$[*];"{long}""#),
        format!("JSON.GET;long;$[{}0]", "0,".repeat(50_000)),
        r#"JSON.GET;long;$[?(@=~"(a?){100}b")]"#.to_owned(),
    ] {
        let reply = ask(&mut world, client, &request);
        assert!(reply.starts_with("-ERR the path visits or matches too much"), "{request:.40}: {reply:.100}");
    }
    assert_eq!(world.engine.data.dirty, changes);
    assert_eq!(ask(&mut world, client, "JSON.GET;nested;$..[?(@==1)]"), "$3\r\n[1]\r\n");

    assert!(ask(&mut world, client, &format!("JSON.GET;wide;INDENT;{long};$")).starts_with("-ERR INDENT"));
    ask(&mut world, client, &format!("FT.CREATE;j;ON;JSON;PREFIX;1;nested;SCHEMA;${lists};AS;n;NUMERIC"));
    assert!(world.ask(client, "FT.INFO j").contains("+The path visits or matches too much"));
    world.ask(client, "FT.CREATE k ON JSON PREFIX 1 nested SCHEMA $.n NUMERIC");
    for query in ["FT.SEARCH;k;*;RETURN", "FT.AGGREGATE;k;*;LOAD"] {
        assert!(ask(&mut world, client, &format!("{query};1;${lists}")).starts_with("-The path visits"));
    }
}

#[test]
fn a_search_among_vectors_reports_its_timeout() {
    let (mut world, client) = world();
    let vector = "@".repeat(4 * 8192);
    world.ask(
        client,
        "FT.CREATE j PREFIX 1 v SCHEMA t TEXT v VECTOR FLAT 6 TYPE FLOAT32 DIM 8192 DISTANCE_METRIC L2",
    );
    for key in 0..500 {
        ask(&mut world, client, &format!("HSET;v{key};v;{vector}"));
    }
    let options = format!("PARAMS;2;p;{vector};TIMEOUT;1");
    let reply = ask(&mut world, client, &format!("FT.SEARCH;j;*=>[KNN 1 @v $p];{options}"));
    assert_eq!(reply, "-Timeout limit was reached\r\n");
    world.ask(client, "CONFIG SET search-on-timeout return");
    let reply = ask(&mut world, client, &format!("FT.HYBRID;j;SEARCH;a1;VSIM;@v;$p;{options}"));
    assert!(reply.contains("*1\r\n$32\r\nTimeout limit was reached (VSIM)"), "{reply}");
}
