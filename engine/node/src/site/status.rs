//! How the sites are: in words for SITES, and as fields for INFO, from which the metrics come.

use std::fmt::Write as _;

use squall_commands::Engine;
use squall_site::{Exchange, PeerState, PeerView, State};

fn state(engine: &Engine) -> Option<&State> {
    engine.data.site.as_ref()?.state()
}

/// Bytes of the log, keys with versions, conflicts.
fn figures(engine: &Engine) -> (u64, usize, u64) {
    state(engine).map_or((0, 0, 0), |state| {
        (state.ledger.log_bytes(), state.versions.keys_len(), state.versions.conflicts)
    })
}

/// Only a primary has an exchange.
pub(crate) fn lines(engine: &Engine, exchange: Option<&Exchange>) -> Vec<String> {
    let (own, ledger) = (&engine.config.site_id, state(engine).map(|state| &state.ledger));
    let mut lines = vec![match exchange {
        Some(exchange) => format!("{own}, this site, {}", exchange.standing(ledger)),
        None => format!("{own} is this site. Only its primary knows how the others are"),
    }];
    for peer in exchange.iter().flat_map(|exchange| exchange.peers(ledger, engine.data.now)) {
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
    let (log_bytes, versions, conflicts) = figures(engine);
    let [log, limit] =
        [log_bytes, engine.config.site_log_bytes_max].map(|bytes| bytes as f64 / f64::from(1 << 20));
    lines
        .push(format!("log {log:.1} of {limit:.1} MB; keys with versions {versions}; conflicts {conflicts}"));
    lines
}

pub(crate) fn info(engine: &Engine, exchange: Option<&Exchange>, text: &mut String) {
    let Some(site) = engine.data.site.as_ref().filter(|_| !engine.config.site_id.is_empty()) else { return };
    let (ledger, (log_bytes, versions, conflicts)) = (site.ledger(), figures(engine));
    let _ = write!(
        text,
        "site_id:{}\r\nsite_state:{}\r\nsite_writes_id:{:016x}\r\nsite_log_bytes:{log_bytes}\r\nsite_log_max_bytes:{}\r\n\
         site_versions:{versions}\r\nsite_conflicts:{conflicts}\r\nsite_copies:{}\r\nsite_whole_value_bytes:{}\r\n",
        engine.config.site_id,
        exchange.map_or("replica", |exchange| exchange.standing(ledger).name()),
        ledger.map_or(0, |ledger| ledger.writes_id()),
        engine.config.site_log_bytes_max,
        site.copies,
        site.whole_bytes,
    );
    let _ = write!(text, "site_has_evicted:{}\r\n", u8::from(site.has_evicted()));
    let Some(exchange) = exchange else { return };
    let _ = write!(text, "site_takes_writes:{}\r\n", u8::from(exchange.may_write(ledger)));
    for (number, peer) in exchange.peers(ledger, engine.data.now).into_iter().enumerate() {
        let PeerView { site, state, lacks_batches, lag_ms, clock_offset_ms, .. } = peer;
        let _ = write!(
            text,
            "site_peer{number}:name={site},state={},lacks={lacks_batches},lag_ms={lag_ms},clock_offset_ms={clock_offset_ms}\r\n",
            state.name()
        );
    }
}
