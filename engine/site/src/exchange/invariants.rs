//! The invariants of a writer: what holds between two turns, and from one turn to the next. Tests and the
//! simulator check them.

use squall_base::invariants::{Checked, ensure};
use squall_clock::Mono;

use super::full_sync::CONNECTING_TIME;
use super::{Exchange, Peer, Recovery};
use crate::invariants::LastValues;
use crate::{Ledger, State, VersionVector, Writer};

/// How long a site may lack a batch that nobody is sending it, in statuses of this writer for each site.
const UNSERVED_STATUSES_MAX: u64 = 20;

/// What the checks remember of one writer.
#[derive(Default)]
pub struct Observed {
    last: Option<Snapshot>,
    /// This vector and the next three are those of the ledger at the last check.
    seen: VersionVector,
    stable: VersionVector,
    agreed: VersionVector,
    dropped: VersionVector,
    values: LastValues,
    /// The serial of the last status at which no site was waiting for a batch that this writer should
    /// forward.
    served_at: u64,
}

/// The condition of a writer at the end of a turn.
#[derive(Clone, Copy)]
struct Snapshot {
    writer: Writer,
    serial: u64,
    /// How many sites are connected.
    connected: usize,
    /// The number of the writer's last batch that has been sent to any site.
    sent: u64,
    is_syncing: bool,
    /// Another site has announced a fork.
    awaits_fork: bool,
    /// This site's versions have been above the limit for so long that it announces a fork.
    needs_fork: bool,
    /// The size of the log, the backlog and the versions.
    used_bytes: u64,
    /// Up to this size, nothing has to leave the log.
    kept_bytes: u64,
}

impl Exchange {
    /// Checks the invariants of the writer and of its ledger. To be called after each turn. The error states
    /// the invariant that is violated.
    pub fn check_invariants(&self, state: Option<&State>, observed: &mut Observed, now: Mono) -> Checked {
        let peers = || self.peers.values();
        let after = Snapshot {
            writer: self.writer,
            serial: self.serial,
            connected: peers().filter_map(Peer::connected).count(),
            sent: peers().map(|peer| peer.sent.of(self.writer)).max().unwrap_or(0),
            is_syncing: self.sync.is_some(),
            awaits_fork: peers().any(|peer| peer.will_fork),
            needs_fork: self.memory.needs_fork(),
            used_bytes: state
                .map_or(0, |it| it.ledger.log_and_backlog_bytes() + it.versions.memory_bytes() as u64),
            kept_bytes: state.map_or(0, |state| kept_bytes(self, state)),
        };
        // The dataset of a site that is still joining is about to be replaced, so nothing is promised about it.
        let state = state.filter(|_| self.joins.is_none());
        // A new writer has no earlier turn to compare with.
        let Some(before) = observed.last.replace(after).filter(|last| last.writer == self.writer) else {
            *observed = Observed { last: Some(after), ..Observed::default() };
            let Some(State { ledger, .. }) = state else { return Ok(()) };
            observed.note(ledger);
            ensure(ledger.stable.of(self.writer) == 0, "no writer goes on with the numbers of another one")?;
            return ledger.check_invariants();
        };
        // A full sync has been requested in this turn. If a site came or went afterwards, the decision would be
        // judged by facts that the writer did not have.
        if after.is_syncing && !before.is_syncing && after.connected == before.connected {
            check_full_sync(self, state.map(|state| &state.ledger), now)?;
        }
        let Some(state @ State { ledger, .. }) = state else { return Ok(()) };
        // While another site announces a fork, the writer holds its new batches back (see `holds_batches`).
        // Only a batch that some site has already may still be sent to the others.
        if before.awaits_fork && after.awaits_fork && after.sent > before.sent {
            let is_known =
                peers().flat_map(|peer| &peer.status).any(|it| it.seen.of(self.writer) >= after.sent);
            ensure(is_known, "no new batch leaves before a fork")?;
        }
        // The serial grows with each status that the writer sends. These checks visit all sites and writers,
        // which is too slow for every turn, and they count their deadline in statuses.
        if after.serial != before.serial {
            check_peers(self, ledger, &mut observed.served_at)?;
        }
        // Most turns change no vector of the ledger. The remaining checks would then only repeat their last result.
        let has_settled = (&ledger.stable, &ledger.agreed, &ledger.dropped)
            != (&observed.stable, &observed.agreed, &observed.dropped);
        if has_settled {
            check_stability(self, ledger, observed, &before, &after)?;
        }
        if has_settled || ledger.seen != observed.seen {
            ensure(ledger.seen.covers(&observed.seen), "a writer loses no batch")?;
            ledger.check_invariants()?;
            observed.values.check(state, &ledger.seen.beyond(&observed.seen))?;
            observed.note(ledger);
        }
        Ok(())
    }
}

impl Observed {
    fn note(&mut self, ledger: &Ledger) {
        self.seen.unite(&ledger.seen);
        self.stable.unite(&ledger.stable);
        self.agreed.unite(&ledger.agreed);
        self.dropped.unite(&ledger.dropped);
    }
}

/// The size up to which nothing has to leave the log. It is zero while versions may be forced stable, since
/// their batches then leave the log whatever its size.
fn kept_bytes(Exchange { memory, peers, .. }: &Exchange, State { ledger, .. }: &State) -> u64 {
    let is_forcing = |peer: &Peer| peer.status.as_ref().is_some_and(|it| it.stable != it.agreed);
    // A version is forced stable if it is stable without all sites having agreed. That begins when the
    // versions take three quarters of the limit, so half of it leaves a margin. It may also have begun already,
    // or be taken over from another site.
    // Without this exception, the check of the log would report those batches as dropped too early.
    if memory.is_half_full(0) || ledger.stable != ledger.agreed || peers.values().any(is_forcing) {
        return 0;
    }
    memory.backlog_bytes_max.min(memory.log_room_bytes())
}

/// Checks the decision of a site that has just asked for a dataset.
fn check_full_sync(exchange: &Exchange, ledger: Option<&Ledger>, now: Mono) -> Checked {
    let Some(sync) = &exchange.sync else { return Ok(()) };
    let mut peers = exchange.peers.values();
    let Some(ledger) = ledger else {
        return ensure(
            peers.all(|peer| peer.answer.is_some()),
            "a site joins only when all others know its writer",
        );
    };
    ensure(sync.recovery != Recovery::Discard, "only an operator makes a site give up its writes")?;
    ensure(
        sync.recovery != Recovery::Reconcile || !sync.snapshot.covers(&ledger.dropped),
        "a site reconciles only writes that have left its log",
    )?;
    let may_connect = |peer: &Peer| {
        peer.accepted.is_none()
            && peer.heard_at.or(exchange.began).is_some_and(|at| now < at + CONNECTING_TIME)
    };
    ensure(
        !ledger.seen.covers(&exchange.agreed_elsewhere) || !peers.any(may_connect),
        "a full sync waits for the sites whose logs could make it needless",
    )
}

/// Checks the reports in both directions, and that batches are forwarded to the sites that need them.
fn check_peers(exchange: &Exchange, ledger: &Ledger, served_at: &mut u64) -> Checked {
    ensure(
        exchange.is_whole || exchange.own_report(Some(ledger)).is_none(),
        "a writer reports only when no batch of its predecessors can turn up",
    )?;
    ensure(
        exchange.peers.values().all(|peer| ledger.seen.covers(&peer.settled)),
        "a report counts only after the batches that its sender had",
    )?;
    // A site is unserved if this log has the next batch that it lacks, this writer has not sent that, and the
    // site cannot get it from its author. Unless the batch is forwarded, it never becomes stable.
    let is_unserved = |peer: &Peer| {
        let Some(status) = peer.connected().filter(|status| status.origin.is_some()) else { return false };
        exchange.safe.iter().flat_map(VersionVector::iter).any(|(writer, last)| {
            let has = status.seen.of(writer);
            let is_in_log = (ledger.dropped.of(writer)..last).contains(&has);
            is_in_log
                && peer.sent.of(writer) <= has
                && writer != status.writer
                && !status.hears.contains(&writer)
        })
    };
    if exchange.holds_batches() || !exchange.peers.values().any(is_unserved) {
        *served_at = exchange.serial;
    }
    ensure(
        exchange.serial - *served_at <= UNSERVED_STATUSES_MAX * exchange.peers.len() as u64,
        "a site is sent the batches of every writer that it does not hear",
    )
}

/// Checks a turn in which batches have become stable or have left the log.
fn check_stability(
    exchange: &Exchange,
    ledger: &Ledger,
    old: &Observed,
    before: &Snapshot,
    after: &Snapshot,
) -> Checked {
    ensure(
        ledger.stable.covers(&old.stable)
            && ledger.agreed.covers(&old.agreed)
            && ledger.dropped.covers(&old.dropped),
        "what is stable or dropped stays so",
    )?;
    // The writer may have decided before a site came or went, so the remaining checks would not be fair.
    if before.connected != after.connected {
        return Ok(());
    }
    if ledger.agreed != old.agreed {
        let agreed = ledger.agreed.beyond(&old.agreed);
        ensure(exchange.is_secured(&agreed), "a stable batch is safe at this site")?;
        for report in exchange.peers.values().flat_map(|peer| &peer.report) {
            ensure(
                report.safe.as_ref().is_some_and(|safe| safe.covers(&agreed)),
                "a stable batch is safe at every site",
            )?;
            ensure(
                report.peers.iter().all(|site| exchange.counts(site)),
                "nothing becomes stable while another site takes writes from one that this site does not know",
            )?;
        }
    }
    // A site that needs a fork is out of memory, and may give up what the checks below expect it to keep.
    if before.needs_fork || after.needs_fork {
        return Ok(());
    }
    // All fitted before the turn and no batch was added, so nothing had to go. A batch that leaves too early
    // costs a returning site a full sync.
    if ledger.seen == old.seen && before.used_bytes <= before.kept_bytes.min(after.kept_bytes) {
        ensure(ledger.dropped == old.dropped, "batches leave the log only for want of room")?;
    }
    if before.awaits_fork && after.awaits_fork {
        ensure(
            ledger.agreed.covers(&ledger.stable.beyond(&old.stable)),
            "nothing is forced stable before a fork",
        )?;
    }
    // A connected site is left behind if the log could serve it before this turn, and no longer can. A site
    // that is getting a snapshot does not count, because it merges nothing from the log yet.
    let writer = exchange.writer;
    let merging = exchange.peers.values().filter(|peer| peer.snapshot.is_none());
    let is_left_behind = merging.filter_map(Peer::connected).any(|status| {
        let was_reached =
            status.origin.is_some() && status.seen.covers(&old.dropped) && status.seen.covers(&ledger.stable);
        was_reached && status.seen.of(writer) < ledger.dropped.of(writer)
    });
    ensure(
        !(is_left_behind && exchange.is_patient()),
        "clients wait before the log drops what a connected site lacks",
    )
}
