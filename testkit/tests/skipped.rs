//! The last program that `cargo test` runs. It tests nothing: it prints what the tests before it have left out.

fn main() -> std::io::Result<()> {
    // Test runners such as nextest first ask each program for a list of its tests.
    if std::env::args().any(|argument| argument == "--list") {
        return Ok(());
    }
    print!("{}", squall_testkit::omissions::take_summary()?);
    println!("The examples in the API docs are run by `cargo test --doc`.");
    Ok(())
}
