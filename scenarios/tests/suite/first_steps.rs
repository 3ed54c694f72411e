//! From an empty folder: a file from `squall new`, its variants, and failures that travel.

#![allow(clippy::disallowed_methods, reason = "a person works with real files")]

use std::fs;
use std::process::Command;

use clap::ValueEnum;
use squall_scenario_format::starter::{Answers, Servers, Setup, Trouble, Work};
use squall_scenarios::catalog::LoadedScenario;
use squall_scenarios::{Scenario, SquallRules};
use tempfile::TempDir;

use crate::verdicts::split_brain;

struct Folder(TempDir);

impl Folder {
    fn with(name: &str, text: &str) -> Folder {
        let folder = tempfile::tempdir().expect("a folder");
        fs::write(folder.path().join(name), text).expect("it can be written");
        Folder(folder)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.path().join(name)).expect("squall has written it")
    }

    /// All that the command prints; it has to end with `status`.
    fn squall(&self, words: &str, status: i32) -> String {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("\"$0\" {words} 2>&1"), env!("CARGO_BIN_EXE_squall")]);
        let output = shell.current_dir(&self.0).output().expect("squall can be run");
        let told = String::from_utf8_lossy(&output.stdout).into_owned();
        assert_eq!(output.status.code(), Some(status), "{words}: {told}");
        told
    }
}

#[test]
fn the_first_command_names_the_failover_the_loss_and_the_page() {
    let folder = Folder(tempfile::tempdir().expect("a folder"));
    let told = folder.squall("run primary-partition --seed 7 --report report.html", 0);
    for words in [" writes lost", "\n  failover   ", "\n  report     report.html has the diagram"] {
        assert!(told.contains(words), "{told}");
    }
    assert!(folder.read("report.html").contains("Space-time diagram"));
}

fn failing() -> String {
    split_brain("rate = 10")
        + "expect = [{ measure = 'lost-writes', at_most = 0 }]\n# <!--<script></script> {{script}}\n"
}

fn variants_of(text: String) -> Result<Vec<LoadedScenario>, String> {
    let scenario = Scenario::read("file", &text, &SquallRules).map_err(|error| error.to_string())?;
    LoadedScenario { name: "file".to_owned(), text, scenario, recording: None }
        .variants()
        .map_err(|error| error.to_string())
}

#[test]
#[ignore = "slow"]
fn the_answers_become_a_table_of_six_variants_whose_page_replays() {
    let folder = Folder::with("answers", "sentinel\n\n9\n2\n\n2\n");
    assert!(folder.squall("new mine < answers", 0).contains("`9` is none of the answers"));
    assert!(folder.squall("new mine.toml --yes", 2).contains("exists already"));
    let told = folder.squall("run mine.toml --seed 2 --jobs 2 --report out/table.html", 1);
    let rows: Vec<&str> = told.lines().skip(4).take(6).collect();
    let met = rows.iter().filter(|row| row.ends_with(" met")).filter_map(|row| row.split(' ').next());
    assert_eq!(met.collect::<Vec<_>>(), ["wait", "squall-group"], "{told}");
    assert!(told.contains("Take squall-group: "), "{told}");
    let again = Folder::with("got.html", &folder.read("out/table.html")).squall("run got.html --jobs 2", 1);
    assert_eq!(again.replace("got.html", "mine.toml"), told);
}

#[test]
fn all_answers_give_valid_files() {
    let mut others = Work::value_variants().iter().cycle().zip(Servers::value_variants().iter().cycle());
    for &setup in Setup::value_variants() {
        for &trouble in Trouble::value_variants() {
            let counts = (1..=6_usize).filter(|count| setup != Setup::Group || count.is_multiple_of(2));
            for (places, replicas) in (1..=3).cycle().zip(counts) {
                let (&work, &servers) = others.next().expect("they repeat");
                let answers = Answers { setup, servers, replicas, places, work, trouble };
                assert_eq!(variants_of(answers.to_file()).err(), None, "{answers:?}");
            }
        }
    }
}

#[test]
fn a_variant_changes_all_entries_or_one() {
    let with = |change: &str| {
        variants_of(format!(
            "node = [{{ name = 'n' }}]\nclients = [{{ name = 'a' }}, {{}}, {{}}]\n[variant.x]\n{change}"
        ))
    };
    let found = with("clients.a.count = 7\nclients.count = 2\nclients.3.count = 5").expect("it is valid");
    let counts = |found: &LoadedScenario| {
        found.scenario.clients.iter().map(|group| group.get_ref().count).collect::<Vec<_>>()
    };
    assert_eq!(found.iter().map(counts).collect::<Vec<_>>(), [[1, 1, 1], [7, 2, 5]]);
    let refusal = with("clients.cuont = 2").err().expect("it is mistyped");
    assert!(refusal.starts_with("file:3: variant `x`") && refusal.ends_with("`count`?"), "{refusal}");
}

#[test]
fn a_saved_failure_replays_from_its_folder_its_file_and_its_page_alone() {
    let folder = Folder::with("mine.toml", &failing());
    folder.squall("run mine.toml --seeds 7..7 --artefacts saved", 1);
    assert!(folder.squall("run saved/mine-seed-7", 1).contains("the same run, byte for byte"));
    assert!(folder.squall("run saved/mine-seed-7/scenario.toml", 1).contains("(seed 7): FAILED"));
    assert!(folder.read("saved/mine-seed-7/trace.txt").contains("\n1000000 * begin "), "the fault is at 1 s");
    let page = folder.read("saved/mine-seed-7/report.html");
    let replayed = |page: &str, status| Folder::with("got.html", page).squall("run got.html", status);
    assert!(replayed(&page, 1).contains("the same run, byte for byte"));
    assert!(replayed(&page.replace("rate = 10", "rate = 11"), 1).contains("DIFFERS"));
    assert!(replayed("<p>", 2).contains("this is no page"));
}

#[test]
fn a_shrunk_file_has_a_true_title_and_no_defaults() {
    let folder = Folder::with("mine.toml", &failing());
    folder.squall("shrink mine.toml --seed 3 --out small.toml", 0);
    let (small, told) = (folder.read("small.toml"), folder.squall("run small.toml", 1));
    let title = told.lines().nth(1).expect("a title");
    assert!(told.contains("(seed 3)") && told.contains(&format!("failed     {title}")), "{told}");
    assert!(!small.contains("[observe]") && !small.contains("retries"), "{small}");
}

#[test]
fn programs_on_both_sides_of_a_cut_reach_their_own_side() {
    let folder = Folder::with(
        "mine.toml",
        r#"
node = [{ name = "a" }, { name = "b", replica_of = "a" }]
server = { repl-diskless-sync-delay = 0 }
zone = [{ name = "east", machines = ["a"] }, { name = "west", machines = ["b"] }]
fault = [{ at = "0s", for = "60s", fault = "partition", left = ["east"], right = ["west"] }]
"#,
    );
    let script = r#"ping() { exec 3<>/dev/tcp/${1/://} && printf '*1\r\n$4\r\nPING\r\n' >&3 && read -t $2 <&3; }
echo "$SQUALL_ZONE asks $1"; ping $1 30 || exit
# The faults begin with the first command, so the other side may answer for another moment.
while ping $2 1; do ((SECONDS < 10)) || exit; done
ping $1 30"#;
    fs::write(folder.0.path().join("ask"), script).expect("it can be written");
    let network = 1 + std::process::id() % 250;
    let told = folder.squall(&format!(
        "real mine.toml --address 127.43.{network}.1 --ports 26000-26099 \
         --exec-in 'east=bash ask $SQUALL_NODE_A $SQUALL_NODE_B' --exec-in 'west=bash ask $SQUALL_NODE_B $SQUALL_NODE_A'"), 0);
    assert!(told.contains(&format!("west asks 127.43.{network}.2:260")), "{told}");
    assert!(folder.squall("real mine.toml --exec-in south=true", 2).contains("has east, west"));
}
