//! The connections of a cluster's backup and restore, in a simulated world.

use std::io;

use async_trait::async_trait;
use bytes::BytesMut;
use squall_backup::cluster::{Dialer, Socket};
use squall_clock::Nanos;
use squall_net::{Address, Host};
use squall_sim::{SimHost, with_timeout};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const TIMEOUT: Nanos = Nanos::from_secs(3);

pub(super) struct SimDialer {
    pub(super) host: SimHost,
    /// The node that the operator has named.
    pub(super) named: Address,
    /// Requests to that node are late by this time.
    pub(super) delay: Nanos,
}

struct SimSocket {
    host: SimHost,
    stream: <SimHost as Host>::Stream,
    delay: Nanos,
}

#[async_trait(?Send)]
impl Dialer for SimDialer {
    async fn dial(&self, to: Option<&Address>) -> io::Result<Box<dyn Socket>> {
        let stream = in_time(&self.host, self.host.connect_unlimited(to.unwrap_or(&self.named))).await?;
        let delay = if to.is_none() { self.delay } else { Nanos::ZERO };
        Ok(Box::new(SimSocket { host: self.host.clone(), stream, delay }))
    }
}

#[async_trait(?Send)]
impl Socket for SimSocket {
    async fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.delay > Nanos::ZERO {
            self.host.sleep_until(self.host.now().mono + self.delay).await;
        }
        in_time(&self.host, self.stream.write_all(bytes)).await
    }

    async fn read(&mut self, to: &mut BytesMut) -> io::Result<()> {
        to.reserve(4 << 10);
        match in_time(&self.host, self.stream.read_buf(to)).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }
}

async fn in_time<R>(host: &SimHost, work: impl Future<Output = io::Result<R>>) -> io::Result<R> {
    with_timeout(host, TIMEOUT, work).await.unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into()))
}
