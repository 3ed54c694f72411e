//! The commands that the requests of Memcached's clients become; `squall-memcached` has their form. Being rows of the
//! command table, they are admitted, routed, counted and shown like all others. A client of `memcached-port` gets their
//! reply as it is, any other connection as one string.
//!
//! `items` has what they do, `statistics` the reply to `stats`.

mod items;
pub(crate) mod statistics;

use squall_clock::UnixMs;
use squall_dataset::indexes::INDEXED_DB;
use squall_memcached::{Action, Addressee, Answer, Command as Name, Item, Operation, Outcome, Problem};
use squall_resp::{Args, Output};
use squall_store::rdb::DelayedFlush;
use squall_store::{Entry, ItemMetadata, rdb};

use self::items::Items;
use crate::config::EventClass;
use crate::state::frontend::KEYS_PER_COMMAND_MAX;
use crate::state::siblings::{self, Asker, Body, Question};
use crate::stats::Counters;
use crate::table::{Argument, BeginSearch, Category, FindKeys, Flag, Footprint, Group, KeyFlag, KeySpec};
use crate::{
    Command, CommandError, CommandResult, Context, DataContext, Dataset, Engine, Frontend, Role, Session,
    Writer,
};

const HEAD: Argument = Argument::string("head");
const KEY: Argument = Argument::key("key", 0);
const CHANGES: &[KeyFlag] = &[KeyFlag::Rw, KeyFlag::Access, KeyFlag::Update];

const fn all_keys(flags: &'static [KeyFlag]) -> KeySpec {
    KeySpec::new(BeginSearch::Index(2), FindKeys::Range { last: -1, step: 1, limit: 0 }, flags)
}

const fn internal(command: Command, flags: &[Flag]) -> Command {
    command
        .group(Group::String)
        .flags(flags)
        .with_flag(Flag::NoScript)
        .acl(&[Category::String])
        .since("8.12.0")
        .arguments(&[HEAD, KEY])
}

const fn writing(command: Command, flags: &[Flag]) -> Command {
    internal(command, flags).with_flag(Flag::Write).footprint(Footprint::ItemFlags)
}

pub const COMMANDS: &[Command] = &[
    writing(
        Command::new(Name::Count.name(), 3, |context| run(context, Name::Count)),
        &[Flag::DenyOom, Flag::Fast],
    )
    .keys(&[KeySpec::one(2, CHANGES)])
    .summary("An internal command: incr, decr and ma of a Memcached client."),
    writing(Command::new(Name::Delete.name(), 3, |context| run(context, Name::Delete)), &[Flag::Fast])
        .keys(&[KeySpec::one(2, &[KeyFlag::Rw, KeyFlag::Delete])])
        .summary("An internal command: delete and md of a Memcached client."),
    writing(Command::on_data(FLAGS, 4, set_flags), &[Flag::Asking])
        .keys(&[KeySpec::one(1, &[KeyFlag::Rw, KeyFlag::Update])])
        .arguments(&[KEY, Argument::integer("flags"), Argument::integer("checksum")])
        .summary("An internal command: the flags of a Memcached item that has been copied."),
    writing(Command::new(Name::Flush.name(), 2, |context| run(context, Name::Flush)), &[Flag::WholeDatabase])
        .group(Group::Server)
        .acl(&[Category::Dangerous, Category::Keyspace])
        .tips(&["request_policy:all_shards", "response_policy:all_succeeded"])
        .arguments(&[HEAD])
        .complexity("O(N) with N the number of keys")
        .summary("An internal command: flush_all of a Memcached client."),
    internal(
        Command::new(Name::Get.name(), -3, |context| run(context, Name::Get)),
        &[Flag::ReadOnly, Flag::Fast],
    )
    .keys(&[all_keys(&[KeyFlag::Ro, KeyFlag::Access])])
    .arguments(&[HEAD, KEY.multiple()])
    .summary("An internal command: get, gets, mg and me of a Memcached client."),
    writing(
        Command::new(Name::Lease.name(), 3, |context| run(context, Name::Lease)),
        &[Flag::DenyOom, Flag::Fast],
    )
    .keys(&[KeySpec::one(2, CHANGES)])
    .summary("An internal command: mg of a Memcached client, with the flags N or R."),
    writing(Command::new(Name::Set.name(), -3, |context| run(context, Name::Set)), &[Flag::DenyOom])
        .keys(&[KeySpec::one(2, &[KeyFlag::Rw, KeyFlag::Update])])
        .arguments(&[HEAD, KEY, Argument::string("value").optional()])
        .summary("An internal command: the storage commands of a Memcached client."),
    writing(Command::new(Name::Touch.name(), -3, |context| run(context, Name::Touch)), &[Flag::Fast])
        .keys(&[all_keys(CHANGES)])
        .arguments(&[HEAD, KEY.multiple()])
        .summary("An internal command: touch, gat and gats of a Memcached client, and mg with the flag T."),
];

const FLAGS: &str = "mc.flags";
/// The marks against stampedes, above the flags in its argument.
const STALE: i64 = 1 << 32;
const CLAIMED: i64 = 1 << 33;

#[inline]
fn run(context: &mut Context<'_>, name: Name) -> CommandResult {
    let operation = Operation::parse(context.arg(1)).filter(|operation| operation.command() == name);
    let operation =
        operation.ok_or(CommandError::line("ERR The first argument is no such request of Memcached"))?;
    let Context { engine, session, reply, args, .. } = context;
    if args.len() > if name == Name::Set { 4 } else { 2 + KEYS_PER_COMMAND_MAX } {
        return Err(CommandError::Syntax);
    }
    engine.data.propagation.suppress();
    let is_full = engine.is_out_of_memory && name != Name::Flush && engine.is_over_maxmemory();
    let is_wrapped = !matches!(session.frontend, Frontend::Memcached(_));
    let output = if is_wrapped { &mut engine.item_replies } else { reply.output() };
    let (data, counters, db) = (&mut engine.data, &mut engine.stats.memcached, session.db);
    let mut items = Items { now: data.now.unix_ms(), data, db, counters, operation: &operation, output };
    if is_full {
        items.check_room(args.at(2))?;
    }
    items.apply(args.skip(2));
    if is_wrapped {
        reply.bulk(engine.item_replies.contiguous());
        engine.item_replies.clear();
    }
    Ok(())
}

/// The command that gives an item its flags and marks after a client has copied it, as MIGRATE and the restore of a cluster do. It is
/// needed without flags too, or `flush_all` would spare the copy. The checksum keeps it from a value that was there before.
pub fn with_flags_command(entry: &Entry, send: impl FnOnce(&[&[u8]])) {
    let bits = |item: ItemMetadata| {
        i64::from(item.flags) + STALE * i64::from(item.is_stale) + CLAIMED * i64::from(item.is_claimed)
    };
    if let Some(bits) = entry.item_metadata().map(bits) {
        let (flags, checksum) = (bits.to_string(), checksum_of(entry).unwrap_or(0).to_string());
        send(&[FLAGS.as_bytes(), entry.key(), flags.as_bytes(), checksum.as_bytes()]);
    }
}

fn checksum_of(entry: &Entry) -> Option<i64> {
    Some(rdb::crc64(0, entry.string()?.as_bytes(&mut itoa::Buffer::new())) as i64)
}

fn set_flags(context: &mut DataContext<'_>) -> CommandResult {
    let (db, key, checksum) = (context.db, context.arg(1), context.integer(3)?);
    let bits = context.integer(2)?;
    let (flags, is_stale, is_claimed) = (bits as u32, bits & STALE != 0, bits & CLAIMED != 0);
    let entry = context.data.lookup_no_notify(db, key);
    if entry.is_some_and(|entry| entry.item_metadata().is_none() && checksum_of(entry) == Some(checksum)) {
        context.data.set_item_metadata(
            db,
            key,
            ItemMetadata { flags, is_stale, is_claimed, ..ItemMetadata::default() },
        );
    }
    context.reply.ok();
    Ok(())
}

impl Engine {
    /// Carries out a `flush_all` whose delay is over. A replica gets the outcome from its primary.
    pub fn flush_items_if_due(&mut self) {
        let Some(DelayedFlush { db, at }) = self.data.delayed_flush else { return };
        if at <= self.data.now.unix_ms()
            && self.data.role == Role::Primary
            && !self.data.loading
            && self.may_change(Writer::DelayedFlush).is_ok()
            && self.data.cross_shard.yield_all_keys(self.data.now.mono)
        {
            self.data.propagation.set_muted(false);
            // The flush may come from the files of a server with more databases.
            if db < self.data.keyspace.databases() {
                flush_items(&mut self.data, db);
            }
            self.data.set_delayed_flush(None);
            self.data.propagation.finish_request();
            self.deliver_notifications();
        }
    }

    /// Logs a Memcached client in, as the default user if it names none.
    pub fn log_in_memcached(&mut self, session: &mut Session, user: &[u8], password: &[u8]) -> Answer {
        self.stats.memcached.auth_cmds += 1;
        let user = if user.is_empty() { b"default" } else { user };
        if self.authenticate(session, b"auth", user, password).is_ok() {
            return Answer::LoggedIn;
        }
        self.stats.memcached.auth_errors += 1;
        Answer::Refused(Problem::WrongPassword)
    }

    /// Answers `stats`. That takes the right to INFO, and `stats reset` that to CONFIG RESETSTAT.
    pub fn reply_memcached_statistics(
        &mut self,
        session: &mut Session,
        group: &[u8],
        to: Addressee,
        output: &mut Output,
    ) {
        let needed: &[&[u8]] = if group == b"reset" { &[b"CONFIG", b"RESETSTAT"] } else { &[b"INFO"] };
        if !self.acl.may_run(session, needed) {
            self.stats.commands_denied += 1;
            let name = needed.join(&b' ');
            return to.fail(&[b"NOPERM this needs the right to run ", &name[..]].concat(), output);
        }
        let question = || Question::MemcachedStatistics(group.to_vec().into());
        match group {
            b"" | b"slabs" if self.config.shard.is_some() => {
                let own =
                    siblings::Answer { statistics: statistics::of_shard(self, group), ..Default::default() };
                session.reply_later();
                self.siblings.ask(&self.config, Asker::Memcached(session.id, to), question(), own);
            }
            b"" => to.put_statistics(&statistics::general(self, session.db), output),
            b"settings" => to.put_statistics(&statistics::settings(self), output),
            b"slabs" => to.put_statistics(&statistics::slabs(self), output),
            b"items" | b"sizes" => to.put_statistics(&[], output),
            b"reset" => {
                self.stats.memcached = Counters::default();
                self.siblings.broadcast(&self.config, &Body::Ask(None, question()));
                to.answer(Answer::StatisticsReset, output);
            }
            _ => to.answer(Answer::Refused(Problem::UnknownStatistics), output),
        }
    }
}

/// Removes the strings that Memcached's clients have stored, and spares the keys and indexes of Redis clients.
fn flush_items(data: &mut Dataset, db: usize) {
    let is_item = |entry: &Entry| entry.item_metadata().is_some();
    let has_indexes = db == INDEXED_DB && !data.indexes.is_empty();
    // A database that has nothing else is freed in slices, and costs its replicas a single command.
    if !has_indexes && data.keyspace.db(db).iter().all(is_item) {
        crate::databases::flush(data, db..db + 1);
        return data.propagation.add(db, &[b"FLUSHDB"]);
    }
    // The items of a slot that is being imported are removed by the shard that still has the slot.
    let items = data
        .keyspace
        .db(db)
        .iter()
        .filter(|entry| is_item(entry) && !data.is_in_hidden_slot(db, entry.key()));
    for key in items.map(|entry| entry.key().to_vec()).collect::<Vec<_>>() {
        if data.delete(db, &key) {
            data.notify(EventClass::Generic, "del", db, &key);
            data.propagation.add(db, &[b"DEL", &key]);
        }
    }
}

impl Items<'_> {
    #[inline]
    fn apply(&mut self, args: Args<'_>) {
        let (operation, db) = (self.operation, self.db);
        match &operation.action {
            Action::Fetch(fetch) => args.iter().for_each(|key| self.fetch(key, fetch)),
            Action::Store(store) => self.store(args.at(0), store, args.get(1)),
            Action::Delete(delete) => self.delete(args.at(0), delete),
            Action::Count(count) => self.count(args.at(0), count),
            Action::Flush(expiry) => {
                self.counters.cmd_flush += 1;
                let at = expiry.resolve(self.now.0).map(UnixMs).filter(|at| *at > self.now);
                self.data.set_delayed_flush(at.map(|at| DelayedFlush { db, at }));
                if at.is_none() {
                    flush_items(self.data, db);
                }
                operation.reply(b"", Outcome::Done(&Item::default()), self.output);
            }
        }
        operation.finish(self.output);
    }
}
