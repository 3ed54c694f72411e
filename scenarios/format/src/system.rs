//! `[system]`: the data and the load of a real primary, in its own units. [`crate::model`] scales them down for a run.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall_sim::{Rate, Size, Span};

pub use crate::compatible::Release;

/// The name of the group of clients that stands for the load of `[system]`.
pub const LOAD_GROUP: &str = "load";
/// A longer sync is probably a typo, and its model would not fit into the memory of a run.
pub const SYNC_SECONDS_MAX: f64 = 3_600.0;

/// The data and the load of a real primary.
#[derive(Clone, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct SystemSpec {
    /// The release of the real server, such as `redis-7.2`. Results say if it is not the one that `compatible` imitates.
    #[schemars(with = "Option<String>")]
    pub release: Option<Release>,
    /// The length of a snapshot, as of `dump.rdb`.
    pub snapshot: Size,
    /// How long the primary takes to produce a snapshot, if the link does not slow it down.
    pub save_time: Span,
    /// How long a replica takes to load a snapshot that it has received.
    pub load_time: Span,
    /// How fast a replica of Redis can execute the writes that it has buffered during a full sync. `key-load-delay` limits
    /// that. Default: as fast as their CPU time allows.
    pub replay_rate: Option<Rate>,
    /// The bandwidth from each node to each other one. Default: as in `[links]`.
    pub bandwidth: Option<Rate>,
    /// What a write adds to the replication stream, on average.
    pub bytes_per_write: Size,
    /// The CPU time that the primary spends on each command besides executing it, mostly for the network.
    #[serde(default)]
    pub overhead: Span,
    /// Multiplies all rates: 2.0 is twice the load.
    #[serde(default = "as_measured")]
    pub load: f64,
    /// The commands that replicas repeat, by name: `set = { rate = 5000, cpu = "2us" }`.
    #[serde(default)]
    pub writes: BTreeMap<String, CommandLoad>,
    /// The other commands, in the same form. They only take the primary's time.
    #[serde(default)]
    pub reads: BTreeMap<String, CommandLoad>,
    /// The most that the stream grows in any stretch of a length: `1s = "16mb"`. `squall size` sizes for these bursts, while
    /// a run has an even load.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(with = "BTreeMap<String, Size>")]
    pub peaks: BTreeMap<Span, Size>,
    /// In the model: how much of the primary's buffer stands for that of a replica with a separate channel.
    #[serde(skip)]
    pub(crate) replica_buffer_bytes: u64,
    /// The settings of the scenario are those of the model already, and must not be scaled again.
    #[serde(skip)]
    pub(crate) is_scaled: bool,
}

/// How often a command is executed, and what it costs.
#[derive(Clone, Copy, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CommandLoad {
    /// Calls a second.
    pub rate: f64,
    /// The CPU time of one call.
    #[serde(default)]
    pub cpu: Span,
}

fn as_measured() -> f64 {
    1.0
}

/// Returns a duration in seconds.
pub fn seconds_of(span: Span) -> f64 {
    span.0.0 as f64 / 1e9
}

impl SystemSpec {
    /// Returns the writes in a second.
    pub fn write_rate(&self) -> f64 {
        self.writes.values().fold(0.0, |sum, command| sum + command.rate) * self.load
    }

    /// Returns the bytes by which the replication stream grows in a second.
    pub fn stream_rate(&self) -> f64 {
        self.write_rate() * self.bytes_per_write.0 as f64
    }

    /// Returns the seconds in which the even load writes as much as the worst stretch of `seconds`.
    pub fn even_seconds(&self, seconds: f64) -> f64 {
        let longer = self.even_peaks().filter(|(length, _)| *length >= seconds).map(|(_, even)| even);
        longer.fold(seconds + self.burst_seconds(), f64::min).max(seconds)
    }

    /// Returns the longest time whose worst stretch has no more than `even_seconds` of the even load.
    pub fn worst_seconds(&self, even_seconds: f64) -> f64 {
        let fitting = self.even_peaks().filter(|(_, even)| *even <= even_seconds).map(|(length, _)| length);
        fitting.fold(even_seconds - self.burst_seconds(), f64::max).clamp(0.0, even_seconds)
    }

    /// Returns by how many seconds the bursts get ahead of the even load, at most.
    pub fn burst_seconds(&self) -> f64 {
        self.even_peaks().map(|(length, even)| even - length).fold(0.0, f64::max)
    }

    /// The length of each peak, and the seconds in which the even load writes as much.
    fn even_peaks(&self) -> impl Iterator<Item = (f64, f64)> {
        let rate = self.stream_rate() / self.load;
        self.peaks.iter().map(move |(length, bytes)| (seconds_of(*length), bytes.0 as f64 / rate))
    }

    /// Returns the share of a core that the primary needs.
    pub fn primary_cpu(&self) -> f64 {
        let commands = self.writes.values().chain(self.reads.values());
        let share =
            |command: &CommandLoad| command.rate * (seconds_of(command.cpu) + seconds_of(self.overhead));
        commands.map(share).sum::<f64>() * self.load
    }

    /// Returns the share of a core that a replica needs. It reads many writes at once and answers none, so it has far
    /// less overhead than the primary.
    pub fn replica_cpu(&self) -> f64 {
        const PARSING_SECONDS: f64 = 0.5e-6;
        const SECONDS_PER_BYTE: f64 = 1e-9;
        let executing: f64 = self.writes.values().map(|command| command.rate * seconds_of(command.cpu)).sum();
        executing * self.load + self.write_rate() * PARSING_SECONDS + self.stream_rate() * SECONDS_PER_BYTE
    }

    /// Returns the seconds until a snapshot has arrived, if it shares the link with nothing.
    pub fn transfer_seconds(&self) -> f64 {
        self.link_seconds().max(seconds_of(self.save_time))
    }

    /// Returns the seconds that the link needs for a snapshot.
    pub(crate) fn link_seconds(&self) -> f64 {
        self.bandwidth.map_or(0.0, |rate| self.snapshot.0 as f64 / rate.bytes_per_second as f64)
    }

    /// Returns the seconds from the start of such a snapshot until the replica has loaded it.
    pub fn sync_seconds(&self) -> f64 {
        self.transfer_seconds() + seconds_of(self.load_time)
    }
}
