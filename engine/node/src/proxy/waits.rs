//! Notices when requests at the proxy keep waiting for a primary, so that the server's health can say so.
//!
//! No single request need wait for long, because clients time out and try again. So what counts is a series of waits. A
//! request that a primary answers with an error about its own state counts as one, too.

use std::ops::Range;

use squall_clock::{Mono, Nanos};

/// A request that has found no primary for this long is waiting. Shorter waits are usual when a slot moves.
pub(super) const RETRIES_FOR: Nanos = Nanos::from_millis(100);
/// The requests on a link are waiting when their server has been silent for this long.
pub(super) const SILENT_FOR: Nanos = Nanos::from_secs(1);
/// A series ends when no request has waited for this long.
const GAP_MAX: Nanos = Nanos::from_secs(3);
/// A shorter series is an ordinary failover.
const SERIES_MIN: Nanos = Nanos::from_secs(2);

/// Whether a reply says that its server cannot serve such requests at the moment.
#[inline]
pub(super) fn tells_of_trouble(reply: &[u8]) -> bool {
    const CODES: [&[u8]; 7] =
        [b"BUSY ", b"CLUSTERDOWN ", b"LOADING ", b"MASTERDOWN ", b"MISCONF ", b"NOREPLICAS ", b"OOM "];
    reply.strip_prefix(b"-").is_some_and(|error| CODES.iter().any(|code| error.starts_with(code)))
}

/// The latest series of waits, from its first to its last one.
#[derive(Default)]
pub(super) struct Waits(Option<Range<Mono>>);

impl Waits {
    /// Notes that a request is waiting now.
    pub fn note(&mut self, now: Mono) {
        let start = self.current(now).map_or(now, |series| series.start);
        self.0 = Some(start..now);
    }

    /// Whether requests have been waiting for longer than a failover should take.
    pub fn are_lasting(&self, now: Mono) -> bool {
        self.current(now).is_some_and(|series| series.end.since(series.start) >= SERIES_MIN)
    }

    fn current(&self, now: Mono) -> Option<&Range<Mono>> {
        self.0.as_ref().filter(|series| now.since(series.end) <= GAP_MAX)
    }
}
