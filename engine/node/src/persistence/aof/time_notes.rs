//! Notes in the log about when its commands were written, so that a dataset can be restored as of a second
//! (`aof-timestamp-enabled`).
//!
//! The notes form unbroken runs. Within a run, the log holds every write between two notes, and the server
//! had one role. A backup offers only the seconds of a run. It concludes nothing from a log that is silent,
//! because that log may belong to a server that has crashed or was replaced. So an idle server writes notes,
//! too.

use bytes::BytesMut;
use squall_commands::{Engine, Role};

use super::annotation::{put_role, put_time};

/// An idle server notes the time at this interval.
const IDLE_NOTE_SECONDS: u64 = 5;
/// A longer silence ends a run: the process stood still, or its clock has jumped.
pub const SILENCE_SECONDS_MAX: u64 = 2 * IDLE_NOTE_SECONDS;
/// A clock that is corrected by a fraction of a second may return to the previous second. A longer step ends
/// a run.
const STEP_BACK_SECONDS_MAX: u64 = 1;

/// The content of a time note.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Stamp {
    pub second: u64,
    pub is_primary: bool,
}

/// The last time note in the log.
#[derive(Clone, Copy, Default)]
pub(super) enum TimeNotes {
    /// There is no note, or the last one says that the times are unknown.
    #[default]
    Untimed,
    Noted {
        stamp: Stamp,
        /// Whether a command has followed the note.
        has_writes: bool,
    },
    /// Another process has written the end of the log. It may have had writes that never reached the disk.
    OfOtherProcess,
}

impl Stamp {
    /// The note for this moment. None if times are not noted.
    #[inline]
    pub fn of(engine: &Engine) -> Option<Stamp> {
        engine.config.aof_timestamp_enabled.then(|| Stamp {
            second: engine.data.now.unix_seconds(),
            is_primary: engine.data.role == Role::Primary,
        })
    }

    /// Whether this note belongs to the same run as `last`. A jump of the clock has to end the run:
    ///
    /// 1. The clock jumps an hour ahead, and a backup offers all the skipped seconds.
    /// 2. The clock is corrected, and clients write during these seconds.
    /// 3. A restore to one of them stops at the jump, and lacks those writes.
    fn continues(self, last: Stamp) -> bool {
        self.is_primary == last.is_primary
            && self.second <= last.second + SILENCE_SECONDS_MAX
            && self.second + STEP_BACK_SECONDS_MAX >= last.second
    }
}

impl TimeNotes {
    /// Whether a note has to be written although no command follows.
    pub fn is_due(&self, now: Option<Stamp>) -> bool {
        match (*self, now) {
            (TimeNotes::Noted { stamp, has_writes }, Some(now)) => {
                // The second of a write can be restored as soon as a later one is noted.
                let interval = if has_writes { 1 } else { IDLE_NOTE_SECONDS };
                !now.continues(stamp) || now.second >= stamp.second + interval
            }
            (TimeNotes::Noted { .. }, None) => true,
            (TimeNotes::Untimed | TimeNotes::OfOtherProcess, now) => now.is_some(),
        }
    }

    /// Whether a note for this moment would end the current run.
    pub fn is_broken_by(&self, now: Option<Stamp>) -> bool {
        match *self {
            TimeNotes::Untimed => false,
            TimeNotes::Noted { stamp, .. } => now.is_none_or(|now| !now.continues(stamp)),
            // Otherwise the seconds in which the server was down, or whose writes it has lost, would count as
            // seconds without writes.
            TimeNotes::OfOtherProcess => true,
        }
    }

    /// Notes this moment, unless the last note says the same.
    #[inline]
    pub fn put(&mut self, log: &mut BytesMut, now: Option<Stamp>) {
        if self.is_broken_by(now) {
            put_time(log, None);
            *self = TimeNotes::Untimed;
        }
        let Some(now) = now else { return };
        match *self {
            TimeNotes::Noted { stamp, .. } if stamp == now => return,
            TimeNotes::Noted { .. } => put_time(log, Some(now.second)),
            TimeNotes::Untimed | TimeNotes::OfOtherProcess => {
                put_time(log, Some(now.second));
                put_role(log, now.is_primary);
            }
        }
        *self = TimeNotes::Noted { stamp: now, has_writes: false };
    }

    /// Notes this moment like `put`, and remembers that a command follows the note.
    #[inline]
    pub fn put_before_write(&mut self, log: &mut BytesMut, now: Option<Stamp>) {
        self.put(log, now);
        if let TimeNotes::Noted { has_writes, .. } = self {
            *has_writes = true;
        }
    }
}
