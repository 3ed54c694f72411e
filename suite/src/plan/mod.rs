//! Chooses the points that get faults.
//!
//! A suite passes the same lines thousands of times. The plan keeps one *target* for each kind of fault, source line and
//! list of command names, and tries it in the shortest test that has it.

mod consumers;
mod points;
mod races;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(crate) use points::{Kind, Point};

use crate::finding::{Rule, Selector};
use crate::recording::{Frame, Recording, Request, command_names};

/// If a point cannot be judged in one test, so many are tried in all.
const CANDIDATES_MAX: usize = 3;

/// A point in a test.
#[derive(Clone)]
pub(crate) struct Candidate {
    /// The position of the test in the suite.
    pub(crate) test: usize,
    pub(crate) recording: Arc<Recording>,
    pub(crate) point: Point,
}

/// Points that differ only in their test and their data, the best one first.
#[derive(Clone)]
pub(crate) struct Target {
    pub(crate) candidates: Vec<Candidate>,
}

/// Whether a race does harm depends on the data, so a line is tried in up to three calls.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Call {
    Any,
    /// The last one before the function takes another path, such as the sale of the last ticket.
    BeforeALimit,
    /// The last one of several.
    Last,
}

#[derive(Default)]
pub(crate) struct Plan {
    targets: BTreeMap<(Call, Kind, String), Target>,
}

impl Candidate {
    fn request(&self) -> &Request {
        &self.recording.requests[self.point.request]
    }

    /// The request whose line a report names for it.
    pub(crate) fn subject(&self) -> &Request {
        if self.point.kind == Kind::Consumer {
            &self.recording.requests[self.point.neighbour]
        } else {
            self.request()
        }
    }

    /// It does not depend on the order in which the tests were recorded. A test that needs others is the slowest.
    fn rank(&self) -> (bool, usize, usize, usize) {
        (self.recording.test.needs_predecessors, self.recording.requests.len(), self.test, self.point.request)
    }

    fn is_selected_by(&self, selector: &Selector) -> bool {
        let request = self.subject();
        let is_in = |function: &String| {
            request.origin.frames.iter().any(|frame| frame.function == *function)
                || selector.rule == Rule::DoubledWrite && request.origin.client == *function
                || request.origin.frames.is_empty()
        };
        self.point.kind.rules().contains(&selector.rule) && selector.function.as_ref().is_none_or(is_in)
    }
}

impl Plan {
    /// Adds the points of a test that has passed. Only recordings that have one of the best points stay in memory.
    pub(crate) fn add(&mut self, test: usize, recording: &Arc<Recording>, only: &[Selector]) {
        for point in points::points(recording) {
            let candidate = Candidate { test, recording: Arc::clone(recording), point };
            if !only.is_empty() && !only.iter().any(|selector| candidate.is_selected_by(selector)) {
                continue;
            }
            let place = place(&candidate);
            for call in calls(&candidate) {
                let key = (call, candidate.point.kind, place.clone());
                let target = self.targets.entry(key).or_insert(Target { candidates: Vec::new() });
                let has_operation = |other: &Candidate| {
                    other.test == test
                        && other.request().label.operation == candidate.request().label.operation
                };
                if !target.candidates.iter().any(has_operation) {
                    target.candidates.push(candidate.clone());
                    target.candidates.sort_by_key(Candidate::rank);
                    target.candidates.truncate(CANDIDATES_MAX);
                }
            }
        }
    }

    /// The targets in the order in which they are tried: each line gets one fault before any gets its second, so that a
    /// time budget leaves out as few lines as possible.
    pub(crate) fn into_targets(self) -> Vec<Target> {
        let mut chosen = BTreeSet::new();
        let mut faults_of_line: BTreeMap<String, usize> = BTreeMap::new();
        let mut ranked = Vec::new();
        for target in self.targets.into_values() {
            let best = &target.candidates[0];
            if chosen.insert((best.test, best.point.kind, best.point.request, best.point.neighbour)) {
                let earlier_faults = faults_of_line.entry(line_of(best.subject(), 1)).or_default();
                ranked.push(((*earlier_faults, best.point.kind, best.rank()), target));
                *earlier_faults += 1;
            }
        }
        ranked.sort_by_key(|(rank, _)| *rank);
        ranked.into_iter().map(|(_, target)| target).collect()
    }
}

/// The innermost `depth` lines of a request, and the names of its commands.
pub(crate) fn line_of(request: &Request, depth: usize) -> String {
    let frames = &request.origin.frames;
    if frames.is_empty() {
        return request.label.signature.to_string();
    }
    let lines = frames.iter().rev().take(depth).map(|frame| format!("{}:{} ", frame.file, frame.line));
    let names: Vec<&str> = command_names(&request.commands).into_iter().collect();
    lines.collect::<String>() + &names.join(" ")
}

/// The position of the innermost call that contains both requests. That function has put them next to each other.
pub(crate) fn common_depth(one: &[Frame], other: &[Frame]) -> Option<usize> {
    let mut depth = None;
    for (position, (one, other)) in one.iter().zip(other).enumerate() {
        if one.function != other.function || one.file != other.file {
            break;
        }
        depth = Some(position);
        if one.line != other.line {
            break;
        }
    }
    depth
}

/// What points of one kind must share to count as the same.
fn place(candidate: &Candidate) -> String {
    let request = candidate.request();
    let neighbour = &candidate.recording.requests[candidate.point.neighbour];
    match candidate.point.kind {
        // Many projects send all commands through a thin wrapper. Its caller decides what an error does.
        Kind::Reset | Kind::LostReply => line_of(request, 2),
        Kind::Consumer => line_of(neighbour, 2),
        Kind::Unlock => line_of(request, 1),
        _ => {
            let common = common_depth(&request.origin.frames, &neighbour.origin.frames).unwrap_or(0);
            let below_common = |it: &Request| line_of(it, it.origin.frames.len().saturating_sub(common));
            let partner = candidate.point.partner.map(|it| line_of(&candidate.recording.requests[it], 1));
            [below_common(request), below_common(neighbour), partner.unwrap_or_default()].join("\n")
        }
    }
}

fn calls(candidate: &Candidate) -> Vec<Call> {
    let Candidate { recording, point, .. } = candidate;
    let mut calls = vec![Call::Any];
    if !matches!(point.kind, Kind::Race | Kind::Pause | Kind::RaceWithNext) {
        return calls;
    }
    let read = &recording.requests[point.neighbour].label;
    let is_other_call =
        |other: &&Request| other.label.signature == read.signature && other.label.operation != read.operation;
    match recording.requests[point.neighbour..].iter().find(is_other_call) {
        Some(next) => {
            let write = &candidate.request().label;
            let mut of_next =
                recording.requests.iter().filter(|it| it.label.operation == next.label.operation);
            if !of_next.any(|it| it.label.signature == write.signature) {
                calls.push(Call::BeforeALimit);
            }
        }
        None if recording.requests.iter().any(|other| is_other_call(&other)) => calls.push(Call::Last),
        None => {}
    }
    calls
}
