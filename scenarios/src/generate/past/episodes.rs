//! The past of the servers: things that happen to every installation in time, and that should leave no harm behind.

use squall_scenario_format::file::{Condition, ConfigFile, Order};
use squall_sim::random::{below, chance};

use super::story::{Origin, Persistence, Promise, SENTINELS_REACT_MS, SYNC_MS, Story};
use crate::generate::swarm::pick;

/// Longer than `repl-timeout`, and than the minute after which servers give up waiting for a failover.
const LONG_ABSENCE_MS: u64 = 70_000;

/// The title of an episode, and the function that adds its orders.
type Episode = (&'static str, fn(&mut Story<'_>));

const CLEAN_RESTART: Episode = ("a clean restart of the primary", restart_primary_cleanly);
const RESTARTED_REPLICA: Episode = ("a clean restart of a replica", restart_replica_cleanly);
const NEW_REPLICA: Episode = ("a new replica", replace_replica);
const LONG_ABSENCE: Episode = ("a long absence of a replica", keep_replica_away);
const REPEATED_ORDER: Episode = ("a repeated REPLICAOF", repeat_replicaof);
const STRAY_START: Episode = ("a stray second start", start_stray_server);
const HANDOVER: Episode = ("a planned failover", hand_over);
const PROMOTION: Episode = ("a promotion by hand", promote_by_hand);
const FAILOVER: Episode = ("a failover by the sentinels", let_sentinels_fail_over);

pub(super) fn add(story: &mut Story<'_>) {
    let has_sentinels = story.installation.has_sentinels;
    match story.installation.origin {
        Origin::Squall => {}
        Origin::SnapshotOfRedis => story.titles.push("a snapshot of Redis"),
        Origin::PrimaryOfRedis => {
            story.titles.push("a move from Redis");
            story.orders.push(Order::MoveFromRedis { node: story.primary.to_owned() });
        }
    }
    story.wait(if has_sentinels { SENTINELS_REACT_MS } else { SYNC_MS });
    for _ in 0..1 + below(&mut story.rng, 3) {
        let mut episodes =
            vec![RESTARTED_REPLICA, NEW_REPLICA, LONG_ABSENCE, REPEATED_ORDER, REPEATED_ORDER, STRAY_START];
        episodes.extend(if has_sentinels { [FAILOVER; 3] } else { [HANDOVER; 3] });
        // Without files, the end of the primary's process is a trouble.
        if story.persistence_of_primary() != Persistence::Nothing {
            episodes.extend([CLEAN_RESTART; 3]);
            if !has_sentinels {
                // A failback meets what the first change of roles has recorded.
                episodes.extend(vec![PROMOTION; if story.has_changed_roles { 6 } else { 2 }]);
            }
        }
        let (title, add_orders) = *pick(&mut story.rng, &episodes);
        story.titles.push(title);
        add_orders(story);
        story.wait(SYNC_MS);
    }
}

fn restart_primary_cleanly(story: &mut Story<'_>) {
    restart_cleanly(story, story.primary);
}

fn restart_replica_cleanly(story: &mut Story<'_>) {
    let replica = draw_replica(story);
    restart_cleanly(story, replica);
}

fn restart_cleanly(story: &mut Story<'_>, node: &str) {
    story.stop(node);
    let downtime_ms = story.draw_quick_downtime_ms();
    story.wait(downtime_ms);
    story.start(node);
}

/// The new server knows its role only from its configuration.
fn replace_replica(story: &mut Story<'_>) {
    let replica = draw_replica(story);
    story.stop(replica);
    story.configure_role(replica);
    story.start_empty(replica);
}

fn keep_replica_away(story: &mut Story<'_>) {
    let replica = draw_replica(story);
    story.stop(replica);
    story.wait(LONG_ABSENCE_MS);
    story.start(replica);
}

/// A script that enforces the roles tells each replica what it already does.
fn repeat_replicaof(story: &mut Story<'_>) {
    for replica in story.replicas() {
        story.follow_primary(replica);
        story.wait(SYNC_MS);
        story.follow_primary(replica);
    }
}

fn start_stray_server(story: &mut Story<'_>) {
    let node = *pick(&mut story.rng, story.installation.names);
    story.start_second_server(node);
}

pub(super) fn hand_over(story: &mut Story<'_>) {
    let successor = format!("{{ip {}}}", story.standby);
    story.send_once(story.primary, &["FAILOVER", "TO", &successor, "6379", "TIMEOUT", "1000"]);
    story.wait(1_500);
    story.swap_roles();
    story.installation.names[2..].iter().for_each(|node| story.follow_primary(node));
    maybe_write_roles_down(story);
}

/// The primary ends in a way that its files survive. The operator replaces it, and lets it return with a `replicaof` that
/// names its successor. After an earlier change of roles, its file may have had that line all along.
fn promote_by_hand(story: &mut Story<'_>) {
    const DOWNTIME_MS: u64 = 2_000;
    let former = story.primary;
    let is_killed = story.persistence_of_primary() == Persistence::Log && chance(&mut story.rng, 0.7);
    if is_killed {
        story.kill(former, DOWNTIME_MS);
        story.promise_at_most(Promise::OldWrites);
    } else {
        story.stop(former);
    }
    story.swap_roles();
    story.promote(story.primary);
    story.installation.names[2..].iter().for_each(|node| story.follow_primary(node));
    story.configure_role(former);
    story.wait(DOWNTIME_MS);
    if !is_killed {
        story.start(former);
    }
    story.wait(SYNC_MS);
    maybe_write_roles_down(story);
}

fn let_sentinels_fail_over(story: &mut Story<'_>) {
    // They must have seen that the standby is back from an earlier episode.
    story.wait(SENTINELS_REACT_MS);
    story.stop(story.primary);
    story.swap_roles();
    story.orders.push(Order::Await { node: story.primary.to_owned(), until: Condition::Primary });
    story.wait(SYNC_MS);
    story.start(story.standby);
    // The former primary may take writes until the sentinels have corrected it.
    story.promise_at_most(Promise::OldWrites);
    story.wait(2 * SENTINELS_REACT_MS);
}

/// Some operators bring the configuration files up to date after a change of roles, and others forget it.
fn maybe_write_roles_down(story: &mut Story<'_>) {
    if !chance(&mut story.rng, 0.4) {
        return;
    }
    for node in story.installation.names {
        match story.installation.config_file {
            ConfigFile::Writable => story.send_once(node, &["CONFIG", "REWRITE"]),
            ConfigFile::ReadOnly => story.configure_role(node),
        }
    }
}

fn draw_replica(story: &mut Story<'_>) -> &'static str {
    let replicas = story.replicas();
    pick::<&str>(&mut story.rng, &replicas)
}
