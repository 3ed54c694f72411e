//! One request for each operation of an OpenAPI description, of version 2.0 or 3.x.

use std::path::Path;

use serde_json::Value;
use url::form_urlencoded::byte_serialize;

use super::request::{FORM, Field, Load, Request};
use super::schema_example::Documents;

/// The order of the requests: things are created before they are read, and deleted last.
const METHODS: [&str; 5] = ["post", "put", "patch", "get", "delete"];
const JSON: &str = "application/json";
const MULTIPART: &str = "multipart/form-data";

pub(crate) fn read(path: &Path, description: Value) -> Result<Load, String> {
    let documents = Documents::new(path, description);
    let root = documents.root();
    let version = plain_text(root.get("openapi").unwrap_or(&root["swagger"]));
    if !version.starts_with(['2', '3']) {
        return Err(format!("it is OpenAPI {version}; versions 2.0 and 3.x are read"));
    }
    let paths = root["paths"].as_object().ok_or("it has no `paths`")?;
    let mut load = Load::default();
    let mut protected = 0;
    for method in METHODS {
        for (template, item) in paths.iter().filter(|(template, _)| template.starts_with('/')) {
            let item = documents.resolve(item).map_err(|error| format!("{template}: {error}"))?;
            let Some(operation) = item.get(method) else { continue };
            let request = Operation { documents: &documents, item, operation }.request(method, template);
            load.requests
                .push(request.map_err(|error| format!("{} {template}: {error}", method.to_uppercase()))?);
            let security = operation.get("security").unwrap_or(&root["security"]);
            protected += usize::from(security[0].as_object().is_some_and(|schemes| !schemes.is_empty()));
        }
    }
    if protected > 0 {
        load.notes.push(format!("{protected} of its operations need credentials; give those in `headers`"));
    }
    Ok(load)
}

struct Operation<'a> {
    documents: &'a Documents,
    /// The path to which the operation belongs.
    item: &'a Value,
    operation: &'a Value,
}

impl<'a> Operation<'a> {
    fn request(&self, method: &str, template: &str) -> Result<Request, String> {
        let mut request = Request { method: method.to_uppercase(), ..Request::default() };
        let mut path = template.to_owned();
        let mut query = Vec::new();
        let mut form = Vec::new();
        for parameter in self.parameters()? {
            let name = parameter["name"].as_str().ok_or("a parameter has no `name`")?;
            let place = parameter["in"].as_str().ok_or(format!("the parameter `{name}` has no `in`"))?;
            // A parameter may be a document of its own.
            let holder =
                parameter["content"].as_object().and_then(|all| all.values().next()).unwrap_or(parameter);
            let has_example = [holder, &holder["schema"]].iter().any(|it| {
                ["example", "examples", "x-example"].iter().any(|keyword| it.get(keyword).is_some())
            });
            // An invented value for an optional parameter would only risk a refusal.
            if parameter["required"] != true && !has_example && matches!(place, "query" | "header" | "cookie")
            {
                continue;
            }
            let mut value = self.documents.example_of(holder)?;
            if parameter.get("content").is_some() {
                value = plain_text(&value).into();
            }
            match place {
                "path" => path = path.replace(&format!("{{{name}}}"), &encoded(&joined(&value))),
                "query" => query.extend(self.query_pairs(parameter, name, &value)),
                "header" => request.set_header(name, &joined(&value)),
                "cookie" => request.cookies.push((name.to_owned(), encoded(&joined(&value)))),
                "formData" => form.extend(fields(name, &value, parameter["type"] == "file")),
                "body" => request
                    .set_body(self.consumed(|it| it.contains("json")).unwrap_or(JSON), json_body(&value)),
                _ => {
                    return Err(format!(
                        "the parameter `{name}` is in `{place}`, which is no part of a request"
                    ));
                }
            }
        }
        if !form.is_empty() {
            let has_file = form.iter().any(|field| field.file_name.is_some());
            let declared = self.consumed(|it| it == FORM || it == MULTIPART).unwrap_or(FORM);
            request.set_form(if has_file { MULTIPART } else { declared }, &form);
        }
        self.add_body(&mut request)?;
        let mut address = format!("{}{}", self.base_path(), fill_variables(&path, |_| "1".to_owned()));
        for (number, (name, value)) in query.iter().enumerate() {
            let separator = if number == 0 { '?' } else { '&' };
            address.push_str(&format!("{separator}{}={}", encoded(name), encoded(value)));
        }
        request.target = Request::new(method, &address)?.target;
        Ok(request)
    }

    /// The parameters of the operation, and those of its path that it does not override.
    fn parameters(&self) -> Result<Vec<&'a Value>, String> {
        let mut parameters: Vec<&Value> = Vec::new();
        let lists = [&self.operation["parameters"], &self.item["parameters"]];
        for written in lists.into_iter().filter_map(Value::as_array).flatten() {
            let parameter = self.documents.resolve(written)?;
            if !parameters.iter().any(|it| it["name"] == parameter["name"] && it["in"] == parameter["in"]) {
                parameters.push(parameter);
            }
        }
        Ok(parameters)
    }

    /// The path in front of all paths, without a final slash.
    fn base_path(&self) -> String {
        let root = self.documents.root();
        let server = [self.operation, self.item, root].into_iter().find_map(|it| it["servers"].get(0));
        let address = match server {
            Some(server) => fill_variables(server["url"].as_str().unwrap_or_default(), |name| {
                plain_text(&server["variables"][name]["default"])
            }),
            None => root["basePath"].as_str().unwrap_or_default().to_owned(),
        };
        let path = match address.split_once("//") {
            Some((_, rest)) => rest.split_once('/').map_or("", |(_, path)| path),
            None => address.trim_start_matches('.'),
        };
        let path = path.trim_matches('/');
        if path.is_empty() { String::new() } else { format!("/{path}") }
    }

    /// The first content type of version 2.0 that fits.
    fn consumed(&self, fits: impl Fn(&str) -> bool) -> Option<&'a str> {
        let types = self.operation.get("consumes").unwrap_or(&self.documents.root()["consumes"]);
        types.as_array()?.iter().filter_map(Value::as_str).find(|it| fits(it))
    }

    fn query_pairs(&self, parameter: &Value, name: &str, value: &Value) -> Vec<(String, String)> {
        let is_version_2 = self.documents.root().get("swagger").is_some();
        let is_exploded = if is_version_2 {
            parameter["collectionFormat"] == "multi"
        } else {
            parameter["explode"] != false
        };
        let is_deep = parameter["style"] == "deepObject";
        match value {
            Value::Array(items) if is_exploded => {
                items.iter().map(|it| (name.to_owned(), plain_text(it))).collect()
            }
            Value::Object(properties) if is_exploded => {
                let key = |key: &String| if is_deep { format!("{name}[{key}]") } else { key.clone() };
                properties.iter().map(|(property, value)| (key(property), joined(value))).collect()
            }
            _ => vec![(name.to_owned(), joined(value))],
        }
    }

    /// The `requestBody` of version 3.
    fn add_body(&self, request: &mut Request) -> Result<(), String> {
        let body = self.documents.resolve(&self.operation["requestBody"])?;
        // JSON is preferred to a form, and a form to multipart. `false` sorts first.
        let preference = |content_type: &str| {
            [content_type.contains("json"), content_type == FORM, content_type == MULTIPART].map(|is| !is)
        };
        let offered = body["content"].as_object().into_iter().flatten();
        let Some((content_type, media)) = offered.min_by_key(|(content_type, _)| preference(content_type))
        else {
            return Ok(());
        };
        let value = self.documents.example_of(media)?;
        match &value {
            _ if content_type == "*/*" => request.set_body(JSON, json_body(&value)),
            _ if content_type.contains("json") => request.set_body(content_type, json_body(&value)),
            Value::Object(properties) if content_type == FORM || content_type == MULTIPART => {
                let schemas = &self.documents.resolve(&media["schema"])?["properties"];
                let is_file = |name: &str| {
                    [&schemas[name], &schemas[name]["items"]].iter().any(|schema| {
                        schema["format"] == "binary" || schema.get("contentMediaType").is_some()
                    })
                };
                let form: Vec<Field> =
                    properties.iter().flat_map(|(name, value)| fields(name, value, is_file(name))).collect();
                request.set_form(content_type, &form);
            }
            _ => request.set_body(content_type, plain_text(&value).into_bytes()),
        }
        Ok(())
    }
}

/// Replaces each `{name}` in a template.
fn fill_variables(template: &str, value_of: impl Fn(&str) -> String) -> String {
    let mut filled = String::new();
    let mut rest = template;
    while let Some((before, after)) = rest.split_once('{')
        && let Some((name, after)) = after.split_once('}')
    {
        filled.push_str(before);
        filled.push_str(&value_of(name));
        rest = after;
    }
    filled + rest
}

/// A text without quotes, and anything else as JSON.
fn plain_text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn joined(value: &Value) -> String {
    match value {
        Value::Array(items) => items.iter().map(plain_text).collect::<Vec<_>>().join(","),
        _ => plain_text(value),
    }
}

fn encoded(text: &str) -> String {
    // A plus sign stands for a space only in a query.
    byte_serialize(text.as_bytes()).collect::<String>().replace('+', "%20")
}

/// An example may be written as a text that holds the JSON.
fn json_body(value: &Value) -> Vec<u8> {
    let holds_json = |text: &&str| text.trim_start().starts_with(['{', '[']);
    value.as_str().filter(holds_json).map_or_else(|| value.to_string(), str::to_owned).into_bytes()
}

fn fields(name: &str, value: &Value, is_file: bool) -> Vec<Field> {
    let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    let field = |value: &Value| Field {
        name: name.to_owned(),
        value: plain_text(value),
        file_name: is_file.then(|| "file.txt".to_owned()),
    };
    values.iter().map(field).collect()
}
