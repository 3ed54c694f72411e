//! Aggregations: documents become rows, which pass through a chain of steps.
//!
//! `steps.rs` reads the steps and knows the columns between them, `rows.rs` makes rows of documents, `run.rs` executes the
//! steps, `groups.rs`, `columns.rs`, `reducers.rs` and `collect.rs` make one row of many, and `expression/` computes.

mod collect;
mod columns;
mod expression;
mod groups;
mod hyperloglog;
mod reducers;
mod rows;
mod run;
mod steps;

pub use expression::Expression;
pub use rows::{Row, Rows};
pub use run::ShardRows;
pub use steps::{Bounds, Pipeline, Steps};
