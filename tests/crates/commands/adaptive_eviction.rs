//! `allkeys-adaptive` beside the other policies: a client reads keys, and sets those that are missing.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use squall_commands::ClientId;
use squall_store::sampling::below;

use crate::world::World;

const REQUESTS: usize = 90_000;
const MAXMEMORY_BYTES: usize = 1 << 20;

/// It holds about 3,000 keys.
fn cache(policy: &str) -> (World, ClientId) {
    let mut world = World::start();
    let client = world.connect();
    let reply =
        world.ask(client, &format!("CONFIG SET maxmemory-policy {policy} maxmemory {MAXMEMORY_BYTES}"));
    assert_eq!(reply, "+OK\r\n");
    (world, client)
}

fn is_hit(world: &mut World, client: ClientId, key: usize) -> bool {
    let is_hit = world.ask(client, &format!("STRLEN {key}")) != ":0\r\n";
    if !is_hit {
        assert_eq!(world.ask(client, &format!("SET {key} {}", "v".repeat(300))), "+OK\r\n");
    }
    is_hit
}

/// Ranks below 65,536 whose popularity is about that of Zipf's law: each power of two gets the same share.
fn ranks() -> impl Iterator<Item = (usize, usize)> {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    (0..REQUESTS).map(move |at| {
        let first = 1 << below(&mut rng, 16).expect("there are powers");
        (at, first + below(&mut rng, first).expect("it is not zero"))
    })
}

/// The misses after the first third.
fn misses(policy: &str, ms_per_request: u64, key_of: impl Fn(usize, usize) -> usize) -> f64 {
    let (mut world, client) = cache(policy);
    let is_counted_miss = |&(at, rank): &(usize, usize)| {
        world.advance_ms(ms_per_request);
        !is_hit(&mut world, client, key_of(at, rank)) && at >= REQUESTS / 3
    };
    ranks().filter(is_counted_miss).count() as f64
}

#[test]
fn it_misses_far_less_than_lru_within_minutes_and_over_days() {
    let with_scans = |at, rank| if at % 15_000 < 3_000 { 100_000 + at } else { rank };
    let lru = misses("allkeys-lru", 10, with_scans);
    for ms_per_request in [1, 2_000] {
        let ratio = misses("allkeys-adaptive", ms_per_request, with_scans) / lru;
        assert!(ratio < 0.92, "{ratio} at {ms_per_request} ms");
    }
}

#[test]
fn it_is_close_to_lru_where_popularity_shifts() {
    let shifting = |at, rank| at / 22_500 * 100_000 + rank;
    let ratio = misses("allkeys-adaptive", 10, shifting) / misses("allkeys-lru", 10, shifting);
    assert!(ratio < 1.05, "{ratio}");
}

/// The share of values that are gone when they are read, so many writes after their own. The reader cannot set them again.
/// Between two writes, a client asks for so many popular keys.
fn lost_results(distance: usize, popular_keys: usize) -> f64 {
    const WRITES: usize = 18_000;
    let (mut world, client) = cache("allkeys-adaptive");
    let mut ranks = ranks();
    let mut lost = 0;
    for number in distance..WRITES {
        world.ask(client, &format!("SET result:{number} {}", "v".repeat(300)));
        let is_lost = world.ask(client, &format!("STRLEN result:{}", number - distance)) == ":0\r\n";
        lost += usize::from(is_lost && number >= WRITES / 2);
        for (_, rank) in ranks.by_ref().take(popular_keys) {
            is_hit(&mut world, client, rank);
        }
    }
    lost as f64 / (WRITES / 2) as f64
}

#[test]
fn it_keeps_values_that_are_read_once_soon_after_they_were_written() {
    for (distance, popular_keys) in [(30, 0), (300, 0), (1_200, 0), (30, 2), (300, 2)] {
        let lost = lost_results(distance, popular_keys);
        assert!(lost < 0.01, "{lost} after {distance} writes, beside {popular_keys} popular keys");
    }
}

#[test]
fn its_ghosts_count_and_take_at_most_a_hundredth() {
    let (mut world, client) = cache("allkeys-adaptive");
    (0..30_000).for_each(|key| drop(world.ask(client, &format!("SET {key} {}", "v".repeat(20)))));
    let ghost_bytes =
        |world: &World| world.engine.data.memory_bytes() - world.engine.data.keyspace.memory_bytes();
    assert!((1..=MAXMEMORY_BYTES / 100).contains(&ghost_bytes(&world)), "{}", ghost_bytes(&world));
    world.ask(client, "CONFIG SET maxmemory-policy allkeys-lru");
    assert_eq!(ghost_bytes(&world), 0);
}

#[test]
fn it_keeps_idle_times_and_takes_over_from_another_policy() {
    let (mut world, client) = cache("allkeys-lfu");
    (0..2_500).for_each(|key| _ = is_hit(&mut world, client, key));
    world.ask(client, "CONFIG SET maxmemory-policy allkeys-adaptive");
    assert!((0..500).all(|key| is_hit(&mut world, client, key)));
    world.advance_ms(7_000);
    assert_eq!(world.ask(client, "OBJECT IDLETIME 1"), ":7\r\n");
    (10_000..11_500).for_each(|key| _ = is_hit(&mut world, client, key));
    assert!(world.engine.data.stats.evicted_keys > 500);
    assert!((0..500).all(|key| is_hit(&mut world, client, key)));
}
