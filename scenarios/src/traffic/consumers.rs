//! The queues and channels that a program wants to listen to, and until when it really did.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use squall_clock::{Mono, Nanos};

use super::{Access, Command, Connection, Traffic};
use crate::format::file::Scenario;

/// A shorter delay is latency.
const DELAY_MAX: Nanos = Nanos::from_secs(1);
/// Client libraries back off for about this long.
const PATIENCE_MIN: Nanos = Nanos::from_secs(30);
/// Fewer requests that do not block are no loop.
const POLLS_MIN: usize = 3;

/// A program as the consumer of one queue, or the subscriber of one channel.
#[derive(Clone, Debug)]
pub(crate) struct Consumer {
    pub(crate) name: Bytes,
    pub(crate) is_subscriber: bool,
    pub(crate) listened_until: Mono,
    /// The position of the command with which it listened last.
    pub(crate) command: usize,
    /// Whether that ended against the program's will.
    pub(crate) was_cut_off: bool,
    /// The position of a later attempt that failed.
    pub(crate) failed_attempt: Option<usize>,
    /// The longest time between two requests.
    pub(crate) longest_pause: Nanos,
    since: Mono,
    requests: usize,
}

/// How long a service may take to listen again after the nodes have recovered.
pub(crate) fn patience(scenario: &Scenario) -> Nanos {
    scenario.recovery.within.0.max(PATIENCE_MIN)
}

/// Those of the program's last process, without what it has given up on purpose.
pub(crate) fn consumers(traffic: &Traffic, scenario: &Scenario, now: Mono) -> Vec<Consumer> {
    if traffic.full_since.is_some() || traffic.starts.is_empty() {
        return Vec::new();
    }
    let mut survey = Survey {
        traffic,
        scenario,
        now,
        found: BTreeMap::new(),
        passing: BTreeSet::new(),
        stuck: BTreeMap::new(),
    };
    for command in traffic.commands.iter().filter(|command| command.answered.is_none()) {
        let is_unread = traffic.connections[command.connection].is_tapped && command.arrived.is_none();
        survey.stuck.entry(command.connection).or_insert(if is_unread {
            Some(command.sent)
        } else {
            command.due()
        });
    }
    let mut confirmed: BTreeMap<usize, Vec<_>> = BTreeMap::new();
    traffic.subscriptions.iter().for_each(|it| confirmed.entry(it.command).or_default().push(it));
    let started = traffic.starts.last().copied().unwrap_or_default();
    for (position, command) in traffic.commands.iter().enumerate() {
        let Connection { peer, unreadable, .. } = &traffic.connections[command.connection];
        if command.sent < started
            || command.access == Access::None && command.name != "reset"
            || !scenario.nodes.iter().any(|node| node.get_ref().name == *peer)
        {
            continue;
        }
        match confirmed.get(&position) {
            _ if unreadable.is_some() => survey.found.retain(|(_, name), _| !command.words.contains(name)),
            Some(subscriptions) => subscriptions.iter().for_each(|subscription| {
                let end = subscription.revoked.map_or_else(|| survey.end_of(command), |at| (at, true));
                survey.listens((true, subscription.channel.clone()), position, end);
            }),
            None => survey.add(position, command),
        }
    }
    survey.lasting()
}

struct Survey<'a> {
    traffic: &'a Traffic,
    scenario: &'a Scenario,
    now: Mono,
    found: BTreeMap<(bool, Bytes), Consumer>,
    /// The shapes of names that the program uses for a while only, as for the reply to one request.
    passing: BTreeSet<Vec<u8>>,
    /// By connection: since when a reply is due.
    stuck: BTreeMap<usize, Option<Mono>>,
}

impl Survey<'_> {
    fn add(&mut self, position: usize, command: &Command) {
        match command.name {
            "reset" => {
                self.found.retain(|_, it| self.traffic.commands[it.command].connection != command.connection)
            }
            "unsubscribe" | "punsubscribe" | "sunsubscribe" if command.words.len() == 1 => {
                let (commands, family) = (&self.traffic.commands, command.name.replace("un", ""));
                self.found.retain(|_, it| {
                    commands[it.command].connection != command.connection
                        || commands[it.command].name != family
                });
            }
            "unsubscribe" | "punsubscribe" | "sunsubscribe" | "del" | "unlink" => {
                for name in &command.words[1..] {
                    let left = self.found.remove(&(command.access == Access::Channel, name.clone()));
                    self.passing.extend(left.and_then(|_| shape(name)));
                }
            }
            "subscribe" | "psubscribe" | "ssubscribe" if !command.is_acknowledged() => {
                command.words[1..].iter().for_each(|name| self.fails(&(true, name.clone()), position));
            }
            _ => command
                .polled_queues()
                .into_iter()
                .for_each(|queue| self.polls((false, queue), position, command)),
        }
    }

    fn polls(&mut self, key: (bool, Bytes), position: usize, command: &Command) {
        match (command.answered, command.error()) {
            (Some(at), None) => self.listens(key, position, (at, false)),
            (Some(at), Some(error))
                if error.starts_with("UNBLOCKED") || at.since(command.sent) > DELAY_MAX =>
            {
                self.listens(key, position, (at, true));
            }
            (None, None) if command.blocks_for.is_some() => self.listens(key, position, self.end_of(command)),
            _ => self.fails(&key, position),
        }
    }

    /// Until when the command's connection worked, and whether it then failed.
    fn end_of(&self, command: &Command) -> (Mono, bool) {
        let connection = &self.traffic.connections[command.connection];
        let end = connection.closed.unwrap_or(self.now).min(self.now);
        let delays = [connection.stalled, self.stuck.get(&command.connection).copied().flatten()];
        let delays = delays.into_iter().flatten().filter(|since| end.since(*since) > DELAY_MAX);
        let failure =
            delays.chain(connection.broken).chain(connection.peer_closed).filter(|at| *at <= end).min();
        // Nothing more happens at a node that stays cut off.
        let is_forsaken = self.scenario.recovery.without.contains(&connection.peer) && end == self.now;
        failure.or(is_forsaken.then_some(command.sent)).map_or((end, false), |at| (at, true))
    }

    fn listens(&mut self, key: (bool, Bytes), command: usize, (until, was_cut_off): (Mono, bool)) {
        let sent = self.traffic.commands[command].sent;
        let consumer = self.found.entry(key).or_insert_with_key(|(is_subscriber, name)| Consumer {
            name: name.clone(),
            is_subscriber: *is_subscriber,
            listened_until: until,
            command,
            was_cut_off,
            failed_attempt: None,
            longest_pause: Nanos::ZERO,
            since: sent,
            requests: 0,
        });
        consumer.requests += 1;
        if !consumer.was_cut_off && consumer.failed_attempt.is_none() {
            consumer.longest_pause = consumer.longest_pause.max(sent.since(consumer.listened_until));
        }
        if until >= consumer.listened_until {
            (consumer.listened_until, consumer.was_cut_off) = (until, was_cut_off);
            (consumer.command, consumer.failed_attempt) = (command, None);
        } else if was_cut_off {
            consumer.failed_attempt = Some(command);
        }
    }

    fn fails(&mut self, key: &(bool, Bytes), position: usize) {
        if let Some(consumer) = self.found.get_mut(key) {
            consumer.failed_attempt = Some(position);
        }
    }

    /// A name is also passing if the program turned to another one of its shape when it was done with it.
    fn lasting(mut self) -> Vec<Consumer> {
        let mut newest: BTreeMap<Vec<u8>, Mono> = BTreeMap::new();
        let shaped = || self.found.values().filter_map(|consumer| Some((shape(&consumer.name)?, consumer)));
        for (shape, consumer) in shaped() {
            let since = newest.entry(shape).or_default();
            *since = consumer.since.max(*since);
        }
        self.passing.extend(
            shaped()
                .filter(|(shape, it)| newest[shape] > it.since && newest[shape] >= it.listened_until)
                .map(|it| it.0),
        );
        let is_lasting = |consumer: &Consumer| {
            let waited = consumer.was_cut_off && self.traffic.commands[consumer.command].blocks_for.is_some();
            (consumer.is_subscriber || waited || consumer.requests >= POLLS_MIN)
                && !shape(&consumer.name).is_some_and(|shape| self.passing.contains(&shape))
        };
        self.found.values().filter(|it| is_lasting(it)).cloned().collect()
    }
}

/// The name without its numbers and IDs, if it has any.
fn shape(name: &[u8]) -> Option<Vec<u8>> {
    let is_id = |part: &&[u8]| part.iter().any(u8::is_ascii_digit) || part.iter().all(u8::is_ascii_hexdigit);
    let parts = name.split(|byte| !byte.is_ascii_alphanumeric());
    name.iter()
        .any(u8::is_ascii_digit)
        .then(|| parts.filter(|part| !is_id(part)).flatten().copied().collect())
}
