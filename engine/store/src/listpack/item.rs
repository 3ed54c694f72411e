//! An element of a listpack, and its bytes.
//!
//! ```text
//! 0xxxxxxx                    0..=127               11110001 i16 LE
//! 10LLLLLL bytes              up to 63 bytes        11110010 i24 LE
//! 110xxxxx xxxxxxxx           -4096..=4095          11110011 i32 LE
//! 1110LLLL LLLLLLLL bytes     up to 4095 bytes      11110100 i64 LE
//! 11110000 u32 LE bytes       longer
//! ```
//! After each element follows its length, to be read backwards: seven bits per byte, the lowest ones in the
//! last byte, with the high bit set in all bytes but the first.

use crate::number::parse_i64;
use crate::short_bytes::{bytes_equal, copy_bytes};
use crate::work::{self, Work};

/// An element as it is stored: as a number if its text is the canonical form of one, otherwise as bytes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Item<'a> {
    Int(i64),
    Bytes(&'a [u8]),
}

impl<'a> Item<'a> {
    /// How `text` is stored.
    #[inline]
    pub fn of(text: &'a [u8]) -> Item<'a> {
        match parse_i64(text) {
            Some(n) => Item::Int(n),
            None => Item::Bytes(text),
        }
    }

    /// How the element is stored. A table or a tree yields numbers as text too.
    #[inline]
    pub fn canonical(self) -> Item<'a> {
        if let Item::Bytes(text) = self { Item::of(text) } else { self }
    }

    /// The element as text; a number is printed into `digits`.
    #[inline]
    pub fn as_bytes<'b>(&self, digits: &'b mut itoa::Buffer) -> &'b [u8]
    where
        'a: 'b,
    {
        match *self {
            Item::Int(n) => digits.format(n).as_bytes(),
            Item::Bytes(bytes) => bytes,
        }
    }

    pub fn to_vec(&self) -> Vec<u8> {
        self.as_bytes(&mut itoa::Buffer::new()).to_vec()
    }

    /// The length of the element as text.
    pub fn text_len(&self) -> usize {
        match *self {
            Item::Int(n) => itoa::Buffer::new().format(n).len(),
            Item::Bytes(bytes) => bytes.len(),
        }
    }

    /// Whether the element equals `text`.
    #[inline]
    pub fn is(&self, text: &[u8]) -> bool {
        self.as_bytes(&mut itoa::Buffer::new()) == text
    }
}

/// Length of an element in bytes.
#[inline]
pub fn encoded_len(item: Item<'_>) -> usize {
    let len = unframed_len(item);
    len + backlen_bytes(len)
}

/// The same without its length for reading backwards.
#[inline]
pub(crate) fn unframed_len(item: Item<'_>) -> usize {
    match item {
        Item::Int(n) => int_len(n),
        Item::Bytes(text) => text_head_len(text.len()) + text.len(),
    }
}

/// Appends an element without its length for reading backwards.
#[inline(always)]
pub(crate) fn write_unframed(out: &mut Vec<u8>, item: Item<'_>) {
    // The two most common forms have a head of one byte, which is appended without a call.
    match item {
        Item::Int(n @ 0..=127) => out.push(n as u8),
        Item::Bytes(text) if text.len() < 64 => {
            out.push(0x80 | text.len() as u8);
            out.extend_from_slice(text);
        }
        _ => write_with_long_head(out, item),
    }
}

fn write_with_long_head(out: &mut Vec<u8>, item: Item<'_>) {
    let encoded = Encoded::of(item);
    out.extend_from_slice(&encoded.head[..encoded.head_len]);
    if !encoded.text.is_empty() {
        out.extend_from_slice(encoded.text);
    }
}

/// Appends the backwards length of an element whose head and text have `len` bytes.
#[inline]
pub(super) fn write_backlen(out: &mut Vec<u8>, len: usize) {
    if len < 0x80 {
        return out.push(len as u8);
    }
    let (back, back_len) = backlen(len);
    out.extend_from_slice(&back[..back_len]);
}

/// The element that [`write_unframed`] has written at the beginning of `bytes`, and what follows it.
#[inline(always)]
pub(crate) fn split_item(bytes: &[u8]) -> (Item<'_>, &[u8]) {
    work::count(Work::PackedElement, 1);
    match *bytes {
        [byte @ 0..0x80, ref rest @ ..] => (Item::Int(i64::from(byte)), rest),
        [byte @ 0x80..0xc0, ref rest @ ..] => {
            let (text, rest) = rest.split_at(usize::from(byte & 0x3f));
            (Item::Bytes(text), rest)
        }
        // The 13 bits are put at the top of a wider number, so that the shift back extends their sign.
        [high @ 0xc0..0xe0, low, ref rest @ ..] => {
            (Item::Int((i16::from_be_bytes([high, low]) << 3 >> 3).into()), rest)
        }
        _ => {
            let (item, len) = decode_rare_form(bytes);
            (item, &bytes[len..])
        }
    }
}

/// The element of a form that [`split_item`] does not decode itself, and the length of its head and text.
fn decode_rare_form(bytes: &[u8]) -> (Item<'_>, usize) {
    let (head, text) = head_and_text_len(bytes).expect("an element starts here");
    let element = &bytes[..head + text];
    // A number of 24 bits is put at the top of a wider one, so that the shift back extends its sign.
    let item = match *element {
        [0xf1, a, b] => Item::Int(i16::from_le_bytes([a, b]).into()),
        [0xf2, a, b, c] => Item::Int((i32::from_le_bytes([0, a, b, c]) >> 8).into()),
        [0xf3, a, b, c, d] => Item::Int(i32::from_le_bytes([a, b, c, d]).into()),
        [0xf4, ref number @ ..] => Item::Int(i64::from_le_bytes(number.try_into().expect("eight bytes"))),
        _ => Item::Bytes(&element[head..]),
    };
    (item, element.len())
}

fn int_len(n: i64) -> usize {
    match n {
        0..=127 => 1,
        -4096..=4095 => 2,
        -0x8000..=0x7fff => 3,
        -0x80_0000..=0x7f_ffff => 4,
        -0x8000_0000..=0x7fff_ffff => 5,
        _ => 9,
    }
}

fn text_head_len(len: usize) -> usize {
    match len {
        0..64 => 1,
        64..4096 => 2,
        _ => 5,
    }
}

const HEAD_BYTES_MAX: usize = 9;
pub(super) const BACK_BYTES_MAX: usize = 5;

/// The bytes of an element. A long text is referenced, not copied.
pub struct Encoded<'a> {
    head: [u8; HEAD_BYTES_MAX],
    head_len: usize,
    text: &'a [u8],
    back: [u8; BACK_BYTES_MAX],
    back_len: usize,
}

impl<'a> Encoded<'a> {
    #[inline(always)]
    pub fn of(item: Item<'a>) -> Encoded<'a> {
        match item {
            Item::Int(n @ 0..=127) => Encoded::with_short_head(n as u8, b""),
            Item::Bytes(text) if text.len() < 64 => Encoded::with_short_head(0x80 | text.len() as u8, text),
            _ => Encoded::with_long_head(item),
        }
    }

    /// One of the two most common forms, in which the head and the backwards length have one byte each.
    #[inline(always)]
    fn with_short_head(first: u8, text: &'a [u8]) -> Encoded<'a> {
        let mut head = [0; HEAD_BYTES_MAX];
        head[0] = first;
        let (back, back_len) = backlen(1 + text.len());
        Encoded { head, head_len: 1, text, back, back_len }
    }

    fn with_long_head(item: Item<'a>) -> Encoded<'a> {
        let mut head = [0; HEAD_BYTES_MAX];
        let (head_len, text) = match item {
            Item::Int(n) => (put_int(&mut head, n), &b""[..]),
            Item::Bytes(text) => (put_text_head(&mut head, text.len()), text),
        };
        let (back, back_len) = backlen(head_len + text.len());
        Encoded { head, head_len, text, back, back_len }
    }

    #[inline]
    pub fn len(&self) -> usize {
        self.head_len + self.text.len() + self.back_len
    }

    /// Writes the element into `place`, which has its length.
    #[inline]
    pub fn write(&self, place: &mut [u8]) {
        work::count(Work::PackedElement, 1);
        self.copy_to(place);
    }

    /// The same without counting it as simulated work.
    #[inline]
    pub(super) fn copy_to(&self, place: &mut [u8]) {
        let (head, rest) = place.split_at_mut(self.head_len);
        let (text, back) = rest.split_at_mut(self.text.len());
        copy_bytes(self.text, text);
        // Most elements end with a single byte, and most of those also begin with one.
        if let [back] = back {
            *back = self.back[0];
        } else {
            back.copy_from_slice(&self.back[..self.back_len]);
        }
        if let [head] = head {
            *head = self.head[0];
        } else {
            copy_bytes(&self.head[..self.head_len], head);
        }
    }

    /// Whether `bytes` begins with this element.
    #[inline]
    pub fn begins(&self, bytes: &[u8]) -> bool {
        if bytes.first() != Some(&self.head[0]) {
            return false;
        }
        let Some((head, rest)) = bytes.split_at_checked(self.head_len) else { return false };
        let Some(text) = rest.get(..self.text.len()) else { return false };
        let has_same_head = self.head_len == 1 || bytes_equal(head, &self.head[..self.head_len]);
        has_same_head && bytes_equal(text, self.text)
    }
}

fn put_int(head: &mut [u8; HEAD_BYTES_MAX], n: i64) -> usize {
    let len = int_len(n);
    head[0] = match len {
        1 => n as u8,
        2 => 0xc0 | (n >> 8) as u8 & 0x1f,
        3 => 0xf1,
        4 => 0xf2,
        5 => 0xf3,
        _ => 0xf4,
    };
    // The bytes beyond `len` are never read.
    head[1..].copy_from_slice(&n.to_le_bytes());
    len
}

fn put_text_head(head: &mut [u8; HEAD_BYTES_MAX], len: usize) -> usize {
    let head_len = text_head_len(len);
    match head_len {
        1 => head[0] = 0x80 | len as u8,
        2 => head[..2].copy_from_slice(&[0xe0 | (len >> 8) as u8, len as u8]),
        _ => {
            let len = u32::try_from(len).expect("an element is shorter than 4 GiB");
            head[0] = 0xf0;
            head[1..5].copy_from_slice(&len.to_le_bytes());
        }
    }
    head_len
}

/// The backwards length of an element whose head and text have `len` bytes.
#[inline]
fn backlen(len: usize) -> ([u8; BACK_BYTES_MAX], usize) {
    if len < 0x80 {
        return ([len as u8, 0, 0, 0, 0], 1);
    }
    let mut back = [0; BACK_BYTES_MAX];
    let count = backlen_bytes(len);
    for (index, byte) in back[..count].iter_mut().enumerate() {
        let bits = (len >> (7 * (count - 1 - index))) as u8 & 0x7f;
        *byte = if index == 0 { bits } else { bits | 0x80 };
    }
    (back, count)
}

/// Length of the backwards length of an element whose head and text have `len` bytes.
#[inline]
pub(super) fn backlen_bytes(len: usize) -> usize {
    match len {
        0..=0x7f => 1,
        0x80..0x3fff => 2,
        0x3fff..0x1f_ffff => 3,
        0x1f_ffff..0x0fff_ffff => 4,
        _ => BACK_BYTES_MAX,
    }
}

/// The length of head and text of the element at the end of `bytes`, and the length of its backwards length.
#[inline]
pub(super) fn read_backlen(bytes: &[u8]) -> Option<(usize, usize)> {
    let mut len = 0;
    for count in 1..=BACK_BYTES_MAX {
        let byte = *bytes.get(bytes.len().checked_sub(count)?)?;
        len |= usize::from(byte & 0x7f) << (7 * (count - 1));
        if byte & 0x80 == 0 {
            return Some((len, count));
        }
    }
    None
}

/// The lengths of head and text of the element at the beginning of `bytes`; `None` if there is no valid element.
#[inline]
pub(super) fn head_and_text_len(bytes: &[u8]) -> Option<(usize, usize)> {
    Some(match *bytes.first()? {
        0..0x80 => (1, 0),
        byte @ 0x80..0xc0 => (1, usize::from(byte & 0x3f)),
        0xc0..0xe0 => (2, 0),
        byte @ 0xe0..0xf0 => (2, usize::from(byte & 0x0f) << 8 | usize::from(*bytes.get(1)?)),
        0xf0 => (5, u32::from_le_bytes(bytes.get(1..5)?.try_into().ok()?) as usize),
        0xf1 => (3, 0),
        0xf2 => (4, 0),
        0xf3 => (5, 0),
        0xf4 => (9, 0),
        0xf5.. => return None,
    })
}

/// The element at the beginning of `bytes`, which has to be complete.
#[inline]
pub(super) fn decode(bytes: &[u8]) -> Item<'_> {
    split_item(bytes).0
}
