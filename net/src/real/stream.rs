//! A connected socket as one [`Stream`] type: TCP, TLS or Unix.

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use squall_clock::Nanos;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpStream, UnixStream};

use super::platform::poll_send;
use super::tls::TlsSocket;
use crate::{CertifiedNames, DetachedStream, RawWriter, Stream};

/// A peer counts as dead after this many unanswered probes.
const KEEPALIVE_PROBES: u32 = 3;

/// A connected socket. Nagle's algorithm is off, because requests and replies are small and each is awaited.
pub struct RealStream {
    socket: Socket,
    /// Whether the last write had to wait, or was short.
    is_full: bool,
}

enum Socket {
    Tcp(TcpStream),
    Tls(TlsSocket),
    Unix(UnixStream),
}

impl RealStream {
    fn new(socket: Socket) -> RealStream {
        RealStream { socket, is_full: false }
    }

    pub(super) fn tcp(stream: TcpStream) -> io::Result<RealStream> {
        stream.set_nodelay(true)?;
        Ok(RealStream::new(Socket::Tcp(stream)))
    }

    pub(super) fn tls(stream: TlsSocket) -> RealStream {
        RealStream::new(Socket::Tls(stream))
    }

    pub(super) fn unix(stream: UnixStream) -> RealStream {
        RealStream::new(Socket::Unix(stream))
    }

    /// Registers the socket with the runtime of the current thread instead of the old one, which would have to wake
    /// this thread for every event.
    pub(super) fn register_again(self) -> io::Result<RealStream> {
        Ok(RealStream::new(match self.socket {
            Socket::Tcp(stream) => Socket::Tcp(TcpStream::from_std(stream.into_std()?)?),
            Socket::Unix(stream) => Socket::Unix(UnixStream::from_std(stream.into_std()?)?),
            Socket::Tls(mut stream) => {
                stream.register_again()?;
                Socket::Tls(stream)
            }
        }))
    }
}

impl Socket {
    /// Calls `look` with the TCP connection, plain or under TLS. Returns a Unix connection as the error.
    fn with_tcp<R>(&self, look: impl FnOnce(&TcpStream) -> R) -> Result<R, &UnixStream> {
        match self {
            Socket::Tcp(stream) => Ok(look(stream)),
            Socket::Tls(stream) => Ok(stream.with_tcp(look)),
            Socket::Unix(stream) => Err(stream),
        }
    }
}

impl Stream for RealStream {
    fn peer(&self) -> String {
        match &self.socket {
            Socket::Tcp(stream) => tcp_name(stream.peer_addr().ok()),
            Socket::Tls(stream) => tcp_name(stream.peer()),
            Socket::Unix(stream) => unix_name(stream),
        }
    }

    fn local(&self) -> String {
        match self.socket.with_tcp(TcpStream::local_addr) {
            Ok(address) => tcp_name(address.ok()),
            Err(stream) => unix_name(stream),
        }
    }

    fn raw_writer(&self) -> Option<Box<dyn RawWriter>> {
        match &self.socket {
            Socket::Tcp(stream) => Some(Box::new(SocketWriter(SockRef::from(stream).try_clone().ok()?))),
            Socket::Tls(stream) => stream.raw_writer(),
            Socket::Unix(_) => None,
        }
    }

    fn detach(self) -> io::Result<DetachedStream> {
        Ok(DetachedStream::new(self))
    }

    fn certified_names(&self) -> Option<CertifiedNames> {
        match &self.socket {
            Socket::Tls(stream) => stream.certified_names(),
            Socket::Tcp(_) | Socket::Unix(_) => None,
        }
    }

    fn set_keepalive(&self, idle: Option<Nanos>) -> io::Result<()> {
        self.socket.with_tcp(|stream| set_tcp_keepalive(stream, idle)).unwrap_or(Ok(()))
    }
}

fn set_tcp_keepalive(stream: &TcpStream, idle: Option<Nanos>) -> io::Result<()> {
    let socket = SockRef::from(stream);
    let Some(idle) = idle else { return socket.set_keepalive(false) };
    let seconds = idle.as_secs().max(1);
    let keepalive = TcpKeepalive::new()
        .with_time(Duration::from_secs(seconds))
        .with_interval(Duration::from_secs((seconds / 3).max(1)))
        .with_retries(KEEPALIVE_PROBES);
    socket.set_tcp_keepalive(&keepalive)
}

/// A second handle to the socket; it does not block either.
struct SocketWriter(socket2::Socket);

impl RawWriter for SocketWriter {
    fn try_write(&self, message: &[u8]) {
        if self.0.send(message).is_ok_and(|sent| sent < message.len()) {
            let _ = self.0.shutdown(std::net::Shutdown::Both);
        }
    }
}

impl AsyncRead for RealStream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match &mut self.get_mut().socket {
            Socket::Tcp(stream) => Pin::new(stream).poll_read(cx, buf),
            Socket::Tls(stream) => Pin::new(stream).poll_read(cx, buf),
            Socket::Unix(stream) => Pin::new(stream).poll_read(cx, buf),
        }
    }
}

impl AsyncWrite for RealStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let RealStream { socket, is_full } = self.get_mut();
        let written = match socket {
            Socket::Tcp(stream) if *is_full => Pin::new(stream).poll_write(cx, buf),
            Socket::Tcp(stream) => poll_send(stream, cx, buf),
            Socket::Tls(stream) => Pin::new(stream).poll_write(cx, buf),
            Socket::Unix(stream) => Pin::new(stream).poll_write(cx, buf),
        };
        *is_full = !matches!(written, Poll::Ready(Ok(count)) if count == buf.len());
        written
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match &mut self.get_mut().socket {
            Socket::Tcp(stream) => Pin::new(stream).poll_write_vectored(cx, bufs),
            Socket::Tls(stream) => Pin::new(stream).poll_write_vectored(cx, bufs),
            Socket::Unix(stream) => Pin::new(stream).poll_write_vectored(cx, bufs),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    /// Only TLS buffers data in this process.
    #[inline]
    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.get_mut().socket {
            Socket::Tls(stream) => Pin::new(stream).poll_flush(cx),
            Socket::Tcp(_) | Socket::Unix(_) => Poll::Ready(Ok(())),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.get_mut().socket {
            Socket::Tcp(stream) => Pin::new(stream).poll_shutdown(cx),
            Socket::Tls(stream) => Pin::new(stream).poll_shutdown(cx),
            Socket::Unix(stream) => Pin::new(stream).poll_shutdown(cx),
        }
    }
}

fn tcp_name(address: Option<SocketAddr>) -> String {
    address.map_or_else(|| "?:0".to_owned(), |address| address.to_string())
}

/// The peer of a Unix socket has no name, so the absolute path of the server's socket stands for it.
fn unix_name(stream: &UnixStream) -> String {
    let named = [stream.local_addr(), stream.peer_addr()].into_iter().flatten();
    let path = named.filter_map(|address| std::path::absolute(address.as_pathname()?).ok()).next();
    format!("{}:0", path.unwrap_or_else(|| "/".into()).display())
}
