//! The figures of `[system]` that follow from an observation, each with its origin.

use squall_analysis::traffic::{Access, define};
use squall_resp::OwnedArgs;

use super::observation::Observation;

/// Commands of replication and monitoring, including this program's own.
const NO_LOAD: [&str; 7] = ["info", "config", "replconf", "psync", "auth", "pubsub", "cluster"];
/// Their time is that of the commands which they run, and those are counted too.
const CONTAINERS: [&str; 7] = ["exec", "eval", "evalsha", "eval_ro", "evalsha_ro", "fcall", "fcall_ro"];
/// The length of a GET with a key of 20 bytes.
const READ_REQUEST_BYTES: f64 = 40.0;
/// No command of a stream is shorter than a DEL of a short key.
const WRITE_BYTES_MIN: f64 = 20.0;
/// The header of an object and the allocator's rounding take about this much memory, and no room in a snapshot.
const MEMORY_ONLY_BYTES_PER_KEY: f64 = 24.0;
/// The seconds for each key and each byte, after the simulator's costs of work. Saving compresses, and so takes longer.
const SAVING: (f64, f64) = (0.5e-6, 5e-9);
const LOADING: (f64, f64) = (1e-6, 3.5e-9);
/// Linux lets a sleep last this much longer than was asked for. Redis sleeps for each key, and Squall for many at once.
const TIMER_SLACK_SECONDS: f64 = 50e-6;
/// With `key-load-delay`, a replica of Redis also sleeps after each piece of this size from its buffered stream.
const REPLAYED_BYTES_PER_DELAY: f64 = 16_384.0;
/// INFO gives the duration of a save in whole seconds, which say too little about a shorter one.
const MEASURED_SAVE_SECONDS_MIN: f64 = 2.0;

const ACTIVE_TIME: &str = "used_active_time_main_thread";

/// A figure, and a comment that begins with `measured`, `assumed` or `given`.
pub(super) struct Figure {
    pub(super) value: f64,
    pub(super) origin: String,
}

impl Figure {
    pub(super) fn of(value: f64, origin: impl Into<String>) -> Figure {
        Figure { value, origin: origin.into() }
    }
}

/// What one command has done between the two outputs of INFO.
pub(super) struct CommandUse {
    pub(super) name: String,
    pub(super) calls: f64,
    pub(super) seconds: f64,
    pub(super) is_write: bool,
}

impl Observation {
    /// The commands of the load, the most frequent first.
    pub(super) fn commands(&self) -> Vec<CommandUse> {
        let of_load = |name: &&str| !NO_LOAD.contains(&name.split('|').next().unwrap_or_default());
        let growth = |name: &str, figure: &str| {
            self.last.of_command(name, figure) - self.first.of_command(name, figure)
        };
        let used = self.last.commands().filter(of_load).map(|name| CommandUse {
            name: name.to_owned(),
            calls: growth(name, "calls"),
            seconds: if CONTAINERS.contains(&name) { 0.0 } else { growth(name, "usec").max(0.0) / 1e6 },
            is_write: is_replicated(name),
        });
        let mut used: Vec<CommandUse> = used.filter(|command| command.calls > 0.0).collect();
        used.sort_by(|one, other| other.calls.total_cmp(&one.calls));
        used
    }

    fn calls(&self, of_writes: bool) -> f64 {
        self.commands()
            .iter()
            .filter(|command| command.is_write == of_writes)
            .map(|command| command.calls)
            .sum()
    }

    /// Whether the offset has moved. It stands still until a first replica connects.
    pub(super) fn has_stream(&self) -> bool {
        self.first.number("repl_backlog_active") == Some(1.0) && self.growth("master_repl_offset") > 0.0
    }

    /// What the writes between the two outputs have added to the stream, or would have.
    pub(super) fn stream_bytes(&self) -> f64 {
        self.calls(true) * self.bytes_per_write().value
    }

    pub(super) fn bytes_per_write(&self) -> Figure {
        let writes = self.calls(true);
        if writes == 0.0 {
            return Figure::of(100.0, "assumed: there were no writes");
        }
        if self.has_stream() {
            let bytes = self.growth("master_repl_offset") / writes;
            return Figure::of(
                bytes.max(1.0),
                "measured: the replication stream, with its expiries and evictions",
            );
        }
        let bytes = (self.growth("total_net_input_bytes") - self.calls(false) * READ_REQUEST_BYTES) / writes;
        let mut origin =
            "assumed: the bytes that clients sent, less 40 for each read, as there is no replication stream"
                .to_owned();
        if self
            .commands()
            .iter()
            .any(|command| command.name != "exec" && CONTAINERS.contains(&command.name.as_str()))
        {
            origin += "; scripts can write many times that, so measure with a replica";
        }
        Figure::of(bytes.max(WRITE_BYTES_MIN), origin)
    }

    pub(super) fn overhead(&self) -> Figure {
        let calls = self.calls(true) + self.calls(false);
        let busy = self.last.cpu_seconds().zip(self.first.cpu_seconds()).map(|(last, first)| last - first);
        let Some(busy) = busy.filter(|_| calls > 0.0) else {
            return Figure::of(0.0, "assumed: INFO does not tell");
        };
        // With I/O threads, the main thread of Valkey waits busily. Since 9.1, INFO tells for how long it has worked.
        let active = self.last.number(ACTIVE_TIME).map(|_| self.growth(ACTIVE_TIME));
        let busy = active.map_or(busy, |active| busy.min(active));
        let has_threads =
            [&self.first, &self.last].iter().any(|it| it.text("io_threads_active") == Some("1"));
        let executing: f64 = self.commands().iter().map(|command| command.seconds).sum();
        let percent = 100.0 * busy / self.seconds();
        let source = format!("the rest of the primary's CPU time, which was {percent:.1} % of a core");
        let origin = if self.last.is_valkey() && has_threads && active.is_none() {
            format!("assumed: {source}; with I/O threads that includes waiting, so the headroom is too low")
        } else {
            format!("measured: {source}")
        };
        Figure::of((busy - executing).max(0.0) / calls, origin)
    }

    pub(super) fn snapshot_bytes(&self) -> Figure {
        let keys = self.last.keys();
        let memory =
            self.last.number("used_memory_dataset").or(self.last.number("used_memory")).unwrap_or(0.0);
        let advice = if self.sends_uncompressed() {
            "dump.rdb is shorter, since Redis does not compress for a replica with repl-diskless-load"
        } else {
            "better: the length of dump.rdb"
        };
        let origin = format!(
            "assumed from {keys} keys in {:.1} MB of memory, without compression; {advice}",
            memory / f64::from(1 << 20)
        );
        Figure::of((memory - keys * MEMORY_ONLY_BYTES_PER_KEY).max(memory / 4.0).max(1.0), origin)
    }

    /// Whether the snapshot of a sync is not compressed, whatever `rdbcompression` says.
    fn sends_uncompressed(&self) -> bool {
        self.last.release().is_some_and(|release| release.is_redis_since(8, 6))
            && self.settings.get("repl-diskless-load").is_some_and(|value| value != "disabled")
            && self.settings.get("repl-diskless-sync") != Some("no")
    }

    pub(super) fn save_time(&self, snapshot_bytes: f64) -> Figure {
        let estimate = self.time_for(snapshot_bytes, SAVING, "rdb-key-save-delay");
        let measured = self.last.number("rdb_last_bgsave_time_sec").unwrap_or(0.0);
        // The last save may be older than a delay.
        let is_outdated = self.delay_per_key("rdb-key-save-delay") > 0.0 && measured < estimate.value;
        if measured < MEASURED_SAVE_SECONDS_MIN || is_outdated {
            return estimate;
        }
        Figure::of(measured, "measured: the last BGSAVE")
    }

    pub(super) fn load_time(&self, snapshot_bytes: f64) -> Figure {
        self.time_for(snapshot_bytes, LOADING, "key-load-delay")
    }

    /// Bytes a second. `None` unless a delay limits them.
    pub(super) fn replay_rate(&self) -> Option<Figure> {
        let delay = self.delay_per_key("key-load-delay");
        let is_delayed = self.last.is_redis_8() && delay > 0.0;
        is_delayed.then(|| Figure::of(REPLAYED_BYTES_PER_DELAY / delay, "assumed from key-load-delay"))
    }

    fn time_for(&self, snapshot_bytes: f64, (per_key, per_byte): (f64, f64), delay_setting: &str) -> Figure {
        let delay = self.delay_per_key(delay_setting);
        let seconds = self.last.keys() * (per_key + delay) + snapshot_bytes * per_byte;
        let cause = if delay > 0.0 { delay_setting } else { "the speed of an ordinary core" };
        Figure::of(seconds, format!("assumed from the keys, their bytes and {cause}"))
    }

    fn delay_per_key(&self, setting: &str) -> f64 {
        let micros = self.settings.get(setting).and_then(|value| value.parse::<i32>().ok()).unwrap_or(0);
        let slack = if self.last.is_squall() { 0.0 } else { TIMER_SLACK_SECONDS };
        match micros {
            0 => 0.0,
            1.. => f64::from(micros) / 1e6 + slack,
            // A negative value is a sleep of a microsecond for one in so many keys.
            _ => (1e-6 + slack) / -f64::from(micros),
        }
    }
}

/// Whether a command goes into the replication stream, by its name in INFO, such as `set` or `xgroup|create`.
fn is_replicated(name: &str) -> bool {
    let words: Vec<&[u8]> = name.split('|').map(str::as_bytes).collect();
    matches!(define(OwnedArgs::from_slices(&words).as_args()).access, Access::Write | Access::Publish)
}
