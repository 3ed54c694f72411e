//! A question for another server's report, over a connection of its own.

use bytes::BytesMut;
use squall_base::Address;
use squall_clock::{Mono, Nanos};
use squall_commands::Engine;
use squall_replication::{LINEAGE, LINEAGE_OPTION};
use squall_resp::Value;

use super::report::Report;
use crate::effect::{Effects, LinkId};
use crate::peers::{PeerLink, Purpose};

const ANSWER_TIMEOUT: Nanos = Nanos::from_secs(4);

#[derive(Default)]
pub(in crate::replication) struct Call {
    /// The connection, while a question is open.
    link: Option<PeerLink>,
    not_before: Mono,
}

impl Call {
    pub fn not_before(not_before: Mono) -> Call {
        Call { link: None, not_before }
    }

    /// Gives up a question that is overdue, and returns whether the next one may be asked.
    pub fn is_due(&mut self, effects: &mut Effects, now: Mono) -> bool {
        if self.link.as_ref().and_then(|link| link.deadline(ANSWER_TIMEOUT)).is_some_and(|at| at <= now) {
            self.hang_up(effects);
        }
        self.link.is_none() && self.not_before <= now
    }

    /// Asks the question. The next one is due after `period`.
    pub fn ask(
        &mut self,
        engine: &Engine,
        effects: &mut Effects,
        to: Address,
        question: &Report,
        period: Nanos,
    ) {
        let question = question.to_string();
        let mut link = PeerLink::connect(engine, effects, Purpose::Lineage, to);
        link.command(effects, [b"REPLCONF", LINEAGE_OPTION.as_bytes(), question.as_bytes()].into_iter());
        link.expect_replies(1, engine.data.now.mono);
        *self = Call { link: Some(link), not_before: engine.data.now.mono + period };
    }

    pub fn uses(&self, id: LinkId) -> bool {
        self.link.as_ref().is_some_and(|link| link.id == id)
    }

    pub fn opened(&mut self, effects: &mut Effects, id: LinkId) {
        if let Some(link) = self.link.as_mut().filter(|link| link.id == id) {
            link.opened(effects);
        }
    }

    pub fn closed(&mut self, id: LinkId) {
        self.link.take_if(|link| link.id == id);
    }

    pub fn hang_up(&mut self, effects: &mut Effects) {
        if let Some(link) = self.link.take() {
            effects.close_link(link.id);
        }
    }

    /// Returns `None` until the reply is complete, and then the report if the reply is one.
    pub fn read(&mut self, effects: &mut Effects, input: &mut BytesMut) -> Option<Option<Report>> {
        let reply = self.link.as_mut()?.next_reply(input).transpose()?;
        input.clear();
        self.hang_up(effects);
        Some(match reply.map(|reply| reply.value) {
            Ok(Value::Simple(text)) => {
                text.strip_prefix(LINEAGE).and_then(|text| Report::parse(text.trim_start()))
            }
            _ => None,
        })
    }
}
