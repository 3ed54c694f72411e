//! The HTTP load of a program: what a server receives for each kind of file, and the verdict of a load that tests nothing.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![allow(clippy::disallowed_methods, reason = "the files of a project are real")]

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::guests::{project, report, require, squall, text};

const NEEDS: &str = "python3 -V && curl -V";

/// A web server that answers with `status`, and a load with these further fields.
fn stack(status: u16, load: &str, files: &[(&str, &str)]) -> TempDir {
    let run = concat!("python3 -S ", env!("CARGO_MANIFEST_DIR"), "/tests/guests/echo_requests.py");
    let folder = project(&format!(
        "[[program]]\nname = 'web'\nrun = '{run}'\nbackground = true\nready.port = 8000\nenv.STATUS = '{status}'\n\
         [[program]]\nname = 'load'\nload = {{ to = 'web:8000', {load} }}\n[faults]\nduration = '4s'"
    ));
    for (name, content) in files {
        std::fs::write(folder.path().join(name), content).expect("a file");
    }
    folder
}

/// Compares the fields that `wanted` names with those of the first requests that the server has got.
#[track_caller]
fn assert_receives(folder: &TempDir, wanted: &[Value]) {
    let report = report(folder, &["scenario.toml", "--no-replay-check"]);
    assert_eq!(report["failures"], json!([]), "{:#}", report["programs"]);
    for (number, wanted) in wanted.iter().enumerate() {
        let line = report["programs"][0]["output"][number].as_str().expect("the server has got a request");
        let got: Value = serde_json::from_str(line).expect("the server prints JSON");
        for (field, value) in wanted.as_object().expect("a request has fields") {
            assert_eq!(&got[field], value, "{field} of {got}");
        }
    }
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_list_may_have_plain_lines_headers_and_commands_of_curl() {
    let list = "\u{feff}# a comment\r\n/caf\u{e9}?a[]=1\r\npost /orders {\"item\": 7}\r\n\r\n###\r\n@id = 3\r\n\
        PUT http://localhost:8000/users/{{id}} HTTP/1.1\r\nX-Token: old\r\n\r\nname=it's\r\n\r\n\
        curl -s localhost:8000/notes \\\r\n  -H 'X-Token: old' --data-raw $'two\\nlines' | jq .\r\n";
    let folder = stack(200, "file = 'requests.txt', headers.x-token = 'given'", &[("requests.txt", list)]);
    require(NEEDS);
    assert_receives(
        &folder,
        &[
            json!({ "line": "GET /caf%C3%A9?a[]=1", "host": "localhost" }),
            json!({ "line": "POST /orders", "body": "{\"item\": 7}", "content-type": "application/json" }),
            json!({ "line": "PUT /users/3", "body": "name=it's", "x-token": "given" }),
            json!({ "line": "POST /notes", "body": "two\nlines", "x-token": "given" }),
            json!({ "line": "GET /caf%C3%A9?a[]=1" }),
        ],
    );
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_har_file_gives_the_requests_of_its_own_host_with_their_cookies() {
    let pair = |name: &str, value: &str| json!({ "name": name, "value": value });
    let get = |url: &str| json!({ "method": "GET", "url": url, "headers": [pair(":path", "/"), pair("Cookie", "session=old")] });
    let login = json!({
        "method": "POST", "url": "https://shop.example.com/login", "cookies": [pair("theme", "dark")],
        "headers": [pair("Origin", "https://shop.example.com"), pair("Content-Length", "999")],
        "postData": { "mimeType": "application/x-www-form-urlencoded", "params": [pair("user", "a b")] },
    });
    let har = json!({ "log": { "entries": [
        { "request": get("https://shop.example.com/") },
        { "request": get("https://shop.example.com/a.png"), "response": { "content": { "mimeType": "image/png" } } },
        { "request": get("https://tracker.example.org/t") },
        { "request": login, "response": { "headers": [pair("Set-Cookie", "session=old; Secure")] } },
        { "request": get("https://shop.example.com/cart?x=1") },
    ] } });
    let folder = stack(200, "file = 'shop.har'", &[("shop.har", &har.to_string())]);
    require(NEEDS);
    assert_receives(
        &folder,
        &[
            json!({ "line": "GET /", "cookie": "session=old" }),
            json!({ "line": "POST /login", "body": "user=a+b", "origin": "http://localhost", "cookie": "session=old; theme=dark" }),
            json!({ "line": "GET /cart?x=1", "cookie": "session=fresh" }),
        ],
    );
}

#[test]
#[ignore = "slow, and needs ptrace"]
fn an_openapi_description_gives_a_request_for_each_operation() {
    let version_3 = "openapi: 3.1.0
servers: [{ url: 'https://api.example.com/{base}', variables: { base: { default: v1 } } }]
paths:
  /orders/{id}:
    parameters: [{ $ref: '#/components/parameters/id' }]
    delete: { responses: { 204: { description: gone } } }
    get:
      parameters:
        - { name: tag, in: query, examples: { some: { value: [a b, c] } } }
        - { name: optional, in: query, schema: { type: string } }
  /orders:
    post: { requestBody: { content: { application/json: { schema: { $ref: 'models.yaml#/Order' } } } } }
components:
  parameters: { id: { name: id, in: path, required: true, schema: { type: integer, exclusiveMinimum: 9 } } }";
    let models = "Base: { properties: { id: { type: integer, readOnly: true }, mail: { type: string, format: email } } }
Order: { allOf: [{ $ref: '#/Base' }, { properties: { sizes: { type: array, items: { enum: [S, M] } } } }] }";
    let version_2 = json!({ "swagger": "2.0", "basePath": "/api", "paths": { "/pets/{name}": {
        "post": { "parameters": [{ "name": "age", "in": "formData", "type": "integer", "default": 3 }] },
        "put": { "parameters": [
            { "name": "name", "in": "path", "type": "string", "x-example": "a/b" },
            { "name": "pet", "in": "body", "schema": { "$ref": "#/definitions/Pet" } },
        ] },
    } }, "definitions": { "Pet": { "example": { "legs": 4 } } } });
    require(NEEDS);
    assert_receives(
        &stack(200, "file = 'api.yaml'", &[("api.yaml", version_3), ("models.yaml", models)]),
        &[
            json!({ "line": "POST /v1/orders", "body": r#"{"mail":"user@example.com","sizes":["S"]}"# }),
            json!({ "line": "GET /v1/orders/10?tag=a%20b&tag=c" }),
            json!({ "line": "DELETE /v1/orders/10" }),
        ],
    );
    assert_receives(
        &stack(200, "file = 'api'", &[("api", &version_2.to_string())]),
        &[
            json!({ "line": "POST /api/pets/1", "body": "age=3" }),
            json!({ "line": "PUT /api/pets/a%2Fb", "body": r#"{"legs":4}"#, "content-type": "application/json" }),
        ],
    );
}

#[test]
#[ignore = "needs ptrace and Python"]
fn a_load_that_cannot_be_read_is_refused_with_the_cause() {
    require(NEEDS);
    let reference = |target: &str| {
        format!("openapi: 3.0.0\npaths: {{ /a: {{ post: {{ requestBody: {{ $ref: '{target}' }} }} }} }}")
    };
    let nowhere = reference("#/none");
    let circle = reference("#/paths/~1a/post/requestBody");
    for (content, cause) in [
        ("GET /\nPSOT /orders", "line 2: `PSOT` is none of the methods"),
        ("curl $BASE/orders", "`$BASE` needs a shell"),
        ("curl localhost -d 'open", "open quote"),
        ("GET {{host}}/a", "`{{host}}` has no value"),
        ("GET http://a.example.com/\nGET http://b.example.com/", "a.example.com (1), b.example.com (1)"),
        ("{\"log\": ", "not valid JSON"),
        ("{}", "neither HAR"),
        ("# nothing", "it has no requests"),
        (nowhere.as_str(), "POST /a: $ref `#/none` leads nowhere"),
        (circle.as_str(), "circle"),
    ] {
        let folder = stack(200, "file = 'f'", &[("f", content)]);
        let run = squall(&folder, &["run", "scenario.toml"]);
        let said = text(&run);
        assert!(run.status.code() == Some(2) && said.contains(cause), "{said}");
    }
}

#[test]
#[ignore = "slow, and needs ptrace"]
fn a_load_that_tests_nothing_makes_the_run_inconclusive() {
    require(NEEDS);
    for (status, kind, words) in
        [(500, "every-request-failed", "every request failed"), (404, "every-request-failed", "HTTP 404")]
    {
        let folder = stack(status, "every = '1s'", &[]);
        let run = squall(
            &folder,
            &["run", "scenario.toml", "--json", "--strict", "--no-replay-check", "--junit", "j.xml"],
        );
        let result: Value = serde_json::from_slice(&run.stdout).expect("JSON");
        assert_eq!((run.status.code(), &result["inconclusive"]), (Some(7), &json!(kind)), "{result:#}");
        assert!(result["not_tested"].to_string().contains(&format!("HTTP {status}")), "{result:#}");
        let junit = std::fs::read_to_string(folder.path().join("j.xml")).expect("a file");
        assert!(junit.contains("errors=\"1\"") && junit.contains(words), "{junit}");
    }
}
