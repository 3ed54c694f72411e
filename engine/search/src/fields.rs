//! Reading the fields of a document as [`Value`]s, from the document itself or from the columns of the index.

use squall_clock::UnixMs;
use squall_store::Db;
use squall_store::document::{JsonValue, Number, View, print};

use crate::arguments::parse_float;
use crate::error::{Result, SearchError};
use crate::index::{Column, DocumentView, FieldValues, bytes_of, number_of};
use crate::query::Dialect;
use crate::schema::{Definition, DocumentKind, FieldKind, Source};
use crate::value::{JsonMatches, Value};
use crate::view::IndexView;

/// Names and values, as a reply has them.
pub type Fields = Vec<(Vec<u8>, Value)>;

/// How a reply prints what a JSON path matches.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum JsonForm {
    /// The first match: a string without quotes, an array or an object as JSON text.
    #[default]
    First,
    /// All matches, as the text of a JSON array.
    All,
    /// All matches in the types of RESP3 (`FORMAT EXPAND`).
    Expanded,
}

impl JsonForm {
    pub fn of_dialect(dialect: Dialect) -> JsonForm {
        if dialect >= 3 { JsonForm::All } else { JsonForm::First }
    }
}

/// The keys of the database that an index is about, at one moment.
#[derive(Clone, Copy)]
pub struct Snapshot<'d> {
    pub db: &'d Db,
    pub now: UnixMs,
}

impl<'d> Snapshot<'d> {
    pub fn document(&self, key: &[u8], kind: DocumentKind) -> Option<DocumentView<'d>> {
        let entry = self.db.lookup(key).filter(|entry| !entry.is_expired(self.now))?;
        DocumentView::of(entry, kind, self.now)
    }
}

/// A field that a command names: one of the schema, or any other of the document.
#[derive(Clone, Debug)]
pub struct Property {
    source: Source,
    is_numeric: bool,
    /// Its number in the schema.
    field: Option<usize>,
}

impl Definition {
    pub fn property(&self, name: &[u8]) -> Property {
        let field = self.field(name);
        let source = match (field, self.kind) {
            (Some(field), _) => self.fields[field].source.clone(),
            (None, DocumentKind::Hash) => Source::of_hash(name),
            (None, DocumentKind::Json) => Source::of_json(name),
        };
        let is_numeric = field.is_some_and(|field| self.fields[field].kind == FieldKind::Numeric);
        Property { source, is_numeric, field }
    }
}

impl DocumentView<'_> {
    pub fn value(&self, property: &Property, form: JsonForm) -> Value {
        let root = match self {
            DocumentView::Hash(hash, now) => {
                let Some(text) = hash.get_live(&property.source.text, *now).map(bytes_of) else {
                    return Value::Missing;
                };
                let number = if property.is_numeric { parse_float(&text) } else { None };
                return number.map_or_else(|| Value::text(text), Value::Number);
            }
            DocumentView::Json(document) => document.value(),
        };
        let is_usable = |path: &&std::sync::Arc<squall_store::document::path::Path>| {
            (property.field.is_some() || property.source.text.starts_with(b"$"))
                && path.is_affordable(root, 0)
        };
        let Some(path) = property.source.path.as_ref().filter(is_usable) else { return Value::Missing };
        let Some(first) = path.first(root) else { return Value::Missing };
        if form == JsonForm::First {
            return json_value(first);
        }
        let mut printed = Vec::new();
        path.for_each(root, &mut |_, value| {
            printed.push(if printed.is_empty() { b'[' } else { b',' });
            print(value, &Default::default(), 0, &mut printed);
            true
        });
        printed.push(b']');
        let first = match first.view() {
            // The index leaves nulls out, too.
            View::Array(elements) => {
                let mut chosen = first;
                for (_, element) in elements {
                    chosen = element;
                    if !matches!(element.view(), View::Null) {
                        break;
                    }
                }
                chosen
            }
            _ => first,
        };
        Value::Json(Box::new(JsonMatches { first: json_value(first).into_plain(), printed }))
    }

    /// The content of a hash, or the whole JSON document as `$`.
    pub fn all(&self, definition: &Definition, form: JsonForm) -> Fields {
        match self {
            DocumentView::Hash(hash, now) => {
                let pair = |(field, value)| (bytes_of(field).into_owned(), Value::text(bytes_of(value)));
                hash.iter_live(*now).map(pair).filter(|(name, _)| !definition.is_metadata(name)).collect()
            }
            DocumentView::Json(document) => {
                let text = json_text(document.value());
                let value = match form {
                    JsonForm::First => Value::Text(text),
                    _ => {
                        let printed = [b"[", text.as_slice(), b"]"].concat();
                        Value::Json(Box::new(JsonMatches { first: Value::Text(text), printed }))
                    }
                };
                vec![(b"$".to_vec(), value)]
            }
        }
    }

    /// Only hashes have payloads.
    pub fn payload(&self, definition: &Definition) -> Option<Vec<u8>> {
        let name = definition.payload_name().filter(|_| matches!(self, DocumentView::Hash(..)))?;
        self.plain(name).map(std::borrow::Cow::into_owned)
    }
}

fn json_text(value: JsonValue<'_>) -> Vec<u8> {
    let mut text = Vec::new();
    print(value, &Default::default(), 0, &mut text);
    text
}

fn json_value(value: JsonValue<'_>) -> Value {
    /// A double has all integers up to this one.
    const EXACT_MAX: u64 = 1 << 53;
    match value.view() {
        View::Null => Value::Null,
        View::Bool(value) => Value::boolean(value),
        View::String(text) => Value::text(text),
        View::Number(Number::Int(number)) if number.unsigned_abs() > EXACT_MAX => {
            Value::Json(Box::new(JsonMatches {
                first: Value::Number(number as f64),
                printed: json_text(value),
            }))
        }
        View::Number(number) => Value::Number(number.to_f64()),
        View::Array(_) | View::Object(_) => Value::Text(json_text(value)),
    }
}

impl<'v> IndexView<'v> {
    /// The values of a numeric field, if the index has them.
    pub(crate) fn sorted_numbers(&self, field: usize) -> Option<&'v Column<u64>> {
        let definition = &self.index.definition.fields[field];
        let is_kept = !definition.is_unindexed || definition.is_sortable;
        match (&definition.kind, &self.index.fields[field].values) {
            (FieldKind::Numeric, FieldValues::Numbers(numbers)) if is_kept => Some(&numbers.values),
            _ => None,
        }
    }

    /// What a document is sorted by, in a field of the schema: its first value.
    pub fn sort_key(&self, field: usize, document: u32) -> Value {
        if let Some(sorted) = &self.index.fields[field].sorted {
            return sorted.get(document).map_or(Value::Missing, Value::text);
        }
        if let Some(numbers) = self.sorted_numbers(field) {
            return numbers
                .get(document)
                .first()
                .map_or(Value::Missing, |key| Value::Number(number_of(*key)));
        }
        let definition = &self.index.definition;
        let property = definition.property(&definition.fields[field].name);
        let value = self.stored(document).map(|stored| self.read(&stored).value(&property, JsonForm::All));
        value.map(Value::into_plain).filter(|value| !value.is_absent()).unwrap_or_default()
    }

    /// Whether the column of a sortable field has all that a reply in this form shows of it.
    #[inline]
    pub(crate) fn column_suffices(&self, field: usize, document: u32, form: JsonForm) -> bool {
        form == JsonForm::First || self.index.fields[field].lists.get(document).is_empty()
    }

    /// A field that RETURN or LOAD names.
    pub fn named_value(
        &self,
        document: u32,
        content: &DocumentView<'_>,
        property: &Property,
        form: JsonForm,
    ) -> Result<Value> {
        let definition = &self.index.definition;
        let value = match property.field {
            None if definition.is_metadata(&property.source.text) => Value::Missing,
            // One sortable value has no brackets in any dialect.
            Some(field)
                if form != JsonForm::First
                    && definition.kind == DocumentKind::Json
                    && definition.fields[field].is_sortable
                    && self.column_suffices(field, document, form) =>
            {
                match self.sort_key(field, document) {
                    Value::Missing => content.value(property, form),
                    value => value,
                }
            }
            _ => content.value(property, form),
        };
        match (&value, content, &property.source.path) {
            (Value::Missing, DocumentView::Json(document), Some(path))
                if !path.is_affordable(document.value(), 0) =>
            {
                Err(SearchError::new("The path visits or matches too much"))
            }
            _ => Ok(value),
        }
    }
}
