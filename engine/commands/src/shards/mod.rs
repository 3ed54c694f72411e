//! Makes the shards of a server one server to its clients. The proxy takes requests to their data. This module has what
//! concerns the process:
//!
//! - `commands`: those about clients, statistics and settings;
//! - `settings`: changes, which the first shard puts in order;
//! - `info`, `statistics`: the figures of all shards as one; `memory`: one `maxmemory`.

mod commands;
pub mod info;
pub mod memory;
pub mod settings;
mod statistics;

use bytes::Bytes;

pub(crate) use self::commands::wrap_handlers;
pub use self::statistics::{discount_link, discount_links};
pub use crate::state::command_log::LogSummary;
pub use crate::state::latency::LatencyMonitor;
use crate::state::releases::HeldReply;
use crate::state::siblings::{Answer, Asker, Body, Question, Survey};
pub use crate::state::siblings::{SHARD_HOST, ShardMessage};
use crate::{Engine, NodeControl, memcached, tracking};

/// What the page of metrics shows of a server.
pub struct Figures {
    pub info: String,
    pub latency: LatencyMonitor,
    pub logs: LogSummary,
}

/// What all shards together have answered to a request at `metrics-port`.
pub enum Finding {
    Figures(Box<Figures>),
    Ready,
    /// With the cause.
    NotReady(String),
}

/// Asks for the figures, which [`receive`] returns later.
pub fn ask_for_figures(engine: &mut Engine, node: &mut dyn NodeControl) {
    let question = Question::Info(vec![Bytes::from_static(b"info"), Bytes::from_static(b"everything")]);
    let own = answer(engine, node, &question);
    engine.siblings.ask(&engine.config, Asker::Metrics, question, own);
}

/// Asks all shards for their reply to READY. [`receive`] returns the verdict later.
pub fn ask_for_readiness(engine: &mut Engine, node: &mut dyn NodeControl) {
    let own = answer(engine, node, &Question::Readiness);
    engine.siblings.ask(&engine.config, Asker::Readiness, Question::Readiness, own);
}

/// Takes a message of the shard `from`.
pub fn receive(
    engine: &mut Engine,
    node: &mut dyn NodeControl,
    from: u16,
    message: ShardMessage,
) -> Option<Finding> {
    match message.0 {
        Body::Ask(survey, question @ Question::Change(_)) => {
            engine.siblings.postponed.push_back((from, survey, question));
            apply_changes(engine, node);
        }
        Body::Ask(survey, Question::Readiness) => {
            engine.siblings.readiness_checks.push((from, survey));
            tell_readiness(engine, node);
        }
        Body::Ask(survey, question) => respond(engine, node, (from, survey, question)),
        Body::Answer(number, answer) => {
            let answers = &mut engine.siblings.surveys.get_mut(&number)?.answers;
            answers.insert(from, *answer);
            if answers.len() == usize::from(engine.config.shard?.count) {
                let survey = engine.siblings.surveys.remove(&number)?;
                return finish(engine, node, survey);
            }
        }
        Body::Usage(usage, orders) => memory::note_usage(engine, from, usage, &orders),
        Body::Evict => memory::evict(engine),
        Body::Invalidate { client, target, .. } if !engine.clients.contains(target) => {
            engine.siblings.send(from, Body::RedirectionBroken { client, target })
        }
        Body::Invalidate { target, keys, .. } => {
            tracking::invalidate_at(engine, target, true, &tracking::Invalidation::of(keys.as_deref()))
        }
        Body::RedirectionBroken { client, target } => {
            if engine.data.tracking.options(client)?.redirect == Some(target) {
                tracking::break_redirection(engine, client, target);
            }
        }
    }
    None
}

/// Gives the changes of other shards their effect, unless a script is running.
pub fn apply_changes(engine: &mut Engine, node: &mut dyn NodeControl) {
    while !engine.scripts.is_suspended()
        && let Some(asked) = engine.siblings.postponed.pop_front()
    {
        respond(engine, node, asked);
    }
}

/// Answers the other shards' questions for readiness, unless clients wait for a script.
pub fn tell_readiness(engine: &mut Engine, node: &mut dyn NodeControl) {
    if !engine.clients_wait_for_script() {
        for (from, survey) in std::mem::take(&mut engine.siblings.readiness_checks) {
            respond(engine, node, (from, survey, Question::Readiness));
        }
    }
}

fn respond(
    engine: &mut Engine,
    node: &mut dyn NodeControl,
    (to, survey, question): (u16, Option<u64>, Question),
) {
    let answer = answer(engine, node, &question);
    let Some(survey) = survey else { return };
    let body = Body::Answer(survey, Box::new(answer));
    match engine.releases.take_fresh() {
        true => engine.releases.hold(HeldReply::ToShard(to, body)),
        false => engine.siblings.send(to, body),
    }
}

fn answer(engine: &mut Engine, node: &mut dyn NodeControl, question: &Question) -> Answer {
    let mut answer = Answer::default();
    match question {
        Question::Command(request) => answer.reply = commands::reply_to(engine, node, request),
        Question::Readiness => {
            answer.reply = commands::reply_to(engine, node, &[Bytes::from_static(b"ready")])
        }
        Question::Info(request) => {
            discount_links(engine);
            answer.reply = commands::reply_to(engine, node, request);
            (answer.latency, answer.logs) = (engine.latency_monitor.clone(), engine.command_log.summary());
        }
        Question::Figures => {
            answer.latency = engine.latency_monitor.clone();
            answer.denials = engine.acl.log.entries.iter().cloned().collect();
        }
        Question::MemcachedStatistics(group) => {
            discount_links(engine);
            answer.statistics = memcached::statistics::of_shard(engine, group);
        }
        Question::Change(change) => settings::apply(engine, node, change),
    }
    answer
}

fn finish(engine: &mut Engine, node: &mut dyn NodeControl, survey: Survey) -> Option<Finding> {
    let answers: Vec<Answer> = survey.answers.into_values().collect();
    let client = match survey.asker {
        Asker::Metrics => return Some(Finding::Figures(Box::new(info::figures(engine, &answers)))),
        Asker::Readiness => return Some(commands::merge_readiness(&answers)),
        Asker::Command(ticket, request) => {
            let protocol = engine.clients.get(ticket.client)?.session.protocol;
            let output = commands::merge(engine, node, &request, protocol, &answers);
            engine.clients.complete(ticket, |reply| reply.output().append(output))
        }
        Asker::Change(ticket) => {
            let own = &answers[usize::from(engine.config.shard?.index)];
            engine.clients.complete(ticket, |reply| reply.raw(&own.reply))
        }
        Asker::Memcached(client, to) => engine.clients.complete(client.into(), |reply| {
            to.put_statistics(&statistics::memcached(&answers), reply.output())
        }),
    };
    engine.clients.mark_unflushed(client?);
    None
}
