//! Stories in which an operator or a fault meets the default settings for persistence.

use crate::told::plays;

stories! {
    default_group_is_killed: "default-group-is-killed",
    default_group_loses_power: "default-group-loses-power",
    group_member_from_an_older_copy: "group-member-from-an-older-copy",
    second_server_in_the_directory: "second-server-in-the-directory",
    log_is_switched_on_and_off: "log-is-switched-on-and-off",
    snapshot_is_copied_into_place: "snapshot-is-copied-into-place",
    cache_keeps_discarded_writes: "cache-keeps-discarded-writes",
    log_is_removed_under_its_server: "log-is-removed-under-its-server",
}
