//! Gives a written trace the clock of the scenario, the summary and the page: zero is when all replicas are in sync.
//! The world counts from the start of its machines, so the first lines wait until that moment is known.

use std::io::{self, Write};

use squall_sim::TraceSink;

/// The event at time zero.
pub(crate) const BEGINNING: &str = "chaos begins";

struct ShiftedTrace {
    sink: TraceSink,
    /// The world's time at the beginning, in microseconds.
    zero: Option<i64>,
    held: Vec<u8>,
}

pub fn with_scenario_clock(sink: TraceSink) -> TraceSink {
    Box::new(ShiftedTrace { sink, zero: None, held: Vec::new() })
}

impl ShiftedTrace {
    fn pass_on(&mut self) -> io::Result<()> {
        let held = std::mem::take(&mut self.held);
        let mut shifted = Vec::with_capacity(held.len());
        for line in String::from_utf8_lossy(&held).lines() {
            match time_and_event(line) {
                Some((time, event)) => writeln!(shifted, "{} {event}", time - self.zero.unwrap_or(0))?,
                None => writeln!(shifted, "{line}")?,
            }
        }
        self.sink.write_all(&shifted)
    }
}

impl Write for ShiftedTrace {
    /// The world writes whole lines.
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        self.held.extend_from_slice(lines);
        if self.zero.is_none() {
            let text = String::from_utf8_lossy(lines);
            let mut events = text.lines().filter_map(time_and_event);
            self.zero =
                events.find(|(_, event)| event.strip_prefix("* ") == Some(BEGINNING)).map(|(time, _)| time);
        }
        if self.zero.is_some() {
            self.pass_on()?;
        }
        Ok(lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.pass_on()?;
        self.sink.flush()
    }
}

/// A run that panics before its beginning leaves its lines, too.
impl Drop for ShiftedTrace {
    fn drop(&mut self) {
        let _ = self.flush();
    }
}

fn time_and_event(line: &str) -> Option<(i64, &str)> {
    let (time, event) = line.split_once(' ')?;
    Some((time.parse().ok()?, event))
}
