//! Writes a scenario for the stack in a compose file or a Procfile. No image is used: Redis becomes simulated nodes, and
//! every other service a program of this computer. What cannot be carried over is named. [`system`] writes one for a
//! real server and its load.

#![allow(clippy::disallowed_methods, reason = "the user's files and variables are read outside of any world")]

mod address;
mod compose;
mod dockerfile;
mod failover;
mod postgres;
mod procfile;
mod programs;
mod redis;
mod requests;
pub mod system;
mod templates;

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use squall_runner::rules::SquallRules;
use squall_scenario_format::file::Scenario;
use squall_scenario_format::programs::ProgramSpec;
use squall_scenario_format::variables::VariableTable;
use squall_scenario_format::variables::env_file::{expand, read_text};
use toml::Spanned;

use address::Address;
pub use requests::LoadOptions;
use templates::Templates;

/// What `squall new` looks for, in this order.
pub const STACK_FILES: [&str; 5] =
    ["compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml", "Procfile"];

pub struct Imported {
    /// The scenario file. The notes are comments in it.
    pub text: String,
    pub notes: Vec<String>,
}

/// A service of either kind of file.
#[derive(Clone, Default)]
struct Service {
    name: String,
    /// Without registry, owner and tag.
    image: String,
    /// Bitnami's images are configured by variables.
    is_bitnami: bool,
    /// It runs the user's code, and has no ready-made image.
    is_own: bool,
    /// The entry point and the command.
    words: Vec<String>,
    env: BTreeMap<String, String>,
    templates: Templates,
    /// Paths in the container, and where they are on this computer.
    mounts: Vec<(PathBuf, PathBuf)>,
    working_dir: PathBuf,
    aliases: Vec<String>,
    /// Its fixed IP addresses.
    addresses: Vec<String>,
    after: Vec<String>,
    count: u32,
    /// The first one that it publishes.
    port: Option<u16>,
    /// The words of its health check.
    probe: Option<Vec<String>>,
    restarts: bool,
    /// Another service waits for its end.
    is_job: bool,
}

#[derive(Default)]
struct Stack {
    scenario: Scenario,
    /// Each text with its subjects.
    notes: Vec<(String, Vec<String>)>,
    /// The nodes of a cluster share one port: each host, its old port, and the new one.
    moved: Vec<(String, u16, u16)>,
    /// All variables that templates refer to. The scenario gets those that it needs.
    variables: VariableTable,
    /// The references to the variables that files of `env_file` use.
    needed_by_files: String,
}

fn is_procfile(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.to_string_lossy().to_lowercase().contains("procfile"))
}

pub fn is_stack_file(path: &Path) -> bool {
    let has = |wanted: &str| path.extension().is_some_and(|extension| extension == wanted);
    has("yaml") || has("yml") || is_procfile(path) && !has("toml")
}

/// Fails for a file that is empty, or that neither its name nor its content shows to be of a stack.
fn check_kind(file: &Path) -> Result<(), String> {
    let text = read_text(file)?;
    if text.trim().is_empty() {
        return Err(format!("{}: it is empty", file.display()));
    }
    let mut keys =
        text.lines().filter_map(|line| Some(line.split_once(':')?.0.trim_matches(['{', '"', ' '])));
    if is_stack_file(file) || keys.any(|key| key == "services" || key == "include") {
        return Ok(());
    }
    Err(format!(
        "{}: it is none of what --from reads: a compose file, a Procfile, a file named *.conf, or the output of INFO",
        file.display()
    ))
}

/// Reads one Procfile, or compose files of which each overrides those before it. If the stack has a single Redis,
/// `wants_replica` gets its name, and decides whether it can fail over.
pub fn import(
    files: &[PathBuf],
    load: &LoadOptions,
    wants_replica: impl FnOnce(&str) -> bool,
) -> Result<Imported, String> {
    check_kind(files.first().ok_or("name a compose file")?)?;
    let mut stack = Stack::default();
    let services = match files {
        [file] if is_procfile(file) => procfile::read(file, &mut stack)?,
        _ => compose::read(files, &mut stack)?,
    };
    for service in redis::add_servers(&mut stack, &services) {
        let service = stack.with_new_addresses(service, &services);
        if postgres::is_server(&service) {
            postgres::add(&mut stack, &service)
        } else {
            programs::add(&mut stack, &service)
        }
    }
    if failover::single_server(&stack).is_some_and(|name| wants_replica(&name)) {
        failover::add_replica(&mut stack);
    }
    stack.name_hosts(&services);
    stack.order_programs();
    requests::add_load(&mut stack, &services, load)?;
    stack.list_variables(&stack.scenario.to_toml(&SquallRules));
    let Stack { mut scenario, notes, .. } = stack;
    let secrets = scenario.secrets();
    let line = |(text, subjects): (String, Vec<String>)| {
        format!("{}: {}", subjects.join(", "), secrets.hide(&text)).replace(char::is_control, " ")
    };
    let notes: Vec<String> = notes.into_iter().map(line).collect();
    let source = files.iter().map(|file| file.to_string_lossy()).collect::<Vec<_>>().join(", ");
    scenario.title = format!("The stack of {source}");
    scenario.strict = Some(true);
    let lines = |start: &str| notes.iter().flat_map(|note| [start, note]).collect::<String>();
    if scenario.programs.is_empty() && scenario.nodes.is_empty() && scenario.cluster.is_none() {
        return Err(format!("{source}: none of its services can run here{}", lines("\n  ")));
    }
    Scenario::read(&source, &scenario.to_toml(&SquallRules), &SquallRules)
        .map_err(|error| format!("{source}: {}{}", error.message, lines("\n  ")))?;
    let head = "# It has no faults, so `squall hunt` draws some. `squall help format` explains every field.";
    Ok(Imported {
        text: format!("{head}{}\n\n{}", lines("\n# - "), scenario.to_short_toml(&SquallRules)),
        notes,
    })
}

/// `path` below `folder`, without needless dots.
fn joined(folder: &Path, path: impl AsRef<Path>) -> PathBuf {
    let mut whole = PathBuf::new();
    for part in folder.join(path).components() {
        match part {
            Component::CurDir => {}
            Component::ParentDir if whole.file_name().is_some() => _ = whole.pop(),
            part => whole.push(part),
        }
    }
    if whole.as_os_str().is_empty() { ".".into() } else { whole }
}

fn base_name(word: &str) -> &str {
    word.rsplit('/').next().unwrap_or(word)
}

fn in_shell(script: &str) -> Vec<String> {
    ["sh", "-c", script].map(str::to_owned).to_vec()
}

/// The script of `sh -c`, or of another shell.
fn script_in(words: &[String]) -> Option<&str> {
    let [shell, option, script] = words else { return None };
    (base_name(shell).ends_with("sh") && option.starts_with('-') && option.contains('c')).then_some(script)
}

impl Service {
    /// Where a path of the container is on this computer. Mounts in which the path exists are preferred. Among them the
    /// innermost counts, and of equal ones the last.
    fn local(&self, path: &str) -> Option<PathBuf> {
        let path = joined(&Path::new("/").join(&self.working_dir), path);
        let found = self.mounts.iter().filter_map(|(inside, outside)| {
            Some((inside.components().count(), joined(outside, path.strip_prefix(inside).ok()?)))
        });
        found.max_by_key(|(depth, local)| (local.exists(), *depth)).map(|(_, local)| local)
    }

    fn script(&self) -> Option<&str> {
        script_in(&self.words)
    }

    /// The arguments of the last call of one of these programs, also within a script.
    fn arguments_of(&self, programs: &[&str]) -> Option<Vec<String>> {
        let script =
            self.script().map(|script| expand(script, &self.env, &mut Vec::new()).replace("\\\n", " "));
        let words = script.map_or(Some(self.words.clone()), |script| shlex::split(&script))?;
        let ends_command = |word: &str| word.ends_with([';', '&', '|']);
        let begins_line = |word: &str| {
            self.script().is_some_and(|script| script.lines().any(|line| line.trim_start().starts_with(word)))
        };
        // The name also occurs as an argument, as in `psql -U postgres`. It is a call only where a command begins.
        let is_called = |at: usize| {
            at == 0
                || ends_command(&words[at - 1])
                || words[at - 1] == "exec"
                || words[at - 1].ends_with("entrypoint.sh")
                || begins_line(&words[at])
        };
        let at = (0..words.len()).rfind(|at| programs.contains(&base_name(&words[*at])) && is_called(*at))?;
        Some(
            words[at + 1..]
                .iter()
                .take_while(|word| !["&", "&&", ";", "||"].contains(&word.as_str()))
                .cloned()
                .collect(),
        )
    }

    /// Whether the image's own program runs, at most with other options.
    fn runs_image(&self) -> bool {
        self.words.first().is_none_or(|word| {
            word.starts_with('-') || word.ends_with(".conf") || word.starts_with("/opt/bitnami/")
        })
    }
}

impl Stack {
    fn note(&mut self, subject: &str, text: impl AsRef<str>) {
        match self.notes.iter_mut().find(|(known, _)| known == text.as_ref()) {
            Some((_, subjects)) if subjects.iter().any(|known| known == subject) => {}
            Some((_, subjects)) => subjects.push(subject.to_owned()),
            None => self.notes.push((text.as_ref().to_owned(), vec![subject.to_owned()])),
        }
    }

    fn add_program(&mut self, spec: ProgramSpec) {
        self.scenario.programs.push(Spanned::new(0..0, spec));
    }

    fn program(&self, name: &str) -> Option<&ProgramSpec> {
        self.scenario.programs.iter().map(Spanned::get_ref).find(|spec| spec.name == name)
    }

    /// The service with names in place of fixed IP addresses, and new ports in place of old ones.
    fn with_new_addresses(&self, service: &Service, services: &[Service]) -> Service {
        let mut service = service.clone();
        let names = services
            .iter()
            .flat_map(|service| service.addresses.iter().map(|ip| (ip.clone(), service.name.clone())));
        let ports =
            self.moved.iter().map(|(host, old, new)| (format!("{host}:{old}"), format!("{host}:{new}")));
        for (old, new) in names.chain(ports).filter(|(old, _)| !old.is_empty()) {
            // Only whole words are replaced, so that `10.0.0.1` leaves `10.0.0.12` alone.
            let is_end =
                |letter: char| !(letter.is_alphanumeric() || "-_.".contains(letter) || old.contains(letter));
            let replaced =
                |word: &str| word.replacen(&old, &new, usize::from(word.trim_end_matches(is_end) == old));
            let Service { env, words, probe, templates, .. } = &mut service;
            let commands = words.iter_mut().chain(probe.iter_mut().flatten()).chain(&mut templates.words);
            for text in env.values_mut().chain(templates.env.values_mut()).chain(commands) {
                *text = text.split_inclusive(is_end).map(replaced).collect();
            }
        }
        for (_, value) in service.env.iter_mut().filter(|(name, _)| name.contains("_PORT")) {
            if let Some((.., new)) = self.moved.iter().find(|(_, old, _)| value.parse() == Ok(*old)) {
                *value = new.to_string();
            }
        }
        service
    }

    /// Gives each service its other host names, and notes the URLs that lead to none.
    fn name_hosts(&mut self, services: &[Service]) {
        let machines = self.scenario.machine_names();
        for service in services {
            let machine = self
                .scenario
                .hosts
                .get(&service.name)
                .or(machines.iter().find(|name| **name == service.name));
            let Some(machine) = machine.cloned() else { continue };
            let aliases =
                service.aliases.iter().filter(|alias| !machines.contains(alias) && *alias != "localhost");
            self.scenario.hosts.extend(aliases.map(|alias| (alias.clone(), machine.clone())));
        }
        for spec in self.scenario.programs.clone().into_iter().map(Spanned::into_inner) {
            for (name, value) in &spec.env {
                let Some(url) = Address::parse(&self.variables.fill(value)) else { continue };
                let is_known = url.host == "0.0.0.0"
                    || machines.iter().chain(self.scenario.hosts.keys()).any(|host| *host == url.host);
                if !is_known {
                    self.note(
                        &spec.name,
                        format!("{name} names `{}`, which is no machine of the scenario", url.host),
                    );
                }
            }
        }
    }

    /// Keeps only programs in `after`. Services wait for the jobs that nobody names, where that makes no circle.
    fn order_programs(&mut self) {
        let all: Vec<ProgramSpec> =
            self.scenario.programs.iter().map(|spec| spec.get_ref().clone()).collect();
        for spec in &mut self.scenario.programs {
            spec.get_mut().after.retain(|name| all.iter().any(|other| other.name == *name));
        }
        for job in all.iter().filter(|job| !job.background && !programs::is_test(&job.name)) {
            for number in (0..all.len()).filter(|_| !all.iter().any(|other| other.after.contains(&job.name)))
            {
                let mut changed = self.scenario.programs[number].get_ref().clone();
                changed.after.push(job.name.clone());
                // Only PostgreSQL has a user. It must not wait for a job such as a migration, which needs it.
                if changed.user.is_none() && self.scenario.program_fault(&changed).is_none() {
                    *self.scenario.programs[number].get_mut() = changed;
                }
            }
        }
    }
}
