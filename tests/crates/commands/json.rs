//! JSON documents: replies with both kinds of paths, what is propagated and published, and input that changes nothing.

use squall_commands::ClientId;
use squall_commands::config::{Config, Protection};

use crate::world::World;

fn world() -> (World, ClientId) {
    let mut world = World::with(Config { enable_debug_command: Protection::Yes, ..Config::default() });
    let client = world.connect();
    (world, client)
}

/// Sends a request whose words are separated by blanks. JSON in it has none, and keeps its quotes.
fn ask(world: &mut World, client: ClientId, request: &str) -> String {
    let words: Vec<&[u8]> = request.split(' ').map(str::as_bytes).collect();
    world.send_words(client, &words).1
}

fn bulk(text: &str) -> String {
    format!("${}\r\n{text}\r\n", text.len())
}

/// Sends requests, and compares their replies.
fn expect(world: &mut World, client: ClientId, requests: &[(&str, &str)]) {
    for (request, reply) in requests {
        let reply = match reply.as_bytes().first() {
            Some(b'+' | b'-' | b':' | b'*' | b'$' | b',' | b'%' | b'_') => format!("{reply}\r\n"),
            _ => bulk(reply),
        };
        assert_eq!(ask(world, client, request), reply, "{request}");
    }
}

#[test]
fn a_path_with_a_root_answers_with_all_matches() {
    let (mut world, client) = world();
    expect(
        &mut world,
        client,
        &[
            (r#"JSON.SET k $ {"a":2,"b":[1,2.5,"x",null,true],"c":{"a":"deep","d":1.0}}"#, "+OK"),
            ("JSON.GET k $.a", "[2]"),
            ("JSON.GET k .a", "2"),
            ("JSON.GET k $..a", r#"[2,"deep"]"#),
            ("JSON.GET k ..a", "2"),
            ("JSON.GET k $.a $.b[1:3]", r#"{"$.a":[2],"$.b[1:3]":[2.5,"x"]}"#),
            ("JSON.GET k .a .c.d", r#"{".a":2,".c.d":1.0}"#),
            ("JSON.GET k INDENT > NEWLINE | SPACE _ $.c", r#"[|>{|>>"a":_"deep",|>>"d":_1.0|>}|]"#),
            ("JSON.GET k $.none", "[]"),
            ("JSON.GET k .none", "-ERR Path '$.none' does not exist"),
            ("JSON.GET none", "$-1"),
            ("JSON.GET k $.b[?(@>1)]", "[2.5]"),
            (r#"JSON.GET k $[?(@.d==1&&@.a=~"^d")].a"#, r#"["deep"]"#),
            ("JSON.MGET k none $.a", "*2\r\n$3\r\n[2]\r\n$-1"),
            ("JSON.TYPE k $.*", "*3\r\n$7\r\ninteger\r\n$5\r\narray\r\n$6\r\nobject"),
            ("TYPE k", "+ReJSON-RL"),
        ],
    );
}

#[test]
fn values_change_in_place() {
    let (mut world, client) = world();
    expect(
        &mut world,
        client,
        &[
            (r#"JSON.SET k $ {"n":1,"s":"é","t":true,"l":[1,2,3],"o":{"l":[4],"n":2}}"#, "+OK"),
            ("JSON.NUMINCRBY k $..n 2", "[3,4]"),
            ("JSON.NUMINCRBY k .n 0.5", "3.5"),
            ("JSON.NUMMULTBY k $.*.n 2", "[8]"),
            (r#"JSON.STRAPPEND k .s "x""#, ":3"),
            ("JSON.TOGGLE k $.*", "*5\r\n$-1\r\n$-1\r\n:0\r\n$-1\r\n$-1"),
            ("JSON.ARRAPPEND k $..l 8 9", "*2\r\n:5\r\n:3"),
            ("JSON.ARRINSERT k .l -1 7", ":6"),
            ("JSON.ARRINSERT k .l 99 7", "-ERR index out of bounds"),
            ("JSON.ARRPOP k .l", "9"),
            ("JSON.ARRPOP k $.l 0", "*1\r\n$1\r\n1"),
            ("JSON.ARRTRIM k $.l 1 -2", "*1\r\n:2"),
            ("JSON.GET k .l", "[3,8]"),
            ("JSON.ARRINDEX k .l 8", ":1"),
            ("JSON.SET k $.new 1", "+OK"),
            ("JSON.SET k $.new.x 1", "$-1"),
            ("JSON.SET k $.l[2] 1", "-ERR array index out of range"),
            ("JSON.DEL k $..l", ":2"),
            (r#"JSON.MERGE k $ {"s":null,"o":{"m":1},"t":[]}"#, "+OK"),
            ("JSON.GET k", r#"{"n":3.5,"t":[],"o":{"n":8,"m":1},"new":1}"#),
            ("JSON.CLEAR k $.*", ":3"),
            ("JSON.GET k", r#"{"n":0,"t":[],"o":{},"new":0}"#),
            ("JSON.DEL k", ":1"),
            ("EXISTS k", ":0"),
        ],
    );
}

#[test]
fn numbers_are_as_precise_as_they_were_written() {
    let (mut world, client) = world();
    let written = "[1,1.0,1e2,-0,1e-7,9223372036854775807,18446744073709551615,18446744073709551616,-9223372036854775808]";
    let printed = "[1,1.0,100.0,-0.0,1e-7,9223372036854775807,18446744073709551615,1.8446744073709552e19,-9223372036854775808]";
    expect(
        &mut world,
        client,
        &[
            (&format!("JSON.SET k $ {written}"), "+OK"),
            ("JSON.GET k", printed),
            ("JSON.NUMINCRBY k $[5] 1", "[9223372036854775808]"),
            ("JSON.SET k $ 2", "+OK"),
            ("JSON.NUMPOWBY k $ 62", "[4611686018427387904]"),
            ("JSON.NUMPOWBY k $ 62", "-ERR numeric overflow"),
            ("JSON.GET k", "4611686018427387904"),
        ],
    );
}

#[test]
fn resp3_has_types_of_its_own() {
    let (mut world, client) = world();
    world.ask(client, "HELLO 3");
    expect(
        &mut world,
        client,
        &[
            (r#"JSON.SET k $ {"i":1,"f":1.5,"o":{"a":[true,null]}}"#, "+OK"),
            ("JSON.GET k FORMAT EXPAND $.*", "*1\r\n*3\r\n:1\r\n,1.5\r\n%1\r\n$1\r\na\r\n*2\r\n#t\r\n_"),
            ("JSON.NUMINCRBY k $.* 1", "*3\r\n:2\r\n,2.5\r\n_"),
            ("JSON.NUMINCRBY k .none 1", "*0"),
            ("JSON.TYPE k .i", "*1\r\n$7\r\ninteger"),
            ("JSON.RESP k .o", "*3\r\n+{\r\n$1\r\na\r\n*3\r\n+[\r\n+true\r\n_"),
        ],
    );
}

#[test]
fn a_condition_is_replicated_as_its_effect() {
    let (mut world, client) = world();
    world.engine.data.propagation.feeds_replicas = true;
    for (request, propagated) in [
        ("JSON.SET k $ {} XX", ""),
        ("JSON.SET k $ {} NX", "JSON.SET k $ {}"),
        ("JSON.SET k $ [] NX", ""),
        ("JSON.SET k $.a 1", "JSON.SET k $.a 1"),
        ("JSON.SET k $.b.c 1", ""),
        ("JSON.DEL k $.none", ""),
        ("JSON.NUMINCRBY k $.none 1", ""),
        ("JSON.CLEAR k $.a", "JSON.CLEAR k $.a"),
        ("JSON.CLEAR k $.a", ""),
        ("JSON.MSET k $.a 1 l $ 2", "JSON.MSET k $.a 1 l $ 2"),
    ] {
        ask(&mut world, client, request);
        let effects = world.propagated();
        assert_eq!(effects.trim_start_matches("SELECT 0\n"), propagated, "{request}");
    }
}

#[test]
fn bad_input_changes_nothing() {
    let (mut world, client) = world();
    expect(&mut world, client, &[("SET s x", "+OK"), (r#"JSON.SET k $ {"a":[1,{}],"b":1}"#, "+OK")]);
    let digest = world.ask(client, "DEBUG DIGEST");
    let deep = |depth| format!("JSON.SET k $.a {}{}", "[".repeat(depth), "]".repeat(depth));
    let filter = format!("JSON.GET k $[?{}1{}]", "(".repeat(5000), ")".repeat(5000));
    for (request, error) in [
        ("JSON.SET k $ {\"a\":1", "EOF while parsing an object at line 1 column 6"),
        ("JSON.SET k $ [1,]", "trailing comma at line 1 column 4"),
        ("JSON.SET k $ nulx", "expected ident at line 1 column 4"),
        ("JSON.SET k $ \"\\ud800\"", "unexpected end of hex escape at line 1 column 8"),
        ("JSON.SET k $ 1e999", "number out of range at line 1 column 5"),
        (&deep(128), "recursion limit exceeded at line 1 column 128"),
        (&deep(200_000), "recursion limit exceeded at line 1 column 128"),
        (
            "JSON.SET k $.a[ 1",
            "Error occurred on position 4, \"$.a[ <<<<----\", expected one of the following: ",
        ),
        (
            "JSON.GET k $..[::0]",
            "Error occurred on position 6, \"$..[:: ---->>>> 0]\", expected one of the following: pos_number.",
        ),
        (&filter, "Error occurred on position "),
        ("JSON.GET k $..*..*..*..*", "ERR a path can have '..' 3 times at most"),
        ("JSON.SET k $..new 1", "Err wrong static path"),
        ("JSON.SET none $.a 1", "ERR new objects must be created at the root"),
        ("JSON.MSET k $ 1 none $.a 1", "ERR new objects must be created at the root"),
        ("JSON.MSET k $ 1 s $ 1", "Existing key has wrong Redis type"),
        ("JSON.ARRAPPEND k $.a 1 x", "expected value at line 1 column 1"),
        ("JSON.NUMINCRBY k $.b x", "ERR expected value at line 1 column 1"),
        ("JSON.SET k $ 1 NX XX", "ERR syntax error"),
        ("JSON.SET k $", "ERR wrong number of arguments for 'json.set' command"),
        ("JSON.GET s", "Existing key has wrong Redis type"),
    ] {
        let reply = ask(&mut world, client, request);
        assert!(reply.starts_with(&format!("-{error}")), "{}: {reply}", &request[..request.len().min(60)]);
    }
    let (_, reply) = world.send_words(client, &[b"JSON.SET", b"k", b"$", b"\"\xc3\""]);
    assert_eq!(reply, "-Couldn't parse as UTF-8 string\r\n");
    assert_eq!(world.ask(client, "DEBUG DIGEST"), digest);
}

/// A document grows deeper than one text may be, up to a limit that no recursion minds.
#[test]
fn nesting_has_a_limit() {
    let (mut world, client) = world();
    let text = format!("{}{}", "[".repeat(127), "]".repeat(127));
    expect(&mut world, client, &[(&format!("JSON.SET k $ {text}"), "+OK")]);
    for level in 1..5 {
        let path = format!("${}", "[0]".repeat(126 * level));
        let reply = ask(&mut world, client, &format!("JSON.SET k {path} {text}"));
        match level {
            1..=3 => assert_eq!(reply, "+OK\r\n"),
            _ => assert_eq!(reply, "-ERR documents cannot nest deeper than 512 levels\r\n"),
        }
    }
    expect(
        &mut world,
        client,
        &[("JSON.ARRLEN k $..[0]", &format!("*504{}", "\r\n:1".repeat(503) + "\r\n:0"))],
    );
    expect(&mut world, client, &[("COPY k l", ":1"), ("JSON.DEL l $..[0]", ":1"), ("JSON.GET l", "[]")]);
}

#[test]
fn tools_find_the_module() {
    let (mut world, client) = world();
    let modules = world.ask(client, "MODULE LIST");
    assert!(modules.contains("$4\r\nname\r\n$6\r\nReJSON\r\n$3\r\nver\r\n:81000\r\n"), "{modules}");
    assert!(world.ask(client, "HELLO").contains("ReJSON"));
    assert!(world.ask(client, "INFO modules").contains("module:name=ReJSON,ver=81000,"));
    assert!(world.ask(client, "COMMAND INFO json.set").contains("json.set"));
    assert!(world.ask(client, "COMMAND LIST FILTERBY MODULE ReJSON").starts_with("*25\r\n"));
    expect(&mut world, client, &[("COMMAND GETKEYS JSON.MGET a b $", "*2\r\n$1\r\na\r\n$1\r\nb")]);
}

/// Many children are changed together. The same change for each child by itself is the model.
#[test]
fn a_change_of_many_children_equals_one_change_for_each() {
    let (mut world, client) = world();
    let child = |n: usize| {
        [n.to_string(), format!(r#""{}""#, "x".repeat(n * n / 4)), format!("[{n}]")][n % 3].clone()
    };
    let array = format!(r#"{{"in":[{}]}}"#, (0..300).map(child).collect::<Vec<_>>().join(","));
    let members = (0..300).map(|n| format!(r#""k{n}":{}"#, child(n)));
    let object = format!(r#"{{"in":{{{}}}}}"#, members.collect::<Vec<_>>().join(","));
    for (text, before, after) in [(&array, "", ""), (&object, "'k", "'")] {
        let names: Vec<String> = (5..290).step_by(2).map(|n| format!("{before}{n}{after}")).collect();
        for change in
            ["SET # 7", "DEL #", "CLEAR #", "NUMINCRBY # 0.5", "ARRAPPEND # 1", r#"MERGE # {"a":1}"#]
        {
            let mut changed = |key: &str, lists: &[String]| {
                ask(&mut world, client, &format!("JSON.SET {key} $ {text}"));
                for list in lists.iter().rev() {
                    ask(
                        &mut world,
                        client,
                        &format!("JSON.{}", change.replace('#', &format!("{key} $.in[{list}]"))),
                    );
                }
                [".".to_owned(), format!("$.in[{}]", names.join(","))]
                    .map(|path| ask(&mut world, client, &format!("JSON.GET {key} {path}")))
            };
            let together = changed("together", &[names.join(",")]);
            assert!(together == changed("each", &names) && together[0] != bulk(text), "{change}");
        }
    }
}
