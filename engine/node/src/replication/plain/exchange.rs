//! `REPLCONF lineage`, which carries a question and its answer.
//!
//! Redis, Valkey, clusters and groups refuse the option. The replica then judges the primary by its dataset id.

use squall_base::{Address, host_of};
use squall_commands::{CommandError, CommandResult, Engine, Session};
use squall_lineage::{CALL_PERIOD, Judgement, Loss, Question, Report, Verdict};
use squall_replication::{LINEAGE, ReplicaKey};
use squall_resp::Reply;

use super::operators::may_lead;
use crate::effect::Effects;
use crate::persistence::Persistence;
use crate::probes::Probe;
use crate::replication::Replication;

impl Replication {
    /// Prepares the question for the handshake of a new connection to the primary.
    pub(in crate::replication) fn introduce_to_primary(&mut self, engine: &Engine) {
        let Some(primary) = self.role.link().map(|link| link.primary.clone()) else { return };
        let question =
            self.ask(engine, |rules, server| rules.question_of_replica(server, primary).to_string());
        self.role.link_mut().expect("it has just been read").replica.set_lineage(question);
    }

    /// Has the primary's answer judged, and either asks for the sync or leaves.
    pub(in crate::replication) fn judge_primary(
        &mut self,
        engine: &mut Engine,
        persistence: &mut Persistence,
        effects: &mut Effects,
        text: &str,
    ) {
        let now = engine.data.now.mono;
        let answer = Report::parse(text);
        self.tell(engine, effects, |rules, server| rules.note_answer(server, answer.as_ref()));
        let Some(link) = self.role.link_mut() else { return };
        let Some(answer) = answer else { return link.replica.decline("its lineage cannot be read", now) };
        let primary = link.primary.clone();
        link.primary_chain.clone_from(&answer.chain);
        self.return_shared_settings(engine, &primary, &answer);
        self.give(engine, effects, primary, &answer);
        let judgement = self.tell(engine, effects, |rules, server| rules.judge_answer(server, &answer));
        let Some(link) = self.role.link_mut() else { return };
        match judgement.expect("only a plain server asks") {
            Judgement::Sync(loss) => self.sync_if_bearable(engine, persistence, effects, loss, answer),
            Judgement::Starting => {
                link.replica.decline("it is starting", now);
                link.replica.retry_by(now + CALL_PERIOD);
            }
            Judgement::NoWrites => {
                let reason = "it is a replica, and gets no writes from a primary. If it follows this server in turn, one of \
                              the two has to be promoted";
                link.replica.decline(reason, now);
            }
        }
    }

    /// Sends the shared settings once to a former primary that may have lost them with its data.
    fn return_shared_settings(&mut self, engine: &mut Engine, primary: &Address, answer: &Report) {
        let is_needed = self.rules().is_some_and(|rules| rules.may_have_lost_settings(primary, answer));
        let Some(link) = self.role.link_mut() else { return };
        let process = answer.chain.first();
        if is_needed && link.has_settings.as_ref() != process {
            link.has_settings = process.cloned();
            engine.offer_shared_settings((primary.host.clone(), primary.port));
        }
    }

    /// Follows a primary that can give a sync, as soon as this server's further writes are in a copy.
    fn sync_if_bearable(
        &mut self,
        engine: &Engine,
        persistence: &mut Persistence,
        effects: &mut Effects,
        loss: Loss,
        answer: Report,
    ) {
        let theirs = answer.lineage.as_ref().map_or(Vec::new(), |theirs| theirs.ends());
        let verdict = self.weigh(engine, persistence, effects, loss, &theirs);
        let Some(link) = self.role.link_mut() else { return };
        match verdict {
            Verdict::Follow => link.accept(answer),
            Verdict::CopyFirst => link.await_copy(engine.data.now.mono),
            Verdict::Refuse => {
                effects.probe(Probe::SnapshotForeign);
                link.refuse(&explain_refusal(engine), engine.data.now.mono);
            }
        }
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
        let report = std::str::from_utf8(text).ok().and_then(Report::parse);
        let report = report.ok_or_else(|| CommandError::line("ERR syntax error"))?;
        let host = report.host.as_deref().unwrap_or(host_of(&session.peer_address));
        let question = Question {
            sender: Address::new(host, report.port).to_string().parse().ok(),
            connection: ReplicaKey(session.id.0),
            may_lead: may_lead(engine, session),
            report,
        };
        let answer = self.tell(engine, effects, |rules, server| rules.answer(server, question));
        reply.simple(&format!("{LINEAGE} {}", answer.expect("only a plain server knows the option")));
        Ok(())
    }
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
