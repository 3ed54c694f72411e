//! The verdict on a program must not depend on its style. Each pair of a bug and its fixed twin is played in seeded
//! combinations of disguises, which change the program's traffic but keep its behaviour (`tests/guests/disguises`).
//!
//! A disguised bug is found or inconclusive, and never passes. A disguised twin is never accused. The faults are placed,
//! so that each case needs one run and not a hunt. `SQUALL_LONG=1` plays more combinations.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![allow(clippy::disallowed_methods, reason = "the programs and their scenarios are real files")]

use squall_sim::random::{chance, seeded_rng};
use squall_testkit::{in_parallel, sample};

use crate::guests::{report, require};

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/guests/disguises");
const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/bugs");

/// Each disguise, with the share of the combinations that have it.
const DISGUISES: [(&str, f64); 14] = [
    ("random-part", 0.6),
    ("long-value", 0.3),
    ("pickle", 0.3),
    ("json", 0.5),
    ("database", 0.4),
    ("async", 0.25),
    ("thread-pool", 0.3),
    ("decorator", 0.3),
    ("transaction", 0.25),
    ("script", 0.25),
    ("connection-per-call", 0.2),
    ("error-log", 0.4),
    ("timestamp", 0.3),
    ("counter", 0.3),
];

const ONE_NODE: &str = "strict = true\nnode = [{ name = 'a' }]\nfaults.duration = '9s'\n";
/// Twice, the program's requests arrive but the replies do not.
const LOST_REPLIES: &str = "fault = [{ at = '1s', for = '1200ms', fault = 'cut', from = ['a'], to = ['app'] }, \
    { at = '4s', for = '1200ms', fault = 'cut', from = ['a'], to = ['app'] }]\n";
const RESET: &str = "fault = [{ at = '2s', fault = 'reset', from = ['app'], to = ['a'] }]\n";
const NO_LOST_UPDATES: &str = "expect = [{ measure = 'lost-updates', at_most = 0 }]\n";

/// A bug and its twin, which differ by the argument `--fixed`.
struct Pair {
    name: &'static str,
    /// The scenario, in which `{fixed}` stands for that argument.
    scenario: String,
    /// A part of the failure that the bug has to cause.
    symptom: &'static str,
}

fn python(program: &str) -> String {
    format!("python3 {SOURCES}/disguise.py {program}")
}

/// A pair of `pairs.py`. `settings` are further fields of its `[[program]]`.
fn own_pair(name: &'static str, faults: &str, settings: &str, symptom: &'static str) -> Pair {
    let run = python(&format!("{SOURCES}/pairs.py {name}"));
    let scenario =
        format!("{ONE_NODE}{faults}[[program]]\nname = 'app'\nrun = '{run} {{fixed}}'\n{settings}\n");
    Pair { name, scenario, symptom }
}

/// A pair whose program is a service, which gets its work from `feeder`.
fn consumer(name: &'static str, faults: &str, feeder: &str, symptom: &'static str) -> Pair {
    let run = python(&format!("{SOURCES}/pairs.py {feeder}"));
    own_pair(
        name,
        faults,
        &format!("background = true\n[[program]]\nname = 'feeder'\nrun = '{run}'"),
        symptom,
    )
}

/// A pair of `examples/bugs`, in its own scenario.
fn example(name: &'static str, plain: &str, disguised: &str, symptom: &'static str) -> Pair {
    let text = std::fs::read_to_string(format!("{EXAMPLES}/{name}.toml")).expect("the example is there");
    assert!(text.contains(plain), "{name} runs another command");
    Pair { name, scenario: text.replace(plain, &format!("{disguised} {{fixed}}")), symptom }
}

fn pairs() -> Vec<Pair> {
    let charges = python(&format!("{EXAMPLES}/double_charge.py"));
    let charges = format!("{ONE_NODE}{LOST_REPLIES}[[program]]\nname = 'app'\nrun = '{charges} {{fixed}}'");
    let worker = python(&format!("{EXAMPLES}/stuck_worker.py"));
    let progress = format!("node -r {SOURCES}/disguise.js {EXAMPLES}/read_only.js");
    vec![
        Pair { name: "double_charge", scenario: charges, symptom: "50 charges were made" },
        example("stuck_worker", "python3 stuck_worker.py", &worker, "the worker takes none"),
        example("read_only", "node read_only.js", &progress, "READONLY"),
        own_pair("doubled_push", LOST_REPLIES, "", "app doubled"),
        own_pair("doubled_payment", LOST_REPLIES, "", "app doubled"),
        own_pair("doubled_record", LOST_REPLIES, "", "app doubled"),
        own_pair("doubled_deposit", LOST_REPLIES, "", "app doubled"),
        own_pair("abandoned_push", LOST_REPLIES, "", "app doubled"),
        own_pair("short_lease", "", "count = 2", "took the lock"),
        own_pair("lost_update", NO_LOST_UPDATES, "count = 2", "lost-updates is"),
        own_pair("dead_heartbeat", LOST_REPLIES, "background = true", "app stopped its periodic work"),
        consumer("lost_job", LOST_REPLIES, "feed_list", "popped but never got"),
        consumer("stranded_job", LOST_REPLIES, "feed_stream", "app stranded"),
        consumer("skipped_entry", LOST_REPLIES, "feed_stream", "app skipped"),
        consumer("dead_subscriber", RESET, "feed_channel", "app fell silent"),
    ]
}

#[derive(PartialEq, Eq, Debug)]
enum Verdict {
    Passed,
    Inconclusive(String),
    Failed(String),
}

fn play(pair: &Pair, disguises: &str, seed: u64, argument: &str) -> Verdict {
    let folder = tempfile::tempdir().expect("a folder");
    let scenario = pair.scenario.replace("{fixed}", argument);
    let scenario =
        scenario.replace("[[program]]\n", &format!("[[program]]\nenv.DISGUISES = '{disguises}'\n"));
    std::fs::write(folder.path().join("s.toml"), scenario).expect("a file");
    let run = report(&folder, &["s.toml", "--no-replay-check", "--seed", &seed.to_string()]);
    let failures = run["failures"].to_string();
    match run["inconclusive"].as_str() {
        Some("too-little-judged") => Verdict::Inconclusive(failures),
        _ if run["passed"] == true => Verdict::Passed,
        _ => Verdict::Failed(failures),
    }
}

fn combination(pair: &Pair, seed: u64) -> String {
    let rng = &mut seeded_rng(seed, pair.name, 0);
    let chosen = DISGUISES.iter().filter(|(_, share)| chance(rng, *share));
    chosen.map(|(name, _)| *name).collect::<Vec<_>>().join(",")
}

#[test]
#[ignore = "needs ptrace, Python and Node.js"]
fn disguised_bugs_never_pass_and_disguised_twins_are_never_accused() {
    require("python3 -c 'import redis' && node -e 'require(\"ioredis\")'");
    let pairs = pairs();
    let last_seed = if std::env::var_os("SQUALL_LONG").is_some() { 10 } else { 1 };
    let cases = (1..=last_seed).flat_map(|seed| pairs.iter().map(move |pair| (pair, seed)));
    let results = in_parallel(sample(4, cases), |(pair, seed)| {
        let disguises = combination(pair, seed);
        let bug = play(pair, &disguises, seed, "");
        let twin = play(pair, &disguises, seed, "--fixed");
        let is_found = matches!(&bug, Verdict::Failed(failures) if failures.contains(pair.symptom));
        let is_right =
            (is_found || matches!(bug, Verdict::Inconclusive(_))) && !matches!(twin, Verdict::Failed(_));
        let text =
            format!("{}, seed {seed}, as {disguises}: the bug is {bug:?}, the twin {twin:?}", pair.name);
        println!("{text}");
        (is_found, is_right, text)
    });
    let wrong: Vec<&str> =
        results.iter().filter(|(_, is_right, _)| !is_right).map(|(.., text)| &text[..]).collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    let found = results.iter().filter(|(is_found, ..)| *is_found).count();
    assert!(found * 10 >= results.len() * 9, "only {found} of {} bugs were found", results.len());
}
