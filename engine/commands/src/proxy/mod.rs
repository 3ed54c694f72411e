//! What the engine contributes to `proxy-port`. The node has the links and the queues.
//!
//! - `placement`: where each command runs; `screening`: the checks at the server that the client is connected to;
//! - `forwarded`: requests that come from another server, and the directives between them;
//! - `scan`: cursors that stay valid when keys move; `copies`: reads that combine keys of several slots.

mod copies;
pub mod forwarded;
mod placement;
pub(crate) mod scan;
mod screening;

pub use placement::{Merge, Placement, Split};
pub use squall_dataset::budgets::repeats_arguments;
use squall_resp::OwnedArgs;
use squall_store::Slot;

use crate::pubsub::Message;
use crate::session::Via;
use crate::table::{Argument, Command, Flag, Group};
use crate::{ClientId, CommandError, CommandResult, Context, Engine, Role, command_info};
use crate::{node_status::GroupService, session::Session};

/// The version of the directives. A server refuses links of a later one.
pub const LINK_VERSION: i64 = 1;

pub const COMMANDS: &[Command] = &[Command::container("proxy", SUBCOMMANDS)
    .group(Group::Server)
    .since("8.10.0")
    .summary("Internal commands of servers with a proxy port.")];

const SUBCOMMANDS: &[Command] = &[
    Command::new("help", 2, command_info::help)
        .group(Group::Server)
        .flags(&[Flag::Loading, Flag::Stale])
        .since("8.10.0")
        .summary("Describes the subcommands."),
    Command::new("link", 3, link)
        .group(Group::Server)
        .flags(&[Flag::Admin, Flag::NoScript, Flag::NoMulti, Flag::Loading, Flag::Stale, Flag::AllowBusy])
        .since("8.10.0")
        .summary("An internal command: this connection forwards the requests of another server's clients.")
        .arguments(&[Argument::integer("version")]),
];

/// A link can act as any user, so it needs `masteruser`, or a user who could grant itself all rights anyway.
fn link(context: &mut Context<'_>) -> CommandResult {
    let (engine, session) = (&*context.engine, &*context.session);
    let grant = OwnedArgs::from_slices(&[b"acl", b"setuser", b"default"]);
    if session.user != engine.config.masteruser.as_bytes()
        && engine.may_execute(session, grant.as_args()) != Some(true)
    {
        return Err(CommandError::line(
            "NOPERM Only masteruser and users who may run ACL SETUSER can forward",
        ));
    }
    if session.via != Via::Direct || context.integer(2)? != LINK_VERSION {
        return Err(CommandError::line("ERR This server cannot take such a link"));
    }
    context.session.via = Via::Forwarded;
    context.reply.ok();
    Ok(())
}

impl Engine {
    /// Whether requests for a primary may run here. In a group they may still have to wait for the lease.
    #[inline]
    pub fn serves_as_primary(&self) -> bool {
        self.data.role == Role::Primary
            && !self.data.loading
            && matches!(self.node_status.group, None | Some(GroupService::Serves | GroupService::Waits))
    }

    /// The connections that count against `maxclients`. A link stands for clients that count at another server, so it
    /// counts only beyond `proxy-max-links`, or where open files are short. Half of the spare files are left for this
    /// server's own links.
    pub fn counted_clients(&self) -> usize {
        let spare_files = match self.process_info.clients_max {
            0 => u64::MAX,
            files => files.saturating_sub(self.config.maxclients.into()) / 2,
        };
        let links_max = spare_files.min(self.config.proxy_links_max.into()) as usize;
        self.clients.len() - self.clients.links_len().min(links_max)
    }

    /// The primary of this replica, outside a cluster.
    pub fn known_primary(&self) -> Option<&(String, u16)> {
        match &self.node_status.group {
            Some(GroupService::Replica { primary }) => primary.as_ref(),
            Some(_) => None,
            None => self.config.replicaof.as_ref(),
        }
    }

    /// Notes that a client with subscriptions or tracking is at one end of a link.
    pub(crate) fn note_listener(&mut self, session: &Session) {
        if session.via != Via::Direct {
            self.proxied_listeners.insert(session.id, session.via);
        }
    }

    /// This server has become a replica. It would report its primary's writes as events of its own, and the expiry of a
    /// key as DEL. The proxy ignores the last message, behind which the link closes.
    pub(crate) fn end_subscribed_links(&mut self) {
        for (id, _) in self.proxied_listeners.iter().filter(|(_, via)| **via == Via::Forwarded) {
            if self.clients.get(*id).is_some_and(|link| link.session.is_subscribed) {
                self.clients.push_message(*id, &Message::of(&[b"demoted"]));
                self.clients.get_mut(*id).into_iter().for_each(|link| link.session.close_after_reply = true);
            }
        }
    }

    /// Tells the links with shard channels in a slot that their messages come from this node now.
    pub(crate) fn announce_import(&mut self, slot: Slot) {
        for id in self.subscriptions.listeners_of_slot(slot) {
            if self.proxied_listeners.get(&id) == Some(&Via::Forwarded) {
                let message = Message::of(&[forwarded::IMPORTED, slot.number().to_string().as_bytes()]);
                self.clients.push_message(id, &message);
            }
        }
    }

    /// Whether a listener gets a message from this server. A client of `proxy-port` gets its messages over links from the
    /// primaries, except those that the cluster bus brings to every node anyway.
    #[inline]
    pub(crate) fn hears(&self, listener: ClientId, travels_on_bus: bool) -> bool {
        self.proxied_listeners.get(&listener).is_none_or(|via| (*via == Via::Proxy) == travels_on_bus)
    }
}
