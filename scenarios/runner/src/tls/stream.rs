//! A connection of a simulated server, in clear or with TLS.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};

use send_wrapper::SendWrapper;
use squall_clock::Nanos;
use squall_driver::work::{self, Work};
use squall_net::{CertifiedNames, DetachedStream, RawWriter, Stream};
use squall_sim::SimStream;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::Replies;
use super::session::{RECORD_BYTES, SimulatedSession};

pub(crate) struct ServerStream {
    socket: SimStream,
    tls: Option<Box<Encryption>>,
}

struct Encryption {
    session: SimulatedSession,
    /// Plain text that the server has not read.
    input: Vec<u8>,
    has_input_ended: bool,
    /// Records that the socket has not taken, and the length of all records so far.
    output: Vec<u8>,
    encrypted: usize,
    replies: Replies,
}

impl ServerStream {
    pub(super) fn new(mut socket: SimStream, tls: Option<(SimulatedSession, Replies)>) -> ServerStream {
        let (input, output) = (Vec::new(), Vec::new());
        let tls = tls.map(|(session, replies)| {
            socket.set_encrypted();
            Box::new(Encryption { session, input, has_input_ended: false, output, encrypted: 0, replies })
        });
        ServerStream { socket, tls }
    }
}

impl Encryption {
    fn flush(&mut self, socket: &mut SimStream, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.encrypted += self.session.take_records(&mut self.output);
        while !self.output.is_empty() {
            let written = ready!(Pin::new(&mut *socket).poll_write(context, &self.output))?;
            self.output.drain(..written);
        }
        Poll::Ready(Ok(()))
    }

    fn fill(&mut self, socket: &mut SimStream, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        // The handshake goes on within reads, and a broken socket fails those too.
        let _ = self.flush(socket, context);
        while self.input.is_empty() && !self.has_input_ended {
            let mut space = [0; RECORD_BYTES];
            let mut arrived = ReadBuf::new(&mut space);
            ready!(Pin::new(&mut *socket).poll_read(context, &mut arrived))?;
            let is_closed = self.session.decrypt(arrived.filled(), &mut self.input);
            let _ = self.flush(socket, context);
            self.has_input_ended = is_closed? || arrived.filled().is_empty();
        }
        Poll::Ready(Ok(()))
    }
}

/// Counts the work of a system call that has moved `bytes`.
fn count_transfer(call: Work, bytes: usize) {
    work::count(call, 1);
    work::count(Work::TransferredByte, bytes);
}

/// Counts a write, and passes its length on.
fn count_write(bytes: usize) -> usize {
    count_transfer(Work::SocketWrite, bytes);
    bytes
}

impl AsyncRead for ServerStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let ServerStream { socket, tls } = self.get_mut();
        let Some(tls) = tls else {
            let before = buffer.filled().len();
            ready!(Pin::new(socket).poll_read(context, buffer))?;
            count_transfer(Work::SocketRead, buffer.filled().len() - before);
            return Poll::Ready(Ok(()));
        };
        ready!(tls.fill(socket, context))?;
        let len = tls.input.len().min(buffer.remaining());
        count_transfer(Work::SocketRead, len);
        socket.tell_tap(|tap, now| tap.read(now, &tls.input[..len]));
        buffer.put_slice(tls.input.drain(..len).as_slice());
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for ServerStream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        let ServerStream { socket, tls } = self.get_mut();
        let Some(tls) = tls else { return Pin::new(socket).poll_write(context, data).map_ok(count_write) };
        // A server may speak first, to turn a client away. No read drives the handshake then, so the write has to. The
        // second test is needed because `fill` also waits after it has completed the handshake.
        if tls.session.is_handshaking()?
            && tls.fill(socket, context)?.is_pending()
            && tls.session.is_handshaking()?
        {
            return Poll::Pending;
        }
        ready!(tls.flush(socket, context))?;
        let len = data.len().min(RECORD_BYTES);
        tls.session.encrypt(&data[..len])?;
        socket.tell_tap(|tap, now| tap.wrote(now, &data[..len]));
        let _ = tls.flush(socket, context)?;
        tls.replies.borrow_mut().extend((len > 0).then(|| (tls.encrypted, data[..len].to_vec())));
        Poll::Ready(Ok(count_write(len)))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match slices.iter().find(|slice| self.tls.is_some() && !slice.is_empty()) {
            Some(first) => self.poll_write(context, first),
            None => Pin::new(&mut self.socket).poll_write_vectored(context, slices).map_ok(count_write),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let ServerStream { socket, tls } = self.get_mut();
        tls.as_mut().map_or(Poll::Ready(Ok(())), |tls| tls.flush(socket, context))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.tls.iter_mut().for_each(|tls| tls.session.close());
        ready!(self.as_mut().poll_flush(context))?;
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}

impl Stream for ServerStream {
    fn peer(&self) -> String {
        self.socket.peer()
    }

    fn local(&self) -> String {
        self.socket.local()
    }

    /// Only the connections of guests are really encrypted, so the links between simulated servers all have a writer.
    fn raw_writer(&self) -> Option<Box<dyn RawWriter>> {
        self.socket.raw_writer().filter(|_| self.tls.is_none())
    }

    fn detach(self) -> io::Result<DetachedStream> {
        Ok(DetachedStream::new(SendWrapper::new(self)))
    }

    fn certified_names(&self) -> Option<CertifiedNames> {
        self.tls.as_ref()?.session.certified_names()
    }

    fn set_keepalive(&self, idle: Option<Nanos>) -> io::Result<()> {
        self.socket.set_keepalive(idle)
    }
}

impl Drop for ServerStream {
    /// After a crash the socket is closed already, so the client sees a truncated stream.
    fn drop(&mut self) {
        if let Some(tls) = &mut self.tls {
            tls.session.close();
            let _ = tls.flush(&mut self.socket, &mut Context::from_waker(Waker::noop()));
        }
    }
}
