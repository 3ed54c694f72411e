//! How commands keep within the [`Budget`] of their request, and how a large write keeps within `maxmemory`.
//!
//! Neither limits what the primary or the append-only file has accepted before.

use std::collections::BTreeMap;

use squall_config::{Config, EvictionPolicy};
use squall_resp::{Args, Output, Reply};
use squall_store::budget::{Budget, OverBudget, STEPS_PER_MS};
use squall_store::{DataType, Value};

use crate::error::OUT_OF_MEMORY;
use crate::notifications::Notification;
use crate::{CommandError, CommandResult, DataContext, Dataset, Role};

/// Smaller writes are only refused when the server is full.
pub const SMALL_WRITE_BYTES: usize = 1 << 20;
/// A write may pass `maxmemory` by a sixteenth of it, and at least by this.
pub const OVERSHOOT_BYTES_MIN: usize = 4 << 20;
/// A key may be named so often before that counts as work, or as bytes of the reply.
const FREE_NAMINGS: usize = 4;
/// More arguments than these may be different spellings of one thing.
const FEW_ARGUMENTS: usize = 64;
/// What a reply may have for each argument, such as a null or a position.
const REPLY_BYTES_PER_ARGUMENT: usize = 64;

/// `request-max-bytes`. By default it follows `maxmemory`, so that a request fits into the container of a small server.
pub fn request_bytes_max(config: &Config) -> usize {
    const DEFAULT_MAX: u64 = 256 << 20;
    let bytes = match (config.request_bytes_max, config.maxmemory_bytes) {
        (0, 0) => DEFAULT_MAX,
        (0, limit) => (limit / 4).clamp(32 << 20, DEFAULT_MAX),
        (bytes, _) => bytes.clamp(1 << 20, i64::MAX as u64),
    };
    bytes as usize
}

/// Up to how much memory a transaction that has begun goes on, whatever `maxmemory` is. A refused command would leave it
/// half done, which is better only than the end of the process. Zero if the process's limit is not known.
pub fn transaction_bytes_max(config: &Config) -> usize {
    (config.memory_limit.unwrap_or(0) / 4 * 3) as usize
}

/// The budget of a client's request.
pub fn request_budget(config: &Config) -> Budget {
    Budget::new(request_bytes_max(config), config.request_work_max_ms as usize * STEPS_PER_MS)
}

/// Whether a request has enough arguments to name something more often than is free.
#[inline]
pub fn may_repeat(args: Args<'_>) -> bool {
    args.len() > 1 + FREE_NAMINGS
}

/// Whether a request names something more often than is free.
#[inline]
pub fn repeats_arguments(args: Args<'_>) -> bool {
    args.len() > FREE_NAMINGS && namings(args).values().any(|count| *count > FREE_NAMINGS)
}

/// Lets `write` write a reply of at most so many bytes. A longer one is not kept, and fails.
pub fn limit_reply<Context>(
    context: &mut Context,
    output: impl Fn(&mut Context) -> &mut Output,
    bytes: usize,
    write: impl FnOnce(&mut Context) -> CommandResult,
) -> Result<CommandResult, OverBudget> {
    let start = output(context).len();
    output(context).begin_limit(bytes);
    let result = write(context);
    if output(context).end_limit() {
        return Ok(result);
    }
    output(context).truncate(start);
    if result.is_err() { Ok(result) } else { Err(OverBudget::Bytes) }
}

/// Writes `count` random draws from one collection.
pub fn reply_draws(
    budget: &Budget,
    reply: &mut Reply<'_>,
    count: usize,
    mut draw: impl FnMut(&mut Reply<'_>),
) -> CommandResult {
    const DRAW_STEPS: usize = 4;
    budget.spend_steps(count.saturating_mul(DRAW_STEPS))?;
    let mut first_end = None;
    (0..count).try_for_each(|_| {
        draw(reply);
        let end = reply.output().len();
        Ok(budget.check_bytes(end - *first_end.get_or_insert(end))?)
    })
}

impl DataContext<'_> {
    /// Runs a handler that only reads, and refuses a reply that multiplies what the request names. Nearly every reply fits into
    /// the budget alone. Only for a longer one are the keys measured, and the handler runs again.
    #[inline(never)]
    pub fn read_within_budget(&mut self, read: impl Fn(&mut Self) -> CommandResult) -> CommandResult {
        let (budget, stats) = (self.budget.clone(), &self.data.stats);
        let lookups = (stats.keyspace_hits, stats.keyspace_misses);
        if let Ok(result) = limit_reply(self, |context| context.reply.output(), budget.bytes_left(), &read) {
            return result;
        }
        // The handler may have added what it takes to show its data once.
        let bytes = budget.bytes_left().max(self.budget.bytes_left());
        let bytes = bytes.saturating_add(self.data.reply_allowance(self.db, self.args));
        self.budget.restore(&budget);
        (self.data.stats.keyspace_hits, self.data.stats.keyspace_misses) = lookups;
        self.data.notifications.retain(|it| !matches!(it, Notification::Event { name: "keymiss", .. }));
        limit_reply(self, |context| context.reply.output(), bytes, &read)?
    }

    /// Pays for going through the same keys again and again, with a step for so many of their bytes.
    #[inline]
    pub fn charge_repeated_keys(&self, keys: Args<'_>, bytes_per_step: usize) -> CommandResult {
        if keys.len() <= 4 * FREE_NAMINGS {
            return Ok(());
        }
        Ok(self.budget.spend_steps(self.repeated_bytes(keys, FREE_NAMINGS) / bytes_per_step)?)
    }

    /// Pays for writing out what a key has only reserved.
    pub fn charge_unwritten_bytes(&self, key: &[u8]) -> CommandResult {
        let entry = self.data.keyspace.db(self.db).lookup(key);
        let large = entry.filter(|entry| {
            matches!(entry.data_type(), DataType::Module(_)) && entry.memory_bytes() > SMALL_WRITE_BYTES
        });
        match large.map(|entry| entry.clone_value()) {
            Some(Value::Module(value)) => Ok(self.budget.spend_bytes(value.unwritten_bytes())?),
            _ => Ok(()),
        }
    }

    /// The memory of the keys, for each time that one is named more than `free` times.
    pub fn repeated_bytes(&self, keys: Args<'_>, free: usize) -> usize {
        let repeated = namings(keys).into_iter().filter(|(_, count)| *count > free);
        let bytes = |(key, count): (_, usize)| self.data.key_bytes(self.db, key).saturating_mul(count - free);
        repeated.map(bytes).fold(0, usize::saturating_add)
    }
}

/// How often each argument occurs.
fn namings(args: Args<'_>) -> BTreeMap<&[u8], usize> {
    let mut namings = BTreeMap::new();
    args.iter().for_each(|arg| *namings.entry(arg).or_default() += 1);
    namings
}

impl Dataset {
    /// What the reply to a request may take beyond its budget. Every argument counts as a key, if there is one of that name.
    pub fn reply_allowance(&self, db: usize, args: Args<'_>) -> usize {
        if args.len() <= FEW_ARGUMENTS && !repeats_arguments(args) {
            return usize::MAX;
        }
        let entries = args.iter().filter_map(|key| self.keyspace.db(db).lookup(key));
        let distinct: BTreeMap<&[u8], usize> =
            entries.map(|entry| (entry.key(), entry.expanded_bytes())).collect();
        let named: usize = distinct.values().sum();
        FREE_NAMINGS * (named + args.span_bytes()) + args.len() * REPLY_BYTES_PER_ARGUMENT
    }

    #[inline]
    pub fn new_budget(&self) -> Budget {
        if self.is_replaying() { Budget::unlimited() } else { self.request_budget.clone() }
    }

    /// The memory of a key; zero if there is none.
    pub fn key_bytes(&self, db: usize, key: &[u8]) -> usize {
        self.keyspace.db(db).lookup(key).map_or(0, |entry| entry.memory_bytes())
    }

    /// The same with a compressed list at its full size, for estimating what a read of the key costs.
    pub fn expanded_key_bytes(&self, db: usize, key: &[u8]) -> usize {
        self.keyspace.db(db).lookup(key).map_or(0, |entry| entry.expanded_bytes())
    }

    /// Refuses a write that adds so many bytes to a key, if they would take the server far beyond `maxmemory`.
    #[inline]
    pub fn check_growth(&self, db: usize, key: &[u8], added_bytes: usize) -> CommandResult {
        if added_bytes <= SMALL_WRITE_BYTES || added_bytes <= self.room_bytes(self.key_bytes(db, key)) {
            return Ok(());
        }
        Err(CommandError::line(OUT_OF_MEMORY))
    }

    /// The same for a write after which the key has this size.
    #[inline]
    pub fn check_size(&self, db: usize, key: &[u8], bytes: usize) -> CommandResult {
        if bytes <= SMALL_WRITE_BYTES || self.config.maxmemory_bytes == 0 {
            return Ok(());
        }
        self.check_growth(db, key, bytes.saturating_sub(self.key_bytes(db, key)))
    }

    /// How much a value may grow, if the policy evicts all that it can. `kept_bytes`: its size, since evicting it is no help.
    pub fn room_bytes(&self, kept_bytes: usize) -> usize {
        self.room_beside(self.observer.consumer_bytes, kept_bytes)
    }

    /// The same while the observer's consumer has so much memory.
    pub fn room_beside(&self, consumer_bytes: usize, kept_bytes: usize) -> usize {
        let Some(limit) = self.write_limit_bytes() else { return usize::MAX };
        let used = self.memory_bytes() + consumer_bytes;
        let staying =
            used.saturating_sub(self.evictable_bytes(used)).max(kept_bytes) + self.other_shards_bytes;
        let room = limit.saturating_add((limit / 16).max(OVERSHOOT_BYTES_MIN)).saturating_sub(staying);
        room.min(self.cached_bytes_max().saturating_sub(kept_bytes))
    }

    /// What the other shards leave of a limit. Zero stands for no limit.
    pub fn own_bytes_max(&self, limit: u64) -> u64 {
        limit.saturating_sub(self.other_shards_bytes as u64).max(limit.min(1))
    }

    /// A larger write would evict all other keys, and then its own.
    pub fn cached_bytes_max(&self) -> usize {
        match self.write_limit_bytes() {
            Some(limit) if self.config.maxmemory_policy != EvictionPolicy::NoEviction => {
                // The size class below the limit.
                let below = (limit - 1).max(OVERSHOOT_BYTES_MIN);
                below & !((1 << (below.ilog2() - 2)) - 1)
            }
            _ => usize::MAX,
        }
    }

    /// The limit of memory, if one applies to the running command.
    fn write_limit_bytes(&self) -> Option<usize> {
        let limit = self.config.maxmemory_bytes as usize;
        let ignores_limit = self.role == Role::Replica && self.config.replica_ignore_maxmemory;
        let raised = if self.is_in_transaction { transaction_bytes_max(&self.config) } else { 0 };
        (limit != 0 && !ignores_limit && !self.is_replaying()).then_some(limit.max(raised))
    }

    /// An estimate: the keys that may be evicted count as keys of the average size, with their share of the indexes.
    pub fn evictable_bytes(&self, used_bytes: usize) -> usize {
        if self.config.maxmemory_policy == EvictionPolicy::NoEviction || self.config.import_mode {
            return 0;
        }
        let databases = || (0..self.keyspace.databases()).map(|db| self.keyspace.db(db));
        let is_volatile = self.config.maxmemory_policy.is_volatile();
        let evictable: usize = databases().map(|db| db.evictable_len(is_volatile)).sum();
        let all: usize = databases().map(|db| db.len()).sum();
        let bytes = used_bytes - self.cursors.heap_bytes();
        (bytes as u128 * evictable as u128).checked_div(all as u128).unwrap_or(0) as usize
    }
}
