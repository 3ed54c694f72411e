//! A connection between two threads, without a socket. One write carries all that a turn has for the other end.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};

use squall_clock::Nanos;
use squall_net::Stream;
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf};

/// A write waits while the reader lacks so much.
const WINDOW_BYTES: usize = 64 << 10;

pub(crate) struct MemoryStream(DuplexStream);

impl MemoryStream {
    pub fn pair() -> (MemoryStream, MemoryStream) {
        let (one, other) = tokio::io::duplex(WINDOW_BYTES);
        (MemoryStream(one), MemoryStream(other))
    }
}

impl Stream for MemoryStream {
    fn peer(&self) -> String {
        String::new()
    }

    fn local(&self) -> String {
        String::new()
    }

    fn set_keepalive(&self, _idle: Option<Nanos>) -> io::Result<()> {
        Ok(())
    }
}

impl AsyncRead for MemoryStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl AsyncWrite for MemoryStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write_vectored(cx, slices)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}
