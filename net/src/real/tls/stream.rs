//! A TLS connection on a socket. The handshake of an accepted connection runs as part of its first reads and writes, so a
//! slow client delays no other; it must finish within [`HANDSHAKE_TIMEOUT`]. [`Handshakes`] computes its steps.

use std::future::{Future, poll_fn};
use std::io::{self, ErrorKind, IoSlice};
use std::mem::MaybeUninit;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::Sleep;

use super::handshakes::{Handshakes, Urgency};
use super::session::Session;
use crate::{CertifiedNames, RawWriter};

pub(super) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// The most bytes that one read or write takes.
const TRANSFER_BYTES_MAX: usize = 64 << 10;

/// Far more than the records of one write, even if the peer has asked for the shortest ones.
const UNSENT_BYTES_MAX: usize = 16 * TRANSFER_BYTES_MAX;

pub(in crate::real) struct TlsSocket {
    /// The lock lets a [`TlsWriter`] write from another thread.
    connection: Arc<Mutex<Connection>>,
    phase: Phase,
    /// The socket forgets its peer when that resets the connection, but the log has to name a peer that was refused.
    peer: Option<SocketAddr>,
}

enum Phase {
    Handshaking(Handshake),
    Open,
    /// The handshake has failed, and the error has been returned once.
    Failed,
}

struct Handshake {
    /// The handshake has to end before this timer does, also if it is this server that keeps it waiting. Otherwise the
    /// clients that have given up during an overload would pile up.
    timer: Pin<Box<Sleep>>,
    threads: Handshakes,
    /// That of the next step.
    urgency: Urgency,
    /// The step that waits for a thread, or is being computed.
    step: Option<oneshot::Receiver<()>>,
}

struct Connection {
    socket: TcpStream,
    session: Session,
}

impl TlsSocket {
    pub(super) fn new(
        session: Session,
        socket: TcpStream,
        timeout: Duration,
        threads: Handshakes,
        urgency: Urgency,
    ) -> TlsSocket {
        let timer = Box::pin(tokio::time::sleep(timeout));
        TlsSocket {
            peer: socket.peer_addr().ok(),
            connection: Arc::new(Mutex::new(Connection { socket, session })),
            phase: Phase::Handshaking(Handshake { timer, threads, urgency, step: None }),
        }
    }

    pub(super) async fn finish_handshake(&mut self) -> io::Result<()> {
        poll_fn(|cx| self.poll_established(cx).map_ok(drop)).await
    }

    /// Calls `look` with the underlying connection.
    pub fn with_tcp<R>(&self, look: impl FnOnce(&TcpStream) -> R) -> R {
        look(&lock(&self.connection).socket)
    }

    pub fn peer(&self) -> Option<SocketAddr> {
        self.peer
    }

    /// A writer for other threads, once the handshake has succeeded.
    pub fn raw_writer(&self) -> Option<Box<dyn RawWriter>> {
        let Phase::Open = self.phase else { return None };
        Some(Box::new(TlsWriter(Arc::downgrade(&self.connection))))
    }

    /// Registers the connection with the runtime of the current thread instead of the old one.
    pub fn register_again(&mut self) -> io::Result<()> {
        if let Phase::Handshaking(Handshake { timer, .. }) = &mut self.phase {
            *timer = Box::pin(tokio::time::sleep_until(timer.deadline()));
        }
        // The old handle cannot be moved out from behind the lock, so the new one is a copy.
        let socket = &mut lock(&self.connection).socket;
        *socket = TcpStream::from_std(SockRef::from(&*socket).try_clone()?.into())?;
        Ok(())
    }

    /// The names in the peer's certificate, if it sent one.
    pub fn certified_names(&self) -> Option<CertifiedNames> {
        lock(&self.connection).session.certified_names()
    }

    /// Waits for the handshake, then returns the connection.
    fn poll_established(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<MutexGuard<'_, Connection>>> {
        let handshake = match &mut self.phase {
            Phase::Open => return Poll::Ready(Ok(lock(&self.connection))),
            Phase::Failed => return Poll::Ready(Err(ErrorKind::NotConnected.into())),
            Phase::Handshaking(handshake) => handshake,
        };
        let outcome = match handshake.poll(&self.connection, cx) {
            Poll::Ready(outcome) => outcome,
            Poll::Pending => {
                ready!(handshake.timer.as_mut().poll(cx));
                Err(io::Error::new(ErrorKind::TimedOut, "the TLS handshake took too long"))
            }
        };
        self.phase = if outcome.is_ok() { Phase::Open } else { Phase::Failed };
        Poll::Ready(outcome.map(|()| lock(&self.connection)))
    }
}

impl Handshake {
    fn poll(&mut self, shared: &Arc<Mutex<Connection>>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        loop {
            if let Some(step) = &mut self.step {
                ready!(Pin::new(step).poll(cx)).map_err(io::Error::other)?;
                self.step = None;
            }
            let mut connection = lock(shared);
            // The step has used up what was received, so this call only repeats its outcome.
            let is_over =
                connection.session.handshake().inspect_err(|_| connection.send_without_waiting())?;
            if !connection.session.unsent().is_empty() {
                self.urgency = Urgency::Urgent;
            }
            let sent = ready!(connection.poll_send(cx));
            // A client may send its requests and close without reading the session tickets. Those requests still count.
            if is_over {
                return Poll::Ready(Ok(()));
            }
            sent?;
            ready!(connection.poll_receive(cx))?;
            drop(connection);
            // A step that waits must not keep the socket open.
            let shared = Arc::downgrade(shared);
            self.step = Some(self.threads.compute(self.urgency, move || {
                if let Some(connection) = shared.upgrade() {
                    let _ = lock(&connection).session.handshake();
                }
            }));
        }
    }
}

impl Connection {
    /// Reads from the session, and sends the alerts that this causes, such as the refusal of a renegotiation.
    fn decrypt(&mut self, plain: &mut ReadBuf<'_>) -> io::Result<()> {
        let before = self.session.unsent().len();
        self.session.read(plain)?;
        if self.session.unsent().len() > before {
            self.send_without_waiting();
        }
        // A peer that causes alerts and never reads them would otherwise fill the memory.
        if self.session.unsent().len() > UNSENT_BYTES_MAX {
            return Err(io::Error::new(ErrorKind::InvalidData, "the peer does not read its TLS alerts"));
        }
        Ok(())
    }

    /// Passes the result of one read of the socket to the session.
    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut space = [const { MaybeUninit::uninit() }; TRANSFER_BYTES_MAX];
        let mut arrived = ReadBuf::uninit(&mut space);
        ready!(Pin::new(&mut self.socket).poll_read(cx, &mut arrived))?;
        if arrived.filled().is_empty() {
            let why = "the peer has closed the connection without ending its TLS session";
            return Poll::Ready(Err(io::Error::new(ErrorKind::UnexpectedEof, why)));
        }
        self.session.receive(arrived.filled());
        Poll::Ready(Ok(()))
    }

    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.session.unsent().is_empty() {
            let count = ready!(Pin::new(&mut self.socket).poll_write(cx, self.session.unsent()))?;
            self.session.mark_sent(count);
        }
        Poll::Ready(Ok(()))
    }

    /// Sends what the socket takes now. The session keeps the rest, which precedes the next write.
    fn send_without_waiting(&mut self) {
        if !self.session.unsent().is_empty() {
            let count = SockRef::from(&self.socket).send(self.session.unsent()).unwrap_or(0);
            self.session.mark_sent(count);
        }
    }
}

impl AsyncRead for TlsSocket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let mut connection = ready!(self.get_mut().poll_established(cx))?;
        let before = buf.filled().len();
        loop {
            connection.decrypt(buf)?;
            if buf.filled().len() > before || buf.remaining() == 0 || connection.session.is_closed() {
                return Poll::Ready(Ok(()));
            }
            ready!(connection.poll_receive(cx))?;
        }
    }
}

impl AsyncWrite for TlsSocket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let mut connection = ready!(self.get_mut().poll_established(cx))?;
        ready!(connection.poll_send(cx))?;
        let taken = &buf[..buf.len().min(TRANSFER_BYTES_MAX)];
        connection.session.write(taken)?;
        // What the socket does not take now waits for the next write or flush.
        let _ = connection.poll_send(cx)?;
        Poll::Ready(Ok(taken.len()))
    }

    /// Joins the slices, since each would otherwise get a record and a system call of its own.
    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if let [first, rest @ ..] = bufs
            && (rest.is_empty() || first.len() >= TRANSFER_BYTES_MAX)
        {
            return self.poll_write(cx, first);
        }
        let length = bufs.iter().map(|buf| buf.len()).sum::<usize>().min(TRANSFER_BYTES_MAX);
        let mut joined = Vec::with_capacity(length);
        for buf in bufs {
            joined.extend_from_slice(&buf[..buf.len().min(length - joined.len())]);
        }
        self.poll_write(cx, &joined)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.get_mut().poll_established(cx))?.poll_send(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut connection = ready!(self.get_mut().poll_established(cx))?;
        connection.session.close();
        ready!(connection.poll_send(cx))?;
        Pin::new(&mut connection.socket).poll_shutdown(cx)
    }
}

impl Drop for TlsSocket {
    fn drop(&mut self) {
        let mut connection = lock(&self.connection);
        connection.session.close();
        connection.send_without_waiting();
    }
}

/// Writes to the connection from any thread, without keeping it open.
struct TlsWriter(Weak<Mutex<Connection>>);

impl RawWriter for TlsWriter {
    /// Writes nothing if the socket is too full for earlier records.
    fn try_write(&self, message: &[u8]) {
        let Some(connection) = self.0.upgrade() else { return };
        let mut connection = lock(&connection);
        connection.send_without_waiting();
        if connection.session.unsent().is_empty() && connection.session.write(message).is_ok() {
            connection.send_without_waiting();
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
