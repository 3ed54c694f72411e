//! A TLS connection. The handshake of an accepted connection runs as part of its first reads and writes, so a slow
//! client delays no other; it must finish within [`HANDSHAKE_TIMEOUT`]. An outgoing connection is returned after its
//! handshake.

use std::future::Future;
use std::io::{self, IoSlice, Write};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::Sleep;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{self, CertificateError, Error};
use tokio_rustls::{Accept, TlsAcceptor, TlsConnector, TlsStream};

use super::verifier;
use crate::{CertifiedNames, RawWriter};

pub(super) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

pub(in crate::real) struct TlsSocket(State);

enum State {
    Handshaking(Box<PendingHandshake>),
    /// The lock lets a [`TlsWriter`] write from another thread.
    Open(Arc<Mutex<TlsStream<TcpStream>>>),
    /// The handshake failed, and the error has been returned once. The address of the peer stays for the log.
    Failed(Option<SocketAddr>),
}

struct PendingHandshake {
    handshake: Accept<TcpStream>,
    deadline: Pin<Box<Sleep>>,
    peer: Option<SocketAddr>,
}

impl TlsSocket {
    pub fn accept(acceptor: TlsAcceptor, stream: TcpStream, timeout: Duration) -> TlsSocket {
        let deadline = Box::pin(tokio::time::sleep(timeout));
        TlsSocket(State::Handshaking(Box::new(PendingHandshake {
            peer: stream.peer_addr().ok(),
            handshake: acceptor.accept(stream),
            deadline,
        })))
    }

    pub async fn connect(connector: TlsConnector, host: &str, stream: TcpStream) -> io::Result<TlsSocket> {
        let name = match ServerName::try_from(host.to_owned()) {
            Ok(name) => name,
            Err(_) => ServerName::from(stream.peer_addr()?.ip()),
        };
        match tokio::time::timeout(HANDSHAKE_TIMEOUT, connector.connect(name, stream)).await {
            Ok(Ok(agreed)) => Ok(TlsSocket(State::Open(Arc::new(Mutex::new(TlsStream::from(agreed)))))),
            Ok(Err(error)) => Err(refusal(error)),
            Err(_) => Err(handshake_timed_out()),
        }
    }

    /// Calls `look` with the underlying connection. Returns `None` after a failed handshake.
    pub fn with_tcp<R>(&self, look: impl FnOnce(&TcpStream) -> R) -> Option<R> {
        match &self.0 {
            State::Handshaking(agreeing) => agreeing.handshake.get_ref().map(look),
            State::Open(stream) => Some(look(lock(stream).get_ref().0)),
            State::Failed(_) => None,
        }
    }

    /// A writer for other threads, once the handshake has succeeded.
    pub fn raw_writer(&self) -> Option<Box<dyn RawWriter>> {
        let State::Open(stream) = &self.0 else { return None };
        Some(Box::new(TlsWriter(Arc::downgrade(stream))))
    }

    /// The address of a peer whose handshake has failed.
    pub fn failed_peer(&self) -> Option<SocketAddr> {
        if let State::Failed(peer) = self.0 { peer } else { None }
    }

    /// Registers the connection with the runtime of the current thread instead of the old one.
    pub fn register_again(&mut self) -> io::Result<()> {
        let register = |stream: &mut TcpStream| {
            // rustls keeps the old handle in its place, so the new one is a copy.
            let copy = SockRef::from(&*stream).try_clone()?;
            *stream = TcpStream::from_std(copy.into())?;
            Ok(())
        };
        match &mut self.0 {
            State::Handshaking(pending) => {
                let deadline = pending.deadline.deadline();
                pending.deadline = Box::pin(tokio::time::sleep_until(deadline));
                pending.handshake.get_mut().map_or(Ok(()), register)
            }
            State::Open(stream) => register(lock(stream).get_mut().0),
            State::Failed(_) => Ok(()),
        }
    }

    /// The names in the peer's certificate, if it sent one.
    pub fn certified_names(&self) -> Option<CertifiedNames> {
        let State::Open(stream) = &self.0 else { return None };
        verifier::certified_names(lock(stream).get_ref().1.peer_certificates()?.first()?)
    }

    /// Waits for the handshake, then returns the connection.
    fn poll_established(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<Pin<MutexGuard<'_, TlsStream<TcpStream>>>>> {
        if let State::Handshaking(agreeing) = &mut self.0 {
            let outcome = match Pin::new(&mut agreeing.handshake).poll(cx) {
                Poll::Ready(outcome) => outcome,
                Poll::Pending => {
                    ready!(agreeing.deadline.as_mut().poll(cx));
                    Err(handshake_timed_out())
                }
            };
            match outcome {
                Ok(stream) => self.0 = State::Open(Arc::new(Mutex::new(TlsStream::from(stream)))),
                Err(error) => {
                    self.0 = State::Failed(agreeing.peer);
                    return Poll::Ready(Err(handshake_error(error)));
                }
            }
        }
        match &mut self.0 {
            State::Open(stream) => Poll::Ready(Ok(Pin::new(lock(stream)))),
            _ => Poll::Ready(Err(io::ErrorKind::NotConnected.into())),
        }
    }
}

impl AsyncRead for TlsSocket {
    /// Fills the buffer from as many records as have arrived; a record holds at most 16 KiB.
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let mut stream = ready!(self.get_mut().poll_established(cx))?;
        let before = buf.filled().len();
        while buf.remaining() > 0 {
            let filled = buf.filled().len();
            let outcome = stream.as_mut().poll_read(cx, buf);
            let grown = buf.filled().len() > filled;
            match outcome {
                Poll::Ready(Ok(())) if grown => {}
                // The next read returns the end or the error again.
                _ if filled > before => break,
                outcome => return outcome,
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for TlsSocket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.get_mut().poll_established(cx))?.as_mut().poll_write(cx, buf)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.get_mut().poll_established(cx))?.as_mut().poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.get_mut().poll_established(cx))?.as_mut().poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.get_mut().poll_established(cx))?.as_mut().poll_shutdown(cx)
    }
}

impl Drop for TlsSocket {
    /// Sends close_notify if that does not block. Without it, the peer would report a truncated stream.
    fn drop(&mut self) {
        let State::Open(stream) = &mut self.0 else { return };
        match &mut *lock(stream) {
            TlsStream::Server(stream) => {
                let (socket, session) = stream.get_mut();
                session.send_close_notify();
                while session.wants_write() && session.write_tls(&mut NonBlockingWriter(socket)).is_ok() {}
            }
            TlsStream::Client(stream) => {
                let (socket, session) = stream.get_mut();
                session.send_close_notify();
                while session.wants_write() && session.write_tls(&mut NonBlockingWriter(socket)).is_ok() {}
            }
        }
    }
}

/// Writes to the connection from any thread, without keeping it open.
struct TlsWriter(Weak<Mutex<TlsStream<TcpStream>>>);

impl RawWriter for TlsWriter {
    fn try_write(&self, message: &[u8]) {
        let Some(stream) = self.0.upgrade() else { return };
        match &mut *lock(&stream) {
            TlsStream::Server(stream) => {
                let (socket, session) = stream.get_mut();
                write_whole(socket, session, message);
            }
            TlsStream::Client(stream) => {
                let (socket, session) = stream.get_mut();
                write_whole(socket, session, message);
            }
        }
    }
}

/// Encrypts and sends `message`, unless the socket is too full for earlier records. The session keeps what the
/// socket does not take, and sends it before the next write.
fn write_whole<Side>(socket: &TcpStream, session: &mut rustls::ConnectionCommon<Side>, message: &[u8]) {
    let flush = |session: &mut rustls::ConnectionCommon<Side>| {
        while session.wants_write() && session.write_tls(&mut NonBlockingWriter(socket)).is_ok() {}
    };
    flush(session);
    if session.wants_write() {
        return;
    }
    match session.writer().write_all(message) {
        Ok(()) => flush(session),
        // A part of a message would corrupt all that follows it.
        Err(_) => _ = SockRef::from(socket).shutdown(std::net::Shutdown::Both),
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

struct NonBlockingWriter<'a>(&'a TcpStream);

impl Write for NonBlockingWriter<'_> {
    fn write(&mut self, buf: &[u8]) -> io::Result<usize> {
        match self.0.try_write(buf) {
            Ok(0) => Err(io::ErrorKind::WriteZero.into()),
            outcome => outcome,
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A peer that sends invalid data or a rejected certificate gets `PermissionDenied`. A peer that only disconnects has
/// ended the connection.
fn handshake_error(error: io::Error) -> io::Error {
    match error.kind() {
        io::ErrorKind::InvalidData => {
            io::Error::new(io::ErrorKind::PermissionDenied, format!("TLS: {}", explained(error)))
        }
        _ => error,
    }
}

/// Says what it means if the server's answer is not TLS at all.
fn refusal(error: io::Error) -> io::Error {
    let is_plain =
        |error: &Error| matches!(error, Error::InvalidMessage(rustls::InvalidMessage::InvalidContentType));
    match error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()).is_some_and(is_plain) {
        true => io::Error::new(error.kind(), "there is no TLS at this port"),
        false => explained(error),
    }
}

/// rustls shows the reason of a [`Refusal`](super::chain::Refusal) by `Debug`, inside two wrappers.
fn explained(error: io::Error) -> io::Error {
    match error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) {
        Some(Error::InvalidCertificate(CertificateError::Other(reason))) => {
            io::Error::new(error.kind(), format!("invalid peer certificate: {reason}"))
        }
        _ => error,
    }
}

fn handshake_timed_out() -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, "the TLS handshake took too long")
}
