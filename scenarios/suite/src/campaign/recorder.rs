//! Finds the way in which a test has to run, so that it passes without faults and its work falls into operations.
//!
//! An *operation* is an outermost call into the project's code. It is *disturbed* if another thread changes its
//! keys while it runs. The *companions* of a test are the other tests of its file that run with it.

use std::collections::{BTreeMap, BTreeSet};

use crate::plan::common_depth;
use crate::recording::{Companions, End, Operation, Recording, Test, TestStatus};
use crate::session::{Interruption, Session};

/// Only the first few tests of a file are also tried together with the whole file. A later one has already been
/// tried after the earlier tests, and running the whole file for each would take quadratic time.
const TESTS_TRIED_WITH_THEIR_FILE: usize = 3;
/// Loops within loops are followed this deep.
const LOOP_SEARCHES_MAX: usize = 3;
/// An operation that sends the same request in vain this often may be polling. Twice is also usual for a check that
/// is repeated under a lock.
const POLLS_MIN: usize = 3;

/// Records a test without faults. If it has workers, it is recorded again, so that each call which their loops make
/// becomes an operation. `position_in_file` counts from zero.
pub(super) async fn record(
    session: &mut Session,
    test: Test,
    position_in_file: usize,
) -> Result<Recording, Interruption> {
    let mut recording = record_until_it_passes(session, test, position_in_file).await?;
    for _ in 0..LOOP_SEARCHES_MAX {
        let loops = find_loops(&recording);
        if recording.status != TestStatus::Passed || loops.is_subset(&recording.test.loops) {
            break;
        }
        let test = Test { loops: &recording.test.loops | &loops, ..recording.test.clone() };
        let again = session.record(&test, 0).await?;
        // The earlier recording is still valid. Its loops are then reported as not judged.
        if again.status != TestStatus::Passed {
            break;
        }
        recording = again;
    }
    Ok(recording)
}

/// Many tests rely on what others leave behind, and some need a server of their own, or a port at which there is none.
async fn record_until_it_passes(
    session: &mut Session,
    test: Test,
    position_in_file: usize,
) -> Result<Recording, Interruption> {
    let mut first_failure = None;
    for companions in [Companions::None, Companions::Earlier, Companions::File] {
        // The first test has no earlier ones. A test without an ID is a whole command, which has no file.
        let is_worth_trying = match companions {
            Companions::None => true,
            Companions::Earlier => position_in_file > 0,
            Companions::File => position_in_file < TESTS_TRIED_WITH_THEIR_FILE && !test.id.is_empty(),
        };
        if !is_worth_trying {
            continue;
        }
        let recording = session.record(&Test { companions, ..test.clone() }, 0).await?;
        if matches!(recording.status, TestStatus::Passed | TestStatus::Skipped) {
            return Ok(recording);
        }
        // The plugin has led a connection to the proxy that was meant for another server, which may be why it
        // fails.
        if recording.is_redirected {
            let direct =
                session.record(&Test { companions, needs_own_servers: true, ..test.clone() }, 0).await?;
            if matches!(direct.status, TestStatus::Passed | TestStatus::NeedsSimulator) {
                return Ok(direct);
            }
        }
        // No companion makes a test end, and each try would cost the whole time limit.
        if recording.status == TestStatus::Unfinished {
            return Ok(recording);
        }
        first_failure.get_or_insert(recording);
    }
    Ok(first_failure.expect("the test has been run alone"))
}

/// The functions in which a worker stays for as long as it runs. As an operation, such a call never ends, or overlaps all
/// that the test does. The calls that it makes, such as one for each job, can be judged.
fn find_loops(recording: &Recording) -> BTreeSet<String> {
    let mut loops = BTreeSet::new();
    for operation in recording.operations.iter().filter(|operation| is_loop(recording, operation)) {
        let chains = || recording.requests_of(operation).map(|request| &request.origin.frames);
        let Some(first) = chains().max_by_key(|frames| frames.len()) else { continue };
        let common = chains().filter_map(|frames| common_depth(first, frames)).min().unwrap_or(0);
        // The functions that all requests pass through, down to the position `common`, are the loop and its
        // callers. The innermost one is left out: it sends the requests itself, and has no calls below it that
        // could be operations.
        let outer = first.iter().take((common + 1).min(first.len().saturating_sub(1)));
        loops.extend(outer.map(|frame| frame.function.clone()));
    }
    loops
}

/// Whether the operation is the loop of a worker: it never ends, or it waits or polls while others change its keys.
///
/// Being disturbed is not enough, since two ordinary calls that a test makes at once disturb each other too. Cut
/// into their parts, they would look judged, although no race between those parts is tried.
fn is_loop(recording: &Recording, operation: &Operation) -> bool {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    let mut waits = false;
    for request in recording.requests_of(operation) {
        let count = counts.entry(&request.label.signature).or_default();
        *count += usize::from(!request.found_something());
        waits |= request.blocks() || *count >= POLLS_MIN;
    }
    operation.end == End::Open || operation.is_disturbed && waits
}
