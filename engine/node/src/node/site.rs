//! The site within a turn: when this server is its writer, when other sites' writes may be applied, and what is safe.

use squall_clock::Mono;
use squall_commands::node_control::SitesRequest;
use squall_commands::session::Peer;
use squall_commands::{CommandError, CommandResult, Engine, Role, Session, Writer};
use squall_resp::Reply;
use squall_site::Record;

use super::turn::Subsystems;
use crate::site::{FullSync, Reach, SitePrimary, ledger, reply_lines, status};

impl Subsystems {
    /// A primary is its site's writer. Without `site-id` it makes the dataset a plain one.
    pub fn follow_role_in_site(&mut self, engine: &mut Engine) {
        let is_primary = self.is_up
            && engine.data.role == Role::Primary
            && !engine.data.loading
            && self.log_reload.is_none();
        if !is_primary {
            return self.end_writer(engine);
        }
        if self.site.is_some() || engine.data.site.is_none() {
            return;
        }
        if engine.config.site_id.is_empty() {
            self.effects.notice(
                "The dataset was that of a site. Without site-id it is this server's own from now on",
            );
            engine.write_site_record(&Record::Leave).expect("any dataset can be a plain one");
        } else {
            self.site = Some(Box::new(SitePrimary::begin(engine, None)));
        }
        self.flush_writes(engine, None);
    }

    fn end_writer(&mut self, engine: &mut Engine) {
        self.site.take().into_iter().for_each(|site| site.end(engine, &mut self.effects));
    }

    /// Applies what has come from other sites, and sends them what this turn has written.
    #[inline(never)]
    pub fn end_site_turn(&mut self, engine: &mut Engine) {
        self.follow_role_in_site(engine);
        let Some(is_tick) = self.site.as_ref().map(|site| site.is_tick_due(engine.data.now.mono)) else {
            return;
        };
        if is_tick || self.group_state.is_configured() {
            self.note_safe_writes(engine);
        }
        let (may_change, site) =
            (self.may_change_dataset(engine), self.site.as_mut().expect("looked at above"));
        if is_tick {
            site.tick(engine, &mut self.effects, may_change);
        }
        site.has_records = false;
        if may_change && site.apply_records(engine, &mut self.effects) {
            self.end_writer(engine);
            return self.follow_role_in_site(engine);
        }
        site.deliver_messages(engine);
        if !engine.data.propagation.is_empty() {
            self.flush_writes(engine, None);
        }
        if is_tick || self.group_state.is_configured() {
            self.secure_writes(engine);
        }
        let Some(site) = &mut self.site else { return };
        if is_tick
            && may_change
            && site.full_sync.is_none()
            && !engine.data.keyspace.snapshot_running()
            && let Some(seen) = ledger(engine).map(|ledger| ledger.seen.clone())
            && let Some(to) = site.exchange.take_full_sync_request()
        {
            self.effects.notice(format!(
                "The site {} gets this site's dataset",
                site.exchange.owner(to).unwrap_or_default()
            ));
            let aux = self.replication.snapshot_aux(engine);
            site.full_sync = Some(FullSync::begin(engine, to, seen, &aux));
        }
        site.send(engine, &mut self.effects);
        site.requests.answer(engine, &mut self.effects, &site.exchange);
    }

    /// Writes of other sites wait whenever those of clients do.
    fn may_change_dataset(&self, engine: &Engine) -> bool {
        engine.may_change(Writer::OtherSite).is_ok() && self.shutdown.is_none()
    }

    /// Marks how far the dataset goes, and asks the disk and the replicas to catch up.
    fn secure_writes(&mut self, engine: &mut Engine) {
        let (Some(site), Some(ledger)) = (&mut self.site, ledger(engine)) else { return };
        let reach = Reach { log: self.persistence.log.position().0, offset: self.replication.shown_offset() };
        if !site.exchange.is_secured(&ledger.seen)
            && site.safety.mark(reach, &ledger.seen)
            && !self.group_state.is_configured()
        {
            self.persistence.log.sync_soon();
            self.replication.ask_for_acknowledgements(engine, &mut self.effects);
            self.poll_log(engine);
        }
    }

    fn note_safe_writes(&mut self, engine: &Engine) {
        let (Some(site), now) = (&mut self.site, engine.data.now.mono) else { return };
        let reach = match (self.group_state.running(), self.persistence.log.durable()) {
            (Some(state), _) => Reach { log: u64::MAX, offset: state.group.committed() },
            (None, Some(log)) => Reach {
                log: log.0,
                offset: site.safety.acknowledged(self.replication.acknowledgements(now), now),
            },
            (None, None) => return,
        };
        if let Some(safe) = site.safety.reached(reach) {
            site.exchange.secured(safe);
        }
    }

    pub fn sites_command(
        &mut self,
        engine: &mut Engine,
        session: &mut Session,
        request: SitesRequest<'_>,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        let seen = |engine: &Engine| ledger(engine).map(|ledger| ledger.seen.clone()).unwrap_or_default();
        match (request, self.site.as_deref_mut()) {
            (SitesRequest::Describe, site) => {
                reply_lines(reply, &status::lines(engine, site.map(|site| &site.exchange)))
            }
            (_, None) => {
                return Err(CommandError::line(
                    "READONLY Only the primary of a site speaks with other sites.",
                ));
            }
            (SitesRequest::Link(bytes), Some(site)) => {
                (session.peer, session.no_evict) = (Peer::Site, true);
                site.client_data(engine, session.id, bytes);
            }
            (SitesRequest::Wait { sites, timeout }, Some(site)) => {
                let deadline = timeout.map(|timeout| Mono(engine.data.now.mono.0.saturating_add(timeout.0)));
                site.requests.wait(session.id, seen(engine), sites, deadline);
                session.reply_later();
            }
            (SitesRequest::Check, Some(site)) => {
                site.requests.checks.begin(engine, &site.exchange, session.id, seen(engine));
                session.reply_later();
            }
            (SitesRequest::Join(source), Some(_)) => {
                self.effects
                    .warning(format!("SITES JOIN: the dataset of the site {source} will replace this one"));
                self.end_writer(engine);
                self.site = Some(Box::new(SitePrimary::begin(engine, Some(source))));
                reply.ok();
            }
        }
        Ok(())
    }
}
