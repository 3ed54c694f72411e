//! A question for another server's report, over a connection of its own.

use bytes::BytesMut;
use squall_base::Address;
use squall_clock::{Mono, Nanos};
use squall_commands::Engine;
use squall_lineage::Report;
use squall_replication::{LINEAGE, LINEAGE_OPTION};
use squall_resp::Value;

use crate::effect::{Effects, LinkId};
use crate::peers::{PeerLink, Purpose};
use crate::persistence::Persistence;
use crate::replication::Replication;
use crate::replication::primary_link::PrimaryLink;

const PERIOD: Nanos = Nanos::from_secs(1);
const ANSWER_TIMEOUT: Nanos = Nanos::from_secs(4);

#[derive(Default)]
pub(super) struct Call {
    /// The connection, while a question is open.
    link: Option<PeerLink>,
    not_before: Mono,
}

impl Call {
    pub fn give_up_if_overdue(&mut self, effects: &mut Effects, now: Mono) {
        if self.link.as_ref().and_then(|link| link.deadline(ANSWER_TIMEOUT)).is_some_and(|at| at <= now) {
            self.hang_up(effects);
        }
    }

    /// Asks the question, unless one is open or has been asked within the period.
    pub fn ask_if_due(&mut self, engine: &Engine, effects: &mut Effects, to: Address, question: &Report) {
        self.give_up_if_overdue(effects, engine.data.now.mono);
        if self.link.is_some() || engine.data.now.mono < self.not_before {
            return;
        }
        let question = question.to_string();
        let mut link = PeerLink::connect(engine, effects, Purpose::Lineage, to);
        link.command(effects, [b"REPLCONF", LINEAGE_OPTION.as_bytes(), question.as_bytes()].into_iter());
        link.expect_replies(1, engine.data.now.mono);
        *self = Call { link: Some(link), not_before: engine.data.now.mono + PERIOD };
    }

    fn uses(&self, id: LinkId) -> bool {
        self.link.as_ref().is_some_and(|link| link.id == id)
    }

    fn opened(&mut self, effects: &mut Effects, id: LinkId) {
        if let Some(link) = self.link.as_mut().filter(|link| link.id == id) {
            link.opened(effects);
        }
    }

    pub fn hang_up(&mut self, effects: &mut Effects) {
        if let Some(link) = self.link.take() {
            effects.close_link(link.id);
        }
    }

    /// Returns `None` until the reply is complete, and then the report if the reply is one.
    fn read(&mut self, effects: &mut Effects, input: &mut BytesMut) -> Option<Option<Report>> {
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

/// The connections that a plain server opens beside its link.
impl Replication {
    pub(in crate::replication) fn call_opened(&mut self, effects: &mut Effects, id: LinkId) {
        let Some(side) = self.authority.plain_mut() else { return };
        side.inquiry.opened(effects, id);
        side.call.opened(effects, id);
        side.gift_opened(effects, id);
    }

    pub(in crate::replication) fn call_closed(&mut self, engine: &mut Engine, id: LinkId) {
        let Some(side) = self.authority.plain_mut() else { return };
        side.call.link.take_if(|link| link.id == id);
        side.gift_closed(engine, id);
        if side.inquiry.link.take_if(|link| link.id == id).is_some() {
            side.rules.inquiry_failed();
            self.decide_on_writes(engine);
        }
    }

    /// Reads the answer to a call. Returns false, and takes nothing, if `id` is another connection.
    pub fn call_data(
        &mut self,
        engine: &mut Engine,
        persistence: &mut Persistence,
        effects: &mut Effects,
        id: LinkId,
        input: &mut BytesMut,
    ) -> bool {
        match self.authority.plain_mut() {
            Some(side) if side.inquiry.uses(id) => {
                if let Some(answer) = side.inquiry.read(effects, input) {
                    self.tell(engine, effects, |rules, server| rules.inquiry_answered(server, answer));
                    self.decide_on_writes(engine);
                }
            }
            Some(side) if side.call.uses(id) => {
                let Some(answer) = side.call.read(effects, input) else { return true };
                side.rules.primary_answered(answer.as_ref());
                let is_another_process = |(link, answer): (&PrimaryLink, Report)| {
                    link.primary_chain.first() != answer.chain.first()
                };
                if self.role.link().zip(answer).is_some_and(is_another_process) {
                    self.reconnect_primary(engine, persistence, effects);
                }
            }
            _ => return false,
        }
        true
    }
}
