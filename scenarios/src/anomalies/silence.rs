//! Consumers and subscribers that are alive, but have not listened since a fault.

use squall_clock::{Mono, Nanos};
use squall_resp::Value;

use super::calls::{Call, Calls, grouped};
use super::findings::{Anomaly, Findings, Step};
use crate::excuses::Excuse;
use crate::measures::amount::Seconds;
use crate::traffic::consumers::{Consumer, consumers, patience};
use crate::traffic::shown;

const DEAD_CONNECTION: &str = "The program still waits on a connection that leads nowhere. A read \
    timeout, a PING or TCP keepalive would tell it.";
const REFUSED: &str = "The program tried to listen again, and did not get past that failure.";
const GIVEN_UP: &str = "The program is alive, but never asked again. Its output may show an error that \
    ended the loop or thread.";
const BUSY: &str = "The program met an error after its last job, and never asked again. If a job can take \
    this long, raise `within` of [recovery].";
/// A program that ends by itself gets this long to listen again, or as long as the trouble lasted, for its backoff.
const GRACE_MIN: Nanos = Nanos::from_secs(10);
const SLACK: Nanos = Nanos::from_secs(2);

pub(super) fn check(calls: &Calls<'_>, findings: &mut Findings) {
    let (record, orders) = (calls.record, calls.record.completed_orders.iter().map(|order| order.at));
    let Some(trouble) = orders.chain(record.first_fault()).min() else { return };
    let calm = calls.calm();
    for (number, program) in record.programs.iter().enumerate() {
        let is_held_up = record
            .injected_faults
            .iter()
            .any(|it| it.until.is_none() && it.machines == [program.machine.as_str()]);
        let (mut silent, mut doubtful) = (Vec::new(), Vec::new());
        for consumer in consumers(&program.traffic, calls.scenario, program.ended) {
            let expected_by = consumer.listened_until + consumer.longest_pause + SLACK;
            if expected_by < trouble || expected_by + consumer.longest_pause >= program.ended {
                continue;
            }
            if is_standby(calls, number, &consumer) {
                findings.excuses.grant(Excuse::StandbyConsumer, 1);
                continue;
            }
            let silence = program.ended.since(calm.max(consumer.listened_until));
            let is_long = silence >= patience(calls.scenario);
            let has_failed = consumer.was_cut_off || consumer.failed_attempt.is_some();
            let is_suspect = has_failed || has_stopped_in_trouble(calls, number, &consumer, expected_by);
            let had_time = is_long || silence >= GRACE_MIN.max(calm.since(consumer.listened_until));
            let is_proven =
                has_failed && is_long || is_suspect && had_time && missed(calls, &consumer).next().is_some();
            let is_busy =
                program.is_background && !program.traffic.commands[consumer.command].jobs_taken().is_empty();
            if is_proven && record.recovered.is_some() && !is_held_up {
                silent.push(consumer);
            } else if is_suspect || is_busy && missed(calls, &consumer).next().is_some() {
                doubtful.push(consumer);
            }
        }
        for group in grouped(silent, |consumer| consumer.is_subscriber).values() {
            findings.count(number, "silent-consumers", 1);
            findings.report(explain(calls, number, group, calm));
        }
        for group in grouped(doubtful, |consumer| consumer.is_subscriber).values() {
            let why = format!(
                "of {} stopped at {}; run it longer, with work for it, to see whether for good",
                names(group),
                calls.time(group[0].listened_until)
            );
            findings.not_judged(
                number,
                1,
                if group[0].is_subscriber { "subscriber" } else { "consumer" },
                &why,
            );
        }
    }
}

/// Whether it competes for a lock in vain, while another program listens in its place.
fn is_standby(calls: &Calls<'_>, number: usize, consumer: &Consumer) -> bool {
    let later = || calls.all.iter().rev().take_while(|call| call.sent > consumer.listened_until);
    let is_bid = |call: &Call<'_>| call.name == "setnx" || call.name == "set" && call.option("NX").is_some();
    let mut bids =
        later().filter(|call| call.program == number && is_bid(call)).filter_map(|call| call.result());
    let listens = |call: &Call<'_>| {
        call.polled_queues().contains(&consumer.name)
            || call.name.ends_with("subscribe") && call.words.contains(&consumer.name)
    };
    matches!(bids.next(), Some(Value::Null | Value::Integer(0)))
        && later().any(|call| call.program != number && listens(call))
}

/// Its last request went well. It may be done, or busy with a job, unless there is a sign of the opposite.
fn has_stopped_in_trouble(calls: &Calls<'_>, number: usize, consumer: &Consumer, expected_by: Mono) -> bool {
    let (program, stop) = (&calls.record.programs[number], consumer.listened_until);
    let (traffic, last) = (&program.traffic, &program.traffic.commands[consumer.command]);
    let link = &traffic.connections[last.connection];
    if consumer.is_subscriber || last.answered.is_none() {
        let mut active = calls
            .record
            .injected_faults
            .iter()
            .filter(|it| it.from <= stop && it.until.is_none_or(|end| stop <= end));
        return program.is_background
            && active.any(|it| it.machines.contains(&link.peer) || it.machines.contains(&program.machine));
    }
    let mut soon = traffic.commands[consumer.command..].iter().take_while(|it| it.sent <= expected_by);
    program.is_background && last.reply == Some(Value::Null)
        || link.broken.is_some_and(|at| at <= expected_by) && last.jobs_taken().is_empty()
        || soon.any(|it| {
            it.answered.is_none() && it.blocks_for.is_none() || it.error().is_some() && !it.is_routine_error()
        })
        || traffic.failed_dials.iter().any(|dial| (stop..=expected_by).contains(&dial.begun))
}

/// The messages or jobs that came for it later.
fn missed<'c, 'a>(calls: &'c Calls<'a>, consumer: &'c Consumer) -> impl Iterator<Item = &'c Call<'a>> {
    let later = &calls.all[calls.all.partition_point(|call| call.sent <= consumer.listened_until)..];
    let fits = |channel: &[u8]| {
        consumer.name.strip_suffix(b"*").map_or(channel == consumer.name, |start| channel.starts_with(start))
    };
    later.iter().filter(move |call| match consumer.is_subscriber {
        true => {
            call.name.ends_with("publish")
                && call.is_acknowledged()
                && call.words.get(1).is_some_and(|channel| fits(channel))
        }
        false => call.jobs_put().iter().any(|job| job.queue == consumer.name),
    })
}

fn names(group: &[Consumer]) -> String {
    let more = if group.len() > 1 { format!(" and {} more", group.len() - 1) } else { String::new() };
    format!("`{}`{more}", shown(&group[0].name))
}

fn explain(calls: &Calls<'_>, number: usize, group: &[Consumer], calm: Mono) -> Anomaly {
    let (program, consumer) = (&calls.record.programs[number], &group[0]);
    let (machine, stop) = (&program.machine, consumer.listened_until);
    let last = &program.traffic.commands[consumer.command];
    let link = &program.traffic.connections[last.connection];
    let is_unaware = consumer.was_cut_off
        && link.broken.is_none()
        && link.closed.is_none_or(|at| at + SLACK >= program.ended);
    let mut steps = vec![calls.step_at(number, consumer.command, "the last time that it listens")];
    steps.extend(calls.cause(link.broken.unwrap_or(stop).min(stop + SLACK), &[&link.peer, machine]));
    steps.extend(
        link.broken.map(|at| Step::event(at, machine, format!("loses its connection to {}", link.peer))),
    );
    steps.extend(consumer.failed_attempt.map(|position| calls.step_at(number, position, "its last attempt")));
    let remark = format!("one of {} that {machine} does not get", missed(calls, consumer).count());
    let example =
        missed(calls, consumer).find(|call| call.sent > calm).or_else(|| missed(calls, consumer).next());
    steps.extend(example.map(|call| calls.step(call, &remark)));
    let end = format!(
        "still does not listen, {} after the last fault or failover",
        Seconds(program.ended.since(calm))
    );
    steps.push(Step::event(program.ended, machine, end));
    let what =
        if consumer.is_subscriber { "has had no subscription to" } else { "has not listened for jobs of" };
    Anomaly {
        measure: "silent-consumers",
        program: number,
        title: format!("{machine} fell silent: it {what} {} since {}", names(group), calls.time(stop)),
        operations: steps.iter().filter_map(|step| step.operation).collect(),
        steps,
        conclusion: match consumer.failed_attempt {
            Some(_) => REFUSED,
            None if is_unaware => DEAD_CONNECTION,
            None if !last.jobs_taken().is_empty() => BUSY,
            None => GIVEN_UP,
        },
    }
}
