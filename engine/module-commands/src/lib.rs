//! The commands of the types that Redis has in modules, and of arrays, one folder per family. A handler gets the dataset and
//! nothing else of the server.
#![forbid(unsafe_code)]

pub mod arrays;
pub mod json;
pub mod probabilistic;
pub mod time_series;
pub mod vector_sets;
