//! The measures of programs. `tests/guests/timetable.py` sends their commands at fixed times. Each harm that a calibration
//! does not name has to be zero, so those of correct programs show that there is no false alarm.

use super::{Calibration, lasting, millis};

pub(super) const HARMS: [&str; 10] = [
    "lost-writes",
    "doubled-writes",
    "possibly-doubled-writes",
    "stale-reads",
    "missing-deliveries",
    "repeated-deliveries",
    "repeated-claims",
    "mutual-exclusion-violations",
    "silent-consumers",
    "unjudged-traffic",
];

impl Calibration {
    fn timetable(self, name: &str, steps: &str, background: bool) -> Calibration {
        let run = "exec python3 -S tests/guests/timetable.py";
        self.entry(
            "program",
            &format!("name = '{name}', run = '{run}', background = {background}, env.STEPS = {steps:?}"),
        )
    }

    fn program(self, steps: &str) -> Calibration {
        self.line("faults.jitter = '0s'").timetable("p", steps, false)
    }

    fn service(self, steps: &str) -> Calibration {
        self.timetable("s", &format!("{steps}; 999000 a close"), true)
    }
}

/// `b` gets nothing of `a` from 1 s on, and is promoted at 2 s. `a` follows it from 3 s on.
fn split() -> Calibration {
    lasting(4)
        .with_replica()
        .fault(1_000, 2_000, "partition", "left = ['a'], right = ['b']")
        .order(2_000, "promote", "node = 'b'")
        .order(3_000, "replicate", "node = 'a', of = 'b'")
}

/// `a` is down from 1 s to 3 s.
fn restart(fault: &str) -> Calibration {
    lasting(4).alone().fault(1_000, 2_000, fault, "node = 'a'")
}

/// From 1 s to 1.4 s, requests of `p` arrive, but no replies.
fn deaf() -> Calibration {
    lasting(3).alone().fault(1_000, 400, "cut", "from = ['a'], to = ['p']")
}

fn of_writes() -> Vec<Calibration> {
    let mixed = "50+100*20 a MULTI; 50+100*20 a SADD s #; 50+100*20 a EXEC; 70+100*20 a EVAL redis.call('incr','n') 0";
    vec![
        split()
            .program("50+100*20 a INCR n")
            .exactly("acknowledged-writes", 20)
            .exactly("lost-writes", 10)
            .within("lost-window", millis(899..=901)),
        split()
            .program(&format!("0 a HELLO 3; {mixed}; 1500 a SADD s 0; 1600 a EVAL return~1 0"))
            .exactly("lost-writes", 20),
        split().program("50+100*20 a INCR n; 50+100*20 a WAIT 1 20").exactly("acknowledged-writes", 10),
        restart("crash")
            .program("50+100*40 a SET k# v")
            .exactly("lost-writes", 10)
            .exactly("failed-connections", 20)
            .within("longest-outage", millis(2_000..=2_010)),
        restart("crash").program("50+100*10 a SET k# v; 700 a BGSAVE").exactly("lost-writes", 3),
        restart("crash")
            .line("server.appendonly = 'yes'")
            .program("50+100*40 a SET k# v PX 1500")
            .exactly("acknowledged-writes", 20),
        restart("power-loss")
            .line("server.appendonly = 'yes'\nserver.appendfsync = 'always'")
            .program("50+100*10 a INCR n")
            .exactly("acknowledged-writes", 10),
        split()
            .program("3550+100*20 a SET k v; 3570+100*20 a GET other; 5550 b SET k v")
            .within("longest-write-outage", millis(2_000..=2_010))
            .within("longest-outage", millis(20..=30)),
    ]
}

/// `a1` serves the keys with the tag `{b}`. It is cut off from the cluster at 1 s, and serves until its timeout.
fn of_clusters() -> Vec<Calibration> {
    vec![
        lasting(9)
            .line("cluster = { primaries = 3, replicas = 1 }")
            .line("server.cluster-node-timeout = 2000\nserver.proxy-port = 7000")
            .line("compatible = 'redis'")
            .fault(1_000, 7_000, "partition", "left = ['a1', 'p'], right = ['*']")
            .program("50+100*9 a2:7000 SET {b}early# v; 60+100*15 a1 SET {b}# v")
            .exactly("acknowledged-writes", 24)
            .exactly("lost-writes", 5),
    ]
}

fn of_retries() -> Vec<Calibration> {
    let retried =
        |command: &str| deaf().program(&format!("1100 a {command}; 1500 a close; 1500 a {command}"));
    let counting =
        |next: u64| deaf().program(&format!("150+100*10 a INCR n; 1500 a close; {next}+100*5 a INCR n"));
    vec![
        retried("RPUSH l x").exactly("doubled-writes", 1),
        retried("EVAL redis.call('incr','n') 0").exactly("doubled-writes", 1),
        retried("EVAL redis.call('set','n',1) 0"),
        retried("SET k v"),
        counting(1_500).exactly("doubled-writes", 1),
        counting(1_600).exactly("possibly-doubled-writes", 1),
        restart("power-loss").program("1100 a INCR n; 1500 a close; 3500 a INCR n"),
    ]
}

fn of_reads_and_locks() -> Vec<Calibration> {
    let hashes = "100 a HSET h f 1; 500 a HSET h f 2; 600 b HGETALL h; \
                  1000 a DEL h; 1100 b HGET h f; 1500 b HGET h f";
    let fresh = "100+500*2 a SET k same; 700 b GET k; 100 a SET t v PX 500; 900 b GET t; \
                  1000 a APPEND k !; 1100 a GET k";
    let lagging = || lasting(3).with_replica().apart("200ms");
    let lock = |at: u64, node: &str, lease: u64, until: u64| {
        format!("{at} {node} SET lock t{at} NX PX {lease}; {until} {node} DEL lock")
    };
    vec![
        lagging()
            .program("500+500*4 a SET k #; 600+500*4 b GET k; 900+500*4 b GET k")
            .exactly("reads", 8)
            .exactly("stale-reads", 4)
            .within("stalest-read", millis(95..=105)),
        lagging().program(hashes).exactly("stale-reads", 2),
        lagging().program(fresh),
        lagging().program("500 a SADD s x; 600 b SMEMBERS s; 700 a MONITOR").exactly("unjudged-traffic", 2),
        split()
            .program(&lock(1_500, "a", 9_000, 2_800))
            .service(&lock(2_500, "b", 9_000, 3_500))
            .exactly("acquired-locks", 2)
            .exactly("mutual-exclusion-violations", 1)
            .within("longest-lock-overlap", millis(250..=350))
            .exactly("lost-writes", 2),
        lasting(3)
            .alone()
            .program(&lock(100, "a", 500, 2_000))
            .service(&lock(1_000, "a", 500, 1_200))
            .exactly("mutual-exclusion-violations", 1),
        lasting(3)
            .alone()
            .program("100 a SET lock p NX PX 500")
            .service(&[lock(900, "a", 500, 1_000), lock(1_100, "a", 500, 1_200)].join(";"))
            .exactly("acquired-locks", 3),
        lasting(3)
            .alone()
            .program("100 a SET page x NX; 2000 a DEL page")
            .service("500 a DEL page; 1000 a SET page y NX"),
    ]
}

fn of_jobs() -> Vec<Calibration> {
    let groups = "0 a XGROUP CREATE x g 0 MKSTREAM; 0 a XGROUP CREATE x h 0; 100+10*3 a XADD x * n #; \
                  200 a XREADGROUP GROUP g c STREAMS x >; 300 a XREADGROUP GROUP h c STREAMS x >";
    vec![
        split()
            .program("550+100*10 a RPUSH q #; 1700 a LPOP q 2; 2500 b LPOP q 4")
            .exactly("acknowledged-jobs", 10)
            .exactly("deliveries", 4)
            .exactly("missing-deliveries", 5)
            .exactly("repeated-deliveries", 2)
            .exactly("lost-writes", 5),
        deaf()
            .program("100 a RPUSH q x y; 1100 a BLPOP q 1; 1300 a close; 1600 a BLPOP q 1")
            .exactly("missing-deliveries", 1),
        deaf()
            .program("100 a RPUSH q x x x; 1100 a LMOVE q mine LEFT LEFT; 1300 a close; 1600+10*2 a LPOP q")
            .exactly("deliveries", 2)
            .exactly("unjudged-traffic", 1),
        lasting(3)
            .alone()
            .fault(1_000, 500, "crash", "node = 's'")
            .program("100 a RPUSH q x")
            .service("500 a LPOP q")
            .exactly("unjudged-traffic", 1),
        lasting(1).alone().program(groups).exactly("deliveries", 3),
        lasting(1)
            .alone()
            .program(&format!("0 a HELLO 3; {groups}; 400 a XAUTOCLAIM x g d 0 0 COUNT 2"))
            .exactly("repeated-claims", 2),
    ]
}

fn of_silence() -> Vec<Calibration> {
    let listening = |fault: &str, steps: &str| {
        restart(fault).program("3500 a close; 3500 a PUBLISH news x").service(steps)
    };
    vec![
        listening("crash", "100 a SUBSCRIBE news").exactly("silent-consumers", 1),
        listening("crash", "100 a SUBSCRIBE news more; 3200 a SUBSCRIBE more").exactly("silent-consumers", 1),
        listening("power-loss", "100 a BLPOP q 0").exactly("silent-consumers", 1),
        listening("crash", "100 a SUBSCRIBE news; 25000 a SUBSCRIBE news"),
        listening("crash", "100 a SUBSCRIBE news; 200 a UNSUBSCRIBE; 300 a SUBSCRIBE more; 400 a close"),
        listening("crash", "100 a BLPOP reply:1 5; 3500 a BLPOP reply:2 1"),
        listening("crash", "3200 a SUBSCRIBE news; 3300 a QUIT; 3400 a SUBSCRIBE more; 3450 a shutdown"),
        listening("pause", "100 a BLPOP q 0"),
        restart("crash").program("100 a SUBSCRIBE news; 5000 a PING").exactly("unjudged-traffic", 1),
    ]
}

pub(super) fn all() -> Vec<Calibration> {
    [of_writes(), of_clusters(), of_retries(), of_reads_and_locks(), of_jobs(), of_silence()]
        .into_iter()
        .flatten()
        .collect()
}
