//! When each node reached each replication offset. A simulated node is observed after every turn, so the times are
//! exact. Of a real process only samples exist, which give the earliest and the latest possible time.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use squall_clock::{Mono, Now};
use squall_driver::Node;
use squall_sim::SimHost;

/// The length of a PING in the replication stream.
pub(crate) const PING_BYTES: u64 = 14;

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

impl OffsetLog {
    /// Records every change of this process's offset.
    pub(crate) fn observer(&self, host: &SimHost) -> impl Fn(&Node, Now) + use<> {
        let (log, node, start) = (self.clone(), host.name(), host.world().start_count(host.machine()));
        let (last, current) = (Cell::new(None), Cell::new(0));
        move |server, now| {
            let Some((is_primary, history)) = server.replication_history() else { return };
            let before = last.replace(Some((is_primary, history.id, history.offset)));
            let mut tracks = log.0.borrow_mut();
            match before {
                Some(before) if before == (is_primary, history.id, history.offset) => return,
                Some((was_primary, id, _)) if (was_primary, id) == (is_primary, history.id) => {}
                _ => {
                    let continues =
                        history.secondary.map(|earlier| (earlier.id.to_string(), earlier.offset.0));
                    let (node, replid) = (node.clone(), history.id.to_string());
                    current.set(tracks.len());
                    tracks.push(Track { node, start, is_primary, replid, continues, steps: Vec::new() });
                }
            }
            let step = Step { earliest: now.mono, latest: now.mono, offset: history.offset.0 };
            tracks[current.get()].steps.push(step);
        }
    }

    pub(crate) fn take(&self) -> Vec<Track> {
        self.0.take()
    }
}
