//! Time series in RDB files: values of the module `TSDB-TYPE`.
//!
//! ```text
//! value  := key:text retention:int chunk_bytes:int encoding:int last_time:int last_value:double samples:int
//!           duplicates:int (0:int | 1:int source:text) ignored_distance:int ignored_change:double
//!           labels:int (name:text value:text)* rules:int rule* chunks:int chunk* end
//! rule   := target:text duration:int align:int aggregation:int start:int state
//! chunk  := bytes:int samples:int bits:int first_value:int first_time:int last_time:int distance:int last_value:int
//!           leading:int trailing:int data:text                                                           encoding 2
//!         | first_time:int samples:int bytes:int data:text                                               encoding 1
//! ```
//! The key is that of the series. It is empty without a source and rules, where it does not matter.
//!
//! That is version 8, which is written. Version 7, of Redis Stack 7.2, lacks `ignored_distance` and `ignored_change`. Version 9, of
//! Redis 8.6, has one more integer after a rule's `start`: whether its bucket has a sample that counts.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};

use super::aggregation::{Aggregation, Aggregator, Area};
use super::bits::Bits;
use super::buckets::Buckets;
use super::chunk::{Chunk, Sample, State, len_max};
use super::rules::Rule;
use super::{DuplicatePolicy, SeriesOptions, TimeSeries};
use crate::collection::Collection;
use crate::entry::Value;
use crate::limits::EncodingLimits;
use crate::rdb::{
    ElementReader, RdbErrorKind, ReadError, Reader, ValueRead, put_module_double, put_module_doubles,
    put_module_end, put_module_integer, put_module_integers, put_module_string,
};

const MALFORMED: RdbErrorKind = RdbErrorKind::Malformed("time series");
const COMPRESSED: u64 = 2;
const UNCOMPRESSED: u64 = 1;
const NO_START: u64 = u64::MAX;
/// The sizes that a chunk can have.
pub const CHUNK_BYTES: std::ops::RangeInclusive<u64> = 48..=1 << 20;

/// Chunks in a piece, and how many pieces there are for each part of the map.
const PIECE_CHUNKS: usize = 8;
const PIECES: usize = 16;

/// Writes one piece; returns false after the last one.
pub(super) fn put_piece(series: &TimeSeries, number: usize, out: &mut BytesMut) -> bool {
    if number == 0 {
        put_head(series, out);
    }
    if series.chunks.len() == 0 {
        // RedisTimeSeries always has a chunk.
        put_chunk(None, &series.options, out);
        put_module_end(out);
        return false;
    }
    let part = series.chunks.chunk(number / PIECES);
    let chunks = part.chunks(PIECE_CHUNKS).nth(number % PIECES).unwrap_or_default();
    chunks.iter().for_each(|(_, chunk)| put_chunk(Some(chunk), &series.options, out));
    let has_more = number + 1 < series.chunks.chunks_len() * PIECES;
    if !has_more {
        put_module_end(out);
    }
    has_more
}

fn put_head(series: &TimeSeries, out: &mut BytesMut) {
    let options = &series.options;
    let last = series.last().unwrap_or(Sample { time: 0, value: 0.0 });
    put_module_string(out, series.key.as_deref().unwrap_or_default(), false);
    let encoding = if options.is_compressed { COMPRESSED } else { UNCOMPRESSED };
    put_module_integers(out, [options.retention, options.chunk_bytes.into(), encoding, last.time]);
    put_module_double(out, last.value);
    put_module_integers(out, [series.len as u64, options.duplicates.map_or(0, |policy| policy as u64)]);
    put_module_integer(out, series.source.is_some().into());
    if let Some(source) = &series.source {
        put_module_string(out, source, false);
    }
    put_module_integer(out, options.ignored_distance);
    put_module_double(out, options.ignored_change);
    put_module_integer(out, series.labels.len() as u64);
    for (name, value) in series.labels.iter() {
        put_module_string(out, name, false);
        put_module_string(out, value, false);
    }
    put_module_integer(out, series.rules.len() as u64);
    series.rules.iter().for_each(|rule| put_rule(rule, out));
    put_module_integer(out, series.chunks.len().max(1) as u64);
}

fn put_rule(rule: &Rule, out: &mut BytesMut) {
    let (start, Buckets { duration, align }) = (rule.start, rule.buckets);
    put_module_string(out, &rule.target, false);
    put_module_integers(out, [duration, align, rule.aggregation as u64, start.unwrap_or(NO_START)]);
    let state = &rule.state;
    match rule.aggregation {
        Aggregation::Min | Aggregation::Max | Aggregation::Range => {
            put_module_doubles(out, [state.max, state.min])
        }
        // No sum that begins with zero is a negative zero.
        Aggregation::Sum => put_module_double(out, if state.has_result() { state.sum } else { -0.0 }),
        Aggregation::Count | Aggregation::CountNan | Aggregation::CountAll => {
            put_module_double(out, state.result())
        }
        Aggregation::Avg => {
            put_module_doubles(out, [state.sum, state.numbers as f64]);
            put_module_integer(out, state.sum_is_average.into());
        }
        Aggregation::First => {
            put_module_double(out, state.first);
            put_module_integer(out, (state.numbers == 0).into());
        }
        Aggregation::Last => put_module_double(out, state.result()),
        Aggregation::StdP | Aggregation::StdS | Aggregation::VarP | Aggregation::VarS => {
            put_module_doubles(out, [state.sum, state.squares]);
            put_module_integer(out, state.numbers);
        }
        Aggregation::Twa => {
            let bucket = start.map_or((0, 0), |start| (start, rule.buckets.next(start)));
            let last = state.area.last.unwrap_or(Sample { time: 0, value: 0.0 });
            let is_first = start != Some(state.area.start);
            put_module_double(out, state.area.size);
            put_module_integer(out, last.time);
            put_module_double(out, last.value);
            put_module_integers(out, [bucket.0, bucket.1, state.area.start, last.time]);
            put_module_integers(out, [is_first.into(), state.numbers, 0]);
        }
    }
}

fn put_chunk(chunk: Option<&Arc<Chunk>>, options: &SeriesOptions, out: &mut BytesMut) {
    let bytes = options.chunk_bytes as usize;
    let Some(chunk) = chunk else {
        match options.is_compressed {
            true => put_module_integers(out, [bytes as u64, 0, 0, 0, 0, 0, 0, 0, 32, 32]),
            false => put_module_integers(out, [0, 0, bytes as u64]),
        }
        return put_module_string(out, &vec![0; bytes], true);
    };
    let bytes = bytes.max(chunk.bits.len().div_ceil(64) * 8);
    let (first, State { last, distance, leading, trailing }) = (chunk.first, chunk.state);
    match chunk.is_compressed {
        true => {
            put_module_integers(out, [bytes as u64, chunk.len.into(), chunk.bits.len() as u64]);
            put_module_integers(out, [first.value.to_bits(), first.time, last.time, distance]);
            put_module_integers(out, [last.value.to_bits(), leading.into(), trailing.into()]);
        }
        false => put_module_integers(out, [first.time, chunk.len.into(), bytes as u64]),
    }
    put_module_string(out, &chunk.bits.to_bytes(bytes), true);
}

/// Reads all but the chunks.
pub(crate) fn begin(
    version: u64,
    reader: &mut Reader<'_>,
    _limits: &EncodingLimits,
) -> Result<ValueRead, ReadError> {
    let integer = |reader: &mut Reader<'_>| reader.module_integer(MALFORMED);
    let key = reader.module_string(MALFORMED)?;
    let (retention, chunk_bytes) = (integer(reader)?, integer(reader)?);
    let (encoding, _last_time) = (integer(reader)?, integer(reader)?);
    let _last_value = reader.module_double(MALFORMED)?;
    let (_samples, duplicates) = (integer(reader)?, integer(reader)?);
    let source = match integer(reader)? {
        0 => None,
        _ => Some(Arc::from(&*reader.module_string(MALFORMED)?)),
    };
    let (ignored_distance, ignored_change) = match version {
        7 => (0, 0.0),
        _ => (integer(reader)?, reader.module_double(MALFORMED)?),
    };
    // A compressed series that RedisTimeSeries 1.4 has created keeps the encoding zero.
    if !CHUNK_BYTES.contains(&chunk_bytes) || encoding > COMPRESSED || ignored_change.is_nan() {
        return Err(MALFORMED.into());
    }
    let mut labels: Vec<(Bytes, Bytes)> = Vec::new();
    for _ in 0..integer(reader)? {
        labels.push((reader.module_string(MALFORMED)?, reader.module_string(MALFORMED)?));
    }
    let mut rules = Vec::new();
    for _ in 0..integer(reader)? {
        rules.push(read_rule(version, reader)?);
    }
    let options = SeriesOptions {
        retention,
        chunk_bytes: chunk_bytes as u32,
        is_compressed: encoding != UNCOMPRESSED,
        duplicates: DuplicatePolicy::ALL
            .into_iter()
            .map(|(policy, _)| policy)
            .find(|policy| *policy as u64 == duplicates),
        ignored_distance,
        ignored_change,
    };
    let labels = labels.iter().map(|(name, value)| (&**name, &**value)).collect();
    let key = (source.is_some() || !rules.is_empty()).then(|| Arc::from(&*key));
    let series = TimeSeries { source, rules, key, ..TimeSeries::new(options, labels) };
    Ok(ValueRead::Partial(Box::new(ChunkReader { series, left: integer(reader)? })))
}

fn read_rule(version: u64, reader: &mut Reader<'_>) -> Result<Rule, ReadError> {
    let target = reader.module_string(MALFORMED)?;
    let mut numbers = [0; 4];
    for number in &mut numbers {
        *number = reader.module_integer(MALFORMED)?;
    }
    let [duration, align, aggregation, start] = numbers;
    let aggregation = Aggregation::ALL.into_iter().map(|(own, _)| own).find(|own| *own as u64 == aggregation);
    let aggregation = aggregation.filter(|_| duration > 0).ok_or(MALFORMED)?;
    let start = Some(start).filter(|start| *start != NO_START);
    let is_known_empty = version >= 9 && reader.module_integer(MALFORMED)? == 0;
    let state = read_state(reader, aggregation, start.is_some())?;
    let state = if is_known_empty { Aggregator::new(aggregation) } else { state };
    Ok(Rule { start, state, ..Rule::new(&target, Buckets { duration, align }, aggregation) })
}

fn read_state(
    reader: &mut Reader<'_>,
    aggregation: Aggregation,
    has_start: bool,
) -> Result<Aggregator, ReadError> {
    let double = |reader: &mut Reader<'_>| reader.module_double(MALFORMED);
    let integer = |reader: &mut Reader<'_>| reader.module_integer(MALFORMED);
    let mut state = Aggregator::new(aggregation);
    // Most aggregations only tell whether there were values, and not how many.
    match aggregation {
        Aggregation::Min | Aggregation::Max | Aggregation::Range => {
            let extremes = (double(reader)?, double(reader)?);
            state.numbers = (extremes != (state.max, state.min)).into();
            (state.max, state.min) = extremes;
        }
        Aggregation::Sum => {
            let sum = double(reader)?;
            state.numbers = (sum != 0.0 || has_start && sum.is_sign_positive()).into();
            state.sum += sum;
        }
        Aggregation::Count | Aggregation::CountAll => state.numbers = double(reader)? as u64,
        Aggregation::CountNan => state.others = double(reader)? as u64,
        Aggregation::Avg => {
            (state.sum, state.numbers) = (double(reader)?, double(reader)? as u64);
            state.sum_is_average = integer(reader)? != 0;
        }
        Aggregation::First => {
            state.first = double(reader)?;
            state.numbers = (integer(reader)? == 0).into();
        }
        Aggregation::Last => {
            state.last = double(reader)?;
            state.numbers = (!state.last.is_nan() && (has_start || state.last != 0.0)).into();
        }
        Aggregation::StdP | Aggregation::StdS | Aggregation::VarP | Aggregation::VarS => {
            (state.sum, state.squares) = (double(reader)?, double(reader)?);
            state.numbers = integer(reader)?;
        }
        Aggregation::Twa => {
            let size = double(reader)?;
            let last = Sample { time: integer(reader)?, value: double(reader)? };
            let (_start, _end) = (integer(reader)?, integer(reader)?);
            let (start, _last) = (integer(reader)?, integer(reader)?);
            let (_is_first, numbers, _) = (integer(reader)?, integer(reader)?, integer(reader)?);
            if start > last.time {
                return Err(MALFORMED.into());
            }
            state.numbers = numbers;
            state.area = Area { size, start, last: (numbers > 0).then_some(last) };
        }
    }
    Ok(state)
}

/// Reads one chunk after the other.
struct ChunkReader {
    series: TimeSeries,
    left: u64,
}

impl ElementReader for ChunkReader {
    fn read_next(&mut self, reader: &mut Reader<'_>, _: &EncodingLimits) -> Result<Option<Value>, ReadError> {
        let series = &mut self.series;
        if self.left == 0 {
            reader.module_end(MALFORMED)?;
            series.restart_rules_ahead();
            return Ok(Some(std::mem::take(series).into_value()));
        }
        let chunk = match series.options.is_compressed {
            true => read_compressed(reader)?,
            false => read_uncompressed(reader)?,
        };
        if let Some(chunk) = chunk {
            let is_in_order = series.last().is_none_or(|last| last.time < chunk.first.time);
            if !is_in_order || i64::try_from(chunk.last().time).is_err() {
                return Err(MALFORMED.into());
            }
            series.len += chunk.len();
            series.insert_chunk(chunk);
        }
        self.left -= 1;
        Ok(None)
    }
}

/// Reads a chunk, and checks that its samples are what its head says. `None` for an empty one.
fn read_compressed(reader: &mut Reader<'_>) -> Result<Option<Chunk>, ReadError> {
    let mut head = [0; 10];
    for number in &mut head {
        *number = reader.module_integer(MALFORMED)?;
    }
    let data = reader.module_string(MALFORMED)?;
    let [_bytes, len, bits, first_value, first_time, last_time, distance, last_value, leading, trailing] =
        head;
    if len == 0 {
        return Ok(None);
    }
    let sample = |time, value| Sample { time, value: f64::from_bits(value) };
    let bits = usize::try_from(bits).ok().and_then(|bits| Bits::from_bytes(&data, bits)).ok_or(MALFORMED)?;
    if len > len_max(true, data.len()) as u64 || leading > 32 || trailing > 63 {
        return Err(MALFORMED.into());
    }
    let (leading, trailing) = (leading as u8, trailing as u8);
    let state = State { last: sample(last_time, last_value), distance, leading, trailing };
    let chunk =
        Chunk { is_compressed: true, len: len as u32, first: sample(first_time, first_value), bits, state };
    let mut samples = chunk.samples();
    let is_sorted = samples.by_ref().map(|sample| sample.time).is_sorted_by(|one, other| one < other);
    let (found, read) = (samples.state, samples.position());
    let is_same = (found.last.time, found.last.value.to_bits()) == (last_time, last_value)
        && (found.distance, found.leading, found.trailing) == (distance, leading, trailing);
    if is_sorted && is_same && read == chunk.bits.len() { Ok(Some(chunk)) } else { Err(MALFORMED.into()) }
}

fn read_uncompressed(reader: &mut Reader<'_>) -> Result<Option<Chunk>, ReadError> {
    let (_first, len) = (reader.module_integer(MALFORMED)?, reader.module_integer(MALFORMED)?);
    let _bytes = reader.module_integer(MALFORMED)?;
    let data = reader.module_string(MALFORMED)?;
    let (samples, _) = data.as_chunks::<16>();
    let samples = usize::try_from(len).ok().and_then(|len| samples.get(..len)).ok_or(MALFORMED)?;
    let half = |bytes: &[u8]| u64::from_le_bytes(*bytes.first_chunk().expect("it has eight bytes"));
    let mut samples =
        samples.iter().map(|bytes| Sample { time: half(bytes), value: f64::from_bits(half(&bytes[8..])) });
    let Some(first) = samples.next() else { return Ok(None) };
    let mut chunk = Chunk::new(false, first);
    for sample in samples {
        if sample.time <= chunk.last().time || !chunk.push(sample, data.len()) {
            return Err(MALFORMED.into());
        }
    }
    Ok(Some(chunk))
}
