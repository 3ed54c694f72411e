//! A member has executed a write that is never committed. No reader may be shown its effect, whichever keys it names, and no
//! subscriber may hear of it.

use squall_scenario_format::file::{Condition, Setting};
use squall_sim::{Span, Workload, WorkloadKind};

use super::story::{FIRST_STEP_MS, FIVE, Story, apart, names, text, work};
use crate::generate::faults::steps::{open_step, slow_sync};
use crate::generate::lasting::set;
use crate::generate::swarm::{pick, unspanned};

pub(super) fn doomed_deletion(story: &mut Story) {
    let deletions: [&[&str]; 4] =
        [&["DEL", "hot"], &["UNLINK", "hot"], &["RENAME", "hot", "other"], &["PEXPIREAT", "hot", "1"]];
    read_after_doomed_write(story, &deletions);
}

pub(super) fn doomed_flush(story: &mut Story) {
    read_after_doomed_write(
        story,
        &[&["FLUSHDB"], &["FLUSHALL"], &["FLUSHALL", "ASYNC"], &["SWAPDB", "0", "1"]],
    );
}

pub(super) fn doomed_change(story: &mut Story) {
    read_after_doomed_write(
        story,
        &[&["SET", "hot", "2"], &["INCR", "hot"], &["MSET", "other", "2", "hot", "2"]],
    );
}

/// The primary is cut off, and executes one of `writes` under its lease. Each read that follows would show that write.
fn read_after_doomed_write(story: &mut Story, writes: &[&[&str]]) {
    const CUT_MS: u64 = 2_500;
    let reads: [&[&str]; 7] = [
        &["GET", "hot"],
        &["MGET", "cold", "hot"],
        &["EXISTS", "cold", "hot"],
        &["EVAL_RO", "return redis.call('GET', KEYS[2])", "2", "cold", "hot"],
        &["KEYS", "*"],
        &["SCAN", "0", "COUNT", "1000"],
        &["DBSIZE"],
    ];
    let members = story.set_up_any_size(&[]);
    set(&mut story.scenario, "group-timeout", Setting::Number(1_000));
    story.add_readers(members);
    story.send("a", &["MSET", "cold", "1", "hot", "1"]);
    story.fault(CUT_MS, 3_000, apart(&["a"], &members[1..]));
    story.next_step_ms = CUT_MS + 20;
    let write = *pick(&mut story.rng, writes);
    story.send_in_vain("a", write);
    story.wait(150);
    for read in reads {
        story.send_in_vain("a", read);
    }
}

/// A primary is elected again with increments that only it has. Before the slow disks of its voters hold the opening of
/// its term, all lose power, and the others go on without those increments.
pub(super) fn inherited_write(story: &mut Story) {
    const ALONE_MS: u64 = 1_500;
    let members = story.set_up_any_size(&[]);
    let (voters, away) = members[1..].split_at(members.len() / 2);
    let counter = |nodes| Workload { rate: 20.0, ..work(WorkloadKind::Counters, nodes) };
    // A write in the new term would make the reads wait for itself.
    let until = Some(Span::from_millis(FIRST_STEP_MS + ALONE_MS));
    story.add_clients("early", 2, Workload { until, ..counter(&members[..1]) });
    story.add_clients("late", 1, counter(&members[1..]));
    let timeout = Span::from_millis(100);
    story.add_clients("r", 2, Workload { reads: 1.0, rate: 40.0, timeout, ..counter(&members[..1]) });
    for node in away {
        story.stop(node);
    }
    for voter in voters {
        story.interrupt(voter, ALONE_MS, false);
        story.scenario.faults.push(unspanned(open_step(FIRST_STEP_MS, slow_sync(voter, 300))));
    }
    story.wait(ALONE_MS);
    story.await_state("a", Condition::Primary);
    let reading_ms = story.between(100, 250);
    story.wait(reading_ms);
    story.interrupt("a", 8_000, true);
    for (voter, node) in voters.iter().zip(away) {
        story.interrupt(voter, 100, true);
        story.start(node);
    }
    story.wait(8_000);
}

/// The primary and one replica of five are cut off, and subscribers listen to the keyspace at both.
pub(super) fn subscribers_on_the_losing_side(story: &mut Story) {
    story.set_up(&FIVE, &[]);
    story.add_readers(&FIVE);
    // A rewind has events of its own, which are of other classes.
    set(&mut story.scenario, "notify-keyspace-events", text("K$"));
    // Keys that outlast the run show in the end which writes have survived.
    let events =
        Workload { rate: 20.0, lease: Span::from_secs(3_600), ..work(WorkloadKind::KeyspaceEvents, &FIVE) };
    story.add_clients("s", 2, Workload { read_from: names(&["b", "a"]), ..events });
    let cut_ms = story.between(FIRST_STEP_MS, 2_000);
    story.fault(cut_ms, 2_500, apart(&FIVE[..2], &FIVE[2..]));
}
