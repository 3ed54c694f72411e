//! Finding the documents that fit a query.
//!
//! `plan.rs` makes a matcher of a query's tree. `matcher.rs`, `word.rs` and `every.rs` go through the documents in the order of
//! their numbers, `score.rs` rates them, `matches.rs` gives them in batches, and `best.rs` keeps the best. `profile.rs` measures,
//! `explanation.rs` explains scores, and `statistics.rs` makes those of several shards comparable.
//!
//! A matcher shows the documents that it has at hand, mostly the rest of a block. Short loops over these do most of the work.

mod best;
mod document_set;
mod every;
mod explanation;
mod matcher;
mod matches;
mod plan;
mod profile;
mod proximity;
mod score;
mod statistics;
mod word;

pub use best::{Found, Hit, Order};
pub use explanation::Explanation;
pub use matches::{Batch, Distances, Match, Matches, Request, Warnings};
pub use plan::Limits;
pub use profile::Measured;
pub use score::{Scorer, Scoring};
pub use statistics::Statistics;

/// How many of these ordered documents are before `target`.
#[inline]
fn count_before(documents: &[u32], target: u32) -> usize {
    // Most steps are short.
    let near = documents.iter().take(4).position(|document| *document >= target);
    near.unwrap_or_else(|| documents.partition_point(|document| *document < target))
}
