//! Backups of a whole cluster at one moment, made and restored over the network.
//!
//! `make` pauses the writes of all primaries until each has begun a snapshot. `restore` sends each key to its owner in a
//! running cluster, whatever shards that has. `view` reads CLUSTER NODES. `datasets` notices a shard that has lost its data.

mod datasets;
mod make;
mod restore;
mod view;

use std::io;

use async_trait::async_trait;
use bytes::BytesMut;
use squall_net::Address;
use squall_resp::{Value, decode, encode_command};

use crate::error::{About, BackupError, Result};
pub use make::back_up_cluster;
pub use restore::{RestoredCluster, plan_cluster_restore, restore_cluster};
pub(crate) use restore::{is_of_one_server, spread_over_cluster};

/// How the nodes of a cluster are reached.
#[async_trait(?Send)]
pub trait Dialer {
    /// Connects and logs in. Without an address: to the node that the operator has named.
    async fn dial(&self, to: Option<&Address>) -> io::Result<Box<dyn Socket>>;
}

/// A connection whose operations end with an error if the server is silent for too long.
#[async_trait(?Send)]
pub trait Socket {
    async fn write(&mut self, bytes: &[u8]) -> io::Result<()>;

    /// Appends at least one byte.
    async fn read(&mut self, to: &mut BytesMut) -> io::Result<()>;
}

pub(crate) struct Link {
    socket: Box<dyn Socket>,
    input: BytesMut,
    /// For messages.
    name: String,
}

impl Link {
    pub(crate) async fn open(dialer: &dyn Dialer, to: Option<&Address>) -> Result<Link> {
        let name = to.map_or("the named node".to_owned(), Address::to_string);
        Ok(Link { socket: dialer.dial(to).await.about(&name)?, input: BytesMut::new(), name })
    }

    pub(crate) fn failed(&self, why: &str) -> BackupError {
        BackupError::Failed(format!("{}: {why}", self.name))
    }

    async fn write(&mut self, bytes: &[u8]) -> Result<()> {
        self.socket.write(bytes).await.about(&self.name)
    }

    async fn read(&mut self) -> Result<()> {
        self.socket.read(&mut self.input).await.about(&self.name)
    }

    async fn send<W: AsRef<[u8]>>(&mut self, words: &[W]) -> Result<()> {
        let mut request = BytesMut::new();
        encode_command(&mut request, words.iter().map(W::as_ref));
        self.write(&request).await
    }

    async fn reply(&mut self) -> Result<Value> {
        loop {
            if let Some((value, length)) =
                decode(&self.input).map_err(|error| self.failed(&error.to_string()))?
            {
                let _ = self.input.split_to(length);
                return Ok(value);
            }
            self.read().await?;
        }
    }

    /// The text of the reply. An error reply is an error.
    pub(crate) async fn ask<W: AsRef<[u8]>>(&mut self, words: &[W]) -> Result<String> {
        self.send(words).await?;
        match self.reply().await? {
            Value::Error(error) => {
                Err(self.failed(&format!("{}: {error}", words[0].as_ref().escape_ascii())))
            }
            Value::Bulk(text) => Ok(String::from_utf8_lossy(&text).into_owned()),
            _ => Ok(String::new()),
        }
    }

    /// Stops new requests across shards at this node for a time, and returns whether it still has a part of one. A node of an
    /// earlier release answers with an error, and has none.
    async fn settle_parts(&mut self, time: squall_clock::Nanos) -> Result<bool> {
        self.send(&["REPLCONF", squall_node::SETTLE_OPTION, &time.as_millis().to_string()]).await?;
        Ok(matches!(self.reply().await?, Value::Integer(1..)))
    }

    pub(crate) async fn info(&mut self) -> Result<Info> {
        self.ask(&["INFO"]).await.map(Info)
    }
}

/// The reply to INFO.
pub(crate) struct Info(String);

impl Info {
    pub(crate) fn get(&self, name: &str) -> &str {
        self.0.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')).unwrap_or_default()
    }

    fn is_cluster(&self) -> bool {
        self.get("cluster_enabled") == "1"
    }

    fn whole_databases(&self) -> Vec<usize> {
        self.get("cluster_whole_databases").split(' ').filter_map(|number| number.parse().ok()).collect()
    }

    /// The keys in all databases.
    fn keys(&self) -> u64 {
        let of_database = |line: &str| {
            line.strip_prefix("db")?.split_once(":keys=")?.1.split(',').next()?.parse::<u64>().ok()
        };
        self.0.lines().filter_map(of_database).sum()
    }

    /// The databases that have keys.
    fn databases(&self) -> Vec<usize> {
        self.0
            .lines()
            .filter_map(|line| line.strip_prefix("db")?.split_once(":keys=")?.0.parse().ok())
            .collect()
    }
}
