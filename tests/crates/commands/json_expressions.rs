//! The expressions of JSONPath: filters and projections. Also FPHA and FORMAT.

use squall_commands::readers::{Reader, Verdict};
use squall_commands::session::Peer;
use squall_resp::{OwnedArgs, Value};

use crate::world::World;

const DOCUMENT: &str = r#"{"a":2,"b":4,"s":"größe","a+1":7,"x~y":8,"l":[3,1,2],"o":{"x":1,"y":[1.0]},
    "p":[{"n":1,"t":["u","v"]},{"n":-2.5,"t":[]},{"t":["v"],"w":"abc"}]}"#;

fn ask(world: &mut World, words: &[&str]) -> String {
    let client = world.connect();
    world.ask(client, "HELLO 3");
    let reply = world.send_words(client, &words.iter().map(|word| word.as_bytes()).collect::<Vec<_>>()).1;
    let reply =
        reply.strip_prefix('$').and_then(|bulk| bulk.split_once("\r\n")).map_or(&reply[..], |(_, text)| text);
    reply.trim_end().replace("\r\n", " ")
}

fn world() -> World {
    let mut world = World::start();
    assert_eq!(ask(&mut world, &["JSON.SET", "j", "$", DOCUMENT]), "+OK");
    world
}

fn expect(paths: &[(&str, &str)]) {
    let mut world = world();
    for (path, matches) in paths {
        assert_eq!(ask(&mut world, &["JSON.GET", "j", path]), *matches, "{path}");
    }
}

#[test]
fn filters_compute() {
    expect(&[
        ("$.p[?(!@.n)].w", r#"["abc"]"#),
        ("$.p[?!@.n==1 && !!@.n].n", "[-2.5]"),
        ("$.p[?!(@.w || @.n < 0)].n", "[1]"),
        ("$.l[?@ + $.a * 2 == 7]", "[3]"),
        ("$.l[?(@ + 1) * 2 == 6]", "[2]"),
        ("$.l[?@ % 2 == 1 && -@ < -1e0]", "[3]"),
        ("$.l[?@ / 0 == 0]", "[]"),
        ("$.l[?@ in [2.0, 3]]", "[3,2]"),
        ("$.l[?@ nin $.o.y]", "[3,2]"),
        ("$.p[?@.t subsetof ['v']].t", r#"[[],["v"]]"#),
        ("$.p[?@.t anyof ['u','x']].n", "[1]"),
        ("$.p[?@.t noneof ['v']].n", "[-2.5]"),
        ("$.p[?@.t size 2 || @.t empty true].n", "[1,-2.5]"),
        (r#"$[?@ == {"y":[1],"x":1}].x"#, "[1]"),
        ("$[?length(@) == 5]", r#"["größe"]"#),
        ("$.p[?count(@.t[*]) == 1].w", r#"["abc"]"#),
        ("$.p[?match(@.w, 'b')]", "[]"),
        ("$.p[?search(@.w, 'b') && match(@.w, concat('a', '.*'))].w", r#"["abc"]"#),
        ("$.p[?floor(@.n) == -3 && ceiling(abs(@.n)) == 3].n", "[-2.5]"),
    ]);
}

#[test]
fn projections_return_what_they_compute() {
    expect(&[
        ("$.a + 1", "[3]"),
        ("a * 1.5", "[3.0]"),
        ("$.a+1", "[7]"),
        ("$.x~y", "[8]"),
        ("-$.a", "[-2]"),
        ("($.a + $.b) / 2", "[3.0]"),
        ("length ( $.l )", "[3]"),
        ("$.l.min() + $.l.sum() + $.l.index(-1)", "[9.0]"),
        ("$.p[*].n.avg()", "[-0.75]"),
        ("$.o~", r#"["x","y"]"#),
        ("$.o.keys().last()", r#"["y"]"#),
        ("$.l.append($.o.y)", "[3,1,2,[1.0]]"),
        ("($..n)", "[1,-2.5]"),
        ("$.s * 2", "[]"),
        ("$.l.length(1)", "[]"),
    ]);
    let mut world = world();
    assert_eq!(ask(&mut world, &["JSON.GET", "j", "a + 1", "b"]), r#"{"a + 1":[3],"b":4}"#);
    assert_eq!(ask(&mut world, &["JSON.MGET", "j", "none", "$.l.first()"]), "*2 $3 [3] _");
    assert_eq!(ask(&mut world, &["JSON.RESP", "j", "$.a + 1"]), "*1 :3");
    for path in ["$.a + 1", "$.o~", "-$.a"] {
        assert!(ask(&mut world, &["JSON.SET", "j", path, "1"]).starts_with("-ERR only JSON.GET"), "{path}");
        assert!(ask(&mut world, &["JSON.DEL", "j", path]).starts_with("-ERR only JSON.GET"), "{path}");
    }
}

#[test]
fn long_and_deep_paths_are_errors() {
    let mut world = world();
    let many = |text: &str| text.repeat(20_000);
    assert_eq!(
        ask(&mut world, &["JSON.GET", "j", &format!("$.a{}", many("[?(@==2)]"))]),
        "-ERR a path can have 576 steps at most"
    );
    for path in [
        many("(") + "$.a",
        format!("$.a{}", many(".abs()")),
        format!("$[?{}@]", many("!")),
        many("- ") + "$.a",
        format!("$[?@=={}]", many("[")),
    ] {
        assert!(ask(&mut world, &["JSON.GET", "j", &path]).starts_with('-'), "{}", &path[..20]);
    }
    assert_eq!(ask(&mut world, &["JSON.GET", "j", &format!("$.a{}", "[?(@==2)]".repeat(570))]), "[2]");
    assert_eq!(ask(&mut world, &["JSON.GET", "j", &format!("$.l[?@==1{}]", many("||@.a.b==1"))]), "[1]");
    assert_eq!(ask(&mut world, &["JSON.GET", "j", &format!("$.a{}", many(" + 1"))]), "[20002]");
}

#[test]
fn fpha_rounds_arrays_of_floats() {
    let mut world = World::start();
    let document = r#"{"v":[0.3,3.14159265358979,1],"i":[1025,2],"m":[0.123456789,"x"]}"#;
    for (name, pi) in
        [("BF16", "3.14"), ("fp16", "3.14"), ("FP32", "3.1415927"), ("FP64", "3.14159265358979")]
    {
        assert_eq!(ask(&mut world, &["JSON.SET", "j", "$", document, "FPHA", name]), "+OK");
        assert_eq!(
            ask(&mut world, &["JSON.GET", "j"]),
            format!(r#"{{"v":[0.3,{pi},1.0],"i":[1025,2],"m":[0.123456789,"x"]}}"#)
        );
    }
    assert!(ask(&mut world, &["JSON.SET", "j", "$", "[1e9]", "FPHA", "FP16"]).contains("out of range"));
    assert_eq!(ask(&mut world, &["JSON.SET", "j", "$", "[1]", "FPHA", "FP8"]), "-ERR invalid FPHA type");
}

#[test]
fn format_chooses_the_kind_of_reply() {
    let mut world = world();
    world.engine.data.propagation.feeds_replicas = true;
    assert_eq!(ask(&mut world, &["JSON.GET", "j", "FORMAT", "EXPAND1", "$.o.*"]), "*1 *2 :1 $5 [1.0]");
    assert_eq!(ask(&mut world, &["JSON.ARRPOP", "j", "FORMAT", "EXPAND", "$.l", "0"]), "*1 :3");
    assert_eq!(world.propagated(), "SELECT 0\nJSON.ARRPOP j $.l 0");
    assert_eq!(ask(&mut world, &["JSON.ARRPOP", "j", "FORMAT", "STRINGS", "$.l"]), "*1 $1 2");
    assert!(ask(&mut world, &["JSON.ARRPOP", "j", "FORMAT", "EXPAND", ".l"]).starts_with('-'));
}

#[test]
fn options_that_change_no_value_are_not_propagated() {
    let mut world = world();
    world.engine.data.propagation.feeds_replicas = true;
    assert_eq!(ask(&mut world, &["JSON.SET", "j", "$.a", "1", "FORMAT", "JSON"]), "+OK");
    assert_eq!(world.propagated(), "SELECT 0\nJSON.SET j $.a 1");
}

/// The server that has answered HELLO with these names.
fn reader(server: &str, version: &str, module: &str) -> Reader {
    let bulk = |text: &str| Value::Bulk(text.as_bytes().to_vec().into());
    let mut hello = Vec::from(["server", server, "version", version, "modules"].map(bulk));
    hello.push(Value::Array(vec![Value::Array(vec![bulk("name"), bulk(module)])]));
    Reader::of_hello(&Value::Array(hello)).expect("a greeting").reader
}

/// A replica passes on the stream of a newer primary as it is.
#[test]
fn a_replica_gets_no_option_that_its_json_module_may_lack() {
    let applies = |reader: Reader, request: &str| {
        let words: Vec<&[u8]> = request.split(' ').map(str::as_bytes).collect();
        reader.judge(OwnedArgs::from_slices(&words).as_args()) == Verdict::Applies
    };
    let valkey = reader("valkey", "9.1.0", "json");
    let older_redis = reader("redis", "7.4.0", "ReJSON");
    for request in [
        "JSON.SET j $ 1 FORMAT JSON",
        "JSON.SET j $ 1 NX format STRING",
        "JSON.SET j $ [1.5] FPHA FP16",
        "JSON.ARRPOP j FORMAT EXPAND $..l",
    ] {
        assert!(!applies(valkey, request) && !applies(older_redis, request), "{request}");
        assert!(applies(reader("redis", "8.10.0", "ReJSON"), request), "{request}");
    }
    for request in ["JSON.SET j $ 1", "JSON.SET j $ 1 nx", "JSON.SET FORMAT FORMAT 1 XX"] {
        assert!(applies(valkey, request) && applies(older_redis, request), "{request}");
    }
    assert!(applies(older_redis, "JSON.ARRPOP j FORMAT 0"));
}

#[test]
fn what_redis_8_refuses_is_still_taken_from_the_log() {
    let mut world = world();
    let requests = [
        ["JSON.SET", "j", "$.a", "9223372036854775807 x"],
        ["JSON.NUMMULTBY", "j", "$.b", "9223372036854775807"],
        ["JSON.SET", "j", "$.c~", "1"],
    ];
    requests.iter().for_each(|request| assert!(ask(&mut world, request).starts_with('-'), "{request:?}"));
    let client = world.connect();
    world.session(client).peer = Peer::Primary;
    for request in requests {
        let _ = world.send_words(client, &request.map(str::as_bytes));
    }
    assert_eq!(
        ask(&mut world, &["JSON.GET", "j", "$['a','b','c~']"]),
        "[9223372036854775807,3.6893488147419103e19,1]"
    );
    assert_eq!(ask(&mut world, &["JSON.MSET", "j", "$.a", "1", "j", "$.no.such", "2"]), "_");
}

#[test]
fn the_last_member_takes_its_key_with_it() {
    let mut world = world();
    world.engine.data.propagation.feeds_replicas = true;
    assert_eq!(ask(&mut world, &["JSON.DEL", "j", "$.*"]), ":8");
    assert_eq!(ask(&mut world, &["EXISTS", "j"]), ":0");
    assert_eq!(world.propagated(), "SELECT 0\nJSON.DEL j $");
}

#[test]
fn a_replayed_delete_of_the_last_member_has_the_effect_that_its_author_gave_it() {
    use squall_store::rdb::Author;
    for (author, exists) in [(Author::Other, ":1"), (Author::Redis8, ":0")] {
        let mut world = world();
        let primary = world.connect();
        world.session(primary).peer = squall_commands::session::Peer::Primary;
        world.engine.data.author = author;
        _ = world.send(primary, "JSON.DEL j $.*");
        assert_eq!(ask(&mut world, &["EXISTS", "j"]), exists, "{author:?}");
    }
}
