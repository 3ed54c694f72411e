//! The messages between source and target: arguments of `CLUSTER SYNCSLOTS`, and the lines that answer it.

use crate::slots::{Slot, SlotSet};
use crate::{Epoch, JobId, NodeId};

/// Longest text of an error that is repeated in a status.
const REASON_CHARACTERS_MAX: usize = 200;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MigrationMessage {
    /// The source begins an attempt.
    Establish {
        job: JobId,
        source: NodeId,
        slots: SlotSet,
    },
    /// All keys and writes of the slots have been sent.
    Complete,
    /// The source no longer claims the slots, and the target may take them.
    Grant,
    /// A target whose operator has ordered an import asks the source to begin.
    Request {
        job: JobId,
        target: NodeId,
        slots: SlotSet,
    },
    /// Either end asks what has become of slots that may have been granted.
    Outcome {
        asker: NodeId,
        slots: SlotSet,
    },
    /// The reply to ESTABLISH or REQUEST: the migration may go on.
    Accepted,
    /// The reply to COMPLETE: the target has secured its copy.
    Ready,
    /// The owner of the slots and its epoch.
    Owned {
        owner: NodeId,
        epoch: Epoch,
    },
    /// The slots were granted to the asking shard, which takes them.
    Yours,
    /// This shard does not own the slots, and will not take them unless they are granted again.
    NotMine,
    Refused(String),
}

impl MigrationMessage {
    /// Encodes a request as the arguments of `CLUSTER SYNCSLOTS`, and a reply as the words of its line.
    pub fn to_args(&self) -> Vec<String> {
        let with_slots = |head: Vec<String>, slots: &SlotSet| {
            let ranges = slots.ranges().iter();
            let numbers = ranges.flat_map(|(first, last)| [first.to_string(), last.to_string()]);
            head.into_iter().chain(numbers).collect()
        };
        let word = |text: &str| text.to_owned();
        match self {
            MigrationMessage::Establish { job, source, slots } => {
                with_slots(vec![word("ESTABLISH"), job.to_string(), source.to_string()], slots)
            }
            MigrationMessage::Complete => vec![word("COMPLETE")],
            MigrationMessage::Grant => vec![word("GRANT")],
            MigrationMessage::Request { job, target, slots } => {
                with_slots(vec![word("REQUEST"), job.to_string(), target.to_string()], slots)
            }
            MigrationMessage::Outcome { asker, slots } => {
                with_slots(vec![word("OUTCOME"), asker.to_string()], slots)
            }
            MigrationMessage::Accepted => vec![word("ACCEPTED")],
            MigrationMessage::Ready => vec![word("READY")],
            MigrationMessage::Owned { owner, epoch } => {
                vec![word("OWNED"), owner.to_string(), epoch.to_string()]
            }
            MigrationMessage::Yours => vec![word("YOURS")],
            MigrationMessage::NotMine => vec![word("NOTMINE")],
            MigrationMessage::Refused(reason) => vec![reason.clone()],
        }
    }

    /// Parses the arguments of `CLUSTER SYNCSLOTS`.
    pub fn parse_request(words: &[&[u8]]) -> Option<MigrationMessage> {
        let (verb, rest) = words.split_first()?;
        Some(match (verb.to_ascii_uppercase().as_slice(), rest) {
            (b"ESTABLISH", [job, source, slots @ ..]) => MigrationMessage::Establish {
                job: JobId::parse(job)?,
                source: NodeId::parse(source)?,
                slots: parse_slots(slots)?,
            },
            (b"COMPLETE", []) => MigrationMessage::Complete,
            (b"GRANT", []) => MigrationMessage::Grant,
            (b"REQUEST", [job, target, slots @ ..]) => MigrationMessage::Request {
                job: JobId::parse(job)?,
                target: NodeId::parse(target)?,
                slots: parse_slots(slots)?,
            },
            (b"OUTCOME", [asker, slots @ ..]) => {
                MigrationMessage::Outcome { asker: NodeId::parse(asker)?, slots: parse_slots(slots)? }
            }
            _ => return None,
        })
    }

    /// Parses a reply with its RESP type byte.
    pub fn parse_reply(line: &[u8]) -> MigrationMessage {
        let refused = |text: &[u8]| {
            let text = String::from_utf8_lossy(text);
            MigrationMessage::Refused(text.chars().take(REASON_CHARACTERS_MAX).collect())
        };
        let Some(text) = line.strip_prefix(b"+") else {
            return refused(line.strip_prefix(b"-").unwrap_or(line));
        };
        let words: Vec<&[u8]> = text.split(|byte| *byte == b' ').collect();
        let owned = |owner: &[u8], epoch: &[u8]| {
            let epoch = std::str::from_utf8(epoch).ok()?.parse().ok()?;
            Some(MigrationMessage::Owned { owner: NodeId::parse(owner)?, epoch: Epoch(epoch) })
        };
        match words.as_slice() {
            [b"ACCEPTED"] => MigrationMessage::Accepted,
            [b"READY"] => MigrationMessage::Ready,
            [b"OWNED", owner, epoch] => owned(owner, epoch).unwrap_or_else(|| refused(text)),
            [b"YOURS"] => MigrationMessage::Yours,
            [b"NOTMINE"] => MigrationMessage::NotMine,
            _ => refused(text),
        }
    }
}

/// Parses pairs of first and last slots; there must be at least one pair.
pub fn parse_slots(words: &[&[u8]]) -> Option<SlotSet> {
    let number = |text: &[u8]| Slot::checked(std::str::from_utf8(text).ok()?.parse().ok()?);
    let range = |pair: &[&[u8]]| {
        let [first, last] = pair else { return None };
        let range = (number(first)?, number(last)?);
        (range.0 <= range.1).then_some(range)
    };
    let slots: SlotSet = words.chunks(2).map(range).collect::<Option<_>>()?;
    (!slots.is_empty()).then_some(slots)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn messages_are_parsed_as_they_were_written() {
        let slots: SlotSet = [1, 2, 3, 9, 16_383].into_iter().filter_map(Slot::checked).collect();
        let job = JobId::parse(&[b'a'; 40]).expect("a valid id");
        let node = NodeId::parse(&[b'b'; 40]).expect("a valid id");
        for message in [
            MigrationMessage::Establish { job, source: node, slots: slots.clone() },
            MigrationMessage::Complete,
            MigrationMessage::Grant,
            MigrationMessage::Request { job, target: node, slots: slots.clone() },
            MigrationMessage::Outcome { asker: node, slots },
        ] {
            let text = message.to_args();
            let parts: Vec<&[u8]> = text.iter().map(String::as_bytes).collect();
            assert_eq!(MigrationMessage::parse_request(&parts), Some(message));
        }
        for message in [
            MigrationMessage::Accepted,
            MigrationMessage::Ready,
            MigrationMessage::Owned { owner: node, epoch: Epoch(7) },
            MigrationMessage::Yours,
            MigrationMessage::NotMine,
        ] {
            assert_eq!(
                MigrationMessage::parse_reply(format!("+{}", message.to_args().join(" ")).as_bytes()),
                message
            );
        }
        assert_eq!(MigrationMessage::parse_reply(b"-ERR no"), MigrationMessage::Refused("ERR no".into()));
    }

    proptest! {
        #[test]
        fn nonsense_is_refused(words in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..50), 0..8)) {
            let parts: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
            let _ = MigrationMessage::parse_request(&parts);
            let _ = MigrationMessage::parse_reply(&words.concat());
            prop_assert_eq!(parse_slots(&[b"2", b"1"]), None);
            prop_assert_eq!(parse_slots(&[b"2", b"16384"]), None);
            prop_assert_eq!(parse_slots(&[b"2"]), None);
        }
    }
}
