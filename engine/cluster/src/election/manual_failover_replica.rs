//! A manual failover at the replica, started by CLUSTER FAILOVER. The replica asks its primary to block
//! writes, applies the stream up to the offset that the primary announces, and then requests votes, so that
//! no write is lost. FORCE skips the primary's part, TAKEOVER the votes as well.

use squall_clock::Mono;

use crate::NodeId;
use crate::cluster::Cluster;
use crate::probes::ClusterProbe;
use crate::wire::{Body, Header};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FailoverKind {
    /// The primary blocks its clients' writes first.
    Coordinated,
    /// The replica asks for votes at once, without its primary. Writes that it lacks are lost.
    Force,
    /// The replica takes a new epoch without any votes, for when there is no majority.
    Takeover,
}

/// The state of a replica during a manual failover.
#[derive(Clone, Debug)]
pub(crate) struct ManualFailover {
    /// After this time no election is started or won.
    pub deadline: Mono,
    /// The offset at which the primary has blocked writes.
    primary_offset: Option<u64>,
    /// Whether the election may start: the replica has all writes, or FORCE was given.
    pub can_start: bool,
}

impl Cluster {
    /// CLUSTER FAILOVER. Repeating it while a manual failover runs starts no second one.
    pub fn failover(&mut self, kind: FailoverKind, now: squall_clock::Now) -> Result<(), &'static str> {
        self.now = now;
        let Some(primary) = self.members.me().primary else {
            return Err("ERR You should send CLUSTER FAILOVER to a replica");
        };
        let Some(node) = self.members.get(primary) else {
            return Err("ERR I'm a replica but my master is unknown to me");
        };
        // A failover without loss needs the primary's final offset. The operator has to choose the one that
        // may lose writes explicitly.
        if kind == FailoverKind::Coordinated && (node.is_failed() || !node.outbound_is_open) {
            return Err("ERR Master is down or failed, please use CLUSTER FAILOVER FORCE");
        }
        let is_forced = kind == FailoverKind::Force;
        if kind == FailoverKind::Takeover {
            self.probes.insert(ClusterProbe::ManualFailoverTakeover);
            self.notice("Taking over the master (user request).");
            self.current_epoch = self.current_epoch.next();
            self.take_over_primary(primary, self.current_epoch);
        } else if let Some(manual_failover) = self.manual_failover.as_mut() {
            // The deadline stays. The primary resumes its writes by the first one, and a prolonged failover
            // could win after that.
            manual_failover.can_start |= is_forced;
        } else {
            self.probes.insert(if is_forced {
                ClusterProbe::ManualFailoverForced
            } else {
                ClusterProbe::ManualFailoverRequested
            });
            self.notice("Manual failover user request accepted.");
            self.election = None;
            self.begin_manual_failover(primary, is_forced);
        }
        self.poll_election();
        self.save_if_due(false);
        Ok(())
    }

    /// Begins a manual failover. Unless it is forced, the primary is asked to block writes.
    pub(super) fn begin_manual_failover(&mut self, primary: NodeId, is_forced: bool) {
        self.manual_failover = Some(ManualFailover {
            deadline: self.now.mono + self.options.manual_failover_timeout,
            primary_offset: None,
            can_start: is_forced,
        });
        if let Some(header) = self.header()
            && !is_forced
        {
            self.send_to(primary, &header, &Body::ManualFailoverStart);
        }
    }

    /// Stores the offset at which the primary has blocked writes, if the header says so.
    pub(crate) fn record_paused_offset(&mut self, header: &Header) {
        let from_primary = self.members.me().primary == Some(header.sender);
        let Some(manual_failover) = &mut self.manual_failover else { return };
        // Any other offset is not final: the primary may still add writes after it.
        if !from_primary || !header.message_flags.paused {
            return;
        }
        if manual_failover.primary_offset.is_none() {
            manual_failover.primary_offset = Some(header.repl_offset);
            self.notice(format!(
                "Received replication offset for paused master manual failover: {}",
                header.repl_offset
            ));
        }
        self.poll_manual_failover();
        self.poll_election();
    }

    /// Ends the manual failover at its deadline, or lets its election start once this replica has applied the
    /// primary's last write.
    pub(crate) fn poll_manual_failover(&mut self) {
        let now = self.now.mono;
        let Some(manual_failover) = &mut self.manual_failover else { return };
        if now >= manual_failover.deadline {
            self.probes.insert(ClusterProbe::ManualFailoverExpired);
            self.warning("Manual failover timed out.");
            self.manual_failover = None;
        } else if !manual_failover.can_start
            && manual_failover.primary_offset.is_some_and(|offset| self.replication.offset >= offset)
        {
            manual_failover.can_start = true;
            self.probes.insert(ClusterProbe::ManualFailoverReady);
            self.notice("All master replication stream processed, manual failover can start.");
        }
    }
}
