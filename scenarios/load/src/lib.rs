//! The HTTP load of a `[[program]]` with `load`. Its requests come from a list, a HAR file or an OpenAPI description, and a
//! shell script sends them with curl. This crate is internal.
#![forbid(unsafe_code)]
#![allow(clippy::disallowed_methods, reason = "the user's files are read outside of any world")]

mod curl_line;
mod har;
mod list;
mod openapi;
mod request;
mod schema_example;
pub mod script;
mod source_file;

use std::path::Path;

use serde_json::Value;
use squall_scenario_format::programs::LoadSpec;

pub use request::Load;
use source_file::{parse_document, read_text};

/// Reads the requests of a load. An error names the file, and the line or entry.
pub fn read(spec: &LoadSpec) -> Result<Load, String> {
    let load = match &spec.file {
        Some(_) if !spec.requests.is_empty() => return Err("give either `file` or `requests`".to_owned()),
        Some(file) => read_file(Path::new(file), spec).map_err(|error| format!("{file}: {error}"))?,
        None if spec.requests.is_empty() => list::read("GET /", spec)?,
        None => list::read(&spec.requests.join("\n"), spec).map_err(|error| format!("requests: {error}"))?,
    };
    if load.requests.is_empty() {
        return Err(format!("{}: it has no requests", spec.file.as_deref().unwrap_or("requests")));
    }
    Ok(load)
}

/// The content decides the kind of a file, because people save these under any name.
fn read_file(path: &Path, spec: &LoadSpec) -> Result<Load, String> {
    let text = read_text(path)?;
    let extension = path.extension().unwrap_or_default().to_string_lossy().to_lowercase();
    let names_its_version = |line: &str| {
        let line = line.trim_start_matches(['"', '\'']);
        line.starts_with("openapi") || line.starts_with("swagger")
    };
    let is_document = ["json", "har", "yaml", "yml"].contains(&extension.as_str())
        || text.trim_start().starts_with(['{', '['])
        || text.lines().any(names_its_version);
    if !is_document {
        return list::read(&text, spec);
    }
    let document = parse_document(&text)?;
    if document.get("openapi").or(document.get("swagger")).is_some() {
        return openapi::read(path, document);
    }
    if let Some(entries) = document["log"]["entries"].as_array() {
        return har::read(entries, spec);
    }
    let lines = document.as_array().and_then(|all| all.iter().map(Value::as_str).collect::<Option<Vec<_>>>());
    match lines {
        Some(lines) => list::read(&lines.join("\n"), spec),
        None if document["info"].get("_postman_id").is_some() => {
            Err("it is a collection of Postman; export it as OpenAPI, or record it as HAR".to_owned())
        }
        None => {
            Err("it is neither HAR (no `log.entries`), nor OpenAPI (no `openapi` or `swagger`), nor a list \
                     of texts such as \"GET /\""
                .to_owned())
        }
    }
}
