//! Decides whether a full sync compresses its strings. Compressing takes several times as long as sending over a fast
//! link, on both sides, so it pays only while the link is slow.

use squall_clock::Mono;

/// The decision is taken anew after so many bytes, which is more than the buffers of the sockets hold.
const STRETCH_BYTES: u64 = 8 << 20;
/// LZF is not much faster than a link with this many bytes in a microsecond.
const FAST_BYTES_PER_MICROSECOND: u64 = 200;

/// What has happened since the last decision.
pub(super) struct Stretch {
    began: Mono,
    bytes: u64,
    /// Whether the encoder has had to wait for a replica.
    has_waited: bool,
}

impl Stretch {
    pub fn new(now: Mono) -> Stretch {
        Stretch { began: now, bytes: 0, has_waited: false }
    }

    /// Notes a slice, and whether it has filled a replica's window. At the end of a stretch, returns whether to compress.
    pub fn add(&mut self, bytes: usize, has_to_wait: bool, now: Mono) -> Option<bool> {
        self.bytes += bytes as u64;
        self.has_waited |= has_to_wait;
        if self.bytes < STRETCH_BYTES {
            return None;
        }
        let Stretch { began, bytes, has_waited } = std::mem::replace(self, Stretch::new(now));
        Some(has_waited && bytes < now.since(began).as_micros().saturating_mul(FAST_BYTES_PER_MICROSECOND))
    }
}
