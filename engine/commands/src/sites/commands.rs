//! SITES and its subcommands. The node answers those that concern other sites.

use squall_clock::Nanos;
use squall_site::{Key, SlotRange};
use squall_site_data::parse_record;

use crate::context::ServerHandler;
use crate::node_control::SitesRequest;
use crate::session::Peer;
use crate::state::routing::{EndpointKind, SlotOwner};
use crate::table::{Argument, Category, Flag, Group, KeyFlag, KeySpec};
use crate::{Command, CommandError, CommandResult, Context};

const ADMIN: &[Flag] = &[Flag::Admin, Flag::NoScript, Flag::NoMulti];
const QUERY: &[Flag] = &[Flag::Loading, Flag::Stale];
const SITE: &[Argument] = &[Argument::string("site")];

const fn command(name: &'static str, arity: i32, handler: ServerHandler, flags: &[Flag]) -> Command {
    Command::new(name, arity, handler).group(Group::Server).flags(flags).since("8.2.0")
}

pub const COMMANDS: &[Command] =
    &[command("sites", -1, |context| ask(context, SitesRequest::Describe), QUERY)
        .acl(&[Category::Dangerous])
        .summary("Tells how this site and the others are.")
        .subcommands(SUBCOMMANDS)];

const SUBCOMMANDS: &[Command] = &[
    command("check", 2, |context| ask(context, SitesRequest::Check), ADMIN)
        .complexity("O(N) with N the size of the dataset")
        .summary("Compares the data with that of the other sites."),
    Command::help().group(Group::Server).since("8.2.0"),
    command("join", 3, join, ADMIN)
        .summary("Gives up this site's data for that of another site.")
        .arguments(SITE),
    command(
        "link",
        -3,
        link,
        &[Flag::Admin, Flag::NoScript, Flag::NoMulti, Flag::AllowBusy, Flag::Stale, Flag::Secret],
    )
    .summary("An internal command: messages of another site.")
    .arguments(&[Argument::string("bytes"), Argument::string("slots").optional()]),
    command("record", -4, record, &[Flag::Admin, Flag::NoScript, Flag::Secret])
        .summary("An internal command: a change of a site's dataset, for its replicas.")
        .arguments(&[
            Argument::string("name"),
            Argument::string("content"),
            Argument::string("site").optional(),
        ]),
    command("remove", 3, remove, ADMIN).summary("Gives up a site that is lost.").arguments(SITE),
    command("rewrite", 3, rewrite, &[Flag::Admin, Flag::Write])
        .keys(&[KeySpec::one(2, &[KeyFlag::Rw, KeyFlag::Update])])
        .complexity("O(N) with N the size of the value")
        .summary("Writes this site's value of a key anew, so that all sites have it.")
        .arguments(&[Argument::key("key", 0)]),
    command("values", -3, values, &[Flag::ReadOnly])
        .keys(&[KeySpec::one(2, &[KeyFlag::Ro, KeyFlag::Access])])
        .complexity("O(N) with N the values that have versions")
        .summary("Returns the values of a key that not every site is known to have, with site and time.")
        .arguments(&[Argument::key("key", 0), Argument::string("element").optional()]),
    command("wait", 4, wait, &[Flag::NoScript, Flag::NoMulti])
        .summary("Waits until other sites have all that was written here.")
        .arguments(&[Argument::integer("numsites"), Argument::integer("timeout")]),
];

fn check_site(context: &Context<'_>) -> CommandResult {
    match context.engine.config.site_id.is_empty() {
        true => Err(CommandError::line("ERR This server belongs to no site. Set site-id and site-peers")),
        false => Ok(()),
    }
}

fn ask(context: &mut Context<'_>, request: SitesRequest<'_>) -> CommandResult {
    check_site(context)?;
    context.node.sites(context.engine, context.session, request, &mut context.reply)
}

fn link(context: &mut Context<'_>) -> CommandResult {
    check_site(context)?;
    let slots =
        context.args.get(3).map(|word| SlotRange::parse(word).ok_or(CommandError::Syntax)).transpose()?;
    match (context.engine.routing.as_deref(), slots) {
        (None, None) => {}
        (Some(routing), Some(slots)) => {
            if let SlotOwner::OtherNode(node) = routing.owner(slots.first) {
                let kind = EndpointKind::of(context.session, &context.engine.config);
                return Err(CommandError::line(routing.redirect_line("MOVED", slots.first, node, kind)));
            }
        }
        _ => return Err(CommandError::line("ERR one of the two sites is a cluster: then all have to be")),
    }
    ask(context, SitesRequest::Link(context.arg(2), slots))
}

fn named_peer(context: &Context<'_>) -> Result<String, CommandError> {
    check_site(context)?;
    let peer = context.engine.config.other_sites().find(|peer| peer.site.as_bytes() == context.arg(2));
    peer.map(|peer| peer.site.clone()).ok_or(CommandError::line("ERR site-peers names no such site"))
}

fn join(context: &mut Context<'_>) -> CommandResult {
    ask(context, SitesRequest::Join(named_peer(context)?))
}

fn remove(context: &mut Context<'_>) -> CommandResult {
    let (site, before) = (named_peer(context)?, context.engine.config.clone());
    context.engine.configure(|config| config.site_peers.retain(|peer| peer.site != site));
    context.node.config_changed(context.engine, &before);
    context.reply.ok();
    Ok(())
}

fn wait(context: &mut Context<'_>) -> CommandResult {
    let sites = usize::try_from(context.integer(2)?).unwrap_or(0);
    let timeout =
        Some(context.timeout_ms(3)?).filter(|ms| *ms > 0).map(|ms| Nanos(ms.saturating_mul(1_000_000)));
    ask(context, SitesRequest::Wait { sites, timeout })
}

fn record(context: &mut Context<'_>) -> CommandResult {
    if !context.session.is_primary_link() {
        return Err(CommandError::line("ERR SITES RECORD is for the replication stream only"));
    }
    let record = parse_record(context.arg(2), context.arg(3));
    let (slots, record) =
        record.ok_or(CommandError::line("ERR The record is damaged, or of a newer version"))?;
    let home = String::from_utf8_lossy(context.args.get(4).unwrap_or_default());
    // The target of a slot migration passes an import on to its replicas.
    if context.session.peer != Peer::SlotSource {
        context.engine.data.propagation.suppress();
    } else if context.engine.config.site_id.is_empty() {
        return Err(CommandError::line("ERR This server belongs to no site"));
    } else {
        context.engine.data.dirty += 1;
    }
    context
        .engine
        .apply_site_record(slots, &record, &home)
        .map_err(|reason| CommandError::line(format!("ERR {reason}")))?;
    context.reply.ok();
    Ok(())
}

fn rewrite(context: &mut Context<'_>) -> CommandResult {
    check_site(context)?;
    context.engine.data.record_change(context.session.db, context.args.at(2));
    context.reply.ok();
    Ok(())
}

fn values(context: &mut Context<'_>) -> CommandResult {
    check_site(context)?;
    if context.args.len() > 4 {
        return Err(CommandError::Syntax);
    }
    let key = Key { db: context.session.db, name: context.args.at(2) };
    context.engine.own_site().reply_values(&mut context.reply, key, context.args.get(3));
    Ok(())
}
