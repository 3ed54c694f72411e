//! The log, in Redis's format (`pid:role DD Mon YYYY HH:MM:SS.mmm level message`, local time) or in Valkey's other
//! formats (`log-format`, `log-timestamp-format`). It goes to standard output or to `logfile`, and also to the system
//! log with `syslog-enabled`. Lines are `tracing` events, so that lines of libraries appear among them.
#![allow(clippy::disallowed_methods, reason = "the log is the process's own file")]

use std::fmt::{self, Write as _};
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};

use jiff::Timestamp;
use jiff::tz::TimeZone;
use squall_driver::LogLine;
use squall_node::config::{LogFormat, LogTimestampFormat};
use squall_node::{Config, LogLevel};
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

use crate::system_log::SystemLog;

/// Whether somebody waits at standard error for the reason why the server does not start.
static COPIES_WARNINGS: AtomicBool = AtomicBool::new(false);

static LAST_COPY: Mutex<String> = Mutex::new(String::new());

/// Sets the format of later lines.
static FORM: Mutex<Form> = Mutex::new(LEGACY);
const LEGACY: Form = Form { lines: LogFormat::Legacy, times: LogTimestampFormat::Legacy };

static LOG_FILE: OnceLock<String> = OnceLock::new();

#[derive(Clone, Copy)]
struct Form {
    lines: LogFormat,
    times: LogTimestampFormat,
}

/// Sets up the log. An error is reported now and not with the first line. Without `logfile`, lines go to standard
/// output.
pub fn open(config: &Config) -> Result<(), String> {
    let path = config.logfile.clone();
    if !path.is_empty() {
        log_file(&path).map_err(|error| format!("can't open the log file '{path}': {error}"))?;
        LOG_FILE.get_or_init(|| path.clone());
    }
    follow(config);
    tracing_subscriber::fmt()
        .event_format(Lines { zone: TimeZone::system(), system_log: SystemLog::of(config) })
        .with_max_level(Level::TRACE)
        .with_writer(move || Lossy(sink(&path)))
        .try_init()
        .map_err(|error| format!("the log cannot be set up: {error}"))
}

/// Writes lines in the current format.
pub fn follow(config: &Config) {
    let form = Form { lines: config.log_format, times: config.log_timestamp_format };
    *FORM.lock().unwrap_or_else(PoisonError::into_inner) = form;
}

/// Shows warnings at standard error as well, without time and process id.
pub fn copy_warnings_to_stderr(copies: bool) {
    COPIES_WARNINGS.store(copies, Ordering::Relaxed);
}

/// Writes to standard output. The reader may close the pipe early.
pub fn say_plainly(text: &str) {
    let _ = writeln!(io::stdout(), "{text}");
}

/// Writes to standard error. Nobody may be there to read it, or no room on its disk.
pub fn complain(message: &str) {
    let _ = writeln!(io::stderr(), "{message}");
}

/// The reason why the program ends. Whoever reads the warnings may have it already.
pub fn end_with(complaint: &str) {
    if *LAST_COPY.lock().unwrap_or_else(PoisonError::into_inner) != complaint {
        complain(&format!("squall-server: {complaint}"));
    }
}

/// A line of the server.
pub fn write(line: LogLine<'_>) {
    emit(line.level, line.role, line.at.unix_us, line.message);
}

/// A line of the process, before there is a server.
pub fn say(level: LogLevel, message: &str) {
    let now = u64::try_from(Timestamp::now().as_microsecond()).unwrap_or_default();
    emit(level, 'M', now, message);
}

/// Writes a panic to the log file. It bypasses the subscriber, which may be what has panicked.
pub fn report_panic(panic: &str) {
    let Some(path) = LOG_FILE.get() else { return };
    let form = FORM.try_lock().map_or(LEGACY, |form| *form);
    let line = Line {
        process_id: std::process::id(),
        role: "M",
        time: time_text(Timestamp::now(), &TimeZone::system(), form.times),
        level: Level::ERROR,
        message: &format!("The server ends because of a bug: it {panic}"),
    };
    let _ = log_file(path).and_then(|mut file| writeln!(file, "{}", line.text(form.lines)));
}

fn emit(level: LogLevel, role: char, at_us: u64, message: &str) {
    if level == LogLevel::Warning && COPIES_WARNINGS.load(Ordering::Relaxed) {
        complain(message);
        message.clone_into(&mut LAST_COPY.lock().unwrap_or_else(PoisonError::into_inner));
    }
    let role = role.to_string();
    match level {
        LogLevel::Debug => tracing::trace!(role, at_us, "{message}"),
        LogLevel::Verbose => tracing::debug!(role, at_us, "{message}"),
        LogLevel::Notice => tracing::info!(role, at_us, "{message}"),
        LogLevel::Warning => tracing::warn!(role, at_us, "{message}"),
        LogLevel::Nothing => {}
    }
}

/// Writes events. An event without role and time comes from a library.
struct Lines {
    zone: TimeZone,
    system_log: Option<SystemLog>,
}

/// The fields of an event that are shown.
#[derive(Default)]
struct Fields {
    role: Option<String>,
    at_us: Option<u64>,
    message: String,
}

impl<S, N> FormatEvent<S, N> for Lines
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        _context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let mut fields = Fields::default();
        event.record(&mut fields);
        let level = *event.metadata().level();
        if let Some(system_log) = &self.system_log {
            system_log.write(level, &fields.message);
        }
        let told = fields.at_us.and_then(|us| i64::try_from(us).ok());
        let at = told.and_then(|us| Timestamp::from_microsecond(us).ok()).unwrap_or_else(Timestamp::now);
        let form = *FORM.lock().unwrap_or_else(PoisonError::into_inner);
        let line = Line {
            process_id: std::process::id(),
            role: fields.role.as_deref().unwrap_or("X"),
            time: time_text(at, &self.zone, form.times),
            level,
            message: &fields.message,
        };
        writeln!(writer, "{}", line.text(form.lines))
    }
}

fn time_text(at: Timestamp, zone: &TimeZone, form: LogTimestampFormat) -> String {
    match form {
        LogTimestampFormat::Legacy => {
            at.to_zoned_datetime(zone.clone()).strftime("%d %b %Y %H:%M:%S%.3f").to_string()
        }
        LogTimestampFormat::Iso8601 => {
            at.to_zoned_datetime(zone.clone()).strftime("%Y-%m-%dT%H:%M:%S%.3f%:z").to_string()
        }
        LogTimestampFormat::Milliseconds => at.as_millisecond().to_string(),
    }
}

/// A line before it is formatted.
struct Line<'a> {
    process_id: u32,
    role: &'a str,
    time: String,
    level: Level,
    message: &'a str,
}

impl Line<'_> {
    fn text(&self, form: LogFormat) -> String {
        let Line { process_id, role, time, level, message } = self;
        let (mark, level) = match *level {
            Level::TRACE => ('.', "debug"),
            Level::DEBUG => ('-', "info"),
            Level::INFO => ('*', "notice"),
            Level::WARN | Level::ERROR => ('#', "warning"),
        };
        let role_name = match *role {
            "M" => "primary",
            "S" => "replica",
            "C" => "RDB/AOF",
            other => other,
        };
        match form {
            LogFormat::Legacy => format!("{process_id}:{role} {time} {mark} {}", one_line(message)),
            LogFormat::Logfmt => format!(
                "pid={process_id} role={role_name} timestamp=\"{time}\" level={level} message=\"{}\"",
                escaped(message)
            ),
            LogFormat::Json => format!(
                "{{\"pid\":{process_id},\"role\":\"{role_name}\",\"timestamp\":\"{time}\",\"level\":\"{level}\",\
                 \"message\":\"{}\"}}",
                escaped(message)
            ),
        }
    }
}

/// A message can quote a client, which must neither add lines to the log nor control the terminal that shows it.
fn one_line(message: &str) -> String {
    let mut text = String::with_capacity(message.len());
    for character in message.chars() {
        match character.is_control() && character != '\t' {
            true => text.extend(character.escape_default()),
            false => text.push(character),
        }
    }
    text
}

/// Escaped as a JSON string, which readers of logfmt understand as well.
fn escaped(message: &str) -> String {
    let mut text = String::with_capacity(message.len());
    for character in message.chars() {
        match character {
            '"' | '\\' => text.extend(['\\', character]),
            '\n' => text.push_str("\\n"),
            '\r' => text.push_str("\\r"),
            '\t' => text.push_str("\\t"),
            control if control.is_control() => {
                let _ = write!(text, "\\u{:04x}", u32::from(control));
            }
            other => text.push(other),
        }
    }
    text
}

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        if field.name() == "message" {
            let _ = write!(self.message, "{value:?}");
        }
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() == "role" {
            self.role = Some(value.to_owned());
        }
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        if field.name() == "at_us" {
            self.at_us = Some(value);
        }
    }
}

/// Passes over errors. A line that can't be written is lost: a complaint about it would need the same full disk, and the
/// library would end the process if it can't complain.
struct Lossy(Box<dyn Write>);

impl Write for Lossy {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let _ = self.0.write_all(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        let _ = self.0.flush();
        Ok(())
    }
}

/// The file is opened for each line, so that it can be rotated. If that fails, lines go to standard output.
fn sink(path: &str) -> Box<dyn Write> {
    match path {
        "" => Box::new(io::stdout()),
        path => {
            log_file(path).map_or_else(|_| Box::new(io::stdout()) as Box<dyn Write>, |file| Box::new(file))
        }
    }
}

fn log_file(path: &str) -> io::Result<File> {
    OpenOptions::new().append(true).create(true).open(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_codes_in_a_message_are_written_as_text() {
        assert_eq!(one_line("é\x1b[2J\r\n\u{9b}"), r"é\u{1b}[2J\r\n\u{9b}");
    }

    #[test]
    fn a_line_in_each_form() {
        let at = Timestamp::from_microsecond(1_797_812_265_329_000).expect("a time");
        let line = |times, lines| {
            let time = time_text(at, &TimeZone::UTC, times);
            let message = "it said \"yes\"";
            Line { process_id: 7, role: "M", time, level: Level::DEBUG, message }.text(lines)
        };
        let legacy = line(LogTimestampFormat::Legacy, LogFormat::Legacy);
        assert_eq!(legacy, "7:M 21 Dec 2026 00:17:45.329 - it said \"yes\"");
        assert_eq!(
            line(LogTimestampFormat::Iso8601, LogFormat::Logfmt),
            "pid=7 role=primary timestamp=\"2026-12-21T00:17:45.329+00:00\" level=info message=\"it said \\\"yes\\\"\""
        );
        assert_eq!(
            line(LogTimestampFormat::Milliseconds, LogFormat::Json),
            "{\"pid\":7,\"role\":\"primary\",\"timestamp\":\"1797812265329\",\"level\":\"info\",\
             \"message\":\"it said \\\"yes\\\"\"}"
        );
    }
}
