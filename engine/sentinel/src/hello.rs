//! Hello messages, which sentinels publish on every server of a replica set. By them sentinels find each other, and learn of
//! newer configurations.
//!
//! ```text
//! <host>,<port>,<id>,<current epoch>,<name>,<primary's host>,<primary's port>,<config epoch>
//!  \_________ the sender _________/   \___________ the replica set ___________________/
//! ```

use squall_base::{Address, LogLevel};
use squall_clock::Mono;

use crate::core::Core;
use crate::link::{Link, Request};
use crate::peer::{Opinion, Peers};
use crate::replica_set::{ReplicaSet, ReplicaSets};
use crate::server::Role;

pub(crate) const CHANNEL: &str = "__sentinel__:hello";

/// A hello message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Hello {
    sender: Address,
    id: String,
    epoch: u64,
    replica_set: String,
    primary: Address,
    config_epoch: u64,
}

impl Hello {
    pub fn parse(text: &str) -> Option<Hello> {
        let words: Vec<&str> = text.split(',').collect();
        let [host, port, id, epoch, replica_set, primary_host, primary_port, config_epoch] = words[..] else {
            return None;
        };
        Some(Hello {
            sender: Address::from_words(host, port)?,
            id: (!id.is_empty()).then(|| id.to_owned())?,
            epoch: epoch.parse().ok()?,
            replica_set: replica_set.to_owned(),
            primary: Address::from_words(primary_host, primary_port)?,
            config_epoch: config_epoch.parse().ok()?,
        })
    }
}

impl ReplicaSet {
    /// Publishes a hello message on every connected server, and gives it to the other sentinels, if it is time.
    pub fn say_hello(&mut self, core: &mut Core, peers: &mut Peers) {
        // What is not on disk yet is not announced.
        if !core.is_durable() {
            return;
        }
        let (now, period) = (core.now.mono, core.timings.publish_period());
        let primary = self.shown(core, &self.current_primary().address.clone());
        let publish = self.settings.command("PUBLISH");
        let (name, epoch) = (self.name.as_str(), self.config_epoch);
        let is_due = |published: Option<Mono>| published.is_none_or(|at| now.since(at) >= period);
        for server in self.servers.values_mut() {
            if is_due(server.published_at) && server.commands.is_open() {
                server.published_at = Some(now);
                let message = message(core, &server.commands, name, &primary, epoch);
                server.commands.send(core, &[publish, CHANNEL, &message], Request::Other);
            }
        }
        for (id, opinion) in &mut self.opinions {
            let Some(peer) = peers.get_mut(id).filter(|peer| peer.link.is_open()) else { continue };
            if is_due(opinion.published_at) {
                opinion.published_at = Some(now);
                let message = message(core, &peer.link, name, &primary, epoch);
                peer.link.send(core, &["PUBLISH", CHANNEL, &message], Request::Other);
            }
        }
    }
}

/// The message for one link. Without `announce-ip`, the sender's address is the one that the link uses.
fn message(core: &Core, link: &Link, replica_set: &str, primary: &Address, config_epoch: u64) -> String {
    let (host, port) = (core.announced_host(link), core.announced_port());
    let (id, epoch, Address { host: primary_host, port: primary_port }) = (&core.my_id, core.epoch, primary);
    format!("{host},{port},{id},{epoch},{replica_set},{primary_host},{primary_port},{config_epoch}")
}

/// A message has arrived, from a server's channel or from another sentinel.
pub(crate) fn receive(core: &mut Core, replica_sets: &mut ReplicaSets, peers: &mut Peers, hello: Hello) {
    let Some(replica_set) = replica_sets.get_mut(&hello.replica_set).filter(|_| hello.id != core.my_id)
    else {
        return;
    };
    // A late message of this sentinel's former process would make it count itself twice.
    let is_own_host = |link: &Link| core.announced_host(link) == hello.sender.host;
    if hello.sender.port == core.announced_port()
        && replica_set.servers.values().any(|it| is_own_host(&it.commands))
    {
        return;
    }
    if !core.believes_epoch(hello.epoch.max(hello.config_epoch), &hello.id) {
        return;
    }
    let is_new = !replica_set.opinions.contains_key(&hello.id);
    let has_moved = peers.learn(core, &hello.id, &hello.sender);
    if is_new {
        // A sentinel that has lost its file comes back with another id at the same address.
        let old = peers.iter().filter(|(id, peer)| **id != hello.id && peer.address == hello.sender);
        let old: Vec<String> = old.map(|(id, _)| id.clone()).collect();
        for id in old {
            if replica_set.opinions.remove(&id).is_some() {
                replica_set.event_of_peer(core, LogLevel::Notice, "-dup-sentinel", &id, peers);
            }
        }
        replica_set.opinions.insert(hello.id.clone(), Opinion::new(core.now));
        replica_set.event_of_peer(core, LogLevel::Notice, "+sentinel", &hello.id, peers);
    } else if has_moved {
        replica_set.event_of_peer(core, LogLevel::Notice, "+sentinel-address-switch", &hello.id, peers);
    }
    if is_new || has_moved {
        core.changed();
    }
    let opinion = replica_set.opinions.get_mut(&hello.id).expect("it was added above");
    opinion.hello_at = core.now.mono;
    core.learn_epoch(hello.epoch);
    adopt_configuration(core, replica_set, peers, &hello);
}

/// Follows the sender if its configuration is newer.
fn adopt_configuration(core: &mut Core, replica_set: &mut ReplicaSet, peers: &Peers, hello: &Hello) {
    let is_same = replica_set.current_primary().is_at(&hello.primary);
    let is_newer = hello.config_epoch > replica_set.config_epoch
        || hello.config_epoch == replica_set.config_epoch && !is_same && gives_way(core, replica_set, hello);
    if !is_newer {
        return;
    }
    replica_set.config_epoch = hello.config_epoch;
    core.changed();
    if is_same {
        return;
    }
    replica_set.event_of_peer(core, LogLevel::Warning, "+config-update-from", &hello.id, peers);
    let known = replica_set.server_at(&hello.primary).map(|server| server.address.clone());
    let primary = known.unwrap_or_else(|| hello.primary.clone());
    replica_set.run_reconfig_script(core, "observer", "start", &primary);
    replica_set.switch_primary(core, &primary);
}

/// Two configurations of one epoch: operators have forced failovers in two places, or files are of different age. The
/// servers' roles decide. If both primaries are at work, the sentinel with the greater id gives its own a later epoch,
/// which the others follow. Returns whether this one follows the sender.
fn gives_way(core: &mut Core, replica_set: &mut ReplicaSet, hello: &Hello) -> bool {
    let other = replica_set.server_at(&hello.primary).filter(|server| !server.is_down());
    let is_other_primary = other.is_some_and(|server| server.reported == Role::Primary);
    let own = replica_set.primary();
    let is_own_primary = own.reported == Role::Primary && !own.is_down();
    if replica_set.failover.is_some() || core.tilt_since.is_some() {
        return false;
    }
    if is_own_primary && core.my_id > hello.id {
        let epoch = core.epoch.saturating_add(1);
        core.learn_epoch(epoch);
        replica_set.config_epoch = epoch;
        core.changed();
    }
    is_other_primary && !is_own_primary
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_has_eight_fields() {
        let text = "10.0.0.1,26379,2b3d6585177aad1726cf2f0be0f7544108efeabc,3,mymaster,10.0.0.2,6379,2";
        let hello = Hello::parse(text).expect("it is whole");
        assert_eq!((hello.epoch, hello.config_epoch, hello.primary.port), (3, 2, 6379));
        assert_eq!(Hello::parse("10.0.0.1,26379"), None);
        assert_eq!(Hello::parse(&text.replace("26379", "0")), None);
    }
}
