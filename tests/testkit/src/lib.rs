//! Shared code of tests and benchmarks. [`Server`] starts a Redis-compatible server, and [`Connection`] is a blocking
//! client for it. [`skip`] ends a test whose server is not installed, [`slow_test!`] leaves a slow test to CI, and
//! [`sample`] shortens a large matrix of cases; `cargo test` ends with a count of all three. This crate is internal.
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

mod authority;
mod cases;
mod connection;
pub mod omissions;
mod port;
mod server;

pub use authority::{Authority, TlsClient};
pub use cases::{in_parallel, leaves_out_slow_test, sample};
pub use connection::{Connection, ReplicationStream, Request, decode_frame, parse_command};
pub use omissions::skip;
pub use port::free_port;
pub use server::{Address, Server};
pub use squall_resp::Value;
