//! What a shard does for requests across shards beside answering their messages: its periodic work, the pause for a backup,
//! and keeping members out that would ignore its table.

use squall_clock::{Mono, Nanos};
use squall_commands::{ClientId, CommandError, CommandResult, Engine, Hold, Session};
use squall_resp::Reply;
use squall_store::{Slot, parse_i64};

use super::subsystems::Subsystems;
use crate::effect::Effect;

/// The longest time for which one request of a backup stops new parts.
const SETTLING_MAX: Nanos = Nanos::from_secs(10);
/// How long no new part is stored after an older member was turned away. It asks again sooner than that.
const OLDER_MEMBER_WAIT: Nanos = Nanos::from_secs(3);

#[derive(Default)]
pub(crate) struct CrossShard {
    /// When an older member last asked for the stream: how many records there had been, and where the stream ended.
    seen_by_older_member: (u64, u64),
    has_told_of_overdue_part: bool,
}

impl Subsystems {
    pub(super) fn advance_cross_shard(&mut self, engine: &mut Engine) {
        if !engine.config.cluster_enabled && engine.serves_as_primary() {
            self.discard_table(engine);
        }
        let now = engine.data.now.mono;
        let last_heard = |link| match engine.clients.get(ClientId(link)).map(|client| &client.session) {
            None => Mono(0),
            // This server may not be reading from the link.
            Some(it) if it.is_postponed || self.effects.gate.holds(it) || engine.scripts.is_suspended() => {
                now
            }
            Some(it) => it.last_interaction.max(it.last_seen_waiting),
        };
        let has_ticked = engine.data.cross_shard.tick(now, last_heard);
        let (questions, woken) = engine.advance_parts(self, has_ticked);
        for id in woken {
            if matches!(self.waiters.hold_of(id), Some(Hold::Keys { .. })) {
                self.waiters.forget(id);
                self.effects.push(Effect::WakeClient(id));
            }
        }
        if !questions.is_empty() {
            self.proxy.send_questions(engine, &mut self.effects, questions);
        }
        let home = silent_home(engine);
        if !std::mem::replace(&mut self.cross_shard.has_told_of_overdue_part, home.is_some())
            && let Some(home) = home
        {
            self.effects.warning(format!(
                "Keys are blocked by a request across shards whose outcome only the shard of {home} knows. They are \
                 released when that shard has a primary that answers"
            ));
        }
    }

    /// Empties the table of a shard's data that has left its cluster. Nobody could be asked for an outcome here.
    fn discard_table(&mut self, engine: &mut Engine) {
        let parts = engine.data.cross_shard.counts().parts;
        if parts > 0 {
            self.effects.warning(format!(
                "This data comes from a shard of a cluster, and lacks its writes of {parts} requests across shards that \
                 were under way. Other shards may have theirs"
            ));
        }
        engine.data.cross_shard.clear();
    }

    /// Executes `REPLCONF settle-parts`. A backup of all shards is whole only if none of them has a stored part.
    pub(super) fn settle_parts(
        &mut self,
        engine: &mut Engine,
        time: &[u8],
        reply: &mut Reply<'_>,
    ) -> CommandResult {
        let milliseconds =
            parse_i64(time).and_then(|it| u64::try_from(it).ok()).ok_or(CommandError::NotAnInteger)?;
        let participant = &mut engine.data.cross_shard;
        match milliseconds.min(SETTLING_MAX.as_millis()) {
            0 => participant.reopen(),
            milliseconds => participant.close_all(engine.data.now.mono + Nanos::from_millis(milliseconds)),
        }
        reply.integer(participant.counts().parts as i64);
        Ok(())
    }

    /// Lets a member of an earlier release have the stream only when the table is empty for good. Otherwise:
    ///
    /// 1. That member gets the record of a stored part, and ignores it.
    /// 2. It is elected, and the part never runs, although the home has decided.
    pub(super) fn check_older_member(&mut self, engine: &mut Engine, session: &Session) -> CommandResult {
        if !self.replication.is_older_member(session.id) {
            return Ok(());
        }
        let participant = &mut engine.data.cross_shard;
        let seen = &mut self.cross_shard.seen_by_older_member;
        if seen.0 != participant.records_applied() {
            *seen = (participant.records_applied(), self.replication.offset());
        }
        let end_of_records = seen.1;
        if participant.table_bytes() == 0 && self.awaited_commit(end_of_records).is_none() {
            return Ok(());
        }
        participant.close_all(engine.data.now.mono + OLDER_MEMBER_WAIT);
        Err(CommandError::line(
            "NOMASTERLINK This shard is finishing requests across shards, which your release does not know",
        ))
    }
}

/// The primary whose silence has kept keys of this shard blocked for long, or else the slot that has none.
pub(super) fn silent_home(engine: &Engine) -> Option<String> {
    let slot = Slot::checked(engine.data.cross_shard.overdue_home(engine.data.now.mono)?.into())?;
    let routing = engine.routing.as_deref()?;
    Some(match routing.owner(slot) {
        squall_commands::cluster::SlotOwner::OtherNode(number) => {
            let (host, port) = routing.address(number);
            squall_base::Address { host, port }.to_string()
        }
        _ => format!("slot {slot}"),
    })
}
