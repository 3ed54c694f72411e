//! ioredis, a widely used client of Node.js, with the requests of `ioredis.js`.

use std::process::Command;

use crate::harness::{Server, words};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/interop/ioredis.js");
/// The folder in which `.ci/run` installs the package.
const PACKAGES: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/node/node_modules");

/// `NODE_PATH` for `env`. It fails the test if the package is not there.
pub fn ioredis_path() -> String {
    // The package may be installed globally.
    let path = std::env::var("NODE_PATH").map_or(PACKAGES.to_owned(), |path| format!("{PACKAGES}:{path}"));
    let variable = format!("NODE_PATH={path}");
    let found = Command::new("env").args([&variable, "node", "-e", "require('ioredis')"]).output();
    assert!(found.is_ok_and(|output| output.status.success()), "no node has the package ioredis");
    variable
}

#[test]
#[ignore = "needs Node.js"]
fn ioredis_works_as_its_users_expect() {
    let path = ioredis_path();
    let server = Server::squall(&[]);
    let said = words("env", &[&path, "node", SCRIPT, &server.port().to_string()], b"");
    assert!(said.ends_with("all is well\n"), "{said}");
}
