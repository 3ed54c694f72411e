//! The machines of members let them down: disks are slow or full, clocks stop or jump, and passwords change.

use squall_scenario_format::file::Order;
use squall_sim::random::chance;
use squall_sim::{DiskFault, Fault, Size, Span, Workload, WorkloadKind};

use super::story::{
    FIRST_STEP_MS, GOES_ON_WITHIN_MS, PRIMARY, Story, THREE, apart, password, settings, work,
};
use crate::generate::faults::steps::{disk, power_loss, slow_sync};
use crate::generate::swarm::{expect_zero, pick, unspanned};

/// The primary's disk lags behind the commits when the power fails. It returns first, with the members that have least.
pub(super) fn slow_primary_loses_power(story: &mut Story) {
    let members = story.set_up_any_size(&[]);
    let (early, late) = members[1..].split_at(members.len() / 2);
    story.add_readers(members);
    let failure_ms = story.between(2_500, 3_500);
    let sync_ms = story.between(100, 300);
    story.fault(0, failure_ms, slow_sync("a", sync_ms));
    // Without them, each commit needs the primary's own copy.
    if chance(&mut story.rng, 0.7) {
        story.fault(FIRST_STEP_MS, failure_ms - FIRST_STEP_MS, apart(early, &[&["a"], late].concat()));
    }
    for member in members {
        story.fault(failure_ms, if late.contains(member) { 3_500 } else { 100 }, power_loss(member));
    }
}

/// The disks of all members, or of one, are full for a while. No process may end for that.
pub(super) fn full_disks(story: &mut Story) {
    let members = story.set_up_any_size(&[]);
    story.add_readers(members);
    let one = [*pick(&mut story.rng, members)];
    for member in if chance(&mut story.rng, 0.6) { members } else { &one } {
        let (at_ms, lasting_ms) = (story.between(FIRST_STEP_MS, 1_100), story.between(2_000, 6_000));
        story.fault(
            at_ms,
            lasting_ms,
            disk(member, DiskFault { capacity: Some(Size(1)), ..DiskFault::default() }),
        );
    }
    story.scenario.expectations.push(unspanned(expect_zero("restarts")));
}

/// Reads wait at a primary whose machine is suspended, and which wakes before it hears of its successor. Later the wall
/// clocks of the others jump ahead just as their primary is cut off, which must not end their promises.
pub(super) fn suspended_primary(story: &mut Story) {
    let members = story.set_up_any_size(&[]);
    let registers = |nodes| Workload { rate: 20.0, ..work(WorkloadKind::Registers, nodes) };
    for (name, place) in [("ra", 0), ("rb", 1), ("rc", 2)] {
        let timeout = Span::from_secs(5);
        story.add_clients(name, 1, Workload { reads: 1.0, timeout, ..registers(&members[place..=place]) });
    }
    story.add_clients("s", 1, Workload { timeout: Span::from_millis(100), ..registers(&members[1..]) });
    let (at_ms, lasting_ms) = (story.between(FIRST_STEP_MS, 1_500), story.between(1_500, 3_000));
    // A write that waits at the primary could hold the reads back for another reason than the lease.
    story.fault(at_ms - 200, lasting_ms + 500, apart(&["a"], &["w1", "w2"]));
    story.fault(at_ms, lasting_ms, Fault::Suspend { node: "a".to_owned() });
    story.fault(at_ms, lasting_ms + 300, apart(&["a"], &members[1..]));
    let cut_ms = at_ms + lasting_ms + 2 * GOES_ON_WITHIN_MS;
    story.fault(cut_ms, GOES_ON_WITHIN_MS, apart(&[PRIMARY], members));
    for member in members {
        let by_ms = *pick(&mut story.rng, &[-10_000, 500, 10_000, 3_600_000]);
        story.fault(cut_ms + 20, 0, Fault::ClockJump { node: (*member).to_owned(), by_ms });
    }
}

/// All members accept a second password, then use it, and then drop the first. A failover has to work at each stage.
pub(super) fn rotated_password(story: &mut Story) {
    set_up_with_password(story);
    let stages: [&[&str]; 3] = [
        &["ACL", "SETUSER", "default", ">second"],
        &["CONFIG", "SET", "masterauth", "second"],
        &["CONFIG", "SET", "requirepass", "second"],
    ];
    for command in stages {
        for member in story.shuffled(THREE) {
            story.send(member, command);
        }
        story.send(PRIMARY, &["FAILOVER"]);
        story.wait(1_000);
    }
    for member in story.shuffled(THREE) {
        let config = password("second");
        story.order(Order::Restart { node: member.to_owned(), config });
        story.make_members(&THREE);
    }
}

/// One member restarts with another password. The others refuse it, which shows that they are alive.
pub(super) fn wrong_password(story: &mut Story) {
    set_up_with_password(story);
    let member = *pick(&mut story.rng, &THREE);
    let config = password("wrong");
    story.order(Order::Restart { node: member.to_owned(), config });
    for _ in 0..3 {
        let delay_ms = story.between(500, 1_500);
        story.wait(delay_ms);
        story.send_in_vain(member, &["GROUP", "RECOVER"]);
    }
    story.wait(500);
    story.order(Order::Restart { node: member.to_owned(), config: settings([]) });
    story.make_members(&THREE);
}

fn set_up_with_password(story: &mut Story) {
    story.set_up(&THREE, &[]);
    story.add_readers(&THREE);
    story.scenario.server.extend(password("first"));
}
