//! The connections over which a query reaches other nodes of the cluster. Each carries one request at a time, so that a
//! long query delays no other one, and is used again afterwards.

use std::collections::BTreeMap;

use bytes::BytesMut;
use squall_base::Address;
use squall_clock::{Mono, Nanos};
use squall_commands::Engine;
use squall_commands::tasks::{CallId, ShardCall};
use squall_resp::Value;

use crate::effect::{Effects, LinkId};
use crate::peers::{PeerError, PeerLink, Purpose};

const IDLE_MAX: Nanos = Nanos::from_secs(10);
/// A node has `cluster-node-timeout` for its reply, and at least so long.
const TIMEOUT_MS_MIN: u64 = 5_000;

#[derive(Default)]
pub(crate) struct ShardLinks {
    links: BTreeMap<LinkId, ShardLink>,
}

struct ShardLink {
    peer: PeerLink,
    call: Option<CallId>,
    last_used: Mono,
}

impl ShardLinks {
    pub fn send_calls(&mut self, engine: &mut Engine, effects: &mut Effects) {
        for ShardCall { id: call, to: (host, port), request } in engine.tasks.take_calls() {
            let (to, now) = (Address { host, port }, engine.data.now.mono);
            let idle = self.links.extract_if(.., |_, link| link.call.is_none() && link.peer.to == to).next();
            let mut peer = match idle {
                Some((_, link)) => link.peer,
                None => PeerLink::connect(engine, effects, Purpose::Query, to),
            };
            peer.send(effects, request);
            peer.expect_replies(1, now);
            self.links.insert(peer.id, ShardLink { peer, call: Some(call), last_used: now });
        }
    }

    pub fn opened(&mut self, effects: &mut Effects, id: LinkId) {
        if let Some(link) = self.links.get_mut(&id) {
            link.peer.opened(effects);
        }
    }

    pub fn data(&mut self, engine: &mut Engine, effects: &mut Effects, id: LinkId, input: &mut BytesMut) {
        while let Some(link) = self.links.get_mut(&id) {
            match link.peer.next_reply(input) {
                Ok(None) => return link.peer.send_held(effects),
                Ok(Some(reply)) => {
                    link.last_used = engine.data.now.mono;
                    if let Some(call) = link.call.take() {
                        engine.tasks.answer(call, reply.value);
                    }
                }
                Err(PeerError::Login(error)) => self.fail(engine, effects, id, error),
                Err(_) => self.fail(engine, effects, id, "ERR it speaks another protocol".to_owned()),
            }
        }
        input.clear();
    }

    pub fn close_overdue(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let timeout = Nanos::from_millis(engine.config.cluster_node_timeout_ms.max(TIMEOUT_MS_MIN));
        let deadline = |link: &ShardLink| link.peer.deadline(timeout).unwrap_or(link.last_used + IDLE_MAX);
        while let Some(link) = self.links.values().find(|link| deadline(link) <= engine.data.now.mono) {
            self.fail(engine, effects, link.peer.id, "CLUSTERDOWN no reply in time".to_owned());
        }
    }

    /// Closes a link. Its call gets the error.
    pub fn fail(&mut self, engine: &mut Engine, effects: &mut Effects, id: LinkId, error: String) {
        effects.close_link(id);
        if let Some(call) = self.links.remove(&id).and_then(|link| link.call) {
            engine.tasks.answer(call, Value::Error(error));
        }
    }
}
