//! Concurrent writes have one result, on whatever path the sites come together: the table of the manual, and generated
//! writes of all types against a reference model.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_clock::Nanos;
use squall_testkit::{in_parallel, sample};

use crate::mesh::{A, B, C, Mesh, port, seconds};
use crate::site_limits::late_reply;
use crate::sites::{assert_at_rest, heal, say, sites, start, start_as};

/// The number in a variant is the side that it is about: 0 for the left, 1 for the right.
#[derive(Clone, Copy, Debug)]
enum Path {
    Partition,
    /// Its replica is promoted beside a primary on whose word the other site goes on dropping versions.
    PromotedReplica(usize),
    /// The right site returns to a backup, after it has reported the writes of the left one.
    RestoredBackup,
    FullLog(usize),
    /// Afterwards, edits fill the limit while a third site is away.
    ThirdSiteAway,
}

const PATHS: [Path; 7] = [
    Path::Partition,
    Path::PromotedReplica(0),
    Path::PromotedReplica(1),
    Path::RestoredBackup,
    Path::FullLog(0),
    Path::FullLog(1),
    Path::ThirdSiteAway,
];

/// Runs a command 8,000 times in another database, with `n` counting.
fn fill(mesh: &mut Mesh, at: usize, command: &str) {
    for first in (0..8_000).step_by(500) {
        let script =
            format!("redis.call('SELECT', 1) for n = {first}, {first} + 499 do redis.call({command}) end");
        mesh.send(at, &["EVAL", &script, "0"]);
        mesh.run(Nanos::from_millis(200));
        assert_eq!(late_reply(mesh, at), "nil");
    }
}

impl Path {
    /// Returns the sites when they have come together, and their servers.
    fn play(self, before: &str, [left, right]: [&str; 2]) -> (Mesh, Vec<usize>) {
        let count = if matches!(self, Path::ThirdSiteAway) { 3 } else { 2 };
        let (mut whole, mut servers) = (sites(count), Vec::from_iter(0..count));
        let mesh = &mut whole;
        servers.iter().for_each(|at| _ = say(mesh, *at, "CONFIG SET site-log-max-size 1mb"));
        if let Path::PromotedReplica(side) = self {
            start_as(mesh, C, ["fra", "nyc"][side], &[1 - side]);
            say(mesh, C, &format!("REPLICAOF host {}", port(side)));
            heal(mesh);
        }
        say(mesh, A, before);
        mesh.run(Nanos::from_millis(700));
        let backup = mesh.servers[B].disk.clone();
        match self {
            Path::PromotedReplica(side) => {
                mesh.isolate(C);
                say(mesh, C, "REPLICAOF NO ONE");
                // Without its record, the former primary does not wait for its replica.
                mesh.servers[side].disk.files.retain(|name, _| !name.contains("decisions"));
                start(mesh, side, 2);
                servers[side] = C;
            }
            Path::RestoredBackup => {}
            Path::ThirdSiteAway => [A, C].into_iter().for_each(|at| mesh.isolate(at)),
            Path::Partition | Path::FullLog(_) => mesh.isolate(A),
        }
        say(mesh, servers[0], left);
        mesh.run(Nanos::from_millis(5));
        if matches!(self, Path::RestoredBackup) {
            say(mesh, A, "SELECT 1; SET after-the-backup 1; SELECT 0");
            mesh.run(Nanos::from_millis(700));
            assert_eq!(mesh.info(A, "site_versions"), "0");
            mesh.isolate(A);
            mesh.servers[B].disk = backup;
            start(mesh, B, 2);
        }
        for (part, commands) in right.split("…; ").enumerate() {
            if part > 0 {
                mesh.run(seconds(4));
            }
            say(mesh, servers[1], commands);
        }
        if let Path::PromotedReplica(side) = self {
            mesh.run(Nanos::from_millis(1_500));
            assert_eq!(mesh.info(1 - side, "site_versions"), "0");
            mesh.isolate(side);
            say(mesh, 1 - side, &format!("CONFIG SET site-peers {}=host:{}", ["fra", "nyc"][side], port(C)));
        }
        mesh.run(seconds(5));
        self.come_together(mesh);
        servers.iter().for_each(|at| mesh.servers[*at].isolated = false);
        mesh.run(seconds(8));
        (whole, servers)
    }

    fn come_together(self, mesh: &mut Mesh) {
        match self {
            // The log and the versions outlast a restart, from a base and from commands.
            Path::Partition => {
                say(mesh, A, "BGREWRITEAOF");
                [A, B].into_iter().for_each(|at| start(mesh, at, 2));
            }
            Path::FullLog(side) => {
                fill(mesh, side, "'SET', n, string.rep('x', 50)");
                assert_ne!(mesh.info(side, "site_changed_keys"), "0");
            }
            Path::ThirdSiteAway => {
                mesh.servers[A].isolated = false;
                mesh.run(seconds(2));
                fill(mesh, A, "'ZINCRBY', 'z', 0.1, 'm'");
                assert_eq!([A, B].map(|at| mesh.info(at, "site_copies")), ["0"; 2]);
            }
            Path::PromotedReplica(_) | Path::RestoredBackup => {}
        }
    }
}

#[test]
#[ignore = "slow"]
fn the_table_of_the_manual_is_true_on_every_path() {
    let page = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/sites-reference.md"))
        .expect("the page");
    let rows = page.lines().skip_while(|line| !line.starts_with("| before |")).skip(2);
    let rows: Vec<&str> = rows.take_while(|line| line.starts_with('|')).collect();
    assert!(rows.len() > 40);
    let matrix = rows.iter().flat_map(|row| PATHS.map(|path| (row, path)));
    // The sample has every row on at least one path.
    let wrong = in_parallel(sample(PATHS.len() - 1, matrix), |(row, path)| {
        let mut wrong = Vec::new();
        let cells: Vec<&str> =
            row.split('|').skip(1).map(|cell| cell.split('`').nth(1).unwrap_or("")).collect();
        let (mut mesh, servers) = path.play(cells[0], [cells[1], cells[2]]);
        for &at in &servers {
            let found = [say(&mut mesh, at, cells[3]), mesh.info(at, "site_reconciled_keys")];
            wrong
                .extend((found != [cells[4], "0"]).then(|| format!("{path:?}: {found:?} at {at} for {row}")));
        }
        assert_at_rest(&mut mesh, &servers);
        wrong
    });
    let wrong = wrong.concat();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// A type as a map from elements to numbers. `@` stands for the element, `#` for a number. A type lacks the commands that
/// are empty.
#[derive(Clone, Copy)]
struct Type {
    create: &'static str,
    add: &'static str,
    put: &'static str,
    increment: &'static str,
    remove: &'static str,
    read: &'static str,
    /// The reply to `read`. Empty if that tells only whether the element is there.
    shown: &'static str,
}

/// The words are those of [`Type`], in its order.
const TYPES: [[&str; 7]; 15] = [
    ["", "SET k@ #", "SET k@ #", "INCRBY k@ #", "DEL k@", "GET k@", "#"],
    ["", "HSET h @ #", "HSET h @ #", "HINCRBY h @ #", "HDEL h @", "HGET h @", "#"],
    ["", "ZADD z # @", "ZADD z # @", "ZINCRBY z # @", "ZREM z @", "ZSCORE z @", "#"],
    ["", "SADD s @", "", "", "SREM s @", "SISMEMBER s @", ""],
    ["", "RPUSH l @", "", "", "LREM l 1 @", "LREM l 1 @", ""],
    ["", "XADD x @-1 f #", "", "", "XDEL x @-1", "XRANGE x @ @", "@-1 f #"],
    [
        "",
        "JSON.MERGE j $ {\"m@\":#}",
        "JSON.SET j $.m@ #",
        "JSON.NUMINCRBY j $.m@ #",
        "JSON.DEL j $.m@",
        "JSON.GET j $.m@",
        "[#]",
    ],
    [
        "JSON.SET a $ []",
        "JSON.ARRAPPEND a $ {\"m@\":#}",
        "JSON.SET a $[*].m@ # XX",
        "JSON.NUMINCRBY a $[*].m@ #",
        "JSON.DEL a $[?(\0.m@>0)]",
        "JSON.GET a $[*].m@",
        "[#]",
    ],
    ["", "TS.ADD t @ #", "TS.ADD t @ # ON_DUPLICATE LAST", "", "TS.DEL t @ @", "TS.RANGE t @ @", "@ #"],
    ["", "VADD v VALUES 2 1 # @", "", "", "VREM v @", "VISMEMBER v @", ""],
    ["", "ARSET r @ #", "ARSET r @ #", "", "ARDEL r @", "ARGET r @", "#"],
    ["", "BF.ADD f @", "", "", "", "BF.EXISTS f @", ""],
    ["CMS.INITBYDIM c 999 4", "CMS.INCRBY c @ #", "", "CMS.INCRBY c @ #", "", "CMS.QUERY c @", "#"],
    ["SETBIT b 999 1", "SETBIT b @ 1", "", "", "SETBIT b @ 0", "GETBIT b @", ""],
    ["", "PFADD p @", "", "", "", "EVAL return(1-redis.call('PFADD','p','@')) 0", ""],
];

/// What one side does to an element that both have.
#[derive(Clone, Copy, PartialEq)]
enum Write {
    None,
    Put(u32),
    Increment(u32),
    Remove,
}

/// The reference model. A put in a document needs the place that it had seen; any other makes its own.
fn merged(before: u32, writes: [Write; 2], is_document: bool) -> Option<u32> {
    let amount = |write| if let Write::Increment(amount) = write { amount } else { 0 };
    match writes {
        [Write::Remove, _] | [_, Write::Remove] if is_document => None,
        [_, Write::Put(number)] | [Write::Put(number), _] => Some(number),
        [Write::Remove, _] | [_, Write::Remove] => None,
        [left, right] => Some(before + amount(left) + amount(right)),
    }
}

fn filled(pattern: &str, element: u32, number: u32) -> String {
    pattern.replace('@', &element.to_string()).replace('#', &number.to_string()).replace('\0', "@")
}

impl Type {
    /// Appends to the commands of before, of the left and of the right. Returns the elements afterwards.
    fn draw(self, rng: &mut ChaCha8Rng, commands: &mut [Vec<String>; 3]) -> BTreeMap<u32, Option<u32>> {
        let (mut elements, mut removals) = (BTreeMap::new(), [Vec::new(), Vec::new()]);
        commands[0].push(self.create.to_owned());
        for (side, commands) in (0..).zip(commands.iter_mut()) {
            for element in 10 * side + 1..10 * side + 1 + rng.next_u32() % 4 {
                commands.push(filled(self.add, element, element + 100));
                elements.insert(element, Some(element + 100));
            }
        }
        for (&element, number) in elements.range_mut(..10) {
            let writes = [0, 1].map(|side| {
                let amount = 200 + rng.next_u32() % 800;
                let (write, pattern) = match rng.next_u32() % 5 {
                    0 => (Write::Put(amount), self.put),
                    1 => (Write::Increment(amount), self.increment),
                    2 | 3 => (Write::Remove, self.remove),
                    _ => (Write::None, ""),
                };
                let list = if write == Write::Remove { &mut removals[side] } else { &mut commands[1 + side] };
                list.push(filled(pattern, element, amount));
                if pattern.is_empty() { Write::None } else { write }
            });
            *number = merged(element + 100, writes, self.read.starts_with("JSON"));
        }
        // A side that removes first may empty the key, and begin it anew.
        for (commands, removals) in commands[1..].iter_mut().zip(removals) {
            let at = [0, commands.len()][rng.next_u32() as usize % 2];
            commands.splice(at..at, removals);
        }
        elements
    }
}

#[test]
fn generated_writes_of_all_types_merge_as_the_model_says() {
    let types = TYPES.map(|[create, add, put, increment, remove, read, shown]| Type {
        create,
        add,
        put,
        increment,
        remove,
        read,
        shown,
    });
    let rounds = if std::env::var_os("SQUALL_LONG").is_some() { 300 } else { 10 };
    in_parallel(sample(5, (0..).zip(PATHS.repeat(rounds))), |(seed, path)| {
        let (rng, mut commands) = (&mut ChaCha8Rng::seed_from_u64(seed), Default::default());
        let expected = types.map(|it| it.draw(rng, &mut commands));
        let [before, left, right] = commands.map(|commands| commands.join("; "));
        let (mut mesh, servers) = path.play(&before, [&left, &right]);
        assert_at_rest(&mut mesh, &servers);
        for (of, elements) in types.iter().zip(expected) {
            for (element, number) in elements {
                let read = filled(of.read, element, 0);
                let reply = say(&mut mesh, servers[0], &read);
                let is_right = match number {
                    Some(number) if !of.shown.is_empty() => reply == filled(of.shown, element, number),
                    Some(_) => reply == "1",
                    None => ["nil", "0", "", "[]"].contains(&&*reply),
                };
                assert!(
                    is_right,
                    "seed {seed}, {path:?}: {read} is {reply}, not {number:?}\n{before}\n{left}\n{right}"
                );
            }
        }
    });
}

#[test]
fn many_inserts_at_one_position_keep_each_element_once_and_in_order() {
    let sides = ["a", "b"].map(|side| {
        let mut commands = format!("LINSERT l AFTER middle {side}z0");
        for n in 1..=100 {
            let (place, last) = (["BEFORE", "AFTER"][n % 2], n - 1);
            commands += &format!("; LINSERT l AFTER first {side}x{n}; LINSERT l BEFORE last {side}y{n}");
            commands += &format!("; LINSERT l {place} {side}z{last} {side}z{n}");
        }
        commands
    });
    let before = "RPUSH l first middle last";
    let alone =
        sides.each_ref().map(|side| say(&mut sites(2), A, &format!("{before}; {side}; LRANGE l 0 -1")));
    for path in PATHS {
        let (mut mesh, servers) = path.play(before, [&sides[0], &sides[1]]);
        assert_at_rest(&mut mesh, &servers);
        let list = say(&mut mesh, servers[0], "LRANGE l 0 -1");
        let without = |other| Vec::from_iter(list.split(' ').filter(|it| !it.starts_with(other))).join(" ");
        assert_eq!(['b', 'a'].map(without), alone, "{path:?}");
    }
}
