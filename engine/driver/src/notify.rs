//! How one task wakes another on the same thread. A notification sets a flag and wakes the receiver, which reads the
//! flag when it is polled. There is no queue and no allocation.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

#[derive(Default)]
pub(crate) struct Notify {
    is_notified: Cell<bool>,
    closed: Cell<bool>,
    waker: RefCell<Option<Waker>>,
}

/// The result of the future that was ready first.
pub(crate) enum Either<A, B> {
    Left(A),
    Right(B),
}

impl Notify {
    /// Wakes the receiver.
    pub fn notify(&self) {
        if !self.is_notified.replace(true) {
            self.wake();
        }
    }

    /// Wakes the receiver even if it was notified before. It has been polled since and could not respond.
    pub fn notify_again(&self) {
        self.is_notified.set(true);
        self.wake();
    }

    /// Asks the receiver to end.
    pub fn close(&self) {
        self.closed.set(true);
        self.notify();
    }

    pub fn is_closed(&self) -> bool {
        self.closed.get()
    }

    /// Whether there was a notification since the last call.
    pub fn take_notification(&self) -> bool {
        self.is_notified.take()
    }

    /// Makes the current task the receiver.
    #[inline]
    pub fn register(&self, cx: &Context<'_>) {
        let mut owner = self.waker.borrow_mut();
        match &*owner {
            Some(waker) if waker.will_wake(cx.waker()) => {}
            _ => *owner = Some(cx.waker().clone()),
        }
    }

    /// Completes with the next notification.
    pub async fn notified(&self) {
        poll_fn(|cx| {
            self.register(cx);
            if self.take_notification() { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }

    /// Completes when the receiver is asked to end.
    pub async fn closed_by_owner(&self) {
        while !self.is_closed() {
            self.notified().await;
        }
    }

    fn wake(&self) {
        if let Some(waker) = &*self.waker.borrow() {
            waker.wake_by_ref();
        }
    }
}

/// Polls both futures until one is ready. `left` is polled first, so that every run behaves the same.
pub(crate) async fn select<A, B>(
    left: impl Future<Output = A>,
    right: impl Future<Output = B>,
) -> Either<A, B> {
    let mut left = pin!(left);
    let mut right = pin!(right);
    poll_fn(|cx| {
        if let Poll::Ready(value) = left.as_mut().poll(cx) {
            return Poll::Ready(Either::Left(value));
        }
        right.as_mut().poll(cx).map(Either::Right)
    })
    .await
}
