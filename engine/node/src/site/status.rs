//! The status of the sites: in words for SITES, and as fields for INFO, from which the metrics come.

use std::fmt::Write as _;

use squall_commands::sites::SiteRange;
use squall_commands::{Engine, Hold};
use squall_site::{Ledger, PeerState, PeerView, Standing, State};

use super::{LOST_VALUES_FILE, SitePrimary, all_ranges, ledger};

/// The sums over all ranges.
struct Figures {
    log_bytes: u64,
    version_bytes: u64,
    versions: u64,
    changed_keys: u64,
    conflicts: u64,
}

fn figures(engine: &Engine) -> Figures {
    let sum =
        |figure: fn(&State) -> u64| all_ranges(engine).iter().filter_map(SiteRange::state).map(figure).sum();
    Figures {
        log_bytes: sum(|state| state.ledger.log_bytes()),
        version_bytes: engine
            .site
            .as_ref()
            .map_or(0, |site| site.version_bytes(engine.config.site_log_bytes_max)),
        versions: sum(|state| state.versions.keys_len() as u64),
        changed_keys: sum(|state| state.changed.keys_len() as u64),
        conflicts: sum(|state| state.versions.conflicts),
    }
}

impl SitePrimary {
    /// The standing of this site, which is that of its first range that is not simply serving.
    fn standing(&self, engine: &Engine) -> Standing {
        let mut standings = self.writers.iter().map(|it| it.exchange.standing(ledger(engine, it.slots)));
        standings.find(|standing| *standing != Standing::Serving).unwrap_or(Standing::Serving)
    }

    /// One view of each other site over all ranges: the sum of the missing batches, the greatest lag, and the
    /// first state other than connected.
    fn peers(&self, engine: &Engine) -> Vec<PeerView> {
        let views =
            self.writers.iter().map(|it| it.exchange.peers(ledger(engine, it.slots), engine.data.now));
        let worse = |(one, other): (PeerView, PeerView)| {
            let lacks_batches = one.lacks_batches + other.lacks_batches;
            let lag_ms = one.lag_ms.max(other.lag_ms);
            PeerView { lacks_batches, lag_ms, ..if one.state == PeerState::Connected { other } else { one } }
        };
        views.reduce(|all, next| all.into_iter().zip(next).map(worse).collect()).unwrap_or_default()
    }
}

/// The reply to `SITES`. `primary` is `None` at a replica.
pub(crate) fn lines(engine: &Engine, primary: Option<&SitePrimary>) -> Vec<String> {
    let own = &engine.config.site_id;
    let mut lines = vec![match primary {
        Some(primary) if primary.writers.is_empty() => {
            format!("{own} is this site. This node serves no slots of it")
        }
        Some(primary) => {
            match (primary.standing(engine), all_ranges(engine).iter().find_map(|it| it.refusal.as_ref())) {
                (Standing::Serving, Some(refusal)) => format!("{own}, this site, refuses writes: {refusal}"),
                (Standing::Serving, None) if engine.is_held(Hold::Backpressure) => {
                    format!("{own}, this site, holds writes back until other sites have answered")
                }
                (standing, _) => format!("{own}, this site, {standing}"),
            }
        }
        None => format!("{own} is this site. Only its primary knows how the others are"),
    }];
    for peer in primary.iter().flat_map(|primary| primary.peers(engine)) {
        let PeerView { site, state, lacks_batches, lag_ms, clock_offset_ms, also_counts } = peer;
        let mut line = format!("{site} {state}");
        let _ = match lacks_batches {
            0 if state == PeerState::Connected => write!(line, "; it has all writes"),
            0 => Ok(()),
            1 => write!(line, "; it lacks 1 batch of writes, lag {lag_ms} ms"),
            _ => write!(line, "; it lacks {lacks_batches} batches of writes, lag {lag_ms} ms"),
        };
        if state == PeerState::Connected {
            let _ = write!(line, "; clock {clock_offset_ms:+} ms");
        }
        if !also_counts.is_empty() {
            let _ = write!(
                line,
                "; its site-peers also names {}, so no version is dropped",
                also_counts.join(", ")
            );
        }
        lines.push(line);
    }
    let Figures { log_bytes, version_bytes, versions, conflicts, .. } = figures(engine);
    let megabytes = |bytes: u64| bytes as f64 / f64::from(1 << 20);
    let used = megabytes(log_bytes + version_bytes);
    let limit = megabytes(engine.config.site_log_bytes_max);
    lines.push(format!(
        "log and versions {used:.1} of {limit:.1} MB; keys with versions {versions}; conflicts {conflicts}"
    ));
    let Some(site) = &engine.site else { return lines };
    if site.losses.total() > 0 {
        lines.push(format!(
            "writes of {} keys may be lost; {} were counted here, and {LOST_VALUES_FILE} has the newest values",
            site.losses.total(),
            site.losses.keys
        ));
    }
    lines
}

/// Appends the fields about sites to the text of INFO.
pub(crate) fn info(engine: &Engine, primary: Option<&SitePrimary>, text: &mut String) {
    let Some(site) = engine.site.as_ref().filter(|_| !engine.config.site_id.is_empty()) else { return };
    let Figures { log_bytes, version_bytes, versions, changed_keys, conflicts } = figures(engine);
    let _ = write!(
        text,
        "site_id:{}\r\nsite_state:{}\r\nsite_writes_id:{:016x}\r\nsite_log_bytes:{log_bytes}\r\nsite_log_max_bytes:{}\r\n\
         site_versions:{versions}\r\nsite_version_bytes:{version_bytes}\r\nsite_changed_keys:{changed_keys}\r\n\
         site_conflicts:{conflicts}\r\nsite_copies:{}\r\nsite_whole_value_bytes:{}\r\nsite_has_evicted:{}\r\n\
         site_slot_ranges:{}\r\nsite_backlog_bytes:{}\r\nsite_overflow_bytes:{}\r\n\
         site_reconciled_keys:{}\r\nsite_any_has_evicted:{}\r\n",
        engine.config.site_id,
        primary.map_or("replica", |primary| primary.standing(engine).name()),
        site.ranges
            .iter()
            .filter_map(SiteRange::ledger)
            .fold(0, |id, ledger| ledger.writes_id().wrapping_add(id)),
        engine.config.site_log_bytes_max,
        site.copies,
        site.whole_bytes,
        u8::from(site.has_evicted()),
        site.ranges.len(),
        site.ranges.iter().filter_map(SiteRange::ledger).map(Ledger::backlog_bytes).sum::<u64>(),
        site.memory_bytes(engine.config.site_log_bytes_max),
        site.losses.total(),
        u8::from(site.has_any_evicted()),
    );
    let Some(primary) = primary else { return };
    let _ = write!(text, "site_takes_writes:{}\r\n", u8::from(site.may_write_everywhere()));
    for (number, peer) in primary.peers(engine).into_iter().enumerate() {
        let PeerView { site, state, lacks_batches, lag_ms, clock_offset_ms, .. } = peer;
        let _ = write!(
            text,
            "site_peer{number}:name={site},state={},lacks={lacks_batches},lag_ms={lag_ms},clock_offset_ms={clock_offset_ms}\r\n",
            state.name()
        );
    }
}
