//! The commands that one shard answers for all. Their handlers are wrapped, so that a server with one shard pays nothing.

use std::sync::OnceLock;

use bytes::Bytes;
use squall_resp::{Output, OwnedArgs, Protocol, Reply, Value, decode};

use super::{Finding, info, settings, statistics};
use crate::administration::health::NOT_READY;
use crate::context::ServerHandler;
use crate::state::releases::HeldReply;
use crate::state::siblings::{Answer, Asker, Body, Change, Question};
use crate::table::{Row, Scope};
use crate::{CommandError, CommandResult, Context, Engine, Handler, NodeControl, Session};

const NOT_AT_FIRST: &str = "ERR With 'shards' above 1 this runs at the first one. Send it to 'port' when the server is \
    ready, and not in a transaction with keys";

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    /// Runs at each shard, and the replies are merged.
    Merged,
    Info,
    /// Runs here, on the figures of all shards.
    OnFigures,
    /// Runs at the first shard, which passes the change on, unless the parameters are shared settings of the cluster.
    Parameters,
    /// Reads or writes a file of the server.
    File,
}

fn kind_of(row: &Row) -> Option<Kind> {
    Some(match row.full_name.as_str() {
        "client|list" | "client|kill" | "client|unblock" | "ready" | "memory|stats" => Kind::Merged,
        "info" => Kind::Info,
        "config|set" => Kind::Parameters,
        "config|rewrite" | "acl|load" | "acl|save" => Kind::File,
        name if name == "acl|log" || name.starts_with("latency|") => Kind::OnFigures,
        _ => return None,
    })
}

pub(crate) fn wrap_handlers(engine: &mut Engine) {
    static WRAPPED: OnceLock<Vec<ServerHandler>> = OnceLock::new();
    engine.handlers = WRAPPED.get_or_init(|| {
        let mut handlers = engine.plain_handlers.to_vec();
        for row in engine.table.rows() {
            if let (Handler::Server(id), Some(_)) = (row.command.handler, kind_of(row)) {
                handlers[id] = run_for_server;
            }
        }
        handlers
    });
}

fn row_of(context: &Context<'_>) -> &'static Row {
    context.engine.table.row_of(context.args).expect("the request has been admitted")
}

fn run_here(context: &mut Context<'_>) -> CommandResult {
    let Handler::Server(id) = row_of(context).command.handler else { unreachable!("only these are wrapped") };
    context.engine.plain_handlers[id](context)
}

/// Runs the command here, and returns its reply instead of sending it.
fn capture(context: &mut Context<'_>, protocol: Protocol) -> (CommandResult, Answer) {
    let (Context { engine, session, args, node, .. }, mut output) = (context, Output::new());
    let reply = Reply::new(&mut output, protocol);
    let result = run_here(&mut Context { engine, session, reply, args: *args, node: *node });
    if let Err(error) = &result {
        Reply::new(&mut output, protocol).error_bytes(&error.text());
    }
    (result, Answer { reply: output.contiguous().to_vec(), ..Answer::default() })
}

fn run_for_server(context: &mut Context<'_>) -> CommandResult {
    let (row, session) = (row_of(context), &*context.session);
    let (kind, shard) = kind_of(row).zip(context.engine.config.shard).expect("the handler is wrapped");
    let is_of_server = session.frontend.uses_proxy() || session.frontend.is_link() && session.is_shard_link();
    let is_for_first = Scope::of(row, context.args) == Some(Scope::First);
    let request: Vec<Bytes> = context.args.iter().map(Bytes::copy_from_slice).collect();
    let (question, own) = match kind {
        // The proxy of a cluster asks all nodes, and so the first shard too.
        Kind::File
            if shard.index != 0 && session.frontend.runs_anywhere() && knows_first_shard(context.engine) =>
        {
            context.reply.ok();
            return Ok(());
        }
        _ if shard.index != 0 && (kind == Kind::File || is_for_first && is_of_server) => {
            return Err(CommandError::line(NOT_AT_FIRST));
        }
        Kind::File => return run_here(context),
        _ if !is_of_server => return run_here(context),
        Kind::Parameters if is_for_first => return set_parameters(context),
        Kind::Parameters => return run_here(context),
        // Scripts read the version from it.
        Kind::Info if context.engine.data.caller.in_script => return run_here(context),
        _ if context.engine.data.caller.in_script => return Err(row.unsupported_with_shards(" in a script")),
        Kind::Merged if row.full_name == "ready" => (Question::Readiness, None),
        Kind::Merged => (Question::Command(request.clone()), Some(capture(context, Protocol::Resp2).1)),
        Kind::Info => (Question::Info(request.clone()), None),
        Kind::OnFigures => (Question::Figures, None),
    };
    let own = own.unwrap_or_else(|| super::answer(context.engine, context.node, &question));
    let asker = Asker::Command(context.session.ticket(), request.clone());
    ask(context, asker, question, own);
    if kind == Kind::OnFigures && request.iter().take(3).any(|word| word.eq_ignore_ascii_case(b"reset")) {
        reply_to(context.engine, context.node, &request);
        context
            .engine
            .siblings
            .broadcast(&context.engine.config, &Body::Ask(None, Question::Command(request)));
    }
    Ok(())
}

fn knows_first_shard(engine: &Engine) -> bool {
    let first = (engine.node_status.own_host.clone(), engine.config.port_of_shard(0));
    engine.routing.as_ref().is_some_and(|routing| routing.other_nodes.contains(&first))
}

/// Runs CONFIG SET at the first shard. The reply waits until the others have the new values.
fn set_parameters(context: &mut Context<'_>) -> CommandResult {
    settings::check_parameters(&context.engine.config, context.args)?;
    let (result, own) = capture(context, context.reply.protocol());
    if result.is_ok() && context.session.blocked.is_none() {
        ask(context, Asker::Change(context.session.ticket()), Question::Change(Change::Barrier), own);
    }
    result
}

/// The client gets its reply when all have answered, if it can wait for that.
fn ask(context: &mut Context<'_>, asker: Asker, question: Question, own: Answer) {
    let Context { engine, session, reply, .. } = context;
    if session.suppresses_replies() || session.close_after_reply || engine.data.caller.in_script {
        reply.raw(&own.reply);
        engine.siblings.broadcast(&engine.config, &Body::Ask(None, question));
    } else {
        session.reply_later();
        match engine.config.shard.filter(|_| engine.releases.take_fresh()) {
            // This shard's own answer reaches the survey like those of the others.
            Some(shard) => {
                let survey = engine.siblings.begin_survey(&engine.config, asker, question);
                engine.releases.hold(HeldReply::ToShard(shard.index, Body::Answer(survey, Box::new(own))));
            }
            None => engine.siblings.ask(&engine.config, asker, question, own),
        }
    }
}

/// Lets `run` work for no client. The request has been admitted and counted where it came in.
fn without_client(
    engine: &mut Engine,
    node: &mut dyn NodeControl,
    (request, protocol): (&[Bytes], Protocol),
    run: impl FnOnce(&mut Context<'_>) -> CommandResult,
) -> Output {
    let request = OwnedArgs::from_slices(&request.iter().map(|word| &word[..]).collect::<Vec<_>>());
    let session = &mut Session::shard_link(engine.clients.next_link_id(), String::new(), engine.data.now);
    let mut output = Output::new();
    let reply = Reply::new(&mut output, protocol);
    if let Err(error) = run(&mut Context { engine, session, reply, args: request.as_args(), node }) {
        Reply::new(&mut output, protocol).error_bytes(&error.text());
    }
    output
}

pub(super) fn reply_to(engine: &mut Engine, node: &mut dyn NodeControl, request: &[Bytes]) -> Vec<u8> {
    without_client(engine, node, (request, Protocol::Resp2), run_here).contiguous().to_vec()
}

/// The reply of the server, from the answers of its shards.
pub(super) fn merge(
    engine: &mut Engine,
    node: &mut dyn NodeControl,
    request: &[Bytes],
    protocol: Protocol,
    answers: &[Answer],
) -> Output {
    without_client(engine, node, (request, protocol), |context| {
        let row = row_of(context);
        let result = match kind_of(row) {
            Some(Kind::OnFigures) => run_on_figures(context, answers),
            _ => merge_replies(context, answers),
        };
        result.inspect_err(|error| {
            context.engine.stats.command_mut(row.id).failed += 1;
            context.engine.stats.count_error(&error.text());
        })
    })
}

fn run_on_figures(context: &mut Context<'_>, answers: &[Answer]) -> CommandResult {
    let denials = statistics::denials(answers, &context.engine.config);
    let latency = std::mem::replace(&mut context.engine.latency_monitor, statistics::latency(answers));
    let log = std::mem::replace(&mut context.engine.acl.log, denials);
    let result = run_here(context);
    (context.engine.latency_monitor, context.engine.acl.log) = (latency, log);
    result
}

/// The error that the server gives, among the replies of its shards.
fn first_error(values: &[Value]) -> Option<&String> {
    // A drained shard passes its clients on.
    let is_drained =
        |it: &Value| matches!(it, Value::Error(error) if error.ends_with(crate::Trouble::DRAINED));
    values
        .iter()
        .filter(|it| !is_drained(it) || values.iter().all(is_drained))
        .find_map(|it| if let Value::Error(error) = it { Some(error) } else { None })
}

/// The verdict on the server, from the replies of its shards to READY.
pub(super) fn merge_readiness(answers: &[Answer]) -> Finding {
    let values: Vec<Value> = answers.iter().filter_map(Answer::value).collect();
    match first_error(&values) {
        Some(error) => Finding::NotReady(error.trim_start_matches(NOT_READY).to_owned()),
        None => Finding::Ready,
    }
}

fn merge_replies(context: &mut Context<'_>, answers: &[Answer]) -> CommandResult {
    let values: Vec<Value> = answers.iter().filter_map(Answer::value).collect();
    match (row_of(context).command.name, first_error(&values)) {
        // One shard has the client with that address.
        ("kill", _) if values.iter().any(|it| matches!(it, Value::Simple(_))) => context.reply.ok(),
        (_, Some(error)) => return Err(CommandError::line(error.clone())),
        ("info", _) => context.reply.verbatim("txt", &info::figures(context.engine, answers).info),
        ("list", _) => {
            let text: String = answers.iter().map(Answer::text).collect();
            let mut lines: Vec<&str> = text.split_inclusive('\n').collect();
            lines.sort_by_cached_key(|line| line.split(['=', ' ']).nth(1)?.parse::<u64>().ok());
            context.reply.verbatim("txt", &lines.concat());
        }
        ("stats", _) => statistics::memory(&values, &mut context.reply),
        ("ready", _) => context.reply.ok(),
        _ => context.reply.integer(values.iter().map(statistics::integer).sum()),
    }
    Ok(())
}

impl Answer {
    fn value(&self) -> Option<Value> {
        Some(decode(&self.reply).ok()??.0)
    }

    pub(super) fn text(&self) -> String {
        match self.value() {
            Some(Value::Bulk(text)) => String::from_utf8_lossy(&text).into_owned(),
            _ => String::new(),
        }
    }
}
