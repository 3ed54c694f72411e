//! A minority accepts `GROUP RECOVER`, takes writes, and meets the other members again. If those were alive, they overrule
//! it. If they were off, the recovery stands.

use squall_scenario_format::file::{Condition, Order, Setting};
use squall_sim::WorkloadKind;
use squall_sim::random::chance;

use super::story::{
    FIRST_STEP_MS, GOES_ON_WITHIN_MS, Node, Story, THREE, apart, names, settings, without, work,
};
use crate::generate::faults::steps::open_step;
use crate::generate::swarm::unspanned;

/// Both sides run throughout.
pub(super) fn majority_runs(story: &mut Story) {
    let members = story.set_up_any_size(&[]);
    let first = story.between(0, members.len() as u64 - 1) as usize;
    let count = story.between(1, members.len() as u64 / 2) as usize;
    let minority = Vec::from_iter(members.iter().copied().cycle().skip(first).take(count));
    cut_off(story, &minority, &without(members, &minority));
    recover(story, &minority);
    story.order(Order::Heal);
}

/// The processes that start after the meeting are younger than the command, and must not give way to the overruled one.
pub(super) fn members_restart_after_the_meeting(story: &mut Story) {
    story.set_up(&THREE, &[]);
    let [recovered, one, other] = story.shuffled(THREE);
    cut_off(story, &[recovered], &[one, other]);
    recover(story, &[recovered]);
    story.order(Order::Heal);
    story.await_state(recovered, Condition::Overruled);
    story.wait(500);
    for node in story.shuffled(THREE) {
        let lasting_ms = story.between(1, 1_000);
        story.interrupt(node, lasting_ms, false);
        story.wait(GOES_ON_WITHIN_MS);
    }
}

/// A follower of the majority is younger than the command, and hears of the recovery before its primary does.
pub(super) fn follower_has_restarted(story: &mut Story) {
    story.set_up(&THREE, &[]);
    let [recovered, follower] = story.shuffled(["b", "c"]);
    story.fault(FIRST_STEP_MS, 4_000, apart(&[recovered], &[follower]));
    story.fault(FIRST_STEP_MS, 8_000, apart(&[recovered], &["a"]));
    story.add_clients("v", 1, work(WorkloadKind::Appends, &[recovered]));
    story.scenario.recovery.as_group = true;
    story.order(Order::RecoverGroup { nodes: names(&[recovered]) });
    // If the younger process became the primary, it would rightly give way.
    let config = settings([("replica-priority", Setting::Number(0))]);
    story.order(Order::Restart { node: follower.to_owned(), config });
}

/// The majority is off at the time of the command. It returns, and elects a primary before it meets the survivor.
pub(super) fn majority_was_off(story: &mut Story) {
    story.set_up(&THREE, &[]);
    let [survivor, one, other] = story.shuffled(THREE);
    cut_off(story, &[survivor], &[one, other]);
    story.wait(GOES_ON_WITHIN_MS);
    story.stop(one);
    story.stop(other);
    recover(story, &[survivor]);
    story.start(one);
    story.start(other);
    story.wait(GOES_ON_WITHIN_MS);
    story.order(Order::Heal);
}

/// One member is gone for good. Another was only cut off, but is no majority, and must not stop the recovered group.
pub(super) fn straggler_returns(story: &mut Story) {
    story.set_up(&THREE, &[]);
    let [survivor, straggler, gone] = story.shuffled(THREE);
    cut_off(story, &[survivor], &[straggler, gone]);
    story.stop(gone);
    story.wait(GOES_ON_WITHIN_MS);
    recover(story, &[survivor]);
    story.order(Order::Heal);
    // A connection that was cut off for long needs some seconds to come back.
    story.wait(6_000);
    if chance(&mut story.rng, 0.5) {
        story.make_members(&[survivor, straggler]);
    }
}

/// Separates the two sides until the order `heal`, and gives each a client of its own.
fn cut_off(story: &mut Story, minority: &[Node], majority: &[Node]) {
    story.scenario.recovery.as_group = true;
    story.scenario.faults.push(unspanned(open_step(FIRST_STEP_MS, apart(minority, majority))));
    story.add_clients("v", 1, work(WorkloadKind::Appends, minority));
    story.add_clients("m", 1, work(WorkloadKind::Appends, majority));
    story.wait(GOES_ON_WITHIN_MS);
}

fn recover(story: &mut Story, survivors: &[Node]) {
    story.order(Order::RecoverGroup { nodes: names(survivors) });
    let writing_ms = story.between(200, 1_500);
    story.wait(writing_ms);
}
