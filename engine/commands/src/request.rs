//! A request while it is admitted. Its keys are found once, and so are the commands that an EXEC would run.

use std::collections::BTreeSet;

use squall_resp::Args;
use squall_store::parse_i64;
use squall_store::time_series::TimeSeries;

use crate::state::scripts::Scripts;
use crate::table::{Call, CommandTable, Flag, Flags, Operands, Preconditions, Row};
use crate::{Dataset, Session};

pub(crate) struct Request<'a> {
    pub call: Call<'a>,
    /// For an EXEC within a transaction.
    queued: Option<Vec<Call<'a>>>,
    /// The commands are a shard's part of a request across shards. Their slots, keys and rights have been checked.
    pub is_part: bool,
}

impl<'a> Request<'a> {
    pub fn new(table: &'static CommandTable, call: Call<'a>, session: &'a Session) -> Request<'a> {
        let transaction = session.transaction.as_ref().filter(|_| call.has(Flag::RunsTransaction));
        let queued = transaction.map(|transaction| {
            transaction.queued.iter().filter_map(|request| Call::find(table, request.as_args())).collect()
        });
        Request { call, queued, is_part: false }
    }

    /// A request that is no EXEC.
    pub fn single(row: &'static Row, args: Args<'a>) -> Request<'a> {
        Request { call: Call::new(row, args), queued: None, is_part: false }
    }

    /// A part of a request across shards, which is admitted as the given EXEC with these commands would be.
    pub fn of_part(exec: Call<'a>, commands: Vec<Call<'a>>) -> Request<'a> {
        Request { call: exec, queued: Some(commands), is_part: true }
    }

    /// The commands that would run: those of the transaction for EXEC, else the request's own.
    pub fn calls(&self) -> &[Call<'a>] {
        self.queued.as_deref().unwrap_or(std::slice::from_ref(&self.call))
    }

    /// Whether `test` is true of the request's own command, or of one that it would run.
    pub fn any(&self, test: impl Fn(&Call<'a>) -> bool) -> bool {
        test(&self.call) || self.queued.iter().flatten().any(test)
    }

    pub fn any_flags(&self, test: impl Fn(Flags) -> bool) -> bool {
        self.any(|call| test(call.row.command.flags))
    }

    pub fn writes(&self) -> bool {
        self.any(|call| call.has(Flag::Write))
    }

    /// Whether a replica may serve it.
    pub fn only_reads(&self) -> bool {
        if self.queued.is_some() { !self.writes() } else { self.call.has(Flag::ReadOnly) }
    }

    pub fn may_write(&self, scripts: &Scripts) -> bool {
        self.any(|call| {
            call.row.preconditions.intersects(Preconditions(Preconditions::WRITE))
                && !scripts.runs_without_writes(call.row, call.args)
        })
    }

    /// CLIENT PAUSE holds back all commands or only writes.
    pub fn is_paused(&self, data: &Dataset, scripts: &Scripts) -> bool {
        data.client_pause().is_some_and(|pause| pause.includes_reads) && !self.call.has(Flag::EndsPause)
            || self.call.has(Flag::PausedWithWrites)
            || self.may_write(scripts)
    }

    /// Whether a request may write to a key that MIGRATE has sent. Scripts and writes without keys, like SWAPDB, may
    /// write to any. A key counts in every database that the request names, as COPY, MOVE and a queued SELECT do.
    pub fn writes_to_migrating_keys(&self, sent: &MigratingKeys, data: &Dataset, db: usize) -> bool {
        if sent.is_empty() {
            return false;
        }
        let named = self.calls().iter().flat_map(|call| match call.row.command.operands {
            Operands::Databases(find) => find(call.args),
            _ => Vec::new(),
        });
        let named = named.filter_map(|number| usize::try_from(squall_store::parse_i64(number)?).ok());
        let databases: BTreeSet<usize> =
            named.filter(|db| *db < data.keyspace.databases()).chain([db]).collect();
        let is_in_transit =
            |key: &[u8]| databases.iter().any(|db| reaches_migrating_key(sent, data, *db, key));
        self.calls().iter().any(|call| {
            call.row.command.flags.is_writing_script()
                || call.row.command.writes_beyond_keys()
                || call.has(Flag::Write) && call.key_names().any(is_in_transit)
        })
    }
}

/// The database that is selected after this request, if it is a SELECT that succeeds.
#[inline]
pub fn database_selected_by(data: &Dataset, args: Args<'_>) -> Option<usize> {
    if args.len() != 2 || !args.at(0).eq_ignore_ascii_case(b"select") {
        return None;
    }
    usize::try_from(parse_i64(args.at(1))?).ok().filter(|db| *db < data.keyspace.databases())
}

/// Keys that MIGRATE has sent but not deleted yet, with their database.
pub type MigratingKeys = BTreeSet<(usize, Vec<u8>)>;

/// A write to a time series also changes the targets of its compaction rules.
fn reaches_migrating_key(sent: &MigratingKeys, data: &Dataset, db: usize, key: &[u8]) -> bool {
    let is_sent = |key: &[u8]| sent.contains(&(db, key.to_vec()));
    let series = data.keyspace.db(db).lookup(key).and_then(|entry| entry.collection::<TimeSeries>());
    is_sent(key) || series.is_some_and(|series| series.rules().iter().any(|rule| is_sent(&rule.target)))
}
