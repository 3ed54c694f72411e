//! The end of a client's waiting when the node closes or releases it.
//!
//! A connection closes some time after the node has decided so. If the client were still served until then, it would pop
//! a job that nobody receives. So [`dismiss`] ends its waiting at once.
//!
//! A client of a proxy may wait at another shard or server, which has to be told. Whoever has sent CLIENT KILL or CLIENT
//! UNBLOCK gets the reply when that server has confirmed, so that a job pushed after the reply stays in its queue.

use squall_resp::Reply;

use crate::state::releases::HeldReply;
use crate::{ClientId, CommandResult, Context, Engine};

/// The node is about to close this client. From now on it executes nothing, and is not served if it is blocked here.
pub fn dismiss(engine: &mut Engine, id: ClientId) {
    let Some(session) = engine.clients.get_mut(id).map(|client| &mut client.session) else { return };
    session.close_after_reply = true;
    if session.frontend.uses_proxy() {
        // Its blocking command runs in the session of a link, also if the keys are here.
        let (address, number) = (session.peer_address.clone(), id.0.to_string());
        let link = engine.clients.blocked_link_of(address.as_bytes(), number.as_bytes());
        link.into_iter().for_each(|link| dismiss(engine, link));
    }
}

/// The other server has released the client, or the link to it is lost, which has the same effect.
pub fn confirm_release(engine: &mut Engine, number: u64) {
    for held in engine.releases.confirm(number) {
        match held {
            HeldReply::ToShard(shard, body) => engine.siblings.send(shard, body),
            HeldReply::ToClient(ticket, count) => {
                let client = engine.clients.complete(ticket, |reply| write_count(reply, count));
                client.into_iter().for_each(|client| engine.clients.mark_unflushed(client));
            }
        }
    }
}

/// The reply to CLIENT KILL or CLIENT UNBLOCK: a count, or OK without one.
pub(crate) fn reply_when_released(context: &mut Context<'_>, count: Option<i64>) -> CommandResult {
    let Context { engine, session, reply, .. } = context;
    // With shards, this reply is one of several, and the round that merges them waits.
    let is_merged =
        engine.config.shard.is_some() && (session.frontend.uses_proxy() || session.is_shard_link());
    let may_wait = !session.deny_blocking && !session.suppresses_replies() && !session.close_after_reply;
    if !is_merged && may_wait && engine.releases.take_fresh() {
        engine.releases.hold(HeldReply::ToClient(session.ticket(), count));
        session.reply_later();
    } else {
        write_count(reply, count);
    }
    Ok(())
}

fn write_count(reply: &mut Reply<'_>, count: Option<i64>) {
    match count {
        Some(count) => reply.integer(count),
        None => reply.ok(),
    }
}
