//! The reports of an outcome, and the file of accepted findings.

use std::collections::BTreeSet;
use std::time::Duration;

use squall_suite::accepted::Accepted;
use squall_suite::campaign::{Forecast, Phase, Progress};
use squall_suite::finding::{Cause, Example, Finding, Location, Rule, Severity, SourceLine, Step};
use squall_suite::outcome::{Coverage, Gap, Outcome, Status};
use squall_suite::report::Report;

const AWKWARD: &str = "a'b \"<i>&$(x)";

fn location(request: &str) -> Location {
    Location {
        affected: None,
        source: SourceLine { file: "app.py".to_owned(), line: 1 },
        request: request.to_owned(),
        severity: Severity::High,
        title: "two clients at once lose an update",
        other_titles: BTreeSet::new(),
        remedy: "Use INCRBY.",
        example: Example {
            steps: vec![Step::Request { source: None, text: request.to_owned() }],
            wrong: Vec::new(),
            test: format!("test_app.py::test[{AWKWARD}]"),
        },
    }
}

fn finding(function: &str) -> Finding {
    Finding {
        cause: Cause { file: "app.py".to_owned(), function: function.to_owned(), rule: Rule::Race },
        is_behind_wrapper: false,
        locations: vec![location(&format!("GET {AWKWARD}"))],
        alarms: 1,
        is_accepted: false,
    }
}

fn report<'a>(outcome: &'a Outcome, command: &'a [String]) -> Report<'a> {
    Report { outcome, command, options: &[], seed: 1, seconds: 1.0, version: "1", project: ".".into() }
}

#[test]
fn the_users_text_stays_text_in_commands_and_markup() {
    let coverage = Coverage { tests: 500, ..Coverage::default() };
    let outcome = Outcome { findings: vec![finding(AWKWARD)], coverage, ..Outcome::default() };
    let command = ["pytest", "-k", AWKWARD].map(str::to_owned);
    let report = report(&outcome, &command);
    let words = shlex::split(&report.replay_command(&outcome.findings[0])).expect("a shell can read it");
    let only = format!("race:{AWKWARD}");
    let test = &outcome.findings[0].gravest().example.test;
    assert_eq!(words, ["squall", "test", "--only", &only, "--test", test, "--", "pytest", "-k", AWKWARD]);
    for markup in [report.to_page(), report.to_junit()] {
        assert!(markup.contains("&lt;i&gt;&amp;") && !markup.contains("<i>"), "{markup}");
    }
}

#[test]
fn the_junit_file_has_no_character_that_xml_forbids() {
    let outcome = Outcome { findings: vec![finding("a\u{0}b\u{fffe}c\u{ffff}")], ..Outcome::default() };
    let junit = report(&outcome, &[]).to_junit();
    assert!(junit.contains("b\u{fffd}c\u{fffd}"), "{junit}");
    assert!(!junit.contains(['\u{0}', '\u{fffe}', '\u{ffff}']), "{junit}");
}

#[test]
fn an_inconclusive_suite_is_an_error_in_junit_and_passes_no_rule() {
    let outcome = Outcome { inconclusive: Some("no test has run".to_owned()), ..Outcome::default() };
    assert_eq!(outcome.status(), Status::Inconclusive);
    let junit = report(&outcome, &[]).to_junit();
    assert!(junit.contains("<error message=\"no test has run\">"), "{junit}");
    assert_eq!(junit.matches("<skipped ").count(), Rule::ALL.len());
}

#[test]
fn an_accepted_finding_is_known_by_its_rule_function_and_file() {
    let text = Accepted::default().with([finding(AWKWARD), finding("gone")].iter());
    let accepted = Accepted::parse(&text).expect("what was written can be read");
    let mut elsewhere = finding(AWKWARD);
    elsewhere.cause.file = "other.py".to_owned();
    let mut findings = [finding(AWKWARD), elsewhere, finding("other")];
    let unused = accepted.mark(&mut findings);
    assert_eq!(findings.map(|finding| finding.is_accepted), [true, false, false]);
    assert_eq!(unused, ["race:gone"]);
}

#[test]
fn each_accepted_request_tolerates_one_line_and_an_entry_without_requests_tolerates_all() {
    let at = |requests: &[&str]| Finding {
        locations: requests.iter().copied().map(location).collect(),
        ..finding("add")
    };
    let current = Accepted::default().with([at(&["GET likes"])].iter());
    let without_requests = "[[finding]]\nrule = 'race'\nfunction = 'add'\nfile = 'app.py'\n";
    for (text, found, new) in [
        (&current[..], &["GET likes"][..], &[][..]),
        (&current, &["GET balance"], &["GET balance"]),
        (&current, &["GETEX likes"], &[]),
        (&current, &["HGET wallet"], &["HGET wallet"]),
        (&current, &["GET balance", "GET likes"], &["GET balance"]),
        (&current, &["GET likes", "GET likes"], &["GET likes"]),
        (without_requests, &["GET balance", "GET likes"], &[]),
    ] {
        let mut findings = [at(found)];
        Accepted::parse(text).expect("it can be read").mark(&mut findings);
        let locations = findings.iter().filter(|it| !it.is_accepted).flat_map(|it| &it.locations);
        assert_eq!(locations.map(|it| &it.request[..]).collect::<Vec<_>>(), new, "{found:?} with {text}");
    }
}

#[test]
fn a_file_of_accepted_findings_may_come_from_windows_but_needs_known_rules() {
    assert!(Accepted::parse("\u{feff}[[finding]]\r\nrule = \"race\"\r\nfunction = \"f\"\r\n").is_ok());
    let error =
        Accepted::parse("[[finding]]\nrule = \"races\"\nfunction = \"f\"\n").expect_err("no such rule");
    assert!(error.contains("`races` is no rule"), "{error}");
}

#[test]
fn an_entry_under_another_name_accepts_nothing_and_is_reported() {
    let retries_in = |function: &str| Finding {
        locations: vec![Location { affected: Some(function.to_owned()), ..location("RPUSH log") }],
        ..finding("redis-py")
    };
    let text = Accepted::default().with([finding("__enter__"), retries_in("log:*")].iter());
    let mut findings = [finding("Lock.__enter__"), retries_in("add")];
    let unused = Accepted::parse(&text).expect("it can be read").mark(&mut findings);
    assert_eq!(findings.map(|finding| finding.is_accepted), [false, false]);
    assert_eq!(unused, ["race:__enter__", r#"race:redis-py in ["log:*"]"#]);
}

#[test]
fn an_accepted_retry_of_a_script_covers_other_callers_only_if_it_names_none() {
    let retries_in = |function: &str| Finding {
        locations: vec![Location { affected: Some(function.to_owned()), ..location("EVAL page") }],
        ..finding("redis-py")
    };
    for (listed, covers_the_charge) in [("run_script", true), ("run_script, called from view", false)] {
        let text = Accepted::default().with([retries_in(listed)].iter());
        let mut findings = ["run_script, called from view", "run_script, called from charge"].map(retries_in);
        Accepted::parse(&text).expect("it can be read").mark(&mut findings);
        assert_eq!(findings.map(|finding| finding.is_accepted), [true, covers_the_charge]);
    }
}

#[test]
fn the_terminal_shows_each_severity_once_above_its_findings() {
    let mut minor = finding("c");
    minor.locations[0].severity = Severity::Low;
    let outcome = Outcome { findings: vec![finding("a"), finding("b"), minor], ..Outcome::default() };
    let text = report(&outcome, &[]).to_text(false);
    let headings = text.lines().filter(|line| line.starts_with("== ") || line.starts_with("race in "));
    let beginnings: Vec<&str> = headings.filter_map(|line| line.split(':').next()).collect();
    assert_eq!(beginnings, ["== high severity", "race in a", "race in b", "== low severity", "race in c"]);
}

#[test]
fn findings_at_the_same_lines_are_shown_as_one() {
    let at = |function: &str, line: u32| {
        let source = Some(SourceLine { file: "app.py".to_owned(), line });
        let steps = vec![Step::Request { source, text: format!("SET {function}") }];
        let example = Example { steps, ..Example::default() };
        Finding { locations: vec![Location { example, ..location("SET a") }], ..finding(function) }
    };
    let outcome = Outcome { findings: vec![at("a", 3), at("b", 9), at("c", 3)], ..Outcome::default() };
    let text = report(&outcome, &[]).to_text(false);
    assert!(text.contains("SET a") && text.contains("SET b") && !text.contains("SET c"), "{text}");
    assert!(
        text.contains("  the same lines: race in c:") && text.contains("3 findings with 2 causes"),
        "{text}"
    );
}

#[test]
fn the_time_that_is_left_follows_the_pace_of_the_phase_and_the_budget() {
    let mut forecast = Forecast::new(Some(Duration::from_secs(200)));
    for (phase, done, elapsed, left) in [
        (Phase::Recording, 0, 10, None),
        (Phase::Recording, 5, 20, Some(30)),
        (Phase::Injecting, 0, 50, None),
        (Phase::Injecting, 10, 70, Some(20)),
        (Phase::Injecting, 10, 190, Some(10)),
    ] {
        let progress = Progress { phase, done, total: 20, alarms: 0 };
        assert_eq!(forecast.time_left(progress, Duration::from_secs(elapsed)), left.map(Duration::from_secs));
    }
}

fn gap(function: &str, lines: usize) -> Gap {
    let reasons = BTreeSet::from(["a reason\nin two lines".to_owned()]);
    Gap { file: "app.py".to_owned(), function: function.to_owned(), lines, reasons, is_accepted: false }
}

fn outcome_with_gaps(lines_judged: usize, gaps: &[Gap]) -> Outcome {
    let lines = lines_judged + gaps.iter().map(|gap| gap.lines).sum::<usize>();
    let coverage = Coverage { lines, lines_judged, ..Coverage::default() };
    Outcome { gaps: gaps.to_vec(), coverage, floor: Some(90), ..Outcome::default() }
}

#[test]
fn accepted_gaps_do_not_count_against_the_floor_and_new_ones_do() {
    let text = Accepted::default().with_gaps([gap(AWKWARD, 2)].iter());
    let accepted = Accepted::parse(&text).expect("what was written can be read");
    for (lines_judged, gaps, status) in [
        (3, vec![gap(AWKWARD, 2)], Status::Passed),
        (3, vec![gap(AWKWARD, 1)], Status::Passed),
        (3, vec![gap(AWKWARD, 3)], Status::Inconclusive),
        (3, vec![gap(AWKWARD, 1), gap("new", 1)], Status::Inconclusive),
        (3, vec![Gap { file: "other.py".to_owned(), ..gap(AWKWARD, 2) }], Status::Inconclusive),
        (0, vec![gap(AWKWARD, 2)], Status::Inconclusive),
    ] {
        let mut outcome = outcome_with_gaps(lines_judged, &gaps);
        accepted.mark_gaps(&mut outcome);
        assert_eq!(outcome.status(), status, "{outcome:#?}");
        assert!(outcome.is_partial(), "{outcome:#?}");
    }
}

#[test]
fn accepted_gaps_excuse_no_other_doubt() {
    let gaps = [gap("f", 2)];
    let accepted = Accepted::parse(&Accepted::default().with_gaps(gaps.iter())).expect("it can be read");
    let inconclusive = Some("a test fails".to_owned());
    let mut outcome = Outcome { inconclusive, floor: None, ..outcome_with_gaps(3, &gaps) };
    accepted.mark_gaps(&mut outcome);
    assert_eq!(outcome.status(), Status::Inconclusive);
}
