//! The task of one connection, to a client, a server or another sentinel. It sends what the sentinel has put into the
//! connection's queue, and gives it what arrives.

use std::cell::RefCell;
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use squall_net::{Host, Stream};
use squall_sentinel::ConnectionId;
use tokio::io::AsyncWrite;
use tokio_util::io::poll_read_buf;

use super::driver::Driver;
use crate::notify::Notify;

const READ_BYTES_MAX: usize = 16 * 1024;
/// A subscriber that does not read is disconnected when this much waits for it.
const OUTPUT_BYTES_MAX: usize = 32 * 1024 * 1024;
/// A client that has not logged in and does not read is disconnected when more than this waits for it.
const STRANGERS_OUTPUT_BYTES_MAX: usize = 1024;

/// What the driver and the task of a connection share.
#[derive(Default)]
pub(super) struct Outgoing {
    pub notify: Notify,
    waiting: RefCell<BytesMut>,
}

impl Outgoing {
    pub fn send(&self, data: &Bytes) {
        // After an overflow, further output would keep the connection open, and reach the peer behind a gap.
        if self.notify.is_closed() {
            return;
        }
        let mut waiting = self.waiting.borrow_mut();
        if waiting.len() > OUTPUT_BYTES_MAX {
            waiting.clear();
            return self.notify.close();
        }
        waiting.extend_from_slice(data);
        self.notify.notify();
    }
}

/// Serves a connection until either side closes it.
pub(super) async fn serve<H: Host>(
    driver: Rc<Driver<H>>,
    id: ConnectionId,
    outgoing: Rc<Outgoing>,
    mut stream: H::Stream,
) {
    let mut input = BytesMut::new();
    let mut has_waited = false;
    let outcome = poll_fn(|cx| {
        outgoing.notify.register(cx);
        loop {
            outgoing.notify.take_notification();
            flush(&mut stream, &outgoing, cx)?;
            // The last reply before a close, such as an error, still has to reach the peer.
            if outgoing.notify.is_closed() {
                let is_sent = outgoing.waiting.borrow().is_empty();
                return if is_sent { Poll::Ready(Ok(())) } else { Poll::Pending };
            }
            let unread = outgoing.waiting.borrow().len();
            if unread > STRANGERS_OUTPUT_BYTES_MAX && driver.inspect(|sentinel| sentinel.is_stranger(id)) {
                return Poll::Ready(Ok(()));
            }
            if driver.inspect(|sentinel| sentinel.is_waiting(id)) {
                has_waited = true;
                return Poll::Pending;
            }
            if std::mem::take(&mut has_waited) {
                driver.turn(|sentinel, now| sentinel.data(id, &mut input, now));
                continue;
            }
            input.reserve(READ_BYTES_MAX);
            let mut room = (&mut input).limit(READ_BYTES_MAX);
            match poll_read_buf(Pin::new(&mut stream), cx, &mut room) {
                Poll::Ready(Ok(count)) if count > 0 => {
                    driver.turn(|sentinel, now| sentinel.data(id, &mut input, now))
                }
                Poll::Ready(end) => return Poll::Ready(end.map(drop)),
                Poll::Pending => return Poll::Pending,
            }
        }
    })
    .await;
    if let Err(error) = outcome {
        driver.report_refusal(&stream.peer(), &error);
    }
    driver.connection_ended(id);
}

/// Sends until nothing waits, or the socket is full.
fn flush<S: AsyncWrite + Unpin>(
    stream: &mut S,
    outgoing: &Outgoing,
    cx: &mut Context<'_>,
) -> std::io::Result<()> {
    let mut waiting = outgoing.waiting.borrow_mut();
    while !waiting.is_empty() {
        match Pin::new(&mut *stream).poll_write(cx, &waiting) {
            Poll::Ready(Ok(0)) => return Err(std::io::ErrorKind::WriteZero.into()),
            Poll::Ready(Ok(count)) => waiting.advance(count),
            Poll::Ready(Err(error)) => return Err(error),
            Poll::Pending => return Ok(()),
        }
    }
    // TLS may hold sent data back until the socket has room.
    match Pin::new(stream).poll_flush(cx) {
        Poll::Ready(outcome) => outcome,
        Poll::Pending => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_sent_after_output_was_dropped() {
        let outgoing = Outgoing::default();
        outgoing.send(&Bytes::from(vec![0; OUTPUT_BYTES_MAX + 1]));
        outgoing.send(&Bytes::from_static(b"too much"));
        outgoing.send(&Bytes::from_static(b"after the gap"));
        assert!(outgoing.notify.is_closed());
        assert!(outgoing.waiting.borrow().is_empty());
    }
}
