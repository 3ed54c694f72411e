//! Finds the lines of a program's output that say why it failed. The last line seldom does: runtimes print stack frames
//! after an error, and test runners their totals.

use squall_clock::{Mono, Nanos};

const LINE_SHOWN_MAX: usize = 200;
/// An error that the program has outlived by more than this has not ended it.
const SHUTDOWN_MAX: Nanos = Nanos::from_secs(2);
/// The beginnings of the lines that runtimes and build tools print around an error.
const FRAMING: [&str; 11] = [
    "Node.js v",
    "npm ",
    "}",
    "]",
    "goroutine ",
    "exit status ",
    "note: run with",
    "stack backtrace",
    "make: ",
    "Traceback (",
    "# ",
];
/// How runtimes and test runners begin the report of what ends them.
const FATAL: [&str; 7] = [
    "panic: ",
    "fatal error: ",
    "Exception in thread \"main\"",
    "FAILED ",
    "--- FAIL",
    "not ok ",
    "Unhandled exception",
];

/// The error that has ended the program, and its last words if they may say more.
pub fn cause(output: &[(Mono, String)], ended: Mono) -> Option<String> {
    let lines = messages(output);
    let (last_at, last) = *lines.last()?;
    let recent =
        || lines.iter().rev().take_while(|(at, _)| last_at.since(*at) <= SHUTDOWN_MAX).map(|(_, line)| *line);
    // `FAILED (failures=1)` is the total of unittest, while pytest names the test after that word.
    let fatal = recent()
        .find(|line| FATAL.iter().any(|start| line.starts_with(start)) && !line.starts_with("FAILED ("));
    let error =
        recent().find(|line| is_exception(line)).or_else(|| recent().find(|line| is_logged_error(line)));
    let text = match (fatal, error) {
        (Some(fatal), _) if last.starts_with("Caused by") => format!("{} | {}", shown(fatal), shown(last)),
        (Some(fatal), _) => shown(fatal),
        (None, Some(error)) if error != last => format!("{} | {}", shown(error), shown(last)),
        _ => shown(last),
    };
    Some(match ended.since(last_at) {
        age if age > SHUTDOWN_MAX => format!("{text} (printed {} s earlier)", age.as_secs()),
        _ => text,
    })
}

/// The lines other than stack frames, and other than exceptions that Python says it has ignored.
fn messages(output: &[(Mono, String)]) -> Vec<(Mono, &str)> {
    let (mut lines, mut is_ignored, mut was_ignored) = (Vec::new(), false, false);
    for (at, line) in output {
        let is_frame = line.starts_with([' ', '\t']) || FRAMING.iter().any(|start| line.starts_with(start));
        if line.starts_with("Exception ignored") {
            is_ignored = true;
        } else if line.starts_with("During handling of") || line.starts_with("The above exception") {
            is_ignored = was_ignored;
        } else if !is_frame && line.contains(char::is_alphanumeric) {
            was_ignored = std::mem::take(&mut is_ignored);
            lines.extend((!was_ignored).then_some((*at, line.as_str())));
        }
    }
    lines
}

/// `redis.exceptions.TimeoutError: ...`, `Error [ERR_X]: ...`
fn is_exception(line: &str) -> bool {
    let name = line.split([':', ' ']).next().unwrap_or_default();
    name.ends_with("Error") || name.ends_with("Exception")
}

fn is_logged_error(line: &str) -> bool {
    let mut words = line.split(|letter: char| !letter.is_alphabetic());
    words.any(|word| {
        ["error", "fatal", "critical", "panic", "panicked"].iter().any(|it| word.eq_ignore_ascii_case(it))
    })
}

fn shown(line: &str) -> String {
    line.chars().take(LINE_SHOWN_MAX).collect()
}
