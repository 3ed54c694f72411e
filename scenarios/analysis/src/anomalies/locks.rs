//! Locks with two holders. A lock is a key that is taken with SET NX or a script like it, and that either is
//! named like a lock or is deleted by those who took it.
//!
//! A **hold** is the time in which a program believes that it has the lock. It lasts until the release, even
//! beyond the lease, since otherwise this harm would be missed:
//!
//! 1. A holder stands still until its lease has ended.
//! 2. Another program takes the lock.
//! 3. The first holder finishes its work, and only then sends its release.
//!
//! A hold without a release ends with its lease or its process.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use squall_clock::{Mono, Nanos};
use squall_resp::Value;
use squall_scenario_format::amount::Amount;
use squall_sim::checkers::{LockHold, lock_overlaps};

use super::calls::{Call, Calls, grouped};
use super::findings::{Anomaly, Findings, Step, counted};
use super::judged::Question;
use crate::key_names::has_lock_name;
use crate::traffic::{Access, MILLISECONDS, Script, shown};

const CONCLUSION: &str = "Both were told that they hold the lock. A failover or restart can lose it, and \
    a lease can end while its holder stands still. A fencing token protects the resource.";
/// The positions of the words in `SET key token` and in `EVALSHA sha 1 key token milliseconds`.
const SET_TOKEN_AT: usize = 2;
const SCRIPT_KEY_AT: usize = 3;
const SCRIPT_TOKEN_AT: usize = 4;
const SCRIPT_LEASE_AT: usize = 5;
/// The script of a lock has the lock's key, and perhaps a second one, such as a counter of fencing tokens.
const SCRIPT_KEYS_MAX: usize = 2;
/// A command that follows its connection's opening this soon has been waiting for it.
const HANDSHAKE_MAX: Nanos = Nanos::from_millis(100);

struct Hold<'c, 'a> {
    taken: &'c Call<'a>,
    lease_end: Mono,
    release: Option<&'c Call<'a>>,
    /// When the holder's process took the lock again, or somebody else deleted it.
    superseded: Option<Mono>,
    /// When the holder asked for an extension, and was told that the lock is gone.
    deposed: Option<Mono>,
}

/// Whether the server has granted a lock to this call.
pub(super) fn acquires(calls: &Calls<'_>, call: &Call<'_>) -> bool {
    match (call.name, call.result()) {
        ("set", Some(Value::Simple(_))) => call.option("NX").is_some(),
        ("setnx", Some(Value::Integer(1))) => true,
        // What a script's reply means is unknown. It is read as a grant only if the script does no more than a SET NX
        // with a lease would.
        ("eval" | "evalsha", Some(Value::Integer(1) | Value::Simple(_))) if call.keys.len() == 1 => {
            call.has_written
                && lease(call).is_some()
                && calls
                    .script(call)
                    .is_some_and(|script| script.only_sets && may_set_exclusively(script, call))
        }
        _ => false,
    }
}

/// Whether a script sets its key only if that is absent. It may have NX in its text, or pass it on from its arguments.
fn may_set_exclusively(script: &Script, call: &Call<'_>) -> bool {
    script.takes_lock || call.option("NX").is_some()
}

/// The value that marks the holder.
fn token<'a>(taken: &Call<'a>) -> Option<&'a Bytes> {
    taken.command.words.get(if taken.access == Access::Script { SCRIPT_TOKEN_AT } else { SET_TOKEN_AT })
}

/// The time for which the call takes the lock. A script has it in milliseconds, after the token or after PX.
pub(super) fn lease(call: &Call<'_>) -> Option<Nanos> {
    if call.access != Access::Script {
        return call.time_to_live();
    }
    call.duration(call.option("PX").map_or(SCRIPT_LEASE_AT, |at| at + 1), MILLISECONDS)
}

pub(super) fn check(calls: &Calls<'_>, findings: &mut Findings) {
    let taken: BTreeSet<_> =
        calls.all.iter().filter(|call| acquires(calls, call)).flat_map(|call| &call.keys).collect();
    let may_take_by_script = |call: &Call<'_>, key: &Bytes| {
        let is_scripted = call.is_foreign_script() && call.keys.len() <= SCRIPT_KEYS_MAX;
        let is_exclusive = || calls.script(call).is_some_and(|script| may_set_exclusively(script, call));
        is_scripted && (has_lock_name(key) || is_exclusive())
    };
    let writes = || {
        let writes = calls.all.iter().filter(|call| call.is_write());
        writes.flat_map(|call| call.keys.iter().map(move |key| (key, call)))
    };
    let scripted: BTreeSet<_> =
        writes().filter(|(key, call)| may_take_by_script(call, key)).map(|(key, _)| key).collect();
    let uses = writes().filter(|(key, _)| taken.contains(key) || scripted.contains(key));
    let gets = calls.all.iter().filter(|call| call.name == "get").flat_map(|call| &call.keys);
    let gets = grouped(gets.filter(|key| taken.contains(key)), |key| *key);
    let mut holds = Vec::new();
    let mut intervals = Vec::new();
    let mut unjudged = Vec::new();
    for (number, ((key, _), uses)) in
        grouped(uses, |(key, call)| (*key, call.database)).into_iter().enumerate()
    {
        // A lock at several independent primaries, as in Redlock, is held by a majority. Two grants at single nodes
        // would be mistaken for two holders.
        let is_at_several_primaries = uses.iter().any(|(_, call)| call.home != uses[0].1.home);
        let has_recognized_grant = taken.contains(key);
        if !has_recognized_grant || is_at_several_primaries {
            // A key that nobody releases marks something as done, as the ID of a payment does.
            if has_lock_name(key) || uses.iter().any(|(_, call)| may_release(calls, call)) {
                unjudged.push(uses[0].1.program);
                findings.tallies.count(Question::Locks, false, 1);
            }
            continue;
        }
        let own = holds_of(calls, uses.iter().map(|(_, call)| *call));
        // An entry of a cache is also added with NX, but it is read often, and anybody may delete it.
        let releases = || own.iter().filter_map(|hold| Some((hold.release?.sent, hold.superseded)));
        let is_rarely_released = releases().count() * 2 < own.len();
        let is_mostly_read = gets.get(key).is_some_and(|gets| gets.len() > uses.len());
        let is_superseded_while_held =
            releases().any(|(released, superseded)| superseded.is_some_and(|at| at < released));
        let is_cache = is_rarely_released || is_mostly_read || is_superseded_while_held;
        if is_cache && !has_lock_name(key) {
            continue;
        }
        findings.tallies.count(Question::Locks, true, 1);
        let asked_until = uses.last().map_or(Mono(0), |(_, call)| call.sent);
        if let Some(orphan) = own.last().filter(|hold| hold.is_orphaned_at(calls, asked_until)) {
            let why =
                format!("may be blocked for good: `{}` has no lease, and its holder has crashed", shown(key));
            findings.not_judged(orphan.taken.program, 1, "lock", &why);
        }
        for hold in own {
            findings.count(hold.taken.program, "acquired-locks", 1);
            let from = hold.taken.answered.unwrap_or_default();
            let until = hold.end(calls);
            intervals.push(LockHold {
                lock: number.to_string(),
                from,
                until,
                holder: holds.len().to_string(),
            });
            holds.push(hold);
        }
    }
    for (program, locks) in grouped(unjudged, |program| *program) {
        findings.not_judged(program, locks.len(), "lock", "taken by a script, or at several primaries");
    }
    report_overlaps(calls, &holds, &intervals, findings);
}

/// Whether the call deletes its key, or is a script that may do so.
fn deletes(calls: &Calls<'_>, call: &Call<'_>) -> bool {
    matches!(call.name, "del" | "unlink" | "getdel" | "delex" | "delifeq")
        || call.access == Access::Script && calls.script(call).is_none_or(|script| script.deletes)
}

/// Whether the call may release a lock. A script that both takes and deletes a key, as that of a rate limiter may, holds
/// nothing between two calls.
fn may_release(calls: &Calls<'_>, call: &Call<'_>) -> bool {
    deletes(calls, call) && calls.script(call).is_none_or(|script| !script.takes_lock)
}

/// Reports each overlap under the program that took the lock second. The `holder` of an interval is the
/// position of its hold in `holds`.
fn report_overlaps(
    calls: &Calls<'_>,
    holds: &[Hold<'_, '_>],
    intervals: &[LockHold],
    findings: &mut Findings,
) {
    let hold = |interval: &LockHold| holds.get(interval.holder.parse::<usize>().ok()?);
    let overlaps = lock_overlaps(intervals);
    let overlaps = overlaps.iter().filter_map(|it| Some((hold(&it.one)?, hold(&it.other)?, it.length)));
    for (program, overlaps) in grouped(overlaps, |(_, other, _)| other.taken.program) {
        let Some(&(one, other, length)) = overlaps.iter().max_by_key(|(.., length)| *length) else {
            continue;
        };
        findings.count(program, "mutual-exclusion-violations", overlaps.len());
        findings.longest(program, "longest-lock-overlap", length);
        let holder = calls.machine(one.taken.program);
        let mut steps = [calls.loss_of(one.taken), calls.loss_of(other.taken)].concat();
        steps.extend(calls.cause(other.taken.sent, &[holder, &one.taken.link.peer]));
        steps.push(calls.step(one.taken, "takes the lock"));
        steps.push(
            calls.step(other.taken, &format!("takes it too; both hold it for {}", Amount::Time(length))),
        );
        if one.lease_end <= one.end(calls) {
            steps.push(Step::event(one.lease_end, holder, "its lease ends"));
        }
        steps.extend(one.release.map(|call| calls.step(call, "releases it only now")));
        let name = other.taken.keys.first().map(|key| shown(key)).unwrap_or_default();
        findings.report(Anomaly {
            measure: "mutual-exclusion-violations",
            program,
            title: format!(
                "{} took the lock `{name}` while {holder} held it ({})",
                calls.machine(program),
                counted(overlaps.len(), "overlap")
            ),
            steps,
            conclusion: CONCLUSION,
            operations: overlaps.iter().map(|(_, other, _)| other.taken.id).collect(),
        });
    }
}

/// The holds of one lock, from all writes to it.
fn holds_of<'c, 'a>(calls: &Calls<'_>, writes: impl Iterator<Item = &'c Call<'a>>) -> Vec<Hold<'c, 'a>> {
    let mut holds: Vec<Hold<'c, 'a>> = Vec::new();
    // The last hold of each process, and of each token.
    let mut of_process = BTreeMap::new();
    let mut of_token = BTreeMap::new();
    for call in writes {
        let process = (call.program, calls.traffic(call.program).process_at(call.sent));
        // A program whose grant never arrived does not believe that it has the lock.
        if acquires(calls, call) && call.is_confirmed {
            of_token.insert((process, token(call)), holds.len());
            if let Some(before) = of_process.insert(process, holds.len()) {
                holds[before].superseded.get_or_insert(call.sent);
            }
            let lease_end = lease(call).map_or(Mono(u64::MAX), |lease| call.sent + lease);
            holds.push(Hold { taken: call, lease_end, release: None, superseded: None, deposed: None });
            continue;
        }
        let is_script = call.access == Access::Script;
        let deletes = deletes(calls, call);
        // Several threads of one process may use the lock, so a token identifies the hold better than the
        // process does.
        let by_token =
            call.words.iter().skip(SCRIPT_KEY_AT).find_map(|word| of_token.get(&(process, Some(word))));
        let own = by_token.or(of_process.get(&process)).copied().filter(|own| holds[*own].release.is_none());
        let is_granted = call.is_confirmed && !matches!(call.result(), Some(Value::Null | Value::Integer(0)));
        match own.map(|own| &mut holds[own]) {
            // Even a release that fails shows that the program has finished its work.
            Some(hold) if deletes => hold.release = Some(call),
            Some(hold) if is_granted => {
                // Scripts that extend a lease take its milliseconds, or have them in their text.
                let numbers = (SCRIPT_KEY_AT..call.words.len())
                    .filter(|at| is_script && call.words.get(*at) != token(hold.taken));
                let given =
                    call.time_to_live().or(numbers.filter_map(|at| call.duration(at, MILLISECONDS)).max());
                let lease = given.or(lease(hold.taken).filter(|_| is_script));
                hold.lease_end = lease.map_or(hold.lease_end, |lease| call.sent + lease);
            }
            // The server has refused an extension.
            Some(hold) if call.is_acknowledged() && (is_script || call.name.contains("expire")) => {
                hold.deposed.get_or_insert(call.sent);
            }
            // A process that does not hold the lock has deleted it.
            None if deletes && is_granted => {
                if let Some(hold) = holds.last_mut() {
                    hold.superseded = hold.superseded.or(Some(call.sent));
                }
            }
            _ => {}
        }
    }
    holds
}

impl Hold<'_, '_> {
    /// Whether the holder has crashed before `time`, and left a lock that nothing will remove.
    fn is_orphaned_at(&self, calls: &Calls<'_>, time: Mono) -> bool {
        let is_for_good =
            self.lease_end == Mono(u64::MAX) && self.release.is_none() && self.superseded.is_none();
        is_for_good
            && !self.taken.is_lost()
            && calls.crashes(self.taken.program).any(|at| (self.taken.sent..time).contains(&at))
    }

    /// When the program stopped relying on the lock. A program that is served works until its release. For
    /// one that cannot connect, the hold ends at the first failed dial, which prevents a false accusation:
    ///
    /// 1. The holder finishes its work, but cannot connect to send the release.
    /// 2. The lease ends, and another program takes the lock.
    /// 3. The first program connects at last, and its late release suggests that it has worked until then.
    fn end(&self, calls: &Calls<'_>) -> Mono {
        let program = &calls.record.programs[self.taken.program];
        let since = self.taken.sent;
        let dials = &program.traffic.failed_dials;
        let commands = &program.traffic.commands;
        let refused = dials.get(dials.partition_point(|dial| dial.begun < since)).map(|dial| dial.begun);
        if let Some(release) = self.release {
            let has_waited_for_connection = release.sent.since(release.link.opened) < HANDSHAKE_MAX;
            return refused
                .filter(|_| has_waited_for_connection)
                .into_iter()
                .chain(self.deposed)
                .fold(release.sent, Mono::min);
        }
        let crash = calls.crashes(self.taken.program).find(|at| *at >= since);
        let end = [crash, refused, self.superseded, self.deposed]
            .into_iter()
            .flatten()
            .fold(self.lease_end.min(program.ended), Mono::min);
        // A holder may compare the token before it deletes the key. If it finds another token or gets no
        // reply, it sends no release, so that GET marks the end of its work.
        let mut later =
            commands[commands.partition_point(|it| it.sent <= since)..].iter().take_while(|it| it.sent < end);
        let token = token(self.taken).cloned().map(Value::Bulk);
        let check = later.find(|it| {
            it.name == "get" && it.keys == self.taken.keys && (it.answered.is_none() || it.reply != token)
        });
        check.map_or(end, |check| check.sent)
    }
}
