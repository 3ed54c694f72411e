//! Keeps single requests from taking the server far beyond `maxmemory`: by their arguments, or by the many writes of a
//! transaction or a script. A write that makes much of little asks `Dataset::check_growth` itself.

use squall_dataset::budgets::OVERSHOOT_BYTES_MIN;
use squall_dataset::error::OUT_OF_MEMORY;

use crate::request::Call;
use crate::table::{Flag, Row};
use crate::{CommandError, CommandResult, Engine};

/// How much memory a byte of an argument may become.
const BYTES_PER_SENT_BYTE: usize = 16;

/// The counted memory beyond which a transaction or a script adds no more data.
#[derive(Clone, Copy)]
pub(crate) struct Ceiling(Option<usize>);

impl Ceiling {
    pub const NONE: Ceiling = Ceiling(None);
}

impl Engine {
    /// Refuses commands that bring far more data than fits. The keys that they name may be replaced.
    #[inline]
    pub(crate) fn check_large_arguments(&self, calls: &[Call<'_>], db: usize) -> CommandResult {
        let adding = || calls.iter().filter(|call| call.has(Flag::DenyOom));
        let sent: usize = adding().map(|call| call.args.span_bytes()).sum();
        if sent <= OVERSHOOT_BYTES_MIN {
            return Ok(());
        }
        let room = self.room_bytes();
        let replaced = || adding().flat_map(Call::key_names).map(|key| self.data.key_bytes(db, key)).sum();
        match sent <= room || sent - room <= replaced() {
            true => Ok(()),
            false => Err(CommandError::line(OUT_OF_MEMORY)),
        }
    }

    /// How much may be added to the counted memory.
    pub(crate) fn room_bytes(&self) -> usize {
        self.data.room_bytes(0).saturating_sub(self.counted_bytes() - self.data.memory_bytes())
    }

    /// For a transaction or a script that begins now, and whose request has this size. Nothing is evicted while it runs.
    #[inline]
    pub(crate) fn ceiling(&self, sent_bytes: usize) -> Ceiling {
        if self.config.maxmemory_bytes == 0 || self.data.is_replaying() {
            return Ceiling::NONE;
        }
        let full = self.counted_bytes().max(self.config.maxmemory_bytes as usize);
        let allowed =
            (self.config.request_bytes_max as usize).saturating_add(BYTES_PER_SENT_BYTE * sent_bytes);
        Ceiling(Some(full.saturating_add(allowed)))
    }

    #[inline]
    pub(crate) fn check_ceiling(&self, ceiling: Ceiling, row: &Row) -> CommandResult {
        match ceiling.0 {
            Some(bytes) if row.command.flags.has(Flag::DenyOom) && self.counted_bytes() > bytes => {
                Err(CommandError::line(OUT_OF_MEMORY))
            }
            _ => Ok(()),
        }
    }
}
