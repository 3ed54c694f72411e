//! Reads the `sentinel` lines of the file, in the forms of all releases since 2.8.

use squall_base::Address;
use squall_resp::split_line;

use super::{
    ConfigError, KNOWN_DATASET, KNOWN_RESTORE, REPLACED_PRIMARY, ReplicaSetConfig, SentinelConfig, SetError,
    Settings, is_restore_stamp, is_sentinel_line,
};

impl SentinelConfig {
    /// Reads a file. General parameters are ignored.
    pub fn parse(text: &[u8]) -> Result<SentinelConfig, ConfigError> {
        let (config, errors) = SentinelConfig::check(text);
        errors.into_iter().next().map_or(Ok(config), Err)
    }

    /// Reads the same, skips invalid lines, and returns all errors.
    pub fn check(text: &[u8]) -> (SentinelConfig, Vec<ConfigError>) {
        let mut errors = Vec::new();
        let mut config = SentinelConfig { text: text.to_vec(), ..SentinelConfig::default() };
        let mut lines: Vec<(usize, &[u8], Vec<String>)> = Vec::new();
        for (index, line) in text.split(|byte| *byte == b'\n').enumerate() {
            if !is_sentinel_line(line) {
                continue;
            }
            match words(line) {
                None => errors.push(error(index, line, "unbalanced quotes".to_owned())),
                Some(words) if words.len() < 2 => {
                    errors.push(error(index, line, "a directive is missing after 'sentinel'".to_owned()));
                }
                Some(words) => lines.push((index, line, words)),
            }
        }
        // Releases differ in where they write `monitor`, and the other lines need their replica set.
        lines.sort_by_key(|(_, _, words)| words[1] != "monitor");
        for (index, line, words) in lines {
            let values: Vec<&str> = words[2..].iter().map(String::as_str).collect();
            errors.extend(config.read(&words[1], &values).err().map(|message| error(index, line, message)));
        }
        let text = String::from_utf8_lossy(text);
        for (name, id) in text.lines().filter_map(|line| line.strip_prefix(KNOWN_DATASET)?.split_once(' ')) {
            if let Some(replica_set) =
                config.replica_sets.iter_mut().find(|replica_set| replica_set.name == name && is_id(id))
            {
                replica_set.dataset = Some(id.to_owned());
            }
        }
        for (name, stamp) in text.lines().filter_map(|line| line.strip_prefix(KNOWN_RESTORE)?.split_once(' '))
        {
            if let Some(replica_set) =
                config.replica_sets.iter_mut().find(|replica_set| replica_set.name == name)
            {
                replica_set.restore_stamp = is_restore_stamp(stamp).then(|| stamp.to_owned());
            }
        }
        for (name, address) in
            text.lines().filter_map(|line| line.strip_prefix(REPLACED_PRIMARY)?.split_once(' '))
        {
            if let Some(replica_set) =
                config.replica_sets.iter_mut().find(|replica_set| replica_set.name == name)
            {
                replica_set.replaced_primaries.extend(address.parse::<Address>().ok());
            }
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

/// The words of a line after the unquoting of redis.conf; directives in lower case.
pub(super) fn words(line: &[u8]) -> Option<Vec<String>> {
    let (mut text, mut ranges) = (Vec::new(), Vec::new());
    split_line(line, &mut text, &mut ranges).ok()?;
    let word = |range: &squall_resp::ArgRange| {
        let start = range.start as usize;
        String::from_utf8_lossy(&text[start..start + range.len as usize]).into_owned()
    };
    let mut words: Vec<String> = ranges.iter().map(word).collect();
    words.iter_mut().take(2).for_each(|word| word.make_ascii_lowercase());
    Some(words)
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

fn error(index: usize, line: &[u8], message: String) -> ConfigError {
    let (line, message) = squall_base::without_secrets(&String::from_utf8_lossy(line.trim_ascii()), &message);
    ConfigError { line_number: index + 1, line, message }
}
