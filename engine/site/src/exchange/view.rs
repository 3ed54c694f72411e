//! The condition of this site and of the others, as SITES and the server's log show it. No decision of the
//! protocol is made here.

use std::fmt;

use squall_base::LogLevel;
use squall_clock::{Nanos, Now};

use super::{Exchange, Peer};
use crate::ledger::Ledger;

/// The server's log warns of clocks that differ by more than this.
const CLOCK_OFFSET_MS_MAX: i64 = 1_000;
/// The warnings about the limit are repeated only after this long without a reason for them. Under load, the
/// log fills and empties several times a second.
const CALM_TIME: Nanos = Nanos::from_secs(60);

/// The condition of this site.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Standing {
    /// The site has a dataset, and has lost nothing that it has reported.
    Serving,
    /// The site has no dataset, and has yet to meet these sites.
    Joining(Vec<String>),
    /// The site is taking the dataset of the named one.
    Syncing(String),
    /// The site has less than it once reported, and takes no writes until it has the rest.
    Outdated,
}

/// The condition of another site, as this one sees it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PeerState {
    Connected,
    /// The peer is not connected. The time is that since it was last heard, if it has been heard at all.
    Away(Option<Nanos>),
    /// Only one of the two sites reaches the other.
    OneWay {
        is_incoming: bool,
    },
    /// The peer is not connected, for this reason.
    Refused(String),
    /// The peer has no dataset, or one that this site's log cannot bring up to date.
    Joining,
    /// The peer has less than it once reported.
    Outdated,
    /// Each of the two sites has writes that the other cannot merge.
    Parted,
}

/// What an operator is shown of one other site.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PeerView {
    pub site: String,
    pub state: PeerState,
    /// How many of the batches here the peer is not known to have.
    pub lacks_batches: u64,
    /// The age of the oldest write of this site that the peer is not known to have.
    pub lag_ms: u64,
    /// By how much the peer's clock is ahead of this site's, at least. It is negative if that clock is
    /// behind.
    pub clock_offset_ms: i64,
    /// The sites that the peer lists and this site does not. No batch becomes agreed while there are any.
    pub also_counts: Vec<String>,
}

impl Standing {
    pub fn name(&self) -> &'static str {
        match self {
            Standing::Serving => "serving",
            Standing::Joining(_) => "joining",
            Standing::Syncing(_) => "copying",
            Standing::Outdated => "outdated",
        }
    }
}

impl fmt::Display for Standing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Standing::Serving => f.write_str("takes writes"),
            Standing::Joining(sites) if sites.is_empty() => f.write_str("waits for the dataset of another site. If all have got SITES JOIN, restart the one whose data is to stay"),
            Standing::Joining(sites) => write!(f, "takes no writes before it has met {}", sites.join(", ")),
            Standing::Syncing(site) => write!(f, "receives the dataset of {site}"),
            Standing::Outdated => f.write_str(
                "has less than it once reported, as after a restored backup, and takes no writes until it has the \
                 rest. Beyond the backlogs, that needs all sites to be connected",
            ),
        }
    }
}

impl PeerState {
    pub fn name(&self) -> &'static str {
        match self {
            PeerState::Connected => "connected",
            PeerState::Away(_) | PeerState::OneWay { .. } => "away",
            PeerState::Refused(_) => "refused",
            PeerState::Joining => "joining",
            PeerState::Outdated => "outdated",
            PeerState::Parted => "parted",
        }
    }
}

impl fmt::Display for PeerState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PeerState::Connected => f.write_str("is connected"),
            PeerState::Away(None) => f.write_str("has not answered yet"),
            PeerState::Away(Some(time)) => match time.as_secs() {
                seconds @ ..120 => write!(f, "has been away for {seconds} s"),
                seconds => write!(f, "has been away for {} h {} min", seconds / 3_600, seconds / 60 % 60),
            },
            PeerState::OneWay { is_incoming: true } => f.write_str("reaches this site, but none of its addresses in site-peers answers"),
            PeerState::OneWay { is_incoming: false } => f.write_str("answers, but does not connect to this site: check its site-peers"),
            PeerState::Refused(reason) => write!(f, "is not connected: {reason}"),
            PeerState::Joining => f.write_str("needs a whole dataset"),
            PeerState::Outdated => f.write_str("has less than it once reported, as after a restored backup"),
            PeerState::Parted => f.write_str(
                "has parted from this site: each has writes that the other cannot merge any more. The two reconcile \
                 their keys",
            ),
        }
    }
}

impl Exchange {
    pub fn standing(&self, ledger: Option<&Ledger>) -> Standing {
        match (&self.sync, self.shared(ledger)) {
            (Some(sync), _) => Standing::Syncing(sync.from.clone()),
            (None, None) => Standing::Joining(self.unaware_sites()),
            (None, Some(_)) if self.may_write(ledger) => Standing::Serving,
            (None, Some(_)) => Standing::Outdated,
        }
    }

    pub fn peers(&self, ledger: Option<&Ledger>, now: Now) -> Vec<PeerView> {
        let none = Ledger::default();
        let own = self.shared(ledger).unwrap_or(&none);
        let view = |(site, peer): (&String, &Peer)| {
            let status = peer.status.as_deref();
            let has = status.map_or(&own.agreed, |status| &status.seen);
            let counted = status.into_iter().flat_map(|status| &status.peers);
            PeerView {
                site: site.clone(),
                state: self.state_of(peer, own, now),
                lacks_batches: own.seen.count_beyond(has),
                lag_ms: own
                    .oldest_beyond(&self.options.site, has)
                    .map_or(0, |at| now.unix_ms().0.saturating_sub(at)),
                // A status takes time to arrive, so each lead is less than the true offset in its direction.
                // Only a positive lead proves that a clock is ahead.
                clock_offset_ms: status.map_or(0, |status| peer.lead_ms.max(0) - status.lead_ms.max(0)),
                also_counts: counted.filter(|site| !self.counts(site)).cloned().collect(),
            }
        };
        self.peers.iter().map(view).collect()
    }

    fn state_of(&self, peer: &Peer, ledger: &Ledger, now: Now) -> PeerState {
        let Some(status) = peer.connected() else {
            let away = if peer.is_answering || peer.accepted.is_some() {
                PeerState::OneWay { is_incoming: peer.accepted.is_some() }
            } else {
                PeerState::Away(peer.heard_at.map(|at| now.mono.since(at)))
            };
            return peer.trouble.clone().map_or(away, PeerState::Refused);
        };
        // A peer needs no log of this site for the batches that it writes itself, or gets directly from a third
        // site. A small log drops those while they are still on their way, and the peer would seem to need a
        // whole dataset for as long as clients write. If their author drops them too, the author says so.
        let comes_directly =
            |writer| writer == status.writer || writer != self.writer && status.hears.contains(&writer);
        let lacks_dropped =
            ledger.dropped.beyond(&status.seen).iter().any(|(writer, _)| !comes_directly(writer));
        let is_unreached = lacks_dropped || !status.seen.covers(&ledger.stable);
        match status.origin {
            None => PeerState::Joining,
            Some(_) if !status.seen.covers(&ledger.agreed) => PeerState::Outdated,
            Some(_) if (is_unreached || status.is_stuck) && self.needs_full_sync_from(peer, ledger) => {
                PeerState::Parted
            }
            Some(_) if is_unreached => PeerState::Joining,
            Some(_) => PeerState::Connected,
        }
    }

    /// Logs what has changed in the condition of this site, of the others, and of the limit.
    pub(super) fn tell_changes(&mut self, ledger: Option<&Ledger>, now: Now) {
        let standing = self.standing(ledger);
        let level = if standing == Standing::Outdated { LogLevel::Warning } else { LogLevel::Notice };
        self.tell("this site", level, format!("This site {standing}"));
        for PeerView { site, state, clock_offset_ms, .. } in self.peers(ledger, now) {
            if matches!(state, PeerState::Away(_) | PeerState::OneWay { .. } | PeerState::Refused(_)) {
                continue;
            }
            let level = match state {
                PeerState::Outdated | PeerState::Parted => LogLevel::Warning,
                _ => LogLevel::Notice,
            };
            self.tell(&site, level, format!("The site {site} {state}"));
            let subject = format!("clock of {site}");
            // The warning is rearmed only at half the bound, so an offset near the bound is logged once.
            if clock_offset_ms.abs() <= CLOCK_OFFSET_MS_MAX / 2 {
                self.told.remove(&subject);
            } else if clock_offset_ms.abs() > CLOCK_OFFSET_MS_MAX && !self.told.contains_key(&subject) {
                let seconds = clock_offset_ms.abs() as f64 / 1e3;
                let side = if clock_offset_ms > 0 { "ahead of" } else { "behind" };
                let line = format!(
                    "The clock of the site {site} is {seconds:.0} s {side} this one. Of values that are written at \
                     once, that of the later clock is shown"
                );
                self.tell(&subject, LogLevel::Warning, line);
            }
        }
        let risk = ledger.and_then(|ledger| self.refused_risk(ledger));
        if let Some(risk) = risk {
            self.tell("the guard", LogLevel::Warning, format!("Writes are refused: {}", risk.refusal()));
        } else if self.told.remove("the guard").is_some() {
            self.told.remove("this site");
        }
        if risk.is_none() && self.applies_backpressure(ledger) {
            self.strained_at = Some(now.mono);
            let line = "Writes wait for other sites: site-log-max-size is too small for those on their way";
            self.tell("backpressure", LogLevel::Warning, line.to_owned());
        }
        let Some(ledger) = ledger else { return };
        let line = if !ledger.agreed.covers(&ledger.dropped) || ledger.agreed != ledger.stable {
            "The log for other sites has reached site-log-max-size: a site that is away will need a whole dataset"
        } else if self.memory.is_half_full(ledger.log_bytes()) {
            "The log for other sites takes more than half of site-log-max-size"
        } else {
            if self.strained_at.take_if(|at| now.mono >= *at + CALM_TIME).is_some() {
                self.told.remove("the log");
                self.told.remove("backpressure");
            }
            return;
        };
        self.strained_at = Some(now.mono);
        self.tell("the log", LogLevel::Warning, line.to_owned());
    }
}
