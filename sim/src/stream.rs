//! The sockets of a process: streams and listeners.

use std::future::{Future, poll_fn};
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

use send_wrapper::SendWrapper;
use squall_clock::{Mono, Nanos};
use squall_net::{DetachedStream, Endpoint, Listener, RawWriter, Stream};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::connection::{ConnectionId, Side, TcpKeepalive};
use crate::held_output::SocketOutput;
use crate::machine::MachineId;
use crate::world::World;

/// One end of a connection. Dropping it closes that end.
pub struct SimStream {
    world: World,
    id: ConnectionId,
    side: Side,
    peer: String,
    local: String,
    is_encrypted: bool,
}

/// A listening socket. Dropping it resets the connections in its backlog.
pub struct SimListener {
    pub(crate) world: World,
    pub(crate) machine: MachineId,
    pub(crate) endpoint: Endpoint,
    pub(crate) port: u16,
    pub(crate) serial: u64,
}

/// Reads along at the accepting end of a connection. It sees replies that never arrive, too.
pub trait AcceptorTap {
    /// The process has read these bytes. None mean that the other end has closed.
    fn read(&self, at: Mono, bytes: &[u8]);
    /// The process has written these bytes, or has tried to on a broken connection.
    fn wrote(&self, at: Mono, bytes: &[u8]);
    /// The process has closed its end, or has ended.
    fn closed(&self, at: Mono);
}

impl World {
    /// Shows `tap` what happens at the accepting end from now on. The run stays the same.
    #[doc(hidden)]
    pub fn tap_acceptor(&self, id: ConnectionId, tap: Rc<dyn AcceptorTap>) {
        self.state().taps.insert(id.0, tap);
    }
}

impl SimStream {
    /// Its owner encrypts the data, and tells the tap the plain text itself.
    #[doc(hidden)]
    pub fn set_encrypted(&mut self) {
        self.is_encrypted = true;
    }

    /// Calls `tell` with the tap of this end and the time, if there is a tap.
    #[doc(hidden)]
    pub fn tell_tap(&self, tell: impl FnOnce(&dyn AcceptorTap, Mono)) {
        let tap = self.world.state().taps.get(&self.id.0).filter(|_| self.side == Side::Acceptor).cloned();
        if let Some(tap) = tap {
            tell(&*tap, self.world.now());
        }
    }

    fn write_some(&self, data: &[u8], context: &mut Context<'_>) -> Poll<io::Result<usize>> {
        let written = std::task::ready!(self.world.state().write(self.id, self.side, data, context));
        if !self.is_encrypted {
            self.tell_tap(|tap, now| tap.wrote(now, written.as_ref().map_or(data, |len| &data[..*len])));
        }
        Poll::Ready(written)
    }

    pub(crate) fn new(world: World, id: ConnectionId, side: Side) -> SimStream {
        let addresses = world.state().connections.get(id).map(|connection| {
            (connection.end(side.other()).address.to_string(), connection.end(side).address.to_string())
        });
        let (peer, local) = addresses.unwrap_or_default();
        SimStream { world, id, side, peer, local, is_encrypted: false }
    }

    /// The number of the connection.
    pub fn id(&self) -> ConnectionId {
        self.id
    }

    /// Sets keepalive, and `TCP_USER_TIMEOUT`: how long sent data may stay unacknowledged before the connection fails.
    pub fn set_tcp_timeouts(&self, keepalive: Option<TcpKeepalive>, user_timeout: Option<Nanos>) {
        let mut state = self.world.state();
        state.set_keepalive(self.id, self.side, keepalive);
        if let Some(connection) = state.connections.get_mut(self.id) {
            connection.end_mut(self.side).user_timeout = user_timeout;
        }
    }

    /// Closes the connection with a reset.
    pub fn abort(&self) {
        self.world.state().abort(self.id, self.side);
    }
}

impl Stream for SimStream {
    fn peer(&self) -> String {
        self.peer.clone()
    }

    fn local(&self) -> String {
        self.local.clone()
    }

    fn raw_writer(&self) -> Option<Box<dyn RawWriter>> {
        let world = SendWrapper::new(self.world.clone());
        Some(Box::new(SimWriter { world, id: self.id, side: self.side }))
    }

    fn detach(self) -> io::Result<DetachedStream> {
        Ok(DetachedStream::new(SendWrapper::new(self)))
    }

    fn set_keepalive(&self, idle: Option<Nanos>) -> io::Result<()> {
        // As the server sets it on a real socket.
        let settings = idle.map(|idle| TcpKeepalive { idle, interval: Nanos(idle.0 / 3), probes: 3 });
        self.world.state().set_keepalive(self.id, self.side, settings);
        Ok(())
    }
}

/// Writes to a connection from another simulated thread.
struct SimWriter {
    world: SendWrapper<World>,
    id: ConnectionId,
    side: Side,
}

impl RawWriter for SimWriter {
    fn try_write(&self, message: &[u8]) {
        self.world.state().write_whole(self.id, self.side, message);
    }
}

impl AsyncRead for SimStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.world.state().is_frozen(self.id) {
            return Poll::Pending;
        }
        let before = buffer.filled().len();
        let result = self.world.state().read(self.id, self.side, buffer, context);
        if matches!(result, Poll::Ready(Ok(()))) && buffer.capacity() > before && !self.is_encrypted {
            self.tell_tap(|tap, now| tap.read(now, &buffer.filled()[before..]));
        }
        result
    }
}

impl AsyncWrite for SimStream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        self.write_some(data, context)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut written = 0;
        for slice in slices.iter().filter(|slice| !slice.is_empty()) {
            match self.write_some(slice, context) {
                Poll::Ready(Ok(count)) => {
                    written += count;
                    if count < slice.len() {
                        break;
                    }
                }
                Poll::Ready(Err(_)) | Poll::Pending if written > 0 => break,
                nothing => return nothing,
            }
        }
        Poll::Ready(Ok(written))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.world.state().put_out(self.id, self.side, SocketOutput::Shutdown);
        Poll::Ready(Ok(()))
    }
}

impl Drop for SimStream {
    fn drop(&mut self) {
        self.tell_tap(|tap, now| tap.closed(now));
        let mut state = self.world.state();
        if self.side == Side::Acceptor {
            state.taps.remove(&self.id.0);
        }
        state.put_out(self.id, self.side, SocketOutput::Close);
    }
}

impl Listener for SimListener {
    type Stream = SimStream;

    fn accept(&mut self) -> impl Future<Output = io::Result<SimStream>> {
        poll_fn(|context| {
            let accepted = self.world.state().accept(self.machine, self.port, self.serial, context);
            accepted.map_ok(|id| SimStream::new(self.world.clone(), id, Side::Acceptor))
        })
    }

    fn endpoint(&self) -> &Endpoint {
        &self.endpoint
    }
}

impl Drop for SimListener {
    fn drop(&mut self) {
        self.world.state().stop_listening(self.machine, self.port, self.serial);
    }
}
