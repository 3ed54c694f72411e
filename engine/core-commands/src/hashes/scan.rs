//! HSCAN.

use squall_dataset::{CommandResult, DataContext};
use squall_store::glob_match;

use crate::scan::{Page, ScanOptions, ScanTarget, parse_cursor};

pub(super) fn hscan(context: &mut DataContext<'_>) -> CommandResult {
    let cursor = parse_cursor(context.arg(2))?;
    let Some(hash) = context.data.read_hash(context.db, context.args.at(1))? else {
        Page::default().reply(&mut context.reply, 0);
        return Ok(());
    };
    let options = ScanOptions::parse(context.args.skip(3), ScanTarget::HashFields)?;
    let mut found = Page::default();
    let next = hash.hash.scan(cursor, options.count, |field, value| {
        let mut digits = itoa::Buffer::new();
        let text = field.as_bytes(&mut digits);
        let wanted = options.pattern.is_none_or(|pattern| glob_match(pattern, text));
        if wanted && hash.hash.is_live(text, hash.now) {
            found.push(text);
            if !options.without_values {
                found.push(value.as_bytes(&mut itoa::Buffer::new()));
            }
        }
    });
    found.reply(&mut context.reply, next);
    Ok(())
}
