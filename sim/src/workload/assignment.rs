//! What a client has to know of its set-up, besides its workload.

use crate::sentinel_client::SentinelService;

/// The place of one client in a set-up. The default is the first client of one without a cluster or sentinels.
#[derive(Clone, Debug, Default)]
pub struct Assignment {
    /// No other client of the run has this number.
    pub number: u64,
    /// The first and the last slot of each shard over which the client spreads its keys. If there is none, the keys lie
    /// wherever their names fall.
    pub shards: Vec<[u16; 2]>,
    /// Whom the client asks for its servers, if its workload has `sentinel`.
    pub sentinels: Option<SentinelService>,
}
