//! The plugins for pytest and jest, and the protocol in which they talk to a session.
//!
//! Each message is a line of JSON, and gets one line as its answer. The runner says `hello`, and from then on each of its
//! messages `tests` and `ready` is answered with the next order. While a test runs, it reports the other events.

use serde::Deserialize;
use serde_json::json;
use squall_guest::OWN_FOLDER;

use super::stage::{Additions, CONTROL_PORT, Stage, Variable};
use crate::recording::Test;

const FILES: [(&str, &str); 5] = [
    ("squall_pytest.py", include_str!("../../plugins/squall_pytest.py")),
    ("squall_operations.py", include_str!("../../plugins/squall_operations.py")),
    ("squall_jest.cjs", include_str!("../../plugins/squall_jest.cjs")),
    ("squall_operations.cjs", include_str!("../../plugins/squall_operations.cjs")),
    ("squall_sources.cjs", include_str!("../../plugins/squall_sources.cjs")),
];

/// A test runner with a plugin.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Runner {
    pub(crate) name: String,
    pub(super) isolation: Isolation,
}

/// How a runner keeps one run of a test from affecting the next.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Isolation {
    /// It forks a process for each run, which it can kill.
    Fork,
    /// It loads the project's modules again for each run.
    Reload,
    /// It runs one test and ends.
    Restart,
}

/// The tests that a runner has found.
#[derive(Clone, Debug, Default, Deserialize)]
pub(crate) struct Listing {
    pub(crate) tests: Vec<Test>,
    /// The files that could not be loaded, each with its error.
    pub(crate) errors: Vec<(String, String)>,
}

#[derive(Debug, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub(super) enum Event {
    Hello(Runner),
    Tests(Listing),
    Ready,
    /// The runner has forked the process for a run. The answer comes when that process may be killed.
    Forked,
    /// The test's modules are loaded, and its fixtures are about to run.
    Start,
    /// The operation that the order has named is about to begin.
    Begin,
    /// An operation that has sent a request has ended. It has no result if it has raised an exception.
    End {
        operation: String,
        result: Option<String>,
    },
    /// An exception has reached the event loop. Outside of a test runner, it would have ended the process.
    Uncaught,
    /// The test's body has ended. The answer says whether its fixtures have to wait with their clean-up.
    Linger,
    Done {
        outcome: TestOutcome,
        message: String,
    },
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum TestOutcome {
    Passed,
    Skipped,
    Failed,
}

/// What makes pytest and jest load their plugin. `sources` are the folders that count as the project's code although they
/// lie among installed packages.
pub(super) fn additions(stage: &Stage, sources: &[String]) -> Additions {
    let address = stage.host.world().address(stage.host.machine()).to_string();
    let settings = json!({ "host": address, "port": CONTROL_PORT, "redis_ports": stage.redis_ports, "sources": sources });
    let appended = |name, separator, value| Variable { name, separator: Some(separator), value };
    Additions {
        files: FILES.iter().map(|(name, text)| ((*name).to_owned(), text.as_bytes().to_vec())).collect(),
        variables: vec![
            Variable { name: "SQUALL_PLUGIN", separator: None, value: settings.to_string() },
            appended("PYTHONPATH", ':', OWN_FOLDER.to_owned()),
            appended("PYTEST_PLUGINS", ',', "squall_pytest".to_owned()),
            appended("NODE_OPTIONS", ' ', format!("--require {OWN_FOLDER}/squall_jest.cjs")),
        ],
    }
}
