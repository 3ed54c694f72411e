//! Decides whether damage in the append-only file is a torn end, and cuts the file if so.
//!
//! After a loss of power, unsynced data may be missing, zero or garbage, with whole frames behind it. Synced
//! data is intact. Each frame tells how much of the file was durable when it was written (see `annotation`).
//! Damage behind that point is cut off with everything after it, if `aof-load-truncated` allows it. Damage
//! before that point was not caused by a loss of power, and the file is refused. No command of a damaged
//! frame is kept.
//!
//! If another server wrote the end of the file, the durable length is unknown. An incomplete command or
//! transaction and zeros are cut off. Other bytes are cut off if they are at most
//! `aof-load-corrupt-tail-max-size` and no complete command follows them. Nothing is cut off if another file
//! with content follows.
//!
//! A file that something else has shortened looks the same, and its last frame may hold many acknowledged writes. So
//! the bytes that are cut off are kept in a file beside it.

use super::super::scanner::{begins_with_whole_frame, holds_whole_command, last_synced_bytes};
use super::*;
use crate::effect::{DiskOwner, DiskTicket};

/// The state of the loader while it reads the rest of a damaged file.
pub(super) struct TailCheck {
    ticket: DiskTicket,
    damage: Damage,
    /// The file offset at which the cut would be made, and from which the rest is read. It can precede the
    /// damage, because a frame or a transaction is cut off as a whole.
    from: u64,
    /// The error of a command that could not be executed. It is the reason of the failure if the frame turns
    /// out to be undamaged.
    refusal: Option<String>,
}

impl TailCheck {
    pub fn owns(&self, ticket: DiskTicket) -> bool {
        self.ticket == ticket
    }
}

/// A cut that waits for the copy of the bytes that it removes.
pub(super) struct Cut {
    len: u64,
    then: Then,
    stage: CutStage,
}

enum CutStage {
    Reading(DiskTicket),
    Writing(AtomicWrite),
}

impl Cut {
    pub fn owns(&self, own: DiskTicket) -> bool {
        match &self.stage {
            CutStage::Reading(ticket) => *ticket == own,
            CutStage::Writing(copy) => copy.owns(own),
        }
    }
}

/// The longest tail that is cut off. If more follows the damage, the file is refused.
const TAIL_BYTES_MAX: u64 = 64 * 1024 * 1024;

impl LogLoad {
    /// Handles a file that ends within a command or a transaction outside of any frame. `unit` is the file
    /// offset at which that command or transaction begins.
    pub(super) fn judge_truncated(&mut self, effects: &mut Effects, unit: u64) -> Option<LogLoaded> {
        let path = self.sources[self.current].path.clone();
        let what = format!("it ends within the command or transaction at byte {unit}");
        // A corrupted length in the middle of a file also looks like an incomplete command, because it
        // swallows all that follows. A cut would then destroy intact writes.
        if !self.is_last_with_content() || holds_whole_command(&self.input) {
            return self.fail(effects, &path, &format!("{what}, and more follows"));
        }
        if !self.replay.tail_limits().truncated || self.origin == Origin::Preload {
            return self.fail(effects, &path, &self.with_advice(&what));
        }
        effects.warning(format!(
            "{path}: {what}. Nothing of it is executed; it is cut off ({} bytes).",
            self.offset - unit
        ));
        self.replay.forget_unfinished();
        self.cut(effects, unit, Then::OpenLast)
    }

    /// Handles a command that cannot be executed. Within a frame, the command may be a product of damage,
    /// since it is executed before the frame's checksum is read. So the rest of the file decides.
    pub(super) fn refuse(&mut self, effects: &mut Effects, reason: String) -> Option<LogLoaded> {
        let Some(offset) = self.replay.frame_start() else {
            let path = self.sources[self.current].path.clone();
            return self.fail(effects, &path, &reason);
        };
        let damage = Damage { offset, what: DamageKind::Checksum };
        self.judge(effects, damage, Some(reason));
        None
    }

    /// Begins to read the rest of the file, in order to decide whether it may be cut off.
    pub(super) fn judge(&mut self, effects: &mut Effects, damage: Damage, refusal: Option<String>) {
        let starts = [Some(damage.offset), self.replay.frame_start(), self.replay.unfinished()];
        let from = starts.into_iter().flatten().min().expect("the damage is somewhere");
        self.offset = from;
        self.input.clear();
        let ticket = self.ask_for_more(effects);
        self.stage = Stage::Judging(TailCheck { ticket, damage, from, refusal });
    }

    pub(super) fn judge_more(
        &mut self,
        effects: &mut Effects,
        judging: TailCheck,
        result: Result<DiskResult, DiskError>,
    ) -> Option<LogLoaded> {
        let data = match result {
            Ok(DiskResult::Bytes(data)) => data,
            Ok(other) => unreachable!("the disk answered {other:?} to a read"),
            Err(error) => {
                let path = self.sources[self.current].path.clone();
                return self.fail(effects, &path, &error.message);
            }
        };
        self.offset += data.len() as u64;
        self.input.extend_from_slice(&data);
        if data.is_empty() || self.input.len() as u64 > TAIL_BYTES_MAX {
            return self.judge_rest(effects, &judging);
        }
        let ticket = self.ask_for_more(effects);
        self.stage = Stage::Judging(TailCheck { ticket, ..judging });
        None
    }

    /// Cuts or refuses the file, once its rest has been read to the end or beyond `TAIL_BYTES_MAX`.
    fn judge_rest(&mut self, effects: &mut Effects, judging: &TailCheck) -> Option<LogLoaded> {
        let TailCheck { damage, from, refusal, .. } = judging;
        let path = self.sources[self.current].path.clone();
        let truncated = self.replay.tail_limits().truncated;
        // The writer syncs a file completely before it appends to the next one. So a power failure can tear
        // only the last file that has content.
        let is_end = self.input.len() as u64 <= TAIL_BYTES_MAX && self.is_last_with_content();
        let is_unsynced = self.synced_bytes().map(|synced_bytes| synced_bytes <= damage.offset);
        let may_cut = is_end
            && self.origin != Origin::Preload
            && match is_unsynced {
                Some(is_unsynced) => is_unsynced && (truncated || self.is_short_garbage(judging)),
                None => self.is_short_garbage(judging) || (truncated && self.is_zeros(judging)),
            };
        // If the frame is intact, the refused command really was logged, and a cut would discard valid
        // writes.
        if let Some(reason) = refusal.as_ref().filter(|_| !may_cut || begins_with_whole_frame(&self.input)) {
            return self.fail(effects, &path, reason);
        }
        if !may_cut {
            let what = match is_unsynced {
                Some(false) => format!("{damage}, in what was durable"),
                _ => damage.to_string(),
            };
            return self.fail(effects, &path, &self.with_advice(&what));
        }
        let cut = self.offset - from;
        effects.warning(format!("{path}: {damage}. The end of the file is cut off ({cut} bytes)."));
        // Commands of the damaged frame have already been executed. Only a new load can undo them.
        let then = if self.replay.frame_start().is_some() || damage.what == DamageKind::Checksum {
            Then::Restart
        } else {
            Then::OpenLast
        };
        self.replay.forget_unfinished();
        self.cut(effects, *from, then)
    }

    /// The durable length of the file when its last intact frame was written. Frames behind the damage count
    /// too, because only they can show that the damaged bytes had been synced.
    fn synced_bytes(&self) -> Option<u64> {
        self.replay.synced_bytes().max(last_synced_bytes(&self.input))
    }

    /// Whether `aof-load-corrupt-tail-max-size` allows the damaged bytes to be cut off.
    fn is_short_garbage(&self, judging: &TailCheck) -> bool {
        let damaged = self.damaged(judging);
        damaged.len() as u64 <= self.replay.tail_limits().corrupt_bytes_max && !holds_whole_command(damaged)
    }

    fn is_zeros(&self, judging: &TailCheck) -> bool {
        judging.damage.what == DamageKind::NoItem && self.damaged(judging).iter().all(|&byte| byte == 0)
    }

    fn damaged(&self, judging: &TailCheck) -> &[u8] {
        &self.input[((judging.damage.offset - judging.from) as usize).min(self.input.len())..]
    }

    /// Whether no later file has content.
    fn is_last_with_content(&self) -> bool {
        self.sources[self.current + 1..].iter().all(|source| source.size_bytes == 0)
    }

    /// Begins to remove all that follows the first `len` bytes of the current file.
    fn cut(&mut self, effects: &mut Effects, len: u64, then: Then) -> Option<LogLoaded> {
        effects.probe(Probe::LogTailCut);
        let Source { file, size_bytes, .. } = self.sources[self.current];
        if self.origin == Origin::Unused {
            self.readable = Some((self.current, len));
            self.take_steps(effects, [DiskOp::Close { file }], then);
            return None;
        }
        let read = DiskOp::Read { file, offset: len, len: size_bytes.saturating_sub(len) as usize };
        let stage = CutStage::Reading(effects.disk(DiskOwner::LogLoad, DiskQueue::Load, read));
        self.stage = Stage::Keeping(Cut { len, then, stage });
        None
    }

    pub(super) fn keep_more(&mut self, effects: &mut Effects, mut cut: Cut, done: DiskDone) {
        let path = format!("{}.cut-at-{}", self.sources[self.current].path, cut.len);
        let result = match &mut cut.stage {
            CutStage::Reading(_) => match done.result {
                Ok(DiskResult::Bytes(tail)) if tail.iter().any(|byte| *byte != 0) => {
                    effects.notice(format!("What is cut off is kept in {path}"));
                    cut.stage = CutStage::Writing(AtomicWrite::begin(
                        effects,
                        DiskOwner::LogLoad,
                        path.clone(),
                        tail,
                    ));
                    None
                }
                result => Some(result.map(drop)),
            },
            CutStage::Writing(copy) => copy.advance(effects, done),
        };
        let Some(result) = result else {
            self.stage = Stage::Keeping(cut);
            return;
        };
        // A full disk is a common cause of a torn end, and the server has to start on it.
        if let Err(error) = result {
            effects.warning(format!("Can't write {path}: {}", error.message));
        }
        self.truncate(effects, cut.len, cut.then);
    }

    /// Truncates the current file to `len` bytes. Merely skipping the torn end would not be enough:
    ///
    /// 1. The loader skips half a command at the end of the file.
    /// 2. The server appends new writes behind it.
    /// 3. The next load finds damage in the middle of the file.
    fn truncate(&mut self, effects: &mut Effects, len: u64, then: Then) {
        let source = &mut self.sources[self.current];
        source.size_bytes = len;
        effects.disk(DiskOwner::LogLoad, DiskQueue::Load, DiskOp::Close { file: source.file });
        let file = effects.next_file();
        let path = source.path.clone();
        let steps = [
            DiskOp::Open { file, path, mode: OpenFor::Appending },
            DiskOp::Truncate { file, len },
            DiskOp::Sync { file },
            DiskOp::Close { file },
        ];
        self.offset = len;
        self.take_steps(effects, steps, then);
    }

    /// Adds to the damage how it can be cut off. A member has a better way, which `fail` names.
    fn with_advice(&self, damage: &str) -> String {
        if self.is_of_member { damage.to_owned() } else { format!("{damage}; {ADVICE}") }
    }
}

const ADVICE: &str = "'squall-server --check-aof' shows more. With '--fix' it discards all writes from the damage on, \
    including acknowledged ones, so first look for a replica or a backup that has them";
