//! What every data type and every command has to keep. The requests come from the command table, so a new row is covered
//! without a change here; `coverage` fails if none of them makes it write.
//!
//! - `corpus`: the requests; `state`: what a server holds, and how a request is sent;
//! - `copies`: the data arrives whole in files, replicas, rewinds and slot migrations;
//! - `other_servers`: it also arrives at real servers of Redis and Valkey, or they fail loudly;
//! - `rights`: ACLs and databases; `payloads`: damaged payloads of RESTORE; `repeats`: the budget of replies;
//! - `rounds`: commands on lent keys; `extremes`: no request ends the server, however extreme its arguments and values.
//!
//! `SQUALL_LONG=1` draws twenty times as many sequences, and `SQUALL_CASE=text` runs only the cases with that in their name.

mod copies;
mod corpus;
mod coverage;
mod extremes;
mod other_servers;
mod payloads;
mod repeats;
mod rights;
mod rounds;
mod state;
