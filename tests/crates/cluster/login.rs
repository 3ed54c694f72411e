//! What a stranger gets from the bytes of a login: it can neither read the password, nor use a proof again.

use bytes::{Bytes, BytesMut};
use squall_clock::{Mono, Nanos, Now};
use squall_cluster::wire::LoginMessage;
use squall_cluster::{BusLink, BusPasswords, Cluster, Event, NodeId, Options};

const NOW: Now = Now { mono: Mono(1_000_000_000), unix_us: 1_700_000_000_000_000 };
const HASH: &str = "2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b";

fn passwords() -> BusPasswords {
    BusPasswords { are_required: true, hashes: vec![HASH.to_owned()] }
}

fn node(seed: u8) -> Cluster {
    let mut node = Cluster::create(Options::default(), [seed; 32], NOW);
    node.set_passwords(passwords());
    node
}

/// A node that has a member at another address, with the link that it has opened there, and its first message.
fn dialler() -> (Cluster, BusLink, Bytes) {
    let [mine, theirs] = [1, 2].map(|byte| NodeId::from_bytes([byte; 20]));
    let text = format!(
        "{mine} 10.0.0.1:6379@16379 myself,master - 0 0 1 connected\n\
         {theirs} 10.0.0.2:6379@16379,,proven=1 master - 0 0 2 connected\nvars currentEpoch 2 lastVoteEpoch 0\n"
    );
    let mut node = Cluster::restore(Options::default(), [1; 32], &text, NOW).expect("the file is right");
    node.set_passwords(passwords());
    node.timeout(NOW);
    let dialled = |event| if let Event::Connect { link, .. } = event { Some(link) } else { None };
    let link = std::iter::from_fn(|| node.poll_event()).find_map(dialled).expect("it dials its member");
    node.link_opened(link, NOW);
    let [hello] = sent(&mut node).try_into().expect("nothing but a hello");
    (node, link, hello)
}

fn accept(node: &mut Cluster) -> BusLink {
    node.link_accepted("10.0.0.1".to_owned(), "10.0.0.2".to_owned(), NOW)
}

fn sent(node: &mut Cluster) -> Vec<Bytes> {
    let bytes = |event| if let Event::Send { bytes, .. } = event { Some(bytes) } else { None };
    std::iter::from_fn(|| node.poll_event()).filter_map(bytes).collect()
}

/// Delivers a message, and returns the first answer.
fn deliver(node: &mut Cluster, link: BusLink, message: &[u8]) -> Option<Bytes> {
    node.data(link, &mut BytesMut::from(message), NOW);
    sent(node).into_iter().next()
}

#[test]
fn a_recorded_login_has_no_password_and_opens_no_other_link() {
    let (mut dialler, outbound, hello) = dialler();
    let mut acceptor = node(2);
    let inbound = accept(&mut acceptor);
    let challenge = deliver(&mut acceptor, inbound, &hello).unwrap();
    let proofs = deliver(&mut dialler, outbound, &challenge).unwrap();
    let confirmation = deliver(&mut acceptor, inbound, &proofs).unwrap();
    let ping = deliver(&mut dialler, outbound, &confirmation).unwrap();
    assert!(dialler.is_admitted(outbound) && acceptor.is_admitted(inbound));
    for message in [&hello, &challenge, &proofs, &confirmation] {
        assert!(!message.windows(16).any(|part| part == &HASH.as_bytes()[..16]));
    }

    let again = accept(&mut acceptor);
    assert_ne!(deliver(&mut acceptor, again, &hello), Some(challenge));
    assert_eq!(deliver(&mut acceptor, again, &proofs), Some(LoginMessage::Mismatch.encode()));
    assert_eq!(deliver(&mut acceptor, again, &ping), Some(LoginMessage::Required.encode()));
    assert!(!acceptor.is_admitted(again));
}

/// Otherwise anybody who reaches an open bus could choose a password for the clients' port.
#[test]
fn a_pass_is_taken_only_where_the_bus_demands_a_proof() {
    let [first, second] = [1, 2].map(|byte| NodeId::from_bytes([byte; 20]));
    let restored = |mine: NodeId, theirs: NodeId, passwords: BusPasswords| {
        let text = format!(
            "{mine} 10.0.0.1:6379@16379,,passwords={HASH} myself,master - 0 0 1 connected\n\
             {theirs} 10.0.0.2:6379@16379,,proven=1 master - 0 0 1 connected\nvars currentEpoch 1 lastVoteEpoch 0\n"
        );
        let mut node = Cluster::restore(Options::default(), [1; 32], &text, NOW).expect("the file is right");
        node.set_passwords(passwords);
        node
    };
    for are_required in [true, false] {
        let newer = BusPasswords { are_required: true, hashes: vec![HASH.replace('2', "3")] };
        let mut changed = restored(first, second, newer);
        let mut behind = restored(second, first, BusPasswords { are_required, ..passwords() });
        changed.timeout(NOW);
        let dialled = |event| if let Event::Connect { link, .. } = event { Some(link) } else { None };
        let outbound = std::iter::from_fn(|| changed.poll_event()).find_map(dialled).expect("it dials");
        changed.link_opened(outbound, NOW);
        let inbound = accept(&mut behind);
        // The login takes two round trips, and the first PONG tells that the member reads extensions.
        for round in 0..6 {
            if round == 4 {
                changed.timeout(Now { mono: NOW.mono + Nanos::from_secs(10), ..NOW });
            }
            for message in sent(&mut changed) {
                behind.data(inbound, &mut BytesMut::from(&message[..]), NOW);
            }
            for message in sent(&mut behind) {
                changed.data(outbound, &mut BytesMut::from(&message[..]), NOW);
            }
        }
        assert!(changed.accepted_passes().next().is_some());
        assert_eq!(behind.accepted_passes().count(), usize::from(are_required));
        assert_eq!(changed.passes_to_send().count(), usize::from(are_required));
    }
}

#[test]
fn a_diallers_own_proof_is_no_confirmation() {
    let (mut dialler, link, _) = dialler();
    let answer = deliver(&mut dialler, link, &LoginMessage::Challenge([7; 16]).encode()).unwrap();
    let Some(Ok(LoginMessage::Proofs { sender, proofs })) = LoginMessage::decode(&answer) else {
        panic!("a challenge is answered with proofs");
    };
    let reflected = LoginMessage::Confirmation { sender, proof: proofs[0] };
    assert_eq!(deliver(&mut dialler, link, &reflected.encode()), None);
    assert!(!dialler.is_admitted(link));
}
