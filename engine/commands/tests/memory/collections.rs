//! Strings, lists, sets, sorted sets, hashes and streams.

use crate::measured::Measured;

#[test]
fn strings_are_counted_and_come_back() {
    let mut server = Measured::start();
    server.run((0..20_000).map(|n| format!("SET key:{n} {}", "x".repeat(100 + n % 500))));
    server.run((0..20_000).filter(|n| n % 5 != 0).map(|n| format!("DEL key:{n}")));
    server.assert_comes_back("strings");
    server.assert_counted("strings");
}
