//! Ordinary requests wait for the keys that a request across shards holds. Reads wait too. Otherwise:
//!
//! 1. A transfer from `a` to `b` is decided, and the shard of `a` has run its part.
//! 2. A client reads the new value of `a`, and then the old value of `b`.

use squall_commit::{Admitted, Claim};
use squall_dataset::held_keys::name_of_key;
use squall_store::{SLOT_COUNT, parse_i64, slot_of};

use super::Admission;
use crate::request::Request;
use crate::table::{Call, Flag};
use crate::{Dataset, Engine, Hold, Role, Session, database_selected_by};

/// Adds what a command may access in the database `db`.
pub(crate) fn add_claims(data: &Dataset, call: &Call<'_>, db: usize, claims: &mut Vec<Claim>) {
    let is_exclusive = call.has(Flag::Write) || call.row.command.flags.is_writing_script();
    let whole = data.slot_of_database(db).filter(|_| !call.has(Flag::PubSub));
    // A command cannot wait halfway, so one that finds keys by itself needs all keys of its slot.
    let names_all_keys = !reaches_unnamed_keys(call);
    if let Some(slot) = whole.filter(|_| !names_all_keys) {
        claims.push(Claim { slot: slot.number(), key: None, is_exclusive });
    }
    claims.extend(call.key_names().map(|key| Claim {
        slot: whole.unwrap_or_else(|| slot_of(key)).number(),
        key: names_all_keys.then(|| name_of_key(key)),
        is_exclusive,
    }));
}

/// Adds the keys that the session watches, which its EXEC reads.
pub(crate) fn add_watched_claims(data: &Dataset, session: &Session, claims: &mut Vec<Claim>) {
    claims.extend(data.watches.keys_of(session.id).iter().map(|watched| Claim {
        slot: data.slot_of_key(watched.db, &watched.key).number(),
        key: Some(name_of_key(&watched.key)),
        is_exclusive: false,
    }));
}

/// True of scripts, of the patterns of SORT, and of time series, whose rules lead to other series.
fn reaches_unnamed_keys(call: &Call<'_>) -> bool {
    let is_pattern = |word: &[u8]| word.eq_ignore_ascii_case(b"by") || word.eq_ignore_ascii_case(b"get");
    match call.row.command.name {
        "sort" | "sort_ro" => call.args.iter().any(is_pattern),
        name => call.has(Flag::NoMandatoryKeys) || name.starts_with("ts."),
    }
}

/// The slot that a CLUSTER SETSLOT may take from this node.
fn slot_given_away(call: &Call<'_>) -> Option<u16> {
    let gives = |step: &[u8]| step.eq_ignore_ascii_case(b"migrating") || step.eq_ignore_ascii_case(b"node");
    let is_such = call.row.full_name == "cluster|setslot" && call.args.get(3).is_some_and(gives);
    let number = call.args.get(2).filter(|_| is_such).and_then(parse_i64)?;
    u16::try_from(number).ok().filter(|number| usize::from(*number) < SLOT_COUNT)
}

impl Engine {
    /// Makes a request wait if it conflicts with a hold or a stored part.
    #[cold]
    pub(super) fn await_held_keys(
        &mut self,
        request: &Request<'_>,
        session: &Session,
    ) -> Result<(), Admission> {
        // A replica shows what it has, and a request within MULTI is only queued or refused.
        if self.data.role != Role::Primary
            || session.transaction.is_some() && !request.call.has(Flag::RunsTransaction)
        {
            return Ok(());
        }
        let (client, now) = (session.id.0, self.data.now.mono);
        let (mut claims, mut db, mut needs_change) = (Vec::new(), session.db, false);
        for call in request.calls().iter().filter(|call| !call.has(Flag::PubSub)) {
            db = database_selected_by(&self.data, call.args).unwrap_or(db);
            add_claims(&self.data, call, db, &mut claims);
            let participant = &mut self.data.cross_shard;
            needs_change |= call.row.command.writes_beyond_keys() && !participant.yield_all_keys(now)
                || slot_given_away(call).is_some_and(|slot| !participant.vacate(&[slot], now));
        }
        if request.call.has(Flag::RunsTransaction) {
            add_watched_claims(&self.data, session, &mut claims);
        }
        let participant = &mut self.data.cross_shard;
        let admitted = match needs_change {
            true => participant.await_change(client, now),
            false => participant.admit(client, claims, now),
        };
        if admitted == Admitted::Now {
            return Ok(());
        }
        // These requests go back to their proxy, which can see the client leave, and gives up after `proxy-timeout`. Other
        // requests share the link, so it must not stand still for long.
        let is_late =
            session.frontend.uses_proxy() || session.frontend.is_link() && admitted == Admitted::Late;
        if is_late {
            participant.leave_queue(client);
        }
        Err(Admission::Wait(Hold::Keys { is_late }))
    }

    /// Whether a command that cannot wait, such as a script's, has to leave its keys alone for now.
    #[inline]
    pub(crate) fn meets_held_keys(&mut self, call: &Call<'_>, db: usize) -> bool {
        if !self.data.cross_shard.is_active() || self.data.role != Role::Primary || call.has(Flag::PubSub) {
            return false;
        }
        let mut claims = Vec::new();
        add_claims(&self.data, call, db, &mut claims);
        let participant = &mut self.data.cross_shard;
        participant.conflicts_with(&claims)
            || call.row.command.writes_beyond_keys() && !participant.yield_all_keys(self.data.now.mono)
    }
}
