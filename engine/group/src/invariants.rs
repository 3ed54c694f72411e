//! What holds for a member between two turns, from one turn to the next, and among the members. Tests and the simulator
//! check it.

use std::collections::{BTreeMap, BTreeSet};

use squall_base::invariants::{Checked, ensure};
use squall_clock::Mono;

use crate::group::{Group, Role};
use crate::primary::Leading;
use crate::{Address, LogEnd, MemberId, MemberList, Message, Service, Stored, Term};

/// What the checks remember of the members that they have seen, also across restarts. So it assumes disks that keep what
/// they have synced, or lose everything.
#[derive(Clone, Default)]
pub struct Observed(BTreeMap<u128, History>);

/// Of one group.
#[derive(Clone, Default)]
struct History {
    members: BTreeMap<Address, Snapshot>,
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
    process: u64,
    id: MemberId,
    ballot: (Term, Option<MemberId>),
    /// The last ballot that was on the disk.
    durable: (Term, Option<MemberId>),
    end: LogEnd,
    committed: u64,
    secured: u64,
    told: u64,
    promised_until: Mono,
    promised_in: Option<Term>,
    lease_until: Mono,
    is_candidate: bool,
    list_changed_at: u64,
}

impl Group {
    /// To call after each turn. The error states the invariant that is violated.
    pub fn check_invariants(&self, observed: &mut Observed) -> Checked {
        let Some(stored) = &self.stored else { return Ok(()) };
        let history = observed.0.entry(stored.group.0).or_default();
        let mut after = Snapshot::of(self, stored);
        let Some(last) = history.members.get_mut(&stored.address) else {
            history.members.insert(stored.address.clone(), after);
            return Ok(());
        };
        if last.process == after.process {
            after.durable = after.durable.max(last.durable);
        }
        let before = std::mem::replace(last, after);
        if before.process != after.process {
            return check_restart(self, &before, &after);
        }
        if before.ballot != after.ballot {
            ensure(follows(after.ballot, before.ballot), "a member takes back neither a term nor a vote")?;
            check_vote(self, &before, &after, history)?;
        }
        match &self.role {
            Role::Primary(leading) => check_primary(self, leading, &before, history),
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
        let (told, lease_until, list_changed_at) = match &group.role {
            Role::Replica(replica) => (replica.told, Mono(0), 0),
            Role::Primary(leading) => (0, leading.lease_until, leading.changed_at),
            _ => (0, Mono(0), 0),
        };
        Snapshot {
            process: group.process,
            id: stored.id,
            ballot,
            durable: if group.is_settled() { ballot } else { (Term(0), None) },
            end: group.end,
            committed: group.committed,
            secured: group.secured,
            told,
            promised_until: group.promise.until,
            promised_in: group.promise.last.map(|heartbeat| heartbeat.term),
            lease_until,
            is_candidate: matches!(group.role, Role::Candidate(_)),
            list_changed_at,
        }
    }
}

fn follows(later: (Term, Option<MemberId>), earlier: (Term, Option<MemberId>)) -> bool {
    later.0 > earlier.0 || later == earlier || earlier == (later.0, None)
}

/// `before` is the former process at this address. A short member is bound by nothing that it did.
fn check_restart(group: &Group, before: &Snapshot, after: &Snapshot) -> Checked {
    if group.is_short() || before.id != after.id {
        return Ok(());
    }
    ensure(follows(after.ballot, before.durable), "a term and a vote outlast a restart")?;
    ensure(
        after.end.offset >= before.committed.min(before.secured),
        "a member that votes has all committed data that it has acknowledged",
    )?;
    ensure(after.promised_until > group.now, "a promise outlasts a restart")
}

fn check_vote(group: &Group, before: &Snapshot, after: &Snapshot, history: &mut History) -> Checked {
    let (term, Some(candidate)) = after.ballot else { return Ok(()) };
    // Of a primary that was not seen, it is unknown whether it has handed over.
    let is_released = |term| history.handed_over.contains(&term) || !history.openings.contains_key(&term);
    let is_released = before.promised_in.into_iter().chain(after.promised_in).any(is_released);
    ensure(
        is_released || group.now >= before.promised_until,
        "a member does not vote while a lease counts on it",
    )?;
    ensure(!group.is_short() || group.recovers(), "a short member votes only in an election by all")?;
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
        group.recovers() || theirs.is_none_or(|end| *end >= before.end.min(after.end)),
        "a vote goes only to data that is not behind the voter's",
    )
}

fn check_primary(group: &Group, leading: &Leading, before: &Snapshot, history: &mut History) -> Checked {
    let (Some(list), Some(opening)) = (group.list(), leading.opening) else { return Ok(()) };
    let (me, term) = (group.me(), group.term());
    if leading.successor.as_ref().is_some_and(|successor| successor.is_asked) {
        history.handed_over.insert(term);
        ensure(group.service(group.now) != Service::Serves, "a primary that has handed over serves nobody")?;
    }
    if leading.changed_at != before.list_changed_at {
        history.openings.insert(term, opening);
        ensure(list.get(me).is_some(), "the primary is a member")?;
        let open =
            group.records().iter().filter(|(record, _, end)| record.term == term && *end > group.committed);
        // The majorities of this turn may have been those of the former list.
        return ensure(open.count() <= 1, "at most one change of the members is uncommitted");
    }
    if group.committed != before.committed {
        let held = |id| if id == me { Some(&group.secured) } else { leading.holds.get(&id) };
        ensure(
            is_majority(list, |id| held(id) >= Some(&group.committed)),
            "a majority holds what is committed",
        )?;
        ensure(
            group.committed >= opening.max(before.committed),
            "commits advance, from the term's first record on",
        )?;
    }
    if leading.lease_until > before.lease_until.max(group.now) {
        // A promise begins no sooner than its heartbeat was sent. Rounds before those in `sent` are not judged.
        let too_early =
            leading.sent.iter().rfind(|(_, at)| *at + group.options.timeout < leading.lease_until);
        let has_promised = |id| id == me || leading.heard.get(&id) > too_early.map(|(round, _)| round);
        ensure(is_majority(list, has_promised), "a lease ends before the promises of a majority do")?;
    }
    Ok(())
}

/// A replica that follows the stream of its primary.
fn check_replica(stored: &Stored, before: &Snapshot, after: &Snapshot, history: &History) -> Checked {
    ensure(
        after.told <= before.told.max(before.secured).max(after.secured),
        "a member acknowledges only what it keeps",
    )?;
    let opening = history.openings.get(&stored.term).filter(|_| after.end.term == stored.term);
    ensure(
        opening.is_none_or(|end| after.committed < *end)
            || stored.records.last().is_some_and(|(record, ..)| record.term >= stored.term),
        "a replica that has committed data of a term has its first record",
    )?;
    if stored.is_short && after.committed > before.committed && before.told > 0 {
        let mut settled =
            stored.records.iter().filter(|(.., end)| *end <= after.committed.min(before.secured));
        let has_number =
            settled.any(|(record, ..)| record.list.at(&stored.address).is_some_and(|it| it.id > stored.id));
        ensure(!has_number, "a member votes again once its new number is committed")?;
    }
    Ok(())
}

fn is_majority(list: &MemberList, counts: impl Fn(MemberId) -> bool) -> bool {
    2 * list.members.iter().filter(|member| counts(member.id)).count() > list.members.len()
}
