//! Elections, at the replica of a failed primary. By default the replica waits so that the failure can spread
//! and better replicas can start first: half a second, up to half a second more at random, and one second for
//! each replica with a higher offset.
//!
//! The order matters because voters do not compare offsets: the replica that asks first wins, and whatever
//! only the others had is lost.
//!
//! Where all voters are Squall nodes, most of that wait is unnecessary: the candidate sends FAIL together
//! with its vote request, and the replicas tell one another their offsets. The best one starts as soon as it
//! knows that it is the best; the others follow in their order.
//!
//! The log of Valkey 9.1 shows that its best replica starts early too, and that all its delays shrink with a node timeout
//! below 15 s. An imitation of Valkey does both.

use std::collections::BTreeSet;

use rand_core::Rng;
use squall_clock::{Mono, Nanos};

use crate::cluster::{Cluster, TICK};
use crate::durability::Deferred;
use crate::event::Event;
use crate::member::Member;
use crate::probes::ClusterProbe;
use crate::wire::{Body, Header};
use crate::{Epoch, NodeId};

const ELECTION_DELAY_MIN: Nanos = Nanos::from_millis(500);
/// In Valkey, the shortest delay is the node timeout divided by this number, if that is less.
const VALKEY_DELAY_DIVISOR: u64 = 30;
const ELECTION_JITTER_MS: u64 = 500;
/// What each rank adds to the turn of a shard in a partial mesh.
const DELAY_PER_RANK: Nanos = Nanos::from_secs(1);
/// Delay between the elections of different shards among Squall nodes, so that each of them can get all
/// votes.
const SHARD_STAGGER: Nanos = Nanos::from_millis(20);
/// In a partial mesh a candidate has to open links first, so the delay grows by another `SHARD_STAGGER` for
/// each this many nodes.
const NODES_PER_STAGGER: u64 = 200;
/// How long a candidate first waits for votes among Squall nodes; they take a round trip and two writes to
/// disk. The time doubles as elections keep expiring, or else late votes would always be for an abandoned
/// epoch.
const QUICK_ELECTION_TIMEOUT: Nanos = Nanos::from_secs(1);
/// The timeout stops growing at about 20 minutes.
pub(super) const DOUBLINGS_MAX: u32 = 10;
/// The weight of an expired election without any vote, which is also the weight that doubles the timeout.
///
/// An election with some votes was probably split with a rival, and a longer timeout would not help. So it
/// weighs only 1 at first. If such elections go on, it is likelier that some voters are slow, and their
/// weight grows up to this number.
pub(super) const SPLITS_PER_DOUBLING: u32 = 8;
/// How many elections may expire before the timeout grows. The voters may just have restarted, or be bound to
/// a rival.
const TIMEOUTS_BY_CHANCE: u32 = 2;
const ELECTION_TIMEOUT_MIN: Nanos = Nanos::from_secs(2);

/// A replica's attempt to replace its primary. It is scheduled first, and starts when it asks for votes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Election {
    /// The primary to replace.
    pub(crate) primary: NodeId,
    starts_at: Mono,
    /// How many shards of a partial mesh go first, and when this one stops waiting for them.
    turn: Option<(usize, Mono)>,
    /// How many other replicas of the primary go first.
    rank: usize,
    /// Whether the election belongs to a manual failover, for which the primary need not have failed.
    pub(crate) is_manual: bool,
    /// Whether the election waits for no other replica: the failover is manual, or a group has already chosen
    /// this node.
    is_immediate: bool,
    /// The epoch in which the votes are asked for. `None` until the election has started.
    pub(crate) epoch: Option<Epoch>,
    votes: BTreeSet<NodeId>,
    /// The summed weights of the earlier elections for this primary that expired although a majority was
    /// reachable: see `SPLITS_PER_DOUBLING`.
    timeouts: u32,
    /// How many of those elections got some votes.
    splits: u32,
    /// Another node has won this epoch, so waiting longer would not have helped.
    is_overtaken: bool,
}

impl Election {
    pub fn has_started(&self) -> bool {
        self.epoch.is_some()
    }

    /// When the election is to start. In a partial mesh that is not before its shard's turn, plus the delay
    /// for its rank.
    fn start(&self) -> Mono {
        let turn =
            |(_, at)| at + Nanos(DELAY_PER_RANK.0 * if self.is_immediate { 0 } else { self.rank as u64 });
        self.starts_at.max(self.turn.map_or(Mono(0), turn))
    }

    /// When the election starts or, once it has started, when it expires.
    pub(crate) fn deadline(&self, next_election_at: Mono) -> Mono {
        if self.has_started() { next_election_at } else { self.start() }
    }
}

impl Cluster {
    /// Schedules, starts, restarts or cancels the election, depending on the time and on the primary's state.
    pub(crate) fn poll_election(&mut self) {
        let now = self.now.mono;
        let is_manual = self.manual_failover.as_ref().is_some_and(|manual| manual.can_start);
        let Some(primary) = self.replaceable_primary(is_manual) else {
            self.election = None;
            return;
        };
        let mut timeouts = 0;
        let mut splits = 0;
        match &self.election {
            // Votes for the place of another primary must not count for this one. And a manual failover does
            // not wait for the delay of an automatic election.
            Some(election) if election.primary != primary || (is_manual && !election.is_manual) => {
                self.election = None
            }
            Some(election) if election.has_started() && now < self.next_election_at => return,
            Some(election) if election.has_started() => {
                // The election has expired. That speaks for a longer timeout only if it could have been won.
                // With slow disks and a fixed timeout, the votes would always arrive for an abandoned epoch.
                let was_too_short = !election.is_overtaken && self.reaches_majority();
                let weight = if election.votes.is_empty() {
                    SPLITS_PER_DOUBLING
                } else {
                    election.splits.saturating_sub(TIMEOUTS_BY_CHANCE).clamp(1, SPLITS_PER_DOUBLING)
                };
                timeouts = election.timeouts + weight * u32::from(was_too_short);
                splits = election.splits + u32::from(was_too_short && !election.votes.is_empty());
                self.probes.insert(ClusterProbe::ElectionLost);
                self.warning("Failover attempt expired");
                self.election = None;
            }
            Some(_) | None => {}
        }
        if self.election.is_none() {
            // An election that was cancelled early still makes the next one wait. Otherwise a primary that
            // fails and recovers again and again would start one each time.
            if now < self.next_election_at && !is_manual {
                return;
            }
            self.schedule_election(primary, is_manual, timeouts, splits);
        }
        self.update_rank();
        if self.members.is_partial_mesh() && !is_manual {
            self.update_turn(primary);
        }
        if self.election.as_ref().is_none_or(|election| now < election.start()) {
            return;
        }
        if is_manual || !self.streams_from_returned_primary(primary) {
            return self.start_election();
        }
        // The election is looked at again with each tick, in case the primary fails anew.
        self.election.as_mut().expect("an election was scheduled").starts_at = now + TICK;
        if self.manual_failover.is_none() {
            self.notice(
                "The failed primary has returned, and is asked to pause its writes for the election.",
            );
            self.begin_manual_failover(primary, false);
        }
    }

    /// The primary that this node may stand to replace: its own, if that owns slots and has failed or takes
    /// part in a manual failover.
    fn replaceable_primary(&self, is_manual: bool) -> Option<NodeId> {
        let me = self.members.me();
        let primary = self.members.get(me.primary?)?;
        // In a group, only the elected leader is known to have every acknowledged write. It stands whether or
        // not the former primary has failed, and no other member ever does.
        if self.group.is_some() {
            let may_replace = self.leads_group() && !primary.slots.is_empty();
            return if may_replace { Some(primary.id) } else { None };
        }
        let may_replace = is_manual || (primary.is_failed() && !self.options.no_failover);
        // A primary without slots has nothing to take over. It may have been replaced already.
        if !may_replace || primary.slots.is_empty() {
            return None;
        }
        // An operator may choose a replica without a recent copy.
        if is_manual || self.has_eligible_copy() { Some(primary.id) } else { None }
    }

    /// Whether enough voters answer for an election. A candidate in a minority does not back off, so that it
    /// wins soon after the partition heals.
    fn reaches_majority(&self) -> bool {
        self.members.tally().healthy_voters + usize::from(self.leads_group()) >= self.members.quorum()
    }

    /// The fixed part of an election's delay. The random part is up to as long, and each rank adds twice as much.
    pub(crate) fn election_delay_min(&self) -> Nanos {
        if !self.options.imitates_valkey {
            return ELECTION_DELAY_MIN;
        }
        Nanos(self.options.node_timeout.0 / VALKEY_DELAY_DIVISOR)
            .clamp(Nanos::from_millis(1), ELECTION_DELAY_MIN)
    }

    fn delay_for_ranks(&self, ranks: usize) -> Nanos {
        Nanos(2 * self.election_delay_min().0 * ranks as u64)
    }

    /// Whether no two replicas have one rank, and the best one starts as soon as it knows that it is the best.
    fn has_early_elections(&self) -> bool {
        self.has_quick_elections || self.options.imitates_valkey
    }

    fn schedule_election(&mut self, primary: NodeId, is_manual: bool, timeouts: u32, splits: u32) {
        let now = self.now.mono;
        let rank = self.my_rank(primary);
        let delay_min = self.election_delay_min();
        let jitter = Nanos::from_millis(u64::from(self.rng.next_u32()) % delay_min.as_millis());
        let jitter = self.options.election_delay.unwrap_or(jitter);
        let is_immediate = is_manual || self.leads_group();
        let delay = if is_immediate { Nanos::ZERO } else { delay_min + jitter + self.delay_for_ranks(rank) };
        self.election = Some(Election {
            primary,
            starts_at: now + delay,
            rank,
            is_manual,
            is_immediate,
            timeouts,
            splits,
            ..Election::default()
        });
        if !is_immediate {
            self.notice(format!(
                "Start of election delayed for at most {} milliseconds (rank #{rank}, offset {}).",
                delay.as_millis(),
                self.replication.offset
            ));
            // Tells the other replicas this node's offset; they answer with theirs.
            self.announce_offset();
        }
    }

    /// Recomputes the start from the offsets that the other replicas have announced meanwhile.
    fn update_rank(&mut self) {
        let has_rank = |election: &Election| !election.has_started() && !election.is_immediate;
        let Some(election) = self.election.clone().filter(has_rank) else { return };
        let rank = self.my_rank(election.primary);
        let mut starts_at = election.starts_at;
        // A better replica has become known, and has to get its head start.
        if rank > election.rank {
            starts_at = starts_at + self.delay_for_ranks(rank - election.rank);
        }
        // The best replica need not wait once it knows the final offsets of the others.
        let is_ready = rank == 0 && !self.may_be_catching_up(election.primary);
        if self.has_early_elections() && is_ready && self.members.have_siblings_reported(election.primary) {
            let turn = if self.members.is_partial_mesh() {
                self.now.mono
            } else {
                self.turn_of_shard(election.primary)
            };
            starts_at = starts_at.min(turn);
        }
        let election = self.election.as_mut().expect("looked at above");
        election.rank = election.rank.max(rank);
        election.starts_at = starts_at;
    }

    /// Hundreds of shards may have failed together, and a voter has one vote in an epoch. So each shard
    /// starts when the one before it has won. The time only passes over those that do not win.
    fn update_turn(&mut self, primary: NodeId) {
        let ahead = self.members.unhealthy_owners_before(primary);
        let stagger = SHARD_STAGGER.0 * (1 + self.members.len() as u64 / NODES_PER_STAGGER);
        let election = self.election.as_mut().expect("an election was scheduled");
        // The wait begins anew whenever one of the shards ahead has won, or another has failed.
        if election.turn.is_none_or(|(before, _)| before != ahead) {
            election.turn = Some((ahead, self.now.mono + Nanos(stagger * ahead as u64)));
        }
    }

    /// How many replicas of the primary go before this one: those with a higher offset and, with early
    /// elections, those with the same offset and a smaller id.
    pub(super) fn my_rank(&self, primary: NodeId) -> usize {
        let myself = self.my_id();
        let offset = self.replication.offset;
        let goes_first = |node: &&Member| {
            let has_priority = node.repl_offset > offset
                || (self.has_early_elections() && node.repl_offset == offset && node.id < myself);
            node.id != myself && !node.no_failover && !node.is_failed() && has_priority
        };
        self.members.replicas_of(primary).filter(goes_first).count()
    }

    /// When the election of this shard may begin: after those of failed primaries with smaller ids.
    /// Otherwise:
    ///
    /// 1. A and B fail together, and A1 and B1 both ask for votes in epoch 5.
    /// 2. Each voter has one vote in that epoch. They split, and both elections expire.
    ///
    /// Suspected primaries count too, since other nodes may already know that they have failed.
    fn turn_of_shard(&self, primary: NodeId) -> Mono {
        let goes_first = |node: &&Member| !node.is_healthy() && node.id < primary;
        let earlier: Vec<NodeId> = self.members.owners().filter(goes_first).map(|node| node.id).collect();
        // Where such a failure has only just become known, its election has only just begun.
        let known = earlier.iter().chain([&primary]).filter_map(|id| self.members.failed_since(*id));
        known.max().unwrap_or(self.now.mono) + Nanos(SHARD_STAGGER.0 * earlier.len() as u64)
    }

    /// Takes a new epoch for the election. The votes are requested when that is on disk.
    fn start_election(&mut self) {
        let now = self.now.mono;
        let timeout = self.options.node_timeout;
        self.current_epoch = self.current_epoch.next();
        let primary = self.election.as_ref().expect("an election was scheduled").primary;
        let is_taking_slots = self.migrations.is_about_to_take_slots()
            || self.unconfirmed_owners.values().any(|unconfirmed| unconfirmed.owner == primary);
        // A primary takes an epoch without any vote when it imports slots. So one epoch is skipped if it may
        // just have done that:
        // 1. A imports slots under epoch 7, and not all nodes have heard of it yet.
        // 2. A1 knows only epoch 6, and wins epoch 7.
        // 3. A and A1 claim the same slots under the same epoch, and neither claim beats the other.
        if std::mem::take(&mut self.migrations.has_seen_taking) || is_taking_slots {
            self.current_epoch = self.current_epoch.next();
        }
        if let Some(group) = self.group {
            self.current_epoch = group.own_epoch_from(self.current_epoch);
        }
        let epoch = self.current_epoch;
        let election = self.election.as_mut().expect("an election was scheduled");
        election.epoch = Some(epoch);
        let election_timeout = if self.has_quick_elections {
            // The jitter makes candidates of shards that failed together retry at different times.
            let jitter = Nanos::from_millis(u64::from(self.rng.next_u32()) % ELECTION_JITTER_MS);
            let expired = election.timeouts / SPLITS_PER_DOUBLING;
            let doublings = expired.saturating_sub(TIMEOUTS_BY_CHANCE).min(DOUBLINGS_MAX);
            Nanos((QUICK_ELECTION_TIMEOUT + jitter).0 << doublings)
        } else {
            Nanos(timeout.0.saturating_mul(2)).max(ELECTION_TIMEOUT_MIN)
        };
        self.next_election_at = now + election_timeout;
        self.probes.insert(ClusterProbe::ElectionStarted);
        self.notice(format!("Starting a failover election for epoch {epoch}."));
        self.durability.defer(Deferred::RequestVotes { epoch });
    }

    /// Handles the news that another node has won `epoch`. If this node's election is lost by that, it need
    /// not wait for the timeout. It tries again after one `SHARD_STAGGER`.
    pub(crate) fn epoch_was_won(&mut self, epoch: Epoch) {
        // Members of different groups stand in different epochs at once, and the highest gets the votes.
        let is_lost = |own: Epoch| own == epoch || own < epoch && self.group.is_some();
        let mine = self.election.as_mut().filter(|election| election.epoch.is_some_and(is_lost));
        if let Some(election) = mine
            && self.has_quick_elections
        {
            election.is_overtaken = true;
            self.next_election_at = self.now.mono + SHARD_STAGGER;
        }
    }

    /// Asks for the votes, now that the new epoch is on disk. The election may have been replaced meanwhile.
    pub(crate) fn request_votes(&mut self, epoch: Epoch) {
        let Some(election) = self.election.clone().filter(|election| election.epoch == Some(epoch)) else {
            return;
        };
        // A partial mesh opens links to the voters only. With groups all nodes are asked, because any member
        // of a group may have become its leader, and vote for its former primary.
        let asks_all = !self.members.is_partial_mesh() || self.group.is_some();
        let is_asked = |node: &Member| asks_all || node.is_voter();
        // FAIL goes first, on the same links. A voter that had not heard of the failure yet would refuse, and
        // the election would have to expire.
        if self.has_current_failure(election.primary) {
            self.broadcast(&Body::Fail(election.primary), is_asked);
        }
        self.broadcast(&Body::VoteRequest, is_asked);
        if self.leads_group() {
            // The former primary's vote belongs to its group, which this node leads. So shards can elect even
            // when all their primaries have failed.
            self.add_vote(election.primary);
        }
    }

    /// Repeats the request of a group's leader in each tick. Another group may only now have elected the
    /// leader that can vote for it. The votes so far still count.
    pub(crate) fn repeat_vote_request(&mut self) {
        let Some(epoch) = self.election.as_ref().and_then(|election| election.epoch) else { return };
        // The first request has to wait until its epoch is on disk, and so does a repetition.
        if self.leads_group() && self.durability.saved.current_epoch >= epoch {
            self.request_votes(epoch);
        }
    }

    /// Counts the vote in a message.
    pub(crate) fn count_vote(&mut self, header: &Header) {
        let voter = self.members.voter_of(header);
        self.poll_manual_failover();
        let Some(election) = &self.election else { return };
        // Votes that come after the end of a manual failover do not count:
        // 1. A pauses its writes for A1, but the votes are delayed beyond the deadline.
        // 2. A1 tells A that it still follows, and A accepts writes again.
        // 3. The votes arrive, and A1 takes over without those writes.
        if election.is_manual && self.manual_failover.is_none() {
            return;
        }
        // A late vote of an earlier epoch does not count: its sender may have voted for a rival in this one.
        let is_current = election.epoch.is_some_and(|epoch| header.current_epoch >= epoch);
        if let Some(voter) = voter
            && is_current
        {
            self.add_vote(voter);
        }
    }

    fn add_vote(&mut self, voter: NodeId) {
        let Some(election) = self.election.as_mut() else { return };
        election.votes.insert(voter);
        let votes = election.votes.len();
        if votes >= self.members.quorum() {
            self.probes.insert(ClusterProbe::ElectionWon);
            self.notice("Failover election won: I'm the new master.");
            let election = self.election.take().expect("looked at above");
            self.take_over_primary(election.primary, election.epoch.expect("the election has started"));
        }
    }

    /// Takes the role and the slots of the primary under `epoch`. It is announced once it is on disk.
    pub(crate) fn take_over_primary(&mut self, primary: NodeId, epoch: Epoch) {
        let myself = self.my_id();
        let slots = self.members.known(primary).slots.clone();
        let old = self.members.known_mut(primary);
        old.migrate_to = false;
        let has_siblings = self.members.replicas_of(primary).count() > 1;
        let me = self.members.me_mut();
        me.primary = None;
        me.config_epoch = me.config_epoch.max(epoch);
        me.migrate_to = has_siblings;
        me.last_vote = None;
        self.members.assign(&slots, Some(myself));
        self.apply_unconfirmed_owners(primary);
        self.resume_slot_migrations();
        self.election = None;
        self.manual_failover = None;
        self.durability.defer(Deferred::Promote);
    }

    /// Starts to act as the primary, now that the role is on disk.
    pub(crate) fn announce_promotion(&mut self) {
        // A higher claim may have made this node a replica again while the disk was busy.
        if !self.members.me().is_primary() {
            return;
        }
        let epoch = self.members.me().config_epoch;
        self.notice(format!("configEpoch set to {epoch} after successful failover"));
        self.push(Event::Promote);
        // All nodes are told, also in a partial mesh: the manager, which passes other news on, may be the
        // node that has failed.
        self.broadcast_pong(|_| true);
        self.update_availability();
    }
}
