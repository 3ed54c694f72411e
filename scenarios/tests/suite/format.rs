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
