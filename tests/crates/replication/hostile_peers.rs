//! Peers that send arbitrary bytes: they must neither cause a panic nor use more memory than necessary.

use bytes::BytesMut;
use proptest::prelude::*;
use squall_clock::{Mono, Nanos};
use squall_replication::{
    EofMark, Position, Primary, PrimaryEvent, ReplId, ReplOffset, Replica, ReplicaEvent, ReplicaKey,
    ReplicaOptions, SyncRequest,
};
use squall_resp::{Limits, OwnedArgs, Parsed, RequestParser};

/// The longest line of a handshake, and one more piece.
const LEFT_IN_INPUT_MAX: usize = 12 * 1024 + 200;

fn from_primary() -> impl Strategy<Value = Vec<u8>> {
    let id = "ab".repeat(20);
    let whole = prop::sample::select(vec![
        "+PONG\r\n".to_owned(),
        "+OK\r\n+OK\r\n+OK\r\n".to_owned(),
        "-ERR unknown\r\n".to_owned(),
        "-NOAUTH Authentication required.\r\n".to_owned(),
        "\n".to_owned(),
        "\r\n".to_owned(),
        format!("+FULLRESYNC {id} 7\r\n"),
        format!("+FULLRESYNC {id} 18446744073709551615\r\n"),
        format!("+FULLRESYNC {id} 9223372036854775807\r\n"),
        "+CONTINUE\r\n".to_owned(),
        format!("+CONTINUE {id}\r\n"),
        format!("+DIVERGED {id}:5 {id}:9223372036854775807\r\n"),
        "+DIVERGED\r\n".to_owned(),
        format!("+REWIND {id} 7\r\n"),
        format!("$EOF:{id}\r\n"),
        id,
        "$12\r\n".to_owned(),
        "$-1\r\n".to_owned(),
        "$18446744073709551615\r\n".to_owned(),
        "*1\r\n$4\r\nPING\r\n".to_owned(),
        "*2\r\n$3\r\nfoo\r\n$".to_owned(),
    ]);
    prop_oneof![
        8 => whole.prop_map(String::into_bytes),
        2 => prop::collection::vec(any::<u8>(), 1..100),
        1 => prop::collection::vec(prop::sample::select(b"+-$*:\r\n0123456789".to_vec()), 1..40),
    ]
}

fn replica(position: Option<Position>) -> Replica {
    let options = ReplicaOptions {
        host: "primary".to_owned(),
        port: 6379,
        user: None,
        password: Some("secret".to_owned()),
        listening_port: 6379,
        announced_host: Some("10.0.0.7".to_owned()),
        version: "8.2.1".to_owned(),
        timeout: Nanos::from_secs(60),
        handshake_timeout: Nanos::from_secs(60),
        retry_delay: Nanos::from_secs(1),
        renamed_by_stream: false,
        site: None,
        secures_on_request: false,
        stream_buffer_bytes: 0,
        expected_node: None,
    };
    Replica::new(options, position, Mono(0))
}

/// Acts on the replica's events; returns false if the replica has closed the connection.
fn act(replica: &mut Replica, now: Mono) -> bool {
    let mut connected = true;
    while let Some(event) = replica.poll_event() {
        match event {
            ReplicaEvent::Connect { .. } => replica.connected(now),
            ReplicaEvent::Disconnect => connected = false,
            ReplicaEvent::SnapshotEnds => replica.dataset_loaded(now),
            ReplicaEvent::Diverged(ids) => match ids.first() {
                Some(from) => replica.rewind(*from, &[b"0", b"key"]),
                None => replica.request_dataset(),
            },
            _ => {}
        }
    }
    connected
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 500, ..ProptestConfig::default() })]

    #[test]
    fn any_bytes_of_a_primary_are_handled(
        pieces in prop::collection::vec((from_primary(), 0u64..2_000), 1..80),
        has_position: bool,
    ) {
        let mut now = Mono(0);
        let position = Position { id: ReplId::from_random([0xab; 20]), offset: ReplOffset(9) };
        let mut replica = replica(has_position.then_some(position));
        let (mut input, mut parser) = (BytesMut::new(), RequestParser::new());
        for (piece, millis) in pieces {
            now = now + Nanos::from_millis(millis);
            replica.timeout(now);
            let mut connected = act(&mut replica, now);
            if !matches!(replica.link_state().as_str(), "connect" | "connecting") && connected {
                input.extend_from_slice(&piece);
                replica.data(&mut input, now);
                connected = act(&mut replica, now);
            }
            while connected && replica.is_streaming() {
                match parser.parse(&input, &Limits::default()) {
                    Ok(Parsed::Incomplete) => break,
                    Ok(Parsed::Empty { consumed } | Parsed::Command { consumed }) => {
                        let before = input.len();
                        let unit = replica.applied(&mut input, consumed, now);
                        prop_assert_eq!(unit.len() + input.len(), before);
                    }
                    Err(_) => {
                        replica.stream_broken("no command", now);
                        prop_assert_eq!(replica.position(), None);
                        connected = act(&mut replica, now);
                    }
                }
            }
            if !connected {
                input.clear();
                parser.reset();
            }
            prop_assert!(replica.is_streaming() || input.len() <= LEFT_IN_INPUT_MAX);
            prop_assert!(replica.poll_timeout().is_some(), "there is always a next timeout");
        }
    }

    #[test]
    fn any_requests_of_a_replica_are_handled(
        requests in prop::collection::vec((0u64..4, words(), 0u64..3_000), 1..80),
    ) {
        let mut now = Mono(0);
        let own = ReplId::from_random([0xab; 20]);
        let mut primary = Primary::new(crate::world::options(), own, now);
        for (key, words, millis) in requests {
            now = now + Nanos::from_millis(millis);
            primary.timeout(own, now);
            check_events(&mut primary)?;
            let key = ReplicaKey(key);
            let words: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
            let request = OwnedArgs::from_slices(&words);
            match words[0] {
                b"REPLCONF" => _ = primary.replconf(key, "anywhere", request.as_args(), now),
                b"PSYNC" if words.len() >= 3 => {
                    if let Ok(request) = SyncRequest::parse(request.as_args()) {
                        _ = primary.handle_psync(key, "anywhere", request, own, now);
                    }
                }
                b"PSYNC" => _ = primary.handle_psync(key, "anywhere", SyncRequest::Sync, own, now),
                b"GONE" => primary.connection_closed(key, now),
                b"WRITE" => primary.feed(bytes::Bytes::from(vec![b'w'; 300]), 1, now),
                _ => primary.record_activity(key, now),
            }
            if let Some(wanted) = primary.snapshot_wanted(now) {
                primary.begin_transfer(wanted, 1_000, now);
                match wanted.framing {
                    squall_replication::Framing::UntilMark => primary.send_eof_header(EofMark(own)),
                    squall_replication::Framing::WithLength => primary.send_length_header(0),
                }
                primary.finish_transfer(now);
            }
            check_events(&mut primary)?;
            for online in primary.online_replicas().collect::<Vec<_>>() {
                let mut slices = [std::io::IoSlice::new(&[]); 4];
                let filled = primary.stream_slices(online, &mut slices);
                prop_assert_eq!(filled > 0, primary.stream_pending(online) > 0);
            }
            let held = primary.backlog().map_or(0, |backlog| backlog.memory_bytes());
            prop_assert!(held <= 12 * 1024 + 300 + 2 * 16 * 1024, "{held} bytes held");
        }
    }
}

/// WAIT without an earlier write waits for offset 0, which every replica seems to have reached. But a replica
/// that was sent the whole dataset may still be loading it.
#[test]
fn a_replica_counts_only_after_its_first_acknowledgement() {
    let (own, now, key) = (ReplId::from_random([0xab; 20]), Mono(0), ReplicaKey(1));
    let mut primary = Primary::new(crate::world::options(), own, now);
    primary.handle_psync(key, "anywhere", SyncRequest::Sync, own, now).expect("a plain request");
    let wanted = primary.snapshot_wanted(now + Nanos::from_secs(10)).expect("a replica waits");
    primary.begin_transfer(wanted, 1_000, now);
    assert_eq!(wanted.framing, squall_replication::Framing::WithLength);
    primary.send_length_header(0);
    primary.finish_transfer(now);
    let counted = |primary: &Primary| {
        let good = primary.good_replicas(Nanos::from_secs(10), now);
        (primary.count_acknowledged(ReplOffset(0)), primary.caught_up_replicas().count(), good)
    };
    assert_eq!(counted(&primary), (0, 0, 0));
    let ack = OwnedArgs::from_slices(&[b"REPLCONF", b"ACK", b"0"]);
    primary.replconf(key, "anywhere", ack.as_args(), now).expect("an acknowledgement");
    assert_eq!(counted(&primary), (1, 1, 1));
}

/// Checks that a replica whose connection is closed is no longer attached.
fn check_events(primary: &mut Primary) -> Result<(), TestCaseError> {
    while let Some(event) = primary.poll_event() {
        if let PrimaryEvent::Close { replica, .. } = event {
            prop_assert!(!primary.is_attached(replica));
        }
    }
    Ok(())
}

fn words() -> impl Strategy<Value = Vec<Vec<u8>>> {
    let first = prop::sample::select(vec!["REPLCONF", "REPLCONF", "PSYNC", "GONE", "WRITE", "\n"]);
    let option = prop::sample::select(vec![
        "ACK",
        "GETACK",
        "FACK",
        "capa",
        "eof",
        "psync2",
        "listening-port",
        "ip-address",
        "rdb-only",
        "rdb-filter-only",
        "functions",
        "*",
        "?",
        "-1",
        "0",
        "1",
        "2",
        "100",
        "301",
        "99999999999999999999",
        "9223372036854775807",
        "abababababababababababababababababababab",
    ]);
    let word = prop_oneof![
        9 => option.prop_map(|word| word.as_bytes().to_vec()),
        1 => prop::collection::vec(any::<u8>(), 0..300),
    ];
    (first, prop::collection::vec(word, 0..5)).prop_map(|(first, mut words)| {
        words.insert(0, first.as_bytes().to_vec());
        words
    })
}

/// A primary that forks reads no acknowledgements until it has noticed the end of its child process, and
/// sends no stream before it has received one.
#[test]
fn the_first_acknowledgement_is_repeated_until_the_stream_comes() {
    let mut now = Mono(0);
    let mut replica = replica(None);
    replica.timeout(now);
    act(&mut replica, now);
    let id = "ab".repeat(20);
    let replies = format!("+PONG\r\n{}+FULLRESYNC {id} 7\r\n$0\r\n", "+OK\r\n".repeat(5));
    let mut input = BytesMut::from(replies.as_bytes());
    replica.data(&mut input, now);
    let is_acknowledgement = |event: &ReplicaEvent| format!("{event:?}").contains("ACK");
    let mut acknowledged_at = Vec::new();
    while now < Mono(0) + Nanos::from_secs(4) {
        while let Some(event) = replica.poll_event() {
            if is_acknowledgement(&event) {
                acknowledged_at.push(now.0 / 1_000_000);
            }
            if event == ReplicaEvent::SnapshotEnds {
                replica.dataset_loaded(now);
            }
        }
        now = now + Nanos::from_millis(10);
        replica.timeout(now);
    }
    assert_eq!(acknowledged_at, [0, 20, 60, 140, 300, 620, 1_260, 2_260, 3_260]);
}
