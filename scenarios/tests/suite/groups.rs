//! Stories in which an operator, a disk or a clock meets a group with the default settings.

use crate::told::plays;

stories! {
    founders_start_empty: "group-founders-start-empty",
    line_names_a_removed_member: "group-line-names-a-removed-member",
    moves_to_other_addresses: "group-moves-to-other-addresses",
    failover_to_a_newcomer: "group-failover-to-a-newcomer",
    removal_of_a_needed_member: "group-removal-of-a-needed-member",
    recovery_meets_a_live_majority: "group-recovery-meets-a-live-majority",
    member_with_a_wrong_password: "group-member-with-a-wrong-password",
    with_full_disks: "group-with-full-disks",
    hand_over_with_slow_syncs: "group-hand-over-with-slow-syncs",
    cold_reads_beside_a_writer: "group-cold-reads-beside-a-writer",
    subscriber_on_the_losing_side: "group-subscriber-on-the-losing-side",
    primary_is_suspended: "group-primary-is-suspended",
}
