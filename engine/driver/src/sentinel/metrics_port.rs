//! The connections to a sentinel's `metrics-port`. Their HTTP and their limits are those of a server.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;

use bytes::{BufMut, BytesMut};
use squall_clock::Mono;
use squall_net::Host;
use squall_node::metrics::{Readers, Response, Wants};
use squall_sentinel::Sentinel;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::driver::Driver;
use super::metrics;
use crate::notify::{Notify, select};

const READ_BYTES_MAX: usize = 4 * 1024;

#[derive(Default)]
pub(super) struct MetricsPort {
    readers: RefCell<Readers<u64>>,
    /// What ends the task of each connection.
    tasks: RefCell<BTreeMap<u64, Rc<Notify>>>,
    last_id: Cell<u64>,
}

impl MetricsPort {
    pub fn close_overdue_readers(&self, now: Mono) {
        let overdue = self.readers.borrow_mut().take_overdue(now);
        overdue.into_iter().for_each(|id| self.close(id));
    }

    fn close(&self, id: u64) {
        self.readers.borrow_mut().closed(id);
        if let Some(task) = self.tasks.borrow_mut().remove(&id) {
            task.close();
        }
    }
}

/// Starts the task of a new connection.
pub(super) fn accepted<H: Host>(driver: &Rc<Driver<H>>, stream: H::Stream) {
    let port = &driver.metrics_port;
    port.last_id.update(|id| id + 1);
    let (id, task) = (port.last_id.get(), Rc::new(Notify::default()));
    port.tasks.borrow_mut().insert(id, task.clone());
    let leaving = port.readers.borrow_mut().accepted(id, driver.host.now().mono);
    if let Some(leaving) = leaving {
        port.close(leaving);
    }
    let shared = driver.clone();
    driver.host.spawn(async move {
        select(task.closed_by_owner(), serve(&shared, id, stream)).await;
        shared.metrics_port.close(id);
    });
}

/// Answers requests until the reader leaves, or has had its last reply.
async fn serve<H: Host>(driver: &Driver<H>, id: u64, mut stream: H::Stream) -> io::Result<()> {
    let readers = &driver.metrics_port.readers;
    let mut input = BytesMut::new();
    loop {
        input.reserve(READ_BYTES_MAX);
        if stream.read_buf(&mut (&mut input).limit(READ_BYTES_MAX)).await? == 0 {
            return Ok(());
        }
        let now = driver.host.now();
        let Some(request) = readers.borrow_mut().data(id, &mut input, now.mono) else { continue };
        let reply = match request.wants {
            Wants::Metrics => {
                let (figures, expiry) = (driver.inspect(Sentinel::figures), driver.host.certificate_expiry());
                request.reply(Response::Metrics(&metrics::expose(&figures, &driver.config, expiry, now)))
            }
            // As for `--ready-check`, a sentinel is ready if it answers. Even one that cannot vote tells clients where the
            // primary is, and the loss of a quorum would make all sentinels unready at once.
            Wants::Readiness => request.reply(Response::Readiness(Ok(()))),
            Wants::Refused(refusal) => request.reply(Response::Refused(refusal)),
        };
        stream.write_all(&reply).await?;
        stream.flush().await?;
        if readers.borrow_mut().answered(id, driver.host.now().mono) {
            return Ok(());
        }
    }
}
