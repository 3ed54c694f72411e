//! Which ranges have a writer: those whose slots this node owns, unless they are changing hands or being
//! replaced.

use rand_core::Rng;
use squall_commands::cluster::SlotOwner;
use squall_commands::sites::SiteRange;
use squall_commands::{CommandError, Engine};
use squall_site::{Record, SlotRange};
use squall_store::Slot;

use super::{RangeWriter, SitePrimary, all_ranges, range};
use crate::effect::Effects;

/// The error for a write to a range without a writer. TRYAGAIN makes cluster clients repeat the request.
const BETWEEN_WRITERS: &str = "TRYAGAIN These slots are being moved, or replaced by those of another site";

/// Whether this node may write to all of the slots.
fn serves(engine: &Engine, slots: SlotRange) -> bool {
    engine.routing.as_deref().is_none_or(|routing| {
        let mut owners = routing.ranges_within(slots.first.number(), slots.last.number());
        owners.all(|(.., owner)| owner == SlotOwner::ThisNode)
            && routing.paused_slots.range(slots.first..=slots.last).next().is_none()
    })
}

fn slots_of_ranges(engine: &Engine, is_wanted: impl Fn(&SiteRange) -> bool) -> Vec<SlotRange> {
    all_ranges(engine).iter().filter(|range| is_wanted(range)).map(|range| range.slots).collect()
}

/// Splits, drops and adds ranges until they match this node's slots.
fn fit_ranges(engine: &mut Engine) {
    let own = engine.own_slot_ranges();
    let is_left_over = |range: &SiteRange| match engine.routing.as_deref() {
        // Outside a cluster, a partial range remains from a time when this server was a node of one.
        None => !range.slots.is_all(),
        // A range stays while one of its slots is being imported or handed over, or still has keys here.
        Some(routing) => range.slots.slots().all(|slot| {
            matches!(routing.owner(slot), SlotOwner::OtherNode(_))
                && !engine.data.hidden_slots.contains(&slot)
                && !routing.paused_slots.contains(&slot)
                && engine.data.keys_in_slot(slot) == 0
        }),
    };
    for slots in slots_of_ranges(engine, is_left_over) {
        engine.write_site_record(slots, &Record::Leave).expect("any range can be left");
    }
    // Data without any ledger is older than this server's part in a site, and founds the site's dataset.
    let has_data = !engine.data.keyspace.is_empty() || !engine.data.indexes.is_empty();
    let founds = has_data
        && all_ranges(engine).iter().all(|range| range.ledger().is_none() && !range.is_being_replaced());
    for slots in &own {
        engine.split_site_around(*slots);
        let Some(site) = &mut engine.site else { return };
        let missing: Vec<Slot> = slots.slots().filter(|slot| site.range_with(*slot).is_none()).collect();
        for run in missing.chunk_by(|one, next| one.index() + 1 == next.index()) {
            site.insert(SiteRange::new(SlotRange { first: run[0], last: run[run.len() - 1] }));
        }
    }
    for slots in slots_of_ranges(engine, |range| founds && serves(engine, range.slots)) {
        let origin = engine.data.rng.next_u64();
        engine.write_site_record(slots, &Record::Found(origin)).expect("any dataset can become a site's");
    }
}

impl SitePrimary {
    /// Ends and begins writers after a change of the ranges or of the cluster. `routes` is the version of the
    /// cluster's routes, and `may_change` is false while writes are held back.
    pub fn fit_writers(&mut self, engine: &mut Engine, effects: &mut Effects, routes: u64, may_change: bool) {
        let has_lost_range =
            |writer: &RangeWriter| range(engine, writer.slots).is_none_or(|it| !it.has_writer());
        if self.fitted == Some(routes) && !self.writers.iter().any(has_lost_range) {
            return;
        }
        // Ranges wait until the cluster is up. The first slots that a node gets may be followed by their
        // neighbours, which would otherwise become a separate range.
        let may_fit = engine.routing.as_deref().is_none_or(|routing| may_change && routing.cluster_is_up);
        if may_fit {
            fit_ranges(engine);
        }
        self.end_writers(engine, effects, |engine, writer| {
            range(engine, writer.slots).is_none_or(|range| !range.has_writer())
                || !serves(engine, writer.slots)
        });
        for slots in slots_of_ranges(engine, |range| !range.has_writer()) {
            if serves(engine, slots) && range(engine, slots).is_some_and(|range| !range.is_being_replaced()) {
                self.writers.push(RangeWriter::begin(engine, slots, None, &self.slow_links));
            } else if let Some(range) = engine.site.as_mut().and_then(|site| site.range_mut(slots)) {
                range.refusal = Some(BETWEEN_WRITERS.to_owned());
            }
        }
        self.fitted = may_fit.then_some(routes);
    }

    /// Installs some more keys of a dataset that has been received, here or by an earlier primary.
    pub fn install_slots(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let Some(range) = all_ranges(engine).iter().find(|range| range.is_being_replaced()) else { return };
        let (slots, record) = (range.slots, range.next_installing_record(&engine.data));
        if let Err(reason) = engine.write_site_record(slots, &record) {
            effects.warning(format!(
                "The dataset of another site for the slots {slots} cannot be used: {reason}"
            ));
            engine.write_site_record(slots, &Record::Leave).expect("any range can be left");
        }
        // Once the installation has ended, `fit_writers` has to run again to give the range a writer.
        self.fitted.take_if(|_| super::range(engine, slots).is_none_or(|range| !range.is_being_replaced()));
    }

    /// Returns the writer for the slots that another site has dialled. If that site has a smaller range, this
    /// site splits its own and answers with an error, so that the next attempt finds a matching writer.
    pub fn writer_for(
        &mut self,
        engine: &mut Engine,
        slots: SlotRange,
        may_change: bool,
    ) -> Result<&mut RangeWriter, CommandError> {
        if let Some(at) = self.writers.iter().position(|writer| writer.slots == slots) {
            return Ok(&mut self.writers[at]);
        }
        if may_change && self.writers.iter().any(|writer| writer.slots.contains(slots.first)) {
            engine.split_site_around(slots);
        }
        Err(CommandError::line("TRYAGAIN The sites have different ranges of slots"))
    }

    /// `SITES JOIN`: replaces all writers by ones that take the dataset of the site `source`.
    pub fn join(&mut self, engine: &mut Engine, effects: &mut Effects, source: &str) {
        let ranges: Vec<SlotRange> = self.writers.iter().map(|writer| writer.slots).collect();
        self.end_writers(engine, effects, |_, _| true);
        let begin = |slots| RangeWriter::begin(engine, slots, Some(source.to_owned()), &self.slow_links);
        self.writers = ranges.into_iter().map(begin).collect();
    }
}
