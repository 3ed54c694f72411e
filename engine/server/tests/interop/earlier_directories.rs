//! Directories of 0.5.0 that have both a snapshot and a log, whose files do not say yet which is newer. In each folder of
//! `earlier-directories/`, that release has put the key `first` into both, and `second` only into the newer one.

use std::path::Path;
use std::sync::Arc;

use crate::harness::{Program, Server, path_text, run};

#[test]
fn the_newer_file_is_loaded_whatever_the_configuration_says() {
    let kept = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/interop/earlier-directories");
    for folder in ["log-is-newer/.", "snapshot-is-newer/."] {
        for appendonly in ["yes", "no"] {
            let directory = Arc::new(tempfile::tempdir().expect("a directory"));
            let copied = run("cp", &["-R", path_text(&kept.join(folder)), path_text(directory.path())], b"");
            assert!(copied.status.success(), "{copied:?}");
            let server = Server::start_in(
                &directory,
                Program::Squall,
                &["--appendonly", appendonly, "--save", "3600 1"],
            );
            let found = server.client().integer(&["EXISTS", "first", "second"]);
            assert_eq!(found, 2, "{folder} with appendonly {appendonly}");
        }
    }
}
