//! What `metrics-port` serves over HTTP: the page for Prometheus, and the verdict of READY.
//!
//! The public items know nothing of a node, so the driver serves a sentinel's port with them too. `readers` limits the
//! connections, `http` parses their requests, and `exposition` writes metrics. `families` lists those of a server: the
//! fields of INFO under the names of redis_exporter, so that existing dashboards work. This file joins them to a node's
//! links.

mod exposition;
mod families;
mod http;
mod readers;

use bytes::BytesMut;
use squall_clock::Mono;
use squall_commands::Engine;

use crate::effect::{Effect, Effects, LinkId};
pub use exposition::{Exposition, Family, Kind, Labels};
pub(crate) use families::expose;
pub use families::expose_certificates;
pub use http::{Refusal, Request, Response, Wants};
pub use readers::Readers;

#[derive(Default)]
pub(crate) struct Metrics {
    readers: Readers<LinkId>,
    /// The requests that have no reply yet, as when other shards are being asked.
    waiting: Vec<(LinkId, Request)>,
    /// Whether the requests for `/ready` wait for a script.
    pub awaits_script: bool,
}

impl Metrics {
    pub fn closed(&mut self, id: LinkId) {
        self.readers.closed(id);
    }

    /// A connection to `metrics-port`.
    pub fn accepted(&mut self, engine: &Engine, effects: &mut Effects) -> LinkId {
        let id = effects.next_link(LinkId::Metrics);
        effects.links.add(id);
        if let Some(leaving) = self.readers.accepted(id, engine.data.now.mono) {
            effects.close_link(leaving);
        }
        id
    }

    /// Returns what a complete request wants, for which `respond` has to be called. Requests that want the same until then
    /// return nothing, and get the same response.
    pub fn data(&mut self, id: LinkId, input: &mut BytesMut, now: Mono) -> Option<Wants> {
        let request = self.readers.data(id, input, now)?;
        let is_first = self.waiting.iter().all(|(_, other)| other.wants != request.wants);
        self.waiting.retain(|(id, other)| other.wants != request.wants || self.readers.is_open(*id));
        self.waiting.push((id, request));
        is_first.then_some(request.wants)
    }

    /// Answers all requests that wait for this kind of response.
    pub fn respond(&mut self, effects: &mut Effects, response: Response<'_>) {
        for (id, request) in self.waiting.extract_if(.., |(_, request)| request.wants == response.answers()) {
            if let Some(output) = effects.links.output_mut(id) {
                output.push_block(request.reply(response));
                effects.push(Effect::WakeLink(id));
            }
        }
    }

    /// The reply has been sent.
    pub fn answered(&mut self, effects: &mut Effects, id: LinkId, now: Mono) {
        if self.readers.answered(id, now) {
            effects.close_link(id);
        }
    }

    pub fn close_overdue_readers(&mut self, effects: &mut Effects, now: Mono) {
        self.readers.take_overdue(now).into_iter().for_each(|id| effects.close_link(id));
    }
}
