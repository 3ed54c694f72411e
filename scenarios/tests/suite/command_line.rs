//! Tests of the `squall` binary as a user: help texts, output and exit status.

use std::process::{Command, Output};

fn squall(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_squall")).args(arguments).output().expect("squall can be run")
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

#[test]
fn the_help_text_contains_examples() {
    let help = text(&squall(&["--help"]).stdout);
    for taught in ["squall run primary-partition --seed 7", "squall show", "--json", "Exit status"] {
        assert!(help.contains(taught), "{taught}: {help}");
    }
    let listed = text(&squall(&["list"]).stdout);
    assert!(listed.lines().count() >= 5 && listed.contains("primary-partition  "), "{listed}");
    let names = text(&squall(&["list", "--names"]).stdout);
    assert!(names.lines().all(|name| !name.contains(' ')), "{names}");
    assert!(text(&squall(&["measures"]).stdout).contains("lost-window"));
    assert!(text(&squall(&["probes"]).stdout).contains("full-sync-served"));
}

#[test]
fn a_report_contains_the_command_that_repeats_the_run() {
    let run = squall(&["run", "chained-replicas", "--seed", "5"]);
    let told = text(&run.stdout);
    assert_eq!(run.status.code(), Some(0), "{told}");
    assert!(told.contains("squall run chained-replicas --seed 5"), "{told}");
    assert!(told.contains("simulated seconds a second"), "{told}");
    assert_eq!(text(&squall(&["run", "chained-replicas", "--seed", "5", "--quiet"]).stdout), "");
}

#[test]
fn json_holds_every_measure() {
    let run = squall(&["run", "replica-lag", "--json"]);
    let report: serde_json::Value = serde_json::from_slice(&run.stdout).expect("it is JSON");
    assert_eq!(report["passed"], true, "{report}");
    let measures = report["measures"].as_object().expect("measures by name");
    for measure in squall_scenarios::MEASURES {
        assert!(measures.contains_key(measure.name), "{}", measure.name);
    }
    assert_eq!(measures.len(), squall_scenarios::MEASURES.len());
    assert!(measures["peak-lag"].as_f64() > Some(0.0), "{report}");
    for without_subject in ["moved-slots", "site-lag", "mutual-exclusion-violations", "doubled-writes"] {
        assert!(measures[without_subject].is_null(), "{without_subject}: {report}");
    }
    let lag = report["lag"]["nodes"]["b"].as_array().expect("the lag of b over time");
    assert!(lag.len() > 100 && lag.iter().any(|point| point[1].as_u64() > Some(1 << 20)), "{}", lag.len());
}

#[test]
fn scenario_files_run_like_built_in_scenarios() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("mine.toml");
    let shown = squall(&["show", "chained-replicas"]).stdout;
    let own = text(&shown).replace("at_least = \"5s\"", "at_least = \"900s\"");
    #[allow(clippy::disallowed_methods, reason = "a person writes this file")]
    std::fs::write(&path, own).expect("the file can be written");
    let run = squall(&["run", path.to_str().expect("a path of letters")]);
    assert_eq!(run.status.code(), Some(1));
    assert!(text(&run.stdout).contains("at least 900.000 s expected"), "{}", text(&run.stdout));
}

#[test]
#[allow(clippy::disallowed_methods, reason = "a person writes these files")]
fn a_scenario_and_its_page_run_in_utf16() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = |name: &str| directory.path().join(name).to_str().expect("a path of letters").to_owned();
    let save_as_utf16 = |name: &str, content: &str| {
        let bytes: Vec<u8> = format!("\u{feff}{content}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        std::fs::write(path(name), bytes).expect("the file can be written");
    };
    save_as_utf16("users.acl", "user app on nopass ~* +@all\r\n");
    let scenario = format!(
        "title = 'café'\r\nnode = [{{ name = 'a' }}]\r\nserver.aclfile = '{}'\r\nfaults.duration = '1s'\r\n\
         operator = [{{ at = '0s', do = 'send', node = 'a', words = ['ACL', 'DRYRUN', 'app', 'PING'] }}]\r\n\
         expect = [{{ measure = 'unfinished-orders', at_most = 0 }}]\r\n",
        path("users.acl")
    );
    save_as_utf16("mine.toml", &scenario);
    let run = squall(&["run", &path("mine.toml"), "--report", &path("page.html")]);
    assert!(run.status.success() && text(&run.stdout).contains("café"), "{run:?}");

    save_as_utf16("page.html", &std::fs::read_to_string(path("page.html")).expect("the page is written"));
    let replay = squall(&["run", &path("page.html")]);
    assert!(text(&replay.stderr).contains("this is the same run"), "{replay:?}");
}

#[test]
fn invalid_scenarios_exit_with_status_2() {
    let mistyped = squall(&["run", "primary-partitoin"]);
    assert_eq!(mistyped.status.code(), Some(2));
    assert!(
        text(&mistyped.stderr).contains("did you mean `primary-partition`?"),
        "{}",
        text(&mistyped.stderr)
    );
    let unwritable = squall(&["run", "replica-lag", "--trace", "/dev/null/trace"]);
    assert_eq!(unwritable.status.code(), Some(2));
}

#[test]
fn a_run_of_many_seeds_writes_the_files_for_ci() {
    let directory = tempfile::tempdir().expect("a directory");
    let at = |name: &str| directory.path().join(name).to_str().expect("a path of letters").to_owned();
    let shown = text(&squall(&["show", "chained-replicas"]).stdout);
    // A limit that no seed meets.
    #[allow(clippy::disallowed_methods, reason = "a person writes this file")]
    std::fs::write(at("strict.toml"), shown.replace("at_least = \"5s\"", "at_least = \"900s\""))
        .expect("the file can be written");
    let (junit, kept) = (at("results.xml"), at("kept"));
    let arguments =
        ["--seeds", "3..6", "--shard", "1/2", "--jobs", "2", "--junit", &junit, "--artefacts", &kept];
    let run = squall(&[&["run", &at("strict.toml")], &arguments[..]].concat());
    assert_eq!(run.status.code(), Some(1), "{}", text(&run.stderr));
    assert!(text(&run.stdout).contains("0 of 2 seeds passed"), "{}", text(&run.stdout));
    #[allow(clippy::disallowed_methods, reason = "a CI system reads what squall wrote")]
    let read = |path: String| text(&std::fs::read(&path).unwrap_or_else(|error| panic!("{path}: {error}")));
    assert!(read(junit).contains("tests=\"2\" skipped=\"0\" errors=\"0\" failures=\"2\""));
    for seed in [4, 6] {
        let file = |name: &str| read(format!("{kept}/strict-seed-{seed}/{name}"));
        let result: serde_json::Value = serde_json::from_str(&file("result.json")).expect("JSON");
        assert_eq!((&result["passed"], &result["seed"]), (&false.into(), &seed.into()));
        assert!(file("report.html").contains("900.000 s expected"));
        assert!(file("trace.txt").lines().count() > 1_000 && !file("scenario.toml").is_empty());
        assert!(file("plan.toml").contains("[[fault]]"));
    }
}

#[test]
fn several_scenarios_share_one_queue() {
    let directory = tempfile::tempdir().expect("a directory");
    let junit = directory.path().join("results.xml").to_str().expect("a path of letters").to_owned();
    let run = squall(&[
        "run",
        "chained-replicas",
        "primary-crash",
        "--seeds",
        "3..4",
        "--jobs",
        "2",
        "--junit",
        &junit,
    ]);
    let told = text(&run.stdout);
    assert_eq!(run.status.code(), Some(0), "{told}");
    for name in ["chained-replicas", "primary-crash"] {
        assert!(told.contains(&format!("{name}: 2 of 2 seeds passed")), "{told}");
    }
    #[allow(clippy::disallowed_methods, reason = "a CI system reads what squall wrote")]
    let results = text(&std::fs::read(&junit).expect("squall wrote its results"));
    assert_eq!(results.matches("<testsuite name=").count(), 2, "{results}");
    assert_eq!(
        results.matches("tests=\"2\" skipped=\"0\" errors=\"0\" failures=\"0\"").count(),
        2,
        "{results}"
    );
    let traced = squall(&["run", "chained-replicas", "primary-crash", "--trace", &junit]);
    assert_eq!(traced.status.code(), Some(2));
    assert!(text(&traced.stderr).contains("one scenario"), "{}", text(&traced.stderr));
}

#[test]
fn the_catalogue_page_is_up_to_date() {
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/testing/catalogue.md");
    #[allow(clippy::disallowed_methods, reason = "a page for people lies on a real disk")]
    let written = text(&std::fs::read(page).expect("the page is there"));
    let made = text(&squall(&["list", "--markdown"]).stdout);
    assert!(
        written == made,
        "make it again: cargo run --bin squall -- list --markdown > docs/testing/catalogue.md"
    );
}
