//! Executes the commands of the append-only file in whole units: a command, or MULTI to EXEC. Keeps the
//! position in the file and the replication offset of the dataset.

use bytes::BytesMut;
use squall_commands::stats::Stats;
use squall_commands::table::{CommandLookup, CommandTable};
use squall_commands::{Engine, NodeControl, Session};
use squall_replication::{Position, ReplId, ReplOffset};
use squall_resp::{Args, Output};
use squall_store::rdb::{Aux, NO_DATASET_ID, ReplicationAux};

use super::annotation::piece_of;
use super::scanner::{Damage, Item, Scanned, Scanner};
use crate::persistence::Mark;

pub(super) struct Replay {
    session: Session,
    /// The replies to the replayed commands, which nobody reads.
    unwanted: Output,
    scanner: Scanner,
    /// The statistics that replace the engine's during the replay, so that INFO counts only the commands of
    /// clients.
    pub stats: Stats,
    /// The file offset of the open transaction's MULTI.
    unit: Option<u64>,
    /// The replication id of the last `#ID` line.
    history: Option<ReplId>,
    /// The replication position that the files stated last. `None` once a further command has been executed,
    /// because the offset cannot be computed from the log's bytes (see `annotation`).
    position: Option<Position>,
    /// The last replication id that the files name, even if later commands have none.
    last_history: Option<ReplId>,
    /// The database that is selected at `position`.
    db: usize,
    /// The metadata of the base, and the records of a consensus group that have followed it.
    base: Aux,
    /// The pieces of the record or the lineage that is being read.
    record: Vec<u8>,
    /// The last lineage that the files have stated after the base.
    lineage: Option<String>,
    /// If writes have followed the last lineage: the offset after them, once a frame's end has stated it.
    later_write: Option<Option<u64>>,
    limits: TailLimits,
    /// The last item says that the server had given up this log.
    pub has_ended: bool,
}

/// The settings that limit what may be cut off the end of a file.
#[derive(Clone, Copy, Debug)]
pub(super) struct TailLimits {
    /// `aof-load-truncated`.
    pub truncated: bool,
    /// `aof-load-corrupt-tail-max-size`.
    pub corrupt_bytes_max: u64,
}

/// The reason why a replay has stopped early.
pub(crate) enum Replayed {
    /// The following bytes are damaged.
    Damaged(Damage),
    /// A command cannot be executed.
    Refused(String),
}

impl Replay {
    pub fn beginning(engine: &mut Engine) -> Replay {
        // A server that restarts after a crash may have writes that the new primary never got. The journal
        // records the keys that the log changes, so that the server can rewind these writes.
        engine.data.observer.journal.forget_history();
        engine.data.observer.journal.keep_history(true);
        let id = engine.clients.next_id();
        Replay {
            session: Session::primary_link(id, "append-only file".to_owned(), engine.data.now),
            unwanted: Output::new(),
            scanner: Scanner::starting_at(0),
            stats: Stats::new(CommandTable::shared()),
            unit: None,
            history: None,
            position: None,
            last_history: None,
            db: 0,
            base: Aux::default(),
            record: Vec::new(),
            lineage: None,
            later_write: None,
            has_ended: false,
            limits: TailLimits {
                truncated: engine.config.aof_load_truncated,
                corrupt_bytes_max: engine.config.aof_load_corrupt_tail_bytes_max,
            },
        }
    }

    /// Takes the metadata and the replication position of the base that has been read.
    pub fn take_base(&mut self, aux: Aux) {
        self.base = aux;
        let Some(aux) = &self.base.replication else { return };
        let id = ReplId::parse(aux.id.as_bytes());
        self.position = id.map(|id| Position { id, offset: ReplOffset(aux.offset) });
        self.db = aux.stream_db.unwrap_or(0) as usize;
    }

    /// Prepares for a file whose commands begin at `offset`. Each file starts in database 0.
    pub fn begin_file(&mut self, offset: u64) {
        self.scanner = Scanner::starting_at(offset);
        // Only Squall writes a dataset id, so the commands after such a base are expected in frames. That
        // lets the loader recognise a torn end even in the first frame of a file.
        if self.base.dataset_id.is_some() {
            self.scanner.expect_frames();
        }
        self.session.db = 0;
    }

    /// The file offset at which the open frame begins.
    pub fn frame_start(&self) -> Option<u64> {
        self.scanner.frame_start()
    }

    /// How many bytes of the file are known to have been durable. None if another server wrote its end.
    pub fn synced_bytes(&self) -> Option<u64> {
        self.scanner.synced_bytes()
    }

    /// Position of the next item in the file.
    pub fn offset(&self) -> u64 {
        self.scanner.offset()
    }

    /// How many more bytes the current item needs, if it says so.
    pub fn bytes_wanted(&self, input_len: usize) -> usize {
        self.scanner.bytes_wanted(input_len)
    }

    /// The file offset at which the open transaction begins.
    pub fn unfinished(&self) -> Option<u64> {
        self.unit
    }

    pub fn forget_unfinished(&mut self) {
        self.unit = None;
        self.session.transaction = None;
    }

    /// Allows a torn end to be cut off, whatever `aof-load-truncated` says.
    pub fn accept_torn_end(&mut self) {
        self.limits.truncated = true;
    }

    pub fn tail_limits(&self) -> TailLimits {
        self.limits
    }

    /// The dataset's id and its replication offset, if they are known.
    pub fn aux(&self) -> Aux {
        let replication = self.position.map(|position| ReplicationAux {
            stream_db: Some(self.db as u64),
            id: position.id.to_string(),
            offset: position.offset.0,
        });
        let mut aux = Aux { replication, ..self.base.clone() };
        // The replication id also counts promotions, so it is kept even if the offset is unknown.
        let of_base = self.base.replication.as_ref().map(|position| position.id.clone());
        if let Some(id) = self.last_history.map(|id| id.to_string()).or(of_base) {
            Mark::History.put(&mut aux, &id);
        }
        if let Some(lineage) = &self.lineage {
            Mark::Lineage.put(&mut aux, lineage);
        }
        if let Some(offset) = self.later_write {
            Mark::LaterWrite.put(&mut aux, &offset.map_or("-".to_owned(), |offset| offset.to_string()));
        }
        aux
    }

    /// Executes all complete commands of `input`, and removes them from it.
    pub fn execute(
        &mut self,
        engine: &mut Engine,
        control: &mut dyn NodeControl,
        input: &mut BytesMut,
    ) -> Result<(), Replayed> {
        crate::input::consume(engine, input, |engine, input| self.execute_all(engine, control, input))
    }

    /// Executes the complete commands of `input`. Returns the number of bytes consumed, even after an error.
    fn execute_all(
        &mut self,
        engine: &mut Engine,
        control: &mut dyn NodeControl,
        input: &[u8],
    ) -> (usize, Result<(), Replayed>) {
        std::mem::swap(&mut engine.stats, &mut self.stats);
        let mut passed = 0;
        let result = loop {
            let rest = &input[passed..];
            match self.scanner.look(rest) {
                Err(damage) => break Err(Replayed::Damaged(damage)),
                Ok(Scanned::Incomplete) => break Ok(()),
                Ok(Scanned::Item { item, len }) => {
                    if let Err(reason) = self.take(engine, control, item, rest) {
                        break Err(Replayed::Refused(format!("{reason} at byte {}", self.scanner.offset())));
                    }
                    self.scanner.pass(item, &rest[..len]);
                    passed += len;
                }
            }
        };
        std::mem::swap(&mut engine.stats, &mut self.stats);
        engine.data.observer.journal.trim();
        (passed, result)
    }

    fn take(
        &mut self,
        engine: &mut Engine,
        control: &mut dyn NodeControl,
        item: Item,
        rest: &[u8],
    ) -> Result<(), String> {
        self.has_ended = item == Item::Ended;
        match item {
            Item::Record => match piece_of(rest) {
                [] => {
                    let text = String::from_utf8(std::mem::take(&mut self.record));
                    self.base.attachments.group_records.extend(text.ok());
                }
                piece => self.record.extend_from_slice(piece),
            },
            Item::Lineage => match piece_of(rest) {
                [] => {
                    self.lineage = String::from_utf8(std::mem::take(&mut self.record)).ok();
                    self.later_write = None;
                }
                piece => self.record.extend_from_slice(piece),
            },
            // A record lies within one frame of commands, so these pieces are left of a torn one.
            Item::Synced(_) => self.record.clear(),
            Item::Time(_) | Item::Role { .. } | Item::Ended | Item::Other => {}
            Item::DatasetId(dataset_id) => {
                self.base.dataset_id = Some(dataset_id.map_or(NO_DATASET_ID.to_owned(), |id| id.to_string()));
            }
            Item::History(id) => {
                self.history = id;
                self.last_history = id.or(self.last_history);
                // A position under another replication id is obsolete. The next `#AT` states the new one.
                self.position = self.position.filter(|position| Some(position.id) == id);
            }
            Item::Offset(offset) => {
                // Within a transaction, the offset would cover commands that are only queued so far.
                let known = self.history.zip(offset).filter(|_| self.unit.is_none());
                self.position = known.map(|(id, offset)| Position { id, offset: ReplOffset(offset) });
                if let Some(unknown @ None) = &mut self.later_write {
                    *unknown = known.map(|(_, offset)| offset);
                }
            }
            Item::Command => {
                // A SELECT is no write. It may have preceded a message of a sentinel, which is not logged.
                if !self.scanner.args(rest).at(0).eq_ignore_ascii_case(b"SELECT") {
                    self.later_write = Some(None);
                }
                let begins = self.scanner.offset();
                if let Some(position) = self.position.filter(|_| self.unit.is_none()) {
                    engine.data.observer.journal.reached(position.offset.0);
                }
                self.execute_one(engine, control, rest)?;
                match self.session.transaction {
                    Some(_) => self.unit = self.unit.or(Some(begins)),
                    None => {
                        self.unit = None;
                        self.position = None;
                        self.db = self.session.db;
                    }
                }
            }
        }
        Ok(())
    }

    /// Executes a command. An unknown command, or a database that does not exist, ends the load, because
    /// later commands depend on it. Other errors were errors when the command was logged.
    fn execute_one(
        &mut self,
        engine: &mut Engine,
        control: &mut dyn NodeControl,
        rest: &[u8],
    ) -> Result<(), String> {
        let args = self.scanner.args(rest);
        let succeeds = engine.replay(&mut self.session, &mut self.unwanted, args, control);
        if self.session.close_after_reply {
            return Err("a transaction is too long (client-query-buffer-limit)".to_owned());
        }
        if succeeds { Ok(()) } else { check_failed_command(engine, args) }
    }
}

/// Returns an error if the failure of this command has to end the load.
fn check_failed_command(engine: &Engine, args: Args<'_>) -> Result<(), String> {
    let name = args.at(0).escape_ascii();
    // Once a site has a dataset, the transactions in its log consist of records.
    let logs_records = engine.site.iter().flat_map(|site| &site.ranges).any(|range| range.ledger().is_some());
    match engine.table.find(args) {
        CommandLookup::Row(row) if row.full_name == "select" => {
            Err("a database that does not exist is selected".to_owned())
        }
        CommandLookup::Row(row)
            if row.full_name == "sites|record" || logs_records && row.full_name == "exec" =>
        {
            Err("a record of a site cannot be applied".to_owned())
        }
        CommandLookup::Row(_) => Ok(()),
        _ => Err(format!("the command '{name}' does not exist here")),
    }
}
