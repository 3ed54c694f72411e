//! Reads compose files: variables, anchors, `extends`, overrides, and the short and long forms of each field.

use std::path::{Path, PathBuf};

use serde_norway::{Mapping, Value};
use squall_scenario_format::variables::SHELL;
use squall_scenario_format::variables::env_file::{
    DOT_ENV, Variables, expand, names_in, parse_env_file, read_env_file, read_text, shell_variables,
};

use super::{STACK_FILES, Service, Stack, base_name, dockerfile, in_shell, joined};

/// The fields of a service that are read, or that mean nothing to a run.
const KNOWN: &str = "image build command entrypoint environment env_file depends_on links healthcheck ports expose volumes \
    working_dir restart deploy scale hostname container_name networks profiles extends secrets configs labels logging tty \
    stdin_open init platform pull_policy develop";
const NESTING_MAX: usize = 8;

struct Reader<'a> {
    /// The values of `${NAME}`: those of `.env`, which the shell overrides.
    variables: Variables,
    dot_env: Variables,
    stack: &'a mut Stack,
    folder: PathBuf,
}

pub(super) fn read(files: &[PathBuf], stack: &mut Stack) -> Result<Vec<Service>, String> {
    let first = files.first().ok_or("name a compose file")?;
    let folder = joined(first, "..");
    let of_shell = shell_variables();
    let dot_env = read_env_file(&folder.join(DOT_ENV), &of_shell)?;
    let variables = dot_env.clone().into_iter().chain(of_shell).collect();
    // Compose adds the override file by itself only to a file with one of the usual names.
    let is_default = files.len() == 1 && STACK_FILES.iter().any(|name| first.ends_with(name));
    let overrides = ["override.yaml", "override.yml"].map(|extension| first.with_extension(extension));
    let mut reader = Reader { variables, dot_env, stack, folder };
    let mut source = Value::Null;
    for file in files.iter().chain(overrides.iter().find(|file| is_default && file.is_file())) {
        merge(&mut source, reader.document(file, 0)?, "");
    }
    let whole = reader.interpolated(source.clone());
    let listed = whole["services"].as_mapping().filter(|services| !services.is_empty());
    let listed = listed.ok_or_else(|| format!("{}: it has no `services`", first.display()))?;
    if whole["networks"].as_mapping().is_some_and(|networks| networks.len() > 1) {
        reader.stack.note("networks", "not carried over; all machines reach each other");
    }
    let mut services = Vec::new();
    for (name, fields) in listed {
        let name = text(name).unwrap_or_default();
        if !fields.is_mapping()
            || name.is_empty()
            || !name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.".contains(letter))
        {
            return Err(format!("{}: `{}` is not a valid service", first.display(), name.escape_debug()));
        }
        if let Some((other, _)) =
            entries(&fields["depends_on"]).find(|(other, _)| !listed.contains_key(other))
        {
            reader.stack.note(&name, format!("depends_on names `{other}`, which is no service"));
        }
        let is_job = listed
            .values()
            .any(|other| other["depends_on"][&name]["condition"] == "service_completed_successfully");
        if let Some(mut service) = reader.service(&name, fields, &whole)? {
            reader.add_templates(&mut service, &source["services"][&name]);
            services.push(Service { is_job, ..service });
        }
    }
    Ok(services)
}

fn text(value: &Value) -> Option<String> {
    match value {
        Value::Bool(flag) => Some(flag.to_string()),
        Value::Number(number) => Some(number.to_string()),
        other => other.as_str().map(str::to_owned),
    }
}

/// A list, or one value in place of a list.
fn items(value: &Value) -> &[Value] {
    value.as_sequence().map_or(if value.is_null() { &[] } else { std::slice::from_ref(value) }, Vec::as_slice)
}

fn texts(value: &Value) -> Vec<String> {
    items(value).iter().filter_map(text).collect()
}

fn entries(value: &Value) -> impl Iterator<Item = (String, &Value)> {
    value.as_mapping().into_iter().flatten().filter_map(|(key, value)| Some((text(key)?, value)))
}

/// Tables are merged and lists joined. Commands, and values with `!override` or `!reset`, replace what was there.
fn merge(base: &mut Value, change: Value, field: &str) {
    match (base, change) {
        (base, Value::Tagged(tagged)) => {
            *base = if tagged.tag == "reset" { Value::Null } else { tagged.value }
        }
        (Value::Mapping(_), Value::Null) => {}
        (Value::Mapping(base), Value::Mapping(change)) => {
            for (key, value) in change {
                merge(
                    base.entry(key.clone()).or_insert(Value::Null),
                    value,
                    key.as_str().unwrap_or_default(),
                );
            }
        }
        (Value::Sequence(base), Value::Sequence(more))
            if !["command", "entrypoint", "test"].contains(&field) =>
        {
            base.extend(more)
        }
        (base, change) => *base = change,
    }
}

/// Writes the short forms of a service as tables, so that they can be merged.
fn normalise(service: &mut Value) {
    for field in ["environment", "depends_on", "networks"] {
        let pair = |entry: &String| {
            entry
                .split_once('=')
                .map_or((entry.as_str().into(), Value::Null), |(name, value)| (name.into(), value.into()))
        };
        if let Some(list) = service.get_mut(field).filter(|list| list.is_sequence()) {
            let table = Value::Mapping(texts(list).iter().map(pair).collect());
            match list {
                Value::Tagged(tagged) => tagged.value = table,
                list => *list = table,
            }
        }
    }
    if let Some(build) = service.get_mut("build").filter(|build| build.is_string()) {
        *build = Value::Mapping(Mapping::from_iter([("context".into(), build.clone())]));
    }
}

/// Replaces `<<` from the inside out, as an anchor may have one of its own.
fn apply_anchors(value: &mut Value) -> Result<(), serde_norway::Error> {
    match value {
        Value::Sequence(list) => list.iter_mut().try_for_each(apply_anchors)?,
        Value::Mapping(table) => table.values_mut().try_for_each(apply_anchors)?,
        Value::Tagged(tagged) => apply_anchors(&mut tagged.value)?,
        _ => {}
    }
    value.apply_merge()
}

impl Reader<'_> {
    fn expanded(&mut self, text: &str) -> String {
        let mut unset = Vec::new();
        let text = expand(text, &self.variables, &mut unset);
        unset.iter().for_each(|name| self.stack.note(name, "this variable is not set, so it is empty"));
        text
    }

    /// Replaces variables by their values, also in keys, since some lists have become tables.
    fn interpolated(&mut self, value: Value) -> Value {
        match value {
            Value::String(text) => self.expanded(&text).into(),
            Value::Sequence(list) => list.into_iter().map(|item| self.interpolated(item)).collect(),
            Value::Mapping(table) => Value::Mapping(
                table
                    .into_iter()
                    .map(|(key, item)| (self.interpolated(key), self.interpolated(item)))
                    .collect(),
            ),
            Value::Tagged(mut tagged) => {
                tagged.value = self.interpolated(std::mem::take(&mut tagged.value));
                Value::Tagged(tagged)
            }
            other => other,
        }
    }

    /// The reference to a variable of `.env` or the shell, if it is set.
    fn reference(&mut self, name: &str) -> Option<String> {
        let value = self.variables.get(name)?;
        let file = joined(&self.folder, DOT_ENV).to_string_lossy().into_owned();
        let place = if self.dot_env.get(name) == Some(value) { file.as_str() } else { SHELL };
        Some(self.stack.variables.add(place, name, value))
    }

    /// Replaces variables by references. An empty one stays empty, because it may select a default.
    fn template(&mut self, text: &str) -> String {
        let mut references = Variables::new();
        for name in names_in(text) {
            let is_empty = self.variables.get(name).is_some_and(String::is_empty);
            let reference = if is_empty { Some(String::new()) } else { self.reference(name) };
            references.extend(reference.map(|reference| (name.to_owned(), reference)));
        }
        expand(text, &references, &mut Vec::new())
    }

    /// `source` has the fields of the service before their variables were replaced.
    fn add_templates(&mut self, service: &mut Service, source: &Value) {
        for (name, value) in entries(&source["environment"]) {
            let template = match text(value) {
                Some(text) => Some(self.template(&text)),
                None => self.reference(&name),
            };
            service.templates.env.extend(template.map(|template| (name, template)));
        }
        for command in [&source["entrypoint"], &source["command"], &source["healthcheck"]["test"]] {
            for template in texts(command).iter().map(|text| self.template(text)) {
                let words = command.is_string().then(|| shlex::split(&template)).flatten();
                service.templates.words.extend(words.into_iter().flatten().chain([template]));
            }
        }
    }

    fn parse(&mut self, file: &Path, depth: usize) -> Result<Value, String> {
        if depth > NESTING_MAX {
            return Err(format!("{}: `extends` or `include` goes in a circle", file.display()));
        }
        if depth > 0 && joined(file, "..") != self.folder {
            self.stack
                .note(&file.to_string_lossy(), "its relative paths are taken to start at the main file");
        }
        let invalid = |error| format!("{}: {error}", file.display());
        let mut document: Value = serde_norway::from_str(&read_text(file)?).map_err(invalid)?;
        apply_anchors(&mut document).map_err(invalid)?;
        Ok(document)
    }

    fn document(&mut self, file: &Path, depth: usize) -> Result<Value, String> {
        let (mut whole, mut own) = (Value::Null, self.parse(file, depth)?);
        for path in items(&own["include"]).iter().flat_map(|entry| texts(entry.get("path").unwrap_or(entry)))
        {
            let path = self.expanded(&path);
            merge(&mut whole, self.document(&file.with_file_name(path), depth + 1)?, "");
        }
        for service in
            own.get_mut("services").and_then(Value::as_mapping_mut).into_iter().flat_map(Mapping::values_mut)
        {
            *service = self.extended(file, service.clone(), depth)?;
        }
        merge(&mut whole, own, "");
        Ok(whole)
    }

    fn extended(&mut self, file: &Path, mut service: Value, depth: usize) -> Result<Value, String> {
        normalise(&mut service);
        let extends = &self.interpolated(service["extends"].clone());
        let Some(name) = text(extends.get("service").unwrap_or(extends)) else { return Ok(service) };
        let file = text(&extends["file"]).map_or(file.to_owned(), |other| file.with_file_name(other));
        let base = self.parse(&file, depth + 1)?["services"].get(&name).cloned();
        let base =
            base.ok_or_else(|| format!("{}: there is no service `{name}` to extend", file.display()))?;
        let mut whole = self.extended(&file, base, depth + 1)?;
        merge(&mut whole, service, "");
        Ok(whole)
    }

    /// `None` if `docker compose up` would not start it.
    fn service(&mut self, name: &str, fields: &Value, whole: &Value) -> Result<Option<Service>, String> {
        let (profiles, active) = (texts(&fields["profiles"]), self.variables.get("COMPOSE_PROFILES"));
        let is_active = profiles.is_empty()
            || active.is_some_and(|list| list.split(',').any(|one| profiles.iter().any(|own| own == one)));
        let count = text(&fields["deploy"]["replicas"])
            .or(text(&fields["scale"]))
            .map_or(Ok(1), |count| count.parse());
        let count = count.map_err(|_| format!("{name}: its replicas are no number"))?;
        if !is_active || count == 0 {
            self.stack.note(
                name,
                if is_active {
                    "left out: it has no replicas"
                } else {
                    "left out: COMPOSE_PROFILES does not name its profile"
                },
            );
            return Ok(None);
        }
        let unknown = entries(fields)
            .map(|(key, _)| key)
            .filter(|key| !key.starts_with("x-") && !KNOWN.split(' ').any(|known| known == key));
        let of_deploy =
            entries(&fields["deploy"]).filter(|(key, _)| key != "replicas" && key != "restart_policy");
        let unknown: Vec<String> = unknown.chain(of_deploy.map(|(key, _)| format!("deploy.{key}"))).collect();
        if !unknown.is_empty() {
            self.stack.note(name, format!("not carried over: {}", unknown.join(", ")));
        }
        let mut service = self.image_and_command(name, fields, whole)?;
        self.add_environment(&mut service, fields);
        self.add_mounts(&mut service, fields, whole);
        // An interpreter's image, with the user's code mounted into it.
        service.is_own |= service.local(".").is_some_and(|folder| folder.is_dir());
        let links = |fields: &Value| texts(&fields["links"]).into_iter();
        let linked_as = entries(&whole["services"])
            .flat_map(|(_, other)| links(other))
            .filter_map(|link| Some(link.strip_prefix(name)?.strip_prefix(':')?.to_owned()));
        let in_networks = entries(&fields["networks"]).flat_map(|(_, network)| texts(&network["aliases"]));
        service.addresses =
            entries(&fields["networks"]).filter_map(|(_, network)| text(&network["ipv4_address"])).collect();
        if !service.addresses.is_empty() {
            self.stack
                .note(name, "its name replaces its ipv4_address in commands and variables, but not in files");
        }
        let policy = &fields["deploy"]["restart_policy"];
        let mut published =
            items(&fields["ports"]).iter().filter_map(|port| text(port.get("target").unwrap_or(port)));
        Ok(Some(Service {
            aliases: ["hostname", "container_name"]
                .iter()
                .filter_map(|field| text(&fields[field]))
                .chain(in_networks)
                .chain(linked_as)
                .collect(),
            after: entries(&fields["depends_on"])
                .map(|(other, _)| other)
                .chain(links(fields).filter_map(|link| Some(link.split(':').next()?.to_owned())))
                .collect(),
            port: published.find_map(|port| port.rsplit(':').next()?.trim_end_matches("/tcp").parse().ok()),
            probe: probe(&fields["healthcheck"]),
            restarts: text(&fields["restart"]).is_some_and(|when| when != "no" && when != "false")
                || policy.is_mapping() && policy["condition"] != "none",
            count,
            ..service
        }))
    }

    fn image_and_command(&mut self, name: &str, fields: &Value, whole: &Value) -> Result<Service, String> {
        // Workers often use the image that the web application builds.
        let same_image = entries(&whole["services"])
            .map(|(_, other)| other)
            .filter(|other| !fields["image"].is_null() && other["image"] == fields["image"]);
        let build = [fields]
            .into_iter()
            .chain(same_image)
            .map(|fields| &fields["build"])
            .find(|build| build.is_mapping());
        let mut image = dockerfile::Image {
            base: text(&fields["image"]).unwrap_or_default(),
            ..dockerfile::Image::default()
        };
        if let Some(build) = build {
            let context = joined(&self.folder, text(&build["context"]).unwrap_or_default());
            let file = joined(&context, text(&build["dockerfile"]).as_deref().unwrap_or("Dockerfile"));
            let recipe = text(&build["dockerfile_inline"]).map_or_else(|| read_text(&file), Ok);
            let recipe = recipe.inspect_err(|error| self.stack.note(name, error)).unwrap_or_default();
            image = dockerfile::read(&recipe, &context, text(&build["target"]).as_deref());
            self.stack.note(
                "images",
                "none is built or pulled; programs use the interpreters and libraries of this computer",
            );
        }
        let words = |field: &str| match &fields[field] {
            Value::Null => Ok(None),
            Value::String(line) => {
                shlex::split(line).map(Some).ok_or_else(|| format!("{name}: its {field} has an open quote"))
            }
            list => Ok(Some(texts(list))),
        };
        let (entry_point, command) = (words("entrypoint")?, words("command")?);
        // As in Compose, a service's own entry point also discards the image's command.
        let command = command.or(entry_point.is_none().then_some(image.command)).unwrap_or_default();
        Ok(Service {
            name: name.to_owned(),
            image: base_name(&image.base).split([':', '@']).next().unwrap_or_default().to_owned(),
            is_own: build.is_some(),
            is_bitnami: image.base.contains("bitnami"),
            words: [entry_point.unwrap_or(image.entry_point), command].concat(),
            env: image.env,
            mounts: image.copies,
            working_dir: text(&fields["working_dir"]).map_or(image.working_dir, PathBuf::from),
            ..Service::default()
        })
    }

    fn add_environment(&mut self, service: &mut Service, fields: &Value) {
        for entry in items(&fields["env_file"]) {
            let path = joined(&self.folder, text(entry.get("path").unwrap_or(entry)).unwrap_or_default());
            match read_text(&path) {
                Ok(lines) => {
                    let assignments = parse_env_file(&lines, &self.variables).unwrap_or_else(|error| {
                        self.stack.note(&service.name, error.in_file(&path));
                        Variables::new()
                    });
                    for name in names_in(&lines).filter(|name| !assignments.contains_key(*name)) {
                        let reference = self.reference(name);
                        self.stack.needed_by_files.extend(reference);
                    }
                    service
                        .templates
                        .env
                        .extend(self.stack.refer_to_file(&path.to_string_lossy(), &assignments));
                    service.env.extend(assignments);
                }
                Err(_) if entry["required"] == false => {}
                Err(error) => self.stack.note(&service.name, error),
            }
        }
        for (name, value) in entries(&fields["environment"]) {
            let passed_on = || self.variables.get(&name).cloned();
            service.env.extend(text(value).or_else(passed_on).map(|value| (name, value)));
        }
    }

    fn add_mounts(&mut self, service: &mut Service, fields: &Value, whole: &Value) {
        let ends = |volume: &Value| match volume.as_str() {
            Some(short) => {
                short.split(':').map(str::to_owned).zip(short.split(':').skip(1).map(str::to_owned)).next()
            }
            None => text(&volume["source"]).zip(text(&volume["target"])),
        };
        for (source, target) in items(&fields["volumes"]).iter().filter_map(ends) {
            let users =
                entries(&whole["services"]).flat_map(|(_, other)| items(&other["volumes"])).filter_map(ends);
            if source.starts_with(['.', '/']) {
                service.mounts.push((target.into(), joined(&self.folder, source)));
            } else if users.filter(|(other, _)| *other == source).count() > 1 {
                self.stack.note(&source, "this volume is not shared; each machine has its own files");
            } else {
                service
                    .mounts
                    .push((target.into(), Path::new(super::programs::VOLUMES).join(base_name(&source))));
            }
        }
        for (kind, folder) in [("secrets", "/run/secrets"), ("configs", "/")] {
            for entry in items(&fields[kind]) {
                let source = text(entry.get("source").unwrap_or(entry)).unwrap_or_default();
                let target = Path::new(folder).join(text(&entry["target"]).unwrap_or(source.clone()));
                self.stack.note(
                    &service.name,
                    format!(
                        "{} does not exist; where the command or a variable names it, its file is used",
                        target.display()
                    ),
                );
                service.mounts.extend(
                    text(&whole[kind][&source]["file"]).map(|file| (target, joined(&self.folder, file))),
                );
            }
        }
    }
}

fn probe(healthcheck: &Value) -> Option<Vec<String>> {
    let test = texts(&healthcheck["test"]);
    let (kind, words) = test.split_first().filter(|_| healthcheck["disable"] != true)?;
    match kind.as_str() {
        "NONE" => None,
        "CMD" => Some(words.to_vec()),
        "CMD-SHELL" => Some(in_shell(&words.join(" "))),
        _ => Some(in_shell(&test.join(" "))),
    }
}
