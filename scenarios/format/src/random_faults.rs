//! `[random_faults]`: which faults a seed adds to those of the file, how often, and for how long. `squall-scenarios`
//! draws them.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use squall_sim::{FaultKind, Span};

/// A `flip-bit` takes this long, from the damage until the machine is back with another disk.
pub const FLIP_BIT_MS: u64 = 3_000;

/// The kinds, the targets, the rate and the lengths of random faults. Each field has a default that fits the set-up.
#[derive(Clone, Debug, Default, JsonSchema, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct RandomFaults {
    /// What happens. A kind that is listed twice is drawn twice as often. Default: all from which the set-up recovers
    /// without a person; about half are partitions, crashes and pauses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kinds: Vec<Kind>,
    /// Whom each fault hits. Default: `one`, `primary` and `minority`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub targets: Vec<Target>,
    /// Each interval of this length has one fault. Default: three times as long as the set-up needs to replace a primary.
    pub every: Option<Span>,
    /// How long each fault lasts: `"10s"`, or a range such as `["1s", "30s"]`. Default: from a tenth to three quarters of
    /// `every`.
    #[serde(rename = "for")]
    pub lasting: Option<Lengths>,
    /// The number of faults. Without `every` they come at any time, may overlap, and last for up to a third of the duration
    /// of `[faults]`. Default: as many as fill that duration, or six if the file gives none.
    pub steps: Option<u64>,
    /// The machines that they may affect. Default: all nodes and sentinels, or the programs if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<String>,
}

/// One entry of `kinds`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(try_from = "String", into = "&'static str")]
pub enum Kind {
    Fault(FaultKind),
    /// A bit of a server's file flips, and the server restarts. It may refuse to, so it gets an empty disk in the end.
    FlipBit,
    /// A planned failover, by the command that the set-up has for that.
    Failover,
}

/// The victims of a random fault.
#[derive(Clone, Copy, PartialEq, Eq, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Target {
    /// Any one machine.
    One,
    /// A node that is a primary when the fault begins.
    Primary,
    /// A node that is a replica when the fault begins.
    Replica,
    /// As many machines as are fewer than half, and at least one.
    Minority,
    /// Just more than half of the machines.
    Majority,
    /// All machines.
    All,
}

/// One duration, or the shortest and the longest.
#[derive(Clone, Copy, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(untagged, expecting = "`for` is a duration such as \"10s\", or a range such as [\"1s\", \"30s\"]")]
pub enum Lengths {
    Fixed(Span),
    Between([Span; 2]),
}

impl Kind {
    /// Returns all kinds with their names.
    pub fn named() -> impl Iterator<Item = (Kind, &'static str)> {
        let faults = FaultKind::NAMED.into_iter().map(|(kind, name)| (Kind::Fault(kind), name));
        faults.chain([(Kind::FlipBit, "flip-bit"), (Kind::Failover, "failover")])
    }
}

impl From<Kind> for &'static str {
    fn from(kind: Kind) -> &'static str {
        Kind::named().find(|(other, _)| *other == kind).expect("each kind has a name").1
    }
}

impl TryFrom<String> for Kind {
    type Error = String;

    fn try_from(name: String) -> Result<Kind, String> {
        Kind::named().find(|(_, other)| *other == name).map(|(kind, _)| kind).ok_or_else(|| {
            // These are serde's words, from which `ScenarioError` takes its suggestion.
            let known: Vec<String> = Kind::named().map(|(_, name)| format!("`{name}`")).collect();
            format!("unknown variant `{name}`, expected one of {}", known.join(", "))
        })
    }
}

impl JsonSchema for Kind {
    fn schema_name() -> Cow<'static, str> {
        "RandomFaultKind".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let names: Vec<&str> = Kind::named().map(|(_, name)| name).collect();
        json_schema!({ "type": "string", "enum": names })
    }
}
