//! Batches of requests for a load.

use bytes::BytesMut;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use squall_resp::encode_command;

/// Words that stand for a random number, the second as in redis-benchmark, and how many different numbers they have. Each
/// number is written with as many digits as the word has letters.
const PLACEHOLDERS: [(&str, u32); 2] = [("__rand_few__", 100), ("__rand_int__", 1_000_000)];

/// One command many times, each with random numbers of its own.
pub(super) struct Batch {
    bytes: Vec<u8>,
    requests: usize,
    replies: usize,
    /// The positions behind each number, and how many different numbers it has.
    ends: Vec<(usize, u32)>,
    rng: ChaCha8Rng,
}

impl Batch {
    pub fn new(command: &[&str], requests: usize) -> Batch {
        let mut bytes = BytesMut::new();
        encode_command(&mut bytes, command.iter().map(|word| word.as_bytes()));
        Batch::of_text(str::from_utf8(&bytes).expect("words are text"), requests)
    }

    pub fn of_text(request: &str, requests: usize) -> Batch {
        let mut text = request.repeat(requests);
        let mut ends = Vec::new();
        for (word, numbers) in PLACEHOLDERS {
            ends.extend(text.match_indices(word).map(|(at, _)| (at + word.len(), numbers)));
            text = text.replace(word, &"0".repeat(word.len()));
        }
        let bytes = text.into_bytes();
        Batch { bytes, requests, replies: requests, ends, rng: ChaCha8Rng::seed_from_u64(1) }
    }

    /// Adds a command that is answered, but is not one of the measured requests.
    pub fn append(&mut self, command: &[&str]) {
        self.bytes.extend(Batch::new(command, 1).bytes);
        self.replies += 1;
    }

    pub fn replies(&self) -> usize {
        self.replies
    }

    pub fn requests(&self) -> usize {
        self.requests
    }

    /// Chooses new random numbers, and returns the bytes to send.
    pub fn draw(&mut self) -> &[u8] {
        for &(end, numbers) in &self.ends {
            // Almost uniform, as the range is small compared to that of the generator.
            let mut number = self.rng.next_u64() % u64::from(numbers);
            for digit in self.bytes[..end].iter_mut().rev().take(numbers.ilog10() as usize) {
                *digit = b'0' + (number % 10) as u8;
                number /= 10;
            }
        }
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_request_of_a_batch_has_its_own_numbers() {
        let mut batch = Batch::new(&["SET", "key:__rand_int__", "v"], 2);
        let mut seen: Vec<String> = Vec::new();
        for _ in 0..2 {
            let text = String::from_utf8(batch.draw().to_vec()).expect("it is text");
            assert_eq!(text.matches("*3\r\n$3\r\nSET\r\n$16\r\nkey:000000").count(), 2, "{text:?}");
            seen.extend(text.split("key:").skip(1).map(|rest| rest[..12].to_owned()));
        }
        seen.sort();
        seen.dedup();
        assert_eq!(seen.len(), 4);
        assert_eq!(Batch::new(&["PING"], 3).draw(), b"*1\r\n$4\r\nPING\r\n".repeat(3));
    }

    #[test]
    fn an_appended_command_is_awaited_but_not_counted() {
        let mut batch = Batch::new(&["PING"], 2);
        batch.append(&["ROLE"]);
        assert_eq!((batch.requests(), batch.replies()), (2, 3));
        assert!(batch.draw().ends_with(b"PING\r\n*1\r\n$4\r\nROLE\r\n"));
    }
}
