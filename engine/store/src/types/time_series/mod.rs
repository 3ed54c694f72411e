//! Time series: values by time, in compressed chunks that clones share.
//!
//! - `chunk.rs`: the samples of a span of time, in the bits of RedisTimeSeries; `bits.rs` keeps them;
//! - `aggregation.rs`, `buckets.rs`: what a query makes of the samples;
//! - `rules.rs`: compactions into other series; `labels.rs`: by what series are found;
//! - `rdb.rs`: the stored form.
//!
//! A series does not know other keys. What has to happen to the targets of its rules is returned by each change.

mod aggregation;
mod bits;
mod buckets;
mod chunk;
mod labels;
pub(crate) mod rdb;
mod rules;

use std::sync::Arc;

use bytes::BytesMut;

use crate::allocation::{Buffer, box_bytes};
use crate::cow_map::CowMap;
use crate::defrag::Defrag;
use crate::digest::Mixer;
use crate::types::{ModuleType, ModuleValue};
pub use aggregation::{Aggregation, Aggregator};
pub use buckets::{Aggregated, Buckets, Grouping, Selection, row_bytes};
pub use chunk::{Chunk, Sample};
pub use labels::Labels;
pub use rdb::CHUNK_BYTES;
pub use rules::{Compacted, CompactedTargets, Rule, filling_rule};

/// What a new value does to one with the same time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DuplicatePolicy {
    Block = 1,
    Last,
    First,
    Min,
    Max,
    Sum,
}

impl DuplicatePolicy {
    pub const ALL: [(DuplicatePolicy, &str); 6] = [
        (DuplicatePolicy::Block, "block"),
        (DuplicatePolicy::Last, "last"),
        (DuplicatePolicy::First, "first"),
        (DuplicatePolicy::Min, "min"),
        (DuplicatePolicy::Max, "max"),
        (DuplicatePolicy::Sum, "sum"),
    ];

    pub fn name(self) -> &'static str {
        DuplicatePolicy::ALL[self as usize - 1].1
    }
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub struct SeriesOptions {
    /// For how long before the last sample others are kept, in milliseconds; zero: for ever.
    pub retention: u64,
    pub chunk_bytes: u32,
    pub is_compressed: bool,
    pub duplicates: Option<DuplicatePolicy>,
    /// A sample is ignored if it is no further from the last one, in time and in value.
    pub ignored_distance: u64,
    pub ignored_change: f64,
}

impl Default for SeriesOptions {
    fn default() -> SeriesOptions {
        SeriesOptions {
            retention: 0,
            chunk_bytes: 4096,
            is_compressed: true,
            duplicates: None,
            ignored_distance: 0,
            ignored_change: 0.0,
        }
    }
}

#[derive(Clone, Default)]
pub struct TimeSeries {
    pub options: SeriesOptions,
    labels: Labels,
    /// By the time of their first sample.
    chunks: CowMap<u64, Arc<Chunk>>,
    /// Samples in all chunks.
    len: usize,
    /// Memory of all chunks.
    chunk_bytes: usize,
    /// The key of the series of which this one is a compaction.
    pub source: Option<Arc<[u8]>>,
    rules: Vec<Rule>,
    /// The own key, if the series has a source or rules: RedisTimeSeries forgets them if it does not find this in an RDB file.
    pub key: Option<Arc<[u8]>>,
}

/// Why a sample was not added.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refused {
    Duplicate,
    /// It would not be kept.
    TooOld,
}

/// What adding a sample did.
#[derive(Clone, PartialEq, Debug)]
pub enum Added {
    /// The sample is there. Targets of rules have to change, too.
    Done(CompactedTargets),
    /// It tells nothing new. Contains the time of the last sample.
    Ignored(u64),
}

impl TimeSeries {
    pub fn new(options: SeriesOptions, labels: Labels) -> TimeSeries {
        TimeSeries { options, labels, ..TimeSeries::default() }
    }

    pub fn labels(&self) -> &Labels {
        &self.labels
    }

    pub fn set_labels(&mut self, labels: Labels) {
        self.labels = labels;
    }

    pub fn last(&self) -> Option<Sample> {
        self.chunks.last().map(|(_, chunk)| chunk.last())
    }

    /// The chunks, also with samples that are older than the retention.
    pub fn chunks(&self) -> impl Iterator<Item = &Chunk> {
        self.chunks.iter().map(|(_, chunk)| &**chunk)
    }

    pub fn chunks_len(&self) -> usize {
        self.chunks.len()
    }

    /// The time from which on samples are shown.
    pub fn oldest_kept(&self) -> u64 {
        match (self.options.retention, self.last()) {
            (retention @ 1.., Some(last)) => last.time.saturating_sub(retention),
            _ => 0,
        }
    }

    /// The time of the first sample that is shown.
    pub fn first_visible(&self) -> Option<u64> {
        self.first_from(self.oldest_kept()).map(|sample| sample.time)
    }

    /// How many samples are shown.
    pub fn visible_len(&self) -> usize {
        let oldest = self.oldest_kept();
        let chunks = self.chunks.iter().take_while(|(first, _)| *first < oldest);
        let hidden = chunks.map(|(_, chunk)| match chunk.last().time < oldest {
            true => chunk.len(),
            false => chunk.samples().take_while(|sample| sample.time < oldest).count(),
        });
        self.len - hidden.sum::<usize>()
    }

    /// The samples between two times, both included.
    pub fn samples(&self, from: u64, to: u64) -> impl Iterator<Item = Sample> {
        let from = from.max(self.oldest_kept());
        let chunks = self.chunks.iter_from_floor(from).take_while(move |(first, _)| *first <= to);
        let samples = chunks.flat_map(|(_, chunk)| chunk.samples());
        samples.skip_while(move |sample| sample.time < from).take_while(move |sample| sample.time <= to)
    }

    /// The same from the last one on.
    pub fn samples_back(&self, from: u64, to: u64) -> impl Iterator<Item = Sample> {
        let from = from.max(self.oldest_kept());
        let samples = self.chunks.rev_from(to).flat_map(|(_, chunk)| {
            let samples: Vec<Sample> = chunk.samples().collect();
            samples.into_iter().rev()
        });
        samples.skip_while(move |sample| sample.time > to).take_while(move |sample| sample.time >= from)
    }

    /// The last sample up to a time.
    pub fn last_until(&self, time: u64) -> Option<Sample> {
        let (_, chunk) = self.chunks.rev_from(time).next()?;
        let sample = match chunk.last().time <= time {
            true => Some(chunk.last()),
            false => chunk.samples().take_while(|sample| sample.time <= time).last(),
        };
        sample.filter(|sample| sample.time >= self.oldest_kept())
    }

    /// The last sample up to a time that is not NaN.
    fn number_until(&self, time: u64) -> Option<Sample> {
        let last = self.last_until(time)?;
        if chunk::is_number(&last) { Some(last) } else { self.samples_back(0, time).find(chunk::is_number) }
    }

    /// The first sample from a time on.
    pub fn first_from(&self, time: u64) -> Option<Sample> {
        self.samples(time, u64::MAX).next()
    }

    /// Adds a sample. `policy` decides for a time that there is already.
    pub fn add(&mut self, sample: Sample, policy: DuplicatePolicy) -> Result<Added, Refused> {
        let Some(last) = self.last() else {
            self.append(sample);
            return Ok(Added::Done(self.compact_appended(None, sample)));
        };
        if self.ignores(last, sample, policy) {
            return Ok(Added::Ignored(last.time));
        }
        if sample.time > last.time {
            self.append(sample);
            return Ok(Added::Done(self.compact_appended(Some(last), sample)));
        }
        if sample.time < self.oldest_kept() {
            return Err(Refused::TooOld);
        }
        match self.upsert(sample, policy)? {
            true => Ok(Added::Done(self.compact_changed(sample.time, sample.time))),
            false => Ok(Added::Done(Vec::new())),
        }
    }

    /// Makes a sample what another server has for its time. The targets of rules are that server's to change.
    pub fn put(&mut self, sample: Sample) {
        let last = self.last();
        if last.is_none_or(|last| last.time < sample.time) {
            self.append(sample);
            self.compact_appended(last, sample);
        } else if sample.time >= self.oldest_kept() {
            self.shorten_chunk_at(sample.time);
            if self.upsert(sample, DuplicatePolicy::Last) == Ok(true) {
                self.compact_changed(sample.time, sample.time);
            }
        }
    }

    /// A late sample has its whole chunk encoded again, and after a partition all are late.
    fn shorten_chunk_at(&mut self, time: u64) {
        const SAMPLES_MAX: usize = 256;
        loop {
            let long =
                self.chunks.iter_from_floor(time).next().filter(|(_, chunk)| chunk.len() > SAMPLES_MAX);
            let Some((first, chunk)) = long else { return };
            let samples: Vec<Sample> = chunk.samples().collect();
            self.remove_chunk(first);
            samples.chunks(samples.len().div_ceil(2)).for_each(|half| self.insert_samples(half));
        }
    }

    /// The series without its samples.
    pub fn settings(&self) -> TimeSeries {
        let mut settings = TimeSeries::new(self.options, self.labels.clone());
        settings.take_settings(self);
        settings
    }

    /// Takes over all but the samples, and the options that decide which of them are kept and how.
    pub fn take_settings(&mut self, other: &TimeSeries) {
        let SeriesOptions { retention, is_compressed, .. } = self.options;
        self.options = SeriesOptions { retention, is_compressed, ..other.options };
        (self.labels, self.source, self.key) =
            (other.labels.clone(), other.source.clone(), other.key.clone());
        self.rules =
            other.rules.iter().map(|rule| Rule::new(&rule.target, rule.buckets, rule.aggregation)).collect();
    }

    fn ignores(&self, last: Sample, sample: Sample, policy: DuplicatePolicy) -> bool {
        let SeriesOptions { ignored_distance, ignored_change, .. } = self.options;
        policy == DuplicatePolicy::Last
            && self.source.is_none()
            && sample.time >= last.time
            && sample.time - last.time <= ignored_distance
            && (sample.value - last.value).abs() <= ignored_change
    }

    fn append(&mut self, sample: Sample) {
        let bytes_max = self.options.chunk_bytes as usize;
        self.len += 1;
        if let Some(chunk) = self.chunks.last_mut() {
            let chunk = Arc::make_mut(chunk);
            self.chunk_bytes -= chunk.heap_bytes();
            let is_added = chunk.push(sample, bytes_max);
            self.chunk_bytes += chunk.heap_bytes();
            if is_added {
                return;
            }
        }
        self.insert_chunk(Chunk::new(self.options.is_compressed, sample));
        self.drop_old_chunks();
    }

    fn insert_chunk(&mut self, chunk: Chunk) {
        self.chunk_bytes += chunk.heap_bytes();
        self.chunks.insert(chunk.first().time, Arc::new(chunk));
    }

    fn remove_chunk(&mut self, first: u64) -> Option<Arc<Chunk>> {
        let chunk = self.chunks.remove(first)?;
        self.chunk_bytes -= chunk.heap_bytes();
        Some(chunk)
    }

    /// Removes chunks of which nothing is shown.
    fn drop_old_chunks(&mut self) {
        let oldest = self.oldest_kept();
        while let Some((first, chunk)) = self.chunks.first().filter(|(_, chunk)| chunk.last().time < oldest) {
            self.len -= chunk.len();
            self.remove_chunk(first);
        }
    }

    /// Adds or changes a sample that is not behind the others. Returns whether anything has changed.
    fn upsert(&mut self, sample: Sample, policy: DuplicatePolicy) -> Result<bool, Refused> {
        let (first, chunk) =
            self.chunks.iter_from_floor(sample.time).next().expect("there is a later sample");
        let mut samples: Vec<Sample> = chunk.samples().collect();
        match samples.binary_search_by_key(&sample.time, |sample| sample.time) {
            Err(index) => {
                samples.insert(index, sample);
                self.len += 1;
            }
            Ok(index) => {
                let old = samples[index].value;
                let value = merged(old, sample.value, policy).ok_or(Refused::Duplicate)?;
                if value.to_bits() == old.to_bits() {
                    return Ok(false);
                }
                samples[index].value = value;
            }
        }
        self.remove_chunk(first);
        self.insert_samples(&samples);
        Ok(true)
    }

    /// Stores samples between two chunks: in one chunk, or in two that have room for more.
    fn insert_samples(&mut self, samples: &[Sample]) {
        let Some((first, rest)) = samples.split_first() else { return };
        let mut chunk = Chunk::new(self.options.is_compressed, *first);
        let bytes_max = self.options.chunk_bytes as usize;
        if rest.iter().all(|sample| chunk.push(*sample, bytes_max)) {
            return self.insert_chunk(chunk);
        }
        let (one, other) = samples.split_at(samples.len() / 2);
        self.insert_samples(one);
        self.insert_samples(other);
    }

    /// Deletes the samples between two times, both included. Returns how many there were, hidden ones too, and what has to
    /// happen to the targets of rules.
    pub fn delete(&mut self, from: u64, to: u64) -> (usize, CompactedTargets) {
        let chunks = self.chunks.iter_from_floor(from).take_while(|(first, _)| *first <= to);
        let touched: Vec<u64> =
            chunks.filter(|(_, chunk)| chunk.last().time >= from).map(|(first, _)| first).collect();
        let mut deleted = 0;
        for first in touched {
            let Some(chunk) = self.remove_chunk(first) else { continue };
            let kept: Vec<Sample> =
                chunk.samples().filter(|sample| !(from..=to).contains(&sample.time)).collect();
            deleted += chunk.len() - kept.len();
            self.insert_samples(&kept);
        }
        self.len -= deleted;
        (deleted, self.compact_changed(from, to))
    }
}

/// `None` if the old value has to stay, and that is an error.
fn merged(old: f64, new: f64, policy: DuplicatePolicy) -> Option<f64> {
    Some(match policy {
        DuplicatePolicy::Block => return None,
        DuplicatePolicy::First => old,
        DuplicatePolicy::Last => new,
        // Clients cannot merge a number and NaN. In logs of earlier releases, NaN gives way.
        DuplicatePolicy::Min => old.min(new),
        DuplicatePolicy::Max => old.max(new),
        DuplicatePolicy::Sum if old.is_nan() => new,
        DuplicatePolicy::Sum if new.is_nan() => old,
        DuplicatePolicy::Sum => old + new,
    })
}

impl ModuleValue for TimeSeries {
    fn module_type(&self) -> ModuleType {
        ModuleType::TimeSeries
    }

    fn heap_bytes(&self) -> usize {
        let targets = self.rules.iter().map(|rule| &rule.target);
        let keys = [&self.source, &self.key].into_iter().flatten().chain(targets);
        box_bytes::<TimeSeries>()
            + self.labels.heap_bytes()
            + self.chunks.heap_bytes()
            + self.chunk_bytes
            + self.rules.buffer_bytes()
            + keys.map(Buffer::buffer_bytes).sum::<usize>()
    }

    fn defragment(&mut self, defrag: &mut Defrag) {
        self.labels.defragment(defrag);
        defrag.vec(&mut self.rules);
        let targets = self.rules.iter_mut().map(|rule| &mut rule.target);
        [&mut self.source, &mut self.key]
            .into_iter()
            .flatten()
            .chain(targets)
            .for_each(|key| defrag.arc_slice(key));
        self.chunks.defragment(defrag, |chunk, defrag| {
            defrag.shared(chunk, |chunk, defrag| chunk.bits.defragment(defrag))
        });
    }

    fn is_empty(&self) -> bool {
        false
    }

    fn free_part(&mut self) -> bool {
        self.chunks.drop_chunk()
    }

    fn series_labels(&self) -> Option<&Labels> {
        Some(&self.labels)
    }

    fn put_piece(&self, number: usize, out: &mut BytesMut, _compress_strings: bool) -> bool {
        rdb::put_piece(self, number, out)
    }

    fn mix_into(&self, digest: &mut Mixer) {
        digest.mix(format!("{:?}", self.options).as_bytes());
        for (name, value) in self.labels.iter() {
            digest.mix(name);
            digest.mix(value);
        }
        // Where chunks end, and so which hidden samples are left, depends on the order in which samples came.
        let mut samples = self.samples(0, u64::MAX).peekable();
        while samples.peek().is_some() {
            let block = samples.by_ref().take(256);
            let bytes =
                block.flat_map(|sample| [sample.time, sample.value.to_bits()]).flat_map(u64::to_le_bytes);
            digest.mix(&bytes.collect::<Vec<u8>>());
        }
        for rule in &self.rules {
            digest.mix(&rule.target);
            digest.mix(format!("{:?} {:?} {:?}", rule.buckets, rule.aggregation, rule.latest()).as_bytes());
        }
    }
}

impl PartialEq for TimeSeries {
    fn eq(&self, other: &TimeSeries) -> bool {
        // By their bits, as NaN is equal to nothing.
        let bits = |sample: Sample| (sample.time, sample.value.to_bits());
        let samples = |series: &TimeSeries| -> Vec<(u64, u64)> {
            series.chunks().flat_map(Chunk::samples).map(bits).collect()
        };
        (self.options, &self.labels, self.len) == (other.options, &other.labels, other.len)
            && (&self.source, &self.rules) == (&other.source, &other.rules)
            && samples(self) == samples(other)
    }
}

impl std::fmt::Debug for TimeSeries {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TimeSeries").field("len", &self.len).field("last", &self.last()).finish()
    }
}
