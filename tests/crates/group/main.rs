//! Whole groups in a simulated world without sockets: messages that are late or lost, partitions, pauses, crashes, lost
//! disks, clocks that drift. Every run is checked for a second primary in a term, a second committed history, a lost
//! write, and a read that is not linearizable.

mod clients;
mod exploration;
mod formats;
mod server;
mod stories;
mod swarm;
mod world;
mod wrong_messages;
