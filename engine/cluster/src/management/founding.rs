//! A node without a cluster joins that of its seeds, or takes part in founding one. A cluster is founded when
//!
//! - every address of the seeds has answered, and none belongs to a cluster. Else a new, empty cluster could arise
//!   beside one that is away;
//! - no member of a cluster has just called at this node's address. All seeds may have lost their disks;
//! - `cluster-expect` nodes have promised themselves to one founder, the seed with the smallest id. A promise is on disk
//!   before it is told, and holds until that founder has given up. So nodes that see different seeds found one cluster,
//!   as long as there are fewer than twice as many as expected.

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

/// How long a node waits for the other seeds before it joins the cluster of one, and before the log names an obstacle.
const PATIENCE: Nanos = Nanos::from_secs(1);
/// How long such a call keeps a node from founding: the caller probes its seeds meanwhile.
const CALL_AGE_MAX: Nanos = Nanos::from_secs(3);
/// How long a founder counts a promise that is not repeated.
const PROMISE_AGE_MAX: Nanos = Nanos::from_secs(1);

#[derive(Default)]
pub(super) struct Founding {
    since: Option<Mono>,
    /// When a member of some cluster has last taken this node for one that it knows.
    pub called_at: Option<Mono>,
    /// At a founder: who has promised, and when it has said so last.
    pub(super) followers: BTreeMap<NodeId, Mono>,
    /// Where and when the node that has this one's promise has answered last.
    founder_seen: Option<(Option<Address>, Mono)>,
    /// Why this node has no cluster, since when, and whether the log says it.
    obstacle: Option<(String, Mono, bool)>,
}

type Answers = [(Address, Option<Answer>)];

impl Founding {
    /// A founder that has vanished may have founded the cluster behind a partition, so the promise outlasts that.
    fn is_binding(&mut self, cluster: &Cluster, promise: Promise, answered: &[(&Address, &Answer)]) -> bool {
        let (now, patience) = (cluster.now.mono, cluster.options.policy().replace_after);
        let (place, seen) = self.founder_seen.get_or_insert((None, now));
        if let Some((address, founder)) = answered.iter().find(|(_, answer)| answer.node == promise.founder) {
            (*place, *seen) = (Some((*address).clone()), now);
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
    /// A node that may still found says only what is on disk.
    pub(super) fn send_hello(&mut self, cluster: &mut Cluster, link: BusLink, message: fn(Hello) -> Message) {
        let stored = &cluster.membership;
        let is_unsaved = stored.promise.is_some() || stored.cluster_id.is_none();
        if self.facts.is_none() || is_unsaved && cluster.durability.pending_generation().is_some() {
            return;
        }
        let may_found =
            cluster.options.policy().founding_nodes > 0 && !self.has_own_data(cluster) && !stored.is_draining;
        let is_drained = stored.is_drained && stored.cluster_id.is_none();
        cluster.tell_on(link, &message(Hello { promise: stored.promise, may_found, is_drained }));
    }

    pub(super) fn answer_probe(
        &mut self,
        cluster: &mut Cluster,
        link: BusLink,
        header: &Header,
        hello: &Hello,
    ) {
        let (own, followers) = (cluster.membership.promise, &mut self.founding.followers);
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

    fn has_own_data(&self, cluster: &Cluster) -> bool {
        !cluster.members.me().slots.is_empty() || self.facts.as_ref().is_none_or(|facts| facts.has_keys)
    }

    /// `unknown`: a name of the seeds that has no address.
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

    fn try_to_belong(
        &mut self,
        cluster: &mut Cluster,
        answers: &Answers,
        unknown: Option<String>,
    ) -> Result<(), String> {
        let now = cluster.now.mono;
        let is_patient = now.since(*self.founding.since.get_or_insert(now)) < PATIENCE;
        if self.has_own_data(cluster) {
            return Err(
                "it has data of its own. To join, empty it with FLUSHALL and CLUSTER RESET. To make it the \
                        beginning of the cluster, give it all slots with CLUSTER ADDSLOTSRANGE"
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
        if let Some(other) = members.iter().find(|(_, answer)| answer.cluster != members[0].1.cluster) {
            return Err(format!("the seeds {} and {} belong to different clusters", members[0].0, other.0));
        }
        if !members.is_empty() && (missing.is_none() || !is_patient) {
            let (address, answer) = members[cluster.rng.next_u32() as usize % members.len()];
            if cluster.members.len() == 1 {
                cluster.start_handshake(address.host.clone(), answer.ports, true);
            }
            return Err("it is joining the cluster of its seeds".to_owned());
        }
        if let Some(missing) = missing {
            return Err(missing);
        }
        if let Some((address, _)) = answered.iter().find(|(_, answer)| answer.hello.is_drained) {
            return Err(format!("the seed {address} was drained from a cluster that does not answer"));
        }
        if self.founding.called_at.is_some_and(|at| now.since(at) < CALL_AGE_MAX) {
            return Err("a member of a cluster knows its address, and may name it as a seed".to_owned());
        }
        self.promise_or_found(cluster, &answered)
    }

    fn promise_or_found(
        &mut self,
        cluster: &mut Cluster,
        answered: &[(&Address, &Answer)],
    ) -> Result<(), String> {
        let (now, myself) = (cluster.now.mono, cluster.my_id());
        let candidates = answered.iter().filter(|(_, answer)| answer.hello.may_found);
        let (address, first) = candidates.min_by_key(|(_, answer)| answer.node).ok_or(
            "no seed belongs to a cluster, and none can found one: that takes cluster-expect and an empty node",
        )?;
        let before = cluster.membership.promise;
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
        followers.retain(|node, at| *node != myself && now.since(*at) <= PROMISE_AGE_MAX);
        let (found, expected) = (followers.len() + 1, cluster.options.policy().founding_nodes);
        if found < expected {
            return Err(format!("{found} of the {expected} nodes of cluster-expect are there"));
        }
        cluster.notice(format!("This node founds the cluster {} with {found} nodes", promise.cluster));
        self.belong_to(cluster, promise.cluster);
        Ok(())
    }
}
