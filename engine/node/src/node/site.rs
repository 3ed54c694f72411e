//! The phases of a turn at a site: following the server's role, merging the writes of other sites, and
//! sending this site's own.
//!
//! The primary has a **writer** for each range of slots, and does periodic work at each **tick**. A write is
//! **safe** when no restart or failover can take it from this site.

use squall_clock::Mono;
use squall_commands::node_control::{ClusterControl as _, SitesRequest};
use squall_commands::session::Peer;
use squall_commands::sites::SlotScan;
use squall_commands::{CommandError, CommandResult, Engine, Role, Session, Writer};
use squall_resp::Reply;
use squall_site::{Provenance, Record, SlotRange};

use super::scheduler::CursorUser;
use super::subsystems::Subsystems;
use super::turn::Phase;
use crate::persistence::site_note_path;
use crate::site::{FullSync, Reach, SitePrimary, ledger, reply_lines, status};

impl Subsystems {
    /// Starts or ends the site's writers, so that only a primary with a loaded dataset has them. A primary
    /// that has a site's data but no `site-id` converts the data into an ordinary dataset.
    pub fn follow_role_in_site(&mut self, engine: &mut Engine) {
        // A primary stops counting a replica that is cut off, so a replica may lack what its site has reported.
        if let Some(site) = &mut engine.site
            && engine.data.role == Role::Replica
            && !self.replication.rules().is_some_and(|rules| rules.waits_with_own_data())
            && !self.group_state.is_configured()
        {
            site.provenance = Provenance::Copy;
        }
        let has_dataset = self.is_up && !engine.data.loading && self.log_reload.is_none();
        if let Some(site) = engine.site.as_ref().filter(|_| has_dataset && !engine.config.site_id.is_empty())
        {
            // Only a primary can end a doubt, so a member that follows its group would keep one for good.
            let follows_group = engine.data.role == Role::Replica && self.group_state.is_configured();
            let is_doubted = site.provenance == Provenance::Copy && !follows_group;
            let path = || site_note_path(&engine.config);
            self.provenance_note.keep(&mut self.effects, engine.data.now.mono, is_doubted, path);
        }
        let is_primary = has_dataset && engine.data.role == Role::Primary;
        let Some(site) = engine.site.as_ref().filter(|_| is_primary) else {
            if let Some(mut primary) = self.site.take() {
                primary.end_writers(engine, &mut self.effects, |_, _| true);
                primary.requests.abort(engine, &mut self.effects);
                for range in engine.site.iter_mut().flat_map(|site| &mut site.ranges) {
                    range.refusal = None;
                }
            }
            return;
        };
        let before = engine.data.propagation.len();
        if engine.config.site_id.is_empty() {
            self.effects.notice(
                "The dataset was that of a site. Without site-id it is this server's own from now on",
            );
            for slots in site.ranges.iter().map(|range| range.slots).collect::<Vec<_>>() {
                engine.write_site_record(slots, &Record::Leave).expect("any dataset can be a plain one");
            }
        } else {
            let routes = self.cluster_state.running().map_or(0, |state| state.routes_changes);
            let may_change = engine.routing.is_none() || self.may_change_dataset(engine);
            let primary = self.site.get_or_insert_with(|| Box::new(SitePrimary::new(engine.data.now.mono)));
            primary.fit_writers(engine, &mut self.effects, routes, may_change);
        }
        if engine.data.propagation.len() != before {
            self.due.mark(Phase::Flush);
        }
    }

    /// Applies the writes and delivers the messages that have come from other sites.
    pub fn merge(&mut self, engine: &mut Engine) {
        // A client has emptied a database, which invalidates what a slot migration has copied so far.
        if engine.site.as_mut().is_some_and(|site| std::mem::take(&mut site.has_flushed)) {
            self.tell_cluster(engine, |cluster, now| cluster.dataset_replaced(now));
        }
        let Some(site) = &mut self.site else { return };
        site.is_tick = engine.data.now.mono >= site.next_tick;
        if site.is_tick || self.group_state.is_configured() {
            self.note_safe_writes(engine);
        }
        let may_change = self.may_change_dataset(engine);
        let site = self.site.as_mut().expect("looked at above");
        if site.is_tick {
            site.tick(engine, &mut self.effects, may_change);
        }
        let mut heard = Vec::new();
        let mut replaced = Vec::new();
        let is_spent = std::mem::take(&mut self.scheduler.is_spent);
        let offset = self.replication.offset();
        for writer in &mut site.writers {
            if !writer.begin_slice(is_spent, offset) {
                // A tick can produce records to apply, so the scheduler has to give this writer a slice.
                writer.has_records |= site.is_tick;
            } else if may_change && writer.apply_records(engine, &mut self.effects, &mut heard) {
                replaced.push(writer.slots);
            } else {
                writer.deliver_messages(engine, &mut heard);
            }
        }
        self.lost_values.keep(engine, &mut self.effects);
        // A range whose dataset was replaced needs a new writer, which it gets after the flush.
        site.end_writers(engine, &mut self.effects, |_, writer| replaced.contains(&writer.slots));
        for (channel, message) in &heard {
            self.publish_to_cluster(engine, false, channel, message);
        }
        if !engine.data.propagation.is_empty() || !replaced.is_empty() {
            self.due.mark(Phase::Flush);
        }
    }

    /// Sends other sites what this turn has written.
    pub fn send_to_sites(&mut self, engine: &mut Engine) {
        let is_tick = self.site.as_ref().is_some_and(|site| site.is_tick);
        if is_tick || self.group_state.is_configured() {
            self.secure_writes(engine);
        }
        if is_tick {
            self.queue_for_cursor(CursorUser::Sites);
        }
        if let Some(site) = &mut self.site {
            for writer in &mut site.writers {
                writer.end_slice(self.replication.offset());
            }
            site.send(engine, &mut self.effects);
        }
    }

    /// Begins to send a dataset that another site has asked for.
    pub fn begin_site_sync(&mut self, engine: &mut Engine) {
        let may_change = self.may_change_dataset(engine);
        for writer in self.site.iter_mut().flat_map(|site| &mut site.writers) {
            if writer.full_sync.is_none()
                && may_change
                && let Some(ledger) = ledger(engine, writer.slots)
                && let Some(to) = writer.exchange.take_full_sync_request(ledger)
            {
                self.effects.notice(format!(
                    "The site {} gets this site's dataset",
                    writer.exchange.owner(to).unwrap_or_default()
                ));
                let aux = self.replication.snapshot_aux(engine);
                // There is only one snapshot cursor, so the other ranges have to wait.
                writer.full_sync = Some(FullSync::begin(engine, writer.slots, to, aux));
                return;
            }
        }
    }

    /// Whether the writes of other sites may be applied now. They wait whenever those of clients do.
    pub fn may_change_dataset(&self, engine: &Engine) -> bool {
        engine.may_change(Writer::OtherSite).is_ok() && self.shutdown.is_none()
    }

    /// Notes how far the append-only file and the replicas have to come for the writes so far to be safe, and
    /// asks them to catch up. A group commits its stream without being asked.
    fn secure_writes(&mut self, engine: &mut Engine) {
        let reach = Reach { log: self.persistence.log.position().0, offset: self.replication.shown_offset() };
        let mut is_new = false;
        for writer in self.site.iter_mut().flat_map(|site| &mut site.writers) {
            is_new |= ledger(engine, writer.slots).is_some_and(|ledger| {
                !writer.exchange.is_secured(&ledger.seen) && writer.safety.mark(reach, &ledger.seen)
            });
        }
        if is_new && !self.group_state.is_configured() {
            self.persistence.log.sync_soon();
            self.replication.ask_for_acknowledgements(engine, &mut self.effects);
            self.due.mark(Phase::Persist);
        }
    }

    /// Tells each writer which writes have become safe. Only those may be reported to other sites as stored.
    /// Otherwise:
    ///
    /// 1. This site reports a write that only its primary has in memory.
    /// 2. The site that made the write drops it from its log.
    /// 3. This site fails over, and can no longer get the write from that log.
    fn note_safe_writes(&mut self, engine: &Engine) {
        let Some(site) = &mut self.site else { return };
        let now = engine.data.now.mono;
        let reach = match (self.group_state.running(), self.persistence.log.durable()) {
            (Some(state), _) => Reach { log: u64::MAX, offset: state.group.committed() },
            (None, Some(log)) => Reach {
                log: log.0,
                offset: site.replicas.acknowledged(self.replication.acknowledgements(now), now),
            },
            (None, None) => return,
        };
        for writer in &mut site.writers {
            if let Some(safe) = writer.safety.reached(reach) {
                writer.exchange.secured(safe);
            }
        }
    }

    pub fn sites_command(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        request: SitesRequest<'_>,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        let may_change = self.may_change_dataset(engine);
        match (request, self.site.as_deref_mut()) {
            (SitesRequest::Describe, site) => reply_lines(reply, &status::lines(engine, site.as_deref())),
            (_, None) => {
                return Err(CommandError::line(
                    "READONLY Only the primary of a site speaks with other sites.",
                ));
            }
            (SitesRequest::Link(bytes, slots), Some(site)) => {
                // While the disk is full or hangs, the other site's writes would pile up in memory here.
                // Closing the connection drops what is on its way.
                engine.node_status.check_log().inspect_err(|_| session.close_after_reply = true)?;
                if self.persistence.log.is_stalled(engine.data.now.mono) {
                    session.close_after_reply = true;
                    return Err(CommandError::line(
                        "MISCONF The disk of the append-only file does not answer",
                    ));
                }
                engine.stats.replication_input_bytes += bytes.len() as u64;
                let writer = site.writer_for(engine, slots.unwrap_or(SlotRange::all()), may_change)?;
                session.peer = Peer::Site;
                session.no_evict = true;
                writer.client_data(engine, session.id, bytes);
            }
            (SitesRequest::Wait { sites, timeout }, Some(site)) => {
                let deadline = timeout.map(|timeout| Mono(engine.data.now.mono.0.saturating_add(timeout.0)));
                let seen = site.writers.iter().map(|writer| writer.seen(engine)).collect();
                site.requests.wait(session.id, seen, sites, deadline);
                session.reply_later();
            }
            (SitesRequest::Check, Some(site)) => {
                for writer in &mut site.writers {
                    let scan = SlotScan::begin(writer.slots, writer.seen(engine));
                    writer.checks.begin(engine, &writer.exchange, session.id, scan);
                }
                site.requests.check(session.id);
                session.reply_later();
            }
            (SitesRequest::Join(source), Some(site)) => {
                self.effects
                    .warning(format!("SITES JOIN: the dataset of the site {source} will replace this one"));
                site.join(engine, &mut self.effects, &source);
                reply.ok();
            }
        }
        Ok(())
    }
}
