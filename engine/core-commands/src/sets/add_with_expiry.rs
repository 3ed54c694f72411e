//! SADDEX: adds members together with their expiry time.

use squall_clock::UnixMs;
use squall_config::EventClass;
use squall_dataset::arguments::counts::integer;
use squall_dataset::element_expiry::Elements;
use squall_dataset::element_expiry::arguments::{parse_list, unknown_argument};
use squall_dataset::{CommandError, CommandResult, DataContext};
use squall_resp::Args;
use squall_store::{ExpiringCollection, Set};

use crate::element_expiry::{element_deadline, finish_element_removal, propagate_elements};
use crate::expire_options::ExpireOption;

struct Options<'a> {
    /// MXX and MNX: whether each of the members has to exist.
    exist: Option<bool>,
    expire_at: Option<UnixMs>,
    keeps_expiry: bool,
    members: Args<'a>,
}

impl Options<'_> {
    /// Parses the options after the key, in any order.
    fn parse(args: Args<'_>, now: UnixMs) -> Result<Options<'_>, CommandError> {
        const TWO_TIMES: &str = "ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified";
        let (mut exist, mut expire_at, mut keeps_expiry, mut members) = (None, None, false, None);
        let mut args = args.reader_at(2);
        while let Some(arg) = args.peek() {
            let time = ExpireOption::take(&mut args);
            if time.is_some() || args.take("KEEPTTL") {
                if expire_at.is_some() || keeps_expiry {
                    return Err(CommandError::line(TWO_TIMES));
                }
                keeps_expiry = time.is_none();
                if let Some(time) = time {
                    expire_at =
                        Some(element_deadline(integer(time.text)?, time.unit, time.absolute, now, "saddex")?);
                }
            } else if let Some(exists) = args.take_one_of(&[("MNX", false), ("MXX", true)]) {
                if exist.replace(exists).is_some() {
                    return Err(CommandError::line("ERR Only one of MXX or MNX arguments can be specified"));
                }
            } else if args.take(Set::NAMES.keyword) {
                let listed = parse_list(&mut args, 1, || "ERR invalid number of members".to_owned())?;
                if members.replace(listed).is_some() {
                    return Err(Set::NAMES.list_is_repeated());
                }
            } else {
                return Err(unknown_argument(arg));
            }
        }
        Ok(Options {
            exist,
            expire_at,
            keeps_expiry,
            members: members.ok_or_else(|| Set::NAMES.list_is_missing())?,
        })
    }
}

/// Replies 1 if a member was added or removed, or its expiry time was set or removed.
pub(super) fn saddex(context: &mut DataContext<'_>) -> CommandResult {
    let Options { exist, expire_at, keeps_expiry, members } =
        Options::parse(context.args, context.data.now.unix_ms())?;
    let (db, key) = (context.db, context.arg(1));
    let is_past = expire_at.is_some_and(|at| context.is_already_expired(at.0 as i64));
    let (mut added, mut retimed, mut removed) = (Vec::new(), Vec::new(), Vec::new());
    context.data.edit_or_create_live(db, key, |set: &mut Set, limits| {
        if exist.is_some_and(|exist| members.iter().any(|member| set.contains(member) != exist)) {
            return;
        }
        for member in members.iter() {
            if is_past {
                removed.extend(set.remove(member).then_some(member));
                continue;
            }
            added.extend(set.add(member, limits).then_some(member));
            if expire_at.is_some() || !keeps_expiry && set.expiry(member).is_some() {
                set.set_expiry(member, expire_at, limits);
                retimed.push(member);
            }
        }
    })?;
    if !removed.is_empty() {
        finish_element_removal::<Set>(context, key, &removed);
    }
    if !added.is_empty() {
        context.data.propagation.replace(&[&[b"SADD", key], &added[..]].concat());
        context.data.record_write(db, key, added.len() as u64, EventClass::Set, "sadd");
    }
    if !retimed.is_empty() {
        match expire_at {
            Some(at) => propagate_elements::<Set>(
                context,
                &[b"SPEXPIREAT", key, at.0.to_string().as_bytes()],
                &retimed,
            ),
            None => propagate_elements::<Set>(context, &[b"SPERSIST", key], &retimed),
        }
        let event = if expire_at.is_some() { Set::NAMES.expire_event } else { Set::NAMES.persist_event };
        context.data.name_subkeys(retimed.iter().copied());
        context.data.record_write(db, key, retimed.len() as u64, EventClass::Set, event);
    }
    context.reply.integer(i64::from(added.len() + retimed.len() + removed.len() > 0));
    Ok(())
}
