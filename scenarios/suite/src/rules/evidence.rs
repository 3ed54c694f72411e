//! Puts a finding into words: its function, its steps, and the data that is wrong.

use std::collections::BTreeSet;

use super::{Trial, Verdict};
use crate::command::{Command, reply_text};
use crate::compare::{Difference, contrasted};
use crate::finding::{Cause, Example, Finding, Location, Rule, Severity, SourceLine, Step, WrongData};
use crate::mask::{family, one_line, shown};
use crate::plan::common_depth;
use crate::recording::{End, Frame, Operation, Request, command_names, key_family};

/// Decorators and middleware are the outermost calls of many operations, but nobody thinks of them as the operation.
const WRAPPER_WORDS: [&str; 5] = ["wrap", ".inner", "decorat", "middleware", "__call__"];
const COMMANDS_SHOWN_MAX: usize = 3;
const MISMATCHES_SHOWN_MAX: usize = 4;

/// What a rule says about one kind of harm.
pub(super) struct Harm {
    pub(super) rule: Rule,
    pub(super) severity: Severity,
    pub(super) title: &'static str,
    pub(super) remedy: &'static str,
}

pub(super) fn event(text: impl Into<String>) -> Step {
    Step::Event(text.into())
}

/// The function by which the test knows the operation of this request.
pub(super) fn operation_frame(request: &Request) -> Option<&Frame> {
    let is_wrapper = |name: &str| WRAPPER_WORDS.iter().any(|word| name.to_lowercase().contains(word));
    request.origin.frames.iter().find(|frame| !is_wrapper(&frame.function))
}

pub(super) fn operation_name(request: &Request) -> &str {
    operation_frame(request).map_or("the operation", |frame| &frame.function)
}

/// Where no function is known, the family of the keys stands for one.
fn family_frame(request: &Request) -> Frame {
    Frame { function: key_family(&request.commands), file: String::new(), line: 0 }
}

/// How an operation has ended, as the rest of a sentence about it.
pub(super) fn ending(operation: &Operation) -> String {
    match &operation.end {
        End::Returned(answer) => format!("returns {}", shown(answer.result.as_bytes())),
        End::Raised => "raises an error".to_owned(),
        End::Hung | End::Open => "never ends".to_owned(),
    }
}

pub(super) fn wrong_data(difference: &Difference, reference: &'static str) -> Vec<WrongData> {
    let mismatches = difference.mismatches().into_iter().take(MISMATCHES_SHOWN_MAX);
    mismatches.map(|mismatch| WrongData { mismatch, reference }).collect()
}

pub(super) fn wrong(place: String, found: &str, reference: &'static str, expected: &str) -> WrongData {
    WrongData { mismatch: contrasted(place, found, expected), reference }
}

impl Trial<'_> {
    /// The function that has sent the request, unless that is a wrapper of the project around the client.
    pub(super) fn culprit(&self, request: &Request) -> Frame {
        self.sites.own_frames(&request.origin).last().cloned().unwrap_or_else(|| family_frame(request))
    }

    /// The innermost function that has sent both requests.
    pub(super) fn common_culprit(&self, one: &Request, other: &Request) -> Frame {
        let depth = common_depth(&one.origin.frames, &other.origin.frames);
        depth.map_or_else(|| self.culprit(one), |depth| one.origin.frames[depth].clone())
    }

    /// A request with its replies.
    pub(super) fn answered(&self, request: &Request) -> Step {
        let is_transaction = request.commands.iter().any(|command| command.name == "multi");
        self.step(request, |command| match &command.reply {
            Some(reply) if !is_transaction || !command.may_write() => {
                format!("{command} → {}", reply_text(reply))
            }
            _ => command.to_string(),
        })
    }

    /// A request whose reply does not matter.
    pub(super) fn sent(&self, request: &Request) -> Step {
        self.step(request, Command::to_string)
    }

    fn step(&self, request: &Request, describe: impl Fn(&Command) -> String) -> Step {
        let mut texts: Vec<String> = request.data_commands().take(COMMANDS_SHOWN_MAX).map(describe).collect();
        let others = request.data_commands().count() - texts.len();
        if others > 0 {
            texts.push(format!("{others} more"));
        }
        let Frame { file, line, .. } = self.culprit(request);
        Step::Request {
            source: (line > 0).then_some(SourceLine { file, line }),
            text: one_line(&texts.join("; "), 200),
        }
    }

    /// What a line sends first, in the words of [`Location::request`].
    fn first_request_of(&self, line: &Frame) -> String {
        let own =
            self.base.operation_of(self.point.request).into_iter().flat_map(|it| self.base.requests_of(it));
        let mut requests = own.chain(&self.base.requests);
        let request =
            requests.find(|it| it.origin.frames.contains(line) && it.data_commands().next().is_some());
        let request = request.unwrap_or(self.request());
        let names: Vec<&str> = command_names(request.data_commands()).into_iter().collect();
        let key = request.keys().next().map(|key| format!(" {}", shown(&family(&self.noise.key_name(key)))));
        names.join("+").to_uppercase() + &key.unwrap_or_default()
    }

    pub(super) fn finding(
        &self,
        harm: &Harm,
        culprit: Frame,
        steps: Vec<Step>,
        wrong: Vec<WrongData>,
    ) -> Finding {
        let is_behind_wrapper = [self.request(), self.neighbour()]
            .into_iter()
            .find(|request| self.culprit(request) == culprit)
            .and_then(|request| request.origin.frames.last())
            .is_some_and(|innermost| *innermost != culprit);
        let location = Location {
            affected: None,
            source: SourceLine { file: culprit.file.clone(), line: culprit.line },
            request: self.first_request_of(&culprit),
            severity: harm.severity,
            title: harm.title,
            other_titles: BTreeSet::new(),
            remedy: harm.remedy,
            example: Example { steps, wrong, test: self.base.test.id.clone() },
        };
        Finding {
            cause: Cause { rule: harm.rule, function: one_line(&culprit.function, 200), file: culprit.file },
            is_behind_wrapper,
            locations: vec![location],
            alarms: 1,
            is_accepted: false,
        }
    }

    pub(super) fn alarm(
        &self,
        harm: &Harm,
        culprit: Frame,
        steps: Vec<Step>,
        wrong: Vec<WrongData>,
    ) -> Verdict {
        Verdict::Alarm(Box::new(self.finding(harm, culprit, steps, wrong)))
    }
}
