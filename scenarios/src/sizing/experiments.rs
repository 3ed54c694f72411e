//! The scenario files of the experiments. Each is the user's file with other faults, orders and expectations.

use squall_clock::Nanos;
use squall_scenario_format::file::Scenario;
use squall_scenario_format::system::{LOAD_GROUP, SYNC_SECONDS_MAX, SystemSpec, seconds_of};
use squall_sim::{Size, Span};
use toml::Table;

/// An experiment replaces these parts of the file.
const REPLACED: [&str; 9] =
    ["fault", "random_faults", "faults", "operator", "backup", "recovery", "expect", "covers", "variant"];
/// A write that takes longer has waited for a throttle or in a queue. The model's own take up to 10 ms.
pub(super) const LATENCY_MAX: Span = Span::from_millis(200);
pub(super) const LAG_MAX: Span = Span::from_secs(1);
/// In this time, a load that is 5 % too high reaches the bound of the lag.
pub(super) const OVERLOAD_TIME: Span = Span::from_secs(20);
/// The default of Redis's Sentinel, which also stands for a person or a controller.
const FAILOVER_AFTER: Span = Span::from_secs(30);
/// Where a full sync is not the subject of an experiment, it takes at most this long.
const SHORT_SYNC_SECONDS: f64 = 10.0;
const DEFAULT_SYNC_DELAY_SECONDS: f64 = 5.0;
/// Bursts that add less to a stretch are within the precision of a search.
pub(super) const BURST_FACTOR_MIN: f64 = 1.05;

pub(super) struct Experiments<'a> {
    pub(super) scenario: &'a Scenario,
    pub(super) system: &'a SystemSpec,
    pub(super) file: Table,
    pub(super) primary: &'a str,
    /// The replica that suffers the faults, or is promoted.
    pub(super) replica: &'a str,
}

impl Experiments<'_> {
    pub(super) fn setting(&self, name: &str) -> Option<String> {
        self.scenario.directive(self.primary, name)
    }

    pub(super) fn number(&self, setting: &str) -> Option<f64> {
        self.setting(setting)?.parse().ok()
    }

    /// Enough time for one full sync, even if the stream takes half of the link.
    fn sync_allowance(&self, stretch: f64) -> f64 {
        let delay = self.number("repl-diskless-sync-delay").unwrap_or(DEFAULT_SYNC_DELAY_SECONDS);
        delay + 2.0 * stretch * self.system.sync_seconds() + 5.0
    }

    /// The share of the dataset whose sync is short.
    fn short_stretch(&self) -> f64 {
        (SHORT_SYNC_SECONDS / self.system.sync_seconds()).min(1.0)
    }

    /// The system with a full sync that takes `stretch` times as long as usual.
    fn stretched(&self, stretch: f64) -> SystemSpec {
        let times = |number: u64| (number as f64 * stretch) as u64;
        let mut system = self.system.clone();
        system.snapshot = Size(times(system.snapshot.0));
        system.save_time = Span(Nanos(times(system.save_time.0.0)));
        system.load_time = Span(Nanos(times(system.load_time.0.0)));
        system
    }

    /// The system of the experiments that are not about a full sync.
    pub(super) fn with_short_sync(&self) -> SystemSpec {
        self.stretched(self.short_stretch())
    }

    /// The file with other `parts`, in which a full sync takes `stretch` times as long as usual.
    fn with(&self, stretch: f64, parts: &str) -> Table {
        let mut file = self.file.clone();
        file.retain(|name, _| !REPLACED.contains(&name));
        let within = 2.0 * self.sync_allowance(1.0);
        // A digest reads the whole dataset, and one at the end is enough.
        let text = format!("recovery.within = '{within:.0}s'\nobserve.digest_every = '1h'\n{parts}");
        file.extend(toml::from_str::<Table>(&text).expect("the names of nodes are plain words"));
        let system = self.stretched(stretch);
        super::change(&mut file, "system.snapshot", &system.snapshot.to_string());
        super::change(&mut file, "system.save_time", &system.save_time.to_string());
        super::change(&mut file, "system.load_time", &system.load_time.to_string());
        file
    }

    /// A failover would change the subject of an experiment about one replica.
    fn without_sentinels(&self, stretch: f64, parts: &str) -> Table {
        let mut file = self.with(stretch, parts);
        file.remove("sentinel");
        file
    }

    /// The replica loses its connection, and stays away. `fault.1.for` is the length of the interruption.
    pub(super) fn interruption(&self, length: Span) -> Table {
        let Experiments { primary, replica, .. } = self;
        self.without_sentinels(
            self.short_stretch(),
            &format!(
                "fault = [
                {{ at = '1s', for = '{length}', fault = 'pause', node = '{replica}' }},
                {{ at = '1s', fault = 'reset', from = ['{replica}'], to = ['{primary}'], for = '1ms' }},
            ]
            expect = [{{ measure = 'full-resyncs', at_most = 0 }}]"
            ),
        )
    }

    /// How many times as long a sync has to take under the even load, to meet as many writes as in the worst stretch.
    pub(super) fn stretch_of_sync(&self) -> f64 {
        let seconds = self.system.sync_seconds().max(0.001);
        let factor = self.system.even_seconds(seconds).min(SYNC_SECONDS_MAX - 1.0) / seconds;
        if factor < BURST_FACTOR_MIN { 1.0 } else { factor }
    }

    /// The replica returns without its data, and has to get it in one attempt. That takes `stretch` times as long as usual.
    pub(super) fn full_sync(&self, stretch: f64) -> Table {
        let replica = self.replica;
        self.without_sentinels(stretch, &format!(
            "fault = [{{ at = '1s', for = '100ms', fault = 'power-loss', node = '{replica}', empty_disk = true }}]
            faults.duration = '{:.0}s'
            expect = [{{ measure = 'full-resyncs', at_least = 1, at_most = 1 }}]",
            self.sync_allowance(stretch)
        ))
    }

    /// Divides all sizes and times that limit a replica's buffer. A sync that still ends would also end with `margin` times
    /// the writes, whether they come faster or the sync takes longer.
    pub(super) fn divide_limits(&self, file: &mut Table, margin: f64) {
        let Experiments { scenario, primary, .. } = self;
        let part = |bytes: u64| (bytes as f64 / margin).ceil().to_string();
        let limit = scenario.output_limit(primary);
        let seconds = (limit.soft_seconds as f64 / margin).floor();
        let limits = format!("replica {} {} {seconds}", part(limit.hard), part(limit.soft));
        super::change(file, "server.client-output-buffer-limit", &limits);
        // A limit that is below the backlog is raised to it.
        super::change(file, "server.repl-backlog-size", &part(scenario.backlog_bytes(primary)));
        if let Some(own) = scenario.own_buffer_limit(primary) {
            super::change(file, "server.replica-full-sync-buffer-limit", &part(own));
        }
    }

    /// The time from the loss of the primary until something begins to replace it.
    pub(super) fn failover_delay(&self) -> Span {
        let of_sentinels = self.scenario.sentinels.first().map(|group| {
            let lines =
                group.get_ref().config.get("down-after-milliseconds").map(|value| value.config_lines(""));
            // The default is that of `[[sentinel]]`.
            lines.and_then(|lines| lines.last()?.trim().parse().ok()).unwrap_or(5_000.0)
        });
        let millis = of_sentinels.or(self.number("cluster-node-timeout"));
        millis.map_or(FAILOVER_AFTER, |millis| Span::from_millis(millis as u64))
    }

    /// How long the primary stays away. Sentinels need some seconds beyond their delay to elect and to promote.
    pub(super) fn absence(&self) -> Span {
        let election = if self.scenario.sentinels.is_empty() { 0 } else { 10 };
        Span(self.failover_delay().0 + Span::from_secs(election).0)
    }

    /// The primary crashes, or is cut off together with its clients, and a replica takes over.
    pub(super) fn failover(&self, is_cut_off: bool) -> Table {
        let Experiments { primary, replica, .. } = self;
        let fault = match is_cut_off {
            true => format!("fault = 'partition', left = ['{primary}', '{LOAD_GROUP}'], right = ['*']"),
            false => format!("fault = 'crash', node = '{primary}'"),
        };
        let absence = self.absence();
        let at = format!("{:.3}s", 2.0 + seconds_of(absence) - 0.1);
        let mut orders = vec![format!("{{ at = '{at}', do = 'promote', node = '{replica}' }}")];
        let others =
            self.scenario.nodes.iter().map(|node| &node.get_ref().name).filter(|name| name != replica);
        // The old primary comes last, since it takes no order before it is back.
        orders.extend(
            others.rev().map(|name| {
                format!("{{ at = '{at}', do = 'replicate', node = '{name}', of = '{replica}' }}")
            }),
        );
        let orders = if self.scenario.elects_primaries() { String::new() } else { orders.join(", ") };
        let mut file = self.with(
            self.short_stretch(),
            &format!("fault = [{{ at = '2s', for = '{absence}', {fault} }}]\noperator = [{orders}]"),
        );
        // Whether the old primary's full sync ends is another question, and the losses can be read only after it.
        super::change(&mut file, "server.client-output-buffer-limit", "replica 0 0 0");
        file
    }

    /// No fault. `system.load` is the factor of the load.
    pub(super) fn steady_load(&self) -> Table {
        let stretch = self.short_stretch();
        let mut file = self.without_sentinels(
            stretch,
            &format!(
                "faults.duration = '{OVERLOAD_TIME}'
            expect = [
                {{ measure = 'full-resyncs', at_most = 0 }},
                {{ measure = 'latency-p99-before', at_most = '{LAG_MAX}' }},
                {{ measure = 'peak-lag', at_most = '{LAG_MAX}' }},
            ]"
            ),
        );
        // An overloaded replica never recovers, however long the run waits.
        super::change(&mut file, "recovery.within", &format!("{:.0}s", 2.0 * self.sync_allowance(stretch)));
        file
    }
}
