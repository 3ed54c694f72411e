//! Reads a document from CBOR (RFC 8949), in steps. Redis 8.8 and later store documents so. Arrays of numbers may be typed arrays
//! (RFC 8746).

use bytes::{Buf, Bytes};
use ciborium_ll::{Decoder, Header, simple};
use half::{bf16, f16};

use super::branch::Node;
use super::builder::Builder;
use super::precision::Precision;
use super::value::Number;
use super::{DEPTH_MAX, packed};

/// Redis's tag for an array of little-endian bfloat16.
const BF16_ARRAY: u64 = 0x10000;

/// Its functions return `None` if the bytes are no document.
pub(super) struct CborReader {
    rest: Bytes,
    builder: Builder,
    /// For each open container, how many children are left. `None` if a break ends it.
    left: Vec<Option<usize>>,
    /// The rest of the typed array that is open.
    numbers: Option<(NumberType, Bytes)>,
}

#[derive(Clone, Copy)]
struct NumberType {
    kind: NumberKind,
    bytes: usize,
    is_little_endian: bool,
}

#[derive(Clone, Copy)]
enum NumberKind {
    Unsigned,
    Signed,
    Float(Precision),
}

impl CborReader {
    pub fn new(bytes: Bytes) -> CborReader {
        CborReader { builder: Builder::for_text(bytes.len()), rest: bytes, left: Vec::new(), numbers: None }
    }

    pub fn take_root(&mut self) -> Node {
        std::mem::take(&mut self.builder).finish()
    }

    /// Reads about this many items. Returns true after the last one.
    pub fn read(&mut self, items: usize) -> Option<bool> {
        for _ in 0..items {
            self.read_item()?;
            if self.builder.depth() == 0 {
                return self.rest.is_empty().then_some(true);
            }
        }
        Some(false)
    }

    fn read_item(&mut self) -> Option<()> {
        if let Some((kind, numbers)) = &mut self.numbers {
            if numbers.is_empty() {
                self.numbers = None;
                self.builder.close();
            } else {
                self.builder.number(kind.take(numbers)?);
            }
            return Some(());
        }
        let header = match self.left.last_mut() {
            Some(Some(0)) => None,
            Some(None) => Some(self.header()?).filter(|header| *header != Header::Break),
            Some(Some(left)) => {
                *left -= 1;
                Some(self.header()?)
            }
            None => Some(self.header()?),
        };
        let Some(mut header) = header else {
            self.left.pop();
            self.builder.close();
            return Some(());
        };
        if self.builder.is_in_object() {
            let key = self.text(header)?;
            self.builder.key(&key);
            header = self.header()?;
        }
        self.value(header)
    }

    fn value(&mut self, header: Header) -> Option<()> {
        match header {
            Header::Positive(number) => self.builder.number(unsigned(number)),
            Header::Negative(complement) => {
                self.builder.number(Number::Int(!i64::try_from(complement).ok()?))
            }
            Header::Float(number) if number.is_finite() => self.builder.number(Number::Float(number)),
            Header::Simple(simple::FALSE) => self.builder.literal(packed::FALSE),
            Header::Simple(simple::TRUE) => self.builder.literal(packed::TRUE),
            Header::Simple(simple::NULL) => self.builder.literal(packed::NULL),
            Header::Array(len) | Header::Map(len) => {
                self.builder.open(matches!(header, Header::Map(_)));
                self.left.push(len);
            }
            Header::Tag(tag) => {
                let (kind, Header::Bytes(Some(len))) = (NumberType::of_tag(tag)?, self.header()?) else {
                    return None;
                };
                self.numbers = Some((kind, self.bytes(len)?));
                self.builder.open(false);
            }
            _ => {
                let text = self.text(header)?;
                self.builder.string(&text);
            }
        }
        (self.builder.depth() <= DEPTH_MAX).then_some(())
    }

    fn header(&mut self) -> Option<Header> {
        let mut decoder = Decoder::from(&self.rest[..]);
        let (header, len) = (decoder.pull().ok()?, decoder.offset());
        self.rest.advance(len);
        Some(header)
    }

    fn text(&mut self, header: Header) -> Option<Bytes> {
        let Header::Text(Some(len)) = header else { return None };
        self.bytes(len).filter(|text| std::str::from_utf8(text).is_ok())
    }

    fn bytes(&mut self, len: usize) -> Option<Bytes> {
        (len <= self.rest.len()).then(|| self.rest.split_to(len))
    }
}

fn unsigned(number: u64) -> Number {
    i64::try_from(number).map_or(Number::Unsigned(number), Number::Int)
}

impl NumberType {
    /// The bits of a tag are `010fsell`: float, signed, little-endian, and the logarithm of the length.
    fn of_tag(tag: u64) -> Option<NumberType> {
        let (is_little_endian, size) = (tag & 4 != 0, (tag & 3) as usize);
        let (kind, bytes) = match tag {
            64..72 => (NumberKind::Unsigned, 1 << size),
            72..80 => (NumberKind::Signed, 1 << size),
            80..88 => (
                NumberKind::Float(*[Precision::Fp16, Precision::Fp32, Precision::Fp64].get(size)?),
                2 << size,
            ),
            BF16_ARRAY => {
                return Some(NumberType {
                    kind: NumberKind::Float(Precision::Bf16),
                    bytes: 2,
                    is_little_endian: true,
                });
            }
            _ => return None,
        };
        Some(NumberType { kind, bytes, is_little_endian })
    }

    fn take(self, numbers: &mut Bytes) -> Option<Number> {
        let bits = match self.is_little_endian {
            true => numbers.try_get_uint_le(self.bytes).ok()?,
            false => numbers.try_get_uint(self.bytes).ok()?,
        };
        let unused = 64 - 8 * self.bytes;
        Some(match self.kind {
            NumberKind::Unsigned => unsigned(bits),
            NumberKind::Signed => Number::Int((bits << unused).cast_signed() >> unused),
            NumberKind::Float(precision) => Number::Float(precision.round(match precision {
                Precision::Bf16 => bf16::from_bits(bits as u16).to_f64_const(),
                Precision::Fp16 => f16::from_bits(bits as u16).to_f64_const(),
                Precision::Fp32 => f32::from_bits(bits as u32).into(),
                Precision::Fp64 => f64::from_bits(bits),
            })?),
        })
    }
}
