//! Generated late writes of all types. The reference is a twin of each key that gets the same writes and never expires:
//! the site that finds the key expired has never seen the twin, and so creates it concurrently. Only its deletes
//! and replacements of the old value have no such twin: `site_expiry` has those.

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_clock::Nanos;

use crate::mesh::{A, B, C, Mesh, port, seconds};
use crate::site_limits::{figure, repeat};
use crate::sites::{UNGUARDED, assert_at_rest, say, start, start_as};

/// The replica of `A`.
const REPLICA: usize = 3;

/// The old value, the new one, the read, and the writes of the old value. `@` is the key, and `#` a new number.
const TYPES: [[&str; 4]; 18] = [
    ["SET @ 1", "INCRBY @ #", "GET @", "INCRBY @ #|DECRBY @ #"],
    ["SET @ 1", "SADD @ #", "SMEMBERS @", "INCRBY @ #"],
    ["HSET @ a 1 b 1", "HSET @ c #; HDEL @ c", "HMGET @ a b", "HINCRBY @ a #|HDEL @ b"],
    ["HSET @ a 1 b 1 c 1", "HINCRBY @ a #", "HMGET @ a b c", "HINCRBY @ a #|HSET @ b #|HDEL @ c"],
    ["ZADD @ 1 a 2 b", "ZADD @ # c", "ZMSCORE @ a b c", "ZINCRBY @ # a|ZINCRBY @ #.5 a|ZREM @ b"],
    ["SADD @ 1 2", "SADD @ #", "SORT @", "SADD @ #|SREM @ 1"],
    ["RPUSH @ 1 2 3 4 5", "RPUSH @ #", "SORT @", "LPOP @|RPUSH @ #"],
    [
        r#"JSON.SET @ $ {"n":[1,2,3,4,5,6,7,8]}"#,
        r#"JSON.SET @ $ {"b":#}"#,
        "JSON.GET @ $.n $.b",
        "JSON.NUMINCRBY @ $.n[1] #|JSON.ARRPOP @ $.n 2|JSON.ARRINSERT @ $.n 3 #|JSON.SET @ $.n[-2] #|JSON.ARRAPPEND @ $.n #",
    ],
    [
        r#"JSON.SET @ $ {"o":{"x":1},"s":1,"t":1}"#,
        r#"JSON.SET @ $ {"b":#}"#,
        "JSON.GET @ $.o.x $.o.y $.s $.u $.b",
        r#"JSON.NUMINCRBY @ $.o.x #|JSON.SET @ $.o {"y":#}|JSON.DEL @ $.s|JSON.SET @ $.u #"#,
    ],
    ["TS.ADD @ 1 1", "TS.ADD @ # 1", "TS.RANGE @ - +", "TS.ADD @ # 1|TS.ADD @ 1 # ON_DUPLICATE LAST"],
    ["ARSET @ 0 a b c", "ARSET @ 5 #", "ARSCAN @ 0 9", "ARSET @ 0 #|ARDEL @ 1|ARSET @ 3 #"],
    [
        "CMS.INITBYDIM @ 9 2; CMS.INCRBY @ a 1",
        "CMS.INITBYDIM @ 9 2; CMS.INCRBY @ a #",
        "CMS.QUERY @ a",
        "CMS.INCRBY @ a #",
    ],
    [
        "VADD @ VALUES 2 1 0 a; VADD @ VALUES 2 0 1 b",
        "VADD @ VALUES 2 1 # #",
        "VCARD @",
        "VADD @ VALUES 2 1 # #|VREM @ a",
    ],
    ["PFADD @ a", "PFADD @ #", "PFCOUNT @", "PFADD @ #"],
    ["SETBIT @ 9000 1; SETBIT @ 1 1", "SETBIT @ # 1", "BITCOUNT @", "SETBIT @ # 1|SETBIT @ 1 0"],
    ["HSET @ a 1", "HSET @ b #", "HMGET @ a b n", "HINCRBY @ a #|HINCRBY @ n #|HINCRBY @ n 1"],
    ["ZADD @ 1 a", "ZADD @ # b", "ZMSCORE @ a b n", "ZINCRBY @ # a|ZINCRBY @ # n|ZINCRBY @ 1 n"],
    ["HSET @ a 1 t text", "HSET @ t #", "HMGET @ a t", "HINCRBY @ a #|HDEL @ t"],
];

/// What happens to `A` after it has cancelled the expiries.
#[derive(Clone, Copy, PartialEq, Debug)]
enum Event {
    Nothing,
    Restart,
    RestartFromBase,
    Failover,
    FullSync,
}

struct Story {
    mesh: Mesh,
    rng: ChaCha8Rng,
    number: u32,
    /// What each key has got.
    told: [String; TYPES.len()],
}

impl Story {
    fn below(&mut self, end: usize) -> usize {
        self.rng.next_u32() as usize % end
    }

    fn write(&mut self, at: usize, key: usize, commands: &str) {
        self.number += 7;
        let commands = commands.replace('#', &self.number.to_string());
        self.told[key] += &format!("{at}: {commands}; ");
        for name in ["key", "twin"] {
            say(&mut self.mesh, at, &commands.replace('@', &format!("{name}{key}")));
        }
    }

    fn for_each_type(&mut self, mut act: impl FnMut(&mut Story, usize, [&str; 4])) {
        TYPES.into_iter().enumerate().for_each(|(key, words)| act(self, key, words));
        self.mesh.run(Nanos::from_millis(5));
    }

    fn connect(&mut self, servers: &[usize], duration: u64) {
        (0..=REPLICA).filter(|at| !servers.contains(at)).for_each(|at| self.mesh.isolate(at));
        servers.iter().for_each(|at| self.mesh.servers[*at].isolated = false);
        self.mesh.run(seconds(duration));
    }

    /// `A` and `C` write apart, and `B` begins the keys anew.
    fn part(&mut self, event: Event) {
        self.for_each_type(|it, key, [old, ..]| {
            say(&mut it.mesh, A, &format!("{old}; EXPIRE @ 9").replace('@', &format!("key{key}")));
        });
        self.mesh.run(seconds(1));
        self.mesh.isolate(B);
        self.for_each_type(|it, key, [old, ..]| {
            _ = say(&mut it.mesh, A, &old.replace('@', &format!("twin{key}")))
        });
        self.mesh.isolate(C);
        if event == Event::FullSync {
            // Sites whose connections were reset are waited for at first.
            self.mesh.run(seconds(4));
            say(&mut self.mesh, C, "CONFIG SET site-log-max-size 100kb");
            repeat(&mut self.mesh, C, 200, "'SET', 'filler', string.rep('x', 1000)");
        }
        for at in [C, A, C, A] {
            self.for_each_type(|it, key, [.., writes]| {
                let writes = Vec::from_iter(writes.split('|'));
                for _ in 0..it.below(3) {
                    let write = writes[it.below(writes.len())];
                    it.write(at, key, write);
                }
            });
        }
        self.for_each_type(|it, key, _| {
            it.write(A, key, "EXPIRE @ 600");
            let last = ["", "", "EXPIRE @ 600", "EXPIRE @ 600", "DEL @"][it.below(5)];
            it.write(C, key, last);
        });
        self.mesh.run(seconds(9));
        self.for_each_type(|it, key, [_, new, ..]| it.write(B, key, new));
    }

    /// Increments do the same whichever late writes a site shows. They would go with a deleted twin.
    fn write_on(&mut self, primary: usize) {
        self.for_each_type(|it, key, [.., writes]| {
            let (first, at) = (writes.split('|').next().unwrap_or(""), [primary, B][it.below(2)]);
            if first.contains("INCRBY") && !first.contains("JSON") && !it.told[key].contains("2: DEL @") {
                it.write(at, key, first);
            }
        });
    }

    /// Returns the primary of the first site.
    fn disturb(&mut self, event: Event) -> usize {
        let mesh = &mut self.mesh;
        if event == Event::RestartFromBase {
            say(mesh, A, "BGREWRITEAOF");
            mesh.run(seconds(1));
        }
        match event {
            Event::Nothing | Event::FullSync => {}
            Event::Restart | Event::RestartFromBase => start(mesh, A, 3),
            Event::Failover => {
                mesh.isolate(A);
                say(mesh, REPLICA, "REPLICAOF NO ONE");
                let peers = format!("fra=host:{} nyc=host:{} sgp=host:{}", port(REPLICA), port(B), port(C));
                [B, C].into_iter().for_each(|at| _ = mesh.call(at, &["CONFIG", "SET", "site-peers", &peers]));
                return REPLICA;
            }
        }
        A
    }
}

/// Returns what is wrong.
fn play(seed: u64, event: Event) -> Vec<String> {
    let mut mesh = Mesh::of(4, &[["--appendonly", "yes"], UNGUARDED].concat());
    (0..3).for_each(|at| start(&mut mesh, at, 3));
    start_as(&mut mesh, REPLICA, "fra", &[B, C]);
    say(&mut mesh, REPLICA, &format!("REPLICAOF host {}", port(A)));
    mesh.run(seconds(5));
    let story =
        &mut Story { mesh, rng: ChaCha8Rng::seed_from_u64(seed), number: 100, told: Default::default() };
    story.part(event);
    let orders: [&[[usize; 2]]; 4] = [&[[A, B]], &[[A, B], [A, C]], &[[A, B], [B, C]], &[[B, C], [A, B]]];
    let order = orders[seed as usize % orders.len()];
    order.iter().for_each(|&[one, other]| story.connect(&[one, other, REPLICA], 2));
    let primary = story.disturb(event);
    story.write_on(primary);
    story.connect(&[primary, B, C, REPLICA], 8);
    let (mesh, mut wrong) = (&mut story.mesh, Vec::new());
    assert_at_rest(mesh, &[primary, B, C]);
    for (key, [old, _, read, _]) in TYPES.iter().enumerate() {
        let [found, twin] = ["key", "twin"].map(|it| say(mesh, B, &read.replace('@', &format!("{it}{key}"))));
        wrong.extend(
            (found != twin).then(|| format!("{found}, not {twin}, after {old}; {}", story.told[key])),
        );
    }
    let counted = figure(mesh, B, "site_reconciled_keys");
    wrong.extend((counted > 0).then(|| format!("{counted} keys are counted")));
    wrong.iter().map(|what| format!("seed {seed}, {event:?}, {order:?}: {what}")).collect()
}

#[test]
fn generated_late_writes_merge_as_without_expiry() {
    let events = [Event::Nothing, Event::Restart, Event::RestartFromBase, Event::Failover, Event::FullSync];
    let seeds = if std::env::var_os("SQUALL_LONG").is_some() { 0..200 } else { 0..20 };
    let wrong: Vec<_> =
        seeds.zip(events.into_iter().cycle()).flat_map(|(seed, event)| play(seed, event)).collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
