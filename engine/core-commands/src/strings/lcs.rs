//! LCS: the longest common subsequence of two strings, its length, or the positions of its parts.

use bytes::Bytes;
use squall_dataset::arguments::counts::integer;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::Args;
use squall_store::work::{self, Work};

use super::common_subsequence::CommonSubsequence;

#[derive(Clone, Copy, Default)]
struct LcsOptions {
    length: bool,
    positions: bool,
    /// WITHMATCHLEN: include the length of each match.
    run_lengths: bool,
    /// MINMATCHLEN: omit shorter matches.
    run_bytes_min: i64,
}

pub(super) fn lcs(context: &mut DataContext<'_>) -> CommandResult {
    let one = string_at(context, 1)?;
    let other = string_at(context, 2)?;
    let options = LcsOptions::parse(context.args)?;
    if options.length && options.positions {
        return Err(CommandError::line("ERR If you want both the length and indexes, please just use IDX."));
    }
    let bytes_max = u128::from(context.data.config.proto_bulk_bytes_max);
    if CommonSubsequence::memory_bytes(one.len(), other.len()) > bytes_max {
        return Err(CommandError::line(
            "ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len",
        ));
    }
    let common = CommonSubsequence::of(&one, &other);
    work::count(Work::TableCell, one.len().saturating_mul(other.len()));
    if options.positions {
        reply_positions(context, &common, options);
    } else if options.length {
        context.reply.integer(common.len as i64);
    } else {
        context.reply.bulk(&common.text(&one));
    }
    Ok(())
}

fn reply_positions(context: &mut DataContext<'_>, common: &CommonSubsequence, options: LcsOptions) {
    let reply = &mut context.reply;
    let runs = common.runs.iter().filter(|run| run.len as i64 >= options.run_bytes_min);
    reply.map(2);
    reply.bulk(b"matches");
    reply.array(runs.clone().count());
    for run in runs {
        reply.array(if options.run_lengths { 3 } else { 2 });
        for start in [run.a, run.b] {
            reply.array(2);
            reply.integer(start as i64);
            reply.integer((start + run.len - 1) as i64);
        }
        if options.run_lengths {
            reply.integer(run.len as i64);
        }
    }
    reply.bulk(b"len");
    reply.integer(common.len as i64);
}

fn string_at(context: &mut DataContext<'_>, index: usize) -> Result<Bytes, CommandError> {
    match context.data.lookup_read(context.db, context.args.at(index)) {
        None => Ok(Bytes::new()),
        Some(entry) => match entry.string() {
            Some(value) => Ok(value.to_bytes()),
            None => Err(CommandError::line("ERR The specified keys must contain string values")),
        },
    }
}

impl LcsOptions {
    fn parse(args: Args<'_>) -> Result<LcsOptions, CommandError> {
        let mut options = LcsOptions::default();
        let mut args = args.reader_at(3);
        while !args.is_empty() {
            match () {
                () if args.take("LEN") => options.length = true,
                () if args.take("IDX") => options.positions = true,
                () if args.take("WITHMATCHLEN") => options.run_lengths = true,
                () if args.take("MINMATCHLEN") => options.run_bytes_min = integer(args.value()?)?,
                () => return Err(CommandError::Syntax),
            }
        }
        Ok(options)
    }
}
