//! Whether a request may join a round. A borrower knows little of the server and of the client, so in any state
//! that could change the result, the request is left to the command thread.

use squall_dataset::Caller;

use super::estimate::{HeavyRequest, steps_of_script};
use crate::config::EvictionPolicy;
use crate::eviction::EVICTIONS_PER_COMMAND;
use crate::request::Request;
use crate::session::Peer;
use crate::table::Call;
use crate::{Engine, ReplyMode, Role, RoundStage, Session, Writer};

pub(super) fn suits_server(engine: &Engine) -> bool {
    let config = &engine.config;
    // Each of these follows every command or every access of a key as it happens.
    let is_observed = engine.site.is_some()
        || !engine.monitors.is_empty()
        || engine.hot_keys.is_some()
        || config.cluster_slot_stats_enabled
        || config.maxmemory_policy == EvictionPolicy::AllKeysAdaptive;
    // A script is checked again at each of its calls, and a borrower would let all of them pass. It could
    // then write although the disk has failed, or although `min-replicas-to-write` is not met.
    let is_healthy = match engine.data.role {
        Role::Primary => engine.check_writes_allowed().is_ok(),
        Role::Replica => config.replica_read_only && !engine.node_status.primary_link_down,
    };
    // The holds that stop eviction include pauses, failovers, loading and a suspended script.
    let is_held = engine.may_change(Writer::Eviction).is_err()
        || engine.has_paused_slots()
        || engine.data.cross_shard.is_active()
        || engine.is_held(crate::Hold::Room)
        || engine.is_held(crate::Hold::Replies);
    !is_observed && is_healthy && !is_held
}

/// Whether the session is an ordinary client's, for which a request changes nothing but the output.
pub(super) fn suits_session(session: &Session) -> bool {
    session.peer == Peer::Client
        && session.frontend.is_direct()
        && session.authenticated
        && session.reply_mode == ReplyMode::On
        && !session.has_watched_keys
        && !session.is_tracking
        && !session.is_subscribed
        && !session.asking
        && !session.close_after_reply
}

/// Evicts keys as a write would. Returns false if the server still exceeds `maxmemory`.
pub(super) fn make_room(engine: &mut Engine) -> bool {
    // The last command may have been one of the primary, whose effects are not propagated.
    engine.data.caller = Caller::default();
    engine.data.propagation.set_muted(false);
    if engine.is_over_maxmemory() {
        engine.evict(EVICTIONS_PER_COMMAND);
        engine.data.propagation.finish_request();
    }
    !engine.is_over_maxmemory()
}

/// Whether the request would run now if it were dispatched, and has all that it needs in a loan.
pub(super) fn admit(engine: &mut Engine, heavy: &HeavyRequest) -> bool {
    let Some(client) = engine.clients.take(heavy.client) else { return false };
    let session = &client.session;
    let request = Request::new(engine.table, Call::new(heavy.row, heavy.args.as_args()), session);
    let has_memory_limit = engine.config.maxmemory_bytes != 0;
    engine.set_caller(session);
    let is_admitted = matches!(session.round_stage, RoundStage::Gathered(_))
        && suits_session(session)
        && heavy.scripts.iter().all(|digest| steps_of_script(engine, *digest).is_some())
        && heavy.keys.as_args().iter().all(|key| engine.data.may_lend(heavy.db, key))
        && !request.any(|call| call.row.lending.is_some_and(|it| !it.is_possible(has_memory_limit)))
        && is_permitted(engine, session, &request)
        && (!engine.needs_admission(heavy.row, session) || engine.admit(&request, session).is_ok());
    drop(request);
    engine.clients.put_back(client);
    is_admitted
}

/// Checks the user's rights, also for the commands of a transaction, without the entry in ACL LOG that a refused
/// request gets when it is dispatched afterwards.
fn is_permitted(engine: &Engine, session: &Session, request: &Request<'_>) -> bool {
    if !engine.acl.has_restrictions() {
        return true;
    }
    let Some(user) = engine.acl.user(&session.user) else { return false };
    !request.any(|call| user.check(call, session.db).is_err())
}
