//! The value types of parameters: how each is parsed and shown.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, Ipv6Addr};

use squall_base::parse_memory;

use crate::choices::Choice;

/// The words of a value. Most types take exactly one.
pub type Words<'a> = &'a [&'a [u8]];

/// Parses and shows a `T` as redis.conf and CONFIG do. An error is the text that CONFIG SET replies.
pub trait Kind<T> {
    /// Whether the value may have several words. CONFIG SET gets them as one text, separated by blanks.
    const HAS_SEVERAL_WORDS: bool = false;

    fn parse(&self, words: Words<'_>) -> Result<T, String>;

    fn show(&self, value: &T) -> String;

    /// For types whose words change only a part of the value.
    fn parse_onto(&self, value: &mut T, words: Words<'_>) -> Result<(), String> {
        *value = self.parse(words)?;
        Ok(())
    }
}

fn single<'a>(words: Words<'a>) -> Result<&'a [u8], String> {
    match words {
        [word] => Ok(word),
        _ => Err("wrong number of arguments".into()),
    }
}

pub struct YesNo;

impl Kind<bool> for YesNo {
    fn parse(&self, words: Words<'_>) -> Result<bool, String> {
        let word = single(words)?;
        match word {
            _ if word.eq_ignore_ascii_case(b"yes") => Ok(true),
            _ if word.eq_ignore_ascii_case(b"no") => Ok(false),
            _ => Err("argument must be 'yes' or 'no'".into()),
        }
    }

    fn show(&self, value: &bool) -> String {
        if *value { "yes" } else { "no" }.into()
    }
}

/// Whether statistics of slots are kept. Redis can also name some of them, and Squall then keeps all that it has.
pub struct SlotStatistics;

impl Kind<bool> for SlotStatistics {
    const HAS_SEVERAL_WORDS: bool = true;

    fn parse(&self, words: Words<'_>) -> Result<bool, String> {
        words.iter().try_fold(false, |is_on, word| match &word.to_ascii_lowercase()[..] {
            b"no" => Ok(is_on),
            b"yes" | b"cpu" | b"net" | b"mem" => Ok(true),
            _ => Err("argument(s) must be one of the following: no, yes, cpu, net, mem".into()),
        })
    }

    fn show(&self, value: &bool) -> String {
        YesNo.show(value)
    }
}

/// An integer between two bounds. `clamp` limits accepted values to a narrower range.
pub struct Integer {
    min: i64,
    max: i64,
    clamp: Option<(i64, i64)>,
}

impl Integer {
    pub const fn within(min: i64, max: i64) -> Integer {
        Integer { min, max, clamp: None }
    }

    /// An integer up to the maximum of a C `int`, like most of Redis's numbers.
    pub const fn from(min: i64) -> Integer {
        Integer::within(min, i32::MAX as i64)
    }

    pub const fn long_from(min: i64) -> Integer {
        Integer::within(min, i64::MAX)
    }

    pub const fn clamped(mut self, min: i64, max: i64) -> Integer {
        self.clamp = Some((min, max));
        self
    }
}

impl<T: TryFrom<i64> + TryInto<i64> + Copy> Kind<T> for Integer {
    fn parse(&self, words: Words<'_>) -> Result<T, String> {
        let number =
            squall_store::parse_i64(single(words)?).ok_or("argument couldn't be parsed into an integer")?;
        if number < self.min || number > self.max {
            return Err(format!("argument must be between {} and {} inclusive", self.min, self.max));
        }
        let number = self.clamp.map_or(number, |(min, max)| number.clamp(min, max));
        T::try_from(number).map_err(|_| "argument is out of range".into())
    }

    fn show(&self, value: &T) -> String {
        let number: i64 = (*value).try_into().unwrap_or(i64::MAX);
        number.to_string()
    }
}

/// Numbers of databases. The first one has the indexes, and is always spread over all slots.
pub struct WholeDatabases;

impl Kind<BTreeSet<usize>> for WholeDatabases {
    const HAS_SEVERAL_WORDS: bool = true;

    fn parse(&self, words: Words<'_>) -> Result<BTreeSet<usize>, String> {
        let numbers = words.iter().flat_map(|word| word.split(|byte| *byte == b' '));
        numbers.filter(|word| !word.is_empty()).map(|word| Integer::within(1, 255).parse(&[word])).collect()
    }

    fn show(&self, numbers: &BTreeSet<usize>) -> String {
        numbers.iter().map(usize::to_string).collect::<Vec<_>>().join(" ")
    }
}

/// An integer of RedisBloom, whose error names the range in its own way.
pub struct InRange(pub i64, pub i64);

impl<T: TryFrom<i64> + TryInto<i64> + Copy> Kind<T> for InRange {
    fn parse(&self, words: Words<'_>) -> Result<T, String> {
        let InRange(min, max) = *self;
        Integer::within(min, max)
            .parse(words)
            .map_err(|_| format!("argument must be in the range [{min}, {max}]"))
    }

    fn show(&self, value: &T) -> String {
        Integer::within(self.0, self.1).show(value)
    }
}

/// A finite floating-point number.
pub enum Float {
    NotNegative,
    /// Above zero and below one.
    Probability,
}

impl Kind<f64> for Float {
    fn parse(&self, words: Words<'_>) -> Result<f64, String> {
        let number = fast_float2::parse(single(words)?).unwrap_or(f64::NAN);
        match self {
            Float::NotNegative if number >= 0.0 && number.is_finite() => Ok(number),
            Float::NotNegative => Err("argument must be a number that is not negative".into()),
            Float::Probability if number > 0.0 && number < 1.0 => Ok(number),
            Float::Probability => Err("argument must be in the range (0, 1)".into()),
        }
    }

    fn show(&self, value: &f64) -> String {
        value.to_string()
    }
}

/// File permissions in octal.
pub struct Octal;

impl Kind<u32> for Octal {
    fn parse(&self, words: Words<'_>) -> Result<u32, String> {
        let text = std::str::from_utf8(single(words)?).unwrap_or_default();
        let mode = u32::from_str_radix(text, 8).map_err(|_| "argument couldn't be parsed into an integer")?;
        if mode > 0o777 {
            return Err("argument must be between 0 and 777 inclusive".into());
        }
        Ok(mode)
    }

    fn show(&self, value: &u32) -> String {
        format!("{value:o}")
    }
}

/// A number of bytes with an optional unit: `1k` is 1000, `1kb` is 1024.
pub struct Memory {
    min: u64,
    max: u64,
}

impl Memory {
    pub const fn any() -> Memory {
        Memory { min: 0, max: u64::MAX }
    }

    pub const fn from(min: u64) -> Memory {
        Memory { min, max: i64::MAX as u64 }
    }
}

impl Kind<u64> for Memory {
    fn parse(&self, words: Words<'_>) -> Result<u64, String> {
        let bytes = parse_memory(single(words)?).ok_or("argument must be a memory value")?;
        if bytes < self.min || bytes > self.max {
            return Err(format!("argument must be between {} and {} inclusive", self.min, self.max));
        }
        Ok(bytes)
    }

    fn show(&self, value: &u64) -> String {
        value.to_string()
    }
}

/// A number of bytes, or a percentage of `maxmemory`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MemoryShare {
    Bytes(u64),
    Percent(u8),
}

impl MemoryShare {
    /// The number of bytes. `None` if there is no limit.
    pub fn bytes_of(self, whole: u64) -> Option<u64> {
        let bytes = match self {
            MemoryShare::Bytes(bytes) => bytes,
            MemoryShare::Percent(percent) => whole / 100 * u64::from(percent),
        };
        (bytes > 0).then_some(bytes)
    }
}

pub struct MemoryOrPercent;

impl Kind<MemoryShare> for MemoryOrPercent {
    fn parse(&self, words: Words<'_>) -> Result<MemoryShare, String> {
        const INVALID: &str = "argument must be a memory or percent value";
        let word = single(words)?;
        let Some(number) = word.strip_suffix(b"%") else {
            return parse_memory(word).map(MemoryShare::Bytes).ok_or(INVALID.into());
        };
        let percent = squall_store::parse_i64(number).filter(|&percent| percent >= 0).ok_or(INVALID)?;
        match u8::try_from(percent) {
            Ok(percent) if percent <= 100 => Ok(MemoryShare::Percent(percent)),
            _ => Err("percentage argument must be less or equal to 100".into()),
        }
    }

    fn show(&self, value: &MemoryShare) -> String {
        match value {
            MemoryShare::Bytes(bytes) => bytes.to_string(),
            MemoryShare::Percent(percent) => format!("{percent}%"),
        }
    }
}

/// Any text without line breaks.
pub struct Text;

impl Kind<String> for Text {
    fn parse(&self, words: Words<'_>) -> Result<String, String> {
        String::from_utf8(single(words)?.to_vec()).map_err(|_| "argument must be UTF-8".into())
    }

    fn show(&self, value: &String) -> String {
        value.clone()
    }
}

/// An IP address of the given family, or an empty text.
pub enum ClientAddress {
    Ipv4,
    Ipv6,
}

impl Kind<String> for ClientAddress {
    fn parse(&self, words: Words<'_>) -> Result<String, String> {
        let text = Text.parse(words)?;
        let (fits, refusal) = match self {
            ClientAddress::Ipv4 => (text.parse::<Ipv4Addr>().is_ok(), "Invalid IPv4 address"),
            ClientAddress::Ipv6 => (text.parse::<Ipv6Addr>().is_ok(), "Invalid IPv6 address"),
        };
        if fits || text.is_empty() { Ok(text) } else { Err(refusal.into()) }
    }

    fn show(&self, value: &String) -> String {
        value.clone()
    }
}

/// The name of a cluster node in addition to its id. It is sent over the cluster bus and stored in nodes.conf
/// between commas.
pub struct NodeLabel;

impl Kind<String> for NodeLabel {
    fn parse(&self, words: Words<'_>) -> Result<String, String> {
        const BYTES_MAX: usize = 255;
        let text = Text.parse(words)?;
        let is_allowed = |byte: u8| byte.is_ascii_graphic() && !b",=\"'\\".contains(&byte);
        match text.len() <= BYTES_MAX && text.bytes().all(is_allowed) {
            true => Ok(text),
            false => Err(
                "A node's name may only contain letters and digits of ASCII, hyphens, dots and the like, \
                          and no blanks"
                    .into(),
            ),
        }
    }

    fn show(&self, value: &String) -> String {
        value.clone()
    }
}

/// The name of a file in the working directory.
pub struct FileName {
    /// The error if the value is a path.
    pub refusal: &'static str,
}

impl Kind<String> for FileName {
    fn parse(&self, words: Words<'_>) -> Result<String, String> {
        let name = Text.parse(words)?;
        if name.contains('/') || name.is_empty() {
            return Err(self.refusal.into());
        }
        Ok(name)
    }

    fn show(&self, value: &String) -> String {
        value.clone()
    }
}

/// One of the names of a [`Choice`].
pub struct OneOf;

impl<T: Choice> Kind<T> for OneOf {
    fn parse(&self, words: Words<'_>) -> Result<T, String> {
        let word = single(words)?;
        let found = T::ALL.iter().find(|(name, _)| name.as_bytes().eq_ignore_ascii_case(word));
        found.map(|(_, choice)| *choice).ok_or_else(|| {
            let names: Vec<&str> = T::ALL.iter().map(|(name, _)| *name).collect();
            format!("argument(s) must be one of the following: {}", names.join(", "))
        })
    }

    fn show(&self, value: &T) -> String {
        value.name().into()
    }
}
