//! Links of the cluster bus, which a password or else protected mode covers. A peer that does not read is dropped before its queue takes much memory.

use bytes::Bytes;
use squall_base::host_of;
use squall_cluster::{BUS_PASSWORDS_MAX, BusLink, BusPasswords, BusSecret, Cluster};
use squall_commands::config::passes::Passes;
use squall_commands::{Config, Engine};

use super::ClusterPart;
use crate::admission::{bus_strangers_max, is_shut_out};
use crate::effect::{Effect, Effects, LinkId};

const PROTECTED: &str = "no password is set, so protected mode accepts nodes of this machine only. Give all nodes the same \
    'requirepass' and 'masterauth', or set 'protected-mode no'";

/// The passwords that cover the bus, by the current users and settings.
pub(crate) fn passwords(engine: &Engine) -> BusPasswords {
    let acl = &engine.acl;
    let config = &engine.config;
    let hashes = acl.bus_password_hashes(config, BUS_PASSWORDS_MAX);
    // Without any password, a server may still be closed to strangers because its users have certificates. Its bus must
    // then not be open either.
    let is_closed = match hashes.is_empty() {
        true => !acl.default_user_needs_no_auth() && !config.tls_cluster,
        false => !acl.may_anybody_add_nodes(),
    };
    BusPasswords { are_required: is_closed && config.cluster_bus_auth, hashes }
}

/// The passes that the bus has brought, as logins use them. A group may know a node by its hostname.
pub(crate) fn passes(cluster: &Cluster) -> Passes {
    let text = |pass: BusSecret| String::from_utf8_lossy(&pass.text()).into_owned();
    let mut passes = Passes { accepted: cluster.accepted_passes().map(text).collect(), ..Passes::default() };
    passes.accepted.sort();
    passes.accepted.dedup();
    for (node, pass) in cluster.passes_to_send() {
        for host in [&node.host, &node.announced.hostname].into_iter().filter(|host| !host.is_empty()) {
            passes.to_send.insert((host.clone(), node.ports.client), text(pass));
        }
    }
    passes
}

impl ClusterPart {
    pub fn link_accepted(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        peer: &str,
        local: &str,
    ) -> LinkId {
        let Some(state) = self.running_mut() else {
            // The bus protocol is not running yet. The other node will try again.
            effects.push(Effect::CloseLink(LinkId::Refused));
            return LinkId::Refused;
        };
        // The shards of one server may reach each other at any of its addresses.
        if is_shut_out(engine, peer) && host_of(peer) != host_of(local) {
            state.cluster.log_refusal(host_of(peer), PROTECTED);
            effects.push(Effect::CloseLink(LinkId::Refused));
            return LinkId::Refused;
        }
        state.cluster.set_passwords(passwords(engine));
        if let Some(strangers_max) = bus_strangers_max(engine) {
            state.cluster.limit_strangers(strangers_max);
        }
        let peer = host_of(peer).to_owned();
        let local = host_of(local).to_owned();
        let link = state.cluster.link_accepted(peer, local, engine.data.now);
        effects.links.add(LinkId::Bus(link));
        LinkId::Bus(link)
    }
}

/// Queues a message. Returns false if too much then waits on the link, which has to be closed.
///
/// The default limit leaves out the oldest and the newest message, so that one long message closes no link.
pub(crate) fn send(effects: &mut Effects, link: BusLink, message: Bytes, config: &Config) -> bool {
    let Some(output) = effects.links.output_mut(LinkId::Bus(link)) else { return true };
    let has_room = match config.cluster_link_sendbuf_bytes_max {
        0 => output.len_behind_first_block() as u64 <= config.peer_buffer_bytes_max(),
        limit => (output.len() + message.len()) as u64 <= limit,
    };
    output.push_block(message);
    effects.push(Effect::WakeLink(LinkId::Bus(link)));
    has_room
}
