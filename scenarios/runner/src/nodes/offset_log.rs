//! When each node reached each replication offset. A simulated node is observed after every turn, and a real server in the
//! simulator after all its traffic, so the times are exact. Of a process outside the simulator only samples exist,
//! which give the earliest and the latest possible time.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use squall_clock::{Mono, Now};
use squall_driver::Node;
use squall_sim::SimHost;

/// The offsets of one process while it has one role and one replication ID.
#[derive(Clone, Debug)]
pub struct Track {
    pub(crate) node: String,
    /// The number of the process.
    pub(crate) start: u32,
    pub(crate) is_primary: bool,
    pub(crate) replid: String,
    /// The replication ID that this one continues, and up to which offset that is valid.
    pub(crate) continues: Option<(String, u64)>,
    /// Never empty.
    pub(crate) steps: Vec<Step>,
}

/// An offset, and between which times it was reached.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Step {
    pub(crate) earliest: Mono,
    pub(crate) latest: Mono,
    pub(crate) offset: u64,
}

/// The tracks of all nodes, in the order of their beginnings.
#[derive(Clone, Default)]
pub(crate) struct OffsetLog(Rc<RefCell<Vec<Track>>>);

/// Where a process stands in replication.
pub(crate) struct Position {
    pub(crate) is_primary: bool,
    pub(crate) replid: String,
    pub(crate) offset: u64,
    /// The replication ID that this one continues, and up to which offset that is valid.
    pub(crate) continues: Option<(String, u64)>,
}

/// Adds the positions of one process to the log.
pub(crate) struct OffsetRecorder {
    log: OffsetLog,
    node: String,
    start: u32,
    /// The index of the process's last track.
    current: Option<usize>,
}

impl OffsetRecorder {
    /// Notes where the process stands at the time `at`.
    pub(crate) fn record(&mut self, position: Position, at: Mono) {
        let Position { is_primary, replid, offset, continues } = position;
        let is_same_track = |index: usize| {
            let track = &self.log.0.borrow()[index];
            track.is_primary == is_primary && track.replid == replid
        };
        if !self.current.is_some_and(is_same_track) {
            let promoted_at = continues.as_ref().filter(|_| is_primary).map(|(_, end)| offset.min(*end));
            let node = self.node.clone();
            let track = Track { node, start: self.start, is_primary, replid, continues, steps: Vec::new() };
            self.current = Some(self.log.0.borrow().len());
            self.log.0.borrow_mut().push(track);
            // A promotion may become known only together with the first write after it.
            promoted_at.into_iter().for_each(|offset| self.advance(offset, at));
        }
        self.advance(offset, at);
    }

    /// Notes an offset of the current track, unless it is the last one again.
    fn advance(&self, offset: u64, at: Mono) {
        let Some(current) = self.current else { return };
        let steps = &mut self.log.0.borrow_mut()[current].steps;
        if steps.last().is_none_or(|step| step.offset != offset) {
            steps.push(Step { earliest: at, latest: at, offset });
        }
    }
}

impl OffsetLog {
    /// The recorder for the process that runs on `host`.
    pub(crate) fn recorder(&self, host: &SimHost) -> OffsetRecorder {
        let start = host.world().start_count(host.machine());
        OffsetRecorder { log: self.clone(), node: host.name(), start, current: None }
    }

    /// Records every change of the offset of a simulated node.
    pub(crate) fn observer(&self, host: &SimHost) -> impl Fn(&Node, Now) + use<> {
        let recorder = RefCell::new(self.recorder(host));
        let last_history = Cell::new(None);
        move |server, now| {
            let Some((is_primary, history)) = server.replication_history() else { return };
            let offset = history.offset.0;
            // This runs after every turn, so the IDs are turned into text only when they change.
            if last_history.replace(Some((is_primary, history.id))) == Some((is_primary, history.id)) {
                return recorder.borrow().advance(offset, now.mono);
            }
            let continues = history.secondary.map(|earlier| (earlier.id.to_string(), earlier.offset.0));
            let position = Position { is_primary, replid: history.id.to_string(), offset, continues };
            recorder.borrow_mut().record(position, now.mono);
        }
    }

    pub(crate) fn take(&self) -> Vec<Track> {
        self.0.take()
    }
}
