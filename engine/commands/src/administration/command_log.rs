//! SLOWLOG and COMMANDLOG: slow commands, large requests and large replies. SLOWLOG stays empty in
//! simulation, which measures no durations. COMMANDLOG and its two additional logs come from Valkey.

use std::collections::VecDeque;

use squall_clock::{Nanos, Now};
use squall_resp::Args;

use super::monitor::is_secret;
use super::{ALL_NODES, COUNT, PLAIN, server};
use crate::config::Config;
use crate::session::Session;
use crate::table::{Argument, Command, Flag, Group, Row};
use crate::{CommandError, CommandResult, Context, command_info};

/// Of a client's name. The log does not count for `maxmemory`.
const NAME_BYTES_MAX: usize = 1_024;

/// One logged command.
pub struct LoggedCommand {
    pub id: u64,
    pub unix_seconds: u64,
    /// Microseconds for slow commands, bytes for large ones.
    pub amount: u64,
    pub arguments: Vec<Vec<u8>>,
    /// How many arguments the command had. The entry may have fewer.
    pub words: usize,
    pub peer: String,
    pub client_name: Vec<u8>,
}

/// The latest logged commands of one kind, newest first.
#[derive(Default)]
pub struct Log {
    entries: VecDeque<LoggedCommand>,
    next_id: u64,
    /// Of all commands that were ever logged.
    pub total_amount: u64,
    pub largest_amount: u64,
}

/// What is known of a command after it has completed.
pub(crate) struct FinishedCommand<'a> {
    pub row: &'a Row,
    pub args: Args<'a>,
    /// `None` if no clock is available.
    pub duration: Option<Nanos>,
    pub reply_bytes: usize,
    /// Called by a script. Such entries name no client.
    pub in_script: bool,
}

#[derive(Default)]
pub struct CommandLog {
    pub slow: Log,
    pub large_requests: Log,
    pub large_replies: Log,
}

impl FinishedCommand<'_> {
    /// Whether it was slow, whether its request was large, and whether its reply was.
    #[inline(always)]
    fn exceeded_thresholds(&self, config: &Config) -> [bool; 3] {
        let exceeds = |amount: u64, limit: i64| u64::try_from(limit).is_ok_and(|limit| amount >= limit);
        [
            self.duration
                .is_some_and(|duration| exceeds(duration.as_micros(), config.slowlog_log_slower_than_us)),
            exceeds(self.args.span_bytes() as u64, config.commandlog_request_larger_than_bytes),
            exceeds(self.reply_bytes as u64, config.commandlog_reply_larger_than_bytes),
        ]
    }
}

impl CommandLog {
    /// Logs the command if it exceeds a threshold.
    #[inline(always)]
    pub(crate) fn record_if_notable(
        &mut self,
        finished: &FinishedCommand<'_>,
        session: &Session,
        config: &Config,
        now: Now,
    ) {
        if !matches!(finished.exceeded_thresholds(config), [false, false, false]) {
            self.record(finished, session, config, now);
        }
    }

    #[cold]
    fn record(&mut self, finished: &FinishedCommand<'_>, session: &Session, config: &Config, now: Now) {
        if finished.row.command.flags.has(Flag::SkipSlowlog) {
            return;
        }
        let [is_slow, is_large, has_large_reply] = finished.exceeded_thresholds(config);
        let usec = finished.duration.map(Nanos::as_micros);
        let (request, reply) = (finished.args.span_bytes() as u64, finished.reply_bytes as u64);
        if is_slow {
            self.slow.push_entry(usec.unwrap_or(0), finished, session, config.slowlog_max_len, config, now);
        }
        if is_large {
            self.large_requests.push_entry(
                request,
                finished,
                session,
                config.commandlog_large_request_max_len,
                config,
                now,
            );
        }
        if has_large_reply {
            self.large_replies.push_entry(
                reply,
                finished,
                session,
                config.commandlog_large_reply_max_len,
                config,
                now,
            );
        }
    }

    fn by_type(&mut self, name: &[u8]) -> Result<&mut Log, CommandError> {
        match name.to_ascii_lowercase().as_slice() {
            b"slow" => Ok(&mut self.slow),
            b"large-request" => Ok(&mut self.large_requests),
            b"large-reply" => Ok(&mut self.large_replies),
            _ => {
                let line = "ERR type should be one of the following: slow, large-request, large-reply";
                Err(CommandError::line(line))
            }
        }
    }
}

impl Log {
    #[cold]
    fn push_entry(
        &mut self,
        amount: u64,
        finished: &FinishedCommand<'_>,
        session: &Session,
        len_max: u64,
        config: &Config,
        now: Now,
    ) {
        self.entries.push_front(LoggedCommand {
            id: self.next_id,
            unix_seconds: now.unix_seconds(),
            amount,
            arguments: truncated_arguments(finished.row, finished.args, config),
            words: finished.args.len(),
            peer: if finished.in_script { String::new() } else { session.peer_address.clone() },
            client_name: if finished.in_script {
                Vec::new()
            } else {
                session.name.iter().take(NAME_BYTES_MAX).copied().collect()
            },
        });
        self.next_id += 1;
        self.total_amount += amount;
        self.largest_amount = self.largest_amount.max(amount);
        self.entries.truncate(usize::try_from(len_max).unwrap_or(usize::MAX));
    }

    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// How many commands were ever logged.
    pub fn recorded(&self) -> u64 {
        self.next_id
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = &LoggedCommand> {
        self.entries.iter()
    }

    /// Removes all entries. Ids continue.
    fn reset(&mut self) {
        self.entries.clear();
    }
}

fn truncated_arguments(row: &Row, args: Args<'_>, config: &Config) -> Vec<Vec<u8>> {
    let args_max = config.slowlog_entry_words_max as usize;
    let bytes_max = usize::try_from(config.slowlog_entry_word_bytes_max).unwrap_or(usize::MAX);
    let kept = if args.len() > args_max { args_max - 1 } else { args.len() };
    let word = |index: usize| {
        let arg = args.at(index);
        if is_secret(row, args, index) {
            b"(redacted)".to_vec()
        } else if arg.len() > bytes_max {
            let more = format!("... ({} more bytes)", arg.len() - bytes_max);
            [&arg[..bytes_max], more.as_bytes()].concat()
        } else {
            arg.to_vec()
        }
    };
    let mut words: Vec<Vec<u8>> = (0..kept).map(word).collect();
    if kept < args.len() {
        words.push(format!("... ({} more arguments)", args.len() - kept).into_bytes());
    }
    words
}

const LOG: &[Flag] = &[Flag::Admin, Flag::Loading, Flag::Stale];
const SUM_OF_NODES: &[&str] =
    &["request_policy:all_nodes", "response_policy:agg_sum", "nondeterministic_output"];
const EACH_NODE: &[&str] = &["request_policy:all_nodes", "nondeterministic_output"];
const LINEAR: &str = "O(N) where N is the number of entries.";

pub(super) const SLOWLOG: Command = Command::container(
    "slowlog",
    &[
        server("get", -2, slowlog_get, LOG)
            .since("2.2.12")
            .complexity(LINEAR)
            .tips(EACH_NODE)
            .summary("Returns the latest entries, the newest first.")
            .arguments(&[COUNT]),
        server("help", 2, command_info::help, PLAIN).since("6.2.0").summary("Describes the subcommands."),
        server("len", 2, slowlog_len, LOG)
            .since("2.2.12")
            .tips(SUM_OF_NODES)
            .summary("Returns the number of entries."),
        server("reset", 2, slowlog_reset, LOG)
            .since("2.2.12")
            .complexity(LINEAR)
            .tips(ALL_NODES)
            .summary("Deletes all entries."),
    ],
)
.group(Group::Server)
.since("2.2.12")
.summary("A log of slow commands.");

const TYPE: Argument = Argument::one_of(
    "type",
    &[Argument::keyword("SLOW"), Argument::keyword("LARGE-REQUEST"), Argument::keyword("LARGE-REPLY")],
);

pub(super) const COMMANDLOG: Command = Command::container(
    "commandlog",
    &[
        server("get", 4, commandlog_get, LOG)
            .since("8.1.0")
            .complexity(LINEAR)
            .tips(EACH_NODE)
            .summary("Returns the latest entries of one log: slow, large-request or large-reply.")
            .arguments(&[Argument::integer("count"), TYPE]),
        server("help", 2, command_info::help, PLAIN).since("8.1.0").summary("Describes the subcommands."),
        server("len", 3, commandlog_len, LOG)
            .since("8.1.0")
            .tips(SUM_OF_NODES)
            .summary("Returns the number of entries of one log.")
            .arguments(&[TYPE]),
        server("reset", 3, commandlog_reset, LOG)
            .since("8.1.0")
            .complexity(LINEAR)
            .tips(ALL_NODES)
            .summary("Deletes all entries of one log.")
            .arguments(&[TYPE]),
    ],
)
.group(Group::Server)
.since("8.1.0")
.summary("Logs of slow commands, large requests and large replies.");

/// Entries that SLOWLOG GET returns without a count.
const COUNT_DEFAULT: usize = 10;

fn slowlog_get(context: &mut Context<'_>) -> CommandResult {
    let count = match context.args.len() {
        2 => COUNT_DEFAULT,
        3 => count(context.arg(2))?,
        _ => return Err(CommandError::Arity { command: "slowlog|get".into() }),
    };
    show(context, b"slow", count, true)
}

fn slowlog_len(context: &mut Context<'_>) -> CommandResult {
    context.reply.integer(context.engine.command_log.slow.len() as i64);
    Ok(())
}

fn slowlog_reset(context: &mut Context<'_>) -> CommandResult {
    context.engine.command_log.slow.reset();
    context.reply.ok();
    Ok(())
}

fn commandlog_get(context: &mut Context<'_>) -> CommandResult {
    let count = count(context.arg(2))?;
    show(context, context.args.at(3), count, false)
}

fn commandlog_len(context: &mut Context<'_>) -> CommandResult {
    let len = context.engine.command_log.by_type(context.args.at(2))?.len();
    context.reply.integer(len as i64);
    Ok(())
}

fn commandlog_reset(context: &mut Context<'_>) -> CommandResult {
    context.engine.command_log.by_type(context.args.at(2))?.reset();
    context.reply.ok();
    Ok(())
}

fn count(word: &[u8]) -> Result<usize, CommandError> {
    match squall_store::parse_i64(word) {
        Some(-1) => Ok(usize::MAX),
        Some(count) if count >= 0 => Ok(usize::try_from(count).unwrap_or(usize::MAX)),
        _ => Err(CommandError::line("ERR count should be greater than or equal to -1")),
    }
}

/// `has_argument_count`: whether entries end with the number of arguments, as in Redis. Valkey's COMMANDLOG has none.
fn show(context: &mut Context<'_>, name: &[u8], count: usize, has_argument_count: bool) -> CommandResult {
    let log = context.engine.command_log.by_type(name)?;
    let reply = &mut context.reply;
    reply.array(log.len().min(count));
    for entry in log.iter().take(count) {
        reply.array(if has_argument_count { 7 } else { 6 });
        reply.integer(entry.id as i64);
        reply.integer(entry.unix_seconds as i64);
        reply.integer(entry.amount as i64);
        reply.array(entry.arguments.len());
        for argument in &entry.arguments {
            reply.bulk(argument);
        }
        reply.bulk_str(&entry.peer);
        reply.bulk(&entry.client_name);
        if has_argument_count {
            reply.integer(entry.words as i64);
        }
    }
    Ok(())
}
