//! What strikes the servers after their past: crashes, restarts of everything, lost files, and steps of an operator that
//! a crash cuts short. Each trouble says what Squall promises in spite of it.

use squall_scenario_format::file::{Condition, Order, ServerFiles};
use squall_sim::random::{below, chance};

use super::episodes::hand_over;
use super::story::{Origin, Persistence, Promise, SENTINELS, SENTINELS_REACT_MS, SYNC_MS, Story};
use crate::generate::swarm::pick;

/// `oldest-lost-write` gives no age to the writes of ten seconds after a disturbance. With this much quiet before the
/// trouble, the promise also covers writes that were made after the last episode.
const QUIET_MS: u64 = 15_000;
/// In a restart of everything, the machines come back within one of these times. Only the long one lets sentinels replace a
/// primary for being late, or a primary stop waiting for a replica.
const SHORT_SPREAD_MS: u64 = 2_000;
const LONG_SPREAD_MS: u64 = 12_000;

/// The title of a trouble, and the function that adds its orders.
type Trouble = (&'static str, fn(&mut Story<'_>));

const CRASH: Trouble = ("a crash of the primary", crash_primary);
const CRASHED_REPLICA: Trouble = ("a crash of a replica", crash_standby);
const LOST_FILES: Trouble = ("the loss of single files", lose_files);
const LOST_DIRECTORY: Trouble = ("the loss of the primary's directory", lose_directory_of_primary);
const LOST_DIRECTORY_OF_REPLICA: Trouble = ("the loss of a replica's directory", lose_directory_of_standby);
const RESTART_OF_ALL: Trouble = ("a restart of everything", restart_everything);
const EARLY_PROMOTION: Trouble = ("a crash just after a sync and a promotion", promote_new_replica);
const RESTORE: Trouble = ("a crash just after a restore", restore_primary);

pub(super) fn add(story: &mut Story<'_>) {
    // The past alone has to be harmless, which only a story without any trouble can demand in full.
    if chance(&mut story.rng, 0.15) {
        return;
    }
    story.wait(QUIET_MS);
    // One restart of a primary loses nothing that a running replica has.
    story.promise_at_most(Promise::ReplicatedWrites);
    story.may_end_in_refusal = true;
    let mut troubles = vec![
        CRASH,
        CRASH,
        LOST_FILES,
        LOST_FILES,
        LOST_DIRECTORY,
        RESTART_OF_ALL,
        RESTART_OF_ALL,
        RESTART_OF_ALL,
    ];
    if !story.installation.has_sentinels {
        troubles.push(EARLY_PROMOTION);
        if story.persistence_of_primary() != Persistence::Nothing {
            troubles.extend([RESTORE; 2]);
        }
    }
    add_one_of(story, &troubles);
    // Redis cannot play a restore, so it could not judge what follows one.
    if story.may_end_in_refusal && chance(&mut story.rng, 0.3) {
        let pause_ms = *pick(&mut story.rng, &[1, SYNC_MS, QUIET_MS]);
        story.wait(pause_ms);
        // The roles are open by now, and the first trouble may have taken the copy that would survive the second.
        story.promise_at_most(Promise::NoWrite);
        add_one_of(story, &[CRASH, CRASHED_REPLICA, LOST_FILES, RESTART_OF_ALL]);
    }
    // Until they have noticed the trouble, the nodes only seem to agree.
    story.wait(if story.installation.has_sentinels { SENTINELS_REACT_MS } else { SYNC_MS });
}

/// The primary's machine is gone, and the sentinels have to make do with what is left. Returns its name.
pub(super) fn lose_primary_for_good(story: &mut Story<'_>) -> &'static str {
    story.wait(QUIET_MS);
    story.promise_at_most(Promise::NoWrite);
    story.may_end_in_refusal = true;
    if chance(&mut story.rng, 0.4) {
        add_one_of(story, &[RESTART_OF_ALL, CRASHED_REPLICA]);
        story.wait(SENTINELS_REACT_MS);
    }
    story.titles.push("the loss of the primary for good");
    story.stop(story.primary);
    if chance(&mut story.rng, 0.6) {
        add_one_of(story, &[CRASHED_REPLICA, LOST_DIRECTORY_OF_REPLICA]);
    }
    story.wait(SENTINELS_REACT_MS);
    story.primary
}

fn add_one_of(story: &mut Story<'_>, troubles: &[Trouble]) {
    let (title, add_orders) = *pick(&mut story.rng, troubles);
    story.titles.push(title);
    add_orders(story);
}

/// The primary is back before anybody has missed it. Without a log it lacks writes that its replicas have, and has to
/// fetch them before it leads.
fn crash_primary(story: &mut Story<'_>) {
    crash_briefly(story, story.primary, None);
}

fn crash_standby(story: &mut Story<'_>) {
    crash_briefly(story, story.standby, None);
}

fn crash_briefly(story: &mut Story<'_>, node: &str, lost: Option<ServerFiles>) {
    let downtime_ms = story.draw_quick_downtime_ms();
    story.kill(node, downtime_ms);
    lost.into_iter().for_each(|files| story.remove(node, files));
    story.await_quick_restart();
}

fn lose_files(story: &mut Story<'_>) {
    use ServerFiles::{Config, Data, Decisions, Log, Snapshot};
    let node = *pick(&mut story.rng, story.installation.names);
    let files = *pick(&mut story.rng, &[Data, Data, Log, Snapshot, Decisions, Decisions, Config]);
    let may_forget_role = matches!(files, Decisions | Config) && story.has_changed_roles;
    // A primary that has forgotten its replicas waits for none of them. If its snapshot is old, they keep the later writes
    // only in a copy.
    let starts_from_snapshot = match story.persistence_of_primary() {
        // A server that never saves loads the snapshot of Redis again at each start.
        Persistence::Nothing => story.installation.origin == Origin::SnapshotOfRedis,
        Persistence::Snapshots => true,
        Persistence::Log => false,
    };
    let may_go_back = node == story.primary && files == Decisions && starts_from_snapshot;
    if may_forget_role || may_go_back {
        story.promise_at_most(Promise::NoWrite);
    }
    crash_briefly(story, node, Some(files));
}

fn lose_directory_of_primary(story: &mut Story<'_>) {
    if story.has_changed_roles {
        story.promise_at_most(Promise::NoWrite);
    }
    story.stop(story.primary);
    story.start_empty(story.primary);
    story.await_quick_restart();
}

fn lose_directory_of_standby(story: &mut Story<'_>) {
    story.stop(story.standby);
    story.start_empty(story.standby);
}

/// All processes end, and start again in any order. Containers may get their configuration files afresh.
fn restart_everything(story: &mut Story<'_>) {
    let installation = story.installation;
    let is_clean = chance(&mut story.rng, 0.5);
    let mut machines = installation.names.to_vec();
    if installation.has_sentinels && chance(&mut story.rng, 0.7) {
        machines.extend(SENTINELS);
    }
    let regenerated: Vec<&str> = match below(&mut story.rng, 4) {
        0 => machines.clone(),
        1 => machines[installation.names.len()..].to_vec(),
        _ => Vec::new(),
    };
    let keeps_writes = |node| match installation.persistence_of(node) {
        Persistence::Nothing => false,
        Persistence::Snapshots => is_clean,
        Persistence::Log => true,
    };
    let spread_ms = if chance(&mut story.rng, 0.25) { LONG_SPREAD_MS } else { SHORT_SPREAD_MS };
    // The primary catches up only from a replica that is back within `catch-up-timeout`.
    let has_copy = keeps_writes(story.primary) || spread_ms == SHORT_SPREAD_MS && keeps_writes(story.standby);
    story.promise_at_most(Promise::OldWrites);
    if !has_copy || !regenerated.is_empty() && (story.has_changed_roles || !keeps_writes(story.primary)) {
        story.promise_at_most(Promise::NoWrite);
    }
    // A primary that has been replaced meanwhile takes writes until the sentinels have corrected it.
    if spread_ms == LONG_SPREAD_MS && installation.has_sentinels {
        story.promise_at_most(Promise::NoWrite);
    }
    if is_clean {
        shuffled(story, &machines).iter().for_each(|machine| story.stop(machine));
    } else {
        for machine in &machines {
            let downtime_ms = 50 + below(&mut story.rng, spread_ms - 50);
            story.kill(machine, downtime_ms);
        }
    }
    regenerated.iter().for_each(|machine| story.remove(machine, ServerFiles::Config));
    if !is_clean {
        return story.wait(spread_ms + 100);
    }
    for machine in shuffled(story, &machines) {
        story.start(machine);
        let gap_ms = 1 + below(&mut story.rng, spread_ms / machines.len() as u64);
        story.wait(gap_ms);
    }
}

fn shuffled(story: &mut Story<'_>, machines: &[&'static str]) -> Vec<&'static str> {
    let mut left = machines.to_vec();
    (1..=machines.len() as u64)
        .rev()
        .map(|count| left.remove(below(&mut story.rng, count) as usize))
        .collect()
}

/// A new replica is promoted as soon as it is in sync, and crashes before it has saved anything by itself.
fn promote_new_replica(story: &mut Story<'_>) {
    story.promise_at_most(Promise::NoWrite);
    let successor = story.standby;
    story.stop(successor);
    story.configure_role(successor);
    story.start_empty(successor);
    story.orders.push(Order::Await { node: successor.to_owned(), until: Condition::Linked });
    story.swap_roles();
    story.promote(successor);
    story.configure_role(successor);
    crash_briefly(story, successor, None);
    for node in story.replicas() {
        story.follow_primary(node);
        story.configure_role(node);
    }
}

/// The primary is restored as the manual says, and all servers crash before it has saved. That was a decision, so nobody
/// has a reason to refuse.
fn restore_primary(story: &mut Story<'_>) {
    story.may_end_in_refusal = false;
    story.promise_at_most(Promise::OldWrites);
    if chance(&mut story.rng, 0.3) {
        story.titles.push("with a stray second start before the backup");
        story.start_second_server(story.primary);
    }
    story.orders.push(Order::BackUp { node: story.primary.to_owned() });
    // A server reads only the files of its own kind of persistence.
    let fits_standby = story.installation.persistence_of(story.standby) == story.persistence_of_primary();
    if fits_standby && chance(&mut story.rng, 0.6) {
        story.titles.push("of a backup from before a failover");
        hand_over(story);
    }
    story.wait(SYNC_MS);
    let primary = story.primary;
    // An edit takes effect at the next start. One from before the last handover would promote a replica after the restore.
    if story.orders.iter().any(|order| matches!(order, Order::EditReplicaof { .. })) {
        story.replicas().iter().for_each(|node| story.configure_role(node));
    }
    story.replicas().iter().for_each(|node| story.stop(node));
    story.stop(primary);
    story.orders.push(Order::Restore { node: primary.to_owned() });
    story.start(primary);
    // The record of its role has gone with its directory, and its configuration may have an old `replicaof`.
    story.promote(primary);
    story.replicas().iter().for_each(|node| story.start(node));
    let pause_ms = *pick(&mut story.rng, &[1, 20, 1_500]);
    story.wait(pause_ms);
    for node in story.installation.names {
        let downtime_ms = story.draw_quick_downtime_ms();
        story.kill(node, downtime_ms);
    }
    story.await_quick_restart();
}
