//! Finds the ends of replies of any shape in a stream, and the errors in them, without building values.

use memchr::memchr;

use crate::Failure;

/// The state of reading the replies to one batch.
pub struct ReplyScanner {
    /// The replies that have not begun.
    replies: usize,
    /// The elements of the current reply that have not begun, at all depths.
    elements: usize,
    /// The bytes of the current string that have not arrived, with its line end.
    string_bytes: usize,
    may_be_null: bool,
    /// The first error, at any depth, or the first null where data was expected.
    pub fault: Option<String>,
}

impl ReplyScanner {
    pub fn new(replies: usize, may_be_null: bool) -> ReplyScanner {
        ReplyScanner { replies, elements: 0, string_bytes: 0, may_be_null, fault: None }
    }

    pub fn is_done(&self) -> bool {
        self.replies + self.elements + self.string_bytes == 0
    }

    /// Returns how many bytes it has used. The others begin a line, and have to be offered again.
    pub fn scan(&mut self, bytes: &[u8]) -> Result<usize, Failure> {
        let mut used = 0;
        loop {
            let skipped = self.string_bytes.min(bytes.len() - used);
            self.string_bytes -= skipped;
            used += skipped;
            let Some(end) = memchr(b'\n', &bytes[used..]) else { return Ok(used) };
            self.begin_value(bytes[used..used + end].trim_ascii_end())?;
            used += end + 1;
        }
    }

    fn begin_value(&mut self, line: &[u8]) -> Result<(), Failure> {
        let is_reply = self.elements == 0;
        let count = if is_reply { &mut self.replies } else { &mut self.elements };
        *count = count.checked_sub(1).ok_or("there are more replies than requests")?;
        let length = |digits| Ok::<usize, Failure>(str::from_utf8(digits)?.parse()?);
        match line {
            b"_" | b"$-1" | b"*-1" if is_reply && !self.may_be_null => {
                _ = self.fault.get_or_insert("a reply is null".to_owned())
            }
            b"_" | b"$-1" | b"*-1" | [b'+' | b':' | b',' | b'#' | b'(', ..] => {}
            [b'-', text @ ..] => {
                _ = self.fault.get_or_insert_with(|| String::from_utf8_lossy(text).into_owned())
            }
            [b'$' | b'=', digits @ ..] => self.string_bytes = length(digits)? + 2,
            [b'*' | b'~' | b'>', digits @ ..] => self.elements += length(digits)?,
            [b'%', digits @ ..] => self.elements += 2 * length(digits)?,
            _ => return Err(format!("{:?} begins no reply", String::from_utf8_lossy(line)).into()),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::ReplyScanner;

    #[test]
    fn replies_end_with_their_last_byte_wherever_they_are_split() {
        let all = b"+OK\r\n*2\r\n%1\r\n:1\r\n$-1\r\n*0\r\n$4\r\n-a\r\n\r\n";
        for size in 1..=all.len() {
            let (mut scanner, mut rest) = (ReplyScanner::new(3, false), Vec::new());
            for piece in all.chunks(size) {
                assert!(!scanner.is_done());
                rest.extend_from_slice(piece);
                rest.drain(..scanner.scan(&rest).unwrap());
            }
            assert!(scanner.is_done() && scanner.fault.is_none(), "in pieces of {size}");
        }
    }

    #[test]
    fn nested_errors_and_unexpected_nulls_are_faults() {
        let fault = |reply: &[u8], may_be_null| {
            let mut scanner = ReplyScanner::new(1, may_be_null);
            scanner.scan(reply).unwrap();
            scanner.fault
        };
        assert_eq!(fault(b"*2\r\n:1\r\n-ERR no\r\n", true).unwrap(), "ERR no");
        assert!(fault(b"$-1\r\n", false).is_some());
        assert_eq!(fault(b"$-1\r\n", true), None);
    }
}
