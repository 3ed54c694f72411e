//! Vector sets beyond the recorded replies of Redis: RESP3, what is propagated, bad input, names in order.

use squall_commands::ClientId;
use squall_commands::config::{Config, Protection};

use crate::world::World;

fn with_elements(count: usize) -> (World, ClientId) {
    let mut world = World::with(Config { enable_debug_command: Protection::Yes, ..Config::default() });
    let client = world.connect();
    for number in 0..count {
        let added = world.ask(client, &format!("VADD k VALUES 3 {} 1 {number} e{number:02}", number % 7));
        assert_eq!(added, ":1\r\n");
    }
    (world, client)
}

#[test]
fn resp3_has_booleans_doubles_and_maps() {
    let (mut world, client) = with_elements(1);
    world.ask(client, "HELLO 3");
    for (request, reply) in [
        ("VADD k VALUES 3 1 0 0 a", "#t\r\n"),
        ("VADD k VALUES 3 1 0 0 a", "#f\r\n"),
        ("VISMEMBER k a", "#t\r\n"),
        ("VSETATTR k a x", "#t\r\n"),
        ("VREM k e00", "#t\r\n"),
        ("VEMB k a", "*3\r\n,1\r\n,0\r\n,0\r\n"),
        ("VSIM k ELE a", "*1\r\n$1\r\na\r\n"),
        ("VSIM k ELE a WITHSCORES", "%1\r\n$1\r\na\r\n,1\r\n"),
        ("VSIM k ELE a WITHATTRIBS", "%1\r\n$1\r\na\r\n$1\r\nx\r\n"),
        ("VSIM k ELE a WITHSCORES WITHATTRIBS", "%1\r\n$1\r\na\r\n*2\r\n,1\r\n$1\r\nx\r\n"),
        ("VSIM missing ELE a WITHSCORES", "*0\r\n"),
        ("VLINKS k missing", "_\r\n"),
    ] {
        assert_eq!(world.ask(client, request), reply, "{request}");
    }
    assert!(world.ask(client, "VINFO k").starts_with("%9\r\n+quant-type\r\n+int8\r\n+hnsw-m\r\n:16\r\n"));
}

#[test]
fn a_changed_vector_is_propagated_and_the_same_one_is_not() {
    let (mut world, client) = with_elements(2);
    world.engine.data.propagation.feeds_replicas = true;
    world.ask(client, "VADD k VALUES 3 1 1 1 e00");
    assert!(world.propagated().contains("VADD"));
    for request in ["VADD k VALUES 3 1 1 1 e00", "VSETATTR k missing x", "VREM k missing"] {
        assert_eq!(world.ask(client, request), ":0\r\n");
        assert_eq!(world.propagated(), "", "{request}");
    }
    world.ask(client, "VADD k VALUES 3 1 2 1 CAS cas SETATTR CAS");
    assert_eq!(
        world.propagated(),
        "VADD k VALUES 3 1 2 1 CAS SETATTR CAS",
        "Redis 8.2 cannot load the option"
    );
}

#[test]
fn bad_input_changes_nothing() {
    let (mut world, client) = with_elements(2);
    let before = world.ask(client, "DEBUG DIGEST");
    let deep = format!("{}1{}", "(".repeat(100_000), ")".repeat(100_000));
    assert_eq!(
        world.ask(client, &format!("VSIM k ELE e00 FILTER {deep}")),
        "*0\r\n",
        "no element has attributes"
    );
    for request in [
        "VADD k VALUES 3 inf 1 1 a",
        "VADD k FP32 \"\\x00\\x00\\x80\\x7f\\x00\\x00\\x80\\x7f\\x00\\x00\\x80\\x7f\" a",
        "VADD k VALUES 3 1e400 1 1 a",
        "VADD other REDUCE 100000000 VALUES 2 1 1 a",
        "VADD other REDUCE 65537 VALUES 2 1 1 a",
        "VSIM k VALUES 3 inf 1 1",
    ] {
        assert_eq!(world.ask(client, request), "-ERR invalid vector specification\r\n", "{request}");
    }
    assert_eq!(world.ask(client, "DEBUG DIGEST"), before);
    assert_eq!(world.ask(client, "EXISTS other"), ":0\r\n");
}

#[test]
fn nested_attributes_are_read_or_passed_over() {
    let (mut world, client) = with_elements(1);
    let nested = "[".repeat(50_000) + &"]".repeat(50_000);
    world.ask(client, &format!("VSETATTR k e00 '{{\"deep\":{nested},\"year\":1}}'"));
    assert_eq!(world.ask(client, "VSIM k ELE e00 FILTER .year"), "*1\r\n$3\r\ne00\r\n");
    assert_eq!(world.ask(client, "VSIM k ELE e00 FILTER .deep"), "*0\r\n");
    world.ask(client, r#"VSETATTR k e00 '{"text":"\u0041\ud83d\ude00\n"}'"#);
    assert_eq!(world.ask(client, "VSIM k ELE e00 FILTER '.text == \"A😀\n\"'"), "*1\r\n$3\r\ne00\r\n");
}

#[test]
fn vrange_visits_all_elements_in_steps() {
    let (mut world, client) = with_elements(25);
    let names = |reply: &str| -> Vec<String> {
        reply.split("\r\n").filter(|line| line.starts_with('e')).map(str::to_owned).collect()
    };
    let (mut start, mut visited) = ("-".to_owned(), Vec::new());
    loop {
        let page = names(&world.ask(client, &format!("VRANGE k {start} + 10")));
        let Some(last) = page.last() else { break };
        start = format!("({last}");
        visited.extend(page);
    }
    assert_eq!(visited, (0..25).map(|number| format!("e{number:02}")).collect::<Vec<_>>());
    for (request, expected) in [
        ("VRANGE k [e03 [e05", vec!["e03", "e04", "e05"]),
        ("VRANGE k (e03 (e05 -1", vec!["e04"]),
        ("VRANGE k [e03 + 0", vec![]),
        ("VRANGE k [e05 [e03", vec![]),
        ("VRANGE k + -", vec![]),
        ("VRANGE missing - +", vec![]),
    ] {
        assert_eq!(names(&world.ask(client, request)), expected, "{request}");
    }
    assert!(world.ask(client, "VRANGE k e03 +").starts_with("-ERR invalid range"));
}

#[test]
fn sets_are_copied_dumped_and_restored_with_their_graphs() {
    let (mut world, client) = with_elements(40);
    world.ask(client, "VADD p REDUCE 2 VALUES 3 1 2 3 a SETATTR x");
    for key in ["k", "p"] {
        assert_eq!(world.ask(client, &format!("COPY {key} copy REPLACE")), ":1\r\n");
        let digest = world.ask(client, &format!("DEBUG DIGEST-VALUE {key}"));
        assert!(digest.starts_with("*1\r\n"), "{digest}");
        assert_eq!(world.ask(client, "DEBUG DIGEST-VALUE copy"), digest);
        world.ask(client, &format!("EVAL \"redis.call('RESTORE', 'copy', 0, redis.call('DUMP', KEYS[1]), 'REPLACE')\" 2 {key} copy"));
        assert_eq!(world.ask(client, "DEBUG DIGEST-VALUE copy"), digest);
    }
}

/// A filter that accepts one element in a hundred finds as many, and as near ones, as a comparison with all.
#[test]
fn searches_find_the_few_elements_that_a_filter_accepts() {
    let mut world = World::start();
    let client = world.connect();
    for number in 0..1_500u32 {
        let (x, y) = (number * 7 % 101, number * 13 % 103);
        let attributes = format!("{{\\\"m\\\": {}}}", number % 100);
        world.ask(client, &format!("VADD k VALUES 3 {x} {y} 50 e{number} SETATTR \"{attributes}\""));
    }
    let search = "VSIM k VALUES 3 20 70 50 COUNT 10 FILTER \".m == 3\"";
    let found = world.ask(client, search);
    assert!(found.starts_with("*10\r\n"), "{found}");
    assert_eq!(found, world.ask(client, &format!("{search} TRUTH")));
}
