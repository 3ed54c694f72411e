//! XNACK: a consumer gives pending entries back to its group, which hands them to the next consumer that claims idle ones.

use squall_dataset::arguments::counts::{positive, unsigned};
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::Args;
use squall_store::stream::{Pending, Stream, StreamId};

use super::delete::parse_ids;
use super::find_group;

/// The number of deliveries of an entry that can never be processed.
const FATAL_DELIVERIES: u64 = i64::MAX as u64;

/// What giving an entry back does to its number of deliveries.
#[derive(Clone, Copy)]
enum Mode {
    /// The last delivery does not count.
    Silent,
    Fail,
    Fatal,
}

struct GiveBackOptions {
    ids: Vec<StreamId>,
    deliveries: Option<u64>,
    /// Entries that were not pending become so.
    force: bool,
}

pub(super) fn xnack(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key, name) = (context.db, context.arg(1), context.arg(2));
    find_group(context.data, db, key, name)?;
    let mode = match &context.arg(3).to_ascii_uppercase()[..] {
        b"SILENT" => Mode::Silent,
        b"FAIL" => Mode::Fail,
        b"FATAL" => Mode::Fatal,
        _ => return Err(CommandError::line("ERR mode must be SILENT, FAIL, or FATAL")),
    };
    let options = GiveBackOptions::parse(context.args.skip(4))?;
    let given_back = context.data.edit(db, key, |stream: &mut Stream, _| {
        let mut count = 0;
        for id in &options.ids {
            let may_create = options.force && stream.find(*id).is_some();
            let done = stream.edit_group(name, |group| {
                let before = group.pending(*id).map(|pending| pending.deliveries);
                let Some(before) = before.or(may_create.then_some(0)) else { return false };
                let counted = match mode {
                    Mode::Silent => before.saturating_sub(1),
                    Mode::Fail => before,
                    Mode::Fatal => FATAL_DELIVERIES,
                };
                let deliveries = options.deliveries.unwrap_or(counted);
                group.assign(*id, Pending { consumer: None, delivered_ms: 0, deliveries });
                true
            });
            count += u64::from(done == Some(true));
        }
        count
    })?;
    let given_back = given_back.expect("the group was looked up");
    if given_back > 0 {
        context.data.record_change(db, key);
        context.data.dirty += given_back - 1;
    }
    context.reply.integer(given_back as i64);
    Ok(())
}

impl GiveBackOptions {
    /// Parses `IDS count id ... [RETRYCOUNT count] [FORCE]`, in any order.
    fn parse(args: Args<'_>) -> Result<GiveBackOptions, CommandError> {
        let (mut ids, mut deliveries, mut force) = (None, None, false);
        let mut args = args.reader_at(0);
        while let Some(arg) = args.peek() {
            if let Some(count) = args.take_value("IDS") {
                let count =
                    positive(count).ok_or(CommandError::line("ERR numids must be a positive integer"))?;
                ids = Some(
                    args.values(count)
                        .map_err(|_| CommandError::line("ERR number of IDs doesn't match numids"))?,
                );
            } else if let Some(count) = args.take_value("RETRYCOUNT") {
                deliveries = Some(unsigned(count, "ERR Invalid RETRYCOUNT value, must be >= 0")?);
            } else if args.take("FORCE") {
                force = true;
            } else {
                return Err(CommandError::Bytes([b"ERR Unrecognized XNACK option '", arg, b"'"].concat()));
            }
        }
        let ids = ids.ok_or(CommandError::line("ERR syntax error, expected IDS keyword"))?;
        Ok(GiveBackOptions { ids: parse_ids(ids)?, deliveries, force })
    }
}
