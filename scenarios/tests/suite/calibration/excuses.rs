//! For every excuse, a run that passes thanks to it, and a similar run with a violation that it must not cover.

use squall_clock::Nanos;
use squall_runner::excuses::Excuse;
use squall_runner::run::run_record::RunRecord;
use squall_scenarios::{Detail, Report, RunOptions};
use squall_sim::{OpId, Operation, Outcome};
use squall_testkit::in_parallel;

use super::clusters::{cluster, last_view_of, take_first_slot};
use super::liveness::STREAM;
use super::{Calibration, lasting, managed_clusters};

const DIFFERENT_DATA: &str = "hold different data";
const WRONG_BACKUP: &str = "restores data that its server did not have then";
const SECOND: Nanos = Nanos::from_secs(1);

pub(super) struct Pair {
    pub(super) excuse: Excuse,
    pub(super) granted: Calibration,
    pub(super) violation: Calibration,
    /// A part of the message with which the violation fails.
    pub(super) failure: &'static str,
}

impl Pair {
    fn errors(&self) -> Vec<String> {
        let judge = |calibration: &Calibration| {
            let (scenario, run) = calibration.play();
            Report::new("calibration", &scenario, 1, &run, Detail::Full)
        };
        let excuse = self.excuse;
        let mut errors = Vec::new();
        let granted = judge(&self.granted);
        if !granted.passed() || granted.measures.excuses.count(excuse) == 0 {
            errors.push(format!("{excuse:?} does not let this pass:\n{}{granted}", self.granted.text()));
        }
        let violation = judge(&self.violation);
        let has_failure = violation.failures.iter().any(|failure| failure.text.contains(self.failure));
        if !has_failure || violation.is_inconclusive() {
            errors.push(format!("{excuse:?} lets this pass:\n{}{violation}", self.violation.text()));
        }
        errors
    }
}

/// The site fra evicts the key `victim`. Then the operator tells its client that the keys in `prolonged` were made persistent.
fn cache(evicts: bool, prolonged: &str) -> Calibration {
    lasting(3)
        .with_sites()
        .line("server.maxmemory-policy = 'volatile-random'")
        .client("p", "kind = 'promises', keys = 1, rate = 10, write_to = ['fra']")
        .send(0, "a", "SET {promise:0}:victim 1 EX 600")
        .send(1_000, "a", &format!("CONFIG SET maxmemory {}", u8::from(evicts)))
        .send(1_500, "a", "CONFIG SET maxmemory 0")
        .send(2_000, "a", &format!("SADD {{promise:0}}:kept {prolonged}"))
}

fn of_sites() -> Vec<Pair> {
    let evicting = || {
        lasting(2)
            .entry("site", "name = 'fra', nodes = ['a', 'replica']")
            .entry("site", "name = 'nyc', nodes = ['b']")
            .line("server.maxmemory-policy = 'volatile-random'")
            .send(0, "a", "SET victim 1 EX 600")
            .send(500, "a", "CONFIG SET maxmemory 1")
            .send(1_000, "a", "CONFIG SET maxmemory 0")
    };
    // Both logs overflow during a partition, so the sites reconcile the counter, and one site's increments are lost.
    let reconciled = || {
        lasting(30)
            .with_sites()
            .line("server.site-log-max-size = '32kb'\nserver.site-refuse-writes-at-risk = false")
            .client("v", "kind = 'counters', keys = 1, rate = 5, write_to = ['a']")
            .client("w", "kind = 'counters', keys = 1, rate = 5, write_to = ['b']")
            .fault(500, 8_000, "partition", "left = ['a'], right = ['b']")
            .script(5_000, "a", "redis.call('APPEND', 'large', string.rep('a', 100000))")
            .script(5_000, "b", "redis.call('APPEND', 'large', string.rep('b', 100000))")
            .forbidding("lost-writes")
    };
    // A reply of `a` takes a second, while this node holds writes back.
    let held_at = |node: &'static str| {
        let run = lasting(2).with_sites().client("w", &format!("{STREAM}, write_to = ['a']"));
        run.forbidding("late-replies").tampered(move |record| {
            let sent = record.history[5].invoked;
            record.history[5].completed = Some(sent + SECOND);
            record.backpressure.entry(node.to_owned()).or_default().push(sent..sent + SECOND);
        })
    };
    // A write times out after a second at `b`, and `a` then answers it. The late pause provides a failed attempt to rewrite.
    let tried_elsewhere_and_held_at = |node: &'static str| {
        let run = lasting(4).with_sites().client("w", &format!("{STREAM}, write_to = ['a']"));
        run.fault(3_000, 500, "pause", "node = 'a'").forbidding("late-replies").tampered(move |record| {
            let sent = record.history[5].invoked;
            record.history[5].completed = Some(sent + SECOND);
            let attempt = &mut record.failed_attempts[0];
            attempt.operation = record.history[5].id;
            attempt.node = "b".to_owned();
            attempt.during = sent..sent + SECOND;
            record.backpressure.entry(node.to_owned()).or_default().push(sent..sent + SECOND);
        })
    };
    vec![
        Pair {
            excuse: Excuse::EvictedKey,
            granted: cache(true, "victim"),
            violation: cache(true, "victim never-evicted"),
            failure: "1 clients saw a state",
        },
        Pair {
            excuse: Excuse::EvictingSite,
            granted: evicting(),
            violation: evicting().send(1_500, "replica", "DEBUG POPULATE 1"),
            failure: "a and replica hold different data",
        },
        Pair {
            excuse: Excuse::ReconciledKey,
            granted: reconciled(),
            violation: reconciled().send(28_000, "a", "DECRBY counter:0 10"),
            failure: "lost-writes is 10;",
        },
        Pair {
            excuse: Excuse::Backpressure,
            granted: held_at("a"),
            violation: held_at("b"),
            failure: "late-replies is 1;",
        },
        Pair {
            excuse: Excuse::Backpressure,
            granted: tried_elsewhere_and_held_at("b"),
            violation: tried_elsewhere_and_held_at("a"),
            failure: "late-replies is 1;",
        },
    ]
}

/// Adds a message that nobody has received, and that was published together with the operation `like`.
fn add_missed_message(record: &mut RunRecord, like: usize) {
    let id = OpId(record.history.len() as u64 + 1);
    record.history.push(Operation { id, ..record.history[like].clone() });
}

fn of_clients() -> Vec<Pair> {
    let lose_a_reply =
        |run: Calibration| run.fault(1_000, 1, "blackhole", "from = ['c1'], to = ['a'], answers = true");
    let counter = || {
        lose_a_reply(
            lasting(2)
                .alone()
                .client("c", "kind = 'counters', keys = 1, rate = 10, timeout = '300ms', retries = 3"),
        )
    };
    let queue = || {
        let producer = lasting(2).alone().client("p", "kind = 'queues', keys = 1, rate = 20");
        lose_a_reply(
            producer.client("c", "kind = 'queues', keys = 1, rate = 10, reads = 1.0, timeout = '300ms'"),
        )
        .forbidding("missing-deliveries")
    };
    let channel = |seconds| lasting(seconds).alone().client("p", "kind = 'channels', rate = 10");
    // The subscriber reconnects after a second, and later gets this message again.
    let echo = |message: u64| {
        channel(3).send(1_000, "a", "CLIENT KILL TYPE pubsub").send(
            2_500,
            "a",
            &format!("PUBLISH channel:0 {message}"),
        )
    };
    let missed_before_the_end = |messages: usize| {
        let run = channel(2).forbidding("missed-messages");
        run.tampered(move |record| add_missed_message(record, record.history.len() - messages))
    };
    let missed_after_recovery = |messages: usize| {
        channel(4).forbidding("missed-after-recovery").tampered(move |record| {
            record.recovered = Some(record.history[0].invoked);
            add_missed_message(record, messages);
        })
    };
    let timed_out_after = |millis| {
        lasting(2).alone().client("w", STREAM).forbidding("late-replies").tampered(move |record| {
            let operation = &mut record.history[5];
            operation.outcome = Outcome::Unknown("timeout".to_owned());
            operation.completed = Some(operation.invoked + Nanos::from_millis(millis));
        })
    };
    vec![
        Pair {
            excuse: Excuse::ResentOperation,
            granted: counter(),
            violation: counter().send(1_500, "a", "INCR counter:0"),
            failure: "1 writes are present",
        },
        Pair {
            excuse: Excuse::UnansweredPop,
            granted: queue(),
            violation: queue().send(1_800, "a", "RPOP queue:0"),
            failure: "missing-deliveries is 1;",
        },
        Pair {
            excuse: Excuse::EchoedMessage,
            granted: echo(5),
            violation: echo(18),
            failure: "1 messages were received after later ones",
        },
        Pair {
            excuse: Excuse::EndingSubscription,
            granted: missed_before_the_end(4),
            violation: missed_before_the_end(8),
            failure: "missed-messages is 1;",
        },
        Pair {
            excuse: Excuse::Reconnecting,
            granted: missed_after_recovery(19),
            violation: missed_after_recovery(21),
            failure: "missed-after-recovery is 1;",
        },
        Pair {
            excuse: Excuse::EarlyTimeout,
            granted: timed_out_after(100),
            violation: timed_out_after(200),
            failure: "late-replies is 1;",
        },
    ]
}

fn of_servers() -> Vec<Pair> {
    // The sentinels wait for two seconds, half of which a stall may use up.
    let elected_after_stall = |millis: u64| {
        let sentinels = "sentinel = [{ config.down-after-milliseconds = 2000 }]";
        let run = lasting(3).with_replica().line(sentinels).client("w", STREAM);
        run.forbidding("needless-elections").tampered(move |record| {
            let stall_begins = record.begin + SECOND;
            record.busy.add("a", stall_begins..stall_begins + Nanos::from_millis(millis));
            record
                .samples
                .iter_mut()
                .rfind(|sample| sample.node == "b")
                .expect("a sample")
                .state
                .is_primary = true;
        })
    };
    let with_value_of = |kilobytes: u64| {
        lasting(1)
            .alone()
            .line("observe.digest_every = '500ms'\nserver.maxmemory = '100kb'")
            .send(100, "a", &format!("SETRANGE large {} x", kilobytes << 10))
            .forbidding("memory-limit-violations")
    };
    let group =
        || lasting(2).line("group = true").alone().entry("node", "name = 'b'").entry("node", "name = 'c'");
    // A heartbeat is always on its way over such links. The data is compared at the end only.
    let distant = || group().with_latency("80ms").line("observe.digest_every = '1h'");
    let on_lying_disk = || {
        group().fault(100, 100, "disk", "node = 'c', state.lies_about_sync = true").fault(
            500,
            100,
            "crash",
            "node = 'c'",
        )
    };
    // A node claims a slot of `a1` under the epoch of `a1`.
    let second_claim = |is_new: bool| {
        cluster().tampered(move |record| {
            let view = last_view_of(record, "a2");
            if is_new {
                view.myself = "newcomer".to_owned();
            }
            let claimant = view.members.entry(view.myself.clone()).or_default();
            claimant.is_primary = true;
            claimant.epoch = 1;
            take_first_slot(view);
        })
    };
    vec![
        Pair {
            excuse: Excuse::StalledNode,
            granted: elected_after_stall(1_000),
            violation: elected_after_stall(999),
            failure: "needless-elections is 1;",
        },
        Pair {
            excuse: Excuse::MemorySlack,
            granted: with_value_of(200),
            violation: with_value_of(500),
            failure: "memory-limit-violations is",
        },
        Pair {
            excuse: Excuse::PingInFlight,
            granted: distant(),
            violation: distant().send(1_000, "b", "DEBUG POPULATE 1"),
            failure: DIFFERENT_DATA,
        },
        Pair {
            excuse: Excuse::UnfaithfulDisk,
            granted: on_lying_disk(),
            violation: on_lying_disk().send(1_500, "c", "DEBUG POPULATE 1"),
            failure: DIFFERENT_DATA,
        },
        Pair {
            excuse: Excuse::LaterMember,
            granted: second_claim(true),
            violation: second_claim(false),
            failure: "both claimed slot 0 under epoch 1",
        },
    ]
}

/// A script that deletes a key which it does not declare stands for a bug: it drops writes that the base of the log has, and
/// a rewrite then removes that base.
fn of_files() -> Vec<Pair> {
    const DESTROYED: &str = "a has destroyed the last copy of";
    let logging = || lasting(4).line("server.appendonly = true").writer();
    let deleting = |calibration: Calibration, command: &str| {
        let rewritten = calibration.send(1_000, "a", "BGREWRITEAOF");
        rewritten.send(2_000, "a", command).send(3_000, "a", "BGREWRITEAOF")
    };
    let with_bug = |calibration| deleting(calibration, "EVAL redis.call('DEL','ledger:0') 0");
    let with_disk =
        |state: &str| logging().alone().fault(1_500, 100, "disk", &format!("node = 'a', state = {state}"));
    let pair = |excuse, granted, violation| Pair { excuse, granted, violation, failure: DESTROYED };
    vec![
        pair(Excuse::DeletedKey, deleting(logging().alone(), "DEL ledger:0"), with_bug(logging().alone())),
        pair(
            Excuse::RemovedFile,
            logging().alone().order(1_000, "stop", "node = 'a'").order(
                1_000,
                "start",
                "node = 'a', empty = true",
            ),
            // The removal comes before the writes that are lost.
            with_bug(logging().alone().send(0, "a", "SAVE").order(
                0,
                "remove-files",
                "node = 'a', files = 'snapshot'",
            )),
        ),
        pair(
            Excuse::DamagedFile,
            with_bug(with_disk("{ fails = ['rename'] }")),
            with_bug(with_disk("{ latency = '1ms' }")),
        ),
        pair(
            Excuse::DiscardedWrite,
            logging()
                .line("server.repl-rewind = false")
                .line("server.replica-keep-dataset = false")
                .with_replica()
                .order(1_000, "promote", "node = 'b'")
                .order(2_000, "replicate", "node = 'a', of = 'b'"),
            with_bug(logging().with_replica()),
        ),
    ]
}

/// Each run destroys writes to `ledger:1`. The excuse needs a fact about that key, and a cause that permits it.
#[test]
fn only_an_intended_removal_of_the_same_key_excuses_a_destroyed_write() {
    const BUG: &str = "EVAL redis.call('DEL','ledger:1') 0";
    let cases: [(&[&str], bool); 9] = [
        (&["DEL ledger:1"], true),
        (&["SET ledger:1 none"], true),
        (&["EVAL redis.call('DEL',KEYS[1]) 1 ledger:1"], true),
        (&["FLUSHDB"], true),
        (&["CONFIG SET maxmemory-policy allkeys-lru maxmemory 1", "CONFIG SET maxmemory 0"], true),
        (&["SET ledger:10 none", BUG], false),
        (&["GET ledger:1", BUG], false),
        (&["FUNCTION FLUSH", BUG], false),
        (&["CONFIG SET maxmemory-policy allkeys-lru maxmemory 1gb", BUG], false),
    ];
    for (commands, is_excused) in cases {
        let writing = lasting(2).alone().line("server.appendonly = true");
        let writing = writing.entry(
            "clients",
            "name = 'w', count = 2, work = { kind = 'appends', rate = 20, until = '800ms' }",
        );
        let rewritten = writing.send(0, "a", "SAVE").send(1_000, "a", "BGREWRITEAOF");
        let removed = commands.iter().fold(rewritten, |run, command| run.send(1_200, "a", command));
        let (scenario, run) = removed.send(1_500, "a", "BGREWRITEAOF").play();
        let report = Report::new("calibration", &scenario, 1, &run, Detail::Full);
        let is_accused = report.failures.iter().any(|it| it.text.contains("has destroyed the last copy"));
        assert_eq!(is_accused, !is_excused, "{commands:?}\n{report}");
        assert_eq!(
            report.measures.excuses.count(Excuse::DeletedKey) > 0,
            is_excused,
            "{commands:?}\n{report}"
        );
    }
}

fn of_orders() -> Vec<Pair> {
    // `a` goes on taking writes for a second after the promotion of `b`.
    let demoted = || {
        let split = lasting(3).with_replica().writer().order(1_000, "promote", "node = 'b'");
        split.order(2_000, "demote", "node = 'a', of = 'b'").forbidding("lost-writes")
    };
    let following_each_other = || {
        let pair = lasting(3).with_replica().line("server.appendonly = true");
        pair.order(500, "replicate", "node = 'a', of = 'b'").order(1_000, "switch-over", "node = 'b'")
    };
    // `c` is cut off, and recovers the group by itself. Each side has a client.
    let recovered = || {
        let group = lasting(7).line("group = true\nrecovery.as_group = true").alone();
        let group = group.entry("node", "name = 'b'").entry("node", "name = 'c'").writer();
        let split = group.fault(2_500, 4_000, "partition", "left = ['c', 'v1'], right = ['a', 'b']");
        let split = split.client("v", "rate = 10, timeout = '300ms', write_to = ['a', 'c']");
        split.order(4_500, "recover-group", "nodes = ['c']").forbidding("lost-writes")
    };
    let recovered_rightly =
        || recovered().fault(3_500, 3_000, "crash", "node = 'a'").fault(3_500, 3_000, "crash", "node = 'b'");
    let remove_first_write =
        "redis.call('SET', 'ledger:0', (redis.call('GET', 'ledger:0'):gsub('^%d+%D+', '')))";
    vec![
        Pair {
            excuse: Excuse::OverruledWrite,
            granted: recovered(),
            violation: recovered().script(6_000, "a", remove_first_write),
            failure: "lost-writes is 1;",
        },
        Pair {
            excuse: Excuse::UnrecoveredWrite,
            granted: recovered_rightly(),
            violation: recovered_rightly().script(6_000, "c", remove_first_write),
            failure: "lost-writes is 1;",
        },
        Pair {
            excuse: Excuse::AbandonedWrite,
            granted: demoted(),
            // The first write was made long before the promotion.
            violation: demoted().script(2_500, "b", remove_first_write),
            failure: "lost-writes is 1;",
        },
        Pair {
            excuse: Excuse::StalledHandover,
            granted: following_each_other().fault(2_000, 100, "crash", "node = 'b'"),
            violation: following_each_other(),
            failure: "not all follow one primary",
        },
    ]
}

/// An excuse for a backup that is missing or refused must never cover one that restores wrong data.
fn of_backups() -> Vec<Pair> {
    let job = |run: Calibration, at_ms: u64, job: &str| {
        run.entry("backup", &format!("at = '{at_ms}ms', do = {job}"))
    };
    // With the target NONE, the write is missing from the log, and so from all backups.
    let written_to = |target: &str| {
        let write = format!("redis.set_repl(redis.REPL_{target}); redis.call('SET', 'first', 1)");
        lasting(5).alone().line("server.appendonly = true").script(100, "a", &write)
    };
    let pair = |excuse, jobs: &dyn Fn(Calibration) -> Calibration| Pair {
        excuse,
        granted: jobs(written_to("ALL")),
        violation: jobs(written_to("NONE")),
        failure: WRONG_BACKUP,
    };
    let killed = "'back-up', node = 'a', killed_at = 'index'";
    let back_up = "'back-up', node = 'a'";
    // With this seed, the store fails just after it has got the index.
    let unreported = |run: Calibration| {
        let failing = job(run.line("cluster.primaries = 2"), 0, "'failing-store', share = 0.2, for = '2s'");
        job(failing, 1_000, "'back-up-cluster', node = 'a1'").with_options(|| RunOptions::verdict(10))
    };
    vec![
        pair(Excuse::RottenStore, &|run| job(job(run, 1_000, back_up), 2_000, "'rot'")),
        pair(Excuse::ArchivedObject, &|run| {
            job(job(job(run, 1_000, back_up), 2_000, "'archive'"), 3_000, "'verify'")
        }),
        Pair {
            excuse: Excuse::UnconfirmedBackup,
            granted: job(job(written_to("ALL"), 1_000, killed), 2_000, "'rot'"),
            violation: job(written_to("NONE"), 1_000, killed),
            failure: "a kept backup restores other data than it was made of",
        },
        // The store is slow only for the last request of the first job. Only its backup can lack a write, since the key
        // is written again before the second.
        pair(Excuse::OvertakenBackup, &|run| {
            let first = job(job(run, 990, "'slow-store', latency = '2s', for = '5ms'"), 960, back_up);
            job(first.send(1_500, "a", "SET first 2"), 1_600, &format!("{back_up}, keep = '1'"))
        }),
        // The PINGs for `c` raise the offset of `b` above that of the write which only `a` has.
        pair(Excuse::ReplacedPrimary, &|run| {
            let split = run
                .entry("node", "name = 'b', replica_of = 'a'")
                .entry("node", "name = 'c', replica_of = 'b'")
                .line("server.repl-ping-replica-period = 1")
                .order(500, "promote", "node = 'b'")
                .send(3_800, "b", "SET k 3")
                .send(3_900, "a", "SET k 2")
                .order(4_500, "replicate", "node = 'a', of = 'b'");
            job(job(split, 3_500, "'back-up', node = 'b'"), 4_200, back_up)
        }),
        Pair {
            excuse: Excuse::UncomparedBackup,
            granted: unreported(lasting(2).send(100, "a1", "SET b 1")),
            // Both shards have the same keys, which no restore can bring back twice.
            violation: unreported(lasting(2).send(100, "a1", "DEBUG POPULATE 4").send(
                100,
                "a2",
                "DEBUG POPULATE 4",
            )),
            failure: WRONG_BACKUP,
        },
    ]
}

/// The pairs that run real processes in the simulator, each with a command that succeeds if those are installed.
fn of_guests() -> Vec<(&'static str, Pair)> {
    let server = std::path::Path::new(env!("CARGO_BIN_EXE_squall")).with_file_name("squall-server");
    let real_cache = |evicts| cache(evicts, "missing").line(&format!("binaries = [{server:?}]"));
    let changed_at_replica = |change: &str| {
        let mixed = "binaries = ['redis-server', 'squall']\nserver.replica-read-only = false";
        lasting(1).with_replica().line(mixed).send(100, "a", "PFADD visitors ada").send(500, "b", change)
    };
    // The crash ends the consumer `s` for good.
    let beside = |role: &str| {
        let other = format!(
            "name = 'other', run = 'exec python3 -S tests/guests/standby.py {role}', background = true"
        );
        let consumer = super::programs::restart("crash").service("0 a fragile; 100+200*999 a LPOP q");
        consumer.entry("program", &other).program("3500 a RPUSH q x")
    };
    let unobserved = Pair {
        excuse: Excuse::UnobservedEviction,
        granted: real_cache(true),
        violation: real_cache(false),
        failure: "1 clients saw a state",
    };
    let uncompared = Pair {
        excuse: Excuse::UncomparedKey,
        granted: changed_at_replica("PFADD visitors bob"),
        violation: changed_at_replica("SET visitors none"),
        failure: "is a HyperLogLog at a, and none at b",
    };
    let standby = Pair {
        excuse: Excuse::StandbyConsumer,
        granted: beside("standby"),
        violation: beside("fellow"),
        failure: "s fell silent",
    };
    vec![("true", unobserved), ("redis-server --version", uncompared), ("python3 -V", standby)]
}

fn all() -> Vec<Pair> {
    let parts = [
        of_sites(),
        of_clients(),
        of_servers(),
        of_orders(),
        of_files(),
        of_backups(),
        managed_clusters::pairs(),
    ];
    parts.into_iter().flatten().collect()
}

#[test]
fn every_excuse_has_a_pair_of_runs() {
    let pairs = all().into_iter().chain(of_guests().into_iter().map(|(_, pair)| pair));
    let tested: Vec<Excuse> = pairs.map(|pair| pair.excuse).collect();
    let missing: Vec<&Excuse> = Excuse::ALL.iter().filter(|excuse| !tested.contains(excuse)).collect();
    assert!(missing.is_empty(), "without a pair of runs: {missing:?}");
}

#[test]
#[ignore = "slow"]
fn every_excuse_covers_its_reason_and_no_similar_violation() {
    let errors = in_parallel(all(), |pair| pair.errors()).concat();
    assert!(errors.is_empty(), "{}", errors.join("\n"));
}

#[test]
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
#[ignore = "slow, and needs ptrace"]
fn every_excuse_of_real_processes_covers_its_reason_and_no_similar_violation() {
    let pairs = of_guests();
    pairs.iter().for_each(|(needed, _)| crate::guests::require(needed));
    let errors = in_parallel(pairs, |(_, pair)| pair.errors()).concat();
    assert!(errors.is_empty(), "{}", errors.join("\n"));
}
