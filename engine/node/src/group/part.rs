//! What a member does without the other subsystems: starting, deciding on its service to clients, and taking
//! operators' commands and other members' messages.

use std::io;

use bytes::BytesMut;
use squall_clock::{Mono, soonest};
use squall_commands::node_status::{GroupService, ReplicaReads};
use squall_commands::{CommandError, CommandResult, Engine, Session};
use squall_group::{Envelope, GroupEvent, Membership, Message, Questions, Service};
use squall_resp::Reply;

use super::links::{ENDED, OUTSIDE, Said};
use super::{GroupFile, GroupPart, GroupState, record_text};
use crate::effect::{Effects, LinkId};

impl GroupPart {
    /// Tells the engine what this member may do for clients now.
    pub fn update_service(&self, engine: &mut Engine) {
        let Some(GroupState { group, .. }) = self.running() else { return };
        let Questions { asked, answered, settled } = group.questions();
        engine.node_status.replica_reads = ReplicaReads {
            is_recent: group.is_recent(engine.data.now.mono),
            is_stalled: group.has_stalled_commit() || group.has_stalled_log(),
            next_question: asked + 1,
            answered,
            settled,
        };
        let primary = group.primary().map(|member| &member.address);
        if primary.is_none() && !engine.node_status.replica_reads.is_recent {
            engine.shared.doubt_users();
        }
        let service = match group.service(engine.data.now.mono) {
            Service::Serves => GroupService::Serves,
            Service::Waits => GroupService::Waits,
            Service::Stalled => GroupService::Stalled,
            Service::Replica if group.is_removed() => GroupService::Removed,
            Service::Replica => {
                // This runs in every turn, so the host is not cloned while the primary stays the same.
                if let Some(GroupService::Replica { primary: known }) = &engine.node_status.group
                    && known.as_ref().map(|(host, port)| (host, port))
                        == primary.map(|address| (&address.host, &address.port))
                {
                    return;
                }
                GroupService::Replica { primary: primary.map(|address| (address.host.clone(), address.port)) }
            }
        };
        engine.set_group_service(service);
    }

    pub fn leads(&self) -> bool {
        self.running().is_some_and(|state| state.group.is_primary())
    }

    /// Begins to read `group.conf`, if `group-members` is set. Meanwhile this member is a replica without a
    /// primary.
    pub fn start(&mut self, engine: &mut Engine, effects: &mut Effects) {
        if engine.config.group_members.is_empty() {
            return;
        }
        // The configuration of a server that has entered the group while it was running still names its former primary.
        if engine.config.has_entered_group {
            engine.set_replicaof(None);
        } else if engine.config.replicaof.is_some() {
            return effects
                .fatal("group-members cannot be combined with replicaof: the members elect their primary");
        }
        engine.set_group_service(GroupService::Replica { primary: None });
        *self = GroupPart::Reading(GroupFile::start_reading(effects));
    }

    pub fn next_timeout(&self, engine: &Engine) -> Option<Mono> {
        let state = self.running()?;
        soonest([
            state.group.poll_timeout(),
            state.links.next_timeout(engine),
            Some(state.logins.next_timeout(engine, &state.links)),
        ])
    }

    /// Decides what this member may do in the turn that begins. Its lease may have run out since the last
    /// turn, and another primary may have been elected.
    pub fn begin_turn(&mut self, engine: &mut Engine) {
        if self.is_configured() {
            if let Some(state) = self.running_mut() {
                state.group.observe_clocks(engine.data.now);
            }
            engine.must_await_commit = false;
            self.update_service(engine);
        }
    }

    /// The protocol's next event. Changes of the role wait for the end of a suspended script, whose writes
    /// have to enter the stream as one unit. Messages do not wait, so heartbeats go on during a long script.
    pub fn next_event(&mut self, engine: &Engine) -> Option<GroupEvent> {
        let is_busy = engine.scripts.is_suspended();
        let state = self.running_mut()?;
        if !is_busy && let Some(event) = state.delayed.pop_front() {
            return Some(event);
        }
        loop {
            let event = state.group.poll_event()?;
            // The end of the script may give further clients output that shows its writes, so this is done twice.
            if is_busy && event == GroupEvent::CloseUnanswered {
                state.delay(GroupEvent::CloseUnanswered);
            }
            if !is_busy || !changes_role(&event) {
                return Some(event);
            }
            state.delay(event);
        }
    }

    /// Gives the engine the group's records. A snapshot has to carry them, because it replaces the part of
    /// the stream that had them.
    pub fn keep_records_for_snapshots(&self, engine: &mut Engine) {
        let Some(GroupState { group, .. }) = self.running() else { return };
        let records = group.records().iter();
        engine.group_records =
            records.map(|(record, begin, end)| record_text(record, *begin, *end)).collect();
    }

    /// Whether replicas have to look for the primary elsewhere.
    pub fn has_left_primary_to_others(&self) -> bool {
        self.is_configured() && !self.leads()
    }

    /// Takes a message of another member, and answers with this one's standing. Returns whether the message says that the
    /// primary is busy.
    pub fn receive(
        &mut self,
        engine: &mut Engine,
        envelope: Envelope,
        reply: &mut Reply<'_>,
    ) -> Result<bool, CommandError> {
        if !self.is_configured() {
            let last = engine.config.ended_group.as_ref().and_then(|last| last.parse::<Membership>().ok());
            let is_invitation = matches!(envelope.message, Message::Invite(_));
            match last.filter(|last| Some(last.record.group) == envelope.group) {
                Some(last) => reply.simple(&format!("{ENDED} {last}")),
                None if envelope.group.is_some() && !is_invitation => reply.simple(OUTSIDE),
                // A replica is invited until it has caught up and accepts.
                None if is_invitation && engine.config.replicaof.is_some() => reply.ok(),
                None => {
                    return Err(CommandError::line(
                        "ERR this server has no group-members, and is no replica",
                    ));
                }
            }
            return Ok(false);
        }
        let state = self.running_mut();
        let state = state.ok_or(CommandError::line("LOADING Redis is loading the dataset in memory"))?;
        if let Envelope { message: Message::Busy { .. }, address: Some(address), .. } = &envelope {
            state.links.excuse(engine, address);
        }
        let group = &mut state.group;
        let is_primary_busy = envelope.message == Message::Busy { term: group.term(), leads: true };
        // These are sent for each write or read. What they change is shown with the next heartbeat.
        let is_routine = matches!(
            envelope.message,
            Message::HeartbeatReply { .. }
                | Message::Holds { .. }
                | Message::AskCommit { .. }
                | Message::Commit { .. }
        );
        let is_call = envelope.group.is_some() && !matches!(envelope.message, Message::Invite(_));
        group.receive(envelope, engine.data.now.mono);
        match group.standing() {
            Some(standing) => reply.simple(&format!("OK {standing}")),
            // The caller then sends an invitation, which names members that this server's line may lack.
            None if is_call && group.group().is_none() => reply.simple(OUTSIDE),
            None => reply.ok(),
        }
        if !is_routine {
            self.publish(engine);
        }
        Ok(is_primary_busy)
    }

    pub fn link_opened(&mut self, effects: &mut Effects, id: LinkId, now: Mono) {
        match self.running_mut() {
            Some(state) if state.logins.inquiry.owns(id) => state.logins.inquiry.opened(effects, id),
            Some(state) => state.links.opened(effects, id, now),
            None => {}
        }
    }

    pub fn link_closed(&mut self, effects: &mut Effects, id: LinkId, reason: &io::Error, now: Mono) {
        let Some(state) = self.running_mut() else { return };
        state.logins.inquiry.closed(id, reason);
        if let Some((by, cause)) = state.links.closed(effects, id, reason) {
            state.group.refused(&by, cause, now);
        }
    }

    pub fn link_data(
        &mut self,
        engine: &mut Engine,
        effects: &mut Effects,
        id: LinkId,
        input: &mut BytesMut,
    ) {
        let Some(state) = self.running_mut() else { return input.clear() };
        if state.logins.inquiry.owns(id) {
            return state.logins.inquiry.data(id, input);
        }
        let Some((by, replies)) = state.links.data(effects, id, input) else { return };
        let now = engine.data.now.mono;
        for said in replies {
            match said {
                Said::Standing(standing) => state.group.told(&by, standing, now),
                Said::Ended(last) => state.reported_end = Some(last),
                Said::Outside => {
                    state.group.refused(&by, "it belongs to no group".to_owned(), now);
                    state.group.invite(&by);
                }
                Said::Refused(cause) => state.group.refused(&by, cause, now),
            }
        }
        // With a primary, each heartbeat renews the view.
        if state.group.primary().is_none() {
            self.publish(engine);
        }
    }

    /// CLUSTER FAILOVER at a member of a group: a planned failover to this member. FORCE and TAKEOVER do the
    /// same, since a group without a primary elects one by itself.
    pub fn request_place(&mut self, engine: &Engine) -> CommandResult {
        let state = self.for_command()?;
        state
            .group
            .request_place(engine.data.now.mono)
            .map_err(|reason| CommandError::line(format!("ERR {reason}")))
    }

    pub fn for_command(&mut self) -> Result<&mut GroupState, CommandError> {
        self.running_mut().ok_or(CommandError::line("ERR This server does not take part in its group yet"))
    }
}

/// Checks that the session may send the messages of a group. Otherwise any client that may use REPLCONF could send votes
/// and heartbeats.
pub(crate) fn check_sender(engine: &Engine, session: &Session) -> CommandResult {
    if !engine.acl.may_speak_for_member(session, &engine.config) {
        return Err(CommandError::line(
            "NOPERM Messages of a group's members need the user of masteruser, or one that may use GROUP",
        ));
    }
    Ok(())
}

/// Whether the event changes the role or writes to the stream. Such an event waits for the end of a script,
/// and is followed by a flush.
pub(crate) fn changes_role(event: &GroupEvent) -> bool {
    match event {
        GroupEvent::Lead(_) | GroupEvent::Write(_) | GroupEvent::Follow(_) | GroupEvent::Detach => true,
        GroupEvent::Send { .. }
        | GroupEvent::Acknowledge { .. }
        | GroupEvent::Store(_)
        | GroupEvent::Log { .. }
        | GroupEvent::CloseUnanswered => false,
    }
}
