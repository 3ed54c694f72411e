//! `[[aim]]`: faults, moves of slots and backups that begin at a certain moment of a request across shards. Such a moment
//! lasts for a millisecond, so a fault with a fixed time would hardly ever meet it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall_sim::{Fault, FaultStep, Span};
use toml::Spanned;

use crate::file::Scenario;

/// What happens after a moment of one request across shards.
#[derive(Clone, PartialEq, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Aim {
    /// From this time on, the run waits for the moment. It takes the first one at which the roles below are known.
    pub at: Span,
    /// The moment: the proxy has all replies of a round, or a primary has taken a step and not yet committed it.
    pub after: Moment,
    /// Faults as in `[[fault]]`, whose `at` counts from the moment. Besides machines and the usual roles, they may name
    /// `proxy of the request`, `home of the request`, `participant of the request`, `replicas of the home` and
    /// `replicas of the participant`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<FaultStep>,
    /// Moves of slots, such as `{ at = "0s", from = "home of the request" }`. That primary is told once to migrate its slots
    /// with keys of the clients that span slots, to the shard that has the fewest of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub moves: Vec<AimedMove>,
    /// A backup of the cluster begins this long after the moment. It is checked as those of `[[backup]]` are.
    pub backup: Option<Span>,
}

/// A migration of the slots that the clients use at one primary.
#[derive(Clone, PartialEq, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct AimedMove {
    /// The time since the moment.
    pub at: Span,
    /// `home of the request` or `participant of the request`.
    pub from: String,
}

/// The end of a round at the proxy, or a step of a shard's primary.
#[derive(Clone, Copy, PartialEq, Eq, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Moment {
    HoldRound,
    PrepareRound,
    DecideRound,
    FinishRound,
    Held,
    Broken,
    Read,
    Stored,
    Decided,
    Finished,
    Dropped,
    Forgotten,
}

/// A role in one request.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Party {
    Proxy,
    /// The primary that decides.
    Home,
    /// The primary that has just taken its step, unless it is the home. Otherwise one that has stored a part.
    Participant,
    ReplicasOfHome,
    ReplicasOfParticipant,
}

impl Moment {
    /// The name in scenario files, traces and pages.
    pub fn name(self) -> &'static str {
        match self {
            Moment::HoldRound => "hold-round",
            Moment::PrepareRound => "prepare-round",
            Moment::DecideRound => "decide-round",
            Moment::FinishRound => "finish-round",
            Moment::Held => "held",
            Moment::Broken => "broken",
            Moment::Read => "read",
            Moment::Stored => "stored",
            Moment::Decided => "decided",
            Moment::Finished => "finished",
            Moment::Dropped => "dropped",
            Moment::Forgotten => "forgotten",
        }
    }

    /// Tells whether the moment is one of the proxy.
    pub fn ends_round(self) -> bool {
        matches!(self, Moment::HoldRound | Moment::PrepareRound | Moment::DecideRound | Moment::FinishRound)
    }

    /// Tells whether the nodes can have shown by this moment who has the role. The proxy shows itself at the end of the
    /// first round, and the home differs from the other shards only from the second round on.
    pub fn can_know(self, party: Party) -> bool {
        match party {
            Party::Proxy => self != Moment::Held,
            Party::Home | Party::ReplicasOfHome => !matches!(self, Moment::Held | Moment::HoldRound),
            Party::Participant | Party::ReplicasOfParticipant => true,
        }
    }
}

impl Party {
    pub const ALL: [Party; 5] =
        [Party::Proxy, Party::Home, Party::Participant, Party::ReplicasOfHome, Party::ReplicasOfParticipant];

    /// The name in scenario files.
    pub fn name(self) -> &'static str {
        match self {
            Party::Proxy => "proxy of the request",
            Party::Home => "home of the request",
            Party::Participant => "participant of the request",
            Party::ReplicasOfHome => "replicas of the home",
            Party::ReplicasOfParticipant => "replicas of the participant",
        }
    }

    pub fn parse(name: &str) -> Option<Party> {
        Party::ALL.into_iter().find(|party| party.name() == name)
    }
}

impl Aim {
    /// Returns the names of all machines and roles that it mentions.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        let sides = self.faults.iter().map(|step| step.fault.sides());
        let of_faults = sides.flat_map(|(left, right)| left.into_iter().chain(right));
        of_faults.chain(self.moves.iter().map(|it| it.from.as_str()))
    }

    /// Returns the roles in the request that it mentions.
    pub fn parties(&self) -> impl Iterator<Item = Party> {
        self.names().filter_map(Party::parse)
    }

    /// Returns the time from the moment until its last fault has ended, or its last other step has begun.
    pub fn length(&self) -> Span {
        let faults = self.faults.iter().map(|step| Span(step.at.0 + step.lasting.unwrap_or_default().0));
        faults.chain(self.moves.iter().map(|it| it.at)).chain(self.backup).max().unwrap_or_default()
    }

    /// Returns the mistake in it, apart from unknown names.
    pub(crate) fn mistake(&self, scenario: &Scenario) -> Option<String> {
        let is_primary = |name: &str| matches!(Party::parse(name), Some(Party::Home | Party::Participant));
        if scenario.cluster.is_none() || scenario.has_shards() || !scenario.real_servers().is_empty() {
            Some("[[aim]] needs a [cluster] of simulated nodes without `shards`".to_owned())
        } else if self.faults.is_empty() && self.moves.is_empty() && self.backup.is_none() {
            Some("an aim needs `faults`, `moves` or `backup`".to_owned())
        } else if self.at > scenario.fault_phase.duration {
            Some(format!("an aim at {} is after the end of [faults]", self.at))
        } else if let Some(party) = self.parties().find(|party| !self.after.can_know(*party)) {
            Some(format!("`{}` is not known yet after `{}`", party.name(), self.after.name()))
        } else if self.moves.iter().any(|it| !is_primary(&it.from)) {
            Some("slots move from `home of the request` or from `participant of the request`".to_owned())
        } else {
            self.faults.iter().find_map(|step| step.fault.check_fields().err())
        }
    }
}

impl Scenario {
    /// Returns the faults of `[[fault]]` and those of the aims.
    pub fn all_faults(&self) -> impl Iterator<Item = &Fault> {
        let aimed = self.aims.iter().flat_map(|aim| &aim.get_ref().faults);
        self.faults.iter().map(Spanned::get_ref).chain(aimed).map(|step| &step.fault)
    }

    /// Tells whether a job of `[[backup]]` or an aim makes a backup.
    pub fn has_backups(&self) -> bool {
        !self.backups.is_empty() || self.aims.iter().any(|aim| aim.get_ref().backup.is_some())
    }
}
