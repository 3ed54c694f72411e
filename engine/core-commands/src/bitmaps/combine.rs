//! BITOP: combines strings bit by bit. Shorter strings are padded with zeros.

use bytes::Bytes;
use squall_config::EventClass;
use squall_dataset::{CommandError, CommandResult, DataContext, string_of};
use squall_store::work::{self, Work};
use squall_store::{StringValue, Value};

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
        let mut first = strings[0].to_vec();
        first.resize(len, 0);
        work::count(Work::ScannedByte, len.saturating_mul(strings.len()));
        match self {
            Operation::Not => first.iter_mut().for_each(|byte| *byte = !*byte),
            Operation::And => {
                for other in &strings[1..] {
                    zip(&mut first, other, |one, other| one & other);
                    first[other.len()..].fill(0);
                }
            }
            Operation::Or => union(&mut first, &strings[1..]),
            Operation::Xor => {
                strings[1..].iter().for_each(|other| zip(&mut first, other, |one, other| one ^ other))
            }
            Operation::Diff | Operation::Diff1 | Operation::AndOr => {
                let mut others = vec![0; len];
                union(&mut others, &strings[1..]);
                match self {
                    Operation::Diff => zip(&mut first, &others, |one, others| one & !others),
                    Operation::Diff1 => zip(&mut first, &others, |one, others| !one & others),
                    _ => zip(&mut first, &others, |one, others| one & others),
                }
            }
            Operation::One => {
                let mut repeated = vec![0; len];
                for other in &strings[1..] {
                    for ((seen, repeated), byte) in first.iter_mut().zip(&mut repeated).zip(&other[..]) {
                        *repeated |= *seen & byte;
                        *seen |= byte;
                    }
                }
                zip(&mut first, &repeated, |seen, repeated| seen & !repeated);
            }
        }
        first
    }
}

fn union(target: &mut [u8], others: &[Bytes]) {
    others.iter().for_each(|other| zip(target, other, |one, other| one | other));
}

/// Applies `combine` to the common length of both strings.
fn zip(target: &mut [u8], other: &[u8], combine: impl Fn(u8, u8) -> u8) {
    target.iter_mut().zip(other).for_each(|(byte, other)| *byte = combine(*byte, *other));
}
