//! The invariants of a site's primary between two turns.

use std::collections::BTreeMap;

use squall_base::invariants::{Checked, ensure};
use squall_clock::Mono;
use squall_commands::sites::{Histories, ObservedKeys};
use squall_commands::{Engine, Hold};
use squall_site::{VersionVector, Writer};

use super::subsystems::Subsystems;
use crate::site::Reach;

/// What the checks remember of one process.
#[derive(Default)]
pub(super) struct Observed {
    histories: Histories,
    next_tick: Mono,
    writers: Vec<ObservedWriter>,
    /// Where the primary's append-only file and replication stream ended at the previous check.
    reach: Option<Reach>,
    pub has_backpressure: bool,
}

#[derive(Default)]
struct ObservedWriter {
    id: Writer,
    keys: Option<ObservedKeys>,
    exchange: squall_site::Observed,
    /// The batches that the check follows until the writer reports them as safe.
    seen: Option<VersionVector>,
    /// A position in the append-only file and the stream before the last of those batches. The disk and the
    /// replicas must have reached at least this position by the time of that report.
    unsafe_from: Option<Reach>,
}

impl Observed {
    pub fn for_another_process(&self) -> Observed {
        Observed { histories: self.histories.clone(), ..Observed::default() }
    }

    pub fn take_evicted_keys(&mut self) -> Vec<Vec<u8>> {
        self.histories.take_evicted_keys()
    }
}

/// Whether writes wait, and the log and the versions are large enough to explain that. Backpressure begins at three
/// quarters of the limit. Half of it is enough here, because a writer measures its share only from time to time.
fn has_backpressure(engine: &Engine) -> bool {
    let Some(site) = engine.site.as_ref().filter(|_| engine.is_held(Hold::Backpressure)) else {
        return false;
    };
    let limit = engine.config.site_log_bytes_max;
    let ledgers = site.ranges.iter().filter_map(|range| range.ledger());
    let log_bytes: u64 = ledgers.map(|ledger| ledger.log_bytes() + ledger.backlog_bytes()).sum();
    log_bytes + site.version_bytes(limit) > limit / 2
}

pub(super) fn check(engine: &Engine, subsystems: &Subsystems, observed: &mut Observed) -> Checked {
    observed.has_backpressure = has_backpressure(engine);
    let Some(primary) = &subsystems.site else { return Ok(()) };
    let Subsystems { persistence, replication, group_state, .. } = subsystems;
    let now = engine.data.now.mono;
    let reach = observed
        .reach
        .replace(Reach { log: persistence.log.position().0, offset: replication.shown_offset() });
    let has_ticked = std::mem::replace(&mut observed.next_tick, primary.next_tick) != primary.next_tick;
    for (place, writer) in primary.writers.iter().enumerate() {
        let id = writer.exchange.writer();
        match observed.writers.iter().position(|it| it.id == id) {
            Some(found) => observed.writers.swap(place, found),
            None => observed.writers.insert(place, ObservedWriter { id, ..ObservedWriter::default() }),
        }
        let ObservedWriter { keys, exchange, seen, unsafe_from, .. } = &mut observed.writers[place];
        let state = engine.site.as_ref().and_then(|site| site.range(writer.slots)?.state());
        writer.exchange.check_invariants(state, exchange, now)?;
        if let Some(site) = engine.site.as_ref().filter(|_| !engine.scripts.is_suspended()) {
            let keys = keys.get_or_insert_with(|| ObservedKeys::among(&observed.histories));
            keys.check(&engine.data, site, writer.slots, has_ticked)?;
        }
        let Some(ledger) = state.map(|state| &state.ledger) else { continue };
        let seen = seen.get_or_insert_with(|| ledger.seen.clone());
        if let Some(Reach { log, offset }) = unsafe_from.take_if(|_| writer.exchange.is_secured(seen)) {
            let is_safe = match group_state.running() {
                Some(state) => state.group.committed() >= offset,
                None => {
                    // A replica that has lost power leaves a dead connection behind. Its newest one counts.
                    let replicas = BTreeMap::from_iter(replication.acknowledgements(now));
                    persistence.log.durable().is_none_or(|durable| durable.0 >= log)
                        && replicas.into_values().all(|acknowledged| acknowledged >= offset)
                }
            };
            ensure(is_safe, "a site reports only what no failover and no restart can take")?;
            seen.unite(&ledger.seen);
        } else if unsafe_from.is_none() && *seen != ledger.seen {
            *seen = ledger.seen.clone();
            *unsafe_from = reach;
        }
    }
    observed.writers.truncate(primary.writers.len());
    Ok(())
}
