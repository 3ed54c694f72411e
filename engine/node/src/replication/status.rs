//! ROLE, and replication in INFO.

use std::fmt::Write;

use squall_base::Address;
use squall_clock::Mono;
use squall_commands::administration::info::InfoFields;
use squall_commands::{Engine, Trouble};
use squall_lineage::{Fitness, Plain};
use squall_replication::{History, LinkState, Replica, ReplicaKey};
use squall_resp::Reply;

use super::Replication;
use super::plain::claims;
use super::role::{Role, UNKNOWN_PRIMARY};
use crate::persistence::IncomingSync;

/// Status of replication, for observers outside: a summary of INFO.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReplicationStatus {
    /// Whether the server leads. One that catches up does not yet.
    pub is_primary: bool,
    /// The host of this server's primary.
    pub follows: Option<String>,
    pub link_is_up: bool,
    /// Whether a dataset is being received.
    pub is_syncing: bool,
    pub replid: String,
    /// The replication offset.
    pub offset: u64,
    pub full_syncs: u64,
    pub partial_syncs: u64,
    pub refused_partial_syncs: u64,
    pub backlog_bytes: u64,
    pub backlog_bytes_max: u64,
    pub replicas: usize,
}

/// What INFO shows as `master_replid2` if there is no earlier id.
const NO_ID: &str = "0000000000000000000000000000000000000000";

impl Replication {
    /// `ROLE`.
    pub fn role(&self, engine: &Engine, reply: &mut Reply<'_>) {
        let next = || Some((self.next_primary_address()?, LinkState::Connect));
        match self.shown_upstream().or_else(next) {
            Some(((host, port), state)) => {
                reply.array(5);
                reply.bulk_str("slave");
                reply.bulk_str(host);
                reply.integer(i64::from(port));
                reply.bulk_str(state.as_str());
                reply.integer(match state {
                    LinkState::Connected => self.offset() as i64,
                    _ => -1,
                });
            }
            None => {
                let replicas = self.primary.replicas(engine.data.now.mono).map(|(_, facts)| facts);
                let online: Vec<_> = replicas.filter(|facts| facts.state == "online").collect();
                reply.array(3);
                reply.bulk_str("master");
                reply.integer(self.offset() as i64);
                reply.array(online.len());
                for facts in online {
                    reply.array(3);
                    reply.bulk_str(&facts.address.host);
                    reply.bulk_str(&facts.address.port.to_string());
                    reply.bulk_str(&facts.acknowledged.to_string());
                }
            }
        }
    }

    /// Returns whether the primary's stream is being received, and if not, since when the link is down.
    pub fn stream_state(&self, now: Mono) -> (bool, Option<Mono>) {
        match &self.role {
            Role::Loading { .. } | Role::CatchingUp { .. } | Role::Leading { .. } => (false, None),
            Role::Waiting { since } => (false, Some(*since)),
            Role::Following { link, .. } => {
                let since = link.replica.down_for(now).map(|down| Mono(now.0.saturating_sub(down.0)));
                (link.is_streaming(), since)
            }
        }
    }

    /// Whether this replica has received its primary's stream since it began to follow that primary.
    pub fn has_streamed(&self) -> bool {
        self.role.link().is_some_and(|link| link.has_streamed)
    }

    /// A replica is ready while it is in sync. It stays ready when its primary becomes unreachable: it could
    /// take over, and its reads are all that clients have.
    pub fn check_readiness(&self, engine: &Engine) -> Result<(), Trouble> {
        // A rolling update restarts a server once it is ready. A cache need not have a writable directory.
        let needs_disk = engine.config.appendonly || !engine.config.save.is_empty();
        let is = |fact: fn(&Plain) -> bool| self.rules().is_some_and(fact);
        let is_failing = self.authority.plain().is_some_and(|side| side.file.is_failing());
        if self.role.is_catching_up() {
            Err(Trouble::outage(
                "this primary waits for its replicas, and fetches the writes that it has lost",
            ))
        } else if engine.node_status.is_cut_off {
            Err(Trouble::outage(
                "this primary has lost most of its sentinels and a replica, and takes no writes",
            ))
        } else if is(Plain::guards_foreign_replica) {
            Err(Trouble::outage("this primary has started empty, and a replica of Redis or Valkey has data"))
        } else if needs_disk && is_failing && is(|rules| rules.decisions().is_configured_to_lead()) {
            Err(Trouble::unsettled(
                "this replica cannot save its role, and may restart as a primary: the log says why",
            ))
        } else if self.is_following() && is(Plain::awaits_files) {
            Err(Trouble::unsettled("this replica has not saved the data of its last sync yet"))
        } else if !self.role.lacks_stream() {
            Ok(())
        } else if is(|rules| rules.decisions().is_role_unknown()) {
            Err(Trouble::outage("this server could not save its role, and waits for REPLICAOF"))
        } else if self.awaits_primary() && is(Plain::has_abandoned_data) {
            Err(Trouble::outage(
                "this server has restarted with files from before its last sync, and waits for REPLICAOF",
            ))
        } else if self.refuses_dataset() {
            Err(Trouble::outage("this replica refuses the dataset of its primary"))
        } else if !self.has_streamed() || self.incoming().is_some() {
            Err(Trouble::unsettled("this replica has not finished its sync with the primary"))
        } else if self.is_connected_to_primary() {
            Err(Trouble::unsettled("the link to the primary is down"))
        } else {
            Ok(())
        }
    }

    /// The primary that clients are told of. A server that catches up has none.
    fn shown_upstream(&self) -> Option<((&str, u16), LinkState)> {
        match &self.role {
            Role::Loading { .. } | Role::CatchingUp { .. } | Role::Leading { .. } => None,
            Role::Waiting { .. } => Some((UNKNOWN_PRIMARY, LinkState::Connect)),
            Role::Following { link, .. } => Some((link.current_address(), link.link_state())),
        }
    }

    /// How many replicas INFO calls `online`.
    pub fn replicas_online(&self) -> usize {
        self.primary.replicas_with_dataset()
    }

    /// The addresses at which the replicas can be reached.
    pub fn replica_addresses(&self, now: Mono) -> Vec<Address> {
        self.primary.replicas(now).map(|(_, info)| info.address).collect()
    }

    /// Replicas that receive the stream.
    pub fn replicas_in_sync(&self) -> impl Iterator<Item = ReplicaKey> {
        self.primary.online_replicas()
    }

    /// The dataset that is being received, if any.
    pub fn incoming(&self) -> Option<IncomingSync> {
        let primary_link = self.role.link()?;
        let since = primary_link.incoming_dataset.as_ref()?.since;
        let (received_bytes, length_bytes) = primary_link.replica.transfer_progress()?;
        Some(IncomingSync { since, received_bytes, length_bytes })
    }

    /// The replication ids and the offset, unless no offset is counted.
    pub fn counted_history(&self) -> Option<History> {
        self.position().map(|_| *self.primary.history())
    }

    pub fn status(&self, engine: &Engine) -> ReplicationStatus {
        let history = self.primary.history();
        let stats = &engine.stats;
        let link = self.role.link().map(|link| &link.replica);
        ReplicationStatus {
            is_primary: engine.data.role == squall_commands::Role::Primary,
            follows: self.shown_upstream().map(|((host, _), _)| host.to_owned()),
            link_is_up: link.is_some_and(|link| link.is_streaming()),
            is_syncing: link.is_some_and(|link| link.transfer_progress().is_some()),
            replid: history.id.to_string(),
            offset: history.offset.0,
            full_syncs: stats.sync_full,
            partial_syncs: stats.sync_partial_ok,
            refused_partial_syncs: stats.sync_partial_err,
            backlog_bytes: self.primary.backlog().map_or(0, |backlog| backlog.len()),
            backlog_bytes_max: engine.config.repl_backlog_bytes_max,
            replicas: self.primary.replicas(engine.data.now.mono).count(),
        }
    }

    /// The `replication` section of INFO, without its heading.
    pub fn info(&self, engine: &Engine, text: &mut String) {
        let mut fields = InfoFields(text);
        fields.add("role", if engine.is_shown_as_primary() { "master" } else { "slave" });
        if let Some((address, _)) = self.shown_upstream() {
            self.info_of_upstream(engine, address, &mut fields);
        } else if let Some((host, port)) = self.next_primary_address() {
            fields.add("master_host", host);
            fields.add("master_port", port);
            fields.add("master_link_status", "down");
            fields.add("master_last_io_seconds_ago", -1);
            fields.add("master_sync_in_progress", false);
            fields.add("slave_priority", engine.config.replica_priority);
            fields.add("slave_read_only", engine.config.replica_read_only);
        }
        let replicas: Vec<_> = self.primary.replicas(engine.data.now.mono).map(|(_, facts)| facts).collect();
        fields.add("connected_slaves", replicas.len());
        if engine.config.min_replicas_to_write > 0 {
            fields.add("min_slaves_good_slaves", engine.node_status.good_replicas);
        }
        for (number, facts) in replicas.iter().enumerate() {
            let host = &facts.address.host;
            let port = facts.address.port;
            let state = facts.state;
            let offset = facts.acknowledged;
            let lag = facts.lag_seconds;
            let mut value = format!("ip={host},port={port},state={state},offset={offset},lag={lag}");
            if let Some(lag) = facts.lag {
                let bytes = lag.bytes;
                let commands = lag.commands;
                let ms = lag.age.as_millis();
                write!(value, ",lag_bytes={bytes},lag_commands={commands},lag_ms={ms}")
                    .expect("it is a string");
            }
            fields.add(&format!("slave{number}"), value);
        }
        self.foreign.info(engine.data.now.mono, &mut fields);
        fields.add("master_failover_state", self.failover_state());
        fields.add("writes_throttled_ms", self.write_delay.total(engine.data.now.mono).as_millis());
        if let Some(replica) = self.write_delay.replica(engine.data.now.mono) {
            fields.add("writes_throttled_for", replica.to_string());
        }
        let conflicts = self.ask(engine, |rules, server| rules.conflicts(server, &claims(engine)));
        for (number, conflict) in
            conflicts.into_iter().flatten().chain(self.conflict_in_cluster(engine)).enumerate()
        {
            fields.add(&format!("conflict{number}"), conflict.to_string());
        }
        self.info_of_history(engine, &mut fields);
    }

    fn next_primary_address(&self) -> Option<(&str, u16)> {
        let Role::Loading { will_follow } = &self.role else { return None };
        will_follow.as_ref().map(|primary| (primary.host.as_str(), primary.port))
    }

    fn info_of_upstream(&self, engine: &Engine, (host, port): (&str, u16), fields: &mut InfoFields<'_>) {
        let now = engine.data.now.mono;
        let primary_link = self.role.link();
        let link = primary_link.map(|link| &link.replica);
        fields.add("master_host", host);
        fields.add("master_port", port);
        fields.add("master_link_status", if self.role.lacks_stream() { "down" } else { "up" });
        let quiet = link.and_then(|link| link.since_last_io(now)).map_or(-1, |quiet| quiet.as_secs() as i64);
        fields.add("master_last_io_seconds_ago", quiet);
        let progress = link.and_then(Replica::transfer_progress);
        fields.add("master_sync_in_progress", progress.is_some());
        fields.add("slave_read_repl_offset", self.offset());
        fields.add("slave_repl_offset", self.offset());
        if let Some(ago) = link.and_then(|link| link.since_last_applied(now)) {
            fields.add("slave_last_applied_ms_ago", ago.as_millis());
        }
        if let Some((received, length)) = progress {
            let total = length.unwrap_or(0);
            fields.add("master_sync_total_bytes", total);
            fields.add("master_sync_read_bytes", received);
            fields.add("master_sync_left_bytes", total as i64 - received as i64);
            let percent = if total == 0 { 0.0 } else { received as f64 * 100.0 / total as f64 };
            fields.add("master_sync_perc", format!("{percent:.2}"));
            fields.add("master_sync_last_io_seconds_ago", quiet);
        }
        let (_, down_since) = self.stream_state(now);
        if let Some(since) = down_since {
            fields.add("master_link_down_since_seconds", now.since(since).as_secs());
        }
        let history = primary_link.map(|link| &link.history);
        let down_total = history.map(|history| history.down_total(now));
        let down_total = down_total.or(down_since.map(|since| now.since(since))).unwrap_or_default();
        fields.add("master_current_sync_attempts", history.map_or(0, |history| history.attempts));
        fields.add("master_total_sync_attempts", history.map_or(0, |history| history.attempts_total));
        fields.add("total_disconnect_time_sec", down_total.as_secs());
        let Fitness { has_data, may_lead } = Fitness::of(
            self.rules(),
            self.holds_dataset(engine),
            engine.node_status.is_refusing,
            engine.config.replica_keep_dataset,
        );
        // Sentinel reads from priority zero that a replica must not be promoted.
        fields.add("slave_priority", if may_lead { engine.config.replica_priority } else { 0 });
        if !may_lead {
            // An operator's SENTINEL FAILOVER may choose this replica all the same.
            fields.add("slave_configured_priority", engine.config.replica_priority);
        }
        if !has_data {
            fields.add("replica_lacks_data", true);
        }
        if self.ask(engine, Plain::is_in_circle) == Some(true) {
            fields.add("master_in_circle", true);
        }
        // Sentinels that were set up afresh cannot know whether this server's primary has replaced it, or is a stranger.
        if self.has_streamed() && self.rules().is_some_and(Plain::has_led_this_data) {
            fields.add("master_is_successor", true);
        }
        fields.add("slave_read_only", engine.config.replica_read_only);
        fields.add("replica_announced", engine.config.replica_announced && !engine.node_status.is_refusing);
        fields.add("master_dataset_refused", self.refuses_dataset());
    }

    fn info_of_history(&self, engine: &Engine, fields: &mut InfoFields<'_>) {
        let history = self.primary.history();
        fields.add("master_replid", format_args!("{}", history.id));
        match &history.secondary {
            Some(earlier) => fields.add("master_replid2", format_args!("{}", earlier.id)),
            None => fields.add("master_replid2", NO_ID),
        }
        if let Some(dataset_id) = self.dataset_id {
            fields.add("dataset_id", format_args!("{}", dataset_id.name));
        }
        if let Some(lineage) = self.lineage(engine) {
            // Sentinels recognise a former primary by this, even if it has restarted.
            fields.add("lineage_epoch", lineage.current().epoch.map_or(0, |epoch| epoch.0));
        }
        if let Some(rules) = self.rules() {
            fields.add("keeps_files", rules.decisions().keeps_files());
        }
        if self.role.is_catching_up() {
            fields.add("catching_up", true);
        }
        let wanted = self.ask(engine, Plain::dataset_for_failover).flatten();
        if self.rules().is_some_and(Plain::guards_foreign_replica) || wanted.is_some() {
            fields.add("needs_failover", true);
        }
        if let Some(dataset) = wanted {
            fields.add("wanted_dataset_id", format_args!("{dataset}"));
        }
        if let Some(stamp) = self.generation().restore_stamp() {
            fields.add("restore_stamp", stamp);
        }
        if self.has_unsaved_decision() {
            fields.add("decisions_unsaved", true);
        }
        fields.add("master_repl_offset", history.offset.0);
        let second = history.secondary.map_or(-1, |earlier| earlier.offset.next_byte() as i64);
        fields.add("second_repl_offset", second);
        let backlog = self.primary.backlog();
        fields.add("repl_backlog_active", backlog.is_some());
        fields.add("repl_backlog_size", engine.config.repl_backlog_bytes_max);
        fields
            .add("repl_backlog_first_byte_offset", backlog.map_or(0, |backlog| backlog.first().next_byte()));
        fields.add("repl_backlog_histlen", backlog.map_or(0, |backlog| backlog.len()));
    }
}

/// The lines about synchronisations in INFO's `stats` section.
pub(crate) fn info_of_synchronisations(engine: &Engine, text: &mut String) {
    let mut fields = InfoFields(text);
    fields.add("sync_full", engine.stats.sync_full);
    fields.add("sync_partial_ok", engine.stats.sync_partial_ok);
    fields.add("sync_partial_err", engine.stats.sync_partial_err);
}
