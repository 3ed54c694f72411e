//! BITOP: combines strings bit by bit. Shorter strings are padded with zeros.

use bytes::Bytes;
use fearless_simd::{Level, dispatch};
use squall_config::EventClass;
use squall_dataset::{CommandError, CommandResult, DataContext, string_of};
use squall_store::work::{self, Work};
use squall_store::{StringValue, Value};

/// All strings are combined for so many bytes at a time, which stay in the processor's nearest cache meanwhile.
const BLOCK_BYTES: usize = 8 << 10;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Operation {
    And,
    Or,
    Xor,
    Not,
    /// Bits set in the first string and in no other.
    Diff,
    /// Bits set in any other string and not in the first.
    Diff1,
    /// Bits set in the first string and in any other.
    AndOr,
    /// Bits set in exactly one string.
    One,
}

pub const OPERATIONS: [(&str, Operation); 8] = [
    ("AND", Operation::And),
    ("OR", Operation::Or),
    ("XOR", Operation::Xor),
    ("NOT", Operation::Not),
    ("DIFF", Operation::Diff),
    ("DIFF1", Operation::Diff1),
    ("ANDOR", Operation::AndOr),
    ("ONE", Operation::One),
];

pub(super) fn bitop(context: &mut DataContext<'_>) -> CommandResult {
    let arg = context.arg(1);
    let named = OPERATIONS.iter().find(|(name, _)| name.as_bytes().eq_ignore_ascii_case(arg));
    let &(name, operation) = named.ok_or(CommandError::Syntax)?;
    let sources = context.args.skip(3);
    if operation == Operation::Not && sources.len() != 1 {
        return Err(CommandError::line("ERR BITOP NOT must be called with a single source key."));
    }
    if operation.needs_two_sources() && sources.len() < 2 {
        let line = format!("ERR BITOP {name} must be called with at least two source keys.");
        return Err(CommandError::line(line));
    }
    let (db, target) = (context.db, context.arg(2));
    context.charge_repeated_keys(sources, 64)?;
    let mut strings = Vec::with_capacity(sources.len());
    for key in sources {
        strings.push(match context.data.lookup_read(db, key) {
            Some(entry) => string_of(entry)?.to_bytes(),
            None => Bytes::new(),
        });
    }
    context.data.check_size(db, target, strings.iter().map(Bytes::len).max().unwrap_or(0))?;
    let combined = operation.combine(&strings);
    context.reply.integer(combined.len() as i64);
    // Only Redis 8.2 and later have the other operations, so those are propagated as their results.
    let is_known_everywhere =
        matches!(operation, Operation::And | Operation::Or | Operation::Xor | Operation::Not);
    if combined.is_empty() {
        if context.data.delete(db, target) {
            if !is_known_everywhere {
                context.data.propagation.replace(&[b"DEL", target]);
            }
            context.data.notify(EventClass::Generic, "del", db, target);
        }
    } else {
        if !is_known_everywhere {
            context.data.propagation.replace(&[b"SET", target, &combined]);
        }
        context.data.insert(db, target, Value::String(StringValue::from_buffer(combined)), None);
        context.data.notify(EventClass::String, "set", db, target);
    }
    Ok(())
}

impl Operation {
    fn needs_two_sources(self) -> bool {
        matches!(self, Operation::Diff | Operation::Diff1 | Operation::AndOr)
    }

    pub fn combine(self, strings: &[Bytes]) -> Vec<u8> {
        let len = strings.iter().map(Bytes::len).max().unwrap_or(0);
        work::count(Work::ScannedByte, len.saturating_mul(strings.len()));
        let (mut combined, mut scratch) = (Vec::with_capacity(len), Vec::new());
        for start in (0..len).step_by(BLOCK_BYTES) {
            let end = len.min(start + BLOCK_BYTES);
            let mut blocks =
                strings.iter().map(|string| &string[start.min(string.len())..end.min(string.len())]);
            combined.extend_from_slice(blocks.next().expect("there is a source"));
            combined.resize(end, 0);
            self.combine_block(&mut combined[start..], blocks, &mut scratch);
        }
        combined
    }

    fn combine_block<'a>(
        self,
        first: &mut [u8],
        others: impl Iterator<Item = &'a [u8]>,
        scratch: &mut Vec<u8>,
    ) {
        scratch.clear();
        match self {
            Operation::Not => first.iter_mut().for_each(|byte| *byte = !*byte),
            Operation::And => {
                for other in others {
                    zip(first, other, |one, other| one & other);
                    first[other.len()..].fill(0);
                }
            }
            Operation::Or => others.for_each(|other| zip(first, other, |one, other| one | other)),
            Operation::Xor => others.for_each(|other| zip(first, other, |one, other| one ^ other)),
            Operation::Diff | Operation::Diff1 | Operation::AndOr => {
                scratch.resize(first.len(), 0);
                others.for_each(|other| zip(scratch, other, |one, other| one | other));
                match self {
                    Operation::Diff => zip(first, scratch, |one, others| one & !others),
                    Operation::Diff1 => zip(first, scratch, |one, others| !one & others),
                    _ => zip(first, scratch, |one, others| one & others),
                }
            }
            Operation::One => {
                scratch.resize(first.len(), 0);
                for other in others {
                    for ((seen, repeated), byte) in first.iter_mut().zip(&mut *scratch).zip(other) {
                        *repeated |= *seen & byte;
                        *seen |= byte;
                    }
                }
                zip(first, scratch, |seen, repeated| seen & !repeated);
            }
        }
    }
}

/// Applies `combine` to the common length of both strings.
fn zip(target: &mut [u8], other: &[u8], combine: impl Fn(u8, u8) -> u8) {
    dispatch!(Level::new(), _ => {
        for (byte, other) in target.iter_mut().zip(other) {
            *byte = combine(*byte, *other);
        }
    });
}
