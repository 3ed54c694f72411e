//! `REPLCONF lineage`: before each sync, a replica and its primary exchange reports, and the replica judges them.
//!
//! Redis, Valkey, clusters, groups and releases up to 0.4 refuse the option. The replica then judges the
//! primary by its dataset id and by the digits of its replication id (`dataset_id`, `generation`).

use squall_base::{Address, host_of};
use squall_commands::{CommandError, CommandResult, Engine, Session};
use squall_replication::{LINEAGE, ReplicaKey};
use squall_resp::Reply;

use super::list::Lineage;
use super::report::{CHAIN_SERVERS_MAX, Report, Standing};
use crate::effect::Effects;
use crate::participation::is_plain;
use crate::persistence::{Keeping, Persistence};
use crate::probes::Probe;
use crate::replication::catch_up::CALL_PERIOD;
use crate::replication::{Replication, options};

impl Replication {
    /// What this server says of itself in every report.
    pub(super) fn report(&self, engine: &Engine, receiver: Option<Address>) -> Report {
        let standing = if engine.data.loading || self.catch_up.is_some() || self.upstream.is_broken() {
            Standing::Waits
        } else if self.upstream.is_none() {
            Standing::Leads
        } else {
            Standing::Streams
        };
        Report {
            lineage: self.lineage(engine),
            standing,
            name: self.decisions.past.name.clone(),
            receiver,
            is_loading: engine.data.loading,
            ..Report::default()
        }
    }

    /// The report with which this server asks another for its own.
    pub(super) fn question(&self, engine: &Engine, receiver: Address) -> Report {
        Report {
            host: Some(engine.config.replica_announce_ip.clone()).filter(|host| !host.is_empty()),
            port: options::listening_port(&engine.config),
            ..self.report(engine, Some(receiver))
        }
    }

    /// The question of a replica to its primary.
    pub(in crate::replication) fn question_of_replica(&self, engine: &Engine, primary: Address) -> Report {
        // Files with writes that this server has given up once must not bring them back.
        let gives = engine.config.replica_keep_dataset && self.decisions.abandoned_data.is_none();
        // Even without keys the writes count, since they may have deleted what another replica still has.
        let may_have_data =
            engine.data.loading || self.lineage(engine).is_some_and(|own| own.last_write().is_some());
        Report {
            gives,
            is_ordered: self.decisions.past.ordered.as_ref() == Some(&primary),
            brings: self.dataset_from(&primary).filter(|_| gives && may_have_data),
            refuses: self.upstream.link().is_some_and(|link| link.refuses_other_dataset && !link.is_ordered),
            ..self.question(engine, primary)
        }
    }

    /// Prepares the question for the handshake of a new connection to the primary.
    pub(in crate::replication) fn introduce_to_primary(&mut self, engine: &Engine) {
        let primary = self.upstream.link().filter(|_| is_plain(engine)).map(|link| link.primary());
        let question = primary.map(|primary| self.question_of_replica(engine, primary).to_string());
        self.upstream.link_mut().into_iter().for_each(|link| link.replica.set_lineage(question.clone()));
    }

    /// Judges the primary's answer, and either asks for the sync or leaves.
    pub(in crate::replication) fn judge_primary(
        &mut self,
        engine: &mut Engine,
        persistence: &mut Persistence,
        effects: &mut Effects,
        text: &str,
    ) {
        let now = engine.data.now.mono;
        let answer = Report::parse(text);
        self.note_answer(engine, effects, answer.as_ref());
        let Some(link) = self.upstream.link_mut() else { return };
        let Some(answer) = answer else { return link.replica.decline("its lineage cannot be read", now) };
        let primary = link.primary();
        link.primary_chain.clone_from(&answer.chain);
        self.return_shared_settings(engine, &primary, &answer);
        self.give(engine, effects, primary, &answer);
        let Some(link) = self.upstream.link_mut() else { return };
        // The successor of FAILOVER decides only when PSYNC arrives. A server that follows itself is told so then.
        if self.failover.is_some() || answer.chain.first() == Some(&engine.run_id) {
            link.accept(answer);
        } else if answer.is_loading || answer.is_catching_up {
            link.replica.decline("it is starting", now);
            link.replica.retry_by(now + CALL_PERIOD);
        } else if answer.standing == Standing::Waits || answer.chain.contains(&engine.run_id) {
            // The server may get its stream before a PSYNC arrives, and would then send data that nobody has judged.
            // And two replicas of each other would both show a working link, while nobody takes writes.
            let reason = "it is a replica, and gets no writes from a primary. If it follows this server in turn, one of \
                          the two has to be promoted";
            link.replica.decline(reason, now);
            self.leave_circle(engine, effects, &answer);
        } else {
            self.judge_data(engine, persistence, effects, answer);
        }
    }

    /// Sends the shared settings once to a former primary that may have lost them with its data.
    fn return_shared_settings(&mut self, engine: &mut Engine, primary: &Address, answer: &Report) {
        let Some((dataset, theirs)) = self.dataset_from(primary).zip(answer.lineage.as_ref()) else { return };
        let Some(link) = self.upstream.link_mut() else { return };
        let process = answer.chain.first();
        if (answer.is_catching_up || theirs.find(dataset).is_none()) && link.has_settings.as_ref() != process
        {
            link.has_settings = process.cloned();
            engine.offer_shared_settings((primary.host.clone(), primary.port));
        }
    }

    /// Follows a primary that can give a sync, as soon as this server's further writes are in a copy.
    fn judge_data(
        &mut self,
        engine: &Engine,
        persistence: &mut Persistence,
        effects: &mut Effects,
        answer: Report,
    ) {
        let now = engine.data.now.mono;
        let own = self.lineage(engine);
        let loss = own.as_ref().zip(answer.lineage.as_ref()).filter(|(own, theirs)| !theirs.covers(own));
        let keeping = loss.map_or(Keeping::Done, |(_, theirs)| {
            self.keep_copy(engine, persistence, effects, &theirs.ends())
        });
        let Some(link) = self.upstream.link_mut() else { return };
        let is_decided = link.is_ordered
            || self.decisions.abandoned_data.is_some()
            || !engine.has_data()
            || loss.is_some_and(|(own, theirs)| is_given_up(own, theirs, answer.given_up.as_ref()));
        match keeping {
            Keeping::Pending => link.await_copy(now),
            Keeping::Impossible if !is_decided => {
                effects.probe(Probe::SnapshotForeign);
                link.refuse(&explain_refusal(engine), now);
            }
            Keeping::Done | Keeping::Impossible => link.accept(answer),
        }
    }

    /// Whether the user of this session may make this server follow another.
    pub(in crate::replication) fn may_lead(engine: &Engine, session: &Session) -> bool {
        ["replicaof", "slaveof"].iter().any(|name| {
            !engine.command_renames.hides(name)
                && engine.acl.may_run(session, &[name.as_bytes(), b"NO", b"ONE"])
        })
    }

    /// Answers `REPLCONF lineage`.
    pub(in crate::replication) fn answer_lineage(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        session: &Session,
        text: &[u8],
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        let question = std::str::from_utf8(text).ok().and_then(Report::parse);
        let question = question.ok_or_else(|| CommandError::line("ERR syntax error"))?;
        let host = question.host.as_deref().unwrap_or(host_of(&session.peer_address));
        let sender: Option<Address> = Address::new(host, question.port).to_string().parse().ok();
        if let Some(sender) = sender.as_ref().filter(|_| !engine.data.loading) {
            self.note_call(engine, effects, (sender, &question), Self::may_lead(engine, session));
            self.review_catch_up(engine, effects);
        }
        let mut answer = self.report(engine, sender.clone());
        answer.given_up.clone_from(&self.tracker.given_up);
        answer.is_catching_up = self.catch_up.is_some();
        answer.is_restored = self.decisions.has_unused_restore();
        self.request_gift(&question, &mut answer);
        let link = self.upstream.link().filter(|_| self.catch_up.is_none());
        let servers =
            std::iter::once(&engine.run_id).chain(link.into_iter().flat_map(|link| &link.primary_chain));
        answer.chain = servers.take(CHAIN_SERVERS_MAX).cloned().collect();
        self.peers.names.insert(ReplicaKey(session.id.0), question.name.clone());
        if let Some(sender) = sender.filter(|_| answer.standing != Standing::Waits) {
            self.note_question(engine, effects, sender, &question, &answer);
        }
        reply.simple(&format!("{LINEAGE} {answer}"));
        Ok(())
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

/// The line for the log of a replica that refuses its primary.
fn explain_refusal(engine: &Engine) -> String {
    format!(
        "it lacks writes of this server, which has no persistence or no room to keep a copy of them. I keep my {} keys. \
         To give them up for its data, send REPLICAOF with its address again; to lead with mine, REPLICAOF NO ONE; \
         'replica-keep-dataset no' never asks",
        engine.data.keyspace.len()
    )
}
