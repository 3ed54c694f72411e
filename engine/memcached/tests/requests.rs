//! Properties of the decoder. What replies say is compared with Memcached's in the tests of the server.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use squall_memcached::{Decoder, Expiry, Item, Limits, Operation, Outcome, Request};
use squall_resp::{Output, OwnedArgs};

const LIMITS: Limits =
    Limits { value_bytes_max: 20, keys_bytes_max: 4096, keys_per_call: 2, is_authenticated: true };

/// The requests in `input` if it arrives in pieces of this size, and the most bytes that had to be kept.
fn decode(input: &[u8], piece: usize, limits: &Limits) -> (Vec<String>, usize) {
    let (mut decoder, mut command, mut requests) = (Decoder::default(), OwnedArgs::default(), Vec::new());
    let (mut start, mut end, mut kept) = (0, 0, 0);
    while end < input.len() {
        end = input.len().min(end + piece);
        while let Some(decoded) = decoder.decode(&input[start..end], limits) {
            assert!(decoded.consumed > 0);
            start += decoded.consumed;
            match decoded.request {
                Request::Skipped => {}
                Request::Call(call) => {
                    call.write(&mut command);
                    let operation = Operation::parse(command.as_args().at(1)).expect("a head");
                    assert_eq!(operation.command(), call.command);
                    for outcome in [Outcome::Done(&Item::default()), Outcome::Missing, Outcome::Exists] {
                        operation.reply(b"key", outcome, &mut Output::new());
                    }
                    let words = command.as_args().iter().map(|word| word.escape_ascii().to_string());
                    requests.push(words.collect::<Vec<_>>().join("/"));
                }
                other => requests.push(format!("{other:?}")),
            }
            if decoded.closes {
                return (requests, kept);
            }
        }
        kept = kept.max(end - start);
    }
    (requests, kept)
}

fn text() -> impl Strategy<Value = Vec<u8>> {
    let names =
        "get gets gat gats set add cas append incr delete touch flush_all stats mg ms md ma me mn other";
    let words =
        "k YQ== 0 1 2 30 -1 99999999999999999999 noreply ... b q v k t N30 T-1 R C7 MA MD I O\u{e9} \r";
    let list = |text: &'static str| select(text.split(' ').collect::<Vec<_>>());
    let line = (
        list(names),
        vec(list(words), 0..7),
        select(&["\r\n", "\n", " \r\n", "\r\nx\r\n", "\r\nxy\r\n"][..]),
    );
    let line = line.prop_map(|(name, words, end)| format!("{name} {}{end}", words.join(" ")));
    vec(line, 0..12).prop_map(|lines| lines.concat().into_bytes())
}

fn binary() -> impl Strategy<Value = Vec<u8>> {
    let lengths = select(
        &[(0u8, 0u8, 0u8), (0, 1, 0), (4, 1, 0), (4, 0, 0), (8, 2, 3), (8, 1, 40), (0, 5, 9), (20, 1, 0)][..],
    );
    let packet = (0..0x26u8, lengths, any::<u8>()).prop_map(|(opcode, (extras, key, value), filler)| {
        let mut packet = vec![0x80, opcode, 0, key, extras, 0, 0, 0, 0, 0, 0, extras + key + value];
        packet.resize(24 + usize::from(extras + key + value), filler);
        packet
    });
    vec(packet, 0..6).prop_map(|packets| packets.concat())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2_000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn where_the_input_is_cut_does_not_matter(
        input in prop_oneof![text(), binary(), vec(any::<u8>(), 0..100)],
        piece in 1..40usize,
        is_authenticated: bool,
    ) {
        let limits = Limits { is_authenticated, ..LIMITS };
        prop_assert_eq!(decode(&input, piece, &limits).0, decode(&input, input.len(), &limits).0);
    }

    #[test]
    fn only_a_client_that_has_logged_in_reaches_the_server(input in prop_oneof![text(), binary()]) {
        let (requests, _) = decode(&input, 7, &Limits { is_authenticated: false, ..LIMITS });
        prop_assert!(requests.iter().all(|request| request.starts_with("Answer") || request.starts_with("Login")));
    }

    #[test]
    fn any_head_is_read_or_refused(head in prop_oneof![text(), binary(), vec(any::<u8>(), 0..50)], len in 0..60usize) {
        if let Some(operation) = Operation::parse(&head[..len.min(head.len())]) {
            operation.reply(b"key", Outcome::Done(&Item::default()), &mut Output::new());
        }
    }
}

#[test]
fn requests_become_commands() {
    let input = b"set k 1 0 2\r\nhi\r\ngats 5 a b  c \r\nmg YQ== b N9\r\nflush_all 9\n";
    let commands = [
        "mc.set/set k 1 0 2/k/hi",
        "mc.touch/gats 5 .../a/b",
        "mc.touch/gats 5/c",
        "mc.lease/mg YQ== b N9/a",
        "mc.flush/flush_all 9",
    ];
    assert_eq!(decode(input, 3, &LIMITS).0, commands);
}

#[test]
fn what_is_too_long_is_not_kept() {
    let long = "x".repeat(100_000);
    let (requests, kept) = decode(format!("set k 0 0 100000\r\n{long}\r\nmn\r\n").as_bytes(), 100, &LIMITS);
    assert_eq!(
        (&requests[..], kept),
        (&["mc.set/set k 0 0 100000/k".to_owned(), "Answer(Noop)".to_owned()][..], 0)
    );
    for (start, is_authenticated, kept_max) in
        [("set ", true, 2048), ("get ", true, 4096), ("get ", false, 2048)]
    {
        let limits = Limits { is_authenticated, ..LIMITS };
        let (requests, kept) = decode(format!("{start}{long}\r\nmn\r\n").as_bytes(), 100, &limits);
        assert_eq!(requests, ["Answer(Refused(Garbage))"]);
        assert!((kept_max - 100..=kept_max).contains(&kept), "{start}: {kept}");
    }
}

#[test]
fn expiry_times_beyond_thirty_days_are_unix_times() {
    let times = [0, -1, 1, 2_592_000, 2_592_001, i64::MAX].map(|time| Expiry(time).resolve(7));
    assert_eq!(
        times,
        [None, Some(0), Some(1_007), Some(2_592_000_007), Some(2_592_001_000), Some(i64::MAX as u64)]
    );
}
