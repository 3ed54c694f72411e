//! The seven rules, and what is reported when one is broken.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use crate::compare::Mismatch;

/// Stands between the function that sends a script and its caller, in [`Location::affected`].
pub(crate) const CALLED_FROM: &str = ", called from ";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Rule {
    /// A retry after a lost reply has applied a write twice.
    DoubledWrite,
    /// A write has failed, but the operation has reported success.
    SilentFailure,
    /// An interrupted operation has left only some of its writes.
    PartialOperation,
    /// A fault has left a key without the time to live that it should have.
    MissingTtl,
    /// Two interleaved operations have a result that they do not have one after the other.
    Race,
    /// An operation has released a lock that another one holds by now.
    ForeignUnlock,
    /// Work has not gone on after a fault.
    Stall,
}

impl Rule {
    pub const ALL: [Rule; 7] = [
        Rule::DoubledWrite,
        Rule::SilentFailure,
        Rule::PartialOperation,
        Rule::MissingTtl,
        Rule::Race,
        Rule::ForeignUnlock,
        Rule::Stall,
    ];

    /// Its name in a sentence.
    pub fn name(self) -> &'static str {
        match self {
            Rule::DoubledWrite => "doubled write",
            Rule::SilentFailure => "silent failure",
            Rule::PartialOperation => "partial operation",
            Rule::MissingTtl => "missing TTL",
            Rule::Race => "race",
            Rule::ForeignUnlock => "foreign unlock",
            Rule::Stall => "stall",
        }
    }

    /// Its name in options and files: `missing-ttl`.
    pub fn id(self) -> String {
        self.name().to_lowercase().replace(' ', "-")
    }

    /// Whether the rule has to know where operations begin and end, which only a test runner's plugin tells.
    pub fn needs_plugin(self) -> bool {
        !matches!(self, Rule::MissingTtl | Rule::ForeignUnlock | Rule::Stall)
    }
}

impl FromStr for Rule {
    type Err = String;

    fn from_str(text: &str) -> Result<Rule, String> {
        Rule::ALL.into_iter().find(|rule| rule.id() == text).ok_or_else(|| {
            format!(
                "`{}` is no rule; the rules are {}",
                text.escape_debug(),
                Rule::ALL.map(Rule::id).join(", ")
            )
        })
    }
}

/// How much harm a finding does. Findings are listed in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Severity {
    /// Data is lost or doubled, or work stops for good.
    High,
    /// A check is passed twice or a key stays, or it takes a long pause or a setting of the client to do harm.
    Medium,
    /// The data is right, or becomes so with the next call.
    Low,
}

impl Severity {
    pub fn name(self) -> &'static str {
        match self {
            Severity::High => "high",
            Severity::Medium => "medium",
            Severity::Low => "low",
        }
    }

    /// The harm that it stands for.
    pub(crate) fn meaning(self) -> &'static str {
        match self {
            Severity::High => "data is lost or doubled, or work stops for good",
            Severity::Medium => {
                "a check is passed twice, a key stays, or harm takes a long pause or a client's setting"
            }
            Severity::Low => "the data is right, or becomes so with the next call",
        }
    }
}

/// A rule, or a rule in one function: `race` or `race:add_points`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Selector {
    pub rule: Rule,
    pub function: Option<String>,
}

impl Selector {
    pub fn matches(&self, cause: &Cause) -> bool {
        self.rule == cause.rule && self.function.as_ref().is_none_or(|function| *function == cause.function)
    }
}

impl FromStr for Selector {
    type Err = String;

    fn from_str(text: &str) -> Result<Selector, String> {
        match text.split_once(':') {
            Some((rule, function)) => {
                Ok(Selector { rule: rule.parse()?, function: Some(function.to_owned()) })
            }
            None => Ok(Selector { rule: text.parse()?, function: None }),
        }
    }
}

/// The identity of a finding. It has no line number, so that it outlasts edits.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Cause {
    /// Empty where no function of the project is to blame.
    pub file: String,
    /// A function; or a client library, if its retries are the cause; or, without a plugin, a family of keys.
    pub function: String,
    pub rule: Rule,
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.rule.id(), self.function)
    }
}

/// A line of the project's code.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct SourceLine {
    pub file: String,
    pub line: u32,
}

impl fmt::Display for SourceLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file, self.line)
    }
}

/// One step on the way to the harm.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Step {
    /// A request with its reply.
    Request { source: Option<SourceLine>, text: String },
    /// The fault, or what follows from it.
    Event(String),
}

/// Data that is wrong, beside what it should be.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WrongData {
    pub mismatch: Mismatch,
    /// The run that has the expected data, such as "Without the fault".
    pub reference: &'static str,
}

impl fmt::Display for WrongData {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Mismatch { place, found, expected } = &self.mismatch;
        write!(f, "{place} is {found}. {}, it is {expected}.", self.reference)
    }
}

/// One run in which a rule was broken.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Example {
    pub steps: Vec<Step>,
    pub wrong: Vec<WrongData>,
    /// Without a plugin, this is empty.
    pub test: String,
}

/// A line at which a rule is broken, with its gravest alarm. Two lines of one finding may well be two bugs, and may even
/// belong to two functions of the same name. So each is shown and accepted by itself.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Location {
    /// If the cause is a client library: the function that has sent the request.
    pub affected: Option<String>,
    /// The line in the function that is to blame. Its number is zero if no function is known.
    pub source: SourceLine,
    /// The commands and the key that it sends first, as in `GET cart:#`. Unlike the line's number, this outlasts edits.
    pub request: String,
    pub severity: Severity,
    /// The harm in a few words.
    pub title: &'static str,
    /// The titles of the other alarms at this line.
    pub other_titles: BTreeSet<&'static str>,
    pub remedy: &'static str,
    pub example: Example,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Finding {
    pub cause: Cause,
    /// The function has sent its commands through a wrapper of the project around the client.
    pub is_behind_wrapper: bool,
    /// There is at least one, and the gravest comes first.
    pub locations: Vec<Location>,
    /// The number of points at which a fault has shown it.
    pub alarms: usize,
    /// The file of accepted findings lists it.
    pub is_accepted: bool,
}

impl Example {
    fn lines(&self) -> impl Iterator<Item = &SourceLine> {
        self.steps.iter().filter_map(|step| match step {
            Step::Request { source, .. } => source.as_ref(),
            Step::Event(_) => None,
        })
    }
}

impl Finding {
    /// The location that stands for the whole finding where only one can be named.
    pub fn gravest(&self) -> &Location {
        &self.locations[0]
    }

    pub fn severity(&self) -> Severity {
        self.gravest().severity
    }

    /// If the cause is a client library: the functions in which it was seen.
    pub fn affected(&self) -> BTreeSet<&str> {
        self.locations.iter().filter_map(|location| location.affected.as_deref()).collect()
    }

    /// The tests from which its examples come.
    pub(crate) fn tests(&self) -> BTreeSet<&str> {
        let tests = self.locations.iter().map(|location| &location.example.test[..]);
        tests.filter(|test| !test.is_empty()).collect()
    }

    pub(crate) fn is_selected_by(&self, only: &[Selector]) -> bool {
        only.is_empty() || only.iter().any(|selector| selector.matches(&self.cause))
    }

    /// Whether both findings show the same harm at the same source lines, which different functions have reached.
    pub(crate) fn shares_lines_with(&self, other: &Finding) -> bool {
        let is_alike = |(one, other): (&Location, &Location)| {
            // The retries of a client library are no fault of the lines that they affect.
            one.affected.is_none()
                && one.title == other.title
                && one.example.lines().next().is_some()
                && one.example.lines().eq(other.example.lines())
        };
        self.locations.len() == other.locations.len()
            && self.locations.iter().zip(&other.locations).all(is_alike)
    }

    pub fn headline(&self) -> String {
        format!("{} in {}: {}", self.cause.rule.name(), self.cause.function, self.gravest().title)
    }
}
