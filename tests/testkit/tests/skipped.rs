//! The last program that `cargo test` runs. It tests nothing: it prints what the tests before it have left out.
#![allow(clippy::disallowed_methods, reason = "the list is a real file")]

use std::path::Path;

use squall_testkit::omissions::Omissions;

fn main() -> std::io::Result<()> {
    // Test runners such as nextest first ask each program for a list of its tests.
    if std::env::args().any(|argument| argument == "--list") {
        return Ok(());
    }
    let omissions = Omissions::take()?;
    let list = Path::new(env!("CARGO_TARGET_TMPDIR")).join("omitted-tests.txt");
    std::fs::write(&list, omissions.list())?;
    print!("{}", omissions.summary(&list));
    Ok(())
}
