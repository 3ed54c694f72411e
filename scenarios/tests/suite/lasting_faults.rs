//! Failovers finish under faults that never heal, and rolling restarts lose nothing.

use crate::told::plays;

stories! {
    cluster_slow_votes: "cluster-slow-votes",
    cluster_primary_returns_empty: "cluster-primary-returns-empty",
    cluster_rolling_update_without_disks: "cluster-rolling-update-without-disks",
    cluster_group_leaders_in_a_split_bus: "cluster-group-leaders-in-a-split-bus",
    group_slow_votes: "group-slow-votes",
    sentinel_slow_votes: "sentinel-slow-votes",
    sentinel_primary_returns_empty: "sentinel-primary-returns-empty",
    sentinel_former_primary_returns_empty: "sentinel-former-primary-returns-empty",
    sentinel_power_cut_with_a_new_disk: "sentinel-power-cut-with-a-new-disk",
    sentinel_empty_primary_waits_for_the_users: "sentinel-empty-primary-waits-for-the-users",
    sentinel_passes_over_a_copy_of_an_empty_primary: "sentinel-passes-over-a-copy-of-an-empty-primary",
    sentinels_and_their_primary_forget_a_failover: "sentinels-and-their-primary-forget-a-failover",
    primary_loads_for_longer_than_it_waits: "primary-loads-for-longer-than-it-waits",
    replica_dies_with_the_last_copy: "replica-dies-with-the-last-copy",
    failover_target_dies_before_it_answers: "failover-target-dies-before-it-answers",
    sentinels_return_to_a_healthy_primary: "sentinels-return-to-a-healthy-primary",
    sentinels_stop_cleanly: "sentinels-stop-cleanly",
    sentinels_are_replaced_like_pods: "sentinels-are-replaced-like-pods",
    sentinels_forget_that_they_replaced_an_empty_primary: "sentinels-forget-that-they-replaced-an-empty-primary",
    managed_power_cut_with_a_new_disk: "managed-power-cut-with-a-new-disk",
    managed_seeds_return_empty: "managed-seeds-return-empty",
    managed_most_primaries_return_empty: "managed-most-primaries-return-empty",
    managed_successor_returns_empty: "managed-successor-returns-empty",
    managed_last_copy_is_overdue: "managed-last-copy-is-overdue",
    managed_groups_return_empty: "managed-groups-return-empty",
    managed_full_cache_shrinks: "managed-full-cache-shrinks",
    site_slow_link: "site-slow-link",
}
