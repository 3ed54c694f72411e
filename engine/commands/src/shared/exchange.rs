//! How shared settings travel. A change is sent to all servers at once. Anti-entropy repairs what that has missed: each
//! server compares its digest with one other server after the other, and they exchange everything if the digests differ.
//!
//! ```text
//! SHARED FETCH <digest>     ->   nil if this server has the same digest, else its settings
//! SHARED MERGE <settings>   ->   OK, when they have their effect and are in the file, or after a second
//! ```
//! Any error counts as a server that is away, so Redis and Valkey are skipped.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;

use squall_clock::{Mono, Nanos};
use squall_resp::{Output, Protocol, Reply, Value};
use xxhash_rust::xxh3::xxh3_64;

use crate::config::Parameter;
use crate::context::ServerHandler;
use crate::node_control::ConfigControl;
use crate::state::routing::NodeAddress;
use crate::state::shared::settings::{Content, Kind, Name, Settings};
use crate::state::shared::succession::Succession;
use crate::state::shared::{Direction, Refusal};
use crate::table::{Argument, Flag, Group};
use crate::tasks::{self, Task};
use crate::{Command, CommandError, CommandResult, Context, Engine, LogLevel, NodeControl, Role};

pub(super) const COMPARISON_PERIOD: Nanos = Nanos::from_secs(1);
/// How long the reply to a change waits for silent servers.
const WAIT_MAX: Nanos = Nanos::from_secs(1);
/// A change that is not in this server's file after this time is answered with [`NOT_SAVED`].
const SAVING_TIME_MAX: Nanos = Nanos::from_secs(5);
const NOT_SAVED: &str = "MISCONF The change is in effect, but a restart may undo it: the disk is failing or too slow to \
    save shared-settings-file. The server keeps trying";
/// While so many changes wait for a silent server, further ones are left to the comparisons.
const SENDINGS_MAX: usize = 64;
/// How often a replica tries to return the settings to its restarted primary.
const OFFERS_MAX: usize = 50;
/// The pause before a server that could not answer is asked again.
pub(super) const RETRY_PERIOD: Nanos = Nanos::from_millis(200);

const fn command(name: &'static str, arity: i32, handler: ServerHandler, flags: &[Flag]) -> Command {
    Command::new(name, arity, handler).group(Group::Server).flags(flags).since("8.2.0")
}

const ADMIN: &[Flag] = &[Flag::Admin, Flag::NoScript, Flag::Loading, Flag::Stale];
const INTERNAL: &[Flag] =
    &[Flag::Admin, Flag::NoScript, Flag::NoMulti, Flag::Loading, Flag::Stale, Flag::Secret];

pub(crate) const COMMANDS: &[Command] = &[Command::container("shared", SUBCOMMANDS)
    .group(Group::Server)
    .since("8.2.0")
    .summary("The users, parameters, functions and scripts that were set at `proxy-port`.")];

const SUBCOMMANDS: &[Command] = &[
    command("digest", 2, digest, ADMIN)
        .summary("Returns a text that is equal at servers with the same settings."),
    command("fetch", 3, fetch, INTERNAL)
        .summary("An internal command: returns the settings, unless they have this digest.")
        .arguments(&[Argument::string("digest")]),
    command("forget", 4, forget, ADMIN)
        .summary("Ends the sharing of a setting. All servers keep what they have.")
        .arguments(&[
            Argument::one_of(
                "kind",
                &[Argument::keyword("PARAMETER"), Argument::keyword("USER"), Argument::keyword("LIBRARY")],
            ),
            Argument::string("name"),
        ]),
    Command::help().group(Group::Server).since("8.2.0"),
    command("list", 2, list, ADMIN)
        .complexity("O(N) where N is the number of settings.")
        .summary("Returns the kind and the name of each shared setting."),
    command("merge", 3, merge, INTERNAL)
        .summary("An internal command: takes the settings of another server.")
        .arguments(&[Argument::string("settings")]),
];

/// Whoever can send settings can make a user with all rights.
fn check_sender(context: &Context<'_>) -> CommandResult {
    let Context { engine, session, .. } = context;
    let has_the_rights = engine.acl.may_run(session, &[b"ACL", b"SETUSER", b"default"])
        && !["acl", "config"].iter().any(|name| engine.command_renames.hides(name));
    if has_the_rights
        || session.speaks_for_shard()
        || !session.user.is_empty() && session.user == engine.config.masteruser.as_bytes()
    {
        return Ok(());
    }
    Err(CommandError::line("NOPERM This is for 'masteruser', and for users who may run ACL SETUSER"))
}

fn text_of(digest: u64) -> String {
    format!("{digest:016x}")
}

fn digest(context: &mut Context<'_>) -> CommandResult {
    context.reply.bulk_str(&text_of(context.engine.shared.digest));
    Ok(())
}

fn fetch(context: &mut Context<'_>) -> CommandResult {
    check_sender(context)?;
    let is_new_primary =
        matches!(context.engine.shared.succession, Succession::Due | Succession::Asking { .. });
    if is_new_primary || context.engine.awaits_settings_before_answering(context.node) {
        return Err(CommandError::line("LOADING This server has not fetched the current settings yet"));
    }
    if context.engine.may_have_lost_settings(context.node) {
        return Err(CommandError::line(
            "LOADING This server has started empty, and may have lost its settings",
        ));
    }
    let shared = &mut context.engine.shared;
    match context.args.at(2) == text_of(shared.digest).as_bytes() {
        true => context.reply.null(),
        false => context.reply.bulk(&shared.settings.encode()),
    }
    Ok(())
}

fn merge(context: &mut Context<'_>) -> CommandResult {
    check_sender(context)?;
    let settings = Settings::decode(context.arg(2));
    let settings = settings.ok_or(CommandError::line("ERR These are no settings of this version"))?;
    context.engine.shared.merge_within_limit(settings)?;
    context.engine.apply_shared_settings(context.node);
    // Libraries have been propagated as such.
    context.engine.data.propagation.suppress();
    // The sender waits no longer than `WAIT_MAX`, and has the change in its own file.
    reply_when_done(context, Rc::default(), false, ok())
}

fn list(context: &mut Context<'_>) -> CommandResult {
    let entries = context.engine.shared.settings.entries.iter();
    let shown: Vec<_> = entries
        .filter(|(name, entry)| name.0 != Kind::Flush && entry.content != Content::Forgotten)
        .collect();
    context.reply.array(shown.len());
    for ((kind, name), entry) in shown {
        let state: &[u8] = if entry.content == Content::Deleted { b" (deleted)" } else { b"" };
        context.reply.bulk(&[kind.word().as_bytes(), b" ", name, state].concat());
    }
    Ok(())
}

fn forget(context: &mut Context<'_>) -> CommandResult {
    check_sender(context)?;
    let is_meant = |kind: &Kind| context.arg(2).eq_ignore_ascii_case(kind.word().as_bytes());
    let kind = [Kind::Parameter, Kind::User, Kind::Library].into_iter().find(is_meant);
    let kind = kind.ok_or(CommandError::Syntax)?;
    let parameter = Parameter::by_name(context.arg(3)).filter(|_| kind == Kind::Parameter);
    let name = (kind, parameter.map_or(context.arg(3), |parameter| parameter.name.as_bytes()).to_vec());
    if !context.engine.shared.settings.entries.contains_key(&name) {
        return Err(CommandError::line("ERR No such setting is shared. SHARED LIST shows those that are"));
    }
    context.engine.check_standing()?;
    share_and_reply(context, vec![(name, Content::Forgotten)], ok())
}

fn ok() -> Output {
    let mut output = Output::new();
    Reply::new(&mut output, Protocol::Resp2).ok();
    output
}

/// Shares changes that have been made here.
pub(super) fn share_and_reply(
    context: &mut Context<'_>,
    changes: Vec<(Name, Content)>,
    output: Output,
) -> CommandResult {
    // Clients send a lost script again after NOSCRIPT, so a bad disk need not fail their SCRIPT LOAD.
    let must_be_saved = changes.iter().any(|((kind, _), _)| !matches!(kind, Kind::Script | Kind::Flush));
    let unanswered = context.engine.share(changes, context.node);
    reply_when_done(context, unanswered, must_be_saved, output)
}

/// The reply leaves when the file has all changes, and no server is `unanswered`. After `WAIT_MAX` it waits only
/// for the file, and only with `must_be_saved`.
fn reply_when_done(
    context: &mut Context<'_>,
    unanswered: Rc<Cell<usize>>,
    must_be_saved: bool,
    output: Output,
) -> CommandResult {
    if !tasks::may_wait(context) || context.session.close_after_reply {
        context.reply.output().append(output);
        return Ok(());
    }
    let generation = context.engine.shared.generation;
    let began = context.engine.data.now.mono;
    // In a cluster, libraries are in the replication stream.
    let shows_data = context.engine.config.cluster_enabled;
    tasks::start_showing(context, shows_data, move |task, reply| {
        // The first wait is over at once. The node begins to save in the turn of a timer.
        let mut is_first_wait = true;
        loop {
            let (now, is_saved, is_read_only) = task.with_engine(move |engine| {
                (
                    engine.data.now.mono,
                    engine.shared.saved_generation >= generation,
                    engine.shared.is_read_only,
                )
            });
            let waited = now.since(began);
            // An OK before the file has the change would let a crash take an acknowledged change back. A server that
            // may not write to its directory has been set up to keep nothing.
            let awaits_file = must_be_saved && !is_saved && !is_read_only;
            if is_saved && unanswered.get() == 0 || waited >= WAIT_MAX && !awaits_file {
                reply.output().append(output);
                return Ok(());
            }
            if waited >= SAVING_TIME_MAX {
                return Err(CommandError::line(NOT_SAVED));
            }
            let deadline = began + if waited < WAIT_MAX { WAIT_MAX } else { SAVING_TIME_MAX };
            task.wait(if std::mem::take(&mut is_first_wait) { Mono(0) } else { deadline });
        }
    })
}

impl Engine {
    /// Records changes and sends them. Returns the number of servers that have not answered yet.
    pub(super) fn share(&mut self, changes: Vec<(Name, Content)>, node: &dyn NodeControl) -> Rc<Cell<usize>> {
        let unanswered = Rc::new(Cell::new(0));
        if changes.is_empty() {
            return unanswered;
        }
        changes.iter().for_each(|(name, _)| drop(self.shared.unapplied.remove(name)));
        let news =
            self.shared.settings.change(changes, self.data.now.unix_us, xxh3_64(self.run_id.as_bytes()));
        self.shared.note_change();
        let message: Rc<[u8]> = news.encode().into();
        for (to, _) in node.other_servers(self).into_iter().filter(|(_, way)| *way != Direction::FromIt) {
            let sendings = self.shared.exchanges.sendings.entry(to.clone()).or_default();
            if *sendings == SENDINGS_MAX {
                continue;
            }
            *sendings += 1;
            unanswered.update(|count| count + 1);
            let (message, unanswered) = (Rc::clone(&message), Rc::clone(&unanswered));
            self.tasks.spawn(move |task| {
                ask(task, &to, b"MERGE", &message);
                unanswered.update(|count| count - 1);
                task.with_engine(move |engine| {
                    let sendings = &mut engine.shared.exchanges.sendings;
                    sendings.entry(to).and_modify(|count| *count -= 1);
                    sendings.retain(|_, count| *count > 0);
                    engine.tasks.notify_all();
                });
            });
        }
        unanswered
    }

    /// Whether clients of `proxy-port` would meet outdated users: this server has yet to ask another one for its
    /// settings, or to apply them.
    pub fn lacks_shared_settings(&self, node: &dyn ConfigControl) -> bool {
        self.shared.has_unapplied_user()
            || self.shared.is_catching_up(&self.config) && !self.peers_with_settings(node).is_empty()
    }

    /// Whether this is a plain replica or the primary of a group, and has yet to ask for the settings. Its own may be
    /// missing or outdated, so it must not vouch for them. Otherwise:
    ///
    /// 1. A primary and its replica both miss a new user, or lose their disks, and the sentinels demote the primary.
    /// 2. The replica asks it for the settings before it has fetched those of the new primary.
    /// 3. The replica takes the answer as current, reports that it is ready, and denies the user.
    ///
    /// This adds no deadlock. A plain replica waits only for the server that it follows, as it does for its data, and
    /// the primary at the end of that chain waits for no replica's answer. A ring of replicas needs a promotion in any
    /// case, which ends the wait. A group's primary waits only for the other members, which always answer. The primaries
    /// of a cluster ask each other, so they have to answer too.
    fn awaits_settings_before_answering(&self, node: &dyn ConfigControl) -> bool {
        let awaited = if self.data.role == Role::Replica { Direction::FromIt } else { Direction::Both };
        self.shared.is_catching_up(&self.config)
            && self.routing.is_none()
            && !self.shared.has_compared_with_group()
            && node.other_servers(self).iter().any(|(_, way)| *way == awaited)
    }

    /// Sends all settings to this replica's primary, which has restarted and may have lost them.
    pub fn offer_shared_settings(&mut self, primary: NodeAddress) {
        if !self.shared.settings.entries.is_empty() {
            let settings = self.shared.settings.encode();
            self.tasks.spawn(move |task| {
                // The first attempt may take a link to the former process, and the primary never asks for the settings.
                for _ in 0..OFFERS_MAX {
                    if ask(task, &primary, b"MERGE", &settings).as_ref().is_some_and(is_final) {
                        break;
                    }
                    task.wait(task.with_engine(|engine| engine.data.now.mono) + RETRY_PERIOD);
                }
            });
        }
    }

    /// Whether this primary has no settings, and its former replicas may yet bring them back.
    pub fn may_have_lost_settings(&self, node: &dyn ConfigControl) -> bool {
        self.is_proxy_without_settings() && node.may_have_lost_disk(self)
    }

    /// Whether this server has a `proxy-port`, and has started without any shared setting. A later user counts, because that is
    /// how a new server is set up. Other later settings do not. Otherwise:
    ///
    /// 1. A primary returns with an empty disk, and an operator changes a parameter before a replica has called.
    /// 2. The primary has a setting now, reports that it is ready, and denies the users that it has lost.
    fn is_proxy_without_settings(&self) -> bool {
        let has_user = || self.shared.settings.entries.keys().any(|(kind, _)| *kind == Kind::User);
        self.config.has_proxy_port() && !self.shared.has_loaded_any && !has_user()
    }

    /// The servers whose settings this one takes.
    fn peers_with_settings(&self, node: &dyn ConfigControl) -> Vec<(NodeAddress, Direction)> {
        node.other_servers(self).into_iter().filter(|(_, way)| *way != Direction::ToIt).collect()
    }

    /// The peers that have the current settings: the primaries, since others may be as new as this server.
    fn primaries_among(&self, peers: &[(NodeAddress, Direction)]) -> Vec<(NodeAddress, Direction)> {
        let others = self.routing.iter().flat_map(|routing| &routing.other_primaries);
        let owners = others.filter(|(_, has_slots)| *has_slots).map(|(address, _)| address);
        let primaries: BTreeSet<&NodeAddress> =
            owners.chain(self.node_status.known_primary(&self.config)).collect();
        peers.iter().filter(|(address, _)| primaries.contains(address)).cloned().collect()
    }

    /// Catches up with all peers, because this server is the only primary. One answer would not do, since that peer may
    /// have lost its disk. After the first answer, silent peers are awaited for no longer than `WAIT_MAX`.
    fn compare_with_all(&mut self, peers: Vec<(NodeAddress, Direction)>) {
        if peers.is_empty() || std::mem::replace(&mut self.shared.exchanges.is_comparing_with_all, true) {
            return;
        }
        let unanswered = Rc::new(Cell::new(peers.len()));
        let first_answer = Rc::new(Cell::new(None));
        for (with, direction) in peers {
            let (unanswered, first_answer) = (Rc::clone(&unanswered), Rc::clone(&first_answer));
            self.tasks.spawn(move |task| {
                let is_answered = compare(task, &with, direction);
                let now = task.with_engine(|engine| {
                    engine.tasks.notify_all();
                    engine.data.now.mono
                });
                first_answer.update(|first| first.or(is_answered.then_some(now)));
                unanswered.update(|count| count - 1);
            });
        }
        self.tasks.spawn(move |task| {
            loop {
                let now = task.with_engine(|engine| engine.data.now.mono);
                let deadline = first_answer.get().unwrap_or(now) + WAIT_MAX;
                if unanswered.get() == 0 || now >= deadline {
                    break;
                }
                task.wait(deadline);
            }
            let is_answered = first_answer.get().is_some();
            task.with_engine(move |engine| {
                engine.shared.exchanges.has_caught_up |= is_answered;
                engine.shared.exchanges.is_comparing_with_all = false;
            });
        });
    }

    /// Warns once of each server that has begun to refuse this one.
    pub fn log_refused_sharing(&mut self, node: &mut dyn NodeControl) {
        for ((host, port), refusal) in &mut self.shared.exchanges.refusing {
            if !std::mem::replace(&mut refusal.is_logged, true) {
                let advice = match refusal.lacks_permission() {
                    true => "Give masteruser the permission +shared at each server",
                    false => "Check masteruser and masterauth",
                };
                let line = format!("{host}:{port} refuses to share settings. {advice}: {}", refusal.error);
                node.log(LogLevel::Warning, line);
            }
        }
    }

    /// Compares with another server, if that is due.
    pub fn compare_shared_settings(&mut self, node: &mut dyn NodeControl) {
        let is_up = self.routing.as_ref().is_none_or(|routing| routing.cluster_is_up);
        // A node that is cut off from its cluster, or has left it, misses changes.
        self.shared.exchanges.has_caught_up &= is_up;
        let mut sources = Vec::new();
        if is_up && self.shared.is_catching_up(&self.config) {
            let peers = self.peers_with_settings(node);
            self.shared.exchanges.has_caught_up = peers.is_empty() && self.routing.is_some();
            sources = self.primaries_among(&peers);
            // A replica that knows no primary waits for one. The members that it can reach may all have lost their disks.
            if sources.is_empty() && self.data.role == Role::Primary {
                self.compare_with_all(peers);
            }
        }
        if sources.is_empty() && self.data.now.mono < self.shared.exchanges.next {
            return;
        }
        let servers = node.other_servers(self);
        let exchanges = &mut self.shared.exchanges;
        let is_known = |address: &NodeAddress| servers.iter().any(|(known, _)| known == address);
        exchanges.settled.retain(|address, _| is_known(address));
        exchanges.refusing.retain(|address, _| is_known(address));
        if servers.is_empty() {
            return;
        }
        exchanges.next = self.data.now.mono + COMPARISON_PERIOD;
        exchanges.turn += 1;
        // Each server begins at another place.
        let first = xxh3_64(self.run_id.as_bytes()) as u16 as usize;
        let (is_source, servers) = if sources.is_empty() { (false, servers) } else { (true, sources) };
        let (with, direction) = servers[(first + exchanges.turn) % servers.len()].clone();
        if exchanges.busy.insert(with.clone()) {
            self.tasks.spawn(move |task| {
                let is_answered = compare(task, &with, direction);
                task.with_engine(move |engine| {
                    engine.shared.exchanges.has_caught_up |= is_source && is_answered;
                    engine.shared.exchanges.busy.remove(&with);
                });
            });
        }
    }
}

fn ask(task: &Task<'_>, server: &NodeAddress, subcommand: &[u8], argument: &[u8]) -> Option<Value> {
    task.call(server, [b"SHARED", subcommand, argument].into_iter());
    task.answers().pop()
}

/// False if the server could not be asked, or is busy. One that does not share settings with this one never will.
fn is_final(answer: &Value) -> bool {
    let passing = ["CLUSTERDOWN", "BUSY", "LOADING", "ERR max number of clients"];
    !matches!(answer, Value::Error(error) if passing.iter().any(|start| error.starts_with(start)))
}

/// Exchanges what this server and the other one lack. Returns whether the other one has given a final answer.
pub(super) fn compare(task: &Task<'_>, server: &NodeAddress, direction: Direction) -> bool {
    let with = server.clone();
    let known = task.with_engine(move |engine| match engine.shared.exchanges.settled.get(&with) {
        Some((way, mine, theirs)) if (*way, *mine) == (direction, engine.shared.digest) => *theirs,
        _ => engine.shared.digest,
    });
    let (with, answer) = (server.clone(), ask(task, server, b"FETCH", text_of(known).as_bytes()));
    let is_answered = answer.as_ref().is_some_and(is_final);
    let lacking = task.with_engine(move |engine| {
        let refusing = &mut engine.shared.exchanges.refusing;
        let mut theirs = match answer? {
            Value::Error(error)
                if ["NOAUTH", "WRONGPASS", "NOPERM"].iter().any(|code| error.starts_with(code)) =>
            {
                // Any member of a group will need to share a setting some day.
                let is_needed = engine.shared.digest != 0 || engine.node_status.is_member();
                if is_needed && refusing.get(&with).is_none_or(|known| known.error != error) {
                    refusing.insert(with, Refusal { error, is_logged: false });
                }
                return None;
            }
            Value::Null => {
                refusing.remove(&with);
                return None;
            }
            Value::Bulk(bytes) => Settings::decode(&bytes)?,
            _ => return None,
        };
        refusing.remove(&with);
        let before = theirs.digest();
        if direction != Direction::ToIt {
            if engine.node_status.group.is_none() && engine.shared.is_catching_up(&engine.config) {
                engine.shared.doubt_users();
            }
            engine.shared.merge_within_limit(theirs.clone()).ok()?;
            engine.shared.has_fetched_changes |=
                engine.node_status.group.is_some() && !engine.shared.unapplied.is_empty();
        }
        if direction != Direction::FromIt && engine.may_send_settings() {
            theirs.merge(engine.shared.settings.clone());
        }
        let shared = &mut engine.shared;
        // If the server does not take what it lacks, it differs from this digest at the next comparison.
        match direction {
            Direction::Both => None,
            Direction::FromIt | Direction::ToIt => {
                shared.exchanges.settled.insert(with, (direction, shared.digest, theirs.digest()))
            }
        };
        (theirs.digest() != before).then(|| shared.settings.encode())
    });
    if let Some(settings) = lacking {
        ask(task, server, b"MERGE", &settings);
    }
    is_answered
}
