//! `squall merge`: turns the folders of shards into the result that one machine would have had.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use squall_scenarios::shards::{JobKind, Shards};
use squall_scenarios::study::StudyResults;

use crate::hunt::HuntOutputs;
use crate::{EXIT_INVALID, exit_with_error, hunt, study};

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct MergeArguments {
    /// The folders that the shards have written with --out, or a folder that contains them.
    #[arg(value_name = "FOLDER", required = true)]
    folders: Vec<PathBuf>,
    /// The folder for the merged result: the findings of a hunt, or the tables, figures and page of a study.
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    /// For a hunt: write the results as JUnit XML.
    #[arg(long, value_name = "FILE.xml")]
    junit: Option<PathBuf>,
    /// For a hunt: print the result as JSON.
    #[arg(long)]
    json: bool,
}

const EXAMPLES: &str = "Examples:
  squall hunt setup.toml --seeds 1..1000 --shard 0/2 --out shards/0    # on one machine
  squall hunt setup.toml --seeds 1..1000 --shard 1/2 --out shards/1    # on another
  squall merge shards --out findings --junit hunt.xml

The exit status is that of the whole hunt or study, or 2 if a shard is missing, doubled or of another job.";

pub fn run(arguments: &MergeArguments) -> ExitCode {
    merge(arguments).unwrap_or_else(|error| exit_with_error(EXIT_INVALID, &error))
}

fn merge(arguments: &MergeArguments) -> Result<ExitCode, String> {
    let MergeArguments { folders, out, junit, json } = arguments;
    let shards = Shards::find(folders)?;
    if let Ok(out) = out.canonicalize()
        && let Some(shard) = shards.folders.iter().find(|it| it.canonicalize().is_ok_and(|it| it == out))
    {
        return Err(format!("{} is the folder of a shard; --out needs another one", shard.display()));
    }
    match shards.kind {
        JobKind::Hunt => {
            hunt::merge(&shards, &HuntOutputs { out: Some(out), junit: junit.as_deref(), json: *json })
        }
        JobKind::Study if junit.is_some() || *json => {
            Err("these are shards of a study, and --junit and --json are for hunts".to_owned())
        }
        JobKind::Study => Ok(study::present(&StudyResults::merge(&shards)?, out)),
    }
}
