//! The output of `INFO ALL`, from a server or from a file as people save it.

use std::collections::BTreeMap;

use squall_scenario_format::system::Release;

/// The fields of one output.
#[derive(Clone, Default)]
pub(super) struct Info(BTreeMap<String, String>);

impl Info {
    /// Returns each output in a text. Prompts and other lines between them are passed over.
    pub(super) fn all_in(text: &str) -> Vec<Info> {
        // With `--no-raw`, `--csv` or `--json`, redis-cli prints one quoted line with escapes.
        let unescaped = text.replace("\\r\\n", "\n").replace("\\n", "\n");
        let mut outputs: Vec<Info> = Vec::new();
        for line in unescaped.split(['\r', '\n']) {
            let Some((name, value)) = line.trim().trim_matches('"').split_once(':') else { continue };
            if name == "redis_version" {
                outputs.push(Info::default());
            }
            if let Some(output) = outputs.last_mut() {
                output.0.insert(name.to_owned(), value.to_owned());
            }
        }
        outputs
    }

    pub(super) fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    pub(super) fn number(&self, name: &str) -> Option<f64> {
        finite(self.text(name)?)
    }

    /// The server's clock in seconds. Before Redis 6.2 only its uptime tells, in whole seconds.
    pub(super) fn time(&self) -> Option<f64> {
        self.number("server_time_usec")
            .map(|micros| micros / 1e6)
            .or_else(|| self.number("uptime_in_seconds"))
    }

    /// The CPU seconds of the thread that executes commands, or else of the whole process.
    pub(super) fn cpu_seconds(&self) -> Option<f64> {
        let sum = |suffix: &str| {
            Some(
                self.number(&format!("used_cpu_sys{suffix}"))?
                    + self.number(&format!("used_cpu_user{suffix}"))?,
            )
        };
        sum("_main_thread").or_else(|| sum(""))
    }

    /// The names of the commands that the server has executed.
    pub(super) fn commands(&self) -> impl Iterator<Item = &str> {
        self.0.keys().filter_map(|name| name.strip_prefix("cmdstat_"))
    }

    /// A figure of a command, such as `calls` or `usec`.
    pub(super) fn of_command(&self, command: &str, figure: &str) -> f64 {
        self.text(&format!("cmdstat_{command}")).and_then(|line| part(line, figure)).unwrap_or(0.0)
    }

    /// The keys of all databases.
    pub(super) fn keys(&self) -> f64 {
        let is_database =
            |name: &str| name.strip_prefix("db").is_some_and(|rest| rest.parse::<u32>().is_ok());
        let databases = self.0.iter().filter(|(name, _)| is_database(name));
        databases.filter_map(|(_, line)| part(line, "keys")).fold(0.0, |sum, keys| sum + keys)
    }

    pub(super) fn is_squall(&self) -> bool {
        self.0.contains_key("squall_version")
    }

    pub(super) fn is_valkey(&self) -> bool {
        !self.is_squall() && self.0.contains_key("valkey_version")
    }

    /// The server with its version, such as `Valkey 9.1.0`.
    pub(super) fn server(&self) -> String {
        let makes = [("Squall", "squall_version"), ("Valkey", "valkey_version"), ("Redis", "redis_version")];
        let named = makes.iter().find_map(|(make, field)| Some((make, self.text(field)?)));
        let (make, version) = named.expect("an output begins with `redis_version`");
        format!(
            "{make} {}",
            version.replace(|letter: char| !letter.is_ascii_alphanumeric() && letter != '.', "")
        )
    }

    /// `None` for Squall.
    pub(super) fn release(&self) -> Option<Release> {
        self.server().to_lowercase().replace(' ', "-").try_into().ok()
    }

    /// Whether the server is Redis 8 or later, whose full syncs have a second connection by default.
    pub(super) fn is_redis_8(&self) -> bool {
        self.release().is_some_and(|release| release.is_redis_since(8, 0))
    }
}

/// A number in a list such as `calls=3,usec=20`.
fn part(line: &str, name: &str) -> Option<f64> {
    finite(line.split(',').find_map(|part| part.strip_prefix(name)?.strip_prefix('='))?)
}

fn finite(text: &str) -> Option<f64> {
    text.parse().ok().filter(|number: &f64| number.is_finite())
}
