//! The logs of slow commands, large requests and large replies.

use std::collections::VecDeque;

use squall_clock::{Nanos, Now};
use squall_resp::Args;

use crate::table::{Flag, Row};
use crate::{CommandError, Config, Session};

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

/// The lengths of the logs, for metrics.
#[derive(Clone, Copy, Default, PartialEq, Debug)]
pub struct LogSummary {
    pub slow: usize,
    pub large_requests: usize,
    pub large_replies: usize,
    /// How many slow commands there have been.
    pub slow_total: u64,
    /// The time and the duration of the last one.
    pub last_slow: Option<(u64, u64)>,
}

impl LogSummary {
    pub(crate) fn and(self, other: LogSummary) -> LogSummary {
        LogSummary {
            slow: self.slow + other.slow,
            large_requests: self.large_requests + other.large_requests,
            large_replies: self.large_replies + other.large_replies,
            slow_total: self.slow_total + other.slow_total,
            last_slow: self.last_slow.max(other.last_slow),
        }
    }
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
    pub fn summary(&self) -> LogSummary {
        LogSummary {
            slow: self.slow.len(),
            large_requests: self.large_requests.len(),
            large_replies: self.large_replies.len(),
            slow_total: self.slow.next_id,
            last_slow: self.slow.entries.front().map(|entry| (entry.unix_seconds, entry.amount)),
        }
    }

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
        let usec = finished.duration.map_or(0, Nanos::as_micros);
        let (request, reply) = (finished.args.span_bytes() as u64, finished.reply_bytes as u64);
        let logs = [
            (&mut self.slow, usec, config.slowlog_max_len),
            (&mut self.large_requests, request, config.commandlog_large_request_max_len),
            (&mut self.large_replies, reply, config.commandlog_large_reply_max_len),
        ];
        for ((log, amount, len_max), is_exceeded) in
            logs.into_iter().zip(finished.exceeded_thresholds(config))
        {
            if is_exceeded {
                log.push_entry(amount, finished, session, len_max, config, now);
            }
        }
    }

    /// Appends the entries that a private engine has logged for a request of `session`.
    pub(crate) fn append(&mut self, other: CommandLog, session: &Session, config: &Config) {
        self.slow.append(other.slow, session, config.slowlog_max_len);
        self.large_requests.append(other.large_requests, session, config.commandlog_large_request_max_len);
        self.large_replies.append(other.large_replies, session, config.commandlog_large_reply_max_len);
    }

    pub(crate) fn by_type(&mut self, name: &[u8]) -> Result<&mut Log, CommandError> {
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

    fn append(&mut self, other: Log, session: &Session, len_max: u64) {
        for mut entry in other.entries.into_iter().rev() {
            entry.id += self.next_id;
            // The commands of a script name no client.
            if !entry.peer.is_empty() {
                entry.peer.clone_from(&session.peer_address);
                entry.client_name = session.name.iter().take(NAME_BYTES_MAX).copied().collect();
            }
            self.entries.push_front(entry);
            self.entries.truncate(usize::try_from(len_max).unwrap_or(usize::MAX));
        }
        self.next_id += other.next_id;
        self.total_amount += other.total_amount;
        self.largest_amount = self.largest_amount.max(other.largest_amount);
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
    pub(crate) fn reset(&mut self) {
        self.entries.clear();
    }
}

fn truncated_arguments(row: &Row, args: Args<'_>, config: &Config) -> Vec<Vec<u8>> {
    let args_max = config.slowlog_entry_words_max as usize;
    let bytes_max = usize::try_from(config.slowlog_entry_word_bytes_max).unwrap_or(usize::MAX);
    let kept = if args.len() > args_max { args_max - 1 } else { args.len() };
    let word = |index: usize| {
        let arg = args.at(index);
        if row.is_secret(args, index) {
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
