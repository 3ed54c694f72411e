//! The encoding of numbers and strings in batches, messages and snapshots.
//!
//! A number is a varint (LEB128): each byte has seven of its bits, the lowest first, and the high bit says
//! that more bytes follow. A string or a list is preceded by its length.

/// Appends to an encoding.
pub trait Put {
    fn number(&mut self, number: u64);
    fn string(&mut self, bytes: &[u8]);

    fn flag(&mut self, flag: bool) {
        self.number(u64::from(flag));
    }

    /// Uses the zigzag encoding, so that small negative numbers are short too.
    fn signed(&mut self, number: i64) {
        self.number(((number << 1) ^ (number >> 63)) as u64);
    }

    /// Writes an optional time in milliseconds. Zero stands for none, so a time is stored plus one.
    fn time(&mut self, time: Option<u64>) {
        self.number(time.map_or(0, |time| time.saturating_add(1)));
    }

    fn list<T>(
        &mut self,
        items: impl IntoIterator<Item = T, IntoIter: ExactSizeIterator>,
        mut put: impl FnMut(&mut Self, T),
    ) {
        let items = items.into_iter();
        self.number(items.len() as u64);
        items.for_each(|item| put(self, item));
    }
}

impl Put for Vec<u8> {
    #[inline]
    fn number(&mut self, mut number: u64) {
        while number >= 0x80 {
            self.push(number as u8 | 0x80);
            number >>= 7;
        }
        self.push(number as u8);
    }

    #[inline]
    fn string(&mut self, bytes: &[u8]) {
        self.number(bytes.len() as u64);
        self.extend_from_slice(bytes);
    }
}

/// Makes one piece of a long encoding, as an iterator that can be chained with the other pieces. Snapshots
/// are written piece by piece, so that no turn has to encode a whole state.
pub fn piece(write: impl FnOnce(&mut Vec<u8>)) -> std::iter::Once<Vec<u8>> {
    let mut piece = Vec::new();
    write(&mut piece);
    std::iter::once(piece)
}

/// The unread rest of an encoding. Each method returns `None` if the bytes are not what it expects, and may
/// have consumed some of them by then.
#[derive(Clone, Copy, Debug)]
pub struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    #[inline]
    pub fn number(&mut self) -> Option<u64> {
        let mut number = 0;
        let mut shift = 0;
        while shift < 64 {
            let byte = *self.0.split_off_first()?;
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(number);
            }
            shift += 7;
        }
        None
    }

    pub fn index(&mut self) -> Option<usize> {
        self.number()?.try_into().ok()
    }

    pub fn flag(&mut self) -> Option<bool> {
        Some(self.number()? != 0)
    }

    pub fn signed(&mut self) -> Option<i64> {
        self.number().map(|number| (number >> 1) as i64 ^ -((number & 1) as i64))
    }

    /// Reads what [`Put::time`] writes. The inner `None` means that there is no time.
    pub fn time(&mut self) -> Option<Option<u64>> {
        Some(self.number()?.checked_sub(1)).filter(|time| *time <= Some(i64::MAX as u64))
    }

    #[inline]
    pub fn string(&mut self) -> Option<&'a [u8]> {
        let len = self.index()?;
        self.0.split_off(..len)
    }

    /// Reads UTF-8 without control characters. Such text comes from other servers, and may end up in a line
    /// of this server's log.
    pub fn text(&mut self) -> Option<String> {
        let text = std::str::from_utf8(self.string()?).ok()?;
        if text.contains(char::is_control) {
            return None;
        }
        Some(text.to_owned())
    }

    pub fn list<T, L: FromIterator<T>>(&mut self, mut read: impl FnMut(&mut Self) -> Option<T>) -> Option<L> {
        (0..self.number()?).map(|_| read(self)).collect()
    }

    /// Reads an `Option`, which is written as a list of at most one item.
    pub fn option<T>(&mut self, read: impl FnOnce(&mut Self) -> Option<T>) -> Option<Option<T>> {
        if self.flag()? { read(self).map(Some) } else { Some(None) }
    }
}
