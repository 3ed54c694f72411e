//! Answers the messages of a plugin.
//!
//! `plugins` describes the messages. A *run* is one execution of one test.

use std::rc::Rc;

use squall_sim::SimStream;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::sync::oneshot;

use super::plugins::{Event, TestOutcome};
use super::run::Run;
use super::shared::{POLL_INTERVAL, Shared};
use crate::recording::{Answer, End, TestStatus};

/// The longest message is the list of all tests.
const MESSAGE_BYTES_MAX: u64 = 64 << 20;
const NOTHING: &str = "{}";

pub(super) async fn serve(shared: Rc<Shared>, stream: SimStream) {
    let mut stream = BufReader::new(stream);
    // The run whose test has started on this connection, or has forked its process.
    let mut own_run: Option<Rc<Run>> = None;
    let mut has_joined = false;
    loop {
        let mut line = Vec::new();
        let read = (&mut stream).take(MESSAGE_BYTES_MAX).read_until(b'\n', &mut line).await;
        let Some(event) = read.ok().and_then(|_| serde_json::from_slice(&line).ok()) else { break };
        if matches!(event, Event::Start | Event::Join) {
            has_joined = matches!(event, Event::Join);
            own_run = shared.current_run();
        }
        let run = shared.current_repetition().or(own_run.clone());
        let Some(answer) = answer(&shared, run.as_deref(), event).await else { break };
        if stream.write_all(format!("{answer}\n").as_bytes()).await.is_err() {
            break;
        }
    }
    // The test's process has closed the connection. If it has reported a result before, that stays. A process that
    // the test has forked may end at any time.
    if let Some(run) = own_run.filter(|_| !has_joined) {
        run.finish(TestStatus::Failed("its process has ended".to_owned()));
    }
}

async fn answer(shared: &Shared, run: Option<&Run>, event: Event) -> Option<String> {
    match (event, run) {
        (Event::Hello(runner), _) => {
            shared.runner.replace(Some(runner));
            return next_order(shared).await;
        }
        (Event::Tests(listing), _) => {
            shared.listing.replace(Some(listing));
            return next_order(shared).await;
        }
        (Event::Ready, _) => return next_order(shared).await,
        (Event::Forked, _) => {
            while shared.current_run().is_some() {
                shared.stage.host.world().sleep(POLL_INTERVAL).await;
            }
        }
        (Event::Problem { message }, _) => {
            shared.problem.borrow_mut().get_or_insert(message);
        }
        // This may come while the test's modules are loaded, before the connection has a run of its own.
        (Event::PluginError { message }, _) => {
            if let Some(run) = shared.current_run() {
                run.plugin_error.borrow_mut().get_or_insert(message);
            }
        }
        // Events from outside a run, as while modules are loaded, belong to no recording.
        (Event::Join, _) | (_, None) => {}
        (Event::Body { running }, Some(run)) => run.note_body(running),
        (Event::Start, Some(run)) => run.start().await,
        (Event::Begin, Some(run)) => run.begin_target().await,
        (Event::End { operation, result, is_opaque, effects, logs, is_repeatable }, Some(run)) => {
            let end = result
                .map_or(End::Raised, |result| End::Returned(Answer { result, is_opaque, effects, logs }));
            run.end_operation(&operation, end).await;
            if is_repeatable {
                run.recording.borrow_mut().repeatable.insert(operation);
            }
        }
        (Event::Paused { is_valid }, Some(run)) => {
            run.note_pause(is_valid);
            return next_order(shared).await;
        }
        (Event::Uncaught, Some(run)) => run.note_uncaught().await,
        (Event::Linger, Some(run)) => return Some(format!("{{\"wait\":{}}}", run.lingers())),
        (
            Event::Done { outcome, message, redirected, unjudged, has_unwatched_way, cleans_up_outside },
            Some(run),
        ) => {
            if cleans_up_outside {
                run.recording.borrow_mut().repeatable.clear();
            }
            run.recording.borrow_mut().has_unwatched_way = has_unwatched_way;
            run.recording.borrow_mut().is_redirected = redirected;
            run.recording.borrow_mut().unseen.extend(unjudged);
            run.finish(match outcome {
                TestOutcome::Passed => TestStatus::Passed,
                TestOutcome::Skipped => TestStatus::Skipped,
                TestOutcome::NeedsSimulator => TestStatus::NeedsSimulator,
                TestOutcome::Failed => TestStatus::Failed(message),
            });
        }
    }
    Some(NOTHING.to_owned())
}

async fn next_order(shared: &Shared) -> Option<String> {
    let (sender, receiver) = oneshot::channel();
    shared.next_order.replace(Some(sender));
    receiver.await.ok()
}
