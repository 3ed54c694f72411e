//! Failovers finish under faults that never heal, and rolling restarts lose nothing.

use crate::told::plays;

stories! {
    cluster_slow_votes: "cluster-slow-votes",
    cluster_primary_returns_empty: "cluster-primary-returns-empty",
    cluster_rolling_update_without_disks: "cluster-rolling-update-without-disks",
    group_slow_votes: "group-slow-votes",
    sentinel_slow_votes: "sentinel-slow-votes",
    sentinel_primary_returns_empty: "sentinel-primary-returns-empty",
    site_slow_link: "site-slow-link",
}
