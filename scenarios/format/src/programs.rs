//! `[[program]]`, `[endpoint]` and `binary`: real programs in a scenario, and the options that add them to a file.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall_sim::Span;

/// The name of a program that has no other. Zones and faults may use it even if the file has no `[[program]]`.
pub const PROGRAM: &str = "program";
/// The host names of `[endpoint]`: for the primary, and for the replicas.
pub const ENDPOINT_NAMES: [&str; 2] = ["primary.endpoint", "replicas.endpoint"];
/// The `binary` that stands for Squall's own code.
pub const OWN_SERVER: &str = "squall";

/// Copies of one program.
#[derive(Clone, PartialEq, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ProgramSpec {
    /// The name of its machine. Several copies are numbered: `worker1`, `worker2`, ...
    #[serde(default = "default_name")]
    pub name: String,
    /// A command for the shell. It starts in the current folder, once all replicas are in sync.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub run: String,
    /// In place of `run`: a service that sends HTTP requests to another program, one after the other and again and again.
    /// It needs curl.
    pub load: Option<LoadSpec>,
    /// The number of copies, each on a machine of its own.
    #[serde(default = "one")]
    pub count: u32,
    /// The zone of its machines.
    pub zone: Option<String>,
    /// Additional environment variables.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, String>,
    /// It is a service, such as a worker: the run stops it at the end, and fails if it ends by itself.
    #[serde(default)]
    pub background: bool,
    /// A service that ends is started again after a second, as by a supervisor. It fails only if it keeps ending after
    /// the faults.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restart: bool,
    /// It starts when these programs are ready. Without `ready`, a service is ready at once, and another program, such as
    /// a migration, when it has ended well.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub after: Vec<String>,
    /// When it counts as ready. The faults wait for that. It fails if this takes longer than `within` of `[recovery]`,
    /// at the start or after the faults.
    pub ready: Option<Readiness>,
    /// If `squall` runs as root, the program runs as this user. PostgreSQL needs that.
    pub user: Option<String>,
    /// In the simulator, a thread that computes this long without a system call ends the run as stuck.
    #[serde(default = "stuck_after")]
    pub stuck_after: Span,
}

/// HTTP requests for a program, such as `{ to = "web:8000", file = "openapi.yaml" }`.
#[derive(Clone, PartialEq, Debug, JsonSchema, Deserialize, Serialize)]
#[serde(deny_unknown_fields, expecting = "a table such as { to = \"web:8000\", file = \"openapi.yaml\" }")]
#[schemars(rename = "Load")]
pub struct LoadSpec {
    /// The program that gets the requests, and its port: `web:8000`.
    pub to: String,
    /// A list of requests, a HAR file, or an OpenAPI description. The path starts at the current folder.
    pub file: Option<String>,
    /// The list itself: `["GET /cart", 'POST /orders {"item": 7}']`. Default: `GET /`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub requests: Vec<String>,
    /// If the requests go to several hosts: the one whose requests are sent.
    pub host: Option<String>,
    /// Headers of every request, such as `Authorization`. They replace those of the file.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// The pause before each request.
    #[serde(default = "half_a_second")]
    pub every: Span,
}

impl LoadSpec {
    pub fn new(to: String, file: Option<String>) -> LoadSpec {
        LoadSpec {
            to,
            file,
            requests: Vec::new(),
            host: None,
            headers: BTreeMap::new(),
            every: half_a_second(),
        }
    }
}

fn half_a_second() -> Span {
    Span::from_millis(500)
}

/// When a program is ready, such as `{ port = 8000 }`. All given conditions have to hold.
#[derive(Clone, PartialEq, Debug, Default, JsonSchema, Deserialize, Serialize)]
#[serde(deny_unknown_fields, expecting = "a table with port, output or run")]
pub struct Readiness {
    /// It listens at this TCP port.
    pub port: Option<u16>,
    /// It has printed a line that contains this text.
    pub output: Option<String>,
    /// This command has succeeded on its machine. It is tried twice a second.
    pub run: Option<String>,
}

/// One address that follows the primary, and one for its replicas.
#[derive(Clone, Copy, PartialEq, Debug, Default, JsonSchema, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct EndpointSpec {
    /// New connections reach the node that was the primary this long ago.
    pub moves_after: Span,
    /// Resets the connections to the old node when the address moves. Otherwise they stay.
    pub closes_connections: bool,
}

/// The additions are what `--exec`, `--exec-in`, `--server`, `--never-worse-than`, `--random-faults`, `--strict` and
/// `--min-judged` add to a scenario.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Additions {
    /// Each command, with its zone.
    pub programs: Vec<(Option<String>, String)>,
    pub binaries: Vec<String>,
    pub never_worse_than: Option<String>,
    pub invents_faults: bool,
    pub strict: bool,
    pub min_judged: Option<u8>,
}

fn default_name() -> String {
    PROGRAM.to_owned()
}

fn one() -> u32 {
    1
}

pub fn stuck_after() -> Span {
    Span::from_secs(10)
}

impl ProgramSpec {
    pub fn new(name: &str, run: &str, zone: Option<String>) -> ProgramSpec {
        let name = name.to_owned();
        let run = run.to_owned();
        ProgramSpec {
            run,
            load: None,
            name,
            count: 1,
            zone,
            env: BTreeMap::new(),
            background: false,
            restart: false,
            after: Vec::new(),
            ready: None,
            user: None,
            stuck_after: stuck_after(),
        }
    }

    /// Returns what stands for the program in messages: its command, or what its load does.
    pub fn description(&self) -> String {
        match &self.load {
            Some(LoadSpec { to, file: Some(file), .. }) => format!("the requests of {file} to {to}"),
            Some(LoadSpec { to, .. }) => format!("requests to {to}"),
            None => self.run.clone(),
        }
    }

    pub fn machine_names(&self) -> impl Iterator<Item = String> + '_ {
        (1..=self.count)
            .map(|number| if self.count == 1 { self.name.clone() } else { format!("{}{number}", self.name) })
    }
}

impl Additions {
    /// Writes the additions as options of the command line, each after a space.
    pub fn options(&self) -> String {
        let servers = self.binaries.iter().map(|binary| format!(" --server {}", shell_word(binary)));
        servers
            .chain(self.programs.iter().map(|(zone, command)| exec_option(zone.as_deref(), command)))
            .chain(
                self.never_worse_than
                    .iter()
                    .map(|binary| format!(" --never-worse-than {}", shell_word(binary))),
            )
            .chain(self.invents_faults.then(|| " --random-faults".to_owned()))
            .chain(self.strict.then(|| " --strict".to_owned()))
            .chain(self.min_judged.map(|percent| format!(" --min-judged {percent}")))
            .collect()
    }
}

/// Returns the option that runs a command, after a space.
pub fn exec_option(zone: Option<&str>, command: &str) -> String {
    match zone {
        None => format!(" --exec {}", shell_word(command)),
        Some(zone) => format!(" --exec-in {}", shell_word(&format!("{zone}={command}"))),
    }
}

/// Returns what stands for a script in a message.
pub fn last_line(script: &str) -> String {
    script
        .trim()
        .rsplit_once('\n')
        .map_or(script.trim().to_owned(), |(_, last)| format!("... {}", last.trim()))
}

/// Returns the text in quotes, if a shell would need them.
pub fn shell_word(text: &str) -> String {
    // A NUL is left for the start of the program to refuse, so that messages can quote any text.
    shlex::Quoter::new().allow_nul(true).quote(text).expect("only a NUL could be refused").into_owned()
}
