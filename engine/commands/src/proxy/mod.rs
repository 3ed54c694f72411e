//! What the engine contributes to `proxy-port`. The node has the links and the queues.
//!
//! - `screening`: the checks at the server that the client is connected to;
//! - `forwarded`: requests that come from another server, and the directives between them;
//! - `replica_reads`: the reads of clients that have sent READONLY;
//! - `scan`: cursors that stay valid when keys move; `copies`: reads that combine keys of several slots.

mod copies;
pub mod forwarded;
pub mod replica_reads;
pub mod scan;
mod screening;

use crate::state::frontend::LinkState;
pub use crate::state::frontend::StreamPosition;
use crate::table::{Argument, Flag, Group};
pub use crate::table::{Merge, Placement, Split};
use crate::{Command, CommandError, CommandResult, Context, Frontend};
pub use squall_dataset::budgets::repeats_arguments;

/// The version of the directives. A server refuses links of a later one.
pub const LINK_VERSION: i64 = 1;
/// The largest window: a proxy forwards at most this many requests of one client at a time. Even after many short
/// replies, all the next ones may be long.
pub const WINDOW_MAX: usize = 128;

pub const COMMANDS: &[Command] = &[Command::container("proxy", SUBCOMMANDS)
    .group(Group::Server)
    .since("8.10.0")
    .summary("Internal commands of servers with a proxy port.")];

const SUBCOMMANDS: &[Command] = &[
    Command::help().group(Group::Server).since("8.10.0"),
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
    if session.user != engine.config.masteruser.as_bytes()
        && !engine.acl.may_run(session, &[b"acl", b"setuser", b"default"])
    {
        return Err(CommandError::line(
            "NOPERM Only masteruser and users who may run ACL SETUSER can forward",
        ));
    }
    if !session.frontend.is_direct() || context.integer(2)? != LINK_VERSION {
        return Err(CommandError::line("ERR This server cannot take such a link"));
    }
    context.session.frontend = Frontend::Link(LinkState::default());
    context.reply.simple(forwarded::LINK_ACCEPTED);
    Ok(())
}
