//! Counts the excuses that the checkers of `squall-sim` grant. Those checkers return only the violations that are left.
//! So each one runs again on a record without the ground for the excuse, and the additional violations are the excused ones.

use squall_sim::checkers::{
    DELIVERY_TIME_MAX, MEMORY_SLACK_BYTES, check_deliveries, check_memory, check_pubsub, check_sessions,
    lost_writes, stale_reads,
};
use squall_sim::{Action, Answer, Operation, Outcome};

use crate::excuses::{Excuse, Excuses};
use crate::measures::checked_run::CheckedRun;

pub(super) fn excuses_of(run: &CheckedRun<'_>) -> Excuses {
    let mut excuses = Excuses::default();
    excuses.grant(Excuse::ResentOperation, resent_operations(run));
    excuses.grant(Excuse::UnansweredPop, unanswered_pops(run));
    excuses.grant(Excuse::MemorySlack, memory_slack(run));
    if !run.record.subscriptions.is_empty() {
        excuses.grant(Excuse::EchoedMessage, echoed_messages(run));
        excuses.grant(Excuse::EndingSubscription, ending_subscriptions(run));
        excuses.grant(Excuse::Reconnecting, missed_while_reconnecting(run));
    }
    excuses
}

/// Each attempt of an operation may be applied, and at any later time. That explains doubled writes and old values.
fn resent_operations(run: &CheckedRun<'_>) -> usize {
    let record = run.record;
    if record.history.iter().all(|operation| operation.sends == 1) {
        return 0;
    }
    let violations = |history: &[Operation]| {
        let writes = lost_writes(history, &run.final_data);
        let deliveries = check_deliveries(history, &run.final_data);
        let messages = check_pubsub(run.message_order(), history, &record.received_messages, &[]);
        let sessions = check_sessions(history);
        writes.duplicated.len()
            + writes.increments_excess as usize
            + deliveries.repeated.len()
            + deliveries.claimed_again.len()
            + messages.repeated.len()
            + messages.reordered.len()
            + stale_reads(history).stale.len()
            + sessions.non_monotonic.len()
            + sessions.missing_own_write.len()
    };
    let history = run.history_by_session();
    let mut sent_once = history.to_vec();
    sent_once.iter_mut().for_each(|operation| operation.sends = 1);
    violations(&sent_once).saturating_sub(violations(history))
}

/// A pop removes a job even if its reply is lost.
fn unanswered_pops(run: &CheckedRun<'_>) -> usize {
    let lacks_a_reply = |operation: &Operation| {
        let is_open = matches!(operation.outcome, Outcome::Unknown(_) | Outcome::Pending);
        operation.action == Action::Pop && (is_open || operation.sends > 1)
    };
    if !run.record.history.iter().any(lacks_a_reply) {
        return 0;
    }
    let mut answered = run.record.history.clone();
    for pop in answered.iter_mut().filter(|operation| lacks_a_reply(operation)) {
        pop.sends = 1;
        if !pop.is_acknowledged() {
            pop.outcome = Outcome::Done(Answer::Taken(None));
        }
    }
    check_deliveries(&answered, &run.final_data).missing.len().saturating_sub(run.deliveries().missing.len())
}

/// The last command may exceed a limit, and memory is freed in blocks.
fn memory_slack(run: &CheckedRun<'_>) -> usize {
    // Adding the slack to each sample takes it away from each limit.
    let mut samples = run.record.memory.clone();
    for sample in &mut samples {
        for bytes in [&mut sample.dataset, &mut sample.backlog, &mut sample.stream, &mut sample.bus_link] {
            *bytes += MEMORY_SLACK_BYTES;
        }
    }
    check_memory(&samples).violations.len().saturating_sub(run.memory().violations.len())
}

/// After a restart, a node's old messages can return to it over another node's replication stream.
fn echoed_messages(run: &CheckedRun<'_>) -> usize {
    // If every subscription begins at time zero, no message is older than its subscription.
    let mut received = run.record.received_messages.clone();
    received.iter_mut().for_each(|message| message.subscribed_at = Default::default());
    let reordered = check_pubsub(run.message_order(), &run.record.history, &received, &[]).reordered;
    reordered.len().saturating_sub(run.pubsub().reordered.len())
}

/// A message may still be on its way when a subscription ends.
fn ending_subscriptions(run: &CheckedRun<'_>) -> usize {
    // The checker spares the last `DELIVERY_TIME_MAX` of a subscription. Prolonging each by that undoes it.
    let mut subscriptions = run.record.subscriptions.clone();
    for subscription in &mut subscriptions {
        subscription.until = subscription.until + DELIVERY_TIME_MAX;
    }
    let missed =
        check_pubsub(run.message_order(), &run.record.history, &run.record.received_messages, &subscriptions)
            .missed;
    missed.len().saturating_sub(run.pubsub().missed.len())
}

/// `missed-after-recovery` leaves out the first moments after the recovery.
fn missed_while_reconnecting(run: &CheckedRun<'_>) -> usize {
    let Some(recovered) = run.record.recovered else { return 0 };
    let missed = run.pubsub().missed.iter().filter_map(|id| run.record.operation(*id));
    let since_recovery = missed.filter(|message| message.invoked >= recovered).count();
    since_recovery.saturating_sub(run.missed_after_recovery().len())
}
