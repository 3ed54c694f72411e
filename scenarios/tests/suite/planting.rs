//! Checks that every planted bug can still be applied, and that its scenarios exist. Whether they detect it takes a
//! build of the server; `cargo run --bin planted` checks that.

use std::path::Path;

use squall_scenarios::catalog::find_source;
use squall_scenarios::planted::{PlantedBug, switched_texts};

#[test]
fn every_planted_bug_can_still_be_planted() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the workspace is above its crates");
    let all = PlantedBug::all(root).unwrap_or_else(|error| panic!("{error}"));
    assert!(all.len() > 5, "the planted bugs were not found");
    let mut faults = Vec::new();
    for planted in &all {
        faults.extend(switched_texts(std::slice::from_ref(planted), root).err());
        let unknown = planted.bug.caught_by.iter().filter_map(|name| find_source(name).err());
        faults.extend(unknown.map(|error| format!("{}: {error}", planted.name)));
        if planted.bug.caught_by.len() + planted.bug.node_tests.len() == 0 || planted.bug.tells.is_empty() {
            faults.push(format!("{}: says neither what it is nor who notices it", planted.name));
        }
    }
    assert!(faults.is_empty(), "\n{}", faults.join("\n"));
}
