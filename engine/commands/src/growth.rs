//! Keeps single requests from taking the server far beyond `maxmemory`: by their arguments, or by the many writes of a
//! transaction or a script. A write that makes much of little asks `Dataset::check_growth` itself.

use squall_dataset::budgets::{OVERSHOOT_BYTES_MIN, SMALL_WRITE_BYTES, request_bytes_max};
use squall_dataset::error::OUT_OF_MEMORY;
use squall_resp::{Arriving, Output, OwnedArgs};

use crate::session::Peer;
use crate::state::transaction_budget::Ceiling;
use crate::table::{Call, Flag, Row};
use crate::{CommandError, CommandResult, Dispatched, Engine, NodeControl, Session};

/// How much memory a byte of an argument may become.
const BYTES_PER_SENT_BYTE: usize = 16;

/// The keys of an incomplete request with more arguments are not looked for.
const ARRIVING_ARGUMENTS_MAX: usize = 16;

/// What a large request means for the keys while it arrives.
#[derive(Default)]
pub struct Arrival {
    /// No key is evicted for so many of its bytes: they replace a value, or they are too many for eviction to help.
    pub spared_bytes: usize,
    /// It will be refused, and need not be kept. This request, whose missing arguments are empty, gets the same error.
    pub refused: Option<OwnedArgs>,
}

impl Engine {
    /// Refuses commands that bring far more data than fits. The keys that they name may be replaced.
    #[inline]
    pub(crate) fn check_large_arguments(&mut self, calls: &[Call<'_>], db: usize) -> CommandResult {
        let adding = || calls.iter().filter(|call| call.has(Flag::DenyOom));
        let sent: usize = adding().map(|call| call.args.span_bytes()).sum();
        if std::mem::take(&mut self.is_dropping_request) {
            return Err(CommandError::line(OUT_OF_MEMORY));
        }
        if sent <= OVERSHOOT_BYTES_MIN {
            return Ok(());
        }
        let room = self.room_bytes();
        let replaced = || adding().flat_map(Call::key_names).map(|key| self.data.key_bytes(db, key)).sum();
        match sent <= room || sent <= self.data.cached_bytes_max() && sent - room <= replaced() {
            true => Ok(()),
            false => Err(CommandError::line(OUT_OF_MEMORY)),
        }
    }

    /// Judges an incomplete request by its headers, as [`Engine::check_large_arguments`] will.
    pub fn judge_arrival(&mut self, session: &Session, request: Arriving<'_>) -> Arrival {
        let Arriving { args, args_left, announced_bytes } = request;
        if announced_bytes <= SMALL_WRITE_BYTES || self.config.maxmemory_bytes == 0 {
            return Arrival::default();
        }
        self.set_caller(session);
        let room = self.room_bytes().max(OVERSHOOT_BYTES_MIN);
        let expected = announced_bytes + args.span_bytes() / args.len().max(1) * (args_left - 1);
        let unfit_bytes = if expected > room { usize::MAX } else { 0 };
        if args.len() + args_left > ARRIVING_ARGUMENTS_MAX {
            return Arrival { spared_bytes: unfit_bytes, refused: None };
        }
        let padded: Vec<&[u8]> = args.iter().chain(std::iter::repeat_n(&b""[..], args_left)).collect();
        let stand_in = OwnedArgs::from_slices(&padded);
        let write = Call::find(self.table, stand_in.as_args()).filter(|call| {
            self.command_renames.is_empty()
                && call.row.command.accepts(padded.len())
                && call.has(Flag::DenyOom)
        });
        let keys = write.iter().flat_map(Call::key_names);
        let replaced: usize = keys.map(|key| self.data.key_bytes(session.db, key)).sum();
        if announced_bytes <= room.saturating_add(replaced).min(self.data.cached_bytes_max()) {
            return Arrival { spared_bytes: replaced.max(unfit_bytes), refused: None };
        }
        // The request of a proxy may run at a server with more room.
        let is_certain = session.frontend.is_direct()
            && session.peer == Peer::Client
            && write.is_some_and(|call| {
                !call.keys().is_empty() && call.keys().iter().all(|key| key.index < args.len())
            });
        Arrival { spared_bytes: usize::MAX, refused: is_certain.then_some(stand_in) }
    }

    /// Answers the request of [`Arrival::refused`]. It passes admission, so that it is redirected or denied as the whole one would be.
    pub fn refuse_arrival(
        &mut self,
        session: &mut Session,
        output: &mut Output,
        stand_in: &OwnedArgs,
        node: &mut dyn NodeControl,
    ) -> Dispatched {
        self.is_dropping_request = true;
        let dispatched = self.dispatch(session, output, stand_in.as_args(), node);
        self.is_dropping_request = false;
        dispatched
    }

    /// How much may be added to the counted memory.
    pub(crate) fn room_bytes(&self) -> usize {
        self.data.room_beside(self.site_bytes(), 0).saturating_sub(self.server_bytes())
    }

    /// For a transaction or a script that begins now, and whose request has this size. Nothing is evicted while it runs.
    #[inline]
    pub(crate) fn ceiling(&self, sent_bytes: usize) -> Ceiling {
        if self.config.maxmemory_bytes == 0 || self.data.is_replaying() {
            return Ceiling::NONE;
        }
        let full = self.counted_bytes().max(self.config.maxmemory_bytes as usize);
        let allowed = request_bytes_max(&self.config).saturating_add(BYTES_PER_SENT_BYTE * sent_bytes);
        Ceiling(Some(full.saturating_add(allowed)))
    }

    /// `made_bytes`: the size of arguments that admission has not seen, since a script has made them.
    #[inline]
    pub(crate) fn check_ceiling(&self, ceiling: Ceiling, row: &Row, made_bytes: usize) -> CommandResult {
        match ceiling.0.filter(|_| row.command.flags.has(Flag::DenyOom)) {
            Some(bytes) if self.counted_bytes() > bytes || made_bytes > self.data.cached_bytes_max() => {
                Err(CommandError::line(OUT_OF_MEMORY))
            }
            _ => Ok(()),
        }
    }
}
