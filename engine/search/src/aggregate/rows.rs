//! Rows, and how the values of a document get into one.

use std::cell::OnceCell;

use serde::{Deserialize, Serialize};
use squall_store::StoredDocument;
use squall_store::allocation::Buffer;
use squall_store::budget::Budget;

use super::expression::MATCHED_TERMS;
use super::steps::{Loaded, Step};
use crate::error::Result;
use crate::execute::{Distances, Match, Warnings};
use crate::fields::{Fields, JsonForm, Property};
use crate::highlight::SoughtWords;
use crate::index::DocumentView;
use crate::value::Value;
use crate::view::IndexView;

/// A document or a group, with its values by column.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct Row {
    pub(super) values: Vec<Value>,
    /// All fields of the document, if they were asked for.
    pub(super) fields: Fields,
}

/// The result of an aggregation.
#[derive(Default, Debug)]
pub struct Rows {
    /// How many there were before the last limit.
    pub total: usize,
    pub warnings: Warnings,
    pub form: JsonForm,
    /// WITHSORTKEYS: the column that is shown before each row.
    pub sort_column: Option<usize>,
    pub columns: Vec<Vec<u8>>,
    pub rows: std::vec::IntoIter<Row>,
}

/// What a row or a group may take without paying, so that the number of documents alone uses up no budget.
pub(super) const FREE_ROW_BYTES: usize = 1024;

impl Row {
    /// What it points to, by size class.
    pub fn heap_bytes(&self) -> usize {
        let fields = self.fields.iter().map(|(name, value)| name.buffer_bytes() + value.heap_bytes());
        self.values.buffer_bytes()
            + self.fields.buffer_bytes()
            + self.values.iter().map(Value::heap_bytes).chain(fields).sum::<usize>()
    }

    /// Changes a column, and pays for what the row gains. A row that is used again gets back what it had paid.
    #[inline]
    pub(super) fn change(
        &mut self,
        column: usize,
        budget: &Budget,
        change: impl FnOnce(&mut Value) -> Result<()>,
    ) -> Result<()> {
        let added = (column + 1).saturating_sub(self.values.len()) * size_of::<Value>();
        let value = self.value_mut(column);
        budget.add_bytes(value.size());
        change(value)?;
        Ok(budget.spend_bytes(added + value.size())?)
    }

    /// The names and values, as they are shown.
    pub fn shown(self, columns: &[Vec<u8>]) -> Fields {
        let values = columns.iter().cloned().zip(self.values);
        let values = values.filter(|(name, value)| *value != Value::Missing && name != MATCHED_TERMS);
        values.chain(self.fields.into_iter().filter(|(name, _)| !columns.contains(name))).collect()
    }

    #[inline]
    pub fn value(&self, column: usize) -> &Value {
        self.values.get(column).unwrap_or(&Value::Missing)
    }

    #[inline]
    pub(super) fn value_mut(&mut self, column: usize) -> &mut Value {
        if self.values.len() <= column {
            self.values.resize(column + 1, Value::Missing);
        }
        &mut self.values[column]
    }
}

/// Reads the values of one document.
pub(super) struct Loader<'l> {
    pub view: &'l IndexView<'l>,
    pub distances: &'l Distances,
    pub found: Match,
    pub form: JsonForm,
    pub sought: Option<&'l SoughtWords>,
    /// The document is looked up once, and only if the index does not have the values.
    pub stored: OnceCell<Option<StoredDocument>>,
}

impl Loader<'_> {
    /// Executes a step if it is one that loads.
    #[inline]
    pub fn load(&self, step: &Step, row: &mut Row) -> Result<()> {
        match step {
            Step::Load { loaded, into } => {
                row.change(*into, &self.view.meter.budget, |value| self.load_value(loaded, value))?
            }
            Step::LoadAll => {
                let all = |document: DocumentView<'_>| document.all(&self.view.index.definition, self.form);
                row.fields = self.document().map(all).unwrap_or_default();
                self.view.meter.spend(20 * row.fields.len());
            }
            _ => {}
        }
        Ok(())
    }

    #[inline]
    fn load_value(&self, loaded: &Loaded, into: &mut Value) -> Result<()> {
        let (index, Match { document, score, .. }) = (self.view.index, self.found);
        self.view.meter.spend(1);
        // Most rows are dropped or grouped, and the next one uses their memory.
        if let (Loaded::Sorted(field), Value::Text(room)) = (loaded, &mut *into)
            && self.view.column_suffices(*field, document, self.form)
            && let Some(text) = index.fields[*field].sorted.as_ref().and_then(|texts| texts.get(document))
        {
            room.clear();
            room.extend_from_slice(text);
            return Ok(());
        }
        *into = match loaded {
            Loaded::Key => Value::text(index.documents.key(document)),
            Loaded::Score => Value::Number(score),
            Loaded::Distance(name) => {
                self.distances.get(name, document).map_or(Value::Missing, Value::Number)
            }
            Loaded::Sorted(field) if self.view.column_suffices(*field, document, self.form) => {
                self.view.sort_key(*field, document)
            }
            Loaded::Sorted(field) => {
                self.named(&index.definition.property(&index.definition.fields[*field].name))?
            }
            Loaded::Field(property) => self.named(property)?,
            Loaded::Terms => self.matched_terms(),
        };
        Ok(())
    }

    fn named(&self, property: &Property) -> Result<Value> {
        let value = |content| self.view.named_value(self.found.document, &content, property, self.form);
        let value: Value = self.document().map(value).transpose()?.unwrap_or_default();
        self.view.meter.spend(value.size() / 64);
        Ok(value)
    }

    /// The document's words that the query looks for, each once. Null if there are none.
    fn matched_terms(&self) -> Value {
        let (index, mut seen) = (self.view.index, std::collections::BTreeSet::new());
        let words = self
            .view
            .meter
            .each(20, index.placed_words(self.found.document))
            .filter(|word| seen.insert(word.term));
        let texts = words.map(|word| &*index.dictionary.term(word.term).text);
        let terms: Vec<Value> = texts
            .filter(|text| self.sought.is_some_and(|sought| sought.has(index, text)))
            .map(Value::text)
            .collect();
        if terms.is_empty() { Value::Null } else { Value::List(terms) }
    }

    fn document(&self) -> Option<DocumentView<'_>> {
        let stored = self.stored.get_or_init(|| self.view.stored_to_show(self.found.document));
        stored.as_ref().map(|stored| self.view.read(stored))
    }
}
