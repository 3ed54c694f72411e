//! Tests that take long: leaving them out, playing a sample of their cases, and playing their cases on all cores.

use std::sync::Mutex;
use std::{env, panic, thread};

use crate::omissions;

/// The options of the test harness that are followed by a value.
const OPTIONS_WITH_VALUES: [&str; 5] = ["--test-threads", "--skip", "--format", "--color", "--logfile"];

/// Begins a test that takes several seconds. A plain `cargo test` ends the test here, and counts it among its omissions.
///
/// The test runs if `SQUALL_ALL_CASES` is set, as `.ci/run` does, or `SQUALL_LONG`, or if a filter has selected it. Each
/// part of the product has to keep tests without this mark.
#[macro_export]
macro_rules! slow_test {
    () => {
        if $crate::leaves_out_slow_test() {
            return;
        }
    };
}

/// The decision of [`slow_test!`].
#[doc(hidden)]
pub fn leaves_out_slow_test() -> bool {
    let arguments: Vec<String> = env::args().skip(1).collect();
    if plays_all_cases() || is_selected(&omissions::current_test(), &arguments) {
        return false;
    }
    omissions::record_slow_test();
    true
}

/// Whether the arguments of the test program ask for this test. The harness takes any part of a name as a filter.
fn is_selected(test: &str, arguments: &[String]) -> bool {
    let mut previous = "";
    arguments.iter().any(|argument| {
        // The 2 in `--test-threads 2` is no filter, although the name of a test may contain it.
        let is_value = OPTIONS_WITH_VALUES.contains(&previous);
        previous = argument;
        !is_value && test.contains(argument.as_str())
    })
}

fn plays_all_cases() -> bool {
    env::var_os("SQUALL_ALL_CASES").is_some() || env::var_os("SQUALL_LONG").is_some()
}

/// Returns every `step`th case, beginning with the first, and notes for the end of the run that the others were left
/// out. Returns all cases if `SQUALL_ALL_CASES` is set, as `.ci/run` does, or `SQUALL_LONG`.
///
/// For a matrix, choose a step that has no factor in common with the length of a row. The sample then has every column.
pub fn sample<T>(step: usize, cases: impl IntoIterator<Item = T>) -> Vec<T> {
    let all: Vec<T> = cases.into_iter().collect();
    if plays_all_cases() {
        return all;
    }
    let count = all.len();
    let chosen: Vec<T> = all.into_iter().step_by(step).collect();
    if chosen.len() < count {
        omissions::record_sample(chosen.len(), count);
    }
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
    // The workers take the test's name, so that a panic or an omission names the test.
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
