//! Members that answer heartbeats, but store nothing: their disks are full or hang, or the stream does not reach them.
//!
//! A heartbeat proves only that a process runs. So whatever has to store the stream is **stalled** when it has made no
//! progress for `group-busy-timeout`:
//!
//! - A stalled replica does not count as online, and is no successor in a handover.
//! - A member whose own log is stalled hands the primary's role over, and does not stand for election.
//! - While the committed offset is stalled, the primary refuses requests, and no reply waits for a commit.
//!
//! Without that:
//!
//! 1. The disks of B and C are full. Both go on answering A's heartbeats, so A keeps its lease.
//! 2. A executes a write, which is never committed. Its reply waits for ever, and so do those of all later reads.
//!
//! A primary that cannot commit keeps its role. Another one would need the same replicas, and an election would abort
//! a long full sync that is about to give the group its majority back.
//!
//! **Nothing here makes a lease or counts as an acknowledgement**, so it can cause neither a stale read nor a lost write.

use squall_clock::{Mono, Nanos};

use crate::group::{Group, Role};
use crate::{Member, MemberId};

/// The least time after which anything counts as stalled. A healthy disk can take a second or two for a sync, and a
/// short `group-busy-timeout` must not turn that into a failover.
pub(crate) const STALL_TIME_MIN: Nanos = Nanos::from_secs(3);

/// How many of the latest heartbeats a replica may have left unanswered, and still count as answering.
pub(crate) const UNANSWERED_HEARTBEATS_MAX: u64 = 8;

/// For how long an offset has stood still behind the end of the stream.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Progress {
    offset: u64,
    waited: Nanos,
    observed_at: Mono,
}

impl Progress {
    /// Notes where the offset is at a heartbeat. Each call adds at most half of `group_timeout` to the wait. A heartbeat
    /// that is merely late on a loaded machine thus counts in full, but the time in which a member was busy or stopped
    /// does not. Otherwise each long command would look like a stalled disk.
    pub fn observe(&mut self, offset: u64, end: u64, group_timeout: Nanos, now: Mono) {
        let elapsed = now.since(self.observed_at).min(Nanos(group_timeout.0 / 2));
        let is_waiting = offset == self.offset && offset < end;
        let waited = if is_waiting { self.waited + elapsed } else { Nanos::ZERO };
        *self = Progress { offset, waited, observed_at: now };
    }

    /// Whether the offset, which is at `offset` now, has stood still for `limit`.
    fn is_stalled(&self, offset: u64, limit: Nanos) -> bool {
        offset == self.offset && self.waited >= limit
    }
}

impl Group {
    /// Whether this member's own log is stalled.
    pub fn has_stalled_log(&self) -> bool {
        self.hindrances.log_wait >= self.stall_time()
    }

    /// Whether this member knows a primary, and has writes that the group has stopped committing.
    pub fn has_stalled_commit(&self) -> bool {
        self.commit_progress.is_stalled(self.committed, self.stall_time())
    }

    /// Whether writes have waited for a commit for so long that operators should know. That is well before the group
    /// gives up on them, unless `group-busy-timeout` is short.
    pub fn has_overdue_commit(&self) -> bool {
        self.commit_progress.is_stalled(self.committed, STALL_TIME_MIN)
    }

    /// Whether this primary's replica `id` is stalled.
    pub(crate) fn is_stalled_replica(&self, id: MemberId) -> bool {
        let Role::Primary(primary) = &self.role else { return false };
        let offset = primary.match_offsets.get(&id).copied().unwrap_or(0);
        primary.progress.get(&id).is_some_and(|progress| progress.is_stalled(offset, self.stall_time()))
    }

    /// Observes the progress of the replicas and of the committed offset, at each heartbeat of this primary.
    pub(crate) fn watch_progress(&mut self) {
        let now = self.now;
        let timeout = self.options.timeout;
        let end = self.end.offset;
        let Role::Primary(primary) = &mut self.role else { return };
        // A replica that does not answer may be busy with a slow write, for which the group waits. If it is gone
        // instead, the lease deals with that.
        for (id, round) in &primary.acked_rounds {
            if primary.round - round <= UNANSWERED_HEARTBEATS_MAX {
                let offset = primary.match_offsets.get(id).copied().unwrap_or(0);
                primary.progress.entry(*id).or_default().observe(offset, end, timeout, now);
            }
        }
        if primary.has_lease(now) {
            self.commit_progress.observe(self.committed, end, timeout, now);
        }
        self.log_stalls();
    }

    /// Logs which replicas have become stalled or store writes again, and the same for the committed offset.
    fn log_stalls(&mut self) {
        let members = self.list().into_iter().flat_map(|list| &list.members);
        let stalled: Vec<Member> =
            members.filter(|member| self.is_stalled_replica(member.id)).cloned().collect();
        let refuses = self.has_stalled_commit();
        let Role::Primary(primary) = &mut self.role else { return };
        let stalled_before = std::mem::replace(&mut primary.logged_as_stalled, stalled.clone());
        let refused_before = std::mem::replace(&mut primary.has_logged_refusal, refuses);
        for Member { address, .. } in stalled.iter().filter(|member| !stalled_before.contains(member)) {
            self.warning(format!("The member {address} answers, but stores no writes: its own log says why"));
        }
        for Member { address, .. } in stalled_before.iter().filter(|member| !stalled.contains(member)) {
            self.notice(format!("The member {address} is no longer stalled"));
        }
        if refuses && !refused_before {
            self.warning("No majority of the group stores writes, so this primary refuses requests");
        } else if refused_before && !refuses {
            self.notice("The group commits writes again");
        }
    }

    fn stall_time(&self) -> Nanos {
        self.options.busy_timeout.max(self.options.timeout).max(STALL_TIME_MIN)
    }
}
