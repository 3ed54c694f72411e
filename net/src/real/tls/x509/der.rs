//! The elements of DER, the encoding of certificates (ITU-T X.690). `None` always means that the input is malformed.

pub const BOOLEAN: u8 = 0x01;
pub const INTEGER: u8 = 0x02;
pub const BIT_STRING: u8 = 0x03;
pub const OCTET_STRING: u8 = 0x04;
pub const NULL: u8 = 0x05;
pub const OID: u8 = 0x06;
pub const UTF8_STRING: u8 = 0x0c;
pub const NUMERIC_STRING: u8 = 0x12;
pub const PRINTABLE_STRING: u8 = 0x13;
pub const TELETEX_STRING: u8 = 0x14;
pub const IA5_STRING: u8 = 0x16;
pub const UTC_TIME: u8 = 0x17;
pub const GENERALIZED_TIME: u8 = 0x18;
pub const UNIVERSAL_STRING: u8 = 0x1c;
pub const BMP_STRING: u8 = 0x1e;
pub const SEQUENCE: u8 = 0x30;
pub const SET: u8 = 0x31;

/// The tag `[number]` of a field that holds a plain value.
pub const fn primitive(number: u8) -> u8 {
    0x80 | number
}

/// The tag `[number]` of a field that holds other elements.
pub const fn constructed(number: u8) -> u8 {
    0xa0 | number
}

#[derive(Clone, Copy)]
pub struct Element<'a> {
    pub tag: u8,
    pub content: &'a [u8],
    /// The content with its tag and its length.
    pub encoded: &'a [u8],
}

/// The elements that are left of a structure.
pub struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    pub fn any(&mut self) -> Option<Element<'a>> {
        let ([tag, first], rest) = self.0.split_first_chunk().map(|(head, rest)| (*head, rest))?;
        let (length, rest) = match first {
            0..=0x7f => (usize::from(first), rest),
            0x81..=0x83 => {
                let (digits, rest) = rest.split_at_checked(usize::from(first & 0x7f))?;
                let length = digits.iter().fold(0, |length, digit| length << 8 | usize::from(*digit));
                let is_shortest = digits[0] != 0 && length > 0x7f;
                is_shortest.then_some((length, rest))?
            }
            _ => return None,
        };
        let (content, rest) = rest.split_at_checked(length)?;
        let encoded = &self.0[..self.0.len() - rest.len()];
        self.0 = rest;
        Some(Element { tag, content, encoded })
    }

    /// The next element, if it has this tag. Otherwise the reader stays where it is, so this also reads optional fields.
    pub fn element(&mut self, tag: u8) -> Option<Element<'a>> {
        if self.0.first() == Some(&tag) { self.any() } else { None }
    }

    /// The same, without the tag and the length.
    pub fn content(&mut self, tag: u8) -> Option<&'a [u8]> {
        self.element(tag).map(|element| element.content)
    }

    /// An optional field, which `parse` has to understand if it is there.
    pub fn optional<T>(&mut self, tag: u8, parse: impl FnOnce(&'a [u8]) -> Option<T>) -> Option<Option<T>> {
        match self.content(tag) {
            Some(content) => parse(content).map(Some),
            None => Some(None),
        }
    }

    pub fn sequence<T>(&mut self, fields: impl FnOnce(&mut Reader<'a>) -> Option<T>) -> Option<T> {
        read(self.content(SEQUENCE)?, fields)
    }

    pub fn oid(&mut self) -> Option<&'a [u8]> {
        oid(self.content(OID)?)
    }

    /// A field of the type `BOOLEAN DEFAULT FALSE`.
    pub fn flag(&mut self) -> Option<bool> {
        let flag = self.optional(BOOLEAN, |content| <[u8; 1]>::try_from(content).ok())?;
        Some(flag.is_some_and(|flag| flag != [0]))
    }

    /// All remaining elements.
    pub fn each<T>(&mut self, mut item: impl FnMut(&mut Reader<'a>) -> Option<T>) -> Option<Vec<T>> {
        let mut items = Vec::new();
        while !self.0.is_empty() {
            items.push(item(self)?);
        }
        Some(items)
    }
}

/// Reads a structure to its end. A field that `fields` leaves unread might restrict the certificate, so it is an error.
pub fn read<'a, T>(content: &'a [u8], fields: impl FnOnce(&mut Reader<'a>) -> Option<T>) -> Option<T> {
    let mut reader = Reader(content);
    let value = fields(&mut reader)?;
    reader.0.is_empty().then_some(value)
}

/// Checks the content of an object identifier. Padding would let a known extension pass for an unknown one.
pub fn oid(content: &[u8]) -> Option<&[u8]> {
    let is_padded = content.split_inclusive(|byte| *byte < 0x80).any(|number| number[0] == 0x80);
    (*content.last()? < 0x80 && !is_padded).then_some(content)
}

/// Checks the content of an integer. Without padding, equal numbers have equal bytes.
pub fn integer(content: &[u8]) -> Option<&[u8]> {
    let is_malformed = matches!(content, [] | [0x00, 0x00..=0x7f, ..] | [0xff, 0x80..=0xff, ..]);
    (!is_malformed).then_some(content)
}

/// An integer that must not be negative. A very large one counts as `usize::MAX`.
pub fn unsigned(content: &[u8]) -> Option<usize> {
    let digits = integer(content).filter(|digits| digits[0] < 0x80)?;
    Some(
        digits
            .iter()
            .fold(0, |sum: usize, digit| sum.saturating_mul(256).saturating_add(usize::from(*digit))),
    )
}

/// The first eight bits of a bit string. Bit 0 is the highest.
pub fn first_bits(content: &[u8]) -> Option<u8> {
    match content {
        [0] => Some(0),
        [unused @ 0..=7, only] => Some(only & (0xff << unused)),
        [0..=7, first, _, ..] => Some(*first),
        _ => None,
    }
}

/// A bit string that consists of whole bytes, as keys and signatures do.
pub fn whole_bytes(content: &[u8]) -> Option<&[u8]> {
    content.strip_prefix(&[0])
}

pub fn encode(tag: u8, content: &[u8]) -> Vec<u8> {
    let digits = content.len().to_be_bytes();
    let digits = &digits[content.len().leading_zeros() as usize / 8..];
    match u8::try_from(content.len()) {
        Ok(short @ 0..=0x7f) => [&[tag, short], content].concat(),
        _ => [&[tag, 0x80 | digits.len() as u8], digits, content].concat(),
    }
}
