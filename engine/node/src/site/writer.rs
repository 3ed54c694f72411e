//! The writer of one range of slots: its exchange with the other sites, and its connections to them.

use std::io;

use bytes::BytesMut;
use rand_core::Rng;
use squall_commands::sites::{MergeUnit, RecoveryProgress, SiteRange};
use squall_commands::{ClientId, Engine};
use squall_site::{
    Action, Connection, ContestSearch, Exchange, Message, Options, Published, Record, Recovery, SlotRange,
    Standing, VersionVector, Writer,
};

use super::checks::Checks;
use super::full_sync::FullSync;
use super::links::{self, LinkEnd, SiteLinks};
use super::safety::Safety;
use super::slow_links::SlowLinks;
use super::{LOST_VALUES_FILE, ledger, range};
use crate::effect::{Effects, LinkId};
use crate::{peers, slice};

/// A long merge gets an extra slice after this many bytes of new writes. That is less than a slice merges, so
/// the merge gains on them.
const WRITTEN_BYTES_PER_SLICE: u64 = slice::BYTES as u64 / 4;
/// After merging this many bytes, a site sends its status without waiting for a tick, so that the send
/// windows of the other sites stay open.
const UNTOLD_BYTES_MAX: usize = 1 << 20;
/// Messages of PUBLISH wait while more than this is on its way to a site.
const PUBLISH_BACKLOG_BYTES_MAX: usize = 16 << 20;
/// How long writes are held back for a site that makes no progress. These 15 seconds cover the time to find
/// that a silent site is away, and some slow round trips.
const PATIENCE_TICKS: u32 = 150;

pub(crate) struct RangeWriter {
    pub slots: SlotRange,
    pub exchange: Exchange,
    links: SiteLinks,
    pub safety: Safety,
    pub full_sync: Option<FullSync>,
    recovery: RecoveryProgress,
    /// The search for the contests that an earlier writer has postponed. Each writer does it at most once.
    postponed_contests: ContestSearch,
    pub checks: Checks,
    /// This range's share of `site-log-max-size`.
    pub bytes_max: u64,
    /// The last turn has left records for the next.
    pub has_records: bool,
    /// The scheduler has given this turn to the merge of this range.
    pub may_merge: bool,
    /// Orders the ranges that wait for a slice from the scheduler.
    pub last_slice: u64,
    /// The bytes that have come from other sites since the last slice of records.
    received_bytes: u64,
    /// The replication offset at the end of that slice, from which this site's own writes are measured.
    slice_offset: Option<u64>,
    /// More batches are ready to be sent.
    pub has_batches: bool,
    /// The merged bytes that count towards `UNTOLD_BYTES_MAX`.
    untold_bytes: usize,
    /// A status or a tick may have settled more batches.
    may_have_settled: bool,
}

fn options(engine: &Engine) -> Options {
    let config = &engine.config;
    Options {
        site: config.site_id.clone(),
        peers: config.other_sites().map(|peer| peer.site.clone()).collect(),
        databases: engine.data.keyspace.databases(),
        whole_databases: config
            .cluster_whole_databases
            .iter()
            .copied()
            .filter(|_| config.cluster_enabled)
            .collect(),
        sends_only_safe: !config.group_members.is_empty(),
        patience_ticks: PATIENCE_TICKS,
        refuses_at_risk: config.site_refuse_writes,
    }
}

impl RangeWriter {
    /// Begins a writer for a range. If `joins` names a site, that site's dataset is to replace this one.
    pub(super) fn begin(
        engine: &mut Engine,
        slots: SlotRange,
        joins: Option<String>,
        slow_links: &SlowLinks,
    ) -> RangeWriter {
        let random = engine.data.rng.next_u64();
        // An earlier writer was receiving a full sync, whose rest was lost with its connection.
        if range(engine, slots).is_some_and(|range| range.has_copy_parts()) {
            engine.write_site_record(slots, &Record::FullSyncBroken).expect("parts can always be dropped");
        }
        // Each writer has a new identity, and numbers its batches anew:
        // 1. fra's primary sends its batch 7 to nyc, and fails before its replica has that batch.
        // 2. The replica is promoted, and gives the number 7 to another batch.
        // 3. nyc takes that batch for one that it has, and the sites differ for good.
        let era = ledger(engine, slots).map_or(0, |ledger| ledger.next_era(&engine.config.site_id));
        let writer = Writer::new(era, random);
        let mut begun = RangeWriter {
            slots,
            exchange: Exchange::new(options(engine), writer, joins),
            links: SiteLinks::new(engine.config.cluster_enabled.then_some(slots), slow_links.clone()),
            safety: Safety::default(),
            full_sync: None,
            recovery: RecoveryProgress::default(),
            postponed_contests: ContestSearch::default(),
            checks: Checks::default(),
            bytes_max: engine.config.site_log_bytes_max,
            has_records: false,
            may_merge: false,
            last_slice: 0,
            received_bytes: 0,
            slice_offset: None,
            has_batches: false,
            untold_bytes: 0,
            may_have_settled: true,
        };
        engine.own_site().set_writer(slots, Some(writer));
        engine.data.stream_readers.shown_elsewhere_ms = engine.data.now.unix_ms().0;
        begun.exchange.set_provenance(engine.own_site().site.provenance);
        // The backlog stays until the first tick gives this range its share.
        begun.exchange.set_backlog(u64::MAX);
        begun.adapt_timeouts(engine);
        // Backpressure has to hold from the first moment, and not only from the first tick:
        // 1. fra's versions are above the limit, so the writes of many clients wait.
        // 2. fra takes a full sync, which brings even more versions, and begins a new writer.
        // 3. All those writes would run at once, and take the memory far beyond the limit.
        let version_bytes = range(engine, slots).map(|range| range.version_bytes(begun.bytes_max));
        begun.exchange.set_memory(begun.bytes_max, version_bytes);
        begun.inform(engine);
        begun.settle(engine);
        begun
    }

    /// Ends the writer, and returns what it has learnt of the links.
    pub(super) fn end(mut self, engine: &mut Engine, effects: &mut Effects) -> SlowLinks {
        self.abort_full_sync(engine);
        self.links.close_all(engine, effects);
        if let Some(range) = engine.site.as_mut().and_then(|site| site.range_mut(self.slots)) {
            range.refusal = None;
            range.holds_writes = false;
            engine.own_site().set_writer(self.slots, None);
        }
        self.links.slow
    }

    /// Makes the exchange wait as long as the slowest link needs.
    fn adapt_timeouts(&mut self, engine: &Engine) {
        let factors = engine.config.other_sites().map(|peer| self.links.slow.timeout_factor(&peer.site));
        self.exchange.set_timeout_factor(factors.max().unwrap_or(1));
    }

    pub fn abort_full_sync(&mut self, engine: &mut Engine) {
        if let Some(full_sync) = self.full_sync.take() {
            self.exchange.close(full_sync.to);
            full_sync.abort(engine);
        }
    }

    /// The batches that have been applied to this range.
    pub fn seen(&self, engine: &Engine) -> VersionVector {
        ledger(engine, self.slots).map(|ledger| ledger.seen.clone()).unwrap_or_default()
    }

    /// Prefixes a line for the log with the slots, unless this range has all of them.
    fn about_slots(&self, line: String) -> String {
        if self.slots.is_all() { line } else { format!("Slots {}: {line}", self.slots) }
    }

    /// Tells commands whether writes to this range are refused, or have to wait.
    fn inform(&self, engine: &mut Engine) {
        let own = ledger(engine, self.slots);
        let may_write = self.exchange.may_write(own);
        let risk = own.filter(|_| may_write).and_then(|own| self.exchange.refused_risk(own));
        let standing = (!may_write).then(|| self.exchange.standing(own));
        let holds_writes = may_write && risk.is_none() && self.exchange.holds_writes(own);
        if let Some(range) = engine.site.as_mut().and_then(|site| site.range_mut(self.slots)) {
            range.holds_writes = holds_writes;
            range.refusal = match standing {
                Some(standing) => Some(format!("MASTERDOWN This site {standing}.")),
                None => risk.map(|risk| risk.refusal().to_owned()),
            };
        }
    }

    /// Tells XREAD which batches have settled, if that may have changed.
    fn settle(&mut self, engine: &mut Engine) {
        if std::mem::take(&mut self.may_have_settled)
            && let Some(range) = engine.site.as_mut().and_then(|site| site.range_mut(self.slots))
        {
            range.settled = range.ledger().map(|ledger| self.exchange.settled(ledger)).unwrap_or_default();
        }
    }

    /// Follows the configuration at once, since the next request may count on a change that ends a refusal.
    pub fn config_changed(&mut self, engine: &mut Engine) {
        self.exchange.set_options(options(engine), ledger(engine, self.slots));
        self.bytes_max = engine.config.site_log_bytes_max;
        self.measure_versions(engine);
        self.inform(engine);
    }

    pub fn wants_sync_slice(&self) -> bool {
        self.full_sync.as_ref().is_some_and(|full_sync| full_sync.wants_slice(&self.exchange))
    }

    pub fn send_sync_slice(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let Some(sync) = self.full_sync.as_mut().filter(|it| it.wants_slice(&self.exchange)) else { return };
        for piece in sync.take_slice(engine) {
            self.links.send(engine, effects, sync.to, &Message::FullSyncPart(piece));
        }
    }

    pub fn has(&self, connection: Connection) -> bool {
        self.links.has(connection)
    }

    pub fn tick(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let is_syncing = self.full_sync.is_some()
            || matches!(self.exchange.standing(ledger(engine, self.slots)), Standing::Syncing(_));
        for silent in self.links.tick(engine, effects, is_syncing) {
            self.exchange.closed(silent);
        }
        self.adapt_timeouts(engine);
        self.share_losses(engine, effects);
        self.exchange.tick(ledger(engine, self.slots), engine.data.now);
        self.may_have_settled = true;
        self.inform(engine);
    }

    /// Exchanges the counts of lost keys with the other sites. A reconciliation at one site may lose writes
    /// of any site, so all of them warn of it.
    fn share_losses(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let Some(losses) = engine.site.as_mut().map(|site| &mut site.losses) else { return };
        self.exchange.losses = if losses.id == 0 { (0, 0) } else { (losses.id, losses.keys) };
        for (site, (id, keys)) in self.exchange.losses_elsewhere().filter(|(_, (_, keys))| *keys > 0) {
            let known = losses.elsewhere.entry(id).or_default();
            if keys > *known {
                effects.warning(format!(
                    "Writes of {} more keys may be lost between sites. The losing values are in {LOST_VALUES_FILE} at the site {site}",
                    keys - std::mem::replace(known, keys)
                ));
            }
        }
    }

    /// Tells the exchange its limit, and how much of it the versions take.
    fn measure_versions(&mut self, engine: &Engine) {
        let Some(range) = range(engine, self.slots) else { return };
        // During a sweep the size includes versions that are about to be dropped, which must not count
        // against the limit.
        let is_sweeping = range.state().is_some_and(|state| state.versions.is_sweeping());
        self.exchange
            .set_memory(self.bytes_max, (!is_sweeping).then_some(range.version_bytes(self.bytes_max)));
    }

    fn next_record(&mut self, engine: &Engine) -> Option<Record> {
        self.measure_versions(engine);
        self.exchange.next_record(range(engine, self.slots)?.ledger())
    }

    /// Decides whether this turn applies records. `is_spent` tells that the turn has had a slice of some job
    /// already, and `offset` is the replication offset.
    ///
    /// A long merge is mostly left to the scheduler. With a slice in each turn, a client would wait for as
    /// many slices as there are busy connections.
    pub fn begin_slice(&mut self, is_spent: bool, offset: u64) -> bool {
        let written = self.received_bytes + self.slice_offset.map_or(0, |end| offset.saturating_sub(end));
        let is_due = std::mem::take(&mut self.may_merge)
            || !is_spent && (!self.has_records || written >= WRITTEN_BYTES_PER_SLICE);
        if is_due {
            self.has_records = false;
            self.received_bytes = 0;
            self.slice_offset = None;
        }
        is_due
    }

    /// Notes the replication offset after this turn's records, so that they do not count as new writes.
    pub fn end_slice(&mut self, offset: u64) {
        self.slice_offset.get_or_insert(offset);
    }

    /// Applies a slice of the records from other sites, and delivers their messages. Returns true if the
    /// range has another dataset now, and so needs a new writer.
    pub fn apply_records(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        heard: &mut Vec<Published>,
    ) -> bool {
        if !self.find_postponed_contests(engine) {
            self.has_records = true;
            return false;
        }
        let before = engine.data.propagation.len();
        let mut has_settled = false;
        let ordering_steps = |engine: &Engine, slots| {
            range(engine, slots).and_then(SiteRange::state).map_or(0, |state| state.versions.ordering_steps)
        };
        let steps_before = ordering_steps(engine, self.slots);
        // A merged write costs more if a snapshot needs the old value, or if a slot migration has to examine
        // it. The slice shrinks accordingly.
        let sharers =
            [engine.data.keyspace.snapshot_running(), engine.data.propagation.feeds_slot_migration()];
        let bytes_max = slice::BYTES / (1 + sharers.iter().filter(|it| **it).count());
        let mut unit = MergeUnit::default();
        while !self.has_records
            && let Some(record) = self.next_record(engine)
        {
            self.deliver_messages(engine, heard);
            let steps = ordering_steps(engine, self.slots);
            match (engine.write_site_record_in(Some(&mut unit), self.slots, &record), record) {
                (Ok(()), Record::Found(_)) => {
                    unit.end(&mut engine.data);
                    return true;
                }
                (Ok(()), Record::FullSyncBroken) => self.reset_recovery(engine),
                // Such a record is short but may be much work, so the second one ends the slice.
                (Ok(()), Record::Stable { .. }) => {
                    self.has_records = std::mem::replace(&mut has_settled, true)
                }
                (Ok(()), Record::Batch(_) | Record::Run(_)) => {
                    self.exchange.ordered(ordering_steps(engine, self.slots) - steps)
                }
                (Ok(()), _) => {}
                (Err(reason), Record::FullSyncPart(_)) => self.exchange.refuse_full_sync(&reason),
                (Err(reason), _) => effects.warning(format!("A write of another site is refused: {reason}")),
            }
            let steps = ordering_steps(engine, self.slots) - steps_before;
            self.has_records |= steps + engine.data.propagation.len() - before > bytes_max;
        }
        self.resolve_contests(engine, effects);
        unit.end(&mut engine.data);
        self.untold_bytes += engine.data.propagation.len() - before;
        self.recover(engine, effects)
    }

    /// Does a slice of the search for contests that an earlier writer has postponed, and returns true once
    /// records may be applied. Open contests are neither stored nor replicated, so without the search:
    ///
    /// 1. nyc returns to an old backup and creates a set, which expires. fra has a permanent set of that name.
    /// 2. nyc merges fra's set from the backlog, and restarts before it has caught up.
    /// 3. fra cannot merge nyc's late batch, and takes nyc's dataset. No site resolves the contest, so fra's
    ///    members expire with nyc's time.
    ///
    /// The resolutions follow the late batches. So they reach fra only with a dataset, which has the versions
    /// that they name.
    fn find_postponed_contests(&mut self, engine: &mut Engine) -> bool {
        !self.exchange.is_outdated_with_late_batches(ledger(engine, self.slots))
            || engine.own_site().reopen_contests(self.slots, &mut self.postponed_contests)
    }

    /// Resolves the contests at the keys that this turn has merged. Otherwise an expired value could return
    /// with the TTL of another site's key of the same name.
    ///
    /// An outdated site waits until it has caught up, because the others could not merge what it writes. It
    /// reports nothing meanwhile.
    fn resolve_contests(&mut self, engine: &mut Engine, effects: &mut Effects) {
        if !engine.own_site().has_contests(self.slots) || !self.exchange.may_write(ledger(engine, self.slots))
        {
            return;
        }
        let Some(ledger) = ledger(engine, self.slots) else { return };
        let stable_elsewhere = self.exchange.stable_where_mergeable(ledger);
        if let Err(reason) = engine.resolve_contests(self.slots, &stable_elsewhere) {
            effects.warning(format!("An expired key cannot be told from its namesake: {reason}"));
        }
    }

    fn reset_recovery(&mut self, engine: &mut Engine) {
        if let Some(site) = &mut engine.site {
            self.recovery.reset(site);
        }
    }

    /// Adds a slice of this site's writes to the dataset that a full sync has brought. Returns true once that
    /// dataset replaces this site's.
    fn recover(&mut self, engine: &mut Engine, effects: &mut Effects) -> bool {
        // Each slice waits until the losing values that have been handed over are in their file.
        let are_losses_kept = engine.site.as_ref().is_none_or(|site| site.losses.are_kept());
        let Some(recovery) = self.exchange.recovery().filter(|_| are_losses_kept) else { return false };
        let has_evicted = |engine: &Engine| engine.site.as_ref().is_some_and(|site| site.has_evicted());
        let had_evicted = has_evicted(engine);
        match engine.recover_site(self.slots, recovery, &mut self.recovery) {
            Ok(false) => {
                self.has_records = true;
                self.exchange.recovered_slice();
            }
            Ok(true) => {
                if *recovery == Recovery::Reconcile {
                    let line = "This site has reconciled its keys with those of another";
                    effects.warning(self.about_slots(line.to_owned()));
                }
                if has_evicted(engine) && !had_evicted {
                    effects.warning("The other site has evicted keys, which this site now lacks too");
                }
                effects.notice(if self.slots.is_all() {
                    format!("The dataset of another site is in place: {} keys", engine.data.keyspace.len())
                } else {
                    format!("The dataset of another site takes the place of the slots {}", self.slots)
                });
                self.reset_recovery(engine);
                return true;
            }
            Err(reason) => self.exchange.refuse_full_sync(&reason),
        }
        false
    }

    /// Gives subscribers the messages of other sites, each once the writes that preceded it have been
    /// applied. In a cluster the messages also go to `heard`, for the subscribers at the other nodes.
    pub fn deliver_messages(&mut self, engine: &mut Engine, heard: &mut Vec<Published>) {
        while let Some((channel, message)) = self.exchange.next_message(ledger(engine, self.slots)) {
            engine.publish_from_site(&channel, &message);
            heard.extend(engine.config.cluster_enabled.then_some((channel, message)));
        }
    }

    /// Sends the batches, messages and statuses that are ready, and advances the checks and the full sync.
    pub fn send(&mut self, engine: &mut Engine, effects: &mut Effects) {
        // While records wait for a slice, `next_record` is not called in each turn, but clients go on writing.
        if self.has_records {
            self.measure_versions(engine);
        }
        self.inform(engine);
        self.settle(engine);
        self.has_batches = self.exchange.send_batches(ledger(engine, self.slots));
        self.exchange.send_messages(|to| links::waiting_bytes(effects, to) < PUBLISH_BACKLOG_BYTES_MAX);
        if self.untold_bytes > UNTOLD_BYTES_MAX {
            self.untold_bytes = 0;
            self.exchange.send_statuses(ledger(engine, self.slots), engine.data.now);
        }
        while let Some(action) = self.exchange.next_action() {
            match action {
                Action::Send(connection, message) => self.links.send(engine, effects, connection, &message),
                Action::Close(connection) => self.links.close(engine, effects, connection),
                Action::Log { level, message } => effects.log(level, self.about_slots(message)),
            }
        }
        let mut messages = self.checks.advance(engine, self.slots, &self.exchange);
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
            self.exchange.dialed(
                site,
                Connection::Dialed(number),
                ledger(engine, self.slots),
                engine.data.now,
            );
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
        self.checks.forget(id);
    }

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
                Err(LinkEnd::Fault(reason)) => self.exchange.fail(connection, &reason),
                Err(LinkEnd::Transient) => self.exchange.close(connection),
            }
        }
        input.clear();
    }

    /// `SITES LINK`: takes a piece of another site's messages, and handles those that are complete.
    pub fn client_data(&mut self, engine: &mut Engine, id: ClientId, bytes: &[u8]) {
        let connection = Connection::Accepted(id.0);
        self.links.append(id, bytes);
        self.received_bytes += bytes.len() as u64;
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
        match self.exchange.receive(connection, message, ledger(engine, self.slots), engine.data.now) {
            Some((site, other)) => self.checks.receive(self.slots, site, other),
            None if is_status => {
                self.may_have_settled = true;
                self.inform(engine);
            }
            None => {}
        }
    }
}
