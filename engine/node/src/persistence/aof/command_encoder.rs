//! A snapshot as commands: the base of an append-only file with `aof-use-rdb-preamble no`. Any server may
//! load it, so the keys have their portable form.

use bytes::{Bytes, BytesMut};
use squall_replication::ReplId;
use squall_resp::encode_command;
use squall_store::Keyspace;
use squall_store::access_clock::AccessClock;
use squall_store::rdb::{Attachments, Aux, LoadOptions, Loader, Loading, RdbError, ReplicationAux};

use super::annotation::{
    begin_frame, end_frame, put_created, put_dataset_id, put_history, put_lineage, put_place,
};
use crate::key_copy::{Form, put_entry};
use crate::persistence::Mark;

/// Turns pieces of a snapshot into commands.
pub(crate) struct CommandEncoder {
    loader: Loader,
    input: BytesMut,
    /// The keys that have been decoded from the current piece. They are dropped as soon as they are encoded,
    /// so that the dataset is never in memory twice.
    entries: Keyspace,
    selected: Option<usize>,
    /// The replication position of the snapshot, which is written at the end of the base. It includes the
    /// selected database, on which the next command of the stream may rely.
    position: Option<ReplicationAux>,
    /// The lineage, which follows the base's commands, so that they do not count as later writes.
    lineage: Option<String>,
    /// Commands that have not been handed out.
    commands: BytesMut,
}

impl CommandEncoder {
    /// Creates an encoder for the snapshot with the metadata `aux`. `entries` must be an empty keyspace with
    /// the same settings as the dataset's.
    pub fn beginning(entries: Keyspace, aux: &Aux) -> CommandEncoder {
        let mut commands = BytesMut::new();
        if let Some(dataset_id) = aux.dataset_id.as_deref() {
            put_dataset_id(&mut commands, dataset_id);
            put_created(&mut commands, aux.created_s);
        }
        if let Some(place) = Mark::Place.of(aux) {
            put_place(&mut commands, place);
        }
        if let Some(history) = Mark::History.of(aux) {
            put_position(history, None, &mut commands);
        }
        put_attachments(&aux.attachments, &mut commands);
        let options =
            LoadOptions { drop_expired_at: None, verify_checksum: false, access_clock: AccessClock::Off };
        CommandEncoder {
            loader: Loader::new(options),
            input: BytesMut::new(),
            entries,
            selected: None,
            position: aux.replication.clone(),
            lineage: Mark::Lineage.of(aux).map(str::to_owned),
            commands,
        }
    }

    /// The commands for all keys that are complete with this piece.
    pub fn take(&mut self, piece: &Bytes) -> Result<Bytes, RdbError> {
        self.input.extend_from_slice(piece);
        let loading = self.loader.feed(&mut self.input, &mut self.entries)?;
        for db in 0..self.entries.databases() {
            if !self.entries.db(db).is_empty() {
                self.select(db);
                for entry in self.entries.db(db).iter() {
                    put_entry(entry, Form::Portable, &mut self.commands);
                }
                drop(self.entries.flush(db));
            }
        }
        if matches!(loading, Loading::Done(_)) {
            let position = self.position.take();
            if let Some(position) = &position {
                self.select(position.stream_db.unwrap_or(0) as usize);
            }
            if let Some(lineage) = self.lineage.take() {
                put_lineage(&mut self.commands, &lineage);
            }
            // Backups read the position from the last lines of the base.
            if let Some(position) = position {
                put_position(&position.id, Some(position.offset), &mut self.commands);
            }
        }
        Ok(self.commands.split().freeze())
    }

    fn select(&mut self, db: usize) {
        if self.selected.replace(db) != Some(db) {
            put(&mut self.commands, &[b"SELECT", db.to_string().as_bytes()]);
        }
    }
}

/// Writes an empty frame of commands that states the replication offset. Without it, a member of a consensus
/// group would not know after a restart how far its data goes.
fn put_position(id: &str, offset: Option<u64>, commands: &mut BytesMut) {
    let start = commands.len();
    begin_frame(commands);
    put_history(commands, ReplId::parse(id.as_bytes()));
    end_frame(commands, start, 0, offset);
}

/// Writes the commands that restore functions, indexes, a delayed flush, slot migrations and requests across shards. The records of a consensus group
/// are left out because `group.conf` has them. A site never writes a base as commands.
fn put_attachments(attachments: &Attachments, commands: &mut BytesMut) {
    let Attachments {
        functions,
        slot_migrations,
        group_records: _,
        cross_shard,
        site: _,
        stream_gaps: _,
        indexes,
        graphs: _,
        delayed_flush,
        author: _,
    } = attachments;
    for code in functions {
        put(commands, &[b"FUNCTION", b"LOAD", code]);
    }
    for command in indexes {
        put(commands, &command.iter().map(Vec::as_slice).collect::<Vec<_>>());
    }
    if delayed_flush.is_some() {
        squall_store::rdb::DelayedFlush::with_command(*delayed_flush, |command| put(commands, command));
    }
    for record in cross_shard {
        put(commands, &squall_commands::cross_shard::record_command(record));
    }
    for record in slot_migrations.iter().filter(|line| !Mark::is_mark(line)) {
        let words = ["CLUSTER", "SYNCSLOTS", "NOTE"].into_iter().chain(record.split(' '));
        put(commands, &words.map(str::as_bytes).collect::<Vec<_>>());
    }
}

fn put(commands: &mut BytesMut, words: &[&[u8]]) {
    encode_command(commands, words.iter().copied());
}

#[cfg(test)]
mod tests {
    use squall_store::Partitioning;

    use super::*;

    #[test]
    fn what_travels_beside_the_keys_is_in_the_base() {
        let attachments = Attachments {
            site: Default::default(),
            stream_gaps: Default::default(),
            functions: vec!["#!lua name=a".into()],
            slot_migrations: vec!["job IMPORTING peer 1 2".to_owned()],
            group_records: Vec::new(),
            cross_shard: vec!["record".into()],
            indexes: vec![vec![b"FT.CREATE".to_vec(), b"i".to_vec()]],
            graphs: Default::default(),
            author: Default::default(),
            delayed_flush: None,
        };
        let aux = Aux { attachments, ..Aux::default() };
        let mut encoder = CommandEncoder::beginning(Keyspace::new(1, 0, Partitioning::ByHash), &aux);
        let mut expected = BytesMut::new();
        put(&mut expected, &[b"FUNCTION", b"LOAD", b"#!lua name=a"]);
        put(&mut expected, &[b"FT.CREATE", b"i"]);
        put(&mut expected, &[b"PING", b"record"]);
        put(&mut expected, &[b"CLUSTER", b"SYNCSLOTS", b"NOTE", b"job", b"IMPORTING", b"peer", b"1", b"2"]);
        assert_eq!(encoder.take(&Bytes::new()).unwrap(), expected);
    }
}
