//! Establishing connections: name resolution, listening, and the TCP handshake with its refusals and timeouts.
//! [`crate::transport`] handles established connections.

use std::collections::VecDeque;
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::task::{Context, Poll, Waker};

use bytes::BytesMut;
use squall_clock::{Mono, Nanos};
use squall_net::{Address, Endpoint};

use crate::connection::{Connection, ConnectionEnd, ConnectionId, SegmentFlag, Side};
use crate::machine::MachineId;
use crate::world::{World, WorldState};

/// Seconds to wait after each SYN, 131 in all: Linux's defaults since 6.5 for `tcp_syn_retries` and
/// `tcp_syn_linear_timeouts`.
const SYN_RETRY_WAITS_S: [u64; 11] = [1, 1, 1, 1, 1, 2, 4, 8, 16, 32, 64];
/// A machine without power does not answer ARP requests. The sender gives up after this time.
const UNREACHABLE_AFTER: Nanos = Nanos::from_secs(3);
const EPHEMERAL_PORT_FIRST: u16 = 32_768;

/// More connections than this from one machine to another in one second panic: the client must be retrying without a
/// delay.
const CONNECTS_PER_SECOND_MAX: u32 = 200;

/// A listening socket of a machine.
pub(crate) struct ListeningSocket {
    /// Distinguishes this socket from an earlier one on the same port.
    pub(crate) serial: u64,
    is_loopback_only: bool,
    backlog: usize,
    established: VecDeque<ConnectionId>,
    waker: Option<Waker>,
}

enum SynOutcome {
    Dropped,
    Refused,
    Accepted(ConnectionId),
}

impl World {
    pub(crate) async fn connect(
        self,
        from: MachineId,
        address: Address,
        is_limited: bool,
    ) -> io::Result<ConnectionId> {
        let (to, ip) = self.state().resolve(from, &address.host)?;
        if is_limited {
            self.state().count_connect(from, to);
        }
        let begun = self.now();
        for wait_s in SYN_RETRY_WAITS_S {
            let sent = self.now();
            let arrives = to.and_then(|to| self.state().paths.arrival_time(sent, from, to, 0));
            if let (Some(to), Some(arrives)) = (to, arrives) {
                self.sleep_until(arrives).await;
                let target = SocketAddrV4::new(ip, address.port);
                let (outcome, answer) = {
                    let mut state = self.state();
                    let now = state.now;
                    (state.handle_syn(from, to, target), state.paths.arrival_time(now, to, from, 0))
                };
                let half_open = match outcome {
                    SynOutcome::Accepted(id) => Some(HalfOpen { world: self.clone(), id: Some(id) }),
                    SynOutcome::Refused | SynOutcome::Dropped => None,
                };
                if !matches!(outcome, SynOutcome::Dropped)
                    && let Some(arrives) = answer
                {
                    self.sleep_until(arrives).await;
                    return match half_open {
                        Some(half_open) => Ok(half_open.establish()),
                        None => Err(io::ErrorKind::ConnectionRefused.into()),
                    };
                }
            }
            self.sleep_until(sent + Nanos::from_secs(wait_s)).await;
            if self.now().since(begun) >= UNREACHABLE_AFTER && self.state().is_unreachable(from, to, ip) {
                return Err(io::ErrorKind::HostUnreachable.into());
            }
        }
        Err(io::ErrorKind::TimedOut.into())
    }
}

/// A connection whose initiator has not received the SYN-ACK yet. It is removed unless it is established.
struct HalfOpen {
    world: World,
    id: Option<ConnectionId>,
}

impl HalfOpen {
    fn establish(mut self) -> ConnectionId {
        let id = self.id.take().expect("it is established once");
        let mut state = self.world.state();
        if state.connections.get(id).is_some() {
            state.send(id, Side::Initiator, BytesMut::new(), SegmentFlag::Established);
        }
        id
    }
}

impl Drop for HalfOpen {
    fn drop(&mut self) {
        if let Some(id) = self.id {
            let mut state = self.world.state();
            state.forget(id, Side::Initiator);
            state.forget(id, Side::Acceptor);
        }
    }
}

impl WorldState {
    fn count_connect(&mut self, from: MachineId, to: Option<MachineId>) {
        let second = self.now.since(Mono(0)).as_secs();
        let (counted, dials) = self.connects.entry((from, to)).or_default();
        *dials = if *counted == second { *dials + 1 } else { 1 };
        *counted = second;
        let (initiator, dials) = (&self.machines[from.index()].name, *dials);
        assert!(
            dials < CONNECTS_PER_SECOND_MAX,
            "{initiator} calls the same machine again and again, {dials} times in a second"
        );
    }

    /// The addresses of a name. One that ends in `*` stands for all machines with power whose names begin like it, as a
    /// headless Service of Kubernetes stands for its pods.
    pub(crate) fn addresses_of(&self, from: MachineId, name: &str) -> io::Result<Vec<String>> {
        let Some(start) = name.strip_suffix('*') else {
            return Ok(vec![self.resolve(from, name)?.1.to_string()]);
        };
        let listed =
            self.machines.iter().filter(|machine| machine.name.starts_with(start) && machine.has_power());
        Ok(listed.map(|machine| machine.ip.to_string()).collect())
    }

    /// Resolves a host name or IP literal to a machine and an address. Packets to an unused address get no answer.
    fn resolve(&self, from: MachineId, host: &str) -> io::Result<(Option<MachineId>, Ipv4Addr)> {
        if host == "localhost" || host == "127.0.0.1" {
            return Ok((Some(from), Ipv4Addr::LOCALHOST));
        }
        if let Some(machine) = self.machines.iter().position(|machine| machine.name == host) {
            return Ok((Some(MachineId::from_index(machine)), self.machines[machine].ip));
        }
        let unknown = || io::Error::new(io::ErrorKind::NotFound, "Name or service not known");
        let ip: Ipv4Addr = host.parse().map_err(|_| unknown())?;
        let machine = self.machines.iter().position(|machine| machine.ip == ip).map(MachineId::from_index);
        Ok((machine, ip))
    }

    /// Whether the sender gets "host unreachable": no machine with power has the address. Over a cut path it gets
    /// no answer at all.
    fn is_unreachable(&self, from: MachineId, to: Option<MachineId>, ip: Ipv4Addr) -> bool {
        let Some(to) = to else { return true };
        let machine = &self.machines[to.index()];
        let has_other_address = !ip.is_loopback() && machine.ip != ip;
        self.paths.is_open(from, to) && (!machine.has_power() || has_other_address)
    }

    pub(crate) fn listen(
        &mut self,
        machine: MachineId,
        endpoint: &Endpoint,
        backlog: u32,
    ) -> io::Result<(Endpoint, u16, u64)> {
        let Endpoint::Tcp(address) = endpoint else {
            return Err(io::Error::new(io::ErrorKind::Unsupported, "no Unix sockets in a simulated world"));
        };
        self.listener_serial += 1;
        let serial = self.listener_serial;
        let owner = &mut self.machines[machine.index()];
        let only_local = match address.host.as_str() {
            "" | "*" | "0.0.0.0" | "::*" | "::" => false,
            "127.0.0.1" | "::1" | "localhost" => true,
            literal if literal == owner.name || literal.parse() == Ok(owner.ip) => false,
            _ => return Err(io::ErrorKind::AddrNotAvailable.into()),
        };
        let port = if address.port == 0 { owner.ephemeral_port() } else { address.port };
        if owner.listening.contains_key(&port) {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        let listening = ListeningSocket {
            serial,
            is_loopback_only: only_local,
            backlog: backlog.max(1) as usize,
            established: VecDeque::new(),
            waker: None,
        };
        owner.listening.insert(port, listening);
        let name = self.machines[machine.index()].name.clone();
        self.trace.line(self.now, &name, format_args!("listen :{port}"));
        Ok((Endpoint::Tcp(Address { host: address.host.clone(), port }), port, serial))
    }

    /// Handles a SYN at the machine that it reaches.
    fn handle_syn(&mut self, from: MachineId, to: MachineId, target: SocketAddrV4) -> SynOutcome {
        let (now, id) = (self.now, self.connections.next_id());
        let seen = if self.paths.has_source_nat(from, to) { to } else { from };
        let initiator = SocketAddrV4::new(
            if target.ip().is_loopback() { Ipv4Addr::LOCALHOST } else { self.machines[seen.index()].ip },
            self.machines[from.index()].ephemeral_port(),
        );
        let machine = &mut self.machines[to.index()];
        // The machine's address may have changed since the first SYN.
        let is_there = target.ip().is_loopback() || *target.ip() == machine.ip;
        if !machine.has_power() || !is_there {
            return SynOutcome::Dropped;
        }
        match machine.listening.get(&target.port()) {
            Some(listening) if listening.is_loopback_only && from != to => SynOutcome::Refused,
            None => SynOutcome::Refused,
            Some(listening) if listening.established.len() >= listening.backlog => SynOutcome::Dropped,
            Some(_) => {
                let (ours, theirs) =
                    (ConnectionEnd::new(from, initiator, now), ConnectionEnd::new(to, target, now));
                self.connections.add(Connection::new(ours, theirs));
                let name = &self.machines[to.index()].name;
                let peer = &self.machines[from.index()].name;
                self.trace.line(now, name, format_args!("knock #{} from {peer} {initiator}", id.0));
                SynOutcome::Accepted(id)
            }
        }
    }

    /// The last step of the handshake has reached the acceptor: `accept` may return the connection.
    pub(crate) fn establish(&mut self, id: ConnectionId) {
        let Some(connection) = self.connections.get(id) else { return };
        let end = connection.end(Side::Acceptor);
        let (machine, port) = (end.machine, end.address.port());
        match self.machines[machine.index()].listening.get_mut(&port) {
            Some(listening) => {
                listening.established.push_back(id);
                if let Some(waker) = listening.waker.take() {
                    waker.wake();
                }
            }
            None => self.refuse(id),
        }
    }

    pub(crate) fn accept(
        &mut self,
        machine: MachineId,
        port: u16,
        serial: u64,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<ConnectionId>> {
        let listening = self.machines[machine.index()].listening.get_mut(&port);
        let Some(listening) = listening.filter(|listening| listening.serial == serial) else {
            return Poll::Ready(Err(io::ErrorKind::NotConnected.into()));
        };
        match listening.established.pop_front() {
            Some(id) => Poll::Ready(Ok(id)),
            None => {
                listening.waker = Some(context.waker().clone());
                Poll::Pending
            }
        }
    }

    /// Closes a listening socket and resets the connections in its backlog.
    pub(crate) fn stop_listening(&mut self, machine: MachineId, port: u16, serial: u64) {
        let sockets = &mut self.machines[machine.index()].listening;
        if sockets.get(&port).is_some_and(|listening| listening.serial == serial) {
            let listening = sockets.remove(&port).expect("it was there above");
            for id in listening.established {
                self.refuse(id);
            }
        }
    }

    fn refuse(&mut self, id: ConnectionId) {
        self.send_reset(id, Side::Initiator);
        self.forget(id, Side::Acceptor);
    }
}

impl crate::machine::Machine {
    /// The next port for an outgoing connection; wraps around at the end of the range.
    fn ephemeral_port(&mut self) -> u16 {
        self.last_port = self.last_port.checked_add(1).unwrap_or(EPHEMERAL_PORT_FIRST);
        self.last_port = self.last_port.max(EPHEMERAL_PORT_FIRST);
        self.last_port
    }
}
