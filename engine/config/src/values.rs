//! Parameters with several words: save points, output buffer limits, lists.

use std::fmt::Write as _;

use squall_base::parse_memory;

use crate::kinds::{Kind, Text, Words};

/// `save <seconds> <changes>`: save after this time if there were at least this many changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SavePoint {
    pub seconds: u64,
    pub changes: u64,
}

/// Pairs of seconds and changes. `""` is an empty list.
pub struct SavePoints;

impl Kind<Vec<SavePoint>> for SavePoints {
    const HAS_SEVERAL_WORDS: bool = true;

    fn parse(&self, words: Words<'_>) -> Result<Vec<SavePoint>, String> {
        const INVALID: &str = "Invalid save parameters";
        if !words.len().is_multiple_of(2) {
            return Err(INVALID.into());
        }
        let number = |word: &[u8], min: i64| {
            squall_store::parse_i64(word).filter(|&number| number >= min).ok_or(INVALID).map(|n| n as u64)
        };
        let pairs = words.as_chunks().0.iter();
        let point = |&[seconds, changes]: &[&[u8]; 2]| {
            Ok(SavePoint { seconds: number(seconds, 1)?, changes: number(changes, 0)? })
        };
        pairs.map(point).collect()
    }

    fn show(&self, points: &Vec<SavePoint>) -> String {
        let words: Vec<String> =
            points.iter().map(|point| format!("{} {}", point.seconds, point.changes)).collect();
        words.join(" ")
    }
}

/// Limits of a client's output buffer: a hard limit, and a soft limit with a duration. Zero means no limit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OutputLimit {
    pub hard_bytes_max: u64,
    pub soft_bytes_max: u64,
    pub soft_seconds_max: u64,
}

impl OutputLimit {
    pub const NONE: OutputLimit = OutputLimit { hard_bytes_max: 0, soft_bytes_max: 0, soft_seconds_max: 0 };
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OutputLimits {
    pub normal: OutputLimit,
    /// `None` unless the user has set it. [`Config::replica_output_limit`](crate::Config::replica_output_limit) has the limit in force.
    pub replica: Option<OutputLimit>,
    pub pubsub: OutputLimit,
}

impl OutputLimits {
    pub const DEFAULT: OutputLimits = OutputLimits {
        normal: OutputLimit::NONE,
        replica: None,
        pubsub: OutputLimit { hard_bytes_max: 32 << 20, soft_bytes_max: 8 << 20, soft_seconds_max: 60 },
    };
}

impl Default for OutputLimits {
    fn default() -> OutputLimits {
        OutputLimits::DEFAULT
    }
}

/// Groups of `class hard soft seconds`. Classes that are not named keep their limits.
pub struct OutputLimitClasses;

impl Kind<OutputLimits> for OutputLimitClasses {
    const HAS_SEVERAL_WORDS: bool = true;

    fn parse_onto(&self, limits: &mut OutputLimits, words: Words<'_>) -> Result<(), String> {
        if words.is_empty() || !words.len().is_multiple_of(4) {
            return Err("Wrong number of arguments in buffer limit configuration.".into());
        }
        let mut changed = *limits;
        for group in words.as_chunks::<4>().0 {
            let class = match group[0].to_ascii_lowercase().as_slice() {
                b"normal" => &mut changed.normal,
                b"slave" | b"replica" => changed.replica.insert(OutputLimit::NONE),
                b"pubsub" => &mut changed.pubsub,
                _ => return Err("Invalid client class specified in buffer limit configuration.".into()),
            };
            let seconds = squall_store::parse_i64(group[3]).and_then(|seconds| u64::try_from(seconds).ok());
            let (Some(hard_bytes_max), Some(soft_bytes_max), Some(soft_seconds_max)) =
                (parse_memory(group[1]), parse_memory(group[2]), seconds)
            else {
                return Err(
                    "Error in hard, soft or soft_seconds setting in buffer limit configuration.".into()
                );
            };
            *class = OutputLimit { hard_bytes_max, soft_bytes_max, soft_seconds_max };
        }
        *limits = changed;
        Ok(())
    }

    fn parse(&self, words: Words<'_>) -> Result<OutputLimits, String> {
        let mut limits = OutputLimits::DEFAULT;
        self.parse_onto(&mut limits, words)?;
        Ok(limits)
    }

    fn show(&self, limits: &OutputLimits) -> String {
        let mut text = String::new();
        let classes =
            [("normal", Some(limits.normal)), ("slave", limits.replica), ("pubsub", Some(limits.pubsub))];
        for (class, limit) in classes {
            let Some(limit) = limit else { continue };
            let separator = if text.is_empty() { "" } else { " " };
            let OutputLimit { hard_bytes_max, soft_bytes_max, soft_seconds_max } = limit;
            let _ = write!(text, "{separator}{class} {hard_bytes_max} {soft_bytes_max} {soft_seconds_max}");
        }
        text
    }
}

/// Words separated by blanks, such as addresses.
pub struct WordList;

impl Kind<Vec<String>> for WordList {
    const HAS_SEVERAL_WORDS: bool = true;

    fn parse(&self, words: Words<'_>) -> Result<Vec<String>, String> {
        let word =
            |word: &&[u8]| String::from_utf8(word.to_vec()).map_err(|_| "argument must be UTF-8".to_string());
        words.iter().map(word).collect()
    }

    fn show(&self, list: &Vec<String>) -> String {
        list.join(" ")
    }
}

/// The address of the primary. `None` (`no one` or an empty value) if this server is a primary.
pub struct PrimaryAddress;

impl Kind<Option<(String, u16)>> for PrimaryAddress {
    const HAS_SEVERAL_WORDS: bool = true;

    fn parse(&self, words: Words<'_>) -> Result<Option<(String, u16)>, String> {
        match words {
            [] => Ok(None),
            [no, one] if no.eq_ignore_ascii_case(b"no") && one.eq_ignore_ascii_case(b"one") => Ok(None),
            [host, port] => {
                let port = squall_store::parse_i64(port).and_then(|port| u16::try_from(port).ok());
                let port = port.ok_or("Invalid master port")?;
                let host = String::from_utf8(host.to_vec()).map_err(|_| "argument must be UTF-8")?;
                Ok(Some((host, port)))
            }
            _ => Err("wrong number of arguments".into()),
        }
    }

    fn show(&self, primary: &Option<(String, u16)>) -> String {
        primary.as_ref().map(|(host, port)| format!("{host} {port}")).unwrap_or_default()
    }
}

/// A time in seconds, or with one of the units `s`, `m`, `h` and `d`.
pub struct Duration;

const UNITS: [(char, u64); 4] = [('d', 86_400), ('h', 3_600), ('m', 60), ('s', 1)];

impl Kind<u64> for Duration {
    fn parse(&self, words: Words<'_>) -> Result<u64, String> {
        let text = Text.parse(words)?;
        let with_unit = UNITS.iter().find_map(|(unit, seconds)| Some((text.strip_suffix(*unit)?, *seconds)));
        let (number, unit) = with_unit.unwrap_or((&text, 1));
        let seconds = number.parse::<u32>().ok().map(|number| u64::from(number) * unit);
        let seconds = seconds.filter(|seconds| (1..=u64::from(u32::MAX)).contains(seconds));
        seconds.ok_or_else(|| format!("'{text}' is no time like 30s, 10m or 2h"))
    }

    fn show(&self, seconds: &u64) -> String {
        let (unit, length) =
            UNITS.iter().find(|(_, length)| seconds.is_multiple_of(*length)).expect("1 divides");
        format!("{}{unit}", seconds / length)
    }
}

/// Addresses, each as `host:port`.
pub struct Addresses;

/// The addresses of the members of a group, as `host:port`.
pub struct GroupMembers;

/// The host and port of a member: `10.0.0.1:6379` or `[fd00::1]:6379`.
pub fn member_address(word: &[u8]) -> Option<(String, u16)> {
    let (host, port) = std::str::from_utf8(word).ok()?.rsplit_once(':')?;
    let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    let port = port.parse().ok().filter(|port| *port != 0)?;
    (!host.is_empty() && !host.contains(',')).then(|| (host.to_owned(), port))
}

impl Kind<Vec<(String, u16)>> for Addresses {
    const HAS_SEVERAL_WORDS: bool = true;

    fn parse(&self, words: Words<'_>) -> Result<Vec<(String, u16)>, String> {
        let address = |word: &&[u8]| {
            member_address(word).ok_or_else(|| {
                format!("'{}' is no address like 10.0.0.1:6379", String::from_utf8_lossy(word))
            })
        };
        words.iter().filter(|word| !word.is_empty()).map(address).collect()
    }

    fn show(&self, addresses: &Vec<(String, u16)>) -> String {
        let shown = addresses.iter().map(|(host, port)| squall_base::Address::new(host, *port).to_string());
        shown.collect::<Vec<_>>().join(" ")
    }
}

impl Kind<Vec<(String, u16)>> for GroupMembers {
    const HAS_SEVERAL_WORDS: bool = true;

    fn parse(&self, words: Words<'_>) -> Result<Vec<(String, u16)>, String> {
        let members = Addresses.parse(words)?;
        // A group has an even number of members while it changes. Only its founding needs an odd one.
        if members.len() == 1 {
            return Err("a group has three, five or seven members. To join one, name one of its members and this server".into());
        }
        Ok(members)
    }

    fn show(&self, members: &Vec<(String, u16)>) -> String {
        Addresses.show(members)
    }
}

/// Options of the shutdown that a signal triggers.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ShutdownWish {
    pub save: bool,
    pub no_save: bool,
    pub now: bool,
    pub force: bool,
    pub safe: bool,
    pub failover: bool,
}

pub struct ShutdownWords;

impl ShutdownWords {
    const NAMES: &str = "default, save, nosave, now, force, safe, failover";
}

impl Kind<ShutdownWish> for ShutdownWords {
    const HAS_SEVERAL_WORDS: bool = true;

    fn parse(&self, words: Words<'_>) -> Result<ShutdownWish, String> {
        let mut options = ShutdownWish::default();
        for word in words {
            match word.to_ascii_lowercase().as_slice() {
                b"default" => {}
                b"save" => options.save = true,
                b"nosave" => options.no_save = true,
                b"now" => options.now = true,
                b"force" => options.force = true,
                b"safe" => options.safe = true,
                b"failover" => options.failover = true,
                _ => return Err(format!("argument(s) must be one of the following: {}", Self::NAMES)),
            }
        }
        if words.is_empty() || options.save && options.no_save {
            return Err("Invalid combination of options".into());
        }
        Ok(options)
    }

    fn show(&self, options: &ShutdownWish) -> String {
        let all = [
            (options.save, "save"),
            (options.no_save, "nosave"),
            (options.now, "now"),
            (options.force, "force"),
            (options.safe, "safe"),
            (options.failover, "failover"),
        ];
        let words: Vec<&str> = all.iter().filter(|(is_set, _)| *is_set).map(|(_, word)| *word).collect();
        if words.is_empty() { "default".into() } else { words.join(" ") }
    }
}

/// Percentiles, shown without trailing zeros.
pub struct Percentiles;

impl Kind<Vec<f64>> for Percentiles {
    const HAS_SEVERAL_WORDS: bool = true;

    fn parse(&self, words: Words<'_>) -> Result<Vec<f64>, String> {
        let number = |word: &&[u8]| {
            let number: f64 = fast_float2::parse(word)
                .map_err(|_| "Invalid latency-tracking-info-percentiles parameters".to_string())?;
            if (0.0..=100.0).contains(&number) {
                Ok(number)
            } else {
                Err("latency-tracking-info-percentiles parameters should sit between [0.0,100.0]".into())
            }
        };
        words.iter().map(number).collect()
    }

    fn show(&self, percentiles: &Vec<f64>) -> String {
        let words: Vec<String> = percentiles.iter().map(f64::to_string).collect();
        words.join(" ")
    }
}

/// Three adjustments for the kernel's out-of-memory killer: primary, replica, child process.
pub struct OomScores;

impl Kind<[i32; 3]> for OomScores {
    const HAS_SEVERAL_WORDS: bool = true;

    fn parse(&self, words: Words<'_>) -> Result<[i32; 3], String> {
        let [primary, replica, child] = words else { return Err("wrong number of arguments".into()) };
        let score = |word: &[u8]| {
            squall_store::parse_i64(word)
                .filter(|score| (-2000..=2000).contains(score))
                .map(|score| score as i32)
                .ok_or("Invalid oom-score-adj-values, elements must be between -2000 and 2000.".to_string())
        };
        Ok([score(primary)?, score(replica)?, score(child)?])
    }

    fn show(&self, scores: &[i32; 3]) -> String {
        format!("{} {} {}", scores[0], scores[1], scores[2])
    }
}
