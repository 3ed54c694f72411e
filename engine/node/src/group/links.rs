//! Connections to the other members of the group, for the messages of its protocol. Every message is answered
//! with `+OK` and the other one's standing. A connection that is silent for
//! `group-timeout` is opened again: after a partition the kernel would wait for seconds before it sends
//! anything on the old one. A connection stays open while either end is busy with a long command, because the
//! watchdog can send only on connections that exist.

use std::collections::{BTreeMap, VecDeque};
use std::io;

use bytes::{Bytes, BytesMut};
use squall_clock::{Mono, Nanos};
use squall_commands::Engine;
use squall_group::{Address, Envelope, Membership, Standing};
use squall_resp::{Value, encode_command};

use crate::effect::{Effects, LinkId};
use crate::peers::{self, PeerError, PeerLink, Purpose};

/// How many messages may wait for a connection. The oldest are dropped, since newer ones supersede them.
const MESSAGES_WAITING_MAX: usize = 32;

/// The first word of the reply with which a former member reports the end of the group.
pub(super) const ENDED: &str = "ENDED";
/// The error for a message that this release lacks.
pub(crate) const NOT_UNDERSTOOD: &str = "ERR this message of a group is not understood";
/// The reply of a server that belongs to no group.
pub(super) const OUTSIDE: &str = "OUTSIDE";

/// What the reply of another server says.
pub(crate) enum Said {
    Standing(Standing),
    /// The group has ended with this list.
    Ended(Membership),
    /// The server belongs to no group.
    Outside,
    /// The server has not taken the message, for this cause.
    Refused(String),
}

#[derive(Default)]
pub(crate) struct MemberLinks {
    links: BTreeMap<Address, MemberLink>,
}

#[derive(Default)]
struct MemberLink {
    peer: Option<PeerLink>,
    waiting: VecDeque<Envelope>,
    /// Why the member has not taken the latest message. Empty if it has.
    refusal: String,
    /// Whether the member takes acknowledgements on the replication connection, as far as this link has shown.
    takes_stream_acks: bool,
    /// A missing reply does not close the connection before this time, because one of its ends was busy.
    excused_until: Mono,
}

impl MemberLinks {
    /// Sends a message to a member, and connects first if there is no link.
    pub fn send(&mut self, engine: &Engine, effects: &mut Effects, to: Address, envelope: Envelope) {
        let member = self.links.entry(to.clone()).or_default();
        member.peer.get_or_insert_with(|| PeerLink::connect(engine, effects, Purpose::Group, to));
        member.waiting.push_back(envelope);
        if member.waiting.len() > MESSAGES_WAITING_MAX {
            member.waiting.pop_front();
        }
        member.send_waiting(effects, engine.data.now.mono);
    }

    /// Whether an acknowledgement for this member may go on the replication connection, where it gets no reply.
    pub fn takes_stream_acks(&self, to: &Address) -> bool {
        self.links.get(to).is_some_and(|member| member.takes_stream_acks && member.peer.is_some())
    }

    /// Whether a member refuses the messages on an open connection.
    pub fn has_refused(&self) -> bool {
        self.links.values().any(|member| !member.refusal.is_empty() && member.peer.is_some())
    }

    /// Closes a connection whose login has failed, now that a new one succeeds. The next message opens another.
    pub fn reopen_if_refused(&mut self, effects: &mut Effects, address: &Address) {
        if let Some(member) = self.links.get_mut(address).filter(|member| !member.refusal.is_empty())
            && let Some(peer) = member.peer.take()
        {
            effects.close_link(peer.id);
        }
    }

    /// Closes the connections that have not opened or answered in time. The next message opens a new one.
    pub fn close_overdue(&mut self, engine: &Engine, effects: &mut Effects) {
        for member in self.links.values_mut() {
            let is_overdue = member.deadline(engine).is_some_and(|at| at <= engine.data.now.mono);
            if is_overdue && let Some(peer) = member.peer.take() {
                effects.close_link(peer.id);
            }
        }
    }

    /// Gives all members more time for their replies, which this one has been too busy to read.
    pub fn excuse_all(&mut self, engine: &Engine, now: Mono) {
        self.links.values_mut().for_each(|member| member.excuse(engine, now));
    }

    /// Gives a member that is busy more time for its replies.
    pub fn excuse(&mut self, engine: &Engine, address: &Address) {
        if let Some(member) = self.links.get_mut(address) {
            member.excuse(engine, engine.data.now.mono);
        }
    }

    pub fn close_all(&mut self, effects: &mut Effects) {
        for peer in self.links.values_mut().filter_map(|member| member.peer.take()) {
            effects.close_link(peer.id);
        }
    }

    pub fn next_timeout(&self, engine: &Engine) -> Option<Mono> {
        self.links.values().filter_map(|member| member.deadline(engine)).min()
    }

    pub fn opened(&mut self, effects: &mut Effects, id: LinkId, now: Mono) {
        let Some((_, member)) = self.find(id) else { return };
        member.takes_stream_acks = false;
        if let Some(peer) = &mut member.peer {
            peer.opened(effects);
        }
        member.send_waiting(effects, now);
    }

    /// Handles the end of a connection. Returns the member's address and the cause, if its TLS handshake has failed.
    pub fn closed(
        &mut self,
        effects: &mut Effects,
        id: LinkId,
        reason: &io::Error,
    ) -> Option<(Address, String)> {
        let (address, member) = self.find(id)?;
        member.peer = None;
        // The group itself logs which members it waits for. Only a TLS failure is logged here, because
        // waiting does not mend it.
        let cause = member.note_refusal(effects, address, &peers::tls_failure(reason)?);
        Some((address.clone(), cause))
    }

    /// Reads the replies of another member. Returns its address and what they say.
    pub fn data(
        &mut self,
        effects: &mut Effects,
        id: LinkId,
        input: &mut BytesMut,
    ) -> Option<(Address, Vec<Said>)> {
        let Some((address, member)) = self.find(id) else {
            input.clear();
            return None;
        };
        let mut said = Vec::new();
        while let Some(reply) = member.peer.as_mut().and_then(|peer| peer.next_reply(input).transpose()) {
            match reply.map(|reply| reply.value) {
                Ok(Value::Simple(line)) => {
                    member.refusal.clear();
                    match line.split_once(' ') {
                        Some(("OK", standing)) => {
                            let Ok(standing) = standing.parse::<Standing>() else { continue };
                            // Release 0.6 has the shorter standing, and would disconnect a replica for such a message.
                            member.takes_stream_acks = standing.has_primary.is_some();
                            said.push(Said::Standing(standing));
                        }
                        Some((ENDED, list)) => said.extend(list.parse().map(Said::Ended)),
                        None if line == OUTSIDE => said.push(Said::Outside),
                        _ => {}
                    }
                }
                Ok(Value::Error(error)) | Err(PeerError::Tls(error)) => {
                    said.push(Said::Refused(member.note_refusal(effects, address, &error)));
                }
                Ok(_) => {}
                Err(_) => {
                    effects.close_link(id);
                    member.peer = None;
                }
            }
        }
        (!said.is_empty()).then(|| (address.clone(), said))
    }

    fn find(&mut self, id: LinkId) -> Option<(&Address, &mut MemberLink)> {
        self.links.iter_mut().find(|(_, member)| member.peer.as_ref().is_some_and(|peer| peer.id == id))
    }
}

impl MemberLink {
    fn deadline(&self, engine: &Engine) -> Option<Mono> {
        let usual = self.peer.as_ref()?.deadline(Nanos::from_millis(engine.config.group_timeout_ms))?;
        Some(usual.max(self.excused_until))
    }

    fn excuse(&mut self, engine: &Engine, now: Mono) {
        let timeout = Nanos::from_millis(engine.config.group_timeout_ms);
        // Without a limit, a member that is busy again and again would never replace a dead connection.
        let wait_max = timeout + Nanos::from_millis(engine.config.group_busy_timeout_ms);
        if let Some(limit) = self.peer.as_ref().and_then(|peer| peer.deadline(wait_max)) {
            self.excused_until = limit.min(now + timeout);
        }
    }

    fn send_waiting(&mut self, effects: &mut Effects, now: Mono) {
        let Some(peer) = self.peer.as_mut().filter(|peer| peer.is_open()) else { return };
        for envelope in self.waiting.drain(..) {
            peer.command(effects, request_words(&envelope).iter().map(String::as_bytes));
            peer.expect_replies(1, now);
        }
    }

    /// Returns the cause of an error, and logs it unless it repeats the previous one, as it would for every heartbeat.
    fn note_refusal(&mut self, effects: &mut Effects, address: &Address, error: &str) -> String {
        // LOADING needs no warning: that server takes part in the group once it has loaded its dataset.
        if error.starts_with("LOADING") {
            return "it is loading its data".to_owned();
        }
        let cause = peers::login_advice(error).unwrap_or(error);
        // After a wrong password, each message fails as if there were none.
        if self.refusal.is_empty() || self.refusal != cause && !error.starts_with("NOAUTH") {
            effects.warning(format!("The member {address} does not take messages of the group: {cause}"));
            cause.clone_into(&mut self.refusal);
        }
        self.refusal.clone()
    }
}

/// Encodes a message for the replication connection or the watchdog. A link does not expect the reply to the latter, and
/// takes it for that of a later message. That does no harm, because all replies say the same.
pub(crate) fn encode_message(envelope: &Envelope) -> Bytes {
    let mut request = BytesMut::new();
    encode_command(&mut request, request_words(envelope).iter().map(String::as_bytes));
    request.freeze()
}

pub(super) fn request_words(envelope: &Envelope) -> Vec<String> {
    let mut words = envelope.to_words();
    words.splice(0..0, ["REPLCONF".to_owned(), "GROUP".to_owned()]);
    words
}
