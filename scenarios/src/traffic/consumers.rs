//! The queues and channels that a program wants to listen to, and until when it really did.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use squall_clock::{Mono, Nanos};

use super::activity::{Activity, DELAY_MAX, REPETITIONS_MIN, Role, shape};
use super::{Access, Command, Connection, Traffic};
use crate::format::file::Scenario;

/// The queues and channels of the program's last process, without those that it uses only in passing.
pub(super) fn consumers(traffic: &Traffic, scenario: &Scenario, now: Mono) -> Vec<Activity> {
    let mut survey = Survey { traffic, scenario, now, found: BTreeMap::new(), stuck: BTreeMap::new() };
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
                survey.listens((Role::Subscriber, subscription.channel.clone()), position, end);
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
    found: BTreeMap<(Role, Bytes), Activity>,
    /// By connection: since when a reply is due.
    stuck: BTreeMap<usize, Option<Mono>>,
}

impl Survey<'_> {
    fn add(&mut self, position: usize, command: &Command) {
        match command.name {
            "reset" | "unsubscribe" | "punsubscribe" | "sunsubscribe" => self.leaves(command),
            "subscribe" | "psubscribe" | "ssubscribe" if !command.is_acknowledged() => {
                command.words[1..]
                    .iter()
                    .for_each(|name| self.fails(&(Role::Subscriber, name.clone()), position));
            }
            _ => command
                .polled_queues()
                .into_iter()
                .for_each(|queue| self.polls((Role::Worker, queue), position, command)),
        }
    }

    /// Ends the subscriptions that the command gives up.
    fn leaves(&mut self, command: &Command) {
        let family = command.name.replace("un", "");
        let channels = &command.words[1..];
        let leave = |activity: &mut Activity| {
            let subscribed_by = &self.traffic.commands[activity.command];
            let is_meant = command.name == "reset" || subscribed_by.name == family;
            if is_meant && subscribed_by.connection == command.connection && command.sent < activity.until {
                activity.until = command.sent;
                activity.was_cut_off = false;
            }
        };
        if channels.is_empty() {
            self.found.values_mut().filter(|it| it.role == Role::Subscriber).for_each(leave);
            return;
        }
        for channel in channels {
            self.found.get_mut(&(Role::Subscriber, channel.clone())).into_iter().for_each(leave);
        }
    }

    fn polls(&mut self, key: (Role, Bytes), position: usize, command: &Command) {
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
        let unread = connection.unread_since(self.now).filter(|_| command.access == Access::Channel);
        let delays = [connection.stalled, unread, self.stuck.get(&command.connection).copied().flatten()];
        let delays = delays.into_iter().flatten().filter(|since| end.since(*since) > DELAY_MAX);
        let failure =
            delays.chain(connection.broken).chain(connection.peer_closed).filter(|at| *at <= end).min();
        // Nothing more happens at a node that stays cut off.
        let is_forsaken = self.scenario.recovery.without.contains(&connection.peer) && end == self.now;
        failure.or(is_forsaken.then_some(command.sent)).map_or((end, false), |at| (at, true))
    }

    fn listens(&mut self, key: (Role, Bytes), command: usize, (until, was_cut_off): (Mono, bool)) {
        let sent = self.traffic.commands[command].sent;
        let consumer = self.found.entry(key).or_insert_with_key(|(role, name)| Activity {
            name: name.clone(),
            role: *role,
            polled_queue: None,
            until,
            command,
            was_cut_off,
            failed_attempt: None,
            longest_pause: Nanos::ZERO,
            since: sent,
            requests: 0,
        });
        consumer.requests += 1;
        if !consumer.was_cut_off && consumer.failed_attempt.is_none() {
            consumer.longest_pause = consumer.longest_pause.max(sent.since(consumer.until));
        }
        if until >= consumer.until {
            (consumer.until, consumer.was_cut_off) = (until, was_cut_off);
            (consumer.command, consumer.failed_attempt) = (command, None);
        } else if was_cut_off {
            consumer.failed_attempt = Some(command);
        }
    }

    fn fails(&mut self, key: &(Role, Bytes), position: usize) {
        if let Some(consumer) = self.found.get_mut(key) {
            consumer.failed_attempt = Some(position);
        }
    }

    /// Leaves out the names that the program uses for a while only, as for the reply to one request: it has turned to another
    /// name of the same shape when it was done with one. Otherwise each such name would prolong the run.
    fn lasting(self) -> Vec<Activity> {
        let mut newest: BTreeMap<Vec<u8>, Mono> = BTreeMap::new();
        for activity in self.found.values() {
            let since = newest.entry(shape(&activity.name)).or_default();
            *since = activity.since.max(*since);
        }
        let was_replaced = |activity: &&Activity| {
            let successor = newest[&shape(&activity.name)];
            successor > activity.since && successor >= activity.until
        };
        let passing: BTreeSet<Vec<u8>> =
            self.found.values().filter(was_replaced).map(|activity| shape(&activity.name)).collect();
        let is_lasting = |activity: &Activity| {
            // One request that blocks is enough if the program has not ended it.
            let is_unended = activity.was_cut_off || activity.until >= self.now;
            let waited = is_unended && self.traffic.commands[activity.command].blocks_for.is_some();
            let is_loop = activity.role == Role::Subscriber || waited || activity.requests >= REPETITIONS_MIN;
            is_loop && !passing.contains(&shape(&activity.name))
        };
        self.found.values().filter(|it| is_lasting(it)).cloned().collect()
    }
}
