//! The calls of tasks, such as queries, to other nodes. Each has a link to itself while it lasts.

use squall_base::Address;
use squall_clock::Nanos;
use squall_commands::Engine;
use squall_commands::tasks::ShardCall;

use super::Proxy;
use super::links::Awaited;
use crate::effect::Effects;

/// A node has `cluster-node-timeout` for its reply to a call, but never less than this.
const TIMEOUT_MS_MIN: u64 = 5_000;

pub(super) fn timeout(engine: &Engine) -> Nanos {
    Nanos::from_millis(engine.config.cluster_node_timeout_ms.max(TIMEOUT_MS_MIN))
}

impl Proxy {
    pub fn send_calls(&mut self, engine: &mut Engine, effects: &mut Effects) {
        for ShardCall { id, to: (host, port), request } in engine.tasks.take_calls() {
            let link = self.links.borrow_for_query(engine, effects, Address { host, port });
            link.peer.send(effects, request);
            link.expect(Awaited::Call(id), engine.data.now.mono);
        }
    }
}
