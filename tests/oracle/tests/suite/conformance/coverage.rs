//! The corpus is worth something only if it makes each command write, and builds each type.

use std::collections::BTreeSet;

use squall_commands::table::{CommandTable, Flag};
use squall_resp::Value;
use squall_store::ModuleType;

use super::corpus::{cases, row_of};
use super::state::{SETTINGS, call, keys, send};
use crate::mesh::{A, Mesh};

/// They need a cluster, other servers or the output of another command. The tests of their own families send them.
const NOT_DRAWN: &[&str] = &[
    "bf.loadchunk",
    "cf.loadchunk",
    "cluster|flushslot",
    "ft._local",
    "function|restore",
    "migrate",
    "restore-asking",
    "sites|rewrite",
    "trimslots",
];
const CORE_TYPES: [&str; 7] = ["string", "list", "set", "zset", "hash", "stream", "array"];

#[test]
fn each_command_writes_and_each_type_is_built() {
    let (mut succeeded, mut types) = (BTreeSet::new(), BTreeSet::new());
    for case in cases() {
        let mut mesh = Mesh::of(1, SETTINGS);
        for request in &case.requests {
            let reply = send(&mut mesh, A, request);
            if reply.is_some_and(|reply| {
                !matches!(reply, Value::Error(_)) && reply != Value::Simple("QUEUED".into())
            }) {
                succeeded.extend(row_of(request).map(|row| row.full_name.as_str()));
            }
        }
        for (_, key) in keys(&mut mesh, A).into_keys() {
            if let Value::Simple(name) = call(&mut mesh, A, "TYPE", &[&key]) {
                types.insert(name);
            }
        }
    }
    let writes = CommandTable::shared().rows().iter().filter(|row| row.command.flags.has(Flag::Write));
    let missing = writes
        .map(|row| row.full_name.as_str())
        .filter(|name| !succeeded.contains(name) && !NOT_DRAWN.contains(name));
    assert_eq!(missing.collect::<Vec<_>>(), [""; 0], "these never succeed: add a line to examples.txt");
    let names = CORE_TYPES.into_iter().chain(ModuleType::ALL.iter().map(|module| module.name()));
    assert_eq!(
        names.filter(|name| !types.contains(*name)).collect::<Vec<_>>(),
        [""; 0],
        "no case builds these types"
    );
}
