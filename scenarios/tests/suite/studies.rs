//! Parameter studies.

use std::collections::BTreeSet;
use std::path::Path;

use squall_runner::run::worker_pool::StopSignal;
use squall_scenarios::study::own_file::{Axis, set};
use squall_scenarios::study::{Experiment, STUDIES, Variation, conduct, find};
use squall_scenarios::{Scenario, SquallRules};
use toml::{Table, Value};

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

#[test]
fn stale_reads_after_a_write_follow_the_model_of_pbs() {
    let mut plan = find("staleness").expect("it is there").plan();
    plan.sweeps.truncate(1);
    plan.sweeps[0].points.retain(|point| [10.0, 20.0, 40.0].contains(&point.x));
    let results = conduct(plan, 1, 1, &StopSignal::default(), |_, _| {});
    let share = |point| results.estimate(0, point, 0).expect("it has a value").mean;
    // Half of the writes take longer than the median of 20 ms.
    assert!((share(4) - 49.2).abs() < 0.1, "{}", share(4));
    // Each measured point has about 200 reads.
    for point in 0..3 {
        assert!((share(point) - share(point + 3)).abs() < 8.0, "{}", results.to_table());
    }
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
