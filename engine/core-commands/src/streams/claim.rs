//! XCLAIM, XAUTOCLAIM.
//!
//! Each claimed entry is propagated as an XCLAIM with its complete state, including delivery time and count.
//! Replicas therefore do not evaluate the conditions again.

use squall_config::EventClass;
use squall_dataset::arguments::stream_ids as ids;
use squall_dataset::{CommandError, CommandResult, DataContext, Dataset};
use squall_resp::Args;
use squall_store::parse_i64;
use squall_store::stream::{ConsumerId, Group, Pending, Stream, StreamId};

use super::{find_group, reply_entry, reply_entry_or_null, reply_id};
use crate::streams::now_ms;

/// Entries that XAUTOCLAIM claims by default, and how many it examines for each.
const AUTOCLAIM_ENTRIES_DEFAULT: i64 = 100;
const AUTOCLAIM_LOOKS_PER_ENTRY: usize = 10;

/// The options of XCLAIM.
#[derive(Clone, Copy, Default)]
struct ClaimOptions {
    delivered_ms: Option<i64>,
    deliveries: Option<i64>,
    force: bool,
    ids_only: bool,
    last_id: Option<StreamId>,
}

/// The result for one entry.
enum Claim {
    Claimed(StreamId, Pending),
    /// The entry was pending but is deleted from the stream. It is removed from the pending entries.
    Deleted(StreamId, Pending, Vec<u8>),
}

pub(super) fn xclaim(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key, name) = (context.db, context.arg(1), context.arg(2));
    find_group(context.data, db, key, name)?;
    let idle_ms_min = idle_ms(context.arg(4), "XCLAIM")?;
    let args = context.args.skip(5);
    let wanted: Vec<StreamId> = args.iter().map_while(|arg| ids::parse(arg, 0).ok()).collect();
    let now_ms = now_ms(context);
    let options = ClaimOptions::parse(args.skip(wanted.len()), now_ms)?;
    let delivered_ms = options
        .delivered_ms
        .and_then(|at| u64::try_from(at).ok())
        .filter(|at| *at <= now_ms)
        .unwrap_or(now_ms);
    super::charge_names(context, [key, name, context.arg(3)], || wanted.len())?;
    if !options.ids_only {
        charge_repeated_ids(context, &wanted)?;
    }
    let consumer_name = context.arg(3);
    let claimed = context.data.edit(db, key, |stream: &mut Stream, _| {
        let advanced = stream.edit_group(name, |group| group.advance_to(options.last_id));
        let (consumer, created) =
            stream.edit_group(name, |group| touch_consumer(group, consumer_name, now_ms))?;
        let mut claims = Vec::new();
        for id in wanted {
            let exists = stream.find(id).is_some();
            let claim = stream.edit_group(name, |group| {
                let before = group.pending(id);
                if !exists {
                    return before.map(|pending| drop_deleted_entry(group, id, pending));
                }
                let too_fresh =
                    before.is_some_and(|pending| now_ms.saturating_sub(pending.delivered_ms) < idle_ms_min);
                if too_fresh || (before.is_none() && !options.force) {
                    return None;
                }
                let counted = match before.map_or(1, |pending| pending.deliveries) {
                    deliveries if options.ids_only => deliveries,
                    deliveries => next_deliveries(deliveries),
                };
                let deliveries = options.deliveries.map_or(counted, |count| count as u64);
                let pending = Pending { consumer: Some(consumer), delivered_ms, deliveries };
                Some(claim_entry(group, id, consumer, pending, now_ms))
            });
            claims.extend(claim.flatten());
        }
        Some((claims, created, advanced == Some(true)))
    })?;
    let (claims, created, advanced) = claimed.flatten().expect("the group exists");
    propagate(context, &claims, created, advanced)?;
    let claimed = claims.iter().filter_map(|claim| match claim {
        Claim::Claimed(id, _) => Some(*id),
        Claim::Deleted(..) => None,
    });
    reply_claimed(context, &claimed.collect::<Vec<_>>(), options.ids_only)
}

/// An entry is shown as often as it is named.
fn charge_repeated_ids(context: &DataContext<'_>, ids: &[StreamId]) -> CommandResult {
    if ids.is_sorted_by(|one, next| one < next) {
        return Ok(());
    }
    let stream = super::read_group::stream_of(context.data, context.db, context.arg(1));
    let mut seen = std::collections::BTreeSet::new();
    for entry in ids.iter().filter(|id| !seen.insert(**id)).filter_map(|id| stream.find(*id)) {
        let mut shown = squall_resp::Output::new();
        reply_entry(&mut squall_resp::Reply::new(&mut shown, context.reply.protocol()), &entry);
        context.budget.spend_bytes(shown.len())?;
    }
    Ok(())
}

pub(super) fn xautoclaim(context: &mut DataContext<'_>) -> CommandResult {
    let idle_ms_min = idle_ms(context.arg(4), "XAUTOCLAIM")?;
    let start = ids::parse_start(context.arg(5))?;
    let (count, ids_only) = parse_autoclaim(context.args)?;
    let (db, key, name) = (context.db, context.arg(1), context.arg(2));
    find_group(context.data, db, key, name)?;
    let (now_ms, consumer_name) = (now_ms(context), context.arg(3));
    let len = || super::read_group::stream_of(context.data, db, key).len() as usize;
    super::charge_names(context, [key, name, consumer_name], || count.min(len()))?;
    let claimed = context.data.edit(db, key, |stream: &mut Stream, _| {
        let (consumer, created) =
            stream.edit_group(name, |group| touch_consumer(group, consumer_name, now_ms))?;
        let examined_max = count.saturating_mul(AUTOCLAIM_LOOKS_PER_ENTRY);
        let pending_entries = stream.group(name)?.pending_from(start).take(examined_max.saturating_add(1));
        let pending_entries: Vec<(StreamId, Pending)> = pending_entries.collect();
        let (mut claims, mut next) = (Vec::new(), StreamId::MIN);
        for (look, (id, pending)) in pending_entries.into_iter().enumerate() {
            if look == examined_max || claims.len() == count {
                next = id;
                break;
            }
            let exists = stream.find(id).is_some();
            let too_fresh = now_ms.saturating_sub(pending.delivered_ms) < idle_ms_min;
            if exists && too_fresh {
                continue;
            }
            claims.extend(stream.edit_group(name, |group| match exists {
                false => drop_deleted_entry(group, id, pending),
                true => {
                    let before = pending.deliveries;
                    let deliveries = if ids_only { before } else { next_deliveries(before) };
                    let pending = Pending { consumer: Some(consumer), delivered_ms: now_ms, deliveries };
                    claim_entry(group, id, consumer, pending, now_ms)
                }
            }));
        }
        Some((claims, created, next))
    })?;
    let (claims, created, next) = claimed.flatten().expect("the group exists");
    propagate(context, &claims, created, false)?;
    let (mut claimed, mut gone) = (Vec::new(), Vec::new());
    for claim in claims {
        match claim {
            Claim::Claimed(id, _) => claimed.push(id),
            Claim::Deleted(id, ..) => gone.push(id),
        }
    }
    context.reply.array(3);
    reply_id(&mut context.reply, next);
    reply_claimed(context, &claimed, ids_only)?;
    context.reply.array(gone.len());
    gone.into_iter().for_each(|id| reply_id(&mut context.reply, id));
    Ok(())
}

/// The number of deliveries after one more. XNACK may have set it to the largest number.
pub(super) fn next_deliveries(before: u64) -> u64 {
    before.saturating_add(1).min(i64::MAX as u64)
}

/// Finds or creates a consumer and updates when it was last seen. Also returns whether it was created.
pub(super) fn touch_consumer(group: &mut Group, name: &[u8], now_ms: u64) -> (ConsumerId, bool) {
    match group.consumer_id(name) {
        Some(id) => {
            group.consumer_mut(id).seen_ms = now_ms;
            (id, false)
        }
        None => (group.add_consumer(name, now_ms), true),
    }
}

fn claim_entry(
    group: &mut Group,
    id: StreamId,
    consumer: ConsumerId,
    pending: Pending,
    now_ms: u64,
) -> Claim {
    group.assign(id, pending);
    group.consumer_mut(consumer).active_ms = Some(now_ms);
    Claim::Claimed(id, pending)
}

fn drop_deleted_entry(group: &mut Group, id: StreamId, pending: Pending) -> Claim {
    group.acknowledge(id);
    Claim::Deleted(id, pending, group.owner_name(&pending).to_vec())
}

fn reply_claimed(context: &mut DataContext<'_>, claimed: &[StreamId], ids_only: bool) -> CommandResult {
    let (db, key) = (context.db, context.args.at(1));
    let stream = context.data.read::<Stream>(db, key)?.expect("the stream is there");
    context.reply.array(claimed.len());
    for &id in claimed {
        match ids_only {
            true => reply_id(&mut context.reply, id),
            false => reply_entry_or_null(&mut context.reply, stream.find(id)),
        }
    }
    Ok(())
}

fn propagate(
    context: &mut DataContext<'_>,
    claims: &[Claim],
    created: bool,
    advanced: bool,
) -> CommandResult {
    let (db, key, name, consumer) = (context.db, context.arg(1), context.arg(2), context.arg(3));
    let (_, group) = find_group(context.data, db, key, name)?;
    let last_id = group.last_id.to_string();
    let read = group.entries_read.map_or(-1, |read| read as i64).to_string();
    let data = &mut *context.data;
    if created {
        data.notify(EventClass::Stream, "xgroup-createconsumer", db, key);
    }
    let advanced_alone = advanced && claims.is_empty();
    let changes = claims.len() as u64 + u64::from(created) + u64::from(advanced_alone);
    if changes == 0 {
        return Ok(());
    }
    data.record_change(db, key);
    data.dirty += changes - 1;
    if created && !claims.iter().any(|claim| matches!(claim, Claim::Claimed(..))) {
        data.propagation.replace(&[b"XGROUP", b"CREATECONSUMER", key, name, consumer]);
    }
    if advanced_alone {
        let args: [&[u8]; 7] =
            [b"XGROUP", b"SETID", key, name, last_id.as_bytes(), b"ENTRIESREAD", read.as_bytes()];
        data.propagation.replace(&args);
    }
    for claim in claims {
        let (id, pending, consumer) = match claim {
            Claim::Claimed(id, pending) => (id, pending, consumer),
            // One that was given back has no owner, and an XCLAIM for nobody would create one.
            Claim::Deleted(id, pending, owner) if owner.is_empty() => (id, pending, consumer),
            Claim::Deleted(id, pending, owner) => (id, pending, &owner[..]),
        };
        propagate_claim(data, key, name, consumer, *id, pending, &last_id);
    }
    Ok(())
}

/// Propagates the new owner of a pending entry.
pub(super) fn propagate_claim(
    data: &mut Dataset,
    key: &[u8],
    group: &[u8],
    consumer: &[u8],
    id: StreamId,
    pending: &Pending,
    last_id: &str,
) {
    let (id, at) = (id.to_string(), pending.delivered_ms.to_string());
    let deliveries = pending.deliveries.to_string();
    data.propagation.replace(&[
        b"XCLAIM",
        key,
        group,
        consumer,
        b"0",
        id.as_bytes(),
        b"TIME",
        at.as_bytes(),
        b"RETRYCOUNT",
        deliveries.as_bytes(),
        b"FORCE",
        b"JUSTID",
        b"LASTID",
        last_id.as_bytes(),
    ]);
}

fn idle_ms(text: &[u8], command: &str) -> Result<u64, CommandError> {
    match parse_i64(text) {
        Some(ms) => Ok(ms.max(0) as u64),
        None => Err(CommandError::line(format!("ERR Invalid min-idle-time argument for {command}"))),
    }
}

/// Parses `[COUNT count] [JUSTID]`.
fn parse_autoclaim(args: Args<'_>) -> Result<(usize, bool), CommandError> {
    let (mut count, mut ids_only) = (AUTOCLAIM_ENTRIES_DEFAULT, false);
    let mut args = args.reader_at(6);
    while !args.is_empty() {
        if let Some(text) = args.take_value("COUNT") {
            count = parse_i64(text).unwrap_or(0);
            if count <= 0 || count > i64::MAX / size_of::<StreamId>() as i64 {
                return Err(CommandError::line("ERR COUNT must be > 0"));
            }
        } else if args.take("JUSTID") {
            ids_only = true;
        } else {
            return Err(CommandError::Syntax);
        }
    }
    Ok((count as usize, ids_only))
}

impl ClaimOptions {
    fn parse(args: Args<'_>, now_ms: u64) -> Result<ClaimOptions, CommandError> {
        let mut options = ClaimOptions::default();
        let number = |text: &[u8], name: &str| {
            parse_i64(text)
                .ok_or_else(|| CommandError::line(format!("ERR Invalid {name} option argument for XCLAIM")))
        };
        let mut args = args.reader_at(0);
        while let Some(arg) = args.peek() {
            if args.take("FORCE") {
                options.force = true;
            } else if args.take("JUSTID") {
                options.ids_only = true;
            } else if let Some(idle) = args.take_value("IDLE") {
                options.delivered_ms = Some((now_ms as i64).saturating_sub(number(idle, "IDLE")?));
            } else if let Some(time) = args.take_value("TIME") {
                options.delivered_ms = Some(number(time, "TIME")?);
            } else if let Some(count) = args.take_value("RETRYCOUNT") {
                options.deliveries = Some(number(count, "RETRYCOUNT")?).filter(|count| *count >= 0);
            } else if let Some(id) = args.take_value("LASTID") {
                options.last_id = Some(ids::parse(id, 0)?);
            } else {
                return Err(CommandError::Bytes([b"ERR Unrecognized XCLAIM option '", arg, b"'"].concat()));
            }
        }
        Ok(options)
    }
}
