//! The servers that have ended by themselves, with their last lines. If the nodes do not recover, these are the likely cause.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use squall_clock::Nanos;
use squall_net::Host;
use squall_sim::SimHost;

const LAST_LINES: usize = 3;
/// A process that has run for this long has started, so the end of its predecessor explains nothing any more.
const STARTED_AFTER: Nanos = Nanos::from_secs(5);
/// What stands before the last lines in a failure, and between them.
const INTRODUCTION: &str = "after these lines: ";
const SEPARATOR: &str = " | ";

/// If a failure quotes a server that has ended: the last line of its log, without the time of a real server's warning.
pub fn last_line_in(failure: &str) -> Option<&str> {
    let line = failure.split_once(INTRODUCTION)?.1.rsplit(SEPARATOR).next()?;
    Some(line.split_once(" # ").map_or(line, |(_, message)| message))
}

/// The last lines of the log of one process.
#[derive(Default)]
pub(crate) struct LastLines(RefCell<VecDeque<String>>);

impl LastLines {
    pub(crate) fn push(&self, line: &str) {
        let mut lines = self.0.borrow_mut();
        if !line.trim().is_empty() {
            lines.push_back(line.trim().to_owned());
        }
        if lines.len() > LAST_LINES {
            lines.pop_front();
        }
    }

    /// All of them in one line.
    pub(crate) fn text(&self) -> String {
        self.0.borrow_mut().make_contiguous().join(SEPARATOR)
    }
}

/// For each machine whose server has failed and not run again since: the end of that process, in words.
#[derive(Clone, Default)]
pub(crate) struct ServerExits(Rc<RefCell<BTreeMap<String, String>>>);

impl ServerExits {
    /// Notes that a process starts on `host`.
    pub(crate) fn note_start(&self, host: &SimHost) {
        if !self.0.borrow().contains_key(&host.name()) {
            return;
        }
        let exits = self.clone();
        let machine = host.clone();
        // The task ends with the process.
        host.spawn(async move {
            machine.sleep_until(machine.now().mono + STARTED_AFTER).await;
            exits.0.borrow_mut().remove(&machine.name());
        });
    }

    /// Notes that the process on `host`, which is called `who`, has failed.
    pub(crate) fn note_failure(&self, host: &SimHost, who: &str, status: &str, lines: &LastLines) {
        let last_words = match lines.text() {
            text if text.is_empty() => "without any output".to_owned(),
            text => format!("{INTRODUCTION}{text}"),
        };
        self.0.borrow_mut().insert(host.name(), format!("{who} has ended ({status}) {last_words}"));
    }

    /// The reason why a run has ended early, followed by the ends of the servers that are still down.
    pub(crate) fn explain(&self, reason: String) -> String {
        self.0.borrow().values().fold(reason, |text, exit| format!("{text}; {exit}"))
    }
}
