//! Takes the messages about parts: decides whether this server may act, checks a part as a transaction would be checked,
//! and runs its commands.

use std::collections::BTreeSet;

use bytes::Bytes;
use squall_commit::{
    Action, AttemptId, Duty, Notice, Offer, Question, Refusal, Reply as Answer, SlotNumber, Verb,
};
use squall_resp::{Args, Output, OwnedArgs, Reply};
use squall_store::Slot;

use super::records::record_command;
use super::wire::{self, Message, NOTICE_PUSH, Terms};
use crate::admission::{Admission, add_watched_claims};
use crate::node_status::GroupService;
use crate::request::Request;
use crate::state::frontend::is_about_routing;
use crate::state::transaction_budget::TransactionBudget;
use crate::table::Call;
use crate::transactions::is_watch_broken;
use crate::{ClientId, Dispatched, Engine, Flag, Hold, NodeControl, Session, Writer};

/// What has become of a message.
enum Taken {
    Answered(Answer),
    /// The part acts, and the reply tells of that.
    Acts(Action),
    /// The message has had no effect, and has to be offered again.
    Postponed(Hold),
}

impl From<Refusal> for Taken {
    fn from(refusal: Refusal) -> Taken {
        Taken::Answered(Answer::Refused(refusal))
    }
}

impl Engine {
    /// Takes the request [`wire::ROUND`] of a link. With `is_refusing`, the link only ends attempts.
    #[inline(never)]
    pub(crate) fn take_round(
        &mut self,
        session: &mut Session,
        output: &mut Output,
        args: Args<'_>,
        node: &mut dyn NodeControl,
        is_refusing: bool,
    ) -> Dispatched {
        let (id, verb, offer, terms) = match args.get(1).and_then(wire::decode) {
            Some(Message::Order { id, verb, offer, terms }) => (id, verb, offer, terms),
            Some(Message::Questions(questions)) => {
                self.answer_questions(session, output, questions);
                return Dispatched::Done;
            }
            None => {
                session.close_after_reply = true;
                return Dispatched::Done;
            }
        };
        self.set_caller(session);
        let taken = match (verb, offer) {
            (Verb::Drop, _) => {
                self.data.cross_shard.drop_attempt(id);
                return Dispatched::Done;
            }
            (Verb::Abandon, _) => {
                self.data.cross_shard.abandon(id);
                return Dispatched::Done;
            }
            _ if is_refusing || !self.serves_parts() => Refusal::NotNow.into(),
            (Verb::Hold, Some(offer)) => {
                self.hold_part(session, id, offer, args.get(2).unwrap_or_default(), terms)
            }
            (Verb::Hold, None) => Refusal::NotNow.into(),
            (Verb::Act, _) => self.act_on_part(session, id, terms),
            (Verb::Finish, _) => self.finish_part(session, id),
        };
        let mut reply = Reply::new(output, session.protocol);
        match taken {
            Taken::Postponed(hold) => return Dispatched::Postponed(hold),
            Taken::Answered(answer) => {
                if matches!(answer, Answer::Refused(_)) && verb != Verb::Finish {
                    self.data.cross_shard.drop_attempt(id);
                }
                reply.array(1);
                reply.bulk(&wire::encode(&answer));
            }
            Taken::Acts(action) => {
                reply.array(1 + usize::from(action.run.is_some()));
                reply.bulk(&wire::encode(if action.run.is_some() { &Answer::Ran } else { &Answer::Stored }));
                self.perform(action, session, output, node, terms);
            }
        }
        if session.is_tracking {
            session.reset_caching_choice(self.table, &mut self.data);
        }
        self.clients.deliver_pending(session, output);
        Dispatched::Done
    }

    /// Whether this server is the primary of a shard, and knows that it has no successor. During a script, the keys that the
    /// script has been admitted for must not be held or changed.
    fn serves_parts(&self) -> bool {
        self.serves_proxies()
            && matches!(self.node_status.group, None | Some(GroupService::Serves))
            && self.routing.as_ref().is_some_and(|routing| routing.has_own_slots)
            && !self.scripts.is_suspended()
    }

    /// Whether this server owns the slot, and none of its keys is on its way to another.
    fn has_whole_slot(&self, number: SlotNumber) -> bool {
        let slot = Slot::checked(number.into());
        slot.zip(self.routing.as_deref())
            .is_some_and(|(slot, routing)| routing.has_all_of(slot, &self.config))
    }

    /// Breaks the holds in slots that this server has lost or has begun to give away. To be called when the routes have changed.
    pub fn review_held_slots(&mut self) {
        let (routing, config) = (self.routing.as_deref(), &self.config);
        let is_whole =
            |slot: SlotNumber| routing.is_some_and(|it| it.has_all_of(Slot::at(slot.into()), config));
        self.data.cross_shard.lose_slots(|slot| !is_whole(slot));
    }

    /// Checks what is known to keep a part from acting, so that the other shards do not store theirs in vain.
    fn check_duty(&self, duty: &Duty) -> Result<(), Refusal> {
        // Such a member would ignore the table if it were elected.
        if duty.needs_table() && self.node_status.has_older_member {
            return Err(Refusal::Unsupported);
        }
        let may_write = self.may_change(Writer::StoredPart).is_ok()
            && self.routing.as_ref().is_some_and(|routing| routing.cluster_is_up);
        if *duty == Duty::Read || may_write { Ok(()) } else { Err(Refusal::NotNow) }
    }

    fn hold_part(
        &mut self,
        session: &mut Session,
        id: AttemptId,
        offer: Offer,
        encoded: &[u8],
        terms: Terms,
    ) -> Taken {
        let commands = self.parse_part(encoded);
        if !offer.may_wait
            && let Some(index) = self.overtakes_blocked_client(&commands)
        {
            return Refusal::Conflict(index).into();
        }
        let (mut claims, ends) = self.claims_of(&commands);
        if terms.checks_watch {
            add_watched_claims(&self.data, session, &mut claims);
        }
        if !claims.iter().map(|claim| claim.slot).chain([offer.slot]).all(|slot| self.has_whole_slot(slot)) {
            return Refusal::NotNow.into();
        }
        if let Err(refusal) = self.check_duty(&offer.duty) {
            return refusal.into();
        }
        let (is_alone, commands) = (offer.is_alone, Bytes::copy_from_slice(encoded));
        match self.data.cross_shard.hold(session.id.0, id, offer, claims, commands, self.data.now.mono) {
            Answer::Held if is_alone => {
                let taken = self.act_on_part(session, id, terms);
                if matches!(taken, Taken::Postponed(_)) {
                    self.data.cross_shard.drop_attempt(id);
                }
                taken
            }
            Answer::Refused(Refusal::Conflict(claim)) => {
                Refusal::Conflict(ends.partition_point(|end| *end <= claim)).into()
            }
            answer => Taken::Answered(answer),
        }
    }

    /// The first command of a run that could take or see what an earlier one has added for a blocked client. That client is
    /// served only after the whole part, so `RPUSH queue job` and `DEL queue` in one run would leave it without the job.
    /// Commands that add data may follow each other, or an idle worker would slow down each pipeline that fills its queue.
    fn overtakes_blocked_client(&self, commands: &[(usize, OwnedArgs)]) -> Option<usize> {
        if self.data.blocked_clients.is_empty() {
            return None;
        }
        let mut filled = BTreeSet::new();
        commands.iter().position(|(db, command)| {
            let Some(call) = Call::find(self.table, command.as_args()) else { return false };
            let has_waiter = |key: &&[u8]| self.data.blocked_clients.has_key(*db, key);
            let mut keys = call.key_names().filter(has_waiter).map(|key| (*db, key.to_vec()));
            if call.row.command.flags.has(Flag::DenyOom) {
                filled.extend(keys);
                return false;
            }
            keys.any(|key| filled.contains(&key))
        })
    }

    fn act_on_part(&mut self, session: &mut Session, id: AttemptId, terms: Terms) -> Taken {
        if let Some((offer, encoded)) = self.data.cross_shard.granted(id) {
            let (duty, commands) = (offer.duty.clone(), self.parse_part(encoded));
            if let Err(refusal) = self.check_duty(&duty) {
                return refusal.into();
            }
            if let Err(stop) = self.admit_part(session, &commands) {
                return stop;
            }
            // A read waits for the latest change of its own keys. A condition shows keys that no command reads.
            if terms.checks_watch || terms.needs_absence {
                session.shown_until = u64::MAX;
            }
            if terms.checks_watch && is_watch_broken(self, session)
                || terms.needs_absence && self.has_any_key(&commands)
            {
                return Refusal::ConditionFailed.into();
            }
        }
        self.data.cross_shard.act(id, self.data.now).map_or_else(Taken::from, Taken::Acts)
    }

    /// Checks the user's rights, the memory and the disk. A stored part runs whatever has changed since, or half a
    /// transaction would fail.
    fn admit_part(&mut self, session: &mut Session, commands: &[(usize, OwnedArgs)]) -> Result<(), Taken> {
        let refuse = |error: &[u8]| Taken::from(Refusal::Error(error.to_vec()));
        if session.user != b"default" && self.acl.user(&session.user).is_none() {
            let will_come = session.frontend.link_mut().has_shared_user;
            return Err(if will_come {
                Refusal::NotNow.into()
            } else {
                refuse(wire::UNKNOWN_USER.as_bytes())
            });
        }
        let mut calls = Vec::new();
        for (db, command) in commands {
            let row = self.table.row_of(command.as_args());
            let call =
                Call::new(row.ok_or_else(|| refuse(wire::UNKNOWN_COMMAND.as_bytes()))?, command.as_args());
            self.whole_databases.check_undisputed(*db).map_err(|_| Taken::from(Refusal::NotNow))?;
            let own_db = std::mem::replace(&mut session.db, *db);
            let permitted = self.check_permission(session, &call);
            session.db = own_db;
            permitted.map_err(|error| refuse(&error.text()))?;
            calls.push(call);
        }
        let exec = OwnedArgs::from_slices(&[b"EXEC"]);
        let request = Request::of_part(Call::find(self.table, exec.as_args()).expect("EXEC exists"), calls);
        match self.admit(&request, session) {
            Ok(()) => Ok(()),
            // These end soon, whatever becomes of the messages behind this one.
            Err(Admission::Wait(hold @ (Hold::Break | Hold::Room | Hold::Replies))) => {
                Err(Taken::Postponed(hold))
            }
            Err(Admission::Refuse(error)) if !is_about_routing(&error.text()) => Err(refuse(&error.text())),
            Err(_) => Err(Refusal::NotNow.into()),
        }
    }

    fn has_any_key(&self, commands: &[(usize, OwnedArgs)]) -> bool {
        commands.iter().any(|(db, command)| {
            let exists = |key| self.data.keyspace.db(*db).lookup(key).is_some_and(|it| !self.data.hides(it));
            Call::find(self.table, command.as_args()).is_some_and(|call| call.key_names().any(exists))
        })
    }

    fn finish_part(&mut self, session: &Session, id: AttemptId) -> Taken {
        if self.may_change(Writer::StoredPart).is_err() {
            // The proxy tries again, and would get no results if the part ran as an orphan meanwhile.
            self.data.cross_shard.attach(id, session.id.0);
            return Refusal::NotNow.into();
        }
        self.data
            .cross_shard
            .finish(id, self.data.now.mono)
            .map_or(Taken::Answered(Answer::Gone), Taken::Acts)
    }

    /// Runs an action's commands, and adds them to the stream in one transaction with its record. Their results are one array.
    fn perform(
        &mut self,
        action: Action,
        session: &mut Session,
        output: &mut Output,
        node: &mut dyn NodeControl,
        terms: Terms,
    ) {
        self.set_caller(session);
        if let Some((encoded, time)) = action.run {
            let commands = self.parse_part(&encoded);
            Reply::new(output, session.protocol).array(commands.len());
            let own = (session.db, std::mem::replace(&mut self.data.now.unix_us, time));
            session.deny_blocking = true;
            self.budget = self.data.new_budget();
            if let Some(shares) = terms.budget_shares {
                self.begin_transaction_budget(encoded.len(), shares.max(1));
            }
            for (db, command) in &commands {
                session.db = *db;
                if terms.budget_shares.is_none() {
                    self.budget = self.data.new_budget();
                }
                match self.table.row_of(command.as_args()) {
                    Some(row) => {
                        self.run_in_transaction(&Call::new(row, command.as_args()), session, output, node)
                    }
                    None => Reply::new(output, session.protocol).error(wire::UNKNOWN_COMMAND),
                }
            }
            self.transaction_budget = TransactionBudget::default();
            session.deny_blocking = false;
            (session.db, self.data.now.unix_us) = own;
        }
        if let Some(record) = action.record {
            let db = self.data.propagation.last_database();
            self.data.propagation.add(db, &record_command(&record.encode()));
        }
        self.data.propagation.finish_request();
        // Blocked clients get the released keys before the next hold does.
        self.resume_deferred_clients();
        self.notify_clients(node);
    }

    fn answer_questions(&mut self, session: &mut Session, output: &mut Output, mut questions: Vec<Question>) {
        // A deposed primary, or a former owner, would deny a decision that its successor has made.
        questions.retain(|question| self.serves_parts() && self.has_whole_slot(question.slot));
        let answers: Vec<_> =
            questions.into_iter().map(|it| (it, self.data.cross_shard.answer(it))).collect();
        // The answers must stay true after a failover, so they wait for the commit of all that this server has done.
        session.shown_until = u64::MAX;
        Reply::new(output, session.protocol).bulk(&wire::encode(&answers));
    }

    /// Ends the parts whose outcome is known, and passes free keys on. Returns the questions for other shards, and the clients
    /// whose requests have to be dispatched again.
    pub fn advance_parts(
        &mut self,
        node: &mut dyn NodeControl,
        has_ticked: bool,
    ) -> (Vec<Question>, Vec<ClientId>) {
        let now = self.data.now.mono;
        let mut questions = Vec::new();
        if self.serves_parts() {
            while self.may_change(Writer::StoredPart).is_ok()
                && let Some(action) = self.data.cross_shard.poll_action(now)
            {
                let mut nobody =
                    Session::new(ClientId(0), "orphan:0".to_owned(), String::new(), true, self.data.now);
                self.perform(action, &mut nobody, &mut Output::new(), node, Terms::default());
            }
            questions = self.data.cross_shard.poll_questions(now, has_ticked);
        }
        if !self.scripts.is_suspended() {
            self.resume_deferred_clients();
            self.notify_clients(node);
            self.data.cross_shard.serve_queue(now);
        }
        let mut woken = Vec::new();
        for notice in self.data.cross_shard.take_notices() {
            match notice {
                Notice::Wake(client) => woken.push(ClientId(client)),
                Notice::Hold { link, id, reply } => {
                    let Some(link) = self.clients.flushed_later(ClientId(link)) else { continue };
                    link.output.extend(NOTICE_PUSH);
                    Reply::new(&mut link.output, link.session.protocol).bulk(&wire::encode(&(id, reply)));
                }
            }
        }
        self.data.cross_shard.schedule(now);
        (questions, woken)
    }
}
