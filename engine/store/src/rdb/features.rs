//! What a value asks of the server that reads it, beyond what Redis 7.0 understands.
//!
//! The store only says which features a value uses. Which server has which of them is decided in `readers` of
//! `squall-commands`.

use bytes::BytesMut;
use squall_clock::UnixMs;

use super::Dialect;
use super::write::put_value;
use crate::collection::{Collection, ExpiringCollection};
use crate::entry::{Entry, Value};
use crate::hash::Hash;
use crate::listpack::SHORTEST_DISPUTED_TEXT_BYTES;
use crate::time_series::{Aggregation, Rule, TimeSeries};
use crate::types::ModuleType;

/// The latest expiry time that the commands of Redis give to a field. Its files can hold later ones.
pub const REDIS_FIELD_EXPIRY_MAX: UnixMs = UnixMs((1 << 46) - 1);

/// Something in a value that not every server can load.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Feature {
    FieldExpiry,
    /// A field that expires after [`REDIS_FIELD_EXPIRY_MAX`].
    FarFieldExpiry,
    MemberExpiry,
    StreamProducers,
    ReleasedEntries,
    Array,
    Module(ModuleType),
    /// A time series with a sample that is no number, or with a rule that counts such samples.
    NanSamples,
    /// When a stream's consumer last got an entry. A reader without it gets the stream without that time.
    ConsumerActivity,
    /// A consumer group that has read more entries than its stream has ever had, as XSETID can make it. A reader
    /// without it gets the lower of the two numbers.
    OverreadGroup,
}

/// A set of features.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Features(u32);

/// A key that a snapshot contains, although the reader of the snapshot cannot load it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UnreadableKey {
    pub db: usize,
    pub key: Vec<u8>,
    pub feature: Feature,
}

impl Feature {
    pub fn all() -> impl Iterator<Item = Feature> {
        let of_core = [
            Feature::FieldExpiry,
            Feature::FarFieldExpiry,
            Feature::MemberExpiry,
            Feature::StreamProducers,
            Feature::ReleasedEntries,
            Feature::Array,
            Feature::ConsumerActivity,
            Feature::OverreadGroup,
        ];
        let modules = ModuleType::ALL.iter().copied().map(Feature::Module);
        of_core.into_iter().chain(modules).chain([Feature::NanSamples])
    }

    const fn bit(self) -> u32 {
        1 << match self {
            Feature::FieldExpiry => 0,
            Feature::FarFieldExpiry => 1,
            Feature::MemberExpiry => 2,
            Feature::StreamProducers => 3,
            Feature::ReleasedEntries => 4,
            Feature::Array => 5,
            Feature::ConsumerActivity => 6,
            Feature::OverreadGroup => 7,
            Feature::NanSamples => 8,
            Feature::Module(module) => 9 + module as u32,
        }
    }
}

impl Features {
    pub const NONE: Features = Features(0);
    /// The features that the writer leaves out for a reader that lacks them, so that no key fails because of them.
    const DISPENSABLE: Features = Features::NONE.with(Feature::ConsumerActivity).with(Feature::OverreadGroup);

    /// The features without which a server cannot load this entry.
    pub fn needed_by(entry: &Entry) -> Features {
        let when = |is_used: bool, feature| Features(if is_used { Feature::bit(feature) } else { 0 });
        let both = |one: Features, other: Features| Features(one.0 | other.0);
        match entry.object() {
            Some(Value::Hash(hash)) => both(
                when(hash.next_expiry().is_some(), Feature::FieldExpiry),
                when(has_far_expiry(hash), Feature::FarFieldExpiry),
            ),
            Some(Value::Set(set)) => when(Collection::next_expiry(set).is_some(), Feature::MemberExpiry),
            Some(Value::Stream(stream)) => both(
                when(stream.producers().is_some(), Feature::StreamProducers),
                when(stream.has_released_entries(), Feature::ReleasedEntries),
            ),
            Some(Value::Array(_)) => Features::NONE.with(Feature::Array),
            Some(Value::Module(_)) => match entry.data_type() {
                crate::DataType::Module(module) => {
                    let has_nan = entry.collection::<TimeSeries>().is_some_and(has_nan_samples);
                    when(has_nan, Feature::NanSamples).with(Feature::Module(module))
                }
                _ => unreachable!("the value is a module's"),
            },
            Some(Value::String(_) | Value::List(_) | Value::ZSet(_)) | None => Features::NONE,
        }
    }

    #[must_use]
    pub const fn with(self, feature: Feature) -> Features {
        Features(self.0 | feature.bit())
    }

    pub fn contains(self, feature: Feature) -> bool {
        self.0 & feature.bit() != 0
    }

    pub fn iter(self) -> impl Iterator<Item = Feature> {
        Feature::all().filter(move |feature| self.contains(*feature))
    }

    /// The first of these features that the entry needs.
    #[inline]
    pub fn first_needed_by(self, entry: &Entry) -> Option<Feature> {
        // Snapshots ask for each key, and mostly for a reader that lacks nothing.
        if self.0 & !Features::DISPENSABLE.0 == 0 || entry.object().is_none() {
            return None;
        }
        let common = self.0 & Features::needed_by(entry).0;
        if common == 0 { None } else { Features(common).iter().next() }
    }
}

impl FromIterator<Feature> for Features {
    fn from_iter<I: IntoIterator<Item = Feature>>(features: I) -> Features {
        features.into_iter().fold(Features::NONE, Features::with)
    }
}

fn has_nan_samples(series: &TimeSeries) -> bool {
    let counts_them = |rule: &Rule| matches!(rule.aggregation, Aggregation::CountNan | Aggregation::CountAll);
    series.rules().iter().any(counts_them) || series.samples(0, u64::MAX).any(|sample| sample.value.is_nan())
}

fn has_far_expiry(hash: &Hash) -> bool {
    let Some(times) = hash.expiry_times() else { return false };
    times.latest().is_some_and(|at| at > REDIS_FIELD_EXPIRY_MAX)
}

/// Whether the value has one of the three lengths that servers write in two ways (`listpack/padding.rs`), so that no
/// payload suits them all. It takes time in proportion to the value.
pub fn has_disputed_length(entry: &Entry) -> bool {
    let has_listpacks = matches!(entry.encoding(), "listpack" | "quicklist" | "stream");
    if !has_listpacks || entry.memory_bytes() < SHORTEST_DISPUTED_TEXT_BYTES {
        return false;
    }
    let [padded, unpadded] = [true, false].map(|pads_listpacks| {
        let mut out = BytesMut::new();
        put_value(&mut out, entry, false, Dialect { pads_listpacks, ..Dialect::COMMON });
        out.len()
    });
    padded != unpadded
}
