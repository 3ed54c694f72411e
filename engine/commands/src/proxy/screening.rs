//! What the server that a client of `proxy-port` is connected to checks itself: the command's name and arity, the
//! user's rights, and the state of the connection. It also queues transactions. Everything that depends on data or on
//! a role is left to the server that runs the request.

use squall_resp::{Args, Output, Protocol, Reply};

use crate::admission::{NO_AUTH, NOT_IN_TRANSACTION, not_while_subscribed};
use crate::state::scripts::ScriptDigest;
use crate::table::{Call, Flag, Placement, Row, Scope};
use crate::{CommandError, CommandResult, Engine, Session};

impl Engine {
    /// False if the request has been answered: it was refused, or queued in a transaction.
    #[inline]
    pub fn screen(
        &mut self,
        session: &mut Session,
        output: &mut Output,
        row: &'static Row,
        args: Args<'_>,
    ) -> bool {
        session.last_command = Some(row.id);
        let is_plain = session.authenticated
            && session.transaction.is_none()
            && !session.is_subscribed
            && !self.acl.has_restrictions()
            && !matches!(row.placement, Placement::Cluster | Placement::Direct);
        is_plain || self.screen_closely(session, output, row, args)
    }

    fn screen_closely(
        &mut self,
        session: &mut Session,
        output: &mut Output,
        row: &'static Row,
        args: Args<'_>,
    ) -> bool {
        self.set_caller(session);
        let is_queued = session.transaction.is_some() && !row.command.flags.has(Flag::NeverQueued);
        let checked = self.check_for_proxy(session, &Call::new(row, args));
        match checked.and_then(|()| {
            if is_queued { session.queue(&self.config, &mut self.stats, args) } else { Ok(()) }
        }) {
            // REPLICAOF NO ONE, at a server with shards.
            Ok(()) if !is_queued && row.placement == Placement::Direct => {
                if !session.skips_reply() {
                    Reply::new(output, session.protocol).ok();
                }
            }
            Ok(()) if !is_queued => return true,
            Ok(()) => {
                if !session.skips_reply() {
                    Reply::new(output, session.protocol).queued();
                }
            }
            Err(error) => self.refuse_at_proxy(session, output, row, error),
        }
        false
    }

    fn check_for_proxy(&mut self, session: &Session, call: &Call<'_>) -> CommandResult {
        if !session.authenticated && !call.has(Flag::NoAuth) {
            return Err(CommandError::line(NO_AUTH));
        }
        self.check_permission(session, call)?;
        let needs_links =
            matches!(call.row.placement, Placement::Subscribe | Placement::Unsubscribe | Placement::Listen);
        if session.transaction.is_some() && (call.has(Flag::NoMulti) || needs_links) {
            return Err(CommandError::line(NOT_IN_TRANSACTION));
        }
        if session.is_subscribed && session.protocol == Protocol::Resp2 && !call.has(Flag::WhileSubscribed) {
            return Err(not_while_subscribed(call.row));
        }
        match call.row.placement {
            Placement::Cluster => Err(crate::cluster::DISABLED),
            Placement::Direct if self.config.shard.is_some() => check_with_shards(session, call),
            Placement::Direct => Err(CommandError::line(format!(
                "ERR '{}' is about one server. Send it to the ordinary port of that server",
                call.row.full_name
            ))),
            Placement::Server | Placement::Primary | Placement::Primaries(_)
                if session.transaction.is_some()
                    && self.config.shard.is_some()
                    && Scope::of(call.row, call.args) == Some(Scope::First) =>
            {
                Err(call.row.unsupported_with_shards(" in a transaction"))
            }
            _ => Ok(()),
        }
    }

    /// Whether the session's user may make a request. Unlike a refusal, this leaves no entry in ACL LOG.
    pub fn permits(&self, session: &Session, args: Args<'_>) -> bool {
        !self.acl.has_restrictions() || self.acl.may_execute(session, args) == Some(true)
    }

    /// Answers a request that is neither run nor forwarded.
    pub fn refuse_at_proxy(
        &mut self,
        session: &mut Session,
        output: &mut Output,
        row: &Row,
        error: CommandError,
    ) {
        self.stats.command_mut(row.id).rejected += 1;
        let mut discarded = Output::new();
        let output = if session.skips_reply() { &mut discarded } else { output };
        self.reject(error, Some(row), session, output);
    }

    /// Does to the session what running the request here would have done. False if the client wants no reply.
    #[inline]
    pub fn note_forwarded(&mut self, session: &mut Session) -> bool {
        self.stats.proxy.forwarded += 1;
        session.commands_processed += 1;
        if session.is_tracking {
            session.reset_caching_choice(self.table, &mut self.data);
        }
        !session.skips_reply()
    }

    /// The script that an EVALSHA names, if this server has it. The script of an EVAL is kept, since a later EVALSHA
    /// may go to a shard that has not seen it.
    pub fn script_to_forward(&mut self, row: &Row, args: Args<'_>) -> Option<ScriptDigest> {
        match row.command.name {
            "evalsha" | "evalsha_ro" => {
                ScriptDigest::parse(args.at(1)).filter(|digest| self.scripts.text_of(*digest).is_some())
            }
            "eval" | "eval_ro" if !self.scripts.is_suspended() => {
                // The owner reports a script that does not compile.
                _ = self.cache_script(args.at(1), false);
                None
            }
            _ => None,
        }
    }
}

/// For the commands of replication, which need one stream of all writes.
fn check_with_shards(session: &Session, call: &Call<'_>) -> CommandResult {
    let is = |index, word: &[u8]| call.args.at(index).eq_ignore_ascii_case(word);
    match call.row.command.name {
        "replicaof" | "slaveof" if is(1, b"no") && is(2, b"one") && session.transaction.is_none() => Ok(()),
        _ => Err(call.row.unsupported_with_shards("")),
    }
}
