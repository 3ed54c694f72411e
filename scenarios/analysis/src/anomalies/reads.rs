//! Stale reads of strings, counters and fields of hashes. Values are not unique, so each read is attributed
//! to the latest write that could explain it, which never makes a fresh read look stale. A write whose value
//! is not known, such as a script, can explain any read.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use squall_clock::{Mono, Nanos};
use squall_resp::Value;
use squall_sim::checkers::stale_reads;
use squall_sim::{Action, Answer, Fault, Operation, Outcome};

use super::calls::{Call, Calls, Key, add_operation, grouped};
use super::findings::{Anomaly, Findings, counted};
use super::judged::Question;
use crate::traffic::{Access, elements, pairs};

const CONCLUSION: &str = "The write was acknowledged before the read began, but the node that answered \
    did not have it. A replica lags, and a failover or restart can lose writes.";

/// A key, the field of a hash, and its value.
pub(super) type Cell<'a> = (&'a Bytes, Option<&'a Bytes>, Option<Bytes>);
/// A write that may explain a read: when it was over at the latest, and its number in the history.
type Candidate = Option<(Mono, u64)>;

/// What the writes so far have done to one key.
#[derive(Default)]
struct KeyState<'c, 'a> {
    /// The registers of a hash by their fields. A string has one register, under `None`.
    fields: BTreeMap<Option<&'a Bytes>, Register<'c, 'a>>,
    /// The latest write whose value is not known.
    opaque: Candidate,
    /// The latest deletion of the whole key.
    deleted: Candidate,
    /// The earliest time at which the key may have expired.
    expires: Option<Mono>,
    last_write: Option<&'c Call<'a>>,
}

/// A string, or one field of a hash.
#[derive(Default)]
struct Register<'c, 'a> {
    /// The register's key in the history.
    name: String,
    /// The latest write of each value.
    values: BTreeMap<Option<Bytes>, Candidate>,
    acknowledged: Vec<&'c Call<'a>>,
}

/// Translates calls into a history of registers, for the checker of simulated clients.
#[derive(Default)]
struct Registers<'c, 'a> {
    keys: BTreeMap<Key<'a>, KeyState<'c, 'a>>,
    /// The latest write that may have changed any key, such as FLUSHALL.
    flushed: Candidate,
    history: Vec<Operation>,
    /// For the number of each read, its call and the last write that was acknowledged before it.
    reads: BTreeMap<u64, (&'c Call<'a>, &'c Call<'a>)>,
    may_evict: bool,
    has_wrong_clocks: bool,
}

pub(super) fn check(calls: &Calls<'_>, findings: &mut Findings) {
    let reads = || calls.all.iter().filter(|call| call.access == Access::Read && call.is_acknowledged());
    let mut faults = calls.record.injected_faults.iter();
    let mut registers = Registers {
        keys: reads().flat_map(Call::all_keys).map(|key| (key, KeyState::default())).collect(),
        may_evict: calls.evicting_node().is_some(),
        has_wrong_clocks: faults
            .any(|it| matches!(it.fault, Fault::ClockJump { .. } | Fault::ClockDrift { .. })),
        ..Registers::default()
    };
    let writes = calls.all.iter().filter(|call| call.has_written || call.is_write() && call.is_in_doubt());
    let mut events: Vec<&Call<'_>> = writes.chain(reads()).collect();
    // A read may have seen any write that was sent before its reply arrived, so all of those come first.
    events.sort_by_key(|call| if call.is_write() { Some(call.sent) } else { call.answered });
    let mut doubtful = Vec::new();
    for call in events {
        if call.is_write() {
            registers.write(call);
        } else if registers.read(call) {
            findings.count(call.program, "reads", 1);
            findings.tallies.count(Question::Reads, true, 1);
        } else {
            findings.tallies.count(Question::Reads, false, 1);
            doubtful.push(call);
        }
    }
    for (program, reads) in grouped(doubtful, |call| call.program) {
        let names: BTreeSet<String> = reads.iter().map(|call| call.name.to_uppercase()).collect();
        let why = format!(
            "may be stale ({}): only values that plain commands wrote to strings and hashes are compared",
            Vec::from_iter(names).join(", ")
        );
        findings.not_judged(program, reads.len(), "read", &why);
    }
    let stale =
        stale_reads(&registers.history).stale.into_iter().map(|(id, age)| (registers.reads[&id.0], age));
    for (program, mut stale) in grouped(stale, |((read, _), _)| read.program) {
        let Some(&((read, write), age)) = stale.iter().max_by_key(|(_, age)| *age) else { continue };
        stale.dedup_by_key(|((read, _), _)| read.id);
        findings.count(program, "stale-reads", stale.len());
        findings.longest(program, "stalest-read", age);
        let mut steps = calls.loss_of(write);
        steps.extend(calls.cause(read.sent, &[&read.link.peer]).filter(|cause| cause.at <= read.sent));
        let since = Mono(read.sent.0 - age.0);
        steps.extend(
            calls.cause(since, &[&read.link.peer]).filter(|cause| (since..=read.sent).contains(&cause.at)),
        );
        steps.extend(calls.faults_at(since, &read.link.peer));
        steps.extend([
            calls.step(write, ""),
            calls.step(read, &format!("lacks the writes since {}", calls.time(since))),
        ]);
        findings.report(Anomaly {
            measure: "stale-reads",
            program,
            title: format!("{} made {}", calls.machine(program), counted(stale.len(), "stale read")),
            steps,
            conclusion: CONCLUSION,
            operations: stale.iter().map(|((read, _), _)| read.id).collect(),
        });
    }
}

/// Whether the node that served the read may have lacked the write. A primary has all writes of its term.
fn may_miss(read: &Call<'_>, write: &Call<'_>) -> bool {
    read.execution.term.is_none() || read.execution.term != write.execution.term
}

impl<'c, 'a> Registers<'c, 'a> {
    fn write(&mut self, call: &'c Call<'a>) {
        // Adds the write to a register of the history. Under the empty name, which no read has, a write can explain a
        // read, but makes none stale.
        let mut add = |name: &str| {
            let outcome =
                if call.is_confirmed { Outcome::Done(Answer::Acknowledged) } else { Outcome::Pending };
            let id = add_operation(
                &mut self.history,
                name.to_owned(),
                Action::Write,
                (call.sent, call.answered),
                outcome,
            );
            // A write without an answer may have taken effect at any later time.
            Some((call.answered.unwrap_or(Mono(u64::MAX)), id))
        };
        if call.has_unknown_keys() {
            self.flushed = self.flushed.max(add(""));
        }
        if !call.all_keys().any(|key| self.keys.contains_key(&key)) {
            return;
        }
        let cells = written(call);
        for key in call.all_keys() {
            let Some(state) = self.keys.get_mut(&key) else { continue };
            // With a wrong clock, a key can expire at any time after it got a time to live.
            let expiry = call
                .time_to_live()
                .map(|time| call.sent + if self.has_wrong_clocks { Nanos::ZERO } else { time });
            state.expires = state.expires.into_iter().chain(expiry).min();
            state.last_write = Some(call);
            // Only writes with known values can make a read stale. A deletion is one for each field of the key.
            if cells.is_none() {
                state.opaque = state.opaque.max(add(""));
            } else if matches!(call.name, "del" | "unlink") {
                state.deleted = state.deleted.max(add(""));
                for register in state.fields.values_mut() {
                    add(&register.name);
                    if call.is_confirmed {
                        register.acknowledged.push(call);
                    }
                }
            }
        }
        for (number, (key, field, value)) in cells.into_iter().flatten().enumerate() {
            let Some(state) = self.keys.get_mut(&call.key(key)) else { continue };
            let fresh = || Register { name: format!("{} {number}", call.id.0), ..Register::default() };
            let register = state.fields.entry(field).or_insert_with(fresh);
            let latest = register.values.entry(value).or_default();
            *latest = add(&register.name).max(*latest);
            if call.is_confirmed {
                register.acknowledged.push(call);
            }
        }
    }

    /// Adds the read to the history if it may have missed a write. Returns whether the read can be judged.
    fn read(&mut self, call: &'c Call<'a>) -> bool {
        let cells = returned(call);
        for (key, field, value) in cells.iter().flatten() {
            let Some(state) = self.keys.get(&call.key(key)) else { continue };
            let Some(register) = state.fields.get(field) else { continue };
            let last = register.acknowledged.iter().rfind(|write| write.answered < Some(call.sent));
            let Some(last) = last.filter(|write| may_miss(call, write)) else { continue };
            // The latest write that can explain the value.
            let seen = register.values.get(value).copied().flatten().max(state.opaque).max(self.flushed);
            let may_be_gone = self.may_evict
                || state.opaque.is_some()
                || state.expires.is_some_and(|at| Some(at) <= call.answered);
            // A miss proves nothing if the key may have been evicted, deleted by a script, or expired. Nor
            // does a value that no recorded write explains, since its age is unknown.
            let seen = match value {
                None if !may_be_gone => seen.max(state.deleted),
                Some(_) if seen.is_some() => seen,
                _ => continue,
            };
            let outcome = Outcome::Done(Answer::Value(seen.map(|(_, id)| id)));
            let id = add_operation(
                &mut self.history,
                register.name.clone(),
                Action::Read,
                (call.sent, call.answered),
                outcome,
            );
            self.reads.insert(id, (call, last));
        }
        // Where values cannot be compared, a read is doubtful only if its node may have had other data than
        // the writer's: the node is not known as a primary, or one of the two has lost its data.
        let is_doubtful = |state: &KeyState<'_, '_>| {
            let is_apart = |write: &Call<'_>| {
                may_miss(call, write) && (call.execution.term.is_none() || call.is_lost() || write.is_lost())
            };
            let has_unknown_values = cells.is_none() || state.opaque.is_some() || self.flushed.is_some();
            has_unknown_values && state.last_write.is_some_and(is_apart)
        };
        !call.all_keys().filter_map(|key| self.keys.get(&key)).any(is_doubtful)
    }
}

fn value_of(reply: &Value) -> Option<Bytes> {
    match reply {
        Value::Bulk(text) => Some(text.clone()),
        Value::Integer(number) => Some(number.to_string().into()),
        _ => None,
    }
}

/// The values that a write leaves, if they are known.
pub(super) fn written<'a>(call: &Call<'a>) -> Option<Vec<Cell<'a>>> {
    let words = &call.command.words;
    let (key, rest) = words[1..].split_first()?;
    Some(match call.name {
        // With GET, the reply is the old value, and not the OK that shows that a conditional SET has written.
        "set" if call.option("GET").is_some() => return None,
        "set" | "setnx" | "getset" => vec![(key, None, rest.first().cloned())],
        "setex" | "psetex" => vec![(key, None, rest.get(1).cloned())],
        "mset" | "msetnx" => {
            pairs(&words[1..]).map(|(key, value)| (key, None, Some(value.clone()))).collect()
        }
        "incr" | "incrby" | "decr" | "decrby" | "incrbyfloat" => vec![(key, None, value_of(call.result()?))],
        "hincrby" | "hincrbyfloat" => vec![(key, rest.first(), value_of(call.result()?))],
        "hset" | "hmset" | "hsetnx" => {
            pairs(rest).map(|(field, value)| (key, Some(field), Some(value.clone()))).collect()
        }
        "hdel" => rest.iter().map(|field| (key, Some(field), None)).collect(),
        "getdel" => vec![(key, None, None)],
        // These store no value. `Registers::write` handles deletions and times to live itself.
        "del" | "unlink" | "persist" | "getex" => Vec::new(),
        name if name.contains("expire") => Vec::new(),
        _ => return None,
    })
}

/// The values that a read has returned, if it reads registers.
pub(super) fn returned<'a>(call: &Call<'a>) -> Option<Vec<Cell<'a>>> {
    let words = &call.command.words;
    let reply = call.command.result()?;
    let (key, fields) = words[1..].split_first()?;
    Some(match call.name {
        "get" | "hget" => vec![(key, fields.first(), value_of(reply))],
        "mget" => {
            words[1..].iter().zip(elements(reply)).map(|(key, value)| (key, None, value_of(value))).collect()
        }
        "hmget" => fields
            .iter()
            .zip(elements(reply))
            .map(|(field, value)| (key, Some(field), value_of(value)))
            .collect(),
        "hgetall" if !elements(reply).is_empty() => {
            let cell = |(field, value): (&'a Value, &Value)| match field {
                Value::Bulk(field) => Some((key, Some(field), value_of(value))),
                _ => None,
            };
            pairs(elements(reply)).filter_map(cell).collect()
        }
        _ => return None,
    })
}
