//! `squall size`: answers four questions about a measured system, and writes them as a page.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, value_parser};
use squall_scenario_format::programs::{Additions, shell_word};
use squall_scenarios::catalog::load;
use squall_scenarios::report::artefacts::prepare_output;
use squall_scenarios::sizing::size;
use squall_scenarios::study::search::Trials;
use squall_sim::Span;

use crate::progress::{announce_trial, status_line};
use crate::{EXIT_INCONCLUSIVE, EXIT_INVALID, exit_with_error, print_text};

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct SizeArguments {
    /// A scenario file with a [system], as `squall new --from URL` writes it.
    file: String,
    /// The longest interruption after which a replica should not need a full sync.
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = parse_interruption)]
    interruption: Span,
    /// The page to write. Default: the name of the file, with .html.
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
    /// Print the answers as JSON.
    #[arg(long)]
    json: bool,
    /// Seeds for each experiment. The worst one counts.
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u64).range(1..))]
    seeds: u64,
    /// Number of seeds at the same time.
    #[arg(long, default_value_t = 1)]
    jobs: usize,
}

const EXAMPLES: &str = "Examples:
  squall new mine.toml --from redis://localhost:6379   # at peak load, and then:
  squall size mine.toml
  squall size mine.toml --interruption 5m --report sizes.html

Exit status: 0 all questions are answered, 2 the input is invalid, 7 an answer is inconclusive.";

fn parse_interruption(text: &str) -> Result<Span, String> {
    let span: Span = text.parse()?;
    let allowed = Span::from_millis(100)..=Span::from_secs(3_600);
    allowed.contains(&span).then_some(span).ok_or_else(|| "it lies between 100ms and 1h".to_owned())
}

pub fn run(arguments: &SizeArguments) -> ExitCode {
    answer(arguments).unwrap_or_else(|error| exit_with_error(EXIT_INVALID, &error))
}

#[allow(clippy::disallowed_methods, reason = "the page is written for people")]
fn answer(arguments: &SizeArguments) -> Result<ExitCode, String> {
    let SizeArguments { file, interruption, seeds, jobs, .. } = arguments;
    let found = load(file).map_err(|error| error.to_string())?;
    let page = arguments.report.clone().unwrap_or_else(|| Path::new(file).with_extension("html"));
    prepare_output(&page)?;
    let line = status_line(String::new());
    let announce = |value: &str| announce_trial(&line, value);
    let trials = Trials { seeds: *seeds, jobs: *jobs, additions: Additions::default(), announce: &announce };
    let tell = |text: &str| {
        if !arguments.json {
            line.suspend(|| print_text(text));
        }
    };
    let sizing = size(&found, *interruption, &trials, &tell);
    line.finish_and_clear();
    let sizing = sizing?;
    let command = format!("squall size {} --interruption {interruption} --seeds {seeds}", shell_word(file));
    std::fs::write(&page, sizing.to_page(&command, &found.text))
        .map_err(|error| format!("{}: {error}", page.display()))?;
    match arguments.json {
        true => print_text(&format!("{:#}\n", sizing.to_json())),
        false => print_text(&format!("\n{}\n", page.display())),
    }
    let is_inconclusive = sizing.answers.iter().any(|answer| answer.doubt.is_some());
    Ok(if is_inconclusive { ExitCode::from(EXIT_INCONCLUSIVE) } else { ExitCode::SUCCESS })
}
