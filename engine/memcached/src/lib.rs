//! Memcached's text, meta and binary protocols, without I/O and without data.
//!
//! A [`Decoder`] cuts the input of a connection into [`Request`]s. One that concerns items becomes a command of the
//! server, which can run here or at another server:
//!
//! ```text
//!   set k 0 60 5\r\nhello\r\n     mc.set "set k 0 60 5" k hello
//!   get a b\r\n                   mc.get get a b
//! ```
//! The first argument is the *head*: the command line, or the header and the extras of a binary request. The command's
//! handler reads it as an [`Operation`], which says what to do in the same terms for all three protocols, and which
//! writes the [`Outcome`] as the client expects it. Replies are those of Memcached 1.6.
#![forbid(unsafe_code)]

mod binary;
mod decoder;
mod meta;
mod operation;
mod request;
mod text;
mod words;

pub use binary::Echo;
pub use decoder::{Decoded, Decoder, Limits};
pub use operation::{Action, Count, Data, Delete, Expiry, Fetch, Item, Mode, Operation, Outcome, Store};
pub use request::{Addressee, Answer, Call, Command, Problem, Request};
pub use words::number;

/// The release of Memcached whose protocol this is. Clients decide by it which commands they use.
pub const VERSION: &str = "1.6.45";
pub const KEY_BYTES_MAX: usize = 250;
