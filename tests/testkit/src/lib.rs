//! Shared code of tests and benchmarks. [`Server`] starts a Redis-compatible server, and [`Connection`] is a blocking
//! client for it. [`Authority`] makes certificates, and [`sample`] shortens a large matrix of cases. This crate is internal.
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
mod port;
mod server;

pub use authority::{Authority, TlsClient};
pub use cases::{in_parallel, sample};
pub use connection::{Connection, ReplicationStream, Request, decode_frame, parse_command};
pub use port::free_port;
pub use server::{Address, Server};
pub use squall_resp::Value;
