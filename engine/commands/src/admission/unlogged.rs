//! Reads at a primary whose append-only file lacks some writes. While an append is under way, the reply to a read of
//! their keys waits for it (`shown_keys`). While appends fail, such a read is refused. Otherwise:
//!
//! 1. A client sets a key, the append fails or hangs, and the client gets no reply.
//! 2. Other clients read the new value, and act on it.
//! 3. An operator restarts the server, and the key has its old value again.

use squall_resp::Args;
use squall_site::{Change, Record};
use squall_site_data::parse_record;
use squall_store::time_series::TimeSeries;

use super::shown_keys::reads_unnamed_keys;
use crate::node_status::Unlogged;
use crate::table::{Call, Flag, Footprint};
use crate::{CommandResult, Engine, Role};

impl Engine {
    /// Notes what a command has changed that the append-only file lacks.
    pub fn note_unlogged(&mut self, args: Args<'_>) {
        let Some(call) = Call::find(self.table, args) else { return };
        let unlogged = &mut self.node_status.unlogged;
        if call.row.full_name == "sites|record" {
            return note_site_record(args, unlogged);
        }
        unlogged.has_any_key |=
            matches!(call.row.footprint, Footprint::Flush | Footprint::FlushAll | Footprint::SwapDatabases);
        let keyspace = &self.data.keyspace;
        for key in call.key_names() {
            unlogged.keys.insert(key.to_vec());
            // A write to a time series also changes the targets of its compaction rules.
            for db in 0..keyspace.databases() {
                let series = keyspace.db(db).lookup(key).and_then(|entry| entry.collection::<TimeSeries>());
                if let Some(series) = series {
                    unlogged.keys.extend(series.rules().iter().map(|rule| rule.target.to_vec()));
                }
            }
        }
    }

    /// Refuses a call that could show a change which the append-only file lacks.
    #[inline]
    pub(crate) fn check_unlogged(&self, call: &Call<'_>) -> CommandResult {
        // A replica gets its data again after a crash, and a group shows only what a majority has logged.
        let is_refused = self.node_status.aof_write_error.is_some()
            && self.data.role == Role::Primary
            && self.node_status.group.is_none()
            && may_show(call, &self.node_status.unlogged);
        if is_refused { self.node_status.check_log() } else { Ok(()) }
    }
}

/// A site logs batches of effects in place of its clients' commands.
fn note_site_record(args: Args<'_>, unlogged: &mut Unlogged) {
    let batches = match args.get(3).and_then(|content| parse_record(args.at(2), content)) {
        Some((_, Record::Batch(batch))) => vec![batch],
        Some((_, Record::Run(batches))) => batches,
        _ => return,
    };
    for batch in &batches {
        for effect in batch.effects() {
            unlogged.has_any_key |= effect.change == Change::Flush;
            unlogged.keys.insert(effect.key.name.to_vec());
        }
    }
}

#[cold]
fn may_show(call: &Call<'_>, unlogged: &Unlogged) -> bool {
    if reads_unnamed_keys(call) {
        return unlogged.has_any_key || !unlogged.keys.is_empty();
    }
    let may_read = call.has(Flag::ReadOnly) || call.has(Flag::NoMandatoryKeys);
    may_read && call.key_names().any(|key| unlogged.has_any_key || unlogged.keys.contains(key))
}
