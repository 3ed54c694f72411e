//! Runs the Rust examples of the manual as doc tests. They use both the server and the simulator, and lie outside of every
//! published crate.
#![forbid(unsafe_code)]

#[cfg(doctest)]
#[doc = include_str!("../../../docs/rust.md")]
struct RustLibraries;
