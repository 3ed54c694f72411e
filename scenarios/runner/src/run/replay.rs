//! Checks that a run with guests replays. They could find some way to the real world that the tracer does not know.

#![allow(clippy::disallowed_methods, reason = "the trace of a simulated run goes to a real file")]

use std::fs::File;
use std::io::{self, BufRead, BufReader, Seek, Write};
use std::sync::{Arc, Mutex, PoisonError};

use squall_clock::Mono;
use squall_scenario_format::amount::Seconds;
use squall_sim::TraceSink;

use crate::run::program::OUTPUT_MARK;
use crate::run::run_record::RunRecord;

/// Which runs with guests are played a second time.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum ReplayCheck {
    #[default]
    OnFailure,
    Always,
    Never,
}

/// The result of the second run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Replayed {
    Same,
    /// The first difference, in words.
    Differs(String),
}

/// Keeps a trace in a temporary file, and passes it on. A clone must outlive the world, whose thread cannot close files.
#[derive(Clone)]
pub struct KeptTrace(Arc<Mutex<(File, Option<TraceSink>)>>);

impl KeptTrace {
    pub fn new(next: Option<TraceSink>) -> io::Result<KeptTrace> {
        Ok(KeptTrace(Arc::new(Mutex::new((tempfile::tempfile()?, next)))))
    }

    fn lines(&self) -> impl Iterator<Item = String> {
        let file = self.0.lock().unwrap_or_else(PoisonError::into_inner).0.try_clone();
        let file = file.and_then(|mut file| file.rewind().map(|()| file));
        file.into_iter().flat_map(|file| BufReader::new(file).lines().map_while(Result::ok))
    }

    /// `record` is that of this trace.
    pub fn compare(&self, again: &KeptTrace, record: &RunRecord) -> Replayed {
        let (mut first, mut second) = (self.lines(), again.lines());
        loop {
            match (first.next(), second.next()) {
                (None, None) => return Replayed::Same,
                (one, other) if one == other => {}
                (one, other) => {
                    let [one, other] = [one, other].map(|line| line.unwrap_or_default());
                    return Replayed::Differs(describe(&one, &other, record));
                }
            }
        }
    }
}

impl Write for KeptTrace {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        let (file, next) = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        file.write_all(lines)?;
        next.iter_mut().try_for_each(|next| next.write_all(lines)).map(|()| lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).1.iter_mut().try_for_each(Write::flush)
    }
}

/// The time, machine and event of a line.
fn parse(line: &str) -> (Option<Mono>, &str, &str) {
    let mut parts = line.splitn(3, ' ');
    let time = parts.next().and_then(|micros| micros.parse::<u64>().ok()).map(|micros| Mono(micros * 1_000));
    (time, parts.next().unwrap_or_default(), parts.next().unwrap_or("nothing"))
}

fn describe(one: &str, other: &str, record: &RunRecord) -> String {
    let ((time, machine, event), (other_time, other_machine, other_event)) = (parse(one), parse(other));
    let at = time.into_iter().chain(other_time).min().unwrap_or(record.begin);
    let printed = event.strip_prefix(OUTPUT_MARK).zip(other_event.strip_prefix(OUTPUT_MARK));
    let what = match (event.split(' ').collect::<Vec<_>>().as_slice(), printed) {
        _ if machine != other_machine => {
            format!("came `{machine} {event}`, then `{other_machine} {other_event}`")
        }
        (_, Some((first, second))) if first != second => {
            format!("{machine} printed `{first}`, then `{second}`")
        }
        (["<", sender, ..], _) => format!("{sender} sent other bytes to {machine}"),
        (["calls", _, last @ ..], _) => format!("{machine} made other system calls, {}", last.join(" ")),
        _ => format!("{machine} had `{event}`, then `{other_event}`"),
    };
    let when = match at < record.begin {
        true => format!("{} before the beginning", Seconds(record.begin.since(at))),
        false => format!("at {}", Seconds(at.since(record.begin))),
    };
    let commands = record.programs.iter().flat_map(|program| &program.traffic.commands);
    let last = commands.filter(|command| command.sent <= at).max_by_key(|command| command.sent);
    let last = last.map(|command| format!("; the last command was {command}")).unwrap_or_default();
    let read: Vec<_> =
        record.guests.inputs.uncontrolled.iter().take(5).map(|path| path.to_string_lossy()).collect();
    let read = if read.is_empty() {
        String::new()
    } else {
        format!("; real values were read from {}", read.join(", "))
    };
    let processor = match record.guests.inputs.saw_processor {
        true => {
            "; this processor has no CPUID faulting, so programs can find RDRAND and take real entropy from it"
        }
        false => "",
    };
    format!("{when} {what}{last}{read}{processor}")
}
