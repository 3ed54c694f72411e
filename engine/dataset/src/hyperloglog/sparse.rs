//! The sparse encoding: runs of registers with the same value.
//!
//! ```text
//! 00llllll            l + 1 registers are zero (up to 64)
//! 01llllll llllllll   l + 1 registers are zero (up to 16384)
//! 1cccccll            l + 1 registers (up to 4) hold c + 1 (up to 32)
//! ```

use super::estimate::Histogram;
use super::{Corrupt, HEADER_BYTES, REGISTERS, Registers};

const SHORT_ZEROS_MAX: usize = 64;
const COUNTED_MAX: usize = 4;
const COUNT_MAX: u8 = 32;
/// Number of runs around a change that are checked for neighbours to merge.
const JOINED_RUNS_MAX: usize = 5;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Run {
    count: u8,
    len: usize,
    /// Length of the encoded run.
    bytes: usize,
}

/// The result of raising a register.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Update {
    Yes,
    /// The register is not lower.
    No,
    /// The value or the length of the string requires the dense encoding.
    NeedsDense,
}

/// Raises `registers` to the values in `bytes`.
pub fn merge_registers(registers: &mut Registers, bytes: &[u8]) -> Result<(), Corrupt> {
    let mut first = 0;
    for run in runs(bytes) {
        let run = run?;
        let covered = registers.get_mut(first..first + run.len).ok_or(Corrupt)?;
        if run.count > 0 {
            covered.iter_mut().for_each(|register| *register = (*register).max(run.count));
        }
        first += run.len;
    }
    if first == REGISTERS { Ok(()) } else { Err(Corrupt) }
}

pub(super) fn histogram(bytes: &[u8]) -> Result<Histogram, Corrupt> {
    let (mut held, mut len) = ([0; 64], 0);
    for run in runs(bytes) {
        let run = run?;
        len += run.len;
        if len > REGISTERS {
            return Err(Corrupt);
        }
        held[usize::from(run.count)] += run.len as u32;
    }
    if len == REGISTERS { Ok(held) } else { Err(Corrupt) }
}

/// Raises a register to `count`.
pub fn update_register(
    bytes: &mut Vec<u8>,
    index: usize,
    count: u8,
    bytes_max: usize,
) -> Result<Update, Corrupt> {
    if count > COUNT_MAX {
        return Ok(Update::NeedsDense);
    }
    let (mut at, mut first, mut before) = (HEADER_BYTES, 0, None);
    let run = loop {
        let run = run_at(bytes, at)?;
        if index < first + run.len {
            break run;
        }
        before = Some(at);
        at += run.bytes;
        first += run.len;
    };
    if run.count >= count {
        return Ok(Update::No);
    }
    let mut encoded = Vec::with_capacity(5);
    push(&mut encoded, run.count, index - first);
    push(&mut encoded, count, 1);
    push(&mut encoded, run.count, first + run.len - index - 1);
    if encoded.len() > run.bytes && bytes.len() + encoded.len() - run.bytes > bytes_max {
        return Ok(Update::NeedsDense);
    }
    bytes.splice(at..at + run.bytes, encoded);
    merge_runs(bytes, before.unwrap_or(at))?;
    Ok(Update::Yes)
}

/// Appends what [`update_register`] makes of these registers, from the first to the last. False if that needs the dense
/// encoding.
pub(super) fn push_registers(out: &mut Vec<u8>, registers: &Registers, bytes_max: usize) -> bool {
    let zero_bytes = |len: usize| usize::from(len > 0) + usize::from(len > SHORT_ZEROS_MAX);
    let words =
        registers.as_chunks::<8>().0.iter().enumerate().filter(|(_, word)| u64::from_le_bytes(**word) != 0);
    let counts = words.flat_map(|(at, word)| (8 * at..).zip(*word)).filter(|(_, count)| *count > 0);
    // The first register that is not encoded, and the last run.
    let (mut next, mut last) = (0, (0, 0));
    for (index, count) in counts {
        let split_bytes = zero_bytes(index - next) + 1 + zero_bytes(REGISTERS - index - 1);
        if count > COUNT_MAX
            || split_bytes > zero_bytes(REGISTERS - next) && out.len() + split_bytes > bytes_max
        {
            return false;
        }
        push_zeros(out, index - next);
        let len = if index == next && last.0 == count && last.1 < COUNTED_MAX { last.1 + 1 } else { 1 };
        out.truncate(out.len() - usize::from(len > 1));
        push(out, count, len);
        (next, last) = (index + 1, (count, len));
    }
    push_zeros(out, REGISTERS - next);
    true
}

/// The number of runs and their content, in the format of PFDEBUG.
pub fn describe(bytes: &[u8]) -> Result<String, Corrupt> {
    let mut words = Vec::new();
    for run in runs(bytes) {
        let run = run?;
        words.push(match (run.count, run.bytes) {
            (0, 1) => format!("z:{}", run.len),
            (0, _) => format!("Z:{}", run.len),
            (count, _) => format!("v:{count},{}", run.len),
        });
    }
    Ok(words.join(" "))
}

pub(super) fn push_zeros(out: &mut Vec<u8>, len: usize) {
    match len {
        0 => {}
        1..=SHORT_ZEROS_MAX => out.push((len - 1) as u8),
        _ => out.extend([0x40 | ((len - 1) >> 8) as u8, (len - 1) as u8]),
    }
}

/// Appends a run, unless it is empty.
fn push(out: &mut Vec<u8>, count: u8, len: usize) {
    match count.checked_sub(1) {
        None => push_zeros(out, len),
        Some(_) if len == 0 => {}
        Some(count) => out.push(0x80 | count << 2 | (len - 1) as u8),
    }
}

/// Merges neighbouring runs with the same value, beginning with the run at `at`.
fn merge_runs(bytes: &mut Vec<u8>, mut at: usize) -> Result<(), Corrupt> {
    for _ in 0..JOINED_RUNS_MAX {
        if at >= bytes.len() {
            break;
        }
        let run = run_at(bytes, at)?;
        let next_at = at + run.bytes;
        if run.count > 0 && next_at < bytes.len() {
            let next = run_at(bytes, next_at)?;
            if next.count == run.count && run.len + next.len <= COUNTED_MAX {
                let mut merged = Vec::with_capacity(1);
                push(&mut merged, run.count, run.len + next.len);
                bytes.splice(at..next_at + next.bytes, merged);
                // The merged run may merge with the next one.
                continue;
            }
        }
        at = next_at;
    }
    Ok(())
}

fn run_at(bytes: &[u8], at: usize) -> Result<Run, Corrupt> {
    let byte = *bytes.get(at).ok_or(Corrupt)?;
    Ok(match byte {
        0..0x40 => Run { count: 0, len: usize::from(byte) + 1, bytes: 1 },
        0x40..0x80 => {
            let low = *bytes.get(at + 1).ok_or(Corrupt)?;
            Run { count: 0, len: (usize::from(byte & 0x3f) << 8 | usize::from(low)) + 1, bytes: 2 }
        }
        0x80.. => Run { count: (byte >> 2 & 0x1f) + 1, len: usize::from(byte & 3) + 1, bytes: 1 },
    })
}

fn runs(bytes: &[u8]) -> impl Iterator<Item = Result<Run, Corrupt>> {
    let mut at = HEADER_BYTES;
    std::iter::from_fn(move || {
        if at >= bytes.len() {
            return None;
        }
        let run = run_at(bytes, at);
        at = run.map_or(bytes.len(), |run| at + run.bytes);
        Some(run)
    })
}
