//! MIGRATE: moves keys to another server. They are sent as RESTORE commands, and deleted here when the other
//! server confirms them. Until then, requests that write to them are postponed.

use bytes::BytesMut;
use squall_clock::Nanos;
use squall_dataset::removal::Removal;
use squall_resp::{Args, encode_command};
use squall_store::rdb;

use crate::node_control::MigrateRequest;
use crate::readers::configured_dialect;
use crate::table::{Argument, BeginSearch, Category, FindKeys, Flag, Group, KeyFlag, KeySpec};
use crate::{Command, CommandError, CommandResult, Context, Engine};

pub(super) const MIGRATE: Command = Command::new("migrate", -6, migrate)
    .group(Group::Generic)
    .flags(&[Flag::Write, Flag::Secret])
    .keys(&[
        KeySpec::one(3, &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Delete]),
        KeySpec::new(
            BeginSearch::Keyword { keyword: "KEYS", start_from: -2 },
            FindKeys::Range { last: -1, step: 1, limit: 0 },
            &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Delete, KeyFlag::Incomplete],
        ),
    ])
    .key_finder(find_keys)
    .acl(&[Category::Dangerous, Category::Keyspace])
    .tips(&["nondeterministic_output"])
    .since("2.6.0")
    .complexity("O(N) with N the size of the values")
    .summary("Moves keys to another server.")
    .arguments(&[
        Argument::string("host"),
        Argument::integer("port"),
        Argument::string("key-or-empty-string"),
        Argument::integer("destination-db"),
        Argument::integer("timeout"),
        Argument::keyword("COPY").since("3.0.0").optional(),
        Argument::keyword("REPLACE").since("3.0.0").optional(),
        Argument::string("password").token("AUTH").since("4.0.7").optional(),
        Argument::block("username-password", &[Argument::string("username"), Argument::string("password")])
            .token("AUTH2")
            .since("6.0.0")
            .optional(),
        Argument::string("key").token("KEYS").since("3.0.6").optional().multiple(),
    ])
    .with_flag(Flag::SendsKeys)
    .secret_finder(is_secret);

/// The single key, or those after KEYS. With both, the command is an error, and has none.
fn find_keys(args: Args<'_>) -> Option<Vec<crate::table::FoundKey>> {
    let flags = crate::table::KeyFlags::of(&[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Delete]);
    let key = |index| crate::table::FoundKey { index, flags };
    let is = |index: usize, arg: &[u8]| args.at(index).eq_ignore_ascii_case(arg);
    let mut at = 6;
    while at < args.len() && !is(at, b"keys") {
        // A password may look like an option.
        at += match () {
            () if is(at, b"auth") => 2,
            () if is(at, b"auth2") => 3,
            () => 1,
        };
    }
    match (at < args.len(), args.get(3)?.is_empty()) {
        (false, _) => Some(vec![key(3)]),
        (true, true) => Some((at + 1..args.len()).map(key).collect()),
        (true, false) => Some(Vec::new()),
    }
}

#[derive(Default)]
struct Options {
    copy: bool,
    replace: bool,
    credentials: Vec<Vec<u8>>,
    keys: Vec<Vec<u8>>,
}

fn migrate(context: &mut Context<'_>) -> CommandResult {
    let options = parse(context)?;
    let (target_db, timeout) = (context.integer(4)?, context.integer(5)?);
    let port = squall_store::parse_i64(context.arg(2)).and_then(|port| u16::try_from(port).ok());
    let port = port.ok_or(CommandError::line("ERR Invalid port"))?;
    if context.session.deny_blocking {
        return Err(CommandError::line("ERR MIGRATE cannot wait for the other server inside a transaction"));
    }
    let (mut setup, mut request) = (BytesMut::new(), BytesMut::new());
    let mut preliminaries = 0;
    let mut say = |args: &[&[u8]]| encode_command(&mut setup, args.iter().copied());
    if !options.credentials.is_empty() {
        let args: Vec<&[u8]> =
            std::iter::once(&b"AUTH"[..]).chain(options.credentials.iter().map(Vec::as_slice)).collect();
        say(&args);
        preliminaries += 1;
    }
    if target_db != 0 {
        say(&[b"SELECT", target_db.to_string().as_bytes()]);
        preliminaries += 1;
    }
    let verb: &[u8] = if context.engine.config.has_cluster_bus() { b"RESTORE-ASKING" } else { b"RESTORE" };
    let (db, now) = (context.session.db, context.engine.data.now.unix_ms());
    let (mut keys, mut flags, mut flag_commands) = (Vec::new(), BytesMut::new(), 0);
    let dialect = configured_dialect(&context.engine.config);
    let mut seen = std::collections::BTreeSet::new();
    for key in options.keys {
        let repeated = if seen.insert(key.clone()) { 0 } else { context.engine.data.key_bytes(db, &key) };
        context.engine.budget.spend_bytes(repeated)?;
        let Some(entry) = context.engine.data.lookup_read(db, &key) else { continue };
        // Zero would mean no expiry, so a time to live is at least one millisecond.
        let ttl = entry.expire_at().map_or(0, |at| at.0.saturating_sub(now.0).max(1)).to_string();
        let payload = rdb::dump_for(entry, dialect);
        let mut args = vec![verb, &key, ttl.as_bytes(), &payload];
        if options.replace {
            args.push(b"REPLACE");
        }
        encode_command(&mut request, args.into_iter());
        crate::memcached::with_flags_command(entry, |command| {
            encode_command(&mut flags, command.iter().copied());
            flag_commands += 1;
        });
        keys.push(key);
    }
    request.extend_from_slice(&flags);
    if keys.is_empty() {
        context.reply.simple("NOKEY");
        return Ok(());
    }
    let migration = MigrateRequest {
        host: String::from_utf8_lossy(context.arg(1)).into_owned(),
        port,
        timeout: Nanos::from_millis(u64::try_from(timeout).ok().filter(|ms| *ms > 0).unwrap_or(1_000)),
        setup,
        setup_commands: preliminaries,
        request,
        flag_commands,
        db,
        keys,
        copy: options.copy,
    };
    context.engine.migrating_keys.extend(migration.keys.iter().map(|key| (db, key.clone())));
    context.node.migrate(context.engine, context.session, migration);
    Ok(())
}

fn parse(context: &Context<'_>) -> Result<Options, CommandError> {
    let mut options = Options { keys: vec![context.arg(3).to_vec()], ..Options::default() };
    let mut args = context.args.reader_at(6);
    while !args.is_empty() {
        if args.take("COPY") {
            options.copy = true;
        } else if args.take("REPLACE") {
            options.replace = true;
        } else if let Some(count) = args.take_one_of(&[("AUTH", 1), ("AUTH2", 2)]) {
            options.credentials = args.values(count)?.iter().map(<[u8]>::to_vec).collect();
        } else if args.take("KEYS") {
            if !context.arg(3).is_empty() {
                return Err(CommandError::line(
                    "ERR When using MIGRATE KEYS option, the key argument must be set to the empty string",
                ));
            }
            options.keys = args.rest().iter().map(<[u8]>::to_vec).collect();
            break;
        } else {
            return Err(CommandError::Syntax);
        }
    }
    Ok(options)
}

impl Engine {
    /// Ends a MIGRATE: deletes the keys that arrived, and allows writes to the others.
    pub fn finish_migrate(&mut self, migration: &MigrateRequest, arrived: &[bool]) {
        self.data.propagation.set_muted(false);
        for (key, arrived) in migration.keys.iter().zip(arrived) {
            self.migrating_keys.remove(&(migration.db, key.clone()));
            // A key whose time has come meanwhile expires at the other server.
            if *arrived && !migration.copy && self.data.remove(migration.db, key, Removal::Command) {
                self.data.propagate_removal(false, migration.db, key);
            }
        }
        self.data.propagation.finish_request();
        self.resume_deferred_clients();
    }
}

/// The arguments after the option AUTH or AUTH2.
fn is_secret(args: Args<'_>, index: usize) -> bool {
    let is = |at: usize, arg: &[u8]| args.at(at).eq_ignore_ascii_case(arg);
    // Whatever follows KEYS is a key.
    match (6..args.len()).find(|&at| is(at, b"auth") || is(at, b"auth2") || is(at, b"keys")) {
        Some(at) if is(at, b"auth") => index == at + 1,
        Some(at) if is(at, b"auth2") => (at + 1..at + 3).contains(&index),
        _ => false,
    }
}
