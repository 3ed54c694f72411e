//! Which sites are admitted.

use squall_clock::Now;
use squall_site::{Action, Connection, Exchange, Message, Options, Protocol, Status, Writer};

/// The reason with which fra refuses nyc, whose release knows this protocol.
fn refusal_of(protocol: Protocol) -> Option<String> {
    let options =
        Options { site: "fra".into(), peers: vec!["nyc".into()], databases: 1, ..Options::default() };
    let mut exchange = Exchange::new(options, Writer(1), None);
    let status =
        Status { site: "nyc".into(), writer: Writer(2), databases: 1, protocol, ..Status::default() };
    exchange.receive(Connection::Accepted(1), Message::Status(Box::new(status)), None, Now::default());
    std::iter::from_fn(|| exchange.next_action()).find_map(|action| match action {
        Action::Send(_, Message::Refused(reason)) => Some(reason),
        _ => None,
    })
}

#[test]
fn a_site_below_the_eighth_protocol_is_refused_and_told_why() {
    for protocol in [Protocol::First, Protocol::Seventh] {
        let reason = "nyc runs a release before 0.6.0, which fra cannot work with: upgrade nyc";
        assert_eq!(refusal_of(protocol).as_deref(), Some(reason));
    }
    assert_eq!(refusal_of(Protocol::Eighth), None);
}
