//! A link with its output, and replies that the test makes up.

use std::io::IoSlice;

use squall_clock::Now;
use squall_commands::config::Config;

use super::*;

const AUTH: &str = "*2\r\n$4\r\nAUTH\r\n$2\r\npw\r\n";
const PING: &str = "*1\r\n$4\r\nPING\r\n";

/// A link that was dialed at time zero and has been given a PING.
fn pinging(purpose: Purpose, password: &str) -> (PeerLink, Effects) {
    let config = Config { masterauth: password.to_owned(), ..Config::default() };
    let engine = Engine::new(config, [0; 32], Now { mono: Mono(0), unix_us: 0 });
    let mut effects = Effects::new(&engine.config);
    let mut link = PeerLink::connect(&engine, &mut effects, purpose, Address::new("there", 1));
    link.command(&mut effects, [&b"PING"[..]].into_iter());
    (link, effects)
}

fn output(link: &mut PeerLink, effects: &mut Effects) -> String {
    link.send_held(effects);
    let mut slices = [IoSlice::new(&[]); 4];
    let count = effects.links.slices(link.id, &mut slices);
    slices[..count].iter().map(|slice| String::from_utf8_lossy(slice)).collect()
}

fn reply(link: &mut PeerLink, input: &str) -> Result<Option<BytesMut>, PeerError> {
    Ok(link.next_reply(&mut input.into())?.map(|reply| reply.bytes))
}

#[test]
fn the_purpose_decides_the_login() {
    for (purpose, password, sent) in [
        (Purpose::Group, "", PING),
        (Purpose::Group, "pw", &format!("{AUTH}{PING}")),
        (Purpose::Migrate, "pw", PING),
        (Purpose::Query, "pw", AUTH),
        (Purpose::Query, "", "SELECT 0\r\n"),
    ] {
        let (mut link, mut effects) = pinging(purpose, password);
        assert_eq!(output(&mut link, &mut effects), sent);
    }
}

#[test]
fn held_requests_leave_only_after_a_successful_login() {
    let (mut link, mut effects) = pinging(Purpose::Query, "pw");
    assert_eq!(reply(&mut link, "-WRONGPASS\r\n"), Err(PeerError::Login("WRONGPASS".to_owned())));
    assert_eq!(output(&mut link, &mut effects), AUTH);
    let (mut link, mut effects) = pinging(Purpose::Query, "pw");
    assert_eq!(reply(&mut link, "+OK\r\n"), Ok(None));
    assert_eq!(output(&mut link, &mut effects), format!("{AUTH}{PING}"));
}

#[test]
fn the_deadline_follows_the_oldest_expected_reply() {
    let (mut link, mut effects) = pinging(Purpose::Group, "pw");
    assert_eq!(link.deadline(Nanos(10)), Some(Mono(10)));
    link.opened(&mut effects);
    link.expect_replies(1, Mono(3));
    link.expect_replies(1, Mono(5));
    // The error of the login answers no request.
    for (input, deadline) in [("-ERR\r\n", Some(Mono(13))), ("+A\r\n", Some(Mono(15))), ("+B\r\n", None)] {
        assert_eq!(reply(&mut link, &format!("\n{input}+next")), Ok(Some(input.into())));
        assert_eq!(link.deadline(Nanos(10)), deadline);
    }
}

#[test]
fn only_some_links_take_long_replies() {
    let long = format!("$9999999\r\n{}", "x".repeat(SHORT_REPLY_BYTES_MAX));
    assert_eq!(reply(&mut pinging(Purpose::Query, "").0, &long), Ok(None));
    for input in [&long, "HTTP/1.1 400\r\n"] {
        assert_eq!(reply(&mut pinging(Purpose::Migrate, "").0, input), Err(PeerError::Protocol));
    }
}
