//! Finds where replies end, and takes them apart, without decoding them. Forwarded replies are passed on as
//! they are. A frame is one complete RESP value: a reply, a push, or an element of one.

use squall_store::parse_i64;

const LINE_BYTES_MAX: usize = 64 << 10;

/// The bytes are not valid RESP.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Malformed;

/// Finds the ends of frames. It remembers how far it has come, so that a long reply that arrives in pieces is
/// read only once.
#[derive(Default)]
pub(super) struct Framer {
    position: usize,
    /// The number of values that the reply still needs, at all levels of nesting. Zero between replies.
    missing: u64,
}

impl Framer {
    /// The length of the reply at the beginning of `input`, when it is complete.
    #[inline]
    pub fn next_len(&mut self, input: &[u8]) -> Result<Option<usize>, Malformed> {
        self.missing = self.missing.max(1);
        while self.missing > 0 {
            let rest = &input[self.position..];
            let Some(end) = memchr::memchr(b'\n', rest) else {
                // Errors and lines of MONITOR can be as long as a request.
                let may_be_long = matches!(rest.first(), None | Some(b'+' | b'-'));
                return if may_be_long || rest.len() < LINE_BYTES_MAX { Ok(None) } else { Err(Malformed) };
            };
            let count = || rest.get(1..end.saturating_sub(1)).and_then(parse_i64).ok_or(Malformed);
            let mut len = end + 1;
            let mut nested = 0;
            match rest[0] {
                b'+' | b'-' | b':' | b',' | b'(' | b'_' | b'#' => {}
                b'$' | b'!' | b'=' => {
                    len += usize::try_from(count()?).map_or(0, |bytes| bytes.saturating_add(2))
                }
                b'*' | b'~' | b'>' => nested = u64::try_from(count()?).unwrap_or(0),
                b'%' => nested = 2 * u64::try_from(count()?).map_err(|_| Malformed)?,
                // An attribute is a map, followed by the value that it describes.
                b'|' => nested = 2 * u64::try_from(count()?).map_err(|_| Malformed)? + 1,
                _ => return Err(Malformed),
            }
            if len > rest.len() {
                return Ok(None);
            }
            self.position += len;
            self.missing = (self.missing - 1).checked_add(nested).ok_or(Malformed)?;
        }
        Ok(Some(std::mem::take(&mut self.position)))
    }
}

/// The length of the first of several complete frames.
pub(super) fn first_len(frames: &[u8]) -> usize {
    Framer::default().next_len(frames).ok().flatten().unwrap_or(frames.len())
}

fn after_header(frame: &[u8]) -> &[u8] {
    memchr::memchr(b'\n', frame).map_or(&[], |end| &frame[end + 1..])
}

/// The elements of an array, a set or a push; the keys and values of a map. Nothing for other replies.
pub(super) fn elements(frame: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest =
        if matches!(frame.first(), Some(b'*' | b'~' | b'>' | b'%')) { after_header(frame) } else { &[] };
    std::iter::from_fn(move || {
        let len = Framer::default().next_len(rest).ok()??;
        rest.split_off(..len)
    })
}

/// The content of a bulk string, a blob error or a verbatim string.
pub(super) fn content(frame: &[u8]) -> Option<&[u8]> {
    let content = after_header(frame).strip_suffix(b"\r\n")?;
    match frame[0] {
        b'$' | b'!' => Some(content),
        // A verbatim string begins with its format, such as `txt:`.
        b'=' => content.get(4..),
        _ => None,
    }
}

pub(super) fn integer(frame: &[u8]) -> Option<i64> {
    parse_i64(frame.strip_prefix(b":")?.strip_suffix(b"\r\n")?)
}

pub(super) fn is_error(frame: &[u8]) -> bool {
    frame.starts_with(b"-")
}

pub(super) fn is_null(frame: &[u8]) -> bool {
    matches!(frame, b"_\r\n" | b"$-1\r\n" | b"*-1\r\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_ends_at_the_same_byte_however_it_arrives() {
        let replies: [&[u8]; 6] = [
            b"+OK\r\n",
            b"$-1\r\n",
            b"$4\r\na\r\nb\r\n",
            b"*3\r\n:1\r\n*0\r\n%1\r\n$1\r\nk\r\n_\r\n",
            b"|1\r\n+a\r\n+b\r\n,1.5\r\n",
            b">2\r\n$0\r\n\r\n*-1\r\n",
        ];
        for reply in replies {
            let input = [reply, b"+next\r\n"].concat();
            let mut framer = Framer::default();
            for arrived in 0..reply.len() {
                assert_eq!(framer.next_len(&input[..arrived]), Ok(None));
            }
            assert_eq!(framer.next_len(&input), Ok(Some(reply.len())));
        }
        assert_eq!(Framer::default().next_len(b"HTTP/1.1 400\r\n"), Err(Malformed));
    }
}
