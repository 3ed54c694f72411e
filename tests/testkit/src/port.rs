//! Ports for the servers that tests start.

use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;
use std::sync::atomic::{AtomicU32, Ordering};

/// Below the ports that Linux uses for outgoing connections. The bus ports, ten thousand higher, are as well.
const PORTS: Range<u16> = 10_240..20_240;
const PORTS_PER_PROCESS: u32 = 1_000;

/// A free port that neither another test nor an outgoing connection takes before its server has it.
///
/// # Panics
///
/// If none of the ports can be bound.
pub fn free_port() -> u16 {
    static TAKEN: AtomicU32 = AtomicU32::new(0);
    // Several processes may run tests at once.
    let first = std::process::id().wrapping_mul(PORTS_PER_PROCESS);
    let numbers = PORTS.map(|_| first.wrapping_add(TAKEN.fetch_add(1, Ordering::Relaxed)));
    let mut ports = numbers.map(|number| PORTS.start + (number % PORTS.len() as u32) as u16);
    ports.find(|port| TcpListener::bind((Ipv4Addr::UNSPECIFIED, *port)).is_ok()).expect("a port is free")
}
