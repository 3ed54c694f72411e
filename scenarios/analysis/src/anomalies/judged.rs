//! How much of the traffic the checkers could judge.
//!
//! The count is kept for each question, over the cases to which that question applies. A share of all commands would
//! hide a blind spot: of a thousand commands, only the one whose reply was lost can have been doubled.

use std::collections::BTreeMap;
use std::ops::AddAssign;

/// What a checker asks about the traffic.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Question {
    /// What has passed over a connection to a server? The answers to all other questions depend on that.
    Connections,
    /// Is an acknowledged write in the final data?
    Writes,
    /// Was a write whose reply was lost applied again?
    Retries,
    /// Did a lock have two holders?
    Locks,
    /// Did a lost write or a lost reply take a job with it?
    Jobs,
    /// Was a read stale?
    Reads,
    /// Did a write overwrite an update that its program had not read?
    Updates,
    /// Did a fault end a consumer or a subscriber?
    Consumers,
}

impl Question {
    /// The measure that counts the harm. `None` stands for all measures of programs.
    pub fn measure(self) -> Option<&'static str> {
        match self {
            Question::Connections => None,
            Question::Writes => Some("lost-writes"),
            Question::Retries => Some("doubled-writes"),
            Question::Locks => Some("mutual-exclusion-violations"),
            Question::Jobs => Some("missing-deliveries"),
            Question::Reads => Some("stale-reads"),
            Question::Updates => Some("lost-updates"),
            Question::Consumers => Some("silent-consumers"),
        }
    }

    /// The cases to which the question applies, in words.
    pub fn cases(self) -> &'static str {
        match self {
            Question::Connections => "connections to servers",
            Question::Writes => "acknowledged writes",
            Question::Retries => "writes that may be retries",
            Question::Locks => "locks",
            Question::Jobs => "lost writes and lost replies of queues",
            Question::Reads => "reads",
            Question::Updates => "writes after a read",
            Question::Consumers => "consumers and loops that stopped",
        }
    }
}

/// The cases of one question.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Tally {
    pub judged: u64,
    pub unjudged: u64,
}

impl Tally {
    pub fn total(self) -> u64 {
        self.judged + self.unjudged
    }

    /// Whether less than this share of the cases was judged. Without any case, nothing is missing.
    pub fn is_below(self, percent: u8) -> bool {
        self.judged * 100 < self.total() * u64::from(percent)
    }
}

impl AddAssign for Tally {
    fn add_assign(&mut self, other: Tally) {
        self.judged += other.judged;
        self.unjudged += other.unjudged;
    }
}

/// The tally of each question in one run. Each becomes the basis of the measures that depend on the question.
#[derive(Clone, Debug, Default)]
pub struct Tallies(BTreeMap<Question, Tally>);

impl Tallies {
    pub(super) fn count(&mut self, question: Question, is_judged: bool, cases: usize) {
        let cases = cases as u64;
        let tally = if is_judged {
            Tally { judged: cases, unjudged: 0 }
        } else {
            Tally { judged: 0, unjudged: cases }
        };
        *self.0.entry(question).or_default() += tally;
    }

    pub fn get(&self, question: Question) -> Tally {
        self.0.get(&question).copied().unwrap_or_default()
    }
}
