//! Replays the recorded replies of Redis Stack. tests/oracle/README.md says how to record them again.
#![allow(clippy::disallowed_methods, reason = "the recordings are files of this repository")]

use squall_oracle::recording::replay;
use squall_oracle::server::ServerLocation;

#[test]
#[ignore = "slow"]
fn replies_equal_the_recorded_ones() {
    let folder =
        std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/recordings")).expect("the folder exists");
    let mut paths: Vec<_> = folder.map(|entry| entry.expect("it can be listed").path()).collect();
    paths.sort();
    assert!(paths.len() >= 10, "JSON, time series, five probabilistic types and three of search");
    let mut differences = Vec::new();
    for path in paths {
        let recording = std::fs::read_to_string(&path).expect("it is text");
        let found = replay(&recording, &ServerLocation::InProcess).expect("the server runs");
        differences.extend(found.iter().map(|difference| format!("{}, {difference}", path.display())));
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
fn a_reply_in_another_order_is_a_difference() {
    let recording = |matches: &str| {
        format!(
            "# redis-server 7.4.1\n= 1 2 2\n0> JSON.SET j $ [1,2]\n\"+OK\\r\\n\"\n0> JSON.GET j $[*]\n\"$5\\r\\n{matches}\\r\\n\"\n"
        )
    };
    let differences =
        |matches| replay(&recording(matches), &ServerLocation::InProcess).expect("the server runs").len();
    assert_eq!((differences("[1,2]"), differences("[2,1]")), (0, 1));
}
