//! The primary of a site among the other sites. `squall-site` decides, and this folder connects it to the
//! network, the disk and the scheduler.
//!
//! # Terms
//!
//! The documentation of `squall-site` has the full list. This folder mostly needs these:
//!
//! - A **range** is a run of slots that is replicated on its own. Outside a cluster, one range has all slots.
//! - A **writer** is this primary's tenure of one range. Its **exchange** is the protocol's state machine.
//! - A **batch** holds the CRDT effects of one turn. A range's **ledger** tells which batches have been
//!   applied, and keeps those that other sites may lack.
//! - A **record** is a change of a range's state, such as a merged batch. Records go into the replication
//!   stream, so that replicas and the append-only file have the same state.
//! - A batch is **safe** when no failover or restart can take it from this site.
//! - A **tick** is the periodic timer, ten times a second.
//!
//! # The normal course
//!
//! 1. The server becomes a primary, and begins a writer for each range that it owns (`ranges`).
//! 2. Each writer dials the other sites, and accepts their connections (`links`, `slow_links`).
//! 3. At the end of a turn, the writer applies the records that its exchange has ready, and sends this site's
//!    new batches (`writer`).
//! 4. When batches have become safe (`safety`), the exchange reports them to the other sites.
//! 5. A site that cannot catch up from the log gets the dataset (`full_sync`). If it has to reconcile, it
//!    keeps the values that lose in a file (`lost_values`).
//!
//! `requests` has the clients that wait in SITES WAIT and SITES CHECK, `checks` does the comparing, and
//! `status` answers SITES and INFO. `provenance` tells a server's own append-only file from a copy.
//!
//! In the comments, fra and nyc are sites. Numbered events show what would happen *without* the rule beside
//! which they stand.

mod checks;
mod full_sync;
mod links;
mod lost_values;
mod provenance;
mod ranges;
mod requests;
mod safety;
mod slow_links;
pub(crate) mod status;
mod writer;

use std::io;

use bytes::BytesMut;
use squall_clock::{Mono, Nanos, UnixMs};
use squall_commands::sites::{SiteData, SiteRange};
use squall_commands::{ClientId, Engine};
use squall_site::{Connection, Ledger, Provenance, SlotRange};

pub(crate) use self::full_sync::FullSync;
pub use self::lost_values::LOST_VALUES_FILE;
pub(crate) use self::lost_values::LostValues;
pub(crate) use self::provenance::{ProvenanceNote, note_loaded_file};
use self::requests::Requests;
pub(crate) use self::requests::reply_lines;
pub(crate) use self::safety::Reach;
use self::safety::Replicas;
use self::slow_links::SlowLinks;
pub(crate) use self::writer::RangeWriter;
use crate::effect::Effects;
use crate::slice;

const TICK: Nanos = Nanos::from_millis(100);
/// The backlogs together take at most `site-log-max-size` divided by this number.
const BACKLOG_PARTS: u64 = 4;

/// The state that a server has only while it is a primary of a site.
pub(crate) struct SitePrimary {
    pub writers: Vec<RangeWriter>,
    pub replicas: Replicas,
    pub requests: Requests,
    pub next_tick: Mono,
    /// This turn has a tick.
    pub is_tick: bool,
    /// How many more entries the deletion of expired keys may examine without deleting them, until the next
    /// tick. Zero if no slice is due.
    expiry_allowance: usize,
    /// The version of the cluster's routes that the writers fit. `None` if the ranges have changed since.
    pub fitted: Option<u64>,
    /// What the last writer that has ended knew of slow links, for the next ones.
    slow_links: SlowLinks,
}

fn range(engine: &Engine, slots: SlotRange) -> Option<&SiteRange> {
    engine.site.as_ref()?.range(slots)
}

fn all_ranges(engine: &Engine) -> &[SiteRange] {
    engine.site.as_ref().map_or(&[], |site| &site.ranges)
}

pub(crate) fn ledger(engine: &Engine, slots: SlotRange) -> Option<&Ledger> {
    range(engine, slots)?.ledger()
}

impl SitePrimary {
    pub fn new(now: Mono) -> SitePrimary {
        SitePrimary {
            writers: Vec::new(),
            replicas: Replicas::default(),
            requests: Requests::default(),
            next_tick: now,
            is_tick: false,
            expiry_allowance: 0,
            fitted: None,
            slow_links: SlowLinks::default(),
        }
    }

    /// Ends the writers that `ends` selects. Ranges that are still this server's get new ones from
    /// `fit_writers`.
    pub fn end_writers(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        ends: impl Fn(&Engine, &RangeWriter) -> bool,
    ) {
        while let Some(at) = self.writers.iter().position(|writer| ends(engine, writer)) {
            self.slow_links = self.writers.remove(at).end(engine, effects);
            // A waiting request covers all writers, so it cannot be answered once one of them is gone.
            std::mem::take(&mut self.requests).abort(engine, effects);
            for writer in &mut self.writers {
                writer.checks.forget_all();
            }
            self.fitted = None;
        }
    }

    /// Aborts the full syncs to other sites, which frees the snapshot cursor. Those sites ask again.
    pub fn abort_full_sync(&mut self, engine: &mut Engine) {
        for writer in &mut self.writers {
            writer.abort_full_sync(engine);
        }
    }

    pub fn config_changed(&mut self, engine: &mut Engine) {
        for writer in &mut self.writers {
            writer.config_changed(engine);
        }
    }

    pub fn next_timeout(&self) -> Mono {
        if self.writers.iter().any(|writer| writer.has_batches) { Mono(0) } else { self.next_tick }
    }

    /// Whether the keys of some range are being replaced by those of another site.
    pub fn is_installing(engine: &Engine) -> bool {
        all_ranges(engine).iter().any(SiteRange::is_being_replaced)
    }

    /// Divides the memory limit among the writers, and runs their timers. If `may_change` allows writes, also
    /// deletes expired keys and shares the libraries of functions.
    pub fn tick(&mut self, engine: &mut Engine, effects: &mut Effects, may_change: bool) {
        self.next_tick = engine.data.now.mono + TICK;
        // A range may have all of the limit that the others leave, and an equal share in any case.
        let limit = engine.config.site_log_bytes_max;
        let count = self.writers.len() as u64;
        let size = |range: &SiteRange| {
            range.version_bytes(limit) + range.ledger().map_or(0, |it| it.log_bytes() + it.backlog_bytes())
        };
        let total: u64 = all_ranges(engine).iter().map(size).sum();
        for writer in &mut self.writers {
            let of_others = total - range(engine, writer.slots).map_or(0, size);
            writer.bytes_max = limit.saturating_sub(of_others).max(limit / count);
            writer.exchange.set_backlog(engine.config.site_backlog_bytes.min(limit / BACKLOG_PARTS) / count);
            writer.tick(engine, effects);
        }
        if !self.replicas.is_empty() || !engine.config.group_members.is_empty() {
            engine.own_site().allow_for_replicas();
        }
        // Later writers, as after a full sync or a slot migration, need not ask the other sites again.
        let is_current =
            !self.writers.is_empty() && !self.writers.iter().any(|it| it.exchange.doubts_dataset());
        if is_current && let Some(site) = &mut engine.site {
            site.provenance = Provenance::Current;
        }
        if may_change && !self.writers.is_empty() {
            self.expiry_allowance = slice::ENTRIES;
            self.expire_slice(engine);
            if let Some(site) = &mut engine.site {
                engine.scripts.libraries.share(SiteData { site, data: &mut engine.data });
            }
            engine.seal_batch();
        }
    }

    /// Whether the scheduler has to go on with [`SitePrimary::expire_slice`].
    pub fn has_expiry_work(&self) -> bool {
        self.expiry_allowance > 0
    }

    /// Deletes a slice of the expired keys whose TTL no other site can have extended. A tick does the first
    /// slice, and the scheduler the others. Keys that have to stay use up an allowance, or they would be
    /// examined over and over while a site is away.
    pub fn expire_slice(&mut self, engine: &mut Engine) {
        let horizon = self.writers.iter().map(|writer| writer.exchange.expiry_horizon_ms()).min();
        let done = engine.expire_shared(UnixMs(horizon.unwrap_or(0)), slice::KEYS);
        engine.seal_batch();
        let in_vain = slice::KEYS.saturating_sub(done.deleted);
        self.expiry_allowance = if done.has_more { self.expiry_allowance.saturating_sub(in_vain) } else { 0 };
    }

    /// Sends all that is ready, and answers the clients that waited for other sites.
    pub fn send(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let published = engine.site.as_mut().map(|site| std::mem::take(&mut site.published));
        // Messages of PUBLISH travel with one range only, so that each site gets them once.
        if let Some(writer) = self.writers.first_mut() {
            for message in published.iter().flatten() {
                writer.exchange.publish(message, ledger(engine, writer.slots));
            }
        }
        for writer in &mut self.writers {
            writer.send(engine, effects);
        }
        self.requests.answer(engine, effects, &mut self.writers);
    }

    /// The writer that has dialled this link.
    fn dialer(&mut self, number: u64) -> Option<&mut RangeWriter> {
        self.writers.iter_mut().find(|writer| writer.has(Connection::Dialed(number)))
    }

    pub fn link_opened(&mut self, engine: &mut Engine, effects: &mut Effects, number: u64) {
        if let Some(writer) = self.dialer(number) {
            writer.link_opened(engine, effects, number);
        }
    }

    pub fn link_closed(&mut self, number: u64, reason: &io::Error) {
        if let Some(writer) = self.dialer(number) {
            writer.link_closed(number, reason);
        }
    }

    /// Reads the answers that have arrived on a dialled link.
    pub fn link_data(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        number: u64,
        input: &mut BytesMut,
    ) {
        match self.dialer(number) {
            Some(writer) => writer.link_data(engine, effects, number, input),
            None => input.clear(),
        }
    }

    pub fn client_closed(&mut self, id: ClientId) {
        for writer in &mut self.writers {
            writer.client_closed(id);
        }
        self.requests.forget(id);
    }
}
