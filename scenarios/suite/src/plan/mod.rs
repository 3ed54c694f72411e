//! Chooses the points that get faults.
//!
//! A *point* is a place in one recording at which one kind of fault can do harm. A suite passes the same lines thousands of
//! times, so the plan keeps one *target* for each kind of fault, source line, list of command names and effect on the data.
//! A target has a few *candidates*, which are its points in the shortest tests. They are tried until one can be judged.
//!
//! A *rival* is another call of the suite that writes the same key, and plays the second client of a race. A
//! *variant* is the same race in a call with other values.
//!
//! A point lies between two requests: its *request* gets the fault, and the other one is its *neighbour*. [`Kind`]
//! says what they are for each fault.

mod consumers;
mod effects;
mod points;
mod races;
mod sites;
mod variants;
mod writers;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(crate) use points::{Kind, Point};
pub(crate) use sites::Sites;

use crate::finding::{Rule, Selector};
use crate::patterns::cache_fills;
use crate::recording::{Companions, Frame, Recording, Request};
use effects::effect_of;
use points::Priority;
use sites::lines_and_names;
use variants::Variants;
use writers::Writers;

/// The depths to which requests are told apart: by the line that sends them, or also by the line that calls that
/// one.
const OWN_LINE: usize = 1;
const LINE_AND_CALLER: usize = 2;
/// The number of candidates that a target keeps, in case the first ones cannot be judged.
const CANDIDATES_MAX: usize = 3;
/// A race is tried against the writers of at most this many source lines. Without a limit, the runs for a key that
/// many lines write would grow with the square of their number.
const RIVAL_LINES_MAX: usize = 6;

/// A point in a test.
#[derive(Clone)]
pub(crate) struct Candidate {
    /// The position of the test in the suite.
    pub(crate) test: usize,
    pub(crate) recording: Arc<Recording>,
    pub(crate) point: Point,
}

/// Points that differ only in their test and their data, the best one first.
#[derive(Clone, Default)]
pub(crate) struct Target {
    pub(crate) candidates: Vec<Candidate>,
    /// How many targets of the same source line are tried before it.
    pub(crate) round: usize,
}

/// Whether a race does harm depends on the data, so a line is tried in several calls.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Call {
    Any,
    /// The last one before the function takes another path, such as the sale of the last ticket.
    BeforeALimit,
    /// The last one of several.
    Last,
    /// One that raises an error without a fault. It cannot show whether an expiry leads to one.
    Refused,
}

/// What points must share to count as the same. The text has source lines, the names of commands and their effects.
type Identity = (Call, Priority, String);

/// Where a candidate is: its test, its kind, its request and its neighbour, and the writer of a torn read.
type Position = (usize, Kind, usize, usize, Option<usize>);

#[derive(Default)]
pub(crate) struct Plan {
    /// Here each chain of calls has targets of its own. Which lines are wrappers is known only from all recordings.
    targets: BTreeMap<Identity, Target>,
    pub(crate) sites: Sites,
    writers: Writers,
    variants: Variants,
    /// The targets that have been given out.
    taken: BTreeSet<Identity>,
    /// The best candidates of those.
    chosen: BTreeSet<Position>,
}

impl Candidate {
    pub(crate) fn request(&self) -> &Request {
        &self.recording.requests[self.point.request]
    }

    pub(crate) fn neighbour(&self) -> &Request {
        &self.recording.requests[self.point.neighbour]
    }

    /// The request whose line a report names for it.
    pub(crate) fn subject(&self) -> &Request {
        let is_about_neighbour = matches!(self.point.kind, Kind::Consumer | Kind::ReadInGap);
        if is_about_neighbour { self.neighbour() } else { self.request() }
    }

    /// Orders candidates by the cost of a run: tests that need no companions come first, and among them the
    /// shortest. The order in which the tests were recorded plays no part.
    fn rank(&self) -> (Companions, usize, usize, usize) {
        (self.recording.test.companions, self.recording.requests.len(), self.test, self.point.request)
    }

    fn position(&self) -> Position {
        let Point { kind, request, neighbour, partner, .. } = self.point;
        (self.test, kind, request, neighbour, partner.filter(|_| kind == Kind::TornRead))
    }

    fn is_selected_by(&self, selector: &Selector) -> bool {
        let request = self.subject();
        // A doubled write may be blamed on the client library. A request without frames has no function to compare,
        // so it is kept, and the selector is applied to its finding later.
        let is_in = |function: &String| {
            request.origin.frames.iter().any(|frame| frame.function == *function)
                || selector.rule == Rule::DoubledWrite && request.origin.client == *function
                || request.origin.frames.is_empty()
        };
        self.point.kind.rules().contains(&selector.rule) && selector.function.as_ref().is_none_or(is_in)
    }
}

impl Target {
    /// Keeps the candidate if it is among the best. A second one from the same operation would most likely fail to
    /// be judged for the same reason as the first.
    fn offer(&mut self, candidate: Candidate) {
        let has_operation = |other: &Candidate| {
            other.test == candidate.test
                && other.request().label.operation == candidate.request().label.operation
        };
        if !self.candidates.iter().any(has_operation) {
            self.candidates.push(candidate);
            self.candidates.sort_by_key(Candidate::rank);
            self.candidates.truncate(CANDIDATES_MAX);
        }
    }
}

impl Plan {
    /// Adds the points of a test that has passed. Only recordings that have one of the best points stay in memory.
    pub(crate) fn add(&mut self, test: usize, recording: &Arc<Recording>, only: &[Selector]) {
        self.sites.add(recording);
        self.writers.add(test, recording);
        let mut calls_of_race: BTreeMap<String, usize> = BTreeMap::new();
        for point in points::points(recording) {
            let candidate = Candidate { test, recording: Arc::clone(recording), point };
            if !only.is_empty() && !only.iter().any(|selector| candidate.is_selected_by(selector)) {
                continue;
            }
            let place = place(&candidate, |request, _| request.label.signature.to_string());
            let calls = calls(&candidate);
            if matches!(candidate.point.kind, Kind::Race | Kind::Pause) {
                let count = calls_of_race.entry(place.clone()).or_default();
                *count += 1;
                // The rounds of one loop must not crowd out the other tests, so only the first few are offered. The
                // last call and the one before a limit are offered anyway, since races tend to do harm there.
                if *count <= CANDIDATES_MAX || calls != [Call::Any] {
                    self.variants.offer(place.clone(), candidate.clone());
                }
            }
            for call in calls {
                self.targets
                    .entry((call, candidate.point.priority(), place.clone()))
                    .or_default()
                    .offer(candidate.clone());
            }
        }
    }

    /// The targets that have not been given out before, in the order in which they are tried. Each line gets one fault
    /// before any gets its second, so that a time budget leaves out as few lines as possible.
    pub(crate) fn take_targets(&mut self) -> Vec<Target> {
        let mut merged: BTreeMap<Identity, Target> = BTreeMap::new();
        for ((call, priority, _), target) in std::mem::take(&mut self.targets) {
            for candidate in target.candidates {
                let kind = candidate.point.kind;
                let place = place(&candidate, |request, depth| self.sites.identity(request, depth));
                // Each race is among the targets for `Call::Any`, so the other kinds of calls would only repeat its
                // rivals.
                if matches!(kind, Kind::Race | Kind::StaleCheck) && call == Call::Any {
                    self.add_rivals(&candidate, &place, &mut merged);
                }
                // A stale check is tried only against rivals, since the same call does not change the checked key.
                if kind != Kind::StaleCheck {
                    merged.entry((call, priority, place)).or_default().offer(candidate);
                }
            }
        }
        let mut faults_of_line: BTreeMap<String, usize> = BTreeMap::new();
        let mut ranked = Vec::new();
        for (identity, mut target) in merged {
            let best = &target.candidates[0];
            // One call can be the best candidate of several targets, such as `Call::Any` and `Call::Last`. It is
            // tried once. Targets with rivals share their position too, but differ in the second client.
            if self.taken.insert(identity)
                && (best.point.rival.is_some() || self.chosen.insert(best.position()))
            {
                let earlier_faults =
                    faults_of_line.entry(self.sites.identity(best.subject(), OWN_LINE)).or_default();
                target.round = *earlier_faults;
                ranked.push(((*earlier_faults, best.point.priority(), best.rank()), target));
                *earlier_faults += 1;
            }
        }
        ranked.sort_by_key(|(rank, _)| *rank);
        ranked.into_iter().map(|(_, target)| target).collect()
    }

    /// For each race: the variants that have not been given out as targets, and how many more the suite has.
    pub(crate) fn take_variants(&mut self) -> Vec<(Vec<Candidate>, usize)> {
        let mut races: Vec<_> = self.variants.take().collect();
        for (candidates, _) in &mut races {
            candidates.retain(|candidate| !self.chosen.contains(&candidate.position()));
        }
        races
    }

    /// Adds a target for each other source line that writes the key of this race.
    fn add_rivals(&self, race: &Candidate, place: &str, targets: &mut BTreeMap<Identity, Target>) {
        let Candidate { recording, point, .. } = race;
        let (Some(operation), Some(write), Some(key)) =
            (recording.operation_of(point.request), point.partner, point.raced_key(recording))
        else {
            return;
        };
        // Whoever fills a cache may overwrite another client's entry, since either of the two is right.
        if cache_fills(recording, operation).contains(key) {
            return;
        }
        let rivals = self.writers.rivals(recording, operation, &recording.requests[write], key);
        for (line, writers) in rivals.into_iter().take(RIVAL_LINES_MAX) {
            for rival in &writers {
                let point = point.against(rival);
                let target =
                    targets.entry((Call::Any, point.priority(), format!("{place}\n{line}"))).or_default();
                if target.candidates.len() < CANDIDATES_MAX {
                    target.candidates.push(Candidate { point, ..race.clone() });
                }
            }
        }
    }
}

/// The position of the innermost call that contains both requests. That function has put them next to each other.
pub(crate) fn common_depth(one: &[Frame], other: &[Frame]) -> Option<usize> {
    let mut depth = None;
    for (position, (one, other)) in one.iter().zip(other).enumerate() {
        if one.function != other.function || one.file != other.file {
            break;
        }
        depth = Some(position);
        // The two requests part in this function. Deeper frames are of different calls, even if their names agree.
        if one.line != other.line {
            break;
        }
    }
    depth
}

/// What points of one kind must share to count as the same. `identify` describes a request by so many of its source lines.
fn place(candidate: &Candidate, identify: impl Fn(&Request, usize) -> String) -> String {
    let request = candidate.request();
    let neighbour = candidate.neighbour();
    // A line that is safe with a client that gives up can write twice with one that retries.
    let with_client = |it: &Request| {
        format!("{}\n{} {}", identify(it, LINE_AND_CALLER), it.origin.client, it.origin.retry_settings)
    };
    let lines = match candidate.point.kind {
        // What an error does is often decided by the caller of the function that sends the command.
        Kind::Reset | Kind::LostReply => with_client(request),
        Kind::Consumer => with_client(neighbour),
        Kind::Unlock => identify(request, OWN_LINE),
        _ => {
            // The gap between two requests belongs to the function that sends both, whoever has called that.
            let common = common_depth(&request.origin.frames, &neighbour.origin.frames).unwrap_or(0);
            let below_common = |it: &Request| {
                lines_and_names(it, &it.origin.frames, it.origin.frames.len().saturating_sub(common))
            };
            let partner = candidate.point.partner.map(|it| &candidate.recording.requests[it]);
            let partner = partner.map(|it| lines_and_names(it, &it.origin.frames, OWN_LINE));
            [below_common(request), below_common(neighbour), partner.unwrap_or_default()].join("\n")
        }
    };
    match candidate.point.kind {
        Kind::Reset | Kind::LostReply => [lines, effect_of(request)].join("\n"),
        Kind::Crash => [lines, effect_of(request), effect_of(neighbour)].join("\n"),
        // A race is tried with other data in its variants.
        _ => lines,
    }
}

/// The kinds of calls for which this candidate can stand.
fn calls(candidate: &Candidate) -> Vec<Call> {
    let Candidate { recording, point, .. } = candidate;
    let raises = recording.operation_of(point.request).is_some_and(|operation| operation.result().is_none());
    if point.kind == Kind::Expiry && raises {
        return vec![Call::Refused];
    }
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
            // The next call makes the same read but not the write, so this call has used up what was left.
            if !of_next.any(|it| it.label.signature == write.signature) {
                calls.push(Call::BeforeALimit);
            }
        }
        None if recording.requests.iter().any(|other| is_other_call(&other)) => calls.push(Call::Last),
        None => {}
    }
    calls
}
