//! Reading from and writing to a connection's stream, on whichever thread serves it.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::{BufMut, BytesMut};
use squall_net::Stream;
use squall_node::Output;
use tokio_util::io::poll_read_buf;

/// How much is read ahead from a client that has to wait. Reading is how the end of a connection is noticed, so
/// only the node's limits apply while it says to read ahead.
pub(crate) const BUFFERED_INPUT_BYTES_MAX: usize = 64 * 1024;
/// The most that one turn writes.
const WRITE_BYTES_MAX: usize = 1024 * 1024;
/// Slices in one write.
const WRITE_SLICES_MAX: usize = 16;

/// Output that waits for a stream.
pub(crate) trait Unsent {
    /// Fills `slices` with the next bytes, and returns how many it has filled.
    fn slices<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize;

    fn advance(&mut self, count: usize);

    /// True if `slices` is known to have nothing.
    fn is_drained(&self) -> bool;
}

impl Unsent for Output {
    fn slices<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        Output::slices(self, slices)
    }

    fn advance(&mut self, count: usize) {
        Output::advance(self, count);
    }

    fn is_drained(&self) -> bool {
        !self.has_slices()
    }
}

/// Why [`send`] has stopped.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sent {
    /// The stream has passed on all output.
    All,
    /// The stream wakes the task when it has room.
    StreamIsFull,
    /// The other connections are next. The caller has to schedule another poll.
    TurnIsOver,
}

/// Whether the peer has sent all that it will. It may still read, and each further read says the same.
pub(crate) fn is_end_of_input(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::UnexpectedEof
}

/// Appends what has arrived to `buffer`, which has room. `None`: nothing has. The end of the stream is an error.
#[inline]
pub(crate) fn receive(
    stream: &mut impl Stream,
    cx: &mut Context<'_>,
    buffer: &mut BytesMut,
    bytes_max: usize,
) -> io::Result<Option<usize>> {
    match poll_read_buf(Pin::new(stream), cx, &mut buffer.limit(bytes_max)) {
        Poll::Ready(Ok(0)) => Err(io::Error::new(io::ErrorKind::UnexpectedEof, "closed by the peer")),
        Poll::Ready(Ok(count)) => Ok(Some(count)),
        Poll::Ready(Err(error)) => Err(error),
        Poll::Pending => Ok(None),
    }
}

#[inline]
pub(crate) fn send(
    stream: &mut impl Stream,
    cx: &mut Context<'_>,
    output: &mut impl Unsent,
) -> io::Result<Sent> {
    let mut sent = 0;
    loop {
        if sent >= WRITE_BYTES_MAX {
            return Ok(Sent::TurnIsOver);
        }
        if output.is_drained() {
            break;
        }
        let mut slices = [IoSlice::new(&[]); WRITE_SLICES_MAX];
        let filled = output.slices(&mut slices);
        if filled == 0 {
            break;
        }
        let Some(count) = write(stream, cx, &slices[..filled])? else { return Ok(Sent::StreamIsFull) };
        output.advance(count);
        sent += count;
    }
    // TLS may hold sent data back until the socket has room.
    Ok(if Pin::new(stream).poll_flush(cx)?.is_ready() { Sent::All } else { Sent::StreamIsFull })
}

/// Writes once. `None`: the stream is full.
#[inline]
pub(crate) fn write(
    stream: &mut impl Stream,
    cx: &mut Context<'_>,
    slices: &[IoSlice<'_>],
) -> io::Result<Option<usize>> {
    let written = match slices {
        [one] => Pin::new(stream).poll_write(cx, one),
        several => Pin::new(stream).poll_write_vectored(cx, several),
    };
    match written {
        Poll::Ready(Ok(0)) => Err(io::ErrorKind::WriteZero.into()),
        Poll::Ready(Ok(count)) => Ok(Some(count)),
        Poll::Ready(Err(error)) => Err(error),
        Poll::Pending => Ok(None),
    }
}

/// Why the TLS handshake has failed, if this error says that it has.
pub(crate) fn refusal(error: &io::Error) -> Option<String> {
    (error.kind() == io::ErrorKind::PermissionDenied).then(|| error.to_string())
}
