//! Calibrations of replication, memory and sites.

use squall_runner::run::run_record::RunRecord;
use squall_sim::Action;

use super::{Calibration, lasting, millis};

/// The bytes of an APPEND with a value of 1000 bytes in the replication stream, of a SELECT, and of a PING.
const APPEND_BYTES: u64 = 1_039;
const SELECT_BYTES: u64 = 23;
const PING_BYTES: u64 = 14;
const MB: u64 = 1 << 20;

pub(super) fn of_replication() -> Vec<Calibration> {
    vec![
        // A write takes 20 ms to the replica, and 70 ms for a twentieth of the time. One at a time is on its way.
        lasting(10)
            .with_replica()
            .apart("20ms")
            .client("w", "kind = 'appends', rate = 10, value = '1000'")
            .fault(5_000, 500, "link", "from = ['a'], to = ['b'], change.latency = '70ms'")
            .within("lag-p50", millis(20..=20))
            .within("lag-p99", millis(70..=70))
            .within("peak-lag", millis(70..=70))
            .within("peak-lag-bytes", APPEND_BYTES..=APPEND_BYTES + SELECT_BYTES + PING_BYTES),
        // The replica is down for twenty writes of a kilobyte, and needs up to a second to connect again.
        lasting(5)
            .with_replica()
            .client("w", "kind = 'appends', rate = 10, value = '1000', write_to = ['a']")
            .fault(1_000, 2_000, "crash", "node = 'b'")
            .within("peak-lag-bytes", 19 * APPEND_BYTES..=32 * APPEND_BYTES),
        // The replica never returns, and lacks the writes of the last four seconds.
        lasting(5)
            .line("faults.permanent = true\nrecovery.without = ['b']")
            .with_replica()
            .client("w", "kind = 'appends', rate = 10, write_to = ['a']")
            .entry("fault", "at = '1s', fault = 'crash', node = 'b'")
            .within("peak-lag", millis(3_900..=4_400)),
        // The primary acknowledges alone for a second. The client's next request after that is sent on 20 ms later.
        lasting(4)
            .with_replica()
            .writer()
            .fault(1_000, 2_000, "partition", "left = ['a'], right = ['b']")
            .order(2_000, "promote", "node = 'b'")
            .order(2_000, "replicate", "node = 'a', of = 'b'")
            .exactly("lost-writes", 10)
            .within("lost-window", millis(900..=900))
            .exactly("promotions", 1)
            .within("failover", millis(1_020..=1_135))
            .within("peak-lag", millis(900..=1_004)),
        // The cut of the link to the replica is no reason to promote it. The second primary is replaced more slowly.
        lasting(12)
            .with_replica()
            .writer()
            .fault(1_000, 3_000, "cut", "from = ['a'], to = ['b']")
            .fault(3_000, 2_000, "crash", "node = 'a'")
            .order(4_000, "promote", "node = 'b'")
            .order(5_500, "replicate", "node = 'a', of = 'b'")
            .fault(8_000, 3_000, "crash", "node = 'b'")
            .order(10_000, "promote", "node = 'a'")
            .order(11_500, "replicate", "node = 'b', of = 'a'")
            .within("failover", millis(1_000..=1_400))
            .within("longest-failover", millis(2_000..=2_400)),
        // Without a fault, the failover counts from the order.
        lasting(3)
            .with_replica()
            .writer()
            .order(1_000, "promote", "node = 'b'")
            .order(1_500, "replicate", "node = 'a', of = 'b'")
            .within("failover", millis(500..=700)),
        // A node without files loses all writes. The first one is acknowledged within the first 100 ms.
        lasting(4)
            .alone()
            .writer()
            .fault(2_000, 100, "crash", "node = 'a'")
            .within("oldest-lost-write", millis(1_890..=2_000)),
        // Every query finds a document or a series that its client has not written. All writes succeed.
        lasting(4)
            .alone()
            .client("w", "kind = 'queries', rate = 10")
            .send(0, "a", "HSET w1:document:other n 1")
            .send(0, "a", "TS.ADD other 1 1 LABELS owner w1")
            .equal_to_count("wrong-query-results", |record| {
                record.history.iter().filter(|operation| !operation.is_acknowledged()).count() as u64
            }),
        // The replica is told to return 2 s after the fault's end. Its handshake takes a few round trips.
        lasting(5)
            .with_replica()
            .writer()
            .order(500, "replicate", "node = 'b', of = 'b'")
            .fault(0, 1_000, "pause", "node = 'observer'")
            .order(3_000, "replicate", "node = 'b', of = 'a'")
            .within("recovery", millis(2_000..=2_050)),
        lasting(5)
            .with_replica()
            .writer()
            .send(1_000, "a", "CLIENT KILL TYPE replica")
            .send(3_000, "a", "CLIENT KILL TYPE replica")
            .exactly("partial-resyncs", 2),
        // The replica keeps nothing on disk. It crashes again while the narrow link carries its first dataset.
        lasting(8)
            .entry("node", "name = 'a', keys = 20000")
            .entry("node", "name = 'b', replica_of = 'a'")
            .fault(0, 4_000, "link", "from = ['a'], to = ['b'], change.bandwidth = '64kbit'")
            .fault(1_000, 100, "crash", "node = 'b'")
            .fault(3_900, 200, "crash", "node = 'b'")
            .exactly("restarts", 2)
            .exactly("full-resyncs", 2)
            .exactly("interrupted-full-resyncs", 1),
        // The data is compared at the end only.
        lasting(2)
            .with_replica()
            .line("server.replica-read-only = false\nobserve.digest_every = '3600s'")
            .writer()
            .send(1_000, "b", "SET own 1")
            .exactly("diverging-nodes", 1),
        lasting(2)
            .with_replica()
            .writer()
            .tampered(|record| {
                record.samples.retain(|sample| sample.state.is_primary);
                record.samples.last_mut().expect("a sample").state.offset = 1;
            })
            .exactly("impossible-offsets", 1),
    ]
}

pub(super) fn of_memory() -> Vec<Calibration> {
    let set = |megabytes: u64| format!("redis.call('SET', 'large', string.rep('x', {}))", megabytes * MB);
    vec![
        // Memory is sampled each second, and the limit is too low for two of them.
        lasting(5)
            .alone()
            .line("observe.digest_every = '1s'\nserver.maxmemory-policy = 'volatile-lru'")
            .script(500, "a", &set(4))
            .send(1_500, "a", "CONFIG SET maxmemory 1mb")
            .send(3_500, "a", "CONFIG SET maxmemory 0")
            .within("peak-dataset", 4 * MB..=4 * MB + MB / 8)
            .exactly("memory-limit-violations", 2),
        // The paused replica's window of 256 kB has left the primary, which frees memory in blocks.
        lasting(6)
            .with_replica()
            .line("server.repl-backlog-size = '64kb'\nlinks.window = '256kb'")
            .fault(500, 4_000, "pause", "node = 'b'")
            .script(1_000, "a", &set(4))
            .within("peak-buffers", 4 * MB - MB / 4..=4 * MB + MB / 8),
        // The backlog has room for everything.
        lasting(5)
            .with_replica()
            .line("server.repl-backlog-size = '8mb'")
            .script(1_000, "a", &set(2))
            .within("peak-backlog", 2 * MB..=2 * MB + 200),
        lasting(6)
            .line("cluster.primaries = 3\nlinks.window = '256kb'")
            .fault(500, 4_000, "pause", "node = 'a2'")
            .script(1_000, "a1", &format!("redis.call('PUBLISH', 'channel', string.rep('x', {}))", 4 * MB))
            .within("peak-bus-link", 4 * MB - MB / 4..=4 * MB + MB / 8),
    ]
}

pub(super) fn of_sites() -> Vec<Calibration> {
    let sites = |seconds| {
        lasting(seconds)
            .entry("site", "name = 'fra', nodes = ['a'], latency = '400ms'")
            .entry("site", "name = 'nyc', nodes = ['b'], latency = '400ms'")
    };
    let large = "redis.call('SET', 'large', string.rep('x', 100000))";
    vec![
        // Both write one key at once. A write is confirmed after a round trip, and a tick of 100 ms at each end.
        // A site dates its writes by its ticks, so the figure can also be one tick short.
        sites(5)
            .line("observe.every = '10ms'")
            .send(1_000, "a", "SET key 1")
            .send(1_000, "b", "SET key 2")
            .exactly("conflicts", 1)
            .within("site-lag", millis(690..=1_000)),
        sites(5).script(1_000, "a", large).within("site-log", 100_000..=100_500),
        // The value is in the log. Its version only names it.
        sites(5).script(1_000, "a", large).within("site-memory", 100_000..=110_000),
        // The write does not fit into the log while the other site is away.
        sites(12)
            .line("server.site-log-max-size = '32kb'\nserver.site-refuse-writes-at-risk = false")
            .fault(500, 8_000, "partition", "left = ['a'], right = ['b']")
            .script(5_000, "a", large)
            .exactly("site-copies", 1),
        // The same at both sites. Of the two values of the key, one is lost.
        sites(20)
            .line("server.site-log-max-size = '32kb'\nserver.site-refuse-writes-at-risk = false")
            .fault(500, 8_000, "partition", "left = ['a'], right = ['b']")
            .send(4_000, "a", "INCR count")
            .send(4_000, "b", "INCR count")
            .script(5_000, "a", large)
            .script(5_000, "b", large)
            .exactly("reconciled-keys", 1),
        // Clients count at both sites. The increments that one of them has made meanwhile are lost.
        sites(20)
            .line("server.site-log-max-size = '32kb'\nserver.site-refuse-writes-at-risk = false")
            .client("v", "kind = 'counters', keys = 1, rate = 10, write_to = ['a']")
            .client("w", "kind = 'counters', keys = 1, rate = 10, write_to = ['b']")
            .fault(500, 8_000, "partition", "left = ['a'], right = ['b']")
            .script(5_000, "a", large)
            .script(5_000, "b", large)
            .equal_to_count("excused", missing_increments),
    ]
}

fn missing_increments(record: &RunRecord) -> u64 {
    let sent = record.history.iter().filter(|operation| operation.action == Action::Increment).count();
    let counted: i64 = record.final_data.iter().flat_map(|data| data.counters.values()).sum();
    sent as u64 - counted as u64
}
