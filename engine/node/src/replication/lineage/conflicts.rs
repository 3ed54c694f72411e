//! Conflicts: states that only an operator or a failover can end, because each way out gives up writes. Every
//! server that is involved reports the conflict in its log and in INFO, with one command that ends it.
//!
//! ```text
//! conflict0:kind=refused-sync,with=10.0.0.2:6379,send_to=10.0.0.2:6379,command=REPLICAOF 10.0.0.1 6379
//! ```

use std::collections::BTreeMap;
use std::fmt;

use squall_base::Address;
use squall_clock::{Mono, Nanos};
use squall_cluster::Cluster;
use squall_commands::Engine;
use squall_commands::administration::info::InfoFields;

use super::list::Lineage;
use super::report::{Report, Standing};
use crate::effect::Effects;
use crate::participation::is_plain;
use crate::replication::Replication;
use crate::replication::cut_off::is_named_by_squall;

/// How long a conflict is reported after the other server has last asked, which it does at least every four seconds.
const REMEMBERED_FOR: Nanos = Nanos::from_secs(6);
/// The most conflicts that are remembered. Any client with the right to REPLCONF can add one.
const REMEMBERED_MAX: usize = 64;
/// How long sentinels have to name a replica as their primary before that is a conflict. They may be about to notice.
const SENTINELS_PATIENCE: Nanos = Nanos::from_secs(10);
/// How long a replica waits for a primary that leads before that is a conflict. The two may be starting together, or an
/// operator may be about to promote one of them.
const PRIMARY_PATIENCE: Nanos = Nanos::from_secs(10);

#[derive(Default)]
pub(in crate::replication) struct Conflicts {
    /// The conflicts with servers that this one has exchanged reports with, and when each was last confirmed.
    by_server: BTreeMap<Address, (Conflict, Mono)>,
    /// Since when sentinels name this server as their primary.
    named_since: Option<Mono>,
    /// When this replica's primary has last answered with all of this replica's writes.
    primary_had_all_at: Option<Mono>,
    /// Why the cluster keeps this node from serving its shard.
    wait_in_cluster: Option<Conflict>,
    /// Whether the log names the conflict that only this server can report.
    is_one_sided_logged: bool,
}

#[derive(Clone, PartialEq, Eq)]
pub(super) struct Conflict {
    pub kind: Kind,
    /// The other server.
    pub with: Option<Address>,
    /// The server that has to get the command. `None` stands for this one.
    pub send_to: Option<Address>,
    pub command: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// A replica keeps writes that its primary lacks, because it cannot make a copy of them.
    RefusedSync,
    /// A replica in a cluster keeps a dataset that its primary has lost. The primary only sees it leave during each sync.
    RefusedDataset,
    /// A server leads as it has recorded, and the primary of its configuration does not follow it.
    SecondPrimary,
    /// Sentinels that cannot learn of a failover take this replica for the primary.
    SentinelsNameAReplica,
    /// Replicas follow each other, and no sentinel promotes any of them.
    Circle,
    /// The server has crashed before its files had the data of its last sync.
    OutdatedFiles,
    /// A server that is configured as a primary follows as it has recorded, and cannot reach its successor.
    AbsentSuccessor,
    /// A replica in a cluster does not replace its failed primary, whose writes it may lack.
    StaleReplica,
    /// A primary in a cluster has lost its files, and waits for a replica that may have the last copy.
    AbsentReplica,
    /// A primary has started empty, and gives no sync to a replica of another make that has a past.
    EmptyPrimary,
    /// A primary has lost most of its sentinels and a replica.
    CutOff,
}

impl Conflicts {
    /// Notes the outcome of an exchange with another server, and logs a new conflict.
    pub(super) fn note(
        &mut self,
        effects: &mut Effects,
        other: Address,
        conflict: Option<Conflict>,
        now: Mono,
    ) {
        let earlier = self.by_server.remove(&other);
        let Some(conflict) = conflict.filter(|_| self.by_server.len() < REMEMBERED_MAX) else { return };
        if earlier.is_none_or(|(earlier, _)| earlier != conflict) {
            effects.warning(conflict.explanation());
        }
        self.by_server.insert(other, (conflict, now));
    }

    /// Forgets the conflicts with other servers, because this one has changed its role.
    pub fn forget(&mut self) {
        *self = Conflicts::default();
    }
}

impl Replication {
    /// Notes the conflict that another server's question shows, if any.
    pub(super) fn note_question(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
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
        self.conflicts.note(effects, sender, refusal.or(rivalry), engine.data.now.mono);
    }

    /// Notes what the primary's answer tells about the ways out, should that server never give a sync.
    pub(super) fn note_answer(&mut self, engine: &Engine, effects: &mut Effects, answer: Option<&Report>) {
        let own = self.lineage(engine);
        let theirs = answer.and_then(|answer| answer.lineage.as_ref());
        let has_all = theirs.zip(own.as_ref()).is_some_and(|(theirs, own)| theirs.covers(own));
        self.conflicts.primary_had_all_at = has_all.then_some(engine.data.now.mono);
        self.note_circle(engine, effects, own.as_ref(), answer);
    }

    /// Notes whether this replica and its primary follow each other while no sentinel is there to end that. Both compare
    /// the same two servers, and so name the same one to promote: a restored one, or else the one that is ahead.
    fn note_circle(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        own: Option<&Lineage>,
        answer: Option<&Report>,
    ) {
        let now = engine.data.now.mono;
        let Some(link) = self.upstream.link() else { return };
        let primary = link.primary();
        let is_stuck =
            link.history.down_for(now) >= PRIMARY_PATIENCE && !engine.subscriptions.is_watched_by_sentinel();
        let conflict = answer.filter(|_| is_stuck).and_then(|answer| {
            let [their_id, followed_id, ..] = &answer.chain[..] else { return None };
            if *followed_id != engine.run_id || *their_id == engine.run_id {
                return None;
            }
            let claim = match (own, &answer.lineage) {
                (Some(own), Some(theirs)) => own.compare(theirs),
                (own, theirs) => own.is_some().cmp(&theirs.is_some()),
            };
            let by_restore = self.decisions.has_unused_restore().cmp(&answer.is_restored);
            let should_lead = by_restore.then(claim).then(engine.run_id.cmp(their_id)).is_gt();
            let send_to = (!should_lead).then(|| primary.clone());
            Some(Conflict {
                kind: Kind::Circle,
                with: Some(primary.clone()),
                send_to,
                command: LEAD.to_owned(),
            })
        });
        self.conflicts.note(effects, primary, conflict, now);
    }

    /// Forgets conflicts that have ended, and logs those that only this server can see.
    pub(in crate::replication) fn review_conflicts(&mut self, engine: &Engine, effects: &mut Effects) {
        let now = engine.data.now.mono;
        self.conflicts.by_server.retain(|_, (_, confirmed)| now.since(*confirmed) < REMEMBERED_FOR);
        self.review_sentinels(engine);
        let conflict = self.one_sided_conflict(engine);
        let was_logged = std::mem::replace(&mut self.conflicts.is_one_sided_logged, conflict.is_some());
        if let Some(conflict) = conflict.filter(|_| !was_logged) {
            effects.warning(conflict.explanation());
        }
    }

    fn review_sentinels(&mut self, engine: &Engine) {
        let is_named =
            engine.node_status.is_named_by_sentinel && engine.subscriptions.is_watched_by_sentinel();
        let since = self.conflicts.named_since.unwrap_or(engine.data.now.mono);
        self.conflicts.named_since = is_named.then_some(since);
    }

    /// A conflict of which the other server cannot know.
    fn one_sided_conflict(&self, engine: &Engine) -> Option<Conflict> {
        let of_primary = |kind| Conflict { kind, with: None, send_to: None, command: LEAD.to_owned() };
        (self.decisions.past.guards_foreign_replica.then(|| of_primary(Kind::EmptyPrimary)))
            .or_else(|| engine.node_status.is_cut_off.then(|| of_primary(Kind::CutOff)))
            .or_else(|| self.conflict_with_sentinels(engine))
            .or_else(|| self.conflict_with_absent_successor(engine))
    }

    /// The conflict of a former primary that would lead in Redis, where only the configuration counts. Its successor may
    /// have later writes, so only an operator or the sentinels can give those up.
    fn conflict_with_absent_successor(&self, engine: &Engine) -> Option<Conflict> {
        let link = self.upstream.link().filter(|_| is_plain(engine) && self.may_reclaim())?;
        let is_unreachable =
            !link.has_found_primary() && link.history.down_for(engine.data.now.mono) >= PRIMARY_PATIENCE;
        // Sentinels that know of the successor replace it. Those that name this server have lost their files.
        let is_left_to_sentinels =
            engine.subscriptions.is_watched_by_sentinel() && !engine.node_status.is_named_by_sentinel;
        if !is_unreachable || is_left_to_sentinels {
            return None;
        }
        let with = Some(link.primary());
        // The successor may be running, and wait for a third server that is gone. It then has the later data.
        let has_answered = self
            .conflicts
            .primary_had_all_at
            .is_some_and(|at| engine.data.now.mono.since(at) < REMEMBERED_FOR);
        let send_to = with.clone().filter(|_| has_answered);
        Some(Conflict { kind: Kind::AbsentSuccessor, with, send_to, command: LEAD.to_owned() })
    }

    /// The conflict of a replica whose sentinels have forgotten a failover, and cannot learn of it.
    fn conflict_with_sentinels(&self, engine: &Engine) -> Option<Conflict> {
        let named_for = engine.data.now.mono.since(self.conflicts.named_since?);
        let link = self.upstream.link().filter(|_| named_for >= SENTINELS_PATIENCE)?;
        let with = Some(link.primary());
        if link.is_streaming() {
            // Squall's sentinels leave a server of another make alone, since this one may merely copy its data.
            if link.primary_chain.is_empty() && is_named_by_squall(engine) {
                return None;
            }
            let command = format!("FAILOVER TO {}", link.own_address.as_ref()?.words());
            return Some(Conflict {
                kind: Kind::SentinelsNameAReplica,
                send_to: with.clone(),
                with,
                command,
            });
        }
        let conflict = Conflict { kind: Kind::Circle, with, send_to: None, command: LEAD.to_owned() };
        self.is_in_circle(engine).then_some(conflict)
    }

    /// Adds a line for each conflict to INFO.
    pub(in crate::replication) fn info_of_conflicts(&self, engine: &Engine, fields: &mut InfoFields<'_>) {
        if !is_plain(engine) {
            if let Some(conflict) = self.conflict_in_cluster(engine) {
                fields.add("conflict0", conflict.to_string());
            }
            return;
        }
        let of_others = self.conflicts.by_server.values().map(|(conflict, _)| conflict.clone());
        let all =
            self.own_conflict(engine).into_iter().chain(self.one_sided_conflict(engine)).chain(of_others);
        for (number, conflict) in all.enumerate() {
            fields.add(&format!("conflict{number}"), conflict.to_string());
        }
    }

    /// Notes whether the cluster leaves this node's shard unserved, in the hope that a better copy returns.
    pub fn note_wait_in_cluster(&mut self, effects: &mut Effects, cluster: &Cluster) {
        let (kind, command) = if cluster.awaits_failed_primary() {
            (Kind::StaleReplica, "CLUSTER FAILOVER FORCE")
        } else if cluster.awaits_last_copy() {
            (Kind::AbsentReplica, "CONFIG SET cluster-discard-lost-slots yes")
        } else {
            self.conflicts.wait_in_cluster = None;
            return;
        };
        if self.conflicts.wait_in_cluster.as_ref().is_none_or(|known| known.kind != kind) {
            let conflict = Conflict { kind, with: None, send_to: None, command: command.to_owned() };
            effects.warning(conflict.explanation());
            self.conflicts.wait_in_cluster = Some(conflict);
        }
    }

    /// Such a wait, or else the conflict of a replica that refuses the primary of its shard. A group takes no orders, so it
    /// has no such command.
    fn conflict_in_cluster(&self, engine: &Engine) -> Option<Conflict> {
        if let Some(wait) = &self.conflicts.wait_in_cluster {
            return Some(wait.clone());
        }
        let link = self.upstream.link().filter(|link| link.refuses_other_dataset)?;
        let primary = link.node_id().filter(|_| engine.config.group_members.is_empty())?;
        Some(Conflict {
            kind: Kind::RefusedDataset,
            with: Some(link.primary()),
            send_to: None,
            command: format!("CLUSTER REPLICATE {primary}"),
        })
    }

    /// The conflict that keeps this server from following its primary, or from leading.
    fn own_conflict(&self, engine: &Engine) -> Option<Conflict> {
        if self.awaits_order() && self.decisions.abandoned_data.is_some() {
            return Some(Conflict {
                kind: Kind::OutdatedFiles,
                with: None,
                send_to: None,
                command: LEAD.to_owned(),
            });
        }
        let link = self.upstream.link().filter(|link| link.refuses_other_dataset)?;
        // An order to follow a primary that has failed would end nothing. Its sentinels name a failover instead.
        if link.refused_at.is_some_and(|at| engine.data.now.mono.since(at) >= REMEMBERED_FOR) {
            return None;
        }
        let primary = link.primary();
        Some(Conflict {
            kind: Kind::RefusedSync,
            command: follow(&primary),
            with: Some(primary),
            send_to: None,
        })
    }
}

/// The conflict between a server that leads against its configuration, and the server that the configuration names. The
/// configuration wins, as in Redis, unless the configured server has no write of its own, or has returned empty.
pub(super) fn second_primary(question: &Report, answer: &Report) -> Option<Conflict> {
    let asking = question.lineage.as_ref().filter(|_| question.standing == Standing::Leads)?;
    let answering = answer.lineage.as_ref()?;
    let is_related = asking.is_related_to(answering);
    // A replica with another dataset belongs to another service, which has got the address.
    let is_rival =
        answer.standing == Standing::Leads || is_related && asking.find(answering.current().id).is_none();
    let has_less = asking.covers(answering) || !is_related && answering.first().began > asking.first().began;
    let mut addresses = [answer.receiver.as_ref()?, question.receiver.as_ref()?];
    if answer.standing == Standing::Leads && has_less {
        addresses.reverse();
    }
    let [follower, leader] = addresses;
    is_rival.then(|| Conflict {
        kind: Kind::SecondPrimary,
        with: question.receiver.clone(),
        send_to: Some(follower.clone()),
        command: follow(leader),
    })
}

/// The command that makes a server a primary.
const LEAD: &str = "REPLICAOF NO ONE";

/// The command that makes a server follow `primary`.
fn follow(primary: &Address) -> String {
    format!("REPLICAOF {}", primary.words())
}

impl Conflict {
    /// The same conflict at the server with the address `own`.
    pub(super) fn seen_from(self, own: Option<&Address>) -> Conflict {
        Conflict { send_to: self.send_to.filter(|target| Some(target) != own), ..self }
    }

    pub(super) fn explanation(&self) -> String {
        let other = self.with.as_ref().map_or(String::new(), Address::to_string);
        let cause = match self.kind {
            Kind::RefusedSync => {
                format!("The replica {other} refuses to sync, because it cannot keep a copy of writes that this server lacks")
            }
            Kind::RefusedDataset => format!("This server keeps a dataset that its primary {other} has lost"),
            Kind::SecondPrimary => format!(
                "{other} and this server do not follow the same primary, against the configuration of one of them"
            ),
            Kind::SentinelsNameAReplica => {
                format!("The sentinels take this server for the primary, but it follows {other}")
            }
            Kind::Circle => format!("This server follows {other}, which waits for this server in turn"),
            Kind::OutdatedFiles => "This server's files are older than its last sync".to_owned(),
            Kind::StaleReplica => {
                "This replica may lack writes of its failed primary, and does not stand for election"
                    .to_owned()
            }
            Kind::AbsentReplica => {
                "This primary has lost its data, and waits for a replica that is away".to_owned()
            }
            Kind::EmptyPrimary => {
                "This primary has started empty, and gives no sync to a replica of Redis or Valkey that has data. \
                 Promote that replica to keep the data"
                    .to_owned()
            }
            Kind::CutOff => "This primary has lost most of its sentinels and a replica, and takes no writes".to_owned(),
            Kind::AbsentSuccessor => {
                format!(
                    "This server is configured as a primary, but was replaced by {other}, which is out of reach or does not lead"
                )
            }
        };
        let target = self.send_to.as_ref().map_or("this server".to_owned(), Address::to_string);
        let warning = match self.kind {
            Kind::SentinelsNameAReplica => ", unless this server is only meant to copy its data",
            _ => ", which can discard acknowledged writes",
        };
        format!("{cause}. To end this, send '{}' to {target}{warning}", self.command)
    }
}

impl fmt::Display for Conflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            Kind::RefusedSync => "refused-sync",
            Kind::RefusedDataset => "refused-dataset",
            Kind::SecondPrimary => "second-primary",
            Kind::SentinelsNameAReplica => "sentinels-name-a-replica",
            Kind::Circle => "circle",
            Kind::OutdatedFiles => "outdated-files",
            Kind::AbsentSuccessor => "absent-successor",
            Kind::StaleReplica => "stale-replica",
            Kind::AbsentReplica => "absent-replica",
            Kind::EmptyPrimary => "empty-primary",
            Kind::CutOff => "cut-off",
        };
        let address =
            |address: &Option<Address>| address.as_ref().map_or("self".to_owned(), Address::to_string);
        write!(
            f,
            "kind={kind},with={},send_to={},command={}",
            address(&self.with),
            address(&self.send_to),
            self.command
        )
    }
}
