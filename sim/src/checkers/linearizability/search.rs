//! The general search of Wing and Gong, with Lowe's cache of visited states: try each operation that may come next,
//! backtrack if none fits, and never try the same set of operations with the same value twice.
//!
//! An operation is *placed* once it has its position in the order that is being built. A linked list has the starts
//! and ends of all other operations, sorted by time. Those that start before the first end in that list may come
//! next.

use std::collections::BTreeSet;

use foldhash::fast::FixedState;
use hashbrown::HashSet;
use squall_clock::Mono;

use super::Linearizability;
use crate::history::{Action, Answer, Operation, Outcome};

/// The value of a key.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum KeyState {
    Register(Option<u64>),
    Counter(i64),
}

/// The start or the end of an operation. Both are removed from the list when the operation has been placed.
struct HistoryEntry {
    operation: usize,
    /// For a start, the index of its end.
    end: Option<usize>,
    before: usize,
    after: usize,
}

/// The set of placed operations, as a Zobrist hash: the XOR of one pseudo-random number for each operation. Among
/// millions of sets, two collide with a probability below 2^-80.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
struct LinearizedSet(u128);

/// The search can take exponential time. After this many steps, the key is reported as undecided.
const STEPS_MAX: u64 = 2_000_000;

/// The value after the operation, if its reply is consistent with the value before it.
pub(super) fn apply(held: KeyState, operation: &Operation) -> Option<KeyState> {
    match (held, operation.action, &operation.outcome) {
        (KeyState::Register(_), Action::Write, _) => Some(KeyState::Register(Some(operation.id.0))),
        (KeyState::Register(value), Action::Read, Outcome::Done(Answer::Value(read))) => {
            (value == *read).then_some(held)
        }
        (KeyState::Counter(count), Action::Increment, Outcome::Done(Answer::Count(replied))) => {
            (count + 1 == *replied).then_some(KeyState::Counter(*replied))
        }
        (KeyState::Counter(count), Action::Increment, _) => Some(KeyState::Counter(count + 1)),
        (KeyState::Counter(count), Action::Read, Outcome::Done(Answer::Count(replied))) => {
            (count == *replied).then_some(held)
        }
        _ => None,
    }
}

/// The counter's value before the operation, as its reply implies.
fn expected_count(operation: &Operation) -> Option<i64> {
    match (operation.action, &operation.outcome) {
        (Action::Increment, Outcome::Done(Answer::Count(replied))) => Some(replied - 1),
        (Action::Read, Outcome::Done(Answer::Count(replied))) => Some(*replied),
        _ => None,
    }
}

/// Checks the history of a key that holds `initial` at first. The reported operation is the one that could not
/// complete in the longest attempt.
pub(super) fn check(operations: &[&Operation], initial: KeyState) -> Linearizability {
    let read: BTreeSet<u64> = operations
        .iter()
        .filter_map(|operation| match operation.outcome {
            Outcome::Done(Answer::Value(value)) => value,
            _ => None,
        })
        .collect();
    // A write of unknown outcome whose value was never read can always be placed last, so it is left out.
    let matters = |operation: &&&Operation| {
        operation.is_acknowledged() || operation.action != Action::Write || read.contains(&operation.id.0)
    };
    let operations: Vec<&Operation> = operations.iter().filter(matters).copied().collect();
    Search::new(&operations).run(&operations, initial)
}

struct Search {
    /// A linked list; the first entry is its head.
    entries: Vec<HistoryEntry>,
    /// Increments of unknown outcome, by their start in the list. All of them are interchangeable, so they are placed
    /// in the order of their starts, and only if no other operation fits. They are not part of the list.
    unknown_increments: Vec<usize>,
    unknown_increments_used: usize,
    /// Counter values that the remaining operations expect. A counter never decreases, so a value above the first of
    /// them is a dead end.
    expected_counts: BTreeSet<(i64, usize)>,
    /// The iteration order of this set is never used.
    visited: HashSet<(LinearizedSet, usize, KeyState), FixedState>,
    steps: u64,
    /// The largest number of operations placed so far, and the operation that could not complete then.
    longest_attempt: (usize, Option<usize>),
}

/// A step of the search, kept for backtracking.
#[derive(Clone, Copy)]
enum Choice {
    /// The operation whose start has this index.
    Operation(usize),
    /// The next increment of unknown outcome.
    UnknownIncrement,
}

const HEAD: usize = 0;

impl Search {
    fn new(operations: &[&Operation]) -> Search {
        // At equal times, starts come before ends: operations that touch count as concurrent.
        let mut times: Vec<(Mono, bool, usize)> = Vec::new();
        for (number, operation) in operations.iter().enumerate() {
            let is_acknowledged = operation.is_acknowledged();
            times.push((operation.invoked, false, number));
            // A write of unknown outcome may take effect at any later time, so it ends after everything else. Such an
            // increment gets no end, because it goes into `unknown_increments`.
            if is_acknowledged || operation.action != Action::Increment {
                times.push((
                    operation.completed.filter(|_| is_acknowledged).unwrap_or(Mono(u64::MAX)),
                    true,
                    number,
                ));
            }
        }
        times.sort();
        let mut search = Search {
            entries: vec![HistoryEntry { operation: usize::MAX, end: None, before: HEAD, after: HEAD }],
            unknown_increments: Vec::new(),
            unknown_increments_used: 0,
            expected_counts: operations
                .iter()
                .enumerate()
                .filter_map(|(n, op)| Some((expected_count(op)?, n)))
                .collect(),
            visited: HashSet::default(),
            steps: 0,
            longest_attempt: (0, None),
        };
        let mut begun = vec![0; operations.len()];
        for (_, is_end, operation) in times {
            let place = search.entries.len();
            let is_increment = operations[operation].action == Action::Increment;
            if is_increment && !operations[operation].is_acknowledged() {
                search.unknown_increments.push(place);
                continue;
            }
            search.entries.push(HistoryEntry { operation, end: None, before: place - 1, after: HEAD });
            search.entries[place - 1].after = place;
            if is_end {
                search.entries[begun[operation]].end = Some(place);
            } else {
                begun[operation] = place;
            }
        }
        search
    }

    fn run(&mut self, operations: &[&Operation], initial: KeyState) -> Linearizability {
        let mut held = initial;
        let mut placed = LinearizedSet::default();
        let mut path: Vec<(Choice, KeyState)> = Vec::new();
        let mut place = self.entries[HEAD].after;
        while self.entries[HEAD].after != HEAD {
            self.steps += 1;
            if self.steps > STEPS_MAX {
                return Linearizability::Undecided { steps: self.steps };
            }
            let operation = self.entries[place].operation;
            // An entry without `end` is itself an end. Whatever starts after it has to follow its operation, so no
            // listed operation is left to try.
            if self.entries[place].end.is_none() {
                if let Some(next) = self.next_unknown_increment(place, held, placed) {
                    path.push((Choice::UnknownIncrement, held));
                    held = next;
                    self.unknown_increments_used += 1;
                    place = self.entries[HEAD].after;
                    continue;
                }
                if path.len() >= self.longest_attempt.0 {
                    self.longest_attempt = (path.len(), Some(operation));
                }
                match self.backtrack(operations, &mut path, &mut held, &mut placed) {
                    Some(next) => place = next,
                    None => {
                        let unexplained =
                            self.longest_attempt.1.expect("an operation that could not complete was met");
                        return Linearizability::Violated { first_unexplained: operations[unexplained].id };
                    }
                }
                continue;
            }
            let next = apply(held, operations[operation]).filter(|next| {
                !self.is_redundant(operations, operation, held)
                    && self.visited.insert((placed.toggled(operation), self.unknown_increments_used, *next))
            });
            match next {
                Some(next) => {
                    path.push((Choice::Operation(place), held));
                    held = next;
                    placed = placed.toggled(operation);
                    self.lift(place);
                    if let Some(count) = expected_count(operations[operation]) {
                        self.expected_counts.remove(&(count, operation));
                    }
                    place = self.entries[HEAD].after;
                }
                None => place = self.entries[place].after,
            }
        }
        Linearizability::Linearizable
    }

    /// Whether placing this operation of a register next can be skipped, because a valid order that does so can be
    /// rearranged into one that does not. Without this, a few dozen writes that have timed out exhaust the search.
    fn is_redundant(&self, operations: &[&Operation], candidate: usize, held: KeyState) -> bool {
        let KeyState::Register(value) = held else { return false };
        let mut is_read_next = false;
        let mut entry = &self.entries[self.entries[HEAD].after];
        while entry.end.is_some() {
            if let Outcome::Done(Answer::Value(read)) = operations[entry.operation].outcome
                && operations[entry.operation].action == Action::Read
            {
                // A read changes nothing, so the first one that fits can always go first.
                if read == value {
                    return entry.operation != candidate;
                }
                is_read_next |= read == Some(operations[candidate].id.0);
            }
            // Unanswered attempts of one write are interchangeable, so they are used in their order.
            let is_attempt = |number: usize| {
                operations[number].id == operations[candidate].id && !operations[number].is_acknowledged()
            };
            if entry.operation < candidate && is_attempt(entry.operation) && is_attempt(candidate) {
                return true;
            }
            entry = &self.entries[entry.after];
        }
        // A write of unknown outcome has no deadline. It can stand right before a read of its value, or at the end.
        let are_replies_left = operations[entry.operation].is_acknowledged();
        are_replies_left && !operations[candidate].is_acknowledged() && !is_read_next
    }

    /// The value after the next increment of unknown outcome, if one has started before `place` and this state has
    /// not been visited.
    fn next_unknown_increment(
        &mut self,
        place: usize,
        held: KeyState,
        placed: LinearizedSet,
    ) -> Option<KeyState> {
        let begins = *self.unknown_increments.get(self.unknown_increments_used)?;
        let KeyState::Counter(count) = held else { return None };
        // Once the counter has passed a value that a remaining operation needs, that operation can never be placed.
        if self.expected_counts.first().is_some_and(|(awaited, _)| *awaited <= count) {
            return None;
        }
        let next = KeyState::Counter(count + 1);
        let is_worth_trying =
            begins <= place && self.visited.insert((placed, self.unknown_increments_used + 1, next));
        is_worth_trying.then_some(next)
    }

    /// Undoes steps until one has an alternative; returns where the search continues.
    fn backtrack(
        &mut self,
        operations: &[&Operation],
        path: &mut Vec<(Choice, KeyState)>,
        held: &mut KeyState,
        placed: &mut LinearizedSet,
    ) -> Option<usize> {
        loop {
            let (choice, held_before) = path.pop()?;
            *held = held_before;
            match choice {
                Choice::UnknownIncrement => self.unknown_increments_used -= 1,
                Choice::Operation(place) => {
                    let operation = self.entries[place].operation;
                    *placed = placed.toggled(operation);
                    self.expected_counts
                        .extend(expected_count(operations[operation]).map(|count| (count, operation)));
                    self.unlift(place);
                    return Some(self.entries[place].after);
                }
            }
        }
    }

    /// Unlinks the start and the end of an operation. They keep their own links, by which `unlift` puts them back.
    fn lift(&mut self, begin: usize) {
        let end = self.entries[begin].end.expect("only a beginning is taken out");
        for place in [begin, end] {
            let (before, after) = (self.entries[place].before, self.entries[place].after);
            self.entries[before].after = after;
            self.entries[after].before = before;
        }
    }

    fn unlift(&mut self, begin: usize) {
        let end = self.entries[begin].end.expect("only a beginning is put back");
        for place in [end, begin] {
            let (before, after) = (self.entries[place].before, self.entries[place].after);
            self.entries[before].after = place;
            self.entries[after].before = place;
        }
    }
}

impl LinearizedSet {
    /// Adds the operation, or removes it if it is in the set.
    fn toggled(self, operation: usize) -> LinearizedSet {
        let high = u128::from(splitmix64(2 * operation as u64));
        let low = u128::from(splitmix64(2 * operation as u64 + 1));
        LinearizedSet(self.0 ^ (high << 64 | low))
    }
}

/// A pseudo-random number for each `number` (the finalizer of SplitMix64; Steele, Lea and Flood, 2014).
fn splitmix64(number: u64) -> u64 {
    let mut z = number.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}
