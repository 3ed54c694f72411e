//! The addresses of `cluster-seeds`, and what answers there. A node without a cluster asks all of them, again and again.
//! A member asks a few when it hears no manager, which finds the others after all addresses have changed; the manager
//! does so to find members that it has lost. A seed that has returned empty learns from such a probe where its cluster is.

use std::collections::BTreeMap;
use std::net::IpAddr;

use rand_core::Rng;
use squall_base::{Address, LogLevel};
use squall_clock::{Mono, Nanos, Now};

use super::ManagementOrder;
use super::message::{Hello, Message};
use crate::cluster::Cluster;
use crate::event::BusLink;
use crate::wire::{Header, Ports};
use crate::{ClusterId, NodeId};

const PROBE_PERIOD: Nanos = Nanos::from_millis(200);
const LOOKUP_PERIOD: Nanos = Nanos::from_secs(1);
/// So many addresses a member asks at once.
pub(super) const PROBES_OF_MEMBER: usize = 3;

#[derive(Default)]
pub(super) struct Seeds {
    names: BTreeMap<String, Lookup>,
    asked: BTreeMap<Address, Seed>,
    next_probe: Mono,
    /// Members of the cluster that has forgotten this node, or that names it as a seed. It may be the only seed itself.
    pub known_members: Vec<Address>,
    /// A seed that belongs to another cluster than this member.
    pub foreign: Option<Address>,
}

#[derive(Default)]
struct Lookup {
    hosts: Vec<String>,
    /// None while the server looks the name up.
    answered: Option<Mono>,
}

struct Seed {
    link: BusLink,
    is_open: bool,
    /// When it was dialled, or has answered last.
    heard: Mono,
    answer: Option<Answer>,
}

#[derive(Clone)]
pub(super) struct Answer {
    pub node: NodeId,
    pub cluster: Option<ClusterId>,
    pub ports: Ports,
    pub hello: Hello,
}

impl Cluster {
    /// The addresses that a name of `cluster-seeds` stands for; none if it could not be looked up.
    pub fn resolved(&mut self, name: &str, mut hosts: Vec<String>, now: Now) {
        self.now = now;
        // A node with both kinds of address may listen on one only.
        if hosts.iter().any(|host| !host.contains(':')) {
            hosts.retain(|host| !host.contains(':'));
        }
        self.management.seeds.names.insert(name.to_owned(), Lookup { hosts, answered: Some(now.mono) });
    }

    pub(super) fn poll_seeds(&mut self) {
        let now = self.now.mono;
        if now < self.management.seeds.next_probe {
            return;
        }
        let is_member = self.cluster_id().is_some();
        // The stranger at a member's address may be a seed, which has nobody to ask.
        let is_stranger = |id| self.members.joined(id).is_none();
        let misses_node = self
            .members
            .restless_peers()
            .any(|node| node.host.is_empty() && node.replaced_by.is_some_and(is_stranger));
        let is_lost = is_member && (self.management.survey.is_some() || !self.hears_manager() || misses_node);
        let is_seeking = !is_member && !self.management.stored.is_draining;
        let addresses = if is_lost || is_seeking { self.seed_addresses() } else { Ok(Vec::new()) };
        let period = match (is_lost, misses_node) {
            (false, _) => PROBE_PERIOD,
            (true, true) => LOOKUP_PERIOD,
            (true, false) => self.options.node_timeout.max(LOOKUP_PERIOD),
        };
        self.management.seeds.next_probe = now + period;
        let mut wanted = addresses.clone().unwrap_or_else(|(_, known)| known);
        while is_member && wanted.len() > PROBES_OF_MEMBER {
            wanted.swap_remove(self.rng.next_u32() as usize % wanted.len());
        }
        self.ask_seeds(&wanted);
        if is_seeking {
            let answer = |address: Address| {
                let answer = self.management.seeds.asked.get(&address).and_then(|seed| seed.answer.clone());
                (address, answer)
            };
            let answers: Vec<(Address, Option<Answer>)> = wanted.into_iter().map(answer).collect();
            self.found_or_join(&answers, addresses.err().map(|(name, _)| name));
        }
    }

    /// A member has probed this node, which has no cluster. Only seeds are probed, so that is this node's cluster.
    pub(super) fn note_probing_member(&mut self, address: Address) {
        let known = &mut self.management.seeds.known_members;
        if !known.contains(&address) {
            known.insert(0, address);
            known.truncate(PROBES_OF_MEMBER);
        }
    }

    /// Another node has answered at a member's address.
    pub(crate) fn probe_seeds_soon(&mut self) {
        let seeds = &mut self.management.seeds;
        seeds.next_probe = seeds.next_probe.min(self.now.mono + PROBE_PERIOD);
    }

    /// Sorted. The error has a name without an address, and the addresses of the others.
    fn seed_addresses(&mut self) -> Result<Vec<Address>, (String, Vec<Address>)> {
        let (mut addresses, mut unknown) = (self.management.seeds.known_members.clone(), None);
        // Without a manager, nobody tells a partial mesh of the members that have returned empty.
        let ports = self.members.me().ports;
        let listed = self.stranded_group().into_iter().flat_map(|group| &group.listed);
        let members = listed.filter_map(|(address, _)| address.parse::<Address>().ok());
        let members = members.map(|it| Address::new(&it.host, ports.bus_port_for(it.port)));
        for seed in self.policy().seeds.iter().cloned().chain(members).collect::<Vec<_>>() {
            if seed.host.parse::<IpAddr>().is_ok() {
                addresses.push(seed);
                continue;
            }
            let never = Lookup { hosts: Vec::new(), answered: Some(Mono(0)) };
            let lookup = self.management.seeds.names.entry(seed.host.clone()).or_insert(never);
            addresses.extend(lookup.hosts.iter().map(|host| Address::new(host, seed.port)));
            unknown = unknown.or(lookup.hosts.is_empty().then(|| seed.host.clone()));
            let is_due = |at: &mut Mono| *at == Mono(0) || self.now.mono.since(*at) >= LOOKUP_PERIOD;
            if lookup.answered.take_if(is_due).is_some() {
                self.ask_server(ManagementOrder::Resolve(seed.host));
            }
        }
        addresses.sort();
        addresses.dedup();
        match unknown {
            None => Ok(addresses),
            Some(name) => Err((name, addresses)),
        }
    }

    /// Keeps a link to each of these addresses, and to no other.
    fn ask_seeds(&mut self, wanted: &[Address]) {
        let (now, timeout) = (self.now.mono, self.options.node_timeout.max(LOOKUP_PERIOD));
        let mut asked = std::mem::take(&mut self.management.seeds.asked);
        for address in wanted {
            let is_alive =
                |seed: &Seed| self.links.get(seed.link).is_some() && now.since(seed.heard) < timeout;
            let seed = match asked.get(address).is_some_and(is_alive) {
                true => asked.remove(address).expect("looked up above"),
                false => Seed { link: self.dial_address(address), is_open: false, heard: now, answer: None },
            };
            if seed.is_open {
                self.send_hello(seed.link, Message::Probe);
            }
            self.management.seeds.asked.insert(address.clone(), seed);
        }
        asked.into_values().for_each(|seed| self.close(seed.link));
    }

    /// A link that belongs to no member is open.
    pub(crate) fn seed_link_opened(&mut self, link: BusLink) {
        if let Some(seed) = self.management.seeds.asked.values_mut().find(|seed| seed.link == link) {
            seed.is_open = true;
            self.send_hello(link, Message::Probe);
        }
    }

    pub(super) fn seed_answered(&mut self, link: BusLink, header: &Header, hello: Hello) {
        let own = self.cluster_id();
        let Seeds { asked, foreign, .. } = &mut self.management.seeds;
        let Some((address, seed)) = asked.iter_mut().find(|(_, seed)| seed.link == link) else { return };
        let (node, cluster, ports) = (header.sender, header.cluster_id.if_any(), header.ports);
        (seed.heard, seed.answer) = (self.now.mono, Some(Answer { node, cluster, ports, hello }));
        let (address, member) = (address.clone(), self.members.joined(node));
        if own.is_none() {
            return;
        }
        if cluster.is_some() && cluster != own && member.is_none() {
            if foreign.replace(address.clone()).is_none() {
                self.log(LogLevel::Warning, format!("The seed {address} belongs to another cluster"));
            }
            return;
        }
        foreign.take_if(|foreign| *foreign == address);
        if cluster == own && node != self.my_id() && member.is_none_or(|member| !member.is_healthy()) {
            self.start_handshake(address.host, ports, true);
        }
    }
}
