//! Commands that start, cancel and list slot migrations.

use squall_cluster::{Cluster, JobId, JobState, JobStatus, NodeId, Operation, SlotSet, parse_slots};
use squall_commands::{CommandError, CommandResult, Engine};
use squall_resp::{Args, Reply};

/// Runs a subcommand of CLUSTER that concerns slot migrations. Returns false if `subcommand` is none of them.
pub(crate) fn run(
    cluster: &mut Cluster,
    engine: &Engine,
    subcommand: &[u8],
    args: Args<'_>,
    reply: &mut Reply<'_>,
) -> Result<bool, CommandError> {
    let over_max = engine.config.cluster_slot_migration_log_max as usize;
    let now = engine.data.now;
    match subcommand {
        b"migrateslots" => {
            cluster.migrate_slots(requested_slots(args)?, now).map_err(CommandError::line)?;
            reply.ok();
        }
        b"cancelslotmigrations" => {
            cluster.cancel_exports(now);
            reply.ok();
        }
        b"getslotmigrations" => {
            let facts = cluster.migrations().status(over_max);
            reply.array(facts.len());
            for job in &facts {
                valkey_reply(job, reply);
            }
        }
        b"migration" => migration(cluster, engine, args, reply)?,
        _ => return Ok(false),
    }
    Ok(true)
}

/// CLUSTER MIGRATION.
fn migration(cluster: &mut Cluster, engine: &Engine, args: Args<'_>, reply: &mut Reply<'_>) -> CommandResult {
    let over_max = engine.config.cluster_slot_migration_log_max as usize;
    let now = engine.data.now;
    match args.at(2).to_ascii_lowercase().as_slice() {
        b"import" => {
            let name = cluster.import_slots(slots(args, 3, args.len())?, now).map_err(CommandError::line)?;
            reply.bulk_str(&name.to_string());
        }
        b"cancel" => {
            let cancelled = match selected_jobs(args)? {
                SelectedJobs::All => cluster.cancel_migrations(None, now),
                SelectedJobs::One(Some(name)) => cluster.cancel_migrations(Some(name), now),
                SelectedJobs::One(None) => 0,
            };
            reply.integer(cancelled as i64);
        }
        b"status" => {
            let chosen = selected_jobs(args)?;
            let mut facts = cluster.migrations().status(over_max);
            facts.retain(|facts| match chosen {
                SelectedJobs::All => true,
                SelectedJobs::One(name) => Some(facts.id) == name,
            });
            reply.array(facts.len());
            for job in &facts {
                redis_reply(job, reply);
            }
        }
        _ => return Err(CommandError::Syntax),
    }
    Ok(())
}

/// Parses `SLOTSRANGE first last [first last ...] NODE id`, which may occur several times.
fn requested_slots(args: Args<'_>) -> Result<Vec<(SlotSet, NodeId)>, CommandError> {
    let is = |index: usize, word: &[u8]| args.get(index).is_some_and(|arg| arg.eq_ignore_ascii_case(word));
    let mut wishes = Vec::new();
    let mut at = 2;
    while at < args.len() {
        let node = (at..args.len()).find(|index| is(*index, b"NODE")).ok_or(CommandError::Syntax)?;
        if !is(at, b"SLOTSRANGE") {
            return Err(CommandError::Syntax);
        }
        let name = args.get(node + 1).ok_or(CommandError::Syntax)?;
        let unknown = || CommandError::Bytes([b"ERR Unknown node name: ", name].concat());
        wishes.push((slots(args, at + 1, node)?, NodeId::parse(name).ok_or_else(unknown)?));
        at = node + 2;
    }
    Ok(wishes)
}

fn slots(args: Args<'_>, from: usize, to: usize) -> Result<SlotSet, CommandError> {
    let words: Vec<&[u8]> = args.iter().take(to).skip(from).collect();
    parse_slots(&words).ok_or(CommandError::line("ERR Invalid slot range"))
}

#[derive(Clone, Copy)]
enum SelectedJobs {
    All,
    /// One migration. `None` if the id is malformed, so that no migration can have it.
    One(Option<JobId>),
}

/// Parses `ID name` or `ALL`.
fn selected_jobs(args: Args<'_>) -> Result<SelectedJobs, CommandError> {
    match (args.get(3).map(<[u8]>::to_ascii_lowercase).as_deref(), args.len()) {
        (Some(b"all"), 4) => Ok(SelectedJobs::All),
        (Some(b"id"), 5) => Ok(SelectedJobs::One(JobId::parse(args.at(4)))),
        _ => Err(CommandError::Syntax),
    }
}

/// CLUSTER GETSLOTMIGRATIONS, as Valkey 9 documents it.
fn valkey_reply(facts: &JobStatus, reply: &mut Reply<'_>) {
    let operation = if facts.operation == Operation::Export { "EXPORT" } else { "IMPORT" };
    let seconds = |time: squall_clock::Now| time.unix_seconds() as i64;
    reply.map(12);
    let mut text = |name: &str, value: &str| {
        reply.bulk_str(name);
        reply.bulk_str(value);
    };
    text("name", &facts.id.to_string());
    text("operation", operation);
    text("slot_ranges", &ranges(&facts.slots));
    text("target_node", &facts.target.to_string());
    text("source_node", &facts.source.to_string());
    let times =
        [("create_time", facts.created), ("last_update_time", facts.updated), ("last_ack_time", facts.heard)];
    for (name, time) in times {
        reply.bulk_str(name);
        reply.integer(seconds(time));
    }
    // The error of an earlier attempt is only for `last_error`.
    let message = if facts.state == JobState::Success { "" } else { &facts.message };
    for (name, value) in [("state", facts.state.name()), ("message", message)] {
        reply.bulk_str(name);
        reply.bulk_str(value);
    }
    // These sizes are always zero: there is no child process that could share memory with this one, and no
    // separate snapshot of the slots.
    for name in ["cow_size", "remaining_repl_size"] {
        reply.bulk_str(name);
        reply.integer(0);
    }
}

/// CLUSTER MIGRATION STATUS, as Redis 8.4 documents it.
fn redis_reply(facts: &JobStatus, reply: &mut Reply<'_>) {
    let operation = if facts.operation == Operation::Export { "migrate" } else { "import" };
    let state = match facts.state {
        JobState::Success => "completed",
        JobState::Cancelled => "canceled",
        other => other.name(),
    };
    let ms = |time: squall_clock::Now| time.unix_ms().0 as i64;
    let ended = if facts.state.is_over() { ms(facts.updated) } else { 0 };
    reply.map(12);
    for (name, value) in [
        ("id", facts.id.to_string()),
        ("slots", ranges(&facts.slots)),
        ("source", facts.source.to_string()),
        ("dest", facts.target.to_string()),
        ("operation", operation.to_owned()),
        ("state", state.to_owned()),
        ("last_error", facts.message.clone()),
    ] {
        reply.bulk_str(name);
        reply.bulk_str(&value);
    }
    for (name, value) in [
        ("retries", facts.retries as i64),
        ("create_time", ms(facts.created)),
        ("start_time", ms(facts.created)),
        ("end_time", ended),
        ("write_pause_ms", facts.paused_ms as i64),
    ] {
        reply.bulk_str(name);
        reply.integer(value);
    }
}

/// Formats slots as in `0-9 20-20`.
fn ranges(slots: &SlotSet) -> String {
    let ranges = slots.ranges().iter().map(|(first, last)| format!("{first}-{last}"));
    ranges.collect::<Vec<_>>().join(" ")
}
