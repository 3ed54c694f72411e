//! What each simulated server has said of its own health, as periods of equal samples.

use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;

use squall_clock::Mono;
use squall_commands::Trouble;

/// A time in which all samples of one node were equal. A server with `shards` has such periods for each shard.
#[derive(Clone, Debug)]
pub struct HealthPeriod {
    pub node: String,
    /// From the first sample to the last one.
    pub during: Range<Mono>,
    /// `None` while the server was healthy.
    pub trouble: Option<Trouble>,
}

/// The periods of all nodes of a run.
#[derive(Clone, Default)]
pub(crate) struct HealthLog(Rc<RefCell<Vec<HealthPeriod>>>);

impl HealthLog {
    /// Adds a sample, and returns the number of its period. `latest` is the number that the node's previous sample got,
    /// or `None` if the node has missed a sample, because it was down or paused.
    pub(crate) fn add(&self, latest: Option<usize>, node: &str, at: Mono, trouble: Option<Trouble>) -> usize {
        let mut periods = self.0.borrow_mut();
        let continued = latest.filter(|number| periods.get(*number).is_some_and(|it| it.trouble == trouble));
        if let Some(number) = continued {
            periods[number].during.end = at;
            return number;
        }
        periods.push(HealthPeriod { node: node.to_owned(), during: at..at, trouble });
        periods.len() - 1
    }

    pub(crate) fn take(&self) -> Vec<HealthPeriod> {
        self.0.take()
    }
}
