//! Slots that move between two primaries, key by key or atomically, while clients wait or the target takes no writes.

use squall_resp::Value;

use crate::mesh::{A, B, Mesh, port, seconds};

/// The slot of the key `b`.
const SLOT: &str = "3300";

/// A has all slots but one. Also returns the ids of both nodes.
fn cluster() -> (Mesh, [String; 2]) {
    let mut mesh = Mesh::of(2, &["--cluster-enabled", "yes"]);
    mesh.call(A, &["CLUSTER", "ADDSLOTSRANGE", "1", "16383"]);
    mesh.call(B, &["CLUSTER", "ADDSLOTS", "0"]);
    mesh.call(A, &["CLUSTER", "MEET", "10.0.0.1", &port(B)]);
    mesh.run(seconds(5));
    let ids = [A, B].map(|at| mesh.text(at, &["CLUSTER", "MYID"]));
    (mesh, ids)
}

#[test]
fn a_blocked_reader_is_sent_after_its_stream() {
    let (mut mesh, [a, b]) = cluster();
    mesh.call(A, &["XGROUP", "CREATE", "b", "g", "$", "MKSTREAM"]);
    let read = ["XREADGROUP", "GROUP", "g", "c", "BLOCK", "0", "STREAMS", "b", ">"];
    assert_eq!(mesh.try_call(A, &read), None);
    mesh.another_client(A);
    mesh.call(B, &["CLUSTER", "SETSLOT", SLOT, "IMPORTING", &a]);
    mesh.call(A, &["CLUSTER", "SETSLOT", SLOT, "MIGRATING", &b]);
    assert_eq!(mesh.text(A, &["MIGRATE", "10.0.0.1", &port(B), "b", "0", "1000"]), "OK");
    assert_eq!(mesh.info(A, "errorstat_ASK"), "count=1");

    mesh.call(B, &["ASKING"]);
    assert_eq!(mesh.try_call(B, &read), None);
    mesh.another_client(B);
    mesh.call(B, &["ASKING"]);
    mesh.call(B, &["XADD", "b", "*", "field", "value"]);
    mesh.call(B, &["ASKING"]);
    let Value::Array(pending) = mesh.call(B, &["XPENDING", "b", "g"]) else { panic!("a summary") };
    assert_eq!(pending[0], Value::Integer(1), "the reader is served at the target");
}
