//! Shows the progress of long commands in a line on standard error, if that is a terminal. A line disappears when it is
//! dropped. Whatever is printed until then has to go through [`ProgressBar::suspend`].

use std::fmt::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressState, ProgressStyle};

/// Most single runs are over by then.
const SHOW_RUN_AFTER: Duration = Duration::from_secs(2);
const REFRESH_EVERY: Duration = Duration::from_millis(200);

pub fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).expect("the template is valid")
}

fn line_with(style: ProgressStyle) -> ProgressBar {
    let line = ProgressBar::no_length().with_style(style);
    line.enable_steady_tick(REFRESH_EVERY);
    line
}

/// A line with a message and the time that has passed, which shows life even while one step takes long.
pub fn status_line(first_message: String) -> ProgressBar {
    line_with(style("[{elapsed}] {msg}")).with_message(first_message)
}

/// Shows which value a search is trying.
pub fn announce_trial(line: &ProgressBar, value: &str) {
    line.inc(1);
    line.set_message(format!("experiment {}: {value}", line.position()));
}

/// The line for a single run.
pub struct RunLine {
    line: ProgressBar,
    nanoseconds: Arc<AtomicU64>,
}

impl RunLine {
    pub fn simulated(name: &str, seed: u64) -> RunLine {
        let name = name.to_owned();
        RunLine::with_text(move |seconds, elapsed| {
            format!("{name} (seed {seed}): {seconds:.1} s simulated, {:.0} a second", seconds / elapsed)
        })
    }

    /// For a run with real servers, whose faults last `chaos_seconds`.
    pub fn real(name: &str, server: &str, chaos_seconds: f64) -> RunLine {
        let what = format!("{name} with {server}");
        RunLine::with_text(move |seconds, _| {
            format!("{what}: {seconds:.0} s, faults last {chaos_seconds:.0} s, start and recovery excluded")
        })
    }

    /// `text` gets the seconds of the run, and the seconds that have passed in reality.
    fn with_text(text: impl Fn(f64, f64) -> String + Clone + Send + Sync + 'static) -> RunLine {
        let nanoseconds = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&nanoseconds);
        let write = move |state: &ProgressState, out: &mut dyn Write| {
            if state.elapsed() > SHOW_RUN_AFTER {
                let seconds = counter.load(Ordering::Relaxed) as f64 / 1e9;
                let _ = out.write_str(&text(seconds, state.elapsed().as_secs_f64()));
            }
        };
        RunLine { line: line_with(style("{run}").with_key("run", write)), nanoseconds }
    }

    /// The counter to which the run writes its time.
    pub fn time_counter(&self) -> Arc<AtomicU64> {
        Arc::clone(&self.nanoseconds)
    }

    pub fn end(self) {
        self.line.finish_and_clear();
    }
}
