//! Keeping the best of the documents that fit.

use std::cmp::Ordering;

use super::matches::{Distances, Match, Matches, Warnings};
use crate::first_items::FirstItems;
use crate::index::number_of;
use crate::postings::BLOCK;
use crate::value::Value;
use crate::view::IndexView;

/// What comes first. The flag says that the largest value does.
#[derive(Clone)]
pub enum Order {
    /// The best score; of equal ones the nearest vector.
    Score,
    Field(usize, bool),
    /// The distance of a vector, by its name.
    Distance(Vec<u8>, bool),
}

/// What was found.
#[derive(Default, Debug)]
pub struct Found {
    /// How many documents fit.
    pub total: usize,
    pub hits: Vec<Hit>,
    /// The largest score, kept or not.
    pub score_max: f64,
    pub distances: Distances,
    pub warnings: Warnings,
}

#[derive(Clone, Debug)]
pub struct Hit {
    pub found: Match,
    /// Missing in the order by score.
    pub key: Value,
}

impl Order {
    /// Compares two documents, each with its score and its sort key.
    #[inline]
    pub fn compare(&self, one: (f64, &Value), other: (f64, &Value)) -> Ordering {
        match self {
            Order::Score => other.0.total_cmp(&one.0),
            Order::Field(_, is_descending) | Order::Distance(_, is_descending) => {
                one.1.sort_order(other.1, *is_descending)
            }
        }
    }

    /// Equal sort keys come in the order of their documents.
    #[inline]
    fn compare_hits(&self, one: &Hit, other: &Hit) -> Ordering {
        self.compare((one.found.score, &one.key), (other.found.score, &other.key)).then_with(|| match self {
            Order::Score => Ordering::Equal,
            Order::Field(_, true) | Order::Distance(_, true) => other.found.document.cmp(&one.found.document),
            _ => one.found.document.cmp(&other.found.document),
        })
    }
}

impl IndexView<'_> {
    /// The first `count` documents in this order.
    pub fn best(&self, mut matches: Matches<'_>, order: &Order, count: usize) -> Found {
        let mut first =
            FirstItems::new(count, self.meter, |one: &Hit, other: &Hit| order.compare_hits(one, other));
        let (mut total, mut score_max) = (0, 0.0_f64);
        let distances = std::mem::take(&mut matches.distances);
        let numbers = if let Order::Field(field, _) = order { self.sorted_numbers(*field) } else { None };
        let mut keys = [0; BLOCK];
        while let Some(batch) = matches.next_batch() {
            total += batch.documents().len();
            if let Some(numbers) = numbers {
                self.meter.spend(batch.documents().len() / 2);
                numbers.gather_first(batch.documents(), &mut keys);
            }
            for (at, (&score, &key)) in batch.scores().iter().zip(&keys).enumerate() {
                if score > score_max {
                    score_max = score;
                }
                // One comparison of numbers rules out most documents.
                let is_beaten = first.last().is_some_and(|last: &Hit| match (order, &last.key) {
                    (Order::Score, _) => score <= last.found.score,
                    (Order::Field(_, is_descending), Value::Number(bar)) if numbers.is_some() => {
                        if *is_descending {
                            number_of(key) < *bar
                        } else {
                            number_of(key) > *bar
                        }
                    }
                    _ => false,
                });
                if is_beaten || count == 0 {
                    continue;
                }
                let found = batch.get(at);
                let hit = Hit { found, key: self.key_in(order, &distances, found.document) };
                if first.wants(&hit) {
                    first.push(hit);
                }
            }
        }
        Found { total, hits: first.finish(), score_max, distances, warnings: matches.warnings }
    }

    /// Whether [`IndexView::best`] loads no document for this order.
    pub fn can_sort_by_index(&self, order: &Order) -> bool {
        let Order::Field(field, _) = order else { return true };
        self.index.fields[*field].sorted.is_some() || self.sorted_numbers(*field).is_some()
    }

    fn key_in(&self, order: &Order, distances: &Distances, document: u32) -> Value {
        self.meter.spend(2);
        match order {
            Order::Score => Value::Missing,
            Order::Field(field, _) => self.sort_key(*field, document),
            Order::Distance(name, _) => distances.get(name, document).map_or(Value::Missing, Value::Number),
        }
    }
}
