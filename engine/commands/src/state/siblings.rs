//! What a shard knows of the other shards of its server, and the messages between them. The node carries these as signals,
//! which keep their order, are never lost, and also reach a shard that is busy or loading.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use squall_memcached::Addressee;

use super::acl::log::AclLogEntry;
use super::command_log::LogSummary;
use super::latency::LatencyMonitor;
use crate::config::Shard;
use crate::{ClientId, Config, ReplyTicket};

/// The host of shards that have no address.
pub const SHARD_HOST: &str = "shard";

#[derive(Clone, PartialEq, Debug)]
pub struct ShardMessage(pub(crate) Body);

#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Body {
    /// With the number of its survey, if an answer is wanted.
    Ask(Option<u64>, Question),
    Answer(u64, Box<Answer>),
    /// The sender's usage, and the bytes that each shard has to evict.
    Usage(Usage, Vec<u64>),
    /// To the shard itself: it evicts a first slice in a turn of its own. The node's scheduler does the rest.
    Evict,
    Invalidate {
        client: ClientId,
        target: ClientId,
        keys: Option<Vec<Bytes>>,
    },
    RedirectionBroken {
        client: ClientId,
        target: ClientId,
    },
}

#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Question {
    /// A command that may run beside a busy script.
    Command(Vec<Bytes>),
    /// INFO with these arguments, and the figures.
    Info(Vec<Bytes>),
    Figures,
    /// READY. It waits until a script ends or counts as busy, as it does when a client sends it to that shard.
    Readiness,
    MemcachedStatistics(Bytes),
    /// Waits for the end of a script.
    Change(Change),
}

#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Change {
    Parameters(Vec<(Vec<u8>, Vec<u8>)>),
    /// The text of `aclfile`.
    Users(Bytes),
    /// Its answer tells that the earlier changes have their effect.
    Barrier,
}

#[derive(Clone, Default, PartialEq, Debug)]
pub(crate) struct Answer {
    /// In RESP2.
    pub reply: Vec<u8>,
    pub latency: LatencyMonitor,
    pub denials: Vec<AclLogEntry>,
    pub logs: LogSummary,
    pub statistics: Vec<(&'static str, String)>,
}

/// A question that some shards have yet to answer.
pub(crate) struct Survey {
    pub asker: Asker,
    pub answers: BTreeMap<u16, Answer>,
}

pub(crate) enum Asker {
    Command(ReplyTicket, Vec<Bytes>),
    /// It gets the reply of this shard.
    Change(ReplyTicket),
    Memcached(ClientId, Addressee),
    Metrics,
    /// A request for `/ready` at `metrics-port`.
    Readiness,
}

/// A shard's part in the limits on memory. Zero where there is no limit.
#[derive(Clone, Copy, Default, PartialEq, Debug)]
pub(crate) struct Usage {
    /// Without what it has been told to evict.
    pub bytes: u64,
    pub evictable_bytes: u64,
    pub evictable_keys: u64,
    pub client_bytes: u64,
    pub largest_client_bytes: u64,
}

#[derive(Default)]
pub struct Siblings {
    /// For the node to send at the end of the turn.
    pub outbox: Vec<(u16, ShardMessage)>,
    pub(crate) surveys: BTreeMap<u64, Survey>,
    last_survey: u64,
    /// Changes that wait for the end of a script, with their senders and surveys.
    pub(crate) postponed: VecDeque<(u16, Option<u64>, Question)>,
    /// The senders and surveys of the questions for readiness that wait for a script.
    pub(crate) readiness_checks: Vec<(u16, Option<u64>)>,
    /// As each shard has last told it, this one included.
    pub(crate) usage: Vec<Usage>,
    /// This shard evicts until it has so many bytes.
    pub eviction_target: Option<u64>,
}

impl Siblings {
    pub(crate) fn new(config: &Config) -> Siblings {
        let count = config.shard.map_or(0, |shard| shard.count.into());
        Siblings { usage: vec![Usage::default(); count], ..Siblings::default() }
    }

    pub(crate) fn send(&mut self, to: u16, body: Body) {
        self.outbox.push((to, ShardMessage(body)));
    }

    pub(crate) fn broadcast(&mut self, config: &Config, body: &Body) {
        config.shard.into_iter().flat_map(Shard::others).for_each(|to| self.send(to, body.clone()));
    }

    /// Asks the other shards what this one has answered already.
    pub(crate) fn ask(&mut self, config: &Config, asker: Asker, question: Question, own: Answer) {
        let number = self.begin_survey(config, asker, question);
        let survey = self.surveys.get_mut(&number).expect("it has just begun");
        survey.answers.extend(config.shard.map(|shard| (shard.index, own)));
    }

    /// Asks the other shards, in a survey that also waits for this one's answer. Returns its number.
    pub(crate) fn begin_survey(&mut self, config: &Config, asker: Asker, question: Question) -> u64 {
        self.last_survey += 1;
        self.surveys.insert(self.last_survey, Survey { asker, answers: BTreeMap::new() });
        self.broadcast(config, &Body::Ask(Some(self.last_survey), question));
        self.last_survey
    }
}
