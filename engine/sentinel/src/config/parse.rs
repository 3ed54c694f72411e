//! Reads the `sentinel` lines of the file, in the forms of all releases since 2.8.

use std::collections::BTreeSet;

use squall_base::{Address, Lookalike};
use squall_resp::split_line;

use super::{
    ConfigError, KEEPS_NO_FILES, REPLACED_PRIMARY, ReplicaSetConfig, STALE_REPLICA, SentinelConfig, SetError,
    Settings, is_sentinel_line,
};

/// Returns the names and the texts of the files that the path of an `include` line matches.
type Include<'a> = &'a mut dyn FnMut(&str) -> Vec<(String, Vec<u8>)>;

/// A `sentinel` line, and where it stands.
struct Line {
    /// `None` for sentinel.conf itself.
    file: Option<String>,
    index: usize,
    text: Vec<u8>,
}

impl Line {
    fn error(&self, message: &str) -> ConfigError {
        let text = String::from_utf8_lossy(self.text.trim_ascii());
        let (line, message) = squall_base::without_secrets(&text, message);
        ConfigError { file: self.file.clone(), line_number: self.index + 1, line, message }
    }
}

/// The `sentinel` lines of a file, with those of an included file at the place of its `include`. A path is followed only
/// once, so a file that includes itself comes to an end.
fn sentinel_lines(
    file: Option<&str>,
    text: &[u8],
    include: Include<'_>,
    followed: &mut BTreeSet<String>,
) -> Vec<Line> {
    let mut lines = Vec::new();
    for (index, line) in text.split(|byte| *byte == b'\n').enumerate() {
        if is_sentinel_line(line) {
            lines.push(Line { file: file.map(str::to_owned), index, text: line.to_vec() });
        } else if let Some([directive, path]) = split(line).as_deref()
            && directive.eq_ignore_ascii_case("include")
            && followed.insert(path.clone())
        {
            for (name, text) in include(path) {
                lines.extend(sentinel_lines(Some(&name), &text, include, followed));
            }
        }
    }
    lines
}

/// Whether the sentinel changes such a line by itself.
fn is_memory(directive: &str) -> bool {
    ["monitor", "myid"].contains(&directive)
        || directive.ends_with("-epoch")
        || directive.starts_with("known-")
}

impl SentinelConfig {
    /// Reads a file. General parameters and `include` are ignored.
    pub fn parse(text: &[u8]) -> Result<SentinelConfig, ConfigError> {
        let (config, errors) = SentinelConfig::check(text);
        errors.into_iter().next().map_or(Ok(config), Err)
    }

    /// Reads the same, skips invalid lines, and returns all errors.
    pub fn check(text: &[u8]) -> (SentinelConfig, Vec<ConfigError>) {
        SentinelConfig::check_with_includes(text, &mut |_| Vec::new())
    }

    /// The same, with the `sentinel` lines of the files that `include` names.
    pub fn check_with_includes(text: &[u8], include: Include<'_>) -> (SentinelConfig, Vec<ConfigError>) {
        let mut errors = Vec::new();
        let mut config = SentinelConfig { text: text.to_vec(), ..SentinelConfig::default() };
        let mut lines: Vec<(Line, Vec<String>)> = Vec::new();
        for line in sentinel_lines(None, text, include, &mut BTreeSet::new()) {
            if let Some(found) = Lookalike::unquoted_in(&line.text) {
                errors.push(Line { text: found.shown_part(&line.text), ..line }.error(&found.refusal()));
                continue;
            }
            match words(&line.text) {
                None => errors.push(line.error("unbalanced quotes")),
                Some(words) if words.len() < 2 => {
                    errors.push(line.error("a directive is missing after 'sentinel'"))
                }
                Some(words) if line.file.is_some() && is_memory(&words[1]) => errors.push(line.error(
                    "the sentinel has to rewrite this line, so move it into the file that includes this one",
                )),
                Some(words) => lines.push((line, words)),
            }
        }
        // Releases differ in where they write `monitor`, and the other lines need their replica set.
        lines.sort_by_key(|(_, words)| words[1] != "monitor");
        for (line, words) in lines {
            let values: Vec<&str> = words[2..].iter().map(String::as_str).collect();
            errors.extend(config.read(&words[1], &values).err().map(|message| line.error(&message)));
            config.included.extend(line.file.map(|_| words[1..].to_vec()));
        }
        let text = String::from_utf8_lossy(text);
        for replica_set in &mut config.replica_sets {
            let noted = |note| noted_addresses(&text, note, &replica_set.name);
            replica_set.stale_replicas = [noted(STALE_REPLICA), noted(REPLACED_PRIMARY)].concat();
            replica_set.servers_without_files = noted(KEEPS_NO_FILES);
        }
        (config, errors)
    }

    /// The names of the monitored replica sets.
    pub fn replica_sets(&self) -> impl Iterator<Item = &str> {
        self.replica_sets.iter().map(|replica_set| replica_set.name.as_str())
    }

    fn read(&mut self, directive: &str, values: &[&str]) -> Result<(), String> {
        match (directive, values) {
            ("monitor", [name, host, port, quorum]) => return self.monitor(name, host, port, quorum),
            ("myid", [id]) if is_id(id) => self.my_id = Some((*id).to_owned()),
            ("myid", _) => return Err("an id has 40 hexadecimal digits".to_owned()),
            ("current-epoch", [epoch]) => self.epoch = self.epoch.max(number(epoch)?),
            ("monitor" | "current-epoch", _) => return Err("wrong number of values".to_owned()),
            (option, [value]) if self.globals.set(option, value) != Err(SetError::Unknown) => {
                self.globals.set(option, value).map_err(|_| format!("'{value}' is no value of it"))?;
            }
            (_, [name, values @ ..]) => return self.read_for_replica_set(directive, name, values),
            _ => return Err(unknown(directive)),
        }
        Ok(())
    }

    fn monitor(&mut self, name: &str, host: &str, port: &str, quorum: &str) -> Result<(), String> {
        if !is_replica_set_name(name) {
            return Err("a group's name has no blanks and no commas".to_owned());
        }
        if self.replica_sets.iter().any(|replica_set| replica_set.name == name) {
            return Err(format!("the group '{name}' is monitored twice"));
        }
        let primary = Address::from_words(host, port).ok_or("host and port of the primary are expected")?;
        let quorum = quorum.parse().ok().filter(|quorum| *quorum > 0).ok_or("the quorum is 1 or greater")?;
        self.replica_sets.push(ReplicaSetConfig::new(name, primary, quorum));
        Ok(())
    }

    fn read_for_replica_set(&mut self, directive: &str, name: &str, values: &[&str]) -> Result<(), String> {
        let is_known = Settings::values_of(directive).is_some() && directive != "quorum"
            || [
                "config-epoch",
                "leader-epoch",
                "known-replica",
                "known-slave",
                "known-sentinel",
                "can-failover",
            ]
            .contains(&directive);
        if !is_known {
            return Err(unknown(directive));
        }
        let replica_set = self.replica_sets.iter_mut().find(|replica_set| replica_set.name == name);
        let replica_set =
            replica_set.ok_or_else(|| format!("no 'sentinel monitor' line names the group '{name}'"))?;
        let address = |host: &str, port: &str| {
            Address::from_words(host, port).ok_or_else(|| "a host and a port are expected".to_owned())
        };
        match (directive, values) {
            ("config-epoch", [epoch]) => replica_set.config_epoch = number(epoch)?,
            ("leader-epoch", [epoch]) => replica_set.vote_epoch = number(epoch)?,
            ("known-replica" | "known-slave", [host, port]) => {
                replica_set.replicas.push(address(host, port)?)
            }
            // Without an id, as 2.8 wrote sentinels that it had not heard of yet: a hello message will tell it.
            ("known-sentinel", [_, _]) => {}
            ("known-sentinel", [host, port, id]) => {
                replica_set.sentinels.push(((*id).to_owned(), address(host, port)?));
            }
            // 2.8 could only watch a replica set; later releases dropped that.
            ("can-failover", ["yes"]) => {}
            ("can-failover", _) => return Err("watching without failover is not supported".to_owned()),
            _ if Settings::values_of(directive) == Some(values.len()) => {
                let wrong = |_| format!("'{}' is no value of it", values.join(" "));
                replica_set.settings.set(directive, values).map_err(wrong)?;
            }
            _ => return Err("wrong number of values".to_owned()),
        }
        Ok(())
    }
}

/// The servers of a replica set that the comments of one kind name.
fn noted_addresses(text: &str, note: &str, replica_set: &str) -> Vec<Address> {
    let start = format!("{note}{replica_set} ");
    text.lines().filter_map(|line| line.strip_prefix(&start)?.parse().ok()).collect()
}

/// The words of a `sentinel` line, with the directives in lower case.
pub(super) fn words(line: &[u8]) -> Option<Vec<String>> {
    let mut words = split(line)?;
    words.iter_mut().take(2).for_each(|word| word.make_ascii_lowercase());
    Some(words)
}

/// The words of a line after the unquoting of redis.conf.
fn split(line: &[u8]) -> Option<Vec<String>> {
    let (mut text, mut ranges) = (Vec::new(), Vec::new());
    split_line(line, &mut text, &mut ranges).ok()?;
    let word = |range: &squall_resp::ArgRange| {
        let start = range.start as usize;
        String::from_utf8_lossy(&text[start..start + range.len as usize]).into_owned()
    };
    Some(ranges.iter().map(word).collect())
}

pub(crate) fn is_replica_set_name(name: &str) -> bool {
    // Hello messages separate their fields with commas.
    !name.is_empty()
        && !name.contains(|letter: char| letter.is_whitespace() || letter.is_control() || letter == ',')
}

pub(crate) fn is_id(text: &str) -> bool {
    text.len() == 40 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn number(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_| format!("'{text}' is no epoch"))
}

fn unknown(directive: &str) -> String {
    format!("'{directive}' is no directive of Sentinel")
}
