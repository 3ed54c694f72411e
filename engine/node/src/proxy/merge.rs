//! Makes one reply from those of a request's parts.

use std::collections::{BTreeMap, BTreeSet};

use rand_core::Rng;
use squall_commands::proxy::Merge;
use squall_commands::{Engine, Session};
use squall_resp::Reply;

use super::frames::{content, elements, integer, is_error, is_null};
use super::queue::{Finish, Gather, Part, ProxyClient};
use super::{info, streams};

pub(super) const UNANSWERED: &str = "MASTERDOWN A server of the cluster has not answered in time";

/// Stages the reply of a request whose parts are all answered or missing.
pub(super) fn finish(engine: &mut Engine, client: &mut ProxyClient, session: &Session, gather: Gather) {
    if let Finish::Transactions(commands) = gather.finish {
        return finish_transactions(engine, client, session, &gather.parts, commands);
    }
    let replies: Vec<&[u8]> =
        gather.parts.iter().filter_map(|part| part.state.reply()).map(|reply| &reply[..]).collect();
    let is_whole = replies.len() == gather.parts.len();
    let reply = &mut Reply::new(&mut client.queue.staged, session.protocol);
    if matches!(gather.finish, Finish::Exec(_)) {
        client.watch = None;
    }
    let success = replies.iter().find(|reply| !is_error(reply));
    if let Some(error) = replies.iter().find(|reply| is_error(reply))
        && !(success.is_some() && matches!(gather.finish, Finish::Merge(Merge::AnyOk)))
    {
        // A listener whose state is at some primaries and not at others would miss messages unnoticed.
        client.must_close |= matches!(gather.finish, Finish::Subscribe | Finish::Listen(_));
        // The shard that runs a script knows why it cannot be killed. The others only say that they run none.
        let refusal = replies.iter().find(|it| it.starts_with(b"-UNKILLABLE"));
        return reply.raw(refusal.unwrap_or(error));
    }
    match (gather.finish, success) {
        (Finish::Wait(none), _) if !is_whole => reply.raw(none),
        // The watch was lost with its link or its server, so EXEC fails as if a key had changed.
        (Finish::Exec(_), None) => reply.null_array(),
        (_, None) => reply.error(UNANSWERED),
        // These replies speak for all servers, so none may be left out.
        (Finish::Merge(Merge::First | Merge::Min), _) if !is_whole => reply.error(UNANSWERED),
        (Finish::Merge(Merge::First | Merge::AnyOk) | Finish::Watch, Some(first)) => reply.raw(first),
        (Finish::Merge(merge), _) => merged(merge, &replies, reply, &mut engine.data.rng),
        (Finish::Wait(_), _) => merged(Merge::Min, &replies, reply, &mut engine.data.rng),
        (Finish::ByKey(part_of_key), _) => {
            let mut lists: Vec<_> = replies.iter().map(|reply| elements(reply)).collect();
            reply.array(part_of_key.len());
            for part in &part_of_key {
                reply.raw(lists[*part].next().unwrap_or(b"$-1\r\n"));
            }
        }
        (Finish::Streams(limits), _) => streams::merge(limits, &replies, reply),
        (Finish::Transactions(_), _) => unreachable!("finished above"),
        (Finish::Log(count), _) => {
            let mut entries: Vec<_> = replies.iter().flat_map(|reply| elements(reply)).collect();
            // The second element of an entry is its time. The newest entries come first.
            entries.sort_by_cached_key(|entry| std::cmp::Reverse(elements(entry).nth(1).and_then(integer)));
            entries.truncate(count);
            array(reply, entries.into_iter());
        }
        (Finish::Info(is_primary), _) => {
            let text_of = |part: &'_ Part| {
                content(part.state.reply()?).map(|text| String::from_utf8_lossy(text).into_owned())
            };
            let primaries: Vec<_> =
                gather.parts.iter().skip(usize::from(!is_primary)).filter_map(text_of).collect();
            reply.verbatim("txt", &info::merged(&text_of(&gather.parts[0]).unwrap_or_default(), &primaries));
        }
        (Finish::Copies(request, keys), _) => {
            let copies =
                keys.iter().zip(&replies).filter_map(|(key, payload)| Some((&key[..], content(payload)?)));
            engine.run_on_copies(session, reply.output(), request.as_args(), copies);
        }
        (Finish::Listen(own), _) => reply.raw(&own),
        (Finish::Subscribe, _) => client.is_subscription_prepared = true,
        (Finish::Exec(changes), Some(results)) => {
            // A null reply means that the transaction has not run, and so has not changed the connection.
            client.replays.extend(changes.into_iter().filter(|_| !is_null(results)));
            reply.raw(results);
        }
    }
}

/// Stages the reply to a split transaction. If only some slots have failed, the error of each becomes the
/// result of its commands. One error for the whole EXEC would hide that the other slots have been written.
fn finish_transactions(
    engine: &mut Engine,
    client: &mut ProxyClient,
    session: &Session,
    parts: &[Part],
    commands: Vec<(Vec<usize>, Finish)>,
) {
    let replies: Vec<_> =
        parts.iter().map(|part| part.state.reply().expect("a slot's part is never given up")).collect();
    let reply = &mut Reply::new(&mut client.queue.staged, session.protocol);
    if replies.iter().all(|reply| is_error(reply)) {
        return reply.raw(replies[0]);
    }
    reply.array(commands.len());
    let mut results: Vec<_> = replies.iter().map(|reply| elements(reply)).collect();
    for (numbers, how) in commands {
        let result = |number: usize| {
            let whole = replies[number];
            Part::answered(whole.slice_ref(results[number].next().unwrap_or(whole)))
        };
        finish(engine, client, session, *Gather::of(numbers.into_iter().map(result).collect(), how));
    }
}

/// Writes the merged reply. There is at least one of `replies`, and none is an error.
fn merged(merge: Merge, replies: &[&[u8]], reply: &mut Reply<'_>, rng: &mut impl Rng) {
    let all = || replies.iter().flat_map(|reply| elements(reply));
    let present: Vec<_> = replies.iter().filter(|reply| !is_null(reply)).collect();
    match merge {
        _ if present.is_empty() => reply.raw(replies[0]),
        Merge::Sum => reply.integer(replies.iter().filter_map(|reply| integer(reply)).sum()),
        Merge::Min if replies[0].starts_with(b"*") => {
            let least = |place| replies.iter().filter_map(|reply| integer(elements(reply).nth(place)?)).min();
            reply.array(elements(replies[0]).count());
            for number in (0..).map_while(least) {
                reply.integer(number);
            }
        }
        Merge::Min => reply.integer(replies.iter().filter_map(|reply| integer(reply)).min().unwrap_or(0)),
        Merge::Concat => array(reply, all().collect::<Vec<_>>().into_iter()),
        Merge::Random => reply.raw(present[rng.next_u32() as usize % present.len()]),
        Merge::Union => array(reply, all().collect::<BTreeSet<_>>().into_iter()),
        Merge::CountUnion => reply.integer(all().collect::<BTreeSet<_>>().len() as i64),
        Merge::SumByName => {
            // All servers list the names in the order of the request, so the counts are added by position.
            let mut sums = BTreeMap::new();
            for (place, count) in replies.iter().flat_map(|reply| elements(reply).enumerate()) {
                *sums.entry(place).or_insert(0) += integer(count).unwrap_or(0);
            }
            reply.array(sums.len());
            for (place, element) in elements(replies[0]).enumerate() {
                if place % 2 == 0 { reply.raw(element) } else { reply.integer(sums[&place]) }
            }
        }
        Merge::First | Merge::AnyOk | Merge::ByKey | Merge::Log => reply.raw(replies[0]),
    }
}

fn array<'e>(reply: &mut Reply<'_>, elements: impl ExactSizeIterator<Item = &'e [u8]>) {
    reply.array(elements.len());
    for element in elements {
        reply.raw(element);
    }
}
