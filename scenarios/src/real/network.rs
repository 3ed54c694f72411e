//! The network between the machines of a run with real processes. Each server is behind a proxy, and its peers know
//! only the proxy's address. A proxy recognises callers by their source address, so each path between two machines has
//! its own faults, separately for each direction.
//!
//! ```text
//! client 127.9.0.12 --> [ proxy of a, 127.9.0.1:21001 ] --> server a, 127.9.0.1:22001
//! server b 127.9.0.2 ->          one pair of pipes for each connection
//! ```
//!
//! When a server's process ends, its proxy is closed as well, so connections are refused as usual.

use std::cell::{Cell, RefCell};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::rc::Rc;

use socket2::{Domain, Protocol, SockRef, Socket, Type};
use squall_clock::Nanos;
use squall_sim::{ConnectionId, MachineId, Testbed};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::AbortHandle;

use super::proxy::{Pipe, PipeEnd, Tap, close_by_reset};
use super::world::RealWorld;

/// The delay of the second connection attempt; each further delay is twice the one before.
const CONNECT_RETRY_FIRST: Nanos = Nanos::from_secs(1);
/// Attempts before a connection fails, as with Linux's `tcp_syn_retries`.
const CONNECT_ATTEMPTS_MAX: u32 = 7;
/// Ethernet's segment size. Loopback uses segments of up to 64 kB and megabytes of kernel buffers, which would hold
/// data that a real network's window keeps back.
const SEGMENT_BYTES: u32 = 1_460;
const RECEIVE_BUFFER_BYTES: usize = 32 << 10;
const BACKLOG: i32 = 511;

/// A connection through a proxy.
pub(super) struct Connection {
    pub(super) initiator: MachineId,
    pub(super) acceptor: MachineId,
    ends: [Rc<TcpStream>; 2],
    /// From the initiator, and from the acceptor.
    pub(super) pipes: [Rc<Pipe>; 2],
    tasks: RefCell<Vec<AbortHandle>>,
    /// The number of directions that have ended.
    finished: Cell<u32>,
}

impl Connection {
    /// Resets the connection at both ends.
    pub(super) fn reset(&self) {
        self.ends.iter().for_each(|end| close_by_reset(end));
    }

    /// Records the end of one direction; returns whether both have ended.
    pub(super) fn finish(&self) -> bool {
        self.finished.set(self.finished.get() + 1);
        self.finished.get() == 2
    }

    fn stop(&self) {
        self.tasks.borrow_mut().drain(..).for_each(|task| task.abort());
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Opens the proxies of a machine, for its client port and its cluster bus port.
pub(super) fn open_proxy(world: &RealWorld, machine: MachineId) -> io::Result<Vec<AbortHandle>> {
    let address = world.server_address(machine);
    let mut listeners = Vec::new();
    for step in [0, address.bus_offset] {
        let listener = listen(SocketAddr::new(IpAddr::V4(address.ip), address.port + step))?;
        let behind = SocketAddr::new(IpAddr::V4(address.ip), address.server_port + step);
        let world = world.clone();
        listeners
            .push(tokio::task::spawn_local(accept_loop(world, machine, listener, behind)).abort_handle());
    }
    Ok(listeners)
}

pub(super) fn is_free(ip: Ipv4Addr, port: u16) -> bool {
    listen(SocketAddr::new(IpAddr::V4(ip), port)).is_ok()
}

/// Fails if 127.0.0.1 is the only loopback address, as on macOS.
pub(super) fn check_loopback(ip: Ipv4Addr) -> io::Result<()> {
    TcpSocket::new_v4()?.bind(SocketAddr::new(IpAddr::V4(ip), 0)).map_err(|error| {
        io::Error::other(format!("each machine needs an address in 127.0.0.0/8, as Linux has them: {error}"))
    })
}

pub(super) fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, Some(Protocol::TCP))?;
    socket.set_reuse_address(true)?;
    configure_socket(SockRef::from(&socket))?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    socket.set_nonblocking(true)?;
    TcpListener::from_std(socket.into())
}

fn configure_socket(socket: SockRef<'_>) -> io::Result<()> {
    socket.set_tcp_mss(SEGMENT_BYTES)?;
    socket.set_recv_buffer_size(RECEIVE_BUFFER_BYTES)
}

async fn accept_loop(world: RealWorld, machine: MachineId, listener: TcpListener, behind: SocketAddr) {
    loop {
        let Ok((stream, caller)) = listener.accept().await else { return };
        // Connections from elsewhere are those of the user's program. Without one, they count as the machine's own, so
        // no fault affects redis-cli.
        let program = || world.calling_program(caller, listener.local_addr().ok()?);
        let from = world.machine_by_ip(caller.ip()).or_else(program).unwrap_or(machine);
        // A machine without power does not answer, so the connection waits until the power returns.
        while !world.has_power(machine) {
            world.sleep(Nanos::from_millis(10)).await;
        }
        tokio::task::spawn_local(connect_through(world.clone(), from, machine, stream, behind));
    }
}

pub(super) async fn connect_through(
    world: RealWorld,
    from: MachineId,
    to: MachineId,
    near: TcpStream,
    behind: SocketAddr,
) -> Option<ConnectionId> {
    let far = connect(&world, from, to, behind).await.inspect_err(|_| close_by_reset(&near)).ok()?;
    Some(relay(&world, (from, near), (to, far)))
}

/// Connects to the server behind the proxy, with the latency and faults of the path in both directions.
async fn connect(
    world: &RealWorld,
    from: MachineId,
    to: MachineId,
    behind: SocketAddr,
) -> io::Result<TcpStream> {
    let mut wait = CONNECT_RETRY_FIRST;
    for _ in 0..CONNECT_ATTEMPTS_MAX {
        let sent = world.now();
        if let Some(arrives) = world.arrival_time(sent, from, to, 0) {
            world.sleep_until(arrives).await;
            let socket = TcpSocket::new_v4()?;
            configure_socket(SockRef::from(&socket))?;
            socket.bind(SocketAddr::new(IpAddr::V4(world.ip(from)), 0))?;
            let connected = socket.connect(behind).await;
            if let Some(answer) = world.arrival_time(world.now(), to, from, 0) {
                world.sleep_until(answer).await;
                return connected;
            }
        }
        world.sleep_until(sent + wait).await;
        wait = Nanos(wait.0 * 2);
    }
    Err(io::ErrorKind::TimedOut.into())
}

fn relay(
    world: &RealWorld,
    (from, near): (MachineId, TcpStream),
    (to, far): (MachineId, TcpStream),
) -> ConnectionId {
    for stream in [&near, &far] {
        let _ = stream.set_nodelay(true);
    }
    let (near, far) = (Rc::new(near), Rc::new(far));
    let id = world.next_connection();
    let log = world.connection_log(from, to);
    let there = Pipe::new(id, (from, &near), (to, &far), log.clone().map(Tap::Requests));
    let back = Pipe::new(id, (to, &far), (from, &near), log.map(Tap::Replies));
    let connection = Connection {
        initiator: from,
        acceptor: to,
        ends: [near, far],
        pipes: [Rc::clone(&there), Rc::clone(&back)],
        tasks: RefCell::default(),
        finished: Cell::new(0),
    };
    // Each direction has one task that reads and one that writes; all of them end with the connection.
    for pipe in [there, back] {
        let reader = tokio::task::spawn_local(Rc::clone(&pipe).read_source(world.clone()));
        let writer = tokio::task::spawn_local(run_pipe(world.clone(), id, pipe));
        connection.tasks.borrow_mut().extend([reader.abort_handle(), writer.abort_handle()]);
    }
    world.add_connection(id, connection);
    id
}

/// Runs until this direction ends. The connection ends with its second direction, or with the first error.
async fn run_pipe(world: RealWorld, id: ConnectionId, pipe: Rc<Pipe>) {
    match pipe.write_target(world.clone()).await {
        PipeEnd::Broken => world.reset(id),
        PipeEnd::Finished => world.finish_direction(id),
    }
}
