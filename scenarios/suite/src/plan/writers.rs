//! Remembers which calls of the whole suite write which keys, so that any of them can be the second client of a race.
//!
//! Two calls with the same arguments often do no harm together, as when both add the same item to a stored set. The call
//! with another item, or the one that deletes the set, is usually in another test.
//!
//! Such a second client is a *rival*. It is not run but *replayed*, which is valid only while it gets its recorded
//! replies. A *family* is a set of keys whose names differ only in numbers and identifiers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use squall_analysis::traffic::Access;

use super::LINE_AND_CALLER;
use super::sites::lines_and_names;
use crate::data::{Change, Data, Entry, Key, Shape};
use crate::fault::Replay;
use crate::mask::{family, tokens};
use crate::patterns::{statistics, transients};
use crate::recording::{Operation, Recording, Request};

/// The number of different calls that are kept for one source line and one family of keys.
const WRITERS_PER_LINE_MAX: usize = 4;
/// Each key of a request keeps a copy of the whole call, so only the first keys of a bulk write are taken.
const KEYS_PER_REQUEST_MAX: usize = 20;
/// A longer call would hardly get its recorded replies in another test.
const REQUESTS_MAX: usize = 20;

/// A call that has changed a key.
#[derive(Debug)]
pub(crate) struct Writer {
    pub(crate) test: String,
    /// The position of that test in the suite, and of the write in its recording.
    rank: (usize, usize),
    requests: Vec<Request>,
    /// The position among those of the last request that changes the key.
    pub(crate) write_position: usize,
    key: Key,
    /// The key's value before and after the call.
    before: Option<Arc<Entry>>,
    after: Option<Arc<Entry>>,
    statistics: Vec<Key>,
}

/// By source line, by family of keys, and by whether the key existed before.
#[derive(Default)]
pub(super) struct Writers(BTreeMap<(String, Vec<u8>, bool), Vec<Arc<Writer>>>);

impl Writers {
    /// What is kept does not depend on the order in which the tests are added.
    pub(super) fn add(&mut self, test: usize, recording: &Recording) {
        for operation in &recording.operations {
            // The data around the call has to be known. A call that has raised an error is no example of normal
            // work.
            let is_usable = recording.obstacle(operation).is_none() && operation.result().is_some();
            if !is_usable || operation.requests.len() > REQUESTS_MAX {
                continue;
            }
            let mut last_writes: BTreeMap<&Key, usize> = BTreeMap::new();
            for (position, request) in recording.requests_of(operation).enumerate() {
                // A command that does not name the key, such as FLUSHDB, is a clean-up and no part of normal work.
                let named = request.keys().filter(|key| request.change_of(key).is_some());
                last_writes.extend(named.take(KEYS_PER_REQUEST_MAX).map(|key| (key, position)));
            }
            // A lock is gone again when the call ends, so it leaves no value that could be overwritten.
            for lock in transients(recording, operation) {
                last_writes.remove(&lock.key);
            }
            let statistics = statistics(recording, operation);
            for (key, write) in last_writes {
                self.keep(test, recording, operation, key, write, &statistics);
            }
        }
    }

    fn keep(
        &mut self,
        test: usize,
        recording: &Recording,
        operation: &Operation,
        key: &Key,
        write: usize,
        statistics: &[Key],
    ) {
        let request = &recording.requests[operation.requests[write]];
        let before = value_in(&operation.before, key);
        let rank = (test, operation.requests[write]);
        let kept = self.0.entry((line_of(request), family(&key.name), before.is_some())).or_default();
        // Calls with the same arguments would be the same rival. The earliest in the suite stays, whichever is
        // added first.
        let has_same_words = |other: &Writer| words_of(other.write()).eq(words_of(request));
        let better = || kept.iter().filter(|other| other.rank < rank);
        if better().count() >= WRITERS_PER_LINE_MAX || better().any(|other| has_same_words(other)) {
            return;
        }
        kept.retain(|other| !has_same_words(other));
        kept.push(Arc::new(Writer {
            test: recording.test.id.clone(),
            rank,
            requests: recording.requests_of(operation).cloned().collect(),
            write_position: write,
            key: key.clone(),
            before,
            after: value_in(&operation.after, key),
            statistics: statistics.to_vec(),
        }));
        kept.sort_by_key(|writer| writer.rank);
        kept.truncate(WRITERS_PER_LINE_MAX);
    }

    /// The writers that can run inside `operation`, which reads the key and then sends `write`. They are by
    /// source line.
    pub(super) fn rivals(
        &self,
        recording: &Recording,
        operation: &Operation,
        write: &Request,
        key: &Key,
    ) -> BTreeMap<&str, Vec<Arc<Writer>>> {
        let own_line = line_of(write);
        let own_family = family(&key.name);
        let change = &Change {
            key: key.clone(),
            before: value_in(&operation.before, key),
            after: value_in(&operation.after, key),
        };
        let written: BTreeSet<&Key> =
            recording.requests_of(operation).flat_map(Request::keys_written).collect();
        // If the writer uses nothing that the operation writes, the outcome is as if it had come afterwards.
        let conflicts = |writer: &&Arc<Writer>| {
            written.contains(key)
                || writer.requests.iter().flat_map(Request::keys).any(|used| written.contains(used))
        };
        let mut rivals: BTreeMap<&str, Vec<Arc<Writer>>> = BTreeMap::new();
        for ((line, family, _), writers) in &self.0 {
            // The writer's key has to be of the same kind. Tests often name their keys differently, so besides a
            // name of the same family, a write from the same source line counts too. That line says nothing about a key
            // which the operation only checks.
            let is_written_by_same_line = *line == own_line && written.contains(key);
            if is_written_by_same_line || *family == own_family {
                for writer in writers
                    .iter()
                    .filter(conflicts)
                    .filter(|writer| writer.fits(recording, operation, change))
                {
                    rivals.entry(line).or_default().push(Arc::clone(writer));
                }
            }
        }
        // Only the first few writers of a line are tried, and one that creates a record cannot lead to a finding.
        rivals.values_mut().for_each(|writers| writers.sort_by_key(|writer| writer.creates_a_record()));
        rivals
    }
}

impl Writer {
    pub(crate) fn write(&self) -> &Request {
        &self.requests[self.write_position]
    }

    /// Whether the call only creates a record under an ID that it has been given. That is the last part of the key's
    /// name, and the call also stores it, in the record or in an index. Tests use one such ID again and again, while
    /// an application may never create it twice.
    pub(crate) fn creates_a_record(&self) -> bool {
        let last_part = self.key.name.rsplit(|byte| *byte == b':').next().unwrap_or_default();
        let id: Vec<&[u8]> = tokens(last_part).collect();
        let has_id = |word: &[u8]| Vec::from_iter(tokens(word)).windows(id.len()).any(|part| part == id);
        let stores_id = |request: &Request| {
            words_of(request).any(|word| request.keys().all(|key| key.name != *word) && has_id(word))
        };
        let only_adds = |request: &Request| {
            request.keys_read().next().is_none()
                && request
                    .changes
                    .iter()
                    .all(|change| !change.deletes() && change.removed_members().is_empty())
        };
        self.before.is_none()
            && self.after.as_ref().is_some_and(|entry| entry.shape != Shape::Members)
            && self.requests.iter().all(only_adds)
            && !id.is_empty()
            && self.requests.iter().any(stores_id)
    }

    /// Whether this call can be replayed inside `operation`, whose own effect on the raced key is `change`.
    fn fits(&self, recording: &Recording, operation: &Operation, change: &Change) -> bool {
        let is_same = |one: Option<&Arc<Entry>>, other: Option<&Arc<Entry>>| match (one, other) {
            (Some(one), Some(other)) => one.is_like(other),
            (one, other) => one.is_none() && other.is_none(),
        };
        // Tests use a name such as `foo` for values of any type, which no application does.
        let mut shapes = [&self.before, &self.after, &change.before, &change.after].into_iter().flatten();
        let first_shape = shapes.next().map(|entry| entry.shape);
        let has_same_type = shapes.all(|entry| Some(entry.shape) == first_shape);
        // A writer that reads the key can only be replayed on the value that it has read.
        let reads_key = self.requests.iter().flat_map(Request::keys_read).any(|key| *key == self.key);
        let finds_its_value = !reads_key || is_same(self.before.as_ref(), change.before.as_ref());
        // A writer that is moved to another key would still take the lock of its own, and so would not be kept out.
        let is_shared = |key: &Key| {
            *key == self.key || recording.requests_of(operation).flat_map(Request::keys).any(|own| own == key)
        };
        let can_be_moved =
            self.key == change.key || self.requests.iter().flat_map(Request::keys).all(is_shared);
        // If both leave the same value, it does not show which of them has overwritten the other.
        let leaves_other_value = !is_same(self.after.as_ref(), change.after.as_ref());
        has_same_type && finds_its_value && can_be_moved && leaves_other_value
    }

    /// The call, as it would be for this key.
    pub(crate) fn replay_on(&self, key: &Key) -> Replay {
        let mut requests = self.requests.clone();
        for request in &mut requests {
            // The reply to a PUBLISH counts the subscribers of the writer's own test.
            request.commands.retain(|command| command.access != Access::Publish);
            if request.database == self.key.database {
                request.database = key.database;
            }
            for command in request.commands.iter_mut().filter(|command| command.keys.contains(&self.key)) {
                for word in command.words.iter_mut().skip(1).filter(|word| **word == self.key.name) {
                    *word = key.name.clone();
                }
            }
        }
        Replay {
            requests,
            ignores_deletions: false,
            ignores_counts: true,
            statistics: self.statistics.clone(),
            call: None,
        }
    }
}

fn value_in(data: &Option<Data>, key: &Key) -> Option<Arc<Entry>> {
    data.as_ref()?.get(key).cloned()
}

fn line_of(request: &Request) -> String {
    lines_and_names(request, &request.origin.frames, LINE_AND_CALLER)
}

fn words_of(request: &Request) -> impl Iterator<Item = &bytes::Bytes> {
    request.data_commands().flat_map(|command| &command.words)
}
