//! The interface between merging and the keyspace. To this crate, each key has a kind, an expiry time, and
//! named elements.

use std::any::Any;
use std::fmt::Debug;
use std::sync::Arc;

use crate::codec::{Put, Reader};
use crate::edit::{Edit, Number, Patch, Segment};
use crate::effect::{Kind, Merging, Step};

/// A whole score below this bound is exact as a float, even when concurrent counters are added to it.
const WHOLE_SCORE_MAX: f64 = (1_u64 << 52) as f64;
/// The number of digits that INCRBYFLOAT writes after the point.
const DECIMALS: usize = 17;
/// Decimals wrap around where 64-bit integers do, so that additions of both sorts commute.
const DECIMAL_RANGE: i128 = Content::ONE << 64;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Key<'a> {
    pub db: usize,
    pub name: &'a [u8],
}

/// What an element holds. Whole numbers are decimal text.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Content {
    pub bytes: Vec<u8>,
    /// When a field of a hash expires.
    pub expires: Option<u64>,
}

impl Content {
    /// The number one, in the units of [`Content::decimal`].
    pub const ONE: i128 = 10_i128.pow(DECIMALS as u32);

    pub fn of(bytes: impl Into<Vec<u8>>) -> Content {
        Content { bytes: bytes.into(), expires: None }
    }

    /// Encodes the score of a member. A whole score becomes text, so that [`Step::Add`] applies to it as to
    /// any counter. Any other score becomes `f` and its bits, and so does -0, whose sign the text would lose.
    pub fn of_score(score: f64) -> Content {
        let is_whole = score.abs() < WHOLE_SCORE_MAX && score.fract() == 0.0;
        if is_whole && score.to_bits() != (-0.0_f64).to_bits() {
            Content::of((score as i64).to_string())
        } else {
            Content::of([&b"f"[..], &score.to_be_bytes()].concat())
        }
    }

    pub fn score(&self) -> Option<f64> {
        match self.bytes.strip_prefix(b"f") {
            Some(bits) => Some(f64::from_be_bytes(bits.try_into().ok()?)).filter(|score| !score.is_nan()),
            None => self.number().map(|number| number as f64),
        }
    }

    /// The content as an integer, if it is in canonical form: without a plus sign or leading zeros.
    pub fn number(&self) -> Option<i64> {
        let number: i64 = std::str::from_utf8(&self.bytes).ok()?.parse().ok()?;
        let is_canonical =
            self.bytes == b"0" || matches!(self.bytes[..], [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..]);
        if is_canonical { Some(number) } else { None }
    }

    /// The content as a fixed-point number in units of 10^-17, if it is written without an exponent. Unlike
    /// sums of floats, sums of such numbers are exact, and so do not depend on their order.
    pub fn decimal(&self) -> Option<i128> {
        let text = std::str::from_utf8(&self.bytes).ok().filter(|it| it.len() <= Step::NUMBER_BYTES_MAX)?;
        let (sign, digits) = text.strip_prefix('-').map_or((1, text), |digits| (-1, digits));
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, "0"));
        let unit = 10_i128.pow(DECIMALS.checked_sub(fraction.len())? as u32);
        let [whole, fraction] = [whole, fraction].map(|digits| digits.parse::<u64>().map(i128::from));
        Some(sign * (whole.ok()? * Content::ONE + fraction.ok()? * unit))
    }

    /// The step that adds this number.
    pub(crate) fn as_step(&self) -> Option<Step> {
        self.number().map(Step::Add).or_else(|| self.decimal().map(Step::AddDecimal))
    }

    fn add_decimal(&mut self, amount: i128) {
        let Some(number) = self.decimal() else { return };
        let sum = (number + amount % DECIMAL_RANGE + DECIMAL_RANGE / 2).rem_euclid(DECIMAL_RANGE)
            - DECIMAL_RANGE / 2;
        let text = format!(
            "{}{}.{:0DECIMALS$}",
            if sum < 0 { "-" } else { "" },
            sum.abs() / Content::ONE,
            sum.abs() % Content::ONE
        );
        self.bytes = text.trim_end_matches('0').trim_end_matches('.').into();
    }

    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        out.string(&self.bytes);
        out.time(self.expires);
    }

    pub(crate) fn read(from: &mut Reader<'_>) -> Option<Content> {
        Some(Content { bytes: from.string()?.to_vec(), expires: from.time()? })
    }

    pub(crate) fn set_bits(&mut self, bitmap: &[u8]) {
        self.bytes.resize(self.bytes.len().max(bitmap.len()), 0);
        self.bytes.iter_mut().zip(bitmap).for_each(|(byte, other)| *byte |= other);
    }

    /// Applies a step. Sums wrap around, so that additions commute. An addition to a content that is no
    /// number does nothing.
    pub fn take_step(&mut self, step: Step) {
        match step {
            Step::Add(amount) => match self.number() {
                Some(number) => self.bytes = number.wrapping_add(amount).to_string().into_bytes(),
                None => self.add_decimal(i128::from(amount) * Content::ONE),
            },
            Step::AddDecimal(amount) => self.add_decimal(amount),
            Step::SetBit(bit) => Patch::Bit(bit, true).apply(&mut self.bytes),
        }
    }
}

/// A checkpoint of a key, in whatever form its [`Store`] chooses. A checkpoint that was read from a snapshot
/// is the `Vec<u8>` that [`SavedKey::to_bytes`] has returned.
pub type Saved = Arc<dyn SavedKey>;

pub trait SavedKey: Any + Debug + Send + Sync {
    fn memory_bytes(&self) -> usize;

    fn to_bytes(&self) -> Vec<u8>;
}

impl SavedKey for Vec<u8> {
    fn memory_bytes(&self) -> usize {
        self.len()
    }

    fn to_bytes(&self) -> Vec<u8> {
        self.clone()
    }
}

/// The keys as clients are shown them. Of concurrent values the store has only the merged result, and
/// [`Versions`](crate::Versions) keeps the others.
///
/// Expired keys and fields count like all others here, so that a merge does not depend on a site's clock.
pub trait Store {
    /// Whether the key is in the store's range of slots. A batch from before a split has keys of both halves.
    fn owns(&self, _key: Key<'_>) -> bool {
        true
    }

    /// The kind and the expiry time of a key that exists.
    fn head(&self, key: Key<'_>) -> Option<(Kind, Option<u64>)>;

    fn get(&self, key: Key<'_>, element: &[u8]) -> Option<Content>;

    /// Whether [`Store::get`] would find the element.
    fn has(&self, key: Key<'_>, element: &[u8]) -> bool;

    /// Gives an element a content. The key has to be of this kind, or missing.
    fn put(&mut self, key: Key<'_>, kind: Kind, element: &[u8], content: &Content);

    /// Changes an element, if it exists, as [`Content::take_step`] does.
    fn step(&mut self, key: Key<'_>, kind: Kind, element: &[u8], step: Step);

    /// Changes a place within an element. Returns false if there is no such place. If the edit empties a
    /// value and so deletes its key, `remains` keeps what a concurrent edit needs to bring the value back.
    fn edit(&mut self, key: Key<'_>, element: &[u8], edit: &Edit<'_>, remains: &mut Vec<u8>) -> bool;

    /// Deletes the key if its value has no members, for a type that can exist without them. See
    /// [`crate::Operation::Emptied`].
    fn hide_empty(&mut self, _key: Key<'_>, _remains: &mut Vec<u8>) {}

    /// Undoes [`Store::hide_empty`].
    fn show_empty(&mut self, _key: Key<'_>, _remains: &mut Vec<u8>) {}

    /// Whether an edit that puts a name would replace a content.
    fn has_place(&self, _key: Key<'_>, _path: &[Segment<'_>]) -> bool {
        true
    }

    /// The edits that add the members of a value with [`Merging::First`] to what the key has. Returns `None`
    /// if the key is of another type.
    fn edits_to_unite(&self, _key: Key<'_>, _value: &[u8]) -> Option<Vec<Vec<u8>>> {
        None
    }

    /// Counts the key as changed now, although the change itself is deferred to the end of the record.
    fn touch(&mut self, _key: Key<'_>) {}

    /// Changes a string in place, if the key has one.
    fn edit_string(&mut self, key: Key<'_>, change: impl FnOnce(&mut Vec<u8>));

    /// The number at a place within an element.
    fn number(&self, key: Key<'_>, element: &[u8], path: &[Segment<'_>]) -> Option<Number>;

    fn set_number(&mut self, key: Key<'_>, element: &[u8], path: &[Segment<'_>], number: Number);

    /// Removes an element. The key is deleted with its last element.
    fn remove(&mut self, key: Key<'_>, element: &[u8]);

    /// Replaces whatever the key holds.
    fn set_string(&mut self, key: Key<'_>, bytes: &[u8], expires: Option<u64>);

    fn set_expiry(&mut self, key: Key<'_>, expires: Option<u64>);

    fn delete(&mut self, key: Key<'_>);

    fn flush(&mut self, db: usize);

    /// Whether this site may have evicted the key. If so, the store has at most a part of it.
    fn may_lack(&self, _key: Key<'_>) -> bool {
        false
    }

    /// Drops the key at this site alone.
    fn evict(&mut self, _key: Key<'_>) {}

    /// Takes a checkpoint of the key, which may be missing.
    fn save(&self, key: Key<'_>) -> Saved;

    /// Takes the key back to a checkpoint, for a replay. Without a checkpoint the key is deleted.
    fn restore(&mut self, key: Key<'_>, checkpoint: Option<&Saved>);

    /// Gives a replayed key back what belongs to this site alone and so is in no effect, such as the
    /// positions of consumer groups. `shown` is the key from before the replay.
    fn finish_replay(&mut self, _key: Key<'_>, _checkpoint: Option<&Saved>, _shown: &Saved) {}

    /// The union of concurrent `values` that merge in this way, which are given newest first. Returns `None`
    /// if the newest value stands for all.
    fn unite(&self, merging: Merging, values: &[&[u8]]) -> Option<Vec<u8>>;
}
