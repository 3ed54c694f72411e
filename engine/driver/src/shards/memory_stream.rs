//! A connection between two threads, without a socket. One write carries all that a turn has for the other end.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use squall_clock::Nanos;
use squall_net::Stream;
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf};
use tokio::sync::mpsc::UnboundedSender;

use super::mailbox::Mail;

/// A write waits while the reader lacks so much.
const WINDOW_BYTES: usize = 64 << 10;

pub(crate) struct MemoryStream {
    pipe: DuplexStream,
    /// That of the thread which has this end.
    mailbox: UnboundedSender<Mail>,
    /// The waker of the reading task, and its [`Relay`].
    wakers: Option<(Waker, Waker)>,
}

/// Wakes a task through the mailbox of its thread. Waking it directly is a system call for each link, and this is one for
/// all that have become readable since the thread last looked.
struct Relay {
    task: Waker,
    mailbox: UnboundedSender<Mail>,
}

impl Wake for Relay {
    fn wake(self: Arc<Self>) {
        let _ = self.mailbox.send(Mail::Wake(self.task.clone()));
    }
}

impl MemoryStream {
    pub fn between(one: &UnboundedSender<Mail>, other: &UnboundedSender<Mail>) -> [MemoryStream; 2] {
        let pipes = tokio::io::duplex(WINDOW_BYTES);
        [(pipes.0, one), (pipes.1, other)].map(|(pipe, mailbox)| MemoryStream {
            pipe,
            mailbox: mailbox.clone(),
            wakers: None,
        })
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
        let MemoryStream { pipe, mailbox, wakers } = &mut *self;
        // The relay is reused to save an allocation for each read, unless it would wake the wrong task.
        wakers.take_if(|(task, _)| !task.will_wake(cx.waker()));
        let (_, relay) = wakers.get_or_insert_with(|| {
            let relay = Relay { task: cx.waker().clone(), mailbox: mailbox.clone() };
            (cx.waker().clone(), Arc::new(relay).into())
        });
        Pin::new(pipe).poll_read(&mut Context::from_waker(relay), buffer)
    }
}

impl AsyncWrite for MemoryStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.pipe).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.pipe).poll_write_vectored(cx, slices)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.pipe).poll_shutdown(cx)
    }
}
