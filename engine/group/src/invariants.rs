//! The invariants of the protocol, which tests and the simulator check after each turn (a pass of a server's
//! event loop). They compare a member's state with its state after the previous turn, and with what was seen
//! of the other members. The text of each `ensure` is the rule, and the module that enforces it explains why.

use std::collections::{BTreeMap, BTreeSet};

use squall_base::invariants::{Checked, ensure};
use squall_clock::Mono;

use crate::group::{Group, Role};
use crate::primary::PrimaryState;
use crate::{Address, LogEnd, MemberId, MemberList, Message, Service, Stored, Term};

/// What the checks remember of each group, also across restarts. They assume disks that either keep what they
/// have synced, or lose everything.
#[derive(Clone, Default)]
pub struct Observed(BTreeMap<u128, History>);

/// What has been observed of one group.
#[derive(Clone, Default)]
struct History {
    /// Each process after its latest turn, and the verdict on its start.
    processes: BTreeMap<u64, (Snapshot, Checked)>,
    /// The latest process that has found itself at each address.
    holders: BTreeMap<Address, u64>,
    /// The data with which each candidate has asked for votes.
    candidates: BTreeMap<(Term, MemberId), LogEnd>,
    /// The terms whose primaries were seen, each with the end of its first record.
    openings: BTreeMap<Term, u64>,
    /// The terms whose primaries have asked a successor to take over.
    handed_over: BTreeSet<Term>,
}

/// A member at the end of a turn.
#[derive(Clone, Copy)]
struct Snapshot {
    id: MemberId,
    /// The member's term, and its vote in that term.
    ballot: (Term, Option<MemberId>),
    /// The last ballot that was on the disk.
    durable: (Term, Option<MemberId>),
    end: LogEnd,
    committed: u64,
    durable_offset: u64,
    acked_offset: u64,
    promised_until: Mono,
    promised_in: Option<Term>,
    lease_until: Mono,
    is_candidate: bool,
    last_record_end: u64,
}

impl Group {
    /// Checks this member after a turn. The error states the invariant that is violated.
    pub fn check_invariants(&self, observed: &mut Observed) -> Checked {
        let Some(stored) = &self.stored else { return Ok(()) };
        let history = observed.0.entry(stored.group.0).or_default();
        let mut after = Snapshot::of(self, stored);
        let former = history.holders.get(&stored.address).copied();
        let (before, start) = history.processes.get(&self.process).copied().unwrap_or_else(|| {
            let former = former.and_then(|process| history.processes.get(&process));
            (after, former.map_or(Ok(()), |(former, _)| check_restart(self, former, &after)))
        });
        // While `group.conf` is being written, the snapshot does not know what the disk has. The earlier
        // ballot is still there.
        after.durable = after.durable.max(before.durable);
        history.processes.insert(self.process, (after, start));
        // Until the process has found its address, it may be a clone, which is bound by nothing that its original did.
        if self.search.is_done && former != Some(self.process) {
            history.holders.insert(stored.address.clone(), self.process);
            if !self.is_short() {
                start?;
            }
        }
        if before.ballot != after.ballot {
            ensure(may_follow(after.ballot, before.ballot), "a member takes back neither a term nor a vote")?;
            check_vote(self, &before, &after, history)?;
        }
        match &self.role {
            Role::Primary(primary) => check_primary(self, primary, &before, history),
            Role::Replica(replica) if replica.is_streaming => check_replica(stored, &before, &after, history),
            Role::Replica(replica) if replica.primary.is_some() => ensure(
                after.committed <= before.committed || after.ballot != before.ballot,
                "a replica counts data as committed only if it is the primary's",
            ),
            _ => Ok(()),
        }
    }
}

impl Snapshot {
    fn of(group: &Group, stored: &Stored) -> Snapshot {
        let ballot = (stored.term, stored.vote);
        let acked_offset = match &group.role {
            Role::Replica(replica) => replica.acked_offset,
            _ => 0,
        };
        let primary = match &group.role {
            Role::Primary(primary) => Some(primary),
            _ => None,
        };
        let lease_until = primary.map_or(Mono(0), |primary| primary.lease_until);
        let last_record_end = primary.map_or(0, |primary| primary.last_record_end);
        Snapshot {
            id: stored.id,
            ballot,
            durable: if group.is_settled() { ballot } else { (Term(0), None) },
            end: group.compared_end(),
            committed: group.committed,
            durable_offset: group.durable_offset,
            acked_offset,
            promised_until: group.promise.until,
            promised_in: group.promise.last.map(|heartbeat| heartbeat.term),
            lease_until,
            is_candidate: matches!(group.role, Role::Candidate(_)),
            last_record_end,
        }
    }
}

/// Whether a member may go from the ballot `earlier` to `later`: to a later term, or to its first vote in the
/// same term.
fn may_follow(later: (Term, Option<MemberId>), earlier: (Term, Option<MemberId>)) -> bool {
    later.0 > earlier.0 || later == earlier || earlier == (later.0, None)
}

/// Checks a new process against `before`, the former one at its address. A member that is short, or has
/// another number, is bound by nothing that the former process did.
fn check_restart(group: &Group, before: &Snapshot, after: &Snapshot) -> Checked {
    if group.is_short() || before.id != after.id {
        return Ok(());
    }
    ensure(may_follow(after.ballot, before.durable), "a term and a vote outlast a restart")?;
    ensure(
        after.end.offset >= before.committed.min(before.durable_offset),
        "a member that votes has all committed data that it has acknowledged",
    )?;
    ensure(after.promised_until > group.now, "a promise outlasts a restart")
}

/// Checks a member whose ballot has changed in this turn.
fn check_vote(group: &Group, before: &Snapshot, after: &Snapshot, history: &mut History) -> Checked {
    let (term, Some(candidate)) = after.ballot else { return Ok(()) };
    // A primary that was never observed may have handed over, so promises to it are not judged.
    let is_released = |term| history.handed_over.contains(&term) || !history.openings.contains_key(&term);
    let is_released = before.promised_in.into_iter().chain(after.promised_in).any(is_released);
    ensure(
        is_released || group.now >= before.promised_until,
        "a member does not vote while a lease counts on it",
    )?;
    ensure(!group.is_short() || group.is_recovering(), "a short member votes only in an election by all")?;
    // The member has voted for itself. Its log is noted, to judge the votes that it gets.
    if candidate == after.id && (after.is_candidate || group.is_primary()) {
        history.candidates.insert((term, candidate), after.end);
        let has_asked =
            before.is_candidate || is_released || group.is_primary() || after.promised_in.is_none();
        return ensure(has_asked, "a pre-vote or a handover precedes each new term");
    }
    let is_held = group.storage.waiting.iter().any(|(.., held)| held.message == Message::Vote { term });
    ensure(
        is_held || group.is_settled() || candidate == after.id,
        "a vote leaves only when group.conf has it",
    )?;
    let theirs = history.candidates.get(&(term, candidate));
    ensure(
        group.is_recovering() || theirs.is_none_or(|end| *end >= before.end.min(after.end)),
        "a vote goes only to data that is not behind the voter's",
    )
}

/// Checks a primary's records, commits and lease, as far as they have changed in this turn.
fn check_primary(group: &Group, primary: &PrimaryState, before: &Snapshot, history: &mut History) -> Checked {
    let Some(list) = group.list() else { return Ok(()) };
    let Some(opening) = primary.opening_end else { return Ok(()) };
    let me = group.me();
    let term = group.term();
    if primary.successor.as_ref().is_some_and(|successor| successor.is_asked) {
        history.handed_over.insert(term);
        ensure(group.service(group.now) != Service::Serves, "a primary that has handed over serves nobody")?;
    }
    if primary.last_record_end != before.last_record_end {
        history.openings.insert(term, opening);
        ensure(list.get(me).is_some(), "the primary is a member")?;
        let open =
            group.records().iter().filter(|(record, _, end)| record.term == term && *end > group.committed);
        // The other checks are skipped, because this turn may have counted majorities by the former list.
        return ensure(open.count() <= 1, "at most one change of the members is uncommitted");
    }
    if group.committed != before.committed {
        let held = |id| if id == me { Some(&group.durable_offset) } else { primary.match_offsets.get(&id) };
        let holds_commit = |list: &MemberList| is_majority(list, |id| held(id) >= Some(&group.committed));
        // The former list decides only up to the end of the record that has added a member to it.
        let former =
            primary.list_before_addition.as_ref().filter(|_| group.committed <= primary.last_record_end);
        ensure(holds_commit(list) || former.is_some_and(holds_commit), "a majority holds what is committed")?;
        ensure(
            group.committed >= opening.max(before.committed),
            "commits advance, from the term's first record on",
        )?;
    }
    if primary.lease_until > before.lease_until.max(group.now) {
        // A promise begins no sooner than its heartbeat was sent. Rounds before those in `sent_heartbeats`
        // are not judged.
        let too_early =
            primary.sent_heartbeats.iter().rfind(|(_, at)| *at + group.options.timeout < primary.lease_until);
        let has_promised = |id| id == me || primary.acked_rounds.get(&id) > too_early.map(|(round, _)| round);
        ensure(is_majority(list, has_promised), "a lease ends before the promises of a majority do")?;
    }
    Ok(())
}

/// Checks a replica that has synchronised with its primary.
fn check_replica(stored: &Stored, before: &Snapshot, after: &Snapshot, history: &History) -> Checked {
    ensure(
        after.acked_offset <= before.acked_offset.max(before.durable_offset).max(after.durable_offset),
        "a member acknowledges only what it keeps",
    )?;
    let opening = history.openings.get(&stored.term).filter(|_| after.end.term == stored.term);
    ensure(
        opening.is_none_or(|end| after.committed < *end)
            || stored.records.last().is_some_and(|(record, ..)| record.term >= stored.term),
        "a replica that has committed data of a term has its first record",
    )?;
    if stored.is_short && after.committed > before.committed && before.acked_offset > 0 {
        let mut settled =
            stored.records.iter().filter(|(.., end)| *end <= after.committed.min(before.durable_offset));
        let has_number =
            settled.any(|(record, ..)| record.list.at(&stored.address).is_some_and(|it| it.id > stored.id));
        ensure(!has_number, "a member votes again once its new number is committed")?;
    }
    Ok(())
}

fn is_majority(list: &MemberList, counts: impl Fn(MemberId) -> bool) -> bool {
    2 * list.members.iter().filter(|member| counts(member.id)).count() > list.members.len()
}
