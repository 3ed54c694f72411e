//! Calibrations of what clients see.

use squall_clock::Mono;
use squall_runner::run::run_record::RunRecord;
use squall_sim::{Action, Answer, History, ListAccess, Outcome};

use super::{Calibration, lasting, millis, percent};

pub(super) fn of_transactions() -> Vec<Calibration> {
    vec![
        // The last transaction misses the appends to one list, and no other read is stale.
        lasting(2)
            .alone()
            .client("t", "kind = 'list-append', rate = 10")
            .tampered(|record| {
                let (list, _) =
                    record.final_lists.iter().find(|(_, elements)| !elements.is_empty()).expect("a list");
                let stale = ListAccess::Read { list: list.clone(), elements: Some(Vec::new()) };
                record.transactions.values_mut().next_back().expect("a transaction").insert(0, stale);
            })
            .exactly("dependency-cycles", 1),
        // The lists are gone when the testbed reads them.
        lasting(2)
            .alone()
            .client("t", "kind = 'list-append', rate = 10")
            .tampered(|record| record.final_lists.values_mut().for_each(Vec::clear))
            .exactly("lost-writes", 20 + 1)
            .equal_to_count("transaction-anomalies", |record| {
                let accesses = record.transactions.values().flatten();
                accesses.filter(|access| matches!(access, ListAccess::Append { .. })).count() as u64
            }),
    ]
}

pub(super) fn of_requests() -> Vec<Calibration> {
    let slower = |latency| format!("from = ['w1'], to = ['a'], change.latency = '{latency}'");
    vec![
        // Writes are refused for one of three seconds. The first one after that needs a new connection.
        lasting(3)
            .alone()
            .writer()
            .send(1_000, "a", "CONFIG SET min-replicas-to-write 1")
            .send(2_000, "a", "CONFIG SET min-replicas-to-write 0")
            .send(2_500, "a", "NO-SUCH-COMMAND")
            .send(2_500, "a", "PING")
            .exactly("refused-operations", 10)
            .exactly("acknowledged-writes", 20 + 1)
            .within("longest-outage", millis(1_002..=1_004))
            .within("availability", percent(67.7..=67.8))
            .exactly("unfinished-orders", 2),
        // The node is cut off for two of ten seconds. Two timeouts stand for the twenty writes that were due meanwhile.
        lasting(10)
            .alone()
            .client("w", "kind = 'appends', rate = 10, timeout = '1s'")
            .fault(2_000, 1_950, "partition", "left = ['a'], right = ['w1']")
            .within("availability", percent(79.0..=82.0)),
        // The same holds if the client waits until it is served.
        lasting(10)
            .alone()
            .client("w", "kind = 'appends', rate = 10, timeout = '30s'")
            .fault(2_000, 2_000, "pause", "node = 'a'")
            .within("availability", percent(79.0..=82.0)),
        // And if each wait is short. Of the ten writes of each second, eight fall into a stall.
        lasting(10)
            .alone()
            .client("p", "kind = 'appends', rate = 10, timeout = '30s'")
            .fault(2_000, 5_000, "cpu-stall", "node = 'a', stall = '900ms', work = '100ms'")
            .within("availability", percent(55.0..=65.0)),
        // The same client also reads, and is served meanwhile. Its first write may come a few operations late.
        lasting(3)
            .alone()
            .client("w", "kind = 'registers', rate = 200, reads = 0.5")
            .send(1_000, "a", "CONFIG SET min-replicas-to-write 1")
            .send(2_000, "a", "CONFIG SET min-replicas-to-write 0")
            .within("longest-write-outage", millis(950..=1_050))
            .within("longest-outage", millis(1..=200)),
        lasting(3)
            .alone()
            .client("w", "kind = 'appends', rate = 10, proxy = true, own_user = true")
            .send(1_000, "a", "ACL SETUSER w1 -append")
            .send(2_000, "a", "ACL SETUSER w1 +append")
            .exactly("denied-operations", 10),
        // Each time, the reply to one request is lost.
        lasting(3)
            .alone()
            .writer()
            .fault(1_000, 1, "blackhole", "from = ['w1'], to = ['a'], answers = true")
            .fault(2_000, 1, "blackhole", "from = ['w1'], to = ['a'], answers = true")
            .exactly("unknown-operations", 2),
        // A request takes 2 ms, or 4 ms with a new connection. During the faults it takes 12 ms, and a tenth 32 ms.
        lasting(10)
            .alone()
            .writer()
            .fault(2_000, 4_500, "link", &slower("11ms"))
            .fault(6_500, 500, "link", &slower("31ms"))
            .send(8_000, "a", "CLIENT KILL TYPE normal")
            .within("latency-p50-before", millis(2..=2))
            .within("latency-p99-before", millis(4..=4))
            .within("latency-p50-during", millis(12..=12))
            .within("latency-p99-during", millis(32..=32))
            .within("latency-p50-after", millis(2..=2))
            .within("latency-p99-after", millis(4..=4)),
        lasting(2)
            .alone()
            .writer()
            .send(1_000, "a", "APPEND ledger:0 999999")
            .exactly("resurrected-writes", 1),
    ]
}

pub(super) fn of_reads() -> Vec<Calibration> {
    let reader = |kind| format!("kind = '{kind}', rate = 10, reads = 1.0");
    let added = |command| format!("return redis.call('{command}', redis.call('KEYS', '*:added')[1])");
    vec![
        // Each of three writes is invisible for 200 ms after its acknowledgement, to a reader that asks every 10 ms.
        lasting(3)
            .with_replica()
            .fault(0, 3_000, "link", "from = ['a'], to = ['b'], change.latency = '202ms'")
            .client("s", "kind = 'registers', rate = 1")
            .client("r", "kind = 'registers', rate = 100, reads = 1.0, read_from = ['b']")
            .writer()
            .exactly("stale-reads", 3 * 20)
            .within("stale-read-share", percent(18.9..=20.0))
            .within("stalest-read", millis(190..=200))
            .within("reads", 300..=316),
        // The replica is further behind than the client's last write, so it never shows that one.
        lasting(3)
            .with_replica()
            .client("s", "kind = 'registers', rate = 10, reads = 0.5, read_from = ['b']")
            .fault(0, 3_000, "cut", "from = ['a'], to = ['b']")
            .tampered(|record| record.history.truncate(30))
            .equal_to_count("read-your-writes-violations", reads_after_the_first_write),
        // Twice the value vanishes.
        lasting(4)
            .alone()
            .client("s", "kind = 'registers', rate = 1")
            .client("r", &reader("registers"))
            .send(1_500, "a", "DEL register:0")
            .send(2_500, "a", "DEL register:0")
            .exactly("non-monotonic-reads", 2)
            .exactly("non-linearizable-keys", 1),
        // In the next three, the data is wrong for one second.
        lasting(3)
            .alone()
            .client("i", "kind = 'counters', rate = 10")
            .client("r", &reader("counters"))
            .send(1_000, "a", "INCRBY counter:0 1000")
            .send(2_000, "a", "DECRBY counter:0 1000")
            .exactly("withdrawn-reads", 10),
        lasting(3)
            .alone()
            .client("r", &reader("transactions"))
            .writer()
            .send(1_000, "a", "INCR pair:0")
            .send(2_000, "a", "DECR pair:0")
            .exactly("atomicity-violations", 10),
        lasting(5)
            .alone()
            .client("p", "kind = 'promises', rate = 10")
            .script(3_000, "a", &added("INCR"))
            .script(4_000, "a", &added("DECR"))
            .exactly("broken-promises", 10),
        // The ordinary port of a cluster refuses each MGET of two slots.
        lasting(2)
            .line("cluster.primaries = 2")
            .client("x", "kind = 'transfers', cluster = false, reads = 1, rate = 10, until = '1s'")
            .writer()
            .exactly("unexpected-errors", 10),
        lasting(1).alone().tampered(add_too_many_orders_to_try).exactly("undecided-keys", 1),
    ]
}

fn reads_after_the_first_write(record: &RunRecord) -> u64 {
    let later = record.history.iter().skip_while(|operation| operation.action == Action::Read);
    later.filter(|operation| operation.action == Action::Read).count() as u64
}

/// Forty concurrent reads have 2^40 subsets, and no order of them explains the read that follows.
fn add_too_many_orders_to_try(record: &mut RunRecord) {
    let history = History::default();
    for (from, count) in std::iter::repeat_n((0, 0), 40).chain([(20, 5)]) {
        let read = history.invoke("r", "a", "counter:0", Action::Read, Mono(from));
        history.complete(read, Outcome::Done(Answer::Count(count)), Mono(from + 10));
    }
    // A reply without a count leaves the order open, so that the checker has to search.
    let increment = history.invoke("w", "a", "counter:0", Action::Increment, Mono(40));
    history.complete(increment, Outcome::Done(Answer::Acknowledged), Mono(50));
    record.history = history.operations();
}

pub(super) fn of_queues_and_channels() -> Vec<Calibration> {
    // The queue grows. Its first element is doubled, and its last three are removed.
    let queue = |kind: &str, key: &str| {
        lasting(3)
            .alone()
            .client("p", &format!("kind = '{kind}', rate = 20"))
            .client("c", &format!("kind = '{kind}', rate = 10, reads = 1.0"))
            .script(1_000, "a", &format!("redis.call('LPUSH', '{key}', redis.call('LINDEX', '{key}', 0))"))
            .send(2_000, "a", &format!("RPOP {key} 3"))
            .exactly("missing-deliveries", 3)
            .within("acknowledged-jobs", 60..=62)
            .within("deliveries", 30 - 1..=31 - 1)
    };
    let channels = "kind = 'channels', rate = 10";
    vec![
        queue("queues", "queue:0").exactly("repeated-deliveries", 1),
        queue("reliable-queues", "jobs:0").exactly("repeated-claims", 1),
        // The fifth message is published again.
        lasting(3)
            .alone()
            .client("p", channels)
            .send(1_000, "a", "PUBLISH channel:0 5")
            .exactly("repeated-messages", 1)
            .exactly("reordered-messages", 1)
            .exactly("received-messages", 31 + 1),
        // The subscriber's replica has a history of its own for a second, and then needs the whole dataset.
        lasting(4)
            .with_replica()
            .line("server.repl-rewind = false")
            .client("p", &format!("{channels}, write_to = ['a'], read_from = ['b']"))
            .order(1_000, "promote", "node = 'b'")
            .send(1_500, "b", "SET own 1")
            .order(1_985, "replicate", "node = 'b', of = 'a'")
            .exactly("missed-messages", 10)
            .exactly("refused-partial-resyncs", 1),
        // Two messages that nobody has received are added: at the beginning, and a second before the end.
        lasting(2)
            .alone()
            .client("p", &format!("{channels}, proxy = true"))
            .tampered(|record| {
                for like in [1, record.history.len() - 10] {
                    let id = squall_sim::OpId(record.history.len() as u64 + 1);
                    record.history.push(squall_sim::Operation { id, ..record.history[like].clone() });
                }
            })
            .exactly("missed-messages", 2)
            .exactly("missed-after-recovery", 1),
        // From the last message before the crash to the first attempt after it, of which there is one in 22 ms.
        lasting(3)
            .alone()
            .client("p", channels)
            .fault(1_000, 1_000, "crash", "node = 'a'")
            .within("longest-subscription-gap", millis(1_000..=1_130)),
    ]
}

pub(super) fn of_locks_and_limits() -> Vec<Calibration> {
    // One client holds the lock for its first five seconds. After one of them, the other client gets it, too.
    let locks = |kind: &str, removal: &str| {
        let work = format!("kind = '{kind}', rate = 10, lease = '10s'");
        lasting(2).alone().client("x", &work).client("y", &work).writer().send(1_000, "a", removal)
    };
    vec![
        locks("locks", "DEL lock:0")
            .exactly("acquired-locks", 2)
            .exactly("mutual-exclusion-violations", 1)
            .within("longest-lock-overlap", millis(3_900..=4_100)),
        locks("fenced-locks", "DEL fenced-lock:0").exactly("fenced-writes", 1),
        // With the counter gone, both have the same token, and each writes between the other's writes.
        locks("fenced-locks", "FLUSHALL").exactly("fencing-violations", 2),
        // The window's counter is lost once.
        lasting(3)
            .alone()
            .client("l", "kind = 'rate-limits', rate = 10, limit = 4, lease = '1000s'")
            .writer()
            .send(1_000, "a", "FLUSHALL")
            .exactly("admitted-requests", 2 * 4)
            .exactly("rate-limit-violations", 4),
    ]
}
