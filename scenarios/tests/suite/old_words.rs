//! Scenario files of earlier versions still work: each renamed word has its old form.

use squall_scenarios::{MEASURES, Scenario, SquallRules};

const SCENARIO: &str = r#"
title = "every renamed word"
covers = ["promoted"]

[cluster]
primaries = 3
replicas = 1
formed = "by-commands"

[random_faults]
steps = 2
nodes = ["a1", "a2"]

[faults]
duration = "20s"

[recovery]
within = "30s"
"#;

const SECTIONS: &[(&str, &str)] = &[
    ("covers =", "reaches ="),
    ("[random_faults]", "[drawn]"),
    ("[faults]", "[chaos]"),
    ("duration =", "lasting ="),
    ("[recovery]", "[repair]"),
    ("\"by-commands\"", "\"by-orders\""),
];

const WORKLOADS: &[(&str, &str)] = &[
    ("appends", "ledgers"),
    ("mixed-commands", "medleys"),
    ("reliable-queues", "jobs"),
    ("transactions", "pairs"),
];

/// With the other fields of each fault.
const FAULTS: &[(&str, &str, &str)] = &[
    ("blackhole", "mute", "from = [\"a1\"]\nto = [\"a2\"]"),
    ("source-nat", "proxied", "from = [\"a1\"]\nto = [\"a2\"]"),
    ("change-address", "move", "node = \"a1\""),
    ("cpu-stall", "stutter", "node = \"a1\"\nwork = \"1s\"\nstall = \"1s\""),
];

const ORDERS: &[(&str, &str)] = &[("send", "command"), ("send-once", "try")];

fn read(text: &str) -> String {
    Scenario::read("scenario.toml", text, &SquallRules)
        .unwrap_or_else(|error| panic!("{error}\n{text}"))
        .to_toml(&SquallRules)
}

#[test]
fn old_words_mean_the_same() {
    let (mut new, mut old) = (SCENARIO.to_owned(), SCENARIO.to_owned());
    for (word, before) in SECTIONS {
        assert!(old.contains(word), "{word}");
        old = old.replace(word, before);
    }
    let mut add = |text: &dyn Fn(&str) -> String, word: &str, before: &str| {
        new.push_str(&text(word));
        old.push_str(&text(before));
    };
    for (number, (word, before)) in WORKLOADS.iter().enumerate() {
        let clients = |kind: &str| {
            format!(
                "[[clients]]\nname = \"w{number}c\"\ncount = 1\nwork = {{ kind = \"{kind}\", rate = 1 }}\n"
            )
        };
        add(&clients, word, before);
    }
    // The subjects of the measures below.
    for work in ["'registers', reads = 0.5", "'channels'", "'locks'"] {
        add(&|work| format!("[[clients]]\nwork = {{ kind = {work} }}\n"), work, work);
    }
    for (word, before, fields) in FAULTS {
        add(&|fault| format!("[[fault]]\nat = \"1s\"\nfault = \"{fault}\"\n{fields}\n"), word, before);
    }
    for (word, before) in ORDERS {
        let order = |order: &str| {
            format!("[[operator]]\nat = \"1s\"\ndo = \"{order}\"\nnode = \"a1\"\nwords = [\"PING\"]\n")
        };
        add(&order, word, before);
    }
    for measure in MEASURES.iter().filter(|measure| measure.old_name.is_some()) {
        let expectation = |name: &str| format!("[[expect]]\nmeasure = \"{name}\"\nat_least = 0\n");
        add(&expectation, measure.name, measure.old_name.expect("these are the renamed ones"));
    }
    assert_eq!(read(&new), read(&old));
}
