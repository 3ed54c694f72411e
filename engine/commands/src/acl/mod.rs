//! The ACL command: changes, lists and checks users and their rules.

mod show;

pub use crate::state::acl::Acl;

use rand_core::Rng;

use crate::context::ServerHandler;
use crate::shared::changes::{delete_users, set_user};
use crate::state::acl::user::{Denied, User};
use crate::state::acl::{DEFAULT_USER, all_channels, rules};
use crate::table::{Argument, Call, Category, CommandLookup, Flag, Group};
use crate::{ClientId, Command, CommandError, CommandResult, Context, Engine, Session};

const ADMIN: &[Flag] = &[Flag::Admin, Flag::NoScript, Flag::Loading, Flag::Stale];
const SECRET: &[Flag] = &[Flag::Admin, Flag::NoScript, Flag::Loading, Flag::Stale, Flag::Secret];
const NO_SCRIPT: &[Flag] = &[Flag::NoScript, Flag::Loading, Flag::Stale];

pub(crate) const ACL: Command = Command::container("acl", SUBCOMMANDS)
    .group(Group::Server)
    .since("6.0.0")
    .summary("Users and their permissions.");

const fn acl(name: &'static str, arity: i32, handler: ServerHandler, flags: &[Flag]) -> Command {
    Command::new(name, arity, handler).group(Group::Server).flags(flags).since("6.0.0")
}

const SUBCOMMANDS: &[Command] = &[
    acl("cat", -2, cat, NO_SCRIPT)
        .complexity("O(1), or O(N) where N is the number of commands.")
        .summary("Returns the command categories, or the commands of one.")
        .arguments(&[Argument::string("category").optional()]),
    acl("deluser", -3, |context| delete_users(context, deluser), SECRET)
        .complexity("O(N) where N is the number of users.")
        .tips(&["request_policy:all_nodes", "response_policy:all_succeeded"])
        .summary("Deletes users, and closes their connections.")
        .arguments(&[Argument::string("username").multiple()]),
    acl("dryrun", -4, dryrun, ADMIN)
        .since("7.0.0")
        .summary("Checks whether a user may execute a command, without executing it.")
        .arguments(&[
            Argument::string("username"),
            Argument::string("command"),
            Argument::string("arg").optional().multiple(),
        ]),
    acl("genpass", -2, genpass, NO_SCRIPT)
        .summary("Returns a random password in hexadecimal digits.")
        .arguments(&[Argument::integer("bits").optional()]),
    acl("getuser", 3, show::getuser, SECRET)
        .complexity("O(N) where N is the number of the user's rules.")
        .summary("Returns the rules of a user.")
        .arguments(&[Argument::string("username")]),
    Command::help().group(Group::Server).since("6.0.0"),
    acl("list", 2, show::list, SECRET)
        .complexity("O(N) where N is the number of users.")
        .summary("Returns all users with their rules, as in an ACL file."),
    acl("load", 2, load, ADMIN)
        .complexity("O(N) where N is the number of users.")
        .summary("Reloads the ACL file."),
    acl("log", -2, show::log, ADMIN)
        .complexity("O(N) where N is the number of entries.")
        .summary("Returns the latest refused requests.")
        .arguments(&[Argument::one_of(
            "operation",
            &[Argument::integer("count"), Argument::keyword("RESET")],
        )
        .optional()]),
    acl("save", 2, save, ADMIN)
        .complexity("O(N) where N is the number of users.")
        .tips(&["request_policy:all_nodes", "response_policy:all_succeeded"])
        .summary("Saves the users to the ACL file."),
    acl("setuser", -3, |context| set_user(context, setuser), SECRET)
        .complexity("O(N) where N is the number of rules.")
        .tips(&["request_policy:all_nodes", "response_policy:all_succeeded"])
        .summary("Creates or changes a user.")
        .arguments(&[Argument::string("username"), Argument::string("rule").optional().multiple()]),
    acl("users", 2, show::users, ADMIN)
        .complexity("O(N) where N is the number of users.")
        .summary("Returns the names of all users."),
    acl("whoami", 2, whoami, NO_SCRIPT).summary("Returns the user of this connection."),
];

/// Length of a password from ACL GENPASS in bits: the default and the maximum.
const PASSWORD_BITS_DEFAULT: i64 = 256;
const PASSWORD_BITS_MAX: i64 = 4096;

fn whoami(context: &mut Context<'_>) -> CommandResult {
    context.reply.bulk(&context.session.user);
    Ok(())
}

/// `ACL SETUSER` applies all rules or, if one is wrong, none.
fn setuser(context: &mut Context<'_>) -> CommandResult {
    let name = context.arg(2);
    if name.iter().any(|byte| byte.is_ascii_whitespace() || *byte == 0) {
        return Err(CommandError::line("ERR Usernames can't contain spaces or null characters"));
    }
    // No file could hold such a user.
    if name.is_empty() {
        return Err(CommandError::line("ERR Usernames can't be empty"));
    }
    let rules = rules::join_selector_words(context.args.iter().skip(3)).map_err(|rule| {
        let start: &[u8] = b"ERR Unmatched parenthesis in acl selector starting at '";
        CommandError::Bytes([start, &rule, b"'."].concat())
    })?;
    let all_channels = all_channels(&context.engine.config);
    let known = context.engine.acl.user(name).cloned();
    let mut user = known.unwrap_or_else(|| User::without_permissions(context.engine.table, all_channels));
    for rule in rules {
        user.apply(context.engine.table, &rule, all_channels).map_err(|reason| {
            let start: &[u8] = b"ERR Error in ACL SETUSER modifier '";
            CommandError::Bytes([start, &rule, b"': ", reason.as_bytes()].concat())
        })?;
    }
    // Changes so far are told by the rights that held when they were made.
    context.engine.broadcast_invalidations();
    context.engine.acl.set_user(name, user);
    context.engine.acl.note_change();
    close_forbidden_subscribers(context, name);
    context.reply.ok();
    Ok(())
}

fn deluser(context: &mut Context<'_>) -> CommandResult {
    let mut deleted = 0;
    for name in context.args.iter().skip(2) {
        if name == DEFAULT_USER {
            return Err(CommandError::line("ERR The 'default' user cannot be removed"));
        }
        if context.engine.acl.remove_user(name) {
            deleted += 1;
            close_connections(context, name, |_, _| true);
        }
    }
    context.engine.acl.note_change();
    context.reply.integer(deleted);
    Ok(())
}

/// Disconnects subscribers whose user may no longer access their channels.
fn close_forbidden_subscribers(context: &mut Context<'_>, name: &[u8]) {
    close_connections(context, name, |engine, id| {
        let user = engine.acl.user(name).expect("the user has just been set");
        user.has_forbidden_subscription(id, &engine.subscriptions)
    });
}

/// Disconnects the clients of user `name` for which `ends` is true. The caller itself is disconnected after
/// its reply.
fn close_connections(context: &mut Context<'_>, name: &[u8], ends: impl Fn(&Engine, ClientId) -> bool) {
    let engine = &mut *context.engine;
    // A link has the user of its last request. The proxy closes the connections of that user.
    let is_of_user = |session: &Session| session.user == name && !session.frontend.is_link();
    let of_user =
        engine.clients.iter().filter(|client| client.session.authenticated && is_of_user(&client.session));
    let ids: Vec<ClientId> = of_user.map(|client| client.session.id).collect();
    for id in ids.into_iter().filter(|&id| ends(engine, id)).collect::<Vec<_>>() {
        context.node.close_client(engine, id);
    }
    if is_of_user(context.session) && ends(engine, context.session.id) {
        context.session.close_after_reply = true;
    }
}

fn dryrun(context: &mut Context<'_>) -> CommandResult {
    let (name, request) = (context.arg(2), context.args.skip(3));
    let Some(user) = context.engine.acl.user(name) else {
        return Err(CommandError::Bytes([b"ERR User '", name, b"' not found"].concat()));
    };
    let CommandLookup::Row(row) = context.engine.table.find(request) else {
        return Err(CommandError::Bytes([b"ERR Command '", request.at(0), b"' not found"].concat()));
    };
    if !row.command.accepts(request.len()) {
        return Err(CommandError::Arity { command: row.full_name.clone() });
    }
    match user.check(&Call::new(row, request), context.session.db) {
        Ok(()) => context.reply.ok(),
        Err(denied) => {
            let text = dryrun_message(name, &denied, &row.full_name);
            context.reply.bulk(&text);
        }
    }
    Ok(())
}

fn dryrun_message(user: &[u8], denied: &Denied, command: &str) -> Vec<u8> {
    let start = [b"User ".as_slice(), user, b" has no permissions to "].concat();
    match denied {
        Denied::Command => [start.as_slice(), b"run the '", command.as_bytes(), b"' command"].concat(),
        Denied::Key(key) => [start.as_slice(), b"access the '", key, b"' key"].concat(),
        Denied::Channel(channel) => [start.as_slice(), b"access the '", channel, b"' channel"].concat(),
        Denied::Database(number) => [start.as_slice(), b"access database ", number].concat(),
    }
}

/// How many bytes of an unknown category the error repeats.
const CATEGORY_SHOWN_BYTES_MAX: usize = 128;

fn cat(context: &mut Context<'_>) -> CommandResult {
    match context.args.len() {
        2 => {
            context.reply.array(Category::ALL.len());
            for category in Category::ALL {
                context.reply.bulk_str(category.name());
            }
        }
        3 => {
            let name = context.arg(2);
            let shown = &name[..name.len().min(CATEGORY_SHOWN_BYTES_MAX)];
            let category = Category::by_name(name)
                .ok_or_else(|| CommandError::Bytes([b"ERR Unknown category '", shown, b"'"].concat()))?;
            let rows = context.engine.table.rows().iter();
            let commands: Vec<_> = rows.filter(|row| row.command.all_categories().has(category)).collect();
            context.reply.array(commands.len());
            for row in commands {
                context.reply.bulk_str(&row.full_name);
            }
        }
        _ => return Err(CommandError::unknown_subcommand("ACL", context.arg(1))),
    }
    Ok(())
}

fn genpass(context: &mut Context<'_>) -> CommandResult {
    let bits = match context.args.len() {
        2 => PASSWORD_BITS_DEFAULT,
        3 => context.integer(2)?,
        _ => return Err(CommandError::unknown_subcommand("ACL", context.arg(1))),
    };
    if !(1..=PASSWORD_BITS_MAX).contains(&bits) {
        return Err(CommandError::line(
            "ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096",
        ));
    }
    let digits = (bits as usize).div_ceil(4);
    let mut bytes = vec![0; digits.div_ceil(2)];
    context.engine.data.rng.fill_bytes(&mut bytes);
    let text = hex::encode(bytes);
    context.reply.bulk_str(&text[..digits]);
    Ok(())
}

fn load(context: &mut Context<'_>) -> CommandResult {
    check_aclfile(context)?;
    context.node.acl_load(context.engine, context.session)
}

fn save(context: &mut Context<'_>) -> CommandResult {
    check_aclfile(context)?;
    context.node.acl_save(context.engine, context.session)
}

fn check_aclfile(context: &Context<'_>) -> CommandResult {
    if !context.engine.config.aclfile.is_empty() {
        return Ok(());
    }
    Err(CommandError::line(
        "ERR This Redis instance is not configured to use an ACL file. You may want to specify users via the ACL \
         SETUSER command and then issue a CONFIG REWRITE (assuming you have a Redis configuration file set) in order \
         to store users in the Redis configuration.",
    ))
}
