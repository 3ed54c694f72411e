//! The bandwidth limit and the progress of a long operation.

use std::cell::Cell;

use squall_clock::{Mono, Nanos};

/// After a pause, the limit may be exceeded by the bytes of this much time.
const BURST: Nanos = Nanos::from_secs(1);

/// Counts bytes, and waits if there were too many in too short a time.
pub struct Pace<'a> {
    host: &'a dyn DynHost,
    bytes_per_second: Option<u64>,
    began: Mono,
    /// When the bytes so far may have passed.
    due: Cell<Mono>,
    done_bytes: Cell<u64>,
    total_bytes: Cell<u64>,
    report: &'a dyn Fn(Progress),
}

/// How far an operation is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Progress {
    pub done_bytes: u64,
    pub total_bytes: u64,
    pub elapsed: Nanos,
}

impl<'a> Pace<'a> {
    /// Reports the progress to `report`.
    pub fn new(
        host: &'a dyn DynHost,
        bytes_per_second: Option<u64>,
        report: &'a dyn Fn(Progress),
    ) -> Pace<'a> {
        let began = host.now().mono;
        Pace {
            host,
            bytes_per_second,
            began,
            due: Cell::new(began),
            done_bytes: Cell::new(0),
            total_bytes: Cell::new(0),
            report,
        }
    }

    pub(crate) fn expect(&self, bytes: u64) {
        self.total_bytes.update(|total| total + bytes);
    }

    pub(crate) fn expect_less(&self, bytes: u64) {
        self.total_bytes.update(|total| total.saturating_sub(bytes));
    }

    /// These bytes have been copied.
    pub(crate) async fn passed(&self, bytes: u64) {
        self.done_bytes.update(|done| done + bytes);
        let now = self.host.now().mono;
        (self.report)(Progress {
            done_bytes: self.done_bytes.get(),
            total_bytes: self.total_bytes.get(),
            elapsed: now.since(self.began),
        });
        let Some(limit) = self.bytes_per_second else { return };
        let duration = u128::from(bytes) * 1_000_000_000 / u128::from(limit.max(1));
        let start = self.due.get().max(Mono(now.0.saturating_sub(BURST.0)));
        self.due.set(Mono(start.0.saturating_add(u64::try_from(duration).unwrap_or(u64::MAX))));
        self.host.sleep_until(self.due.get()).await;
    }
}
use crate::host::DynHost;
