//! Rate limits: no window admits more requests than its limit. Each window has a key of its own, which names the limit.
//!
//! A request that the limiter turns down is recorded as refused, so the acknowledged requests are the admitted ones.
//! One without a reply does not count, because its client has not gone ahead.

use std::collections::BTreeMap;

use crate::history::{LIMIT_MARK, OpId, Operation};

/// What the rate limiters admitted.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RateLimitReport {
    /// The number of admitted requests.
    pub admitted: u64,
    /// Requests that were admitted when their window had reached its limit.
    pub excess: Vec<OpId>,
}

/// Counts the admitted requests of each window.
pub fn check_rate_limits(history: &[Operation]) -> RateLimitReport {
    let mut report = RateLimitReport::default();
    let mut windows: BTreeMap<&str, u64> = BTreeMap::new();
    for request in history.iter().filter(|request| request.is_acknowledged()) {
        let limit = request.key.rsplit_once(LIMIT_MARK).and_then(|(_, limit)| limit.parse::<u64>().ok());
        // Keys without a limit in their name belong to other workloads.
        let Some(limit) = limit else { continue };
        let admitted = windows.entry(&request.key).or_default();
        *admitted += 1;
        report.admitted += 1;
        if *admitted > limit {
            report.excess.push(request.id);
        }
    }
    report
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::test_histories::{ACKNOWLEDGED, history};
    use crate::history::Action;

    #[test]
    fn each_window_is_counted_by_itself() {
        let mut requests = history(&[0, 1, 2, 3, 4].map(|at| (at, at + 1, Action::Acquire, ACKNOWLEDGED)));
        for (request, window) in requests.iter_mut().zip([1, 1, 2, 1, 2]) {
            request.key = format!("{window}{LIMIT_MARK}2");
        }
        assert_eq!(check_rate_limits(&requests), RateLimitReport { admitted: 5, excess: vec![OpId(4)] });
    }
}
