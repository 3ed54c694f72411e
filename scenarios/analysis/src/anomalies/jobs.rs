//! Jobs that were lost, or delivered twice. A job is lost if the write that queued it is lost, if the server
//! popped it for a reply that never arrived, or if its queue was evicted.
//!
//! A **put** queues a job, and a **take** hands it to a consumer. A take is a **pop** if it removes the job, and a
//! **claim** if the server keeps the job until the consumer confirms it. A queue is **followed** if some program
//! takes jobs from it and no script of unknown meaning changes it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use squall_sim::checkers::check_deliveries;
use squall_sim::{Action, Answer, FinalData, OpId, Outcome};

use super::calls::{Call, Calls, Key, add_operation, grouped};
use super::findings::{Anomaly, Findings, counted};
use super::judged::Question;
use super::provenance::Fate;
use crate::traffic::claims::texts;
use crate::traffic::queues::Job;
use crate::traffic::{Access, shown};

const LOST_PUT: &str = "The job was acknowledged, but no consumer got it before the node's data was \
    lost. WAIT or a replication group protects it in a failover, and `appendonly yes` with \
    `appendfsync always` in a restart.";
const LOST_POP: &str = "A pop removes the job even if its reply is lost. BLMOVE and consumer groups keep \
    it until the consumer confirms it.";
const EVICTED: &str = "No command removed the job, so its queue was evicted. Queues need `noeviction`, or \
    a `volatile-` policy.";
const REPEATED: &str = "The queue delivers at least once, so the work has to be safe to repeat.";

/// What happened to one job.
struct Life<'c, 'a> {
    job: Job,
    puts: Vec<&'c Call<'a>>,
    deliveries: Vec<&'c Call<'a>>,
    /// A pop whose reply never arrived.
    dropped: Option<&'c Call<'a>>,
    /// A claim whose reply never arrived.
    stranded: Option<&'c Call<'a>>,
    /// A request that found the queue empty, although nothing had removed the job.
    missed: Option<&'c Call<'a>>,
}

/// The jobs with one name in one queue, as positions in the list of lives. Equal payloads cannot be told
/// apart, so a take is matched with the oldest job that still waits.
#[derive(Default)]
struct Namesakes {
    waiting: VecDeque<usize>,
    all: Vec<usize>,
}

/// Reports lost and repeated jobs. `retries` has the commands that repeat an earlier one, and so queue no new
/// job. `stranded` has the claims that are already reported as harm.
pub(super) fn check(
    calls: &Calls<'_>,
    retries: &BTreeSet<OpId>,
    stranded: &BTreeSet<OpId>,
    findings: &mut Findings,
) {
    let queues = queues(calls, findings);
    let dropped = dropped_from_scripted_queues(calls, &queues);
    count_judged(calls, &queues, &dropped, findings);
    let mut lives = lives(calls, &queues, retries);
    if calls.evicting_node().is_some() {
        find_evicted(calls, &mut lives);
    }
    name_other_consumers(calls, findings);
    name_unfinished(calls, &lives, stranded, findings);
    // The checker of simulated clients gives the verdict. In its history, each job is alone in a queue of its own.
    let mut history = Vec::new();
    let mut data = FinalData::default();
    let mut by_put = BTreeMap::new();
    for life in &lives {
        let put = life.puts[0];
        let is_acknowledged = life.puts.iter().any(|put| put.is_confirmed);
        findings.count(put.program, "acknowledged-jobs", usize::from(is_acknowledged));
        if let Some(first) = life.deliveries.first() {
            findings.count(first.program, "deliveries", 1);
        }
        let key = by_put.len().to_string();
        let outcome = if is_acknowledged { Outcome::Done(Answer::Acknowledged) } else { Outcome::Pending };
        let id = add_operation(&mut history, key.clone(), Action::Put, (put.sent, put.answered), outcome);
        for take in &life.deliveries {
            // Each delivery is entered as a pop, so that the checker reports a repeated claim too.
            add_operation(
                &mut history,
                key.clone(),
                Action::Pop,
                (take.sent, take.answered),
                Outcome::Done(Answer::Taken(Some(id))),
            );
        }
        // An undelivered job is not missing while a copy of it is still queued. Each surviving put has added
        // a copy, and a pop whose reply was lost has removed one.
        let copies_added = life.puts.iter().filter(|put| !put.is_lost()).count();
        let copies_dropped = usize::from(life.dropped.is_some());
        let is_queued = life.missed.is_none() && copies_added > copies_dropped;
        data.undelivered.insert(key, Vec::from_iter(is_queued.then_some(id)));
        by_put.insert(OpId(id), life);
    }
    let report = check_deliveries(&history, &data);
    let missing = report.missing.iter().map(|id| by_put[id]).chain(&dropped);
    let how = |life: &&Life<'_, '_>| match (life.dropped, life.missed) {
        (Some(pop), _) => (pop.program, ["popped but never got", "", LOST_POP]),
        (None, Some(_)) => (life.puts[0].program, ["lost", " to eviction", EVICTED]),
        (None, None) => (life.puts[0].program, ["queued and lost", "", LOST_PUT]),
    };
    for ((program, words), lost) in grouped(missing, how) {
        report_jobs(calls, findings, ("missing-deliveries", program), &lost, words);
    }
    let repeated = report.repeated.iter().map(|id| by_put[id]);
    for ((program, pops), repeated) in
        grouped(repeated, |life| (life.deliveries[1].program, life.deliveries[1].pops()))
    {
        let measure = if pops { "repeated-deliveries" } else { "repeated-claims" };
        report_jobs(
            calls,
            findings,
            (measure, program),
            &repeated,
            ["got", " that had been delivered before", REPEATED],
        );
    }
}

/// The jobs that a script has queued, and that were popped for a reply that never arrived. Such queues are not among the
/// `followed` ones, so a job counts only if its payload was an argument of exactly one call, and nobody got it later. That
/// spares the tokens with which scripts wake a consumer, and the jobs that a script queues again.
fn dropped_from_scripted_queues<'c, 'a>(
    calls: &'c Calls<'a>,
    followed: &BTreeSet<Bytes>,
) -> Vec<Life<'c, 'a>> {
    let mut lives = Vec::new();
    for pop in calls.all.iter().filter(|call| call.pops() && !call.is_lost() && is_reply_lost(calls, call)) {
        for job in pop.jobs_taken().into_iter().filter(|job| !followed.contains(&job.queue)) {
            let carries_job = |call: &&Call<'_>| {
                let is_received =
                    || call.answered.and(call.result()).is_some_and(|it| texts(it).contains(&&job.name));
                call.words.contains(&job.name) || is_received()
            };
            let carriers: Vec<&Call<'a>> = calls.all.iter().filter(carries_job).collect();
            if let [put] = carriers[..]
                && put.is_foreign_script()
                && put.is_confirmed
                && put.words.contains(&job.name)
            {
                let puts = vec![put];
                lives.push(Life {
                    job,
                    puts,
                    deliveries: Vec::new(),
                    dropped: Some(pop),
                    stranded: None,
                    missed: None,
                });
            }
        }
    }
    lives
}

/// Counts the events by which a job can be lost. One is judged if it has hit one of the `followed` queues, or is the pop of
/// a `dropped` job. The lost reply of a script that takes jobs is left to the checker of stranded jobs.
fn count_judged(
    calls: &Calls<'_>,
    followed: &BTreeSet<Bytes>,
    dropped: &[Life<'_, '_>],
    findings: &mut Findings,
) {
    let mut consumed = followed.clone();
    for call in calls.all.iter().filter(|call| call.is_write()) {
        consumed.extend(call.polled_queues());
        if call.is_foreign_script() && calls.script(call).is_some_and(|script| script.takes_jobs) {
            consumed.extend(call.keys.iter().cloned());
        }
    }
    for call in calls.all.iter().filter(|call| call.has_written) {
        let may_put = call.is_foreign_script() || !call.jobs_put().is_empty();
        let is_lost_put = may_put && call.is_confirmed && call.is_lost();
        let is_lost_pop = call.pops() && !call.is_lost() && is_reply_lost(calls, call);
        if !is_lost_put && !is_lost_pop {
            continue;
        }
        if let Some(queue) = call.keys.iter().find(|key| consumed.contains(*key)) {
            let is_reported = dropped.iter().any(|life| life.dropped.is_some_and(|pop| pop.id == call.id));
            findings.tallies.count(Question::Jobs, followed.contains(queue) || is_reported, 1);
        }
    }
}

/// Whether a fault has kept the reply from the program. A reply that was sent in the program's last second may only
/// have been under way, and does not count.
fn is_reply_lost(calls: &Calls<'_>, call: &Call<'_>) -> bool {
    let ended = calls.record.programs[call.program].ended;
    call.answered.is_none() && call.replied.is_some_and(|at| ended.since(at).as_secs() > 0)
}

/// Marks the jobs that were evicted with their queue:
///
/// 1. A put queues the job, and no failover or restart loses that write.
/// 2. No command takes the job.
/// 3. A later request finds the queue empty.
///
/// This proves an eviction only for lists and sorted sets that programs change by nothing but puts and takes
/// with known results. Any other write may have removed the job on purpose.
fn find_evicted<'c, 'a>(calls: &'c Calls<'a>, lives: &mut [Life<'c, 'a>]) {
    let mut empty_polls: BTreeMap<Key<'a>, Vec<&Call<'a>>> = BTreeMap::new();
    let mut edited = BTreeSet::new();
    for call in calls.all.iter().filter(|call| call.is_write()) {
        let is_of_stream = call.name.starts_with('x');
        let polled =
            if call.access == Access::Write && !is_of_stream { call.polled_queues() } else { Vec::new() };
        // A write such as FLUSHALL may have emptied any queue.
        if call.has_written && call.has_unknown_keys() {
            return;
        }
        let is_neither_put_nor_take = call.has_written && polled.is_empty() && call.jobs_put().is_empty();
        let has_unknown_result = call.reply.is_none() && !call.link.is_tapped;
        if is_neither_put_nor_take || has_unknown_result {
            edited.extend(call.all_keys());
        } else if call.result().is_some() && call.execution.fate == Fate::Kept && call.jobs_taken().is_empty()
        {
            for key in call.all_keys().take(polled.len()) {
                empty_polls.entry(key).or_default().push(call);
            }
        }
    }
    for life in
        lives.iter_mut().filter(|life| life.deliveries.is_empty() && life.dropped.or(life.stranded).is_none())
    {
        let put = life.puts[0];
        let key =
            put.all_keys().next().filter(|key| put.execution.fate == Fate::Kept && !edited.contains(key));
        let polls = key.and_then(|key| empty_polls.get(&key)).map_or(&[][..], Vec::as_slice);
        life.missed = polls.get(polls.partition_point(|poll| Some(poll.sent) <= put.replied)).copied();
    }
}

/// Reports as not judged the removals whose reply was lost and whose jobs this checker does not follow: SPOP,
/// or a read and a removal such as LRANGE with LTRIM.
fn name_other_consumers(calls: &Calls<'_>, findings: &mut Findings) {
    let mut unseen = BTreeSet::new();
    let mut doubts = Vec::new();
    for call in &calls.all {
        let is_unseen = call.result().is_some() && is_reply_lost(calls, call);
        let place = (call.program, call.connection, call.keys.first());
        match call.name {
            "lrange" | "zrange" | "zrangebyscore" | "smembers" if is_unseen => _ = unseen.insert(place),
            name if is_unseen && call.has_written && (name == "spop" || unseen.remove(&place)) => {
                doubts.push((
                    call.program,
                    "removal",
                    "of elements whose reply never arrived may have lost jobs",
                ));
            }
            _ => {}
        }
    }
    for ((program, noun, why), cases) in grouped(doubts, |doubt| *doubt) {
        findings.not_judged(program, cases.len(), noun, why);
        findings.tallies.count(Question::Jobs, false, cases.len());
    }
}

/// Reports as not judged the jobs that may never be done, although the server has handed them out.
/// The claims in `judged` are left out, because they are already reported as stranded.
fn name_unfinished(
    calls: &Calls<'_>,
    lives: &[Life<'_, '_>],
    judged: &BTreeSet<OpId>,
    findings: &mut Findings,
) {
    let stranded = lives.iter().filter(|life| life.deliveries.is_empty()).filter_map(|life| life.stranded);
    for (program, claims) in grouped(stranded.filter(|call| !judged.contains(&call.id)), |call| call.program)
    {
        findings.not_judged(
            program,
            claims.len(),
            "job",
            "claimed for a reply that never arrived, and not delivered again before the end",
        );
    }
    for program in 0..calls.record.programs.len() {
        // A worker that asks for the next job has finished the one before. So a crash can have interrupted only the job
        // of its last request.
        let last_poll = |crash| {
            calls
                .all
                .iter()
                .rfind(|it| it.program == program && it.sent <= crash && !it.polled_queues().is_empty())
        };
        let at_work: BTreeSet<OpId> = calls
            .crashes(program)
            .filter_map(last_poll)
            .map(|call| call.id)
            .filter(|id| !judged.contains(id))
            .collect();
        let count = lives
            .iter()
            .filter(|life| life.deliveries.last().is_some_and(|it| at_work.contains(&it.id)))
            .count();
        findings.not_judged(
            program,
            count,
            "job",
            "may be unfinished: taken last before a crash, and not delivered again",
        );
    }
}

fn report_jobs(
    calls: &Calls<'_>,
    findings: &mut Findings,
    (measure, program): (&'static str, usize),
    lives: &[&Life<'_, '_>],
    [verb, clause, conclusion]: [&'static str; 3],
) {
    let Life { job, puts, deliveries, dropped, missed, .. } = lives[0];
    let told = puts.iter().zip(["queues the job", "queues it again"]);
    let told = told
        .chain(deliveries.iter().zip(["gets the job", "gets it again"]))
        .chain(dropped.iter().zip(["removes the job"]))
        .chain(missed.iter().zip(["finds the queue empty"]));
    let mut steps = Vec::new();
    for (call, remark) in told {
        steps.push(calls.step(call, remark));
        steps.extend(calls.loss_of(call));
    }
    let last = deliveries.get(1).or(dropped.as_ref());
    let first = deliveries.first().map_or(program, |first| first.program);
    steps.extend(
        last.and_then(|last| calls.cause(last.execution.at, &[calls.machine(first), &puts[0].link.peer])),
    );
    findings.count(program, measure, lives.len());
    let others = if lives.iter().all(|life| life.job.queue == job.queue) { "" } else { " and other queues" };
    let title = format!(
        "{} {verb} {} of `{}`{others}{clause}",
        calls.machine(program),
        counted(lives.len(), "job"),
        shown(&job.queue)
    );
    let operations = lives.iter().map(|life| life.deliveries.get(1).unwrap_or(&life.puts[0]).id).collect();
    findings.report(Anomaly { measure, program, title, steps, conclusion, operations });
}

/// The keys from which some program takes jobs, unless a script of unknown meaning changes them.
fn queues(calls: &Calls<'_>, findings: &mut Findings) -> BTreeSet<Bytes> {
    // A move from a list to itself only rotates the list, and takes no job.
    let takes = calls
        .all
        .iter()
        .filter(|call| call.is_write() && !matches!(&call.keys[..], [from, to] if from == to));
    let mut queues: BTreeSet<Bytes> =
        takes.flat_map(|call| call.polled_queues().into_iter().chain(call.bullmq_queue(":id"))).collect();
    let scripts = calls.all.iter().filter(|call| call.has_written && call.is_foreign_script());
    // A list that programs push to may be a queue whose only consumer is a script.
    let mut filled: BTreeSet<&Bytes> = calls
        .all
        .iter()
        .filter(|call| matches!(call.name, "lpush" | "rpush"))
        .flat_map(|call| &call.keys)
        .collect();
    for (program, scripts) in grouped(scripts, |call| call.program) {
        // The filter uses `|` so that a key leaves both sets at once, and is not counted a second time.
        let count = scripts
            .iter()
            .flat_map(|call| &call.keys)
            .filter(|key| queues.remove(*key) | filled.remove(key))
            .count();
        // A script can also make up the names of its queues.
        let takes_jobs =
            scripts.iter().any(|call| calls.script(call).is_some_and(|script| script.takes_jobs));
        let why = "that a script changes, for lost or repeated jobs";
        findings.not_judged(program, count.max(takes_jobs.into()), "queue", why);
    }
    // Without a view of the server's end, it is unknown whether an unanswered pop has removed a job.
    let is_unseen = |call: &&Call<'_>| {
        !call.link.is_tapped
            && call.reply.is_none()
            && call.pops()
            && call.link.closed.is_some_and(|at| at < calls.record.stopped)
    };
    for (program, pops) in grouped(calls.all.iter().filter(is_unseen), |call| call.program) {
        findings.not_judged(program, pops.len(), "pop", "without a reply may have lost a job");
        findings.tallies.count(Question::Jobs, false, pops.len());
    }
    queues
}

/// Matches the takes of these queues with their puts, and returns what happened to each job.
fn lives<'c, 'a>(
    calls: &'c Calls<'a>,
    queues: &BTreeSet<Bytes>,
    retries: &BTreeSet<OpId>,
) -> Vec<Life<'c, 'a>> {
    // A put counts from its earliest possible time and a take from its latest, so that no job seems to be
    // taken before it was queued.
    let mut events = Vec::new();
    for call in calls.all.iter().filter(|call| !queues.is_empty() && call.is_write()) {
        events.extend(call.jobs_put().into_iter().map(|job| (Some(call.sent), false, job, call)));
        events.extend(call.jobs_taken().into_iter().map(|job| (call.replied, true, job, call)));
    }
    events.retain(|(_, _, job, _)| queues.contains(&job.queue));
    events.sort_by_key(|(at, is_take, ..)| (*at, *is_take));
    let mut lives: Vec<Life<'c, 'a>> = Vec::new();
    let mut names = BTreeMap::<_, Namesakes>::new();
    for (_, is_take, job, call) in events {
        let Namesakes { waiting, all } = names.entry((job.clone(), call.database, call.home)).or_default();
        // A job whose put was lost exists only in the term of that put. Otherwise a loss would be missed:
        // 1. A job is queued, and lost in a failover.
        // 2. An equal job is queued at the new primary, and delivered.
        // 3. The delivery is credited to the first job, which hides its loss.
        let is_there = |life: &usize| {
            lives[*life].puts.iter().any(|put| {
                !put.is_lost() || call.execution.term.is_none() || put.execution.term == call.execution.term
            })
        };
        if is_take {
            let is_dropped = !call.is_lost() && is_reply_lost(calls, call);
            // Nobody has got the job. Either the take was undone, or its reply was only under way at the end.
            if call.answered.is_none() && !is_dropped {
                continue;
            }
            let next = waiting.iter().position(is_there).and_then(|at| waiting.remove(at));
            // If no such job waits, the take repeats the delivery of an earlier one.
            let Some(life) = next.or_else(|| all.iter().copied().rfind(is_there)).map(|at| &mut lives[at])
            else {
                continue;
            };
            // The third word of XREADGROUP, XCLAIM and XAUTOCLAIM is the group.
            // Each consumer group gets every entry. The first one to get it is judged.
            let is_other_group = call.name.starts_with('x')
                && life.deliveries.first().is_some_and(|first| first.words.get(2) != call.words.get(2));
            match call.answered {
                None if call.pops() => life.dropped = Some(call),
                None => life.stranded = Some(call),
                Some(_) if is_other_group => {}
                Some(_) => life.deliveries.push(call),
            }
            continue;
        }
        // An equal payload is normally a new job, whose delivery is not a repetition. It is the same job if
        // BullMQ returns the ID of one that still waits, if the name is unique, or if the put is a retry.
        let is_same = |last: &usize| match call.access {
            Access::Script => waiting.back() == Some(last) && is_there(last),
            _ => job.has_identity() || retries.contains(&call.id),
        };
        match all.last().copied().filter(is_same) {
            Some(last) => lives[last].puts.push(call),
            None => {
                waiting.push_back(lives.len());
                all.push(lives.len());
                lives.push(Life {
                    job,
                    puts: vec![call],
                    deliveries: Vec::new(),
                    dropped: None,
                    stranded: None,
                    missed: None,
                });
            }
        }
    }
    lives
}
