//! The scaled model of a `[system]`, which a run can play in seconds.
//!
//! Time is not scaled. Every buffer fills, every link carries its data and every core is busy as in the real system:
//!
//! - One client sends up to 100 operations a second. Each stands for many writes, and has their bytes and CPU time.
//!   The longer a full sync takes, the fewer it sends.
//! - The replication stream, the buffers and the links are divided by one factor. It is as small as a quick run allows,
//!   because the server's own blocks of 16 kB do not shrink.
//! - The snapshot has a few megabytes, whatever its real size. Delays for each key make it take its real time.

use std::borrow::Cow;

use squall_base::parse_memory;
use squall_clock::Nanos;
use squall_sim::{Fault, LinkChange, Rate, Size, Span, Workload, WorkloadKind};
use toml::Spanned;

use crate::amount::Amount;
use crate::file::{ClientGroup, Compatible, NodeSpec, Scenario, Setting};
use crate::system::{LOAD_GROUP, Release, SystemSpec, seconds_of};

const OPERATIONS_PER_SECOND_MAX: f64 = 100.0;
/// A run takes time for each operation, so they are spread over a long sync.
const OPERATIONS_PER_SYNC: f64 = 3_000.0;
/// With fewer, a single operation would keep a busy core for so long that it looks like a queue.
const OPERATIONS_PER_SECOND_IN_LONG_SYNC: f64 = 10.0;
const STREAM_BYTES_PER_SECOND_MAX: f64 = 200_000.0;
/// An operation is a SET of a filler, which supplies the bytes, and an APPEND, whose loss can be judged.
const CHANGES_PER_OPERATION: f64 = 2.0;
const APPENDED_BYTES: u64 = 8;
/// The length of both commands in the replication stream, without the filler.
const OPERATION_FRAME_BYTES: f64 = 77.0;
const OPERATION_BYTES_MIN: f64 = 100.0;

const SNAPSHOT_BYTES: f64 = 2e6;
/// A throttling primary cuts off a replica that reads too slowly, so a long transfer needs a longer snapshot.
const SNAPSHOT_BYTES_PER_SECOND_MIN: f64 = 32_000.0;
const SNAPSHOT_KEYS: u32 = 2_000;
/// The name and the lengths of a key in a snapshot.
const KEY_FRAME_BYTES: f64 = 14.0;

/// With these settings, the stream has a connection of its own during a full sync.
const REDIS_CHANNEL: &str = "repl-rdb-channel";
const VALKEY_CHANNEL: &str = "dual-channel-replication-enabled";
const REPLICA_LIMIT: &str = "replica-full-sync-buffer-limit";
/// The replica keeps that stream in blocks, and fills the one that crosses its limit.
const REDIS_BLOCK_BYTES: u64 = 1 << 20;
const VALKEY_BLOCK_BYTES: u64 = 16 << 10;
/// While Redis executes its buffered stream, it takes in this many new bytes for each executed one. The figure is from
/// `replica_full_sync_buffer_size` and `slave_repl_offset` in the INFO of such a replica.
const REDIS_REFILL: f64 = 1.0 / 3.0;
const UNLIMITED_BYTES: u64 = 1 << 50;
const BACKLOG: &str = "repl-backlog-size";
const DEFAULT_BACKLOG_BYTES: u64 = 1 << 20;
const DEFAULT_LIMIT: OutputLimit = OutputLimit { hard: 256 << 20, soft: 64 << 20, soft_seconds: 60 };
const COUNTS_OF_OPERATIONS: [&str; 6] = [
    "acknowledged-writes",
    "refused-operations",
    "unknown-operations",
    "unsent-operations",
    "lost-writes",
    "resurrected-writes",
];

/// How much of the real system each part of the model stands for.
#[derive(Clone, Copy, Debug)]
pub struct Scale {
    /// Real writes for each operation.
    pub writes: f64,
    /// Real bytes for each byte of the stream, of a buffer or on a link.
    pub bytes: f64,
}

/// `client-output-buffer-limit replica`. Zero means no limit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OutputLimit {
    pub hard: u64,
    pub soft: u64,
    pub soft_seconds: u64,
}

impl SystemSpec {
    pub fn scale(&self) -> Scale {
        // The bound on a second of the stream also holds for a single write, however rare.
        let bytes =
            (self.stream_rate().max(self.bytes_per_write.0 as f64) / STREAM_BYTES_PER_SECOND_MAX).max(1.0);
        let operations_per_second = (OPERATIONS_PER_SYNC / self.sync_seconds())
            .clamp(OPERATIONS_PER_SECOND_IN_LONG_SYNC, OPERATIONS_PER_SECOND_MAX);
        let for_rate = self.write_rate() / operations_per_second;
        let for_length = OPERATION_BYTES_MIN * bytes / self.bytes_per_write.0 as f64;
        Scale { writes: for_rate.max(for_length).max(1.0), bytes }
    }

    /// The model's link must not need longer for its snapshot than the real transfer takes.
    fn model_snapshot_bytes(&self) -> f64 {
        let seconds = self.transfer_seconds();
        let wanted =
            SNAPSHOT_BYTES.max(SNAPSHOT_BYTES_PER_SECOND_MIN * seconds.max(seconds_of(self.load_time)));
        self.model_bandwidth().map_or(wanted, |rate| wanted.min(rate.bytes_per_second as f64 * seconds))
    }

    /// Returns the length of each value that the model's primary begins with.
    pub fn model_value_bytes(&self) -> usize {
        let per_key = self.model_snapshot_bytes() / f64::from(SNAPSHOT_KEYS);
        (per_key - KEY_FRAME_BYTES).max(1.0) as usize
    }

    /// Returns the bandwidth between the model's nodes.
    pub fn model_bandwidth(&self) -> Option<Rate> {
        self.bandwidth.map(|rate| self.scale().rate(rate))
    }

    fn load_work(&self, nodes: Vec<String>) -> Workload {
        let scale = self.scale();
        let operation_bytes = self.bytes_per_write.0 as f64 * scale.writes / scale.bytes;
        let filler = "x".repeat((operation_bytes - OPERATION_FRAME_BYTES) as usize);
        let mut work = Workload::on_nodes(WorkloadKind::Appends, nodes, 10_000);
        work.rate = self.write_rate() / scale.writes;
        work.value = Size(APPENDED_BYTES);
        work.in_flight = 2_000;
        work.preceded_by = vec!["SET".to_owned(), "filler".to_owned(), filler];
        work
    }
}

impl Scale {
    /// Zero stays zero and nothing else becomes it, since it often means "no limit".
    fn size(self, real: u64) -> u64 {
        (real as f64 / self.bytes).ceil() as u64
    }

    fn rate(self, real: Rate) -> Rate {
        Rate { bytes_per_second: self.size(real.bytes_per_second) }
    }

    fn change_link(self, link: &mut LinkChange) {
        link.bandwidth = link.bandwidth.map(|rate| self.rate(rate));
        link.window = link.window.map(|window| Size(self.size(window.0)));
    }
}

impl Scenario {
    /// Adds the client that stands for the load of `[system]`.
    pub(crate) fn add_system_load(&mut self) {
        let Some(system) = &self.system else { return };
        let nodes = self.nodes.iter().map(|node| node.get_ref().name.clone()).collect();
        let group = ClientGroup { name: LOAD_GROUP.to_owned(), count: 1, work: system.load_work(nodes) };
        self.clients = Vec::from_iter((system.write_rate() > 0.0).then(|| Spanned::new(0..0, group)));
    }

    /// Returns the scenario that a run plays: with `[system]` its model, and otherwise itself.
    pub fn scaled_down(&self) -> Cow<'_, Scenario> {
        let Some(system) = self.system.as_ref().filter(|system| !system.is_scaled) else {
            return Cow::Borrowed(self);
        };
        let scale = system.scale();
        let mut model = self.clone();
        let replica_buffer_bytes = scale.size(self.stream_kept_beyond_primary(&self.first_primary().name));
        model.system = Some(SystemSpec { is_scaled: true, replica_buffer_bytes, ..system.clone() });
        for node in model.nodes.iter_mut().map(Spanned::get_mut) {
            let settings = self.model_settings(system, &node.name);
            node.config.extend(settings.map(|(name, value)| (name.to_owned(), Setting::Text(value))));
            node.keys = if node.name == self.first_primary().name { SNAPSHOT_KEYS } else { 0 };
        }
        // The delay for each key stands for a transfer, and would hold up the saves of the server's defaults as well.
        model.server.entry("save".to_owned()).or_insert(Setting::Text(String::new()));
        model.links.bandwidth = self.links.bandwidth.map(|rate| scale.rate(rate));
        model.links.window = Size(scale.size(self.links.window.0));
        if self.compatible.unwrap_or_default() != Compatible::Squall {
            model
                .server
                .retain(|name, _| ![REDIS_CHANNEL, VALKEY_CHANNEL, REPLICA_LIMIT].contains(&name.as_str()));
        }
        if self.compatible == Some(Compatible::Redis) {
            model.server.insert(REDIS_CHANNEL.to_owned(), Setting::Flag(false));
        }
        model.routes.iter_mut().for_each(|route| scale.change_link(&mut route.get_mut().link));
        for step in &mut model.faults {
            if let Fault::Link { change, .. } = &mut step.get_mut().fault {
                scale.change_link(change);
            }
        }
        Cow::Owned(model)
    }

    fn model_settings(&self, system: &SystemSpec, node: &str) -> [(&'static str, String); 4] {
        let scale = system.scale();
        let backlog = self.usable_backlog_bytes(node);
        let limit = self.output_limit(node);
        let elsewhere = self.stream_kept_beyond_primary(node);
        let seconds = self.sync_seconds_beside(system, node, elsewhere);
        let relief = self.relief_of_primary(system, node, seconds);
        // Zero stays zero and nothing else becomes it, since it means "no limit".
        let relieved = |bytes: u64| if bytes == 0 { 0 } else { bytes.saturating_add_signed(relief).max(1) };
        // A server raises a limit that is below its backlog, but Redis only the hard one.
        let raised = |bytes: u64| if bytes == 0 { 0 } else { bytes.max(backlog) };
        let hard = relieved(raised(limit.hard));
        let is_redis = self.compatible == Some(Compatible::Redis);
        let soft = relieved(if is_redis { limit.soft } else { raised(limit.soft) });
        let limits = format!("replica {} {} {}", scale.size(hard), scale.size(soft), limit.soft_seconds);
        // A snapshot that goes through a file enters the link only after the whole delay, so the link's time is taken off that.
        let has_file = self.directive(node, "repl-diskless-sync").is_some_and(|value| value == "no");
        let bandwidth =
            system.model_bandwidth().filter(|_| has_file).map(|rate| rate.bytes_per_second as f64);
        let on_link = bandwidth.map_or(0.0, |bandwidth| system.model_snapshot_bytes() / bandwidth);
        let delay = (seconds - on_link).max(0.0);
        [
            (BACKLOG, scale.size(backlog).to_string()),
            ("client-output-buffer-limit", limits),
            ("rdbcompression", "no".to_owned()),
            ("rdb-key-save-delay", format!("{:.0}", delay * 1e6 / f64::from(SNAPSHOT_KEYS))),
        ]
    }

    /// The seconds until a replica has loaded its snapshot, if up to `stream_bytes` of the stream share the link.
    fn sync_seconds_beside(&self, system: &SystemSpec, node: &str, stream_bytes: u64) -> f64 {
        // A snapshot that goes through the primary's disk is complete before its first byte is sent.
        let (saving, transfer) = match self.directive(node, "repl-diskless-sync").as_deref() {
            Some("no") => (seconds_of(system.save_time), system.link_seconds()),
            _ => (0.0, transfer_seconds_beside(system, stream_bytes)),
        };
        let loading = seconds_of(system.load_time);
        // Squall loads a snapshot while it arrives. Redis and Valkey store it first, unless they load without a disk.
        let stores_first = self.compatible.unwrap_or_default() != Compatible::Squall
            && self.directive(node, "repl-diskless-load").is_none_or(|value| value == "disabled");
        saving + if stores_first { transfer + loading } else { transfer.max(loading) }
    }

    /// The bytes that the model adds to the primary's limit in place of a second connection, whose blocks cannot be scaled.
    ///
    /// After loading, Redis executes its buffer and reads little meanwhile. If that is slow, the primary's buffer goes on
    /// growing, which can cost more than the replica's buffer has saved.
    fn relief_of_primary(&self, system: &SystemSpec, node: &str, sync_seconds: f64) -> i64 {
        let kept = self.stream_kept_beyond_primary(node) as f64;
        let delay =
            system.replay_rate.map_or(0.0, |rate| system.stream_rate() / rate.bytes_per_second as f64);
        let written_per_executed_byte = system.replica_cpu() + delay;
        let growth_per_buffered_byte = (written_per_executed_byte - REDIS_REFILL) / (1.0 - REDIS_REFILL);
        if self.compatible != Some(Compatible::Redis) || kept == 0.0 || growth_per_buffered_byte <= 0.0 {
            return kept as i64;
        }
        let window = self.links.window.0 as f64;
        let buffered = (kept - window).min(system.stream_rate() * sync_seconds);
        (window + buffered * (1.0 - growth_per_buffered_byte)) as i64
    }

    /// The size of the blocks in which a replica keeps the stream that it receives beside the snapshot. `None` if the
    /// stream has no connection of its own.
    fn replica_block_bytes(&self, node: &str) -> Option<u64> {
        let is = |name: &str, value: &str| self.directive(node, name).is_some_and(|set| set == value);
        match self.compatible.unwrap_or_default() {
            Compatible::Squall => None,
            _ if is("repl-diskless-sync", "no") => None,
            _ if is(VALKEY_CHANNEL, "yes") => Some(VALKEY_BLOCK_BYTES),
            _ if self.measured_release().is_some_and(Release::is_before_redis_7) => None,
            compatible => {
                (compatible == Compatible::Redis && !is(REDIS_CHANNEL, "no")).then_some(REDIS_BLOCK_BYTES)
            }
        }
    }

    /// The bytes of the stream that leave the primary during a full sync, and so do not count against its limit. They fill
    /// the replica's own buffer, and then the window of the connection.
    fn stream_kept_beyond_primary(&self, node: &str) -> u64 {
        let Some(block) = self.replica_block_bytes(node) else { return 0 };
        let limit = self.own_buffer_limit(node).unwrap_or(self.output_limit(node).hard);
        // Without any limit, the replica takes all that comes.
        let blocks = if limit == 0 { UNLIMITED_BYTES } else { limit }.div_ceil(block);
        blocks.saturating_mul(block).saturating_add(self.links.window.0)
    }

    /// Returns the limit that a node needs for the writes of one full sync, by arithmetic alone.
    pub fn estimated_buffer_bytes(&self, system: &SystemSpec, node: &str) -> f64 {
        let seconds = self.sync_seconds_beside(system, node, self.stream_kept_beyond_primary(node));
        let written = system.stream_rate() * seconds;
        if self.replica_block_bytes(node).is_none() {
            return written;
        }
        // Without a limit of its own, the replica keeps as much as the primary.
        let shared = written - self.links.window.0 as f64;
        self.own_buffer_limit(node).map_or(shared / 2.0, |own| shared - own as f64).max(0.0)
    }

    /// Returns the `repl-backlog-size` of a node.
    pub fn backlog_bytes(&self, node: &str) -> u64 {
        let of_release = self.compatible.unwrap_or_default().default_of(BACKLOG).and_then(parse_memory);
        self.memory_setting(node, BACKLOG).or(of_release).unwrap_or(DEFAULT_BACKLOG_BYTES)
    }

    /// Returns how much a replica can miss without a full sync. Before Redis 7, that also has to fit into its buffer.
    pub fn usable_backlog_bytes(&self, node: &str) -> u64 {
        let is_copied = self.measured_release().is_some_and(Release::is_before_redis_7);
        match self.output_limit(node).hard {
            limit @ 1.. if is_copied => self.backlog_bytes(node).min(limit),
            _ => self.backlog_bytes(node),
        }
    }

    /// Returns the release that `[system]` names, if `compatible` imitates that product.
    pub fn measured_release(&self) -> Option<Release> {
        self.system.as_ref()?.release.filter(|release| Some(release.imitation) == self.compatible)
    }

    /// Returns the `replica-full-sync-buffer-limit` of a node, if it has one.
    pub fn own_buffer_limit(&self, node: &str) -> Option<u64> {
        self.memory_setting(node, REPLICA_LIMIT).filter(|bytes| *bytes > 0)
    }

    /// Returns how much of the model's buffers the real primary has during a full sync. The rest is at its replica.
    pub fn buffers_in_full_sync(&self, bytes: u64) -> u64 {
        let Some(system) = &self.system else { return bytes };
        let backlog = self.backlog_bytes(&self.first_primary().name);
        bytes.saturating_sub(system.replica_buffer_bytes).max(bytes.min(backlog))
    }

    /// Returns the limit of a node's buffer for each of its replicas.
    pub fn output_limit(&self, node: &str) -> OutputLimit {
        let lines = self.directives(node, "client-output-buffer-limit");
        lines.iter().rev().find_map(|line| OutputLimit::parse(line)).unwrap_or(DEFAULT_LIMIT)
    }

    fn memory_setting(&self, node: &str, name: &str) -> Option<u64> {
        parse_memory(self.directive(node, name)?)
    }

    /// Returns the time that a node takes for each changed key. With `[system]`, all its work is charged that way,
    /// and `cpu_speed` is relative to the measured machine.
    pub fn change_cost_of(&self, node: &NodeSpec) -> Option<Nanos> {
        let Some(system) = self.system.as_ref().filter(|system| system.write_rate() > 0.0) else {
            return self.change_cost.map(|cost| cost.0);
        };
        let is_primary = node.name == self.first_primary().name;
        let share = if is_primary { system.primary_cpu() } else { system.replica_cpu() };
        let changes = system.write_rate() / system.scale().writes * CHANGES_PER_OPERATION;
        let speed = self.cpu_speed_of(node).unwrap_or(1.0);
        Some(Nanos((share / speed / changes * 1e9) as u64))
    }

    /// Converts the value of a measure from the model's units to those of the real system.
    pub fn in_real_units(&self, measure: &str, amount: Amount) -> Amount {
        let Some(scale) = self.system.as_ref().map(SystemSpec::scale) else { return amount };
        let times = |number: u64, factor: f64| (number as f64 * factor).round() as u64;
        match amount {
            Amount::Count(count) if COUNTS_OF_OPERATIONS.contains(&measure) => {
                Amount::Count(times(count, scale.writes))
            }
            // The model's dataset says nothing about the memory of the real one.
            Amount::Bytes(_) if measure == "peak-dataset" => Amount::Unknown,
            Amount::Bytes(bytes) => Amount::Bytes(times(bytes, scale.bytes)),
            other => other,
        }
    }

    /// Returns how much longer than usual the nodes may take for their first sync. The primary loads its data, too.
    pub fn first_sync_time(&self) -> Span {
        let seconds = self.system.as_ref().map_or(0.0, SystemSpec::sync_seconds);
        Span::from_secs(3 * seconds.ceil() as u64)
    }
}

/// The seconds until a snapshot has arrived, if up to `stream_bytes` of the stream share its link.
fn transfer_seconds_beside(system: &SystemSpec, stream_bytes: u64) -> f64 {
    let Some(bandwidth) = system.bandwidth.map(|rate| rate.bytes_per_second as f64) else {
        return system.transfer_seconds();
    };
    let snapshot = system.snapshot.0 as f64;
    // Two connections that both have data get half of the link each.
    let shared_throughout = snapshot / (bandwidth - system.stream_rate()).max(bandwidth / 2.0);
    let shared_until_full = (snapshot + stream_bytes as f64) / bandwidth;
    shared_throughout.min(shared_until_full).max(system.transfer_seconds())
}

impl OutputLimit {
    /// Finds the class of replicas in a value of `client-output-buffer-limit`, which may list several classes.
    pub fn parse(value: &str) -> Option<OutputLimit> {
        let words: Vec<&str> = value.split_whitespace().collect();
        let is_of_replicas =
            |class: &str| ["replica", "slave"].iter().any(|it| it.eq_ignore_ascii_case(class));
        let class = words.as_chunks::<4>().0.iter().rfind(|class| is_of_replicas(class[0]))?;
        let hard = parse_memory(class[1])?;
        let soft = parse_memory(class[2])?;
        Some(OutputLimit { hard, soft, soft_seconds: class[3].parse().ok()? })
    }
}
