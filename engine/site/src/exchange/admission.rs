//! Admission: whose connections count. This site talks to one writer of each site in `site-peers`, and only
//! if that writer's settings fit and its dataset has the same origin. Every status is checked, not only the
//! first.

use squall_base::LogLevel;
use squall_clock::{Nanos, Now};

use super::{Action, Connection, Exchange, Peer};
use crate::ledger::Ledger;
use crate::message::{Message, Protocol, Status};
use crate::version_vector::VersionVector;

/// A writer that has been silent for this long gives way to any other writer of its site.
const SILENCE: Nanos = Nanos::from_secs(1);

impl Exchange {
    /// Admits or refuses the sender of a status, and notes what the status says.
    pub(super) fn take_status(
        &mut self,
        connection: Connection,
        status: Box<Status>,
        ledger: Option<&Ledger>,
        now: Now,
    ) {
        if let Some(reason) = self.objection(connection, &status, ledger, now) {
            return self.fail(connection, &reason);
        }
        let site = status.site.clone();
        let peer = &self.peers[&site];
        let is_successor = peer.status.as_ref().is_some_and(|known| known.writer != status.writer);
        let is_first = matches!(connection, Connection::Accepted(_)) && peer.accepted != Some(connection);
        // A new writer ends the connections of its predecessor, so that no batch of that one arrives after
        // this site has answered the new one. A dialled connection that has not answered yet belongs to no
        // writer, and stays. A newly accepted connection also replaces an older one of the same writer.
        let replaced = [
            peer.dialed.filter(|_| is_successor && peer.is_answering),
            peer.accepted.filter(|_| is_successor || is_first),
        ];
        replaced.into_iter().flatten().for_each(|old| self.close(old));
        let peer = self.peers.get_mut(&site).expect("it is listed");
        if is_successor {
            // The new writer may have lost what the old one has reported, so this site starts afresh with it.
            // The mark of a full sync stays: its end brings a new writer, which still needs the logs.
            let snapshot = peer.snapshot.as_ref().map(|_| VersionVector::default());
            *peer = Peer { snapshot, dialed: peer.dialed, sent_before: peer.sent_before, ..Peer::default() };
        }
        match connection {
            Connection::Dialed(_) => {
                peer.is_answering = true;
                peer.trouble = None;
            }
            Connection::Accepted(_) => peer.accepted = Some(connection),
        }
        peer.heard_at = Some(now.mono);
        // This cannot wait for the next tick. A new writer that has only one of its two connections would count
        // as away until then, although its clients are writing.
        peer.is_recent = true;
        // A status that was overtaken on the other connection must not replace the newer one.
        if peer.status.as_ref().is_none_or(|known| known.serial < status.serial) {
            peer.lead_ms = status.unix_ms.wrapping_sub(now.unix_ms().0) as i64;
            if peer.answer.is_none() && status.hears.contains(&self.writer) {
                peer.answer = Some(status.seen.clone());
            }
            peer.stable.clone_from(&status.stable);
            peer.will_fork = status.will_fork;
            self.agreed_elsewhere.unite(&status.agreed);
            status.snapshot.iter().for_each(|it| peer.snapshot.get_or_insert_default().unite(it));
            peer.status = Some(status);
        }
        // The writer that follows a full sync is connected, so its status now tells what it needs.
        if peer.connected().is_some_and(|status| status.snapshot.is_none()) {
            peer.snapshot.take_if(|it| *it == VersionVector::default());
        }
        if is_first {
            self.send_status(&site, connection, ledger, now);
        }
    }

    /// The reason why the sender of a status is not admitted, if there is one. Both sites may log the text,
    /// so it names them and never says "this site".
    fn objection(
        &self,
        connection: Connection,
        status: &Status,
        ledger: Option<&Ledger>,
        now: Now,
    ) -> Option<String> {
        let own = &self.options.site;
        let site = &status.site;
        if status.protocol < Protocol::OLDEST_ADMITTED {
            return Some(format!(
                "{site} runs a release before 0.6.0, which {own} cannot work with: upgrade {site}"
            ));
        }
        if site == own {
            return Some(format!(
                "two servers that are no replicas have the site-id {own}: each site needs its own"
            ));
        }
        match (self.owner(connection), connection) {
            (Some(wanted), _) if wanted != site => {
                return Some(format!("site-peers of {own} has an address of {site} for {wanted}"));
            }
            (None, Connection::Dialed(_)) => return Some("the connection has been closed".to_owned()),
            _ => {}
        }
        let Some(peer) = self.peers.get(site) else {
            return Some(format!("site-peers of {own} does not name {site}"));
        };
        if status.databases != self.options.databases {
            return Some(format!(
                "{own} has {} databases and {site} has {}",
                self.options.databases, status.databases
            ));
        }
        if status.whole_databases != self.options.whole_databases {
            return Some(format!("{own} and {site} differ in cluster-whole-databases"));
        }
        if ledger.is_some_and(|ledger| ledger.protocol > status.protocol) {
            return Some(format!("{site} runs an older release than {own}, and cannot read its writes"));
        }
        // The keys that a founder had before it became a site are in no batch. So datasets of different
        // origins would stay different, even after they had exchanged all batches.
        if self.shared(ledger).zip(status.origin).is_some_and(|(ledger, origin)| ledger.origin != origin) {
            return Some(format!(
                "{own} and {site} both have data, and have never met. SITES JOIN at one of them gives up its data"
            ));
        }
        // The rest chooses between two writers of one site, as when an old primary still runs after a
        // failover. A later era takes over at once. Any other writer has to wait until the known one is
        // silent, or the two would keep displacing each other. The writer of an admitted connection never
        // changes.
        let known = peer.status.as_ref()?.writer;
        let is_admitted =
            peer.accepted == Some(connection) || peer.is_answering && peer.dialed == Some(connection);
        let is_alive = (peer.is_answering || peer.accepted.is_some())
            && peer.heard_at.is_some_and(|at| now.mono < at + SILENCE);
        if known != status.writer && (is_admitted || is_alive && status.writer.era() <= known.era()) {
            return Some(format!(
                "two primaries have the site-id {site}, and {own} stays with the one that it knows"
            ));
        }
        None
    }

    /// Ends a connection because of an error, and logs the reason. If the other site has dialled the
    /// connection, it is told the reason too.
    pub fn fail(&mut self, connection: Connection, reason: &str) {
        if let Connection::Accepted(_) = connection {
            self.actions.push_back(Action::Send(connection, Message::Refused(reason.to_owned())));
        }
        let owner = self.owner(connection).map(str::to_owned);
        self.close(connection);
        match owner {
            Some(site) => self.troubled(&site, reason),
            None => self.tell(
                "a stranger",
                LogLevel::Warning,
                format!("A connection of a site is refused: {reason}"),
            ),
        }
    }

    /// Notes why there is no connection to `site`, for a cause that waiting does not mend.
    pub fn troubled(&mut self, site: &str, reason: &str) {
        if let Some(peer) = self.peers.get_mut(site) {
            peer.trouble = Some(reason.to_owned());
            self.tell(
                site,
                LogLevel::Warning,
                format!("No writes are exchanged with the site {site}: {reason}"),
            );
        }
    }
}
