//! GEOADD: a ZADD whose scores are coordinates.

use squall_config::EventClass;
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_store::{EncodingLimits, ZSet};

use super::parse_coordinates;

pub(super) fn geoadd(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key, args) = (context.db, context.arg(1), context.args);
    let (mut only_new, mut only_present, mut reply_changed) = (false, false, false);
    let mut options = args.reader_at(2);
    loop {
        match () {
            () if options.take("NX") => only_new = true,
            () if options.take("XX") => only_present = true,
            () if options.take("CH") => reply_changed = true,
            () => break,
        }
    }
    let (first, triples) = (options.position(), options.rest());
    if !triples.len().is_multiple_of(3) || (only_new && only_present) {
        return Err(CommandError::Syntax);
    }
    let indexes = || (0..triples.len()).step_by(3);
    let scores: Vec<f64> = indexes()
        .map(|index| Ok(parse_coordinates(triples, index)?.score()))
        .collect::<Result<_, CommandError>>()?;
    let (mut new, mut changed) = (0, 0);
    context.data.edit_or_create(db, key, |zset: &mut ZSet, limits: &EncodingLimits| {
        zset.reserve(scores.len(), limits);
        for (index, score) in indexes().zip(&scores) {
            let member = triples.at(index + 2);
            let old = if only_new || only_present { zset.score(member) } else { None };
            if (only_new && old.is_some()) || (only_present && old.is_none()) {
                continue;
            }
            match zset.insert(member, *score, limits) {
                None => new += 1,
                Some(old) => changed += u64::from(old != *score),
            }
        }
    })?;
    context.data.record_write(db, key, new + changed, EventClass::ZSet, "zadd");
    // Propagated as ZADD with the scores, so that replicas need not compute them.
    let mut command: Vec<&[u8]> = vec![b"ZADD", key];
    command.extend((2..first).map(|index| args.at(index)));
    let texts: Vec<String> = scores.iter().map(|score| format!("{score:.0}")).collect();
    for (index, text) in indexes().zip(&texts) {
        command.extend([text.as_bytes(), triples.at(index + 2)]);
    }
    if new + changed > 0 {
        context.data.propagation.replace(&command);
    }
    context.reply.integer((new + if reply_changed { changed } else { 0 }) as i64);
    Ok(())
}
