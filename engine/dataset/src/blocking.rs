//! Blocking on keys: a client whose command (BLPOP, XREAD BLOCK) finds no data is answered after another
//! client's command has written some.
//!
//! A command that finds nothing calls [`DataContext::block_on_keys`] and does not reply. The session is blocked,
//! and its request is stored here. Every change of a key ([`crate::Dataset::record_change`], expiry, a flush) marks
//! the key as ready if clients are blocked on it. After the request that changed it (EXEC as a whole),
//! the engine executes the stored requests again, for each key in order of arrival,
//! while the key holds a value of the expected type. A request that finds nothing again keeps its position.
//! Handlers therefore need no separate code for being unblocked, and propagate the same in both cases.

use squall_clock::{Mono, Nanos};
use squall_resp::OwnedArgs;

use crate::arguments::float80::Float80;
use crate::blocked_clients::{BlockedClient, KeyWait};
use crate::{Blocking, CommandError, DataContext};

impl DataContext<'_> {
    /// Blocks the session until one of `keys` may have data. Then `request`, usually the command itself, is
    /// executed. Returns false if the session must not block because it is in a transaction or script; the
    /// command then replies that there is no data.
    #[must_use]
    pub fn block_on_keys<'k>(
        &mut self,
        keys: impl Iterator<Item = &'k [u8]>,
        wait: KeyWait,
        request: OwnedArgs,
    ) -> bool {
        if matches!(self.blocking, Blocking::Denied) {
            return false;
        }
        self.blocking = Blocking::Waits;
        let client = self.data.caller.id.expect("a client's command is running");
        let blocked_clients = &mut self.data.blocked_clients;
        if !blocked_clients.contains(client) {
            let blocked = BlockedClient::of(self.db, self.command, request, wait, keys);
            blocked_clients.insert(client, blocked);
        }
        true
    }

    /// Parses a timeout in seconds. Zero is no deadline.
    pub fn deadline_from_seconds(&self, text: &[u8]) -> Result<Option<Mono>, CommandError> {
        let seconds = Float80::parse(text)
            .ok_or(CommandError::line("ERR timeout is not a float or out of range"))?
            .to_f64();
        self.deadline((seconds * 1_000.0).ceil())
    }

    /// Parses a timeout in milliseconds. Zero is no deadline.
    pub fn deadline_from_ms(&self, text: &[u8]) -> Result<Option<Mono>, CommandError> {
        let ms = squall_store::parse_i64(text)
            .ok_or(CommandError::line("ERR timeout is not an integer or out of range"))?;
        self.deadline(ms as f64)
    }

    fn deadline(&self, ms: f64) -> Result<Option<Mono>, CommandError> {
        if ms < 0.0 {
            return Err(CommandError::line("ERR timeout is negative"));
        }
        let now_ms = self.data.now.unix_ms().0 as f64;
        if ms + now_ms >= i64::MAX as f64 {
            return Err(CommandError::line("ERR timeout is out of range"));
        }
        let nanos = Nanos((ms * 1e6) as u64);
        Ok((ms > 0.0).then(|| Mono(self.data.now.mono.0.saturating_add(nanos.0))))
    }
}
