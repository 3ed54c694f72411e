//! The invariants of the protocol, which tests and the simulator check after each turn (a pass of a server's
//! event loop). They compare a node's state with its state after the previous turn. The text of each `ensure`
//! is the rule, and the module that enforces it explains why.

use squall_base::invariants::{Checked, ensure};
use squall_clock::{Mono, Nanos};

use crate::cluster::TICK;
use crate::member::Vote;
use crate::slots::SLOT_COUNT;
use crate::wire::MessageKind;
use crate::{Cluster, ClusterProbe, Epoch, JoinState, Member, NodeId, SlotSet, management};

/// Larger tables are not compared entry by entry, which would take longer than the turn.
const COMPARED_MEMBERS_MAX: usize = 16;
/// Within how many ticks `cluster_state` has to follow the table.
const STATE_LAG_TICKS_MAX: u64 = 12;
/// Within how many node timeouts two healthy owners have to resolve an equal epoch.
const COLLISION_NODE_TIMEOUTS_MAX: u64 = 6;
/// After this many expired elections in a row the timeout has to have doubled, unless it is long already.
const ELECTIONS_PER_DOUBLING_MAX: u32 = 16;
const LONG_ELECTION_TIMEOUT: Nanos = Nanos::from_secs(60);

/// What the checks remember of one process.
#[derive(Default)]
pub struct Observed {
    last: Option<Snapshot>,
    /// The table after the last turn, in the order of `Members::in_places`. Empty if the table is large.
    entries: Vec<Entry>,
    unconfirmed: Vec<NodeId>,
    forgotten: Vec<NodeId>,
    own_host: String,
    own_slots: SlotSet,
    last_sent_vote: Epoch,
    /// The timeout of the first election in a row that could have been won, and how many have begun since.
    attempts: Option<(Nanos, u32)>,
    /// The last owner that has claimed slots under this node's epoch.
    rival: Option<(NodeId, Epoch)>,
    /// The last tick at which `cluster_state` was `fail`, or was rightly `ok`.
    justified_at: u64,
    /// The last tick at which this node had no collision of epochs to resolve.
    unique_at: u64,
    management: management::Observed,
}

/// This node at the end of a turn.
#[derive(Clone, Copy)]
struct Snapshot {
    id: NodeId,
    now: Mono,
    version: u64,
    received: u64,
    sent: u64,
    members: usize,
    meets: u64,
    votes_sent: u64,
    fails_sent: u64,
    requests_sent: u64,
    current_epoch: Epoch,
    last_vote_epoch: Epoch,
    is_candidate: bool,
    next_election_at: Mono,
    election_epoch: Option<Epoch>,
    primary: Option<NodeId>,
    failover_deadline: Option<Mono>,
    is_restarted_primary: bool,
}

/// What the checks remember of one entry of the table.
#[derive(Clone, Copy, PartialEq)]
struct Entry {
    id: NodeId,
    has_joined: bool,
    primary: Option<NodeId>,
    slots: usize,
    config_epoch: Epoch,
    latest_epoch: Epoch,
    has_my_address: bool,
    owes_pong: bool,
    vote: Option<Vote>,
    is_healthy: bool,
    is_failed: bool,
    last_report: Option<Mono>,
}

impl Cluster {
    /// Checks this node after a turn. The error states the invariant that is violated.
    pub fn check_invariants(&self, observed: &mut Observed) -> Checked {
        let received = self.messages_received.values().sum();
        let sent = self.messages_sent.values().sum();
        let stamp = (self.now.mono, self.durability.version, received, sent, self.members.len());
        // Most turns of a server do not reach the protocol. The time alone does not show that, since a write of
        // nodes.conf can end at the very time of the turn before, and release a vote.
        if observed.last.is_some_and(|it| (it.now, it.version, it.received, it.sent, it.members) == stamp) {
            return Ok(());
        }
        let after = Snapshot::of(self, received, sent);
        let before = observed.last.filter(|last| last.id == after.id).unwrap_or_else(|| {
            *observed = Observed { justified_at: self.ticks, unique_at: self.ticks, ..Observed::default() };
            after
        });
        observed.last = Some(after);
        check_votes(self, &before, &after, &mut observed.last_sent_vote)?;
        check_election(self, &before, &after)?;
        check_backoff(self, &before, &after, &mut observed.attempts)?;
        check_state(self, &before, &mut observed.justified_at)?;
        check_table(self, &before, &after, observed)?;
        if self.is_managed() {
            self.management().check_invariants(self, received, &mut observed.management)
        } else {
            observed.management = management::Observed::default();
            Ok(())
        }
    }
}

impl Snapshot {
    fn of(cluster: &Cluster, received: u64, all_sent: u64) -> Snapshot {
        let sent = |kind| cluster.messages_sent.get(&kind).copied().unwrap_or(0);
        Snapshot {
            id: cluster.my_id(),
            now: cluster.now.mono,
            version: cluster.durability.version,
            received,
            sent: all_sent,
            members: cluster.members.len(),
            meets: cluster.messages_received.get(&MessageKind::Meet).copied().unwrap_or(0),
            votes_sent: sent(MessageKind::Vote),
            fails_sent: sent(MessageKind::Fail),
            requests_sent: sent(MessageKind::VoteRequest),
            current_epoch: cluster.current_epoch,
            last_vote_epoch: cluster.last_vote_epoch,
            is_candidate: cluster.election.is_some(),
            next_election_at: cluster.next_election_at,
            election_epoch: cluster.election.as_ref().and_then(|election| election.epoch),
            primary: cluster.myself().primary,
            failover_deadline: cluster.manual_failover.as_ref().map(|manual| manual.deadline),
            is_restarted_primary: cluster.is_restarted_primary,
        }
    }
}

impl Entry {
    fn of(node: &Member, me: &Member) -> Entry {
        Entry {
            id: node.id,
            has_joined: node.has_joined(),
            primary: node.primary,
            slots: node.slots.len(),
            config_epoch: node.config_epoch,
            latest_epoch: node.latest_epoch,
            has_my_address: !node.host.is_empty() && node.host == me.host && node.ports.bus == me.ports.bus,
            owes_pong: node.ping_sent.is_some(),
            vote: node.last_vote.as_deref().copied(),
            is_healthy: node.is_healthy(),
            is_failed: node.is_failed(),
            last_report: node.failure_reports.values().max().copied(),
        }
    }
}

/// Checks that epochs only grow, and that a vote is given once and leaves only when it is on disk.
fn check_votes(cluster: &Cluster, before: &Snapshot, after: &Snapshot, last_sent: &mut Epoch) -> Checked {
    ensure(
        after.current_epoch >= before.current_epoch && after.last_vote_epoch >= before.last_vote_epoch,
        "epochs only grow",
    )?;
    if after.last_vote_epoch > before.last_vote_epoch {
        // The vote of an earlier epoch may have reached the disk, and left, since the last look.
        let has_stayed =
            cluster.durability.holds_vote(after.last_vote_epoch) || after.votes_sent == before.votes_sent;
        ensure(cluster.pending_save().is_some() && has_stayed, "a vote leaves only when nodes.conf has it")?;
    }
    if after.votes_sent > before.votes_sent {
        let epoch = cluster.durability.saved.current_epoch;
        let is_first =
            std::mem::replace(last_sent, epoch) < epoch && after.votes_sent == before.votes_sent + 1;
        ensure(is_first, "a node votes once in an epoch")?;
    }
    Ok(())
}

/// Checks this node's candidacy and its manual failover.
fn check_election(cluster: &Cluster, before: &Snapshot, after: &Snapshot) -> Checked {
    let members = &cluster.members;
    if let Some((old, new)) = before.failover_deadline.zip(after.failover_deadline) {
        // The primary resumes its writes by the first deadline.
        let is_another = old <= after.now || before.primary != after.primary;
        ensure(is_another || old == new, "a manual failover is never prolonged")?;
    }
    ensure(
        after.primary.is_some() || cluster.unconfirmed_owners.is_empty(),
        "a new primary has settled the slots that its predecessor was moving",
    )?;
    let Some(election) = &cluster.election else { return Ok(()) };
    ensure(Some(election.primary) == after.primary, "a replica stands only for the place of its primary")?;
    if after.requests_sent > before.requests_sent && !members.is_partial_mesh() {
        ensure(
            after.fails_sent > before.fails_sent || !cluster.has_current_failure(election.primary),
            "voters hear of a failure before the request for their votes",
        )?;
    }
    // The rest concerns an election that has started in this turn.
    let Some(epoch) = election.epoch else { return Ok(()) };
    if after.election_epoch == before.election_epoch {
        return Ok(());
    }
    ensure(epoch > before.current_epoch, "each election has a new epoch")?;
    if let Some(group) = cluster.group {
        let place = group.seat.0 as u64;
        let count = group.seat.1.max(1) as u64;
        return ensure(epoch.0 % count == place % count, "the members of a group stand in different epochs");
    }
    let Some(failed) = members.failed_since(election.primary) else { return Ok(()) };
    if election.is_manual {
        return Ok(());
    }
    ensure(cluster.replication.has_synced, "only a replica with its shard's data stands by itself")?;
    let is_first = || members.owners().all(|owner| owner.id >= election.primary || !owner.is_failed());
    ensure(
        before.is_candidate || after.now > failed || members.is_partial_mesh() || is_first(),
        "of several failed shards, only the first stands at once",
    )?;
    let is_unheard = |node: &Member| {
        let is_rival = node.id != after.id && node.is_healthy() && !node.no_failover && node.repl_offset > 0;
        is_rival && node.offset_reported_at.is_some_and(|at| at < failed)
    };
    ensure(
        after.now.since(failed) >= cluster.election_delay_min()
            || !members.replicas_of(election.primary).any(is_unheard),
        "a replica stands early only if it knows the last offsets of the others",
    )
}

/// Checks that the election timeout grows, so that even slow votes come in time for some election.
fn check_backoff(
    cluster: &Cluster,
    before: &Snapshot,
    after: &Snapshot,
    attempts: &mut Option<(Nanos, u32)>,
) -> Checked {
    let has_begun = after.election_epoch.is_some() && after.election_epoch != before.election_epoch;
    let is_overtaken = !has_begun && after.next_election_at != before.next_election_at;
    let can_win = cluster.election.as_ref().is_some_and(|election| !election.is_manual)
        && cluster.members.tally().healthy_voters >= cluster.members.quorum();
    if !can_win || is_overtaken || !cluster.has_quick_elections || before.primary != after.primary {
        *attempts = None;
    } else if has_begun {
        let timeout = after.next_election_at.since(after.now);
        let (first, count) = attempts.get_or_insert((timeout, 0));
        *count += 1;
        ensure(
            *count <= ELECTIONS_PER_DOUBLING_MAX || timeout >= (*first + *first).min(LONG_ELECTION_TIMEOUT),
            "a candidate whose elections keep expiring waits longer",
        )?;
    }
    Ok(())
}

/// Checks `cluster_state`, and the majority on which it rests.
fn check_state(cluster: &Cluster, before: &Snapshot, justified_at: &mut u64) -> Checked {
    let members = &cluster.members;
    let tally = cluster.members.tally();
    let seats = tally.voters + members.awaiting_successor.len();
    ensure(2 * members.quorum() > seats, "any two majorities have a voter in common")?;
    let is_covered = members.assigned_slots() == SLOT_COUNT && tally.failed_owners == 0;
    if !cluster.is_ok()
        || 2 * tally.healthy_voters > seats && (is_covered || !cluster.options.require_full_coverage)
    {
        *justified_at = cluster.ticks;
    }
    ensure(
        cluster.ticks - *justified_at <= STATE_LAG_TICKS_MAX,
        "a node serves only with a majority, and with the coverage that it requires",
    )?;
    if !(before.is_restarted_primary && cluster.is_ok() && members.me().is_voter()) {
        return Ok(());
    }
    let heard = cluster
        .availability
        .majority_since()
        .ok_or("a restarted primary hears a majority before it serves")?;
    let waited = cluster.now.mono.since(heard);
    let has_lost_files = cluster.replication.has_lost_files;
    let policy = cluster.options.management.as_ref().filter(|it| has_lost_files && !it.discards_lost_slots);
    let patience = |replica: &Member| match policy {
        _ if replica.no_failover || replica.has_vanished() => Nanos::ZERO,
        _ if replica.is_healthy() && replica.is_loading => cluster.options.manual_failover_timeout,
        Some(_) if !replica.is_healthy() => Nanos(u64::MAX),
        _ => Nanos::ZERO,
    };
    let knows_offset = cluster.replication.offset_at_start.is_some() && cluster.group.is_none();
    ensure(
        !knows_offset || members.replicas_of(cluster.my_id()).all(|replica| waited >= patience(replica)),
        "a restarted primary waits for a replica that may have more data",
    )
}

/// Compares the table with that after the last turn, if it is small.
fn check_table(cluster: &Cluster, before: &Snapshot, after: &Snapshot, observed: &mut Observed) -> Checked {
    let nodes = cluster.members.in_places();
    let me = cluster.myself();
    if nodes.len() > COMPARED_MEMBERS_MAX || cluster.members.is_partial_mesh() {
        observed.entries = Vec::new();
        observed.unique_at = cluster.ticks;
        observed.forgotten.clear();
        return Ok(());
    }
    let collides = |node: &Member| {
        node.config_epoch == me.config_epoch
            && node.id > me.id
            && node.is_voter()
            && node.is_healthy()
            && node.pong_received.is_some_and(|at| after.now.since(at) < cluster.options.node_timeout)
    };
    if !(me.is_voter() && nodes.iter().any(collides)) || cluster.may_have_been_replaced() {
        observed.unique_at = cluster.ticks;
    }
    let lasted = Nanos((cluster.ticks - observed.unique_at) * TICK.0);
    ensure(
        lasted <= cluster.options.node_timeouts(COLLISION_NODE_TIMEOUTS_MAX),
        "no two owners keep one epoch",
    )?;
    let entries = || nodes.iter().map(|node| Entry::of(node, me));
    if !entries().eq(observed.entries.iter().copied()) {
        let new: Vec<Entry> = entries().collect();
        let owned: usize = new.iter().map(|entry| entry.slots).sum();
        ensure(owned == cluster.members.assigned_slots(), "a slot has at most one owner")?;
        if !observed.entries.is_empty() {
            check_arrivals(cluster, observed, after.meets > before.meets)?;
            check_changes(cluster, observed, &new, after.received > before.received)?;
            check_granted_votes(cluster, &observed.entries, &new, before)?;
            if after.received > before.received {
                check_news(cluster, observed, &new)?;
            }
        }
        observed.entries = new;
        observed.own_slots = me.slots.clone();
    }
    let is_returning = |id: &NodeId| {
        cluster.forgotten.contains_key(id)
            && cluster.unconfirmed_nodes.contains_key(id)
            && !observed.unconfirmed.contains(id)
    };
    ensure(!observed.forgotten.iter().any(is_returning), "gossip does not bring a forgotten node back")?;
    observed.forgotten.clear();
    observed.forgotten.extend(cluster.forgotten.keys());
    observed.own_host.clone_from(&me.host);
    observed.unconfirmed.clear();
    observed.unconfirmed.extend(cluster.unconfirmed_nodes.keys());
    Ok(())
}

/// Checks that membership is closed. In a managed cluster, seeds and the manager bring nodes too.
fn check_arrivals(cluster: &Cluster, observed: &Observed, was_met: bool) -> Checked {
    let had_handshake = observed.entries.iter().any(|entry| !entry.has_joined);
    for node in
        cluster.members.peers().filter(|node| observed.entries.iter().all(|entry| entry.id != node.id))
    {
        match node.join_state {
            _ if cluster.is_managed() => ensure(
                !node.is_managed || cluster.membership.cluster_id().is_some(),
                "two nodes without a cluster do not meet",
            )?,
            JoinState::Handshake { meet, .. } => ensure(
                meet || was_met || !cluster.unconfirmed_nodes.is_empty(),
                "a handshake follows a MEET or a member's gossip",
            )?,
            JoinState::Joined => ensure(
                had_handshake || observed.unconfirmed.contains(&node.id),
                "a new member has answered a handshake, or was named twice",
            )?,
        }
    }
    Ok(())
}

fn find(entries: &[Entry], id: NodeId) -> Option<Entry> {
    entries.iter().find(|entry| entry.id == id).copied()
}

/// Compares two votes in a row for the place of one primary.
fn check_granted_votes(cluster: &Cluster, old: &[Entry], new: &[Entry], before: &Snapshot) -> Checked {
    let votes = old.iter().filter_map(|was| Some((was.vote?, find(new, was.id)?.vote?)));
    for (earlier, later) in votes.filter(|(earlier, later)| earlier.candidate != later.candidate) {
        ensure(cluster.last_vote_epoch > before.last_vote_epoch, "a node votes once in an epoch")?;
        let may_win =
            [old, new].iter().all(|table| find(table, earlier.candidate).is_some_and(|it| it.is_healthy));
        // Otherwise a forced vote may lie between them.
        let is_next = later.earlier_votes == earlier.earlier_votes.saturating_add(1);
        ensure(
            later.is_forced
                || !(may_win && is_next)
                || later.granted_at.since(earlier.granted_at) >= cluster.vote_lease(earlier),
            "a candidate has time to win before its voter supports a rival",
        )?;
    }
    Ok(())
}

/// Checks what messages have changed about the peers.
fn check_news(cluster: &Cluster, observed: &mut Observed, new: &[Entry]) -> Checked {
    let old = &observed.entries[..];
    let me = cluster.myself();
    // A handshake and the manager's table are believed as they are.
    let is_gossip = !cluster.is_managed() && old.iter().all(|entry| entry.has_joined);
    for (was, is) in old[1..].iter().filter_map(|was| Some((was, find(new, was.id)?))) {
        if is_gossip && is.primary != was.primary {
            let above = is.primary.and_then(|id| find(&new[1..], id)?.primary.filter(|_| id != is.id));
            ensure(above != Some(is.id), "no two nodes count as replicas of each other")?;
        }
        if is_gossip && is.has_my_address {
            ensure(
                was.has_my_address || observed.own_host != me.host,
                "no peer moves to this node's address",
            )?;
        }
        if is.config_epoch != me.config_epoch || is.slots == 0 || is.id < me.id {
            continue;
        }
        let rival = Some((is.id, is.config_epoch));
        if is.config_epoch > was.config_epoch {
            observed.rival = rival;
        } else if observed.rival == rival && was.owes_pong && !is.owes_pong {
            ensure(
                observed.unique_at == cluster.ticks,
                "a collision of epochs ends with the rival's next answer",
            )?;
        }
    }
    Ok(())
}

/// Checks the changes of roles, slots and failure reports. Without `has_heard`, no message has come, and the
/// turn was that of a timer or of an operator.
fn check_changes(cluster: &Cluster, observed: &Observed, new: &[Entry], has_heard: bool) -> Checked {
    let old = &observed.entries[..];
    let my_old = old[0];
    let my_new = new[0];
    for was in &old[1..] {
        let Some(is) = find(new, was.id) else {
            let is_successor =
                |it: &Entry| it.primary == Some(was.id) && !it.is_failed && find(new, it.id).is_some();
            let is_needed = was.slots > 0 && old[1..].iter().any(is_successor);
            ensure(has_heard || !is_needed, "an owner is not forgotten while a replica can replace it")?;
            continue;
        };
        ensure(is.latest_epoch >= was.latest_epoch, "no message counts after a later one of its sender")?;
        if was.primary.is_some() && is.primary.is_some() && my_new.slots == my_old.slots {
            ensure(is.slots <= was.slots || !has_heard, "only primaries claim slots")?;
        }
        if let Some(successor) =
            is.primary.and_then(|id| find(old, id)).filter(|it| it.primary == Some(was.id))
        {
            let has_won = find(new, successor.id).is_none_or(|it| it.config_epoch > successor.config_epoch);
            ensure(
                was.primary.is_some() || has_won || is.config_epoch > was.config_epoch,
                "a primary and its replica swap roles only under a new epoch",
            )?;
        }
        // Only SETSLOT is judged. After DELSLOTS and ADDSLOTS, the epoch is left to the operator.
        let has_taken = my_new.slots == my_old.slots + 1 && cluster.probes.has(ClusterProbe::SlotMoved);
        if !has_heard && has_taken && is.slots < was.slots && my_old.primary.is_none() {
            ensure(
                my_new.config_epoch >= was.config_epoch,
                "a slot is taken under an epoch that its owner accepts",
            )?;
        }
        if !has_heard && is.last_report < was.last_report && old.iter().all(|it| find(new, it.id).is_some()) {
            let has_expired =
                was.last_report.is_none_or(|at| cluster.now.mono.since(at) > cluster.options.node_timeout);
            ensure(has_expired, "a failure report counts until the other voters can have made theirs")?;
        }
    }
    let successor = observed.own_slots.iter().next().and_then(|slot| cluster.owner(slot));
    let is_replaced = successor
        .is_some_and(|successor| successor.is_voter() && cluster.members.same_shard(successor.id, my_new.id));
    ensure(
        !(has_heard && is_replaced && my_new.slots == 0 && my_new.primary.is_none()),
        "a primary follows the node of its shard that has taken its slots",
    )
}
