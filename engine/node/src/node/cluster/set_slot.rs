//! CLUSTER SETSLOT on a primary and on its replicas.
//!
//! The primary sends the change to its replicas first, and applies it when they have acknowledged it.
//! Otherwise:
//!
//! 1. The primary marks a slot as MIGRATING, and some of its keys move to the target.
//! 2. The primary fails, and a replica that knows nothing of the move takes over.
//! 3. The new primary reports the moved keys as missing, instead of redirecting clients to the target.

use std::collections::BTreeSet;

use squall_clock::Mono;
use squall_cluster::{SetSlot, Slot};
use squall_commands::{ClientId, CommandError, CommandResult, Engine, Role, Session};
use squall_replication::ToSecure;
use squall_resp::{Args, Reply};

use crate::cluster::ClusterState;
use crate::cluster::set_slot::{OpenedSlot, WaitingRequest, parse};
use crate::node::subsystems::Subsystems;

impl Subsystems {
    pub(super) fn set_slot(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        args: Args<'_>,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        let in_group = self.group_state.is_configured();
        if in_group && session.deny_blocking {
            return Err(CommandError::line(
                "ERR SETSLOT waits for the group, so it cannot be a part of a transaction",
            ));
        }
        let has_replicas = in_group || self.replication.replicas_in_sync().next().is_some();
        let (slot, step, timeout) = parse(args)?;
        if !engine.config.site_id.is_empty() && matches!(step, SetSlot::Importing(_) | SetSlot::Migrating(_))
        {
            return Err(CommandError::line(
                "ERR With site-id, slots move only as a whole: use CLUSTER MIGRATESLOTS",
            ));
        }
        let ClusterState { cluster, foreign_keys, lost_slots, .. } = self.cluster_state.for_command()?;
        let has_keys = engine.data.keys_in_slot(slot) > 0;
        // This node still has outdated keys of the slot, which would mix with those that arrive.
        if matches!(step, SetSlot::Importing(_))
            && has_keys
            && foreign_keys.is_some()
            && lost_slots.contains(&slot)
        {
            return Err(CommandError::line(
                "TRYAGAIN This node is still setting aside its old keys of the slot",
            ));
        }
        cluster.check_set_slot(slot, step, has_keys).map_err(CommandError::line)?;
        if matches!(step, SetSlot::Importing(_)) {
            engine.node_status.check_log()?;
        }
        let tells = cluster.table().replicas_accept_set_slot();
        let until = engine.data.now.mono + timeout.unwrap_or(cluster.set_slot_timeout());
        // Admission has waited until no request across shards names the slot. None may do so until the change is applied.
        if step != SetSlot::Stable && cluster.myself().slots.contains(slot) && tells && has_replicas {
            engine.data.cross_shard.close(&[slot.number()], until);
        }
        // The change goes into the stream even if no replica is in sync. A replica that reconnects continues
        // the stream, and so reads the change before the later writes to the slot.
        if tells {
            self.send_to_replicas(engine, slot, step);
        }
        let offset = self.replication.offset_after_flush(engine);
        let cluster_state = self.cluster_state.for_command()?;
        if tells && has_replicas && !session.deny_blocking {
            let waiting = WaitingRequest { slot, step, client: session.id, offset, until };
            cluster_state.set_slot.waiting.push(waiting);
            session.reply_later();
            return Ok(());
        }
        cluster_state.cluster.set_slot(slot, step, has_keys, engine.data.now).map_err(CommandError::line)?;
        if !session.deny_blocking && self.secure_open_slot(step, session.id, until) {
            session.reply_later();
            return Ok(());
        }
        self.answer_when_saved(session, reply)
    }

    /// If the step has opened a slot, lets the client wait until that is secured, and returns true. The
    /// target also secures its dataset, so that the first MIGRATE does not time out while a snapshot begins
    /// the import log.
    fn secure_open_slot(&mut self, step: SetSlot, client: ClientId, until: Mono) -> bool {
        let securing = match step {
            SetSlot::Importing(_) => self.request_securing(ToSecure::Keys),
            SetSlot::Migrating(_) => self.request_securing(ToSecure::OpenSlots),
            SetSlot::Stable | SetSlot::Owner(_) => return false,
        };
        if let Some(state) = self.cluster_state.running_mut() {
            state.set_slot.opened.push(OpenedSlot { client, securing, until });
        }
        true
    }

    /// Answers the clients of `secure_open_slot`. The reply is OK even after a timeout, since the slot is
    /// open.
    fn answer_opened_slots(&mut self, engine: &mut Engine) {
        let Some(state) = self.cluster_state.running_mut() else { return };
        let now = engine.data.now.mono;
        let secured = &self.effects.gate.secured;
        let is_over = |opened: &mut OpenedSlot| !secured.is_before(opened.securing) || now >= opened.until;
        for opened in state.set_slot.opened.extract_if(.., is_over).collect::<Vec<_>>() {
            self.effects.answer(engine, opened.client, |reply| reply.ok());
        }
    }

    /// Tells the clients of `secure_open_slot` that the disk has failed. After an OK, they would learn of it
    /// only from a MIGRATE that gets no reply.
    pub(in crate::node) fn fail_opened_slots(&mut self, engine: &mut Engine, cause: &str) {
        let Some(state) = self.cluster_state.running_mut() else { return };
        let secured = &self.effects.gate.secured;
        let failed: Vec<_> =
            state.set_slot.opened.extract_if(.., |it| secured.is_before(it.securing)).collect();
        let line = format!("MISCONF The slot is open, but this node cannot keep keys on its disk: {cause}");
        for opened in failed {
            // The error confirms no write, so unlike earlier replies it need not wait for the failing log.
            if let Some(client) = engine.clients.get_mut(opened.client).filter(|it| it.output.is_empty()) {
                self.effects.gate.excuse_from_log(&mut client.session);
            }
            self.effects.answer(engine, opened.client, |reply| reply.error(&line));
        }
    }

    /// Applies a SETSLOT from the primary's stream. One that is replayed from the append-only file is
    /// ignored, because nodes.conf is newer.
    pub(super) fn primary_set_slot(&mut self, engine: &mut Engine, args: Args<'_>) -> CommandResult {
        if self.cluster_state.protocol().is_some() && !engine.data.loading {
            let (slot, step, _) = parse(args)?;
            self.tell_cluster(engine, |cluster, now| cluster.replay_set_slot(slot, step, now));
        }
        Ok(())
    }

    /// Applies the requests that the replicas have acknowledged, and refuses those whose time is over.
    pub(super) fn advance_set_slot(&mut self, engine: &mut Engine) {
        self.inform_new_replicas(engine);
        self.answer_opened_slots(engine);
        let Some(cluster_state) = self.cluster_state.running_mut() else { return };
        let mut refused_slots = BTreeSet::new();
        for order in std::mem::take(&mut cluster_state.set_slot.waiting) {
            let outcome = if self.cluster_state.protocol().is_some_and(|cluster| order.is_settled(cluster)) {
                self.effects.answer(engine, order.client, |reply| reply.ok());
                Ok(())
            } else if self.is_acknowledged(&order) {
                self.apply_set_slot(engine, &order)
            } else if engine.data.now.mono >= order.until {
                Err("NOREPLICAS Not enough good replicas to write.".to_owned())
            } else {
                let Some(cluster_state) = self.cluster_state.running_mut() else { return };
                cluster_state.set_slot.waiting.push(order);
                continue;
            };
            if let Err(error) = outcome {
                self.effects.answer(engine, order.client, |reply| reply.error(&error));
                refused_slots.insert(order.slot);
            }
        }
        // The replicas have applied the refused changes, and have to take them back.
        if !refused_slots.is_empty() {
            self.repeat_to_replicas(engine, &refused_slots);
        }
    }

    /// Whether enough replicas have the waiting SETSLOT that a failover cannot lose it.
    pub(super) fn is_acknowledged(&self, order: &WaitingRequest) -> bool {
        // Without replicas, "all have acknowledged" would be trivially true. But they may have left because
        // one of them was promoted, and that one has not heard of the change.
        let has_replicas =
            self.group_state.is_configured() || self.replication.replicas_in_sync().next().is_some();
        has_replicas && self.survives_failover(order.offset)
    }

    /// Applies a change and answers its client, or returns the error that the client has to get.
    fn apply_set_slot(&mut self, engine: &mut Engine, order: &WaitingRequest) -> Result<(), String> {
        let Some(cluster_state) = self.cluster_state.running_mut() else { return Ok(()) };
        let has_keys = engine.data.keys_in_slot(order.slot) > 0;
        if order.step != SetSlot::Stable
            && !engine.data.cross_shard.vacate(&[order.slot.number()], engine.data.now.mono)
        {
            return Err("TRYAGAIN A request across shards is under way in this slot".to_owned());
        }
        cluster_state.cluster.set_slot(order.slot, order.step, has_keys, engine.data.now)?;
        if self.secure_open_slot(order.step, order.client, order.until) {
            return Ok(());
        }
        let Some(cluster_state) = self.cluster_state.running_mut() else { return Ok(()) };
        match cluster_state.cluster.pending_save() {
            Some(generation) => cluster_state.waiting_for_save.push((generation, order.client)),
            None => self.effects.answer(engine, order.client, |reply| reply.ok()),
        }
        Ok(())
    }

    /// Repeats the open slots and the waiting changes in the stream when a replica has come into sync. A full
    /// sync does not carry them.
    fn inform_new_replicas(&mut self, engine: &mut Engine) {
        let Some(cluster_state) = self.cluster_state.running_mut() else { return };
        let orders = &mut cluster_state.set_slot;
        if self.replication.replicas_in_sync().eq(orders.informed_replicas.iter().copied()) {
            return;
        }
        let before =
            std::mem::replace(&mut orders.informed_replicas, self.replication.replicas_in_sync().collect());
        let nobody_came = orders.informed_replicas.iter().all(|key| before.contains(key));
        let ordered: Vec<Slot> = orders.waiting.iter().map(|order| order.slot).collect();
        let cluster = &cluster_state.cluster;
        if nobody_came || !cluster.table().replicas_accept_set_slot() {
            return;
        }
        let (migrating, importing) = cluster.open_slots();
        let slots = migrating.keys().chain(importing.keys()).copied().chain(ordered).collect();
        self.repeat_to_replicas(engine, &slots);
    }

    /// Tells the replicas the present state of `slots`, and then their waiting changes again. Those must come last, or:
    ///
    /// 1. A client sends STABLE for an open slot, gives up waiting for a slow replica, and sends it again.
    /// 2. The first request is refused, and the replicas are told that the slot stays open.
    /// 3. The second one is applied. The slot is closed at the primary, and open at its replicas for good.
    fn repeat_to_replicas(&mut self, engine: &mut Engine, slots: &BTreeSet<Slot>) {
        let Some(state) = self.cluster_state.running().filter(|it| it.cluster.myself().is_primary()) else {
            return;
        };
        let present = slots.iter().map(|slot| (*slot, state.cluster.slot_transfer(*slot)));
        let waiting = state.set_slot.waiting.iter().filter(|order| slots.contains(&order.slot));
        let steps: Vec<_> = present.chain(waiting.map(|order| (order.slot, order.step))).collect();
        for (slot, step) in steps {
            self.send_to_replicas(engine, slot, step);
        }
        let offset = self.replication.offset_after_flush(engine);
        // A replica knows of a waiting change only once it has acknowledged the repetition.
        if let Some(cluster_state) = self.cluster_state.running_mut() {
            for order in cluster_state.set_slot.waiting.iter_mut().filter(|order| slots.contains(&order.slot))
            {
                order.offset = offset;
            }
        }
    }

    fn send_to_replicas(&mut self, engine: &mut Engine, slot: Slot, step: SetSlot) {
        // Only the primary writes the shard's replication stream.
        if engine.data.role != Role::Primary {
            return;
        }
        let command = match step {
            SetSlot::Stable => format!("CLUSTER SETSLOT {slot} STABLE"),
            SetSlot::Migrating(node) => format!("CLUSTER SETSLOT {slot} MIGRATING {node}"),
            SetSlot::Importing(node) => format!("CLUSTER SETSLOT {slot} IMPORTING {node}"),
            SetSlot::Owner(node) => format!("CLUSTER SETSLOT {slot} NODE {node}"),
        };
        engine.propagate_own_command(&command.split(' ').map(str::as_bytes).collect::<Vec<_>>());
        self.replication.ask_replicas();
    }
}
