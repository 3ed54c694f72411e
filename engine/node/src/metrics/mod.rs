//! The page for Prometheus (`metrics-port`): the fields of INFO under the names of redis_exporter, so that existing
//! dashboards work. This module owns the connections. [`http`] parses their requests, [`families`] lists the metrics,
//! and [`exposition`] writes them.
//!
//! Readers use little memory: there are at most [`CONNECTIONS_MAX`], each with one page that waits and one request that
//! is read. Each stage of a connection has a limit ([`Stage::limit`]), and a new reader takes the place of one that has
//! not asked for anything, so that silent connections keep nobody out.

mod exposition;
mod families;
mod http;

use std::collections::BTreeMap;

use bytes::BytesMut;
use squall_clock::{Mono, Nanos};
use squall_commands::Engine;

use crate::effect::{Effect, Effects, LinkId};
pub(crate) use families::expose;

const CONNECTIONS_MAX: usize = 16;

#[derive(Default)]
pub(crate) struct Metrics {
    readers: BTreeMap<LinkId, Reader>,
    /// The requests that wait for the figures of all shards.
    waiting: Vec<(LinkId, MetricsRequest)>,
}

/// One connection.
struct Reader {
    /// The connection ends after the reply.
    is_last: bool,
    stage: Stage,
    since: Mono,
}

/// What a connection is waited for, in the order in which connections make room for others.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    /// The next request may begin at any time.
    Idle,
    /// The request has to become complete.
    Request,
    /// The reply has to be read.
    Answer,
}

impl Stage {
    /// The longest time in this stage.
    fn limit(self) -> Nanos {
        match self {
            Stage::Idle => Nanos::from_secs(120),
            Stage::Request => Nanos::from_secs(5),
            Stage::Answer => Nanos::from_secs(30),
        }
    }
}

impl Reader {
    fn enter(&mut self, stage: Stage, now: Mono) {
        if self.stage != stage {
            (self.stage, self.since) = (stage, now);
        }
    }
}

/// What a reader has asked for.
pub(crate) struct MetricsRequest(http::Request);

impl MetricsRequest {
    /// Whether the reply is the page of figures.
    pub fn wants_page(&self) -> bool {
        matches!(self.0.wants, http::Wants::Metrics)
    }
}

impl Metrics {
    /// The reader that makes room for another: none if all of them are being answered.
    fn dispensable(&self) -> Option<LinkId> {
        let waiting = self.readers.iter().filter(|(_, reader)| reader.stage != Stage::Answer);
        waiting.min_by_key(|(_, reader)| (reader.stage, reader.since)).map(|(&id, _)| id)
    }

    pub fn closed(&mut self, id: LinkId) {
        self.readers.remove(&id);
    }

    fn close(&mut self, effects: &mut Effects, id: LinkId) {
        self.closed(id);
        effects.close_link(id);
    }

    /// A connection to `metrics-port`.
    pub fn accepted(&mut self, engine: &Engine, effects: &mut Effects) -> LinkId {
        let id = effects.next_link(LinkId::Metrics);
        if self.readers.len() >= CONNECTIONS_MAX {
            let Some(other) = self.dispensable() else {
                effects.push(Effect::CloseLink(id));
                return id;
            };
            self.close(effects, other);
        }
        effects.links.add(id);
        self.readers
            .insert(id, Reader { is_last: false, stage: Stage::Request, since: engine.data.now.mono });
        id
    }

    /// The request, once it is complete; `reply` is to be called for it.
    pub fn data(&mut self, id: LinkId, input: &mut BytesMut, now: Mono) -> Option<MetricsRequest> {
        let reader = self.readers.get_mut(&id)?;
        let is_answered = reader.stage != Stage::Answer;
        if is_answered {
            reader.enter(Stage::Request, now);
        }
        if !is_answered || reader.is_last {
            // A client waits for the reply before its next request.
            reader.is_last = true;
            input.clear();
            return None;
        }
        http::read(input).map(MetricsRequest)
    }

    /// True if the figures have to be asked for. Requests that come meanwhile get the same page.
    pub fn await_page(&mut self, id: LinkId, request: MetricsRequest, now: Mono) -> bool {
        let is_first = self.waiting.is_empty();
        self.readers.entry(id).and_modify(|reader| reader.enter(Stage::Answer, now));
        self.waiting.retain(|(id, _)| self.readers.contains_key(id));
        self.waiting.push((id, request));
        is_first
    }

    pub fn send_page(&mut self, effects: &mut Effects, page: &str, now: Mono) {
        for (id, request) in std::mem::take(&mut self.waiting) {
            self.reply(effects, id, &request, page.to_owned(), now);
        }
    }

    pub fn reply(
        &mut self,
        effects: &mut Effects,
        id: LinkId,
        request: &MetricsRequest,
        page: String,
        now: Mono,
    ) {
        let Some(reader) = self.readers.get_mut(&id) else { return };
        reader.is_last |= !request.0.keep;
        reader.enter(Stage::Answer, now);
        if let Some(output) = effects.links.output_mut(id) {
            output.push_block(http::answer(&request.0, page));
        }
        effects.push(Effect::WakeLink(id));
    }

    /// The reply has been sent.
    pub fn answered(&mut self, effects: &mut Effects, id: LinkId, now: Mono) {
        let Some(reader) = self.readers.get_mut(&id) else { return };
        reader.enter(Stage::Idle, now);
        if reader.is_last {
            self.close(effects, id);
        }
    }

    pub fn close_overdue_readers(&mut self, effects: &mut Effects, now: Mono) {
        let overdue = self.readers.extract_if(.., |_, reader| now.since(reader.since) > reader.stage.limit());
        overdue.for_each(|(id, _)| effects.close_link(id));
    }
}
