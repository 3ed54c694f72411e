//! Sites as an application and an operator see them.

use bytes::BytesMut;
use squall_clock::Nanos;
use squall_resp::{Value, encode_command};

use crate::mesh::{A, B, C, Mesh, port, seconds};

const NAMES: [&str; 4] = ["fra", "nyc", "sgp", "syd"];

/// Most tests of sites are about merging and reconciliation, and so write where the guard would not let them. The tests in
/// `site_guard` and `site_streams` have the default.
pub const UNGUARDED: [&str; 2] = ["--site-refuse-writes-at-risk", "no"];

/// Starts a server as the site `name`. Its peers are the servers `peers`, under their usual names.
pub fn start_as(mesh: &mut Mesh, at: usize, name: &str, peers: &[usize]) {
    let peers: Vec<String> =
        peers.iter().map(|peer| format!("{}=host:{}", NAMES[*peer], port(*peer))).collect();
    mesh.restart(at, &["--site-id", name, "--site-peers", &peers.join(" ")]);
}

pub fn start(mesh: &mut Mesh, at: usize, count: usize) {
    start_as(mesh, at, NAMES[at], &(0..count).filter(|other| *other != at).collect::<Vec<_>>());
}

/// At least three servers, of which the first `count` are sites.
pub fn sites(count: usize) -> Mesh {
    sites_with(count, &UNGUARDED)
}

pub fn sites_with(count: usize, settings: &[&str]) -> Mesh {
    let mut mesh = Mesh::of(count.max(3), &[&["--appendonly", "yes"], settings].concat());
    (0..count).for_each(|at| start(&mut mesh, at, count));
    mesh.run(seconds(2));
    mesh
}

pub fn flat(value: &Value) -> String {
    match value {
        Value::Array(values) => values.iter().map(flat).collect::<Vec<_>>().join(" "),
        Value::Bulk(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        Value::Simple(text) | Value::Error(text) => text.clone(),
        Value::Integer(number) => number.to_string(),
        _ => "nil".to_owned(),
    }
}

/// Sends commands that semicolons divide, and returns the last reply.
pub fn say(mesh: &mut Mesh, at: usize, commands: &str) -> String {
    let commands = commands.split("; ").filter(|command| !command.is_empty());
    commands.fold(String::new(), |_, command| flat(&mesh.call(at, &command.split(' ').collect::<Vec<_>>())))
}

#[track_caller]
pub fn assert_says(mesh: &mut Mesh, at: usize, commands: &str, part: &str) {
    let reply = say(mesh, at, commands);
    assert!(reply.contains(part), "{reply}");
}

pub fn heal(mesh: &mut Mesh) {
    mesh.servers.iter_mut().for_each(|server| server.isolated = false);
    mesh.run(seconds(2));
}

#[track_caller]
pub fn assert_at_rest(mesh: &mut Mesh, servers: &[usize]) {
    for &at in servers {
        assert_eq!(mesh.digest(at), mesh.digest(servers[0]), "{:#?}", mesh.servers[at].logs);
        assert_eq!([mesh.info(at, "site_versions"), mesh.info(at, "site_log_bytes")], ["0", "0"]);
    }
}

fn load(mesh: &mut Mesh, at: usize, library: &str, function: &str) {
    let code = format!(
        "#!lua name={library}\nredis.register_function('{function}', function() return '{library}' end)"
    );
    assert_eq!(flat(&mesh.call(at, &["FUNCTION", "LOAD", &code])), library);
}

#[test]
fn a_member_named_incr_is_no_option() {
    let mesh = &mut sites(2);
    say(mesh, A, "ZADD z NX inf incr 1 other");
    heal(mesh);
    assert_eq!(say(mesh, B, "ZRANGE z 0 -1"), "other incr");
}

#[test]
fn functions_reach_all_sites() {
    let mesh = &mut sites(0);
    load(mesh, A, "early", "f");
    say(mesh, A, "SET k v");
    [A, B].into_iter().for_each(|at| start(mesh, at, 2));
    heal(mesh);
    heal(mesh);
    assert_eq!(say(mesh, B, "FLUSHALL; FCALL f 0"), "early");
    mesh.isolate(A);
    load(mesh, A, "two", "g");
    load(mesh, B, "one", "g");
    say(mesh, B, "FUNCTION DELETE early");
    heal(mesh);
    heal(mesh);
    for at in [A, B] {
        assert_eq!(
            [say(mesh, at, "FCALL f 0"), say(mesh, at, "FCALL g 0")],
            ["ERR Function not found", "one"]
        );
    }
    say(mesh, A, "FUNCTION DELETE one");
    [A, B, C].into_iter().for_each(|at| start(mesh, at, 3));
    heal(mesh);
    heal(mesh);
    assert_eq!([A, B, C].map(|at| say(mesh, at, "FCALL g 0")), ["two"; 3]);
}

#[test]
fn a_server_becomes_a_site_and_a_plain_server_again() {
    let mesh = &mut sites(0);
    say(mesh, B, "RPUSH l a b; SET n 1; FT.CREATE i SCHEMA t TEXT; HSET h t word");
    start(mesh, A, 2);
    mesh.run(seconds(1));
    assert_eq!(say(mesh, A, "INCR n"), "MASTERDOWN This site takes no writes before it has met nyc.");
    assert!(mesh.has_logged(A, "its server has no site-id"));
    start(mesh, B, 2);
    assert_eq!(say(mesh, B, "INCR n"), "2");
    heal(mesh);
    assert_eq!(say(mesh, A, "LPOP l; INCR n; FT.SEARCH i word NOCONTENT"), "1 h");
    heal(mesh);
    assert_at_rest(mesh, &[A, B]);
    mesh.restart(A, &[]);
    assert_eq!(say(mesh, A, "INCR n"), "4");
    assert!(!say(mesh, A, "INFO").contains("site"));
    start(mesh, A, 2);
    heal(mesh);
    assert!(mesh.has_logged(A, "both have data, and have never met"));
    assert_eq!([say(mesh, A, "GET n"), say(mesh, B, "GET n")], ["4", "3"]);
    say(mesh, A, "SITES JOIN nyc");
    heal(mesh);
    assert_eq!(say(mesh, A, "GET n"), "3");
}

#[test]
fn a_second_server_with_the_same_name_is_refused() {
    let mesh = &mut sites(2);
    say(mesh, A, "SET k v");
    start_as(mesh, C, "nyc", &[A]);
    heal(mesh);
    assert!(mesh.has_logged(A, "two primaries have the site-id nyc"));
    assert_says(mesh, C, "SITES", "two primaries have the site-id nyc");
    assert_eq!(say(mesh, C, "DBSIZE"), "0");
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn a_backup_beyond_the_backlog_that_has_written_keeps_its_writes() {
    let mesh = &mut sites(2);
    say(mesh, A, "CONFIG SET site-backlog-size 0; SET gone 1; SET n 10; RPUSH l a");
    heal(mesh);
    let backup = mesh.servers[B].disk.clone();
    say(mesh, A, "DEL gone; INCR n; INCRBY new 5; HSET h a 1; SADD s x; SET k old");
    heal(mesh);
    mesh.isolate(A);
    mesh.servers[B].disk = backup;
    start(mesh, B, 2);
    say(mesh, B, "INCR gone; INCRBY n 100; INCR new; INCR new; HSET h b 2; SADD s y; SET k new; RPUSH l b");
    say(mesh, A, "INCRBY new 10");
    heal(mesh);
    heal(mesh);
    assert!(mesh.has_logged(B, "has less than it once reported"));
    // The append-only file has the same.
    start(mesh, B, 2);
    heal(mesh);
    for at in [A, B] {
        let reads = ["MGET gone n new k", "HMGET h a b", "SCARD s", "LRANGE l 0 -1", "SET after 1"];
        assert_eq!(reads.map(|read| say(mesh, at, read)), ["nil 111 17 new", "1 2", "2", "a b", "OK"]);
    }
    heal(mesh);
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn a_site_without_a_dataset_refuses_reads_and_transactions() {
    let mesh = &mut sites(0);
    start(mesh, A, 2);
    mesh.run(seconds(1));
    assert_says(mesh, A, "GET k", "MASTERDOWN This site has no dataset yet");
    assert_says(mesh, A, "EVAL return(redis.call('GET','k')) 0", "MASTERDOWN This site has no dataset yet");
    assert_says(mesh, A, "MULTI; SET k v; EXEC", "EXECABORT");
    assert_eq!(say(mesh, A, "PING"), "PONG");
}

#[test]
fn all_sites_can_have_one_list_of_peers() {
    let mesh = &mut sites(0);
    [A, B].into_iter().for_each(|at| start_as(mesh, at, NAMES[at], &[A, B]));
    heal(mesh);
    assert_eq!(say(mesh, A, "SET k v"), "OK");
    heal(mesh);
    assert_eq!(
        [say(mesh, B, "GET k"), say(mesh, B, "SITES JOIN nyc")],
        ["v", "ERR site-peers names no such site"]
    );
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn a_server_does_not_replicate_another_site() {
    let mesh = &mut sites(2);
    say(mesh, B, &format!("REPLICAOF host {}", port(A)));
    heal(mesh);
    assert_eq!(mesh.info(B, "master_link_status"), "down");
    assert!(mesh.has_logged(B, "Its replicas need the same site-id"));
}

#[test]
fn expired_keys_make_room_while_a_site_is_away() {
    let mesh = &mut sites(2);
    mesh.isolate(B);
    say(mesh, A, "CONFIG SET maxmemory 100kb");
    for n in 0..400 {
        assert_eq!(say(mesh, A, &format!("SET session:{n} {} PX 100", "x".repeat(1_000))), "OK");
        mesh.run(Nanos::from_millis(10));
    }
    heal(mesh);
    assert_eq!(say(mesh, B, "DBSIZE"), "0");
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn a_message_waits_for_the_write_before_it_and_sentinels_stay_among_themselves() {
    let mesh = &mut sites(2);
    say(mesh, B, "CLIENT PAUSE 1000 WRITE; PSUBSCRIBE *");
    say(mesh, A, "PUBLISH __sentinel__:hello hello; MULTI; SET price 1; PUBLISH changed price; EXEC");
    mesh.run(Nanos::from_millis(500));
    assert_eq!(mesh.reply(B), None);
    heal(mesh);
    let heard: Vec<String> = std::iter::from_fn(|| mesh.reply(B)).map(|it| flat(&it)).collect();
    assert_eq!(heard, ["pmessage * changed price"]);
}

#[test]
fn a_key_of_two_types_takes_one_change_for_each_effect() {
    const MEMBERS: u64 = 300;
    let mesh = &mut sites(2);
    mesh.isolate(A);
    say(mesh, B, "SADD users late");
    mesh.run(Nanos::from_millis(5));
    (0..MEMBERS).for_each(|n| _ = say(mesh, A, &format!("ZADD users {n} user{n}")));
    heal(mesh);
    assert_eq!(say(mesh, B, "ZCARD users"), MEMBERS.to_string());
    let changes: u64 = mesh.info(B, "rdb_changes_since_last_save").parse().expect("a number");
    assert!(changes < 5 * MEMBERS, "{changes}");
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn a_check_of_many_keys_takes_many_turns_and_skips_what_is_written_meanwhile() {
    let mesh = &mut sites(2);
    mesh.call(A, &["EVAL", "for n = 1, 5000 do redis.call('SET', n, n) end", "0"]);
    heal(mesh);
    assert_eq!(say(mesh, A, "SITES CHECK"), "nyc has the same data");
    // The other site begins when it has this write, and makes one of its own before.
    say(mesh, B, "CLIENT PAUSE 500 WRITE");
    say(mesh, A, "SET 7 other");
    assert_eq!(mesh.try_call(B, &["SET", "8", "other"]), None);
    assert_eq!(mesh.try_call(A, &["SITES", "CHECK"]), None);
    heal(mesh);
    let reply = flat(&mesh.reply(A).expect("the check has ended"));
    assert_eq!(reply, "nyc differs in 0 of 16384 slots; 1 were being written, and are not compared");
}

#[test]
fn a_site_that_the_log_does_not_reach_keeps_its_writes() {
    let mesh = &mut sites(2);
    let fill = |mesh: &mut Mesh, at| say(mesh, at, &["INCR n"; 500].join("; "));
    [A, B].into_iter().for_each(|at| drop(say(mesh, at, "CONFIG SET site-log-max-size 16kb")));
    mesh.isolate(A);
    // A site whose connections were reset is waited for at first.
    mesh.run(seconds(4));
    say(mesh, B, "INCR n");
    fill(mesh, A);
    assert!(mesh.info(A, "site_log_bytes").parse::<u64>().unwrap() <= 16 << 10);
    heal(mesh);
    assert!(mesh.has_logged(A, "has reached site-log-max-size"));
    start(mesh, B, 2);
    assert_eq!(say(mesh, B, "CONFIG SET site-log-max-size 16kb; GET n"), "501");
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn a_site_joins_and_is_given_up() {
    let mesh = &mut sites(2);
    start(mesh, C, 3);
    start(mesh, A, 3);
    heal(mesh);
    assert_says(mesh, C, "SITES", "site-peers of nyc does not name sgp");
    assert_says(mesh, C, "INCR n", "MASTERDOWN");
    mesh.call(B, &["CONFIG", "SET", "site-peers", "fra=host:7000 sgp=host:7002"]);
    heal(mesh);
    mesh.isolate(A);
    assert_eq!(say(mesh, C, "INCR n"), "1");
    mesh.isolate(C);
    mesh.servers[A].isolated = false;
    say(mesh, A, "SITES REMOVE sgp");
    mesh.run(seconds(2));
    assert_says(mesh, A, "SITES", "also names sgp");
    say(mesh, B, "SITES REMOVE sgp");
    mesh.run(seconds(2));
    assert_at_rest(mesh, &[A, B]);
    assert_eq!(say(mesh, A, "GET n"), "1");
}

#[test]
fn check_finds_a_difference_and_rewrite_repairs_it() {
    let mesh = &mut sites(2);
    say(mesh, A, "SET k healthy; SET other 1");
    heal(mesh);
    assert_eq!(say(mesh, A, "SITES CHECK"), "nyc has the same data");
    say(mesh, B, "BGREWRITEAOF");
    let (_, base) =
        mesh.servers[B].disk.files.iter_mut().rfind(|(name, _)| name.ends_with(".rdb")).expect("a base");
    let (at, checksum) =
        (base.windows(7).rposition(|word| word == b"healthy").expect("the value"), base.len() - 8);
    base[at] = b'w';
    base[checksum..].fill(0);
    start(mesh, B, 2);
    heal(mesh);
    assert_eq!(say(mesh, A, "SITES CHECK"), "nyc differs in 1 of 16384 slots nyc differs in database 0 at k");
    assert_eq!(say(mesh, A, "SITES REWRITE k; SITES CHECK"), "nyc has the same data");
}

#[test]
fn an_operator_sees_what_a_site_lacks_and_what_met() {
    let mesh = &mut sites(3);
    [A, C].into_iter().for_each(|at| mesh.isolate(at));
    say(mesh, A, "SET k a");
    say(mesh, B, "SET k b");
    mesh.servers[A].isolated = false;
    mesh.run(seconds(3));
    assert_says(mesh, A, "SITES", "sgp has been away for 3 s; it lacks 2 batches of writes, lag 3000 ms");
    assert_says(mesh, A, "SITES", "keys with versions 1; conflicts 1");
    assert_says(mesh, B, "SITES VALUES k", "value a site fra");
    assert_eq!(mesh.try_call(A, &["SITES", "WAIT", "2", "300"]), None);
    mesh.run(seconds(1));
    assert_eq!(mesh.reply(A), Some(Value::Integer(1)));
}

#[test]
fn client_unblock_ends_the_wait_for_other_sites() {
    let mesh = &mut sites(2);
    for reason in ["TIMEOUT", "ERROR"] {
        let id = mesh.text(A, &["CLIENT", "ID"]);
        assert_eq!(mesh.try_call(A, &["SITES", "WAIT", "2", "0"]), None);
        mesh.another_client(A);
        assert_eq!(mesh.text(A, &["CLIENT", "UNBLOCK", &id, reason]), "1");
        assert_eq!(mesh.info(A, "blocked_clients"), "0");
    }
}

#[test]
fn clients_hear_of_what_other_sites_do() {
    let mesh = &mut sites(2);
    assert_eq!(mesh.try_call(B, &["BLPOP", "jobs", "0"]), None);
    assert_eq!(say(mesh, A, "RPUSH jobs one; LLEN jobs"), "0");
    assert_eq!(flat(&mesh.reply(B).expect("the job")), "jobs one");
    say(mesh, B, "WATCH k");
    say(mesh, A, "SET k 1");
    assert_eq!(say(mesh, B, "MULTI; GET k; EXEC"), "nil");
    say(mesh, B, "CONFIG SET notify-keyspace-events KA; SUBSCRIBE __keyspace@0__:k");
    say(mesh, A, "INCR k; PUBLISH __keyspace@0__:k news; PEXPIRE k 10");
    heal(mesh);
    let heard: Vec<String> =
        std::iter::from_fn(|| mesh.reply(B)).map(|it| flat(&it)[25..].to_owned()).collect();
    assert_eq!(heard, ["incrby", "news", "expire", "expired"]);
}

#[test]
fn a_group_gets_late_entries_once_and_keeps_its_place_through_a_restart() {
    let mesh = &mut sites(2);
    let read = "XREADGROUP GROUP g c STREAMS x >";
    say(mesh, A, "XGROUP CREATE x g $ MKSTREAM");
    mesh.isolate(A);
    say(mesh, B, "XADD x 1 from b");
    assert_eq!(say(mesh, A, &format!("XADD x 2 from a; {read}")), "x 2-0 from a");
    heal(mesh);
    say(mesh, A, "BGREWRITEAOF");
    start(mesh, A, 2);
    assert_eq!(say(mesh, A, read), "x 1-0 from b");
    let named = say(mesh, A, "XACK x g 2; XADD y IDMP p m * f v");
    start(mesh, A, 2);
    assert_eq!([say(mesh, A, read), say(mesh, A, "XPENDING x g")], ["nil", "1 1-0 1-0 c 1"]);
    assert_eq!(say(mesh, A, "XADD y IDMP p m * f v"), named);
    assert_eq!(say(mesh, B, read), "x 1-0 from b 2-0 from a");
}

#[test]
fn what_a_site_cannot_do_is_refused() {
    let mesh = &mut sites(2);
    for (command, error) in [
        ("SWAPDB 0 1", "not allowed with site-id"),
        ("SEXPIRE s 1 MEMBERS 1 a", "not allowed with site-id"),
        ("INCRBY n 1000000000000000000", "2^59"),
        ("CONFIG SET appendonly no", "needs 'appendonly yes'"),
        ("CONFIG SET site-peers nyc", "is no site like"),
        ("MULTI; SET k v; BGSAVE; EXEC", "middle of a transaction"),
        ("SITES RECORD leave x", "replication stream only"),
        ("SITES JOIN rio", "no such site"),
        ("SITES LINK \x02", "run the same version"),
    ] {
        assert_says(mesh, A, command, error);
    }
    assert_says(mesh, C, "SITES", "belongs to no site");
    mesh.replica_of(C, B);
    heal(mesh);
    assert!(mesh.has_logged(C, "Its replicas need the same site-id"));
}

#[test]
fn minus_zero_is_the_same_in_small_and_large_sorted_sets() {
    let mesh = &mut sites(2);
    assert_eq!(say(mesh, A, "CONFIG SET zset-max-listpack-entries 0; ZADD z -0 x; ZSCORE z x"), "0");
    heal(mesh);
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn a_site_is_ready_when_it_takes_writes() {
    let mut mesh = Mesh::of(2, &[["--appendonly", "yes"], UNGUARDED].concat());
    start(&mut mesh, A, 2);
    mesh.run(seconds(1));
    assert_says(&mut mesh, A, "READY", "takes no writes");
    start(&mut mesh, B, 2);
    heal(&mut mesh);
    assert_says(&mut mesh, A, "READY", "OK");
}

#[test]
fn an_alias_reaches_the_other_site() {
    let mesh = &mut sites(2);
    say(mesh, A, "FT.CREATE i SCHEMA t TEXT; FT.ALIASADD other i");
    heal(mesh);
    assert_says(mesh, B, "FT.ALIASLIST i", "other");
}

#[test]
fn a_new_site_shares_its_synonyms_and_dictionaries() {
    let mesh = &mut sites(0);
    say(mesh, A, "FT.CREATE i SCHEMA t TEXT; FT.SYNUPDATE i 2 car auto; FT.DICTADD d word");
    [A, B].into_iter().for_each(|at| start(mesh, at, 2));
    (0..2).for_each(|_| heal(mesh));
    assert_says(mesh, B, "FT.SYNDUMP i", "auto");
    assert_says(mesh, B, "FT.DICTDUMP d", "word");
}

#[test]
fn consecutive_changes_of_a_hyperloglog_send_it_once() {
    let mesh = &mut sites(2);
    mesh.isolate(A);
    say(mesh, B, "PFADD p other");
    let script = "for n = 1, 600 do redis.call('PFADD', n <= 300 and 'p' or 'q', n) end";
    mesh.call(A, &["EVAL", script, "0"]);
    assert!(mesh.info(A, "site_log_bytes").parse::<usize>().expect("a number") < 600 * 40);
    let counts = ["PFADD r other; PFCOUNT p r", "PFCOUNT q"].map(|read| say(mesh, A, read));
    heal(mesh);
    assert_eq!(["PFCOUNT p", "PFCOUNT q"].map(|read| say(mesh, B, read)), counts);
    assert_at_rest(mesh, &[A, B]);
}

#[test]
fn a_collection_outlasts_sets_and_deletes_in_many_batches() {
    for (last, expected) in [("DEL k", ["set", "a b"]), ("SET k 3", ["string", "3"])] {
        let mesh = &mut sites(2);
        mesh.isolate(A);
        say(mesh, A, "SADD k a b");
        mesh.run(seconds(1));
        (0..3).for_each(|_| _ = say(mesh, B, "MULTI; SET k 1; DEL k; HSET k f 2; DEL k; EXEC"));
        say(mesh, B, &format!("SET k 2; {last}"));
        heal(mesh);
        let read = if last == "DEL k" { "SORT k ALPHA" } else { "GET k" };
        assert_eq!(["TYPE k", read].map(|read| say(mesh, A, read)), expected);
        assert_at_rest(mesh, &[A, B]);
    }
}

/// The invariants are checked between the slices of the script, while its value is in no sealed batch.
#[test]
fn a_suspended_script_replaces_a_value_of_the_same_turn() {
    let mesh = &mut sites(2);
    let script = "redis.call('HSET', 'h', 'f', 'second') for n = 1, 3000000 do end";
    let mut pipeline = BytesMut::new();
    for words in [&["HSET", "h", "f", "first"][..], &["EVAL", script, "0"]] {
        encode_command(&mut pipeline, words.iter().map(|word| word.as_bytes()));
    }
    mesh.send_raw(A, &pipeline);
    mesh.run(Nanos::ZERO);
    assert_eq!(say(mesh, B, "HGET h f"), "first");
    heal(mesh);
    assert_eq!(say(mesh, B, "HGET h f"), "second");
    assert_at_rest(mesh, &[A, B]);
}
