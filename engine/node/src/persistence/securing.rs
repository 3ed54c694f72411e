//! Makes the current dataset survive a power failure: through the append-only file, or through an import log
//! if the node keeps only snapshots. `node::securing` decides when that is needed.

use std::task::{Poll, ready};

use squall_commands::Engine;

use super::{LogPosition, Persistence};

/// The dataset of one moment, as a position in each log. Both are kept because `appendonly` may change before
/// the goal is reached.
#[derive(Clone, Copy)]
pub(crate) struct DiskGoal {
    log: LogPosition,
    import_log: LogPosition,
}

impl Persistence {
    /// Whether a restart would find a dataset.
    pub fn keeps_files(&self, engine: &Engine) -> bool {
        engine.config.appendonly || self.keeps_snapshots(engine)
    }

    /// Whether a restart may find a snapshot. Even a node without save points has one after SAVE.
    fn keeps_snapshots(&self, engine: &Engine) -> bool {
        !engine.config.save.is_empty() || self.leaves_data()
    }

    /// Whether a restart would find data even without `appendonly` and save points. Only a snapshot can replace it.
    pub(super) fn leaves_data(&self) -> bool {
        self.has_snapshot || self.log.has_files()
    }

    /// The number that any snapshot exceeds which begins from now on.
    pub fn snapshot_goal(&self) -> u64 {
        self.own_files.last_number()
    }

    /// Polls whether a snapshot has been saved since `snapshot_goal` returned `goal`, and asks for one if need be.
    pub fn poll_snapshot(&mut self, goal: u64) -> Poll<Result<(), String>> {
        if self.last_ended_snapshot > goal {
            return progress(self.last_save_ok, Some("the snapshot cannot be saved"));
        }
        self.scheduled |= self.saving.as_ref().and_then(|save| save.number) <= Some(goal);
        Poll::Pending
    }

    /// Begins to secure all writes that have been recorded.
    pub fn begin_securing(&mut self) -> DiskGoal {
        self.log.sync_soon();
        self.import_log.sync_soon();
        DiskGoal { log: self.log.position(), import_log: self.import_log.position() }
    }

    /// Polls whether the writes up to `goal` are durable. The error says why they cannot be made durable now.
    pub fn poll_securing(&mut self, engine: &Engine, goal: DiskGoal) -> Poll<Result<(), String>> {
        let config = &engine.config;
        let now = engine.data.now.mono;
        let may_load_snapshot = !config.appendonly && self.keeps_snapshots(engine);
        let in_log = if config.appendonly {
            let no_base = self.log.has_failed_to_begin().then_some("the append-only file cannot be created");
            progress(self.log.durable() >= Some(goal.log), self.log.write_error().or(no_base))?
        } else {
            Poll::Ready(())
        };
        if may_load_snapshot {
            self.import_log.want(now);
            // A failed snapshot does not matter as long as the log of an earlier snapshot continues.
            let failure = self.import_log.failure(now).filter(|_| !self.import_log.is_recording());
            ready!(progress(self.import_log.durable() >= Some(goal.import_log), failure)?);
        }
        in_log.map(Ok)
    }

    /// Keeps the import log going while keys are on their way, however long the copy takes.
    pub fn expect_imports(&mut self, engine: &Engine) {
        if self.import_log.is_recording() {
            self.import_log.want(engine.data.now.mono);
        }
    }

    /// Whether a snapshot should begin for the import log.
    pub fn wants_snapshot_for_imports(&self, engine: &Engine) -> bool {
        !self.is_saving() && !engine.data.loading && self.import_log.wants_snapshot(engine.data.now.mono)
    }
}

fn progress(is_durable: bool, failure: Option<&str>) -> Poll<Result<(), String>> {
    match failure {
        _ if is_durable => Poll::Ready(Ok(())),
        Some(reason) => Poll::Ready(Err(reason.to_owned())),
        None => Poll::Pending,
    }
}
