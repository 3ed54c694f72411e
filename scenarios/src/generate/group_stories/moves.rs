//! Directories of members start at other addresses: because a member has moved, or because an older snapshot of its volume
//! was cloned. A member that has moved gets its seat back, and a clone must never stand in for the original.

use squall_scenario_format::file::{Order, ServerFiles};
use squall_sim::random::chance;

use super::story::{GOES_ON_WITHIN_MS, Node, PRIMARY, Story, TEMPTATION_MS, THREE, address};

/// The line of a server that talks to `x`, but does not let it stand for any member.
const OLD_AND_NEW: [Node; 4] = ["a", "b", "c", "x"];

/// One member moves while the others have a primary.
pub(super) fn one_member(story: &mut Story) {
    story.set_up(&THREE, &["x"]);
    let [mover, one, other] = story.shuffled(THREE);
    let members = [one, other, "x"];
    story.stop(mover);
    move_directory(story, mover, "x");
    // A seat that still seems to answer is not replaced.
    story.wait(GOES_ON_WITHIN_MS);
    story.start_with_line("x", &members, false);
    let delay_ms = story.between(0, 1_000);
    story.wait(delay_ms);
    story.send(PRIMARY, &["GROUP", "ADD", &address("x")]);
    story.make_members(&members);
    // With a fourth seat for the old address, the two that are left would be no majority.
    story.stop(one);
    story.wait(GOES_ON_WITHIN_MS);
    story.send(PRIMARY, &["SET", "moved", "1"]);
    story.start(one);
    story.retire(mover, other);
}

/// Two or all three members move at once, and all lines name the new addresses. One of them lacks the last writes.
pub(super) fn most_members(story: &mut Story) {
    let targets: &[Node] = if chance(&mut story.rng, 0.5) { &["x", "y"] } else { &["x", "y", "z"] };
    story.set_up(&THREE, targets);
    let [behind, one, other] = story.shuffled(THREE);
    stop_one_after_the_other(story, behind, [one, other]);
    let mut members = story.shuffled(THREE);
    let former = members;
    for (member, target) in members.iter_mut().zip(targets) {
        move_directory(story, member, target);
        *member = target;
    }
    for member in story.shuffled(members) {
        story.start_with_line(member, &members, false);
        let delay_ms = story.between(0, 700);
        story.wait(delay_ms);
    }
    story.make_members(&members);
    for node in &former[..targets.len()] {
        story.retire(node, "x");
    }
}

/// Only the member that has moved still has the last writes, and an empty server answers at its old address.
pub(super) fn empty_server_takes_the_address(story: &mut Story) {
    story.set_up(&THREE, &["x"]);
    let [behind, emptied, mover] = story.shuffled(THREE);
    let members = [behind, emptied, "x"];
    stop_one_after_the_other(story, behind, [emptied, mover]);
    move_directory(story, mover, "x");
    story.start_with_line("x", &members, false);
    story.start_with_line(behind, &members, false);
    story.start_empty(mover);
    // No election is possible before the last seat answers, and by then the claim is known.
    story.wait(GOES_ON_WITHIN_MS);
    story.start_with_line(emptied, &members, true);
    story.make_members(&members);
    story.retire(mover, behind);
}

/// The clone and a member that lacks the last writes would be a majority.
pub(super) fn clone_beside_a_lagging_member(story: &mut Story) {
    let [_, other, original] = start_clone(story);
    story.wait(TEMPTATION_MS);
    story.start(other);
    end_clone(story, original);
}

/// The third member answers too, but has lost its disk. With the clone, each seat would be taken for an election by all.
pub(super) fn clone_completes_the_seats(story: &mut Story) {
    let [behind, emptied, original] = start_clone(story);
    // Even one line that still names the original has to prevent that election.
    let without_original = [behind, emptied, "x"];
    let line: &[Node] = if chance(&mut story.rng, 0.5) { &OLD_AND_NEW } else { &without_original };
    story.start_with_line(emptied, line, true);
    story.wait(TEMPTATION_MS);
    end_clone(story, original);
}

/// Leaves a member that is behind with the clone `x`, whose line lacks its original. Returns that member, the third one
/// and the original, of which the last two are stopped and have all writes.
fn start_clone(story: &mut Story) -> [Node; 3] {
    story.set_up(&THREE, &["x"]);
    let [behind, other, original] = story.shuffled(THREE);
    story.stop("x");
    // The clone has more or less than the member that is behind, so either may be the candidate.
    let take = Order::TakeFiles { node: original.to_owned() };
    let stop = Order::Stop { node: behind.to_owned(), failover: false };
    for order in if chance(&mut story.rng, 0.5) { [take, stop] } else { [stop, take] } {
        story.order(order);
        story.wait(GOES_ON_WITHIN_MS / 2);
    }
    story.wait(GOES_ON_WITHIN_MS / 2);
    story.stop(other);
    story.stop(original);
    put_directory(story, original, "x", true);
    story.start_with_line("x", &[behind, other, "x"], false);
    story.start_with_line(behind, &OLD_AND_NEW, false);
    [behind, other, original]
}

fn end_clone(story: &mut Story, original: Node) {
    story.start(original);
    story.make_members(&THREE);
    story.retire("x", original);
}

/// Stops all members. The first of them misses some writes.
fn stop_one_after_the_other(story: &mut Story, behind: Node, others: [Node; 2]) {
    story.stop(behind);
    story.wait(GOES_ON_WITHIN_MS);
    for node in others {
        story.stop(node);
    }
}

/// Gives `target` the volume of a stopped member, or a copy of its files.
fn move_directory(story: &mut Story, member: Node, target: Node) {
    story.stop(target);
    story.order(Order::TakeFiles { node: member.to_owned() });
    let same_inodes = chance(&mut story.rng, 0.7);
    put_directory(story, member, target, same_inodes);
}

fn put_directory(story: &mut Story, source: Node, target: Node, same_inodes: bool) {
    let of = Some(source.to_owned());
    story.order(Order::PutFiles { node: target.to_owned(), files: ServerFiles::Directory, of, same_inodes });
}
