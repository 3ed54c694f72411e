//! The tests of this crate, as one program.

mod fuzzy;
mod highlights;
mod languages;
mod long_lists;
mod model;
mod queries;
mod sounds;
mod store;
mod vectors;
