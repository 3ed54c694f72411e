//! A request while it is admitted. Its keys are found once, and so are the commands that an EXEC would run.

use std::cell::OnceCell;

use squall_resp::Args;

use crate::Session;
use crate::table::{CommandLookup, CommandTable, Flag, Flags, FoundKey, Row};

/// A command with its arguments.
pub(crate) struct Call<'a> {
    pub row: &'static Row,
    pub args: Args<'a>,
    keys: OnceCell<Vec<FoundKey>>,
}

pub(crate) struct Request<'a> {
    pub call: Call<'a>,
    /// For an EXEC within a transaction.
    queued: Option<Vec<Call<'a>>>,
}

impl<'a> Call<'a> {
    pub fn new(row: &'static Row, args: Args<'a>) -> Call<'a> {
        Call { row, args, keys: OnceCell::new() }
    }

    pub fn find(table: &'static CommandTable, args: Args<'a>) -> Option<Call<'a>> {
        let CommandLookup::Row(row) = table.find(args) else { return None };
        Some(Call::new(row, args))
    }

    pub fn has(&self, flag: Flag) -> bool {
        self.row.command.flags.has(flag)
    }

    /// Empty if the arguments are invalid, which the command itself reports.
    pub fn keys(&self) -> &[FoundKey] {
        self.keys.get_or_init(|| self.row.command.find_keys(self.args).unwrap_or_default())
    }

    pub fn key_names(&self) -> impl Iterator<Item = &'a [u8]> {
        self.keys().iter().map(|key| self.args.at(key.index))
    }
}

impl<'a> Request<'a> {
    pub fn new(table: &'static CommandTable, call: Call<'a>, session: &'a Session) -> Request<'a> {
        let transaction = session.transaction.as_ref().filter(|_| call.has(Flag::RunsTransaction));
        let queued = transaction.map(|transaction| {
            transaction.queued.iter().filter_map(|request| Call::find(table, request.as_args())).collect()
        });
        Request { call, queued }
    }

    /// A request that is no EXEC.
    pub fn single(row: &'static Row, args: Args<'a>) -> Request<'a> {
        Request { call: Call::new(row, args), queued: None }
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
}
