//! The planner against a model of a cluster.

mod model;
mod properties;
mod stories;
