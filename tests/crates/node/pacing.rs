//! A full synchronisation while clients write more than the link carries: it ends, and memory is bounded.

use squall_clock::Nanos;
use squall_resp::Value;

use crate::mesh::{A, B, Mesh, assert_in_step, port, seconds};

const LIMIT_BYTES: u64 = 256 * 1024;
const VALUE_BYTES: usize = 10_000;

/// A has three megabytes. This is the output limit for replicas.
fn filled() -> Mesh {
    let limit = format!("replica {LIMIT_BYTES} {} 1", LIMIT_BYTES / 4);
    let settings = ["--client-output-buffer-limit", &limit, "--repl-backlog-size", "16kb"];
    let mut mesh = Mesh::of(2, &settings);
    for number in 0..300 {
        mesh.call(A, &["SET", &format!("old:{number}"), &"x".repeat(VALUE_BYTES)]);
    }
    mesh
}

fn begin_to_follow(mesh: &mut Mesh) -> usize {
    mesh.ask(B, &["REPLICAOF", "primary", &port(A)]);
    mesh.wait(Nanos::from_millis(1));
    *mesh.wires.keys().next().expect("B has connected")
}

fn number(text: String) -> u64 {
    text.parse().expect("a number")
}

/// The transfer takes longer than the stream needs to exceed the limit. A primary that then disconnects the replica
/// repeats the full synchronisation for ever.
#[test]
fn a_replica_that_makes_progress_comes_into_step() {
    let mut mesh = filled();
    let wire = begin_to_follow(&mut mesh);
    let (mut sent, mut most_pending, mut step) = (0, 0, 0);
    // Clients write 1.5 times what the link carries.
    while mesh.wires.contains_key(&wire) && step < 2_000 {
        step += 1;
        for _ in 0..3 {
            mesh.send(A, &["SET", &format!("new:{}", sent % 100), &"y".repeat(VALUE_BYTES)]);
            sent += 1;
        }
        mesh.deliver_up(wire, usize::MAX);
        mesh.deliver_down(wire, 2 * VALUE_BYTES);
        mesh.wait(Nanos::from_millis(20));
        if step % 10 == 0 {
            mesh.another_client(A);
            most_pending = most_pending.max(number(mesh.info_now(A, "repl_backlog_histlen")));
            if mesh.info_now(B, "master_link_status") == "up" && sent > 400 {
                break;
            }
        }
    }
    assert!(mesh.wires.contains_key(&wire), "it was not cut off");
    let slack = VALUE_BYTES as u64 + 64 * 1024;
    assert!(most_pending > LIMIT_BYTES / 4, "writers had a reason to wait: {most_pending}");
    assert!(most_pending <= LIMIT_BYTES + slack, "{most_pending} bytes waited");
    mesh.run(seconds(3));
    assert_eq!(mesh.info(A, "sync_full"), "1");
    assert_in_step(&mut mesh, &[A, B]);
    assert!(number(mesh.info(A, "repl_backlog_histlen")) <= 16 * 1024 + VALUE_BYTES as u64);
}

/// The replica is not responsible for a slow file.
#[test]
fn nobody_is_given_up_while_the_dataset_is_still_being_written() {
    let mut mesh = filled();
    mesh.call(A, &["CONFIG", "SET", "repl-diskless-sync", "no"]);
    mesh.servers[A].hold_disk = true;
    mesh.replica_of(B, A);
    mesh.run(seconds(1));
    let mut answered = 0;
    while mesh.ask(A, &["SET", &format!("new:{answered}"), &"y".repeat(VALUE_BYTES)]).is_some() {
        answered += 1;
        assert!(answered < 100, "somebody has to wait");
    }
    assert!(answered * VALUE_BYTES as u64 >= LIMIT_BYTES / 2, "half of the limit is there to be used");
    mesh.run(seconds(20));
    mesh.servers[A].hold_disk = false;
    mesh.run(seconds(3));
    assert_eq!(mesh.reply(A), Some(Value::Simple("OK".into())));
    assert_eq!(mesh.info(A, "sync_full"), "1");
    assert_in_step(&mut mesh, &[A, B]);
}

/// Writes do not wait for a replica that reads nothing.
#[test]
fn a_replica_that_stands_still_is_given_up() {
    let mut mesh = filled();
    let wire = begin_to_follow(&mut mesh);
    while mesh.wires[&wire].down_bytes < 500_000 {
        mesh.deliver_up(wire, usize::MAX);
        mesh.deliver_down(wire, VALUE_BYTES);
        mesh.wait(Nanos::from_millis(1));
    }
    mesh.wires.get_mut(&wire).expect("it is open").stalled = true;
    let mut answered = 0;
    while mesh.ask(A, &["SET", &format!("new:{answered}"), &"y".repeat(VALUE_BYTES)]).is_some() {
        answered += 1;
        assert!(answered < 100, "somebody has to wait");
    }
    mesh.wait(Nanos::from_millis(4_900));
    assert_eq!(mesh.reply(A), None, "it may still begin to move");
    mesh.servers[A].deaf = true;
    mesh.wait(Nanos::from_millis(200));
    assert_eq!(mesh.reply(A), Some(Value::Simple("OK".into())));
    assert!(mesh.has_logged(A, "it takes next to nothing"));
}

/// The bytes that a full sync of 40 MB takes, over a link that carries so many in a millisecond.
fn bytes_of_sync(settings: &[&str], link_bytes: usize) -> usize {
    let mut mesh = Mesh::of(2, &[]);
    mesh.forget_setting(A, "--rdbcompression");
    mesh.restart(A, settings);
    // LZF halves such a value, which is twice the same noise.
    let noise: String = (0..5_000_u32)
        .map(|at| char::from(b'0' + (at.wrapping_mul(at).wrapping_mul(0x9e37_79b9) >> 26) as u8))
        .collect();
    for number in 0..4_000 {
        mesh.call(A, &["SET", &number.to_string(), &noise.repeat(2)]);
    }
    let (wire, mut carried) = (begin_to_follow(&mut mesh), 0);
    while mesh.info_now(B, "master_link_status") != "up" {
        mesh.deliver_up(wire, usize::MAX);
        carried += mesh.deliver_down(wire, link_bytes);
        mesh.wait(Nanos::from_millis(1));
    }
    assert_in_step(&mut mesh, &[A, B]);
    carried
}

#[test]
#[ignore = "slow"]
fn a_sync_is_compressed_only_while_its_link_is_slow() {
    let (slow, fast) = (100_000, 1_000_000);
    assert!(bytes_of_sync(&[], slow) < 22_000_000);
    assert!(bytes_of_sync(&[], fast) > 30_000_000);
    assert!(bytes_of_sync(&["--rdbcompression", "yes"], fast) < 22_000_000);
}

/// Writes 50 MB in 100 ms to a primary whose default limit is 32 MB. Returns for how many milliseconds the writer has waited.
fn burst(link_bytes_per_ms: usize) -> (Mesh, u64) {
    let mut mesh = Mesh::of(2, &["--maxmemory", "10mb"]);
    let wire = begin_to_follow(&mut mesh);
    mesh.run(seconds(1));
    // The throttle of the full sync ends when the replica has read a part of the stream.
    mesh.call(A, &["SET", "key", "first"]);
    mesh.run(seconds(1));
    let (value, mut elapsed_ms) = ("v".repeat(500_000), 0);
    for _ in 0..100 {
        mesh.send(A, &["SET", "key", &value]);
        loop {
            if mesh.wires.contains_key(&wire) {
                mesh.deliver_down(wire, link_bytes_per_ms);
            }
            mesh.wait(Nanos::from_millis(1));
            elapsed_ms += 1;
            if mesh.reply(A).is_some() {
                break;
            }
        }
    }
    mesh.run(seconds(3));
    assert_in_step(&mut mesh, &[A, B]);
    (mesh, elapsed_ms - 100)
}

#[test]
#[ignore = "slow"]
fn a_burst_waits_for_a_replica_that_reads_and_hardly_for_one_that_does_not() {
    let (mut mesh, waited_ms) = burst(50_000);
    assert!(waited_ms > 100, "{waited_ms} ms");
    assert_eq!(mesh.info(A, "sync_full"), "1");
    let (mut mesh, waited_ms) = burst(0);
    assert!(waited_ms <= 500, "{waited_ms} ms");
    assert_eq!(mesh.info(A, "sync_full"), "2");
}
