//! The primary's side of a catch-up's transfer. Its answer to a call names an attempt and its own position. The caller
//! then sends what a primary would reply to PSYNC, in pieces that get no reply:
//!
//! ```text
//! REPLCONF catch-up <attempt> <bytes>
//! REPLCONF catch-up <attempt> ""          the end, which is answered with OK
//! ```
//!
//! The bytes go through a [`PrimaryLink`] without a connection, so they are checked, applied and logged like any sync.

use bytes::BytesMut;
use squall_commands::{ClientId, CommandError, CommandResult, Engine, Session};
use squall_resp::{Args, Reply};

use crate::effect::{Effects, LinkId};
use crate::replication::Replication;
use crate::replication::lineage::Report;
use crate::replication::primary_link::{FollowReason, PrimaryLink};
use crate::replication::upstream::Upstream;

pub(in crate::replication) const OPTION: &str = "catch-up";

pub(super) struct Fetch {
    /// The name of the caller that gives.
    giver: String,
    attempt: u64,
    link: LinkId,
    /// The connection over which the pieces arrive, from the first one on.
    client: Option<ClientId>,
    input: BytesMut,
    has_new_input: bool,
    /// The giver has sent its last piece, or is gone.
    has_ended: bool,
}

impl Replication {
    fn fetch(&mut self) -> Option<&mut Fetch> {
        self.catch_up.as_mut()?.fetch.as_mut()
    }

    pub(super) fn begin_fetch(&mut self, engine: &mut Engine, effects: &mut Effects, giver: String) {
        let Some(catch_up) = &mut self.catch_up else { return };
        let caller = catch_up.callers.get_mut(&giver).expect("it has made an offer");
        caller.attempts += 1;
        effects.notice(format!("Catching up from {}, which has later writes", caller.address));
        let id = effects.next_link(LinkId::Primary);
        let position = self.primary.position();
        let address = caller.address.clone();
        let mut link = PrimaryLink::begin(engine, address, position, self.stream_db, FollowReason::CatchUp);
        link.link = Some(id);
        self.upstream = Upstream::Link(Box::new(link));
        catch_up.fetch = Some(Fetch {
            giver,
            // The time differs from that of every earlier attempt, even of another process.
            attempt: engine.data.now.unix_ms().0 + u64::from(caller.attempts),
            link: id,
            client: None,
            input: BytesMut::new(),
            has_new_input: false,
            has_ended: false,
        });
    }

    /// Asks for the transfer in `answer`, if it goes to the chosen caller.
    pub(in crate::replication) fn request_gift(&mut self, question: &Report, answer: &mut Report) {
        let fetch = self.fetch().filter(|fetch| question.name.as_ref() == Some(&fetch.giver));
        answer.fetch = fetch.map(|fetch| fetch.attempt);
        answer.position = answer.fetch.and(self.primary.position());
    }

    /// `REPLCONF catch-up`.
    pub(in crate::replication) fn take_piece(
        &mut self,
        engine: &Engine,
        session: &Session,
        args: Args<'_>,
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        let is_awaited = |fetch: &&mut Fetch| {
            fetch.attempt.to_string().as_bytes() == args.at(2)
                && fetch.client.map_or_else(|| Self::may_lead(engine, session), |client| client == session.id)
        };
        let unasked = || CommandError::line("ERR This server has not asked you for its missing writes");
        let catch_up = self.catch_up.as_mut().ok_or_else(unasked)?;
        let fetch = catch_up.fetch.as_mut().filter(is_awaited).ok_or_else(unasked)?;
        fetch.client = Some(session.id);
        fetch.input.extend_from_slice(args.at(3));
        fetch.has_new_input = true;
        catch_up.callers.get_mut(&fetch.giver).expect("it has called").heard_at = engine.data.now.mono;
        if args.at(3).is_empty() {
            fetch.has_ended = true;
            reply.ok();
        }
        Ok(())
    }

    /// Notes that a connection has closed, which may be the giver's.
    pub(in crate::replication) fn giver_left(&mut self, client: ClientId) {
        if let Some(fetch) = self.fetch().filter(|fetch| fetch.client == Some(client)) {
            fetch.has_ended = true;
        }
    }

    /// Whether `take_fetched` has something new.
    #[inline]
    pub fn has_fetched(&self) -> bool {
        self.catch_up.as_ref().and_then(|it| it.fetch.as_ref()).is_some_and(|fetch| fetch.has_new_input)
    }

    /// Lends out the bytes that have arrived, for the node to treat as input of this link.
    pub fn take_fetched(&mut self) -> Option<(LinkId, BytesMut)> {
        let fetch = self.fetch()?;
        fetch.has_new_input = false;
        Some((fetch.link, std::mem::take(&mut fetch.input)))
    }

    /// Takes back what the node has left of those bytes.
    pub fn fetched_applied(&mut self, engine: &mut Engine, effects: &mut Effects, rest: BytesMut) {
        if let Some(fetch) = self.fetch() {
            fetch.input = rest;
        }
        self.review_catch_up(engine, effects);
    }

    /// Ends a fetch that is complete or has failed. Either way, the lineage then shows what is still missing.
    pub(super) fn review_fetch(&mut self, engine: &mut Engine, effects: &mut Effects) {
        let now = engine.data.now.mono;
        let Some(catch_up) = &mut self.catch_up else { return };
        let is_open = self.upstream.link().is_some_and(|link| link.id().is_some());
        let is_over = |fetch: &mut Fetch| {
            let is_gone = !catch_up.callers[&fetch.giver].is_present(now);
            !is_open || !fetch.has_new_input && (fetch.has_ended || is_gone)
        };
        if catch_up.fetch.take_if(is_over).is_some() {
            self.disconnect_primary(engine, effects);
            self.upstream = Upstream::Awaited { since: now };
        }
    }
}
