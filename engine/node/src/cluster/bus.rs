//! Links of the cluster bus. A peer that does not read is dropped before its queue takes much memory.

use bytes::Bytes;
use squall_base::host_of;
use squall_cluster::BusLink;
use squall_commands::Engine;

use super::ClusterPart;
use crate::effect::{Effect, Effects, LinkId};

/// `cluster-link-sendbuf-limit 0` means no limit in Redis. Here it means this limit.
const OUTPUT_BYTES_MAX: u64 = 256 * 1024 * 1024;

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
        let peer = host_of(peer).to_owned();
        let local = host_of(local).to_owned();
        let link = state.cluster.link_accepted(peer, local, engine.data.now);
        effects.links.add(LinkId::Bus(link));
        LinkId::Bus(link)
    }
}

/// Queues a message. Returns false if more than `limit` bytes then wait on the link, which has to be closed.
pub(crate) fn send(effects: &mut Effects, link: BusLink, message: Bytes, limit: u64) -> bool {
    let Some(output) = effects.links.output_mut(LinkId::Bus(link)) else { return true };
    output.push_block(message);
    let waiting_bytes = output.len() as u64;
    effects.push(Effect::WakeLink(LinkId::Bus(link)));
    let limit = if limit == 0 { OUTPUT_BYTES_MAX } else { limit };
    waiting_bytes <= limit
}
