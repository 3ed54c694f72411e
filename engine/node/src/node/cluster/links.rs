//! Links of the cluster bus. Each call informs the cluster protocol, then carries out what it decides.

use std::io::ErrorKind;

use bytes::BytesMut;
use squall_cluster::{BusLink, CloseReason, Cluster};
use squall_commands::Engine;

use crate::effect::LinkId;
use crate::node::turn::Subsystems;

impl Subsystems {
    pub fn bus_link_opened(&mut self, engine: &mut Engine, link: BusLink) {
        self.with_bus_link(engine, link, |cluster, engine| cluster.link_opened(link, engine.data.now));
    }

    pub fn bus_link_closed(&mut self, engine: &mut Engine, link: BusLink, reason: ErrorKind) {
        let reason =
            if reason == ErrorKind::ConnectionRefused { CloseReason::Refused } else { CloseReason::Lost };
        self.with_bus_link(engine, link, |cluster, engine| {
            cluster.link_closed(link, reason, engine.data.now)
        });
    }

    pub fn bus_link_data(&mut self, engine: &mut Engine, link: BusLink, input: &mut BytesMut) {
        if !self.with_bus_link(engine, link, |cluster, engine| cluster.data(link, input, engine.data.now)) {
            input.clear();
        }
    }

    /// False if the bus has no such link any more.
    fn with_bus_link(
        &mut self,
        engine: &mut Engine,
        link: BusLink,
        tell: impl FnOnce(&mut Cluster, &Engine),
    ) -> bool {
        let Some(state) = self.cluster_state.running_mut() else { return false };
        if !self.effects.links.has(LinkId::Bus(link)) {
            return false;
        }
        tell(&mut state.cluster, engine);
        self.poll_cluster(engine);
        true
    }
}
