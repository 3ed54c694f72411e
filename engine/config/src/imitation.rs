//! `imitate`: the server gives up some of its advantages, so that the testbed can predict what Redis or Valkey would do. Some
//! parameters that otherwise have no effect then mean what they mean there.

use crate::kinds::{Kind, Text, Words};
use crate::{Config, Parameter};

/// Redis 8.10 buffers the stream of a full sync in blocks of this size, and fills the block that crosses its limit.
const REDIS_STREAM_BLOCK_BYTES: u64 = 1 << 20;

/// A release that can be imitated. Each one is compared with the real server.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Imitated {
    Redis8_10,
    Valkey9_1,
}

/// Why a value is freed. Redis has a parameter for each cause, which moves that work to another thread.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Freeing {
    Del,
    Overwrite,
    Expiry,
    Eviction,
    FullSync,
}

impl Imitated {
    /// The release's name, as `imitate` takes it.
    pub fn name(self) -> &'static str {
        match self {
            Imitated::Redis8_10 => "redis-8.10",
            Imitated::Valkey9_1 => "valkey-9.1",
        }
    }

    /// The parameter that gives a full sync a separate channel.
    fn channel_parameter(self) -> &'static str {
        match self {
            Imitated::Redis8_10 => "repl-rdb-channel",
            Imitated::Valkey9_1 => "dual-channel-replication-enabled",
        }
    }

    /// Whether a parameter that has no effect otherwise has one in this imitation.
    pub fn obeys(self, parameter: &Parameter) -> bool {
        match parameter.name {
            "lazyfree-lazy-user-del" | "replica-lazy-flush" | "rdb-del-sync-files" => true,
            "replica-full-sync-buffer-limit" => self == Imitated::Redis8_10,
            name => name == self.channel_parameter(),
        }
    }
}

impl Config {
    /// Whether this server imitates one that sends the stream of a full sync beside the dataset.
    pub fn imitates_sync_channel(&self) -> bool {
        self.imitated.is_some_and(|imitated| self.is_on(imitated.channel_parameter()))
    }

    /// How many bytes of the stream the imitated replica would buffer during a full sync. Zero without a separate channel.
    pub fn imitated_stream_buffer_bytes(&self) -> u64 {
        if !self.imitates_sync_channel() {
            return 0;
        }
        let is_redis = self.imitated == Some(Imitated::Redis8_10);
        let own_limit = self.stored.get("replica-full-sync-buffer-limit").and_then(|text| text.parse().ok());
        let own_limit = own_limit.filter(|bytes| is_redis && *bytes > 0);
        // Unlike a primary's limit, this one is not raised to the size of the backlog.
        match own_limit.unwrap_or(self.replica_output_limit().hard_bytes_max) {
            0 => u64::MAX,
            limit if is_redis => limit.checked_next_multiple_of(REDIS_STREAM_BLOCK_BYTES).unwrap_or(u64::MAX),
            limit => limit,
        }
    }

    /// Whether this server imitates a replica that keeps the dataset of its last full sync in its snapshot file, even
    /// without save points.
    pub fn imitates_sync_file(&self) -> bool {
        self.imitated.is_some()
            && self.repl_diskless_load == crate::DisklessLoad::Disabled
            && !self.is_on("rdb-del-sync-files")
    }

    /// Whether this server imitates one that serves nobody while it frees a value.
    pub fn imitates_blocking_free(&self, cause: Freeing) -> bool {
        self.imitated.is_some()
            && !match cause {
                Freeing::Del => self.is_on("lazyfree-lazy-user-del"),
                Freeing::Overwrite => self.lazyfree_lazy_server_del,
                Freeing::Expiry => self.lazyfree_lazy_expire,
                Freeing::Eviction => self.lazyfree_lazy_eviction,
                Freeing::FullSync => self.is_on("replica-lazy-flush"),
            }
    }

    /// The value of a parameter of `stored.rs` whose default is `no`.
    fn is_on(&self, name: &str) -> bool {
        self.stored.get(name).is_some_and(|value| value == "yes")
    }
}

/// The name of an [`Imitated`] release, or an empty text.
pub(crate) struct ImitatedName;

impl Kind<Option<Imitated>> for ImitatedName {
    fn parse(&self, words: Words<'_>) -> Result<Option<Imitated>, String> {
        let name = Text.parse(words)?.to_ascii_lowercase();
        let release = [Imitated::Redis8_10, Imitated::Valkey9_1].into_iter().find(|it| it.name() == name);
        if release.is_none() && !name.is_empty() {
            return Err("argument must be redis-8.10 or valkey-9.1".to_owned());
        }
        Ok(release)
    }

    fn show(&self, release: &Option<Imitated>) -> String {
        release.map_or("", Imitated::name).to_owned()
    }
}
