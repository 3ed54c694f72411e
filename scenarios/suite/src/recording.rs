//! What happened in one run of one test: its operations, their requests, and the data between them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use squall_analysis::traffic::Access;
use squall_clock::{Mono, Nanos};

use crate::command::Command;
use crate::data::{Change, Data, Key};
use crate::mask::{family, shown};
use crate::outcome::{TOO_MANY_REQUESTS, TOO_MUCH_DATA};

pub(crate) const DISTURBED: &str = "another thread, task or program changed the same keys meanwhile";

/// A test, as the runner lists it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
pub(crate) struct Test {
    pub(crate) id: String,
    pub(crate) file: String,
    #[serde(skip)]
    pub(crate) companions: Companions,
    /// Whether the test fails if its connections to other servers are redirected to the proxy. They are then left
    /// alone.
    #[serde(skip)]
    pub(crate) needs_own_servers: bool,
    /// The functions that run as long as a worker does. They are no operations themselves; each call that they make
    /// is one.
    #[serde(skip)]
    pub(crate) loops: BTreeSet<String>,
}

/// The other tests of its file without which a test does not pass.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Companions {
    #[default]
    None,
    Earlier,
    /// The clean-up of the file needs what a later test leaves behind.
    File,
}

/// A call in the project's code.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Deserialize)]
pub(crate) struct Frame {
    pub(crate) function: String,
    pub(crate) file: String,
    pub(crate) line: u32,
}

/// What the plugin says about a request. Without a plugin, all is empty.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Origin {
    /// The ID of the operation, if the request belongs to one.
    pub(crate) operation: Option<String>,
    /// The project has begun that operation by itself, as a worker does. No caller waits for its result.
    pub(crate) background: bool,
    /// If the operation repeats a call of a paused test: the number of that repetition.
    pub(crate) repetition: Option<usize>,
    /// If the operation is a step of a generator: the ID of the first step.
    pub(crate) generator: Option<String>,
    /// Who has sent a request outside of operations, if the plugin has seen that.
    pub(crate) sender: Option<Sender>,
    /// Why the request has neither an operation nor a sender, if the plugin knows.
    pub(crate) doubt: Option<String>,
    /// The calls in the project's code, from the outermost to the innermost.
    pub(crate) frames: Vec<Frame>,
    /// Where there are no frames: the call in a test or a library.
    pub(crate) caller: Option<Frame>,
    /// The name of the client library.
    pub(crate) client: String,
    /// The settings that decide what the client does when its connection breaks. They are only compared.
    pub(crate) retry_settings: String,
    /// The test has replaced the timers, so the client's wait before it reconnects may never end.
    pub(crate) fake_timers: bool,
    /// The operation has taken a lock outside of Redis, as in SQL, or is in a function that takes one.
    pub(crate) has_outer_lock: bool,
    /// The beginnings of the random IDs that the project has drawn, and that only the receiver of the operation holds.
    pub(crate) private_ids: Vec<String>,
    /// The library sends this request again by itself.
    pub(crate) resent: bool,
    /// Commands with the same number, other than zero, form one pipeline.
    pub(crate) pipeline: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Sender {
    /// The body of the test, with no code of the project in between.
    Test,
    /// Anything that runs before or after that body.
    Fixture,
}

/// Commands that have not passed the proxy, or a file whose commands cannot be traced.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Unseen {
    pub(crate) file: String,
    /// Zero if the whole file is meant.
    pub(crate) line: u32,
    pub(crate) reason: String,
    pub(crate) commands: usize,
}

/// A command, a pipeline or a transaction.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) origin: Arc<Origin>,
    pub(crate) connection: usize,
    pub(crate) database: u32,
    pub(crate) is_resp3: bool,
    pub(crate) commands: Vec<Command>,
    pub(crate) changes: Vec<Change>,
    pub(crate) sent: Mono,
    /// When the server replied.
    pub(crate) answered: Option<Mono>,
    /// Identifies the same request in another run.
    pub(crate) label: Label,
    /// The body of the test was running, and not only its fixtures.
    pub(crate) is_during_body: bool,
    /// The run's fault came at this request.
    pub(crate) is_hit: bool,
}

/// The identity of a request among all runs of its test.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct Label {
    pub(crate) operation: Option<String>,
    /// Its source lines and the names of its commands.
    pub(crate) signature: Arc<str>,
    /// How many requests of the operation had that signature before.
    pub(crate) occurrence: usize,
}

/// An outermost call into the project's code, which has sent a request.
#[derive(Clone, Debug)]
pub(crate) struct Operation {
    /// The function and the number of its call, such as `add_points#2`.
    pub(crate) id: String,
    /// Positions in [`Recording::requests`].
    pub(crate) requests: Vec<usize>,
    pub(crate) began: Mono,
    pub(crate) before: Option<Data>,
    pub(crate) ended: Option<Mono>,
    /// Missing if it never ended, or if the data was not being watched.
    pub(crate) after: Option<Data>,
    pub(crate) end: End,
    /// The keys that somebody else has changed while it ran. Comparisons leave them out.
    pub(crate) foreign_keys: BTreeSet<Key>,
    /// Whether the operation has used one of the foreign keys, so that its outcome depends on timing.
    pub(crate) is_disturbed: bool,
}

/// What the caller of an operation has been told, in the plugin's words.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Answer {
    pub(crate) result: String,
    /// The plugin could not look into the result.
    pub(crate) is_opaque: bool,
    /// By name: its calls into the test's code, and what it has changed in its receiver and arguments.
    pub(crate) effects: BTreeMap<String, String>,
    /// How often it has written to a log since its first request. That tells the operator, but not the caller.
    pub(crate) logs: usize,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum End {
    Returned(Answer),
    Raised,
    Hung,
    /// It was still running when the test ended.
    Open,
}

/// A message of Pub/Sub that a client was sent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Delivery {
    pub(crate) connection: usize,
    pub(crate) at: Mono,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) enum TestStatus {
    Passed,
    Skipped,
    /// It has started a server of its own, and has failed because the direct mode lets no client reach a real server.
    NeedsSimulator,
    /// The plugin has met an error of its own, so the run says nothing about the test or the project.
    PluginFailed(String),
    /// The first line is the message of the error, and any further ones are its traceback.
    Failed(String),
    #[default]
    Unfinished,
}

/// What became of a run's fault.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Injection {
    #[default]
    NotReached,
    /// A replay got another reply than the recorded one, at this position. A real client might have acted otherwise.
    Diverged(usize),
    RepairFailed,
    Done,
}

/// What became of a background consumer whose connection was closed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ConsumerFate {
    Recovered,
    /// It did not get the next message or entry.
    Missed,
    /// It subscribed again, but nobody reads that connection.
    Deaf,
    /// An exception that nothing catches would have ended its process.
    Crashed,
    /// Nobody was reading in the background, or the test did not wait for the consumer.
    Unknown,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Recording {
    pub(crate) test: Test,
    /// Which of the test's two recordings this is, or repeats with a fault. They differ in entropy and in time.
    pub(crate) take: u64,
    pub(crate) has_plugin: bool,
    pub(crate) status: TestStatus,
    /// What the command has printed during a run without a fault, if the test has not passed.
    pub(crate) output: Vec<String>,
    pub(crate) duration: Nanos,
    pub(crate) requests: Vec<Request>,
    pub(crate) operations: Vec<Operation>,
    /// The IDs of the operations that the plugin can repeat, and that have reached nothing but Redis.
    pub(crate) repeatable: BTreeSet<String>,
    /// The runner has loaded code that could reach a database unseen, such as a native driver.
    pub(crate) has_unwatched_way: bool,
    /// If real code has played the second client: the recording of that call.
    pub(crate) second_client: Option<Box<Recording>>,
    pub(crate) deliveries: Vec<Delivery>,
    /// The commands that came after the recording had reached its limits.
    pub(crate) commands_left_out: usize,
    /// The limit that it has reached is that of its memory.
    pub(crate) has_too_much_data: bool,
    /// The plugin has led a connection to the proxy that was aimed at another server.
    pub(crate) is_redirected: bool,
    pub(crate) unseen: Vec<Unseen>,
    /// The local ports at which the test has found nobody listening.
    pub(crate) refused_ports: BTreeSet<u16>,
    pub(crate) injection: Injection,
    /// The data after a crash and the repair, before the restart.
    pub(crate) repaired: Option<Data>,
    pub(crate) consumer: Option<ConsumerFate>,
}

impl Request {
    pub(crate) fn signature_of(origin: &Origin, commands: &[Command]) -> Arc<str> {
        let lines = origin.frames.iter().map(|frame| format!("{}:{}", frame.file, frame.line));
        let mut parts: Vec<String> = lines.collect();
        parts.extend(command_names(commands).into_iter().map(str::to_owned));
        // Without source lines, only the keys tell requests apart.
        if origin.frames.is_empty() {
            parts.push(key_family(commands));
        }
        parts.join(" ").into()
    }

    /// Its operation, unless that is background work.
    pub(crate) fn foreground_operation(&self) -> Option<&String> {
        self.label.operation.as_ref().filter(|_| !self.origin.background)
    }

    /// The commands that touch data or channels.
    pub(crate) fn data_commands(&self) -> impl Iterator<Item = &Command> {
        self.commands.iter().filter(|command| command.is_recorded() && command.access != Access::Support)
    }

    pub(crate) fn has(&self, access: Access) -> bool {
        self.commands.iter().any(|command| command.access == access)
    }

    pub(crate) fn may_write(&self) -> bool {
        self.commands.iter().any(Command::may_write)
    }

    pub(crate) fn watches(&self) -> bool {
        self.commands.iter().any(|command| command.name == "watch")
    }

    pub(crate) fn blocks(&self) -> bool {
        self.commands.iter().any(|command| command.blocks)
    }

    pub(crate) fn found_something(&self) -> bool {
        self.data_commands().any(Command::found_something)
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &Key> {
        self.commands.iter().flat_map(|command| &command.keys)
    }

    /// The keys that the request reads. A script that has changed nothing counts as a read.
    pub(crate) fn keys_read(&self) -> impl Iterator<Item = &Key> {
        let reads = |command: &&Command| {
            command.reads() || command.access == Access::Script && self.changes.is_empty()
        };
        self.commands.iter().filter(reads).flat_map(|command| &command.keys)
    }

    pub(crate) fn change_of(&self, key: &Key) -> Option<&Change> {
        self.changes.iter().find(|change| change.key == *key)
    }

    /// The strings that it has written again with the value that they had, as one does to renew a TTL.
    pub(crate) fn keys_rewritten(&self) -> impl Iterator<Item = &Key> {
        // A SET that its NX or XX has refused answers nil, and has written nothing.
        let sets = self
            .commands
            .iter()
            .filter(|it| matches!(it.name, "set" | "setex" | "psetex") && it.found_something());
        sets.flat_map(|command| &command.keys).filter(|key| self.change_of(key).is_none())
    }

    /// The keys that its commands set out to write, whether or not that has changed them. A script or a GETEX may
    /// only have read, so it counts just for the keys that it has changed.
    pub(crate) fn keys_written(&self) -> impl Iterator<Item = &Key> {
        let writes =
            self.commands.iter().filter(|command| command.access == Access::Write && !command.reads());
        writes.flat_map(|command| &command.keys).chain(self.changes.iter().map(|change| &change.key))
    }

    /// The parts that the server executes without letting another client in: single commands, and whole transactions.
    pub(crate) fn atomic_parts(&self) -> impl Iterator<Item = &[Command]> {
        let mut is_queued = false;
        self.commands.split_inclusive(move |command| {
            is_queued = command.name == "multi" || is_queued && !matches!(command.name, "exec" | "discard");
            !is_queued
        })
    }

    /// If it is a pipeline that deletes the key and writes it again: the requests before and after the gap in between.
    pub(crate) fn split_at_gap(&self, key: &Key) -> Option<[Request; 2]> {
        let writes = |command: &Command| command.may_write() && command.keys.contains(key);
        let mut sent = 0;
        for part in self.atomic_parts() {
            sent += part.len();
            let tail = &self.commands[sent..];
            let is_deleted = part.iter().rfind(|it| writes(it)).is_some_and(|it| it.deletes(key));
            if is_deleted && tail.iter().any(|it| writes(it) && !it.deletes(key)) {
                return Some(self.split_at(sent));
            }
        }
        None
    }

    /// If it is a pipeline that reads a key and changes it in a later part: the number of commands before the first
    /// such part, and that key.
    pub(crate) fn gap_after_read(&self) -> Option<(usize, &Key)> {
        let mut read = BTreeSet::new();
        let mut sent = 0;
        for part in self.atomic_parts() {
            let mut written = part.iter().filter(|it| it.may_write()).flat_map(|it| &it.keys);
            if let Some(key) = written.find(|key| read.contains(key) && self.change_of(key).is_some()) {
                return Some((sent, key));
            }
            read.extend(part.iter().filter(|it| it.reads()).flat_map(|it| &it.keys));
            sent += part.len();
        }
        None
    }

    /// Its first `count` commands and the others, as two requests.
    pub(crate) fn split_at(&self, count: usize) -> [Request; 2] {
        let (head, tail) = self.commands.split_at(count);
        [head, tail].map(|commands| Request { commands: commands.to_vec(), ..self.clone() })
    }

    /// Whether a script was missing, so that the request has done nothing and will be sent again.
    pub(crate) fn is_void(&self) -> bool {
        self.data_commands().next().is_some() && self.data_commands().all(Command::lacked_script)
    }
}

/// The names of the commands, each once. A loop that fills a pipeline then gives the same names for any length.
pub(crate) fn command_names<'a>(commands: impl IntoIterator<Item = &'a Command>) -> BTreeSet<&'static str> {
    commands.into_iter().map(Command::stable_name).collect()
}

/// The first key or channel of the commands, up to its first colon: `session:*`.
pub(crate) fn key_family(commands: &[Command]) -> String {
    let key = commands.iter().flat_map(|command| &command.keys).map(|key| &key.name).next();
    let on_channel = commands.iter().find(|it| matches!(it.access, Access::Publish | Access::Subscribe));
    let Some(name) = key.or_else(|| on_channel?.words.get(1)) else { return String::new() };
    let name = shown(&family(name));
    match name.split_once(':') {
        Some((prefix, _)) => format!("{prefix}:*"),
        None => name,
    }
}

impl Answer {
    /// Whether the operation has called the test's code. The plugins write the arguments of such a call in parentheses.
    pub(crate) fn has_called_back(&self) -> bool {
        self.effects.values().any(|text| text.starts_with('('))
    }
}

impl Operation {
    pub(crate) fn answer(&self) -> Option<&Answer> {
        match &self.end {
            End::Returned(answer) => Some(answer),
            _ => None,
        }
    }

    pub(crate) fn result(&self) -> Option<&str> {
        self.answer().map(|answer| &answer.result[..])
    }
}

impl Recording {
    pub(crate) fn operation(&self, id: &str) -> Option<&Operation> {
        self.operations.iter().find(|operation| operation.id == id)
    }

    /// The operation that has sent the request at this position.
    pub(crate) fn operation_of(&self, request: usize) -> Option<&Operation> {
        self.operation(self.requests[request].label.operation.as_ref()?)
    }

    pub(crate) fn requests_of<'a>(&'a self, operation: &'a Operation) -> impl Iterator<Item = &'a Request> {
        operation.requests.iter().map(|position| &self.requests[*position])
    }

    /// The requests that follow the last one of the operation while the body of the test runs.
    pub(crate) fn requests_after(&self, operation: &Operation) -> impl Iterator<Item = &Request> {
        let first = operation.requests.last().map_or(0, |last| last + 1);
        self.requests[first..].iter().filter(|request| request.is_during_body)
    }

    pub(crate) fn has_changes(&self, operation: &Operation) -> bool {
        self.requests_of(operation).any(|request| !request.changes.is_empty())
    }

    /// The labels of the operation's requests. The loading of a script is left out, since only the first call needs it.
    pub(crate) fn path_of<'a>(&'a self, operation: &'a Operation) -> impl Iterator<Item = &'a Label> {
        let only_loads = |request: &Request| request.commands.iter().all(|it| it.name == "script|load");
        self.requests_of(operation).filter(move |request| !only_loads(request)).map(|request| &request.label)
    }

    /// Whether the operation can be repeated by itself. One that subscribes or blocks waits for the rest of its test,
    /// and one with fake timers for the test to advance them.
    pub(crate) fn can_repeat(&self, operation: &Operation) -> bool {
        let mut requests =
            self.requests.iter().filter(|it| it.label.operation.as_ref() == Some(&operation.id));
        self.repeatable.contains(&operation.id)
            && self.obstacle(operation).is_none()
            && !requests.any(|it| it.blocks() || it.has(Access::Subscribe) || it.origin.fake_timers)
    }

    /// The position of the request at which the fault came.
    pub(crate) fn hit(&self) -> Option<usize> {
        self.requests.iter().position(|request| request.is_hit)
    }

    /// Which limit a full recording has reached, with the remedy.
    pub(crate) fn exceeded_limit(&self) -> &'static str {
        if self.has_too_much_data { TOO_MUCH_DATA } else { TOO_MANY_REQUESTS }
    }

    /// Why the rules cannot judge the data after this operation.
    pub(crate) fn obstacle(&self, operation: &Operation) -> Option<&'static str> {
        if operation.end == End::Open {
            Some("it was still running when its test ended")
        } else if operation.before.is_none() || operation.after.is_none() {
            // A run without a fault stops reading the data only when its recording is full.
            Some(self.exceeded_limit())
        } else if operation.is_disturbed {
            Some(DISTURBED)
        } else {
            None
        }
    }
}
