//! `[[site]]` in a scenario file.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall_sim::Span;

/// Servers that take writes at the same time as those of other sites.
#[derive(Clone, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct SiteSpec {
    /// Its `site-id`. Clients, faults and orders accept it for all its nodes.
    pub name: String,
    /// Its primary, and then that one's replicas. They need no `[[node]]`.
    pub nodes: Vec<String>,
    /// Whether the nodes are a group, which elects its primary.
    #[serde(default)]
    pub group: bool,
    /// Makes it a cluster. So many of its first nodes share the slots, and the others are their replicas, in turn. Then all
    /// sites have to be clusters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shards: Option<u16>,
    /// How long data takes from here to another site. Default: as in `links`.
    pub latency: Option<Span>,
}
