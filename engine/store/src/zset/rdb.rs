//! Sorted sets in RDB files: a small one as its listpack, a large one member by member, beginning with the
//! highest score.
//!
//! ```text
//! type 17 := listpack:string                    type 5 := members:length (member:string score:f64 LE)*
//! type 12 := ziplist:string                     type 3 := members:length (member:string score)*
//! score   := length:u8 decimal digits  or  253 not a number  or  254 infinity  or  255 negative infinity
//! ```
//! Types 3 and 12 are old formats, which are only read.

use bytes::{BufMut, BytesMut};

use super::score::{parse_score, score_of};
use super::{Large, ZSet, ZSetForm, listpack_pairs};
use crate::entry::Value;
use crate::limits::EncodingLimits;
use crate::listpack::{Item, Listpack};
use crate::rdb::{
    Dialect, ElementReader, RdbErrorKind, ReadError, Reader, ValueRead, put_length, put_listpack, put_string,
    ziplist,
};

const TYPE_TEXT_SCORES: u8 = 3;
const TYPE_PLAIN: u8 = 5;
const TYPE_ZIPLIST: u8 = 12;
pub(crate) const TYPE_LISTPACK: u8 = 17;

/// Number of members in a piece of a large set.
const PIECE_MEMBERS: usize = 1_024;

const MALFORMED: RdbErrorKind = RdbErrorKind::Malformed("sorted set");

pub fn type_byte(zset: &ZSet) -> u8 {
    match zset.form {
        ZSetForm::Listpack(_) => TYPE_LISTPACK,
        ZSetForm::Large(_) => TYPE_PLAIN,
    }
}

/// Writes one piece; returns false after the last one.
pub fn put_piece(zset: &ZSet, number: usize, out: &mut BytesMut, compressed: bool, dialect: Dialect) -> bool {
    match &zset.form {
        ZSetForm::Listpack(listpack) => {
            put_listpack(out, listpack, compressed, dialect);
            false
        }
        ZSetForm::Large(large) => {
            if number == 0 {
                put_length(out, large.tree.len() as u64);
            }
            let end = large.tree.len() - number * PIECE_MEMBERS;
            let start = end.saturating_sub(PIECE_MEMBERS);
            for (score, member) in large.tree.range(start..end, true) {
                put_string(out, member, compressed);
                out.put_f64_le(score);
            }
            start > 0
        }
    }
}

pub(crate) fn begin(
    type_byte: u8,
    reader: &mut Reader<'_>,
    limits: &EncodingLimits,
) -> Result<ValueRead, ReadError> {
    match type_byte {
        TYPE_PLAIN | TYPE_TEXT_SCORES => {
            let left = reader.length()?;
            let scores_are_text = type_byte == TYPE_TEXT_SCORES;
            Ok(ValueRead::Partial(Box::new(ZSetReader { left, scores_are_text, zset: ZSet::default() })))
        }
        TYPE_LISTPACK => {
            let listpack = reader.listpack(MALFORMED)?;
            Ok(ValueRead::Complete(Value::ZSet(from_listpack(listpack, limits)?)))
        }
        TYPE_ZIPLIST => {
            let bytes = reader.string()?.into_bytes();
            let items = ziplist::decode(&bytes).ok_or(MALFORMED)?;
            let (pairs, rest) = items.as_chunks::<2>();
            let mut zset = ZSet::default();
            for [member, score] in pairs {
                let score = score_of(*score).ok_or(MALFORMED)?;
                if zset.insert(&member.to_vec(), score, limits).is_some() {
                    return Err(MALFORMED.into());
                }
            }
            if rest.is_empty() { Ok(ValueRead::Complete(Value::ZSet(zset))) } else { Err(MALFORMED.into()) }
        }
        _ => unreachable!("the type byte belongs to a sorted set"),
    }
}

/// Reads members one by one.
struct ZSetReader {
    left: u64,
    scores_are_text: bool,
    zset: ZSet,
}

impl ElementReader for ZSetReader {
    fn read_next(
        &mut self,
        reader: &mut Reader<'_>,
        limits: &EncodingLimits,
    ) -> Result<Option<Value>, ReadError> {
        if self.left == 0 {
            return Ok(Some(Value::ZSet(std::mem::take(&mut self.zset))));
        }
        let member = reader.string()?;
        let score =
            if self.scores_are_text { text_score(reader)? } else { f64::from_le_bytes(reader.array()?) };
        if score.is_nan() {
            return Err(MALFORMED.into());
        }
        if self.zset.is_empty() && self.left > limits.zset_listpack_entries_max as u64 {
            let large = Large::of_members(self.left as usize, std::iter::empty(), limits);
            self.zset = ZSet { form: ZSetForm::Large(Box::new(large)) };
        }
        // A listpack has no sign for zero, so a set that has shrunk would come back with another score.
        if score == 0.0 && score.is_sign_negative() {
            self.zset.reserve(usize::MAX, limits);
        }
        let old = self.zset.insert(member.as_bytes(&mut itoa::Buffer::new()), score, limits);
        self.left -= 1;
        if old.is_none() { Ok(None) } else { Err(MALFORMED.into()) }
    }
}

fn text_score(reader: &mut Reader<'_>) -> Result<f64, ReadError> {
    match reader.byte()? {
        253 => Ok(f64::NAN),
        254 => Ok(f64::INFINITY),
        255 => Ok(f64::NEG_INFINITY),
        len => parse_score(reader.take(usize::from(len))?).ok_or(MALFORMED.into()),
    }
}

/// Makes a sorted set from a listpack of a file. Checks that the scores are numbers, and that no member
/// occurs twice.
fn from_listpack(listpack: Listpack, limits: &EncodingLimits) -> Result<ZSet, RdbErrorKind> {
    if !listpack.len().is_multiple_of(2) || listpack.has_duplicates(2) {
        return Err(MALFORMED);
    }
    let mut fits = listpack.len() / 2 <= limits.zset_listpack_entries_max;
    let mut before: Option<(f64, Item<'_>)> = None;
    let mut items = listpack.iter();
    while let (Some(member), Some(score)) = (items.next(), items.next()) {
        let score = score_of(score).ok_or(MALFORMED)?;
        fits &= member.text_len() <= limits.zset_listpack_value_bytes_max;
        // A listpack with another order is rebuilt by inserting one by one.
        fits &=
            before.is_none_or(|(least, first)| least < score || least == score && precedes(first, member));
        before = Some((score, member));
    }
    if fits {
        return Ok(ZSet { form: ZSetForm::Listpack(listpack) });
    }
    let mut zset = ZSet::default();
    for (member, score) in listpack_pairs::pairs(&listpack) {
        zset.insert(&member.to_vec(), score, limits);
    }
    Ok(zset)
}

/// Whether two members with the same score are in order.
fn precedes(first: Item<'_>, second: Item<'_>) -> bool {
    let (mut one, mut other) = (itoa::Buffer::new(), itoa::Buffer::new());
    first.as_bytes(&mut one) < second.as_bytes(&mut other)
}
