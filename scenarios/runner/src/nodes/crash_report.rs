//! Reads from the log of a real server where it has crashed.
//!
//! Redis and Valkey log a failed assertion or a panic, and then a stack trace. Hundreds of lines follow, so the last lines of
//! such a log say nothing about the cause.

use std::cell::RefCell;
use std::process::ExitStatus;

/// The functions that write the report, and are on top of every stack in it.
const REPORTING_FUNCTIONS: [&str; 4] =
    ["sigsegvHandler", "logStackTrace", "printCrashReport", "writeStacktraces"];

/// The crash of a real server, which ends the run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Crash {
    pub text: String,
    /// The same without what differs between machines, seeds and releases, such as the number of the line.
    pub signature: String,
}

/// What the log of one process has said about its crash so far.
#[derive(Default)]
pub(crate) struct CrashReport(RefCell<State>);

#[derive(Default)]
struct State {
    /// The failed assertion or the panic, and its place as `file:line`.
    statement: Option<(String, String)>,
    /// The place of a panic in Rust, whose message is on the next line.
    panicked_at: Option<String>,
    /// The lines that follow are frames of the thread that has crashed.
    is_in_stack: bool,
    top_function: Option<String>,
}

impl CrashReport {
    pub(crate) fn read(&self, line: &str) {
        let state = &mut *self.0.borrow_mut();
        let line = line.trim();
        if let Some(place) = state.panicked_at.take() {
            state.statement.get_or_insert((format!("panic `{line}`"), place));
        } else if let Some((_, place)) = line.split_once(" panicked at ") {
            state.panicked_at = Some(place.trim_end_matches(':').to_owned());
        } else if let Some(statement) = assertion_in(line).or_else(|| panic_in(line)) {
            state.statement.get_or_insert(statement);
        } else if matches!(line, "EIP:" | "Backtrace:") || line.ends_with(" *") {
            // Newer releases print the stacks of all threads, and mark the guilty one with a star.
            state.is_in_stack = true;
        } else if !line.ends_with(']') {
            state.is_in_stack = false;
        } else if state.is_in_stack && state.top_function.is_none() {
            state.top_function = function_in(line).map(str::to_owned);
        }
    }

    /// Describes the crash of the process that is called `who`.
    pub(crate) fn crash(&self, who: &str, status: ExitStatus) -> Crash {
        let state = self.0.borrow();
        let crashed = format!("{who} crashed ({status})");
        let (text, signature) = match (&state.statement, &state.top_function) {
            (Some((statement, place)), _) => {
                let file = place.split(':').next().unwrap_or_default().rsplit('/').next().unwrap_or_default();
                // The numbers in a panic's message are values of this run, while those of an assertion are its source.
                let is_kept = |letter: &char| statement.starts_with("assertion") || !letter.is_ascii_digit();
                let lasting: String = statement.chars().filter(is_kept).collect();
                (format!("{crashed}: {statement} at {place}"), format!("{lasting} in {file}"))
            }
            (None, Some(function)) => (format!("{crashed} in {function}"), format!("crash in {function}")),
            (None, None) => (crashed, format!("crash ({status})")),
        };
        Crash { text, signature }
    }
}

/// Reads `==> debug.c:523 '1 == 2' is not true`.
fn assertion_in(line: &str) -> Option<(String, String)> {
    let (place, condition) = line.split_once("==> ")?.1.strip_suffix("' is not true")?.split_once(" '")?;
    Some((format!("assertion `{condition}`"), place.to_owned()))
}

/// Reads `Guru Meditation: Unknown type #object.c:12`.
fn panic_in(line: &str) -> Option<(String, String)> {
    let (message, place) = line.split_once("Guru Meditation: ")?.1.rsplit_once(" #")?;
    Some((format!("panic `{message}`"), place.to_owned()))
}

/// Reads `redis-server *:6379(debugCommand+0x53)[0x5617]`. A frame of a system library does not tell two bugs apart.
fn function_in(frame: &str) -> Option<&str> {
    let (program, rest) = frame.rsplit_once('(')?;
    let function = rest.split_once('+')?.0;
    let is_own =
        !program.contains(".so.") && !function.is_empty() && !REPORTING_FUNCTIONS.contains(&function);
    is_own.then_some(function)
}
