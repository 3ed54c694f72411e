//! Whether a reader can apply a command of the replication stream.
//!
//! Redis and Valkey skip a command that fails in the stream, and acknowledge its bytes all the same. So the primary has to know
//! beforehand. Handlers already propagate their effects in old commands where there are any. What is left are the types and
//! features that the reader lacks, and the commands of a newer primary that this server passes on.

use std::collections::BTreeSet;

use squall_config::server_release::Version;
use squall_resp::Args;
use squall_store::rdb::{Feature, REDIS_FIELD_EXPIRY_MAX};
use squall_store::{ModuleType, parse_i64};

use super::{NEWEST_REDIS, Reader};
use crate::state::scripts::library::Library;
use crate::table::{CommandLookup, CommandTable, Group, Row};

/// Valkey has all commands of this release of Redis, from which it was forked.
const FORK_OF_VALKEY: Version = Version(7, 2);
/// The version of a payload in Valkey's own series.
const VALKEY_RDB_VERSION: u16 = 80;

/// What becomes of a command at a reader.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Verdict {
    Applies,
    /// The reader does not know the command, which changes no value. A full sync would not tell it that either.
    Dispensable,
    /// The reader would skip the command, and have other data afterwards.
    Fails {
        key: Option<Vec<u8>>,
        cause: String,
    },
}

impl Reader {
    pub fn judge(self, args: Args<'_>) -> Verdict {
        if let Some(cause) = self.objection_to_release() {
            return Verdict::Fails { key: None, cause };
        }
        let CommandLookup::Row(row) = CommandTable::shared().find(args) else { return Verdict::Applies };
        if !row.command.accepts(args.len()) {
            return Verdict::Applies;
        }
        if self.can_do_without(row) {
            return Verdict::Dispensable;
        }
        let Some(cause) = self.objection_to_command(row).or_else(|| self.objection_to_arguments(row, args))
        else {
            return Verdict::Applies;
        };
        let keys = row.command.find_keys(args).unwrap_or_default();
        Verdict::Fails { key: keys.first().map(|key| args.at(key.index).to_vec()), cause }
    }

    fn can_do_without(self, row: &Row) -> bool {
        let name = row.full_name.as_str();
        match name.split('|').next().unwrap_or(name) {
            "bless" | "shared" | "sites" | "group" | "ft._local" => true,
            "cluster" => !(self.is_valkey && name == "cluster|setslot"),
            _ => name.starts_with("ft.") && !name.starts_with("ft.sug") && !self.modules.search,
        }
    }

    fn objection_to_command(self, row: &Row) -> Option<String> {
        let name = row.full_name.as_str();
        if let Some(feature) = feature_of(row) {
            return self.objection_to(feature);
        }
        let since = Version::parse(row.command.since)?;
        let is_known = match name {
            _ if !self.is_valkey => self.is_redis_since(since),
            "hgetex" | "hsetex" | "delifeq" => self.is_valkey_since(Version(9, 0)),
            "hgetdel" | "msetex" => self.is_valkey_since(Version(9, 1)),
            _ => since <= FORK_OF_VALKEY,
        };
        (!is_known).then(|| format!("{self} has no command {}", name.to_ascii_uppercase()))
    }

    fn objection_to_arguments(self, row: &Row, args: Args<'_>) -> Option<String> {
        let name = row.full_name.as_str();
        let unless = |is_known: bool, option: &[u8]| {
            let cause = || {
                format!(
                    "{self} has no {} with {}",
                    name.to_ascii_uppercase(),
                    option.to_ascii_uppercase().escape_ascii()
                )
            };
            (!is_known).then(cause)
        };
        let needs_redis = |version: Version, option: &[u8]| unless(self.is_redis_since(version), option);
        // The first of these keywords among the arguments from `first` on.
        let find =
            |first: usize, keywords: &[&str]| args.iter().skip(first).find(|word| is_one_of(word, keywords));
        match name {
            "bitop" if is_one_of(args.at(1), &["DIFF", "DIFF1", "ANDOR", "ONE"]) => {
                needs_redis(Version(8, 2), args.at(1))
            }
            "xadd" | "xtrim" => stream_options(args).find_map(|option| match option {
                _ if is_one_of(option, &["IDMP", "IDMPAUTO"]) => self.objection_to(Feature::StreamProducers),
                _ if is_one_of(option, &["KEEPREF", "DELREF", "ACKED"]) => needs_redis(Version(8, 2), option),
                _ => None,
            }),
            "set" => {
                let option = find(3, &["IFEQ", "IFNE", "IFDEQ", "IFDNE"])?;
                let is_of_valkey = is_one_of(option, &["IFEQ"]) && self.is_valkey_since(Version(8, 1));
                unless(is_of_valkey || self.is_redis_since(Version(8, 4)), option)
            }
            "zunionstore" | "zinterstore" => {
                let options = usize::try_from(parse_i64(args.at(2))?).ok()?.saturating_add(3);
                needs_redis(Version(8, 8), find(options, &["COUNT"])?)
            }
            "geosearchstore" => unless(self.is_valkey_since(Version(9, 0)), find(3, &["BYPOLYGON"])?),
            "function|load" if Library::uses_server_table(args.at(args.len() - 1)) => {
                self.objection_to_server_table()
            }
            "ts.add" | "ts.madd" | "ts.createrule" => {
                find(3, &["NAN", "-NAN", "COUNTNAN", "COUNTALL"])?;
                self.objection_to(Feature::NanSamples)
            }
            // Valkey's module is another implementation. It lacks JSON.MERGE, and gives several commands other effects.
            _ if name.starts_with("json.") && self.is_valkey && name != "json.set" => {
                Some(format!("the JSON module of {self} may differ on {}", name.to_ascii_uppercase()))
            }
            _ if name.starts_with("json.") && !self.is_redis_since(NEWEST_REDIS) => {
                newer_part_of_json_write(name, args)
                    .map(|part| format!("the JSON module of {self} may differ on {part}"))
            }
            "hpexpireat" if parse_i64(args.at(2))? > REDIS_FIELD_EXPIRY_MAX.0 as i64 => {
                self.objection_to(Feature::FarFieldExpiry)
            }
            "restore" | "restore-asking" | "function|restore" => {
                let payload = args.at(if name == "function|restore" { 2 } else { 3 });
                // A payload ends with its RDB version and a checksum.
                let &[low, high, ..] = payload.last_chunk::<10>()?;
                let version = u16::from_le_bytes([low, high]);
                (!self.reads_rdb_version(version))
                    .then(|| format!("{self} reads no payload of RDB version {version}"))
            }
            _ => None,
        }
    }

    fn objection_to(self, feature: Feature) -> Option<String> {
        (!self.has(feature)).then(|| self.cause(feature))
    }

    fn reads_rdb_version(self, version: u16) -> bool {
        match version {
            ..=10 => true,
            11 => self.version >= Version(7, 2),
            12 => self.is_redis_since(Version(7, 4)),
            13 => self.is_redis_since(Version(8, 6)),
            14 => self.is_redis_since(Version(8, 8)),
            15 => self.is_redis_since(Version(8, 10)),
            VALKEY_RDB_VERSION => self.is_valkey_since(Version(9, 0)),
            _ => false,
        }
    }
}

/// Whether a command that Valkey has replicated may have had another effect there than it would have here.
pub fn differs_at_valkey(args: Args<'_>) -> bool {
    is_one_of(args.at(0), &["JSON.ARRTRIM", "JSON.CLEAR", "JSON.NUMMULTBY"])
}

/// The feature of values that a command belongs to, if any.
fn feature_of(row: &Row) -> Option<Feature> {
    let name = row.full_name.as_str();
    Some(match (row.command.group, name.split('.').next().unwrap_or(name)) {
        (Group::Array, _) => Feature::Array,
        (Group::Module, "json") => Feature::Module(ModuleType::Json),
        (Group::Module, "ft") => Feature::Module(ModuleType::Suggestions),
        (Group::Module, "ts" | "timeseries") => Feature::Module(ModuleType::TimeSeries),
        (Group::Module, "bf" | "cf" | "cms" | "topk" | "tdigest") => Feature::Module(ModuleType::BloomFilter),
        (Group::Module, _) => Feature::Module(ModuleType::VectorSet),
        (_, "hexpire" | "hpexpire" | "hexpireat" | "hpexpireat" | "hpersist") => Feature::FieldExpiry,
        (_, "spexpireat" | "spersist") => Feature::MemberExpiry,
        (_, "xcfgset" | "xidmprecord") => Feature::StreamProducers,
        (_, "xnack") => Feature::ReleasedEntries,
        _ => return None,
    })
}

/// The part of a write to a document that earlier JSON modules refuse, or apply to other values than this server does.
fn newer_part_of_json_write(name: &str, args: Args<'_>) -> Option<String> {
    if let Some(option) = newer_json_option(name, args) {
        return Some(option.to_ascii_uppercase().escape_ascii().to_string());
    }
    let is_mset = name == "json.mset";
    let paths = args.iter().skip(2).step_by(3).take(if is_mset { usize::MAX } else { 1 });
    for path in paths {
        if path.windows(2).any(|text| text == b"[?" || text == b"..") {
            return Some("paths with a filter or a descent".to_owned());
        }
    }
    if is_mset {
        let mut keys = BTreeSet::new();
        let is_repeated = args.iter().skip(1).step_by(3).any(|key| !keys.insert(key));
        return is_repeated.then(|| "a JSON.MSET that names a key twice".to_owned());
    }
    None
}

/// The first option that not every JSON module has. Only the options that all of them have are listed, because a newer
/// primary may send one that this server passes on.
fn newer_json_option<'a>(name: &str, args: Args<'a>) -> Option<&'a [u8]> {
    match name {
        "json.set" => args.iter().skip(4).find(|option| !is_one_of(option, &["NX", "XX"])),
        // Without an option, only an index follows the path.
        "json.arrpop" if parse_i64(args.get(3)?).is_none() => args.get(2),
        _ => None,
    }
}

/// The keywords of the options of XADD or XTRIM. The fields and values of the entry, which may look the same, are left out.
fn stream_options(args: Args<'_>) -> impl Iterator<Item = &[u8]> {
    let mut at = 2;
    std::iter::from_fn(move || {
        let option = args.get(at)?;
        let has_sign = args.get(at + 1).is_some_and(|next| next == b"=" || next == b"~");
        at += 1 + match option {
            _ if is_one_of(option, &["NOMKSTREAM", "KEEPREF", "DELREF", "ACKED"]) => 0,
            _ if is_one_of(option, &["MAXLEN", "MINID"]) => 1 + usize::from(has_sign),
            _ if is_one_of(option, &["LIMIT", "IDMPAUTO"]) => 1,
            _ if is_one_of(option, &["IDMP"]) => 2,
            // This is the id of the new entry.
            _ => return None,
        };
        Some(option)
    })
}

fn is_one_of(word: &[u8], keywords: &[&str]) -> bool {
    keywords.iter().any(|keyword| word.eq_ignore_ascii_case(keyword.as_bytes()))
}
