//! Any other service becomes a `[[program]]`, with the paths of this computer in place of the container's.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use squall_runner::nodes::binary::find_on_path;
use squall_scenario_format::programs::{ProgramSpec, Readiness, shell_word};
use squall_scenario_format::variables::VariableTable;

use super::templates::written;
use super::{Service, Stack, base_name, script_in};

/// Where a machine has its named volumes.
pub(super) const VOLUMES: &str = "/var/tmp/squall-volumes";
/// What some images start.
const ENTRY_POINTS: [(&str, &str); 3] =
    [("memcached", "memcached -u nobody"), ("nats", "nats-server"), ("etcd", "etcd")];
/// These variables describe the image's own interpreter, and would hide that of this computer.
const OF_THE_IMAGE: [&str; 4] = ["PATH", "HOME", "VIRTUAL_ENV", "JAVA_HOME"];
/// A service with one of these words in its name probably ends by itself.
const JOB_WORDS: [&str; 8] =
    ["migrate", "migration", "migrations", "migrator", "init", "setup", "seed", "bootstrap"];
/// The shell's own words, which are no programs on PATH.
const SHELL_WORDS: [&str; 10] = ["cd", "exec", "set", "while", "until", "for", "if", "export", ".", "exit"];

pub(super) fn is_test(name: &str) -> bool {
    name.split(['-', '_']).any(|word| ["test", "tests", "e2e", "sut"].contains(&word))
}

/// A service on this computer.
struct Placed<'a> {
    service: &'a Service,
    /// Where it starts.
    folder: PathBuf,
    variables: VariableTable,
}

pub(super) fn add(stack: &mut Stack, service: &Service) {
    let name = &service.name;
    let folder = service.local(".").filter(|folder| folder.is_dir()).unwrap_or(".".into());
    let placed = Placed { service, folder, variables: stack.variables.clone() };
    let Some(command) = placed.command() else {
        return stack.note(
            name,
            format!(
                "left out: only its image `{}` knows its command. Add a [[program]] if the others need it",
                service.image
            ),
        );
    };
    match placed.missing_program(&command) {
        Some(program) if service.is_own => {
            stack.note(name, format!("`{program}` is not on this computer; install or build it"))
        }
        Some(program) => {
            return stack.note(
                name,
                format!("left out: `{program}` of its image `{}` is not on this computer", service.image),
            );
        }
        None if service.is_own => {}
        None => stack
            .note(name, format!("runs on this computer, without the files of its image `{}`", service.image)),
    }
    let mut probe = service.probe.as_ref().map(|words| placed.probe(words));
    if let Some(program) = probe.as_ref().and_then(|probe| placed.missing_program(probe)) {
        stack.note(name, format!("not carried over: healthcheck, as `{program}` is not on this computer"));
        probe = None;
    }
    let is_named_as_job = is_test(name) || name.split(['-', '_']).any(|word| JOB_WORDS.contains(&word));
    // A service that ends fails the run, and so does a job that does not. The name is only a guess, which a port or a
    // health check overrules.
    let background =
        !(service.is_job || is_named_as_job && service.port.is_none() && service.probe.is_none());
    if !background && !service.is_job {
        stack.note(name, "taken for a job that ends; if it is a service, set background = true");
    }
    let ready = Readiness {
        port: service.port.filter(|_| probe.is_none()),
        run: probe.map(|probe| placed.in_folder(&probe)),
        output: None,
    };
    let env = service.env.iter().filter(|(name, _)| !OF_THE_IMAGE.contains(&name.as_str()));
    let mut spec = ProgramSpec {
        count: service.count,
        env: env.map(|(name, value)| (name.clone(), placed.variable(name, value))).collect(),
        background,
        restart: background && service.restarts,
        after: service.after.clone(),
        ready: Some(ready).filter(|ready| background && *ready != Readiness::default()),
        ..ProgramSpec::new(name, &placed.in_folder(&command), None)
    };
    for (inside, outside) in &service.mounts {
        let (inside, path) = (inside.to_string_lossy(), outside.to_string_lossy());
        if outside.starts_with(VOLUMES)
            && spec.env.values().chain([&spec.run]).any(|text| text.contains(&*path))
        {
            spec.run = format!("mkdir -p {}; {}", shell_word(&path), spec.run);
        } else if !outside.is_file()
            && !service.working_dir.starts_with(&*inside)
            && !Path::new(&*inside).starts_with(&service.working_dir)
        {
            stack.note(name, format!("nothing is mounted at {inside}"));
        }
    }
    if service.count > 1 {
        stack.scenario.hosts.insert(name.clone(), format!("{name}1"));
        service.port.inspect(|_| stack.note(name, "its name leads to the first of its copies only"));
    }
    stack.add_program(spec);
}

impl Placed<'_> {
    fn command(&self) -> Option<String> {
        let service = self.service;
        if let Some(script) = self.script(&service.words) {
            return Some(script);
        }
        let words =
            service.words.iter().skip_while(|word| ["tini", "dumb-init", "--"].contains(&base_name(word)));
        let mut words: Vec<String> = words.map(|word| self.localised(word)).collect();
        if service.runs_image() {
            let (_, start) = ENTRY_POINTS.iter().find(|(image, _)| *image == service.image)?;
            words.splice(..0, start.split(' ').map(str::to_owned));
        }
        let program = words.first()?.clone();
        match self.folder.join(&program).metadata() {
            // A script that only the Dockerfile makes executable needs an interpreter here.
            Ok(file) if program.contains('/') && file.permissions().mode() & 0o100 == 0 => {
                words.insert(0, "bash".to_owned())
            }
            Err(_) if program.starts_with('/') && find_on_path(base_name(&program)).is_some() => {
                base_name(&program).clone_into(&mut words[0])
            }
            Err(_) if program == "python" && find_on_path("python").is_none() => words[0].push('3'),
            _ => {}
        }
        Some(self.line(&words))
    }

    fn probe(&self, words: &[String]) -> String {
        let localised: Vec<String> = words.iter().map(|word| self.localised(word)).collect();
        self.script(words).unwrap_or_else(|| self.line(&localised))
    }

    /// The script of `sh -c`, which needs no second shell.
    fn script(&self, words: &[String]) -> Option<String> {
        let script = script_in(words).filter(|_| base_name(&words[0]) == "sh" && words[1] == "-c")?;
        Some(self.word(&self.localised(script.trim())))
    }

    /// Joins localised words to a command.
    fn line(&self, words: &[String]) -> String {
        let quoted = |word: String| match word.split_once('=').filter(|_| word.starts_with('-')) {
            Some((option, value)) => format!("{}={}", shell_word(option), shell_word(value)),
            None => shell_word(&word),
        };
        words.iter().map(|word| quoted(self.word(word))).collect::<Vec<_>>().join(" ")
    }

    /// What the scenario has for a localised word of a command.
    fn word(&self, word: &str) -> String {
        let templates: Vec<String> =
            self.service.templates.words.iter().map(|template| self.localised(template.trim())).collect();
        written(&self.variables, word, &templates)
    }

    /// What the scenario has for the value of one of the service's variables.
    fn variable(&self, name: &str, value: &str) -> String {
        let template = self.service.templates.env.get(name).map(|template| self.localised(template));
        written(&self.variables, &self.localised(value), &template)
    }

    fn in_folder(&self, command: &str) -> String {
        if self.folder == Path::new(".") {
            command.to_owned()
        } else {
            format!("cd {} || exit; {command}", shell_word(&self.folder.to_string_lossy()))
        }
    }

    fn missing_program(&self, command: &str) -> Option<String> {
        let program =
            shlex::Shlex::new(&self.variables.fill_command(command)).find(|word| !word.contains('='))?;
        let exists = if program.contains('/') {
            self.folder.join(&program).is_file()
        } else {
            find_on_path(&program).is_some()
        };
        (!exists && !SHELL_WORDS.contains(&program.as_str()) && !program.starts_with(['(', '{', '$']))
            .then_some(program)
    }

    /// The text with each absolute path of the container replaced by that of the same file here.
    fn localised(&self, text: &str) -> String {
        const SEPARATORS: [char; 9] = [' ', '\n', '=', ':', ',', ';', '&', '"', '\''];
        let replace = |piece: &str| {
            let path = piece.trim_end_matches(SEPARATORS);
            let is_path = path.len() > 1 && path.starts_with('/') && !path.starts_with("//");
            let is_mounted = self
                .service
                .mounts
                .iter()
                .any(|(inside, _)| inside.parent().is_some() && Path::new(path).starts_with(inside));
            let local =
                self.service.local(path).filter(|local| is_path && (is_mounted || local.is_file()))?;
            let shown = match local.strip_prefix(&self.folder) {
                Ok(below) => Path::new(".").join(below),
                Err(_) if self.folder == Path::new(".") => self.folder.join(local),
                Err(_) => std::path::absolute(local).ok()?,
            };
            Some(format!("{}{}", shown.display(), &piece[path.len()..]))
        };
        text.split_inclusive(SEPARATORS)
            .map(|piece| replace(piece).unwrap_or_else(|| piece.to_owned()))
            .collect()
    }
}
