//! The commands of all programs on the nodes' data, each with what became of it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;

use bytes::Bytes;
use squall_clock::Mono;
use squall_commands::config::EvictionPolicy;
use squall_resp::Value;
use squall_scenario_format::amount::Seconds;
use squall_scenario_format::file::Scenario;
use squall_sim::{Action, Fault, InjectedFault, OpId, Operation, Outcome};

use super::findings::Step;
use super::provenance::{Execution, Fate, Provenance, Term};
use crate::node_config::parsed_config;
use crate::observed_run::ObservedRun;
use crate::traffic::{Access, Command, Connection, Script, Traffic};

/// The write commands that reply with 0 if they have changed nothing.
const COUNTING_CHANGES: &[&str] = &[
    "del",
    "unlink",
    "setnx",
    "msetnx",
    "hsetnx",
    "hdel",
    "sadd",
    "srem",
    "zrem",
    "lrem",
    "expire",
    "pexpire",
    "expireat",
    "pexpireat",
    "persist",
    "renamenx",
    "smove",
    "lpushx",
    "rpushx",
    "xack",
    "xdel",
    "xtrim",
    "zremrangebylex",
    "zremrangebyrank",
    "zremrangebyscore",
];

/// A key in a database of a replica set.
pub(super) type Key<'a> = (&'a [u8], u32, &'a str);

/// A command that accesses data or channels at a node, together with what became of it.
pub(super) struct Call<'a> {
    pub(super) command: &'a Command,
    pub(super) id: OpId,
    pub(super) program: usize,
    pub(super) link: &'a Connection,
    /// The node's replica set, if the scenario has independent ones, and otherwise empty. Equal keys in
    /// independent replica sets are unrelated.
    pub(super) home: &'a str,
    pub(super) execution: Execution<'a>,
    /// Whether the server has executed the command, and the command may have changed data.
    pub(super) has_written: bool,
    /// Whether the program has received the result, and the next WAIT on the connection has not failed.
    pub(super) is_confirmed: bool,
}

/// The calls of a run, and what else the checkers need to judge and explain them.
pub(super) struct Calls<'a> {
    pub(super) scenario: &'a Scenario,
    pub(super) record: &'a ObservedRun<'a>,
    pub(super) provenance: Provenance<'a>,
    /// The calls of all programs, in the order in which they were sent.
    pub(super) all: Vec<Call<'a>>,
    /// The ID of each program's first command. These IDs follow those of the operations of simulated clients.
    first_ids: Vec<u64>,
}

impl Deref for Call<'_> {
    type Target = Command;

    fn deref(&self) -> &Command {
        self.command
    }
}

impl<'a> Call<'a> {
    pub(super) fn key(&self, name: &'a [u8]) -> Key<'a> {
        (name, self.database, self.home)
    }

    pub(super) fn all_keys(&self) -> impl Iterator<Item = Key<'a>> {
        self.command.keys.iter().map(|name| self.key(name))
    }

    pub(super) fn is_lost(&self) -> bool {
        self.execution.fate == Fate::Lost
    }

    pub(super) fn is_write(&self) -> bool {
        matches!(self.access, Access::Write | Access::Script)
    }

    /// Whether the command has no reply, but may have reached the server.
    pub(super) fn is_in_doubt(&self) -> bool {
        self.reply.is_none() && (self.arrived.is_some() || !self.link.is_tapped)
    }

    /// What the command did to a counter or to the length of a list, if it raised that in a known term.
    fn growth(&self) -> Option<Growth<'a>> {
        let &Value::Integer(after) = self.result()? else { return None };
        let step = match self.name {
            "incr" => 1,
            "incrby" => self.number(2)? as i64,
            "lpush" | "rpush" => self.words.len() as i64 - 2,
            _ => return None,
        };
        let Execution { term, at, fate, .. } = self.execution;
        (step > 0).then_some(Growth { term: term?, at, fate, before: after.saturating_sub(step), after })
    }
}

/// A write that raised a counter, or the length of a list, from `before` to `after`.
struct Growth<'a> {
    term: Term<'a>,
    at: Mono,
    fate: Fate,
    before: i64,
    after: i64,
}

/// Adds an operation for the checkers of simulated clients, and returns its number.
pub(super) fn add_operation(
    history: &mut Vec<Operation>,
    key: String,
    action: Action,
    (invoked, completed): (Mono, Option<Mono>),
    outcome: Outcome,
) -> u64 {
    let id = OpId(history.len() as u64 + 1);
    let client = String::new();
    let node = String::new();
    history.push(Operation { id, client, node, key, action, sends: 1, invoked, completed, outcome });
    id.0
}

/// Groups the items by a key. Within a group they keep their order.
pub(super) fn grouped<K: Ord, T>(
    items: impl IntoIterator<Item = T>,
    key: impl Fn(&T) -> K,
) -> BTreeMap<K, Vec<T>> {
    let mut groups: BTreeMap<K, Vec<T>> = BTreeMap::new();
    for item in items {
        groups.entry(key(&item)).or_default().push(item);
    }
    groups
}

impl<'a> Calls<'a> {
    pub(super) fn of(scenario: &'a Scenario, record: &'a ObservedRun<'a>) -> Calls<'a> {
        let provenance = Provenance::of(scenario, record);
        let mut calls = Calls { scenario, record, provenance, all: Vec::new(), first_ids: Vec::new() };
        let mut next = record.client_operations as u64 + 1;
        for (number, program) in record.programs.iter().enumerate() {
            calls.first_ids.push(next);
            next += program.traffic.commands.len() as u64;
            calls.add_program(number);
        }
        calls.all.sort_by_key(|call| (call.sent, call.id));
        // Several sites add to a counter concurrently, so its values would not show what a primary took over.
        if scenario.sites.is_empty()
            && calls.all.iter().any(|it| it.has_written && it.execution.fate == Fate::Unknown)
        {
            calls.settle_by_counters();
        }
        calls
    }

    fn add_program(&mut self, program: usize) {
        let traffic = self.traffic(program);
        let scenario = self.scenario;
        let is_split = scenario.has_independent_primaries();
        let nodes = scenario.nodes.iter().map(|node| node.get_ref().name.as_str());
        let homes: BTreeMap<_, _> =
            nodes.map(|node| (node, if is_split { scenario.replica_set_of(node) } else { "" })).collect();
        // The commands are visited backwards, so that each write knows the result of the WAIT after it. A
        // program whose WAIT has failed was warned, so the loss of that write breaks no promise.
        let mut has_wait_failed = vec![false; traffic.connections.len()];
        for (position, command) in traffic.commands.iter().enumerate().rev() {
            if matches!(command.name, "wait" | "waitaof") {
                has_wait_failed[command.connection] = !has_waited(command);
            }
            let link = &traffic.connections[command.connection];
            let Some(home) = homes.get(link.peer.as_str()).filter(|_| command.access.uses_keys_or_channels())
            else {
                continue;
            };
            let begun = command.arrived.unwrap_or(command.sent);
            let to = command.replied.unwrap_or(begun);
            // A blocking command takes effect when it is served. Earlier writes during its wait are not its
            // own.
            let from = if command.blocks_for.is_some() { to } else { begun };
            let execution = self.provenance.execution(&link.peer, link.port, from, to);
            self.all.push(Call {
                command,
                id: self.id(program, position),
                program,
                link,
                home,
                execution,
                has_written: execution.may_have_written && self.looks_like_a_change(command),
                is_confirmed: command.is_acknowledged() && !has_wait_failed[command.connection],
            });
        }
    }

    /// Whether the reply allows that the command has changed data. A write without an effect, such as a SET
    /// NX that was refused, must not be counted as lost.
    fn looks_like_a_change(&self, command: &Command) -> bool {
        match (command.access, command.result()) {
            (Access::Script, Some(_)) => self.script(command).is_none_or(|script| script.writes),
            (Access::Write, Some(Value::Null)) => {
                // These commands return the old value, so nil does not mean that they were refused.
                command.name == "getset" || command.name == "set" && command.option("GET").is_some()
            }
            (Access::Write, Some(Value::Integer(0))) => !COUNTING_CHANGES.contains(&command.name),
            (Access::Write, Some(_)) => true,
            _ => false,
        }
    }

    /// Settles unknown fates by keys that only grow. Such a key shows at which value the next primary took it
    /// over:
    ///
    /// 1. The old primary replies 41, 42 and 43 to three increments.
    /// 2. After a failover, the new primary replies 42 to its first increment.
    /// 3. So it began at 41: the first increment was kept, and the other two were lost.
    ///
    /// A primary's writes survive up to one point in time, so this also settles its writes to other keys.
    fn settle_by_counters(&mut self) {
        let writes = || self.all.iter().filter(|call| call.has_written);
        // A flush or an eviction resets a counter too, and would be mistaken for lost writes.
        if writes().any(|call| call.has_unknown_keys()) || self.evicting_node().is_some() {
            return;
        }
        let mut kept_until: BTreeMap<Term<'_>, Mono> = BTreeMap::new();
        let mut lost_since: BTreeMap<Term<'_>, Mono> = BTreeMap::new();
        for uses in
            grouped(writes().flat_map(|call| call.all_keys().map(move |key| (key, call))), |it| it.0).values()
        {
            let steps: Option<Vec<Growth<'a>>> = uses.iter().map(|(_, call)| call.growth()).collect();
            // A single write of another kind may have lowered the value, so the key then proves nothing.
            let Some(steps) = steps else { continue };
            // The heir is the term of the last write. Its lowest step shows the value that it took over.
            let Some(heir) = steps.last().map(|step| step.term) else { continue };
            let steps_of_heir = steps.iter().filter(|step| step.term == heir);
            let lowest = steps_of_heir.min_by_key(|step| (step.before, step.after));
            // What the heir took over has survived only if the heir's own data has.
            let Some(lowest) = lowest.filter(|step| step.fate == Fate::Kept) else { continue };
            let mut inherited = lowest.before;
            let earlier_terms = grouped(steps.iter().filter(|step| step.term != heir), |step| step.term);
            let mut earlier_terms: Vec<_> = earlier_terms.into_values().collect();
            earlier_terms.sort_by_key(|steps| std::cmp::Reverse(steps[0].at));
            for steps in earlier_terms {
                for &&Growth { term, at, after, .. } in &steps {
                    if after <= inherited {
                        kept_until.entry(term).and_modify(|it| *it = at.max(*it)).or_insert(at);
                    } else {
                        lost_since.entry(term).and_modify(|it| *it = at.min(*it)).or_insert(at);
                    }
                }
                // A write of a still earlier term has survived only if this term took it over too.
                inherited = steps.iter().map(|step| step.before).fold(inherited, i64::min);
            }
        }
        for Execution { term, at, fate, .. } in self.all.iter_mut().map(|call| &mut call.execution) {
            let Some(term) = term.filter(|_| *fate == Fate::Unknown) else { continue };
            if kept_until.get(&term).is_some_and(|until| *at <= *until) {
                *fate = Fate::Kept;
            } else if lost_since.get(&term).is_some_and(|since| *at >= *since) {
                *fate = Fate::Lost;
            }
        }
    }

    /// A node that may have evicted keys. Memory is only sampled, and may have reached `maxmemory` between two samples.
    /// So a node is suspected as soon as a sample shows more than half of it.
    pub(super) fn evicting_node(&self) -> Option<&'a str> {
        let full =
            self.record.memory.iter().filter(|it| it.dataset_max > 0 && it.dataset > it.dataset_max / 2);
        let full: BTreeSet<&str> = full.map(|sample| sample.node.as_str()).collect();
        let mut nodes = self.scenario.nodes.iter().map(toml::Spanned::get_ref);
        let evicts = |node| parsed_config(self.scenario, node).maxmemory_policy != EvictionPolicy::NoEviction;
        nodes.find(|node| full.contains(node.name.as_str()) && evicts(*node)).map(|node| node.name.as_str())
    }

    /// Whether a write is known to have been executed. A server does not answer a client that has gone, so a write may
    /// have run without any reply. Only the node's own log of writes shows that.
    pub(super) fn has_run(&self, call: &Call<'_>) -> bool {
        let has_run_unanswered = call.is_write()
            && call.reply.is_none()
            && call.arrived.is_some()
            && self.provenance.shows_write(&call.execution);
        call.has_written || has_run_unanswered
    }

    /// When the last fault, order, restart and failover were over.
    pub(super) fn calm(&self) -> Mono {
        let faults = self.record.injected_faults.iter().map(|fault| fault.until.unwrap_or(fault.from));
        let orders = self.record.completed_orders.iter().map(|order| order.at);
        faults.chain(orders).fold(self.provenance.last_turn(), Mono::max)
    }

    pub(super) fn traffic(&self, program: usize) -> &'a Traffic {
        self.record.programs[program].traffic
    }

    pub(super) fn machine(&self, program: usize) -> &'a str {
        &self.record.programs[program].machine
    }

    /// When faults have killed a program.
    pub(super) fn crashes(&self, program: usize) -> impl Iterator<Item = Mono> {
        let kills = self
            .record
            .injected_faults
            .iter()
            .filter(|it| matches!(it.fault, Fault::Crash { .. } | Fault::PowerLoss { .. }));
        kills.filter(move |it| it.machines.contains(&self.record.programs[program].machine)).map(|it| it.from)
    }

    pub(super) fn id(&self, program: usize, position: usize) -> OpId {
        OpId(self.first_ids[program] + position as u64)
    }

    /// What the command's script may do, if any program has sent its text.
    pub(super) fn script(&self, command: &Command) -> Option<&'a Script> {
        let sha: &Bytes = command.words.get(1)?;
        self.record.programs.iter().find_map(|program| program.traffic.scripts.get(sha))
    }

    pub(super) fn time(&self, at: Mono) -> Seconds {
        Seconds(at.since(self.record.begin))
    }

    pub(super) fn step(&self, call: &Call<'_>, remark: &str) -> Step {
        self.step_at(call.program, (call.id.0 - self.first_ids[call.program]) as usize, remark)
    }

    /// The command at `position` as a step of an explanation. A blocking command is listed at the time of its
    /// reply, so that a job is not shown as taken before it was queued.
    pub(super) fn step_at(&self, program: usize, position: usize, remark: &str) -> Step {
        let command = &self.traffic(program).commands[position];
        let node = &self.traffic(program).connections[command.connection].peer;
        let lost =
            if command.reply.is_some() && command.answered.is_none() { ", which never arrives" } else { "" };
        let remark = if remark.is_empty() { String::new() } else { format!(" ({remark})") };
        let text = format!("{command} at {node} → {}{lost}{remark}", command.reply_text());
        let at = command.replied.filter(|_| command.blocks_for.is_some()).unwrap_or(command.sent);
        Step { operation: Some(self.id(program, position)), ..Step::event(at, self.machine(program), text) }
    }

    fn step_of(&self, fault: &InjectedFault) -> Step {
        let until = fault.until.filter(|until| *until > fault.from);
        let until = until.map(|until| format!(", until {}", self.time(until))).unwrap_or_default();
        let kind = if matches!(fault.fault, Fault::Partition { .. }) { "partition " } else { "" };
        Step::event(fault.from, "fault", format!("{kind}{}{until}", fault.fault))
    }

    /// The faults of a machine that were in force at this time.
    pub(super) fn faults_at(&self, time: Mono, machine: &str) -> Vec<Step> {
        let faults =
            self.record.injected_faults.iter().filter(|it| it.machines.iter().any(|hit| hit == machine));
        let faults = faults.filter(|it| it.from <= time && it.until.is_none_or(|until| time <= until));
        faults.map(|fault| self.step_of(fault)).collect()
    }

    /// The fault or order that most likely explains an event at this time. It must begin less than a second
    /// after the event, and must not have ended long before. One that concerns these machines is preferred,
    /// and then the nearest.
    pub(super) fn cause(&self, time: Mono, machines: &[&str]) -> Option<Step> {
        // This only chooses a line of an explanation. No count depends on it.
        const NEAR_SECONDS: u64 = 30;
        let faults = self.record.injected_faults.iter();
        let faults = faults.map(|fault| (self.step_of(fault), fault.until.unwrap_or(time), &fault.machines));
        let orders = self
            .record
            .completed_orders
            .iter()
            .map(|it| (Step::event(it.at, "operator", it.order.to_string()), it.at, &it.machines));
        let ranked = faults.chain(orders).filter(|(step, until, _)| {
            step.at.since(time).as_secs() == 0 && time.since(*until).as_secs() < NEAR_SECONDS
        });
        let nearest = ranked.min_by_key(|(step, until, hit)| {
            let is_elsewhere = !hit.iter().any(|machine| machines.contains(&machine.as_str()));
            (is_elsewhere, step.at.since(time).max(time.since(*until)), time.since(step.at))
        });
        nearest.map(|(step, ..)| step)
    }

    /// The events by which a call's effect was lost, if it was.
    pub(super) fn loss_of(&self, call: &Call<'_>) -> Vec<Step> {
        let Some(term) = call.execution.term.filter(|_| call.is_lost()) else { return Vec::new() };
        let mut steps = self.provenance.end_of(term, call.execution.at);
        let ends: Vec<Mono> = steps.iter().map(|step| step.at).collect();
        steps.extend(self.cause(ends.into_iter().min().unwrap_or(call.execution.at), &[term.0]));
        steps.extend(self.faults_at(call.execution.at, term.0));
        steps
    }
}

/// Whether WAIT or WAITAOF has reported as many copies as it was asked for.
fn has_waited(command: &Command) -> bool {
    // `WAIT replicas` replies with one count, and `WAITAOF local replicas` with two, in the order of the arguments.
    let counts = match &command.reply {
        Some(Value::Array(counts)) => counts,
        other => other.as_slice(),
    };
    let is_enough =
        |(count, at)| matches!(count, &Value::Integer(count) if Some(count as f64) >= command.number(at));
    command.answered.is_some() && counts.iter().zip(1..).all(is_enough)
}
