//! The rules of plain servers, in a model of three servers whose events happen in any order.

mod exploration;
mod server;
mod world;
