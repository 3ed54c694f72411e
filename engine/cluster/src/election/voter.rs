//! How a primary votes. It votes for a replica of a failed primary, if no other node has claimed the slots
//! with a newer epoch, and if it has not voted in this epoch. The vote is on disk before it is sent.

use squall_clock::Nanos;

use super::candidate::{DOUBLINGS_MAX, SPLITS_PER_DOUBLING};
use crate::cluster::Cluster;
use crate::durability::Deferred;
use crate::member::{Member, Vote};
use crate::probes::ClusterProbe;
use crate::wire::{Body, Header};
use crate::{Epoch, NodeId};

/// For how long a vote excludes other replicas of the same primary, in node timeouts.
const VOTE_LEASE_NODE_TIMEOUTS: u64 = 2;
/// Upper bound of that time where all voters are Squall's: a losing candidate retries soon, a winner is
/// announced at once. After `SPLITS_PER_DOUBLING` votes it doubles with each further one.
const QUICK_VOTE_LEASE_MAX: Nanos = Nanos::from_secs(3);
/// How often a vote may be given to the same candidate again while another one is waiting.
const RENEWALS_MAX: u32 = 4;
/// A refused candidate counts as waiting for this long after its latest request, or for the lease if that is
/// longer.
const OTHER_CANDIDATE_TTL: Nanos = Nanos::from_secs(5);

impl Cluster {
    /// Votes for the sender, unless a rule forbids it. A refusal gets no reply.
    pub(crate) fn handle_vote_request(&mut self, request: &Header) {
        let candidate = request.sender;
        match self.vote_refusal(request) {
            Some(reason) => {
                self.probes.insert(ClusterProbe::VoteRefused);
                self.notice(format!("Failover auth denied to {candidate}: {reason}"));
            }
            None => {
                let now = self.now.mono;
                let primary = request.primary.expect("requests without a primary are refused");
                self.last_vote_epoch = self.current_epoch;
                let failed = self.members.failed_since(primary);
                if let Some(node) = self.members.get_mut(primary) {
                    let last_vote = node.last_vote.as_deref();
                    let previous = last_vote.filter(|vote| failed.is_some_and(|at| at <= vote.granted_at));
                    let earlier_votes = previous.map_or(0, |vote| vote.earlier_votes.saturating_add(1));
                    let earlier = last_vote.filter(|vote| vote.candidate == candidate);
                    let renewals =
                        earlier.map_or(0, |vote| vote.renewals + u32::from(vote.other_candidate.is_some()));
                    node.last_vote = Some(Box::new(Vote {
                        candidate,
                        granted_at: now,
                        is_forced: request.message_flags.force_vote,
                        renewals,
                        earlier_votes,
                        other_candidate: None,
                    }));
                }
                let epoch = self.current_epoch;
                self.notice(format!("Failover auth granted to {candidate} for epoch {epoch}"));
                // The vote waits for the disk. Otherwise:
                // 1. B votes for A1 in epoch 5, and crashes before nodes.conf has the vote.
                // 2. B restarts and votes for A2 in epoch 5. Both win, and neither claim beats the other.
                self.durability.defer(Deferred::SendVote { candidate, epoch });
            }
        }
    }

    /// Why the request is refused; `None`: this node votes for the candidate.
    fn vote_refusal(&mut self, request: &Header) -> Option<String> {
        // The leader of a group whose slots still belong to the former primary votes in its place.
        let speaks_for_primary =
            self.leads_group() && self.members.my_primary().is_some_and(Member::is_voter);
        if !self.members.me().is_voter() && !speaks_for_primary {
            return Some("I do not vote".to_owned());
        }
        let current = self.current_epoch;
        let requested = request.current_epoch;
        // This node remembers only its last vote, so an earlier epoch may already have another winner.
        if requested < current {
            return Some(format!("reqEpoch ({requested}) < curEpoch({current})"));
        }
        // One vote in an epoch, for whichever shard, gives each epoch at most one winner. So any two elected
        // claims can be ordered.
        if self.last_vote_epoch >= current {
            return Some(format!("already voted for epoch {current}"));
        }
        // The candidate's primary has taken the same epoch without a vote since the election began, as after a collision.
        // Neither of their claims would beat the other, and both would stay primaries.
        if request.config_epoch >= requested {
            return Some(format!("its master has taken epoch {requested} itself"));
        }
        let Some(primary) = request.primary else { return Some("it is a master node".to_owned()) };
        let Some(primary) = self.members.joined(primary) else {
            return Some("I don't know its master".to_owned());
        };
        // The candidate may hold its primary for failed long after that has recovered. Replacing it would
        // lose the writes that the candidate lacks. An operator or a group can overrule this.
        if !primary.is_failed() && !request.message_flags.force_vote {
            return Some("its master is up".to_owned());
        }
        let id = primary.id;
        // An operator or a group has chosen a forced candidate, so it need not wait for a rival's lease.
        if !request.message_flags.force_vote
            && let Some(reason) = self.refusal_by_earlier_vote(request, id)
        {
            return Some(reason);
        }
        // The candidate must not ask for slots that have a newer owner:
        // 1. A1 replaces A in epoch 5, and accepts writes. A2 is cut off, and misses that.
        // 2. A2 returns and asks for A's slots in epoch 6.
        // 3. A2 wins them, and A1's writes are lost.
        let newer = self.members.owner_ranges(&request.slots).find_map(|((slot, _), owner)| {
            let owner = owner.filter(|owner| owner.config_epoch > request.config_epoch)?;
            Some((slot, owner.id, owner.config_epoch))
        });
        let (slot, owner, epoch) = newer?;
        // The candidate may not hear the newer owner. Without being told, it would repeat the same request
        // for ever.
        self.send_update(request.sender, owner);
        Some(format!("slot {slot} epoch ({epoch}) > reqEpoch ({})", request.config_epoch))
    }

    /// Why an earlier vote for a replica of this primary forbids the new one, if it does.
    ///
    /// A vote excludes other candidates for a while, the **lease**, even in later epochs. Otherwise:
    ///
    /// 1. A1 wins epoch 5 and accepts writes, but the voters have not heard its claim yet.
    /// 2. A2 wins epoch 6 and takes the slots from A1, whose writes are lost.
    ///
    /// Each new vote for the same candidate renews the lease, so two candidates that hold half of the voters
    /// each could block each other for ever. Therefore a voter stops renewing while a better candidate waits,
    /// by an order that all voters share. It also stops after `RENEWALS_MAX` renewals, because a candidate
    /// that not all voters hear may never win.
    fn refusal_by_earlier_vote(&mut self, request: &Header, primary: NodeId) -> Option<String> {
        let candidate = request.sender;
        let vote = *self.members.get(primary)?.last_vote.as_deref()?;
        let now = self.now.mono;
        let lease = self.vote_lease(vote);
        let is_healthy = |id: NodeId| self.members.get(id).is_some_and(Member::is_healthy);
        if vote.candidate != candidate {
            let age = now.since(vote.granted_at);
            // A candidate that does not answer is not waited for, or its failure would delay the next
            // replica.
            if age >= lease || !is_healthy(vote.candidate) {
                return None;
            }
            let voted = Some(Box::new(Vote { other_candidate: Some((candidate, now)), ..vote }));
            self.members.known_mut(primary).last_vote = voted;
            let wait = lease.as_millis() - age.as_millis();
            return Some(format!("can't vote about this master before {wait} milliseconds"));
        }
        let (other, requested_at) = vote.other_candidate?;
        let offset = self.members.get(other)?.repl_offset;
        // The other candidate is better with a higher offset or, with an equal one, with a smaller id. That
        // is why the ids are crossed.
        let is_better = (offset, candidate) > (request.repl_offset, other);
        let waits = is_healthy(other) && now.since(requested_at) < OTHER_CANDIDATE_TTL.max(lease);
        if waits && (is_better || vote.renewals >= RENEWALS_MAX) {
            return Some(format!("it is the turn of {other}"));
        }
        None
    }

    /// How long a vote excludes other candidates for the same primary.
    pub(crate) fn vote_lease(&self, vote: Vote) -> Nanos {
        let lease = self.options.node_timeouts(VOTE_LEASE_NODE_TIMEOUTS);
        let doublings = vote.earlier_votes.saturating_sub(SPLITS_PER_DOUBLING).min(DOUBLINGS_MAX);
        let quick = Nanos(QUICK_VOTE_LEASE_MAX.0 << doublings);
        if self.has_quick_elections { lease.min(quick) } else { lease }
    }

    /// Sends a vote, now that it is on disk. It is dropped if the epoch has changed meanwhile: the header
    /// would name the later epoch, and the candidate could count the vote for an election in which this node
    /// has not voted.
    pub(crate) fn send_vote(&mut self, candidate: NodeId, epoch: Epoch) {
        if let Some(header) = self.header().filter(|header| header.current_epoch == epoch) {
            // In a partial mesh the vote returns on the candidate's own link. One that this node has opened
            // on demand has not shown which node is at its other end.
            let inbound = self.members.get(candidate).and_then(|node| node.inbound_link);
            if !self.members.is_partial_mesh() {
                self.send_to(candidate, &header, &Body::Vote);
            } else if let Some(link) = inbound {
                self.send_on(link, &header, &Body::Vote);
            }
        }
    }
}
