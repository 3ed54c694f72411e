//! Differential testing of Squall against another Redis-compatible server. Both get the same generated commands, and
//! everything observable is compared: replies byte for byte, blocked clients, published messages, replicated commands
//! and the final datasets. This crate is internal; its interface is the `squall-oracle` command.
//!
//! - [`sequence`] generates a test: [`grammar`] makes requests from the rows of the command table with [`values`] for
//!   their arguments, [`seed_data`] creates keys to work on, [`scripting`] wraps requests into Lua, [`rights`] makes
//!   users with few rights;
//! - [`comparison`] runs the sequence on both servers, [`compare_replies`] decides whether replies match, and
//!   [`version_differences`] knows the behaviour of older versions;
//! - [`shrink`] reduces a sequence that shows a difference, [`show`] prints it;
//! - [`server`] starts the servers, [`deployment`] several behind `proxy-port`;
//! - [`recording`] keeps the replies of Redis Stack in files, and replays them.
//!
//! Commands that the reference does not know are not sent. What is newer than Debian's redis-server is covered by
//! comparisons with newer servers by hand, and by tests with written expectations.
#![forbid(unsafe_code)]
#![allow(clippy::disallowed_methods, reason = "this crate compares real servers over real sockets")]

pub mod compare_replies;
pub mod comparison;
pub mod deployment;
pub mod documents;
pub mod effects;
mod expressions;
pub mod family;
pub mod final_state;
pub mod grammar;
pub mod harness;
pub mod probabilistic;
pub mod random;
pub mod recording;
pub mod rights;
pub mod scripting;
pub mod search;
pub mod seed_data;
pub mod sequence;
pub mod server;
pub mod show;
pub mod shrink;
pub mod time_series;
pub mod values;
pub mod vectors;
pub mod version_differences;
