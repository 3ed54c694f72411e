//! The addresses of `cluster-seeds`, and what answers there. A node without a cluster asks all of them, again
//! and again. A member asks a few when it hears no manager, which finds the others after all addresses have
//! changed; the manager does so to find members that it has lost. A seed that has returned empty learns from
//! such a probe where its cluster is.

use std::collections::BTreeMap;
use std::net::IpAddr;

use rand_core::Rng;
use squall_base::Address;
use squall_clock::{Mono, Nanos, Now};

use super::message::{Hello, Message};
use super::{Management, ManagementOrder};
use crate::cluster::Cluster;
use crate::event::BusLink;
use crate::wire::{Header, Ports};
use crate::{ClusterId, NodeId};

const PROBE_PERIOD: Nanos = Nanos::from_millis(200);
const LOOKUP_PERIOD: Nanos = Nanos::from_secs(1);
/// How many addresses a member probes at once.
pub(super) const PROBES_OF_MEMBER: usize = 3;

#[derive(Default)]
pub(crate) struct Seeds {
    names: BTreeMap<String, Lookup>,
    pub(super) asked: BTreeMap<Address, Seed>,
    next_probe: Mono,
    /// Addresses that are probed like seeds: members of the cluster that has forgotten this node, or that
    /// have probed it. Without them, a node that is the only seed could never find its cluster.
    pub known_members: Vec<Address>,
    /// A seed that belongs to another cluster than this member.
    pub foreign: Option<Address>,
}

#[derive(Default)]
struct Lookup {
    hosts: Vec<String>,
    /// When the name was last looked up. `None` while the server is doing that.
    answered: Option<Mono>,
}

pub(super) struct Seed {
    link: BusLink,
    is_open: bool,
    /// When the seed was dialled, or has last answered.
    heard: Mono,
    pub(super) answer: Option<Answer>,
}

#[derive(Clone)]
pub(super) struct Answer {
    pub node: NodeId,
    pub cluster: Option<ClusterId>,
    pub ports: Ports,
    pub hello: Hello,
}

impl Seeds {
    pub fn resolved(&mut self, name: &str, mut hosts: Vec<String>, now: Now) {
        // IPv4 addresses are preferred. A node with both kinds may listen on only one, and a seed that never
        // answers prevents the founding.
        if hosts.iter().any(|host| !host.contains(':')) {
            hosts.retain(|host| !host.contains(':'));
        }
        self.names.insert(name.to_owned(), Lookup { hosts, answered: Some(now.mono) });
    }

    /// Notes a member that has probed this node, which has no cluster. Only seeds are probed, so that
    /// member's cluster is the one that this node is meant for.
    pub(super) fn note_probing_member(&mut self, address: Address) {
        let known = &mut self.known_members;
        if !known.contains(&address) {
            known.insert(0, address);
            known.truncate(PROBES_OF_MEMBER);
        }
    }

    /// Brings the next probe forward, because a stranger has answered at a member's address.
    pub(crate) fn probe_soon(&mut self, now: Mono) {
        self.next_probe = self.next_probe.min(now + PROBE_PERIOD);
    }

    /// Handles a seed's answer to a probe.
    pub(super) fn seed_answered(
        &mut self,
        cluster: &mut Cluster,
        link: BusLink,
        header: &Header,
        hello: Hello,
    ) {
        let own = cluster.membership.cluster_id();
        let Seeds { asked, foreign, .. } = self;
        let Some((address, seed)) = asked.iter_mut().find(|(_, seed)| seed.link == link) else { return };
        let node = header.sender;
        let theirs = header.cluster_id.if_any();
        let ports = header.ports;
        seed.heard = cluster.now.mono;
        seed.answer = Some(Answer { node, cluster: theirs, ports, hello });
        let address = address.clone();
        let member = cluster.members.joined(node);
        if own.is_none() {
            return;
        }
        // A MEET must not join two clusters. A known member with another id is no such case: made-up ids
        // differ until they have converged.
        if theirs.is_some() && theirs != own && member.is_none() {
            if foreign.replace(address.clone()).is_none() {
                cluster.warning(format!("The seed {address} belongs to another cluster"));
            }
            return;
        }
        foreign.take_if(|foreign| *foreign == address);
        // The seed belongs to this cluster, but this node does not know it or cannot reach it at its former
        // address. The MEET connects them again.
        if theirs == own && node != cluster.my_id() && member.is_none_or(|member| !member.is_healthy()) {
            cluster.start_handshake(address.host, ports, true);
        }
    }
}

impl Management {
    /// Probes the seeds when that is due, and lets a node without a cluster act on their answers.
    pub(super) fn poll_seeds(&mut self, cluster: &mut Cluster) {
        let now = cluster.now.mono;
        // A `cluster-node-timeout` that has been lowered applies at once.
        let period_max = cluster.options.node_timeout.max(LOOKUP_PERIOD);
        self.seeds.next_probe = self.seeds.next_probe.min(now + period_max);
        if now < self.seeds.next_probe {
            return;
        }
        let is_member = cluster.membership.cluster_id().is_some();
        // The stranger at a member's address may be a seed that has returned empty. It has nobody to ask, and
        // finds the cluster only by being probed.
        let is_stranger = |id| cluster.members.joined(id).is_none();
        let misses_node = cluster
            .members
            .restless_peers()
            .any(|node| node.host.is_empty() && node.replaced_by.is_some_and(is_stranger));
        let probes_as_member =
            is_member && (self.survey.is_some() || !self.hears_manager(cluster) || misses_node);
        let is_seeking = !is_member && !cluster.membership.is_draining;
        let addresses =
            if probes_as_member || is_seeking { self.seed_addresses(cluster) } else { Ok(Vec::new()) };
        let period = match (probes_as_member, misses_node) {
            (false, _) => PROBE_PERIOD,
            (true, true) => LOOKUP_PERIOD,
            (true, false) => cluster.options.node_timeout.max(LOOKUP_PERIOD),
        };
        self.seeds.next_probe = now + period;
        let mut wanted = addresses.clone().unwrap_or_else(|(_, known)| known);
        while is_member && wanted.len() > PROBES_OF_MEMBER {
            wanted.swap_remove(cluster.rng.next_u32() as usize % wanted.len());
        }
        self.ask_seeds(cluster, &wanted);
        if is_seeking {
            let answer = |address: Address| {
                let answer = self.seeds.asked.get(&address).and_then(|seed| seed.answer.clone());
                (address, answer)
            };
            let answers: Vec<(Address, Option<Answer>)> = wanted.into_iter().map(answer).collect();
            self.found_or_join(cluster, &answers, addresses.err().map(|(name, _)| name));
        }
    }

    /// The sorted addresses to probe. Names are looked up again as they age. If one has no address, the error
    /// has that name, and the other addresses.
    fn seed_addresses(&mut self, cluster: &mut Cluster) -> Result<Vec<Address>, (String, Vec<Address>)> {
        let mut addresses = self.seeds.known_members.clone();
        let mut unknown = None;
        // Without a manager, nobody tells a partial mesh of the members that have returned empty.
        let ports = cluster.members.me().ports;
        let listed = self.stranded_group(cluster).into_iter().flat_map(|group| &group.listed);
        let members = listed.filter_map(|(address, _)| address.parse::<Address>().ok());
        let members = members.map(|it| Address::new(&it.host, ports.bus_port_for(it.port)));
        for seed in cluster.options.policy().seeds.iter().cloned().chain(members).collect::<Vec<_>>() {
            if seed.host.parse::<IpAddr>().is_ok() {
                addresses.push(seed);
                continue;
            }
            let never = Lookup { hosts: Vec::new(), answered: Some(Mono(0)) };
            let lookup = self.seeds.names.entry(seed.host.clone()).or_insert(never);
            addresses.extend(lookup.hosts.iter().map(|host| Address::new(host, seed.port)));
            unknown = unknown.or(lookup.hosts.is_empty().then(|| seed.host.clone()));
            let is_due = |at: &mut Mono| *at == Mono(0) || cluster.now.mono.since(*at) >= LOOKUP_PERIOD;
            if lookup.answered.take_if(is_due).is_some() {
                cluster.ask_server(ManagementOrder::Resolve(seed.host));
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
    fn ask_seeds(&mut self, cluster: &mut Cluster, wanted: &[Address]) {
        let now = cluster.now.mono;
        let timeout = cluster.options.node_timeout.max(LOOKUP_PERIOD);
        let mut asked = std::mem::take(&mut self.seeds.asked);
        for address in wanted {
            let is_alive =
                |seed: &Seed| cluster.links.get(seed.link).is_some() && now.since(seed.heard) < timeout;
            let seed = if asked.get(address).is_some_and(is_alive) {
                asked.remove(address).expect("looked up above")
            } else {
                Seed { link: cluster.dial_address(address), is_open: false, heard: now, answer: None }
            };
            if seed.is_open {
                self.send_hello(cluster, seed.link, Message::Probe);
            }
            self.seeds.asked.insert(address.clone(), seed);
        }
        for seed in asked.into_values() {
            cluster.close(seed.link);
        }
    }

    /// Probes the seed whose link has just opened.
    pub(crate) fn seed_link_opened(&mut self, cluster: &mut Cluster, link: BusLink) {
        if let Some(seed) = self.seeds.asked.values_mut().find(|seed| seed.link == link) {
            seed.is_open = true;
            self.send_hello(cluster, link, Message::Probe);
        }
    }
}
