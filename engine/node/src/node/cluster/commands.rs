//! CLUSTER. A subcommand that changes nodes.conf is answered when the new nodes.conf is durable.

use squall_cluster::{FailoverKind, NodeId};
use squall_commands::cluster::EndpointKind;
use squall_commands::session::BlockedOn;
use squall_commands::{CommandError, CommandResult, Engine, Session};
use squall_resp::{Args, Reply};
use squall_store::parse_i64;

use crate::cluster::ClusterState;
use crate::cluster::commands::{OrderReply, known_node, run_order, slot};
use crate::cluster::{replies, slot_migration};
use crate::effect::LinkId;
use crate::node::turn::Subsystems;

impl Subsystems {
    pub fn cluster_command(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        args: Args<'_>,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        let word = args.at(1).to_ascii_lowercase();
        let is_in_cluster = self.cluster().is_some();
        if word == b"syncslots" && (session.is_primary_link() || is_in_cluster) {
            return self.sync_slots(engine, session, args, reply);
        }
        if session.is_primary_link() && word == b"failover" && is_in_cluster {
            return self.take_over_from_primary(engine, args);
        }
        if word == b"setslot" && session.is_primary_link() {
            return self.primary_set_slot(engine, args);
        }
        if session.is_primary_link() {
            return Err(CommandError::line("ERR a primary gives its replica no orders about the cluster"));
        }
        self.part_in_cluster()?;
        self.check_group_allows(&word, args)?;
        if word == b"failover" && self.group_state.is_configured() {
            self.request_place_in_group(engine)?;
            reply.ok();
            return Ok(());
        }
        if slot_migration::commands::run(&mut self.part_in_cluster()?.cluster, engine, &word, args, reply)? {
            self.poll_cluster(engine);
            return Ok(());
        }
        if self.query(engine, session, &word, args, reply)? {
            return Ok(());
        }
        if word == b"setslot" {
            return self.set_slot(engine, session, args, reply);
        }
        let done = run_order(&mut self.part_in_cluster()?.cluster, engine, &word, args)?;
        match done {
            OrderReply::WhenSaved => self.answer_when_saved(engine, session, reply),
            OrderReply::Text(text) => {
                self.poll_cluster(engine);
                reply.simple(&text);
                Ok(())
            }
        }
    }

    /// Replies OK when nodes.conf is durable.
    pub(super) fn answer_when_saved(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        let pending = self.part_in_cluster()?.cluster.pending_save();
        self.poll_cluster(engine);
        match pending.filter(|_| !session.deny_blocking) {
            Some(generation) => {
                session.blocked = Some(BlockedOn::Disk);
                self.part_in_cluster()?.waiting_for_save.push((generation, session.id));
            }
            None => reply.ok(),
        }
        Ok(())
    }

    /// `CLUSTER FAILOVER FORCE REPLICAID <id>` in the replication stream. A primary of Valkey that is about to exit
    /// tells one of its replicas in this way to take over. All replicas read it.
    fn take_over_from_primary(&mut self, engine: &mut Engine, args: Args<'_>) -> CommandResult {
        let is_known = args.len() == 5
            && args.at(2).eq_ignore_ascii_case(b"force")
            && args.at(3).eq_ignore_ascii_case(b"replicaid");
        let cluster = &mut self.part_in_cluster()?.cluster;
        if !is_known {
            return Err(CommandError::Syntax);
        }
        if NodeId::parse(args.at(4)) == Some(cluster.myself().id) {
            cluster.failover(FailoverKind::Force, engine.data.now).map_err(CommandError::line)?;
            self.poll_cluster(engine);
        }
        Ok(())
    }

    /// This node's part in its cluster, for a command that needs it.
    pub(super) fn part_in_cluster(&mut self) -> Result<&mut ClusterState, CommandError> {
        let part = self.cluster_state.running_mut();
        part.ok_or(CommandError::line("LOADING The cluster configuration is being read"))
    }

    /// Subcommands that change nothing. False if `word` is none of them.
    fn query(
        &self,
        engine: &Engine,
        session: &Session,
        word: &[u8],
        args: Args<'_>,
        reply: &mut Reply<'_>,
    ) -> Result<bool, CommandError> {
        let Some(ClusterState { cluster, overfull_links, .. }) = self.cluster_state.running() else {
            return Ok(false);
        };
        let pending = |link| self.effects.links.waiting_bytes(LinkId::Bus(link)) as u64;
        let (config, db) = (&engine.config, session.db);
        let approach = EndpointKind::of(session, config);
        match word {
            b"info" => reply.verbatim("txt", &replies::info(cluster, *overfull_links)),
            b"nodes" => reply.verbatim("txt", &replies::nodes(cluster, config, approach)),
            b"slots" => replies::slots(cluster, config, approach, reply),
            b"shards" => replies::shards(cluster, config, approach, engine.data.loading, reply),
            b"links" => replies::links(cluster, pending, reply),
            b"myid" => reply.bulk(&cluster.myself().id.text()),
            b"myshardid" => reply.bulk(&cluster.my_shard().map(|shard| shard.text()).unwrap_or([b'0'; 40])),
            b"replicas" | b"slaves" => {
                let id = known_node(cluster, args.at(2))?;
                if cluster.member(id).is_some_and(|node| !node.is_primary()) {
                    return Err(CommandError::line("ERR The specified node is not a master"));
                }
                let line = |node| replies::node_line(cluster, node, config, approach);
                let lines: Vec<String> = cluster.replicas_of(id).map(line).collect();
                reply.array(lines.len());
                lines.iter().for_each(|line| reply.bulk_str(line));
            }
            b"count-failure-reports" => {
                let id = known_node(cluster, args.at(2))?;
                reply.integer(cluster.failure_reports(id).unwrap_or(0) as i64);
            }
            b"countkeysinslot" => {
                let slot = slot(args.at(2))?;
                reply.integer(engine.data.visible_keys_in_slot(db, slot) as i64);
            }
            b"getkeysinslot" => {
                let slot = slot(args.at(2))?;
                let count = parse_i64(args.at(3)).and_then(|count| usize::try_from(count).ok());
                let count = count.ok_or(CommandError::line("ERR Invalid number of keys"))?;
                let count = count.min(engine.data.visible_keys_in_slot(db, slot));
                let keys: Vec<&[u8]> = engine
                    .data
                    .keyspace
                    .db(db)
                    .slot_iter(slot)
                    .take(count)
                    .map(|entry| entry.key())
                    .collect();
                reply.array(keys.len());
                keys.into_iter().for_each(|key| reply.bulk(key));
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// The nodes.conf of this generation is durable: answers the clients that waited for it.
    pub(super) fn answer_saved(&mut self, engine: &mut Engine, generation: u64) {
        let Some(cluster_state) = self.cluster_state.running_mut() else { return };
        let (ready, waiting) = std::mem::take(&mut cluster_state.waiting_for_save)
            .into_iter()
            .partition(|(number, _)| *number <= generation);
        cluster_state.waiting_for_save = waiting;
        let ready: Vec<(u64, squall_commands::ClientId)> = ready;
        for (_, client) in ready {
            self.effects.answer(engine, client, |reply| reply.ok());
        }
    }
}
