//! PUBLISH outside a cluster. Subscribers have links to all shards, so each one knows how many receive a message. The
//! message itself travels as a signal: a shard takes signals in the order in which they were sent, from whichever shard,
//! so a script on another shard does not disturb a publisher's order.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::state::siblings::{Answer, Asker, Body, Question};
use crate::state::subscriptions::SubscriptionKind;
use crate::{ClientId, CommandResult, Context, Engine};

/// Signals have no back-pressure. So after this much, a publisher waits until all shards have caught up.
const WINDOW_BYTES: usize = 256 << 10;
/// A script cannot wait. Behind so many windows, messages take the subscribers' links, which have limits.
const WINDOWS_MAX: usize = 256;

pub(super) fn publish(context: &mut Context<'_>) -> CommandResult {
    let (channel, message) = (context.arg(1), context.arg(2));
    let Context { engine, session, reply, .. } = context;
    let may_wait = !engine.data.caller.in_script && !session.suppresses_replies();
    if !may_wait && engine.siblings.rounds.len() > WINDOWS_MAX {
        reply.integer(engine.publish(channel, message) as i64);
        return Ok(());
    }
    let (receivers, shards) = receivers_of(engine, channel);
    let siblings = &mut engine.siblings;
    if receivers > 0 {
        let body = Body::Published(Bytes::copy_from_slice(channel), Bytes::copy_from_slice(message));
        siblings.published_bytes += shards.len() * size_of::<Body>() + channel.len() + message.len();
        shards.into_iter().for_each(|shard| siblings.send(shard, body.clone()));
    }
    if siblings.published_bytes > WINDOW_BYTES {
        siblings.published_bytes = 0;
        let own = Answer { reply: format!(":{receivers}\r\n").into(), ..Answer::default() };
        let asker = if may_wait { Asker::Change(session.ticket()) } else { Asker::Nobody };
        siblings.ask(&engine.config, asker, Question::Nothing, own);
        if may_wait {
            session.reply_later();
            return Ok(());
        }
    }
    reply.integer(receivers);
    Ok(())
}

/// Their number, and the shards that they are connected to.
fn receivers_of(
    Engine { subscriptions, clients, config, .. }: &Engine,
    channel: &[u8],
) -> (i64, BTreeSet<u16>) {
    let of_patterns = subscriptions
        .matching(channel)
        .flat_map(|(it, _)| subscriptions.subscribers(SubscriptionKind::Pattern, it));
    let links = subscriptions.subscribers(SubscriptionKind::Channel, channel).chain(of_patterns);
    let (mut count, mut shards) = (0, BTreeSet::new());
    for link in links {
        count += 1;
        let client = clients.get(link).and_then(|link| link.session.local_address.parse().ok());
        match (client, config.shard) {
            (Some(id), Some(own)) => {
                _ = shards.insert(clients.other_shard_of(ClientId(id)).unwrap_or(own.index))
            }
            // The link is being served: its client publishes to itself.
            (_, own) => shards.extend(0..own.map_or(0, |own| own.count)),
        }
    }
    (count, shards)
}
