//! Accounts for every command of the suite.
//!
//! A command is one of three things. A test or a fixture has sent it, and the plugin has seen that. Or its source line
//! is *judged*: the line has had a fault, and each of its faults has led to a verdict. Or it is not judged, and is named with
//! its line and the reason. The share of the judged lines decides whether the absence of findings means anything.
//!
//! An *operation* is an outermost call into the project's code. An *obstacle* keeps one from getting faults, as
//! when it never ends. An *omission* is a row of the report that counts what was not judged.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::command::Command;
use crate::data::Key;
use crate::finding::{Rule, Selector};
use crate::outcome::{FAULTS, Gap, OUT_OF_TIME, Omission};
use crate::patterns::statistics;
use crate::plan::Sites;
use crate::recording::{Frame, Operation, Origin, Recording, Request, Sender};

/// What an omission counts.
pub(super) const TESTS: &str = "test";
pub(super) const COMMANDS: &str = "command";
const OPERATIONS: &str = "operation";
const FILES: &str = "file";

const OF_TESTS: &str = "the tests themselves send them";
pub(super) const OF_FIXTURES: &str = "fixtures send them";
const ONLY_IN_FIXTURES: &str = "only fixtures call their lines, and fixtures get no faults";
const UNMARKED: &str = "no plugin knows their client, or another process sends them";
const OUTLASTING: &str = "they subscribe, or outlast the call that has led to them";
const OF_A_LOOP: &str = "a loop sends them that runs as long as its thread or task";
const OF_A_LIBRARY: &str = "a library sends them in the background";
const STATISTICS: &str = "their counter has the name of a statistic, so its value is not compared";
const ACROSS_STEPS: &str = "a generator yields between a read and a write, and no second client gets there";
const IN_A_PIPELINE: &str =
    "a pipeline without MULTI can be cut between its writes, and no crash is injected there";
const ONLY_WAITING: &str = "they only wait for data that no test sends";

/// Where commands come from.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Place {
    /// A request's signature and its caller. Which of its lines stands for it is known only from all recordings.
    Path(Arc<str>, Option<Frame>),
    /// A file and a line in it whose function is unknown. The line is zero if the whole file is meant.
    InFile(String, u32),
    /// A test, a file of tests, or a source line that has been derived from a path.
    Named(String),
}

/// What has happened to the commands of one place.
#[derive(Clone, Default)]
struct Account {
    /// The commands of operations that could get faults.
    commands: usize,
    /// Whether at least one fault here has led to a verdict.
    has_verdict: bool,
    /// Whether at least one fault here has led to none. The line then does not count as judged.
    lacks_a_verdict: bool,
    /// Some of its commands could get no fault.
    has_obstacle: bool,
    /// Why commands or faults here were not judged.
    reasons: BTreeSet<String>,
}

impl Account {
    fn is_judged(&self) -> bool {
        self.has_verdict && !self.lacks_a_verdict
    }
}

#[derive(Default)]
pub(super) struct Ledger {
    /// The places of the project's code, and those that may be.
    accounts: BTreeMap<Place, Account>,
    /// The commands that the project's code has sent for fixtures. A test may reach the same lines.
    for_fixtures: BTreeMap<Place, usize>,
    origins: BTreeMap<Place, Arc<Origin>>,
    /// By unit and reason: the count, and the places.
    omissions: BTreeMap<(&'static str, String), (usize, BTreeSet<Place>)>,
}

/// The accounts by source line.
pub(super) struct Balance {
    pub(super) lines: usize,
    pub(super) lines_with_faults: usize,
    pub(super) lines_judged: usize,
    pub(super) omissions: Vec<Omission>,
    pub(super) gaps: Vec<Gap>,
}

impl Ledger {
    pub(super) fn place_of(&mut self, request: &Request) -> Place {
        let place = Place::Path(Arc::clone(&request.label.signature), request.origin.caller.clone());
        self.origins.entry(place.clone()).or_insert_with(|| Arc::clone(&request.origin));
        place
    }

    pub(super) fn omit(&mut self, count: usize, unit: &'static str, reason: &str, place: Option<Place>) {
        if count > 0 {
            let (total, places) = self.omissions.entry((unit, reason.to_owned())).or_default();
            *total += count;
            places.extend(place);
        }
    }

    /// Records an omission in the project's own code. Its place gets an account, so that it lowers the share of the
    /// judged lines unless another call there is judged.
    fn omit_from_project(&mut self, count: usize, unit: &'static str, reason: &str, place: Place) {
        let account = self.accounts.entry(place.clone()).or_default();
        account.has_obstacle = true;
        account.reasons.insert(reason.to_owned());
        self.omit(count, unit, reason, Some(place));
    }

    /// Nobody knows the source lines of such a file, so it counts as one.
    pub(super) fn omit_file(&mut self, file: String, reason: &str) {
        self.omit_from_project(1, FILES, reason, Place::InFile(file, 0));
    }

    /// Lists the counters that are left out of comparisons because their names suggest statistics. A name is no
    /// proof, as `login:attempts` may decide who is locked out, so the user has to see them.
    fn omit_statistics(&mut self, recording: &Recording, operation: &Operation) {
        let keys: BTreeSet<_> = statistics(recording, operation).into_iter().collect();
        for request in recording.requests_of(operation) {
            let count = request.changes.iter().filter(|change| keys.contains(&change.key)).count();
            if count > 0 {
                let place = self.place_of(request);
                self.omit(count, COMMANDS, STATISTICS, Some(place));
            }
        }
    }

    /// Takes the recording of a test that has passed.
    pub(super) fn add_recording(&mut self, recording: &Recording) {
        // Without a plugin there are no operations, and every request can get faults.
        let mut is_of_operation = vec![!recording.has_plugin; recording.requests.len()];
        let mut obstacles = vec![None; recording.requests.len()];
        for operation in &recording.operations {
            self.omit_statistics(recording, operation);
            let obstacle = recording.obstacle(operation);
            for &position in &operation.requests {
                is_of_operation[position] = true;
                obstacles[position] = obstacle;
            }
            if let Some((obstacle, first)) = obstacle.zip(recording.requests_of(operation).next()) {
                let place = self.place_of(first);
                self.omit(1, OPERATIONS, obstacle, Some(place));
            }
        }
        for (position, request) in recording.requests.iter().enumerate() {
            let commands = request.data_commands().count();
            if commands == 0 {
                continue;
            }
            if !is_of_operation[position] {
                self.add_stray_request(request, commands);
                continue;
            }
            let place = self.place_of(request);
            let account = self.accounts.entry(place).or_default();
            match obstacles[position] {
                Some(obstacle) => {
                    account.has_obstacle = true;
                    account.reasons.insert(obstacle.to_owned());
                }
                None => account.commands += commands,
            }
        }
        for unseen in &recording.unseen {
            let place = Place::InFile(unseen.file.clone(), unseen.line);
            // An entry without commands stands for a file that cannot be traced. Many tests report it, and it
            // counts once.
            if unseen.commands > 0 {
                self.omit_from_project(unseen.commands, COMMANDS, &unseen.reason, place);
            } else if !self.accounts.contains_key(&place) {
                self.omit_from_project(1, FILES, &unseen.reason, place);
            }
        }
        if recording.commands_left_out > 0 {
            let test = Place::Named(recording.test.id.clone());
            self.omit_from_project(recording.commands_left_out, COMMANDS, recording.exceeded_limit(), test);
        }
    }

    /// Each step of a generator is an operation, and races are tried only within one. So a write that builds on the
    /// read of an earlier step lacks a verdict.
    pub(super) fn add_races_across_steps(&mut self, recording: &Recording, only: &[Selector]) {
        let mut last_reads: BTreeMap<(&String, &Key), &Request> = BTreeMap::new();
        for request in &recording.requests {
            let Some(generator) = &request.origin.generator else { continue };
            last_reads.extend(request.keys_read().map(|key| ((generator, key), request)));
            let mut reads = request.changes.iter().filter_map(|it| last_reads.get(&(generator, &it.key)));
            let earlier_read = reads.find(|read| read.label.operation != request.label.operation);
            let is_meant = |it: &Selector| it.rule == Rule::Race && may_mean(it, &request.origin.frames);
            if let Some(read) = earlier_read.filter(|_| only.is_empty() || only.iter().any(is_meant)) {
                self.add_missing_verdict([request, read], ACROSS_STEPS);
            }
        }
    }

    /// No crash is injected inside a pipeline. Its line is judged by its other faults, but a pass must not suggest
    /// that its writes are atomic.
    pub(super) fn add_cuts_of_pipelines(&mut self, recording: &Recording, only: &[Selector]) {
        for request in recording.operations.iter().flat_map(|operation| recording.requests_of(operation)) {
            let writes = request.atomic_parts().filter(|part| part.iter().any(Command::may_write)).count();
            let is_meant = |it: &Selector| {
                matches!(it.rule, Rule::PartialOperation | Rule::MissingTtl)
                    && may_mean(it, &request.origin.frames)
            };
            if writes > 1 && (only.is_empty() || only.iter().any(is_meant)) {
                let place = self.place_of(request);
                self.omit(1, FAULTS, IN_A_PIPELINE, Some(place));
            }
        }
    }

    /// Accounts for a request that belongs to no operation. Unless it is known to come from a test or a fixture, it
    /// counts as the project's code, so that doubt lowers the share of the judged lines.
    fn add_stray_request(&mut self, request: &Request, commands: usize) {
        let origin = &request.origin;
        // Only fixtures run outside the body of a test, so the time tells the sender even if the plugin cannot.
        let sender = origin.sender.or((!request.is_during_body).then_some(Sender::Fixture));
        // A request that names an operation has outlasted it, and is still the project's.
        if let Some(sender) = sender.filter(|_| origin.operation.is_none()) {
            if sender == Sender::Fixture && !origin.frames.is_empty() {
                let place = self.place_of(request);
                *self.for_fixtures.entry(place).or_default() += commands;
                return;
            }
            let reason = if sender == Sender::Test { OF_TESTS } else { OF_FIXTURES };
            // The files show whether a module of the project has been taken for a test.
            let file = origin.frames.last().or(origin.caller.as_ref()).map(|frame| frame.file.clone());
            return self.omit(commands, COMMANDS, reason, file.map(Place::Named));
        }
        let reason = match &origin.doubt {
            Some(doubt) => doubt,
            None if origin.client.is_empty() => UNMARKED,
            None if origin.operation.is_some() => OUTLASTING,
            None if origin.frames.is_empty() => OF_A_LIBRARY,
            None => OF_A_LOOP,
        };
        let place = self.place_of(request);
        self.omit_from_project(commands, COMMANDS, reason, place);
    }

    pub(super) fn add_verdict(&mut self, request: &Request) {
        let place = self.place_of(request);
        self.accounts.entry(place).or_default().has_verdict = true;
    }

    /// A fault between the two requests has led to no verdict, so neither line counts as judged.
    pub(super) fn add_missing_verdict(&mut self, requests: [&Request; 2], reason: &str) {
        for request in requests {
            let place = self.place_of(request);
            let account = self.accounts.entry(place).or_default();
            account.lacks_a_verdict = true;
            account.reasons.insert(reason.to_owned());
        }
        let place = self.place_of(requests[0]);
        self.omit(1, FAULTS, reason, Some(place));
    }

    /// Whether all commands have come from tests and fixtures.
    pub(super) fn is_empty(&self) -> bool {
        self.accounts.is_empty()
    }

    pub(super) fn has_omission(&self, is_meant: impl Fn(&str, &str) -> bool) -> bool {
        self.omissions.keys().any(|(unit, reason)| is_meant(unit, reason))
    }

    pub(super) fn balance(mut self, sites: &Sites, only: &[Selector]) -> Balance {
        self.settle_fixtures(sites);
        let mut lines: BTreeMap<String, Account> = BTreeMap::new();
        let mut functions: BTreeMap<String, (String, String)> = BTreeMap::new();
        for (place, account) in &self.accounts {
            if only.is_empty() || self.is_selected(place, account, only) {
                let name = self.name_of(place, sites);
                functions.entry(name.clone()).or_insert_with(|| self.function_of(place, sites));
                let line = lines.entry(name).or_default();
                line.reasons.extend(account.reasons.iter().cloned());
                line.commands += account.commands;
                line.has_verdict |= account.has_verdict;
                line.lacks_a_verdict |= account.lacks_a_verdict;
                line.has_obstacle |= account.has_obstacle;
            }
        }
        for (line, account) in &mut lines {
            // The plan gives every request a fault unless it only waits, so no other reason is left for this line.
            if !account.has_verdict && !account.lacks_a_verdict && !account.has_obstacle {
                self.omit(account.commands, COMMANDS, ONLY_WAITING, Some(Place::Named(line.clone())));
                account.reasons.insert(ONLY_WAITING.to_owned());
            }
        }
        let omissions = self.omissions.iter().map(|((unit, reason), (count, places))| {
            let names: BTreeSet<String> = places.iter().map(|place| self.name_of(place, sites)).collect();
            let places = names.into_iter().filter(|name| !name.is_empty()).collect();
            Omission { count: *count, unit, reason: reason.clone(), places }
        });
        Balance {
            lines: lines.len(),
            lines_with_faults: lines.values().filter(|it| it.has_verdict).count(),
            lines_judged: lines.values().filter(|it| it.is_judged()).count(),
            gaps: gaps(&lines, &functions),
            omissions: omissions.collect(),
        }
    }

    /// A line that only fixtures reach may have a bug like any other, so it counts as not judged.
    fn settle_fixtures(&mut self, sites: &Sites) {
        let of_tests: BTreeSet<String> =
            self.accounts.keys().map(|place| self.name_of(place, sites)).collect();
        for (place, commands) in std::mem::take(&mut self.for_fixtures) {
            if of_tests.contains(&self.name_of(&place, sites)) {
                let file = self.origins[&place].frames.last().map(|frame| frame.file.clone());
                self.omit(commands, COMMANDS, OF_FIXTURES, file.map(Place::Named));
            } else {
                self.omit_from_project(commands, COMMANDS, ONLY_IN_FIXTURES, place);
            }
        }
    }

    /// With `--only`, a line counts if it has had a fault, or if it might have had one but for an obstacle.
    fn is_selected(&self, place: &Place, account: &Account, only: &[Selector]) -> bool {
        let frames = self.origins.get(place).map(|origin| &origin.frames[..]).unwrap_or_default();
        account.has_verdict
            || account.lacks_a_verdict
            || account.has_obstacle && only.iter().any(|selector| may_mean(selector, frames))
    }

    /// The file and the function of a place, as a [`Gap`] has them.
    fn function_of(&self, place: &Place, sites: &Sites) -> (String, String) {
        if let Place::InFile(file, _) = place {
            return (file.clone(), String::new());
        }
        match self.origins.get(place).and_then(|origin| sites.frame_of(origin)) {
            Some(frame) => (frame.file.clone(), frame.function.clone()),
            None => (String::new(), self.name_of(place, sites)),
        }
    }

    fn name_of(&self, place: &Place, sites: &Sites) -> String {
        match place {
            Place::Named(name) | Place::InFile(name, 0) => name.clone(),
            Place::InFile(file, line) => format!("{file}:{line}"),
            // Without source lines, the commands and keys have to stand for one.
            Place::Path(signature, _) => {
                sites.line_of(&self.origins[place]).unwrap_or_else(|| signature.to_string())
            }
        }
    }
}

/// Groups the lines that are not judged. `functions` has the file and the function of each line.
fn gaps(lines: &BTreeMap<String, Account>, functions: &BTreeMap<String, (String, String)>) -> Vec<Gap> {
    let mut gaps: BTreeMap<&(String, String), Gap> = BTreeMap::new();
    // Which lines the time does not reach changes from run to run, so nobody can accept them.
    let is_gap = |account: &Account| !account.is_judged() && !account.reasons.contains(OUT_OF_TIME);
    for (line, account) in lines.iter().filter(|(_, account)| is_gap(account)) {
        let gap = gaps.entry(&functions[line]).or_insert_with_key(|(file, function)| Gap {
            file: file.clone(),
            function: function.clone(),
            lines: 0,
            reasons: BTreeSet::new(),
            is_accepted: false,
        });
        gap.lines += 1;
        gap.reasons.extend(account.reasons.iter().cloned());
    }
    gaps.into_values().collect()
}

/// Whether the selector names one of these calls, or no function at all.
fn may_mean(selector: &Selector, frames: &[Frame]) -> bool {
    selector.function.as_ref().is_none_or(|name| frames.iter().any(|frame| frame.function == *name))
}
