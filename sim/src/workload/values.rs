//! Encodes written values. Every value begins with the number of its operation, whatever its length.

use rand_chacha::ChaCha8Rng;
use rand_core::Rng;

use super::{Workload, WorkloadKind};

/// The other half of a pair. In a cluster it is in the same slot.
pub fn pair_key(key: &str) -> String {
    match key.contains('{') {
        true => format!("{key}:twin"),
        false => format!("{{{key}}}:twin"),
    }
}

/// The operation's number, a separator, and random letters up to the required length. Random letters keep compression
/// from shrinking the dataset. Appended values are padded with spaces.
pub(super) fn encode_value(number: u64, workload: &Workload, letters: &mut ChaCha8Rng) -> Vec<u8> {
    let mut buffer = itoa::Buffer::new();
    let digits = buffer.format(number);
    let (mark, is_appended) = (digits.len(), workload.kind == WorkloadKind::Appends);
    let mut value = vec![if is_appended { b' ' } else { b'.' }; (workload.value.0 as usize).max(mark + 1)];
    value[..mark].copy_from_slice(digits.as_bytes());
    if is_appended {
        return value;
    }
    letters.fill_bytes(&mut value[mark + 1..]);
    value[mark + 1..].iter_mut().for_each(|byte| *byte = b'a' + *byte % 26);
    value
}

/// The operation numbers in an appended string, in order. Anything else becomes 0, which is no operation's number.
pub fn parse_appended(text: &[u8]) -> Vec<u64> {
    let entries = text.split(|byte| *byte == b' ').filter(|entry| !entry.is_empty());
    entries.map(|entry| leading_number(entry).unwrap_or(0)).collect()
}

/// The operation number at the start of a value.
pub(super) fn leading_number(text: &[u8]) -> Option<u64> {
    let digits = text.iter().take_while(|byte| byte.is_ascii_digit()).count();
    std::str::from_utf8(&text[..digits]).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use rand_core::SeedableRng;

    use super::*;
    use crate::quantity::Size;

    /// Values of any length reveal the write that stored them.
    #[test]
    fn a_value_contains_the_number_of_its_operation() {
        let mut letters = ChaCha8Rng::seed_from_u64(1);
        for (number, value) in [(1, 0), (7, 1), (42, 2), (4222, 1), (4222, 5), (90210, 64)] {
            let workload = Workload {
                value: Size(value),
                ..Workload::on_nodes(WorkloadKind::Registers, Vec::new(), 1_000)
            };
            let written = encode_value(number, &workload, &mut letters);
            assert!(written.len() as u64 >= value);
            assert_eq!(super::leading_number(&written), Some(number));
            let ledger = Workload { kind: WorkloadKind::Appends, ..workload };
            let twice = [encode_value(number, &ledger, &mut letters), encode_value(8, &ledger, &mut letters)]
                .concat();
            assert_eq!(parse_appended(&twice), [number, 8]);
        }
    }
}
