//! Calibrations of the measures of a cluster.

use std::sync::Arc;

use squall_clock::Nanos;
use squall_runner::run::run_record::RunRecord;
use squall_sim::checkers::ClusterView;
use squall_sim::{Vote, slot_of};

use super::{Calibration, lasting, millis};

/// Three shards of two nodes, with the epochs 1 to 3.
pub(super) fn cluster() -> Calibration {
    lasting(3).line("cluster.primaries = 3\ncluster.replicas = 1")
}

pub(super) fn of_members() -> Vec<Calibration> {
    let foreign = (0..100).filter(|number| slot_of(format!("key:{number}").as_bytes()) >= 16_384 / 3).count();
    vec![
        // One shard refuses writes for two seconds, while the others keep serving the same client.
        cluster()
            .client("w", "kind = 'counters', keys = 30, rate = 200")
            .send(500, "a1", "CONFIG SET min-replicas-to-write 2")
            .send(2_500, "a1", "CONFIG SET min-replicas-to-write 0")
            .within("longest-write-outage", millis(1_900..=2_100)),
        // In a manual failover all three primaries vote.
        cluster().order(1_000, "failover", "node = 'b1'").exactly("votes", 3).exactly("epoch", 4),
        cluster()
            .order(1_000, "reshard", "from = 'a1', to = 'a2', slots = [0, 9]")
            .exactly("moved-slots", 10),
        cluster()
            .line("cluster.spares = 2")
            .send(200, "x1", "CLUSTER RESET HARD")
            .order(500, "send", "node = 'a1', words = ['CLUSTER', 'MEET', '{ip x1}', '6379']")
            .exactly("members", 7)
            .exactly("unexpected-members", 1)
            .exactly("idle-primaries", 1),
        // The command does not ask whose slots its keys are in.
        cluster().send(1_000, "a1", "DEBUG POPULATE 100").exactly("stray-keys", foreign as u64),
    ]
}

pub(super) fn of_invariants() -> Vec<Calibration> {
    vec![
        // One of six nodes differs from each of the others.
        cluster()
            .tampered(|record| take_first_slot(&mut record.final_views[1].view))
            .exactly("owner-conflicts", 5),
        cluster()
            .tampered(|record| {
                let view = last_view_of(record, "a2");
                take_first_slot(view);
                view.members.entry(view.myself.clone()).or_default().epoch = 1;
            })
            .exactly("epoch-conflicts", 1),
        cluster()
            .order(1_000, "failover", "node = 'b1'")
            .tampered(|record| {
                record.votes.push(Vote { candidate: "another".to_owned(), ..record.votes[0].clone() })
            })
            .exactly("double-votes", 1),
        cluster()
            .tampered(|record| {
                let view = last_view_of(record, "b1");
                let (myself, primary) = (view.myself.clone(), view.own_member().primary.clone());
                view.members.entry(primary.expect("it is a replica")).or_default().primary = Some(myself);
            })
            .exactly("replication-cycles", 1),
        cluster()
            .tampered(|record| {
                let members = last_view_of(record, "a1").members.values_mut();
                members.filter(|member| !member.is_primary).for_each(|member| member.is_suspected = true);
            })
            .exactly("false-suspicions", 3),
    ]
}

/// The node claims slot 0, which is another one's.
pub(super) fn take_first_slot(view: &mut ClusterView) {
    for (id, member) in &mut view.members {
        member.slots.iter_mut().for_each(|(first, _)| *first = (*first).max(1));
        member.slots.extend((*id == view.myself).then_some((0, 0)));
    }
}

/// Adds a sample of the node at the end of the run, and returns its view.
pub(super) fn last_view_of<'a>(record: &'a mut RunRecord, node: &str) -> &'a mut ClusterView {
    let mut sample = record.samples.iter().rfind(|sample| sample.node == node).expect("a sample").clone();
    sample.at = record.stopped + Nanos::from_secs(1);
    record.samples.push(sample);
    Arc::make_mut(record.samples.last_mut().and_then(|sample| sample.state.view.as_mut()).expect("a view"))
}
