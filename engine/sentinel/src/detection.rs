//! Failure detection. A server is subjectively down when it has not answered for `down-after-milliseconds`, and
//! objectively when `quorum` sentinels say so of a primary.

use squall_base::{Address, LogLevel};
use squall_clock::Nanos;

use crate::core::Core;
use crate::link::Request;
use crate::peer::Peers;
use crate::reconfiguration::role_timeout;
use crate::replica_set::ReplicaSet;
use crate::server::Role;

/// An answer about the primary counts for this many ask periods.
const ANSWER_VALID_PERIODS: u64 = 5;

impl ReplicaSet {
    /// Updates which servers and sentinels are subjectively down.
    pub fn detect_failures(&mut self, core: &mut Core, peers: &Peers) {
        let addresses: Vec<Address> = self.servers.keys().cloned().collect();
        for address in addresses {
            let is_down =
                self.is_silent(core, &address) || address == self.primary && self.primary_has_resigned(core);
            let now = core.now.mono;
            let server = self.servers.get_mut(&address).expect("it was listed");
            match (server.down_since, is_down) {
                (None, true) => {
                    server.down_since = Some(now);
                    self.event_of_server(core, LogLevel::Warning, "+sdown", &address, "");
                }
                (Some(_), false) => {
                    server.down_since = None;
                    self.event_of_server(core, LogLevel::Warning, "-sdown", &address, "");
                }
                _ => {}
            }
        }
        if !self.primary().is_down() {
            self.election_timeouts = 0;
            self.logged_objection = None;
        }
        self.detect_failed_peers(core, peers);
    }

    fn detect_failed_peers(&mut self, core: &mut Core, peers: &Peers) {
        let (now, limit) = (core.now.mono, self.down_after());
        let ids: Vec<String> = self.opinions.keys().cloned().collect();
        for id in ids {
            let Some(peer) = peers.get(&id) else { continue };
            let is_down = peer.health.silence(peer.link.is_open(), now) > limit;
            let opinion = self.opinions.get_mut(&id).expect("it was listed");
            if is_down != opinion.down_since.is_some() {
                opinion.down_since = is_down.then_some(now);
                let name = if is_down { "+sdown" } else { "-sdown" };
                self.event_of_peer(core, LogLevel::Warning, name, &id, peers);
            }
        }
    }

    pub fn is_silent(&self, core: &Core, address: &Address) -> bool {
        let (server, now) = (&self.servers[address], core.now.mono);
        // A server that loads is alive. How long a primary may take for it, an operator can limit.
        let limit = Nanos::from_millis(self.settings.reboot_down_after_ms);
        let loads_too_long = *address == self.primary
            && limit > Nanos::ZERO
            && server.loading_since.is_some_and(|since| now.since(since) > limit);
        loads_too_long || server.health.silence(server.commands.is_open(), now) > self.down_after()
    }

    /// Whether the primary counts as down although it answers. One that asks for a failover does so only while there is a
    /// candidate, because clients avoid a primary that is down, and it will lead again by itself.
    fn primary_has_resigned(&self, core: &Core) -> bool {
        self.primary_has_lost_its_role(core) || self.primary_asks_for_failover() && self.has_candidate(core)
    }

    /// A primary that says it is a replica serves no writes: it counts as down, unless it changes its mind soon.
    fn primary_has_lost_its_role(&self, core: &Core) -> bool {
        let server = self.primary();
        let has_successor =
            !self.settings.is_redis_compatible && self.replicas().any(|other| self.leads_the_primary(other));
        // A server that already leads loses nothing by a failover, so only a newer configuration is waited for.
        let timeout = if has_successor {
            role_timeout(core)
        } else {
            Nanos(self.down_after().0 + 2 * core.timings.info_period().0)
        };
        (self.failover.is_none() || self.can_call_failover_off())
            && server.reported == Role::Replica
            && core.now.mono.since(server.reported_at) > timeout
    }

    /// Updates whether enough sentinels agree that the primary is down.
    pub fn agree_on_failure(&mut self, core: &mut Core) {
        let valid = Nanos(core.timings.ask_period().0 * ANSWER_VALID_PERIODS);
        let now = core.now.mono;
        // Answers wait behind votes, and so for disks. If they expired during an election, a slow one would always be called off.
        if !self.can_call_failover_off() {
            for opinion in self.opinions.values_mut() {
                opinion.primary_down.take_if(|(at, _)| now.since(*at) > valid);
            }
        }
        let others =
            self.opinions.values().filter(|opinion| matches!(opinion.primary_down, Some((_, true)))).count();
        let count = others + 1;
        let is_down = self.primary().is_down() && count >= self.settings.quorum as usize;
        match (self.objectively_down_since, is_down) {
            (None, true) => {
                self.objectively_down_since = Some(now);
                let more = format!(" #quorum {count}/{}", self.settings.quorum);
                self.event_of_primary(core, LogLevel::Warning, "+odown", &more);
            }
            (Some(_), false) => {
                self.objectively_down_since = None;
                self.event_of_primary(core, LogLevel::Warning, "-odown", "");
            }
            _ => {}
        }
    }

    /// Asks the other sentinels whether the primary is down, and for their votes if this one wants to lead a failover.
    pub fn ask_peers(&mut self, core: &mut Core, peers: &mut Peers) {
        let candidacy = self.failover.as_ref().filter(|failover| failover.wants_votes());
        if !self.primary().is_down() && candidacy.is_none() {
            return;
        }
        let (candidate, epoch) = match candidacy {
            Some(failover) => (core.my_id.clone(), failover.epoch),
            None => ("*".to_owned(), core.epoch),
        };
        let primary = self.shown(core, &self.primary);
        let (port, epoch) = (primary.port.to_string(), epoch.to_string());
        let (now, period) = (core.now.mono, core.timings.ask_period());
        for (id, opinion) in &mut self.opinions {
            let Some(peer) = peers.get_mut(id).filter(|peer| peer.link.is_open()) else { continue };
            if opinion.asked_at.is_some_and(|asked| now.since(asked) < period) {
                continue;
            }
            opinion.asked_at = Some(now);
            let words = ["SENTINEL", "is-master-down-by-addr", &primary.host, &port, &epoch, &candidate];
            peer.link.send_durably(core, &words, Request::IsDown(self.name.clone()));
        }
    }
}
