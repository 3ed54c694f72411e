//! Shared code of tests and benchmarks that need another server: [`Server`] starts a Redis-compatible server,
//! [`Connection`] is a blocking client for it, and [`skip`] ends a test whose server is not installed. This crate is
//! internal.
//!
//! ```no_run
//! use std::path::Path;
//! use squall_testkit::{Server, Value, parse_command};
//!
//! let server = Server::start(Path::new("redis-server"), &["--maxmemory", "10mb"])?;
//! let mut client = server.connect()?;
//! assert_eq!(client.call(&parse_command("INCR visits"))?, Value::Integer(1));
//! # std::io::Result::Ok(())
//! ```
#![forbid(unsafe_code)]
#![allow(clippy::disallowed_methods, reason = "it talks to real servers, over sockets and in real time")]

mod connection;
mod port;
mod server;

pub use connection::{Connection, ReplicationStream, Request, decode_frame, parse_command};
pub use port::free_port;
pub use server::{Address, Server};
pub use squall_resp::Value;

/// Ends a test early if a program or library that it needs is missing; the caller returns after this.
///
/// # Panics
///
/// If `SQUALL_REQUIRE_PEERS` is set, as `.ci/run` does, so that a skipped test never looks like a passed one.
pub fn skip(what_is_missing: &str) {
    assert!(std::env::var_os("SQUALL_REQUIRE_PEERS").is_none(), "{what_is_missing}");
    eprintln!("skipped: {what_is_missing}");
}
