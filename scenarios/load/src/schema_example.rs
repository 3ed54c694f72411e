//! The references and the schemas of an OpenAPI description: finds what a `$ref` means, and makes up a value that fits a
//! schema.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::{Map, Value, json};

use super::source_file::{parse_document, read_text};

/// A longer chain of references is a circle.
const REFERENCES_MAX: usize = 32;
/// Deeper objects get only their required properties, so that a richly linked model gives a small body.
const OPTIONAL_DEPTH_MAX: usize = 3;
/// A schema that requires itself has no finite value.
const DEPTH_MAX: usize = 12;
/// The limit of the values in one example, and of the length of a text or list in it.
const SIZE_MAX: usize = 10_000;
const FORMATS: [(&str, &str); 14] = [
    ("date", "2026-01-01"),
    ("date-time", "2026-01-01T12:00:00Z"),
    ("time", "12:00:00Z"),
    ("duration", "PT1M"),
    ("email", "user@example.com"),
    ("uuid", "00000000-0000-4000-8000-000000000001"),
    ("uuid4", "00000000-0000-4000-8000-000000000001"),
    ("uri", "https://example.com/"),
    ("url", "https://example.com/"),
    ("hostname", "example.com"),
    ("ipv4", "192.0.2.1"),
    ("ipv6", "2001:db8::1"),
    ("byte", "dGV4dA=="),
    ("password", "Passw0rd-of-the-load"),
];

/// A description, and the files to which it refers. Each `$ref` in them has been rewritten to name its file.
pub(crate) struct Documents {
    root: PathBuf,
    /// A file that cannot be read is an error only if a request needs it.
    files: BTreeMap<PathBuf, Result<Value, String>>,
}

impl Documents {
    pub(crate) fn new(path: &Path, root: Value) -> Documents {
        let root_path = canonical(path);
        let mut files = BTreeMap::new();
        let mut pending = vec![(root_path.clone(), Some(root))];
        while let Some((path, known)) = pending.pop() {
            if files.contains_key(&path) {
                continue;
            }
            let mut document = known.map_or_else(|| parse_document(&read_text(&path)?), Ok);
            let mut referred = Vec::new();
            if let Ok(document) = &mut document {
                qualify_references(document, &path, &mut referred);
            }
            files.insert(path, document);
            pending.extend(referred.into_iter().map(|path| (path, None)));
        }
        Documents { root: root_path, files }
    }

    pub(crate) fn root(&self) -> &Value {
        self.files[&self.root].as_ref().expect("the description itself was given as a value")
    }

    /// What the value stands for, if it is a reference, and otherwise the value.
    pub(crate) fn resolve<'a>(&'a self, mut value: &'a Value) -> Result<&'a Value, String> {
        for _ in 0..REFERENCES_MAX {
            let Some(reference) = value["$ref"].as_str() else { return Ok(value) };
            let (file, pointer) = reference.rsplit_once('#').unwrap_or((reference, ""));
            let document = match self.files.get(Path::new(file)) {
                Some(document) => document.as_ref().map_err(|error| format!("$ref to {file}: {error}"))?,
                None => {
                    return Err(format!(
                        "$ref `{reference}` is not fetched; save that file, and refer to its path"
                    ));
                }
            };
            let pointer = pointer.replace("%7B", "{").replace("%7D", "}").replace("%20", " ");
            let shown = if Path::new(file) == self.root { "" } else { file };
            value = document.pointer(&pointer).ok_or(format!("$ref `{shown}#{pointer}` leads nowhere"))?;
        }
        Err("its $ref leads in a circle".to_owned())
    }

    /// The example of a parameter or a media type: its own, or else one for its schema.
    pub(crate) fn example_of(&self, holder: &Value) -> Result<Value, String> {
        if let Some(example) = holder.get("example").or(holder.get("x-example")) {
            return Ok(example.clone());
        }
        for example in holder["examples"].as_object().into_iter().flat_map(Map::values) {
            if let Some(value) = self.resolve(example)?.get("value") {
                return Ok(value.clone());
            }
        }
        // In version 2.0, a parameter is its own schema.
        let schema = holder.get("schema").unwrap_or(holder);
        Generator { documents: self, depth: 0, values: 0 }.value(schema)
    }
}

fn canonical(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}

/// Puts the path of its file in front of each reference, and collects those paths. URLs stay as they are.
fn qualify_references(value: &mut Value, path: &Path, referred: &mut Vec<PathBuf>) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| qualify_references(item, path, referred)),
        Value::Object(fields) => {
            if let Some(Value::String(reference)) = fields.get_mut("$ref")
                && !reference.contains("://")
            {
                let (file, pointer) = reference.split_once('#').unwrap_or((reference.as_str(), ""));
                let target =
                    if file.is_empty() { path.to_owned() } else { canonical(&path.with_file_name(file)) };
                *reference = format!("{}#{pointer}", target.display());
                referred.push(target);
            }
            fields.values_mut().for_each(|field| qualify_references(field, path, referred));
        }
        _ => {}
    }
}

struct Generator<'a> {
    documents: &'a Documents,
    /// The number of objects and lists around the current value.
    depth: usize,
    values: usize,
}

impl Generator<'_> {
    fn value(&mut self, written: &Value) -> Result<Value, String> {
        let schema = self.merged(written, 0)?;
        self.values += 1;
        let given = [
            &schema["example"],
            &schema["examples"][0],
            &schema["const"],
            &schema["default"],
            &schema["enum"][0],
        ];
        if let Some(given) = given.into_iter().find(|it| !it.is_null()) {
            return Ok(given.clone());
        }
        if self.depth > DEPTH_MAX || self.values > SIZE_MAX {
            return Ok(Value::Null);
        }
        // Version 3.1 allows a list of types.
        let mut types = schema["type"].as_array().into_iter().flatten().chain([&schema["type"]]);
        let kind = types.find_map(|kind| kind.as_str().filter(|kind| *kind != "null"));
        self.depth += 1;
        let value = match kind {
            Some("integer" | "number") => Ok(number(&schema)),
            Some("boolean") => Ok(json!(true)),
            Some("array") => self.list(&schema),
            Some("object") => self.object(&schema),
            None if schema.get("properties").is_some() => self.object(&schema),
            None if schema.get("items").is_some() => self.list(&schema),
            _ => Ok(text(&schema)),
        };
        self.depth -= 1;
        value
    }

    /// One schema with the keywords of its reference, of all of `allOf`, and of the first of `oneOf` and `anyOf`.
    fn merged(&mut self, schema: &Value, nesting: usize) -> Result<Value, String> {
        let mut whole = Map::new();
        self.values += 1;
        // A subtype may include its parent, which in turn lists its subtypes.
        if nesting > DEPTH_MAX || self.values > SIZE_MAX {
            return Ok(whole.into());
        }
        let mut parts: Vec<&Value> = schema["allOf"].as_array().into_iter().flatten().collect();
        if schema["$ref"].is_string() {
            parts.push(self.documents.resolve(schema)?);
        }
        for keyword in ["oneOf", "anyOf"] {
            parts.extend(
                schema[keyword].as_array().into_iter().flatten().find(|choice| choice["type"] != "null"),
            );
        }
        let parts =
            parts.into_iter().map(|part| self.merged(part, nesting + 1)).collect::<Result<Vec<_>, _>>()?;
        for (keyword, value) in parts.iter().chain([schema]).filter_map(Value::as_object).flatten() {
            match (keyword.as_str(), whole.get_mut(keyword), value) {
                ("properties", Some(Value::Object(known)), Value::Object(more)) => known.extend(more.clone()),
                ("required", Some(Value::Array(known)), Value::Array(more)) => known.extend(more.clone()),
                _ => drop(whole.insert(keyword.clone(), value.clone())),
            }
        }
        Ok(whole.into())
    }

    fn object(&mut self, schema: &Value) -> Result<Value, String> {
        let mut object = Map::new();
        for (name, property) in schema["properties"].as_object().into_iter().flatten() {
            let is_required =
                schema["required"].as_array().is_some_and(|all| all.iter().any(|it| it == name));
            let is_wanted = is_required || self.depth <= OPTIONAL_DEPTH_MAX;
            if is_wanted && self.merged(property, 0)?["readOnly"] != true {
                object.insert(name.clone(), self.value(property)?);
            }
        }
        Ok(object.into())
    }

    fn list(&mut self, schema: &Value) -> Result<Value, String> {
        let usual = usize::from(self.depth <= OPTIONAL_DEPTH_MAX);
        let length = within(schema, "minItems", "maxItems", usual);
        (0..length).map(|_| self.value(&schema["items"])).collect()
    }
}

/// The length that is nearest to the usual one within the bounds of a schema.
fn within(schema: &Value, least: &str, most: &str, usual: usize) -> usize {
    let bound = |keyword: &str| schema[keyword].as_u64().map(|bound| bound as usize);
    usual.max(bound(least).unwrap_or(0)).min(bound(most).unwrap_or(SIZE_MAX)).min(SIZE_MAX)
}

fn text(schema: &Value) -> Value {
    if let Some((_, example)) = FORMATS.iter().find(|(format, _)| schema["format"] == *format) {
        return json!(example);
    }
    let length = within(schema, "minLength", "maxLength", "text".len());
    json!("text".chars().cycle().take(length).collect::<String>())
}

/// 1 if the schema allows it, because that is the first ID in most databases.
fn number(schema: &Value) -> Value {
    // Before version 3.1, `exclusiveMinimum` is a flag beside `minimum`.
    let bound = |inclusive: &str, exclusive: &str| match schema[exclusive].as_f64() {
        Some(bound) => Some((bound, true)),
        None => schema[inclusive].as_f64().map(|bound| (bound, schema[exclusive] == true)),
    };
    let least = bound("minimum", "exclusiveMinimum");
    let most = bound("maximum", "exclusiveMaximum");
    let step = schema["multipleOf"].as_f64().filter(|step| *step >= 1.0).unwrap_or(1.0);
    let fits = |number: &f64| {
        least.is_none_or(|(bound, is_exclusive)| *number > bound || !is_exclusive && *number == bound)
            && most.is_none_or(|(bound, is_exclusive)| *number < bound || !is_exclusive && *number == bound)
    };
    let low = least.map_or(0.0, |(bound, _)| bound);
    let high = most.map_or(0.0, |(bound, _)| bound);
    let above = (low / step).ceil() * step;
    let below = (high / step).floor() * step;
    match [step, above, above + step, below, below - step].into_iter().find(fits) {
        Some(whole) if whole.fract() == 0.0 => json!(whole as i64),
        Some(fraction) => json!(fraction),
        None => json!(low.midpoint(high)),
    }
}
