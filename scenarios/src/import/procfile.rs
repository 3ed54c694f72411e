//! Reads a Procfile, and the `.env` beside it. Redis and PostgreSQL are usually add-ons, so they are added.

use std::path::Path;

use squall_scenario_format::variables::env_file::{
    DOT_ENV, Variables, read_env_file, read_text, shell_variables,
};

use super::address::Address;
use super::templates::Templates;
use super::{Service, Stack, in_shell, joined, postgres, redis};

/// That of foreman and `heroku local`.
const PORT: u16 = 5000;

pub(super) fn read(file: &Path, stack: &mut Stack) -> Result<Vec<Service>, String> {
    let folder = joined(file, "..");
    let dot_env = joined(&folder, DOT_ENV);
    let mut env: Variables = read_env_file(&dot_env, &shell_variables())?;
    let references = stack.refer_to_file(&dot_env.to_string_lossy(), &env);
    let mut templates = Templates { env: references, words: Vec::new() };
    let port = env.entry("PORT".to_owned()).or_insert(PORT.to_string()).parse().ok();
    let mut services = Vec::new();
    for (number, line) in (1..)
        .zip(read_text(file)?.lines().map(str::trim))
        .filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
    {
        let is_name = |name: &str| {
            !name.is_empty()
                && name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_".contains(letter))
        };
        let parts = line
            .split_once(':')
            .map(|(name, run)| (name.trim(), run.trim()))
            .filter(|(name, run)| is_name(name) && !run.is_empty());
        let (name, run) = parts
            .ok_or_else(|| format!("{}:{number}: a line is written as `name: command`", file.display()))?;
        services.push(Service {
            name: name.to_owned(),
            is_own: true,
            words: in_shell(run),
            env: env.clone(),
            templates: templates.clone(),
            mounts: vec![("/app".into(), folder.clone())],
            working_dir: "/app".into(),
            count: 1,
            port: port_in(run).or(port).filter(|_| name == "web"),
            is_job: name == "release",
            ..Service::default()
        });
    }
    if services.is_empty() {
        return Err(format!("{}: it has no processes", file.display()));
    }
    let node = add_on(&mut services, stack, "redis", redis::is_server);
    let node = redis::url(&services[node], &stack.variables);
    let mut database = None;
    for (name, value) in &mut env {
        let Some(url) = Address::parse(value) else { continue };
        let template = if url.scheme.starts_with("redis") {
            format!("{node}/{}", url.path)
        } else if url.scheme.starts_with("postg") {
            let at = add_on(&mut services, stack, "postgres", postgres::is_server);
            let host = database.insert(services[at].name.clone());
            format!("{}://postgres@{host}:5432/postgres", url.scheme)
        } else {
            continue;
        };
        *value = stack.variables.fill(&template);
        templates.env.insert(name.clone(), template);
        stack.note(name, "now leads to the scenario's server");
    }
    // The testbed sets these.
    env.retain(|name, _| name != "REDIS_HOST" && name != "REDIS_PORT");
    for service in
        services.iter_mut().filter(|service| !redis::is_server(service) && !postgres::is_server(service))
    {
        (service.env, service.after) = (env.clone(), Vec::from_iter(database.clone()));
        service.templates = templates.clone();
    }
    stack.note(
        "localhost",
        "each process has its own machine; they reach each other by name, and Redis at REDIS_URL",
    );
    Ok(services)
}

/// The position of the server, which is added if the file has none.
fn add_on(
    services: &mut Vec<Service>,
    stack: &mut Stack,
    image: &str,
    is_server: fn(&Service) -> bool,
) -> usize {
    services.iter().position(is_server).unwrap_or_else(|| {
        stack.note(image, "added, as one server with default settings");
        services.retain(|service| service.name != image);
        services.push(Service {
            name: image.to_owned(),
            image: image.to_owned(),
            count: 1,
            ..Service::default()
        });
        services.len() - 1
    })
}

/// A port that the command names itself: `-p 3000`, `--port=3000`, `0.0.0.0:3000`.
fn port_in(command: &str) -> Option<u16> {
    let words: Vec<&str> = command.split([' ', '=']).collect();
    words.windows(2).find_map(|pair| match pair[1].strip_prefix("0.0.0.0:").or(pair[1].strip_prefix(':')) {
        Some(port) => port.parse().ok(),
        None => pair[1].parse().ok().filter(|_| ["-p", "--port", "PORT", "runserver"].contains(&pair[0])),
    })
}
