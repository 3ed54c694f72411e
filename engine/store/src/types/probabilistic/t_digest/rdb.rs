//! t-digests in RDB files: values of the module `TDIS-TYPE`.
//!
//! ```text
//! value := compression:double min:double max:double capacity:int centroids:int 0:int merges:int
//!          weight:double waits:double mean:double* weight:double* end
//! ```
//! RedisBloom merges all numbers before it writes, and reads no others. Here, centroids that are not merged yet stand among
//! the rest, in order. A negative zero for `waits` tells that there are some, and is as good as zero for RedisBloom. They will
//! be merged at the same moment as in the original.

use std::sync::Arc;

use bytes::BytesMut;

use super::{Centroid, TDigest};
use crate::collection::Collection;
use crate::entry::Value;
use crate::limits::EncodingLimits;
use crate::probabilistic::TooLarge;
use crate::rdb::{
    ElementReader, RdbErrorKind, ReadError, Reader, ValueRead, put_module_doubles, put_module_end,
    put_module_integers,
};

const MALFORMED: RdbErrorKind = RdbErrorKind::Malformed("t-digest");
/// How many means and weights a piece has.
const PIECE_NUMBERS: usize = 16 * 1024;

/// Writes one piece; returns false after the last one.
pub(super) fn put_piece(digest: &TDigest, number: usize, out: &mut BytesMut) -> bool {
    let centroids = digest.sorted();
    let len = centroids.len();
    if number == 0 {
        put_module_doubles(out, [digest.compression as f64, digest.min, digest.max]);
        put_module_integers(out, [digest.capacity() as u64, len as u64, 0, digest.merges]);
        let waits = if digest.unmerged.is_empty() { 0.0 } else { -0.0 };
        put_module_doubles(out, [digest.weight(), waits]);
    }
    let numbers = centroids.iter().map(|centroid| centroid.mean);
    let numbers = numbers.chain(centroids.iter().map(|centroid| centroid.weight));
    let piece = numbers.skip(number * PIECE_NUMBERS).take(PIECE_NUMBERS);
    put_module_doubles(out, piece);
    let has_more = (number + 1) * PIECE_NUMBERS < 2 * len;
    if !has_more {
        put_module_end(out);
    }
    has_more
}

/// Reads all but the centroids.
pub(crate) fn begin(
    _version: u64,
    reader: &mut Reader<'_>,
    _limits: &EncodingLimits,
) -> Result<ValueRead, ReadError> {
    let compression = reader.module_double(MALFORMED)?;
    let (min, max) = (reader.module_double(MALFORMED)?, reader.module_double(MALFORMED)?);
    let _capacity = reader.module_integer(MALFORMED)?;
    let (len, unmerged) = (reader.module_integer(MALFORMED)?, reader.module_integer(MALFORMED)?);
    let merges = reader.module_integer(MALFORMED)?;
    let _weight = reader.module_double(MALFORMED)?;
    let waits = reader.module_double(MALFORMED)?.is_sign_negative();
    if unmerged != 0 || compression.is_nan() || compression < 1.0 {
        return Err(MALFORMED.into());
    }
    let digest = TDigest::new(compression as u64).map_err(|TooLarge| MALFORMED)?;
    let has_extremes = min.is_finite() && max.is_finite() && min <= max;
    if len > u64::from(u32::MAX) || len > 0 && !has_extremes {
        return Err(MALFORMED.into());
    }
    let digest = if len == 0 { TDigest { merges, ..digest } } else { TDigest { min, max, merges, ..digest } };
    Ok(ValueRead::Partial(Box::new(CentroidReader { digest, waits, len: len as usize, numbers: Vec::new() })))
}

/// Reads one mean or weight after the other.
struct CentroidReader {
    digest: TDigest,
    /// Whether not all centroids are merged.
    waits: bool,
    len: usize,
    numbers: Vec<f64>,
}

impl ElementReader for CentroidReader {
    fn read_next(&mut self, reader: &mut Reader<'_>, _: &EncodingLimits) -> Result<Option<Value>, ReadError> {
        if self.numbers.len() < 2 * self.len {
            self.numbers.push(reader.module_double(MALFORMED)?);
            return Ok(None);
        }
        reader.module_end(MALFORMED)?;
        let (means, weights) = self.numbers.split_at(self.len);
        let centroids = means.iter().zip(weights).map(|(&mean, &weight)| Centroid { mean, weight });
        let mut centroids: Vec<Centroid> = centroids.collect();
        if centroids.iter().any(|centroid| centroid.weight <= 0.0) {
            return Err(MALFORMED.into());
        }
        repair(&mut centroids, self.digest.min, self.digest.max);
        let weight = centroids.iter().map(|centroid| centroid.weight).sum();
        let mut digest = std::mem::take(&mut self.digest);
        match self.waits {
            true => (digest.unmerged, digest.unmerged_weight) = (Arc::new(centroids), weight),
            false => (digest.merged, digest.merged_weight) = (Arc::new(centroids), weight),
        }
        Ok(Some(digest.into_value()))
    }
}

/// Earlier releases and RedisBloom let means and weights overflow, and have saved the result. Brings them back into their ranges.
fn repair(centroids: &mut [Centroid], min: f64, max: f64) {
    const WEIGHT_MAX: f64 = u64::MAX as f64;
    let is_too_heavy = !(0.0..=WEIGHT_MAX).contains(&centroids.iter().map(|centroid| centroid.weight).sum());
    let share = (f64::from(u32::MAX) / centroids.len() as f64).ceil();
    for Centroid { mean, weight } in centroids.iter_mut() {
        *mean = if mean.is_nan() { min.midpoint(max) } else { mean.clamp(min, max) };
        if is_too_heavy {
            *weight = weight.min(share);
        }
    }
    centroids.sort_by(|one, other| one.mean.total_cmp(&other.mean));
}
