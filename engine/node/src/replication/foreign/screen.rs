//! Reads the stream before a replica of another make gets it, and clears it unit by unit. A transaction is cleared as a whole,
//! so the replica never has a part of one.

use bytes::{Buf, Bytes, BytesMut};
use squall_commands::readers::{Obstacle, Verdict};
use squall_commands::{Engine, database_selected_by};
use squall_replication::{ReplOffset, ReplicaKey};
use squall_resp::{Limits, Parsed, RequestParser};

use super::Stage;
use crate::effect::Effects;
use crate::replication::Replication;
use crate::slice;

/// A buffer that a long command has enlarged beyond this is given back.
const KEPT_BYTES_MAX: usize = 4 * slice::BYTES;
/// The length of a PING with an empty text. Each write is longer.
const PADDING_BYTES_MIN: usize = 20;

pub(super) struct StreamReader {
    parser: RequestParser,
    /// The bytes from `parsed` on that have been taken from the backlog.
    input: BytesMut,
    parsed: ReplOffset,
    /// The database that is selected at `parsed`. Before the first SELECT, it is the one at the end of the stream.
    db: usize,
    is_in_transaction: bool,
}

impl StreamReader {
    pub fn starting_at(offset: ReplOffset, db: usize) -> StreamReader {
        let (parser, input) = (RequestParser::new(), BytesMut::new());
        StreamReader { parser, input, parsed: offset, db, is_in_transaction: false }
    }

    fn end(&self) -> ReplOffset {
        ReplOffset(self.parsed.0 + self.input.len() as u64)
    }
}

impl Replication {
    /// Reads a slice of the stream for a replica. Returns true if more is left.
    pub(super) fn screen_stream(&mut self, engine: &Engine, effects: &mut Effects, key: ReplicaKey) -> bool {
        // The replica has been disconnected, and the backlog is no longer kept for it.
        if self.primary.sent_up_to(key).is_none() {
            return false;
        }
        let Some(replica) = self.foreign.replicas.get_mut(&key) else { return false };
        let Stage::Streaming(identity, stream) = &mut replica.stage else { return false };
        let backlog = self.primary.backlog().expect("a replica reads it");
        let stream_end = backlog.end();
        if stream.end() == stream_end {
            return false;
        }
        let mut room = slice::BYTES;
        for piece in backlog.pieces(stream.end()) {
            let taken = piece.len().min(room);
            stream.input.extend_from_slice(&piece[..taken]);
            room -= taken;
            if room == 0 {
                break;
            }
        }
        let mut failure = None;
        while let Ok(Parsed::Command { consumed } | Parsed::Empty { consumed }) =
            stream.parser.parse(&stream.input, &Limits::OF_SERVERS)
        {
            let args = stream.parser.args(&stream.input);
            let name = args.get(0).unwrap_or_default();
            stream.is_in_transaction |= name.eq_ignore_ascii_case(b"multi");
            stream.is_in_transaction &= !name.eq_ignore_ascii_case(b"exec");
            let selected = database_selected_by(&engine.data, args);
            stream.db = selected.unwrap_or(stream.db);
            let verdict =
                match selected.and_then(|db| identity.reader.objection_to_database(&engine.config, db)) {
                    Some(cause) => Verdict::Fails { key: None, cause },
                    None if args.is_empty() => Verdict::Applies,
                    None => identity.reader.judge(args),
                };
            match verdict {
                Verdict::Dispensable if consumed >= PADDING_BYTES_MIN => {
                    self.primary.substitute(key, stream.parsed, padding_of(consumed));
                }
                // An unknown command makes the replica skip its whole transaction.
                Verdict::Dispensable if stream.is_in_transaction => {
                    let cause = format!("{} has no command {}", identity.reader, name.escape_ascii());
                    failure = Some(Obstacle { db: stream.db, key: Vec::new(), cause });
                }
                Verdict::Fails { key, cause } => {
                    failure = Some(Obstacle { db: stream.db, key: key.unwrap_or_default(), cause });
                }
                Verdict::Applies | Verdict::Dispensable => {}
            }
            if failure.is_some() {
                break;
            }
            stream.input.advance(consumed);
            stream.parsed.0 += consumed as u64;
            if !stream.is_in_transaction {
                self.primary.clear_stream(key, stream.parsed);
            }
        }
        if stream.input.is_empty() && stream.input.try_reclaim(KEPT_BYTES_MAX) {
            stream.input = BytesMut::new();
        }
        let has_more = stream.end() < stream_end;
        let Some(obstacle) = failure else { return has_more };
        let address = replica.address.clone();
        let what = self.foreign.exclude(engine, &address, obstacle);
        self.primary.disconnect(key, &format!("it cannot apply a write to {what}. It needs a full sync"));
        self.forget_foreign_replica(engine, effects, key);
        false
    }
}

/// Commands without effect that have `len` bytes in all. The replica's offset has to advance as this server's does.
fn padding_of(len: usize) -> Bytes {
    const PING: &str = "*1\r\n$4\r\nPING\r\n";
    const DBSIZE: &str = "*1\r\n$6\r\nDBSIZE\r\n";
    const PING_WITH_TEXT: &str = "*2\r\n$4\r\nPING\r\n";
    let last_command_of = |len: usize| {
        if len == DBSIZE.len() {
            return Some(DBSIZE.to_owned());
        }
        // The text is framed by `$`, its length and two line ends.
        let rest = len.checked_sub(PING_WITH_TEXT.len() + 5)?;
        let text_len =
            (rest.saturating_sub(20)..rest).find(|text_len| text_len + text_len.to_string().len() == rest)?;
        Some(format!("{PING_WITH_TEXT}${text_len}\r\n{}\r\n", "-".repeat(text_len)))
    };
    // A length at which the text's own length gains a digit needs a second command.
    let padding = last_command_of(len)
        .or_else(|| Some(PING.to_owned() + &last_command_of(len.checked_sub(PING.len())?)?));
    Bytes::from(padding.expect("each length from the least one on has a padding"))
}

#[cfg(test)]
mod tests {
    use squall_commands::readers::portable::for_each_command;

    use super::*;

    #[test]
    fn padding_has_the_length_of_any_command() {
        for len in PADDING_BYTES_MIN..12_000 {
            let padding = padding_of(len);
            assert_eq!(padding.len(), len);
            let mut encoded = BytesMut::new();
            for_each_command(&padding, |command| {
                assert!(matches!(command[0], b"PING" | b"DBSIZE"));
                squall_resp::encode_command(&mut encoded, command.iter().copied());
            });
            assert_eq!(encoded, padding);
        }
    }
}
