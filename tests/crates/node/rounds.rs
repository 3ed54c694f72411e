//! Rounds: requests that run side by side have the results of running one by one. The test plays the threads.

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_clock::Nanos;
use squall_node::{ClientId, DiskQueue};

use crate::common::World;

/// A server that lends every request that it can, and its clients.
fn server<const CLIENTS: usize>(more: &str) -> (World, [ClientId; CLIENTS]) {
    let settings = format!("--threads 2 --heavy-request-min-us 0 --enable-debug-command yes {more}");
    let mut world = World::new(&Vec::from_iter(settings.split_whitespace()));
    let clients = std::array::from_fn(|_| world.connect());
    (world, clients)
}

fn inline(commands: &str) -> Vec<u8> {
    (commands.replace("; ", "\r\n") + "\r\n").into_bytes()
}

fn received(world: &mut World, client: ClientId) -> String {
    String::from_utf8_lossy(&world.received(client)).trim_end().replace("\r\n", " ")
}

/// Runs commands, which semicolons separate, without a round.
fn say(world: &mut World, client: ClientId, commands: &str) -> String {
    world.send(client, &inline(commands));
    received(world, client)
}

fn together(world: &mut World, requests: &[(ClientId, &str)]) -> Vec<ClientId> {
    let inputs = Vec::from_iter(requests.iter().map(|(client, commands)| (*client, inline(commands))));
    world.send_together(&Vec::from_iter(inputs.iter().map(|(client, input)| (*client, &input[..]))))
}

/// The commands in the append-only file, without the checksums, which follow the batches.
fn logged(world: &World) -> Vec<String> {
    let log = String::from_utf8_lossy(&world.disk.files["appendonlydir/appendonly.aof.1.incr.aof"]);
    log.lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect()
}

/// Each `#` becomes a digit of its own.
const REQUESTS: [&str; 19] = [
    "SET s# #",
    "SET s# # PX 3#",
    "INCR s#",
    "MGET s# s# s#",
    "DEL s# l# h#",
    "RPUSH l# a#",
    "LRANGE l# 0 -1",
    "LLEN l0",
    "LMOVE l# l# LEFT RIGHT",
    "LPOP s#",
    "HSETEX h# PX 2# FIELDS 1 f# v",
    "HGETALL h#",
    "SADD e# a# b# c#",
    "SUNIONSTORE e# e# e#",
    "SMEMBERS e#",
    "MULTI; INCR s#; RPUSH l# t; HSET s# f v; EXEC",
    "EVAL \"redis.call('INCR', KEYS[1]) return redis.call('RPUSH', KEYS[2], 'x')\" 2 s# l#",
    "EVAL \"redis.call('INCR', KEYS[1]) return redis.pcall('GET', 's#')\" 1 s#",
    "MULTI; INCR s#; EVAL \"return redis.call('INCR', 's#')\" 1 s#; DEL l#; EXEC",
];

#[test]
fn any_mix_of_requests_has_the_results_of_a_server_with_one_thread() {
    const SETTINGS: &str = "--appendonly yes --notify-keyspace-events KEAmn --set-max-listpack-entries 4";
    for seed in 0..10 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let (mut threaded, everybody) = server::<10>(SETTINGS);
        let (mut serial, _) = server::<10>(&format!("{SETTINGS} --threads 1"));
        let [listener, worker, clients @ ..] = everybody;
        for world in [&mut threaded, &mut serial] {
            say(world, listener, "PSUBSCRIBE *");
            say(world, clients[0], "SELECT 3; HELLO 3");
        }
        for _ in 0..100 {
            for world in [&mut threaded, &mut serial] {
                if world.node.wants_input(worker) {
                    world.send(worker, &inline("BLMOVE l1 l0 LEFT RIGHT 0"));
                }
            }
            let texts = clients.map(|_| {
                let request = REQUESTS[rng.next_u32() as usize % REQUESTS.len()];
                let fill =
                    |letter| if letter == '#' { char::from(b'0' + rng.next_u32() as u8 % 5) } else { letter };
                String::from_iter(request.chars().map(fill))
            });
            let requests = Vec::from_iter(clients.into_iter().zip(texts.iter().map(String::as_str)));
            for client in together(&mut threaded, &requests) {
                let (_, text) = requests.iter().find(|(other, _)| *other == client).expect("its request");
                serial.send(client, &inline(text));
            }
            for client in everybody {
                assert_eq!(
                    received(&mut threaded, client),
                    received(&mut serial, client),
                    "seed {seed}: {texts:?}"
                );
            }
            threaded.advance(Nanos::from_millis(7));
            serial.advance(Nanos::from_millis(7));
        }
        assert_eq!(logged(&threaded), logged(&serial), "seed {seed}");
        for question in ["DEBUG DIGEST", "INFO commandstats", "INFO errorstats"] {
            assert_eq!(
                say(&mut threaded, clients[1], question),
                say(&mut serial, clients[1], question),
                "seed {seed}"
            );
        }
        for field in ["keyspace_hits", "keyspace_misses", "expired_keys", "rdb_changes_since_last_save"] {
            assert_eq!(
                threaded.info(clients[1], field),
                serial.info(clients[1], field),
                "seed {seed}: {field}"
            );
        }
        assert!(threaded.info(clients[1], "round_requests").parse::<u32>().unwrap() > 300);
        assert_ne!(threaded.info(clients[1], "round_requests_abandoned"), "0");
    }
}

#[test]
fn only_heavy_requests_of_several_clients_make_a_round() {
    let (world, [a, b]) = &mut server("--heavy-request-min-us 10");
    let script = |key| format!("EVAL \"for n = 1, 300 do redis.call('INCR', KEYS[1]) end\" 1 {key}");
    let sadd = |key| format!("SADD {key}{}", " member".repeat(1_500));
    let mset = |key| format!("MSET{}", format!(" {key} 1").repeat(1_500));
    say(world, *a, &script("a"));
    together(world, &[(*a, "INCR a"), (*b, "INCR b")]);
    together(world, &[(*a, &mset("a")), (*b, &mset("b"))]);
    together(world, &[(*a, &script("a"))]);
    together(world, &[(*a, &script("a")), (*b, &script("a"))]);
    let observer = world.connect();
    assert_eq!(world.info(observer, "rounds"), "0");
    together(world, &[(*a, &script("a")), (*b, &script("b"))]);
    together(world, &[(*a, &sadd("c")), (*b, &format!("MULTI; {}; EXEC", sadd("d")))]);
    assert_eq!(world.info(observer, "round_requests"), "4");
    assert_eq!(say(world, observer, "MGET a b"), "*2 $4 1201 $3 301");
}

#[test]
fn a_script_that_needs_more_than_its_keys_runs_once_on_the_command_thread() {
    for result in [
        "redis.call('GET', 'other')",
        "select(2, pcall(redis.call, 'GET', 'other'))",
        "redis.pcall('DBSIZE')",
        "redis.call('PUBLISH', 'news', 1)",
        "redis.call('SELECT', 1)",
        "redis.log(redis.LOG_WARNING, 'text')",
        "math.random(1000000)",
        "tostring({})",
        "cjson.encode_number_precision(3)",
        "(function() for n = 1, 1000000 do end return 1 end)()",
        "(function(text) for n = 1, 50 do cjson.decode(text) end return 1 end)('[' .. ('1,'):rep(5000) .. '1]')",
        "(function() for n = 1, 15000 do redis.call('LRANGE', KEYS[2], 0, -1) end return 1 end)()",
    ] {
        let script =
            format!("\"redis.call('INCR', KEYS[1]) redis.call('RPUSH', KEYS[2], 1) return {result}\"");
        let outcomes = [true, false].map(|has_rounds| {
            let (world, [client]) = &mut server("--appendonly yes");
            say(world, *client, &format!("MSET counter 5 other 7; SCRIPT LOAD {script}"));
            let request = format!("EVAL {script} 2 counter list");
            for _ in 0..2 {
                if has_rounds {
                    together(world, &[(*client, &request)]);
                } else {
                    world.send(*client, &inline(&request));
                }
                world.advance(Nanos::from_millis(50));
            }
            let replies = say(world, *client, "GET counter; LLEN list; INFO commandstats");
            assert_eq!(
                world.info(*client, "round_requests_abandoned"),
                u8::from(has_rounds).to_string(),
                "{result}"
            );
            (replies, logged(world))
        });
        assert_eq!(outcomes[0], outcomes[1], "{result}");
    }
}

#[test]
fn a_script_sees_the_settings_of_cjson_that_another_one_has_left() {
    let (world, [client]) = &mut server("");
    let encode = "EVAL \"return cjson.encode(1/3)\" 0";
    say(world, *client, &format!("{encode}; EVAL \"cjson.encode_number_precision(2)\" 0"));
    together(world, &[(*client, encode)]);
    assert_eq!(received(world, *client), "$4 0.33");
}

#[test]
fn a_gathered_request_heeds_what_has_happened_before_its_round() {
    let script = "EVAL \"return redis.call('INCR', KEYS[1])\" 1 key";
    for change in [
        "ACL SETUSER default -incr",
        "CONFIG SET min-replicas-to-write 1",
        "CONFIG SET maxmemory 1",
        "CLIENT PAUSE 1000 WRITE",
        "CLIENT KILL TYPE normal",
        "REPLICAOF host 1",
        "SHUTDOWN SAVE",
    ] {
        for request in ["INCR key", "MULTI; INCR key; EXEC", script] {
            let (world, [client, operator]) = &mut server("");
            say(world, *client, script);
            world.held = vec![DiskQueue::Snapshot];
            let digest = world.node.dataset_digest();
            together(world, &[(*client, request), (*operator, change)]);
            assert_eq!(world.node.dataset_digest(), digest, "{change}: {request}");
        }
    }
}

#[test]
fn a_pipeline_runs_to_its_end_and_its_replies_wait_for_the_log() {
    let (world, [a, b, reader]) = &mut server("--appendonly yes");
    world.held = vec![DiskQueue::Log];
    together(world, &[(*a, "INCR a; PING; INCR a; GET a"), (*b, "INCR b")]);
    assert_eq!(world.info(*reader, "round_requests"), "4");
    together(world, &[(*reader, "GET a")]);
    assert_eq!([*a, *b, *reader].map(|client| received(world, client)), ["", "", ""]);
    world.held.clear();
    world.settle();
    assert_eq!([*a, *b, *reader].map(|client| received(world, client)), [":1 +PONG :2 $1 2", ":1", "$1 2"]);
    assert_eq!(world.info(*reader, "round_requests"), "5");
}

#[test]
fn a_key_that_comes_and_goes_breaks_a_watch() {
    let (world, [watcher, writer]) = &mut server("");
    say(world, *watcher, "WATCH key");
    together(world, &[(*writer, "MULTI; SET key 1; DEL key; EXEC")]);
    assert_eq!(say(world, *watcher, "MULTI; EXEC"), "+OK *-1");
}

#[test]
fn caches_and_logs_of_commands_learn_of_a_round() {
    let (world, [cache, writer]) = &mut server("--commandlog-request-larger-than 40");
    say(world, *cache, "HELLO 3; CLIENT TRACKING ON; GET key");
    say(world, *writer, "CLIENT SETNAME author");
    together(world, &[(*writer, &format!("SET key {}", "x".repeat(50)))]);
    assert_eq!(received(world, *cache), ">2 $10 invalidate *1 $3 key");
    assert!(say(world, *writer, "COMMANDLOG GET 1 large-request").contains("127.0.0.1:50000 $6 author"));
    assert_eq!(world.info(*writer, "round_requests"), "1");
}

#[test]
fn a_running_snapshot_keeps_the_values_from_before_a_round() {
    let (world, [a, b]) = &mut server("--appendonly no");
    say(world, *a, "RPUSH list old; SET read 1");
    let digest = world.node.dataset_digest();
    together(world, &[(*a, "BGSAVE; RPUSH list new; SET created 1"), (*b, "GET read")]);
    world.advance(Nanos::from_secs(1));
    assert_ne!(world.node.dataset_digest(), digest);
    assert_eq!(
        World::on(&["--appendonly", "no"], world.disk.clone(), world.now).node.dataset_digest(),
        digest
    );
}
