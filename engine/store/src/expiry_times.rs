//! Reading the expiry times of a collection's elements, wherever they are stored.

use squall_clock::UnixMs;

use crate::hash::ExpiryOrder;
use crate::listpack::Item;
use crate::table::Table;
use crate::zset::ZSet;

/// The elements that expire, in the order of their times. That of elements with the same time is arbitrary.
#[derive(Clone, Copy)]
pub struct ExpiryTimes<'a>(Source<'a>);

#[derive(Clone, Copy)]
enum Source<'a> {
    Scores(&'a ZSet),
    Stamps(&'a ExpiryOrder, &'a Table),
}

impl<'a> ExpiryTimes<'a> {
    /// The times of a set or a small hash, which are the scores of a sorted set.
    pub(crate) fn of_scores(times: &'a ZSet) -> ExpiryTimes<'a> {
        ExpiryTimes(Source::Scores(times))
    }

    /// The times of a large hash.
    pub(crate) fn of_stamps(order: &'a ExpiryOrder, table: &'a Table) -> ExpiryTimes<'a> {
        ExpiryTimes(Source::Stamps(order, table))
    }

    pub fn len(self) -> usize {
        match self.0 {
            Source::Scores(times) => times.len(),
            Source::Stamps(order, _) => order.times().len(),
        }
    }

    /// When an element expires, if ever.
    pub fn of(self, element: &[u8]) -> Option<UnixMs> {
        match self.0 {
            Source::Scores(times) => times.score(element).map(|at| UnixMs(at as u64)),
            Source::Stamps(_, table) => table.stamp(element).map(UnixMs),
        }
    }

    /// The time with this rank. The earliest has the rank zero.
    pub fn nth(self, rank: usize) -> Option<UnixMs> {
        if rank >= self.len() {
            return None;
        }
        let at = match self.0 {
            Source::Scores(times) => times.range(rank..rank + 1, false).next()?.1,
            Source::Stamps(order, _) => order.times().range(rank..rank + 1, false).next()?.0,
        };
        Some(UnixMs(at as u64))
    }

    pub fn latest(self) -> Option<UnixMs> {
        self.nth(self.len().checked_sub(1)?)
    }

    /// How many elements have expired at `now`.
    pub fn expired_len(self, now: UnixMs) -> usize {
        let has_expired = |at: f64, _: &[u8]| at as u64 <= now.0;
        match self.0 {
            Source::Scores(times) => times.partition_point(has_expired),
            Source::Stamps(order, _) => order.times().partition_point(has_expired),
        }
    }

    /// The elements with their times, the earliest first.
    pub fn iter(self) -> impl Iterator<Item = (Item<'a>, UnixMs)> {
        let (scores, stamps) = match self.0 {
            Source::Scores(times) => (Some(times.iter()), None),
            Source::Stamps(order, table) => (None, Some(order.iter(table))),
        };
        let scores = scores.into_iter().flatten().map(|(element, at)| (element, UnixMs(at as u64)));
        scores.chain(stamps.into_iter().flatten().map(|(field, at)| (Item::Bytes(field), at)))
    }

    /// The names of the first `count` elements that have expired at `now`.
    pub fn expired(self, now: UnixMs, count: usize) -> Vec<Vec<u8>> {
        let expired = self.iter().take(count).take_while(|(_, at)| *at <= now);
        expired.map(|(element, _)| element.to_vec()).collect()
    }
}
