//! The replica's side of a rewind. The replica names the keys that it has changed since the histories parted.
//! It then replaces all keys that differ in one turn, so that no client sees a mixture of the two histories.

use std::collections::BTreeSet;

use bytes::{Bytes, BytesMut};
use squall_commands::config::Config;
use squall_commands::cross_shard::protocol::Record;
use squall_commands::cross_shard::{record_command, record_in};
use squall_commands::{Engine, NodeControl, Session};
use squall_replication::{Position, ReplOffset, last_common_position};
use squall_resp::{Args, Limits, Output, Parsed, RequestParser, encode_command};
use squall_store::rdb;

use super::super::Replication;
use super::CHANGES_BYTES_MAX;
use crate::effect::Effects;
use crate::key_copy::{KeyCopier, KeyInDb};
use crate::persistence::{Persistence, Recorded};

/// The first command of the changes. The database that the stream has selected follows, and the records of a
/// group.
pub(super) const HEADER: [&[u8]; 2] = [b"REPLCONF", b"REWIND"];

/// A replica that has changed more keys requests the whole dataset.
const OWN_KEYS_MAX: usize = 200_000;
/// A replica with more entries in its journal requests the whole dataset, because it reads them in one turn.
const OWN_CHANGES_MAX: usize = 500_000;

/// Changes that are being received.
pub(crate) struct IncomingChanges {
    position: Position,
    input: BytesMut,
}

/// Changes that are complete and can be executed.
pub(crate) struct Changes {
    position: Position,
    /// The commands after the header.
    commands: Bytes,
    stream_db: usize,
    group_records: Vec<String>,
}

impl IncomingChanges {
    /// Returns `None` if the changes are too long: longer than a primary sends, or than a restart could read
    /// from the append-only file as one transaction.
    pub fn new(config: &Config, position: Position, length_bytes: Option<u64>) -> Option<IncomingChanges> {
        let bytes_max = config.client_query_buffer_bytes_max.min(4 * CHANGES_BYTES_MAX as u64) / 2;
        let length_bytes = length_bytes.filter(|bytes| *bytes <= bytes_max);
        length_bytes.map(|_| IncomingChanges { position, input: BytesMut::new() })
    }

    pub fn take(&mut self, bytes: &[u8]) {
        self.input.extend_from_slice(bytes);
    }

    /// Checks the complete changes before any is executed. A failure halfway would leave a dataset that
    /// belongs to neither history.
    pub fn finish(self, engine: &Engine) -> Result<Changes, String> {
        let IncomingChanges { position, input } = self;
        let mut parser = RequestParser::new();
        let mut read = 0;
        let mut header = None;
        while read < input.len() {
            let rest = &input[read..];
            let consumed = match parser.parse(rest, &Limits::OF_SERVERS) {
                Ok(Parsed::Command { consumed }) => consumed,
                _ => return Err("they are no sequence of commands".to_owned()),
            };
            let args = parser.args(rest);
            if header.is_none() {
                let is_header = HEADER.iter().enumerate().all(|(at, word)| args.get(at) == Some(word));
                let stream_db = args.get(2).and_then(|db| std::str::from_utf8(db).ok()?.parse().ok());
                let stream_db: usize = stream_db.filter(|_| is_header).ok_or("they have no header")?;
                let records = args.skip(3).iter().map(|record| String::from_utf8_lossy(record).into_owned());
                header = Some((stream_db, records.collect(), consumed));
            } else {
                check_command(engine, args)?;
            }
            read += consumed;
        }
        let (stream_db, group_records, header_bytes) = header.ok_or("they are empty")?;
        let stream_db = stream_db.min(engine.data.keyspace.databases() - 1);
        let mut commands = input.freeze().slice(header_bytes..);
        // The changes have the primary's whole table of requests across shards.
        if engine.data.cross_shard.table_bytes() > 0 {
            let mut cleared = BytesMut::new();
            encode_command(&mut cleared, record_command(&Record::Cleared.encode()).into_iter());
            cleared.extend_from_slice(&commands);
            commands = cleared.freeze();
        }
        Ok(Changes { position, commands, stream_db, group_records })
    }
}

impl Changes {
    /// Replaces the keys. Returns the database that is selected afterwards.
    pub fn execute(&self, engine: &mut Engine, control: &mut dyn NodeControl) -> usize {
        let mut session =
            Session::primary_link(engine.clients.next_id(), "rewind".to_owned(), engine.data.now);
        let mut parser = RequestParser::new();
        let mut discarded = Output::new();
        let mut read = 0;
        while read < self.commands.len() {
            let rest = &self.commands[read..];
            let Ok(Parsed::Command { consumed }) = parser.parse(rest, &Limits::OF_SERVERS) else {
                unreachable!("they were checked")
            };
            engine.replay(&mut session, &mut discarded, parser.args(rest), control);
            read += consumed;
        }
        session.db
    }
}

/// Checks that a command is one of those that copy a key, and that its value or database is valid here.
fn check_command(engine: &Engine, args: Args<'_>) -> Result<(), String> {
    match args.at(0) {
        b"RESTORE" if args.len() >= 4 => {
            let value = rdb::restore(args.at(3), engine.data.keyspace.limits());
            value.map(drop).map_err(|error| error.to_string())
        }
        b"SELECT" => {
            let db = args.get(1).and_then(|db| std::str::from_utf8(db).ok()?.parse::<usize>().ok());
            let is_known = db.is_some_and(|db| db < engine.data.keyspace.databases());
            if is_known { Ok(()) } else { Err("one is in a database that does not exist here".to_owned()) }
        }
        // SUBSTR carries the metadata of a Memcached item.
        b"DEL" | b"BLESS" | b"SUBSTR" => Ok(()),
        _ if record_in(args).is_some() => Ok(()),
        other => Err(format!("'{}' copies no key", other.escape_ascii())),
    }
}

impl Replication {
    /// Returns the last position that this server shares with a primary whose ids are `theirs`, and the keys
    /// that it may have changed since. Returns `None` if either is unknown.
    pub(in super::super) fn changed_since_common_position(
        &self,
        engine: &Engine,
        theirs: &[Position],
    ) -> Option<(Position, BTreeSet<KeyInDb>)> {
        let from = last_common_position(&self.primary.ids(), theirs)?;
        Some((from, Self::keys_changed_since(engine, from.offset)?))
    }

    /// The keys that this server may have changed after `offset`; None if that cannot be told.
    fn keys_changed_since(engine: &Engine, offset: ReplOffset) -> Option<BTreeSet<KeyInDb>> {
        let mut changed = KeyCopier::since(engine, offset.0).ok()?;
        let is_read = changed.read(engine, OWN_CHANGES_MAX).ok()?;
        if !is_read {
            return None;
        }
        (changed.keys.len() <= OWN_KEYS_MAX).then_some(changed.keys)
    }

    /// The keys have been replaced: this server is at the primary's position.
    pub fn rewound(
        &mut self,
        engine: &mut Engine,
        persistence: &mut Persistence,
        effects: &mut Effects,
        changes: Changes,
        selected_db: usize,
    ) {
        let Changes { position, commands, stream_db, group_records } = changes;
        self.report_discard(effects, Some(position));
        let now = engine.data.now.mono;
        let link = self.role.link();
        let had_own_writes = link.is_some_and(|link| link.has_own_writes);
        let their_lineage = link.and_then(|link| link.accepted_lineage.clone());
        self.adopt_history(engine, persistence, effects, (position, their_lineage), false);
        engine.data.observer.journal.forget_history();
        engine.data.observer.journal.reached(position.offset.0);
        // The new history has detached this server's replicas, so this aborts a transfer to them.
        self.advance_full_sync(engine, effects);
        self.stream_db = stream_db;
        for text in &group_records {
            persistence.log.note_record(text);
        }
        self.new_dataset = Some(group_records);
        // In the append-only file the changes are one transaction, so that a torn end leaves none of them.
        let mut unit = BytesMut::from(&b"*1\r\n$5\r\nMULTI\r\n"[..]);
        unit.extend_from_slice(&commands);
        unit.extend_from_slice(b"*1\r\n$4\r\nEXEC\r\n");
        let begins_in = Some(0);
        let ends_in = Some(selected_db);
        persistence.log.went_back();
        let recorded = Recorded {
            stream: &[unit.freeze()],
            unlogged: &[],
            begins_in,
            ends_in,
            position: Some(position),
        };
        persistence.record(engine, effects, &recorded);
        // The lineage follows the changes, so that a torn end cannot leave it with the data from before them.
        self.log_lineage(engine, persistence);
        if self.rules().is_some_and(|rules| rules.has_unsaved_sync()) {
            persistence.log.sync_soon();
        }
        let loss = if had_own_writes { ", without the writes that the primary never got" } else { "" };
        effects.notice(format!("This server is at {position}{loss}"));
        if let Some(link) = self.role.link_mut() {
            link.data_replaced(stream_db, now);
        }
        self.note_sync(engine, effects);
        self.poll_upstream(engine, persistence, effects);
        self.serve(engine, effects);
    }
}
