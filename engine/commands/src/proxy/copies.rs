//! Reads that combine keys of several slots, such as SUNION. The proxy fetches the keys with DUMP, and the command's
//! own handler runs on a dataset that has only these copies.

use std::sync::Arc;

use squall_dataset::budgets::request_budget;
use squall_dataset::{Blocking, DataContext};
use squall_resp::{Args, Output, Reply};
use squall_store::rdb;

use crate::table::Row;
use crate::{CommandError, CommandResult, Dataset, Engine, Handler, Session};

impl Engine {
    /// `copies` has the keys that exist, with their payloads.
    pub fn run_on_copies<'c>(
        &mut self,
        session: &Session,
        output: &mut Output,
        args: Args<'_>,
        copies: impl Iterator<Item = (&'c [u8], &'c [u8])>,
    ) {
        let (start, row) = (output.len(), self.table.row_of(args).expect("the request has been screened"));
        let reply = Reply::new(output, session.protocol);
        if let Err(error) = try_on_copies(&self.data, row, reply, args, copies) {
            output.truncate(start);
            self.stats.count_error(&error.text());
            Reply::new(output, session.protocol).error_bytes(&error.text());
        }
    }
}

fn try_on_copies<'c>(
    original: &Dataset,
    row: &Row,
    reply: Reply<'_>,
    args: Args<'_>,
    copies: impl Iterator<Item = (&'c [u8], &'c [u8])>,
) -> CommandResult {
    let Handler::Data(run) = row.command.handler else { unreachable!("these commands need only keys") };
    let mut config = crate::Config::clone(&original.config);
    (config.cluster_enabled, config.databases, config.site_id) = (false, 1, String::new());
    config.cluster_whole_databases.clear();
    let mut data = Dataset::new(Arc::new(config), [0; 32], original.now);
    data.caller.protocol = reply.protocol();
    let (budget, mut bytes) = (request_budget(&original.config), 0);
    for (key, payload) in copies {
        bytes += payload.len();
        budget.check_bytes(bytes)?;
        let value = rdb::restore(payload, data.keyspace.limits()).map_err(|_| {
            CommandError::line("ERR Another shard has sent a value that this server cannot read")
        })?;
        data.insert(0, key, value, None);
    }
    let (command, blocking) = (row.id, Blocking::Denied);
    DataContext { data: &mut data, db: 0, args, reply, command, blocking, budget: &budget }
        .read_within_budget(run)
}
