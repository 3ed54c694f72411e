//! GEOPOS, GEOHASH, GEODIST.

use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_store::ZSet;

use super::Unit;
use super::coordinates::Coordinates;

pub(super) fn geopos(context: &mut DataContext<'_>) -> CommandResult {
    let (key, members) = (context.arg(1), context.args.skip(2));
    let zset = context.data.read::<ZSet>(context.db, key)?;
    context.reply.array(members.len());
    for member in members {
        match place_of(zset.as_deref(), member) {
            Some(position) => {
                context.reply.array(2);
                context.reply.double(position.longitude);
                context.reply.double(position.latitude);
            }
            None => context.reply.null_array(),
        }
    }
    Ok(())
}

pub(super) fn geohash(context: &mut DataContext<'_>) -> CommandResult {
    let (key, members) = (context.arg(1), context.args.skip(2));
    let zset = context.data.read::<ZSet>(context.db, key)?;
    context.reply.array(members.len());
    for member in members {
        match place_of(zset.as_deref(), member) {
            Some(position) => context.reply.bulk_str(&position.geohash()),
            None => context.reply.null(),
        }
    }
    Ok(())
}

pub(super) fn geodist(context: &mut DataContext<'_>) -> CommandResult {
    let unit = match context.args.len() {
        4 => Unit(1.0),
        5 => Unit::parse(context.arg(4))?,
        _ => return Err(CommandError::Syntax),
    };
    let (key, one, other) = (context.arg(1), context.arg(2), context.arg(3));
    let zset = context.data.read::<ZSet>(context.db, key)?;
    match place_of(zset.as_deref(), one).zip(place_of(zset.as_deref(), other)) {
        Some((one, other)) => context.reply.bulk_str(&format!("{:.4}", one.distance_m(other) / unit.0)),
        None => context.reply.null(),
    }
    Ok(())
}

fn place_of(zset: Option<&ZSet>, member: &[u8]) -> Option<Coordinates> {
    zset?.score(member).map(Coordinates::from_score)
}
