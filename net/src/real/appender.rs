//! The thread that appends to one file and syncs it. Each commit of a group passes here at every member, so the way
//! there and back is as short as it can be: one wake-up in each direction, and no lock that both threads want.
#![allow(clippy::disallowed_methods, reason = "this is where real files are reached")]

use std::fs::File;
use std::io::{self, Write};
use std::sync::{Arc, mpsc};
use std::thread::{Builder, JoinHandle};

use bytes::Bytes;
use tokio::sync::oneshot;

/// The result of an append, and within it that of the sync.
type Outcome = io::Result<io::Result<()>>;

/// A running thread. It ends when this is dropped.
pub(super) struct Appender {
    orders: mpsc::Sender<(Bytes, oneshot::Sender<Outcome>)>,
    /// Fields are dropped in their order, so the thread has been told to end before it is joined.
    _thread: Joined,
}

/// Waits for the thread when it is dropped. That takes long only if a host stops during an append, which must not
/// reach the file after another server has opened it.
struct Joined(Option<JoinHandle<()>>);

impl Drop for Joined {
    fn drop(&mut self) {
        // A thread that has panicked has reported it.
        let _ = self.0.take().map(JoinHandle::join);
    }
}

impl Appender {
    pub fn start(file: Arc<File>) -> io::Result<Appender> {
        let (orders, received) = mpsc::channel::<(Bytes, oneshot::Sender<Outcome>)>();
        let thread = Builder::new().name("append".to_owned()).spawn(move || {
            for (data, report) in received {
                // Nobody listens if the host has stopped.
                let _ = report.send(append_and_sync(&file, &data));
            }
        })?;
        Ok(Appender { orders, _thread: Joined(Some(thread)) })
    }

    pub async fn append_and_sync(&self, data: Bytes) -> Outcome {
        let (report, outcome) = oneshot::channel();
        // If the thread is gone, the order is dropped with its sender, which ends the wait.
        let _ = self.orders.send((data, report));
        outcome.await.map_err(|_| io::Error::other("the thread that appends has ended"))?
    }
}

pub(super) fn append_and_sync(mut file: &File, data: &[u8]) -> Outcome {
    file.write_all(data)?;
    Ok(file.sync_data())
}
