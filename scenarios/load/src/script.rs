//! The shell script that sends the requests of a load, one after the other and again and again.

use std::path::Path;

use squall_scenario_format::programs::{LoadSpec, shell_word};

use super::request::{Load, ORIGIN, Request, without_port};

const SCRIPT_FILE: &str = "load.sh";
const COOKIE_FILE: &str = "cookies.txt";
/// The command that runs the script in the folder of its files.
pub const COMMAND: &str = ". ./load.sh";
/// A request that takes longer counts as failed.
const TIMEOUT_SECONDS: u32 = 5;

/// The script, the cookies and the bodies, each with its name. curl runs in `project`, where a list may name files.
pub fn files(load: &Load, spec: &LoadSpec, project: &Path) -> Vec<(String, Vec<u8>)> {
    let pause = spec.every.0.0 as f64 / 1e9;
    let project = shell_word(&project.to_string_lossy());
    let to = shell_word(&format!("::{}", spec.to));
    let mut script = format!(
        r#"files=$PWD
cd {project} || exit
send() {{
    sleep {pause}
    label=$1
    shift
    error=$(curl -q -fsS --globoff -m {TIMEOUT_SECONDS} --connect-to {to} -b "$files/{COOKIE_FILE}" \
        -c "$files/{COOKIE_FILE}" "$@" 2>&1 >/dev/null) || printf '%s: %s\n' "$label" "$error"
}}
while :; do
"#
    );
    let mut files = Vec::new();
    for (request, number) in load.requests.iter().zip(1..) {
        let label = format!("{} {}", request.method, request.target);
        let words: Vec<String> = arguments(request, spec).iter().map(|word| shell_word(word)).collect();
        script.push_str(&format!("    send {} {}", shell_word(label.trim_start()), words.join(" ")));
        if let Some(body) = &request.body {
            script.push_str(&format!(" --data-binary \"@$files/body-{number}\""));
            files.push((format!("body-{number}"), body.clone()));
        }
        script.push('\n');
    }
    script.push_str("done\n");
    files.push((SCRIPT_FILE.to_owned(), script.into_bytes()));
    files.push((COOKIE_FILE.to_owned(), cookie_file(load, spec).into_bytes()));
    files
}

/// The arguments of curl for a request, apart from its body.
fn arguments(request: &Request, spec: &LoadSpec) -> Vec<String> {
    let mut arguments = vec![format!("{ORIGIN}{}", request.target)];
    match request.method.as_str() {
        "" | "GET" if request.body.is_none() => {}
        "HEAD" => arguments.push("--head".to_owned()),
        method => arguments.extend(["-X".to_owned(), method.to_owned()]),
    }
    if matches!(request.method.as_str(), "POST" | "PUT" | "PATCH") && request.body.is_none() {
        arguments.extend(["-H".to_owned(), "Content-Length: 0".to_owned()]);
    }
    // The headers of the scenario replace those of the file, whose credentials may have expired.
    let is_replaced = |name: &str| spec.headers.keys().any(|given| given.eq_ignore_ascii_case(name));
    let own = request
        .headers
        .iter()
        .filter(|(name, _)| !is_replaced(name) && !name.eq_ignore_ascii_case("content-length"));
    for (name, value) in own.map(|(name, value)| (name, value)).chain(&spec.headers) {
        arguments.extend(["-H".to_owned(), format!("{name}: {value}")]);
    }
    if !request.cookies.is_empty() {
        let cookies: Vec<String> =
            request.cookies.iter().map(|(name, value)| format!("{name}={value}")).collect();
        arguments.extend(["-b".to_owned(), cookies.join("; ")]);
    }
    let mut options = request.curl_options.iter().peekable();
    while let Some(option) = options.next() {
        let names_replaced =
            |header: &&String| header.split_once(':').is_some_and(|(name, _)| is_replaced(name));
        if !matches!(option.as_str(), "-H" | "--header") || options.next_if(names_replaced).is_none() {
            arguments.push(option.clone());
        }
    }
    arguments
}

/// The first cookies, in the format of curl's cookie jar.
fn cookie_file(load: &Load, spec: &LoadSpec) -> String {
    let host = spec.headers.iter().find(|(name, _)| name.eq_ignore_ascii_case("host"));
    let host = host.map_or("localhost", |(_, host)| without_port(host));
    load.cookies
        .iter()
        .map(|(name, value)| format!("{host}\tFALSE\t/\tFALSE\t0\t{name}\t{value}\n"))
        .collect()
}
