//! A list of requests: lines such as `POST /orders {"item": 7}`, commands of curl, and the `.http` files of editors, in
//! which headers and a body follow the line of a request.

use std::collections::BTreeMap;

use squall_scenario_format::programs::LoadSpec;

use super::curl_line;
use super::request::{FORM, Load, Request, keep_one_host};

const METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];

/// What the next line may add to the last request.
#[derive(Clone, Copy, PartialEq, Default)]
enum Part {
    #[default]
    Nothing,
    Headers,
    Body,
}

#[derive(Default)]
struct Reader {
    requests: Vec<Request>,
    part: Part,
    /// The values of `@name = value`, for `{{name}}`.
    variables: BTreeMap<String, String>,
}

pub(crate) fn read(text: &str, spec: &LoadSpec) -> Result<Load, String> {
    let mut reader = Reader::default();
    let mut lines = text.lines().zip(1..);
    while let Some((line, number)) = lines.next() {
        let command = line.trim_start().trim_start_matches("$ ");
        let result = if command.starts_with("curl ") || command.starts_with("curl.exe ") {
            reader.part = Part::Nothing;
            let later_lines = lines.by_ref().map(|(line, _)| line);
            curl_line::read(command, later_lines).map(|request| reader.requests.push(request))
        } else {
            reader.add_line(line)
        };
        result.map_err(|error| format!("line {number}: {error}"))?;
    }
    let mut requests = reader.requests;
    for request in &mut requests {
        finish_body(request);
    }
    let note = keep_one_host(&mut requests, spec.host.as_deref(), &spec.to)?;
    Ok(Load { requests, notes: Vec::from_iter(note), ..Load::default() })
}

impl Reader {
    fn add_line(&mut self, line: &str) -> Result<(), String> {
        let trimmed = line.trim();
        if trimmed.starts_with("###") {
            self.part = Part::Nothing;
        }
        if trimmed.starts_with('#') || trimmed.starts_with("//") {
            return Ok(());
        }
        if let Some((name, value)) = trimmed.strip_prefix('@').and_then(|rest| rest.split_once('=')) {
            let value = self.expand(value.trim())?;
            self.variables.insert(name.trim().to_owned(), value);
            return Ok(());
        }
        let line = self.expand(line)?;
        if let Some(request) = request_line(line.trim())? {
            self.part = if request.body.is_some() { Part::Body } else { Part::Headers };
            self.requests.push(request);
            return Ok(());
        }
        let unexpected =
            || format!("`{trimmed}` is no request; write one as `GET /path`, or as a command of curl");
        let Some(request) = self.requests.last_mut().filter(|_| self.part != Part::Nothing) else {
            return if trimmed.is_empty() { Ok(()) } else { Err(unexpected()) };
        };
        if let Some((name, value)) = header_line(&line).filter(|_| self.part == Part::Headers) {
            request.headers.push((name.to_owned(), value.to_owned()));
            return Ok(());
        }
        if self.part == Part::Headers && trimmed.starts_with(['?', '&']) {
            request.target = Request::new("", &format!("{}{}", request.target, line.trim()))?.target;
            return Ok(());
        }
        self.part = Part::Body;
        if trimmed.is_empty() && request.body.is_none() {
            return Ok(());
        }
        // These methods have no body, so the line is more likely a mistyped request.
        if matches!(request.method.as_str(), "GET" | "HEAD") && !trimmed.is_empty() {
            return Err(unexpected());
        }
        if trimmed.starts_with("< ") {
            return Err(
                "a body from another file needs a command of curl, with `--data-binary @FILE`".to_owned()
            );
        }
        request.body.get_or_insert_default().extend(line.bytes().chain(*b"\n"));
        Ok(())
    }

    fn expand(&self, text: &str) -> Result<String, String> {
        let mut expanded = String::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once("{{")
            && let Some((name, after)) = after.split_once("}}")
        {
            let name = name.trim();
            let value = self.variables.get(name);
            expanded.push_str(before);
            expanded
                .push_str(value.ok_or(format!("`{{{{{name}}}}}` has no value; add `@{name} = ...` above"))?);
            rest = after;
        }
        Ok(expanded + rest)
    }
}

/// The request that the line begins, if it begins one.
fn request_line(line: &str) -> Result<Option<Request>, String> {
    let is_address =
        |word: &str| word.starts_with('/') || word.starts_with("http://") || word.starts_with("https://");
    let (first, rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
    let rest = rest.trim_start();
    let (method, rest) = match first {
        _ if is_address(first) => ("GET", line),
        _ if METHODS.contains(&first) => (first, rest),
        _ if !is_address(rest) || !first.chars().all(|letter| letter.is_ascii_alphabetic()) => {
            return Ok(None);
        }
        _ if METHODS.iter().any(|method| method.eq_ignore_ascii_case(first)) => (first, rest),
        _ => return Err(format!("`{first}` is none of the methods {}", METHODS.join(", "))),
    };
    let (address, body) = rest.split_once(char::is_whitespace).unwrap_or((rest, ""));
    if !is_address(address) && !address.contains([':', '.']) && !address.starts_with("localhost") {
        return Err(format!("`{method}` needs a path that begins with `/`, or a URL"));
    }
    let mut request = Request::new(method, address)?;
    let body = body.trim();
    if body.is_empty() || body.starts_with("HTTP/") || body.starts_with('#') {
        return Ok(Some(request));
    }
    if matches!(request.method.as_str(), "GET" | "HEAD") {
        return Err(format!(
            "`{body}` follows the path of a {}; write a space in a path as %20",
            request.method
        ));
    }
    request.body = Some(format!("{body}\n").into_bytes());
    Ok(Some(request))
}

fn header_line(line: &str) -> Option<(&str, &str)> {
    let (name, value) = line.trim().split_once(':')?;
    let is_name = !name.is_empty() && name.chars().all(|it| it.is_ascii_alphanumeric() || "-_".contains(it));
    is_name.then(|| (name, value.trim()))
}

/// Drops the empty lines that separate a body from the next request, and gives the body a content type if it has none.
fn finish_body(request: &mut Request) {
    let Some(body) = request.body.take() else { return };
    let text = String::from_utf8_lossy(body.trim_ascii_end());
    let guess = if text.trim_start().starts_with(['{', '[']) { "application/json" } else { FORM };
    let content_type = request.header("Content-Type").unwrap_or(guess).to_owned();
    let text = match content_type.as_str() {
        FORM => text.replace('\n', ""),
        other if other.starts_with("multipart/") => text.replace('\n', "\r\n") + "\r\n",
        _ => text.into_owned(),
    };
    request.set_body(&content_type, text.into_bytes());
}
