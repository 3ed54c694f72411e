//! What is known of a real primary: two outputs of INFO, samples between them, and its settings, from the server itself or from files.

use std::path::PathBuf;
use std::time::Duration;

use squall_resp::Value;

use super::connection::Connection;
use super::info::Info;
use super::peaks::Sample;
use super::read_saved_text;
use super::settings::{CARRIED, CONSULTED, Settings};

/// With less time between two outputs, their difference is mostly noise.
const SECONDS_MIN: f64 = 0.5;
const SAMPLE_PERIOD: Duration = Duration::from_millis(100);

pub(super) struct Observation {
    pub(super) first: Info,
    pub(super) last: Info,
    /// From the time between the two outputs, in its order.
    pub(super) samples: Vec<Sample>,
    pub(super) settings: Settings,
    /// Zero if there are none, or if that is unknown.
    pub(super) sentinels: u32,
    /// What could not be read.
    pub(super) notes: Vec<String>,
}

impl Observation {
    /// Sends only INFO, CONFIG GET and PUBSUB NUMSUB. `announce` is called before the `interval` begins.
    pub(super) fn of_server(
        server: &mut Connection,
        interval: Duration,
        announce: impl FnOnce(),
    ) -> Result<Observation, String> {
        check_role(&ask_info(server, "ALL")?)?;
        let mut settings = Settings::default();
        // A pattern would also return passwords, and Redis hides some of these settings from patterns.
        for name in CARRIED.into_iter().chain(CONSULTED) {
            match server.call(&[b"CONFIG", b"GET", name.as_bytes()])? {
                Value::Array(pair) => {
                    pair.get(1).and_then(text_of).iter().for_each(|value| settings.set(name, value))
                }
                _ => break,
            }
        }
        // Each sentinel subscribes to this channel at the servers that it watches.
        let sentinels = match server.call(&[b"PUBSUB", b"NUMSUB", b"__sentinel__:hello"])? {
            Value::Array(pair) => match pair[..] {
                [_, Value::Integer(count)] => count.try_into().unwrap_or(0),
                _ => 0,
            },
            _ => 0,
        };
        announce();
        let first = ask_info(server, "ALL")?;
        let end = first.time().unwrap_or(0.0) + interval.as_secs_f64();
        let mut samples = Vec::new();
        for _ in 0..interval.div_duration_f64(SAMPLE_PERIOD).ceil() as u64 {
            std::thread::sleep(SAMPLE_PERIOD);
            samples.extend(Sample::of(&ask_info(server, "DEFAULT")?));
            // The replies of a distant server take time, too.
            if samples.last().is_some_and(|sample| sample.seconds >= end) {
                break;
            }
        }
        let last = ask_info(server, "ALL")?;
        Ok(Observation { first, last, samples, settings, sentinels, notes: Vec::new() })
    }

    /// Tells the files apart by their content. One file may have both outputs.
    pub(super) fn of_files(files: &[PathBuf]) -> Result<Observation, String> {
        let mut outputs = Vec::new();
        let mut configurations = Vec::new();
        for file in files {
            let found = Info::all_in(&read_saved_text(file)?);
            configurations.extend(found.is_empty().then_some(file));
            outputs.extend(found);
        }
        outputs.sort_by(|one, other| one.time().unwrap_or(0.0).total_cmp(&other.time().unwrap_or(0.0)));
        let [first, between @ .., last] = &outputs[..] else {
            let lacking = configurations.iter().map(|file| format!(" There is none in {}.", file.display()));
            return Err(format!(
                "the load follows from two outputs of INFO ALL, and the files have {}.{} Save them at peak load:\n  \
                 redis-cli INFO ALL > first.txt; sleep 10; redis-cli INFO ALL > second.txt\n  \
                 squall new mine.toml --from redis.conf --from first.txt --from second.txt",
                if outputs.is_empty() { "none" } else { "one" },
                String::from_iter(lacking)
            ));
        };
        let settings = Settings::default();
        let mut observation = Observation {
            first: first.clone(),
            last: last.clone(),
            samples: between.iter().filter_map(Sample::of).collect(),
            settings,
            sentinels: 0,
            notes: Vec::new(),
        };
        configurations.into_iter().try_for_each(|file| observation.add_configuration(file))?;
        Ok(observation)
    }

    pub(super) fn add_configuration(&mut self, file: &std::path::Path) -> Result<(), String> {
        self.settings.read_file(file, 0, &mut self.notes)
    }

    /// Fails unless the two outputs show one primary at two times.
    pub(super) fn check(&self) -> Result<(), String> {
        check_role(&self.first)?;
        check_role(&self.last)?;
        if self.first.text("run_id") != self.last.text("run_id") {
            return Err(
                "the two outputs of INFO are from different servers, or it has restarted between them".into(),
            );
        }
        if self.seconds() < SECONDS_MIN {
            return Err(
                "the two outputs of INFO are from the same moment; leave ten seconds between them".into()
            );
        }
        // After a reset, the busy counters may have passed their former values again. The rare ones have not.
        let calls = |name| self.last.of_command(name, "calls") - self.first.of_command(name, "calls");
        let has_fewer_calls =
            self.first.commands().any(|name| calls(name) < 0.0) && self.last.commands().next().is_some();
        if self.growth("total_commands_processed") < 0.0 || has_fewer_calls || calls("config|resetstat") > 0.0
        {
            return Err("the statistics were reset between the two outputs of INFO".into());
        }
        // At least the first INFO itself has been counted.
        if self.last.commands().next().is_none() {
            return Err("INFO has no statistics of commands; they are in INFO ALL".into());
        }
        Ok(())
    }

    /// The time between the two outputs.
    pub(super) fn seconds(&self) -> f64 {
        self.last.time().zip(self.first.time()).map_or(0.0, |(last, first)| last - first)
    }

    pub(super) fn growth(&self, field: &str) -> f64 {
        self.last.number(field).unwrap_or(0.0) - self.first.number(field).unwrap_or(0.0)
    }
}

fn check_role(info: &Info) -> Result<(), String> {
    match (info.text("role"), info.text("master_host"), info.text("master_port")) {
        (Some("master"), ..) => Ok(()),
        (_, Some(host), Some(port)) => {
            Err(format!("the server is a replica; measure its primary, {host}:{port}"))
        }
        (None, ..) if info.text("sentinel_masters").is_none() => {
            Err("an output of INFO is incomplete: it lacks the section Replication".to_owned())
        }
        _ => Err("INFO does not show a primary; a sentinel names it with SENTINEL MASTERS".to_owned()),
    }
}

fn ask_info(server: &mut Connection, sections: &str) -> Result<Info, String> {
    let reply = server.call(&[b"INFO", sections.as_bytes()])?;
    let address = &server.address;
    match &reply {
        Value::Error(error) if error.starts_with("NOAUTH") => Err(format!(
            "{address}: the server needs a password; give it in REDISCLI_AUTH, or as redis://USER:PASSWORD@{address}"
        )),
        Value::Error(error) => {
            Err(format!("{address}: INFO {sections} was refused: {}", error.escape_debug()))
        }
        _ => text_of(&reply)
            .and_then(|text| Info::all_in(&text).pop())
            .ok_or(format!("{address}: the reply to INFO {sections} names no `redis_version`")),
    }
}

fn text_of(value: &Value) -> Option<String> {
    match value {
        Value::Bulk(bytes) => Some(String::from_utf8_lossy(bytes).into_owned()),
        _ => None,
    }
}
