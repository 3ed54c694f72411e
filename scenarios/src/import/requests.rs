//! Adds the program `load` to a stack, because a stack without requests shows little.

use std::path::Path;

use squall_runner::nodes::binary::find_on_path;
use squall_scenario_format::programs::{LoadSpec, ProgramSpec};

use super::{Service, Stack, programs};

/// The name of the program.
const LOAD: &str = "load";
/// Where projects keep a description of their requests.
const USUAL_FILES: [&str; 7] = [
    "requests.http",
    "openapi.yaml",
    "openapi.yml",
    "openapi.json",
    "swagger.yaml",
    "swagger.yml",
    "swagger.json",
];

/// What the user has said about the load.
#[derive(Default)]
pub struct LoadOptions {
    /// A list of requests, a HAR file or an OpenAPI description.
    pub file: Option<String>,
    /// The service that gets the requests, with or without its port.
    pub to: Option<String>,
    /// The host whose requests are taken from the file.
    pub host: Option<String>,
}

pub(super) fn add_load(stack: &mut Stack, services: &[Service], options: &LoadOptions) -> Result<(), String> {
    let is_asked_for = options.file.is_some() || options.to.is_some();
    let has_test = services.iter().any(|it| programs::is_test(&it.name) && stack.program(&it.name).is_some());
    // The stack's own tests are its load.
    if has_test && !is_asked_for {
        return Ok(());
    }
    let to = match receiver(stack, services, options) {
        Ok(to) => to,
        Err(reason) if is_asked_for => return Err(format!("the load cannot be added: {reason}")),
        Err(_) => {
            stack.note(LOAD, "nothing sends requests from outside; `--exec COMMAND` adds a client");
            return Ok(());
        }
    };
    let usual_file = USUAL_FILES.into_iter().find(|name| Path::new(name).is_file()).map(str::to_owned);
    let mut spec = LoadSpec::new(to.clone(), options.file.clone().or(usual_file));
    spec.host.clone_from(&options.host);
    match (squall_http_load::read(&spec), &spec.file) {
        (Ok(found), Some(file)) => {
            let count = found.requests.len();
            stack.note(
                LOAD,
                format!("added; it sends the requests of {file} ({count}) to {to}, two a second"),
            );
            found.notes.iter().for_each(|note| stack.note(file, note));
        }
        (Err(error), _) if options.file.is_some() => {
            return Err(error.replace("in `host`", "with --load-host"));
        }
        // A file that was only found by its name must not keep the stack from being imported.
        (result, _) => {
            result.err().iter().for_each(|error| stack.note(LOAD, format!("not used: {error}")));
            spec.file = None;
            spec.requests = vec!["GET /".to_owned()];
            let advice = "Give it `requests` that do real work, or a `file` of HAR or OpenAPI";
            stack.note(LOAD, format!("added; it asks {to} for `/` twice a second. {advice}"));
        }
    }
    stack.add_program(ProgramSpec { load: Some(spec), ..ProgramSpec::new(LOAD, "", None) });
    stack.scenario.complete_loads();
    Ok(())
}

/// The service that gets the load, with its port. By default it is the first one of the user's own that publishes a port.
/// If the user has given requests, it may also be one that runs from a public image, such as `node`.
fn receiver(stack: &Stack, services: &[Service], options: &LoadOptions) -> Result<String, String> {
    if stack.program(LOAD).is_some() {
        return Err(format!("the stack has a service called `{LOAD}` already"));
    }
    find_on_path("curl").ok_or("it needs curl, which is not on this computer")?;
    // Only PostgreSQL has a user, and it speaks no HTTP.
    let mut programs =
        services.iter().filter(|it| stack.program(&it.name).is_some_and(|spec| spec.user.is_none()));
    let Some(wanted) = options.to.as_deref() else {
        let own = programs.clone().filter(|it| it.is_own);
        let others = programs.filter(|_| options.file.is_some());
        let first = own.chain(others).find_map(|it| Some(format!("{}:{}", it.name, it.port?)));
        return first
            .ok_or("no service of your own publishes a port; name one with --load-to web:8000".to_owned());
    };
    let name = wanted.split_once(':').map_or(wanted, |(name, _)| name);
    let service =
        programs.find(|it| it.name == name).ok_or(format!("`{name}` is no service that runs here"))?;
    if name != wanted {
        return Ok(wanted.to_owned());
    }
    let port =
        service.port.ok_or(format!("`{name}` publishes no port; name it, as in --load-to {name}:8000"))?;
    Ok(format!("{name}:{port}"))
}
