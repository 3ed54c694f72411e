//! The handshake of a replica with its primary, one reply at a time. Replies are lines; empty lines between
//! them keep the connection alive.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};
use squall_resp::encode_command;

use super::ReplicaOptions;
use crate::primary::STREAM_BUFFER_CAPABILITY;
use crate::{Position, ReplId, ReplOffset};

/// The longest line of a handshake. A peer that sends a longer one is no primary, and must not fill the
/// memory. The longest lineage has to fit.
pub(super) const LINE_BYTES_MAX: usize = 12 * 1024;

/// `REPLCONF expect-node <identity>` begins every link within a cluster. Another node answers with the error
/// code [`WRONG_NODE`] and closes the connection. Any other error comes from a server that does not know the
/// option.
pub const EXPECT_NODE: &str = "expect-node";
pub const WRONG_NODE: &str = "WRONGNODE";

/// `REPLCONF lineage <text>` tells the primary where the replica's data comes from. A primary that knows the
/// option answers with [`LINEAGE`] and a text of its own. What these texts mean is the server's business.
pub const LINEAGE_OPTION: &str = "lineage";
pub const LINEAGE: &str = "LINEAGE";

/// The first byte of what a server with TLS answers to a client without.
const TLS_ALERT: u8 = 0x15;

/// Rejects the answer of a server that expects TLS at this port, and says what to set.
pub fn check_plaintext(answer: &[u8]) -> Result<(), String> {
    if answer.first() == Some(&TLS_ALERT) {
        return Err(
            "it speaks TLS at this port: set 'tls-replication yes', or name its other port".to_owned()
        );
    }
    Ok(())
}

/// The replies still expected from the primary.
#[derive(Debug)]
pub(super) struct Handshake {
    expected: VecDeque<PendingReply>,
}

#[derive(Debug)]
enum PendingReply {
    Ping,
    Auth,
    ExpectNode,
    /// `REPLCONF` with this option.
    Replconf(&'static str),
    Lineage,
    Psync {
        with_position: bool,
        failover: bool,
    },
    /// PSYNC with the keys that have changed here since the histories parted.
    Rewind,
}

/// A parsed reply.
#[derive(Debug)]
pub(super) enum HandshakeReply {
    /// The primary answers, so AUTH and REPLCONF may follow.
    Pong {
        wants_password: bool,
    },
    /// The reply to AUTH or to an option of REPLCONF; `is_last`: PSYNC may follow. An unknown option is no
    /// error.
    OptionAnswered {
        warning: Option<String>,
        is_last: bool,
    },
    /// The primary's lineage, which the server judges before PSYNC is sent.
    Lineage(String),
    FullResync(Position),
    /// The stream goes on. The primary may name its replication id, and after that its lineage.
    Continue(Option<ReplId>, Option<String>),
    /// The primary's history is another one. Its replication ids, and where each ends.
    Diverged(Vec<Position>),
    /// The keys that differ follow, as they are at this position.
    Rewind(Position),
    /// The server refuses to become a primary, for this reason.
    FailoverRefused(String),
}

impl Handshake {
    pub(super) fn new() -> Handshake {
        Handshake { expected: VecDeque::from([PendingReply::Ping]) }
    }

    pub(super) fn after_psync(with_position: bool) -> Handshake {
        Handshake { expected: VecDeque::from([PendingReply::Psync { with_position, failover: false }]) }
    }

    /// Encodes all commands between PING and PSYNC, to be sent at once. The replies come in the same order.
    pub(super) fn auth_and_replconf(&mut self, options: &ReplicaOptions, lineage: Option<&str>) -> Bytes {
        let mut bytes = BytesMut::new();
        let mut add = |reply, words: &[&[u8]]| {
            encode_command(&mut bytes, words.iter().copied());
            self.expected.push_back(reply);
        };
        match (&options.user, &options.password) {
            (_, None) => {}
            (None, Some(password)) => add(PendingReply::Auth, &[b"AUTH", password.as_bytes()]),
            (Some(user), Some(password)) => {
                add(PendingReply::Auth, &[b"AUTH", user.as_bytes(), password.as_bytes()])
            }
        }
        if let Some(node) = &options.expected_node {
            add(PendingReply::ExpectNode, &[b"REPLCONF", EXPECT_NODE.as_bytes(), node.as_bytes()]);
        }
        let port = options.listening_port.to_string();
        add(PendingReply::Replconf("listening-port"), &[b"REPLCONF", b"listening-port", port.as_bytes()]);
        if let Some(host) = &options.announced_host {
            add(PendingReply::Replconf("ip-address"), &[b"REPLCONF", b"ip-address", host.as_bytes()]);
        }
        let mut capabilities: Vec<&[u8]> =
            vec![b"REPLCONF", b"capa", b"eof", b"capa", b"psync2", b"capa", b"rewind"];
        if options.renamed_by_stream {
            capabilities.extend([&b"capa"[..], b"group"]);
        }
        if options.secures_on_request {
            capabilities.extend([&b"capa"[..], b"secure", b"capa", b"cross-shard"]);
        }
        let site = options.site.as_ref().map(|site| format!("site:{site}"));
        if let Some(site) = &site {
            capabilities.extend([&b"capa"[..], b"site", b"capa", site.as_bytes()]);
        }
        let stream_buffer = format!("{STREAM_BUFFER_CAPABILITY}{}", options.stream_buffer_bytes);
        if options.stream_buffer_bytes > 0 {
            capabilities.extend([&b"capa"[..], stream_buffer.as_bytes()]);
        }
        add(PendingReply::Replconf("capa"), &capabilities);
        add(PendingReply::Replconf("version"), &[b"REPLCONF", b"version", options.version.as_bytes()]);
        if let Some(lineage) = lineage {
            add(PendingReply::Lineage, &[b"REPLCONF", LINEAGE_OPTION.as_bytes(), lineage.as_bytes()]);
        }
        bytes.freeze()
    }

    pub(super) fn expect_psync(&mut self, with_position: bool, failover: bool) {
        self.expected.push_back(PendingReply::Psync { with_position, failover });
    }

    pub(super) fn expect_rewind(&mut self) {
        self.expected.push_back(PendingReply::Rewind);
    }

    /// Parses the next reply in `input`, if it is complete. An error ends the connection.
    pub(super) fn read(&mut self, input: &mut BytesMut) -> Result<Option<HandshakeReply>, String> {
        check_plaintext(input)?;
        let Some(line) = take_line(input)? else { return Ok(None) };
        let pending =
            self.expected.pop_front().ok_or_else(|| format!("it said {} unasked", quoted(&line)))?;
        let reply = match pending {
            PendingReply::Ping => parse_ping_reply(&line)?,
            PendingReply::Psync { failover: true, .. } if line.starts_with(b"-") => {
                HandshakeReply::FailoverRefused(quoted(&line))
            }
            PendingReply::Psync { with_position, .. } => parse_psync_reply(&line, with_position)?,
            PendingReply::Rewind => match line.strip_prefix(b"+REWIND ") {
                Some(words) => HandshakeReply::Rewind(
                    parse_position(words, b' ').ok_or_else(|| format!("it answered {}", quoted(&line)))?,
                ),
                None => parse_psync_reply(&line, false)?,
            },
            PendingReply::Auth if line.starts_with(b"-") => {
                return Err(format!(
                    "it answered {} to AUTH: correct 'masterauth', and 'masteruser' if it has users",
                    quoted(&line)
                ));
            }
            // This node is not the primary that the cluster has named, and its dataset must not replace this
            // one. Any other error only means that the server does not know the option.
            PendingReply::ExpectNode if line[1..].starts_with(WRONG_NODE.as_bytes()) => {
                return Err("another node answers at its address".to_owned());
            }
            PendingReply::Auth | PendingReply::ExpectNode => {
                HandshakeReply::OptionAnswered { warning: None, is_last: self.expected.is_empty() }
            }
            PendingReply::Lineage => match line[1..].strip_prefix(LINEAGE.as_bytes()) {
                Some(text) => {
                    HandshakeReply::Lineage(String::from_utf8_lossy(text.trim_ascii()).into_owned())
                }
                None => HandshakeReply::OptionAnswered { warning: None, is_last: true },
            },
            // An older primary may not know an option. Replication works without it.
            PendingReply::Replconf(option) => {
                let refused = line.starts_with(b"-");
                let warning =
                    refused.then(|| format!("the primary does not know {option}: {}", quoted(&line)));
                HandshakeReply::OptionAnswered { warning, is_last: self.expected.is_empty() }
            }
        };
        Ok(Some(reply))
    }
}

/// Takes one line without its end, and skips empty ones before it; `None` while the line is incomplete.
pub(super) fn take_line(input: &mut BytesMut) -> Result<Option<Bytes>, String> {
    loop {
        let Some(end) = input.iter().take(LINE_BYTES_MAX).position(|byte| *byte == b'\n') else {
            return if input.len() >= LINE_BYTES_MAX {
                Err(format!("it sent {LINE_BYTES_MAX} bytes without the end of a line"))
            } else {
                Ok(None)
            };
        };
        let mut line = input.split_to(end + 1);
        line.truncate(end);
        if line.ends_with(b"\r") {
            line.truncate(end - 1);
        }
        if !line.is_empty() {
            return Ok(Some(line.freeze()));
        }
    }
}

/// A line of the primary for the log.
pub(super) fn quoted(line: &[u8]) -> String {
    const SHOWN_BYTES_MAX: usize = 120;
    format!("\"{}\"", line[..line.len().min(SHOWN_BYTES_MAX)].escape_ascii())
}

/// Parses the reply to PING. It is sent before AUTH, so a refusal for lack of rights also shows a running
/// primary. A replica without a link may refuse PING, and still has to be asked whom it waits for. A primary that
/// starts refuses it too, and waits for this replica's lineage.
fn parse_ping_reply(line: &[u8]) -> Result<HandshakeReply, String> {
    let accepted =
        [&b"+"[..], b"-NOAUTH", b"-NOPERM", b"-MASTERDOWN", b"-LOADING", b"-ERR operation not permitted"];
    if accepted.iter().any(|start| line.starts_with(start)) {
        Ok(HandshakeReply::Pong { wants_password: line.starts_with(b"-NOAUTH") })
    } else {
        Err(format!("it answered {} to PING", quoted(line)))
    }
}

/// Parses the reply to PSYNC. `+CONTINUE` and `+DIVERGED` are valid only if the request named a position:
/// without one there is no dataset that the stream could continue.
fn parse_psync_reply(line: &[u8], with_position: bool) -> Result<HandshakeReply, String> {
    let unexpected = || format!("it answered {} to PSYNC", quoted(line));
    let mut words = line.split(|byte| *byte == b' ');
    match words.next() {
        Some(b"+FULLRESYNC") => {
            let position = parse_position(&line[b"+FULLRESYNC ".len().min(line.len())..], b' ');
            Ok(HandshakeReply::FullResync(position.ok_or_else(unexpected)?))
        }
        Some(b"+DIVERGED") if with_position => {
            let ids: Option<Vec<Position>> = words.map(|word| parse_position(word, b':')).collect();
            Ok(HandshakeReply::Diverged(ids.ok_or_else(unexpected)?))
        }
        Some(b"+CONTINUE") if with_position => match words.next() {
            None => Ok(HandshakeReply::Continue(None, None)),
            Some(id) => {
                let id = ReplId::parse(id).ok_or_else(unexpected)?;
                let lineage = words.next().map(|text| String::from_utf8_lossy(text).into_owned());
                Ok(HandshakeReply::Continue(Some(id), lineage))
            }
        },
        // A crash in the middle of FAILOVER can leave two servers that follow each other.
        Some(b"-NOMASTERLINK") if line.ends_with(b"not connected with my master") => Err(format!(
            "{}. If it follows this server in turn, one of the two has to be promoted",
            unexpected()
        )),
        _ => Err(unexpected()),
    }
}

/// Parses a replication id and an offset, and ignores any further words.
fn parse_position(text: &[u8], separator: u8) -> Option<Position> {
    let mut words = text.split(|byte| *byte == separator);
    let id = words.next().and_then(ReplId::parse)?;
    let offset = words.next().and_then(parse_offset)?;
    Some(Position { id, offset })
}

/// Offsets are parsed as signed numbers, so that adding to any of them cannot overflow.
fn parse_offset(word: &[u8]) -> Option<ReplOffset> {
    let offset: i64 = std::str::from_utf8(word).ok()?.parse().ok()?;
    u64::try_from(offset).ok().map(ReplOffset)
}

#[cfg(test)]
mod tests {
    use squall_clock::Nanos;

    use super::*;

    fn options(user: Option<&str>, password: Option<&str>) -> ReplicaOptions {
        ReplicaOptions {
            host: "primary".to_owned(),
            port: 6379,
            user: user.map(str::to_owned),
            password: password.map(str::to_owned),
            listening_port: 6380,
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
        }
    }

    /// Runs a handshake with these replies, and returns the last one.
    fn run_handshake(
        options: &ReplicaOptions,
        replies: &str,
        with_position: bool,
    ) -> Result<HandshakeReply, String> {
        let mut handshake = Handshake::new();
        let mut input = BytesMut::from(replies);
        loop {
            match handshake.read(&mut input)?.expect("the replies are complete") {
                HandshakeReply::Pong { .. } => _ = handshake.auth_and_replconf(options, None),
                HandshakeReply::OptionAnswered { is_last: true, .. } => {
                    handshake.expect_psync(with_position, false)
                }
                HandshakeReply::OptionAnswered { is_last: false, .. } => {}
                reply => return Ok(reply),
            }
        }
    }

    #[test]
    fn auth_and_replconf_contain_the_options() {
        let sent = |user, password| {
            let bytes = Handshake::new().auth_and_replconf(&options(user, password), None);
            let words: Vec<_> = bytes.split(|byte| b"\r\n".contains(byte)).collect();
            let words = words
                .iter()
                .map(|word| String::from_utf8_lossy(word))
                .filter(|word| !word.is_empty() && !word.starts_with(['*', '$']));
            words.collect::<Vec<_>>().join(" ")
        };
        let rest = "REPLCONF listening-port 6380 REPLCONF ip-address 10.0.0.7 REPLCONF capa eof capa psync2 capa rewind \
                    REPLCONF version 8.2.1";
        assert_eq!(sent(None, None), rest);
        assert_eq!(sent(None, Some("secret")), format!("AUTH secret {rest}"));
        assert_eq!(sent(Some("me"), Some("secret")), format!("AUTH me secret {rest}"));
        assert_eq!(sent(Some("me"), None), rest);
    }

    #[test]
    fn replies_continue_the_handshake_or_end_it() {
        let id = "ab".repeat(20);
        let plain = options(None, None);
        let full =
            format!("+PONG\r\n+OK\r\n+OK\r\n-ERR no eof\r\n-ERR no version\r\n\n\n+FULLRESYNC {id} 12\r\n");
        let position =
            Position { id: ReplId::parse(id.as_bytes()).expect("forty digits"), offset: ReplOffset(12) };
        assert!(
            matches!(run_handshake(&plain, &full, false), Ok(HandshakeReply::FullResync(at)) if at == position)
        );

        let accepted = "-NOAUTH Authentication required.\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n";
        let secret = options(None, Some("secret"));
        let psync_reply = |reply: &str| run_handshake(&secret, &format!("{accepted}{reply}\r\n"), true);
        assert!(matches!(psync_reply("+CONTINUE"), Ok(HandshakeReply::Continue(None, None))));
        assert!(
            matches!(psync_reply(&format!("+CONTINUE {id}")), Ok(HandshakeReply::Continue(Some(other), None)) if other == position.id)
        );
        for refusal in
            ["-NOMASTERLINK no", "-LOADING", "-ERR", "+OK", "+CONTINUE x", "+FULLRESYNC", "garbage"]
        {
            assert!(psync_reply(refusal).is_err(), "{refusal}");
        }
        assert!(
            run_handshake(&secret, &format!("{accepted}+CONTINUE\r\n"), false).is_err(),
            "nothing to continue"
        );
        let wrong = "+PONG\r\n-WRONGPASS invalid username-password pair\r\n";
        let reason = run_handshake(&secret, wrong, false).expect_err("the password is wrong");
        assert!(reason.contains("WRONGPASS"), "{reason}");
        assert!(run_handshake(&plain, "-ERR unknown command\r\n", false).is_err(), "it does not know PING");
    }
}
