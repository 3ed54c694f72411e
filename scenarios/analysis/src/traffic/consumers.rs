//! The queues and channels that a program wants to listen to, and until when it really did.
//!
//! A consumer is **cut off** if its listening ended with a failure, and not by its own choice. The pairs `(Mono, bool)`
//! in this file say until when it listened, and whether it was cut off.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use squall_clock::{Mono, Nanos};
use squall_scenario_format::file::Scenario;

use super::activity::{Activity, DELAY_MAX, REPETITIONS_MIN, Role, shape};
use super::{Command, Connection, Traffic};

/// The queues and channels of the program's last process, without those that it uses only in passing.
pub(super) fn consumers(
    traffic: &Traffic,
    scenario: &Scenario,
    trouble: Option<Mono>,
    now: Mono,
) -> Vec<Activity> {
    let mut survey =
        Survey { traffic, scenario, trouble, now, found: BTreeMap::new(), stuck: BTreeMap::new() };
    // Replies come in order, so a connection is stuck at its first unanswered command. A blocking command
    // that the server has never read is not waiting for data, and is overdue from the start.
    for command in traffic.commands.iter().filter(|command| command.answered.is_none()) {
        let is_unread = traffic.connections[command.connection].is_tapped && command.arrived.is_none();
        survey.stuck.entry(command.connection).or_insert(if is_unread {
            Some(command.sent)
        } else {
            command.due()
        });
    }
    // The subscriptions that a server has confirmed, by the position of their command.
    let mut confirmed: BTreeMap<usize, Vec<_>> = BTreeMap::new();
    for subscription in &traffic.subscriptions {
        confirmed.entry(subscription.command).or_default().push(subscription);
    }
    let started = traffic.starts.last().copied().unwrap_or_default();
    for (position, command) in traffic.commands.iter().enumerate() {
        let Connection { peer, unreadable, .. } = &traffic.connections[command.connection];
        // RESET names no channel, but ends all subscriptions. A subscription at a sentinel is the client library's own,
        // so only nodes count.
        if command.sent < started
            || !command.access.uses_keys_or_channels() && command.name != "reset"
            || !scenario.nodes.iter().any(|node| node.get_ref().name == *peer)
        {
            continue;
        }
        match confirmed.get(&position) {
            // The rest of this connection is not recorded, so its activities would wrongly seem to stop.
            _ if unreadable.is_some() => survey.found.retain(|(_, name), _| !command.words.contains(name)),
            Some(subscriptions) => {
                for subscription in subscriptions {
                    let end = subscription.revoked.map_or_else(|| survey.end_of(command), |at| (at, true));
                    survey.listens((Role::Subscriber, subscription.channel.clone()), position, end);
                }
            }
            None => survey.add(position, command),
        }
    }
    survey.lasting()
}

/// The state of one pass over a program's commands, which collects its workers and subscribers.
struct Survey<'a> {
    traffic: &'a Traffic,
    scenario: &'a Scenario,
    /// The time of the first fault or order.
    trouble: Option<Mono>,
    now: Mono,
    found: BTreeMap<(Role, Bytes), Activity>,
    /// For each connection with an unanswered command, the time since which the reply is due. `None` if the
    /// command may block forever.
    stuck: BTreeMap<usize, Option<Mono>>,
}

impl Survey<'_> {
    fn add(&mut self, position: usize, command: &Command) {
        match command.name {
            "reset" | "unsubscribe" | "punsubscribe" | "sunsubscribe" => self.leaves(command),
            "subscribe" | "psubscribe" | "ssubscribe" if !command.is_acknowledged() => {
                for name in &command.words[1..] {
                    self.fails(&(Role::Subscriber, name.clone()), position);
                }
            }
            _ => {
                for queue in command.polled_queues() {
                    self.polls((Role::Worker, queue), position, command);
                }
            }
        }
    }

    /// Ends the subscriptions that the command gives up.
    fn leaves(&mut self, command: &Command) {
        // The command that makes such subscriptions, such as `psubscribe` for `punsubscribe`.
        let family = command.name.replace("un", "");
        let channels = &command.words[1..];
        let leave = |activity: &mut Activity| {
            let subscribed_by = &self.traffic.commands[activity.command];
            let is_meant = command.name == "reset" || subscribed_by.name == family;
            // A program that unsubscribes after its connection has failed was still cut off, and did not
            // leave of its own accord.
            if is_meant && subscribed_by.connection == command.connection && command.sent < activity.until {
                activity.until = command.sent;
                activity.was_cut_off = false;
            }
        };
        if channels.is_empty() {
            for activity in self.found.values_mut().filter(|it| it.role == Role::Subscriber) {
                leave(activity);
            }
            return;
        }
        for channel in channels {
            if let Some(activity) = self.found.get_mut(&(Role::Subscriber, channel.clone())) {
                leave(activity);
            }
        }
    }

    /// Records a request for a job, either as a time of listening or as a failed attempt.
    fn polls(&mut self, key: (Role, Bytes), position: usize, command: &Command) {
        match (command.answered, command.error()) {
            (Some(at), None) => self.listens(key, position, (at, false)),
            // The request was waiting for a job until the error ended it, as when a primary is demoted.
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
        let unread = connection.unread_since(self.now).filter(|_| command.access.is_pubsub());
        // An open connection can be dead in three ways: the server's bytes do not arrive, the program does not read
        // them, or a reply is overdue. Each counts from its beginning, once latency cannot explain it.
        let delays = [connection.stalled, unread, self.stuck.get(&command.connection).copied().flatten()];
        let delays = delays.into_iter().flatten().filter(|since| end.since(*since) > DELAY_MAX);
        let failure =
            delays.chain(connection.broken).chain(connection.peer_closed).filter(|at| *at <= end).min();
        // A node that is left out of the recovery gets no more work. A program that still waits there hears
        // nothing, however healthy its connection looks. In the run without faults, that node works like any other.
        let is_forsaken = self.scenario.recovery.without.contains(&connection.peer) && end == self.now;
        let forsaken_since = self.trouble.filter(|_| is_forsaken).map(|at| at.max(command.sent).min(end));
        failure.or(forsaken_since).map_or((end, false), |at| (at, true))
    }

    /// Records that the program listened from the sending of `command` until `until`.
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
        // A pause after a failure is a backoff. Taking it for the usual pace would hide a later silence.
        if !consumer.was_cut_off && consumer.failed_attempt.is_none() {
            consumer.longest_pause = consumer.longest_pause.max(sent.since(consumer.until));
        }
        // Requests on several connections can overlap. The program listens as long as any of them does.
        if until >= consumer.until {
            consumer.until = until;
            consumer.was_cut_off = was_cut_off;
            consumer.command = command;
            consumer.failed_attempt = None;
        } else if was_cut_off {
            consumer.failed_attempt = Some(command);
        }
    }

    /// Records a failed attempt to resume an activity.
    fn fails(&mut self, key: &(Role, Bytes), position: usize) {
        if let Some(consumer) = self.found.get_mut(key) {
            consumer.failed_attempt = Some(position);
        }
    }

    /// The activities that are meant to last. A name is left out if the program turned to another name of the
    /// same shape when it was done with one, as from `reply:1` to `reply:2`. Otherwise each such name would
    /// prolong the run.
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
