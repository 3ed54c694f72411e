//! Memcached's clients: their flags and CAS numbers wherever keys go, logins, and bad input. The tests of the server
//! compare the replies with Memcached's.

use squall_node::check::SnapshotReader;

use crate::mesh::{A, B, C, Mesh, pair, port, seconds};

const PORT: [&str; 2] = ["--memcached-port", "11211"];
const ALL_ITEMS: &str =
    "mg {b}plain s f c|mg {b}number v f c|mg {b}stale v f c|mg {b}empty s f c|mg {b}long s f c|";

fn with_port<'a>(settings: &[&'a str]) -> Vec<&'a str> {
    [&PORT, settings].concat()
}

/// Stores an item in each form, and returns the reply to [`ALL_ITEMS`].
fn store_items(mesh: &mut Mesh, at: usize) -> String {
    let long = "x".repeat(300_000);
    let requests = format!(
        "ms {{b}}plain 1|x|ms {{b}}number 1 F4294967295 T900|1|ma {{b}}number|ms {{b}}stale 1 F2|x|md {{b}}stale I|\
         mg {{b}}stale|mg {{b}}empty N900|ms {{b}}long 300000 F3|{long}|touch {{b}}long 900|"
    );
    assert_eq!(mesh.memcached(at, &requests), "HD|HD|HD|HD|HD|HD X W|HD W|HD|TOUCHED|");
    let items = mesh.memcached(at, ALL_ITEMS);
    assert!(
        items.contains("f4294967295") && items.contains("Z X") && items.contains("s300000 f3"),
        "{items}"
    );
    items
}

fn cas_of(mesh: &mut Mesh, at: usize, key: &str) -> u64 {
    let reply = mesh.memcached(at, &format!("mg {key} c|"));
    reply.trim_start_matches("HD c").trim_end_matches('|').parse().unwrap_or_else(|_| panic!("{reply}"))
}

fn promote(mesh: &mut Mesh, at: usize) {
    assert_eq!(mesh.text(at, &["REPLICAOF", "NO", "ONE"]), "OK");
}

/// A binary request without extras.
fn packet(opcode: u8, key: &str, value: &str) -> Vec<u8> {
    let start = [0x80, opcode, 0, key.len() as u8, 0, 0, 0, 0, 0, 0, 0, (key.len() + value.len()) as u8];
    [&start[..], &[0; 12], key.as_bytes(), value.as_bytes()].concat()
}

/// The status of each reply. None of them may have a CAS number.
fn statuses(mesh: &mut Mesh, at: usize, packets: &[Vec<u8>]) -> Vec<u8> {
    let replies = mesh.memcached_bytes(at, &packets.concat());
    (0..replies.len()).filter(|at| replies[*at] == 0x81).map(|at| replies[at + 7]).collect()
}

#[test]
fn metadata_survives_restarts() {
    for (settings, commands) in [
        (&[][..], &["SAVE"][..]),
        (&["--appendonly", "yes"], &[]),
        (&["--appendonly", "yes"], &["BGREWRITEAOF"]),
        (&["--appendonly", "yes", "--aof-use-rdb-preamble", "no"], &["BGREWRITEAOF"]),
    ] {
        let mut mesh = Mesh::of(1, &with_port(settings));
        let items = store_items(&mut mesh, A);
        commands.iter().for_each(|command| drop(mesh.call(A, &[command])));
        mesh.run(seconds(2));
        mesh.restart(A, &[]);
        mesh.run(seconds(1));
        assert_eq!(mesh.memcached(A, ALL_ITEMS), items, "{settings:?} {commands:?}");
    }
}

#[test]
fn flags_are_restored_from_the_backup_of_a_cluster() {
    let mut mesh = Mesh::of(2, &PORT);
    store_items(&mut mesh, A);
    mesh.call(A, &["SAVE"]);
    let file = mesh.servers[A].disk.files["dump.rdb"].clone();
    for key in SnapshotReader::default().take(&file).expect("a snapshot") {
        mesh.send_raw(B, &key.commands);
    }
    assert_eq!(
        mesh.memcached(B, "mg {b}plain f|mg {b}number f|mg {b}long f|"),
        "HD f0|HD f4294967295|HD f3|"
    );
}

#[test]
fn metadata_reaches_replicas_by_the_stream_a_full_sync_and_a_rewind() {
    let mut mesh = Mesh::of(3, &PORT);
    mesh.replica_of(B, A);
    mesh.run(seconds(2));
    let items = store_items(&mut mesh, A);
    mesh.replica_of(C, A);
    mesh.run(seconds(2));
    for at in [B, C] {
        promote(&mut mesh, at);
        assert_eq!(mesh.memcached(at, ALL_ITEMS), items);
    }
    mesh.memcached(A, "ms {b}number 1 F1|x|mg {b}empty T5|md {b}stale I|");
    mesh.replica_of(A, B);
    mesh.run(seconds(2));
    assert!(mesh.has_logged(B, "keys that differ"), "{:?}", mesh.servers[B].logs);
    promote(&mut mesh, A);
    assert_eq!(mesh.memcached(A, ALL_ITEMS), items);
}

/// A has all slots but that of the key `a`. Also returns the ids of both nodes.
fn cluster() -> (Mesh, [String; 2]) {
    let mut mesh = Mesh::of(2, &with_port(&["--cluster-enabled", "yes"]));
    mesh.call(A, &["CLUSTER", "ADDSLOTSRANGE", "0", "15494", "15496", "16383"]);
    mesh.call(B, &["CLUSTER", "ADDSLOTS", "15495"]);
    mesh.call(A, &["CLUSTER", "MEET", "10.0.0.1", &port(B)]);
    mesh.run(seconds(5));
    let ids = [A, B].map(|at| mesh.text(at, &["CLUSTER", "MYID"]));
    (mesh, ids)
}

#[test]
fn metadata_moves_with_a_slot_and_flags_move_with_a_key() {
    let (mut mesh, [a, b]) = cluster();
    let items = store_items(&mut mesh, A);
    assert_eq!(mesh.text(A, &["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "3300", "3300", "NODE", &b]), "OK");
    mesh.run(seconds(5));
    assert_eq!(mesh.text(B, &["DBSIZE"]), "5");
    assert_eq!(mesh.memcached(B, ALL_ITEMS), items);

    mesh.call(A, &["CLUSTER", "SETSLOT", "3300", "IMPORTING", &b]);
    mesh.call(B, &["CLUSTER", "SETSLOT", "3300", "MIGRATING", &a]);
    let keys = ["{b}plain", "{b}number", "{b}stale", "{b}empty", "{b}long"];
    assert_eq!(
        mesh.text(B, &[&["MIGRATE", "10.0.0.0", &port(A), "", "0", "1000", "KEYS"], &keys[..]].concat()),
        "OK"
    );
    for at in [A, B] {
        assert_eq!(mesh.text(at, &["CLUSTER", "SETSLOT", "3300", "NODE", &a]), "OK");
    }
    assert_eq!(
        mesh.memcached(A, "mg {b}plain f|mg {b}number f v|mg {b}long f|"),
        "HD f0|VA 1 f4294967295|2|HD f3|"
    );
}

#[test]
fn no_cas_number_matches_after_a_change_by_a_redis_client() {
    let changes = [
        "SET k 1",
        "SET k 1 KEEPTTL",
        "INCRBY k 0",
        "INCRBYFLOAT k 0",
        "APPEND k 0",
        "SETRANGE k 0 1",
        "SETBIT k 0 1",
        "MSET k 1",
        "GETSET k 1",
        "DEL k,SET k 1",
        "RENAME k other,RENAME other k",
        "COPY k other,COPY other k REPLACE",
        "FLUSHALL,SET k 1",
        "SELECT 1,SET k 1,SWAPDB 0 1",
    ];
    for (change, is_item) in changes.into_iter().flat_map(|change| [(change, true), (change, false)]) {
        let mut mesh = Mesh::of(1, &PORT);
        mesh.call(A, &["SET", "k", "1"]);
        mesh.memcached(A, if is_item { "set k 0 0 1|1|" } else { "" });
        let cas = cas_of(&mut mesh, A, "k");
        assert_eq!(cas_of(&mut mesh, A, "k"), cas);
        for command in change.split(',') {
            mesh.call(A, &command.split(' ').collect::<Vec<_>>());
        }
        assert_eq!(mesh.memcached(A, &format!("cas k 0 0 1 {cas}|x|")), "EXISTS|", "{change}");
        let cas = cas_of(&mut mesh, A, "k");
        assert_eq!(mesh.memcached(A, &format!("cas k 0 0 1 {cas}|x|")), "STORED|", "{change}");
    }
}

#[test]
fn a_new_primary_gives_out_other_numbers_than_the_lost_writes_had() {
    let mut mesh = pair(&PORT);
    mesh.memcached(A, "set k 0 0 1|0|");
    mesh.isolate(A);
    promote(&mut mesh, B);
    let [lost, kept] = [A, B].map(|at| {
        let write = |_| mesh.memcached(at, "ms k 1 c|x|");
        (0..100).map(write).collect::<std::collections::BTreeSet<_>>()
    });
    assert_eq!((lost.len(), kept.len(), lost.intersection(&kept).count()), (100, 100, 0));
}

#[test]
fn redis_clients_see_strings_and_their_keys_cost_no_more() {
    let mut mesh = Mesh::of(1, &PORT);
    mesh.call(A, &["SET", "r", "1234567"]);
    mesh.call(A, &["LPUSH", "list", "x"]);
    let size = mesh.text(A, &["MEMORY", "USAGE", "r"]);
    cas_of(&mut mesh, A, "r");
    let replies =
        mesh.memcached(A, "set m 9 100 7|1234567|get r list|add list 0 0 0||incr list 1|delete list|");
    assert_eq!(replies, "STORED|VALUE r 0 7|1234567|END|NOT_STORED|NOT_FOUND|NOT_FOUND|");
    assert_eq!([mesh.text(A, &["GET", "m"]), mesh.text(A, &["TTL", "m"])], ["1234567", "100"]);
    mesh.call(A, &["PERSIST", "m"]);
    assert_eq!(mesh.text(A, &["SETBIT", "m", "0", "0"]), "0", "that is no change");
    mesh.call(A, &["RENAME", "m", "n"]);
    assert_eq!(mesh.memcached(A, "mg n f|"), "HD f9|");
    assert_eq!(mesh.text(A, &["MEMORY", "USAGE", "r"]), size);
    assert_ne!(mesh.text(A, &["MEMORY", "USAGE", "n"]), size, "metadata is counted");
    assert_eq!(mesh.text(A, &["SUBSTR", "n", "0", "1"]), "12", "only a primary sets metadata");
    mesh.call(A, &["INCR", "n"]);
    assert_eq!(
        (mesh.memcached(A, "mg n f|"), mesh.text(A, &["MEMORY", "USAGE", "n"])),
        ("HD f0|".into(), size)
    );
}

#[test]
fn items_tell_how_they_were_used() {
    let mut mesh = Mesh::of(1, &PORT);
    mesh.memcached(A, "set k 0 10 1|x|");
    mesh.run(seconds(3));
    assert_eq!(mesh.memcached(A, "mg k u h l t|mg k h l|mg k h l|"), "HD h0 l3 t7|HD h0 l3|HD h1 l0|");
    assert!(mesh.memcached(A, "me k|").starts_with("ME k exp=7 la=0 cas="));
    mesh.run(seconds(7));
    let stats = mesh.memcached(A, "get k|stats|");
    assert!(stats.starts_with("END|") && stats.contains("|STAT get_hits 4|STAT get_misses 1|"), "{stats}");
}

#[test]
fn a_flush_waits_for_its_delay_and_spares_other_databases() {
    let mut mesh = pair(&with_port(&["--memcached-database", "2"]));
    assert_eq!(mesh.memcached(A, "set early 0 0 0||flush_all 5|"), "STORED|OK|");
    mesh.run(seconds(4));
    assert_eq!(mesh.memcached(A, "set late 0 0 0||mg early|"), "STORED|HD|");
    mesh.run(seconds(2));
    assert_eq!(mesh.memcached(A, "get early late|set after 0 0 0||"), "END|STORED|");
    mesh.run(seconds(2));
    assert!(mesh.info(B, "db0").starts_with("keys=1,") && mesh.info(B, "db2").starts_with("keys=1,"));
}

#[test]
fn clients_log_in_as_users_and_have_their_rights() {
    let mut mesh = Mesh::of(1, &PORT);
    mesh.call(A, &["ACL", "SETUSER", "app", "on", ">secret", "~app:*", "+@read", "+@write", "-@dangerous"]);
    mesh.call(A, &["CONFIG", "SET", "requirepass", "main"]);
    let refused = "CLIENT_ERROR unauthenticated|";
    assert_eq!(mesh.memcached(A, "get k|add k 0 0 2|mn|stats|"), refused.repeat(3));
    assert_eq!(
        mesh.memcached(A, "set x 0 0 5|app x|mn|"),
        format!("CLIENT_ERROR authentication failure|{refused}")
    );
    assert_eq!(mesh.memcached(A, "set x 0 0 4|main|set k 0 0 1|x|"), "STORED|STORED|");
    let many = " app:k".repeat(40);
    let requests =
        format!("set x 0 0 10|app secret|get k{many}|set k 0 0 0 noreply||flush_all|stats|get app:k|");
    let replies = mesh.memcached(A, &requests);
    let starts: Vec<&str> = replies.split('|').map(|line| &line[..line.len().min(19)]).collect();
    assert_eq!(
        starts,
        ["STORED", "CLIENT_ERROR NOPERM", "CLIENT_ERROR NOPERM", "CLIENT_ERROR NOPERM", "END", ""]
    );

    assert_eq!(
        statuses(&mut mesh, A, &[packet(0x20, "", ""), packet(0, "k", ""), packet(0x20, "", "")]),
        [0, 0x20],
        "it is closed"
    );
    let (wrong, right) = (packet(0x21, "PLAIN", "\0app\0x"), packet(0x21, "PLAIN", "\0app\0secret"));
    assert_eq!(
        statuses(&mut mesh, A, &[wrong, right, packet(0, "k", ""), packet(0, "app:k", "")]),
        [0x20, 0, 0x20, 1]
    );
}

#[test]
fn bad_input_gets_memcacheds_error_and_the_connection_stays_in_step_or_ends() {
    let mut mesh = Mesh::of(1, &with_port(&["--memcached-max-item-size", "1kb"]));
    let (long, most) = ("x".repeat(1025), "x".repeat(1024));
    let too_large = "SERVER_ERROR object too large for cache|";
    for (requests, replies) in [
        (format!("set k 0 0 1|x|add k 0 0 1025|{long}|mg k|"), format!("STORED|{too_large}HD|")),
        (format!("set k 0 0 1025|{long}|mg k|"), format!("{too_large}EN|")),
        (format!("set k 0 0 1024|{most}|append k 0 0 1|x|"), "STORED|NOT_STORED|".to_owned()),
        (format!("get k {long}|mn|"), "CLIENT_ERROR bad command line format|MN|".to_owned()),
        ("cas k 0 0 2|mn|mn|".to_owned(), "CLIENT_ERROR bad command line format|MN|".to_owned()),
        (format!("mn|{long}{long}|mn|"), "MN|".to_owned()),
        (
            "set n 0 0 2|-1|incr n 1|".to_owned(),
            "STORED|CLIENT_ERROR cannot increment or decrement non-numeric value|".to_owned(),
        ),
        ("POST / HTTP/1.1|flush_all|".to_owned(), String::new()),
    ] {
        assert_eq!(mesh.memcached(A, &requests), replies);
    }
    mesh.call(A, &["CONFIG", "SET", "maxmemory", "1"]);
    let full = "SERVER_ERROR out of memory storing object|";
    assert_eq!(mesh.memcached(A, "append k 0 0 1|x|mg k|"), format!("{full}HD|"));
    assert_eq!(mesh.memcached(A, "set k 0 0 1|x|mg k|"), format!("{full}EN|"), "no stale value stays");
}

#[test]
fn protected_mode_applies() {
    let mut mesh = Mesh::of(1, &with_port(&["--protected-mode", "yes"]));
    let node = &mut mesh.servers[A].node;
    let client = node.client_opened("10.0.0.5:1".into(), "10.0.0.1:11211".into(), mesh.now);
    let mut slices = [std::io::IoSlice::new(&[])];
    node.output_slices(client, &mut slices);
    assert!(slices[0].starts_with(b"SERVER_ERROR DENIED") && !node.wants_input(client));
}

#[test]
fn a_paused_request_runs_once_afterwards() {
    let mut mesh = Mesh::of(1, &PORT);
    mesh.memcached(A, "set n 0 0 1|0|");
    mesh.call(A, &["CLIENT", "PAUSE", "500", "WRITE"]);
    let replies = mesh.memcached(A, &format!("incr n 1|gat 0{}|", " n".repeat(20)));
    assert_eq!(replies, format!("1|{}END|", "VALUE n 0 1|1|".repeat(20)));
}

/// Requests for keys of both shards of [`cluster`], with requests between them that the first server answers itself.
fn assert_serves_all_keys(mesh: &mut Mesh, at: usize) {
    let long = "x".repeat(20_000);
    let requests = format!(
        "set a 1 0 1|1|other|set b 2 0 20000|{long}|incr a 1 noreply|get a none b a|mg b q k|mg none q|mn|get b|\
         flush_all|get a b|version|"
    );
    let (a, b) = ("VALUE a 1 1|2|", format!("VALUE b 2 20000|{long}|"));
    let replies = format!("STORED|ERROR|STORED|{a}{b}{a}END|HD kb|MN|{b}END|OK|END|VERSION 1.6.45|");
    assert!(mesh.memcached(at, &requests) == replies, "at {at}");
}

#[test]
fn every_node_of_a_cluster_serves_all_keys() {
    let (mut mesh, _) = cluster();
    [A, B].into_iter().for_each(|at| assert_serves_all_keys(&mut mesh, at));
    // Only the owner refuses.
    mesh.call(B, &["CONFIG", "SET", "min-replicas-to-write", "1"]);
    let refused = "SERVER_ERROR NOREPLICAS Not enough good replicas to write.|";
    assert_eq!(
        mesh.memcached(A, "touch a 0|touch a 0 noreply|gat 0 b a|mn|"),
        format!("{refused}{refused}MN|")
    );
    assert_eq!(
        mesh.memcached(A, "gat 0 a b|mn|"),
        refused,
        "the rest of the reply cannot be told from the next"
    );
    let touch = [&[0x80, 0x1c, 0, 1, 4, 0, 0, 0, 0, 0, 0, 5][..], b"same", &[0; 12], b"a"].concat();
    let reply = mesh.memcached_bytes(A, &touch);
    assert_eq!((reply[1], reply[7], &reply[12..16]), (0x1c, 0x86, &b"same"[..]));
}

#[test]
fn every_member_of_a_group_serves_all_keys_through_a_failover() {
    let mut mesh = Mesh::of(3, &with_port(&["--group-members", "h:7000 h:7001 h:7002"]));
    mesh.run(seconds(2));
    [A, B, C].into_iter().for_each(|at| assert_serves_all_keys(&mut mesh, at));
    let (items, cas) = (store_items(&mut mesh, B), cas_of(&mut mesh, C, "{b}plain"));
    mesh.isolate(A);
    assert_eq!(
        mesh.memcached(B, &format!("{ALL_ITEMS}mn|")),
        items + "MN|",
        "the request waits for the next primary"
    );
    assert_eq!(mesh.memcached(C, &format!("cas {{b}}plain 0 0 0 {cas}||").repeat(2)), "STORED|EXISTS|");
}

#[test]
fn a_forwarded_request_has_the_rights_of_the_latest_login() {
    let mut mesh = pair(&PORT);
    for at in [A, B] {
        mesh.call(at, &["ACL", "SETUSER", "app", "on", ">secret", "~app:*", "+@read"]);
    }
    // The primary alone knows that the user may not read.
    mesh.call(A, &["ACL", "SETUSER", "app", "-@read"]);
    let (get, login) = (packet(0, "app:k", ""), packet(0x21, "PLAIN", "\0app\0secret"));
    assert_eq!(statuses(&mut mesh, B, &[get.clone(), login, get]), [1, 0, 0x20]);
}

#[test]
fn stats_count_refusals_expired_reads_and_idle_clients() {
    let mut mesh = Mesh::of(1, &with_port(&["--enable-debug-command", "yes"]));
    mesh.call(A, &["DEBUG", "SET-ACTIVE-EXPIRE", "0"]);
    mesh.memcached(A, "set k 0 1 1|x|set other 0 0 1|x|");
    mesh.run(seconds(2));
    mesh.call(A, &["CONFIG", "SET", "maxmemory", "1", "timeout", "1"]);
    mesh.memcached(A, "get k none|set k 0 0 1|x|");
    mesh.run(seconds(2));
    let stats = mesh.memcached(A, "stats|");
    for field in ["|STAT get_expired 1|", "|STAT store_no_memory 1|", "|STAT idle_kicks 1|"] {
        assert!(stats.contains(field), "{field} in {stats}");
    }
}

#[test]
fn meta_commands_have_the_flags_of_later_releases() {
    let mut mesh = Mesh::of(1, &PORT);
    for (requests, replies) in [
        (
            "ms a 2 MA|xy|ms a 2 MA N60 T5 F3 s|xy|ms a 1 MP N9 s|w|mg a v f t|",
            "NS|HD s2|HD s3|VA 3 f3 t60|wxy|",
        ),
        ("ms a 1 s ME|x|ms none 1 MA N60 C1|x|", "NS|NS|"),
        ("ms b 1 E7 c|x|ms b 1 C7 E8 c|y|ms b 1 MA E9 c|z|ms b 1 C8|x|", "HD c7|HD c8|HD c9|EX|"),
        ("mg b C9 v s|mg b C8 v|mg b C9 v T30 t|", "HD s2|VA 2|yz|HD t30|"),
        ("mg c N30 E5 c|mg c E6 c|md c I E4|mg c c|", "HD c5 W|HD c5 Z|HD|HD c4 X W|"),
        ("ma n N0 E3 c v|ma n C3 E0 c v|mg n c|", "VA 1 c3|0|VA 1 c0|1|HD c0|"),
        ("md a x E2|mg a v f t c|md none x|", "HD|VA 0 f3 t60 c2||NF|"),
        ("md b x I T10|mg b s t|", "HD|HD s0 t10 X W|"),
        ("ms k 1 Ex|x|", "CLIENT_ERROR bad token in command line format|"),
    ] {
        assert_eq!(mesh.memcached(A, requests), replies, "{requests}");
    }
}

#[test]
fn a_flag_that_a_command_does_not_have_is_refused() {
    let mut mesh = Mesh::of(1, &PORT);
    for (start, end, known) in [
        ("mg AAAA", "|", "bcCEfhkLlNOPqRsTtuv"),
        ("ms AAAA 1", "|1|", "bcCEFIkLMNOPqsT"),
        ("md AAAA", "|", "bCEIkLOPqTx"),
        ("ma AAAA", "|", "bcCDEJkLMNOPqTtv"),
        ("me AAAA", "|", "bLP"),
    ] {
        for letter in ('a'..='z').chain('A'..='Z') {
            let token = match letter {
                'M' if start.starts_with("ms") => "S",
                'M' => "I",
                'A'..='Z' => "1",
                _ => "",
            };
            let reply = mesh.memcached(A, &format!("{start} {letter}{token}{end}"));
            assert_eq!(
                reply.starts_with("CLIENT_ERROR"),
                !known.contains(letter),
                "{start} {letter}: {reply}"
            );
        }
    }
}

#[test]
fn any_chosen_cas_number_is_kept_and_leaves_the_servers_own_alone() {
    let mut mesh = pair(&with_port(&["--appendonly", "yes"]));
    mesh.memcached(A, &format!("ms high 1 F5 E{0}|x|ms zero 1 E0|x|ms k 1 E{0}|x|ms k 1|x|", u64::MAX));
    assert!(cas_of(&mut mesh, A, "k") < 1 << 62);
    let items = format!("HD f5 c{}|HD c0|", u64::MAX);
    mesh.run(seconds(2));
    promote(&mut mesh, B);
    assert_eq!(mesh.memcached(B, "mg high f c|mg zero c|"), items);
    mesh.call(A, &["BGREWRITEAOF"]);
    mesh.run(seconds(2));
    mesh.restart(A, &["--catch-up-timeout", "0"]);
    mesh.run(seconds(1));
    assert_eq!(mesh.memcached(A, "mg high f c|mg zero c|"), items);
}

#[test]
fn flags_with_times_take_effect_in_their_order() {
    let mut mesh = Mesh::of(1, &PORT);
    assert_eq!(mesh.memcached(A, "ms a 1 T100|x|mg a R200 T500 t|"), "HD|HD t500 W|");
    assert_eq!(mesh.memcached(A, "ms b 1 T100|x|mg b T500 R200 t|"), "HD|HD t500|");
    assert_eq!(mesh.memcached(A, "mg c T90 N30 t|mg d N30 T90 t|"), "HD t30 W|HD t90 W|");
}

#[test]
fn cas_numbers_fit_into_32_bits_unless_long_ones_are_chosen() {
    for (settings, range) in [(&[][..], 1..1 << 32), (&["--memcached-short-cas", "no"], 1 << 32..1 << 63)] {
        let mut mesh = Mesh::of(1, &with_port(settings));
        mesh.memcached(A, "ms k 1|x|");
        for _ in 0..20 {
            let old = cas_of(&mut mesh, A, "k");
            assert!(range.contains(&old), "{old} with {settings:?}");
            assert_eq!(mesh.memcached(A, &format!("ms k 1 C{old}|y|").repeat(2)), "HD|EX|");
        }
    }
}

#[test]
fn the_cas_number_of_a_lost_write_is_not_given_out_again() {
    let mut mesh = pair(&PORT);
    mesh.memcached(A, "ms k 1|x|");
    mesh.run(seconds(1));
    mesh.isolate(B);
    let write_often = |mesh: &mut Mesh, at| {
        Vec::from_iter((0..50).map(|_| {
            assert_eq!(mesh.memcached(at, "ms k 1|y|"), "HD|");
            cas_of(mesh, at, "k")
        }))
    };
    let lost = write_often(&mut mesh, A);
    mesh.run(seconds(1));
    mesh.call(B, &["REPLICAOF", "NO", "ONE"]);
    mesh.run(seconds(1));
    assert!(write_often(&mut mesh, B).iter().all(|cas| !lost.contains(cas)));
}

#[test]
fn an_earlier_cas_number_counts_as_older_when_the_numbers_have_come_round() {
    let mut mesh = Mesh::of(1, &PORT);
    mesh.memcached(A, "ms k 1|x|");
    let greater = cas_of(&mut mesh, A, "k") + 1;
    assert_eq!(mesh.memcached(A, &format!("ms k 1 I C{greater}|y|mg k v|")), "HD|VA 1 X W|y|");
}

#[test]
fn a_flush_spares_the_keys_and_indexes_of_redis_clients() {
    for (database, keys) in [("0", &["RPUSH list x", "SET text x"][..]), ("0", &[]), ("1", &[])] {
        let mut mesh = pair(&with_port(&["--memcached-database", database]));
        for request in ["FLUSHALL", "FT.CREATE i SCHEMA t TEXT"].iter().chain(keys) {
            mesh.call(A, &request.split(' ').collect::<Vec<_>>());
        }
        let replies = mesh.memcached(A, "set a 0 0 1|x|set b 7 0 1|y|flush_all|get a b|");
        assert_eq!(replies, "STORED|STORED|OK|END|");
        mesh.run(seconds(1));
        for at in [A, B] {
            assert_eq!(mesh.text(at, &["DBSIZE"]), keys.len().to_string());
            assert_eq!(mesh.text(at, &["EXISTS", "list", "text"]), keys.len().to_string());
            assert!(mesh.text(at, &["FT._LIST"]).contains("\"i\""), "database {database}");
        }
    }
}

#[test]
fn a_flush_removes_an_item_without_flags_that_migrate_has_brought() {
    let mut mesh = Mesh::of(2, &PORT);
    mesh.memcached(A, "set k 0 0 1|x|");
    assert_eq!(mesh.text(A, &["MIGRATE", "h", &port(B), "k", "0", "1000"]), "OK");
    assert_eq!(mesh.memcached(B, "mg k|flush_all|mg k|"), "HD|OK|EN|");
}

#[test]
fn a_delayed_flush_outlasts_a_restart() {
    for (settings, commands) in [
        (&["--appendonly", "no"][..], &["SAVE"][..]),
        (&["--appendonly", "yes"], &[]),
        (&["--appendonly", "yes"], &["BGREWRITEAOF"]),
        (&["--appendonly", "yes", "--aof-use-rdb-preamble", "no"], &["BGREWRITEAOF"]),
    ] {
        let mut mesh = Mesh::of(1, &with_port(&[settings, &["--memcached-database", "2"]].concat()));
        assert_eq!(mesh.memcached(A, "set k 0 0 0||flush_all 6|"), "STORED|OK|");
        let ask_after_restart = |mesh: &mut Mesh, requests: &str| {
            commands.iter().for_each(|command| drop(mesh.call(A, &[command])));
            mesh.run(seconds(2));
            mesh.restart(A, &[]);
            mesh.run(seconds(1));
            mesh.memcached(A, requests)
        };
        assert_eq!(ask_after_restart(&mut mesh, "mg k|"), "HD|");
        mesh.run(seconds(4));
        assert_eq!(mesh.memcached(A, "mg k|set later 0 0 0||"), "EN|STORED|", "{settings:?} {commands:?}");
        assert_eq!(ask_after_restart(&mut mesh, "mg later|"), "HD|", "the flush runs once");
    }
}

#[test]
fn a_delayed_flush_outlasts_a_failover_and_runs_once() {
    for (waited, expected) in [(1, "EN|EN|"), (6, "EN|HD|")] {
        let mut mesh = pair(&PORT);
        assert_eq!(mesh.memcached(A, "set early 0 0 0||flush_all 5|"), "STORED|OK|");
        mesh.run(seconds(waited));
        assert_eq!(mesh.memcached(A, "set late 0 0 0||"), "STORED|");
        mesh.run(seconds(1));
        promote(&mut mesh, B);
        mesh.run(seconds(5));
        assert_eq!(mesh.memcached(B, "mg early|mg late|"), expected);
    }
}
