//! A primary that sends arbitrary bytes. The node does not crash, keeps its data, and uses bounded memory.

use bytes::BytesMut;
use proptest::prelude::*;
use squall_clock::{Nanos, Now};
use squall_node::{Config, DiskDone, DiskError, Effect, LinkId, Node, NodeOptions, ProcessInfo};
use squall_resp::{Value, decode};

use crate::common::{START, gathered};

/// A node with a primary, and the link that it has asked for.
struct Follower {
    node: Node,
    now: Now,
    link: Option<LinkId>,
    input: BytesMut,
}

impl Follower {
    fn new() -> Follower {
        let args = ["--replicaof", "primary 1", "--save", "", "--enable-debug-command", "yes"];
        let args: Vec<String> = args.iter().map(|word| word.to_string()).collect();
        let config =
            Config::from_command_line(&args, &mut |path| Err(path.to_owned())).expect("right settings");
        let options = NodeOptions { config, seed: [3; 32], environment: ProcessInfo::default() };
        let node = Node::new(options, START);
        let mut follower = Follower { node, now: START, link: None, input: BytesMut::new() };
        // It loads an empty dataset, then connects.
        follower.carry_out();
        follower.advance(0);
        assert!(follower.link.is_some());
        follower
    }

    fn advance(&mut self, millis: u64) {
        self.now.mono = self.now.mono + Nanos::from_millis(millis);
        self.now.unix_us += millis * 1_000;
        self.node.timeout(self.now);
        self.carry_out();
    }

    fn say(&mut self, bytes: &[u8]) {
        if let Some(link) = self.link {
            self.input.extend_from_slice(bytes);
            self.node.link_data(link, &mut self.input, self.now);
            self.carry_out();
        }
    }

    fn carry_out(&mut self) {
        while let Some(effect) = self.node.poll_effect() {
            match effect {
                Effect::Connect { link, .. } => {
                    self.link = Some(link);
                    self.input.clear();
                    self.node.link_opened(link, "here:1".to_owned(), self.now);
                }
                Effect::CloseLink(link) if self.link == Some(link) => self.link = None,
                Effect::Disk(request) => {
                    let missing =
                        DiskError { kind: std::io::ErrorKind::NotFound, message: "none".to_owned() };
                    let done = DiskDone { ticket: request.ticket, result: Err(missing) };
                    self.node.disk_done(done, self.now);
                }
                _ => {}
            }
        }
    }

    fn ask(&mut self, line: &str) -> Value {
        let client = self.node.client_opened("127.0.0.1:5".into(), "127.0.0.1:6".into(), self.now);
        self.node.client_data(client, &mut BytesMut::from(format!("{line}\r\n").as_bytes()), self.now);
        let mut slices = [std::io::IoSlice::new(&[]); 8];
        let filled = self.node.output_slices(client, &mut slices);
        let reply = gathered(&slices[..filled], usize::MAX);
        self.node.client_closed(client, self.now);
        decode(&reply).expect("well-formed").unwrap_or_else(|| panic!("no answer to {line}")).0
    }
}

/// What the primary sends at once.
#[derive(Clone)]
struct Saying(Vec<u8>);

impl std::fmt::Debug for Saying {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "\"{}\"", self.0.escape_ascii())
    }
}

fn saying() -> impl Strategy<Value = Saying> {
    let id = "ab".repeat(20);
    // An empty dataset as Redis writes it, without a checksum.
    let empty = b"REDIS0010\xff\0\0\0\0\0\0\0\0";
    let framed = [format!("${}\r\n", empty.len()).as_bytes(), empty].concat();
    let marked = [format!("$EOF:{id}\r\n").as_bytes(), empty, id.as_bytes()].concat();
    let known: Vec<Vec<u8>> = [
        "+PONG\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n".to_owned(),
        format!("+PONG\r\n+OK\r\n+OK\r\n+OK\r\n+LINEAGE standing=leads lineage={id}:7:7:0:-\r\n"),
        "+PONG\r\n+OK\r\n+OK\r\n+OK\r\n+LINEAGE standing=waits waits-for=a,b\r\n".to_owned(),
        format!("+CONTINUE {id} {id}:18446744073709551615:9:0:18446744073709551615s\r\n"),
        "-ERR no\r\n".to_owned(),
        "\n".to_owned(),
        format!("+FULLRESYNC {id} 7\r\n"),
        format!("+FULLRESYNC {id} 9223372036854775807\r\n"),
        "+CONTINUE\r\n".to_owned(),
        format!("+CONTINUE {id}\r\n"),
        format!("+DIVERGED {id}:0 {id}:7\r\n"),
        format!("+REWIND {id} 7\r\n"),
        "*3\r\n$8\r\nREPLCONF\r\n$6\r\nREWIND\r\n$1\r\n0\r\n".to_owned(),
        "$100\r\nREDIS0010\n".to_owned(),
        "$18446744073709551615\r\nREDIS9999".to_owned(),
        "*1\r\n$4\r\nPING\r\n".to_owned(),
        "*3\r\n$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n".to_owned(),
        "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n".to_owned(),
        "*1\r\n$5\r\nMULTI\r\n".to_owned(),
        "*1\r\n$4\r\nEXEC\r\n".to_owned(),
        "*3\r\n$9\r\nREPLICAOF\r\n$2\r\nNO\r\n$3\r\nONE\r\n".to_owned(),
        "*3\r\n$5\r\nPSYNC\r\n$1\r\n?\r\n$2\r\n-1\r\n".to_owned(),
        "*3\r\n$4\r\nWAIT\r\n$1\r\n1\r\n$1\r\n0\r\n".to_owned(),
        "*2\r\n$6\r\nSELECT\r\n$3\r\n999\r\n".to_owned(),
        "*3\r\n$6\r\nCLIENT\r\n$4\r\nKILL\r\n$4\r\nTYPE\r\n".to_owned(),
        "*4\r\n$6\r\nCLIENT\r\n$4\r\nKILL\r\n$4\r\nTYPE\r\n$6\r\nmaster\r\n".to_owned(),
        "*2\r\n$6\r\nCLIENT\r\n$2\r\nID\r\n".to_owned(),
        "*1\r\n$7\r\nMONITOR\r\n".to_owned(),
        "*1\r\n$5\r\nRESET\r\n".to_owned(),
        "*1\r\n$4\r\nQUIT\r\n".to_owned(),
        "*1\r\n$6\r\nBGSAVE\r\n".to_owned(),
        "*2\r\n$5\r\nDEBUG\r\n$6\r\nRELOAD\r\n".to_owned(),
        "*1\r\n$8\r\nFLUSHALL\r\n".to_owned(),
        "*2\r\n$5\r\nHELLO\r\n$1\r\n3\r\n".to_owned(),
        "*4\r\n$6\r\nCLIENT\r\n$5\r\nPAUSE\r\n$4\r\n1000\r\n$3\r\nALL\r\n".to_owned(),
        "*1000000\r\n$3".to_owned(),
        "*1\r\n$500000000\r\nabc".to_owned(),
    ]
    .into_iter()
    .map(String::into_bytes)
    .chain([framed, marked])
    .collect();
    prop_oneof![
        9 => prop::sample::select(known),
        1 => prop::collection::vec(any::<u8>(), 1..60),
    ]
    .prop_map(Saying)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, ..ProptestConfig::default() })]

    #[test]
    fn a_primary_may_say_anything(
        sayings in prop::collection::vec((saying(), prop_oneof![Just(0u64), 1u64..3_000]), 1..60),
        greeted in any::<bool>(),
    ) {
        let mut follower = Follower::new();
        if greeted {
            let id = "ab".repeat(20);
            follower.say(b"+PONG\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n");
            follower.say(format!("+FULLRESYNC {id} 5\r\n$18\r\nREDIS0010").as_bytes());
            follower.say(b"\xff\0\0\0\0\0\0\0\0");
            let Value::Array(role) = follower.ask("ROLE") else { panic!("ROLE is an array") };
            prop_assert_eq!(&role[3], &crate::common::bulk("connected"));
        }
        for (saying, millis) in sayings {
            follower.say(&saying.0);
            follower.advance(millis);
            prop_assert!(follower.input.len() < 13_000, "{} bytes wait", follower.input.len());
        }
        // The stream may have paused the clients.
        follower.advance(2_000);
        prop_assert_eq!(follower.ask("PING"), Value::Simple("PONG".into()));
        prop_assert!(matches!(follower.ask("INFO"), Value::Bulk(_)));
        let Value::Array(role) = follower.ask("ROLE") else { panic!("ROLE is an array") };
        prop_assert_eq!(&role[0], &crate::common::bulk("slave"), "nobody but an operator changes the role");
        prop_assert!(follower.node.poll_timeout().is_some());
    }
}

/// A link that broke in the middle of a command: the incomplete command was read again with each acknowledgement of the
/// replica, and counted as a sign of life, so the replica never reconnected.
#[test]
fn half_a_word_shown_again_is_no_sign_of_life() {
    let mut follower = Follower::new();
    let first = follower.link;
    follower.say(b"+PO");
    for _ in 0..59 {
        follower.advance(1_000);
        follower.say(b"");
    }
    assert_eq!(follower.link, first);
    follower.advance(1_000);
    follower.say(b"");
    assert_ne!(follower.link, first);
}
