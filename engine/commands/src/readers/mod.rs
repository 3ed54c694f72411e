//! What other servers understand of this one's data. Snapshots, full syncs, the replication stream, logs of commands, DUMP
//! and migrations all ask here.
//!
//! A **reader** is a release of Redis or Valkey, with its modules. A replica or the target of a MIGRATE says what it is in its
//! reply to HELLO, and the operator names the reader of files with `compatible-with`. Squall itself needs no [`Reader`]:
//! every release reads [`Dialect::COMMON`].
//!
//! - This file says which features of values each reader has, and in which dialect it gets them.
//! - `writes` says whether a reader can apply a propagated command.
//! - `obstacles` finds what else can keep a reader from loading a dataset: a library, or a database.
//! - `portable` writes a key for readers that are not known, such as those of a log. `large_key` and `document` have the
//!   commands that build a value.
//! - `command` is COMPATIBILITY, which lists the keys that a reader cannot load.

mod command;
mod document;
mod large_key;
mod obstacles;
pub mod portable;
mod writes;

use std::fmt;

use squall_config::Config;
use squall_config::server_release::{Product, ServerRelease, Version};
use squall_resp::Value;
use squall_store::ModuleType;
use squall_store::rdb::{Dialect, Feature, Features, VersionSeries};

pub(crate) use self::command::COMMANDS;
pub use self::large_key::LargeKey;
pub use self::obstacles::Obstacle;
pub use self::writes::{Verdict, differs_at_valkey};

/// The request whose reply [`Reader::of_hello`] reads. Any user may send it, also while the server loads or has no primary.
pub const HELLO: [&[u8]; 2] = [b"HELLO", b"2"];

/// The request whose reply [`Reader::with_databases_in`] reads.
pub const DATABASES: [&[u8]; 4] = [b"CONFIG", b"GET", b"databases", b"cluster-databases"];

/// The newest release of Redis that has been compared with Squall. A later one is taken to understand the same.
const NEWEST_REDIS: Version = Version(8, 10);

/// The oldest release that has been compared with Squall. An earlier one cannot load its snapshots.
const OLDEST_REDIS: Version = Version(7, 0);

/// A release of Redis or Valkey, with its modules.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Reader {
    is_valkey: bool,
    version: Version,
    modules: Modules,
    /// How many databases it has, if it has said so. Zero stands for a number that may be as low as one.
    databases: Option<usize>,
    /// Whether it has not said what it is, and may be a later release.
    is_assumed: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
struct Modules {
    json: bool,
    search: bool,
    time_series: bool,
    probabilistic: bool,
    vector_sets: bool,
}

/// What a server has said in its reply to HELLO.
pub struct Greeting {
    pub reader: Reader,
    pub is_replica: bool,
}

impl Reader {
    /// The oldest Redis that reads this server's data at all.
    pub fn oldest_redis() -> Reader {
        Reader::of_release(ServerRelease { product: Product::Redis, version: OLDEST_REDIS })
    }

    /// The last Redis without HELLO.
    pub fn redis_5() -> Reader {
        Reader::of_release(ServerRelease { product: Product::Redis, version: Version(5, 0) })
    }

    /// The oldest Redis that asks for a separate channel for its full sync.
    pub fn oldest_redis_8() -> Reader {
        Reader::of_release(ServerRelease { product: Product::Redis, version: Version(8, 0) })
    }

    /// The Valkey that announces this version when it becomes a replica. Redis announces none.
    pub fn valkey(version: &str) -> Option<Reader> {
        Some(Reader::of_release(ServerRelease {
            product: Product::Valkey,
            version: Version::parse(version)?,
        }))
    }

    /// The reader that `compatible-with` names, if any.
    pub fn named_in(config: &Config) -> Option<Reader> {
        ServerRelease::parse(&config.compatible_with).ok().map(Reader::of_release)
    }

    fn of_release(ServerRelease { product, version }: ServerRelease) -> Reader {
        let is_valkey = product == Product::Valkey;
        let has_modules = product == Product::RedisStack;
        let modules = Modules {
            json: has_modules,
            search: has_modules,
            time_series: has_modules,
            probabilistic: has_modules,
            vector_sets: !is_valkey && version >= Version(8, 0),
        };
        Reader { is_valkey, version, modules, databases: None, is_assumed: false }
    }

    /// Reads the reply to [`HELLO`]. `None` for an error, and for a server of another make that only poses as Redis.
    pub fn of_hello(reply: &Value) -> Option<Greeting> {
        let is_posing = pairs(reply).any(|(name, _)| name.ends_with("_version"));
        if is_posing {
            return None;
        }
        let is_valkey = text(field(reply, "server")?)? == "valkey";
        let version = Version::parse(text(field(reply, "version")?)?)?;
        let Value::Array(modules) = field(reply, "modules")? else { return None };
        let has =
            |name: &str| modules.iter().any(|module| field(module, "name").and_then(text) == Some(name));
        // The modules of Valkey for search and Bloom filters have other commands and formats than those of Redis.
        let modules = Modules {
            json: has("ReJSON") || has("json"),
            search: !is_valkey && has("search"),
            time_series: !is_valkey && has("timeseries"),
            probabilistic: !is_valkey && has("bf"),
            vector_sets: !is_valkey && has("vectorset"),
        };
        let is_replica = field(reply, "role").and_then(text) == Some("replica");
        Some(Greeting {
            reader: Reader { is_valkey, version, modules, databases: None, is_assumed: false },
            is_replica,
        })
    }

    /// Whether it says that it is Redis 8 or later. Squall says so too.
    pub fn claims_redis_8(self) -> bool {
        self.is_redis_since(Version(8, 0))
    }

    /// The same release, as the least that a server which has not answered can be.
    #[must_use]
    pub fn assumed(self) -> Reader {
        Reader { is_assumed: true, ..self }
    }

    /// The same release, with the modules of `other`.
    #[must_use]
    pub fn with_modules_of(self, other: Reader) -> Reader {
        Reader { modules: other.modules, ..self }
    }

    /// The same reader, with the number of databases from its reply to [`DATABASES`].
    #[must_use]
    pub fn with_databases_in(self, reply: &Value, is_in_cluster: bool) -> Reader {
        let name = if is_in_cluster { "cluster-databases" } else { "databases" };
        let databases = field(reply, name).and_then(text).and_then(|count| count.parse().ok());
        Reader { databases: databases.filter(|count| *count > 0), ..self }
    }

    /// The same reader, which is trusted only with database 0 if it has not said how many it has.
    #[must_use]
    pub fn without_unknown_databases(self) -> Reader {
        Reader { databases: self.databases.or(Some(0)), ..self }
    }

    fn is_redis_since(self, version: Version) -> bool {
        !self.is_valkey && self.version.min(NEWEST_REDIS) >= version
    }

    fn is_valkey_since(self, version: Version) -> bool {
        self.is_valkey && self.version >= version
    }

    /// Whether the reader has the feature, both in snapshots and in commands.
    pub fn has(self, feature: Feature) -> bool {
        match feature {
            Feature::FieldExpiry => self.is_redis_since(Version(7, 4)) || self.is_valkey_since(Version(9, 0)),
            Feature::FarFieldExpiry => self.is_valkey_since(Version(9, 0)),
            Feature::MemberExpiry => false,
            Feature::StreamProducers => self.is_redis_since(Version(8, 6)),
            Feature::ReleasedEntries | Feature::Array => self.is_redis_since(Version(8, 8)),
            Feature::ConsumerActivity => self.version >= Version(7, 2),
            // Redis 8.10 refuses such a file, even one of its own.
            Feature::OverreadGroup => !self.is_redis_since(Version(8, 0)),
            Feature::NanSamples => self.modules.time_series && self.is_redis_since(Version(8, 6)),
            Feature::Module(ModuleType::Json) => self.modules.json,
            Feature::Module(ModuleType::Suggestions) => self.modules.search,
            Feature::Module(ModuleType::TimeSeries) => self.modules.time_series,
            Feature::Module(ModuleType::VectorSet) => self.modules.vector_sets,
            Feature::Module(
                ModuleType::BloomFilter
                | ModuleType::CuckooFilter
                | ModuleType::CountMinSketch
                | ModuleType::TDigest
                | ModuleType::TopK,
            ) => self.modules.probabilistic,
        }
    }

    /// The features that the reader does not have.
    pub fn lacks(self) -> Features {
        Feature::all().filter(|feature| !self.has(*feature)).collect()
    }

    /// How snapshots and payloads are written for this reader.
    pub fn dialect(self) -> Dialect {
        // Only the commands of Redis refuse far times. Its snapshots hold them.
        let lacks = self.lacks().iter().filter(|feature| *feature != Feature::FarFieldExpiry).collect();
        Dialect {
            series: if self.is_valkey_since(Version(9, 0)) {
                VersionSeries::Valkey
            } else {
                VersionSeries::Redis
            },
            pads_listpacks: !self.is_redis_since(Version(8, 8)) && !self.is_valkey_since(Version(9, 1)),
            lacks,
        }
    }

    /// Says for the operator that the reader lacks this feature.
    pub fn cause(self, feature: Feature) -> String {
        let what = match feature {
            Feature::FieldExpiry => "hash fields that expire",
            Feature::FarFieldExpiry => "commands that let a field expire after the year 4199",
            Feature::MemberExpiry => "set members that expire",
            Feature::StreamProducers => "streams with idempotent producers",
            Feature::ReleasedEntries => "streams with entries that XNACK has released",
            Feature::Array => "arrays",
            Feature::ConsumerActivity => "activity times of consumers",
            Feature::OverreadGroup => "groups that have read more entries than there were",
            Feature::NanSamples => "time series with NaN",
            Feature::Module(ModuleType::Json) => "module for JSON",
            Feature::Module(ModuleType::Suggestions) => "module for search",
            Feature::Module(ModuleType::TimeSeries) => "module for time series",
            Feature::Module(ModuleType::VectorSet) => "vector sets",
            Feature::Module(_) => "module for probabilistic types",
        };
        format!("{self} has no {what}")
    }
}

impl fmt::Display for Reader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", if self.is_valkey { "Valkey" } else { "Redis" }, self.version)?;
        f.write_str(if self.is_assumed { " (assumed unless compatible-with names the release)" } else { "" })
    }
}

/// How files and payloads are written whose reader only the operator can know.
pub fn configured_dialect(config: &Config) -> Dialect {
    match Reader::named_in(config) {
        Some(reader) => reader.dialect(),
        None => Dialect { pads_listpacks: config.rdb_listpack_padding, ..Dialect::COMMON },
    }
}

/// The names and values of a map, as RESP2 has it.
fn pairs(map: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let items = if let Value::Array(items) = map { &items[..] } else { &[] };
    items.as_chunks::<2>().0.iter().filter_map(|[name, value]| Some((text(name)?, value)))
}

fn field<'v>(map: &'v Value, name: &str) -> Option<&'v Value> {
    pairs(map).find_map(|(found, value)| (found == name).then_some(value))
}

fn text(value: &Value) -> Option<&str> {
    match value {
        Value::Bulk(bytes) => std::str::from_utf8(bytes).ok(),
        Value::Simple(text) => Some(text),
        _ => None,
    }
}
