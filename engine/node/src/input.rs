//! Executes the commands in a buffer, and lets them keep its long arguments.

use bytes::{Buf, BytesMut};
use squall_commands::Engine;
use squall_resp::long_input;

/// Calls `execute` on the bytes of `input`, and removes those that it has used. `execute` returns their
/// number, and a result that is passed on.
#[inline]
pub(crate) fn consume<R>(
    engine: &mut Engine,
    input: &mut BytesMut,
    execute: impl FnOnce(&mut Engine, &[u8]) -> (usize, R),
) -> R {
    let long = long_input::share(input);
    if long.is_some() {
        engine.data.share_input(long.as_ref());
    }
    let (consumed, result) = execute(engine, long.as_deref().unwrap_or(input));
    match long {
        // Unlike `advance`, `clear` leaves the buffer its whole capacity.
        None if consumed == input.len() => input.clear(),
        None => input.advance(consumed),
        Some(mut long) => {
            engine.data.share_input(None);
            long.advance(consumed);
            *input = long_input::unshare(long);
        }
    }
    result
}
