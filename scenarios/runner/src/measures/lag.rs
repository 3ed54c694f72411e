//! Replication lag. The lag of a write at a replica is the time from when its offset entered the primary's stream
//! until the replica had applied it. A write that a replica never gets counts for the peak only, until the replica
//! turns to another history. The PINGs of an idle primary are no writes.
//!
//! A *track* has the offsets of one process in one role under one replication ID. A *step* is one of these offsets,
//! with the earliest and the latest time at which the process may have reached it.
//!
//! Outside the simulator only samples exist. There all figures are lower bounds, and the peak has an upper bound as well.

use std::collections::BTreeMap;

use squall_analysis::datasets::PING_BYTES;
use squall_clock::{Mono, Nanos};

use crate::nodes::offset_log::{Step, Track};
use crate::nodes::sampler::StateSample;
use crate::run::run_record::RunRecord;

/// [`Lag::longest_waits`] has at most one entry for each period of this length.
const WAIT_PERIOD: Nanos = Nanos::from_millis(100);

/// How far a replica is behind at one moment: the bytes that it lacks, and the age of the oldest write among them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LagPoint {
    pub at: Mono,
    pub bytes: u64,
    pub time: Nanos,
}

/// The lag since the beginning, of one replica or of all together.
#[derive(Clone, Debug, Default)]
pub struct Lag {
    /// Of each write at each replica, sorted. Empty where only samples exist.
    pub of_writes: Vec<Nanos>,
    pub peak: Nanos,
    /// The highest peak that the samples allow; `None` where the times are exact.
    pub peak_at_most: Option<Nanos>,
    pub peak_bytes: u64,
    /// For each replica, at each of its samples for which a primary's offset is known.
    pub over_time: BTreeMap<String, Vec<LagPoint>>,
    /// The same figures for each replica alone, apart from `over_time`.
    pub replicas: BTreeMap<String, Lag>,
    /// Only of one replica, by the number of each period: when its longest wait for a write ended, and how long that
    /// was. Unlike the samples, these include the peak.
    pub longest_waits: BTreeMap<u64, (Mono, Nanos)>,
}

/// What the primaries of one replication ID have written.
#[derive(Default)]
struct Stream<'a> {
    /// By rising offset.
    steps: Vec<Step>,
    /// The steps other than PINGs.
    writes: Vec<Step>,
    /// The replication ID and the offset at which a promotion began this stream.
    continues: Option<(&'a str, u64)>,
}

struct Streams<'a>(BTreeMap<&'a str, Stream<'a>>);

impl Lag {
    pub fn of(record: &RunRecord) -> Lag {
        let sampled = record.offsets.is_none().then(|| tracks_of_samples(&record.samples));
        let tracks = record.offsets.as_deref().or(sampled.as_deref()).unwrap_or_default();
        let streams = Streams::of(tracks);
        let none = Lag { peak_at_most: sampled.is_some().then_some(Nanos::ZERO), ..Lag::default() };
        let mut replicas: BTreeMap<&str, Lag> = BTreeMap::new();
        let mut over_time: BTreeMap<String, Vec<LagPoint>> = BTreeMap::new();
        // For each node, its previous step. Only a node that was a replica then has been waiting for writes.
        let mut last: BTreeMap<&str, (&Track, u64)> = BTreeMap::new();
        // A real replica that starts empty makes up a replication ID of its own. It still lacks what it lacked before.
        for track in tracks.iter().filter(|track| streams.0.contains_key(track.replid.as_str())) {
            for step in &track.steps {
                let before = last.insert(&track.node, (track, step.offset));
                if let Some(before) =
                    before.filter(|(before, _)| !before.is_primary && step.latest > record.begin)
                {
                    let lag = replicas.entry(&track.node).or_insert_with(|| none.clone());
                    lag.add_step(&streams, before, track, *step, record.begin);
                }
            }
        }
        for sample in
            record.samples.iter().filter(|sample| sample.at > record.begin && !sample.state.is_primary)
        {
            let Some((stream, offset)) = streams.position_of(sample, tracks) else { continue };
            let lag = replicas.entry(&sample.node).or_insert_with(|| none.clone());
            let oldest_missing = stream.writes_beyond(offset).first();
            // A replica that is killed or cut off may never apply the write. Its wait counts up to this sample.
            if let Some(write) = oldest_missing {
                lag.add_wait(*write, Step { earliest: sample.at, latest: sample.answered, offset });
            }
            let point = LagPoint {
                at: sample.at,
                bytes: stream.offset_at(sample.at).saturating_sub(offset),
                time: oldest_missing.map_or(Nanos::ZERO, |write| sample.at.since(write.latest)),
            };
            lag.raise_peak(point.at, point.time);
            lag.peak_bytes = lag.peak_bytes.max(point.bytes);
            over_time.entry(sample.node.clone()).or_default().push(point);
        }
        // A replica that is down for good has no samples, and lacks the writes of its stream until the end.
        let exact = last.iter().filter(|(_, (track, _))| sampled.is_none() && !track.is_primary);
        for (node, (track, offset)) in exact {
            let (stream, end) = (&streams.0[track.replid.as_str()], record.stopped);
            let Some(write) = stream.writes_beyond(*offset).first() else { continue };
            if record.samples.iter().all(|sample| sample.node != *node || sample.at < record.phase_end) {
                let lag = replicas.entry(node).or_default();
                lag.add_wait(*write, Step { earliest: end, latest: end, offset: *offset });
                lag.peak_bytes = lag.peak_bytes.max(stream.offset_at(end).saturating_sub(*offset));
            }
        }
        let mut all = Lag { over_time, ..none };
        for (node, lag) in replicas {
            all.add_replica(node, lag);
        }
        all.of_writes.sort();
        all
    }

    fn add_replica(&mut self, node: &str, mut lag: Lag) {
        lag.of_writes.sort_unstable();
        self.of_writes.extend(&lag.of_writes);
        self.peak = self.peak.max(lag.peak);
        self.peak_at_most = self.peak_at_most.max(lag.peak_at_most);
        self.peak_bytes = self.peak_bytes.max(lag.peak_bytes);
        self.replicas.insert(node.to_owned(), lag);
    }

    /// Whether only samples exist, so that the figures are bounds.
    pub fn is_sampled(&self) -> bool {
        self.peak_at_most.is_some()
    }

    /// A replica has moved on from an offset of the track `before`.
    fn add_step(
        &mut self,
        streams: &Streams<'_>,
        (before, from): (&Track, u64),
        track: &Track,
        step: Step,
        begin: Mono,
    ) {
        let applied = streams.writes_between((&before.replid, from), (&track.replid, step.offset));
        for write in applied.iter().flatten().filter(|write| write.latest >= begin) {
            self.add_wait(*write, step);
            self.of_writes.extend(self.peak_at_most.is_none().then(|| step.latest.since(write.latest)));
        }
        // A replica that returns to the same history has lacked all that was written while it was down.
        let has_returned = before.start != track.start && applied.is_some();
        if let Some(stream) = streams.0.get(track.replid.as_str()).filter(|_| has_returned) {
            self.peak_bytes = self.peak_bytes.max(stream.offset_at(step.earliest).saturating_sub(from));
        }
        // When an ended process stopped waiting for another history is unknown.
        let waited = streams.0.get(before.replid.as_str()).filter(|_| before.start == track.start);
        if let Some(stream) = waited {
            self.peak_bytes = self.peak_bytes.max(stream.offset_at(step.earliest).saturating_sub(from));
            // The replica has turned to another history. Its wait for the next write of the old one ends here.
            if let Some(write) = stream.writes_beyond(from).first().filter(|_| before.replid != track.replid)
            {
                self.add_wait(*write, step);
            }
        }
    }

    /// Raises the peaks by a replica's wait for `write`, which lasted until `end`.
    fn add_wait(&mut self, write: Step, end: Step) {
        self.raise_peak(end.earliest, end.earliest.since(write.latest));
        self.peak_at_most = self.peak_at_most.map(|bound| bound.max(end.latest.since(write.earliest)));
    }

    fn raise_peak(&mut self, at: Mono, wait: Nanos) {
        self.peak = self.peak.max(wait);
        let longest = self.longest_waits.entry(at.0 / WAIT_PERIOD.0).or_insert((at, wait));
        if wait > longest.1 {
            *longest = (at, wait);
        }
    }
}

impl Stream<'_> {
    fn writes_beyond(&self, offset: u64) -> &[Step] {
        &self.writes[self.writes.partition_point(|write| write.offset <= offset)..]
    }

    /// The offset that the primary had certainly reached at this time.
    fn offset_at(&self, time: Mono) -> u64 {
        self.steps[..self.steps.partition_point(|step| step.latest <= time)]
            .last()
            .map_or(0, |step| step.offset)
    }
}

impl<'a> Streams<'a> {
    fn of(tracks: &'a [Track]) -> Streams<'a> {
        let mut streams: BTreeMap<&str, Stream<'_>> = BTreeMap::new();
        for track in tracks.iter().filter(|track| track.is_primary) {
            let stream = streams.entry(&track.replid).or_default();
            let continues = track.continues.as_ref().map(|(replid, offset)| (replid.as_str(), *offset));
            stream.continues = stream.continues.or(continues);
            for step in &track.steps {
                match stream.steps.last().map(|last| step.offset.saturating_sub(last.offset)) {
                    Some(0) => continue,
                    // The first offset is only where the stream begins. A PING is recognized by its length.
                    None | Some(PING_BYTES) => {}
                    Some(_) => stream.writes.push(*step),
                }
                stream.steps.push(*step);
            }
        }
        Streams(streams)
    }

    /// The writes that lead from one position to a later one, also through promotions. `None` if none do.
    fn writes_between(&self, (origin, from): (&str, u64), (replid, until): (&str, u64)) -> Option<Vec<Step>> {
        let (mut writes, mut replid, mut until) = (Vec::new(), replid, until);
        // Goes back from promotion to promotion. The limit ends the walk if the streams form a cycle.
        for _ in 0..self.0.len() {
            let stream = self.0.get(replid)?;
            writes.extend(stream.writes_beyond(from).iter().take_while(|write| write.offset <= until));
            if replid == origin {
                return (from <= until).then_some(writes);
            }
            let (earlier, end) = stream.continues?;
            (replid, until) = (earlier, until.min(end));
        }
        None
    }

    /// The stream that a replica waits for, and its offset in it. A replica that has restarted empty has no history of
    /// a primary. It still lacks what it lacked before, as long as that stream goes on.
    fn position_of(&self, sample: &StateSample, tracks: &[Track]) -> Option<(&Stream<'a>, u64)> {
        if let Some(stream) = self.0.get(sample.state.replid.as_str()) {
            return Some((stream, sample.state.offset));
        }
        let mut own = tracks.iter().rev().filter(|track| track.node == sample.node);
        let (track, stream, step) = own.find_map(|track| {
            let stream = self.0.get(track.replid.as_str())?;
            Some((track, stream, track.steps.iter().rfind(|step| step.latest <= sample.at)?))
        })?;
        let goes_on = stream.steps.last().is_some_and(|last| last.latest >= sample.at);
        (goes_on && !track.is_primary).then_some((stream, step.offset))
    }
}

/// What samples tell of the tracks: an offset was reached after the sample before.
fn tracks_of_samples(samples: &[StateSample]) -> Vec<Track> {
    let mut tracks: Vec<Track> = Vec::new();
    let mut last: BTreeMap<&str, (&StateSample, usize)> = BTreeMap::new();
    for sample in samples {
        let StateSample { at, answered, node, start, state } = sample;
        let before = last.get(node.as_str()).copied();
        let is_same_track = |(before, _): &(&StateSample, usize)| {
            (before.start, before.state.is_primary, &before.state.replid)
                == (*start, state.is_primary, &state.replid)
        };
        let current = before.filter(is_same_track).map_or(tracks.len(), |(_, track)| track);
        if current == tracks.len() {
            let (node, replid, is_primary) = (node.clone(), state.replid.clone(), state.is_primary);
            tracks.push(Track {
                node,
                start: *start,
                is_primary,
                replid,
                continues: None,
                steps: Vec::new(),
            });
        }
        let steps = &mut tracks[current].steps;
        if steps.last().is_none_or(|step| step.offset != state.offset) {
            let earliest = before.map_or(*at, |(before, _)| before.at);
            steps.push(Step { earliest, latest: *answered, offset: state.offset });
        }
        last.insert(node, (sample, current));
    }
    tracks
}
