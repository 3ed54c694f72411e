//! Asks a running server, over any of its sockets.

use std::io;
use std::time::Duration;

use async_trait::async_trait;
use bytes::BytesMut;
use squall_backup::cluster;
use squall_net::real::RealHost;
use squall_net::{Address, Host};
use squall_resp::{Value, decode, encode_command};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::UnixStream;

use crate::login;
use crate::server_address::{self, Route, ServerAddress};

const TIMEOUT: Duration = Duration::from_secs(3);
/// For backups, whose servers have much to do.
const LONG_TIMEOUT: Duration = Duration::from_secs(60);

trait Socket: AsyncRead + AsyncWrite + Unpin {}

impl<S: AsyncRead + AsyncWrite + Unpin> Socket for S {}

/// A connection to a server.
pub struct Client {
    socket: Box<dyn Socket>,
    received: BytesMut,
}

impl Client {
    /// An error of another kind than `ConnectionRefused`, `NotFound` and `TimedOut` can be an answer of the server.
    pub async fn connect(host: &RealHost, server: &ServerAddress) -> io::Result<Client> {
        let connecting = async {
            let socket: Box<dyn Socket> = match &server.route {
                Route::Tcp(address) => Box::new(host.connect(address, None).await?),
                Route::Tls(address, settings) => {
                    host.configure_tls(settings.as_ref().clone()).await?;
                    Box::new(host.connect_tls(address, None).await?)
                }
                Route::Unix(path) => Box::new(UnixStream::connect(path).await?),
            };
            Ok(socket)
        };
        let socket = in_time(TIMEOUT, connecting).await?;
        Ok(Client { socket, received: BytesMut::new() })
    }

    /// Connects, and logs in.
    pub async fn open(host: &RealHost, server: &ServerAddress) -> io::Result<Client> {
        let mut client = Client::connect(host, server).await?;
        login::log_in(&mut client, &server.logins).await?;
        Ok(client)
    }

    pub async fn ask(&mut self, words: &[&str]) -> io::Result<Value> {
        let mut request = BytesMut::new();
        encode_command(&mut request, words.iter().map(|word| word.as_bytes()));
        in_time(TIMEOUT, async {
            // A server that refuses the connection says why before it reads anything.
            let written = self.socket.write_all(&request).await;
            loop {
                if let Some((value, length)) = decode(&self.received).map_err(invalid)? {
                    let _ = self.received.split_to(length);
                    return Ok(value);
                }
                if self.socket.read_buf(&mut self.received).await? == 0 {
                    written?;
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
            }
        })
        .await
    }
}

/// The nodes of a cluster, which are reached like the one that is named.
pub struct Nodes {
    host: RealHost,
    named: ServerAddress,
}

impl Nodes {
    pub fn named(host: &RealHost, words: &[String]) -> Result<Box<dyn cluster::Dialer>, String> {
        Ok(Box::new(Nodes { host: host.clone(), named: server_address::read(words)? }))
    }
}

#[async_trait(?Send)]
impl cluster::Dialer for Nodes {
    async fn dial(&self, to: Option<&Address>) -> io::Result<Box<dyn cluster::Socket>> {
        let server = to.map_or_else(|| self.named.clone(), |to| self.named.beside(to.clone()));
        Ok(Box::new(Client::open(&self.host, &server).await?))
    }
}

#[async_trait(?Send)]
impl cluster::Socket for Client {
    async fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        for part in bytes.chunks(1 << 20) {
            in_time(LONG_TIMEOUT, self.socket.write_all(part)).await?;
        }
        in_time(LONG_TIMEOUT, self.socket.flush()).await
    }

    async fn read(&mut self, to: &mut BytesMut) -> io::Result<()> {
        to.reserve(16 << 10);
        match in_time(LONG_TIMEOUT, self.socket.read_buf(to)).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }
}

async fn in_time<T>(limit: Duration, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let late = || io::Error::new(io::ErrorKind::TimedOut, format!("no reply within {} s", limit.as_secs()));
    tokio::time::timeout(limit, work).await.unwrap_or_else(|_| Err(late()))
}

fn invalid(error: squall_resp::DecodeError) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the reply is not one of a Redis server: {error}"))
}
