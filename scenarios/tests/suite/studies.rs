//! Parameter studies.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use squall_runner::run::worker_pool::StopSignal;
use squall_scenarios::study::own_file::{Axis, set};
use squall_scenarios::study::{Experiment, STUDIES, Variation, conduct, find};
use squall_scenarios::{Scenario, SquallRules};
use toml::{Table, Value};

use crate::hunting::{files_in, folder_with, squall_in};

type Row = BTreeMap<String, String>;

fn rows_of(directory: &Path, name: &str) -> Vec<Row> {
    let text = text_of(directory, name);
    csv::Reader::from_reader(text.as_bytes()).deserialize().map(|row| row.expect("a whole row")).collect()
}

fn number(row: &Row, column: &str) -> f64 {
    row[column].parse().unwrap_or_else(|_| panic!("{column} of {row:?}"))
}

fn text_of(directory: &Path, name: &str) -> String {
    #[allow(clippy::disallowed_methods, reason = "a test reads what was written")]
    let bytes = std::fs::read(directory.join(name)).unwrap_or_else(|error| panic!("{name}: {error}"));
    String::from_utf8(bytes).expect("text")
}

/// A small study gives the same files with one thread and with three. Its result is known beforehand: lag grows
/// with the latency of the link.
#[test]
fn a_study_is_deterministic_and_correct() {
    let study = || find("replication-lag").expect("it is there").plan();
    let (one, three) = (tempfile::tempdir().expect("a directory"), tempfile::tempdir().expect("a directory"));
    let small = |jobs| {
        let mut plan = study();
        plan.sweeps.retain(|sweep| sweep.name == "link-latency");
        conduct(plan, 1, jobs, &StopSignal::default(), |_, _| {})
    };
    let results = small(1);
    assert_eq!(results.failed_runs, Vec::<String>::new());
    results.write(one.path()).expect("it can be written");
    small(3).write(three.path()).expect("it can be written");
    for name in ["runs.csv", "points.csv", "index.html", "link-latency-lag-mean.svg"] {
        assert_eq!(text_of(one.path(), name), text_of(three.path(), name), "{name}");
    }
    let last = results.plan.sweeps[0].points.len() - 1;
    let mean = |point| results.estimate(0, point, 0).expect("it was measured").mean;
    // The mean of a log-normal latency with a sigma of 0.3 is 1.05 times its median. Segments also wait for each other.
    assert!(
        (0.095..0.115).contains(&mean(0)) && (30.0..45.0).contains(&mean(last)),
        "{} and {}",
        mean(0),
        mean(last)
    );
    assert!(!results.to_table().contains('±'), "one seed tells no interval");
    assert!(text_of(one.path(), "index.html").contains("<svg"));
}

#[test]
fn a_field_with_a_line_break_stays_one_field_of_the_tables() {
    const NAME: &str = "two\nlines";
    let mut plan = find("replication-lag").expect("it is there").plan();
    plan.sweeps.truncate(1);
    plan.sweeps[0].points.truncate(2);
    plan.sweeps[0].name = NAME.into();
    let folder = tempfile::tempdir().expect("a directory");
    conduct(plan, 1, 1, &StopSignal::default(), |_, _| {}).write(folder.path()).expect("it can be written");
    for file in ["runs.csv", "points.csv"] {
        let text = text_of(folder.path(), file);
        let rows = csv::Reader::from_reader(text.as_bytes()).into_records();
        let sweeps: BTreeSet<String> = rows.map(|row| row.expect("a whole row")[0].to_owned()).collect();
        assert_eq!(Vec::from_iter(sweeps), [NAME], "{text}");
    }
}

/// Checks the bins of `freshness.csv` against the arithmetic in docs/research.md, for a link of 10 to 30 ms and clients
/// that are 0.1 ms from their servers.
fn assert_freshness_of_uniform_link(bins: &[Row]) {
    let chance = |bin: &Row, column| ((number(bin, column) * 1e3 + 0.2 - 10.0) / 20.0).clamp(0.0, 1.0);
    let mut errors = Vec::new();
    for bin in bins {
        let (share, expected) = (number(bin, "fresh_share"), chance(bin, "mean_seconds"));
        if chance(bin, "first_seconds") == chance(bin, "last_seconds") {
            assert_eq!(share, expected, "no write is faster or slower than the link: {bin:?}");
            continue;
        }
        // Chance alone gives a standard deviation of at most this. Up to four reads of a bin follow the same write.
        let deviation = 0.5 / (number(bin, "reads") / 2.0).sqrt();
        assert!((share - expected).abs() < 3.0 * deviation, "{expected} expected: {bin:?}");
        errors.push(share - expected);
    }
    let bias = errors.iter().sum::<f64>() / errors.len() as f64;
    assert!(errors.len() >= 8 && bias.abs() < 0.03, "{errors:?}");
}

#[test]
#[ignore = "slow"]
fn the_chance_of_a_fresh_read_is_what_arithmetic_predicts() {
    let mut plan = find("staleness").expect("it is there").plan();
    plan.sweeps.truncate(1);
    let folder = tempfile::tempdir().expect("a directory");
    conduct(plan, 3, 1, &StopSignal::default(), |_, _| {}).write(folder.path()).expect("it can be written");
    let bins = rows_of(folder.path(), "freshness.csv");
    for bin in &bins {
        assert!((number(bin, "fresh_share") - number(bin, "computed_share")).abs() < 0.08, "{bin:?}");
    }
    let (uniform, log_normal): (Vec<_>, Vec<_>) =
        bins.into_iter().partition(|it| it["value"].starts_with("uniform"));
    assert_freshness_of_uniform_link(&uniform);
    // Half of the writes take longer than the median of 20 ms.
    let halfway = log_normal.iter().find(|bin| number(bin, "computed_share") > 0.5).expect("it gets there");
    assert!((0.0198..0.0224).contains(&number(halfway, "mean_seconds")), "{halfway:?}");
}

#[test]
fn a_file_with_reads_at_a_replica_gets_the_curve_of_fresh_reads() {
    let folder = folder_with(
        r#"links.latency = "100us"
        faults.duration = "40s"
        node = [{ name = "p" }, { name = "q", replica_of = "p" }]
        zone = [{ name = "near", machines = ["p", "w"] }, { name = "far", machines = ["q", "r"] }]
        route = [{ between = ["near", "far"], link.latency = { min = "10ms", max = "30ms" } }]
        clients = [
            { name = "w", work = { kind = "registers", keys = 1, rate = 23, write_to = ["p"] } },
            { name = "r", count = 2, work = { kind = "registers", keys = 1, rate = 97.3, reads = 1.0, read_from = ["q"] } },
        ]"#,
    );
    let (status, said) = squall_in(&folder, "study s.toml --measure stale-read-share --seeds 1 --out out");
    assert!(
        status == 0 && said.contains("stale-read-share (%)") && said.contains("50 % from (ms)"),
        "{said}"
    );
    let out = folder.path().join("out");
    assert_freshness_of_uniform_link(&rows_of(&out, "freshness.csv"));
    assert!(text_of(&out, "scenario-freshness.svg").contains("time since the write was acknowledged (ms)"));
}

/// The replica b is as far from the primary as the client, and c is 40 ms away.
const TWO_REPLICAS: &str = r#"
node = [{ name = "a" }, { name = "b", replica_of = "a" }, { name = "c", replica_of = "a" }]
zone = [{ name = "near", machines = ["a"] }, { name = "far", machines = ["c"] }]
route = [{ between = ["near", "far"], link.latency = "40ms" }]
clients = [{ work = { rate = 10, write_to = ["a"] } }]
faults.duration = "2s"
"#;

#[test]
fn a_study_has_the_lag_of_each_replica_in_a_unit_that_shows_it() {
    let folder = folder_with(TWO_REPLICAS);
    let study = "study s.toml --vary links.latency=250us,5ms --measure lag-p50,latency-p50-before --seeds 2";
    let (status, said) = squall_in(&folder, &format!("{study} --out out"));
    assert!(status == 0 && said.contains("lag-p50 (ms)   latency-p50-before (ms)"), "{said}");
    assert!(said.contains(" 0.500 ± 0\n") && !said.contains("0.000"), "{said}");
    let out = folder.path().join("out");
    let samples = rows_of(&out, "samples.csv");
    let is_common = |row: &&Row| number(row, "count") > 10.0;
    let lags = samples.iter().filter(|row| row["quantity"].starts_with("lag")).filter(is_common);
    let lags = Vec::from_iter(
        lags.map(|row| [&row["quantity"], &row["value"], &row["seconds"]].map(String::as_str)),
    );
    let expected = [
        ["lag of b", "0.25", "0.00025"],
        ["lag of b", "5", "0.005"],
        ["lag of c", "0.25", "0.04"],
        ["lag of c", "5", "0.04"],
    ];
    assert_eq!(lags, expected);
    assert!(text_of(&out, "links-latency-lag-of-c-samples.svg").contains("median 40.0 ms"));
    assert!(text_of(&out, "links-latency-lag-p50.svg").contains("links.latency (ms), logarithmic scale"));
}

#[test]
fn a_histogram_over_the_seeds_has_a_bar_for_each_value_that_occurs() {
    let folder = folder_with(
        r#"node = [{ name = "a" }]
        clients = [{ work.rate = 10 }]
        links.latency = { min = "1ms", max = "200ms" }
        faults.duration = "3s""#,
    );
    let (status, said) =
        squall_in(&folder, "study s.toml --measure acknowledged-writes --seeds 12 --out out");
    assert_eq!(status, 0, "{said}");
    let out = folder.path().join("out");
    let values = BTreeSet::from_iter(
        rows_of(&out, "runs.csv").iter().map(|it| number(it, "acknowledged-writes") as u64),
    );
    let figure = text_of(&out, "scenario-acknowledged-writes-over-seeds.svg");
    let bars = figure.lines().filter(|line| line.starts_with("<rect") && line.contains("#005AB5")).count();
    assert!(bars > 1 && bars == values.len(), "{values:?}\n{figure}");
    assert!(figure.contains("12 runs, median") && text_of(&out, "index.html").contains(&figure));
}

#[test]
fn a_study_says_why_a_measure_has_no_value() {
    let folder = folder_with(TWO_REPLICAS);
    let (status, said) = squall_in(&folder, "study s.toml --measure failover,lag-p50 --seeds 2");
    assert_eq!(status, 7, "{said}");
    assert!(
        said.contains("INCONCLUSIVE: no run has a value for `failover`: no replica was promoted"),
        "{said}"
    );
    // Among the default measures, it is one that nobody has asked for.
    let (status, said) = squall_in(&folder, "study s.toml --seeds 2");
    assert!(status == 0 && said.contains("not measured failover in 2 of 2 runs"), "{said}");
}

#[test]
fn the_merged_shards_of_a_study_equal_the_study_of_one_machine() {
    let reads = TWO_REPLICAS
        .replace("rate = 10,", r#"kind = "registers", rate = 30, reads = 0.5, read_from = ["c"],"#);
    let folder = folder_with(&format!("{reads}links.latency = {{ median = '1ms', sigma = 0.5 }}"));
    let study = "study s.toml --vary links.latency.median=1ms,7ms --vary server.repl-timeout=50,60 --seeds 2";
    let alone = squall_in(&folder, &format!("{study} --out out"));
    let files = files_in(&folder.path().join("out"));
    assert!(alone.0 == 0 && alone.1.contains("not tested server.repl-timeout"), "{}", alone.1);
    assert!(files.contains_key("freshness.csv") && files.contains_key("samples.csv"), "{:?}", files.keys());
    std::fs::remove_dir_all(folder.path().join("out")).expect("it is there");
    for shard in 0..3 {
        assert_eq!(squall_in(&folder, &format!("{study} --shard {shard}/3 --out {shard}")).0, 0);
    }
    assert_eq!(squall_in(&folder, "merge 2 0 1 --out out"), alone);
    assert_eq!(files_in(&folder.path().join("out")), files);
}

/// The first outcome of each series of a study, at one value of its parameter.
fn means_at(study: &str, x: f64) -> Vec<f64> {
    let mut plan = find(study).expect("it is there").plan();
    plan.sweeps[0].points.retain(|point| point.x == x);
    let series_count = plan.sweeps[0].points.len();
    let results = conduct(plan, 1, 1, &StopSignal::default(), |_, _| {});
    assert_eq!(results.failed_runs, Vec::<String>::new());
    (0..series_count).map(|point| results.estimate(0, point, 0).expect("it has a value").mean).collect()
}

#[test]
fn the_studies_of_overload_show_what_their_guide_says() {
    let lag = means_at("lag-under-load", 1_200.0);
    assert!(lag[0] < 0.2 && lag[2] > 1.0, "only a slower replica falls behind: {lag:?}");
    let syncs = means_at("sync-buffers", 512.0);
    assert!(syncs[0] > 3.0 && syncs[1] == 1.0, "throttling ends the loop: {syncs:?}");
    let overload = means_at("retries", 15.0);
    assert!(overload[0] < 2.0 && overload[1] > 19.0 && overload[2] < 5.0, "{overload:?}");
}

#[test]
fn every_point_of_every_study_is_valid() {
    for study in STUDIES {
        for sweep in (study.sweeps)() {
            for point in sweep.points {
                let Experiment::Scenario(scenario) = point.experiment else { continue };
                let text = scenario.to_toml(&SquallRules);
                let read = Scenario::read(study.name, &text, &SquallRules);
                assert!(read.is_ok(), "{} {} at {}: {:?}", study.name, sweep.name, point.x, read.err());
            }
        }
    }
}

const FILE: &str = "[links]\nlatency = \"1ms\"\n[[clients]]\nname = \"x\"\n[[clients]]\nname = \"y\"\n";

fn with(place: &str, value: &str) -> Table {
    let mut table: Table = toml::from_str(FILE).unwrap();
    set(&mut table, place, value).unwrap();
    table
}

#[test]
fn a_value_is_set_at_its_place() {
    assert_eq!(with("links.latency", "5ms")["links"]["latency"].as_str(), Some("5ms"));
    assert_eq!(with("server.repl-timeout", "7")["server"]["repl-timeout"].as_integer(), Some(7));
    let rates = |place| {
        let table = with(place, "9");
        let rate = |entry: &Value| entry.get("work").is_some_and(|work| work["rate"].as_integer() == Some(9));
        table["clients"].as_array().unwrap().iter().map(rate).collect::<Vec<_>>()
    };
    assert_eq!(rates("clients.work.rate"), [true, true]);
    assert_eq!(rates("clients.y.work.rate"), [false, true]);
    assert_eq!(rates("clients.1.work.rate"), [true, false]);
}

#[test]
fn values_have_a_unit_or_are_categories() {
    let axis = |text: &str| Axis::of(&text.parse::<Variation>().unwrap().values);
    assert_eq!((axis("a=1ms,2s").numbers, axis("a=1ms,2s").unit), (Some(vec![1.0, 2_000.0]), " (ms)"));
    assert!(axis("a=1ms,2s").is_logarithmic() && !axis("a=1,2").is_logarithmic());
    assert_eq!(axis("a=no,always").numbers, None);
    let list: Variation = "a=[\"x\", \"y\"],[]".parse().unwrap();
    assert_eq!(list.values, ["[\"x\", \"y\"]", "[]"]);
    assert!("a".parse::<Variation>().is_err() && "a=".parse::<Variation>().is_err());
}
