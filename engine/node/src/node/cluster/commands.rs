//! CLUSTER. A subcommand that changes nodes.conf is answered when the new nodes.conf is durable.

use squall_cluster::{FailoverKind, NodeId};
use squall_commands::{CommandError, CommandResult, Engine, Session};
use squall_resp::{Args, Reply};

use crate::cluster::commands::{OrderReply, run_order};
use crate::cluster::slot_migration;
use crate::node::subsystems::Subsystems;
use crate::node::turn::Phase;

impl Subsystems {
    /// Executes CLUSTER. From a primary's stream, only SYNCSLOTS, FAILOVER and SETSLOT are accepted.
    pub fn cluster_command(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        args: Args<'_>,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        self.due.mark(Phase::Cluster);
        let subcommand = args.at(1).to_ascii_lowercase();
        let is_in_cluster = self.cluster_state.protocol().is_some();
        if subcommand == b"syncslots" && (session.is_primary_link() || is_in_cluster) {
            return self.sync_slots(engine, session, args);
        }
        if session.is_primary_link() && subcommand == b"failover" && is_in_cluster {
            return self.take_over_from_primary(engine, args);
        }
        if subcommand == b"setslot" && session.is_primary_link() {
            return self.primary_set_slot(engine, args);
        }
        if session.is_primary_link() {
            return Err(CommandError::line("ERR a primary gives its replica no orders about the cluster"));
        }
        self.cluster_state.for_command()?;
        self.cluster_state.check_group_allows(&subcommand, args)?;
        if subcommand == b"failover" && self.group_state.is_configured() {
            self.group_state.request_place(engine)?;
            reply.ok();
            return Ok(());
        }
        if slot_migration::commands::run(
            &mut self.cluster_state.for_command()?.cluster,
            engine,
            &subcommand,
            args,
            reply,
        )? {
            self.due.mark(Phase::Role);
            return Ok(());
        }
        if self.cluster_state.query(engine, &self.effects, session, &subcommand, args, reply)? {
            return Ok(());
        }
        self.due.mark(Phase::Role);
        if subcommand == b"setslot" {
            return self.set_slot(engine, session, args, reply);
        }
        let done = run_order(&mut self.cluster_state.for_command()?.cluster, engine, &subcommand, args)?;
        // This replica has refused its primary's dataset to protect its own. The operator overrules that by
        // naming the primary again.
        if subcommand == b"replicate" && self.replication.refuses_dataset() {
            self.replication.accept_any_dataset(engine.data.now.mono);
        }
        match done {
            OrderReply::WhenSaved => self.answer_when_saved(session, reply),
            OrderReply::Text(text) => {
                reply.simple(&text);
                Ok(())
            }
        }
    }

    /// Replies OK when nodes.conf is durable, so that a crash cannot undo a confirmed change. A transaction
    /// or a script cannot wait, and is answered at once.
    pub(super) fn answer_when_saved(
        &mut self,
        session: &mut Session,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        let pending = self.cluster_state.for_command()?.cluster.pending_save();
        match pending.filter(|_| !session.deny_blocking) {
            Some(generation) => {
                session.reply_later();
                self.cluster_state.for_command()?.waiting_for_save.push((generation, session.id));
            }
            None => reply.ok(),
        }
        Ok(())
    }

    /// Executes `CLUSTER FAILOVER FORCE REPLICAID <id>` from the replication stream. A Valkey primary sends
    /// it before it exits. All replicas read the command, and only the named one takes over.
    fn take_over_from_primary(&mut self, engine: &mut Engine, args: Args<'_>) -> CommandResult {
        let is_known = args.len() == 5
            && args.at(2).eq_ignore_ascii_case(b"force")
            && args.at(3).eq_ignore_ascii_case(b"replicaid");
        let cluster = &mut self.cluster_state.for_command()?.cluster;
        if !is_known {
            return Err(CommandError::Syntax);
        }
        if NodeId::parse(args.at(4)) == Some(cluster.myself().id) {
            cluster.failover(FailoverKind::Force, engine.data.now).map_err(CommandError::line)?;
        }
        Ok(())
    }
}
