//! CLIENT TRACKING, CACHING, GETREDIR, TRACKINGINFO.

use bytes::Bytes;
use squall_dataset::arguments::counts::integer;
use squall_dataset::prefixes::Prefixes;
use squall_dataset::tracking::{TrackingMode, TrackingOptions};
use squall_resp::one_of;

use crate::{ClientId, CommandError, CommandResult, Context};

/// `CLIENT TRACKING ON | OFF [REDIRECT id] [PREFIX prefix ...] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]`
pub(crate) fn tracking(context: &mut Context<'_>) -> CommandResult {
    let on = one_of(context.arg(2), &[("ON", true), ("OFF", false)]).ok_or(CommandError::Syntax)?;
    let (mut options, added) = parse(context, on)?;
    let id = context.session.id;
    if !on {
        context.engine.data.tracking.forget(id);
        context.session.is_tracking = false;
        context.reply.ok();
        return Ok(());
    }
    if let Some(before) = context.engine.data.tracking.options(id) {
        if before.prefixes.is_some() != options.prefixes.is_some() {
            return Err(CommandError::line(
                "ERR You can't switch BCAST mode on/off before disabling tracking for this client, and then \
                 re-enabling it with a different mode.",
            ));
        }
        if before.mode != options.mode
            && before.mode != TrackingMode::All
            && options.mode != TrackingMode::All
        {
            return Err(CommandError::line(
                "ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then \
                 re-enabling it with a different mode.",
            ));
        }
        if let Some(before) = &before.prefixes {
            refuse_overlap_with(before, &added)?;
        }
    }
    if let Some(prefixes) = &mut options.prefixes {
        let before = context.engine.data.tracking.options_mut(id).and_then(|before| before.prefixes.as_mut());
        *prefixes = before.map(std::mem::take).unwrap_or_default();
        added.into_iter().for_each(|prefix| prefixes.insert(prefix));
        if prefixes.is_empty() {
            prefixes.insert(Bytes::new());
        }
    }
    options.user.clone_from(&context.session.user);
    context.engine.data.tracking.set(id, options);
    context.session.is_tracking = true;
    context.engine.subscriptions.note_listener(context.session);
    context.reply.ok();
    Ok(())
}

/// Parses the options. Conflicts between them only matter if `followed` is true, that is with ON. The prefixes are
/// returned apart, in the order of the request.
fn parse(context: &Context<'_>, followed: bool) -> Result<(TrackingOptions, Vec<Bytes>), CommandError> {
    let mut args = context.args.reader_at(3);
    let (mut options, mut prefixes, mut broadcasts) = (TrackingOptions::default(), Vec::new(), false);
    let (mut opts_in, mut opts_out) = (false, false);
    while let Some(arg) = args.next_arg() {
        match arg.to_ascii_uppercase().as_slice() {
            b"REDIRECT" => {
                let target = args.value()?;
                if options.redirect.is_some() {
                    return Err(CommandError::line(
                        "ERR A client can only redirect to a single other client",
                    ));
                }
                let target = ClientId(integer(target)?.max(0) as u64);
                let clients = &context.engine.clients;
                if !clients.contains(target) && clients.other_shard_of(target).is_none() {
                    return Err(CommandError::line("ERR The client ID you want redirect to does not exist"));
                }
                options.redirect = Some(target);
            }
            b"PREFIX" => prefixes.push(Bytes::copy_from_slice(args.value()?)),
            b"BCAST" => broadcasts = true,
            b"OPTIN" => opts_in = true,
            b"OPTOUT" => opts_out = true,
            b"NOLOOP" => options.no_loop = true,
            _ => return Err(CommandError::Syntax),
        }
    }
    if !followed {
        return Ok((options, prefixes));
    }
    if !prefixes.is_empty() && !broadcasts {
        return Err(CommandError::line("ERR PREFIX option requires BCAST mode to be enabled"));
    }
    if broadcasts && (opts_in || opts_out) {
        return Err(CommandError::line("ERR OPTIN and OPTOUT are not compatible with BCAST"));
    }
    if opts_in && opts_out {
        return Err(CommandError::line("ERR You can't specify both OPTIN mode and OPTOUT mode"));
    }
    refuse_overlap_within(&prefixes)?;
    options.prefixes = broadcasts.then(Prefixes::default);
    options.mode = match (opts_in, opts_out) {
        (true, _) => TrackingMode::OptIn,
        (_, true) => TrackingMode::OptOut,
        _ => TrackingMode::All,
    };
    Ok((options, prefixes))
}

fn overlap(one: &[u8], other: &[u8]) -> bool {
    one.starts_with(other) || other.starts_with(one)
}

/// Names the first prefix that overlaps with a later one, as Redis does.
fn refuse_overlap_within(prefixes: &[Bytes]) -> CommandResult {
    let mut order: Vec<usize> = (0..prefixes.len()).collect();
    order.sort_by_key(|index| &prefixes[*index]);
    // In this order, the prefixes that begin with another one follow right after it.
    let mut overlaps = vec![false; prefixes.len()];
    let mut shortest: Option<usize> = None;
    for index in order {
        match shortest {
            Some(shortest) if prefixes[index].starts_with(&prefixes[shortest]) => {
                overlaps[shortest] = true;
                overlaps[index] = true;
            }
            _ => shortest = Some(index),
        }
    }
    let Some(first) = overlaps.iter().position(|overlaps| *overlaps) else { return Ok(()) };
    let one = &prefixes[first];
    let other = prefixes[first + 1..].iter().find(|other| overlap(one, other));
    Err(overlapping(one, b"another provided", other.expect("no earlier prefix overlaps with any")))
}

fn refuse_overlap_with(before: &Prefixes, prefixes: &[Bytes]) -> CommandResult {
    for one in prefixes {
        if let Some(other) = before.overlapping(one) {
            return Err(overlapping(one, b"an existing", other));
        }
    }
    Ok(())
}

fn overlapping(one: &[u8], which: &[u8], other: &[u8]) -> CommandError {
    let tail: &[u8] = b"'. Prefixes for a single client must not overlap.";
    CommandError::Bytes(
        [b"ERR Prefix '", one, b"' overlaps with ", which, b" prefix '", other, tail].concat(),
    )
}

/// `CLIENT CACHING YES | NO`
pub(crate) fn caching(context: &mut Context<'_>) -> CommandResult {
    let options = context.engine.data.tracking.options_mut(context.session.id);
    let Some(options) = options.filter(|options| options.mode != TrackingMode::All) else {
        return Err(CommandError::line(
            "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled",
        ));
    };
    let caches = one_of(context.args.at(2), &[("YES", true), ("NO", false)]).ok_or(CommandError::Syntax)?;
    options.caching = match (options.mode, caches) {
        (TrackingMode::OptIn, true) | (TrackingMode::OptOut, false) => Some(caches),
        (_, true) => {
            return Err(CommandError::line(
                "ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.",
            ));
        }
        (_, false) => {
            return Err(CommandError::line(
                "ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.",
            ));
        }
    };
    context.reply.ok();
    Ok(())
}

pub(crate) fn getredir(context: &mut Context<'_>) -> CommandResult {
    context.reply.integer(redirection(context));
    Ok(())
}

pub(crate) fn trackinginfo(context: &mut Context<'_>) -> CommandResult {
    let mut flags = vec!["off"];
    let mut prefixes: Vec<&Bytes> = Vec::new();
    if let Some(options) = context.engine.data.tracking.options(context.session.id) {
        let states = [
            (true, "on"),
            (options.prefixes.is_some(), "bcast"),
            (options.mode == TrackingMode::OptIn, "optin"),
            (options.mode == TrackingMode::OptIn && options.caching == Some(true), "caching-yes"),
            (options.mode == TrackingMode::OptOut, "optout"),
            (options.mode == TrackingMode::OptOut && options.caching == Some(false), "caching-no"),
            (options.no_loop, "noloop"),
            (options.redirect_is_broken, "broken_redirect"),
        ];
        flags = states.into_iter().filter(|(is_set, _)| *is_set).map(|(_, flag)| flag).collect();
        prefixes = options.prefixes.iter().flat_map(Prefixes::iter).collect();
    }
    let redirection = redirection(context);
    let reply = &mut context.reply;
    reply.map(3);
    reply.bulk_str("flags");
    reply.set(flags.len());
    flags.into_iter().for_each(|flag| reply.bulk_str(flag));
    reply.bulk_str("redirect");
    reply.integer(redirection);
    reply.bulk_str("prefixes");
    reply.array(prefixes.len());
    prefixes.iter().for_each(|prefix| reply.bulk(prefix));
    Ok(())
}

/// The id of the client that gets the messages: zero for the client itself, -1 without tracking.
fn redirection(context: &Context<'_>) -> i64 {
    match context.engine.data.tracking.redirection(context.session.id) {
        None => -1,
        Some((target, _)) => target.map_or(0, |target| target.0 as i64),
    }
}
