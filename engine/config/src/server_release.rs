//! The name of another server's release, as `compatible-with` takes it: `redis-7.2`, `redis-stack-8.10` or `valkey-9.1`.

use std::fmt;

use crate::kinds::{Kind, Text, Words};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Product {
    Redis,
    /// Redis with its modules for JSON, search, time series and the probabilistic types.
    RedisStack,
    Valkey,
}

/// The first two numbers of a version.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Version(pub u16, pub u16);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ServerRelease {
    pub product: Product,
    pub version: Version,
}

impl Version {
    /// Reads `8`, `8.10` or `8.10.2`.
    pub fn parse(text: &str) -> Option<Version> {
        let mut numbers = text.split('.');
        let major = numbers.next()?.parse().ok()?;
        let minor = numbers.next().map_or(Some(0), |minor| minor.parse().ok())?;
        Some(Version(major, minor))
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.0, self.1)
    }
}

impl ServerRelease {
    /// An error is the text for the operator.
    pub fn parse(name: &str) -> Result<ServerRelease, String> {
        let refusal =
            || "argument must name a release, such as redis-7.2, redis-stack-8.10 or valkey-9.1".to_owned();
        let name = name.to_ascii_lowercase();
        let (product, version) = name.rsplit_once('-').ok_or_else(refusal)?;
        let product = match product {
            "redis" => Product::Redis,
            "redis-stack" => Product::RedisStack,
            "valkey" => Product::Valkey,
            _ => return Err(refusal()),
        };
        let version = Version::parse(version).ok_or_else(refusal)?;
        if version < Version(7, 0) {
            return Err("releases before 7.0 cannot read the files of this server".to_owned());
        }
        Ok(ServerRelease { product, version })
    }
}

/// The name of a [`ServerRelease`], or an empty text.
pub(crate) struct ReleaseName;

impl Kind<String> for ReleaseName {
    fn parse(&self, words: Words<'_>) -> Result<String, String> {
        let name = Text.parse(words)?;
        if !name.is_empty() {
            ServerRelease::parse(&name)?;
        }
        Ok(name)
    }

    fn show(&self, value: &String) -> String {
        value.clone()
    }
}
