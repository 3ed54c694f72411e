//! Jobs that were lost, or delivered twice. A job is lost if its put is, or if the server popped it for a reply that
//! never arrived.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use squall_sim::checkers::check_deliveries;
use squall_sim::{Action, Answer, FinalData, OpId, Outcome};

use super::calls::{Call, Calls, add_operation, grouped};
use super::findings::{Anomaly, Findings, counted};
use crate::traffic::queues::Job;
use crate::traffic::{Access, shown};

const LOST_PUT: &str = "The job was acknowledged, but no consumer got it before the node's data was \
    lost. WAIT or a replication group protects it in a failover, and `appendfsync always` in a restart.";
const LOST_POP: &str = "A pop removes the job even if its reply is lost. BLMOVE and consumer groups keep \
    it until the consumer confirms it.";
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
}

/// The jobs with one name in one queue, by their positions.
#[derive(Default)]
struct Namesakes {
    waiting: VecDeque<usize>,
    all: Vec<usize>,
}

pub(super) fn check(calls: &Calls<'_>, retries: &BTreeSet<OpId>, findings: &mut Findings) {
    let lives = lives(calls, &queues(calls, findings), retries);
    name_unfinished(calls, &lives, findings);
    let (mut history, mut data, mut by_put) = (Vec::new(), FinalData::default(), BTreeMap::new());
    for life in &lives {
        let (put, is_acknowledged) = (life.puts[0], life.puts.iter().any(|put| put.is_confirmed));
        findings.count(put.program, "acknowledged-jobs", usize::from(is_acknowledged));
        life.deliveries.iter().take(1).for_each(|first| findings.count(first.program, "deliveries", 1));
        let (key, outcome) = (
            by_put.len().to_string(),
            if is_acknowledged { Outcome::Done(Answer::Acknowledged) } else { Outcome::Pending },
        );
        let id = add_operation(&mut history, key.clone(), Action::Put, (put.sent, put.answered), outcome);
        for take in &life.deliveries {
            // As a pop, so that the checker names a repeated claim, too.
            add_operation(
                &mut history,
                key.clone(),
                Action::Pop,
                (take.sent, take.answered),
                Outcome::Done(Answer::Taken(Some(id))),
            );
        }
        let is_queued =
            life.puts.iter().filter(|put| !put.is_lost()).count() > usize::from(life.dropped.is_some());
        data.undelivered.insert(key, Vec::from_iter(is_queued.then_some(id)));
        by_put.insert(OpId(id), life);
    }
    let report = check_deliveries(&history, &data);
    let missing = report.missing.iter().map(|id| by_put[id]);
    for ((program, is_dropped), lost) in
        grouped(missing, |life| (life.dropped.unwrap_or(life.puts[0]).program, life.dropped.is_some()))
    {
        let verb = if is_dropped { "popped but never got" } else { "queued and lost" };
        report_jobs(
            calls,
            findings,
            ("missing-deliveries", program),
            &lost,
            [verb, "", if is_dropped { LOST_POP } else { LOST_PUT }],
        );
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

/// Jobs that may never be done, although the server has handed them out.
fn name_unfinished(calls: &Calls<'_>, lives: &[Life<'_, '_>], findings: &mut Findings) {
    let stranded = lives.iter().filter(|life| life.deliveries.is_empty()).filter_map(|life| life.stranded);
    for (program, claims) in grouped(stranded, |call| call.program) {
        findings.not_judged(
            program,
            claims.len(),
            "job",
            "claimed for a reply that never arrived, and not delivered again before the end",
        );
    }
    for program in 0..calls.record.programs.len() {
        let last_poll = |crash| {
            calls
                .all
                .iter()
                .rfind(|it| it.program == program && it.sent <= crash && !it.polled_queues().is_empty())
        };
        let at_work: BTreeSet<OpId> =
            calls.crashes(program).filter_map(last_poll).map(|call| call.id).collect();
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
    let Life { job, puts, deliveries, dropped, .. } = lives[0];
    let told = puts.iter().zip(["queues the job", "queues it again"]);
    let told = told
        .chain(deliveries.iter().zip(["gets the job", "gets it again"]))
        .chain(dropped.iter().zip(["removes the job"]));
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
    let takes = calls
        .all
        .iter()
        .filter(|call| call.is_write() && !matches!(&call.keys[..], [from, to] if from == to));
    let mut queues: BTreeSet<Bytes> =
        takes.flat_map(|call| call.polled_queues().into_iter().chain(call.bullmq_queue(":id"))).collect();
    let scripts = calls.all.iter().filter(|call| {
        call.access == Access::Script && call.has_written && call.bullmq_queue(":meta").is_none()
    });
    let mut filled: BTreeSet<&Bytes> = calls
        .all
        .iter()
        .filter(|call| matches!(call.name, "lpush" | "rpush"))
        .flat_map(|call| &call.keys)
        .collect();
    for (program, scripts) in grouped(scripts, |call| call.program) {
        let count = scripts
            .iter()
            .flat_map(|call| &call.keys)
            .filter(|key| queues.remove(*key) | filled.remove(key))
            .count();
        findings.not_judged(
            program,
            count,
            "queue",
            "that a script changes, for jobs lost or delivered twice",
        );
    }
    let is_unseen = |call: &&Call<'_>| {
        !call.link.is_tapped
            && call.reply.is_none()
            && call.pops()
            && call.link.closed.is_some_and(|at| at < calls.record.stopped)
    };
    for (program, pops) in grouped(calls.all.iter().filter(is_unseen), |call| call.program) {
        findings.not_judged(program, pops.len(), "pop", "without a reply may have lost a job");
    }
    queues
}

fn lives<'c, 'a>(
    calls: &'c Calls<'a>,
    queues: &BTreeSet<Bytes>,
    retries: &BTreeSet<OpId>,
) -> Vec<Life<'c, 'a>> {
    let mut events = Vec::new();
    for call in calls.all.iter().filter(|call| !queues.is_empty() && call.is_write()) {
        events.extend(call.jobs_put().into_iter().map(|job| (Some(call.sent), false, job, call)));
        events.extend(call.jobs_taken().into_iter().map(|job| (call.replied, true, job, call)));
    }
    events.retain(|(_, _, job, _)| queues.contains(&job.queue));
    events.sort_by_key(|(at, is_take, ..)| (*at, *is_take));
    let (mut lives, mut names) = (Vec::<Life<'c, 'a>>::new(), BTreeMap::<_, Namesakes>::new());
    for (_, is_take, job, call) in events {
        let Namesakes { waiting, all } = names.entry((job.clone(), call.database, call.home)).or_default();
        let is_there = |life: &usize| {
            lives[*life].puts.iter().any(|put| {
                !put.is_lost() || call.execution.term.is_none() || put.execution.term == call.execution.term
            })
        };
        if is_take {
            // A reply that is under way when the program ends is not lost by a fault.
            let is_dropped = !call.is_lost()
                && call
                    .replied
                    .is_some_and(|at| calls.record.programs[call.program].ended.since(at).as_secs() > 0);
            if call.answered.is_none() && !is_dropped {
                continue;
            }
            let next = waiting.iter().position(is_there).and_then(|at| waiting.remove(at));
            let Some(life) = next.or_else(|| all.iter().copied().rfind(is_there)).map(|at| &mut lives[at])
            else {
                continue;
            };
            // Each consumer group gets every entry. The first one to get it is judged.
            let is_other_group = call.name.starts_with('x')
                && life.deliveries.first().is_some_and(|first| first.words.get(2) != call.words.get(2));
            match call.answered {
                None if call.pops() => life.dropped = Some(call),
                None => life.stranded = Some(call),
                Some(_) => life.deliveries.extend((!is_other_group).then_some(call)),
            }
            continue;
        }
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
                });
            }
        }
    }
    lives
}
