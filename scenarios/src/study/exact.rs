//! Writes floating-point numbers into the file of a shard as text. `serde_json` may read a number back with another
//! last bit, and then a merged table would differ from that of one machine.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub(super) fn serialize<S: Serializer>(number: &f64, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(number)
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<f64, D::Error> {
    String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
}

/// Such a number within a collection.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Exact(#[serde(with = "self")] pub(super) f64);
