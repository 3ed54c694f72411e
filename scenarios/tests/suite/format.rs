//! The reference of scenario files: it is up to date, its examples are valid, and short forms mean what it says.

use squall_scenario_format::format_reference;
use squall_scenarios::{Scenario, SquallRules};

const BASE: &str =
    "[server]\nappendonly = true\n[cluster]\nprimaries = 3\nreplicas = 1\n[[clients]]\ncount = 3\n";

#[test]
fn the_reference_is_up_to_date() {
    for (name, made) in [
        ("format.md", format_reference::markdown()),
        ("scenario.schema.json", format!("{:#}\n", format_reference::schema())),
    ] {
        let path = format!("{}/../docs/testing/{name}", env!("CARGO_MANIFEST_DIR"));
        #[allow(clippy::disallowed_methods, reason = "a page for people lies on a real disk")]
        let written = std::fs::read(&path).expect("the page is there");
        assert!(
            written == made.as_bytes(),
            "make {name} again: see `squall help format` and `squall format --schema`"
        );
    }
}

#[test]
fn every_example_of_a_fault_and_an_order_is_valid() {
    let page = format_reference::markdown();
    let (before, rest) = page.split_once("## `[[backup]]`").expect("the page has the section");
    let (of_backups, after) = rest.split_once("\n## ").expect("another section follows");
    for example in of_backups.lines().filter(|line| line.starts_with("    { ")) {
        let nodes =
            if example.contains("cluster") { "cluster.primaries = 1" } else { "node = [{ name = 'a1' }]" };
        let text = format!("backup = [{}]\n{nodes}", example.replace("\"a\"", "\"a1\""));
        assert_eq!(
            Scenario::read("example", &text, &SquallRules).err().map(|error| error.to_string()),
            None,
            "{text}"
        );
    }
    let examples: Vec<&str> = before
        .lines()
        .chain(after.lines())
        .filter_map(|line| line.strip_prefix("    { "))
        .filter(|line| line.contains("at = "))
        .collect();
    assert!(examples.len() > 30, "{examples:?}");
    for example in examples {
        let section = if example.contains("fault = ") { "fault" } else { "operator" };
        // The examples name nodes of no particular scenario.
        let example =
            example.replace("\"a\"", "\"a1\"").replace("\"b\"", "\"a2\"").replace("\"c\"", "\"a3\"");
        let copy =
            "{ at = '1s', do = 'take-files', node = 'a1' }, { at = '1s', do = 'take-files', node = 'a2' }, ";
        let earlier = if example.contains("put-files") { copy } else { "" };
        let text = format!("config_file = 'writable'\n{section} = [{earlier}{{ {example}]\n{BASE}");
        assert!(
            Scenario::read("example", &text, &SquallRules).is_ok(),
            "{text}{:?}",
            Scenario::read("example", &text, &SquallRules).err()
        );
    }
}

fn read(text: &str) -> Scenario {
    Scenario::read("short.toml", &format!("{BASE}{text}"), &SquallRules)
        .unwrap_or_else(|error| panic!("{error}\n{text}"))
}

#[test]
fn patterns_groups_and_steps_in_turn_are_written_out() {
    let scenario = read(
        "[[zone]]\nname = \"east\"\nmachines = [\"a*\", \"c\"]\n\
         [[operator]]\nat = \"2s\"\nevery = \"3s\"\ndo = \"restart\"\nnode = \"b*\"\n\
         [[fault]]\nat = \"1s\"\nfor = \"1s\"\nfault = \"pause\"\nnode = \"primary of shard *\"\n",
    );
    assert_eq!(scenario.zone("east").expect("a zone"), ["a1", "a2", "a3", "c1", "c2", "c3"]);
    let orders: Vec<String> = scenario.operator.iter().map(|step| step.get_ref().to_string()).collect();
    assert_eq!(orders, ["at 2s: restart b1", "at 5s: restart b2", "at 8s: restart b3"]);
    assert_eq!(scenario.faults.len(), 3);
    assert_eq!(scenario.fault_phase.duration.to_string(), "13s", "five seconds after the last order");
}

/// A wrong value in any place is refused in the words of the format, and not in those of the program.
#[test]
fn no_error_speaks_of_the_program() {
    let wrong = [
        "[[fault]]\nat = 10\nfault = \"heal\"\n",
        "[[fault]]\nat = \"1s\"\nfault = \"isolat\"\nnodes = [\"a1\"]\n",
        "[[fault]]\nat = \"1s\"\nfault = \"isolate\"\nnodes = 3\n",
        "[links]\nlatency = \"-40ms\"\n",
        "[links]\nloss = \"much\"\n",
        "[[clients]]\nname = \"x\"\nrate = 20\n",
        "[[clients]]\nname = \"x\"\ncount = -1\n",
        "[[clients]]\nname = \"x\"\nwork = { wait = 1 }\n",
        "[[clients]]\nname = \"x\"\nwork = 7\n",
        "[[operator]]\nat = \"1s\"\ndo = \"promote\"\n",
        "[[expect]]\nmeasure = \"reads\"\nat_least = true\n",
        "[observe]\nevery = true\n",
    ];
    for text in wrong {
        let error =
            Scenario::read("wrong.toml", &format!("{BASE}{text}"), &SquallRules).expect_err(text).to_string();
        for word in
            ["struct", "enum", "variant", "untagged", "u32", "u64", "f64", "sequence", "map,", "invalid type"]
        {
            assert!(!error.contains(word), "{text}{error}");
        }
    }
    let misplaced =
        Scenario::read("wrong.toml", &format!("{BASE}[[clients]]\nname = \"x\"\nrate = 20\n"), &SquallRules);
    assert!(misplaced.expect_err("it is refused").to_string().contains("belongs in `work`"));
}

#[test]
fn many_keys_get_a_hint_unless_the_interval_of_digests_is_set() {
    let warnings = |text: &str| {
        let scenario = Scenario::read("many.toml", text, &SquallRules);
        scenario.expect("it is valid").warnings(text)
    };
    let many = "node = [{ name = 'a', keys = 200000 }]";
    assert!(warnings(many)[0].text.contains("digest_every"));
    assert_eq!(warnings(&format!("{many}\nobserve.digest_every = '60s'")), []);
}

const PAIR: &str = "node = [{ name = 'a' }, { name = 'b', replica_of = 'a' }]";

fn assert_refused(text: &str, complaint: &str) {
    let error = Scenario::read("wrong.toml", text, &SquallRules).expect_err(text);
    assert!(error.message.contains(complaint), "{text}\n{error}");
}

/// The run would otherwise fail only at its end, when the data cannot be read.
#[test]
fn a_database_that_the_cluster_lacks_is_refused() {
    let text = "cluster = { primaries = 3, replicas = 1 }\nclients = [{ work.database = 2 }]";
    assert_refused(text, "a cluster has only database 0");
    let with_databases = format!("{text}\nserver.cluster-databases = 4");
    Scenario::read("right.toml", &with_databases, &SquallRules).expect("the cluster has the database");
}

#[test]
fn numbers_that_would_exhaust_a_run_are_refused() {
    for (line, complaint) in [
        ("clients = [{ work.value = '10gb' }]", "value is 10gb; a value has at most 64mb"),
        ("clients = [{ work.timeout = '5000000h' }]", "the maximum is 30 days"),
        ("clients = [{ count = 4000000000 }]", "a group has 1 to 10000 clients"),
        ("sentinel = [{ count = 4000000000 }]", "a group has 1 to 100 sentinels"),
        ("server.databases = 100000000", "databases is 100000000"),
        (
            "operator = [{ at = '1s', do = 'restart', node = 'a', config.databases = 99999 }]",
            "databases is 99999",
        ),
        ("observe.every = '1ns'", "at least 1 ms"),
        ("recovery.within = '5000000h'", "at most a day"),
    ] {
        assert_refused(&format!("{PAIR}\n{line}"), complaint);
    }
    assert_refused("cluster = { primaries = 65535, replicas = 65535, groups = true }", "at most 200 nodes");
    assert_refused("cluster = { primaries = 1, replicas = 30 }", "a primary has at most 22");
}

#[test]
fn work_that_the_setup_cannot_serve_is_refused() {
    for (work, complaint) in [
        ("sentinel = true, write_to = ['a']", "write_to lacks `b`"),
        ("sentinel = true, read_from = ['b']", "sentinel does not work with read_from"),
        ("sentinel = true, proxy = true", "sentinel does not work with proxy"),
        ("sentinel = true, half_close = true", "sentinel does not work with half_close"),
        ("arrivals = 'poisson'", "there are `regular`, `random`"),
        ("kind = 'compare-and-swap'", "needs memcached-port 11211, not 11212"),
        (
            "wait = { replicas = 1, within = '1ms', pipelined = true, in_script = true }",
            "in_script must be false",
        ),
        (
            "kind = 'queues', reads = 0.5, wait = { replicas = 1, within = '600ms', pipelined = true }",
            "half of",
        ),
    ] {
        let setup = format!("{PAIR}\nsentinel = [{{}}]\nserver.memcached-port = 11212");
        assert_refused(&format!("{setup}\nclients = [{{ work = {{ {work} }} }}]"), complaint);
    }
    assert_refused(&format!("{PAIR}\nclients = [{{ work.sentinel = true }}]"), "needs a [[sentinel]]");
    assert_refused("cluster.primaries = 3\nclients = [{ work.sentinel = true }]", "cluster clients");
}

#[test]
fn millions_of_operations_get_a_warning() {
    let text = format!("{PAIR}\nclients = [{{ count = 10, work.rate = 1000 }}]\nfaults.duration = '10m'");
    let warnings = Scenario::read("long.toml", &text, &SquallRules).expect("it is valid").warnings(&text);
    assert!(warnings[0].text.contains("6 million operations"), "{warnings:?}");
}

#[test]
fn escape_codes_of_a_file_stay_text() {
    let text = format!("title = \"größer \\u001b[2J\"\n{PAIR}");
    let scenario = Scenario::read("title.toml", &text, &SquallRules).expect("it is valid");
    assert_eq!(scenario.title, r"größer \u{1b}[2J");
    assert_refused(r#"node = [{ name = "a\u001b[2J" }]"#, r"`a\u{1b}[2J` has a control character");
}

#[test]
fn a_pasted_character_is_named() {
    for (line, name) in [
        ("title\u{a0}= 'a'", "a no-break space (U+00A0)"),
        ("title = “a”", "a curly quote (U+201C)"),
        ("server.requirepass = 'secret\u{a0}'", "a no-break space (U+00A0)"),
    ] {
        let text = format!("about = 'It’s “fine” here.' # and “here”\n{line}\nnode = [{{ name = 'a' }}]");
        let Err(error) = Scenario::read("pasted.toml", &text, &SquallRules) else { panic!("{line} is read") };
        assert!(error.message.contains(name), "{error}");
    }
}
