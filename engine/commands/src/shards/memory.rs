//! One `maxmemory` and one `maxmemory-clients` for all shards. None has a fixed share.
//!
//! A shard tells the others its usage whenever that has changed by a step. It may use all that they cannot evict. When its
//! growth fills the server, it orders as much to be evicted, from shards that it draws by their numbers of keys. So memory
//! moves to the shards that are written to, as it would between the keys of one.

use rand_core::Rng;

use crate::eviction::{EVICTIONS_PER_COMMAND, EvictionOutcome};
use crate::state::siblings::{Body, Usage};
use crate::{Engine, Role, Writer};

/// The steps of all shards together are this part of the limit. Eviction keeps it free.
const SLACK_DIVISOR: u64 = 128;
const STEP_BYTES_MIN: u64 = 1 << 10;

fn own_index(engine: &Engine) -> u16 {
    engine.config.shard.map_or(0, |shard| shard.index)
}

fn told(engine: &Engine) -> Usage {
    engine.siblings.usage[usize::from(own_index(engine))]
}

fn others(engine: &Engine) -> impl Iterator<Item = &Usage> {
    (0..).zip(&engine.siblings.usage).filter(|(index, _)| *index != own_index(engine)).map(|(_, usage)| usage)
}

fn step_bytes(engine: &Engine) -> u64 {
    (engine.config.maxmemory_bytes / (SLACK_DIVISOR * engine.siblings.usage.len() as u64)).max(STEP_BYTES_MIN)
}

/// Not zero, which stands for a shard that has not told its usage.
fn own_bytes(engine: &Engine) -> u64 {
    let used = engine.counted_bytes() as u64 + engine.buffers.counted_bytes(&engine.clients, &engine.config);
    used.min(engine.siblings.eviction_target.unwrap_or(u64::MAX)).max(1)
}

fn measure(engine: &Engine) -> Usage {
    let (config, keyspace) = (&engine.config, &engine.data.keyspace);
    let mut usage = Usage { bytes: 0, evictable_bytes: 0, evictable_keys: 0, ..told(engine) };
    if config.maxmemory_bytes == 0 {
        return usage;
    }
    usage.bytes = own_bytes(engine);
    if engine.data.role == Role::Primary && engine.may_change(Writer::Eviction).is_ok() {
        let keys = |db| keyspace.db(db).evictable_len(config.maxmemory_policy.is_volatile()) as u64;
        usage.evictable_keys = (0..keyspace.databases()).map(keys).sum();
        usage.evictable_bytes =
            usage.bytes.min(engine.data.evictable_bytes(engine.data.memory_bytes()) as u64);
    }
    usage
}

/// At the end of each turn of a shard with `maxmemory`.
pub fn tell_growth(engine: &mut Engine) {
    let (before, bytes) = (told(engine).bytes, own_bytes(engine));
    if before.abs_diff(bytes) >= step_bytes(engine) {
        tell(engine, measure(engine), if before == 0 { 0 } else { bytes.saturating_sub(before) });
    }
}

/// Periodically: tells of smaller changes. The first shard deals with an excess that no growth has caused.
pub fn review(engine: &mut Engine) {
    let total: u64 = engine.siblings.usage.iter().map(|usage| usage.bytes).sum();
    let is_due = own_index(engine) == 0 && (1..total).contains(&engine.config.maxmemory_bytes);
    let (before, usage) = (told(engine).bytes, measure(engine));
    let growth = if before == 0 { 0 } else { usage.bytes.saturating_sub(before) };
    tell(engine, usage, if is_due { u64::MAX } else { growth });
}

fn tell(engine: &mut Engine, usage: Usage, evicted_bytes_max: u64) {
    let orders = draw_orders(engine, usage, evicted_bytes_max);
    if usage != told(engine) || orders.iter().any(|bytes| *bytes > 0) {
        engine.siblings.broadcast(&engine.config, &Body::Usage(usage, orders.clone()));
    }
    note_usage(engine, own_index(engine), usage, &orders);
}

/// The bytes that each shard has to evict.
fn draw_orders(engine: &mut Engine, own: Usage, bytes_max: u64) -> Vec<u64> {
    let (mut all, limit) = (engine.siblings.usage.clone(), engine.config.maxmemory_bytes);
    // The key that has just been written is no candidate.
    let evictable_keys = own.evictable_keys.saturating_sub((bytes_max != u64::MAX).into());
    all[usize::from(own_index(engine))] = Usage { evictable_keys, ..own };
    let total: u64 = all.iter().map(|usage| usage.bytes).sum();
    let mut left = total.saturating_sub(limit - limit / SLACK_DIVISOR).min(bytes_max);
    let (mut orders, portion) = (vec![0; all.len()], step_bytes(engine).max(left / 1024));
    let weight = |usage: &Usage| if usage.evictable_bytes > 0 { usage.evictable_keys } else { 0 };
    while left > 0
        && let keys @ 1.. = all.iter().map(weight).sum::<u64>()
    {
        let (drawn, mut passed) = (engine.data.rng.next_u64() % keys, 0);
        let index = all.iter().position(|usage| {
            passed += weight(usage);
            passed > drawn
        });
        let index = index.expect("the draw is below the sum");
        // An order for less than a key would cost a whole one.
        let key_bytes = all[index].evictable_bytes / all[index].evictable_keys;
        let bytes = left.min(portion.max(key_bytes)).min(all[index].evictable_bytes);
        all[index].evictable_bytes -= bytes;
        orders[index] += bytes;
        left -= bytes;
    }
    orders
}

pub(super) fn note_usage(engine: &mut Engine, from: u16, usage: Usage, orders: &[u64]) {
    engine.siblings.usage[usize::from(from)] = usage;
    for (usage, bytes) in engine.siblings.usage.iter_mut().zip(orders) {
        usage.bytes = usage.bytes.saturating_sub(*bytes);
        usage.evictable_bytes = usage.evictable_bytes.saturating_sub(*bytes);
    }
    let own = own_index(engine);
    if let ordered @ 1.. = orders[usize::from(own)] {
        let target = own_bytes(engine).saturating_sub(ordered);
        engine.siblings.eviction_target = Some(target);
        engine.siblings.send(own, Body::Evict);
    }
    set_limit(engine);
}

fn set_limit(engine: &mut Engine) {
    let pinned: u64 = others(engine).map(|usage| usage.bytes - usage.evictable_bytes).sum();
    engine.data.other_shards_bytes = pinned as usize;
    engine.memory_bytes_max = engine.data.own_bytes_max(engine.config.maxmemory_bytes);
}

/// Evicts a slice of what has been ordered. The target is no limit for writes, which it would refuse at an empty shard.
pub fn evict(engine: &mut Engine) {
    let Some(target) = engine.siblings.eviction_target else { return };
    engine.memory_bytes_max = engine.memory_bytes_max.min(target.max(1));
    let may_evict = engine.may_change(Writer::Eviction).is_ok();
    if may_evict {
        engine.data.propagation.set_muted(false);
    }
    if !may_evict || engine.evict(EVICTIONS_PER_COMMAND) != EvictionOutcome::InProgress {
        engine.siblings.eviction_target = None;
    }
    set_limit(engine);
}

/// Tells the memory of this shard's clients and of the largest one, and returns the same of the other shards.
pub fn exchange_client_bytes(
    engine: &mut Engine,
    client_bytes: u64,
    largest_client_bytes: u64,
) -> (u64, u64) {
    if engine.config.shard.is_some() {
        tell(engine, Usage { client_bytes, largest_client_bytes, ..told(engine) }, 0);
    }
    others(engine).fold((0, 0), |(sum, max), it| (sum + it.client_bytes, max.max(it.largest_client_bytes)))
}
