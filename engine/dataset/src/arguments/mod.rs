//! Parsers for the arguments that several families of commands take.

pub mod arity;
pub mod counts;
pub mod float;
pub mod float80;
pub mod slot;
pub mod stream_ids;
