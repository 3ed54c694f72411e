//! No restart takes back a handover, a promotion, a rewind or a restore.

use std::collections::BTreeMap;

use squall_clock::Nanos;
use squall_node::DiskQueue;

use crate::common::{MemoryDisk, START, World, bulk, ok};
use crate::lineage::conflict;
use crate::mesh::{A, B, Mesh, assert_in_step, pair, seconds};

const LOG: &[&str] = &["--appendonly", "yes"];
const OF_A: &[&str] = &["--replicaof", "primary", "7000"];
const RECORD: &str = "decisions-6379.conf";

/// B follows A because its command line says so.
fn configured_pair(settings: &[&str]) -> Mesh {
    let mut mesh = Mesh::of(2, settings);
    mesh.call(A, &["SET", "first", "1"]);
    mesh.restart(B, OF_A);
    mesh.run(seconds(2));
    mesh
}

fn roles(mesh: &mut Mesh) -> [String; 2] {
    [A, B].map(|at| mesh.info(at, "role"))
}

/// Starts a server that keeps only snapshots, so that it also starts on a full or read-only disk.
fn start(settings: &[&str], disk: MemoryDisk) -> World {
    World::on(&[settings, &["--appendonly", "no"]].concat(), disk, START)
}

/// Starts a server on `disk`, sends it these commands, and returns its disk.
fn after(settings: &[&str], disk: MemoryDisk, commands: &[&str]) -> MemoryDisk {
    let mut world = start(settings, disk);
    let client = world.connect();
    for command in commands {
        assert_eq!(world.call(client, &Vec::from_iter(command.split(' '))), ok(), "{command}");
    }
    world.disk
}

/// The host that a server follows when it starts on `disk`.
fn primary_at_start(settings: &[&str], disk: &MemoryDisk) -> Option<String> {
    start(settings, disk.clone()).node.replication_status().expect("it has started").follows
}

fn with_file(mut disk: MemoryDisk, name: &str, text: &str) -> MemoryDisk {
    disk.files.insert(name.to_owned(), text.into());
    disk
}

#[test]
fn a_handover_survives_the_restart_of_both_servers() {
    // A successor that returns empty leaves the lead to the last copy of the data.
    for (settings, final_roles) in [(LOG, ["slave", "master"]), (&[], ["master", "slave"])] {
        let mut mesh = configured_pair(settings);
        mesh.call(A, &["FAILOVER"]);
        mesh.run(seconds(2));
        mesh.call(B, &["SET", "order", "paid"]);
        mesh.restart(A, &[]);
        assert!(mesh.text(A, &["SET", "lost", "1"]).starts_with("READONLY"));
        mesh.run(seconds(2));
        mesh.restart(B, OF_A);
        mesh.run(seconds(2));
        assert_eq!(roles(&mut mesh), final_roles);
        assert_eq!(mesh.text(A, &["EXISTS", "order"]), "1");
    }
}

#[test]
fn a_crash_at_any_step_of_a_handover_leaves_no_second_primary() {
    for crashing in [A, B] {
        for steps in 0..8 {
            let mut mesh = configured_pair(&["--appendonly", "no", "--save", "3600 1"]);
            mesh.servers[crashing].hold_disk = true;
            mesh.call(A, &["FAILOVER"]);
            mesh.run(seconds(1));
            (0..steps).for_each(|_| mesh.perform_one(crashing));
            mesh.run(seconds(1));
            let has_written = mesh.try_call(B, &["SET", "k", "v"]) == Some(ok());
            mesh.restart(crashing, if crashing == B { OF_A } else { &[] });
            mesh.run(seconds(3));
            match roles(&mut mesh).each_ref().map(String::as_str) {
                ["slave", "master"] => {}
                ["master", "slave"] => assert!(!has_written),
                // A server that has kept running has no configuration to go back to.
                ["slave", "slave"] => {
                    assert!(!has_written && crashing == B && mesh.has_logged(A, "has to be promoted"))
                }
                roles => panic!("{roles:?} after {steps} steps of server {crashing}"),
            }
        }
    }
}

#[test]
fn the_record_yields_to_an_edit_and_belongs_to_one_server() {
    let host = "a\"b'\\\n\u{e4}";
    let disk = after(&[], MemoryDisk::default(), &[&format!("REPLICAOF {host} 1")]);
    assert_eq!(primary_at_start(&[], &disk).as_deref(), Some(host));
    for other in
        [["--port", "6380"], ["--dir", "/copy"], ["--dbfilename", "b.rdb"], ["--remember-role", "no"]]
    {
        assert_eq!(primary_at_start(&other, &disk), None, "{other:?}");
    }
    let edited = ["--replicaof", "edited", "1"];
    assert_eq!(primary_at_start(&edited, &disk).as_deref(), Some("edited"));
    assert_eq!(primary_at_start(&[], &after(&edited, disk, &[])), None, "the edit has ended the decision");
}

#[test]
fn a_server_that_is_configured_to_follow_itself_awaits_its_role_at_each_start() {
    let settings = ["--replicaof", "127.0.0.1", "6379"];
    let disk = after(&settings, MemoryDisk::default(), &["REPLICAOF NO ONE"]);
    assert!(primary_at_start(&settings, &disk).is_some());
}

#[test]
fn config_rewrite_is_no_edit() {
    let configured = |disk| with_file(disk, "s.conf", "replicaof old 1\n");
    let promotion = ["REPLICAOF NO ONE", "CONFIG REWRITE", "SAVE"];
    let disk = after(
        &["s.conf"],
        configured(MemoryDisk::default()),
        &[promotion[0], promotion[1], "REPLICAOF old 1"],
    );
    assert_eq!(primary_at_start(&["s.conf"], &disk).as_deref(), Some("old"));

    let disk = after(&["s.conf"], disk, &promotion);
    assert_eq!(primary_at_start(&["s.conf"], &disk), None);
    let disk = after(&["s.conf"], configured(disk), &promotion);
    let edited = configured(disk);
    assert_eq!(primary_at_start(&["s.conf"], &edited).as_deref(), Some("old"), "the line was put back");

    let command_line = ["s.conf", "--replicaof", "old", "1"];
    assert_eq!(primary_at_start(&command_line, &after(&command_line, edited, &promotion)), None);
}

#[test]
fn a_damaged_record_stops_the_start() {
    for text in ["\n", "\0\0\0", "server \"./dump.rdb\"\nrole \"b\"\n"] {
        let world = World::on(&[], with_file(MemoryDisk::default(), RECORD, text), START);
        assert_eq!(world.exit, Some(1));
        assert!(world.logs.iter().any(|line| line.contains(RECORD)));
    }
}

#[test]
fn a_decision_that_cannot_be_saved_is_carried_out_reported_and_saved_later() {
    for hangs in [false, true] {
        let mut world = World::new(&[]);
        let client = world.connect();
        world.hold_disk = hangs;
        world.disk.is_full = true;
        let reply = world.try_call(client, &["REPLICAOF", "b", "1"]);
        assert_eq!(reply.is_none(), hangs);
        world.advance(seconds(6));
        assert_eq!(reply.or_else(|| world.reply(client)), Some(ok()));
        assert_eq!(world.info(client, "decisions_unsaved"), "1");
        assert!(format!("{:?}", world.call(client, &["READY"])).contains("cannot save its role"));
        assert_eq!(world.logs.iter().filter(|line| line.contains("Can't save")).count(), 1);
        world.hold_disk = false;
        world.disk.is_full = false;
        world.advance(seconds(2));
        assert_eq!(primary_at_start(&[], &world.disk).as_deref(), Some("b"));
    }
}

#[test]
fn a_start_that_waits_for_the_record_leaves_the_data_files_alone() {
    for persistence in [LOG, &[]] {
        let disk = after(persistence, MemoryDisk::default(), &["SET k v", "SAVE"]);
        let mut world = World::holding(&[DiskQueue::Meta], persistence, disk.clone(), START);
        assert!(world.perform_one(DiskQueue::Meta), "the shared settings are looked for first");
        world.advance(seconds(1));
        world.held.clear();
        world.advance(seconds(1));
        let client = world.connect();
        assert_eq!(world.call(client, &["GET", "k"]), bulk("v"));

        let mut world = World::holding(&[DiskQueue::Meta], persistence, disk.clone(), START);
        assert!(world.perform_one(DiskQueue::Meta), "the shared settings are looked for first");
        world.node.terminate(world.now);
        world.advance(Nanos::from_millis(10));
        assert_eq!(world.exit, Some(0));
        assert_eq!(world.disk.files, disk.files);
    }
}

/// B is promoted by mistake, and saves a write that A does not have.
fn promoted_by_mistake(settings: &[&str]) -> Mesh {
    let mut mesh = configured_pair(settings);
    mesh.call(B, &["REPLICAOF", "NO", "ONE"]);
    mesh.call(B, &["SET", "mistake", "1"]);
    mesh.call(B, &["SAVE"]);
    mesh
}

/// Makes the server crash before it has saved its next sync.
fn delay_saves(mesh: &mut Mesh, at: usize) {
    assert_eq!(mesh.text(at, &["CONFIG", "SET", "rdb-key-save-delay", "60000000"]), "OK");
}

#[test]
fn a_replica_that_was_sent_back_follows_its_primary_after_a_crash() {
    for settings in [&[][..], &["--remember-role", "no"], &["--repl-rewind", "no"], LOG] {
        for has_synced in [true, false] {
            let mut mesh = promoted_by_mistake(settings);
            mesh.servers[A].deaf = !has_synced;
            mesh.replica_of(B, A);
            mesh.run(seconds(2));
            mesh.servers[A].deaf = false;
            for _ in 0..2 {
                mesh.restart(B, OF_A);
                mesh.run(seconds(2));
                assert_in_step(&mut mesh, &[A, B]);
            }
        }
    }
}

#[test]
fn abandoned_writes_are_not_promoted_but_the_dataset_stays_guarded() {
    let mut mesh = promoted_by_mistake(&[]);
    delay_saves(&mut mesh, B);
    mesh.replica_of(B, A);
    mesh.run(seconds(2));
    mesh.restart(A, &[]);
    mesh.restart(B, OF_A);
    mesh.run(seconds(5));
    assert_eq!(mesh.info(B, "slave_priority"), "0");
    assert_eq!(mesh.text(B, &["GET", "first"]), "1");
}

#[test]
fn a_replica_that_has_taken_another_dataset_does_so_again_after_a_crash() {
    let mut mesh = Mesh::of(2, &[]);
    mesh.call(B, &["SET", "own", "1"]);
    mesh.call(B, &["SAVE"]);
    mesh.replica_of(B, A);
    mesh.run(seconds(2));
    mesh.restart(B, &[]);
    mesh.run(seconds(2));
    assert_in_step(&mut mesh, &[A, B]);
}

#[test]
fn a_primary_does_not_lead_with_writes_that_it_has_rewound() {
    for (save_points, has_saved) in [("", false), ("", true), ("3600 1", false), ("3600 1", true)] {
        let mut mesh = pair(&["--appendonly", "no", "--save", save_points]);
        mesh.call(B, &["REPLICAOF", "NO", "ONE"]);
        mesh.call(A, &["SET", "lost", "1"]);
        mesh.call(A, &["SAVE"]);
        if !has_saved {
            delay_saves(&mut mesh, A);
        }
        mesh.replica_of(A, B);
        mesh.run(seconds(2));
        mesh.call(B, &["FAILOVER"]);
        mesh.run(seconds(2));
        mesh.restart(A, &[]);
        mesh.run(seconds(5));
        assert_eq!(mesh.text(B, &["EXISTS", "lost"]), "0");
        if !has_saved {
            assert!(mesh.text(A, &["SET", "k", "v"]).starts_with("READONLY"));
            assert!(mesh.text(A, &["READY"]).contains("waits for REPLICAOF"));
            mesh.call(A, &["REPLICAOF", "NO", "ONE"]);
            mesh.restart(A, &["--catch-up-timeout", "0"]);
        }
        assert_eq!(mesh.text(A, &["SET", "k", "v"]), "OK");
    }
}

/// Returns the files that a restore of A's present state would leave, and then lets a client flush the data.
fn backup_and_accident(mesh: &mut Mesh) -> BTreeMap<String, Vec<u8>> {
    mesh.call(A, &["SAVE"]);
    let mut files = mesh.servers[A].disk.files.clone();
    let id = mesh.info(A, "master_replid");
    let began = mesh.now.unix_seconds();
    let note =
        format!(r#"{{"id":"one","parent":1,"shared_until":1,"began":{began},"inherited_ids":["{id}"]}}"#);
    files.insert("restored-from".to_owned(), note.into());
    mesh.call(A, &["FLUSHALL"]);
    mesh.call(A, &["SET", "later", "1"]);
    files
}

#[test]
fn a_former_primary_waits_for_the_promotion_of_its_restored_successor() {
    let mut mesh = pair(&[]);
    let files = backup_and_accident(&mut mesh);
    mesh.call(A, &["FAILOVER"]);
    mesh.run(seconds(2));
    mesh.restart(A, &[]);
    mesh.servers[B].disk.files = files;
    mesh.restart(B, OF_A);
    mesh.run(seconds(15));
    assert_eq!([A, B].map(|at| mesh.info(at, "role")), ["slave", "slave"]);
    let reported = conflict(&mut mesh, B).expect("both wait for each other");
    assert_eq!(reported, "kind=circle,with=primary:7000,send_to=self,command=REPLICAOF NO ONE");
    mesh.call(B, &["REPLICAOF", "NO", "ONE"]);
    mesh.run(seconds(3));
    assert_eq!(mesh.text(A, &["GET", "first"]), "1");
    assert_in_step(&mut mesh, &[B, A]);
}

#[test]
fn a_restore_is_followed_and_the_next_crash_is_a_crash() {
    let mut mesh = pair(&[]);
    mesh.servers[A].disk.files = backup_and_accident(&mut mesh);
    mesh.restart(A, &[]);
    mesh.run(seconds(3));
    assert_eq!(mesh.text(B, &["GET", "first"]), "1");
    let stamp = mesh.info(A, "restore_stamp");
    assert!(mesh.info(B, "master_replid").contains(&stamp));

    mesh.call(A, &["SET", "since", "1"]);
    mesh.restart(A, &[]);
    mesh.run(seconds(3));
    assert_eq!(mesh.info(A, "restore_stamp"), stamp);
    assert_eq!(mesh.text(B, &["GET", "since"]), "1");
}

#[test]
fn a_restore_outranks_the_failovers_since_its_backup() {
    for persistence in [LOG, &[]] {
        for configured in [&[][..], &["--replicaof", "primary", "7001"]] {
            let mut mesh = pair(persistence);
            let files = backup_and_accident(&mut mesh);
            for at in [A, B] {
                mesh.call(at, &["FAILOVER"]);
                mesh.run(seconds(2));
            }
            mesh.call(B, &["SAVE"]);
            mesh.isolate(B);
            mesh.servers[A].disk.files = files;
            mesh.restart(A, configured);
            mesh.call(A, &["REPLICAOF", "NO", "ONE"]);
            mesh.restart(A, configured);
            mesh.restart(B, &[]);
            mesh.run(seconds(3));
            assert_in_step(&mut mesh, &[A, B]);
            assert_eq!(mesh.text(B, &["GET", "first"]), "1");
        }
    }
}

#[test]
fn the_note_of_a_restore_under_an_earlier_release_does_not_make_a_crash_a_restore() {
    let mut mesh = pair(&[]);
    let note = r#"{"id":"one","began":1600000000,"inherited_ids":[]}"#;
    mesh.servers[A].disk.files.insert("restored-from".to_owned(), note.into());
    mesh.call(A, &["SAVE"]);
    mesh.call(A, &["SET", "later", "1"]);
    mesh.restart(A, &[]);
    mesh.run(seconds(3));
    assert_eq!(mesh.text(B, &["GET", "later"]), "1");
}

fn takes_writes_at_start(settings: &[&str], disk: &MemoryDisk) -> bool {
    let mut world = start(settings, disk.clone());
    // A recorded primary first asks the configured one, which does not answer here.
    world.advance(seconds(3));
    let client = world.connect();
    let takes_writes = world.call(client, &["SET", "k", "v"]) == ok();
    assert_eq!(world.logs.iter().any(|line| line.contains("could not save its role")), !takes_writes);
    takes_writes
}

#[test]
fn a_primary_that_was_demoted_on_a_full_disk_waits_for_its_role() {
    let mut disk = MemoryDisk::default();
    disk.is_full = true;
    let mut disk = after(&[], disk, &["REPLICAOF b 1"]);
    assert!(!takes_writes_at_start(&[], &disk));
    disk.is_full = false;
    let disk = after(&[], disk, &[]);
    assert!(!takes_writes_at_start(&[], &disk), "a second restart is no decision");
    assert!(takes_writes_at_start(&["--remember-role", "no"], &disk));
    assert_eq!(primary_at_start(OF_A, &disk).as_deref(), Some("primary"));
    assert_eq!(primary_at_start(&[], &after(&[], disk.clone(), &["REPLICAOF b 1"])).as_deref(), Some("b"));
    assert!(takes_writes_at_start(&[], &after(&[], disk, &["REPLICAOF NO ONE", "SET k v"])));
}

#[test]
fn a_record_that_cannot_be_changed_makes_no_primary() {
    let mut disk = after(OF_A, MemoryDisk::default(), &["REPLICAOF NO ONE", "SAVE"]);
    disk.is_full = true;
    assert!(takes_writes_at_start(OF_A, &disk), "a demotion would have emptied the record");
    disk.is_read_only = true;
    assert!(!takes_writes_at_start(OF_A, &disk));
    let mut disk = after(OF_A, disk, &["REPLICAOF NO ONE", "SET k v"]);
    disk.files.clear();
    assert!(takes_writes_at_start(&[], &disk), "a cache needs no writable directory");
}
