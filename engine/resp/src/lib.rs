//! RESP2 and RESP3: parses requests and encodes replies, and the reverse for clients.
//!
//! The framing follows the RESP specification; inline commands, limits and the texts of protocol errors are
//! those of a running Redis 7.0. The crate knows no commands.
//!
//! - [`RequestParser`] finds one request at a time in a read buffer, and returns slices of it ([`Args`]).
//!   [`ArgReader`] reads options from these.
//! - [`Reply`] writes a reply of either protocol into an [`Output`], from which the server sends it.
//! - [`decode`] and [`encode_command`] are for clients: connections to other servers, and tests.
#![forbid(unsafe_code)]

mod arg_reader;
mod args;
mod double;
mod encode;
mod grisu2;
mod inline;
mod limits;
mod loans;
pub mod long_input;
mod output;
mod output_batch;
mod reply;
mod request;
mod value;

pub use arg_reader::{ArgList, ArgReader, MissingValue, one_of};
pub use args::{ArgRange, Args, ArgsIter, OwnedArgs};
pub use double::DoubleText;
pub use encode::{encode_command, encode_command_with};
pub use inline::{UnbalancedQuotes, split_line};
pub use limits::Limits;
pub use loans::Loan;
pub use output::{OUTPUT_COPY_BYTES_MAX, Output};
pub use output_batch::{OutputBatch, OutputPosition};
pub use reply::{DeferredLength, Protocol, Reply};
pub use request::{Arriving, Parsed, ProtocolError, RequestParser};
pub use value::{DecodeError, Value, decode};
