//! What a shard's replicas have to know of migrations. A record has its place among the writes, as
//! `CLUSTER SYNCSLOTS NOTE` in the replication stream and the append-only file. Snapshots keep the records in
//! a field.
//!
//! ```text
//!   NOTE job IMPORTING|TAKING|GRANTED peer first last [first last ...]
//!   NOTE job OVER
//!   NOTE whole-databases [number ...]
//!   NOTE index:name|alias:name version
//! ```
//! A replica that does not know NOTE answers with an error that nobody reads.

use squall_cluster::{JobId, MigrationRecord, NodeId, RecordKind, parse_slots};
use squall_commands::cluster::WHOLE_DATABASES_NOTE;
use squall_commands::search::is_definition_version;
use squall_commands::{CommandError, CommandResult, Engine, Session};
use squall_resp::Args;

const KINDS: [(&str, RecordKind); 3] =
    [("IMPORTING", RecordKind::Importing), ("TAKING", RecordKind::Taking), ("GRANTED", RecordKind::Granted)];

/// Keeps a record, and appends it to the replication stream.
pub(crate) fn write(engine: &mut Engine, job: JobId, record: Option<&MigrationRecord>) {
    keep(engine, job, record);
    let note = format!("CLUSTER SYNCSLOTS NOTE {job} {}", record.map_or("OVER".to_owned(), text_of));
    engine.propagate_own_command(&note.split(' ').map(str::as_bytes).collect::<Vec<_>>());
}

/// Applies a record from the primary's stream or from the append-only file.
pub(crate) fn replay(engine: &mut Engine, session: &Session, args: Args<'_>) -> CommandResult {
    if !session.is_primary_link() {
        return Err(CommandError::line("ERR Notes are made by a primary for its replicas"));
    }
    engine.data.observer.journal.record_beyond_keys();
    let text = |word: &[u8]| String::from_utf8_lossy(word).into_owned();
    let words: Vec<String> = args.iter().skip(3).map(text).collect();
    let Some(job) = words.first() else { return Err(CommandError::Syntax) };
    let rest = words[1..].join(" ");
    match (parse(job, &rest), rest.as_str()) {
        (Some(_), _) => drop(engine.slot_migration_notes.insert(job.clone(), rest)),
        (None, _) if job == WHOLE_DATABASES_NOTE || is_definition_version(job, &rest) => {
            drop(engine.slot_migration_notes.insert(job.clone(), rest))
        }
        (None, "OVER") => drop(engine.slot_migration_notes.remove(job)),
        (None, _) => return Err(CommandError::Syntax),
    }
    Ok(())
}

/// Keeps a record for snapshots; `None` deletes it.
pub(crate) fn keep(engine: &mut Engine, job: JobId, record: Option<&MigrationRecord>) {
    engine.data.observer.journal.record_beyond_keys();
    match record {
        Some(record) => engine.slot_migration_notes.insert(job.to_string(), text_of(record)),
        None => engine.slot_migration_notes.remove(&job.to_string()),
    };
}

fn text_of(record: &MigrationRecord) -> String {
    let kind = KINDS.iter().find(|(_, kind)| *kind == record.kind).expect("all kinds have a name").0;
    let mut text = format!("{kind} {}", record.peer);
    for (first, last) in record.slots.ranges() {
        text += &format!(" {first} {last}");
    }
    text
}

pub(crate) fn parse(job: &str, rest: &str) -> Option<(JobId, MigrationRecord)> {
    let mut words = rest.split(' ');
    let kind = words.next()?;
    let kind = KINDS.iter().find(|(name, _)| *name == kind)?.1;
    let peer = NodeId::parse(words.next()?.as_bytes())?;
    let slots = parse_slots(&words.map(str::as_bytes).collect::<Vec<_>>())?;
    Some((JobId::parse(job.as_bytes())?, MigrationRecord { kind, peer, slots }))
}

/// The record that a primary of Redis or Valkey means by these arguments of CLUSTER SYNCSLOTS. The job comes
/// with a record when its import begins, and with `None` when it ends.
///
/// ```text
///   Redis:   CONF ASM-TASK job:source:target:import:state:first-last first-last
///   Valkey:  ESTABLISH SOURCE source NAME job SLOTSRANGE first last ...      FINISH STATE state NAME job ...
/// ```
pub(crate) fn parse_foreign(words: &[&[u8]]) -> Option<(JobId, Option<MigrationRecord>)> {
    let importing = |source: &[u8], bounds: &[&[u8]]| {
        Some(MigrationRecord {
            kind: RecordKind::Importing,
            peer: NodeId::parse(source)?,
            slots: parse_slots(bounds)?,
        })
    };
    match words {
        [b"ESTABLISH", b"SOURCE", source, b"NAME", job, b"SLOTSRANGE", bounds @ ..] => {
            Some((JobId::parse(job)?, Some(importing(source, bounds)?)))
        }
        [b"FINISH", b"STATE", _, b"NAME", job, ..] => Some((JobId::parse(job)?, None)),
        [b"CONF", b"ASM-TASK", task] => {
            let parts: Vec<&[u8]> = task.split(|byte| *byte == b':').collect();
            let [job, source, _, b"import", state, ranges] = parts[..] else { return None };
            let bounds: Vec<&[u8]> = ranges.split(|byte| b" -".contains(byte)).collect();
            let is_over = matches!(state, b"completed" | b"failed" | b"canceled");
            Some((JobId::parse(job)?, importing(source, &bounds).filter(|_| !is_over)))
        }
        _ => None,
    }
}
