//! SCAN, HSCAN, SSCAN and ZSCAN: cursors survive conversions by clients, and pages have the requested size.

use squall_commands::ClientId;
use squall_commands::config::Config;

use crate::world::World;

/// The cursor of a reply, and the number of elements.
fn page(reply: &str) -> (u64, usize) {
    let lines: Vec<&str> = reply.split("\r\n").collect();
    assert_eq!(lines[0], "*2", "{reply}");
    (lines[2].parse().expect("a cursor"), lines[3][1..].parse().expect("a count"))
}

fn filled(count: usize) -> (World, ClientId) {
    let mut world = World::start();
    let client = world.connect();
    fill(&mut world, client, count);
    (world, client)
}

fn fill(world: &mut World, client: ClientId, count: usize) {
    for number in 0..count {
        world.ask(client, &format!("SET key:{number} v"));
        world.ask(client, &format!("HSET hash {number} {}", "v".repeat(70)));
        world.ask(client, &format!("SADD set m{number}"));
        world.ask(client, &format!("ZADD ranked {number} m{number}"));
    }
}

/// Lua, like many clients, stores numbers as doubles and prints 14 digits.
#[test]
fn cursors_survive_conversion_to_floating_point() {
    let (mut world, client) = filled(700);
    for (scan, found) in [("'SCAN',c", 703), ("'HSCAN','hash',c", 1400), ("'SSCAN','set',c", 700)] {
        for kept in ["tonumber(r[1])", "tostring(tonumber(r[1]))"] {
            let script = format!(
                "local c,n='0',0 repeat local r=redis.call({scan}) c={kept} n=n+#r[2] until tonumber(c)==0 return n"
            );
            assert_eq!(
                world.ask(client, &format!("EVAL \"{script}\" 0")),
                format!(":{found}\r\n"),
                "{scan} {kept}"
            );
        }
    }
}

#[test]
fn scan_pages_have_the_requested_size() {
    let (mut world, client) = filled(700);
    for (scan, texts_each) in [("SCAN", 1), ("HSCAN hash", 2), ("SSCAN set", 1), ("ZSCAN ranked", 2)] {
        for count in [1, 10, 50, 333] {
            let (mut cursor, mut found) = (0, 0);
            loop {
                let (next, texts) = page(&world.ask(client, &format!("{scan} {cursor} COUNT {count}")));
                found += texts / texts_each;
                if next == 0 {
                    break;
                }
                assert_eq!(texts / texts_each, count, "{scan}");
                cursor = next;
            }
            assert_eq!(found, if scan == "SCAN" { 703 } else { 700 }, "{scan}");
        }
    }
}

/// After a failover or a restart, a client continues its scan at a server with other memory.
#[test]
fn servers_with_the_same_hash_seed_continue_each_others_scans() {
    for scan in ["SCAN", "HSCAN hash", "SSCAN set", "ZSCAN ranked"] {
        let mut worlds = [500, 700].map(|count| {
            let mut world = World::with(Config { hash_seed: "our servers".into(), ..Config::default() });
            // All worlds draw the same random numbers. This one goes on to the next.
            if count == 700 {
                world.engine.data.keyspace = world.engine.data.create_keyspace();
            }
            let client = world.connect();
            fill(&mut world, client, count);
            (world, client)
        });
        let (mut cursor, mut found) = (0, String::new());
        for turn in 0.. {
            let (world, client) = &mut worlds[turn % 2];
            let reply = world.ask(*client, &format!("{scan} {cursor}"));
            found += &reply;
            cursor = page(&reply).0;
            if cursor == 0 {
                break;
            }
        }
        let name = if scan == "SCAN" {
            "key:"
        } else if scan == "HSCAN hash" {
            ""
        } else {
            "m"
        };
        let missing = (0..500).filter(|number| !found.contains(&format!("\n{name}{number}\r")));
        assert_eq!(missing.count(), 0, "{scan}");
    }
}

#[test]
fn a_scan_of_a_collection_skips_nothing_at_a_server_with_another_hash_seed() {
    let mut worlds = ["one server", "its successor"].map(|seed| {
        let mut world = World::with(Config { hash_seed: seed.into(), ..Config::default() });
        let client = world.connect();
        fill(&mut world, client, 700);
        (world, client)
    });
    for (scan, name) in [("HSCAN hash", ""), ("SSCAN set", "m"), ("ZSCAN ranked", "m")] {
        let mut cursor = 0;
        let mut found = String::new();
        for turn in 0.. {
            assert!(turn < 12, "{scan} starts again only once");
            let (world, client) = &mut worlds[usize::from(turn >= 4)];
            let reply = world.ask(*client, &format!("{scan} {cursor} COUNT 100"));
            found += &reply;
            cursor = page(&reply).0;
            if cursor == 0 {
                break;
            }
        }
        let missing = (0..700).filter(|number| !found.contains(&format!("\n{name}{number}\r")));
        assert_eq!(missing.count(), 0, "{scan}");
    }
}

/// A scan deletes expired keys that do not match its pattern, too.
#[test]
fn scans_delete_expired_keys_that_do_not_match() {
    for wanted in ["MATCH other", "TYPE list", "TYPE nosuch", "MATCH other TYPE hash"] {
        let mut world = World::start();
        let client = world.connect();
        world.ask(client, "SET text v PX 1");
        world.ask(client, "RPUSH list v");
        world.ask(client, "PEXPIRE list 1");
        world.advance_ms(5);
        assert_eq!(world.ask(client, &format!("SCAN 0 {wanted}")), "*2\r\n$1\r\n0\r\n*0\r\n");
        assert_eq!(world.ask(client, "DBSIZE"), ":0\r\n", "{wanted}");
    }
}

/// Each deletion is right by itself, so replicas need no transaction around them.
#[test]
fn a_scan_that_finds_expired_keys_propagates_single_deletions() {
    let mut world = World::start();
    world.engine.data.propagation.feeds_replicas = true;
    let client = world.connect();
    for key in ["a", "b"] {
        world.ask(client, &format!("SET {key} v PX 10"));
    }
    world.propagated();
    world.advance_ms(20);
    world.ask(client, "SCAN 0");
    let propagated = world.propagated();
    assert_eq!(propagated.matches("DEL").count(), 2, "{propagated}");
    assert!(!propagated.contains("MULTI"), "{propagated}");
}
