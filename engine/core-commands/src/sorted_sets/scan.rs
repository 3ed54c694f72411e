//! ZSCAN.

use squall_dataset::{CommandResult, DataContext};
use squall_resp::DoubleText;
use squall_store::{ZSet, glob_match};

use crate::scan::{Page, ScanOptions, ScanTarget, parse_cursor};

pub(super) fn zscan(context: &mut DataContext<'_>) -> CommandResult {
    let cursor = parse_cursor(context.arg(2))?;
    let (db, key) = (context.db, context.arg(1));
    let zset = context.data.read::<ZSet>(db, key)?;
    let mut found = Page::default();
    let mut next = 0;
    if let Some(zset) = zset {
        let options = ScanOptions::parse(context.args.skip(3), ScanTarget::SortedSetMembers)?;
        let mut digits = itoa::Buffer::new();
        next = zset.scan(cursor, options.count, |member, score| {
            let text = member.as_bytes(&mut digits);
            if options.pattern.is_none_or(|pattern| glob_match(pattern, text)) {
                found.push(text);
                if !options.without_values {
                    found.push(DoubleText::of(score).as_bytes());
                }
            }
        });
    }
    found.reply(&mut context.reply, next);
    Ok(())
}
