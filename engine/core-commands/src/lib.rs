//! The commands of Redis's own data types, one folder per family. A handler gets the dataset and nothing else of the server.
#![forbid(unsafe_code)]

pub mod bitmaps;
pub mod blocking;
mod element_expiry;
pub mod expire_options;
pub mod geo;
pub mod hashes;
pub mod hyperloglog;
pub mod lists;
pub mod scan;
pub mod sets;
pub mod sorted_sets;
pub mod streams;
pub mod strings;
