//! HyperLogLogs: strings that estimate the number of distinct elements added to them. This file
//! handles the format of the string, which is that of Redis:
//!
//! ```text
//! "HYLL" | encoding: 0 dense, 1 sparse | 3 bytes | cardinality: u64 LE | registers ...
//! ```
//! The cardinality is cached; its highest bit is set if the registers have changed since. There are 16384
//! registers with values up to 51. `dense.rs` stores each in six bits, `sparse.rs` stores runs of equal ones.
//! `estimate.rs` has the mathematics.

pub mod dense;
pub mod estimate;
pub mod sparse;

use crate::CommandError;

/// 14 bits of an element's hash select the register.
pub const REGISTERS: usize = 1 << INDEX_BITS;
const INDEX_BITS: u32 = 14;
pub const HEADER_BYTES: usize = 16;
const MAGIC: &[u8] = b"HYLL";
const ENCODING_AT: usize = 4;
const CARDINALITY: std::ops::Range<usize> = 8..16;
const DENSE: u8 = 0;
const SPARSE: u8 = 1;
const STALE: u64 = 1 << 63;

/// The value of each register.
pub type Registers = [u8; REGISTERS];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Encoding {
    Dense,
    Sparse,
}

/// The runs of a sparse string are invalid.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Corrupt;

impl From<Corrupt> for CommandError {
    fn from(_: Corrupt) -> CommandError {
        CommandError::line("INVALIDOBJ Corrupted HLL object detected")
    }
}

/// An empty HyperLogLog.
pub fn empty() -> Vec<u8> {
    let mut bytes = MAGIC.to_vec();
    bytes.push(SPARSE);
    bytes.resize(HEADER_BYTES, 0);
    sparse::push_zeros(&mut bytes, REGISTERS);
    bytes
}

/// The encoding of a string. Fails if it is not a HyperLogLog.
pub fn encoding_of(bytes: &[u8]) -> Result<Encoding, CommandError> {
    let refused = CommandError::line("WRONGTYPE Key is not a valid HyperLogLog string value.");
    if bytes.len() < HEADER_BYTES || !bytes.starts_with(MAGIC) {
        return Err(refused);
    }
    match bytes[ENCODING_AT] {
        DENSE if bytes.len() == HEADER_BYTES + dense::BYTES => Ok(Encoding::Dense),
        SPARSE => Ok(Encoding::Sparse),
        _ => Err(refused),
    }
}

/// The cached cardinality. `None` if the registers have changed since.
pub fn cached_cardinality(bytes: &[u8]) -> Option<u64> {
    let number = u64::from_le_bytes(bytes[CARDINALITY].try_into().expect("eight bytes"));
    (number & STALE == 0).then_some(number)
}

pub fn cache_cardinality(bytes: &mut [u8], cardinality: u64) {
    bytes[CARDINALITY].copy_from_slice(&cardinality.to_le_bytes());
}

pub fn invalidate_cardinality(bytes: &mut [u8]) {
    bytes[CARDINALITY.end - 1] |= (STALE >> 56) as u8;
}

/// Raises `registers` to the values in `bytes`.
pub fn merge_registers(registers: &mut Registers, bytes: &[u8]) -> Result<(), CommandError> {
    match encoding_of(bytes)? {
        Encoding::Dense => dense::merge_registers(registers, bytes),
        Encoding::Sparse => sparse::merge_registers(registers, bytes)?,
    }
    Ok(())
}

/// The estimated number of distinct elements, whatever the cache says.
pub fn cardinality(bytes: &[u8]) -> Result<u64, CommandError> {
    if encoding_of(bytes)? == Encoding::Sparse {
        return Ok(estimate::cardinality_of_histogram(&sparse::histogram(bytes)?));
    }
    let mut registers = [0; REGISTERS];
    dense::merge_registers(&mut registers, bytes);
    Ok(estimate::cardinality(&registers))
}

/// Raises all registers of a sparse string to `registers`, of which none may be lower. The result is that of
/// [`update_register`] for each of them in turn.
pub fn raise_to(
    bytes: &mut Vec<u8>,
    registers: &Registers,
    sparse_bytes_max: usize,
) -> Result<(), CommandError> {
    if bytes[HEADER_BYTES..] == empty()[HEADER_BYTES..] {
        write_shortest(bytes, registers, sparse_bytes_max);
    } else {
        // The runs depend on the order of the changes, and a replica has to arrive at the same bytes.
        let mut own = [0; REGISTERS];
        sparse::merge_registers(&mut own, bytes)?;
        let words = registers.as_chunks::<8>().0.iter().zip(own.as_chunks::<8>().0).enumerate();
        for (at, (counts, own)) in words.filter(|(_, (counts, own))| counts != own) {
            for index in (0..8).filter(|index| counts[*index] > own[*index]) {
                update_register(bytes, 8 * at + index, counts[index], sparse_bytes_max)?;
            }
        }
    }
    Ok(())
}

/// The HyperLogLog that counts what all of these count. Its bytes depend neither on their order nor on the configuration.
pub fn union(sketches: &[&[u8]]) -> Result<Vec<u8>, CommandError> {
    const SPARSE_BYTES_MAX: usize = 1_000;
    let mut registers = [0; REGISTERS];
    sketches.iter().try_for_each(|sketch| merge_registers(&mut registers, sketch))?;
    let mut bytes = empty();
    write_shortest(&mut bytes, &registers, SPARSE_BYTES_MAX);
    invalidate_cardinality(&mut bytes);
    Ok(bytes)
}

/// Raises a register to `count`. Returns false if it is not lower. A sparse string is converted to dense if
/// it would exceed `sparse_bytes_max`, or if `count` is too large for it.
pub fn update_register(
    bytes: &mut Vec<u8>,
    index: usize,
    count: u8,
    sparse_bytes_max: usize,
) -> Result<bool, CommandError> {
    if encoding_of(bytes)? == Encoding::Sparse {
        match sparse::update_register(bytes, index, count, sparse_bytes_max)? {
            sparse::Update::Yes => return Ok(true),
            sparse::Update::No => return Ok(false),
            sparse::Update::NeedsDense => make_dense(bytes)?,
        }
    }
    Ok(dense::update_register(bytes, index, count))
}

pub fn make_dense(bytes: &mut Vec<u8>) -> Result<(), Corrupt> {
    let mut registers = [0; REGISTERS];
    sparse::merge_registers(&mut registers, bytes)?;
    write_dense(bytes, &registers);
    Ok(())
}

/// Replaces the registers of a sparse string, which stays sparse if they fit.
fn write_shortest(bytes: &mut Vec<u8>, registers: &Registers, sparse_bytes_max: usize) {
    bytes.truncate(HEADER_BYTES);
    if !sparse::push_registers(bytes, registers, sparse_bytes_max) {
        write_dense(bytes, registers);
    }
}

/// Replaces the registers of a string, and makes it dense.
pub fn write_dense(bytes: &mut Vec<u8>, registers: &Registers) {
    bytes.truncate(HEADER_BYTES);
    bytes[ENCODING_AT] = DENSE;
    dense::push_registers(bytes, registers);
}
