//! Whatever commands build arrives whole: in a payload, a file, a replica, a rewind and a slot migration.

use squall_clock::Nanos;
use squall_commands::table::Group;
use squall_resp::Value;
use squall_testkit::Request;

use super::corpus::{for_each, for_sample, key_places, row_of};
use super::state::{FILLER_DB, SETTINGS, State, assert_same, bytes_of, call, done, keys, play, state};
use crate::mesh::{A, B, C, Mesh, port, seconds};

/// More than the megabyte that may wait on the connection of a migration.
const FILLER_KEYS: usize = 200;

#[test]
#[ignore = "slow"]
fn data_survives_dumps_files_and_replication() {
    for_each(|case, _| {
        let mut mesh = Mesh::of(3, &[SETTINGS, &["--appendonly", "yes"]].concat());
        mesh.replica_of(B, A);
        mesh.run(seconds(1));
        play(&mut mesh, A, case.protocol, &case.requests);
        let expect =
            |mesh: &mut Mesh, at: usize, what: &str| assert_same(&state(mesh, A), &state(mesh, at), what);
        expect(&mut mesh, B, "the stream");
        assert_eq!(mesh.info(A, "sync_full"), "1", "{:?}", mesh.servers[B].logs);

        let built = state(&mut mesh, A);
        for ((db, key), [_, expiry, _]) in &built.keys {
            [A, C].into_iter().for_each(|at| done(&mut mesh, at, &format!("SELECT {db}")));
            let (payload, Value::Integer(expiry)) = (bytes_of(&call(&mut mesh, A, "DUMP", &[key])), expiry)
            else {
                panic!()
            };
            let restored = call(
                &mut mesh,
                C,
                "RESTORE",
                &[key, expiry.max(&0).to_string().as_bytes(), &payload, b"ABSTTL"],
            );
            assert_eq!(restored, Value::Simple("OK".into()), "RESTORE of {}", key.escape_ascii());
        }
        assert_same(&built, &State { keys: keys(&mut mesh, C), ..state(&mut mesh, A) }, "DUMP and RESTORE");

        mesh.replica_of(C, A);
        mesh.run(seconds(1));
        expect(&mut mesh, C, "a full sync");
        mesh.isolate(C);
        mesh.restart(B, &[]);
        mesh.run(Nanos::from_millis(300));
        expect(&mut mesh, B, "the append-only file");
        done(&mut mesh, B, "BGREWRITEAOF");
        mesh.run(seconds(1));
        mesh.restart(B, &[]);
        mesh.run(Nanos::from_millis(300));
        expect(&mut mesh, B, "a rewritten append-only file");
        done(&mut mesh, B, "SAVE");
        mesh.restart(B, &["--appendonly", "no"]);
        mesh.run(Nanos::from_millis(300));
        expect(&mut mesh, B, "a snapshot");
    });
}

/// Both sides take writes after they have parted. Every other old primary crashes, and has them from its append-only file.
#[test]
fn a_rewind_undoes_all_that_the_old_primary_changed() {
    let (mut cases, mut rewinds) = (0, 0);
    for_each(|case, next| {
        let mut mesh = Mesh::of(2, &[SETTINGS, &["--appendonly", "yes"]].concat());
        mesh.replica_of(B, A);
        mesh.run(seconds(1));
        let (common, lost) = case.requests.split_at(case.requests.len() / 2);
        play(&mut mesh, A, case.protocol, common);
        mesh.isolate(A);
        done(&mut mesh, B, "REPLICAOF NO ONE");
        play(&mut mesh, A, case.protocol, lost);
        done(&mut mesh, A, "SET lost 1");
        play(&mut mesh, B, case.protocol, &next.requests[next.requests.len() * 3 / 4..]);
        mesh.servers[A].isolated = false;
        cases += 1;
        match cases % 2 {
            0 => mesh.restart(A, &["--replicaof", &format!("primary {}", port(B))]),
            _ => mesh.replica_of(A, B),
        }
        mesh.run(seconds(2));
        assert_same(&state(&mut mesh, B), &state(&mut mesh, A), "a rewind");
        rewinds += usize::from(mesh.has_logged(B, "keys that differ"));
    });
    assert!(rewinds > cases * 2 / 3, "only {rewinds} of {cases} were rewinds");
}

/// The target reads nothing for a while, so the copy stops in a filler: in a later database of the slot of the keys, or in a
/// later slot. The second half of the requests comes meanwhile.
#[test]
#[ignore = "slow"]
fn a_slot_migration_carries_all_that_changes_meanwhile() {
    for_sample(5, |case, _| {
        let stays = |request: &&Request| {
            row_of(request)
                .is_none_or(|row| !row.command.writes_beyond_keys() || row.command.group == Group::Module)
        };
        let requests: Vec<Request> = case.requests.iter().filter(stays).map(in_one_slot).collect();
        let (before, meanwhile) = requests.split_at(requests.len() / 2);
        for filler in ["{b}", "{a}"] {
            let mut mesh = two_shards();
            play(&mut mesh, A, case.protocol, before);
            done(&mut mesh, A, &format!("SELECT {FILLER_DB}"));
            (0..FILLER_KEYS)
                .for_each(|number| done(&mut mesh, A, &format!("SETRANGE {filler}{number} 10000 x")));
            let stalled = begin_migration(&mut mesh);
            play(&mut mesh, A, case.protocol, meanwhile);
            let mut expected = state(&mut mesh, A);
            // Scripts also use keys that they do not declare.
            expected.keys.retain(|(_, key), _| key.starts_with(b"{b}"));
            mesh.wires.get_mut(&stalled).expect("the migration goes on").stalled = false;
            mesh.run(seconds(1));
            let moved =
                mesh.text(B, &["INFO", "keyspace"]).contains(&format!("db{FILLER_DB}:keys={FILLER_KEYS},"));
            assert!(moved, "the slots have not moved: {:?}", mesh.servers[A].logs);
            let found = State { keys: keys(&mut mesh, B), ..state(&mut mesh, A) };
            assert_same(&expected, &found, &format!("a migration with the filler {filler}"));
        }
    });
}

/// `{b}` is slot 3300, and `{a}` 15495.
fn in_one_slot(request: &Request) -> Request {
    let mut request = request.clone();
    let mut places = key_places(&request);
    places.dedup();
    for place in places {
        request[place].splice(..0, *b"{b}");
    }
    request
}

/// A has all slots.
fn two_shards() -> Mesh {
    let mut mesh = Mesh::of(2, &[SETTINGS, &["--cluster-enabled", "yes"]].concat());
    done(&mut mesh, A, "CLUSTER ADDSLOTSRANGE 0 16383");
    done(&mut mesh, A, &format!("CLUSTER MEET 10.0.0.1 {}", port(B)));
    mesh.run(seconds(3));
    mesh
}

/// Returns the connection of the migration, which is stalled.
fn begin_migration(mesh: &mut Mesh) -> usize {
    let target = mesh.text(B, &["CLUSTER", "MYID"]);
    let order = ["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "3300", "3300", "15495", "15495", "NODE", &target];
    assert_eq!(mesh.ask(A, &order), Some(Value::Simple("OK".into())));
    for _ in 0..50 {
        mesh.wait(Nanos::from_millis(1));
        for number in mesh.wires_of(A) {
            mesh.deliver_up(number, 500);
            mesh.deliver_down(number, usize::MAX);
        }
    }
    let (number, wire) = mesh.wires.iter_mut().next_back().expect("the source has connected");
    wire.stalled = true;
    *number
}
