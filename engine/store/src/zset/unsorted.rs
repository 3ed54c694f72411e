//! The members of a sorted set while it is being computed. They are sorted once, at the end.

use super::leaf::order;
use crate::distinct::DistinctItems;
use crate::listpack::Item;
use crate::table::SeededHasher;
use crate::work;

/// Different members with their scores, in any order.
pub struct UnsortedMembers<'a>(Vec<(Item<'a>, f64)>);

impl<'a> UnsortedMembers<'a> {
    /// Collects members that may repeat. `combine` gets the score so far and the next one.
    pub fn merged(
        members: impl Iterator<Item = (Item<'a>, f64)>,
        expected_len: usize,
        hasher: &SeededHasher,
        combine: impl Fn(f64, f64) -> f64,
    ) -> UnsortedMembers<'a> {
        let (mut distinct, mut scores) =
            (DistinctItems::new(expected_len, hasher), Vec::with_capacity(expected_len));
        members.for_each(|(member, score)| match distinct.add(member) {
            Some(index) => scores[index] = combine(scores[index], score),
            None => scores.push(score),
        });
        distinct.into_items().into_iter().zip(scores).collect()
    }

    /// The members in the order of a sorted set.
    pub fn sorted(mut self) -> Vec<(Item<'a>, f64)> {
        work::count_sort(self.0.len());
        self.0.sort_unstable_by(|(one, score), (other, other_score)| {
            if score != other_score {
                return score.total_cmp(other_score);
            }
            let (mut digits, mut other_digits) = (itoa::Buffer::new(), itoa::Buffer::new());
            order((*score, one.as_bytes(&mut digits)), (*other_score, other.as_bytes(&mut other_digits)))
        });
        self.0
    }
}

/// The members have to be different.
impl<'a> FromIterator<(Item<'a>, f64)> for UnsortedMembers<'a> {
    fn from_iter<I: IntoIterator<Item = (Item<'a>, f64)>>(members: I) -> UnsortedMembers<'a> {
        UnsortedMembers(members.into_iter().collect())
    }
}
