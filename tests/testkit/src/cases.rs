//! Tests that take long: playing a sample of their cases, and playing their cases on all cores.

use std::io::{self, Write};
use std::sync::Mutex;
use std::{env, panic, thread};

/// Returns every `step`th case, beginning with the first, and says how many that are. Returns all cases in a run that
/// includes the ignored tests, as that of `.ci/run` does.
///
/// For a matrix, choose a step that has no factor in common with the length of a row. The sample then has every column.
pub fn sample<T>(step: usize, cases: impl IntoIterator<Item = T>) -> Vec<T> {
    let all: Vec<T> = cases.into_iter().collect();
    if env::args().any(|argument| argument == "--include-ignored" || argument == "--ignored") {
        return all;
    }
    let count = all.len();
    let chosen: Vec<T> = all.into_iter().step_by(step).collect();
    let test = thread::current().name().unwrap_or_default().to_owned();
    let note = format!("note: without --include-ignored, {test} plays {} of {count} cases\n", chosen.len());
    // The harness hides what a passing test prints with `eprintln!`, but not the stream itself.
    io::stderr().write_all(note.as_bytes()).expect("the harness has an error stream");
    chosen
}

/// Plays the cases on all cores, and returns their results in the order of the cases. A case that panics fails the test.
///
/// Without this, a long test keeps one core busy while the other tests of its program have ended.
pub fn in_parallel<T: Send, R: Send>(cases: Vec<T>, play: impl Fn(T) -> R + Sync) -> Vec<R> {
    let waiting = Mutex::new(cases.into_iter().enumerate());
    let take_next = || waiting.lock().expect("taking a case cannot panic").next();
    let work = || {
        let mut results = Vec::new();
        while let Some((index, case)) = take_next() {
            results.push((index, play(case)));
        }
        results
    };

    let cores = thread::available_parallelism().map_or(1, usize::from);
    // The workers take the test's name, so that a panic names the test.
    let test = thread::current().name().unwrap_or_default().to_owned();
    let mut results = Vec::new();
    thread::scope(|scope| {
        let start = |_| thread::Builder::new().name(test.clone()).spawn_scoped(scope, work);
        let workers: Vec<_> = (0..cores).map(start).collect();
        for worker in workers {
            match worker.expect("a thread can be started").join() {
                Ok(of_worker) => results.extend(of_worker),
                Err(cause) => panic::resume_unwind(cause),
            }
        }
    });
    results.sort_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}
