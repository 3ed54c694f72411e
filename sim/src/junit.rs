//! JUnit files, which CI systems read.

use std::fmt::Write;

/// The result of one seed.
#[derive(Clone, Debug)]
pub struct Case {
    /// The experiment or scenario.
    pub suite: String,
    /// The seed.
    pub seed: u64,
    /// How long the run took.
    pub seconds: f64,
    /// One line per failure; empty if the run passed.
    pub failures: Vec<String>,
    /// Whether the run ended in a panic.
    pub panicked: bool,
    /// The command that repeats the run.
    pub replay: String,
}

/// A test case with any name.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct NamedCase {
    /// The suite that it belongs to.
    pub suite: String,
    /// Its name within the suite.
    pub name: String,
    /// How long it took.
    pub seconds: f64,
    /// How it has ended.
    pub status: Status,
    /// One line about a case that has not passed.
    pub message: String,
    /// All that is known about such a case.
    pub details: String,
}

/// How a test case has ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Status {
    /// It has passed.
    Passed,
    /// It has found a fault.
    Failed,
    /// It has reached no verdict, though it should have.
    Error,
    /// It was not judged, or its failure is tolerated.
    Skipped,
}

impl NamedCase {
    /// A case without a duration, a message or details.
    pub fn new(suite: &str, name: &str, status: Status) -> NamedCase {
        NamedCase {
            suite: suite.to_owned(),
            name: name.to_owned(),
            seconds: 0.0,
            status,
            message: String::new(),
            details: String::new(),
        }
    }

    fn of_seed(run: &Case) -> NamedCase {
        let status = if run.failures.is_empty() {
            Status::Passed
        } else if run.panicked {
            Status::Error
        } else {
            Status::Failed
        };
        NamedCase {
            seconds: run.seconds,
            message: run.failures.first().cloned().unwrap_or_default(),
            details: format!("{}\n{}", run.failures.join("\n"), run.replay),
            ..NamedCase::new(&run.suite, &format!("seed {}", run.seed), status)
        }
    }
}

/// The file's text: a suite for each experiment or scenario, a case for each seed.
pub fn render(runs: &[Case]) -> String {
    render_named(&runs.iter().map(NamedCase::of_seed).collect::<Vec<_>>())
}

/// The file's text. The cases of one suite have to be adjacent.
pub fn render_named(cases: &[NamedCase]) -> String {
    let mut names: Vec<&str> = cases.iter().map(|case| case.suite.as_str()).collect();
    names.dedup();
    let mut text = String::from("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites name=\"squall\">\n");
    for name in names {
        let suite: Vec<&NamedCase> = cases.iter().filter(|case| case.suite == name).collect();
        let count = |status| suite.iter().filter(|case| case.status == status).count();
        let seconds: f64 = suite.iter().map(|case| case.seconds).sum();
        let _ = writeln!(
            text,
            "  <testsuite name=\"{}\" tests=\"{}\" failures=\"{}\" errors=\"{}\" time=\"{seconds:.3}\">",
            escaped(name),
            suite.len(),
            count(Status::Failed),
            count(Status::Error),
        );
        for case in suite {
            write_case(&mut text, case);
        }
        text.push_str("  </testsuite>\n");
    }
    text.push_str("</testsuites>\n");
    text
}

fn write_case(text: &mut String, case: &NamedCase) {
    let _ = write!(
        text,
        "    <testcase classname=\"{}\" name=\"{}\" time=\"{:.3}\"",
        escaped(&case.suite),
        escaped(&case.name),
        case.seconds,
    );
    let element = match case.status {
        Status::Passed => return text.push_str("/>\n"),
        Status::Failed => "failure",
        Status::Error => "error",
        Status::Skipped => "skipped",
    };
    let _ = writeln!(
        text,
        ">\n      <{element} message=\"{}\">{}</{element}>\n    </testcase>",
        escaped(&case.message),
        escaped(&case.details),
    );
}

fn escaped(text: &str) -> String {
    let plain = maud::html! { (text) }.into_string();
    // XML cannot represent most control characters.
    plain.chars().map(|c| if c.is_control() && c != '\n' { ' ' } else { c }).collect()
}
