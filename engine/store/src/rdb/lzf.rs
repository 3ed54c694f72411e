//! LZF, the compression of strings in RDB files.
//!
//! ```text
//! 000LLLLL  literals                     L + 1 bytes follow as they are
//! LLLOOOOO OOOOOOOO                      copy L + 2 bytes (L in 1..=6) from O + 1 bytes back
//! 111OOOOO LLLLLLLL OOOOOOOO             copy L + 9 bytes from O + 1 bytes back
//! ```

use bytes::BytesMut;

use crate::short_bytes::{append_prefix, copy_prefix};
use crate::work::{self, Work};

const LITERALS_MAX: usize = 32;
const COPY_BYTES_MIN: usize = 3;
const COPY_BYTES_MAX: usize = 264;
pub(super) const DISTANCE_MAX: usize = 1 << 13;

/// Upper bound of the compression ratio: a copy of up to 264 bytes takes three.
pub(super) const EXPANSION_MAX: usize = COPY_BYTES_MAX / 3;

/// Inputs up to these lengths use a small and a medium hash table: clearing the large one would take longer
/// than compressing a short string.
const SHORT_INPUT_BYTES_MAX: usize = 64;
const MEDIUM_INPUT_BYTES_MAX: usize = 1024;
const LONG_INPUT_SLOTS: usize = 8192;

/// Size of the buffer of a [`Writer`].
const WRITER_BYTES: usize = 256;

/// Appends the compressed `input` to `out` if that saves at least `gain` bytes. Otherwise returns false and
/// leaves `out` unchanged.
pub fn compress(input: &[u8], gain: usize, out: &mut BytesMut) -> bool {
    let Some(limit @ 1..) = input.len().checked_sub(gain) else { return false };
    let start = out.len();
    let len_max = start + limit;
    let done = if input.len() <= SHORT_INPUT_BYTES_MAX {
        compress_with::<64>(input, len_max, out)
    } else if input.len() <= MEDIUM_INPUT_BYTES_MAX {
        compress_with::<512>(input, len_max, out)
    } else {
        compress_with::<LONG_INPUT_SLOTS>(input, len_max, out)
    };
    if !done {
        out.truncate(start);
    }
    done
}

/// Compresses a part of a long input by itself. Compressed parts may simply follow each other.
pub(super) fn compress_part(input: &[u8], out: &mut BytesMut) {
    compress_with::<LONG_INPUT_SLOTS>(input, usize::MAX, out);
}

/// Stops and returns false if `out` gets longer than `len_max`. `SLOTS` is a power of two.
fn compress_with<const SLOTS: usize>(input: &[u8], len_max: usize, out: &mut BytesMut) -> bool {
    work::count(Work::CompressedByte, input.len());
    let mut seen = Seen([0; SLOTS]);
    let mut writer = Writer { buffer: &mut [0; WRITER_BYTES], len: 0, out };
    let mut literals_from = 0;
    while let Some(Repetition { from, at }) = seen.next_repetition(input, literals_from) {
        let matched = matching(&input[from..], &input[at..]);
        writer.put_literals(&input[literals_from..], at - literals_from);
        writer.put_copy(at - from, matched);
        if writer.out.len() > len_max {
            return false;
        }
        literals_from = at + matched;
        // Only the start and the last position of a copy enter the table. The last one is what a repeating
        // sequence usually needs.
        let last = literals_from - 1;
        if let Some(three) = three_bytes(input, last) {
            seen.replace(three, last);
        }
    }
    // The last bytes are too few for a copy.
    writer.put_literals(&input[literals_from..], input.len() - literals_from);
    writer.flush();
    writer.out.len() <= len_max
}

/// A hash table from three bytes to the position where they last occurred. An unused slot needs no mark of its own: it
/// names the start of the input, and the bytes at each position are compared before they are copied.
struct Seen<const SLOTS: usize>([u32; SLOTS]);

/// The three bytes at `at` also stand at `from`, which is near enough for a copy.
struct Repetition {
    from: usize,
    at: usize,
}

impl<const SLOTS: usize> Seen<SLOTS> {
    /// Notes that `three` stands at `at`. Returns the position that its slot had before.
    #[inline(always)]
    fn replace(&mut self, three: u32, at: usize) -> usize {
        let slot = hash(three) >> (32 - SLOTS.ilog2());
        std::mem::replace(&mut self.0[slot], at as u32) as usize
    }

    /// Notes each position from `start` on, up to the first that repeats an earlier one.
    // As a function of its own, this loop keeps all its variables in registers.
    #[inline(never)]
    fn next_repetition(&mut self, input: &[u8], start: usize) -> Option<Repetition> {
        let end = input.len().checked_sub(COPY_BYTES_MIN - 1)?;
        for at in start..end {
            let three = three_bytes(input, at)?;
            let from = self.replace(three, at);
            if three_bytes(input, from) == Some(three) && (1..=DISTANCE_MAX).contains(&(at - from)) {
                return Some(Repetition { from, at });
            }
        }
        None
    }
}

/// Collects instructions on the stack, which is faster than appending each one's few bytes to `out`.
struct Writer<'a> {
    buffer: &'a mut [u8; WRITER_BYTES],
    len: usize,
    out: &'a mut BytesMut,
}

impl Writer<'_> {
    /// Writes the first `count` bytes of `input` as they are.
    #[inline(always)]
    fn put_literals(&mut self, mut input: &[u8], mut count: usize) {
        while count > 0 {
            let run = count.min(LITERALS_MAX);
            let room = self.room(1 + LITERALS_MAX);
            room[0] = run as u8 - 1;
            copy_prefix(input, &mut room[1..], run);
            self.len += 1 + run;
            input = &input[run..];
            count -= run;
        }
    }

    #[inline(always)]
    fn put_copy(&mut self, distance: usize, bytes: usize) {
        let [high, low] = (distance as u16 - 1).to_be_bytes();
        let code = bytes - 2;
        if code < 7 {
            self.room(2).copy_from_slice(&[(code as u8) << 5 | high, low]);
            self.len += 2;
        } else {
            self.room(3).copy_from_slice(&[7 << 5 | high, (code - 7) as u8, low]);
            self.len += 3;
        }
    }

    /// The next free bytes of the buffer. The caller adds those that it uses to `len`.
    #[inline(always)]
    fn room(&mut self, bytes: usize) -> &mut [u8] {
        if self.len > WRITER_BYTES - bytes {
            self.flush();
        }
        &mut self.buffer[self.len..][..bytes]
    }

    #[inline(always)]
    fn flush(&mut self) {
        self.out.extend_from_slice(&self.buffer[..self.len]);
        self.len = 0;
    }
}

/// Expands `input`. Returns `None` if the result does not have exactly `len` bytes.
pub fn decompress(input: &[u8], len: usize) -> Option<Vec<u8>> {
    if len > input.len().saturating_mul(EXPANSION_MAX) {
        return None;
    }
    let mut out = Vec::with_capacity(len);
    let read = decompress_part(input, &mut out, len)?;
    (read == input.len() && out.len() == len).then_some(out)
}

/// Expands `input` up to its last complete instruction, and returns how much of it that is. `out` ends with what
/// was expanded before. `None` if the input is invalid, or `out` would get longer than `len_max`.
#[inline]
pub(super) fn decompress_part(input: &[u8], out: &mut Vec<u8>, len_max: usize) -> Option<usize> {
    work::count(Work::DecompressedByte, input.len());
    let mut rest = input;
    loop {
        let (control, more, low, tail) = match *rest {
            [control @ 0..32, ref tail @ ..] => {
                let Some((literals, tail)) = tail.split_at_checked(usize::from(control) + 1) else { break };
                if out.len() + literals.len() > len_max {
                    return None;
                }
                append_prefix(&rest[1..], out, literals.len());
                rest = tail;
                continue;
            }
            [control @ 32..0xe0, low, ref tail @ ..] => (control, 0, low, tail),
            [control @ 0xe0..=0xff, more, low, ref tail @ ..] => (control, more, low, tail),
            _ => break,
        };
        let count = usize::from(control >> 5) + usize::from(more) + 2;
        let distance = (usize::from(control & 0x1f) << 8 | usize::from(low)) + 1;
        let from = out.len().checked_sub(distance).filter(|_| out.len() + count <= len_max)?;
        copy_within(out, from, count);
        rest = tail;
    }
    Some(input.len() - rest.len())
}

/// Appends `count` bytes from position `from` on. The source may overlap the bytes being appended.
#[inline]
fn copy_within(out: &mut Vec<u8>, from: usize, count: usize) {
    const STEP: usize = 16;
    let end = out.len() + count;
    if count <= 2 * STEP && out.len() - from >= STEP && out.capacity() - out.len() >= 2 * STEP {
        for from in [from, from + STEP] {
            let step: [u8; STEP] = *out[from..].first_chunk().expect("the source is a step behind");
            out.extend_from_slice(&step);
        }
        return out.truncate(end);
    }
    while out.len() < end {
        let available = (out.len() - from).min(end - out.len());
        out.extend_from_within(from..from + available);
    }
}

/// Length of the common prefix, at most that of the longest copy.
#[inline(always)]
fn matching(earlier: &[u8], here: &[u8]) -> usize {
    let here = &here[..here.len().min(COPY_BYTES_MAX)];
    let mut matched = 0;
    for (one, other) in earlier.as_chunks::<8>().0.iter().zip(here.as_chunks::<8>().0) {
        let difference = u64::from_le_bytes(*one) ^ u64::from_le_bytes(*other);
        if difference != 0 {
            // The lowest bit that is set lies in the first byte that differs.
            return matched + difference.trailing_zeros() as usize / 8;
        }
        matched += 8;
    }
    matched + earlier[matched..].iter().zip(&here[matched..]).take_while(|(a, b)| a == b).count()
}

/// The bytes of the shortest copy from `at` on as a number, unless the input ends before.
#[inline(always)]
fn three_bytes(input: &[u8], at: usize) -> Option<u32> {
    // Four bytes are one load, and three are two.
    if at < input.len().saturating_sub(COPY_BYTES_MIN) {
        return Some(u32::from_le_bytes(*input[at..].first_chunk()?) & 0xff_ffff);
    }
    let [first, second, third] = *input.get(at..)?.first_chunk::<COPY_BYTES_MIN>()?;
    Some(u32::from_le_bytes([first, second, third, 0]))
}

fn hash(three: u32) -> usize {
    // A multiplicative hash: the top bits of the product depend on all three bytes.
    three.wrapping_mul(0x9e37_79b1) as usize
}
