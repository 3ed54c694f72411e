//! Before each sync, a replica and its primary exchange reports, and the replica judges them.
//!
//! Redis, Valkey, clusters and groups give no report. A replica then learns only during the sync what it would lose.

use squall_base::Address;
use squall_replication::ReplicaKey;

use crate::discarding::Loss;
use crate::lineage::Lineage;
use crate::plain::Plain;
use crate::report::{CHAIN_SERVERS_MAX, Report, Standing};
use crate::situation::{Role, Situation};

/// Another server's question, with what its connection tells.
pub struct Question {
    pub report: Report,
    pub connection: ReplicaKey,
    /// The address at which the sender listens.
    pub sender: Option<Address>,
    /// Whether the sender's user may run REPLICAOF.
    pub may_lead: bool,
}

/// What a replica does with its primary's answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Judgement {
    /// It asks for the sync if it may bear this loss.
    Sync(Loss),
    /// The primary loads its files or catches up, so the replica calls again after `CALL_PERIOD`.
    Starting,
    /// The primary is a replica that gets no writes itself, so this one tries again later.
    NoWrites,
}

impl Plain {
    pub(crate) fn run_id(&self) -> &String {
        &self.decisions.setup.run_id
    }

    /// What this server says of itself in every report.
    fn report(&self, server: &Situation<'_>, receiver: Option<Address>) -> Report {
        let standing = match &server.role {
            _ if server.is_loading || self.catch_up.is_some() => Standing::Waits,
            Role::Loading { .. } | Role::Leading => Standing::Leads,
            Role::Following(link) if link.is_streaming => Standing::Streams,
            Role::Following(_) | Role::Waiting | Role::CatchingUp(_) => Standing::Waits,
        };
        Report {
            lineage: self.lineage(server.stream),
            standing,
            name: self.decisions.past.name.clone(),
            receiver,
            is_loading: server.is_loading,
            ..Report::default()
        }
    }

    /// The report with which this server asks another for its own.
    pub(crate) fn question(&self, server: &Situation<'_>, receiver: Address) -> Report {
        Report {
            host: Some(server.settings.announced_host.to_owned()).filter(|host| !host.is_empty()),
            port: server.settings.announced_port,
            ..self.report(server, Some(receiver))
        }
    }

    /// The question of a replica to its primary.
    pub fn question_of_replica(&self, server: &Situation<'_>, primary: Address) -> Report {
        // Files with writes that this server has given up once must not bring them back.
        let gives = server.settings.keeps_dataset && !self.has_abandoned_data();
        // Even without keys the writes count, since they may have deleted what another replica still has.
        let may_have_data =
            server.is_loading || self.lineage(server.stream).is_some_and(|own| own.last_write().is_some());
        Report {
            gives,
            is_ordered: self.decisions.past.ordered.as_ref() == Some(&primary),
            brings: self.decisions.dataset_from(&primary).filter(|_| gives && may_have_data),
            refuses: server.link().is_some_and(|link| link.refuses && !link.is_ordered),
            ..self.question(server, primary)
        }
    }

    /// Answers another server's question.
    pub fn answer(&mut self, server: &Situation<'_>, question: Question) -> Report {
        let Question { report: question, connection, sender, may_lead } = question;
        if let Some(sender) = sender.as_ref().filter(|_| !server.is_loading) {
            if may_lead {
                self.yield_to_successor(server, sender, &question);
            }
            self.note_call(server, sender, &question, may_lead);
            self.review_catch_up(server);
        }
        let fetch = self.catch_up.as_ref().and_then(|catch_up| catch_up.attempt_for(&question));
        let chain =
            std::iter::once(self.run_id()).chain(server.link().into_iter().flat_map(|link| link.chain));
        let answer = Report {
            given_up: self.tracker.given_up.clone(),
            is_catching_up: self.catch_up.is_some(),
            is_restored: self.has_unused_restore(),
            fetch,
            position: fetch.and(server.stream.position()),
            chain: chain.take(CHAIN_SERVERS_MAX).cloned().collect(),
            ..self.report(server, sender.clone())
        };
        self.peers.names.insert(connection, question.name.clone());
        if let Some(sender) = sender.filter(|_| answer.standing != Standing::Waits) {
            self.note_question(server, sender, &question, &answer);
        }
        answer
    }

    /// Whether this answer comes from a former primary that may have lost its files, and with them the shared settings.
    pub fn may_have_lost_settings(&self, primary: &Address, answer: &Report) -> bool {
        let known = self.decisions.dataset_from(primary).zip(answer.lineage.as_ref());
        known.is_some_and(|(dataset, theirs)| answer.is_catching_up || theirs.find(dataset).is_none())
    }

    /// Judges the answer of this replica's primary, whose chain the link has already. Whatever the result, the replica
    /// first sends its writes back if the answer has a `fetch`.
    pub fn judge_answer(&mut self, server: &Situation<'_>, answer: &Report) -> Judgement {
        // The successor of FAILOVER decides only when PSYNC arrives. A server that follows itself is told so then.
        if server.handover.is_some() || answer.chain.first() == Some(self.run_id()) {
            Judgement::Sync(Loss::Nothing)
        } else if answer.is_loading || answer.is_catching_up {
            Judgement::Starting
        } else if answer.standing == Standing::Waits || answer.chain.contains(self.run_id()) {
            // The server may get its stream before a PSYNC arrives, and would then send data that nobody has judged.
            // And two replicas of each other would both show a working link, while nobody takes writes.
            self.leave_circle(server, answer);
            Judgement::NoWrites
        } else {
            Judgement::Sync(self.loss_by_following(server, answer))
        }
    }

    fn loss_by_following(&self, server: &Situation<'_>, answer: &Report) -> Loss {
        let own = self.lineage(server.stream);
        let lineages = own.as_ref().zip(answer.lineage.as_ref());
        let Some((own, theirs)) = lineages.filter(|(own, theirs)| !theirs.covers(own)) else {
            return Loss::Nothing;
        };
        let is_decided = server.link().is_some_and(|link| link.is_ordered)
            || self.has_abandoned_data()
            || !server.has_data
            || is_given_up(own, theirs, answer.given_up.as_ref());
        if is_decided { Loss::Bearable } else { Loss::Undecided }
    }
}

/// Whether a decision elsewhere has given up the writes that only `own` has: a failover or a restore, or the sync in
/// which the primary has discarded `given_up`.
fn is_given_up(own: &Lineage, theirs: &Lineage, given_up: Option<&Lineage>) -> bool {
    // A pair that moves from Redis in place has no id in common. So a primary gets the benefit of the doubt, unless it
    // has begun without data since the replica got its own.
    let has_moved = own.current().is_foreign && theirs.first().began <= own.current().began;
    theirs.is_later_than(own) || given_up.is_some_and(|given_up| given_up.covers(own)) || has_moved
}
