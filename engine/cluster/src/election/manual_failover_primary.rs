//! A manual failover at the primary, started by an operator or by the primary itself. The primary blocks
//! clients' writes until it is replaced, or until it knows that it will not be. A timeout is not enough to
//! resume:
//!
//! 1. A pauses its writes, and A1 wins the election, but the news does not reach A.
//! 2. A's timeout passes, and it accepts writes again. They are lost when it hears of A1.
//!
//! So after the timeout the primary pings the replica and the voters, and resumes when one of these holds:
//!
//! - the replica answers that it still replicates this node, and has given the failover up;
//! - a majority of voters is still in the epoch in which the failover began, so they have not voted;
//! - two node timeouts have passed. By then a node that is cut off knows that it is in the minority, and
//!   serves no client.
//!
//! An imitation of Redis or Valkey resumes at the timeout, as they do.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use squall_clock::Mono;

use super::manual_failover_replica::FailoverKind;
use crate::cluster::Cluster;
use crate::event::Event;
use crate::wire::{Body, GossipKind, Header};
use crate::{Epoch, NodeId};

/// A primary that is cut off knows within this many node timeouts that it is in the minority.
const ISOLATION_NODE_TIMEOUTS: u64 = 2;

/// The state of a primary that blocks writes for a manual failover.
#[derive(Clone, Debug)]
pub(crate) struct FailoverPause {
    pub replica: NodeId,
    /// After this time the replica requests no votes, since its own timeout began earlier.
    pub deadline: Mono,
    /// The cluster's epoch when the failover began.
    epoch: Epoch,
    /// This node's replication offset, once writes are blocked.
    pub offset: Option<u64>,
    /// Nodes that were pinged after the deadline.
    pinged: BTreeSet<NodeId>,
    /// Voters whose answer shows that they have not voted.
    not_voted: BTreeSet<NodeId>,
}

impl Cluster {
    /// Asks the best replica to take over, because this primary shuts down or lacks writes. The request is a
    /// MFSTART, which otherwise a replica sends; it is sent again if the replica does not react. Only Squall
    /// nodes accept one from a primary.
    pub fn start_failover(&mut self, now: squall_clock::Now) -> Option<NodeId> {
        self.now = now;
        let myself = self.my_id();
        let is_able = |node: &&crate::Member| node.is_squall && node.outbound_is_open && node.is_healthy();
        let able = self.members.replicas_of(myself).filter(is_able);
        let successor = able.max_by_key(|node| (!node.no_failover, node.repl_offset, Reverse(node.id)))?.id;
        let header = self.header()?;
        self.send_to(successor, &header, &Body::ManualFailoverStart);
        self.save_if_due(false);
        Some(successor)
    }

    /// Handles MFSTART: a replica wants to replace this primary, or this replica's primary wants to be
    /// replaced.
    pub(crate) fn handle_failover_start(&mut self, sender: NodeId) {
        if self.members.me().primary != Some(sender) {
            return self.pause_for_replica(sender);
        }
        self.notice(format!("Primary {sender} is about to end, and asks for a manual failover."));
        if let Err(reason) = self.failover(FailoverKind::Coordinated, self.now) {
            self.warning(reason);
        }
    }

    /// Blocks writes for a replica that wants to take over. A repeated request of the same replica starts the
    /// pause anew, because the replica has a new deadline.
    fn pause_for_replica(&mut self, sender: NodeId) {
        let myself = self.my_id();
        let is_mine = self.members.get(sender).is_some_and(|node| node.primary == Some(myself));
        // One replica at a time: the end of the second one's attempt would resume the writes while the first
        // one could still win.
        let is_busy = self.failover_pause.as_ref().is_some_and(|pause| pause.replica != sender);
        if !is_mine || !self.members.me().is_primary() || is_busy || self.would_pass_over_writes(sender) {
            return;
        }
        self.notice(format!("Manual failover requested by replica {sender}."));
        self.failover_pause = Some(FailoverPause {
            replica: sender,
            deadline: self.now.mono + self.options.manual_failover_timeout,
            epoch: self.current_epoch,
            offset: None,
            pinged: BTreeSet::new(),
            not_voted: BTreeSet::new(),
        });
        self.push(Event::PauseWrites);
    }

    /// Reports that clients' writes are blocked at `offset`. The replica is told at once, since it has to
    /// reach that offset.
    pub fn writes_paused(&mut self, offset: u64, now: squall_clock::Now) {
        self.now = now;
        self.replication.offset = offset;
        if let Some(pause) = &mut self.failover_pause {
            pause.offset = Some(offset);
            let replica = pause.replica;
            self.ping(replica, GossipKind::Ping);
        }
        self.save_if_due(false);
    }

    /// Once the deadline has passed, asks the replica and the voters what has become of the failover.
    pub(crate) fn poll_failover_pause(&mut self) {
        let now = self.now.mono;
        let Some(pause) = self.failover_pause.as_ref().filter(|pause| now >= pause.deadline) else {
            return;
        };
        if self.options.imitates {
            return self.expire_failover_pause();
        }
        let overdue = now.since(pause.deadline).0;
        // Nobody has answered. This node knows by now whether it is in the minority, where `availability`
        // refuses the writes anyway.
        if overdue > self.options.node_timeout.0.saturating_mul(ISOLATION_NODE_TIMEOUTS) {
            return self.expire_failover_pause();
        }
        // Only the answer to a ping that is sent after the deadline proves anything: before it, the election
        // could still begin. A node that owes an answer is pinged later, so that the older answer is not
        // taken for the new one.
        let is_unpinged = |node: &&crate::Member| {
            self.members.can_ping(node) && node.ping_sent.is_none() && !pause.pinged.contains(&node.id)
        };
        let can_decide = |node: &&crate::Member| node.is_voter() || node.id == pause.replica;
        let targets: Vec<NodeId> =
            self.members.peers().filter(can_decide).filter(is_unpinged).map(|node| node.id).collect();
        self.failover_pause.as_mut().expect("looked at above").pinged.extend(&targets);
        for node in targets {
            self.ping(node, GossipKind::Ping);
        }
    }

    /// Resumes the writes if this PONG completes the proof that the replica has not won.
    pub(crate) fn check_failover_pause(&mut self, header: &Header) {
        let myself = self.my_id();
        let is_voter = self.members.get(header.sender).is_some_and(crate::Member::is_voter);
        let Some(pause) = self.failover_pause.as_mut().filter(|pause| pause.pinged.contains(&header.sender))
        else {
            return;
        };
        // A vote needs a new epoch, so a voter that is still in the old one has not voted.
        if is_voter && header.current_epoch == pause.epoch {
            pause.not_voted.insert(header.sender);
        }
        // A replica sets `force_vote` for as long as its manual failover runs. With the flag it may still
        // win.
        let replica_follows = header.sender == pause.replica
            && header.primary == Some(myself)
            && !header.message_flags.force_vote;
        // This node has not voted either if it is still in that epoch.
        let my_vote = usize::from(self.current_epoch == pause.epoch && self.members.me().is_voter());
        if replica_follows || pause.not_voted.len() + my_vote >= self.members.quorum() {
            self.expire_failover_pause();
        }
    }

    /// Lets clients write again, because the failover has succeeded, was given up, or another change of role
    /// came first.
    pub(crate) fn end_failover_pause(&mut self) {
        if self.failover_pause.take().is_some() {
            self.push(Event::ResumeWrites);
        }
    }

    fn expire_failover_pause(&mut self) {
        self.warning("Manual failover timed out.");
        self.end_failover_pause();
    }
}
