//! The programs in `examples/patterns` print the same with either language, on Squall and on redis-server.

use std::fs;

use crate::harness::{Program, Server, require, words};
use crate::ioredis::ioredis_path;
use crate::redis_py::python_with_redis;

/// Redis has their commands since version 8, and Debian's server does not.
const NEWER: [&str; 5] = ["product_search", "seen_before", "semantic_cache", "sensors", "trending"];
const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/patterns");

#[test]
#[ignore = "needs Python"]
fn the_python_examples_print_what_they_promise() {
    check("python", "py", &[python_with_redis()]);
}

#[test]
#[ignore = "needs Node.js"]
fn the_javascript_examples_print_what_they_promise() {
    check("javascript", "js", &[&ioredis_path(), "node"]);
}

/// Runs each example of a folder with `interpreter` on both servers.
fn check(folder: &str, extension: &str, interpreter: &[&str]) {
    require("redis-server");
    for program in [Program::Squall, Program::Redis] {
        let server = Server::start(program, &[]);
        let url = format!("REDIS_URL=redis://127.0.0.1:{}", server.port());
        let outputs = fs::read_dir(format!("{EXAMPLES}/output")).expect("the expected outputs are there");
        let mut count = 0;
        for output in outputs {
            let output = output.expect("a folder's entry").path();
            let name = output.file_stem().expect("a file has a name").to_string_lossy().into_owned();
            if program == Program::Redis && NEWER.contains(&&*name) {
                continue;
            }
            let script = format!("{EXAMPLES}/{folder}/{name}.{extension}");
            server.client().done(&["FLUSHALL"]);
            let printed = words("env", &[&[&*url], interpreter, &[&*script]].concat(), b"");
            assert_eq!(printed, fs::read_to_string(&output).expect("a text"), "{script} on {program:?}");
            count += 1;
        }
        assert!(count > 0, "there are examples");
    }
}
