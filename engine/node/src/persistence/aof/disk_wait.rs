//! Notices a disk that hangs without reporting an error, so that the log, READY, INFO and a group can say so.

use squall_clock::{Mono, Nanos};
use squall_commands::config::Config;

use super::{AppendLog, policy};
use crate::effect::Effects;

/// The disk counts as hanging when one operation has taken this long. Writes wait by then under every `appendfsync`.
const HANG_TIME: Nanos = Nanos::from_secs(3);

/// For how long the append-only file has been waiting for one disk operation.
#[derive(Default)]
pub(super) struct DiskWait {
    /// The start of that operation, which tells it from the next one.
    began: Option<Mono>,
    duration: Nanos,
}

impl AppendLog {
    /// Measures the wait for the disk. The node calls this once in each `period` in which it is not busy.
    ///
    /// The periods are added up instead of reading the clock. After a long command or a pause of the process, the clock
    /// would blame the disk for an operation whose result has merely not been read yet.
    pub fn watch_disk(&mut self, config: &Config, saving: bool, period: Nanos, effects: &mut Effects) {
        let began = self.writer.as_ref().and_then(|writer| writer.waits_since(policy(config, saving)));
        let hung = self.hangs();
        let is_same = began.is_some() && began == self.disk_wait.began;
        let duration = if is_same { self.disk_wait.duration + period } else { Nanos::ZERO };
        self.disk_wait = DiskWait { began, duration };
        if self.hangs() && !hung {
            effects.warning("The disk of the append-only file hangs: no write is stored until it answers");
        } else if hung && !self.hangs() {
            effects.notice("The disk of the append-only file answers again");
        }
    }

    /// For how long writes have been held up by one disk operation.
    pub fn disk_wait(&self) -> Nanos {
        self.disk_wait.duration
    }

    /// Whether the disk has not answered for so long that operators should know.
    pub fn hangs(&self) -> bool {
        self.disk_wait.duration >= HANG_TIME
    }
}
