//! `REPLCONF lineage`: before each sync, a replica and its primary exchange reports, and both judge them.
//!
//! Redis, Valkey, clusters, groups and releases up to 0.4 refuse the option. The replica then judges the
//! primary by its dataset id and by the digits of its replication id (`dataset_id`, `generation`).

use squall_base::{Address, host_of};
use squall_clock::Nanos;
use squall_commands::{CommandError, CommandResult, Engine, Session};
use squall_replication::{LINEAGE, ReplId, ReplicaKey};
use squall_resp::Reply;

use super::report::{CHAIN_SERVERS_MAX, Report, Standing};
use super::rules::{Order, is_candidate, is_overtaken, loses_writes_by_default, may_follow};
use crate::effect::Effects;
use crate::participation::is_plain;
use crate::probes::Probe;
use crate::replication::decisions::Abandoned;
use crate::replication::{Replication, options};

/// Sentinels that watch a restarted primary have noticed a refusal and chosen the replica within this time. Those that come
/// later would discard more than the last seconds of the primary's writes. The replica judges anew once a second, so this is
/// a little less than the two seconds after which it has to notice.
const FAILOVER_TIME: Nanos = Nanos::from_millis(1_800);

impl Replication {
    /// What this server says of itself in every report.
    pub(super) fn report(&self, engine: &Engine, receiver: Option<Address>) -> Report {
        let standing = if engine.data.loading || self.upstream.is_broken() {
            Standing::Waits
        } else if self.upstream.is_none() {
            Standing::Leads
        } else {
            Standing::Streams
        };
        Report {
            lineage: self.lineage(engine),
            standing,
            now: engine.data.now.unix_ms(),
            receiver,
            snapshot_time: self.tracker.snapshot_time,
            // A cache that keeps no dataset simply follows its empty primary, which the clients go on using.
            may_reclaim: self.may_reclaim() && engine.config.replica_keep_dataset,
            leads_by_record: self.leads_by_record(),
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
    fn question_of_replica(&self, engine: &Engine) -> Option<Report> {
        let link = self.upstream.link().filter(|_| is_plain(engine))?;
        let abandoned = self.decisions.abandoned_data;
        let has_nothing_to_keep = !engine.has_data()
            || !engine.config.replica_keep_dataset
            || abandoned == Some(Abandoned::Dataset);
        // Files with writes that this server has given up once are no reason to refuse their dataset.
        let has_abandoned_writes = abandoned == Some(Abandoned::History);
        Some(Report {
            order: if has_nothing_to_keep { Some(Order::Operator) } else { link.order },
            repeated_order: link
                .repeated_order
                .map(|(order, at)| (order, engine.data.now.mono.since(at).as_millis())),
            is_watched: self.decisions.is_watched() && !has_abandoned_writes,
            has_followed: link.has_been_in_sync || has_abandoned_writes,
            has_led: link.was_primary && !link.has_been_in_sync,
            settled_write: self.tracker.settled_write,
            awaited_write: self.tracker.awaited_write,
            ..self.question(engine, link.primary())
        })
    }

    /// Prepares the question for the handshake of a new connection to the primary.
    pub(in crate::replication) fn introduce_to_primary(&mut self, engine: &Engine) {
        let question = self.question_of_replica(engine);
        if let Some(link) = self.upstream.link_mut() {
            link.replica.set_lineage(question.as_ref().map(Report::to_string));
            link.question = question;
        }
    }

    /// Judges the primary's answer, and either asks for the sync or leaves.
    pub(in crate::replication) fn judge_primary(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        text: &str,
    ) {
        let now = engine.data.now.mono;
        let is_handing_over = self.failover.is_some();
        let answer = Report::parse(text);
        self.note_answer(engine, effects, answer.as_ref());
        let Some(link) = self.upstream.link_mut() else { return };
        let (Some(question), Some(answer)) = (link.question.take(), answer) else {
            return link.replica.decline("its lineage cannot be read", now);
        };
        link.primary_chain.clone_from(&answer.chain);
        let is_itself = answer.chain.first() == Some(&engine.run_id);
        // Two replicas of each other would both show a working link, and seem healthy while nobody takes writes.
        let is_without_source = answer.standing == Standing::Waits || answer.chain.contains(&engine.run_id);
        // The successor of FAILOVER decides only when PSYNC arrives. A server that follows itself is told so then.
        if is_handing_over || is_itself || !is_without_source && may_follow(&question, &answer) {
            if loses_writes_by_default(&question, &answer) {
                effects.warning(
                    "The primary has restarted from older files, and this replica gives up the writes that it has got \
                     since. With 'appendonly yes' at the primary, or with Squall's Sentinel, they would have been kept.",
                );
            }
            link.accept(answer);
        } else if is_without_source {
            // The server may get its stream before a PSYNC arrives, and would then send data that nobody has judged.
            let reason = "it is a replica, and gets no writes from a primary. If it follows this server in turn, one of \
                          the two has to be promoted";
            link.replica.decline(reason, now);
            self.leave_circle(engine, effects);
        } else {
            effects.probe(Probe::SnapshotForeign);
            let id = answer.lineage.as_ref().map(|lineage| lineage.current().id);
            // A failover that sentinels may have begun since the first refusal gets its time to end.
            let may_be_failing_over = link.refuses_other_dataset
                && engine.subscriptions.is_watched_by_sentinel()
                && self.conflicts.refusing_for(now) < FAILOVER_TIME;
            let is_too_late = !may_be_failing_over && is_overtaken(&question, &answer);
            link.refuse(id, &Cause::of(&question, &answer).explain(engine), now);
            engine.node_status.is_outdated |= is_too_late || !is_candidate(&question, &answer);
        }
    }

    /// Answers `REPLCONF lineage`.
    pub(in crate::replication) fn answer_lineage(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        session: &Session,
        text: &[u8],
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        let question = std::str::from_utf8(text).ok().and_then(Report::parse);
        let question = question.ok_or_else(|| CommandError::line("ERR syntax error"))?;
        let host = question.host.as_deref().unwrap_or(host_of(&session.peer_address));
        let sender: Option<Address> = Address::new(host, question.port).to_string().parse().ok();
        let mut answer = self.report(engine, sender.clone());
        answer.given_up.clone_from(&self.tracker.given_up);
        answer.log = self.tracker.log;
        answer.uptime_ms = engine.data.now.mono.since(self.started).as_millis();
        let primaries = self.upstream.link().into_iter().flat_map(|link| &link.primary_chain);
        let servers = std::iter::once(&engine.run_id).chain(primaries);
        answer.chain = servers.take(CHAIN_SERVERS_MAX).cloned().collect();
        let key = ReplicaKey(session.id.0);
        self.replicas_with_lineage.insert(key);
        if let Some(sender) = sender.filter(|_| answer.standing != Standing::Waits) {
            let is_refused = self.note_question(engine, effects, sender, &question, &answer);
            if let Some(start) = self.empty_start.as_mut().filter(|_| is_refused) {
                start.note_other_history(key);
            }
        }
        reply.simple(&format!("{LINEAGE} {answer}"));
        Ok(())
    }
}

/// Why a replica refuses its primary.
enum Cause {
    OtherDataset { own: ReplId, theirs: ReplId },
    MissedDecision,
    LostWrites,
}

impl Cause {
    fn of(replica: &Report, primary: &Report) -> Cause {
        match replica.lineage.as_ref().zip(primary.lineage.as_ref()) {
            Some((own, theirs)) if !own.is_related_to(theirs) => {
                Cause::OtherDataset { own: own.first().id, theirs: theirs.first().id }
            }
            Some((own, theirs)) if own.compare_decisions(theirs).is_gt() => Cause::MissedDecision,
            _ => Cause::LostWrites,
        }
    }

    /// The line for the replica's log.
    fn explain(&self, engine: &Engine) -> String {
        let cause = match self {
            Cause::OtherDataset { own, theirs } => format!(
                "its dataset is another one than mine (it is {theirs}, mine is {own}), as after a restart without data"
            ),
            Cause::MissedDecision => {
                "its data is older than a failover or a restore that mine has seen".to_owned()
            }
            Cause::LostWrites => "it has restarted from files that lack my latest writes".to_owned(),
        };
        let keys = engine.data.keyspace.len();
        format!(
            "{cause}. I keep my {keys} keys. To give them up for its data, send REPLICAOF with its address again; to \
             lead with mine and give up its writes, REPLICAOF NO ONE; 'replica-keep-dataset no' never asks"
        )
    }
}
