//! The plugins for the test runners, and the protocol in which they talk to a session.
//!
//! Each message is a line of JSON, and gets one line as its answer. The runner says `hello`, and from then on each of its
//! messages `tests` and `ready` is answered with the next order: `list`, `run` or `quit`. While a test runs, it reports the
//! other events. The order `run` has these fields:
//!
//! | field | meaning |
//! | --- | --- |
//! | `test`, `file`, `companions` | The test, and the other tests of its file that run with it. |
//! | `heading` | A line to print before the run, which separates its output from that of earlier runs. |
//! | `take` | The number of the recording, on which the entropy depends. |
//! | `target` | The operation that has to announce its beginning. |
//! | `redirects` | Whether the known clients are led to the proxy, whatever server they are aimed at. |
//! | `loops` | The functions that begin no operation. |
//! | `lingers`, `timeout_seconds` | Whether the clean-up may have to wait for a consumer, and how long the test may take. |
//! | `keeps` | The operations that may be repeated. If there are any, the test says `paused` after its body. |
//!
//! `paused` is answered with `resume` or `repeat`. The plugin then says `start`, makes the call of `operation` again, and
//! says `paused` when that has ended or `timeout_seconds` have passed. The markers of its requests have the order's
//! `number`, and `target` is as above.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::json;
use squall_guest::{OWN_FOLDER, Variable};

use super::stage::{Additions, CONTROL_PORT, Contact, PROXY_PORT, Stage};
use crate::recording::{Test, Unseen};

/// The names of files in `plugins/`, each with its text.
macro_rules! plugin_files {
    ($($name:literal),* $(,)?) => {
        &[$(($name, include_str!(concat!("../../plugins/", $name)))),*]
    };
}

pub(crate) const PLUGIN_FILES: &[(&str, &str)] = plugin_files![
    "sitecustomize.py",
    "squall_answers.py",
    "squall_clients.py",
    "squall_entropy.py",
    "squall_errors.py",
    "squall_exclusions.py",
    "squall_fakes.py",
    "squall_imports.py",
    "squall_operations.py",
    "squall_outside.py",
    "squall_pytest.py",
    "squall_repetitions.py",
    "squall_session.py",
    "squall_sources.py",
    "squall_unittest.py",
    "squall_clients.cjs",
    "squall_errors.cjs",
    "squall_fakes.cjs",
    "squall_instrumenter.cjs",
    "squall_isolation.cjs",
    "squall_jest.cjs",
    "squall_mocha.cjs",
    "squall_loaders.cjs",
    "squall_module_hooks.cjs",
    "squall_modules.cjs",
    "squall_node.cjs",
    "squall_node_test.cjs",
    "squall_operations.cjs",
    "squall_outside.cjs",
    "squall_repetitions.cjs",
    "squall_results.cjs",
    "squall_session.cjs",
    "squall_sources.cjs",
    "squall_threads.cjs",
    "squall_vitest.cjs",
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
    /// The files whose tests the plugin cannot run, each with the reason.
    #[serde(default)]
    pub(crate) left_out: Vec<(String, String)>,
    /// What the user should know, such as why each run is slow.
    #[serde(default)]
    pub(crate) notes: Vec<String>,
    /// See [`crate::recording::Recording::has_unwatched_way`].
    #[serde(default)]
    pub(crate) has_unwatched_way: bool,
    /// A repetition takes a fork, just as a run of the whole test does. So it pays only where real code has to play
    /// the second client.
    #[serde(default)]
    pub(crate) repeats_only_races: bool,
}

#[derive(Debug, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub(super) enum Event {
    Hello(Runner),
    Tests(Listing),
    Ready,
    /// The plugin cannot do its work, so nothing can be judged.
    Problem {
        message: String,
    },
    /// The plugin has caught an error of its own, and has let the test go on. This run cannot be judged.
    PluginError {
        message: String,
    },
    /// The runner has forked the process for a run. The answer comes when that process may be killed.
    Forked,
    /// The test's modules are loaded, and its fixtures are about to run.
    Start,
    /// The test has forked this process, which has operations of its own.
    Join,
    /// The test's own function begins, or has ended.
    Body {
        running: bool,
    },
    /// The operation that the order has named is about to begin.
    Begin,
    /// An operation that has sent a request has ended. It has no result if it has raised an exception.
    End {
        operation: String,
        result: Option<String>,
        #[serde(default)]
        is_opaque: bool,
        #[serde(default)]
        effects: BTreeMap<String, String>,
        #[serde(default)]
        logs: usize,
        #[serde(default)]
        is_repeatable: bool,
    },
    /// The test waits before its clean-up. The answer is the next order.
    Paused {
        /// The last repetition has ended, and has not tried to reach anything but Redis.
        is_valid: bool,
    },
    /// An exception has reached the event loop. Outside of a test runner, it would have ended the process.
    Uncaught,
    /// The test's body has ended. The answer says whether its fixtures have to wait with their clean-up.
    Linger,
    Done {
        outcome: TestOutcome,
        message: String,
        #[serde(default)]
        redirected: bool,
        #[serde(default)]
        unjudged: Vec<Unseen>,
        #[serde(default)]
        has_unwatched_way: bool,
        /// The test has reached a file, a process or another server after its body. In a process that it shares with
        /// repeated calls, that could pass on what those have left in memory.
        #[serde(default)]
        cleans_up_outside: bool,
    },
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum TestOutcome {
    Passed,
    Skipped,
    NeedsSimulator,
    Failed,
}

/// What makes a test runner load its plugin. `sources` are the folders that count as the project's code although they lie
/// among installed packages.
pub(super) fn additions(stage: &Stage, sources: &[String]) -> Additions {
    let Contact { folder, host, control_port, proxy_port } =
        stage.contact.clone().unwrap_or_else(|| Contact {
            folder: OWN_FOLDER.to_owned(),
            host: stage.host.world().address(stage.host.machine()).to_string(),
            control_port: CONTROL_PORT,
            proxy_port: PROXY_PORT,
        });
    let settings = json!({
        "is_simulated": stage.contact.is_none(),
        "host": host,
        "port": control_port,
        "redis_port": proxy_port,
        "redis_ports": stage.redis_ports,
        "sources": sources,
    });
    let appended = |name, separator, value| Variable { name, separator: Some(separator), value };
    let files =
        PLUGIN_FILES.iter().map(|(name, text)| ((*name).to_owned(), text.as_bytes().to_vec())).collect();
    Additions {
        files,
        variables: vec![
            // The runner that takes the session empties this one, so that a runner which a test starts is left alone.
            Variable { name: "SQUALL_PLUGIN", separator: None, value: settings.to_string() },
            appended("PYTHONPATH", b':', folder.clone()),
            appended("PYTEST_PLUGINS", b',', "squall_pytest".to_owned()),
            appended("NODE_OPTIONS", b' ', format!("--require {folder}/squall_node.cjs")),
            // tox would install the project again, which needs the network. The plugin notices a copy that is out of date.
            Variable { name: "TOX_SKIP_PKG_INSTALL", separator: None, value: "true".to_owned() },
        ],
    }
}
