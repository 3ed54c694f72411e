//! The requests that a browser or a proxy has recorded in a HAR file.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use squall_scenario_format::programs::LoadSpec;

use super::request::{Field, Load, ORIGIN, Request, keep_one_host};

/// curl sets these headers itself, or they refer to the recorded connection and to the browser's cache.
const DROPPED_HEADERS: [&str; 11] = [
    "host",
    "cookie",
    "connection",
    "keep-alive",
    "proxy-connection",
    "te",
    "content-length",
    "transfer-encoding",
    "accept-encoding",
    "if-none-match",
    "if-modified-since",
];
/// Parts of the content types of files that make an application do no work.
const STATIC_TYPES: [&str; 6] = ["image/", "font", "audio/", "video/", "text/css", "javascript"];
const STATIC_RESOURCES: [&str; 5] = ["image", "font", "media", "stylesheet", "script"];

pub(crate) fn read(entries: &[Value], spec: &LoadSpec) -> Result<Load, String> {
    let mut load = Load::default();
    let mut static_files = 0;
    let mut set_by_server = BTreeSet::new();
    for (entry, number) in entries.iter().zip(1..) {
        let address =
            entry["request"]["url"].as_str().ok_or(format!("entry {number} has no `request.url`"))?;
        // Status 101 begins a WebSocket, which cannot be repeated as a single request.
        let is_upgrade = entry["response"]["status"] == 101;
        if !address.starts_with("http://") && !address.starts_with("https://") || is_upgrade {
            continue;
        }
        if is_static_file(entry) {
            static_files += 1;
            continue;
        }
        let request =
            request_of(&entry["request"], address).map_err(|error| format!("entry {number}: {error}"))?;
        load.requests.push(request);
        let response = &entry["response"];
        set_by_server.extend(pairs(&response["cookies"]).map(|(name, _)| name));
        let set_cookies =
            pairs(&response["headers"]).filter(|(name, _)| name.eq_ignore_ascii_case("set-cookie"));
        set_by_server.extend(set_cookies.filter_map(|(_, cookie)| Some(cookie.split_once('=')?.0)));
    }
    load.notes.extend(keep_one_host(&mut load.requests, spec.host.as_deref(), &spec.to)?);
    if static_files > 0 {
        load.notes.push(format!("left out: images, styles, scripts and fonts ({static_files})"));
    }
    // The server of the run has its own sessions. So the cookies that it sets replace the recorded ones, as in a browser.
    for request in &mut load.requests {
        for (name, value) in request.cookies.extract_if(.., |(name, _)| set_by_server.contains(name.as_str()))
        {
            load.cookies.entry(name).or_insert(value);
        }
    }
    Ok(load)
}

fn is_static_file(entry: &Value) -> bool {
    let content_type = entry["response"]["content"]["mimeType"].as_str().unwrap_or_default();
    let is_static = match entry["_resourceType"].as_str() {
        Some(resource) => STATIC_RESOURCES.contains(&resource),
        None => STATIC_TYPES.iter().any(|part| content_type.contains(part)),
    };
    is_static && entry["request"]["method"] == "GET"
}

/// The names and values in a list of headers or cookies.
fn pairs(list: &Value) -> impl Iterator<Item = (&str, &str)> {
    let all = list.as_array().into_iter().flatten();
    all.filter_map(|pair| Some((pair["name"].as_str()?, pair["value"].as_str().unwrap_or_default())))
}

fn request_of(recorded: &Value, address: &str) -> Result<Request, String> {
    let method = recorded["method"].as_str().ok_or("it has no `request.method`")?;
    let mut request = Request::new(method, address)?;
    let host = request.host.clone().unwrap_or_default();
    for (name, value) in pairs(&recorded["headers"]) {
        let lowercase = name.to_ascii_lowercase();
        if lowercase == "cookie" {
            let cookies = value.split(';').filter_map(|cookie| cookie.trim().split_once('='));
            request.cookies.extend(cookies.map(|(name, value)| (name.to_owned(), value.to_owned())));
        }
        // HTTP/2 has headers such as `:path`.
        if name.starts_with(':') || DROPPED_HEADERS.contains(&lowercase.as_str()) {
            continue;
        }
        // A defence against forged requests compares these with the host.
        let own_path = value.split_once("://").and_then(|(_, rest)| rest.strip_prefix(&host));
        let value = match own_path.filter(|path| path.is_empty() || path.starts_with('/')) {
            Some(path) if lowercase == "origin" || lowercase == "referer" => format!("{ORIGIN}{path}"),
            _ => value.to_owned(),
        };
        request.headers.push((name.to_owned(), value));
    }
    if request.cookies.is_empty() {
        request
            .cookies
            .extend(pairs(&recorded["cookies"]).map(|(name, value)| (name.to_owned(), value.to_owned())));
    }
    add_body(&mut request, &recorded["postData"])?;
    Ok(request)
}

fn add_body(request: &mut Request, posted: &Value) -> Result<(), String> {
    let content_type =
        request.header("Content-Type").or(posted["mimeType"].as_str()).unwrap_or_default().to_owned();
    if let Some(text) = posted["text"].as_str().filter(|text| !text.is_empty()) {
        let mut body = text.as_bytes().to_vec();
        if posted["encoding"] == "base64" {
            let length =
                STANDARD.decode_slice(text, &mut body).map_err(|_| "its body is not valid base64")?;
            body.truncate(length);
        }
        request.set_body(&content_type, body);
    } else if let Some(parameters) = posted["params"].as_array().filter(|all| !all.is_empty()) {
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let field = |parameter: &Value| Field {
            name: text(&parameter["name"]).unwrap_or_default(),
            value: text(&parameter["value"]).unwrap_or_default(),
            file_name: text(&parameter["fileName"]),
        };
        request.set_form(&content_type, &parameters.iter().map(field).collect::<Vec<_>>());
    }
    Ok(())
}
