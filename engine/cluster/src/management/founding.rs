//! How a node without a cluster joins that of its seeds, or takes part in founding one. A cluster is founded
//! when all of these hold:
//!
//! - Every address of the seeds has answered, and none belongs to a cluster.
//! - No member of a cluster has just pinged this node's address.
//! - `cluster-expect` nodes have promised themselves to one founder, the seed with the smallest id.
//!
//! A promise works like a vote: it is on disk before it is told, and holds until its founder has given up. So
//! even nodes that see different seeds found only one cluster, as long as there are fewer than twice as many
//! as expected. In the examples, S and T are seeds.

use std::collections::BTreeMap;

use rand_core::Rng;
use squall_base::Address;
use squall_clock::{Mono, Nanos};

use super::Management;
use super::membership::introduce;
use super::message::{Hello, Message};
use super::seeds::Answer;
use super::stored::Promise;
use crate::cluster::Cluster;
use crate::event::BusLink;
use crate::gossip::MEMBERS_MAX;
use crate::wire::Header;
use crate::{ClusterId, NodeId};

/// How long a node waits for the other seeds before it joins the cluster of one, and before the log names an
/// obstacle.
const PATIENCE: Nanos = Nanos::from_secs(1);
/// How long the ping of some cluster's member keeps this node from founding. That member probes its seeds
/// meanwhile.
const MEMBER_PING_AGE_MAX: Nanos = Nanos::from_secs(3);
/// How long a founder counts a promise that is not repeated.
const PROMISE_AGE_MAX: Nanos = Nanos::from_secs(1);
/// From this `cluster-expect` on, a new cluster is made of groups, unless the founder's configuration rules that out.
const GROUP_NODES_MIN: usize = 3;

#[derive(Default)]
pub(super) struct Founding {
    since: Option<Mono>,
    /// When a member of some cluster has last pinged this address, expecting a node that it knows.
    pub pinged_by_member_at: Option<Mono>,
    /// The nodes that have promised themselves to this founder, and when each has last said so.
    pub(super) followers: BTreeMap<NodeId, Mono>,
    /// Where and when the node that has this one's promise has answered last.
    founder_seen: Option<(Option<Address>, Mono)>,
    /// Why this node has no cluster, since when, and whether the log has said it.
    obstacle: Option<(String, Mono, bool)>,
}

type Answers = [(Address, Option<Answer>)];

impl Founding {
    /// Whether this node still has to keep its promise. It is free if the founder has given the promise up,
    /// or if another node answers at the founder's address. A silent founder is awaited for
    /// `cluster-replace-after`. Otherwise:
    ///
    /// 1. The nodes promise themselves to S, which founds the cluster and is then cut off.
    /// 2. The name of the seeds no longer leads to S. The nodes promise themselves to T, which founds a
    ///    second cluster.
    fn is_binding(&mut self, cluster: &Cluster, promise: Promise, answered: &[(&Address, &Answer)]) -> bool {
        let now = cluster.now.mono;
        let patience = cluster.options.policy().replace_after;
        let (place, seen) = self.founder_seen.get_or_insert((None, now));
        if let Some((address, founder)) = answered.iter().find(|(_, answer)| answer.node == promise.founder) {
            *place = Some((*address).clone());
            *seen = now;
            return founder.hello.promise == Some(promise);
        }
        let is_replaced = answered.iter().any(|(address, _)| Some(*address) == place.as_ref());
        !is_replaced && now.since(*seen) < patience
    }

    pub fn obstacle(&self) -> &str {
        self.obstacle.as_ref().map_or("this node is starting", |(text, ..)| text)
    }
}

impl Management {
    /// Sends a probe, or the answer to one.
    pub(super) fn send_hello(&mut self, cluster: &mut Cluster, link: BusLink, message: fn(Hello) -> Message) {
        let stored = &cluster.membership;
        let may_tell_a_promise = stored.promise.is_some() || stored.cluster_id.is_none();
        // A promise is told only when it is on disk. A node that forgot it in a crash could count for a
        // second founder.
        if self.facts.is_none() || may_tell_a_promise && cluster.durability.pending_generation().is_some() {
            return;
        }
        let may_found =
            cluster.options.policy().founding_nodes > 0 && !self.has_own_data(cluster) && !stored.is_draining;
        let is_drained = stored.is_drained && stored.cluster_id.is_none();
        cluster.send_management_on(link, &message(Hello { promise: stored.promise, may_found, is_drained }));
    }

    /// Answers a node that probes this one as its seed, and counts its promise if that is for this founder.
    pub(super) fn answer_probe(
        &mut self,
        cluster: &mut Cluster,
        link: BusLink,
        header: &Header,
        hello: &Hello,
    ) {
        let own = cluster.membership.promise;
        let followers = &mut self.founding.followers;
        // A promise counts only with the same cluster id, so that one for an attempt that this founder has
        // given up does not count again.
        if own.is_some() && hello.promise == own && followers.len() < MEMBERS_MAX {
            followers.insert(header.sender, cluster.now.mono);
        }
        self.send_hello(cluster, link, Message::Hello);
        if cluster.membership.cluster_id() == Some(header.cluster_id) {
            introduce(cluster, link, header);
        } else if cluster.membership.cluster_id().is_none() && header.cluster_id.if_any().is_some() {
            self.seeds.note_probing_member(Address::new(
                cluster.links.advertised_host(link, header),
                header.ports.bus,
            ));
        }
    }

    /// Whether this node has slots or keys, or does not know that yet.
    fn has_own_data(&self, cluster: &Cluster) -> bool {
        !cluster.members.me().slots.is_empty() || self.facts.as_ref().is_none_or(|facts| facts.has_keys)
    }

    /// Joins or founds a cluster if the answers of the seeds allow it, and otherwise logs the obstacle once
    /// it has lasted. `unknown` is a name of the seeds that has no address.
    pub(super) fn found_or_join(
        &mut self,
        cluster: &mut Cluster,
        answers: &Answers,
        unknown: Option<String>,
    ) {
        let now = cluster.now.mono;
        let Err(text) = self.try_to_belong(cluster, answers, unknown) else { return };
        match &mut self.founding.obstacle {
            Some((known, since, is_logged)) if *known == text => {
                if now.since(*since) >= PATIENCE && !std::mem::replace(is_logged, true) {
                    cluster.warning(format!("This node has no cluster yet: {text}"));
                }
            }
            other => *other = Some((text, now, false)),
        }
    }

    /// Takes the next step towards a cluster. The error says why this node has none yet.
    fn try_to_belong(
        &mut self,
        cluster: &mut Cluster,
        answers: &Answers,
        unknown: Option<String>,
    ) -> Result<(), String> {
        let now = cluster.now.mono;
        let is_patient = now.since(*self.founding.since.get_or_insert(now)) < PATIENCE;
        // The cluster would make this node a replica or give it other slots, and its keys would be deleted.
        if self.has_own_data(cluster) {
            return Err(
                "it has data of its own. To join, empty it with FLUSHALL and CLUSTER RESET. To keep the \
                data, back it up first, and restore it into the new cluster with --restore and --cluster"
                    .to_owned(),
            );
        }
        let silent = answers.iter().find(|(_, answer)| answer.is_none());
        let missing = unknown.map(|name| format!("the name {name} of cluster-seeds has no address"));
        let missing =
            missing.or(silent.map(|(address, _)| format!("no seed answers at the bus address {address}")));
        let answered: Vec<(&Address, &Answer)> =
            answers.iter().filter_map(|(address, answer)| Some((address, answer.as_ref()?))).collect();
        let members: Vec<_> = answered.iter().filter(|(_, answer)| answer.cluster.is_some()).collect();
        // The configuration is wrong, or an address has been reused. This node cannot tell which cluster is
        // meant.
        if let Some(other) = members.iter().find(|(_, answer)| answer.cluster != members[0].1.cluster) {
            return Err(format!("the seeds {} and {} belong to different clusters", members[0].0, other.0));
        }
        // One member is enough for joining. The silent seeds get a moment, since they may show such a
        // conflict.
        if !members.is_empty() && (missing.is_none() || !is_patient) {
            let (address, answer) = members[cluster.rng.next_u32() as usize % members.len()];
            if cluster.members.len() == 1 {
                cluster.start_handshake(address.host.clone(), answer.ports, true);
            }
            return Err("it is joining the cluster of its seeds".to_owned());
        }
        // Founding needs the answers of all seeds:
        // 1. S belongs to a cluster with data, and is cut off. T has returned with an empty disk.
        // 2. T founds an empty cluster with some new nodes, and clients write to both.
        if let Some(missing) = missing {
            return Err(missing);
        }
        // A drained seed proves that a cluster exists, although no seed belongs to it any more.
        if let Some((address, _)) = answered.iter().find(|(_, answer)| answer.hello.is_drained) {
            return Err(format!(
                "the seed {address} was drained, and no other seed belongs to its cluster: add one of its present nodes to cluster-seeds"
            ));
        }
        // All seeds may have lost their disks while their cluster lives on. Its members still ping these
        // addresses, notice the strangers, and probe them, which lets the seeds join.
        if self.founding.pinged_by_member_at.is_some_and(|at| now.since(at) < MEMBER_PING_AGE_MAX) {
            return Err("a member of a cluster knows its address, and may name it as a seed".to_owned());
        }
        self.promise_or_found(cluster, &answered)
    }

    /// Gives or keeps this node's promise, and founds the cluster if this node is the founder and has enough
    /// promises.
    fn promise_or_found(
        &mut self,
        cluster: &mut Cluster,
        answered: &[(&Address, &Answer)],
    ) -> Result<(), String> {
        let now = cluster.now.mono;
        let myself = cluster.my_id();
        let candidates = answered.iter().filter(|(_, answer)| answer.hello.may_found);
        let (address, first) = candidates.min_by_key(|(_, answer)| answer.node).ok_or(
            "no seed belongs to a cluster, and none can found one: that takes cluster-expect and an empty node",
        )?;
        let before = cluster.membership.promise;
        // A founder keeps its promise while it is the first seed, and any other node while the promise binds
        // it. Otherwise the first seed draws a new cluster id, and the others copy its promise.
        let promise = match before {
            Some(promise) if promise.founder == myself && first.node == myself => Some(promise),
            Some(promise)
                if promise.founder != myself && self.founding.is_binding(cluster, promise, answered) =>
            {
                Some(promise)
            }
            _ if first.node == myself => {
                Some(Promise { founder: myself, cluster: ClusterId::founded(&mut cluster.rng) })
            }
            _ => first.hello.promise.filter(|promise| promise.founder == first.node),
        };
        // What was known about the former promise says nothing about this one.
        if promise != before {
            cluster.membership.promise = promise;
            self.founding.followers.clear();
            self.founding.founder_seen = None;
            cluster.durability.save_now();
        }
        let Some(promise) = promise.filter(|promise| promise.founder == myself) else {
            return Err(format!("it waits until the seed {address} has found cluster-expect nodes"));
        };
        let followers = &mut self.founding.followers;
        // Followers repeat their promise with each probe. One that has stopped may be gone.
        followers.retain(|node, at| *node != myself && now.since(*at) <= PROMISE_AGE_MAX);
        let found = followers.len() + 1;
        let expected = cluster.options.policy().founding_nodes;
        // The number keeps two sides of a partition from each founding a cluster among the seeds that they
        // see.
        if found < expected {
            return Err(format!("{found} of the {expected} nodes of cluster-expect are there"));
        }
        cluster.notice(format!("This node founds the cluster {} with {found} nodes", promise.cluster));
        self.belong_to(cluster, promise.cluster, expected >= GROUP_NODES_MIN);
        Ok(())
    }
}
