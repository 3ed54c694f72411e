//! Writes a scenario with a `[system]` for a real primary: a running one, or its redis.conf with two outputs of INFO.
//! It reads no key and no value, and writes neither an address nor a password.

mod connection;
mod estimates;
mod info;
mod observation;
mod peaks;
mod settings;

use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use squall_base::parse_memory;
use squall_base::text::decode;
use squall_runner::rules::SquallRules;
use squall_scenario_format::file::Scenario;
use squall_scenario_format::model::OutputLimit;
use squall_scenario_format::system::Release;
use squall_sim::{Rate, Size, Span};

use super::Imported;
use connection::Connection;
pub use connection::TlsFiles;
use estimates::Figure;
use info::Info;
use observation::Observation;

/// A larger file is neither a configuration nor an output of INFO.
const FILE_BYTES_MAX: u64 = 16 << 20;
const NODE_NAMES: [&str; 7] = ["a", "b", "c", "d", "e", "f", "g"];
const DEFAULT_BANDWIDTH: Rate = Rate::from_kilobits(1_000_000);
/// An even load is hardly ever so many seconds ahead of its average.
const NOTED_BURST_SECONDS: f64 = 1.0;
/// The comments of the file begin in this column.
const COMMENT_COLUMN: usize = 28;

/// What a server cannot tell, and how to reach it.
pub struct SystemOptions {
    /// The time between the two outputs of INFO.
    pub interval: Duration,
    pub bandwidth: Option<Rate>,
    pub snapshot: Option<Size>,
    pub tls: TlsFiles,
}

fn url_of(source: &Path) -> Option<&str> {
    source.to_str().filter(|text| text.contains("://"))
}

/// Whether a source of `--from` belongs to a server rather than to a stack.
pub fn is_of_server(source: &Path) -> bool {
    let has_info = || read_saved_text(source).is_ok_and(|text| !Info::all_in(&text).is_empty());
    let is_configuration = source.extension().is_some_and(|extension| extension == "conf");
    url_of(source).is_some() || !super::is_stack_file(source) && (is_configuration || has_info())
}

/// Reads a URL, files, or a URL with a redis.conf. `announce` is called before a server is watched.
pub fn import_system(
    sources: &[PathBuf],
    options: &SystemOptions,
    announce: impl FnOnce(),
) -> Result<Imported, String> {
    let urls: Vec<&str> = sources.iter().filter_map(|source| url_of(source)).collect();
    let observation = match urls[..] {
        [] => Observation::of_files(sources)?,
        [url] => {
            let mut server = Connection::open(url, &options.tls)?;
            let mut observation = Observation::of_server(&mut server, options.interval, announce)?;
            let mut files = sources.iter().filter(|source| url_of(source).is_none());
            files.try_for_each(|file| observation.add_configuration(file))?;
            observation
        }
        _ => return Err("--from takes one URL, which is that of the primary".to_owned()),
    };
    observation.check()?;
    let mut file = ScenarioText { text: String::new(), notes: observation.notes.clone() };
    file.write_setup(&observation);
    file.write_settings(&observation);
    file.write_system(&observation, options);
    file.write_peaks(&observation);
    let scenario = Scenario::read("", &file.text, &SquallRules)
        .map_err(|error| format!("the server cannot be modelled: {}", error.message))?;
    let system = scenario.system.expect("the text has that section");
    if system.burst_seconds() >= NOTED_BURST_SECONDS {
        let note = "the load comes in bursts; make sure that --for has covered several, and the largest";
        file.notes.push(note.to_owned());
    }
    let notes: Vec<String> = file.notes.iter().map(|note| note.replace(char::is_control, " ")).collect();
    let comments: String = notes.iter().flat_map(|note| ["# - ", note, "\n"]).collect();
    let head = "# All figures are in the units of the real system. Correct those that are assumed, and run `squall size`.";
    Ok(Imported { text: format!("{head}\n{comments}\n{}", file.text), notes })
}

struct ScenarioText {
    text: String,
    notes: Vec<String>,
}

impl ScenarioText {
    fn line(&mut self, line: &str, origin: &str) {
        let _ = writeln!(self.text, "{line:COMMENT_COLUMN$} # {origin}");
    }

    fn heading(&mut self, heading: &str) {
        let _ = writeln!(self.text, "\n{heading}");
    }

    /// A figure that is assumed is also told on the terminal.
    fn figure(&mut self, name: &str, value: &str, origin: &str) {
        self.line(&format!("{name} = \"{value}\""), origin);
        if origin.starts_with("assumed") {
            self.notes.push(format!("{name} = {value} is {origin}"));
        }
    }

    fn write_setup(&mut self, observation: &Observation) {
        let info = &observation.last;
        let _ = writeln!(
            self.text,
            "title = \"{} under its load of {:.0} s\"",
            info.server(),
            observation.seconds()
        );
        if !info.is_squall() {
            let make = if info.is_valkey() { "valkey" } else { "redis" };
            self.line(&format!("compatible = \"{make}\""), &format!("measured: {}", info.server()));
        }
        self.notes.extend(info.release().and_then(Release::caveat));
        if observation.settings.get("group-members").is_some_and(|members| !members.is_empty()) {
            self.line("group = true", "measured: group-members");
        }
        if info.text("cluster_enabled") == Some("1") {
            self.notes
                .push("the server is one shard of a cluster, and only that shard is modelled".to_owned());
        }
        let connected = info.number("connected_slaves").unwrap_or(0.0) as usize;
        let replicas = connected.clamp(1, NODE_NAMES.len() - 1);
        if replicas != connected {
            self.notes.push(format!("the primary has {connected} replicas, and the model has {replicas}"));
        }
        self.heading("[[node]]\nname = \"a\"");
        for name in &NODE_NAMES[1..=replicas] {
            self.heading(&format!("[[node]]\nname = \"{name}\""));
            let origin = if connected == 0 { "assumed" } else { "measured" };
            self.line(
                "replica_of = \"a\"",
                &format!("{origin}; its machine and settings are taken to be the primary's"),
            );
        }
        if observation.sentinels > 0 {
            self.heading("[[sentinel]]");
            self.line(
                &format!("count = {}", observation.sentinels),
                "measured: the subscribers of their channel",
            );
            self.line("config = { down-after-milliseconds = 30000 }", "assumed: Sentinel's default");
        }
    }

    fn write_settings(&mut self, observation: &Observation) {
        let Observation { last: info, settings, .. } = observation;
        if settings.is_empty() {
            let note = "the settings are assumed to be the defaults, as neither CONFIG GET nor a file gave any; \
                        add --from redis.conf";
            self.notes.push(note.to_owned());
        }
        self.heading("[server]");
        for name in settings::CARRIED {
            // CONFIG SET may have changed what a file says.
            let of_info = info.text("repl_backlog_size").filter(|_| name == "repl-backlog-size");
            let is_cluster = info.text("cluster_enabled") == Some("1");
            let (value, origin) = match (name, of_info.or(settings.get(name))) {
                ("cluster-node-timeout", _) if !is_cluster => continue,
                ("repl-rdb-channel" | "dual-channel-replication-enabled", _) if info.is_squall() => continue,
                ("repl-rdb-channel", _) if info.is_valkey() => continue,
                (_, Some(value)) => (value, "measured"),
                ("client-output-buffer-limit", None) => ("replica 256mb 64mb 60", "assumed: the default"),
                ("cluster-node-timeout", None) => ("15000", "assumed: the default"),
                ("repl-diskless-sync", None) if info.release().is_some_and(Release::is_before_redis_7) => {
                    ("no", "assumed: the default before Redis 7")
                }
                ("repl-rdb-channel", None) if info.is_redis_8() => ("yes", "assumed: the default"),
                ("repl-rdb-channel", None) => ("no", "measured: only Redis 8 has that channel"),
                (_, None) => continue,
            };
            self.line(&format!("{name} = {}", setting_value(name, value)), origin);
        }
    }

    fn write_system(&mut self, observation: &Observation, options: &SystemOptions) {
        self.heading("[links]");
        self.line("latency = \"250us\"", "assumed: one data centre");
        self.line("window = \"4mb\"", "assumed: what Linux lets a socket hold for sending");
        self.heading("[system]");
        if let Some(release) = observation.last.release() {
            self.figure("release", &String::from(release), "measured");
        }
        let given = options.snapshot.map(|size| Figure::of(size.0 as f64, "given"));
        let snapshot = given.unwrap_or_else(|| observation.snapshot_bytes());
        self.figure(
            "snapshot",
            &Size((snapshot.value as u64).div_ceil(1 << 10) << 10).to_string(),
            &snapshot.origin,
        );
        let times = [
            ("save_time", observation.save_time(snapshot.value)),
            ("load_time", observation.load_time(snapshot.value)),
        ];
        for (name, Figure { value, origin }) in times {
            self.figure(name, &Span::from_millis((value * 1e3).ceil().min(1e12) as u64).to_string(), &origin);
        }
        if let Some(Figure { value, origin }) = observation.replay_rate() {
            let kilobits = (value * 8.0 / 1e3).ceil() as u64;
            self.figure("replay_rate", &Rate::from_kilobits(kilobits).to_string(), &origin);
        }
        let origin = if options.bandwidth.is_some() { "given" } else { "assumed: no server can tell it" };
        self.figure("bandwidth", &options.bandwidth.unwrap_or(DEFAULT_BANDWIDTH).to_string(), origin);
        let Figure { value, origin } = observation.bytes_per_write();
        self.figure("bytes_per_write", &format!("{value:.0}"), &origin);
        let Figure { value, origin } = observation.overhead();
        self.figure("overhead", &microseconds(value), &origin);

        let commands = observation.commands();
        if !commands.iter().any(|command| command.is_write) {
            self.notes.push("the server took no writes meanwhile; measure it at peak load".to_owned());
        }
        for (heading, is_write) in [("[system.writes]", true), ("[system.reads]", false)] {
            self.text.push('\n');
            self.line(heading, "measured: calls a second, and the CPU time of one");
            for command in commands.iter().filter(|command| command.is_write == is_write) {
                let name = toml::Table::from_iter([(command.name.clone(), toml::Value::from(0))]).to_string();
                let rate = command.calls / observation.seconds();
                let decimals = if rate < 10.0 { 4 } else { 1 };
                let cpu = microseconds(command.seconds / command.calls);
                let name = name.trim_end().trim_end_matches(" = 0");
                let _ = writeln!(self.text, "{name} = {{ rate = {rate:.decimals$}, cpu = \"{cpu}\" }}");
            }
        }
    }

    fn write_peaks(&mut self, observation: &Observation) {
        let peaks = observation.peaks();
        if observation.samples.is_empty() {
            self.notes
                .push("the load is assumed to be even, as two outputs of INFO show no bursts".to_owned());
        }
        if !peaks.is_empty() {
            self.text.push('\n');
            self.line(
                "[system.peaks]",
                "measured: the most that the stream grew in any stretch of each length",
            );
        }
        for (length, bytes) in peaks {
            let _ = writeln!(self.text, "{length} = \"{bytes}\"");
        }
    }
}

/// A value in TOML, with sizes as people write them.
fn setting_value(name: &str, value: &str) -> String {
    let size = |bytes: u64| if bytes == 0 { "0".to_owned() } else { Size(bytes).to_string() };
    let is_size = name.ends_with("-size") || name.ends_with("-limit");
    let text = match (OutputLimit::parse(value), parse_memory(value).filter(|_| is_size)) {
        (Some(limit), _) => {
            format!("replica {} {} {}", size(limit.hard), size(limit.soft), limit.soft_seconds)
        }
        (_, Some(bytes)) => size(bytes),
        _ => value.to_owned(),
    };
    text.parse::<i64>().map_or(toml::Value::from(text), toml::Value::from).to_string()
}

fn microseconds(seconds: f64) -> String {
    format!("{:.2}us", seconds * 1e6)
}

/// Reads a redis.conf or an output of INFO. Either may have binary values, which no estimate needs.
fn read_saved_text(path: &Path) -> Result<String, String> {
    if std::fs::metadata(path).is_ok_and(|metadata| metadata.len() > FILE_BYTES_MAX) {
        return Err(format!("{}: it is too large for a redis.conf or an output of INFO", path.display()));
    }
    let bytes = std::fs::read(path).map_err(|error| format!("{}: {error}", path.display()))?;
    Ok(String::from_utf8_lossy(&decode(&bytes)).into_owned())
}
