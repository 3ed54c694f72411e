//! Finds the conflicts in which a server is involved: in the reports that it exchanges, and in its own state.

use std::collections::BTreeMap;

use squall_base::Address;
use squall_clock::{Mono, Nanos};

use crate::conflict::{Conflict, Kind, LEAD, follow};
use crate::event::Events;
use crate::lineage::Lineage;
use crate::mandate::Claim;
use crate::plain::Plain;
use crate::report::{Report, Standing};
use crate::situation::{Role, Sentinels, Situation};

/// How long a conflict is reported after the other server has last asked, which it does at least every four seconds.
const REMEMBERED_FOR: Nanos = Nanos::from_secs(6);
/// The most conflicts that are remembered. Any client with the right to REPLCONF can add one.
const REMEMBERED_MAX: usize = 64;
/// How long sentinels have to name a replica as their primary before that is a conflict. They may be about to notice.
const SENTINELS_PATIENCE: Nanos = Nanos::from_secs(10);
/// How long a replica waits for a primary that leads before that is a conflict. The two may be starting together, or an
/// operator may be about to promote one of them.
const PRIMARY_PATIENCE: Nanos = Nanos::from_secs(10);

#[derive(Clone, Default)]
pub(crate) struct Conflicts {
    /// The conflicts with servers that this one has exchanged reports with, and when each was last confirmed.
    by_server: BTreeMap<Address, (Conflict, Mono)>,
    /// Since when sentinels name this server as their primary.
    named_since: Option<Mono>,
    /// When this replica's primary has last answered with all of this replica's writes.
    primary_had_all_at: Option<Mono>,
    /// Whether the log names the conflict that only this server can report.
    is_one_sided_logged: bool,
}

impl Conflicts {
    /// Notes the outcome of an exchange with another server, and logs a new conflict.
    pub fn note(&mut self, events: &mut Events, other: Address, conflict: Option<Conflict>, now: Mono) {
        let earlier = self.by_server.remove(&other);
        let Some(conflict) = conflict.filter(|_| self.by_server.len() < REMEMBERED_MAX) else { return };
        if earlier.is_none_or(|(earlier, _)| earlier != conflict) {
            events.warning(conflict.explanation());
        }
        self.by_server.insert(other, (conflict, now));
    }

    /// Forgets the conflicts with other servers, because this one has changed its role.
    pub fn forget(&mut self) {
        *self = Conflicts::default();
    }
}

impl Plain {
    /// All present conflicts.
    pub fn conflicts(&self, server: &Situation<'_>, claims: &[Claim<'_>]) -> Vec<Conflict> {
        let of_others = self.conflicts.by_server.values().map(|(conflict, _)| conflict.clone());
        let own = self.own_conflict(server).into_iter();
        own.chain(self.one_sided_conflict(server, claims)).chain(of_others).collect()
    }

    /// Notes the conflict that another server's question shows, if any.
    pub(crate) fn note_question(
        &mut self,
        server: &Situation<'_>,
        sender: Address,
        question: &Report,
        answer: &Report,
    ) {
        let refusal = question.receiver.as_ref().filter(|_| question.refuses).map(|own_address| Conflict {
            kind: Kind::RefusedSync,
            with: Some(sender.clone()),
            send_to: Some(sender.clone()),
            command: follow(own_address),
        });
        // A server that may still yield will judge this answer first.
        let rivalry =
            second_primary(question, answer).filter(|_| !question.leads_by_record).map(|conflict| Conflict {
                with: Some(sender.clone()),
                ..conflict.seen_from(question.receiver.as_ref())
            });
        self.conflicts.note(&mut self.events, sender, refusal.or(rivalry), server.now.mono);
    }

    /// Notes what the primary's answer tells about the ways out, should that server never give a sync. The answer is
    /// `None` if it cannot be read.
    pub fn note_answer(&mut self, server: &Situation<'_>, answer: Option<&Report>) {
        let own = self.lineage(server.stream);
        let theirs = answer.and_then(|answer| answer.lineage.as_ref());
        let has_all = theirs.zip(own.as_ref()).is_some_and(|(theirs, own)| theirs.covers(own));
        self.conflicts.primary_had_all_at = has_all.then_some(server.now.mono);
        self.note_circle(server, own.as_ref(), answer);
    }

    /// Notes whether this replica's primary follows it in turn, directly or not, while no sentinel is there to end that. Of
    /// the two it names the one to promote: a restored one, or else the one that is ahead. So a pair agrees on the command.
    fn note_circle(&mut self, server: &Situation<'_>, own: Option<&Lineage>, answer: Option<&Report>) {
        let Some(link) = server.link() else { return };
        let primary = link.primary.clone();
        let is_stuck = link.down_for >= PRIMARY_PATIENCE && server.sentinels == Sentinels::Absent;
        let conflict = answer.filter(|_| is_stuck).and_then(|answer| {
            let (their_id, followed_ids) = answer.chain.split_first()?;
            if !followed_ids.contains(self.run_id()) || their_id == self.run_id() {
                return None;
            }
            let claim = match (own, &answer.lineage) {
                (Some(own), Some(theirs)) => own.compare(theirs),
                (own, theirs) => own.is_some().cmp(&theirs.is_some()),
            };
            let by_restore = self.has_unused_restore().cmp(&answer.is_restored);
            let should_lead = by_restore.then(claim).then(self.run_id().cmp(their_id)).is_gt();
            let send_to = (!should_lead).then(|| primary.clone());
            Some(Conflict {
                kind: Kind::Circle,
                with: Some(primary.clone()),
                send_to,
                command: LEAD.to_owned(),
            })
        });
        self.conflicts.note(&mut self.events, primary, conflict, server.now.mono);
    }

    /// Forgets conflicts that have ended, and logs those that only this server can see.
    pub(crate) fn review_conflicts(&mut self, server: &Situation<'_>, claims: &[Claim<'_>]) {
        let now = server.now.mono;
        self.conflicts.by_server.retain(|_, (_, confirmed)| now.since(*confirmed) < REMEMBERED_FOR);
        let is_named = server.sentinels == Sentinels::NameThisServer;
        self.conflicts.named_since = is_named.then_some(self.conflicts.named_since.unwrap_or(now));
        let conflict = self.one_sided_conflict(server, claims);
        let was_logged = std::mem::replace(&mut self.conflicts.is_one_sided_logged, conflict.is_some());
        if let Some(conflict) = conflict.filter(|_| !was_logged) {
            self.events.warning(conflict.explanation());
        }
    }

    /// A conflict of which the other server cannot know.
    fn one_sided_conflict(&self, server: &Situation<'_>, claims: &[Claim<'_>]) -> Option<Conflict> {
        (self.guards_foreign_replica().then(|| Conflict::to_lead(Kind::EmptyPrimary)))
            .or_else(|| self.is_cut_off().then(|| Conflict::to_lead(Kind::CutOff)))
            .or_else(|| {
                let with = Some(self.absent_bringer(server)?.clone());
                Some(Conflict { with, ..Conflict::to_lead(Kind::AbsentReplica) })
            })
            .or_else(|| conflict_of_handover(server))
            .or_else(|| self.conflict_with_sentinels(server, claims))
            .or_else(|| self.conflict_with_absent_successor(server))
    }

    /// The conflict of a former primary that would lead in Redis, where only the configuration counts. Its successor may
    /// have later writes, so only an operator or the sentinels can give those up.
    fn conflict_with_absent_successor(&self, server: &Situation<'_>) -> Option<Conflict> {
        let link = server.link().filter(|_| self.may_reclaim())?;
        let is_unreachable = !link.has_found_primary && link.down_for >= PRIMARY_PATIENCE;
        // Sentinels that know of the successor replace it. Those that name this server have lost their files.
        if !is_unreachable || server.sentinels == Sentinels::NameAnother {
            return None;
        }
        let with = Some(link.primary.clone());
        // The successor may be running, and wait for a third server that is gone. It then has the later data.
        let has_answered =
            self.conflicts.primary_had_all_at.is_some_and(|at| server.now.mono.since(at) < REMEMBERED_FOR);
        let send_to = with.clone().filter(|_| has_answered);
        Some(Conflict { kind: Kind::AbsentSuccessor, with, send_to, command: LEAD.to_owned() })
    }

    /// The conflict of a replica whose sentinels have forgotten a failover, and cannot learn of it.
    fn conflict_with_sentinels(&self, server: &Situation<'_>, claims: &[Claim<'_>]) -> Option<Conflict> {
        let named_for = server.now.mono.since(self.conflicts.named_since?);
        let link = server.link().filter(|_| named_for >= SENTINELS_PATIENCE)?;
        let with = Some(link.primary.clone());
        if link.is_streaming {
            // Squall's sentinels leave a server of another make alone, since this one may merely copy its data.
            if link.chain.is_empty() && !claims.is_empty() {
                return None;
            }
            let command = format!("FAILOVER TO {}", link.own_address?.words());
            return Some(Conflict {
                kind: Kind::SentinelsNameAReplica,
                send_to: with.clone(),
                with,
                command,
            });
        }
        let conflict = Conflict { kind: Kind::Circle, with, send_to: None, command: LEAD.to_owned() };
        self.is_in_circle(server).then_some(conflict)
    }

    /// The conflict that keeps this server from following its primary, or from leading.
    fn own_conflict(&self, server: &Situation<'_>) -> Option<Conflict> {
        match &server.role {
            Role::Waiting if self.has_abandoned_data() => {
                return Some(Conflict::to_lead(Kind::OutdatedFiles));
            }
            Role::Waiting => return Some(Conflict::to_lead(Kind::UnknownRole)),
            Role::Following(link) if link.chain.first() == Some(self.run_id()) => {
                return (link.down_for >= PRIMARY_PATIENCE).then(|| Conflict::to_lead(Kind::FollowsItself));
            }
            _ => {}
        }
        let link = server.link().filter(|link| link.refuses)?;
        // An order to follow a primary that has failed would end nothing. Its sentinels name a failover instead.
        if link.refused_at.is_some_and(|at| server.now.mono.since(at) >= REMEMBERED_FOR) {
            return None;
        }
        Some(Conflict {
            kind: Kind::RefusedSync,
            command: follow(link.primary),
            with: Some(link.primary.clone()),
            send_to: None,
        })
    }
}

fn conflict_of_handover(server: &Situation<'_>) -> Option<Conflict> {
    let handover = server.handover.filter(|handover| handover.is_stuck(server.now.mono))?;
    let with = server.link().map(|link| link.primary).or(handover.target.as_ref()).cloned();
    Some(Conflict {
        kind: Kind::UnfinishedFailover,
        with,
        send_to: None,
        command: "FAILOVER ABORT".to_owned(),
    })
}

/// The conflict between a server that leads against its configuration, and the server that the configuration names. The
/// configuration wins, as in Redis, unless the configured server has no write of its own, or has returned empty.
pub(crate) fn second_primary(question: &Report, answer: &Report) -> Option<Conflict> {
    let asking = question.lineage.as_ref().filter(|_| question.standing == Standing::Leads)?;
    let answering = answer.lineage.as_ref()?;
    let is_related = asking.is_related_to(answering);
    // A replica with another dataset belongs to another service, which has got the address.
    let is_rival =
        answer.standing == Standing::Leads || is_related && asking.find(answering.current().id).is_none();
    let is_answering_dispensable =
        asking.covers(answering) || !is_related && answering.first().began > asking.first().began;
    let (of_asking, of_answering) = (answer.receiver.as_ref()?, question.receiver.as_ref()?);
    let (follower, leader) = match answer.standing == Standing::Leads && is_answering_dispensable {
        true => (of_answering, of_asking),
        false => (of_asking, of_answering),
    };
    is_rival.then(|| Conflict {
        kind: Kind::SecondPrimary,
        with: question.receiver.clone(),
        send_to: Some(follower.clone()),
        command: follow(leader),
    })
}
