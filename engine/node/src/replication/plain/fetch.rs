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
use squall_base::Address;
use squall_commands::{ClientId, CommandError, CommandResult, Engine, Session};
use squall_lineage::{FollowReason, Plain, Transfer};
use squall_resp::{Args, Reply};

use super::operators::may_lead;
use crate::effect::{Effects, LinkId};
use crate::replication::Replication;
use crate::replication::primary_link::PrimaryLink;
use crate::replication::role::Role;

pub(in crate::replication) const OPTION: &str = "catch-up";

pub(in crate::replication) struct Fetch {
    pub link: PrimaryLink,
    /// The name under which the node passes the bytes to that link.
    id: LinkId,
    attempt: u64,
    /// The connection over which the pieces arrive, from the first one on.
    client: Option<ClientId>,
    input: BytesMut,
    has_new_input: bool,
    /// The giver has sent its last piece, or is gone.
    has_ended: bool,
}

impl Fetch {
    pub(super) fn progress(&self) -> Transfer {
        match self.link.id() {
            Some(_) if self.has_new_input => Transfer::Applying,
            Some(_) if !self.has_ended => Transfer::Waiting,
            _ => Transfer::Over,
        }
    }
}

impl Replication {
    fn fetch(&mut self) -> Option<&mut Fetch> {
        let Role::CatchingUp { fetch } = &mut self.role else { return None };
        fetch.as_deref_mut()
    }

    pub(super) fn begin_fetch(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        giver: Address,
        attempt: u64,
    ) {
        let Role::CatchingUp { fetch } = &mut self.role else { unreachable!("only a catch-up fetches") };
        let id = effects.next_link(LinkId::Primary);
        let position = self.primary.position();
        let mut link = PrimaryLink::begin(engine, giver, position, self.stream_db, FollowReason::CatchUp);
        link.link = Some(id);
        let input = BytesMut::new();
        *fetch = Some(Box::new(Fetch {
            link,
            id,
            attempt,
            client: None,
            input,
            has_new_input: false,
            has_ended: false,
        }));
    }

    pub(super) fn end_fetch(&mut self, engine: &mut Engine, effects: &mut Effects) {
        self.disconnect_primary(engine, effects);
        if let Role::CatchingUp { fetch } = &mut self.role {
            *fetch = None;
        }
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
                && fetch.client.map_or_else(|| may_lead(engine, session), |client| client == session.id)
        };
        let unasked = || CommandError::line("ERR This server has not asked you for its missing writes");
        let fetch = self.fetch().filter(is_awaited).ok_or_else(unasked)?;
        fetch.client = Some(session.id);
        fetch.input.extend_from_slice(args.at(3));
        fetch.has_new_input = true;
        if args.at(3).is_empty() {
            fetch.has_ended = true;
            reply.ok();
        }
        self.rules_mut().expect("only a plain server catches up").giver_heard(engine.data.now.mono);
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
        matches!(&self.role, Role::CatchingUp { fetch: Some(fetch) } if fetch.has_new_input)
    }

    /// Lends out the bytes that have arrived, for the node to treat as input of this link.
    pub fn take_fetched(&mut self) -> Option<(LinkId, BytesMut)> {
        let fetch = self.fetch()?;
        fetch.has_new_input = false;
        Some((fetch.id, std::mem::take(&mut fetch.input)))
    }

    /// Takes back what the node has left of those bytes.
    pub fn fetched_applied(&mut self, engine: &mut Engine, effects: &mut Effects, rest: BytesMut) {
        if let Some(fetch) = self.fetch() {
            fetch.input = rest;
        }
        self.tell(engine, effects, Plain::review_catch_up);
    }
}
