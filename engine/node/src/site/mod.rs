//! The primary of a site among the other sites. `squall-site` decides, and this folder carries it out.
//!
//! - `links`: the connections; `safety`: what no failover can take; `full_sync`: the dataset, sent to another site;
//! - `requests`: SITES WAIT; `checks`: SITES CHECK; `status`: SITES and INFO.

mod checks;
mod full_sync;
mod links;
mod requests;
mod safety;
pub(crate) mod status;

use std::io;

use bytes::BytesMut;
use rand_core::Rng;
use squall_clock::{Mono, Nanos, UnixMs};
use squall_commands::config::Config;
use squall_commands::{ClientId, Engine};
use squall_site::{Action, Connection, Exchange, Ledger, Message, Options, Record, Standing, Writer};

pub(crate) use self::full_sync::FullSync;
use self::links::SiteLinks;
use self::requests::Requests;
pub(crate) use self::requests::reply_lines;
pub(crate) use self::safety::Reach;
use self::safety::Safety;
use crate::effect::{Effects, LinkId};
use crate::peers;

const TICK: Nanos = Nanos::from_millis(100);
/// Records applied in one turn: about a millisecond of work.
const RECORD_BYTES_PER_TURN: usize = 128 << 10;
/// The others are told after so many bytes, so that their windows stay open.
const UNTOLD_BYTES_MAX: usize = 1 << 20;
const EXPIRE_ENTRIES_PER_TICK: usize = 20_000;
/// Messages of PUBLISH wait while more than this is on its way to a site.
const PUBLISH_BACKLOG_BYTES_MAX: usize = 16 << 20;

/// Exists while this server is the primary of a site.
pub(crate) struct SitePrimary {
    pub exchange: Exchange,
    links: SiteLinks,
    pub safety: Safety,
    pub full_sync: Option<FullSync>,
    pub requests: Requests,
    next_tick: Mono,
    /// The last turn has left records for the next.
    pub has_records: bool,
    untold_bytes: usize,
}

pub(crate) fn ledger(engine: &Engine) -> Option<&Ledger> {
    engine.data.site.as_ref()?.ledger()
}

fn options(config: &Config, databases: usize) -> Options {
    Options {
        site: config.site_id.clone(),
        peers: config.other_sites().map(|peer| peer.site.clone()).collect(),
        databases,
        log_bytes_max: config.site_log_bytes_max,
        sends_only_safe: !config.group_members.is_empty(),
    }
}

impl SitePrimary {
    /// Begins as a new writer. With `joins`, the dataset of that site is to replace this one.
    pub fn begin(engine: &mut Engine, joins: Option<String>) -> SitePrimary {
        let random = engine.data.rng.next_u64();
        let has_data = !engine.data.keyspace.is_empty() || !engine.data.indexes.is_empty();
        if engine.data.site.as_ref().is_some_and(|site| site.has_copy_parts()) {
            engine.write_site_record(&Record::FullSyncBroken).expect("parts can always be dropped");
        }
        if ledger(engine).is_none() && has_data {
            engine.write_site_record(&Record::Found(random)).expect("any dataset can become a site's");
        }
        let era = ledger(engine).map_or(0, |ledger| ledger.next_era(&engine.config.site_id));
        let writer = Writer::new(era, random);
        let primary = SitePrimary {
            exchange: Exchange::new(options(&engine.config, engine.data.keyspace.databases()), writer, joins),
            links: SiteLinks::default(),
            safety: Safety::default(),
            full_sync: None,
            requests: Requests::default(),
            next_tick: engine.data.now.mono,
            has_records: false,
            untold_bytes: 0,
        };
        primary.inform(engine);
        primary
    }

    pub fn end(mut self, engine: &mut Engine, effects: &mut Effects) {
        if let Some(full_sync) = self.full_sync.take() {
            full_sync.abort(engine);
        }
        self.links.close_all(engine, effects);
        if let Some(site) = &mut engine.data.site {
            (site.writer, site.refusal) = (None, None);
        }
        self.requests.abort(engine, effects);
    }

    /// Frees the snapshot cursor. The other site asks again.
    pub fn abort_full_sync(&mut self, engine: &mut Engine) {
        if let Some(full_sync) = self.full_sync.take() {
            self.exchange.close(full_sync.to);
            full_sync.abort(engine);
        }
    }

    /// Tells the commands whether they may write.
    fn inform(&self, engine: &mut Engine) {
        let own = ledger(engine);
        let refusal = (!self.exchange.may_write(own))
            .then(|| format!("MASTERDOWN This site {}.", self.exchange.standing(own)));
        if let Some(site) = &mut engine.data.site {
            (site.writer, site.refusal) = (Some(self.exchange.writer()), refusal);
        }
    }

    pub fn config_changed(&mut self, engine: &Engine) {
        self.exchange.set_options(options(&engine.config, engine.data.keyspace.databases()));
    }

    pub fn next_timeout(&self, now: Mono) -> Mono {
        let has_slice =
            self.full_sync.as_ref().is_some_and(|full_sync| full_sync.wants_slice(&self.exchange));
        if self.has_records || has_slice || self.requests.checks.has_slices() { now } else { self.next_tick }
    }

    pub fn is_tick_due(&self, now: Mono) -> bool {
        now >= self.next_tick
    }

    /// `may_change`: nothing holds writes back.
    pub fn tick(&mut self, engine: &mut Engine, effects: &mut Effects, may_change: bool) {
        self.next_tick = engine.data.now.mono + TICK;
        let is_syncing = self.full_sync.is_some()
            || matches!(self.exchange.standing(ledger(engine)), Standing::Syncing(_));
        for silent in self.links.tick(engine, effects, is_syncing) {
            self.exchange.closed(silent);
        }
        self.exchange.tick(ledger(engine), engine.data.now);
        self.inform(engine);
        if may_change {
            engine.expire_shared(UnixMs(self.exchange.expiry_horizon_ms()), EXPIRE_ENTRIES_PER_TICK);
            engine.share_libraries();
            engine.data.seal_batch();
        }
    }

    /// Applies what has come from other sites. True if the dataset is another one now, which needs a new writer.
    pub fn apply_records(&mut self, engine: &mut Engine, effects: &mut Effects) -> bool {
        let before = engine.data.propagation.len();
        while !self.has_records
            && let Some(record) = self.exchange.next_record(ledger(engine))
        {
            self.deliver_messages(engine);
            match (engine.write_site_record(&record), record) {
                (Ok(()), Record::Found(_)) => return true,
                (Ok(()), Record::FullSyncEnd { .. }) => {
                    effects.notice(format!(
                        "The dataset of another site is in place: {} keys",
                        engine.data.keyspace.len()
                    ));
                    return true;
                }
                (Ok(()), _) => {}
                (Err(reason), Record::FullSyncPart(_) | Record::FullSyncEnd { .. }) => {
                    self.exchange.refuse_full_sync(&reason)
                }
                (Err(reason), _) => effects.warning(format!("A write of another site is refused: {reason}")),
            }
            self.has_records = engine.data.propagation.len() - before > RECORD_BYTES_PER_TURN;
        }
        self.untold_bytes += engine.data.propagation.len() - before;
        false
    }

    /// Gives subscribers the messages of other sites whose writes are here.
    pub fn deliver_messages(&mut self, engine: &mut Engine) {
        while let Some((channel, message)) = self.exchange.next_message(ledger(engine)) {
            engine.publish_from_site(&channel, &message);
        }
    }

    /// Sends all that is ready.
    pub fn send(&mut self, engine: &mut Engine, effects: &mut Effects) {
        self.exchange.send_batches(ledger(engine));
        let published = engine.data.site.as_mut().map(|site| std::mem::take(&mut site.published));
        published.iter().flatten().for_each(|message| self.exchange.publish(message, ledger(engine)));
        self.exchange.send_messages(|to| links::waiting_bytes(effects, to) < PUBLISH_BACKLOG_BYTES_MAX);
        if self.untold_bytes > UNTOLD_BYTES_MAX {
            self.untold_bytes = 0;
            self.exchange.send_statuses(ledger(engine), engine.data.now);
        }
        while let Some(action) = self.exchange.next_action() {
            match action {
                Action::Send(connection, message) => self.links.send(engine, effects, connection, &message),
                Action::Close(connection) => self.links.close(engine, effects, connection),
                Action::Log { level, message } => effects.log(level, message),
            }
        }
        let mut messages = self.requests.checks.advance(engine, &self.exchange);
        self.full_sync = self
            .full_sync
            .take()
            .and_then(|full_sync| full_sync.advance(engine, &self.exchange, &mut messages));
        for (connection, message) in messages {
            self.links.send(engine, effects, connection, &message);
        }
        self.links.flush(effects);
    }

    pub fn link_opened(&mut self, engine: &mut Engine, effects: &mut Effects, number: u64) {
        if let Some(site) = self.links.opened(effects, number) {
            self.exchange.dialed(site, Connection::Dialed(number), ledger(engine), engine.data.now);
            self.send(engine, effects);
        }
    }

    pub fn link_closed(&mut self, number: u64, reason: &io::Error) {
        self.exchange.closed(Connection::Dialed(number));
        if let Some((site, failure)) =
            self.links.forget(Connection::Dialed(number)).zip(peers::tls_failure(reason))
        {
            self.exchange.troubled(&site, &failure);
        }
    }

    pub fn client_closed(&mut self, id: ClientId) {
        self.exchange.closed(Connection::Accepted(id.0));
        self.links.forget(Connection::Accepted(id.0));
        self.requests.forget(id);
    }

    /// Answers of the site that a link leads to.
    pub fn link_data(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        number: u64,
        input: &mut BytesMut,
    ) {
        let connection = Connection::Dialed(number);
        while effects.links.has(LinkId::Site(number)) && self.exchange.owner(connection).is_some() {
            match self.links.next_answer(number, input) {
                Ok(None) => return,
                Ok(Some(message)) => self.receive(engine, connection, message),
                Err(Some(reason)) => self.exchange.fail(connection, &reason),
                Err(None) => self.exchange.close(connection),
            }
        }
        input.clear();
    }

    /// `SITES LINK`.
    pub fn client_data(&mut self, engine: &mut Engine, id: ClientId, bytes: &[u8]) {
        let connection = Connection::Accepted(id.0);
        self.links.append(id, bytes);
        loop {
            match self.links.next_message(id, self.exchange.owner(connection).is_some()) {
                Ok(None) => return,
                Ok(Some(message)) => self.receive(engine, connection, message),
                Err(reason) => self.exchange.fail(connection, &reason),
            }
            if self.exchange.owner(connection).is_none() {
                return self.links.stop_reading(id);
            }
        }
    }

    fn receive(&mut self, engine: &mut Engine, connection: Connection, message: Message) {
        let is_status = matches!(message, Message::Status(_));
        match self.exchange.receive(connection, message, ledger(engine), engine.data.now) {
            Some((site, other)) => self.requests.checks.receive(site, other),
            None if is_status => self.inform(engine),
            None => {}
        }
    }
}
